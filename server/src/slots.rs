//! Slots: every name belongs to one, and every slot has one home. Names move between members only with their slot.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// How many slots names are spread over.
pub const SLOTS: usize = 4_096;

/// One process of a member, from its start to its end.
pub type Run = u64;
/// Stands for a run where there is none.
pub const NOBODY: Run = 0;

/// See the module's documentation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Slot(u16);

/// Some of them.
pub type Slots = BTreeSet<Slot>;

impl Slot {
    /// One beyond those of names, for what the service has once: other servers, components and publish-subscribe services.
    /// Its home is the keeper.
    pub const KEEPER: Slot = Slot(SLOTS as u16);

    /// The slot of a bare JID. `key` is the cluster's, so that nobody outside can choose names that meet in one slot.
    pub fn of(key: u64, name: &str) -> Slot {
        let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        Slot((mixed(name.bytes().fold(key, step) ^ key) % SLOTS as u64) as u16)
    }

    /// The slot of this number, where there is one.
    pub fn numbered(number: u16) -> Option<Slot> {
        (usize::from(number) <= SLOTS).then_some(Slot(number))
    }

    /// Those of names.
    pub fn of_names() -> impl Iterator<Item = Slot> {
        (0..SLOTS as u16).map(Slot)
    }

    /// Those and the keeper's.
    pub fn all() -> impl Iterator<Item = Slot> {
        Slot::of_names().chain([Slot::KEEPER])
    }

    /// Its number.
    pub fn index(self) -> usize {
        self.0.into()
    }
}

/// The key of a cluster's slots, from its UUID.
pub fn key(cluster: [u8; 16]) -> u64 {
    let whole = u128::from_be_bytes(cluster);
    mixed(whole as u64) ^ (whole >> 64) as u64
}

/// Every bit of the result depends on every bit of the number. All versions have to compute the same.
pub fn mixed(mut number: u64) -> u64 {
    number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

/// Who serves what, as one member sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct View {
    /// Of the newest change of a home that it has.
    pub revision: u64,
    /// The home of each slot.
    pub homes: Vec<Run>,
    /// Who takes each slot when its home dies.
    pub heirs: Vec<Run>,
    /// Runs that live and are of a version that knows slots.
    pub runs: BTreeSet<Run>,
}

impl Default for View {
    fn default() -> View {
        View {
            revision: 0,
            homes: vec![NOBODY; SLOTS + 1],
            heirs: vec![NOBODY; SLOTS + 1],
            runs: BTreeSet::new(),
        }
    }
}

impl View {
    /// Who serves a slot; [`NOBODY`] while it is free.
    pub fn home(&self, slot: Slot) -> Run {
        self.homes[slot.index()]
    }

    /// Who takes it when that one dies.
    pub fn heir(&self, slot: Slot) -> Run {
        self.heirs[slot.index()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_spread_evenly_and_otherwise_under_another_key() {
        let mut counts = [0u32; SLOTS];
        let names = || (0..409_600).map(|number| format!("user{number}@example.org"));
        names().for_each(|name| counts[Slot::of(7, &name).index()] += 1);
        assert!(counts.iter().all(|count| (55..150).contains(count)));
        let same = names().filter(|name| Slot::of(7, name) == Slot::of(8, name));
        assert!(same.count() < 200);
    }
}

//! Slots: every name belongs to one, and every slot has one home. Names move between members only with their slot.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// How many slots names are spread over.
pub const SLOTS: usize = 4_096;
/// How many the domains of other servers are. They have their own, so that no client waits for a stream to end.
pub const DOMAIN_SLOTS: usize = 256;
/// Those of names, the keeper's, and those of domains.
pub const ALL_SLOTS: usize = SLOTS + 1 + DOMAIN_SLOTS;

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
    /// One beyond those of names, for what the service has once: components and publish-subscribe services. Its home is
    /// the keeper.
    pub const KEEPER: Slot = Slot(SLOTS as u16);

    /// The slot of a bare JID. `key` is the cluster's, so that nobody outside can choose names that meet in one slot.
    pub fn of(key: u64, name: &str) -> Slot {
        Slot((hashed(key, name) % SLOTS as u64) as u16)
    }

    /// The slot of another server's domain, by its last two labels: the services of a server lie below its domain, and may
    /// share its stream.
    pub fn of_domain(key: u64, domain: &str) -> Slot {
        let root = domain.rmatch_indices('.').nth(1);
        let root = root.map_or(domain, |(dot, _)| &domain[dot + 1..]);
        Slot(Slot::KEEPER.0 + 1 + (hashed(key, root) % DOMAIN_SLOTS as u64) as u16)
    }

    /// The slot of this number, where there is one.
    pub fn numbered(number: u16) -> Option<Slot> {
        (usize::from(number) < ALL_SLOTS).then_some(Slot(number))
    }

    /// Those of names.
    pub fn of_names() -> impl Iterator<Item = Slot> {
        (0..SLOTS as u16).map(Slot)
    }

    /// Those of domains.
    pub fn of_domains() -> impl Iterator<Item = Slot> {
        Slot::all().skip(SLOTS + 1)
    }

    /// Those of names and of domains.
    pub fn movable() -> impl Iterator<Item = Slot> {
        Slot::of_names().chain(Slot::of_domains())
    }

    /// Those and the keeper's.
    pub fn all() -> impl Iterator<Item = Slot> {
        (0..ALL_SLOTS as u16).map(Slot)
    }

    /// Whether it is one of domains.
    pub fn is_of_domains(self) -> bool {
        self > Slot::KEEPER
    }

    /// The first number of the outbox above `last` that no other slot gives: their homes write side by side.
    pub fn number_after(self, last: i64) -> i64 {
        let (next, turns) = (last + 1, DOMAIN_SLOTS as i64 + 1);
        next + (i64::from(self.0) - next).rem_euclid(turns)
    }

    /// Its number.
    pub fn index(self) -> usize {
        self.0.into()
    }
}

fn hashed(key: u64, name: &str) -> u64 {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    mixed(name.bytes().fold(key, step) ^ key)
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
    /// Those of them that know no slots of domains: as the keeper they have all other servers in its slot.
    pub before_domains: BTreeSet<Run>,
}

impl Default for View {
    fn default() -> View {
        View {
            revision: 0,
            homes: vec![NOBODY; ALL_SLOTS],
            heirs: vec![NOBODY; ALL_SLOTS],
            runs: BTreeSet::new(),
            before_domains: BTreeSet::new(),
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

    /// Whether a run is known to have slots of domains.
    pub fn knows_domains(&self, run: Run) -> bool {
        self.runs.contains(&run) && !self.before_domains.contains(&run)
    }

    /// What a run calls a slot.
    pub fn slot_for(&self, run: Run, slot: Slot) -> Slot {
        match slot.is_of_domains() && self.before_domains.contains(&run) {
            true => Slot::KEEPER,
            false => slot,
        }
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

    #[test]
    fn a_server_has_one_slot_with_its_services() {
        let slot = |domain: &str| Slot::of_domain(7, domain);
        assert_eq!(slot("example.org"), slot("a.conference.example.org"));
        let all: Slots = (0..5_000).map(|n| slot(&format!("{n}.org"))).collect();
        assert_eq!(all, Slot::of_domains().collect());
    }

    #[test]
    fn no_two_slots_give_the_same_number() {
        let givers = || Slot::of_domains().chain([Slot::KEEPER]);
        let two = |slot: Slot| {
            let first = slot.number_after(1_000);
            [first, slot.number_after(first)]
        };
        let given: BTreeSet<i64> = givers().flat_map(two).collect();
        assert_eq!(given.len(), 2 * givers().count());
        assert_eq!(given.first(), Some(&1_001));
    }
}

//! Slots, the units by which a cluster divides its work among its members.
//!
//! Every account, room, pubsub node and remote domain is hashed to one slot. The member that currently serves a slot is its home.
//! A *name* is the address of an account, a room or a node. It moves between members only together with its slot.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The number of slots for names (accounts and rooms).
pub const SLOTS: usize = 4_096;
/// The number of slots for remote domains. They are separate because moving a domain closes its s2s stream, and no client should
/// wait for that.
pub const DOMAIN_SLOTS: usize = 256;
/// The slots for names, the keeper's slot, and the slots for domains.
pub const ALL_SLOTS: usize = SLOTS + 1 + DOMAIN_SLOTS;

/// Identifies one process of a cluster member, from start to exit. A restarted member has a new run.
pub type Run = u64;
/// The [`Run`] value that stands for no member.
pub const NOBODY: Run = 0;

/// A group of names or remote domains that have the same home and move together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Slot(u16);

/// A set of slots.
pub type Slots = BTreeSet<Slot>;

impl Slot {
    /// The slot for what a cluster has only once, such as components. The member that serves it is called the keeper.
    pub const KEEPER: Slot = Slot(SLOTS as u16);

    /// The slot of a bare JID. `key` is specific to the cluster, so that outsiders cannot choose names that collide in one slot.
    pub fn of(key: u64, name: &str) -> Slot {
        Slot((hashed(key, name) % SLOTS as u64) as u16)
    }

    /// The slot of a remote domain. Only the last two labels count, because a server's services are subdomains and may share its
    /// stream.
    pub fn of_domain(key: u64, domain: &str) -> Slot {
        let root = domain.rmatch_indices('.').nth(1);
        let root = root.map_or(domain, |(dot, _)| &domain[dot + 1..]);
        Slot(Slot::KEEPER.0 + 1 + (hashed(key, root) % DOMAIN_SLOTS as u64) as u16)
    }

    /// The slot with this number, if the number is in range.
    pub fn numbered(number: u16) -> Option<Slot> {
        (usize::from(number) < ALL_SLOTS).then_some(Slot(number))
    }

    /// All slots for names.
    pub fn of_names() -> impl Iterator<Item = Slot> {
        (0..SLOTS as u16).map(Slot)
    }

    /// All slots for remote domains.
    pub fn of_domains() -> impl Iterator<Item = Slot> {
        Slot::all().skip(SLOTS + 1)
    }

    /// All slots that the rebalancer can move: those for names and for domains.
    pub fn movable() -> impl Iterator<Item = Slot> {
        Slot::of_names().chain(Slot::of_domains())
    }

    /// All slots, including the keeper's.
    pub fn all() -> impl Iterator<Item = Slot> {
        (0..ALL_SLOTS as u16).map(Slot)
    }

    /// Whether this is a slot for remote domains.
    pub fn is_of_domains(self) -> bool {
        self > Slot::KEEPER
    }

    /// The first row number above `last` that this slot may use in the outbox, the database queue for remote servers. Slots use
    /// disjoint numbers because their homes write to it concurrently.
    pub fn number_after(self, last: i64) -> i64 {
        // The keeper's slot and the domain slots are consecutive, so each has a different remainder modulo their count.
        let (next, stride) = (last + 1, DOMAIN_SLOTS as i64 + 1);
        next + (i64::from(self.0) - next).rem_euclid(stride)
    }

    /// The slot's number.
    pub fn index(self) -> usize {
        self.0.into()
    }
}

/// FNV-1a, starting from `key`, with the result mixed.
fn hashed(key: u64, name: &str) -> u64 {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    mix_bits(name.bytes().fold(key, step) ^ key)
}

/// Derives the hash key for a cluster's slots from its UUID.
pub fn key(cluster: [u8; 16]) -> u64 {
    let whole = u128::from_be_bytes(cluster);
    mix_bits(whole as u64) ^ (whole >> 64) as u64
}

/// Mixes a number so that every output bit depends on every input bit. All versions must compute the same result.
pub fn mix_bits(mut number: u64) -> u64 {
    number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

/// One member's view of which run serves each slot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct View {
    /// The revision of the newest change of home in this view.
    pub revision: u64,
    /// The home of each slot.
    pub homes: Vec<Run>,
    /// The successor of each slot: the run that takes it over if its home fails.
    pub successors: Vec<Run>,
    pub close_counts: CloseCounts,
    /// This member's run, and the live runs that have announced whether they are ready to take slots.
    pub runs: BTreeSet<Run>,
}

impl Default for View {
    fn default() -> View {
        View {
            revision: 0,
            homes: vec![NOBODY; ALL_SLOTS],
            successors: vec![NOBODY; ALL_SLOTS],
            close_counts: CloseCounts::default(),
            runs: BTreeSet::new(),
        }
    }
}

impl View {
    /// The run that serves a slot, or [`NOBODY`] while it has no home.
    pub fn home(&self, slot: Slot) -> Run {
        self.homes[slot.index()]
    }

    /// The run that takes over a slot if its home fails.
    pub fn successor(&self, slot: Slot) -> Run {
        self.successors[slot.index()]
    }
}

/// How often each slot has been closed for a move, modulo 256.
///
/// Closing a slot makes its rooms forget their sessions. Comparing the homes in two views does not always show that: the move may
/// have been cancelled, or the slot may have moved away and back in between.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CloseCounts(Vec<u8>);

impl Default for CloseCounts {
    fn default() -> CloseCounts {
        CloseCounts(vec![0; ALL_SLOTS])
    }
}

impl CloseCounts {
    pub fn of(&self, slot: Slot) -> u8 {
        self.0[slot.index()]
    }

    pub fn increment(&mut self, slot: Slot) {
        self.0[slot.index()] = self.of(slot).wrapping_add(1);
    }

    /// One byte for each slot.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Reads the counts from the start of `bytes`. `None` if there are too few.
    pub fn from_bytes(bytes: &[u8]) -> Option<CloseCounts> {
        Some(CloseCounts(bytes.get(..ALL_SLOTS)?.to_vec()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_spread_evenly_and_differently_under_another_key() {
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
        let outbox_slots = || Slot::of_domains().chain([Slot::KEEPER]);
        let two = |slot: Slot| {
            let first = slot.number_after(1_000);
            [first, slot.number_after(first)]
        };
        let numbers: BTreeSet<i64> = outbox_slots().flat_map(two).collect();
        assert_eq!(numbers.len(), 2 * outbox_slots().count());
        assert_eq!(numbers.first(), Some(&1_001));
    }
}

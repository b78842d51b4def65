//! Known addresses of members. They are only hints: the peer at an address must still authenticate itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::ids::MemberId;
use crate::limits::{ADDRESS_BYTES, MEMBER_ADDRESSES};
use crate::notifier::Notifier;

/// Maximum number of hints. The oldest is dropped first.
const MAX_HINTS: usize = 64;
/// Maximum number of members whose hello addresses are kept.
const MAX_HELLOS: usize = 256;

/// The addresses of all members. Clones share the data. The link stays connected to the members that have a row in the replicated
/// state. Addresses from hello messages and from discovery (hints) only help to find them.
#[derive(Clone, Default)]
pub(crate) struct AddressBook(Arc<Inner>);

#[derive(Default)]
struct Inner {
    entries: Mutex<Entries>,
    changed: Notifier,
}

#[derive(Default)]
struct Entries {
    /// Addresses from the member rows of the replicated state.
    rows: BTreeMap<MemberId, Vec<String>>,
    /// Addresses from each member's hello.
    hellos: BTreeMap<MemberId, Vec<String>>,
    /// Addresses not tied to a member, oldest first.
    hints: Vec<String>,
    version: u64,
}

impl AddressBook {
    /// Replaces all member rows. They may include this member's own.
    pub(crate) fn set_rows(&self, rows: BTreeMap<MemberId, Vec<String>>) {
        self.change(|entries| {
            let differs = entries.rows != rows;
            entries.rows = rows;
            differs
        });
    }

    #[cfg(test)]
    pub(crate) fn set_row(&self, member: MemberId, addresses: Vec<String>) {
        self.change(|entries| entries.rows.insert(member, addresses.clone()) != Some(addresses));
    }

    /// Adds an address from discovery or from an operator.
    pub(crate) fn hint(&self, address: &str) {
        if address.len() > ADDRESS_BYTES {
            return;
        }
        self.change(|entries| {
            if entries.hints.iter().any(|known| known == address) {
                return false;
            }
            if entries.hints.len() == MAX_HINTS {
                entries.hints.remove(0);
            }
            entries.hints.push(address.to_owned());
            true
        });
    }

    /// All hints, oldest first.
    #[cfg(test)]
    pub(crate) fn hints(&self) -> Vec<String> {
        self.0.entries.lock().hints.clone()
    }

    /// The members that have a row in the replicated state.
    pub(crate) fn members(&self) -> BTreeSet<MemberId> {
        self.0.entries.lock().rows.keys().copied().collect()
    }

    pub(super) fn has_row(&self, member: MemberId) -> bool {
        self.0.entries.lock().rows.contains_key(&member)
    }

    /// Addresses to try for a member, likeliest first: from its row, from its hello, then hints that belong to no member.
    pub(crate) fn of(&self, member: MemberId) -> Vec<String> {
        let entries = self.0.entries.lock();
        let mut found: Vec<String> = Vec::new();
        let rows = entries.rows.get(&member).into_iter().flatten();
        let hellos = entries.hellos.get(&member).into_iter().flatten();
        let free = entries.hints.iter().filter(|hint| !entries.is_known(hint));
        for address in rows.chain(hellos).chain(free) {
            if !found.contains(address) {
                found.push(address.clone());
            }
        }
        found
    }

    /// Records the addresses in a member's hello.
    pub(super) fn note_hello(&self, member: MemberId, addresses: &[String]) {
        let usable = addresses.iter().filter(|one| one.len() <= ADDRESS_BYTES);
        let addresses: Vec<_> = usable.take(MEMBER_ADDRESSES).cloned().collect();
        self.change(|entries| {
            if entries.hellos.len() >= MAX_HELLOS && !entries.hellos.contains_key(&member) {
                entries.hellos.pop_first();
            }
            entries.hellos.insert(member, addresses.clone()) != Some(addresses)
        });
    }

    /// Waits until the version differs from `seen`, and returns the new version.
    pub(super) async fn changed(&self, seen: u64) -> u64 {
        let newer = || Some(self.0.entries.lock().version).filter(|version| *version != seen);
        self.0.changed.wait(newer).await
    }

    fn change(&self, change: impl FnOnce(&mut Entries) -> bool) {
        let mut entries = self.0.entries.lock();
        if change(&mut entries) {
            entries.version += 1;
            drop(entries);
            self.0.changed.notify_all();
        }
    }
}

impl Entries {
    fn is_known(&self, address: &str) -> bool {
        let known = self.rows.values().chain(self.hellos.values());
        known.flatten().any(|one| one == address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_members_own_addresses_come_before_hints() {
        let book = AddressBook::default();
        let (one, other) = (MemberId(1), MemberId(2));
        book.set_row(one, vec!["row".into()]);
        book.note_hello(one, &["hello".into(), "row".into()]);
        book.set_row(other, vec!["theirs".into()]);
        ["theirs", "free", "row"]
            .iter()
            .for_each(|hint| book.hint(hint));
        assert_eq!(book.of(one), ["row", "hello", "free"]);
        assert_eq!(book.of(other), ["theirs", "free"]);
        book.set_rows(BTreeMap::from([(other, vec!["theirs".into()])]));
        assert_eq!(book.of(one), ["hello", "row", "free"]);
        assert_eq!(book.members(), BTreeSet::from([other]));
    }

    #[test]
    fn hints_and_hello_addresses_are_limited() {
        let book = AddressBook::default();
        for number in 0..1000 {
            book.hint(&format!("hint-{number}"));
            book.note_hello(MemberId(number), &["somewhere".into()]);
        }
        book.hint(&"x".repeat(ADDRESS_BYTES + 1));
        assert_eq!(book.hints().len(), MAX_HINTS);
        assert_eq!(book.0.entries.lock().hellos.len(), MAX_HELLOS);
        assert_eq!(book.hints().last().expect("one"), "hint-999");
    }
}

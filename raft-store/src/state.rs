//! The replicated state: a pure function of the entries applied. No clock, no randomness, no I/O.
//!
//! Each change increments the revision, and a key's version is the revision of its last put. The log index could not serve as the
//! version: one entry may write a key twice, and a write conditional on the first value would then overwrite the second.
//!
//! Orphaned keys stay readable until later entries remove them. The *cluster format* is the version of the data format that all
//! members use.

mod apply;
mod hash;
pub mod map;
mod members;
mod owners;
pub mod record;
mod restore;
#[cfg(test)]
pub(crate) mod test_random;
#[cfg(test)]
pub(crate) mod test_world;
mod window;

pub use apply::{Answer, Applied, CommandResult, Event, ProposalFate};
pub use members::{Member, Members, Registered};
pub use window::{Outcome, Window, WriteOutcome, WriteRefusal};

pub(crate) use members::MEMBER_BYTES;
pub(crate) use restore::{Head, Restore};
pub(crate) use window::OUTCOME_BYTES;

use crate::ids::{Incarnation, Revision};
use crate::limits::{CLUSTER_FORMAT_FIRST, Limits};
use bytes::Bytes;
use hash::Item as Summand;
use map::{Map, Usage};
use owners::Owners;
use record::Record;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Why an entry cannot be applied. The member stops, because skipping the entry would make its state diverge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("entry {index} was to be applied after entry {applied}")]
    Order { index: u64, applied: u64 },
    #[error("the cluster format is raised to {found}; this build knows up to {known}")]
    Format { found: u16, known: u16 },
    #[error("entry {index} is above the highest incarnation")]
    Index { index: u64 },
}

/// A value with its metadata.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Versioned {
    pub value: Bytes,
    /// The revision of the write that stored the value.
    pub revision: Revision,
    pub owner: Option<Incarnation>,
    /// Whether the owner is dead, so that the key is about to be removed.
    pub orphaned: bool,
}

/// One key of a scan.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Item {
    pub key: Bytes,
    pub versioned: Versioned,
}

/// The whole replicated state. Clones share the records, so cloning a million of them copies only about a hundred pointers.
#[derive(Clone)]
pub struct State {
    map: Map,
    /// The number of keys of each owner, and the dead owners whose keys still have to be removed.
    owners: Owners,
    /// The recent proposal results of each live incarnation. Dead incarnations have no entry.
    windows: BTreeMap<Incarnation, Arc<Window>>,
    members: Arc<Members>,
    revision: Revision,
    /// The index of the last entry applied.
    applied: u64,
    cluster_format: u16,
    limits: Limits,
}

impl State {
    /// Creates an empty state. `limits` must be the same on all members.
    pub fn new(limits: Limits) -> Self {
        Self {
            map: Map::new(),
            owners: Owners::default(),
            windows: BTreeMap::new(),
            members: Arc::default(),
            revision: Revision(0),
            applied: 0,
            cluster_format: CLUSTER_FORMAT_FIRST,
            limits,
        }
    }

    pub fn get(&self, key: &[u8]) -> Option<Versioned> {
        self.map.get(key).map(|record| self.versioned(record))
    }

    /// At most `limit` keys that begin with `prefix`, after the key `after`, in order.
    pub fn scan(&self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Vec<Item> {
        let records = self.map.scan(prefix, after).take(limit);
        let item = |record: &Record| Item {
            key: record.parts().0,
            versioned: self.versioned(record),
        };
        records.map(item).collect()
    }

    fn versioned(&self, record: &Record) -> Versioned {
        let owner = record.owner();
        Versioned {
            value: record.shared_value(),
            revision: record.revision(),
            owner,
            orphaned: owner.is_some_and(|owner| self.owners.is_orphaned(owner)),
        }
    }

    /// Inserts a record directly, without an entry.
    #[cfg(test)]
    pub(crate) fn plant(&mut self, record: Record) {
        self.map.put(record);
    }

    /// The revision of the last event.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// The index of the last entry applied; 0 before the first.
    pub fn applied(&self) -> u64 {
        self.applied
    }

    pub fn cluster_format(&self) -> u16 {
        self.cluster_format
    }

    pub fn members(&self) -> &Members {
        &self.members
    }

    /// Like [`State::members`]. Any change yields a new pointer, so `Arc::ptr_eq` with an earlier clone detects it.
    pub(crate) fn shared_members(&self) -> &Arc<Members> {
        &self.members
    }

    /// The recent proposal results of an incarnation. `None` unless it is live.
    pub fn window(&self, incarnation: Incarnation) -> Option<&Window> {
        self.windows.get(&incarnation).map(|window| &**window)
    }

    pub fn map(&self) -> &Map {
        &self.map
    }

    /// Keys owned by an incarnation, live or dead.
    pub fn owned_keys(&self, owner: Incarnation) -> u64 {
        self.owners.keys(owner)
    }

    /// Dead incarnations whose keys wait for [`crate::entry::InternalCommand::CleanUp`].
    pub fn orphaned_owners(&self) -> impl Iterator<Item = Incarnation> {
        self.owners.orphans().map(|(owner, _)| owner)
    }

    /// The size that counts towards the `store_bytes` limit: keys, values and a fixed overhead per record.
    pub fn store_bytes(&self) -> u64 {
        apply::store_bytes(&self.map)
    }

    /// Usage for at most `limit` prefixes, in order, and whether the list is complete. A prefix extends through the
    /// first `/`, or is the whole key if there is none.
    pub fn usage(&self, limit: usize) -> (Vec<(Bytes, Usage)>, bool) {
        let mut found = Vec::new();
        let mut from = Vec::new();
        while let Some(first) = self.map.iter_from(&from).peek() {
            if found.len() == limit {
                return (found, false);
            }
            let key = first.key();
            let slash = key.iter().position(|byte| *byte == b'/');
            let prefix = slash.map_or(key, |at| &key[..=at]);
            // `next` is the lowest key that can have another prefix. Appending a zero byte gives the key right after `key`.
            let (usage, next) = match slash {
                Some(_) => (self.map.usage(prefix), above(prefix)),
                None => (single(first), Some([key, &[0]].concat())),
            };
            found.push((Bytes::copy_from_slice(prefix), usage));
            match next {
                Some(next) => from = next,
                None => break,
            }
        }
        (found, true)
    }

    /// The sum of all item hashes, modulo 2^128. It is equal on members that applied the same entries, regardless of chunking.
    pub fn hash(&self) -> u128 {
        let windows = self.windows.iter();
        let windows = windows.map(|(incarnation, window)| window.hash(*incarnation));
        // Each kind of item has its own letter, so that equal numbers in different kinds hash differently.
        let head = Summand::new(b'h').number(self.revision.0);
        let head = head.number(u64::from(self.cluster_format)).hash();
        let rest = [
            self.map.hash(),
            self.owners.hash(),
            self.members.hash(),
            head,
        ];
        windows.chain(rest).fold(0, u128::wrapping_add)
    }
}

/// The smallest key that sorts after all keys that start with `prefix`.
fn above(prefix: &[u8]) -> Option<Vec<u8>> {
    let mut above = prefix.to_vec();
    while let Some(last) = above.pop() {
        if last < u8::MAX {
            above.push(last + 1);
            return Some(above);
        }
    }
    None
}

fn single(record: &Record) -> Usage {
    Usage {
        keys: 1,
        payload_bytes: record.payload_bytes() as u64,
    }
}

impl std::fmt::Debug for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("State")
            .field("applied", &self.applied)
            .field("revision", &self.revision.0)
            .field("records", &self.map.len())
            .field("incarnations", &self.windows.keys())
            .finish()
    }
}

#[cfg(test)]
mod tests;

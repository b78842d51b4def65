//! The record that says which run is the home of each slot, under one key of the Raft store.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::slots::{Run, SLOTS, Slot};

/// Where the record lies.
pub const KEY: &[u8] = b"slots";
/// Stands for whoever is the keeper: until slots are spread, and for members that know no slots, that has all.
pub const KEEPERS: Run = 0;
const VERSION: u8 = 1;

/// See the module's documentation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Table {
    /// By slot.
    pub homes: Vec<Run>,
    /// Members that an administrator wants as the homes of some slots, each with the name that it was asked for by.
    pub pins: BTreeMap<Slot, (u64, String)>,
    /// Runs that are about to end, and take nothing.
    pub leaving: BTreeSet<Run>,
    /// Runs that the database refuses, or that have ended in order, while the store still takes them for alive.
    pub fenced: BTreeSet<Run>,
}

impl Default for Table {
    fn default() -> Table {
        Table {
            homes: vec![KEEPERS; SLOTS],
            pins: BTreeMap::new(),
            leaving: BTreeSet::new(),
            fenced: BTreeSet::new(),
        }
    }
}

impl Table {
    /// As it is stored.
    pub fn encode(&self) -> Bytes {
        let bytes = postcard::to_extend(self, vec![VERSION]);
        bytes.expect("lists know their lengths").into()
    }

    /// Reads one; `None` where a newer version has written it.
    pub fn decode(bytes: &[u8]) -> Option<Table> {
        let table: Table = postcard::from_bytes(bytes.strip_prefix(&[VERSION])?).ok()?;
        (table.homes.len() == SLOTS).then_some(table)
    }

    /// All that it names as homes.
    pub fn runs(&self) -> Vec<Run> {
        let mut runs = Vec::new();
        for run in &self.homes {
            if !runs.contains(run) {
                runs.push(*run);
            }
        }
        runs
    }

    /// What it says of a slot.
    pub fn entry(&self, slot: Slot) -> Run {
        self.homes.get(slot.index()).copied().unwrap_or(KEEPERS)
    }
}

//! The slot table: the record in the Raft store that says which run is the home of each slot.
//!
//! In memory, the slots of *names* (accounts and rooms; there are `SLOTS`) come first, then `Slot::KEEPER`, then those of remote
//! domains. The entry of `Slot::KEEPER` is always `KEEPERS`, and is not stored. The encoding ends with the entries for
//! domain slots, and then the close counts unless all are zero. A table that an older version stored may lack either part, and
//! such a version ignores the parts that it does not know.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use eider_base::retry;
use eider_base::slots::{ALL_SLOTS, CloseCounts, DOMAIN_SLOTS, Run, SLOTS, Slot};
use serde::{Deserialize, Serialize};

/// The table's key in the Raft store.
pub const KEY: &[u8] = b"slots";
/// The entry for a slot that belongs to the current keeper. The keeper has all slots until they are spread over the members, and
/// while any member has `cluster.spread` off.
pub const KEEPERS: Run = 0;
const VERSION: u8 = 1;

/// The Raft store's limit for a value. The homes and the close counts can take 47 KiB of it.
const RECORD_BYTES_MAX: usize = 64 * 1024;
const PINS_MAX: usize = 100;
const PIN_NAME_BYTES_MAX: usize = 12 * 1024;

/// Why a table cannot take another pin.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PinLimit {
    #[error("the limit of {PINS_MAX} pinned names is reached; unpin one first")]
    Count,
    #[error(
        "the pinned names would be longer than {PIN_NAME_BYTES_MAX} bytes together; unpin one first"
    )]
    Bytes,
}

/// Slots that an administrator has pinned, each with the member's id and the name that was given in the command.
type Pins = BTreeMap<Slot, (u64, String)>;

/// The homes of all slots, the pins, and the runs that must not get slots.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Table {
    /// The home of each slot, indexed by slot.
    pub homes: Vec<Run>,
    pub pins: Pins,
    /// Runs that are shutting down and take no slots.
    pub leaving: BTreeSet<Run>,
    /// Runs that are fenced (refused by the database) or have shut down cleanly, but whose leases have not expired yet.
    pub fenced: BTreeSet<Run>,
    #[serde(skip)]
    pub close_counts: CloseCounts,
}

impl Default for Table {
    fn default() -> Table {
        Table {
            homes: vec![KEEPERS; ALL_SLOTS],
            pins: BTreeMap::new(),
            leaving: BTreeSet::new(),
            fenced: BTreeSet::new(),
            close_counts: CloseCounts::default(),
        }
    }
}

impl Table {
    /// Encodes the table for the Raft store.
    pub fn encode(&self) -> Bytes {
        let mut names = self.clone();
        let homes = names.homes.split_off(SLOTS + 1);
        names.homes.truncate(SLOTS);
        let pins = names.pins.split_off(&Slot::KEEPER);
        let mut bytes = vec![VERSION];
        postcard::to_extend(&(names, homes, pins), &mut bytes).expect("lists know their lengths");

        if self.close_counts != CloseCounts::default() {
            bytes.extend_from_slice(self.close_counts.as_bytes());
        }
        bytes.into()
    }

    /// Decodes a table. `None` if a newer version wrote it.
    pub fn decode(bytes: &[u8]) -> Option<Table> {
        let bytes = bytes.strip_prefix(&[VERSION])?;
        let (mut table, rest): (Table, _) = postcard::take_from_bytes(bytes).ok()?;
        let ((homes, pins), rest) = match rest {
            [] => ((vec![KEEPERS; DOMAIN_SLOTS], Pins::new()), rest),
            rest => postcard::take_from_bytes(rest).ok()?,
        };
        if !rest.is_empty() {
            table.close_counts = CloseCounts::from_bytes(rest)?;
        }

        let is_whole = (table.homes.len(), homes.len()) == (SLOTS, DOMAIN_SLOTS);
        table.homes.extend([KEEPERS].into_iter().chain(homes));
        table.pins.extend(pins);
        is_whole.then_some(table)
    }

    /// Checks that a name can be pinned. It may have a pin already, which is then replaced.
    ///
    /// # Errors
    /// If the pins would exceed a limit.
    pub fn check_pin(&self, name: &str) -> Result<(), PinLimit> {
        let others = self.pins.values().filter(|(_, other)| other != name);
        let lengths = Vec::from_iter(others.map(|(_, other)| other.len()));
        if lengths.len() >= PINS_MAX {
            Err(PinLimit::Count)
        } else if lengths.iter().sum::<usize>() + name.len() > PIN_NAME_BYTES_MAX {
            Err(PinLimit::Bytes)
        } else {
            Ok(())
        }
    }

    /// Encodes the table, after dropping as many pins as keep it from fitting into a record. Version 0.4.0 did not limit their
    /// length, and while the table cannot be written, no slot can move or reopen.
    pub fn encode_to_fit(&mut self) -> Bytes {
        loop {
            let bytes = self.encode();
            let longest = self.pins.iter().max_by_key(|(_, (_, name))| name.len());
            match longest {
                Some((&slot, (_, name))) if bytes.len() > RECORD_BYTES_MAX => {
                    let error =
                        format!("the slot table is too large to store, so {name} is unpinned");
                    retry::report_permanent("keep all pins", &error);
                    self.pins.remove(&slot);
                }
                _ => return bytes,
            }
        }
    }

    /// The distinct entries that appear as homes.
    pub fn runs(&self) -> Vec<Run> {
        let mut runs = Vec::new();
        for run in &self.homes {
            if !runs.contains(run) {
                runs.push(*run);
            }
        }
        runs
    }

    /// The entry for a slot: a run, or [`KEEPERS`].
    pub fn entry(&self, slot: Slot) -> Run {
        self.homes[slot.index()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_that_was_stored_without_domains_is_read() {
        let (name, domain) = (Slot::of(1, "a@h"), Slot::of_domain(1, "far.example"));
        let mut table = Table::default();
        for slot in [name, domain] {
            table.homes[slot.index()] = 7;
            table.pins.insert(slot, (3, String::new()));
        }
        let stored = table.encode();
        assert_eq!(Table::decode(&stored).as_ref(), Some(&table));
        let older: Table =
            postcard::from_bytes(&stored[1..]).expect("an older version can decode it");
        assert_eq!((older.homes.len(), older.pins.len()), (SLOTS, 1));
        let mut written = vec![VERSION];
        postcard::to_extend(&older, &mut written).expect("an older version can encode it");
        let read = Table::decode(&written).expect("it is read");
        assert_eq!((read.entry(name), read.entry(domain)), (7, KEEPERS));
    }

    #[test]
    fn the_table_keeps_its_bytes() {
        let (name, domain) = (Slot::numbered(0), Slot::numbered(4097));
        let mut table = Table::default();
        for slot in [name, domain].map(|slot| slot.expect("a slot")) {
            table.homes[slot.index()] = 7;
            table.pins.insert(slot, (3, "x".into()));
        }
        table.leaving.insert(8);
        table.fenced.insert(9);
        // In postcard's encoding: the version, the 4,096 homes of names, their pins, `leaving` and `fenced`, and then the 256
        // homes of domains and their pins.
        let pinned: [&[u8]; 6] = [
            b"\x01\x80\x20\x07",
            &[0; 4095],
            b"\x01\0\x03\x01x\x01\x08\x01\x09",
            b"\x80\x02\x07",
            &[0; 255],
            b"\x01\x81\x20\x03\x01x",
        ];
        assert_eq!(table.encode(), pinned.concat());
        assert_eq!(Table::decode(&pinned.concat()).as_ref(), Some(&table));

        table.close_counts.increment(name.expect("a slot"));
        let with_counts = [&pinned.concat()[..], &[1], &[0; 4352]].concat();
        assert_eq!(table.encode(), with_counts);
        assert_eq!(Table::decode(&with_counts), Some(table));
    }

    #[test]
    fn the_largest_table_fits_into_a_record() {
        let mut table = Table::default();
        table.homes.fill(Run::MAX);
        table.leaving.extend(Run::MAX - 100..Run::MAX);
        table.fenced.extend(Run::MAX - 100..Run::MAX);
        table.close_counts.increment(Slot::KEEPER);

        let name = |slot: Slot| format!("{:0>122}", slot.index());
        for slot in Slot::all().skip(200).take(PINS_MAX) {
            assert_eq!(table.check_pin(&name(slot)), Ok(()));
            table.pins.insert(slot, (u64::MAX, name(slot)));
        }
        assert_eq!(
            RECORD_BYTES_MAX,
            raft_store::limits::Limits::format_1().value_bytes
        );
        assert!(table.encode().len() <= RECORD_BYTES_MAX);

        assert_eq!(table.check_pin("x"), Err(PinLimit::Count));
        let (_, (_, removed)) = table.pins.pop_first().expect("there are pins");
        assert_eq!(table.check_pin(&removed), Ok(()));
        assert_eq!(table.check_pin(&removed.repeat(2)), Err(PinLimit::Bytes));
    }

    #[test]
    fn a_table_that_is_too_large_loses_its_longest_pins() {
        let mut table = Table::default();
        table.homes.fill(Run::MAX);
        table.pins.insert(Slot::KEEPER, (1, "short".into()));
        for slot in Slot::all().take(40) {
            table.pins.insert(slot, (1, "x".repeat(1_000)));
        }
        assert!(table.encode().len() > RECORD_BYTES_MAX);

        let stored = table.encode_to_fit();
        assert!((RECORD_BYTES_MAX - 1_010..=RECORD_BYTES_MAX).contains(&stored.len()));
        let stored = Table::decode(&stored).expect("is whole");
        assert!(stored.pins.contains_key(&Slot::KEEPER));
    }
}

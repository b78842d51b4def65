//! The state of a simulated disk: file contents, unsynced changes, file names and scheduled faults.

use crate::clock::Clock;
use crate::random::Random;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// What goes wrong at one operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The operation fails without any effect.
    Refused,
    /// A write fails after half of its bytes.
    ShortWrite,
    /// A sync fails. About half of its changes become durable. The rest remain readable, but will never be durable.
    FailedSync,
    /// The power fails before this operation, so it and all later operations fail.
    PowerCut,
}

/// What a power cut leaves of one unsynced change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keep {
    Whole,
    Nothing,
    /// Only this many leading bytes survive.
    First(usize),
    /// This many leading bytes are lost.
    AllBut(usize),
}

#[derive(Debug, Clone)]
pub struct Change {
    /// The offset in the file at which `bytes` are written. An allocation has no bytes, and only sets `length`.
    pub at: usize,
    pub bytes: Vec<u8>,
    /// The minimum length of the file after this change.
    pub length: usize,
}

impl Change {
    pub fn apply(&self, image: &mut Vec<u8>, keep: Keep) {
        let bytes = match keep {
            Keep::Nothing => return,
            Keep::Whole => 0..self.bytes.len(),
            Keep::First(count) => 0..count.min(self.bytes.len()),
            Keep::AllBut(count) => count.min(self.bytes.len())..self.bytes.len(),
        };
        let needed = self.length.max(self.at + bytes.end);
        if image.len() < needed {
            image.resize(needed, 0);
        }
        image[self.at + bytes.start..self.at + bytes.end].copy_from_slice(&self.bytes[bytes]);
    }
}

/// A file. Reads return `visible`, which includes the unsynced changes.
#[derive(Debug, Clone, Default)]
pub struct Node {
    pub visible: Vec<u8>,
    pub durable: Vec<u8>,
    pub unsynced: Vec<Change>,
    /// Syncs in progress: when each takes effect, and how many unsynced changes it makes durable.
    pub syncing: Vec<(Duration, usize)>,
}

impl Node {
    fn apply_due_syncs(&mut self, now: Duration) {
        let due = self.syncing.iter().filter(|(due_at, _)| *due_at <= now);
        let Some(count) = due.map(|(_, count)| *count).max() else {
            return;
        };
        for change in self.unsynced.drain(..count) {
            change.apply(&mut self.durable, Keep::Whole);
        }
        self.syncing.retain_mut(|(_, left)| {
            *left = left.saturating_sub(count);
            *left > 0
        });
    }
}

/// Maps each path to its file's index in `World::nodes`.
pub type Names = BTreeMap<PathBuf, usize>;

#[derive(Debug, Clone)]
pub enum NameChange {
    Link(PathBuf, usize),
    Rename(PathBuf, PathBuf),
    Remove(PathBuf),
}

impl NameChange {
    pub fn apply(&self, names: &mut Names) {
        match self {
            Self::Link(path, node) => drop(names.insert(path.clone(), *node)),
            Self::Remove(path) => drop(names.remove(path)),
            Self::Rename(from, to) => {
                if let Some(node) = names.remove(from) {
                    names.insert(to.clone(), node);
                }
            }
        }
    }
}

pub struct World {
    pub random: Arc<dyn Random>,
    /// Every file ever created. Removed files stay, because they may still be open or reappear after a power cut.
    pub nodes: Vec<Node>,
    pub names: Names,
    pub durable_names: Names,
    pub unsynced_names: Vec<NameChange>,
    /// Incremented by each kill or power cut, which invalidates the files opened earlier.
    pub generation: u64,
    /// The number of modifying operations attempted so far.
    pub operations: u64,
    /// Scheduled faults, by the number of the operation that they affect.
    pub faults: BTreeMap<u64, Fault>,
    pub power_is_off: bool,
    /// Syncs report success, but make nothing durable.
    pub sync_off: bool,
    /// The shortest and the longest duration of a sync.
    pub sync_time: (Duration, Duration),
    pub clock: Option<Arc<dyn Clock>>,
    pub capacity_bytes: u64,
}

impl World {
    /// Empty, without limits or faults; syncs take no time.
    pub fn new(random: Arc<dyn Random>) -> Self {
        Self {
            random,
            nodes: Vec::new(),
            names: Names::new(),
            durable_names: Names::new(),
            unsynced_names: Vec::new(),
            generation: 0,
            operations: 0,
            faults: BTreeMap::new(),
            power_is_off: false,
            sync_off: false,
            sync_time: (Duration::ZERO, Duration::ZERO),
            clock: None,
            capacity_bytes: u64::MAX,
        }
    }

    /// Counts a modifying operation, and returns the fault scheduled for it, if any.
    pub fn start_operation(&mut self) -> io::Result<Option<Fault>> {
        let fault = self.faults.remove(&self.operations);
        self.operations += 1;
        if fault == Some(Fault::PowerCut) {
            self.apply_due_syncs();
            self.nodes.iter_mut().for_each(|node| node.syncing.clear());
            self.power_is_off = true;
        }
        if self.power_is_off {
            return Err(io::Error::other("the power is off"));
        }
        match fault {
            Some(Fault::Refused) => Err(io::Error::other("simulated I/O error")),
            other => Ok(other),
        }
    }

    pub fn used_bytes(&self) -> u64 {
        let named = self.names.values();
        named
            .map(|node| self.nodes[*node].visible.len() as u64)
            .sum()
    }

    /// Fails with `StorageFull` if the file cannot grow to `length`.
    pub fn check_capacity(&self, node: usize, length: usize) -> io::Result<()> {
        let grows = length.saturating_sub(self.nodes[node].visible.len()) as u64;
        if grows > 0 && self.used_bytes() + grows > self.capacity_bytes {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    pub fn change_file(&mut self, node: usize, change: Change) -> io::Result<()> {
        self.check_capacity(node, change.length.max(change.at + change.bytes.len()))?;
        let node = &mut self.nodes[node];
        change.apply(&mut node.visible, Keep::Whole);
        node.unsynced.push(change);
        Ok(())
    }

    pub fn change_name(&mut self, name_change: NameChange) {
        name_change.apply(&mut self.names);
        self.unsynced_names.push(name_change);
    }

    pub fn random_keep(&self, length: usize) -> Keep {
        let cut = self.random.below(length as u64 + 1) as usize;
        // Half of the cuts fall on the boundary of a 512-byte sector.
        let cut = if self.random.below(2) == 0 {
            cut & !511
        } else {
            cut
        };
        match self.random.below(4) {
            0 => Keep::Whole,
            1 => Keep::Nothing,
            2 => Keep::First(cut),
            _ => Keep::AllBut(cut),
        }
    }

    pub fn apply_due_syncs(&mut self) {
        if let Some(now) = self.clock.as_ref().map(|clock| clock.now()) {
            self.nodes
                .iter_mut()
                .for_each(|node| node.apply_due_syncs(now));
        }
    }

    /// Starts a sync that takes effect at a random moment within `time`.
    pub fn begin_sync(&mut self, node: usize, time: Duration) {
        let Some(clock) = self.clock.as_ref().filter(|_| !time.is_zero()) else {
            return self.sync(node, false);
        };
        let after = self.random.below((time.as_micros() as u64).max(1));
        let due_at = clock.now() + Duration::from_micros(after);
        let node = &mut self.nodes[node];
        let count = node.unsynced.len();
        node.syncing.push((due_at, count));
    }

    /// Syncs the file immediately, including the changes of syncs in progress. If the sync `fails`, each change has an even
    /// chance of never becoming durable.
    pub fn sync(&mut self, node: usize, fails: bool) {
        self.apply_due_syncs();
        self.nodes[node].syncing.clear();
        let unsynced = std::mem::take(&mut self.nodes[node].unsynced);
        for change in unsynced {
            let lost = fails && self.random.below(2) == 0;
            let keep = if lost { Keep::Nothing } else { Keep::Whole };
            change.apply(&mut self.nodes[node].durable, keep);
        }
    }

    /// Performs a power cut. The first `names_kept` name changes survive. `keep` decides what survives of each file change,
    /// given the change's number (from 0, across all files) and its length in bytes.
    pub fn power_cut(
        &mut self,
        names_kept: usize,
        keep: &mut dyn FnMut(&Self, usize, usize) -> Keep,
    ) {
        self.apply_due_syncs();
        for name_change in std::mem::take(&mut self.unsynced_names)
            .iter()
            .take(names_kept)
        {
            name_change.apply(&mut self.durable_names);
        }
        self.names = self.durable_names.clone();
        let mut number = 0;
        for at in 0..self.nodes.len() {
            self.nodes[at].syncing.clear();
            for change in std::mem::take(&mut self.nodes[at].unsynced) {
                let kept = keep(self, number, change.bytes.len());
                change.apply(&mut self.nodes[at].durable, kept);
                number += 1;
            }
            self.nodes[at].visible = self.nodes[at].durable.clone();
        }
        self.generation += 1;
        self.power_is_off = false;
    }
}

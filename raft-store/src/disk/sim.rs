//! An in-memory disk that simulates lost and torn writes, bit flips, a full disk and I/O errors, at random or on command.
//!
//! Each file consists of its durable contents and a list of unsynced changes, and so does the set of file names. A power cut
//! keeps any subset of a file's changes, whole or torn, but only a prefix of the name changes, which file systems journal in
//! order. Killing the process loses nothing. If the disk has a clock, a sync takes effect at a random moment while it runs.
//!
//! The state is in `World`, which all handles share. A file there is a `Node`, with two images: `visible` is what reads return,
//! and `durable` is what has been synced. Each modification calls `start_operation`, which numbers it and looks up the fault
//! scheduled for that number. It returns an error for a fault that prevents the operation, and otherwise returns the fault for
//! the caller to simulate. `Fault::PowerCut` only turns the power off, so that all modifications fail. The test then calls
//! `power_cut` to lose unsynced changes and turn the power on again.

mod world;

pub use world::{Fault, Keep};

use super::{Disk, File, Open};
use crate::clock::Clock;
use crate::random::Random;
use parking_lot::Mutex;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use world::{Change, NameChange, Node, World};

/// An in-memory disk that injects faults for tests. A clone is another handle to the same disk.
#[derive(Clone)]
pub struct SimDisk {
    world: Arc<Mutex<World>>,
}

impl SimDisk {
    /// An empty disk without limits or faults, whose syncs take no time.
    pub fn new(random: Arc<dyn Random>) -> Self {
        Self {
            world: Arc::new(Mutex::new(World::new(random))),
        }
    }

    /// The number of attempted modifications since the disk was created.
    pub fn operations(&self) -> u64 {
        self.world.lock().operations
    }

    /// Injects a fault into the operation with this number (from 0, see `operations`).
    pub fn fail_at(&self, operation: u64, fault: Fault) {
        self.world.lock().faults.insert(operation, fault);
    }

    pub fn cancel_faults(&self) {
        self.world.lock().faults.clear();
    }

    /// Makes syncs succeed without doing anything. A durability test must detect this.
    pub fn switch_sync_off(&self) {
        self.world.lock().sync_off = true;
    }

    /// Sets the range from which each sync's duration is drawn.
    pub fn set_sync_time(&self, least: Duration, most: Duration) {
        self.world.lock().sync_time = (least, most.max(least));
    }

    /// With a clock, a sync becomes durable at a random moment during its duration. Callers must wait on the same
    /// clock. Without one, a sync is durable immediately.
    pub fn set_clock(&self, clock: Arc<dyn Clock>) {
        self.world.lock().clock = Some(clock);
    }

    /// Limits the total size of all files.
    pub fn set_capacity_bytes(&self, bytes: u64) {
        self.world.lock().capacity_bytes = bytes;
    }

    /// Simulates killing the process. Open files become invalid, but all written data remains, even if unsynced. If a fault has
    /// turned the power off, the disk works again.
    pub fn kill(&self) {
        let mut world = self.world.lock();
        world.generation += 1;
        world.power_is_off = false;
    }

    /// Simulates a power cut, which keeps a random part of the unsynced changes.
    pub fn power_cut(&self) {
        let mut world = self.world.lock();
        // The number of name changes that survive ranges from none to all, hence the `+ 1`.
        let names = world.unsynced_names.len() as u64 + 1;
        let names_kept = world.random.below(names) as usize;
        world.power_cut(names_kept, &mut |world, _number, length| {
            world.random_keep(length)
        });
    }

    /// Lengths in bytes of the unsynced changes of files, in the order `after_power_cut` asks for them.
    pub fn unsynced(&self) -> Vec<usize> {
        let world = self.world.lock();
        let changes = world.nodes.iter().flat_map(|node| &node.unsynced);
        changes.map(|change| change.bytes.len()).collect()
    }

    /// How many changes of names are unsynced.
    pub fn unsynced_names(&self) -> usize {
        self.world.lock().unsynced_names.len()
    }

    /// Returns a copy of this disk after a power cut. The first `names_kept` name changes survive, and `keep(number)` decides
    /// what survives of the file change with that index in the result of `unsynced`. Faults and limits are not copied.
    pub fn after_power_cut(&self, names_kept: usize, keep: &dyn Fn(usize) -> Keep) -> Self {
        let copy = self.copy();
        copy.world
            .lock()
            .power_cut(names_kept, &mut |_world, number, _length| keep(number));
        copy
    }

    /// Copies the disk with its synced and unsynced contents. Faults, limits, the clock and syncs in progress are not copied.
    pub fn copy(&self) -> Self {
        let mut world = self.world.lock();
        world.apply_due_syncs();
        let copy = Self::new(world.random.clone());
        {
            let mut into = copy.world.lock();
            into.nodes.clone_from(&world.nodes);
            into.nodes.iter_mut().for_each(|node| node.syncing.clear());
            into.names.clone_from(&world.names);
            into.durable_names.clone_from(&world.durable_names);
            into.unsynced_names.clone_from(&world.unsynced_names);
        }
        copy
    }

    /// Flips bits of one stored byte. Returns `false` if the byte does not exist.
    pub fn flip(&self, path: &Path, at: usize, mask: u8) -> bool {
        let mut world = self.world.lock();
        let Some(node) = world.names.get(path).copied() else {
            return false;
        };
        let node = &mut world.nodes[node];
        for image in [&mut node.visible, &mut node.durable] {
            let Some(byte) = image.get_mut(at) else {
                return false;
            };
            *byte ^= mask;
        }
        true
    }

    /// Durably truncates a file or pads it with zeros. Returns `false` if it does not exist.
    pub fn set_len(&self, path: &Path, length: usize) -> bool {
        let mut world = self.world.lock();
        let Some(node) = world.names.get(path).copied() else {
            return false;
        };
        let node = &mut world.nodes[node];
        node.visible.resize(length, 0);
        node.durable.resize(length, 0);
        true
    }
}

impl Disk for SimDisk {
    fn open(&self, path: &Path, how: Open) -> io::Result<Box<dyn File>> {
        let mut world = self.world.lock();
        let known = world.names.get(path).copied();
        let node = match (how, known) {
            (Open::Create, Some(_)) => return Err(io::ErrorKind::AlreadyExists.into()),
            (Open::Create, None) => {
                world.start_operation()?;
                world.nodes.push(Node::default());
                let node = world.nodes.len() - 1;
                world.change_name(NameChange::Link(path.to_owned(), node));
                node
            }
            (_, Some(node)) => node,
            (_, None) => return Err(io::ErrorKind::NotFound.into()),
        };
        Ok(Box::new(SimFile {
            world: self.world.clone(),
            generation: world.generation,
            node,
            writable: how != Open::Read,
        }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut world = self.world.lock();
        world.start_operation()?;
        if !world.names.contains_key(from) {
            return Err(io::ErrorKind::NotFound.into());
        }
        world.change_name(NameChange::Rename(from.to_owned(), to.to_owned()));
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut world = self.world.lock();
        world.start_operation()?;
        if !world.names.contains_key(path) {
            return Err(io::ErrorKind::NotFound.into());
        }
        world.change_name(NameChange::Remove(path.to_owned()));
        Ok(())
    }

    /// Directories are not simulated: every directory exists.
    fn create_dir(&self, _dir: &Path) -> io::Result<()> {
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>> {
        let world = self.world.lock();
        let inside = |path: &&PathBuf| path.parent() == Some(dir);
        Ok(world.names.keys().filter(inside).cloned().collect())
    }

    /// Makes all changes of names durable, also those of other directories.
    fn sync_dir(&self, _dir: &Path) -> io::Result<()> {
        let mut world = self.world.lock();
        if world.start_operation()? == Some(Fault::FailedSync) {
            return Err(io::Error::other("simulated failing sync"));
        }
        if !world.sync_off {
            world.durable_names = world.names.clone();
            world.unsynced_names.clear();
        }
        Ok(())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let world = self.world.lock();
        Ok(world.capacity_bytes.saturating_sub(world.used_bytes()))
    }
}

/// An open file. `node` is its index in `World::nodes`. Each kill or power cut increments the world's `generation`, which
/// invalidates the files that were opened before it.
struct SimFile {
    world: Arc<Mutex<World>>,
    generation: u64,
    node: usize,
    writable: bool,
}

impl SimFile {
    fn check_open(&self, world: &World) -> io::Result<()> {
        if self.generation == world.generation {
            return Ok(());
        }
        Err(io::Error::other("a file of an earlier life"))
    }

    fn start_write(&self, world: &mut World) -> io::Result<Option<Fault>> {
        self.check_open(world)?;
        if !self.writable {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        world.start_operation()
    }
}

impl File for SimFile {
    fn read_at(&self, buf: &mut [u8], at: u64) -> io::Result<usize> {
        let world = self.world.lock();
        self.check_open(&world)?;
        let visible = &world.nodes[self.node].visible;
        let from = usize::try_from(at).unwrap_or(usize::MAX).min(visible.len());
        let count = buf.len().min(visible.len() - from);
        buf[..count].copy_from_slice(&visible[from..from + count]);
        Ok(count)
    }

    fn write_at(&mut self, buf: &[u8], at: u64) -> io::Result<()> {
        let mut world = self.world.lock();
        let fault = self.start_write(&mut world)?;
        let short = fault == Some(Fault::ShortWrite);
        let length = if short { buf.len() / 2 } else { buf.len() };
        // `length: 0` requests no minimum file length, so the file grows only as far as the bytes need.
        let change = Change {
            at: at as usize,
            bytes: buf[..length].to_vec(),
            length: 0,
        };
        world.change_file(self.node, change)?;
        if short {
            return Err(io::Error::other("simulated short write"));
        }
        Ok(())
    }

    fn allocate(&mut self, len: u64) -> io::Result<()> {
        let mut world = self.world.lock();
        self.start_write(&mut world)?;
        // An allocation is a change without bytes, which pads the file with zeros to at least `length`.
        let change = Change {
            at: 0,
            bytes: Vec::new(),
            length: len as usize,
        };
        world.change_file(self.node, change)
    }

    fn sync_data(&mut self) -> io::Result<Duration> {
        let mut world = self.world.lock();
        if self.start_write(&mut world)? == Some(Fault::FailedSync) {
            // `true` makes the sync fail: each unsynced change stays readable, but has an even chance of never becoming durable.
            world.sync(self.node, true);
            return Err(io::Error::other("simulated failing sync"));
        }
        let (least, most) = world.sync_time;
        let time = match (most - least).as_micros() as u64 {
            0 => least,
            spread => least + Duration::from_micros(world.random.below(spread + 1)),
        };
        if !world.sync_off {
            world.begin_sync(self.node, time);
        }
        Ok(time)
    }

    /// Completes the syncs in progress at once, for callers that do not wait for their simulated duration. If there is one, all
    /// of the file's changes become durable.
    fn wait_for_sync(&mut self) {
        let mut world = self.world.lock();
        let alive = self.generation == world.generation && !world.power_is_off;
        if alive && !world.nodes[self.node].syncing.is_empty() {
            world.sync(self.node, false);
        }
    }

    fn len(&self) -> io::Result<u64> {
        let world = self.world.lock();
        self.check_open(&world)?;
        Ok(world.nodes[self.node].visible.len() as u64)
    }
}

#[cfg(test)]
mod tests;

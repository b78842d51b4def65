//! The snapshot directory. A snapshot is published by syncing its temporary file, renaming it and syncing the directory.
//!
//! A file is named after the index of its last applied entry, in hexadecimal, so the newest sorts last. Publishing a snapshot
//! deletes the previous one. An older snapshot that finishes after a newer one is discarded.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;

use super::file::{Error, Loaded};
use super::paced::{FileWriter, PacedReader, PacedWriter, load};
use crate::disk::{Disk, File, Open};
use crate::limits::Limits;
use crate::spawner::{Job, Next, Spawned, Spawner};
use crate::state::State;

const FINISHED: &str = "snapshot";
const UNFINISHED: &str = "unfinished";

/// A durable snapshot, which the next start will load.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Published {
    /// Index of the last entry included.
    pub index: u64,
    /// Raft's metadata (the last log id and the membership), which this module does not interpret.
    pub meta: Bytes,
    pub bytes: u64,
    /// The BLAKE3 in its last block, which identifies it to other members.
    pub hash: [u8; 32],
    pub path: PathBuf,
}

/// A shared handle to a directory of snapshots.
#[derive(Clone)]
pub struct Snapshots(Arc<Inner>);

struct Inner {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    limits: Limits,
    /// Locked only briefly, because async tasks use it.
    published: Mutex<Option<Published>>,
    /// Serialises publishing. It is held during I/O.
    publishing: Mutex<()>,
    /// Numbers incoming files, so that the name of an aborted transfer is never reused.
    incoming_count: AtomicU64,
    closed: AtomicBool,
}

/// Called once with the result of a build.
pub type Built = Box<dyn FnOnce(Result<Published, Error>) + Send>;

impl Snapshots {
    /// Loads the newest complete snapshot, and deletes unfinished and older files. A damaged snapshot is logged and skipped;
    /// opening the log then fails if it does not reach back to an older one. A newer format is an error.
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        limits: Limits,
    ) -> Result<(Self, Option<Loaded>), Error> {
        disk.create_dir(dir)?;
        let mut newest = None;
        for path in disk.list(dir)?.iter().rev() {
            let extension = path.extension().and_then(|extension| extension.to_str());
            match extension {
                Some(UNFINISHED) => disk.remove(path)?,
                // An older snapshot that was not deleted before the process exited.
                Some(FINISHED) if newest.is_some() => disk.remove(path)?,
                Some(FINISHED) => match load(&*disk, path, limits) {
                    Ok(loaded) => newest = Some((path.clone(), loaded)),
                    // Not corruption: another build or a retry may be able to read it.
                    Err(
                        error @ (Error::Io(_) | Error::Format { .. } | Error::ClusterFormat { .. }),
                    ) => return Err(error),
                    Err(error) => {
                        tracing::error!(path = %path.display(), %error, "a snapshot cannot be used");
                    }
                },
                _ => {}
            }
        }
        let published = newest.as_ref().map(|(path, loaded)| Published {
            index: loaded.state.applied(),
            meta: Bytes::copy_from_slice(&loaded.meta),
            bytes: loaded.bytes,
            hash: loaded.hash,
            path: path.clone(),
        });
        let snapshots = Self(Arc::new(Inner {
            disk,
            dir: dir.to_owned(),
            limits,
            published: Mutex::new(published),
            publishing: Mutex::default(),
            incoming_count: AtomicU64::default(),
            closed: AtomicBool::default(),
        }));
        Ok((snapshots, newest.map(|(_, loaded)| loaded)))
    }

    /// The newest published snapshot.
    pub fn published(&self) -> Option<Published> {
        self.0.published.lock().clone()
    }

    /// Starts a job that writes and publishes a snapshot of `state` and `meta`, and then calls `built`.
    pub fn build(
        &self,
        spawner: &dyn Spawner,
        state: State,
        meta: Vec<u8>,
        built: Built,
    ) -> io::Result<Spawned> {
        let job = Build {
            snapshots: self.clone(),
            index: state.applied(),
            meta: meta.into(),
            step: Step::Begin(Box::new(state)),
            built: Some(built),
        };
        spawner.spawn("snapshot", Box::new(job))
    }

    fn path(&self, index: u64, extension: &str) -> PathBuf {
        self.0.dir.join(format!("{index:016x}.{extension}"))
    }

    /// A temporary path for the next snapshot from a peer.
    pub(super) fn incoming_path(&self) -> PathBuf {
        let number = self.0.incoming_count.fetch_add(1, Ordering::Relaxed);
        let name = format!("incoming-{number}.{UNFINISHED}");
        self.0.dir.join(name)
    }

    /// Creates a file and reserves `bytes` of space for it.
    pub(super) fn create(&self, path: &Path, bytes: u64) -> io::Result<FileWriter> {
        self.remove_if_exists(path)?;
        let out = FileWriter::create(&*self.0.disk, path)?;
        out.claim(bytes)
    }

    fn remove_if_exists(&self, path: &Path) -> io::Result<()> {
        let disk = &*self.0.disk;
        if disk.list(&self.0.dir)?.iter().any(|found| found == path) {
            disk.remove(path)
        } else {
            Ok(())
        }
    }

    /// Removes a file that was not finished.
    pub(super) fn remove(&self, path: &Path) {
        // If this fails, the next start removes the file.
        let _ = self.0.disk.remove(path);
    }

    /// Opens the published snapshot. The file stays readable even after a newer snapshot replaces it.
    pub(super) fn open_published(&self) -> io::Result<Option<(Published, Box<dyn File>)>> {
        loop {
            let Some(published) = self.published() else {
                return Ok(None);
            };
            match self.0.disk.open(&published.path, Open::Read) {
                Ok(file) => return Ok(Some((published, file))),
                // A newer snapshot has replaced it meanwhile.
                Err(_) if self.published().as_ref() != Some(&published) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Starts verifying a received snapshot.
    pub(super) fn verify(&self, path: &Path) -> Result<PacedReader, Error> {
        PacedReader::begin(&*self.0.disk, path, self.0.limits)
    }

    /// Describes a loaded snapshot as it will be once published.
    pub(super) fn describe(&self, loaded: &Loaded) -> Published {
        let index = loaded.state.applied();
        Published {
            index,
            meta: Bytes::copy_from_slice(&loaded.meta),
            bytes: loaded.bytes,
            hash: loaded.hash,
            path: self.path(index, FINISHED),
        }
    }

    /// Aborts any build in progress.
    pub(crate) fn close(&self) {
        self.0.closed.store(true, Ordering::Release);
    }

    fn is_closed(&self) -> bool {
        self.0.closed.load(Ordering::Acquire)
    }

    /// Durably renames a snapshot to its final name. If one at least as new is already published, returns that instead.
    pub(super) fn publish(&self, unfinished: &Path, new: Published) -> Result<Published, Error> {
        let disk = &*self.0.disk;
        let _publishing = self.0.publishing.lock();
        if let Some(newer) = self.published().filter(|old| old.index >= new.index) {
            disk.remove(unfinished)?;
            return Ok(newer);
        }
        disk.rename(unfinished, &new.path)?;
        disk.sync_dir(&self.0.dir)?;
        let old = self.0.published.lock().replace(new.clone());
        if let Some(old) = old {
            // If this fails, the next start skips the old file.
            let removed = disk
                .remove(&old.path)
                .and_then(|()| disk.sync_dir(&self.0.dir));
            if let Err(error) = removed {
                tracing::warn!(path = %old.path.display(), %error, "cannot delete an old snapshot");
            }
        }
        Ok(new)
    }

    /// Reads the published snapshot.
    pub fn load(&self, published: &Published) -> Result<Loaded, Error> {
        load(&*self.0.disk, &published.path, self.0.limits)
    }
}

enum Step {
    Begin(Box<State>),
    Write(Box<PacedWriter>),
    Publish(Published),
    Done,
}

/// The job that writes a snapshot at a limited rate, publishes it and reports the result.
struct Build {
    snapshots: Snapshots,
    index: u64,
    meta: Bytes,
    step: Step,
    built: Option<Built>,
}

impl Build {
    fn report(&mut self, result: Result<Published, Error>) -> Next {
        if result.is_err() {
            self.snapshots.remove(&self.unfinished());
        }
        if let Some(built) = self.built.take() {
            built(result);
        }
        Next::Done
    }

    fn unfinished(&self) -> PathBuf {
        self.snapshots.path(self.index, UNFINISHED)
    }

    fn begin(&mut self, state: State) -> Result<Next, Error> {
        let path = self.unfinished();
        self.snapshots.remove_if_exists(&path)?;
        let writer = PacedWriter::begin(&*self.snapshots.0.disk, &path, state, &self.meta)?;
        self.step = Step::Write(Box::new(writer));
        Ok(Next::Again)
    }

    fn write(&mut self, mut writer: Box<PacedWriter>) -> Result<Next, Error> {
        if self.snapshots.is_closed() {
            return Err(Error::Content("the store has stopped"));
        }
        if let Some(time) = writer.step()? {
            self.step = Step::Write(writer);
            return Ok(Next::After(time));
        }
        let (written, took) = writer.finish()?;
        self.step = Step::Publish(Published {
            index: self.index,
            meta: self.meta.clone(),
            bytes: written.bytes,
            hash: written.hash,
            path: self.snapshots.path(self.index, FINISHED),
        });
        Ok(Next::After(took))
    }
}

impl Job for Build {
    fn step(&mut self) -> Next {
        let next = match std::mem::replace(&mut self.step, Step::Done) {
            Step::Begin(state) => self.begin(*state),
            Step::Write(writer) => self.write(writer),
            Step::Publish(published) => {
                let result = self.snapshots.publish(&self.unfinished(), published);
                return self.report(result);
            }
            Step::Done => return Next::Done,
        };
        next.unwrap_or_else(|error| self.report(Err(error)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{Fault, SimDisk};
    use crate::random::Seeded;
    use crate::spawner::Inline;

    const DIR: &str = "snapshots";

    fn disk(seed: u64) -> SimDisk {
        SimDisk::new(Arc::new(Seeded::new(seed, "disk")))
    }

    fn state(applied: u64) -> State {
        let mut state = State::new(Limits::format_1());
        state.pass(applied).expect("the first entry");
        state
    }

    fn open(disk: &SimDisk) -> (Snapshots, Option<u64>) {
        let disk = Arc::new(disk.clone());
        let (snapshots, loaded) =
            Snapshots::open(disk, Path::new(DIR), Limits::format_1()).expect("it opens");
        (snapshots, loaded.map(|loaded| loaded.state.applied()))
    }

    type BuildResult = Arc<Mutex<Option<Result<u64, String>>>>;

    fn build(snapshots: &Snapshots, jobs: &Inline, applied: u64) -> BuildResult {
        let outcome = BuildResult::default();
        let into = outcome.clone();
        let built: Built = Box::new(move |result| {
            let result = result.map(|published| published.index);
            *into.lock() = Some(result.map_err(|error| error.to_string()));
        });
        let meta = applied.to_string().into_bytes();
        snapshots
            .build(jobs, state(applied), meta, built)
            .expect("it starts");
        outcome
    }

    /// A disk with a published snapshot of entry 5, and what it was published with.
    fn with_snapshot_5(seed: u64) -> (SimDisk, Snapshots, Inline) {
        let disk = disk(seed);
        let (snapshots, _) = open(&disk);
        let jobs = Inline::default();
        build(&snapshots, &jobs, 5);
        jobs.run();
        (disk, snapshots, jobs)
    }

    #[test]
    fn publish_is_monotone() {
        let (disk, snapshots, jobs) = with_snapshot_5(1);
        let slower_build = build(&snapshots, &jobs, 7);
        // Writes, and does not publish yet.
        jobs.step_once();
        jobs.step_once();
        let other = Inline::default();
        build(&snapshots, &other, 9);
        other.run();
        jobs.run();
        assert_eq!(*slower_build.lock(), Some(Ok(9)));
        let published = snapshots.published().expect("there is one");
        assert_eq!((published.index, &published.meta[..]), (9, &b"9"[..]));
        let names = disk.list(Path::new(DIR)).expect("listed");
        assert_eq!(names, std::slice::from_ref(&published.path));
        assert_eq!(snapshots.load(&published).expect("valid data").meta, b"9");
        drop(snapshots);
        assert_eq!(open(&disk).1, Some(9));
    }

    #[test]
    fn a_power_cut_at_any_time_leaves_one_that_was_published() {
        for operation in 0.. {
            let (disk, snapshots, jobs) = with_snapshot_5(operation);
            disk.fail_at(disk.operations() + operation, Fault::Refused);
            let outcome = build(&snapshots, &jobs, 6);
            jobs.run();
            let answered = outcome.lock().take().expect("a result");
            disk.cancel_faults();
            disk.power_cut();
            drop(snapshots);
            let loaded_index = open(&disk).1;
            match answered {
                Ok(_) => assert_eq!(loaded_index, Some(6), "operation {operation}"),
                Err(_) => assert!(matches!(loaded_index, Some(5 | 6)), "operation {operation}"),
            }
            if answered.is_ok() && operation > 40 {
                return;
            }
        }
    }

    #[test]
    fn older_snapshots_are_deleted_at_startup() {
        let (disk, snapshots, jobs) = with_snapshot_5(1);
        let older = disk.copy();
        build(&snapshots, &jobs, 7);
        jobs.run();
        // As if the process had ended before the older one was removed.
        let path = snapshots.path(5, FINISHED);
        let (mut bytes, from) = (
            vec![0; 4096],
            older.open(&path, Open::Read).expect("it exists"),
        );
        let length = from.read_at(&mut bytes, 0).expect("readable");
        let mut leftover = disk.open(&path, Open::Create).expect("gone");
        leftover.write_at(&bytes[..length], 0).expect("written");
        drop(snapshots);
        assert_eq!(open(&disk).1, Some(7));
        assert_eq!(disk.list(Path::new(DIR)).expect("listed").len(), 1);
    }

    #[test]
    fn an_unknown_snapshot_format_is_an_error() {
        let (disk, snapshots, _) = with_snapshot_5(1);
        let path = snapshots.published().expect("there is one").path;
        // The number of the format follows eight bytes of magic.
        assert!(disk.flip(&path, 8, 2));
        drop(snapshots);
        let opened = Snapshots::open(Arc::new(disk.clone()), Path::new(DIR), Limits::format_1());
        assert!(matches!(opened, Err(Error::Format { found: 3 })));
    }

    /// A disk that asserts that the `published` lock is free during each directory operation.
    struct LockCheckingDisk(SimDisk, Mutex<Option<Snapshots>>);

    impl LockCheckingDisk {
        fn assert_unlocked(&self) {
            let snapshots = self.1.lock().clone();
            let free = snapshots.is_none_or(|current| current.0.published.try_lock().is_some());
            assert!(free, "the `published` lock is held during I/O");
        }
    }

    impl Disk for LockCheckingDisk {
        fn open(&self, path: &Path, how: Open) -> io::Result<Box<dyn File>> {
            self.assert_unlocked();
            self.0.open(path, how)
        }
        fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
            self.assert_unlocked();
            self.0.rename(from, to)
        }
        fn remove(&self, path: &Path) -> io::Result<()> {
            self.assert_unlocked();
            self.0.remove(path)
        }
        fn create_dir(&self, dir: &Path) -> io::Result<()> {
            self.0.create_dir(dir)
        }
        fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>> {
            self.0.list(dir)
        }
        fn sync_dir(&self, dir: &Path) -> io::Result<()> {
            self.assert_unlocked();
            self.0.sync_dir(dir)
        }
        fn free_bytes(&self) -> io::Result<u64> {
            self.0.free_bytes()
        }
    }

    #[test]
    fn the_published_lock_is_not_held_during_io() {
        let checking_disk = Arc::new(LockCheckingDisk(disk(1), Mutex::default()));
        let (snapshots, _) =
            Snapshots::open(checking_disk.clone(), Path::new(DIR), Limits::format_1())
                .expect("empty");
        *checking_disk.1.lock() = Some(snapshots.clone());
        let jobs = Inline::default();
        for applied in [5, 7] {
            let outcome = build(&snapshots, &jobs, applied);
            jobs.run();
            assert_eq!(*outcome.lock(), Some(Ok(applied)));
            let opened = snapshots.open_published().expect("readable");
            assert_eq!(opened.map(|(published, _)| published.index), Some(applied));
        }
    }

    #[test]
    fn closing_aborts_a_build() {
        let disk = disk(1);
        let (snapshots, _) = open(&disk);
        let jobs = Inline::default();
        let outcome = build(&snapshots, &jobs, 5);
        jobs.step_once();
        assert_eq!(disk.list(Path::new(DIR)).expect("listed").len(), 1);
        snapshots.close();
        jobs.run();
        assert!(matches!(*outcome.lock(), Some(Err(_))));
        assert!(disk.list(Path::new(DIR)).expect("listed").is_empty());
    }

    #[test]
    fn a_damaged_snapshot_is_skipped() {
        let (disk, snapshots, _) = with_snapshot_5(1);
        let path = snapshots.published().expect("there is one").path;
        assert!(disk.flip(&path, 30, 1));
        drop(snapshots);
        let (snapshots, found) = open(&disk);
        assert_eq!((snapshots.published(), found), (None, None));
    }
}

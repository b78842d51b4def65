//! The job that preallocates the next segment and deletes obsolete ones.
//!
//! A segment (log file) is filled with zeros before use, so that later syncs need not update file system metadata. The *spare* is
//! the finished segment that the writer will use next.
//!
//! The job and the log's writer hand the spare over through `Shared`. When its segment is full, the writer takes a `Ready` spare
//! and leaves `Building` in its place, which asks this job for another one. A writer that finds `Building` waits, and one that
//! finds `Failed` reports that the disk is full.
//!
//! Each step of the job deletes one obsolete segment or, if there is none, works on the spare. Deletion comes first, so that the
//! space is free before more is needed.

use super::frame::Nonce;
use super::segment::{self, Header, Segment};
use super::shared::{Shared, Spare};
use super::{Error, Settings};
use crate::disk::{Disk, File, Open};
use crate::random::Random;
use crate::spawner::{Job, Next};
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// Bytes of zeros written between syncs. This limits how much data a sync of the log can wait for.
const FILL_BYTES: u64 = 1 << 20;
/// Delay before retrying a failed segment creation or deletion.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A segment that is being filled under a temporary name.
pub struct UnfinishedSegment {
    file: Box<dyn File>,
    header: Header,
    filled: u64,
}

impl UnfinishedSegment {
    /// Creates the file and allocates its space.
    pub fn begin(
        settings: &Settings,
        disk: &dyn Disk,
        random: &dyn Random,
        id: u64,
    ) -> io::Result<Self> {
        let path = segment::unfinished_path(&settings.dir);
        match disk.remove(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        // The nonce goes into the checksum of each record (frame) in this segment. Callers do not know it, so they cannot write
        // an entry whose contents look like a valid frame.
        let mut nonce = Nonce::default();
        random.fill(&mut nonce);
        let mut file = disk.open(&path, Open::Create)?;
        file.allocate(settings.segment_bytes)?;
        let header = Header {
            id,
            nonce,
            member: settings.member,
            length: settings.segment_bytes,
        };
        Ok(Self {
            file,
            header,
            filled: 0,
        })
    }

    /// Fills and syncs the next part. Returns the time to wait for the sync, which is zero except on a simulated disk, or `None`
    /// when the segment is complete.
    pub fn fill(&mut self) -> io::Result<Option<Duration>> {
        let count = FILL_BYTES.min(self.header.length - self.filled);
        if count == 0 {
            return Ok(None);
        }
        let mut zeros = vec![0; count as usize];
        if self.filled == 0 {
            let header = self.header.encode();
            zeros[..header.len()].copy_from_slice(&header);
        }
        self.file.write_at(&zeros, self.filled)?;
        self.filled += count;
        self.file.sync_data().map(Some)
    }

    /// Durably renames the segment to its final name.
    pub fn finish(self, settings: &Settings, disk: &dyn Disk) -> Result<Segment, Error> {
        let dir = &settings.dir;
        let path = segment::path(dir, self.header.id);
        let io = |error| Error::io(&path, error);
        disk.rename(&segment::unfinished_path(dir), &path)
            .map_err(io)?;
        disk.sync_dir(dir).map_err(io)?;
        Segment::open(disk, dir, self.header)
    }
}

/// Creates a complete segment synchronously.
pub fn make(
    settings: &Settings,
    disk: &dyn Disk,
    random: &dyn Random,
    id: u64,
) -> Result<Segment, Error> {
    let io = |error| Error::io(&segment::path(&settings.dir, id), error);
    let mut in_progress = UnfinishedSegment::begin(settings, disk, random, id).map_err(io)?;
    while in_progress.fill().map_err(io)?.is_some() {
        in_progress.file.wait_for_sync();
    }
    in_progress.finish(settings, disk)
}

/// The background job. It keeps the partly filled spare from one step to the next.
pub struct SegmentJob {
    shared: Arc<Shared>,
    in_progress: Option<UnfinishedSegment>,
}

impl SegmentJob {
    pub fn new(shared: Arc<Shared>) -> Self {
        let in_progress = None;
        Self {
            shared,
            in_progress,
        }
    }

    /// Performs one step of creating the spare segment. Returns `None` when it is ready.
    fn make(&mut self) -> Result<Option<Duration>, Error> {
        let (settings, disk) = (&self.shared.settings, &*self.shared.disk);
        let id = self.shared.lock().next_segment;
        let io = |error| Error::io(&segment::path(&settings.dir, id), error);
        let mut in_progress = match self.in_progress.take() {
            Some(in_progress) => in_progress,
            None => {
                UnfinishedSegment::begin(settings, disk, &*self.shared.random, id).map_err(io)?
            }
        };
        if let Some(time) = in_progress.fill().map_err(io)? {
            self.in_progress = Some(in_progress);
            return Ok(Some(time));
        }
        let segment = in_progress.finish(settings, disk)?;
        let mut state = self.shared.lock();
        state.next_segment = id + 1;
        state.spare = Spare::Ready(segment);
        drop(state);
        self.shared.wake_writer();
        Ok(None)
    }

    /// Abandons the spare segment after an error, which marks the log as full until a retry succeeds.
    fn give_up(&mut self) -> Next {
        self.in_progress = None;
        let unfinished = segment::unfinished_path(&self.shared.settings.dir);
        // The next attempt also removes it.
        let _ = self.shared.disk.remove(&unfinished);
        self.shared.lock().spare = Spare::Failed;
        // Wake the writer, so that it does not wait for the segment forever.
        self.shared.wake_writer();
        Next::Wait(Some(RETRY_DELAY))
    }

    /// Deletes the oldest segment if a durable snapshot covers it and its entries are purged. Returns whether it did. Each
    /// deletion is synced, so that a crash cannot leave a gap.
    fn remove_one(&self) -> io::Result<bool> {
        let taken = self.shared.lock().take_removable();
        let Some(held) = taken else { return Ok(false) };
        let removed = match self.shared.disk.remove(&held.readable.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other,
        };
        let synced = removed.and_then(|()| self.shared.disk.sync_dir(&self.shared.settings.dir));
        if synced.is_err() {
            self.shared.lock().segments.push_front(held);
        }
        synced.map(|()| true)
    }
}

impl Job for SegmentJob {
    fn step(&mut self) -> Next {
        let removal = self.remove_one();
        if removal.as_ref().is_ok_and(|removed| *removed) {
            return Next::Again;
        }
        let mut state = self.shared.lock();
        if state.ended {
            return Next::Done;
        }
        if matches!(state.spare, Spare::Ready(_)) {
            return Next::Wait(removal.is_err().then_some(RETRY_DELAY));
        }
        // Startup may have found several unused segments on disk. They are used up before a new one is created.
        if let Some(segment) = state.more_spares.pop_front() {
            state.spare = Spare::Ready(segment);
            drop(state);
            self.shared.wake_writer();
            return Next::Again;
        }
        drop(state);
        match self.make() {
            Ok(Some(time)) => Next::After(time),
            Ok(None) => Next::Again,
            Err(_) => self.give_up(),
        }
    }
}

impl Drop for SegmentJob {
    /// Marks an unfinished spare as failed when the job ends, even after a panic. The writer would otherwise wait for it forever.
    fn drop(&mut self) {
        let mut state = self.shared.lock();
        if matches!(state.spare, Spare::Building) {
            state.spare = Spare::Failed;
        }
        drop(state);
        self.shared.wake_writer();
    }
}

//! The handle through which a log is used.
//!
//! The log has three background jobs: the writer, the reader, and one that preallocates and deletes its segments.
//!
//! The writer stores the queued operations in frames. A *reset* discards all entries, so that the log continues after a snapshot.

use super::frame::entry_bytes;
use super::preallocation::SegmentJob;
use super::read::{in_memory, read};
use super::reader::{ReadRequest, Reader};
use super::recover;
use super::shared::{Operation, Queued, RECORD_BYTES, Shared, Spare, State};
use super::writer::Writer;
use super::{Counters, Done, Entry, Error, LogId, LogState, Settings, Vote};
use crate::disk::Disk;
use crate::random::Random;
use crate::spawner::{Spawned, Spawner};
use parking_lot::{Mutex, MutexGuard};
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::oneshot;

/// An open log. Clones share it, and it is closed when the last clone is dropped.
#[derive(Clone)]
pub struct Log {
    owner: Arc<Owner>,
}

struct Owner {
    shared: Arc<Shared>,
    jobs: Mutex<Vec<Spawned>>,
}

impl Drop for Owner {
    fn drop(&mut self) {
        close(&self.shared);
    }
}

fn close(shared: &Shared) {
    shared.lock().closing = true;
    shared.wake_writer();
    shared.wake_segment_job();
    shared.wake_reader();
}

impl Log {
    /// Recovers or creates the log in `settings.dir`, and starts its jobs. If the published snapshot is ahead of the log or
    /// conflicts with it, the log is durably reset to follow the snapshot before this returns.
    pub fn open(
        settings: Settings,
        disk: Arc<dyn Disk>,
        random: Arc<dyn Random>,
        spawner: &dyn Spawner,
    ) -> Result<Self, Error> {
        let dir = settings.dir.clone();
        let (state, position) = recover::open(&settings, &*disk, &*random)?;
        let shared = Arc::new(Shared::new(settings, disk, random, state));
        let mut writer = Writer::new(shared.clone(), position);
        let log = Self {
            owner: Arc::new(Owner {
                shared: shared.clone(),
                jobs: Mutex::default(),
            }),
        };
        if let Some(published) = shared.settings.published {
            log.align_with_snapshot(published)?;
        }
        writer
            .write_all_now()
            .map_err(|error| Error::io(&dir, error))?;
        let io = |error| Error::io(&dir, error);
        let writer = spawner.spawn("log", Box::new(writer)).map_err(io)?;
        shared.writer.get_or_init(|| writer.waker.clone());
        let segment_job = Box::new(SegmentJob::new(shared.clone()));
        let segment_job = spawner.spawn("log-segments", segment_job).map_err(io)?;
        shared.segment_job.get_or_init(|| segment_job.waker.clone());
        let reader = Box::new(Reader(shared.clone()));
        let reader = spawner.spawn("log-reads", reader).map_err(io)?;
        shared.reader.get_or_init(|| reader.waker.clone());
        log.owner.jobs.lock().extend([writer, segment_job, reader]);
        Ok(log)
    }

    /// Resets the log if it lacks the snapshot's last entry.
    fn align_with_snapshot(&self, published: LogId) -> Result<(), Error> {
        let purged = self.log_state().purged;
        let behind = purged.is_none_or(|purged| purged.index < published.index);
        if behind && self.owner.shared.lock().id_at(published.index) != Some(published) {
            self.purge(published)?;
        }
        self.publish(published);
        Ok(())
    }

    /// Writes the queued operations and closes the log. Waits for the jobs if they have threads.
    pub fn close(self) {
        close(&self.owner.shared);
        let jobs = std::mem::take(&mut *self.owner.jobs.lock());
        jobs.into_iter().for_each(Spawned::join);
    }

    /// Locks the state for a change. Fails once the log has failed, for example after a write error.
    fn state(&self) -> Result<MutexGuard<'_, State>, Error> {
        let state = self.owner.shared.lock();
        match &state.failed {
            Some((_, message)) => Err(Error::Failed(message.clone())),
            None => Ok(state),
        }
    }

    fn queue(&self, state: &mut State, operation: Operation, bytes: usize, done: Option<Done>) {
        state.pending_bytes += bytes;
        state.queue.push_back(Queued {
            operation,
            bytes,
            done,
        });
    }

    /// The last purged entry and the last entry.
    pub fn log_state(&self) -> LogState {
        let state = self.owner.shared.lock();
        LogState {
            purged: state.purged,
            last: state.last,
        }
    }

    /// The newest vote saved, durable or not.
    pub fn vote(&self) -> Option<Vote> {
        self.owner.shared.lock().vote
    }

    /// The newest durable vote, which is safe to report to peers.
    pub fn durable_vote(&self) -> Option<Vote> {
        self.owner.shared.lock().durable_vote
    }

    /// The last value passed to `save_committed`, or after a restart the last one written to disk.
    pub fn committed(&self) -> Option<LogId> {
        self.owner.shared.lock().committed
    }

    pub fn counters(&self) -> Counters {
        self.owner.shared.lock().counters
    }

    /// Size of the tail cache, including per-entry overhead.
    pub fn tail_bytes(&self) -> usize {
        self.owner.shared.lock().tail.bytes()
    }

    /// Whether to refuse new proposals because there is no space for another segment. Entries in flight still fit.
    pub fn is_full(&self) -> bool {
        matches!(self.owner.shared.lock().spare, Spare::Failed)
    }

    /// Whether `bytes` of entries would be accepted now. Without space for another segment, they must fit in the current one.
    pub(crate) fn has_room(&self, bytes: usize) -> bool {
        self.owner.shared.lock().has_room(bytes)
    }

    /// Maximum size of one append, as measured by [`super::entry_bytes`]. An append must fit in one frame, with its record's
    /// header.
    pub(crate) fn append_bytes(&self) -> usize {
        self.owner.shared.settings.frame_bytes - RECORD_BYTES
    }

    /// Appends entries with consecutive indexes after the last entry. They are readable at once, and `done` is called when they are
    /// durable. On an error, nothing is appended and `done` is dropped.
    pub fn append(&self, entries: Vec<Entry>, done: Done) -> Result<(), Error> {
        let mut state = self.state()?;
        if let Some(at) = state.pending_reset {
            return Err(Error::Unpublished(at));
        }
        let next = state.next_index();
        for (expected, entry) in (next..).zip(&entries) {
            let got = entry.id.index;
            if got != expected {
                return Err(Error::Order { expected, got });
            }
        }
        let Some(last) = entries.last() else {
            drop(state);
            done(Ok(()));
            return Ok(());
        };
        let bytes = RECORD_BYTES + entries.iter().map(entry_bytes).sum::<usize>();
        let limit_bytes = self.owner.shared.settings.frame_bytes;
        if bytes > limit_bytes {
            return Err(Error::TooLarge { bytes, limit_bytes });
        }
        if !state.has_room(bytes) {
            return Err(Error::Full);
        }
        state.last = Some(last.id);
        for entry in &entries {
            state.tail.push(entry.clone());
        }
        self.queue(&mut state, Operation::Entries(entries), bytes, Some(done));
        drop(state);
        self.owner.shared.wake_writer();
        Ok(())
    }

    /// Saves a vote; `done` is called when it is durable.
    pub fn save_vote(&self, vote: Vote, done: Done) -> Result<(), Error> {
        let mut state = self.state()?;
        state.vote = Some(vote);
        self.queue(&mut state, Operation::Vote(vote), RECORD_BYTES, Some(done));
        drop(state);
        self.owner.shared.wake_writer();
        Ok(())
    }

    /// Records the commit index. It causes no write of its own, and reaches the disk together with the next operation.
    pub fn save_committed(&self, committed: Option<LogId>) {
        self.owner.shared.lock().committed = committed;
    }

    /// Discards entries from index `since` on, and calls `done` when that is durable. Later appends always follow the
    /// truncation on disk.
    pub fn truncate(&self, since: u64, done: Done) -> Result<(), Error> {
        let mut state = self.state()?;
        if since >= state.next_index() {
            drop(state);
            done(Ok(()));
            return Ok(());
        }
        if let Some(purged) = state.purged.filter(|purged| since <= purged.index) {
            return Err(Error::Purged {
                purged: purged.index,
                got: since,
            });
        }
        let after = since.checked_sub(1).and_then(|index| state.id_at(index));
        state.last = after;
        state.truncations += 1;
        state.tail.truncate(since);
        self.queue(
            &mut state,
            Operation::Truncate { after },
            RECORD_BYTES,
            Some(done),
        );
        drop(state);
        self.owner.shared.wake_writer();
        Ok(())
    }

    /// Marks the entries up to `upto` as purged, without I/O. Files are deleted once a published snapshot covers them. If the
    /// log lacks that entry, it is reset to follow `upto` once a published snapshot covers it. Appends fail until then.
    pub fn purge(&self, upto: LogId) -> Result<(), Error> {
        let mut state = self.state()?;
        if state
            .purged
            .is_some_and(|purged| purged.index >= upto.index)
        {
            return Ok(());
        }
        let known = state.id_at(upto.index);
        state.purged = Some(upto);
        if known == Some(upto) {
            state.tail.forget_below(upto.index + 1);
        } else {
            state.last = Some(upto);
            state.truncations += 1;
            state.tail.restart(upto.index + 1);
            state.pending_reset = Some(upto);
        }
        self.reset_if_covered(&mut state);
        drop(state);
        self.owner.shared.wake_writer();
        self.owner.shared.wake_segment_job();
        Ok(())
    }

    /// Records that a snapshot ending at `upto` is durable and will be found at the next start.
    pub fn publish(&self, upto: LogId) {
        let mut state = self.owner.shared.lock();
        if state.published.is_none_or(|old| old.index < upto.index) {
            state.published = Some(upto);
        }
        self.reset_if_covered(&mut state);
        drop(state);
        self.owner.shared.wake_writer();
        self.owner.shared.wake_segment_job();
    }

    /// Queues the reset that a purge has deferred, once a published snapshot covers the purged entries.
    fn reset_if_covered(&self, state: &mut State) {
        let covered = state.published.map(|id| id.index);
        if let Some(at) = state.pending_reset.filter(|at| Some(at.index) <= covered) {
            state.pending_reset = None;
            self.queue(state, Operation::Reset { at }, RECORD_BYTES, None);
        }
    }

    /// Reads a range in order, skipping purged and missing entries. Stops at `limit_bytes` of bodies (but returns at least one
    /// entry, if any), or if the log is truncated meanwhile. Uncached entries are read from disk.
    pub fn read(&self, range: Range<u64>, limit_bytes: usize) -> Result<Vec<Entry>, Error> {
        read(&self.owner.shared, range, limit_bytes, None)
    }

    /// Non-blocking [`Log::read`]. Cached entries are sent at once, and others by the reader job, which sends nothing once the
    /// log has stopped. The result is empty if [`Log::truncations`] no longer equals `truncations`, because the entries may have
    /// been replaced.
    pub fn ask(
        &self,
        range: Range<u64>,
        limit_bytes: usize,
        truncations: Option<u64>,
    ) -> oneshot::Receiver<Result<Vec<Entry>, Error>> {
        let (sender, receiver) = oneshot::channel();
        let mut state = self.owner.shared.lock();
        if let Some(entries) = in_memory(&state, &range, limit_bytes, truncations) {
            // Cannot fail: the receiver is still in scope.
            let _ = sender.send(Ok(entries));
        } else if let Some(pending_reads) = &mut state.pending_reads {
            pending_reads.retain(|request| !request.sender.is_closed());
            pending_reads.push_back(ReadRequest {
                range,
                limit_bytes,
                truncations,
                sender,
            });
            drop(state);
            self.owner.shared.wake_reader();
        }
        receiver
    }

    /// Number of truncations and resets since the log was opened.
    pub fn truncations(&self) -> u64 {
        self.owner.shared.lock().truncations
    }
}

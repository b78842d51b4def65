//! State shared by callers and the log's jobs, behind one lock that is never held during I/O.
//!
//! The log has three background jobs: the writer, the reader, and one that preallocates and deletes its segments.
//!
//! The writer stores the queued operations in frames. A *reset* discards all entries, so that the log continues after a snapshot.

use super::reader::ReadRequest;
use super::segment::{ReadableSegment, Segment};
use super::tail::{Marks, Tail};
use super::{Counters, Done, Entry, LogId, Settings, Vote};
use crate::disk::Disk;
use crate::random::Random;
use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, OnceLock};
use std::task::Waker;

/// Maximum encoded size of a record without entries.
pub const RECORD_BYTES: usize = 64;

/// An operation that must be written to disk.
pub enum Operation {
    Vote(Vote),
    Entries(Vec<Entry>),
    Truncate { after: Option<LogId> },
    Reset { at: LogId },
}

pub struct Queued {
    pub operation: Operation,
    /// An upper limit on the operation's size in a frame's body.
    pub bytes: usize,
    pub done: Option<Done>,
}

/// The state of the preallocated segment that will be written next.
pub enum Spare {
    Building,
    Ready(Segment),
    /// Creating it failed, usually for lack of space. It is retried every second.
    Failed,
}

/// A segment that holds frames; the last one is being written.
pub struct UsedSegment {
    pub readable: Arc<ReadableSegment>,
    /// The highest index ever written to this segment, including truncated entries.
    pub highest: Option<u64>,
}

pub struct State {
    /// The last purged entry. Only later entries can be read.
    pub purged: Option<LogId>,
    pub last: Option<LogId>,
    /// The newest vote, durable or not.
    pub vote: Option<Vote>,
    pub durable_vote: Option<Vote>,
    pub committed: Option<LogId>,
    /// The last entry of the newest published snapshot.
    pub published: Option<LogId>,
    /// A pending reset to this id, written once a published snapshot covers it.
    pub pending_reset: Option<LogId>,
    pub tail: Tail,
    /// Number of truncations and resets since startup.
    pub truncations: u64,
    /// Queued reads, at most one per waiting caller. `None` once the reader has stopped.
    pub pending_reads: Option<VecDeque<ReadRequest>>,
    /// Sparse index of the entries on disk.
    pub marks: Marks,
    pub segments: VecDeque<UsedSegment>,
    pub queue: VecDeque<Queued>,
    /// Bytes of all operations that are not durable yet.
    pub pending_bytes: usize,
    /// Bytes that entries may still use in the current segment.
    pub left_bytes: u64,
    pub spare: Spare,
    /// Additional spares found at startup.
    pub more_spares: VecDeque<Segment>,
    /// The id of the next segment to create.
    pub next_segment: u64,
    pub failed: Option<(io::ErrorKind, String)>,
    pub closing: bool,
    /// The writer has stopped.
    pub ended: bool,
    pub counters: Counters,
}

impl State {
    /// Index that the next entry must have.
    pub fn next_index(&self) -> u64 {
        self.last.map_or(0, |id| id.index + 1)
    }

    /// First index that can be read.
    pub fn first_index(&self) -> u64 {
        self.purged.map_or(0, |id| id.index + 1)
    }

    /// Id of the entry at `index`, which may be the last purged entry.
    pub fn id_at(&self, index: u64) -> Option<LogId> {
        if let Some(purged) = self.purged.filter(|purged| purged.index >= index) {
            return (purged.index == index).then_some(purged);
        }
        let written = index < self.next_index();
        written.then(|| self.tail.id_at(index)).flatten()
    }

    /// Whether an append of `bytes` fits. If no spare segment could be created, it must fit in the current one.
    pub fn has_room(&self, bytes: usize) -> bool {
        // Each operation may get a frame of its own, with framing and a commit record. Count the queued operations, the frame
        // that is being written, and this append.
        let wanted = self.pending_bytes + bytes + 2 * RECORD_BYTES * (self.queue.len() + 2);
        !matches!(self.spare, Spare::Failed) || wanted as u64 <= self.left_bytes
    }

    /// Removes and returns the oldest segment if all its entries are purged and covered by a published snapshot. The newest
    /// segment always stays, because its frames hold the vote and the log's position.
    pub fn take_removable(&mut self) -> Option<UsedSegment> {
        let covered = self.purged.min_by_index(self.published)?;
        let oldest = self.segments.front()?;
        let needed = oldest.highest.is_some_and(|highest| highest > covered);
        if needed || self.segments.len() < 2 {
            return None;
        }
        let taken = self.segments.pop_front();
        let first = self
            .segments
            .front()
            .map_or(0, |held| held.readable.header.id);
        self.marks.forget_segments_below(first);
        taken
    }

    /// The error to return once the log has failed.
    pub fn failure(&self) -> Option<io::Error> {
        let (kind, message) = self.failed.as_ref()?;
        Some(io::Error::new(*kind, message.clone()))
    }
}

trait MinByIndex {
    fn min_by_index(self, other: Self) -> Option<u64>;
}

impl MinByIndex for Option<LogId> {
    /// The lower index of both; `None` when either is missing.
    fn min_by_index(self, other: Self) -> Option<u64> {
        Some(self?.index.min(other?.index))
    }
}

pub struct Shared {
    pub settings: Settings,
    pub disk: Arc<dyn Disk>,
    pub random: Arc<dyn Random>,
    state: Mutex<State>,
    pub writer: OnceLock<Waker>,
    pub segment_job: OnceLock<Waker>,
    pub reader: OnceLock<Waker>,
}

impl Shared {
    pub fn new(
        settings: Settings,
        disk: Arc<dyn Disk>,
        random: Arc<dyn Random>,
        state: State,
    ) -> Self {
        Self {
            settings,
            disk,
            random,
            state: Mutex::new(state),
            writer: OnceLock::new(),
            segment_job: OnceLock::new(),
            reader: OnceLock::new(),
        }
    }

    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub fn wake_writer(&self) {
        self.writer.get().inspect(|waker| waker.wake_by_ref());
    }

    pub fn wake_segment_job(&self) {
        self.segment_job.get().inspect(|waker| waker.wake_by_ref());
    }

    pub fn wake_reader(&self) {
        self.reader.get().inspect(|waker| waker.wake_by_ref());
    }

    /// Fails all queued and future operations. The first error is kept.
    pub fn fail(&self, error: &io::Error) {
        let mut state = self.lock();
        state.ended = true;
        if state.failed.is_none() {
            state.failed = Some((error.kind(), error.to_string()));
        }
        let queue = std::mem::take(&mut state.queue);
        let failures: Vec<_> = queue
            .into_iter()
            .filter_map(|queued| Some((queued.done?, state.failure()?)))
            .collect();
        drop(state);
        for (done, failure) in failures {
            done(Err(failure));
        }
        self.wake_segment_job();
    }
}

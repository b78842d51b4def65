//! The Raft log on disk: votes and entries in checksummed, chained frames, stored in fixed-size files (segments).
//!
//! The log is independent of openraft. Calls update the readable state immediately and queue their writes, which reach the disk
//! in call order. One job owns the file: it writes everything queued as one frame, syncs, and runs the callbacks. A second job
//! preallocates and deletes segments, and a third reads entries that are no longer in memory.
//!
//! - A frame's body is a list of records: a vote, entries, a truncation, a commit index or a log reset. The first frame of each
//!   segment repeats the state of the earlier segments, so that they can be deleted. That state is not in the header, because a
//!   power cut can persist only one of two writes that share a sync.
//! - A truncation is itself a record, so a crash cannot bring truncated entries back.
//! - A purge is deferred. A segment's file is deleted when a published snapshot covers every entry ever written in it and a later
//!   segment has a durable frame; the oldest goes first. openraft purges before it installs a snapshot, and deleting the entries
//!   at once could lose both them and the snapshot in a power cut.
//! - A snapshot that the log does not reach, or conflicts with, resets the log to continue after it. At startup, the reset is
//!   made durable before openraft sees the log, because openraft's own repair compares ids and would leave unrelated entries
//!   after the snapshot.
//! - On a full disk `append` refuses before anything is queued. A part of each segment is kept for votes, so that they still fit.
//!   The log fails only if the disk fills while entries wait for the next segment already.
//! - After a failed write or sync, the log rejects all writes and the process exits. A sync is never retried.

mod batch;
mod error;
mod frame;
#[cfg(test)]
mod fuzz;
mod handle;
mod preallocation;
mod read;
mod reader;
mod recover;
mod segment;
mod shared;
mod tail;
mod writer;

pub use error::Error;
pub(crate) use frame::entry_bytes;
pub use handle::Log;

use bytes::Bytes;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

/// An entry's index, and the term and leader that appended it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct LogId {
    pub term: u64,
    pub node: u64,
    pub index: u64,
}

/// A Raft vote. It is `committed` once a quorum has granted it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Vote {
    pub term: u64,
    pub node: u64,
    pub committed: bool,
}

/// A log entry. Clones share the body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub id: LogId,
    pub body: Bytes,
}

/// Called once, when the operation is durable or has failed. It runs on the log's thread and must not block. After an error,
/// the log accepts no more operations.
pub type Done = Box<dyn FnOnce(io::Result<()>) + Send>;

/// The configuration of a log.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The log's own directory, relative to the disk's root.
    pub dir: PathBuf,
    /// The owning member. Another member's log is refused.
    pub member: u64,
    /// The last entry of the newest durable snapshot.
    pub published: Option<LogId>,
    /// Fail instead of creating a missing log, because this member has had one.
    pub must_exist: bool,
    /// Length of a segment file in bytes.
    pub segment_bytes: u64,
    /// Maximum size of a frame's body, and so of one append, counting 40 bytes of overhead per entry.
    pub frame_bytes: usize,
    /// The size of the in-memory cache for entries that are already on disk.
    pub tail_cache_bytes: usize,
    /// Idle time after a sync before a seal is written: a marker that proves that the last frame was durable.
    pub seal_after: Duration,
}

/// Space reserved for a few hundred votes, so that they can be saved when there is no spare segment.
pub const VOTE_RESERVE_BYTES: u64 = 64 << 10;

impl Settings {
    /// The defaults for a member's log in `dir`.
    pub fn new(dir: impl Into<PathBuf>, member: u64) -> Self {
        Self {
            dir: dir.into(),
            member,
            published: None,
            must_exist: false,
            segment_bytes: 64 << 20,
            frame_bytes: 4 << 20,
            tail_cache_bytes: 32 << 20,
            seal_after: Duration::from_millis(50),
        }
    }

    /// Bytes reserved for votes in each segment.
    fn reserve_bytes(&self) -> u64 {
        VOTE_RESERVE_BYTES.min(self.segment_bytes / 8)
    }
}

/// The bounds of the log, including queued operations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LogState {
    /// The last purged entry. Purged entries can no longer be read.
    pub purged: Option<LogId>,
    /// The last entry, or the last purged one if the log is empty.
    pub last: Option<LogId>,
}

/// Write counters since the log was opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counters {
    /// The number of frames written, not counting seals. Each was followed by one sync.
    pub frames: u64,
    pub entries: u64,
    /// Bytes of those frames.
    pub bytes: u64,
}

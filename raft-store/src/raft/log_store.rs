//! Implements openraft's log storage on top of [`Log`].
//!
//! - A stored vote is read back as uncommitted, so that a restarted leader must be elected again (`types::from_vote`).
//! - The commit index is not synced by itself, but written with the next frame. After a restart it may therefore be older than
//!   data that was already read here, so local reads wait until every entry found in the log has been applied.
//! - A purge does no I/O. The log deletes its files later, once a durable snapshot covers them.
//! - Cached entries are returned at once. A background job reads the others, so that a slow disk delays only the reader that
//!   needs them. Entries to be applied are cached, unless the uncommitted entries exceed the cache. A replication stream waits
//!   200 ms for the disk, then sends a heartbeat and retries.
//! - For a purged range, a replication stream gets an empty result. An error would stop the core (`replication/mod.rs:397`).
//! - A replication stream reads nothing once the log has been truncated. Otherwise a deposed leader could send the next leader's
//!   entries under its own vote, and a follower would append them to entries that do not match.
//!
//! A *replication stream* is openraft's task that sends entries to one peer. Paths such as `replication/mod.rs` are in openraft's
//! source.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{AnyError, LogState, OptionalSend, RaftLogReader, StorageIOError};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::backpressure::Pacing;
use super::types::{
    Entry, LogId, StorageError, Types, Vote, from_log_id, from_logged, from_vote, to_log_id,
    to_logged, to_vote,
};
use crate::log::{self, Done, Log};
use crate::observe::{MemberEvent, Observer};

/// The maximum size of one read for a peer. At least one entry is always read.
const READ_BYTES: usize = 512 << 10;
/// After waiting this long for the disk, a replication stream sends a heartbeat and retries. Otherwise its peer would miss the
/// leader, and the leader would consider the stream stuck.
const READ_TIMEOUT: Duration = Duration::from_millis(200);
/// After this many consecutive timeouts, reads wait indefinitely. A hung disk blocks the core too, and further heartbeats would
/// keep the peer from electing a leader that can write.
const MAX_READ_TIMEOUTS: u32 = 5;

/// Blocks local reads until all entries found at startup are applied. They include everything read before the restart.
#[derive(Default)]
pub(super) struct ReadGate {
    /// The index after the last of those entries.
    next: AtomicU64,
}

impl ReadGate {
    pub(super) fn at(last: Option<log::LogId>) -> Self {
        let next = AtomicU64::new(last.map_or(0, |id| id.index + 1));
        Self { next }
    }

    /// Entries from `index` on were truncated, so reads need not wait for them.
    fn truncated(&self, index: u64) {
        self.next.fetch_min(index, Ordering::AcqRel);
    }

    /// Entries below this index must be applied.
    pub(super) fn next(&self) -> u64 {
        self.next.load(Ordering::Acquire)
    }
}

/// Clones are handles to the same log.
#[derive(Clone)]
pub(super) struct LogStore {
    log: Log,
    /// Delays appends while too many committed entries wait to be applied.
    pacing: Arc<Pacing>,
    read_gate: Arc<ReadGate>,
    observer: Observer,
    /// For a replication stream: the log's truncation count when its leadership began. openraft does not wait for a deposed
    /// leader's streams to stop (`core/raft_core.rs:861`), so they could send a later leader's entries under the old vote.
    truncations: Option<u64>,
    /// Reads in a row that took longer than [`READ_TIMEOUT`].
    read_timeouts: u32,
}

impl LogStore {
    pub(super) fn new(
        log: Log,
        pacing: Arc<Pacing>,
        read_gate: Arc<ReadGate>,
        observer: Observer,
    ) -> Self {
        Self {
            log,
            pacing,
            read_gate,
            observer,
            truncations: None,
            read_timeouts: 0,
        }
    }

    /// Reads entries without blocking this thread on the disk.
    async fn read(
        &self,
        range: Range<u64>,
        limit_bytes: usize,
    ) -> Result<Vec<log::Entry>, AnyError> {
        let receiver = self.log.ask(range, limit_bytes, self.truncations);
        receiver.await.map_err(|_| error(ended()))?.map_err(error)
    }
}

fn error(error: impl std::error::Error + 'static) -> AnyError {
    AnyError::new(&error)
}

fn ended() -> io::Error {
    io::Error::other("the log has stopped")
}

/// Starts a log operation with `submit`, and waits until it is durable.
async fn durable(submit: impl FnOnce(Done) -> Result<(), log::Error>) -> Result<(), AnyError> {
    let (notify, receiver) = oneshot::channel();
    let done = Box::new(move |result: io::Result<()>| {
        // The receiver is gone if the core has stopped.
        let _ = notify.send(result);
    });
    submit(done).map_err(error)?;
    receiver
        .await
        .unwrap_or_else(|_| Err(ended()))
        .map_err(error)
}

/// Splits entries into parts that each fit in one append. Returns at least one part, which may be empty.
fn in_parts(entries: Vec<log::Entry>, limit_bytes: usize) -> Vec<Vec<log::Entry>> {
    let (mut parts, mut bytes) = (vec![Vec::new()], 0);
    for entry in entries {
        let more = log::entry_bytes(&entry);
        if bytes + more > limit_bytes && bytes > 0 {
            parts.push(Vec::new());
            bytes = 0;
        }
        bytes += more;
        if let Some(part) = parts.last_mut() {
            part.push(entry);
        }
    }
    parts
}

fn decoded(entries: Vec<log::Entry>) -> Result<Vec<Entry>, StorageError> {
    let decode = |entry: log::Entry| {
        let index = entry.id.index;
        from_logged(entry)
            .map_err(|why| StorageIOError::read_log_at_index(index, error(why)).into())
    };
    entries.into_iter().map(decode).collect()
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> Result<Vec<Entry>, StorageError>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(before) => before.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        if start >= end {
            return Ok(Vec::new());
        }
        let read = self.read(start..end, usize::MAX).await;
        decoded(read.map_err(StorageIOError::read_logs)?)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, StorageError> {
        if start >= end {
            return Ok(Vec::new());
        }
        let read = self.read(start..end, READ_BYTES);
        let read = if self.read_timeouts < MAX_READ_TIMEOUTS {
            timeout(READ_TIMEOUT, read).await.ok()
        } else {
            Some(read.await)
        };
        let Some(read) = read else {
            self.read_timeouts += 1;
            // openraft sends an empty result as a heartbeat (`replication/mod.rs:399`).
            return Ok(Vec::new());
        };
        self.read_timeouts = 0;
        let mut entries = read.map_err(StorageIOError::read_logs)?;
        // `start` was purged, so the remaining entries would leave a gap in the peer's log.
        if entries.first().is_some_and(|entry| entry.id.index != start) {
            entries.clear();
        }
        decoded(entries)
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, StorageError> {
        let state = self.log.log_state();
        Ok(LogState {
            last_purged_log_id: state.purged.map(from_log_id),
            last_log_id: state.last.map(from_log_id),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        let truncations = Some(self.log.truncations());
        Self {
            truncations,
            ..self.clone()
        }
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        let saved = durable(|done| self.log.save_vote(to_vote(vote), done)).await;
        saved.map_err(StorageIOError::write_vote)?;
        self.observer.see(|| MemberEvent::Voted(to_vote(vote)));
        Ok(())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        Ok(self.log.vote().map(from_vote))
    }

    /// Does no I/O. The index is written with the next frame.
    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        self.log.save_committed(committed.map(to_log_id));
        if let Some(committed) = committed {
            self.pacing.committed(committed.index);
            let committed = to_log_id(committed);
            self.observer.see(|| MemberEvent::Committed(committed));
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, StorageError> {
        Ok(self.log.committed().map(from_log_id))
    }

    async fn append<I>(&mut self, entries: I, done: LogFlushed<Types>) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        // Collect first, because the iterator may not be `Send`, and so cannot be held across an await.
        let logged = entries.into_iter().map(|entry| to_logged(&entry));
        let logged = logged.collect::<Result<Vec<_>, _>>();
        let logged = logged.map_err(|why| StorageIOError::write_logs(error(why)))?;
        if !self.pacing.wait_for_capacity().await {
            let ended = AnyError::error("the state machine has stopped");
            return Err(StorageIOError::write_logs(ended).into());
        }
        let sizes: Vec<_> = logged
            .iter()
            .map(|entry| (entry.id.index, entry.body.len()))
            .collect();
        self.observer.see(|| MemberEvent::Appended(&logged));
        let (observer, last) = (self.observer.clone(), logged.last().map(|entry| entry.id));
        // One request may exceed a local frame. Appends reach the disk in order, so the last callback covers all parts.
        let limit = self.log.append_bytes();
        let mut parts = in_parts(logged, limit).into_iter().peekable();
        let mut done = Some(done);
        while let Some(part) = parts.next() {
            let done = done.take_if(|_| parts.peek().is_none());
            let observer = observer.clone();
            let notify: Done = Box::new(move |result| {
                if let Some(done) = done {
                    if let (Some(last), Ok(())) = (last, &result) {
                        observer.see(|| MemberEvent::Durable(last));
                    }
                    done.log_io_completed(result);
                }
            });
            let appended = self.log.append(part, notify);
            appended.map_err(|why| StorageIOError::write_logs(error(why)))?;
        }
        for (index, bytes) in sizes {
            self.pacing.appended(index, bytes);
        }
        Ok(())
    }

    async fn truncate(&mut self, since: LogId) -> Result<(), StorageError> {
        let since = since.index;
        self.observer.see(|| MemberEvent::Truncated { since });
        let truncated = durable(|done| self.log.truncate(since, done)).await;
        truncated.map_err(StorageIOError::write_logs)?;
        self.pacing.truncated(since);
        self.read_gate.truncated(since);
        Ok(())
    }

    /// Deletes nothing yet, because openraft purges before it installs the snapshot that covers the entries.
    async fn purge(&mut self, upto: LogId) -> Result<(), StorageError> {
        let upto = to_log_id(upto);
        self.observer.see(|| MemberEvent::Purged(upto));
        let noted = self.log.purge(upto);
        Ok(noted.map_err(|why| StorageIOError::write_logs(error(why)))?)
    }
}

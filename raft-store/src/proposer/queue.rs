//! The queue of proposals for the log. Those of this process stay until they are answered. On the leader it also holds proposals
//! forwarded by other members and internal commands, which their senders retry.
//!
//! `own` stores this process's proposals for as long as their callers hold a `QueueGuard`. `waiting` is the order in which
//! proposals are sent. The *proposer* task takes a `Batch` from its front, and appends it to the log if this member leads, or
//! else forwards it to the leader. If that fails or the leader changes, the proposals are queued again. Resending is safe,
//! because the state machine applies each id at most once.
//!
//! The queue also tracks whether a leader may have received each proposal. If none has, a caller that gives up can be told that
//! nothing was written. Otherwise the outcome is unknown. To resolve it, the caller later pushes a no-op with the same id, which
//! either gets the original's result or uses up the id. That is why one proposal can replace another here.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::entry::{InternalCommand, Op, Proposal};
use crate::error::Error;
use crate::ids::ProposalId;
use crate::limits::{COMMANDS_WAITING, ENTRY_BYTES, ENTRY_PROPOSALS, PROPOSALS_IN_FLIGHT};
use crate::waiters::Waiters;

/// Bytes reserved for `lowest_unanswered`, which `take` fills in. It tells the state machine the lowest sequence number whose
/// result this process still needs, so that older results can be dropped.
const LOWEST_UNANSWERED_BYTES: usize = 10;

/// The queue of calls and commands that wait to be proposed. A clone is another handle to the same queue.
#[derive(Clone, Default)]
pub(crate) struct Queue(Arc<Shared>);

#[derive(Default)]
struct Shared {
    inner: Mutex<Inner>,
    /// Wakes the proposer, which is its only waiter.
    added: Notify,
}

#[derive(Default)]
struct Inner {
    /// This process's proposals, by sequence number.
    own: BTreeMap<u64, OwnProposal>,
    waiting: VecDeque<Waiting>,
    /// The number of forwarded proposals in `waiting`.
    forwarded: usize,
    /// A command with a term is proposed only in that term.
    commands: VecDeque<(Option<u64>, InternalCommand)>,
    /// The number of the next [`QueueGuard`].
    next_guard_number: u64,
    paused: bool,
}

struct OwnProposal {
    /// Identifies the guard that may remove this proposal, so that the guard of a replaced one cannot.
    guard_number: u64,
    proposal: Proposal,
    bytes: usize,
    /// Whether its sequence number is in `Inner::waiting`.
    is_queued: bool,
    /// The value of `sent` before the latest attempt, to which it returns if the leader refuses that attempt.
    sent_before: bool,
    /// Whether a leader may have received the proposal.
    sent: bool,
}

enum Waiting {
    /// The sequence number of a proposal in `Inner::own`.
    Own(u64),
    /// A proposal and its encoded size.
    Forwarded(Proposal, usize),
}

/// The proposals and the internal command for one entry.
#[derive(Default)]
pub(crate) struct Batch {
    pub(crate) proposals: Vec<Proposal>,
    pub(crate) command: Option<InternalCommand>,
    /// The sequence numbers of this run's proposals in the batch.
    own: Vec<u64>,
}

/// A guard that keeps a proposal in the queue. Dropping it removes the proposal.
pub(crate) struct QueueGuard {
    queue: Queue,
    sequence: u64,
    number: u64,
}

impl QueueGuard {
    /// Removes the proposal, so that it is not sent again. Returns whether a leader may have received it.
    pub(crate) fn leave(&self) -> bool {
        let mut inner = self.queue.0.inner.lock();
        let own = inner.own.get(&self.sequence);
        // The proposal was already removed, or replaced by another with the same id. Assume that it was sent.
        let Some(own) = own.filter(|own| own.guard_number == self.number) else {
            return true;
        };
        let (is_queued, sent) = (own.is_queued, own.sent);
        inner.own.remove(&self.sequence);
        if is_queued {
            let sequence = self.sequence;
            inner.waiting.retain(
                |waiting| !matches!(waiting, Waiting::Own(waiting) if *waiting == sequence),
            );
        }
        sent
    }
}

impl Drop for QueueGuard {
    fn drop(&mut self) {
        self.leave();
    }
}

/// The encoded size of a proposal. Fails with `TooLarge` if it does not fit in an entry.
fn size(proposal: &Proposal) -> Result<usize, Error> {
    let bytes = proposal.encoded_bytes() + LOWEST_UNANSWERED_BYTES;
    if bytes > ENTRY_BYTES {
        let (what, limit_bytes) = ("a proposal", ENTRY_BYTES);
        return Err(Error::TooLarge { what, limit_bytes });
    }
    Ok(bytes)
}

impl Queue {
    /// Queues a proposal of this process, replacing any with the same id. Fails with `TooLarge` if it does not fit in an entry,
    /// or with `Busy` if the queue is full.
    pub(crate) fn push(&self, id: ProposalId, op: Op) -> Result<QueueGuard, Error> {
        let proposal = Proposal {
            id,
            lowest_unanswered: 0,
            op,
        };
        let bytes = size(&proposal)?;
        let sequence = id.sequence;
        let mut inner = self.0.inner.lock();
        let replaced = inner.own.get(&sequence);
        // A replacement keeps the place of the earlier proposal, and the fact that its id may have reached a leader.
        let (is_queued, sent) = replaced.map_or((false, false), |own| (own.is_queued, own.sent));
        if replaced.is_none() && inner.own.len() >= PROPOSALS_IN_FLIGHT {
            return Err(Error::Busy);
        }
        let number = inner.next_guard_number;
        inner.next_guard_number += 1;
        let own = OwnProposal {
            guard_number: number,
            proposal,
            bytes,
            is_queued: true,
            sent_before: sent,
            sent,
        };
        inner.own.insert(sequence, own);
        if !is_queued {
            inner.waiting.push_back(Waiting::Own(sequence));
        }
        drop(inner);
        self.0.added.notify_one();
        let queue = self.clone();
        Ok(QueueGuard {
            queue,
            sequence,
            number,
        })
    }

    /// Queues proposals that another member has forwarded. Fails with `Busy` if the queue is full or paused.
    pub(crate) fn push_forwarded(&self, proposals: Vec<Proposal>) -> Result<(), Error> {
        let sizes: Result<Vec<_>, _> = proposals.iter().map(size).collect();
        let sizes = sizes?;
        let mut inner = self.0.inner.lock();
        if inner.forwarded + proposals.len() > PROPOSALS_IN_FLIGHT || inner.paused {
            return Err(Error::Busy);
        }
        inner.forwarded += proposals.len();
        let sized = proposals.into_iter().zip(sizes);
        let sized = sized.map(|(proposal, bytes)| Waiting::Forwarded(proposal, bytes));
        inner.waiting.extend(sized);
        drop(inner);
        self.0.added.notify_one();
        Ok(())
    }

    /// Queues an internal command, unless it is queued already. It may be lost when the leader changes, so the caller
    /// retries until it is applied. Fails with `Busy` if the queue is full.
    pub(crate) fn command(&self, command: InternalCommand) -> Result<(), Error> {
        self.add_command((None, command))
    }

    /// Like [`Queue::command`], but the command is dropped unless this member still leads `term`.
    pub(crate) fn command_of(&self, term: u64, command: InternalCommand) -> Result<(), Error> {
        self.add_command((Some(term), command))
    }

    fn add_command(&self, command: (Option<u64>, InternalCommand)) -> Result<(), Error> {
        let mut inner = self.0.inner.lock();
        if inner.commands.contains(&command) {
            return Ok(());
        }
        if inner.commands.len() >= COMMANDS_WAITING {
            return Err(Error::Busy);
        }
        inner.commands.push_back(command);
        drop(inner);
        self.0.added.notify_one();
        Ok(())
    }

    /// Pauses or resumes the queue for a leadership transfer. A paused queue yields no batches and rejects forwards.
    pub(crate) fn set_paused(&self, paused: bool) {
        self.0.inner.lock().paused = paused;
        self.0.added.notify_one();
    }

    /// Takes as many proposals as fit in one entry. A leader passes its `term` and also gets a command, if any is queued.
    pub(super) fn take(&self, waiters: &Waiters, term: Option<u64>) -> Option<Batch> {
        // Read this before locking the queue, so that the two locks are not held together here.
        let lowest = waiters.lowest_unanswered();
        let mut guard = self.0.inner.lock();
        let inner = &mut *guard;
        if inner.paused {
            return None;
        }
        let (mut batch, mut bytes) = (Batch::default(), 0);
        while batch.proposals.len() < ENTRY_PROPOSALS {
            let next_bytes = match inner.waiting.front() {
                Some(Waiting::Own(sequence)) => inner.own.get(sequence).map_or(0, |own| own.bytes),
                Some(Waiting::Forwarded(_, bytes)) => *bytes,
                None => break,
            };
            if bytes + next_bytes > ENTRY_BYTES {
                break;
            }
            bytes += next_bytes;
            match inner.waiting.pop_front() {
                Some(Waiting::Forwarded(proposal, _)) => {
                    inner.forwarded -= 1;
                    batch.proposals.push(proposal);
                }
                Some(Waiting::Own(sequence)) => {
                    let Some(own) = inner.own.get_mut(&sequence) else {
                        continue;
                    };
                    own.is_queued = false;
                    own.sent_before = own.sent;
                    own.sent = true;
                    let mut proposal = own.proposal.clone();
                    // Results below this number are dropped, so a value above `sequence` would make the proposal itself stale.
                    proposal.lowest_unanswered = lowest.min(sequence);
                    batch.proposals.push(proposal);
                    batch.own.push(sequence);
                }
                None => break,
            }
        }
        if term.is_some() {
            // Drop the commands that were decided in another term.
            let is_current = |(command_term, _): &(Option<u64>, InternalCommand)| {
                command_term.is_none() || *command_term == term
            };
            inner.commands.retain(is_current);
            batch.command = inner.commands.pop_front().map(|(_, command)| command);
        }
        let empty = batch.proposals.is_empty() && batch.command.is_none();
        (!empty).then_some(batch)
    }

    /// Waits for the next batch that a follower should forward.
    pub(super) async fn next(&self, waiters: &Waiters) -> Batch {
        loop {
            if let Some(batch) = self.take(waiters, None) {
                return batch;
            }
            self.added().await;
        }
    }

    /// Waits until something is added.
    pub(super) async fn added(&self) {
        self.0.added.notified().await;
    }

    /// Requeues a batch that the leader definitely did not accept.
    pub(super) fn refused(&self, batch: &Batch) {
        let mut inner = self.0.inner.lock();
        for sequence in batch.own.iter().rev() {
            if let Some(own) = inner.own.get_mut(sequence) {
                own.sent = own.sent_before;
            }
        }
        inner.requeue(&batch.own);
    }

    /// Requeues a batch that the leader may have received.
    pub(super) fn unknown(&self, batch: &Batch) {
        self.0.inner.lock().requeue(&batch.own);
    }

    /// The sequence numbers of the proposals in a refused batch that no leader has ever accepted. They have certainly not been
    /// applied, so their callers can be given a definite error. Call it after `refused`.
    pub(super) fn never_sent(&self, batch: &Batch) -> Vec<u64> {
        let inner = self.0.inner.lock();
        let is_unsent = |sequence: &&u64| inner.own.get(sequence).is_some_and(|own| !own.sent);
        batch.own.iter().filter(is_unsent).copied().collect()
    }

    /// Requeues all of this run's unanswered proposals after a change of leader or term.
    pub(super) fn requeue_all(&self) {
        let mut inner = self.0.inner.lock();
        let all: Vec<_> = inner.own.keys().copied().collect();
        inner.requeue(&all);
    }

    /// Drops forwards and commands after losing leadership. Their senders retry.
    pub(super) fn drop_forwarded(&self) {
        let mut inner = self.0.inner.lock();
        inner.commands.clear();
        inner.forwarded = 0;
        inner
            .waiting
            .retain(|waiting| matches!(waiting, Waiting::Own(_)));
    }

    /// The numbers of this process's unanswered proposals, of forwarded proposals, and of commands.
    pub(crate) fn lengths(&self) -> (usize, usize, usize) {
        let inner = self.0.inner.lock();
        (inner.own.len(), inner.forwarded, inner.commands.len())
    }
}

impl Inner {
    /// Puts the proposals back at the front of `waiting`, in the given order. Those that are already queued, or that have been
    /// removed, are skipped.
    fn requeue(&mut self, sequences: &[u64]) {
        for sequence in sequences.iter().rev() {
            match self.own.get_mut(sequence) {
                Some(own) if !own.is_queued => own.is_queued = true,
                _ => continue,
            }
            self.waiting.push_front(Waiting::Own(*sequence));
        }
    }
}

#[cfg(test)]
#[path = "queue_tests.rs"]
mod tests;

//! Group commit. The leader combines all queued proposals into one log entry. At most two entries are in flight, so that syncing
//! the second overlaps with committing the first. A follower forwards its proposals to the leader instead, one batch at a time.
//!
//! Callers get their results when the entry is applied (`waiters`). Until then, the queue keeps each of this process's proposals,
//! even after it has been taken for a batch. If the leader or term changes, or a forward gets no reply, each unanswered proposal
//! is queued again with the same id. That is safe because the state remembers recent results (`state::window`), and it also
//! covers entries that openraft drops.
//!
//! For each proposal, the queue also records whether any leader may have received it. If none has, the write has certainly not
//! happened, and can fail with `NoQuorum`. Any other unanswered proposal fails with `Unknown`. A refused forward says nothing
//! about earlier attempts, so it leaves that record as it was before the attempt.
//!
//! On the leader, the queue also holds the proposals that followers have forwarded, and internal *commands*, such as declaring a
//! process dead. An entry has at most one command. The *core* is openraft's main task.

mod queue;
mod register;

pub(crate) use queue::{Queue, QueueGuard};
pub(crate) use register::Registrar;

use std::collections::VecDeque;
use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;

use tokio::time::Duration;

use crate::entry::EntryBody;
use crate::ids::MemberId;
use crate::link::messages::{Forwarded, NotServed, Reply, Request};
use crate::link::{Link, LinkError};
use crate::raft::Command;
use crate::raft::core::{Core, Leadership, Receipt, Receiver};
use crate::waiters::Waiters;
use queue::Batch;

/// The maximum number of entries that are passed to the core but not yet applied.
const ENTRIES_IN_FLIGHT: usize = 2;
/// The delay between attempts while no leader accepts proposals.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// The delay between checks for free disk space.
const DISK_FULL_DELAY: Duration = Duration::from_millis(100);
/// The timeout for the reply to a forward, which only confirms that the leader has queued it.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(1);

/// The task that takes proposals from the [`Queue`], and appends or forwards them.
pub(crate) struct Proposer {
    pub(crate) core: Core,
    pub(crate) waiters: Waiters,
    pub(crate) queue: Queue,
    pub(crate) link: Arc<dyn Link>,
}

/// A future that completes when the leader or the term changes, or the store closes.
type LeadershipChange<'a> = Pin<&'a mut (dyn Future<Output = ()> + Send)>;

impl Proposer {
    /// Proposes and forwards until the store has closed.
    pub(crate) async fn run(self) {
        while !self.waiters.is_closed() {
            let now = self.core.leadership();
            self.queue.requeue_all();
            let mut leadership_change = pin!(self.leadership_change(now));
            match now.leader {
                _ if now.leading => {
                    self.lead(now.term, leadership_change).await;
                    // Drop the commands and the other members' proposals that are still queued. Their senders retry them.
                    self.queue.drop_forwarded();
                }
                Some(leader) => self.follow(leader, leadership_change).await,
                None => leadership_change.as_mut().await,
            }
        }
    }

    /// Waits until the leader or term differs from `now`, or the store has closed.
    async fn leadership_change(&self, now: Leadership) {
        let ready = || {
            let same = self.core.leadership() == now;
            (!same || self.waiters.is_closed()).then_some(())
        };
        self.core.wait_leadership(ready).await;
    }

    /// As the leader of `term`, turns queued proposals into log entries until the leadership changes.
    async fn lead(&self, term: u64, mut leadership_change: LeadershipChange<'_>) {
        let mut in_flight = VecDeque::new();
        loop {
            let no_space = self.core.log().is_full();
            while in_flight.len() < ENTRIES_IN_FLIGHT && !no_space {
                // With a term, `take` also returns a command, and drops those that were meant for another term.
                let Some(batch) = self.queue.take(&self.waiters, Some(term)) else {
                    break;
                };
                match self.propose_batch(batch).await {
                    Some(receiver) => in_flight.push_back(receiver),
                    // The store is about to stop.
                    None => return leadership_change.await,
                }
            }
            let full = in_flight.len() == ENTRIES_IN_FLIGHT;
            let receipt = tokio::select! {
                biased;
                () = &mut leadership_change => return,
                receipt = first(&mut in_flight) => receipt,
                () = tokio::time::sleep(DISK_FULL_DELAY), if no_space => continue,
                () = self.queue.added(), if !full => continue,
            };
            in_flight.pop_front();
            match receipt {
                Receipt::Applied => {}
                // openraft no longer leads. After a pause, `run` reads the leadership again and requeues the proposals.
                Receipt::NotLeader => return tokio::time::sleep(RETRY_DELAY).await,
                // The store is about to stop, and notifies all waiters then.
                Receipt::Ended => return leadership_change.await,
            }
        }
    }

    /// Passes a batch to the core as one entry, and returns the receiver of its outcome. `None` if the store cannot continue.
    async fn propose_batch(&self, batch: Batch) -> Option<Receiver> {
        let body = EntryBody {
            proposals: batch.proposals,
            command: batch.command,
        };
        match Command::new(body) {
            Ok(command) => self.core.propose(command).await,
            Err(error) => {
                // Unreachable: the queue rejects proposals that do not fit in an entry.
                tracing::error!(%error, "an entry cannot be encoded");
                None
            }
        }
    }

    /// As a follower, forwards queued proposals to `leader` until the leadership changes.
    async fn follow(&self, leader: MemberId, mut leadership_change: LeadershipChange<'_>) {
        loop {
            let batch = tokio::select! {
                biased;
                () = &mut leadership_change => return,
                batch = self.queue.next(&self.waiters) => batch,
            };
            let request = Request::Forward(batch.proposals.clone());
            let reply = tokio::select! {
                biased;
                () = &mut leadership_change => return,
                reply = self.link.call(leader, request, FORWARD_TIMEOUT) => reply,
            };
            // Both `refused` and `unknown` queue the batch again. They differ in whether the leader may have received it.
            match reply {
                Ok(Reply::Forwarded(Forwarded::Queued)) => continue,
                Ok(Reply::Forwarded(why)) => {
                    self.queue.refused(&batch);
                    // The leader has lost its majority. Fail the proposals that no leader has received now, instead of making
                    // their callers wait. The others may still be committed.
                    if why == Forwarded::Not(NotServed::NoQuorum) {
                        self.waiters.refuse(&self.queue.never_sent(&batch));
                    }
                }
                // `Unfit` means that the member is not ready for the request, or does not know it.
                Ok(Reply::Unfit) | Err(LinkError::Unreachable) => self.queue.refused(&batch),
                // `Refused` concerns the connection and not this batch, which the leader may have received before.
                Ok(_) | Err(LinkError::NoReply | LinkError::Refused(_)) => {
                    self.queue.unknown(&batch);
                }
            }
            tokio::select! {
                biased;
                () = &mut leadership_change => return,
                () = tokio::time::sleep(RETRY_DELAY) => {}
            }
        }
    }
}

/// Waits for the outcome of the oldest entry in flight, or forever if there is none.
async fn first(in_flight: &mut VecDeque<Receiver>) -> Receipt {
    match in_flight.front_mut() {
        Some(first) => first.receipt().await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests;

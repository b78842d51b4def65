//! Transfers leadership within milliseconds, without waiting for an election timeout.
//!
//! 1. The leader proposes nothing more, and waits until its whole log is applied locally and replicated to the target. The target
//!    then knows the newest membership, which matters because openraft panics on a vote from an unknown voter.
//! 2. The leader stores a vote for the target, and so does each other voter that still follows this leader. This step cannot be
//!    undone. `raft::leadership` explains why it is safe.
//! 3. Once a majority has stored the vote, or after 300 ms, the target starts an election and requests the missing votes.
//!
//! A transfer loses no lease. A renewal is granted only after a quorum has confirmed the leader since the renewal was received, and
//! no voter in that quorum can have stored the new vote yet. The next leader therefore took office after the renewal was sent, and
//! waits long enough.
//!
//! A leader with a full disk steps down. It stops proposing, rejects forwarded proposals, and asks the other voters for
//! free space until one takes over. In-flight entries and the vote still fit in the log. If no voter has space, it
//! remains leader: nothing is committed, but reads and leases continue. A leader whose disk hangs sends nothing,
//! because its core waits for the disk, and is replaced as if it had crashed.
//!
//! `Waiters` tracks the callers that await a result. `Membership::voters` holds one set of voters, or two while they are being
//! changed (joint consensus). *Successor* and *heir* mean the next leader here, and are unrelated to slots.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use crate::ids::MemberId;
use crate::link::messages::{Reply, Request};
use crate::log::Vote;
use crate::poll;
use crate::proposer::Queue;
use crate::raft::core::Core;
use crate::waiters::Waiters;

const PROGRESS_POLL_INTERVAL: Duration = Duration::from_millis(2);
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long to wait for the other voters to store the vote. The target requests the missing votes itself.
const STORE_VOTE_TIMEOUT: Duration = Duration::from_millis(300);
/// How often the leader checks whether its disk is full.
const SPACE_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Voters that do not report their disk space within this time are skipped.
const SPACE_QUERY_TIMEOUT: Duration = Duration::from_millis(800);
/// The timeout for a transfer caused by a full disk.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause after a failed transfer. It is needed because each attempt blocks membership changes.
const TRANSFER_RETRY_DELAY: Duration = Duration::from_secs(2);
/// The timeout for asking the target to start its election.
const ELECT_TIMEOUT: Duration = Duration::from_millis(500);

/// Why leadership was not handed over.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HandOverError {
    #[error("this member is not the leader")]
    NotLeading,
    /// The cluster is in joint consensus until the voter change completes.
    #[error("the voters are being changed")]
    Joint,
    #[error("no eligible voter is responding")]
    NoTarget,
    #[error("a leadership transfer is already in progress")]
    UnderWay,
    /// This member remains the leader.
    #[error("the target did not catch up before the deadline")]
    Behind,
    /// This member is no longer the leader. The others hold a normal election.
    #[error("leadership was given up, but the target was not seen to lead before the deadline")]
    NotElected,
}

/// Performs leadership transfers. Clones share their state.
#[derive(Clone)]
pub(crate) struct HandOver(Arc<Shared>);

struct Shared {
    core: Core,
    queue: Queue,
    under_way: AtomicBool,
}

/// Blocks proposals and other transfers until it is dropped.
struct TransferGuard<'a>(&'a Shared);

impl<'a> TransferGuard<'a> {
    fn new(shared: &'a Shared) -> Option<Self> {
        if shared.under_way.swap(true, Ordering::AcqRel) {
            return None;
        }
        shared.queue.set_paused(true);
        Some(Self(shared))
    }
}

impl Drop for TransferGuard<'_> {
    fn drop(&mut self) {
        self.0.queue.set_paused(false);
        self.0.under_way.store(false, Ordering::Release);
    }
}

#[cfg(test)]
mod tests;

impl HandOver {
    pub(crate) fn new(core: Core, queue: Queue) -> Self {
        let under_way = AtomicBool::new(false);
        Self(Arc::new(Shared {
            core,
            queue,
            under_way,
        }))
    }

    /// Whether a transfer is in progress. The membership must not change meanwhile, because the target needs the latest.
    pub(crate) fn is_under_way(&self) -> bool {
        self.0.under_way.load(Ordering::Acquire)
    }

    /// Transfers leadership to `to`, or by default to the most up-to-date voter.
    pub(crate) async fn run(
        &self,
        to: Option<MemberId>,
        deadline: Instant,
    ) -> Result<MemberId, HandOverError> {
        let core = &self.0.core;
        if !core.is_leading() {
            return Err(HandOverError::NotLeading);
        }
        let guard = TransferGuard::new(&self.0).ok_or(HandOverError::UnderWay)?;
        let target = self.select_target(to)?;
        timeout_at(deadline, self.wait_until_caught_up(target))
            .await
            .unwrap_or(Err(HandOverError::Behind))?;
        let leader = core.vote();
        let vote = Vote {
            term: leader.term + 1,
            node: target.0,
            committed: false,
        };
        self.store_vote(leader, vote, target).await?;
        // This member is now a follower, so queued proposals may go to the next leader.
        drop(guard);
        let request = Request::Elect { leader, vote };
        let elected = core.link().call(target, request, ELECT_TIMEOUT).await;
        tracing::info!(%target, answered = elected.is_ok(), "transferring leadership");
        let new_leader = core.wait_leadership(|| {
            let now = core.leadership();
            (now.term >= vote.term && now.leader.is_some()).then_some(now.leader)
        });
        match timeout_at(deadline, new_leader).await {
            Ok(Some(leader)) if leader == target => Ok(target),
            Ok(_) | Err(_) => Err(HandOverError::NotElected),
        }
    }

    /// Transfers leadership, repeatedly if it returns, until `waiters` has no pending proposal. The process can then
    /// exit without disruption. Fails with `Behind` at the deadline.
    pub(crate) async fn drain(
        &self,
        waiters: &Waiters,
        deadline: Instant,
    ) -> Result<(), HandOverError> {
        // Refuse new proposals, so that the pending ones can run out.
        waiters.drain();
        while Instant::now() < deadline && !waiters.is_closed() {
            let successor = if self.0.core.is_leading() {
                self.most_up_to_date(&self.voters_with_space().await)
            } else {
                None
            };
            let given = self.run(successor, deadline).await;
            // A sole voter cannot transfer leadership.
            let membership = self.0.core.membership();
            let member = self.0.core.member();
            let alone = membership.is_quorum(|voter| voter == member);
            let leads = self.0.core.is_leading() && !alone;
            if !leads && waiters.is_idle() {
                return Ok(());
            }
            tracing::debug!(error = given.err().map(tracing::field::display), "draining");
            tokio::time::sleep(self.0.core.clock().wait(DRAIN_POLL_INTERVAL)).await;
        }
        Err(HandOverError::Behind)
    }

    /// Runs until the store closes. A leader with a full disk transfers leadership to a voter with free space, if any.
    /// As a follower, it needs space only for the new leader's first entries.
    pub(crate) async fn step_down_when_full(self, waiters: Waiters) {
        let core = &self.0.core;
        while core.wait_leading(&waiters).await {
            let mut pause = SPACE_POLL_INTERVAL;
            if core.log().is_full()
                && let Some(successor) = self.successor_with_space().await
            {
                let deadline = Instant::now() + core.clock().wait(TRANSFER_TIMEOUT);
                let given = self.run(Some(successor), deadline).await;
                tracing::warn!(
                    error = given.err().map(tracing::field::display),
                    heir = %successor,
                    "the disk is full: transferring leadership to another member"
                );
                if given.is_err() {
                    pause = TRANSFER_RETRY_DELAY;
                }
            }
            tokio::time::sleep(core.clock().wait(pause)).await;
        }
    }

    /// Selects the most up-to-date voter with free disk space, unless it could not commit anything as the leader.
    async fn successor_with_space(&self) -> Option<MemberId> {
        let core = &self.0.core;
        let with_space = self.voters_with_space().await;
        // If the successor needs this member for a quorum, this member must have room for the successor's first entries. Asking
        // for 0 bytes checks only the reserve that the log keeps for a new leader's entries.
        let is_quorum = core
            .membership()
            .is_quorum(|voter| with_space.contains(&voter));
        if !is_quorum && !core.has_room_for_entries(0) {
            return None;
        }
        self.most_up_to_date(&with_space)
    }

    /// Asks the other voters for their disk state, and returns those with free space.
    async fn voters_with_space(&self) -> BTreeSet<MemberId> {
        let core = &self.0.core;
        let others = &core.membership().all_voters() - &BTreeSet::from([core.member()]);
        // The reply to a ping reports whether the disk is full.
        let request = Request::Ping { vote: core.vote() };
        let mut replies = poll::ask(core, others, &request, SPACE_QUERY_TIMEOUT);
        let mut with_space = BTreeSet::new();
        while let Some((voter, reply)) = replies.recv().await {
            if matches!(reply, Reply::Pong { full: false, .. }) && !core.is_barred(voter) {
                with_space.insert(voter);
            }
        }
        with_space
    }

    /// The voter with the highest matched log index.
    fn most_up_to_date<'a>(
        &self,
        voters: impl IntoIterator<Item = &'a MemberId>,
    ) -> Option<MemberId> {
        let progress = self.0.core.progress();
        let matched = |member: &&MemberId| progress.get(member).copied().flatten();
        voters.into_iter().max_by_key(matched).copied()
    }

    /// Selects a connected voter: `to` if given, otherwise the most up-to-date one. Fails during joint consensus.
    fn select_target(&self, to: Option<MemberId>) -> Result<MemberId, HandOverError> {
        let core = &self.0.core;
        let membership = core.membership();
        let [voters] = &membership.voters[..] else {
            return Err(HandOverError::Joint);
        };
        let connected: BTreeSet<_> = core.link().peers().iter().map(|peer| peer.member).collect();
        let is_eligible = |member: &&MemberId| {
            **member != core.member() && connected.contains(member) && !core.is_barred(**member)
        };
        let found = match to {
            Some(to) => voters.get(&to).filter(is_eligible).copied(),
            None => self.most_up_to_date(voters.iter().filter(is_eligible)),
        };
        found.ok_or(HandOverError::NoTarget)
    }

    /// Waits until every proposed entry is applied here and replicated to the target.
    async fn wait_until_caught_up(&self, target: MemberId) -> Result<(), HandOverError> {
        let core = &self.0.core;
        loop {
            if !core.is_leading() {
                return Err(HandOverError::NotLeading);
            }
            // Read both on every iteration: an entry may have been in flight when the queue was paused.
            let last = core.last();
            let applied = last == core.machine().applied();
            let matched = core.progress().get(&target).copied().flatten();
            if applied && matched == last.map(|last| last.index) {
                // A membership change may have started before the transfer blocked such changes.
                return match core.membership().voters.len() {
                    1 => Ok(()),
                    _ => Err(HandOverError::Joint),
                };
            }
            tokio::time::sleep(core.clock().wait(PROGRESS_POLL_INTERVAL)).await;
        }
    }

    /// Stores `vote` on this member, and on the other voters that still follow `leader` (this member's vote as the leader).
    /// Succeeds once a majority, counting the target, has stored it, or after the timeout: starting the target's election too
    /// early is harmless.
    async fn store_vote(
        &self,
        leader: Vote,
        vote: Vote,
        target: MemberId,
    ) -> Result<(), HandOverError> {
        let core = &self.0.core;
        let membership = core.membership();
        // Store it locally first, so that a deposed leader does not disturb the others.
        if !core.take_vote(leader, vote).await {
            return Err(HandOverError::NotLeading);
        }
        let stored = BTreeSet::from([core.member(), target]);
        let request = (Request::TakeVote { leader, vote }, STORE_VOTE_TIMEOUT);
        let has_stored = |reply: &Reply| matches!(reply, Reply::Taken(true));
        // Without a majority, the target requests the missing votes itself.
        poll::majority(core, &membership, stored, request, has_stored).await;
        Ok(())
    }
}

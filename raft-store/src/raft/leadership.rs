//! Tracks the leader, and provides the core operations for elections and leadership transfer.
//!
//! The *core* is openraft's main task, and `Core` is this crate's handle to it. `peers()` holds what this member knows about the
//! others, such as when each last answered. A vote is *committed* once a quorum has granted it, and then identifies a leader.
//! Paths such as `engine/engine_impl.rs` below are in openraft's source.
//!
//! In a *leadership transfer*, the leader chooses the next leader, the *target*. Voters normally refuse other candidates for a
//! while after they have heard from their leader, which is the leader's *lease*. To end that early, the leader and the other
//! voters first store an uncommitted vote for the target in the next term (`take_vote`). The target then starts an election for
//! that vote (`elect_as`).
//!
//! `Core::take_vote` stores a vote by calling `install_full_snapshot` with an empty snapshot. No other openraft call can do that: a
//! vote request is refused while the leader's lease is valid (`engine/engine_impl.rs:307`), and an append under an uncommitted vote
//! fails an assertion (`raft_state/mod.rs:235`). This call updates the vote, finds nothing to install
//! (`engine/handler/following_handler/mod.rs:284`), and returns once the vote is synced. This is safe:
//!
//! - The stored vote only increases, which Raft allows at any time.
//! - Storing the vote does not grant it. The transfer's target leads only after a majority has answered its vote requests, and
//!   each of those voters compares the logs. An uncommitted vote carries no leader lease.
//! - The old leader becomes a follower in the same step, and can no longer commit entries.
//! - A late or repeated message has a lower vote than the target's committed one, so it cannot depose the target. Under a later
//!   leader it fails the check of the current leader.
//! - If the target fails, the voters hold a vote without a lease, and elect a leader in the next term after the usual timeout.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::ServerState;

use super::core::Core;
use super::promises::Verdict;
use super::types::{Snapshot, SnapshotMeta, exact_vote, to_vote};
use crate::ids::MemberId;
use crate::link::{Hello, Refused};
use crate::log::{LogId, Vote};

/// The core's vote and role, after it has processed all earlier commands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct VoteState {
    pub(crate) leading: bool,
    pub(crate) vote: Vote,
    /// The time since the vote was last changed or confirmed.
    pub(crate) vote_age: Duration,
}

impl VoteState {
    /// Whether this member has recently voted for a candidate other than `member`, who may be about to win. A vote for itself
    /// counts too.
    pub(crate) fn has_promised(&self, member: MemberId, within: Duration) -> bool {
        !self.vote.committed && self.vote.node != member.0 && self.vote_age < within
    }
}

impl Core {
    /// This member's durably stored vote.
    pub(crate) fn vote(&self) -> Vote {
        let vote = to_vote(&self.raft().server_metrics().borrow().vote);
        // The metrics lack the stored vote until the core first publishes them.
        let found = self.startup_vote();
        if (vote.term, vote.node) < (found.term, found.node) {
            found
        } else {
            vote
        }
    }

    pub(crate) fn term(&self) -> u64 {
        self.vote().term
    }

    /// The last entry in the local log, durable or not.
    pub(crate) fn last(&self) -> Option<LogId> {
        self.log().log_state().last
    }

    /// The send time of the latest append that a quorum acknowledged, or the start of this leader's election if that is later.
    /// Returns `None` if this member is not the leader.
    pub(crate) fn quorum_clock(&self) -> Option<Duration> {
        let vote = self.vote();
        let leading = self.is_leading() && vote.node == self.member().0;
        leading.then(|| self.peers().quorum_clock(vote))
    }

    /// Waits until [`Core::quorum_clock`] has reached `time`, but no longer than `limit`. A change of the leader or of the voters
    /// does not end the wait.
    pub(crate) async fn wait_quorum_clock(&self, time: Duration, limit: Duration) {
        let reached = self.peers().quorum_clock_reaches(self.vote(), time);
        let _ = tokio::time::timeout(self.clock().wait(limit), reached).await;
    }

    /// Whether this member leads and a quorum has responded recently. Otherwise it refuses writes and linearizable reads.
    pub(crate) fn has_quorum(&self) -> bool {
        let vote = self.vote();
        self.is_leading() && vote.node == self.member().0 && self.peers().has_quorum(vote)
    }

    /// Whether `bytes` of a leader's entries fit in the log. Space for two appends of the maximum size stays in reserve, in case
    /// this member becomes the leader and has to write entries of its own.
    pub(crate) fn has_room_for_entries(&self, bytes: usize) -> bool {
        let log = self.log();
        log.has_room(bytes + 2 * log.append_bytes())
    }

    /// Records contact with a leader.
    pub(crate) fn heard(&self) {
        self.peers().heard();
    }

    /// Time since the last contact with a leader.
    pub(crate) fn silence(&self) -> Duration {
        self.peers().silence()
    }

    /// Returns the core's state once it has processed all earlier commands, or `None` if it has stopped.
    pub(crate) async fn vote_state(&self) -> Option<VoteState> {
        let query = self.raft().with_raft_state(|state| {
            let changed = state.vote_last_modified();
            VoteState {
                leading: state.server_state == ServerState::Leader,
                vote: to_vote(state.vote_ref()),
                vote_age: changed.map_or(Duration::MAX, |at| at.elapsed()),
            }
        });
        query.await.ok()
    }

    /// Starts an election if `precondition` accepts the current state. No vote is granted in between, because the election would
    /// then compete with that candidate. Returns whether it was triggered, or `None` if the core has stopped. Leaders and
    /// learners start no election.
    pub(crate) async fn elect_if(
        &self,
        precondition: impl FnOnce(&VoteState) -> bool,
    ) -> Option<bool> {
        // This lock keeps other tasks from granting a vote or starting an election.
        let _voting = self.voting().await;
        if !precondition(&self.vote_state().await?) {
            return Some(false);
        }
        self.peers().record_election_start();
        self.raft().trigger().elect().await.ok().map(|()| true)
    }

    /// Waits until all requests for `vote` have been answered or have failed, but no longer than `limit`.
    pub(crate) async fn votes_are_in(&self, vote: Vote, limit: Duration) {
        // A candidate sends one request to each voter other than itself.
        let requests = self.membership().all_voters().len().saturating_sub(1);
        // A timeout is treated like completion.
        let _ = tokio::time::timeout(limit, self.peers().votes_are_in(vote, requests)).await;
    }

    /// Sends a heartbeat to every member. Stops this member if one of openraft's replication streams (a task per peer) is stuck,
    /// because openraft does not notice when one has panicked. Returns `false` if the core has stopped.
    pub(crate) async fn heartbeat(&self) -> bool {
        if self.raft().trigger().heartbeat().await.is_err() {
            return false;
        }
        let Some(vote_state) = self.vote_state().await else {
            return false;
        };
        if !vote_state.leading {
            return true;
        }
        let members = self.membership().members().into_iter();
        if let Some(stuck) = self.peers().count_heartbeat(members, vote_state.vote) {
            let reason = format!("the stream to member {stuck} is stuck");
            self.fail(reason).await;
            return false;
        }
        true
    }

    /// Leadership transfer: stores the uncommitted `vote` if this member still follows `leader`. Returns whether it is durable.
    pub(crate) async fn take_vote(&self, leader: Vote, vote: Vote) -> bool {
        let follows = self
            .vote_state()
            .await
            .is_some_and(|now| now.vote == leader && leader.committed);
        if !follows || vote.committed || vote <= leader {
            return false;
        }
        let (meta, snapshot) = (SnapshotMeta::default(), Box::default());
        let empty_snapshot = Snapshot { meta, snapshot };
        let taken = self
            .raft()
            .install_full_snapshot(exact_vote(vote), empty_snapshot);
        taken
            .await
            .is_ok_and(|answer| to_vote(&answer.vote) == vote)
    }

    /// Leadership transfer: starts an election for `vote` if this member still follows `leader`.
    pub(crate) async fn elect_as(&self, leader: Vote, vote: Vote) -> bool {
        let mine = vote.node == self.member().0 && vote.term == leader.term + 1;
        mine && self.elect_if(|now| now.vote == leader).await == Some(true)
    }

    /// The local send time of the newest request that `member` answered under this vote.
    pub(crate) fn last_answer(&self, member: MemberId) -> Option<Duration> {
        self.peers().last_answer(member)
    }

    /// Whether all traffic with `member` is blocked because it lost acknowledged data.
    pub(crate) fn is_barred(&self, member: MemberId) -> bool {
        self.peers().is_barred(member)
    }

    /// Decides whether to admit the run that sent `hello`, the greeting in which a peer reports its vote and last entry. Bars a
    /// member that reports less than it has acknowledged.
    pub(crate) fn check_hello(&self, hello: &Hello) -> Result<(), Refused> {
        let member = hello.member;
        if self.is_barred(member) {
            return Err(Refused::Reverted);
        }
        // A peer's *promises* are its highest vote, and the highest committed entry that it has acknowledged.
        match self.peers().promises.check_hello(hello) {
            Verdict::Good => Ok(()),
            // This may be a delayed hello from an earlier run. Only a repeated one bars the member.
            Verdict::Again => Err(Refused::Busy),
            Verdict::Reverted => {
                self.peers().bar(member);
                tracing::error!(
                    %member,
                    term = hello.vote.map(|vote| vote.term),
                    last_index = hello.last.map(|last| last.index),
                    "a member has lost votes or entries that it had acknowledged: it is barred and must be replaced"
                );
                Err(Refused::Reverted)
            }
        }
    }

    pub(crate) fn barred(&self) -> BTreeSet<MemberId> {
        self.peers().barred()
    }
}

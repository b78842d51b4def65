//! A leader's state for each peer: its last response, matching log index and append budget, and whether it is barred (excluded
//! because it lost acknowledged data). Also records when this member last heard from a leader.
//!
//! A *replication stream* is openraft's task that sends entries to one peer, in requests called *appends*. A *pong* is the reply
//! to a ping, or to a snapshot request: it shows that the peer responds, but acknowledges nothing. A *quorum* is a majority of
//! the voters. While the voters change (a joint configuration), it is a majority of both the old and the new ones.
//!
//! The leader draws three conclusions from the responses. `has_quorum` decides whether it accepts writes and reads, and depends
//! on when replies to appends arrived. Leases need the stricter *quorum clock*, because a reply may have been delayed: it is the
//! send time of the latest append that a quorum has acknowledged under this leader's vote, or the start of its election if that
//! is later. Pongs count for neither, because a ping does not prevent an election.
//!
//! `is_mute` decides what the leader sends. If no quorum responds at all, it sends only pings. Appends would restart the peers'
//! election timeouts, and keep them following a leader that cannot commit. Pongs do count here, so that the leader sends appends
//! again once a quorum answers its pings.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::budget::Budget;
use super::promises::Promises;
use crate::clock::Clock;
use crate::ids::MemberId;
use crate::log::Vote;
use crate::notifier::Notifier;

/// After this long without a quorum's response, a leader refuses writes and reads, and sends only pings (it is mute).
const NO_QUORUM_AFTER: Duration = Duration::from_secs(1);
/// Delay before retrying a peer that did not answer.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// A replication stream that sends no request for this many heartbeats (3 s) is stuck, and the leader stops itself. openraft does
/// not notice a stream that has panicked, so its peer would fall behind without any error.
const STUCK_HEARTBEATS: u32 = 15;

/// The leader's record of each peer's last response and replication progress.
pub(super) struct Peers {
    clock: Arc<dyn Clock>,
    member: MemberId,
    state: Mutex<State>,
    /// The votes and entries that each peer has acknowledged, to detect a peer that later loses them.
    pub(super) promises: Promises,
    finished_requests: Mutex<FinishedRequests>,
    /// Only the election task waits on this.
    request_finished: Notify,
    /// Notified when a voter has answered an append, which may advance the quorum clock.
    voter_answered: Notifier,
}

/// The newest vote for which this member, as a candidate, has finished a request, and how many requests for it were answered or
/// have failed. The election task waits for all of them before it checks whether it has won.
#[derive(Default)]
struct FinishedRequests {
    vote: Vote,
    count: usize,
}

/// Counts a vote request as finished when it is dropped.
pub(super) struct VoteRequestGuard<'a>(&'a Peers, Vote);

impl Drop for VoteRequestGuard<'_> {
    fn drop(&mut self) {
        let peers = self.0;
        let vote = self.1;
        let mut finished = peers.finished_requests.lock();
        if finished.vote < vote {
            *finished = FinishedRequests { vote, count: 0 };
        }
        if finished.vote == vote {
            finished.count += 1;
        }
        drop(finished);
        peers.request_finished.notify_one();
    }
}

struct State {
    /// The vote that `by_peer` belongs to.
    vote: Vote,
    /// When `vote` was first recorded here. A new leader has `NO_QUORUM_AFTER` from then on before it can become mute.
    vote_since: Duration,
    by_peer: BTreeMap<MemberId, PeerProgress>,
    election_started: Duration,
    /// One set of voters, or two during a joint configuration.
    voters: Vec<BTreeSet<MemberId>>,
    barred: BTreeSet<MemberId>,
    /// When each peer whose last request failed may be retried.
    retry_at: BTreeMap<MemberId, Duration>,
    last_leader_contact: Duration,
}

#[derive(Default)]
struct PeerProgress {
    /// The send time of the newest append that the peer answered.
    answered_append_sent: Option<Duration>,
    /// The send time of the newest ping that the peer answered.
    answered_ping_sent: Option<Duration>,
    /// When the peer's last reply to an append arrived.
    answer_arrived: Option<Duration>,
    /// When its last pong arrived.
    pong_arrived: Option<Duration>,
    /// The highest index at which its log is known to match.
    matched: Option<u64>,
    /// The last index of the latest snapshot sent to it.
    snapshot_index: Option<u64>,
    /// Heartbeats since its replication stream last sent a request.
    idle_heartbeats: u32,
    /// The byte limit of an append, which adapts to how long the peer takes to answer.
    budget: Budget,
}

impl State {
    /// Returns the peers' progress under `vote`, discarding that of an older vote. Returns `None` if `vote` is outdated.
    fn for_vote(
        &mut self,
        vote: Vote,
        now: Duration,
    ) -> Option<&mut BTreeMap<MemberId, PeerProgress>> {
        if vote > self.vote {
            self.vote = vote;
            self.vote_since = now;
            self.by_peer.clear();
        }
        (vote == self.vote).then_some(&mut self.by_peer)
    }

    fn progress(&mut self, peer: MemberId, vote: Vote, now: Duration) -> Option<&mut PeerProgress> {
        self.for_vote(vote, now)
            .map(|by_peer| by_peer.entry(peer).or_default())
    }

    /// Takes one time from each voter with `time_of`, and returns the latest time that a quorum has reached. This member counts
    /// as `now`. Returns `None` if the voters that have a time are not a quorum.
    fn quorum_time(
        &self,
        me: MemberId,
        now: Duration,
        time_of: impl Fn(&PeerProgress) -> Option<Duration>,
    ) -> Option<Duration> {
        let time = |member: &MemberId| {
            if *member == me {
                Some(now)
            } else {
                self.by_peer.get(member).and_then(&time_of)
            }
        };
        let majority_time = |voters: &BTreeSet<MemberId>| {
            let mut times: Vec<_> = voters.iter().map(time).collect();
            times.sort();
            // In ascending order, a majority of the voters is at or after this position.
            times.get(voters.len().saturating_sub(1) / 2).copied()?
        };
        // `None` sorts below any time, so the result is `None` if any set of voters lacks a majority.
        self.voters.iter().map(majority_time).min()?
    }
}

impl Peers {
    pub(super) fn new(member: MemberId, clock: Arc<dyn Clock>) -> Self {
        let now = clock.now();
        let state = State {
            vote: Vote::default(),
            vote_since: now,
            by_peer: BTreeMap::new(),
            election_started: now,
            voters: Vec::new(),
            barred: BTreeSet::new(),
            retry_at: BTreeMap::new(),
            last_leader_contact: now,
        };
        Self {
            clock,
            member,
            state: Mutex::new(state),
            promises: Promises::default(),
            finished_requests: Mutex::default(),
            request_finished: Notify::new(),
            voter_answered: Notifier::default(),
        }
    }

    /// Returns a guard to hold while a request for `vote` is in flight.
    pub(super) fn track_vote_request(&self, vote: Vote) -> VoteRequestGuard<'_> {
        VoteRequestGuard(self, vote)
    }

    /// Waits until `requests` requests for `vote` have finished, or until a request for a newer vote has.
    pub(super) async fn votes_are_in(&self, vote: Vote, requests: usize) {
        let are_in = || {
            let finished = self.finished_requests.lock();
            finished.vote > vote || (finished.vote, finished.count) >= (vote, requests)
        };
        while !are_in() {
            self.request_finished.notified().await;
        }
    }

    pub(super) fn now(&self) -> Duration {
        self.clock.now()
    }

    /// How long to sleep for `time` to pass on this member's clock. The two differ only for simulated clocks that drift.
    pub(super) fn wait(&self, time: Duration) -> Duration {
        self.clock.wait(time)
    }

    pub(super) fn set_voters(&self, voters: Vec<BTreeSet<MemberId>>) {
        self.state.lock().voters = voters;
    }

    pub(super) fn record_election_start(&self) {
        self.state.lock().election_started = self.clock.now();
    }

    /// Resets the time since the last contact with a leader.
    pub(super) fn heard(&self) {
        self.state.lock().last_leader_contact = self.clock.now();
    }

    /// Time since the last contact with a leader.
    pub(super) fn silence(&self) -> Duration {
        let heard = self.state.lock().last_leader_contact;
        self.clock.now().saturating_sub(heard)
    }

    /// Records that the replication stream to `to` still runs, so that `count_heartbeat` does not report it as stuck.
    pub(super) fn mark_active(&self, to: MemberId, vote: Vote) {
        let now = self.clock.now();
        if let Some(progress) = self.state.lock().progress(to, vote, now) {
            progress.idle_heartbeats = 0;
        }
    }

    /// Records that `to` accepted an append sent at `sent` under `vote`, and that its log matches up to `matched`.
    pub(super) fn record_append_reply(
        &self,
        to: MemberId,
        vote: Vote,
        sent: Duration,
        matched: Option<u64>,
    ) {
        let now = self.clock.now();
        let mut state = self.state.lock();
        if let Some(progress) = state.progress(to, vote, now) {
            progress.answered_append_sent = progress.answered_append_sent.max(Some(sent));
            progress.answer_arrived = Some(now);
            progress.matched = progress.matched.max(matched);
        }

        let is_voter = state.voters.iter().any(|voters| voters.contains(&to));
        drop(state);
        if is_voter {
            self.voter_answered.notify_all();
        }
    }

    /// Records that `to` answered a ping sent at `sent`, and holds no vote above `vote`.
    pub(super) fn record_pong(&self, to: MemberId, vote: Vote, sent: Duration) {
        let now = self.clock.now();
        let mut state = self.state.lock();
        if let Some(progress) = state.progress(to, vote, now) {
            progress.answered_ping_sent = progress.answered_ping_sent.max(Some(sent));
            progress.pong_arrived = Some(now);
        }
    }

    /// The highest index at which the log of `to` is known to match under `vote`.
    pub(super) fn matched(&self, to: MemberId, vote: Vote) -> Option<u64> {
        let state = self.state.lock();
        let progress = state.by_peer.get(&to).filter(|_| state.vote == vote)?;
        progress.matched
    }

    /// The send time of the newest request that `to` answered under the current vote.
    pub(super) fn last_answer(&self, to: MemberId) -> Option<Duration> {
        let state = self.state.lock();
        let progress = state.by_peer.get(&to)?;
        progress
            .answered_append_sent
            .max(progress.answered_ping_sent)
    }

    /// Records that `to` is being sent a snapshot that ends at `index`.
    pub(super) fn record_snapshot_send(&self, to: MemberId, vote: Vote, index: u64) {
        let now = self.clock.now();
        if let Some(progress) = self.state.lock().progress(to, vote, now) {
            progress.snapshot_index = Some(index);
        }
    }

    /// The last index of the latest snapshot sent to `to`.
    pub(super) fn snapshot_index(&self, to: MemberId) -> Option<u64> {
        self.state.lock().by_peer.get(&to)?.snapshot_index
    }

    /// The byte limit of an append to `to`.
    pub(super) fn budget(&self, to: MemberId) -> usize {
        let state = self.state.lock();
        let progress = state.by_peer.get(&to);
        progress
            .map_or_else(Budget::default, |progress| progress.budget)
            .bytes()
    }

    /// Adjusts the byte limit after an append with entries took `time`.
    pub(super) fn adjust_budget(&self, to: MemberId, time: Duration) {
        if let Some(progress) = self.state.lock().by_peer.get_mut(&to) {
            progress.budget.took(time);
        }
    }

    /// Lets the next request to `to` start at once. It is called after any reply.
    pub(super) fn clear_retry_delay(&self, to: MemberId) {
        self.state.lock().retry_at.remove(&to);
    }

    /// Delays the next request to `to` by `RETRY_INTERVAL`. It is called after a missing or invalid reply.
    pub(super) fn start_retry_delay(&self, to: MemberId) {
        let retry_at = self.clock.now() + RETRY_INTERVAL;
        self.state.lock().retry_at.insert(to, retry_at);
    }

    /// The time until `to` may be retried. When a delay has run out, the caller gets zero and the delay starts again, so that
    /// concurrent callers do not all retry at once.
    pub(super) fn retry_delay(&self, to: MemberId) -> Duration {
        let now = self.clock.now();
        let mut state = self.state.lock();
        let Some(retry_at) = state.retry_at.get_mut(&to) else {
            return Duration::ZERO;
        };
        let pause = retry_at.saturating_sub(now);
        if pause.is_zero() {
            *retry_at = now + RETRY_INTERVAL;
        }
        pause
    }

    /// The quorum clock under `vote`, as defined in the module's documentation.
    pub(super) fn quorum_clock(&self, vote: Vote) -> Duration {
        let now = self.clock.now();
        let state = self.state.lock();
        let answered = (state.vote == vote)
            .then(|| state.quorum_time(self.member, now, |progress| progress.answered_append_sent))
            .flatten();
        answered.map_or(state.election_started, |answered| {
            answered.max(state.election_started)
        })
    }

    /// Waits until a voter's answer has moved the quorum clock under `vote` to `time` or later.
    pub(super) async fn quorum_clock_reaches(&self, vote: Vote, time: Duration) {
        let has_reached = || (self.quorum_clock(vote) >= time).then_some(());
        self.voter_answered.wait(has_reached).await;
    }

    /// Whether a quorum's replies to appends have arrived recently, or the election began recently. The replies may have been
    /// delayed, so no lease may be based on this.
    pub(super) fn has_quorum(&self, vote: Vote) -> bool {
        let now = self.clock.now();
        let state = self.state.lock();
        let arrived = (state.vote == vote)
            .then(|| state.quorum_time(self.member, now, |progress| progress.answer_arrived))
            .flatten();
        let newest = arrived.map_or(state.election_started, |arrived| {
            arrived.max(state.election_started)
        });
        now.saturating_sub(newest) <= NO_QUORUM_AFTER
    }

    /// Whether the leader under `vote` must send only pings, because no quorum responds or `vote` is outdated.
    pub(super) fn is_mute(&self, vote: Vote) -> bool {
        let now = self.clock.now();
        let mut state = self.state.lock();
        if state.for_vote(vote, now).is_none() {
            return true;
        }
        let answered = state.quorum_time(self.member, now, |progress| progress.answer_arrived);
        let ponged = state.quorum_time(self.member, now, |progress| progress.pong_arrived);
        let newest = answered.max(ponged).max(Some(state.vote_since));
        newest.is_some_and(|newest| now.saturating_sub(newest) > NO_QUORUM_AFTER)
    }

    /// Blocks all traffic with a member that has lost acknowledged data. Returns `false` if it was already barred.
    pub(super) fn bar(&self, member: MemberId) -> bool {
        self.state.lock().barred.insert(member)
    }

    pub(super) fn is_barred(&self, member: MemberId) -> bool {
        self.state.lock().barred.contains(&member)
    }

    pub(super) fn barred(&self) -> BTreeSet<MemberId> {
        self.state.lock().barred.clone()
    }

    /// Counts a heartbeat for the replication streams of `members`. Returns a member whose stream is stuck, if any.
    pub(super) fn count_heartbeat(
        &self,
        members: impl Iterator<Item = MemberId>,
        vote: Vote,
    ) -> Option<MemberId> {
        let now = self.clock.now();
        let mut state = self.state.lock();
        let by_peer = state.for_vote(vote, now)?;
        let mut stuck = None;
        for member in members.filter(|member| *member != self.member) {
            let progress = by_peer.entry(member).or_default();
            progress.idle_heartbeats += 1;
            if progress.idle_heartbeats > STUCK_HEARTBEATS {
                stuck = Some(member);
            }
        }
        stuck
    }
}

#[cfg(test)]
mod tests;

//! Elections and heartbeats. openraft's own timers for both are disabled.
//!
//! A voter suspects that the leader has failed after 1.0 to 1.4 s without contact. The timeout is randomised each time, so that
//! two voters do not keep colliding. The voter first asks the others whether they would vote for it (the pre-vote, which changes
//! nothing), and starts an election if a majority of each configuration would. A member agrees if it has no contact with a leader
//! either, openraft's leader lease has expired, and the candidate's log is at least as recent as its own.
//!
//! - For 400 ms after voting for a candidate, including itself, a member supports no other candidate. Otherwise two candidates
//!   with slow disks overtake each other term after term.
//! - An election is lost when all voters have answered, or 880 ms after the member's own vote is durable. With a shorter time and
//!   a slow disk, a retry would disrupt an election that is about to succeed.
//! - Checking the member's own vote and starting the election are atomic with respect to vote requests
//!   (`Core::elect_if`). Otherwise it could grant a vote in between, and then run against the winner.
//!
//! A sole voter starts an election at startup, in `raft::core`.
//!
//! A *configuration* is a set of voters; there are two while the voters are being changed. A vote is *committed* once a quorum
//! has granted it, so it names an elected leader. `Core::silence` is the time since the last contact with a leader, and
//! `Core::heard` resets it. A `core.vote_state().await?` whose result is unused only checks that openraft is still running.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::ids::MemberId;
use crate::link::messages::{Reply, Request};
use crate::log::{LogId, Vote};
use crate::poll;
use crate::raft::core::Core;
use crate::raft::leadership::VoteState;
use crate::random::Random;

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(200);
/// A leader is suspected after this much silence, plus up to `ELECTION_JITTER`.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(1000);
const ELECTION_JITTER: Duration = Duration::from_millis(400);
/// A member that has heard from a leader within this time rejects pre-votes. Equal to openraft's leader lease.
const LEASE: Duration = Duration::from_millis(900);
/// The minimum delay and the jitter after a failed pre-vote.
const PRE_VOTE_RETRY: (Duration, Duration) =
    (Duration::from_millis(100), Duration::from_millis(200));
/// The minimum delay and the jitter after a lost election.
const ELECTION_RETRY: (Duration, Duration) =
    (Duration::from_millis(150), Duration::from_millis(300));
/// After granting its vote, a member waits this long before it supports another candidate or runs itself.
const VOTE_PROMISE_TIME: Duration = Duration::from_millis(400);
/// The timeout for pre-vote replies and for the result of an election.
const VOTE_TIMEOUT: Duration = Duration::from_millis(880);
/// An upper limit on the size of the entries that a new leader appends itself: its first entry and a membership.
const FIRST_ENTRY_BYTES: usize = 4 << 10;
/// How often a learner checks whether it has been promoted.
const LEARNER_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Sends heartbeats and holds elections until the Raft core stops.
pub(crate) async fn run(core: Core) {
    while step(&core).await.is_some() {}
}

async fn sleep(core: &Core, time: Duration) {
    tokio::time::sleep(core.clock().wait(time)).await;
}

/// Returns `least` plus a random duration of up to `spread`.
fn with_jitter(random: &dyn Random, (least, spread): (Duration, Duration)) -> Duration {
    let micros = random.below(spread.as_micros() as u64 + 1);
    least + Duration::from_micros(micros)
}

/// Sends one heartbeat, or waits for one election timeout and runs for leader. Returns `None` if the core has stopped.
async fn step(core: &Core) -> Option<()> {
    if core.is_leading() {
        if !core.heartbeat().await {
            return None;
        }
        core.heard();
        overlap_heartbeat(core);
        sleep(core, HEARTBEAT_INTERVAL).await;
        return Some(());
    }
    let member = core.member();
    if !core.membership().is_voter(member) {
        core.vote_state().await?;
        sleep(core, LEARNER_POLL_INTERVAL).await;
        return Some(());
    }
    let timeout = with_jitter(core.random(), (ELECTION_TIMEOUT, ELECTION_JITTER));
    if !wait_for_silence(core, timeout).await {
        return Some(());
    }
    tracing::info!(%member, term = core.term(), "no contact with a Raft leader");
    while core.silence() >= LEASE && !core.is_leading() {
        let before = core.vote_state().await?;
        // Do not run if this member has just voted for another candidate, or if a majority would not elect it.
        if before.has_promised(member, VOTE_PROMISE_TIME) || !pre_vote(core).await {
            core.vote_state().await?;
            sleep(core, with_jitter(core.random(), PRE_VOTE_RETRY)).await;
            continue;
        }
        if elect(core, before.vote).await? {
            break;
        }
        sleep(core, with_jitter(core.random(), ELECTION_RETRY)).await;
    }
    Some(())
}

/// Sends an extra heartbeat if a quorum has acknowledged no message sent in the last two intervals. openraft sends each peer one
/// append at a time, so on a slow network heartbeats are a round trip apart. Its leadership checks for reads have no such limit,
/// so one is used as the heartbeat.
fn overlap_heartbeat(core: &Core) {
    let is_late = |sent| core.clock().now().saturating_sub(sent) > 2 * HEARTBEAT_INTERVAL;
    if core.has_quorum() && core.quorum_clock().is_some_and(is_late) {
        let leader = core.clone();
        core.tasks().spawn(async move {
            // The index is not needed. The responses advance `Core::quorum_clock`, on which lease renewals depend.
            let _ = leader.read_index().await;
        });
    }
}

/// Waits until there was no contact with a leader for `timeout`. Returns `false` if this member becomes leader first.
async fn wait_for_silence(core: &Core, timeout: Duration) -> bool {
    loop {
        let silence = core.silence();
        if core.is_leading() {
            return false;
        }
        if silence >= timeout {
            return true;
        }
        sleep(core, timeout - silence).await;
    }
}

/// Whether a majority of each configuration would elect this member.
async fn pre_vote(core: &Core) -> bool {
    let membership = core.membership();
    let (member, last) = (core.member(), core.last());
    // A leader without disk space for its first entry would fail when appending it.
    if !membership.is_voter(member) || !core.log().has_room(FIRST_ENTRY_BYTES) {
        return false;
    }
    let term = core.term() + 1;
    let asked = (Request::PreVote { term, last }, VOTE_TIMEOUT);
    let agrees = |reply: &Reply| matches!(reply, Reply::PreVote(true));
    poll::majority(core, &membership, BTreeSet::from([member]), asked, agrees).await
}

/// Whether this member would vote for `from`, whose log ends at `last`.
pub(crate) async fn would_vote(core: &Core, from: MemberId, last: Option<LogId>) -> bool {
    let has_leader = || {
        if core.is_leading() {
            core.has_quorum()
        } else {
            core.silence() < LEASE
        }
    };
    if has_leader() {
        return false;
    }
    let Some(vote_state) = core.vote_state().await else {
        return false;
    };
    // openraft rejects vote requests during its leader lease, so agreeing now would only start a futile election.
    let leased = vote_state.vote.committed && !vote_state.leading && vote_state.vote_age <= LEASE;
    // This member has just voted for a candidate other than `from`, possibly for itself, and that candidate may be about to win.
    let promised = vote_state.has_promised(from, VOTE_PROMISE_TIME);
    !leased && !promised && !has_leader() && last >= core.last()
}

/// Runs an election, unless this member's vote has changed from `before` or a leader has made contact. Returns whether it won, or
/// `None` if the core has stopped.
async fn elect(core: &Core, before: Vote) -> Option<bool> {
    let unchanged = |now: &VoteState| now.vote == before && core.silence() >= LEASE;
    if !core.elect_if(unchanged).await? {
        return Some(false);
    }
    let vote_state = core.vote_state().await?;
    if vote_state.leading {
        return Some(true);
    }
    let limit = core.clock().wait(VOTE_TIMEOUT);
    core.votes_are_in(vote_state.vote, limit).await;
    Some(core.vote_state().await?.leading)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Seeded;

    #[test]
    fn election_timeouts_cover_their_whole_range() {
        let random = Seeded::new(1, "elections");
        let drawn: BTreeSet<Duration> = (0..1_000)
            .map(|_| with_jitter(&random, (ELECTION_TIMEOUT, ELECTION_JITTER)))
            .collect();
        let (first, last) = (drawn.first().expect("many"), drawn.last().expect("many"));
        let (least, most) = (ELECTION_TIMEOUT, ELECTION_TIMEOUT + ELECTION_JITTER);
        let tenth = ELECTION_JITTER / 10;
        assert!((least..least + tenth).contains(first), "{first:?}");
        assert!((most - tenth..=most).contains(last), "{last:?}");
        assert!(drawn.len() > 900, "{}", drawn.len());
    }
}

//! Tests the leader's tracking of its quorum, retry delays and stuck replication streams.
//!
//! The *quorum clock* is the send time of the latest append that a majority has acknowledged. After one second without a quorum,
//! a leader is mute.

use futures_util::FutureExt as _;

use super::*;
use crate::clock::RuntimeClock;

const OURS: Vote = Vote {
    term: 3,
    node: 1,
    committed: true,
};

/// The state of leader 1, with these sets of voters. Two sets are a joint configuration.
fn peers(configurations: &[&[u64]]) -> Peers {
    let peers = Peers::new(MemberId(1), Arc::new(RuntimeClock::new(0)));
    let ids = |voters: &&[u64]| voters.iter().copied().map(MemberId).collect();
    peers.set_voters(configurations.iter().map(ids).collect());
    peers
}

async fn sleep_ms(millis: u64) {
    tokio::time::sleep(Duration::from_millis(millis)).await;
}

#[tokio::test(start_paused = true)]
async fn the_quorum_clock_is_a_majority_of_each_configuration() {
    let peers = peers(&[&[1, 2, 3], &[3, 4, 5]]);
    peers.record_election_start();
    let at = |millis| Duration::from_millis(millis);
    sleep_ms(500).await;
    for (peer, millis) in [(2, 100), (4, 200)] {
        peers.record_append_reply(MemberId(peer), OURS, at(millis), None);
    }
    assert_eq!(
        peers.quorum_clock(OURS),
        at(0),
        "the second set has no majority yet"
    );
    peers.record_append_reply(MemberId(3), OURS, at(300), None);
    assert_eq!(peers.quorum_clock(OURS), at(200));
    peers.record_append_reply(MemberId(4), OURS, at(150), None);
    assert_eq!(peers.quorum_clock(OURS), at(200), "a late answer");
    let next = Vote { term: 4, ..OURS };
    assert_eq!(peers.quorum_clock(next), at(0), "under another vote");
    peers.record_append_reply(MemberId(5), next, at(400), None);
    peers.record_append_reply(MemberId(2), OURS, at(450), None);
    assert_eq!(peers.quorum_clock(next), at(0));
    peers.record_append_reply(MemberId(3), next, at(400), None);
    assert_eq!(peers.quorum_clock(next), at(400));
}

#[tokio::test(start_paused = true)]
async fn without_a_quorum_a_leader_is_mute_until_one_answers_pings() {
    let peers = peers(&[&[1, 2, 3]]);
    assert!(!peers.is_mute(OURS), "a new leader is not mute");
    sleep_ms(1_000).await;
    assert!(!peers.is_mute(OURS));
    sleep_ms(1).await;
    assert!(peers.is_mute(OURS));
    let now = peers.now();
    peers.record_pong(MemberId(9), OURS, now);
    assert!(peers.is_mute(OURS), "member 9 is not a voter");
    peers.record_pong(MemberId(2), OURS, now);
    assert!(!peers.is_mute(OURS));
    assert_eq!(
        peers.quorum_clock(OURS),
        Duration::ZERO,
        "pings must not advance the quorum clock"
    );
    peers.record_append_reply(MemberId(3), OURS, now, Some(7));
    assert_eq!(peers.quorum_clock(OURS), now);
    assert_eq!(peers.matched(MemberId(3), OURS), Some(7));
    let before = Vote { term: 2, ..OURS };
    assert!(peers.is_mute(before), "an outdated vote is always mute");
}

#[tokio::test(start_paused = true)]
async fn an_unresponsive_peer_is_retried_ten_times_a_second() {
    let peers = peers(&[&[1, 2]]);
    let to = MemberId(2);
    assert!(peers.retry_delay(to).is_zero());
    peers.start_retry_delay(to);
    let mut tries = 0;
    for _ in 0..1_000 {
        if peers.retry_delay(to).is_zero() {
            tries += 1;
        }
        sleep_ms(1).await;
    }
    assert_eq!(tries, 9);
    peers.clear_retry_delay(to);
    assert!(peers.retry_delay(to).is_zero() && peers.retry_delay(to).is_zero());
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_asks_for_nothing_is_stuck() {
    let peers = peers(&[&[1, 2]]);
    let members = [1, 2, 3].map(MemberId);
    for _ in 0..STUCK_HEARTBEATS {
        peers.mark_active(MemberId(2), OURS);
        assert_eq!(peers.count_heartbeat(members.into_iter(), OURS), None);
    }
    assert_eq!(
        peers.count_heartbeat(members.into_iter(), OURS),
        Some(MemberId(3))
    );
}

#[tokio::test(start_paused = true)]
async fn the_answer_that_completes_a_quorum_ends_the_wait_for_it() {
    let peers = peers(&[&[1, 2, 3, 4, 5]]);
    sleep_ms(500).await;
    let received = Duration::from_millis(300);
    let mut waiting = std::pin::pin!(peers.quorum_clock_reaches(OURS, received));

    // Member 3 answers an older append, and member 6 is a learner.
    for (peer, millis) in [(2, 300), (3, 200), (6, 400)] {
        peers.record_append_reply(MemberId(peer), OURS, Duration::from_millis(millis), None);
        assert_eq!(waiting.as_mut().now_or_never(), None, "after {peer}");
    }
    peers.record_append_reply(MemberId(4), OURS, received, None);
    assert_eq!(waiting.now_or_never(), Some(()));
}

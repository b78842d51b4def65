//! Replication and elections among a few members, one fault at a time.
//!
//! `World::with_voters(seed, count)` starts a cluster with ids from 1, and `put(bytes)` commits a value of that size. `leader`
//! waits for a leader with a quorum. `wait_until_settled` waits until all running members have the same state, with every
//! committed value. These calls panic if they wait too long, so they are assertions too. `terms` is the set of the running
//! members' terms; if it is unchanged, nobody has started an election.

use std::time::Duration;

use tokio::time::Instant;

use super::super::budget::APPEND_BYTES;
use super::world::{Member, World, sleep_ms};
use crate::ids::MemberId;
use crate::link::messages::Request;
use crate::log::Vote;
use crate::random::{Random, Seeded};
use crate::simulation::seed_count;

const TIMEOUT: Duration = Duration::from_secs(4);

#[tokio::test(start_paused = true)]
async fn two_members_have_one_state() {
    let mut world = World::with_voters(1, 2).await;
    for _ in 0..20 {
        world.put(100).await;
    }
    world.wait_until_settled(TIMEOUT).await;
    let terms = world.terms();
    world.cut_off(2);
    sleep_ms(1_500).await;
    assert!(!world.member(1).core.has_quorum());
    assert!(!world.member(2).core.has_quorum());
    world.heal();
    world.put(100).await;
    world.wait_until_settled(TIMEOUT).await;
    assert_eq!(world.terms().len(), 1);
    assert!(world.terms() >= terms);
}

#[tokio::test(start_paused = true)]
async fn the_leader_is_killed_and_another_follows_within_two_seconds() {
    for seed in 0..seed_count(10) {
        let mut world = World::with_voters(seed, 3).await;
        world.set_delay(Duration::from_millis(2));
        for _ in 0..5 {
            world.put(100).await;
        }
        let leader = world.leader(TIMEOUT).await;
        world.kill(leader);
        let next = world.leader(Duration::from_secs(2)).await;
        assert_ne!(next, leader);
        world.put(100).await;
        world.start(leader).await;
        world.put(100).await;
        world.wait_until_settled(TIMEOUT).await;
    }
}

/// `elect_if` checks a precondition and then starts an election. If the member granted a vote in between, its election would take
/// a still higher term and compete with the candidate that it has just voted for.
#[tokio::test(start_paused = true)]
async fn no_vote_is_granted_between_the_check_and_the_election() {
    let mut world = World::with_voters(16, 3).await;
    world.put(100).await;
    let leader = world.leader(TIMEOUT).await;
    let follower = (1..=3).find(|id| *id != leader).expect("a follower");
    let other = (1..=3).rev().find(|id| *id != leader).expect("a follower");
    (1..=3).for_each(|id| world.cut_off(id));
    // A voter refuses votes for 900 ms after it has heard from its leader. Wait until it could grant one.
    sleep_ms(950).await;
    let core = world.member(follower).core.clone();
    let before = core.vote_state().await.expect("it runs").vote;
    let vote = Vote {
        term: before.term + 1,
        node: other,
        committed: false,
    };
    let last = core.last();
    let inbox = world.inbox(follower);
    // The vote request arrives right after the precondition is checked.
    let (began, reply) = tokio::join!(
        core.elect_if(|now| now.vote == before),
        inbox.serve(MemberId(other), Request::Vote { vote, last })
    );
    assert_eq!(began, Some(true));
    // Granting the vote first and starting the election afterwards would have raised the term by two.
    let now = core.vote_state().await.expect("it runs").vote;
    assert_eq!(now.term, before.term + 1, "{now:?} {reply:?}");
    let second_election = core.elect_if(|now| now.vote == before).await;
    assert_eq!(second_election, Some(false));
}

/// Partitions the leader, from one follower slightly later than from the rest. Returns the time until there is a new leader.
async fn cut_off_and_replaced(seed: u64, count: u64) -> Duration {
    let random = Seeded::new(seed, "cut off");
    let mut world = World::with_voters(seed, count).await;
    world.set_delay(Duration::from_micros(random.below(20_000)));
    let most = Duration::from_millis(random.below(40));
    for disk in world.disks.values() {
        disk.set_sync_time(Duration::ZERO, most);
    }
    for _ in 0..5 {
        world.put(100).await;
    }
    let leader = world.leader(TIMEOUT).await;
    sleep_ms(random.below(1_000)).await;
    let last = (1..=count).rev().find(|id| *id != leader).expect("several");
    for other in (1..=count).filter(|id| *id != leader) {
        world.cut_one_way(other, leader);
        if other == last {
            sleep_ms(random.below(300)).await;
        }
        world.cut_one_way(leader, other);
    }
    let began = Instant::now();
    let leads = |member: &&Member| member.id.0 != leader && member.core.has_quorum();
    while !world.members.values().any(|member| leads(&member)) {
        assert!(began.elapsed() < Duration::from_secs(10), "seed {seed}");
        sleep_ms(2).await;
    }
    let took = began.elapsed();
    world.put(100).await;
    took
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_is_cut_off_is_replaced_soon() {
    for count in [3, 5] {
        let mut longest = (Duration::ZERO, 0);
        for seed in 0..seed_count(25) {
            longest = longest.max((cut_off_and_replaced(seed, count).await, seed));
        }
        let (time, seed) = longest;
        println!("of {count} voters: {time:?} at most");
        assert!(time < Duration::from_millis(1_800), "seed {seed}: {time:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_voter_cut_off_and_healed_changes_no_term() {
    let mut world = World::with_voters(3, 3).await;
    let (leader, terms) = (world.leader(TIMEOUT).await, world.terms());
    let other = (1..=3).find(|id| *id != leader).expect("a follower");
    world.cut_off(other);
    for _ in 0..10 {
        world.put(1000).await;
        sleep_ms(500).await;
    }
    world.heal();
    world.put(100).await;
    world.wait_until_settled(TIMEOUT).await;
    assert_eq!(world.terms(), terms);
}

#[tokio::test(start_paused = true)]
async fn a_slow_disk_changes_no_term() {
    for millis in [150, 400] {
        let mut world = World::with_voters(4, 3).await;
        let (leader, terms) = (world.leader(TIMEOUT).await, world.terms());
        let slow = (1..=3).find(|id| *id != leader).expect("a follower");
        let time = Duration::from_millis(millis);
        world.disks[&MemberId(slow)].set_sync_time(time, time);
        for _ in 0..40 {
            world.put(40_000).await;
        }
        sleep_ms(3_000).await;
        world.wait_until_settled(Duration::from_secs(30)).await;
        assert_eq!(world.terms(), terms, "{millis} ms");
    }
}

/// A peer's *budget* is the size limit of one append to it, `APPEND_BYTES` at most. The leader lowers it so that the peer can
/// acknowledge each append within a heartbeat.
#[tokio::test(start_paused = true)]
async fn a_peer_with_a_slow_disk_is_sent_less_at_once() {
    for millis in [150, 400] {
        let mut world = World::with_voters(4, 3).await;
        let leader = world.leader(TIMEOUT).await;
        let slow = leader % 3 + 1;
        let fast = slow % 3 + 1;
        let time = Duration::from_millis(millis);
        world.disks[&MemberId(slow)].set_sync_time(time, time);
        world.set_delay(Duration::from_millis(2));
        for _ in 0..40 {
            world.put(40_000).await;
        }
        sleep_ms(3_000).await;
        let peers = world.member(leader).core.peers();
        assert!(peers.budget(MemberId(slow)) < APPEND_BYTES, "{millis} ms");
        assert_eq!(peers.budget(MemberId(fast)), APPEND_BYTES, "{millis} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn all_disks_are_slow_and_somebody_leads() {
    for millis in [150, 400] {
        let mut world = World::with_voters(5, 3).await;
        let time = Duration::from_millis(millis);
        world
            .disks
            .values()
            .for_each(|disk| disk.set_sync_time(time, time));
        world.put(100).await;
        let leader = world.leader(TIMEOUT).await;
        world.kill(leader);
        world.leader(Duration::from_secs(8)).await;
        world.put(100).await;
        let terms = world.terms();
        for _ in 0..10 {
            world.put(100_000).await;
        }
        assert_eq!(world.terms(), terms, "{millis} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_hears_nobody_goes_mute() {
    let mut world = World::with_voters(6, 3).await;
    world.put(100).await;
    let leader = world.leader(TIMEOUT).await;
    for other in (1..=3).filter(|id| *id != leader) {
        world.cut_one_way(other, leader);
    }
    sleep_ms(1_100).await;
    let next = world.leader(Duration::from_secs(4)).await;
    assert_ne!(next, leader);
    world.put(100).await;
    world.heal();
    world.put(100).await;
    world.wait_until_settled(TIMEOUT).await;
    assert_eq!(world.terms().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_total_partition_starts_no_election() {
    let mut world = World::with_voters(7, 3).await;
    world.put(100).await;
    let (leader, terms) = (world.leader(TIMEOUT).await, world.terms());
    (1..=3).for_each(|id| world.cut_off(id));
    sleep_ms(10_000).await;
    assert!(!world.member(leader).core.has_quorum());
    assert_eq!(world.terms(), terms, "nobody has tried to be elected");
    world.heal();
    world.put(100).await;
    world.wait_until_settled(TIMEOUT).await;
    assert_eq!(world.terms().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn five_voters_live_without_two() {
    let mut world = World::with_voters(8, 5).await;
    world.put(100).await;
    for _ in 0..2 {
        let leader = world.leader(TIMEOUT).await;
        world.kill(leader);
        world.leader(Duration::from_secs(3)).await;
        world.put(100).await;
    }
    let gone: Vec<_> = (1..=5).filter(|id| !world.is_running(*id)).collect();
    for id in gone {
        world.start(id).await;
    }
    world.put(100).await;
    world.wait_until_settled(TIMEOUT).await;
}

#[tokio::test(start_paused = true)]
async fn all_are_killed_and_elect_again() {
    let mut world = World::with_voters(9, 3).await;
    for _ in 0..5 {
        world.put(100).await;
        (1..=3).for_each(|id| world.kill(id));
        for id in 1..=3 {
            world.start(id).await;
        }
    }
    world.put(100).await;
    world.wait_until_settled(TIMEOUT).await;
}

#[tokio::test(start_paused = true)]
async fn a_paused_leader_is_replaced_and_follows() {
    let mut world = World::with_voters(10, 3).await;
    world.put(100).await;
    let leader = world.leader(TIMEOUT).await;
    world.member(leader).gate.close();
    sleep_ms(8_000).await;
    world.member(leader).gate.open();
    sleep_ms(1_000).await;
    assert_ne!(world.leader(TIMEOUT).await, leader);
    world.put(100).await;
    world.wait_until_settled(TIMEOUT).await;
}

#[tokio::test(start_paused = true)]
async fn a_dead_peer_is_tried_ten_times_a_second() {
    let mut world = World::with_voters(11, 3).await;
    world.put(100).await;
    let leader = world.leader(TIMEOUT).await;
    let dead = (1..=3).find(|id| *id != leader).expect("a follower");
    world.kill(dead);
    let before = world.undelivered(dead);
    for _ in 0..100 {
        world.put(100).await;
        sleep_ms(100).await;
    }
    let attempts = world.undelivered(dead) - before;
    assert!(attempts <= 101, "{attempts} in ten seconds");
    assert!(attempts >= 10, "{attempts} in ten seconds");
}

#[tokio::test(start_paused = true)]
async fn large_entries_are_cut_to_what_a_peer_takes() {
    let mut world = World::with_voters(12, 2).await;
    let leader = world.leader(TIMEOUT).await;
    world.start(3).await;
    for _ in 0..60 {
        world.put(60_000).await;
    }
    world.add_learner(leader, 3).await;
    world.wait_until_settled(TIMEOUT).await;
}

/// openraft replicates to each peer in a separate task, a *stream*, and does not notice if that task panics. The peer would
/// silently fall behind, so the leader stops itself when a stream has sent nothing for three seconds. `fatal` receives the reason
/// why a member has stopped.
#[tokio::test(start_paused = true)]
async fn a_stream_that_is_stuck_ends_the_leader() {
    let mut world = World::with_voters(13, 3).await;
    world.put(100).await;
    let leader = world.leader(TIMEOUT).await;
    let other = (1..=3).find(|id| *id != leader).expect("a follower");
    world.panic_when_sending_to(other);
    let fatal = &mut world
        .members
        .get_mut(&MemberId(leader))
        .expect("runs")
        .fatal;
    let fatal = tokio::time::timeout(Duration::from_secs(5), fatal).await;
    let fatal = fatal.expect("in time").expect("a result");
    assert!(fatal.reason.contains("stuck"), "{}", fatal.reason);
}

#[tokio::test(start_paused = true)]
async fn a_member_that_lost_its_log_is_barred() {
    let mut world = World::with_voters(14, 3).await;
    for _ in 0..10 {
        world.put(100).await;
    }
    world.wait_until_settled(TIMEOUT).await;
    let leader = world.leader(TIMEOUT).await;
    let other = (1..=3).find(|id| *id != leader).expect("a follower");
    world.kill(other);
    world.disks.remove(&MemberId(other));
    world.start(other).await;
    world.put(100).await;
    sleep_ms(2_000).await;
    assert!(world.member(leader).core.is_barred(MemberId(other)));
    assert!(
        world.member(other).core.last().is_none(),
        "nothing is sent to it"
    );
    world.put(100).await;
}

#[tokio::test(start_paused = true)]
async fn a_follower_without_space_holds_entries_back_and_stays_a_voter() {
    let mut world = World::with_voters(15, 3).await;
    world.put(100).await;
    let (leader, terms) = (world.leader(TIMEOUT).await, world.terms());
    let full = (1..=3).find(|id| *id != leader).expect("a follower");
    let disk = world.disks[&MemberId(full)].clone();
    // Log segments have 1 MiB here. The disk has room for two of them, but not for a third.
    disk.set_capacity_bytes(3 << 20);
    for _ in 0..60 {
        world.put(60_000).await;
    }
    sleep_ms(5_000).await;
    assert!(world.member(full).core.log().is_full());
    let state = world.member(full).core.machine().read().is_some();
    assert!(state, "its state must stay readable");
    // The member with the full disk still counts towards the quorum.
    let other = (1..=3).find(|id| *id != leader && *id != full);
    world.cut_off(other.expect("a follower"));
    sleep_ms(3_000).await;
    assert!(world.member(leader).core.has_quorum());
    disk.set_capacity_bytes(u64::MAX);
    world.heal();
    world.put(100).await;
    world.wait_until_settled(Duration::from_secs(10)).await;
    assert_eq!(world.terms(), terms);
}

/// The leader's core blocks on its disk and stops sending, so it is replaced as if it had crashed.
#[tokio::test(start_paused = true)]
async fn a_leader_whose_disk_hangs_is_replaced_and_follows() {
    let mut world = World::with_voters(17, 3).await;
    world.put(100).await;
    let leader = world.leader(TIMEOUT).await;
    let disk = world.disks[&MemberId(leader)].clone();
    let hang_time = Duration::from_secs(60);
    disk.set_sync_time(hang_time, hang_time);
    // It keeps leading until this write blocks it. The next leader appends the write again.
    let began = Instant::now();
    world.put(100).await;
    assert!(began.elapsed() < TIMEOUT, "{:?}", began.elapsed());
    let next = world.leader(TIMEOUT).await;
    assert_ne!(next, leader);
    assert!(!world.member(leader).core.has_quorum());
    disk.set_sync_time(Duration::ZERO, Duration::ZERO);
    sleep_ms(60_000).await;
    world.put(100).await;
    world.wait_until_settled(TIMEOUT).await;
}

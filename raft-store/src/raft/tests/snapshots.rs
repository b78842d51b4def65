//! Tests that members receive a snapshot if the log entries that they need are gone.
//!
//! A member deletes (*purges*) old log entries once a snapshot that covers them is published. A member that installs a snapshot
//! also counts the entries in it as purged.
//!
//! `World` is a simulated cluster whose members have ids from 1. `begin(count)` starts it, and `put(bytes)` commits a value of
//! that size. `chunks()` counts the pieces of snapshots that the network has delivered. The cluster has *settled* when all
//! running members have the same state, including every acknowledged write.

use std::time::Duration;

use bytes::Bytes;

use super::super::types::{StoredMembership, encode_meta, from_log_id};
use super::world::{LEADER, VOTE, World, sleep_ms};
use crate::ids::MemberId;
use crate::limits::{SNAPSHOT_BYTES_PER_SECOND, SNAPSHOT_CHUNK_BYTES};
use crate::link::messages::{Reply, Request};
use crate::log::LogId;

const TIMEOUT: Duration = Duration::from_secs(6);

/// A cluster that takes a snapshot every 20 KB, and keeps almost no log for lagging peers.
async fn compacting_cluster(seed: u64, count: u64) -> World {
    let mut world = World::new(seed);
    world.settings.snapshot_log_bytes = 20_000;
    world.settings.snapshot_check = Duration::from_millis(50);
    world.settings.log_keep_bytes = 1_000;
    world.begin(count).await;
    world
}

/// The index of the last entry that a member has purged from its log, or 0 if it has purged none.
fn purged_index(world: &World, id: u64) -> u64 {
    let state = world.member(id).core.log().log_state();
    state.purged.map_or(0, |id| id.index)
}

async fn fill(world: &mut World, puts: usize, bytes: usize) {
    for _ in 0..puts {
        world.put(bytes).await;
        sleep_ms(20).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_member_gets_a_snapshot() {
    for (seed, bytes) in [(1, 2_000), (2, 60_000)] {
        let mut world = compacting_cluster(seed, 1).await;
        fill(&mut world, 60, bytes).await;
        assert!(purged_index(&world, 1) > 10);
        world.start(2).await;
        world.add_learner(1, 2).await;
        world.wait_until_settled(TIMEOUT).await;
        assert!(purged_index(&world, 2) > 10, "it came as a snapshot");
        world.set_voters(1, [1, 2]).await;
        fill(&mut world, 10, bytes).await;
        world.wait_until_settled(TIMEOUT).await;
        world.kill(2);
        world.start(2).await;
        fill(&mut world, 1, bytes).await;
        world.wait_until_settled(TIMEOUT).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_was_away_gets_a_snapshot_while_others_go_on() {
    let mut world = compacting_cluster(3, 3).await;
    fill(&mut world, 5, 2_000).await;
    let (leader, terms) = (world.leader(TIMEOUT).await, world.terms());
    let away = (1..=3).find(|id| *id != leader).expect("a follower");
    world.cut_off(away);
    fill(&mut world, 60, 2_000).await;
    // The leader stops keeping entries for a member that has been silent for 10 seconds (`MAX_SILENCE`).
    sleep_ms(11_000).await;
    fill(&mut world, 60, 2_000).await;
    world.heal();
    fill(&mut world, 100, 2_000).await;
    world.wait_until_settled(TIMEOUT).await;
    // The terms are unchanged, so neither the absence nor the return has caused an election.
    assert_eq!(world.terms(), terms);
    assert!(purged_index(&world, away) > 60);
}

#[tokio::test(start_paused = true)]
async fn a_transfer_goes_on_where_it_was_cut() {
    for delay_ms in [20, 60, 100, 140] {
        let mut world = compacting_cluster(4, 1).await;
        fill(&mut world, 120, 60_000).await;
        world.start(2).await;
        world.set_delay(Duration::from_millis(5));
        world.add_learner(1, 2).await;
        sleep_ms(delay_ms).await;
        world.cut_off(2);
        sleep_ms(2_000).await;
        world.heal();
        world.wait_until_settled(TIMEOUT).await;
        let chunks = world.chunks();
        // The snapshot has about 28 chunks of 256 KiB, so few of them were sent twice.
        assert!((28..40).contains(&chunks), "{chunks} chunks of 7 MB");
    }
}

/// A chunk with a wrong checksum is not written, and the reply requests it again.
#[tokio::test(start_paused = true)]
async fn a_chunk_that_came_damaged_is_asked_for_again() {
    // Only member 2 runs. The test plays its leader, with the made-up `LEADER` and `VOTE`, by passing requests straight to the
    // member's request handler (`inbox`). The member replies with the number of the snapshot's bytes that it has.
    let mut world = World::new(8);
    world.start(2).await;
    let inbox = world.inbox(2);
    let vote = VOTE;
    let last = LogId {
        term: VOTE.term,
        node: LEADER.0,
        index: 9,
    };
    let meta = encode_meta(Some(from_log_id(last)), &StoredMembership::default());
    let (id, meta) = ([7; 32], meta.expect("it fits").into());
    let offer = Request::SnapshotOffer {
        vote,
        id,
        bytes: 100,
        meta,
    };
    let begins = inbox.serve(LEADER, offer).await;
    assert_eq!(begins, Reply::SnapshotHave { offset: 0 });
    let bytes = Bytes::from_static(b"not what was sent");
    let chunk = |crc| Request::SnapshotChunk {
        vote,
        id,
        offset: 0,
        crc,
        chunk: bytes.clone(),
    };
    let crc = crc32c::crc32c(&bytes);
    let damaged = inbox.serve(LEADER, chunk(crc ^ 1)).await;
    assert_eq!(damaged, Reply::SnapshotHave { offset: 0 });
    let whole = inbox.serve(LEADER, chunk(crc)).await;
    let offset = bytes.len() as u64;
    assert_eq!(whole, Reply::SnapshotHave { offset });
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_is_sent_no_faster_than_its_rate() {
    let mut world = compacting_cluster(7, 1).await;
    fill(&mut world, 120, 60_000).await;
    world.start(2).await;
    world.set_delay(Duration::ZERO);
    world.add_learner(1, 2).await;
    while world.chunks() == 0 {
        sleep_ms(1).await;
    }
    let begun = world.chunks();
    sleep_ms(50).await;
    let sent = world.chunks() - begun;
    let rate = SNAPSHOT_BYTES_PER_SECOND / SNAPSHOT_CHUNK_BYTES as u64;
    // `rate` is in chunks per second, and 50 ms is a twentieth of a second. Two more chunks are tolerated.
    let most = rate / 20 + 2;
    assert!(
        (most / 2..=most).contains(&sent),
        "{sent} chunks, at most {most}"
    );
    world.wait_until_settled(TIMEOUT).await;
}

#[tokio::test(start_paused = true)]
async fn a_receiver_is_killed_at_any_time() {
    for delay_ms in (0..300).step_by(10) {
        let mut world = compacting_cluster(5, 1).await;
        fill(&mut world, 40, 60_000).await;
        world.start(2).await;
        let time = Duration::from_millis(3);
        world.disks[&MemberId(2)].set_sync_time(time, time);
        world.set_delay(Duration::from_millis(2));
        world.add_learner(1, 2).await;
        sleep_ms(delay_ms).await;
        world.kill(2);
        sleep_ms(100).await;
        world.start(2).await;
        fill(&mut world, 2, 2_000).await;
        world.wait_until_settled(TIMEOUT).await;
    }
}

#[tokio::test(start_paused = true)]
async fn entries_that_a_slow_peer_needs_are_retained() {
    // Unlike in `compacting_cluster`, `log_keep_bytes` has its large default, so the leader may keep all that the peer needs.
    let mut world = World::new(6);
    world.settings.snapshot_log_bytes = 20_000;
    world.settings.snapshot_check = Duration::from_millis(50);
    world.begin(3).await;
    world.put(100).await;
    let leader = world.leader(TIMEOUT).await;
    let slow = (1..=3).find(|id| *id != leader).expect("a follower");
    let time = Duration::from_millis(500);
    world.disks[&MemberId(slow)].set_sync_time(time, time);
    for _ in 0..200 {
        world.put(2_000).await;
        sleep_ms(5).await;
    }
    let published = world.member(leader).core.snapshots().published();
    let published = published.expect("many were built").index;
    let last_index = world.member(slow).core.last().expect("entries").index;
    assert!(
        last_index < published,
        "it is behind: {last_index}, {published}"
    );
    assert!(purged_index(&world, leader) <= last_index);
    world.wait_until_settled(TIMEOUT * 4).await;
    assert_eq!(world.chunks(), 0, "nobody was sent a snapshot");
    // The peer has caught up, so the leader now purges the entries that it had kept.
    fill(&mut world, 30, 2_000).await;
    sleep_ms(2_000).await;
    assert!(purged_index(&world, leader) >= published);
}

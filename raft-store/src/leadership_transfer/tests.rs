//! Tests leadership transfers under load, and with each participant killed at each stage.
//!
//! `Fabric` is the simulated network. The first member founds the cluster, and is its first leader. `cluster` takes each
//! voter's clock drift in parts per million. In `put(key, false, timeout)`, `false` means that the key has no owner.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::HandOverError;
use crate::error::Error;
use crate::ids::MemberId;
use crate::simulation::seed_count;
use crate::test_cluster::{Fabric, Member, cluster, leader};

const TIMEOUT: Duration = Duration::from_secs(2);

fn ms(time: u64) -> Duration {
    Duration::from_millis(time)
}

fn deadline() -> Instant {
    Instant::now() + TIMEOUT
}

/// Writes new keys at `member` until `running` is cleared. Returns the acknowledged keys.
async fn write_keys(member: &Member, running: &Cell<bool>) -> BTreeSet<String> {
    let mut put = BTreeSet::new();
    for number in 0.. {
        if !running.get() {
            break;
        }
        let key = format!("{}/{number}", member.id);
        match member.put(&key, false, ms(500)).await {
            Ok(()) => drop(put.insert(key)),
            Err(_) => tokio::time::sleep(ms(10)).await,
        }
        tokio::time::sleep(ms(10)).await;
    }
    put
}

fn has_keys(member: &Member, keys: &BTreeSet<String>) -> bool {
    let state = member.core.machine().read().expect("open");
    keys.iter().all(|key| state.get(key.as_bytes()).is_some())
}

/// Three voters, whose clocks run 1% fast, exactly and 1% slow.
async fn three_members(fabric: &Fabric) -> Vec<Member> {
    let members = cluster(fabric, &[10_000, 0, -10_000]).await;
    tokio::time::sleep(TIMEOUT).await;
    members
}

#[tokio::test(start_paused = true)]
async fn leadership_moves_at_once_and_back() {
    let fabric = Fabric::default();
    let members = three_members(&fabric).await;
    let running = Cell::new(true);
    let moves = async {
        for (from, to) in [(0, 2), (2, 1), (1, 0), (0, 1)] {
            tokio::time::sleep(ms(333)).await;
            let (began, term) = (Instant::now(), members[from].core.leadership().term);
            let to = members[to].id;
            let new_leader = members[from].hand_over.run(Some(to), deadline()).await;
            assert_eq!(new_leader, Ok(to));
            let took = began.elapsed();
            assert!(took < ms(50), "{took:?}");
            assert_eq!(members[from].core.leadership().term, term + 1);
            let from_old_leader = members[from].hand_over.run(None, deadline()).await;
            assert_eq!(from_old_leader, Err(HandOverError::NotLeading));
        }
        tokio::time::sleep(ms(333)).await;
        running.set(false);
    };
    let (first, second, third, ()) = tokio::join!(
        write_keys(&members[0], &running),
        write_keys(&members[1], &running),
        write_keys(&members[2], &running),
        moves
    );
    // The followers learn of the last commit with the next heartbeat.
    tokio::time::sleep(ms(500)).await;
    for keys in [&first, &second, &third] {
        assert!(keys.len() > 50, "{}", keys.len());
        assert!(members.iter().all(|member| has_keys(member, keys)));
    }
    assert!(members.iter().all(|member| member.lease().is_held()));
}

#[tokio::test(start_paused = true)]
async fn the_leader_keeps_leading_if_a_transfer_fails() {
    let fabric = Fabric::default();
    let members = three_members(&fabric).await;
    let founder = &members[0];
    let to_unknown = founder.hand_over.run(Some(MemberId(9)), deadline()).await;
    assert_eq!(to_unknown, Err(HandOverError::NoTarget));
    let to_itself = founder.hand_over.run(Some(founder.id), deadline()).await;
    assert_eq!(to_itself, Err(HandOverError::NoTarget));
    // The target is unreachable, so it never catches up.
    fabric.cut(founder.id, members[2].id);
    founder
        .put("more", false, ms(500))
        .await
        .expect("two of three voters are a quorum");
    let (behind, concurrent) = tokio::join!(
        founder.hand_over.run(Some(members[2].id), deadline()),
        founder.hand_over.run(Some(members[1].id), deadline())
    );
    assert_eq!(behind, Err(HandOverError::Behind));
    assert_eq!(concurrent, Err(HandOverError::UnderWay));
    assert!(founder.core.is_leading());
    founder
        .put("after", false, ms(500))
        .await
        .expect("it is still the leader");
    fabric.heal();
    // Start a voter change that cannot complete.
    fabric.cut_off(founder.id);
    let change = founder
        .core
        .replace_voters(BTreeSet::from([founder.id, members[1].id]));
    let joint = async {
        tokio::time::sleep(ms(100)).await;
        founder.hand_over.run(None, deadline()).await
    };
    tokio::select! {
        biased;
        changed = change => panic!("{changed:?}"),
        joint = joint => assert_eq!(joint, Err(HandOverError::Joint)),
    }
}

#[tokio::test(start_paused = true)]
async fn a_drained_member_leads_no_more_and_takes_nothing_new() {
    let fabric = Fabric::default();
    let members = three_members(&fabric).await;
    let founder = &members[0];
    let (put, drained) = tokio::join!(
        founder.put("last", false, ms(500)),
        founder.hand_over.drain(&founder.waiters, deadline())
    );
    put.expect("a write in flight completes");
    drained.expect("another voter takes over");
    assert!(!founder.core.is_leading());
    let refused = founder.put("more", false, ms(500)).await;
    assert!(matches!(refused, Err(Error::Draining)), "{refused:?}");
    assert!(leader(&members).is_some());
    let alone = Fabric::default();
    let members = cluster(&alone, &[0]).await;
    let drained = members[0].hand_over.drain(&members[0].waiters, deadline());
    drained
        .await
        .expect("a sole voter drains without a transfer");
}

/// Kills `victim` (0: the leader, 1: the target, 2: the third member) at the time `after` into a transfer.
async fn kill_during_transfer(victim: usize, after: Duration) {
    let fabric = Fabric::default();
    let members = three_members(&fabric).await;
    let running = Cell::new(true);
    let kill = async {
        tokio::time::sleep(ms(100)).await;
        let handing = members[0].hand_over.run(Some(members[1].id), deadline());
        let killing = async {
            tokio::time::sleep(after).await;
            members[victim].kill();
        };
        let _ = tokio::join!(handing, killing);
        // The survivors must be able to commit within four seconds.
        tokio::time::sleep(ms(4_000)).await;
        running.set(false);
    };
    let (first, second, third, ()) = tokio::join!(
        write_keys(&members[0], &running),
        write_keys(&members[1], &running),
        write_keys(&members[2], &running),
        kill
    );
    let acknowledged = [first, second, third];
    for (at, member) in members.iter().enumerate().filter(|(at, _)| *at != victim) {
        let context = format!("member {at} after {victim} was killed at {after:?}");
        let put = member.put("end", false, ms(500)).await;
        tokio::time::sleep(ms(500)).await;
        put.unwrap_or_else(|error| panic!("{context}: {error}"));
        assert!(member.lease().is_held(), "{context}");
        assert!(
            acknowledged.iter().all(|keys| has_keys(member, keys)),
            "{context}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_cluster_survives_any_crash_during_a_transfer() {
    // A short test run has one round: it tries each delay once, and rotates the victim.
    for round in 0..seed_count(3) {
        for after in 0..7 {
            let victim = ((round + after) % 3) as usize;
            kill_during_transfer(victim, Duration::from_micros(1000 * after + 500)).await;
        }
    }
}

//! Leases in a cluster: no run holds its lease after others have declared it dead.
//!
//! A lease lasts 6 s: its holder stops using it after 5.5 s, and the leader declares the run dead after 6.5 s. If a run has a
//! failure timeout and its renewals are that late, its lease is at first only `Suspended`: the run must not use it, but holds it
//! again if a renewal is granted within the normal lease time. Otherwise it is `Lost` for good.
//!
//! `Fabric` is the simulated network, and closing a member's `gate` pauses it like SIGSTOP. `members[0]` has id 1, and is the
//! first leader. The flag in `put(key, flag, timeout)` makes the writing run the key's owner. Tests that loop over `wait` inject
//! their fault at different times between two renewals.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Lease;
use crate::entry::InternalCommand;
use crate::error::Error;
use crate::ids::MemberId;
use crate::link::messages::Renewed;
use crate::random::{Random, Seeded};
use crate::simulation::seed_count;
use crate::test_cluster::{Fabric, Member, cluster, disk, leader};

const CHECK_INTERVAL_MS: u64 = 20;

fn ms(time: u64) -> Duration {
    Duration::from_millis(time)
}

fn live_members(member: &Member) -> BTreeSet<u64> {
    let state = member.core.machine().read().expect("open");
    let rows = state.members().iter().filter(|(_, row)| row.live);
    rows.map(|(id, _)| id.0).collect()
}

/// Asserts that no member considers a lease holder dead.
fn assert_exclusive(members: &[Member]) {
    for holder in members.iter().filter(|member| member.lease().is_held()) {
        let run = holder.waiters.incarnation().expect("it holds a lease");
        for other in members {
            let Some(state) = other.core.machine().read() else {
                continue;
            };
            // `run.0` is the log index of the run's registration. The state keeps a window of recent results for each live run. A
            // member that has applied the registration and has no such window therefore considers the run dead.
            let dead = state.applied() >= run.0 && state.window(run).is_none();
            assert!(
                !dead,
                "{} holds the lease of a run that {} knows dead",
                holder.id, other.id
            );
        }
    }
}

/// Lets time pass, and keeps checking [`assert_exclusive`].
async fn run_for_ms(members: &[Member], millis: u64) {
    for _ in 0..millis / CHECK_INTERVAL_MS {
        tokio::time::sleep(ms(CHECK_INTERVAL_MS)).await;
        assert_exclusive(members);
    }
}

/// Starts a cluster whose members hold their leases. `rates` has each member's clock drift in parts per million.
async fn cluster_with_leases(fabric: &Fabric, rates: &[i32]) -> Vec<Member> {
    let members = cluster(fabric, rates).await;
    run_for_ms(&members, 2_000).await;
    for member in &members {
        let state = (member.core.leadership(), member.lease().state());
        assert!(member.lease().is_held(), "{} {state:?}", member.id);
    }
    members
}

async fn three_members(fabric: &Fabric) -> Vec<Member> {
    cluster_with_leases(fabric, &[10_000, 0, -10_000]).await
}

#[tokio::test(start_paused = true)]
async fn all_hold_their_leases() {
    let fabric = Fabric::default();
    let members = three_members(&fabric).await;
    for _ in 0..600 {
        run_for_ms(&members, 100).await;
        for member in &members {
            assert!(member.lease().is_held(), "{}", member.id);
        }
    }
    assert_eq!(live_members(&members[0]), BTreeSet::from([1, 2, 3]));
}

#[tokio::test(start_paused = true)]
async fn a_killed_leader_costs_nobody_a_lease() {
    for wait in [0, 400, 800, 1200] {
        let fabric = Fabric::default();
        let members = three_members(&fabric).await;
        run_for_ms(&members, 10_000 + wait).await;
        members[0].kill();
        let mut dead_at = None;
        for step in 0..200 {
            run_for_ms(&members[1..], 60).await;
            for member in &members[1..] {
                assert!(member.lease().is_held(), "{} after {step}", member.id);
            }
            if dead_at.is_none() && live_members(&members[1]) == BTreeSet::from([2, 3]) {
                dead_at = Some(step * 60);
            }
        }
        assert!(leader(&members[1..]).is_some());
        let dead_at = dead_at.expect("the killed one is dead");
        assert!((6_400..9_500).contains(&dead_at), "after {dead_at} ms");
    }
}

/// Pauses a member for longer than a lease, and checks that it loses the lease and is declared dead.
async fn pause_until_dead(victim: usize) -> Vec<Member> {
    let fabric = Fabric::default();
    let members = three_members(&fabric).await;
    run_for_ms(&members, 3_000).await;
    let lease = members[victim].lease();
    members[victim].gate.close();
    run_for_ms(&members, 3_500).await;
    assert!(lease.is_held(), "the lease expired too early");
    run_for_ms(&members, 2_500).await;
    // The member is still paused, but would see the lost lease as soon as it resumed.
    assert_eq!(lease.state(), Lease::Lost);
    run_for_ms(&members, 4_000).await;
    members[victim].gate.open();
    assert_eq!(lease.state(), Lease::Lost);
    run_for_ms(&members, 3_000).await;
    assert_eq!(lease.state(), Lease::Lost, "a lost lease must stay lost");
    for (at, member) in members.iter().enumerate() {
        assert_eq!(member.lease().is_held(), at != victim);
        let others = (1..=3).filter(|id| *id != victim as u64 + 1);
        assert_eq!(live_members(member), others.collect());
    }
    members
}

#[tokio::test(start_paused = true)]
async fn a_stopped_holder_has_lost_its_lease_before_others_act() {
    let members = pause_until_dead(2).await;
    let put = members[2].put("key", true, ms(1000)).await;
    assert!(matches!(put, Err(Error::Dead)), "{put:?}");
    let run = members[2].waiters.incarnation().expect("registered");
    let renewed = members[0].leases.renewed(MemberId(3), run).await;
    assert_eq!(renewed, Renewed::Lost);
    let foreign = members[0].leases.renewed(MemberId(2), run).await;
    assert_eq!(foreign, Renewed::Lost, "the run belongs to another member");
}

#[tokio::test(start_paused = true)]
async fn a_run_that_is_declared_dead_sees_it_at_once() {
    let fabric = Fabric::default();
    let members = three_members(&fabric).await;
    let run = members[2].waiters.incarnation().expect("registered");
    let lease = members[2].lease();
    assert!(lease.is_held());
    // Declare it dead directly, while its lease is still valid.
    let asked = members[0].queue.command(InternalCommand::Dead(run));
    asked.expect("there is room");
    tokio::time::timeout(ms(500), lease.lost())
        .await
        .expect("the next heartbeat reports it");
    assert_eq!(lease.state(), Lease::Lost);
    // A dead run cannot begin another write.
    let refused = members[2].waiters.begin(1).err();
    assert!(matches!(refused, Some(Error::Dead)), "{refused:?}");
    run_for_ms(&members, 10_000).await;
    assert_eq!(lease.state(), Lease::Lost);
}

#[tokio::test(start_paused = true)]
async fn a_stopped_leader_has_lost_its_lease_before_others_act() {
    let members = pause_until_dead(0).await;
    assert!(leader(&members[1..]).is_some());
}

#[tokio::test(start_paused = true)]
async fn a_pause_of_all_that_is_shorter_than_a_lease_costs_nobody_one() {
    let fabric = Fabric::default();
    let members = three_members(&fabric).await;
    for member in &members {
        member.gate.close();
    }
    run_for_ms(&members, 3_000).await;
    for member in &members {
        member.gate.open();
    }
    run_for_ms(&members, 20_000).await;
    assert_eq!(live_members(&members[0]), BTreeSet::from([1, 2, 3]));
    assert!(members.iter().all(|member| member.lease().is_held()));
}

#[tokio::test(start_paused = true)]
async fn a_leader_without_a_majority_grants_nothing() {
    let fabric = Fabric::default();
    let members = cluster_with_leases(&fabric, &[10_000, -10_000, 0, 0, -10_000]).await;
    run_for_ms(&members, 5_000).await;
    for minority in 1..=2 {
        for majority in 3..=5 {
            fabric.cut(MemberId(minority), MemberId(majority));
            fabric.cut(MemberId(majority), MemberId(minority));
        }
    }
    run_for_ms(&members, 6_000).await;
    assert_eq!(members[0].lease().state(), Lease::Lost);
    assert_eq!(members[1].lease().state(), Lease::Lost);
    run_for_ms(&members, 6_000).await;
    for member in &members[2..] {
        assert!(member.lease().is_held(), "{}", member.id);
        assert_eq!(live_members(member), BTreeSet::from([3, 4, 5]));
    }
    assert_eq!(
        live_members(&members[0]).len(),
        5,
        "the minority cannot learn of the deaths"
    );
    fabric.heal();
    run_for_ms(&members, 5_000).await;
    assert_eq!(live_members(&members[0]), BTreeSet::from([3, 4, 5]));
    assert!(!members[0].lease().is_held());
}

#[tokio::test(start_paused = true)]
async fn leases_stay_exclusive_in_a_one_way_partition() {
    for cannot_receive in [true, false] {
        let fabric = Fabric::default();
        let members = three_members(&fabric).await;
        let (leader, holder) = (MemberId(1), MemberId(3));
        if cannot_receive {
            fabric.cut(leader, holder);
        } else {
            fabric.cut(holder, leader);
        }
        run_for_ms(&members, 20_000).await;
        // The member holds its lease exactly if the others consider it live.
        let held = members[2].lease().is_held();
        let known = live_members(&members[1]).contains(&3);
        assert_eq!(held, known);
    }
}

/// Restarts the members that have lost their lease, and returns their number.
async fn restart_lost(fabric: &Fabric, members: &mut [Member], rates: &[i32]) -> usize {
    let mut lost = 0;
    for (member, rate_ppm) in members.iter_mut().zip(rates) {
        if member.lease().state() == Lease::Lost {
            lost += 1;
            let disk = member.kill();
            *member = Member::open(fabric, member.id.0, disk, *rate_ppm).await;
        }
    }
    lost
}

/// Randomly pauses, partitions and restarts members. A member that loses its lease restarts, as a daemon would. Returns the
/// numbers of lost leases and of terms.
async fn random_faults(seed: u64) -> (usize, usize) {
    let random = Seeded::new(seed, "faults");
    let fabric = Fabric::default();
    // Three or five members, each with a clock that is exact, 1% slow or 1% fast.
    let rates: Vec<_> = (0..3 + 2 * random.below(2))
        .map(|_| (random.below(3) as i32 - 1) * 10_000)
        .collect();
    // With every second seed, some members have a failure timeout, and the others do not.
    if seed % 2 == 1 {
        for (id, time) in [(1, 3_000), (2, 2_000), (4, 5_000)] {
            fabric.set_failure_timeout(MemberId(id), ms(time));
        }
    }
    let mut members = cluster(&fabric, &rates).await;
    let (mut lost, mut terms) = (0, BTreeSet::new());
    for _ in 0..20 {
        let at = random.below(members.len() as u64) as usize;
        let member = &members[at];
        let other = members[random.below(members.len() as u64) as usize].id;
        match random.below(6) {
            0 => member.gate.close(),
            1 => fabric.cut_off(member.id),
            2 => fabric.cut(member.id, other),
            3 => {
                let disk = member.kill();
                members[at] = Member::open(&fabric, at as u64 + 1, disk, rates[at]).await;
            }
            _ => {}
        }
        run_for_ms(&members, random.below(9_000)).await;
        fabric.heal();
        members.iter().for_each(|member| member.gate.open());
        let seen = members.iter().map(|member| member.core.leadership().term);
        terms.extend(seen);
        lost += restart_lost(&fabric, &mut members, &rates).await;
        run_for_ms(&members, random.below(4_000)).await;
    }
    // Restart the members that lost their lease to the last fault.
    run_for_ms(&members, 10_000).await;
    restart_lost(&fabric, &mut members, &rates).await;
    run_for_ms(&members, 10_000).await;
    for member in &members {
        assert!(member.lease().is_held(), "seed {seed}: {}", member.id);
        assert_eq!(live_members(member).len(), members.len(), "seed {seed}");
    }
    (lost, terms.len())
}

#[tokio::test(start_paused = true)]
async fn leases_are_exclusive_whatever_happens() {
    let (mut lost, mut terms) = (0, 0);
    let seeds = seed_count(16);
    for seed in 0..seeds {
        let (more, seen) = random_faults(seed).await;
        lost += more as u64;
        terms += seen as u64;
    }
    // `run_for_ms` has checked exclusivity. This only ensures that the faults were severe enough to test it.
    assert!(
        lost >= seeds && terms >= 2 * seeds,
        "{lost} lost, {terms} terms"
    );
}

#[tokio::test(start_paused = true)]
async fn a_run_that_catches_up_for_long_is_not_declared_dead() {
    let fabric = Fabric::default();
    let members = three_members(&fabric).await;
    for number in 0..1_500 {
        let key = format!("key/{number}");
        let put = members[0].put(&key, false, ms(500)).await;
        put.expect("written");
    }
    let slow = disk(4);
    slow.set_sync_time(ms(500), ms(500));
    let joins = Member::open(&fabric, 4, slow, 0).await;
    let began = tokio::time::Instant::now();
    let leader = &members[0].core;
    leader.add_learner(joins.id).await.expect("a learner");
    let run = tokio::time::timeout(ms(60_000), joins.waiters.run());
    run.await.expect("it is registered");
    assert!(began.elapsed() > ms(9_000), "{:?}", began.elapsed());
    run_for_ms(&members, 3_000).await;
    assert!(joins.lease().is_held());
    assert_eq!(live_members(&members[0]), BTreeSet::from([1, 2, 3, 4]));
}

/// Starts three members with a failure timeout of three seconds, and runs them for `wait` milliseconds.
async fn with_failure_timeout(fabric: &Fabric, wait: u64) -> Vec<Member> {
    for id in 1..=3 {
        fabric.set_failure_timeout(MemberId(id), ms(3_000));
    }
    let members = three_members(fabric).await;
    run_for_ms(&members, wait).await;
    members
}

async fn assert_all_live_on(members: &[Member], what: &str) {
    run_for_ms(members, 10_000).await;
    for member in members {
        assert!(member.lease().is_held(), "{what}: {}", member.id);
        assert_eq!(live_members(member).len(), 3, "{what}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stopped_member_is_dead_after_its_failure_timeout() {
    for wait in [0, 140, 280, 420] {
        // The leader (0) is declared dead later than a follower (2), because an election comes first.
        for (victim, earliest_ms, latest_ms) in [(2, 2_400, 3_300), (0, 2_900, 4_000)] {
            let fabric = Fabric::default();
            let members = with_failure_timeout(&fabric, wait).await;
            members[victim].gate.close();
            run_for_ms(&members, earliest_ms).await;
            assert_eq!(live_members(&members[1]).len(), 3, "{victim} after {wait}");
            run_for_ms(&members, latest_ms - earliest_ms).await;
            assert_eq!(live_members(&members[1]).len(), 2, "{victim} after {wait}");
            assert!(members[1].lease().is_held());
            members[victim].gate.open();
            run_for_ms(&members, 1_000).await;
            assert_eq!(members[victim].lease().state(), Lease::Lost);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_run_without_a_failure_timeout_keeps_its_whole_lease() {
    let fabric = Fabric::default();
    let mut members = with_failure_timeout(&fabric, 0).await;
    // A failure timeout of a whole lease is the same as none. The member restarts without one, as after a downgrade, and must
    // then survive a pause that exceeds the timeout of its previous run.
    fabric.set_failure_timeout(MemberId(3), crate::limits::LEASE);
    let disk = members[2].kill();
    members[2] = Member::open(&fabric, 3, disk, 0).await;
    members[2].registered().await;
    run_for_ms(&members, 2_000).await;
    members[2].gate.close();
    run_for_ms(&members, 3_500).await;
    members[2].gate.open();
    assert_all_live_on(&members, "stopped").await;
}

#[tokio::test(start_paused = true)]
async fn a_brief_outage_of_all_members_only_suspends_leases() {
    for wait in [0, 140, 280, 420] {
        for is_network in [true, false] {
            let fabric = Fabric::default();
            let members = with_failure_timeout(&fabric, wait).await;
            for member in &members {
                if is_network {
                    fabric.cut_off(member.id);
                } else {
                    member.gate.close();
                }
            }
            run_for_ms(&members, 3_200).await;
            let state = members[1].lease().state();
            assert!(matches!(state, Lease::Suspended { .. }), "{state:?}");
            fabric.heal();
            members.iter().for_each(|member| member.gate.open());
            assert_all_live_on(&members, &format!("network {is_network}, {wait}")).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_disk_that_is_slower_than_the_failure_timeout_ends_no_run() {
    for victim in [0, 2] {
        let fabric = Fabric::default();
        let members = with_failure_timeout(&fabric, 0).await;
        members[victim].disk.set_sync_time(ms(4_500), ms(4_500));
        // The write is only there to cause a sync.
        let _ = members[1].put("key", false, ms(100)).await;
        members[victim].disk.set_sync_time(ms(1), ms(1));
        assert_all_live_on(&members, &format!("disk of {victim}")).await;
    }
}

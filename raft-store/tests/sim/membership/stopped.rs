//! Scripts with late messages, old backups, slow members and floods of calls.
//!
//! `script!(name, members, seeds)` declares a test that runs `run::name` on a simulated cluster (`World`) of up to
//! `members` members, once per seed. `trace.violated` fails the test. `wait_for_members(label, voters, members)` waits
//! for that number of voters among exactly those members. The flag of `kill` adds a power cut, and
//! `pause(member, false)` resumes a paused process. `restart_failed` restarts the processes that should exit, like a supervisor.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use raft_store::limits::PROPOSALS_IN_FLIGHT;
use raft_store::tasks::Tasks;
use raft_store::{Error, Expect};
use tokio::time::{Instant, sleep};

use super::super::world::World;
use super::{Script, TIMEOUT, seeds};

script!(a_slow_learner_is_no_voter, 4, 3);
script!(a_leader_stopped_in_a_change, 4, 12);
script!(an_old_backup_is_not_let_in, 4, 4);
script!(a_forward_outlives_its_run, 3, 6);
script!(a_flood_is_told_busy, 3, 1);
script!(a_run_dies_before_its_first_grant, 3, 6);
script!(a_removal_given_up_removes_nobody, 4, 2);

mod run {
    use super::*;

    pub async fn a_slow_learner_is_no_voter(world: &World) {
        world.override_settings(|_, settings| {
            // A learner counts as caught up only if it lags by at most 2 entries or 200 bytes.
            settings.rules.close_entries = 2;
            settings.rules.close_bytes = 200;
        });
        world.start_cluster(3).await;
        // The learner responds, but never catches up.
        let slow = Duration::from_millis(400);
        world.members.lock()[3].disk.set_sync_time(slow, slow);
        world.ensure_started(3).await;
        world
            .wait_for_members("the learner has joined", 3, 0..4)
            .await;
        let voters = world.voters_now().remove(0);
        let lost = *voters
            .iter()
            .nth(world.random_below(3) as usize)
            .expect("three voters");
        world.kill(lost, false).await;
        sleep(Duration::from_secs(25)).await;
        if world.voters_now() != [voters] {
            world
                .trace
                .violated("a lagging learner was promoted".into());
        }
        world.stop_clients();
        world.members.lock()[3]
            .disk
            .set_sync_time(Duration::ZERO, Duration::ZERO);
        let others = (0..4).filter(|number| *number != lost);
        world
            .wait_for_voters("the learner is promoted", others.clone())
            .await;
        world.wait_for_convergence(others).await;
    }

    /// The change that the leader chose before the pause is obsolete when it resumes.
    pub async fn a_leader_stopped_in_a_change(world: &World) {
        world.start_cluster(4).await;
        let (leader, _) = world.leader_and_store().expect("there is a leader");
        let voters = world.voters_now().remove(0);
        let lost = voters.into_iter().find(|number| *number != leader);
        let lost = lost.expect("three voters");
        world.kill(lost, false).await;
        let change_began =
            || world.next_step_starts_with("change to the voters") || world.voters_now().len() > 1;
        world
            .wait_until("a change of voters", TIMEOUT, change_began)
            .await;
        world.sleep_up_to_ms(20).await;
        world.pause(leader, true);
        world.sleep_up_to_ms(500).await;
        for number in (0..4).filter(|number| *number != leader) {
            world.kill(number, false).await;
        }
        sleep(Duration::from_secs(6)).await;
        world.pause(leader, false);
        sleep(Duration::from_secs(3)).await;
        world.restart_failed().await;
        for number in 0..4 {
            world.ensure_started(number).await;
        }
        world.wait_for_members("all have joined", 3, 0..4).await;
        world.wait_for_convergence(0..4).await;
    }

    pub async fn an_old_backup_is_not_let_in(world: &World) {
        world.start_cluster(4).await;
        let (leader, _) = world.leader_and_store().expect("there is a leader");
        let voters = world.voters_now().remove(0);
        let others: Vec<_> = voters.into_iter().filter(|one| *one != leader).collect();
        let restored = others[world.random_below(2) as usize];
        let backup = world.backup(restored);
        // Let the member acknowledge entries that the backup lacks.
        sleep(Duration::from_secs(2)).await;
        world.sleep_up_to_ms(20_000).await;
        world.restore_backup(restored, &backup).await;
        world.ensure_started(restored).await;
        let others = (0..4).filter(|number| *number != restored);
        world
            .wait_for_voters("the voter is replaced", others.clone())
            .await;
        sleep(Duration::from_secs(20)).await;
        world
            .wait_for_voters("the restored member does not vote", others.clone())
            .await;
        world.wait_for_convergence(others).await;
    }

    /// Writes that a follower forwards to the leader arrive after its run was declared dead, and must not be applied.
    pub async fn a_forward_outlives_its_run(world: &World) {
        world.start_cluster(3).await;
        let (leader, _) = world.leader_and_store().expect("there is a leader");
        let number = (leader + 1 + world.random_below(2) as usize) % 3;
        let others: Vec<_> = (0..3).filter(|other| *other != number).collect();
        let ids: Vec<_> = others.iter().map(|other| world.id(*other)).collect();
        let process = world.active_process(number).expect("the member is up");
        let run = process.store.incarnation();
        world.network.cut_groups(&[world.id(number)], &ids);
        for call in 0..3 {
            let (store, key) = (process.store.clone(), format!("key/{call}"));
            let deadline = Instant::now() + Duration::from_secs(30);
            Tasks::gated(process.gate.clone()).spawn(async move {
                let value = format!("late.{call}").into();
                store
                    .put_if(key.as_bytes(), value, Expect::Any, None, deadline)
                    .await
            });
        }
        let is_dead = || run.is_some_and(|run| world.model.lock().dead.contains(&run));
        world
            .wait_until("the run is declared dead", TIMEOUT, is_dead)
            .await;
        world.sleep_up_to_ms(2000).await;
        world.network.heal_all();
        sleep(Duration::from_secs(5)).await;
        world.restart_failed().await;
        world.wait_for_convergence(0..3).await;
    }

    /// The removal times out for lack of a replacement, and must not happen when one joins later.
    pub async fn a_removal_given_up_removes_nobody(world: &World) {
        world.start_cluster(3).await;
        let by = world.random_below(3) as usize;
        let id = world.id((by + 1) % 3);
        let process = world.active_process(by).expect("the member is up");
        let (store, deadline) = (
            process.store.clone(),
            Instant::now() + Duration::from_secs(3),
        );
        let removing = async move { store.remove(id, deadline).await };
        let result = Tasks::gated(process.gate).spawn(removing).await;
        if !matches!(result, Ok(Err(Error::NotRemoved(_)))) {
            world
                .trace
                .violated(format!("expected NotRemoved, got {result:?}"));
        }
        sleep(Duration::from_secs(12)).await;
        world.ensure_started(3).await;
        world
            .wait_for_members("a learner has joined", 3, 0..4)
            .await;
        sleep(Duration::from_secs(20)).await;
        world
            .wait_for_voters("the voters are unchanged", 0..3)
            .await;
        world.wait_for_convergence(0..4).await;
    }

    /// The run requests a lease after it was declared dead, and learns of its death late.
    pub async fn a_run_dies_before_its_first_grant(world: &World) {
        world.start_cluster(3).await;
        let (leader, _) = world.leader_and_store().expect("there is a leader");
        let number = (leader + 1 + world.random_below(2) as usize) % 3;
        let others: Vec<_> = (0..3).filter(|other| *other != number).collect();
        let ids: Vec<_> = others.iter().map(|other| world.id(*other)).collect();
        world.kill(number, false).await;
        let slow = Duration::from_millis(400);
        world.members.lock()[number].disk.set_sync_time(slow, slow);
        world.ensure_started(number).await;
        let run = || {
            world
                .active_process(number)
                .and_then(|process| process.store.incarnation())
        };
        world
            .wait_until("it is registered", TIMEOUT, || run().is_some())
            .await;
        world.network.cut_groups(&[world.id(number)], &ids);
        let run = run();
        let is_dead = || run.is_some_and(|run| world.model.lock().dead.contains(&run));
        world
            .wait_until("the run is declared dead", TIMEOUT, is_dead)
            .await;
        world.network.heal_all();
        sleep(Duration::from_secs(5)).await;
        world.members.lock()[number]
            .disk
            .set_sync_time(Duration::ZERO, Duration::ZERO);
        world.restart_failed().await;
        world.wait_for_convergence(0..3).await;
    }

    /// Each member gets 500 more concurrent writes than its limit, and must refuse the excess.
    pub async fn a_flood_is_told_busy(world: &World) {
        world.override_settings(|_, settings| settings.segment_bytes = 1 << 20);
        world.start_cluster(3).await;
        // Lift the simulation's own limit on queue lengths, leaving room for it to be multiplied.
        world.max_calls.store(usize::MAX >> 8, Ordering::Relaxed);
        let busy_count = Arc::new(AtomicU64::new(0));
        for number in 0..3 {
            let process = world.active_process(number).expect("the member is up");
            for call in 0..PROPOSALS_IN_FLIGHT + 500 {
                let (store, busy_count) = (process.store.clone(), busy_count.clone());
                let deadline = Instant::now() + Duration::from_secs(5);
                Tasks::gated(process.gate.clone()).spawn(async move {
                    let value = format!("flood.{number}.{call}").into();
                    let put = store.put_if(b"flood", value, Expect::Any, None, deadline);
                    if matches!(put.await, Err(Error::Busy)) {
                        busy_count.fetch_add(1, Ordering::Relaxed);
                    }
                });
            }
        }
        sleep(Duration::from_secs(20)).await;
        if busy_count.load(Ordering::Relaxed) < 3 * 500 {
            world
                .trace
                .violated("too few calls were refused as Busy".into());
        }
        world.wait_for_convergence(0..3).await;
    }
}

//! Scripts in which members join, leave, fail and are replaced.
//!
//! `script!(name, members, seeds)` declares a test that runs `run::name` on a simulated cluster (`World`) of up to
//! `members` members, once per seed. `trace.violated` fails the test. `wait_for_members(label, voters, members)` waits
//! for that number of voters among exactly those members, and `wait_for_voters` until exactly the given members vote.
//! `wait_for_convergence` waits until the given members have applied all entries. The flag of `kill` adds a power cut, and `wipe`
//! replaces a member with one that has an empty disk and a new id.
//!
//! A change of voters takes two log entries. The first starts a joint configuration of the old and the new voters, and the last
//! ends it. `voters_now` therefore returns a list of sets: normally one, which `remove(0)` takes, and two during a change.
//! `next_step_starts_with` checks the text in which the leader's status describes its next change of the membership.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::super::world::World;
use super::{Script, TIMEOUT, seeds};

script!(one_three_five_three, 8, 3);
script!(every_first_member_is_replaced, 6, 4);
script!(a_lost_voter_is_replaced, 4, 6);
script!(a_leader_killed_in_a_change, 4, 12);
script!(joins_during_leader_changes, 6, 6);
script!(a_learner_behind_is_no_voter, 4, 4);
script!(a_wiped_disk_is_another_member, 3, 4);
script!(churn_faster_than_clean_up, 7, 2);
script!(a_removed_member_changes_no_term, 4, 6);
script!(a_black_hole_during_a_change, 4, 6);
script!(the_format_rises_with_the_last, 4, 3);

mod run {
    use super::*;

    /// The number of voters follows the number of live members: one, three, five, and three again.
    pub async fn one_three_five_three(world: &World) {
        // How long five voters are kept with fewer than six live members. Ten minutes in production.
        world
            .override_settings(|_, settings| settings.rules.shrink_after = Duration::from_secs(60));
        world.start_cluster(1).await;
        world.ensure_started(1).await;
        world
            .wait_for_members("two members have one voter", 1, 0..2)
            .await;
        world.ensure_started(2).await;
        world.wait_for_voters("three", 0..3).await;
        for number in 3..8 {
            world.ensure_started(number).await;
        }
        world.wait_for_members("eight members", 5, 0..8).await;
        // Kill the three learners.
        let voters = world.voters_now().remove(0);
        for number in (0..8).filter(|number| !voters.contains(number)) {
            world.kill(number, false).await;
        }
        sleep(Duration::from_secs(55)).await;
        if world.voters_now() != [voters] {
            world.trace.violated("the voters changed too early".into());
        }
        world
            .wait_for_members("five live members have three voters", 3, 0..8)
            .await;
        for number in 0..8 {
            world.ensure_started(number).await;
        }
        world.wait_for_members("eight again", 5, 0..8).await;
        world.wait_for_convergence(0..8).await;
    }

    pub async fn every_first_member_is_replaced(world: &World) {
        world.start_cluster(3).await;
        for number in 3..6 {
            world.ensure_started(number).await;
        }
        world.wait_for_members("six members", 3, 0..6).await;
        for number in 0..3 {
            // Any member can request the removal, including the one that leaves.
            match [number, 3, 4][world.random_below(3) as usize] {
                by if by == number => world.start_leaving(number),
                by => world.remove_member(by, number).await,
            }
            world.wait_for_failure(number, "removed").await;
        }
        world.wait_for_voters("the last three", 3..6).await;
        world.wait_for_convergence(3..6).await;
    }

    pub async fn a_lost_voter_is_replaced(world: &World) {
        world.start_cluster(4).await;
        let voters = world.voters_now().remove(0);
        let lost = *voters
            .iter()
            .nth(world.random_below(3) as usize)
            .expect("three voters");
        let power_cut = world.chance(1, 2);
        world.kill(lost, power_cut).await;
        let others = (0..4).filter(|number| *number != lost);
        world
            .wait_for_voters("the voter is replaced", others.clone())
            .await;
        world.ensure_started(lost).await;
        sleep(Duration::from_secs(30)).await;
        world
            .wait_for_voters("the replacement stays a voter", others)
            .await;
        world.wait_for_convergence(0..4).await;
    }

    pub async fn a_leader_killed_in_a_change(world: &World) {
        world.start_cluster(4).await;
        let (leader, _) = world.leader_and_store().expect("there is a leader");
        let voters = world.voters_now().remove(0);
        let lost = voters.into_iter().find(|number| *number != leader);
        let lost = lost.expect("three voters");
        world.kill(lost, false).await;
        let kill_moment = world.random_below(3);
        if kill_moment == 2 {
            // The followers' replies now reach the leader late, which lengthens the time between the change's two entries.
            world.delay_traffic_to(leader, 250);
        }
        let change_began =
            || world.next_step_starts_with("change to the voters") || world.voters_now().len() > 1;
        world
            .wait_until("a change of voters", TIMEOUT, change_began)
            .await;
        let joint = || world.model.lock().is_joint();
        match kill_moment {
            // At any time from before the change's first entry until after its last.
            0 => world.sleep_up_to_ms(150).await,
            // After the change's first entry, and possibly before its last.
            1 => {
                world.wait(Duration::from_secs(2), joint).await;
                world.sleep_up_to_ms(20).await;
            }
            // When the followers have the change's first entry, and no member has its last.
            _ => {
                world.wait(Duration::from_secs(2), joint).await;
                sleep(Duration::from_millis(100)).await;
            }
        }
        let leader = world.leader();
        let set_count = world.voters_now().len();
        world.trace.note(format_args!(
            "killing the leader, with {set_count} voter sets"
        ));
        if let Some(leader) = leader {
            world.kill(leader, world.chance(1, 2)).await;
            world.sleep_up_to_ms(20_000).await;
            world.delay_traffic_to(leader, 0);
            world.ensure_started(leader).await;
        }
        world.ensure_started(lost).await;
        world.wait_for_commits().await;
        world.wait_for_members("all have joined", 3, 0..4).await;
        world.wait_for_convergence(0..4).await;
    }

    pub async fn joins_during_leader_changes(world: &World) {
        world.start_cluster(3).await;
        for number in 3..6 {
            world.ensure_started(number).await;
            world.sleep_up_to_ms(3000).await;
            if let Some(leader) = world.leader() {
                world.kill(leader, false).await;
                world.sleep_up_to_ms(3000).await;
                world.ensure_started(leader).await;
            }
            world.sleep_up_to_ms(2000).await;
        }
        world.wait_for_members("all have joined", 3, 0..6).await;
        world.wait_for_convergence(0..6).await;
    }

    pub async fn a_learner_behind_is_no_voter(world: &World) {
        world.start_cluster(4).await;
        let voters = world.voters_now().remove(0);
        let learner = (0..4).find(|number| !voters.contains(number)).expect("one");
        // The learner keeps running, but is cut off.
        let others: Vec<_> = voters.iter().map(|number| world.id(*number)).collect();
        world.network.cut_groups(&[world.id(learner)], &others);
        sleep(Duration::from_secs(5)).await;
        let lost = *voters
            .iter()
            .nth(world.random_below(3) as usize)
            .expect("three voters");
        world.kill(lost, false).await;
        sleep(Duration::from_secs(45)).await;
        if world.voters_now() != [voters.clone()] {
            world
                .trace
                .violated("a lagging learner was promoted".into());
        }
        world.network.heal_all();
        // Its run was declared dead in the meantime, so restart it as a supervisor would.
        world.kill(learner, false).await;
        world.ensure_started(learner).await;
        let others = (0..4).filter(|number| *number != lost);
        world
            .wait_for_voters("the learner is promoted", others.clone())
            .await;
        world.wait_for_convergence(others).await;
    }

    pub async fn a_wiped_disk_is_another_member(world: &World) {
        world.start_cluster(3).await;
        let wiped = world.random_below(3) as usize;
        let old_id = world.id(wiped);
        world.wipe(wiped).await;
        world.sleep_up_to_ms(20_000).await;
        world.ensure_started(wiped).await;
        world.wait_for_voters("the new one votes", 0..3).await;
        if let Some((leader, _)) = world.leader_and_store() {
            let store = world.active_process(leader).expect("it leads").store;
            let deadline = Instant::now() + TIMEOUT;
            let process = world.active_process(leader).expect("it leads");
            let removing = async move { store.remove(old_id, deadline).await };
            // The process's `gate` makes the call a task of the simulated leader, which is paused or killed with it.
            let result = raft_store::tasks::Tasks::gated(process.gate)
                .spawn(removing)
                .await;
            if !matches!(result, Ok(Ok(()))) {
                world
                    .trace
                    .violated(format!("removing the old ID failed: {result:?}"));
            }
        }
        world.wait_for_members("its old id is gone", 3, 0..3).await;
        world.wait_for_convergence(0..3).await;
    }

    /// Members are replaced in quick succession, and the dead ones must not pile up in the membership.
    pub async fn churn_faster_than_clean_up(world: &World) {
        world.override_settings(|_, settings| {
            // If more than two members are dead, remove the oldest once they have been silent for 20 seconds.
            settings.rules.dead_kept = 2;
            settings.rules.remove_dead_least = Duration::from_secs(20);
            // Longer than a wiped member counts as responsive, or the leader would count eight
            // members instead of seven.
            settings.rules.promote_after = Duration::from_secs(5);
        });
        world.start_cluster(3).await;
        for turn in 0..12 {
            let number = 3 + turn % 4;
            world.wipe(number).await;
            world.ensure_started(number).await;
            world.sleep_up_to_ms(8000).await;
        }
        let dead_are_removed = || {
            let status = world
                .leader_and_store()
                .and_then(|(_, store)| store.status().ok());
            // Seven members are alive, and two dead ones may be kept.
            status.is_some_and(|status| status.members.len() <= 9 && status.removed >= 1)
        };
        world
            .wait_until("the dead are removed", TIMEOUT, dead_are_removed)
            .await;
        world
            .wait_for_members("the last ones are in", 3, 0..7)
            .await;
        world.wait_for_convergence(0..7).await;
    }

    pub async fn a_removed_member_changes_no_term(world: &World) {
        world.start_cluster(4).await;
        let removed = world.random_below(4) as usize;
        let by = (removed + 1) % 4;
        // Cut the member off, so that it does not learn of its removal.
        let others: Vec<_> = (0..4).filter(|number| *number != removed).collect();
        let ids: Vec<_> = others.iter().map(|number| world.id(*number)).collect();
        world.network.cut_groups(&[world.id(removed)], &ids);
        sleep(Duration::from_secs(4)).await;
        world.remove_member(by, removed).await;
        world.wait_for_voters("the others", others.clone()).await;
        sleep(Duration::from_secs(5)).await;
        let term = world.model.lock().term;
        world.network.heal_all();
        world.wait_for_failure(removed, "removed").await;
        // After a restart, it is rejected again.
        world.ensure_started(removed).await;
        world.wait_for_failure(removed, "removed").await;
        if world.model.lock().term != term {
            world
                .trace
                .violated("a removed member changed the term".into());
        }
        world.wait_for_convergence(others).await;
    }

    pub async fn a_black_hole_during_a_change(world: &World) {
        world.start_cluster(4).await;
        let (leader, _) = world.leader_and_store().expect("there is a leader");
        let voters = world.voters_now().remove(0);
        let mut others = voters.into_iter().filter(|number| *number != leader);
        let (lost, unreachable_voter) = (
            others.next().expect("three voters"),
            others.next().expect("three voters"),
        );
        world.kill(lost, false).await;
        let change_began = || world.next_step_starts_with("change to the voters");
        world
            .wait_until("a change of voters", TIMEOUT, change_began)
            .await;
        world.sleep_up_to_ms(50).await;
        // The leader's traffic to one voter is dropped silently, without closing streams.
        let (one, other) = (world.id(leader), world.id(unreachable_voter));
        world.network.black_hole(one, other);
        sleep(Duration::from_secs(20)).await;
        world.network.heal_all();
        world.ensure_started(lost).await;
        world.wait_for_members("all have joined", 3, 0..4).await;
        world.wait_for_convergence(0..4).await;
    }

    /// The cluster's data format is raised only when the last member has been upgraded.
    pub async fn the_format_rises_with_the_last(world: &World) {
        world.start_cluster(3).await;
        world.override_settings(|_, settings| settings.limits.format_known = 2);
        let format = || {
            let status = world
                .leader_and_store()
                .and_then(|(_, store)| store.status().ok());
            status.map_or(0, |status| status.cluster_format)
        };
        for number in 0..3 {
            if format() == 2 {
                world
                    .trace
                    .violated("the format rose before all members support it".into());
            }
            world.kill(number, false).await;
            world.ensure_started(number).await;
            let ready = || {
                world
                    .active_process(number)
                    .is_some_and(|process| process.store.incarnation().is_some())
            };
            world.wait_until("it is back", TIMEOUT, ready).await;
            sleep(Duration::from_secs(5)).await;
            // An upgraded member reports the members that are not upgraded yet.
            let status = world
                .active_process(number)
                .and_then(|process| process.store.status().ok());
            let held_back_by = status.map(|status| status.format_held_back_by);
            let mut others: Vec<_> = (number + 1..3).map(|other| world.id(other)).collect();
            others.sort();
            if held_back_by.as_ref() != Some(&others) {
                world
                    .trace
                    .violated(format!("{held_back_by:?} instead of {others:?}"));
            }
        }
        world
            .wait_until("the format rises", TIMEOUT, || format() == 2)
            .await;
        // An older build cannot join.
        world.override_settings(|_, _| {});
        world.ensure_started(3).await;
        world
            .wait_for_failure(3, "format is 2; this build reads 1 to 1")
            .await;
        world.wait_for_convergence(0..3).await;
    }
}

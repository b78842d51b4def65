//! Founding scripts, with many possible founders and a faulty founding record.
//!
//! The founder in the founding record becomes `NOBODY` when founding is complete.
//!
//! `script!(name, members, seeds)` declares a test that runs `run::name` on a simulated cluster (`World`) of up to
//! `members` members, once per seed. `trace.violated` fails the test. `wait_for_members(label, voters, members)` waits
//! for that number of voters among exactly those members. The flag of `kill` adds a power cut.

use std::time::Duration;

use raft_store::founding::NOBODY;
use tokio::time::sleep;

use super::super::client::Client;
use super::super::model::MemberIndex;
use super::super::record::RecordFaults;
use super::super::world::World;
use super::{Script, TIMEOUT, seeds};

script!(many_found_over_a_faulty_record, 6, 16);
script!(a_founder_ends_as_others_join, 3, 16);

/// The number of members that start together. The others start when the record loses its row.
const INITIAL_MEMBERS: MemberIndex = 4;
/// Longer than the minute between the leader's checks of the record.
const RECORD_REPAIR_TIMEOUT: Duration = Duration::from_secs(100);

impl World {
    /// Makes the record slow, lossy, stale or unavailable.
    fn draw_record_faults(&self, unavailable: bool) {
        let faults = RecordFaults {
            // A rate of n affects one call in n, and 0 disables the fault.
            lost: [0, 2, 3, 5][self.random_below(4) as usize],
            stale: [0, 2, 4][self.random_below(3) as usize],
            max_delay_ms: [10, 100, 1500][self.random_below(3) as usize],
            unavailable,
        };
        self.trace.note(format_args!("the record: {faults:?}"));
        self.record.set_faults(faults);
    }

    /// Kills and restarts a process that may be about to found the cluster.
    async fn kill_and_restart(&self, number: MemberIndex) {
        self.kill(number, self.chance(2, 3)).await;
        self.sleep_up_to_ms(1500).await;
        self.ensure_started(number).await;
    }

    /// Whether the member has a registered run.
    fn is_registered(&self, number: MemberIndex) -> bool {
        let process = self.active_process(number);
        process.is_some_and(|process| process.store.incarnation().is_some())
    }

    /// Whether all members belong to the record's cluster, and none reports a problem with the
    /// record.
    fn belong_together(&self) -> bool {
        let Some(row) = self.record.row().filter(|row| row.founder == NOBODY) else {
            return false;
        };
        (0..self.count()).all(|number| {
            let status = self
                .active_process(number)
                .map(|process| process.store.founding_status());
            status.is_some_and(|status| {
                status.cluster == Some(row.uuid)
                    && status.other.is_none()
                    && status.waiting.is_none()
            })
        })
    }
}

mod run {
    use super::*;

    /// A second cluster would reuse the first one's log IDs, which the model detects at once.
    pub async fn many_found_over_a_faulty_record(world: &World) {
        world.override_settings(|_, settings| settings.may_found = true);
        world.draw_record_faults(false);
        let start_spacing_ms = [1, 1, 30, 300][world.random_below(4) as usize];
        for number in 0..INITIAL_MEMBERS {
            world.ensure_started(number).await;
            world.sleep_up_to_ms(start_spacing_ms).await;
        }
        // The network is faulty too, so a member sometimes finds no peers.
        for _ in 0..8 {
            world.sleep_up_to_ms(1500).await;
            let (one, other) = (
                world.random_below(INITIAL_MEMBERS as u64),
                world.random_below(INITIAL_MEMBERS as u64),
            );
            let (one, other) = (one as usize, other as usize);
            match world.random_below(5) {
                0 => world.draw_record_faults(true),
                1 => world.draw_record_faults(false),
                2 if one != other => world.network.cut(world.id(one), world.id(other)),
                _ => world.kill_and_restart(one).await,
            }
        }
        world.network.heal_all();
        // The record stays faulty but mostly answers, because founding needs two answers in a row.
        world.record.set_faults(RecordFaults {
            lost: 5,
            stale: 4,
            max_delay_ms: 100,
            unavailable: false,
        });
        for number in 0..INITIAL_MEMBERS {
            world.ensure_started(number).await;
        }
        let formed = || (0..INITIAL_MEMBERS).all(|number| world.is_registered(number));
        world.wait_until("a cluster", 2 * TIMEOUT, formed).await;
        // The record loses its row. New members can reach a peer, so they must not found a cluster.
        let row = world.record.row();
        world.record.put(None);
        for number in INITIAL_MEMBERS..world.count() {
            world.ensure_started(number).await;
        }
        for _ in 0..3 {
            world.sleep_up_to_ms(2000).await;
            let number = INITIAL_MEMBERS
                + world.random_below((world.count() - INITIAL_MEMBERS) as u64) as usize;
            world.kill_and_restart(number).await;
        }
        if world.record.row().is_none() && world.chance(1, 2) {
            world.record.put(row);
        }
        sleep(Duration::from_secs(2)).await;
        world.record.set_faults(RecordFaults::default());
        let all = 0..world.count();
        world.wait_for_members("all joined", 3, all.clone()).await;
        let together = || world.belong_together();
        world
            .wait_until("agreement", RECORD_REPAIR_TIMEOUT, together)
            .await;
        for number in 0..3 {
            tokio::spawn(Client::new(world, number, 100).run());
        }
        world.wait_for_convergence(all).await;
    }

    /// The founder is killed while it is the only voter and the others have part of its log.
    pub async fn a_founder_ends_as_others_join(world: &World) {
        for number in 0..3 {
            world.ensure_started(number).await;
        }
        world
            .wait_until("the founder is ready", TIMEOUT, || world.is_registered(0))
            .await;
        world.sleep_up_to_ms(100).await;
        world.kill(0, false).await;
        world.sleep_up_to_ms(3000).await;
        world.ensure_started(0).await;
        world.wait_for_members("all have joined", 3, 0..3).await;
        world
            .wait_until("all are ready", TIMEOUT, || {
                (0..3).all(|number| world.is_registered(number))
            })
            .await;
    }
}

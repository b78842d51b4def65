//! Scripts on a network with 300 ms of delay each way.
//!
//! `script!(name, members, seeds)` declares a test that runs `run::name` on a simulated cluster (`World`) of up to `members`
//! members, once per seed. `trace.violated` fails the test. The flag of `kill` adds a power cut.

use std::time::Duration;

use tokio::time::sleep;

use super::super::world::World;
use super::{Script, TIMEOUT, seeds};

script!(a_slow_network_costs_nobody_a_lease, 4, 8);

mod run {
    use super::*;

    /// Members join, lose their leader and admit it again after its restart. One of the four does not vote.
    ///
    /// Leases are checked before the crash only: at this delay an election can outlast one (DESIGN.md).
    pub async fn a_slow_network_costs_nobody_a_lease(world: &World) {
        let delay = Duration::from_millis(300);
        world.network.set_latency(delay, delay);
        // A new leader commits after three round trips: the pre-vote, the vote and its first entry.
        world.model.lock().stall_allowance = 3 * 2 * delay;

        world.start_cluster(4).await;
        let stores =
            (0..4).filter_map(|number| Some((number, world.active_process(number)?.store)));
        let stores: Vec<_> = stores.collect();
        sleep(Duration::from_secs(10)).await;
        world.sleep_up_to_ms(1_500).await;
        for (number, store) in stores {
            if !store.lease().is_held() {
                world.trace.violated(format!("{number} has lost its lease"));
            }
        }
        let (leader, _) = world.leader_and_store().expect("there is a leader");
        world.kill(leader, true).await;
        world.wait_for_commits().await;
        world.ensure_started(leader).await;
        let is_back = || {
            world
                .active_process(leader)
                .is_some_and(|process| process.store.lease().is_held())
        };
        world
            .wait_until("the leader is back", TIMEOUT, is_back)
            .await;
    }
}

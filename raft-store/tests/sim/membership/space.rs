//! Scripts with full disks. The leader must have free space as long as any voter has.
//!
//! `script!(name, members, seeds)` declares a test that runs `run::name` on a simulated cluster (`World`) of up to `members`
//! members, once per seed. `trace.violated` fails the test. The flag of `kill` adds a power cut.
//!
//! Simulated clients write all the time, and `world.model` records what is committed. A full disk does not stop a member at once,
//! because its log is stored in preallocated segments. The scripts make those small, so that the writes soon use them up. Even
//! then, a follower keeps a reserve for the first entries that it would have to write as a new leader.

use std::time::Duration;

use raft_store::tasks::Tasks;
use tokio::time::{Instant, sleep};

use super::super::model::MemberIndex;
use super::super::world::World;
use super::{Script, TIMEOUT, seeds};

script!(a_leader_without_space_gives_way, 3, 6);
script!(a_cluster_without_space_is_read, 3, 4);

impl World {
    /// Makes the member's disk full. `disk_faulty` tells the simulation's checks to expect I/O errors and stalls from this
    /// member.
    fn fill_disk(&self, number: MemberIndex) {
        let member = &mut self.members.lock()[number];
        member.disk_faulty = true;
        member.disk.set_capacity_bytes(0);
    }

    fn free_disk(&self, number: MemberIndex) {
        let member = &mut self.members.lock()[number];
        member.disk_faulty = false;
        member.disk.set_capacity_bytes(u64::MAX);
    }

    /// Checks that the member serves a linearizable read. The read runs behind the process's gate.
    async fn check_read(&self, number: MemberIndex) {
        let process = self.active_process(number).expect("it runs");
        let until = Instant::now() + TIMEOUT;
        let reading = async move { process.store.read_barrier(until).await };
        let gate = self.active_process(number).expect("it runs").gate;
        let read = Tasks::gated(gate).spawn(reading).await;
        if !matches!(read, Ok(Ok(_))) {
            self.trace.violated(format!("{number} reads: {read:?}"));
        }
    }

    /// Whether nothing is committed for a while.
    async fn no_commit_for(&self, time: Duration) -> bool {
        let before = self.model.lock().committed_at;
        sleep(time).await;
        self.model.lock().committed_at == before
    }
}

mod run {
    use super::*;

    /// Fills the leader's disk, twice. Each time another member must take over, and commits must continue.
    pub async fn a_leader_without_space_gives_way(world: &World) {
        world.override_settings(|_, settings| settings.segment_bytes = 32 << 10);
        world.start_cluster(3).await;
        world.sleep_up_to_ms(5_000).await;
        let mut full = Vec::new();
        for _ in 0..2 {
            let (leader, _) = world.leader_and_store().expect("there is a leader");
            world.fill_disk(leader);
            full.push(leader);
            let another = || {
                world
                    .leader_and_store()
                    .is_some_and(|(number, _)| number != leader)
            };
            world.wait_until("another leads", TIMEOUT, another).await;
            world.wait_for_commits().await;
        }
        // The third member is the only one with space, so it must be the leader now.
        let (last, _) = world.leader_and_store().expect("there is a leader");
        if full.contains(&last) {
            world.trace.violated(format!("{last} leads without space"));
        }
        let until = Instant::now() + TIMEOUT;
        while !world.no_commit_for(Duration::from_secs(5)).await && Instant::now() < until {}
        // The followers' logs have filled up, so commits have stopped. The third member must still lead and serve reads.
        world.check_read(last).await;
        full.into_iter().for_each(|number| world.free_disk(number));
        world.wait_for_convergence(0..3).await;
    }

    /// Writes fail, but members keep their leases and serve reads, also after a change of leader.
    pub async fn a_cluster_without_space_is_read(world: &World) {
        world.override_settings(|_, settings| settings.segment_bytes = 32 << 10);
        world.start_cluster(3).await;
        (0..3).for_each(|number| world.fill_disk(number));
        // Each round waits until the logs are so full that commits stop, and then kills the leader. Its successor must still
        // commit its first entry, from the reserve, because a new leader cannot serve reads before that.
        for _ in 0..3 {
            let until = Instant::now() + TIMEOUT;
            while !world.no_commit_for(Duration::from_secs(5)).await && Instant::now() < until {}
            let (leader, _) = world.leader_and_store().expect("there is a leader");
            let before = world.model.lock().committed.len();
            world.kill(leader, false).await;
            sleep(Duration::from_secs(4)).await;
            let (next, _) = world.leader_and_store().expect("another leads");
            world.check_read(next).await;
            if world.model.lock().committed.len() <= before {
                world
                    .trace
                    .violated("the new leader committed no entry".into());
            }
            world.ensure_started(leader).await;
        }
        (0..3).for_each(|number| world.free_disk(number));
        world.restart_failed().await;
        world.wait_for_convergence(0..3).await;
    }
}

//! Scripts with full disks. The leader must have free space as long as any voter has.
//!
//! `script!(name, members, seeds)` declares a test that runs `run::name` on a simulated cluster (`World`) of up to `members`
//! members, once per seed. `trace.violated` fails the test. The flag of `kill` adds a power cut.

use std::time::Duration;

use raft_store::tasks::Tasks;
use tokio::time::{Instant, sleep};

use super::super::model::MemberIndex;
use super::super::world::World;
use super::{Script, TIMEOUT, seeds};

script!(a_leader_without_space_gives_way, 3, 6);
script!(a_cluster_without_space_is_read, 3, 4);

impl World {
    /// Makes the member's disk full. Its log still accepts entries until its preallocated files (segments) are used up.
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

    /// Checks that the member serves a linearizable read.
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

    /// The background checks verify that commits continue throughout.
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
        // The third member, the only one with space, stays leader when the others accept no more
        // entries.
        let (last, _) = world.leader_and_store().expect("there is a leader");
        if full.contains(&last) {
            world.trace.violated(format!("{last} leads without space"));
        }
        let until = Instant::now() + TIMEOUT;
        while !world.no_commit_for(Duration::from_secs(5)).await && Instant::now() < until {}
        world.check_read(last).await;
        full.into_iter().for_each(|number| world.free_disk(number));
        world.wait_for_convergence(0..3).await;
    }

    /// Writes fail, but members keep their leases and serve reads, also after a change of leader.
    pub async fn a_cluster_without_space_is_read(world: &World) {
        world.override_settings(|_, settings| settings.segment_bytes = 32 << 10);
        world.start_cluster(3).await;
        (0..3).for_each(|number| world.fill_disk(number));
        // Members that lost an election to one with space use up their remaining space.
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

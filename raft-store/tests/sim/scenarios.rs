//! The scenarios: how the cluster starts, which faults occur, and what must hold at the end. Each scenario forms a cluster,
//! injects faults while clients use it, heals all faults, and checks that the cluster recovers.
//!
//! `World` is the simulated cluster. Its `model` is the reference history of all commits, and its `trace.violated` fails the
//! test. The flag of `kill` adds a power cut.
//!
//! A membership's `voters` is a list of sets. It normally has one set. In a joint configuration, it has the old and the new one.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use raft_store::Expect;
use raft_store::random::{Random, Seeded};
use raft_store::simulation::Failure;
use raft_store::tasks::Tasks;
use tokio::time::{Instant, sleep, timeout};

use super::client::{Client, Counts};
use super::faults::{self, Fault};
use super::world::{Shape, World};

/// The time limit for the first commit after healing.
const PROGRESS_LIMIT: Duration = Duration::from_secs(4);
/// The time limit for all members to catch up.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(30);
/// The time limit for all channels to work again.
const CHANNELS_LIMIT: Duration = Duration::from_secs(10);
/// The time limit for all members to form a cluster.
const FORMING_LIMIT: Duration = Duration::from_secs(120);

/// A kind of simulation.
#[derive(Debug, Clone, Copy)]
pub struct Scenario {
    pub name: &'static str,
    /// The cluster sizes from which each seed draws one. A size that is listed several times is more likely.
    pub sizes: &'static [usize],
    pub faults: &'static [Fault],
    /// Whether the term must stay the same once the cluster has formed.
    pub stable_term: bool,
    pub uses_channels: bool,
    /// How long faults are injected, in seconds.
    pub fault_seconds: u64,
    pub clients: u64,
}

/// The statistics of one seed.
#[derive(Debug, Clone)]
pub struct Report {
    pub hash: blake3::Hash,
    pub steps: u64,
    pub counts: Counts,
    pub elections: u64,
    pub deaths: u64,
    pub entries: u64,
    pub installs: u64,
    pub truncations: u64,
    pub purges: u64,
    /// The number of proposals that were committed after their run had died.
    pub dead_run_proposals: u64,
    pub longest_stall: Duration,
}

impl Scenario {
    /// Draws the cluster's size, the store's settings, and the delays of disks and network for one seed. The small limits make
    /// snapshots, log purges, new log segments and overflowing watches happen within a short simulation.
    fn shape(&self, seed: u64) -> Shape {
        let random = Seeded::new(seed, "shape");
        let size = random.below(self.sizes.len() as u64) as usize;
        let max_sync_ms = [1, 3, 10, 30][random.below(4) as usize];
        let max_latency_ms = [2, 5, 20, 60][random.below(4) as usize];
        Shape {
            members: self.sizes[size],
            snapshot_entries: [50, 50, 20, 1_000_000][random.below(4) as usize],
            keep_entries: [0, 3, 30][random.below(3) as usize],
            keep_bytes: [1 << 20, 1 << 20, 500][random.below(3) as usize],
            segment_bytes: [1 << 20, 64 << 10, 32 << 10][random.below(3) as usize],
            watch_bytes: [1 << 20, 2000, 600][random.below(3) as usize],
            sync_ms: (0, max_sync_ms),
            latency_ms: (1, max_latency_ms),
            uses_channels: self.uses_channels,
        }
    }

    /// Runs it with one seed.
    pub async fn run(&self, seed: u64) -> Result<Report, Failure> {
        let world = World::new(seed, self.shape(seed));
        let finished = timeout(Duration::from_secs(3600), self.run_phases(&world)).await;
        if finished.is_err() {
            world.trace.violated("the scenario timed out".into());
        }
        world.stop_clients();
        let (what, steps) = (world.trace.violation(), world.trace.steps());
        for number in 0..world.count() {
            world.kill(number, false).await;
        }
        let model = world.model.lock();
        match what {
            Some(what) => Err(Failure {
                what,
                steps,
                tail: world.trace.tail(),
            }),
            None => Ok(Report {
                hash: world.trace.hash(),
                steps,
                counts: world.history.lock().counts,
                elections: model.elections,
                deaths: model.deaths,
                entries: model.committed.len() as u64,
                installs: model.installs,
                truncations: model.truncations,
                purges: model.purges,
                dead_run_proposals: model.dead_run_proposals,
                longest_stall: model.longest_stall,
            }),
        }
    }

    async fn run_phases(&self, world: &World) {
        world.start_checks();
        if !world.form_cluster().await {
            world
                .trace
                .violated("the members did not form a cluster".into());
            return;
        }
        // Let elections from the cluster's formation finish.
        sleep(Duration::from_secs(2)).await;
        let term = world.model.lock().term;
        let pause_ms = 20 + world.random_below(150);
        for number in 0..self.clients {
            tokio::spawn(Client::new(world, number, pause_ms).run());
        }
        let fault_time = Duration::from_secs(self.fault_seconds);
        match self.faults {
            [] => sleep(fault_time).await,
            kinds => world.inject_faults(kinds, fault_time).await,
        }
        world.heal().await;
        world.check_progress().await;
        sleep(Duration::from_secs(2)).await;
        if self.uses_channels {
            world.wait_for_all_channels(CHANNELS_LIMIT).await;
        }
        world.stop_clients();
        world.wait_until_caught_up().await;
        world.check_final_state().await;
        let final_term = world.model.lock().term;
        if self.stable_term && final_term != term {
            let what = format!("term {term} became {final_term}, for no reason");
            world.trace.violated(what);
        }
    }
}

impl World {
    /// Starts the founder and then the others, and waits until the cluster has formed.
    async fn form_cluster(&self) -> bool {
        self.ensure_started(0).await;
        let founder_ready = self.wait(FORMING_LIMIT, || {
            self.active_process(0)
                .is_some_and(|process| process.store.incarnation().is_some())
        });
        if !founder_ready.await {
            return false;
        }
        for number in 1..self.count() {
            self.ensure_started(number).await;
        }
        self.wait(FORMING_LIMIT, || self.is_formed()).await
    }

    /// Whether all members have joined and registered their runs, and enough of them have become voters.
    fn is_formed(&self) -> bool {
        let ids: BTreeSet<u64> = (0..self.count()).map(|number| self.id(number).0).collect();
        let model = self.model.lock();
        let Some((_, membership)) = model.memberships.last() else {
            return false;
        };
        let is_not_joint = membership.voters.len() == 1;
        let all_registered = || {
            let is_registered = |number| {
                self.active_process(number)
                    .is_some_and(|process| process.store.incarnation().is_some())
            };
            (0..self.count()).all(is_registered)
        };
        let voters = membership.voters.first().map_or(0, BTreeSet::len);
        // The store chooses three voters as soon as it has three members, and five with eight or more.
        let wanted = match ids.len() {
            0..=2 => 1,
            3..=7 => 3,
            _ => 5,
        };
        is_not_joint && voters >= wanted && membership.all == ids && all_registered()
    }

    /// Checks that a write is committed within four seconds.
    async fn check_progress(&self) {
        let began = Instant::now();
        let mut attempt = 0u64;
        while began.elapsed() < PROGRESS_LIMIT {
            attempt += 1;
            let number = self.leader().unwrap_or(attempt as usize % self.count());
            let Some(process) = self.active_process(number) else {
                sleep(Duration::from_millis(50)).await;
                continue;
            };
            let store = process.store.clone();
            let value: Bytes = format!("progress.{attempt}").into();
            let deadline = Instant::now() + Duration::from_millis(500);
            let put = async move {
                let put = store.put_if(b"progress", value, Expect::Any, None, deadline);
                put.await.is_ok()
            };
            let put = Tasks::gated(process.gate.clone()).spawn(put);
            if timeout(Duration::from_secs(2), put)
                .await
                .is_ok_and(|ok| ok.unwrap_or(false))
            {
                self.trace
                    .note(format_args!("committed again after {:?}", began.elapsed()));
                return;
            }
            self.restart_failed().await;
            sleep(Duration::from_millis(20)).await;
        }
        self.trace.violated(format!(
            "nothing is committed {PROGRESS_LIMIT:?} after healing"
        ));
    }

    /// Checks that any membership change finishes, and that the keys of dead runs are removed.
    async fn check_final_state(&self) {
        let is_not_joint = || {
            let model = self.model.lock();
            let last = model.memberships.last();
            last.is_some_and(|(_, membership)| membership.voters.len() == 1)
        };
        if !self.wait(CATCH_UP_LIMIT, is_not_joint).await {
            self.trace
                .violated("a membership change never finished".into());
        }
        // A key can belong to a run. An *orphaned owner* is a dead run whose keys have not been removed yet.
        let clean = || self.model.lock().state().orphaned_owners().next().is_none();
        if !self.wait(CATCH_UP_LIMIT, clean).await {
            self.trace
                .violated("the keys of dead runs were not removed".into());
        }
    }

    /// Whether the member refuses to start because its disk is damaged.
    fn is_refused(&self, number: usize) -> bool {
        let members = self.members.lock();
        members[number].damaged && members[number].running.is_none()
    }

    /// Waits until all members have applied all entries.
    async fn wait_until_caught_up(&self) {
        let caught_up = || {
            let model = self.model.lock();
            let last = model.committed.last_key_value().map(|(index, _)| *index);
            let applied = |number| model.applied(number) == last;
            (0..self.count()).all(|number| applied(number) || self.is_refused(number))
        };
        if !self.wait(CATCH_UP_LIMIT, caught_up).await {
            let model = self.model.lock();
            let applied: Vec<_> = (0..self.count())
                .map(|number| model.applied(number))
                .collect();
            let last = model.committed.len();
            drop(model);
            self.trace.violated(format!(
                "of {last} entries members have applied {applied:?}"
            ));
        }
    }
}

/// Everything that can go wrong.
pub const RANDOM: Scenario = Scenario {
    name: "random",
    sizes: &[1, 2, 3, 3, 3, 5, 7],
    faults: faults::ALL,
    ..BASE
};

const BASE: Scenario = Scenario {
    name: "",
    sizes: &[3, 3, 3, 5],
    faults: &[],
    stable_term: false,
    uses_channels: false,
    fault_seconds: 20,
    clients: 4,
};

pub const ALONE: Scenario = Scenario {
    name: "alone",
    sizes: &[1],
    faults: &[
        Fault::Kill,
        Fault::PowerCut,
        Fault::Pause,
        Fault::SlowDisk,
        Fault::FullDisk,
        Fault::FailingSync,
        Fault::ShortWrite,
        Fault::BadDisk,
    ],
    ..BASE
};

/// Nothing goes wrong.
pub const CALM: Scenario = Scenario {
    name: "calm",
    sizes: &[2, 3, 5],
    stable_term: true,
    ..BASE
};

/// Two members and one fault.
pub const TWO: Scenario = Scenario {
    name: "two",
    sizes: &[2],
    faults: &[Fault::Isolate],
    ..BASE
};

/// Five voters out of eight.
pub const FIVE: Scenario = Scenario {
    name: "five",
    sizes: &[8],
    faults: &[
        Fault::Kill,
        Fault::PowerCut,
        Fault::Isolate,
        Fault::Split,
        Fault::OneWay,
        Fault::Pause,
        Fault::Hold,
        Fault::Flap,
    ],
    ..BASE
};

pub const PARTITIONS: Scenario = Scenario {
    name: "partitions",
    faults: &[
        Fault::Isolate,
        Fault::Split,
        Fault::Partial,
        Fault::OneWayLink,
        Fault::OneWay,
        Fault::Loss,
        Fault::Hold,
        Fault::Flap,
        Fault::Reset,
        Fault::MovedAddress,
    ],
    ..BASE
};

pub const CRASHES: Scenario = Scenario {
    name: "crashes",
    faults: &[Fault::Kill, Fault::PowerCut, Fault::KillAll],
    ..BASE
};

pub const PAUSES: Scenario = Scenario {
    name: "pauses",
    faults: &[Fault::Pause, Fault::Pause, Fault::Isolate],
    ..BASE
};

/// Faults that end connections and runs while channels are in use.
pub const CHANNELS: Scenario = Scenario {
    name: "channels",
    faults: &[
        Fault::Kill,
        Fault::PowerCut,
        Fault::Pause,
        Fault::Isolate,
        Fault::Partial,
        Fault::OneWayLink,
        Fault::OneWay,
        Fault::Hold,
        Fault::Flap,
        Fault::Reset,
        Fault::MovedAddress,
    ],
    uses_channels: true,
    ..BASE
};

pub const DISKS: Scenario = Scenario {
    name: "disks",
    faults: &[
        Fault::SlowDisk,
        Fault::FullDisk,
        Fault::FailingSync,
        Fault::ShortWrite,
        Fault::BadDisk,
        Fault::PowerCut,
    ],
    ..BASE
};

/// Damaged data must be refused, not served.
pub const BITS: Scenario = Scenario {
    name: "bits",
    faults: &[Fault::FlippedBit, Fault::Kill, Fault::PowerCut],
    ..BASE
};

/// Leadership transfers during other faults.
pub const HAND_OVERS: Scenario = Scenario {
    name: "hand_overs",
    faults: &[
        Fault::HandOver,
        Fault::HandOver,
        Fault::HandOver,
        Fault::Kill,
        Fault::Pause,
        Fault::Partial,
        Fault::Hold,
    ],
    ..BASE
};

/// A member that is cut off and reconnects must not change the term.
pub const CUT_OFF: Scenario = Scenario {
    name: "cut_off",
    faults: &[Fault::CutOff],
    stable_term: true,
    ..BASE
};

/// A slow disk changes no term.
pub const SLOW_DISK: Scenario = Scenario {
    name: "slow_disk",
    faults: &[Fault::FixedSlowDisk],
    stable_term: true,
    ..BASE
};

pub const SCENARIOS: &[Scenario] = &[
    ALONE, CALM, TWO, FIVE, PARTITIONS, CRASHES, PAUSES, CHANNELS, DISKS, BITS, HAND_OVERS,
    CUT_OFF, SLOW_DISK, RANDOM,
];

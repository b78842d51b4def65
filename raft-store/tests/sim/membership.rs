//! End-to-end membership tests. Each *script* is an async function that changes a simulated cluster under client load, with
//! timing drawn from a seed. The scripts are in the submodules. This file runs them, and has the steps that they share.
//!
//! `World` is the simulated cluster, whose members are numbered from 0. Its `model` follows what the members report, and knows
//! the committed entries and the membership. `trace.violated` fails the test. `kill(number, false)` kills a process without
//! cutting its machine's power. Each process has a `gate` through which its tasks run, so that they are paused or killed together
//! with it.
//!
//! The leader's `next_step` is a text in its status, which names the membership change that it will make next.

use std::collections::BTreeSet;
use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use raft_store::Store;
use raft_store::simulation::{self, Failure};
use raft_store::tasks::Tasks;
use tokio::time::{Instant, sleep, timeout};

use super::client::Client;
use super::model::MemberIndex;
use super::runner;
use super::world::{Shape, World};

/// Declares a test that runs the script `run::$name` with up to `$members` members and `$seeds` seeds.
macro_rules! script {
    ($name:ident, $members:expr, $seeds:expr) => {
        #[test]
        fn $name() {
            let run = |world: World| -> std::pin::Pin<Box<dyn Future<Output = ()> + Send>> {
                Box::pin(async move { run::$name(&world).await })
            };
            let (name, members) = (stringify!($name), $members);
            seeds(Script { name, members, run }, $seeds);
        }
    };
}

mod founding;
mod scripts;
mod slow;
mod space;
mod stopped;
mod zones;

/// The timeout for a membership change. It covers the ten seconds before a learner may vote, elections, and a
/// margin.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A script, and how many members it has.
pub struct Script {
    pub name: &'static str,
    pub members: usize,
    pub run: fn(World) -> Pin<Box<dyn Future<Output = ()> + Send>>,
}

/// Derives the cluster's settings from the seed: how often snapshots are taken, how much of the log is kept, and how slow disks
/// and the network are. A setting moves to its next choice every `divisor` seeds, so that consecutive seeds try different
/// combinations.
fn shape(members: usize, seed: u64) -> Shape {
    let choose = |divisor: u64, choices: &[u64]| choices[(seed / divisor) as usize % choices.len()];
    Shape {
        members,
        snapshot_entries: choose(1, &[50, 20, 1_000_000]),
        keep_entries: choose(3, &[0, 30]),
        keep_bytes: choose(2, &[1 << 20, 500]),
        segment_bytes: choose(2, &[1 << 20, 64 << 10]),
        watch_bytes: choose(2, &[2000, 1 << 20]) as usize,
        sync_ms: (0, choose(2, &[1, 5, 20])),
        latency_ms: (1, choose(5, &[2, 10, 40])),
        uses_channels: false,
    }
}

/// Runs the seeds that [`simulation::seeds`] selects.
pub fn seeds(script: Script, count: u64) {
    let name = script.name;
    simulation::seeds(name, runner::COMMAND, count, move |seed| {
        runner::run_paused(run_seed(&script, seed))
    });
}

async fn run_seed(script: &Script, seed: u64) -> Result<(), Failure> {
    let world = World::new(seed, shape(script.members, seed));
    world.start_checks();
    let run = timeout(Duration::from_secs(3 * 3600), (script.run)(world.clone()));
    if run.await.is_err() {
        world.trace.violated("the script does not end".into());
    }
    world.stop_clients();
    for number in 0..world.count() {
        world.kill(number, false).await;
    }
    match world.trace.violation() {
        Some(what) => Err(Failure {
            what,
            steps: world.trace.steps(),
            tail: world.trace.tail(),
        }),
        None => Ok(()),
    }
}

impl World {
    /// Starts the first `count` members in turn, and then the clients.
    pub async fn start_cluster(&self, count: usize) {
        for number in 0..count {
            self.ensure_started(number).await;
            let founder_is_ready = || {
                self.active_process(0)
                    .is_some_and(|process| process.store.incarnation().is_some())
            };
            self.wait_until("the founder is ready", TIMEOUT, founder_is_ready)
                .await;
        }
        // The number of voters that the store chooses for this cluster size.
        let wanted = match count {
            0..=2 => 1,
            3..=7 => 3,
            _ => 5,
        };
        self.wait_for_members("all have joined", wanted, 0..count)
            .await;
        // Wait until the leader's status no longer shows the step that it has just finished.
        let is_settled = || self.next_step_starts_with("nothing to do");
        self.wait_until("the leader has no change pending", TIMEOUT, is_settled)
            .await;
        // Three clients, each of which pauses for 100 ms on average between its requests.
        for number in 0..3 {
            tokio::spawn(Client::new(self, number, 100).run());
        }
    }

    /// Waits for a condition, and reports a violation on timeout.
    pub async fn wait_until(&self, what: &str, limit: Duration, holds: impl FnMut() -> bool) {
        if !self.wait(limit, holds).await {
            let (voters, learners) = self.model.lock().voters_and_learners();
            let status = self
                .leader_and_store()
                .and_then(|(_, store)| store.status().ok());
            let next = status.as_ref().and_then(|status| status.next_step.clone());
            for member in status.into_iter().flat_map(|status| status.members) {
                self.trace.note(format_args!("{member:?}"));
            }
            self.trace.violated(format!("timed out after {limit:?} waiting for: {what}; voters {voters:?}, learners {learners:?}, next {next:?}"));
        }
    }

    /// Waits until the members are exactly `all`, with `count` voters and the rest learners.
    pub async fn wait_for_members(
        &self,
        what: &str,
        count: usize,
        all: impl IntoIterator<Item = MemberIndex>,
    ) {
        let all: BTreeSet<MemberIndex> = all.into_iter().collect();
        let is_settled = || {
            let (voters, learners) = self.model.lock().voters_and_learners();
            // There are two sets of voters while a change of the voters is still in progress.
            let [voters] = &voters[..] else {
                return false;
            };
            voters.len() == count && voters.union(&learners).copied().eq(all.iter().copied())
        };
        self.wait_until(what, TIMEOUT, is_settled).await;
    }

    /// Waits until exactly these are the voters.
    pub async fn wait_for_voters(&self, what: &str, wanted: impl IntoIterator<Item = MemberIndex>) {
        let wanted: BTreeSet<MemberIndex> = wanted.into_iter().collect();
        let are_voters = || self.model.lock().voters_and_learners().0 == [wanted.clone()];
        self.wait_until(what, TIMEOUT, are_voters).await;
    }

    /// The committed voters: one set, or the old and the new set during a change.
    pub fn voters_now(&self) -> Vec<BTreeSet<MemberIndex>> {
        self.model.lock().voters_and_learners().0
    }

    pub fn leader_and_store(&self) -> Option<(MemberIndex, Store)> {
        let number = self.leader()?;
        Some((number, self.active_process(number)?.store))
    }

    /// Whether the leader's next step starts with the text `step`.
    pub fn next_step_starts_with(&self, step: &str) -> bool {
        let status = self
            .leader_and_store()
            .and_then(|(_, store)| store.status().ok());
        let next = status.and_then(|status| status.next_step);
        next.is_some_and(|next| next.starts_with(step))
    }

    /// Makes the member `by` request the removal of `member`, and reports a violation unless that succeeds.
    pub async fn remove_member(&self, by: MemberIndex, member: MemberIndex) {
        let (Some(process), id) = (self.active_process(by), self.id(member)) else {
            self.trace.violated(format!("{by} is not up"));
            return;
        };
        let deadline = Instant::now() + TIMEOUT;
        let store = process.store.clone();
        let removing = async move { store.remove(id, deadline).await };
        let result = Tasks::gated(process.gate).spawn(removing).await;
        match result {
            Ok(Ok(())) => self.trace.note(format_args!("{member} is removed")),
            result => self
                .trace
                .violated(format!("{by} removes {member}: {result:?}")),
        }
    }

    /// Makes a member leave, without waiting: it may exit before the call returns.
    pub fn start_leaving(&self, member: MemberIndex) {
        let Some(process) = self.active_process(member) else {
            return;
        };
        let store = process.store.clone();
        Tasks::gated(process.gate)
            .spawn(async move { store.leave(Instant::now() + TIMEOUT).await });
    }

    /// Waits until the member's store fails with a reason that contains `why`.
    pub async fn wait_for_failure(&self, number: MemberIndex, why: &str) {
        let Some(process) = self.active_process(number) else {
            return;
        };
        let has_failed = || {
            process
                .fatal
                .lock()
                .as_ref()
                .is_some_and(|reason| reason.contains(why))
        };
        self.wait_until(&format!("{number} ends: {why}"), TIMEOUT, has_failed)
            .await;
        self.kill(number, false).await;
    }

    /// Waits for new commits, so that later checks see the state after a fault.
    pub async fn wait_for_commits(&self) {
        let before = self.model.lock().committed.len();
        let more = || self.model.lock().committed.len() > before + 10;
        self.wait_until("commits go on", TIMEOUT, more).await;
    }

    /// Waits for new commits, stops the clients, and waits until the given members have applied
    /// everything.
    pub async fn wait_for_convergence(&self, numbers: impl IntoIterator<Item = MemberIndex>) {
        let numbers: Vec<MemberIndex> = numbers.into_iter().collect();
        self.wait_for_commits().await;
        self.stop_clients();
        sleep(Duration::from_secs(2)).await;
        let caught_up = || {
            let model = self.model.lock();
            let last = model.committed.last_key_value().map(|(index, _)| *index);
            numbers.iter().all(|number| model.applied(*number) == last)
        };
        self.wait_until("all entries are applied", TIMEOUT, caught_up)
            .await;
    }

    /// Delays the traffic to a member by `delay` milliseconds, but not the traffic from it.
    pub fn delay_traffic_to(&self, member: MemberIndex, delay: u64) {
        let delay = Duration::from_millis(delay);
        for other in (0..self.count()).filter(|other| *other != member) {
            let (from, to) = (self.id(other), self.id(member));
            self.network.set_latency_of(from, to, delay, delay);
        }
    }

    pub async fn sleep_up_to_ms(&self, max_ms: u64) {
        sleep(Duration::from_millis(self.random_below(max_ms))).await;
    }
}

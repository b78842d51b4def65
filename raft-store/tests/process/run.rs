//! Runs members, clients and faults, and checks the result.
//!
//! `World` holds the members, which are real daemon processes numbered from 1.
//!
//! A *run* here is one whole test. Its *history* records all client operations, and the checker decides whether it is
//! linearizable.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::Directory;
use super::cell::{Launcher, NetworkMode};
use super::checker::{self, Verdict};
use super::clients::{self, ClientSettings};
use super::faults::{self, Fault};
use super::history::{self, Count, Operation, Outcome};
use super::net::Net;
use super::stalls::{self, Stall};
use super::world::{Exit, World};

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Plan {
    pub members: usize,
    pub clients: usize,
    pub time: Duration,
    pub seed: u64,
    /// Where to keep the history, if it is to be kept.
    pub keep: Option<PathBuf>,
}

/// The results of a run.
#[derive(Debug)]
pub struct Report {
    pub count: Count,
    pub faults: BTreeMap<Fault, u64>,
    /// Longest first.
    pub stalls: Vec<Stall>,
    /// Daemons that lost their lease.
    pub lease_exits: Vec<Exit>,
    /// The daemons that lost their lease although they were connected to a majority.
    pub unjustified_exits: Vec<Exit>,
    /// Violations: daemons that exited for another reason, and members that do not serve at the end
    /// or whose state differs.
    pub violations: Vec<String>,
    pub verdict: Verdict,
}

/// The longest allowed time without a commit while a majority is connected.
pub const MAX_STALL: Duration = Duration::from_secs(4);
/// A daemon's deadline for a request. A client waits one second longer.
const DEADLINE_SECONDS: u64 = 2;
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(DEADLINE_SECONDS + 1);
/// The timeout for a new cluster to serve.
pub const SERVE_TIMEOUT: Duration = Duration::from_secs(60);
/// The lease time plus the longest time without a leader. A member connected to a majority for this
/// long must have renewed its lease.
const RENEWAL_WINDOW: Duration = Duration::from_secs(10);
/// The checker's time for one key.
const SECONDS_PER_KEY: u64 = 120;

/// Starts a cluster, and waits until all members serve.
pub fn start_cluster(
    members: usize,
    mode: NetworkMode,
    launcher: Launcher,
    directory: &Path,
) -> World {
    start_cluster_on(Net::new(mode), members, launcher, directory)
}

/// Like [`start_cluster`], on an existing network.
pub fn start_cluster_on(net: Net, members: usize, launcher: Launcher, directory: &Path) -> World {
    let mut world = World::new(net, launcher, directory.to_owned());
    let deadline = DEADLINE_SECONDS.to_string();
    world.options = ["--deadline", &deadline].map(str::to_owned).to_vec();
    for number in 1..=members {
        world.add(number);
        world.start(number);
    }
    let not_serving = world.await_serving(SERVE_TIMEOUT);
    assert_eq!(
        not_serving,
        [0_usize; 0],
        "these do not serve after {SERVE_TIMEOUT:?}: {}",
        world.describe()
    );
    // There are five voters only from eight members on.
    let voters = if members < 3 { 1 } else { 3 };
    let voting = world.await_voters(voters, SERVE_TIMEOUT);
    assert!(voting, "no {voters} voters: {}", world.describe());
    world
}

/// The running clients.
pub struct Load {
    settings: ClientSettings,
    clients: usize,
    workers: Vec<JoinHandle<Vec<Operation>>>,
    /// When the clients started, in nanoseconds since the run began.
    started_at: u64,
}

impl Load {
    pub fn start(world: &World, clients: usize, seed: u64) -> Self {
        let settings = ClientSettings {
            targets: world.targets.clone(),
            seed,
            began: world.began,
            answer_timeout: ANSWER_TIMEOUT,
            should_stop: Arc::new(AtomicBool::new(false)),
        };
        Self {
            clients,
            workers: clients::start(&settings, clients),
            started_at: world.began.elapsed().as_nanos() as u64,
            settings,
        }
    }

    /// Stops the clients, reads every key at every member, and checks the history. All faults must
    /// be healed first.
    pub fn finish(self, world: &mut World, history: &Path) -> Report {
        let until = world.began.elapsed().as_nanos() as u64;
        self.settings.should_stop.store(true, Ordering::Relaxed);
        let mut operations = Vec::new();
        for worker in self.workers {
            operations.extend(worker.join().expect("a client does not panic"));
        }
        let count = Count::of(&operations);
        let written = operations
            .iter()
            .filter(|operation| matches!(operation.outcome, Outcome::Written(_)));
        let mut commits: Vec<u64> = written.map(|operation| operation.end).collect();
        commits.push(self.started_at);
        commits.sort_unstable();
        let not_serving = world.supervise_until_serving(SERVE_TIMEOUT);
        let mut violations = world.violations.clone();
        if !not_serving.is_empty() {
            let all = world.describe();
            violations.push(format!("{not_serving:?} do not serve at the end: {all}"));
        }
        let (reads, unanswered) = clients::read_all(&self.settings, &operations, self.clients);
        if unanswered > 0 {
            violations.push(format!("{unanswered} reads at the end had no answer"));
        }
        violations.extend(world.await_same_state(SERVE_TIMEOUT));
        operations.extend(reads);
        history::write(history, &operations).expect("there is space for the history");
        Report {
            count,
            faults: BTreeMap::new(),
            stalls: stalls::stalls(&commits, &world.situations, until),
            lease_exits: world.lease_exits.clone(),
            unjustified_exits: unjustified_exits(world),
            violations,
            verdict: checker::judge(history, SECONDS_PER_KEY),
        }
    }
}

/// The leases that were lost although their holders were connected to a majority.
fn unjustified_exits(world: &World) -> Vec<Exit> {
    let connected = |exit: &&Exit| {
        let from = exit.at.saturating_sub(RENEWAL_WINDOW.as_nanos() as u64);
        stalls::stayed_connected(exit.number, (from, exit.at), &world.situations)
    };
    world
        .lease_exits
        .iter()
        .filter(connected)
        .cloned()
        .collect()
}

/// Runs a plan.
pub fn run(plan: &Plan, mode: NetworkMode, launcher: Launcher) -> Report {
    let directory = Directory::new("histories");
    let mut world = start_cluster(plan.members, mode, launcher, &directory.0);
    let load = Load::start(&world, plan.clients, plan.seed);
    let counts = faults::run(&mut world, plan.seed, Instant::now() + plan.time);
    let file = plan
        .keep
        .clone()
        .unwrap_or_else(|| directory.0.join("history"));
    let mut report = load.finish(&mut world, &file);
    report.faults = counts;
    report
}

impl Report {
    pub fn print(&self) {
        let count = &self.count;
        println!(
            "{} operations: {} done, {} conflicts, {} unknown ({:.2} %), {} refused; {:.0} % put-if",
            count.operations(),
            count.done,
            count.conflicts,
            count.unknown,
            100.0 * count.unknown_share(),
            count.failed,
            100.0 * count.put_if_share(),
        );
        if !self.faults.is_empty() {
            println!(
                "{} faults: {:?}",
                self.faults.values().sum::<u64>(),
                self.faults
            );
        }
        for stall in self.stalls.iter().take(5) {
            let (at, length) = (stall.from as f64 / 1e9, stall.length.as_secs_f64());
            println!(
                "no commit for {length:.2} s from {at:.1} s on, with {:?} connected",
                stall.majority
            );
        }
        for exit in &self.lease_exits {
            println!("ended by itself: {}", exit.line);
        }
        for violation in &self.violations {
            println!("surprise: {violation}");
        }
        println!("{:?}", self.verdict);
    }

    /// The violations that do not depend on the machine's speed.
    pub fn safety_violations(&self) -> Vec<String> {
        let mut problems = Vec::new();
        if !matches!(self.verdict, Verdict::Linearizable(_)) {
            problems.push(format!("{:?}", self.verdict));
        }
        if self.count.put_if_share() < 0.30 {
            let percent = 100.0 * self.count.put_if_share();
            problems.push(format!("only {percent:.0} % put-if"));
        }
        problems.extend(self.violations.iter().cloned());
        problems
    }

    /// All violations, including those that count only on an otherwise idle machine.
    pub fn findings(&self) -> Vec<String> {
        let mut problems = self.safety_violations();
        if self.count.unknown_share() > 0.10 {
            let percent = 100.0 * self.count.unknown_share();
            problems.push(format!("{percent:.1} % unknown"));
        }
        let long = self.stalls.iter().filter(|stall| stall.length > MAX_STALL);
        problems.extend(long.map(|stall| format!("no commit: {stall:?}")));
        let unjustified_exits = self.unjustified_exits.iter().map(|exit| &exit.line);
        problems
            .extend(unjustified_exits.map(|line| format!("connected, and the lease lost: {line}")));
        problems
    }
}

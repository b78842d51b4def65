//! A seeded simulation of the keeper election and of slot moves.
//!
//! Several members run the real [`crate::KeeperElection`], [`crate::Rebalancer`] and Raft store, with a simulated network, disks,
//! clocks and database. `raft-store/tests/README.md` describes the simulated parts, and why a seed is reproducible.
//!
//! `SEEDS=n FIRST=k SCENARIO=name cargo test --workspace --lib simulation` runs n seeds of each scenario, or of one.
//!
//! These invariants are checked continuously: only one run can write to a slot; there is only one keeper, the one in the record;
//! and no healthy, connected run is declared dead. After the faults stop, every slot must soon have a home and stay there.

mod database;
mod faults;
mod process;
mod world;

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use faults::Fault;
use futures_util::future::join_all;
use raft_store::random::Random;
use raft_store::simulation::{self, Failure};
use tokio::time::{Instant, sleep};
use world::{OLDER_MEMBER, World};

/// The time limit from the first start until all members know the keeper.
const FORMATION_TIMEOUT: Duration = Duration::from_secs(60);
/// The time for members to become voters, after which any one may fail.
const PROMOTION_TIME: Duration = Duration::from_secs(10);
/// For this long after the database is back, a member may still wait for a lost answer, and be declared dead.
const DATABASE_RECOVERY_TIME: Duration = Duration::from_secs(6);
/// After the last fault, all members must be running and agree on the keeper within this time.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(30);
/// The keeper must then stay the same for this long.
const STABLE_TIME: Duration = Duration::from_secs(15);

/// The interval between shutdowns in a rolling restart.
const RESTART_INTERVAL: Duration = Duration::from_secs(5);

/// A scenario, and the guards in `keeper.rs` and `keeper/takeover.rs` that it tests: it fails without them.
#[derive(Debug, Clone, Copy)]
enum Plan {
    /// The keeper fails repeatedly without other faults, and another must take over in time. Tests fencing, and that a keeper
    /// which has lost only the database is replaced.
    KeeperFailures,
    /// The new keeper panics as it starts. Its process must exit instead of keeping the role. Tests `spawn_essential`.
    KeeperPanic,
    /// A rolling restart of all members. The keeper changes at most twice. Tests the order of the candidates.
    Rolling,
    /// One member is upgraded, an older one restarts, and the keeper fails. The newest version must win. Tests the order too.
    Update,
    /// Only the database fails, for all members, and the keeper must not change. Tests that a keeper is replaced only after a
    /// long silence.
    Database,
    /// Members are killed one at a time, and their slots must go to the members with the mirrors. Tests that the successors of an
    /// unreachable home do not change.
    KillEach,
    /// Nothing fails, and members ask the database only about the one that reports no contact with it. Tests `keeper/contact.rs`.
    Idle,
    /// Overlapping faults of these kinds. Tests fencing, the compare-and-set, the check of a home's database connections after
    /// its link closes, and the read barrier before it is declared dead.
    Faults(&'static [Fault]),
}

/// The printed summary of a simulation.
#[derive(Debug, Default)]
#[allow(dead_code)] // Read by people.
struct Report {
    keepers: usize,
    /// How often a run opened slots.
    opened: u64,
    /// The number of database writes by keepers.
    writes: u64,
    steps: u64,
    convergence_time: Duration,
}

macro_rules! scenarios {
    ($spreads:literal: $($name:ident $seeds:literal $plan:expr;)*) => {$(
        #[test]
        fn $name() {
            seeds(stringify!($name), $seeds, $plan, $spreads);
        }
    )*};
}

// The flag is `cluster.spread`; in these scenarios the keeper has all slots. Each line is a test's name, its number of seeds in a
// long test run, and its plan. A short run uses an eighth of the seeds, starting at 1. Seed 2 is the first with five members.
scenarios! {
    false:
    deaths 3 Plan::KeeperFailures;
    bug 2 Plan::KeeperPanic;
    rolling 4 Plan::Rolling;
    update 4 Plan::Update;
    database 4 Plan::Database;
    freezes 6 Plan::Faults(&[Fault::Freeze, Fault::Kill, Fault::NoDatabase]);
    cuts 5 Plan::Faults(&[Fault::Isolate, Fault::CutOff, Fault::Partition, Fault::OneWay, Fault::Reset]);
    random 16 Plan::Faults(faults::ALL);
}

// In these scenarios the slots are spread over all members.
scenarios! {
    true:
    spread_idle 16 Plan::Idle;
    spread_in_turn 8 Plan::KillEach;
    spread_coming_and_going 8 Plan::Faults(&[Fault::Stop, Fault::Kill, Fault::PowerCut]);
    spread_freezes 8 Plan::Faults(&[Fault::Freeze, Fault::Kill, Fault::NoDatabase]);
    spread_cuts 8 Plan::Faults(&[Fault::Isolate, Fault::CutOff, Fault::Partition, Fault::OneWay, Fault::Reset]);
    spread_random 16 Plan::Faults(faults::ALL);
}

fn seeds(name: &str, count: u64, plan: Plan, spreads: bool) {
    let command = "cargo test --workspace --lib simulation";
    let reports = simulation::seeds(name, command, count, move |seed| {
        run_seed(seed, plan, spreads)
    });
    let mut total = Report::default();
    for report in &reports {
        total.keepers += report.keepers;
        total.opened += report.opened;
        total.writes += report.writes;
        total.steps += report.steps;
        total.convergence_time = total.convergence_time.max(report.convergence_time);
    }
    println!("{name}: {} seeds, {total:?}", reports.len());
}

fn run_seed(seed: u64, plan: Plan, spreads: bool) -> Result<Report, Failure> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).build();
    simulation::alone(runtime.expect("a runtime"), run(seed, plan, spreads))
}

async fn run(seed: u64, plan: Plan, spreads: bool) -> Result<Report, Failure> {
    let world = World::new(seed, [3, 3, 5][(seed % 3) as usize], spreads);
    (0..world.count()).for_each(|number| drop(tokio::spawn(world.clone().start(number))));
    converge(&world, FORMATION_TIMEOUT).await;
    sleep(PROMOTION_TIME).await;
    match plan {
        Plan::KeeperFailures => fail_keepers(&world).await,
        Plan::KeeperPanic => {
            world.next_keeper_panics.store(true, Ordering::SeqCst);
            let (keeper, time) = (world.pick_victim(), world.random_duration());
            world.clone().inject(Fault::Kill, keeper, time).await;
        }
        Plan::Rolling => stop_each(&world).await,
        Plan::KillEach => kill_each(&world).await,
        Plan::Update => update_one(&world).await,
        Plan::Idle => check_idle_queries(&world).await,
        Plan::Database => {
            use Fault::{DatabaseDown, DatabaseRestart, DatabaseSlow};
            let before = world.database.keepers();
            let kinds = &[DatabaseDown, DatabaseSlow, DatabaseRestart];
            inject_faults(&world, kinds, Duration::from_secs(60)).await;
            sleep(STABLE_TIME).await;
            world.check_keeper_changes(&before, 0);
        }
        Plan::Faults(kinds) => {
            inject_faults(&world, kinds, Duration::from_secs(60)).await;
            sleep(DATABASE_RECOVERY_TIME).await;
        }
    }
    let convergence_time = converge(&world, CONVERGENCE_TIMEOUT).await;
    let before = world.database.keepers();
    // Shares are nearly even before the last slots have moved.
    sleep(if spreads { STABLE_TIME } else { Duration::ZERO }).await;
    let opened = world.database.opened();
    sleep(STABLE_TIME).await;
    world.check_keeper_changes(&before, 0);
    if world.database.opened() != opened || !world.has_converged() {
        world.trace.violated("slots keep moving".to_owned());
    }
    world.end();
    let (steps, tail) = (world.trace.steps(), world.trace.tail());
    match world.trace.violation() {
        Some(what) => Err(Failure { what, steps, tail }),
        None => Ok(Report {
            keepers: world.database.keepers().len(),
            opened,
            writes: world.database.writes(),
            steps,
            convergence_time,
        }),
    }
}

impl World {
    /// Reports a violation if the keeper has changed more than `most` times.
    fn check_keeper_changes(&self, before: &[u64], most: usize) {
        let now = self.database.keepers();
        if now.len() > before.len() + most {
            let what = format!("the keepers were {before:?}, and are {now:?}");
            self.trace.violated(what);
        }
    }
}

/// The ways in which a keeper fails, as (fault, its duration in seconds, time limit for the takeover in seconds).
const KEEPER_FAILURES: [(Fault, u64, u64); 6] = [
    (Fault::Kill, 0, 3),
    (Fault::Kill, 20, 3),
    (Fault::PowerCut, 20, 12),
    (Fault::Freeze, 20, 12),
    (Fault::NoDatabase, 40, 30),
    (Fault::Stop, 0, 5),
];

async fn fail_keepers(world: &World) {
    for _ in 0..KEEPER_FAILURES.len() {
        let (fault, time, limit) =
            KEEPER_FAILURES[world.random.below(KEEPER_FAILURES.len() as u64) as usize];
        let (time, limit) = (Duration::from_secs(time), Duration::from_secs(limit));
        let (Some(keeper), before) = (world.keeper(), world.database.keepers()) else {
            return;
        };
        let inject = tokio::spawn(world.clone().inject(fault, keeper, time));
        let serves = || world.database.keepers().len() > before.len() && world.keeper().is_some();
        if world.wait(limit, serves).await.is_none() {
            let what = format!("{fault:?}: no new keeper within {limit:?}");
            world.trace.violated(what);
        }
        let _ = inject.await;
        converge(world, CONVERGENCE_TIMEOUT).await;
        sleep(STABLE_TIME).await;
        world.check_keeper_changes(&before, 1);
    }
}

async fn stop_each(world: &World) {
    let (before, first) = (world.database.keepers(), world.random.below(5) as usize);
    for number in 0..world.count() {
        world.stop((first + number) % world.count());
        sleep(RESTART_INTERVAL).await;
        converge(world, CONVERGENCE_TIMEOUT).await;
    }
    world.check_keeper_changes(&before, 2);
}

async fn kill_each(world: &World) {
    for number in 0..world.count() {
        sleep(Duration::from_millis(world.random.below(1_000))).await;
        if let Some(process) = &world.processes()[number] {
            world
                .database
                .expect_successors(process.run, process.successors());
        }
        let time = Duration::from_millis(world.random.below(3_000));
        world.clone().inject(Fault::Kill, number, time).await;
        converge(world, CONVERGENCE_TIMEOUT).await;
        sleep(RESTART_INTERVAL).await;
    }
}

async fn check_idle_queries(world: &World) {
    world.database.take_queried();
    sleep(STABLE_TIME).await;

    let all = world.database.take_queried().into_iter();
    let by_newer_members = all.filter(|(from, _)| *from != OLDER_MEMBER);
    let queried: BTreeSet<u64> = by_newer_members.map(|(_, run)| run).collect();
    let older = world.processes()[OLDER_MEMBER]
        .as_ref()
        .map(|process| process.run);
    if !queried.iter().eq(&older) {
        let what = format!("the database was asked about {queried:?}, instead of {older:?}");
        world.trace.violated(what);
    }
}

async fn update_one(world: &World) {
    let newest = world.random.below(world.count() as u64) as usize;
    world.update(newest);
    world.stop(newest);
    sleep(RESTART_INTERVAL).await;
    converge(world, CONVERGENCE_TIMEOUT).await;
    let older = (newest + 1) % world.count();
    let inject = world.clone().inject(Fault::Kill, older, Duration::ZERO);
    inject.await;
    converge(world, CONVERGENCE_TIMEOUT).await;
    if let Some(keeper) = world.keeper().filter(|keeper| *keeper != newest) {
        world.stop(keeper);
        sleep(RESTART_INTERVAL).await;
        converge(world, CONVERGENCE_TIMEOUT).await;
    }
    if world.keeper() != Some(newest) {
        let what = format!(
            "{newest} has the newest version, but the keeper is {:?}",
            world.keeper()
        );
        world.trace.violated(what);
    }
}

/// Injects random faults of these kinds for `time`. They may overlap.
async fn inject_faults(world: &World, kinds: &[Fault], time: Duration) {
    let until = Instant::now() + time;
    let mut faults = Vec::new();
    while Instant::now() < until && world.trace.violation().is_none() {
        sleep(Duration::from_millis(world.random.below(6_000))).await;
        let kind = kinds[world.random.below(kinds.len() as u64) as usize];
        let (number, time) = (world.pick_victim(), world.random_duration());
        faults.push(tokio::spawn(world.clone().inject(kind, number, time)));
    }
    join_all(faults).await;
}

/// Waits until the cluster has converged, and returns how long that took. Reports a violation after `limit`.
async fn converge(world: &World, limit: Duration) -> Duration {
    let took = world.wait(limit, || world.has_converged()).await;
    took.unwrap_or_else(|| {
        world
            .trace
            .violated(format!("no convergence within {limit:?}"));
        limit
    })
}

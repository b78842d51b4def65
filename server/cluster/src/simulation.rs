//! A seeded simulation of the keeper election and of slot moves.
//!
//! Several members run the real [`crate::KeeperElection`], [`crate::Rebalancer`] and Raft store, with a simulated network, disks,
//! clocks and database. `raft-store/tests/README.md` describes the simulated parts, and why a seed is reproducible. In the names
//! and comments of the simulation, "the home" without a slot means the keeper.
//!
//! `SEEDS=n FIRST=k SCENARIO=name cargo test -p eider-cluster --lib simulation` runs n seeds of each scenario, or of one.
//!
//! These invariants are checked continuously: only one run can write to a slot; there is only one keeper, the one in the record;
//! and no healthy, connected run is declared dead. After the faults stop, every slot must soon have a home and stay there.

mod database;
mod faults;
mod process;
mod world;

use std::sync::atomic::Ordering;
use std::time::Duration;

use faults::Fault;
use futures_util::future::join_all;
use raft_store::random::Random;
use raft_store::simulation::{self, Failure};
use tokio::time::{Instant, sleep};
use world::World;

/// The time limit from the first start until all members know the keeper.
const FORMING: Duration = Duration::from_secs(60);
/// The time for members to become voters, after which any one may fail.
const STEADY: Duration = Duration::from_secs(10);
/// For so long after it has the database again, a home may still wait for an answer that never comes, and be taken for dead.
const UNHEARD: Duration = Duration::from_secs(6);
/// Once nothing is wrong, everybody runs again and knows the home within this time…
const SETTLING: Duration = Duration::from_secs(30);
/// …and nobody else takes its place in this.
const STAYS: Duration = Duration::from_secs(15);

/// The interval between shutdowns in a rolling restart.
const ROLLING: Duration = Duration::from_secs(5);

/// A scenario, and the guards in `keeper.rs` and `keeper/takeover.rs` that it tests: it fails without them.
#[derive(Debug, Clone, Copy)]
enum Plan {
    /// The keeper fails repeatedly without other faults, and another must take over in time. Tests fencing, and that a keeper
    /// which has lost only the database is replaced.
    Deaths,
    /// The new keeper panics as it starts. Its process must exit instead of keeping the role. Tests `spawn_essential`.
    Bug,
    /// A rolling restart of all members. The keeper changes at most twice. Tests the order of the candidates.
    Rolling,
    /// One member is upgraded, an older one restarts, and the keeper fails. The newest version must win. Tests the order too.
    Update,
    /// Only the database fails, for all members, and the keeper must not change. Tests that a keeper is replaced only after a
    /// long silence.
    Database,
    /// Members are killed one at a time, and their slots must go to the members with the mirrors. Tests that the successors of an
    /// unreachable home do not change.
    InTurn,
    /// Overlapping faults of these kinds. Tests fencing, the compare-and-set, the check of a home's database connections after
    /// its link closes, and the read barrier before it is declared dead.
    Trouble(&'static [Fault]),
}

/// The printed summary of a simulation.
#[derive(Debug, Default)]
#[allow(dead_code)] // Read by people.
struct Report {
    homes: usize,
    opened: u64,
    writes: u64,
    steps: u64,
    longest: Duration,
}

macro_rules! scenarios {
    ($spreads:literal: $($name:ident $seeds:literal $plan:expr;)*) => {$(
        #[test]
        fn $name() {
            seeds(stringify!($name), $seeds, $plan, $spreads);
        }
    )*};
}

// The numbers are the seeds of the long form. With 16, the short form runs two, and the second has five members.
// The keeper has all slots.
scenarios! {
    false:
    deaths 3 Plan::Deaths;
    bug 2 Plan::Bug;
    rolling 4 Plan::Rolling;
    update 4 Plan::Update;
    database 4 Plan::Database;
    freezes 6 Plan::Trouble(&[Fault::Freeze, Fault::Kill, Fault::NoDatabase]);
    cuts 5 Plan::Trouble(&[Fault::Isolate, Fault::CutOff, Fault::Partition, Fault::OneWay, Fault::Reset]);
    random 16 Plan::Trouble(faults::ALL);
}

// Slots are spread.
scenarios! {
    true:
    spread_in_turn 8 Plan::InTurn;
    spread_coming_and_going 8 Plan::Trouble(&[Fault::Stop, Fault::Kill, Fault::PowerCut]);
    spread_freezes 8 Plan::Trouble(&[Fault::Freeze, Fault::Kill, Fault::NoDatabase]);
    spread_cuts 8 Plan::Trouble(&[Fault::Isolate, Fault::CutOff, Fault::Partition, Fault::OneWay, Fault::Reset]);
    spread_random 16 Plan::Trouble(faults::ALL);
}

fn seeds(name: &str, count: u64, plan: Plan, spreads: bool) {
    let command = "cargo test -p eider --lib simulation";
    let reports = simulation::seeds(name, command, count, move |seed| one(seed, plan, spreads));
    let mut total = Report::default();
    for report in &reports {
        total.homes += report.homes;
        total.opened += report.opened;
        total.writes += report.writes;
        total.steps += report.steps;
        total.longest = total.longest.max(report.longest);
    }
    println!("{name}: {} seeds, {total:?}", reports.len());
}

fn one(seed: u64, plan: Plan, spreads: bool) -> Result<Report, Failure> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).build();
    simulation::alone(runtime.expect("a runtime"), run(seed, plan, spreads))
}

async fn run(seed: u64, plan: Plan, spreads: bool) -> Result<Report, Failure> {
    let world = World::new(seed, [3, 3, 5][(seed % 3) as usize], spreads);
    (0..world.count()).for_each(|number| drop(tokio::spawn(world.clone().start(number))));
    settles(&world, FORMING).await;
    sleep(STEADY).await;
    match plan {
        Plan::Deaths => end_homes(&world).await,
        Plan::Bug => {
            world.has_bug.store(true, Ordering::SeqCst);
            let (home, time) = (world.someone(), world.drawn_time());
            world.clone().happens(Fault::Kill, home, time).await;
        }
        Plan::Rolling => stop_each(&world).await,
        Plan::InTurn => kill_each(&world).await,
        Plan::Update => update_one(&world).await,
        Plan::Database => {
            use Fault::{DatabaseAway, DatabaseLate, DatabaseRestart};
            let before = world.database.homes();
            let kinds = &[DatabaseAway, DatabaseLate, DatabaseRestart];
            trouble(&world, kinds, Duration::from_secs(60)).await;
            sleep(STAYS).await;
            world.moved(&before, 0);
        }
        Plan::Trouble(kinds) => {
            trouble(&world, kinds, Duration::from_secs(60)).await;
            sleep(UNHEARD).await;
        }
    }
    let longest = settles(&world, SETTLING).await;
    let before = world.database.homes();
    // Shares are nearly even before the last slots have moved.
    sleep(if spreads { STAYS } else { Duration::ZERO }).await;
    let opened = world.database.opened();
    sleep(STAYS).await;
    world.moved(&before, 0);
    if world.database.opened() != opened || !world.agrees() {
        world.trace.violated("slots do not come to rest".to_owned());
    }
    world.end();
    let (steps, tail) = (world.trace.steps(), world.trace.tail());
    match world.trace.violation() {
        Some(what) => Err(Failure { what, steps, tail }),
        None => Ok(Report {
            homes: world.database.homes().len(),
            opened,
            writes: world.database.writes(),
            steps,
            longest,
        }),
    }
}

impl World {
    /// Reports a violation if the keeper has changed more than `most` times.
    fn moved(&self, before: &[u64], most: usize) {
        let now = self.database.homes();
        if now.len() > before.len() + most {
            let what = format!("the homes were {before:?}, and are {now:?}");
            self.trace.violated(what);
        }
    }
}

/// A home that ends: for how many seconds, and within how many another serves.
const ENDS: [(Fault, u64, u64); 6] = [
    (Fault::Kill, 0, 3),
    (Fault::Kill, 20, 3),
    (Fault::PowerCut, 20, 12),
    (Fault::Freeze, 20, 12),
    (Fault::NoDatabase, 40, 30),
    (Fault::Stop, 0, 5),
];

async fn end_homes(world: &World) {
    for _ in 0..ENDS.len() {
        let (fault, time, limit) = ENDS[world.random.below(ENDS.len() as u64) as usize];
        let (time, limit) = (Duration::from_secs(time), Duration::from_secs(limit));
        let (Some(home), before) = (world.home(), world.database.homes()) else {
            return;
        };
        let happens = tokio::spawn(world.clone().happens(fault, home, time));
        let serves = || world.database.homes().len() > before.len() && world.home().is_some();
        if world.wait(limit, serves).await.is_none() {
            let what = format!("{fault:?}: nobody else serves for {limit:?}");
            world.trace.violated(what);
        }
        let _ = happens.await;
        settles(world, SETTLING).await;
        sleep(STAYS).await;
        world.moved(&before, 1);
    }
}

async fn stop_each(world: &World) {
    let (before, first) = (world.database.homes(), world.random.below(5) as usize);
    for number in 0..world.count() {
        world.stop((first + number) % world.count());
        sleep(ROLLING).await;
        settles(world, SETTLING).await;
    }
    world.moved(&before, 2);
}

async fn kill_each(world: &World) {
    for number in 0..world.count() {
        sleep(Duration::from_millis(world.random.below(1_000))).await;
        if let Some(process) = &world.processes()[number] {
            world.database.expect_heirs(process.run, process.heirs());
        }
        let time = Duration::from_millis(world.random.below(3_000));
        world.clone().happens(Fault::Kill, number, time).await;
        settles(world, SETTLING).await;
        sleep(ROLLING).await;
    }
}

async fn update_one(world: &World) {
    let newest = world.random.below(world.count() as u64) as usize;
    world.update(newest);
    world.stop(newest);
    sleep(ROLLING).await;
    settles(world, SETTLING).await;
    let older = (newest + 1) % world.count();
    let happens = world.clone().happens(Fault::Kill, older, Duration::ZERO);
    happens.await;
    settles(world, SETTLING).await;
    if let Some(home) = world.home().filter(|home| *home != newest) {
        world.stop(home);
        sleep(ROLLING).await;
        settles(world, SETTLING).await;
    }
    if world.home() != Some(newest) {
        let what = format!(
            "{newest} is of the newest version, and {:?} serves",
            world.home()
        );
        world.trace.violated(what);
    }
}

/// Faults that come one after the other, while those before may still go on.
async fn trouble(world: &World, kinds: &[Fault], time: Duration) {
    let until = Instant::now() + time;
    let mut faults = Vec::new();
    while Instant::now() < until && world.trace.violation().is_none() {
        sleep(Duration::from_millis(world.random.below(6_000))).await;
        let kind = kinds[world.random.below(kinds.len() as u64) as usize];
        let (number, time) = (world.someone(), world.drawn_time());
        faults.push(tokio::spawn(world.clone().happens(kind, number, time)));
    }
    join_all(faults).await;
}

/// Waits until everybody knows the home, and complains where that takes too long.
async fn settles(world: &World, limit: Duration) -> Duration {
    let took = world.wait(limit, || world.agrees()).await;
    took.unwrap_or_else(|| {
        world
            .trace
            .violated(format!("no home that all see for {limit:?}"));
        limit
    })
}

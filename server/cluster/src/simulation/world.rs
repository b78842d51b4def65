//! The simulated world: the members, one network and one database, and the checks of the invariants. Each member has its own disk
//! and clock, and a `Gate` that can pause or kill its tasks.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use eider_base::slots::ALL_SLOTS;
use parking_lot::Mutex;
use raft_store::clock::RuntimeClock;
use raft_store::discovery::Fixed;
use raft_store::disk::SimDisk;
use raft_store::founding::Alone;
use raft_store::ids::MemberId;
use raft_store::random::{Random, Seeded};
use raft_store::simulation::Trace;
use raft_store::tasks::{Gate, Tasks};
use raft_store::transport::sim::Network;
use raft_store::{Parts, Settings};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::database::{Database, MemberIndex};
use super::process::{self, Process};
use crate::keeper_record::{KEY, Record, State};

/// Directory of a member on its own disk.
const DIR: &str = "member";
/// The delay before the simulated supervisor restarts a process.
const RESTART: Duration = Duration::from_secs(2);
/// How long after a fault a member may still be declared dead.
const MARGIN: Duration = Duration::from_secs(12);
/// This member behaves like an older version in a mixed cluster: it sets no failure timeout and relies on its lease alone, and it
/// reports no contact with the database.
pub const OLDER_MEMBER: MemberIndex = 2;

struct Member {
    id: MemberId,
    disk: SimDisk,
    /// The drift of its clock, in parts per million.
    rate_ppm: i32,
    starts: u64,
    /// The installed version, which its next process will run.
    version: u64,
    running: Option<Running>,
    /// Whether its last process is still being cleaned up.
    ending: bool,
    /// From this time on it counts as healthy, so declaring it dead is a violation.
    healthy_from: Instant,
}

struct Running {
    version: u64,
    gate: Arc<Gate>,
    stop: CancellationToken,
    paused: bool,
    /// Set once the process has registered in the Raft store.
    process: Option<Arc<Process>>,
}

/// Clones share the same state.
#[derive(Clone)]
pub struct World(Arc<Inner>);

pub struct Inner {
    seed: u64,
    pub trace: Trace,
    pub random: Seeded,
    pub network: Network,
    pub database: Database,
    members: Mutex<Vec<Member>>,
    /// Makes the next keeper panic as it starts.
    pub next_keeper_panics: AtomicBool,
    /// `cluster.spread`.
    pub spreads: bool,
}

impl std::ops::Deref for World {
    type Target = Inner;

    fn deref(&self) -> &Inner {
        &self.0
    }
}

fn address(number: MemberIndex) -> String {
    format!("m{number}:1")
}

impl World {
    /// Creates the world without starting any member. Must be called inside a runtime.
    pub fn new(seed: u64, members: usize, spreads: bool) -> World {
        let (trace, random) = (Trace::begin(), Seeded::new(seed, "world"));
        let network = Network::new(Arc::new(Seeded::new(seed, "net")));
        let max_latency_ms = [2, 20, 60][random.below(3) as usize];
        network.set_latency(
            Duration::from_millis(1),
            Duration::from_millis(max_latency_ms),
        );
        let member = |number| {
            let disk = SimDisk::new(Arc::new(Seeded::new(seed, &format!("disk/{number}"))));
            disk.set_clock(Arc::new(RuntimeClock::new(0)));
            disk.set_sync_time(Duration::ZERO, Duration::from_millis(5));
            Member {
                // The store uses the first number from this generator as the member's id.
                id: MemberId(Seeded::new(seed, &format!("member/{number}/0")).u64()),
                disk,
                rate_ppm: random.below(20_001) as i32 - 10_000,
                starts: 0,
                version: 1,
                running: None,
                ending: false,
                healthy_from: Instant::now(),
            }
        };
        World(Arc::new(Inner {
            seed,
            members: Mutex::new((0..members).map(member).collect()),
            database: Database::new(seed, trace.clone()),
            trace,
            random,
            network,
            next_keeper_panics: AtomicBool::new(false),
            spreads,
        }))
    }

    pub fn count(&self) -> usize {
        self.members.lock().len()
    }

    pub fn id(&self, number: MemberIndex) -> MemberId {
        self.members.lock()[number].id
    }

    pub fn others(&self, number: MemberIndex) -> Vec<MemberId> {
        let others = (0..self.count()).filter(|other| *other != number);
        others.map(|other| self.id(other)).collect()
    }

    /// Starts a member's process, if it has none.
    pub async fn start(self, number: MemberIndex) {
        while self.members.lock()[number].ending {
            sleep(Duration::from_millis(1)).await;
        }
        let count = self.count();
        let mut members = self.members.lock();
        let member = &mut members[number];
        if member.running.is_some() {
            return;
        }
        let start_number = member.starts;
        member.starts += 1;
        let seeded =
            |what: &str| Seeded::new(self.seed, &format!("{what}/{number}/{start_number}"));
        let gate = Gate::new(Box::new(seeded("gate")));
        let tasks = Tasks::gated(gate.clone());
        let disk = Arc::new(member.disk.clone());
        let parts = Parts {
            random: Arc::new(seeded("member")),
            clock: Arc::new(RuntimeClock::new(member.rate_ppm)),
            transport: self.network.transport(member.id, &address(number)),
            founding: Arc::new(Alone::new(disk.clone(), DIR)),
            disk,
            discovery: Arc::new([Box::new(Fixed((0..count).map(address).collect()))]),
            spawner: Arc::new(tasks.clone()),
            tasks: tasks.clone(),
        };
        let mut settings = Settings::new(DIR);
        settings.info.addresses = vec![address(number)];
        settings.may_found = number == 0;
        if number != OLDER_MEMBER {
            let seconds = eider_config::Cluster::default().failure_timeout_seconds;
            settings.failure_timeout = Duration::from_secs(seconds.into());
        }
        settings.rules.promote_after = Duration::from_secs(1);
        // Small, because the simulated disk keeps whole segments in memory.
        settings.segment_bytes = 256 << 10;
        let stop = CancellationToken::new();
        member.running = Some(Running {
            version: member.version,
            gate,
            stop: stop.clone(),
            paused: false,
            process: None,
        });
        drop(members);
        self.trace.note(format_args!("{number} starts"));
        tasks.spawn(process::live(self.clone(), number, settings, parts, stop));
    }

    /// Records that a process has registered its run.
    pub fn record_run(&self, number: MemberIndex, process: &Arc<Process>) {
        self.trace
            .note(format_args!("{number} is run {}", process.run));
        if let Some(running) = &mut self.members.lock()[number].running {
            running.process = Some(process.clone());
        }
    }

    /// Kills a process at once. With `loses_power`, its machine loses power too. None of its tasks runs after this returns.
    pub fn kill(&self, number: MemberIndex, loses_power: bool) {
        let (running, id, disk) = {
            let member = &mut self.members.lock()[number];
            let Some(running) = member.running.take() else {
                return;
            };
            member.ending = true;
            (running, member.id, member.disk.clone())
        };
        if loses_power {
            self.network.power_off(id)
        } else {
            self.network.crash(id)
        }
        running.gate.kill();
        let (world, run) = (self.clone(), running.process.map(|process| process.run));
        tokio::spawn(async move {
            // Give the runtime time to drop the process's tasks.
            sleep(Duration::from_millis(1)).await;
            if loses_power {
                disk.power_cut()
            } else {
                disk.kill()
            }
            match run {
                Some(run) if loses_power => world.database.disconnect_after_keepalive(run),
                Some(run) => world.database.disconnect(run),
                None => {}
            }
            world.members.lock()[number].ending = false;
        });
    }

    /// Handles a process that exits by itself, and restarts it after a delay.
    pub fn exit_and_restart(&self, number: MemberIndex, why: &str) {
        self.trace.note(format_args!("{number} ends: {why}"));
        self.kill(number, false);
        let world = self.clone();
        tokio::spawn(async move {
            sleep(RESTART).await;
            world.start(number).await;
        });
    }

    /// Freezes a process, or lets it continue.
    pub fn pause(&self, number: MemberIndex, paused: bool) {
        let mut members = self.members.lock();
        let Some(running) = &mut members[number].running else {
            return;
        };
        running.paused = paused;
        if paused {
            running.gate.close()
        } else {
            running.gate.open()
        }
    }

    /// SIGTERM.
    pub fn stop(&self, number: MemberIndex) {
        if let Some(running) = &self.members.lock()[number].running {
            running.stop.cancel();
        }
    }

    /// Upgrades a member's binary for its next start.
    pub fn update(&self, number: MemberIndex) {
        self.members.lock()[number].version += 1;
    }

    /// The version that a member is running; 0 if it is down.
    pub fn version(&self, id: MemberId) -> u64 {
        let members = self.members.lock();
        let member = members.iter().find(|member| member.id == id);
        let running = member.and_then(|member| member.running.as_ref());
        running.map_or(0, |running| running.version)
    }

    /// Marks a member as faulty for this long, so that declaring it dead is no violation.
    pub fn mark_faulty(&self, number: MemberIndex, time: Duration) {
        let member = &mut self.members.lock()[number];
        member.healthy_from = member.healthy_from.max(Instant::now() + time + MARGIN);
    }

    /// Each member's process, or `None` if it is down, frozen or not registered yet.
    pub fn processes(&self) -> Vec<Option<Arc<Process>>> {
        let members = self.members.lock();
        let running = members.iter().map(|member| member.running.as_ref());
        let process = running.map(|running| {
            let running = running.filter(|running| !running.paused);
            running.and_then(|running| running.process.clone())
        });
        process.collect()
    }

    /// The member that is the keeper.
    pub fn keeper(&self) -> Option<MemberIndex> {
        let last = *self.database.keepers().last()?;
        let serves = |process: &Arc<Process>| process.run == last && process.serves();
        let processes = self.processes();
        processes
            .iter()
            .position(|process| process.as_ref().is_some_and(serves))
    }

    /// Whether all members are running and agree on the keeper, and the slots are where they belong.
    pub fn has_converged(&self) -> bool {
        let last = self.database.keepers().last().copied();
        let agrees = |process: &Option<Arc<Process>>| {
            process
                .as_ref()
                .is_some_and(|process| process.seen_keeper() == last)
        };
        self.keeper().is_some() && self.processes().iter().all(agrees) && self.has_spread()
    }

    /// Whether all members know the home of each slot and, if slots are spread, each has an even share within 15 %.
    fn has_spread(&self) -> bool {
        let (holders, even) = (self.database.holders(), ALL_SLOTS / self.count());
        let processes: Vec<_> = self.processes().into_iter().flatten().collect();
        let share = |run| holders.iter().filter(|holder| **holder == run).count();
        let is_even = |run| share(run).abs_diff(even) * 100 <= even * 15;
        let shares = processes.iter().map(|process| share(process.run));
        processes.iter().all(|process| process.sees_homes(&holders))
            && shares.sum::<usize>() == holders.len()
            && (!self.spreads || processes.iter().all(|process| is_even(process.run)))
    }

    /// Waits until `holds`, and returns how long that took. Returns `None` after `limit` or a violation.
    pub async fn wait(&self, limit: Duration, holds: impl Fn() -> bool) -> Option<Duration> {
        let began = Instant::now();
        while !holds() {
            if began.elapsed() >= limit || self.trace.violation().is_some() {
                return None;
            }
            sleep(Duration::from_millis(10)).await;
        }
        Some(began.elapsed())
    }

    /// Checks that a run which starts as the keeper is the one in the record.
    pub fn check_new_keeper(&self, number: MemberIndex, run: u64) {
        self.trace
            .note(format_args!("{number} begins to serve as run {run}"));
        let members = self.members.lock();
        let running = members.iter().filter_map(|member| member.running.as_ref());
        let known = running.filter_map(|running| running.process.as_ref()?.store.get(KEY).ok()?.0);
        let newest = known.max_by_key(|found| found.revision);
        let record = newest.and_then(|found| Record::decode(found.value));
        if record.is_none_or(|record| record.run.0 != run || record.state == State::Over) {
            let what = format!("run {run} begins to serve, but the record says {record:?}");
            self.trace.violated(what);
        }
    }

    /// Checks that a run which is being fenced is not healthy and connected.
    pub fn check_fencing(&self, by: MemberIndex, run: u64) {
        self.trace
            .note(format_args!("{by} has run {run} declared dead"));
        let members = self.members.lock();
        // A run counts as connected if its member has had no fault for `MARGIN`.
        let running = |member: &&Member| {
            let process = member.running.as_ref().filter(|running| !running.paused);
            let process = process.and_then(|running| running.process.as_ref());
            process.is_some_and(|process| process.run == run && process.is_healthy())
        };
        let is_past_faults = |member: &Member| member.healthy_from <= Instant::now();
        if members.iter().find(running).is_some_and(is_past_faults) {
            let what = format!("{by} fences run {run}, which is healthy and connected");
            self.trace.violated(what);
        }
    }

    /// Kills all members.
    pub fn end(&self) {
        (0..self.count()).for_each(|number| self.kill(number, false));
    }
}

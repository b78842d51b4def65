//! The simulated cluster: members on one network, each with a disk, a clock and a gate, and the
//! operations on them.
//!
//! A process's tasks run behind its gate, through which the test pauses or kills them. The *model* checks each event against a
//! reference history, and the *trace* logs it; `trace.violated` fails the test. A member's `number` is its index. A random
//! `stream` is a named sequence derived from the seed.

use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use raft_store::clock::RuntimeClock;
use raft_store::discovery::Fixed;
use raft_store::disk::{Keep, SimDisk};
use raft_store::ids::MemberId;
use raft_store::observe::{MemberEvent, Observe, Observer};
use raft_store::random::{Random, Seeded};
use raft_store::simulation::Trace;
use raft_store::tasks::{Gate, Tasks};
use raft_store::transport::sim::{self, Network};
use raft_store::{Error, Lease, OpenError, Parts, Settings, Store, open};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::client::History;
use super::model::{MemberIndex, Model};
use super::record::Record;
use super::talkers::LastFrameTimes;

/// Directory of a member on its own disk.
pub const DIR: &str = "member";
/// Longest that a start may take: reading is instant, syncs of the slowest disk are not.
const START_LIMIT: Duration = Duration::from_secs(10);

/// An upper bound on the concurrent client calls at one member, far above the number of clients.
const MAX_CALLS: usize = 40;

/// How members are set up; drawn by seed.
#[derive(Debug, Clone, Copy)]
pub struct Shape {
    pub members: usize,
    pub snapshot_entries: u64,
    pub keep_entries: u64,
    /// The size of the log that is retained for lagging members.
    pub keep_bytes: u64,
    pub segment_bytes: u64,
    /// The size of a watcher's backlog, and of the buffer of recent events.
    pub watch_bytes: usize,
    pub sync_ms: (u64, u64),
    pub latency_ms: (u64, u64),
    pub uses_channels: bool,
}

impl Shape {
    /// Sets a disk's sync time and clock, so that data becomes durable at some point during a sync.
    pub fn configure_disk(&self, disk: &SimDisk) {
        let (least, most) = self.sync_ms;
        disk.set_sync_time(Duration::from_millis(least), Duration::from_millis(most));
        disk.set_clock(Arc::new(RuntimeClock::new(0)));
    }
}

/// One member, running or not.
pub struct Member {
    pub id: MemberId,
    pub address: String,
    pub disk: SimDisk,
    /// How fast or slow its clock runs, in parts per million.
    rate_ppm: i32,
    pub starts: u64,
    pub running: Option<Running>,
    /// Its disk is damaged on purpose: it must refuse to start.
    pub damaged: bool,
    /// Its disk is slow, full or about to fail.
    pub disk_faulty: bool,
    /// The highest revision that a local read has returned, across restarts.
    pub highest_local_read: Arc<Mutex<raft_store::ids::Revision>>,
    /// How often its process was paused, resumed or killed.
    pub fault_count: u64,
}

/// A process.
#[derive(Clone)]
pub struct Running {
    pub gate: Arc<Gate>,
    pub store: Store,
    pub start_number: u64,
    pub paused: bool,
    /// The reason, if the store has failed.
    pub fatal: Arc<Mutex<Option<String>>>,
}

/// Clones share the same world.
#[derive(Clone)]
pub struct World(Arc<Inner>);

pub struct Inner {
    pub seed: u64,
    pub shape: Shape,
    pub trace: Trace,
    pub random: Seeded,
    pub network: Network,
    pub model: Arc<Mutex<Model>>,
    pub history: Mutex<History>,
    pub members: Mutex<Vec<Member>>,
    /// The row outside the store that decides which member founds the cluster.
    pub record: Record,
    /// Wakes the per-step checks whenever a member reports an event.
    pub stepped: Notify,
    /// When each channel last delivered a frame.
    pub last_frames: Mutex<LastFrameTimes>,
    /// An upper bound on the concurrent client calls at one member.
    pub max_calls: AtomicUsize,
    /// A scenario's overrides of the settings, applied at each start.
    settings_override: Mutex<Option<SettingsOverride>>,
}

/// Changes the settings of a member.
type SettingsOverride = Arc<dyn Fn(MemberIndex, &mut Settings) + Send + Sync>;

impl std::ops::Deref for World {
    type Target = Inner;

    fn deref(&self) -> &Inner {
        &self.0
    }
}

/// Passes a member's events to the trace and the model.
struct MemberObserver {
    number: MemberIndex,
    world: Weak<Inner>,
    trace: Trace,
    model: Arc<Mutex<Model>>,
}

impl Observe for MemberObserver {
    fn seen(&self, what: MemberEvent<'_>) {
        let number = self.number;
        match &what {
            MemberEvent::Appended(entries) => {
                let (first, last) = (entries.first(), entries.last());
                let index_of =
                    |entry: Option<&raft_store::log::Entry>| entry.map(|entry| entry.id.index);
                let (first, last) = (index_of(first), index_of(last));
                let term = entries.last().map(|entry| entry.id.term);
                self.trace.note(format_args!(
                    "{number} appends {first:?}..={last:?} of {term:?}"
                ));
            }
            MemberEvent::Opened { vote, entries, .. } => {
                let count = entries.len();
                self.trace.note(format_args!(
                    "{number} opens with {vote:?} and {count} entries"
                ));
            }
            other => self.trace.note(format_args!("{number} {other:?}")),
        }
        let checked = self.model.lock().seen(number, &what);
        if let Err(violation) = checked {
            self.trace.violated(format!("member {number}: {violation}"));
        }
        let Some(world) = self.world.upgrade().map(World) else {
            return;
        };
        world.stepped.notify_one();
        if matches!(what, MemberEvent::Committed(_)) {
            // Check immediately, because other members may act on the commit from now on.
            world.check_dead_runs_hold_no_lease();
        }
    }
}

/// Records the network's events in the trace.
fn trace_network(network: &Network, trace: &Trace, ids: Vec<MemberId>) {
    let trace = trace.clone();
    let number = move |id: &MemberId| ids.iter().position(|known| known == id);
    network.observe(Box::new(move |seen| match seen {
        sim::NetworkEvent::Delivered { stream, bytes, .. } => {
            trace.bytes(&stream.to_le_bytes());
            trace.bytes(bytes);
        }
        sim::NetworkEvent::Dialled { from, to } => {
            let (from, to) = (number(from), number(to));
            trace.note(format_args!("net {from:?} dials {to:?}"));
        }
        sim::NetworkEvent::Opened { from, to, stream } => {
            let (from, to) = (number(from), number(to));
            trace.note(format_args!("net {from:?} to {to:?} opens {stream}"));
        }
        sim::NetworkEvent::Reset { at, stream } => {
            let at = number(at);
            trace.note(format_args!("net {at:?} is told of the reset of {stream}"));
        }
    }));
}

impl World {
    /// Creates the members without starting them. Must be called inside a Tokio runtime.
    pub fn new(seed: u64, shape: Shape) -> World {
        let trace = Trace::begin();
        let mut limits = Settings::new(DIR).limits;
        // The model accepts every format.
        limits.format_known = u16::MAX;
        let model = Arc::new(Mutex::new(Model::new(limits)));
        let random = Seeded::new(seed, "world");
        let network = Network::new(Arc::new(Seeded::new(seed, "net")));
        let (least, most) = shape.latency_ms;
        network.set_latency(Duration::from_millis(least), Duration::from_millis(most));
        let members: Vec<_> = (0..shape.members)
            .map(|number| Member::new(seed, number, &shape, &random))
            .collect();
        let ids: Vec<_> = members.iter().map(|member| member.id).collect();
        ids.iter().for_each(|id| {
            model.lock().add(id.0);
        });
        trace_network(&network, &trace, ids);
        trace.note(format_args!("seed {seed}, {shape:?}"));
        World(Arc::new(Inner {
            seed,
            shape,
            trace,
            random,
            network,
            model,
            history: Mutex::new(History::default()),
            members: Mutex::new(members),
            record: Record::new(seed),
            stepped: Notify::new(),
            last_frames: Mutex::default(),
            max_calls: AtomicUsize::new(MAX_CALLS),
            settings_override: Mutex::new(None),
        }))
    }

    pub fn count(&self) -> usize {
        self.shape.members
    }

    pub fn id(&self, number: MemberIndex) -> MemberId {
        self.members.lock()[number].id
    }

    pub fn random_below(&self, limit: u64) -> u64 {
        self.random.below(limit)
    }

    /// True in `cases` of `out_of` cases.
    pub fn chance(&self, cases: u64, out_of: u64) -> bool {
        self.random.below(out_of) < cases
    }

    /// The member's process, if it is running and not paused.
    pub fn active_process(&self, number: MemberIndex) -> Option<Running> {
        let members = self.members.lock();
        let running = members[number].running.as_ref();
        running.filter(|running| !running.paused).cloned()
    }

    /// Members whose process is there, paused or not.
    pub fn running(&self) -> Vec<MemberIndex> {
        let members = self.members.lock();
        (0..members.len())
            .filter(|number| members[*number].running.is_some())
            .collect()
    }

    /// The running member that claims leadership in the highest term.
    pub fn leader(&self) -> Option<MemberIndex> {
        let claimants = self.running().into_iter().filter_map(|number| {
            let state = self.active_process(number)?.store.inspect();
            state.leading.then_some((state.term, number))
        });
        claimants.max().map(|(_, number)| number)
    }

    fn settings(&self, number: MemberIndex) -> Settings {
        let mut settings = Settings::new(DIR);
        settings.info.addresses = vec![format!("m{number}:1")];
        settings.may_found = number == 0;
        // Every third member has no failure timeout, like a member of an older build.
        if number % 3 != 2 {
            settings.failure_timeout = Duration::from_secs(3);
        }
        settings.segment_bytes = self.shape.segment_bytes;
        settings.watches.backlog_bytes = self.shape.watch_bytes;
        settings.watches.recent_bytes = self.shape.watch_bytes;
        settings.tail_cache_bytes = 16 << 10;
        settings.snapshot_interval = Duration::ZERO;
        settings.snapshot_entries = self.shape.snapshot_entries;
        settings.snapshot_check = Duration::from_millis(150);
        settings.log_keep_entries = self.shape.keep_entries;
        settings.log_keep_bytes = self.shape.keep_bytes;
        settings.rules.promote_after = Duration::from_secs(1);
        settings.rules.replace_after = Duration::from_secs(3);
        settings.observer = Observer::new(Arc::new(MemberObserver {
            number,
            world: Arc::downgrade(&self.0),
            trace: self.trace.clone(),
            model: self.model.clone(),
        }));
        if let Some(settings_override) = &*self.settings_override.lock() {
            settings_override(number, &mut settings);
        }
        self.model.lock().set_rules(&settings.rules);
        settings
    }

    fn parts(&self, number: MemberIndex, gate: &Arc<Gate>) -> Parts {
        let members = self.members.lock();
        let member = &members[number];
        let tasks = Tasks::gated(gate.clone());
        // The first draw of the first start is the member's id: see `Member::new`.
        let stream = match member.starts {
            0 => format!("member/{number}"),
            start_number => format!("member/{number}/{start_number}"),
        };
        let addresses = members.iter().map(|member| member.address.clone());
        Parts {
            disk: Arc::new(member.disk.clone()),
            random: Arc::new(Seeded::new(self.seed, &stream)),
            clock: Arc::new(RuntimeClock::new(member.rate_ppm)),
            transport: self.network.transport(member.id, &member.address),
            founding: Arc::new(self.record.clone()),
            discovery: Arc::new([Box::new(Fixed(addresses.collect()))]),
            spawner: Arc::new(tasks.clone()),
            tasks,
        }
    }

    /// Starts a member's process. Returns `false` if that fails, which is a violation unless a disk
    /// fault explains it.
    pub async fn start(&self, number: MemberIndex) -> bool {
        let stream = format!("gate/{number}/{}", self.members.lock()[number].starts);
        let gate = Gate::new(Box::new(Seeded::new(self.seed, &stream)));
        let (settings, parts) = (self.settings(number), self.parts(number, &gate));
        self.trace.note(format_args!("{number} starts"));
        self.model.lock().set_down(number, false);
        let start_number = {
            let mut members = self.members.lock();
            members[number].starts += 1;
            members[number].starts
        };
        let opening = parts.tasks.spawn(open(settings, parts.clone()));
        let opened = match timeout(START_LIMIT, opening).await {
            Ok(Ok(opened)) => opened,
            Ok(Err(ended)) => {
                self.trace
                    .violated(format!("member {number}: start {ended}"));
                return false;
            }
            Err(_) => {
                gate.kill();
                self.trace
                    .violated(format!("member {number}: the start hangs"));
                return false;
            }
        };
        match opened {
            Ok((store, mut fatal_watch)) => {
                let fatal = Arc::new(Mutex::new(None));
                let (fatal_reason, trace) = (fatal.clone(), self.trace.clone());
                parts.tasks.spawn(async move {
                    if let Some(fatal) = fatal_watch.wait().await {
                        trace.note(format_args!("{number} has failed: {}", fatal.reason));
                        *fatal_reason.lock() = Some(fatal.reason);
                    }
                });
                let running = Running {
                    gate,
                    store,
                    start_number,
                    paused: false,
                    fatal,
                };
                self.members.lock()[number].running = Some(running);
                true
            }
            Err(error) => {
                gate.kill();
                self.network.crash(self.id(number));
                self.check_failed_start(number, &error);
                false
            }
        }
    }

    fn check_failed_start(&self, number: MemberIndex, error: &Error) {
        self.trace
            .note(format_args!("{number} does not start: {error}"));
        let is_io_error = matches!(
            error,
            Error::Open(
                OpenError::Io { .. }
                    | OpenError::Log(raft_store::log::Error::Io { .. })
                    | OpenError::Snapshot(raft_store::snapshot::file::Error::Io(_))
            )
        );
        let (disk_faulty, damaged) = {
            let member = &self.members.lock()[number];
            (member.disk_faulty, member.damaged)
        };
        let expected = damaged || (is_io_error && disk_faulty);
        if !expected {
            self.trace
                .violated(format!("member {number} does not start: {error}"));
        }
    }

    /// Kills a process. With `power_cut`, its machine loses power too.
    pub async fn kill(&self, number: MemberIndex, power_cut: bool) {
        let Some(running) = self.members.lock()[number].running.take() else {
            return;
        };
        let what = if power_cut {
            "loses its power"
        } else {
            "is killed"
        };
        self.trace.note(format_args!("{number} {what}"));
        let (id, disk) = {
            let mut members = self.members.lock();
            members[number].fault_count += 1;
            (members[number].id, members[number].disk.clone())
        };
        match power_cut {
            true => self.network.power_off(id),
            false => self.network.crash(id),
        }
        running.gate.kill();
        drop(running);
        self.model.lock().set_down(number, true);
        // Let the runtime drop the process's tasks.
        sleep(Duration::from_millis(1)).await;
        match power_cut {
            true => disk.power_cut(),
            false => disk.kill(),
        }
        disk.cancel_faults();
    }

    /// Overrides the settings for all later starts.
    pub fn override_settings(
        &self,
        settings_override: impl Fn(MemberIndex, &mut Settings) + Send + Sync + 'static,
    ) {
        *self.settings_override.lock() = Some(Arc::new(settings_override));
    }

    /// Replaces a member with a new one that has an empty disk and the same address.
    pub async fn wipe(&self, number: MemberIndex) {
        self.kill(number, false).await;
        let mut members = self.members.lock();
        let member = &mut members[number];
        let stream = format!("member/{number}/{}", member.starts);
        member.id = MemberId(Seeded::new(self.seed, &stream).u64());
        let disk = format!("disk/{number}/{}", member.starts);
        member.disk = SimDisk::new(Arc::new(Seeded::new(self.seed, &disk)));
        self.shape.configure_disk(&member.disk);
        member.highest_local_read = Arc::default();
        self.model.lock().replace(number, member.id.0);
        self.trace
            .note(format_args!("{number} is replaced by a new member"));
    }

    /// Copies a member's disk, for [`World::restore_backup`].
    pub fn backup(&self, number: MemberIndex) -> SimDisk {
        let disk = self.members.lock()[number].disk.clone();
        disk.after_power_cut(usize::MAX, &|_| Keep::Whole)
    }

    /// Kills a member, and restores its disk from a backup.
    pub async fn restore_backup(&self, number: MemberIndex, backup: &SimDisk) {
        self.kill(number, false).await;
        let mut members = self.members.lock();
        let member = &mut members[number];
        member.disk = backup.copy();
        self.shape.configure_disk(&member.disk);
        member.highest_local_read = Arc::default();
        self.model.lock().restore_backup(number);
        self.trace
            .note(format_args!("{number} is restored from a backup"));
    }

    /// Pauses or resumes a process.
    pub fn pause(&self, number: MemberIndex, paused: bool) {
        let mut members = self.members.lock();
        let member = &mut members[number];
        let Some(running) = member.running.as_mut() else {
            return;
        };
        if running.paused == paused {
            return;
        }
        running.paused = paused;
        member.fault_count += 1;
        let what = if paused { "is stopped" } else { "goes on" };
        self.trace.note(format_args!("{number} {what}"));
        match paused {
            true => running.gate.close(),
            false => running.gate.open(),
        }
    }

    /// Whether a process should end: its store has failed, or its run is dead.
    pub fn should_exit(&self, number: MemberIndex) -> bool {
        let process = self.active_process(number);
        process.is_some_and(|process| {
            process.fatal.lock().is_some() || process.store.lease().state() == Lease::Lost
        })
    }

    /// Restarts the processes that should exit, as a supervisor would.
    pub async fn restart_failed(&self) {
        for number in 0..self.count() {
            if self.should_exit(number) {
                self.kill(number, false).await;
                self.ensure_started(number).await;
            }
        }
    }

    /// Waits until `holds`, at most `limit`.
    pub async fn wait(&self, limit: Duration, mut holds: impl FnMut() -> bool) -> bool {
        let until = Instant::now() + limit;
        while !holds() {
            if Instant::now() >= until || self.trace.violation().is_some() {
                return false;
            }
            sleep(Duration::from_millis(10)).await;
        }
        true
    }
}

impl Member {
    fn new(seed: u64, number: MemberIndex, shape: &Shape, random: &Seeded) -> Member {
        let disk = SimDisk::new(Arc::new(Seeded::new(seed, &format!("disk/{number}"))));
        shape.configure_disk(&disk);
        // A directory's first draw from its member's stream is the member's id.
        let id = MemberId(Seeded::new(seed, &format!("member/{number}")).u64());
        let rate_ppm = random.below(20_001) as i32 - 10_000;
        Member {
            id,
            address: format!("m{number}:1"),
            disk,
            rate_ppm,
            starts: 0,
            running: None,
            damaged: false,
            disk_faulty: false,
            fault_count: 0,
            highest_local_read: Arc::default(),
        }
    }
}

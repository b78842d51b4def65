//! The simulated machines, and the process on each. It starts in the same order as `src/member/joining.rs`.
//!
//! A run tries to join its cluster, and meanwhile watches the cluster's heartbeat in the database. Once admitted, it writes and
//! renews that heartbeat. If its cluster was replaced, it restarts with an empty disk.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use eider_storage::{Error, Run, Timestamp};
use parking_lot::Mutex;
use raft_store::clock::RuntimeClock;
use raft_store::discovery::Fixed;
use raft_store::disk::SimDisk;
use raft_store::ids::{ClusterId, MemberId};
use raft_store::random::{Random, Seeded};
use raft_store::simulation::Trace;
use raft_store::tasks::{Gate, Tasks};
use raft_store::transport::sim::Network;
use raft_store::{Lease, Parts, Settings, Store};
use tokio::time::{Instant, sleep};

use super::database::{Connection, Database};
use crate::recovery::{
    Admission, INTERVAL, LocalState, Progress, Renewal, Renewer, Watch, admit, was_replaced,
};

/// `cluster.auto_recover_seconds`.
pub const AUTO_RECOVER_TIMEOUT: Duration = Duration::from_secs(14);
const RESTART_DELAY: Duration = Duration::from_secs(2);
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(180);
/// The time for new members to become voters.
const PROMOTION_TIME: Duration = Duration::from_secs(10);
const MACHINES_MAX: usize = 5;

struct Machine {
    id: MemberId,
    /// The store draws its member id from this seed if the disk is empty.
    first_seed: Option<u64>,
    disk: SimDisk,
    /// Pauses or kills the tasks of its process.
    gate: Arc<Gate>,
    /// The cluster for which its process has written.
    serves: Option<ClusterId>,
}

pub struct World {
    pub trace: Trace,
    pub random: Seeded,
    pub database: Arc<Database>,
    network: Network,
    machines: Mutex<Vec<Machine>>,
}

fn address(number: usize) -> String {
    format!("m{number}:1")
}

impl World {
    pub fn new(seed: u64) -> Arc<World> {
        let trace = Trace::begin();
        Arc::new(World {
            random: Seeded::new(seed, "world"),
            database: Database::new(seed, trace.clone()),
            network: Network::new(Arc::new(Seeded::new(seed, "net"))),
            machines: Mutex::default(),
            trace,
        })
    }

    fn new_gate(&self) -> Arc<Gate> {
        Gate::new(Box::new(Seeded::new(self.random.u64(), "gate")))
    }

    fn empty_machine(&self) -> Machine {
        let seed = self.random.u64();
        let disk = SimDisk::new(Arc::new(Seeded::new(seed, "disk")));
        disk.set_clock(Arc::new(RuntimeClock::new(0)));
        Machine {
            id: MemberId(Seeded::new(seed, "member").u64()),
            first_seed: Some(seed),
            disk,
            gate: self.new_gate(),
            serves: None,
        }
    }

    pub fn add_machines(self: &Arc<Self>, count: usize) -> Range<usize> {
        let first = self.machines.lock().len();
        for number in first..first + count {
            self.machines.lock().push(self.empty_machine());
            self.restart(number, false);
        }
        first..first + count
    }

    /// Adds machines that cannot reach the existing ones.
    pub fn add_isolated_machines(self: &Arc<Self>, count: usize) {
        self.isolate(self.add_machines(count));
    }

    pub fn isolate(&self, numbers: Range<usize>) {
        let mut others: Vec<_> = self.machines.lock().iter().map(|one| one.id).collect();
        let isolated: Vec<_> = others.drain(numbers).collect();
        self.network.cut_groups(&isolated, &others);
    }

    pub fn freeze(&self, number: usize) {
        self.machines.lock()[number].gate.close();
    }

    pub fn heal(&self) {
        self.network.heal_all();
        // `cut` replaces the range of machines that cannot reach the database, so an empty range reconnects all of them.
        self.database.cut(0..0);
        self.machines.lock().iter().for_each(|one| one.gate.open());
    }

    /// Kills a machine's process, and starts the next one after a delay.
    pub fn restart(self: &Arc<Self>, number: usize, loses_disk: bool) {
        self.trace
            .note(format_args!("{number} restarts, loses_disk={loses_disk}"));
        let machine = &mut self.machines.lock()[number];
        self.network.crash(machine.id);
        machine.gate.kill();
        if loses_disk {
            *machine = self.empty_machine();
        }
        machine.gate = self.new_gate();
        machine.serves = None;
        let process = Process {
            world: self.clone(),
            number,
            id: machine.id,
            database: Arc::new(Connection {
                database: self.database.clone(),
                machine: number,
            }),
        };
        Tasks::gated(machine.gate.clone()).spawn(process.run());
    }

    /// Waits until `holds`, or until any violation. A timeout is reported as a violation, described by `what`.
    pub async fn wait(&self, what: &str, holds: impl Fn() -> bool) {
        let deadline = Instant::now() + CONVERGENCE_TIMEOUT;
        while !holds() && self.trace.violation().is_none() {
            if Instant::now() > deadline {
                self.trace
                    .violated(format!("timed out waiting until {what}"));
            }
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Waits until all machines write for the cluster that owns the database, and have had time to become voters.
    pub async fn converge(&self) {
        let serves = |one: &Machine| one.serves.is_some() && one.serves == self.database.owner();
        let all_serve = || self.machines.lock().iter().all(serves);
        self.wait("all machines serve", all_serve).await;
        sleep(PROMOTION_TIME).await;
        self.wait("all machines serve again", all_serve).await;
    }

    pub fn end(&self) {
        for machine in self.machines.lock().iter() {
            self.network.crash(machine.id);
            machine.gate.kill();
        }
    }
}

struct Process {
    world: Arc<World>,
    number: usize,
    id: MemberId,
    database: Arc<Connection>,
}

impl Process {
    async fn run(self) {
        sleep(RESTART_DELAY).await;
        let mut settings = Settings::new("member");
        settings.info.addresses = vec![address(self.number)];
        settings.rules.promote_after = Duration::from_secs(1);
        settings.segment_bytes = 256 << 10;
        let opened = raft_store::open(settings, self.parts()).await;
        let (store, mut fatal) = opened.expect("the store opens");
        self.world.machines.lock()[self.number].first_seed = None;
        let joined = tokio::select! {
            biased;
            joined = self.join(&store) => joined,
            // `watch` returns only if the member must start over, so the machine loses its disk.
            () = self.watch(&store) => return self.world.restart(self.number, true),
        };
        let mut is_obsolete = store.is_removed();
        if let Some(run) = joined {
            let lease = store.lease();
            tokio::select! {
                biased;
                () = self.serve(run) => {}
                () = self.renew(&store, run) => {}
                () = lease.lost() => {}
                _ = fatal.wait() => {}
            }
        } else if let Some(own) = store.founding_status().cluster {
            is_obsolete |= was_replaced(&*self.database, own).await == Ok(true);
        }
        self.world.restart(self.number, is_obsolete);
    }

    fn parts(&self) -> Parts {
        let machine = &self.world.machines.lock()[self.number];
        // Invalidates the previous process's open files. The data stays.
        machine.disk.kill();
        let seed = machine.first_seed.unwrap_or(self.world.random.u64());
        Parts {
            random: Arc::new(Seeded::new(seed, "member")),
            clock: Arc::new(RuntimeClock::new(0)),
            transport: self.world.network.transport(self.id, &address(self.number)),
            founding: self.database.clone(),
            disk: Arc::new(machine.disk.clone()),
            discovery: Arc::new([Box::new(Fixed((0..MACHINES_MAX).map(address).collect()))]),
            spawner: Arc::new(Tasks::current()),
            tasks: Tasks::current(),
        }
    }

    /// Waits for a majority, and then for the database to admit this run. `None` if either fails, or if another cluster (`other`)
    /// owns the database.
    async fn join(&self, store: &Store) -> Option<Run> {
        let incarnation = loop {
            match store.ready(Instant::now() + Duration::from_secs(5)).await {
                Err(raft_store::Error::NoQuorum) if store.founding_status().other.is_none() => {}
                ready => break ready.ok()?.0,
            }
        };
        let run = Run {
            cluster: store.founding_status().cluster?.0,
            incarnation,
        };
        matches!(admit(&*self.database, run).await, Ok(Admission::Admitted)).then_some(run)
    }

    async fn watch(&self, store: &Store) {
        let mut watch = Watch::new(
            self.database.clone(),
            self.id,
            vec![Vec::new()],
            AUTO_RECOVER_TIMEOUT,
        );
        loop {
            let local = match store.founding_status().cluster {
                _ if store.incarnation().is_some() => LocalState::Registered,
                Some(cluster) => LocalState::Waiting(cluster),
                None => LocalState::Empty,
            };
            if watch.poll(local, &self.world.random).await == Ok(Progress::StartOver) {
                return;
            }
            sleep(INTERVAL).await;
        }
    }

    /// Writes to the database until this run is fenced.
    async fn serve(&self, run: Run) {
        loop {
            match self.database.write(run).await {
                Ok(()) => {
                    self.world.machines.lock()[self.number].serves = Some(ClusterId(run.cluster))
                }
                Err(Error::Fenced) => return,
                Err(_) => {}
            }
        }
    }

    /// Renews the heartbeat while this run holds its lease. Returns when its cluster has been replaced.
    async fn renew(&self, store: &Store, run: Run) {
        let renewer = Renewer {
            database: self.database.clone(),
            cluster: ClusterId(run.cluster),
        };
        loop {
            // The timestamp is only recorded as the time of a recovery, so a dummy value is enough.
            if matches!(store.lease().state(), Lease::Held { .. })
                && let Ok(Renewal::Replaced(_)) = renewer.renew(Vec::new(), Timestamp(0)).await
            {
                return;
            }
            sleep(INTERVAL).await;
        }
    }
}

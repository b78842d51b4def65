//! A simulated member process: the real Raft store, [`KeeperElection`] and [`Rebalancer`], started and stopped in the same order
//! as in `src/member.rs`.
//!
//! The election and the rebalancer control their member through three traits, which `Process` implements. With `KeeperDuties`, the
//! election makes the member the keeper, or ends its process. With `Serving`, the rebalancer moves slots to and from it. With
//! `Runs`, a member asks the database about other runs, and fences them.
//!
//! No clients are served. The callbacks only take some time, and report to the simulated database, `world.database`, which checks
//! that no two runs write as the keeper or hold the same slot. `world.trace` logs events, and `violated` fails the test. `number`
//! is the member's index in the world, and `run` the incarnation that the Raft store has given this process.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use eider_base::slots::{Slots, View};
use eider_storage::{Error, Run, Timestamp};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use raft_store::ids::MemberId;
use raft_store::random::Random;
use raft_store::tasks::Tasks;
use raft_store::{Expect, Parts, Settings, Store};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::database::MemberIndex;
use super::world::{OLDER_MEMBER, World};
use crate::keeper::{KeeperDuties, KeeperElection, Runs};
use crate::{
    ClosedSlots, KeeperLocation, Moves, Rebalancer, Serving, SlotReadiness, SlotWork, Version,
    WireEnd,
};

/// Connections that a process keeps to the database.
const CONNECTIONS: usize = 2;
/// The retry delay for connecting and for starting as the keeper.
const RETRY: Duration = Duration::from_millis(500);
/// The longest time between two writes of the keeper.
const PAUSE_MS: u64 = 200;
/// How often a member other than the keeper checks the database.
const PING: Duration = Duration::from_secs(1);
/// Longest time that sessions take to be saved.
const DRAIN_MS: u64 = 1500;
/// The longest time that slots take to become idle.
const CLOSE_MS: u64 = 400;
/// In one of this many moves, some slots stay busy.
const BUSY_ONE_IN: u64 = 8;
/// `cluster.settle_seconds`.
const SETTLE: Duration = Duration::from_secs(3);
/// The time limit for giving slots away at shutdown.
const GRACE: Duration = Duration::from_secs(5);
/// A member publishes its readiness for slots as an index into this array.
const READINESS_BY_NUMBER: [SlotReadiness; 3] = [
    SlotReadiness::SpreadOff,
    SlotReadiness::NotReady,
    SlotReadiness::Ready,
];
/// The timeout for an operation on the Raft store.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);

/// One run of a simulated member. It implements the callbacks of the election and the rebalancer.
pub struct Process {
    world: World,
    number: MemberIndex,
    pub store: Store,
    pub run: u64,
    /// It is set after the process is created, because the election needs the process for its callbacks.
    election: OnceLock<Arc<KeeperElection>>,
    /// SIGTERM.
    stop: CancellationToken,
    /// It has become the keeper.
    serves: AtomicBool,
    /// Held while it becomes the keeper or opens slots.
    takeover_lock: tokio::sync::Mutex<()>,
    /// It has saved all sessions, and writes nothing more.
    drained: AtomicBool,
    /// The assignment of slots to runs that it currently follows.
    view: Mutex<View>,
    /// When the database last answered it.
    answered_at: Mutex<Option<Instant>>,
}

/// Runs a member's process until it exits or is killed.
pub async fn live(
    world: World,
    number: MemberIndex,
    settings: Settings,
    parts: Parts,
    stop: CancellationToken,
) {
    let (store, mut fatal) = match raft_store::open(settings, parts).await {
        Ok(opened) => opened,
        Err(error) => {
            return world
                .trace
                .violated(format!("{number} does not start: {error}"));
        }
    };
    let run = loop {
        match store.ready(Instant::now() + STORE_TIMEOUT).await {
            Ok(run) => break run.0,
            Err(raft_store::Error::NoQuorum) if !stop.is_cancelled() => {
                let waiting = store.founding_status().waiting.map(|waiting| waiting.what);
                world
                    .trace
                    .note(format_args!("{number} waits for {waiting:?}"));
            }
            Err(error) => return world.exit_and_restart(number, &format!("not ready: {error}")),
        }
    };
    let process = Arc::new(Process {
        world,
        number,
        store: store.clone(),
        run,
        election: OnceLock::new(),
        stop: stop.clone(),
        serves: AtomicBool::new(false),
        takeover_lock: tokio::sync::Mutex::default(),
        drained: AtomicBool::new(false),
        view: Mutex::default(),
        answered_at: Mutex::default(),
    });
    process.world.record_run(number, &process);
    for _ in 0..CONNECTIONS {
        Tasks::current().spawn(process.clone().use_database());
    }
    let of_cluster = Run {
        cluster: [0; 16],
        incarnation: run,
    };
    let election =
        KeeperElection::start(store.clone(), process.clone(), of_cluster, process.clone());
    let _ = process.election.set(election.clone());
    Tasks::current().spawn(process.clone().publish_readiness(election.clone()));
    let rebalancer = Rebalancer::start(election.clone(), process.clone());
    let lease = store.lease();
    tokio::select! {
        biased;
        _ = fatal.wait() => process.exit("its store has failed"),
        () = lease.lost() => process.exit("its lease is lost"),
        () = stop.cancelled() => process.drain(&election, &rebalancer).await,
    }
}

impl Process {
    fn exit(&self, why: &str) {
        self.world.exit_and_restart(self.number, why);
    }

    /// The run that it sees as the keeper.
    pub fn seen_keeper(&self) -> Option<u64> {
        match self.election.get()?.wait_for_keeper().now_or_never()? {
            KeeperLocation::Here => Some(self.run),
            KeeperLocation::There(link) => Some(link.peer.0),
            KeeperLocation::Nowhere => None,
        }
    }

    /// Whether its view assigns the slots to exactly these runs.
    pub fn sees_homes(&self, homes: &[u64]) -> bool {
        self.view.lock().homes == homes
    }

    /// The successor of each slot in its view.
    pub fn successors(&self) -> Vec<u64> {
        self.view.lock().successors.clone()
    }

    /// Publishes whether this member is ready for slots. A simplified form of `src/member/record.rs`.
    async fn publish_readiness(self: Arc<Self>, election: Arc<KeeperElection>) {
        let (settled, mut published) = (Instant::now() + SETTLE, None);
        while let Ok(own) = self.store.status() {
            let is_linked_to_all = election
                .live()
                .is_some_and(|up| election.links().len() + 1 >= up.len());
            let is_ready = settled <= Instant::now() && is_linked_to_all;
            // The index into `READINESS_BY_NUMBER`: 0 if slots are not spread, otherwise 1 or 2.
            let number = u8::from(self.world.spreads) * (1 + u8::from(is_ready));
            if published != Some(number) {
                let (key, value) = (key(own.member), Bytes::from(vec![number]));
                let (run, deadline) = (own.incarnation, Instant::now() + STORE_TIMEOUT);
                let put = self.store.put_if(&key, value, Expect::Any, run, deadline);
                published = put.await.ok().map(|_| number);
            }
            sleep(PING).await;
        }
    }

    /// Whether it is the keeper and is not shutting down.
    pub fn serves(&self) -> bool {
        self.serves.load(Ordering::SeqCst) && !self.stop.is_cancelled()
    }

    /// Whether it holds its lease and is not shutting down.
    pub fn is_healthy(&self) -> bool {
        let lease = self.store.lease().state();
        !matches!(lease, raft_store::Lease::Awaited | raft_store::Lease::Lost)
            && !self.stop.is_cancelled()
    }

    /// Runs one database connection. The keeper writes on it, and other members only ping.
    async fn use_database(self: Arc<Self>) {
        let (world, mut connection) = (&self.world, None);
        while !self.drained.load(Ordering::SeqCst) {
            let serves = self.serves.load(Ordering::SeqCst);
            let done = match connection {
                None => {
                    let connected = world.database.connect(self.number, self.run).await;
                    connected.map(|new| connection = Some(new))
                }
                // Unless `serves` is set, this transaction stands for a ping.
                Some(old) => world.database.write(self.number, old, serves).await,
            };
            if done.is_ok() {
                *self.answered_at.lock() = Some(Instant::now());
            }
            match done {
                Ok(()) if serves => {
                    let pause = world.random.below(PAUSE_MS);
                    sleep(Duration::from_millis(pause)).await;
                }
                Ok(()) => sleep(PING).await,
                Err(Error::Fenced) => return self.exit("the database says that it is dead"),
                Err(_) => {
                    connection = None;
                    sleep(RETRY).await;
                }
            }
        }
    }

    /// Gives away its slots and the keeper's role, and exits.
    async fn drain(&self, election: &KeeperElection, rebalancer: &Rebalancer) {
        rebalancer.leave(GRACE).await;
        election.leave().await;
        // Wait for a takeover that is in progress. The keeper then takes a random time to save its sessions.
        drop(self.takeover_lock.lock().await);
        if self.serves.load(Ordering::SeqCst) {
            let time = self.world.random.below(DRAIN_MS);
            sleep(Duration::from_millis(time)).await;
        }
        self.drained.store(true, Ordering::SeqCst);
        self.world.database.disconnect(self.run);
        election.give_away().await;
        rebalancer.end().await;
        let _ = self.store.drain(Instant::now() + STORE_TIMEOUT).await;
        self.store.clone().shutdown().await;
        self.exit("it received SIGTERM");
    }
}

impl KeeperDuties for Process {
    /// Becomes the keeper, and retries while the database is unavailable. A scenario can make this panic once.
    fn begin(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let _takeover = self.takeover_lock.lock().await;
            if self.world.next_keeper_panics.swap(false, Ordering::SeqCst) {
                // Unwinds without the panic hook, which would report a failure of the test.
                std::panic::resume_unwind(Box::new("a bug"));
            }
            while !self.stop.is_cancelled() {
                match self
                    .world
                    .database
                    .become_keeper(self.number, self.run)
                    .await
                {
                    Ok(()) => {
                        self.world.check_new_keeper(self.number, self.run);
                        return self.serves.store(true, Ordering::SeqCst);
                    }
                    Err(Error::Fenced) => self.end("the database says that it is dead"),
                    Err(_) => sleep(RETRY).await,
                }
            }
        })
    }

    fn runtime(&self) -> tokio::runtime::Handle {
        tokio::runtime::Handle::current()
    }

    fn end(&self, why: &str) -> ! {
        self.exit(why);
        // Unwinds without the panic hook, which would report a failure of the test.
        std::panic::resume_unwind(Box::new("the process has ended"));
    }

    // The simulation has no metrics.
    fn count_write(&self) {}

    // The simulation ignores the wires that other members open.
    fn opened(self: Arc<Self>, _: Bytes, _: WireEnd) {}

    fn version(&self, member: MemberId) -> Version {
        Version::parse(&self.world.version(member).to_string())
    }

    /// There is only one database server.
    fn database_server(&self, within: Duration) -> Option<Timestamp> {
        let answered_at = (*self.answered_at.lock())?;
        (self.number != OLDER_MEMBER && answered_at.elapsed() < within).then_some(Timestamp(0))
    }
}

/// The key in the Raft store under which a member publishes its readiness for slots.
fn key(member: MemberId) -> Vec<u8> {
    format!("m/{member}").into_bytes()
}

impl Serving for Process {
    fn slot_readiness(&self, member: MemberId) -> SlotReadiness {
        let found = self.store.get(&key(member)).ok().and_then(|got| got.0);
        // A key is orphaned if the run that wrote it is dead.
        let published = found.filter(|found| !found.orphaned);
        published.map_or(SlotReadiness::Unknown, |published| {
            READINESS_BY_NUMBER[usize::from(published.value[0])]
        })
    }

    /// Takes over slots whose previous homes can no longer write. Returns false if the member is shutting down instead.
    fn open(self: Arc<Self>, slots: Slots, _: BTreeSet<u64>) -> BoxFuture<'static, bool> {
        Box::pin(async move {
            let _takeover = self.takeover_lock.lock().await;
            let (world, number) = (&self.world, self.number);
            while !self.drained.load(Ordering::SeqCst) {
                match world.database.open(number, self.run, &slots).await {
                    Ok(()) => {
                        let count = slots.len();
                        world
                            .trace
                            .note(format_args!("{number} opens {count} slots"));
                        return true;
                    }
                    Err(Error::Fenced) => self.end("the database says that it is dead"),
                    Err(_) if self.stop.is_cancelled() => break,
                    Err(_) => sleep(RETRY).await,
                }
            }
            false
        })
    }

    fn follow(self: Arc<Self>, view: View, _: Slots) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            *self.view.lock() = view;
        })
    }

    /// Sessions are not simulated.
    fn work(self: Arc<Self>) -> BoxFuture<'static, SlotWork> {
        Box::pin(std::future::ready(SlotWork::new()))
    }

    /// Peer messages are not simulated.
    fn until_served(self: Arc<Self>, _: Slots) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }

    /// Moves are attempted in an outage too, because one can always begin just after this check.
    fn has_database(self: Arc<Self>) -> BoxFuture<'static, bool> {
        Box::pin(std::future::ready(true))
    }

    /// Stops serving slots, and returns those that have become idle. Sometimes every third slot stays busy, and the rebalancer
    /// must then open it again.
    fn close(self: Arc<Self>, moves: Moves, _: Duration) -> BoxFuture<'static, ClosedSlots> {
        Box::pin(async move {
            let mut slots: Slots = moves.into_keys().collect();
            let (world, number) = (&self.world, self.number);
            sleep(Duration::from_millis(world.random.below(CLOSE_MS))).await;
            if world.random.below(BUSY_ONE_IN) == 0 {
                slots.retain(|slot| slot.index() % 3 != 0);
            }
            world.database.close(self.run, &slots);
            let count = slots.len();
            world
                .trace
                .note(format_args!("{number} closes {count} slots"));
            ClosedSlots::from(slots)
        })
    }
}

#[async_trait]
impl Runs for Process {
    /// Idle connections are not simulated: a run counts as active for as long as it has a connection.
    async fn silence(&self, run: Run) -> Result<Option<Duration>, Error> {
        let database = &self.world.database;
        let connected = database.is_connected(self.number, run.incarnation);
        Ok(connected.await?.then_some(Duration::ZERO))
    }

    async fn kill(&self, run: Run) -> Result<(), Error> {
        self.world.check_fencing(self.number, run.incarnation);
        self.world.database.kill(self.number, run.incarnation).await
    }
}

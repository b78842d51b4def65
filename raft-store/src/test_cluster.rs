//! An in-process cluster whose links tests can cut, for tests that need several members but no network.
//!
//! The `Fabric` replaces the network: after a short delay, it calls the receiving member's request handler (`Server`) directly.
//! Each `Member` is assembled from the store's real components on a simulated disk, and exposes them to the test.
//!
//! A write goes through those components as follows. It is registered in `Waiters` and pushed to the `Queue`. The `Proposer` task
//! appends it to the log, or on a follower *forwards* it to the leader. Its result (*fate*) comes back through `Waiters`. Before
//! a member can write, its `Registrar` task registers the run with the leader, which gives the run its incarnation.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::clock::RuntimeClock;
use crate::config::{Parts, Settings};
use crate::disk::{Disk, SimDisk};
use crate::entry::{Action, Expect, Op, Write};
use crate::error::Error;
use crate::ids::{BootNonce, ClusterId, Incarnation, MemberId};
use crate::leadership_transfer::HandOver;
use crate::leases::{LeaseWatch, Leases};
use crate::limits::Limits;
use crate::link::messages::{Reply, Request};
use crate::link::{Hello, Link, LinkError, Refused, Serve};
use crate::membership::{Reconciler, Removed};
use crate::proposer::{Proposer, Queue, Registrar};
use crate::raft::core::{self, Core};
use crate::raft::inbox::Inbox;
use crate::random::{Random, Seeded};
use crate::read_barrier::Rounds;
use crate::serve::{LocalMember, Running, Server};
use crate::state::{Outcome, ProposalFate};
use crate::tasks::{Gate, Tasks};
use crate::transport::BoxFuture;
use crate::waiters::{Notice, Waiters};

/// The one-way latency between two members.
const LATENCY: Duration = Duration::from_millis(1);

/// The simulated network between the members.
#[derive(Clone, Default)]
pub(crate) struct Fabric(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    /// Each running member's request handler, and the spawner that runs requests as tasks of that member.
    members: BTreeMap<MemberId, (Arc<Server>, Tasks)>,
    /// Blocked directions, as (from, to).
    cut: BTreeSet<(MemberId, MemberId)>,
    /// The number of member starts so far.
    runs: u64,
    /// Requests for a read index: the leader's commit index, which a follower must have applied before a linearizable read.
    reads: u64,
    /// Batches of writes that followers sent to the leader.
    forwards: u64,
    /// If set, all forwards fail as refused, but this many still reach the leader.
    refused_but_delivered: Option<u64>,
    /// Applied to members that are opened later.
    failure_timeouts: BTreeMap<MemberId, Duration>,
}

impl Fabric {
    /// Drops all messages in one direction. Pending requests get no reply.
    pub(crate) fn cut(&self, from: MemberId, to: MemberId) {
        self.0.lock().cut.insert((from, to));
    }

    /// Cuts a member off from all others, both ways.
    pub(crate) fn cut_off(&self, member: MemberId) {
        let mut inner = self.0.lock();
        let others: Vec<_> = inner.members.keys().copied().collect();
        for other in others {
            inner.cut.extend([(member, other), (other, member)]);
        }
    }

    /// Gives the next runs of a member this setting.
    pub(crate) fn set_failure_timeout(&self, member: MemberId, time: Duration) {
        self.0.lock().failure_timeouts.insert(member, time);
    }

    fn settings(&self, member: MemberId) -> Settings {
        let mut settings = Settings::new("member");
        settings.segment_bytes = 1 << 20;
        if let Some(time) = self.0.lock().failure_timeouts.get(&member) {
            settings.failure_timeout = *time;
        }
        settings
    }

    pub(crate) fn heal(&self) {
        self.0.lock().cut.clear();
    }

    /// Makes all forwards fail with a refused connection, although the next one still reaches the leader. A refusal thus does not
    /// prove to the sender that its write was not applied.
    pub(crate) fn refuse_forwards(&self) {
        self.0.lock().refused_but_delivered = Some(1);
    }

    /// Whether a forward reaches its leader, and whether its sender is refused.
    fn forward(&self) -> (bool, bool) {
        let mut inner = self.0.lock();
        inner.forwards += 1;
        match &mut inner.refused_but_delivered {
            None => (true, false),
            Some(0) => (false, true),
            Some(left) => {
                *left -= 1;
                (true, true)
            }
        }
    }

    /// How often a member has asked another for a read index.
    pub(crate) fn reads(&self) -> u64 {
        self.0.lock().reads
    }

    /// How many batches of proposals a member has forwarded to its leader.
    pub(crate) fn forwards(&self) -> u64 {
        self.0.lock().forwards
    }

    /// A unique seed for each member start, so that their nonces differ.
    fn next_run(&self) -> u64 {
        let mut inner = self.0.lock();
        inner.runs += 1;
        inner.runs
    }

    async fn delay_or_drop(&self, from: MemberId, to: MemberId) {
        tokio::time::sleep(LATENCY).await;
        if self.0.lock().cut.contains(&(from, to)) {
            std::future::pending::<()>().await;
        }
    }
}

struct FabricLink {
    own: MemberId,
    fabric: Fabric,
}

impl Link for FabricLink {
    fn call(
        &self,
        to: MemberId,
        request: Request,
        limit: Duration,
    ) -> BoxFuture<'_, Result<Reply, LinkError>> {
        Box::pin(async move {
            let found = self.fabric.0.lock().members.get(&to).cloned();
            let (server, tasks) = found.ok_or(LinkError::Unreachable)?;
            if request == Request::ReadIndex {
                self.fabric.0.lock().reads += 1;
            }
            let (sent, refused) = match request {
                Request::Forward(_) => self.fabric.forward(),
                _ => (true, false),
            };
            // The reason is arbitrary: the sender treats every refused connection alike.
            let refusal = Err(LinkError::Refused(Refused::TwoRuns));
            if !sent {
                return refusal;
            }
            let own = self.own;
            let exchange = async {
                self.fabric.delay_or_drop(own, to).await;
                let served = tasks.spawn(async move { server.serve(own, request).await });
                let reply = served.await;
                self.fabric.delay_or_drop(to, own).await;
                reply
            };
            match timeout(limit, exchange).await {
                Ok(Ok(_)) if refused => refusal,
                Ok(Ok(reply)) => Ok(reply),
                Ok(Err(_)) | Err(_) => Err(LinkError::NoReply),
            }
        })
    }

    fn peers(&self) -> Vec<Hello> {
        let inner = self.fabric.0.lock();
        let others = inner.members.iter().filter(|(id, _)| **id != self.own);
        others.map(|(_, (server, _))| server.hello()).collect()
    }

    fn connected(&self, to: MemberId) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            while !self.fabric.0.lock().members.contains_key(&to) {
                tokio::time::sleep(LATENCY).await;
            }
        })
    }

    fn greet<'a>(&'a self, _: &'a str, _: Duration) -> BoxFuture<'a, Result<Hello, LinkError>> {
        Box::pin(std::future::ready(Err(LinkError::Unreachable)))
    }

    fn renew(&self) {}

    fn close(&self) {}
}

/// One run of a member.
pub(crate) struct Member {
    pub(crate) id: MemberId,
    pub(crate) disk: SimDisk,
    /// Pauses or kills the member's tasks.
    pub(crate) gate: Arc<Gate>,
    /// The handle to openraft.
    pub(crate) core: Core,
    pub(crate) waiters: Waiters,
    pub(crate) queue: Queue,
    /// The linearizable reads that wait for a quorum to confirm the leader.
    pub(crate) rounds: Rounds,
    pub(crate) leases: Leases,
    /// Transfers leadership to another member.
    pub(crate) hand_over: HandOver,
    fabric: Fabric,
}

pub(crate) fn disk(seed: u64) -> SimDisk {
    SimDisk::new(Arc::new(Seeded::new(seed, "disk")))
}

/// The dependencies of a simulated member on `disk`. Its transport is unused.
pub(crate) fn parts(disk: &SimDisk, rate_ppm: i32, random: Arc<Seeded>, tasks: Tasks) -> Parts {
    let disk = Arc::new(disk.clone());
    Parts {
        clock: Arc::new(RuntimeClock::new(rate_ppm)),
        transport: Arc::new(crate::transport::Nowhere),
        founding: Arc::new(crate::founding::Alone::new(disk.clone(), "member")),
        discovery: Arc::new([]),
        disk,
        random,
        spawner: Arc::new(tasks.clone()),
        tasks,
    }
}

pub(crate) fn has_log(disk: &SimDisk) -> bool {
    let names = disk.list(Path::new("member/log"));
    names.is_ok_and(|names| !names.is_empty())
}

impl Member {
    /// Starts a member on `disk`, with a clock drift of `rate_ppm`. With an empty disk, it is in no cluster yet.
    pub(crate) async fn open(fabric: &Fabric, id: u64, disk: SimDisk, rate_ppm: i32) -> Member {
        let runs = fabric.next_run();
        let random = Arc::new(Seeded::new(runs, "member"));
        let gate = Gate::new(Box::new(Seeded::new(random.u64(), "gate")));
        let tasks = Tasks::gated(gate.clone());
        let parts = parts(&disk, rate_ppm, random.clone(), tasks);
        let id = MemberId(id);
        let settings = fabric.settings(id);
        let nonce = BootNonce(random.u64());
        let waiters = Waiters::new(nonce, &Limits::format_1());
        let recovered = core::recover(&settings, &parts, id, has_log(&disk)).expect("a good disk");
        let info = settings.info.clone();
        let local = LocalMember {
            member: id,
            nonce,
            info: info.clone(),
        };
        let cluster = Some(ClusterId([7; 16]));
        let tracker = crate::founding::FoundingTracker::new(parts.clock.clone());
        let server = Server::new(local, recovered.log.clone(), cluster, tracker);
        let own = id;
        let link: Arc<dyn Link> = Arc::new(FabricLink {
            own,
            fabric: fabric.clone(),
        });
        let started = core::start(
            &settings,
            &parts,
            recovered,
            id,
            link.clone(),
            waiters.clone(),
        );
        let (core, _) = started.await.expect("it starts");
        let (queue, rounds) = (Queue::default(), Rounds::default());
        let member = Member {
            id,
            disk,
            gate,
            hand_over: HandOver::new(core.clone(), queue.clone()),
            leases: Leases::new(core.clone(), waiters.clone(), queue.clone(), &settings),
            core,
            waiters,
            queue,
            rounds: rounds.clone(),
            fabric: fabric.clone(),
        };
        let running = Arc::new(member.running(&settings, rounds.clone()));
        server.begin(&running);
        // The server holds `running` only weakly, so this task keeps it alive until the member is killed.
        parts.tasks.spawn(async move {
            let _running = running;
            std::future::pending::<()>().await;
        });
        member.spawn_tasks(&parts.tasks, rounds, link, info);
        let row = (server, parts.tasks);
        fabric.0.lock().members.insert(id, row);
        member
    }

    /// The components that handle this member's incoming requests.
    fn running(&self, settings: &Settings, rounds: Rounds) -> Running {
        let (core, queue) = (self.core.clone(), self.queue.clone());
        Running {
            inbox: Inbox::new(core.clone()),
            rounds,
            // The reconciler is never started, because tests choose the voters themselves.
            reconciler: Reconciler::new(
                core.clone(),
                queue.clone(),
                self.hand_over.clone(),
                self.leases.clone(),
                settings.rules.clone(),
                settings.limits,
            ),
            core,
            queue,
            leases: self.leases.clone(),
            removed: Removed::default(),
            limits: settings.limits,
        }
    }

    /// Starts the member's background tasks: proposing, registration, read rounds, stepping down when the disk is full, and the
    /// renewal and expiry of leases.
    fn spawn_tasks(
        &self,
        tasks: &Tasks,
        rounds: Rounds,
        link: Arc<dyn Link>,
        info: crate::entry::MemberInfo,
    ) {
        let proposer = Proposer {
            core: self.core.clone(),
            waiters: self.waiters.clone(),
            queue: self.queue.clone(),
            link: link.clone(),
        };
        tasks.spawn(proposer.run());
        let registrar = Registrar {
            core: self.core.clone(),
            waiters: self.waiters.clone(),
            queue: self.queue.clone(),
            rounds: rounds.clone(),
            link: link.clone(),
            member: self.id,
            info,
        };
        tasks.spawn(registrar.run());
        tasks.spawn(rounds.run(self.core.clone(), self.waiters.clone(), link));
        tasks.spawn(
            self.hand_over
                .clone()
                .step_down_when_full(self.waiters.clone()),
        );
        tasks.spawn(self.leases.clone().run_renewals());
        tasks.spawn(self.leases.clone().run_expiry());
    }

    pub(crate) fn lease(&self) -> LeaseWatch {
        self.leases.watch()
    }

    /// Stops the member abruptly, like SIGKILL.
    pub(crate) fn kill(&self) -> SimDisk {
        self.fabric.0.lock().members.remove(&self.id);
        self.gate.kill();
        self.disk.kill();
        self.disk.clone()
    }

    pub(crate) async fn registered(&self) -> Incarnation {
        let run = timeout(Duration::from_secs(20), self.waiters.run());
        run.await.expect("it is registered soon")
    }

    /// Puts a key, owned by this run if `owned`, and waits up to `limit` for the result.
    pub(crate) async fn put(&self, key: &str, owned: bool, limit: Duration) -> Result<(), Error> {
        let owner = self.waiters.incarnation().filter(|_| owned);
        let op = Op::Write(Write {
            key: Bytes::copy_from_slice(key.as_bytes()),
            expect: Expect::Any,
            action: Action::Put {
                value: Bytes::from_static(b"value"),
                owner,
            },
        });
        let mut ticket = self.waiters.begin(op.writes())?;
        let _queue_guard = self.queue.push(ticket.id, op)?;
        let deadline = Instant::now() + limit;
        match tokio::time::timeout_at(deadline, ticket.fate()).await {
            Ok(Some(Notice::Fate(ProposalFate::Known(Outcome::Write(_))))) => Ok(()),
            Ok(Some(Notice::Fate(ProposalFate::Dead))) => Err(Error::Dead),
            Ok(Some(Notice::NoQuorum)) | Err(_) => Err(Error::NoQuorum),
            Ok(other) => panic!("{other:?}"),
        }
    }
}

/// Starts a cluster of registered voters with ids from 1. `rates` has each member's clock drift in parts per million.
pub(crate) async fn cluster(fabric: &Fabric, rates: &[i32]) -> Vec<Member> {
    let mut members = Vec::new();
    for (at, rate_ppm) in rates.iter().enumerate() {
        let id = at as u64 + 1;
        members.push(Member::open(fabric, id, disk(id), *rate_ppm).await);
    }
    let founder = &members[0].core;
    founder.found().await.expect("an empty log");
    assert!(founder.wait_leading(&members[0].waiters).await);
    for member in &members[1..] {
        founder.add_learner(member.id).await.expect("a learner");
    }
    let voters = members.iter().map(|member| member.id).collect();
    founder.replace_voters(voters).await.expect("voters");
    for member in &members {
        member.registered().await;
    }
    members
}

/// The leader, if exactly one of these members considers itself the leader.
pub(crate) fn leader<'a>(members: impl IntoIterator<Item = &'a Member>) -> Option<&'a Member> {
    let mut leading = members
        .into_iter()
        .filter(|member| member.core.is_leading());
    let first = leading.next();
    first.filter(|_| leading.next().is_none())
}

//! Opens a store: recovers its data, and then starts the peer connections, the Raft core and the background tasks.
//!
//! The *identity* is a file with the member's id, whether a log was ever opened here (`begun`), and the cluster that it chose to
//! found or join. A run registers with the leader under a random nonce, and is given its incarnation.
//!
//! The components are built around the `Core`, which runs Raft. The `Server` answers peers, and passes their Raft requests to the
//! core through the `Inbox`. Writes wait in the `Queue` until the `Proposer` appends them to the log or forwards them to the
//! leader, and their callers wait in `Waiters`. Linearizable reads wait in `Rounds` until a quorum has confirmed the leader.
//! `Leases` renews this run's lease, and on the leader it also declares silent runs dead. The `Reconciler` lets the leader choose
//! the voters, and `HandOver` transfers the leadership. `Running` bundles the components that the server needs.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use futures_util::future::BoxFuture;

use super::{FatalWatch, Inner, Store, trust};
use crate::config::{Parts, Settings};
use crate::discovery::Search;
use crate::error::Error;
use crate::founding::{Bootstrap, ClusterSelector, FoundingTracker};
use crate::identity::Identity;
use crate::ids::{BootNonce, Incarnation, MemberId};
use crate::leadership_transfer::HandOver;
use crate::leases::Leases;
use crate::limits::CLUSTER_FORMAT_FIRST;
use crate::link::{self, AddressBook, Link};
use crate::membership::{Reconciler, Removed, hashes};
use crate::proposer::{Proposer, Queue, Registrar};
use crate::raft::compaction::Compaction;
use crate::raft::core::{self, Core};
use crate::raft::inbox::Inbox;
use crate::read_barrier::Rounds;
use crate::serve::{LocalMember, Running, Server};
use crate::state;
use crate::waiters::Waiters;

/// Opens the store in `settings.dir`. It recovers existing data, or else founds or joins a cluster according to the founding
/// record. Blocks the thread while it reads files. The store is usable once [`Store::ready`] returns; until then
/// [`Store::founding_status`] reports what it is waiting for. Its tasks run on the calling runtime, which should be
/// dedicated to it.
pub fn open(
    settings: Settings,
    parts: Parts,
) -> BoxFuture<'static, Result<(Store, FatalWatch), Error>> {
    // Boxed, so that the caller's crate does not compile openraft again.
    Box::pin(start(settings, parts))
}

/// Does not wait for a cluster: `Bootstrap` resumes, founds or joins one in the background, while `Search` discovers the
/// addresses of other members.
///
/// After `identity.begin`, a missing log is an error instead of the sign of a new member. Until `server.begin`, the server
/// refuses all requests from peers. `formats` is the range of the cluster's data formats that this build can read, and `tracker`
/// holds the status that `Store::founding_status` reports. `step_down_when_full` makes a leader whose disk is full transfer the
/// leadership to a voter with free space.
async fn start(mut settings: Settings, parts: Parts) -> Result<(Store, FatalWatch), Error> {
    let disk = parts.disk.clone();
    let mut identity = Identity::open(&*disk, &settings.dir, &*parts.random)?;
    let member = identity.member;
    let recovered = core::recover(&settings, &parts, member, identity.begun)?;
    let log_empty = recovered.is_empty();
    identity.begin(&*disk, &settings.dir)?;
    let nonce = BootNonce(parts.random.u64());
    let waiters = Waiters::new(nonce, &settings.limits);
    settings.info.formats = (CLUSTER_FORMAT_FIRST, settings.limits.format_known);
    let local = LocalMember {
        member,
        nonce,
        info: settings.info.clone(),
    };
    // An empty directory belongs to no cluster yet, even if its identity names one.
    let choice = identity.choice.filter(|_| !log_empty);
    let cluster = choice.map(|choice| choice.cluster);
    let tracker = FoundingTracker::new(parts.clock.clone());
    let server = Server::new(local, recovered.log.clone(), cluster, tracker.clone());
    // The order is fixed: the Raft core needs the link, whose hello needs the recovered log.
    let book = AddressBook::default();
    let link = link::start(&parts, server.clone(), book.clone());
    let (peers, callers) = (link.clone(), waiters.clone());
    let started = core::start(&settings, &parts, recovered, member, peers, callers);
    let (core, fatal) = started.await?;
    let (running, hand_over) = build_components(core, &waiters, &settings);
    server.begin(&running);
    let stepping_down = hand_over.clone().step_down_when_full(waiters.clone());
    parts.tasks.spawn(stepping_down);
    run(&settings, &parts, &running, &waiters, &link, member);
    let selector = ClusterSelector {
        search: Search::start(&parts, &book),
        parts: parts.clone(),
        dir: settings.dir.clone(),
        identity,
        log_empty,
        may_found: settings.may_found,
        link: link.clone(),
        tracker: tracker.clone(),
    };
    let bootstrap = Bootstrap {
        selector,
        server,
        core: running.core.clone(),
        waiters: waiters.clone(),
    };
    parts.tasks.spawn(bootstrap.run());
    let book = update_address_book(running.core.clone(), book, link);
    parts.tasks.spawn(book);
    let store = Store(Arc::new(Inner {
        core: running.core.clone(),
        waiters,
        queue: running.queue.clone(),
        rounds: running.rounds.clone(),
        leases: running.leases.clone(),
        hand_over,
        reconciler: running.reconciler.clone(),
        removed: running.removed.clone(),
        leaving: AtomicBool::default(),
        limits: running.limits,
        member,
        tracker,
        disk,
        spawner: parts.spawner,
    }));
    // The transport keeps the cluster's CA and the members' public keys in the store.
    parts.transport.attach(trust::Trust::new(&store));
    Ok((store, FatalWatch(fatal)))
}

/// Builds the components that depend on the core, without starting them.
fn build_components(
    core: Core,
    waiters: &Waiters,
    settings: &Settings,
) -> (Arc<Running>, HandOver) {
    let queue = Queue::default();
    let leases = Leases::new(core.clone(), waiters.clone(), queue.clone(), settings);
    let hand_over = HandOver::new(core.clone(), queue.clone());
    let running = Running {
        inbox: Inbox::new(core.clone()),
        core: core.clone(),
        queue: queue.clone(),
        rounds: Rounds::default(),
        reconciler: Reconciler::new(
            core,
            queue,
            hand_over.clone(),
            leases.clone(),
            settings.rules.clone(),
            settings.limits,
        ),
        leases,
        removed: Removed::default(),
        limits: settings.limits,
    };
    (Arc::new(running), hand_over)
}

/// Keeps the address book in sync with the replicated state, and notifies the link of runs that have ended.
async fn update_address_book(core: Core, book: AddressBook, link: Arc<dyn Link>) {
    let mut members = core.machine().members();
    loop {
        let rows = members.iter();
        book.set_rows(
            rows.map(|(id, row)| (id, row.info.addresses.clone()))
                .collect(),
        );
        // A member's runs have increasing incarnation numbers, and its row has the latest. If that run is dead, only a later one
        // is valid. The link drops application data from the runs below the lowest valid one.
        let lowest_valid = |row: &state::Member| {
            if row.live {
                row.incarnation
            } else {
                Incarnation(row.incarnation.0 + 1)
            }
        };
        let rows = members.iter();
        link.runs_over(&rows.map(|(id, row)| (id, lowest_valid(row))).collect());
        match core.machine().wait_members(&members).await {
            Some(changed) => members = changed,
            None => return,
        }
    }
}

/// Spawns the tasks that run until the store closes.
fn run(
    settings: &Settings,
    parts: &Parts,
    running: &Arc<Running>,
    waiters: &Waiters,
    link: &Arc<dyn Link>,
    member: MemberId,
) {
    let tasks = &parts.tasks;
    let (core, waiters, link) = (running.core.clone(), waiters.clone(), link.clone());
    let proposer = Proposer {
        core: core.clone(),
        waiters: waiters.clone(),
        queue: running.queue.clone(),
        link: link.clone(),
    };
    tasks.spawn(proposer.run());
    // The registrar registers this run with the leader, to obtain its incarnation.
    let registrar = Registrar {
        core: core.clone(),
        waiters: waiters.clone(),
        queue: running.queue.clone(),
        rounds: running.rounds.clone(),
        link: link.clone(),
        member,
        info: settings.info.clone(),
    };
    tasks.spawn(registrar.run());
    tasks.spawn(running.leases.clone().run_renewals());
    tasks.spawn(running.leases.clone().run_expiry());
    tasks.spawn(
        running
            .rounds
            .clone()
            .run(core.clone(), waiters.clone(), link),
    );
    tasks.spawn(running.reconciler.clone().run(waiters.clone()));
    // These two stop the store if this member is removed, or if its state hash differs from that of a majority of voters.
    tasks.spawn(running.removed.clone().run(core.clone()));
    tasks.spawn(hashes::run(core.clone(), waiters.clone()));
    // The server holds `running` only weakly, so this task keeps it alive until the store closes.
    let (keep_alive, closed) = (running.clone(), waiters.clone());
    tasks.spawn(async move {
        closed.closed().await;
        drop(keep_alive);
    });
    // Compaction schedules snapshots, and purges the log entries that they cover.
    let compaction = Compaction::new(core, settings.clone(), parts.spawner.clone());
    tasks.spawn(compaction.run(move || waiters.is_closed()));
}

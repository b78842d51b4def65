//! Starts, runs and stops a cluster member.
//!
//! A member has the same core as a single server (`server.rs`). This module connects that core to the cluster: it joins the Raft
//! store, takes and releases slots, and forwards streams and requests to their home. `docs/internals/cluster.md` describes the
//! design.

mod auto_recovery;
mod autoscaling;
pub(crate) mod certificate_store;
mod client_streams;
mod commands;
pub(crate) mod dispatch;
mod duties;
mod failed_logins;
mod join_secret;
mod joining;
mod local_ca;
mod lost_cluster;
pub(crate) mod record;
mod record_cache;
mod relays;
mod removal;
mod replacement;
mod requests;
mod saved_pins;
pub(crate) mod server_streams;
mod shedding;
mod shutdown;
mod unsupported;

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use eider_admin::commands::ClusterCommands;
use eider_admin::operations::Caller;
use eider_admin::socket;
use eider_base::lifecycle::{Lifecycle, Readiness};
use eider_base::{clock, lifecycle, tasks};
use eider_c2s::mirrors::Mirrors;
use eider_cluster::{KeeperElection, Rebalancer, WireEnd};
use eider_core::peers::Peers;
use eider_maintenance::{health, ownership};
use eider_net::access::Attempts;
use eider_net::listener;
use eider_net::stream::{BeforeLogin, LoginKeys, StreamParts};
use eider_net::web::Bosh;
use eider_storage::{Members, Storage};
use eider_tls::{KeyRing, TlsContext};
use eider_uploads::store::{Files, StoreProblem};
use futures_util::FutureExt as _;
use parking_lot::Mutex;
use raft_store::{FatalWatch, Store};
use tokio::runtime::{Handle, Runtime};
use tokio::sync::{OnceCell, watch};

pub(crate) use self::autoscaling::Instance;
use self::certificate_store::SharedRecords;
use self::client_streams::Redirects;
use self::commands::MemberCommands;
use self::duties::{FORWARDED_CHANNEL, PEER_CHANNEL};
use self::failed_logins::FAILED_LOGINS;
use self::join_secret::Rotation;
use self::joining::join;
use self::record_cache::RecordCache;
use self::relays::Relays;
use self::requests::{BOSH, COMMAND, MemberForwarder, OtherMembers, REGISTRATION, Registrations};
use self::server_streams::{COMPONENT, SERVER, SERVER_HANDED};
use crate::server::core::Core;
use crate::server::keys::secret;
use crate::server::{self, CommandParts, Error, Setup, certificates, listeners};

/// The exit code of a member that has been, or will be, declared dead. Its service manager should restart it.
pub const EXIT_FENCED: i32 = 75;
/// How often a member checks that it can reach the database and the keeper.
const READINESS_INTERVAL: Duration = Duration::from_secs(1);
/// A member that cannot reach the keeper for this long closes its client listeners.
const KEEPER_TIMEOUT: Duration = Duration::from_secs(10);
const KEEPER_UNREACHABLE: &str =
    "cannot reach the member that coordinates the cluster (the keeper)";

/// The state of a running member, shared by its listeners and by the cluster's callbacks.
struct Member {
    pub setup: Setup,
    pub storage: Arc<dyn Storage>,
    pub files: Option<Arc<Files>>,
    /// The main runtime. The cluster's own tasks run on a separate one, so that load does not delay their heartbeats.
    pub main_runtime: Handle,
    /// Knows the keeper and the links to other members. It is set after the member is built, because it calls back into it.
    pub election: Arc<OnceCell<Arc<KeeperElection>>>,
    pub peers: Peers,
    /// Whether this member is the keeper.
    pub is_keeper: watch::Sender<bool>,
    /// Held while this member becomes the keeper or takes slots.
    pub takeover_lock: tokio::sync::Mutex<()>,
    /// `None` once the shutdown has taken the core.
    core: Arc<Mutex<Option<Core>>>,
    tls: Arc<TlsContext>,
    /// Counts login attempts. Members tell each other about failed ones.
    attempts: Arc<Attempts>,
    /// The ACME records, and the lock that selects the member that orders certificates.
    acme_records: Arc<SharedRecords>,
    /// Decides which join secret is in use.
    rotation: Arc<Rotation>,
    /// A description of each listener, for the startup message and `eider status`.
    listeners: Vec<String>,
    cluster_commands: Arc<MemberCommands>,
    pub store: Store,
    record_cache: RecordCache,
    relays: Relays,
    pub redirects: Redirects,
    /// Each notification closes one connection whose resumable session has moved to another member.
    shed_connection: tokio::sync::Notify,
    bosh: OnceCell<Arc<Bosh>>,
}

/// Runs a member until it is told to stop. It joins the cluster, builds its parts, and starts the keeper election and the
/// rebalancer, which takes and gives away its slots. Only then does it accept connections, for as long as `open` is true.
///
/// Several background tasks start on the way. `auto_recovery` renews a heartbeat in the database, whose absence shows that the
/// whole cluster is lost. `record` publishes this member's version, settings and health in the Raft store.
/// `unsupported::start_fencing` locks members that are too old out of the database. `Instance` reports the launch and the
/// termination to the cloud's autoscaling group, if there is one.
///
/// `soft_stop` is cancelled when the shutdown begins, and `hard_stop` when it has finished or run out of time. The caller
/// completes the termination of `instance`, which is no part of the stop's time limit.
pub(crate) async fn run(setup: Setup, instance: &Instance) -> Result<(), Error> {
    let config = setup.reloader.current();
    let Some((members, joined)) = join(&setup).await? else {
        return Ok(());
    };
    let rotation = Rotation::start(&setup, &members, &joined).await?;
    let recovery = auto_recovery::start_heartbeat(&setup, members.clone(), &joined);
    let (member, streams, bound) = build_member(setup, &joined, &members, rotation).await?;
    let level = start_watching(&member, &members, &joined, &streams);
    let (store, callbacks) = (joined.store.clone(), member.clone());
    let started = async move {
        let election = KeeperElection::start(store, members, joined.run, callbacks.clone());
        // The member needs the election before the rebalancer gives it any slots.
        let _ = callbacks.election.set(election.clone());
        (election.clone(), Rebalancer::start(election, callbacks))
    };
    let started = joined.runtime.spawn(started).await;
    let (election, rebalancer) = started.map_err(|e| Error::system("the cluster")(e.into()))?;
    let _ = member.cluster_commands.rebalancer.set(rebalancer.clone());
    auto_recovery::start_tasks(&member, &joined, recovery);
    let stop = member.setup.lifecycle.soft_stop().clone();
    tasks::spawn(stop.run_until_cancelled_owned(shedding::run(member.clone())));
    exit_on_lease_loss(&joined.runtime, &member, joined.store.clone(), joined.fatal);

    let setup = &member.setup;
    // Reload the hosts, because the other members could not notify this member of changes while it was starting.
    eider_admin::hosts::refresh(&*member.storage, &setup.reloader).await;
    server::restored_erasures::wait(setup, &*member.storage).await;
    level.wait_if_new(joined.is_new).await;
    let serving = member.clone();
    let serve = move |authenticated| serving.clone().serve(authenticated);
    let open = watch::Sender::new(true);
    let (lifecycle, other_members) = (&setup.lifecycle, Arc::new(OtherMembers(election.clone())));
    let bosh = listeners::bosh(&streams, lifecycle, serve.clone(), Some(other_members));
    let bosh = member.bosh.get_or_init(async || bosh).await.clone();
    let extensions = member.core().map(|core| core.extensions);
    let extensions = extensions.expect("only the shutdown takes the core");
    let router = setup.pages(&streams, extensions, member.files.as_ref(), bosh);
    let accepting = member.clone();
    let accept_stream = move |connection, kind| {
        let member = accepting.clone();
        async move { _ = member.accept_stream(connection, kind).await }
    };
    listeners::accept(
        bound,
        &open.subscribe(),
        &streams,
        &setup.lifecycle,
        router,
        serve,
        accept_stream,
    );
    setup.lifecycle.set_readiness(Readiness::Ready);
    tasks::spawn(member.clone().update_readiness(election.clone(), open));
    tasks::spawn(failed_logins::share(
        election.clone(),
        member.attempts.clone(),
    ));
    server::announce(&config, &member.listeners, &setup.program, member.core()).await;
    let writing = member.clone();
    lifecycle::notify_systemd_ready(&setup.lifecycle, "serving", move || {
        writing.is_writer_progressing()
    });
    let ready_ms = setup.started.elapsed().as_millis() as u64;
    tracing::info!(ready_ms, "ready");

    let cluster_commands: Arc<dyn ClusterCommands> = member.cluster_commands.clone();
    instance.follow(&config.cluster, cluster_commands, &setup.lifecycle);
    let began = setup.lifecycle.until_stopping().await;
    let leaving = member.leave(&election, &rebalancer, joined.store, began);
    leaving.await;
    Ok(())
}

/// Starts answering commands, and the tasks that need no keeper.
fn start_watching(
    member: &Arc<Member>,
    members: &Arc<Members>,
    joined: &eider_cluster::Joined,
    streams: &StreamParts,
) -> record::LevelKnown {
    member.serve_commands();
    let level = record::keep_updated(member, members, streams);
    join_secret::start_task(member, streams);
    auto_recovery::watch_obstacles(member, members.clone());
    unsupported::start_fencing(joined, members.clone(), streams.stop.clone());
    level
}

/// Builds the parts of a member, before it has any slots or knows the keeper.
async fn build_member(
    setup: Setup,
    joined: &eider_cluster::Joined,
    members: &Members,
    rotation: Arc<Rotation>,
) -> Result<(Arc<Member>, Arc<StreamParts>, Vec<listener::Bound>), Error> {
    let config = setup.reloader.current();
    let storage = server::database::open_for(&setup.reloader, joined.run).await?;
    ownership::record(storage.as_ref(), &config).await?;
    local_ca::share(storage.as_ref(), &config, &setup.secrets, clock::now()).await?;
    server::follow_hosts(&setup, &storage).await?;
    let (tls, policy) = server::follow(&setup.reloader)?;
    server::watch_certificates(&setup.reloader, &tls, &setup.lifecycle);
    let records = SharedRecords::open(joined.store.clone(), storage.clone(), members).await?;
    certificates::share(&records, &storage, &setup, &tls).await;
    let (bound, mut listeners) = listeners::bind(&config)?;
    listeners.extend(listeners::start_relay(&setup, &storage, &tls).await?);
    listeners.extend(setup.probes.clone());
    let election = Arc::new(OnceCell::new());
    let peers = duties::peers(&setup, joined.run, &election);
    let files = open_files(&setup, &storage).await;
    let uploads = files.as_ref();
    let core = server::build(&setup, &storage, uploads, &tls, &policy, peers.clone()).await?;
    listeners.extend(listeners::start_file_proxy(&setup, &core)?);
    core.start_background_tasks().await;
    core.parts.router.pubsub().start();
    let mirrors = core.dispatcher.mirrors.clone();
    let cluster_commands = cluster_commands(&setup, joined, &election, &peers, mirrors);
    let shared_core = Arc::new(Mutex::new(Some(core.clone())));
    let local_core = shared_core.clone();
    let registrations = Arc::new(Registrations {
        config: setup.reloader.watch(),
        policy: policy.clone(),
        election: election.clone(),
        local: Arc::new(move || registration(&local_core)),
    });
    let keys = login_keys(storage.as_ref(), &setup.secrets).await?;
    // Streams write to clients only while the lease is held, because another member may have taken over their sessions.
    let lease = eider_cluster::LeaseCheck::new(joined.store.lease());
    let mut streams = setup.streams(&core, tls, policy, keys, registrations);
    streams.may_write = Some(Arc::new(move || lease.is_held()));
    let streams = Arc::new(streams);
    // Give the console and the API the certificates, the access rules and the password check.
    setup.internal.open(&streams);
    let member = Arc::new(Member {
        storage,
        files,
        election,
        peers,
        main_runtime: Handle::current(),
        is_keeper: watch::Sender::default(),
        redirects: Redirects::default(),
        takeover_lock: tokio::sync::Mutex::default(),
        core: shared_core,
        tls: streams.tls.clone(),
        attempts: streams.attempts.clone(),
        acme_records: records,
        rotation,
        listeners,
        cluster_commands,
        store: joined.store.clone(),
        record_cache: RecordCache::default(),
        relays: Relays::new(setup.lifecycle.hard_stop()),
        shed_connection: tokio::sync::Notify::new(),
        bosh: OnceCell::new(),
        setup,
    });
    Ok((member, streams, bound))
}

fn cluster_commands(
    setup: &Setup,
    joined: &eider_cluster::Joined,
    election: &Arc<OnceCell<Arc<KeeperElection>>>,
    peers: &Peers,
    mirrors: Arc<Mirrors>,
) -> Arc<MemberCommands> {
    let cluster_commands = Arc::new(MemberCommands {
        store: joined.store.clone(),
        election: election.clone(),
        rebalancer: OnceCell::new(),
        peers: peers.clone(),
        mirrors,
        recovery_problem: Mutex::default(),
        data_directory: setup.reloader.current().data_directory.clone(),
        config: setup.reloader.watch(),
    });
    cluster_commands.register_metrics(&setup.metrics);
    cluster_commands
}

/// Opens the store for uploaded files, if there is one that all members share, and ties this member's readiness to it.
async fn open_files(setup: &Setup, storage: &Arc<dyn Storage>) -> Option<Arc<Files>> {
    let files = server::open_files(setup, storage).await;
    match &files {
        Some(files) => drop(tasks::spawn(require_upload_store(
            files.problem(),
            setup.lifecycle.clone(),
        ))),
        None => tracing::info!(
            "uploads are disabled: [uploads] names neither a bucket nor a directory that all members share"
        ),
    }
    files
}

/// Exits if this run loses its lease or is fenced. It then owns nothing, and must not send anything more.
fn exit_on_lease_loss(
    runtime: &Runtime,
    member: &Arc<Member>,
    store: Store,
    mut fatal: FatalWatch,
) {
    let stop = member.setup.lifecycle.soft_stop().clone();
    let storage = member.storage.clone();
    runtime.spawn(async move {
        let lease = store.lease();
        let why = tokio::select! {
            biased;
            error = fatal.wait() => match error {
                Some(error) => error.to_string(),
                None => return,
            },
            error = health::database_lost(&*storage) => error.to_string(),
            () = lease.lost() => "its lease expired because it was disconnected, paused or without a majority for too long".to_owned(),
        };
        // If the shutdown has already begun, it ends the process instead.
        if !stop.is_cancelled() {
            tracing::error!("this member is exiting: {why}");
            std::process::exit(EXIT_FENCED);
        }
    });
}

/// Marks the member as not ready while it cannot read files that were uploaded through other members. A store that worked before
/// and stops answering does not count: a bucket outage affects all members, and clients would find none that is ready.
async fn require_upload_store(
    mut store_problem: watch::Receiver<Option<StoreProblem>>,
    lifecycle: Lifecycle,
) {
    let mut has_worked = false;
    loop {
        let problem = store_problem.borrow_and_update().clone();
        has_worked |= problem.is_none();
        // `is_away` means that the store is unreachable, as opposed to being the wrong store, for example.
        let problem = problem.filter(|problem| !(has_worked && problem.is_away));
        lifecycle.set_degraded_reason(
            problem.map(|p| format!("uploaded files are not served: {}", p.why)),
        );
        if store_problem.changed().await.is_err() {
            return;
        }
    }
}

/// Loads the keys for logins, which must be the same on all members. Different salts for nonexistent accounts would reveal which
/// accounts exist.
async fn login_keys(
    storage: &dyn Storage,
    secrets: &KeyRing,
) -> Result<LoginKeys, eider_storage::Error> {
    let key = secret::<32>(storage, "decoy_key").await?;
    Ok(LoginKeys::new(&key, secrets))
}

/// The handler for in-band registration, if this member is the keeper. Only the keeper's core has stream handlers.
fn registration(core: &Mutex<Option<Core>>) -> Option<Arc<dyn BeforeLogin>> {
    let core = core.lock();
    let core = core
        .as_ref()
        .filter(|core| core.stream_handlers().is_some());
    Some(core?.extensions.registration.clone())
}

impl Member {
    /// The core that serves this member's slots, or `None` during the shutdown.
    pub fn core(&self) -> Option<Core> {
        self.core.lock().clone()
    }

    /// Whether the archive writer is making progress.
    fn is_writer_progressing(&self) -> bool {
        let heartbeat = self.core().map(|core| core.parts.writer.heartbeat());
        heartbeat.is_none_or(|heartbeat| heartbeat.is_alive(tokio::time::Instant::now()))
    }

    /// Updates readiness until this member becomes the keeper, when `health::watch` takes over. Logins need the database and the
    /// keeper. While the keeper is unreachable, the listeners are closed so that clients try another member.
    async fn update_readiness(
        self: Arc<Self>,
        election: Arc<KeeperElection>,
        open: watch::Sender<bool>,
    ) {
        let lifecycle = &self.setup.lifecycle;
        let mut is_keeper = self.is_keeper.subscribe();
        // It counts from the first look without a keeper, because one health check can take longer than the timeout.
        let mut keeper_missed_at = None;
        loop {
            tokio::select! {
                () = tokio::time::sleep(READINESS_INTERVAL) => {}
                _ = is_keeper.wait_for(|is_keeper| *is_keeper) => {
                    open.send_replace(true);
                    lifecycle.set_readiness(Readiness::Ready);
                    return;
                }
                () = lifecycle.soft_stop().cancelled() => return,
            }
            if election.wait_for_keeper().now_or_never().is_some() {
                keeper_missed_at = None;
            } else {
                keeper_missed_at.get_or_insert_with(Instant::now);
            }
            let has_keeper = keeper_missed_at.is_none_or(|at| at.elapsed() < KEEPER_TIMEOUT);
            if open.send_if_modified(|open| std::mem::replace(open, has_keeper) != has_keeper) {
                if has_keeper {
                    tracing::info!("reopened the client listeners")
                } else {
                    tracing::warn!("{KEEPER_UNREACHABLE}: closed the client listeners")
                }
            }
            let Some(heartbeat) = self.core().map(|core| core.parts.writer.heartbeat()) else {
                return;
            };
            let problem = health::check(&*self.storage, &heartbeat, &self.setup.metrics).await;
            lifecycle.set_readiness(match problem {
                _ if !has_keeper => Readiness::Closed(KEEPER_UNREACHABLE.to_owned()),
                None => Readiness::Ready,
                Some(problem) => Readiness::Degraded(problem),
            });
        }
    }

    /// Starts serving the control socket. Commands about accounts are forwarded to the keeper.
    pub fn serve_commands(&self) {
        let Some(core) = self.core() else { return };
        let forwarder = MemberForwarder {
            config: self.setup.reloader.watch(),
            members: self.cluster_commands.clone(),
            election: self.election.clone(),
            peers: self.peers.clone(),
            is_keeper: core.stream_handlers().is_some(),
        };
        self.setup.serve_commands(CommandParts {
            core: &core,
            tls: self.tls.clone(),
            attempts: self.attempts.clone(),
            files: self.files.clone(),
            listeners: self.listeners.clone(),
            handlers: core.stream_handlers(),
            forwarder: Some(Arc::new(forwarder)),
            cluster: Some(self.cluster_commands.clone()),
        });
    }

    /// Serves a wire that another member has opened for anything other than a client's stream. `kind` is the wire's first byte,
    /// and `payload` the rest of its opening message.
    pub async fn serve_wire(&self, kind: u8, payload: Bytes, requester: WireEnd) {
        match kind {
            // A client at another member registers an account. Only the keeper has a handler for that.
            REGISTRATION => {
                if let Some(registration) = registration(&self.core) {
                    requests::register(&*registration, &payload, requester).await;
                }
            }
            // An administrator's command, which the forwarding member has already authorized.
            COMMAND => {
                let commands = self.setup.commands.subscribe();
                socket::connection(requester, Caller::MEMBER, commands, &self.setup.lifecycle)
                    .await;
            }
            FAILED_LOGINS => {
                let config = self.setup.reloader.watch();
                failed_logins::learn(&self.attempts, &config, requester).await;
            }
            // A BOSH request that reached a member which does not have its session.
            BOSH => {
                if let Some(bosh) = self.bosh.get() {
                    requests::bosh(bosh, &payload, requester).await;
                }
            }
            // The connection of a remote server or a component. With `SERVER_HANDED`, the other member has done the TLS
            // handshake.
            SERVER | SERVER_HANDED | COMPONENT => {
                _ = self.accept_relayed(kind, &payload, requester).await
            }
            // A channel of peer messages between two members that cannot reach each other. This member relays it.
            FORWARDED_CHANNEL => _ = self.forward(payload, requester).await,
            PEER_CHANNEL => {
                // Another member's channel of peer messages for this one. The payload is the id of the sending run.
                if let Some(run) = payload.first_chunk() {
                    requester.widen();
                    self.peers
                        .read(u64::from_be_bytes(*run), Box::new(requester))
                        .await;
                }
            }
            _ => {}
        }
    }
}

//! The composition root: builds the server from its configuration, runs it, and shuts it down gracefully (the *drain*). The drain
//! starts at the *soft stop* signal of the `Lifecycle`, and the *hard stop* follows when its streams have closed or its time is
//! up.
//!
//! A single server is assembled here. A cluster member is assembled from the same parts in `member.rs`.

mod announcement;
mod bucket_keys;
pub(crate) mod certificates;
mod client_parts;
pub mod core;
pub(crate) mod database;
mod error;
pub(crate) mod extensions;
mod first_account;
pub(crate) mod home_state;
pub(crate) mod keys;
pub(crate) mod listeners;
mod measuring;
mod probes;
pub(crate) mod restored_erasures;
pub(crate) mod session_restore;
pub(crate) mod session_transfer;

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use aws_lc_rs::rand::SystemRandom;
use eider_admin::commands::{
    Answers, ClusterCommands, CommandForwarder, Commands, ConfigSource, RunningServer,
};
use eider_admin::monitoring::alerts;
use eider_admin::monitoring::metrics::host_limits;
use eider_admin::operations::components;
use eider_admin::runtime::reload::Reloader;
use eider_admin::{backups, erasure, revocations, socket};
use eider_base::lifecycle::{DataDirectory, Lifecycle, Readiness};
use eider_base::metrics::Metrics;
use eider_base::trace::Tracer;
use eider_base::{lifecycle, tasks};
use eider_c2s::bind;
use eider_config::{Config, Sources};
use eider_console::http::Internal;
use eider_core::account::sourced::self_named;
use eider_core::peers::Peers;
use eider_log::LogControl;
use eider_maintenance::{self as maintenance, health, ownership};
use eider_net::access::{Attempts, Policy};
use eider_net::calls::Calls;
use eider_net::stream;
use eider_storage::Storage;
use eider_tls::acme::{Rows, Vault, own_seal};
use eider_tls::{KeyRing, TlsContext};
use eider_uploads::store::Files;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

pub(crate) use self::announcement::announce;
pub(crate) use self::certificates::{follow, watch_certificates};
use self::core::{Core, CoreParts};
pub use self::error::Error;
use crate::member;
use crate::member::server_streams::StreamHandlers;

/// Locks the data directory for this process.
fn lock_directory(path: &std::path::Path) -> Result<DataDirectory, Error> {
    DataDirectory::take(path).map_err(|e| match e.kind() {
        std::io::ErrorKind::WouldBlock => Error::InUse(path.display().to_string()),
        _ => Error::system(path.display().to_string())(e),
    })
}

fn open_control(config: &Config) -> Result<socket::ControlSocket, Error> {
    let path = config.control_socket();
    socket::bind(&path).map_err(Error::system(path.display().to_string()))
}

fn watch_signals(lifecycle: &Lifecycle, reloader: &Arc<Reloader>) -> Result<(), Error> {
    let reloader = reloader.clone();
    let reload = move || drop(reloader.reload());
    lifecycle::watch_signals(lifecycle, reload).map_err(Error::system("signals"))
}

async fn restore_sessions(core: &Core, lifecycle: &Lifecycle) -> Result<(), Error> {
    lifecycle.begin("restoring the saved sessions".to_owned());
    let waiting = lifecycle::with_extended_timeout(core.restore_sessions()).await?;
    if waiting > 0 {
        tracing::info!(
            waiting,
            "restored sessions are waiting for their clients to resume"
        );
    }
    Ok(())
}

/// The arguments of [`run`].
pub struct Start {
    /// The sources of the configuration, which a reload reads again.
    pub sources: Sources,
    /// The configuration at startup.
    pub config: Config,
    /// Changes log levels at runtime.
    pub log: LogControl,
    /// The name by which the binary was invoked, for use in suggested commands.
    pub program: String,
}

/// The state that single servers and cluster members both set up before they open the database.
pub(crate) struct Setup {
    pub(crate) reloader: Arc<Reloader>,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) calls: Arc<Calls>,
    /// A member's join secrets, once it has joined. A single server keeps a random secret, which encrypts its web sessions.
    pub(crate) secrets: KeyRing,
    /// Set on a cluster member, for the members' records.
    pub(crate) member_records: Arc<OnceLock<raft_store::Store>>,
    alerts: Arc<alerts::LatestReport>,
    /// The SCRAM keys that some accounts of each host lack. They decide which SASL mechanisms the host does not offer.
    withheld: Arc<stream::MissingKeysCache>,
    pub(crate) tracer: Tracer,
    pub(crate) log: LogControl,
    pub(crate) program: String,
    pub(crate) started: Instant,
    /// Selects the handler for commands on the control socket.
    pub(crate) commands: watch::Sender<Answers>,
    /// The state of the internal HTTP listener.
    pub(crate) internal: Arc<Internal>,
    /// A description of each metrics or health listener, for the startup message.
    pub(crate) probes: Vec<String>,
    _directory: DataDirectory,
}

/// Runs the server until it is told to stop, and then for at most [`Config::stop_time_limit`].
///
/// # Errors
/// If the server cannot start, or another server takes over its database.
pub async fn run(start: Start) -> Result<(), Error> {
    let is_member = start.config.cluster.is_on();
    let setup = begin(start).await?;
    let overdue = until_overdue(setup.lifecycle.clone(), setup.reloader.clone());
    let instance = member::Instance::default();
    let serving = async {
        if is_member {
            Box::pin(member::run(setup, &instance)).await
        } else {
            Box::pin(run_standalone(setup)).await
        }
    };
    tokio::select! {
        biased;
        () = overdue => {}
        stopped = serving => stopped?,
    }
    instance.complete_termination().await;
    Ok(())
}

/// Completes when a stop has used up its time. Unfinished work is then left as in a crash, which loses nothing acknowledged.
async fn until_overdue(lifecycle: Lifecycle, reloader: Arc<Reloader>) {
    let began = lifecycle.until_stopping().await;
    let time_limit = reloader.current().stop_time_limit();
    lifecycle::sleep_with_extended_timeout(began + time_limit - EXIT_TIMEOUT).await;
    tracing::warn!(
        seconds = time_limit.as_secs(),
        "the shutdown has reached its time limit: exiting without waiting for the database"
    );
    lifecycle.stop_now();
}

/// Does the first steps of a start, which need no database: locks the data directory, and opens the control socket and the
/// listeners for probes.
async fn begin(start: Start) -> Result<Setup, Error> {
    let started = Instant::now();
    let (config, log) = (start.config, start.log);
    let lifecycle = Lifecycle::new();
    let reloader = Arc::new(Reloader::new(start.sources, config.clone(), log.clone()));
    watch_signals(&lifecycle, &reloader)?;
    let directory = lock_directory(&config.data_directory)?;
    ownership::require_database(&config).await?;
    let metrics = Arc::new(Metrics::new());
    let (commands, answers) = watch::channel(Answers::Nothing);
    tasks::spawn(alerts::run(
        answers.clone(),
        metrics.clone(),
        lifecycle.clone(),
    ));
    for run in [
        eider_admin::declared::run,
        eider_admin::hosts::restored::run,
        backups::catch_up::run,
    ] {
        let stop = lifecycle.soft_stop().clone();
        tasks::spawn(stop.run_until_cancelled_owned(run(answers.clone())));
    }
    tasks::spawn(open_control(&config)?.serve(answers, lifecycle.clone()));
    let secrets = KeyRing::new(eider_base::random::token::<32>(&SystemRandom::new()).as_bytes());
    // Open these before the database, so that probes can report that the server is starting.
    let internal = Internal::new(
        reloader.watch(),
        &secrets,
        commands.subscribe(),
        lifecycle.clone(),
    );
    let probes = probes::serve(&config, &internal, &metrics, &lifecycle).await?;
    Ok(Setup {
        reloader,
        lifecycle,
        metrics,
        calls: Arc::default(),
        secrets,
        member_records: Arc::default(),
        alerts: Arc::default(),
        withheld: Arc::default(),
        tracer: Tracer::new(),
        log,
        program: start.program,
        started,
        commands,
        internal,
        probes,
        _directory: directory,
    })
}

/// Runs a server that is not part of a cluster.
async fn run_standalone(setup: Setup) -> Result<(), Error> {
    let (lifecycle, reloader) = (&setup.lifecycle, &setup.reloader);
    let Some(storage) = database::open(reloader, lifecycle).await? else {
        return Ok(());
    };
    ownership::record(&*storage, &reloader.current()).await?;
    follow_hosts(&setup, &storage).await?;
    let (tls, policy) = follow(reloader)?;
    watch_certificates(reloader, &tls, lifecycle);
    let config = reloader.current();
    let seal = own_seal(&config.data_directory)?;
    let vault = Vault::new(Arc::new(Rows::new(storage.clone())), seal);
    certificates::serve_stored(&vault, reloader, &tls).await;
    // Bind before saved sessions are removed from the database: they would be lost if a port in use aborted the start.
    let (bound, mut listeners) = listeners::bind(&config)?;
    listeners.extend(listeners::start_relay(&setup, &storage, &tls).await?);
    let files = open_files(&setup, &storage).await;
    let peers = Peers::default();
    let core = build(&setup, &storage, files.as_ref(), &tls, &policy, peers).await?;
    listeners.extend(listeners::start_file_proxy(&setup, &core)?);
    let handlers = core.open_outbound().await?;
    restore_sessions(&core, lifecycle).await?;
    restored_erasures::finish(&setup, &core).await;
    let keys = stream::LoginKeys::in_directory(&config.data_directory, &SystemRandom::new())
        .map_err(Error::system(config.data_directory.display().to_string()))?;
    let registration = core.extensions.registration.clone();
    let streams = Arc::new(setup.streams(&core, tls, policy, keys, registration));
    // Give the console and the API the certificates, the access rules and the password check.
    setup.internal.open(&streams);
    let parts = core.parts.clone();
    let serve = move |authenticated| bind::serve(parts.clone(), authenticated, None);
    let always_open = watch::Sender::new(true);
    let bosh = listeners::bosh(&streams, lifecycle, serve.clone(), None);
    let extensions = core.extensions.clone();
    let router = setup.pages(&streams, extensions, files.as_ref(), bosh);
    let open = always_open.subscribe();
    let servers = handlers.clone().accept_stream();
    listeners::accept(bound, &open, &streams, lifecycle, router, serve, servers);
    listeners.extend(setup.probes.clone());
    setup.serve_commands(CommandParts {
        core: &core,
        tls: streams.tls.clone(),
        attempts: streams.attempts.clone(),
        files: files.clone(),
        listeners: listeners.clone(),
        handlers: Some(handlers),
        forwarder: None,
        cluster: None,
    });
    start_maintenance(reloader, &core, files.as_ref(), lifecycle);
    certificates::order(vault, reloader, lifecycle, None);

    lifecycle.set_readiness(Readiness::Ready);
    announce(&config, &listeners, &setup.program, Some(core.clone())).await;
    let writer = core.parts.writer.heartbeat();
    let beats = move || writer.is_alive(tokio::time::Instant::now());
    lifecycle::notify_systemd_ready(lifecycle, "serving", beats);
    tracing::info!(
        ready_ms = setup.started.elapsed().as_millis() as u64,
        "ready"
    );

    let stopped = until_stopped(&*storage, lifecycle).await;
    // Drop the command handler, so that only commands in progress keep the core alive.
    setup.commands.send_replace(Answers::Nothing);
    drain(reloader.current().grace_time(), &setup, core, &*storage).await;
    stopped
}

/// Loads the hosts that were added by command, and keeps them up to date. Certificates and access rules depend on them. Does the
/// same for the SASL mechanisms that each host does not offer, the list of erased accounts and the revocations. The last
/// two have copies in the data directory, so that the access which a restored backup brings back ends before anybody can log in.
pub(crate) async fn follow_hosts(setup: &Setup, storage: &Arc<dyn Storage>) -> Result<(), Error> {
    let config = setup.reloader.current();
    let catching_up = backups::catch_up::at_start(&**storage, &config, &setup.lifecycle);
    lifecycle::with_extended_timeout(catching_up).await;
    // This comes first, because it can take administrators out of the stored hosts.
    lifecycle::with_extended_timeout(revocations::apply_at_start(&**storage, &config)).await?;
    eider_admin::hosts::load(&**storage, &setup.reloader).await?;
    let polling = eider_admin::hosts::poll(storage.clone(), setup.reloader.clone());
    let stop = setup.lifecycle.soft_stop().clone();
    tasks::spawn(stop.clone().run_until_cancelled_owned(polling));
    let config = setup.reloader.current();
    lifecycle::with_extended_timeout(erasure::disable_restored_accounts(&**storage, &config))
        .await?;
    self_named::note_old_sources(&**storage, &config).await?;
    let copying = erasure::sync_list(storage.clone(), config.data_directory.clone());
    tasks::spawn(stop.clone().run_until_cancelled_owned(copying));
    let copying = revocations::follow(
        storage.clone(),
        setup.reloader.watch(),
        setup.lifecycle.clone(),
    );
    tasks::spawn(stop.clone().run_until_cancelled_owned(copying));
    let withheld = setup.withheld.clone();
    let polling = withheld.follow(storage.clone(), setup.reloader.watch());
    tasks::spawn(stop.run_until_cancelled_owned(polling.await?));
    Ok(())
}

/// Waits until the server is told to stop, or another server has taken over its database.
async fn until_stopped(storage: &dyn Storage, lifecycle: &Lifecycle) -> Result<(), Error> {
    let error = tokio::select! {
        () = lifecycle.soft_stop().cancelled() => return Ok(()),
        error = health::database_lost(storage) => error,
    };
    tracing::error!("shutting down: {error}");
    lifecycle.stop();
    Err(error.into())
}

/// Builds the core and registers its metrics. Saved sessions are not restored yet.
pub(crate) async fn build(
    setup: &Setup,
    storage: &Arc<dyn Storage>,
    files: Option<&Arc<Files>>,
    tls: &Arc<TlsContext>,
    policy: &Arc<Policy>,
    peers: Peers,
) -> Result<Core, Error> {
    components::load_added(&**storage, &setup.reloader).await?;
    let polling = components::poll(storage.clone(), setup.reloader.clone());
    tasks::spawn(
        setup
            .lifecycle
            .soft_stop()
            .clone()
            .run_until_cancelled_owned(polling),
    );

    let deps = CoreParts {
        config: setup.reloader.watch(),
        reloader: Some(setup.reloader.clone()),
        answers: setup.commands.subscribe(),
        storage: storage.clone(),
        files: files.cloned(),
        calls: setup.calls.clone(),
        metrics: setup.metrics.clone(),
        tracer: setup.tracer.clone(),
        tls: tls.clone(),
        policy: policy.clone(),
        peers,
    };
    let core = Core::build(deps).await?;
    measuring::start(setup, &core, tls);
    Ok(core)
}

/// The parts of a running server that commands use.
pub(crate) struct CommandParts<'a> {
    pub core: &'a Core,
    pub tls: Arc<TlsContext>,
    pub attempts: Arc<Attempts>,
    pub files: Option<Arc<Files>>,
    pub listeners: Vec<String>,
    /// In a cluster, only the keeper has them.
    pub handlers: Option<StreamHandlers>,
    /// In a cluster, forwards commands to the responsible member.
    pub forwarder: Option<Arc<dyn CommandForwarder>>,
    pub cluster: Option<Arc<dyn ClusterCommands>>,
}

impl Setup {
    /// Starts serving all commands on the control socket.
    pub(crate) fn serve_commands(&self, parts: CommandParts<'_>) {
        let core = parts.core;
        let (federation, components) = match parts.handlers {
            Some(handlers) => (Some(handlers.servers), Some(handlers.components)),
            None => (None, None),
        };
        let live = RunningServer {
            accounts: core.extensions.changes.clone(),
            notices: core.extensions.notices.clone(),
            avatars: core.extensions.avatars.clone(),
            groups: core.extensions.groups.clone(),
            alerts: self.alerts.clone(),
            hooks: core.parts.sessions.hooks.clone(),
            actor: core.parts.router.clone(),
            rooms: core.parts.router.rooms().clone(),
            pubsub: core.parts.router.pubsub().clone(),
            stanza_ids: core.parts.stanza_ids.clone(),
            origin_ids: core.parts.writer.origin_ids().clone(),
            remote_domains: core.dispatcher.remote_domains.clone(),
            attempts: parts.attempts,
            audit: self.internal.audit.clone(),
            console_links: self.internal.links.clone(),
            tls: parts.tls,
            files: parts.files,
            calls: self.calls.clone(),
            reloader: self.reloader.clone(),
            metrics: self.metrics.clone(),
            log: self.log.clone(),
            tracer: self.tracer.clone(),
            lifecycle: self.lifecycle.clone(),
            started: self.started,
            listeners: parts.listeners,
            federation,
            components,
            cluster: parts.cluster,
        };
        let commands = Arc::new(Commands {
            storage: core.parts.storage.clone(),
            config: ConfigSource::Watched(self.reloader.watch()),
            live: Some(live),
            home: parts.forwarder,
        });
        self.commands.send_replace(Answers::Everything(commands));
    }
}

/// Starts the database health check, the creation of the first account, and periodic maintenance. In a cluster, only the keeper
/// calls this.
pub(crate) fn start_maintenance(
    reloader: &Arc<Reloader>,
    core: &Core,
    files: Option<&Arc<Files>>,
    lifecycle: &Lifecycle,
) {
    let storage = &core.parts.storage;
    tasks::spawn(health::watch(
        storage.clone(),
        core.parts.writer.heartbeat(),
        core.parts.metrics.clone(),
        lifecycle.clone(),
    ));
    let (database, changes) = (storage.clone(), core.extensions.changes.clone());
    let (own_reloader, stop) = (reloader.clone(), lifecycle.soft_stop().clone());
    tasks::spawn(async move {
        tokio::select! {
            () = first_account::create(&*database, &changes, &own_reloader) => {}
            () = stop.cancelled() => {}
        }
    });
    let stop = lifecycle.soft_stop().clone();
    let metrics = core.parts.metrics.clone();
    let measuring = host_limits::run(metrics, storage.clone(), reloader.watch());
    tasks::spawn(stop.clone().run_until_cancelled_owned(measuring));
    // Make inviters and invitees contacts if a crash or an outage has prevented that.
    let invitations = core.extensions.invitations.clone();
    let peers = &core.parts.sessions.peers;
    let takeovers = peers.takeovers();
    let finishing = async move { invitations.finish_pending(takeovers).await };
    tasks::spawn(stop.clone().run_until_cancelled_owned(finishing));
    if let Some(files) = files {
        let publishing = maintenance::interrupted_uploads::run(
            storage.clone(),
            files.clone(),
            peers.takeovers(),
        );
        tasks::spawn(stop.clone().run_until_cancelled_owned(publishing));
    }
    let erasing = restored_erasures::eraser(core).run(reloader.watch());
    tasks::spawn(stop.clone().run_until_cancelled_owned(erasing));
    let groups = core.extensions.groups.clone().run();
    tasks::spawn(stop.clone().run_until_cancelled_owned(groups));
    start_paced(reloader, core, storage, files, stop);
}

/// Starts the tasks that delete by age or by number, and the one that sets their pace.
fn start_paced(
    reloader: &Reloader,
    core: &Core,
    storage: &Arc<dyn Storage>,
    files: Option<&Arc<Files>>,
    stop: CancellationToken,
) {
    let (publisher, pace) = watch::channel(eider_core::automatic::Pace::default());
    let metrics = &core.parts.metrics;
    let pacing = maintenance::pace::run(
        storage.clone(),
        reloader.watch(),
        metrics.clone(),
        publisher,
    );
    tasks::spawn(stop.clone().run_until_cancelled_owned(pacing));
    // Check accounts against their account sources.
    let rechecking = core
        .extensions
        .sourced
        .clone()
        .recheck(pace.clone(), metrics);
    tasks::spawn(stop.clone().run_until_cancelled_owned(rechecking));
    // Close the records of file transfers that died with their server, and delete old records.
    let transfers = eider_xep::file_proxy::usage::maintain(
        storage.clone(),
        reloader.watch(),
        pace.clone(),
        eider_base::clock::timestamp(),
        core.parts.sessions.peers.takeovers(),
    );
    tasks::spawn(stop.clone().run_until_cancelled_owned(transfers));
    // Remove accounts that have awaited approval for too long.
    let expiring = core
        .extensions
        .registration
        .clone()
        .expire_pending(pace.clone());
    tasks::spawn(stop.clone().run_until_cancelled_owned(expiring));
    if let Some(files) = files {
        tasks::spawn(maintenance::files::run(
            storage.clone(),
            files.clone(),
            reloader.watch(),
            pace.clone(),
            metrics.clone(),
            stop.clone(),
        ));
    }
    let backing_up =
        backups::schedule::run(storage.clone(), reloader, files.cloned(), pace.clone());
    tasks::spawn(stop.clone().run_until_cancelled_owned(backing_up));
    tasks::spawn(maintenance::run(
        storage.clone(),
        reloader.watch(),
        pace,
        core.extensions.changes.clone(),
        stop,
    ));
}

/// Opens the upload store and starts monitoring it. Returns `None` if there is no store.
pub(crate) async fn open_files(setup: &Setup, storage: &Arc<dyn Storage>) -> Option<Arc<Files>> {
    let keys = bucket_keys::follow(&setup.reloader);
    let files = Arc::new(Files::with_keys(&setup.reloader.current(), keys)?);
    let mut problem = files.problem();
    let stop = setup.lifecycle.soft_stop().clone();
    tasks::spawn(files.clone().watch(storage.clone(), stop));
    let _ = tokio::time::timeout(UPLOAD_STORE_WAIT, problem.changed()).await;

    measuring::watch_upload_disk(setup, files.clone());
    setup.metrics.on_scrape(move |metrics| {
        let is_up = problem.borrow().is_none();
        metrics.upload_store_up.set(&[], f64::from(u8::from(is_up)));
    });
    Some(files)
}

/// How long the start waits for the first check of the upload store. Chat does not need it.
const UPLOAD_STORE_WAIT: Duration = Duration::from_secs(3);

/// The minimum time that streams get to write their last bytes after the sessions have ended.
const STREAM_CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long the exit waits for threads that are still reading a file or resolving a name. It is part of a stop's time limit.
pub(crate) const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Shuts down gracefully: ends the sessions, and then waits for their pending writes.
pub(crate) async fn drain(grace: Duration, setup: &Setup, core: Core, storage: &dyn Storage) {
    let began = Instant::now();
    core.drain(grace).await;
    let remaining = grace
        .saturating_sub(began.elapsed())
        .max(STREAM_CLOSE_TIMEOUT);
    if !setup.lifecycle.drained(remaining).await {
        tracing::warn!("some connections were still open when the shutdown timeout expired");
    }
    core.stop().await;
    let config = setup.reloader.current();
    revocations::copy_before_closing(storage, &config.data_directory).await;
    backups::records::send_before_closing(storage, &config, setup.reloader.sources()).await;
    storage.close().await;
    tracing::info!("stopped");
}

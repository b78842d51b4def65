//! The composition root, in reading order: configuration, build, run, drain.

pub(crate) mod certificates;
pub mod core;
pub(crate) mod database;
pub mod extensions;
mod first_account;
pub(crate) mod listeners;
mod probes;
pub(crate) mod session_transfer;

use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

use aws_lc_rs::rand::SystemRandom;
use axum::Router;
use eider_storage::Storage;
use eider_xmpp::sasl::DecoySecret;
use tokio::sync::watch;

use self::core::{Core, Ground};
use crate::access::{Admission, Attempts, Policy};
use crate::account::changes::AccountChanges;
use crate::admin::commands::{
    Answers, ClusterCommands, Commands, ConfigSource, HomeCommands, Live,
};
use crate::admin::log::LogControl;
use crate::admin::reload::Reloader;
use crate::admin::{components, health, maintenance, socket};
use crate::c2s::bind;
use crate::clock;
use crate::cluster::member;
use crate::cluster::member::server_streams::Hosts;
use crate::cluster::peers::Peers;
use crate::config::{Config, ConfigWatch, Sources};
use crate::lifecycle::{self, DataDirectory, Lifecycle, Readiness};
use crate::metrics::Metrics;
use crate::stream::{self, BeforeLogin, PasswordWorkers, Revocations, StreamParts};
use crate::tls::acme::{Rows, Vault, own_seal};
use crate::tls::{self, TlsContext};
use crate::trace::Tracer;
use crate::uploads::http::Served;
use crate::uploads::store::Files;
use crate::web::{self, Bosh};
use crate::xep::disco;

/// Why the server cannot start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file, socket or signal handler.
    #[error("{what}: {source}")]
    System {
        /// What was tried.
        what: String,
        /// What the system said.
        source: std::io::Error,
    },
    /// The data directory.
    #[error("{0}: another eider uses it; see: eider status")]
    InUse(String),
    /// The database.
    #[error(transparent)]
    Storage(#[from] eider_storage::Error),
    /// The certificates.
    #[error(transparent)]
    Tls(#[from] tls::Error),
    /// The cluster.
    #[error(transparent)]
    Cluster(crate::cluster::Error),
}

impl From<crate::cluster::Error> for Error {
    fn from(error: crate::cluster::Error) -> Self {
        match error {
            crate::cluster::Error::Database(error) => Self::Storage(error),
            error => Self::Cluster(error),
        }
    }
}

impl Error {
    pub(crate) fn system(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        |source| Self::System { what, source }
    }
}

/// Takes the data directory for this process.
fn take(path: &std::path::Path) -> Result<DataDirectory, Error> {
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
    lifecycle.begin("takes up the sessions of the last run".to_owned());
    let waiting = lifecycle::patiently(core.restore_sessions()).await?;
    if waiting > 0 {
        tracing::info!(waiting, "sessions of the last run wait for their clients");
    }
    Ok(())
}

/// What the server starts with.
pub struct Start {
    /// Where the configuration is read again from.
    pub sources: Sources,
    /// The configuration they gave.
    pub config: Config,
    /// The log.
    pub log: LogControl,
    /// How the program was called, for the commands it tells people to type.
    pub program: String,
}

/// What a process has before it knows what it serves.
pub(crate) struct Begun {
    pub(crate) reloader: Arc<Reloader>,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) tracer: Tracer,
    pub(crate) log: LogControl,
    pub(crate) program: String,
    pub(crate) started: Instant,
    /// Answers the control socket.
    pub(crate) commands: watch::Sender<Answers>,
    /// The listeners for operators and balancers, a line for each.
    pub(crate) probes: Vec<String>,
    _directory: DataDirectory,
}

/// Runs the server until it is told to stop; everything durable on return.
///
/// # Errors
/// Why it cannot start.
pub async fn run(start: Start) -> Result<(), Error> {
    let is_member = start.config.cluster.is_on();
    let begun = begin(start).await?;
    match is_member {
        true => Box::pin(member::run(begun)).await,
        false => Box::pin(alone(begun)).await,
    }
}

async fn begin(start: Start) -> Result<Begun, Error> {
    let started = Instant::now();
    let (config, log) = (start.config, start.log);
    let lifecycle = Lifecycle::new();
    let reloader = Arc::new(Reloader::new(start.sources, config.clone(), log.clone()));
    watch_signals(&lifecycle, &reloader)?;
    let directory = take(&config.data_directory)?;
    let metrics = Arc::new(Metrics::new());
    let (commands, waiting) = watch::channel(Answers::Nothing);
    tokio::spawn(open_control(&config)?.serve(waiting, lifecycle.clone()));
    // Before the database is there: probes are told that the server starts.
    let probes = probes::serve(&config, &metrics, &lifecycle).await?;
    Ok(Begun {
        reloader,
        lifecycle,
        metrics,
        tracer: Tracer::new(),
        log,
        program: start.program,
        started,
        commands,
        probes,
        _directory: directory,
    })
}

/// A server that has its database for itself.
async fn alone(begun: Begun) -> Result<(), Error> {
    let (lifecycle, reloader) = (&begun.lifecycle, &begun.reloader);
    let Some(storage) = database::open(reloader, lifecycle).await? else {
        return Ok(());
    };
    let (tls, policy) = follow(reloader)?;
    look_at_certificates(reloader, &tls, lifecycle);
    let config = reloader.current();
    let seal = own_seal(&config.data_directory)?;
    let vault = Vault::new(Arc::new(Rows::new(storage.clone())), seal);
    certificates::show(&vault, reloader, &tls).await;
    // Before sessions leave the database for memory: a port that is taken ends the start.
    let (bound, mut listeners) = listeners::bind(&config)?;
    let files = open_files(&config, &storage, lifecycle).await;
    let shown = (&tls, &policy);
    let core = build(
        &begun,
        &storage,
        files.as_ref(),
        shown,
        Arc::default(),
        Peers::default(),
    )
    .await?;
    let hosts = core.open_ways().await?;
    restore_sessions(&core, lifecycle).await?;
    let random = SystemRandom::new();
    let decoys = stream::decoy_secret(&config.data_directory, &random)
        .map_err(Error::system(config.data_directory.display().to_string()))?;
    let streams = Arc::new(begun.streams(
        (tls, policy),
        storage.clone(),
        core.parts.sessions.revocations.clone(),
        decoys,
        core.extensions.registration.clone(),
    ));
    let parts = core.parts.clone();
    let serve = move |authenticated| bind::serve(parts.clone(), authenticated);
    let always_open = watch::Sender::new(true);
    let bosh = listeners::bosh(&streams, lifecycle, serve.clone(), None);
    let router = begun.pages(&storage, files.as_ref(), bosh, &streams.tls);
    let open = always_open.subscribe();
    let meet = hosts.clone().meet();
    listeners::accept(bound, &open, &streams, lifecycle, router, (serve, meet));
    listeners.extend(begun.probes.clone());
    let changes = core.extensions.changes.clone();
    let seen = (&streams.tls, &streams.attempts, files.as_ref());
    let others = Some(hosts);
    begun.answer(&storage, changes, None, seen, &listeners, (others, None));
    keep_house(reloader, &core, files.as_ref(), lifecycle);
    certificates::order(vault, reloader, lifecycle, None);

    lifecycle.set_readiness(Readiness::Ready);
    announce(&config, &listeners, &begun.program);
    let writer = core.parts.writer.pulse();
    let beats = move || writer.beats(tokio::time::Instant::now());
    lifecycle::tell_systemd_ready(lifecycle, "serving", beats);
    tracing::info!(
        ready_ms = begun.started.elapsed().as_millis() as u64,
        "ready"
    );

    let stopped = until_stopped(&*storage, lifecycle).await;
    // Whoever asks holds what answers, and nobody else.
    begun.commands.send_replace(Answers::Nothing);
    lifecycle::patiently(drain(&reloader.current(), lifecycle, core, &*storage)).await;
    stopped
}

/// Waits until the server is told to stop, or has lost its database to another one.
async fn until_stopped(storage: &dyn Storage, lifecycle: &Lifecycle) -> Result<(), Error> {
    let error = tokio::select! {
        () = lifecycle.soft_stop().cancelled() => return Ok(()),
        error = health::taken(storage) => error,
    };
    tracing::error!("stops: {error}");
    lifecycle.stop();
    Err(error.into())
}

/// The core, before it has the sessions of the last run.
pub(crate) async fn build(
    begun: &Begun,
    storage: &Arc<dyn Storage>,
    files: Option<&Arc<Files>>,
    (tls, policy): (&Arc<TlsContext>, &Arc<Policy>),
    revocations: Arc<Revocations>,
    peers: Peers,
) -> Result<Core, Error> {
    components::take_up(&**storage, &begun.reloader).await?;
    let ground = Ground {
        config: begun.reloader.watch(),
        reloader: Some(begun.reloader.clone()),
        storage: storage.clone(),
        files: files.cloned(),
        metrics: begun.metrics.clone(),
        tracer: begun.tracer.clone(),
        tls: tls.clone(),
        policy: policy.clone(),
        revocations,
        peers,
    };
    let core = Core::build(ground).await?;
    health::show_queues(
        &begun.metrics,
        &core.parts.sessions,
        core.parts.writer.depth(),
    );
    health::show_pools(&begun.metrics, storage.clone());
    Ok(core)
}

impl Begun {
    /// Has the control socket answered. `home`: where commands about accounts go, if not to `accounts`.
    pub(crate) fn answer(
        &self,
        storage: &Arc<dyn Storage>,
        accounts: AccountChanges,
        home: Option<Arc<dyn HomeCommands>>,
        (tls, attempts, files): (&Arc<TlsContext>, &Arc<Attempts>, Option<&Arc<Files>>),
        listeners: &[String],
        (hosts, cluster): (Option<Hosts>, Option<Arc<dyn ClusterCommands>>),
    ) {
        let (federation, components) = match hosts {
            Some(hosts) => (Some(hosts.servers), Some(hosts.components)),
            None => (None, None),
        };
        let live = Live {
            accounts,
            attempts: attempts.clone(),
            tls: tls.clone(),
            files: files.cloned(),
            reloader: self.reloader.clone(),
            log: self.log.clone(),
            tracer: self.tracer.clone(),
            lifecycle: self.lifecycle.clone(),
            started: self.started,
            listeners: listeners.to_vec(),
            federation,
            components,
            cluster,
        };
        let commands = Arc::new(Commands {
            storage: storage.clone(),
            config: ConfigSource::Watched(self.reloader.watch()),
            live: Some(live),
            home,
        });
        self.commands.send_replace(Answers::Everything(commands));
    }

    /// What browsers are served.
    pub(crate) fn pages(
        &self,
        storage: &Arc<dyn Storage>,
        files: Option<&Arc<Files>>,
        bosh: Arc<Bosh>,
        tls: &Arc<TlsContext>,
    ) -> Router {
        let chat = web::chat::routes(self.reloader.watch());
        let chat = chat.merge(web::plain::challenge_routes(tls.clone()));
        let pages = chat.merge(web::routes(self.reloader.watch(), bosh));
        let Some(files) = files else {
            return pages;
        };
        pages.merge(web::files::routes(Served {
            config: self.reloader.watch(),
            storage: storage.clone(),
            files: files.clone(),
        }))
    }

    /// What negotiation reaches.
    pub(crate) fn streams(
        &self,
        (tls, policy): (Arc<TlsContext>, Arc<Policy>),
        storage: Arc<dyn Storage>,
        revocations: Arc<Revocations>,
        decoys: DecoySecret,
        before_login: Arc<dyn BeforeLogin>,
    ) -> StreamParts {
        let workers = std::thread::available_parallelism().map_or(1, usize::from);
        StreamParts {
            config: self.reloader.watch(),
            tls,
            policy,
            admission: Arc::new(Admission::default()),
            attempts: Arc::new(Attempts::default()),
            storage,
            revocations,
            metrics: self.metrics.clone(),
            passwords: PasswordWorkers::new(workers),
            decoys,
            random: Arc::new(SystemRandom::new()),
            features: host_features(self.reloader.watch()),
            before_login: Some(before_login),
            may_speak: None,
            stop: self.lifecycle.soft_stop().clone(),
        }
    }
}

/// Watches the database, and does what has to be done now and then: a server of its own does, and in a cluster the keeper.
pub(crate) fn keep_house(
    reloader: &Arc<Reloader>,
    core: &Core,
    files: Option<&Arc<Files>>,
    lifecycle: &Lifecycle,
) {
    let storage = &core.parts.storage;
    tokio::spawn(health::watch(
        storage.clone(),
        core.parts.writer.pulse(),
        lifecycle.clone(),
    ));
    let (rows, changes) = (storage.clone(), core.extensions.changes.clone());
    let (of_reload, stop) = (reloader.clone(), lifecycle.soft_stop().clone());
    tokio::spawn(async move {
        tokio::select! {
            () = first_account::make(&*rows, &changes, &of_reload) => {}
            () = stop.cancelled() => {}
        }
    });
    let stop = lifecycle.soft_stop().clone();
    if let Some(files) = files {
        tokio::spawn(maintenance::files::run(
            storage.clone(),
            files.clone(),
            reloader.watch(),
            stop.clone(),
        ));
    }
    tokio::spawn(maintenance::run(storage.clone(), reloader.watch(), stop));
}

/// Where files of users are, where there is a place for them.
pub(crate) async fn open_files(
    config: &Config,
    storage: &Arc<dyn Storage>,
    lifecycle: &Lifecycle,
) -> Option<Arc<Files>> {
    let files = Arc::new(Files::of(config)?);
    files.look(&**storage).await;
    let stop = lifecycle.soft_stop().clone();
    tokio::spawn(files.clone().watch(storage.clone(), stop));
    Some(files)
}

/// What the last bytes of streams get in any case once sessions have ended.
const LAST_WORDS: Duration = Duration::from_secs(2);

/// Ends everything in order: sessions first, then what they still had to write.
pub(crate) async fn drain(
    config: &Config,
    lifecycle: &Lifecycle,
    core: Core,
    storage: &dyn Storage,
) {
    let grace = Duration::from_secs(config.shutdown.grace_seconds.into());
    let began = Instant::now();
    tokio::select! {
        () = core.drain(grace) => {}
        () = lifecycle.hard_stop().cancelled() => {}
    }
    let rest = grace.saturating_sub(began.elapsed()).max(LAST_WORDS);
    if !lifecycle.drained(rest).await {
        tracing::warn!("not everything ended in time");
    }
    core.stop().await;
    storage.close().await;
    tracing::info!("stopped");
}

/// What the stream features say of a host beyond those of the stream: its capabilities (XEP-0115 §6.3).
fn host_features(config: ConfigWatch) -> Arc<dyn Fn(&str) -> String + Send + Sync> {
    Arc::new(move |host| {
        let config = config.borrow();
        let caps = config.host(host);
        let caps = caps.and_then(|host| disco::host_caps(&config, host));
        caps.map(|caps| caps.to_xml()).unwrap_or_default()
    })
}

/// How often the files of the certificate directory are looked at.
const CERTIFICATE_LOOK: Duration = Duration::from_secs(30);
/// How often they are read in any case, for the local authority to renew its own.
const CERTIFICATE_READ: Duration = Duration::from_secs(3_600);

/// What every reload changes before anyone sees the new configuration: certificates and access rules. Made of the
/// valid one, while no reload can come between.
pub(crate) fn follow(reloader: &Reloader) -> Result<(Arc<TlsContext>, Arc<Policy>), Error> {
    reloader.in_turn(|config| {
        let (tls, findings) = TlsContext::load(config, clock::now())?;
        report(&findings);
        let (tls, policy) = (Arc::new(tls), Arc::new(Policy::new(config)));
        let (certificates, rules) = (tls.clone(), policy.clone());
        reloader.before(move |config| read_certificates(&certificates, config));
        reloader.before(move |config| {
            rules.reload(config);
            Vec::new()
        });
        Ok((tls, policy))
    })
}

/// Reads certificates again when their files change, and hourly.
pub(crate) fn look_at_certificates(
    reloader: &Arc<Reloader>,
    tls: &Arc<TlsContext>,
    lifecycle: &Lifecycle,
) {
    let (reloader, tls) = (reloader.clone(), tls.clone());
    let stop = lifecycle.soft_stop().clone();
    tokio::spawn(async move {
        let mut read_at = Instant::now();
        loop {
            tokio::select! {
                () = tokio::time::sleep(CERTIFICATE_LOOK) => {}
                () = stop.cancelled() => return,
            }
            let due = read_at.elapsed() >= CERTIFICATE_READ;
            let (reloader, tls) = (reloader.clone(), tls.clone());
            let read = tokio::task::spawn_blocking(move || {
                reloader.in_turn(|config| {
                    let wanted = due || tls.is_stale(config);
                    wanted.then(|| read_certificates(&tls, config))
                })
            });
            match read.await {
                Ok(None) => continue,
                Ok(Some(findings)) => findings.iter().for_each(|found| tracing::warn!("{found}")),
                Err(e) => tracing::error!("certificates not read again: {e}"),
            }
            read_at = Instant::now();
        }
    });
}

/// Reads the certificates again; what is wrong with them.
fn read_certificates(tls: &TlsContext, config: &Config) -> Vec<String> {
    match tls.reload(config, clock::now()) {
        Ok(findings) => findings.iter().map(ToString::to_string).collect(),
        Err(e) => vec![format!("certificates not read again: {e}")],
    }
}

fn report(findings: &[tls::Error]) {
    for finding in findings {
        tracing::warn!("{finding}");
    }
}

/// Tells whoever started the server where it listens and what to type next.
pub(crate) fn announce(config: &Config, listeners: &[String], program: &str) {
    let mut text = String::new();
    let names: Vec<_> = config.hosts.iter().map(|h| h.name.as_str()).collect();
    text += &format!(
        "eider {} serves {}\n",
        env!("CARGO_PKG_VERSION"),
        names.join(", ")
    );
    for line in listeners {
        text += &format!("  listening  {line}\n");
    }
    let data = std::path::absolute(&config.data_directory);
    let data = data.unwrap_or_else(|_| config.data_directory.clone());
    text += &format!("  data       {}\n", data.display());
    let authority = tls::authority_file(&data);
    if authority.exists() {
        text += &format!(
            "  trust      {} (certificate authority, for your client)\n",
            authority.display()
        );
    }
    let host = names.first().copied().unwrap_or("localhost");
    text += &format!("Next, in another terminal: {program} user add anna@{host}\n");
    if !config.listeners.web.is_empty() {
        let address = config.web_authority(host);
        text += &format!("Then chat in a browser: https://{address}/chat\n");
    }
    // Who started it may not read along.
    let _ = std::io::stdout().write_all(text.as_bytes());
}

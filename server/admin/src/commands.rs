//! Authorizes requests for [operations](crate::operations), and runs or forwards them. The same code runs in the server and, if
//! the server is stopped and an operation needs only the database, in the command's own process.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use eider_base::lifecycle::Lifecycle;
use eider_base::metrics::Metrics;
use eider_base::tasks;
use eider_base::trace::Tracer;
use eider_config::{Config, ConfigWatch};
use eider_core::account::changes::AccountChanges;
use eider_core::hooks::Hooks;
use eider_core::messages::federation::RemoteDomains;
use eider_core::messages::notices::Notices;
use eider_core::messages::origin_ids::OriginIds;
use eider_core::messages::stanza_ids::StanzaIds;
use eider_gateways::Components;
use eider_log::LogControl;
use eider_muc::Rooms;
use eider_net::access::Attempts;
use eider_net::calls::Calls;
use eider_s2s::Federation;
use eider_services::acting::Actor;
use eider_services::pubsub::PubsubServices;
use eider_storage::Storage;
use eider_tls::TlsContext;
use eider_uploads::store::Files;
use eider_xep::avatar::Avatars;
use futures_util::future::BoxFuture;
use serde_json::Value;
use tokio::sync::{mpsc, watch};

use crate::audit::Backlog;
use crate::console_links::ConsoleLinks;
use crate::groups::SharedGroups;
use crate::monitoring::alerts::LatestReport;
use crate::operations::cluster::ClusterRecover;
use crate::operations::messages::MessageSend;
use crate::operations::{Caller, Context, Identity, Placement, Request, authorize, text_limit};
use crate::protocol::{ClusterStatus, Failure, FailureKind, NameHome, Reply, Talker};
use crate::runtime::reload::Reloader;
use crate::{address, audit, server_admins};

/// The parts of a running server that operations use.
pub struct RunningServer {
    /// Changes accounts, and gives access to their sessions.
    pub accounts: AccountChanges,
    /// The messages of the day and the welcome messages.
    pub notices: Arc<Notices>,
    /// The current alerts, and the limits that are closest to being reached.
    pub alerts: Arc<LatestReport>,
    /// The cache of avatar hashes.
    pub avatars: Arc<Avatars>,
    pub groups: Arc<SharedGroups>,
    pub hooks: Hooks,
    /// Sends stanzas in the name of accounts and hosts.
    pub actor: Arc<dyn Actor>,
    pub rooms: Rooms,
    pub pubsub: PubsubServices,
    /// Encodes and decodes stanza-ids.
    pub stanza_ids: Arc<StanzaIds>,
    /// The origin-ids of recent messages, which an import outdates.
    pub origin_ids: Arc<OriginIds>,
    /// Sends the server's own IQ requests to remote servers.
    pub remote_domains: Arc<RemoteDomains>,
    /// Tracks login attempts.
    pub attempts: Arc<Attempts>,
    /// The audit entries that wait for the database.
    pub audit: Arc<Backlog>,
    /// The unused login links for the console.
    pub console_links: Arc<ConsoleLinks>,
    pub reloader: Arc<Reloader>,
    pub tls: Arc<TlsContext>,
    /// The store for uploaded files, if one is configured.
    pub files: Option<Arc<Files>>,
    pub calls: Arc<Calls>,
    pub metrics: Arc<Metrics>,
    pub log: LogControl,
    pub tracer: Tracer,
    pub lifecycle: Lifecycle,
    pub started: Instant,
    /// Descriptions of its listeners, for example `c2s *:5222 starttls`.
    pub listeners: Vec<String>,
    /// The streams with remote servers, if this process handles any.
    pub federation: Option<Arc<Federation>>,
    /// The external components. In a cluster, only one member (the keeper) has them.
    pub components: Option<Arc<Components>>,
    /// `None` on a single server.
    pub cluster: Option<Arc<dyn ClusterCommands>>,
}

/// The cluster's administrative functions, as one member provides them.
pub trait ClusterCommands: Send + Sync {
    fn status(&self, from: StatusFrom) -> BoxFuture<'_, Result<ClusterStatus, Failure>>;

    /// Why automatic recovery could not work now. `None` if it could, or is turned off.
    fn recovery_problem(&self) -> Option<String>;

    /// Removes a member permanently; by default, this one.
    fn remove<'a>(&'a self, member: Option<&'a str>) -> BoxFuture<'a, Result<(), Failure>>;

    /// Makes `member` the home of `name`, that is, the member that serves it. `None` restores automatic placement.
    fn pin<'a>(
        &'a self,
        name: &'a str,
        member: Option<&'a str>,
    ) -> BoxFuture<'a, Result<(), Failure>>;

    /// The current homes of these names. Here, a name is the address of an account or a room, or anything else that has a home.
    fn homes(&self, names: &[String]) -> Result<Vec<NameHome>, Failure>;

    /// The id of the member that `run` belongs to, unless it has restarted since. A run is one server process of a member.
    fn member_of(&self, run: u64) -> Option<String>;

    /// The names that cause the most traffic between homes, the busiest first. `others` are the rates on the other members.
    fn busiest(&self, others: Vec<(String, f64)>) -> Result<Vec<Talker>, Failure>;

    /// Saves a snapshot of the Raft store, and returns the file's path.
    fn save(&self) -> BoxFuture<'_, Result<PathBuf, Failure>>;
}

/// Whose view of the cluster a status shows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum StatusFrom {
    /// It needs no query, and lacks the details that only the leader knows.
    ThisMember,
    Leader,
}

/// Where a configuration is read from: fixed in a command, reloaded in a server.
pub enum ConfigSource {
    Fixed(Arc<Config>),
    /// The server's current configuration, which changes on reload.
    Watched(ConfigWatch),
}

impl ConfigSource {
    pub fn get(&self) -> Arc<Config> {
        match self {
            Self::Fixed(config) => config.clone(),
            Self::Watched(watch) => watch.borrow().clone(),
        }
    }
}

/// The handler for requests, which depends on how far the server has started.
#[derive(Clone)]
pub enum Answers {
    /// No request is handled, because the server is starting or stopping.
    Nothing,
    /// The member has lost its cluster, and handles only the request to create a new one.
    Recovery(Arc<dyn Recovery>),
    /// The server is running, and handles all requests.
    Everything(Arc<Commands>),
}

/// Runs `work` whenever this server becomes the keeper, and drops it when the server's handler is replaced.
pub(crate) async fn while_keeper<F: Future<Output = ()>>(
    mut answers: watch::Receiver<Answers>,
    work: fn(Arc<Commands>) -> F,
) {
    // Only the keeper has the components.
    let is_keeper = |live: &RunningServer| live.components.is_some();
    loop {
        let current = answers.borrow_and_update().clone();
        let working = async move {
            if let Answers::Everything(commands) = current
                && commands.live.as_ref().is_some_and(is_keeper)
            {
                work(commands).await;
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = working => {}
            changed = answers.changed() => if changed.is_err() {
                return;
            }
        }
    }
}

impl Answers {
    /// Whether this request can be handled in the current state.
    pub fn can_handle(&self, request: &Request) -> bool {
        match self {
            Self::Nothing => false,
            Self::Recovery(_) => request.is::<ClusterRecover>(),
            Self::Everything(_) => true,
        }
    }

    /// Runs the request and sends every reply, including the last.
    pub async fn run(&self, caller: Caller, request: Request, replies: &Replies) {
        match self {
            Self::Everything(commands) => commands.run(caller, request, replies).await,
            Self::Recovery(recovery) => {
                let Some(ClusterRecover { replaces }) = request.input::<ClusterRecover>() else {
                    return;
                };
                // The operation concerns no host, so the configuration plays no part.
                let allowed = authorize(&caller, &request.declaration(), &[], &Config::default());
                let recovered = match allowed {
                    Ok(()) => recovery.recover(replaces.as_deref(), replies).await,
                    Err(failure) => Err(failure),
                };
                // The caller may be gone.
                let _ = replies.send(Reply::end(recovered.and_then(json))).await;
            }
            Self::Nothing => {}
        }
    }
}

/// Creates a cluster to replace a lost one.
pub trait Recovery: Send + Sync {
    /// Returns the new cluster's UUID. If `replaces` is set, it must be the UUID of the lost cluster.
    fn recover<'a>(
        &'a self,
        replaces: Option<&'a str>,
        replies: &'a Replies,
    ) -> BoxFuture<'a, Result<String, Failure>>;
}

/// Runs operations for all front ends.
pub struct Commands {
    pub storage: Arc<dyn Storage>,
    pub config: ConfigSource,
    /// The running server, or `None` if it is stopped and the command line runs the operation itself.
    pub live: Option<RunningServer>,
    /// In a cluster, forwards the requests that another member must handle.
    pub home: Option<Arc<dyn CommandForwarder>>,
}

/// Forwards a request to the member that its [`Placement`] names.
pub trait CommandForwarder: Send + Sync {
    /// Forwards the request and passes on all replies, including the last. Returns false if this member must handle it.
    fn ask<'a>(&'a self, request: &'a Request, replies: &'a Replies) -> BoxFuture<'a, bool>;
}

/// The channel for a request's replies. Sending fails if the caller has disconnected.
pub type Replies = mpsc::Sender<Reply>;

impl Commands {
    /// Authorizes and audits a request, runs or forwards it, and sends every reply, including the last. All front ends enter
    /// here.
    pub async fn run(self: &Arc<Self>, caller: Caller, request: Request, replies: &Replies) {
        let request = address::normalise(request);
        let is_audited = request.declaration().is_audited
            && (!request.is::<MessageSend>() || self.config.get().admin.audit_messages);
        // A request from another member was already recorded by that member.
        if !is_audited || matches!(caller.identity, Identity::Member) {
            return self.dispatch(caller, request, replies).await;
        }
        // In its own task, so that it is completed and recorded even if the caller stops waiting.
        let recorded = tasks::spawn(audit::run(self.clone(), caller, request, replies.clone()));
        if let Err(error) = recorded.await {
            let failure = Failure::new(
                FailureKind::OutcomeUnknown,
                format!("the request was interrupted: {error}"),
            );
            // The caller may be gone.
            let _ = replies.send(Reply::Failed { failure }).await;
        }
    }

    /// Refuses arguments that an older member of the cluster would ignore or lose.
    fn check_level(&self, request: &Request) -> Result<(), Failure> {
        match (&self.live, request.0.level()) {
            (Some(live), Some(level)) if !live.accounts.sessions.peers.all_support(level) => {
                let what =
                    "a member of the cluster has a version that lacks some of these arguments";
                let failure = Failure::new(FailureKind::Failed, what);
                Err(failure.hint("finish the upgrade, and try again"))
            }
            _ => Ok(()),
        }
    }

    /// Refuses a caller without the rights, a text that is too long, and a request through which the caller would gain another
    /// administrator's rights.
    fn admit(&self, caller: &Caller, request: &Request, config: &Config) -> Result<(), Failure> {
        let addresses = request.0.addresses();
        authorize(caller, &request.declaration(), &addresses, config)?;
        text_limit::check(request)?;
        self.check_level(request)?;
        server_admins::protect(caller, request, config)
    }

    /// Authorizes a request and checks its arguments, without running it. Returns the request.
    ///
    /// # Errors
    /// If [`Commands::run`] would refuse it, as far as [`Operation::check`](crate::operations::Operation::check) can tell.
    pub fn check(
        self: &Arc<Self>,
        caller: Caller,
        request: Request,
    ) -> BoxFuture<'_, Result<Request, Failure>> {
        Box::pin(async move {
            let (request, config) = (address::normalise(request), self.config.get());
            self.admit(&caller, &request, &config)?;
            let context = Context {
                commands: self.clone(),
                config,
                caller,
                replies: mpsc::channel(1).0,
            };
            request.0.precheck(&context).await?;
            Ok(request)
        })
    }

    /// Like [`Commands::run`], but without the audit log.
    pub(crate) async fn dispatch(
        self: &Arc<Self>,
        caller: Caller,
        request: Request,
        replies: &Replies,
    ) {
        let (declaration, config) = (request.declaration(), self.config.get());
        if let Err(failure) = self.admit(&caller, &request, &config) {
            let failure = failure.before_running();
            // The caller may be gone.
            let _ = replies.send(Reply::Failed { failure }).await;
            return;
        }
        let may_be_elsewhere = match declaration.placement {
            Placement::Here => false,
            // A caller with an XMPP session is answered here, so that the operation can reply before it closes that session.
            Placement::SessionOrKeeper => caller.session().is_none(),
            Placement::Keeper | Placement::Home | Placement::Member => true,
        };
        if may_be_elsewhere
            && let Some(home) = &self.home
            && home.ask(&request, replies).await
        {
            return;
        }
        // Deleting needs disk space too. If the disk of an SQLite database is almost full, the space reserved for that is freed.
        if declaration.frees_space {
            eider_storage::release_disk_reserve(&config.storage_config()).await;
        }
        let context = Context {
            commands: self.clone(),
            config,
            caller,
            replies: replies.clone(),
        };
        let hosts = address::queried_hosts(&request);
        let result = request.0.invoke(&context).await.and_then(|value| {
            // An empty list may be due to a mistyped host, so check that the host exists. A list with items is not checked,
            // because records such as the audit log outlive their host.
            if value.as_array().is_some_and(Vec::is_empty) {
                for host in &hosts {
                    context.require_host(host)?;
                }
            }
            Ok(value)
        });
        // The caller may be gone.
        let _ = replies.send(Reply::end(result)).await;
    }

    /// The service that changes accounts and rooms. It works whether or not the server is running.
    pub(crate) fn accounts(&self) -> AccountChanges {
        match &self.live {
            Some(live) => live.accounts.clone(),
            None => AccountChanges::without_running_server(self.storage.clone(), self.config.get()),
        }
    }
}

/// Returns the absolute path of a file that is about to be created.
///
/// # Errors
/// `Exists` if the file already exists.
pub fn new_file(path: &Path) -> Result<PathBuf, Failure> {
    let path = std::path::absolute(path)
        .map_err(|e| Failure::new(FailureKind::Usage, format!("{}: {e}", path.display())))?;
    if path.exists() {
        let what = format!("{} already exists", path.display());
        return Err(Failure::new(FailureKind::Exists, what).hint("choose another file name"));
    }
    Ok(path)
}

pub fn not_running() -> Failure {
    Failure::new(FailureKind::NotRunning, "the server is not running").hint(
        "start it with `eider serve`; if it is running, pass its configuration with --config FILE",
    )
}

pub(crate) fn not_a_member() -> Failure {
    Failure::new(FailureKind::Failed, "this server is not a cluster member")
        .hint("to form a cluster, set cluster.join_secret on every machine")
}

/// The error for a command that needs a stopped server. `work` describes the command, for example "restoring a backup".
pub fn running(work: &str) -> Failure {
    let what = format!("the server is running, and must be stopped before {work}");
    let hint =
        "run `systemctl stop eider`, or send SIGTERM to the process that `eider status` shows";
    Failure::new(FailureKind::Failed, what).hint(hint)
}

pub(crate) fn json(value: impl serde::Serialize) -> Result<Value, Failure> {
    serde_json::to_value(value).map_err(|e| Failure::new(FailureKind::Failed, e.to_string()))
}

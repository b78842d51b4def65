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
use eider_core::messages::stanza_ids::StanzaIds;
use eider_gateways::Components;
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
use tokio::sync::mpsc;

use crate::audit::Backlog;
use crate::console_links::ConsoleLinks;
use crate::groups::SharedGroups;
use crate::monitoring::alerts::Board;
use crate::operations::cluster::ClusterRecover;
use crate::operations::{Caller, Context, Identity, Placement, Request, authorize};
use crate::protocol::{ClusterStatus, Failure, FailureKind, NameHome, Reply, Talker};
use crate::runtime::log::LogControl;
use crate::runtime::reload::Reloader;
use crate::{address, audit};

/// The parts of a running server that requests are about.
pub struct Live {
    /// Its accounts and their sessions.
    pub accounts: AccountChanges,
    /// Its messages of the day and welcome messages.
    pub notices: Arc<Notices>,
    /// Its alerts and fullest limits.
    pub alerts: Arc<Board>,
    /// Its cache of avatar hashes.
    pub avatars: Arc<Avatars>,
    /// Its shared groups.
    pub groups: Arc<SharedGroups>,
    /// Its hooks.
    pub hooks: Hooks,
    /// Sends stanzas in the name of its accounts and hosts.
    pub actor: Arc<dyn Actor>,
    /// Its group chats.
    pub rooms: Rooms,
    /// Its pubsub services.
    pub pubsub: PubsubServices,
    /// Decodes its stanza-ids.
    pub stanza_ids: Arc<StanzaIds>,
    /// Sends its requests to other servers.
    pub remote_domains: Arc<RemoteDomains>,
    /// Tries to log in to it.
    pub attempts: Arc<Attempts>,
    /// Its audit entries that wait for the database.
    pub audit: Arc<Backlog>,
    /// Its unused login links for the console.
    pub console_links: Arc<ConsoleLinks>,
    /// Its configuration.
    pub reloader: Arc<Reloader>,
    /// Its certificates.
    pub tls: Arc<TlsContext>,
    /// What its users upload.
    pub files: Option<Arc<Files>>,
    /// Its STUN and TURN service.
    pub calls: Arc<Calls>,
    /// Its metrics.
    pub metrics: Arc<Metrics>,
    /// Its log.
    pub log: LogControl,
    /// Its traces.
    pub tracer: Tracer,
    /// Its state.
    pub lifecycle: Lifecycle,
    /// When it started.
    pub started: Instant,
    /// Its listeners as people read them: `c2s *:5222 starttls`.
    pub listeners: Vec<String>,
    /// Streams with other servers, where they are served here.
    pub federation: Option<Arc<Federation>>,
    /// External components, where they are served here.
    pub components: Option<Arc<Components>>,
    /// The cluster that it is a member of.
    pub cluster: Option<Arc<dyn ClusterCommands>>,
}

/// What administrators want of a cluster, asked of one member.
pub trait ClusterCommands: Send + Sync {
    /// How it is. `seen_here`: without asking the leader for what that alone knows.
    fn status(&self, seen_here: bool) -> BoxFuture<'_, Result<ClusterStatus, Failure>>;

    /// Takes a member out for ever; `None`: this one.
    fn remove<'a>(&'a self, member: Option<&'a str>) -> BoxFuture<'a, Result<(), Failure>>;

    /// Has this member be the home of a name; `None`: whichever should be.
    fn pin<'a>(
        &'a self,
        name: &'a str,
        member: Option<&'a str>,
    ) -> BoxFuture<'a, Result<(), Failure>>;

    /// The members that are the homes of these names now.
    fn homes(&self, names: &[String]) -> Result<Vec<NameHome>, Failure>;

    /// The id of the member whose process is `run`, unless it has started another since.
    fn member_of(&self, run: u64) -> Option<String>;

    /// The names that cause the most traffic between homes, the busiest first. `others` are the rates on the other members.
    fn busiest(&self, others: Vec<(String, f64)>) -> Result<Vec<Talker>, Failure>;

    /// Saves what the members agree on; the file.
    fn save(&self) -> BoxFuture<'_, Result<PathBuf, Failure>>;
}

/// Where a configuration is read from: fixed in a command, reloaded in a server.
pub enum ConfigSource {
    /// Read once.
    Fixed(Arc<Config>),
    /// The valid one.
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

/// What answers requests, as far as the server has come.
#[derive(Clone)]
pub enum Answers {
    /// It starts, or stops.
    Nothing,
    /// A member without a cluster, which begins one when told to.
    Recovery(Arc<dyn Recovery>),
    /// It serves.
    Everything(Arc<Commands>),
}

impl Answers {
    /// Whether this request is answered by now.
    pub fn know(&self, request: &Request) -> bool {
        match self {
            Self::Nothing => false,
            Self::Recovery(_) => request.is::<ClusterRecover>(),
            Self::Everything(_) => true,
        }
    }

    /// Does what is asked and sends every reply, the last included.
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
                // The asker may be gone.
                let _ = replies.send(Reply::end(recovered.and_then(json))).await;
            }
            Self::Nothing => {}
        }
    }
}

/// Begins a cluster in the place of a lost one.
pub trait Recovery: Send + Sync {
    /// Its UUID. `replaces`: only where the lost one is this.
    fn recover<'a>(
        &'a self,
        replaces: Option<&'a str>,
        replies: &'a Replies,
    ) -> BoxFuture<'a, Result<String, Failure>>;
}

/// Answers requests.
pub struct Commands {
    /// The database.
    pub storage: Arc<dyn Storage>,
    /// The configuration.
    pub config: ConfigSource,
    /// The running server; `None` in a command beside a server that does not run.
    pub live: Option<Live>,
    /// In a cluster, forwards the requests that another member must handle.
    pub home: Option<Arc<dyn CommandForwarder>>,
}

/// Forwards a request to the member that its [`Placement`] names.
pub trait CommandForwarder: Send + Sync {
    /// Forwards the request and passes on all replies, including the last. Returns false if this member must handle it.
    fn ask<'a>(&'a self, request: &'a Request, replies: &'a Replies) -> BoxFuture<'a, bool>;
}

/// Where replies go. A send fails where the asker has gone away.
pub type Replies = mpsc::Sender<Reply>;

impl Commands {
    /// Authorizes and audits a request, runs or forwards it, and sends every reply, including the last. All front ends enter
    /// here.
    pub async fn run(self: &Arc<Self>, caller: Caller, request: Request, replies: &Replies) {
        let request = address::normalise(request);
        // The member that forwards a request has recorded it.
        if !request.declaration().is_audited || matches!(caller.identity, Identity::Member) {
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

    /// Does the same without the audit log.
    pub(crate) async fn dispatch(
        self: &Arc<Self>,
        caller: Caller,
        request: Request,
        replies: &Replies,
    ) {
        let (declaration, config) = (request.declaration(), self.config.get());
        if let Err(failure) = authorize(&caller, &declaration, &request.0.addresses(), &config) {
            // The caller may be gone.
            let _ = replies.send(Reply::Failed { failure }).await;
            return;
        }
        let may_be_elsewhere = match declaration.placement {
            Placement::Here => false,
            Placement::SessionOrKeeper => caller.session().is_none(),
            Placement::Keeper | Placement::Home | Placement::Member => true,
        };
        if may_be_elsewhere
            && let Some(home) = &self.home
            && home.ask(&request, replies).await
        {
            return;
        }
        let context = Context {
            commands: self.clone(),
            config,
            caller,
            replies: replies.clone(),
        };
        let hosts = address::queried_hosts(&request);
        let result = request.0.invoke(&context).await.and_then(|value| {
            // Only an empty list is refused, because records such as the audit log outlive their host.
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

    /// Changes accounts and rooms, whether or not the server is running.
    pub(crate) fn accounts(&self) -> AccountChanges {
        match &self.live {
            Some(live) => live.accounts.clone(),
            None => AccountChanges::of_no_server(self.storage.clone(), self.config.get()),
        }
    }
}

/// The path of a file that is to be made, absolute.
///
/// # Errors
/// `Exists` where it exists.
pub fn new_file(path: &Path) -> Result<PathBuf, Failure> {
    let path = std::path::absolute(path)
        .map_err(|e| Failure::new(FailureKind::Usage, format!("{}: {e}", path.display())))?;
    if path.exists() {
        let what = format!("{} already exists", path.display());
        return Err(Failure::new(FailureKind::Exists, what).hint("choose another file name"));
    }
    Ok(path)
}

/// The failure of a request that needs a running server.
pub fn not_running() -> Failure {
    Failure::new(FailureKind::NotRunning, "the server is not running").hint(
        "start it with `eider serve`; if it is running, pass its configuration with --config FILE",
    )
}

/// The failure of a request that needs a cluster.
pub(crate) fn not_a_member() -> Failure {
    Failure::new(FailureKind::Failed, "this server is not a cluster member")
        .hint("to form a cluster, set cluster.join_secret on every machine")
}

/// The failure of `work` that needs a stopped server, for example "restoring a backup".
pub fn running(work: &str) -> Failure {
    let what = format!("the server is running, and must be stopped before {work}");
    let hint =
        "run `systemctl stop eider`, or send SIGTERM to the process that `eider status` shows";
    Failure::new(FailureKind::Failed, what).hint(hint)
}

pub(crate) fn json(value: impl serde::Serialize) -> Result<Value, Failure> {
    serde_json::to_value(value).map_err(|e| Failure::new(FailureKind::Failed, e.to_string()))
}

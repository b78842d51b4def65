//! Handles the requests of the command line. The same code runs in the server and, if the server is stopped and a request needs
//! only the database, in the command's own process.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use eider_storage::Storage;
use rustix::process::{Resource, getrlimit};
use serde_json::Value;
use tokio::sync::mpsc;

use super::components::{ComponentRequest, Registry};
use super::federation::FederationRequest;
use super::log::LogControl;
use super::protocol::{
    ClusterStatus, Count, DatabaseInfo, Failure, FailureKind, Levels, NameHome, Reloaded, Reply,
    Request, Status, Tables, Talker, WrongPasswords,
};
use super::pubsub::PubsubRequest;
use super::reload::Reloader;
use super::rooms::RoomRequest;
use super::sessions;
use super::{accounts, certificates, federation, pubsub, reports, rooms, uploads};
use crate::access::{Attempts, Stubborn};
use crate::account::changes::{Account, AccountChanges, Change};
use crate::account::presence::RoomChange;
use crate::calls::Calls;
use crate::cluster::peers::messages;
use crate::config::{Config, ConfigWatch};
use crate::gateways::Components;
use crate::lifecycle::Lifecycle;
use crate::metrics::resident_bytes;
use crate::s2s::Federation;
use crate::stream::Kick;
use crate::tls::TlsContext;
use crate::trace::Tracer;
use crate::uploads::store::Files;

/// The parts of a running server that requests are about.
pub struct Live {
    /// Its accounts and their sessions.
    pub accounts: AccountChanges,
    /// Tries to log in to it.
    pub attempts: Arc<Attempts>,
    /// Its configuration.
    pub reloader: Arc<Reloader>,
    /// Its certificates.
    pub tls: Arc<TlsContext>,
    /// What its users upload.
    pub files: Option<Arc<Files>>,
    /// Its STUN and TURN service.
    pub calls: Arc<Calls>,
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
#[async_trait]
pub trait ClusterCommands: Send + Sync {
    /// How it is. `seen_here`: without asking the leader for what that alone knows.
    async fn status(&self, seen_here: bool) -> Result<ClusterStatus, Failure>;

    /// Takes a member out for ever; `None`: this one.
    async fn remove(&self, member: Option<&str>) -> Result<(), Failure>;

    /// Has this member be the home of a name; `None`: whichever should be.
    async fn pin(&self, name: &str, member: Option<&str>) -> Result<(), Failure>;

    /// The members that are the homes of these names now.
    fn homes(&self, names: &[String]) -> Result<Vec<NameHome>, Failure>;

    /// The names that make most traffic between homes, the busiest first.
    async fn busiest(&self) -> Result<Vec<Talker>, Failure>;

    /// Saves what the members agree on; the file.
    async fn save(&self) -> Result<PathBuf, Failure>;
}

/// Where a configuration is read from: fixed in a command, reloaded in a server.
pub enum ConfigSource {
    /// Read once.
    Fixed(Arc<Config>),
    /// The valid one.
    Watched(ConfigWatch),
}

impl ConfigSource {
    pub(super) fn get(&self) -> Arc<Config> {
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
            Self::Recovery(_) => matches!(request, Request::ClusterRecover { .. }),
            Self::Everything(_) => true,
        }
    }

    /// Does what is asked and sends every reply, the last included.
    pub async fn run(&self, request: Request, replies: &Replies) {
        match (self, request) {
            (Self::Everything(commands), request) => commands.run(request, replies).await,
            (Self::Recovery(recovery), Request::ClusterRecover { replaces }) => {
                let recovered = recovery.recover(replaces.as_deref(), replies).await;
                // The asker may be gone.
                let _ = replies.send(Reply::end(recovered.and_then(json))).await;
            }
            _ => {}
        }
    }
}

/// Begins a cluster in the place of a lost one.
#[async_trait]
pub trait Recovery: Send + Sync {
    /// Its UUID. `replaces`: only where the lost one is this.
    async fn recover(&self, replaces: Option<&str>, replies: &Replies) -> Result<String, Failure>;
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

/// Forwards a request to the keeper or, for a trace, to the account's home.
#[async_trait]
pub trait CommandForwarder: Send + Sync {
    /// Forwards the request and passes on all replies, including the last. Returns false if this member must handle it.
    async fn ask(&self, request: &Request, replies: &Replies) -> bool;
}

/// Where replies go. A send fails where the asker has gone away.
pub type Replies = mpsc::Sender<Reply>;

impl From<Stubborn> for WrongPasswords {
    fn from(stubborn: Stubborn) -> Self {
        let Stubborn {
            account,
            address,
            tries,
        } = stubborn;
        let address = match address {
            IpAddr::V4(address) => address.to_string(),
            IpAddr::V6(network) => format!("{network}/64"),
        };
        Self {
            account,
            address,
            tries,
        }
    }
}

impl Commands {
    /// Does what is asked and sends every reply, the last included.
    pub async fn run(&self, request: Request, replies: &Replies) {
        if let Some(home) = self.home.as_ref().filter(|_| request.is_forwarded())
            && home.ask(&request, replies).await
        {
            return;
        }
        let result = self.answer(request, replies).await;
        // The asker may be gone; then nobody waits for an end.
        let _ = replies.send(Reply::end(result)).await;
    }

    async fn answer(&self, request: Request, replies: &Replies) -> Result<Value, Failure> {
        match request {
            Request::Status => json(self.status()?),
            Request::UserAdd { .. }
            | Request::UserPasswd { .. }
            | Request::UserRemove { .. }
            | Request::UserShow { .. }
            | Request::UserList { .. }
            | Request::UserEnable { .. } => self.user(request, replies).await,
            Request::SessionList { account } => {
                let all = &self.live()?.accounts.sessions;
                json(sessions::list(all, account.as_deref(), replies).await)
            }
            Request::SessionKick { jid } => self.kick(&jid).await,
            Request::Client(wanted) => {
                json(super::clients::answer(self, self.live()?, wanted).await?)
            }
            Request::Invitation(wanted) => self.invitation(wanted).await,
            Request::Push(wanted) => json(super::push::test(self, self.live()?, wanted).await?),
            Request::Room(wanted) => self.room(wanted).await,
            Request::Pubsub(wanted) => self.pubsub(wanted).await,
            Request::ReportList { host, limit } => self.reports(host.as_deref(), limit).await,
            Request::Federation(wanted) => self.federation(wanted).await,
            Request::Component(wanted) => self.component(wanted).await,
            Request::Database => json(DatabaseInfo::from(self.storage.describe().await?)),
            Request::Reload => self.reload(),
            Request::Backup { target } => self.backup(&target, replies).await,
            Request::Log {
                level,
                module,
                for_seconds,
            } => {
                let log = &self.live()?.log;
                if let Some(level) = level {
                    log.set(
                        level,
                        module.as_deref(),
                        for_seconds.map(Duration::from_secs),
                    );
                    let levels = log.levels();
                    tracing::warn!(levels, "log levels changed by command");
                }
                json(Levels {
                    levels: log.levels(),
                })
            }
            Request::CertificateList => {
                json(certificates::list(&self.config.get(), &self.live()?.tls).await?)
            }
            Request::CertificateRenew { host } => self.renew(host.as_deref()).await,
            Request::UploadSlot { host } => {
                let files = self.live()?.files.as_ref();
                json(uploads::slot(&*self.storage, files, &self.config.get(), &host).await?)
            }
            Request::Calls => json(super::calls::info(&self.live()?.calls, &self.config.get())),
            Request::Trace { account } => self.trace(&account, replies).await,
            of_cluster => self.of_cluster(of_cluster).await,
        }
    }

    async fn of_cluster(&self, request: Request) -> Result<Value, Failure> {
        let cluster = self.cluster()?;
        match request {
            Request::Cluster { seen_here } => json(cluster.status(seen_here).await?),
            Request::ClusterRemove { member } => {
                cluster.remove(member.as_deref()).await.and_then(json)
            }
            Request::ClusterPin { name, member } => {
                cluster.pin(&name, member.as_deref()).await.and_then(json)
            }
            Request::ClusterHomes { names } => json(cluster.homes(&names)?),
            Request::ClusterBusiest => json(cluster.busiest().await?),
            Request::ClusterSave => json(cluster.save().await?),
            Request::ClusterDrain => {
                self.live()?.lifecycle.stop();
                json(Value::Null)
            }
            _ => Err(running("creating a new cluster")),
        }
    }

    fn live(&self) -> Result<&Live, Failure> {
        self.live.as_ref().ok_or_else(not_running)
    }

    fn cluster(&self) -> Result<&Arc<dyn ClusterCommands>, Failure> {
        self.live()?.cluster.as_ref().ok_or_else(|| {
            Failure::new(FailureKind::Failed, "this server is not a cluster member")
                .hint("to form a cluster, set cluster.join_secret on every machine")
        })
    }

    fn status(&self) -> Result<Status, Failure> {
        let live = self.live()?;
        let config = self.config.get();
        let readiness = live.lifecycle.readiness().borrow().clone();
        let directory = std::path::absolute(&config.data_directory);
        let stubborn = live.attempts.stubborn(Instant::now()).into_iter();
        let replica = self
            .storage
            .pools()
            .into_iter()
            .find(|pool| pool.name == "reader");
        Ok(Status {
            state: readiness.as_str().to_owned(),
            reason: readiness.reason().map(str::to_owned),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            process_id: std::process::id(),
            uptime_seconds: live.started.elapsed().as_secs(),
            hosts: config.hosts.iter().map(|h| h.name.clone()).collect(),
            listeners: live.listeners.clone(),
            engine: config.storage.engine.to_string(),
            data_directory: directory.unwrap_or_else(|_| config.data_directory.clone()),
            sessions: live.accounts.sessions.count() as u64,
            resident_bytes: resident_bytes().unsigned_abs(),
            files_max: getrlimit(Resource::Nofile).current,
            log_levels: live.log.levels(),
            wrong_passwords: stubborn.map(WrongPasswords::from).collect(),
            replica_problem: replica.and_then(|pool| pool.problem),
        })
    }

    async fn user(&self, request: Request, replies: &Replies) -> Result<Value, Failure> {
        let config = self.config.get();
        let storage = &*self.storage;
        match request {
            Request::UserAdd { account, password } => {
                let account = accounts::named(&account, &config)?;
                self.change(&account, Change::Add(password.0.clone()))
                    .await?;
                json(accounts::show(storage, &account).await?)
            }
            Request::UserPasswd { account, password } => {
                let account = accounts::named(&account, &config)?;
                self.change(&account, Change::Password(password.0.clone()))
                    .await
            }
            Request::UserRemove { account } => {
                let account = accounts::named(&account, &config)?;
                self.change(&account, Change::Remove).await
            }
            Request::UserEnable { account, enabled } => {
                let account = accounts::named(&account, &config)?;
                self.change(&account, Change::Enable(enabled)).await
            }
            Request::UserShow { account } => {
                let account = accounts::named(&account, &config)?;
                let mut info = accounts::show(storage, &account).await?;
                if let Some(live) = &self.live {
                    let all = &live.accounts.sessions;
                    info.sessions = sessions::list(all, Some(&account.jid()), replies).await;
                }
                json(info)
            }
            Request::UserList {
                host,
                search,
                limit,
            } => {
                let (host, search) = (host.as_deref(), search.as_deref());
                json(accounts::list(storage, &config, host, search, limit).await?)
            }
            _ => Err(Failure::new(FailureKind::Usage, "not an account request")),
        }
    }

    async fn room(&self, wanted: RoomRequest) -> Result<Value, Failure> {
        let (config, storage) = (self.config.get(), &*self.storage);
        match wanted {
            RoomRequest::Show { room } => {
                json(rooms::show(storage, &rooms::named(&room, &config)?).await?)
            }
            RoomRequest::Create { room, owner } => {
                let owner = accounts::named(&owner, &config)?;
                accounts::show(storage, &owner).await?;
                let room = rooms::named(&room, &config)?;
                json(rooms::create(storage, &config, &room, &owner.jid()).await?)
            }
            RoomRequest::Set {
                room,
                fields,
                affiliations,
            } => {
                let room = rooms::named(&room, &config)?;
                let change = RoomChange {
                    fields,
                    affiliations,
                };
                let info = rooms::set(storage, &config, &self.accounts(), &room, change).await?;
                tracing::info!(%room, "room changed by command");
                json(info)
            }
            RoomRequest::Destroy { room, to, reason } => {
                let room = rooms::named(&room, &config)?;
                let info = rooms::show(storage, &room).await?;
                self.accounts().end_room(&room, to, reason).await?;
                tracing::info!(%room, "room destroyed by command");
                json(info)
            }
            RoomRequest::List { host } => {
                json(rooms::list(storage, &config, host.as_deref()).await?)
            }
        }
    }

    /// Who changes accounts and rooms, here or in the running server.
    pub(super) fn accounts(&self) -> AccountChanges {
        match &self.live {
            Some(live) => live.accounts.clone(),
            None => AccountChanges::of_no_server(self.storage.clone(), self.config.get()),
        }
    }

    async fn renew(&self, host: Option<&str>) -> Result<Value, Failure> {
        let (config, tls) = (self.config.get(), &self.live()?.tls);
        let count = certificates::renew(&config, tls, host).await?;
        json(Count { count })
    }

    async fn reports(&self, host: Option<&str>, limit: u32) -> Result<Value, Failure> {
        json(reports::list(&*self.storage, host, limit).await?)
    }

    async fn pubsub(&self, wanted: PubsubRequest) -> Result<Value, Failure> {
        let (config, storage) = (self.config.get(), &*self.storage);
        match wanted {
            PubsubRequest::Show { service, node } => {
                json(pubsub::show(storage, &pubsub::named(&service, &config)?, &node).await?)
            }
            PubsubRequest::Delete { service, node } => {
                let service = pubsub::named(&service, &config)?;
                let info = pubsub::delete(storage, &service, &node).await?;
                tracing::info!(%service, node, "pubsub node deleted by command");
                json(info)
            }
            PubsubRequest::List { host } => {
                json(pubsub::list(storage, &config, host.as_deref()).await?)
            }
        }
    }

    async fn component(&self, wanted: ComponentRequest) -> Result<Value, Failure> {
        let live = self.live()?;
        let registry = Registry {
            storage: &self.storage,
            reloader: &live.reloader,
            components: live.components.as_ref().ok_or_else(not_running)?,
        };
        let changes = !matches!(wanted, ComponentRequest::List);
        let done = registry.run(wanted).await;
        if changes {
            let peers = &live.accounts.sessions.peers;
            peers.ask_all(&messages::ComponentsChanged {}).await;
        }
        json(done?)
    }

    async fn federation(&self, wanted: FederationRequest) -> Result<Value, Failure> {
        let config = self.config.get();
        let federation = self.live()?.federation.as_ref();
        let federation = federation.filter(|_| config.federation.enabled);
        let federation = federation.ok_or_else(|| {
            let what = "federation is disabled";
            Failure::new(FailureKind::Failed, what).hint("set federation.enabled = true")
        })?;
        let peers = &self.live()?.accounts.sessions.peers;
        let done = |wanted| federation::on_all_members(federation, peers, wanted);
        let named = |domain: String| federation::named(&config, &domain);
        let counted = match wanted {
            FederationRequest::List => return json(done(wanted).await?.pairs),
            FederationRequest::Test { domain, from } => {
                let first = config.hosts.first().map(|host| host.name.clone());
                let from = from.or(first).unwrap_or_default();
                return json(federation.test(&from, &named(domain)?).await);
            }
            FederationRequest::Retry { domain } => FederationRequest::Retry {
                domain: named(domain)?,
            },
            FederationRequest::Close { domain } => FederationRequest::Close {
                domain: named(domain)?,
            },
        };
        let count = done(counted).await?.count as u64;
        json(Count { count })
    }

    /// Changes an account; answers how many of its sessions ended.
    async fn change(&self, account: &Account, change: Change) -> Result<Value, Failure> {
        let config = self.config.get();
        let what = change.done();
        let count = self
            .accounts()
            .change(config, account.clone(), change, None)
            .await?;
        tracing::info!(account = account.jid(), "{what} by command");
        json(Count {
            count: count as u64,
        })
    }

    async fn kick(&self, jid: &str) -> Result<Value, Failure> {
        let count = self.live()?.accounts.kick(jid, Kick::Administrator).await;
        if count == 0 {
            let what = format!("no session for {jid}");
            return Err(Failure::new(FailureKind::NotFound, what).hint("eider session list"));
        }
        tracing::info!(jid, count, "sessions closed by command");
        json(Count {
            count: count as u64,
        })
    }

    fn reload(&self) -> Result<Value, Failure> {
        let reload = self.live()?.reloader.reload();
        let reload = reload.map_err(|e| Failure::new(FailureKind::Configuration, e.to_string()))?;
        json(Reloaded {
            applied: reload.changes.applied,
            restart: reload.changes.restart,
            findings: reload.findings,
        })
    }

    async fn backup(&self, target: &Path, replies: &Replies) -> Result<Value, Failure> {
        let target = new_file(target)?;
        let progress = |table: &str, rows: u64| {
            // Progress that the asker is too slow to read is left out.
            let _ = replies.try_send(Reply::Progress {
                what: table.to_owned(),
                done: rows,
            });
        };
        let counts = self.storage.backup(&target, &progress).await?;
        tracing::info!(target = %target.display(), "backup written");
        json(Tables::from(counts))
    }

    async fn trace(&self, account: &str, replies: &Replies) -> Result<Value, Failure> {
        let account = accounts::named(account, &self.config.get())?;
        accounts::show(&*self.storage, &account).await?;
        let live = self.live()?;
        let mut reader = live.tracer.follow(&account.jid());
        tracing::info!(account = account.jid(), "trace started");
        loop {
            let event = tokio::select! {
                event = reader.next() => event,
                () = replies.closed() => None,
                () = live.lifecycle.soft_stop().cancelled() => None,
            };
            let Some(event) = event else { break };
            if replies.send(Reply::Event { event }).await.is_err() {
                break;
            }
        }
        tracing::info!(account = account.jid(), "trace stopped");
        json(Value::Null)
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

/// The failure of `work` that needs a stopped server, for example "restoring a backup".
pub fn running(work: &str) -> Failure {
    let what = format!("the server is running, and must be stopped before {work}");
    let hint =
        "run `systemctl stop eider`, or send SIGTERM to the process that `eider status` shows";
    Failure::new(FailureKind::Failed, what).hint(hint)
}

pub(super) fn json(value: impl serde::Serialize) -> Result<Value, Failure> {
    serde_json::to_value(value).map_err(|e| Failure::new(FailureKind::Failed, e.to_string()))
}

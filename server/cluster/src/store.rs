//! Opens a member's Raft store and joins the cluster.
//!
//! This file provides what the store needs from Eider: its directory, its port, the discovery of other members, and the founding
//! record.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use eider_base::clock;
use eider_config::{Cluster, Config};
use eider_storage::{Founded, Members, Ownership as _, Run};
use futures_util::future::join_all;
use raft_store::clock::SystemClock;
use raft_store::discovery::{self, Discovery, DiscoveryError};
use raft_store::disk::FileDisk;
use raft_store::founding::{Created, Founding, FoundingRecord, RecordError};
use raft_store::ids::{ClusterId, Incarnation, MemberId};
use raft_store::random::SystemRandom;
use raft_store::spawner::Threads;
use raft_store::tasks::Tasks;
use raft_store::transport::{BoxFuture, JoinSecret, TcpParts, TcpSettings, TcpTransport};
use raft_store::{FatalWatch, Parts, Settings, Store};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, timeout};

use crate::clone_detection;
use crate::clone_detection::join_gate::JoinGate;
use crate::recovery::{self, Admission, LocalState};

/// The store's directory, inside the data directory.
const DIRECTORY: &str = "cluster";
/// The subdirectory with this member's identity and log.
pub const MEMBER: &str = "member";
/// Small, because the store holds only a few records. A new member writes two files of this size before it takes part, using the
/// same disk and cores that serve clients.
const SEGMENT_BYTES: u64 = 4 << 20;
/// How often a starting member reports why it has not joined a cluster yet.
const READY_POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The timeout for connecting to a member's port.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a member writes its address to the database.
pub(crate) const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(10);
/// How often a member that has not joined yet reads the addresses of the others.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);
/// A member that serves uses the database at least this often.
const ACTIVE_TIME: Duration = Duration::from_secs(5);

/// Why a member cannot start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The join secret or another option is invalid.
    #[error("cluster.{key}: {what}")]
    Setting {
        /// The option.
        key: &'static str,
        /// What is wrong with its value.
        what: String,
    },
    /// The cluster port cannot be opened.
    #[error("cannot open the cluster port (cluster.port): {0}")]
    Port(#[from] raft_store::transport::tcp::Error),
    /// The Raft store failed.
    #[error("the cluster's Raft store failed: {0}")]
    Store(#[from] raft_store::Error),
    /// The Raft store's files cannot be read or written.
    #[error("cannot access the cluster's Raft store: {0}")]
    Files(#[from] std::io::Error),
    /// A database query failed.
    #[error(transparent)]
    Database(#[from] eider_storage::Error),
    /// A new cluster was created from another member, and this member still belongs to the old one. The fields are the new
    /// cluster and this member's store directory.
    #[error(
        "the database belongs to another cluster ({0}). To join that cluster, move {1} out of the way and restart this member"
    )]
    Left(ClusterId, String),
    /// The running members, at these addresses, are not connected to this member's database.
    #[error(
        "the running members ({0}) do not use this member's database. If storage.dsn names a copy, give the copy another \
         cluster.join_secret. To move the cluster to this database, stop all members first"
    )]
    OtherDatabase(String),
    /// A member with this member's identity runs at this address.
    #[error(
        "the data directory is a copy from the member running at {0}. Remove the directory `cluster` from the copy to \
         join as a new member"
    )]
    CopiedDirectory(String),
    /// The other members have removed this member permanently.
    #[error(
        "it was removed from the cluster. Its old cluster state was moved to {0}, and it will join as a new \
         member when restarted"
    )]
    Removed(String),
    /// The store was damaged, and is not needed, because the other members have a majority.
    #[error(
        "its cluster state was damaged ({why}), and it will join as a new member when restarted. You can delete {aside}, \
         which has the old state. Without cluster.auto_recover, also run `eider cluster remove` with its old id"
    )]
    SetAside { why: String, aside: String },
    /// The store is damaged, and no other member is serving.
    #[error(
        "this member's cluster state is damaged ({why}), and no other member is serving. Start the other members first. If they \
         cannot form a majority, move {directory} out of the way, and run `eider cluster recover` on a member that is intact, \
         or else on this one"
    )]
    Damaged { why: String, directory: String },
}

impl Error {
    /// What is damaged, if the store's files are.
    fn damage(&self) -> Option<String> {
        match self {
            Error::Port(error) if error.is_damage() => Some(error.to_string()),
            Error::Store(raft_store::Error::Open(error)) if error.is_damage() => {
                Some(error.to_string())
            }
            _ => None,
        }
    }
}

/// A member whose run is registered in the Raft store and in the database.
pub struct Joined {
    /// The Raft store.
    pub store: Store,
    /// The cluster port.
    pub port: Arc<TcpTransport>,
    /// Reports a fatal failure of the store.
    pub fatal: FatalWatch,
    /// The identity under which this process writes to the database.
    pub run: Run,
    /// Whether this process started with an empty directory. Such a member may be the replacement for a failed one.
    pub is_new: bool,
    /// Raft has its own runtime, so that load from clients cannot delay heartbeats.
    pub runtime: BackgroundRuntime,
}

/// A runtime that shuts down without blocking when it is dropped, because a failed start drops it in an async context.
pub struct BackgroundRuntime(Option<Runtime>);

impl Deref for BackgroundRuntime {
    type Target = Runtime;

    fn deref(&self) -> &Runtime {
        self.0.as_ref().expect("it is there until it is dropped")
    }
}

impl Drop for BackgroundRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

/// A member whose store is open, but which may not have joined a cluster yet.
pub struct Opened {
    /// The Raft store.
    pub store: Store,
    /// This member's id.
    pub member: MemberId,
    /// Lets automatic recovery watch this member's progress while `join` is waiting.
    pub local: LocalStateProbe,
    fatal: FatalWatch,
    members: Arc<Members>,
    runtime: BackgroundRuntime,
}

/// Reports how far a starting member has come.
#[derive(Clone)]
pub struct LocalStateProbe {
    store: Store,
    /// The cluster port.
    pub port: Arc<TcpTransport>,
    started_empty: bool,
    join_gate: Arc<JoinGate>,
    /// Shared with the `DatabaseDiscovery`.
    has_joined: Arc<AtomicBool>,
}

impl LocalStateProbe {
    /// This member's id.
    pub fn member(&self) -> MemberId {
        self.port.member()
    }

    /// The furthest step that this member has reached. A joining member first gets a certificate for the cluster port, then the
    /// cluster's log, and last this run's incarnation.
    pub fn state(&self) -> LocalState {
        match self.store.founding_status().cluster {
            _ if self.store.incarnation().is_some() => LocalState::Registered,
            Some(cluster) => LocalState::Waiting(cluster),
            None if self.port.has_certificate() => LocalState::Certified,
            None => LocalState::Empty,
        }
    }
}

/// Opens the store, which then starts to search for its cluster. If it creates one, the first of `secrets` encrypts the CA.
///
/// # Errors
/// If the store cannot be opened, for example because of an invalid option or a port that is in use.
pub async fn open(
    config: &Config,
    secrets: Vec<JoinSecret>,
    members: Arc<Members>,
) -> Result<Opened, Error> {
    // One thread is enough. A second one would wake for every frame between members and find nothing to do.
    let runtime = Builder::new_multi_thread()
        .worker_threads(1)
        .thread_name("members")
        .enable_all()
        .build()?;
    let runtime = BackgroundRuntime(Some(runtime));
    let opening = open_store(config.clone(), secrets, members.clone());
    let opened = runtime.spawn(opening).await;
    let opened = opened.map_err(|e| std::io::Error::other(e.to_string()))?;
    if let Some(why) = opened.as_ref().err().and_then(Error::damage) {
        return Err(damaged(config, &members, why).await?);
    }
    let (local, fatal, address) = opened?;
    let (store, member) = (local.store.clone(), local.member());
    runtime.spawn(announce(members.clone(), store.clone(), member, address));
    Ok(Opened {
        store,
        member,
        local,
        fatal,
        members,
        runtime,
    })
}

impl Opened {
    /// Waits until this run is registered in the store and in the database. `report` receives progress reports.
    ///
    /// # Errors
    /// If joining fails for a reason that waiting cannot fix.
    pub async fn join(self, config: &Config, report: impl Fn(String)) -> Result<Joined, Error> {
        let incarnation = self.registered(config, &report).await?;
        let founding_status = self.store.founding_status();
        let run = Run {
            cluster: founding_status.cluster.map_or([0; 16], |cluster| cluster.0),
            incarnation: incarnation.0,
        };
        report("checking that the other members use the same database".to_owned());
        if let Err(error) = clone_detection::check_database(&self.store, &self.members, run).await {
            // If this member has become the leader, hand that over so that the others need not wait for an election.
            let _ = self.store.drain(Instant::now() + CONNECT_TIMEOUT).await;
            return Err(error);
        }
        // The store checks the founding record too, but not before every start.
        if let Admission::Refused(other) = recovery::admit(&*self.members, run).await? {
            return Err(other_cluster(config, other));
        }
        self.local.has_joined.store(true, Ordering::Relaxed);
        Ok(Joined {
            store: self.store,
            port: self.local.port,
            fatal: self.fatal,
            run,
            is_new: self.local.started_empty,
            runtime: self.runtime,
        })
    }

    /// Waits until the Raft store has registered this run, and returns the run's id. Meanwhile, reports what the store is waiting
    /// for and which members are unreachable.
    async fn registered(
        &self,
        config: &Config,
        report: impl Fn(String),
    ) -> Result<Incarnation, Error> {
        let (store, members) = (&self.store, &self.members);
        let mut last_unreachable = Vec::new();
        loop {
            match store.ready(Instant::now() + READY_POLL_INTERVAL).await {
                Ok(incarnation) => return Ok(incarnation),
                Err(raft_store::Error::NoQuorum) => {
                    let founding_status = store.founding_status();
                    if let Some(other) = founding_status.other {
                        return Err(other_cluster(config, other));
                    }
                    // It keeps waiting, because those members may only have lost the database, and a recovery must stay possible.
                    let elsewhere = self
                        .local
                        .join_gate
                        .members_elsewhere()
                        .await
                        .unwrap_or_default();
                    if !elsewhere.is_empty() {
                        let reason = Error::OtherDatabase(elsewhere.join(", "));
                        tracing::error!("not joining: {reason}");
                        report(format!("not joining: {reason}"));
                        continue;
                    }

                    let waiting = founding_status.waiting;
                    let what = waiting.map_or("other members".to_owned(), |waiting| waiting.what);
                    let addresses = unreachable_members(members).await;
                    if !addresses.is_empty() && addresses != last_unreachable {
                        tracing::warn!(
                            "this member cannot reach {}; check that those members are running and that the firewall \
                             allows the cluster port",
                            addresses.join(", ")
                        );
                    }
                    last_unreachable.clone_from(&addresses);
                    report(if addresses.is_empty() {
                        format!("waiting for {what}")
                    } else {
                        format!("waiting for {what}; cannot reach {}", addresses.join(", "))
                    });
                }
                Err(raft_store::Error::OtherCluster(other)) => {
                    return Err(other_cluster(config, other));
                }
                Err(raft_store::Error::Removed) => return Err(removed(config, self.member)?),
                Err(_) if store.is_removed() => return Err(removed(config, self.member)?),
                Err(error) => return Err(error.into()),
            }
        }
    }
}

fn other_cluster(config: &Config, other: ClusterId) -> Error {
    let files = directory(&config.data_directory).display().to_string();
    Error::Left(other, files)
}

/// A removed member's id is never accepted again, so the next start needs an empty directory.
fn removed(config: &Config, member: MemberId) -> std::io::Result<Error> {
    set_aside(config, member).map(Error::Removed)
}

/// Sets a damaged store aside if other members are serving. They can only do so with a majority, which has all that it had.
async fn damaged(config: &Config, members: &Members, why: String) -> Result<Error, Error> {
    let files = directory(&config.data_directory);
    let is_served = match members.founding().await? {
        Some((cluster, _)) => members.is_active(cluster, ACTIVE_TIME).await?,
        None => false,
    };
    if !is_served {
        let directory = files.display().to_string();
        return Ok(Error::Damaged { why, directory });
    }

    let aside = files.with_file_name(format!("{DIRECTORY}-damaged-{}", clock::timestamp().0));
    std::fs::rename(&files, &aside)?;
    let aside = aside.display().to_string();
    Ok(Error::SetAside { why, aside })
}

/// Moves the store's directory away, and returns its new path. The process must exit afterwards.
///
/// # Errors
/// If the directory cannot be renamed.
pub fn set_aside(config: &Config, member: MemberId) -> std::io::Result<String> {
    let files = directory(&config.data_directory);
    let aside = files.with_file_name(format!("{DIRECTORY}-removed-{member}"));
    std::fs::rename(&files, &aside)?;
    Ok(aside.display().to_string())
}

/// The directory of a member's Raft store.
pub fn directory(data_directory: &Path) -> PathBuf {
    data_directory.join(DIRECTORY)
}

/// The address at which other members connect to this one.
///
/// # Errors
/// If the configured address is invalid, or if none is configured and there is no route to the database.
pub fn address(config: &Config) -> Result<SocketAddr, Error> {
    Ok(SocketAddr::new(own_address(config)?, config.cluster.port))
}

/// Opens the cluster port and the store. The returned string is the address at which other members reach this one.
async fn open_store(
    config: Config,
    secrets: Vec<JoinSecret>,
    members: Arc<Members>,
) -> Result<(LocalStateProbe, FatalWatch, String), Error> {
    let cluster = &config.cluster;
    let address = own_address(&config)?;
    let disk = Arc::new(FileDisk::open(&directory(&config.data_directory))?);
    let dir = PathBuf::from(MEMBER);
    let listen = cluster.bind_ip(Some(address));
    let tcp = TcpSettings {
        listen: SocketAddr::new(listen.unwrap_or(Ipv6Addr::UNSPECIFIED.into()), cluster.port),
        dir: dir.clone(),
        secrets: secrets.clone(),
    };
    let parts = TcpParts {
        disk: disk.clone(),
        random: Arc::new(SystemRandom),
        clock: Arc::new(SystemClock),
        wall: Arc::new(SystemClock),
        tasks: Tasks::system(),
    };
    let port = Arc::new(TcpTransport::bind(tcp, parts).await?);
    // The CA must not be encrypted with a new secret before all members have it.
    port.accept_secrets(secrets);
    let started_empty = !port.has_certificate();
    let reachable = SocketAddr::new(address, port.local_address().port()).to_string();
    // Refuse a data directory that was copied from a running member, before the others see two processes with one id.
    clone_detection::check_directory(&port, &members, &reachable).await?;
    let join_gate = JoinGate::new(members.clone(), started_empty).await?;
    let has_joined = Arc::new(AtomicBool::new(false));
    let database = DatabaseDiscovery {
        members: members.clone(),
        has_joined: has_joined.clone(),
    };
    let discoveries = discoveries(cluster, database)?.into_iter();

    let mut settings = Settings::new(dir);
    settings.segment_bytes = SEGMENT_BYTES;
    // A new member is a learner until it has been caught up for `promote_after`. With zero seconds, one that is still catching up
    // would qualify as a voter.
    let settle = Duration::from_secs(cluster.settle_seconds.max(1).into());
    settings.rules.promote_after = settings.rules.promote_after.min(settle);
    settings.rules.remove_stopped = Duration::from_secs(cluster.remove_stopped_seconds.into());
    settings.failure_timeout = Duration::from_secs(cluster.failure_timeout_seconds.into());
    settings.info.zone.clone_from(&cluster.zone);
    settings.info.addresses = vec![reachable.clone()];
    let parts = Parts {
        disk,
        random: Arc::new(SystemRandom),
        clock: Arc::new(SystemClock),
        transport: port.clone(),
        founding: Arc::new(Record(members)),
        discovery: discoveries.map(|one| join_gate.guard(one)).collect(),
        spawner: Arc::new(Threads),
        tasks: Tasks::system(),
    };
    let (store, fatal) = raft_store::open(settings, parts).await?;
    let local = LocalStateProbe {
        store,
        port,
        started_empty,
        join_gate,
        has_joined,
    };
    Ok((local, fatal, reachable))
}

/// This member's IP address: the configured one, or else the local address of the route to the database. The other members are
/// assumed to share that network.
fn own_address(config: &Config) -> Result<IpAddr, Error> {
    let invalid = |what: String| Error::Setting {
        key: "address",
        what,
    };
    if let Some(address) = &config.cluster.address {
        return address
            .parse()
            .map_err(|_| invalid(format!("{address} is not an IP address such as 10.0.0.5")));
    }
    if let Some(address) = config.cluster.listen_ip().filter(|ip| !ip.is_unspecified()) {
        return Ok(address);
    }
    let databases = config.storage.hosts();
    // These are the host names of the PostgreSQL servers. An empty one, or a path, means a Unix socket on this machine.
    let is_local = |database: &String| database.is_empty() || database.starts_with('/');
    if databases.iter().all(is_local) {
        return Ok(IpAddr::V4(Ipv4Addr::LOCALHOST));
    }
    // Connecting a UDP socket sends nothing; it only makes the kernel choose the source address.
    let socket = |any: IpAddr| std::net::UdpSocket::bind(SocketAddr::new(any, 0));
    let source_address = |database: &String| {
        [
            IpAddr::V4(Ipv4Addr::UNSPECIFIED),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        ]
        .into_iter()
        .find_map(|any| {
            let socket = socket(any).ok()?;
            socket.connect((database.as_str(), 5432)).ok()?;
            Some(socket.local_addr().ok()?.ip())
        })
    };
    let found = databases
        .iter()
        .filter(|database| !is_local(database))
        .find_map(source_address);
    found.ok_or_else(|| {
        let databases = databases.join(", ");
        invalid(format!(
            "is not set and cannot be detected, because there is no route to the database at {databases}. Set it to this \
             machine's IP address"
        ))
    })
}

fn discoveries(
    cluster: &Cluster,
    database: DatabaseDiscovery,
) -> Result<Vec<Box<dyn Discovery>>, Error> {
    let mut all: Vec<Box<dyn Discovery>> = vec![Box::new(database)];
    if !cluster.members.is_empty() {
        all.push(Box::new(discovery::Fixed(cluster.members.clone())));
    }
    if let Some(name) = &cluster.dns {
        let dns = discovery::Dns::addresses(name, cluster.port);
        all.push(Box::new(dns.map_err(|error| Error::Setting {
            key: "dns",
            what: error.to_string(),
        })?));
    }
    if let Some(file) = &cluster.members_file {
        all.push(Box::new(discovery::AddressFile::new(file.clone())));
    }
    if let [program, arguments @ ..] = &cluster.members_command[..] {
        let command = discovery::Command::new(program, arguments.to_vec());
        all.push(Box::new(command));
    }
    Ok(all)
}

/// The recently announced addresses of members that do not accept a connection from this one.
async fn unreachable_members(members: &Members) -> Vec<String> {
    let probe = async |address: String| (!accepts_connections(&address).await).then_some(address);
    let addresses = members.addresses().await.unwrap_or_default();
    let mut unreachable: Vec<_> = join_all(addresses.into_iter().map(probe)).await;
    // Sorted, because the caller logs the list only when it changes.
    unreachable.sort_unstable();
    unreachable.into_iter().flatten().collect()
}

pub(crate) async fn accepts_connections(address: &str) -> bool {
    let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
    matches!(connected, Ok(Ok(_)))
}

/// Writes this member's address to the database periodically.
async fn announce(members: Arc<Members>, store: Store, member: MemberId, address: String) {
    loop {
        let cluster = store.founding_status().cluster.map(|cluster| cluster.0);
        if let Err(error) = members.announce(member.0, &address, cluster).await {
            tracing::debug!("the database does not know where this member is: {error}");
        }
        tokio::time::sleep(ANNOUNCE_INTERVAL).await;
    }
}

/// Discovers members by the addresses that they have written to the database.
struct DatabaseDiscovery {
    members: Arc<Members>,
    has_joined: Arc<AtomicBool>,
}

impl Discovery for DatabaseDiscovery {
    fn name(&self) -> &str {
        "the database"
    }

    fn find(&self) -> BoxFuture<'_, Result<Vec<String>, DiscoveryError>> {
        Box::pin(async {
            let found = self.members.addresses().await;
            let mut found = found.map_err(|error| DiscoveryError(error.to_string()))?;
            // Sorted, because changes of the list are reported.
            found.sort_unstable();
            Ok(found)
        })
    }

    /// How long the store may cache the result of `find`. A member that has joined rarely needs it: the Raft store has the
    /// addresses, and a member that starts at a new one connects by itself.
    fn holds(&self) -> Duration {
        if self.has_joined.load(Ordering::Relaxed) {
            ANNOUNCE_INTERVAL
        } else {
            SEARCH_INTERVAL
        }
    }
}

/// The cluster's founding record, stored as a row in the shared database.
pub struct Record(pub Arc<Members>);

fn record_error(error: eider_storage::Error) -> RecordError {
    match error {
        eider_storage::Error::Unknown(what) => RecordError::Unknown(what),
        other => RecordError::Unavailable(other.to_string()),
    }
}

fn founding((uuid, founder): ([u8; 16], u64)) -> Founding {
    Founding {
        uuid: ClusterId(uuid),
        founder: MemberId(founder),
    }
}

impl FoundingRecord for Record {
    fn read(&self) -> BoxFuture<'_, Result<Option<Founding>, RecordError>> {
        Box::pin(async {
            let read = self.0.founding().await;
            read.map(|row| row.map(founding)).map_err(record_error)
        })
    }

    fn create(&self, new: Founding) -> BoxFuture<'_, Result<Created, RecordError>> {
        Box::pin(async move {
            let found = self.0.found(new.uuid.0, new.founder.0).await;
            Ok(match found.map_err(record_error)? {
                Founded::Created => Created::Yes,
                Founded::Exists(uuid, founder) => Created::Exists(founding((uuid, founder))),
            })
        })
    }

    fn replace(&self, old: ClusterId, new: Founding) -> BoxFuture<'_, Result<bool, RecordError>> {
        Box::pin(async move {
            let replaced = self.0.refound(old.0, new.uuid.0, new.founder.0).await;
            replaced.map_err(record_error)
        })
    }
}

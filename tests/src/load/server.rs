//! The servers under load. Each row starts a fresh one, with its accounts and rosters created in
//! advance.

mod distant;
mod eider;
mod ejabberd;
mod members;
mod nodes;
mod prosody;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use rustix::process::Signal;
use rustls::ClientConfig;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::certs::Certificate;
use super::client::Clients;
use super::connection::Endpoint;
use super::postgres::Postgres;
use super::process::{self, Guard};
use super::scram::KeyCache;
use super::stats::CpuTime;
use super::transport::TransportKind;
use crate::harness::postgres::new_directory;
use crate::harness::{free_port, http_get, log_tail};

pub use distant::Distant;
pub use eider::{binary as eider_binary, fill as add_accounts};
pub use ejabberd::{command as ejabberd_command, version as ejabberd_version};
pub use members::Members;
pub use nodes::Nodes;
pub use prosody::version as prosody_version;

/// The host that every server serves.
pub const HOST: &str = "localhost";
/// The domain of the room service.
pub const ROOMS: &str = "conference.localhost";
/// The domain of the pubsub service.
pub const PUBSUB: &str = "pubsub.localhost";
/// The size of the groups of [`Rosters::Town`].
pub const TOWN_GROUP_SIZE: u32 = 8;

const START_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a rival may take until it has also loaded its accounts.
const ACCOUNTS_TIMEOUT: Duration = Duration::from_secs(600);

/// A server implementation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, clap::ValueEnum)]
pub enum Kind {
    /// Eider.
    Eider,
    /// Debian's prosody.
    Prosody,
    /// Debian's ejabberd.
    Ejabberd,
    /// Another Eider binary.
    #[value(skip)]
    Other,
}

impl Kind {
    /// Whether it is Prosody or ejabberd.
    pub fn is_rival(self) -> bool {
        matches!(self, Self::Prosody | Self::Ejabberd)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Eider => "eider",
            Self::Prosody => "prosody",
            Self::Ejabberd => "ejabberd",
            Self::Other => "other binary",
        }
    }
}

/// The storage engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, clap::ValueEnum)]
pub enum Engine {
    /// An SQLite file.
    Sqlite,
    /// The run's own PostgreSQL.
    Postgres,
}

impl Engine {
    pub fn name(self) -> &'static str {
        match self {
            Self::Sqlite => "sqlite",
            Self::Postgres => "postgres",
        }
    }
}

/// What a server does with messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Archive {
    /// Not stored at all, so Eider's offline storage is off too. Rivals keep mod_offline, which
    /// ignores messages to online users.
    Off,
    /// Not archived, but stored until delivered, as Eider guarantees without an archive.
    DebtsOnly,
    /// Archived for sender and recipient.
    On,
}

/// The shape of the rosters. All subscriptions are mutual.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Rosters {
    /// No contacts.
    Empty,
    /// Each account with the `n` others of its group of `n + 1`.
    Groups(u32),
    /// Each account with the two before it, the two after it and the opposite one, in a ring with an even number of accounts.
    Five,
    /// Each account with the five before it and the five after it, in rings of this many accounts. Consecutive accounts also
    /// share a members-only room. On Eider, the scenario creates the rooms.
    Town(u32),
    /// Account 0 with all others.
    Star,
}

impl Rosters {
    /// The contacts of an account, of `accounts` in all.
    pub fn contacts(self, account: u32, accounts: u32) -> Vec<u32> {
        match self {
            Self::Empty => Vec::new(),
            Self::Groups(n) => {
                let first = account / (n + 1) * (n + 1);
                (first..(first + n + 1).min(accounts))
                    .filter(|c| *c != account)
                    .collect()
            }
            Self::Five => [1, 2, accounts / 2, accounts - 2, accounts - 1]
                .map(|distance| (account + distance) % accounts)
                .to_vec(),
            Self::Town(ring) => {
                let first = account / ring * ring;
                let distances = (1..=5).chain(ring - 5..ring);
                distances
                    .map(|distance| first + (account + distance) % ring)
                    .collect()
            }
            Self::Star if account == 0 => (1..accounts).collect(),
            Self::Star => vec![0],
        }
    }
}

/// The server setup that a row needs.
#[derive(Debug, Clone, Copy)]
pub struct Plan {
    /// Accounts `u0`, `u1` and so on.
    pub accounts: u32,
    pub rosters: Rosters,
    /// What happens to messages.
    pub archive: Archive,
    /// Where Eider keeps everything, and rivals their archive.
    pub engine: Engine,
    /// The XMPP domain.
    pub host: &'static str,
}

impl Plan {
    /// A plan with only accounts.
    pub fn accounts(accounts: u32) -> Self {
        Self {
            accounts,
            rosters: Rosters::Empty,
            archive: Archive::Off,
            engine: Engine::Sqlite,
            host: HOST,
        }
    }
}

/// The files, binaries and database that all servers of a run share.
pub struct Site {
    /// The run's directory.
    pub directory: PathBuf,
    pub certificate: Certificate,
    /// The run's PostgreSQL, if a row needs one.
    pub postgres: Option<Postgres>,
    /// Eider's binary.
    pub eider: PathBuf,
    /// Another Eider binary to compare with.
    pub other: PathBuf,
    /// The Debian tree whose ejabberd runs instead of the installed one.
    pub ejabberd_tree: Option<PathBuf>,
    /// The same for Prosody.
    pub prosody_tree: Option<PathBuf>,
    /// The clients' TLS settings.
    pub tls: Arc<ClientConfig>,
    /// The clients' keys.
    pub keys: Arc<KeyCache>,
}

impl Site {
    /// The run's PostgreSQL.
    pub fn postgres(&self) -> Result<&Postgres> {
        self.postgres.as_ref().context("this row needs PostgreSQL")
    }

    /// The same site with another PostgreSQL.
    pub fn with_postgres(&self, postgres: Postgres) -> Self {
        Self {
            directory: self.directory.clone(),
            certificate: self.certificate.clone(),
            postgres: Some(postgres),
            eider: self.eider.clone(),
            other: self.other.clone(),
            ejabberd_tree: self.ejabberd_tree.clone(),
            prosody_tree: self.prosody_tree.clone(),
            tls: self.tls.clone(),
            keys: self.keys.clone(),
        }
    }
}

/// Ports of one server.
#[derive(Debug, Clone, Copy)]
pub struct Ports {
    pub starttls: u16,
    /// TLS from the first byte.
    pub direct: u16,
    /// HTTPS, for WebSocket and BOSH.
    pub web: u16,
    /// Metrics, if the server has them.
    pub http: u16,
}

/// A server whose files are ready, and the command that starts it.
struct Prepared {
    command: Command,
    /// The root process of its database.
    database_pid: Option<u32>,
    /// A file that appears once the server has created its accounts at startup.
    ready_marker: Option<PathBuf>,
}

/// A running server.
pub struct Server {
    pub kind: Kind,
    pub ports: Ports,
    guard: Option<Guard>,
    prepared: Prepared,
    directory: PathBuf,
    clients: Clients,
}

impl Server {
    /// Creates a directory with configuration and accounts, starts the server and waits until it answers.
    pub async fn start(kind: Kind, site: &Site, plan: &Plan) -> Result<Self> {
        Self::start_as(kind, site, plan, None).await
    }

    /// Like [`Self::start`], but can start ejabberd as a cluster node.
    async fn start_as(
        kind: Kind,
        site: &Site,
        plan: &Plan,
        node: Option<nodes::Node>,
    ) -> Result<Self> {
        let directory = new_directory(&site.directory, kind.name())?;
        let ports = Ports {
            starttls: free_port()?,
            direct: free_port()?,
            web: free_port()?,
            http: free_port()?,
        };
        let prepared = match kind {
            Kind::Eider => eider::prepare(site, &site.eider, plan, &directory, ports).await,
            Kind::Other => eider::prepare(site, &site.other, plan, &directory, ports).await,
            Kind::Prosody => prosody::prepare(site, plan, &directory, ports).await,
            Kind::Ejabberd => ejabberd::prepare(site, plan, &directory, ports, node).await,
        };
        let prepared = prepared.with_context(|| format!("preparing {}", kind.name()))?;
        let address = SocketAddr::new(Ipv4Addr::LOCALHOST.into(), ports.starttls);
        let (host, tls) = (plan.host.to_owned(), site.tls.clone());
        let endpoint = Endpoint {
            address,
            host,
            transport_kind: TransportKind::StartTls,
            tls,
        };
        let clients = Clients {
            endpoint,
            keys: site.keys.clone(),
        };
        let mut server = Self {
            kind,
            ports,
            guard: None,
            prepared,
            directory,
            clients,
        };
        server.launch().await?;
        Ok(server)
    }

    /// Clients of this server.
    pub fn clients(&self) -> Clients {
        self.clients.clone()
    }

    /// Clients that use another transport.
    pub fn clients_by(&self, transport_kind: TransportKind) -> Clients {
        let mut clients = self.clients();
        clients.endpoint.transport_kind = transport_kind;
        clients.endpoint.address.set_port(match transport_kind {
            TransportKind::StartTls => self.ports.starttls,
            TransportKind::DirectTls => self.ports.direct,
            TransportKind::WebSocket => self.ports.web,
        });
        clients
    }

    /// The directory with all of the server's files.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Sets an environment variable of the next start.
    pub fn environment(&mut self, key: &str, value: &str) {
        self.prepared.command.env(key, value);
    }

    /// Restarts Eider with these federation sections, and returns its federation port.
    pub async fn federate(&mut self, sections: &str) -> Result<u16> {
        let port = free_port()?;
        let listener = format!(
            "[[listeners.s2s]]\naddress = '127.0.0.1'\nport = {port}\n\
             connections_per_second_per_address = 0\nmax_connections_per_address = 0\n"
        );
        self.configure(&(listener + sections)).await?;
        Ok(port)
    }

    /// Adds sections to Eider's configuration, and restarts it.
    pub async fn configure(&mut self, sections: &str) -> Result<()> {
        let file = self.directory.join("eider.toml");
        std::fs::write(&file, std::fs::read_to_string(&file)? + sections)?;
        self.restart().await?;
        Ok(())
    }

    /// Whether the process has exited or was killed.
    pub fn has_ended(&mut self) -> bool {
        self.guard
            .as_mut()
            .is_none_or(|guard| guard.check().is_err())
    }

    /// Sends SIGKILL if the server is still running.
    pub fn kill(&mut self) {
        if let Some(mut guard) = self.guard.take() {
            guard.stop_with(Signal::KILL, Duration::from_secs(10));
        }
    }

    /// Opens its database directly, to inspect what a stopped server has stored.
    pub async fn storage(
        &self,
        site: &Site,
        plan: &Plan,
    ) -> Result<Arc<dyn eider_storage::Storage>> {
        eider::open(site, plan, &self.directory).await
    }

    /// Starts the process with its existing configuration and data, and waits until it answers.
    pub async fn launch(&mut self) -> Result<()> {
        let log = std::fs::File::options()
            .create(true)
            .append(true)
            .open(self.directory.join("output.log"))?;
        self.prepared.command.stdout(log.try_clone()?).stderr(log);
        let begun = Instant::now();
        let mut guard = Guard::spawn(self.kind.name(), &mut self.prepared.command)?;
        // Another process might be answering on the port, and would get the clients' messages.
        while !(answers_stream_header(&self.clients.endpoint).await
            && process::listens(guard.pid(), self.ports.starttls))
        {
            if let Err(error) = guard
                .check()
                .and_then(|()| check_timeout(begun, START_TIMEOUT))
            {
                return Err(error.context(log_tail(&self.directory.join("output.log"))));
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        while self
            .prepared
            .ready_marker
            .as_ref()
            .is_some_and(|m| !m.exists())
        {
            guard
                .check()
                .and_then(|()| check_timeout(begun, ACCOUNTS_TIMEOUT))?;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        self.guard = Some(guard);
        Ok(())
    }

    /// Stops the server with SIGTERM, and restarts it with the same data. Returns how long the stop
    /// took.
    pub async fn restart(&mut self) -> Result<Duration> {
        let stopped = self.stop().await?;
        self.launch().await?;
        Ok(stopped)
    }

    /// Stops the server with SIGTERM, and returns how long that took.
    pub async fn stop(&mut self) -> Result<Duration> {
        let mut guard = self.guard.take().context("the server is not running")?;
        let stopped = tokio::task::spawn_blocking(move || guard.stop(Duration::from_secs(80)));
        Ok(stopped.await?)
    }

    /// The root of the server's process tree, while it runs.
    pub fn pid(&self) -> Option<u32> {
        self.guard.as_ref().map(Guard::pid)
    }

    /// CPU time so far: of the server's process tree, and of its database's.
    pub fn cpu(&self) -> CpuTime {
        let server = self.guard.as_ref().map(|g| process::cpu(g.pid()));
        CpuTime {
            server: server.unwrap_or_default(),
            database: self
                .prepared
                .database_pid
                .map(process::cpu)
                .unwrap_or_default(),
        }
    }

    /// Resident memory of the server's process tree, in KiB.
    pub fn resident_kib(&self) -> u64 {
        self.guard
            .as_ref()
            .map(|g| process::resident_kib(g.pid()))
            .unwrap_or_default()
    }

    /// Fails if the server has exited.
    pub fn check(&mut self) -> Result<()> {
        let Some(guard) = &mut self.guard else {
            bail!("{} is not running", self.kind.name())
        };
        guard
            .check()
            .with_context(|| log_tail(&self.directory.join("output.log")))
    }

    /// The value of a gauge without labels in Eider's metrics.
    pub async fn gauge(&self, name: &str) -> Result<u64> {
        let listener = (Ipv4Addr::LOCALHOST, self.ports.http).into();
        let (metrics, start) = (http_get(listener, "/metrics").await?, format!("{name} "));
        let value = metrics.lines().find_map(|line| line.strip_prefix(&start));
        let value = value.with_context(|| format!("no metric {name}"))?;
        Ok(value.trim().parse()?)
    }

    /// The sum and count of a histogram in Eider's metrics.
    pub async fn histogram(&self, name: &str) -> Option<(f64, f64)> {
        if self.kind != Kind::Eider {
            return None;
        }
        let listener = (Ipv4Addr::LOCALHOST, self.ports.http).into();
        let metrics = http_get(listener, "/metrics").await.ok()?;
        histogram(&metrics, name)
    }
}

/// Parses the sum and count of a histogram.
fn histogram(metrics: &str, name: &str) -> Option<(f64, f64)> {
    let value = |suffix: &str| {
        let start = format!("{name}_{suffix} ");
        let mut lines = metrics.lines();
        let value = lines.find_map(|line| line.strip_prefix(&start))?;
        value.trim().parse::<f64>().ok()
    };
    Some((value("sum")?, value("count")?))
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(mut guard) = self.guard.take() {
            // Its data is no longer needed, so a short timeout is enough.
            guard.stop(Duration::from_secs(3));
        }
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}

fn check_timeout(begun: Instant, timeout: Duration) -> Result<()> {
    anyhow::ensure!(begun.elapsed() < timeout, "not ready within {timeout:?}");
    Ok(())
}

/// Whether a stream header is answered with features.
async fn answers_stream_header(Endpoint { address, host, .. }: &Endpoint) -> bool {
    let probe = async {
        let mut tcp = TcpStream::connect(address).await?;
        let header = format!(
            "<?xml version='1.0'?><stream:stream to='{host}' version='1.0' xmlns='jabber:client' \
             xmlns:stream='http://etherx.jabber.org/streams'>"
        );
        tcp.write_all(header.as_bytes()).await?;
        let (mut received, mut buffer) = (Vec::new(), [0; 2048]);
        while !super::scanner::contains(&received, "<starttls") {
            match tcp.read(&mut buffer).await? {
                0 => bail!("closed"),
                n => received.extend_from_slice(&buffer[..n]),
            }
        }
        anyhow::Ok(())
    };
    tokio::time::timeout(Duration::from_secs(2), probe)
        .await
        .is_ok_and(|r| r.is_ok())
}

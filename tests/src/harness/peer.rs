//! A cluster member without an XMPP server. It publishes the member record that a test gives it.
//!
//! A *member record* is the entry in the cluster's Raft store in which a member describes itself to the others.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use eider_storage::Run;
use raft_store::clock::SystemClock;
use raft_store::discovery::{Discovery, Fixed};
use raft_store::disk::FileDisk;
use raft_store::founding::Alone;
use raft_store::random::SystemRandom;
use raft_store::spawner::Threads;
use raft_store::tasks::Tasks;
use raft_store::transport::{JoinSecret, TcpParts, TcpSettings, TcpTransport};
use raft_store::{Expect, Parts, Settings, Store};
use tokio::time::Instant;

use super::temporary_directory;

/// How long a step of joining may take, on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A cluster member without a server, whose record a test controls.
pub struct Peer {
    store: Store,
    directory: PathBuf,
    /// Its cluster port.
    pub address: SocketAddr,
    /// Its member id.
    pub id: u64,
    /// The identity under which it would write to the database.
    pub run: Run,
}

impl Peer {
    /// Joins the cluster of the member at this address, or founds one if there is none.
    pub async fn start(member: Option<SocketAddr>, secret: &str) -> Result<Peer> {
        let directory = temporary_directory()?;
        let disk = Arc::new(FileDisk::open(&directory)?);
        let tcp = TcpSettings {
            listen: (Ipv4Addr::LOCALHOST, 0).into(),
            dir: "member".into(),
            secrets: vec![JoinSecret::parse(secret)?],
        };
        let parts = TcpParts {
            disk: disk.clone(),
            random: Arc::new(SystemRandom),
            clock: Arc::new(SystemClock),
            wall: Arc::new(SystemClock),
            tasks: Tasks::system(),
        };
        let port = TcpTransport::bind(tcp, parts).await?;
        let mut settings = Settings::new("member");
        settings.may_found = member.is_none();
        let (address, id) = (port.local_address(), port.member().0);
        settings.info.addresses = vec![address.to_string()];
        let fixed: Box<dyn Discovery> =
            Box::new(Fixed(member.iter().map(ToString::to_string).collect()));
        let parts = Parts {
            founding: Arc::new(Alone::new(disk.clone(), "member")),
            disk,
            random: Arc::new(SystemRandom),
            clock: Arc::new(SystemClock),
            transport: Arc::new(port),
            discovery: Arc::new([fixed]),
            spawner: Arc::new(Threads),
            tasks: Tasks::system(),
        };
        let (store, _) = raft_store::open(settings, parts).await?;
        // An incarnation is the number that identifies one run of a member in the Raft store.
        let incarnation = store.ready(Instant::now() + TIMEOUT).await?.0;
        let cluster = store.founding_status().cluster.context("no cluster")?.0;
        let run = Run {
            cluster,
            incarnation,
        };
        Ok(Peer {
            store,
            directory,
            address,
            id,
            run,
        })
    }

    /// Publishes its member record.
    pub async fn publish(&self, record: &'static str) -> Result<()> {
        let own = self.store.status()?;
        // Member records are stored under `m/MEMBER_ID`.
        let (key, deadline) = (format!("m/{}", own.member), Instant::now() + TIMEOUT);
        self.store
            .put_if(
                key.as_bytes(),
                record.into(),
                Expect::Any,
                own.incarnation,
                deadline,
            )
            .await?;
        Ok(())
    }

    /// Stops without notifying the other members.
    pub async fn end(self) {
        self.store.shutdown().await;
        // Best effort: the system clears its temporary directory.
        let _ = std::fs::remove_dir_all(self.directory);
    }
}

//! A member without a server: it has its place in a cluster, and says on its link what a test wants it to say.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use raft_store::clock::SystemClock;
use raft_store::discovery::{Discovery, Fixed};
use raft_store::disk::FileDisk;
use raft_store::founding::Alone;
use raft_store::gate::Tasks;
use raft_store::random::SystemRandom;
use raft_store::spawner::Threads;
use raft_store::transport::{JoinSecret, TcpParts, TcpSettings, TcpTransport};
use raft_store::{Channel, Parts, Settings, Store};
use tokio::time::Instant;

use super::temporary_directory;

/// How long a step of joining may take, on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);

/// A cluster member without a server, whose messages a test controls.
pub struct Peer {
    store: Store,
    directory: PathBuf,
}

impl Peer {
    /// Joins the cluster of the member that has its port there.
    pub async fn join(member: SocketAddr, secret: &str) -> Result<Peer> {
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
        settings.may_found = false;
        settings.info.addresses = vec![port.local_address().to_string()];
        let fixed: Box<dyn Discovery> = Box::new(Fixed(vec![member.to_string()]));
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
        store.ready(Instant::now() + PATIENCE).await?;
        Ok(Peer { store, directory })
    }

    /// The link to the only other member.
    pub async fn link(&self) -> Result<Channel> {
        let mut peers = self.store.peers();
        loop {
            let found = tokio::time::timeout(PATIENCE, peers.next()).await?;
            if let raft_store::Peer::Up { member, .. } = found.context("the store has ended")? {
                let deadline = Instant::now() + PATIENCE;
                return Ok(self.store.channel("wires", member, deadline).await?);
            }
        }
    }

    /// Leaves without a word.
    pub async fn end(self) {
        self.store.shutdown().await;
        // Left behind at worst: the system clears its temporary directory.
        let _ = std::fs::remove_dir_all(self.directory);
    }
}

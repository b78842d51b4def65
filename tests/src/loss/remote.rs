//! The loss test with federation: most receivers and one sender are on a remote server.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use eider_storage::{Config, SqliteConfig, Storage};
use raft_store::random::{Random as _, Seeded};
use tokio::task::block_in_place;
use tokio::time::sleep;

use super::Fault;
use super::backend::Backend;
use super::channel::Endpoints;
use super::crowd;
use super::hooks::Hooks;
use super::run::Options;
use super::verdict::{Observations, Verdict, verdict};
use crate::harness::{Kind, Relay, Server, free_port};
use crate::load::client::localpart;
use crate::load::scram::PASSWORD;
use crate::load::server::HOST;

/// The remote server's domain.
pub const REMOTE_DOMAIN: &str = "far.example";
/// The faults of the remote server and the link to it.
pub const FAULTS: [Fault; 2] = [Fault::RemoteServerKilled, Fault::RemoteLinkCut];

/// The remote server, and the relays between it and the server under test.
pub struct Remote {
    server: Server,
    /// The relay ports to which the local and the remote server connect, in that order.
    ports: [u16; 2],
    relays: Vec<Relay>,
}

/// The configuration for reaching `domain` at `port`. Neither server trusts the other's certificate.
fn reaching(domain: &str, port: u16) -> String {
    format!(
        "[federation]\nretry_seconds = 1\nretry_max_seconds = 1\n\
         strangers_per_domain = 100000000\nstrangers_per_account = 100000000\n\
         domains = [{{ name = '{domain}', address = '127.0.0.1', port = {port} }}]\n\
         rules = [{{ authentication = 'unproven-dialback' }}]\n"
    )
}

impl Remote {
    /// Starts the remote server with its accounts, if the options ask for it. It is not reachable yet.
    pub async fn start(options: &Options) -> Result<Option<Self>> {
        if !options.remote {
            return Ok(None);
        }
        let ports = [free_port()?, free_port()?];
        let config = super::members::config(options, REMOTE_DOMAIN) + &reaching(HOST, ports[1]);
        let server = block_in_place(|| Server::start(Kind::Eider, &config))?;
        let accounts = (0..crowd::accounts(options)).filter(|account| crowd::is_remote(*account));
        let accounts: Vec<String> = accounts.map(localpart).collect();
        server.add_accounts(&accounts, PASSWORD).await?;
        Ok(Some(Self {
            server,
            ports,
            relays: Vec::new(),
        }))
    }

    /// The configuration for the server under test.
    pub fn config(&self) -> String {
        reaching(REMOTE_DOMAIN, self.ports[0])
    }

    /// Connects the servers, and adds the remote accounts to `endpoints`. `local_addresses` are the local s2s listeners.
    pub async fn connect(
        &mut self,
        local_addresses: Vec<SocketAddr>,
        endpoints: Endpoints,
    ) -> Result<Endpoints> {
        let remote_addresses = Vec::from_iter(self.server.server_address());
        for (port, targets) in self
            .ports
            .into_iter()
            .zip([remote_addresses, local_addresses])
        {
            self.relays.push(Relay::start(port, targets).await?);
        }
        Ok(endpoints.with_remote(
            REMOTE_DOMAIN,
            (self.server.address, self.server.port).into(),
        ))
    }

    /// Injects one of [`FAULTS`], `times` times.
    pub async fn inject(&self, fault: Fault, times: u32, random: &Seeded) -> Result<u32> {
        for time in 0..times {
            // Every second fault hits during the recovery from the previous one.
            let pause = match time % 2 {
                0 => 1_200 + random.below(1_200),
                _ => 100 + random.below(1_000),
            };
            sleep(Duration::from_millis(pause)).await;
            if fault == Fault::RemoteServerKilled {
                self.server.kill();
                block_in_place(|| self.server.run())?;
            } else {
                self.relays.iter().for_each(|relay| relay.cut(true));
                sleep(Duration::from_millis(100 + random.below(1_000))).await;
                self.relays.iter().for_each(|relay| relay.cut(false));
            }
        }
        Ok(times)
    }
}

/// Compares the observations with what both servers have stored. This stops the remote server.
pub async fn judge(
    observations: &Observations,
    storage: Arc<dyn Storage>,
    remote: Option<Remote>,
    hooks: Option<Hooks>,
    backend: Option<Backend>,
) -> Result<Verdict> {
    let mut remote_storage = None;
    if let Some(Remote { server, .. }) = &remote {
        server.kill();
        let file = server.directory.join("data/eider.sqlite");
        remote_storage = Some(eider_storage::open(&Config::Sqlite(SqliteConfig::new(file))).await?);
    }
    let mut verdict = verdict(observations, storage.as_ref(), remote_storage.as_deref()).await;
    if let (Some(hooks), Ok(verdict)) = (hooks, &mut verdict) {
        hooks.judge(verdict, observations, storage.as_ref()).await?;
    }
    if let (Some(backend), Ok(verdict)) = (backend, &mut verdict) {
        backend.judge(verdict, storage.as_ref()).await?;
    }
    for storage in remote_storage.into_iter().chain([storage]) {
        storage.close().await;
    }
    verdict
}

//! One Eider server or a cluster, whose PostgreSQL is behind a proxy that can delay it.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use tokio::task::block_in_place;

use super::{HOST, Kind, Plan, Rosters, Site, members};
use crate::harness::postgres::Postgres;
use crate::harness::{self, Cluster, DelayProxy, Server};
use crate::load::app::CONTACTS;
use crate::load::client::Clients;
use crate::load::connection::Endpoint;
use crate::load::postgres::{SETTINGS, query_number};
use crate::load::transport::TransportKind;

/// A few accounts on a few addresses stand for many.
const CONFIG: &str = "login.logins_per_account_per_minute = 0\nlimits.sessions_per_address = 0\n";

/// Running servers. Dropping this value stops them.
pub struct Distant {
    _cluster: Option<Cluster>,
    pub servers: Vec<Arc<Server>>,
    /// For connecting to each server.
    clients: Vec<Clients>,
    pub proxy: DelayProxy,
    /// The database's address without the proxy.
    dsn: String,
    _database: Arc<Postgres>,
}

impl Distant {
    /// Starts `count` servers with so many accounts, whose rosters are those that [`crate::load::app`] expects.
    pub async fn start(
        site: &Site,
        kind: Kind,
        count: u8,
        accounts: u32,
        options: &str,
    ) -> Result<Self> {
        ensure!(!kind.is_rival(), "this scenario measures only Eider");
        let binary = match kind {
            Kind::Other => &site.other,
            _ => &site.eider,
        };

        let database = Arc::new(block_in_place(|| Postgres::start(&SETTINGS))?);
        let mut cluster: Option<Cluster> = None;
        if count > 1 {
            cluster = Some(Cluster::plan(database.clone(), count, CONFIG)?);
        }
        let servers = match &cluster {
            Some(cluster) => cluster.members.clone(),
            None => vec![Arc::new(Server::plan(harness::Kind::Eider, CONFIG)?)],
        };
        let dsn = match &cluster {
            Some(cluster) => cluster.dsn.clone(),
            None => database.database("eider")?,
        };

        let plan = Plan {
            rosters: Rosters::Groups(CONTACTS),
            ..Plan::accounts(accounts)
        };
        members::fill(&dsn, &plan).await?;

        let proxy = DelayProxy::start(database.port)?;
        let delayed = dsn.replace(
            &format!(":{}/", database.port),
            &format!(":{}/", proxy.port),
        );
        let storage = format!("{options}\n[storage]\nengine = 'postgres'\ndsn = '{delayed}'");
        for server in &servers {
            server.use_binary(binary);
            server.change_config(&storage)?;
        }

        block_in_place(|| match &cluster {
            Some(cluster) => run_members(cluster),
            None => servers[0].run(),
        })?;

        Ok(Self {
            _cluster: cluster,
            clients: servers.iter().map(|one| clients_of(site, one)).collect(),
            servers,
            proxy,
            dsn,
            _database: database,
        })
    }

    /// Assigns numbered clients to the servers in turn, as a load balancer does.
    pub fn clients(&self, number: u32) -> &Clients {
        &self.clients[number as usize % self.clients.len()]
    }

    /// The sum of a gauge over all labels and servers, or `None` if the binary does not have it.
    pub async fn gauge(&self, name: &str) -> Result<Option<f64>> {
        let mut sum: Option<f64> = None;

        for server in &self.servers {
            let metrics = server.metrics().await?;
            for line in metrics.lines() {
                if line.split(['{', ' ']).next() == Some(name) {
                    let (_, value) = line.rsplit_once(' ').context("no value")?;
                    sum = Some(sum.unwrap_or(0.0) + value.parse::<f64>()?);
                }
            }
        }

        Ok(sum)
    }

    /// The servers' connections as PostgreSQL sees them, including those that a server has abandoned.
    pub async fn backends(&self) -> Result<i64> {
        let sql = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()";
        query_number(&self.dsn, sql).await
    }

    /// How often members have exited to restart, for example after losing their lease.
    pub fn self_exits(&self) -> u32 {
        self.servers.iter().map(|one| one.restart_exits()).sum()
    }
}

fn run_members(cluster: &Cluster) -> Result<()> {
    let all: Vec<usize> = (0..cluster.members.len()).collect();
    cluster.run(&all)?;
    cluster.wait_until_fault_tolerant()?;
    cluster.await_keeper()?;
    cluster.await_balanced()?;

    Ok(())
}

fn clients_of(site: &Site, server: &Server) -> Clients {
    let endpoint = Endpoint {
        address: (server.address, server.direct_port).into(),
        host: HOST.to_owned(),
        transport_kind: TransportKind::DirectTls,
        tls: site.tls.clone(),
    };

    Clients {
        endpoint,
        keys: site.keys.clone(),
    }
}

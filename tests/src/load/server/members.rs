//! Members of a cluster under load, on one PostgreSQL with durable commits.
//!
//! The `Site` has the directory and the keys that all measurements share, and a `Plan` describes the host and the accounts that
//! one of them needs. `Cluster::plan` prepares the members without starting them, so that the accounts can first be written
//! straight into the database.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use eider_storage::{Config, PostgresConfig, StoredHostState};
use tokio::task::block_in_place;

use super::{HOST, Plan, Site, eider, histogram};
use crate::harness::Cluster;
use crate::harness::postgres::Postgres;
use crate::load::client::Clients;
use crate::load::connection::Endpoint;
use crate::load::postgres::SETTINGS;
use crate::load::process;
use crate::load::receivers::Receivers;
use crate::load::stats::CpuTime;
use crate::load::transport::TransportKind;

/// Three members tolerate one failure.
const MEMBERS: u8 = 3;

/// The overrides for the harness's configuration. `options` belong to the section `cluster`.
fn configuration(plan: &Plan, options: &str) -> String {
    let host = eider::host(plan);
    format!("{host}[login]\nlogins_per_account_per_minute = 0\n[cluster]\n{options}\n")
}

/// Creates the accounts of `plan` before the members start.
pub(super) async fn fill(dsn: &str, plan: &Plan) -> Result<()> {
    let mut config = PostgresConfig::new(dsn);
    config.synchronous_commit = Some("off".to_owned());
    let storage = eider_storage::open(&Config::Postgres(config)).await?;
    eider::fill(storage.clone(), plan).await?;
    storage.close().await;
    Ok(())
}

/// The members of a cluster under load, and their database.
pub struct Members {
    pub cluster: Cluster,
    /// The index of the first keeper.
    keeper: usize,
    clients: Clients,
}

impl Members {
    /// Prepares `count` members of this binary, and starts their PostgreSQL with these additional settings.
    pub fn prepare(
        site: &Site,
        plan: &Plan,
        binary: &Path,
        count: u8,
        settings: &[&str],
    ) -> Result<Cluster> {
        let settings = [&SETTINGS[..], settings].concat();
        let cluster = block_in_place(|| {
            let database = Arc::new(Postgres::start(&settings)?);
            // Flush all new files now, or the kernel would write them during a measurement.
            rustix::fs::syncfs(std::fs::File::open(&site.directory)?)?;
            Cluster::plan(database, count, &configuration(plan, ""))
        })?;
        for member in &cluster.members {
            member.use_binary(binary);
        }
        Ok(cluster)
    }

    /// Starts `count` members, each with its share of the accounts. With `mirrors`, each resumable session is copied to the
    /// member that would take it over.
    pub async fn start_balanced(
        site: &Site,
        plan: &Plan,
        count: u8,
        mirrors: bool,
    ) -> Result<Self> {
        let config = configuration(plan, &format!("mirrors = {mirrors}"));
        let cluster = block_in_place(|| {
            let database = Arc::new(Postgres::start(&["max_connections=300"])?);
            Cluster::plan(database, count, &config)
        })?;
        fill(&cluster.dsn, plan).await?;
        Self::run_spread(site, cluster, count)
    }

    /// Starts three members of this binary with the default options, on a PostgreSQL with the same settings as for the servers
    /// that Eider is compared with. The binary creates its own schema, so there are no accounts yet.
    pub fn of_binary(site: &Site, plan: &Plan, binary: &Path) -> Result<Self> {
        let cluster = Self::prepare(site, plan, binary, MEMBERS, &[])?;
        Self::run_spread(site, cluster, MEMBERS)
    }

    /// Like [`Self::of_binary`], with the accounts of `plan`, and optionally a webhook and a push app server. The binary must be
    /// able to use this version's schema.
    pub async fn with_accounts(
        site: &Site,
        plan: &Plan,
        binary: &Path,
        receivers: Option<&Receivers>,
        is_spread: bool,
    ) -> Result<Self> {
        let cluster = Self::prepare(site, plan, binary, MEMBERS, &[])?;
        if let Some(receivers) = receivers {
            for member in &cluster.members {
                member.change_config(&receivers.sections(member.address))?;
            }
        }
        fill(&cluster.dsn, plan).await?;
        if is_spread {
            return Self::run_spread(site, cluster, MEMBERS);
        }
        for member in &cluster.members {
            member.change_config("cluster.spread = false")?;
        }
        Self::run(site, cluster, MEMBERS)
    }

    /// Starts three members with the default options and these stored hosts. Each has `options` and the accounts of `plan`.
    pub async fn with_hosts(
        site: &Site,
        plan: &Plan,
        hosts: &[&'static str],
        options: &str,
    ) -> Result<Self> {
        let cluster = block_in_place(|| {
            let database = Arc::new(Postgres::start(&SETTINGS)?);
            Cluster::plan(database, MEMBERS, &configuration(plan, ""))
        })?;
        let mut config = PostgresConfig::new(&cluster.dsn);
        config.synchronous_commit = Some("off".to_owned());
        let storage = eider_storage::open(&Config::Postgres(config)).await?;
        for &host in hosts {
            // `host_put` needs the current version of the host list, and a new one to replace it. The host's name serves as the
            // new one.
            let version = storage.host_list(1).await?.version;
            let row = Some((StoredHostState::Served, options));
            let is_stored = storage.host_put(host, row, (&version, host.as_bytes()));
            anyhow::ensure!(is_stored.await?, "{host} was not stored");
            eider::fill(storage.clone(), &Plan { host, ..*plan }).await?;
        }
        storage.close().await;
        Self::run_spread(site, cluster, MEMBERS)
    }

    /// For each member, the numbers below `count` of the accounts whose home it is. The accounts need not exist.
    pub async fn accounts_by_home(&self, count: u32) -> Result<Vec<Vec<u32>>> {
        let names: Vec<_> = (0..count)
            .map(|account| self.clients.jid(account))
            .collect();
        let mut by_home = vec![Vec::new(); self.cluster.running().len()];
        for (account, home) in (0..count).zip(self.homes_of(&names).await?) {
            by_home[home].push(account);
        }
        Ok(by_home)
    }

    /// Which member is the home of each of these names.
    pub async fn homes_of(&self, names: &[String]) -> Result<Vec<usize>> {
        let mut ids = Vec::new();
        for member in self.cluster.running() {
            ids.push(self.cluster.status(member).await?["member"].clone());
        }
        let mut homes = Vec::new();
        for chunk in names.chunks(500) {
            for home in self.cluster.homes_of(chunk).await? {
                homes.push(ids.iter().position(|id| *id == *home).context("no home")?);
            }
        }
        Ok(homes)
    }

    /// Starts the first `running` members, and waits until the slots are spread evenly over them.
    pub fn run_spread(site: &Site, cluster: Cluster, running: u8) -> Result<Self> {
        let members = Self::run(site, cluster, running)?;
        block_in_place(|| members.cluster.await_balanced())?;
        Ok(members)
    }

    /// Starts the first `running` members, and waits until they are fault tolerant and agree on the keeper.
    fn run(site: &Site, cluster: Cluster, running: u8) -> Result<Self> {
        let keeper = block_in_place(|| {
            cluster.run(&(0..running.into()).collect::<Vec<_>>())?;
            cluster.wait_until_fault_tolerant()?;
            cluster.await_keeper()
        })?;
        let first = &cluster.members[0];
        let endpoint = Endpoint {
            address: (first.address, first.port).into(),
            host: HOST.to_owned(),
            transport_kind: TransportKind::StartTls,
            tls: site.tls.clone(),
        };
        Ok(Self {
            cluster,
            keeper,
            clients: Clients {
                endpoint,
                keys: site.keys.clone(),
            },
        })
    }

    /// Clients that connect to this member, whichever is their home.
    pub fn clients_at(&self, member: usize) -> Clients {
        let mut clients = self.clients.clone();
        let member = &self.cluster.members[member];
        clients.endpoint.address = (member.address, member.port).into();
        clients
    }

    /// How often members have exited to restart, for example after losing their lease.
    pub fn self_exits(&self) -> u32 {
        let members = self.cluster.members.iter();
        members.map(|member| member.restart_exits()).sum()
    }

    /// The process IDs of the running members.
    pub fn processes(&self) -> impl Iterator<Item = u32> {
        let members = self.cluster.members.iter();
        members.filter_map(|member| member.process_id())
    }

    /// CPU time so far: of the members that run, and of their database.
    pub fn cpu(&self) -> CpuTime {
        let database = self.cluster.database.process_id();
        CpuTime {
            server: self.processes().map(process::cpu).sum(),
            database: database.map(process::cpu).unwrap_or_default(),
        }
    }

    /// Resident memory of the members that run, in KiB.
    pub fn resident_kib(&self) -> u64 {
        self.processes().map(process::resident_kib).sum()
    }

    /// The sum and count of a histogram in the first keeper's metrics.
    pub async fn histogram(&self, name: &str) -> Option<(f64, f64)> {
        let metrics = self.cluster.members[self.keeper].metrics().await.ok()?;
        histogram(&metrics, name)
    }
}

//! The town's cluster of Eider or ejabberd, and what it costs.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use eider_storage::Timestamp;
use tokio::time::sleep;

use super::statements::{self, Statements, Statistics};
use super::steps::Step;
use super::{TownOptions, seed};
use crate::load::postgres::Postgres;
use crate::load::report::Row;
use crate::load::scenario::talk::schedule::Population;
use crate::load::server::{Archive, Engine, Kind, Members, Nodes, Plan, Site};
use crate::load::stats::CpuTime;

/// The servers have worked off their backlog when each uses less than this, with its part of the database.
const QUIET_CORES: f64 = 0.1;
const QUIET_SECONDS_MAX: u32 = 30;

enum Running {
    Eider(Box<Members>),
    /// The site owns the nodes' PostgreSQL.
    Ejabberd {
        nodes: Nodes,
        _site: Box<Site>,
    },
}

/// Dropping this value stops the servers and their database.
pub struct Servers {
    statistics: Statistics,
    running: Running,
    /// The URL of the servers' database.
    pub database_url: String,
}

/// The beginning of a measurement.
pub struct Mark {
    at: Instant,
    cpu: CpuTime,
}

/// The CPU time and statements that the servers have used since a [`Mark`].
pub struct Cost {
    pub seconds: f64,
    server_seconds: f64,
    database_seconds: f64,
    pub statements: Statements,
}

impl Cost {
    pub fn cores(&self) -> f64 {
        (self.server_seconds + self.database_seconds) / self.seconds
    }

    /// Fills in the CPU time per operation, and the rate.
    pub fn per(&self, operations: f64, row: Row) -> Row {
        Row {
            server_us: Some(self.server_seconds * 1e6 / operations),
            database_us: Some(self.database_seconds * 1e6 / operations),
            per_second: Some(operations / self.seconds),
            ..row
        }
    }

    /// Subtracts what the background would have cost in the same time.
    pub fn subtract(&mut self, background: &Self) {
        let scale = self.seconds / background.seconds;
        self.server_seconds -= scale * background.server_seconds;
        self.database_seconds -= scale * background.database_seconds;
        self.statements.subtract(&background.statements, scale);
    }
}

impl Servers {
    /// Starts servers that already have the people, and their history up to `now`.
    pub async fn start(
        site: &Site,
        kind: Kind,
        options: &TownOptions,
        population: Population,
        now: Timestamp,
    ) -> Result<Self> {
        let plan = Plan {
            rosters: population.rosters,
            archive: Archive::On,
            engine: Engine::Postgres,
            ..Plan::accounts(population.people)
        };
        let additions = options.town_steps.iter().filter(|step| **step == Step::Add);
        let planned = u8::try_from(usize::from(options.town_members) + additions.count())?;
        let connections = format!("max_connections={}", 100 + 20 * u32::from(planned));
        let mut settings: Vec<&str> = statements::SETTINGS.to_vec();
        settings.push(&connections);

        let (running, url, database_url) = match kind {
            Kind::Prosody => bail!("Prosody has no clustering"),
            Kind::Ejabberd => {
                let postgres = Postgres::start_with(&site.directory, &settings).await?;
                let url = postgres.url("postgres");
                let archive = postgres.url(kind.name());
                let site = Box::new(site.with_postgres(postgres));
                let nodes = Nodes::start(&site, &plan, options.town_members).await?;
                seed::ejabberd(&archive, population, now).await?;
                (Running::Ejabberd { nodes, _site: site }, url, archive)
            }
            Kind::Eider | Kind::Other => {
                let binary = match kind {
                    Kind::Other => &site.other,
                    _ => &site.eider,
                };
                let cluster = Members::prepare(site, &plan, binary, planned, &settings)?;
                let url = cluster.database.url("postgres");
                seed::eider(&cluster.dsn, population, now).await?;
                let dsn = cluster.dsn.clone();
                let members = Members::run_spread(site, cluster, options.town_members)?;
                (Running::Eider(Box::new(members)), url, dsn)
            }
        };
        Ok(Self {
            statistics: Statistics::connect(&url).await?,
            running,
            database_url,
        })
    }

    /// The members, if this is a cluster of Eider.
    pub fn members(&self) -> Option<&Members> {
        match &self.running {
            Running::Eider(members) => Some(members),
            Running::Ejabberd { .. } => None,
        }
    }

    /// The address of each server for clients, including those that have not been added yet.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        match &self.running {
            Running::Eider(members) => {
                let all = 0..members.cluster.members.len();
                all.map(|member| members.clients_at(member).endpoint.address)
                    .collect()
            }
            Running::Ejabberd { nodes, .. } => {
                let all = nodes.servers.iter();
                all.map(|node| node.clients().endpoint.address).collect()
            }
        }
    }

    /// How often a server has exited by itself.
    pub fn exits(&mut self) -> u32 {
        match &mut self.running {
            Running::Eider(members) => {
                let all = members.cluster.members.iter();
                let crashed = all.filter(|member| member.has_ended().unwrap_or(false));
                members.self_exits() + crashed.count() as u32
            }
            Running::Ejabberd { nodes, .. } => {
                let all = nodes.servers.iter_mut();
                all.map(|node| u32::from(node.has_ended())).sum()
            }
        }
    }

    fn cpu(&self) -> CpuTime {
        match &self.running {
            Running::Eider(members) => members.cpu(),
            Running::Ejabberd { nodes, .. } => nodes.cpu(),
        }
    }

    /// The resident memory of the servers, without their database.
    pub fn resident_kib(&self) -> u64 {
        match &self.running {
            Running::Eider(members) => members.resident_kib(),
            Running::Ejabberd { nodes, .. } => {
                nodes.servers.iter().map(|node| node.resident_kib()).sum()
            }
        }
    }

    pub async fn mark(&mut self) -> Result<Mark> {
        self.statistics.reset().await?;
        Ok(Mark {
            at: Instant::now(),
            cpu: self.cpu(),
        })
    }

    /// The CPU time is only meaningful if the same processes have run since the mark.
    pub async fn cost_since(&mut self, mark: Mark) -> Result<Cost> {
        let cpu = self.cpu();
        Ok(Cost {
            seconds: mark.at.elapsed().as_secs_f64(),
            server_seconds: cpu.server.saturating_sub(mark.cpu.server).as_secs_f64(),
            database_seconds: cpu.database.saturating_sub(mark.cpu.database).as_secs_f64(),
            statements: self.statistics.read().await?,
        })
    }

    pub async fn cost_of_next(&mut self, time: Duration) -> Result<Cost> {
        let mark = self.mark().await?;
        sleep(time).await;
        self.cost_since(mark).await
    }

    /// Waits until `count` servers have finished the work that their start or the logins have left.
    pub async fn await_quiet(&mut self, count: u8) -> Result<()> {
        for _ in 0..QUIET_SECONDS_MAX {
            let cores = self.cost_of_next(Duration::from_secs(1)).await?.cores();
            if cores < QUIET_CORES * f64::from(count) {
                return Ok(());
            }
        }
        eprintln!("town: the servers are still busy after {QUIET_SECONDS_MAX} seconds");
        Ok(())
    }
}

//! A service with a history and the features that operators enable: push, a webhook, retention and a running backup.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use sqlx::{Connection as _, PgConnection};
use tokio::task::block_in_place;

use super::actions::Group;
use super::history::History;
use crate::harness::postgres::Postgres;
use crate::harness::{Cluster, Kind, Server};
use crate::load::client::Clients;
use crate::load::postgres::query_number;
use crate::load::process;
use crate::load::receivers::Receivers;
use crate::load::scenario::setup::{clients_of, open_storage, use_postgres};
use crate::load::server::{HOST, Nodes, Site};
use crate::load::stats::CpuTime;

/// How Eider is deployed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Setup {
    /// One server with SQLite.
    Sqlite,
    /// One server with PostgreSQL.
    Postgres,
    /// Three members.
    Cluster,
}

/// The snapshot that a backup would hold.
#[expect(dead_code, reason = "the connections only have to stay open")]
enum Snapshot {
    Sqlite(rusqlite::Connection),
    Postgres(PgConnection),
}

impl Snapshot {
    async fn of_postgres(url: &str) -> Result<Snapshot> {
        query_number(url, "VACUUM ANALYZE").await?;
        let mut connection = PgConnection::connect(url).await?;
        sqlx::raw_sql("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
            .execute(&mut connection)
            .await?;
        Ok(Snapshot::Postgres(connection))
    }
}

/// Eider or ejabberd with a history. Dropping it stops everything.
pub struct Service {
    pub history: History,
    /// Eider's processes; none for ejabberd.
    pub servers: Vec<Arc<Server>>,
    cluster: Option<Cluster>,
    nodes: Option<Nodes>,
    /// Eider's PostgreSQL, and the URL of its database.
    pub database: Option<(Arc<Postgres>, String)>,
    /// The webhook and the app server, which only Eider calls.
    pub receivers: Receivers,
    /// For connecting to each member.
    clients: Vec<Clients>,
    snapshot: Option<Snapshot>,
}

fn configuration() -> String {
    format!(
        "hosts = [{{ name = '{HOST}', registration = true, rooms.changes_per_minute = 100000 }}]
         login.logins_per_account_per_minute = 0
         archive.retention_days = 3650
         spam = {{ messages_per_stranger = 1000000, new_messages_per_stranger = 1 }}"
    )
}

impl Service {
    async fn new(history: History) -> Result<Service> {
        Ok(Service {
            history,
            servers: Vec::new(),
            cluster: None,
            nodes: None,
            database: None,
            receivers: Receivers::start().await?,
            clients: Vec::new(),
            snapshot: None,
        })
    }

    /// Starts Eider. `options` are added to its configuration, and `settings` are those of its PostgreSQL. `binary`
    /// replaces the one under test.
    pub async fn eider(
        setup: Setup,
        history: History,
        options: &str,
        settings: &[&str],
        binary: Option<&Path>,
    ) -> Result<Service> {
        let mut service = Service::new(history).await?;
        block_in_place(|| service.prepare_servers(setup, &configuration(), settings))?;
        service.fill().await?;
        for server in &service.servers {
            if let Some(binary) = binary {
                server.use_binary(binary);
            }
            server.change_config(options)?;
            server.change_config(&service.receivers.sections(server.address))?;
            service.clients.push(clients_of(server)?);
        }
        let first = &service.servers[0];
        block_in_place(|| match &service.cluster {
            None => first.run(),
            Some(cluster) => {
                cluster.run(&[0, 1, 2])?;
                cluster.await_keeper()?;
                cluster.await_balanced().map(drop)
            }
        })?;
        service.receivers.connect(first.address).await?;
        service.begin_backup().await?;
        Ok(service)
    }

    /// Starts three nodes of ejabberd. They call no webhook and send no push notifications.
    pub(super) async fn ejabberd(site: &Site, history: History) -> Result<Service> {
        let mut service = Service::new(history).await?;
        let nodes = Nodes::start(site, &history.plan(), 3).await?;
        let url = site.postgres()?.url("ejabberd");
        let mut database = PgConnection::connect(&url).await?;
        history
            .fill_ejabberd(&mut database, eider_base::clock::timestamp())
            .await?;
        service.snapshot = Some(Snapshot::of_postgres(&url).await?);
        service.clients = nodes.servers.iter().map(|node| node.clients()).collect();
        service.nodes = Some(nodes);
        Ok(service)
    }

    fn prepare_servers(&mut self, setup: Setup, config: &str, settings: &[&str]) -> Result<()> {
        if setup == Setup::Cluster {
            let cluster = Cluster::plan(Arc::new(Postgres::start(settings)?), 3, config)?;
            self.servers.clone_from(&cluster.members);
            self.database = Some((cluster.database.clone(), cluster.dsn.clone()));
            self.cluster = Some(cluster);
            return Ok(());
        }
        let server = Server::plan(Kind::Eider, config)?;
        if setup == Setup::Postgres {
            let postgres = Postgres::start(settings)?;
            let url = use_postgres(&server, &postgres)?;
            self.database = Some((Arc::new(postgres), url));
        }
        self.servers.push(Arc::new(server));
        Ok(())
    }

    async fn fill(&self) -> Result<()> {
        let url = self.database.as_ref().map(|(_, url)| url.as_str());
        let storage = open_storage(&self.servers[0], url).await?;
        self.history
            .fill(&storage, eider_base::clock::timestamp())
            .await?;
        storage.close().await;
        Ok(())
    }

    async fn begin_backup(&mut self) -> Result<()> {
        let Some((_, url)) = &self.database else {
            let connection =
                rusqlite::Connection::open(self.servers[0].directory.join("data/eider.sqlite"))?;
            connection.execute_batch("BEGIN")?;
            connection.query_row("SELECT count(*) FROM meta", [], |row| row.get::<_, i64>(0))?;
            self.snapshot = Some(Snapshot::Sqlite(connection));
            return Ok(());
        };
        self.snapshot = Some(Snapshot::of_postgres(url).await?);
        // The larger the history, the longer its backup has been running, and the more deleted rows the queues have.
        let rows = self.history.messages / 2;
        let traffic = format!(
            "INSERT INTO hook_event (queue, at, size, event, subject, body)
             SELECT 'crm', 0, 400, 'e', 's', repeat('x', 400)::bytea FROM generate_series(1, {rows}); DELETE FROM hook_event;
             INSERT INTO push_due (account, device, at, summary) SELECT -n, 1, 0, '' FROM generate_series(1, {rows}) n;
             DELETE FROM push_due"
        );
        query_number(url, &traffic).await?;
        query_number(url, "VACUUM ANALYZE hook_event, push_due")
            .await
            .map(drop)
    }

    pub(super) fn end_backup(&mut self) {
        drop(self.snapshot.take());
    }

    pub(super) fn is_eider(&self) -> bool {
        self.nodes.is_none()
    }

    /// Logs in the clients of the `count` busiest groups.
    pub async fn log_in(&self, count: u32) -> Result<Vec<Group>> {
        let mut groups = Vec::new();
        for number in 0..count {
            let group = Group::log_in(&self.clients, self.history, number, self.is_eider());
            groups.push(
                tokio::time::timeout(super::TIMEOUT, group)
                    .await
                    .context("logging in")??,
            );
        }
        Ok(groups)
    }

    /// CPU time so far: of the servers, and of their database.
    pub(super) fn cpu(&self) -> CpuTime {
        if let Some(nodes) = &self.nodes {
            return nodes.cpu();
        }

        let servers = self.servers.iter().filter_map(|server| server.process_id());
        let database = self
            .database
            .as_ref()
            .and_then(|(postgres, _)| postgres.process_id());
        CpuTime {
            server: servers.map(process::cpu).sum(),
            database: database.map(process::cpu).unwrap_or_default(),
        }
    }
}

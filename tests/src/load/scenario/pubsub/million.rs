//! One item for a node with very many subscribers, of whom one in a hundred is online: first as a headline, and then stored for
//! those who are offline.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use tokio::task::block_in_place;
use tokio::time::{sleep, timeout};

use super::{CONNECTED_MAX, NODE, create_node, is_notification, publication};
use crate::load::client::{Features, login_each};
use crate::load::connection::Connection;
use crate::load::report::Row;
use crate::load::scenario::{Run, room};
use crate::load::server::{Archive, Engine, HOST, Kind, PUBSUB, Plan, Server};
use crate::load::stats::{Latencies, per_op_us};

/// Each poll opens a database connection, which counts towards the cost.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A server whose account `u0` owns the node, and whose other accounts have subscribed to it.
struct Site<'a> {
    run: &'a Run<'a>,
    server: Server,
    engine: Engine,
    subscribers: u32,
}

/// Measures both kinds of notification.
pub async fn measure(run: &Run<'_>, engine: Engine, subscribers: u32) -> Result<Vec<Row>> {
    let plan = Plan {
        engine,
        archive: Archive::DebtsOnly,
        ..Plan::accounts(1)
    };
    let server = Server::start(Kind::Eider, run.site, &plan).await?;
    let clients = server.clients();
    let mut site = Site {
        run,
        server,
        engine,
        subscribers,
    };
    let mut owner = clients.login(0, Features::ALL).await?;
    create_node(&mut owner, NODE, false).await?;
    owner.close().await?;
    site.server.stop().await?;
    site.fill().await?;
    site.server.launch().await?;

    // Subscribers are notified in the order of their addresses, so the online ones are spread over all numbers.
    let online = (subscribers / 100).min(CONNECTED_MAX);
    let accounts = (1..=online).map(|index| (clients.clone(), index * (subscribers / online)));
    let accounts = Vec::from_iter(accounts);
    let logins = login_each(&accounts, Features::ALL, room::SETUP_TIMEOUT);
    let connections = Vec::from_iter(logins.await?.into_iter().map(|(_, connection)| connection));
    let mut owner = clients.login(0, Features::ALL).await?;

    let (headline, connections) = site.publish("headline", &mut owner, connections).await?;
    owner.ask(&storing_configuration()).await?;
    let (stored, _) = site.publish("stored", &mut owner, connections).await?;
    // The rows of online subscribers are deleted when they acknowledge them.
    let (rows, offline) = (
        site.number("SELECT count(*) FROM archive").await?,
        subscribers - online,
    );
    ensure!(
        rows >= offline.into(),
        "{rows} notifications are stored for {offline} offline subscribers"
    );
    Ok(vec![headline, stored])
}

fn storing_configuration() -> String {
    format!(
        "<iq type='set' to='{PUBSUB}' id='store'><pubsub xmlns='http://jabber.org/protocol/pubsub#owner'>\
         <configure node='{NODE}'><x xmlns='jabber:x:data' type='submit'>\
         <field var='FORM_TYPE' type='hidden'><value>http://jabber.org/protocol/pubsub#node_config</value></field>\
         <field var='pubsub#notification_type'><value>normal</value></field></x></configure></pubsub></iq>"
    )
}

impl Site<'_> {
    fn sqlite(&self) -> Result<rusqlite::Connection> {
        Ok(rusqlite::Connection::open(
            self.server.directory().join("eider.sqlite"),
        )?)
    }

    async fn number(&self, sql: &str) -> Result<i64> {
        if self.engine == Engine::Sqlite {
            return Ok(self.sqlite()?.query_row(sql, [], |row| row.get(0))?);
        }
        let postgres = self.run.site.postgres()?;
        postgres.query_number_in(Kind::Eider.name(), sql).await
    }

    /// Copies the owner's account for each subscriber and subscribes them, directly in the database.
    async fn fill(&self) -> Result<()> {
        let count = self.subscribers;
        let inserts = format!(
            "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {count})
             INSERT INTO account (host, localpart, created_at, credentials)
             SELECT host, 'u' || i, created_at, credentials FROM (SELECT * FROM account LIMIT 1) a, n;
             INSERT INTO archive_owner (owner) SELECT id FROM account WHERE localpart <> 'u0';
             INSERT INTO pubsub_subscription (node, jid, subid, state, options)
             SELECT n.id, a.localpart || '@{HOST}', '1', 'subscribed', substr(n.config, 1, 0)
             FROM pubsub_node n, account a WHERE n.node = '{NODE}' AND a.localpart <> 'u0'"
        );
        if self.engine == Engine::Sqlite {
            let sql = format!(
                "PRAGMA synchronous = OFF; PRAGMA cache_size = -400000; BEGIN; {inserts}; COMMIT"
            );
            return block_in_place(|| Ok(self.sqlite()?.execute_batch(&sql)?));
        }

        // This skips the triggers and the checks of foreign keys, which would take most of the time.
        let inserts = format!(
            "SET session_replication_role = replica; {inserts};
             INSERT INTO pubsub_size (node, subscriptions) SELECT id, {count} FROM pubsub_node WHERE node = '{NODE}'
             ON CONFLICT (node) DO UPDATE SET subscriptions = excluded.subscriptions"
        );
        let vacuum = "VACUUM ANALYZE account, archive_owner, pubsub_subscription";
        for sql in [inserts.as_str(), vacuum, "CHECKPOINT"] {
            self.number(sql).await?;
        }
        Ok(())
    }

    /// Publishes an item, and waits until all subscribers have been notified.
    async fn publish(
        &mut self,
        kind: &str,
        owner: &mut Connection,
        online: Vec<Connection>,
    ) -> Result<(Row, Vec<Connection>)> {
        let (before, begun) = (self.server.cpu(), Instant::now());
        let readers = online.into_iter().map(|mut connection| {
            tokio::spawn(async move {
                connection.wait_for(is_notification).await?;
                anyhow::Ok((connection, begun.elapsed()))
            })
        });
        let readers = Vec::from_iter(readers);
        owner.ask(&publication(NODE, 0)).await?;
        let notifying = async {
            let read = try_join_all(readers.into_iter().map(|task| async { task.await? })).await?;
            while self.number("SELECT count(*) FROM pubsub_event").await? > 0 {
                sleep(POLL_INTERVAL).await;
            }
            anyhow::Ok(read)
        };
        let limit = Duration::from_secs(self.run.options.size_seconds.into());
        let read = timeout(limit, notifying)
            .await
            .context("not all were notified")??;
        let (seconds, after) = (begun.elapsed().as_secs_f64(), self.server.cpu());
        self.server.check()?;

        let mut latencies = Latencies::default();
        for (_, time) in &read {
            latencies.add(time.as_nanos() as u64);
        }
        let (count, engine) = (u64::from(self.subscribers), self.engine.name());
        let server = after.server.saturating_sub(before.server);
        let database = after.database.saturating_sub(before.database);
        let note = format!(
            "{} online; {:.1} s of CPU; server {} MiB",
            read.len(),
            (server + database).as_secs_f64(),
            self.server.resident_kib() / 1024
        );
        let row = Row::new(
            format!("one item for {count} subscribers, {kind}, {engine}"),
            "eider",
        );
        let row = Row {
            server_us: Some(per_op_us(server, count)),
            database_us: (self.engine == Engine::Postgres).then(|| per_op_us(database, count)),
            per_second: Some(count as f64 / seconds),
            p50_ms: latencies.percentile_ms(50.0),
            p99_ms: latencies.percentile_ms(99.0),
            ..row.value(seconds, "s").note(note)
        };
        Ok((
            row,
            read.into_iter().map(|(connection, _)| connection).collect(),
        ))
    }
}

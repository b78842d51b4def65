//! A database that is slow or blocked: logins are refused early, the cause is named, and the service recovers by itself.

mod priority;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eider_tests::harness::DelayProxy;
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;
use futures_util::future::join_all;
use sqlx::{Connection, PgConnection};

use crate::waiting::until_within;

const TIMEOUT: Duration = Duration::from_secs(120);

async fn start(dsn: &str, storage: &str) -> Result<Server> {
    let options = format!(
        "login = {{ attempts_per_account = 0, attempts_per_address = 0, iterations = 4096 }}
         limits.sessions_per_account = 100
         alerts = {{ interval_seconds = 1, for_seconds = {{ database-locked = 0, standby-missing = 0, uploads-failing = 0 }} }}
         storage = {{ engine = 'postgres', dsn = '{dsn}'{storage} }}"
    );
    let server = Server::start(Kind::Eider, &options)?;
    server
        .add_accounts(&["anna", "bert"].map(str::to_owned), PASSWORD)
        .await?;
    Ok(server)
}

async fn log_in(server: &Server, user: &str) -> Result<Client> {
    Client::log_in(Transport::Direct, server, (user, PASSWORD), "").await
}

async fn write_to_self(client: &mut Client) -> Result<()> {
    let message = format!(
        "<message type='chat' to='{}'><body>hi</body></message>",
        client.jid
    );
    client.send(message.as_bytes()).await
}

async fn until_alert(server: &Server, name: &str) -> Result<()> {
    until_within(TIMEOUT, name, async || {
        let alerts = server.json_rows(&["alert", "list"])?;
        Ok(alerts.iter().any(|alert| alert["name"] == name))
    })
    .await
}

async fn until_ready(server: &Server) -> Result<()> {
    until_within(TIMEOUT, "the server is ready", async || {
        Ok(server.fetch("/readyz").await?.contains(" 200 "))
    })
    .await
}

async fn check_names(server: &Server, cause: &str) -> Result<()> {
    until_alert(server, cause).await?;
    let findings = server.json_rows(&["check", "--no-dns"])?;
    let errors = findings.iter().filter(|one| one["severity"] == "error");
    let ids = errors.filter_map(|one| one["id"].as_str());
    // A message that has waited half a minute for the database is reported too.
    let ids: Vec<_> = ids.filter(|id| *id != "work-stuck").collect();
    ensure!(ids == [cause], "{findings:#?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lock_and_a_missing_standby_are_named() -> Result<()> {
    let database = Postgres::start(&[])?;
    let dsn = database.database("eider")?;
    let server = start(&dsn, "").await?;
    let mut anna = log_in(&server, "anna").await?;

    let mut other = PgConnection::connect(&dsn).await?;
    sqlx::raw_sql("BEGIN; LOCK TABLE archive")
        .execute(&mut other)
        .await?;
    let mut bert = log_in(&server, "bert").await?;
    write_to_self(&mut bert).await?;
    check_names(&server, "database-locked").await?;
    other.close().await?;
    until_ready(&server).await?;

    let require_standby = |name: &str| {
        database.sql(
            "postgres",
            &format!("ALTER SYSTEM SET synchronous_standby_names = '{name}'"),
        )?;
        database.sql("postgres", "SELECT pg_reload_conf()")
    };
    require_standby("absent")?;
    until_within(TIMEOUT, "a commit waits", async || {
        write_to_self(&mut anna).await?;
        Ok(database.sql(
            "postgres",
            "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'",
        )? != "0")
    })
    .await?;
    check_names(&server, "standby-missing").await?;
    require_standby("")?;
    until_ready(&server).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crowd_is_refused_early_while_sessions_go_on() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    database.database("eider")?;
    let proxy = DelayProxy::start(database.port)?;
    let dsn = format!("postgres://postgres@127.0.0.1:{}/eider", proxy.port);
    let server = start(&dsn, ", login_connections = 1").await?;
    let mut anna = log_in(&server, "anna").await?;

    proxy.set(Duration::from_millis(150));
    // The server learns from these how long a statement takes.
    for _ in 0..16 {
        anna.ask("get", "card", "<vCard xmlns='vcard-temp'/>")
            .await?;
    }
    let (logins, answer) =
        tokio::join!(join_all((0..80).map(|_| log_in(&server, "bert"))), async {
            until_within(TIMEOUT, "the queue is long", async || {
                Ok(server
                    .metrics()
                    .await?
                    .contains("eider_database_overloaded 1"))
            })
            .await?;
            anna.ask("get", "roster", "<query xmlns='jabber:iq:roster'/>")
                .await
        });
    ensure!(answer?.attr("type") == Some("result"));
    let refusals: Vec<_> = logins
        .into_iter()
        .filter_map(Result::err)
        .map(|error| format!("{error:#}"))
        .collect();
    ensure!(
        (1..80).contains(&refusals.len()),
        "{} refusals",
        refusals.len()
    );
    // If CPU time is short, a late connection is closed before TLS.
    let is_explained = |text: &String| text.contains("the server is busy");
    ensure!(refusals.iter().any(is_explained), "{refusals:?}");
    ensure!(
        refusals
            .iter()
            .all(|text| is_explained(text) || text.contains("Connection reset")),
        "{refusals:?}"
    );
    ensure!(
        !server.log_of_run().contains("not ready"),
        "{}",
        server.log_of_run()
    );

    proxy.set(Duration::ZERO);
    log_in(&server, "bert")
        .await
        .context("afterwards")
        .map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hanging_bucket_and_an_expiring_token_are_reported() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let server = start(&database.database("eider")?, "").await?;
    server.token("backend --scope all").await?;
    server.terminate()?;

    let last_hour = "UPDATE api_token SET created_at = 0, expires_at = created_at + 3600000000";
    database.sql("eider", last_hour)?;
    let silent = std::net::TcpListener::bind("127.0.0.1:0")?;
    server.change_config(&format!(
        "uploads.bucket = {{ name = 'files', endpoint = 'https://{}', access_key = 'made-up', secret_key = 'made-up' }}",
        silent.local_addr()?
    ))?;
    server.run()?;

    for alert in ["uploads-failing", "token-expiring"] {
        until_alert(&server, alert).await?;
    }
    let findings = server.json_rows(&["check", "--no-dns"])?;
    let reported = findings.iter().filter(|one| one["id"] == "alert-active");
    ensure!(reported.count() == 2, "{findings:#?}");
    Ok(())
}

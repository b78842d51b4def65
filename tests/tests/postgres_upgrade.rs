//! A major upgrade of PostgreSQL while Eider keeps running, as docs/deploy/postgresql.md describes it.
//!
//! `EIDER_NEW_POSTGRES` names the `bin` directory of the new version. Without it, `pg_upgrade` goes to the installed version.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::{Client, Transport};

use crate::waiting::until;

const ANNA: (&str, &str) = ("anna", "long-enough");

/// Sends a message, and returns whether it was stored.
async fn say(client: &mut Client, text: &str) -> Result<bool> {
    let message = format!("<message to='bert@localhost' type='chat'><body>{text}</body></message>");
    client.send(message.as_bytes()).await?;
    client.barrier().await?;
    Ok(std::mem::take(&mut client.queue).is_empty())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_and_archives_survive_pg_upgrade() -> Result<()> {
    // The database has failed over once, so the upgrade sets its timeline back.
    let first = Postgres::start(&["fsync=off"])?;
    first.sql("postgres", "CREATE DATABASE eider")?;
    let mut database = first.standby()?;
    database.sql("postgres", "SELECT pg_promote()")?;
    // Eider compares timelines if the URL names several servers.
    let url = format!(
        "postgres://postgres@127.0.0.1:{},127.0.0.1:{}/eider",
        database.port, first.port
    );
    drop(first);
    let server = Server::start(
        Kind::Eider,
        &format!("storage = {{ engine = 'postgres', dsn = '{url}' }}"),
    )?;
    server
        .add_accounts(&["anna", "bert"].map(str::to_owned), ANNA.1)
        .await?;
    let mut phone = Client::log_in(Transport::Direct, &server, ANNA, "phone").await?;
    ensure!(say(&mut phone, "before").await?);

    database.upgrade(std::env::var_os("EIDER_NEW_POSTGRES").map(PathBuf::from))?;
    println!(
        "upgraded to {}",
        database.sql("eider", "SHOW server_version")?
    );
    let reconnected = async {
        while !say(&mut phone, "after").await? {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        anyhow::Ok(())
    };
    tokio::time::timeout(Duration::from_secs(60), reconnected).await??;

    let mut laptop = Client::log_in(Transport::Direct, &server, ANNA, "laptop").await?;
    laptop
        .ask("set", "archive", "<query xmlns='urn:xmpp:mam:2'/>")
        .await?;
    let archive = Vec::from_iter(laptop.queue.iter().map(ToString::to_string));
    ensure!(
        archive.len() == 2 && archive[0].contains(">before<") && archive[1].contains(">after<"),
        "{archive:?}"
    );
    Ok(())
}

async fn holds_the_upload_store(cluster: &Cluster) -> Result<bool> {
    for member in cluster.running() {
        // A member can be restarting.
        let metrics = cluster.members[member].metrics().await.unwrap_or_default();
        if metrics
            .lines()
            .any(|line| line == "eider_upload_store_held 1")
        {
            return Ok(true);
        }
    }
    Ok(false)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_keeps_its_upload_store_if_the_keeper_fails_meanwhile() -> Result<()> {
    let database = Postgres::start_upgradable(&["fsync=off"])?;
    let mut cluster = Cluster::start_on(Arc::new(database), 3, "")?;
    cluster.wait_until_fault_tolerant()?;
    until("the store is held", async || {
        holds_the_upload_store(&cluster).await
    })
    .await?;

    // A frozen keeper is not replaced before the database has stopped.
    let keeper = cluster.await_keeper()?;
    cluster.members[keeper].freeze(true)?;
    let database = Arc::get_mut(&mut cluster.database).context("the database is shared")?;
    database.upgrade(std::env::var_os("EIDER_NEW_POSTGRES").map(PathBuf::from))?;
    cluster.members[keeper].kill();
    until("the next keeper holds the store", async || {
        holds_the_upload_store(&cluster).await
    })
    .await
}

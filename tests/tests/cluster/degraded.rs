//! A member that cannot serve clients shows in `cluster status`, and no client is redirected to it.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Cluster, Server};
use eider_tests::scripts::run::PASSWORD;

use super::homes::users_at;
use super::{command, log_in};

/// Ends a test that hangs.
const TIMEOUT: Duration = Duration::from_secs(90);

async fn await_status(
    server: &Server,
    arguments: &str,
    holds: impl Fn(&str) -> bool,
) -> Result<()> {
    let began = Instant::now();
    loop {
        let status = command(server, arguments, "").await?;
        if holds(&status) {
            return Ok(());
        }
        ensure!(began.elapsed() < TIMEOUT, "{status}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_cannot_store_messages_are_shown() -> Result<()> {
    let cluster = Cluster::start(2, "cluster.client_address = 'one.example:5222'")?;
    tokio::task::block_in_place(|| cluster.await_balanced())?;
    // A member that serves an account has connected its archive writer.
    for (number, member) in cluster.members.iter().enumerate() {
        let users = users_at(&cluster, number, 1).await?;
        member.add_accounts(&users, PASSWORD).await?;
        log_in(member, &users[0], PASSWORD).await?.close().await?;
    }
    let (_, name) = cluster.dsn.rsplit_once('/').context("no database name")?;
    let name = name.split('?').next().unwrap_or(name);
    let allow = |is_allowed: bool| {
        let sql = format!("ALTER DATABASE {name} ALLOW_CONNECTIONS {is_allowed}");
        cluster.database.sql("postgres", &sql)
    };
    // Only the writers hold an exclusive lock. All other connections keep working.
    let writers = format!(
        "SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory' AND mode = 'ExclusiveLock'
         AND database = (SELECT oid FROM pg_database WHERE datname = '{name}')"
    );
    allow(false)?;
    cluster.database.sql("postgres", &writers)?;
    let (asked, json) = (&cluster.members[0], "--json cluster status");
    let are_shown = |status: &str| status.matches("\ndegraded ").count() == 2;
    await_status(asked, "cluster status", are_shown).await?;
    await_status(asked, json, |status| !status.contains("one.example")).await?;
    allow(true)?;
    await_status(asked, "cluster status", |status| {
        !status.contains("degraded")
    })
    .await?;
    await_status(asked, json, |status| {
        status.matches("one.example").count() == 2
    })
    .await?;

    // The record of a member that has stopped lasts until its lease expires.
    let leader = cluster.status(0).await?;
    let follower = usize::from(leader["leader"] == leader["member"]);
    tokio::task::block_in_place(|| cluster.members[follower].terminate())?;
    let status = command(&cluster.members[1 - follower], json, "").await?;
    ensure!(status.matches("one.example").count() == 1, "{status}");
    Ok(())
}

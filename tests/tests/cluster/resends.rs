//! A recipient's home recognises a resend of which only the recipient's side was stored.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::Cluster;
use eider_tests::scripts::client::{Client, TIMEOUT};
use eider_tests::scripts::run::PASSWORD;
use tokio::task::block_in_place;

use super::homes::{pin, users_at};
use super::log_in;
use crate::statement_counts::StatementCounts;

/// Each comparison with the stored messages includes this read.
const COMPARISON: &str = "SELECT at, key FROM resend_key";
/// The read of heads, which follows the read of an account's origin-ids.
const HEADS: &str = "WITH h AS";
/// Selects the rows of the senders.
const SENT: &str = "flags & 4 = 4";

fn sql(cluster: &Cluster, sql: &str) -> Result<String> {
    let database = cluster.dsn.rsplit('/').next().context("no database")?;
    let output = block_in_place(|| cluster.database.sql(database, sql))?;
    Ok(output.trim().to_owned())
}

async fn write(client: &mut Client, to: &str, id: &str) -> Result<()> {
    let message = format!(
        "<message type='chat' to='{to}' id='{id}'><body>x</body><origin-id xmlns='urn:xmpp:sid:0' id='{id}'/></message>"
    );
    client.send(message.as_bytes()).await?;
    client.barrier().await
}

/// Deletes the senders' rows, as if their home had failed before it stored them, and resends a message in a new session.
async fn resend(cluster: &Cluster, user: &str, to: &str, id: &str) -> Result<Client> {
    sql(cluster, &format!("DELETE FROM archive WHERE {SENT}"))?;
    let mut client = log_in(&cluster.members[0], user, PASSWORD).await?;
    write(&mut client, to, id).await?;

    let count = format!("SELECT count(*) FROM archive WHERE {SENT}");
    ensure!(sql(cluster, &count)? == "1", "{id} is not accepted");
    Ok(client)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recipient_gets_a_resend_once_also_after_moving_away_and_back() -> Result<()> {
    let counts = StatementCounts::start()?;
    let cluster = Cluster::start_on(counts.database.clone(), 2, "")?;
    let users = [
        users_at(&cluster, 0, 1).await?,
        users_at(&cluster, 1, 1).await?,
    ]
    .concat();
    cluster.members[0].add_accounts(&users, PASSWORD).await?;
    let to = format!("{}@localhost", users[1]);
    let count_received = format!("SELECT count(*) FROM archive WHERE NOT ({SENT})");

    counts.reset()?;
    let mut sender = log_in(&cluster.members[0], &users[0], PASSWORD).await?;
    let _recipient = log_in(&cluster.members[1], &users[1], PASSWORD).await?;
    let began = Instant::now();
    while counts.calls(HEADS)? < 2 {
        ensure!(began.elapsed() < TIMEOUT, "the accounts are not prepared");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    write(&mut sender, &to, "here").await?;
    ensure!(counts.calls(COMPARISON)? == 0, "a new message is compared");

    sender.cut();
    sender = resend(&cluster, &users[0], &to, "here").await?;
    let received = sql(&cluster, &count_received)?;
    ensure!(received == "1", "{received} rows for one message");

    // The origin-ids that the recipient's first home knows lack this message.
    pin(&cluster, &to, 0).await?;
    write(&mut sender, &to, "away").await?;
    pin(&cluster, &to, 1).await?;

    sender.cut();
    resend(&cluster, &users[0], &to, "away").await?;
    let received = sql(&cluster, &count_received)?;
    ensure!(received == "2", "{received} rows for two messages");
    Ok(())
}

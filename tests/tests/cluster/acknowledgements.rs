//! The answer to `<r/>` waits for the sender's messages, but not for a stalled database.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eider_tests::harness::Cluster;
use eider_tests::scripts::client::{Client, SM};
use eider_tests::scripts::run::PASSWORD;
use sqlx::{Connection, Executor, PgConnection};

use super::log_in;

async fn acknowledges(client: &mut Client, h: &str) -> Result<()> {
    let answer = client.until(|node| node.is("a", SM)).await?;
    ensure!(answer.attr("h") == Some(h), "{answer} instead of {h}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_request_is_answered_while_a_commit_is_stalled() -> Result<()> {
    let cluster = Cluster::start(1, "")?;
    let (server, users) = (&cluster.members[0], ["anna", "bert"].map(str::to_owned));
    server.add_accounts(&users, PASSWORD).await?;
    let mut anna = log_in(server, "anna", PASSWORD).await?;
    anna.manage(true, true).await?;
    let mut database = PgConnection::connect(&cluster.dsn).await?;
    database
        .execute("BEGIN; LOCK TABLE archive IN SHARE MODE")
        .await?;

    let message = "<message type='chat' to='bert@localhost'><body>hi</body></message>";
    let (requests, sent_at) = (format!("<r xmlns='{SM}'/>").repeat(2), Instant::now());
    anna.send(format!("{message}{requests}").as_bytes()).await?;
    acknowledges(&mut anna, "0").await?;
    acknowledges(&mut anna, "0").await?;
    let waited = sent_at.elapsed();
    ensure!(
        waited >= Duration::from_millis(250),
        "the last request waited only {waited:?} for the commit"
    );

    database.execute("COMMIT").await?;
    acknowledges(&mut anna, "1").await
}

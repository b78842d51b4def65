//! A client binds its resource just as its account moves to another member.

use std::slice;
use std::time::Duration;

use anyhow::Result;
use eider_tests::harness::Cluster;
use eider_tests::scripts::client::TIMEOUT;
use eider_tests::scripts::run::PASSWORD;
use sqlx::{Connection, Executor, PgConnection};

use super::homes::{pin, users_at};
use super::{authenticated, command};

const BLOCKED_BINDING: &str = "SELECT 1 FROM pg_stat_activity
    WHERE wait_event_type = 'Lock' AND query LIKE 'SELECT greatest(o.acked_up_to%'";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_binds_during_a_move_keeps_its_stream() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    let first = &cluster.members[0];
    let users = users_at(&cluster, 0, 1).await?;
    first.add_accounts(&users, PASSWORD).await?;
    let account = format!("{}@localhost", users[0]);
    let next_home = cluster.id_of(1).await?;
    let mut client = authenticated(first, &users[0], PASSWORD).await?;

    let mut observer = PgConnection::connect(&cluster.dsn).await?;
    let mut lock = PgConnection::connect(&cluster.dsn).await?;
    lock.execute("BEGIN; LOCK TABLE archive_owner").await?;
    let attempt_move = async {
        while observer.fetch_optional(BLOCKED_BINDING).await?.is_none() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        command(first, &format!("cluster pin {account} {next_home}"), "").await?;
        while !first.log_of_run().contains("too busy to move")
            && cluster.homes_of(slice::from_ref(&account)).await?[0] != next_home
        {}
        lock.execute("COMMIT").await?;
        Ok(())
    };
    let both = async { tokio::try_join!(client.bind("late"), attempt_move) };
    tokio::time::timeout(TIMEOUT, both).await??;

    pin(&cluster, &account, 1).await?;
    client.barrier().await?;
    client.close().await
}

//! Scaling in as an autoscaler does it: by stopping several members at once. `loss --stop-together` does so under traffic.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eider_tests::harness::Cluster;
use eider_tests::harness::postgres::Postgres;
use tokio::task::block_in_place;

use super::command;

const TIMEOUT: Duration = Duration::from_secs(90);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_voters_stop_at_once_and_are_removed() -> Result<()> {
    let database = Arc::new(Postgres::start(&["fsync=off", "max_connections=300"])?);
    let cluster = Cluster::plan(
        database,
        5,
        "[cluster]\nsettle_seconds = 0\nremove_stopped_seconds = 1\n",
    )?;
    block_in_place(|| {
        cluster.run(&[0, 1, 2])?;
        cluster.wait_until_fault_tolerant()?;
        cluster.run(&[3, 4])?;
        cluster.await_keeper()?;
        cluster.await_balanced()?;
        cluster.stop_together(&[0, 1])
    })?;
    let began = Instant::now();
    loop {
        let status = cluster.status(2).await?;
        if status["members"].as_array().map(Vec::len) == Some(3) {
            return Ok(());
        }
        ensure!(began.elapsed() < TIMEOUT, "{status}");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

/// Waits until the member accepts an argument that all members must support.
async fn await_newer_argument(cluster: &Cluster, member: usize, group: &str) -> Result<()> {
    let (began, arguments) = (
        Instant::now(),
        format!("group add {group}@localhost --everybody"),
    );
    while let Err(error) = command(&cluster.members[member], &arguments, "").await {
        ensure!(began.elapsed() < TIMEOUT, "{error:#}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_start_while_one_is_down_keep_the_newer_features() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    await_newer_argument(&cluster, 0, "before").await?;
    block_in_place(|| {
        cluster.stop_together(&[2])?;
        for member in &cluster.members[..2] {
            member.terminate()?;
        }
        cluster.run(&[0, 1])?;
        cluster.await_keeper()
    })?;
    await_newer_argument(&cluster, 0, "after").await
}

//! What a failover makes the other members read from the database.

use anyhow::Result;
use eider_tests::harness::Cluster;
use eider_tests::scripts::run::PASSWORD;
use tokio::task::block_in_place;

use super::homes::users_at;
use super::log_in;
use crate::statement_counts::StatementCounts;
use crate::waiting::until;

const USERS: usize = 8;
/// Part of the statement that reads several rosters.
const ROSTERS_READ: &str = "LATERAL (SELECT * FROM roster";

/// Each member looks through its sessions' rosters for contacts whose presence went through the failed one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_rosters_of_connected_users_are_read_together() -> Result<()> {
    let counts = StatementCounts::start()?;
    let cluster = Cluster::start_on(counts.database.clone(), 3, "")?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    let users = users_at(&cluster, 0, USERS).await?;
    cluster.members[0].add_accounts(&users, PASSWORD).await?;
    let mut clients = Vec::new();
    for user in &users {
        let mut client = log_in(&cluster.members[0], user, PASSWORD).await?;
        client.send(b"<presence/>").await?;
        client.barrier().await?;
        clients.push(client);
    }

    counts.reset()?;
    cluster.members[2].kill();
    until("the rosters are read together", async || {
        Ok(counts.calls(ROSTERS_READ)? > 0)
    })
    .await?;

    for client in &mut clients {
        client.barrier().await?;
    }
    Ok(())
}

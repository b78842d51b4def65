//! Grows a cluster under load, and then shrinks it until none of its original members is left.
//!
//! The slots must be balanced over the members again after each change. `Cluster::await_keeper` waits until there is a keeper,
//! and returns its index.

use std::sync::Arc;

use anyhow::{Result, ensure};
use tokio::task::block_in_place;

use crate::harness::Cluster;
use crate::harness::postgres::Postgres;

/// The factor by which the cluster grows.
const GROWTH: u8 = 3;

/// Starts `members` members, and prepares those that join later.
pub fn begin(members: u8, extra: &str) -> Result<Cluster> {
    let database = Postgres::start(&["fsync=off", "max_connections=500"])?;
    let cluster = Cluster::plan(Arc::new(database), members * GROWTH, extra)?;
    cluster.run(&(0..members.into()).collect::<Vec<_>>())?;
    cluster.await_keeper()?;
    cluster.await_balanced()?;
    Ok(cluster)
}

/// Repeats [`scale`], or [`stop_together`] if that has a number of members.
pub async fn repeat(cluster: &Cluster, times: u32, together: Option<usize>) -> Result<u32> {
    for _ in 0..times {
        match together {
            Some(count) => stop_together(cluster, count)?,
            None => scale(cluster).await?,
        }
    }
    Ok(times)
}

/// Starts all other members at once, and then removes as many, beginning with the original ones.
async fn scale(cluster: &Cluster) -> Result<()> {
    let before = cluster.running();
    let others = (0..cluster.members.len()).filter(|member| !before.contains(member));
    let new: Vec<usize> = others.collect();
    block_in_place(|| {
        cluster.run(&new)?;
        cluster.await_keeper()?;
        wait_for_balance(cluster)
    })?;
    for member in before.iter().chain(&new).take(new.len()) {
        retire(cluster, *member).await?;
    }
    block_in_place(|| wait_for_balance(cluster))?;
    block_in_place(|| cluster.wait_until_fault_tolerant())
}

/// Starts `count` more members, and then stops as many at once, as an autoscaler does: the keeper and the voters first.
fn stop_together(cluster: &Cluster, count: usize) -> Result<()> {
    let before = cluster.running();
    let others = (0..cluster.members.len()).filter(|member| !before.contains(member));
    let new: Vec<usize> = others.take(count).collect();
    let keeper = block_in_place(|| {
        cluster.run(&new)?;
        cluster.await_keeper()?;
        wait_for_balance(cluster)?;
        cluster.await_keeper()
    })?;
    let mut stopping = [before, new.clone()].concat();
    stopping.sort_by_key(|member| *member != keeper);
    stopping.truncate(new.len());
    block_in_place(|| {
        cluster.stop_together(&stopping)?;
        wait_for_balance(cluster)
    })
}

/// Waits until each member is within 15 % of its share.
fn wait_for_balance(cluster: &Cluster) -> Result<()> {
    let began = std::time::Instant::now();
    let shares = cluster.await_balanced()?;
    println!("    slots after {:.1?}: {shares:?}", began.elapsed());
    Ok(())
}

/// Removes a member as an operator would. It hands over its slots and exits.
pub async fn retire(cluster: &Cluster, member: usize) -> Result<()> {
    let status = cluster.status(member).await?;
    let id = status["member"].as_str().unwrap_or_default();
    let remove = ["cluster", "remove", id].map(str::to_owned);
    let other = &cluster.members[cluster.other_than(member)];
    other.command(&remove, "").await?;
    let code = block_in_place(|| cluster.members[member].await_exit())?;
    ensure!(code == Some(0), "member {member} ended with {code:?}");
    block_in_place(|| cluster.await_keeper()).map(drop)
}

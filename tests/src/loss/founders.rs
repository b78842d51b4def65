//! Checks that new members that all start simultaneously form a single cluster.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use tokio::task::block_in_place;

use crate::harness::Cluster;
use crate::harness::postgres::Postgres;

/// Forms a new cluster `times` times. Fails if it ever splits or leaves a member out.
pub async fn run(members: u8, times: u32) -> Result<()> {
    // Each member has some connections of its own.
    let database = Postgres::start(&["fsync=off", "max_connections=500"])?;
    let database = Arc::new(database);
    for time in 1..=times {
        let began = Instant::now();
        let cluster = block_in_place(|| Cluster::start_on(database.clone(), members, ""))?;
        let took = began.elapsed().as_millis();
        let name = founded(&cluster)
            .await
            .with_context(|| format!("founding {time}"))?;
        println!("{time:>3}: one cluster of {members} members after {took} ms, {name}");
    }
    Ok(())
}

/// Returns the cluster's name, after checking that all members agree on it and know each other.
async fn founded(cluster: &Cluster) -> Result<String> {
    let mut names = BTreeSet::new();
    for member in 0..cluster.members.len() {
        let status = cluster.status(member).await?;
        let known = status["members"].as_array().map_or(0, Vec::len);
        let all = cluster.members.len();
        ensure!(
            known == all,
            "member {member} knows {known} of {all}: {status}"
        );
        names.insert(status["cluster"].to_string());
    }
    ensure!(names.len() == 1, "there are {} clusters", names.len());
    names.pop_first().context("no members")
}

//! What a cluster without clients asks of its database, as `pg_stat_statements` counts it.

use std::sync::Arc;

use anyhow::Result;
use eider_tests::harness::Cluster;
use eider_tests::harness::postgres::Postgres;
use tokio::task::block_in_place;

use crate::waiting::until;

const SETTINGS: [&str; 3] = [
    "fsync=off",
    "max_connections=300",
    "shared_preload_libraries=pg_stat_statements",
];
/// Parts of the health check's statement, and of the query about another member's connections.
const HEALTH_CHECK: &str = "pg_postmaster_start_time";
const MEMBER_QUERY: &str = "state_change";

/// How many statements with this text have run.
fn calls(database: &Postgres, text: &str) -> Result<u64> {
    let sql = format!(
        "SELECT coalesce(sum(calls), 0) FROM pg_stat_statements WHERE query LIKE '%{text}%'"
    );
    Ok(block_in_place(|| database.sql("postgres", &sql))?.parse()?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_ask_the_database_only_about_a_suspect() -> Result<()> {
    let database = Arc::new(Postgres::start(&SETTINGS)?);
    database.sql("postgres", "CREATE EXTENSION pg_stat_statements")?;
    let cluster = block_in_place(|| Cluster::start_on(database.clone(), 3, ""))?;

    // Members are suspects while they start, so the count begins again after each query.
    let mut queries = 0;
    let mut quiet_since = 0;
    until(
        "twelve health checks without a query about a member",
        async || {
            let checks = calls(&database, HEALTH_CHECK)?;
            let latest = calls(&database, MEMBER_QUERY)?;
            if latest != queries {
                (queries, quiet_since) = (latest, calls(&database, HEALTH_CHECK)?);
            }
            Ok(checks >= quiet_since + 12)
        },
    )
    .await?;

    block_in_place(|| cluster.members[2].kill());
    until("a query about the killed member", async || {
        Ok(calls(&database, MEMBER_QUERY)? > queries)
    })
    .await
}

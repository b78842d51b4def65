//! Counts the statements that PostgreSQL has run.

use std::sync::Arc;

use anyhow::{Context, Result};
use eider_tests::harness::postgres::Postgres;
use tokio::task::block_in_place;

/// Part of the statement that copies a changed membership to the file of revocations. It runs on a timer, so it is never counted.
const REVOCATION_COPY: &str = "SELECT a.hats, a.affiliation, a.nodes IS NOT NULL";

pub struct StatementCounts {
    pub database: Arc<Postgres>,
}

impl StatementCounts {
    /// Starts a PostgreSQL server. The statements in all its databases count.
    pub fn start() -> Result<Self> {
        let database = Postgres::start(&[
            "fsync=off",
            "max_connections=300",
            "shared_preload_libraries=pg_stat_statements",
        ])?;
        database.sql("postgres", "CREATE EXTENSION pg_stat_statements")?;

        Ok(Self {
            database: Arc::new(database),
        })
    }

    pub fn reset(&self) -> Result<()> {
        self.sql("SELECT pg_stat_statements_reset()").map(drop)
    }

    /// How often the statements that contain `text` have run since the last reset.
    pub fn calls(&self, text: &str) -> Result<u64> {
        self.sum("calls", text)
    }

    /// How many rows the statements that contain `text` have returned or changed since the last reset.
    pub fn rows(&self, text: &str) -> Result<u64> {
        self.sum("rows", text)
    }

    fn sum(&self, column: &str, text: &str) -> Result<u64> {
        let sum = self.sql(&format!(
            "SELECT coalesce(sum({column}), 0) FROM pg_stat_statements
             WHERE strpos(query, '{text}') > 0 AND strpos(query, '{REVOCATION_COPY}') = 0"
        ))?;
        sum.trim().parse().context("not a number")
    }

    fn sql(&self, sql: &str) -> Result<String> {
        Ok(block_in_place(|| self.database.sql("postgres", sql))?)
    }
}

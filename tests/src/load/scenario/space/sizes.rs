//! Reads the size of a PostgreSQL database from its catalog, so that any schema can be measured.

use std::collections::BTreeMap;

use anyhow::Result;
use sqlx::{Connection, PgConnection};

/// The bytes of a table with all its partitions.
#[derive(Debug, Clone, Copy, Default)]
pub struct Size {
    /// The rows, including TOAST.
    pub heap: i64,
    /// All its indexes.
    pub indexes: i64,
}

/// A connection to the measured database.
pub struct Database(PgConnection);

impl Database {
    /// Connects to the database at `url`.
    pub async fn connect(url: &str) -> Result<Self> {
        Ok(Self(PgConnection::connect(url).await?))
    }

    /// Runs a statement outside of a transaction.
    pub async fn execute(&mut self, sql: &'static str) -> Result<()> {
        sqlx::raw_sql(sql).execute(&mut self.0).await?;
        Ok(())
    }

    /// Moves the pending entries of GIN indexes to their final place.
    pub async fn flush_search_indexes(&mut self) -> Result<()> {
        let sql =
            "SELECT gin_clean_pending_list(c.oid) FROM pg_class c JOIN pg_am a ON a.oid = c.relam
                   WHERE a.amname = 'gin' AND c.relkind = 'i'";
        self.execute(sql).await
    }

    /// The size of each table, by name.
    pub async fn sizes(&mut self) -> Result<BTreeMap<String, Size>> {
        let sql = "SELECT coalesce(pg_partition_root(oid), oid::regclass)::text,
                   sum(pg_table_size(oid))::bigint, sum(pg_indexes_size(oid))::bigint
                   FROM pg_class WHERE relkind = 'r' AND relnamespace <> 'pg_catalog'::regnamespace GROUP BY 1";
        let rows: Vec<(String, i64, i64)> = sqlx::query_as(sql).fetch_all(&mut self.0).await?;
        let named = |(table, heap, indexes)| (table, Size { heap, indexes });
        Ok(rows.into_iter().map(named).collect())
    }

    /// Bytes of WAL so far.
    pub async fn wal(&mut self) -> Result<i64> {
        self.number("SELECT (pg_current_wal_insert_lsn() - '0/0')::bigint")
            .await
    }

    /// The number of writing transactions so far.
    pub async fn commits(&mut self) -> Result<i64> {
        self.number("SELECT txid_current()").await
    }

    /// The time, as in XEP-0082.
    pub async fn now(&mut self) -> Result<String> {
        let sql = r#"SELECT to_char(now() AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')"#;
        Ok(sqlx::query_scalar(sql).fetch_one(&mut self.0).await?)
    }

    pub async fn account_id(&mut self, localpart: &str) -> Result<i64> {
        let select = sqlx::query_scalar("SELECT id FROM account WHERE localpart = $1");
        Ok(select.bind(localpart).fetch_one(&mut self.0).await?)
    }

    pub async fn number(&mut self, sql: &'static str) -> Result<i64> {
        Ok(sqlx::query_scalar(sql).fetch_one(&mut self.0).await?)
    }
}

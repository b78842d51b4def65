//! PostgreSQL schema migrations. All run under one lock, and each commits in its own transaction with its version number.

use sqlx::AssertSqlSafe;

use super::pool::PooledConnection;
use super::{get, rights, scalar};
use crate::{Error, schema_version};

/// The files in `migrations/postgres/`, which `build.rs` lists.
pub(crate) const MIGRATIONS: &[&str] =
    include!(concat!(env!("OUT_DIR"), "/postgres_migrations.rs"));

/// Starts a line of a migration with a `LOCK TABLE` statement, for a table that older members use.
const LOCK_PREFIX: &str = "-- first: ";

pub(crate) const NEWEST: i64 = MIGRATIONS.len() as i64;

/// The migration that revokes the rights which 0.6.0 and older have left to Supabase's public roles.
const UNPUBLISHES: i64 = 50;

/// The advisory lock that serialises the migrations of servers that start together. Its bytes are "eider" and a 1.
const LOCK: i64 = 0x6569_6465_7200_0001;

/// Whether the database exists and has an older schema.
pub(crate) async fn is_outdated(pooled: &mut PooledConnection) -> Result<bool, Error> {
    let version = version(pooled).await?;
    Ok(version > 0 && version < NEWEST)
}

/// Runs the pending migrations.
pub(crate) async fn run(pooled: &mut PooledConnection) -> Result<(), Error> {
    if usable_version(pooled).await? >= NEWEST {
        return Ok(());
    }
    tracing::info!(to = NEWEST, "migrating the database schema");
    for (index, sql) in MIGRATIONS.iter().enumerate() {
        pooled.execute(sqlx::query("BEGIN")).await?;
        let result = step(pooled, index as i64 + 1, sql).await;
        if let Err(refusal) = pooled.end(result).await {
            return Err(Box::pin(rights::explain(pooled, refusal)).await);
        }
    }
    Ok(())
}

async fn step(
    pooled: &mut PooledConnection,
    version_made: i64,
    sql: &'static str,
) -> Result<(), Error> {
    pooled
        .execute(sqlx::query("SELECT pg_advisory_xact_lock($1)").bind(LOCK))
        .await?;
    let table = "CREATE TABLE IF NOT EXISTS schema_migration (version bigint PRIMARY KEY, at timestamptz DEFAULT now())";
    pooled.execute(sqlx::query(table)).await?;
    if version(pooled).await? >= version_made {
        return Ok(());
    }
    let locks: String = sql
        .lines()
        .filter_map(|line| line.strip_prefix(LOCK_PREFIX))
        .collect();
    if !locks.is_empty() {
        pooled
            .script(AssertSqlSafe(lock_with_retries(&locks)))
            .await?;
    }
    pooled.script(rights::with_private_tables(sql)).await?;
    if version_made == UNPUBLISHES {
        let revoke = rights::unpublish_tables_of(MIGRATIONS);
        pooled.script(revoke).await?;
    }
    pooled
        .execute(
            sqlx::query("INSERT INTO schema_migration (version) VALUES ($1)").bind(version_made),
        )
        .await?;
    Ok(())
}

/// SQL that takes all of these locks or none, with retries. Each wait is short, because other statements queue behind it.
/// PostgreSQL needs a second to cancel a conflicting vacuum.
fn lock_with_retries(locks: &str) -> String {
    format!(
        "SET LOCAL lock_timeout = 1500;
         DO $$ BEGIN
             LOOP
                 BEGIN
                     {locks}
                     EXIT;
                 EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
                     PERFORM pg_sleep(1);
                 END;
             END LOOP;
         END $$"
    )
}

/// Like [`version`], but fails if this binary cannot use that schema.
pub(crate) async fn usable_version(pooled: &mut PooledConnection) -> Result<i64, Error> {
    let version = version(pooled).await?;
    if version > NEWEST {
        let query = sqlx::query(schema_version::SELECT).bind(schema_version::key(version));
        schema_version::check(version, NEWEST, scalar(pooled.optional(query).await?)?)?;
    }
    Ok(version)
}

/// The newest migration that has run.
pub(crate) async fn version(pooled: &mut PooledConnection) -> Result<i64, Error> {
    let exists = pooled
        .optional(sqlx::query(
            "SELECT to_regclass('schema_migration') IS NOT NULL",
        ))
        .await?;
    if scalar::<bool>(exists)? != Some(true) {
        return Ok(0);
    }
    let row = pooled
        .optional(sqlx::query(
            "SELECT coalesce(max(version), 0)::bigint FROM schema_migration",
        ))
        .await?;
    row.map_or(Ok(0), |row| get(&row, 0))
}

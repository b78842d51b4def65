//! SQLite schema migrations. Each commits in its own transaction with its version number.

use rusqlite::Connection;

use super::{error, open_error, optional};
use crate::{Error, schema_version};

/// The files in `migrations/sqlite/`, which `build.rs` lists.
pub(crate) const MIGRATIONS: &[&str] = include!(concat!(env!("OUT_DIR"), "/sqlite_migrations.rs"));

pub(crate) const NEWEST: i64 = MIGRATIONS.len() as i64;

/// Runs the pending migrations. SQLite's write lock serialises concurrent attempts.
pub(crate) fn run(connection: &mut Connection) -> Result<(), Error> {
    if (1..NEWEST).contains(&usable_version(connection)?) {
        tracing::info!(to = NEWEST, "migrating the database schema");
    }
    for (index, sql) in MIGRATIONS.iter().enumerate() {
        let version = index as i64 + 1;
        let transaction = connection
            .transaction_with_behavior(rusqlite::TransactionBehavior::Immediate)
            .map_err(open_error)?;
        let done: i64 = transaction
            .pragma_query_value(None, "user_version", |row| row.get(0))
            .map_err(error)?;
        if done < version {
            transaction.execute_batch(sql).map_err(error)?;
            transaction
                .pragma_update(None, "user_version", version)
                .map_err(error)?;
            transaction.commit().map_err(error)?;
        }
    }
    Ok(())
}

/// Like [`version`], but fails if this binary cannot use that schema.
pub(crate) fn usable_version(connection: &Connection) -> Result<i64, Error> {
    let version = version(connection)?;
    if version > NEWEST {
        let key = [schema_version::key(version)];
        let entry = optional(connection, schema_version::SELECT, key, |row| row.get(0))?;
        schema_version::check(version, NEWEST, entry)?;
    }
    Ok(version)
}

/// The newest migration that has run.
pub(crate) fn version(connection: &Connection) -> Result<i64, Error> {
    connection
        .pragma_query_value(None, "user_version", |row| row.get(0))
        .map_err(error)
}

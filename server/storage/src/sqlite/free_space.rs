//! Returns the pages of deleted data to the file system.

use rusqlite::Connection;

use super::{ConnectionPurpose, all, connect, error};
use crate::{Error, SqliteConfig};

/// The value of `PRAGMA auto_vacuum` with which a file can shrink while it is in use.
const INCREMENTAL: i64 = 2;

fn pragma(connection: &Connection, name: &str) -> Result<i64, Error> {
    connection
        .pragma_query_value(None, name, |row| row.get(0))
        .map_err(error)
}

/// Frees some pages, and returns whether there may be more. A twentieth of the file stays free for new messages.
pub(super) fn step(connection: &Connection) -> Result<bool, Error> {
    let is_due = pragma(connection, "auto_vacuum")? == INCREMENTAL
        && pragma(connection, "freelist_count")? > pragma(connection, "page_count")? / 20;
    if is_due {
        all(connection, "PRAGMA incremental_vacuum(256)", [], |_| Ok(()))?;
    }
    Ok(is_due)
}

/// Rewrites a file from an earlier version, which lacks incremental vacuum, if a quarter of it is free. This blocks all writes.
pub(super) fn convert(config: &SqliteConfig) -> Result<(), Error> {
    let connection = connect(config, ConnectionPurpose::Write)?;
    if pragma(&connection, "auto_vacuum")? == INCREMENTAL
        || pragma(&connection, "freelist_count")? < pragma(&connection, "page_count")? / 4
    {
        return Ok(());
    }
    tracing::info!("compacting the database file");
    crate::copy::sort_on_disk(&connection)?;
    let sql = "PRAGMA auto_vacuum = INCREMENTAL; VACUUM; PRAGMA wal_checkpoint(TRUNCATE)";
    connection.execute_batch(sql).map_err(error)
}

/// Enables incremental vacuum for a new file, so that it can shrink later. This must happen before its first write.
pub(super) fn prepare_new_file(connection: &Connection) -> rusqlite::Result<()> {
    if connection.pragma_query_value(None, "page_count", |row| row.get::<_, i64>(0))? == 0 {
        connection.execute_batch("PRAGMA auto_vacuum = INCREMENTAL")?;
    }
    Ok(())
}

//! Makes the target of a copy fast to fill. Its mark keeps servers away until all of this is undone.
//!
//! Rows arrive in key order, so other indexes would be written all over. Building them at the end only takes a sort. Commits do
//! not wait for the disk: a crash loses the last batches as a whole, and the copy continues before them.

use super::{Side, on};
use crate::Error;
use crate::sqlite::error;

/// The large secondary indexes, as the migrations define them.
const SQLITE_INDEXES: &[(&str, &str)] = &[("archive_message", "archive (message)")];
const POSTGRES_INDEXES: &[(&str, &str)] = &[
    ("archive_message", "archive (message)"),
    ("archive_peer", "archive (owner, peer, pos)"),
    ("message_words", "message_text USING gin (words)"),
];

impl Side {
    fn late_indexes(&self) -> &'static [(&'static str, &'static str)] {
        match self {
            Side::Sqlite(_) => SQLITE_INDEXES,
            Side::Postgres(_) => POSTGRES_INDEXES,
        }
    }

    pub(super) async fn begin_bulk_load(&mut self) -> Result<(), Error> {
        let mut statements = Vec::new();
        for (name, _) in self.late_indexes() {
            statements.push(format!("DROP INDEX IF EXISTS {name}"));
        }
        self.transaction(statements).await?;
        match self {
            Side::Sqlite(side) => {
                on(side, |c| {
                    c.execute_batch("PRAGMA synchronous = NORMAL")
                        .map_err(error)
                })
                .await
            }
            // Each batch says so for its own transaction, because the connection may be a pooler's.
            Side::Postgres(_) => Ok(()),
        }
    }

    /// Builds the indexes. The next commit makes everything durable.
    pub(super) async fn end_bulk_load(&mut self) -> Result<(), Error> {
        let mut statements = Vec::new();
        match self {
            Side::Sqlite(side) => on(side, sort_on_disk).await?,
            Side::Postgres(_) => {
                statements.push("SET LOCAL maintenance_work_mem = '128MB'".to_owned())
            }
        }
        for (name, definition) in self.late_indexes() {
            statements.push(format!("CREATE INDEX IF NOT EXISTS {name} ON {definition}"));
        }
        self.transaction(statements).await
    }
}

/// A sort in memory would grow with the archive. The database's directory is used, because a container may have no other.
fn sort_on_disk(connection: &rusqlite::Connection) -> Result<(), Error> {
    let file = connection.path().map(std::path::Path::new);
    if let Some(directory) = file.and_then(|file| file.parent()?.to_str()) {
        connection
            .pragma_update(None, "temp_store_directory", directory)
            .map_err(error)?;
    }
    connection
        .execute_batch("PRAGMA temp_store = FILE; PRAGMA synchronous = FULL")
        .map_err(error)
}

//! Speeds up writing to the target of a copy. The unfinished-copy mark keeps servers from opening the target meanwhile.
//!
//! Rows arrive in primary key order, so secondary indexes would need random writes. They are built at the end instead, by
//! sorting. Commits do not wait for the disk: a crash loses only whole batches, which the resumed copy writes again.

use super::{Side, blocking};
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
    fn deferred_indexes(&self) -> &'static [(&'static str, &'static str)] {
        match self {
            Side::Sqlite(_) => SQLITE_INDEXES,
            Side::Postgres(..) => POSTGRES_INDEXES,
        }
    }

    pub(super) async fn begin_bulk_load(&mut self) -> Result<(), Error> {
        let mut statements = Vec::new();
        for (name, _) in self.deferred_indexes() {
            statements.push(format!("DROP INDEX IF EXISTS {name}"));
        }
        self.transaction(statements).await?;
        match self {
            Side::Sqlite(side) => {
                blocking(side, |c| {
                    c.execute_batch("PRAGMA synchronous = NORMAL")
                        .map_err(error)
                })
                .await
            }
            // On PostgreSQL, each batch turns off `synchronous_commit` itself, because a pooler may share the connection. This
            // disables the trigger that records spans row by row (see `partitions`). They are recorded later instead.
            Side::Postgres(pooled, _) => crate::postgres::partitions::track_below(pooled, 0).await,
        }
    }

    /// Builds the indexes. The next commit makes everything durable.
    pub(super) async fn end_bulk_load(&mut self) -> Result<(), Error> {
        let mut statements = Vec::new();
        match self {
            Side::Sqlite(side) => blocking(side, sort_on_disk).await?,
            Side::Postgres(..) => {
                statements.push("SET LOCAL maintenance_work_mem = '128MB'".to_owned())
            }
        }
        for (name, definition) in self.deferred_indexes() {
            statements.push(format!("CREATE INDEX IF NOT EXISTS {name} ON {definition}"));
        }
        self.transaction(statements).await
    }
}

/// Makes SQLite sort in temporary files, because a large archive may not fit in memory. They go in the database's directory,
/// which may be the only writable one in a container.
pub(crate) fn sort_on_disk(connection: &rusqlite::Connection) -> Result<(), Error> {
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

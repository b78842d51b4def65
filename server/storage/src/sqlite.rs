//! The SQLite engine: one file in WAL mode, one writer thread and a few reader threads.

mod access;
mod accounts;
mod archive;
mod archive_commit;
mod archive_query;
mod clients;
mod conversations;
mod damage;
mod erasures;
mod free_space;
mod hooks;
mod idempotency;
mod imports;
mod invitations;
pub(crate) mod maintenance;
pub(crate) mod migrate;
mod outbox;
mod preferences;
pub(crate) mod pubsub;
mod pubsub_changes;
mod pubsub_collections;
mod pubsub_events;
mod pubsub_start;
mod push;
mod resend_keys;
pub(crate) mod reserve;
mod rooms;
mod roster;
pub(crate) mod salvage;
mod search_index;
mod search_steps;
mod sessions;
pub(crate) mod sql;
mod stored_hosts;
mod strangers;
pub(crate) mod tables;
mod transfers;
mod uploads;
mod worker;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;
use rusqlite::Connection;
use rusqlite::config::DbConfig;

use crate::commit_outcomes::CommitOutcomes;
use crate::{Error, SqliteConfig, Synchronous};
use damage::DamageRecord;
use worker::{Outcome, Readers, Writer};

pub(crate) struct Sqlite {
    config: SqliteConfig,
    writer: Writer,
    /// Logins, rosters, and every small read.
    login: Readers,
    /// Pages of the archive, which may be slow.
    archive: Readers,
    /// The outcomes of archive commits whose callers have timed out, by ticket.
    outcomes: Arc<Mutex<CommitOutcomes>>,
    next_ticket: AtomicU64,
    damage: Arc<DamageRecord>,
}

impl Sqlite {
    pub(crate) async fn open(config: &SqliteConfig) -> Result<Sqlite, Error> {
        let config = config.clone();
        tokio::task::spawn_blocking(move || {
            let mut writing = connect(&config, ConnectionPurpose::Write)?;
            migrate::run(&mut writing)?;
            let damage = Arc::new(DamageRecord::of(&config.path));
            let readers = |count: usize, connection_use| {
                let reading = (0..count.max(1)).map(|_| connect(&config, connection_use));
                Readers::start(
                    reading.collect::<Result<_, _>>()?,
                    config.deadline,
                    damage.clone(),
                )
            };
            Ok(Sqlite {
                writer: Writer::start(writing, config.deadline, damage.clone())?,
                login: readers(config.login_readers, ConnectionPurpose::Login)?,
                archive: readers(config.archive_readers, ConnectionPurpose::Archive)?,
                config,
                outcomes: Arc::default(),
                next_ticket: AtomicU64::new(1),
                damage,
            })
        })
        .await
        .map_err(|e| Error::Other(e.to_string()))?
    }

    /// Runs `work` atomically on the writer thread. It may share a transaction with other writes.
    fn write<T, F>(&self, work: F) -> Outcome<'_, T>
    where
        T: Send + 'static,
        F: FnOnce(&Connection) -> Result<T, Error> + Send + 'static,
    {
        self.writer.run(move |connection, _| work(connection))
    }

    /// Runs `work` on a snapshot, on the reader threads for short reads.
    fn read<T, F>(&self, work: F) -> Outcome<'_, T>
    where
        T: Send + 'static,
        F: FnOnce(&Connection) -> Result<T, Error> + Send + 'static,
    {
        self.login.run(work)
    }

    /// Like `read`, but on the threads for archive queries.
    fn read_page<T, F>(&self, work: F) -> Outcome<'_, T>
    where
        T: Send + 'static,
        F: FnOnce(&Connection) -> Result<T, Error> + Send + 'static,
    {
        self.archive.run(work)
    }
}

/// What a connection is for. Only the writer's may write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConnectionPurpose {
    /// Every change.
    Write,
    /// Short reads: logins, rosters, the account cache.
    Login,
    /// Pages of archives.
    Archive,
}

impl ConnectionPurpose {
    /// The size of the connection's page cache, in addition to the operating system's. Short reads need little: they share only
    /// the upper pages of a few B-trees.
    fn cache_kib(self) -> u32 {
        match self {
            ConnectionPurpose::Write | ConnectionPurpose::Archive => 8_000,
            ConnectionPurpose::Login => 256,
        }
    }
}

/// Opens the file with the settings of this engine.
pub(crate) fn connect(
    config: &SqliteConfig,
    connection_use: ConnectionPurpose,
) -> Result<Connection, Error> {
    if !config.path.exists() {
        // A record of damage is about the file that had this name before.
        drop(DamageRecord::of(&config.path).remove());
    }
    let connection = Connection::open(&config.path).map_err(open_error)?;
    connection.busy_timeout(config.deadline).map_err(error)?;
    connection.set_prepared_statement_cache_capacity(256);
    // Otherwise SQLite compiles a statement with `LIMIT ?` again at each use, because the value might change its plan.
    connection
        .set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)
        .map_err(error)?;
    free_space::prepare_new_file(&connection).map_err(open_error)?;
    let synchronous = match config.synchronous {
        Synchronous::Full => "FULL",
        Synchronous::Off => "OFF",
    };
    // fullfsync: F_FULLFSYNC where the system's fsync leaves data in the disk's cache (macOS).
    // wal_autocheckpoint counts pages, journal_size_limit is 64 MiB, and a negative cache_size is in KiB.
    // secure_delete: deleted messages and accounts must not stay readable in free pages.
    connection
        .execute_batch(&format!(
            "PRAGMA journal_mode = WAL; PRAGMA synchronous = {synchronous}; PRAGMA fullfsync = ON;
             PRAGMA checkpoint_fullfsync = ON; PRAGMA foreign_keys = ON; PRAGMA temp_store = MEMORY;
             PRAGMA cache_size = -{}; PRAGMA wal_autocheckpoint = 4000; PRAGMA journal_size_limit = 67108864;
             PRAGMA secure_delete = ON; PRAGMA trusted_schema = OFF; PRAGMA query_only = {};",
            connection_use.cache_kib(),
            if connection_use == ConnectionPurpose::Write {
                "OFF"
            } else {
                "ON"
            }
        ))
        .map_err(open_error)?;
    Ok(connection)
}

/// Classifies an SQLite error. It never returns `Unknown`: if a commit's outcome is unknown, the process exits (`worker.rs`).
pub(crate) fn error(error: rusqlite::Error) -> Error {
    use rusqlite::ErrorCode as Code;
    match error.sqlite_error_code() {
        Some(
            Code::DatabaseBusy
            | Code::DatabaseLocked
            | Code::ReadOnly
            | Code::CannotOpen
            | Code::SystemIoFailure
            | Code::DiskFull
            | Code::OperationInterrupted,
        ) => Error::Unavailable(error.to_string()),
        Some(Code::DatabaseCorrupt | Code::NotADatabase) => Error::Corrupt(error.to_string()),
        _ => Error::Other(error.to_string()),
    }
}

/// Classifies an error at startup, where a permission error on the file or its directory is permanent.
pub(crate) fn open_error(failure: rusqlite::Error) -> Error {
    use rusqlite::ErrorCode as Code;
    match failure.sqlite_error_code() {
        Some(Code::CannotOpen | Code::ReadOnly) => Error::Other(failure.to_string()),
        _ => error(failure),
    }
}

/// Executes a cached statement, and returns the number of changed rows.
pub(crate) fn execute(
    connection: &Connection,
    sql: &str,
    params: impl rusqlite::Params,
) -> Result<usize, Error> {
    connection
        .prepare_cached(sql)
        .and_then(|mut statement| statement.execute(params))
        .map_err(error)
}

/// The one row of a cached statement, or `None`.
fn optional<T>(
    connection: &Connection,
    sql: &str,
    params: impl rusqlite::Params,
    map: impl FnOnce(&rusqlite::Row<'_>) -> rusqlite::Result<T>,
) -> Result<Option<T>, Error> {
    use rusqlite::OptionalExtension;
    connection
        .prepare_cached(sql)
        .and_then(|mut statement| statement.query_row(params, map).optional())
        .map_err(error)
}

/// All rows of a cached statement.
fn all<T>(
    connection: &Connection,
    sql: &str,
    params: impl rusqlite::Params,
    map: impl FnMut(&rusqlite::Row<'_>) -> rusqlite::Result<T>,
) -> Result<Vec<T>, Error> {
    connection
        .prepare_cached(sql)
        .and_then(|mut statement| {
            statement
                .query_map(params, map)?
                .collect::<rusqlite::Result<Vec<T>>>()
        })
        .map_err(error)
}

/// Reads a blob column, treating NULL as empty.
fn blob(row: &rusqlite::Row<'_>, index: usize) -> rusqlite::Result<Vec<u8>> {
    Ok(row.get::<_, Option<Vec<u8>>>(index)?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;
    use crate::Accounts;

    #[test]
    fn a_bound_limit_does_not_recompile_the_statement() {
        let config = SqliteConfig::new(":memory:");
        let connection = connect(&config, ConnectionPurpose::Login).unwrap();
        let sql = "SELECT name FROM sqlite_schema LIMIT ?1";
        let mut statement = connection.prepare(sql).unwrap();
        for limit in 1..4 {
            statement.exists([limit]).unwrap();
        }
        let recompiled = statement.get_status(rusqlite::StatementStatus::RePrepare);
        assert_eq!(recompiled, 0);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn slow_archive_queries_do_not_block_logins() {
        let name = format!("eider-sqlite-pools-{}.sqlite", std::process::id());
        let path = std::env::temp_dir().join(name);
        let config = SqliteConfig::new(&path);
        let engine = Arc::new(Sqlite::open(&config).await.expect("opens"));
        let pages = config.archive_readers;
        let (held, done) = (
            Arc::new(Barrier::new(pages + 1)),
            Arc::new(Barrier::new(pages + 1)),
        );
        let reads: Vec<_> = (0..pages)
            .map(|_| {
                let (engine, held, done) = (engine.clone(), held.clone(), done.clone());
                tokio::spawn(async move {
                    let slow = engine.read_page(move |_| {
                        held.wait();
                        done.wait();
                        Ok(())
                    });
                    slow.await
                })
            })
            .collect();
        tokio::task::spawn_blocking(move || held.wait())
            .await
            .expect("every page is being read");
        let nobody = engine.account_login("example.org", "nobody").await;
        assert!(nobody.expect("a login is read meanwhile").is_none());
        tokio::task::spawn_blocking(move || done.wait())
            .await
            .expect("the pages end");
        for read in reads {
            read.await.expect("ran").expect("was read");
        }
        crate::Maintenance::close(&*engine).await;
        for suffix in ["", "-wal", "-shm"] {
            let _ = std::fs::remove_file(format!("{}{suffix}", path.display()));
        }
    }
}

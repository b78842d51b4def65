//! The server's own values, checks and backups on SQLite.

use std::collections::HashSet;
use std::path::Path;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use rusqlite::{Connection, OpenFlags, params};

use super::accounts::remove_step;
use super::damage::{REPAIR, check_integrity};
use super::pubsub_changes::remove_node_step;
use super::{Sqlite, all, error, execute, free_space, migrate, optional, reserve, tables};
use crate::backup_file::BackupFile;
use crate::damage;
use crate::maintenance::{SWEEP_EXPIRED, SWEEP_REMOVAL_STEPS};
use crate::progress::Meter;
use crate::{
    AccountId, Description, Error, Finding, IndexSize, Location, Maintenance, MaintenanceLock,
    Obstacle, PoolState, Progress, TableCount, Timestamp,
};

/// The number of pages that an online backup copies in one step.
const BACKUP_STEP_PAGES: std::ffi::c_int = 512;
/// Rows of one kind deleted in one transaction of a sweep.
const SWEEP_STEP_ROWS: u32 = 1000;
/// The pause between two steps of shrinking the file, which leaves the writer thread to other writes.
const RECLAIM_PAUSE: Duration = Duration::from_millis(20);
/// Resend keys are digests of sent messages, which detect duplicates. The newest ones are in the short table `resend_key_log`.
const SWEEP_RESEND_KEYS: &str = "DELETE FROM resend_key WHERE (account, at, key) IN
     (SELECT * FROM (SELECT account, at, key FROM resend_key WHERE at < ?1 LIMIT ?2) AS batch)";

#[async_trait]
impl Maintenance for Sqlite {
    async fn meta_get(&self, key: &str) -> Result<Option<Vec<u8>>, Error> {
        let key = key.to_owned();
        self.read(move |c| {
            optional(c, "SELECT value FROM meta WHERE key = ?1", [key], |row| {
                row.get(0)
            })
        })
        .await
    }

    async fn meta_init(&self, key: &str, value: &[u8]) -> Result<Vec<u8>, Error> {
        let (key, value) = (key.to_owned(), value.to_vec());
        self.write(move |connection| {
            let sql = "INSERT INTO meta (key, value) VALUES (?1, ?2) ON CONFLICT (key) DO NOTHING";
            execute(connection, sql, params![key, value])?;
            let stored = optional(
                connection,
                "SELECT value FROM meta WHERE key = ?1",
                [key],
                |row| row.get(0),
            )?;
            Ok(stored.unwrap_or(value))
        })
        .await
    }

    async fn meta_set(&self, key: &str, value: &[u8]) -> Result<(), Error> {
        let (key, value) = (key.to_owned(), value.to_vec());
        let sql = "INSERT INTO meta (key, value) VALUES (?1, ?2) ON CONFLICT (key) DO UPDATE SET value = excluded.value";
        self.write(move |c| execute(c, sql, params![key, value]).map(drop))
            .await
    }

    async fn meta_swap(&self, key: &str, old: &[u8], new: &[u8]) -> Result<bool, Error> {
        let values = (key.to_owned(), old.to_vec(), new.to_vec());
        let sql = "UPDATE meta SET value = ?3 WHERE key = ?1 AND value = ?2";
        self.write(move |c| Ok(execute(c, sql, values)? > 0)).await
    }

    async fn meta_remove(&self, key: &str) -> Result<bool, Error> {
        let (key, sql) = (key.to_owned(), "DELETE FROM meta WHERE key = ?1");
        self.write(move |c| Ok(execute(c, sql, [key])? > 0)).await
    }

    async fn location(&self) -> Result<Location, Error> {
        let path = self.config.path.clone();
        self.read(move |_| Ok(Location::of_sqlite(&path))).await
    }

    async fn ping(&self) -> Result<u64, Error> {
        let start = Instant::now();
        self.read(|c| optional(c, "SELECT 1", [], |row| row.get::<_, i64>(0)))
            .await?;
        Ok(start.elapsed().as_micros() as u64)
    }

    async fn describe(&self) -> Result<Description, Error> {
        let latency_us = self.ping().await?;
        let path = self.config.path.clone();
        let connections_wanted = self.login.count + self.archive.count + 1;
        // Read the writer connection's settings, because only it commits.
        let (journal, synchronous) = self.write(settings).await?;
        let described = self.read(move |connection| {
            describe(
                connection,
                &path,
                journal,
                synchronous,
                connections_wanted,
                latency_us,
            )
        });
        let mut description = described.await?;
        if let Some(reason) = self.damage.reason() {
            description.findings.push(damage::finding(&reason, REPAIR));
        }
        Ok(description)
    }

    async fn obstacle(&self) -> Result<Option<Obstacle>, Error> {
        Ok(None)
    }

    fn answering_server(&self, _: Duration) -> Option<Timestamp> {
        None
    }

    fn pools(&self) -> Vec<PoolState> {
        vec![
            PoolState {
                name: "writer",
                connections_max: 1,
                connections_open: 1,
                in_use: u32::from(self.writer.waiting() > 0),
                waiting: self.writer.waiting(),
                turn_time: std::time::Duration::ZERO,
                problem: None,
            },
            self.login.state("login"),
            self.archive.state("archive"),
        ]
    }

    /// Takes no lock, because the data directory is locked already. Nothing writes yet, so this is the time to compact the file.
    async fn claim(&self) -> Result<(), Error> {
        let config = self.config.clone();
        if let Ok(Err(error)) =
            tokio::task::spawn_blocking(move || free_space::convert(&config)).await
        {
            tracing::warn!(%error, "cannot compact the database file; its free pages will be reused");
        }
        Ok(())
    }

    async fn claim_keeping(&self, _unchanged: &HashSet<AccountId>) -> Result<(), Error> {
        self.claim().await
    }

    async fn try_maintenance_lock(&self) -> Result<Option<MaintenanceLock>, Error> {
        Ok(Some(MaintenanceLock { _lock: None }))
    }

    /// Only PostgreSQL has monthly partitions to create.
    async fn prepare_ahead(&self, _now: Timestamp) -> Result<(), Error> {
        Ok(())
    }

    async fn forget_deleted_words(&self, size: IndexSize) -> Result<(), Error> {
        self.rebuild_search_index(size).await?;
        self.writer.truncate_log().await
    }

    async fn reclaim_space(&self) -> Result<(), Error> {
        while self.write(free_space::step).await? {
            tokio::time::sleep(RECLAIM_PAUSE).await;
        }
        self.writer.truncate_log().await?;
        let path = self.config.path.clone();
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || reserve::create(&path)).await {
            tracing::info!(%error, "cannot reserve disk space for deletions on a full disk");
        }
        Ok(())
    }

    async fn sweep(&self, resend_keys_before: Timestamp) -> Result<u64, Error> {
        self.write(move |connection| {
            let mut deleted = execute(
                connection,
                SWEEP_RESEND_KEYS,
                params![resend_keys_before.0, SWEEP_STEP_ROWS],
            )? as u64;
            let sql = "DELETE FROM resend_key_log WHERE at < ?1";
            deleted += execute(connection, sql, [resend_keys_before.0])? as u64;
            deleted += sweep_archives(connection)? + remove_node_step(connection, None)?;
            // Expired room name reservations, CAPTCHAs and spam counters come last, because reservations have no index by time.
            if deleted == 0 {
                for sql in SWEEP_EXPIRED {
                    deleted += execute(connection, sql, [resend_keys_before.0])? as u64;
                }
            }
            Ok(deleted)
        })
        .await
    }

    async fn account_ids(&self, after: AccountId, limit: u32) -> Result<Vec<AccountId>, Error> {
        let sql = "SELECT id FROM account WHERE id > ?1 ORDER BY id LIMIT ?2";
        self.read(move |c| {
            all(c, sql, params![after.0, limit], |row| {
                Ok(AccountId(row.get(0)?))
            })
        })
        .await
    }

    async fn backup(
        &self,
        target: &Path,
        progress: Progress<'_>,
    ) -> Result<Vec<TableCount>, Error> {
        let (path, target) = (self.config.path.clone(), target.to_owned());
        let written = blocking(progress, move |progress| {
            backup(&path, &target, progress).map_err(|failure| blame(&path, failure))
        });
        written
            .await
            .inspect_err(|failure| self.damage.notice(failure))
    }

    async fn verify(&self, progress: Progress<'_>) -> Result<Vec<TableCount>, Error> {
        let path = self.config.path.clone();
        let read = blocking(progress, move |progress| {
            check_integrity(&open_to_read(&path)?)?;
            counts_of(&path, progress)
        });
        let counts = read
            .await
            .inspect_err(|failure| self.damage.notice(failure))?;
        self.damage.remove()?;
        Ok(counts)
    }

    async fn damage(&self) -> Result<Option<String>, Error> {
        Ok(self.damage.reason())
    }

    async fn counts(&self, progress: Progress<'_>) -> Result<Vec<TableCount>, Error> {
        let path = self.config.path.clone();
        blocking(progress, move |progress| counts_of(&path, progress)).await
    }

    async fn close(&self) {
        self.login.close().await;
        self.archive.close().await;
        self.writer.close().await;
    }
}

/// Deletes a part of the archives of removed accounts and rooms.
fn sweep_archives(connection: &Connection) -> Result<u64, Error> {
    let (sql, mut deleted) = ("SELECT id FROM removed_account LIMIT 1", 0);
    for _ in 0..SWEEP_REMOVAL_STEPS {
        let Some(id) = optional(connection, sql, [], |row| row.get::<_, i64>(0))? else {
            break;
        };
        // An owner's last step deletes only its row in `removed_account`.
        deleted += remove_step(connection, AccountId(id))?.max(1);
        if deleted >= u64::from(SWEEP_STEP_ROWS) {
            break;
        }
    }
    Ok(deleted)
}

fn settings(connection: &Connection) -> Result<(String, i64), Error> {
    let journal: String = connection
        .pragma_query_value(None, "journal_mode", |row| row.get(0))
        .map_err(error)?;
    let synchronous: i64 = connection
        .pragma_query_value(None, "synchronous", |row| row.get(0))
        .map_err(error)?;
    Ok((journal, synchronous))
}

fn describe(
    connection: &Connection,
    path: &Path,
    journal: String,
    synchronous: i64,
    connections_wanted: u32,
    latency_us: u64,
) -> Result<Description, Error> {
    let encoding = connection
        .pragma_query_value(None, "encoding", |row| row.get(0))
        .map_err(error)?;
    let durable = synchronous >= 2 && journal.eq_ignore_ascii_case("wal");
    let name = ["off", "normal", "full", "extra"]
        .get(synchronous as usize)
        .copied()
        .unwrap_or("unknown");
    let read_only = std::fs::metadata(path).is_ok_and(|meta| meta.permissions().readonly());
    let mut findings = Vec::new();
    if !durable {
        findings.push(Finding {
            problem: format!("SQLite runs with synchronous={name}, journal_mode={journal}"),
            effect: "a power cut can lose acknowledged messages".into(),
            remedy: "remove the setting that weakens it; the default is synchronous=FULL".into(),
        });
    }
    let size = |suffix: &str| {
        let mut name = path.as_os_str().to_owned();
        name.push(suffix);
        std::fs::metadata(name).map_or(0, |meta| meta.len())
    };
    Ok(Description {
        engine: "sqlite",
        version: rusqlite::version().to_owned(),
        encoding,
        schema_version: migrate::usable_version(connection)?,
        schema_expected: migrate::NEWEST,
        durability: vec![
            ("synchronous".into(), name.into()),
            ("journal_mode".into(), journal),
        ],
        durable,
        survives_primary: false,
        read_only,
        connections_max: None,
        connections_others: 0,
        connections_wanted,
        role: String::new(),
        warnings: Vec::new(),
        size_bytes: size("") + size("-wal"),
        latency_us,
        replica_problem: None,
        findings,
    })
}

/// Copies the database with SQLite's online backup, verifies the new file, and returns its row counts.
fn backup(path: &Path, target: &Path, progress: Progress<'_>) -> Result<Vec<TableCount>, Error> {
    let file = BackupFile::new(target)?;
    let source = open_to_read(path)?;
    // Keep a read transaction open, or each concurrent write would restart the backup.
    source
        .execute_batch("BEGIN; SELECT count(*) FROM meta")
        .map_err(error)?;
    // For the progress, count four equal phases: the copy, the integrity check, and the checksums of both files.
    let rows: u64 = tables::count_rows(&source)?.iter().sum();
    let meter = Meter::new(progress, 4 * rows);
    copy_pages(&source, &file, &|done, all| {
        meter.report("copy", rows * done / all)
    })?;
    meter.report("integrity check", rows);
    let report = |table: &str, rows: u64| meter.report(table, rows);
    let written = counts_of(file.path(), &report)?;
    let original = tables::counts(&source, &report)?;
    if written != original {
        return Err(Error::Corrupt(
            "the backup differs from the source database".into(),
        ));
    }
    file.finish()?;
    Ok(written)
}

/// Copies a database, and checks the integrity of what the disk then has. `report` gets the copied pages, and all pages.
pub(crate) fn copy_pages(
    source: &Connection,
    file: &BackupFile,
    report: &dyn Fn(u64, u64),
) -> Result<(), Error> {
    let mut copy = Connection::open(file.path()).map_err(error)?;
    {
        let backup = rusqlite::backup::Backup::new(source, &mut copy).map_err(error)?;
        loop {
            let step = backup.step(BACKUP_STEP_PAGES).map_err(error)?;
            let pages = backup.progress();
            let done = pages
                .pagecount
                .saturating_sub(pages.remaining)
                .unsigned_abs();
            if done > 0 {
                report(done.into(), pages.pagecount.unsigned_abs().max(1).into());
            }
            if step == rusqlite::backup::StepResult::Done {
                break;
            }
        }
    }
    // The copy has inherited WAL mode. Turn it off, so that the backup is a single file.
    copy.execute_batch("PRAGMA journal_mode = DELETE")
        .map_err(error)?;
    drop(copy);
    file.flush()?;
    check_integrity(&open_to_read(file.path())?)
}

/// A backup that turns out damaged may be the fault of the target's disk, which must not count as damage of the database.
fn blame(database: &Path, failure: Error) -> Error {
    let Error::Corrupt(problem) = failure else {
        return failure;
    };
    match open_to_read(database).and_then(|source| check_integrity(&source)) {
        Ok(()) => Error::Other(format!("the backup cannot be read back: {problem}")),
        Err(damage) => damage,
    }
}

/// A second connection to the file, which only reads.
pub(crate) fn open_to_read(path: &Path) -> Result<Connection, Error> {
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    Connection::open_with_flags(path, flags).map_err(error)
}

/// Runs `work` on a blocking thread, and forwards its progress reports to `progress` in the calling task.
async fn blocking<T: Send + 'static>(
    progress: Progress<'_>,
    work: impl FnOnce(Progress<'_>) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
    let done = tokio::task::spawn_blocking(move || {
        work(&move |table: &str, rows| drop(sender.send((table.to_owned(), rows))))
    });
    while let Some((table, rows)) = receiver.recv().await {
        progress(&table, rows);
    }
    done.await.map_err(|e| Error::Other(e.to_string()))?
}

/// The row counts and checksums of a database file, from one snapshot.
fn counts_of(path: &Path, progress: Progress<'_>) -> Result<Vec<TableCount>, Error> {
    let connection = open_to_read(path)?;
    connection.execute_batch("BEGIN").map_err(error)?;
    tables::counts(&connection, progress)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// There may be millions of keys, and the writer thread runs this sweep every minute.
    #[test]
    fn old_resend_keys_are_found_without_reading_all() {
        let mut connection = Connection::open_in_memory().unwrap();
        migrate::run(&mut connection).unwrap();
        let plan: Vec<String> = all(
            &connection,
            &format!("EXPLAIN QUERY PLAN {SWEEP_RESEND_KEYS}"),
            params![0, 1],
            |row| row.get("detail"),
        )
        .unwrap();
        assert!(
            plan.iter().all(|step| !step.starts_with("SCAN")),
            "{plan:?}"
        );
    }
}

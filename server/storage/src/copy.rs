//! Copies a whole database between engines, table by table in key order, so that an interrupted copy can resume. A backup of
//! PostgreSQL is a copy into an SQLite file, and a restore is a copy out of one.
//!
//! The target is marked as unfinished until the row count and checksum of every table match those of the source. A resumed copy
//! reads and counts the whole source again, but writes only the rows above each table's greatest key in the target.
//!
//! SQLite can hold rows that PostgreSQL rejects: those with a NUL in a text, or with an overlong key from an older version. Such
//! *risky* rows are written one at a time. `LeftOut` records those that fail, together with the rows that depend on them, so that
//! they can be reported and left out of the comparison.
//!
//! A `PooledConnection` is a PostgreSQL connection. `MovedRows` reads the rows that have moved to archive databases, as if they were still
//! in the main one. `TABLES[0]` is the key-value table `meta`.

mod bulk_load;
mod left_out;

use std::path::Path;

use rusqlite::Connection;

use crate::backup_file::{self, BackupFile};
use crate::damage::check_all_read;
use crate::invitations::named_by::OLD_ACCOUNTS_KEY;
use crate::postgres::archive_databases::snapshot::MovedRows;
use crate::postgres::damage::{DAMAGE_KEY, check_no_recorded_loss, count_rows};
use crate::postgres::pool::PooledConnection;
use crate::postgres::{NOW_US, Postgres, migrate as postgres_migrate, tables as postgres_tables};
use crate::progress::Meter;
use crate::reports::DELETE_COPIES_OF_CLOSED_REPORTS;
use crate::sqlite::maintenance::open_to_read;
use crate::sqlite::{
    ConnectionPurpose, connect, migrate as sqlite_migrate, tables as sqlite_tables,
};
use crate::tables::{Cell, TABLES, Table, row_digest};
use crate::{
    Config, Error, Progress, SqliteConfig, Synchronous, TableCount, UNRECORDED, schema_version,
};
use left_out::LeftOut;

pub(crate) use bulk_load::sort_on_disk;

/// The key in `meta` that marks the target of an unfinished copy, with the source's name as its value. No server opens a database
/// that has this mark.
pub(crate) const UNFINISHED_KEY: &str = "copied_from";

/// The tables that a server writes to even without accounts. A target counts as empty despite their rows, which a copy replaces.
const METRIC_HISTORY: &str = "metric_history";
const ERASURES: &str = "erasure";

/// The schema versions that a copy can read: their tables are a subset of [`TABLES`].
const READABLE_SCHEMAS: std::ops::RangeInclusive<i64> = 2..=postgres_migrate::NEWEST;
const _: () = assert!(postgres_migrate::NEWEST == sqlite_migrate::NEWEST);

/// How far a restore advances archive positions and roster versions, so that values issued to clients after the backup are not
/// reused. Positions are then set to the current time in microseconds, as on PostgreSQL, unless they are already higher because a
/// clock was ahead.
const RESTORE_ADVANCE: i64 = 1 << 32;

/// The schema whose migration writes [`UNRECORDED`] and [`OLD_ACCOUNTS_KEY`]. It finds no accounts in the empty target of a copy.
const FIRST_RECORDING_SCHEMA: i64 = 49;

/// The current time in microseconds, in the SQL of a database's engine.
fn now_in(database: &Config) -> &'static str {
    match database {
        Config::Sqlite(_) => "(unixepoch() * 1000000)",
        Config::Postgres(_) => NOW_US,
    }
}

/// The statements that store what the migration to [`FIRST_RECORDING_SCHEMA`] derives from the accounts.
fn unrecorded_times(database: &Config) -> [String; 2] {
    // SQLite's time is rounded down to a second.
    let now = format!("{} + 1000000", now_in(database));
    let digits = match database {
        Config::Sqlite(_) => "CAST(created_at AS BLOB)",
        Config::Postgres(_) => "convert_to(CAST(created_at AS text), 'UTF8')",
    };
    [
        format!(
            "INSERT INTO revocation (subject, at) SELECT '{UNRECORDED}', last_login FROM account
             WHERE last_login <= {now} ORDER BY last_login DESC LIMIT 1"
        ),
        format!(
            "INSERT INTO meta (key, value) SELECT '{OLD_ACCOUNTS_KEY}', {digits} FROM account
             WHERE created_at <= {now} ORDER BY created_at DESC LIMIT 1 ON CONFLICT DO NOTHING"
        ),
    ]
}

/// Copies a database into another, which must be empty or hold an unfinished copy of the same source. No server may use either.
/// Compares the row count and checksum of every table, and returns them with the rows that the target rejected.
pub async fn copy(
    from: &Config,
    to: &Config,
    progress: Progress<'_>,
) -> Result<Vec<TableCount>, Error> {
    copy_and_finish(from, to, progress, &[]).await
}

/// Runs a copy, and then the SQL statements in `final_statements` in the transaction that marks the copy as finished.
async fn copy_and_finish(
    from: &Config,
    to: &Config,
    progress: Progress<'_>,
    final_statements: &[String],
) -> Result<Vec<TableCount>, Error> {
    let mut source = Side::source(from).await?;
    let mut target = Side::target(to).await?;
    let mut final_statements = final_statements.to_vec();
    if source.schema().await? < FIRST_RECORDING_SCHEMA {
        final_statements.extend(unrecorded_times(to));
    }

    let source_name = name(from);
    let result = run(&mut source, &mut target, &source_name, progress).await;
    if let Side::Postgres(mut pooled, _) = source {
        pooled.end(Ok(())).await?;
    }
    let counts = result?;
    target.finish_copy(&final_statements).await?;
    Ok(counts)
}

/// Fills an empty database from a backup file. Archive positions and roster versions then continue far above the backup's.
pub async fn restore(
    backup: &Path,
    to: &Config,
    progress: Progress<'_>,
) -> Result<Vec<TableCount>, Error> {
    if !backup.exists() {
        return Err(Error::Other(format!("{}: no such file", backup.display())));
    }
    backup_file::check_complete(backup)?;
    let now = now_in(to);
    // A client whose roster version is below `roster_floor` gets the whole roster.
    let mut advance_counters = vec![format!(
        "UPDATE account SET roster_version = roster_version + {RESTORE_ADVANCE}, roster_floor = roster_version + {RESTORE_ADVANCE}"
    )];

    // New positions start above both columns. An account's watermark must stay, or its undelivered messages would count as
    // delivered. A room has none, and its floor must stay, or its occupants would seem to have missed deleted messages.
    let is_room = "EXISTS (SELECT 1 FROM room WHERE room.id = archive_owner.owner)";
    for (column, owners) in [
        ("pos_floor", format!("NOT {is_room}")),
        ("acked_up_to", is_room.to_owned()),
    ] {
        advance_counters.push(format!(
            "UPDATE archive_owner SET {column} = {RESTORE_ADVANCE}
             + CASE WHEN pos_floor > acked_up_to THEN pos_floor ELSE acked_up_to END WHERE {owners}"
        ));
        // Positions continue at the current time. One that was later even before the advance came from a clock that was ahead,
        // and keeps its advanced value.
        advance_counters.push(format!(
            "UPDATE archive_owner SET {column} = {now} WHERE {column} < {now} + {RESTORE_ADVANCE} AND {owners}"
        ));
    }

    let from = Config::Sqlite(SqliteConfig::new(backup));
    copy_and_finish(&from, to, progress, &advance_counters).await
}

/// Fails with `Conflict` unless a restore could fill this database: it is missing, empty, or holds an unfinished copy.
pub async fn check_restorable(to: &Config) -> Result<(), Error> {
    if !crate::exists(to).await? {
        return Ok(());
    }
    check_target(&mut Side::target(to).await?, None).await
}

/// Writes the snapshot of `source` to a new backup file, which is flushed to disk when this returns.
pub(crate) async fn to_file(
    source: &mut PooledConnection,
    moved: &mut MovedRows,
    target: &Path,
    progress: Progress<'_>,
) -> Result<Vec<TableCount>, Error> {
    let backup = BackupFile::new(target)?;
    let mut config = SqliteConfig::new(backup.path());
    // An incomplete backup is useless, so the file is flushed only once, at the end.
    config.synchronous = Synchronous::Off;
    let config = Config::Sqlite(config);
    let counted = count_rows(source).await?;
    let mut file = Side::target(&config).await?;
    // The migrations add entries that a restored source can lack, which would fail the comparison.
    file.transaction(vec!["DELETE FROM meta".into()]).await?;
    // While this mark is set, the triggers do not record the copied rows as revocations.
    file.set_mark("backup").await?;
    // The rows are copied, and then counted on both sides.
    let total = counted.iter().sum::<u64>() + moved.row_total().await?;
    let meter = Meter::new(progress, 3 * total);
    let report = |table: &str, rows: u64| meter.report(table, rows);
    for table in TABLES {
        let (mut last, mut copied) = (None, 0);
        while let Some(rows) = next_postgres_batch(source, moved, table, &mut last).await? {
            copied += rows.len() as u64;
            file.write(table, rows).await?;
            meter.report(table.name, copied);
        }
    }
    let sequences = postgres_tables::sequences(source).await?;
    file.set_sequences(sequences).await?;
    let unmark = format!("DELETE FROM meta WHERE key = '{UNFINISHED_KEY}'");
    file.transaction(vec![unmark]).await?;
    file.close()?;
    backup.flush()?;
    let read_back = async { Side::source(&config).await?.counts(&meter).await };
    let counts = read_back
        .await
        .map_err(|e| Error::Other(format!("the backup cannot be read back: {e}")))?;
    let read = postgres_tables::counts(source, moved, &report).await?;
    check_all_read(&read, &counted)?;
    if counts != read {
        return Err(Error::Other(
            "the backup differs from the source database".into(),
        ));
    }
    backup.finish()?;
    Ok(counts)
}

/// Reads the next batch of a table after the row `last`, and advances `last`. Returns `None` at the end of the table.
async fn next_postgres_batch(
    source: &mut PooledConnection,
    moved: &mut MovedRows,
    table: &'static Table,
    last: &mut Option<Vec<Cell>>,
) -> Result<Option<Vec<Vec<Cell>>>, Error> {
    let rows = moved.batch(source, table, last.as_deref()).await?;
    *last = rows.last().cloned();
    Ok(Some(rows).filter(|rows| !rows.is_empty()))
}

/// The name of a source database as it is recorded under [`UNFINISHED_KEY`]. It omits the URL's user and password.
fn name(config: &Config) -> String {
    match config {
        Config::Sqlite(sqlite) => format!("sqlite {}", sqlite.path.display()),
        Config::Postgres(postgres) => {
            let url = postgres.url.as_str();
            let (location, query) = url.split_once('?').unwrap_or((url, ""));
            let location = location.rsplit('@').next().unwrap_or_default();
            let is_public = |pair: &&str| {
                let key = pair.split('=').next().unwrap_or_default();
                // A percent-encoded key could spell `password` too.
                !key.ends_with("password") && !key.contains('%')
            };
            let query = Vec::from_iter(query.split('&').filter(is_public)).join("&");
            let separator = if query.is_empty() { "" } else { "?" };
            format!("postgres {location}{separator}{query}")
        }
    }
}

/// The source or the target of a copy.
enum Side {
    /// `None` only while `blocking` has passed the connection to another thread.
    Sqlite(Option<Connection>),
    Postgres(PooledConnection, MovedRows),
}

/// Runs blocking work on the side's connection.
async fn blocking<T: Send + 'static>(
    side: &mut Option<Connection>,
    work: impl FnOnce(&Connection) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let connection = side
        .take()
        .ok_or_else(|| Error::Other("the copy was aborted".into()))?;
    let run = move || {
        let result = work(&connection);
        (connection, result)
    };
    let (connection, result) = tokio::task::spawn_blocking(run)
        .await
        .map_err(|e| Error::Other(e.to_string()))?;
    *side = Some(connection);
    result
}

impl Side {
    async fn source(config: &Config) -> Result<Side, Error> {
        match config {
            Config::Sqlite(sqlite) => {
                let connection = open_to_read(&sqlite.path)?;
                if !READABLE_SCHEMAS.contains(&sqlite_migrate::version(&connection)?) {
                    return Err(Error::Other(
                        "the file has a schema that this version cannot read; use the version of Eider that created it".into(),
                    ));
                }
                // Read within one transaction, so that all tables are in the same state.
                connection
                    .execute_batch("BEGIN")
                    .map_err(crate::sqlite::error)?;
                Ok(Side::Sqlite(Some(connection)))
            }
            Config::Postgres(postgres) => {
                let mut pooled = Postgres::console_exclusive(postgres).await?;
                if !READABLE_SCHEMAS.contains(&postgres_migrate::version(&mut pooled).await?) {
                    return Err(Error::Other(
                        "the database has a schema that this version cannot read; use the version of Eider that \
                         created it".into(),
                    ));
                }
                pooled.begin_snapshot().await?;
                let moved = MovedRows::open(&mut pooled, postgres).await?;
                Ok(Side::Postgres(pooled, moved))
            }
        }
    }

    async fn target(config: &Config) -> Result<Side, Error> {
        match config {
            Config::Sqlite(sqlite) => {
                let mut connection = connect(sqlite, ConnectionPurpose::Write)?;
                sqlite_migrate::run(&mut connection)?;
                Ok(Side::Sqlite(Some(connection)))
            }
            Config::Postgres(postgres) => {
                let mut pooled = Postgres::console_exclusive(postgres).await?;
                postgres_migrate::run(&mut pooled).await?;
                Ok(Side::Postgres(pooled, MovedRows::default()))
            }
        }
    }

    async fn schema(&mut self) -> Result<i64, Error> {
        match self {
            Side::Sqlite(side) => blocking(side, sqlite_migrate::version).await,
            Side::Postgres(pooled, _) => postgres_migrate::version(pooled).await,
        }
    }

    async fn batch(
        &mut self,
        table: &'static Table,
        after: Option<Vec<Cell>>,
    ) -> Result<Vec<Vec<Cell>>, Error> {
        match self {
            Side::Sqlite(side) => {
                blocking(side, move |c| {
                    sqlite_tables::batch(c, table, after.as_deref())
                })
                .await
            }
            Side::Postgres(pooled, moved) => moved.batch(pooled, table, after.as_deref()).await,
        }
    }

    async fn last_key(&mut self, table: &'static Table) -> Result<Option<Vec<Cell>>, Error> {
        match self {
            Side::Sqlite(side) => blocking(side, move |c| sqlite_tables::last_key(c, table)).await,
            Side::Postgres(pooled, _) => postgres_tables::last_key(pooled, table).await,
        }
    }

    async fn write(&mut self, table: &'static Table, rows: Vec<Vec<Cell>>) -> Result<(), Error> {
        match self {
            Side::Sqlite(side) => {
                blocking(side, move |c| sqlite_tables::write(c, table, &rows)).await
            }
            Side::Postgres(pooled, _) => {
                if table.name == "archive" {
                    // Creates the monthly partitions that these rows need.
                    postgres_tables::prepare_months(pooled, &rows).await?;
                }
                pooled.begin().await?;
                // A crash loses only whole batches, which the resumed copy writes again.
                let async_commit = sqlx::query("SET LOCAL synchronous_commit = off");
                let result = match pooled.execute(async_commit).await {
                    Ok(_) => postgres_tables::write(pooled, table, &rows).await,
                    Err(error) => Err(error),
                };
                pooled.end(result).await
            }
        }
    }

    /// The greatest id that each id sequence may have issued. The target continues above it, so that no id is reused.
    async fn sequences(&mut self) -> Result<Vec<i64>, Error> {
        match self {
            Side::Sqlite(side) => blocking(side, sqlite_tables::sequences).await,
            Side::Postgres(pooled, _) => postgres_tables::sequences(pooled).await,
        }
    }

    async fn set_sequences(&mut self, greatest: Vec<i64>) -> Result<(), Error> {
        match self {
            Side::Sqlite(side) => {
                blocking(side, move |c| sqlite_tables::set_sequences(c, &greatest)).await
            }
            Side::Postgres(pooled, _) => postgres_tables::set_sequences(pooled, &greatest).await,
        }
    }

    /// The engine's own count of each table, and the number of rows in all databases.
    async fn count_rows(&mut self) -> Result<(Vec<u64>, u64), Error> {
        let (counted, moved) = match self {
            Side::Sqlite(side) => (blocking(side, sqlite_tables::count_rows).await?, 0),
            Side::Postgres(pooled, moved) => {
                // The copy would not have the record.
                check_no_recorded_loss(pooled).await?;
                (count_rows(pooled).await?, moved.row_total().await?)
            }
        };
        let total = counted.iter().sum::<u64>() + moved;
        Ok((counted, total))
    }

    async fn counts(&mut self, meter: &Meter<'_>) -> Result<Vec<TableCount>, Error> {
        let mut counts = Vec::new();
        for table in TABLES {
            let (mut count, mut last) = (empty_count(table), None);
            loop {
                let mut rows = self.batch(table, last).await?;
                add_rows(&mut count, &rows);
                last = rows.pop();
                if last.is_none() {
                    break;
                }
                meter.report(table.name, count.rows);
            }
            counts.push(count);
        }
        Ok(counts)
    }

    async fn set_mark(&mut self, mark: &str) -> Result<(), Error> {
        self.write(&TABLES[0], vec![mark_row(mark)]).await
    }

    /// Runs the statements in `final_statements` and removes the unfinished-copy mark and the source's record of damage, in one
    /// transaction.
    async fn finish_copy(&mut self, final_statements: &[String]) -> Result<(), Error> {
        let unmark = format!("DELETE FROM meta WHERE key IN ('{UNFINISHED_KEY}', '{DAMAGE_KEY}')");
        let mut statements = final_statements.to_vec();
        statements.extend(DELETE_COPIES_OF_CLOSED_REPORTS.map(str::to_owned));
        statements.push(unmark);
        // The source's `meta` has replaced the target's, and an older source does not say who can use the target's schema.
        statements.extend(schema_version::declaration(match self {
            Side::Sqlite(_) => sqlite_migrate::MIGRATIONS,
            Side::Postgres(..) => postgres_migrate::MIGRATIONS,
        }));
        self.transaction(statements).await
    }

    async fn transaction(&mut self, statements: Vec<String>) -> Result<(), Error> {
        match self {
            Side::Sqlite(side) => {
                let all = format!("BEGIN; {}; COMMIT", statements.join("; "));
                blocking(side, move |c| {
                    c.execute_batch(&all).map_err(crate::sqlite::error)
                })
                .await
            }
            Side::Postgres(pooled, _) => {
                pooled.begin().await?;
                let mut result = Ok(());
                for statement in statements {
                    if result.is_ok() {
                        let statement = sqlx::query(sqlx::AssertSqlSafe(statement));
                        result = pooled.execute(statement).await.map(drop);
                    }
                }
                pooled.end(result).await
            }
        }
    }

    /// Merges SQLite's write-ahead log into the database, so that a single file remains.
    fn close(self) -> Result<(), Error> {
        match self {
            Side::Sqlite(Some(connection)) => connection
                .execute_batch("PRAGMA journal_mode = DELETE")
                .map_err(crate::sqlite::error),
            _ => Ok(()),
        }
    }
}

fn empty_count(table: &Table) -> TableCount {
    TableCount {
        table: table.name.into(),
        rows: 0,
        checksum: 0,
        left_out: Vec::new(),
    }
}

fn add_rows(count: &mut TableCount, rows: &[Vec<Cell>]) {
    count.rows += rows.len() as u64;
    for row in rows {
        count.checksum = count.checksum.wrapping_add(row_digest(row));
    }
}

fn mark_row(mark: &str) -> Vec<Cell> {
    vec![
        Cell::Text(UNFINISHED_KEY.into()),
        Cell::Bytes(mark.as_bytes().to_vec()),
    ]
}

/// Subtracts the row of the unfinished-copy mark from the target's counts.
fn without_mark(mut counts: Vec<TableCount>, mark: &str) -> Vec<TableCount> {
    let meta = counts
        .iter_mut()
        .filter(|count| count.table == TABLES[0].name);
    for meta in meta {
        meta.rows -= 1;
        meta.checksum = meta.checksum.wrapping_sub(row_digest(&mark_row(mark)));
    }
    counts
}

/// Fails with `Conflict` unless the target is empty or holds an unfinished copy of the source `from` (`None`: of any source).
async fn check_target(target: &mut Side, from: Option<&str>) -> Result<(), Error> {
    let mark = target
        .batch(&TABLES[0], None)
        .await?
        .into_iter()
        .find_map(|row| match row.as_slice() {
            [Cell::Text(key), Cell::Bytes(value)] if key == UNFINISHED_KEY => Some(value.clone()),
            _ => None,
        });
    match mark {
        Some(mark) if from.is_none_or(|from| mark == from.as_bytes()) => return Ok(()),
        Some(_) => {
            return Err(Error::Conflict(
                "the target contains an unfinished copy from another source",
            ));
        }
        None => {}
    }
    for table in TABLES {
        if !["meta", METRIC_HISTORY, ERASURES].contains(&table.name)
            && target.last_key(table).await?.is_some()
        {
            return Err(Error::Conflict("the target is not empty"));
        }
    }
    Ok(())
}

/// Marks the target as unfinished, copies all tables, and compares the row counts and checksums. `from` is the source's name.
async fn run(
    source: &mut Side,
    target: &mut Side,
    from: &str,
    progress: Progress<'_>,
) -> Result<Vec<TableCount>, Error> {
    check_target(target, Some(from)).await?;
    target.set_mark(from).await?;
    // A server may have run on the empty target. Its rows, such as the state of its alerts, would fail the final comparison.
    let clear = vec![
        format!("DELETE FROM {METRIC_HISTORY}"),
        format!("DELETE FROM {ERASURES}"),
        format!("DELETE FROM meta WHERE key <> '{UNFINISHED_KEY}'"),
    ];
    target.transaction(clear).await?;
    // Postpones the secondary indexes until `end_bulk_load`.
    target.begin_bulk_load().await?;
    // The rows are copied, and then counted in the target.
    let (counted, total) = source.count_rows().await?;
    let meter = Meter::new(progress, 2 * total);
    let (mut left_out, mut source_counts) = (LeftOut::default(), Vec::new());
    for table in TABLES {
        source_counts.push(copy_table(source, target, table, &mut left_out, &meter).await?);
    }
    check_all_read(&source_counts, &counted)?;
    target.end_bulk_load().await?;
    let sequences = source.sequences().await?;
    target.set_sequences(sequences).await?;
    let expected = left_out.subtract_from(source_counts);
    let actual = without_mark(target.counts(&meter).await?, from);
    if expected != actual {
        let differing_tables: Vec<_> = expected
            .iter()
            .zip(&actual)
            .filter(|(a, b)| a != b)
            .map(|(a, _)| a.table.as_str())
            .collect();
        return Err(Error::Corrupt(format!(
            "the copy differs from the source in {}",
            differing_tables.join(", ")
        )));
    }
    Ok(left_out.add_names_to(actual))
}

/// Copies the rows that the target lacks. Returns the count of all rows in the source.
async fn copy_table(
    source: &mut Side,
    target: &mut Side,
    table: &'static Table,
    left_out: &mut LeftOut,
    meter: &Meter<'_>,
) -> Result<TableCount, Error> {
    // `meta` is small and may already have rows in the target, so it is always copied in full.
    let last_copied_key = match table.name {
        "meta" => None,
        _ => target.last_key(table).await?,
    };
    let mut count = empty_count(table);
    let mut rows = source.batch(table, None).await?;
    while let Some(last) = rows.last().cloned() {
        add_rows(&mut count, &rows);
        // Set aside the risky rows, so that none of them fails a whole batch. This is also done in the range that an interrupted
        // run has copied, because the record of the rows that it left out was lost with it.
        let risky_rows = match target {
            Side::Postgres(..) => left_out.take_risky_rows(table, &mut rows),
            Side::Sqlite(_) => Vec::new(),
        };
        if let Some(key) = &last_copied_key {
            // The first `table.key` cells of a row are its primary key.
            rows.retain(|row| row[..table.key] > key[..]);
        }
        let writing = async {
            if rows.is_empty() {
                Ok(())
            } else {
                target.write(table, rows).await
            }
        };
        // Read the next batch while this one is written.
        let (stored, next) = tokio::join!(writing, source.batch(table, Some(last)));
        stored?;
        rows = next?;
        // The risky rows are written after their batch. If the copy is interrupted before that, the target already has greater
        // keys, but the resumed copy still tries these rows, because it sets them aside before it compares keys.
        left_out.write(source, target, table, risky_rows).await?;
        meter.report(table.name, count.rows);
    }
    Ok(count)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::PostgresConfig;

    #[test]
    fn a_source_is_recorded_without_its_password() {
        let named = |url| name(&Config::Postgres(PostgresConfig::new(url)));
        assert_eq!(named("postgres://eider:pencil@db/chat"), "postgres db/chat");
        assert_eq!(
            named(
                "postgres://eider@db/chat?password=pen@cil&sslmode=require&sslpassword=ink&%70assword=ink"
            ),
            "postgres db/chat?sslmode=require"
        );
    }
}

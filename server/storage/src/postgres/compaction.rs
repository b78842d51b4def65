//! Shrinks the tables of copied and imported history, which belong to no month and so cannot be dropped with one.
//!
//! New messages are stored elsewhere, so they never reuse the space that this history leaves when it expires or moves to an
//! archive database. `VACUUM` only cuts empty pages off the end of a table, and `VACUUM FULL` would block the archive. So the rows
//! at the end are moved into the free space before them, by updates that change no value. Other transactions, including those of
//! older members, treat them like any other update. An interruption loses nothing, and the next run continues.

use sqlx::AssertSqlSafe;

use super::get;
use super::partitions::{PAUSE, wait_for_older_snapshots};
use super::pool::PooledConnection;
use crate::Error;

/// Each table, with a column whose update fires no trigger.
const TABLES: [(&str, &str); 3] = [
    ("archive_copied", "flags"),
    ("message_copied", "owners"),
    ("message_text", "message"),
];

/// A table or its indexes are left alone below this size.
const BYTES_MIN: i64 = 256 * 1024;
/// A table is shrunk if it is this many times larger than its rows.
const TABLE_RATIO_MAX: i64 = 2;
/// Its indexes are rebuilt then, and also if they are this many times larger than its rows.
const INDEX_RATIO_MAX: i64 = 4;
/// The pages that one transaction empties.
const STEP_PAGES: i64 = 16;
/// More than the row versions that fit on a page.
const UPDATES_MAX: u32 = 300;

struct Size {
    pages: i64,
    table_bytes: i64,
    index_bytes: i64,
    /// Estimated from a sample of about 2 MB.
    row_bytes: i64,
}

impl Size {
    fn exceeds(&self, bytes: i64, ratio: i64) -> bool {
        bytes >= BYTES_MIN && bytes > self.row_bytes * ratio
    }
}

/// Shrinks the tables that are mostly free space, and their indexes.
pub(super) async fn shrink_sparse(pooled: &mut PooledConnection) -> Result<(), Error> {
    for (table, column) in TABLES {
        drop_invalid_indexes(pooled, table).await?;
        let size = measure(pooled, table).await?;
        let is_sparse = size.exceeds(size.table_bytes, TABLE_RATIO_MAX);
        if is_sparse && !shrink(pooled, table, column).await? {
            return Ok(());
        }
        if is_sparse || size.exceeds(size.index_bytes, INDEX_RATIO_MAX) {
            rebuild_indexes(pooled, table).await?;
        }
    }
    Ok(())
}

async fn measure(pooled: &mut PooledConnection, table: &str) -> Result<Size, Error> {
    let sql = format!(
        "SELECT bytes / current_setting('block_size')::bigint, bytes, pg_indexes_size('{table}'),
         ((SELECT coalesce(sum(pg_column_size(t.*)), 0) FROM {table} t TABLESAMPLE SYSTEM (100 * share)) / share)::bigint
         FROM (SELECT pg_relation_size('{table}') AS bytes, least(1, 2e6 / (pg_relation_size('{table}') + 1)) AS share) s"
    );
    let row = pooled.one(sqlx::query(AssertSqlSafe(sql))).await?;
    Ok(Size {
        pages: get(&row, 0)?,
        table_bytes: get(&row, 1)?,
        index_bytes: get(&row, 2)?,
        row_bytes: get(&row, 3)?,
    })
}

/// Empties pages from the end of the table until the others are full. Returns false if a long reader is in the way.
async fn shrink(pooled: &mut PooledConnection, table: &str, column: &str) -> Result<bool, Error> {
    if !vacuum(pooled, table).await? {
        return Ok(false);
    }

    let mut end = measure(pooled, table).await?.pages;
    while end > STEP_PAGES {
        let start = end - STEP_PAGES;
        if has_rows(pooled, table, start, end).await? {
            let sql = empty_pages_sql(table, column, start, end);
            pooled.script(AssertSqlSafe(sql)).await?;
            if has_rows(pooled, table, start, end).await? {
                break;
            }
            tokio::time::sleep(PAUSE).await;
        }
        end = start;
    }

    vacuum(pooled, table).await
}

/// Frees the space of old row versions, and cuts off the empty pages at the end. Returns false if readers still need them.
async fn vacuum(pooled: &mut PooledConnection, table: &str) -> Result<bool, Error> {
    if !wait_for_older_snapshots(pooled).await? {
        return Ok(false);
    }
    let sql = format!("VACUUM (INDEX_CLEANUP on, TRUNCATE true) {table}");
    pooled.script(AssertSqlSafe(sql)).await?;
    Ok(true)
}

/// Whether the pages from `start` to before `end` have rows.
async fn has_rows(
    pooled: &mut PooledConnection,
    table: &str,
    start: i64,
    end: i64,
) -> Result<bool, Error> {
    // With `EXISTS`, the planner could choose to scan the whole table.
    let sql = format!(
        "SELECT count(*) > 0 FROM {table} WHERE ctid >= format('(%s,0)', $1::bigint)::tid
         AND ctid < format('(%s,0)', $2::bigint)::tid"
    );
    let statement = sqlx::query(AssertSqlSafe(sql)).bind(start).bind(end);
    get(&pooled.one(statement).await?, 0)
}

/// The transaction that moves the rows of the pages from `start` to before `end` to earlier pages. A new row version stays on its
/// page while that has room, so each row is updated until it has left. If one lands on a later page, the earlier ones are full,
/// and the transaction is undone. Locked rows are skipped, so that it cannot deadlock.
fn empty_pages_sql(table: &str, column: &str, start: i64, end: i64) -> String {
    format!(
        "SET LOCAL enable_seqscan = off;
         DO $$ DECLARE remaining tid[]; BEGIN
             remaining := ARRAY(SELECT ctid FROM {table} WHERE ctid >= '({start},0)' AND ctid < '({end},0)'
                 FOR NO KEY UPDATE SKIP LOCKED);
             FOR attempt IN 1..{UPDATES_MAX} LOOP
                 WITH updated AS (UPDATE {table} SET {column} = {column} WHERE ctid = ANY (remaining) RETURNING ctid AS place)
                 SELECT array_agg(place) INTO remaining FROM updated WHERE place >= '({start},0)';
                 EXIT WHEN remaining IS NULL;
                 IF '({end},0)' <= ANY (remaining) THEN RAISE 'no room'; END IF;
             END LOOP;
         EXCEPTION WHEN raise_exception THEN NULL;
         END $$"
    )
}

/// The names of a table's valid or invalid indexes.
async fn indexes(
    pooled: &mut PooledConnection,
    table: &str,
    is_valid: bool,
) -> Result<Vec<String>, Error> {
    // Only `REINDEX` leaves invalid indexes with these names. Any other could be one that an administrator is creating.
    let sql = "SELECT indexrelid::regclass::text FROM pg_index WHERE indrelid = to_regclass($1) AND indisvalid = $2
               AND (indisvalid OR indexrelid::regclass::text ~ '_cc(new|old)[0-9]*$')";
    let statement = sqlx::query(sql).bind(table).bind(is_valid);
    let rows = pooled.all(statement).await?;
    rows.iter().map(|row| get(row, 0)).collect()
}

/// `REINDEX TABLE` would include the TOAST table's index, whose leftovers only a superuser can drop.
async fn rebuild_indexes(pooled: &mut PooledConnection, table: &str) -> Result<(), Error> {
    for index in indexes(pooled, table, true).await? {
        run_concurrently(pooled, format!("REINDEX INDEX CONCURRENTLY {index}")).await?;
    }
    Ok(())
}

/// Drops what an interrupted rebuild has left.
async fn drop_invalid_indexes(pooled: &mut PooledConnection, table: &str) -> Result<(), Error> {
    for index in indexes(pooled, table, false).await? {
        run_concurrently(pooled, format!("DROP INDEX CONCURRENTLY IF EXISTS {index}")).await?;
    }
    Ok(())
}

/// Runs a statement that waits for all older transactions. It fails instead of holding up maintenance for the length of a backup.
async fn run_concurrently(pooled: &mut PooledConnection, sql: String) -> Result<(), Error> {
    let limit = "SET lock_timeout = '30s'".to_owned();
    pooled.script(AssertSqlSafe(limit)).await?;
    pooled.script(AssertSqlSafe(sql)).await?;
    let no_limit = "SET lock_timeout = 0".to_owned();
    pooled.script(AssertSqlSafe(no_limit)).await
}

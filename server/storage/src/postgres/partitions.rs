//! Creates, closes and drops the monthly partitions of `archive` and `message`.
//!
//! A *span* (a row of `archive_span`) is the range of positions that an owner has in one month, in total or with one peer. A past
//! month is *closed* once its spans are recorded. Reads then open its partition only if a span matches. In the single row of
//! `archive_months`, the months before `closed_below` are closed, and a trigger updates the spans of those before
//! `tracked_below`. A month is numbered year * 12 + month, from 0.

use std::time::Duration;

use sqlx::AssertSqlSafe;

use super::pool::PooledConnection;
use super::statement::month_of;
use super::{NOW_US, get, rights, scalar};
use crate::{Error, Timestamp};

/// The month of rows that belong to no calendar month. Its partitions are never dropped; `compaction` shrinks them instead.
pub(super) const NO_MONTH: i32 = 0;
/// A month is closed this long after its end, so that commits from a member with a slow clock do not have to update spans.
const CLOSE_AFTER_SECONDS: u64 = 3_600;
/// The owners whose spans one transaction records.
const STEP_OWNERS: i64 = 500;
/// The rows that one transaction moves out of a partition.
const STEP_ROWS: i64 = 200;
pub(super) const PAUSE: Duration = Duration::from_millis(20);
/// After this many pauses, a drop that waits for older snapshots is left to the next run.
const SNAPSHOT_POLLS: u32 = 200;

/// Settings that limit how long a background transaction can block the archive writer, even if its process hangs.
pub(super) const YIELD_TO_COMMITS: &str =
    "SET LOCAL lock_timeout = '200ms'; SET LOCAL idle_in_transaction_session_timeout = '3s';";

fn name(table: &str, month: i32) -> String {
    format!("{table}_{:04}_{:02}", month / 12, month % 12 + 1)
}

/// Creates the missing partitions of these months. A month that already has rows in the default partition stays there.
pub(super) async fn create(pooled: &mut PooledConnection, months: &[i32]) -> Result<(), Error> {
    for table in ["message", "archive"] {
        let names: Vec<String> = months.iter().map(|month| name(table, *month)).collect();
        // Selects the months that have neither a partition nor rows in a default partition. Such rows would make `ATTACH` fail.
        // `OFFSET 0` keeps the planner from turning the check for each month into a join.
        let sql = "SELECT u.month FROM unnest($1::text[], $2::integer[]) u (name, month) WHERE to_regclass(name) IS NULL
                   AND NOT EXISTS (SELECT FROM archive_default WHERE month = u.month OFFSET 0)
                   AND NOT EXISTS (SELECT FROM message_default WHERE month = u.month OFFSET 0)";
        for row in pooled
            .all(sqlx::query(sql).bind(names).bind(months))
            .await?
        {
            let month: i32 = get(&row, 0)?;
            let name = name(table, month);
            // The short lock timeout keeps the archive writer from queueing behind a long reader of the default partition.
            // Creating the table first and then attaching it avoids other blocking locks. The script runs as one transaction.
            let sql = format!(
                "SET LOCAL lock_timeout = '1s'; CREATE TABLE {name} (LIKE {table});
                 ALTER TABLE {table} ATTACH PARTITION {name} FOR VALUES FROM ({month}) TO ({})",
                month + 1
            );
            pooled.script(rights::with_private_tables(&sql)).await?;
        }
    }
    Ok(())
}

/// Installs the trigger that updates the spans for new rows in the months before `month`. Later months are reopened.
pub(crate) async fn track_below(pooled: &mut PooledConnection, month: i32) -> Result<(), Error> {
    // The first lock waits for a vacuum without blocking commits. The trigger's lock waits for all inserts in progress.
    let sql = format!(
        "SET LOCAL lock_timeout = '10s'; LOCK TABLE archive IN SHARE UPDATE EXCLUSIVE MODE; SET LOCAL lock_timeout = '500ms';
         CREATE OR REPLACE TRIGGER archive_widen_span AFTER INSERT OR UPDATE OF owner, pos, month, at, peer ON archive
         FOR EACH ROW WHEN (new.month < {month}) EXECUTE FUNCTION archive_widen_span();
         UPDATE archive_months SET tracked_below = {month}, closed_below = least(closed_below, {month})"
    );
    pooled.script(AssertSqlSafe(sql)).await
}

/// Closes the months that have ended according to both `now` and the database's clock, by recording their spans.
pub(super) async fn close_past(pooled: &mut PooledConnection, now: Timestamp) -> Result<(), Error> {
    let sql = format!("SELECT tracked_below, {NOW_US} FROM archive_months");
    let row = pooled.one(sqlx::query(AssertSqlSafe(sql))).await?;
    let month = month_of(
        now.min(Timestamp(get(&row, 1)?))
            .minus_seconds(CLOSE_AFTER_SECONDS),
    );
    if get::<i32>(&row, 0)? != month {
        track_below(pooled, month).await?;
    }
    let sql = "SELECT closed_below, xmin::text FROM archive_months WHERE tracked_below = $1 AND closed_below < $1";
    let Some(state) = pooled.optional(sqlx::query(sql).bind(month)).await? else {
        return Ok(());
    };
    let (closed, version): (i32, String) = (get(&state, 0)?, get(&state, 1)?);
    let mut after = 0_i64;
    loop {
        let sql = "SELECT max(owner) FROM (SELECT owner FROM archive_owner WHERE owner > $1 ORDER BY owner LIMIT $2) o";
        let row = pooled
            .one(sqlx::query(sql).bind(after).bind(STEP_OWNERS))
            .await?;
        let Some(last) = get::<Option<i64>>(&row, 0)? else {
            break;
        };
        // `ROLLUP` adds each month's span for all peers, which is stored under the peer ''. Spans of removed owners are deleted.
        let sql = format!(
            "INSERT INTO archive_span AS s (owner, month, peer, first_pos, last_pos, first_at)
             SELECT owner, month, coalesce(peer, ''), min(pos), max(pos), min(at) FROM archive
             WHERE owner > {after} AND owner <= {last} AND month >= {closed} AND month < {month}
             GROUP BY owner, month, ROLLUP (peer) HAVING peer IS DISTINCT FROM '' ORDER BY 1, 2, 3
             ON CONFLICT (owner, peer, month) DO UPDATE SET first_pos = least(s.first_pos, excluded.first_pos),
             last_pos = greatest(s.last_pos, excluded.last_pos), first_at = least(s.first_at, excluded.first_at);
             DELETE FROM archive_span s WHERE owner > {after} AND owner <= {last}
             AND NOT EXISTS (SELECT FROM archive_owner WHERE owner = s.owner)"
        );
        pooled.script(AssertSqlSafe(sql)).await?;
        after = last;
    }
    // Close the months only if the row's `xmin` is unchanged, which shows that the trigger was in place the whole time.
    let sql = "UPDATE archive_months SET closed_below = $1 WHERE xmin::text = $2";
    pooled
        .write(sqlx::query(sql).bind(month).bind(version))
        .await
        .map(drop)
}

/// Drops the partitions of closed months that are nearly empty, after moving their remaining rows to [`NO_MONTH`].
pub(super) async fn drop_sparse(pooled: &mut PooledConnection) -> Result<(), Error> {
    let sql = "SELECT month FROM (SELECT m[1]::integer * 12 + m[2]::integer - 1 AS month
               FROM pg_inherits, regexp_match(inhrelid::regclass::text, '^archive_([0-9]{4})_([0-9]{2})$') m
               WHERE inhparent = 'archive'::regclass) p, archive_months WHERE month < closed_below ORDER BY month";
    for row in pooled.all(sqlx::query(sql)).await? {
        let month: i32 = get(&row, 0)?;
        let (archive, message) = (name("archive", month), name("message", month));
        if !is_sparse(pooled, &archive).await? {
            continue;
        }
        let mut cursor = Some((0, 0));
        while let Some(after) = cursor {
            pooled.begin().await?;
            let moved = move_out(pooled, month, after).await;
            cursor = pooled.end(moved).await?;
            tokio::time::sleep(PAUSE).await;
        }
        if !wait_for_older_snapshots(pooled).await? {
            return Ok(());
        }
        // The script below drops both partitions only if no `archive` row remains (`min(owner)` is null). It checks that under an
        // exclusive lock, so vacuum first: dead index entries would slow the check down. The partitions also stay while they have
        // messages that no row refers to (`owners <= 0`). Maintenance deletes those together with their search text in
        // `message_text`, which a drop would leave behind.
        pooled
            .script(AssertSqlSafe(format!("VACUUM (TRUNCATE false) {archive}")))
            .await?;
        let sql = format!(
            "{YIELD_TO_COMMITS} SET LOCAL statement_timeout = '1s'; SET LOCAL enable_seqscan = off;
             LOCK TABLE ONLY archive, ONLY message IN ACCESS EXCLUSIVE MODE;
             DO $$ BEGIN
                 IF (SELECT min(owner) FROM {archive}) IS NULL
                     AND NOT EXISTS (SELECT FROM message WHERE month = {month} AND owners <= 0) THEN
                     DROP TABLE IF EXISTS {archive}, {message};
                 END IF;
             END $$"
        );
        pooled.script(AssertSqlSafe(sql)).await?;
    }
    Ok(())
}

/// Waits briefly for the transactions that are reading now, and returns whether they have ended. Their snapshots may still see the
/// moved rows in the old partition. They may not have locked it yet: `archive_scan` locks late.
pub(super) async fn wait_for_older_snapshots(pooled: &mut PooledConnection) -> Result<bool, Error> {
    let clock = sqlx::query(AssertSqlSafe(format!("SELECT {NOW_US}")));
    let now: i64 = get(&pooled.one(clock).await?, 0)?;
    let sql = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend'
               AND backend_xmin IS NOT NULL AND extract(epoch FROM xact_start) * 1000000 < $1 LIMIT 1";
    for _ in 0..SNAPSHOT_POLLS {
        if pooled.optional(sqlx::query(sql).bind(now)).await?.is_none() {
            return Ok(true);
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(false)
}

/// Whether the partition is empty, or its rows fill less than a tenth of it, judging by a sample of about 2 MB (the fraction
/// `share` of the table). A partition below 256 KiB must be empty.
async fn is_sparse(pooled: &mut PooledConnection, table: &str) -> Result<bool, Error> {
    let sql = format!(
        "SELECT CASE WHEN pg_total_relation_size('{table}') < 262144 THEN NOT EXISTS (SELECT FROM {table}) ELSE
         (SELECT coalesce(sum(pg_column_size(a.*)), 0) FROM {table} a TABLESAMPLE SYSTEM (100 * share)) <= bytes * share / 10 END
         FROM (SELECT greatest(pg_relation_size('{table}'), pg_indexes_size('{table}')) AS bytes,
         least(1, 2e6 / (pg_relation_size('{table}') + 1)) AS share) s"
    );
    let row = pooled.optional(sqlx::query(AssertSqlSafe(sql))).await?;
    Ok(scalar::<bool>(row)? == Some(true))
}

/// Moves the next rows of a month to [`NO_MONTH`], and returns the last key. A shared message moves with all of its rows.
async fn move_out(
    pooled: &mut PooledConnection,
    month: i32,
    (owner, pos): (i64, i64),
) -> Result<Option<(i64, i64)>, Error> {
    let table = name("archive", month);
    let sql = format!(
        "SELECT owner, pos FROM (SELECT owner, pos FROM {table} WHERE (owner, pos) > ($1, $2)
         ORDER BY owner, pos LIMIT {STEP_ROWS}) r ORDER BY owner DESC, pos DESC LIMIT 1"
    );
    let Some(row) = pooled
        .optional(sqlx::query(AssertSqlSafe(sql)).bind(owner).bind(pos))
        .await?
    else {
        return Ok(None);
    };
    let last: (i64, i64) = (get(&row, 0)?, get(&row, 1)?);
    let range = format!(
        "(owner, pos) > ({owner}, {pos}) AND (owner, pos) <= ({}, {})",
        last.0, last.1
    );
    let rows = format!(
        "month = {month} AND ({range} OR message = ANY (ARRAY(SELECT message FROM {table} WHERE {range})))"
    );
    // Lock the owners, so that no tombstone is written to a row while it changes its partition.
    let sql = format!(
        "{YIELD_TO_COMMITS} SET LOCAL enable_seqscan = off;
         SELECT FROM archive_owner WHERE owner = ANY (ARRAY(SELECT owner FROM archive WHERE {rows})) FOR UPDATE;
         WITH a AS (UPDATE archive SET month = {NO_MONTH} WHERE {rows} RETURNING owner, pos, peer, message),
         m AS (UPDATE message SET month = {NO_MONTH} WHERE month = {month} AND id = ANY (ARRAY(SELECT message FROM a)))
         SELECT archive_trim_spans(owner, array_agg(DISTINCT peer), min(pos), max(pos)) FROM (SELECT * FROM a ORDER BY owner) a
         GROUP BY owner"
    );
    pooled.script(AssertSqlSafe(sql)).await?;
    Ok(Some(last))
}

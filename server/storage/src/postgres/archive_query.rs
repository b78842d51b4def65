//! Archive queries on PostgreSQL: pages of messages, and debts (messages that no client has acknowledged yet).
//!
//! In the column `flags`, 1 means that a row is archived (visible to queries), and 2 that it is a delivery debt. The flag 2 is
//! not enough to tell an open debt: the owner's watermark says which positions are acknowledged, namely all up to `acked_up_to`,
//! and the ranges in `acked_above`.
//!
//! The table is partitioned. The SQL function `archive_scan` reads an owner's rows in order, and opens only the partitions that
//! have them. A `Scan` holds its arguments, and `Scan::statement` runs a query on its rows, as the table `scanned`. That takes
//! the parameters `$1` to `$13`. A `PooledConnection` is a connection from the pool.
//!
//! Time increases with the position, so a time range can be converted to position bounds. The exception is a recorded *backward
//! step* of the clock, in which times repeat. `ClockSteps::around` widens a time to the two ends of such a step.

use std::collections::HashMap;

use sqlx::postgres::{PgArguments, PgRow};
use sqlx::{Arguments, AssertSqlSafe};

use super::archive_reader::ArchiveReader;
use super::archive_scan::{Scan, newest_row_watermark, order};
use super::pool::PooledConnection;
use super::{get, scalar};
use crate::clock_steps::{self, ClockSteps};
use crate::codec::{decode_kind, decode_watermark};
use crate::packing::stanza_of;
use crate::{
    AccountId, ArchiveFilter, ArchivePage, ArchivedRow, DEBT_SCAN_ROWS_MAX, DebtPage, DebtTotal,
    DebtTotals, Direction, Error, PageRequest, Position, RowFlags, Timestamp, Watermark, WordPage,
    WordRange,
};

const COLUMNS: &str = "pos, at, flags, kind, peer, peer_resource, stanza, unpacked_size";
/// SQL for a row's stanza. It is either in the row (`own_bytes`), or in the table `message`, where several rows can share it.
pub(super) const STANZA: &str = "coalesce(own_bytes, message_bytes(message, month), '')";
/// The size of the column `stanza` when it is unpacked. A packed (compressed) stanza has that size in `unpacked_size`.
pub(super) const SIZE: &str = "coalesce(unpacked_size, octet_length(stanza))";
/// Up to this limit, rows are counted with `archive_scan`. Beyond it, a plain query on all partitions is cheaper.
const SCANNED_COUNT_MAX: i64 = 2_000;

/// Decodes a row that starts with `COLUMNS`.
pub(super) fn archived_row(row: &PgRow) -> Result<ArchivedRow, Error> {
    Ok(ArchivedRow {
        pos: Position(get(row, 0)?),
        at: Timestamp(get(row, 1)?),
        flags: RowFlags::from_bits(get(row, 2)?),
        kind: decode_kind(get(row, 3)?)?,
        peer: get(row, 4)?,
        peer_resource: get(row, 5)?,
        bytes: stanza_of(get(row, 6)?, get(row, 7)?)?,
    })
}

/// Reads the recorded backward steps of the clock.
pub(super) async fn clock_steps(pooled: &mut PooledConnection) -> Result<ClockSteps, Error> {
    let sql = "SELECT value FROM meta WHERE key = $1";
    let row = pooled
        .optional(sqlx::query(sql).bind(clock_steps::KEY))
        .await?;
    ClockSteps::decode(scalar::<Vec<u8>>(row)?.as_deref())
}

/// The first position whose row is not before `at`; one past the end if there is none. `at` must not be within a backward clock
/// step.
pub(super) async fn first_at_or_after(
    pooled: &mut PooledConnection,
    owner: AccountId,
    at: Timestamp,
) -> Result<i64, Error> {
    let row = pooled
        .optional(
            sqlx::query("SELECT archive_first_at($1, $2)")
                .bind(owner.0)
                .bind(at.0),
        )
        .await?;
    Ok(scalar(row)?.unwrap_or(1))
}

/// Reads the backward steps of the clock, but only if the filter has a time range.
pub(super) async fn clock_steps_for(
    pooled: &mut PooledConnection,
    filter: &ArchiveFilter,
) -> Result<ClockSteps, Error> {
    if filter.start.is_none() && filter.end.is_none() {
        return Ok(ClockSteps::default());
    }
    clock_steps(pooled).await
}

/// The scan's exclusive position bounds, narrowed to the time range of its filter.
async fn bounds(
    reader: &mut dyn ArchiveReader,
    scan: &Scan<'_>,
    steps: &ClockSteps,
) -> Result<(i64, i64), Error> {
    let (owner, filter, mut low, mut high) = (scan.owner, scan.filter, scan.low, scan.high);
    if let Some(start) = filter.start {
        let (start, _) = steps.around(start);
        low = low.max(reader.first_at_or_after(owner, start).await? - 1);
    }
    if let Some(end) = filter.end {
        let (_, end) = steps.around(Timestamp(end.0.saturating_add(1)));
        high = high.min(reader.first_at_or_after(owner, end).await?);
    }
    Ok((low, high))
}

/// The SQL condition for a filter between two positions, without the full-text search. `$1` to `$3` are the owner and the bounds.
pub(super) struct Condition {
    pub sql: String,
    pub arguments: PgArguments,
}

impl Condition {
    pub(super) fn new(
        owner: AccountId,
        filter: &ArchiveFilter,
        low: i64,
        high: i64,
    ) -> Result<Condition, Error> {
        let mut condition = Condition {
            sql: "a.owner = $1 AND a.pos > $2 AND a.pos < $3 AND a.flags & 1 = 1".to_owned(),
            arguments: PgArguments::default(),
        };
        for value in [owner.0, low, high] {
            condition.add(value)?;
        }
        // The position bounds suffice, except within a backward clock step.
        if let Some(start) = filter.start {
            condition.and("a.at >=", start.0)?;
        }
        if let Some(end) = filter.end {
            condition.and("a.at <=", end.0)?;
        }
        if let Some((peer, resource)) = &filter.with {
            condition.and("a.peer =", peer.clone())?;
            if let Some(resource) = resource {
                condition.and("a.peer_resource =", resource.clone())?;
            }
        }
        if let Some(ids) = &filter.ids {
            let ids: Vec<i64> = ids.iter().map(|pos| pos.0).collect();
            condition.and("a.pos = ANY", ids)?;
        }
        Ok(condition)
    }

    /// Binds a value, and returns its placeholder, `$n`.
    pub(super) fn add<T>(&mut self, value: T) -> Result<String, Error>
    where
        T: sqlx::Encode<'static, sqlx::Postgres> + sqlx::Type<sqlx::Postgres> + 'static,
    {
        let added = self.arguments.add(value);
        added.map_err(|e| Error::Other(e.to_string()))?;
        Ok(format!("${}", self.arguments.len()))
    }

    /// Adds a comparison with a value.
    fn and<T>(&mut self, comparison: &str, value: T) -> Result<(), Error>
    where
        T: sqlx::Encode<'static, sqlx::Postgres> + sqlx::Type<sqlx::Postgres> + 'static,
    {
        let placeholder = self.add(value)?;
        self.sql
            .push_str(&format!(" AND {comparison} ({placeholder})"));
        Ok(())
    }
}

/// Answers an archive query from one database: finds the page's rows, and counts all matches if the request asks for that.
pub(super) async fn page(
    reader: &mut dyn ArchiveReader,
    owner: AccountId,
    filter: &ArchiveFilter,
    request: &PageRequest,
    steps: &ClockSteps,
) -> Result<ArchivePage, Error> {
    Ok(page_and_test(reader, owner, filter, request, steps, None)
        .await?
        .0)
}

/// Like [`page`], and also evaluates the SQL condition `test` after the last row was read, if possible in the same statement.
/// In `test`, `$1` is the owner.
pub(super) async fn page_and_test(
    reader: &mut dyn ArchiveReader,
    owner: AccountId,
    filter: &ArchiveFilter,
    request: &PageRequest,
    steps: &ClockSteps,
    test: Option<&str>,
) -> Result<(ArchivePage, bool), Error> {
    // The count covers all matches, whereas the page starts at the *anchor*, the position from which the client continues. Each
    // scan asks for one row more than its limit, to show whether there are more.
    let mut count_scan = Scan::new(
        owner,
        filter,
        request.direction,
        i64::from(request.count_max) + 1,
    );
    (count_scan.low, count_scan.high) = bounds(reader, &count_scan, steps).await?;
    let mut scan = count_scan.clone();
    scan.limit = i64::from(request.limit) + 1;
    match (request.anchor, request.direction) {
        (Some(anchor), Direction::Forward) => scan.low = scan.low.max(anchor.0),
        (Some(anchor), Direction::Backward) => scan.high = scan.high.min(anchor.0),
        (None, _) => {}
    }
    let (mut page, mut holds) = reader.read_page(scan, request, test).await?;
    if request.count_max > 0 {
        // A complete first page has all matches, which saves the second query.
        let count = if page.complete && request.anchor.is_none() {
            page.rows.len() as u64
        } else {
            let count = reader.count(&count_scan).await?;
            if let Some(test) = test {
                holds = evaluate(reader.pooled(), owner, test).await?;
            }
            count
        };
        page.count = (count <= u64::from(request.count_max)).then_some(count);
    }
    Ok((page, holds))
}

pub(super) async fn evaluate(
    pooled: &mut PooledConnection,
    owner: AccountId,
    test: &str,
) -> Result<bool, Error> {
    let statement = sqlx::query(AssertSqlSafe(format!("SELECT {test}"))).bind(owner.0);
    get(&pooled.one(statement).await?, 0)
}

/// Counts the scan's matching rows, up to its limit.
pub(super) async fn count(pooled: &mut PooledConnection, scan: &Scan<'_>) -> Result<u64, Error> {
    if let Some(text) = &scan.filter.text {
        return Ok(scan.search(pooled, text).await?.len() as u64);
    }
    let statement = if scan.limit <= SCANNED_COUNT_MAX {
        scan.statement("SELECT count(*) FROM scanned")
    } else {
        let Condition { sql, arguments } =
            Condition::new(scan.owner, scan.filter, scan.low, scan.high)?;
        let sql = format!(
            "SELECT count(*) FROM (SELECT 1 FROM archive a WHERE {sql} LIMIT {}) c",
            scan.limit
        );
        sqlx::query_with(AssertSqlSafe(sql), arguments)
    };
    Ok(get::<i64>(&pooled.one(statement).await?, 0)? as u64)
}

/// Reads the rows of a page, without counting all matches. The page is complete if the scan has no other rows.
pub(super) async fn read_page(
    pooled: &mut PooledConnection,
    scan: &Scan<'_>,
    request: &PageRequest,
    test: Option<&str>,
) -> Result<(ArchivePage, bool), Error> {
    let test = test.unwrap_or("true");
    let order = order(request.direction);
    let bytes_max = i64::try_from(request.bytes_max).unwrap_or(i64::MAX);
    // The subquery `s` adds the stanza to each of the scan's rows. `OFFSET 0` keeps the planner from merging it into `w`, and
    // repeating the lookup for each use. `w` adds the number of scanned rows (`candidates`), and the running size of their
    // stanzas (`total`). Rows beyond `bytes_max` (`$14`) are left out, except the first, so that paging always advances.
    let select = format!(
        "SELECT {COLUMNS}, coalesce(candidates, 0), holds FROM (SELECT {test} AS holds) t LEFT JOIN (SELECT *, sum({SIZE}) OVER seen AS total, row_number() OVER seen AS number,
         count(*) OVER () AS candidates FROM (SELECT *, {STANZA} AS stanza FROM scanned ORDER BY pos {order} OFFSET 0) s
         WINDOW seen AS (ORDER BY pos {order})) w ON total <= $14 OR number = 1 ORDER BY pos {order}"
    );
    let mut rows = pooled.all(scan.statement(&select).bind(bytes_max)).await?;
    let candidates: i64 = rows.first().map_or(Ok(0), |row| get(row, 8))?;
    let holds = rows.first().map_or(Ok(false), |row| get(row, 9))?;
    // An empty page still has the row that carries `holds`.
    rows.truncate(candidates as usize);

    let complete = candidates <= i64::from(request.limit) && candidates == rows.len() as i64;
    let mut rows = rows
        .iter()
        .take(request.limit as usize)
        .map(archived_row)
        .collect::<Result<Vec<_>, Error>>()?;
    if request.direction == Direction::Backward {
        rows.reverse();
    }
    let page = ArchivePage {
        rows,
        complete,
        is_cut_short: false,
        count: None,
    };
    Ok((page, holds))
}

/// Reads the words of a range from one database.
pub(super) async fn words(
    reader: &mut dyn ArchiveReader,
    owner: AccountId,
    range: &WordRange,
    steps: &ClockSteps,
) -> Result<WordPage, Error> {
    let limit = i64::from(range.rows_max);
    let mut scan = Scan::new(owner, &range.filter, range.direction, limit);
    (scan.low, scan.high) = bounds(reader, &scan, steps).await?;
    reader.words(&scan, range).await
}

/// Reads the words of compact rows and of shared messages.
pub(super) async fn read_words(
    pooled: &mut PooledConnection,
    scan: &Scan<'_>,
    range: &WordRange,
) -> Result<WordPage, Error> {
    let order = order(range.direction);
    let bytes_max = i64::try_from(range.bytes_max).unwrap_or(i64::MAX);
    // `OFFSET 0` keeps the planner from repeating the lookup of a shared message's words for each use.
    let select = format!(
        "SELECT pos, content FROM (SELECT *, sum(octet_length(content))
         OVER (ORDER BY pos {order} ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS earlier_bytes FROM (SELECT pos,
         CASE WHEN message IS NULL THEN words ELSE (SELECT content FROM message_text t WHERE t.message = a.message) END AS content
         FROM scanned a OFFSET 0) s) w WHERE coalesce(earlier_bytes, 0) < $14 ORDER BY pos {order}"
    );
    let rows = pooled.all(scan.statement(&select).bind(bytes_max)).await?;

    let mut page = WordPage::default();
    for row in &rows {
        page.push(range, get(row, 0)?, get(row, 1)?);
    }
    Ok(page)
}

/// Reads the owner's watermark. A commit can also advance it through the `flags` of a new row, which saves a write, so the newest
/// row may be ahead of `archive_owner`.
pub(super) async fn watermark(
    pooled: &mut PooledConnection,
    owner: AccountId,
) -> Result<Watermark, Error> {
    Ok(watermark_and_end(pooled, owner).await?.0)
}

/// The owner's watermark, and a position above which it has no row.
async fn watermark_and_end(
    pooled: &mut PooledConnection,
    owner: AccountId,
) -> Result<(Watermark, Position), Error> {
    let sql = concat!(
        "SELECT greatest(o.acked_up_to, ",
        newest_row_watermark!(),
        "), o.acked_above, coalesce(n.pos, 0)
         FROM archive_owner o LEFT JOIN LATERAL archive_newest(o.owner) n ON true WHERE o.owner = $1"
    );
    let Some(row) = pooled.optional(sqlx::query(sql).bind(owner.0)).await? else {
        return Ok((Watermark::default(), Position(i64::MAX)));
    };
    let watermark = decode_watermark(get(&row, 0)?, get(&row, 1)?)?;
    Ok((watermark, Position(get(&row, 2)?)))
}

/// The `WITH` clause `looked`: the next rows of the owner `$1` after the position `$2`, which are scanned for debts. The
/// arguments of `archive_scan` are the owner, two exclusive bounds, whether to read backward, and the limit.
fn scan_clause(rows: u32) -> String {
    format!(
        "looked AS MATERIALIZED (SELECT pos, month, at, flags, kind, peer, peer_resource, message, unpacked_size,
         CASE WHEN flags & 2 = 2 THEN own_bytes END AS own_bytes FROM archive_scan($1, $2, {}, false, {rows})
         ORDER BY pos LIMIT {rows})", i64::MAX
    )
}

/// The condition that a row is a debt. `$3` and `$4` are the starts and ends of the acknowledged ranges.
const IS_DEBT: &str = "a.flags & 2 = 2 AND NOT EXISTS
    (SELECT 1 FROM unnest($3::bigint[], $4::bigint[]) r (first, last) WHERE a.pos BETWEEN r.first AND r.last)";

fn debt_arguments(
    owner: AccountId,
    after: Position,
    watermark: &Watermark,
) -> Result<PgArguments, Error> {
    let mut arguments = PgArguments::default();
    let first: Vec<_> = watermark
        .acked_above
        .iter()
        .map(|range| range.first.0)
        .collect();
    let last: Vec<_> = watermark
        .acked_above
        .iter()
        .map(|range| range.last.0)
        .collect();
    arguments
        .add(owner.0)
        .and_then(|()| arguments.add(after.0))
        .and_then(|()| arguments.add(first))
        .and_then(|()| arguments.add(last))
        .map_err(|e| Error::Other(e.to_string()))?;
    Ok(arguments)
}

/// Reads a page of debts: scans a limited number of rows after `after`, and returns those that are not acknowledged.
pub(super) async fn debts(
    pooled: &mut PooledConnection,
    owner: AccountId,
    after: Position,
    limit: u32,
    bytes_max: u64,
) -> Result<DebtPage, Error> {
    let (watermark, end) = watermark_and_end(pooled, owner).await?;
    let after = after.max(watermark.acked_up_to);
    if end <= after {
        return Ok(DebtPage {
            rows: Vec::new(),
            up_to: after,
            complete: true,
        });
    }

    let mut arguments = debt_arguments(owner, after, &watermark)?;
    let bytes_max = i64::try_from(bytes_max).unwrap_or(i64::MAX);
    arguments
        .add(i64::from(limit))
        .and_then(|()| arguments.add(bytes_max))
        .map_err(|e| Error::Other(e.to_string()))?;
    // `fitting` has the first `$5` debts, cut at `$6` bytes but never below one row. Only their stanzas are read. `candidates`
    // counts one debt more, to show whether the page was cut. `l` has the number of scanned rows and the last one's position. A
    // single statement ensures that all results come from one snapshot.
    let sql = format!(
        "WITH {}, fitting AS (SELECT * FROM (SELECT s.*, sum({SIZE}) OVER seen AS total,
         row_number() OVER seen AS number, count(*) OVER () AS candidates FROM
         (SELECT a.*, {STANZA} AS stanza
         FROM looked a WHERE {IS_DEBT} ORDER BY a.pos LIMIT $5 + 1) s WINDOW seen AS (ORDER BY s.pos)) w
         WHERE w.number <= $5 AND (w.total <= $6 OR w.number = 1))
         SELECT {COLUMNS}, a.candidates, l.looked, l.up_to
         FROM (SELECT count(*) AS looked, max(pos) AS up_to FROM looked) l LEFT JOIN fitting a ON true ORDER BY a.pos",
        scan_clause(DEBT_SCAN_ROWS_MAX)
    );
    let rows = pooled
        .all(sqlx::query_with(AssertSqlSafe(sql), arguments))
        .await?;
    let mut page = DebtPage::default();
    let mut candidates = 0;
    for row in &rows {
        page.up_to = get::<Option<i64>>(row, 10)?.map_or(after, Position);
        page.complete = get::<i64>(row, 9)? < i64::from(DEBT_SCAN_ROWS_MAX);
        // If there are no debts, a single row reports the end of the scan.
        if get::<Option<i64>>(row, 0)?.is_some() {
            page.rows.push(archived_row(row)?);
            candidates = get(row, 8)?;
        }
    }
    // The page was cut before the end of the scan, so the next one must continue after the last returned debt.
    if candidates > page.rows.len() as i64 {
        page.up_to = page.rows.last().map_or(after, |row| row.pos);
        page.complete = false;
    }
    Ok(page)
}

/// Adds up the debts after each owner's stored watermark, including those that a newer row or a range marks as acknowledged.
pub(super) async fn debt_bounds(
    pooled: &mut PooledConnection,
    owners: &[AccountId],
) -> Result<HashMap<AccountId, DebtTotals>, Error> {
    let ids = Vec::from_iter(owners.iter().map(|owner| owner.0));
    let query = sqlx::query("SELECT * FROM archive_debt_bounds($1, $2)")
        .bind(ids)
        .bind(i64::from(DEBT_SCAN_ROWS_MAX));
    let rows = pooled.all(query).await?;
    let bound = |row: &PgRow| Ok((AccountId(get(row, 0)?), debt_totals(row, 1)?));
    rows.iter().map(bound).collect()
}

/// Reads the number and the size of archived debts and then of the others, from the column `first` on.
fn debt_totals(row: &PgRow, first: usize) -> Result<DebtTotals, Error> {
    let total_at = |index| {
        Ok::<_, Error>(DebtTotal {
            rows: get::<i64>(row, index)? as u64,
            bytes: get::<i64>(row, index + 1)? as u64,
        })
    };
    Ok(DebtTotals {
        archived: total_at(first)?,
        unarchived: total_at(first + 2)?,
    })
}

/// The number and size of the owner's first `rows_max` debts, separately for archived rows and the others.
pub(super) async fn debt_total(
    pooled: &mut PooledConnection,
    owner: AccountId,
    rows_max: u32,
) -> Result<DebtTotals, Error> {
    let watermark = watermark(pooled, owner).await?;
    let arguments = debt_arguments(owner, watermark.acked_up_to, &watermark)?;
    let sql = format!(
        "WITH {} SELECT count(*) FILTER (WHERE s.archived), coalesce(sum({SIZE}) FILTER (WHERE s.archived), 0)::bigint,
         count(*) FILTER (WHERE NOT s.archived), coalesce(sum({SIZE}) FILTER (WHERE NOT s.archived), 0)::bigint FROM
         (SELECT {STANZA} AS stanza, unpacked_size, a.flags & 1 = 1 AS archived
         FROM looked a WHERE {IS_DEBT} ORDER BY a.pos LIMIT {rows_max}) s",
        scan_clause(rows_max.saturating_add(DEBT_SCAN_ROWS_MAX))
    );
    let rows = pooled
        .all(sqlx::query_with(AssertSqlSafe(sql), arguments))
        .await?;
    let row = rows
        .first()
        .ok_or_else(|| Error::Other("a count query returned no row".into()))?;
    debt_totals(row, 0)
}

//! Calls the SQL function `archive_scan`, which reads an owner's rows in order and opens only the partitions that have them.
//!
//! The archive table is partitioned by month. The positions of two months can overlap, for example after the clock was set back,
//! so the function may return too many rows, and out of order. Each statement therefore sorts and limits its result again.

use std::sync::LazyLock;

use sqlx::AssertSqlSafe;

use super::get;
use super::pool::{PooledConnection, Statement};
use crate::words::SearchTerms;
use crate::{AccountId, ArchiveFilter, Direction, Error, Position, RowFlags, Timestamp};

/// SQL for the watermark encoded in the archive row `n`, or NULL. Only that of an owner's newest row counts.
///
/// The lowest three bits of `flags` are the row's flags. The bits above them hold the distance from the row's position back to
/// the watermark, or 0 if that is unknown or too large. A new row thus records the watermark without another write.
macro_rules! newest_row_watermark {
    () => {
        "n.pos - nullif(n.flags >> 3, 0)"
    };
}
pub(super) use newest_row_watermark;

/// SQL for the order of positions.
pub(super) fn order(direction: Direction) -> &'static str {
    match direction {
        Direction::Forward => "ASC",
        Direction::Backward => "DESC",
    }
}

/// The arguments of `archive_scan`: it reads the first `limit` matching rows between the exclusive positions `low` and `high`.
#[derive(Clone)]
pub(super) struct Scan<'s> {
    pub owner: AccountId,
    /// Only the filter's peer (`with`) and times apply. Its positions are copied to `low`, `high` and `only`, and its text is
    /// searched separately.
    pub filter: &'s ArchiveFilter,
    pub low: i64,
    pub high: i64,
    pub direction: Direction,
    pub limit: i64,
    /// The flags that a row must have.
    pub mask: i16,
    /// If set, only the rows at these positions can match.
    pub only: Option<Vec<i64>>,
    /// The search terms that a row must have. Only compact rows can match, because they hold their stanza and its words
    /// themselves.
    pub terms: Option<&'s SearchTerms>,
    /// Replaces `low` by the position that is so many seconds older than the newest archived row.
    pub last_seconds: Option<u32>,
}

impl<'s> Scan<'s> {
    /// A scan of archived rows.
    pub(super) fn new(
        owner: AccountId,
        filter: &'s ArchiveFilter,
        direction: Direction,
        limit: i64,
    ) -> Scan<'s> {
        let ids = filter.ids.as_ref();
        Scan {
            owner,
            filter,
            low: filter.after.map_or(0, |pos| pos.0),
            high: filter.before.map_or(i64::MAX, |pos| pos.0),
            direction,
            limit,
            mask: RowFlags::ARCHIVED,
            only: ids.map(|ids| ids.iter().map(|pos| pos.0).collect()),
            terms: None,
            last_seconds: None,
        }
    }

    /// A scan of the archived rows above `after` and up to `up_to`.
    pub(super) fn range(
        owner: AccountId,
        after: i64,
        up_to: i64,
        direction: Direction,
        limit: i64,
    ) -> Scan<'s> {
        static ALL: LazyLock<ArchiveFilter> = LazyLock::new(ArchiveFilter::default);
        Scan {
            low: after,
            high: up_to.saturating_add(1),
            ..Scan::new(owner, &ALL, direction, limit)
        }
    }

    /// Sorts `only`, and narrows the bounds to just outside it. An empty list makes `high` at most 0, so that nothing matches.
    pub(super) fn narrow_to_listed(&mut self) {
        if let Some(only) = &mut self.only {
            only.sort_unstable();
            only.dedup();
            self.low = self
                .low
                .max(only.first().map_or(0, |pos| pos.saturating_sub(1)));
            self.high = self
                .high
                .min(only.last().map_or(0, |pos| pos.saturating_add(1)));
        }
    }

    /// A statement that runs the scan as the table `scanned`, followed by `select`, whose own parameters start at `$14`.
    pub(super) fn statement(&self, select: &str) -> Statement<'static> {
        let is_backward = self.direction == Direction::Backward;
        // The function needs the positions in the order of the scan. Narrow bounds let it skip the other months.
        let mut narrowed = self.clone();
        narrowed.narrow_to_listed();
        if is_backward && let Some(only) = &mut narrowed.only {
            only.reverse();
        }

        let (peer, resource) = self.filter.with.clone().unzip();
        let after = self.last_seconds.map_or("$2".to_owned(), |seconds| {
            let newest = format!(
                "(SELECT max(at) FROM archive_scan($1, 0, {}, true, 1, {}))",
                i64::MAX,
                RowFlags::ARCHIVED
            );
            format!(
                "archive_first_at($1, coalesce({newest} - {seconds} * 1000000::bigint, {})) - 1",
                i64::MAX
            )
        });
        let sql = format!(
            "WITH scanned AS (SELECT * FROM archive_scan($1, {after}, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13)
             ORDER BY pos {} LIMIT $5) {select}",
            order(self.direction)
        );
        sqlx::query(AssertSqlSafe(sql))
            .bind(self.owner.0)
            .bind(narrowed.low)
            .bind(narrowed.high.max(0))
            .bind(is_backward)
            .bind(self.limit)
            .bind(i32::from(self.mask))
            .bind(peer)
            .bind(resource.flatten())
            .bind(self.filter.start.map(|at| at.0))
            .bind(self.filter.end.map(|at| at.0))
            .bind(narrowed.only)
            .bind(self.terms.map(|terms| terms.words.clone()))
            .bind(self.terms.map(patterns))
    }

    /// The rows' positions and times, in the order of the scan.
    pub(super) async fn keys(
        &self,
        pooled: &mut PooledConnection,
    ) -> Result<Vec<(Position, Timestamp)>, Error> {
        let select = format!(
            "SELECT pos, at FROM scanned ORDER BY pos {}",
            order(self.direction)
        );
        let rows = pooled.all(self.statement(&select)).await?;
        let key = |row| Ok((Position(get(row, 0)?), Timestamp(get(row, 1)?)));
        rows.iter().map(key).collect()
    }
}

/// The `LIKE` patterns for substring terms. These contain only letters, marks and digits, so they need no escaping.
pub(super) fn patterns(terms: &SearchTerms) -> Vec<String> {
    let parts = terms.parts.iter();
    parts.map(|part| format!("%{part}%")).collect()
}

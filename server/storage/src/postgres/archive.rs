//! XEP-0313: the message archive on PostgreSQL.
//!
//! In the column `flags`, 1 means that a row is archived (visible to queries), and 2 that it is a delivery debt. Debts are paid
//! up to the watermark `acked_up_to`, and in the ranges of `acked_above`. The SQL function
//! `archive_scan(owner, after, before, is_backward, limit, flags)` reads the rows that have those flags, and
//! `archive_newest(owner)` the newest row.
//!
//! An owner's older rows may have moved to an archive database. `read_archive` reads from both databases, and its `Source`
//! chooses the servers. `Primaries` never uses the read replica, `Replica` uses it if it is up to date, and `Available` in
//! addition returns only the recent rows if the archive database fails.
//!
//! A `PooledConnection` is a connection borrowed from a pool. The pool `login` serves all small queries, and `console` the long operations.
//! `begin_upkeep` starts a transaction on `console`, and `end` commits it or, after an error, rolls it back.

use std::collections::HashMap;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::time::Instant;

use super::accounts::delete_rows;
use super::archive_databases::reads::{Keys, Page, Peers, Source, Words};
use super::archive_databases::retention::record_deletion;
use super::archive_scan::Scan;
use super::pool::PooledConnection;
use super::{Postgres, archive_query, archive_recent, get, scalar, word_index};
use crate::{
    AccountId, Archive, ArchiveDatabases, ArchiveFilter, ArchiveMetadata, ArchivePage,
    ArchiveRetention, Cause, Commit, CommitError, DebtCleanup, DebtPage, DebtTotals, Direction,
    Error, PageRequest, PosRange, Position, RecentRange, ResendKey, Retained, RowFlags, SentPage,
    SentRow, Timestamp, Unknown, Watermark, WordPage, WordRange,
};

/// The newest position that the owner `$1` was ever assigned. If that row is deleted, `pos_floor` (the newest position that
/// retention has deleted) or the watermark still covers it.
pub(super) const LAST_POSITION: &str = "SELECT greatest(pos_floor, acked_up_to,
    (SELECT pos FROM archive_newest($1))) FROM archive_owner WHERE owner = $1";

/// The number of accounts scanned in one step of deleting acknowledged rows.
const FORGET_STEP_ACCOUNTS: usize = 64;

impl Postgres {
    /// A connection to the read replica, if there is one and it has all of this owner's archive.
    pub(super) async fn replica_lease(&self, owner: AccountId) -> Option<PooledConnection> {
        self.replica.as_ref()?.pooled(owner).await
    }

    /// Marks the replica as failed after a query error, unless the query was only cancelled for blocking the standby's replay.
    pub(super) fn note_replica_failure(&self, error: &Error, began: Instant) {
        // A timeout is `Unavailable` too, but comes only at the deadline.
        let is_cancelled =
            matches!(error, Error::Unavailable(_)) && began.elapsed() < self.config.deadline;
        if let Some(replica) = self.replica.as_ref().filter(|_| !is_cancelled) {
            replica.fail(error);
        }
    }
}

#[async_trait]
impl Archive for Postgres {
    fn archive_databases(&self) -> Option<&ArchiveDatabases> {
        Some(&self.databases)
    }

    async fn archive_commit(&self, commit: Commit) -> Result<Vec<Position>, CommitError> {
        let owners: Vec<_> = commit.rows.iter().map(|row| row.owner).collect();
        let tombstones = commit.tombstones.iter();
        let tombstones = tombstones
            .map(|tombstone| (tombstone.owner, tombstone.pos))
            .collect();
        let positions = self.writer.commit(commit).await?;
        // The search index is written in the background. A tombstone replaces the stanza of a retracted message.
        self.indexer.committed(&owners, &positions, tombstones);
        Ok(positions)
    }

    async fn archive_prepare_commits(&self, owners: &[AccountId]) {
        self.writer.preload(owners).await;
    }

    async fn archive_resolve(&self, unknown: &Unknown) -> Result<Option<Vec<Position>>, Error> {
        self.writer.resolve(unknown)
    }

    async fn archive_debts(
        &self,
        owner: AccountId,
        after: Position,
        limit: u32,
        bytes_max: u64,
    ) -> Result<DebtPage, Error> {
        let mut pooled = self.login.acquire().await?;
        // A short session often ends during this read. Cancelling it would close the connection, and the next one would have
        // to load all partitions again.
        let read = tokio::spawn(async move {
            archive_query::debts(&mut pooled, owner, after, limit, bytes_max).await
        });
        read.await.map_err(|error| {
            Error::Unavailable(format!("cannot read undelivered messages: {error}"))
        })?
    }

    async fn archive_debt_total(
        &self,
        owner: AccountId,
        rows_max: u32,
    ) -> Result<DebtTotals, Error> {
        archive_query::debt_total(&mut self.login.acquire().await?, owner, rows_max).await
    }

    async fn archive_watermark(&self, owner: AccountId) -> Result<Watermark, Error> {
        archive_query::watermark(&mut self.login.acquire().await?, owner).await
    }

    async fn archive_last_position(&self, owner: AccountId) -> Result<Position, Error> {
        let row = self
            .optional(sqlx::query(LAST_POSITION).bind(owner.0))
            .await?;
        Ok(Position(scalar(row)?.unwrap_or(0)))
    }

    async fn archive_floor(&self, owner: AccountId) -> Result<Position, Error> {
        let sql = "SELECT pos_floor FROM archive_owner WHERE owner = $1";
        let row = self.optional(sqlx::query(sql).bind(owner.0)).await?;
        Ok(Position(scalar(row)?.unwrap_or(0)))
    }

    async fn archive_query(
        &self,
        owner: AccountId,
        filter: &ArchiveFilter,
        request: &PageRequest,
    ) -> Result<ArchivePage, Error> {
        self.read_archive(owner, &Page { filter, request }, Source::Replica)
            .await
    }

    async fn archive_query_available(
        &self,
        owner: AccountId,
        filter: &ArchiveFilter,
        request: &PageRequest,
    ) -> Result<ArchivePage, Error> {
        self.read_archive(owner, &Page { filter, request }, Source::Available)
            .await
    }

    async fn archive_words(&self, owner: AccountId, range: &WordRange) -> Result<WordPage, Error> {
        self.read_archive(owner, &Words { range }, Source::Replica)
            .await
    }

    async fn archive_exists(
        &self,
        owner: AccountId,
        positions: &[Position],
    ) -> Result<Vec<bool>, Error> {
        let filter = ArchiveFilter {
            ids: Some(positions.to_vec()),
            ..ArchiveFilter::default()
        };
        let keys = Keys {
            filter: &filter,
            direction: Direction::Forward,
            limit: positions.len(),
        };
        let existing = self.read_archive(owner, &keys, Source::Primaries).await?;
        Ok(positions
            .iter()
            .map(|pos| existing.iter().any(|key| key.0 == *pos))
            .collect())
    }

    async fn archive_peers(
        &self,
        owner: AccountId,
        after: &str,
        limit: u32,
    ) -> Result<Vec<(String, Timestamp)>, Error> {
        self.read_archive(owner, &Peers { after, limit }, Source::Primaries)
            .await
    }

    async fn archive_peers_available(
        &self,
        owner: AccountId,
        after: &str,
        limit: u32,
    ) -> Result<Vec<(String, Timestamp)>, Error> {
        self.read_archive(owner, &Peers { after, limit }, Source::Available)
            .await
    }

    async fn archive_metadata(&self, owner: AccountId) -> Result<ArchiveMetadata, Error> {
        let all = ArchiveFilter::default();
        let mut end = Keys {
            filter: &all,
            direction: Direction::Forward,
            limit: 1,
        };
        let first = self.read_archive(owner, &end, Source::Replica).await?.pop();
        end.direction = Direction::Backward;
        let last = self.read_archive(owner, &end, Source::Replica).await?.pop();
        Ok(ArchiveMetadata { first, last })
    }

    async fn archive_due(
        &self,
        owners: &[(AccountId, ArchiveRetention)],
    ) -> Result<Vec<AccountId>, Error> {
        let mut pooled = self.console.acquire().await?;
        // The recorded times at which the clock was set back. If that happened across an owner's time limit, `limits` uses the
        // end of the repeated period instead, so that testing the first row alone misses no expired row.
        let steps = archive_query::clock_steps(&mut pooled).await?;
        let ids: Vec<i64> = owners.iter().map(|(owner, _)| owner.0).collect();
        let limits = owners.iter().map(|(_, retention)| retention.limits(&steps));
        let (times, quotas): (Vec<Option<i64>>, Vec<Option<i64>>) = limits.unzip();
        // An owner is due for `archive_retain` if its oldest row has expired, if it has a quota and any row, or if it still has
        // moved rows and the oldest has expired. `OFFSET 0` keeps the planner from turning the lookup by key into a scan of the
        // table.
        let sql = "SELECT owner FROM unnest($1::bigint[], $2::bigint[], $3::bigint[]) u (owner, before, quota)
                   WHERE (SELECT min(at) < before FROM archive_scan(u.owner, 0, $4, false, 1, 1) WHERE before IS NOT NULL)
                   OR (quota IS NOT NULL AND EXISTS (SELECT FROM archive_newest(u.owner)))
                   OR EXISTS (SELECT FROM archive_placement p WHERE p.owner = u.owner AND moved_up_to > deleted_up_to
                   AND oldest_moved_at < before OFFSET 0)";
        let rows = pooled
            .all(
                sqlx::query(sql)
                    .bind(ids)
                    .bind(times)
                    .bind(quotas)
                    .bind(i64::MAX),
            )
            .await?;
        rows.iter().map(|row| Ok(AccountId(get(row, 0)?))).collect()
    }

    async fn archive_retain(
        &self,
        owner: AccountId,
        retention: ArchiveRetention,
        limit: u32,
        _cause: Cause,
    ) -> Result<Retained, Error> {
        // Moved rows are the oldest, so they are deleted first. The main database's turn comes when a call deletes none of them.
        let rows_deleted = self.retain_moved(owner, retention, limit).await?;
        if rows_deleted > 0 {
            return Ok(Retained {
                rows_deleted,
                more: true,
            });
        }
        let mut pooled = self.begin_upkeep().await?;
        let result = retain(&mut pooled, owner, retention, limit).await;
        pooled.end(result).await
    }

    async fn archive_forget_paid(&self, from: AccountId, limit: u32) -> Result<DebtCleanup, Error> {
        let mut pooled = self.begin_upkeep().await?;
        let result = forget_paid(&mut pooled, from, limit).await;
        pooled.end(result).await
    }

    async fn archive_recent_sent(
        &self,
        owner: AccountId,
        before: Position,
        limit: u32,
        bytes_max: u64,
        last_seconds: u32,
    ) -> Result<SentPage, Error> {
        let mut pooled = self.archive.acquire().await?;
        let all = ArchiveFilter::default();
        let direction = Direction::Backward;
        let mut scan = Scan::new(owner, &all, direction, i64::from(limit) + 1);
        scan.last_seconds = Some(last_seconds);
        scan.high = before.0;
        scan.mask = RowFlags::OUTGOING;

        let request = PageRequest {
            direction,
            anchor: None,
            limit,
            bytes_max,
            count_max: 0,
        };
        let (page, _) = archive_query::read_page(&mut pooled, &scan, &request, None).await?;
        // A page lists its rows oldest first even if it was read backward, but the caller expects the newest first.
        let sent = page.rows.into_iter().rev().map(|row| SentRow {
            pos: row.pos,
            at: row.at,
            peer: row.peer,
            peer_resource: row.peer_resource,
            bytes: row.bytes,
        });
        Ok(SentPage {
            rows: sent.collect(),
            complete: page.complete,
        })
    }

    async fn archive_recent_stanzas(
        &self,
        owners: &[AccountId],
        range: RecentRange,
    ) -> Result<HashMap<AccountId, Vec<Bytes>>, Error> {
        archive_recent::stanzas(&mut self.archive.acquire().await?, owners, range).await
    }

    async fn archive_resend_keys(
        &self,
        account: AccountId,
        limit: u32,
        not_before: Timestamp,
    ) -> Result<Vec<ResendKey>, Error> {
        let sql = "SELECT at, key FROM resend_key WHERE account = $1 AND at >= $2 ORDER BY at DESC LIMIT $3";
        let rows = self
            .all(
                sqlx::query(sql)
                    .bind(account.0)
                    .bind(not_before.0)
                    .bind(i64::from(limit)),
            )
            .await?;
        rows.iter()
            .map(|row| {
                Ok(ResendKey {
                    account,
                    at: Timestamp(get(row, 0)?),
                    key: get(row, 1)?,
                })
            })
            .collect()
    }
}

/// Deletes up to `limit` of an owner's archived rows in the main database that are older than `retention.not_before`, or that are
/// not among its newest `retention.rows_max`. A message that no client has acknowledged yet is kept.
async fn retain(
    pooled: &mut PooledConnection,
    owner: AccountId,
    retention: ArchiveRetention,
    limit: u32,
) -> Result<Retained, Error> {
    // Make the planner read the index in order, because a plan for the average owner might sort a large archive in each step. Use
    // a generic plan, because planning each statement again costs time for each partition.
    let plans = "SET LOCAL plan_cache_mode = force_generic_plan; SET LOCAL enable_sort = off; SET LOCAL enable_seqscan = off";
    pooled.script(sqlx::AssertSqlSafe(plans.to_owned())).await?;
    // Rows below the position `cutoff` are deleted. If the clock was set back across `not_before`, `around` returns the two ends
    // of the repeated period. Its rows, from `cutoff` up to `step_end`, are not in the order of their times, so each row's own
    // time decides. Otherwise the two positions are equal.
    let (mut cutoff, mut step_end) = (0, 0);
    let not_before = retention.not_before.unwrap_or_default();
    if retention.not_before.is_some() {
        let steps = archive_query::clock_steps(pooled).await?;
        let (first, last) = steps.around(not_before);
        cutoff = archive_query::first_at_or_after(pooled, owner, first).await?;
        step_end = archive_query::first_at_or_after(pooled, owner, last).await?;
    }
    if let Some(rows_max) = retention.rows_max {
        // Find the newest row that exceeds the quota.
        let sql = "SELECT pos FROM archive WHERE owner = $1 AND flags & 1 = 1 ORDER BY pos DESC LIMIT 1 OFFSET $2";
        let rows_max = i64::try_from(rows_max).unwrap_or(i64::MAX);
        let row = pooled
            .optional(sqlx::query(sql).bind(owner.0).bind(rows_max))
            .await?;
        cutoff = cutoff.max(scalar::<i64>(row)?.map_or(0, |pos| pos + 1));
    }
    let watermark = archive_query::watermark(pooled, owner).await?;
    let mut acked_ranges = watermark.acked_above;
    acked_ranges.push(PosRange {
        first: Position(0),
        last: watermark.acked_up_to,
    });
    // Select the archived rows below the cutoff, except debts that are not acknowledged. `delete_rows` binds the cutoff to `$2`,
    // and the starts and ends of the acknowledged ranges to `$3` and `$4`.
    let mut condition = "pos < $2 AND flags & 1 = 1 AND (flags & 2 = 0 OR EXISTS
         (SELECT 1 FROM unnest($3::bigint[], $4::bigint[]) r (first, last) WHERE pos BETWEEN r.first AND r.last))"
        .to_owned();
    // If the clock was set back, extend the cutoff over the repeated period, but delete only the expired rows there.
    let all_deleted_below = cutoff;
    if cutoff < step_end {
        condition.push_str(&format!(" AND (pos < {cutoff} OR at < {})", not_before.0));
        cutoff = step_end;
    }
    let (deleted, last) = delete_rows(
        pooled,
        owner,
        &condition,
        cutoff,
        &acked_ranges,
        i64::from(limit),
    )
    .await?;
    if deleted > 0 {
        // The search index would still reveal the words of the deleted rows, and archive databases may have copies of them.
        // `last` is the highest deleted position. Copies are deleted by position alone, so that must stop before the repeated
        // period, where some rows stay.
        word_index::forget(pooled, owner, last).await?;
        record_deletion(pooled, owner, last, last.min(all_deleted_below - 1)).await?;
    }
    Ok(Retained {
        rows_deleted: deleted,
        more: deleted == u64::from(limit),
    })
}

/// Deletes up to `limit` rows that are not archived and are at or below their account's watermark. Such a row was stored only to
/// be delivered. It starts with the account `from`, and returns in `next` where to continue, or `None` after the last account.
async fn forget_paid(
    pooled: &mut PooledConnection,
    from: AccountId,
    limit: u32,
) -> Result<DebtCleanup, Error> {
    let mut forgotten = DebtCleanup {
        rows_deleted: 0,
        next: Some(from),
    };
    for _ in 0..FORGET_STEP_ACCOUNTS {
        let sql = "SELECT owner FROM archive WHERE owner >= $1 AND flags & 1 = 0 ORDER BY owner, pos LIMIT 1";
        let from = forgotten.next.map_or(0, |owner| owner.0);
        let next = pooled.optional(sqlx::query(sql).bind(from)).await?;
        forgotten.next = scalar(next)?.map(AccountId);
        let budget = u64::from(limit).saturating_sub(forgotten.rows_deleted);
        let Some(owner) = forgotten.next.filter(|_| budget > 0) else {
            break;
        };
        let acked = archive_query::watermark(pooled, owner).await?.acked_up_to;
        let condition = "pos <= $2 AND flags & 1 = 0";
        let (deleted, _) =
            delete_rows(pooled, owner, condition, acked.0, &[], budget as i64).await?;
        forgotten.rows_deleted += deleted;
        // An account that has used up the budget may have more such rows, so the next call starts with it again.
        if deleted < budget {
            forgotten.next = Some(AccountId(owner.0 + 1));
        }
    }
    Ok(forgotten)
}

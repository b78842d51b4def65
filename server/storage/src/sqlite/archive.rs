//! XEP-0313: the message archive on SQLite.
//!
//! `pos_floor` keeps the positions of deleted rows from being reused. The bits of `flags` are 1 (visible to archive queries), 2
//! (a delivery debt) and 4 (sent by the owner). A row without bit 1 exists only for delivery, and is deleted when it is paid.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use rusqlite::{Connection, params};
use tokio::sync::oneshot;

use super::archive_commit::{self, delete_row, raise_floor};
use super::archive_query::{self, first_at_or_after};
use super::worker::{Stage, cancel_write};
use super::{Sqlite, all, blob, optional, resend_keys};
use crate::packing::stanza_of;
use crate::{
    AccountId, Archive, ArchiveFilter, ArchiveMetadata, ArchivePage, ArchiveRetention, Cause,
    Commit, CommitError, DebtCleanup, DebtPage, DebtTotals, Error, PageRequest, Position,
    RecentRange, ResendKey, Retained, SentPage, SentRow, Timestamp, Unknown, Watermark, WordPage,
    WordRange,
};

/// The number of accounts scanned in one step of deleting acknowledged rows.
const FORGET_STEP_ACCOUNTS: usize = 64;

#[async_trait]
impl Archive for Sqlite {
    async fn archive_commit(&self, commit: Commit) -> Result<Vec<Position>, CommitError> {
        // The ticket identifies this commit in `outcomes`.
        let ticket = self.next_ticket.fetch_add(1, Ordering::Relaxed);
        let stage = Arc::new(Mutex::new(Stage::Queued));
        let (answer, mut answered) = oneshot::channel();
        let outcomes = self.outcomes.clone();
        self.writer.submit(
            stage.clone(),
            move |connection, state| archive_commit::commit(connection, state, &commit),
            move |result| {
                // If the caller has timed out, record the outcome under its ticket for `archive_resolve`.
                if let Err(result) = answer.send(result) {
                    outcomes.lock().record_outcome(ticket, result.ok());
                }
            },
        )?;
        if let Ok(answer) = tokio::time::timeout(self.config.deadline, &mut answered).await {
            return Ok(answer.map_err(|_| Error::Unavailable("database is closed".into()))??);
        }
        let failure = cancel_write(&stage);
        if !matches!(failure, Error::Unknown(_)) {
            return Err(failure.into());
        }
        self.outcomes.lock().mark_pending(ticket);
        // After the channel is closed, the writer records the outcome for later. An earlier result is still in the channel.
        answered.close();
        if let Ok(answer) = answered.try_recv() {
            self.outcomes.lock().forget(ticket);
            return Ok(answer?);
        }
        Err(CommitError::Unknown(Unknown { ticket }))
    }

    async fn archive_resolve(&self, unknown: &Unknown) -> Result<Option<Vec<Position>>, Error> {
        self.outcomes.lock().take_outcome(unknown.ticket)
    }

    async fn archive_debts(
        &self,
        owner: AccountId,
        after: Position,
        limit: u32,
        bytes_max: u64,
    ) -> Result<DebtPage, Error> {
        self.read(move |connection| {
            archive_query::debts(connection, owner, after, limit, bytes_max)
        })
        .await
    }

    async fn archive_debt_total(
        &self,
        owner: AccountId,
        rows_max: u32,
    ) -> Result<DebtTotals, Error> {
        self.read(move |connection| archive_query::debt_total(connection, owner, rows_max))
            .await
    }

    async fn archive_watermark(&self, owner: AccountId) -> Result<Watermark, Error> {
        self.read(move |connection| archive_query::watermark(connection, owner))
            .await
    }

    async fn archive_last_position(&self, owner: AccountId) -> Result<Position, Error> {
        let sql = "SELECT max(pos_floor, acked_up_to,
                   coalesce((SELECT max(pos) FROM archive WHERE owner = ?1), 0)) FROM archive_owner WHERE owner = ?1";
        self.read(move |connection| {
            let last: Option<i64> = optional(connection, sql, [owner.0], |row| row.get(0))?;
            Ok(Position(last.unwrap_or(0)))
        })
        .await
    }

    async fn archive_floor(&self, owner: AccountId) -> Result<Position, Error> {
        let sql = "SELECT pos_floor FROM archive_owner WHERE owner = ?1";
        let floor = self.read(move |c| optional(c, sql, [owner.0], |row| row.get(0)));
        Ok(Position(floor.await?.unwrap_or(0)))
    }

    async fn archive_query(
        &self,
        owner: AccountId,
        filter: &ArchiveFilter,
        page: &PageRequest,
    ) -> Result<ArchivePage, Error> {
        let (filter, page) = (filter.clone(), *page);
        self.read_page(move |connection| archive_query::page(connection, owner, &filter, &page))
            .await
    }

    async fn archive_words(&self, owner: AccountId, range: &WordRange) -> Result<WordPage, Error> {
        let range = range.clone();
        self.read_page(move |connection| archive_query::words(connection, owner, &range))
            .await
    }

    async fn archive_exists(
        &self,
        owner: AccountId,
        positions: &[Position],
    ) -> Result<Vec<bool>, Error> {
        let positions = positions.to_vec();
        self.read_page(move |connection| {
            let sql = "SELECT EXISTS (SELECT 1 FROM archive WHERE owner = ?1 AND pos = ?2 AND flags & 1 = 1)";
            positions
                .iter()
                .map(|pos| Ok(optional(connection, sql, [owner.0, pos.0], |row| row.get(0))?.unwrap_or(false)))
                .collect()
        })
        .await
    }

    async fn archive_peers(
        &self,
        owner: AccountId,
        after: &str,
        limit: u32,
    ) -> Result<Vec<(String, Timestamp)>, Error> {
        // Jumps from peer to peer in the index, instead of reading every row.
        let sql = "WITH RECURSIVE found (peer, n) AS (
                   SELECT (SELECT peer FROM archive INDEXED BY archive_peer WHERE owner = ?1 AND peer > ?2
                           AND flags & 1 = 1 ORDER BY peer LIMIT 1), 1
                   UNION ALL
                   SELECT (SELECT peer FROM archive INDEXED BY archive_peer WHERE owner = ?1 AND peer > f.peer AND flags & 1 = 1
                           ORDER BY peer LIMIT 1), n + 1 FROM found f WHERE f.peer IS NOT NULL AND n < ?3)
                   SELECT f.peer, (SELECT at FROM archive INDEXED BY archive_peer WHERE owner = ?1 AND peer = f.peer AND flags & 1 = 1
                                   ORDER BY pos DESC LIMIT 1) FROM found f WHERE f.peer IS NOT NULL AND n <= ?3 ORDER BY n";
        let after = after.to_owned();
        self.read_page(move |connection| {
            all(connection, sql, params![owner.0, after, limit], |row| {
                Ok((row.get(0)?, Timestamp(row.get(1)?)))
            })
        })
        .await
    }

    async fn archive_metadata(&self, owner: AccountId) -> Result<ArchiveMetadata, Error> {
        self.read_page(move |connection| {
            let end = |order: &str| {
                let sql =
                    format!("SELECT pos, at FROM archive WHERE owner = ?1 AND flags & 1 = 1 ORDER BY pos {order} LIMIT 1");
                optional(connection, &sql, [owner.0], |row| Ok((Position(row.get(0)?), Timestamp(row.get(1)?))))
            };
            Ok(ArchiveMetadata { first: end("ASC")?, last: end("DESC")? })
        })
        .await
    }

    async fn archive_due(
        &self,
        owners: &[(AccountId, ArchiveRetention)],
    ) -> Result<Vec<AccountId>, Error> {
        // Retention may have work if the oldest archived row is too old, or the positions span more than the quota of rows.
        let sql = "SELECT 1 FROM (SELECT pos, at FROM archive WHERE owner = ?1 AND flags & 1 = 1 ORDER BY pos LIMIT 1)
                   WHERE at < ?2 OR (SELECT max(pos) FROM archive WHERE owner = ?1) - pos >= ?3";
        let owners = owners.to_vec();
        self.read_page(move |connection| {
            let (steps, mut due) = (archive_query::clock_steps(connection)?, Vec::new());
            for (owner, retention) in owners {
                let (before, quota) = retention.limits(&steps);
                due.extend(optional(
                    connection,
                    sql,
                    params![owner.0, before, quota],
                    |_| Ok(owner),
                )?);
            }
            Ok(due)
        })
        .await
    }

    async fn archive_retain(
        &self,
        owner: AccountId,
        retention: ArchiveRetention,
        limit: u32,
        _cause: Cause,
    ) -> Result<Retained, Error> {
        self.write(move |connection| retain(connection, owner, retention, limit))
            .await
    }

    async fn archive_forget_paid(&self, from: AccountId, limit: u32) -> Result<DebtCleanup, Error> {
        self.write(move |connection| forget_paid(connection, from, limit))
            .await
    }

    async fn archive_recent_sent(
        &self,
        owner: AccountId,
        before: Position,
        limit: u32,
        bytes_max: u64,
        last_seconds: u32,
    ) -> Result<SentPage, Error> {
        let bytes_max = i64::try_from(bytes_max).unwrap_or(i64::MAX);
        self.read(move |connection| {
            let sql = "SELECT at FROM archive WHERE owner = ?1 AND flags & 1 = 1 ORDER BY pos DESC LIMIT 1";
            let Some(newest) = all(connection, sql, [owner.0], |row| row.get(0))?.pop() else {
                return Ok(SentPage { rows: Vec::new(), complete: true });
            };
            let first = first_at_or_after(connection, owner, Timestamp(newest).minus_seconds(last_seconds.into()))?;
            let rows = all(
                connection,
                // The newest sent rows, while their running total fits into `bytes_max`; the first is always returned.
                // `unpacked_size` is set if the stanza is stored compressed.
                "SELECT a.pos, a.at, a.peer, a.peer_resource, coalesce(a.own_bytes, m.bytes), a.unpacked_size FROM
                 (SELECT s.*, sum(s.size) OVER (ORDER BY s.pos DESC) AS total,
                  row_number() OVER (ORDER BY s.pos DESC) AS number FROM
                  (SELECT a.pos, coalesce(a.unpacked_size, length(coalesce(a.own_bytes, m.bytes))) AS size
                   FROM archive a LEFT JOIN message m ON m.id = a.message
                   WHERE a.owner = ?1 AND a.pos >= ?2 AND a.pos < ?5 AND a.flags & 4 = 4 ORDER BY a.pos DESC LIMIT ?3) s) f
                 JOIN archive a ON a.owner = ?1 AND a.pos = f.pos LEFT JOIN message m ON m.id = a.message
                 WHERE f.total <= ?4 OR f.number = 1 ORDER BY a.pos DESC",
                params![owner.0, first, limit, bytes_max, before.0],
                |row| {
                    let stanza = stanza_of(blob(row, 4)?, row.get(5)?);
                    let sent = SentRow {
                        pos: Position(row.get(0)?),
                        at: Timestamp(row.get(1)?),
                        peer: row.get(2)?,
                        peer_resource: row.get(3)?,
                        bytes: Bytes::new(),
                    };
                    Ok(stanza.map(|bytes| SentRow { bytes, ..sent }))
                },
            )?;
            let rows: Vec<SentRow> = rows.into_iter().collect::<Result<_, _>>()?;
            let oldest = rows.last().map_or(before, |row| row.pos);
            let sql = "SELECT 1 FROM archive WHERE owner = ?1 AND pos >= ?2 AND pos < ?3 AND flags & 4 = 4 LIMIT 1";
            let complete = all(connection, sql, params![owner.0, first, oldest.0], |_| Ok(()))?.is_empty();
            Ok(SentPage { rows, complete })
        })
        .await
    }

    async fn archive_recent_stanzas(
        &self,
        owners: &[AccountId],
        range: RecentRange,
    ) -> Result<HashMap<AccountId, Vec<Bytes>>, Error> {
        let owners = owners.to_vec();
        self.read(move |connection| {
            let mut recent = HashMap::new();
            for owner in owners.iter().copied() {
                if let Some(stanzas) = recent_stanzas(connection, owner, range)? {
                    recent.insert(owner, stanzas);
                }
            }
            Ok(recent)
        })
        .await
    }

    async fn archive_resend_keys(
        &self,
        account: AccountId,
        limit: u32,
        not_before: Timestamp,
    ) -> Result<Vec<ResendKey>, Error> {
        self.read(move |connection| resend_keys::read(connection, account, limit, not_before))
            .await
    }
}

/// One owner's part of [`Archive::archive_recent_stanzas`].
fn recent_stanzas(
    connection: &Connection,
    owner: AccountId,
    range: RecentRange,
) -> Result<Option<Vec<Bytes>>, Error> {
    let sql = "SELECT at FROM archive WHERE owner = ?1 AND flags & 1 = 1 ORDER BY pos DESC LIMIT 1";
    let newest: Option<i64> = optional(connection, sql, [owner.0], |row| row.get(0))?;
    let before_newest = newest.map(|at| Timestamp(at).minus_seconds(range.last_seconds.into()));
    let since = before_newest.map_or(range.since, |at| at.min(range.since));

    let has_keys = !resend_keys::read(connection, owner, 1, Timestamp(0))?.is_empty();
    if has_keys || archive_query::clock_steps(connection)?.contains(since) {
        return Ok(None);
    }

    let first = first_at_or_after(connection, owner, since)?;
    let limit = i64::from(range.rows_max) + 1;
    let sql = "SELECT coalesce(a.unpacked_size, length(coalesce(a.own_bytes, m.bytes)), 0)
               FROM archive a LEFT JOIN message m ON m.id = a.message WHERE a.owner = ?1 AND a.pos >= ?2 ORDER BY a.pos LIMIT ?3";
    let sizes: Vec<i64> = all(connection, sql, [owner.0, first, limit], |row| row.get(0))?;
    let bytes: i64 = sizes.iter().sum();
    if sizes.len() > range.rows_max as usize || bytes as u64 > range.bytes_max {
        return Ok(None);
    }

    let sql = "SELECT coalesce(a.own_bytes, m.bytes), a.unpacked_size
               FROM archive a LEFT JOIN message m ON m.id = a.message WHERE a.owner = ?1 AND a.pos >= ?2 ORDER BY a.pos LIMIT ?3";
    let stanzas = all(connection, sql, [owner.0, first, limit], |row| {
        Ok(stanza_of(blob(row, 0)?, row.get(1)?).ok())
    })?;
    // A damaged row must not hold up the other owners. It is reported when a query needs it.
    Ok(stanzas.into_iter().collect())
}

fn retain(
    connection: &Connection,
    owner: AccountId,
    retention: ArchiveRetention,
    limit: u32,
) -> Result<Retained, Error> {
    // Rows below `cutoff` are deleted. If the clock was set back across `not_before`, times are out of order from there up to
    // `step_end`, and each row's own time decides.
    let (mut cutoff, mut step_end) = (0, 0);
    let not_before = retention.not_before.unwrap_or_default();
    if retention.not_before.is_some() {
        let (first, last) = archive_query::clock_steps(connection)?.around(not_before);
        cutoff = first_at_or_after(connection, owner, first)?;
        step_end = first_at_or_after(connection, owner, last)?;
    }
    if let Some(rows_max) = retention.rows_max {
        let newest_too_many: Option<i64> = optional(
            connection,
            "SELECT pos FROM archive WHERE owner = ?1 AND flags & 1 = 1 ORDER BY pos DESC LIMIT 1 OFFSET ?2",
            params![owner.0, i64::try_from(rows_max).unwrap_or(i64::MAX)],
            |row| row.get(0),
        )?;
        cutoff = cutoff.max(newest_too_many.map_or(0, |pos| pos + 1));
    }
    let watermark = archive_query::watermark(connection, owner)?;
    // Unpaid debts are kept. Paid ones are at or below the watermark, or in an acknowledged range above it.
    let acked = watermark.acked_above.iter();
    let acked: Vec<_> = acked.map(|range| (range.first.0, range.last.0)).collect();
    let acked = serde_json::to_string(&acked).expect("integers have a JSON form");
    let to_delete = all(
        connection,
        "SELECT pos FROM archive WHERE owner = ?1 AND pos < ?6 AND (pos < ?2 OR at < ?7)
         AND flags & 1 = 1 AND (flags & 2 = 0 OR pos <= ?3
         OR EXISTS (SELECT 1 FROM json_each(?4) WHERE pos BETWEEN value ->> 0 AND value ->> 1)) ORDER BY pos LIMIT ?5",
        params![
            owner.0,
            cutoff,
            watermark.acked_up_to.0,
            acked,
            limit,
            cutoff.max(step_end),
            not_before.0
        ],
        |row| Ok(Position(row.get(0)?)),
    )?;
    for pos in &to_delete {
        delete_row(connection, owner, *pos)?;
    }
    if let Some(last) = to_delete.last() {
        raise_floor(connection, owner, *last)?;
    }
    Ok(Retained {
        rows_deleted: to_delete.len() as u64,
        more: to_delete.len() == limit as usize,
    })
}

/// Deletes up to `limit` paid rows that exist only for delivery, account by account from `from` on. The result has the account at
/// which to continue, which stays the same while it may have more such rows.
fn forget_paid(connection: &Connection, from: AccountId, limit: u32) -> Result<DebtCleanup, Error> {
    let mut forgotten = DebtCleanup {
        rows_deleted: 0,
        next: Some(from),
    };
    for _ in 0..FORGET_STEP_ACCOUNTS {
        let next = optional(
            connection,
            "SELECT min(owner) FROM archive INDEXED BY archive_unarchived WHERE owner >= ?1 AND flags & 1 = 0",
            [forgotten.next.map_or(0, |owner| owner.0)],
            |row| row.get::<_, Option<i64>>(0),
        )?;
        forgotten.next = next.flatten().map(AccountId);
        let budget = u64::from(limit).saturating_sub(forgotten.rows_deleted);
        let Some(owner) = forgotten.next.filter(|_| budget > 0) else {
            break;
        };
        let acked = archive_query::watermark(connection, owner)?.acked_up_to;
        let to_delete = all(
            connection,
            "SELECT pos FROM archive INDEXED BY archive_unarchived
             WHERE owner = ?1 AND pos <= ?2 AND flags & 1 = 0 ORDER BY pos LIMIT ?3",
            params![owner.0, acked.0, budget as i64],
            |row| Ok(Position(row.get(0)?)),
        )?;
        for pos in &to_delete {
            delete_row(connection, owner, *pos)?;
        }
        forgotten.rows_deleted += to_delete.len() as u64;
        if (to_delete.len() as u64) < budget {
            forgotten.next = Some(AccountId(owner.0 + 1));
        }
    }
    Ok(forgotten)
}

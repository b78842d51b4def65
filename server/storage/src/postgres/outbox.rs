//! The outbox on PostgreSQL: messages that await a remote server's confirmation, queued per *pair* of local and remote domain.
//!
//! A pair is `from` and `to` in Rust, and `host` and `domain` in the table. Each row has a unique sequence number, `seq`, which
//! rises within its pair. To *clear* a pair means to delete its rows up to a number.
//!
//! All changes are part of a `Commit`, a batch that the archive writer stores with a single statement. Each change adds a `WITH`
//! clause to `builder.parts`, and `builder.add` binds an array and returns its placeholder.

use std::collections::HashMap;

use async_trait::async_trait;
use sqlx::AssertSqlSafe;

use super::statement::Builder;
use super::{NOW_US, Postgres, get, scalar};
use crate::{Commit, Error, Outbox, OutboxCleared, OutboxMessage, Timestamp};

/// The maximum number of pairs in the cache. A full cache is emptied, which only makes the next deletions slower.
const PAIRS_MAX: usize = 10_000;

/// For each pair, the number up to which its messages were deleted. The next deletion starts there, because PostgreSQL would
/// otherwise rescan all rows deleted since the oldest open snapshot, which a backup can hold for hours.
#[derive(Default)]
pub(super) struct ClearedCache {
    pairs: HashMap<(String, String), i64>,
    /// The highest number among the rows of the batches recorded so far. Later rows have higher numbers.
    last_issued: i64,
}

impl ClearedCache {
    fn cleared_up_to(&self, pair: &OutboxCleared) -> i64 {
        let known = self.pairs.get(&(pair.from.clone(), pair.to.clone()));
        known.copied().unwrap_or(0)
    }

    /// Records a committed batch.
    pub(super) fn note(&mut self, batch: &Commit) {
        for pair in &batch.outbox_cleared {
            if self.pairs.len() >= PAIRS_MAX {
                self.pairs.clear();
            }
            // A caller may clear up to a number that no row has reached yet. Caching that number would make later deletions skip
            // the rows that are added below it, so the cached number is at most `last_issued`. It also never decreases.
            let up_to = pair
                .up_to
                .min(self.last_issued)
                .max(self.cleared_up_to(pair));
            self.pairs
                .insert((pair.from.clone(), pair.to.clone()), up_to);
        }
        let last_issued = batch.outbox.iter().map(|row| row.seq);
        self.last_issued = last_issued.fold(self.last_issued, i64::max);
    }
}

/// Adds a batch's outbox changes to its statement: the cleared ranges, the removals of single rows, and the new rows.
pub(super) fn add(
    builder: &mut Builder,
    batch: &Commit,
    known: &ClearedCache,
) -> Result<(), Error> {
    if !batch.outbox_cleared.is_empty() {
        let cleared = &batch.outbox_cleared;
        let host: Vec<_> = cleared.iter().map(|pair| pair.from.as_str()).collect();
        let domain: Vec<_> = cleared.iter().map(|pair| pair.to.as_str()).collect();
        let up_to: Vec<_> = cleared.iter().map(|pair| pair.up_to).collect();
        let after: Vec<_> = cleared
            .iter()
            .map(|pair| known.cleared_up_to(pair))
            .collect();
        let columns = [
            builder.add(host)?,
            builder.add(domain)?,
            builder.add(after)?,
            builder.add(up_to)?,
        ]
        .join(", ");
        builder.parts.push(format!(
            "oc AS (DELETE FROM outbox o USING unnest({columns}) u (host, domain, after, up_to)
             WHERE o.host = u.host AND o.domain = u.domain AND o.seq > u.after AND o.seq <= u.up_to)"
        ));
    }
    if !batch.outbox_removed.is_empty() {
        let seq = builder.add(&batch.outbox_removed[..])?;
        let part = format!("od AS (DELETE FROM outbox WHERE seq = ANY ({seq}))");
        builder.parts.push(part);
    }
    add_rows(builder, batch)
}

fn add_rows(builder: &mut Builder, batch: &Commit) -> Result<(), Error> {
    let rows = &batch.outbox;
    if rows.is_empty() {
        return Ok(());
    }
    let mut bytes = Vec::with_capacity(rows.len());
    for row in rows {
        let message = batch.messages.get(row.message);
        let message = message.ok_or_else(|| Error::Other("row without a message".into()))?;
        bytes.push(&message.bytes[..]);
    }
    let columns = [
        builder.add(rows.iter().map(|row| row.seq).collect::<Vec<_>>())?,
        builder.add(rows.iter().map(|row| row.from.as_str()).collect::<Vec<_>>())?,
        builder.add(rows.iter().map(|row| row.to.as_str()).collect::<Vec<_>>())?,
        builder.add(rows.iter().map(|row| row.at.0).collect::<Vec<_>>())?,
        builder.add(bytes)?,
    ]
    .join(", ");
    builder.parts.push(format!(
        "oi AS (INSERT INTO outbox (seq, host, domain, at, bytes) SELECT u.* FROM unnest({columns}) u)"
    ));
    Ok(())
}

#[async_trait]
impl Outbox for Postgres {
    async fn outbox_pairs(&self) -> Result<Vec<(String, String)>, Error> {
        // Skip from pair to pair, because a pair may have many rows.
        let sql = "WITH RECURSIVE pair AS
                   ((SELECT host, domain FROM outbox ORDER BY host, domain LIMIT 1) UNION ALL
                    SELECT next.* FROM pair, LATERAL (SELECT o.host, o.domain FROM outbox o
                    WHERE (o.host, o.domain) > (pair.host, pair.domain) ORDER BY o.host, o.domain LIMIT 1) next)
                   SELECT host, domain FROM pair";
        let rows = self.all(sqlx::query(sql)).await?;
        rows.iter()
            .map(|row| Ok((get(row, 0)?, get(row, 1)?)))
            .collect()
    }

    async fn outbox_read(
        &self,
        from: &str,
        to: &str,
        after: i64,
        limit: u32,
        bytes_max: u64,
    ) -> Result<Vec<OutboxMessage>, Error> {
        // `s` finds the sizes of the next rows, and `f` adds their running total. Only the rows within `bytes_max` are then read.
        // The first is always included, so that a large message cannot block the queue.
        let sql = "SELECT o.seq, o.at, o.bytes FROM
                   (SELECT seq, sum(size) OVER (ORDER BY seq) AS total, row_number() OVER (ORDER BY seq) AS number FROM
                    (SELECT seq, octet_length(bytes)::bigint AS size FROM outbox
                     WHERE host = $1 AND domain = $2 AND seq > $3 ORDER BY seq LIMIT $4) s) f
                   JOIN outbox o ON o.seq = f.seq WHERE f.total <= $5 OR f.number = 1 ORDER BY o.seq";
        let statement = sqlx::query(sql)
            .bind(from)
            .bind(to)
            .bind(after)
            .bind(i64::from(limit))
            .bind(i64::try_from(bytes_max).unwrap_or(i64::MAX));
        let rows = self.all(statement).await?;
        rows.iter()
            .map(|row| {
                Ok(OutboxMessage {
                    seq: get(row, 0)?,
                    at: Timestamp(get(row, 1)?),
                    bytes: get::<Vec<u8>>(row, 2)?.into(),
                })
            })
            .collect()
    }

    async fn outbox_last(&self) -> Result<i64, Error> {
        // New rows are numbered above this result. Cleared rows leave no trace, so the time in microseconds serves as a bound for
        // the numbers that they had.
        let sql = format!("SELECT greatest((SELECT max(seq) FROM outbox), {NOW_US})");
        let row = self.optional(sqlx::query(AssertSqlSafe(sql))).await?;
        Ok(scalar(row)?.unwrap_or(0))
    }
}

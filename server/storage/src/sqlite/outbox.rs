//! The outbox on SQLite: messages that await a remote server's confirmation, queued per *pair* of local and remote domain.

use async_trait::async_trait;
use rusqlite::{Connection, params};

use super::{Sqlite, all, error, execute, optional};
use crate::{Commit, Error, Outbox, OutboxMessage, Timestamp};

/// Writes a batch's outbox changes in its transaction.
pub(super) fn write(connection: &Connection, batch: &Commit) -> Result<(), Error> {
    for cleared in &batch.outbox_cleared {
        let sql = "DELETE FROM outbox WHERE host = ?1 AND domain = ?2 AND seq <= ?3";
        let values = params![cleared.from, cleared.to, cleared.up_to];
        execute(connection, sql, values)?;
    }
    let mut removed = batch.outbox_removed.clone();
    removed.sort_unstable();
    for run in removed.chunk_by(|one, next| one.checked_add(1) == Some(*next)) {
        let sql = "DELETE FROM outbox WHERE seq BETWEEN ?1 AND ?2";
        execute(connection, sql, [run[0], run[run.len() - 1]])?;
    }
    if batch.outbox.is_empty() {
        return Ok(());
    }
    let sql = "INSERT INTO outbox (seq, host, domain, at, bytes) VALUES (?1, ?2, ?3, ?4, ?5)";
    let mut insert = connection.prepare_cached(sql).map_err(error)?;
    for row in &batch.outbox {
        let message = batch.messages.get(row.message);
        let message = message.ok_or_else(|| Error::Other("row without a message".into()))?;
        let values = params![row.seq, row.from, row.to, row.at.0, &message.bytes[..]];
        insert.execute(values).map_err(error)?;
    }
    Ok(())
}

#[async_trait]
impl Outbox for Sqlite {
    async fn outbox_pairs(&self) -> Result<Vec<(String, String)>, Error> {
        // Skip from pair to pair, because a pair may have many rows.
        let sql = "SELECT host, domain FROM outbox WHERE (host, domain) > (?1, ?2) ORDER BY host, domain LIMIT 1";
        self.read(move |connection| {
            let mut pairs = Vec::<(String, String)>::new();
            loop {
                let (host, domain) = pairs.last().cloned().unwrap_or_default();
                let next = optional(connection, sql, [host, domain], |row| {
                    Ok((row.get(0)?, row.get(1)?))
                })?;
                let Some(next) = next else {
                    return Ok(pairs);
                };
                pairs.push(next);
            }
        })
        .await
    }

    async fn outbox_read(
        &self,
        from: &str,
        to: &str,
        after: i64,
        limit: u32,
        bytes_max: u64,
    ) -> Result<Vec<OutboxMessage>, Error> {
        let (from, to) = (from.to_owned(), to.to_owned());
        let bytes_max = i64::try_from(bytes_max).unwrap_or(i64::MAX);
        let sql = "SELECT o.seq, o.at, o.bytes FROM
                   (SELECT seq, sum(size) OVER (ORDER BY seq) AS total, row_number() OVER (ORDER BY seq) AS number FROM
                    (SELECT seq, length(bytes) AS size FROM outbox
                     WHERE host = ?1 AND domain = ?2 AND seq > ?3 ORDER BY seq LIMIT ?4)) f
                   JOIN outbox o ON o.seq = f.seq WHERE f.total <= ?5 OR f.number = 1 ORDER BY o.seq";
        self.read(move |connection| {
            let values = params![from, to, after, limit, bytes_max];
            all(connection, sql, values, |row| {
                Ok(OutboxMessage {
                    seq: row.get(0)?,
                    at: Timestamp(row.get(1)?),
                    bytes: row.get::<_, Vec<u8>>(2)?.into(),
                })
            })
        })
        .await
    }

    async fn outbox_last(&self) -> Result<i64, Error> {
        let sql = "SELECT max(coalesce((SELECT max(seq) FROM outbox), 0),
                   CAST(unixepoch('subsec') * 1000000 AS INTEGER))";
        let last = self.read(move |connection| optional(connection, sql, [], |row| row.get(0)));
        Ok(last.await?.unwrap_or(0))
    }
}

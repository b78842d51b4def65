//! Idempotency keys on SQLite.

use async_trait::async_trait;
use rusqlite::params;

use super::{Sqlite, execute, optional};
use crate::{Attempt, EarlierAttempt, Error, Idempotency, Timestamp};

#[async_trait]
impl Idempotency for Sqlite {
    async fn idempotency_begin(
        &self,
        attempt: &Attempt,
        expired_before: Timestamp,
    ) -> Result<Option<EarlierAttempt>, Error> {
        let new = attempt.clone();
        self.write(move |connection| {
            let sql = "INSERT INTO idempotency_key (caller, id, request, started_at) VALUES (?1, ?2, ?3, ?4)
                       ON CONFLICT (caller, id) DO UPDATE SET request = ?3, started_at = ?4, response = NULL
                       WHERE started_at < ?5";
            let values = params![new.caller, new.id, new.request, new.started_at.0, expired_before.0];
            if execute(connection, sql, values)? > 0 {
                return Ok(None);
            }
            let sql = "SELECT request, started_at, response FROM idempotency_key WHERE caller = ?1 AND id = ?2";
            optional(connection, sql, params![new.caller, new.id], |row| {
                Ok(EarlierAttempt {
                    request: row.get(0)?,
                    started_at: Timestamp(row.get(1)?),
                    response: row.get(2)?,
                })
            })
        })
        .await
    }

    async fn idempotency_finish(
        &self,
        attempt: &Attempt,
        response: &[u8],
        keys_max: u32,
    ) -> Result<(), Error> {
        let (finished, response) = (attempt.clone(), response.to_vec());
        self.write(move |connection| {
            let sql = "UPDATE idempotency_key SET response = ?4 WHERE caller = ?1 AND id = ?2 AND started_at = ?3";
            execute(connection, sql, params![finished.caller, finished.id, finished.started_at.0, response])?;
            let sql = "DELETE FROM idempotency_key WHERE caller = ?1 AND started_at <=
                       (SELECT started_at FROM idempotency_key WHERE caller = ?1 ORDER BY started_at DESC LIMIT 1 OFFSET ?2)";
            execute(connection, sql, params![finished.caller, keys_max]).map(drop)
        })
        .await
    }

    async fn idempotency_sweep(&self, before: Timestamp, limit: u32) -> Result<u64, Error> {
        let sql = "DELETE FROM idempotency_key WHERE rowid IN
                   (SELECT rowid FROM idempotency_key WHERE started_at < ?1 LIMIT ?2)";
        self.write(move |connection| Ok(execute(connection, sql, params![before.0, limit])? as u64))
            .await
    }
}

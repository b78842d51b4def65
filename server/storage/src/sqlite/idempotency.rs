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
}

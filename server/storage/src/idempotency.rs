//! The idempotency keys of the HTTP API, with which a repeated request gets the first response from any member.

use async_trait::async_trait;

use crate::sql::{Dialect, Sql, Transaction, statement};
use crate::{Error, Timestamp};

/// A request with an idempotency key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    /// The API caller that the key belongs to.
    pub caller: String,
    /// A hash of the key.
    pub id: Vec<u8>,
    /// A hash of the operation and its arguments.
    pub request: Vec<u8>,
    pub started_at: Timestamp,
}

/// The request that has used a key first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EarlierAttempt {
    /// Its [`Attempt::request`].
    pub request: Vec<u8>,
    pub started_at: Timestamp,
    /// `None` while it is running, or if its process has died.
    pub response: Option<Vec<u8>>,
}

#[async_trait]
pub trait Idempotency: Sql {
    /// Reserves the attempt's key, or returns the earlier attempt that has it. Keys from before `expired_before` are free again.
    async fn idempotency_begin(
        &self,
        attempt: &Attempt,
        expired_before: Timestamp,
    ) -> Result<Option<EarlierAttempt>, Error>;

    /// Stores the response of an attempt that has reserved its key, and keeps the caller's newest `keys_max` keys. About one
    /// per cent more can remain.
    async fn idempotency_finish(
        &self,
        attempt: &Attempt,
        response: &[u8],
        keys_max: u32,
    ) -> Result<(), Error> {
        let sql = "UPDATE idempotency_key SET response = $4 WHERE caller = $1 AND id = $2 AND started_at = $3";
        let update = statement!(
            sql,
            attempt.caller,
            attempt.id,
            attempt.started_at,
            response
        );
        // Finding the oldest keys reads all others, so only some requests do it. The id is a hash that the caller cannot choose.
        let one_in = (keys_max / 100).clamp(1, 128);
        if attempt
            .id
            .first()
            .is_some_and(|byte| u32::from(*byte) % one_in != 0)
        {
            return self.execute(update).await.map(drop);
        }

        let sql = "DELETE FROM idempotency_key WHERE caller = $1 AND started_at <=
                   (SELECT started_at FROM idempotency_key WHERE caller = $1 ORDER BY started_at DESC LIMIT 1 OFFSET $2)";
        let trim = statement!(sql, attempt.caller, keys_max);
        let transaction = Transaction::of([update, trim]);
        self.transact(transaction).await.map(drop)
    }

    /// Frees the key of an attempt that has not run, unless a response has been stored for it.
    async fn idempotency_release(&self, attempt: &Attempt) -> Result<(), Error> {
        let sql = "DELETE FROM idempotency_key WHERE caller = $1 AND id = $2 AND started_at = $3 AND response IS NULL";
        let delete = statement!(sql, attempt.caller, attempt.id, attempt.started_at);
        self.execute(delete).await.map(drop)
    }

    /// Deletes at most `limit` keys from before this time, and returns their number.
    async fn idempotency_sweep(&self, before: Timestamp, limit: u32) -> Result<u64, Error> {
        let sql = match self.dialect() {
            Dialect::Sqlite => {
                "DELETE FROM idempotency_key WHERE rowid IN (SELECT rowid FROM idempotency_key WHERE started_at < $1 LIMIT $2)"
            }
            // The outer condition spares a key that a concurrent request has just reserved again.
            Dialect::Postgres => {
                "DELETE FROM idempotency_key WHERE started_at < $1 AND (caller, id) IN
                 (SELECT * FROM (SELECT caller, id FROM idempotency_key WHERE started_at < $1 LIMIT $2) AS batch)"
            }
        };
        self.execute(statement!(sql, before, limit)).await
    }
}

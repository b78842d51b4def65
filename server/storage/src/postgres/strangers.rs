//! Spam limits on PostgreSQL: counts each *approach*, an account's attempt to write to a stranger.

use async_trait::async_trait;
use sqlx::postgres::PgRow;

use super::pool::{PooledConnection, Statement};
use super::{Postgres, get};
use crate::strangers::{COUNTS, Counts, PUT, SET_LIMITED_AT, Write};
use crate::tables::check_key;
use crate::{Error, StrangerAttempt, StrangerVerdict, Strangers};

/// Counts another message to a stranger who was reached since `$3`, unless there are `$4` already. This common case needs only
/// the row's lock. `+ 0` keeps the planner from using the index by time.
const ANOTHER_MESSAGE: &str = "UPDATE stranger SET messages = messages + 1
    WHERE account = $1 AND jid = $2 AND at + 0 >= $3 AND state <> 0 AND messages < $4
    AND NOT EXISTS (SELECT 1 FROM pending_request p WHERE p.account = $1 AND p.sender = $2) RETURNING 1";

fn another_message(attempt: &StrangerAttempt) -> Statement<'_> {
    let statement = bind_parties(ANOTHER_MESSAGE, attempt).bind(attempt.since());
    statement.bind(i64::from(attempt.messages_max))
}

/// Starts a statement whose first parameters are the account and the stranger.
fn bind_parties<'a>(sql: &'static str, attempt: &'a StrangerAttempt) -> Statement<'a> {
    let statement = sqlx::query(sql).bind(attempt.account.0);
    statement.bind(&attempt.stranger)
}

fn counts(attempt: &StrangerAttempt) -> Statement<'_> {
    let statement = bind_parties(COUNTS, attempt).bind(&attempt.host);
    statement
        .bind(attempt.since())
        .bind(attempt.strangers_max > 0)
        .bind(attempt.has_shared_limit())
}

fn decide(
    attempt: &StrangerAttempt,
    row: Option<&PgRow>,
) -> Result<(StrangerVerdict, Write), Error> {
    let Some(row) = row else {
        return Ok(attempt.decide(None));
    };
    Ok(attempt.decide(Some(Counts {
        state: get(row, 0)?,
        messages: get(row, 1)?,
        of_account: get(row, 2)?,
        of_host: get(row, 3)?,
        pending_requests: get(row, 4)?,
        limited_at: get(row, 5)?,
    })))
}

/// Decides on an attempt and counts it, under a lock per host, so that members cannot exceed the shared limit together.
async fn count(
    pooled: &mut PooledConnection,
    attempt: &StrangerAttempt,
) -> Result<StrangerVerdict, Error> {
    let lock = sqlx::query("SELECT pg_advisory_xact_lock(hashtextextended($1, 23))");
    pooled.execute(lock.bind(&attempt.host)).await?;
    let row = pooled.optional(counts(attempt)).await?;
    let (answer, write) = decide(attempt, row.as_ref())?;
    let now = attempt.now.0;
    match write {
        Write::Nothing => {}
        Write::Put { state, messages } => {
            let put = bind_parties(PUT, attempt).bind(&attempt.host).bind(now);
            pooled.execute(put.bind(state).bind(messages)).await?;
        }
        Write::AddMessage => {
            if pooled.execute(another_message(attempt)).await? == 0 {
                return Ok(StrangerVerdict::TooManyMessages);
            }
        }
        Write::SetLimitedAt => {
            let mark = sqlx::query(SET_LIMITED_AT)
                .bind(attempt.account.0)
                .bind(now);
            pooled.execute(mark).await?;
        }
    }
    Ok(answer)
}

#[async_trait]
impl Strangers for Postgres {
    async fn stranger_approach(&self, attempt: &StrangerAttempt) -> Result<StrangerVerdict, Error> {
        check_key("address", &[&attempt.stranger])?;
        if attempt.counts_message() && !self.write(another_message(attempt)).await?.is_empty() {
            return Ok(StrangerVerdict::Again);
        }
        let row = self.optional(counts(attempt)).await?;
        if let (answer, Write::Nothing) = decide(attempt, row.as_ref())? {
            return Ok(answer);
        }
        let mut pooled = self.begin().await?;
        let result = count(&mut pooled, attempt).await;
        pooled.end(result).await
    }
}

//! Idempotency keys on PostgreSQL.

use async_trait::async_trait;

use super::pool::PooledConnection;
use super::{Postgres, get};
use crate::{Attempt, EarlierAttempt, Error, Idempotency, Timestamp};

async fn begin(
    pooled: &mut PooledConnection,
    new: &Attempt,
    expired_before: Timestamp,
) -> Result<Option<EarlierAttempt>, Error> {
    // A conflict locks the row even if it is not updated, so the second statement finds it.
    let sql =
        "INSERT INTO idempotency_key (caller, id, request, started_at) VALUES ($1, $2, $3, $4)
               ON CONFLICT (caller, id) DO UPDATE SET request = $3, started_at = $4, response = NULL
               WHERE idempotency_key.started_at < $5";
    let statement = sqlx::query(sql)
        .bind(&new.caller)
        .bind(&new.id)
        .bind(&new.request)
        .bind(new.started_at.0)
        .bind(expired_before.0);
    if pooled.execute(statement).await? > 0 {
        return Ok(None);
    }
    let sql =
        "SELECT request, started_at, response FROM idempotency_key WHERE caller = $1 AND id = $2";
    let statement = sqlx::query(sql).bind(&new.caller).bind(&new.id);
    let row = pooled.optional(statement).await?;
    let row = row.ok_or(Error::Conflict("the idempotency key"))?;
    Ok(Some(EarlierAttempt {
        request: get(&row, 0)?,
        started_at: Timestamp(get(&row, 1)?),
        response: get(&row, 2)?,
    }))
}

#[async_trait]
impl Idempotency for Postgres {
    async fn idempotency_begin(
        &self,
        attempt: &Attempt,
        expired_before: Timestamp,
    ) -> Result<Option<EarlierAttempt>, Error> {
        let mut pooled = self.begin().await?;
        let result = begin(&mut pooled, attempt, expired_before).await;
        pooled.end(result).await
    }
}

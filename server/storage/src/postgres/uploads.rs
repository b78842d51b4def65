//! Records of uploaded files on PostgreSQL.
//!
//! A row starts as an upload slot, and gets `stored_at` when its file arrives. The purposes 1 and 3 are profile and permanent
//! files. Other files are *evicted*, oldest first, if the account exceeds `bytes_max`: they get `expires_at = 0`, and are deleted
//! later. The row of a deleted file stays, without `stored_at`, because it still counts towards the daily limit.

use async_trait::async_trait;
use sqlx::postgres::PgRow;

use super::pool::{PooledConnection, Statement};
use super::{Postgres, get, scalar};
use crate::codec::decode_purpose;
use crate::uploads::{DAY, STEP_ROWS, check_account_quota, over_quota};
use crate::{
    AccountId, Cause, Error, HOST_UPLOADS, Reserved, Timestamp, UPLOAD_SLOT_SECONDS, Upload,
    UploadLimits, Uploads,
};

fn upload(row: &PgRow) -> Result<Upload, Error> {
    Ok(Upload {
        id: get(row, 0)?,
        account: AccountId(get(row, 1)?),
        host: get(row, 2)?,
        name: get(row, 3)?,
        content_type: get(row, 4)?,
        size: get::<i64>(row, 5)?.unsigned_abs(),
        purpose: decode_purpose(get(row, 6)?)?,
        made_at: Timestamp(get(row, 7)?),
        stored_at: get::<Option<i64>>(row, 8)?.map(Timestamp),
        expires_at: Timestamp(get(row, 9)?),
        is_interrupted: get::<i16>(row, 10)? != 0,
    })
}

/// Locks the account, so that each upload counts the previous ones. Returns false if the account does not exist. A `PooledConnection` is a
/// connection borrowed from the pool, here with an open transaction.
async fn lock(pooled: &mut PooledConnection, account: i64) -> Result<bool, Error> {
    let sql = "SELECT 1 FROM account WHERE id = $1 FOR NO KEY UPDATE";
    let found = pooled.optional(sqlx::query(sql).bind(account)).await?;
    Ok(found.is_some())
}

/// The query for the size of a host's unexpired files, including recent upload slots whose files may still arrive.
fn host_bytes(host: &str, now: Timestamp) -> Statement<'_> {
    let sql = "SELECT coalesce(sum(size), 0)::bigint FROM upload
               WHERE host = $1 COLLATE \"C\" AND expires_at > $2 AND (stored_at IS NOT NULL OR made_at > $3)";
    let cutoff = now.minus_seconds(UPLOAD_SLOT_SECONDS);
    sqlx::query(sql).bind(host).bind(now.0).bind(cutoff.0)
}

/// Checks the host's quota. Its row in `host_size` only serves as a lock, so that concurrent uploads cannot exceed the quota.
async fn check_host_quota(
    pooled: &mut PooledConnection,
    upload: &Upload,
    max: u64,
) -> Result<(), Error> {
    let sql = "SELECT 1 FROM host_size WHERE host = $1 FOR UPDATE";
    pooled.optional(sqlx::query(sql).bind(&upload.host)).await?;
    let used = scalar::<i64>(
        pooled
            .optional(host_bytes(&upload.host, upload.made_at))
            .await?,
    )?;
    if used.unwrap_or(0).unsigned_abs().saturating_add(upload.size) > max {
        Err(Error::Full(HOST_UPLOADS))
    } else {
        Ok(())
    }
}

async fn reserve(
    pooled: &mut PooledConnection,
    upload: &Upload,
    limits: UploadLimits,
) -> Result<Reserved, Error> {
    let account = upload.account.0;
    if !lock(pooled, account).await? {
        return Err(Error::Conflict("the account no longer exists"));
    }
    // The daily limit is reached if the last 24 hours have `per_day` uploads. The oldest of those decides when to retry.
    let first_of_day = "SELECT made_at FROM upload WHERE account = $1 AND made_at > $2
                        ORDER BY made_at DESC LIMIT 1 OFFSET $3";
    let statement = sqlx::query(first_of_day)
        .bind(account)
        .bind(upload.made_at.0 - DAY)
        .bind(i64::from(limits.per_day.saturating_sub(1)));
    if let Some(first) = scalar::<i64>(pooled.optional(statement).await?)? {
        return Ok(Reserved::NotBefore(Timestamp(first + DAY)));
    }
    // The bytes that cannot be evicted now (slots awaiting their file, profile and permanent files), those that never can, and all.
    let used = "SELECT coalesce(sum(size) FILTER (WHERE stored_at IS NULL OR purpose IN (1, 3)), 0)::bigint,
                coalesce(sum(size) FILTER (WHERE purpose IN (1, 3)), 0)::bigint, coalesce(sum(size), 0)::bigint FROM upload
                WHERE account = $1 AND expires_at > $2 AND (stored_at IS NOT NULL OR made_at > $3)";
    let statement = sqlx::query(used)
        .bind(account)
        .bind(upload.made_at.0)
        .bind(upload.made_at.minus_seconds(UPLOAD_SLOT_SECONDS).0);
    if let Some(usage) = pooled.optional(statement).await? {
        if let Some(refusal) = over_quota(upload, limits, get(&usage, 2)?) {
            return Ok(refusal);
        }
        check_account_quota(upload, limits, get(&usage, 0)?, get(&usage, 1)?)?;
    }
    if let Some(max) = limits.host_bytes_max {
        check_host_quota(pooled, upload, max).await?;
    }
    let sql = "INSERT INTO upload (id, account, host, name, content_type, size, purpose, made_at, expires_at)
               VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)";
    let statement = sqlx::query(sql)
        .bind(&upload.id)
        .bind(account)
        .bind(&upload.host)
        .bind(&upload.name)
        .bind(&upload.content_type)
        .bind(upload.size.cast_signed())
        .bind(upload.purpose as i16)
        .bind(upload.made_at.0)
        .bind(upload.expires_at.0);
    pooled.execute(statement).await?;
    Ok(Reserved::Yes)
}

async fn store(
    pooled: &mut PooledConnection,
    id: &str,
    content_type: Option<&str>,
    bytes_max: i64,
    now: Timestamp,
) -> Result<bool, Error> {
    let owner_sql = "SELECT account FROM upload WHERE id = $1";
    let Some(account) = scalar(pooled.optional(sqlx::query(owner_sql).bind(id)).await?)? else {
        return Ok(false);
    };
    if !lock(pooled, account).await? {
        return Ok(false);
    }
    let sql = "UPDATE upload SET stored_at = $2, content_type = coalesce(content_type, $3)
               WHERE id = $1 AND stored_at IS NULL AND expires_at > $2";
    let statement = sqlx::query(sql).bind(id).bind(now.0).bind(content_type);
    if pooled.execute(statement).await? == 0 {
        return Ok(false);
    }
    // The new file is never evicted, and counts before all other evictable files.
    let sql = "UPDATE upload SET expires_at = 0 WHERE id IN (SELECT id FROM
               (SELECT id, sum(size) OVER (ORDER BY purpose IN (1, 3) DESC, id = $2 DESC, made_at DESC, id) AS total,
                purpose FROM upload WHERE account = $1 AND stored_at IS NOT NULL AND expires_at > $4) s
               WHERE total > $3 AND purpose NOT IN (1, 3) AND id <> $2)";
    let statement = sqlx::query(sql)
        .bind(account)
        .bind(id)
        .bind(bytes_max)
        .bind(now.0);
    pooled.execute(statement).await?;
    Ok(true)
}

/// Records that these files were deleted. The rows of a removed account are deleted too, because it has no daily limit any more.
async fn mark_removed(pooled: &mut PooledConnection, ids: &[String]) -> Result<(), Error> {
    for sql in [
        "UPDATE upload SET stored_at = NULL, expires_at = 0 WHERE id = ANY($1)",
        "DELETE FROM upload WHERE id = ANY($1) AND NOT EXISTS (SELECT 1 FROM account a WHERE a.id = upload.account)",
    ] {
        pooled.execute(sqlx::query(sql).bind(ids)).await?;
    }
    Ok(())
}

#[async_trait]
impl Uploads for Postgres {
    async fn upload_reserve(
        &self,
        upload: &Upload,
        limits: UploadLimits,
    ) -> Result<Reserved, Error> {
        let mut pooled = self.begin().await?;
        let result = reserve(&mut pooled, upload, limits).await;
        pooled.end(result).await
    }

    async fn upload_host_bytes(&self, host: &str, now: Timestamp) -> Result<u64, Error> {
        let used = scalar::<i64>(self.optional(host_bytes(host, now)).await?)?;
        Ok(used.unwrap_or(0).unsigned_abs())
    }

    async fn upload_get(&self, id: &str) -> Result<Option<Upload>, Error> {
        let sql = "SELECT id, account, host, name, content_type, size, purpose, made_at, stored_at, expires_at, is_interrupted
                   FROM upload WHERE id = $1";
        let row = self.optional(sqlx::query(sql).bind(id)).await?;
        row.as_ref().map(upload).transpose()
    }

    async fn upload_store(
        &self,
        id: &str,
        content_type: Option<&str>,
        bytes_max: u64,
        now: Timestamp,
    ) -> Result<bool, Error> {
        let bytes_max = i64::try_from(bytes_max).unwrap_or(i64::MAX);
        let mut pooled = self.begin().await?;
        let result = store(&mut pooled, id, content_type, bytes_max, now).await;
        pooled.end(result).await
    }

    async fn upload_list(
        &self,
        account: AccountId,
        after: Option<&str>,
        now: Timestamp,
        limit: u32,
    ) -> Result<Vec<Upload>, Error> {
        let sql = "SELECT id, account, host, name, content_type, size, purpose, made_at, stored_at, expires_at, is_interrupted
                   FROM upload WHERE account = $1 AND id > $2 AND stored_at IS NOT NULL AND expires_at > $3 ORDER BY id LIMIT $4";
        let statement = sqlx::query(sql)
            .bind(account.0)
            .bind(after.unwrap_or_default())
            .bind(now.0)
            .bind(i64::from(limit));
        let rows = self.all(statement).await?;
        rows.iter().map(upload).collect()
    }

    async fn upload_ended(&self, now: Timestamp, limit: u32) -> Result<Vec<String>, Error> {
        let sql = "SELECT id FROM upload WHERE stored_at IS NOT NULL AND expires_at <= $1 ORDER BY expires_at LIMIT $2";
        let statement = sqlx::query(sql).bind(now.0).bind(i64::from(limit));
        let rows = self.all(statement).await?;
        rows.iter().map(|row| get(row, 0)).collect()
    }

    async fn upload_unfinished(
        &self,
        made_before: Timestamp,
        now: Timestamp,
        limit: u32,
    ) -> Result<Vec<(String, Timestamp)>, Error> {
        let sql = "SELECT id, made_at FROM upload WHERE stored_at IS NULL AND made_at < $1 AND expires_at > $2
                   ORDER BY made_at LIMIT $3";
        let statement = sqlx::query(sql)
            .bind(made_before.0)
            .bind(now.0)
            .bind(i64::from(limit));
        let rows = self.all(statement).await?;
        let slot = |row: &PgRow| Ok((get(row, 0)?, Timestamp(get(row, 1)?)));
        rows.iter().map(slot).collect()
    }

    async fn upload_removed(&self, ids: &[String], _cause: Cause) -> Result<(), Error> {
        let mut pooled = self.begin_upkeep().await?;
        let result = mark_removed(&mut pooled, ids).await;
        pooled.end(result).await
    }

    async fn upload_delete_old(
        &self,
        made_before: Timestamp,
        except: &[String],
    ) -> Result<(), Error> {
        let sql = "DELETE FROM upload WHERE id IN
                   (SELECT id FROM upload WHERE stored_at IS NULL AND made_at < $1 AND id <> ALL($2) LIMIT $3)";
        let statement = sqlx::query(sql)
            .bind(made_before.0)
            .bind(except)
            .bind(i64::from(STEP_ROWS));
        let mut pooled = self.begin_upkeep().await?;
        let result = pooled.execute(statement).await.map(drop);
        pooled.end(result).await
    }

    async fn upload_ids(&self, beginning: &str) -> Result<Vec<(String, Option<Timestamp>)>, Error> {
        // `~` is the last printable ASCII character, so the range has the ids with this prefix.
        let sql = "SELECT id, stored_at FROM upload WHERE id >= $1 AND id < $2";
        let statement = sqlx::query(sql)
            .bind(beginning)
            .bind(format!("{beginning}~"));
        let rows = self.all(statement).await?;
        let id = |row: &PgRow| Ok((get(row, 0)?, get::<Option<i64>>(row, 1)?.map(Timestamp)));
        rows.iter().map(id).collect()
    }
}

//! Records of uploaded files on SQLite.
//!
//! A row starts as an upload slot, and gets `stored_at` when its file arrives. The purposes 1 and 3 are profile and permanent
//! files. Other files are *evicted*, oldest first, if the account exceeds `bytes_max`: they get `expires_at = 0`, and are deleted
//! later. The row of a deleted file stays, without `stored_at`, because it still counts towards the daily limit.

use async_trait::async_trait;
use rusqlite::{Connection, Row, params};

use super::{Sqlite, all, execute, optional};
use crate::codec::decode_purpose;
use crate::uploads::{DAY, STEP_ROWS, check_account_quota, over_quota};
use crate::{
    AccountId, Cause, Error, HOST_UPLOADS, Reserved, Timestamp, UPLOAD_SLOT_SECONDS, Upload,
    UploadLimits, Uploads,
};

/// Reads a row of `upload`. The inner result is an error if its purpose is invalid.
fn upload(row: &Row<'_>) -> rusqlite::Result<Result<Upload, Error>> {
    let purpose = decode_purpose(row.get(6)?);
    let (id, account, host) = (row.get(0)?, AccountId(row.get(1)?), row.get(2)?);
    let (name, content_type, size) = (row.get(3)?, row.get(4)?, row.get::<_, i64>(5)?);
    let (made_at, stored_at) = (Timestamp(row.get(7)?), row.get::<_, Option<i64>>(8)?);
    let expires_at = Timestamp(row.get(9)?);
    let is_interrupted = row.get(10)?;
    Ok(purpose.map(|purpose| Upload {
        id,
        account,
        host,
        name,
        content_type,
        size: size.unsigned_abs(),
        purpose,
        made_at,
        stored_at: stored_at.map(Timestamp),
        expires_at,
        is_interrupted,
    }))
}

/// The size of a host's unexpired files, including recent upload slots whose files may still arrive.
fn host_bytes(connection: &Connection, host: &str, now: Timestamp) -> Result<u64, Error> {
    let sql = "SELECT coalesce(sum(size), 0) FROM upload
               WHERE host = ?1 AND expires_at > ?2 AND (stored_at IS NOT NULL OR made_at > ?3)";
    let values = params![host, now.0, now.minus_seconds(UPLOAD_SLOT_SECONDS).0];
    let used = optional(connection, sql, values, |row| row.get::<_, i64>(0))?;
    Ok(used.unwrap_or(0).unsigned_abs())
}

#[async_trait]
impl Uploads for Sqlite {
    async fn upload_reserve(
        &self,
        upload: &Upload,
        limits: UploadLimits,
    ) -> Result<Reserved, Error> {
        let upload = upload.clone();
        self.write(move |connection| {
            let account = upload.account.0;
            let exists = "SELECT 1 FROM account WHERE id = ?1";
            optional(connection, exists, [account], |_| Ok(()))?
                .ok_or(Error::Conflict("the account no longer exists"))?;
            // The daily limit is reached if the last 24 hours have `per_day` uploads. The oldest of those decides when to retry.
            let first_of_day = "SELECT made_at FROM upload WHERE account = ?1 AND made_at > ?2
                                ORDER BY made_at DESC LIMIT 1 OFFSET ?3";
            let values = params![account, upload.made_at.0 - DAY, limits.per_day.saturating_sub(1)];
            let first: Option<i64> = optional(connection, first_of_day, values, |row| row.get(0))?;
            if let Some(first) = first {
                return Ok(Reserved::NotBefore(Timestamp(first + DAY)));
            }
            // The bytes that cannot be evicted now (those of unfinished uploads too), those that never can, and all.
            let used = "SELECT coalesce(sum(size) FILTER (WHERE stored_at IS NULL OR purpose IN (1, 3)), 0),
                        coalesce(sum(size) FILTER (WHERE purpose IN (1, 3)), 0), coalesce(sum(size), 0) FROM upload
                        WHERE account = ?1 AND expires_at > ?2 AND (stored_at IS NOT NULL OR made_at > ?3)";
            let open = upload.made_at.minus_seconds(UPLOAD_SLOT_SECONDS);
            let values = params![account, upload.made_at.0, open.0];
            let usage = optional(connection, used, values, |row| Ok((row.get(0)?, row.get(1)?, row.get(2)?)))?;
            let (unevictable, lasting, total) = usage.unwrap_or_default();
            if let Some(refusal) = over_quota(&upload, limits, total) {
                return Ok(refusal);
            }
            check_account_quota(&upload, limits, unevictable, lasting)?;
            if let Some(max) = limits.host_bytes_max
                && host_bytes(connection, &upload.host, upload.made_at)?.saturating_add(upload.size) > max
            {
                return Err(Error::Full(HOST_UPLOADS));
            }
            execute(
                connection,
                "INSERT INTO upload (id, account, host, name, content_type, size, purpose, made_at, expires_at)
                 VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)",
                params![
                    upload.id, account, upload.host, upload.name, upload.content_type,
                    upload.size.cast_signed(), upload.purpose as i16, upload.made_at.0, upload.expires_at.0
                ],
            )?;
            Ok(Reserved::Yes)
        })
        .await
    }

    async fn upload_host_bytes(&self, host: &str, now: Timestamp) -> Result<u64, Error> {
        let host = host.to_owned();
        self.read(move |c| host_bytes(c, &host, now)).await
    }

    async fn upload_get(&self, id: &str) -> Result<Option<Upload>, Error> {
        let id = id.to_owned();
        let sql = "SELECT id, account, host, name, content_type, size, purpose, made_at, stored_at, expires_at, is_interrupted
                   FROM upload WHERE id = ?1";
        self.read(move |c| optional(c, sql, [id], upload)?.transpose())
            .await
    }

    async fn upload_store(
        &self,
        id: &str,
        content_type: Option<&str>,
        bytes_max: u64,
        now: Timestamp,
    ) -> Result<bool, Error> {
        let (id, content_type) = (id.to_owned(), content_type.map(str::to_owned));
        let bytes_max = i64::try_from(bytes_max).unwrap_or(i64::MAX);
        self.write(move |connection| {
            let sql = "UPDATE upload SET stored_at = ?2, content_type = coalesce(content_type, ?3)
                       WHERE id = ?1 AND stored_at IS NULL AND expires_at > ?2 RETURNING account";
            let values = params![id, now.0, content_type];
            let account: Option<i64> = optional(connection, sql, values, |row| row.get(0))?;
            let Some(account) = account else {
                return Ok(false);
            };
            // The new file is never evicted, and counts before all other evictable files.
            let sql = "UPDATE upload SET expires_at = 0 WHERE id IN (SELECT id FROM
                       (SELECT id, sum(size) OVER (ORDER BY purpose IN (1, 3) DESC, id = ?2 DESC, made_at DESC, id) AS total,
                        purpose FROM upload WHERE account = ?1 AND stored_at IS NOT NULL AND expires_at > ?4)
                       WHERE total > ?3 AND purpose NOT IN (1, 3) AND id <> ?2)";
            execute(connection, sql, params![account, id, bytes_max, now.0])?;
            Ok(true)
        })
        .await
    }

    async fn upload_list(
        &self,
        account: AccountId,
        after: Option<&str>,
        now: Timestamp,
        limit: u32,
    ) -> Result<Vec<Upload>, Error> {
        let after = after.unwrap_or_default().to_owned();
        let sql = "SELECT id, account, host, name, content_type, size, purpose, made_at, stored_at, expires_at, is_interrupted
                   FROM upload WHERE account = ?1 AND id > ?2 AND stored_at IS NOT NULL AND expires_at > ?3 ORDER BY id LIMIT ?4";
        self.read(move |c| {
            let rows = all(c, sql, params![account.0, after, now.0, limit], upload)?;
            rows.into_iter().collect()
        })
        .await
    }

    async fn upload_ended(&self, now: Timestamp, limit: u32) -> Result<Vec<String>, Error> {
        let sql = "SELECT id FROM upload WHERE stored_at IS NOT NULL AND expires_at <= ?1 ORDER BY expires_at LIMIT ?2";
        self.read(move |c| all(c, sql, params![now.0, limit], |row| row.get(0)))
            .await
    }

    async fn upload_unfinished(
        &self,
        made_before: Timestamp,
        now: Timestamp,
        limit: u32,
    ) -> Result<Vec<(String, Timestamp)>, Error> {
        let sql = "SELECT id, made_at FROM upload WHERE stored_at IS NULL AND made_at < ?1 AND expires_at > ?2
                   ORDER BY made_at LIMIT ?3";
        self.read(move |c| {
            all(c, sql, params![made_before.0, now.0, limit], |row| {
                Ok((row.get(0)?, Timestamp(row.get(1)?)))
            })
        })
        .await
    }

    async fn upload_removed(&self, ids: &[String], _cause: Cause) -> Result<(), Error> {
        let ids = ids.to_vec();
        self.write(move |connection| {
            for id in &ids {
                let sql = "UPDATE upload SET stored_at = NULL, expires_at = 0 WHERE id = ?1";
                execute(connection, sql, [id])?;
                // A removed account has no daily limit that would need the row.
                let sql =
                    "DELETE FROM upload WHERE id = ?1 AND account NOT IN (SELECT id FROM account)";
                execute(connection, sql, [id])?;
            }
            Ok(())
        })
        .await
    }

    async fn upload_delete_old(
        &self,
        made_before: Timestamp,
        except: &[String],
    ) -> Result<(), Error> {
        let except = serde_json::to_string(except).expect("strings have a JSON form");
        let sql = "DELETE FROM upload WHERE id IN (SELECT id FROM upload WHERE stored_at IS NULL AND made_at < ?1
                   AND id NOT IN (SELECT value FROM json_each(?2)) LIMIT ?3)";
        self.write(move |c| execute(c, sql, params![made_before.0, except, STEP_ROWS]).map(drop))
            .await
    }

    async fn upload_ids(&self, beginning: &str) -> Result<Vec<(String, Option<Timestamp>)>, Error> {
        // `~` is the last printable ASCII character, so the range has the ids with this prefix.
        let (first, last) = (beginning.to_owned(), format!("{beginning}~"));
        let sql = "SELECT id, stored_at FROM upload WHERE id >= ?1 AND id < ?2";
        self.read(move |c| {
            all(c, sql, [first, last], |row| {
                Ok((row.get(0)?, row.get::<_, Option<i64>>(1)?.map(Timestamp)))
            })
        })
        .await
    }
}

//! XEP-0363: records of uploaded files, with their owners and expiry times. The contents are not stored in the database.
//!
//! A file is deleted by making it expire at the time 0; maintenance deletes its content later. The operator can choose that an
//! account which exceeds its quota has its oldest message and ephemeral files deleted in this way: they are *evicted*.
//!
//! A trigger makes an account's files expire with it, unless they are *kept*: their `former_owner` has its address. Account ids are
//! never reused, so a kept file belongs to no account.

use async_trait::async_trait;

use crate::revocations::{delete_file, mark_files};
use crate::sql::{Sql, Transaction, Workload, statement};
use crate::{AccountId, Cause, Error, Timestamp};

/// How long an upload slot counts towards the quota before its file arrives.
pub const UPLOAD_SLOT_SECONDS: u64 = 300;

/// The text of [`Error::Full`] if a file would exceed its host's quota.
pub const HOST_UPLOADS: &str = "files of the host";

/// What a file is for (XEP-0363 §5).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UploadPurpose {
    Message = 0,
    Profile = 1,
    Ephemeral = 2,
    Permanent = 3,
}

/// An uploaded file, or a slot for one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Upload {
    /// The unguessable part of its URL.
    pub id: String,
    pub account: AccountId,
    /// The host of the account.
    pub host: String,
    pub name: String,
    /// `None` if the client gave none.
    pub content_type: Option<String>,
    pub size: u64,
    pub purpose: UploadPurpose,
    pub made_at: Timestamp,
    /// `None` if the file has not been uploaded yet, or was deleted.
    pub stored_at: Option<Timestamp>,
    pub expires_at: Timestamp,
    /// Whether the last attempt to send the file has broken off.
    pub is_interrupted: bool,
}

/// The limits on an account's uploads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UploadLimits {
    /// The number of files within 24 hours.
    pub per_day: u32,
    /// Bytes of all files.
    pub bytes_max: u64,
    /// The total size of profile and permanent files, which are never evicted.
    pub lasting_bytes_max: u64,
    /// Bytes of all files of the account's host.
    pub host_bytes_max: Option<u64>,
    /// Whether older files make room for a new one.
    pub evicts: bool,
}

/// The result of a request for an upload slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reserved {
    Yes,
    /// The account has reached its daily limit, and may retry at this time.
    NotBefore(Timestamp),
    /// The file does not fit beside the account's others, which have this many bytes. Only without eviction.
    OverQuota(u64),
}

/// The oldest evictable files of all accounts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OldestUploads {
    pub files: u64,
    pub bytes: u64,
    /// When the newest of them was created. `None` if there are none.
    pub until: Option<Timestamp>,
}

#[async_trait]
pub trait Uploads: Sql {
    /// Reserves an upload slot. Returns `Full` if evicting older files cannot free enough space or the host's quota would be
    /// exceeded, and `Conflict` if the account no longer exists.
    async fn upload_reserve(
        &self,
        upload: &Upload,
        limits: UploadLimits,
    ) -> Result<Reserved, Error>;

    /// The total size of a host's files at `now`, including those that may still arrive.
    async fn upload_host_bytes(&self, host: &str, now: Timestamp) -> Result<u64, Error>;

    async fn upload_get(&self, id: &str) -> Result<Option<Upload>, Error>;

    /// Records that a file has arrived, and its type if the slot had none. The account's oldest evictable files expire if the
    /// total exceeds `bytes_max`. Returns false if the slot is no longer valid or was already used.
    async fn upload_store(
        &self,
        id: &str,
        content_type: Option<&str>,
        bytes_max: u64,
        now: Timestamp,
    ) -> Result<bool, Error>;

    /// An account's files that can be downloaded at `now`, in the order of their ids after `after`, at most `limit`.
    async fn upload_list(
        &self,
        account: AccountId,
        after: Option<&str>,
        now: Timestamp,
        limit: u32,
    ) -> Result<Vec<Upload>, Error>;

    /// Makes a file expire at once. Returns false if the account has no such file that is still valid at `now`.
    async fn upload_expire(
        &self,
        account: AccountId,
        id: &str,
        now: Timestamp,
        _cause: Cause,
    ) -> Result<bool, Error> {
        delete_file(self, id, Some(account), now).await
    }

    /// Records whether the last attempt to send a slot's file has broken off.
    async fn upload_set_interrupted(&self, id: &str, is_interrupted: bool) -> Result<(), Error> {
        let sql = "UPDATE upload SET is_interrupted = $2 WHERE id = $1 AND stored_at IS NULL AND is_interrupted <> $2";
        let update = statement!(sql, id, i16::from(is_interrupted));
        self.execute(update).await.map(drop)
    }

    /// Makes the interrupted slots expire that hold quota which this upload needs, and returns their number. Those are its
    /// account's, or with `of_host` its host's.
    async fn upload_end_interrupted(&self, needing: &Upload, of_host: bool) -> Result<u64, Error> {
        let sql = "UPDATE upload SET expires_at = 0
                   WHERE stored_at IS NULL AND is_interrupted = 1 AND made_at > $1 AND expires_at > 0 AND";
        let open = needing.made_at.minus_seconds(UPLOAD_SLOT_SECONDS);
        let update = if of_host {
            statement!(format!("{sql} host = $2"), open, needing.host)
        } else {
            statement!(format!("{sql} account = $2"), open, needing.account)
        };
        self.execute(update).await
    }

    /// Like [`Uploads::upload_expire`], but no report keeps the file. It also ends one that a report has kept so far.
    async fn upload_purge(&self, id: &str, now: Timestamp, _cause: Cause) -> Result<bool, Error> {
        delete_file(self, id, None, now).await
    }

    /// Decides whether an account's files outlast its removal. With its bare JID as `former_owner`, all but its profile files are
    /// kept. With `None`, none is.
    async fn upload_keep(
        &self,
        account: AccountId,
        former_owner: Option<&str>,
    ) -> Result<(), Error> {
        let sql = "UPDATE upload SET former_owner = $2 WHERE account = $1 AND purpose <> 1 AND expires_at > 0";
        let statements = [
            statement!(sql, account, former_owner),
            mark_files(self.dialect(), account, former_owner.is_none()),
        ];
        self.transact(Transaction::of(statements)).await.map(drop)
    }

    /// The addresses that have kept files, in order after `after`, at most `limit`.
    async fn upload_former_owners(&self, after: &str, limit: u32) -> Result<Vec<String>, Error> {
        let sql = "SELECT DISTINCT former_owner FROM upload WHERE former_owner > $1 ORDER BY former_owner LIMIT $2";
        let query = statement!(sql, after, limit);
        let rows = self.select_as(Workload::Slow, query).await?;
        rows.all(|row| row.get(0))
    }

    /// The bare JID under which a file is kept.
    async fn upload_former_owner(&self, id: &str) -> Result<Option<String>, Error> {
        let sql = "SELECT former_owner FROM upload WHERE id = $1 AND former_owner IS NOT NULL";
        let rows = self.select(statement!(sql, id)).await?;
        rows.first(|row| row.get(0))
    }

    /// The ids and former owners of a host's kept files that can be downloaded at `now`, in the order of their ids after `after`,
    /// at most `limit`. An account whose removal has failed still has its files, so they are left out.
    async fn upload_kept(
        &self,
        host: &str,
        after: &str,
        now: Timestamp,
        limit: u32,
    ) -> Result<Vec<(String, String)>, Error> {
        let sql = "SELECT id, former_owner FROM upload
                   WHERE former_owner IS NOT NULL AND host = $1 AND id > $2 AND stored_at IS NOT NULL AND expires_at > $3
                   AND NOT EXISTS (SELECT 1 FROM account a WHERE a.id = upload.account) ORDER BY id LIMIT $4";
        let query = statement!(sql, host, after, now, limit);
        let rows = self.select_as(Workload::FullScan, query).await?;
        rows.all(|row| Ok((row.get(0)?, row.get(1)?)))
    }

    /// Records an imported file that another server has kept, unless its id exists.
    async fn upload_add_kept(&self, upload: &Upload, former_owner: &str) -> Result<(), Error> {
        let sql = "INSERT INTO upload
                   (id, account, host, name, content_type, size, purpose, made_at, stored_at, expires_at, former_owner)
                   VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $8, $9, $10) ON CONFLICT DO NOTHING";
        let query = statement!(
            sql,
            upload.id.as_str(),
            upload.account,
            upload.host.as_str(),
            upload.name.as_str(),
            upload.content_type.as_deref(),
            upload.size.cast_signed(),
            upload.purpose as i64,
            upload.made_at,
            upload.expires_at,
            former_owner,
        );
        self.execute(query).await.map(drop)
    }

    /// Makes the kept files of this bare JID expire that were created by `until`.
    async fn upload_end_kept(
        &self,
        former_owner: &str,
        until: Timestamp,
        _cause: Cause,
    ) -> Result<(), Error> {
        let sql = format!("{END_KEPT} former_owner = $1 AND made_at <= $2");
        let end = Transaction::of([statement!(sql, former_owner, until)]);
        self.transact(end.for_maintenance()).await.map(drop)
    }

    /// Whether a deleted file has to stay because a message of an open report has it. If the file's account is gone, only that
    /// account's own messages count, so that its erasure, which deletes them, ends the file too.
    async fn upload_is_reported(&self, id: &str) -> Result<bool, Error> {
        let find = self.dialect().find();
        let sql = format!(
            "SELECT u.id FROM upload u CROSS JOIN reported_message m JOIN abuse_report r ON r.id = m.report
             WHERE u.id = $1 AND u.expires_at = 0 AND u.stored_at IS NOT NULL AND r.closed_at IS NULL AND {find}(m.stanza, $1) > 0
             AND (EXISTS (SELECT 1 FROM account a WHERE a.id = u.account)
                  OR (m.writer LIKE ('%@' || u.host) AND NOT EXISTS
                      (SELECT 1 FROM account a WHERE a.host = u.host AND (a.localpart || '@' || a.host) = m.writer)))
             LIMIT 1"
        );
        let rows = self.select_as(Workload::Slow, statement!(sql, id)).await?;
        let found: Option<String> = rows.first(|row| row.get(0))?;
        Ok(found.is_some())
    }

    /// The ids of an account's largest files, at most `limit`, and the size of all its files.
    async fn upload_largest(
        &self,
        account: AccountId,
        now: Timestamp,
        limit: u32,
    ) -> Result<(Vec<String>, u64), Error> {
        let sql = "SELECT id, CAST(sum(size) OVER () AS bigint) FROM upload
                   WHERE account = $1 AND stored_at IS NOT NULL AND expires_at > $2 ORDER BY size DESC, id LIMIT $3";
        let query = statement!(sql, account, now, limit);
        let rows = self.select_as(Workload::Slow, query).await?;
        let files: Vec<(String, i64)> = rows.all(|row| Ok((row.get(0)?, row.get(1)?)))?;
        let bytes = files.first().map_or(0, |(_, total)| total.unsigned_abs());
        Ok((files.into_iter().map(|(id, _)| id).collect(), bytes))
    }

    /// The oldest message and ephemeral files that have `bytes` together, or all if they have less. Files of the same age are
    /// included together.
    async fn upload_oldest(&self, bytes: u64, now: Timestamp) -> Result<OldestUploads, Error> {
        let sql = "SELECT count(*), CAST(coalesce(sum(size), 0) AS bigint), max(made_at) FROM
                   (SELECT size, made_at, sum(size) OVER (ORDER BY made_at) - sum(size) OVER (PARTITION BY made_at) AS older
                    FROM upload WHERE stored_at IS NOT NULL AND purpose IN (0, 2) AND expires_at > $1) f
                   WHERE older < CAST($2 AS bigint)";
        let query = statement!(sql, now, i64::try_from(bytes).unwrap_or(i64::MAX));
        let rows = self.select_as(Workload::FullScan, query).await?;
        let oldest = rows.first(|row| {
            Ok(OldestUploads {
                files: row.get::<i64>(0)?.unsigned_abs(),
                bytes: row.get::<i64>(1)?.unsigned_abs(),
                until: row.get(2)?,
            })
        })?;
        oldest.ok_or_else(|| Error::Other("the sum of the uploads is missing".to_owned()))
    }

    /// Evicts a batch of the message and ephemeral files that were created by `until`, and returns their number.
    async fn upload_evict(
        &self,
        until: Timestamp,
        now: Timestamp,
        _cause: Cause,
    ) -> Result<u64, Error> {
        let sql = "UPDATE upload SET expires_at = 0 WHERE id IN (SELECT id FROM upload
                   WHERE stored_at IS NOT NULL AND purpose IN (0, 2) AND made_at <= $1 AND expires_at > $2 LIMIT $3)";
        let evict = Transaction::of([statement!(sql, until, now, STEP_ROWS)]);
        self.transact(evict.for_maintenance()).await
    }

    /// The ids of stored files that have expired by `now`. Evicted files count as expired at any time.
    async fn upload_ended(&self, now: Timestamp, limit: u32) -> Result<Vec<String>, Error>;

    /// The oldest slots that were created before `made_before`, have no stored file and are valid at `now`, with their creation
    /// times. Their clients may have uploaded the files directly to a bucket, so maintenance looks for them there.
    async fn upload_unfinished(
        &self,
        made_before: Timestamp,
        now: Timestamp,
        limit: u32,
    ) -> Result<Vec<(String, Timestamp)>, Error>;

    /// The ids and sizes of the files that were stored last, and are not deleted.
    async fn upload_newest(&self, limit: u32) -> Result<Vec<(String, u64)>, Error> {
        let sql = "SELECT id, size FROM upload WHERE stored_at IS NOT NULL AND expires_at > 0 ORDER BY stored_at DESC LIMIT $1";
        let rows = self
            .select_as(Workload::FullScan, statement!(sql, limit))
            .await?;
        rows.all(|row| Ok((row.get(0)?, row.get::<i64>(1)?.unsigned_abs())))
    }

    /// Records that these files were deleted. Their rows still count towards the daily limit.
    async fn upload_removed(&self, ids: &[String], cause: Cause) -> Result<(), Error>;

    /// Deletes a batch of the rows of deleted files and unused slots that were created before `made_before`, except for these ids.
    async fn upload_delete_old(
        &self,
        made_before: Timestamp,
        except: &[String],
    ) -> Result<(), Error>;

    /// Whether the row of this slot was deleted within a day of its creation, for example with its account.
    async fn upload_is_withdrawn(&self, id: &str) -> Result<bool, Error> {
        let query = statement!("SELECT 1 FROM upload_withdrawn WHERE id = $1", id);
        Ok(!self.select(query).await?.is_empty())
    }

    /// Forgets the withdrawn slots that were created before this time.
    async fn upload_forget_withdrawn(&self, made_before: Timestamp) -> Result<(), Error> {
        let sql = "DELETE FROM upload_withdrawn WHERE made_at < $1";
        self.execute(statement!(sql, made_before)).await.map(drop)
    }

    /// The bare JID of the account that a file belongs to.
    async fn upload_owner(&self, file: &Upload) -> Result<Option<String>, Error> {
        let sql = "SELECT localpart || '@' || host FROM account WHERE id = $1";
        let rows = self.select(statement!(sql, file.account)).await?;
        rows.first(|row| row.get(0))
    }

    /// The ids with this prefix, each with the time at which its file was stored.
    async fn upload_ids(&self, beginning: &str) -> Result<Vec<(String, Option<Timestamp>)>, Error>;
}

/// The start of a statement that makes kept files expire. A condition follows. A file that was purged stays so.
pub(crate) const END_KEPT: &str = "UPDATE upload SET former_owner = NULL,
    expires_at = CASE WHEN expires_at < 0 THEN expires_at ELSE 0 END WHERE";

/// 24 hours in microseconds.
pub(crate) const DAY: i64 = 24 * 60 * 60 * 1_000_000;
/// The number of obsolete rows deleted in one step.
pub(crate) const STEP_ROWS: u32 = 1000;

/// The refusal of a new file that does not fit beside the `used` bytes of the account's other files, unless those are evicted.
pub(crate) fn over_quota(upload: &Upload, limits: UploadLimits, used: i64) -> Option<Reserved> {
    let used = used.unsigned_abs();
    let is_over = !limits.evicts && used.saturating_add(upload.size) > limits.bytes_max;
    is_over.then_some(Reserved::OverQuota(used))
}

/// Checks the account's quotas for a new file. Of its other files, `unevictable` bytes cannot be evicted now, and `lasting` bytes
/// (profile and permanent files) never can.
pub(crate) fn check_account_quota(
    upload: &Upload,
    limits: UploadLimits,
    unevictable: i64,
    lasting: i64,
) -> Result<(), Error> {
    let with_upload = |bytes: i64| bytes.unsigned_abs().saturating_add(upload.size);
    let is_lasting = matches!(
        upload.purpose,
        UploadPurpose::Profile | UploadPurpose::Permanent
    );
    if with_upload(unevictable) > limits.bytes_max
        || (is_lasting && with_upload(lasting) > limits.lasting_bytes_max)
    {
        return Err(Error::Full("files of the account"));
    }
    Ok(())
}

//! XEP-0363: records of uploaded files, with their owners and expiry times. The contents are not stored in the database.

use async_trait::async_trait;

use crate::{AccountId, Error, Timestamp};

/// For so long after it was made a row takes up the room of its file, though that has not come.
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

/// A file, or one that may come.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Upload {
    /// The part of its address that nobody guesses.
    pub id: String,
    pub account: AccountId,
    /// The host of the account.
    pub host: String,
    pub name: String,
    /// `None`: nobody has said.
    pub content_type: Option<String>,
    pub size: u64,
    pub purpose: UploadPurpose,
    pub made_at: Timestamp,
    /// `None`: the file has not come, or is gone.
    pub stored_at: Option<Timestamp>,
    pub expires_at: Timestamp,
}

/// What an account may upload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UploadLimits {
    /// Files within 24 hours.
    pub per_day: u32,
    /// Bytes of all files.
    pub bytes_max: u64,
    /// Bytes of those for profiles and for good: they make no room for others.
    pub lasting_bytes_max: u64,
    /// Bytes of all files of the account's host.
    pub host_bytes_max: Option<u64>,
}

/// What became of a request to upload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reserved {
    Yes,
    /// The account has uploaded enough for a day, and may go on then.
    NotBefore(Timestamp),
}

/// Files of users.
#[async_trait]
pub trait Uploads {
    /// Notes a file that may come. `Full` where there is no room that older files could make, `Conflict` where the
    /// account is gone.
    async fn upload_reserve(
        &self,
        upload: &Upload,
        limits: UploadLimits,
    ) -> Result<Reserved, Error>;

    /// The total size of a host's files at `now`, including those that may still arrive.
    async fn upload_host_bytes(&self, host: &str, now: Timestamp) -> Result<u64, Error>;

    /// A file by its id.
    async fn upload_get(&self, id: &str) -> Result<Option<Upload>, Error>;

    /// Notes that a file has come, of this type where nobody had said one. The oldest files of the account that make room end
    /// where all would come to more than `bytes_max`. False: no file may come any more, or one has come already.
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
    ) -> Result<bool, Error>;

    /// Ids of files that are to be removed, for their age at `now` or whatever time it is.
    async fn upload_ended(&self, now: Timestamp, limit: u32) -> Result<Vec<String>, Error>;

    /// Notes that these files are gone. Their rows count for a day's uploads until they were made before `day_before`; then
    /// they go, as do those whose file has never come.
    async fn upload_removed(&self, ids: &[String], day_before: Timestamp) -> Result<(), Error>;

    /// Ids that begin so, and since when their files are there.
    async fn upload_ids(&self, beginning: &str) -> Result<Vec<(String, Option<Timestamp>)>, Error>;
}

/// Microseconds of 24 hours.
pub(crate) const DAY: i64 = 24 * 60 * 60 * 1_000_000;
/// Rows deleted at once that say nothing any more.
pub(crate) const STEP_ROWS: u32 = 1000;

/// The same on both engines: in bytes, what is bound now and what is for good, before this file comes.
pub(crate) fn check_room(
    upload: &Upload,
    limits: UploadLimits,
    bound: i64,
    lasting: i64,
) -> Result<(), Error> {
    let with = |bytes: i64| bytes.unsigned_abs().saturating_add(upload.size);
    let lasts = matches!(
        upload.purpose,
        UploadPurpose::Profile | UploadPurpose::Permanent
    );
    if with(bound) > limits.bytes_max || (lasts && with(lasting) > limits.lasting_bytes_max) {
        return Err(Error::Full("files of the account"));
    }
    Ok(())
}

//! Operations on uploaded files.

use std::sync::Arc;

use eider_base::clock;
use eider_config::Config;
use eider_maintenance::files::remove_expired;
use eider_storage::disk::MIB;
use eider_storage::{Cause, Storage, Upload};
use eider_uploads::store::Files;
use eider_uploads::{quota, store};
use eider_xep::upload;
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::payload::upload::{Purpose, SlotRequest};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{ARCHIVE_SCOPE, Context, Declaration, Entry, FrontEnd, Needs, Operation, Paging};
use crate::accounts::date;
use crate::acting;
use crate::paging::Page;
use crate::protocol::{Failure, FailureKind};

/// The content of the test file that `eider check` uploads.
pub const CONTENT: &str = "eider check\n";
/// How long the test file is kept.
const LIFETIME_MICROS: i64 = 60_000_000;
/// How many accounts are tried as the test file's owner.
const OWNERS_TRIED: u32 = 10;
/// The length of a *short id*, the first half of a file's id. It identifies the file, but the 64 bits that are missing from a
/// download link cannot be guessed.
const SHORT_ID_DIGITS: usize = 16;

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<UploadSlot>(),
    Entry::of::<UploadCreate>(),
    Entry::of::<UploadList>(),
    Entry::of::<UploadDelete>(),
    Entry::of::<UploadPrune>(),
];

inputs! {
    /// Issues an upload slot for the test file of `eider check`.
    pub struct UploadSlot {
        /// The host to test.
        pub host: String,
    }

    /// Issues an upload slot for an account, within its quota. Send the file to `put` with a PUT request, and share `get`.
    pub struct UploadCreate {
        /// The account's bare JID.
        pub account: String,
        /// The file's name.
        pub name: String,
        /// Its exact size.
        pub bytes: u64,
        /// Its media type, for example `image/png`.
        pub content_type: Option<String>,
    }

    /// Lists an account's files in the order of their ids.
    pub struct UploadList {
        /// The account's bare JID.
        pub account: String,
        /// Continues after this id, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list.
        pub limit: u32,
    }

    /// Makes a file expire at once. Maintenance then removes its content.
    pub struct UploadDelete {
        /// The file's URL or id. Anyone who knows it can download the file, so it is not logged.
        pub file: String,
        /// Only if an account of this host has uploaded it.
        pub host: Option<String>,
    }

    /// Frees space by deleting the oldest files of all accounts. Profile and permanent files are kept.
    pub struct UploadPrune {
        /// The space to free, in MiB.
        pub mib: u32,
        /// Only reports what would be deleted.
        #[serde(default)]
        pub dry_run: bool,
    }
}

impl Operation for UploadSlot {
    type Output = Slot;
    const DECLARATION: Declaration =
        Declaration::changes("uploads", "upload-slot").control_socket_only();
    concerns!(host);
    audit!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let files = context.live()?.files.as_ref();
        issue_test_slot(context.storage(), files, &context.config, &self.host).await
    }
}

impl UploadCreate {
    /// Validates the arguments by the rules for a client's request.
    fn slot_request(&self) -> Result<SlotRequest, Failure> {
        let mut texts = self.content_type.iter().chain([&self.name]);
        if texts.any(|text| text.contains(char::is_control)) {
            return Err(Failure::usage(
                "name and content_type must not contain control characters",
            ));
        }

        let request = Element::new("request", ns::UPLOAD)
            .with_attr("filename", self.name.as_str())
            .with_attr("size", self.bytes.to_string())
            .with_attr_opt("content-type", self.content_type.as_deref());
        SlotRequest::parse(&request)
            .map_err(|_| Failure::usage("name must be a file name, and bytes at least 1"))
    }
}

impl Operation for UploadCreate {
    type Output = Slot;
    const DECLARATION: Declaration =
        Declaration::changes("messages", "upload-create").title("Create upload slot");
    concerns!(account);
    audit!(account, bytes);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let wanted = self.slot_request()?;
        let jid = acting::account(context, &self.account).await?;
        let owner = context.account_id(&context.account(&self.account)?).await?;

        let live = context.live()?;
        let config = &context.config;
        let host = config
            .host(jid.domain())
            .filter(|host| config.takes_uploads(host));
        let (Some(host), Some(files)) = (host, &live.files) else {
            let what = format!("{} does not accept uploads", jid.domain());
            return Err(Failure::new(FailureKind::Failed, what));
        };

        let owner = upload::Uploader::Administrator(owner);
        let given = upload::give(context.storage(), files, config, host, owner, wanted).await;
        let (put, get) = given.map_err(|error| {
            Failure::new(
                FailureKind::Failed,
                format!("the upload was refused: {error}"),
            )
        })?;

        let counters = live.metrics.host(&host.name);
        counters.uploads.inc();
        counters.upload_bytes.inc_by(self.bytes);
        Ok(Slot { put, get })
    }
}

impl Operation for UploadList {
    type Output = Vec<UploadInfo>;
    const DECLARATION: Declaration = Declaration::reads("uploads", "upload-list")
        .paged(Paging::By("id"))
        .needs(Needs::Database);
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        let owner = context.account_id(&account).await?;
        let shows_whole_ids = may_download(context, &account.jid());
        let after = self.after.map(|mut after| {
            // A longer key would reveal the rest of an id, digit by digit.
            if !shows_whole_ids {
                after = short_id(&after);
            }
            // `~` sorts after every id that begins with this one.
            if is_short_id(&after) {
                after.push('~');
            }
            after
        });

        let mut page = Page::new(Some(&account.host), after, Some(self.limit))?;
        let (storage, now, mut all) = (context.storage(), clock::timestamp(), Vec::new());
        while let Some(rows) = page.rows() {
            let found = storage
                .upload_list(owner, page.after.as_deref(), now, rows)
                .await?;
            page.advance(found.len(), found.last().map(|last| last.id.as_str()));
            all.extend(found.into_iter().map(UploadInfo::from));
        }
        if !shows_whole_ids {
            for file in &mut all {
                file.id = short_id(&file.id);
            }
        }
        Ok(all)
    }
}

/// Whether the caller may learn the download links of an account's files, which are as private as its messages.
fn may_download(context: &Context, account: &str) -> bool {
    let (caller, config) = (&context.caller, &context.config);
    let is_server_admin = config.admin.accounts.iter().any(|admin| admin == account);
    caller.front_end == FrontEnd::ControlSocket
        || (config.archive.admin_access && caller.has_scope(ARCHIVE_SCOPE) && !is_server_admin)
}

/// The part of a file's id that identifies it, but does not allow a download.
pub fn short_id(id: &str) -> String {
    id.chars().take(SHORT_ID_DIGITS).collect()
}

fn is_short_id(text: &str) -> bool {
    text.len() == SHORT_ID_DIGITS && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

impl UploadDelete {
    /// The file that it would delete, and the bare JID of its owner. This does not authorize the caller.
    ///
    /// # Errors
    /// If there is no such file, or the database fails.
    pub async fn find(&self, storage: &dyn Storage) -> Result<(Upload, Option<String>), Failure> {
        let id = whole_id(storage, &self.file).await?.ok_or_else(no_file)?;
        let found = storage.upload_get(&id).await?;
        let found = found.filter(|file| self.host.as_ref().is_none_or(|host| *host == file.host));
        let file = found.ok_or_else(no_file)?;
        let owner = storage.upload_owner(&file).await?;
        Ok((file, owner))
    }
}

fn no_file() -> Failure {
    Failure::new(FailureKind::NotFound, "there is no such file")
}

fn without_owner() -> Value {
    json!({ "account": null })
}

fn describe_deleted(file: &Value) -> String {
    let owner = file["account"].as_str().unwrap_or("a removed account");
    format!("{} of {owner}", file["name"])
}

impl Operation for UploadDelete {
    type Output = DeletedFile;
    const DECLARATION: Declaration = Declaration::changes("uploads", "upload-delete")
        .freeing_space()
        .withholding(without_owner)
        .auditing_result(describe_deleted)
        .needs(Needs::Database)
        .title("Delete file")
        .success("The file was deleted.")
        .warning("Links to this file stop working. This cannot be undone.");
    concerns!(host);
    audit!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let storage = context.storage();
        let (file, account) = self.find(storage).await?;
        if !storage
            .upload_purge(&file.id, clock::timestamp(), Cause::Request)
            .await?
        {
            return Err(no_file());
        }
        tracing::info!(host = file.host, "uploaded file deleted by command");
        Ok(DeletedFile {
            host: file.host,
            name: file.name,
            account,
        })
    }
}

impl Operation for UploadPrune {
    type Output = PrunedFiles;
    const DECLARATION: Declaration = Declaration::changes("uploads", "upload-prune")
        .freeing_space()
        .needs(Needs::Database)
        .title("Delete the oldest files")
        .warning("Links to these files stop working. This cannot be undone.");
    audit!(mib, dry_run);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        if self.mib == 0 {
            return Err(Failure::usage("mib must be at least 1"));
        }

        let (storage, now) = (context.storage(), clock::timestamp());
        let oldest = storage
            .upload_oldest(u64::from(self.mib) * MIB, now)
            .await?;
        let pruned = PrunedFiles {
            files: oldest.files,
            bytes: oldest.bytes,
            until: oldest.until.map(date),
        };
        if self.dry_run {
            return Ok(pruned);
        }
        if let Some(until) = oldest.until {
            while storage.upload_evict(until, now, Cause::Request).await? > 0 {}
            tracing::info!(files = pruned.files, "oldest uploads deleted by command");
            delete_contents(context).await?;
        }
        Ok(pruned)
    }
}

/// Deletes evicted files without waiting for maintenance, which does not run while the server is stopped.
async fn delete_contents(context: &Context) -> Result<(), Failure> {
    let failed = |why: String| {
        let what = format!("the links no longer work, but the space is not free yet: {why}");
        Failure::new(FailureKind::Failed, what)
            .hint("a running server keeps trying to delete the files")
    };
    let files = context.files();
    let files = files.ok_or_else(|| failed("no upload store is configured".to_owned()))?;
    let permit = files.permit(context.storage()).await;
    let permit = permit.map_err(|error| failed(error.to_string()))?;
    let removed = remove_expired(context.storage(), &permit, None).await;
    removed.map(drop).map_err(|error| failed(error.to_string()))
}

/// The id that a URL, an id or a short id stands for. A short id must match exactly one file.
async fn whole_id(storage: &dyn Storage, text: &str) -> Result<Option<String>, Failure> {
    let text = text.trim();
    if is_short_id(text) {
        let found = storage.upload_ids(text).await?;
        return Ok(match found.as_slice() {
            [(id, _)] => Some(id.clone()),
            _ => None,
        });
    }
    let id = file_id(text).ok_or_else(|| {
        let what = "this is neither the URL nor the id of an uploaded file";
        Failure::new(FailureKind::Usage, what)
            .hint(format!("a file's URL contains {}/ID/", store::PATH))
    })?;
    Ok(Some(id.to_owned()))
}

/// The id in a file's URL, whatever its scheme and host, or the text itself if that is an id.
fn file_id(text: &str) -> Option<&str> {
    let marker = format!("{}/", store::PATH);
    let mut candidates = text.split(marker.as_str());
    candidates.find_map(|rest| rest.split('/').next().filter(|id| store::is_id(id)))
}

/// A file that has been deleted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct DeletedFile {
    /// The host of the account that uploaded it.
    pub host: String,
    /// Its name, as the client sent it.
    pub name: String,
    /// The bare JID of its owner; null if it is withheld.
    pub account: Option<String>,
}

/// The oldest files, which were deleted or would be.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PrunedFiles {
    /// Their number.
    pub files: u64,
    /// Their total size.
    pub bytes: u64,
    /// When the newest of them was uploaded: `2026-03-01T12:00:00Z`.
    pub until: Option<String>,
}

/// One uploaded file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct UploadInfo {
    /// Its id. A caller who may not read the account's archive gets only the first half, which is not enough for a download.
    pub id: String,
    /// Its name, as the client sent it.
    pub name: String,
    /// Its size.
    pub bytes: u64,
    /// When its upload was requested: `2026-03-01T12:00:00Z`.
    pub created: String,
}

impl From<Upload> for UploadInfo {
    fn from(upload: Upload) -> Self {
        Self {
            id: upload.id,
            name: upload.name,
            bytes: upload.size,
            created: date(upload.made_at),
        }
    }
}

/// The URLs of an upload slot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Slot {
    /// The upload URL.
    pub put: String,
    /// The download URL.
    pub get: String,
}

/// Issues an upload slot for the test file. Every file needs an owner, so it is charged to one of the host's accounts, and counts
/// towards that account's daily limit. It expires after a minute.
async fn issue_test_slot(
    storage: &dyn Storage,
    files: Option<&Arc<Files>>,
    config: &Config,
    host: &str,
) -> Result<Slot, Failure> {
    let missing = || {
        Failure::new(
            FailureKind::NotFound,
            format!("{host} does not accept uploads"),
        )
    };
    let host = config.host(host).filter(|host| config.takes_uploads(host));
    let (host, files) = (host.ok_or_else(missing)?, files.ok_or_else(missing)?);
    if let Some(problem) = &*files.problem().borrow() {
        return Err(Failure::new(FailureKind::Failed, problem.why.clone()));
    }
    let accounts = storage
        .account_list(&host.name, None, None, OWNERS_TRIED)
        .await?;
    let mut failure = missing();
    for account in accounts {
        // In an account without room, the test file could evict the user's files.
        let now = clock::timestamp();
        let (_, used) = storage.upload_largest(account.id, now, 1).await?;
        let max = quota::of_account(storage, config, account.id).await?;
        if max.saturating_sub(used) < CONTENT.len() as u64 {
            let what = "the test file exceeds the upload quota of each account that was tried";
            failure = Failure::new(FailureKind::Failed, what);
            continue;
        }

        let wanted = SlotRequest {
            filename: "check.txt".to_owned(),
            size: CONTENT.len() as u64,
            content_type: Some("text/plain".to_owned()),
            purpose: Purpose::Ephemeral(clock::timestamp().0 + LIFETIME_MICROS),
        };
        let owner = upload::Uploader::Administrator(account.id);
        match upload::give(storage, files, config, host, owner, wanted).await {
            Ok((put, get)) => return Ok(Slot { put, get }),
            // Another account may still have room.
            Err(error) => {
                let what = error
                    .text
                    .unwrap_or_else(|| format!("{:?}", error.condition));
                failure = Failure::new(FailureKind::Failed, what);
            }
        }
    }
    Err(failure)
}

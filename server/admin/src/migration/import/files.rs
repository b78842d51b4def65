//! Stores a file that was uploaded to another server. Its id is derived from its old URL, so that the URL keeps working.

use std::io;
use std::path::Path;

use eider_base::clock;
use eider_import::record;
use eider_storage::{AccountId, Error, ImportMark, NO_OWNER, Upload, UploadLimits, UploadPurpose};
use eider_uploads::store;
use eider_uploads::store::{Backend, BlobStore};
use eider_xep::upload::{end, file_name};
use eider_xmpp::payload::upload::Purpose;
use tokio::io::AsyncReadExt as _;

use super::{Problem, convert, failure, owner};
use crate::erasure::erased_at;
use crate::operations::Context;
use crate::operations::import::{ImportFile, ImportOutcome};
use crate::protocol::{Failure, FailureKind};

/// Bytes that are copied at once.
const CHUNK_BYTES: usize = 256 * 1024;

/// Imported files are not checked against quotas. Those apply again at the account's next upload.
const UNLIMITED: UploadLimits = UploadLimits {
    per_day: u32::MAX,
    bytes_max: i64::MAX as u64,
    lasting_bytes_max: i64::MAX as u64,
    host_bytes_max: None,
    evicts: true,
};

async fn copy(store: &dyn BlobStore, id: &str, path: &Path, size: u64) -> io::Result<()> {
    let folder = match store.backend() {
        Backend::Directory(folder) => folder,
        Backend::Bucket(bucket) => return bucket.put_file(id, path, size).await,
    };
    let mut file = tokio::fs::File::open(path).await?;
    let mut part = folder.begin(id, size).await?;
    let mut chunk = vec![0; CHUNK_BYTES];
    while let read @ 1.. = file.read(&mut chunk).await? {
        part.write(&chunk[..read]).await?;
    }
    part.sync().await?;
    part.persist().await
}

/// Builds the database row for a file.
async fn build_row(
    context: &Context,
    owner: &str,
    given: &record::Upload,
) -> Result<Upload, Problem> {
    // `false`: the owner must be an account, not a room.
    let (jid, host) = owner::locate(&context.config, owner, false)?;
    let (storage, name) = (context.storage(), jid.localpart().unwrap_or_default());
    let account = match given.former_owner {
        // Whoever has the name now is somebody else.
        Some(_) => Some(NO_OWNER),
        None => storage.account_id(jid.domain(), name).await?,
    };
    let made_at = convert::time(Some(given.at));
    // The same purpose in two types: `asked` decides the expiry time, and `purpose` is stored.
    let (asked, purpose) = match given.purpose.as_deref() {
        Some("profile") => (Purpose::Profile, UploadPurpose::Profile),
        Some("permanent") => (Purpose::Permanent, UploadPurpose::Permanent),
        Some("ephemeral") => (
            Purpose::Ephemeral(given.expires_at.unwrap_or(i64::MAX)),
            UploadPurpose::Ephemeral,
        ),
        _ => (Purpose::Message, UploadPurpose::Message),
    };
    let expires_at = end(&context.config, asked, made_at);
    if expires_at <= clock::timestamp() {
        return Err("it is older than the option uploads.message_days allows"
            .to_owned()
            .into());
    }
    let is_type = |kind: &String| {
        kind.len() <= 255
            && kind.bytes().all(|b| (b' '..=b'~').contains(&b))
            && store::is_specific_type(kind)
    };
    Ok(Upload {
        id: store::imported_id(&given.url_path),
        account: account.ok_or_else(|| format!("{jid} does not exist"))?,
        host: host.name.clone(),
        name: file_name(convert::check_xml_text(&given.name)?),
        content_type: given.content_type.clone().filter(is_type),
        size: given.size,
        purpose,
        made_at,
        stored_at: None,
        expires_at,
        is_interrupted: false,
    })
}

/// Records that a file was imported, so that a later import does not bring it back after it was deleted on Eider.
/// Such marks are stored under `NO_OWNER`, so that they outlast the account. Their `digest` is the account's id.
fn mark(account: AccountId, id: &str) -> ImportMark {
    ImportMark {
        key: format!("upload {id}"),
        digest: account.0.to_be_bytes().to_vec(),
    }
}

/// Writes the database row of a file that has been copied into the store, in the two steps of a normal upload: reserve, then
/// confirm. An interrupted import may have done either already. The import mark follows, under pass 0 because it belongs to no
/// pass.
async fn record(context: &Context, upload: &Upload, owner: &str) -> Result<(), Error> {
    let storage = context.storage();
    if upload.account == NO_OWNER {
        storage.upload_add_kept(upload, owner).await?;
    } else if storage.upload_get(&upload.id).await?.is_none() {
        storage.upload_reserve(upload, UNLIMITED).await?;
    }
    storage
        .upload_store(&upload.id, None, UNLIMITED.bytes_max, upload.made_at)
        .await?;
    match storage.upload_get(&upload.id).await? {
        Some(row)
            if row.stored_at.is_some()
                && row.account == upload.account
                && row.expires_at == upload.expires_at =>
        {
            storage
                .import_mark(NO_OWNER, 0, &[mark(upload.account, &upload.id)])
                .await
        }
        _ => Err(Error::Conflict(
            "an earlier file with this URL is still being removed",
        )),
    }
}

/// Stores a file and its row.
///
/// # Errors
/// `NotFound` if the server cannot open the file. Others if the store or the database fails.
pub async fn file(context: &Context, request: ImportFile) -> Result<ImportOutcome, Failure> {
    let (storage, path) = (context.storage(), &request.upload.file);
    let mut outcome = ImportOutcome::default();
    let mut upload = match build_row(context, &request.owner, &request.upload).await {
        Ok(upload) => upload,
        Err(Problem::Storage(error)) => return Err(failure(error)),
        Err(Problem::Skip(reason)) => return Ok(outcome.skipping(reason)),
    };
    if upload.account == NO_OWNER
        && erased_at(storage, &request.owner).await? >= Some(upload.made_at)
    {
        return Ok(outcome.skipping("its owner was erased on Eider".to_owned()));
    }
    let file_mark = mark(upload.account, &upload.id);
    if storage
        .import_marks(NO_OWNER, std::slice::from_ref(&file_mark.key))
        .await?
        .contains(&file_mark)
    {
        return Ok(outcome);
    }
    let row = storage.upload_get(&upload.id).await?;
    if row.is_some_and(|row| row.account != upload.account || row.expires_at != upload.expires_at) {
        return Ok(
            outcome.skipping("Eider has or recently had another file with this URL".to_owned())
        );
    }
    let unreadable = |error| {
        Failure::new(
            FailureKind::NotFound,
            format!("{}: {error}", path.display()),
        )
    };
    if !tokio::fs::metadata(path)
        .await
        .map_err(unreadable)?
        .is_file()
    {
        return Ok(outcome.skipping("it is not a regular file".to_owned()));
    }
    let opened = tokio::fs::File::open(path).await.map_err(unreadable)?;
    upload.size = opened.metadata().await.map_err(unreadable)?.len();
    let Some(files) = context.files() else {
        return Ok(
            outcome.skipping("neither uploads.directory nor uploads.bucket is set".to_owned())
        );
    };
    let failed = |why: String| {
        Failure::new(
            FailureKind::Failed,
            format!("cannot store {}: {why}", path.display()),
        )
    };
    let store = files.checked_store(storage).await;
    let store = store.map_err(|error| failed(error.to_string()))?;
    let copied = copy(store, &upload.id, path, upload.size).await;
    copied.map_err(|error| failed(error.to_string()))?;
    let recorded = record(context, &upload, &request.owner).await;
    recorded.map_err(failure)?;
    // An outcome lists records by their index, and the file is this request's only record.
    outcome.stored.push(0);
    Ok(outcome)
}

impl ImportOutcome {
    fn skipping(mut self, reason: String) -> ImportOutcome {
        self.skip(0, reason);
        self
    }
}

//! Operations on what is stored beside the database: they adopt it, and compare the upload store with the database's rows.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use eider_base::clock;
use eider_storage::{Cause, Storage};
use eider_uploads::store;
use eider_uploads::store::{BlobStore, Files, owner};
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{Context, Declaration, Entry, Needs, Operation};
use crate::protocol::{Failure, FailureKind};

/// The batches that are compared concurrently. A batch has the ids that begin with the same two hex digits.
const BATCHES_AT_ONCE: u8 = 4;
/// The rows that one transaction changes.
const ROWS_PER_STEP: usize = 100;

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<StorageAdopt>(),
    Entry::of::<UploadSurvey>(),
    Entry::of::<UploadReconcile>(),
];

inputs! {
    /// Makes this database the holder of the upload store and of the archive databases, so that it may delete there.
    pub struct StorageAdopt {
        /// Also takes an upload store that belongs to another installation, or has lost its marker.
        #[serde(default)]
        pub new: bool,
    }

    /// Compares the upload store with the database, and changes nothing.
    pub struct UploadSurvey {
        /// Stops after this time, with an incomplete result.
        pub seconds: Option<u32>,
    }

    /// Removes the differences between the upload store and the database.
    pub struct UploadReconcile {
        /// Deletes the files that the database does not know.
        #[serde(default)]
        pub unknown: bool,
        /// Forgets the files that the store lacks.
        #[serde(default)]
        pub missing: bool,
        /// Only counts them.
        #[serde(default)]
        pub dry_run: bool,
    }
}

/// What this database now holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Adopted {
    /// The upload store's directory or bucket, if one is configured.
    pub uploads: Option<String>,
    /// The names of the archive databases.
    pub archive_databases: Vec<String>,
}

/// How the upload store differs from the database.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct StoreSurvey {
    /// The store's directory or bucket.
    pub place: String,
    /// The number of files that the database does not know.
    pub unknown: u64,
    /// The number of files that the database lists and the store lacks.
    pub missing: u64,
    /// Whether the time ran out, so that the numbers may be too low.
    pub is_incomplete: bool,
    /// Whether another installation has marked the store too.
    pub is_shared: bool,
    /// Why this server may not delete files.
    pub not_held: Option<String>,
}

/// The differences that were removed, or would be.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ReconciledFiles {
    /// The number of unknown files that were deleted.
    pub unknown: u64,
    /// The number of missing files that were forgotten.
    pub missing: u64,
}

impl From<store::Error> for Failure {
    fn from(error: store::Error) -> Self {
        match error {
            store::Error::Storage(error) => error.into(),
            store::Error::NotHolder(why) => Failure::new(FailureKind::Failed, why.to_string())
                .hint("if this database replaces that one, run: eider storage adopt"),
            other => Failure::new(FailureKind::Failed, other.to_string()),
        }
    }
}

fn files(context: &Context) -> Result<Arc<Files>, Failure> {
    let files = context.files();
    files.ok_or_else(|| Failure::new(FailureKind::NotFound, "no upload store is configured"))
}

impl Operation for StorageAdopt {
    type Output = Adopted;
    const DECLARATION: Declaration = Declaration::changes("server", "storage-adopt")
        .needs(Needs::NewOrExistingDatabase)
        .control_socket_only();
    audit!(new);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        // A problem with one must not keep the other from being adopted.
        let storage = context.storage();
        let source = super::backups::source(context, None);
        if let Some(warning) = crate::backups::holder::adopt(&source).await? {
            tracing::warn!("{warning}");
        }
        let uploads = match context.files() {
            Some(files) => Some(files.adopt(storage, self.new).await),
            None => None,
        };
        let archive_databases = match storage.archive_databases() {
            Some(databases) => databases.adopt().await?,
            None => Vec::new(),
        };
        Ok(Adopted {
            uploads: uploads.transpose()?,
            archive_databases,
        })
    }
}

/// The ids that only the store or only the database has.
struct Differences {
    unknown: Vec<String>,
    missing: Vec<String>,
}

async fn compare(
    storage: &dyn Storage,
    store: &dyn BlobStore,
    batch: u8,
) -> Result<Differences, store::Error> {
    let prefix = format!("{batch:02x}");
    // A row precedes its file, so the files are listed first. A file that is stored meanwhile may be missing from that list.
    let listed_at = clock::timestamp();
    let listed = store.list(&prefix).await;
    let listed = listed.map_err(|error| store::Error::Store(store.place(), error))?;
    let rows = storage.upload_ids(&prefix).await?;

    let mut unknown: HashSet<String> = listed.into_iter().map(|(name, _)| name).collect();
    unknown.retain(|name| store::is_id(name));
    let mut missing = Vec::new();
    for (id, stored_at) in rows {
        if !unknown.remove(&id) && stored_at.is_some_and(|at| at < listed_at) {
            missing.push(id);
        }
    }
    Ok(Differences {
        unknown: Vec::from_iter(unknown),
        missing,
    })
}

impl Operation for UploadSurvey {
    type Output = StoreSurvey;
    const DECLARATION: Declaration = Declaration::reads("uploads", "upload-survey")
        .needs(Needs::Database)
        .control_socket_only();

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let began = Instant::now();
        let (storage, files) = (context.storage(), files(context)?);
        let store = files.checked_store(storage).await?;
        let not_held = match files.permit(storage).await {
            Ok(_) => None,
            Err(store::Error::NotHolder(why)) => Some(why.to_string()),
            Err(error) => return Err(error.into()),
        };
        let is_shared = owner::is_shared(store, storage).await?;
        let mut survey = StoreSurvey {
            place: store.place(),
            is_shared,
            not_held,
            ..StoreSurvey::default()
        };

        let limit = self.seconds.map(u64::from).map(Duration::from_secs);
        for first in (0..=u8::MAX).step_by(usize::from(BATCHES_AT_ONCE)) {
            if limit.is_some_and(|limit| began.elapsed() > limit) {
                survey.is_incomplete = true;
                break;
            }
            let batches: Vec<_> = (0..BATCHES_AT_ONCE)
                .map(|offset| compare(storage, store, first + offset))
                .collect();
            for differences in try_join_all(batches).await? {
                survey.unknown += differences.unknown.len() as u64;
                survey.missing += differences.missing.len() as u64;
            }
        }
        Ok(survey)
    }
}

impl UploadReconcile {
    /// Looks at each file again, because an upload or an import may have been under way during the comparison.
    async fn apply(
        &self,
        storage: &dyn Storage,
        store: &dyn BlobStore,
        found: Differences,
        done: &mut ReconciledFiles,
    ) -> Result<(), store::Error> {
        let unusable = |error| store::Error::Store(store.place(), error);
        for id in found.unknown {
            if self.unknown && storage.upload_get(&id).await?.is_none() {
                if !self.dry_run {
                    store.remove(&id).await.map_err(unusable)?;
                }
                done.unknown += 1;
            }
        }

        let mut lost = Vec::new();
        for id in found.missing {
            if self.missing && !store.has(&id).await.map_err(unusable)? {
                lost.push(id);
            }
        }
        done.missing += lost.len() as u64;
        if !self.dry_run {
            for ids in lost.chunks(ROWS_PER_STEP) {
                storage.upload_removed(ids, Cause::Request).await?;
            }
        }
        Ok(())
    }
}

impl Operation for UploadReconcile {
    type Output = ReconciledFiles;
    const DECLARATION: Declaration = Declaration::changes("uploads", "upload-reconcile")
        .freeing_space()
        .needs(Needs::Database)
        .control_socket_only();
    audit!(unknown, missing, dry_run);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (storage, files) = (context.storage(), files(context)?);
        let store = files.permit(storage).await?.store();
        if self.unknown && owner::is_shared(store, storage).await? {
            let what = "another installation has marked the upload store too, so the unknown files may be its own";
            let hint = "if no other installation uses the store, run: eider storage adopt --new";
            return Err(Failure::new(FailureKind::Failed, what).hint(hint));
        }

        let mut done = ReconciledFiles::default();
        for batch in 0..=u8::MAX {
            let found = compare(storage, store, batch).await?;
            self.apply(storage, store, found, &mut done).await?;
        }
        Ok(done)
    }
}

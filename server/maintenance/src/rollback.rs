//! Records that 0.6.0 has run, so that the next upgrade corrects its bookmarks and retractions, also after a rollback.
//!
//! There are two signs: the record of the [pace](super::pace) has lost its mark, or the feature level of a cluster has fallen.

use eider_storage::{Error, Storage};

/// Exists from the first sign until the corrections have started again.
const KEY: &str = "old_release_ran";

pub(super) async fn record(storage: &dyn Storage) -> Result<(), Error> {
    storage.meta_set(KEY, b"1").await
}

pub(super) async fn is_recorded(storage: &dyn Storage) -> Result<bool, Error> {
    Ok(storage.meta_get(KEY).await?.is_some())
}

pub(super) async fn forget(storage: &dyn Storage) -> Result<(), Error> {
    storage.meta_remove(KEY).await.map(drop)
}

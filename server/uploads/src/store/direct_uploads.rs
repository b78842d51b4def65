//! Finalises files that clients uploaded directly to a bucket: records them in the database, and moves them to their final
//! keys.

use eider_base::clock;
use eider_config::Config;
use eider_storage::Storage;

use super::{BlobStore as _, Bucket, Error, is_specific_type};
use crate::quota;

/// What [`finalize`] has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Slot {
    Valid,
    /// The row has expired or is missing, so the file was left alone. Another database that uses the bucket may know it.
    Invalid,
}

/// Finalises a file if its client has uploaded it. Called at the first download, or when maintenance finds the file.
///
/// The file is copied to its final key before its row is marked as stored. A reader of the row therefore finds the file, a later
/// upload to the same URL changes nothing, and the next call completes the work after a crash.
///
/// # Errors
/// If the bucket or the database fails.
pub async fn finalize(
    bucket: &Bucket,
    storage: &dyn Storage,
    id: &str,
    config: &Config,
) -> Result<Slot, Error> {
    let unusable = |error| Error::Store(bucket.place(), error);
    let _lock = bucket.lock_for_finalising(id).await;
    let now = clock::timestamp();
    match storage.upload_get(id).await? {
        Some(upload) if upload.stored_at.is_some() => {}
        Some(upload) if upload.expires_at > now => {
            // After a restore of the database, the file can be at its final key already.
            let (arrival, is_at_final_key) = match bucket.arrival(id).await.map_err(unusable)? {
                Some(arrival) => (arrival, false),
                None => match bucket.finalised(id).await.map_err(unusable)? {
                    Some(finalised) => (finalised, true),
                    None => return Ok(Slot::Valid),
                },
            };
            // Not every store enforces the signed length.
            if arrival.size == upload.size {
                if !is_at_final_key {
                    bucket.promote(id, arrival.size).await.map_err(unusable)?;
                }
                let kind = arrival.content_type.filter(|kind| is_specific_type(kind));
                let kind = kind.as_deref();
                let bytes_max = quota::eviction_limit(storage, config, upload.account).await?;
                if !storage.upload_store(id, kind, bytes_max, now).await? {
                    // Another cluster member finalised it first, or the account was deleted. The next call finds out which.
                    return Ok(Slot::Valid);
                }
            }
        }
        _ => return Ok(Slot::Invalid),
    }
    bucket.delete_arrival(id).await.map_err(unusable)?;
    Ok(Slot::Valid)
}

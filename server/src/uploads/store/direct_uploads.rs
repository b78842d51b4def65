//! Finalises files that clients uploaded directly to a bucket: records them in the database, and moves them to their final
//! keys.

use eider_storage::Storage;

use super::{BlobStore as _, Bucket, Error, is_telling};
use crate::clock;

/// Takes up a file that lies where its client was to put it, if there is one: at the first download, or when maintenance finds
/// it.
///
/// A copy gets the file's own name, and only then its row says that it is there: whoever reads the row finds the file, one that
/// is put to the same address later changes nothing, and whoever dies between two steps leaves them to the next look. What has
/// no row any more goes, however late it comes.
///
/// # Errors
/// The bucket's or the database's.
pub async fn take_up(
    bucket: &Bucket,
    storage: &dyn Storage,
    id: &str,
    bytes_max: u64,
) -> Result<(), Error> {
    let unusable = |error| Error::Store(bucket.place(), error);
    let _turn = bucket.turn(id).await;
    let now = clock::timestamp();
    match storage.upload_get(id).await? {
        Some(upload) if upload.stored_at.is_some() => {}
        Some(upload) if upload.expires_at > now => {
            let Some(arrival) = bucket.arrival(id).await.map_err(unusable)? else {
                return Ok(());
            };
            // Not every bucket looks at the length that was signed.
            if arrival.size == upload.size {
                let kept = bucket.keep(id, arrival.size).await;
                kept.map_err(unusable)?;
                let kind = arrival.content_type.filter(|kind| is_telling(kind));
                let kind = kind.as_deref();
                if !storage.upload_store(id, kind, bytes_max, now).await? {
                    // Another member was faster, or the account has gone: the next look knows.
                    return Ok(());
                }
            }
        }
        // A copy may be there where the row went meanwhile.
        _ => bucket.remove(id).await.map_err(unusable)?,
    }
    bucket.dismiss(id).await.map_err(unusable)
}

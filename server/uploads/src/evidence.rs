//! Links to deleted files that an open abuse report keeps. The original link of such a file no longer works.
//!
//! The link has a token with a digest of the file's id and the time of its creation. The key is that of the stanza-ids, which
//! all members of a cluster share.

use eider_base::sealed_ids::{STANZA_ID_KEY, SealedIds};
use eider_storage::{Error, Storage, Timestamp, Upload, short_digest};

const PARAMETER: &str = "evidence=";
const LIFETIME_SECONDS: u64 = 60 * 60;

/// Creates and checks the query strings of such links.
pub struct EvidenceLinks(SealedIds);

impl EvidenceLinks {
    /// Reads the key. This never writes to the database, because anybody's request can cause it.
    ///
    /// # Errors
    /// If the query fails, or no server has started with this database.
    pub async fn load(storage: &dyn Storage) -> Result<EvidenceLinks, Error> {
        let stored = storage.meta_get(STANZA_ID_KEY).await?.unwrap_or_default();
        let key = stored.as_slice().try_into();
        let key = key.map_err(|_| Error::Corrupt(format!("{STANZA_ID_KEY} is not usable")))?;
        Ok(EvidenceLinks(SealedIds::new(key)))
    }

    /// The query string that opens this file for an hour.
    pub fn query(&self, id: &str, now: Timestamp) -> String {
        let token = self.0.seal(subject(id), now.0.cast_unsigned());
        format!("{PARAMETER}{token}")
    }

    /// Whether a query string opens this file.
    pub fn allows(&self, query: &str, id: &str, now: Timestamp) -> bool {
        let token = query
            .split('&')
            .find_map(|pair| pair.strip_prefix(PARAMETER));
        let Some((file, issued)) = token.and_then(|token| self.0.open(token)) else {
            return false;
        };
        file == subject(id) && issued.cast_signed() > now.minus_seconds(LIFETIME_SECONDS).0
    }
}

/// Identifies a file in a token. No account's id has the highest bit, so a stanza-id is never a valid token.
fn subject(id: &str) -> u64 {
    short_digest(id) | (1 << 63)
}

/// Whether a file has been deleted, and is still stored for an open report.
///
/// # Errors
/// If the query fails.
pub async fn is_kept(storage: &dyn Storage, upload: &Upload) -> Result<bool, Error> {
    let is_deleted = upload.expires_at.0 == 0 && upload.stored_at.is_some();
    Ok(is_deleted && storage.upload_is_reported(&upload.id).await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_opens_one_file_for_an_hour_under_its_own_key() {
        let [ours, others] = [1, 2].map(|byte| EvidenceLinks(SealedIds::new(&[byte; 32])));
        let minute = |minute: i64| Timestamp(minute * 60_000_000);
        let query = ours.query("photo", minute(100));
        assert!(ours.allows(&query, "photo", minute(159)));
        assert!(!ours.allows(&query, "photo", minute(160)));
        assert!(!ours.allows(&query, "video", minute(100)));
        assert!(!others.allows(&query, "photo", minute(100)));
        assert!(!ours.allows(PARAMETER, "photo", minute(100)));
    }
}

//! The keys that the first start generates and stores in the database.

use std::sync::Arc;

use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use eider_base::sealed_ids::{STANZA_ID_KEY, SealedIds};
use eider_core::messages::stanza_ids::StanzaIds;
use eider_storage::Storage;

/// The database entry with the key for resumption ids (XEP-0198).
const RESUMPTION_ID_KEY: &str = "resumption_id_key";

/// Loads the codecs for stanza-ids and for resumption ids.
pub(super) async fn ids(
    storage: &dyn Storage,
) -> Result<(Arc<StanzaIds>, SealedIds), eider_storage::Error> {
    let ids = SealedIds::load(storage, STANZA_ID_KEY).await?;
    let resumption_ids = SealedIds::load(storage, RESUMPTION_ID_KEY).await?;
    Ok((Arc::new(StanzaIds::new(ids)), resumption_ids))
}

/// Reads a secret from the database. If it does not exist yet, stores `BYTES` random bytes.
pub(crate) async fn secret<const BYTES: usize>(
    storage: &dyn Storage,
    name: &str,
) -> Result<Vec<u8>, eider_storage::Error> {
    let mut fresh = [0u8; BYTES];
    SystemRandom::new()
        .fill(&mut fresh)
        .expect("the system has randomness");
    storage.meta_init(name, &fresh).await
}

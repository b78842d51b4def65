//! The keys that the first start generates and stores in the database.

use std::sync::Arc;

use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use eider_storage::Storage;

use crate::account::stanza_ids::StanzaIds;
use crate::sealed_ids::{KEY_LEN_BYTES, SealedIds};

/// The database entry with the key for stanza-ids. The key must last as long as the archive.
const STANZA_ID_KEY: &str = "stanza_id_key";
/// The database entry with the key for resumption ids (XEP-0198).
const RESUMPTION_ID_KEY: &str = "resumption_id_key";

/// Loads the codecs for stanza-ids and for resumption ids.
pub(super) async fn ids(
    storage: &dyn Storage,
) -> Result<(Arc<StanzaIds>, SealedIds), eider_storage::Error> {
    let ids = sealed_ids(storage, STANZA_ID_KEY).await?;
    let resumption_ids = sealed_ids(storage, RESUMPTION_ID_KEY).await?;
    Ok((Arc::new(StanzaIds::new(ids)), resumption_ids))
}

/// Loads the id codec whose key is stored under `name`. The first start generates the key.
async fn sealed_ids(storage: &dyn Storage, name: &str) -> Result<SealedIds, eider_storage::Error> {
    let stored = secret::<KEY_LEN_BYTES>(storage, name).await?;
    let key = stored.as_slice().try_into();
    let key =
        key.map_err(|_| eider_storage::Error::Corrupt(format!("{name} has the wrong length")));
    Ok(SealedIds::new(key?))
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

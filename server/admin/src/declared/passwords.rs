//! Remembers which declared password was last set, so that it is set again only when its declared value changes.
//!
//! The record is a *fingerprint*: a SCRAM key with its own salt, which is as slow to guess from as the account's own keys.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use eider_base::{random, tasks};
use eider_config::Secret;
use eider_core::account::changes::declared_password_key;
use eider_storage::{AccountId, Error, ScramKeys, Storage};
use eider_xmpp::sasl;
use parking_lot::Mutex;

/// More than the declarations can have. Beyond that, [`VERIFIED`] starts again.
const VERIFIED_MAX: usize = 50_000;

/// The password that each stored fingerprint is known to match, so that a pass normally hashes nothing.
static VERIFIED: Mutex<BTreeMap<Vec<u8>, Secret>> = Mutex::new(BTreeMap::new());

async fn derive(password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
    let (password, salt) = (password.to_owned(), salt.to_vec());
    let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    let hash = sasl::ScramHash::Sha256;
    let work = move || sasl::ScramKeys::derive(hash, &password, &salt, iterations).stored_key;
    tasks::compute(work).await
}

fn note_verified(fingerprint: &[u8], password: &Secret) {
    let mut verified = VERIFIED.lock();
    if verified.len() >= VERIFIED_MAX {
        verified.clear();
    }
    verified.insert(fingerprint.to_vec(), password.clone());
}

/// Whether a stored fingerprint is that of this password.
pub(super) async fn has_fingerprint(password: &Secret, fingerprint: &[u8]) -> bool {
    let known = VERIFIED.lock().get(fingerprint).cloned();
    if let Some(known) = known {
        return known == *password;
    }
    let Ok(keys) = serde_json::from_slice::<ScramKeys>(fingerprint) else {
        return false;
    };
    let is_same = derive(password.reveal(), &keys.salt, keys.iterations).await == keys.stored_key;
    if is_same {
        note_verified(fingerprint, password);
    }
    is_same
}

/// Whether an account with these keys for SCRAM-SHA-256 has this password.
pub(super) async fn opens(password: &Secret, keys: &ScramKeys) -> bool {
    let Ok(prepared) = sasl::prepare_password(password.reveal()) else {
        return false;
    };
    let form = prepared.forms().next().unwrap_or_default();
    let derived = derive(form, &keys.salt, keys.iterations).await;
    // The keys for the password's other forms follow.
    keys.stored_key.starts_with(&derived)
}

/// Stores a new fingerprint for an account or a room.
pub(super) async fn remember(
    storage: &dyn Storage,
    host: &str,
    id: AccountId,
    password: &Secret,
    iterations: u32,
) -> Result<(), Error> {
    let salt = random::bytes::<{ sasl::scram::SALT_BYTES }>().to_vec();
    let keys = ScramKeys {
        stored_key: derive(password.reveal(), &salt, iterations).await,
        server_key: Vec::new(),
        salt,
        iterations,
    };
    let fingerprint = serde_json::to_vec(&keys).expect("lists of numbers");
    note_verified(&fingerprint, password);
    let key = declared_password_key(host, id);
    storage.meta_set(&key, &fingerprint).await
}

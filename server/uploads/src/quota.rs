//! An account's upload quota, and what it does when it is full: it refuses the new file, or *evicts* the account's oldest ones.

use eider_config::Config;
use eider_storage::{AccountId, Error, Storage};

/// The maximum total size of an account's files: its own quota, or else that of the configuration.
///
/// # Errors
/// If the database cannot be read.
pub async fn of_account(
    storage: &dyn Storage,
    config: &Config,
    account: AccountId,
) -> Result<u64, Error> {
    let own = storage.quota_get(account).await?.upload;
    Ok(own.unwrap_or(config.uploads.quota_bytes))
}

/// The size beyond which an account's files are evicted when a new one has arrived.
///
/// # Errors
/// If the database cannot be read.
pub(crate) async fn eviction_limit(
    storage: &dyn Storage,
    config: &Config,
    account: AccountId,
) -> Result<u64, Error> {
    if config.uploads.evict_oldest {
        of_account(storage, config, account).await
    } else {
        Ok(u64::MAX)
    }
}

//! Creates the account configured under `first_account`. This happens only once per database, even if it is deleted later.

use std::time::Duration;

use eider_admin::accounts;
use eider_admin::runtime::reload::Reloader;
use eider_base::retry;
use eider_config::Secret;
use eider_core::account::changes::{AccountChanges, Change, Error};
use eider_storage::Storage;

/// The database entry that records the account's creation.
const CREATED_KEY: &str = "first_account";
/// The retry delay while the database is unavailable.
const RETRY: Duration = Duration::from_secs(5);

/// Creates the configured account, unless that was done before. In a cluster, the keeper calls this.
pub(super) async fn create(storage: &dyn Storage, changes: &AccountChanges, reloader: &Reloader) {
    let config = reloader.current();
    let first = &config.first_account;
    let (Some(address), Some(password)) = (&first.address, &first.password) else {
        return;
    };
    let account = match accounts::named(address, &config) {
        Ok(account) => account,
        Err(failure) => return tracing::error!("first_account.address: {failure}"),
    };
    let try_create = async || -> Result<bool, Error> {
        if storage.meta_get(CREATED_KEY).await?.is_some() {
            return Ok(false);
        }
        let add = Change::Add(Secret::reveal(password).to_owned());
        let added = changes.change(config.clone(), account.clone(), add, None);
        match added.await {
            // The account exists if an earlier start created it and crashed before recording that.
            Ok(_) | Err(Error::Exists(_)) => {}
            Err(error) => return Err(error),
        }
        storage.meta_set(CREATED_KEY, address.as_bytes()).await?;
        Ok(true)
    };
    loop {
        match try_create().await {
            Ok(true) => return tracing::info!(account = address, "created the first account"),
            Ok(false) => return,
            Err(Error::Storage(error)) => {
                if !retry::should_retry("create the first account", &error) {
                    return;
                }
                tracing::warn!("cannot create the first account yet, will retry: {error}");
                tokio::time::sleep(RETRY).await;
            }
            Err(error) => return tracing::error!("cannot create the first account: {error}"),
        }
    }
}

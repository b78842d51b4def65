//! A local account whose user has chosen its name ([`NamedBy::User`]) may not belong to the person who has that name in the
//! source. An administrator must bind it, with `eider user rebind`.
//!
//! Version 0.6.0 bound such an account by name at its user's next login. A host whose source was in use before the upgrade still
//! does so for the accounts that it had then, so that the upgrade locks nobody out.

use eider_base::clock;
use eider_config::Config;
use eider_config::sources::SourceKind;
use eider_storage::{
    AccountFilter, AccountId, AccountSource, AccountStatus, Error, NamedBy, Storage,
    chosen_name_key,
};

use super::stored_kind;
use super::unclaimed::old_provider_key;
use crate::account::changes::{Account, time_of};

/// Set once [`note_old_sources`] has run on this database.
const NOTED_KEY: &str = "old_sources";

/// Its value is the time of the upgrade, if the host's source was in use then.
fn old_source_key(host: &str) -> String {
    format!("name/{host}/old-source")
}

/// Set if an administrator has given this account to the source.
pub(crate) fn rebound_key(host: &str, id: AccountId) -> String {
    format!("name/{host}/rebound/{}", id.0)
}

/// Records which hosts' sources have recognised somebody before the upgrade, and which hosts had a provider. Call it before
/// the first login.
///
/// # Errors
/// If the database fails.
pub async fn note_old_sources(storage: &dyn Storage, config: &Config) -> Result<(), Error> {
    if storage.meta_get(NOTED_KEY).await?.is_some() {
        return Ok(());
    }

    let now = clock::timestamp().0.to_be_bytes();
    for host in &config.hosts {
        let Some(kind) = host.source.kind else {
            continue;
        };
        if kind == SourceKind::Oidc {
            let key = old_provider_key(&host.name);
            storage.meta_init(&key, &now).await?;
        }
        let of_source = AccountFilter {
            source: Some(stored_kind(kind)),
            ..AccountFilter::default()
        };
        let recognised = storage.account_select(&host.name, None, &of_source, 1);
        if !recognised.await?.is_empty() {
            storage.meta_init(&old_source_key(&host.name), &now).await?;
        }
    }
    storage.meta_set(NOTED_KEY, &[1]).await
}

/// Whether the source must not bind this account by its name.
///
/// # Errors
/// If the database fails.
pub async fn awaits_rebind(
    storage: &dyn Storage,
    account: &Account,
    id: AccountId,
    status: &AccountStatus,
) -> Result<bool, Error> {
    if status.source != AccountSource::Local || status.subject.is_some() {
        return Ok(false);
    }
    let Account { host, localpart } = account;
    if storage.account_named_by(&[id]).await?.get(&id) != Some(&NamedBy::User)
        || storage.meta_get(&rebound_key(host, id)).await?.is_some()
    {
        return Ok(false);
    }

    let upgraded_at = storage.meta_get(&old_source_key(host)).await?;
    let Some(upgraded_at) = upgraded_at.and_then(time_of) else {
        return Ok(true);
    };
    let found = storage.account_show(host, localpart).await?;
    Ok(found.is_none_or(|found| found.created_at > upgraded_at))
}

/// Records that an administrator has confirmed the account's name. Its trust, and so its spam limits, stay.
///
/// # Errors
/// If the database fails.
pub async fn confirm(storage: &dyn Storage, host: &str, id: AccountId) -> Result<(), Error> {
    storage.meta_set(&rebound_key(host, id), &[1]).await?;
    let chosen = chosen_name_key(host, id);
    storage.meta_remove(&chosen).await.map(drop)
}

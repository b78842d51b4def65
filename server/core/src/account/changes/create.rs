//! Stores a new account.

use eider_base::random;
use eider_config::Config;
use eider_storage::{
    AccountOrigin, AccountSource, Credentials, HOST_ACCOUNTS, HookEvent, ScramKeys, Storage, Trust,
    chosen_name_key,
};
use eider_xmpp::sasl::scram::SALT_BYTES;

use super::{Account, Error, Mark, NewAccount, credentials};
use crate::account::{assigned_names, profile};

impl NewAccount {
    /// A trusted local account with this password.
    pub fn with_password(password: &str) -> NewAccount {
        NewAccount {
            password: Some(password.to_owned()),
            origin: AccountOrigin::default(),
            display_name: None,
        }
    }
}

/// Keys for all hashes, which no password matches.
fn without_password(iterations: u32) -> Credentials {
    let keys = |bytes: usize| {
        Some(ScramKeys {
            salt: random::bytes::<SALT_BYTES>().to_vec(),
            iterations,
            stored_key: vec![0; bytes],
            server_key: vec![0; bytes],
        })
    };
    Credentials {
        sha1: keys(20),
        sha256: keys(32),
        sha512: keys(64),
    }
    .unusable()
}

/// The key of `meta` which says that a restore has lost this account of a source while it was disabled, if that is so.
async fn lost_disabling(
    storage: &dyn Storage,
    account: &Account,
    origin: &AccountOrigin,
) -> Result<Option<String>, Error> {
    if origin.source == AccountSource::Local {
        return Ok(None);
    }
    let key = storage.revocation_disabled_key(&account.jid()).await?;
    Ok(storage.meta_get(&key).await?.map(|_| key))
}

pub(super) async fn create(
    storage: &dyn Storage,
    config: &Config,
    account: &Account,
    new: &NewAccount,
    events: &[HookEvent],
) -> Result<(), Error> {
    let keys = match &new.password {
        Some(password) => credentials(password, config.login.iterations).await?,
        None if new.origin.source == AccountSource::Local => {
            without_password(config.login.iterations)
        }
        None => Credentials::default(),
    };
    let mut origin = new.origin.clone();
    if account.would_inherit(storage, config).await? {
        origin.awaits_approval = true;
        tracing::warn!(
            account = account.jid(),
            "this account awaits approval, because it would get the rights of a removed one; see `eider user release`"
        );
    }
    let lost_key = lost_disabling(storage, account, &origin).await?;
    // The account must not be usable until it is disabled below.
    origin.awaits_approval |= lost_key.is_some();
    let name = (&*account.host, &*account.localpart);
    let (now, limit) = (eider_base::clock::timestamp(), account.host_limit(config));
    let created = storage.account_create_within(name, &keys, &origin, now, limit, events);
    let id = created.await.map_err(|e| match e {
        eider_storage::Error::Conflict(_) => Error::Exists(account.jid()),
        eider_storage::Error::Full(HOST_ACCOUNTS) => Error::HostFull,
        other => other.into(),
    })?;
    if let Err(error) = Mark::Taken(account).set(storage).await {
        tracing::warn!(account = account.jid(), %error, "cannot record a new account's name, so a restore may free it");
    }
    // Only a registration creates an account without trust. The record stays when an administrator grants that.
    if origin.trust != Trust::Trusted
        && let Err(error) = storage
            .meta_set(&chosen_name_key(&account.host, id), &[1])
            .await
    {
        tracing::warn!(account = account.jid(), %error, "cannot record that a new account is self-registered");
    }
    if let Some(key) = lost_key {
        storage.account_set_disabled(id, true, &[]).await?;
        storage.meta_remove(&key).await?;
        tracing::warn!(
            account = account.jid(),
            "this account is disabled, as it was before a restore; see `eider user enable`"
        );
    }
    if let Some(name) = &new.display_name
        && let Err(error) = assigned_names::store_profile(storage, id, &profile::named(name)).await
    {
        tracing::warn!(account = account.jid(), %error, "cannot store the display name of a new account");
    }
    Ok(())
}

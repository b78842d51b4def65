//! Decides who may claim an account with a first sign-in through an OpenID Connect provider.
//!
//! A provider cannot say who has left, so only time tells the owner of an unbound account from the next holder of its name. Such
//! an account is *offered* for 30 days from the switch to the provider, or from `eider user rebind`. One that the previous source
//! had disabled is not offered. One from `eider user add --from-source` has had no owner, and waits without a limit.

use eider_base::clock;
use eider_config::Config;
use eider_config::sources::SourceKind;
use eider_storage::{
    AccountId, AccountSource, AccountStatus, DisabledBy, Error, Storage, Timestamp,
};

use super::binding::own_subject;
use crate::account::changes::{Account, time_of};
use crate::automatic::DAY_SECONDS;

const OFFER_SECONDS: u64 = 30 * DAY_SECONDS;

/// Its value is the time at which the account was last offered.
pub(crate) fn offered_key(host: &str, id: AccountId) -> String {
    format!("name/{host}/offered/{}", id.0)
}

/// Its value is the time of the upgrade, if the host had a provider then. Version 0.6.0 recorded no offers, so all accounts that
/// a source had disabled count as offered at that time.
pub(super) fn old_provider_key(host: &str) -> String {
    format!("name/{host}/old-provider")
}

/// Lets the next person who signs in with this unbound account's name claim it, for a limited time.
///
/// # Errors
/// If the database fails.
pub async fn offer(storage: &dyn Storage, host: &str, id: AccountId) -> Result<(), Error> {
    let now = clock::timestamp().0.to_be_bytes();
    storage.meta_set(&offered_key(host, id), &now).await
}

/// When an unbound account was last offered, which is time zero if it has yet to be. `None` if the account needs no offer.
///
/// # Errors
/// If the database fails.
pub async fn offered_at(
    storage: &dyn Storage,
    kind: SourceKind,
    host: &str,
    id: AccountId,
    status: &AccountStatus,
) -> Result<Option<Timestamp>, Error> {
    if kind != SourceKind::Oidc || status.subject.is_some() {
        return Ok(None);
    }

    let mut stored = storage.meta_get(&offered_key(host, id)).await?;
    if stored.is_none() {
        if status.source == AccountSource::Oidc || status.disabled_by != Some(DisabledBy::Source) {
            return Ok(None);
        }
        stored = storage.meta_get(&old_provider_key(host)).await?;
    }
    Ok(Some(stored.and_then(time_of).unwrap_or(Timestamp(0))))
}

/// Whether this is an unbound account that no sign-in may claim until an administrator offers it.
pub(super) async fn needs_offer(
    storage: &dyn Storage,
    kind: SourceKind,
    host: &str,
    id: AccountId,
    status: &AccountStatus,
) -> Result<bool, Error> {
    let offered = offered_at(storage, kind, host, id, status).await?;
    let limit = clock::timestamp().minus_seconds(OFFER_SECONDS);
    Ok(offered.is_some_and(|at| at <= limit))
}

/// Why somebody who already has an account under another name may not sign in as `account`. `status` is that of `account`, if it
/// exists. Some providers let users rename themselves.
pub(super) async fn rename_refusal(
    storage: &dyn Storage,
    config: &Config,
    account: &Account,
    status: Option<&AccountStatus>,
    subject: &str,
) -> Result<Option<String>, Error> {
    if status.is_some_and(|status| own_subject(status, SourceKind::Oidc).is_some()) {
        return Ok(None);
    }

    let bound = storage.account_with_subject(&account.host, subject).await?;
    // A concurrent sign-in may have bound `account` itself.
    let mut others = bound.iter().filter(|(name, _)| *name != account.localpart);
    Ok(others.find_map(|(name, is_disabled_by_administrator)| {
        let reason = if *is_disabled_by_administrator {
            "an administrator has disabled that account"
        } else if status.is_some() {
            "the new name has an account"
        } else if account.is_privileged(config) {
            "the configuration gives rights to the new name"
        } else {
            return None;
        };
        Some(format!(
            "the user already has the account {name}, and {reason}"
        ))
    }))
}

//! Administrators from an LDAP group or an OpenID Connect claim. Each login and periodic check stores the source's answer, and
//! every member copies the stored administrators into its access rules.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use eider_config::{Config, ConfigWatch, Host};
use eider_net::access::Policy;
use eider_net::access::grants::{SOURCE_ADMINS_MAX, accepts_source_admin};
use eider_storage::{AccountFilter, AccountId, AccountSummary, Error, StatusUpdate, Storage};
use eider_xmpp::jid::BareJid;
use serde_json::json;

use crate::automatic;

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The host's accounts that are stored as administrators from its source.
async fn marked(storage: &dyn Storage, host: &str) -> Result<Vec<AccountSummary>, Error> {
    let filter = AccountFilter {
        source_admin: true,
        ..AccountFilter::default()
    };
    storage
        .account_select(host, None, &filter, SOURCE_ADMINS_MAX)
        .await
}

/// The bare JIDs of the administrators that a host has from its source.
///
/// # Errors
/// If the database fails.
pub async fn of_host(storage: &dyn Storage, host: &Host) -> Result<Vec<String>, Error> {
    if !host.source.has_admins() {
        return Ok(Vec::new());
    }
    let mut all = marked(storage, &host.name).await?;
    all.retain(|one| {
        !one.disabled && accepts_source_admin(host, &one.localpart, one.status.source)
    });
    Ok(all
        .iter()
        .map(|one| format!("{}@{}", one.localpart, one.host))
        .collect())
}

/// Whether the account is stored as an administrator from its source.
pub(super) async fn is_marked(
    storage: &dyn Storage,
    account: &BareJid,
    id: AccountId,
) -> Result<bool, Error> {
    let all = marked(storage, account.domain()).await?;
    Ok(all.iter().any(|one| one.id == id))
}

pub(super) async fn store(
    storage: &dyn Storage,
    account: &BareJid,
    id: AccountId,
    is_admin: bool,
) -> Result<(), Error> {
    let all = marked(storage, account.domain()).await?;
    let has_changed = all.iter().any(|one| one.id == id) != is_admin;
    // A full list may not include this account.
    if has_changed || all.len() == SOURCE_ADMINS_MAX as usize {
        storage
            .account_update(id, &StatusUpdate::SourceAdmin(is_admin), &[])
            .await?;
    }
    if has_changed {
        tracing::info!(%account, is_admin, "the account source has changed an account's rights");
        let details = json!({ "cause": "the account source", "account": account.as_str(), "is_admin": is_admin });
        automatic::record(storage, Some(account.domain()), "admin-changed", details).await;
    }
    Ok(())
}

/// Copies the stored administrators into `policy`. If the database fails, the earlier ones stay.
pub async fn load(storage: &dyn Storage, config: &Config, policy: &Policy) {
    let mut all = HashSet::new();
    for host in &config.hosts {
        let Ok(admins) = of_host(storage, host).await else {
            return;
        };
        all.extend(admins);
    }
    policy.set_source_admins(all);
}

/// Keeps `policy` up to date, until it is dropped.
pub async fn follow(storage: Arc<dyn Storage>, mut config: ConfigWatch, policy: Arc<Policy>) {
    loop {
        let now = config.borrow_and_update().clone();
        load(&*storage, &now, &policy).await;
        let is_used = now.hosts.iter().any(|host| host.source.has_admins());
        tokio::select! {
            () = tokio::time::sleep(POLL_INTERVAL), if is_used => {}
            changed = config.changed() => if changed.is_err() { return },
        }
    }
}

//! The operation that shows which SCRAM mechanisms each host offers.
//!
//! Each mechanism uses one hash, and needs keys that were derived from the password with that hash. An account can lack some
//! keys, for example after an import. A host *withholds* a configured mechanism if any of its enabled local accounts lacks the
//! keys for it. *Local* accounts are those that do not come from an account source such as LDAP.
//!
//! There is one fallback. If every configured SCRAM mechanism would be withheld and PLAIN is disabled, nobody could log in, so
//! `offered_hashes` withholds none. Each offered mechanism then fails for some accounts.
//!
//! Enabling an account that lacks keys can make its host *withdraw* a mechanism that other users' clients rely on.
//! `check_enabling` guards against that.

use eider_config::Host;
use eider_core::account::changes::Account;
use eider_net::stream::{configured_hashes, hashes_in, lacking_keys, offered_hashes};
use eider_storage::{MissingKeyCount, MissingKeys};
use eider_xmpp::sasl::ScramHash;
use serde::{Deserialize, Serialize};

use super::{Context, Declaration, Entry, Needs, Operation};
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<MechanismList>()];

inputs! {
    /// Shows the SCRAM mechanisms that the keys of each host's accounts allow.
    pub struct MechanismList {
        /// Only this host; by default, all hosts.
        pub host: Option<String>,
    }
}

/// The SCRAM mechanisms of one host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct HostMechanisms {
    /// The host.
    pub host: String,
    /// The configured mechanisms that it offers to local accounts, strongest first.
    pub offered: Vec<String>,
    /// The configured mechanisms that it does not offer, because accounts have no keys for them.
    pub withheld: Vec<String>,
    /// Whether all enabled local accounts can use one of the configured mechanisms.
    pub has_common_mechanism: bool,
    /// The number of enabled local accounts that lack keys.
    pub lacking_accounts: u64,
    /// Whether the host has any account.
    pub has_users: bool,
}

fn name(hash: ScramHash) -> String {
    format!("SCRAM-{}", hash.as_str())
}

impl HostMechanisms {
    /// The offered mechanisms for which an account with these `missing` keys has none, and which adding or enabling it would
    /// therefore withdraw, unless the fallback applies. It is empty for a host without accounts, where nobody loses anything.
    pub(crate) fn withdrawn_by(&self, missing: MissingKeys) -> Vec<String> {
        let names = hashes_in(missing).into_iter().map(name);
        names
            .filter(|name| self.has_users && self.offered.contains(name))
            .collect()
    }

    /// Describes one host. `counts` says for all hosts how many enabled accounts lack each combination of keys.
    async fn read(
        context: &Context,
        counts: &[MissingKeyCount],
        host: &Host,
    ) -> Result<Self, Failure> {
        // `missing` has each hash for which at least one of the host's enabled local accounts has no keys.
        let (missing, lacking_accounts) = lacking_keys(context.storage(), counts, host).await?;
        let offered = offered_hashes(&context.config, missing);
        let mut withheld = configured_hashes(&context.config);
        withheld.retain(|hash| !offered.contains(hash));
        // `offered` includes lacked hashes only in the fallback. `has_common_mechanism` is false in that case, and also if no
        // SCRAM mechanism is offered at all, which leaves only PLAIN.
        let lacked = hashes_in(missing);
        let has_common_mechanism = offered.iter().any(|hash| !lacked.contains(hash));
        let has_users = context.storage().account_count(&host.name).await? > 0;
        Ok(HostMechanisms {
            host: host.name.clone(),
            offered: offered.into_iter().map(name).collect(),
            withheld: withheld.into_iter().map(name).collect(),
            lacking_accounts,
            has_common_mechanism,
            has_users,
        })
    }
}

impl Operation for MechanismList {
    type Output = Vec<HostMechanisms>;
    const DECLARATION: Declaration =
        Declaration::reads("accounts", "mechanism-list").needs(Needs::Database);
    concerns!(host);
    audit!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        if let Some(host) = &self.host {
            context.require_host(host)?;
        }
        let (counts, mut all) = (context.storage().missing_key_counts().await?, Vec::new());
        for host in &context.config.hosts {
            if self.host.as_ref().is_none_or(|only| *only == host.name) {
                all.push(HostMechanisms::read(context, &counts, host).await?);
            }
        }
        Ok(all)
    }
}

/// Refuses if enabling this account would make its host withdraw a mechanism. That cannot happen if the account comes from an
/// account source, or is already enabled.
pub(super) async fn check_enabling(context: &Context, account: &Account) -> Result<(), Failure> {
    let (storage, host) = (context.storage(), context.config.host(&account.host));
    let Some(host) = host.filter(|host| !host.is_from_source(&account.localpart)) else {
        return Ok(());
    };
    let login = storage
        .account_login(&host.name, &account.localpart)
        .await?;
    let Some(login) = login.filter(|login| login.disabled) else {
        return Ok(());
    };
    let counts = storage.missing_key_counts().await?;
    let now = HostMechanisms::read(context, &counts, host).await?;
    let withdrawn = now.withdrawn_by(MissingKeys::of(&login.credentials));
    if withdrawn.is_empty() {
        return Ok(());
    }
    let (jid, withdrawn) = (account.jid(), withdrawn.join(" and "));
    let what = format!(
        "{jid} has no keys for {withdrawn}, which {} would stop offering; clients of other users may then refuse to log in",
        host.name
    );
    let hint = format!(
        "first give it a new password with `eider user passwd {jid}`, or add --withdraw-mechanisms"
    );
    Err(Failure::new(FailureKind::Failed, what).hint(hint))
}

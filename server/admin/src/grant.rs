//! The rights that an API token or a console link carries, and the rule that nobody grants more than they have.

use std::collections::BTreeSet;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use eider_config::Config;
use eider_core::account::changes::Account;
use eider_storage::{ApiToken, Creator, Timestamp};
use eider_xmpp::jid::BareJid;
use serde::{Deserialize, Serialize};

use crate::operations::invitations::served_host;
use crate::operations::{
    ALL_READ_SCOPES, ALL_SCOPES, ARCHIVE_SCOPE, Caller, Context, FrontEnd, Identity, Limit, table,
};
use crate::protocol::{Failure, FailureKind};

/// The total length of the hosts' names. A console session carries them in its cookie.
const HOSTS_BYTES: usize = 1_000;

/// Scopes and hosts, as a token or a console link carries them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The scopes, which may include `all` and `all:read`.
    pub scopes: Vec<String>,
    /// Empty for all hosts, including future ones.
    pub hosts: Vec<String>,
}

impl Grant {
    /// Checks the scopes that `caller` wants to pass on. The operation must name the hosts in its `concerns`, so that they have
    /// been authorized.
    ///
    /// # Errors
    /// If a scope or a host is unknown, or the caller lacks a scope.
    pub fn new(
        caller: &Caller,
        scopes: Vec<String>,
        hosts: &[String],
        config: &Config,
    ) -> Result<Self, Failure> {
        let (known, scopes) = (known_scopes(), BTreeSet::from_iter(scopes));
        let unknown = scopes.iter().find(|scope| !known.contains(*scope));
        if scopes.is_empty() || unknown.is_some() {
            let what = match unknown {
                Some(scope) => format!("{scope:?} is not a scope"),
                None => "at least one scope is required".to_owned(),
            };
            let hint = format!("the scopes are: {}", Vec::from_iter(known).join(", "));
            return Err(Failure::new(FailureKind::Usage, what).hint(hint));
        }
        check_has_scopes(caller, &scopes)?;
        let hosts = hosts.iter().map(|host| served_host(Some(host), config));
        let hosts = hosts.collect::<Result<BTreeSet<_>, _>>()?;
        if hosts.iter().map(String::len).sum::<usize>() > HOSTS_BYTES {
            let what =
                format!("the names of the hosts are longer than {HOSTS_BYTES} bytes together");
            return Err(Failure::new(FailureKind::Usage, what));
        }
        Ok(Self {
            scopes: Vec::from_iter(scopes),
            hosts: Vec::from_iter(hosts),
        })
    }

    /// The caller who holds these rights. Its address is not set yet.
    pub fn caller(self, identity: Identity) -> Caller {
        Caller {
            identity,
            front_end: FrontEnd::Http,
            scopes: Limit::Only(self.scopes),
            hosts: if self.hosts.is_empty() {
                Limit::All
            } else {
                Limit::Only(self.hosts)
            },
            peer: None,
            request_id: None,
        }
    }
}

/// Refuses to let a caller pass on a scope that it lacks.
pub(crate) fn check_has_scopes<'a>(
    caller: &Caller,
    scopes: impl IntoIterator<Item = &'a String>,
) -> Result<(), Failure> {
    let Some(scope) = scopes.into_iter().find(|scope| !caller.has_scope(scope)) else {
        return Ok(());
    };
    let what = format!("you cannot grant the scope {scope}, because you do not have it");
    Err(Failure::new(FailureKind::Forbidden, what))
}

/// The token from which the caller has its rights. A console session whose login link came from a token counts as that token.
/// Otherwise a token could escape its expiry and its revocation through a link.
pub(crate) async fn own_token(context: &Context) -> Result<Option<ApiToken>, Failure> {
    let (Identity::Token { id, .. }
    | Identity::Console {
        token: Some(id), ..
    }) = &context.caller.identity
    else {
        return Ok(None);
    };
    let token = context.storage().token_get(id).await?;
    let revoked = || Failure::new(FailureKind::Unauthenticated, "your token has been revoked");
    token.map(Some).ok_or_else(revoked)
}

/// The caller, as the creator of something that can be paused. The operation must run on the member that received the request,
/// because a forwarded request does not carry its caller.
pub(crate) async fn creator(context: &Context) -> Result<Creator, Failure> {
    if let Some(token) = own_token(context).await? {
        return Ok(Creator::token(&token));
    }
    let Some(jid) = own_account(&context.caller) else {
        return Ok(Creator::named(&context.caller.name()));
    };
    let id = context.account_id(&Account::of(&jid)).await?;
    Ok(Creator::account(jid.as_str(), id))
}

/// The account with which the caller has logged in, if any.
pub(crate) fn own_account(caller: &Caller) -> Option<BareJid> {
    match &caller.identity {
        Identity::Account(session) => Some(session.bare.clone()),
        Identity::Console { account, .. } => BareJid::parse(account.as_deref()?).ok(),
        Identity::SystemUser
        | Identity::Member
        | Identity::Configuration
        | Identity::Token { .. } => None,
    }
}

fn known_scopes() -> BTreeSet<String> {
    let special = [ALL_SCOPES, ALL_READ_SCOPES, ARCHIVE_SCOPE].map(str::to_owned);
    table()
        .map(|entry| entry.declaration.scope())
        .chain(special)
        .collect()
}

/// The hash of a token's or a link's secret. Secrets are random, so a fast hash is enough.
pub fn hash(secret: &str) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(digest(&SHA256, secret.as_bytes()))
}

/// The time `seconds` after `now`.
pub fn later(now: Timestamp, seconds: u32) -> Timestamp {
    Timestamp(now.0.saturating_add(i64::from(seconds) * 1_000_000))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_grants_a_scope_that_they_lack() {
        // In a grant, neither `all` nor `all:read` includes `archive:read`.
        let may_grant = |own: &[&str], wanted: &str| {
            let scopes = own.iter().map(|scope| (*scope).to_owned()).collect();
            let caller = Grant {
                scopes,
                hosts: Vec::new(),
            }
            .caller(Identity::SystemUser);
            Grant::new(&caller, vec![wanted.to_owned()], &[], &Config::default()).is_ok()
        };
        assert!(
            may_grant(&["all"], "all")
                && may_grant(&["all"], "all:read")
                && may_grant(&["all"], "rooms:write")
        );
        assert!(may_grant(&["all:read"], "rooms:read") && !may_grant(&["all:read"], "rooms:write"));
        assert!(!may_grant(&["all:read"], "all") && !may_grant(&["rooms:read"], "all:read"));
        assert!(
            !may_grant(&["all", "all:read"], "archive:read")
                && may_grant(&["archive:read"], "archive:read")
        );
        assert!(!may_grant(&["all"], "rooms") && !may_grant(&["all"], ""));
    }
}

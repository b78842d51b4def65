//! Protects the accounts that administer the whole server or another host. Each belongs to a host, and that host's administrators
//! must not be able to gain more rights through it.

use std::cell::LazyCell;

use eider_config::Config;
use eider_net::access::Rules;
use eider_xmpp::jid::{BareJid, Jid};
use serde_json::Value;

use crate::grant::own_account;
use crate::operations::{ALL_SCOPES, ARCHIVE_SCOPE, Caller, Limit, Request};
use crate::protocol::{Failure, FailureKind};

/// The operations on accounts that give nobody a way to log in. A host's administrators may run them even on an account that
/// administers another host.
const WITHOUT_ACCESS: &[&str] = &[
    "client-revoke",
    "contact-policy-set",
    "profile-set",
    "push-test",
    "user-clear-history",
    "user-erase",
    "user-remove",
    "user-revoke-tokens",
    "user-set",
];

/// Refuses a request through which the caller would gain the rights of another administrator.
pub(crate) fn protect(caller: &Caller, request: &Request, config: &Config) -> Result<(), Failure> {
    protect_server_admins(caller, request, config)?;
    protect_host_admins(caller, request, config)
}

/// Refuses a request that would create or change a server administrator's account, act in its name or read its messages, unless
/// the caller has the same rights.
fn protect_server_admins(
    caller: &Caller,
    request: &Request,
    config: &Config,
) -> Result<(), Failure> {
    let protected = &config.admin.accounts;
    if protected.is_empty() || (caller.hosts == Limit::All && caller.has_scope(ALL_SCOPES)) {
        return Ok(());
    }
    let targets = targets(request, config);
    let mut targets = targets.iter().filter_map(|target| Jid::parse(target).ok());
    match targets.find(|jid| protected.iter().any(|account| account == jid.bare_str())) {
        Some(jid) => Err(refusal(jid.bare_str())),
        None => Ok(()),
    }
}

/// Refuses a request that would let the caller log in to an account that administers a host which the caller does not.
fn protect_host_admins(caller: &Caller, request: &Request, config: &Config) -> Result<(), Failure> {
    if caller.hosts == Limit::All {
        return Ok(());
    }
    let rules = LazyCell::new(|| Rules::new(config));
    // An ad-hoc command or a console session can be limited to fewer hosts than its account administers, so the account's hosts
    // count too. `false` leaves out rights that only an account source grants.
    let own = own_account(caller);
    let is_own = |host: &str| {
        caller.hosts.allows(host)
            || own
                .as_ref()
                .is_some_and(|own| rules.administers(own, Some(host), false))
    };
    for account in logins(request, config) {
        // The other hosts that the account administers. `None` stands for the whole server.
        let elsewhere = rules.administered_elsewhere(&account);
        if !elsewhere.into_iter().all(|host| host.is_some_and(is_own)) {
            let what = format!(
                "{account} has rights on another host, so this requires the rights for that host too"
            );
            return Err(
                Failure::new(FailureKind::Forbidden, what).hint("ask the server's operator")
            );
        }
    }
    Ok(())
}

/// The accounts to which a request can give a way to log in.
fn logins(request: &Request, config: &Config) -> Vec<BareJid> {
    let declaration = request.declaration();
    let arguments = || request.0.arguments().unwrap_or_default();
    if declaration.name == "invitation-create" {
        return Vec::from_iter(invitee(&arguments(), config));
    }
    if declaration.area != "accounts"
        || !declaration.changes
        || WITHOUT_ACCESS.contains(&declaration.name)
        || (declaration.name == "user-enable" && arguments()["enabled"] == false)
    {
        return Vec::new();
    }
    let addresses = request.0.addresses().into_iter();
    addresses
        .filter_map(|address| BareJid::parse(address).ok())
        .collect()
}

/// The address of the account that `invitation-create` is for, or its host if the invitee chooses the name.
fn invitee(arguments: &Value, config: &Config) -> Option<BareJid> {
    let from = arguments["from"].as_str();
    let inviter = from.and_then(|from| from.rsplit('@').next());
    let first = config.hosts.first().map(|host| host.name.as_str());
    let host = arguments["host"].as_str().or(inviter).or(first)?;
    BareJid::new(arguments["name"].as_str(), host).ok()
}

fn refusal(account: &str) -> Failure {
    let what = format!(
        "{account} administers the whole server, so this requires the scope all for all hosts"
    );
    Failure::new(FailureKind::Forbidden, what).hint("ask the server's operator")
}

/// The addresses over which a request gives control.
fn targets(request: &Request, config: &Config) -> Vec<String> {
    let declaration = request.declaration();
    if !declaration.changes && declaration.scope() != ARCHIVE_SCOPE {
        return Vec::new();
    }
    let arguments = request.0.arguments().unwrap_or_default();
    let mut targets = Vec::from_iter(arguments["from"].as_str().map(str::to_owned));
    // Anybody may send a message to a protected account, or add it to a room or a group, so those addresses do not count.
    if declaration.name != "message-send" && !matches!(declaration.area, "rooms" | "groups") {
        targets.extend(request.0.addresses().into_iter().map(str::to_owned));
    }
    match declaration.name {
        "invitation-create" => {
            let invitee = invitee(&arguments, config);
            targets.extend(invitee.map(|jid| jid.as_str().to_owned()));
        }
        // A host stands for all its accounts.
        "user-rebind" => {
            let is_on_host =
                |account: &&String| account.rsplit('@').next() == arguments["target"].as_str();
            targets.extend(arguments["target"].as_str().map(str::to_owned));
            targets.extend(config.admin.accounts.iter().filter(is_on_host).cloned());
        }
        _ => {}
    }
    targets
}

//! Protects the accounts in `admin.accounts`, which administer the whole server. Each belongs to a host, and that host's
//! administrators must not be able to take over the server through it.

use eider_config::Config;
use eider_xmpp::jid::{BareJid, Jid};

use crate::operations::{ALL_SCOPES, ARCHIVE_SCOPE, Caller, Limit, Request};
use crate::protocol::{Failure, FailureKind};

/// Refuses a request that would create or change a server administrator's account, act in its name or read its messages, unless
/// the caller has the same rights.
pub(crate) fn protect(caller: &Caller, request: &Request, config: &Config) -> Result<(), Failure> {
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
    if !matches!(declaration.area, "messages" | "rooms" | "groups") {
        targets.extend(request.0.addresses().into_iter().map(str::to_owned));
    }
    match declaration.name {
        "invitation-create" => {
            let inviter = arguments["from"]
                .as_str()
                .and_then(|from| from.rsplit('@').next());
            let first = config.hosts.first().map(|host| host.name.as_str());
            let host = arguments["host"]
                .as_str()
                .or(inviter)
                .or(first)
                .unwrap_or_default();
            let invitee = BareJid::new(arguments["name"].as_str(), host).ok();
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

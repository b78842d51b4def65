//! Prints the startup message: the listeners, the data directory, and the next step.

use std::io::{IsTerminal, Write};
use std::time::Duration;

use eider_config::Config;
use eider_core::account::changes::{Account, Mark};
use eider_core::account::invitations::{FIRST_LINK_CREATOR, Kind, NewInvitation};
use eider_xmpp::jid::BareJid;

use super::core::Core;

/// How long the link for the first account is valid. Every start prints a new one until there is an account.
const FIRST_LINK_VALID_FOR: Duration = Duration::from_secs(3_600);

/// A slow database must not delay the start.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Prints the message. `core` is `None` if the server is already stopping.
pub(crate) async fn announce(
    config: &Config,
    listeners: &[String],
    program: &str,
    core: Option<Core>,
) {
    let names: Vec<_> = config.hosts.iter().map(|h| h.name.as_str()).collect();
    let version = env!("CARGO_PKG_VERSION");
    let mut text = format!("eider {version} serves {}\n", names.join(", "));
    for line in listeners {
        text += &format!("  listening  {line}\n");
    }
    let data = std::path::absolute(&config.data_directory);
    let data = data.unwrap_or_else(|_| config.data_directory.clone());
    text += &format!("  data       {}\n", data.display());
    let authority = eider_tls::authority_file(&data);
    if authority.exists() {
        text += &format!(
            "  trust      {} (certificate authority, for your client)\n",
            authority.display()
        );
    }
    let host = names.first().copied().unwrap_or("localhost");
    let add = format!("in another terminal: {program} user add anna@{host}");
    let core = without_accounts(core).await;
    let has_source = config
        .host(host)
        .is_some_and(|host| host.source.kind.is_some());
    if let Some(core) = core.filter(|_| config.first_account.address.is_none() && !has_source) {
        text += &match first_link(config, core).await {
            Some(link) => format!("Create the first account within an hour: {link}\nOr, {add}\n"),
            None => format!("Next, {add}\n"),
        };
    } else {
        text += &format!("Next, in another terminal: {program} status\n");
    }
    if !config.listeners.web.is_empty() {
        let address = config.web_authority(host);
        text += &format!("Then chat in a browser: https://{address}/chat\n");
    }
    if config.listeners.http.enabled {
        text += &format!("Administer it in a browser: {program} console\n");
    }
    // Standard output may be closed.
    let _ = std::io::stdout().write_all(text.as_bytes());
}

/// Returns the core if the database has no account yet.
async fn without_accounts(core: Option<Core>) -> Option<Core> {
    let core = core?;
    let storage = core.parts.storage.clone();
    let accounts = storage.account_ids(eider_storage::AccountId(0), 1);
    let accounts = tokio::time::timeout(QUERY_TIMEOUT, accounts).await.ok()?;
    accounts.ok()?.is_empty().then_some(core)
}

/// Creates an invitation for the first account. Only a terminal gets one, because other people may be able to read a log.
async fn first_link(config: &Config, core: Core) -> Option<String> {
    if !std::io::stdout().is_terminal() {
        return None;
    }
    let host = config.hosts.first()?;
    // If the host has an administrator, the invitation fixes that name, because invitees cannot choose such a name themselves.
    let mut admins = host
        .admins
        .iter()
        .filter_map(|admin| BareJid::parse(admin).ok());
    let admin = admins.find(|admin| admin.domain() == host.name);
    if let Some(admin) = &admin {
        // Release the name if it is reserved. The operator may have removed the only account to start again.
        let account = Account::of(admin);
        Mark::Held(&account)
            .clear(&*core.parts.storage)
            .await
            .ok()?;
    }
    // An account that is created with a link from `FIRST_LINK_CREATOR` gets a stored right to invite others. If the host has
    // administrators, another creator is used, because their right must end when they are removed from the configuration.
    let creator = if host.admins.is_empty() {
        FIRST_LINK_CREATOR
    } else {
        "system user"
    };
    let new = NewInvitation {
        kind: Kind::Account,
        host: &host.name,
        name: admin.as_ref().and_then(BareJid::localpart),
        inviter: None,
        creator: eider_storage::Creator::named(creator),
        valid_for: Some(FIRST_LINK_VALID_FOR),
    };
    let created = core.extensions.invitations.create(new).await;
    let created =
        created.inspect_err(|error| tracing::info!("no link for the first account: {error}"));
    created
        .ok()
        .map(|created| created.link.unwrap_or(created.uri))
}

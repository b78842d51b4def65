//! Lists and revokes the clients of an account, for `eider client`.

use eider_storage::Timestamp;
use eider_xmpp::jid::BareJid;
use serde::{Deserialize, Serialize};

use super::accounts::{self, date};
use super::commands::{Commands, Live};
use super::protocol::{Failure, FailureKind};
use crate::account::clients::{Client, Clients};

/// One client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ClientInfo {
    /// The id for `eider client revoke`.
    pub id: String,
    /// The name of its software, as it reports it.
    pub software: Option<String>,
    /// The name of its device, as it reports it.
    pub device: Option<String>,
    /// The resource that it bound last.
    pub resource: Option<String>,
    /// When it first logged in: `2026-03-01T12:00:00Z`.
    pub first_seen: String,
    /// When it was last used.
    pub last_seen: String,
    /// Whether it has a session, which may be waiting to be resumed.
    pub connected: bool,
    /// Whether it has a valid FAST token.
    pub token: bool,
    /// Whether the entry is a device password, whose name is in `device`.
    #[serde(default)]
    pub device_password: bool,
}

/// Lists the clients of an account, or revokes one and returns only that.
///
/// # Errors
/// If there is no such account or client, or the database or the account's home fails.
pub async fn answer(
    commands: &Commands,
    live: &Live,
    account: &str,
    revoke: Option<String>,
) -> Result<Vec<ClientInfo>, Failure> {
    let account = accounts::named(account, &commands.config.get())?;
    accounts::show(&*commands.storage, &account).await?;
    let jid = BareJid::parse(&account.jid())
        .map_err(|error| Failure::new(FailureKind::Usage, error.to_string()))?;
    let clients = Clients::new(&live.accounts);
    let Some(id) = revoke else {
        return Ok(clients.list(&jid).await?.into_iter().map(info).collect());
    };
    let revoked = clients.revoke(&jid, &id).await?.ok_or_else(|| {
        Failure::new(FailureKind::NotFound, format!("{jid} has no client {id}"))
            .hint(format!("eider client list {jid}"))
    })?;
    Ok(vec![info(revoked)])
}

fn info(client: Client) -> ClientInfo {
    ClientInfo {
        id: client.id,
        software: client.software,
        device: client.device,
        resource: client.resource,
        first_seen: date(Timestamp(client.first_seen)),
        last_seen: date(Timestamp(client.last_seen)),
        connected: client.connected,
        token: client.has_token,
        device_password: client.is_password,
    }
}

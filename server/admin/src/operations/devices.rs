//! Operations on an account's clients and their push notifications.

use eider_config::Feature;
use eider_core::account::clients::{Client, Clients};
use eider_core::push::DeviceTestResult;
use eider_storage::Timestamp;
use eider_xmpp::jid::BareJid;
use serde::{Deserialize, Serialize};

use super::{Context, Declaration, Entry, Operation, Paging, Placement};
use crate::accounts::date;
use crate::commands::{Commands, RunningServer};
use crate::paging::slice;
use crate::protocol::{Count, Failure, FailureKind};
use crate::{accounts, acting};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<ClientList>(),
    Entry::of::<ClientRevoke>(),
    Entry::of::<UserRevokeTokens>(),
    Entry::of::<PushSendTest>(),
];

inputs! {
    /// Lists the clients of an account.
    pub struct ClientList {
        /// The account's bare JID.
        pub account: String,
        /// Continues after this id, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list; by default, all.
        pub limit: Option<u32>,
    }

    /// Revokes a client, and returns it as the only item of a list.
    pub struct ClientRevoke {
        /// The account's bare JID.
        pub account: String,
        /// The client's id.
        pub revoke: String,
    }

    /// Revokes the JWTs that have been issued for a user, and returns the number of sessions closed.
    pub struct UserRevokeTokens {
        /// The account's bare JID. The account need not exist yet.
        pub account: String,
    }

    /// Sends a test notification to each device of an account.
    pub struct PushSendTest {
        /// The account's bare JID.
        pub account: String,
    }
}

impl Operation for ClientList {
    type Output = Vec<ClientInfo>;
    const DECLARATION: Declaration = Declaration::reads("accounts", "client-list")
        .tagged("client")
        .paged(Paging::By("id"));
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let all = list_or_revoke(&context.commands, context.live()?, &self.account, None).await?;
        Ok(slice(all, self.after.as_deref(), self.limit, |one| &one.id))
    }
}

impl Operation for ClientRevoke {
    type Output = Vec<ClientInfo>;
    const DECLARATION: Declaration = Declaration::changes("accounts", "client-revoke")
        .tagged_with("client", "revoke")
        .title("Log out device")
        .success("The device was logged out.")
        .warning("A browser deletes its messages and encryption keys. If the device is lost, also change the password.");
    concerns!(account);
    audit!(account, revoke);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (live, id) = (context.live()?, Some(self.revoke));
        list_or_revoke(&context.commands, live, &self.account, id).await
    }
}

impl Operation for UserRevokeTokens {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("accounts", "user-revoke-tokens")
        .on(Placement::Home)
        .title("Revoke tokens")
        .success("The tokens were revoked.")
        .warning("All devices of the user are disconnected, and need a new JWT to log in again.");
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        let host = context.config.host(&account.host);
        if !host.is_some_and(|host| host.needs_jwt(&account.localpart)) {
            let what = format!("{} does not log in with a JWT", account.jid());
            let hint = format!("eider client list {}", account.jid());
            return Err(Failure::new(FailureKind::Failed, what).hint(hint));
        }
        let accounts = &context.live()?.accounts;
        let jid = acting::address(&account.jid())?.bare();
        let closed = accounts.revoke_tokens(&jid).await?;
        tracing::info!(account = %jid, "tokens revoked by command");
        Ok(Count {
            count: closed as u64,
        })
    }
}

impl Operation for PushSendTest {
    type Output = Vec<PushTest>;
    const DECLARATION: Declaration = Declaration::changes("accounts", "push-test")
        .tagged("push")
        .title("Test push notifications");
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        test_push(&context.commands, context.live()?, &self.account).await
    }
}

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
async fn list_or_revoke(
    commands: &Commands,
    live: &RunningServer,
    account: &str,
    revoke: Option<String>,
) -> Result<Vec<ClientInfo>, Failure> {
    let account = accounts::named(account, &commands.config.get())?;
    // Fails if the account does not exist.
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

/// A registered device, and what its app server answered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PushTest {
    /// The resource that registered the device.
    pub resource: String,
    /// The address of the app server, or the name of the push service.
    pub app_server: String,
    /// When the device was registered: `2026-03-01T12:00:00Z`.
    pub registered: String,
    /// Whether its notifications are encrypted.
    pub encrypted: bool,
    /// `accepted`, `refused` or `failed`.
    pub outcome: String,
    /// The stanza error, unless the notification was accepted.
    pub error: Option<String>,
}

/// Sends a notification to each device of an account.
async fn test_push(
    commands: &Commands,
    live: &RunningServer,
    account: &str,
) -> Result<Vec<PushTest>, Failure> {
    let config = commands.config.get();
    let account = accounts::named(account, &config)?;
    // Fails if the account does not exist.
    accounts::show(&*commands.storage, &account).await?;
    if !(config.host(&account.host)).is_some_and(|host| host.has(Feature::Push)) {
        let what = format!("push notifications are disabled for {}", account.host);
        let hint = "remove \"push\" from the host's features_off, and run eider reload";
        return Err(Failure::new(FailureKind::Failed, what).hint(hint));
    }
    let jid = BareJid::parse(&account.jid());
    let jid = jid.map_err(|error| Failure::new(FailureKind::Usage, error.to_string()))?;
    let tested = live.accounts.push().test(&jid).await?;
    Ok(tested.into_iter().map(describe).collect())
}

fn describe(tested: DeviceTestResult) -> PushTest {
    PushTest {
        resource: tested.resource,
        app_server: tested.app_server,
        registered: date(tested.enabled_at),
        encrypted: tested.is_encrypted,
        outcome: tested.outcome.name().to_owned(),
        error: tested.outcome.error().map(ToString::to_string),
    }
}

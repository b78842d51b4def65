//! Lists and revokes the clients of an account, for XEP-0494, `eider client` and the account page.
//!
//! The list merges four sources: the stored records of clients that have logged in with SASL2, other sessions, other push
//! registrations, and device passwords. The first three are matched by resource.

mod device_passwords;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use eider_base::tasks::run_to_completion;
use eider_net::stream::{Kick, has_token};
use eider_storage::{
    AccountId, Cause, ClientLogout, ClientRecord, Error, LoginRecord, Storage, Timestamp,
};
use eider_xmpp::jid::BareJid;
use futures_util::future::BoxFuture;

pub use self::device_passwords::DEVICE_PASSWORDS_MAX;
pub(super) use self::device_passwords::forget_device_passwords;
use crate::account::changes::{self, AccountChanges};
use crate::peers::messages;
pub use crate::peers::payload::Client;
use crate::sessions::SessionHandle;
use crate::sessions::resumable::jid_digest;

/// Whether two resources belong to one client. The tabs of a browser share a token, and their resources differ only after `#tab`.
pub fn is_same_client(one: &str, other: &str) -> bool {
    one.split("#tab").next() == other.split("#tab").next()
}

/// Whether a session belongs to the client that has this resource.
pub fn is_session_of(session: &SessionHandle, resource: &str) -> bool {
    let own = session.full.resource();
    own.is_some_and(|own| is_same_client(own, resource))
}

/// The name that `/chat` reports as its software.
const WEB_CHAT: &str = "Web chat";
/// The start of each resource that the client library binds.
pub(crate) const LIBRARY_RESOURCE: &str = "eider-";

impl Client {
    /// Whether it may have saved the account's own password. `/chat` keeps only a token.
    pub fn may_have_password(&self) -> bool {
        self.password_id.is_none()
            && !self.is_password
            && self.software.as_deref() != Some(WEB_CHAT)
    }

    /// Whether the account's password is refused for it after a logout. The client library is exempt, because it saves no
    /// password, so one that it sends was typed again.
    pub fn is_kept_out(&self) -> bool {
        let resource = self.resource.as_deref().unwrap_or_default();
        self.has_record && self.may_have_password() && !resource.starts_with(LIBRARY_RESOURCE)
    }
}

/// Remembers a client's logout for its next login, and deletes its record. Returns the resource that it bound last.
async fn log_out(
    storage: &dyn Storage,
    account: AccountId,
    client: ClientRecord,
    refuses_password: bool,
) -> Result<Option<String>, Error> {
    let logout = ClientLogout {
        account,
        client,
        at: eider_base::clock::timestamp(),
        refuses_password,
    };
    // The deletion comes last, so that the client is still listed after a failure, and the request can be repeated. A device is
    // told to delete its data only once its record is gone.
    storage.client_logout_add(&logout).await?;
    storage
        .client_remove(account, &logout.client.id, Cause::Request)
        .await
}

/// Logs out the stored clients of an account that is about to be erased, so that they delete their data. If no account has the
/// name, they are the clients of the last one that was removed.
///
/// # Errors
/// If the database fails.
pub async fn log_out_for_erasure(
    storage: &dyn Storage,
    account: &changes::Account,
) -> Result<(), Error> {
    let id = storage
        .account_id(&account.host, &account.localpart)
        .await?;
    let name_hash = account.name_hash(storage).await?;
    let now = eider_base::clock::timestamp();
    storage.client_logouts_activate(&name_hash, id, now).await?;
    let Some(id) = id else {
        return Ok(());
    };
    for client in storage.client_list(id).await? {
        // The record outlasts the account, and is of use only to a client that can prove a token.
        if client.token_expiry.is_some() {
            log_out(storage, id, client, false).await?;
        }
    }
    Ok(())
}

/// Lists and revokes clients. On any cluster member, it forwards the request to the account's home.
#[derive(Clone)]
pub struct Clients(AccountChanges);

impl Clients {
    pub fn new(changes: &AccountChanges) -> Clients {
        Clients(changes.clone())
    }

    /// An account's clients and device passwords, the most recently used first.
    ///
    /// # Errors
    /// If the database or the account's home fails.
    pub async fn list(&self, account: &BareJid) -> Result<Vec<Client>, Error> {
        self.ask(account, None).await
    }

    /// Ends a client's token, push registrations and session. Returns the client as it was, or `None` if there is no such client.
    ///
    /// # Errors
    /// If the database or the account's home fails.
    pub async fn revoke(&self, account: &BareJid, id: &str) -> Result<Option<Client>, Error> {
        Ok(self.ask(account, Some(id.to_owned())).await?.pop())
    }

    async fn ask(&self, account: &BareJid, revoke: Option<String>) -> Result<Vec<Client>, Error> {
        let (peers, account) = (&self.0.sessions.peers, account.clone());
        let Some(slot) = peers.remote_slot(&account.to_jid()) else {
            return self.at_home(account, revoke).await;
        };
        let reply = peers
            .ask(slot, &messages::Clients { account, revoke })
            .get()
            .await;
        reply.ok_or_else(changes::no_answer)
    }

    /// Lists the clients of an account whose home is this member, or revokes one and lists only that.
    ///
    /// # Errors
    /// If the database fails.
    pub fn at_home(
        &self,
        account: BareJid,
        revoke: Option<String>,
    ) -> BoxFuture<'_, Result<Vec<Client>, Error>> {
        Box::pin(async move {
            let localpart = account.localpart().unwrap_or_default();
            let Some(login) = self
                .0
                .storage
                .account_login(account.domain(), localpart)
                .await?
            else {
                return Ok(Vec::new());
            };
            let mut clients = self.of(&account, &login).await?;
            let Some(id) = revoke else {
                return Ok(clients);
            };
            clients.retain(|client| client.id == id);
            if let Some(client) = clients.first().cloned() {
                let this = self.clone();
                // This must run to completion, because the revoked client may be the one that made the request.
                run_to_completion(async move { this.end(&account, &login, client).await }).await?;
            }
            Ok(clients)
        })
    }

    async fn of(&self, account: &BareJid, login: &LoginRecord) -> Result<Vec<Client>, Error> {
        let records = self.0.storage.client_list(login.id).await?;
        let (mut sessions, now) = (
            self.0.sessions.of(account.as_str()),
            eider_base::clock::timestamp(),
        );
        let config = self.0.presence.config.borrow().clone();
        let accepts_tokens = config.login.sasl2 && config.login.tokens;
        let mut clients = Vec::new();
        for record in records {
            let session = sessions
                .extract_if(.., |session| is_session_of(session, &record.resource))
                .max_by_key(|session| last_used(session, now));
            // The fingerprint of a client that has used a device password is that password's id.
            let mut passwords = login.device_passwords.iter().map(|password| password.id);
            let password_id = passwords.find(|id| *id == record.keys_fingerprint);
            let has_token = accepts_tokens && has_token(&record, login, now);
            clients.push(Client {
                password_id,
                ..client_from_record(has_token, record, session, now)
            });
        }
        clients.extend(
            sessions
                .iter()
                .map(|session| client_from_session(session, now)),
        );
        for (resource, enabled_at, password_id) in self.0.push().resources(account).await? {
            let mut listed = clients
                .iter()
                .filter_map(|client| client.resource.as_deref());
            if !listed.any(|own| is_same_client(own, &resource)) {
                clients.push(Client {
                    password_id,
                    ..client_from_push_registration(account, resource, enabled_at)
                });
            }
        }
        clients.extend(self.passwords(account, login));
        clients.sort_by_key(|client| std::cmp::Reverse(client.last_seen));
        Ok(clients)
    }

    /// Revokes a client: deletes its record and device password, closes its session, and removes its keys and push registrations.
    async fn end(
        &self,
        account: &BareJid,
        login: &LoginRecord,
        client: Client,
    ) -> Result<(), Error> {
        if let Some(id) = client.password_id.filter(|_| client.is_password) {
            return self.revoke_password(account, login, id).await;
        }
        let (sessions, storage) = (&self.0.sessions, &*self.0.storage);
        let removed = match storage.client_get(login.id, &client.id).await? {
            Some(record) => log_out(storage, login.id, record, client.is_kept_out()).await,
            None => Ok(None),
        };
        // Logins in progress have no session to close yet. This makes them check the account again when they bind.
        sessions.revocations.note();
        // The client may have bound another resource since it was listed.
        let resources = [removed?, client.resource];
        // Its device password goes before its session, or it would log in again with that.
        if let Some(id) = client.password_id {
            self.end_password(account, login, id, Vec::new()).await?;
        }
        let mut handles = sessions.of(account.as_str());
        handles.retain(|handle| {
            resources
                .iter()
                .flatten()
                .any(|resource| is_session_of(handle, resource))
        });
        changes::end(&handles, Kick::ClientRevoked).await;
        self.0.presence.client_revoked(account, &client.id).await;
        // This comes last, so that the session cannot register again. After a failure the device is still listed.
        for (registered, ..) in self.0.push().resources(account).await? {
            if resources
                .iter()
                .flatten()
                .any(|own| is_same_client(own, &registered))
            {
                self.0.push().remove_resource(account, &registered).await?;
            }
        }
        tracing::info!(%account, client = client.id, "client revoked");
        Ok(())
    }
}

/// A client that has logged in with SASL2.
fn client_from_record(
    has_token: bool,
    record: ClientRecord,
    session: Option<Arc<SessionHandle>>,
    now: Timestamp,
) -> Client {
    let non_empty = |text: String| Some(text).filter(|text| !text.is_empty());
    Client {
        id: record.id,
        software: non_empty(record.software),
        device: non_empty(record.device),
        resource: non_empty(record.resource),
        first_seen: record.first_seen.0,
        last_seen: session
            .as_ref()
            .map_or(record.last_seen.0, |session| last_used(session, now)),
        connected: session.is_some(),
        has_token,
        is_password: false,
        password_id: None,
        has_record: true,
    }
}

/// A client that is known only by its session.
fn client_from_session(session: &SessionHandle, now: Timestamp) -> Client {
    Client {
        id: format!("{:016x}", jid_digest(session.full.as_str())),
        software: None,
        device: None,
        resource: session.full.resource().map(str::to_owned),
        first_seen: Timestamp::from_system(session.since).0,
        last_seen: last_used(session, now),
        connected: true,
        has_token: false,
        is_password: false,
        password_id: session.device_password(),
        has_record: false,
    }
}

/// A client that is known only by its push registration. It has the same id as while it had a session.
fn client_from_push_registration(
    account: &BareJid,
    resource: String,
    enabled_at: Timestamp,
) -> Client {
    Client {
        id: format!("{:016x}", jid_digest(&format!("{account}/{resource}"))),
        software: None,
        device: None,
        resource: Some(resource),
        first_seen: enabled_at.0,
        last_seen: enabled_at.0,
        connected: false,
        has_token: false,
        is_password: false,
        password_id: None,
        has_record: false,
    }
}

/// The time at which a session was disconnected, in microseconds, or `now` if it is connected.
fn last_used(session: &SessionHandle, now: Timestamp) -> i64 {
    match session.about.waits_since.load(Ordering::Relaxed) {
        0 => now.0,
        seconds => seconds.cast_signed() * 1_000_000,
    }
}

//! Lists and revokes the clients of an account, for XEP-0494, `eider client` and the account page.
//!
//! The list merges four sources: the stored records of clients that have logged in with SASL2, other sessions, other push
//! registrations, and device passwords. The first three are matched by resource.

mod device_passwords;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use eider_base::tasks::run_to_completion;
use eider_net::stream::{Kick, has_token};
use eider_storage::{Cause, ClientRecord, Error, LoginRecord, Timestamp};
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
            clients.push(client_from_record(
                accepts_tokens && has_token(&record, login, now),
                record,
                session,
                now,
            ));
        }
        clients.extend(
            sessions
                .iter()
                .map(|session| client_from_session(session, now)),
        );
        for (resource, enabled_at) in self.0.push().resources(account).await? {
            let mut listed = clients
                .iter()
                .filter_map(|client| client.resource.as_deref());
            if !listed.any(|own| is_same_client(own, &resource)) {
                clients.push(client_from_push_registration(account, resource, enabled_at));
            }
        }
        clients.extend(self.passwords(account, login));
        clients.sort_by_key(|client| std::cmp::Reverse(client.last_seen));
        Ok(clients)
    }

    /// Revokes a client: deletes its record or device password, closes its session, and removes its keys and push registrations.
    async fn end(
        &self,
        account: &BareJid,
        login: &LoginRecord,
        client: Client,
    ) -> Result<(), Error> {
        if client.is_password {
            return self.end_password(account, login, &client.id).await;
        }
        let sessions = &self.0.sessions;
        let removed = self
            .0
            .storage
            .client_remove(login.id, &client.id, Cause::Request)
            .await;
        // Logins in progress have no session to close yet. This makes them check the account again when they bind.
        sessions.revocations.note();
        // The client may have bound another resource since it was listed.
        let resources = [removed?, client.resource];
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
        for (registered, _) in self.0.push().resources(account).await? {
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
    }
}

/// The time at which a session was disconnected, in microseconds, or `now` if it is connected.
fn last_used(session: &SessionHandle, now: Timestamp) -> i64 {
    match session.about.waits_since.load(Ordering::Relaxed) {
        0 => now.0,
        seconds => seconds.cast_signed() * 1_000_000,
    }
}

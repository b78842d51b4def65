//! Console sessions. A session is an encrypted cookie that every member can read, so it needs no database.
//!
//! Each request also asks the database whether the session has ended, for example by a logout or a new password. While the
//! database is unavailable, a member refuses only the sessions whose end it has seen.
//!
//! A `Grant` is the rights of a session: its scopes, and the hosts for which they apply.

use std::collections::HashMap;
use std::time::Duration;

use aws_lc_rs::rand::SystemRandom;
use axum::http::{HeaderMap, header};
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use eider_admin::grant::{Grant, hash, later};
use eider_admin::operations::{ALL_SCOPES, Caller, Identity};
use eider_admin::protocol::Failure;
use eider_base::lifecycle::Readiness;
use eider_base::{clock, random, retry, tasks};
use eider_config::Config;
use eider_core::account::changes::{Account, Mark};
use eider_core::account::sourced::admins;
use eider_net::access::Subject;
use eider_net::access::grants::{covers, token_problem};
use eider_net::stream::{StreamParts, WebLogin, WebRefusal, is_same_password};
use eider_storage::Timestamp;
use eider_tls::{KeyRing, Seal};
use eider_xmpp::jid::BareJid;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::{Internal, Peer, check_address, unauthenticated};

const PURPOSE: &str = "eider console session";
/// The maximum number of ended sessions that are remembered in memory.
const ENDED_MAX: usize = 10_000;
/// Completes "cannot …" in the log.
const RECORD_END: &str = "record the end of a console session";
/// How long a request waits for the database while the server is degraded.
const DEGRADED_TIMEOUT: Duration = Duration::from_millis(500);

/// How a session was authenticated. All members must be able to read this and [`Ticket`], so new fields need a default.
#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Basis {
    /// With a one-time link. `token` is the id of the API token that created the link, if one did.
    Link {
        grant: Grant,
        token: Option<String>,
        /// When the link was created, in microseconds.
        #[serde(default)]
        since: i64,
    },
    /// With the password that has this fingerprint. The account's hosts are determined at each request.
    Account {
        account: BareJid,
        fingerprint: i64,
        /// The account's id, which distinguishes it from a later account of the same name, even if neither has a stored password.
        #[serde(default)]
        id: Option<i64>,
        /// The time of the login, in microseconds.
        #[serde(default)]
        since: i64,
    },
}

/// The content of the cookie.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Ticket {
    pub id: String,
    /// In microseconds.
    expires: i64,
    basis: Basis,
    /// The digest of the `UrlKey` without which a browser's cookie opens no page.
    #[serde(default)]
    pub url_key: Option<String>,
}

impl Ticket {
    pub(super) fn new(basis: Basis, config: &Config, now: Timestamp) -> Self {
        let id = random::localpart(&SystemRandom::new())[..16].to_owned();
        let expires = later(now, config.admin.session_hours * 3_600).0;
        Self {
            id,
            expires,
            basis,
            url_key: None,
        }
    }
}

/// Reads and writes the cookie.
pub(super) struct Sessions {
    seal: Seal,
    /// The cookie's name differs between servers, so that two tunnels on one browser's `127.0.0.1` do not log each other out.
    cookie_name: String,
    /// The expiry of each session that is known to have ended.
    ended: Mutex<HashMap<String, i64>>,
}

impl Sessions {
    /// `secrets` must not be in the database, so that a backup logs nobody in.
    pub(super) fn new(config: &Config, secrets: &KeyRing) -> Self {
        let seal = Seal::of(secrets, PURPOSE);
        let server = hash(config.hosts.first().map_or("", |host| host.name.as_str()));
        let cookie_name = format!("eider_console_{}", &server[..8]);
        Self {
            seal,
            cookie_name,
            ended: Mutex::default(),
        }
    }

    /// The `Set-Cookie` header that starts a session, or that deletes the cookie if there is no ticket.
    pub(super) fn cookie(&self, ticket: Option<&Ticket>, is_secure: bool) -> String {
        let value = ticket.map_or_else(|| "; Max-Age=0".to_owned(), |ticket| self.encrypt(ticket));
        let secure = if is_secure { "; Secure" } else { "" };
        format!(
            "{}={value}; Path=/console; HttpOnly; SameSite=Strict{secure}",
            self.cookie_name
        )
    }

    /// The value of a cookie with this content.
    pub(super) fn encrypt(&self, content: &impl Serialize) -> String {
        let json = serde_json::to_string(content).expect("texts and numbers");
        BASE64_URL_SAFE_NO_PAD.encode(self.seal.seal(&json))
    }

    /// The content of a request's session cookie.
    pub(super) fn ticket(&self, headers: &HeaderMap) -> Option<Ticket> {
        self.decrypt(headers, &self.cookie_name)
    }

    /// Decrypts a cookie. Two valid ones count as none, because a page on another port must have planted one.
    pub(super) fn decrypt<T: DeserializeOwned>(
        &self,
        headers: &HeaderMap,
        cookie_name: &str,
    ) -> Option<T> {
        let lines = headers.get_all(header::COOKIE).iter();
        let cookies = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
        let mut tickets = cookies.filter_map(|cookie| {
            let (name, value) = std::str::from_utf8(cookie).ok()?.trim().split_once('=')?;
            let value = (name == cookie_name).then_some(value)?;
            let json = self
                .seal
                .open(&BASE64_URL_SAFE_NO_PAD.decode(value).ok()?)?;
            serde_json::from_str::<T>(&json).ok()
        });
        tickets.next().filter(|_| tickets.next().is_none())
    }

    fn is_over(&self, ticket: &Ticket, now: Timestamp) -> bool {
        ticket.expires <= now.0 || self.ended.lock().contains_key(&ticket.id)
    }

    fn remember_end(&self, ticket: &Ticket, now: Timestamp) {
        let mut ended = self.ended.lock();
        ended.retain(|_, expires| *expires > now.0);
        if ended.len() < ENDED_MAX {
            ended.insert(ticket.id.clone(), ticket.expires);
        }
    }
}

impl Internal {
    /// The caller behind a session, with the rights that it has now.
    pub(super) async fn session_caller(
        &self,
        ticket: &Ticket,
        peer: Peer,
    ) -> Result<Caller, Failure> {
        let (parts, ended) = (self.parts()?, || unauthenticated("your session has ended"));
        if self.sessions.is_over(ticket, clock::timestamp()) {
            return Err(ended());
        }
        let (account, token, grant) = match &ticket.basis {
            Basis::Link { grant, token, .. } => {
                check_address(&parts, peer)?;
                (None, token.clone(), Some(grant.clone()))
            }
            Basis::Account { account, .. } => (
                Some(account.to_string()),
                None,
                grant_of(&parts, account, peer).await,
            ),
        };
        let is_degraded = matches!(*self.lifecycle.readiness().borrow(), Readiness::Degraded(_));
        let check = has_ended(&parts, ticket, peer);
        let is_ended = if is_degraded {
            timeout(DEGRADED_TIMEOUT, check).await.ok().flatten()
        } else {
            check.await
        };
        let Some(grant) = grant.filter(|_| is_ended != Some(true)) else {
            self.end_session(&parts, ticket).await;
            return Err(ended());
        };
        let session = ticket.id.clone();
        let mut caller = grant.caller(Identity::Console {
            account,
            session,
            token,
        });
        caller.peer = Some(peer.address.ip());
        Ok(caller)
    }

    /// Ends a session for good. The other members learn of that from the database, so a failed write is repeated in the background
    /// until the session expires.
    pub(super) async fn end_session(&self, parts: &StreamParts, ticket: &Ticket) {
        let now = clock::timestamp();
        self.sessions.remember_end(ticket, now);

        let storage = parts.storage.clone();
        let (id, expires) = (ticket.id.clone(), Timestamp(ticket.expires));
        // The browser may not wait for a database that hangs.
        tasks::run_to_completion(async move {
            let Err(error) = storage.logout_add(&id, expires, now).await else {
                return;
            };
            tracing::warn!(%error, "a console session has ended on this member, but the database has not recorded that yet");
            retry::in_background(RECORD_END, async move {
                loop {
                    let add = || storage.logout_add(&id, expires, now);
                    match retry::while_transient(add).await {
                        Err(error) if retry::should_retry(RECORD_END, &error) && clock::timestamp() < expires => {}
                        result => return result,
                    }
                }
            });
        })
        .await;
    }
}

/// The rights of an account in the console, or `None` if it administers no host that allows this.
pub(super) async fn grant_of(parts: &StreamParts, account: &BareJid, peer: Peer) -> Option<Grant> {
    if let Some(grant) = known_grant(parts, account, peer) {
        return Some(grant);
    }
    // Reload the administrators and try again, because the account source may have just made this account one.
    let config = parts.config.borrow().clone();
    admins::load(&*parts.storage, &config, &parts.policy).await;
    known_grant(parts, account, peer)
}

fn known_grant(parts: &StreamParts, account: &BareJid, peer: Peer) -> Option<Grant> {
    let subject = Subject {
        account: Some(account.as_str()),
        host: Some(account.domain()),
        address: Some(peer.address.ip()),
    };
    let config = parts.config.borrow().clone();
    if config
        .admin
        .accounts
        .iter()
        .any(|admin| admin == account.as_str())
    {
        return parts
            .policy
            .may_administer(account.domain(), &subject)
            .then(|| Grant {
                scopes: vec![ALL_SCOPES.to_owned()],
                hosts: Vec::new(),
            });
    }
    let hosts = config
        .hosts
        .iter()
        .filter(|host| host.console_login && parts.policy.may_administer(&host.name, &subject));
    let hosts: Vec<_> = hosts.map(|host| host.name.clone()).collect();
    // A grant without hosts would be for all of them.
    (!hosts.is_empty()).then(|| Grant {
        scopes: vec![ALL_SCOPES.to_owned()],
        hosts,
    })
}

/// Asks the database whether a session has ended. Returns `None` if it does not answer.
///
/// A `Mark` is the stored time at which a host was last erased or an account last disabled. It ends the sessions from before.
async fn has_ended(parts: &StreamParts, ticket: &Ticket, peer: Peer) -> Option<bool> {
    if parts.storage.logout_exists(&ticket.id).await.ok()? {
        return Some(true);
    }
    match &ticket.basis {
        Basis::Link {
            grant,
            token,
            since,
        } => {
            for host in &grant.hosts {
                if Mark::HostErased(host).get(&*parts.storage).await.ok()? > Some(Timestamp(*since))
                {
                    return Some(true);
                }
            }
            let Some(id) = token else { return Some(false) };
            let Some(token) = parts.storage.token_get(id).await.ok()? else {
                return Some(true);
            };
            if token.expires_at <= clock::timestamp()
                || !covers(&token, &grant.scopes, &grant.hosts)
            {
                return Some(true);
            }
            let config = parts.config.borrow().clone();
            let problem = token_problem(&*parts.storage, &config, &parts.policy, &token);
            Some(problem.await.ok()?.is_some())
        }
        Basis::Account {
            account,
            fingerprint,
            id,
            since,
        } => {
            let name = Account::of(account);
            if Mark::Disabled(&name).get(&*parts.storage).await.ok()? > Some(Timestamp(*since)) {
                return Some(true);
            }
            let login = WebLogin {
                parts,
                account,
                peer: peer.address,
            };
            match login.recheck().await {
                Ok(record) if id.is_some_and(|id| id != record.id.0) => Some(true),
                Ok(record) => Some(!is_same_password(&record, *fingerprint)),
                Err(WebRefusal::Unavailable(_)) => None,
                Err(_) => Some(true),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_needs_exactly_one_own_cookie_and_expires() {
        let config = Config::default();
        // By default, a session lasts 12 hours.
        let [ours, others] =
            [b"a", b"b"].map(|secret| Sessions::new(&config, &KeyRing::new(secret)));
        let basis = Basis::Link {
            grant: Grant::default(),
            token: None,
            since: 0,
        };
        let ticket = Ticket::new(basis, &config, Timestamp(0));
        let cookie = |sessions: &Sessions| {
            let line = sessions.cookie(Some(&ticket), false);
            line.split(';').next().unwrap().to_owned()
        };
        let is_read = |line: String| {
            let headers = HeaderMap::from_iter([(header::COOKIE, line.parse().unwrap())]);
            ours.ticket(&headers).is_some()
        };
        assert!(is_read(format!(
            "a=b; {}; {}",
            cookie(&others),
            cookie(&ours)
        )));
        assert!(!is_read(cookie(&others)));
        assert!(!is_read(format!("{}; {}", cookie(&ours), cookie(&ours))));
        assert!(!ours.is_over(&ticket, later(Timestamp(0), 12 * 3_600 - 1)));
        assert!(ours.is_over(&ticket, later(Timestamp(0), 12 * 3_600)));
    }
}

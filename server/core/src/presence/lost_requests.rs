//! Repeats the subscription requests that did not fit into their recipient's limit, or that a failed cluster member may have lost.
//!
//! The sender's roster records a request before the recipient's member gets it, and that member stores it before any client gets
//! it. Both steps can therefore be repeated from the database. A duplicate request is ignored (RFC 6121 §3.1.3).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use eider_base::slots::Slots;
use eider_base::{retry, tasks};
use eider_config::Config;
use eider_storage::{AccountId, Error, Timestamp};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::privacy::Traffic;
use eider_xmpp::stanza::Stanza;
use quick_cache::sync::Cache;

use super::subscriptions::subscription_stanza;
use super::{AccountData, Presence, send_as_copy};
use crate::account::reach::PrivacyList;
use crate::roster::subscription::Request;
use crate::sessions::SessionHandle;
use crate::sessions::federation::OutboundRoute as _;

/// A request that was stored this long before a takeover may not have reached the recipient's clients.
const UNDELIVERED_SECONDS: u64 = 60;
/// The least time between two logins that repeat the same request. The spam limits do not count a repetition, and a remote server
/// may show it to its user again.
const LOCAL_INTERVAL: Duration = Duration::from_secs(3_600);
const REMOTE_INTERVAL: Duration = Duration::from_secs(24 * 3_600);
const REPEATED_MAX: usize = 65_536;

pub(super) struct Repeated {
    /// When a login last repeated an account's request to a contact.
    at_login: Cache<(AccountId, BareJid), Instant>,
    /// Held while waiting requests are passed on, so that a series of answers passes each on only once.
    overflow_turn: tokio::sync::Mutex<()>,
}

impl Default for Repeated {
    fn default() -> Repeated {
        Repeated {
            at_login: Cache::new(REPEATED_MAX),
            overflow_turn: tokio::sync::Mutex::default(),
        }
    }
}

impl Repeated {
    /// Records a repetition, or returns false if the last one was less than `interval` ago.
    fn admit(&self, account: AccountId, contact: &BareJid, interval: Duration) -> bool {
        let key = (account, contact.clone());
        let last = self.at_login.get(&key);
        let is_due = last.is_none_or(|at| at.elapsed() >= interval);
        if is_due {
            self.at_login.insert(key, Instant::now());
        }
        is_due
    }
}

impl Presence {
    /// Passes on the requests that have waited for a place among the account's pending ones, for as long as they fit.
    pub(super) fn repeat_overflow(self: &Arc<Self>, account: &BareJid) {
        let (this, account) = (self.clone(), account.clone());
        tasks::spawn(async move {
            if let Err(error) = this.try_repeat_overflow(&account).await {
                tracing::debug!(%account, %error, "cannot repeat the subscription requests that did not fit");
            }
        });
    }

    async fn try_repeat_overflow(self: &Arc<Self>, account: &BareJid) -> Result<(), Error> {
        let (host, localpart) = (account.domain(), account.localpart().unwrap_or_default());
        let oldest = self.storage.waiting_request_oldest(host, localpart).await?;
        if oldest.is_none() {
            return Ok(());
        }

        let _turn = self.repeated.overflow_turn.lock().await;
        let mut passed: Option<String> = None;
        while let Some(waiting) = self.storage.waiting_request_oldest(host, localpart).await? {
            // If it is still the oldest, another request has taken the place.
            if passed.as_ref() == Some(&waiting.from) {
                break;
            }
            let config = self.config.borrow().clone();
            let Ok(_guard) = self.sessions.peers.enter(&account.to_jid()) else {
                break;
            };
            let Some(recipient) = self.cache.load(account).await? else {
                break;
            };
            // The answer that frees a place starts this again.
            if recipient.pending_requests >= config.limits.pending_requests {
                break;
            }

            let sender = BareJid::parse(&waiting.from).ok();
            if let Some(from) = sender
                && self.is_still_valid(&config, &from, account).await?
                && let Ok(stanza) = Stanza::parse_stored(waiting.stanza)
            {
                let request = Request::Subscribe;
                let passing = self.arrived_request(&config, &from, account, request, &stanza);
                if passing.await.is_err() {
                    break;
                }
            } else {
                self.storage
                    .waiting_request_remove(recipient.id, &waiting.from)
                    .await?;
            }
            passed = Some(waiting.from);
        }
        Ok(())
    }

    /// While a request waits, its sender may withdraw it, or the operator may block her server.
    async fn is_still_valid(
        &self,
        config: &Config,
        from: &BareJid,
        to: &BareJid,
    ) -> Result<bool, Error> {
        if config.host(from.domain()).is_some() {
            return self.awaits_approval(from, to).await;
        }
        Ok(!self.remote_domains.keeps_out(&from.to_jid(), &to.to_jid()))
    }

    /// RFC 6121 §3.1.2: repeats the unanswered requests of an account that has come online. It runs in the background, so that the
    /// time of a login does not reveal which of the recipients exist.
    pub(super) fn repeat_at_login(
        self: &Arc<Self>,
        session: &Arc<SessionHandle>,
        own: &AccountData,
    ) {
        let unanswered = own.contacts.iter().filter(|one| one.state.pending_out());
        let contacts: Vec<BareJid> = unanswered.map(|one| one.jid.clone()).collect();
        let Some(cached) = own.cache.clone().filter(|_| !contacts.is_empty()) else {
            return;
        };
        // A repeated request would show that the user is online.
        if session.is_hiding() {
            return;
        }

        let (this, session) = (self.clone(), session.clone());
        tasks::spawn(async move {
            for to in contacts {
                if cached.allows(&to.to_jid(), PrivacyList::Of(&session, Traffic::Other))
                    && let Err(error) = this.repeat_request(cached.id, &session.bare, &to).await
                {
                    tracing::debug!(account = %session.bare, %error, "cannot repeat subscription requests");
                    return;
                }
            }
        });
    }

    async fn repeat_request(
        self: &Arc<Self>,
        id: AccountId,
        from: &BareJid,
        to: &BareJid,
    ) -> Result<(), Error> {
        // The roster is read again before each request, in case the user has cancelled meanwhile.
        if self.remote_domains.has(&to.to_jid()) {
            if self.repeated.admit(id, to, REMOTE_INTERVAL) {
                self.outages.pace().await;
                if self.awaits_approval(from, to).await? {
                    let request = subscription_stanza(from, to, Request::Subscribe);
                    self.remote_domains.tell(request);
                }
            }
        } else if self.repeated.admit(id, to, LOCAL_INTERVAL)
            && let Some(recipient) = self.cache.load_local(to).await?
            && !(self.storage.pending_has(recipient.id, from.as_str())).await?
            && self.awaits_approval(from, to).await?
        {
            let config = self.config.borrow().clone();
            self.run_effects(&config, self.send_effects(from, to, Request::Subscribe))
                .await;
        }
        Ok(())
    }

    /// Repeats the unanswered requests from and to the accounts in slots that this member took over at `taken_at`: those
    /// with a session, and those in `lost_accounts`, whose sessions were lost.
    pub(super) async fn repeat_requests(
        self: &Arc<Self>,
        slots: &Slots,
        lost_accounts: &[String],
        taken_at: Timestamp,
    ) {
        let mut accounts: BTreeSet<BareJid> = lost_accounts
            .iter()
            .filter_map(|jid| BareJid::parse(jid).ok())
            .collect();
        accounts.extend(self.sessions.all().iter().map(|one| one.bare.clone()));
        accounts.retain(|account| slots.contains(&self.sessions.peers.slot(account.as_str())));
        for account in accounts {
            let repeated = retry::while_transient(|| self.repeat_requests_of(&account, taken_at));
            if let Err(error) = repeated.await {
                tracing::warn!(%account, %error, "cannot repeat subscription requests after a failover");
            }
        }
    }

    async fn repeat_requests_of(
        self: &Arc<Self>,
        account: &BareJid,
        taken_at: Timestamp,
    ) -> Result<(), Error> {
        if !self.is_served(&account.to_jid()) {
            return Ok(());
        }

        let own = self.load_account_retrying(account).await;
        let config = self.config.borrow().clone();
        for contact in own.contacts.iter() {
            let to = &contact.jid;
            // Requests to remote servers are skipped, because the outbox resends them. The roster is read again, in case the user
            // has cancelled meanwhile.
            if contact.state.pending_out()
                && config.host(to.domain()).is_some()
                && !own.blocks(&to.to_jid())
                && self.awaits_approval(account, to).await?
            {
                self.run_effects(&config, self.send_effects(account, to, Request::Subscribe))
                    .await;
            }
        }
        let Some(cache) = own
            .cache
            .as_ref()
            .filter(|cached| cached.pending_requests > 0)
        else {
            return Ok(());
        };
        let _lock = self.rosters.lock(cache.id).await;
        for request in self.rosters.requests(cache.id).await? {
            if (taken_at.minus_seconds(UNDELIVERED_SECONDS)..=taken_at).contains(&request.at)
                && let Ok(stanza) = Stanza::parse_stored(request.stanza)
                && stanza
                    .from()
                    .is_some_and(|from| cache.allows(from, PrivacyList::Skip))
            {
                for session in self.sessions.of(account.as_str()) {
                    if session.priority().is_some() {
                        send_as_copy(&session, stanza.clone());
                    }
                }
            }
        }
        Ok(())
    }

    /// Whether a local account's roster shows its request to `contact` as unanswered.
    pub(super) async fn awaits_approval(
        &self,
        account: &BareJid,
        contact: &BareJid,
    ) -> Result<bool, Error> {
        let contacts = self.contacts(account).await?;
        Ok(contacts.state(contact.as_str()).pending_out())
    }
}

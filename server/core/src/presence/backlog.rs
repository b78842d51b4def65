//! Presence that has to wait for the database, because a roster or a block list is not in memory.
//!
//! Outgoing presence is *deferred*. The backlog remembers only the session's full JID and not the stanza, and the retry
//! broadcasts the presence that the session has by then, or unavailable presence if it has ended. Incoming presence is *held* in
//! order until the recipient's block list can be read. Presence that waits for another member is in `peers/slot_queues.rs`.
//!
//! After a crash or a move to another member, the session records (`records.rs`) show whose unavailable presence must still be
//! sent.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_storage::{AccountId, Error};
use eider_xmpp::jid::{BareJid, Jid};
use futures_util::stream::{self, StreamExt as _};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::sleep;

use super::directed::enqueue;
use super::{AccountData, Presence, unavailable_of};
use crate::account::cache::CachedAccount;
use crate::sessions::mailbox::Delivery;
use crate::sessions::privacy::{Privacy, PrivacyCell};
use crate::sessions::{Entry, SessionHandle};

const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The maximum number of sessions whose presence waits to be broadcast.
const OUTGOING_MAX: usize = 250_000;
/// The maximum size of held incoming presence, for all accounts together.
const INCOMING_BYTES: usize = 32 * 1024 * 1024;
/// Broadcasts that are retried concurrently.
const CONCURRENCY: usize = 16;

/// The account of a session whose presence waits, and the privacy state that applies if the session has ended by then.
type DeferredSender = (AccountId, Option<Arc<Privacy>>);

/// The outgoing and incoming presence that waits for the database.
#[derive(Default)]
pub(super) struct Backlog {
    /// By the full JID of the session, which may have ended.
    outgoing: Mutex<HashMap<Jid, DeferredSender>>,
    /// By recipient.
    incoming: Mutex<HashMap<BareJid, Vec<Delivery>>>,
    incoming_bytes: AtomicUsize,
    /// Entries refused at a limit since the last retry.
    dropped: AtomicUsize,
    /// Wakes `retry_backlog`.
    added: Notify,
}

impl Backlog {
    /// Broadcasts the session's presence, or its end, once the database answers.
    pub(super) fn defer(&self, session: &SessionHandle) {
        if let Some(account) = session.account {
            self.defer_jid(session.full.clone(), (account, session.privacy.get()));
        }
    }

    fn defer_jid(&self, jid: Jid, sender: DeferredSender) {
        let mut outgoing = self.outgoing.lock();
        if outgoing.len() < OUTGOING_MAX {
            outgoing.insert(jid, sender);
        } else {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
        self.added.notify_one();
    }

    pub(super) fn is_deferred(&self, jid: &Jid) -> bool {
        self.outgoing.lock().contains_key(jid)
    }

    /// Holds a presence until the block list of its recipient can be read.
    pub(super) fn hold(&self, account: BareJid, delivery: Delivery) {
        let (mut incoming, bytes) = (self.incoming.lock(), delivery.cost_bytes());
        if self.incoming_bytes.load(Ordering::Relaxed) + bytes <= INCOMING_BYTES {
            self.incoming_bytes.fetch_add(bytes, Ordering::Relaxed);
            incoming.entry(account).or_default().push(delivery);
        } else {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
        self.added.notify_one();
    }

    /// Delivers the presence that is held for an account to the sessions in `entry`, or drops it if `entry` is `None`. `cache`
    /// has the account's block list. Call this under the account's lock before delivering newer presence, to keep the order.
    pub(super) fn release(
        &self,
        account: &str,
        entry: Option<&Entry>,
        cache: Option<&CachedAccount>,
    ) {
        if self.incoming_bytes.load(Ordering::Relaxed) == 0 {
            return;
        }
        let held = self.incoming.lock().remove(account);
        for delivery in held.unwrap_or_default() {
            let bytes = delivery.cost_bytes();
            self.incoming_bytes.fetch_sub(bytes, Ordering::Relaxed);
            if let Some(entry) = entry {
                enqueue(entry, cache, &delivery);
            }
        }
    }
}

impl Presence {
    /// Broadcasts the presence of all available sessions of an account again, once the database answers.
    pub(super) fn defer_account(&self, account: &str) {
        let sessions = self.sessions.of(account);
        for session in sessions.iter().filter(|one| one.presence().is_some()) {
            self.backlog.defer(session);
        }
    }

    /// Like [`Presence::load_account`], but waits while the database is unavailable. For background tasks.
    pub(super) async fn load_account_retrying(&self, account: &BareJid) -> AccountData {
        loop {
            match self.load_account(account).await {
                Ok(own) => return own,
                Err(error) if error.is_transient() => sleep(RETRY_INTERVAL).await,
                Err(error) => {
                    tracing::warn!(%account, %error, "cannot read the contacts of an account");
                    return AccountData::default();
                }
            }
        }
    }

    /// Retries the backlog for as long as this is polled.
    pub(super) async fn retry_backlog(&self) {
        loop {
            self.backlog.added.notified().await;
            sleep(RETRY_INTERVAL).await;
            let dropped = self.backlog.dropped.swap(0, Ordering::Relaxed);
            if dropped > 0 {
                tracing::warn!(
                    dropped,
                    "too much presence is waiting for the database; some contacts will see stale presence"
                );
            }
            if self.retry_incoming().await.is_err() || self.retry_outgoing().await.is_err() {
                // The database is still unavailable, so schedule another round.
                self.backlog.added.notify_one();
            }
        }
    }

    /// Delivers the held incoming presence. It stops with an error if the database is still unavailable.
    async fn retry_incoming(&self) -> Result<(), Error> {
        let accounts: Vec<BareJid> = self.backlog.incoming.lock().keys().cloned().collect();
        for account in accounts {
            let name = account.as_str();
            match self.cache.load(&account).await {
                Ok(cache) => self.sessions.with(name, |entry| {
                    self.backlog
                        .release(name, entry.as_deref(), cache.as_deref());
                }),
                Err(error) if error.is_transient() => return Err(error),
                Err(error) => {
                    tracing::warn!(%account, %error, "cannot read an account's block list; dropping its incoming presence");
                    self.backlog.release(name, None, None);
                }
            }
        }
        Ok(())
    }

    /// Broadcasts the deferred presence. A broadcast that fails with a transient error is deferred again.
    async fn retry_outgoing(&self) -> Result<(), Error> {
        let jids: Vec<Jid> = self.backlog.outgoing.lock().keys().cloned().collect();
        if jids.is_empty() {
            return Ok(());
        }
        // Check the database first, or during an outage every broadcast would fail and be deferred again, twice a second.
        self.storage.ping().await?;
        let retry = |jid: Jid| async move {
            let Some(sender) = self.backlog.outgoing.lock().remove(&jid) else {
                return;
            };
            match self.broadcast_current(&jid, &sender).await {
                Err(error) if error.is_transient() => return self.backlog.defer_jid(jid, sender),
                Err(error) => tracing::warn!(%jid, %error, "cannot send presence to contacts"),
                Ok(()) => {}
            }
            // The JID is no longer deferred, so have its session record brought up to date, or removed if the session has ended.
            self.records.change(jid, sender.0);
        };
        stream::iter(jids)
            .for_each_concurrent(CONCURRENCY, retry)
            .await;
        Ok(())
    }

    /// Sends contacts the present state of a full JID: the presence of its session, or else unavailable.
    async fn broadcast_current(&self, jid: &Jid, sender: &DeferredSender) -> Result<(), Error> {
        let (account, privacy_at_end) = (sender.0, PrivacyCell::of(sender.1.clone()));
        let session = || self.sessions.find(&jid.to_full()?);
        let current = || session()?.presence();
        loop {
            let presence = current();
            let own = match presence {
                Some(_) => self.load_account(&jid.bare()).await?,
                // The session is no longer available. Unlike `load_account`, this loads the contacts even if the host has since
                // disabled rosters or was removed, so that they still get the unavailable presence.
                None if self.is_served(jid) => self.load_stored_account(&jid.bare()).await?,
                // The account has moved to another member, which finds the session's stored record and sends its unavailable
                // presence.
                None => return Ok(()),
            };
            // The account may have been removed, and its name registered again.
            if own.cache.as_ref().is_none_or(|cached| cached.id != account) {
                return Ok(());
            }
            let stanza = presence.clone().unwrap_or_else(|| unavailable_of(jid));
            // An available session's current privacy lists apply. Otherwise, those that were saved with the deferral apply.
            let live = session().filter(|_| presence.is_some());
            let privacy = live
                .as_ref()
                .map_or(&privacy_at_end, |session| &session.privacy);
            self.broadcast(&own, privacy, &stanza, None).await;
            // If the presence has changed meanwhile, this broadcast may have overtaken the newer one, so repeat it.
            if current() == presence {
                return Ok(());
            }
        }
    }

    /// Reports the sizes of the backlog, and of the other queues that `Presence` owns, to the metrics.
    pub fn measure(&self, metrics: &Metrics) {
        let bytes = self.backlog.incoming_bytes.load(Ordering::Relaxed);
        metrics.limit("presence_backlog_bytes", bytes, INCOMING_BYTES);
        let sessions = self.backlog.outgoing.lock().len();
        metrics.limit("presence_backlog_sessions", sessions, OUTGOING_MAX);
        self.last_activities.measure(metrics);
        self.recent.measure(metrics);
        self.push.measure(metrics);
    }
}

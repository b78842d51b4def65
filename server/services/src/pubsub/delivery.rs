//! Delivers the service's notifications. Headlines, and notifications meant only for online subscribers, go directly to the
//! current sessions. All others are stored until the recipient has received them, like ordinary messages.

use std::collections::HashMap;

use eider_base::slots::Slot;
use eider_core::account::cache::UncachedAccounts;
use eider_core::account::reach::PrivacyList;
use eider_core::peers::{Answer, handled, messages};
use eider_core::sessions::federation::Outbound;
use eider_core::sessions::mailbox::Delivery;
use eider_core::sessions::{Entry, SessionHandle};
use eider_pubsub::{Addressee, Notice};
use eider_storage::Timestamp;
use eider_xmpp::error::StanzaCondition;
use eider_xmpp::jid::Jid;
use eider_xmpp::payload::amp::expired_rule;
use eider_xmpp::stanza::{MessageType, Stanza};
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;

use super::requests::{PubsubServices, Shared};

/// Copies delivered concurrently, so that stored ones share commits.
const CONCURRENT_COPIES: usize = 256;

/// One notification and its addressees, which are referred to by index.
pub(super) struct Batch<'a> {
    pub shared: &'a Shared,
    pub to: &'a [Addressee],
    message: &'a Stanza,
    /// It is only for those who are online, and is not stored.
    pub is_transient: bool,
    /// Whether a client's session is blocked until the batch is done. If so, other cluster members are awaited only briefly.
    blocks_session: bool,
    /// One copy per collection, with its name as a header, shared by all who subscribed through that collection.
    by_collection: HashMap<&'a str, Stanza>,
}

/// The collection whose name is the only header of an addressee's copy.
fn sole_collection(addressee: &Addressee) -> Option<&str> {
    match addressee.collections.as_slice() {
        [name] if addressee.subids.is_empty() => Some(name.as_str()),
        _ => None,
    }
}

impl<'a> Batch<'a> {
    pub fn new(
        shared: &'a Shared,
        to: &'a [Addressee],
        message: &'a Stanza,
        only_online: bool,
    ) -> Batch<'a> {
        let mut by_collection = HashMap::new();
        for addressee in to {
            if let Some(name) = sole_collection(addressee) {
                let copy = by_collection.entry(name);
                copy.or_insert_with(|| addressee.copy_of(message));
            }
        }
        Batch {
            shared,
            to,
            message,
            is_transient: only_online || message.message_type() == MessageType::Headline,
            blocks_session: false,
            by_collection,
        }
    }

    /// The indices of the addressees that a host's barrier does not separate from the service, or none if the notification has
    /// expired. They are counted in the metrics.
    pub fn admit(&self) -> Vec<usize> {
        if expired_rule(self.message, eider_base::clock::timestamp().0).is_some() {
            return Vec::new();
        }
        let (barriers, service) = (&self.shared.cache.barriers, self.message.from());
        let mut indices: Vec<usize> = (0..self.to.len()).collect();
        indices.retain(|index| {
            !service.is_some_and(|service| barriers.separates(service, &self.to[*index].jid))
        });
        let sent = &self.shared.pep.engine().notifications;
        sent.inc_by(indices.len() as u64);
        indices
    }

    /// The slot whose home delivers the copy for an address. Notifications about a ban list go to the keeper, which follows it.
    pub fn slot(&self, to: &Jid) -> Slot {
        let peers = &self.shared.sessions.peers;
        if self.is_for_ban_list(to) {
            Slot::KEEPER
        } else if self.shared.remote_domains.has(to) {
            peers.slot_of_domain(to.domain())
        } else {
            peers.slot(to.bare_str())
        }
    }

    fn is_for_ban_list(&self, to: &Jid) -> bool {
        self.shared.ban_lists.is_notice(to, self.message)
    }

    fn copy(&self, addressee: &Addressee) -> Stanza {
        let shared = sole_collection(addressee).and_then(|name| self.by_collection.get(name));
        shared
            .cloned()
            .unwrap_or_else(|| addressee.copy_of(self.message))
    }

    /// Delivers the copies with these indices, and forwards single ones to other cluster members if necessary. If `repeated` is
    /// set, they may already have been stored since that time. Returns the indices to retry later.
    pub async fn deliver(
        &self,
        mut indices: Vec<usize>,
        repeated: Option<Timestamp>,
    ) -> Vec<usize> {
        if self.is_transient {
            self.deliver_without_io(&mut indices);
        }
        // A copy that may be a duplicate takes another path, which reads its recipient itself.
        let uncached = if self.is_transient || repeated.is_some() {
            UncachedAccounts::new()
        } else {
            self.read_recipients(&indices).await
        };

        let refused = Mutex::new(Vec::new());
        let (failed, uncached) = (&refused, &uncached);
        stream::iter(indices)
            .for_each_concurrent(CONCURRENT_COPIES, |index| async move {
                if !self.deliver_one(&self.to[index], repeated, uncached).await {
                    failed.lock().push(index);
                }
            })
            .await;
        refused.into_inner()
    }

    /// Reads the addressees that are accounts of this member together. After an error, each copy reads its own.
    async fn read_recipients(&self, indices: &[usize]) -> UncachedAccounts {
        let (cache, peers) = (&self.shared.cache, &self.shared.sessions.peers);
        let config = self.shared.config.borrow().clone();
        let is_here = |to: &&Jid| {
            !to.is_domain() && config.host(to.domain()).is_some() && peers.remote_slot(to).is_none()
        };
        let addresses = indices.iter().map(|index| &self.to[*index].jid);
        let accounts = Vec::from_iter(addresses.filter(is_here).map(Jid::bare));
        let read = Box::pin(cache.read_recipients(accounts));
        read.await.unwrap_or_default()
    }

    /// The fast path: delivers the transient copies that need no I/O, and removes them from the list. These are nearly all
    /// copies for the accounts on this server.
    fn deliver_without_io(&self, indices: &mut Vec<usize>) {
        // `local_domain` is the last domain that was found to be local, which saves a lookup for most addressees.
        let (shared, mut local_domain) = (self.shared, "");
        let peers = &shared.sessions.peers;
        // `true` leaves a copy for the general path: its recipient is a bare domain, is on a remote server or another member,
        // or is online but not in the account cache. `false` means that it was delivered or dropped.
        indices.retain(|index| {
            let addressee = &self.to[*index];
            let to = &addressee.jid;
            if to.is_domain() || (to.domain() != local_domain && shared.remote_domains.has(to)) {
                return true;
            }
            local_domain = to.domain();
            let Ok(_slot_guard) = peers.enter_slot(peers.slot(to.bare_str())) else {
                return true;
            };
            shared.sessions.with(to.bare_str(), |entry| {
                let Some(entry) = entry else { return false };
                let Some(account) = shared.cache.cached(to.bare_str()) else {
                    return true;
                };
                // Apply the account's rules, such as its blocklist. Each session applies its own privacy list later.
                let parties = account.as_deref().zip(self.message.from());
                if parties
                    .is_none_or(|(account, service)| account.allows(service, PrivacyList::Skip))
                {
                    push(entry, to, &self.copy(addressee));
                }
                false
            })
        });
    }

    /// The general path: delivers one copy of any kind. Returns false if it must be retried later.
    async fn deliver_one(
        &self,
        addressee: &Addressee,
        repeated: Option<Timestamp>,
        uncached: &UncachedAccounts,
    ) -> bool {
        let (shared, to, copy) = (self.shared, &addressee.jid, self.copy(addressee));
        if !self.is_transient && !self.is_for_ban_list(to) {
            let addressed = copy.rewrite().to(to.clone()).build();
            let recipient = uncached.get(to.bare_str());
            let sent = shared.post.send_again(&addressed, to, repeated, recipient);
            let refused = sent.await.err();
            if let Some(error) = &refused {
                tracing::debug!(%to, condition = %error.condition, "a notice was not taken");
            }
            // Other errors are about the recipient, so a retry would not help.
            return refused
                .is_none_or(|error| error.condition != StanzaCondition::ResourceConstraint);
        }
        let (peers, slot) = (&shared.sessions.peers, self.slot(to));
        let slot_guard = peers.enter_slot(slot).ok();
        if shared.remote_domains.has(to) {
            // Only the remote server knows whether the recipient is online.
            let stanza = copy.rewrite().to(to.clone()).build();
            if slot_guard.is_some() {
                let _ = (shared.remote_domains).deliver_locally(Outbound::best_effort(stanza));
            } else {
                // The copy is not stored in the outbox.
                let is_kept = false;
                let answer = peers.ask(slot, &messages::Outward { stanza, is_kept });
                self.wait(answer).await;
            }
        } else if slot_guard.is_some() {
            return shared.notify_here(to, &copy).await.is_ok();
        } else {
            let notice = messages::Notice {
                to: to.clone(),
                stanza: copy,
                is_pep: false,
            };
            self.wait(peers.ask(slot, &notice)).await;
        }
        true
    }

    async fn wait(&self, answer: Answer) {
        if self.blocks_session {
            handled([answer]).await;
        } else {
            answer.get().await;
        }
    }
}

/// Queues a message for the sessions that it reaches at this address. It has no `to`, so that all share its bytes
/// (RFC 6120 §8.1.1.1).
fn push(entry: &Entry, to: &Jid, message: &Stanza) {
    let is_reached = |session: &SessionHandle| match to.resource() {
        Some(resource) => session.full.resource() == Some(resource),
        None => session.takes_messages(),
    };
    for session in &entry.sessions {
        if is_reached(session) {
            let _ = session.mailbox.push(Delivery::copy(message.clone()));
        }
    }
}

impl Shared {
    /// Sends the notifications that a request returns directly, as opposed to those that it queues in the database. With
    /// `only_online`, none is stored for offline recipients.
    pub(super) async fn send(&self, notices: Vec<Notice>, only_online: bool) {
        for notice in notices {
            let message = Stanza::from_element(&notice.message);
            let to: Vec<Addressee> = notice.to.into_iter().map(Addressee::new).collect();
            let mut batch = Batch::new(self, &to, &message, only_online);
            batch.blocks_session = true;
            let repeated = self.sessions.peers.inherited();
            batch.deliver(batch.admit(), repeated).await;
        }
    }

    /// Notifies the current sessions of an address that this cluster member serves, or passes the notification to the ban list
    /// that it is about. Fails if the account cannot be read.
    async fn notify_here(&self, to: &Jid, message: &Stanza) -> Result<(), eider_storage::Error> {
        let Some(service) = message.from() else {
            return Ok(());
        };
        if self.ban_lists.takes(to, message)
            || self.sessions.with(to.bare_str(), |entry| entry.is_none())
        {
            return Ok(());
        }
        let account = self.cache.load(&to.bare()).await?;
        if account.is_none_or(|account| account.allows(service, PrivacyList::Skip)) {
            self.sessions.with(to.bare_str(), |entry| {
                if let Some(entry) = entry {
                    push(entry, to, message);
                }
            });
        }
        Ok(())
    }
}

impl PubsubServices {
    /// Delivers a notification from another cluster member to an account or a ban list subscription on this one.
    pub async fn notify_here(&self, to: &Jid, notice: &Stanza) {
        if let Err(error) = self.0.notify_here(to, notice).await {
            tracing::debug!(%to, %error, "cannot read the recipient of a notification that is not stored");
        }
    }
}

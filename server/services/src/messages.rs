//! Messages that services send to accounts. They take the same path as messages from clients, including the archive, offline
//! delivery and carbons.

use std::sync::Arc;

use eider_base::errors::{separated, storage_error, unconfirmed};
use eider_base::slots::Slot;
use eider_config::ConfigWatch;
use eider_core::account::cache::{AccountCache, MaybeAccount};
use eider_core::destination::Destination;
use eider_core::messages::cross_member::sender_copy;
use eider_core::messages::delivery::{LocalDelivery, is_groupchat};
use eider_core::messages::message::Message;
use eider_core::messages::pipeline::{Next, Pipeline, Sides, may_be_exempt};
use eider_core::messages::retraction::{Retraction, store_private_copy};
use eider_core::messages::writer::{SERVICE_WEIGHT, Writer};
use eider_core::peers::{Peers, SlotGuard, Verdict, messages};
use eider_core::roster::Rosters;
use eider_core::sessions::resends::federation::resend_mark_of;
use eider_core::spec::Component;
use eider_storage::Timestamp;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::stanza::{Stanza, error_reply};

/// Sends messages for a sender that has no session on this server. The pipeline applies the recipient's rules, and the writer
/// stores the message.
pub struct Post {
    pub config: ConfigWatch,
    pub pipeline: Pipeline,
    pub cache: Arc<AccountCache>,
    pub rosters: Arc<Rosters>,
    /// Delivery to local accounts.
    pub delivery: Arc<LocalDelivery>,
    pub writer: Writer,
    /// The other members of the cluster.
    pub peers: Peers,
}

fn not_stored() -> StanzaError {
    StanzaError::new(StanzaCondition::ResourceConstraint).kind(ErrorType::Wait)
}

impl Post {
    /// Sends a message whose `from` is an address of the service. Returns once it is stored and delivered.
    ///
    /// # Errors
    /// If the message is refused or cannot be confirmed.
    pub async fn send(&self, stanza: &Stanza, to: &Jid) -> Result<(), StanzaError> {
        // If this server has just taken over from a failed cluster member, that member may already have sent the message.
        self.send_again(stanza, to, self.peers.inherited(), None)
            .await
    }

    /// Sends a message that the server writes in an account's name. That account keeps no copy, so any member can do this.
    ///
    /// # Errors
    /// As for [`Post::send`].
    pub async fn send_notice(&self, stanza: &Stanza, to: &Jid) -> Result<(), StanzaError> {
        self.send_sides(stanza, to, self.peers.inherited(), Sides::Recipient, None)
            .await
    }

    /// Like [`Post::send`]. If `repeated` is set, a failed cluster member may have sent the same message since that time, so it
    /// is checked for being a duplicate. `uncached` is the recipient, if the caller has read it with many others.
    ///
    /// # Errors
    /// If the message is refused or cannot be confirmed.
    pub(crate) async fn send_again(
        &self,
        stanza: &Stanza,
        to: &Jid,
        repeated: Option<Timestamp>,
        uncached: Option<&MaybeAccount>,
    ) -> Result<(), StanzaError> {
        self.send_sides(stanza, to, repeated, Sides::Both, uncached)
            .await
    }

    async fn send_sides(
        &self,
        stanza: &Stanza,
        to: &Jid,
        repeated: Option<Timestamp>,
        sides: Sides,
        uncached: Option<&MaybeAccount>,
    ) -> Result<(), StanzaError> {
        let unavailable = || StanzaError::new(StanzaCondition::ServiceUnavailable);
        let config = self.config.borrow().clone();
        let destination = Destination::of(&config, to);
        // A possible duplicate is sent as a peer message even if its recipient is here, because only that path detects
        // duplicates.
        let resend_mark = resend_mark_of(None, repeated, stanza);
        // `Ok` if this member handles the message itself, and `Err` with the slot whose home gets it as a peer message.
        let local = match resend_mark {
            Some(_) if matches!(destination, Destination::Account(_)) => {
                Err(self.slot(to, destination))
            }
            _ => self.enter(to, destination),
        };
        let refusal = match local {
            Ok(_slot_guard) => match self.staged_with(stanza, to, sides, uncached).await? {
                Next::Deliver(message) if self.is_private_in_local_room(&message) => {
                    return self.delivery.deliver_private(&message);
                }
                Next::Deliver(message) => {
                    // Nothing was stored, so there are no archive positions.
                    self.delivery.deliver(&message, &[]);
                    return Ok(());
                }
                Next::Commit(message) if !message.over_offline_limit => {
                    return self.commit(message).await;
                }
                Next::End(reply) => reply,
                // For example, the recipient's offline storage is full. The sender gets `service-unavailable`.
                _ => None,
            },
            Err(slot) => {
                let peer_message = messages::Message {
                    stanza: stanza.rewrite().to(to.clone()).build(),
                    weight: SERVICE_WEIGHT,
                    // This message need not wait at the recipient's home for the commits of earlier ones.
                    is_behind: false,
                    resend_mark,
                };
                match self.peers.ask(slot, &peer_message).get().await {
                    Some(Verdict::Accepted) => return Ok(()),
                    Some(Verdict::Refused(reply)) => reply,
                    None => return Err(unconfirmed()),
                }
            }
        };
        let error = refusal.and_then(|reply| reply.child("error", ns::CLIENT));
        Err(error.map_or_else(unavailable, |error| StanzaError::from_element(&error)))
    }

    /// Whether one of this server's rooms sends the message from an occupant's address, to one recipient.
    pub fn is_private_in_local_room(&self, message: &Message) -> bool {
        let config = self.config.borrow();
        let sender = Destination::of(&config, &message.from);
        matches!(sender, Destination::Component(Component::Rooms, _))
            && !message.from.is_bare()
            && !is_groupchat(&message.stanza)
    }

    /// Returns a guard that keeps the destination's slot from moving to another cluster member until it is dropped.
    ///
    /// # Errors
    /// The slot, if another member serves it.
    pub fn enter(&self, to: &Jid, destination: Destination<'_>) -> Result<SlotGuard, Slot> {
        match destination {
            Destination::Remote => self.peers.enter_slot(self.slot(to, destination)),
            _ => self.peers.enter(to),
        }
    }

    /// The slot of the destination account or remote domain. Slots are the partitions that a cluster assigns to its members.
    pub fn slot(&self, to: &Jid, destination: Destination<'_>) -> Slot {
        match destination {
            Destination::Remote => self.peers.slot_of_domain(to.domain()),
            _ => self.peers.slot(to.bare_str()),
        }
    }

    /// Runs the pipeline, loading the data that it needs, and returns its decision: for example `Deliver` without storing,
    /// `Commit` and then deliver, or `End` with an optional error reply. `sides` selects the sender's rules, the recipient's or
    /// both.
    ///
    /// # Errors
    /// If that data cannot be read.
    pub async fn staged(
        &self,
        stanza: &Stanza,
        to: &Jid,
        sides: Sides,
    ) -> Result<Next, StanzaError> {
        self.staged_with(stanza, to, sides, None).await
    }

    async fn staged_with(
        &self,
        stanza: &Stanza,
        to: &Jid,
        sides: Sides,
        uncached: Option<&MaybeAccount>,
    ) -> Result<Next, StanzaError> {
        let from = stanza.from().ok_or_else(not_stored)?;
        let is_exempt = || {
            let config = self.config.borrow();
            config.host(from.domain()).is_some() && may_be_exempt(&config, from, to, stanza)
        };
        if self.cache.barriers.separates(from, to) && !is_exempt() {
            return Ok(Next::End(error_reply(stanza, &separated())));
        }
        loop {
            let config = self.config.borrow().clone();
            let destination = Destination::of(&config, to);
            let next = (self.pipeline).message(&config, from, to, destination, stanza, sides);
            // A cached account is preferred, because it is kept up to date.
            let next = match (next, uncached) {
                (Next::Load(_), Some(recipient)) => (self.pipeline).message_to_uncached(
                    &config,
                    from,
                    to,
                    recipient.clone(),
                    stanza,
                ),
                (next, _) => next,
            };
            let read = match next {
                Next::Load(accounts) => self.load(&accounts).await,
                // The size of the account's offline backlog.
                Next::LoadOwed(account) => self.cache.load_owed(&account).await,
                Next::LoadContacts(account) => self.load_contacts(&account).await,
                Next::Commit(mut message) | Next::Deliver(mut message) => {
                    // If the message retracts an earlier one, find the archive rows that tombstones replace in the same commit.
                    if let Some(retraction) = Retraction::of(&config, &message, sides) {
                        let found = retraction.tombstones(&self.cache, &self.writer).await;
                        message.set_tombstones(found.map_err(|error| storage_error(&error))??);
                    }
                    return Ok(if message.needs_commit() {
                        Next::Commit(message)
                    } else {
                        Next::Deliver(message)
                    });
                }
                next => return Ok(next),
            };
            read.map_err(|error| storage_error(&error))?;
        }
    }

    /// Stores a private message that a room has forwarded, in its sender's own archive. If the sender's account is on another
    /// member, that member stores it. The recipient has the message already, so this waits while the database is unavailable.
    /// Returns whether it is certainly stored.
    pub async fn store_sender_side(&self, own: Message) -> bool {
        match self.peers.enter(&own.from) {
            Ok(_slot_guard) => store_private_copy(&self.cache, &self.writer, own).await,
            Err(slot) => {
                let peer_message = messages::Whispered {
                    stanza: own.stanza.clone(),
                    kept: sender_copy(&own),
                };
                self.peers.ask(slot, &peer_message).get().await.is_some()
            }
        }
    }

    /// Commits a message, and waits for its delivery.
    ///
    /// # Errors
    /// `resource-constraint` if the message was not stored.
    async fn commit(&self, message: Message) -> Result<(), StanzaError> {
        match self.writer.submit(message, SERVICE_WEIGHT).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(not_stored()),
        }
    }

    async fn load(&self, accounts: &[BareJid]) -> Result<(), eider_storage::Error> {
        for account in accounts {
            self.cache.load(account).await?;
        }
        Ok(())
    }

    async fn load_contacts(&self, account: &BareJid) -> Result<(), eider_storage::Error> {
        if let Some(cached) = self.cache.load(account).await? {
            self.rosters.contacts(cached.id).await?;
        }
        Ok(())
    }
}

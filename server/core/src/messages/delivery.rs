//! Delivers stanzas to the mailboxes of an account's sessions, and returns errors to senders. `fan_out` decides which resources
//! get an incoming message or its carbon copy (RFC 6121 §8.5, XEP-0280).
//!
//! If a session's mailbox has no room for a debt, the message stays in storage, and the session reads it from there later.
//!
//! A session *takes messages* if it is available with a non-negative priority. Only such a session gets messages for the bare
//! JID, or reads debts from storage.
//!
//! The pipeline has decided beforehand where a `Message` goes and which rows it needs: one for the sender's archive (`outgoing`),
//! one for the recipient's, both or neither. The archive writer commits the rows, and then calls this module through `Deliver`.

mod fan_out;
mod overflow;

use std::sync::Arc;

use eider_storage::{AccountId, Position, PushDue, Timestamp};
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, FullJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::{carbons, offline, stanza_id};
use eider_xmpp::stanza::{IqType, Kind, MessageType, Stanza, error_reply};

use self::fan_out::{deliver_to_entry, received_carbons};
use crate::messages::federation::RemoteDomains;
use crate::messages::message::Message;
use crate::messages::stanza_ids::StanzaIds;
use crate::messages::writer::Deliver;
use crate::peers::messages;
use crate::push::Push;
use crate::sessions::federation::Outbound;
use crate::sessions::ledger::{Acknowledged, Holders};
use crate::sessions::mailbox::{Delivery, Refused};
use crate::sessions::{SessionHandle, Sessions};

/// Which of an account's resources get a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recipients {
    /// The resource that the message is addressed to.
    Resource,
    /// All resources that share the highest non-negative priority (RFC 6121 §8.5.2.1.1).
    Account,
    /// Every resource with a non-negative priority (for headlines).
    Everyone,
}

/// What RFC 6121 §8.5 requires for a message. It is decided before anything is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Deliver(Recipients),
    /// Answer with `service-unavailable`.
    Refuse,
    /// Drop it silently.
    Drop,
}

/// Applies RFC 6121 §8.5.2 and §8.5.3 to a message for an existing account.
///
/// `resource_bound` is `None` for a bare JID, and otherwise whether the named resource is bound. `reachable` is whether any
/// resource is available with a non-negative priority. `is_storable` is whether the message would be stored for offline delivery.
pub(crate) fn message_verdict(
    kind: MessageType,
    resource_bound: Option<bool>,
    reachable: bool,
    is_storable: bool,
) -> Verdict {
    use MessageType::{Chat, Error, Groupchat, Headline, Normal};
    match (resource_bound, kind) {
        (Some(true), _) => Verdict::Deliver(Recipients::Resource),
        (Some(false), Normal | Groupchat) | (None, Groupchat) => Verdict::Refuse,
        (Some(false), Headline | Error) | (None, Error) => Verdict::Drop,
        (None, Headline) if reachable => Verdict::Deliver(Recipients::Everyone),
        (None, Headline) => Verdict::Drop,
        (Some(false), Chat) | (None, Chat | Normal) if reachable || is_storable => {
            Verdict::Deliver(Recipients::Account)
        }
        // The message can be neither delivered nor stored, so the sender must be told.
        (Some(false), Chat) | (None, Chat | Normal) => Verdict::Refuse,
    }
}

/// One message on its way to a local account.
pub struct Incoming<'a> {
    /// The stanza without stanza-ids.
    pub stanza: &'a Stanza,
    pub to: &'a Jid,
    /// Which resources get it.
    pub recipients: Recipients,
    /// Whether the other resources get carbon copies (XEP-0280).
    pub carbons: bool,
    /// The recipient's row, if the message has one.
    pub stored: Option<Stored>,
}

/// A row that has just been committed.
#[derive(Debug, Clone, Copy)]
pub struct Stored {
    pub owner: AccountId,
    /// The row's position in that account's archive.
    pub position: Position,
    /// The row's time, unless the message already has it in a `<delay/>`.
    pub at: Option<Timestamp>,
    /// Whether archive queries see it. Only then does the message get a stanza-id.
    pub archived: bool,
    /// Whether it is a delivery debt, which remains until a client acknowledges it.
    pub debt: bool,
}

/// Pushes stanzas into the mailboxes of an account's sessions.
pub struct LocalDelivery {
    sessions: Arc<Sessions>,
    ids: Arc<StanzaIds>,
    remote_domains: Arc<RemoteDomains>,
    push: Option<Arc<Push>>,
}

impl LocalDelivery {
    pub fn ids(&self) -> &StanzaIds {
        &self.ids
    }

    pub fn new(
        sessions: Arc<Sessions>,
        ids: Arc<StanzaIds>,
        remote_domains: Arc<RemoteDomains>,
    ) -> LocalDelivery {
        LocalDelivery {
            sessions,
            ids,
            remote_domains,
            push: None,
        }
    }

    pub fn with_push(mut self, push: &Arc<Push>) -> LocalDelivery {
        self.push = Some(push.clone());
        self
    }

    pub fn push(&self) -> Option<&Arc<Push>> {
        self.push.as_ref()
    }

    /// Delivers a message to the recipient's resources or remote server, and then sends carbons to the sender's other
    /// resources. `positions` are those of its committed rows.
    pub fn deliver(&self, message: &Message, positions: &[Position]) {
        if let Err(refused) = self.try_deliver(message, positions) {
            self.bounce_refused(&message.stanza, refused);
        }
    }

    /// Delivers a local room's private message that is not stored. It cannot be bounced, because only the room knows its sender.
    ///
    /// # Errors
    /// The error for that sender, if no session has accepted the message.
    pub fn deliver_private(&self, message: &Message) -> Result<(), StanzaError> {
        match self.try_deliver(message, &[]) {
            Ok(()) => Ok(()),
            Err(Refused::Full) => Err(mailbox_full()),
            Err(_) => Err(StanzaError::new(StanzaCondition::ResourceConstraint)),
        }
    }

    /// Fails if no session has accepted the message, and it is not stored for later delivery.
    fn try_deliver(&self, message: &Message, positions: &[Position]) -> Result<(), Refused> {
        // Confirm first, so that the sender's member archives the message before a reply to it can arrive there.
        if let Some(receipt) = &message.receipt {
            receipt.done();
        }

        let stored = |outgoing: bool| {
            let rows = message.rows.iter().zip(positions);
            rows.into_iter()
                .find(|(row, _)| row.outgoing == outgoing)
                .map(|(row, position)| Stored {
                    owner: row.owner,
                    position: *position,
                    at: message.stored_at,
                    archived: row.archived,
                    debt: row.debt,
                })
        };

        let mut refused = None;
        if let Some(recipients) = message.recipients {
            let stored = stored(false);
            let accepted = self.deliver_incoming(&Incoming {
                stanza: &message.stanza,
                to: &message.to,
                recipients,
                carbons: message.carbons.received,
                stored,
            });
            // A message that is stored for later delivery is never bounced.
            if !stored.is_some_and(|stored| stored.debt) {
                refused = accepted.err();
            }
        }

        if let Some(push) = &self.push {
            push.wake_for(message, positions);
        }
        self.sessions
            .hooks
            .delivered(&message.events, message.is_stored());

        if let Some(outward) = message.outward {
            let outbound = Outbound {
                stanza: message.stanza.clone(),
                outbox_seq: outward.outbox_seq(),
            };
            if let Err(error) = self.remote_domains.deliver_locally(outbound) {
                self.bounce(&message.stanza, &error);
            }
        }

        // A message to the sender's own account needs no sent carbons: every resource already got it, directly or as a received
        // carbon.
        if message.carbons.sent && message.from.bare_str() != message.to.bare_str() {
            self.sent_carbons(&message.from, &message.stanza, stored(true));
        }

        // A bounce replaces the report of delivery that the sender has requested (XEP-0079).
        if let Some(refused) = refused {
            return Err(refused);
        }
        if let Some(notification) = &message.notification {
            self.reply(notification.clone());
        }
        Ok(())
    }

    /// Delivers a message. Fails if no resource has accepted it.
    fn deliver_incoming(&self, incoming: &Incoming<'_>) -> Result<(), Refused> {
        let stanza = self.identified(incoming.stanza, incoming.to.bare_str(), incoming.stored);
        self.sessions
            .with(incoming.to.bare_str(), |entry| match entry {
                Some(entry) => deliver_to_entry(entry, incoming, &stanza),
                None => Err(Refused::Closed),
            })
    }

    /// Records a committed message that could not be delivered as a debt, and tells one of the account's sessions to read it from
    /// storage.
    pub fn owe(&self, account: &str, position: Position) {
        self.sessions.with(account, |entry| {
            if let Some(entry) = entry {
                entry.ledger.add(position, Holders::new());
                entry.request_owed_read();
            }
        });
    }

    /// XEP-0280 §8: copies a message that one resource sent to the account's other resources.
    fn sent_carbons(&self, sender: &Jid, stanza: &Stanza, stored: Option<Stored>) {
        self.sessions.with(sender.bare_str(), |entry| {
            let Some(entry) = entry else { return };
            let mut wrapped: Option<Stanza> = None;
            for handle in entry.sessions.iter().filter(|handle| handle.carbons()) {
                let wants_id = handle.own_carbons() && stored.is_some_and(|stored| stored.archived);
                if handle.full.as_str() == sender.as_str() && !wants_id {
                    continue;
                }
                let inner = wrapped
                    .get_or_insert_with(|| self.identified(stanza, sender.bare_str(), stored));
                let copy = carbons::sent(inner, &handle.bare, &handle.full);
                let is_full = handle.mailbox.push(Delivery::copy(copy)) == Err(Refused::Full);
                if is_full && stored.is_some_and(|stored| stored.archived) {
                    let copy = carbons::sent(inner, &handle.bare, &handle.full);
                    overflow::push_sent_copy(handle, copy);
                }
            }

            // An error reply to the message must be copied too (XEP-0280 §6.1).
            if wrapped.is_some() {
                entry.copied.note(stanza);
            }
        });
    }

    /// Adds the owner's stanza-id (XEP-0359 §3) and the row's time if the message is archived.
    pub fn identified(&self, stanza: &Stanza, by: &str, stored: Option<Stored>) -> Stanza {
        let Some(stored) = stored.filter(|stored| stored.archived) else {
            return stanza.clone();
        };
        let id = self.ids.encode(stored.owner, stored.position.0);
        let element = stanza_id::fragment(by, &id);
        let identified = stanza.rewrite().append(&element).build();
        match stored.at {
            Some(at) => stanza_id::with_stored_time(identified, at.0),
            None => identified,
        }
    }

    /// Returns an error to the sender of an undeliverable IQ request or message. Headlines and errors are not answered.
    pub fn bounce(&self, stanza: &Stanza, error: &StanzaError) {
        let bounces = match stanza.kind() {
            Kind::Message => !matches!(
                stanza.message_type(),
                MessageType::Headline | MessageType::Error
            ),
            Kind::Iq => matches!(stanza.iq_type(), Ok(IqType::Get | IqType::Set)),
            Kind::Presence => false,
        };
        if bounces && let Some(reply) = error_reply(stanza, error) {
            self.reply(reply);
        }
    }

    /// Tells the sender that the recipient's mailboxes are full, or that her resource has gone since the pipeline checked it.
    fn bounce_refused(&self, message: &Stanza, refused: Refused) {
        // A room's message is refused only if the session has not joined that room, which is then to remove the occupant.
        if refused != Refused::Full || is_groupchat(message) {
            self.bounce_undelivered(message);
        } else if let Some(reply) = error_reply(message, &mailbox_full()) {
            // A headline is answered too, because its recipient is not offline (RFC 6121 §8.5.2.2.1).
            self.reply(reply);
        }
    }

    /// Tells the sender that no session took a stanza.
    pub fn bounce_undelivered(&self, stanza: &Stanza) {
        // An offline recipient causes no error either, so this one would reveal that there was a session.
        if offline::is_dropped_silently(stanza) {
            return;
        }

        // A room removes an occupant who answers a private message with `service-unavailable`, but forwards a temporary error.
        let condition = if stanza.has("x", ns::MUC_USER) && !is_groupchat(stanza) {
            StanzaCondition::ResourceConstraint
        } else {
            StanzaCondition::ServiceUnavailable
        };
        self.bounce(stanza, &StanzaError::new(condition));
    }

    /// Sends the server's reply to a stanza to its sender, wherever that is. It is not stored.
    pub fn reply(&self, reply: Stanza) {
        if reply
            .to()
            .is_some_and(|sender| self.remote_domains.has(sender))
        {
            return self.remote_domains.tell(reply);
        }

        let peers = &self.sessions.peers;
        match reply.to().and_then(|sender| peers.remote_slot(sender)) {
            Some(slot) => peers.send(slot, &messages::Bounce { error: reply }, drop),
            None => self.bounce_locally(&reply),
        }
    }

    /// Delivers an error to the session on this member that it is addressed to.
    pub fn bounce_locally(&self, reply: &Stanza) {
        let Some(sender) = reply.to().and_then(Jid::to_full) else {
            return;
        };
        self.sessions.with(sender.bare_str(), |entry| {
            let Some(entry) = entry else { return };
            let Some(handle) = entry.find(sender.resource()).cloned() else {
                return;
            };
            let _ = handle.mailbox.push(Delivery::answer(reply.clone()));
            // If the failed message was copied to other resources, they get its error too (XEP-0280 §6.1).
            if entry.copied.is_answered_by(reply) {
                received_carbons(entry, &[handle], reply, None, &mut Holders::new());
            }
        });
    }

    /// Delivers an IQ to the resource that it names.
    ///
    /// # Errors
    /// The error for its sender, if that resource is not bound, is invisible or has no room.
    pub fn iq(&self, to: &FullJid, stanza: Stanza) -> Result<(), StanzaError> {
        let handle = self.sessions.find(to);
        let handle = handle.filter(|handle| !handle.hides_from(&stanza));
        match handle.map(|handle| handle.mailbox.push(Delivery::direct(stanza))) {
            Some(Ok(())) => Ok(()),
            Some(Err(Refused::Full)) => Err(mailbox_full()),
            _ => Err(StanzaError::new(StanzaCondition::ServiceUnavailable)),
        }
    }

    /// Delivers a stanza to every resource for which `wanted` returns true. Returns how many accepted it.
    pub fn each(
        &self,
        account: &BareJid,
        stanza: &Stanza,
        wanted: impl Fn(&SessionHandle) -> bool,
    ) -> usize {
        self.sessions.with(account.as_str(), |entry| {
            let sessions = entry
                .map(|entry| entry.sessions.as_slice())
                .unwrap_or_default();
            let wanted = sessions.iter().filter(|handle| wanted(handle));
            wanted
                .filter(|handle| handle.mailbox.push(Delivery::copy(stanza.clone())).is_ok())
                .count()
        })
    }
}

impl Deliver for LocalDelivery {
    fn committed(&self, message: &Message, positions: &[Position]) {
        // For the offline limit, the message now counts as stored instead of submitted.
        if let Some(owed) = &message.owed {
            owed.stored();
        }
        self.deliver(message, positions);
    }

    fn failed(&self, message: &Message, positions: &[Position]) {
        let rows = message.rows.iter().zip(positions);
        // Position 0 means that no row was written, because its owner has been removed.
        for (_, position) in rows.filter(|(row, position)| row.debt && position.0 > 0) {
            self.owe(message.to.bare_str(), *position);
        }
    }

    fn markers(&self, message: &Message) -> Vec<PushDue> {
        let markers = self.push.as_ref().map(|push| push.markers_for(message));
        markers.unwrap_or_default()
    }

    fn paid(&self) -> Vec<(AccountId, Acknowledged)> {
        self.sessions.take_dirty_ledgers()
    }

    fn acknowledged(&self, bare: &str, account: AccountId) -> Position {
        self.sessions.with(bare, |entry| {
            // After an account is removed and its name registered again, the ledger may belong to the other account.
            let entry = entry.filter(|entry| {
                let session = entry.sessions.first();
                session.is_some_and(|session| session.account == Some(account))
            });
            entry.map_or(Position(0), |entry| entry.ledger.up_to())
        })
    }

    fn number(&self, domain: &str) -> i64 {
        self.remote_domains.number(domain)
    }

    fn stanza_ids(&self) -> Option<Arc<StanzaIds>> {
        Some(self.ids.clone())
    }
}

/// The error for a stanza that does not fit into its recipient's mailbox.
pub fn mailbox_full() -> StanzaError {
    StanzaError::new(StanzaCondition::ResourceConstraint)
        .kind(ErrorType::Wait)
        .text("the recipient's client has not read its earlier stanzas yet; try again later")
}

/// Whether a message is a room's broadcast.
pub fn is_groupchat(message: &Stanza) -> bool {
    message.message_type() == MessageType::Groupchat
}

#[cfg(test)]
mod tests;

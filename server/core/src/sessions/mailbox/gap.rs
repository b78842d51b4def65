//! Records a session's gaps. A session with a gap cannot be resumed: only a new login makes its client read the archives and join
//! its rooms again.
//!
//! A mailbox, the queue of stanzas for a session's client, has a size limit. This file decides what the loss of a stanza that
//! does not fit means. Many losses are repaired and leave no gap. A message with a delivery debt (`debt`) stays in storage, and
//! is read from there later. A local room catches its occupant up. For dropped presence and PEP notifications, the mailbox notes
//! in `missed` that the current state must be sent again.
//!
//! The stanza's `Origin` says where it comes from. `Direct` is a stanza that somebody sent to this account or resource. `Copy` is
//! presence, a carbon copy or a notification that the server made. `Room` comes from a local room. `Push` reports a change of the
//! account's own data, such as its roster, and is unrelated to push notifications. A `position` above 0 marks a message that is
//! in a local room's archive.

use std::sync::atomic::Ordering;

use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::{sub, user};
use eider_xmpp::payload::visible::is_retraction;
use eider_xmpp::stanza::{Kind, MessageType, PresenceType, Stanza};
use serde::{Deserialize, Serialize};

use super::{Delivery, Inner, Mailbox, Origin, Refused};

/// What a session has missed, in order of severity. The names are saved with the session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Gap {
    /// The client's state may be stale, for example a room's occupant list. A connected client can continue.
    State,
    /// A message, a contact request, or the user's own removal from a room.
    Messages,
}

impl Delivery {
    /// The gap that dropping this stanza leaves. `None` if it is sent again later, or has no meaning later.
    pub fn gap_if_dropped(&self) -> Option<Gap> {
        let stanza = &self.stanza;
        match (stanza.kind(), self.origin) {
            // Without the push, the client's copy of its roster or of similar data is outdated.
            (_, Origin::Push) => Some(Gap::State),
            // A request or its answer has no meaning later.
            (Kind::Iq, _) => None,
            (Kind::Message, Origin::Direct) if self.debt.is_some() => None,
            _ if self.is_repeated_by_room() => None,
            (Kind::Presence, _) => presence_gap(stanza),
            // A MUC/Sub event wraps a stanza of the room. One that cannot be unwrapped counts as content.
            (Kind::Message, _) if sub::is_event(stanza) => sub::unwrap(stanza)
                .is_none_or(|inner| has_content(&inner))
                .then_some(Gap::Messages),
            (Kind::Message, Origin::Copy) if is_replaced_by_last_item(stanza) => None,
            (Kind::Message, _) => has_content(stanza).then_some(Gap::Messages),
        }
    }

    /// Whether this is a local room's stanza whose loss the room repairs by itself if the mailbox refuses it. That is true of
    /// archived messages, other group chat messages and all stanzas that are not messages. It is not true of private messages.
    pub fn is_repeated_by_room(&self) -> bool {
        self.origin == Origin::Room
            && (self.position > 0
                || self.stanza.kind() != Kind::Message
                || self.stanza.message_type() == MessageType::Groupchat)
    }
}

/// The gap that dropping a presence leaves. The availability of contacts is sent again, but that of a remote room's occupants is
/// not.
fn presence_gap(presence: &Stanza) -> Option<Gap> {
    if presence.presence_type() == Ok(PresenceType::Subscribe) {
        return Some(Gap::Messages);
    }
    if !presence.has("x", ns::MUC_USER) {
        return None;
    }
    let is_own = user::is_own_presence(presence);
    let has_left = is_own && presence.presence_type() == Ok(PresenceType::Unavailable);
    Some(if has_left { Gap::Messages } else { Gap::State })
}

/// Whether this is a PEP notification of a node whose last item is its whole state, so that resending that item repairs the loss.
/// A sender that is a domain is a pubsub service, not PEP. Bookmarks and displayed markers have one item per conversation.
fn is_replaced_by_last_item(message: &Stanza) -> bool {
    let Some(event) = message.child("event", ns::PUBSUB_EVENT) else {
        return false;
    };
    let node = event.first_child().and_then(|items| items.attr("node"));
    message.from().is_some_and(|from| !from.is_domain())
        && !matches!(node, Some(ns::BOOKMARKS | ns::DISPLAYED))
}

/// Whether a message is more than a chat state, or the carbon copy of one. Unknown payloads count as content.
fn has_content(message: &Stanza) -> bool {
    message.children().any(|child| {
        if child.ns == ns::MUC_USER {
            // An empty element only marks a private message.
            return child.element().first_child().is_some();
        }
        if child.ns != ns::CARBONS {
            return is_content(&child.ns, child.name);
        }
        let carbon = child.element();
        // The original message is two levels down, inside `forwarded`. Its children are the parts to examine.
        let copied = carbon.children().flat_map(Element::children);
        let mut parts = copied.flat_map(Element::children);
        parts.any(|part| is_content(part.ns(), part.name()))
    })
}

/// Whether a child of a message is content, as opposed to a chat state or to metadata that accompanies any message.
fn is_content(namespace: &str, name: &str) -> bool {
    name != "thread"
        && !matches!(
            namespace,
            ns::CHAT_STATES | ns::HINTS | ns::STANZA_ID | ns::OCCUPANT_ID
        )
}

impl Inner {
    /// Records the gap that a stanza leaves because it does not fit.
    pub(super) fn note_dropped(&mut self, delivery: &Delivery) {
        if self.gap != Some(Gap::Messages) {
            self.gap = self.gap.max(delivery.gap_if_dropped());
        }
        self.note_unqueued_retraction(delivery);
    }

    /// Records a gap if a stanza that the session does not get now is a retraction. A resumption would resend the retracted text.
    pub(super) fn note_unqueued_retraction(&mut self, delivery: &Delivery) {
        if self.gap.is_none() && is_retraction(&delivery.stanza) {
            self.gap = Some(Gap::State);
        }
    }

    /// Whether a local room's stanza that does not fit is dropped without an error. This applies only while the session is
    /// *asleep*: disconnected, with a device that has push notifications. After an error, a room without an archive would remove
    /// the occupant, whose device would then get no more notifications.
    ///
    /// An archived message (one with a `position`) is still refused, so that the room sends it later, unless a gap already rules
    /// out resuming the session.
    pub(super) fn drops_silently(&self, delivery: &Delivery) -> bool {
        self.is_asleep
            && delivery.origin == Origin::Room
            && (delivery.position == 0 || self.gap.is_some())
    }

    /// Decides whether a closed mailbox still accepts a stanza. With `Ok`, the caller goes on as for an open mailbox.
    ///
    /// Only a mailbox that was closed by [`Mailbox::close_for_restart`] accepts anything, because its session is being saved and
    /// will be restored. It accepts the messages that no room will repeat, and any other stanza whose loss would leave a gap.
    pub(super) fn admit_late(&mut self, delivery: &Delivery) -> Result<(), Refused> {
        let is_message = delivery.stanza.kind() == Kind::Message && !delivery.is_repeated_by_room();
        if !self.queues_after_close || !(is_message || delivery.gap_if_dropped().is_some()) {
            return Err(Refused::Closed);
        }
        // This flag makes the caller leave messages with a delivery debt in storage instead of queueing them. The restored
        // session reads them from there in order.
        self.must_read_storage = true;
        Ok(())
    }
}

impl Mailbox {
    /// What the session has missed.
    pub fn gap(&self) -> Option<Gap> {
        self.inner.lock().gap
    }

    /// The gap that the session would have if it were saved and restored now. Dropped presence and notifications (`missed`) then
    /// count as a gap too, because the saved form does not record that they must be sent again.
    pub fn gap_if_restored(&self) -> Option<Gap> {
        let inner = self.inner.lock();
        inner.gap.max(inner.missed.any().then_some(Gap::State))
    }

    /// Records a gap that arose outside the mailbox.
    pub fn add_gap(&self, gap: Gap) {
        let mut inner = self.inner.lock();
        if inner.gap < Some(gap) {
            inner.gap = Some(gap);
            self.announce_gap();
        }
    }

    /// Notifies the session of a new gap. Call it under the lock, so that the session learns of it before writing a later stanza.
    pub(super) fn announce_gap(&self) {
        self.has_new_gap.store(true, Ordering::Release);
        self.waker.wake();
    }

    /// Whether [`Mailbox::gap`] or [`Mailbox::gap_if_restored`] has grown since the last call. It takes no lock.
    pub fn take_new_gap(&self) -> bool {
        // The flag is nearly always clear, and the load then avoids the cost of an atomic write.
        self.has_new_gap.load(Ordering::Acquire) && self.has_new_gap.swap(false, Ordering::AcqRel)
    }

    /// Records whether the session is disconnected and its device has push notifications.
    pub fn set_asleep(&self, is_asleep: bool) {
        self.inner.lock().is_asleep = is_asleep;
    }
}

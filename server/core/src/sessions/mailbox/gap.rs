//! A *gap* records that a session has missed stanzas that nothing will send again. A session with a gap cannot be resumed: only a
//! new login makes its client read the archives and join its rooms again.

use std::sync::atomic::Ordering;

use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::sub;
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
            (_, Origin::Push) => Some(Gap::State),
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

    /// Whether this is a local room's stanza whose loss the room repairs by itself if the mailbox refuses it. That is true of all
    /// its stanzas except private messages.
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
    let x = presence.child("x", ns::MUC_USER)?;
    // Status code 110 marks the user's own presence in a room (XEP-0045).
    let is_own = x.children().any(|child| child.attr("code") == Some("110"));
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
        let copied = carbon.children().flat_map(Element::children);
        let mut parts = copied.flat_map(Element::children);
        parts.any(|part| is_content(part.ns(), part.name()))
    })
}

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
    }

    /// Whether a local room's stanza that does not fit is dropped without an error. After an error, a room without an archive
    /// would remove the occupant, whose device would then get no more push notifications. An archived message (one with a
    /// `position`) is refused instead, so that the room sends it later, unless a gap already rules out resuming the session.
    pub(super) fn drops_silently(&self, delivery: &Delivery) -> bool {
        self.is_asleep
            && delivery.origin == Origin::Room
            && (delivery.position == 0 || self.gap.is_some())
    }

    /// Handles a stanza for a closed mailbox. `Ok` means that it is queued as usual, for [`Mailbox::close_for_restart`].
    pub(super) fn admit_late(&mut self, delivery: &Delivery) -> Result<(), Refused> {
        let is_message = delivery.stanza.kind() == Kind::Message && !delivery.is_repeated_by_room();
        if !self.queues_after_close || !(is_message || delivery.gap_if_dropped().is_some()) {
            return Err(Refused::Closed);
        }
        // Stored messages are not queued. The restored session reads them from storage in order.
        self.must_read_storage = true;
        Ok(())
    }
}

impl Mailbox {
    /// What the session has missed.
    pub fn gap(&self) -> Option<Gap> {
        self.inner.lock().gap
    }

    /// The gap that the session would have if it were saved and restored now. Dropped presence and notifications count as a gap
    /// too, because the saved form does not record that they must be resent.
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
        self.has_new_gap.load(Ordering::Acquire) && self.has_new_gap.swap(false, Ordering::AcqRel)
    }

    /// Records whether the session is disconnected and its device has push notifications.
    pub fn set_asleep(&self, is_asleep: bool) {
        self.inner.lock().is_asleep = is_asleep;
    }
}

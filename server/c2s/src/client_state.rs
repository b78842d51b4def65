//! XEP-0352: Client State Indication. Holds back stanzas that an inactive client does not need immediately. It does no I/O.

use eider_core::sessions::SessionHandle;
use eider_core::sessions::mailbox::{Delivery, Origin};
use eider_xmpp::element::Element;
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::sub;
use eider_xmpp::payload::visible::{is_only_chat_state, is_retraction, visible};
use eider_xmpp::stanza::{Kind, PresenceType, Stanza};

/// The most stanzas that are held back. One more wakes the client's connection.
const HELD_MAX: usize = 512;
/// The most bytes that are held back.
const HELD_MAX_BYTES: usize = 64 * 1024;

/// What to do with a stanza for an inactive client.
#[derive(Debug, PartialEq, Eq)]
enum Urgency {
    /// Written at once, after everything held back.
    Important,
    /// Held back; the latest per sender is enough.
    Presence,
    /// Held back, and never replaced by a later stanza.
    Deferrable,
    /// Dropped: it has no meaning later.
    Discardable,
}

/// Whether a session's client is inactive, and the stanzas held back for it. A new stream resets this (XEP-0352 §5).
#[derive(Debug, Default)]
pub struct ClientState {
    inactive: bool,
    /// Allocated only while stanzas are held back.
    held: Option<Box<HeldStanzas>>,
}

#[derive(Debug, Default)]
struct HeldStanzas {
    /// Oldest first.
    stanzas: Vec<(Urgency, Delivery)>,
    bytes: usize,
}

impl ClientState {
    /// Whether the client said it is inactive.
    pub fn is_inactive(&self) -> bool {
        self.inactive
    }

    /// The client is inactive from now on.
    pub fn deactivate(&mut self) {
        self.inactive = true;
    }

    /// Marks the client as active, and returns the held stanzas in order.
    pub fn activate(&mut self) -> Vec<Delivery> {
        self.inactive = false;
        self.release()
    }

    /// The bytes that the held stanzas count against the queue's limit.
    pub fn held_bytes(&self) -> usize {
        self.held.as_ref().map_or(0, |held| held.bytes)
    }

    /// Removes and returns the held stanzas in order.
    pub fn release(&mut self) -> Vec<Delivery> {
        let held = self
            .held
            .take()
            .map(|held| held.stanzas)
            .unwrap_or_default();
        held.into_iter().map(|(_, delivery)| delivery).collect()
    }

    /// Whether a stanza must not be held back because it is a room's copy of the user's own read marker, which removes a
    /// notification. The marker is the user's own if it comes from an address to which the session has sent directed presence, as
    /// it does to its own nickname when it joins a room.
    pub fn is_urgent(&self, stanza: &Stanza, to: &SessionHandle) -> bool {
        self.inactive
            && stanza.has("displayed", ns::MARKERS)
            && stanza
                .from()
                .is_some_and(|from| to.directed().contains(from))
    }

    /// Returns the stanzas to send now: none, or the held ones followed by this one.
    pub fn pass(&mut self, delivery: Delivery) -> Vec<Delivery> {
        if !self.inactive {
            return vec![delivery];
        }
        if self.is_held_already(&delivery) {
            return Vec::new();
        }
        match urgency(&delivery.stanza) {
            // A stored message (a delivery debt) is never dropped, because the client must acknowledge it.
            Urgency::Discardable if delivery.debt.is_none() => Vec::new(),
            urgency @ (Urgency::Presence | Urgency::Deferrable) if self.can_hold(&delivery) => {
                self.hold(urgency, delivery);
                Vec::new()
            }
            _ => {
                let mut all = self.release();
                all.push(delivery);
                all
            }
        }
    }

    /// Whether a room repeats a broadcast after a move. It must not take the place of the original, behind later ones.
    fn is_held_already(&self, delivery: &Delivery) -> bool {
        let room = delivery.stanza.from().map(Jid::bare_str);
        let mut held = self.held.iter().flat_map(|held| &held.stanzas);
        !delivery.step.is_none()
            && delivery.origin != Origin::Answer
            && held.any(|(_, old)| {
                old.step >= delivery.step && old.stanza.from().map(Jid::bare_str) == room
            })
    }

    fn can_hold(&self, delivery: &Delivery) -> bool {
        let count = self.held.as_ref().map_or(0, |held| held.stanzas.len());
        // A message that answers the client's own request, such as an archive result, is sent at once.
        let is_requested =
            delivery.origin == Origin::Answer && delivery.stanza.kind() == Kind::Message;
        !is_requested
            && count < HELD_MAX
            && self.held_bytes() + delivery.cost_bytes() <= HELD_MAX_BYTES
    }

    fn hold(&mut self, urgency: Urgency, delivery: Delivery) {
        let held = self.held.get_or_insert_default();
        let is_replaced = |old: &(Urgency, Delivery)| {
            old.0 == Urgency::Presence && old.1.stanza.from() == delivery.stanza.from()
        };
        if urgency == Urgency::Presence
            && let Some(index) = held.stanzas.iter().position(is_replaced)
        {
            let (_, replaced) = held.stanzas.remove(index);
            held.bytes -= replaced.cost_bytes();
        }
        held.bytes += delivery.cost_bytes();
        held.stanzas.push((urgency, delivery));
    }
}

fn urgency(stanza: &Stanza) -> Urgency {
    if stanza.is_error() || visible(stanza).is_some() || is_retraction(stanza) {
        return Urgency::Important;
    }
    match (stanza.kind(), stanza.from()) {
        (Kind::Presence, Some(_)) => presence_urgency(stanza),
        (Kind::Message, Some(from)) => message_urgency(stanza, from),
        _ => Urgency::Important,
    }
}

fn presence_urgency(presence: &Stanza) -> Urgency {
    if !matches!(
        presence.presence_type(),
        Ok(PresenceType::Available | PresenceType::Unavailable)
    ) {
        return Urgency::Important;
    }
    let Some(x) = presence.child("x", ns::MUC_USER) else {
        return Urgency::Presence;
    };
    // Status code 110 marks the user's own presence in a room (XEP-0045).
    let concerns_user =
        |child: &Element| child.attr("code") == Some("110") || child.name() == "destroy";
    if x.children().any(concerns_user) {
        Urgency::Important
    } else if x.has("status", ns::MUC_USER) {
        // For example a kick or a new nickname, which the occupant's next presence does not show.
        Urgency::Deferrable
    } else {
        Urgency::Presence
    }
}

fn message_urgency(message: &Stanza, from: &Jid) -> Urgency {
    // A MUC/Sub event is as urgent as the stanza that it wraps. Only one level is unwrapped.
    if sub::is_event(message) {
        let inner = sub::unwrap(message).filter(|inner| !sub::is_event(inner));
        return inner.map_or(Urgency::Important, |inner| urgency(&inner));
    }
    if is_only_chat_state(message) {
        return Urgency::Discardable;
    }
    // Messages from the user's own account, such as its read markers and PEP events, remove notifications and must not wait. The
    // exception is the carbon copy of a received message, which is as urgent as that message.
    if message.to().map(Jid::bare_str) == Some(from.bare_str()) {
        let copied = received_carbon(message);
        return copied.map_or(Urgency::Important, |copied| urgency(&copied));
    }
    let can_wait = message.children().any(|child| match child.ns.as_ref() {
        ns::MARKERS => child.name != "markable",
        ns::RECEIPTS => child.name == "received",
        // Only PEP events can wait. Events from a pubsub service may be the app's main purpose.
        ns::PUBSUB_EVENT => from.localpart().is_some(),
        _ => false,
    });
    if can_wait {
        Urgency::Deferrable
    } else {
        Urgency::Important
    }
}

/// The message that another of the user's clients has received (XEP-0280 §7).
fn received_carbon(message: &Stanza) -> Option<Stanza> {
    let received = message.child("received", ns::CARBONS)?;
    let copied = received
        .child("forwarded", ns::FORWARD)?
        .child("message", ns::CLIENT)?;
    Stanza::parse_stored(copied.to_xml().into()).ok()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn presence(from: usize, status_bytes: usize) -> Delivery {
        let status = "x".repeat(status_bytes);
        let xml = format!("<presence from='a{from}@b/c'><status>{status}</status></presence>");
        Delivery::copy(Stanza::parse_stored(Bytes::from(xml)).expect("well-formed"))
    }

    #[test]
    fn held_stanzas_are_counted_and_limited_in_bytes() {
        let mut state = ClientState::default();
        state.deactivate();
        for _ in 0..3 {
            assert!(state.pass(presence(1, 20_000)).is_empty());
        }
        assert!(state.held_bytes() < 21_000, "the latest is enough");
        assert!(state.pass(presence(2, 20_000)).is_empty());
        assert!(state.pass(presence(3, 20_000)).is_empty());
        assert_eq!(state.pass(presence(4, 20_000)).len(), 4);
        assert_eq!(state.held_bytes(), 0);
    }
}

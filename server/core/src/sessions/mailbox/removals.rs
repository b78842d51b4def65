//! Tells a client that it is out of a remote room whose message it has missed, as a local room would (XEP-0045 §11.1, status 333).
//! The client then joins again and reads the room's archive. Until then the room's messages are held off, because a later one
//! would hide the loss.
//!
//! The room is not told. To it, the second join only asks for its state again (XEP-0045 §7.2.1), so the user keeps her role.

use eider_xmpp::element::Element;
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::user::{self, Item};
use eider_xmpp::payload::muc::{Affiliation, Role};
use eider_xmpp::stanza::{Kind, MessageType, Stanza};

use super::{Delivery, Inner, Mailbox};

/// The session's addresses in the rooms that its client must join again. It has sent directed presence to each.
#[derive(Default)]
pub(super) struct Removals(Vec<Jid>);

impl Removals {
    fn has(&self, room: &Jid) -> bool {
        self.0.iter().any(|own| own.bare_str() == room.bare_str())
    }
}

fn removal(occupant: &Jid) -> Stanza {
    let item = Item {
        affiliation: Affiliation::None,
        role: Role::None,
        jid: None,
        nick: None,
        actor: None,
        reason: Some("This client has missed messages. Join again to get them."),
    };
    let presence = Element::new("presence", ns::CLIENT)
        .with_attr("type", "unavailable")
        .with_attr("from", occupant.as_str());
    let x = user::x(Some(&item), &[110, 333], None);
    Stanza::from_element(&presence).rewrite().append(&x).build()
}

impl Inner {
    /// Whether this is a message of a room that the client must join again.
    pub(super) fn awaits_join(&self, stanza: &Stanza) -> bool {
        self.removals.as_ref().is_some_and(|removals| {
            stanza.kind() == Kind::Message
                && stanza.message_type() == MessageType::Groupchat
                && stanza.from().is_some_and(|room| removals.has(room))
        })
    }

    /// Ends a removal when the user's own presence in that room is queued, which is the room's answer to a join.
    pub(super) fn note_own_presence(&mut self, stanza: &Stanza) {
        let Some(removals) = &mut self.removals else {
            return;
        };
        let Some(from) = stanza.from().filter(|_| stanza.kind() == Kind::Presence) else {
            return;
        };
        // Old rooms send no status code.
        if removals.0.contains(from) || user::is_own_presence(stanza) {
            removals.0.retain(|own| own.bare_str() != from.bare_str());
        }
        self.removals.take_if(|removals| removals.0.is_empty());
    }
}

impl Mailbox {
    /// Queues the user's removal from a room, even above the limit. Returns false if none of `directed` is an address in it.
    pub(crate) fn remove_from_room(&self, room: &Jid, directed: &[Jid]) -> bool {
        let is_in_room = |own: &&Jid| !own.is_bare() && own.bare_str() == room.bare_str();
        // A change of the nickname leaves both addresses in the list, and a client may recognise only one.
        let addresses = Vec::from_iter(directed.iter().filter(is_in_room));
        if addresses.is_empty() {
            return false;
        }

        let mut inner = self.inner.lock();
        for own in &addresses {
            let _ = inner.push(Delivery::answer(removal(own)));
        }
        let removals = inner.removals.get_or_insert_default();
        removals.0.retain(|own| directed.contains(own));
        removals.0.extend(addresses.into_iter().cloned());
        drop(inner);
        self.waker.wake();
        true
    }
}

//! Decides which earlier stanzas of its client a stanza must wait for.
//!
//! RFC 6120 §10.1 requires the order of stanzas to the same recipient, and of those that affect each other. A room can wait for the
//! database for seconds, so each room has a lane of its own in the inbox, and all other recipients share the *general* lane.

use eider_muc::is_unavailable_presence;
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::stanza::{IqType, Kind, PresenceType, Stanza};

/// A set of lanes, with one bit for each.
pub type Lanes = u32;

pub const GENERAL: Lanes = 1;
pub const ALL: Lanes = Lanes::MAX;
/// Additional rooms share these lanes. That limits the answers which a client can have prepared without reading any.
pub const ROOM_LANES: usize = 16;

/// The recipients that a stanza concerns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// A recipient that is not a local room. Stanzas for rooms wait for it, because it may change the rules that apply to them.
    General,
    /// A ping to the server, which also waits for earlier messages to rooms. A client without stream management has no other way
    /// to learn that its messages are stored.
    Ping,
    /// One local room, or an occupant of it.
    Room,
    /// All recipients: unavailable presence, which leaves the rooms, and a change of who is blocked. A client can also wait for
    /// all its earlier stanzas, with an IQ to its own full JID.
    Everything,
}

impl Scope {
    /// Classifies a stanza from the session with the full JID `sender`.
    pub fn of(stanza: &Stanza, sender: &Jid, is_room: impl FnOnce(&Jid) -> bool) -> Scope {
        let to = stanza.to();
        if to.is_some_and(|to| to.localpart().is_some() && is_room(to)) && !changes_roster(stanza) {
            return Scope::Room;
        }

        let is_server = |to: &Jid| [sender.domain(), sender.bare_str()].contains(&to.as_str());
        match stanza.kind() {
            Kind::Presence if to.is_none() && is_unavailable_presence(stanza) => Scope::Everything,
            Kind::Iq if to == Some(sender) || changes_blocking(stanza) => Scope::Everything,
            Kind::Iq if to.is_none_or(is_server) && stanza.has("ping", ns::PING) => Scope::Ping,
            _ => Scope::General,
        }
    }
}

fn changes_roster(stanza: &Stanza) -> bool {
    use PresenceType::{Subscribe, Subscribed, Unsubscribe, Unsubscribed};
    stanza.kind() == Kind::Presence
        && matches!(
            stanza.presence_type(),
            Ok(Subscribe | Subscribed | Unsubscribe | Unsubscribed)
        )
}

fn changes_blocking(request: &Stanza) -> bool {
    request.iq_type() == Ok(IqType::Set)
        && request
            .children()
            .any(|payload| matches!(payload.ns.as_ref(), ns::BLOCKING | ns::PRIVACY))
}

/// The lane for a stanza to `room`, given the room and the lane of each unhandled stanza before it.
pub fn of_room<'a>(room: &str, unhandled: impl Iterator<Item = (&'a str, Lanes)>) -> Lanes {
    let mut queued = [0_usize; ROOM_LANES];
    for (other, lane) in unhandled {
        if other == room {
            return lane;
        }
        queued[lane.trailing_zeros() as usize - 1] += 1;
    }

    let shortest = (0..ROOM_LANES).min_by_key(|index| queued[*index]);
    GENERAL << (shortest.unwrap_or_default() + 1)
}

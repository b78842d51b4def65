//! Finds the people who would see a stanza, directly or through a room, so that the spam limits can count them.
//!
//! This server cannot tell whether a remote address belongs to a person or to a room, so it infers that from the stanza and from
//! the session's *directed presence*. That is presence which the session has sent to one particular address, and the session
//! keeps a list of those addresses. A room is joined with directed presence to `room@service/nickname`, so the list includes the
//! session's own address in each remote room.

use eider_xmpp::element::Element;
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::entrants::entrants;
use eider_xmpp::payload::visible::is_blank;
use eider_xmpp::stanza::{Kind, MessageType, PresenceType, Stanza};
use smallvec::SmallVec;

use crate::destination::Destination;
use crate::sessions::SessionHandle;
use crate::spec::Component;

/// A person that a stanza reaches.
#[derive(Debug, Clone)]
pub struct Addressee {
    /// A bare JID, or the full JID of a room's occupant.
    pub jid: Jid,
    /// Whether it counts towards the limit on messages. Chat states and directed presence count only towards the limit on people.
    pub is_message: bool,
    /// Whether the stanza is a contact request.
    pub is_request: bool,
    /// Whether the stanza shows more than the sender's name.
    pub has_text: bool,
    /// Whether the address reaches somebody only if this server has such an account.
    pub needs_account: bool,
}

impl Addressee {
    fn new(jid: Jid, is_message: bool, stanza: &Stanza, destination: Destination<'_>) -> Addressee {
        let is_presence = stanza.kind() == Kind::Presence;
        let needs_account = match destination {
            // With an account source, a missing account may still be created. An invitee can be on another domain than `host`.
            Destination::Account(host) | Destination::Component(_, host) => {
                host.source.kind.is_none() && host.name == jid.domain()
            }
            Destination::Server(_) | Destination::Remote => false,
        };
        let has_text = if is_presence {
            stanza.has("status", ns::CLIENT)
        } else {
            is_message
        };
        Addressee {
            jid,
            is_message,
            // The only presence that counts as a message is a subscription request.
            is_request: is_presence && is_message,
            has_text,
            needs_account,
        }
    }
}

/// The people that a session's stanza reaches. Room joins and group chat messages are not counted, because the occupants have
/// chosen to be there and the room has moderators.
pub fn addressees(
    from: &SessionHandle,
    stanza: &Stanza,
    to: &Jid,
    destination: Destination<'_>,
) -> SmallVec<Addressee, 1> {
    let is_room = matches!(destination, Destination::Component(Component::Rooms, _));
    let is_account = matches!(destination, Destination::Account(_));
    let mut all = SmallVec::<Addressee, 1>::new();
    let mut add = |jid: Jid, is_message: bool| {
        // Servers, services and the sender's own account are not counted.
        if jid.localpart().is_some() && jid.bare_str() != from.bare.as_str() {
            all.push(Addressee::new(jid, is_message, stanza, destination));
        }
    };
    let invitees = invitees(stanza);
    // Whether `to` looks like a room that will pass the stanza on to the invitees.
    let is_forwarded = !invitees.is_empty() && !is_account && to.is_bare();
    for jid in invitees {
        add(jid, true);
    }
    match stanza.kind() {
        Kind::Message => {
            let has_body = || stanza.has("body", ns::CLIENT);
            // `is_room` is true only for local rooms. A remote room is recognised by the type `groupchat`, or by an invitation
            // without a body.
            let is_for_room = to.is_bare()
                && match stanza.message_type() {
                    MessageType::Groupchat => !is_account,
                    _ => is_room || (is_forwarded && !has_body()),
                };
            if !is_for_room && (!stanza.is_error() || has_body()) {
                // All occupants share the room's bare JID, so only the full JID identifies the person.
                let is_occupant = is_room || (!is_account && is_in_room(from, to));
                let jid = if is_occupant {
                    to.clone()
                } else {
                    to.bare().to_jid()
                };
                add(jid, !is_blank(stanza));
            } else if is_forwarded && !is_room {
                // A remote address may be a person's, whose client shows the invitation.
                add(to.clone(), false);
            }
        }
        Kind::Presence if !is_room => {
            // Presence to a remote full JID may be a room join, or an update for a room that was joined earlier. A spammer can
            // hardly use it to reach a person, whose resource would have to be guessed.
            let is_join = || {
                !is_account
                    && !to.is_bare()
                    && (stanza.has("x", ns::MUC) || from.has_directed(to.bare_str()))
            };
            match stanza.presence_type() {
                Ok(PresenceType::Subscribe) => add(to.bare().to_jid(), true),
                Ok(PresenceType::Available) if !is_join() => add(to.bare().to_jid(), false),
                Ok(PresenceType::Unavailable) if stanza.has("status", ns::CLIENT) && !is_join() => {
                    add(to.bare().to_jid(), false);
                }
                _ => {}
            }
        }
        Kind::Presence | Kind::Iq => {}
    }
    all
}

/// Whether the session has joined the remote room that `to` is an occupant of. That is assumed if it has sent directed presence
/// to another full JID with the same bare JID, which would be its own nickname there.
fn is_in_room(from: &SessionHandle, to: &Jid) -> bool {
    let is_own_nick = |own: &Jid| own.bare_str() == to.bare_str() && !own.is_bare() && own != to;
    !to.is_bare() && from.has_directed(to.bare_str()) && from.directed().iter().any(is_own_nick)
}

/// The bare JIDs that a stanza asks a room to write to. These are the people whom it adds to the room (`entrants`), for example
/// by an invitation or an affiliation, and an inviter whom it declines (XEP-0045 §7.8.2).
fn invitees(stanza: &Stanza) -> Vec<Jid> {
    let mut all: Vec<Jid> = entrants(stanza)
        .into_iter()
        .filter_map(|one| one.jid)
        .collect();
    let is_message = stanza.kind() == Kind::Message;
    let x = is_message
        .then(|| stanza.child("x", ns::MUC_USER))
        .flatten();
    let declines = x
        .iter()
        .flat_map(Element::children)
        .filter(|one| one.name() == "decline");
    let inviters = declines.filter_map(|one| Jid::parse(one.attr("to")?).ok());
    all.extend(inviters.map(|jid| jid.bare().to_jid()));
    all
}

//! RFC 6120 §8.2.3 and §8.3.1: builds result and error replies to stanzas

use super::{Fragment, IqType, Kind, MessageType, Slot, Stanza};
use crate::element::Element;
use crate::error::{StanzaCondition, StanzaError};
use crate::jid::Jid;
use crate::ns;

/// The result of an iq get or set, addressed back, with an optional payload.
pub fn iq_result(request: &Stanza, payload: Option<Element>) -> Stanza {
    let payload = payload.map(Fragment::from);
    let empty = Stanza::empty(Kind::Iq);
    let id = request.id();
    let mut result = empty.rewrite().type_attr("result");
    if let Some(id) = &id {
        result = result.id(id);
    }
    if let Some(from) = request.to() {
        result = result.from(from.clone());
    }
    if let Some(to) = request.from() {
        result = result.to(to.clone());
    }
    if let Some(payload) = &payload {
        result = result.append(payload);
    }
    result.build()
}

/// The error to answer a stanza with; `None` if none may be sent: errors and IQ results are never answered (RFC 6120 §8.3.1).
pub fn error_reply(stanza: &Stanza, error: &StanzaError) -> Option<Stanza> {
    let silent = match stanza.kind() {
        Kind::Iq => matches!(stanza.iq_type(), Ok(IqType::Result | IqType::Error)),
        _ => stanza.is_error(),
    };
    if silent {
        return None;
    }
    let reply = answer(stanza)
        .with_attr("type", "error")
        .with_child(error.to_element());
    Some(Stanza::from_element(&reply))
}

/// The error reply to a stanza with a malformed address. It uses the valid parts of both addresses.
///
/// Any occupant of a room can cause such a stanza by choosing an invalid nickname, and the room would remove a local user who
/// replies with an error. Presence and group chat messages therefore get no reply. A malformed sender gets `bad-request`, because
/// rooms also remove occupants for `jid-malformed`.
pub fn malformed_reply(stanza: &Stanza) -> Option<Stanza> {
    if stanza.kind() == Kind::Presence || stanza.message_type() == MessageType::Groupchat {
        return None;
    }
    let error = if stanza.bad_from() {
        StanzaError::new(StanzaCondition::BadRequest).text("the sender is not a valid JID")
    } else {
        StanzaError::new(StanzaCondition::JidMalformed)
    };
    let (from, to) = stanza.nearest_addresses()?;
    error_reply(&stanza.addressed(&from, &to), &error)
}

impl Stanza {
    /// `from` and `to`, as far as they are valid: see [`Jid::parse_nearest`].
    pub fn nearest_addresses(&self) -> Option<(Jid, Jid)> {
        let nearest = |slot| Jid::parse_nearest(&self.value(slot)?);
        nearest(Slot::From).zip(nearest(Slot::To))
    }
}

fn answer(stanza: &Stanza) -> Element {
    let mut reply = Element::new(stanza.kind().as_str(), ns::CLIENT);
    if let Some(to) = stanza.from() {
        reply.set_attr("to", to.as_str());
    }
    if let Some(from) = stanza.to() {
        reply.set_attr("from", from.as_str());
    } else if stanza.bad_to() {
        // Repeat the invalid address unchanged, so that the sender can match the error to its stanza.
        if let Some(from) = stanza.value(Slot::To) {
            reply.set_attr("from", from);
        }
    }
    if let Some(id) = stanza.id() {
        reply.set_attr("id", id);
    }
    reply
}

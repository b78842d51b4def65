//! XEP-0513: Explicit Mentions, together with the other elements that XEP-0492 §3 counts as mentions: references (XEP-0372) and
//! replies (XEP-0461).

use crate::element::Element;
use crate::jid::Jid;
use crate::ns;
use crate::payload::references;
use crate::stanza::Stanza;

/// §3.2.1.1: the group of everybody in a room.
const CHANNEL: &str = "urn:xmpp:mentions:0#channel";

/// Whom one element of a message mentions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Mentioned {
    /// An account, or an occupant by nickname.
    Address(Jid),
    /// The user with this occupant id (XEP-0421).
    Occupant(String),
    /// Everybody in the room.
    Channel,
    /// Another group, or the author of a message that a reply names only by its id.
    Unknown,
}

/// Everybody who is to be notified of a message because it mentions them.
pub fn mentioned(stanza: &Stanza) -> impl Iterator<Item = Mentioned> + '_ {
    // §3.5: a user whose device has to be woken is not active.
    let notifying = elements(stanza).filter(|one| !has(one, "noping") && !has(one, "active"));
    replied_to(stanza)
        .into_iter()
        .chain(references::mentioned(stanza).map(Mentioned::Address))
        .chain(notifying.map(|one| target(&one)))
}

/// The author of the message that this one answers.
pub fn replied_to(stanza: &Stanza) -> Option<Mentioned> {
    let reply = stanza.find("reply", ns::REPLY)?;
    Some(address(reply.attr("to").as_deref()))
}

/// §3.5.2: whether the sender names somebody without notifying them.
pub(super) fn has_silent_mention(stanza: &Stanza) -> bool {
    elements(stanza).any(|one| has(&one, "noping"))
}

fn elements(stanza: &Stanza) -> impl Iterator<Item = Element> + '_ {
    stanza
        .children()
        .filter(|child| child.is("mention", ns::EXPLICIT_MENTIONS))
        .map(|child| child.element())
}

fn has(mention: &Element, modifier: &str) -> bool {
    mention.has(modifier, ns::EXPLICIT_MENTIONS)
}

fn target(mention: &Element) -> Mentioned {
    match (mention.attr("mentions"), mention.attr("occupantid")) {
        (Some(CHANNEL), _) if mention.attr("uri").is_none() => Mentioned::Channel,
        (Some(_), _) => Mentioned::Unknown,
        (None, Some(id)) => Mentioned::Occupant(id.to_owned()),
        (None, None) => address(mention.attr("jid")),
    }
}

fn address(text: Option<&str>) -> Mentioned {
    let jid = text.and_then(|text| Jid::parse(text).ok());
    jid.map_or(Mentioned::Unknown, Mentioned::Address)
}

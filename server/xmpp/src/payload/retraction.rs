//! XEP-0424: Message Retraction, and XEP-0425: Moderated Message Retraction
//!
//! Clients such as Debian 12's Gajim know only version 0.2 of XEP-0425, so a moderation is written in both versions.

use std::borrow::Cow;

use crate::datetime;
use crate::element::Element;
use crate::ns;
use crate::payload::muc::user;
use crate::payload::occupant_id;
use crate::stanza::{Child, Fragment, Kind, Stanza};

/// A retraction without content passes limits, so a larger one must not carry data in its hints or attributes.
const WITHOUT_CONTENT_BYTES_MAX: usize = 4_096;
const ID_BYTES_MAX: usize = 256;

/// The id of the message that this stanza retracts.
pub fn target(stanza: &Stanza) -> Option<String> {
    let retract = stanza.find("retract", ns::RETRACTION)?;
    retract.attr("id").map(Cow::into_owned)
}

/// A retraction without its fallback text and any other content. It keeps its ids, its hints and the mark of a private message.
pub fn without_content(message: &Stanza) -> Stanza {
    let retract = Element::new("retract", ns::RETRACTION);
    let retract = Fragment::new(&retract.with_attr_opt("id", target(message).as_deref()));
    let private = user::x(None, &[], None);
    let is_content =
        |child: &Child<'_>| !matches!(&*child.ns, ns::STANZA_ID | ns::OCCUPANT_ID | ns::HINTS);

    let mut kept = message.rewrite().strip(&is_content).build();
    if kept.as_bytes().len() > WITHOUT_CONTENT_BYTES_MAX {
        kept = envelope(message);
    }
    let mut rewrite = kept.rewrite().append(&retract);
    if message.has("x", ns::MUC_USER) {
        rewrite = rewrite.append(&private);
    }
    rewrite.build()
}

/// An empty message with the addresses and the type of `message`, and with its id and occupant id if they are short.
fn envelope(message: &Stanza) -> Stanza {
    let id = message.id().filter(|id| id.len() <= ID_BYTES_MAX);
    let kind = message
        .type_attr()
        .filter(|kind| kind.len() <= ID_BYTES_MAX);
    let occupant = message.child("occupant-id", ns::OCCUPANT_ID);
    let occupant = occupant.as_ref().and_then(|one| one.attr("id"));
    let occupant = occupant
        .filter(|id| id.len() <= ID_BYTES_MAX)
        .map(occupant_id::fragment);

    let empty = Stanza::empty(Kind::Message);
    let mut rewrite = empty.rewrite();
    if let Some(kind) = &kind {
        rewrite = rewrite.type_attr(kind);
    }
    if let Some(id) = &id {
        rewrite = rewrite.id(id);
    }
    if let Some(from) = message.from() {
        rewrite = rewrite.from(from.clone());
    }
    if let Some(to) = message.to() {
        rewrite = rewrite.to(to.clone());
    }
    if let Some(occupant) = &occupant {
        rewrite = rewrite.append(occupant);
    }
    rewrite.build()
}

/// Marks a retraction that passes a rule which its recipient's member cannot see, so that it is delivered only if it removes a
/// message. A sender who adds the mark herself gains nothing.
pub fn exempt(message: &Stanza) -> Stanza {
    let mark = Fragment::new(&Element::new("exempt", ns::EIDER_RETRACT));
    let message = without_content(message);
    message.rewrite().append(&mark).build()
}

/// Whether a retraction has the mark of [`exempt`].
pub fn is_exempt(message: &Stanza) -> bool {
    message.has("exempt", ns::EIDER_RETRACT)
}

/// Whether unparsed XML can contain a retraction, at any depth. Unlike a namespace, an element's name cannot be escaped.
pub fn may_be_in(xml: &[u8]) -> bool {
    memchr::memmem::find(xml, b"retract").is_some()
}

/// XEP-0425 §3: a moderator's request to retract a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// The stanza-id that the room gave the message.
    pub id: String,
    /// The stated reason.
    pub reason: Option<String>,
}

impl Request {
    /// Reads `<moderate/>`, or version 0.2's `<apply-to/>`. `None` if it asks for something other than a retraction.
    pub fn parse(payload: &Element) -> Option<Request> {
        let (moderate, retraction) = match payload.child("moderate", ns::MODERATION_0) {
            Some(moderate) => (moderate, ns::RETRACTION_0),
            None => (payload, ns::RETRACTION),
        };
        moderate.child("retract", retraction)?;
        Some(Request {
            id: payload.attr("id")?.to_owned(),
            reason: moderate.child_text("reason", moderate.ns()),
        })
    }
}

/// XEP-0425 §3.1: the moderator who has retracted another user's message.
#[derive(Debug, Clone, Copy)]
pub struct Moderated<'a> {
    /// The moderator's address in the room.
    pub by: &'a str,
    /// The moderator's `<occupant-id/>`.
    pub occupant_id: &'a Fragment,
    /// The stated reason.
    pub reason: Option<&'a str>,
}

impl Moderated<'_> {
    fn elements(&self) -> impl Iterator<Item = Element> {
        let id = Element::parse_stored(self.occupant_id.as_str());
        let moderated = Element::new("moderated", ns::MODERATION)
            .with_attr("by", self.by)
            .with_child(id.expect("a fragment is an element"));
        let reason = self.reason;
        let reason = reason.map(|text| Element::new("reason", ns::RETRACTION).with_text(text));
        [moderated].into_iter().chain(reason)
    }

    /// `<retract/>` for the message of this id.
    pub fn retract(&self, id: &str) -> Element {
        Element::new("retract", ns::RETRACTION)
            .with_attr("id", id)
            .with_children(self.elements())
    }

    /// Version 0.2's `<moderated/>` around `action`.
    fn older(&self, action: Element) -> Element {
        let reason = self.reason;
        let reason = reason.map(|text| Element::new("reason", ns::MODERATION_0).with_text(text));
        Element::new("moderated", ns::MODERATION_0)
            .with_attr("by", self.by)
            .with_child(action)
            .with_children(reason)
    }

    /// Version 0.2's form of [`Moderated::retract`].
    pub fn older_retract(&self, id: &str) -> Element {
        Element::new("apply-to", ns::FASTENING)
            .with_attr("id", id)
            .with_child(self.older(Element::new("retract", ns::RETRACTION_0)))
    }

    /// Version 0.2's form of [`retracted`].
    pub fn older_retracted(&self, unix_micros: i64) -> Element {
        let retracted = Element::new("retracted", ns::RETRACTION_0);
        self.older(retracted.with_attr("stamp", datetime::format(unix_micros)))
    }
}

/// Whether an element of a message is a tombstone, or announces a moderation in version 0.2. Only a room may send these.
pub fn is_room_only(child: &Child<'_>) -> bool {
    child.is("retracted", ns::RETRACTION)
        || child.is("moderated", ns::MODERATION_0)
        || (child.is("apply-to", ns::FASTENING)
            && child.element().has("moderated", ns::MODERATION_0))
}

/// Whether a message is a tombstone. In a chat, a sender can also put `<retracted/>` beside its content.
pub fn is_tombstone(message: &Stanza) -> bool {
    message.has("retracted", ns::RETRACTION)
        && message
            .children()
            .all(|child| is_room_only(&child) || stays_in_tombstone(&child))
}

/// Whether an element identifies a message instead of being its content. An empty `<x/>` marks a private message in a room.
pub fn stays_in_tombstone(child: &Child<'_>) -> bool {
    matches!(&*child.ns, ns::STANZA_ID | ns::OCCUPANT_ID | ns::DELAY)
        || (child.is("x", ns::MUC_USER) && child.element().children().next().is_none())
}

/// XEP-0424 §4: the `<retracted/>` tombstone that replaces a message. `id` is that of the retraction.
pub fn retracted(id: Option<&str>, unix_micros: i64, moderated: Option<&Moderated<'_>>) -> Element {
    Element::new("retracted", ns::RETRACTION)
        .with_attr_opt("id", id)
        .with_attr("stamp", datetime::format(unix_micros))
        .with_children(moderated.into_iter().flat_map(Moderated::elements))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_retraction_without_content_carries_no_bulk() {
        let bulk = "x".repeat(WITHOUT_CONTENT_BYTES_MAX);
        for (id, hint) in [("r", bulk.as_str()), (bulk.as_str(), "")] {
            let xml = format!(
                "<message xmlns='jabber:client' type='chat' from='a@b/c' to='d@b' id='{id}'>\
                 <retract xmlns='urn:xmpp:message-retract:1' id='m'/><store xmlns='urn:xmpp:hints'>{hint}</store></message>"
            );
            let message = Stanza::from_element(&Element::parse(xml).expect("test input"));
            let stripped = without_content(&message);
            assert!(stripped.as_bytes().len() < 200);
            assert_eq!(target(&stripped).as_deref(), Some("m"));
            assert_eq!(stripped.from(), message.from());
            assert_eq!(stripped.to(), message.to());
        }
    }

    #[test]
    fn a_moderation_request_is_parsed() {
        let parse = |inner: &str| {
            let xml = format!(
                "<moderate xmlns='{}' id='1'>{inner}</moderate>",
                ns::MODERATION
            );
            Request::parse(&Element::parse(xml).expect("test input"))
        };
        let retract = "<retract xmlns='urn:xmpp:message-retract:1'/>";
        let asked = parse(&format!("{retract}<reason>rude</reason>"));
        let reason = Some("rude".to_owned());
        assert_eq!(
            asked,
            Some(Request {
                id: "1".into(),
                reason
            })
        );
        assert_eq!(parse("<edit xmlns='urn:example'/>"), None);
    }

    #[test]
    fn the_announcement_and_the_tombstone_name_the_moderator() {
        let occupant_id = occupant_id::fragment("m");
        let moderated = Moderated {
            by: "a@b/c",
            occupant_id: &occupant_id,
            reason: Some("rude"),
        };
        let inner = "<moderated xmlns='urn:xmpp:message-moderate:1' by='a@b/c'>\
                     <occupant-id xmlns='urn:xmpp:occupant-id:0' id='m'/></moderated><reason>rude</reason>";
        assert_eq!(
            moderated.retract("1").to_xml(),
            format!("<retract xmlns='urn:xmpp:message-retract:1' id='1'>{inner}</retract>")
        );
        let stamp = datetime::format(0);
        assert_eq!(
            retracted(Some("r"), 0, Some(&moderated)).to_xml(),
            format!(
                "<retracted xmlns='urn:xmpp:message-retract:1' id='r' stamp='{stamp}'>{inner}</retracted>"
            )
        );
    }
}

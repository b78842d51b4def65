//! XEP-0227 §4.5 and §4.11: offline messages and archives.

use std::cell::RefCell;
use std::collections::HashMap;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use eider_xmpp::{Element, Jid, Node, ns};

use super::document::Document;
use super::{Reader, optional, time, xml};
use crate::record::{Kind, Message, Owner, Record};
use crate::sink::Error;

/// How the real senders in a room's archive are read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Senders {
    AsGiven,
    /// Each message may be from before a change of `whois`.
    Hidden,
    /// The room hides addresses even from its moderators.
    Anonymous,
}

impl Reader<'_> {
    pub(super) fn archive(
        &mut self,
        document: &mut Document,
        owner: &Owner,
        senders: Senders,
    ) -> Result<(), Error> {
        self.each(document, owner, Kind::Archived, &|result| {
            archived(&result, owner, senders)
        })
    }

    pub(super) fn offline_messages(
        &mut self,
        document: &mut Document,
        owner: &Owner,
    ) -> Result<(), Error> {
        let repeats = RefCell::new(Repeats::default());
        self.each(document, owner, Kind::Offline, &|element| {
            let mut message = offline(element, owner)?;
            repeats.borrow_mut().separate(&mut message);
            Ok(Record::Offline(message))
        })
    }
}

/// Keeps equal messages of one list apart. A message without an id is identified by its time and content, so each repeat gets an id
/// that is the same in the next import. Other messages stay as they are, because earlier imports have recorded their identities.
#[derive(Default)]
struct Repeats(HashMap<String, u32>);

impl Repeats {
    fn separate(&mut self, message: &mut Message) {
        if message.id.is_some() {
            return;
        }
        let content = format!("{} {}", message.at, message.xml);
        let hash = URL_SAFE_NO_PAD.encode(digest(&SHA256, content.as_bytes()));
        let earlier = self.0.entry(hash.clone()).or_default();
        message.id = (*earlier > 0).then(|| format!("{hash}-{earlier}"));
        *earlier += 1;
    }
}

/// Converts a `result` of an archive. For rooms, Eider and Tigase put the real sender into its attribute `sender`.
fn archived(result: &Element, owner: &Owner, senders: Senders) -> Result<Record, String> {
    let forwarded = result.child("forwarded", ns::FORWARD);
    let forwarded = forwarded.ok_or("it is not a result with a forwarded message")?;
    let delay = forwarded.child("delay", ns::DELAY);
    let at = time(delay.and_then(|delay| delay.attr("stamp"))).ok_or("it has no valid time")?;
    let message = forwarded.children().find(|child| child.name() == "message");
    let message = in_client_namespace(message.ok_or("it has no message")?.clone());
    let mut peer = match message.attr("from") {
        _ if owner.is_room => optional(result, "sender"),
        Some(from) if !is_owner(from, owner) => Some(from.to_owned()),
        _ => optional(&message, "to"),
    };
    let mut hidden_sender = optional(result, "hidden-sender");
    if senders == Senders::Hidden {
        hidden_sender = hidden_sender.or(peer.take());
    }
    Ok(Record::Archived(Message {
        id: optional(result, "id"),
        at,
        peer,
        xml: xml(&message),
        is_anonymous: senders == Senders::Anonymous,
        hidden_sender,
    }))
}

/// Converts an offline message. Its time is in the `delay` that the server has appended, and its id in the account's `stanza-id`.
/// Both elements are removed, because they are added again on delivery.
fn offline(message: Element, owner: &Owner) -> Result<Message, String> {
    if message.name() != "message" {
        return Err("it is not a message".into());
    }
    let mut message = in_client_namespace(message);
    let is_delay = |child: &Element| child.is("delay", ns::DELAY);
    let is_id = |child: &Element| {
        child.is("stanza-id", ns::STANZA_ID)
            && child.attr("by").is_some_and(|by| is_owner(by, owner))
    };
    let delay = message.children().rfind(|child| is_delay(child)).cloned();
    let id = message.children().rfind(|child| is_id(child));
    let id = id.and_then(|id| optional(id, "id"));
    message.retain_children(|child| !is_id(child) && Some(child) != delay.as_ref());
    Ok(Message {
        id,
        // The specification does not require a time (see `Message::is_dated`).
        at: time(delay.as_ref().and_then(|delay| delay.attr("stamp"))).unwrap_or_default(),
        peer: optional(&message, "from"),
        xml: xml(&message),
        ..Message::default()
    })
}

fn is_owner(address: &str, owner: &Owner) -> bool {
    let own = format!("{}@{}", owner.name, owner.host);
    let bare = address.split('/').next().unwrap_or(address);
    bare == own || Jid::parse(bare).is_ok_and(|jid| Jid::parse(&own).is_ok_and(|own| own == jid))
}

/// Moves a stanza and its children to `jabber:client`, if they have inherited the namespace of the surrounding element.
pub fn in_client_namespace(stanza: Element) -> Element {
    fn moved(element: &Element, from: &str) -> Element {
        if element.ns() != from {
            return element.clone();
        }
        let mut copy = Element::new(element.name().to_owned(), ns::CLIENT);
        for attribute in element.attrs().iter().cloned() {
            match attribute.ns {
                Some(namespace) => copy.push_attr_ns(attribute.name, namespace, attribute.value),
                None => copy.set_attr(attribute.name, attribute.value),
            }
        }
        for node in element.nodes() {
            match node {
                Node::Element(child) => copy.push(moved(child, from)),
                Node::Text(text) => copy.push_text(text),
            }
        }
        copy
    }
    match stanza.ns() {
        ns::CLIENT => stanza,
        inherited => moved(&stanza, inherited),
    }
}

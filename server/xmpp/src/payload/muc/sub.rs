//! MUC/Sub, ejabberd's extension for taking part in a room without joining it: its nodes and its events.

use std::ops::Range;

use crate::element::Element;
use crate::jid::BareJid;
use crate::ns;
use crate::stanza::{Fragment, Kind, Stanza, attribute};

const NODE_PREFIX: &str = "urn:xmpp:mucsub:nodes:";
const EVENT_START: &str =
    "<event xmlns='http://jabber.org/protocol/pubsub#event'><items node='urn:xmpp:mucsub:nodes:";
const EVENT_END: &str = "</item></items></event>";

/// A kind of event. The values are stored in the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Node {
    Messages = 1,
    Subject = 2,
    Config = 4,
    Affiliations = 8,
    Subscribers = 16,
}

impl Node {
    const ALL: [Node; 5] = [
        Node::Messages,
        Node::Subject,
        Node::Config,
        Node::Affiliations,
        Node::Subscribers,
    ];

    fn name(self) -> &'static str {
        match self {
            Node::Messages => "messages",
            Node::Subject => "subject",
            Node::Config => "config",
            Node::Affiliations => "affiliations",
            Node::Subscribers => "subscribers",
        }
    }
}

/// A set of nodes, as the sum of their values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Nodes(pub i64);

impl Nodes {
    pub const MESSAGES: Nodes = Nodes(Node::Messages as i64);
    pub const MESSAGES_AND_CONFIG: Nodes = Nodes(Node::Messages as i64 | Node::Config as i64);

    /// The nodes with these URIs. Unsupported ones are ignored.
    pub fn parse<'a>(uris: impl Iterator<Item = &'a str>) -> Nodes {
        let names = uris.filter_map(|uri| uri.strip_prefix(NODE_PREFIX));
        let nodes = names.filter_map(|name| Node::ALL.into_iter().find(|node| node.name() == name));
        Nodes(nodes.fold(0, |all, node| all | node as i64))
    }

    pub fn has(self, node: Node) -> bool {
        self.0 & node as i64 != 0
    }

    /// Whether a disconnected session can catch up from a room's archive. A configuration event only tells a client to read the
    /// room's details again, which is not worth queueing all of the room's messages.
    pub fn is_replayable(self) -> bool {
        self == Nodes::MESSAGES || self == Nodes::MESSAGES_AND_CONFIG
    }

    pub fn uris(self) -> impl Iterator<Item = String> {
        let nodes = Node::ALL.into_iter().filter(move |node| self.has(*node));
        nodes.map(|node| format!("{NODE_PREFIX}{}", node.name()))
    }

    /// An `<event/>` for each node.
    pub fn elements(self) -> impl Iterator<Item = Element> {
        self.uris()
            .map(|uri| Element::new("event", ns::MUC_SUB).with_attr("node", uri))
    }
}

/// A `<subscribe/>`, `<unsubscribe/>` or `<subscription/>`.
pub fn element(name: &'static str, jid: Option<&str>, nick: Option<&str>) -> Element {
    Element::new(name, ns::MUC_SUB)
        .with_attr_opt("jid", jid)
        .with_attr_opt("nick", nick)
}

fn event(room: &BareJid, node: Node, id: &str, write_item: impl FnOnce(&mut String)) -> Stanza {
    let mut xml = format!(
        "{EVENT_START}{}'><item{}>",
        node.name(),
        attribute("id", id)
    );
    write_item(&mut xml);
    xml.push_str(EVENT_END);
    let event = Fragment::written("event", ns::PUBSUB_EVENT, xml);
    let message = Stanza::empty(Kind::Message);
    message
        .rewrite()
        .from(room.clone())
        .id(id)
        .append(&event)
        .build()
}

/// The event that contains a message of the room.
pub fn wrap(room: &BareJid, node: Node, id: &str, message: &Stanza) -> Stanza {
    event(room, node, id, |xml| {
        message.write_str_with_ns(xml, ns::CLIENT)
    })
}

/// The event that announces a `<subscribe/>` or `<unsubscribe/>`.
pub fn subscriber_event(room: &BareJid, id: &str, change: &Element) -> Stanza {
    event(room, Node::Subscribers, id, |xml| {
        xml.push_str(&change.to_xml())
    })
}

/// Whether a stanza is an event as this module writes them.
pub fn is_event(stanza: &Stanza) -> bool {
    stanza.from().is_some_and(|from| from.is_bare())
        && stanza.inner_bytes().starts_with(EVENT_START.as_bytes())
}

/// The message inside a result of [`wrap`].
pub fn unwrap(stanza: &Stanza) -> Option<Stanza> {
    Stanza::parse_stored(stanza.as_bytes().slice(message_range(stanza)?)).ok()
}

/// A result of [`wrap`] with `message` in the place of its own. `None` for any other stanza.
pub fn rewrap(stanza: &Stanza, message: &Stanza) -> Option<Stanza> {
    let range = message_range(stanza)?;
    let mut xml = stanza.as_bytes()[..range.start].to_vec();
    message.write_with_ns(&mut xml, ns::CLIENT);
    xml.extend_from_slice(&stanza.as_bytes()[range.end..]);
    Stanza::parse_stored(xml.into()).ok()
}

/// Where the message is in the bytes of an event.
fn message_range(stanza: &Stanza) -> Option<Range<usize>> {
    if !is_event(stanza) {
        return None;
    }
    let event = stanza.child_bytes(&stanza.children().next()?);
    let content = event.strip_suffix(EVENT_END.as_bytes())?;
    // The message follows three start tags.
    let start = memchr::memchr_iter(b'<', content).nth(3)?;
    // The event follows the stanza's own start tag.
    let offset = memchr::memchr_iter(b'<', stanza.as_bytes()).nth(1)?;
    Some(offset + start..offset + content.len())
}

//! Expands the binary form in which ejabberd archives messages with `compress_xml`.
//!
//! After the version byte, each element is a code, its attributes, and its children. Frequent elements and attributes have
//! codes of their own, and some attribute values refer to the address of the archive or of the peer.

use Value::{Any, Archive, ArchivePrefix, Fixed, Peer, PeerPrefix};
use eider_xmpp::limits::MAX_DEPTH;
use eider_xmpp::ns::CLIENT;
use quick_xml::escape::escape;

/// The longest result. One byte of input can stand for a whole address.
pub const MAX_BYTES: usize = 4 << 20;

const VERSION: u8 = 1;
// Codes of attributes.
const NAMED_ATTRIBUTE: u8 = 1;
const END_OF_ATTRIBUTES: u8 = 2;
const FIRST_KNOWN_ATTRIBUTE: usize = 3;
// Codes of children.
const TEXT: u8 = 1;
const NAMED_ELEMENT: u8 = 2;
const NAMESPACED_ELEMENT: u8 = 3;
const END_OF_CHILDREN: u8 = 4;
const OMEMO_FALLBACK: u8 = 9;

const FALLBACK_TEXT: &str = "I sent you an OMEMO encrypted message but your client doesn’t seem to support that. \
    Find more information on https://conversations.im/omemo";

/// Where an attribute's value comes from.
#[derive(Clone, Copy)]
enum Value {
    /// A string that follows in the input.
    Any,
    Fixed(&'static str),
    /// The archive's bare address.
    Archive,
    /// The archive's address, followed by a string.
    ArchivePrefix,
    /// The column `peer`: the other party of the message.
    Peer,
    PeerPrefix,
}

/// The attributes that have a code in one element, in the order of their codes.
type Attributes = &'static [(&'static str, Value)];

const OMEMO: &str = "eu.siacs.conversations.axolotl";
const ADDRESS: &str = "http://jabber.org/protocol/address";
const CHAT_STATES: &str = "http://jabber.org/protocol/chatstates";
const EVENT: &str = "http://jabber.org/protocol/pubsub#event";
const MARKERS: &str = "urn:xmpp:chat-markers:0";
const MUC_USER: &str = "http://jabber.org/protocol/muc#user";
const RECEIPTS: &str = "urn:xmpp:receipts";
const SID: &str = "urn:xmpp:sid:0";

const ID: Attributes = &[("id", Any)];
const BY_AND_ID: Attributes = &[("by", Any), ("id", Any)];

/// Code, namespace, name and attributes.
#[rustfmt::skip]
const ELEMENTS: &[(u8, &str, &str, Attributes)] = &[
    (5, OMEMO, "key", &[("prekey", Fixed("true")), ("prekey", Any), ("rid", Any)]),
    (6, CLIENT, "message", &[
        ("from", Peer), ("from", ArchivePrefix), ("from", Any), ("id", Any),
        ("to", Archive), ("to", Peer), ("to", ArchivePrefix), ("to", Any),
        ("type", Fixed("chat")), ("type", Fixed("groupchat")), ("type", Fixed("normal")), ("type", Any),
        ("xml:lang", Fixed("en")), ("xml:lang", Any),
    ]),
    (7, "urn:xmpp:hints", "store", &[]),
    (8, CLIENT, "body", &[]),
    (10, SID, "origin-id", ID),
    (11, MARKERS, "markable", &[]),
    (12, OMEMO, "encrypted", &[]),
    (13, OMEMO, "header", &[("sid", Any)]),
    (14, OMEMO, "iv", &[]),
    (15, OMEMO, "payload", &[]),
    (16, "urn:xmpp:eme:0", "encryption", &[
        ("name", Fixed("OMEMO")), ("name", Any), ("namespace", Fixed(OMEMO)), ("namespace", Any),
    ]),
    (17, "urn:xmpp:delay", "delay", &[("from", Archive), ("from", Any), ("stamp", Any)]),
    (18, ADDRESS, "address", &[("jid", ArchivePrefix), ("jid", Any), ("type", Fixed("ofrom")), ("type", Any)]),
    (19, ADDRESS, "addresses", &[]),
    (20, MARKERS, "displayed", &[("id", Any), ("sender", ArchivePrefix), ("sender", PeerPrefix), ("sender", Any)]),
    (21, "urn:xmpp:mam:tmp", "archived", BY_AND_ID),
    (22, SID, "stanza-id", BY_AND_ID),
    (23, RECEIPTS, "request", &[]),
    (24, MARKERS, "received", ID),
    (25, RECEIPTS, "received", ID),
    (26, CHAT_STATES, "active", &[]),
    (27, MUC_USER, "invite", &[("from", ArchivePrefix), ("from", Any)]),
    (28, MUC_USER, "reason", &[]),
    (29, MUC_USER, "x", &[]),
    (30, "jabber:x:conference", "x", &[("jid", Peer), ("jid", Any)]),
    (31, CLIENT, "subject", &[]),
    (32, CLIENT, "thread", &[]),
    (33, EVENT, "event", &[]),
    (34, EVENT, "item", ID),
    (35, EVENT, "items", &[("node", Fixed("urn:xmpp:mucsub:nodes:messages")), ("node", Any)]),
    (36, "p1:push:custom", "x", &[("key", Any), ("value", Any)]),
    (37, "p1:pushed", "x", &[]),
    (38, "urn:xmpp:message-correct:0", "replace", ID),
    (39, CHAT_STATES, "composing", &[]),
];

/// Whether the column `xml` needs [`expand`].
pub fn is_compressed(stored: &[u8]) -> bool {
    stored.first() == Some(&VERSION)
}

/// Returns XML that still has to be parsed, or `None` if the input is damaged, too deep or too long.
/// `archive` is the bare address of the archive, and `peer` is the column of that name.
pub fn expand(stored: &[u8], archive: &str, peer: &str) -> Option<String> {
    let mut expander = Expander {
        rest: stored.strip_prefix(&[VERSION])?,
        xml: String::new(),
        archive,
        peer,
    };
    let code = expander.byte()?;
    expander.child(code, CLIENT, 0)?;
    Some(expander.xml)
}

struct Expander<'a> {
    rest: &'a [u8],
    xml: String,
    archive: &'a str,
    peer: &'a str,
}

impl<'a> Expander<'a> {
    fn byte(&mut self) -> Option<u8> {
        let (byte, rest) = self.rest.split_first()?;
        self.rest = rest;
        (self.xml.len() <= MAX_BYTES).then_some(*byte)
    }

    /// Reads a string after its length of 1 to 3 bytes, low bits first. The first two have six bits each, and 0x40 if more
    /// follow.
    fn string(&mut self) -> Option<&'a str> {
        let mut length = 0;
        for shift in [0, 6, 12] {
            let byte = usize::from(self.byte()?);
            length |= (if shift == 12 { byte } else { byte & 0x3f }) << shift;
            if byte & 0x40 == 0 {
                break;
            }
        }
        let (text, rest) = self.rest.split_at_checked(length)?;
        self.rest = rest;
        std::str::from_utf8(text).ok()
    }

    fn child(&mut self, code: u8, parent_ns: &'a str, depth: usize) -> Option<()> {
        let (ns, name, attributes): (&str, &str, Attributes) = match code {
            TEXT | OMEMO_FALLBACK => {
                let text = match code {
                    TEXT => self.string()?,
                    _ => FALLBACK_TEXT,
                };
                self.xml.push_str(&escape(text));
                return Some(());
            }
            _ if depth >= MAX_DEPTH => return None,
            NAMED_ELEMENT => (parent_ns, self.string()?, &[]),
            NAMESPACED_ELEMENT => (self.string()?, self.string()?, &[]),
            _ => {
                let &(_, ns, name, attributes) =
                    ELEMENTS.iter().find(|element| element.0 == code)?;
                (ns, name, attributes)
            }
        };
        self.xml.extend(["<", name]);
        if ns != parent_ns {
            self.write_attribute("xmlns", ns, "");
        }
        self.attributes(attributes)?;
        self.xml.push('>');
        loop {
            match self.byte()? {
                END_OF_CHILDREN => break,
                code => self.child(code, ns, depth + 1)?,
            }
        }
        self.xml.extend(["</", name, ">"]);
        Some(())
    }

    fn attributes(&mut self, known: Attributes) -> Option<()> {
        loop {
            let (name, value) = match self.byte()? {
                END_OF_ATTRIBUTES => return Some(()),
                NAMED_ATTRIBUTE => (self.string()?, Any),
                code => *known.get(usize::from(code).checked_sub(FIRST_KNOWN_ATTRIBUTE)?)?,
            };
            let (start, end) = match value {
                Any => ("", self.string()?),
                Fixed(text) => (text, ""),
                Archive => (self.archive, ""),
                ArchivePrefix => (self.archive, self.string()?),
                Peer => (self.peer, ""),
                PeerPrefix => (self.peer, self.string()?),
            };
            self.write_attribute(name, start, end);
        }
    }

    fn write_attribute(&mut self, name: &str, start: &str, end: &str) {
        self.xml.extend([" ", name, "='"]);
        self.xml.push_str(&escape(start));
        self.xml.push_str(&escape(end));
        self.xml.push('\'');
    }
}

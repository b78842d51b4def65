//! The stanzas of a written message, with the ids and hints that the app Conversations gives them.

use crate::fuzz::Random;
use crate::load::scenario::space::traffic::text;

const STATES: &str = "http://jabber.org/protocol/chatstates";
const MARKERS: &str = "urn:xmpp:chat-markers:0";
const RECEIPTS: &str = "urn:xmpp:receipts";
const HINTS: &str = "urn:xmpp:hints";

/// The addressee of a stanza.
pub enum To {
    Contact(String),
    Group(String),
}

impl To {
    fn start_tag(&self, attributes: &str) -> String {
        match self {
            To::Contact(jid) => format!("<message type='chat' to='{jid}'{attributes}>"),
            To::Group(jid) => format!("<message type='groupchat' to='{jid}'{attributes}>"),
        }
    }
}

/// An id in the form of a UUID, which ends with the time at which the message was due.
fn new_id(random: &mut Random, due_us: u64) -> String {
    let hex = format!("{:016x}", random.number());
    format!(
        "{}-{}-4{}-8000-{due_us:012x}",
        &hex[..8],
        &hex[8..12],
        &hex[12..15]
    )
}

/// The time at which the message with this id was due.
pub fn due_us(id: &str) -> Option<u64> {
    u64::from_str_radix(id.rsplit_once('-')?.1, 16).ok()
}

/// XEP-0085. It has no id.
pub fn typing(from: &str, to: &To) -> String {
    let start = to.start_tag(&format!(" from='{from}'"));
    format!(
        "{start}<composing xmlns='{STATES}'/><no-store xmlns='{HINTS}'/><no-storage xmlns='{HINTS}'/></message>"
    )
}

/// The message itself. One to a group requests no receipt, and has no origin-id because rooms keep its id.
pub fn message(from: &str, to: &To, due_us: u64, random: &mut Random) -> String {
    let id = new_id(random, due_us);
    let start = to.start_tag(&format!(" from='{from}' id='{id}'"));
    let direct = match to {
        To::Contact(_) => {
            format!("<request xmlns='{RECEIPTS}'/><origin-id xmlns='urn:xmpp:sid:0' id='{id}'/>")
        }
        To::Group(_) => String::new(),
    };
    let body = text(random);
    format!(
        "{start}{direct}<markable xmlns='{MARKERS}'/><body>{body}</body><active xmlns='{STATES}'/></message>"
    )
}

/// XEP-0184. It has no id of its own.
pub fn receipt(to: &To, id: &str) -> String {
    let start = to.start_tag("");
    format!("{start}<received xmlns='{RECEIPTS}' id='{id}'/><store xmlns='{HINTS}'/></message>")
}

/// XEP-0333. It has no id of its own. In a group, `id` is the room's stanza-id.
pub fn read_marker(to: &To, id: &str) -> String {
    let start = to.start_tag("");
    format!("{start}<displayed xmlns='{MARKERS}' id='{id}'/><store xmlns='{HINTS}'/></message>")
}

//! XEP-0334: Message Processing Hints

use percent_encoding::percent_decode_str;

use crate::element::Element;
use crate::ns;
use crate::payload::carbons;
use crate::payload::preview::{FILE_METADATA, without_fallbacks};
use crate::payload::visible::is_only_chat_state;
use crate::stanza::{MessageType, Stanza};

/// Whether the sender asks that the message is not stored at all (XEP-0334 §4.2).
pub fn no_store(stanza: &Stanza) -> bool {
    stanza.has("no-store", ns::HINTS)
}

/// Whether a message belongs in a user's archive (XEP-0313 §5.1.1). It must be of type chat or normal, and either pass
/// [`is_kept`] or be an invitation to a room. Invitations are archived so that the user's other devices find them.
pub fn archivable(stanza: &Stanza) -> bool {
    if !matches!(
        stanza.message_type(),
        MessageType::Chat | MessageType::Normal
    ) {
        return false;
    }
    is_kept(stanza) || (is_invitation(stanza) && !forbids_archiving(stanza))
}

fn forbids_archiving(stanza: &Stanza) -> bool {
    no_store(stanza) || stanza.has("no-permanent-store", ns::HINTS)
}

fn is_invitation(stanza: &Stanza) -> bool {
    stanza.has("x", ns::CONFERENCE) || carbons::is_mediated_invitation(stanza)
}

/// Whether a message of any type has a `<store/>` hint or conversation content, such as a body or a receipt, and no hint that
/// forbids archiving. Rooms use this for their archives (XEP-0313 §5.1.2). A mere chat state is never kept.
pub fn is_kept(stanza: &Stanza) -> bool {
    if forbids_archiving(stanza) {
        return false;
    }
    (stanza.has("store", ns::HINTS) && !is_only_chat_state(stanza))
        || stanza
            .children()
            .any(|child| conversational(child.ns.as_ref(), child.name))
}

/// Whether a host that must keep all messages archives this one, whatever its type and its hints.
pub fn is_kept_by_force(stanza: &Stanza) -> bool {
    stanza.has("body", ns::CLIENT) && !stanza.is_error()
}

/// Whether a message has a receipt (XEP-0184) or a chat marker (XEP-0333).
pub fn has_marker(stanza: &Stanza) -> bool {
    stanza
        .children()
        .any(|child| is_marker(child.ns.as_ref(), child.name))
}

pub(super) fn is_marker(namespace: &str, name: &str) -> bool {
    match namespace {
        ns::RECEIPTS => name == "received",
        ns::MARKERS => matches!(name, "received" | "displayed" | "acknowledged"),
        _ => false,
    }
}

fn conversational(namespace: &str, name: &str) -> bool {
    match namespace {
        ns::CLIENT => name == "body",
        ns::REACTIONS | ns::RETRACTION | ns::FASTENING => true,
        ns::FILE_SHARING | ns::EIDER_MEMBERSHIP => true,
        ns::EME => name == "encryption",
        ns::JINGLE_MESSAGE => true,
        _ => is_marker(namespace, name),
    }
}

/// The body's text.
pub fn body_text(stanza: &Stanza) -> Option<String> {
    let body = stanza.child("body", ns::CLIENT)?.text();
    (!body.is_empty()).then_some(body)
}

/// Whether a message is end-to-end encrypted. Its body is then only a hint for other clients.
pub fn is_encrypted(stanza: &Stanza) -> bool {
    stanza.children().any(|child| {
        matches!(child.name, "encrypted" | "encryption" | "openpgp")
            || child.is("x", ns::OPENPGP_OLD)
    })
}

/// The text by which a search finds a message, unless that is end-to-end encrypted: the body, and the URLs and names of its files.
/// A reply's quotation is left out, because it would outlast a retraction of the original.
pub fn readable_text(stanza: &Stanza) -> Option<String> {
    if is_encrypted(stanza) {
        return None;
    }
    let mut text = without_fallbacks(stanza, &[ns::REPLY]);
    for child in stanza.children() {
        if child.ns == ns::OOB || child.ns == ns::FILE_SHARING {
            for detail in file_details(&child.element()) {
                text.push(' ');
                text.push_str(&percent_decode_str(&detail).decode_utf8_lossy());
            }
        }
    }
    (!text.is_empty()).then_some(text)
}

/// The URLs and the file name in an element of XEP-0066 or XEP-0447.
fn file_details(element: &Element) -> Vec<String> {
    let file = element.child("file", FILE_METADATA);
    let name = file.and_then(|file| file.child_text("name", FILE_METADATA));
    let sources = element
        .child("sources", ns::FILE_SHARING)
        .unwrap_or(element);
    let targets = sources
        .children()
        .filter_map(|source| source.attr("target"));

    let mut details = Vec::from_iter(targets.map(str::to_owned));
    details.extend(element.child_text("url", ns::OOB));
    details.extend(name);
    details
}

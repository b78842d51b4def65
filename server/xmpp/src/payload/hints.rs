//! XEP-0334: Message Processing Hints

use crate::ns;
use crate::payload::carbons;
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

//! Decides what a person would see in a stanza. Push notifications, spam limits, archives, client state indication and the API
//! all ask here, so that they agree.

use serde::{Deserialize, Serialize};

use crate::element::Element;
use crate::ns;
use crate::payload::hints;
use crate::stanza::{Child, Kind, PresenceType, Stanza};

/// The namespace of XEP-0166.
const JINGLE: &str = "urn:xmpp:jingle:1";
/// The prefixes of the namespaces that the XMPP specifications and Eider use. The library has the same list.
const STANDARD_NAMESPACES: [&str; 6] = [
    "urn:xmpp:",
    "urn:eider:",
    "urn:ietf:",
    "jabber:",
    "http://jabber.org/",
    ns::OMEMO_OLD,
];

/// What a person would see. The names are stored in the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Visible {
    /// Text or a file, possibly encrypted, or a Jingle request.
    Message,
    /// An incoming call (XEP-0353, XEP-0482).
    Call,
    /// An invitation to a group chat.
    Invitation,
    /// A subscription request.
    ContactRequest,
}

/// What a person would see of a stanza. `None` for receipts, chat states, errors, presence and the like.
pub fn visible(stanza: &Stanza) -> Option<Visible> {
    match stanza.kind() {
        Kind::Message if !stanza.is_error() => {
            let parts = stanza.children().filter_map(|child| part(&child));
            // Calls and invitations can have a body too, for clients that do not support them.
            parts.min_by_key(|part| *part == Visible::Message)
        }
        Kind::Presence if stanza.presence_type() == Ok(PresenceType::Subscribe) => {
            Some(Visible::ContactRequest)
        }
        Kind::Iq if !stanza.is_error() => {
            let jingle = stanza.find("jingle", JINGLE)?;
            let starts = jingle.attr("action").as_deref() == Some("session-initiate");
            starts.then_some(Visible::Message)
        }
        Kind::Message | Kind::Presence | Kind::Iq => None,
    }
}

/// Whether a message has text, a file, a call or an invitation. Unlike for [`visible`], an empty body does not count, because
/// clients show nothing for it.
pub fn has_content(stanza: &Stanza) -> bool {
    stanza.children().any(|child| {
        if child.is("body", ns::CLIENT) || child.is("subject", ns::CLIENT) {
            !child.element().text().trim().is_empty()
        } else {
            part(&child).is_some()
        }
    })
}

/// Whether a message is a retraction (XEP-0424, XEP-0425). Its body is only a fallback, so it causes no visible notification.
pub fn is_retraction(stanza: &Stanza) -> bool {
    stanza.kind() == Kind::Message && !stanza.is_error() && stanza.has("retract", ns::RETRACTION)
}

/// The id of the call that a message cancels before it was answered (XEP-0353, XEP-0482).
pub fn cancelled_call(stanza: &Stanza) -> Option<String> {
    let retract = stanza.child("retract", ns::JINGLE_MESSAGE);
    let retract = retract.or_else(|| stanza.child("retract", ns::CALL_INVITES))?;
    // After a tie-break, the two are in each other's call.
    if stanza.kind() != Kind::Message
        || stanza.is_error()
        || retract.has("tie-break", ns::JINGLE_MESSAGE)
    {
        return None;
    }
    retract.attr("id").map(str::to_owned)
}

/// Whether a message is to be stored (XEP-0334) and has an app's own element or JSON, such as an offer. Only the app knows
/// whether a person would see that.
pub fn has_custom_payload(stanza: &Stanza) -> bool {
    let is_custom = |child: Child<'_>| {
        let mut standard = STANDARD_NAMESPACES.iter();
        let is_standard = standard.any(|prefix| child.ns.starts_with(*prefix));
        child.ns == ns::JSON || !is_standard
    };
    stanza.kind() == Kind::Message
        && !stanza.is_error()
        && stanza.has("store", ns::HINTS)
        && !hints::has_marker(stanza)
        && stanza.children().any(is_custom)
}

/// Whether a message has nothing but a chat state and metadata, if even those.
pub fn is_blank(stanza: &Stanza) -> bool {
    stanza.children().all(|child| is_incidental(&child))
}

/// Whether a stanza is a receipt or a chat marker without any other content.
pub fn is_only_marker(stanza: &Stanza) -> bool {
    let belongs_to_marker =
        |child: Child<'_>| hints::is_marker(&child.ns, child.name) || is_incidental(&child);
    stanza.kind() == Kind::Message
        && stanza.children().all(belongs_to_marker)
        && hints::has_marker(stanza)
}

/// Whether a message is a chat state, such as a typing notification, without any other content.
pub fn is_only_chat_state(stanza: &Stanza) -> bool {
    is_blank(stanza) && stanza.children().any(|child| child.ns == ns::CHAT_STATES)
}

/// Whether a message is a correction (XEP-0308).
pub fn is_edit(stanza: &Stanza) -> bool {
    stanza.has("replace", ns::CORRECTION)
}

/// If a message only adds the URL to a file that was announced before its upload (XEP-0447), the id of the announcement.
pub fn announced_file(stanza: &Stanza) -> Option<String> {
    if !stanza.has("sources", ns::FILE_SHARING) {
        return None;
    }
    let attachment = stanza.child("attach-to", ns::ATTACHING)?;
    attachment.attr("id").map(str::to_owned)
}

/// The element by which a sender chooses whether a message causes a push notification.
pub fn notification_hint(notifies: bool) -> Element {
    Element::new(if notifies { "alert" } else { "silent" }, ns::EIDER_NOTIFY)
}

/// Whether the sender wants no notification. A retraction must still remove that of its message.
pub fn is_silent(stanza: &Stanza) -> bool {
    stanza.has("silent", ns::EIDER_NOTIFY) && !is_retraction(stanza)
}

/// Whether a message only updates an earlier notification. The edit that completes a streamed answer asks for an alert instead.
pub fn is_quiet_edit(stanza: &Stanza) -> bool {
    is_edit(stanza) && !stanza.has("alert", ns::EIDER_NOTIFY)
}

/// Whether a message matters only to somebody who is watching the chat: a chat state, or a correction that is not to be stored,
/// such as a step of a streamed answer.
pub fn is_transient(stanza: &Stanza) -> bool {
    is_only_chat_state(stanza) || (is_edit(stanza) && hints::no_store(stanza))
}

/// Whether an element may accompany any message without being its content.
fn is_incidental(child: &Child<'_>) -> bool {
    matches!(
        &*child.ns,
        ns::HINTS | ns::STANZA_ID | ns::OCCUPANT_ID | ns::CHAT_STATES
    ) || child.is("thread", ns::CLIENT)
}

fn part(child: &Child<'_>) -> Option<Visible> {
    let has = |name| child.element().has(name, &child.ns);
    match (child.ns.as_ref(), child.name) {
        (ns::CLIENT, "body")
        | (ns::FILE_SHARING, "file-sharing")
        | (ns::OPENPGP, "openpgp")
        | (ns::OPENPGP_OLD, "x")
        | (ns::MENTIONS, "mentions") => Some(Visible::Message),
        // Without a payload, it only exchanges keys.
        (ns::OMEMO | ns::OMEMO_1 | ns::OMEMO_OLD, "encrypted") if has("payload") => {
            Some(Visible::Message)
        }
        (ns::JINGLE_MESSAGE, "propose") | (ns::CALL_INVITES, "invite") => Some(Visible::Call),
        (ns::CONFERENCE, "x") => Some(Visible::Invitation),
        (ns::MUC_USER, "x") if has("invite") => Some(Visible::Invitation),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(children: &str) -> Stanza {
        Stanza::parse_stored(format!("<message>{children}</message>").into()).unwrap()
    }

    #[test]
    fn a_thread_is_content_only_in_a_foreign_namespace() {
        let state = "<composing xmlns='http://jabber.org/protocol/chatstates'/>";
        let receipt = "<received xmlns='urn:xmpp:receipts' id='1'/>";
        let (thread, foreign) = ("<thread>1</thread>", "<thread xmlns='urn:example:forum'/>");
        assert!(is_only_chat_state(&message(&format!("{state}{thread}"))));
        assert!(is_only_marker(&message(&format!("{receipt}{thread}"))));
        assert!(!is_only_chat_state(&message(&format!("{state}{foreign}"))));
        assert!(!is_only_marker(&message(&format!("{receipt}{foreign}"))));
        assert!(!is_only_chat_state(&message(thread)));
    }

    #[test]
    fn a_chat_state_is_not_archived_even_on_request() {
        let typing = "<composing xmlns='http://jabber.org/protocol/chatstates'/><store xmlns='urn:xmpp:hints'/>";
        assert!(!hints::is_kept(&message(typing)));
        assert!(hints::is_kept(&message(&format!(
            "{typing}<offer xmlns='urn:example:shop'/>"
        ))));
    }
}

//! XEP-0160: Best Practices for Handling Offline Messages

use crate::ns;
use crate::payload::{hints, visible};
use crate::stanza::{Kind, MessageType, Stanza};

/// Whether a message must be stored until one of the recipient's clients has received it (XEP-0160 §3). It must be of type normal
/// or chat, have no `<no-store/>` hint, and contain more than a chat state.
pub fn storable(stanza: &Stanza, kind: MessageType) -> bool {
    matches!(kind, MessageType::Chat | MessageType::Normal)
        && !hints::no_store(stanza)
        && !visible::is_blank(stanza)
        && !is_archive_result(stanza)
}

/// Whether a message is dropped without an error if no client can take it. It is never stored, and its recipient would not miss
/// it, so errors would let anybody poll whether she is online. A `no-store` edit counts, because a stored edit follows it.
pub fn is_dropped_silently(stanza: &Stanza) -> bool {
    let is_expendable = || {
        visible::is_blank(stanza)
            || visible::is_transient(stanza)
            || (hints::no_store(stanza) && !visible::has_content(stanza))
    };
    stanza.kind() == Kind::Message
        && match stanza.message_type() {
            MessageType::Chat => is_expendable() || is_archive_result(stanza),
            // A `normal` archive result reaches only the resource that it names, so its error tells nothing about the others.
            MessageType::Normal => is_expendable(),
            _ => false,
        }
}

/// Whether a message may be neither stored nor dropped silently, so that its sender gets an error if no client can take it.
pub fn needs_online_recipient(stanza: &Stanza) -> bool {
    hints::no_store(stanza)
        && matches!(
            stanza.message_type(),
            MessageType::Chat | MessageType::Normal
        )
        && !is_dropped_silently(stanza)
}

/// A result of an archive query (XEP-0313) is of use only to the session that sent the query.
fn is_archive_result(stanza: &Stanza) -> bool {
    stanza.has("result", ns::MAM)
        && stanza.to().is_some_and(|to| !to.is_bare())
        && !hints::is_kept(stanza)
        && !visible::has_content(stanza)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn archive_results_are_not_stored() {
        let is_stored = |payload: &str| {
            let xml = format!("<message from='room@x' to='a@h/1'>{payload}</message>");
            let stanza = Stanza::parse_stored(xml.into()).expect("well-formed");
            storable(&stanza, MessageType::Normal)
        };

        assert!(!is_stored("<result xmlns='urn:xmpp:mam:2'/>"));
        assert!(is_stored("<result xmlns='urn:xmpp:mam:2'/><body>a</body>"));
        assert!(is_stored(
            "<result xmlns='urn:xmpp:mam:2'/><subject>a</subject>"
        ));
        assert!(is_stored("<result xmlns='urn:test'/>"));
    }
}

//! XEP-0160: Best Practices for Handling Offline Messages

use crate::ns;
use crate::payload::hints;
use crate::stanza::{MessageType, Stanza};

/// Whether a message must be stored until one of the recipient's clients has received it (XEP-0160 §3). It must be of type normal
/// or chat, have no `<no-store/>` hint, and contain more than a chat state.
pub fn storable(stanza: &Stanza, kind: MessageType) -> bool {
    matches!(kind, MessageType::Chat | MessageType::Normal)
        && !hints::no_store(stanza)
        && stanza.children().any(|child| {
            let ns = child.ns.as_ref();
            let is_thread = ns == ns::CLIENT && child.name == "thread";
            !is_thread && !matches!(ns, ns::CHAT_STATES | ns::HINTS | ns::STANZA_ID)
        })
}

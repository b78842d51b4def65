//! XEP-0160: Best Practices for Handling Offline Messages

use crate::payload::{hints, visible};
use crate::stanza::{MessageType, Stanza};

/// Whether a message must be stored until one of the recipient's clients has received it (XEP-0160 §3). It must be of type normal
/// or chat, have no `<no-store/>` hint, and contain more than a chat state.
pub fn storable(stanza: &Stanza, kind: MessageType) -> bool {
    matches!(kind, MessageType::Chat | MessageType::Normal)
        && !hints::no_store(stanza)
        && !visible::is_blank(stanza)
}

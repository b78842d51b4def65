//! Removes the text of a retracted one-to-one message from the queue of a disconnected session, such as a sleeping phone's.
//!
//! The message becomes a tombstone instead of leaving the queue, because the counters include it.

use eider_core::messages::deletion::emptied;
use eider_core::messages::versions::retracted_in_queue;
use eider_xmpp::ns;
use eider_xmpp::payload::{carbons, retraction};
use eider_xmpp::stanza::Stanza;

use super::StreamManagement;

/// The message inside a carbon copy, or else the stanza itself. The server removes the carbons that senders have forged.
fn unwrapped(stanza: &Stanza) -> Stanza {
    let copied = || {
        let wrapper = stanza.children().find(carbons::is_wrapper)?.element();
        let forwarded = wrapper.child("forwarded", ns::FORWARD)?;
        forwarded
            .child("message", ns::CLIENT)
            .map(Stanza::from_element)
    };
    copied().unwrap_or_else(|| stanza.clone())
}

/// Puts `message` in the place of the one that [`unwrapped`] has found in `queued`.
fn rewrapped(queued: &Stanza, message: Stanza) -> Stanza {
    match (queued.from(), queued.to()) {
        (Some(from), Some(to)) if queued.has("sent", ns::CARBONS) => {
            carbons::sent(&message, &from.bare(), to)
        }
        (Some(from), Some(to)) if queued.has("received", ns::CARBONS) => {
            carbons::received(&message, &from.bare(), to)
        }
        _ => message,
    }
}

impl StreamManagement {
    /// Empties the queued versions of the message that `stanza` retracts, if it is a retraction.
    pub(crate) fn apply_retraction(&mut self, stanza: &Stanza) {
        let request = unwrapped(stanza);
        if retraction::target(&request).is_none() {
            return;
        }

        let mut queued = Vec::new();
        for (place, sent) in self.queue.iter().enumerate() {
            if let Ok(outer) = Stanza::parse_stored(sent.bytes.clone()) {
                queued.push((place, unwrapped(&outer), outer));
            }
        }
        let messages = queued.iter().map(|(_, message, _)| message);
        for index in retracted_in_queue(&request, messages) {
            let (place, message, outer) = &queued[index];
            let tombstone = emptied(message, request.id().as_deref());
            let mut sent = self.queue[*place].clone();
            *self.bytes_of(&sent) -= sent.cost_bytes();
            sent.bytes = rewrapped(outer, tombstone).into_bytes();
            *self.bytes_of(&sent) += sent.cost_bytes();
            self.queue[*place] = sent;
        }
    }
}

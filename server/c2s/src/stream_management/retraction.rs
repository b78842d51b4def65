//! Removes the text of a retracted or deleted message from the queue of a disconnected session, such as a sleeping phone's.
//!
//! The message becomes a tombstone instead of leaving the queue, because the counters include it.

use eider_core::messages::deletion::emptied;
use eider_core::messages::versions::{retracted_by_room, retracted_in_queue};
use eider_xmpp::ns;
use eider_xmpp::payload::{carbons, retraction};
use eider_xmpp::stanza::{MessageType, Stanza};

use super::{DeletedMessages, Sent, StreamManagement};

/// The most retractions that one resumption applies, because each searches the queue.
const RETRACTIONS_MAX: usize = 100;

/// A stanza at an index of the queue, and the message that it is or contains.
struct Queued {
    place: usize,
    outer: Stanza,
    message: Stanza,
}

/// The message inside a carbon copy, or else the stanza itself. The server removes the carbons that senders have forged.
pub(super) fn unwrapped(stanza: &Stanza) -> Stanza {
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
pub(super) fn rewrapped(queued: &Stanza, message: Stanza) -> Stanza {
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
        if retraction::target(&request).is_some() {
            self.empty_versions(&request, &self.parsed());
        }
    }

    /// Applies the retractions in the queue before it is resent. They may have been written to a connection that was already dead,
    /// or the queue may come from a mirror. Replies lose their quotations of the retracted messages.
    pub(crate) fn apply_queued_retractions(&mut self) {
        // Nearly every queue has none, and need not be parsed.
        if !self
            .queue
            .iter()
            .any(|sent| retraction::may_be_in(&sent.bytes))
        {
            return;
        }

        let queued = self.parsed();
        let is_request = |index: &usize| retraction::target(&queued[*index].message).is_some();
        let requests = (0..queued.len()).filter(is_request);
        for index in requests.take(RETRACTIONS_MAX) {
            self.empty_versions(&queued[index].message, &queued[..index]);
        }

        let tombstones =
            DeletedMessages::among(self.queue.iter().map(|sent| &sent.bytes), |_| false);
        if !tombstones.is_empty() {
            self.replace_queued(|stanza| tombstones.without_quotation(stanza));
        }
    }

    fn parsed(&self) -> Vec<Queued> {
        let parse = |(place, sent): (usize, &Sent)| {
            let outer = Stanza::parse_stored(sent.bytes.clone()).ok()?;
            Some(Queued {
                place,
                message: unwrapped(&outer),
                outer,
            })
        };
        self.queue.iter().enumerate().filter_map(parse).collect()
    }

    fn empty_versions(&mut self, request: &Stanza, earlier: &[Queued]) {
        let messages = earlier.iter().map(|one| &one.message);
        let versions = match request.message_type() {
            MessageType::Groupchat => retracted_by_room(request, messages),
            _ => retracted_in_queue(request, messages),
        };
        for index in versions {
            let version = &earlier[index];
            let tombstone = emptied(&version.message, request.id().as_deref());
            self.replace(version.place, rewrapped(&version.outer, tombstone));
        }
    }

    /// Replaces each queued stanza for which `replacement` returns another.
    pub(crate) fn replace_queued(&mut self, replacement: impl Fn(&Stanza) -> Option<Stanza>) {
        for queued in self.parsed() {
            if let Some(stanza) = replacement(&queued.outer) {
                self.replace(queued.place, stanza);
            }
        }
    }

    fn replace(&mut self, place: usize, stanza: Stanza) {
        let mut sent = self.queue[place].clone();
        *self.bytes_of(&sent) -= sent.cost_bytes();
        sent.bytes = stanza.into_bytes();
        *self.bytes_of(&sent) += sent.cost_bytes();
        self.queue[place] = sent;
    }
}

//! Keeps the steps of a streamed answer from filling the mailbox of a client that is not reading. Each step is an edit that is not
//! stored, and the next one replaces it, so skipping it leaves no gap.

use eider_xmpp::ns;
use eider_xmpp::payload::forwarding;
use eider_xmpp::payload::muc::sub;
use eider_xmpp::payload::visible::{is_edit, is_transient};
use eider_xmpp::stanza::{Kind, Stanza};

use super::{Delivery, Inner, Origin};

impl Inner {
    /// Steps get only a quarter of the mailbox, because a connection can be dead long before the session counts as asleep.
    pub(super) fn skips_streamed_edit(&self, delivery: &Delivery) -> bool {
        let is_reading = !self.is_asleep && self.has_room(0, self.limit_bytes / 4);
        let is_stored = delivery.debt.is_some() || delivery.position > 0;
        let stanza = &delivery.stanza;
        if is_reading
            || is_stored
            || delivery.origin == Origin::Answer
            || stanza.kind() != Kind::Message
        {
            return false;
        }

        let wrapped = sub::unwrap(stanza).or_else(|| carbon_content(stanza));
        let message = wrapped.as_ref().unwrap_or(stanza);
        is_edit(message) && is_transient(message) && !message.is_error()
    }
}

fn carbon_content(stanza: &Stanza) -> Option<Stanza> {
    let carbon = stanza
        .children()
        .find(|child| child.ns == ns::CARBONS)?
        .element();
    let (message, _) = forwarding::read(carbon.first_child()?)?;
    Stanza::parse_stored(message.to_xml().into()).ok()
}

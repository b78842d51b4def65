//! Removes the quotation from a queued reply if the quoted message is in the queue too, and has been deleted. It needs no query.

use std::collections::HashSet;

use bytes::Bytes;
use eider_xmpp::jid::Jid;
use eider_xmpp::payload::muc::sub;
use eider_xmpp::payload::{quotation, retraction, stanza_id};
use eider_xmpp::stanza::{MessageType, Stanza};

use super::retraction::{rewrapped, unwrapped};

/// The bare addresses of a chat in ascending order, or the address of a room and an empty string.
type Conversation = [String; 2];

/// The ids by which replies can name a queue's deleted messages. Senders choose ids, so each counts only in its conversation.
#[derive(Default)]
pub(crate) struct DeletedMessages(HashSet<(Conversation, String)>);

impl DeletedMessages {
    /// The tombstones among the `queued` stanzas, and those that `is_deleted` picks. Empty if there is no reply.
    pub(crate) fn among<'a>(
        queued: impl Iterator<Item = &'a Bytes> + Clone,
        is_deleted: impl Fn(&Stanza) -> bool,
    ) -> DeletedMessages {
        let mut deleted = DeletedMessages::default();
        if !queued.clone().any(|bytes| quotation::may_be_in(bytes)) {
            return deleted;
        }

        for stanza in queued.filter_map(|bytes| Stanza::parse_stored(bytes.clone()).ok()) {
            let message = content(&stanza);
            if retraction::is_tombstone(&message) || is_deleted(&stanza) {
                for id in ids(&message).into_iter().flatten() {
                    deleted.0.insert((conversation(&message), id));
                }
            }
        }
        deleted
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A queued stanza without its quotation. `None` unless it quotes one of these messages.
    pub(crate) fn without_quotation(&self, queued: &Stanza) -> Option<Stanza> {
        let reply = content(queued);
        let id = quotation::quoted_id(&reply)?;
        if !self.0.contains(&(conversation(&reply), id)) {
            return None;
        }

        let rest = quotation::removed(&reply);
        Some(sub::rewrap(queued, &rest).unwrap_or_else(|| rewrapped(queued, rest)))
    }
}

/// The message inside a subscriber's event or a carbon copy, or else the stanza itself.
pub(crate) fn content(stanza: &Stanza) -> Stanza {
    sub::unwrap(stanza).unwrap_or_else(|| unwrapped(stanza))
}

fn conversation(message: &Stanza) -> Conversation {
    let from = message.from().map_or("", Jid::bare_str);
    if message.message_type() == MessageType::Groupchat {
        return [from.to_owned(), String::new()];
    }

    let to = message.to().map_or("", Jid::bare_str);
    [from.min(to).to_owned(), from.max(to).to_owned()]
}

/// XEP-0461: a reply names a room's message by its stanza-id, and any other by its origin-id or its `id`.
fn ids(message: &Stanza) -> [Option<String>; 2] {
    if message.message_type() == MessageType::Groupchat {
        let room = message.from().map_or("", Jid::bare_str);
        return [stanza_id::id_by(message, room), None];
    }
    [
        stanza_id::origin_id(message),
        message.id().map(String::from),
    ]
}

#[cfg(test)]
mod tests {
    use eider_xmpp::jid::BareJid;
    use eider_xmpp::payload::hints;

    use super::*;

    const REPLY: &str = "<body>secret:no</body><reply xmlns='urn:xmpp:reply:0' id='a'/>\
        <fallback xmlns='urn:xmpp:fallback:0' for='urn:xmpp:reply:0'><body start='0' end='7'/></fallback>";

    fn message(attributes: &str, payload: &str) -> Stanza {
        Stanza::parse_stored(format!("<message {attributes}>{payload}</message>").into()).unwrap()
    }

    /// The rest of `reply` after `original` is deleted.
    fn rest(original: &Stanza, reply: &Stanza) -> Option<Stanza> {
        let queued = [original.as_bytes(), reply.as_bytes()];
        let is_original = |stanza: &Stanza| stanza.as_bytes() == original.as_bytes();
        DeletedMessages::among(queued.into_iter(), is_original).without_quotation(reply)
    }

    #[test]
    fn an_id_counts_only_in_its_conversation() {
        let original = message("from='anna@x/1' to='bert@x' id='a'", "<body>secret</body>");
        let answer = rest(&original, &message("from='bert@x/1' to='anna@x'", REPLY)).unwrap();
        assert_eq!(hints::body_text(&answer).as_deref(), Some("no"));
        assert!(rest(&original, &message("from='carl@x/1' to='bert@x'", REPLY)).is_none());
    }

    #[test]
    fn a_subscribers_event_stays_an_event() {
        let room = BareJid::parse("room@x").unwrap();
        let event = |payload: &str| {
            let posted = message("from='room@x/anna' type='groupchat'", payload);
            sub::wrap(&room, sub::Node::Messages, "event", &posted)
        };
        let original = event("<stanza-id xmlns='urn:xmpp:sid:0' by='room@x' id='a'/>");

        let answer = rest(&original, &event(REPLY)).unwrap();
        assert_eq!(answer.id().as_deref(), Some("event"));
        let answer = sub::unwrap(&answer).unwrap();
        assert_eq!(hints::body_text(&answer).as_deref(), Some("no"));
    }
}

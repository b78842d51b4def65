//! XEP-0280: Message Carbons

use std::collections::VecDeque;
use std::hash::BuildHasher;

use foldhash::fast::FixedState;

use crate::jid::{BareJid, Jid};
use crate::ns;
use crate::payload::{forwarding, hints};
use crate::stanza::{Child, Fragment, Kind, MessageType, Stanza};

/// A copy of a message that this account received, for another of its resources (XEP-0280 §7).
pub fn received(message: &Stanza, account: &BareJid, to: &Jid) -> Stanza {
    wrap("received", message, account, to)
}

/// A copy of a message that another resource of this account sent (XEP-0280 §8).
pub fn sent(message: &Stanza, account: &BareJid, to: &Jid) -> Stanza {
    wrap("sent", message, account, to)
}

/// Builds a carbon, which comes from the account's bare JID and has the type of the wrapped message. Use [`Stanza::rewrite`] to
/// address it to further resources.
fn wrap(name: &'static str, message: &Stanza, account: &BareJid, to: &Jid) -> Stanza {
    let mut xml = String::with_capacity(message.as_bytes().len() + 160);
    xml.push('<');
    xml.push_str(name);
    xml.push_str(" xmlns='urn:xmpp:carbons:2'>");
    forwarding::write(&mut xml, message, None);
    xml.push_str("</");
    xml.push_str(name);
    xml.push('>');
    let carbon = Fragment::written(name, ns::CARBONS, xml);
    let type_attr = message.type_attr();
    let wrapper = Stanza::empty(Kind::Message);
    let mut rewrite = wrapper.rewrite().from(account).to(to.clone());
    if let Some(value) = &type_attr {
        rewrite = rewrite.type_attr(value);
    }
    rewrite.append(&carbon).build()
}

/// Whether a child element is a carbon wrapper. Only the recipient's own account may send one.
pub fn is_wrapper(child: &Child<'_>) -> bool {
    child.ns == ns::CARBONS && matches!(child.name, "received" | "sent")
}

/// Whether the sender wants no carbons (XEP-0280 §9).
pub fn is_private(message: &Stanza) -> bool {
    message.has("private", ns::CARBONS)
}

/// Which other resources get a carbon of a message (XEP-0280 §6.1).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Copies {
    /// The sender's other resources.
    pub sent: bool,
    /// The recipient's other resources.
    pub received: bool,
}

impl Copies {
    /// Applies the rules of §6.1 to a message.
    pub fn of(stanza: &Stanza) -> Copies {
        let eligible = eligible(stanza);
        Copies {
            sent: eligible,
            received: eligible && !is_from_occupant(stanza),
        }
    }
}

/// Whether a message gets carbons. Errors are decided separately, by [`Copied`].
fn eligible(stanza: &Stanza) -> bool {
    if stanza.has("private", ns::CARBONS) || stanza.has("no-copy", ns::HINTS) {
        return false;
    }
    match stanza.message_type() {
        MessageType::Chat => true,
        MessageType::Normal => {
            stanza.has("body", ns::CLIENT)
                || hints::archivable(stanza)
                || has_messaging_payload(stanza)
        }
        MessageType::Headline => has_messaging_payload(stanza),
        MessageType::Error | MessageType::Groupchat => false,
    }
}

/// Whether the message contains a receipt, a chat state, a chat marker or an invitation to a room.
fn has_messaging_payload(stanza: &Stanza) -> bool {
    is_mediated_invitation(stanza)
        || stanza.children().any(|child| {
            matches!(
                child.ns.as_ref(),
                ns::RECEIPTS | ns::CHAT_STATES | ns::MARKERS
            ) || child.is("x", ns::CONFERENCE)
        })
}

pub(super) fn is_mediated_invitation(stanza: &Stanza) -> bool {
    let user = stanza.child("x", ns::MUC_USER);
    user.is_some_and(|user| user.child("invite", ns::MUC_USER).is_some())
}

/// Whether this is a private message from a room's occupant. The room already sends it to each client that has joined.
fn is_from_occupant(stanza: &Stanza) -> bool {
    stanza.has("x", ns::MUC_USER) && !is_mediated_invitation(stanza)
}

/// Remembers an account's recent outgoing messages that got carbons, so that an error reply to one of them is copied too
/// (XEP-0280 §6.1). Messages that were refused immediately are not recorded, because they were never sent.
#[derive(Debug, Default)]
pub struct Copied(VecDeque<u64>);

/// The number of recent messages remembered per account.
const COPIED_MAX: usize = 128;

impl Copied {
    /// Records that a message was copied.
    pub fn note(&mut self, stanza: &Stanza) {
        let key = stanza.to().and_then(|to| key(stanza, to));
        let Some(key) = key else { return };
        if self.0.len() == COPIED_MAX {
            self.0.pop_front();
        }
        self.0.push_back(key);
    }

    /// Whether the stanza is an error reply to a recorded message.
    pub fn is_answered_by(&self, stanza: &Stanza) -> bool {
        let key = || stanza.from().and_then(|from| key(stanza, from));
        !self.0.is_empty() && stanza.is_error() && key().is_some_and(|key| self.0.contains(&key))
    }
}

/// A hash of the message's id and the other account.
fn key(stanza: &Stanza, other: &Jid) -> Option<u64> {
    let id = stanza.id()?;
    Some(FixedState::default().hash_one((id.as_ref(), other.bare_str())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::forwarding;

    #[test]
    fn wraps() {
        let message = Stanza::parse_stored(
            "<message type='chat' from='a@b/c' to='d@e/f'><body>x</body></message>".into(),
        )
        .unwrap();
        let account = BareJid::parse("d@e").unwrap();
        let to = Jid::parse("d@e/g").unwrap();
        let carbon = received(&message, &account, &to);
        assert_eq!(
            std::str::from_utf8(carbon.as_bytes()).unwrap(),
            "<message from='d@e' to='d@e/g' type='chat'><received xmlns='urn:xmpp:carbons:2'>\
             <forwarded xmlns='urn:xmpp:forward:0'><message xmlns='jabber:client' type='chat' \
             from='a@b/c' to='d@e/f'><body>x</body></message></forwarded></received></message>"
        );
        assert_eq!(
            carbon,
            Stanza::parse_stored(carbon.as_bytes().clone()).unwrap()
        );
        let wrapper = carbon.child("received", ns::CARBONS).unwrap();
        let (inner, _) = forwarding::read(wrapper.first_child().unwrap()).unwrap();
        assert_eq!(inner, &message.element());
        assert!(carbon.children().all(|child| is_wrapper(&child)));
        assert!(!is_private(&carbon));
    }
}

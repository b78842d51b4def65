//! Which messages in a room's archive show their real sender (XEP-0313 §5.1.2).

use eider_storage::{ArchivedRow, Position};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::stanza::{Fragment, Stanza};

use super::ArchiveRequest;

/// The messages in a room's archive whose real sender a requester may see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Senders {
    /// No message.
    Hidden,
    /// Those after this position.
    After(Position),
    /// Every message.
    All,
}

/// Tells whether the room showed addresses when an account sent a message.
type WasPublic = dyn Fn(&BareJid, &Stanza) -> bool + Send + Sync;

/// The messages that show their real sender in addition to [`Senders`], because a change of the room's `whois` would otherwise
/// take them from the requester.
pub enum KeptSenders {
    None,
    /// Her own, which have an occupant id that she no longer knows.
    Own,
    /// Also those that were encrypted for her, which she cannot decrypt without their sender.
    OwnAndEncrypted {
        /// Where the archive ended when she became a member or subscriber.
        since: Position,
        was_public: Box<WasPublic>,
    },
}

impl ArchiveRequest<'_> {
    /// Whether the requester may see the real sender of the row at this position of a room's archive.
    pub(super) fn shows_sender(&self, position: Position) -> bool {
        match self.senders {
            None | Some(Senders::Hidden) => false,
            Some(Senders::After(boundary)) => position > boundary,
            Some(Senders::All) => true,
        }
    }

    /// Whether a row is among the requester's [`KeptSenders`]. `message` is its content.
    pub(super) fn keeps_sender(&self, row: &ArchivedRow, message: &Stanza) -> bool {
        let is_own = row.peer == self.session.bare.as_str();
        match &self.kept_senders {
            KeptSenders::None => false,
            KeptSenders::Own => is_own,
            KeptSenders::OwnAndEncrypted { since, was_public } => {
                let is_public = |author: BareJid| was_public(&author, message);
                is_own
                    || (row.pos > *since
                        && is_encrypted(message)
                        && BareJid::parse(&row.peer).is_ok_and(is_public))
            }
        }
    }
}

fn is_encrypted(message: &Stanza) -> bool {
    let mut versions = [ns::OMEMO, ns::OMEMO_1, ns::OMEMO_OLD].into_iter();
    versions.any(|version| message.has("encrypted", version))
}

/// The element that names the real sender of a room message.
pub(super) fn sender(row: &ArchivedRow) -> Fragment {
    let resource = row.peer_resource.as_deref();
    let jid = resource.map_or_else(|| row.peer.clone(), |name| format!("{}/{name}", row.peer));
    let item = Element::new("item", ns::MUC_USER).with_attr("jid", jid);
    let x = Element::new("x", ns::MUC_USER).with_child(item);
    x.into()
}

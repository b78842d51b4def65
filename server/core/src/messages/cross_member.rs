//! The sender's side of a message (its archive entry and carbons) when sender and recipient are served by different cluster
//! members, their homes.
//!
//! Such a message takes two commits: first at the recipient's home, and then at the sender's. It is acknowledged after both.

use eider_storage::AccountId;
use eider_xmpp::payload::carbons::Copies;
use eider_xmpp::stanza::Stanza;
use tokio::sync::oneshot;

use super::message::{Message, Row};
use super::writer::{Stored, Writer};
use crate::peers::messages::SenderCopy;

/// Stores the sender's side of a message that its recipient already has, and sends carbons to the sender's other clients. This
/// is never refused, because the sender would then send the message again.
pub fn store_sender_side(
    writer: &Writer,
    own: Message,
    weight: u32,
    done: oneshot::Sender<Stored>,
) {
    if own.rows.is_empty()
        && own.tombstones.is_empty()
        && own.resend_key.is_none()
        && !own.carbons.sent
    {
        let _ = done.send(Ok(None));
        return;
    }
    writer.submit_until_stored(own, weight, done);
}

/// Extracts what a room's home needs to store the sender's side of a message: the sender's archive, and whether to send carbons.
pub fn sender_copy(own: &Message) -> SenderCopy {
    SenderCopy {
        archive: own.rows.first().map(|row| row.owner.0),
        carbons: own.carbons.sent,
    }
}

/// The inverse of [`sender_copy`]: rebuilds the sender's side of a message at the room's home.
pub fn own_side(stanza: Stanza, copy: SenderCopy) -> Option<Message> {
    let (from, to) = (stanza.from()?.clone(), stanza.to()?.clone());
    let row = |account| Row {
        owner: AccountId(account),
        outgoing: true,
        archived: true,
        debt: false,
    };
    Some(Message {
        rows: copy.archive.map(row).into_iter().collect(),
        carbons: Copies {
            sent: copy.carbons,
            received: false,
        },
        ..Message::new(stanza, from, to)
    })
}

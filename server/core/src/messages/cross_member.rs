//! The sender's side of a message whose sender and recipient have different homes.
//!
//! Such a message takes two commits: first at the recipient's home, and then at the sender's. It is handled after both.

use eider_storage::AccountId;
use eider_xmpp::payload::carbons::Copies;
use eider_xmpp::stanza::Stanza;
use tokio::sync::oneshot;

use super::message::{Message, Row};
use super::writer::{Stored, Writer};
use crate::peers::messages::SenderCopy;

/// Stores the sender's side of a message that its recipient already has, and sends carbons to the sender's other clients. This
/// is never refused, because the sender would then send the message again.
pub fn keep_own(writer: &Writer, own: Message, weight: u32, done: oneshot::Sender<Stored>) {
    if own.rows.is_empty() && own.resend_key.is_none() && !own.carbons.sent {
        let _ = done.send(Ok(0));
        return;
    }
    writer.submit_until_stored(own, weight, done);
}

/// Reduces the sender's side of a room message to what is sent to the room's home.
pub fn kept(own: &Message) -> SenderCopy {
    SenderCopy {
        archive: own.rows.first().map(|row| row.owner.0),
        carbons: own.carbons.sent,
    }
}

/// The inverse of [`kept`]: rebuilds the sender's side at the room's home.
pub fn own_side(stanza: Stanza, kept: SenderCopy) -> Option<Message> {
    let (from, to) = (stanza.from()?.clone(), stanza.to()?.clone());
    let row = |account| Row {
        owner: AccountId(account),
        outgoing: true,
        archived: true,
        debt: false,
    };
    Some(Message {
        rows: kept.archive.map(row).into_iter().collect(),
        carbons: Copies {
            sent: kept.carbons,
            received: false,
        },
        ..Message::new(stanza, from, to)
    })
}

//! A message whose two ends have different homes makes two commits: the recipient's home is asked first, and then the sender's
//! account keeps its own. It is handled after both.

use eider_storage::AccountId;
use eider_xmpp::payload::carbons::Copies;
use eider_xmpp::stanza::Stanza;
use tokio::sync::oneshot;

use super::message::{Message, Row};
use super::writer::{Stored, Writer};
use crate::cluster::peers::messages::Kept;

/// Stores what a sender's account keeps of a message that its recipient has, and copies it to the sender's other clients. It is
/// never refused: its sender would send it again.
pub fn keep_own(writer: &Writer, own: Message, weight: u32, done: oneshot::Sender<Stored>) {
    if own.rows.is_empty() && own.resend_key.is_none() && !own.carbons.sent {
        let _ = done.send(Ok(0));
        return;
    }
    writer.submit_until_stored(own, weight, done);
}

/// What the sender's side of a message to a room comes to.
pub fn kept(own: &Message) -> Kept {
    Kept {
        archive: own.rows.first().map(|row| row.owner.0),
        carbons: own.carbons.sent,
    }
}

/// The other way round.
pub fn own_side(stanza: Stanza, kept: Kept) -> Option<Message> {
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

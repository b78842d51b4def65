//! A message whose two ends have different homes makes two commits: the recipient's home is asked first, and then the sender's
//! account keeps its own. It is handled after both.

use std::time::Duration;

use eider_storage::AccountId;
use eider_xmpp::payload::carbons::Copies;
use eider_xmpp::stanza::Stanza;
use tokio::sync::oneshot;

use super::message::{Message, Row};
use super::writer::{NotStored, Stored, Writer};
use crate::peers::parcel::Kept;

/// Between two tries to store the sender's side.
const RETRY: Duration = Duration::from_millis(250);

/// Stores what a sender's account keeps of a message that its recipient has, and copies it to the sender's other clients. It is
/// never refused: its sender would send it again.
pub fn keep_own(writer: &Writer, own: Message, weight: u32, done: oneshot::Sender<Stored>) {
    if own.rows.is_empty() && own.resend_key.is_none() && !own.carbons.sent {
        let _ = done.send(Ok(0));
        return;
    }
    let again = move || Message {
        rows: own.rows.clone(),
        carbons: own.carbons,
        text: own.text.clone(),
        resend_key: own.resend_key.clone(),
        ..Message::new(own.stanza.clone(), own.from.clone(), own.to.clone())
    };
    // At once: a reply may be the next thing that comes.
    let mut stored = writer.submit(again(), weight);
    let writer = writer.weak();
    tokio::spawn(async move {
        let mut outcome = (&mut stored).await;
        while outcome == Ok(Err(NotStored::Unavailable)) && !done.is_closed() {
            tokio::time::sleep(RETRY).await;
            let Some(next) = writer
                .upgrade()
                .map(|writer| writer.submit(again(), weight))
            else {
                return;
            };
            outcome = next.await;
        }
        if let Ok(outcome) = outcome {
            let _ = done.send(outcome);
        }
    });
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

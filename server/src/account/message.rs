//! One message on its way from `pipeline.rs` through the writer to its delivery.

use eider_storage::{
    AccountId, MessageKind, OwnerRow, Position, ResendKey, RowFlags, Timestamp, Tombstone,
};
use eider_xmpp::jid::Jid;
use eider_xmpp::stanza::{MessageType, Stanza};
use smallvec::SmallVec;

use crate::account::cache::Counted;
use crate::account::delivery::Takers;
use crate::cluster::peers::Receipt;
use eider_xmpp::payload::carbons::Copies;

/// A message that passed every stage, with what is to be written before it goes on.
#[derive(Debug)]
pub struct Message {
    /// As recipients get it, without stanza-ids.
    pub stanza: Stanza,
    /// Who sent it.
    pub from: Jid,
    /// The address it was sent to.
    pub to: Jid,
    /// Which of the recipient's resources get it; `None` where there is nobody to deliver to.
    pub takers: Option<Takers>,
    /// Whether it is for another server.
    pub outward: Option<Outward>,
    /// For whom XEP-0280 lets copies be made.
    pub carbons: Copies,
    /// Rows to commit, sender's before recipient's.
    pub rows: SmallVec<[Row; 2]>,
    /// The words a search may find (XEP-0431).
    pub text: Option<String>,
    /// Where it counts against what may wait for an account that is away.
    pub owed: Option<Counted>,
    /// Whether that is more than is kept: refused, unless it was stored before and is sent again.
    pub over_bound: bool,
    /// How the sender's account recognises it when it is sent again without an archive.
    pub resend_key: Option<ResendKey>,
    /// What it takes back of an archive, in the same commit.
    pub tombstones: Vec<Tombstone>,
    /// Its sender's home waits for it.
    pub receipt: Option<Receipt>,
}

/// How long a message for another server is tried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outward {
    /// Once.
    Once,
    /// Until that server has it: the outbox keeps it by this number, which the writer gives.
    Kept(i64),
}

impl Outward {
    /// Its number in the outbox, where it is kept there.
    pub fn kept(self) -> Option<i64> {
        match self {
            Outward::Once => None,
            Outward::Kept(number) => Some(number),
        }
    }

    /// The same, to be given.
    pub fn number(&mut self) -> Option<&mut i64> {
        match self {
            Outward::Once => None,
            Outward::Kept(number) => Some(number),
        }
    }
}

impl Message {
    /// A message that nothing is written for, and that nobody gets yet.
    pub fn new(stanza: Stanza, from: Jid, to: Jid) -> Message {
        Message {
            stanza,
            from,
            to,
            takers: None,
            outward: None,
            carbons: Copies::default(),
            rows: SmallVec::new(),
            text: None,
            owed: None,
            over_bound: false,
            resend_key: None,
            tombstones: Vec::new(),
            receipt: None,
        }
    }

    /// Whether anything of it is written before it goes on.
    pub fn is_stored(&self) -> bool {
        !self.rows.is_empty() || self.outward.and_then(Outward::kept).is_some()
    }
}

/// One owner's row.
#[derive(Debug, Clone, Copy)]
pub struct Row {
    /// Whose row.
    pub owner: AccountId,
    /// Whether the owner sent it.
    pub outgoing: bool,
    /// Whether archive queries see it.
    pub archived: bool,
    /// Whether it is owed to the owner until acknowledged.
    pub debt: bool,
}

impl Row {
    /// The row as storage takes it; `message` is the index of the message's bytes in the commit, `acked_up_to` tells
    /// how far an account has acknowledged what it was owed.
    pub fn owner_row(
        &self,
        of: &Message,
        message: usize,
        at: Timestamp,
        acked_up_to: impl Fn(&str, AccountId) -> i64,
    ) -> OwnerRow {
        let (own, peer) = match self.outgoing {
            true => (&of.from, &of.to),
            false => (&of.to, &of.from),
        };
        OwnerRow {
            owner: self.owner,
            at,
            message,
            own_bytes: None,
            peer: peer.bare_str().to_owned(),
            peer_resource: peer.resource().map(str::to_owned),
            flags: RowFlags {
                archived: self.archived,
                debt: self.debt,
                outgoing: self.outgoing,
            },
            kind: kind(&of.stanza),
            acked_up_to: Position(acked_up_to(own.bare_str(), self.owner)),
        }
    }
}

fn kind(stanza: &Stanza) -> MessageKind {
    match stanza.message_type() {
        MessageType::Normal => MessageKind::Normal,
        MessageType::Chat => MessageKind::Chat,
        MessageType::Groupchat => MessageKind::Groupchat,
        MessageType::Headline => MessageKind::Headline,
        MessageType::Error => MessageKind::Error,
    }
}

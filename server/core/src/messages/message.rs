//! A message on its way from `pipeline.rs` through the archive writer to its delivery.

use eider_storage::{
    AccountId, HookEvent, MessageKind, OwnerRow, Position, ResendKey, RowFlags, Timestamp,
    Tombstone,
};
use eider_xmpp::jid::Jid;
use eider_xmpp::payload::carbons::Copies;
use eider_xmpp::stanza::{MessageType, Stanza};
use smallvec::SmallVec;

use crate::account::cache::Counted;
use crate::messages::delivery::Recipients;
use crate::peers::Receipt;
use crate::push::Wake;

/// A message that has passed the pipeline, with everything that must be stored before it is delivered.
#[derive(Debug)]
pub struct Message {
    /// The stanza as recipients get it, but without stanza-ids.
    pub stanza: Stanza,
    pub from: Jid,
    pub to: Jid,
    /// Which of the recipient's resources get it. `None` if this member delivers it to no local account.
    pub recipients: Option<Recipients>,
    /// Set if the message is for a remote server.
    pub outward: Option<RemoteDelivery>,
    /// Which sides get carbon copies (XEP-0280).
    pub carbons: Copies,
    /// The rows to commit, the sender's before the recipient's.
    pub rows: SmallVec<Row, 2>,
    /// The time of those rows, which the writer sets.
    pub stored_at: Option<Timestamp>,
    /// The text for the full-text index (XEP-0431).
    pub text: Option<String>,
    /// Set if the message counts towards its recipient's offline limit.
    pub owed: Option<Counted>,
    /// Whether it exceeds the offline limit. It is then refused, unless it is a duplicate of a stored message.
    pub over_offline_limit: bool,
    /// The key for recognising a duplicate if the message has no archive row.
    pub resend_key: Option<ResendKey>,
    /// The archived messages that it retracts, in the same commit.
    pub tombstones: Vec<Tombstone>,
    /// The recipient of an exempt retraction (`pipeline/retractions.rs`), who gets it only if it removes one of their texts.
    pub exempt_for: Option<AccountId>,
    /// The push notifications that it may cause. They are marked as pending in the same commit as its rows.
    pub wakes: Vec<Wake>,
    /// The events for hooks. They are committed with the message if that is stored.
    pub events: Vec<HookEvent>,
    /// The reply for the sender once it is delivered or stored: a requested notification (XEP-0079), or the error for a refused
    /// retraction.
    pub notification: Option<Stanza>,
    /// Set if the sender is on another cluster member, which waits for the confirmation that the message was stored or delivered.
    pub receipt: Option<Receipt>,
}

/// How a message is sent to a remote server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RemoteDelivery {
    /// In one attempt, without being stored.
    Once,
    /// Through the outbox, until the remote server confirms it. The writer assigns this sequence number.
    Kept(i64),
}

impl RemoteDelivery {
    /// The sequence number, if the message goes through the outbox.
    pub fn outbox_seq(self) -> Option<i64> {
        match self {
            RemoteDelivery::Once => None,
            RemoteDelivery::Kept(number) => Some(number),
        }
    }

    /// The sequence number, for the writer to assign.
    pub fn number(&mut self) -> Option<&mut i64> {
        match self {
            RemoteDelivery::Once => None,
            RemoteDelivery::Kept(number) => Some(number),
        }
    }
}

impl Message {
    /// Creates a message that has no rows and no recipients yet.
    pub fn new(stanza: Stanza, from: Jid, to: Jid) -> Message {
        Message {
            stanza,
            from,
            to,
            recipients: None,
            outward: None,
            carbons: Copies::default(),
            rows: SmallVec::new(),
            stored_at: None,
            text: None,
            owed: None,
            over_offline_limit: false,
            resend_key: None,
            tombstones: Vec::new(),
            exempt_for: None,
            wakes: Vec::new(),
            events: Vec::new(),
            notification: None,
            receipt: None,
        }
    }

    /// Adds a retraction's tombstones. An exempt retraction that has none for its recipient keeps only its sender's side.
    pub fn set_tombstones(&mut self, tombstones: Vec<Tombstone>) {
        if let Some(recipient) = self.exempt_for
            && tombstones.iter().all(|one| one.owner != recipient)
        {
            self.rows.retain(|row| row.outgoing);
            self.recipients = None;
            self.carbons.received = false;
            self.owed = None;
            self.resend_key = None;
            self.wakes.clear();
            self.events.clear();
        }
        self.tombstones = tombstones;
    }

    /// Whether anything must be stored before it is delivered.
    pub fn is_stored(&self) -> bool {
        !self.rows.is_empty() || self.outward.and_then(RemoteDelivery::outbox_seq).is_some()
    }

    /// Whether it must pass the archive writer, because it is stored or it retracts stored messages.
    pub fn needs_commit(&self) -> bool {
        self.is_stored() || !self.tombstones.is_empty()
    }
}

/// A message's row in one account's archive.
#[derive(Debug, Clone, Copy)]
pub struct Row {
    pub owner: AccountId,
    /// Whether the owner sent it.
    pub outgoing: bool,
    /// Whether archive queries see it.
    pub archived: bool,
    /// Whether it is a delivery debt, which remains until a client acknowledges it.
    pub debt: bool,
}

impl Row {
    /// Converts the row for storage. `message` is the index of the message's bytes in the commit. `acked_up_to` returns the
    /// archive position up to which an account has acknowledged all messages.
    pub(crate) fn owner_row(
        &self,
        original: &Message,
        message: usize,
        at: Timestamp,
        acked_up_to: impl Fn(&str, AccountId) -> Position,
    ) -> OwnerRow {
        let (own, peer) = if self.outgoing {
            (&original.from, &original.to)
        } else {
            (&original.to, &original.from)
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
            kind: kind(&original.stanza),
            acked_up_to: acked_up_to(own.bare_str(), self.owner),
        }
    }
}

/// Converts a message's `type` attribute to its stored form.
pub fn kind(stanza: &Stanza) -> MessageKind {
    match stanza.message_type() {
        MessageType::Normal => MessageKind::Normal,
        MessageType::Chat => MessageKind::Chat,
        MessageType::Groupchat => MessageKind::Groupchat,
        MessageType::Headline => MessageKind::Headline,
        MessageType::Error => MessageKind::Error,
    }
}

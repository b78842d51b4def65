//! What a room knows of its messages if the host forbids storing them (`archive_force = "off"`).
//!
//! Resends are recognised by digests in memory. Stored digests would do harm: after a crash, the occupants may lack the original,
//! and only its resend can give it to them.
//!
//! A mention waits in an account's queue, and is withdrawn by the room's row for it. So a message with a mention gets a *stub*: a
//! row with its sender and ids, but no content.

use std::collections::VecDeque;

use eider_base::{clock, random};
use eider_core::messages::message::{Message, Row};
use eider_core::messages::writer::{SERVICE_WEIGHT, Stored};
use eider_core::sessions::resends::{Sent, resend_key};
use eider_core::sessions::resumable::{Resumable, jid_digest};
use eider_storage::{Position, ResendKey};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::stanza_id;
use eider_xmpp::stanza::{Child, Stanza};

use crate::duplicates::{MAX_AGE_SECONDS, as_sent};
use crate::room::{Incoming, Room};
use crate::task::Task;

/// The most messages that a room remembers.
const REMEMBERED_MAX: usize = 10_000;

/// The digests of a message that was not stored.
pub(crate) struct Unstored {
    /// The digest of the sender's bare JID.
    sender: u64,
    /// What its stanza-id encodes.
    position: Position,
    key: ResendKey,
}

/// A room's latest unstored messages, oldest first.
#[derive(Default)]
pub(crate) struct RecentUnstored(VecDeque<Unstored>);

impl RecentUnstored {
    pub(crate) fn add(&mut self, message: Unstored) {
        if self.0.len() == REMEMBERED_MAX {
            self.0.pop_front();
        }
        self.0.push_back(message);
    }

    pub(crate) fn forget_old(&mut self) {
        let limit = clock::timestamp().minus_seconds(MAX_AGE_SECONDS);
        self.0.retain(|message| message.key.at >= limit);
        self.0.shrink_to_fit();
    }

    /// A sender's messages, newest first.
    pub(crate) fn of(&self, sender: &BareJid, failed: &[Resumable]) -> Vec<(Position, Sent)> {
        let sender = jid_digest(sender.as_str());
        let own = self.0.iter().rev().filter(|one| one.sender == sender);
        own.filter_map(|one| Some((one.position, Sent::key(&one.key, failed)?)))
            .collect()
    }
}

/// Whether a message replaces an earlier one (XEP-0308).
pub(crate) fn is_correction(message: &Stanza) -> bool {
    message.has("replace", ns::CORRECTION)
}

fn stub(message: &Stanza) -> Stanza {
    let is_content = |child: &Child<'_>| {
        !child.is("occupant-id", ns::OCCUPANT_ID)
            && !child.is("origin-id", ns::STANZA_ID)
            && !child.is("replace", ns::CORRECTION)
    };
    message.rewrite().strip(&is_content).build()
}

impl Room {
    pub(crate) fn with_stanza_id(&self, message: &Stanza, position: Position) -> Stanza {
        let id = self.ids.messages.encode(self.id, position.0);
        let id = stanza_id::fragment(self.jid.as_str(), &id);
        message.rewrite().append(&id).build()
    }

    /// The reflection of an unstored original, rebuilt from its resend. `None` if the sender no longer takes part.
    pub(crate) fn reflect_again(&self, resend: &Incoming, original: Position) -> Option<Stanza> {
        let speaker = self.participant(resend).ok()?;
        let message = self.reflected(&speaker, &resend.stanza);
        Some(self.with_stanza_id(&message, original))
    }
}

impl Task {
    /// Gives an unstored message the stanza-id that replies, reactions and moderation need, and returns its digests.
    ///
    /// # Errors
    /// The archive writer's answer if the stub was not stored, or `None` if the writer has stopped.
    pub(crate) async fn identify_unstored(
        &self,
        room: &Room,
        message: &mut Stanza,
        from: &Jid,
    ) -> Result<Option<Unstored>, Option<Stored>> {
        let needs_stub = room.config.forwards_mentions && !room.mentioned(message).is_empty();
        let position = if needs_stub {
            self.store_stub(room, message, from).await?
        } else {
            // No row has a negative position.
            Position(-1 - i64::from_be_bytes(random::bytes()).rem_euclid(1 << 62))
        };

        let sent = as_sent(message, from.clone(), &self.jid);
        let key = resend_key(room.id(), &sent, clock::timestamp());
        *message = room.with_stanza_id(message, position);
        Ok(key.map(|key| Unstored {
            sender: jid_digest(from.bare_str()),
            position,
            key,
        }))
    }

    async fn store_stub(
        &self,
        room: &Room,
        message: &Stanza,
        from: &Jid,
    ) -> Result<Position, Option<Stored>> {
        let mut stub = Message::new(stub(message), from.clone(), self.jid.to_jid());
        stub.rows.push(Row {
            owner: room.id(),
            outgoing: false,
            archived: true,
            debt: false,
        });
        let answer = self.shared.post.writer.submit(stub, SERVICE_WEIGHT);
        match answer.await {
            Ok(Ok(Some((position, _)))) => Ok(position),
            other => Err(other.ok()),
        }
    }
}

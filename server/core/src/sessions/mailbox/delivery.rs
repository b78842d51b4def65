//! A stanza on its way to a client, with the reason why it is sent.

use eider_storage::{Position, Timestamp};
use eider_xmpp::stanza::Stanza;

use super::STANZA_OVERHEAD_BYTES;
use crate::sessions::step::Step;

/// Why a stanza is sent to this session. It decides what happens if the mailbox is full, or if the session ends before delivering
/// the stanza (docs/develop/invariants.md, "When a session ends").
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// Sent by someone to this resource or its account.
    Direct,
    /// A copy that the server made (presence, carbon or notification). It can be dropped without an error.
    Copy,
    /// A stanza from a room to an occupant. If it does not fit, the room removes the occupant, so that the client rejoins instead
    /// of missing it.
    Room,
    /// A push about the account's own changes. If it does not fit, the session ends, because its client would show stale data.
    /// Pushes may use twice the limit, so stanzas from others cannot crowd them out.
    Push,
    /// An answer to the session's own request. Answers are counted separately, so others cannot crowd them out. Instead, the
    /// session starts no new request until its client has taken the last answer.
    Answer,
}

/// One stanza on its way to a client.
#[derive(Debug, Clone)]
pub struct Delivery {
    /// The stanza as it will be written.
    pub stanza: Stanza,
    /// The message's position in the account's archive, if it stays stored for delivery until a client acknowledges it.
    pub debt: Option<Position>,
    /// Decides what happens if the stanza cannot be delivered.
    pub origin: Origin,
    /// The position in the sending room's archive, or 0 if there is none.
    pub position: i64,
    /// The step of the sending room's broadcast, if that is not archived but can be replayed in a cluster.
    pub step: Step,
    /// When the session began to hold the stanza back, if it did.
    pub held_since: Option<Timestamp>,
}

impl Delivery {
    /// A stanza that someone sent, and that is not stored for delivery.
    pub fn direct(stanza: Stanza) -> Delivery {
        Delivery {
            stanza,
            debt: None,
            origin: Origin::Direct,
            position: 0,
            step: Step::NONE,
            held_since: None,
        }
    }

    /// A stanza that the server generated.
    pub fn copy(stanza: Stanza) -> Delivery {
        Delivery {
            stanza,
            debt: None,
            origin: Origin::Copy,
            position: 0,
            step: Step::NONE,
            held_since: None,
        }
    }

    /// A stanza from a room to an occupant, at this position in the room's archive.
    pub fn room(stanza: Stanza, position: i64) -> Delivery {
        Delivery {
            origin: Origin::Room,
            position,
            ..Delivery::copy(stanza)
        }
    }

    /// An answer to the session's own request.
    pub fn answer(stanza: Stanza) -> Delivery {
        Delivery {
            origin: Origin::Answer,
            ..Delivery::copy(stanza)
        }
    }

    /// A push about a change to the session's own account.
    pub fn push(stanza: Stanza) -> Delivery {
        Delivery {
            origin: Origin::Push,
            ..Delivery::copy(stanza)
        }
    }

    pub fn at_step(self, step: Step) -> Delivery {
        Delivery { step, ..self }
    }

    /// The bytes that this delivery counts against a queue's limit.
    pub fn cost_bytes(&self) -> usize {
        self.stanza.as_bytes().len() + STANZA_OVERHEAD_BYTES
    }
}

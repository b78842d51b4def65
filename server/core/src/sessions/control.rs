//! The commands that other tasks send to a session through its mailbox.

use std::sync::Arc;

use eider_base::slots::Slot;
use eider_net::stream::client_stream::ClientStream;
use eider_net::stream::{Authenticated, Inline, Kick, MovedSession};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::peers::messages::DepartedSession;

/// What a session can be told to do.
pub enum Control {
    /// Another stream bound the same resource (RFC 6120 §7.7.2.2): end with `conflict`.
    Replaced,
    /// The account has reached its session limit: end this disconnected session to make room, unless its client has reconnected.
    Evict,
    /// An administrator or the account's removal ends the session.
    Kick(Kick),
    /// The mailbox is over its limit: end. Stored messages that were not delivered remain for the next session.
    Overflow,
    /// A new stream takes the session over (XEP-0198 §5).
    Resume(Box<(ClientStream, Resume)>),
    /// The server is shutting down: save the session for resumption, or end it with `system-shutdown`.
    Drain,
    /// The account's slot is about to move to another cluster member: stop reading from the client.
    PrepareMove(Box<MovePreparation>),
    /// The move of its slot was cancelled.
    CancelMove,
    /// The configuration was reloaded, or a different member would now take over the session after a failure.
    Reconfigured,
    /// Read the account's unacknowledged messages from storage again.
    CatchUp,
}

/// How a stream is attached to an existing session.
pub enum Resume {
    /// The client has requested a resumption (XEP-0198 §5).
    Asked {
        /// The id given when stream management was enabled.
        previd: String,
        /// How many of our stanzas the client has handled.
        h: u32,
        /// Set if the request was part of a SASL2 login (XEP-0198 §9.2). It becomes `<success/>` if the session is resumed.
        inline: Option<Box<Inline>>,
        /// Takes the stream back if the session is not resumed, so that it can bind a resource.
        failed: oneshot::Sender<ClientStream>,
    },
    /// The stream is still open, and has followed its session from another cluster member. The client notices nothing.
    Carried(MovedSession),
}

impl Resume {
    /// Whether the stream comes from a planned move, in which the session can have missed nothing.
    pub fn is_planned(&self) -> bool {
        matches!(self, Resume::Carried(moved) if moved.after_failure().is_none())
    }
}

/// The details of a [`Control::PrepareMove`] command, which prepares a session for the move of its slot.
pub struct MovePreparation {
    /// Receives whether the session can move, once all of its input is handled.
    pub done: Option<oneshot::Sender<bool>>,
    pub departure: Arc<Departure>,
}

/// The move of one batch of slots, as its sessions see it.
pub struct Departure {
    /// Forwards their streams to the members that take over.
    pub onward: Arc<dyn StreamForwarder>,
    /// Each session adds its last copy here when it stops.
    pub sessions: Mutex<Vec<(Slot, DepartedSession)>>,
    /// Cancelled when these copies are safe from a crash of this member, or their slots are known to stay. Until then, the
    /// sessions keep their mirrors and write nothing.
    pub delivered: CancellationToken,
}

/// Forwards client streams to the cluster members to which their sessions have moved.
pub trait StreamForwarder: Send + Sync {
    fn can_carry(&self, stream: &ClientStream, is_resumable: bool) -> bool;

    /// Forwards the stream that the future yields, once its pending output is written.
    fn carry(self: Arc<Self>, stream: BoxFuture<'static, Option<Authenticated>>);
}

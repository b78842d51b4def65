//! The commands that other tasks send to a session through its mailbox.

use std::sync::Arc;

use eider_net::stream::wire::Wire;
use eider_net::stream::{Authenticated, GoesOn, Inline, Kick};
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

/// What a session can be told to do.
pub enum Control {
    /// Another stream bound the same resource (RFC 6120 §7.7.2.2): end with `conflict`.
    Replaced,
    /// The account has no place left for a new session: end, unless the client is back.
    GiveWay,
    /// An administrator or the account's removal ends the session.
    Kick(Kick),
    /// The mailbox is over its limit: end, so that the undelivered messages stay owed.
    Overflow,
    /// A new stream takes the session over (XEP-0198 §5).
    Resume(Box<(Wire, Resume)>),
    /// The server stops: end resumable, or with `system-shutdown`.
    Drain,
    /// Its slot is about to move: stop reading.
    Part(Box<Parting>),
    /// The move of its slot was cancelled.
    Stay,
    /// The configuration was replaced, or its slot has a new successor.
    Reconfigured,
    /// Read the owed messages again.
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
        failed: oneshot::Sender<Wire>,
    },
    /// The stream has moved with the session from its previous home, unnoticed by the client.
    Carried(GoesOn),
}

/// The details of a [`Control::Part`] command, which prepares a session for the move of its slot.
pub struct Parting {
    /// Receives whether the session can move, once all of its input is handled.
    pub done: Option<oneshot::Sender<bool>>,
    /// Carries its stream to the next home.
    pub onward: Arc<dyn Onward>,
}

/// Brings streams to the next homes of their sessions.
pub trait Onward: Send + Sync {
    /// Whether this stream can be carried.
    fn can_carry(&self, wire: &Wire) -> bool;

    /// Carries the stream once it is ready.
    fn carry(self: Arc<Self>, stream: BoxFuture<'static, Option<Authenticated>>);
}

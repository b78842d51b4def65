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
    /// The mailbox is over its bound: end, so that what is owed stays owed.
    Overflow,
    /// A new stream takes the session over (XEP-0198 §5).
    Resume(Box<(Wire, Resume)>),
    /// The server stops: end resumable, or with `system-shutdown`.
    Drain,
    /// Its slot is about to go: read no more.
    Part(Box<Parting>),
    /// Its slot stays after all.
    Stay,
    /// The configuration was replaced, or its slot has another heir.
    Reconfigured,
    /// The session shall look at owed messages again.
    CatchUp,
}

/// How a stream comes to a session that is there already.
pub enum Resume {
    /// Its client wishes to take the session up again (XEP-0198 §5).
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
    /// Both come from the session's last home, and the client knows nothing of that.
    Carried(GoesOn),
}

/// The details of a [`Control::Part`] command, which prepares a session for the move of its slot.
pub struct Parting {
    /// Is told, once all that was read is handled, whether the session can move.
    pub done: Option<oneshot::Sender<bool>>,
    /// Takes its stream then.
    pub onward: Arc<dyn Onward>,
}

/// Brings streams to the next homes of their sessions.
pub trait Onward: Send + Sync {
    /// Whether it can do that with this one.
    fn can_carry(&self, wire: &Wire) -> bool;

    /// Does it, once the stream is ready.
    fn carry(self: Arc<Self>, stream: BoxFuture<'static, Option<Authenticated>>);
}

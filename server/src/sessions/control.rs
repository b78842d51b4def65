//! Orders to a session from outside its stream.

use tokio::sync::oneshot;

use crate::stream::Kick;
use crate::stream::wire::Wire;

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
    /// Its slot is about to go: read no more, and say when all that was read is handled.
    Hold(oneshot::Sender<()>),
    /// Its slot stays after all.
    GoOn,
    /// The configuration was replaced, or its slot has another heir.
    Reconfigured,
    /// The session shall look at owed messages again.
    CatchUp,
}

/// A client's wish to take up its session again (XEP-0198 §5).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resume {
    /// The id given when stream management was enabled.
    pub previd: String,
    /// How many of our stanzas the client has handled.
    pub h: u32,
}

//! Replies to messages between members: their encoding, and the kinds that a message can declare.
//!
//! Senders receive an `Option` of the kind's value. `None` means that the message failed, timed out, or is unknown to the
//! receiver; it may have been handled all the same.

use std::marker::PhantomData;

use eider_xmpp::stanza::Stanza;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// A reply on the wire. Postcard numbers the variants by position, so their order must not change.
#[derive(Debug, Serialize, Deserialize)]
pub enum Reply {
    /// The message was handled.
    Done,
    /// The message was not handled, or the outcome is unknown.
    Failed,
    /// See [`Verdict::Refused`].
    Refused(Option<Stanza>),
    /// See [`Json`].
    Said(String),
}

/// How the replies to a message are represented on the wire.
pub trait ReplyKind: 'static {
    /// The type that the handler sends and the sender receives.
    type Value;

    /// Converts a value for sending.
    fn encode(value: Self::Value) -> Reply;

    /// `None` if the message failed, or if the reply is of another kind.
    fn decode(reply: Reply) -> Option<Self::Value>;
}

/// A plain acknowledgement.
impl ReplyKind for () {
    type Value = ();

    fn encode((): ()) -> Reply {
        Reply::Done
    }

    fn decode(reply: Reply) -> Option<()> {
        matches!(reply, Reply::Done).then_some(())
    }
}

/// Whether the recipient's home accepted a message stanza.
pub enum Verdict {
    /// The stanza was stored or delivered.
    Accepted,
    /// The stanza was rejected, with the error for its sender if there is one.
    Refused(Option<Stanza>),
}

impl ReplyKind for Verdict {
    type Value = Verdict;

    fn encode(verdict: Verdict) -> Reply {
        match verdict {
            Verdict::Accepted => Reply::Done,
            Verdict::Refused(error) => Reply::Refused(error),
        }
    }

    fn decode(reply: Reply) -> Option<Verdict> {
        match reply {
            Reply::Done => Some(Verdict::Accepted),
            Reply::Refused(error) => Some(Verdict::Refused(error)),
            Reply::Failed | Reply::Said(_) => None,
        }
    }
}

/// A `T`, sent as JSON.
pub struct Json<T>(PhantomData<T>);

impl<T: Serialize + DeserializeOwned + 'static> ReplyKind for Json<T> {
    type Value = T;

    fn encode(value: T) -> Reply {
        serde_json::to_string(&value).map_or(Reply::Failed, Reply::Said)
    }

    fn decode(reply: Reply) -> Option<T> {
        match reply {
            Reply::Said(json) => serde_json::from_str(&json).ok(),
            Reply::Done | Reply::Failed | Reply::Refused(_) => None,
        }
    }
}

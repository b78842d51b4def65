//! The macro that declares the messages between members, and the traits that it implements.
//!
//! On the wire a message is its number as a varint, followed by its fields in the order of their declaration, all encoded by
//! postcard. The messages themselves are in `messages.rs`.

use std::sync::Arc;

use bytes::Bytes;
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::stanza::{Kind, PresenceType, Stanza};
use futures_util::future::BoxFuture;

use super::receiving::{RawReceipt, Receipt, Source};
use super::reply::ReplyKind;

/// The addresses that decide how a message is ordered and counted. The default has none, so the message is handled at once.
#[derive(Default)]
pub struct Route<'a> {
    /// The receiver handles the messages of one sender one after the other, in that sender's lane.
    pub sender: Option<&'a str>,
    /// The account or room on whose behalf this member sends the message. Before the author's slot moves to another member, the
    /// message is flushed, so that messages from the new member do not overtake it.
    pub author: Option<&'a str>,
    /// The recipient of the stanza, for the traffic statistics. If it is a room, the sender has a separate lane for it.
    pub addressee: Option<&'a str>,
    /// The room that a message without a stanza is for. The message shares the lane of the sender's stanzas for that room.
    pub room: Option<&'a str>,
    /// The message came from a remote server or a component. It uses a separate lane, which may wait for other members.
    pub is_from_stream: bool,
    /// The message has no timeout, because nothing else would repair its loss.
    pub is_lasting: bool,
}

impl<'a> Route<'a> {
    /// A message from this name, which is also its author if it is an account or a room.
    pub fn by_name(sender: &'a str) -> Route<'a> {
        Route {
            sender: Some(sender),
            author: sender.contains('@').then_some(sender),
            ..Route::default()
        }
    }

    /// A message from the bare JID of this address.
    pub fn by(sender: Option<&'a Jid>) -> Route<'a> {
        sender.map_or_else(Route::default, |jid| Route::by_name(jid.bare_str()))
    }

    /// Sets the addressee to the bare JID of this address.
    pub fn to(mut self, addressee: Option<&'a Jid>) -> Route<'a> {
        self.addressee = addressee.map(Jid::bare_str);
        self
    }

    /// Sets the room to this bare JID.
    pub fn for_room(mut self, room: &'a str) -> Route<'a> {
        self.room = Some(room);
        self
    }

    /// Exempts the message from timeouts.
    pub fn without_timeout(mut self) -> Route<'a> {
        self.is_lasting = true;
        self
    }

    /// Exempts the message from timeouts if its stanza is available or unavailable presence. A request to join a room times
    /// out, because its session waits for the answer.
    pub fn without_timeout_if_presence(mut self, stanza: &Stanza) -> Route<'a> {
        self.is_lasting = stanza.kind() == Kind::Presence
            && match stanza.presence_type() {
                Ok(PresenceType::Available) => !stanza.has("x", ns::MUC),
                kind => kind == Ok(PresenceType::Unavailable),
            };
        self
    }

    /// Clears the author, for a message that does not come from the member that serves its sender.
    pub fn without_author(mut self) -> Route<'a> {
        self.author = None;
        self
    }
}

/// The part of a message that sending needs. It is used as a trait object, so the sending code is compiled once.
pub trait Encode: Sync {
    /// The number and the fields.
    fn encode(&self) -> Bytes;

    /// How the message is ordered and counted.
    fn route(&self) -> Route<'_> {
        Route::default()
    }
}

/// A message between members.
pub trait PeerMessage: Encode {
    /// The kind of reply that its handler sends and its sender receives.
    type Reply: ReplyKind;
}

/// The handler of a message; `H` is the state that handlers work on.
pub trait Handle<H>: PeerMessage {
    /// The next message in the same lane waits for the returned future: see
    /// [`MessageHandler::take`](super::MessageHandler::take).
    fn handle(
        self,
        state: Arc<H>,
        source: Source,
        receipt: Receipt<Self::Reply>,
    ) -> impl Future<Output = ()> + Send + 'static;
}

/// Starts a handler. Each has its own allocation, so frequent messages do not pay for the largest future.
pub(super) fn start<H: 'static, M: Handle<H> + 'static>(
    message: M,
    state: Arc<H>,
    source: Source,
    receipt: RawReceipt,
) -> BoxFuture<'static, ()> {
    Box::pin(message.handle(state, source, Receipt::new(receipt)))
}

/// Why received bytes are not a message.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The sender is probably a newer version.
    #[error("message number {0} is unknown")]
    Unknown(u32),
    /// The number is known, but the fields are not what this version expects.
    #[error("the fields of message number {0} are invalid")]
    Invalid(u32),
    /// The bytes do not begin with a number.
    #[error("the message has no number")]
    NoNumber,
}

/// Declares all messages, each as `number => Name { fields } -> ReplyKind, route: |m| Route;` with an optional route.
///
/// Generates a struct for each message, and the enum `AnyMessage` with the decoder and the dispatch. A duplicate number or a
/// message without a [`Handle`] implementation does not compile.
macro_rules! messages {
    ($(
        $(#[$doc:meta])*
        $number:literal => $name:ident {
            $($(#[$attribute:meta])* $field:ident: $type:ty),* $(,)?
        } -> $reply:ty $(, route: |$this:ident| $route:expr)?;
    )*) => {
        $(
            $(#[$doc])*
            #[derive(serde::Serialize, serde::Deserialize)]
            pub struct $name {
                $($(#[$attribute])* pub $field: $type,)*
            }

            impl protocol::Encode for $name {
                fn encode(&self) -> bytes::Bytes {
                    let number: u32 = $number;
                    encode(&(number, self)).into()
                }

                $(
                    fn route(&self) -> protocol::Route<'_> {
                        let $this = self;
                        $route
                    }
                )?
            }

            impl protocol::PeerMessage for $name {
                type Reply = $reply;
            }
        )*

        /// A received message.
        // The discriminants are here so that the compiler rejects a duplicate number.
        #[repr(u32)]
        pub enum AnyMessage {
            $($name($name) = $number,)*
        }

        impl AnyMessage {
            /// The names of all declared messages.
            #[cfg(test)]
            pub const NAMES: &[&str] = &[$(stringify!($name)),*];

            /// Decodes a message. Bytes after the last known field are ignored.
            pub fn decode(bytes: &[u8]) -> Result<AnyMessage, protocol::DecodeError> {
                let (number, fields) = postcard::take_from_bytes::<u32>(bytes)
                    .map_err(|_| protocol::DecodeError::NoNumber)?;
                let message = match number {
                    $($number => decode(fields).map(AnyMessage::$name),)*
                    _ => return Err(protocol::DecodeError::Unknown(number)),
                };
                message.ok_or(protocol::DecodeError::Invalid(number))
            }

            /// The message, whichever it is.
            pub fn message(&self) -> &dyn protocol::Encode {
                match self {
                    $(AnyMessage::$name(message) => message,)*
                }
            }

            /// Passes the message to its handler.
            pub fn dispatch<H: 'static>(
                self,
                state: std::sync::Arc<H>,
                source: super::Source,
                receipt: super::receiving::RawReceipt,
            ) -> futures_util::future::BoxFuture<'static, ()>
            where
                $($name: protocol::Handle<H>,)*
            {
                match self {
                    $(AnyMessage::$name(message) => protocol::start(message, state, source, receipt),)*
                }
            }
        }
    };
}

pub(super) use messages;

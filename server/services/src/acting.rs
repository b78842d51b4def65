//! The interface through which administrative operations send stanzas in the name of an account or a host.

use eider_storage::Timestamp;
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::BareJid;
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;

/// Routes a stanza like one from a client, so that limits, archives and notifications apply as usual.
pub trait Actor: Send + Sync {
    /// Sends a message or an IQ request from an account that this cluster member serves, or a message from a host. Returns when
    /// the message is stored or the request is answered.
    ///
    /// For a groupchat message, `to` is `room@service/nickname`, and occupants see that nickname as the sender. The room must
    /// run on this cluster member. The sender need not have joined it.
    ///
    /// `repeated` is for an account's one-to-one message that may have been sent since that time, but is not in the sender's
    /// archive. The message is then compared with the sender's resend keys and with the recipient's messages.
    ///
    /// # Errors
    /// The error that the sender would get.
    fn act<'a>(
        &'a self,
        sender: &'a BareJid,
        stanza: &'a Stanza,
        repeated: Option<Timestamp>,
    ) -> BoxFuture<'a, Result<(), StanzaError>>;

    /// Sends a message that the server writes in the name of any account. Only the recipient's rules apply, and only the
    /// recipient keeps it.
    ///
    /// # Errors
    /// If the message is refused or cannot be confirmed.
    fn send_notice<'a>(&'a self, stanza: &'a Stanza) -> BoxFuture<'a, Result<(), StanzaError>>;
}

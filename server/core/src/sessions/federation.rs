//! The interface between sessions and federation: routes to and from users, rooms and services on remote servers.
//!
//! A federated user (a *visitor* in the code) is represented by an ordinary [`SessionHandle`](super::SessionHandle), whose
//! mailbox forwards to the remote server. Code that answers a session can therefore answer a federated user too.

use std::sync::Arc;
use std::time::Duration;

use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::Jid;
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;

use super::mailbox::{Delivery, Refused};
use super::outlet::Outlet;

/// A stanza for another server, with `from` and `to`.
#[derive(Debug, Clone)]
pub struct Outbound {
    /// As it will be written.
    pub stanza: Stanza,
    /// Its number in the outbox, where it is kept until the other server has it.
    pub kept: Option<i64>,
}

impl Outbound {
    /// A stanza that waits for one try at most.
    pub fn fleeting(stanza: Stanza) -> Outbound {
        Outbound { stanza, kept: None }
    }
}

/// Takes what is for other servers.
pub trait OutboundRoute: Send + Sync {
    /// Sends a stanza behind all that was sent from its domain to that domain before. Never waits.
    ///
    /// # Errors
    /// [`Refused::Full`] over the bound: nothing was taken, and nobody else tells the sender.
    fn send(&self, outbound: Outbound) -> Result<(), Refused>;

    /// Whether the rules let somebody here send there.
    fn allows(&self, from: &Jid, to: &Jid) -> bool;

    /// Done once half of the room for this domain is free.
    fn half_empty<'a>(&'a self, domain: &'a str) -> BoxFuture<'a, ()>;
}

/// What happens to a stream by which another server sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StreamNews {
    /// It is proven.
    Began,
    /// It has ended, and the other server knows what became of all that it sent.
    Closed,
    /// It has ended otherwise: they may send something again.
    Broke,
}

/// Takes what other servers send.
pub trait InboundRoute: Send + Sync {
    /// A stanza whose `from` is proven. Done once it is stored, delivered or refused; an answer is on its way by then. What one
    /// sender sends is to be given one after the other.
    fn arrive(&self, stanza: Stanza) -> BoxFuture<'_, ()>;

    /// A stanza that still waited for its turn after its stream had ended. Its sender is told to try again.
    fn abandon(&self, stanza: &Stanza);

    /// A stanza of ours that cannot be delivered there, with the reason for its sender. False where the outbox has to
    /// go on keeping it, because the reason could not be stored.
    fn returned(&self, outbound: Outbound, error: StanzaError) -> BoxFuture<'_, bool>;

    /// Of a stream from a domain of theirs to one of ours.
    fn stream(&self, theirs: &str, ours: &str, news: StreamNews);

    /// Presence may have been lost on the way to a domain or from it, or with its server.
    fn gap(&self, theirs: &str);
}

/// How long somebody waits for room on the way to another server.
const BACKPRESSURE_TIMEOUT: Duration = Duration::from_secs(30);

/// Where the mailbox of a visitor leads.
pub(super) struct ToServer {
    pub way: Arc<dyn OutboundRoute>,
    pub to: Jid,
}

impl Outlet for ToServer {
    fn push(&self, delivery: Delivery) -> Result<(), Refused> {
        let stanza = match delivery.stanza.to() {
            Some(_) => delivery.stanza,
            // What many get has no address of its own.
            None => delivery.stanza.rewrite().to(self.to.clone()).build(),
        };
        self.way.send(Outbound::fleeting(stanza))
    }

    /// Not for ever: a server may take nothing for hours, and what waits for this one's people would hold others up.
    fn half_empty(&self) -> BoxFuture<'_, ()> {
        let empty = self.way.half_empty(self.to.domain());
        Box::pin(async move { drop(tokio::time::timeout(BACKPRESSURE_TIMEOUT, empty).await) })
    }
}

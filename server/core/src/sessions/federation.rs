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
    /// The stanza as it will be written.
    pub stanza: Stanza,
    /// Its sequence number in the outbox, if it is stored there until the remote server confirms it.
    pub outbox_seq: Option<i64>,
}

impl Outbound {
    /// A stanza that gets one delivery attempt, without the outbox.
    pub fn best_effort(stanza: Stanza) -> Outbound {
        Outbound {
            stanza,
            outbox_seq: None,
        }
    }
}

/// Sends stanzas to remote servers.
pub trait OutboundRoute: Send + Sync {
    /// Queues a stanza behind all earlier ones between the same two domains. Never waits.
    ///
    /// # Errors
    /// [`Refused::Full`] if the queue is full. The stanza was not queued, and the caller must notify its sender.
    fn send(&self, outbound: Outbound) -> Result<(), Refused>;

    /// Whether the federation rules allow `from` to send to `to`.
    fn allows(&self, from: &Jid, to: &Jid) -> bool;

    /// Whether the federation rules refuse what the remote `from` sends to the local `to`.
    fn keeps_out(&self, _from: &Jid, _to: &Jid) -> bool {
        false
    }

    /// Waits until the queue for this domain is half empty.
    fn half_empty<'a>(&'a self, domain: &'a str) -> BoxFuture<'a, ()>;
}

/// A change in the state of a stream on which a remote server sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InboundStreamEvent {
    /// The stream is authenticated.
    Began,
    /// It was closed cleanly, so the remote server knows the outcome of all its stanzas.
    Closed,
    /// It was interrupted, so the remote server may resend stanzas.
    Broke,
}

/// Handles stanzas and events from remote servers.
pub trait InboundRoute: Send + Sync {
    /// Handles a stanza with an authenticated `from`. Completes when it is stored, delivered or refused, and any answer is
    /// queued. The stanzas of one sender must be passed in one at a time.
    fn arrive(&self, stanza: Stanza) -> BoxFuture<'_, ()>;

    /// Refuses a stanza that was still queued after its stream had ended. Its sender gets a temporary error.
    fn abandon(&self, stanza: &Stanza);

    /// Bounces an outbound stanza. Returns false if the error could not be stored, so the stanza must stay in the outbox.
    fn returned(&self, outbound: Outbound, error: StanzaError) -> BoxFuture<'_, bool>;

    /// Reports a change of a stream from the remote domain `theirs` to the local domain `ours`.
    fn stream(&self, theirs: &str, ours: &str, news: InboundStreamEvent);

    /// Reports that presence to or from the remote domain `theirs` may have been lost, in transit or because its server failed.
    fn on_outage(&self, theirs: &str);
}

/// How long a sender waits for room in the queue to a remote server.
const BACKPRESSURE_TIMEOUT: Duration = Duration::from_secs(30);

/// Forwards the mailbox of a visitor, or of a handle that acts for an account, to an [`OutboundRoute`].
pub(super) struct ToServer {
    pub route: Arc<dyn OutboundRoute>,
    pub to: Jid,
}

impl Outlet for ToServer {
    fn push(&self, delivery: Delivery) -> Result<(), Refused> {
        let stanza = match delivery.stanza.to() {
            Some(_) => delivery.stanza,
            // A stanza that is shared by many recipients has no `to`.
            None => delivery.stanza.rewrite().to(self.to.clone()).build(),
        };
        self.route.send(Outbound::best_effort(stanza))
    }

    /// Waits for room in the queue, with a timeout: a server that accepts nothing for hours must not delay other recipients.
    fn half_empty(&self) -> BoxFuture<'_, ()> {
        let empty = self.route.half_empty(self.to.domain());
        Box::pin(async move { drop(tokio::time::timeout(BACKPRESSURE_TIMEOUT, empty).await) })
    }
}

//! Requests between members, over the streams of a [`crate::transport::Transport`].
//!
//! Two members have two connections: one for consensus, one for calls and channels. A third exists while a snapshot is sent, and a
//! fourth carries the application's traffic on its runtime. Each starts with a *hello* from both sides, which identifies the
//! sender. If both dial at once, the lower id's connection is kept. Requests of a connection are started in order and served
//! concurrently, so a slow append holds up neither votes nor pings. A connection that is silent for 2 s is closed and the peer is
//! notified, so loss in one direction closes it on both sides. The traffic connection may be silent for 15 s, but also closes when
//! the connection for calls does.
//!
//! Two live runs with one member id mean a copied disk. Both are refused until one has been silent for five seconds.
//!
//! In this crate, the *link* is a member's connections to all its peers, and a *channel* is a named stream of the application's
//! frames on one connection. The server's links and channels, which the glossary defines, are built on top of them.

mod address_book;
mod channel;
mod connection;
mod dial;
mod encoding;
mod frame;
mod handshake;
mod manager;
pub(crate) mod messages;
mod outbox;
mod peer;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;

pub(crate) use address_book::AddressBook;
pub use channel::{Channel, ChannelError, ChannelReceiver, ChannelSender, Gone, SendError};

use crate::config::Parts;

use crate::ids::{BootNonce, ClusterId, Incarnation, MemberId};
use crate::log::{LogId, Vote};
use crate::transport::BoxFuture;
use messages::{ConnectionClass, Reply, Request};

/// The first message from each side of a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Hello {
    /// `None` for a member with an empty disk, which can send requests but not serve them.
    pub(crate) cluster: Option<ClusterId>,
    pub(crate) member: MemberId,
    /// A random number chosen at process start, which distinguishes the runs of one member.
    pub(crate) nonce: BootNonce,
    /// First and last format of entries, snapshots and frames that this build reads.
    pub(crate) formats: (u16, u16),
    /// The stored vote and last entry, which let a peer detect a reverted log.
    pub(crate) vote: Option<Vote>,
    pub(crate) last: Option<LogId>,
    /// Addresses at which the member may be reachable.
    pub(crate) addresses: Vec<String>,
}

/// Why a peer is refused. Sent to it before the connection is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refused {
    /// The peer belongs to another cluster.
    Cluster,
    /// The hello names another member than the certificate.
    Certificate,
    /// Two running processes have the same member id, so a disk was copied. Both are refused until one exits.
    TwoRuns,
    /// The member was permanently removed from the cluster.
    Removed,
    /// The peer's disk has lost data that it had acknowledged.
    Reverted,
    /// No common format.
    Format,
    /// A temporary refusal: no certificate can be issued at the moment, or the hello may be outdated and must be repeated.
    Busy,
}

impl Refused {
    /// The reason for the log.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Cluster => "it belongs to another cluster",
            Self::Certificate => "its certificate names another member",
            Self::TwoRuns => "two processes have its member id",
            Self::Removed => "it has been removed",
            Self::Reverted => "its disk has lost data",
            Self::Format => "its version is incompatible",
            Self::Busy => "it must try again",
        }
    }
}

/// Why a request has no reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LinkError {
    /// There is no connection, and none could be made. The request was not sent.
    Unreachable,
    /// The request was sent, but it timed out or the connection closed.
    NoReply,
    /// The peer refused this member.
    Refused(Refused),
}

/// Sends requests to other members.
pub(crate) trait Link: Send + Sync {
    /// Sends a request and waits up to `limit` for its reply. Requests to one peer may overtake each other only if their
    /// [`Request::class`] differs.
    fn call(
        &self,
        to: MemberId,
        request: Request,
        limit: Duration,
    ) -> BoxFuture<'_, Result<Reply, LinkError>>;

    /// The hellos of all connected peers.
    fn peers(&self) -> Vec<Hello>;

    /// Waits until `to` is connected.
    fn connected(&self, to: MemberId) -> BoxFuture<'_, ()>;

    /// Dials `address` and exchanges hellos within `limit`. The member that answers becomes a peer. `Refused` means that a
    /// member is there, but its state is unknown.
    fn greet<'a>(
        &'a self,
        address: &'a str,
        limit: Duration,
    ) -> BoxFuture<'a, Result<Hello, LinkError>>;

    /// Sends a new hello to all peers. Call it when the result of [`Serve::hello`] or [`Serve::check_hello`] has changed.
    fn renew(&self);

    /// Opens a channel once the peer is connected. `own` is this process's incarnation. The default, for tests, always fails.
    fn channel<'a>(
        &'a self,
        _name: &'a str,
        _peer: MemberId,
        _own: Incarnation,
    ) -> BoxFuture<'a, Result<Channel, ChannelError>> {
        Box::pin(std::future::ready(Err(ChannelError::Unreachable)))
    }

    /// Like `channel`, but on the traffic connection, whose tasks run on `runtime`. See [`crate::Store::traffic_channel`].
    fn traffic_channel<'a>(
        &'a self,
        (name, _runtime): (&'a str, &Handle),
        peer: MemberId,
        own: Incarnation,
    ) -> BoxFuture<'a, Result<Channel, ChannelError>> {
        self.channel(name, peer, own)
    }

    /// Sets each member's oldest valid run. Channel frames from earlier runs are dropped.
    fn runs_over(&self, _floors: &BTreeMap<MemberId, Incarnation>) {}

    /// Number of channel frames dropped because their run was over.
    fn dropped_frames(&self) -> u64 {
        0
    }

    /// Closes all connections, and stops dialling and accepting.
    fn close(&self);
}

/// Handles requests from other members.
pub(crate) trait Serve: Send + Sync {
    /// This member's current hello.
    fn hello(&self) -> Hello;

    /// Decides whether to admit a peer. The link itself checks the certificate and detects duplicate runs.
    fn check_hello(&self, peer: &Hello) -> Result<(), Refused>;

    /// Called when a peer refuses this member.
    fn refused(&self, by: MemberId, why: Refused);

    /// Handles a request from an admitted peer.
    fn serve(&self, from: MemberId, request: Request) -> BoxFuture<'static, Reply>;
}

/// Starts the link. It stays connected to the registered members in `book`, and dials others on demand. Must be called within a
/// Tokio runtime.
pub(crate) fn start(parts: &Parts, serve: Arc<dyn Serve>, book: AddressBook) -> Arc<dyn Link> {
    manager::start(parts, serve, book)
}

/// The link of a member without peers.
#[cfg(test)]
pub(crate) struct Nobody;

#[cfg(test)]
impl Link for Nobody {
    fn call(
        &self,
        _to: MemberId,
        _request: Request,
        _limit: Duration,
    ) -> BoxFuture<'_, Result<Reply, LinkError>> {
        Box::pin(std::future::ready(Err(LinkError::Unreachable)))
    }

    fn peers(&self) -> Vec<Hello> {
        Vec::new()
    }

    fn connected(&self, _to: MemberId) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }

    fn greet<'a>(&'a self, _: &'a str, _: Duration) -> BoxFuture<'a, Result<Hello, LinkError>> {
        Box::pin(std::future::ready(Err(LinkError::Unreachable)))
    }

    fn renew(&self) {}

    fn close(&self) {}
}

#[cfg(test)]
mod tests;

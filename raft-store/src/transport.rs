//! Authenticated byte streams between members: TCP with TLS in production, simulated links in tests. Everything above (hello,
//! frames, requests, channels) is the same on both.

mod authority;
mod certificate;
mod credentials;
#[cfg(test)]
mod fuzz;
mod join;
pub mod registry;
pub mod secret;
#[doc(hidden)]
pub mod sim;
pub mod tcp;
mod tls;
mod unauthenticated;

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};

use crate::ids::MemberId;
pub use join::MAX_SECRETS;
pub use registry::Registry;
pub use secret::JoinSecret;
pub use tcp::{Counters, TcpParts, TcpSettings, TcpTransport};

/// A boxed future, which allows these traits to be used as trait objects.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A bidirectional byte stream.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// An open stream to an authenticated member.
pub struct Connected {
    pub stream: Box<dyn Stream>,
    /// The member named in the peer's certificate.
    pub member: MemberId,
    /// The peer's IP address and port, for limits and logs. It does not identify the peer.
    pub address: String,
}

/// Opens streams to other members and accepts theirs. Dropping a pending future cancels the attempt.
pub trait Transport: Send + Sync {
    /// Opens a stream to `address` (`host:port`). If this member needs a certificate, it requests one there first. That fails
    /// with `NotConnected` if the peer has no cluster, `PermissionDenied` if refused, or `WouldBlock` if refused temporarily.
    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Connected>>;

    /// How long to wait for [`Transport::connect`]. The default suits a transport that needs one round trip.
    fn connect_timeout(&self) -> std::time::Duration {
        std::time::Duration::from_millis(crate::limits::ACCEPT_MS)
    }

    /// Waits for the next stream that another member opens. After an error, this member accepts no more streams but still dials.
    fn accept(&self) -> BoxFuture<'_, io::Result<Connected>>;

    /// Durably creates the credentials of a new cluster. Called once the founding record names this member, before consensus
    /// starts. Idempotent. `resuming` means that consensus started in an earlier run, so existing credentials belong to this
    /// cluster.
    fn found(&self, _resuming: bool) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Provides the shared registry. Called once, when the store is open.
    fn attach(&self, _registry: Arc<dyn Registry>) {}
}

/// The transport of a member that has no peers.
pub struct Nowhere;

impl Transport for Nowhere {
    fn connect<'a>(&'a self, _address: &'a str) -> BoxFuture<'a, io::Result<Connected>> {
        let refused = io::Error::new(io::ErrorKind::ConnectionRefused, "this member has no peers");
        Box::pin(std::future::ready(Err(refused)))
    }

    fn accept(&self) -> BoxFuture<'_, io::Result<Connected>> {
        Box::pin(std::future::pending())
    }
}

//! Listeners: they accept sockets, decide nothing but limits, and start streams
//!
//! One task per connection: negotiation is a boxed future that is gone before the
//! session begins.

pub mod plain_http;
pub mod proxy_protocol;
mod tcp;
#[cfg(test)]
mod tests;

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Instant;

use futures_util::FutureExt as _;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_util::task::TaskTracker;

use crate::access::{ConnectionPermit, ListenerLimits, Refusal, within};
use crate::config::{Accepting, TlsMode};
use crate::metrics::Counted;
use crate::stream::{self, Accepted, Authenticated, Start, StreamParts};

pub use tcp::{Bound, bind};

/// Why a connection did not become a stream.
#[derive(Debug, thiserror::Error)]
enum Refused {
    #[error("over the limit {}", .0.as_str())]
    Limit(Refusal),
    #[error("no access rule allows it")]
    Rule,
    #[error("PROXY protocol: {0}")]
    Proxy(#[from] proxy_protocol::Error),
    #[error("{0}")]
    Io(#[from] io::Error),
}

impl From<Refusal> for Refused {
    fn from(refusal: Refusal) -> Self {
        Refused::Limit(refusal)
    }
}

/// Accepts connections while `open` says so, until `parts.stop` is cancelled. Each is taken by `begin` to its login and
/// handed to `serve` then; its task is one of `tasks`.
pub async fn serve<B, N, S, F>(
    bound: Bound,
    open: watch::Receiver<bool>,
    parts: Arc<StreamParts>,
    tasks: TaskTracker,
    (begin, serve): (B, S),
) where
    B: Fn(Arc<StreamParts>, Admitted) -> N + Clone + Send + Sync + 'static,
    N: Future<Output = Option<Authenticated>> + Send,
    S: Fn(Authenticated) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = ()> + Send,
{
    let limits = Arc::new(ListenerLimits::default());
    let stop = parts.stop.clone();
    let (listener, at_start) = (bound.listener, bound.settings.clone());
    // The listener's section as it is after reloads, which take none away and move none.
    let settings = || {
        let now = parts.config.borrow().listeners.accepting(listener);
        now.unwrap_or_else(|| at_start.clone())
    };
    let rate = || settings().connections_per_second;
    let accepting = bound.accept(open, rate, |socket, peer| {
        let settings = settings();
        let permit = match limits.accept(&settings) {
            Ok(permit) => permit,
            Err(refusal) => {
                parts.metrics.refused(refusal.as_str());
                return;
            }
        };
        let connection = Admitted {
            socket,
            peer,
            permit,
            at: Instant::now(),
            via_proxy: false,
        };
        let open = Counted::new(&parts.metrics.connections);
        let (parts, begin, serve) = (parts.clone(), begin.clone(), serve.clone());
        // What is boxed here, before the task is made, is gone before the session runs: an idle
        // connection's task holds the session and nothing of how it began.
        let session = Box::pin(async move {
            parts.metrics.connections_accepted.inc();
            let negotiating = async {
                let connection = connection.admit(&parts, &settings).await?;
                begin(parts.clone(), connection).await
            };
            match AssertUnwindSafe(negotiating).catch_unwind().await {
                Ok(negotiated) => negotiated.map(|stream| Box::pin(serve(stream))),
                Err(_) => {
                    parts.metrics.panics.inc();
                    None
                }
            }
        });
        tasks.spawn(async move {
            let _open = open;
            if let Some(session) = session.await {
                session.await;
            }
        });
    });
    tokio::select! {
        () = accepting => {}
        () = stop.cancelled() => {}
    }
}

/// Takes a connection that speaks XMPP from its first byte to its login.
pub async fn xmpp(
    parts: Arc<StreamParts>,
    connection: Admitted,
    mode: TlsMode,
) -> Option<Authenticated> {
    let start = match mode {
        TlsMode::Starttls => Start::Clear(connection.socket),
        TlsMode::Direct => Start::Tls(connection.socket),
    };
    let accepted = Accepted {
        start,
        peer: connection.peer,
        at: connection.at,
        connection: connection.permit,
    };
    stream::negotiate(&parts, accepted).await
}

/// A connection that limits and rules let in.
#[derive(Debug)]
pub struct Admitted {
    /// Nothing is read from it but a PROXY protocol header.
    pub socket: TcpStream,
    /// Who connects: behind a proxy that tells it by that protocol, its client.
    pub peer: SocketAddr,
    /// The connection's place at the listener.
    pub permit: ConnectionPermit,
    /// When it was accepted.
    pub at: Instant,
    /// Whether an HTTP proxy connects, which tells with each request whom it is for. Neither rules nor limits of one
    /// address have been asked then.
    pub via_proxy: bool,
}

impl Admitted {
    /// Finds out who connects, then asks rules and limits.
    async fn admit(mut self, parts: &StreamParts, settings: &Accepting) -> Option<Self> {
        let refused = match self.look_at(parts, settings).await {
            Ok(()) => return Some(self),
            Err(refused) => refused,
        };
        if let Refused::Limit(refusal) = &refused {
            parts.metrics.refused(refusal.as_str());
        }
        tracing::debug!(peer = %self.peer, "connection refused: {refused}");
        None
    }

    async fn look_at(&mut self, parts: &StreamParts, settings: &Accepting) -> Result<(), Refused> {
        self.socket.set_nodelay(true)?;
        if within(&settings.proxy_networks, self.peer.ip()) {
            let client = proxy_protocol::read(&mut self.socket, self.at).await?;
            self.peer = client.unwrap_or(self.peer);
        }
        let address = self.peer.ip();
        self.via_proxy = within(&settings.http_proxy_networks, address);
        if self.via_proxy {
            return Ok(());
        }
        self.permit.from_address(address, settings, self.at)?;
        match parts.policy.may_connect(address) {
            true => Ok(()),
            false => Err(Refused::Rule),
        }
    }
}

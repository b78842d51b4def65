//! Listeners accept sockets, apply connection limits and access rules, and start streams.
//!
//! Each connection has one task. Negotiation is a boxed future that is freed before the session starts.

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

use eider_base::metrics::Counted;
use eider_config::{Listener, ListenerKind, ListenerOptions, TlsMode};
use futures_util::FutureExt as _;
pub use tcp::{Bound, bind, bind_address};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_util::task::TaskTracker;

use crate::access::{ConnectionPermit, ListenerLimits, Refusal, within};
use crate::stream::{self, Accepted, Authenticated, Start, StreamParts};

/// Why a connection was refused before it became a stream.
#[derive(Debug, thiserror::Error)]
enum Refused {
    #[error("the limit {} was exceeded", .0.as_str())]
    Limit(Refusal),
    #[error("no access rule allows this address")]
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

/// Accepts connections while `open` is true, until `parts.stop` is cancelled. Each connection gets a task in `tasks`, in which
/// `begin` runs the login and `serve` then runs the session.
pub async fn serve<B, N, S, F>(
    bound: Bound,
    open: watch::Receiver<bool>,
    parts: Arc<StreamParts>,
    tasks: TaskTracker,
    begin: B,
    serve: S,
) where
    B: Fn(Arc<StreamParts>, Admitted) -> N + Clone + Send + Sync + 'static,
    N: Future<Output = Option<Authenticated>> + Send,
    S: Fn(Authenticated) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = ()> + Send,
{
    let limits = Arc::new(ListenerLimits::default());
    let stop = parts.stop.clone();
    let (listener, at_start) = (bound.listener, bound.settings.clone());
    register_metrics(&parts, listener, limits.clone());
    // The listener's current configuration. A reload never removes or reorders listeners.
    let settings = || {
        let now = parts.config.borrow().listeners.accepting(listener);
        now.unwrap_or_else(|| at_start.clone())
    };
    let rate = || settings().connections_per_second;
    let accepting = bound.accept(open, rate, |socket, peer| {
        let settings = settings();
        let permit = match limits.accept(&settings) {
            Ok(permit) => permit.counted_in(Counted::new(&parts.metrics.connections)),
            Err(refusal) => return report_limit(&parts, peer, refusal),
        };
        let connection = Admitted {
            socket,
            peer,
            permit,
            at: Instant::now(),
            via_proxy: false,
        };

        let (parts, begin, serve) = (parts.clone(), begin.clone(), serve.clone());
        // This future is boxed before the task is spawned, and freed before the session runs. The task of an idle connection
        // therefore holds only the session, and no state of the negotiation.
        let session = Box::pin(async move {
            parts.metrics.connections_accepted.inc();
            let negotiating = async {
                let admitting = connection.admit(&parts, listener.kind(), &settings);
                let connection = parts.stop.run_until_cancelled(admitting).await??;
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

/// Counts and logs a connection that a limit has refused. Its client gets no error, so nothing else explains the failure.
fn report_limit(parts: &StreamParts, peer: SocketAddr, refusal: Refusal) {
    parts.metrics.refused(refusal.as_str());
    // The log drops repetitions of one `error`, so a flood of connections does not fill it.
    let error = Refused::Limit(refusal);
    tracing::warn!(%peer, %error, "a new connection was closed");
}

/// Reports a listener's use of its `max_connections` in the metrics.
fn register_metrics(parts: &StreamParts, listener: Listener, limits: Arc<ListenerLimits>) {
    let (section, index) = match listener {
        Listener::C2s(index) => ("c2s", index),
        Listener::Web(index) => ("web", index),
        Listener::S2s(index) => ("s2s", index),
        Listener::Component(index) => ("component", index),
    };
    let name = format!("listeners.{section}[{index}].max_connections");
    let config = parts.config.clone();
    parts.metrics.on_scrape(move |metrics| {
        if let Some(settings) = config.borrow().listeners.accepting(listener) {
            metrics.limit(&name, limits.open(), settings.max_connections);
        }
    });
}

/// Runs the login on a connection that speaks XMPP from its first byte.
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

/// A connection that has passed the connection limits and access rules.
#[derive(Debug)]
pub struct Admitted {
    /// Nothing has been read from the socket, except a PROXY protocol header.
    pub socket: TcpStream,
    /// The client's address. Behind a proxy that uses the PROXY protocol, it comes from the header.
    pub peer: SocketAddr,
    /// Counts the connection against the listener's limits.
    pub permit: ConnectionPermit,
    /// When it was accepted.
    pub at: Instant,
    /// Whether the peer is an HTTP proxy, which names the client in each request. If so, the access rules and the limits per
    /// address have not been applied yet.
    pub via_proxy: bool,
}

impl Admitted {
    /// Determines the client's address, then applies the limits and access rules for it.
    async fn admit(
        mut self,
        parts: &StreamParts,
        kind: ListenerKind,
        settings: &ListenerOptions,
    ) -> Option<Self> {
        let refused = match self.check(parts, kind, settings).await {
            Ok(()) => return Some(self),
            Err(refused) => refused,
        };
        match refused {
            Refused::Limit(refusal) => report_limit(parts, self.peer, refusal),
            refused => tracing::debug!(peer = %self.peer, "connection refused: {refused}"),
        }
        None
    }

    async fn check(
        &mut self,
        parts: &StreamParts,
        kind: ListenerKind,
        settings: &ListenerOptions,
    ) -> Result<(), Refused> {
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
        if parts.policy.may_connect(kind, self.peer) {
            Ok(())
        } else {
            Err(Refused::Rule)
        }
    }
}

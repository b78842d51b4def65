//! The proxy's listener, and the connections that wait for their bytestream to be activated.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use eider_base::lifecycle::Lifecycle;
use eider_base::tasks;
use eider_config::{ListenerKind, ListenerOptions};
use eider_core::peers::payload::Activation;
use eider_net::access::{ConnectionPermit, ListenerLimits, within};
use eider_net::listener::{bind_address, proxy_protocol};
use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{FileProxy, relay, socks};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after an accept error, such as a lack of file descriptors.
const ERROR_PAUSE: Duration = Duration::from_millis(100);

/// A connection that has completed its handshake.
struct Waiting {
    socket: Arc<TcpStream>,
    /// Ends the task that watches the connection, which then no longer counts as pending.
    _watcher: DropGuard,
}

/// The connections that wait for their bytestream to be activated.
#[derive(Default)]
pub(super) struct Pending {
    /// Counts and limits the connections that are not activated yet, in total and per IP address.
    limits: Arc<ListenerLimits>,
    /// One or two connections for each hash. Both parties name the same hash in their SOCKS5 requests (XEP-0065 §6.3.2).
    by_hash: Mutex<HashMap<String, Vec<Waiting>>>,
}

impl Pending {
    /// The number of waiting connections, including those in the handshake.
    pub fn connections(&self) -> u32 {
        self.limits.open()
    }

    /// Removes both connections of a bytestream. If there is only one, it goes on waiting.
    pub fn take(&self, hash: &str) -> Result<[Arc<TcpStream>; 2], Activation> {
        let mut all = self.by_hash.lock();
        let sockets = match all.get(hash).map(Vec::as_slice) {
            Some([one, other]) => [one.socket.clone(), other.socket.clone()],
            Some(_) => return Err(Activation::OneParty),
            None => return Err(Activation::Unknown),
        };
        all.remove(hash);
        Ok(sockets)
    }

    /// Adds a connection unless its bytestream already has two. The token is cancelled when it is removed.
    fn add(&self, hash: &str, socket: &Arc<TcpStream>) -> Option<CancellationToken> {
        let mut all = self.by_hash.lock();
        let parties = all.entry(hash.to_owned()).or_default();
        (parties.len() < 2).then(|| {
            let removed = CancellationToken::new();
            parties.push(Waiting {
                socket: socket.clone(),
                _watcher: removed.clone().drop_guard(),
            });
            removed
        })
    }

    fn remove(&self, hash: &str, socket: &Arc<TcpStream>) {
        let mut all = self.by_hash.lock();
        if let Some(parties) = all.get_mut(hash) {
            parties.retain(|one| !Arc::ptr_eq(&one.socket, socket));
            if parties.is_empty() {
                all.remove(hash);
            }
        }
    }
}

/// Binds the first address that works, so that a machine without IPv6 falls back to IPv4. A port in use is an error at once.
fn bind(settings: &ListenerOptions) -> io::Result<TcpListener> {
    let mut last = io::Error::from(io::ErrorKind::InvalidInput);
    for address in settings.socket_addresses().unwrap_or_default() {
        // With `false`, the IPv6 wildcard accepts IPv4 connections too.
        match bind_address(address, false) {
            Err(error) if error.kind() != io::ErrorKind::AddrInUse => last = error,
            bound => return bound,
        }
    }
    Err(last)
}

/// Completes when the client closes the connection. Early data stays in the socket, and hides a close that follows it.
async fn closed(socket: &TcpStream) {
    if matches!(socket.peek(&mut [0]).await, Ok(1..)) {
        std::future::pending::<()>().await;
    }
}

impl FileProxy {
    /// Accepts connections until the server stops. Returns a description of the listener.
    ///
    /// # Errors
    /// If the port cannot be bound.
    pub fn listen(self: &Arc<Self>, lifecycle: &Lifecycle) -> io::Result<String> {
        let listener = bind(&self.config.borrow().file_proxy.accepting())?;
        let description = format!("{} file transfers, SOCKS5", listener.local_addr()?);
        let _ = self.tasks.set((lifecycle.clone(), Handle::current()));
        let weak = Arc::downgrade(self);
        self.metrics.on_scrape(move |metrics| {
            if let Some(proxy) = weak.upgrade() {
                proxy.measure(metrics);
            }
        });
        let stop = lifecycle.soft_stop().clone();
        let accepting = self.clone().accept(listener, stop.clone());
        tasks::spawn(stop.run_until_cancelled_owned(accepting));
        Ok(description)
    }

    async fn accept(self: Arc<Self>, listener: TcpListener, stop: CancellationToken) {
        loop {
            let (socket, peer) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::debug!("cannot accept a SOCKS5 connection: {error}");
                    tokio::time::sleep(ERROR_PAUSE).await;
                    continue;
                }
            };
            let settings = self.config.borrow().file_proxy.accepting();
            let Ok(mut permit) = self.pending.limits.accept(&settings) else {
                self.metrics.refused("file_proxy.pending_connections");
                continue;
            };
            let (proxy, stop) = (self.clone(), stop.clone());
            tasks::spawn(async move {
                if let Err(error) = proxy.serve(socket, peer, &mut permit, &stop).await {
                    tracing::debug!(%peer, "SOCKS5 connection refused: {error}");
                }
            });
        }
    }

    /// Runs the handshake, and then watches the connection until it is activated or closed.
    async fn serve(
        &self,
        mut socket: TcpStream,
        peer: SocketAddr,
        permit: &mut ConnectionPermit,
        stop: &CancellationToken,
    ) -> io::Result<()> {
        let handshake = self.handshake(&mut socket, peer, permit);
        let request = timeout(HANDSHAKE_TIMEOUT, handshake).await??;
        let socket = Arc::new(socket);
        // Add it before the reply, because the activation can follow at once.
        let Some(removed) = self.pending.add(&request.hash, &socket) else {
            relay::write(&socket, &socks::refusal(socks::NOT_ALLOWED)).await?;
            return Err(io::Error::other("its bytestream has two connections"));
        };
        let seconds = self.config.borrow().file_proxy.pending_seconds;
        // One write is enough, because the send buffer is still empty.
        if relay::write(&socket, &request.success).await.is_ok() {
            tokio::select! {
                () = removed.cancelled() => {}
                () = stop.cancelled() => {}
                _ = timeout(Duration::from_secs(seconds.into()), closed(&socket)) => {}
            }
        }
        self.pending.remove(&request.hash, &socket);
        Ok(())
    }

    /// Applies the limit and the access rules for the client's IP address, and then reads its SOCKS5 request. Behind a load
    /// balancer (`proxy_networks`), that address comes from the PROXY protocol header.
    async fn handshake(
        &self,
        socket: &mut TcpStream,
        mut peer: SocketAddr,
        permit: &mut ConnectionPermit,
    ) -> io::Result<socks::Request> {
        let settings = self.config.borrow().file_proxy.accepting();
        let now = Instant::now();
        socket.set_nodelay(true)?;
        if within(&settings.proxy_networks, peer.ip().to_canonical()) {
            let client = proxy_protocol::read(socket, now).await;
            peer = client.map_err(io::Error::other)?.unwrap_or(peer);
        }
        let address = peer.ip().to_canonical();
        if permit.from_address(address, &settings, now).is_err() {
            let limit = "file_proxy.pending_connections_per_address";
            self.metrics.refused(limit);
            return Err(io::Error::other(format!("the limit {limit} was exceeded")));
        }
        if !self.policy.may_connect(ListenerKind::FileProxy, peer) {
            return Err(io::Error::other("no access rule allows this address"));
        }
        socks::handshake(socket).await
    }
}

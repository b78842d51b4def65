//! The relay's listeners for UDP, TCP and TLS.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use eider_base::tasks;
use eider_config::Calls;
use eider_tls::{TlsContext, TlsKind};
use eider_turn::{Relay, StreamPermit};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use crate::listener::bind_address;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after an accept error, such as a lack of file descriptors.
const ERROR_PAUSE: Duration = Duration::from_millis(100);

/// The bound sockets.
pub(super) struct Listeners {
    udp: UdpSocket,
    tcp: TcpListener,
    tls: Option<TcpListener>,
}

impl Listeners {
    /// Binds the sockets, for the runtime that has been entered. An error names the option and the address.
    pub fn bind(settings: &Calls) -> io::Result<Listeners> {
        let tcp = |address| bind_address(address, false);
        let udp =
            |address: SocketAddr| eider_turn::bind_udp(address, address.ip().is_unspecified());
        let tls = (settings.tls_port != 0)
            .then(|| bind_first(settings, "tls_port", settings.tls_port, tcp));
        Ok(Listeners {
            udp: bind_first(settings, "port", settings.port, udp)?,
            tcp: bind_first(settings, "port", settings.port, tcp)?,
            tls: tls.transpose()?,
        })
    }

    /// One line of the start-up output for each port.
    pub fn describe(&self) -> io::Result<Vec<String>> {
        let mut lines = vec![format!("{} calls, STUN and TURN", self.tcp.local_addr()?)];
        if let Some(tls) = &self.tls {
            lines.push(format!("{} calls, TURN over TLS", tls.local_addr()?));
        }
        Ok(lines)
    }

    /// Serves clients until the process exits.
    pub async fn serve(self, relay: Relay, context: Arc<TlsContext>) {
        tasks::spawn(relay.clone().sweep());
        tasks::spawn(accept(self.tcp, relay.clone(), None));
        if let Some(listener) = self.tls {
            tasks::spawn(accept(listener, relay.clone(), Some(context)));
        }
        if let Ok(Err(error)) = tasks::spawn(relay.serve_udp(self.udp)).await {
            tracing::error!("STUN and TURN are not served by UDP: {error}");
        }
        std::future::pending().await
    }
}

/// Binds the first of the addresses for `calls.address`. The next is tried only if this machine lacks IPv6.
fn bind_first<S>(
    settings: &Calls,
    option: &str,
    port: u16,
    bind: impl Fn(SocketAddr) -> io::Result<S>,
) -> io::Result<S> {
    let mut last_error = io::Error::from(io::ErrorKind::InvalidInput);
    for address in settings.socket_addresses(port).unwrap_or_default() {
        match bind(address) {
            Ok(socket) => return Ok(socket),
            Err(error) => last_error = error,
        }
        if last_error.kind() == io::ErrorKind::AddrInUse {
            break;
        }
    }
    let message = format!("calls.{option}, {}:{port}: {last_error}", settings.address);
    Err(io::Error::new(last_error.kind(), message))
}

async fn accept(listener: TcpListener, relay: Relay, context: Option<Arc<TlsContext>>) {
    loop {
        let (socket, peer) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::debug!("cannot accept a TURN connection: {error}");
                tokio::time::sleep(ERROR_PAUSE).await;
                continue;
            }
        };
        if let Some(permit) = relay.admit(peer) {
            let context = context.clone();
            tasks::spawn(async move {
                if let Err(error) = serve(socket, permit, context).await {
                    tracing::debug!(%peer, "TURN connection closed: {error}");
                }
            });
        }
    }
}

async fn serve(
    socket: TcpStream,
    permit: StreamPermit,
    context: Option<Arc<TlsContext>>,
) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let Some(context) = context else {
        return permit.serve(socket).await;
    };
    let handshake = timeout(
        HANDSHAKE_TIMEOUT,
        eider_tls::accept(&context, socket, TlsKind::Turn),
    );
    let (stream, ..) = handshake.await?.map_err(io::Error::other)?;
    permit.serve(stream).await
}

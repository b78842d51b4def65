//! Binds TCP listeners and accepts connections at a limited rate. An accept error never stops a listener.

use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use eider_config::{Listener, ListenerOptions, Listeners, TlsMode, WebTls};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::watch;

/// The length of the kernel's accept queue. The kernel reduces it to its own maximum.
const BACKLOG: u32 = 4096;
/// The pause after an accept error that an immediate retry would only repeat.
const ERROR_PAUSE: Duration = Duration::from_millis(100);
const SECOND: Duration = Duration::from_secs(1);

/// A listening socket.
#[derive(Debug)]
pub struct Bound {
    /// The local address.
    pub address: SocketAddr,
    /// The listener's settings at start-up.
    pub settings: ListenerOptions,
    /// Identifies the listener in the configuration.
    pub listener: Listener,
    kind: &'static str,
    ipv6_only: bool,
    socket: TcpListener,
}

/// Binds a listener. For `*`, one socket serves both IPv6 and IPv4, or only IPv4 on a machine without IPv6.
///
/// # Errors
/// Returns the operating system's error for the last address that was tried.
pub fn bind(listeners: &Listeners, listener: Listener) -> io::Result<Bound> {
    let invalid = || io::Error::new(io::ErrorKind::InvalidInput, "not a valid IP address");
    let settings = listeners.accepting(listener).ok_or_else(invalid)?;
    let ipv6_only = listeners.is_ipv6_only(listener);
    let addresses = settings.socket_addresses().ok_or_else(invalid)?;

    let mut last_error = invalid();
    for address in addresses {
        match bind_address(address, ipv6_only) {
            Ok(socket) => {
                let address = socket.local_addr()?;
                return Ok(Bound {
                    address,
                    settings,
                    listener,
                    kind: kind(listeners, listener),
                    ipv6_only,
                    socket,
                });
            }
            Err(error) => last_error = error,
        }

        // Fall back to IPv4 only if IPv6 is unavailable, not if the port is in use.
        if last_error.kind() == io::ErrorKind::AddrInUse {
            break;
        }
    }
    Err(last_error)
}

fn kind(listeners: &Listeners, listener: Listener) -> &'static str {
    match listener {
        Listener::C2s(index) => match listeners.c2s[index].tls {
            TlsMode::Starttls => "clients, STARTTLS",
            TlsMode::Direct => "clients, direct TLS",
        },
        Listener::Web(index) => match listeners.web[index].tls {
            WebTls::Direct => "browsers and clients, direct TLS",
            WebTls::None => "browsers, behind a proxy",
        },
        Listener::S2s(index) => match listeners.s2s[index].tls {
            TlsMode::Starttls => "federation, STARTTLS",
            TlsMode::Direct => "federation, direct TLS",
        },
        Listener::Component(index) => match listeners.component[index].tls {
            WebTls::Direct => "components, direct TLS",
            WebTls::None => "components",
        },
    }
}

/// Binds one address. The IPv6 wildcard also serves IPv4, unless `ipv6_only` is set.
///
/// # Errors
/// The operating system's error.
pub fn bind_address(address: SocketAddr, ipv6_only: bool) -> io::Result<TcpListener> {
    let socket = if address.is_ipv6() {
        TcpSocket::new_v6()
    } else {
        TcpSocket::new_v4()
    }?;

    socket.set_reuseaddr(true)?;
    if address.is_ipv6() {
        rustix::net::sockopt::set_ipv6_v6only(
            &socket,
            ipv6_only || !address.ip().is_unspecified(),
        )?;
    }

    socket.bind(address)?;
    socket.listen(BACKLOG)
}

impl Bound {
    /// Describes the listener in one line of the start-up output.
    pub fn describe(&self) -> String {
        format!("{} {}", self.address, self.kind)
    }

    /// Accepts connections forever, at most `per_second` each second (0 means no limit). Additional connections wait in the
    /// kernel's queue. While `open` is false the socket is closed, so clients are refused at once and try another server.
    pub(super) async fn accept(
        self,
        mut open: watch::Receiver<bool>,
        per_second: impl Fn() -> u32,
        mut on_accept: impl FnMut(TcpStream, SocketAddr),
    ) {
        let mut window_start = Instant::now();
        let mut accepted = 0;
        let mut socket = self.socket;
        loop {
            let incoming = tokio::select! {
                incoming = socket.accept() => incoming,
                () = wait_until(&mut open, false) => {
                    drop(socket);
                    wait_until(&mut open, true).await;
                    socket = rebind(self.address, self.ipv6_only).await;
                    continue;
                }
            };

            match incoming {
                Ok((socket, peer)) => {
                    let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
                    on_accept(socket, peer);
                    accepted += 1;
                }
                Err(error) if concerns_one_connection(&error) => {}
                Err(error) => {
                    // Out of file descriptors or memory. Existing connections are still served.
                    tracing::error!(address = %self.address, "cannot accept a connection, retrying: {error}");
                    tokio::time::sleep(ERROR_PAUSE).await;
                }
            }

            let elapsed = window_start.elapsed();
            let limit = per_second();
            if elapsed >= SECOND {
                window_start = Instant::now();
                accepted = 0;
            } else if limit != 0 && accepted >= limit {
                tokio::time::sleep(SECOND - elapsed).await;
            }
        }
    }
}

/// Waits until `open` has this value. Never returns if the sender is dropped before that.
async fn wait_until(open: &mut watch::Receiver<bool>, value: bool) {
    if open.wait_for(|open| *open == value).await.is_err() {
        std::future::pending().await
    }
}

async fn rebind(address: SocketAddr, ipv6_only: bool) -> TcpListener {
    loop {
        match bind_address(address, ipv6_only) {
            Ok(socket) => return socket,
            Err(error) => {
                tracing::error!(%address, "cannot reopen the listener, retrying every second: {error}");
                tokio::time::sleep(SECOND).await;
            }
        }
    }
}

/// Whether the error concerns only the incoming connection, and not the listener.
fn concerns_one_connection(error: &io::Error) -> bool {
    use io::ErrorKind as Kind;
    matches!(
        error.kind(),
        Kind::ConnectionAborted
            | Kind::ConnectionReset
            | Kind::ConnectionRefused
            | Kind::Interrupted
            | Kind::WouldBlock
            | Kind::TimedOut
            | Kind::HostUnreachable
            | Kind::NetworkUnreachable
    )
}

#[cfg(test)]
mod tests {
    use eider_config::C2sListener;

    use super::*;

    #[tokio::test]
    async fn a_listener_that_is_closed_refuses_until_it_is_open_again() {
        let settings = C2sListener {
            address: "127.0.0.1".to_owned(),
            port: 0,
            ..C2sListener::default()
        };
        let listeners = Listeners {
            c2s: vec![settings],
            ..Listeners::default()
        };
        let bound = bind(&listeners, Listener::C2s(0)).expect("a free port");
        let address = bound.address;
        let open = watch::Sender::new(true);
        let (accepted, mut clients) = tokio::sync::mpsc::unbounded_channel();
        let on_accept = move |socket, _| drop(accepted.send(socket));
        let accepting = tokio::spawn(bound.accept(open.subscribe(), || 0, on_accept));
        TcpStream::connect(address).await.expect("it is open");
        clients.recv().await.expect("it is accepted");
        open.send_replace(false);
        while TcpStream::connect(address).await.is_ok() {}
        open.send_replace(true);
        while TcpStream::connect(address).await.is_err() {
            tokio::task::yield_now().await;
        }
        clients.recv().await.expect("it is accepted again");
        accepting.abort();
    }

    #[tokio::test]
    async fn one_port_has_a_listener_for_ipv6_and_one_for_ipv4() {
        std::net::TcpListener::bind("[::1]:0").expect("this test needs IPv6 on loopback");
        for order in [["::", "0.0.0.0"], ["0.0.0.0", "::"]] {
            let free = std::net::TcpListener::bind("0.0.0.0:0").expect("a free port");
            let port = free.local_addr().expect("bound").port();
            drop(free);
            let c2s = order.map(|address| C2sListener {
                address: address.to_owned(),
                port,
                ..C2sListener::default()
            });
            let listeners = Listeners {
                c2s: c2s.to_vec(),
                ..Listeners::default()
            };
            let bound = (0..2).map(|at| bind(&listeners, Listener::C2s(at)));
            let bound: Vec<Bound> = bound.collect::<Result<_, _>>().expect("both");
            for address in [format!("127.0.0.1:{port}"), format!("[::1]:{port}")] {
                TcpStream::connect(address).await.expect("answers");
            }
            drop(bound);
        }
    }
}

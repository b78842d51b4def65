//! The transport of an authenticated stream: either the client's socket with its permits for the connection limits, or a link to
//! the member that has the socket.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use eider_base::byte_stream::{Bytes, Relayed};
use eider_tls::ClientSocket;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};
use tokio_rustls::server::TlsStream;

use crate::access::{ConnectionPermit, SessionPermit};

/// The connection of an authenticated stream. It is one pointer wide and has no buffer, so a session allocates memory only while
/// there is something to read.
pub struct Transport(Box<Inner>);

/// Returns whether this cluster member may still write to clients. It is checked before each write, because a member that was
/// declared dead must not send anything. `None` means that the member does not know yet, and the write waits.
pub type MayWrite = Arc<dyn Fn() -> Option<bool> + Send + Sync>;

/// How often a write that waits for [`MayWrite`] asks again.
const RECHECK_INTERVAL: Duration = Duration::from_millis(50);
/// An upper estimate of the bytes that TLS, WebSocket or BOSH can accept after a stanza before that stanza is really sent.
const BUFFERED_BYTES: usize = 128 * 1024;

/// A client's connection after the TLS handshake.
#[derive(Debug)]
pub enum Secured {
    /// XMPP directly over TLS.
    Tls(Box<TlsStream<ClientSocket>>),
    /// XMPP over WebSocket or BOSH.
    Carried(Box<dyn Bytes>),
}

/// Each variant is boxed, so that none pays for the size of another.
#[derive(Debug)]
enum Backend {
    Tls(Box<TlsStream<ClientSocket>>),
    Carried(Box<dyn Bytes>),
    /// The socket is on another member.
    OtherMember(Box<dyn Relayed>),
}

struct Inner {
    backend: Backend,
    may_write: Option<MayWrite>,
    /// Only while a write waits for `may_write`.
    recheck: Option<Pin<Box<Sleep>>>,
    /// The permits, if the socket is on this member.
    _permits: Option<(ConnectionPermit, SessionPermit)>,
}

impl std::fmt::Debug for Transport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.backend.fmt(f)
    }
}

impl Transport {
    /// Whether this is XMPP directly over TLS, on a socket of this member.
    pub fn is_socket(&self) -> bool {
        matches!(self.0.backend, Backend::Tls(_))
    }

    pub(super) fn new(
        socket: Secured,
        permits: (ConnectionPermit, SessionPermit),
        may_write: Option<MayWrite>,
    ) -> Self {
        let backend = match socket {
            Secured::Tls(stream) => Backend::Tls(stream),
            Secured::Carried(bytes) => Backend::Carried(bytes),
        };
        Transport(Box::new(Inner {
            backend,
            may_write,
            recheck: None,
            _permits: Some(permits),
        }))
    }

    /// Wraps a client whose socket is on another member.
    pub fn relayed(bytes: impl Relayed + 'static) -> Transport {
        Transport(Box::new(Inner {
            backend: Backend::OtherMember(Box::new(bytes)),
            may_write: None,
            recheck: None,
            _permits: None,
        }))
    }

    /// If the socket is on another member, sets whether a flush waits until that member has written everything to it.
    pub fn confirm_writes(&self, is_wanted: bool) {
        if let Backend::OtherMember(bytes) = &self.0.backend {
            bytes.confirm_writes(is_wanted);
        }
    }

    /// If the socket is on another member, notifies it that the client could resume elsewhere.
    pub fn announce_resumable(&self) {
        if let Backend::OtherMember(bytes) = &self.0.backend {
            bytes.announce_resumable();
        }
    }

    /// The wire to the member that has the socket, if that is another one.
    pub(super) fn wire(&self) -> Option<&dyn Relayed> {
        match &self.0.backend {
            Backend::OtherMember(bytes) => Some(&**bytes),
            Backend::Tls(_) | Backend::Carried(_) => None,
        }
    }

    /// If the socket is on another member, leaves the stream to it as a crash would: see [`Relayed::abandon`].
    pub fn abandon(&self) {
        if let Some(wire) = self.wire() {
            wire.abandon();
        }
    }

    /// An upper limit of the written bytes that have not reached the client's socket.
    pub fn unconfirmed_bytes(&self) -> usize {
        match &self.0.backend {
            Backend::Tls(_) | Backend::Carried(_) => BUFFERED_BYTES,
            Backend::OtherMember(bytes) => bytes.unconfirmed_bytes(),
        }
    }

    /// Whether the socket is on another member, which can take the client back and reroute it.
    pub fn can_give_back(&self) -> bool {
        matches!(self.0.backend, Backend::OtherMember(_))
    }

    /// Returns the client to the member that has its socket, because the session is moving. Does nothing unless `can_give_back`.
    pub fn give_back(&self) {
        if let Backend::OtherMember(bytes) = &self.0.backend {
            bytes.give_back();
        }
    }

    fn poll_may_write(&mut self, cx: &mut Context<'_>) -> Poll<bool> {
        let inner = &mut *self.0;
        let Some(may_write) = &inner.may_write else {
            return Poll::Ready(true);
        };
        loop {
            if let Some(may) = may_write() {
                inner.recheck = None;
                return Poll::Ready(may);
            }
            let pause = || Box::pin(sleep(RECHECK_INTERVAL));
            ready!(inner.recheck.get_or_insert_with(pause).as_mut().poll(cx));
            inner.recheck = None;
        }
    }

    fn backend(&mut self) -> Pin<&mut dyn Bytes> {
        match &mut self.0.backend {
            Backend::Tls(stream) => Pin::new(&mut **stream),
            Backend::Carried(bytes) => Pin::new(&mut **bytes),
            Backend::OtherMember(bytes) => Pin::new(&mut **bytes),
        }
    }
}

impl AsyncRead for Transport {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.backend().poll_read(cx, buf)
    }
}

impl AsyncWrite for Transport {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        if !ready!(self.poll_may_write(cx)) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        self.backend().poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.backend().poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.backend().poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_write_waits_until_the_member_knows_whether_it_may_speak() {
        for may in [true, false] {
            let known = Instant::now() + Duration::from_secs(1);
            let (socket, _client) = tokio::io::duplex(16);
            let mut transport = Transport(Box::new(Inner {
                backend: Backend::Carried(Box::new(socket)),
                may_write: Some(Arc::new(move || (Instant::now() >= known).then_some(may))),
                recheck: None,
                _permits: None,
            }));
            assert_eq!(transport.write_all(b"x").await.is_ok(), may);
            assert!(Instant::now() >= known);
        }
    }
}

//! Incoming connections. They are subject to limits until they authenticate, and are then passed on.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use rustls::pki_types::CertificateDer;
use rustls::server::Acceptor;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

use super::Shared;
use super::socket::Socket;
use crate::limits::{AUTH_TIMEOUT_MS, UNAUTHENTICATED_BYTES};
use crate::transport::join::{self, CertificateIssuer};
use crate::transport::tls::{Purpose, count};
use crate::transport::{Connected, certificate};

/// Pause in accepting after the system runs out of sockets.
const PAUSE_MS: u64 = 100;
/// How long a joiner with a wrong secret keeps counting towards the limit of unauthenticated connections.
const WRONG_SECRET_MS: u64 = 1_000;

/// Accepts connections until the port is closed.
pub(super) async fn run(shared: Arc<Shared>) {
    while let Some(accepted) = accept(&shared).await {
        match accepted {
            Ok((stream, address)) => begin(&shared, stream, address),
            Err(error) if is_connection_error(&error) => {}
            Err(error) => {
                // Temporarily out of sockets or memory. Close an unauthenticated connection to free some.
                if shared
                    .stats
                    .log_limits
                    .no_socket
                    .allows(shared.parts.clock.now())
                {
                    tracing::warn!(%error, "cannot accept a connection on the cluster port");
                }
                shared.unauthenticated.displace_one();
                tokio::time::sleep(shared.limit(PAUSE_MS)).await;
            }
        }
    }
}

/// The next connection; `None` when the port is closed.
async fn accept(shared: &Shared) -> Option<io::Result<(TcpStream, SocketAddr)>> {
    std::future::poll_fn(|context| match &*shared.listener.lock() {
        Some(listener) => listener.poll_accept(context).map(Some),
        None => Poll::Ready(None),
    })
    .await
}

/// Whether the error affects only the connection being accepted.
fn is_connection_error(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionReset, Interrupted};
    matches!(
        error.kind(),
        ConnectionAborted | ConnectionReset | Interrupted
    )
}

/// Spawns the task of a new connection. At the limit of unauthenticated connections, this closes (*displaces*) an older one.
fn begin(shared: &Arc<Shared>, stream: TcpStream, address: SocketAddr) {
    let displaced = shared.unauthenticated.begin(address, |number| {
        let tasks = &shared.parts.tasks;
        let serving = Incoming {
            shared: shared.clone(),
            number,
            address,
        };
        tasks.spawn(serving.run(stream)).abort_handle()
    });
    for _ in 0..displaced {
        count(&shared.stats.displaced);
    }
}

/// An incoming connection that has not authenticated yet.
struct Incoming {
    shared: Arc<Shared>,
    /// Identifies the connection in `Shared::unauthenticated`.
    number: u64,
    address: SocketAddr,
}

type Stream = TlsStream<Metered>;

impl Drop for Incoming {
    fn drop(&mut self) {
        self.shared.unauthenticated.end(self.number);
    }
}

/// Why an incoming connection failed.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the peer did not authenticate in time")]
    TimedOut,
    #[error("the peer uses another protocol, or this member has no certificate yet")]
    Protocol,
    #[error("the certificate: {0}")]
    Certificate(#[from] certificate::Error),
    #[error("{0}")]
    Join(#[from] join::Error),
    #[error("too many simultaneous connections")]
    Busy,
}

impl Incoming {
    async fn run(self, stream: TcpStream) {
        if let Err(error) = self.serve(stream).await {
            count(&self.shared.stats.failed);
            tracing::debug!(address = %self.address, %error, "a connection came to nothing");
        }
    }

    async fn serve(&self, stream: TcpStream) -> Result<(), Failure> {
        let limit = self.shared.limit(AUTH_TIMEOUT_MS);
        let greeted = timeout(limit, self.handshake(stream)).await;
        let (purpose, stream) = greeted.map_err(|_| Failure::TimedOut)??;
        match purpose {
            Purpose::Peer => self.queue_accepted(stream),
            Purpose::Renew => timeout(limit, self.renew(stream))
                .await
                .map_err(|_| Failure::TimedOut)?,
            Purpose::Join => {
                let proven = timeout(limit, self.check(stream)).await;
                let stream = proven.map_err(|_| Failure::TimedOut)??;
                timeout(limit, self.join(stream))
                    .await
                    .map_err(|_| Failure::TimedOut)?
            }
        }
    }

    /// Performs the rate-limited TLS handshake, and returns the purpose that ALPN selected.
    async fn handshake(&self, stream: TcpStream) -> Result<(Purpose, Stream), Failure> {
        stream.set_nodelay(true)?;
        // Allocate no TLS state until the peer sends data.
        stream.readable().await?;
        let stream = Metered {
            stream: Socket::new(stream),
            left: UNAUTHENTICATED_BYTES,
        };
        let start = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
        // Connections that have sent nothing are now displaced before this one.
        self.shared.unauthenticated.sent_hello(self.number);
        // Apply the rate limit here, because the rest of the handshake costs a signature and a key exchange.
        let now = self.shared.parts.clock.now();
        let turn = self
            .shared
            .unauthenticated
            .reserve_handshake(self.address, now);
        let wait = turn.ok_or(Failure::Busy)?;
        if !wait.is_zero() {
            tokio::time::sleep(self.shared.parts.clock.wait(wait)).await;
        }
        let hello = start.client_hello();
        let purpose = hello
            .alpn()
            .and_then(|mut protocols| protocols.find_map(Purpose::of))
            .ok_or(Failure::Protocol)?;
        let config = self
            .shared
            .setup()
            .server(purpose)
            .ok_or(Failure::Protocol)?;
        let stream = start.into_stream(config).await?;
        // Use the protocol that rustls negotiated, not the one chosen above.
        let agreed = stream.get_ref().1.alpn_protocol().and_then(Purpose::of);
        Ok((agreed.ok_or(Failure::Protocol)?, stream))
    }

    /// Passes a member's stream to `Transport::accept`. Its address gets precedence over unknown ones, and its byte limit ends.
    fn queue_accepted(&self, mut stream: Stream) -> Result<(), Failure> {
        let setup = self.shared.setup();
        let authority = setup.authority.as_ref().ok_or(Failure::Protocol)?;
        let info = authority.check(presented(&stream)?)?;
        self.shared
            .unauthenticated
            .add_member_address(self.address.ip());
        stream.get_mut().0.left = usize::MAX;
        let connected = Connected {
            stream: Box::new(stream),
            member: info.member,
            address: self.address.to_string(),
        };
        let handed = self.shared.accepted.try_send(connected);
        handed.map_err(|_| Failure::Busy)
    }

    /// Verifies that a joiner knows the secret.
    async fn check(&self, mut stream: Stream) -> Result<Stream, Failure> {
        let exporter = exporter(stream.get_ref().1)?;
        let secrets = self.shared.secrets();
        let checked = join::check_proofs(&mut stream, &exporter, &secrets).await;
        if let Err(join::Error::Refused(join::Refusal::Secret)) = checked {
            count(&self.shared.stats.wrong_secret);
            if self
                .shared
                .stats
                .log_limits
                .wrong_secret
                .allows(self.shared.parts.clock.now())
            {
                tracing::warn!(address = %self.address, "refused a join request with a wrong join secret");
            }
            // Holding the connection limits the attempts per second from one address.
            tokio::time::sleep(self.shared.limit(WRONG_SECRET_MS)).await;
        }
        checked?;
        Ok(stream)
    }

    async fn join(&self, mut stream: Stream) -> Result<(), Failure> {
        let info = certificate::check_self_signed(presented(&stream)?)?;
        self.issue_certificate(&mut stream, &info).await
    }

    async fn renew(&self, mut stream: Stream) -> Result<(), Failure> {
        let setup = self.shared.setup();
        let authority = setup.authority.as_ref().ok_or(Failure::Protocol)?;
        let info = authority.check(presented(&stream)?)?;
        self.issue_certificate(&mut stream, &info).await
    }

    /// Issues a certificate for the identity presented on the connection.
    async fn issue_certificate(
        &self,
        stream: &mut Stream,
        presented: &certificate::CertificateInfo,
    ) -> Result<(), Failure> {
        let request = join::receive(stream).await?;
        // From here on, a flood cannot displace this connection. Until it sends a request, even an authenticated peer can be
        // displaced.
        self.shared.unauthenticated.end(self.number);
        let secrets = self.shared.secrets();
        // Without a certificate of its own this member belongs to no cluster, even if its store is open already.
        let registry = self.shared.registry.get();
        let registry = registry.filter(|_| self.shared.setup().authority.is_some());
        let issuer = CertificateIssuer {
            registry: registry.map(|registry| &**registry),
            secrets: &secrets,
            now: self.shared.now(),
            random: &*self.shared.parts.random,
        };
        let granted = match self.shared.joiners.try_acquire() {
            Ok(_permit) => issuer.grant(&request, presented).await,
            // Reply, so that the joiner does not conclude that no member is here.
            Err(_) => Err(join::Refusal::NotNow),
        };
        join::answer(stream, granted).await?;
        tracing::info!(member = %presented.member, address = %self.address, "issued a certificate to a member");
        // Shut down cleanly, so that the answer is not lost.
        use tokio::io::AsyncWriteExt;
        Ok(stream.shutdown().await?)
    }
}

fn presented(stream: &Stream) -> Result<&CertificateDer<'static>, Failure> {
    let certificates = stream.get_ref().1.peer_certificates();
    certificates
        .and_then(|certificates| certificates.first())
        .ok_or(Failure::Protocol)
}

/// The TLS exporter value, which only the two ends know.
fn exporter(connection: &rustls::ServerConnection) -> Result<[u8; 32], io::Error> {
    let exported = connection.export_keying_material([0; 32], join::EXPORTER, None);
    exported.map_err(io::Error::other)
}

/// A stream with a limit on the bytes read.
pub(super) struct Metered {
    stream: Socket,
    /// The bytes that may still be read. `usize::MAX` means no limit.
    left: usize,
}

impl AsyncRead for Metered {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.left == usize::MAX {
            return Pin::new(&mut self.stream).poll_read(context, buffer);
        }
        if self.left == 0 {
            return Poll::Ready(Err(io::Error::other("too much data before authentication")));
        }
        let room = buffer.remaining().min(self.left);
        let mut part = ReadBuf::new(buffer.initialize_unfilled_to(room));
        let polled = Pin::new(&mut self.stream).poll_read(context, &mut part);
        let read = part.filled().len();
        buffer.advance(read);
        self.left -= read;
        polled
    }
}

impl AsyncWrite for Metered {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, buffer)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

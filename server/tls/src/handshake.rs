//! RFC 8446, RFC 5246: the server side of a client's TLS handshake, with the certificate selected by server name (SNI).

mod alpn_challenge;

use std::io;
use std::time::UNIX_EPOCH;

use eider_base::clock;
use eider_xmpp::sasl::ChannelBindings;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::Acceptor;
use rustls::{CommonState, ProtocolVersion, ServerConnection};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{LazyConfigAcceptor, StartHandshake};

use crate::config::ALPN_CLIENT;
use crate::{CertificateSet, ClientSocket, TlsContext};

/// Plaintext of a fatal `unrecognized_name` alert record (RFC 6066 §3).
const UNRECOGNIZED_NAME: [u8; 7] = [0x15, 0x03, 0x03, 0x00, 0x02, 0x02, 0x70];
/// The maximum number of bytes that rustls buffers for a client that does not read.
pub(crate) const WRITE_BUFFER_BYTES: usize = 16 * 1024;

/// Why a handshake did not result in a TLS connection.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The client requested a name for which there is no certificate.
    #[error("no certificate for the name {0:?}")]
    UnknownName(String),
    /// The client sent no server name, and there is no default certificate.
    #[error("no default certificate")]
    NoDefault,
    /// The peer was a CA validating a `tls-alpn-01` challenge, and has received the response.
    #[error("answered a tls-alpn-01 challenge for {0}")]
    ChallengeAnswered(String),
    /// The handshake failed. rustls has sent the client an alert with the reason.
    #[error("TLS handshake: {0}")]
    Io(#[from] io::Error),
}

/// How TLS starts on this connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsKind<'a> {
    /// After `<starttls/>`, in a stream to this host.
    Starttls {
        /// The normalised domain of the stream header's `to`.
        host: &'a str,
    },
    /// Direct TLS, from the first byte (XEP-0368).
    Direct,
    /// Direct TLS on a web listener, which serves both browsers and XMPP clients.
    Web,
    /// TURN over TLS (RFC 8656 §3.1), without ALPN or client certificates.
    Turn,
}

/// The properties of a completed handshake that authentication and later steps need.
#[derive(Clone, Debug)]
pub struct TlsInfo {
    /// Negotiated version.
    pub version: ProtocolVersion,
    /// The name of the negotiated cipher suite, for example `TLS13_AES_256_GCM_SHA384`.
    pub suite: &'static str,
    /// The server name that the client requested (SNI).
    pub server_name: Option<String>,
    /// The client's certificate, if it presented one from a CA that is trusted for clients.
    pub client_certificate: Option<CertificateDer<'static>>,
    /// Why the client's certificate was rejected, if it was.
    pub client_certificate_error: Option<rustls::Error>,
    /// Whether the client is connected to this process and started TLS with `<starttls/>`. `accept` leaves it false, and the
    /// stream's negotiation sets it.
    pub by_starttls: bool,
}

impl TlsInfo {
    /// The values for a stream that another cluster member has handed over, for which only the version and the suite are known.
    pub fn of_handover(version: ProtocolVersion, suite: &'static str) -> TlsInfo {
        TlsInfo {
            version,
            suite,
            server_name: None,
            client_certificate: None,
            client_certificate_error: None,
            by_starttls: false,
        }
    }

    /// The values for a connection whose TLS is terminated by a proxy.
    pub fn unknown() -> Self {
        TlsInfo {
            version: ProtocolVersion::Unknown(0),
            suite: "unknown",
            server_name: None,
            client_certificate: None,
            client_certificate_error: None,
            by_starttls: false,
        }
    }
}

/// A connection on which a whole ClientHello has arrived. The expensive part of its handshake has not begun.
pub struct Hello(Box<StartHandshake<ClientSocket>>);

impl Hello {
    /// Waits for the ClientHello.
    ///
    /// # Errors
    /// The connection has ended, or the client has sent something else.
    pub async fn read(socket: TcpStream) -> Result<Hello, HandshakeError> {
        // The first read allocates a buffer, which a silent connection does not need.
        socket.readable().await?;
        let reading = LazyConfigAcceptor::new(Acceptor::default(), ClientSocket::from(socket));
        Ok(Hello(Box::new(reading.await?)))
    }

    /// Completes if the client disconnects instead of waiting for the answer.
    pub async fn abandoned(&mut self) {
        let socket = self.0.io.get_ref();
        if matches!(socket.peek(&mut [0]).await, Ok(1..)) {
            std::future::pending::<()>().await;
        }
    }

    /// Resets the connection. Clients take that for a network failure and try again, whereas a TLS alert can stop them.
    pub fn reset(self) {
        let _ = self.0.io.get_ref().set_zero_linger();
    }
}

/// Reads the ClientHello, and [answers](answer) it at once.
///
/// # Errors
/// [`HandshakeError`], after which the connection is closed.
pub async fn accept(
    context: &TlsContext,
    socket: TcpStream,
    kind: TlsKind<'_>,
) -> Result<(Box<TlsStream<ClientSocket>>, TlsInfo, ChannelBindings), HandshakeError> {
    let hello = Hello::read(socket).await?;
    answer(context, hello, kind).await
}

/// Performs the handshake with the certificate for the requested server name. A client that sends no name gets the
/// certificate for the stream's host, or else the default one. A name without a certificate gets the alert
/// `unrecognized_name`.
///
/// # Errors
/// [`HandshakeError`], after which the connection is closed.
pub async fn answer(
    context: &TlsContext,
    hello: Hello,
    kind: TlsKind<'_>,
) -> Result<(Box<TlsStream<ClientSocket>>, TlsInfo, ChannelBindings), HandshakeError> {
    let certificates = context.current();
    let start = *hello.0;
    let hello = start.client_hello();
    let name = hello.server_name().map(str::to_ascii_lowercase);
    let offers_xmpp = hello
        .alpn()
        .is_some_and(|mut offered| offered.any(|protocol| protocol == ALPN_CLIENT));
    if !matches!(kind, TlsKind::Starttls { .. }) && alpn_challenge::is_challenge(&hello) {
        return Err(alpn_challenge::respond(context, start, name).await);
    }
    // Only XMPP clients are asked for a client certificate, because a browser would prompt its user for one.
    let kind = match kind {
        TlsKind::Web if offers_xmpp => TlsKind::Direct,
        kind => kind,
    };
    let found = match (&name, kind) {
        (Some(name), _) => certificates.for_domain(name),
        (None, TlsKind::Starttls { host }) => certificates
            .for_domain(host)
            .or(certificates.default_certificate()),
        (None, TlsKind::Direct | TlsKind::Web | TlsKind::Turn) => {
            certificates.default_certificate()
        }
    };
    let Some(certificate) = found else {
        return Err(refuse(start, name).await);
    };
    let configs = &certificate.configs;
    let asks_client = asks_client(&certificates, name.as_deref(), kind);
    // `external` requests a client certificate, for SASL EXTERNAL, and `plain` does not. TURN shares the configuration of
    // STARTTLS, because that has no ALPN.
    let (plain, external) = match kind {
        TlsKind::Starttls { .. } => (&configs.starttls, &configs.starttls_external),
        TlsKind::Direct => (&configs.direct, &configs.direct_external),
        TlsKind::Web => (&configs.web, &None),
        TlsKind::Turn => (&configs.starttls, &None),
    };
    let config = external
        .as_ref()
        .filter(|_| asks_client)
        .unwrap_or(plain)
        .clone();
    let accept = start.into_stream_with(config, |connection| {
        connection.set_buffer_limit(Some(WRITE_BUFFER_BYTES));
    });
    let mut stream = Box::new(accept.await?);
    stream.get_mut().0.forbid_renegotiation();
    let bindings = bindings(&stream, certificate.end_point.clone());
    let info = info(context, &stream, name);
    Ok((stream, info, bindings))
}

/// Aborts a handshake with the alert `unrecognized_name`.
pub(crate) async fn refuse<T: AsyncRead + AsyncWrite + Unpin>(
    mut start: StartHandshake<T>,
    name: Option<String>,
) -> HandshakeError {
    let sending = async {
        start.io.write_all(&UNRECOGNIZED_NAME).await?;
        start.io.shutdown().await
    };
    match sending.await {
        Ok(()) => name.map_or(HandshakeError::NoDefault, HandshakeError::UnknownName),
        Err(error) => error.into(),
    }
}

fn asks_client(certificates: &CertificateSet, name: Option<&str>, kind: TlsKind<'_>) -> bool {
    match (name, kind) {
        (_, TlsKind::Starttls { host }) => certificates.asks_client(host),
        (Some(name), TlsKind::Direct) => certificates.asks_client(name),
        (None, TlsKind::Direct) | (_, TlsKind::Web | TlsKind::Turn) => false,
    }
}

fn info(
    context: &TlsContext,
    stream: &TlsStream<ClientSocket>,
    server_name: Option<String>,
) -> TlsInfo {
    let connection = stream.get_ref().1;
    let (certificate, error) = match client_certificate(context, connection) {
        Ok(certificate) => (certificate, None),
        Err(error) => (None, Some(error)),
    };
    TlsInfo {
        version: connection
            .protocol_version()
            .unwrap_or(ProtocolVersion::Unknown(0)),
        suite: suite(connection),
        server_name,
        client_certificate: certificate,
        client_certificate_error: error,
        by_starttls: false,
    }
}

/// The name of the negotiated cipher suite.
pub(crate) fn suite(connection: &CommonState) -> &'static str {
    let suite = connection.negotiated_cipher_suite();
    let name = suite.and_then(|suite| suite.suite().as_str());
    name.unwrap_or("unknown")
}

/// The client's certificate, if it presented one. Fails if the certificate is not currently valid for a login.
fn client_certificate(
    context: &TlsContext,
    connection: &ServerConnection,
) -> Result<Option<CertificateDer<'static>>, rustls::Error> {
    let (Some(authorities), Some(chain)) = (
        &context.factory.client_authorities,
        connection.peer_certificates(),
    ) else {
        return Ok(None);
    };
    let now = clock::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    authorities.check(chain, UnixTime::since_unix_epoch(now))?;
    Ok(chain.first().map(|shown| shown.clone().into_owned()))
}

/// Channel binding data, for TLS 1.3 only. Clients limited to TLS 1.2 bind with `tls-unique` (RFC 5802 §6.1), which rustls
/// does not provide, and they fail if any binding is offered. For `tls-exporter` on TLS 1.2, RFC 9266 §4.2 sets conditions
/// that cannot be verified here.
fn bindings(stream: &TlsStream<ClientSocket>, end_point: Option<Vec<u8>>) -> ChannelBindings {
    let connection = stream.get_ref().1;
    if connection.protocol_version() != Some(ProtocolVersion::TLSv1_3) {
        return ChannelBindings::default();
    }
    let exported =
        connection.export_keying_material([0u8; 32], b"EXPORTER-Channel-Binding", Some(&[]));
    ChannelBindings {
        tls_exporter: exported.ok(),
        tls_server_end_point: end_point,
    }
}

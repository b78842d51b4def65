//! RFC 8446 and RFC 5246: the server's handshake, with the certificate chosen by name

mod alpn_challenge;

use std::io;
use std::time::UNIX_EPOCH;

use eider_xmpp::sasl::ChannelBindings;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::Acceptor;
use rustls::{CommonState, ProtocolVersion, ServerConnection};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{LazyConfigAcceptor, StartHandshake};

use super::config::ALPN_CLIENT;
use super::{CertificateSet, ClientSocket, TlsContext};
use crate::clock;

/// Plaintext of a fatal `unrecognized_name` alert record (RFC 6066 §3).
const UNRECOGNIZED_NAME: [u8; 7] = [0x15, 0x03, 0x03, 0x00, 0x02, 0x02, 0x70];
/// Bytes rustls may hold back for a client that does not read.
pub(super) const WRITE_BUFFER_BYTES: usize = 16 * 1024;

/// Why there is no TLS connection.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The client asked for a name without certificate here.
    #[error("no certificate for the name {0:?}")]
    UnknownName(String),
    /// The client named no host and there is no default certificate.
    #[error("no default certificate")]
    NoDefault,
    /// It was no client, but an authority that wanted a proof, and has it.
    #[error("an authority has looked for its proof for {0}")]
    Proven(String),
    /// The handshake failed; rustls has told the client why.
    #[error("TLS handshake: {0}")]
    Io(#[from] io::Error),
}

/// How TLS starts on this connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsKind<'a> {
    /// After `<starttls/>`, in a stream to this host.
    Starttls {
        /// The prepared domain of the stream header's `to`.
        host: &'a str,
    },
    /// From the first byte (XEP-0368).
    Direct,
    /// From the first byte, for browsers and XMPP clients alike.
    Web,
}

/// What later steps need to know of a finished handshake.
#[derive(Clone, Debug)]
pub struct TlsFacts {
    /// Negotiated version.
    pub version: ProtocolVersion,
    /// Name of the negotiated suite, as `TLS13_AES_256_GCM_SHA384`.
    pub suite: &'static str,
    /// The name the client asked for (SNI).
    pub server_name: Option<String>,
    /// The client's certificate, where it showed one that an authority for them vouches for.
    pub client_certificate: Option<CertificateDer<'static>>,
    /// What is wrong with the one it showed else.
    pub client_certificate_error: Option<rustls::Error>,
    /// Whether a client of this process began TLS with `<starttls/>`.
    pub by_starttls: bool,
}

impl TlsFacts {
    /// Of a connection whose TLS ends at a proxy.
    pub fn unknown() -> Self {
        TlsFacts {
            version: ProtocolVersion::Unknown(0),
            suite: "unknown",
            server_name: None,
            client_certificate: None,
            client_certificate_error: None,
            by_starttls: false,
        }
    }
}

/// Does the handshake. The certificate is the one for the server name; a client
/// that sends none gets the one for the stream's host, else the default one; a
/// name without certificate is answered with the alert `unrecognized_name`.
///
/// # Errors
/// [`HandshakeError`]; the connection is over then.
pub async fn accept(
    context: &TlsContext,
    socket: TcpStream,
    kind: TlsKind<'_>,
) -> Result<(Box<TlsStream<ClientSocket>>, TlsFacts, ChannelBindings), HandshakeError> {
    let certificates = context.current();
    let start = LazyConfigAcceptor::new(Acceptor::default(), ClientSocket::from(socket)).await?;
    let hello = start.client_hello();
    let name = hello.server_name().map(str::to_ascii_lowercase);
    let offers_xmpp = hello
        .alpn()
        .is_some_and(|mut offered| offered.any(|protocol| protocol == ALPN_CLIENT));
    if !matches!(kind, TlsKind::Starttls { .. }) && alpn_challenge::is_wanted(&hello) {
        return Err(alpn_challenge::give(context, start, name).await);
    }
    // Browsers would ask their users for the certificate that an XMPP client may log in with.
    let kind = match kind {
        TlsKind::Web if offers_xmpp => TlsKind::Direct,
        kind => kind,
    };
    let found = match (&name, kind) {
        (Some(name), _) => certificates.for_domain(name),
        (None, TlsKind::Starttls { host }) => certificates
            .for_domain(host)
            .or(certificates.default_certificate()),
        (None, TlsKind::Direct | TlsKind::Web) => certificates.default_certificate(),
    };
    let Some(certificate) = found else {
        return Err(refuse(start, name).await);
    };
    let configs = &certificate.configs;
    let asks_client = asks_client(&certificates, name.as_deref(), kind);
    let (plain, external) = match kind {
        TlsKind::Starttls { .. } => (&configs.starttls, &configs.starttls_external),
        TlsKind::Direct => (&configs.direct, &configs.direct_external),
        TlsKind::Web => (&configs.web, &None),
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
    let facts = facts(context, &stream, name);
    Ok((stream, facts, bindings))
}

/// Ends a handshake with an alert.
pub(super) async fn refuse<T: AsyncRead + AsyncWrite + Unpin>(
    mut start: StartHandshake<T>,
    name: Option<String>,
) -> HandshakeError {
    let told = async {
        start.io.write_all(&UNRECOGNIZED_NAME).await?;
        start.io.shutdown().await
    };
    match told.await {
        Ok(()) => name.map_or(HandshakeError::NoDefault, HandshakeError::UnknownName),
        Err(error) => error.into(),
    }
}

fn asks_client(certificates: &CertificateSet, name: Option<&str>, kind: TlsKind<'_>) -> bool {
    match (name, kind) {
        (_, TlsKind::Starttls { host }) => certificates.asks_client(host),
        (Some(name), TlsKind::Direct) => certificates.asks_client(name),
        (None, TlsKind::Direct) | (_, TlsKind::Web) => false,
    }
}

fn facts(
    context: &TlsContext,
    stream: &TlsStream<ClientSocket>,
    server_name: Option<String>,
) -> TlsFacts {
    let connection = stream.get_ref().1;
    let (certificate, error) = match client_certificate(context, connection) {
        Ok(certificate) => (certificate, None),
        Err(error) => (None, Some(error)),
    };
    TlsFacts {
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

/// The name of the negotiated suite.
pub(super) fn suite(connection: &CommonState) -> &'static str {
    let suite = connection.negotiated_cipher_suite();
    let name = suite.and_then(|suite| suite.suite().as_str());
    name.unwrap_or("unknown")
}

/// What the client showed, if anything, and whether it is good for a login now.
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

/// Channel binding data, on TLS 1.3 only. Clients that speak no newer TLS than 1.2 bind with `tls-unique` (RFC 5802
/// §6.1), which rustls does not give, and fail where they see any binding offered; RFC 9266 §4.2 asks of the exporter
/// there more than can be seen here.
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

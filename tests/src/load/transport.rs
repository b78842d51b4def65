//! The transports for a client's XML stream. Each write must consist of complete elements or stream headers.

mod websocket;

use anyhow::Result;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use super::connection::Endpoint;

/// A transport protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransportKind {
    /// RFC 6120 with STARTTLS.
    StartTls,
    /// XEP-0368: TLS from the first byte.
    DirectTls,
    /// RFC 7395.
    WebSocket,
}

impl TransportKind {
    /// For the names of rows.
    pub fn name(self) -> &'static str {
        match self {
            Self::StartTls => "STARTTLS",
            Self::DirectTls => "direct TLS",
            Self::WebSocket => "WebSocket",
        }
    }
}

/// The HTTP paths that every server is configured with.
pub const WEBSOCKET_PATH: &str = "/ws";
pub const BOSH_PATH: &str = "/bosh";

/// A bidirectional byte stream.
pub trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

/// Opens the transport on top of a TLS connection.
pub async fn over_tls(
    endpoint: &Endpoint,
    tls: TlsStream<TcpStream>,
) -> Result<Box<dyn Transport>> {
    Ok(match endpoint.transport_kind {
        TransportKind::WebSocket => {
            Box::new(websocket::WebSocket::begin(tls, &endpoint.host).await?)
        }
        _ => Box::new(tls),
    })
}

//! How a client's stream of XML reaches its server. All that is written through a transport are whole elements and headers.

mod bosh;
mod websocket;

use anyhow::Result;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use super::connection::Endpoint;

/// A transport protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way {
    /// RFC 6120 with STARTTLS.
    StartTls,
    /// XEP-0368: TLS from the first byte.
    DirectTls,
    /// RFC 7395.
    WebSocket,
    /// XEP-0206.
    Bosh,
}

impl Way {
    /// For the names of rows.
    pub fn name(self) -> &'static str {
        match self {
            Self::StartTls => "STARTTLS",
            Self::DirectTls => "direct TLS",
            Self::WebSocket => "WebSocket",
            Self::Bosh => "BOSH",
        }
    }
}

/// The HTTP paths that every server is configured with.
pub const WEBSOCKET_PATH: &str = "/ws";
pub const BOSH_PATH: &str = "/bosh";

/// The bytes of a stream, both ways.
pub trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

/// Opens the transport on top of a TLS connection.
pub async fn over_tls(
    endpoint: &Endpoint,
    tls: TlsStream<TcpStream>,
) -> Result<Box<dyn Transport>> {
    Ok(match endpoint.way {
        Way::WebSocket => Box::new(websocket::WebSocket::begin(tls, &endpoint.host).await?),
        _ => Box::new(tls),
    })
}

/// A session of BOSH, which makes its connections itself.
pub async fn bosh(endpoint: &Endpoint) -> Result<Box<dyn Transport>> {
    Ok(Box::new(bosh::Bosh::connect(endpoint).await?))
}

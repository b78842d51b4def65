//! An HTTP client for the servers under load. Each connection carries one request at a time.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use axum::body::{Body, BodyDataStream};
use axum::http::{Request, header};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::server::HOST;

/// A connection to a server of this machine.
pub struct Http(SendRequest<Body>);

impl Http {
    pub async fn connect(tls: &Arc<ClientConfig>, port: u16) -> Result<Self> {
        let address = SocketAddr::new(Ipv4Addr::LOCALHOST.into(), port);
        let tcp = TcpStream::connect(address).await.context("connecting")?;
        tcp.set_nodelay(true)?;
        let connector = TlsConnector::from(tls.clone());
        let tls = connector.connect(ServerName::try_from(HOST)?, tcp).await;
        let (requests, connection) = handshake(TokioIo::new(tls.context("TLS")?)).await?;
        // It ends with the last request; errors come as their answers.
        tokio::spawn(connection);
        Ok(Self(requests))
    }

    /// Whether the server has ended it.
    pub fn has_ended(&self) -> bool {
        self.0.is_closed()
    }

    /// Sends a request, and returns the response body.
    pub async fn ask(&mut self, mut request: Request<Body>) -> Result<BodyDataStream> {
        let host = HOST.parse()?;
        request.headers_mut().insert(header::HOST, host);
        self.0.ready().await?;
        let answer = self.0.send_request(request).await?;
        ensure!(answer.status().is_success(), "{}", answer.status());
        Ok(Body::new(answer.into_body()).into_data_stream())
    }
}

//! An HTTP client for external services such as CAs and AWS. It verifies certificates, and limits the duration and size of
//! each response.

use std::error::Error as _;
use std::io;
use std::path::Path;
use std::time::Duration;

use axum::http::{Request, Response};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::{Connect, HttpConnector};
use hyper_util::client::legacy::{Client, Error as SendError, ResponseFuture};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};

use crate::errors::causes;

/// The maximum size of a response body. An AWS secret can have 64 KiB, and a certificate chain a few KiB.
pub const BODY_BYTES: usize = 256 * 1024;
/// The time between pings on an idle HTTP/2 connection.
const PING_INTERVAL: Duration = Duration::from_secs(60);

/// The public root CAs. They are built in, because a minimal system may have no CA bundle.
pub fn public_authorities() -> RootCertStore {
    webpki_roots::TLS_SERVER_ROOTS.iter().cloned().collect()
}

/// The CAs in a PEM file.
///
/// # Errors
/// If it cannot be read, or has no certificate.
pub fn authorities(path: &Path) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    let read = CertificateDer::pem_file_iter(path).map_err(|error| error.to_string())?;
    let read: Result<Vec<_>, _> = read.collect();
    let (added, _) = roots.add_parsable_certificates(read.map_err(|error| error.to_string())?);
    match added {
        0 => Err("the file contains no certificate".to_owned()),
        _ => Ok(roots),
    }
}

fn tls_config(trusted: RootCertStore) -> Result<ClientConfig, rustls::Error> {
    let provider = rustls::crypto::aws_lc_rs::default_provider();
    Ok(ClientConfig::builder_with_provider(provider.into())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(trusted)
        .with_no_client_auth())
}

/// An HTTP client with a fixed set of trusted CAs and a timeout for each request.
pub struct Https {
    /// Hides the connector's type, so that hyper's client is compiled only in the crate that chooses the connector.
    send: Box<dyn Fn(Request<Full<Bytes>>) -> ResponseFuture + Send + Sync>,
    time_limit: Duration,
}

impl Https {
    /// Creates a client. `time_limit` is the timeout for a whole response, and `allow_http` allows `http:` URLs.
    ///
    /// # Errors
    /// If TLS cannot be configured.
    pub fn new(
        trusted: RootCertStore,
        time_limit: Duration,
        allow_http: bool,
    ) -> Result<Https, rustls::Error> {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        Https::over(tcp, trusted, time_limit, allow_http)
    }

    /// Like [`Https::new`], but `tcp` opens the connections.
    ///
    /// # Errors
    /// If TLS cannot be configured.
    pub fn over<C>(
        tcp: C,
        trusted: RootCertStore,
        time_limit: Duration,
        allow_http: bool,
    ) -> Result<Self, rustls::Error>
    where
        HttpsConnector<C>: Connect + Clone + Send + Sync + 'static,
    {
        let connector = HttpsConnectorBuilder::new().with_tls_config(tls_config(trusted)?);
        let connector = if allow_http {
            connector.https_or_http()
        } else {
            connector.https_only()
        };
        let connector = connector.enable_http1().wrap_connector(tcp);
        // Without a timer, idle connections stay open until the next request to their host.
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .build(connector);
        let send = Box::new(move |request| client.request(request));
        Ok(Https { send, time_limit })
    }

    /// Like [`Https::over`], but with HTTP/2 instead of HTTP/1.1. It keeps one connection to each host open with pings.
    ///
    /// # Errors
    /// If TLS cannot be configured.
    pub fn http2<C>(
        tcp: C,
        trusted: RootCertStore,
        time_limit: Duration,
    ) -> Result<Self, rustls::Error>
    where
        HttpsConnector<C>: Connect + Clone + Send + Sync + 'static,
    {
        let connector = HttpsConnectorBuilder::new().with_tls_config(tls_config(trusted)?);
        let client = Client::builder(TokioExecutor::new())
            .http2_only(true)
            .timer(TokioTimer::new())
            .pool_idle_timeout(None::<Duration>)
            .http2_keep_alive_interval(PING_INTERVAL)
            .http2_keep_alive_while_idle(true)
            .build(connector.https_only().enable_http2().wrap_connector(tcp));
        let send = Box::new(move |request| client.request(request));
        Ok(Https { send, time_limit })
    }

    /// Sends a request and returns the head of the response. The caller must limit the time for this, and the body.
    ///
    /// # Errors
    /// Why there is no response.
    pub async fn start(&self, request: Request<Full<Bytes>>) -> Result<Response<Incoming>, String> {
        let host = request.uri().host().unwrap_or_default().to_owned();
        let response = (self.send)(request).await;
        response.map_err(|error| unreachable(&host, &error))
    }

    /// Sends a request and reads the answer to its end.
    ///
    /// A server can close an idle connection just as it is used again, which Node.js and Apache do after five seconds. As in
    /// browsers, a request is therefore sent once more if its connection closes before the response begins.
    ///
    /// # Errors
    /// If no complete response arrives.
    pub async fn ask(&self, request: Request<Full<Bytes>>) -> Result<Response<Bytes>, String> {
        let host = request.uri().host().unwrap_or_default().to_owned();
        let answer = async {
            let response = match (self.send)(request.clone()).await {
                Err(error) if is_closed_early(&error) => self.start(request).await?,
                response => response.map_err(|error| unreachable(&host, &error))?,
            };
            let (parts, body) = response.into_parts();
            let body = Limited::new(body, BODY_BYTES).collect().await;
            let body =
                body.map_err(|error| format!("cannot read the response from {host}: {error}"))?;
            Ok(Response::from_parts(parts, body.to_bytes()))
        };
        let answer = tokio::time::timeout(self.time_limit, answer).await;
        let timed_out = |_| {
            let seconds = self.time_limit.as_secs();
            format!("{host} did not respond within {seconds} s")
        };
        answer.map_err(timed_out)?
    }
}

fn unreachable(host: &str, error: &SendError) -> String {
    let cause = error.source().map(causes).unwrap_or_default();
    format!("{host} cannot be reached: {cause}")
}

/// Whether an established connection was closed or reset before the head of a response had arrived.
fn is_closed_early(error: &SendError) -> bool {
    let cause = error.source().and_then(|cause| cause.downcast_ref());
    cause.is_some_and(|cause: &hyper::Error| {
        cause.is_incomplete_message() || cause.source().is_some_and(|io| io.is::<io::Error>())
    })
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    async fn answer(connection: &mut TcpStream) {
        let mut request = Vec::new();
        while !request.ends_with(b"\r\n\r\nbody") {
            request.push(connection.read_u8().await.unwrap());
        }
        let response = b"HTTP/1.1 204 No Content\r\n\r\n";
        connection.write_all(response).await.unwrap();
    }

    #[tokio::test]
    async fn a_request_survives_the_closing_of_an_idle_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        tokio::spawn(async move {
            loop {
                let (mut connection, _) = listener.accept().await.unwrap();
                answer(&mut connection).await;
                // It is closed when the next request has arrived.
                let _ = connection.peek(&mut [0]).await;
            }
        });

        let client = Https::new(RootCertStore::empty(), Duration::from_secs(60), true).unwrap();
        for _ in 0..3 {
            let request = Request::post(&url).body(Full::from("body")).unwrap();
            assert_eq!(client.ask(request).await.unwrap().status(), 204);
        }
    }
}

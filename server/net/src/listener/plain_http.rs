//! A plain HTTP server for short requests: ACME challenges, redirects and load balancer health checks.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use eider_base::tasks;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use super::proxy_protocol;

/// The maximum number of concurrent connections. Additional ones wait.
const MAX_CONNECTIONS: usize = 500;
/// The maximum lifetime of a connection.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(20);
/// The request buffer's size, which is hyper's minimum.
const HEADER_BYTES: usize = 8 * 1024;
/// The pause after a failed accept, for example if file descriptors have run out.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Serves one request per connection, forever. A load balancer's PROXY protocol header is skipped.
pub async fn serve(listener: TcpListener, router: &Router) {
    let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    loop {
        let permit = permits.clone().acquire_owned().await;
        match listener.accept().await {
            Ok((socket, _)) => {
                let answering = answer(socket, router.clone());
                tasks::spawn(async move {
                    let _ = timeout(CONNECTION_TIMEOUT, answering).await;
                    drop(permit);
                });
            }
            Err(error) => {
                tracing::debug!("plain HTTP: {error}");
                sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

async fn answer(mut socket: TcpStream, router: Router) {
    if let Err(error) = proxy_protocol::skip(&mut socket, Instant::now()).await {
        return tracing::debug!("plain HTTP: {error}");
    }
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(CONNECTION_TIMEOUT)
        .max_buf_size(HEADER_BYTES)
        .keep_alive(false)
        .serve_connection(TokioIo::new(socket), TowerToHyperService::new(router));
    if let Err(error) = served.await {
        tracing::debug!("plain HTTP: {error}");
    }
}

#[cfg(test)]
mod tests {
    use axum::routing::get;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    /// PROXY protocol headers of version 2: one of a load balancer's health check, and one with a client's address.
    const LOCAL: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0";
    const CLIENT: &[u8] =
        b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\xc0\0\x02\x01\xc0\0\x02\x02\0\x07\0\x08";

    #[tokio::test]
    async fn a_proxy_header_may_come_first() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let router = Router::new().route("/", get(|| async { "here" }));
        let serving = tokio::spawn(async move { serve(listener, &router).await });
        for header in [b"".as_slice(), LOCAL, CLIENT, b"PROXY UNKNOWN\r\n"] {
            let mut socket = TcpStream::connect(address).await.unwrap();
            // Byte by byte, because a header may arrive in pieces.
            for byte in header {
                socket.write_all(&[*byte]).await.unwrap();
            }
            let request = b"GET / HTTP/1.1\r\nHost: a\r\n\r\n";
            socket.write_all(request).await.unwrap();
            let mut answer = String::new();
            socket.read_to_string(&mut answer).await.unwrap();
            assert!(answer.ends_with("\r\n\r\nhere"), "{header:?}: {answer}");
        }
        serving.abort();
    }
}

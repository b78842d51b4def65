//! Requests each challenge before the CA is asked to, because a failed validation costs minutes and counts against its limits.
//!
//! A load balancer forwards nothing to a new server until its health check has passed. This server may also see another network
//! than the CA does, behind NAT or with split DNS. A failure therefore only delays the validation, and never prevents it.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use eider_base::dns::Dns;
use eider_base::networks::is_allowed;
use eider_config::{Config, Proof};
use futures_util::future::join_all;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;

use super::orders::Answer;

/// The longest delay of a validation.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// A router without hairpin NAT usually drops the packets, so waiting longer for a silent address would not help.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Waits, for a limited time, while the challenge port of a name has no server behind it.
pub async fn wait(config: &Config, answers: &[Answer]) {
    let port = match config.acme.challenge() {
        Proof::Dns01 => return,
        Proof::Http01 => 80,
        Proof::TlsAlpn01 => 443,
    };
    let Ok(dns) = Dns::new(config.federation.name_server()) else {
        return;
    };
    let mut names = Vec::new();
    for answer in answers {
        if dns.can_know(&answer.name) {
            names.push(wait_for_name(&dns, config, port, answer));
        }
    }
    if timeout(WAIT_MAX, join_all(names)).await.is_err() {
        tracing::info!(
            "asking the CA to validate anyway, because it may reach what this machine cannot"
        );
    }
}

async fn wait_for_name(dns: &Dns, config: &Config, port: u16, answer: &Answer) {
    let Ok(Ok(mut addresses)) = timeout(REQUEST_TIMEOUT, dns.addresses(&answer.name)).await else {
        return;
    };
    // A tenant can point her names at any address, and a private one says nothing about what a public CA sees.
    addresses.retain(|address| is_allowed(*address, &config.federation.networks));
    if let Some(&address) = addresses.first() {
        wait_for_address((address, port).into(), config.acme.challenge(), answer).await;
    }
}

async fn wait_for_address(address: SocketAddr, proof: Proof, answer: &Answer) {
    let mut is_logged = false;
    while let Ok(Err(error)) = timeout(REQUEST_TIMEOUT, request(address, proof, answer)).await {
        // Other errors, such as a missing route, are about this machine's own network.
        let is_unserved = matches!(
            error.kind(),
            io::ErrorKind::ConnectionRefused
                | io::ErrorKind::ConnectionReset
                | io::ErrorKind::BrokenPipe
                | io::ErrorKind::UnexpectedEof
                | io::ErrorKind::ResourceBusy
        );
        if !is_unserved {
            return;
        }
        if !std::mem::replace(&mut is_logged, true) {
            tracing::info!(name = answer.name, %address, "waiting until the challenge can be reached: {error}");
        }
        sleep(RETRY_DELAY).await;
    }
}

async fn request(address: SocketAddr, proof: Proof, answer: &Answer) -> io::Result<()> {
    let socket = TcpStream::connect(address).await?;
    if proof == Proof::Http01 {
        request_http(socket, answer).await
    } else {
        request_alpn(socket, answer).await
    }
}

/// Reads only the status. A redirect is not followed, and whether another response is right is left to the CA.
async fn request_http(mut socket: TcpStream, answer: &Answer) -> io::Result<()> {
    let Answer { name, token, .. } = answer;
    let request = format!(
        "GET /.well-known/acme-challenge/{} HTTP/1.1\r\nHost: {name}\r\nConnection: close\r\n\r\n",
        token.escape_default()
    );
    socket.write_all(request.as_bytes()).await?;
    let mut status = [0; "HTTP/1.1 200".len()];
    socket.read_exact(&mut status).await?;
    match &status[status.len() - 3..] {
        b"502" | b"503" | b"504" => Err(io::Error::new(
            io::ErrorKind::ResourceBusy,
            "the proxy has no server to forward to",
        )),
        _ => Ok(()),
    }
}

/// The challenge's certificate is self-signed, so a server that answers makes this fail with `InvalidData`.
async fn request_alpn(socket: TcpStream, answer: &Answer) -> io::Result<()> {
    let mut config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth();
    config.alpn_protocols = vec![super::ALPN_PROTOCOL.to_vec()];
    let name = ServerName::try_from(answer.name.clone()).map_err(io::Error::other)?;
    let connector = TlsConnector::from(Arc::new(config));
    connector.connect(name, socket).await.map(drop)
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt as _, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    fn answer() -> Answer {
        Answer {
            name: "example.org".to_owned(),
            token: "token".to_owned(),
            text: "token.key".to_owned(),
        }
    }

    #[tokio::test]
    async fn a_proxy_without_a_server_is_asked_again() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, answer) = (listener.local_addr().unwrap(), answer());
        let proxy = async {
            for response in ["", "HTTP/1.1 503 Unavailable", "HTTP/1.1 301 Moved"] {
                let mut socket = BufReader::new(listener.accept().await.unwrap().0);
                let mut line = String::new();
                socket.read_line(&mut line).await.unwrap();
                assert_eq!(line, "GET /.well-known/acme-challenge/token HTTP/1.1\r\n");
                socket.write_all(response.as_bytes()).await.unwrap();
            }
        };
        let both = async { tokio::join!(wait_for_address(address, Proof::Http01, &answer), proxy) };
        timeout(4 * WAIT_MAX, both).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_address_is_not_waited_for() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, answer) = (listener.local_addr().unwrap(), answer());
        for proof in [Proof::Http01, Proof::TlsAlpn01] {
            let waiting = wait_for_address(address, proof, &answer);
            timeout(2 * REQUEST_TIMEOUT, waiting).await.unwrap();
        }
    }
}

//! The steps of `features` that use the listener for browsers: sessions by WebSocket and BOSH, and files.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use axum::body::{Body, to_bytes};
use axum::http::{Request, Uri};
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::harness::{Server, exchange};
use crate::load::client::{RESOURCE, localpart};
use crate::load::scram::PASSWORD;
use crate::scripts::client::{Client, Transport};

/// Logs `u0` in, reads her roster and makes her available.
pub async fn log_in(server: &Server, transport: Transport) -> Result<Client> {
    let user = localpart(0);
    let mut client = Client::log_in(transport, server, (&user, PASSWORD), RESOURCE).await?;
    let requests = "<iq type='get' id='roster'><query xmlns='jabber:iq:roster'/></iq><presence/>";
    send(&mut client, requests).await?;
    Ok(client)
}

/// Waits until the server has handled the stanzas. Any error fails.
pub async fn send(client: &mut Client, stanzas: &str) -> Result<()> {
    client.send(stanzas.as_bytes()).await?;
    client.barrier().await?;
    for stanza in client.queue.drain(..) {
        ensure!(stanza.attr("type") != Some("error"), "{stanza}");
    }
    Ok(())
}

/// Sends a request for one of the server's files, and returns the size of the response's body.
pub async fn transfer(server: &Server, method: &str, url: &str, body: Vec<u8>) -> Result<usize> {
    let url: Uri = url.parse()?;
    let request = Request::builder()
        .method(method)
        .uri(url.path_and_query().context("no path")?.as_str())
        .header("host", url.authority().context("no host")?.as_str())
        .body(Body::from(body))?;

    let tcp = TcpStream::connect((server.address, server.web_port)).await?;
    let connector = TlsConnector::from(Arc::new(server.tls_config()?));
    let name = ServerName::try_from(server.domain.clone())?;
    let response = exchange(connector.connect(name, tcp).await?, request).await?;
    let status = response.status();
    ensure!(status.is_success(), "status {status}");
    Ok(to_bytes(response.into_body(), usize::MAX).await?.len())
}

//! Tests a clean stop while idle connections are open. One that holds the stop up makes a timeout expire, which logs a warning.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;
use rustls::pki_types::ServerName;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::task::block_in_place;
use tokio_rustls::TlsConnector;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn open_connections_cause_no_warning() -> Result<()> {
    let server = Server::start(Kind::Eider, "logging.level = 'info'\n[federation]")?;
    server
        .add_accounts(&["juliet".to_owned()], PASSWORD)
        .await?;
    let server_port = server.server_port.context("no federation")?;
    let component_port = server.component_port.context("no components")?;

    // This is how `eider check` probes the port.
    drop(TcpStream::connect((server.address, component_port)).await?);

    let mut clients = Vec::new();
    for transport in [
        Transport::Starttls,
        Transport::Direct,
        Transport::WebSocket,
        Transport::Bosh,
    ] {
        let resource = format!("{transport:?}");
        clients.push(Client::log_in(transport, &server, ("juliet", PASSWORD), &resource).await?);
    }

    let mut silent = Vec::new();
    let other_ports = [server.http_port, server_port, component_port];
    for port in server.ports().into_iter().chain(other_ports) {
        silent.push(TcpStream::connect((server.address, port)).await?);
    }

    let mut browsers = Vec::new();
    let connector = TlsConnector::from(Arc::new(server.tls_config()?));
    let unfinished = "POST /bosh HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n<";
    for request in [
        unfinished,
        "",
        "GET /",
        "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
    ] {
        let socket = TcpStream::connect((server.address, server.web_port)).await?;
        let name = ServerName::try_from(server.domain.clone())?;
        let mut socket = connector.connect(name, socket).await?;
        socket.write_all(request.as_bytes()).await?;
        socket.flush().await?;
        browsers.push(socket);
    }

    let lines_before = server.log_of_run().lines().count();
    let code = block_in_place(|| server.terminate())?;
    let log = server.log_of_run();
    let is_warning = |line: &str| line.contains("WARN") || line.contains("ERROR");
    ensure!(code == Some(0) && log.contains("stopped"), "{log}");
    ensure!(!log.lines().skip(lines_before).any(is_warning), "{log}");
    ensure!(!log.contains("rejected a component"), "{log}");
    Ok(())
}

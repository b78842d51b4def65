//! Tests a clean stop, and that service managers allow it enough time. `cluster/stops.rs` stops members.

use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use eider_config::{Config, Secret};
use eider_tests::harness::{Kind, Server, repository};
use eider_tests::scripts::client::{Client, TIMEOUT, Transport};
use eider_tests::scripts::run::PASSWORD;
use rustls::pki_types::ServerName;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::task::block_in_place;
use tokio_rustls::TlsConnector;

/// A connection that holds the stop up makes a timeout expire, which logs a warning.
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

/// The unit's own timeout is 90 seconds.
#[test]
fn systemd_is_asked_to_wait_for_the_configured_time() -> Result<()> {
    let server = Server::plan(Kind::Eider, "shutdown.grace_seconds = 1000")?;
    let name = format!("eider-stop-{}", server.port);
    let systemd = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name)?)?;
    systemd.set_read_timeout(Some(4 * TIMEOUT))?;
    server.environment(vec![("NOTIFY_SOCKET", format!("@{name}"))]);

    let listening = std::thread::spawn(move || {
        let (mut buffer, mut is_stopping) = ([0; 1024], false);
        loop {
            let length = systemd.recv(&mut buffer)?;
            let text = std::str::from_utf8(&buffer[..length])?;
            is_stopping |= text.contains("STOPPING=1");
            if is_stopping && let Some(micros) = text.strip_prefix("EXTEND_TIMEOUT_USEC=") {
                return anyhow::Ok(Duration::from_micros(micros.trim().parse()?));
            }
        }
    });
    server.run()?;
    ensure!(server.terminate()? == Some(0));
    let extension = listening.join().expect("it does not panic")?;
    ensure!((900..1_020).contains(&extension.as_secs()), "{extension:?}");
    Ok(())
}

#[test]
fn the_compose_files_wait_longer_than_a_stop_can_take() -> Result<()> {
    for (directory, secret) in [("single", None), ("cluster", Some("00".repeat(32)))] {
        let mut config = Config::default();
        config.cluster.join_secret = secret.map(Secret::new);
        let file = repository().join("docker").join(directory);
        let text = std::fs::read_to_string(file.join("compose.yaml"))?;
        let (_, value) = text.split_once("stop_grace_period: ").context("no limit")?;
        let (seconds, _) = value.split_once('s').context("no seconds")?;

        let (limit, needed) = (
            Duration::from_secs(seconds.parse()?),
            config.stop_time_limit(),
        );
        ensure!(limit > needed, "{directory}: {limit:?} for {needed:?}");
    }
    Ok(())
}

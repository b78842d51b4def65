//! Real HTTP proxies in front of the server, configured by the examples in the manual.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eider_tests::harness::postgres::free_port;
use eider_tests::harness::{Kind, ProxyPorts, ReverseProxy, Server};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::pages;

const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The file into which the site that the proxy already serves is logged.
const LOG: &str = "site.log";

#[tokio::test]
async fn nginx() -> Result<()> {
    let (server, _, nginx) = start(|ports, certificate, log| {
        let block = ReverseProxy::block_from_manual(Ipv4Addr::LOCALHOST, ports.web)?;
        let site = format!("access_log {0};\nerror_log {0};\n{block}", log.display());
        ReverseProxy::nginx(Ipv4Addr::LOCALHOST, ports.https, certificate, &site)
    })?;
    web_clients_chat(&server).await?;
    links_are_not_logged(&server, nginx).await
}

#[tokio::test]
async fn caddy() -> Result<()> {
    let (server, ports, caddy) = start(ReverseProxy::caddy)?;
    challenges_are_forwarded(ports).await?;
    web_clients_chat(&server).await?;
    links_are_not_logged(&server, caddy).await
}

#[tokio::test]
async fn traefik() -> Result<()> {
    let (server, ports, traefik) = start(ReverseProxy::traefik)?;
    challenges_are_forwarded(ports).await?;
    web_clients_chat(&server).await?;
    links_are_not_logged(&server, traefik).await
}

/// A link's token is not logged, also while Eider is down.
async fn links_are_not_logged(server: &Server, proxy: ReverseProxy) -> Result<()> {
    let link = pages::link(server, &["invite"])?;
    let host = "Host: localhost\r\n";
    let page = pages::get(server, &link, host).await?;
    assert_eq!(page.between(" ", ' ')?, "200");
    server.terminate()?;
    let page = pages::get(server, &link, host).await?;
    assert_eq!(page.between(" ", ' ')?, "502");
    pages::get(server, "/website", host).await?;

    drop(proxy);
    let log = std::fs::read_to_string(server.directory.join(LOG))?;
    ensure!(log.contains("/website") && !log.contains(&link), "{log}");
    Ok(())
}

/// Starts a server and a proxy. The server's web clients then connect to the proxy.
fn start(
    proxy: impl FnOnce(ProxyPorts, &Path, &Path) -> Result<ReverseProxy>,
) -> Result<(Server, ProxyPorts, ReverseProxy)> {
    let (web, plain) = (free_port()?, free_port()?);
    let config = format!(
        "[[listeners.web]]\naddress = '127.0.0.1'\nport = {web}\ntls = 'none'\n\
         http_proxy_networks = ['127.0.0.1']\nhttp_proxy_header = 'X-Forwarded-For'\n\
         [listeners.plain]\nenabled = true\naddress = '127.0.0.1'\nport = {plain}"
    );
    let mut server = Server::start(Kind::Eider, &config)?;
    let ports = ProxyPorts {
        http: free_port()?,
        https: free_port()?,
        web,
        plain,
    };
    let certificate = server.directory.join("data/local-authority/localhost.pem");
    let front = proxy(ports, &certificate, &server.directory.join(LOG))?;
    server.web_port = ports.https;
    Ok((server, ports, front))
}

/// The status code and body of the answer to a request for an unknown ACME challenge.
async fn challenge(port: u16, host: &str) -> Result<(String, String)> {
    let mut tcp = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    let request = format!("GET /.well-known/acme-challenge/token HTTP/1.0\r\nHost: {host}\r\n\r\n");
    tcp.write_all(request.as_bytes()).await?;
    let mut answer = String::new();
    tcp.read_to_string(&mut answer).await?;
    let status = answer.split(' ').nth(1).unwrap_or_default();
    let (_, body) = answer.split_once("\r\n\r\n").unwrap_or_default();
    Ok((status.to_owned(), body.to_owned()))
}

/// Waits until the proxy gives Eider's own answer to a challenge, for each name in the certificate.
async fn challenges_are_forwarded(ports: ProxyPorts) -> Result<()> {
    let began = Instant::now();
    for host in ["localhost", "conference.localhost", "pubsub.localhost"] {
        let direct = challenge(ports.plain, host).await?;
        while challenge(ports.http, host).await? != direct {
            ensure!(began.elapsed() < START_TIMEOUT, "{host} is not forwarded");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
    Ok(())
}

/// The proxy must not hold anything back until more arrives, in either direction.
async fn web_clients_chat(server: &Server) -> Result<()> {
    server
        .add_accounts(&["juliet".to_owned()], PASSWORD)
        .await?;
    let juliet = ("juliet", PASSWORD);
    let mut socket = Client::log_in(Transport::WebSocket, server, juliet, "socket").await?;
    let mut requests = Client::log_in(Transport::Bosh, server, juliet, "requests").await?;
    chat(&mut socket, &mut requests).await?;
    chat(&mut requests, &mut socket).await
}

async fn chat(from: &mut Client, to: &mut Client) -> Result<()> {
    let message = format!(
        "<message to='{}' id='m'><body>hello</body></message>",
        to.jid
    );
    from.send(message.as_bytes()).await?;
    to.until(|node| node.attr("id") == Some("m")).await?;
    Ok(())
}

//! Access rules that apply to one kind of listener, also behind a trusted proxy.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Cluster, Kind, PROXY, Server};
use eider_tests::scripts::client::{Client, TIMEOUT, Transport};
use eider_tests::scripts::run::PASSWORD;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

use crate::commands::{logged, refused, run};
use crate::device_passwords::ends;
use crate::file_proxy::User;
use crate::web::web_reply;

const CONFIG: &str = "federation.enabled = true\nfile_proxy.enabled = true";
const OFFICE_ONLY: &str = "
    [[access.rules]]
    actions = ['connect']
    listeners = ['c2s']
    networks = ['192.0.2.0/24']
    [[access.rules]]
    actions = ['connect']
    listeners = ['c2s']
    allow = false
";
const PAGE: &str = "GET /.well-known/host-meta HTTP/1.0\r\nHost: localhost\r\n";
/// A BOSH request without a body. It gets an error of BOSH, with the status 200.
const BOSH: &str = "POST /bosh HTTP/1.0\r\nContent-Length: 0\r\n";
const WEBSOCKET: &str = "GET /ws HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
    Sec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: xmpp\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n";

fn stream_header(namespace: &str) -> String {
    let streams = "http://etherx.jabber.org/streams";
    format!(
        "<stream:stream to='localhost' version='1.0' xmlns='{namespace}' xmlns:stream='{streams}'>"
    )
}

/// Whether the server responds, instead of closing the connection.
async fn responds(mut socket: TcpStream, sent: &[u8]) -> Result<bool> {
    let exchange = async {
        socket.write_all(sent).await?;
        socket.read_u8().await
    };
    Ok(timeout(TIMEOUT, exchange).await?.is_ok())
}

/// Whether an HTTP request succeeds. `request` lacks the empty line that ends it.
async fn is_served(server: &Server, request: &str) -> bool {
    let reply = web_reply(server, &[], &format!("{request}\r\n"), "\r\n").await;
    reply.is_ok_and(|reply| matches!(reply.get(9..12), Some("200" | "101")))
}

/// Tries each way of connecting, and returns those that are refused.
async fn refused_ways(server: &Server, file_proxy: SocketAddr) -> Result<Vec<&'static str>> {
    let mut ways = Vec::new();
    for (way, port, namespace) in [
        ("client", Some(server.port), "jabber:client"),
        ("server", server.server_port, "jabber:server"),
        (
            "component",
            server.component_port,
            "jabber:component:accept",
        ),
    ] {
        let socket = TcpStream::connect((server.address, port.context("no port")?)).await?;
        let header = stream_header(namespace);
        ways.push((way, responds(socket, header.as_bytes()).await?));
    }
    for (way, request) in [("page", PAGE), ("bosh", BOSH), ("websocket", WEBSOCKET)] {
        ways.push((way, is_served(server, request).await));
    }
    let header = stream_header("jabber:client");
    let direct = web_reply(server, &["xmpp-client"], &header, "<mechanism>").await;
    ways.push((
        "direct",
        direct.is_ok_and(|reply| reply.contains("<mechanism>")),
    ));
    let socket = TcpStream::connect(file_proxy).await?;
    ways.push(("socks", responds(socket, &[5, 1, 0]).await?));
    ways.retain(|(_, is_open)| !is_open);
    Ok(ways.into_iter().map(|(way, _)| way).collect())
}

async fn configure(servers: &[&Server], config: &str) -> Result<()> {
    for server in servers {
        server.change_config(config)?;
        run(server, "reload", "").await?;
    }
    Ok(())
}

/// In a cluster, all but one of the members forward the streams to the account's home.
async fn a_reload_closes_web_sessions(servers: &[&Server]) -> Result<()> {
    let anna = ("anna", PASSWORD);
    let mut native = Client::log_in(Transport::Starttls, servers[0], anna, "native").await?;
    let mut browsers = Vec::new();
    for (number, server) in servers.iter().enumerate() {
        let resource = format!("browser{number}");
        browsers.push(Client::log_in(Transport::WebSocket, server, anna, &resource).await?);
    }

    let rule = "[[access.rules]]\nactions = ['connect']\nlisteners = ['web']\nallow = false";
    configure(servers, rule).await?;
    for browser in &mut browsers {
        ensure!(ends(browser).await? == "not-authorized");
    }
    native.barrier().await
}

async fn each_kind_alone(servers: &[&Server]) -> Result<()> {
    servers[0]
        .add_accounts(&["anna".to_owned()], PASSWORD)
        .await?;
    let file_proxy = User::log_in(servers[0], "anna").await?.proxy;
    for (kind, expected) in [
        ("c2s", "client bosh websocket direct"),
        ("s2s", "server"),
        ("component", "component"),
        ("web", "page bosh websocket direct"),
        ("file-proxy", "socks"),
    ] {
        let rule = format!(
            "[[access.rules]]\nactions = ['connect']\nlisteners = ['{kind}']\nallow = false"
        );
        configure(servers, &rule).await?;
        for server in servers {
            let ways = refused_ways(server, file_proxy).await?.join(" ");
            ensure!(ways == expected, "{kind}: {ways}");
            // In a cluster, the file transfer proxy is that of the account's home.
            if kind != "file-proxy" || server.address == file_proxy.ip() {
                logged(server, &format!("access.rules.0 denies {kind} "), 1).await?;
            }
        }
    }
    a_reload_closes_web_sessions(servers).await
}

async fn behind_proxies(server: &Server) -> Result<()> {
    let (address, port) = (server.address, server.web_port);
    let web = format!(
        "[[listeners.web]]\naddress = '{address}'\nport = {port}\nconnections_per_second_per_address = 0\n\
         http_proxy_networks = ['127.0.0.0/8']\n"
    );
    configure(&[server], &format!("{web}{OFFICE_ONLY}")).await?;
    for (client, is_in_office) in [("192.0.2.7", true), ("198.51.100.7", false)] {
        let socket = TcpSocket::new_v4()?;
        socket.bind((PROXY, 0).into())?;
        let socket = socket.connect((address, server.port).into()).await?;
        let header = stream_header("jabber:client");
        let sent = format!("PROXY TCP4 {client} {address} 4711 5222\r\n{header}");
        ensure!(
            responds(socket, sent.as_bytes()).await? == is_in_office,
            "{client}"
        );
        for (request, expected) in [
            (PAGE, true),
            (BOSH, is_in_office),
            (WEBSOCKET, is_in_office),
        ] {
            let request = format!("{request}X-Forwarded-For: {client}\r\n");
            ensure!(is_served(server, &request).await == expected, "{request}");
        }
    }
    logged(server, "access.rules.1 denies c2s ", 3).await?;
    logged(server, "198.51.100.7:4711", 1).await?;

    // XMPP with direct TLS has no header that names a client, so the rules apply to the proxy's own address.
    let rule = "[[access.rules]]\nactions = ['connect']\nlisteners = ['web']\nallow = false";
    configure(&[server], &format!("{web}{rule}")).await?;
    let header = stream_header("jabber:client");
    let direct = web_reply(server, &["xmpp-client"], &header, "<mechanism>").await;
    ensure!(!direct.is_ok_and(|reply| reply.contains("<mechanism>")));
    configure(&[server], &format!("{web}{OFFICE_ONLY}")).await
}

#[tokio::test]
async fn a_rule_closes_one_kind_on_one_server() -> Result<()> {
    let server = Server::start(Kind::Eider, CONFIG)?;
    each_kind_alone(&[&server]).await?;
    behind_proxies(&server).await?;

    // The rules deny the check's own connections, which is no fault of the two client listeners.
    let findings = server.json_rows(&["check", "--no-dns"])?;
    let ids = findings.iter().filter_map(|finding| finding["id"].as_str());
    let ids: Vec<&str> = ids.filter(|id| id.starts_with("listener-")).collect();
    ensure!(ids == ["listener-not-checked"; 2], "{findings:?}");

    server.change_config("[[access.rules]]\nactions = ['login']\nlisteners = ['c2s']")?;
    refused(&server, "reload", "access.rules.0.listeners").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rule_closes_one_kind_on_three_members() -> Result<()> {
    let cluster = Cluster::start(3, CONFIG)?;
    let members: Vec<&Server> = cluster.members.iter().map(|member| &**member).collect();
    each_kind_alone(&members).await?;
    behind_proxies(members[2]).await
}

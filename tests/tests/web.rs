//! Tests the web listener: protocol detection, client addresses behind a proxy, SCRAM options for browsers, and BOSH requests
//! that are repeated, out of order or sent to another member.
//!
//! In BOSH (XEP-0124), each HTTP request has a `<body/>` with the session's id, `sid`, and a consecutive request number, `rid`.
//! Several tests send `<auth/>` with the unknown mechanism `NONE`, because that gets a recognisable answer without an account.

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use eider_tests::harness::postgres::free_port;
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::{Client, SASL, Transport};
use eider_tests::scripts::run::PASSWORD;
use rustls::pki_types::ServerName;
use std::sync::Arc;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

const BODY: &str = "<body xmlns='http://jabber.org/protocol/httpbind'";

/// Sends text to the web listener over TLS, offering the protocols in `alpn`. Reads the reply until it contains `until` or, if
/// that is empty, until the connection closes.
pub async fn web_reply(server: &Server, alpn: &[&str], sent: &str, until: &str) -> Result<String> {
    let tcp = TcpStream::connect((server.address, server.web_port)).await?;
    let mut config = server.tls_config()?;
    config.alpn_protocols = alpn.iter().map(|name| name.as_bytes().to_vec()).collect();
    let name = ServerName::try_from(server.domain.clone())?;
    let connector = TlsConnector::from(Arc::new(config));
    let mut tls = connector.connect(name, tcp).await?;
    tls.write_all(sent.as_bytes()).await?;
    let (mut answer, mut chunk) = (Vec::new(), [0; 4096]);
    loop {
        let read = tls.read(&mut chunk).await?;
        answer.extend_from_slice(&chunk[..read]);
        let text = String::from_utf8_lossy(&answer);
        if read == 0 || (!until.is_empty() && text.contains(until)) {
            return Ok(text.into_owned());
        }
    }
}

/// Sends a BOSH request, and returns the response body. `rest` continues the open start tag of `<body`.
async fn bosh_request(server: &Server, rest: &str) -> Result<String> {
    let body = format!("{BODY}{rest}");
    let request = format!(
        "POST /bosh HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let answer = web_reply(server, &[], &request, "").await?;
    let (_, body) = answer.split_once("\r\n\r\n").context("no answer")?;
    Ok(body.to_owned())
}

/// Creates a BOSH session with the `rid` 10, and returns its `sid`.
async fn open_session(server: &Server) -> Result<String> {
    let attributes =
        " rid='10' to='localhost' wait='5' hold='1' xmlns:x='urn:xmpp:xbosh' x:version='1.0'/>";
    let answer = bosh_request(server, attributes).await?;
    ensure!(answer.contains("<mechanism>"), "{answer}");
    let (_, sid) = answer.split_once(" sid='").context("no name")?;
    Ok(sid.split('\'').next().unwrap_or_default().to_owned())
}

/// The web port serves both XMPP with direct TLS and HTTP/1.1, whether or not ALPN names the protocol. It refuses a client that
/// offers only HTTP/2.
#[tokio::test]
async fn one_port_sorts_what_connects() -> Result<()> {
    let server = Server::start(Kind::Eider, "[web.headers]\nX-Test = 'set'")?;
    let header = "<stream:stream to='localhost' version='1.0' xmlns='jabber:client' \
        xmlns:stream='http://etherx.jabber.org/streams'>";
    for alpn in [&[][..], &["xmpp-client"]] {
        let reply = web_reply(&server, alpn, header, "</stream:features>").await?;
        assert!(
            reply.contains("<mechanism>") && !reply.contains("starttls"),
            "{reply}"
        );
    }
    let request =
        "GET /.well-known/host-meta HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    for alpn in [&[][..], &["h2", "http/1.1"]] {
        let reply = web_reply(&server, alpn, request, "").await?;
        let link = format!("href='wss://localhost:{}/ws'", server.web_port);
        assert!(reply.contains(&link), "{reply}");
        assert!(
            reply.contains("access-control-allow-origin: *") && reply.contains("x-test: set"),
            "{reply}"
        );
    }
    assert!(web_reply(&server, &["h2"], request, "").await.is_err());
    Ok(())
}

#[tokio::test]
async fn the_paths_of_other_servers_work_too() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let body = format!("{BODY} sid='nobody' rid='1'/>");
    let length = body.len();
    let bosh = format!("POST /http-bind HTTP/1.0\r\nContent-Length: {length}\r\n\r\n{body}");
    let reply = web_reply(&server, &[], &bosh, "").await?;
    assert!(reply.contains("condition='item-not-found'"), "{reply}");
    let upgrade = "GET /xmpp-websocket HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
        Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: xmpp\r\n\r\n";
    let reply = web_reply(&server, &[], upgrade, "\r\n\r\n").await?;
    assert!(reply.starts_with("HTTP/1.1 101"), "{reply}");
    Ok(())
}

#[tokio::test]
async fn the_public_name_is_in_urls_and_has_a_certificate() -> Result<()> {
    let mut server = Server::start(Kind::Eider, "public_name = 'xmpp.eider.example'")?;
    "xmpp.eider.example".clone_into(&mut server.domain);
    let link = format!("wss://xmpp.eider.example:{}/ws", server.web_port);
    for name in ["localhost", "xmpp.eider.example"] {
        let request = format!("GET /.well-known/host-meta HTTP/1.0\r\nHost: {name}\r\n\r\n");
        let reply = web_reply(&server, &[], &request, "").await?;
        assert!(reply.contains(&link), "{reply}");
    }
    Ok(())
}

/// The test plays a trusted reverse proxy. An access rule denies 198.51.100.0/24, so the HTTP status shows which address the
/// server takes for the client's.
#[tokio::test]
async fn a_proxy_tells_whose_request_it_is() -> Result<()> {
    let port = free_port()?;
    let listener = |networks: &str| {
        format!(
            "[[listeners.web]]\naddress = '127.0.0.1'\nport = {port}\ntls = 'none'\nhttp_proxy_networks = [{networks}]\n\
             [[access.rules]]\nactions = ['connect']\nallow = false\nnetworks = ['198.51.100.0/24']\n"
        )
    };
    let server = Server::start(Kind::Eider, &listener("'127.0.0.0/8'"))?;
    let status = async |header: &str| -> Result<String> {
        let mut proxy = TcpStream::connect(("127.0.0.1", port)).await?;
        let path = "/.well-known/host-meta";
        let request = format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n{header}\r\n\r\n");
        proxy.write_all(request.as_bytes()).await?;
        let mut answer = String::new();
        proxy.read_to_string(&mut answer).await?;
        Ok(answer.get(9..12).unwrap_or_default().to_owned())
    };
    // Each proxy appends the address that it sees, and a client can forge the earlier entries. So the last address counts, apart
    // from those of trusted proxies such as 127.0.0.3.
    assert_eq!(
        status("X-Forwarded-For: 198.51.100.7, 192.0.2.7").await?,
        "200"
    );
    assert_eq!(
        status("X-Forwarded-For: 192.0.2.7, 198.51.100.7").await?,
        "403"
    );
    assert_eq!(
        status("Forwarded: for=198.51.100.7, for=127.0.0.3").await?,
        "403"
    );
    // If both headers are present, `X-Forwarded-For` counts unless `http_proxy_header` names the other. A client can forge the
    // one that its proxy does not set, so `eider check` warns while that option is unset.
    let forged = "X-Forwarded-For: 198.51.100.7\r\nForwarded: for=192.0.2.7";
    assert_eq!(status(forged).await?, "403");
    let warns = || -> Result<bool> {
        let findings = server.json_rows(&["check", "--no-dns"])?;
        Ok(findings.iter().any(|one| one["id"] == "proxy-header-unset"))
    };
    assert!(warns()?);
    let named = "tls = 'none'\nhttp_proxy_header = 'Forwarded'";
    server.change_config(&listener("'127.0.0.0/8'").replace("tls = 'none'", named))?;
    server.command(&["reload".to_owned()], "").await?;
    assert_eq!(status(forged).await?, "200");
    assert!(!warns()?);
    // A listener without TLS serves only trusted proxies.
    server.change_config(&listener(""))?;
    server.command(&["reload".to_owned()], "").await?;
    assert_eq!(
        status("X-Forwarded-For: 192.0.2.7").await?,
        "403",
        "it is no proxy of ours any more"
    );
    Ok(())
}

#[tokio::test]
async fn requests_come_twice_and_out_of_order() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let sid = open_session(&server).await?;
    let auth = "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='NONE'/></body>";
    let early = format!(" sid='{sid}' rid='12'>{auth}");
    let (early, first) = tokio::join!(bosh_request(&server, &early), async {
        // The other request is in flight. The responses must be in order, whichever arrives first.
        bosh_request(&server, &format!(" sid='{sid}' rid='11'/>")).await
    });
    let (early, first) = (early?, first?);
    assert!(
        [&early, &first]
            .iter()
            .any(|answer| answer.contains("<invalid-mechanism/>")),
        "{first}{early}"
    );
    // A repeated request gets the same response again. A `rid` that is too far ahead is an error, as is an unknown `sid`.
    for (number, answer) in [(11, &first), (12, &early)] {
        let again = bosh_request(&server, &format!(" sid='{sid}' rid='{number}'/>")).await?;
        assert_eq!(&again, answer);
    }
    let too_far = bosh_request(&server, &format!(" sid='{sid}' rid='99'/>")).await?;
    assert!(too_far.contains("condition='item-not-found'"), "{too_far}");
    let unknown = bosh_request(&server, " sid='nobody' rid='1'/>").await?;
    assert!(unknown.contains("condition='item-not-found'"), "{unknown}");
    Ok(())
}

#[tokio::test]
async fn a_request_finds_its_session_at_another_member() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    let sid = open_session(&cluster.members[0]).await?;
    let auth = "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='NONE'/></body>";
    let answer = bosh_request(
        &cluster.members[1],
        &format!(" sid='{sid}' rid='11'>{auth}"),
    )
    .await?;
    assert!(answer.contains("<invalid-mechanism/>"), "{answer}");
    Ok(())
}

/// A BOSH session counts towards the connection limit of the listener that created it, even between its requests. The limit 0
/// means none.
#[tokio::test]
async fn a_session_counts_where_its_client_comes_in() -> Result<()> {
    let (narrow, wide) = (free_port()?, free_port()?);
    let listener = |port, most| {
        format!(
            "[[listeners.web]]\naddress = '127.0.0.1'\nport = {port}\nmax_connections_per_address = {most}\n"
        )
    };
    let config = listener(narrow, 2) + &listener(wide, 0);
    let mut server = Server::start(Kind::Eider, &config)?;
    server.web_port = wide;
    for _ in 0..3 {
        open_session(&server).await?;
    }
    server.web_port = narrow;
    open_session(&server).await?;
    open_session(&server).await?;
    let refused = open_session(&server).await.err().context("a third one")?;
    ensure!(
        refused.to_string().contains("policy-violation"),
        "{refused}"
    );
    Ok(())
}

#[tokio::test]
async fn a_connection_over_a_limit_is_logged() -> Result<()> {
    let port = free_port()?;
    let config = format!(
        "[[listeners.web]]\naddress = '127.0.0.1'\nport = {port}\nmax_connections_per_address = 1\n"
    );
    let server = Server::start(Kind::Eider, &config)?;
    let _first = TcpStream::connect(("127.0.0.1", port)).await?;
    let _second = TcpStream::connect(("127.0.0.1", port)).await?;

    crate::waiting::until("the limit is logged", async || {
        let log = std::fs::read_to_string(server.log_file())?;
        Ok(log.contains("the limit max_connections_per_address was exceeded"))
    })
    .await
}

/// Starts SCRAM, and names the protections that the server offers. "binding" is channel binding, which the `-PLUS` mechanisms
/// have. "hash" is the downgrade protection of XEP-0474: a hash of the offered mechanisms, in the challenge's attribute `h`.
async fn scram_protections(server: &Server, transport: Transport) -> Result<Vec<&'static str>> {
    let mut client = Client::connect_by(transport, server, "anna").await?;
    client.open().await?;
    let features = client.features.as_ref().context("no features")?.to_string();
    let first = BASE64.encode("n,,n=anna,r=abc");
    let auth = format!("<auth xmlns='{SASL}' mechanism='SCRAM-SHA-256'>{first}</auth>");
    client.send(auth.as_bytes()).await?;
    let challenge = client.until(|node| node.is("challenge", SASL)).await?;
    let challenge = String::from_utf8(BASE64.decode(challenge.text())?)?;
    let binding = features.contains("-PLUS").then_some("binding");
    let hash = challenge.contains(",h=").then_some("hash");
    Ok(binding.into_iter().chain(hash).collect())
}

#[tokio::test]
async fn scram_options_for_browsers_do_not_affect_other_clients() -> Result<()> {
    let mut server = Server::start(Kind::Eider, "")?;
    // Native clients can use the web port too.
    server.direct_port = server.web_port;
    let offered = async |transport| scram_protections(&server, transport).await;
    assert_eq!(offered(Transport::WebSocket).await?, ["hash"]);
    assert_eq!(offered(Transport::Bosh).await?, ["hash"]);
    assert_eq!(offered(Transport::Direct).await?, ["binding", "hash"]);

    let config = "[login]\nwebsocket_channel_binding = true\nweb_downgrade_protection = false";
    let server = Server::start(Kind::Eider, config)?;
    let offered = async |transport| scram_protections(&server, transport).await;
    assert_eq!(offered(Transport::WebSocket).await?, ["binding"]);
    assert!(offered(Transport::Bosh).await?.is_empty());
    assert_eq!(offered(Transport::Direct).await?, ["binding", "hash"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_without_a_known_tls_version_is_listed_as_https() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let _page = Client::log_in(Transport::Bosh, &server, ("anna", PASSWORD), "page").await?;
    let listed = server
        .command(&["user", "show", "anna@localhost"].map(str::to_owned), "")
        .await?;
    ensure!(listed.contains("HTTPS"), "{listed}");
    Ok(())
}

//! Tests of TLS resumption (RFC 8446 §2.2, RFC 5246 §7.3) and its effect on channel binding.

use std::sync::Arc;

use aws_lc_rs::digest;
use rustls::client::{Resumption, Tls12Resumption};
use rustls::pki_types::ServerName;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, HandshakeKind};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::client::{Client, HEADER, PASSWORD, Server};

/// A stream up to the features before login, over a handshake of this kind.
pub async fn open(
    server: &Server,
    settings: &Arc<ClientConfig>,
    kind: HandshakeKind,
) -> (Client<TlsStream<TcpStream>>, String) {
    let socket = TcpStream::connect(server.direct).await.expect("connects");
    let name = ServerName::try_from("localhost").expect("a name");
    let connector = TlsConnector::from(settings.clone());
    let stream = connector.connect(name, socket).await.expect("handshake");
    assert_eq!(stream.get_ref().1.handshake_kind(), Some(kind));
    let mut client = Client::new(stream);
    client.send(HEADER).await;
    let features = client.until("</stream:features>").await;
    (client, features)
}

#[tokio::test]
async fn a_connection_is_resumed_only_with_its_own_certificate() {
    let server = Server::start(|_| {}).await;
    let by_id = Resumption::in_memory_sessions(8).tls12_resumption(Tls12Resumption::SessionIdOnly);
    let by_ticket = || Resumption::in_memory_sessions(8);
    for (what, version, resumption) in [
        ("TLS 1.3", &TLS13, by_ticket()),
        ("TLS 1.2 by ticket", &TLS12, by_ticket()),
        ("TLS 1.2 by session", &TLS12, by_id),
    ] {
        let mut settings = server.trusting(&[version], None);
        settings.resumption = resumption;
        let settings = Arc::new(settings);
        open(&server, &settings, HandshakeKind::Full).await;
        open(&server, &settings, HandshakeKind::Resumed).await;
        // Reloading the same certificate keeps TLS sessions resumable. With `true`, the server gets a new certificate.
        server.reload(false);
        open(&server, &settings, HandshakeKind::Resumed).await;
        server.reload(true);
        for kind in [HandshakeKind::Full, HandshakeKind::Resumed] {
            let (mut client, features) = open(&server, &settings, kind).await;
            if version.version != rustls::ProtocolVersion::TLSv1_3 {
                assert!(!features.contains("-PLUS"), "{what}: {features}");
                continue;
            }
            let shown = client.stream.get_ref().1.peer_certificates();
            let seen = digest::digest(&digest::SHA256, &shown.expect("a certificate")[0]);
            let binding = Some(("tls-server-end-point", seen.as_ref()));
            let reply = client.scram("juliet", PASSWORD, binding).await;
            assert!(reply.starts_with("<success"), "{what}: {reply}");
        }
    }
}

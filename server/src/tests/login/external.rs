//! SASL EXTERNAL with client certificates (XEP-0178)

use std::sync::Arc;

use eider_base::clock;
use eider_config::Config;
use eider_core::account::changes::{Account, AccountChanges, Change};
use rcgen::{
    BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    OtherNameValue, SanType, date_time_ymd,
};
use rustls::HandshakeKind;
use rustls::client::{Resumption, Tls12Resumption};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::version::{TLS12, TLS13};
use tokio::net::TcpStream;

use super::client::{Client, HEADER, Identity, PASSWORD, Server, credentials};

/// A CA for client certificates.
struct Authority {
    pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Self {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::new(Vec::new()).expect("params");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let pem = params.self_signed(&key).expect("signed").pem();
        Authority {
            pem,
            issuer: Issuer::new(params, key),
        }
    }

    /// A certificate that states these addresses.
    fn issue(&self, addresses: &[&str]) -> Identity {
        self.issue_until(addresses, 4096)
    }

    /// The same, valid until the end of a year.
    fn issue_until(&self, addresses: &[&str], year: i32) -> Identity {
        self.issue_with(addresses, |params| {
            params.not_after = date_time_ymd(year, 12, 31);
        })
    }

    fn issue_with(
        &self,
        addresses: &[&str],
        change: impl FnOnce(&mut CertificateParams),
    ) -> Identity {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::new(Vec::new()).expect("params");
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        change(&mut params);
        for address in addresses {
            let value = OtherNameValue::Utf8String((*address).to_owned());
            let oid = vec![1, 3, 6, 1, 5, 5, 7, 8, 5];
            params
                .subject_alt_names
                .push(SanType::OtherName((oid, value)));
        }
        let certificate = params.signed_by(&key, &self.issuer).expect("signed");
        let key = PrivateKeyDer::try_from(key.serialize_der()).expect("PKCS #8");
        (certificate.der().clone(), key)
    }

    /// Makes a server trust it for the host `localhost`.
    fn trust(&self, config: &mut Config) {
        let file = config.data_directory.join("clients.pem");
        std::fs::write(&file, &self.pem).expect("written");
        config.tls.client_ca_file = Some(file);
        config.hosts[0].external = true;
    }
}

/// Marks a certificate as X.509 version 1, which OpenSSL long created by default.
fn version_1(certificate: &[u8]) -> CertificateDer<'static> {
    let version_3 = [0xa0, 0x03, 0x02, 0x01, 0x02];
    let mut der = certificate.to_vec();
    let at = der.windows(5).position(|bytes| bytes == version_3);
    der[at.expect("a version") + 4] = 0;
    der.into()
}

type TlsClient = Client<tokio_rustls::client::TlsStream<TcpStream>>;

/// A stream up to the features before login.
async fn open(server: &Server, identity: Option<Identity>) -> (TlsClient, String) {
    let socket = TcpStream::connect(server.direct).await.expect("connects");
    let mut client = server.tls_as(socket, identity).await.expect("handshake");
    client.send(HEADER).await;
    let features = client.until("</stream:features>").await;
    (client, features)
}

#[tokio::test]
async fn a_certificate_that_names_the_account_logs_in() {
    let authority = Authority::new();
    let mut server = Server::start(|config| authority.trust(config)).await;
    let romeo_too = [
        "juliet@localhost",
        "romeo@localhost",
        "juliet@other.example",
    ];
    for (stated, authzid, answer) in [
        (&["juliet@localhost"][..], "", "<success"),
        (&["juliet@localhost"], "juliet@localhost", "<success"),
        (
            &["juliet@localhost"],
            "romeo@localhost",
            "<invalid-authzid/>",
        ),
        (&["juliet@localhost"], "not a jid @", "<invalid-authzid/>"),
        (&romeo_too, "", "<invalid-authzid/>"),
        (&romeo_too, "juliet@localhost", "<success"),
        (&romeo_too, "juliet@other.example", "<invalid-authzid/>"),
        (&["nobody@localhost"], "", "<not-authorized/>"),
    ] {
        let (mut client, features) = open(&server, Some(authority.issue(stated))).await;
        assert!(
            features.contains("<mechanism>EXTERNAL</mechanism>"),
            "{features}"
        );
        let reply = match authzid {
            "" => client.auth_raw("EXTERNAL", "=").await,
            authzid => client.auth("EXTERNAL", authzid).await,
        };
        assert!(reply.contains(answer), "{stated:?} {authzid}: {reply}");
        if answer == "<success" {
            client.send(HEADER).await;
            client.until("</stream:features>").await;
            let login = server.logins.recv().await.expect("a login");
            assert_eq!(login.identity.account.as_str(), "juliet@localhost");
        }
    }
}

#[tokio::test]
async fn a_removed_accounts_certificate_does_not_open_the_next_one_of_that_name() {
    let authority = Authority::new();
    let server = Server::start(|config| authority.trust(config)).await;
    let (storage, config) = (&server.parts.storage, server.parts.config.borrow().clone());
    let changes = AccountChanges::without_running_server(storage.clone(), config.clone());
    let account = Account {
        localpart: "juliet".to_owned(),
        host: "localhost".to_owned(),
    };
    let removed = changes.change(config, account, Change::Remove, None).await;
    removed.expect("removed");

    // The new certificate is older than the new account.
    let new = authority.issue_with(&["juliet@localhost"], |params| {
        params.not_before = clock::now().into();
    });
    let keys = credentials(PASSWORD);
    let created = storage.account_create("localhost", "juliet", &keys, clock::timestamp(), &[]);
    created.await.expect("a new account");

    let old = authority.issue(&["juliet@localhost"]);
    for (identity, answer) in [(old, "<not-authorized/>"), (new, "<success")] {
        let (mut client, _) = open(&server, Some(identity)).await;
        let reply = client.auth_raw("EXTERNAL", "=").await;
        assert!(reply.contains(answer), "{reply}");
    }
}

#[tokio::test]
async fn without_a_certificate_for_the_host_it_is_not_offered() {
    let authority = Authority::new();
    let server = Server::start(|config| authority.trust(config)).await;
    for identity in [None, Some(authority.issue(&["juliet@other.example"]))] {
        let (mut client, features) = open(&server, identity).await;
        assert!(!features.contains("EXTERNAL"), "{features}");
        let reply = client.auth_raw("EXTERNAL", "=").await;
        assert!(reply.contains("<invalid-mechanism/>"), "{reply}");
    }
}

/// An invalid client certificate is ignored, and the client can log in with a password.
#[tokio::test]
async fn an_untrusted_certificate_still_allows_a_password_login() {
    let authority = Authority::new();
    let server = Server::start(|config| authority.trust(config)).await;
    let mut unreadable = authority.issue(&["juliet@localhost"]);
    unreadable.0 = version_1(&unreadable.0);
    for (what, identity) in [
        (
            "expired",
            authority.issue_until(&["juliet@localhost"], 2020),
        ),
        ("foreign", Authority::new().issue(&["juliet@localhost"])),
        ("of an old version", unreadable),
    ] {
        let (mut client, features) = open(&server, Some(identity)).await;
        assert!(!features.contains("EXTERNAL"), "{what}: {features}");
        let reply = client.auth_raw("EXTERNAL", "=").await;
        assert!(reply.contains("<invalid-mechanism/>"), "{what}: {reply}");
        let reply = client.scram("juliet", PASSWORD, None).await;
        assert!(reply.starts_with("<success"), "{what}: {reply}");
    }
}

/// A resumed TLS session has the client certificate of its first handshake.
#[tokio::test]
async fn a_resumed_connection_has_its_certificate_still() {
    let authority = Authority::new();
    let server = Server::start(|config| authority.trust(config)).await;
    let identity = authority.issue(&["juliet@localhost"]);
    let settings = Arc::new(server.trusting(rustls::ALL_VERSIONS, Some(identity)));
    for kind in [HandshakeKind::Full, HandshakeKind::Resumed] {
        let (mut client, features) = super::resumption::open(&server, &settings, kind).await;
        assert!(features.contains("EXTERNAL"), "{kind:?}: {features}");
        let reply = client.auth_raw("EXTERNAL", "=").await;
        assert!(reply.starts_with("<success"), "{kind:?}: {reply}");
    }
}

/// Certificates of any length must not fill the server's memory.
#[tokio::test]
async fn a_connection_with_long_certificates_is_not_resumed() {
    let authority = Authority::new();
    let server = Server::start(|config| authority.trust(config)).await;
    let identity = authority.issue(&["juliet@localhost"; 200]);
    let by_id = Resumption::in_memory_sessions(8).tls12_resumption(Tls12Resumption::SessionIdOnly);
    for (version, resumption) in [(&TLS13, Resumption::in_memory_sessions(8)), (&TLS12, by_id)] {
        let identity = (identity.0.clone(), identity.1.clone_key());
        let mut settings = server.trusting(&[version], Some(identity));
        settings.resumption = resumption;
        let settings = Arc::new(settings);
        for _ in 0..2 {
            super::resumption::open(&server, &settings, HandshakeKind::Full).await;
        }
    }
}

//! Tests of the validation of remote servers' certificates, and of inbound and outbound handshakes.

use std::sync::Arc;

use eider_base::clock;
use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyPair, NameConstraints, OtherNameValue, SanType,
};
use rustls::sign::CertifiedKey;
use rustls::version::{TLS12, TLS13};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::config::ServerConfigs;
use crate::local::authority_file;
use crate::tests::Directory;

const DAY: Duration = Duration::from_secs(24 * 3600);

fn params(names: &[&str]) -> CertificateParams {
    let names: Vec<_> = names.iter().map(|&name| name.to_owned()).collect();
    let mut params = CertificateParams::new(names).expect("names");
    params.not_before = (clock::now() - DAY).into();
    params.not_after = (clock::now() + DAY).into();
    params
}

/// A test CA, and a trust store that contains it.
struct Authority {
    issuer: Issuer<'static, KeyPair>,
    trusted: ServerAuthorities,
}

impl Authority {
    fn new() -> Self {
        let mut own = params(&[]);
        own.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        own.distinguished_name
            .push(DnType::CommonName, "Trusted here");
        let key = KeyPair::generate().expect("key");
        let directory = Directory::new();
        let file = directory.0.join("authorities.pem");
        let pem = own.self_signed(&key).expect("signed").pem();
        std::fs::write(&file, pem).expect("written");
        let mut config = directory.config(&["localhost"]);
        config.federation.ca_file = Some(file);
        Authority {
            trusted: ServerAuthorities::load(&config).expect("loads"),
            issuer: Issuer::new(own, key),
        }
    }

    fn issue(&self, params: &CertificateParams) -> PeerChain {
        let key = KeyPair::generate().expect("key");
        let certificate = params.signed_by(&key, &self.issuer).expect("signed");
        PeerChain(vec![certificate.der().clone()])
    }

    fn validate(&self, chain: &PeerChain, domain: &str) -> Result<(), CertificateRejection> {
        chain.validate_for(domain, &self.trusted, clock::now())
    }
}

fn name_mismatch(names: &str) -> Result<(), CertificateRejection> {
    Err(CertificateRejection::Name(names.to_owned()))
}

#[test]
fn dns_names_and_wildcards_are_matched() {
    let authority = Authority::new();
    let chain = authority.issue(&params(&["example.org", "*.example.net"]));
    let verify = |domain| authority.validate(&chain, domain);
    assert_eq!(verify("example.org"), Ok(()));
    assert_eq!(verify("EXAMPLE.org"), Ok(()));
    assert_eq!(verify("a.example.net"), Ok(()));
    for other in ["a.example.org", "example.net", "a.b.example.net", "org", ""] {
        assert_eq!(
            verify(other),
            name_mismatch("example.org, *.example.net"),
            "{other}"
        );
    }
    let chain = authority.issue(&params(&["a*.example.org", "*.*.example.org"]));
    for domain in ["ab.example.org", "a.b.example.org"] {
        let result = authority.validate(&chain, domain);
        assert_eq!(
            result,
            name_mismatch("a*.example.org, *.*.example.org"),
            "{domain}"
        );
    }
    let chain = authority.issue(&params(&["xn--bcher-kva.example"]));
    assert_eq!(authority.validate(&chain, "bücher.example"), Ok(()));
    // The first letter is Cyrillic.
    let chain = authority.issue(&params(&["apple.example"]));
    assert_eq!(
        authority.validate(&chain, "аpple.example"),
        name_mismatch("apple.example")
    );
}

#[test]
fn the_common_name_is_ignored() {
    let authority = Authority::new();
    let mut common = params(&[]);
    common
        .distinguished_name
        .push(DnType::CommonName, "example.org");
    let chain = authority.issue(&common);
    assert_eq!(
        authority.validate(&chain, "example.org"),
        Err(CertificateRejection::Nameless)
    );
}

#[test]
fn key_usage_and_validity_period_are_checked() {
    use ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
    let authority = Authority::new();
    for (purposes, expected) in [
        (vec![], Ok(())),
        (vec![ServerAuth], Ok(())),
        (vec![ServerAuth, ClientAuth], Ok(())),
        (vec![ClientAuth], Err(CertificateRejection::Use)),
    ] {
        let mut params = params(&["example.org"]);
        params.extended_key_usages.clone_from(&purposes);
        let chain = authority.issue(&params);
        let result = authority.validate(&chain, "example.org");
        assert_eq!(result, expected, "{purposes:?}");
    }
    let chain = authority.issue(&params(&["example.org"]));
    let verify = |at| chain.validate_for("example.org", &authority.trusted, at);
    let day = |at| OffsetDateTime::from(at).date();
    let now = clock::now();
    assert_eq!(
        verify(now + 2 * DAY),
        Err(CertificateRejection::Expired(day(now + DAY)))
    );
    assert_eq!(
        verify(now - 2 * DAY),
        Err(CertificateRejection::Early(day(now - DAY)))
    );
    let expired = CertificateRejection::Expired(day(SystemTime::UNIX_EPOCH));
    assert_eq!(expired.to_string(), "certificate expired on 1970-01-01");
}

#[test]
fn only_authorities_that_are_trusted() {
    let (authority, other) = (Authority::new(), Authority::new());
    let mut params = params(&["example.org"]);
    params.distinguished_name.push(DnType::CommonName, "itself");
    let key = KeyPair::generate().expect("key");
    let own = params.self_signed(&key).expect("signed");
    let verify = |chain| authority.validate(&chain, "example.org");
    assert_eq!(
        verify(PeerChain(vec![own.der().clone()])),
        Err(CertificateRejection::SelfSigned)
    );
    assert_eq!(
        verify(PeerChain(Vec::new())),
        Err(CertificateRejection::Nothing)
    );
    let untrusted = verify(other.issue(&params));
    assert!(
        matches!(
            untrusted,
            Err(CertificateRejection::Authority(_) | CertificateRejection::Bad(_))
        ),
        "{untrusted:?}"
    );
    let garbage = verify(PeerChain(vec![vec![0x30, 0].into()]));
    assert!(
        matches!(garbage, Err(CertificateRejection::Bad(_))),
        "{garbage:?}"
    );
}

#[test]
fn a_self_signed_certificate_counts_if_the_operator_names_it() {
    for names in [&["friend.example"][..], &[]] {
        let mut own = params(names);
        own.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        own.distinguished_name
            .push(DnType::CommonName, "friend.example");
        let make = || {
            own.self_signed(&KeyPair::generate().expect("key"))
                .expect("signed")
        };
        let (named, lookalike) = (make(), make());
        let directory = Directory::new();
        let file = directory.0.join("friend.pem");
        std::fs::write(&file, named.pem()).expect("written");
        let mut config = directory.config(&["localhost"]);
        config.federation.ca_file = Some(file);
        let trusted = ServerAuthorities::load(&config).expect("loads");
        let verify = |certificate: &rcgen::Certificate, domain, at| {
            PeerChain(vec![certificate.der().clone()]).validate_for(domain, &trusted, at)
        };
        let now = clock::now();
        assert_eq!(verify(&named, "friend.example", now), Ok(()));
        assert_eq!(
            verify(&named, "bank.example", now),
            name_mismatch("friend.example")
        );
        assert_eq!(
            verify(&lookalike, "friend.example", now),
            Err(CertificateRejection::SelfSigned)
        );
        let late = verify(&named, "friend.example", now + 2 * DAY);
        assert!(
            matches!(late, Err(CertificateRejection::Expired(_))),
            "{late:?}"
        );
    }
}

/// One DER element of less than 128 bytes.
fn der(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = u8::try_from(content.len()).expect("short");
    [&[tag, length], content].concat()
}

/// A certificate can name a domain in an SRVName (RFC 4985). Only the service `_xmpp-server` counts for federation.
#[test]
fn names_of_services_and_addresses() {
    let authority = Authority::new();
    for (name, expected) in [
        ("_xmpp-server.example.org", Ok(())),
        (
            "_xmpp-client.example.org",
            Err(CertificateRejection::Nameless),
        ),
        ("_xmpp-server.example.net", name_mismatch("example.net")),
    ] {
        // The extension subjectAltName (OID 2.5.29.17) is encoded by hand. It is a SEQUENCE (0x30) with one otherName (0xa0),
        // which consists of the OID (tag 6) of SRVName, 1.3.6.1.5.5.7.8.7, and the name as an IA5String (0x16) inside another
        // 0xa0.
        let kind = der(6, &[0x2b, 6, 1, 5, 5, 7, 8, 7]);
        let name_der = der(0xa0, &der(0x16, name.as_bytes()));
        let names = der(0x30, &der(0xa0, &[kind, name_der].concat()));
        let mut params = params(&[]);
        let names = CustomExtension::from_oid_content(&[2, 5, 29, 17], names);
        params.custom_extensions = vec![names];
        let chain = authority.issue(&params);
        assert_eq!(
            authority.validate(&chain, "example.org"),
            expected,
            "{name}"
        );
    }
}

/// Parameters with these DNS names, and with `address` as an XmppAddr (OID 1.3.6.1.5.5.7.8.5, RFC 6120 §13.7.1.4).
fn with_address(names: &[&str], address: &str) -> CertificateParams {
    let mut params = params(names);
    let address = OtherNameValue::Utf8String(address.to_owned());
    let address = SanType::OtherName((vec![1, 3, 6, 1, 5, 5, 7, 8, 5], address));
    params.subject_alt_names.push(address);
    params
}

/// A CA that is limited to `firm.example` must not vouch for another domain through an XmppAddr. rustls does not apply name
/// constraints to such names, so Eider ignores them if the chain has any constraints.
#[test]
fn name_constraints_cannot_be_bypassed() {
    let authority = Authority::new();
    let leaf = with_address(&["chat.firm.example"], "bank.example");
    let chain = authority.issue(&leaf);
    assert_eq!(authority.validate(&chain, "bank.example"), Ok(()));

    let mut constrained = params(&[]);
    constrained.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    constrained
        .distinguished_name
        .push(DnType::CommonName, "The firm's own");
    constrained.name_constraints = Some(NameConstraints {
        permitted_subtrees: vec![GeneralSubtree::DnsName("firm.example".to_owned())],
        excluded_subtrees: Vec::new(),
    });
    let key = KeyPair::generate().expect("key");
    let intermediate = constrained
        .signed_by(&key, &authority.issuer)
        .expect("signed");
    let issuer = Issuer::new(constrained, key);
    let key = KeyPair::generate().expect("key");
    let leaf = leaf.signed_by(&key, &issuer).expect("signed");
    let chain = PeerChain(vec![leaf.der().clone(), intermediate.der().clone()]);
    assert_eq!(authority.validate(&chain, "chat.firm.example"), Ok(()));
    assert_eq!(
        authority.validate(&chain, "bank.example"),
        name_mismatch("chat.firm.example")
    );
}

/// A server with certificates from the local CA, and a trust store with that CA.
fn server(hosts: &[&str]) -> (TlsContext, ServerAuthorities) {
    let directory = Directory::new();
    let mut config = directory.config(hosts);
    let (context, _) = TlsContext::load(&config, clock::now()).expect("loads");
    config.federation.ca_file = Some(authority_file(&directory.0));
    let trusted = ServerAuthorities::load(&config).expect("loads");
    (context, trusted)
}

/// Both servers present the certificate for the right host, with STARTTLS and with direct TLS. `first.example` is listed first,
/// so that always choosing the first host would fail.
#[tokio::test]
async fn each_shows_its_certificate() {
    let (theirs, trust_theirs) = server(&["first.example", "theirs.example"]);
    let (ours, trust_ours) = server(&["first.example", "ours.example"]);
    for direct in [false, true] {
        let (their_socket, our_socket) = duplex(16 * 1024);
        let min = TlsVersion::V1_2;
        let (accepted, connected) = tokio::join!(
            theirs.accept_server(their_socket, None, direct),
            ours.connect_server(our_socket, "ours.example", "theirs.example", direct, min),
        );
        let (mut accepted, mut connected) =
            (accepted.expect("accepts"), connected.expect("connects"));
        let now = clock::now();
        let result = connected
            .peer_chain
            .validate_for("theirs.example", &trust_theirs, now);
        assert_eq!(result, Ok(()));
        let result = accepted
            .peer_chain
            .validate_for("ours.example", &trust_ours, now);
        assert_eq!(result, Ok(()));
        let result = accepted
            .peer_chain
            .validate_for("ours.example", &trust_theirs, now);
        assert!(result.is_err(), "another authority, with the same name");
        let alpn = accepted.stream.get_ref().1.alpn_protocol();
        assert_eq!(alpn, direct.then_some(ALPN_SERVER));
        assert_eq!(connected.version, ProtocolVersion::TLSv1_3);
        assert!(connected.suite.starts_with("TLS13_"), "{}", connected.suite);
        connected.stream.write_all(b"hello").await.expect("written");
        connected.stream.flush().await.expect("written");
        let mut read = [0; 5];
        accepted.stream.read_exact(&mut read).await.expect("read");
        assert_eq!(&read, b"hello");
    }
}

/// The handshake fails if the peer does not have its certificate's private key.
#[tokio::test]
async fn a_certificate_needs_its_key() {
    let is_self_signed = |why: &CertificateRejection| *why == CertificateRejection::SelfSigned;
    needs_its_key(&params(&["example.org"]), is_self_signed).await;
}

/// A certificate that rustls cannot parse gets through the handshake, because federation rules may waive verification. The peer
/// must still have its key, and validation rejects it afterwards.
#[tokio::test]
async fn an_odd_certificate_needs_its_key_too() {
    // An unknown critical extension makes rustls reject the certificate. The OID is reserved for examples, and the value is NULL.
    let mut unknown = CustomExtension::from_oid_content(&[1, 3, 6, 1, 4, 1, 32473, 1], vec![5, 0]);
    unknown.set_criticality(true);
    let mut odd = params(&["example.org"]);
    odd.custom_extensions.push(unknown);
    needs_its_key(&odd, |why| matches!(why, CertificateRejection::Bad(_))).await;
}

/// Has a peer present a self-signed certificate with the right key and with a wrong one, in both directions and both TLS
/// versions. `is_expected` checks why validation rejects the certificate after a successful inbound handshake.
async fn needs_its_key(params: &CertificateParams, is_expected: fn(&CertificateRejection) -> bool) {
    let (context, trusted) = server(&["localhost"]);
    let (own_key, other_key) = (
        KeyPair::generate().expect("key"),
        KeyPair::generate().expect("key"),
    );
    let certificate = params.self_signed(&own_key).expect("signed");
    let provider = Arc::new(aws_lc_rs::default_provider());
    for (key, has_key) in [(&own_key, true), (&other_key, false)] {
        let key = rustls::pki_types::PrivatePkcs8KeyDer::from(key.serialize_der()).into();
        let key = aws_lc_rs::sign::any_supported_type(&key).expect("a key");
        let key = Arc::new(CertifiedKey::new(vec![certificate.der().clone()], key));
        for version in [&TLS12, &TLS13] {
            let configs = ServerConfigs::new(&provider, &[version], &key).expect("configurations");
            let (ours, theirs) = duplex(16 * 1024);
            let connector = TlsConnector::from(configs.connecting.clone());
            let name = ServerName::try_from("localhost").expect("a name");
            let (accepted, _theirs) = tokio::join!(
                context.accept_server(ours, Some("localhost"), false),
                connector.connect(name, theirs),
            );
            assert_eq!(accepted.is_ok(), has_key, "{version:?}: {accepted:?}");
            if let Ok(accepted) = accepted {
                let result =
                    accepted
                        .peer_chain
                        .validate_for("example.org", &trusted, clock::now());
                assert!(result.as_ref().is_err_and(is_expected), "{result:?}");
            }
            let (ours, theirs) = duplex(16 * 1024);
            let acceptor = TlsAcceptor::from(configs.starttls.clone());
            let min = TlsVersion::V1_2;
            let (connected, _theirs) = tokio::join!(
                context.connect_server(ours, "localhost", "example.org", false, min),
                acceptor.accept(theirs),
            );
            assert_eq!(connected.is_ok(), has_key, "{version:?}: {connected:?}");
        }
    }
}

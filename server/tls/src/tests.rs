//! Tests of the local CA, the certificate directory, reloading, and certificate selection by name.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use eider_base::clock;
use eider_config::{Config, Host};
use rcgen::{CertificateParams, CustomExtension, KeyPair, SanType};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;

use super::*;

/// A temporary directory, which is removed when dropped.
pub(crate) struct Directory(pub PathBuf);

impl Directory {
    pub fn new() -> Self {
        let mut random = [0u8; 8];
        aws_lc_rs::rand::fill(&mut random).expect("randomness of the system");
        let name = format!("eider-tls-{:016x}", u64::from_ne_bytes(random));
        let path = std::env::temp_dir().join(name);
        fs::create_dir(&path).expect("a new directory");
        Directory(path)
    }

    pub fn config(&self, hosts: &[&str]) -> Config {
        Config {
            data_directory: self.0.clone(),
            hosts: hosts.iter().map(|name| Host::named(name)).collect(),
            ..Config::default()
        }
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Writes a self-signed certificate for the names with its key into one file.
fn write_pem(file: &Path, names: &[&str]) -> String {
    fs::create_dir_all(file.parent().expect("a parent")).expect("directory");
    let names: Vec<String> = names.iter().map(|&name| name.to_owned()).collect();
    let signed = rcgen::generate_simple_self_signed(names).expect("a certificate");
    let pem = signed.cert.pem();
    fs::write(file, format!("{pem}{}", signed.signing_key.serialize_pem())).expect("written");
    pem
}

#[test]
fn local_authority_is_made_once_and_renews() {
    let directory = Directory::new();
    let now = clock::now();
    let file = local::certificate_for(&directory.0, "localhost", now).expect("made");
    let (first, authority) = (
        fs::read_to_string(&file).expect("certificate"),
        fs::read_to_string(local::authority_file(&directory.0)).expect("authority"),
    );
    for secret in [&file, &directory.0.join("local-authority/ca.key")] {
        let mode = fs::metadata(secret).expect("there").permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{}", secret.display());
    }
    local::certificate_for(&directory.0, "localhost", now).expect("kept");
    assert_eq!(first, fs::read_to_string(&file).expect("certificate"));

    let later = now + Duration::from_secs(370 * 24 * 3600);
    local::certificate_for(&directory.0, "localhost", later).expect("renewed");
    assert_ne!(first, fs::read_to_string(&file).expect("certificate"));
    let same = fs::read_to_string(local::authority_file(&directory.0)).expect("authority");
    assert_eq!(authority, same);

    fs::write(&file, "broken").expect("written");
    local::certificate_for(&directory.0, "localhost", now).expect("repaired");
    assert!(
        fs::read_to_string(&file)
            .expect("certificate")
            .contains("PRIVATE KEY")
    );
}

#[test]
fn every_layout_of_the_directory_is_read() {
    let directory = Directory::new();
    let certificates = directory.0.join("certificates");
    write_pem(
        &certificates.join("one.example.pem"),
        &["one.example", "*.one.example"],
    );
    write_pem(
        &certificates.join("two.example/fullchain.pem"),
        &["two.example"],
    );
    fs::copy(
        certificates.join("two.example/fullchain.pem"),
        certificates.join("two.example/privkey.pem"),
    )
    .expect("key");
    write_pem(
        &certificates.join("three.example.crt"),
        &["xn--bcher-kva.example"],
    );
    fs::copy(
        certificates.join("three.example.crt"),
        certificates.join("three.example.key"),
    )
    .expect("key");
    let config = directory.config(&["one.example", "two.example", "bücher.example"]);
    let (context, problems) = TlsContext::load(&config, clock::now()).expect("loads");
    assert!(problems.is_empty(), "{problems:?}");
    assert!(
        !directory.0.join("ca.pem").exists(),
        "no local authority was needed"
    );
    let set = context.current();
    let source = |name: &str| set.for_domain(name).map(|c| c.source.clone());
    assert_eq!(
        source("one.example"),
        Some(certificates.join("one.example.pem"))
    );
    assert_eq!(
        source("chat.one.example"),
        Some(certificates.join("one.example.pem"))
    );
    assert_eq!(source("a.b.one.example"), None);
    assert_eq!(
        source("two.example"),
        Some(certificates.join("two.example/fullchain.pem"))
    );
    assert_eq!(
        source("BÜCHER.example"),
        Some(certificates.join("three.example.crt"))
    );
    assert_eq!(source("other.example"), None);
    assert!(Arc::ptr_eq(
        set.default_certificate().expect("the first host's"),
        set.for_domain("one.example").expect("there"),
    ));
}

#[test]
fn a_broken_file_keeps_the_old_certificate() {
    let directory = Directory::new();
    let file = directory.0.join("certificates/one.example.pem");
    write_pem(&file, &["one.example"]);
    let config = directory.config(&["one.example"]);
    let (context, _) = TlsContext::load(&config, clock::now()).expect("loads");
    let presented = || {
        context
            .current()
            .for_domain("one.example")
            .expect("there")
            .end_point
            .clone()
    };
    let first = presented();

    assert!(!context.is_stale(&config));
    let good = fs::read(&file).expect("there");
    for broken in [&b"not a certificate"[..], &good[..good.len() / 2]] {
        fs::write(&file, broken).expect("written");
        assert!(context.is_stale(&config));
        let problems = context
            .reload(&config, clock::now())
            .expect("directory is there");
        assert!(
            matches!(problems[..], [Error::BadFile { .. }]),
            "{problems:?}"
        );
        assert_eq!(presented(), first);
    }
    write_pem(&file, &["one.example"]);
    assert!(
        context
            .reload(&config, clock::now())
            .expect("reads")
            .is_empty()
    );
    assert_ne!(presented(), first);

    let last = presented();
    fs::remove_file(&file).expect("removed");
    let problems = context.reload(&config, clock::now()).expect("reads");
    assert!(
        matches!(problems[..], [Error::Vanished { .. }]),
        "{problems:?}"
    );
    assert_eq!(presented(), last, "clients see no other authority's");
    let mut strict = config.clone();
    strict.tls.local_ca = false;
    assert!(TlsContext::load(&strict, clock::now()).is_err());
    TlsContext::load(&config, clock::now()).expect("loads");
    assert!(
        directory.0.join("ca.pem").exists(),
        "at the next start the local authority takes over"
    );
}

/// A certificate for `one.example` and its key. `days` is the start and the end of its validity, in days from now.
fn issued(days: (i64, i64)) -> (String, String) {
    let key = KeyPair::generate().expect("key");
    let mut params = CertificateParams::new(vec!["one.example".to_owned()]).expect("params");
    let at = |days| time::OffsetDateTime::from(clock::now()) + time::Duration::days(days);
    (params.not_before, params.not_after) = (at(days.0), at(days.1));
    let signed = params.self_signed(&key).expect("signed");
    (signed.pem(), key.serialize_pem())
}

#[test]
fn a_half_written_renewal_keeps_the_current_certificate() {
    // A leftover older certificate has either expired, or is valid for a few more days.
    for (leftover_ends, first_written) in [(-20, "crt"), (-20, "key"), (5, "crt"), (5, "key")] {
        let directory = Directory::new();
        let file = |name: &str| directory.0.join("certificates").join(name);
        let (leftover, key) = issued((-110, leftover_ends));
        fs::create_dir(directory.0.join("certificates")).expect("directory");
        fs::write(file("old.pem"), leftover + &key).expect("written");
        let write = |(certificate, key): &(String, String), which: &[&str]| {
            for (ending, text) in [("crt", certificate), ("key", key)] {
                if which.contains(&ending) {
                    fs::write(file(&format!("one.example.{ending}")), text).expect("written");
                }
            }
        };
        write(&issued((-60, 30)), &["crt", "key"]);
        let config = directory.config(&["one.example"]);
        let (context, problems) = TlsContext::load(&config, clock::now()).expect("loads");
        assert!(problems.is_empty(), "{problems:?}");
        let presented = || {
            let set = context.current();
            set.for_domain("one.example").expect("there").not_before
        };
        let before = presented();

        let new = issued((-1, 89));
        write(&new, &[first_written]);
        // A second reload before the other file is written changes nothing either.
        for _ in 0..2 {
            let problems = context.reload(&config, clock::now()).expect("reads");
            assert_eq!(presented(), before, "{leftover_ends}, {first_written}");
            let is_named = |found: &Error| {
                matches!(found, Error::BadFile { path, reason }
                    if path.ends_with("one.example.crt") && reason.contains("no private key matches"))
            };
            assert!(problems.iter().any(is_named), "{problems:?}");
        }
        write(&new, &["crt", "key"]);
        let problems = context.reload(&config, clock::now()).expect("reads");
        assert!(problems.is_empty(), "{problems:?}");
        assert!(presented() > before);
    }
}

#[test]
fn the_directory_is_there_after_the_first_start() {
    let directory = Directory::new();
    let config = directory.config(&["localhost"]);
    TlsContext::load(&config, clock::now()).expect("loads");
    let metadata = fs::metadata(directory.0.join("certificates")).expect("made");
    assert_eq!(metadata.permissions().mode() & 0o777, 0o700);
}

/// A fallback to the local CA would hide that the host's own certificate is unreadable.
#[test]
fn an_unreadable_certificate_is_not_replaced_by_a_local_one() {
    let directory = Directory::new();
    let mount_point = directory.0.join("mounted");
    let mut config = directory.config(&["one.example"]);
    config.tls.certificate_directory = Some(mount_point.clone());
    let refused = TlsContext::load(&config, clock::now()).expect_err("names the directory");
    let refused = refused.to_string();
    assert!(
        refused.starts_with(&mount_point.display().to_string()),
        "{refused}"
    );
    fs::create_dir(&mount_point).expect("made");
    std::os::unix::fs::symlink("away", mount_point.join("one.example.pem")).expect("made");
    let refused = TlsContext::load(&config, clock::now()).expect_err("names the file");
    assert!(refused.to_string().contains("one.example.pem"), "{refused}");

    fs::remove_file(mount_point.join("one.example.pem")).expect("removed");
    let pem = write_pem(&mount_point.join("one.example.pem"), &["one.example"]);
    let (tls, problems) = TlsContext::load(&config, clock::now()).expect("loads");
    assert!(problems.is_empty(), "{problems:?}");
    fs::rename(&mount_point, directory.0.join("away")).expect("unmounted");
    let problems = tls.reload(&config, clock::now()).expect("goes on");
    assert!(!problems.is_empty());
    let presented = tls.current();
    let presented = presented
        .for_domain("one.example")
        .expect("shown as before");
    assert!(presented.source.starts_with(&mount_point), "{pem}");
}

#[test]
fn an_expired_certificate_is_reported() {
    let directory = Directory::new();
    write_pem(
        &directory.0.join("certificates/one.example.pem"),
        &["one.example"],
    );
    let long_ago = SystemTime::UNIX_EPOCH;
    let config = directory.config(&["one.example"]);
    let (_, problems) = TlsContext::load(&config, long_ago).expect("loads");
    assert!(
        matches!(problems[..], [Error::Expired { .. }]),
        "{problems:?}"
    );
}

/// A client that trusts the local CA. It sends SNI if `server_name` is true.
fn connector(directory: &Directory, server_name: bool, alpn: &[&[u8]]) -> TlsConnector {
    connector_of(directory, server_name, alpn, rustls::DEFAULT_VERSIONS)
}

/// Like `connector`, but limited to these TLS versions.
fn connector_of(
    directory: &Directory,
    server_name: bool,
    alpn: &[&[u8]],
    versions: &[&'static rustls::SupportedProtocolVersion],
) -> TlsConnector {
    let mut roots = RootCertStore::empty();
    let authority = CertificateDer::from_pem_file(local::authority_file(&directory.0));
    roots.add(authority.expect("authority")).expect("trusted");
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(versions)
        .expect("versions")
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.enable_sni = server_name;
    config.alpn_protocols = alpn.iter().map(|protocol| protocol.to_vec()).collect();
    TlsConnector::from(Arc::new(config))
}

/// Performs a handshake over loopback. Returns the client's negotiated ALPN protocol and the server's result.
async fn handshake(
    context: &TlsContext,
    connector: TlsConnector,
    name: &str,
    kind: TlsKind<'_>,
) -> (
    Result<Option<Vec<u8>>, String>,
    Result<TlsInfo, HandshakeError>,
) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound");
    let name = ServerName::try_from(name.to_owned()).expect("a name");
    let client = tokio::spawn(async move {
        let socket = TcpStream::connect(address).await.expect("connects");
        match connector.connect(name, socket).await {
            Ok(stream) => Ok(stream.get_ref().1.alpn_protocol().map(<[u8]>::to_vec)),
            Err(error) => Err(error.to_string()),
        }
    });
    let (socket, _) = listener.accept().await.expect("accepts");
    let server = accept(context, socket, kind)
        .await
        .map(|(_, info, bindings)| {
            let new = info.version == rustls::ProtocolVersion::TLSv1_3;
            assert_eq!(bindings.tls_exporter.is_some(), new);
            assert_eq!(bindings.tls_server_end_point.is_some(), new);
            info
        });
    (client.await.expect("no panic"), server)
}

#[tokio::test]
async fn names_choose_certificates() {
    let directory = Directory::new();
    let config = directory.config(&["localhost", "one.example"]);
    let (context, _) = TlsContext::load(&config, clock::now()).expect("loads");
    let connect = |sni| connector(&directory, sni, &[]);

    let (client, server) = handshake(&context, connect(true), "one.example", TlsKind::Direct).await;
    assert_eq!(client, Ok(None));
    let info = server.expect("accepted");
    assert_eq!(info.server_name.as_deref(), Some("one.example"));
    assert_eq!(info.version, rustls::ProtocolVersion::TLSv1_3);

    let (client, server) = handshake(&context, connect(true), "x.example", TlsKind::Direct).await;
    assert!(client.expect_err("refused").contains("UnrecognisedName"));
    assert!(matches!(server, Err(HandshakeError::UnknownName(name)) if name == "x.example"));

    let (client, _) = handshake(&context, connect(false), "localhost", TlsKind::Direct).await;
    assert_eq!(client, Ok(None), "no name: the default host's certificate");
    let kind = TlsKind::Starttls {
        host: "one.example",
    };
    let (client, _) = handshake(&context, connect(false), "one.example", kind).await;
    assert_eq!(
        client,
        Ok(None),
        "no name: the certificate of the stream's host"
    );
}

#[tokio::test]
async fn alpn_is_answered_on_direct_tls() {
    let directory = Directory::new();
    let config = directory.config(&["localhost"]);
    let (context, _) = TlsContext::load(&config, clock::now()).expect("loads");
    let offer = |protocol| connector(&directory, true, &[protocol]);
    let (client, _) = handshake(
        &context,
        offer(b"xmpp-client"),
        "localhost",
        TlsKind::Direct,
    )
    .await;
    assert_eq!(client, Ok(Some(b"xmpp-client".to_vec())));
    let (client, server) = handshake(&context, offer(b"h2"), "localhost", TlsKind::Direct).await;
    assert!(
        client
            .expect_err("refused")
            .contains("NoApplicationProtocol")
    );
    assert!(matches!(server, Err(HandshakeError::Io(_))));
}

#[tokio::test]
async fn versions_and_suites() {
    let directory = Directory::new();
    let mut config = directory.config(&["localhost"]);
    let (context, _) = TlsContext::load(&config, clock::now()).expect("loads");
    let old = |directory| connector_of(directory, true, &[], &[&rustls::version::TLS12]);
    let (client, server) = handshake(&context, old(&directory), "localhost", TlsKind::Direct).await;
    assert_eq!(client, Ok(None));
    let info = server.expect("accepted");
    assert_eq!(info.version, rustls::ProtocolVersion::TLSv1_2);
    assert!(
        info.suite.starts_with("TLS_ECDHE_ECDSA_WITH_"),
        "{}",
        info.suite
    );

    config.tls.min_version = eider_config::TlsVersion::V1_3;
    let (context, _) = TlsContext::load(&config, clock::now()).expect("loads");
    let (client, server) = handshake(&context, old(&directory), "localhost", TlsKind::Direct).await;
    assert!(client.expect_err("refused").contains("ProtocolVersion"));
    assert!(server.is_err());
}

#[test]
fn xmpp_addresses_of_client_certificates() {
    let key = KeyPair::generate().expect("key");
    let mut params = CertificateParams::new(vec!["x.example".to_owned()]).expect("params");
    let address = rcgen::string::Ia5String::try_from("mail@x.example").expect("ascii");
    params.subject_alt_names.push(SanType::Rfc822Name(address));
    let oid = vec![1, 3, 6, 1, 5, 5, 7, 8, 5];
    let value = rcgen::OtherNameValue::Utf8String("juliet@im.example".to_owned());
    params
        .subject_alt_names
        .push(SanType::OtherName((oid, value)));
    let other = rcgen::OtherNameValue::Utf8String("not-an-address".to_owned());
    params
        .subject_alt_names
        .push(SanType::OtherName((vec![1, 2, 3], other)));
    params
        .custom_extensions
        .push(CustomExtension::from_oid_content(&[1, 2, 4], vec![5, 0]));
    let certificate = params.self_signed(&key).expect("signed");
    assert_eq!(xmpp_addresses(certificate.der()), ["juliet@im.example"]);
    assert!(xmpp_addresses(b"garbage").is_empty());
}

#[tokio::test]
async fn a_hello_is_whole_and_notices_that_its_client_has_left() {
    use futures_util::FutureExt as _;
    use tokio::io::AsyncWriteExt as _;

    let directory = Directory::new();
    TlsContext::load(&directory.config(&["localhost"]), clock::now()).expect("loads");
    let config = connector(&directory, true, &[]).config().clone();
    let name = ServerName::try_from("localhost").expect("a name");
    let mut connection = rustls::ClientConnection::new(config, name).expect("a client");
    let mut bytes: Vec<u8> = Vec::new();
    connection.write_tls(&mut bytes).expect("a ClientHello");
    let (start, last) = bytes.split_at(bytes.len() - 1);

    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound");
    let mut client = TcpStream::connect(address).await.expect("connects");
    let (socket, _) = listener.accept().await.expect("accepts");
    client.write_all(start).await.expect("writes");
    socket.readable().await.expect("arrives");
    let mut reading = Box::pin(Hello::read(socket));
    assert!((&mut reading).now_or_never().is_none());

    client.write_all(last).await.expect("writes");
    let mut hello = reading.await.expect("whole");
    assert!(hello.abandoned().now_or_never().is_none());
    drop(client);
    hello.abandoned().await;
}

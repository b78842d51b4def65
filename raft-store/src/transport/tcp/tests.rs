//! Tests which TLS clients the transport accepts as cluster members, including clients with forged certificates.
//!
//! Members authenticate with certificates from the cluster's own CA. A member's certificate names it in a URI:
//! `raft-store:member:` followed by its id in 16 hexadecimal digits. The member that *founds* the cluster creates the CA, and
//! keeps it sealed with the join secret. The tests decrypt the CA, so that they can sign any certificate.
//!
//! The transport reads the sealed CA and the members' addresses from the registry. A client states its `Purpose` through ALPN:
//! `Peer` for normal traffic, and `Renew` to request a new certificate.

use rustls::ClientConfig;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::*;
use crate::disk::SimDisk;
use crate::random::{Seeded, SystemRandom};
use crate::transport::tls::{self, Purpose};

const NOW: i64 = 1_800_000_000;

struct FixedClock;

impl WallClock for FixedClock {
    fn unix_seconds(&self) -> i64 {
        NOW
    }
}

/// A cluster of one member: its listening transport, and the CA with its private key.
struct Cluster {
    port: TcpTransport,
    signer: Signer,
}

async fn cluster() -> Cluster {
    let disk = Arc::new(SimDisk::new(Arc::new(Seeded::new(1, "port"))));
    let secret = JoinSecret::mint(&SystemRandom);
    let settings = TcpSettings {
        listen: "127.0.0.1:0".parse().expect("an address"),
        dir: "member".into(),
        secrets: vec![secret.clone()],
    };
    let parts = TcpParts {
        disk,
        random: Arc::new(SystemRandom),
        clock: Arc::new(crate::clock::SystemClock),
        wall: Arc::new(FixedClock),
        tasks: Tasks::system(),
    };
    let port = TcpTransport::bind(settings, parts).await.expect("a port");
    // This creates the CA and the member's own certificate. `false` means that no earlier founding is being resumed.
    port.found(false).await.expect("founded");
    let sealed = port.shared.credentials.lock().await.sealed.clone();
    let opened = authority::open(&sealed.expect("sealed"), &[secret]).expect("opened");
    let signer = opened.signer;
    Cluster { port, signer }
}

impl Cluster {
    /// The TLS configuration of a peer whose certificate is created by `make`.
    fn setup(
        &self,
        make: impl FnOnce(&rcgen::KeyPair) -> rustls::pki_types::CertificateDer<'static>,
    ) -> Setup {
        let key = certificate::new_key().expect("a key");
        let member = MemberId(7);
        // The handshake presents only the certificate from `make`. This description is not sent, so its dates do not matter.
        let info = certificate::CertificateInfo {
            member,
            key: certificate::public_key(&key),
            begins: 0,
            ends: 0,
        };
        let granted = Granted {
            authority: self.signer.authority.clone(),
            certificate: make(&key),
            info,
        };
        let credentials = Credentials {
            member,
            key,
            granted: Some(granted),
            sealed: None,
        };
        Setup::new(&credentials, &self.port.shared.checker, &SystemRandom).expect("a setup")
    }

    /// Signs arbitrary parameters with the CA.
    fn sign(
        &self,
        params: &rcgen::CertificateParams,
        key: &rcgen::KeyPair,
    ) -> rustls::pki_types::CertificateDer<'static> {
        let issuer = rcgen::Issuer::from_ca_cert_der(&self.signer.authority.der, &self.signer.key);
        let issuer = issuer.expect("an issuer");
        params
            .signed_by(key, &issuer)
            .expect("signed")
            .der()
            .clone()
    }

    /// Whether the port accepts a client with this configuration as a member.
    async fn accepts(&self, config: ClientConfig) -> bool {
        let stream = TcpStream::connect(self.port.local_address()).await;
        let connector = TlsConnector::from(Arc::new(config));
        let connected = connector
            .connect(tls::placeholder_name(), stream.expect("open"))
            .await;
        let Ok(mut stream) = connected else {
            return false;
        };
        // In TLS 1.3, the client finishes its handshake before the server has checked its certificate. A refusal therefore shows
        // only afterwards, as a failed read.
        let mut accepted = std::pin::pin!(self.port.accept());
        tokio::select! {
            biased;
            read = stream.read_u8() => {
                assert!(read.is_err(), "the server must send no data");
                false
            }
            accepted = &mut accepted => accepted.is_ok(),
        }
    }
}

fn params_with_uri(uri: &str) -> rcgen::CertificateParams {
    let mut params = rcgen::CertificateParams::default();
    let uri = uri.to_owned().try_into().expect("ascii");
    params.subject_alt_names = vec![rcgen::SanType::URI(uri)];
    params.not_before = time::OffsetDateTime::from_unix_timestamp(NOW).expect("a date");
    params.not_after = params.not_before + time::Duration::days(1);
    params
}

#[tokio::test]
async fn only_member_certificates_from_the_ca_are_accepted() {
    let cluster = cluster().await;
    let client_config = |setup: &Setup| setup.client(Purpose::Peer).expect("certified");
    let good = "raft-store:member:0000000000000007";
    let setup = cluster.setup(|key| cluster.sign(&params_with_uri(good), key));
    assert!(cluster.accepts(client_config(&setup)).await);
    for wrong in ["raft-store:member:7", "raft-store:member:", "urn:member"] {
        let setup = cluster.setup(|key| cluster.sign(&params_with_uri(wrong), key));
        assert!(!cluster.accepts(client_config(&setup)).await, "{wrong}");
    }
    let setup = cluster.setup(|key| {
        let signed = params_with_uri(good).self_signed(key).expect("made");
        signed.der().clone()
    });
    assert!(!cluster.accepts(client_config(&setup)).await, "self-signed");
    // A certificate signed by a member instead of the CA.
    let setup = cluster.setup(|key| {
        let member = certificate::new_key().expect("a key");
        let issuer = rcgen::Issuer::new(params_with_uri(good), &member);
        let signed = params_with_uri(good)
            .signed_by(key, &issuer)
            .expect("signed");
        signed.der().clone()
    });
    assert!(
        !cluster.accepts(client_config(&setup)).await,
        "signed by a member"
    );
    // `foreign` counts the certificates that this cluster has not issued: the three with a wrong URI, and the last two.
    assert_eq!(cluster.port.counters().foreign, 5);
}

/// Shows no certificate.
#[derive(Debug)]
struct NoCertificate;

impl rustls::client::ResolvesClientCert for NoCertificate {
    fn resolve(
        &self,
        _: &[&[u8]],
        _: &[rustls::SignatureScheme],
    ) -> Option<Arc<rustls::sign::CertifiedKey>> {
        None
    }

    fn has_certs(&self) -> bool {
        false
    }
}

#[tokio::test]
async fn without_a_certificate_or_the_protocol_nobody_is_let_in() {
    let cluster = cluster().await;
    let good = "raft-store:member:0000000000000007";
    let setup = cluster.setup(|key| cluster.sign(&params_with_uri(good), key));
    let client_config = || setup.client(Purpose::Peer).expect("certified");
    let mut bare = client_config();
    bare.client_auth_cert_resolver = Arc::new(NoCertificate);
    assert!(!cluster.accepts(bare).await);
    for protocols in [vec![], vec![b"h2".to_vec()]] {
        let mut other = client_config();
        other.alpn_protocols = protocols;
        assert!(!cluster.accepts(other).await);
    }
    // Somebody else's certificate without its key.
    let mut stolen = client_config();
    let key = certificate::new_key().expect("a key");
    let key = rustls::crypto::aws_lc_rs::sign::any_eddsa_type(
        &rustls::pki_types::PrivatePkcs8KeyDer::from(key.serialized_der()),
    );
    let certificate = cluster.port.shared.credentials.lock().await;
    let certificate = certificate.granted.as_ref().expect("granted");
    let presented =
        rustls::sign::CertifiedKey::new(vec![certificate.certificate.clone()], key.expect("a key"));
    stolen.client_auth_cert_resolver = Arc::new(rustls::sign::SingleCertAndKey::from(presented));
    assert!(!cluster.accepts(stolen).await);
    assert!(
        cluster.accepts(client_config()).await,
        "a valid client is still accepted"
    );
}

/// A registry with member addresses and an optional sealed CA. It lets any member id use any public key (`bind`).
struct FakeRegistry(Vec<String>, Option<bytes::Bytes>);

impl Registry for FakeRegistry {
    fn authority(&self) -> io::Result<Option<(bytes::Bytes, crate::ids::Revision)>> {
        Ok(self
            .1
            .clone()
            .map(|sealed| (sealed, crate::ids::Revision(1))))
    }

    fn put_authority(
        &self,
        _: bytes::Bytes,
        _: Option<crate::ids::Revision>,
    ) -> BoxFuture<'_, io::Result<bool>> {
        Box::pin(std::future::ready(Err(io::ErrorKind::WouldBlock.into())))
    }

    fn bind(
        &self,
        _: MemberId,
        _: [u8; 32],
    ) -> BoxFuture<'_, io::Result<crate::transport::registry::Bound>> {
        Box::pin(std::future::ready(Ok(
            crate::transport::registry::Bound::Yes,
        )))
    }

    fn forget_removed(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(std::future::ready(Ok(())))
    }

    fn addresses(&self) -> Vec<String> {
        self.0.clone()
    }
}

/// All unknown IP addresses share one rate limit for handshakes, which a flood can use up. A member's address is exempt once it
/// is known, either from an earlier successful handshake or from the registry.
#[tokio::test]
async fn a_flood_from_many_addresses_keeps_no_member_out() {
    for known_from in ["nowhere", "the registry", "a handshake"] {
        let cluster = cluster().await;
        let good = params_with_uri("raft-store:member:0000000000000007");
        let setup = cluster.setup(|key| cluster.sign(&good, key));
        let client_config = || setup.client(Purpose::Peer).expect("certified");
        if known_from == "a handshake" {
            assert!(cluster.accepts(client_config()).await);
        }
        let shared = &cluster.port.shared;
        // Use up the handshake rate limit for unknown addresses for the next ten seconds.
        let now = shared.parts.clock.now() + Duration::from_secs(10);
        for host in 0..3_000_u32 {
            let host = std::net::Ipv4Addr::from(0x0a00_0000 + host);
            shared
                .unauthenticated
                .reserve_handshake((host, 1).into(), now);
        }
        let was_accepted = cluster.accepts(client_config()).await;
        assert_eq!(was_accepted, known_from == "a handshake", "{known_from}");
        if known_from == "the registry" {
            // A background task reads these addresses, so the client is accepted only after a while. It skips the host name.
            let rows = ["one.raft:7000".to_owned(), "127.0.0.1:7000".to_owned()];
            cluster
                .port
                .attach(Arc::new(FakeRegistry(rows.to_vec(), None)));
            let known = async { while !cluster.accepts(client_config()).await {} };
            let known = tokio::time::timeout(Duration::from_secs(8), known).await;
            known.expect("accepted while unknown addresses are still limited");
        }
    }
}

/// At most `JOINERS` certificate requests are processed at once. A connection must not count towards that limit before it has
/// sent its request, so the last of twice as many connections must still be served.
#[tokio::test]
async fn idle_renewal_connections_do_not_block_requests() {
    let cluster = cluster().await;
    let shared = &cluster.port.shared;
    let sealed = shared.credentials.lock().await.sealed.clone();
    cluster
        .port
        .attach(Arc::new(FakeRegistry(Vec::new(), sealed)));
    let good = params_with_uri("raft-store:member:0000000000000007");
    let setup = cluster.setup(|key| cluster.sign(&good, key));
    let mut open = Vec::new();
    for _ in 0..2 * JOINERS {
        let config = setup.client(Purpose::Renew).expect("certified");
        let stream = TcpStream::connect(cluster.port.local_address()).await;
        let connector = TlsConnector::from(Arc::new(config));
        let connected = connector.connect(tls::placeholder_name(), stream.expect("open"));
        open.push(connected.await.expect("a handshake"));
        // The client finishes its handshake before the server does.
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let key = certificate::new_key().expect("a key");
    let request = certificate::request(MemberId(7), &key).expect("made");
    let owner = (MemberId(7), certificate::public_key(&key));
    let last = open.last_mut().expect("there are some");
    let answer = crate::transport::join::ask(last, &request, owner).await;
    // The request names another key than the client's certificate does, which is refused with `Request`. That shows that it was
    // processed, because a request over the limit gets `NotNow`.
    let refused = Err(crate::transport::join::Refusal::Request);
    let answer = answer.map(|_| ()).map_err(|error| match error {
        crate::transport::join::Error::Refused(why) => why,
        other => panic!("{other}"),
    });
    assert_eq!(answer, refused);
}

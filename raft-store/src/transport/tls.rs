//! TLS 1.3 configuration and certificate verification. ALPN selects a connection's purpose before any data is read.
//!
//! Host names, addresses and key usages are ignored: the certificate must be issued by the cluster CA. Sessions are never
//! resumed, so every connection authenticates both ends.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ClientConfig, Resumption};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ServerConfig};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, SignatureScheme, version::TLS13,
};

use super::certificate::{self, Authority, CertificateInfo};
use super::credentials::Credentials;
use crate::clock::{Clock, WallClock};
use crate::log_throttle::LogThrottle;
use crate::random::Random;

/// The purpose of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Normal traffic between members.
    Peer,
    /// A member renews its certificate.
    Renew,
    /// A server joins, or a member whose certificate expired too long ago rejoins.
    Join,
}

impl Purpose {
    pub(crate) const ALL: [Purpose; 3] = [Purpose::Peer, Purpose::Renew, Purpose::Join];

    pub(crate) fn protocol(self) -> &'static [u8] {
        match self {
            Self::Peer => b"raft-store/1",
            Self::Renew => b"raft-store-renew/1",
            Self::Join => b"raft-store-join/1",
        }
    }

    /// Parses an ALPN protocol name.
    pub(crate) fn of(protocol: &[u8]) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|purpose| purpose.protocol() == protocol)
    }
}

/// Connection counters since startup, for monitoring.
#[derive(Default)]
pub(crate) struct Stats {
    /// Failed handshakes and certificate requests.
    pub(crate) failed: AtomicU64,
    /// Unauthenticated connections that were closed to make room for newer ones.
    pub(crate) displaced: AtomicU64,
    /// Certificates not issued by this cluster.
    pub(crate) foreign: AtomicU64,
    /// Certificates whose dates are wrong by less than 30 days: accepted.
    pub(crate) dates_tolerated: AtomicU64,
    /// Certificates that were refused because their dates were off by 30 days or more.
    pub(crate) dates_refused: AtomicU64,
    /// Joiners that did not know the secret.
    pub(crate) wrong_secret: AtomicU64,
    pub(crate) log_limits: LogLimits,
}

/// Rate limits for log messages that a peer can trigger.
#[derive(Default)]
pub(crate) struct LogLimits {
    pub(crate) no_socket: LogThrottle,
    pub(crate) wrong_secret: LogThrottle,
    pub(crate) no_certificate: LogThrottle,
    pub(crate) other_cluster: LogThrottle,
    dates_tolerated: LogThrottle,
    dates_refused: LogThrottle,
}

pub(crate) fn count(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

/// Verifies peer certificates, and counts and logs problems.
pub(crate) struct CertificateChecker {
    pub(crate) wall: Arc<dyn WallClock>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) stats: Arc<Stats>,
}

impl CertificateChecker {
    /// Verifies a member's certificate, including its dates.
    pub(crate) fn member(
        &self,
        authority: &Authority,
        der: &[u8],
    ) -> Result<CertificateInfo, certificate::Error> {
        let checked = authority.check(der).and_then(|info| {
            let now = self.wall.unix_seconds();
            info.check_dates(now).map(|()| (info, info.wrong_by(now)))
        });
        // The number is how many seconds the current time is outside the validity period.
        match checked {
            Ok((info, 0)) => Ok(info),
            Ok((info, seconds)) => {
                count(&self.stats.dates_tolerated);
                if self
                    .stats
                    .log_limits
                    .dates_tolerated
                    .allows(self.clock.now())
                {
                    let days = seconds / certificate::DAY_SECONDS;
                    tracing::warn!(
                        member = %info.member, days,
                        "a member's certificate is expired or not yet valid; check the clocks of both members"
                    );
                }
                Ok(info)
            }
            Err(error @ certificate::Error::ClockOrCertificate { .. }) => {
                count(&self.stats.dates_refused);
                if self.stats.log_limits.dates_refused.allows(self.clock.now()) {
                    tracing::error!(%error, "refused the certificate of a member");
                }
                Err(error)
            }
            Err(error) => {
                count(&self.stats.foreign);
                Err(error)
            }
        }
    }
}

/// The certificates that a verifier accepts.
enum Trust {
    /// Certificates issued by this CA.
    Members(Authority),
    /// A joiner's self-signed certificate with a member name. The joiner then proves that it knows the secret.
    SelfSigned,
    /// Any certificate, when joining. The contacted member then proves that it knows the secret.
    Any,
}

struct Verifier {
    trust: Trust,
    checker: Arc<CertificateChecker>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Verifier")
    }
}

impl Verifier {
    fn check(&self, der: &[u8]) -> Result<(), rustls::Error> {
        let checked = match &self.trust {
            Trust::Members(authority) => self.checker.member(authority, der),
            Trust::SelfSigned => certificate::check_self_signed(der),
            Trust::Any => return Ok(()),
        };
        checked.map(|_| ()).map_err(|error| {
            rustls::Error::InvalidCertificate(match error {
                certificate::Error::Foreign => CertificateError::UnknownIssuer,
                // The alert also tells the peer what may be wrong.
                certificate::Error::ClockOrCertificate { .. } => CertificateError::Expired,
                certificate::Error::Unreadable => CertificateError::BadEncoding,
                _ => CertificateError::ApplicationVerificationFailure,
            })
        })
    }

    fn refuse_tls12(&self) -> Result<HandshakeSignatureValid, rustls::Error> {
        // Unreachable, because only TLS 1.3 is offered.
        Err(rustls::Error::General("only TLS 1.3 is supported".into()))
    }

    fn verify(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.check(end_entity)
            .map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.refuse_tls12()
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verify(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }
}

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.check(end_entity)
            .map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.refuse_tls12()
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verify(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }
}

/// The current TLS configuration. It is replaced with the certificate, which does not affect open connections.
pub(crate) struct Setup {
    /// For `Purpose::Peer` and `Purpose::Renew`. `None` until this member has a certificate.
    members: Option<Pair>,
    joining: Pair,
    /// Describes this member's CA-issued certificate, if it has one.
    pub(crate) info: Option<CertificateInfo>,
    pub(crate) authority: Option<Authority>,
}

struct Pair {
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
}

impl Setup {
    pub(crate) fn new(
        credentials: &Credentials,
        checker: &Arc<CertificateChecker>,
        random: &dyn Random,
    ) -> Result<Self, super::tcp::Error> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let key = credentials.key.serialized_der();
        let now = checker.wall.unix_seconds();
        let own = certificate::self_signed(credentials.member, &credentials.key, now, random)?;
        let granted = credentials.granted.as_ref();
        let presented = granted.map_or(&own, |granted| &granted.certificate);
        let members = match granted {
            None => None,
            Some(granted) => {
                let trust = || Trust::Members(granted.authority.clone());
                let purposes = [Purpose::Peer, Purpose::Renew];
                Some(Pair {
                    server: server(&provider, checker, trust(), presented, key, &purposes)?,
                    client: client(&provider, checker, trust(), presented, key)?,
                })
            }
        };
        // A joiner always presents its self-signed certificate (`own`), even if it still has an expired one from the CA.
        let purposes = [Purpose::Join];
        let joining = Pair {
            server: server(
                &provider,
                checker,
                Trust::SelfSigned,
                presented,
                key,
                &purposes,
            )?,
            client: client(&provider, checker, Trust::Any, &own, key)?,
        };
        Ok(Self {
            members,
            joining,
            info: granted.map(|granted| granted.info),
            authority: granted.map(|granted| granted.authority.clone()),
        })
    }

    fn pair(&self, purpose: Purpose) -> Option<&Pair> {
        match purpose {
            Purpose::Peer | Purpose::Renew => self.members.as_ref(),
            Purpose::Join => Some(&self.joining),
        }
    }

    /// The configuration for an incoming connection, or `None` if it needs a certificate that this member lacks.
    pub(crate) fn server(&self, purpose: Purpose) -> Option<Arc<ServerConfig>> {
        Some(self.pair(purpose)?.server.clone())
    }

    /// Like [`Setup::server`], but for an outgoing connection.
    pub(crate) fn client(&self, purpose: Purpose) -> Option<ClientConfig> {
        let mut config = ClientConfig::clone(&self.pair(purpose)?.client);
        config.alpn_protocols = vec![purpose.protocol().to_vec()];
        Some(config)
    }
}

fn verifier(
    provider: &CryptoProvider,
    checker: &Arc<CertificateChecker>,
    trust: Trust,
) -> Arc<Verifier> {
    Arc::new(Verifier {
        trust,
        checker: checker.clone(),
        algorithms: provider.signature_verification_algorithms,
    })
}

fn private(key: &[u8]) -> PrivateKeyDer<'static> {
    PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.to_vec()))
}

fn server(
    provider: &Arc<CryptoProvider>,
    checker: &Arc<CertificateChecker>,
    trust: Trust,
    presented: &CertificateDer<'static>,
    key: &[u8],
    purposes: &[Purpose],
) -> Result<Arc<ServerConfig>, rustls::Error> {
    let mut config = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(verifier(provider, checker, trust))
        .with_single_cert(vec![presented.clone()], private(key))?;
    let protocols = purposes.iter().map(|purpose| purpose.protocol().to_vec());
    config.alpn_protocols = protocols.collect();
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

fn client(
    provider: &Arc<CryptoProvider>,
    checker: &Arc<CertificateChecker>,
    trust: Trust,
    presented: &CertificateDer<'static>,
    key: &[u8],
) -> Result<Arc<ClientConfig>, rustls::Error> {
    let mut config = ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(verifier(provider, checker, trust))
        .with_client_auth_cert(vec![presented.clone()], private(key))?;
    config.resumption = Resumption::disabled();
    config.enable_sni = false;
    Ok(Arc::new(config))
}

/// A placeholder for the server name that rustls requires.
pub(crate) fn placeholder_name() -> ServerName<'static> {
    ServerName::try_from("member.invalid").expect("a name")
}

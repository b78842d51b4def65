//! RFC 6120 §13.7: TLS with remote servers, and validation of their certificates for a domain (RFC 9525, XEP-0178).

use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fmt, io};

use eider_base::https::public_authorities;
use eider_config::{Config, TlsVersion};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{WebPkiSupportedAlgorithms, aws_lc_rs};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::{Acceptor, ParsedCertificate};
use rustls::{CertificateError, CommonState, Error as TlsError, ProtocolVersion, RootCertStore};
use time::{Date, OffsetDateTime};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{LazyConfigAcceptor, TlsConnector, TlsStream};
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::FromDer as _;

use crate::certificate::{covers, dns_names};
use crate::client_identity::{service_names, xmpp_addresses};
use crate::config::{ALPN_SERVER, add_authorities};
use crate::handshake::{WRITE_BUFFER_BYTES, refuse, suite};
use crate::socket::TlsSocket;
use crate::{Error, HandshakeError, TlsContext, ascii};

/// How many of a certificate's names an error message lists.
const NAMES_SHOWN: usize = 3;
/// The prefix of an SRVName for federation (RFC 6120 §13.7.1.2.1).
const SERVICE: &str = "_xmpp-server.";

/// A connection with another server.
#[derive(Debug)]
pub struct ServerTls<T> {
    /// The encrypted stream.
    pub stream: TlsStream<TlsSocket<T>>,
    /// The certificates that the peer presented.
    pub peer_chain: PeerChain,
    /// Negotiated version.
    pub version: ProtocolVersion,
    /// Name of the negotiated suite, as `TLS13_AES_256_GCM_SHA384`.
    pub suite: &'static str,
}

impl<T> ServerTls<T> {
    fn new(mut stream: TlsStream<TlsSocket<T>>) -> Self {
        stream.get_mut().0.forbid_renegotiation();
        let connection: &CommonState = stream.get_ref().1;
        let chain = connection.peer_certificates().unwrap_or_default();
        let chain = chain
            .iter()
            .map(|certificate| certificate.clone().into_owned())
            .collect();
        let unknown = ProtocolVersion::Unknown(0);
        ServerTls {
            peer_chain: PeerChain(chain),
            version: connection.protocol_version().unwrap_or(unknown),
            suite: suite(connection),
            stream,
        }
    }
}

impl TlsContext {
    /// Performs the handshake of an inbound connection, and requests the peer's certificate. Presents the certificate for the SNI
    /// name, or else for `host`, the stream's `to`, which is not known yet with direct TLS.
    ///
    /// # Errors
    /// [`HandshakeError`], after which the connection is closed.
    pub async fn accept_server<T: AsyncRead + AsyncWrite + Unpin>(
        &self,
        socket: T,
        host: Option<&str>,
        direct: bool,
    ) -> Result<ServerTls<T>, HandshakeError> {
        let certificates = self.current();
        let start = LazyConfigAcceptor::new(Acceptor::default(), TlsSocket::from(socket)).await?;
        let name = start
            .client_hello()
            .server_name()
            .map(str::to_ascii_lowercase);
        // Some servers send the SRV target as the SNI name. If that has no certificate, use the stream's host.
        let mut candidates = name.as_deref().into_iter().chain(host);
        let found = candidates.find_map(|name| certificates.for_servers(name));
        let default = certificates.default_certificate();
        let Some(certificate) = found.or(default.filter(|_| name.is_none())) else {
            return Err(refuse(start, name).await);
        };
        let configs = &certificate.configs.servers;
        let config = if direct {
            configs.direct.clone()
        } else {
            configs.starttls.clone()
        };
        let accept = start.into_stream_with(config, |connection| {
            connection.set_buffer_limit(Some(WRITE_BUFFER_BYTES));
        });
        Ok(ServerTls::new(accept.await?.into()))
    }

    /// Performs the handshake of an outbound connection to the remote `domain`, and presents the certificate of the local `host`.
    /// `direct` means direct TLS, which offers ALPN, and `min` is the oldest TLS version to accept.
    ///
    /// # Errors
    /// [`HandshakeError`], after which the connection is closed.
    pub async fn connect_server<T: AsyncRead + AsyncWrite + Unpin>(
        &self,
        socket: T,
        host: &str,
        domain: &str,
        direct: bool,
        min: TlsVersion,
    ) -> Result<ServerTls<T>, HandshakeError> {
        let certificates = self.current();
        let certificate = certificates.for_servers(host);
        let certificate = certificate.or(certificates.default_certificate());
        let configs = &certificate
            .ok_or(HandshakeError::NoDefault)?
            .configs
            .servers;
        let connector = TlsConnector::from(match min {
            TlsVersion::V1_2 => configs.connecting.clone(),
            TlsVersion::V1_3 => configs.connecting_tls13.clone(),
        });
        let name = ServerName::try_from(ascii(domain)).map_err(io::Error::other)?;
        let limit = |connection: &mut rustls::ClientConnection| {
            connection.set_buffer_limit(Some(WRITE_BUFFER_BYTES));
        };
        let protocols = direct.then(|| ALPN_SERVER.to_vec());
        let connector = connector.with_alpn(protocols.into_iter().collect());
        let stream = connector
            .connect_with(name, TlsSocket::from(socket), limit)
            .await?;
        Ok(ServerTls::new(stream.into()))
    }
}

/// The CAs that are trusted for remote servers.
pub struct ServerAuthorities {
    roots: RootCertStore,
    /// The certificates in `federation.ca_file`. A server may present one of them as its own.
    pinned: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl fmt::Debug for ServerAuthorities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ServerAuthorities({})", self.roots.len())
    }
}

impl ServerAuthorities {
    /// Loads the system's CAs, or the built-in ones if it has none, and those in `federation.ca_file`.
    pub(crate) fn load(config: &Config) -> Result<Self, Error> {
        let mut roots = RootCertStore::empty();
        let mut pinned = Vec::new();
        if config.federation.enabled {
            // Skip system certificates that cannot be parsed.
            let known = rustls_native_certs::load_native_certs().certs;
            roots.add_parsable_certificates(known);
            if roots.is_empty() {
                roots = public_authorities();
            }
            if let Some(file) = &config.federation.ca_file {
                pinned = add_authorities(file, &mut roots)?;
            }
        }
        let algorithms = aws_lc_rs::default_provider().signature_verification_algorithms;
        Ok(ServerAuthorities {
            roots,
            pinned,
            algorithms,
        })
    }
}

/// The certificates that a remote server presented. The handshake has proved only that the server holds the key of the first.
/// [`PeerChain::validate_for`] validates them.
#[derive(Clone, Debug)]
pub struct PeerChain(Vec<CertificateDer<'static>>);

/// Why a remote server's certificate is not valid for a domain.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CertificateRejection {
    /// The server presented no certificate.
    #[error("no certificate")]
    Nothing,
    /// A certificate in the chain has expired.
    #[error("certificate expired on {0}")]
    Expired(Date),
    /// The certificate is not valid yet.
    #[error("certificate not valid before {0}")]
    Early(Date),
    /// The certificate is self-signed.
    #[error("self-signed certificate")]
    SelfSigned,
    /// The certificate's CA is not trusted, or the chain to a trusted CA is incomplete.
    #[error("certificate from an unknown CA: {0}")]
    Authority(String),
    /// The certificate is for clients, or for signing mail.
    #[error("the certificate is not valid for server authentication")]
    Use,
    /// The certificate is for other domains.
    #[error("the certificate is for {0}")]
    Name(String),
    /// The certificate names no domain.
    #[error("the certificate names no domain (subjectAltName)")]
    Nameless,
    /// Any other error.
    #[error("bad certificate: {0}")]
    Bad(String),
}

impl PeerChain {
    /// Restores the result of [`PeerChain::chain`], possibly from another member, whose handshake has verified the key.
    pub fn of_chain(chain: Vec<Vec<u8>>) -> PeerChain {
        PeerChain(chain.into_iter().map(CertificateDer::from).collect())
    }

    /// The certificates in DER, for sending to another member.
    pub fn chain(&self) -> Vec<Vec<u8>> {
        self.0
            .iter()
            .map(|certificate| certificate.to_vec())
            .collect()
    }

    /// Validates the certificate for this domain. It is checked as a server certificate in both directions, because CAs issue
    /// servers no other kind.
    ///
    /// # Errors
    /// If it is not valid.
    pub fn validate_for(
        &self,
        domain: &str,
        authorities: &ServerAuthorities,
        now: SystemTime,
    ) -> Result<(), CertificateRejection> {
        let (leaf, intermediates) = self.0.split_first().ok_or(CertificateRejection::Nothing)?;
        let bad = |error: &dyn fmt::Display| CertificateRejection::Bad(error.to_string());
        let (_, x509) = X509Certificate::from_der(leaf).map_err(|error| bad(&error))?;
        let mut names = dns_names(&x509);
        if authorities.pinned.contains(leaf) {
            // Self-signed certificates usually say CA:TRUE or have only a common name. Path validation refuses both.
            check_validity(&x509, now)?;
            if names.is_empty() {
                let common = x509.subject().iter_common_name();
                names.extend(common.filter_map(|name| name.as_str().ok()).map(ascii));
            }
        } else {
            let parsed = ParsedCertificate::try_from(leaf).map_err(|error| bad(&error))?;
            let now = now.duration_since(UNIX_EPOCH).unwrap_or_default();
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &authorities.roots,
                intermediates,
                UnixTime::since_unix_epoch(now),
                authorities.algorithms.all,
            )
            .map_err(|error| classify_error(&error, &x509))?;
        }
        let domain = ascii(domain);
        if covers(&names, &domain) {
            return Ok(());
        }
        // No DNS name matches. An SRVName or an XmppAddr may name the domain too, unless that could bypass a CA's name
        // constraints.
        if !self.is_constrained(authorities) {
            let services = service_names(&x509).into_iter();
            let services = services.filter_map(|name| Some(name.strip_prefix(SERVICE)?.to_owned()));
            names.extend(services);
            names.extend(xmpp_addresses(leaf).iter().map(|address| ascii(address)));
            if names.contains(&domain) {
                return Ok(());
            }
        }
        match names.len() {
            0 => Err(CertificateRejection::Nameless),
            all => {
                names.truncate(NAMES_SHOWN);
                let more = if all > NAMES_SHOWN { ", …" } else { "" };
                Err(CertificateRejection::Name(names.join(", ") + more))
            }
        }
    }

    /// Whether a CA in the chain, or its root, has name constraints (RFC 5280 §4.2.1.10). rustls enforces them only for DNS names
    /// and IP addresses, so other kinds of names would bypass them.
    fn is_constrained(&self, authorities: &ServerAuthorities) -> bool {
        let anchors = authorities.roots.roots.iter();
        let constrained = anchors.filter(|anchor| anchor.name_constraints.is_some());
        let constrained: Vec<_> = constrained.collect();
        self.0
            .iter()
            .any(|certificate| match X509Certificate::from_der(certificate) {
                Ok((_, x509)) => {
                    let issuer = x509.issuer().as_raw();
                    // Compare only the end, because a trust anchor's subject is stored without its DER tag and length.
                    let has_constrained_root = constrained
                        .iter()
                        .any(|anchor| issuer.ends_with(&anchor.subject));
                    has_constrained_root || !matches!(x509.name_constraints(), Ok(None))
                }
                Err(_) => true,
            })
    }
}

fn check_validity(
    certificate: &X509Certificate<'_>,
    now: SystemTime,
) -> Result<(), CertificateRejection> {
    let validity = certificate.validity();
    let (begins, ends) = (
        validity.not_before.to_datetime(),
        validity.not_after.to_datetime(),
    );
    match OffsetDateTime::from(now) {
        now if now < begins => Err(CertificateRejection::Early(begins.date())),
        now if now > ends => Err(CertificateRejection::Expired(ends.date())),
        _ => Ok(()),
    }
}

fn classify_error(error: &TlsError, leaf: &X509Certificate<'_>) -> CertificateRejection {
    let day = |since: UnixTime| {
        let at = UNIX_EPOCH + Duration::from_secs(since.as_secs());
        OffsetDateTime::from(at).date()
    };
    let TlsError::InvalidCertificate(error) = error else {
        return CertificateRejection::Bad(error.to_string());
    };
    match error {
        CertificateError::ExpiredContext { not_after, .. } => {
            CertificateRejection::Expired(day(*not_after))
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            CertificateRejection::Early(day(*not_before))
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            CertificateRejection::Use
        }
        _ if leaf.issuer().as_raw() == leaf.subject().as_raw() => CertificateRejection::SelfSigned,
        CertificateError::UnknownIssuer => {
            CertificateRejection::Authority(leaf.issuer().to_string())
        }
        other => CertificateRejection::Bad(other.to_string()),
    }
}

#[cfg(test)]
mod tests;

//! RFC 6120 §13.7.2: rustls configurations for federation, for both inbound and outbound connections.
//!
//! Whether a remote server authenticates by certificate or by dialback is known only after the handshake. Also, rustls
//! requires a client certificate to allow client authentication, which few CAs still include in server certificates. The
//! handshake therefore accepts any certificate whose key the peer holds, and
//! [`PeerChain::validate_for`](crate::PeerChain::validate_for) validates it afterwards. Sessions are never resumed, so each
//! connection presents the certificate that is validated.

use std::sync::Arc;

use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
    verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ParsedCertificate};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error as TlsError,
    ServerConfig, SignatureScheme, SupportedProtocolVersion,
};
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::{ALPN_SERVER, TLS13_ONLY};

/// The rustls configurations that present one certificate to remote servers.
pub struct ServerConfigs {
    /// For inbound connections with STARTTLS.
    pub starttls: Arc<ServerConfig>,
    /// For inbound connections with direct TLS, which use ALPN.
    pub direct: Arc<ServerConfig>,
    /// For outbound connections.
    pub connecting: Arc<ClientConfig>,
    /// For outbound connections that require TLS 1.3.
    pub connecting_tls13: Arc<ClientConfig>,
}

impl ServerConfigs {
    pub fn new(
        provider: &Arc<CryptoProvider>,
        versions: &[&'static SupportedProtocolVersion],
        key: &Arc<CertifiedKey>,
    ) -> Result<Self, TlsError> {
        let resolver = Arc::new(SingleCertAndKey::from(key.clone()));
        let any = Arc::new(AnyCertificate(provider.signature_verification_algorithms));
        let mut starttls = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(versions)?
            .with_client_cert_verifier(any.clone())
            .with_cert_resolver(resolver.clone());
        starttls.session_storage = Arc::new(NoServerSessionStorage {});
        starttls.send_tls13_tickets = 0;
        let mut direct = starttls.clone();
        direct.alpn_protocols = vec![ALPN_SERVER.to_vec()];
        let connecting = |versions| {
            let mut config = ClientConfig::builder_with_provider(provider.clone())
                .with_protocol_versions(versions)?
                .dangerous()
                .with_custom_certificate_verifier(any.clone())
                .with_client_cert_resolver(resolver.clone());
            config.resumption = Resumption::disabled();
            Ok::<_, TlsError>(Arc::new(config))
        };
        Ok(ServerConfigs {
            starttls: Arc::new(starttls),
            direct: Arc::new(direct),
            connecting: connecting(versions)?,
            connecting_tls13: connecting(TLS13_ONLY)?,
        })
    }
}

/// Accepts any certificate, and verifies only the handshake signature.
#[derive(Debug)]
struct AnyCertificate(WebPkiSupportedAlgorithms);

/// rustls reads the key from a certificate only if that is well-formed by today's rules. From others, such as those of X.509
/// version 1, the key is extracted here. They fail path validation later, so such a server is accepted only if its certificate is
/// in `federation.ca_file`, or if it can use dialback without a trusted certificate.
impl AnyCertificate {
    fn verify_tls12(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        let Some(parsed) = parse_nonstandard(certificate) else {
            return verify_tls12_signature(message, certificate, signature, &self.0);
        };
        let key = &parsed.public_key().subject_public_key.data;
        let schemes = self
            .0
            .mapping
            .iter()
            .filter(|(scheme, _)| *scheme == signature.scheme);
        let mut algorithms = schemes.flat_map(|(_, algorithms)| algorithms.iter());
        let signed = signature.signature();
        if algorithms.any(|one| one.verify_signature(key, message, signed).is_ok()) {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn verify_tls13(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        let Some(parsed) = parse_nonstandard(certificate) else {
            return verify_tls13_signature(message, certificate, signature, &self.0);
        };
        let key = SubjectPublicKeyInfoDer::from(parsed.public_key().raw);
        verify_tls13_signature_with_raw_key(message, &key, signature, &self.0)
    }
}

/// The certificate, if it can be parsed but not by rustls.
fn parse_nonstandard<'a>(certificate: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    ParsedCertificate::try_from(certificate).err()?;
    Some(X509Certificate::from_der(certificate).ok()?.1)
}

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        self.verify_tls12(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        self.verify_tls13(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

impl ClientCertVerifier for AnyCertificate {
    /// A server without a certificate can still use dialback.
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, TlsError> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        self.verify_tls12(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        self.verify_tls13(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

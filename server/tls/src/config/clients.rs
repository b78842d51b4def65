//! RFC 5280: client certificates, which are requested but never required.
//!
//! A client whose certificate is expired or from an untrusted CA can still log in with a password, like a client without one.
//! The handshake therefore accepts any certificate whose key the client holds, and [`ClientAuthorities::check`] validates it
//! afterwards. That also covers the certificate that a resumed connection inherits from an earlier handshake.

use std::path::Path;
use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    DigitallySignedStruct, DistinguishedName, Error as TlsError, RootCertStore, SignatureScheme,
};

use crate::{Error, pem};

/// Adds the CAs of a PEM file, and returns their certificates.
pub fn add_authorities(
    file: &Path,
    roots: &mut RootCertStore,
) -> Result<Vec<CertificateDer<'static>>, Error> {
    let bad = |reason: String| Error::Authorities {
        path: file.to_owned(),
        reason,
    };
    let bytes = std::fs::read(file).map_err(|error| bad(error.to_string()))?;
    let certificates = pem::read(&bytes).map_err(bad)?.certificates;
    for certificate in &certificates {
        let added = roots.add(certificate.clone());
        added.map_err(|error| bad(error.to_string()))?;
    }
    Ok(certificates)
}

/// The CAs that are trusted for logins with a client certificate.
#[derive(Debug)]
pub struct ClientAuthorities(Arc<dyn ClientCertVerifier>);

impl ClientAuthorities {
    /// From a PEM file.
    pub fn load(file: &Path, provider: &Arc<CryptoProvider>) -> Result<Self, Error> {
        let mut roots = RootCertStore::empty();
        add_authorities(file, &mut roots)?;
        let builder =
            WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone());
        let verifier = builder.allow_unauthenticated().build();
        let verifier = verifier.map_err(|error| Error::Authorities {
            path: file.to_owned(),
            reason: error.to_string(),
        })?;
        Ok(ClientAuthorities(verifier))
    }

    /// Checks that a chain's leaf, whose key the client holds, is currently valid for a login.
    pub fn check(&self, chain: &[CertificateDer<'_>], now: UnixTime) -> Result<(), TlsError> {
        let (certificate, intermediates) = chain
            .split_first()
            .ok_or(TlsError::NoCertificatesPresented)?;
        self.0.verify_client_cert(certificate, intermediates, now)?;
        Ok(())
    }

    /// Returns the result of a signature check, but lets the handshake continue if the certificate cannot be parsed. That is safe
    /// because [`check`](Self::check) rejects such a certificate.
    fn tolerate_unparsable(
        certificate: &CertificateDer<'_>,
        verified: Result<HandshakeSignatureValid, TlsError>,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        match ParsedCertificate::try_from(certificate) {
            Ok(_) => verified,
            Err(_) => Ok(HandshakeSignatureValid::assertion()),
        }
    }
}

impl ClientCertVerifier for ClientAuthorities {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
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
        let verified = self
            .0
            .verify_tls12_signature(message, certificate, signature);
        Self::tolerate_unparsable(certificate, verified)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        let verified = self
            .0
            .verify_tls13_signature(message, certificate, signature);
        Self::tolerate_unparsable(certificate, verified)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

//! RFC 6120 §5, XEP-0368: a client-side TLS handshake that returns the server's certificate, so that checks can inspect it.

use std::io;
use std::sync::Arc;

use eider_tls::covers;
use parking_lot::Mutex;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, SignatureScheme};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use x509_parser::prelude::{FromDer as _, X509Certificate};

/// The ALPN protocol for clients (XEP-0368).
pub const XMPP: &str = "xmpp-client";
/// The ALPN protocol for servers.
pub const XMPP_SERVER: &str = "xmpp-server";

/// The certificate that a listener presents.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PresentedCertificate {
    /// Domains the certificate names.
    pub names: Vec<String>,
    /// Seconds since 1970.
    pub not_before: i64,
    /// Seconds since 1970.
    pub not_after: i64,
}

impl PresentedCertificate {
    /// Why a client would reject the certificate for `domain` at `now` (Unix time), as the rest of a sentence that starts with
    /// "the certificate". The issuer is not checked.
    pub fn fault(&self, domain: &str, now: i64) -> Option<String> {
        let fault = if !covers(&self.names, domain) {
            format!("is only valid for {}", self.names.join(", "))
        } else if self.not_after < now {
            format!("expired {} days ago", (now - self.not_after) / 86_400)
        } else if self.not_before > now {
            "is not valid yet".to_owned()
        } else {
            return None;
        };
        Some(fault)
    }
}

/// Accepts any certificate and saves it for inspection; nothing secret is sent over the connection. The server must still prove
/// that it has the private key.
#[derive(Debug)]
struct LeafRecorder {
    provider: CryptoProvider,
    leaf: Mutex<Option<CertificateDer<'static>>>,
}

impl ServerCertVerifier for LeafRecorder {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        *self.leaf.lock() = Some(leaf.clone().into_owned());
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signed, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider
            .signature_verification_algorithms
            .supported_schemes()
    }
}

/// Performs the TLS handshake for a host, with the given ALPN protocol.
///
/// # Errors
/// If the handshake fails.
pub async fn handshake(
    stream: TcpStream,
    host: &str,
    protocol: Option<&str>,
) -> io::Result<(TlsStream<TcpStream>, PresentedCertificate)> {
    let other = |error: &dyn std::fmt::Display| io::Error::other(error.to_string());
    let recorder = Arc::new(LeafRecorder {
        provider: aws_lc_rs::default_provider(),
        leaf: Mutex::default(),
    });
    let mut config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| other(&error))?
        .dangerous()
        .with_custom_certificate_verifier(recorder.clone())
        .with_no_client_auth();
    config.alpn_protocols = protocol.map(Into::into).into_iter().collect();
    let name = ServerName::try_from(host.to_owned()).map_err(|error| other(&error))?;
    let connector = TlsConnector::from(Arc::new(config));
    let stream = connector.connect(name, stream).await?;
    let leaf = recorder.leaf.lock().take();
    let leaf = leaf.ok_or_else(|| other(&"no certificate"))?;
    let (_, leaf) = X509Certificate::from_der(&leaf).map_err(|error| other(&error))?;
    let presented = PresentedCertificate {
        names: eider_tls::dns_names(&leaf),
        not_before: leaf.validity().not_before.timestamp(),
        not_after: leaf.validity().not_after.timestamp(),
    };
    Ok((stream, presented))
}

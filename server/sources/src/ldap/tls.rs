//! TLS to the servers of a directory: trusted CAs, pinned certificates and the client certificate.

use std::net::Ipv6Addr;
use std::path::Path;
use std::sync::Arc;

use axum::http::Uri;
use eider_config::sources::LdapSettings;
use ldap3::{LdapConnSettings, StdStream};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use tokio::net::TcpStream;

use crate::{Fault, authorities};

/// The TLS settings of one directory.
pub(super) struct Tls {
    config: Arc<ClientConfig>,
    verifier: Verifier,
}

/// Accepts a certificate from a trusted CA, or a certificate that is itself in the configuration (*pinned*). Pinning is needed
/// because Samba's certificate has no subject alternative name, and a self-signed certificate is usually marked as a CA. Neither
/// passes the usual checks.
#[derive(Debug, Clone)]
struct Verifier {
    usual: Arc<WebPkiServerVerifier>,
    pinned: Vec<CertificateDer<'static>>,
    /// The name to verify instead of the one that the LDAP library passes. It is set for IPv6 addresses.
    name: Option<ServerName<'static>>,
}

fn certificates(pem: &[u8], origin: &str) -> Result<Vec<CertificateDer<'static>>, Fault> {
    let all = Vec::from_iter(CertificateDer::pem_slice_iter(pem).map_while(Result::ok));
    if all.is_empty() {
        return Err(Fault(format!("{origin} contains no certificate")));
    }
    Ok(all)
}

fn read(file: &Path) -> Result<Vec<CertificateDer<'static>>, Fault> {
    let name = file.display().to_string();
    let pem = std::fs::read(file).map_err(|error| Fault(format!("{name}: {error}")))?;
    certificates(&pem, &name)
}

impl Tls {
    pub(super) fn new(settings: &LdapSettings) -> Result<Tls, Fault> {
        let (mut roots, pinned) = match (&settings.ca_pem, &settings.ca_file) {
            (Some(pem), _) => (
                RootCertStore::empty(),
                certificates(pem.as_bytes(), "ca_pem")?,
            ),
            (None, Some(file)) => (RootCertStore::empty(), read(file)?),
            (None, None) => (authorities(None)?, Vec::new()),
        };
        // Each configured certificate is both pinned and trusted as a CA, because the option may hold either kind.
        roots.add_parsable_certificates(pinned.clone());
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let usual = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider.clone());
        let verifier = Verifier {
            usual: usual.build().map_err(Fault::new)?,
            pinned,
            name: None,
        };
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(Fault::new)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier.clone()));
        let config = match (&settings.client_certificate_file, &settings.client_key) {
            (Some(file), Some(key)) => {
                let key = PrivateKeyDer::from_pem_slice(key.reveal().as_bytes());
                let key = key.map_err(|_| {
                    Fault::new("client_key is not an unencrypted private key in PEM format")
                })?;
                let config = builder.with_client_auth_cert(read(file)?, key);
                config.map_err(|error| {
                    Fault(format!(
                        "cannot use client_key with {}: {error}",
                        file.display()
                    ))
                })?
            }
            _ => builder.with_no_client_auth(),
        };
        Ok(Tls {
            config: Arc::new(config),
            verifier,
        })
    }

    /// The options and the URL with which the LDAP library connects to a server. The library cannot use an IPv6 address as a TLS
    /// name, so for such an address it gets an open socket and a placeholder URL.
    pub(super) async fn prepare(&self, url: &str) -> Result<(LdapConnSettings, String), Fault> {
        let uri = url.parse::<Uri>().map_err(Fault::new)?;
        let Ok(address) = uri
            .host()
            .unwrap_or_default()
            .trim_matches(['[', ']'])
            .parse::<Ipv6Addr>()
        else {
            return Ok((
                LdapConnSettings::new().set_config(self.config.clone()),
                url.to_owned(),
            ));
        };
        let scheme = uri.scheme_str().unwrap_or_default();
        let port = uri
            .port_u16()
            .unwrap_or(if scheme == "ldaps" { 636 } else { 389 });
        let socket = TcpStream::connect((address, port)).await;
        let socket = socket.and_then(TcpStream::into_std).map_err(Fault::new)?;
        let (mut config, mut verifier) = (ClientConfig::clone(&self.config), self.verifier.clone());
        verifier.name = Some(ServerName::from(address));
        config
            .dangerous()
            .set_certificate_verifier(Arc::new(verifier));
        config.enable_sni = false;
        let options = LdapConnSettings::new().set_config(Arc::new(config));
        Ok((
            options.set_std_stream(StdStream::Tcp(socket)),
            format!("{scheme}://placeholder.invalid"),
        ))
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self
            .pinned
            .iter()
            .any(|pinned| pinned[..] == certificate[..])
        {
            let name = self.name.as_ref().unwrap_or(name);
            return self
                .usual
                .verify_server_cert(certificate, intermediates, name, ocsp, now);
        }
        // For a pinned certificate, only the expiry is checked, and neither the name nor the issuer.
        let parsed = x509_parser::parse_x509_certificate(certificate);
        let (_, parsed) = parsed.map_err(|_| CertificateError::BadEncoding)?;
        if parsed.validity().not_after.timestamp() < now.as_secs() as i64 {
            return Err(CertificateError::Expired.into());
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}

//! RFC 5280: a certificate chain with its private key, and the properties that the server reads from it.

use std::net::IpAddr;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use aws_lc_rs::digest;
use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer as _;
use x509_parser::signature_algorithm::SignatureAlgorithm;

use crate::Error;
use crate::choice::{Origin, Rank};
use crate::config::{ConfigFactory, Configs};
use crate::directory::UsableCertificate;

/// A certificate that the server presents to clients.
pub struct HostCertificate {
    /// The file it came from.
    pub source: PathBuf,
    /// Whether it is from a file, from ACME or from the local CA.
    pub origin: Origin,
    info: CertificateInfo,
    /// Whether its files are named `HOST.pem`, `HOST.crt` and `HOST.key`, or `HOST/fullchain.pem` and `HOST/privkey.pem`. That
    /// decides between certificates that are otherwise equally good and equally new.
    pub(crate) has_preferred_name: bool,
    /// The rustls configurations that present it.
    pub(crate) configs: Configs,
}

impl std::fmt::Debug for HostCertificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HostCertificate")
            .field("source", &self.source)
            .field("names", &self.names)
            .finish_non_exhaustive()
    }
}

impl Deref for HostCertificate {
    type Target = CertificateInfo;

    fn deref(&self) -> &CertificateInfo {
        &self.info
    }
}

impl HostCertificate {
    /// Builds the rustls configurations for a loaded certificate and its key.
    pub(crate) fn new(
        found: UsableCertificate,
        origin: Origin,
        factory: &ConfigFactory,
    ) -> Result<Self, Error> {
        let key = CertifiedKey::new(found.chain, found.key);
        Ok(HostCertificate {
            source: found.source,
            origin,
            info: found.info,
            has_preferred_name: found.has_preferred_name,
            configs: factory.configs(Arc::new(key))?,
        })
    }

    /// Its rank among the certificates for one name. The highest is presented.
    pub(crate) fn rank(&self, now: SystemTime) -> Rank {
        self.info.rank(self.origin, self.has_preferred_name, now)
    }
}

/// What is read from a leaf certificate.
#[derive(Clone, Debug)]
pub struct CertificateInfo {
    /// The subjectAltName's DNS names in lower case, including `*.` wildcards, and its IP addresses.
    pub names: Vec<String>,
    /// Start of its validity.
    pub not_before: SystemTime,
    /// End of its validity.
    pub not_after: SystemTime,
    /// Channel binding data of `tls-server-end-point` (RFC 5929 §4.1); `None`
    /// where the signature algorithm leaves it undefined.
    pub end_point: Option<Vec<u8>>,
}

impl CertificateInfo {
    /// Parses a certificate, which must name a domain or an address.
    pub(crate) fn read(leaf: &CertificateDer<'_>) -> Result<Self, String> {
        let (_, certificate) = X509Certificate::from_der(leaf)
            .map_err(|error| format!("the certificate cannot be parsed: {error}"))?;
        let names = dns_names(&certificate);
        if names.is_empty() {
            return Err("the certificate names no domain (subjectAltName)".to_owned());
        }
        let at = |seconds: i64| {
            SystemTime::UNIX_EPOCH + Duration::from_secs(u64::try_from(seconds).unwrap_or(0))
        };
        Ok(CertificateInfo {
            names,
            not_before: at(certificate.validity().not_before.timestamp()),
            not_after: at(certificate.validity().not_after.timestamp()),
            end_point: end_point(&certificate, leaf),
        })
    }

    /// Whether a certificate is valid at a time.
    pub fn is_valid_at(&self, now: SystemTime) -> bool {
        self.not_before <= now && now <= self.not_after
    }

    pub(crate) fn rank(&self, origin: Origin, has_preferred_name: bool, now: SystemTime) -> Rank {
        Rank {
            is_valid: self.is_valid_at(now),
            origin,
            not_before: self.not_before,
            has_preferred_name,
            not_after: self.not_after,
        }
    }
}

/// Whether a certificate's names match a domain in ASCII form, exactly or by a wildcard (RFC 9525 §6.3).
pub fn covers(names: &[String], domain: &str) -> bool {
    let parent = domain.split_once('.').map(|(_, parent)| parent);
    names.iter().any(|name| match name.strip_prefix("*.") {
        Some(base) => parent == Some(base),
        None => name == domain,
    })
}

/// The entries of the subjectAltName. Empty if the extension is missing or invalid.
pub(crate) fn alternative_names<'a, 'der>(
    certificate: &'a X509Certificate<'der>,
) -> &'a [GeneralName<'der>] {
    match certificate.subject_alternative_name() {
        Ok(Some(extension)) => &extension.value.general_names,
        _ => &[],
    }
}

/// Domains and addresses of the subjectAltName.
pub fn dns_names(certificate: &X509Certificate<'_>) -> Vec<String> {
    let names = alternative_names(certificate).iter();
    let names = names.filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
        GeneralName::IPAddress(octets) => match octets.len() {
            4 => <[u8; 4]>::try_from(*octets)
                .ok()
                .map(|ip| IpAddr::from(ip).to_string()),
            _ => <[u8; 16]>::try_from(*octets)
                .ok()
                .map(|ip| IpAddr::from(ip).to_string()),
        },
        _ => None,
    });
    names.collect()
}

/// RFC 5929 §4.1: the certificate hashed with the hash of its signature, MD5 and
/// SHA-1 replaced by SHA-256. `None` for signatures without one hash (Ed25519).
fn end_point(certificate: &X509Certificate<'_>, der: &[u8]) -> Option<Vec<u8>> {
    let oid = certificate.signature_algorithm.algorithm.to_id_string();
    let pss = match SignatureAlgorithm::try_from(&certificate.signature_algorithm) {
        Ok(SignatureAlgorithm::RSASSA_PSS(parameters)) => {
            Some(parameters.hash_algorithm_oid().to_id_string())
        }
        _ => None,
    };
    let algorithm = match pss.as_deref().unwrap_or(&oid) {
        // The OIDs of signatures with MD5, SHA-1 or SHA-256, and of SHA-1 and SHA-256 themselves for RSA-PSS.
        "1.2.840.113549.1.1.4"
        | "1.2.840.113549.1.1.5"
        | "1.2.840.10045.4.1"
        | "1.3.14.3.2.26"
        | "1.2.840.113549.1.1.11"
        | "1.2.840.10045.4.3.2"
        | "2.16.840.1.101.3.4.2.1" => &digest::SHA256,
        "1.2.840.113549.1.1.12" | "1.2.840.10045.4.3.3" | "2.16.840.1.101.3.4.2.2" => {
            &digest::SHA384
        }
        "1.2.840.113549.1.1.13" | "1.2.840.10045.4.3.4" | "2.16.840.1.101.3.4.2.3" => {
            &digest::SHA512
        }
        _ => return None,
    };
    Some(digest::digest(algorithm, der).as_ref().to_vec())
}

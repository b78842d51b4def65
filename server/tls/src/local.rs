//! RFC 5280: the server's local CA, which issues certificates for hosts that have no other.
//!
//! Its files are in the data directory: `ca.pem` for clients to trust, and `local-authority/ca.key` and
//! `local-authority/<host>.pem`, both with mode 0600.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use crate::Error;
use crate::certificate::CertificateInfo;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// How long the CA is valid, in days.
const AUTHORITY_DAYS: u32 = 20 * 365;
/// How long a host's certificate is valid, in days; some clients refuse more than 398.
const HOST_DAYS: u32 = 397;
/// A host's certificate is reissued when fewer days are left.
const RENEW_DAYS: u32 = 30;

/// The certificate of the local CA, which clients have to trust.
pub fn authority_file(data_directory: &Path) -> PathBuf {
    data_directory.join("ca.pem")
}

/// Where the CA keeps its key, and the certificates of hosts.
pub fn directory(data_directory: &Path) -> PathBuf {
    data_directory.join("local-authority")
}

/// The file with the chain and key for a host in ASCII form. It is reissued if it is missing, expiring, unreadable or from
/// another CA.
///
/// # Errors
/// [`Error`] if files cannot be read or written.
pub fn certificate_for(
    data_directory: &Path,
    host: &str,
    now: SystemTime,
) -> Result<PathBuf, Error> {
    let directory = directory(data_directory);
    let authority = Authority::open(data_directory, now)?;
    let file = directory.join(format!("{}.pem", host.replace(['/', '\0'], "_")));
    if !is_current(&file, host, &authority.pem, now) {
        authority.issue(&file, host, now)?;
    }
    Ok(file)
}

/// The local CA's certificate and key.
pub struct Authority {
    pem: String,
    key: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// Reads the CA, or creates it on first use.
    ///
    /// # Errors
    /// [`Error`] if files cannot be read or written.
    pub fn open(data_directory: &Path, now: SystemTime) -> Result<Self, Error> {
        let directory = directory(data_directory);
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&directory)
            .map_err(|source| Error::Io {
                path: directory.clone(),
                source,
            })?;
        let (certificate, key) = (authority_file(data_directory), directory.join("ca.key"));
        if !key.exists() || !certificate.exists() {
            Self::create(&certificate, &key, now)?;
        }
        let read = |path: &Path| {
            fs::read_to_string(path).map_err(|source| Error::Io {
                path: path.to_owned(),
                source,
            })
        };
        let pem = read(&certificate)?;
        let key = read(&key)?;
        let issuer = Issuer::from_ca_cert_pem(&pem, KeyPair::from_pem(&key)?)?;
        Ok(Authority { pem, key, issuer })
    }

    /// The CA's certificate followed by its private key, as PEM.
    pub fn to_pem(&self) -> String {
        format!("{}{}", self.pem, self.key)
    }

    /// Replaces the CA with one from [`Authority::to_pem`], so that all members of a cluster share one CA. Host certificates are
    /// reissued when they are next loaded.
    ///
    /// # Errors
    /// [`Error`] if files cannot be written.
    pub fn adopt(data_directory: &Path, pem: &str) -> Result<(), Error> {
        let end = pem.find("-----BEGIN PRIVATE KEY").unwrap_or(pem.len());
        let (certificate, key) = pem.split_at(end);
        write(&directory(data_directory).join("ca.key"), key, 0o600)?;
        write(&authority_file(data_directory), certificate, 0o644)
    }

    fn create(certificate: &Path, key: &Path, now: SystemTime) -> Result<(), Error> {
        let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let mut params = params(Vec::new(), "Eider local authority", now, AUTHORITY_DAYS)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let signed = params.self_signed(&pair)?;
        // Write the key first. If the process crashes between the two writes, the next start creates the CA again.
        write(key, pair.serialize_pem(), 0o600)?;
        write(certificate, signed.pem(), 0o644)
    }

    fn issue(&self, file: &Path, host: &str, now: SystemTime) -> Result<(), Error> {
        let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let mut params = params(vec![host.to_owned()], host, now, HOST_DAYS)?;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let signed = params.signed_by(&pair, &self.issuer)?;
        let pem = format!("{}{}{}", signed.pem(), self.pem, pair.serialize_pem());
        write(file, &pem, 0o600)
    }
}

fn params(
    names: Vec<String>,
    common_name: &str,
    now: SystemTime,
    days: u32,
) -> Result<CertificateParams, Error> {
    let mut params = CertificateParams::new(names)?;
    let mut subject = DistinguishedName::new();
    // X.520 limits a common name to 64 characters. Truncating is safe, because clients check only the subjectAltName.
    subject.push(
        DnType::CommonName,
        common_name.chars().take(64).collect::<String>(),
    );
    params.distinguished_name = subject;
    // Start a day early, for clients whose clocks are behind.
    params.not_before = (now - DAY).into();
    params.not_after = (now + DAY * days).into();
    Ok(params)
}

/// Whether the file has a certificate for the host from this CA, with enough time left.
fn is_current(file: &Path, host: &str, authority: &str, now: SystemTime) -> bool {
    let Ok(pem) = fs::read_to_string(file) else {
        return false;
    };
    let Ok(leaf) = CertificateDer::from_pem_slice(pem.as_bytes()) else {
        return false;
    };
    let Ok(info) = CertificateInfo::read(&leaf) else {
        return false;
    };
    pem.contains(authority.trim())
        && info.names.iter().any(|name| name == host)
        && info.not_before <= now
        && now + DAY * RENEW_DAYS < info.not_after
}

/// Writes a file atomically, by renaming a temporary file.
///
/// # Errors
/// [`Error::Io`] if it cannot be written.
pub fn write(file: &Path, bytes: impl AsRef<[u8]>, mode: u32) -> Result<(), Error> {
    let temporary = file.with_extension("new");
    let result = (|| {
        let mut out = fs::OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(mode)
            .open(&temporary)?;
        out.write_all(bytes.as_ref())?;
        out.sync_all()?;
        fs::rename(&temporary, file)
    })();
    result.map_err(|source| Error::Io {
        path: file.to_owned(),
        source,
    })
}

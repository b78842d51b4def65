//! TLS for all connections: reloadable certificates, rustls configurations and handshakes (RFC 7590, RFC 9325).
//!
//! All listeners share one [`TlsContext`]. Each handshake takes a single snapshot of it, so that channel binding refers to
//! the certificate that was presented, even if a reload happens meanwhile.

pub mod acme;
mod certificate;
mod certificates;
mod choice;
mod client_identity;
mod config;
mod directory;
mod handshake;
mod listing;
pub mod local;
mod pem;
mod seal;
mod servers;
mod socket;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use acme::{Issued, Published};
pub use certificate::{HostCertificate, covers, dns_names};
pub use certificates::{CertificateSet, ascii};
pub use choice::Origin;
pub use client_identity::{valid_from, xmpp_addresses};
pub use config::ALPN_HTTP;
use config::ConfigFactory;
pub use directory::{Directory, IgnoredFile, UsableCertificate};
use eider_config::Config;
pub use handshake::{HandshakeError, Hello, TlsInfo, TlsKind, accept, answer};
pub use local::{Authority, authority_file};
use parking_lot::RwLock;
pub use seal::{KeyRing, Seal};
pub use servers::{PeerChain, ServerAuthorities, ServerTls};
pub use socket::ClientSocket;

/// A problem with certificates or keys.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file or directory cannot be read or written.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: std::io::Error,
    },
    /// A file in the certificate directory is unusable. The certificate previously loaded from it, if any, stays in use.
    #[error("{}: {reason}", path.display())]
    BadFile {
        /// The file with the certificate.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
    /// The certificate in use has expired or is not valid yet.
    #[error("{}: the certificate is outside its validity period", path.display())]
    Expired {
        /// The file with the certificate.
        path: PathBuf,
    },
    /// A certificate in use has disappeared from the directory. It stays in use until the server exits.
    #[error("{}: the certificate is gone from this file; it stays in use until the next restart", path.display())]
    Vanished {
        /// The file that contained it.
        path: PathBuf,
    },
    /// A host has no certificate, and the local CA is disabled.
    #[error("no certificate for the host {host}")]
    NoCertificate {
        /// The host as configured.
        host: String,
    },
    /// An unreadable file may contain a host's certificate, so the server does not silently substitute one from the local CA.
    #[error("{}: {reason}; it may contain the certificate for {host}, so the local CA does not issue one", path.display())]
    Unreadable {
        /// The host as configured.
        host: String,
        /// The file or directory.
        path: PathBuf,
        /// Why it cannot be read.
        reason: String,
    },
    /// The local certificate authority failed.
    #[error("local certificate authority: {0}")]
    Local(#[from] rcgen::Error),
    /// rustls rejects the configuration.
    #[error("TLS configuration: {0}")]
    Rustls(#[from] rustls::Error),
    /// A file of trusted CA certificates is unusable.
    #[error("{}: {reason}", path.display())]
    Authorities {
        /// The configured file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
}

impl From<IgnoredFile> for Error {
    fn from(IgnoredFile { path, reason, .. }: IgnoredFile) -> Self {
        Error::BadFile { path, reason }
    }
}

/// The maximum number of ignored files logged for one load. `eider check` lists them all.
const IGNORED_FILES_LOGGED: usize = 20;

/// Logs why unneeded files are ignored, except for files that the previous load already reported.
fn log_ignored(old: &CertificateSet, new: &CertificateSet) {
    let unlogged = new
        .ignored_files
        .iter()
        .filter(|file| !old.ignored_files.contains(file));
    for (count, file) in unlogged.enumerate() {
        if count == IGNORED_FILES_LOGGED {
            tracing::info!("more certificate files are ignored; `eider check` lists them");
            break;
        }
        tracing::info!("{} is ignored: {}", file.path.display(), file.reason);
    }
}

/// Creates the default certificate directory, because the documentation tells operators to put files there. Errors are
/// ignored, since the directory is optional.
fn make_directory(config: &Config) {
    use std::os::unix::fs::DirBuilderExt as _;
    if config.tls.certificate_directory.is_none() {
        let mut builder = std::fs::DirBuilder::new();
        let _ = builder.mode(0o700).create(config.certificate_directory());
    }
}

/// The current certificates and TLS configurations. A reload replaces them atomically.
pub struct TlsContext {
    factory: ConfigFactory,
    current: RwLock<Arc<CertificateSet>>,
    /// Certificates obtained with ACME, by the host that they were ordered for.
    ordered: RwLock<BTreeMap<String, Vec<Arc<HostCertificate>>>>,
    server_authorities: RwLock<Arc<ServerAuthorities>>,
    /// Provides the responses to ACME challenges. It is unset until the ACME records are available.
    pub published: OnceLock<Arc<Published>>,
}

impl std::fmt::Debug for TlsContext {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TlsContext").finish_non_exhaustive()
    }
}

impl TlsContext {
    /// Loads the certificate directory and issues missing certificates from the local CA. Returns the context, and the
    /// problems that do not prevent the server from running.
    ///
    /// # Errors
    /// [`Error`] if no host would have a certificate, or the configuration is unusable.
    pub fn load(config: &Config, now: SystemTime) -> Result<(Self, Vec<Error>), Error> {
        let factory = ConfigFactory::new(config)?;
        let authorities = ServerAuthorities::load(config)?;
        make_directory(config);
        let empty = CertificateSet::default();
        let (set, mut problems) = CertificateSet::load(config, &factory, &empty, &[], now)?;
        if set.is_empty()
            && let Some(problem) = problems.pop()
        {
            return Err(problem);
        }
        log_ignored(&empty, &set);
        Ok((
            Self {
                factory,
                current: RwLock::new(Arc::new(set)),
                ordered: RwLock::default(),
                server_authorities: RwLock::new(Arc::new(authorities)),
                published: OnceLock::new(),
            },
            problems,
        ))
    }

    /// Reloads the certificate directory for all later handshakes. If a file is broken, the certificate previously loaded
    /// from it stays in use. `min_version`, the CAs for client certificates and the session cache change only on restart.
    ///
    /// # Errors
    /// [`Error`] if the directory cannot be read. Nothing changes in that case.
    pub fn reload(&self, config: &Config, now: SystemTime) -> Result<Vec<Error>, Error> {
        let authorities = ServerAuthorities::load(config)?;
        let old = self.current();
        let ordered = self.ordered.read().clone().into_iter();
        let ordered = ordered.filter(|(host, _)| config.host(host).is_some());
        let ordered: Vec<_> = ordered.flat_map(|(_, all)| all).collect();
        let (set, problems) = CertificateSet::load(config, &self.factory, &old, &ordered, now)?;
        log_ignored(&old, &set);
        *self.current.write() = Arc::new(set);
        *self.server_authorities.write() = Arc::new(authorities);
        Ok(problems)
    }

    /// Installs the certificates obtained with ACME for a host. A valid file in the certificate directory takes precedence.
    ///
    /// # Errors
    /// [`Error`] if one of them is unusable. Nothing changes in that case.
    pub fn take(
        &self,
        config: &Config,
        host: &str,
        issued: &[Issued],
        now: SystemTime,
    ) -> Result<Vec<Error>, Error> {
        let path = PathBuf::from(format!("the public certificate of {host}"));
        let usable = |issued: &Issued| {
            let pem = format!("{}\n{}", issued.chain, issued.key);
            let found = directory::read_bytes(&path, pem.as_bytes(), now);
            let found = found.map_err(|reason| Error::BadFile {
                path: path.clone(),
                reason,
            });
            HostCertificate::new(found?, Origin::Ordered, &self.factory).map(Arc::new)
        };
        let usable = issued.iter().map(usable).collect::<Result<Vec<_>, _>>()?;
        self.ordered.write().insert(host.to_owned(), usable);
        self.reload(config, now)
    }

    /// Whether the certificate directory has changed since it was loaded. This blocks on file I/O, so do not call it on an
    /// async worker thread.
    pub fn is_stale(&self, config: &Config) -> bool {
        self.current().is_stale(config)
    }

    /// The CAs that are trusted for the certificates of remote servers.
    pub fn server_authorities(&self) -> Arc<ServerAuthorities> {
        self.server_authorities.read().clone()
    }

    /// The certificates in use.
    pub fn current(&self) -> Arc<CertificateSet> {
        self.current.read().clone()
    }
}

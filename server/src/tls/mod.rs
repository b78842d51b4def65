//! TLS of streams: certificates with hot swap, configurations, handshakes (RFC 7590, RFC 9325)
//!
//! [`TlsContext`] is shared by all listeners. A handshake takes one snapshot of
//! it, so that the certificate named in the channel binding is the one shown.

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

use parking_lot::RwLock;

use crate::config::Config;

pub use certificate::HostCertificate;
pub(crate) use certificate::{covers, dns_names};
pub use certificates::CertificateSet;
pub(crate) use certificates::ascii;
pub use client_identity::xmpp_addresses;
pub use handshake::{HandshakeError, TlsFacts, TlsKind, accept};
pub use local::{Authority, authority_file};
pub use seal::Seal;
pub use servers::{PeerChain, ServerAuthorities, ServerTls};
pub use socket::ClientSocket;

pub(crate) use choice::Origin;
pub(crate) use directory::{Directory, PassedOver, Usable};

pub use config::ALPN_HTTP;

use acme::{Issued, Published};
use config::ConfigFactory;

/// What can be wrong with certificates and keys.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file or directory cannot be read or written.
    #[error("{}: {source}", path.display())]
    Io {
        /// What was read or written.
        path: PathBuf,
        /// Why not.
        source: std::io::Error,
    },
    /// A file of the certificate directory is unusable; the one loaded before, if any, stays in use.
    #[error("{}: {reason}", path.display())]
    BadFile {
        /// The file with the certificate.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
    /// The certificate in use is no longer valid, or not yet.
    #[error("{}: the certificate is outside its validity period", path.display())]
    Expired {
        /// The file with the certificate.
        path: PathBuf,
    },
    /// A certificate in use is no longer where it was; it stays until the server ends.
    #[error("{}: the certificate that was there is gone; it is shown until the next start", path.display())]
    Vanished {
        /// The file that was there.
        path: PathBuf,
    },
    /// A host that is served has no certificate and may not have a local one.
    #[error("no certificate for the host {host}")]
    NoCertificate {
        /// The host as configured.
        host: String,
    },
    /// A host may have a certificate that cannot be read: it is not given one of the local authority without a word.
    #[error("{}: {reason}; it may hold the certificate of {host}, which gets none of the server's own authority in its place", path.display())]
    Unread {
        /// The host as configured.
        host: String,
        /// The file or folder.
        path: PathBuf,
        /// Why it cannot be read.
        reason: String,
    },
    /// The local certificate authority failed.
    #[error("local certificate authority: {0}")]
    Local(#[from] rcgen::Error),
    /// rustls refuses the configuration.
    #[error("TLS configuration: {0}")]
    Rustls(#[from] rustls::Error),
    /// A file with authorities is unusable.
    #[error("{}: {reason}", path.display())]
    Authorities {
        /// The configured file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
}

impl From<PassedOver> for Error {
    fn from(PassedOver { path, reason, .. }: PassedOver) -> Self {
        Error::BadFile { path, reason }
    }
}

/// Files of no use that are named in the log after one reading; `eider check` names them all.
const IDLE_NAMED: usize = 20;

/// Says of files that nobody misses why they are passed over, unless it was said before.
fn tell_idle(old: &CertificateSet, new: &CertificateSet) {
    let untold = new.idle.iter().filter(|file| !old.idle.contains(file));
    for (count, file) in untold.enumerate() {
        if count == IDLE_NAMED {
            tracing::info!("more files are passed over; eider check names them");
            break;
        }
        tracing::info!("{} is passed over: {}", file.path.display(), file.reason);
    }
}

/// Makes the certificate directory in its default place, where people are told to put files. A failure is no matter: the
/// directory may be missing.
fn make_directory(config: &Config) {
    use std::os::unix::fs::DirBuilderExt as _;
    if config.tls.certificate_directory.is_none() {
        let mut builder = std::fs::DirBuilder::new();
        let _ = builder.mode(0o700).create(config.certificate_directory());
    }
}

/// The certificates and configurations valid now, replaced whole on reload.
pub struct TlsContext {
    factory: ConfigFactory,
    current: RwLock<Arc<CertificateSet>>,
    /// Certificates of a public authority, by the host that they were ordered for.
    ordered: RwLock<BTreeMap<String, Vec<Arc<HostCertificate>>>>,
    server_authorities: RwLock<Arc<ServerAuthorities>>,
    /// Answers that authority, once there is anything to answer.
    pub(crate) published: OnceLock<Arc<Published>>,
}

impl std::fmt::Debug for TlsContext {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TlsContext").finish_non_exhaustive()
    }
}

impl TlsContext {
    /// Loads the certificate directory, makes what the local authority owes, and
    /// returns with the context what is wrong though the server can run.
    ///
    /// # Errors
    /// [`Error`] where no host at all would have a certificate, or the
    /// configuration cannot be used.
    pub fn load(config: &Config, now: SystemTime) -> Result<(Self, Vec<Error>), Error> {
        let factory = ConfigFactory::new(config)?;
        let authorities = ServerAuthorities::load(config)?;
        make_directory(config);
        let empty = CertificateSet::default();
        let (set, mut findings) = CertificateSet::load(config, &factory, (&empty, &[]), now)?;
        if set.is_empty()
            && let Some(finding) = findings.pop()
        {
            return Err(finding);
        }
        tell_idle(&empty, &set);
        Ok((
            Self {
                factory,
                current: RwLock::new(Arc::new(set)),
                ordered: RwLock::default(),
                server_authorities: RwLock::new(Arc::new(authorities)),
                published: OnceLock::new(),
            },
            findings,
        ))
    }

    /// Reads the directory again. Handshakes from now on use the result; broken
    /// files keep what was loaded from them before. `min_version`, client
    /// authorities and the session cache stay as they were at the start.
    ///
    /// # Errors
    /// [`Error`] where the directory cannot be read: everything stays as it was.
    pub fn reload(&self, config: &Config, now: SystemTime) -> Result<Vec<Error>, Error> {
        let authorities = ServerAuthorities::load(config)?;
        let old = self.current();
        let ordered = self.ordered.read().clone().into_iter();
        let ordered = ordered.filter(|(host, _)| config.host(host).is_some());
        let ordered: Vec<_> = ordered.flat_map(|(_, all)| all).collect();
        let (set, findings) = CertificateSet::load(config, &self.factory, (&old, &ordered), now)?;
        tell_idle(&old, &set);
        *self.current.write() = Arc::new(set);
        *self.server_authorities.write() = Arc::new(authorities);
        Ok(findings)
    }

    /// Shows the certificates that a public authority has given for a host, wherever no file comes before them.
    ///
    /// # Errors
    /// [`Error`] where one of them cannot be used: everything stays as it was.
    pub fn take(
        &self,
        config: &Config,
        host: &str,
        issued: &[Issued],
        now: SystemTime,
    ) -> Result<Vec<Error>, Error> {
        let path = PathBuf::from(format!("the public certificate of {host}"));
        let usable = |one: &Issued| {
            let pem = format!("{}\n{}", one.chain, one.key);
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

    /// Whether files of the certificate directory have changed since they were
    /// read. Looks at the files: not for an async worker thread.
    pub fn is_stale(&self, config: &Config) -> bool {
        self.current().is_stale(config)
    }

    /// Whom certificates of other servers may be from.
    pub fn server_authorities(&self) -> Arc<ServerAuthorities> {
        self.server_authorities.read().clone()
    }

    /// The certificates in use.
    pub fn current(&self) -> Arc<CertificateSet> {
        self.current.read().clone()
    }
}

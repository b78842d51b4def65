//! RFC 6066 §3: the certificates of all hosts, looked up by server name (SNI).

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use eider_config::Config;

use crate::certificate::covers;
use crate::choice::{Choice, Origin};
use crate::config::ConfigFactory;
use crate::directory::{Directory, IgnoredFile};
use crate::listing::Listed;
use crate::{Error, HostCertificate, acme, directory, listing, local};

/// All certificates in use.
#[derive(Debug, Default)]
pub struct CertificateSet {
    all: Vec<Arc<HostCertificate>>,
    /// The best certificate for each server name.
    choice: Choice<Arc<HostCertificate>>,
    /// Presented to clients that send no server name.
    default: Option<Arc<HostCertificate>>,
    /// The hosts, in ASCII form, that allow login with a client certificate.
    external: HashSet<String>,
    /// The directory listing from just before the files were read, for detecting changes.
    last_listing: Vec<Listed>,
    /// Files in the directory that are ignored and that no host needs.
    pub(crate) ignored_files: Vec<IgnoredFile>,
}

/// The form of a domain in certificates and server names: A-labels, lower case.
pub fn ascii(domain: &str) -> String {
    idna::domain_to_ascii(domain).unwrap_or_else(|_| domain.to_ascii_lowercase())
}

impl CertificateSet {
    /// Loads the directory, adds the `ordered` (ACME) certificates, and has the local CA issue certificates for the names that
    /// still have none. Returns the set and its problems. Certificates from `old` stay in use if their files are now broken.
    pub(crate) fn load(
        config: &Config,
        factory: &ConfigFactory,
        old: &CertificateSet,
        ordered: &[Arc<HostCertificate>],
        now: SystemTime,
    ) -> Result<(Self, Vec<Error>), Error> {
        let hosts: Vec<String> = config.hosts.iter().map(|host| ascii(&host.name)).collect();
        let directory = Directory::read(config, now)?;
        let (broken_files, ignored_files): (Vec<_>, Vec<_>) = directory
            .ignored_files
            .into_iter()
            .partition(|file| file.is_fault);
        let mut set = CertificateSet {
            last_listing: directory.listed,
            ignored_files,
            ..CertificateSet::default()
        };
        // An unreadable file may contain a host's certificate, so the loop below reports an error instead of using the local CA,
        // unless ACME will soon replace the local certificate, or the name had a certificate before this load.
        let unreadable = broken_files.iter().find(|file| file.is_unreadable);
        let unreadable = unreadable.filter(|_| !config.acme.agree_terms).cloned();
        let mut problems = Vec::new();
        for usable in directory.usable {
            let certificate = HostCertificate::new(usable, Origin::File, factory)?;
            set.add(Arc::new(certificate), now);
        }
        for certificate in ordered {
            set.add(certificate.clone(), now);
        }
        let files = old.all.iter().filter(|old| old.origin == Origin::File);
        set.keep_previous(files, &hosts, &broken_files, now, &mut problems);
        problems.extend(broken_files.into_iter().map(Error::from));
        for (host, host_name) in config.hosts.iter().zip(&hosts) {
            if host.external {
                set.external.insert(host_name.clone());
            }
            let components = config.components_of(&host.name).map(ascii);
            let services = host.service_domains().map(|domain| ascii(&domain));
            let services: Vec<String> = services.chain(components).collect();
            for name in acme::names_of(config, &host.name) {
                let current = set.find(host_name);
                let is_certified = current.is_some_and(|current| current.origin != Origin::Local);
                let issued = match set.find(&name) {
                    Some(_) => continue,
                    // Issue no local certificate for a service of a host with a real certificate. More remote servers accept the
                    // host's certificate for a service than a certificate from an unknown CA.
                    None if is_certified && services.contains(&name) => continue,
                    None if config.tls.local_ca => match &unreadable {
                        Some(file) if old.find(&name).is_none() => Err(Error::Unreadable {
                            host: name,
                            path: file.path.clone(),
                            reason: file.reason.clone(),
                        }),
                        _ => local_certificate(&config.data_directory, &name, factory, now),
                    },
                    None => Err(Error::NoCertificate { host: name }),
                };
                match issued {
                    Ok(certificate) => set.add(Arc::new(certificate), now),
                    Err(error) => problems.push(error),
                }
            }
        }
        problems.extend(set.expired(&hosts, now));
        let default = config.tls.default_host.as_ref();
        let default = default.or(config.hosts.first().map(|host| &host.name));
        set.default = default.and_then(|host| set.for_domain(host).cloned());
        Ok((set, problems))
    }

    /// Reports the hosts' certificates that are in use although they are outside their validity period.
    fn expired(&self, hosts: &[String], now: SystemTime) -> Vec<Error> {
        let presented = hosts.iter().filter_map(|host| self.find(host));
        let invalid = presented.filter(|certificate| !certificate.is_valid_at(now));
        let invalid: BTreeSet<&PathBuf> = invalid.map(|certificate| &certificate.source).collect();
        let invalid = invalid.into_iter();
        invalid
            .map(|path| Error::Expired { path: path.clone() })
            .collect()
    }

    /// Adds a certificate. If two cover the same name, the better one is presented.
    fn add(&mut self, certificate: Arc<HostCertificate>, now: SystemTime) {
        let rank = certificate.rank(now);
        self.choice.offer(&certificate.names, rank, &certificate);
        self.all.push(certificate);
    }

    /// Keeps a previously loaded certificate if its file is now broken or lacks its key, or if a host would otherwise have no
    /// valid one. An unmounted directory, a file that is being replaced or a half-finished renewal must not make the server
    /// present a wrong or expired certificate.
    fn keep_previous<'a>(
        &mut self,
        old: impl Iterator<Item = &'a Arc<HostCertificate>>,
        hosts: &[String],
        broken_files: &[IgnoredFile],
        now: SystemTime,
        problems: &mut Vec<Error>,
    ) {
        // For each host, whether its certificate is valid; `None` if it has none.
        let validity = hosts.iter().map(|host| {
            let best = self.choice.find(host);
            (host, best.map(|(rank, _)| rank.is_valid))
        });
        let unserved: Vec<_> = validity
            .filter(|(_, is_valid)| *is_valid != Some(true))
            .collect();
        for certificate in old {
            let is_broken = broken_files
                .iter()
                .any(|file| file.path == certificate.source);
            // An expired old certificate is better than none, but only a valid one may replace an invalid one.
            let is_needed = unserved.iter().any(|(host, is_valid)| {
                covers(&certificate.names, host)
                    && (is_valid.is_none() || certificate.is_valid_at(now))
            });
            if !is_broken && !is_needed {
                continue;
            }
            if !is_broken {
                let path = certificate.source.clone();
                problems.push(Error::Vanished { path });
            }
            self.add(certificate.clone(), now);
        }
    }

    /// Whether the directory has changed since it was loaded.
    pub(crate) fn is_stale(&self, config: &Config) -> bool {
        match listing::list(config) {
            Ok(now) => now != self.last_listing,
            // The reload that follows will report the error.
            Err(_) => true,
        }
    }

    /// Whether no certificate was loaded at all.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// The certificate for a domain, in Unicode or ASCII form.
    pub fn for_domain(&self, domain: &str) -> Option<&Arc<HostCertificate>> {
        self.find(&ascii(domain))
    }

    /// The certificate for a domain in federation. A service without its own certificate uses its host's.
    pub(crate) fn for_servers(&self, domain: &str) -> Option<&Arc<HostCertificate>> {
        let of_parent = || self.for_domain(domain.split_once('.')?.1);
        self.for_domain(domain).or_else(of_parent)
    }

    fn find(&self, name: &str) -> Option<&Arc<HostCertificate>> {
        self.choice.find(name).map(|(_, certificate)| certificate)
    }

    /// The certificate of `tls.default_host`, for clients that send no server name.
    pub fn default_certificate(&self) -> Option<&Arc<HostCertificate>> {
        self.default.as_ref()
    }

    /// Whether clients of this host are asked for a certificate.
    pub fn asks_client(&self, domain: &str) -> bool {
        self.external.contains(&ascii(domain))
    }
}

/// Loads or issues the local CA's certificate for a host name in ASCII form.
fn local_certificate(
    data_directory: &Path,
    host: &str,
    factory: &ConfigFactory,
    now: SystemTime,
) -> Result<HostCertificate, Error> {
    let path = local::certificate_for(data_directory, host, now)?;
    let found =
        directory::read_file(&path, now).map_err(|reason| Error::BadFile { path, reason })?;
    HostCertificate::new(found, Origin::Local, factory)
}

//! Interprets the certificate directory: matches keys to certificates, builds the chains, and explains why a file is ignored.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use eider_config::Config;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::CertificateDer;
use rustls::sign::SigningKey;
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::FromDer as _;

use crate::certificate::{CertificateInfo, covers};
use crate::choice::{Choice, Origin};
use crate::listing::Listed;
use crate::{Error, ascii, listing, pem};

/// The longest chain sent; public ones have two or three certificates.
const CHAIN_MAX: usize = 10;
/// Suffixes of backup and temporary files from editors, package managers and renewals.
const BACKUP_SUFFIXES: &[&str] = &[
    "~",
    ".bak",
    ".old",
    ".orig",
    ".save",
    ".swp",
    ".tmp",
    ".dpkg-old",
    ".dpkg-dist",
    ".rpmsave",
    ".rpmnew",
];
/// File extensions of certificates and keys.
const EXTENSIONS: &[&str] = &["pem", "crt", "cer", "cert", "key", "der"];

/// The result of reading the certificate directory.
pub struct Directory {
    /// The certificates that are the best choice for at least one name.
    pub usable: Vec<UsableCertificate>,
    /// The files that are ignored.
    pub ignored_files: Vec<IgnoredFile>,
    /// The directory listing from before the files were read, for detecting changes.
    pub(crate) listed: Vec<Listed>,
    /// Maps names to indices in `usable`.
    choice: Choice<usize>,
}

/// A certificate with its key and chain.
pub struct UsableCertificate {
    /// The file it is from.
    pub source: PathBuf,
    /// The leaf, followed by its issuers.
    pub chain: Vec<CertificateDer<'static>>,
    pub(crate) key: Arc<dyn SigningKey>,
    /// What is read from the leaf.
    pub info: CertificateInfo,
    /// Whether its files are named `HOST.pem`, `HOST.crt` and `HOST.key`, or `HOST/fullchain.pem` and `HOST/privkey.pem`.
    pub(crate) has_preferred_name: bool,
    /// The files with its key.
    pub key_files: Vec<PathBuf>,
}

/// A file that is not used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IgnoredFile {
    /// The file or directory.
    pub path: PathBuf,
    /// Why it is ignored, and how to fix that.
    pub reason: String,
    /// Whether this is an error: the file is unreadable or invalid, or may contain something that a host lacks.
    pub is_fault: bool,
    /// Whether the file could not be read.
    pub is_unreadable: bool,
}

impl Directory {
    /// Reads all files of the directory and one directory below.
    ///
    /// # Errors
    /// [`Error::Io`] if the directory itself cannot be read.
    pub fn read(config: &Config, now: SystemTime) -> Result<Self, Error> {
        let listed = listing::list(config)?;
        let mut pool = Pool::default();
        for file in &listed {
            pool.add(file);
        }
        let (usable, used) = pool.usable(&config.certificate_directory(), now);
        let mut choice = Choice::default();
        for (at, usable) in usable.iter().enumerate() {
            let info = &usable.info;
            let rank = info.rank(Origin::File, usable.has_preferred_name, now);
            choice.offer(&info.names, rank, &at);
        }
        let in_use = CertificatesInUse {
            hosts: config.hosts.iter().map(|host| ascii(&host.name)).collect(),
            usable: &usable,
            choice: &choice,
            now,
        };
        let ignored_files = pool.ignored_files(&in_use, &used);
        Ok(Directory {
            usable,
            ignored_files,
            listed,
            choice,
        })
    }

    /// The certificate that is presented for a name in ASCII form.
    pub fn certificate_for(&self, name: &str) -> Option<&UsableCertificate> {
        self.choice.find(name).map(|(_, at)| &self.usable[*at])
    }
}

/// The certificates in use, for explaining why other files are ignored.
struct CertificatesInUse<'a> {
    /// The hosts' names, in ASCII form.
    hosts: Vec<String>,
    usable: &'a [UsableCertificate],
    choice: &'a Choice<usize>,
    now: SystemTime,
}

impl CertificatesInUse<'_> {
    /// Whether some host has no valid certificate.
    fn has_unserved_host(&self) -> bool {
        let is_served = |host: &String| {
            self.choice
                .find(host)
                .is_some_and(|(rank, _)| rank.is_valid)
        };
        !self.hosts.iter().all(is_served)
    }

    /// Whether this certificate would be presented for a host if its key were available.
    fn would_be_presented(&self, info: &CertificateInfo) -> bool {
        // Without its key, a certificate's files cannot have a preferred name.
        let rank = info.rank(Origin::File, false, self.now);
        let is_better = |host: &String| {
            self.choice
                .find(host)
                .is_none_or(|(presented, _)| *presented < rank)
        };
        let mut hosts = self.hosts.iter();
        hosts.any(|host| covers(&info.names, host) && is_better(host))
    }
}

/// The first certificate in a file that also contains its key, with the chain from that file.
pub(crate) fn read_file(path: &Path, now: SystemTime) -> Result<UsableCertificate, String> {
    read_bytes(path, &listing::read(path)?, now)
}

/// Like `read_file`, for contents in memory.
pub(crate) fn read_bytes(
    path: &Path,
    bytes: &[u8],
    now: SystemTime,
) -> Result<UsableCertificate, String> {
    let mut pool = Pool::default();
    pool.add_contents(path, pem::read(bytes));
    let (mut usable, _) = pool.usable(path.parent().unwrap_or(path), now);
    if usable.is_empty() {
        Err("it contains no certificate with a matching private key".to_owned())
    } else {
        Ok(usable.swap_remove(0))
    }
}

/// All certificates and keys that were read, without duplicates. Files and certificates refer to each other by index.
#[derive(Default)]
struct Pool {
    /// In the order of their paths.
    files: Vec<ScannedFile>,
    certificates: Vec<Certificate>,
    by_der: HashMap<CertificateDer<'static>, usize>,
    /// The private keys, indexed by their public keys.
    keys: HashMap<Vec<u8>, Key>,
}

struct Key {
    key: Arc<dyn SigningKey>,
    files: Vec<PathBuf>,
}

/// The certificates and keys in one file.
struct ScannedFile {
    path: PathBuf,
    certificates: Vec<usize>,
    /// The public parts of its keys.
    keys: Vec<Vec<u8>>,
    /// Whether the file is usable, and if not, why.
    verdict: Verdict,
}

enum Verdict {
    Good,
    /// Ignored without an error, for example a backup or a file without certificates and keys.
    Ignored(String),
    /// The file is encrypted or in an unsupported format. That is an error only if some host has no valid certificate.
    Unsupported(String),
    /// The file should contain a certificate or key, but is invalid.
    Broken(String),
    /// The file could not be read.
    Unreadable(String),
}

struct Certificate {
    der: CertificateDer<'static>,
    subject: Vec<u8>,
    issuer: Vec<u8>,
    public_key: Vec<u8>,
    /// The end of its validity, in seconds since 1970.
    not_after: i64,
    /// Its properties as a host certificate, or why it is not one.
    info: Result<CertificateInfo, String>,
    /// The indices of the files that contain it.
    files: Vec<usize>,
}

impl Pool {
    fn add(&mut self, file: &Listed) {
        let name = file
            .path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .to_lowercase();
        let skip_reason = match &file.state {
            Ok(state) if state.is_too_long() => Some("it is too large to be a certificate"),
            Ok(_) if BACKUP_SUFFIXES.iter().any(|end| name.ends_with(end)) => {
                Some("its name marks it as a backup or temporary file")
            }
            _ => None,
        };
        let contents = match (&file.state, skip_reason) {
            (_, Some(reason)) => {
                return self.add_unusable(&file.path, Verdict::Ignored(reason.to_owned()));
            }
            (Err(reason), _) => Err(reason.clone()),
            (Ok(_), _) => listing::read(&file.path),
        };
        match contents {
            Ok(bytes) => self.add_contents(&file.path, pem::read(&bytes)),
            Err(reason) => self.add_unusable(&file.path, Verdict::Unreadable(reason)),
        }
    }

    fn add_unusable(&mut self, path: &Path, verdict: Verdict) {
        self.files.push(ScannedFile {
            path: path.to_owned(),
            certificates: Vec::new(),
            keys: Vec::new(),
            verdict,
        });
    }

    /// Adds a parsed file with its certificates and keys. If any of them is invalid, the file is marked as broken.
    fn add_contents(&mut self, path: &Path, contents: Result<pem::Contents, String>) {
        let contents = match contents {
            Ok(contents) => contents,
            Err(reason) => return self.add_unusable(path, Verdict::Broken(reason)),
        };
        let mut verdict = verdict(path, &contents);
        let (mut certificates, mut keys) = (Vec::new(), Vec::new());
        for der in contents.certificates {
            match self.certificate(der) {
                Ok(at) => certificates.push(at),
                Err(reason) => verdict = Verdict::Broken(reason),
            }
        }
        for key in contents.keys {
            match aws_lc_rs::sign::any_supported_type(&key) {
                Ok(key) => {
                    let public = key
                        .public_key()
                        .map(|public| public.to_vec())
                        .unwrap_or_default();
                    let files = Vec::new();
                    let known = self.keys.entry(public.clone());
                    let known = known.or_insert(Key { key, files });
                    known.files.push(path.to_owned());
                    keys.push(public);
                }
                Err(error) => verdict = Verdict::Broken(format!("its key cannot be used: {error}")),
            }
        }
        for &at in &certificates {
            self.certificates[at].files.push(self.files.len());
        }
        self.files.push(ScannedFile {
            path: path.to_owned(),
            certificates,
            keys,
            verdict,
        });
    }

    /// Adds a certificate if it is new, and returns its index.
    fn certificate(&mut self, der: CertificateDer<'static>) -> Result<usize, String> {
        if let Some(&known) = self.by_der.get(&der) {
            return Ok(known);
        }
        let (_, parsed) =
            X509Certificate::from_der(&der).map_err(|error| format!("it is corrupt: {error}"))?;
        self.certificates.push(Certificate {
            subject: parsed.subject().as_raw().to_vec(),
            issuer: parsed.issuer().as_raw().to_vec(),
            public_key: parsed.public_key().raw.to_vec(),
            not_after: parsed.validity().not_after.timestamp(),
            info: CertificateInfo::read(&der),
            der: der.clone(),
            files: Vec::new(),
        });
        self.by_der.insert(der, self.certificates.len() - 1);
        Ok(self.certificates.len() - 1)
    }

    /// Matches certificates to keys, ranks them, and builds their chains. Returns the certificates that are presented for some
    /// name, best first, and the indices of all certificates in their chains.
    fn usable(
        &self,
        directory: &Path,
        now: SystemTime,
    ) -> (Vec<UsableCertificate>, HashSet<usize>) {
        let mut by_subject: HashMap<&[u8], Vec<usize>> = HashMap::new();
        for (at, certificate) in self.certificates.iter().enumerate() {
            by_subject.entry(&certificate.subject).or_default().push(at);
        }
        // The host certificates that have a key, each as its rank, its index, its file, its key and its properties.
        let mut candidates = Vec::new();
        for (at, certificate) in self.certificates.iter().enumerate() {
            let (Some(key), Ok(info)) = (self.keys.get(&certificate.public_key), &certificate.info)
            else {
                continue;
            };
            // Of the files that contain it, choose one with a preferred name, then the one with the most certificates.
            let source = certificate.files.iter().map(|&file| {
                let file = &self.files[file];
                (
                    self.has_preferred_name(directory, file, at),
                    file.certificates.len(),
                    file,
                )
            });
            let Some((has_preferred_name, _, file)) =
                source.max_by_key(|(is_preferred, length, file)| {
                    (*is_preferred, *length, Reverse(&file.path))
                })
            else {
                continue;
            };
            let rank = info.rank(Origin::File, has_preferred_name, now);
            candidates.push((rank, at, file, key, info));
        }
        // The best rank first, then by the path of the file.
        candidates.sort_by(|a, b| (b.0.cmp(&a.0)).then_with(|| a.2.path.cmp(&b.2.path)));
        let (mut choice, mut used) = (Choice::default(), HashSet::new());
        for (rank, at, _, _, info) in &candidates {
            choice.offer(&info.names, *rank, at);
        }
        candidates.retain(|(_, at, _, _, info)| {
            let is_best = |name: &String| choice.find(name).is_some_and(|(_, best)| best == at);
            info.names.iter().any(is_best)
        });
        let usable = candidates.into_iter().map(|(rank, at, file, key, info)| {
            let chain = self.chain(at, file, &by_subject);
            used.extend(&chain);
            UsableCertificate {
                source: file.path.clone(),
                chain: chain
                    .iter()
                    .map(|&at| self.certificates[at].der.clone())
                    .collect(),
                key: key.key.clone(),
                info: info.clone(),
                has_preferred_name: rank.has_preferred_name,
                key_files: key.files.clone(),
            }
        });
        (usable.collect(), used)
    }

    /// Whether the file has one of the three preferred layouts: `<host>.pem` that includes the key, `<host>.crt` with
    /// `<host>.key`, or `<host>/fullchain.pem` with `<host>/privkey.pem`.
    fn has_preferred_name(&self, directory: &Path, file: &ScannedFile, certificate: usize) -> bool {
        let (path, is_top) = (&file.path, file.path.parent() == Some(directory));
        let key_file = match path.extension().and_then(|extension| extension.to_str()) {
            Some("pem") if is_top => path.clone(),
            Some("crt") if is_top => path.with_extension("key"),
            _ if !is_top && path.ends_with("fullchain.pem") => path.with_file_name("privkey.pem"),
            _ => return false,
        };
        let key_file = self.files.binary_search_by(|file| file.path.cmp(&key_file));
        let key = key_file.map(|at| self.files[at].keys.first());
        file.certificates.first() == Some(&certificate)
            && key == Ok(Some(&self.certificates[certificate].public_key))
    }

    /// Builds a leaf's chain, preferring issuers from its own file, where they may be in any order. A root is included only if it
    /// is in that file.
    fn chain(
        &self,
        leaf: usize,
        file: &ScannedFile,
        by_subject: &HashMap<&[u8], Vec<usize>>,
    ) -> Vec<usize> {
        let mut chain = vec![leaf];
        while let Some(&last) = chain.last().filter(|_| chain.len() < CHAIN_MAX) {
            let child = &self.certificates[last];
            if child.issuer == child.subject {
                break;
            }
            let is_issuer = |at: &&usize| {
                !chain.contains(at) && self.certificates[**at].subject == child.issuer
            };
            let signed = |at: &&usize| is_signed(&child.der, &self.certificates[**at].der);
            let is_root =
                |at: &usize| self.certificates[*at].issuer == self.certificates[*at].subject;
            let same_file = || file.certificates.iter().filter(is_issuer);
            let other_files = by_subject.get(&child.issuer[..]).into_iter().flatten();
            let other_files = other_files
                .filter(is_issuer)
                .filter(|at| !is_root(at))
                .filter(signed);
            // Take the issuer from the leaf's file, or else the intermediate from another file that expires last.
            let next = same_file()
                .find(signed)
                .or_else(|| other_files.max_by_key(|at| self.certificates[**at].not_after))
                // Fall back to an issuer whose signature algorithm cannot be verified here, such as SHA-1.
                .or_else(|| same_file().next());
            match next {
                Some(&next) => chain.push(next),
                None => break,
            }
        }
        chain
    }

    /// Lists the files that are not used, each with the reason. `used` contains the indices of the certificates that are presented.
    fn ignored_files(
        &self,
        in_use: &CertificatesInUse<'_>,
        used: &HashSet<usize>,
    ) -> Vec<IgnoredFile> {
        let has_unserved_host = in_use.has_unserved_host();
        let presented_keys: HashSet<&Vec<u8>> = used
            .iter()
            .map(|&at| &self.certificates[at].public_key)
            .collect();
        let is_used = |file: &ScannedFile| {
            file.certificates.iter().any(|at| used.contains(at))
                || file.keys.iter().any(|key| presented_keys.contains(key))
        };
        let explain = |file: &ScannedFile| {
            let (reason, is_fault) = match &file.verdict {
                Verdict::Broken(reason) | Verdict::Unreadable(reason) => (reason.clone(), true),
                Verdict::Unsupported(reason) => (reason.clone(), has_unserved_host),
                Verdict::Ignored(reason) => (reason.clone(), false),
                Verdict::Good => match self.lacks_key(file, in_use) {
                    Some(reason) => (reason, true),
                    None if is_used(file) => return None,
                    None => self.why_unused(file, in_use, has_unserved_host),
                },
            };
            Some(IgnoredFile {
                path: file.path.clone(),
                reason,
                is_fault,
                is_unreadable: matches!(file.verdict, Verdict::Unreadable(_)),
            })
        };
        self.files.iter().filter_map(explain).collect()
    }

    /// The message for a file whose certificate would be presented if it had a key. It applies even if the file's intermediates
    /// are in use.
    fn lacks_key(&self, file: &ScannedFile, in_use: &CertificatesInUse<'_>) -> Option<String> {
        let certificates = file.certificates.iter().map(|&at| &self.certificates[at]);
        let mut keyless =
            certificates.filter(|certificate| !self.keys.contains_key(&certificate.public_key));
        keyless.find_map(|certificate| {
            let info = certificate.info.as_ref().ok()?;
            in_use.would_be_presented(info).then(|| without_key(info))
        })
    }

    /// Why a valid file is not used, and whether that is an error.
    fn why_unused(
        &self,
        file: &ScannedFile,
        in_use: &CertificatesInUse<'_>,
        has_unserved_host: bool,
    ) -> (String, bool) {
        let Some(&at) = file.certificates.first() else {
            let message =
                "no certificate matches its private key; add the certificate to the directory";
            return (message.to_owned(), has_unserved_host);
        };
        let certificate = &self.certificates[at];
        let has_key = self.keys.contains_key(&certificate.public_key);
        // `Ok` is a certificate with domain names. One without names and without a key is taken for a CA's.
        match &certificate.info {
            Ok(info) if has_key => {
                let better = in_use.choice.find(&info.names[0]);
                let better = better.map(|(_, at)| in_use.usable[*at].source.display().to_string());
                let (better, names) = (better.unwrap_or_default(), info.names.join(", "));
                (format!("{better} is used for {names}"), false)
            }
            Ok(info) => (without_key(info), false),
            Err(reason) if has_key => (reason.clone(), has_unserved_host),
            Err(_) => (
                "it signed none of the certificates in use".to_owned(),
                false,
            ),
        }
    }
}

fn without_key(info: &CertificateInfo) -> String {
    let names = info.names.join(", ");
    format!("no private key matches its certificate for {names}; add the key to the directory")
}

/// Classifies a file by its own contents.
fn verdict(path: &Path, contents: &pem::Contents) -> Verdict {
    if contents.is_encrypted() {
        let message = "its key is encrypted, and the server cannot ask for a passphrase; decrypt it with \
                    `openssl pkey -in OLD -out NEW`";
        return Verdict::Unsupported(message.to_owned());
    }
    if !contents.is_empty() {
        return Verdict::Good;
    }
    let extension = path
        .extension()
        .and_then(|extension| extension.to_str())
        .unwrap_or_default();
    match &contents.other {
        Some(other) if other == "PKCS12" => {
            let message = "it is PKCS#12, whose key is encrypted; convert it with `openssl pkcs12 -nodes -in OLD -out NEW.pem`";
            Verdict::Unsupported(message.to_owned())
        }
        Some(other) if other == "PKCS7" => Verdict::Unsupported(
            "it is PKCS#7; convert it with `openssl pkcs7 -print_certs -in OLD -out NEW.pem`"
                .to_owned(),
        ),
        Some(other) => Verdict::Ignored(format!("it contains no certificate or key, only {other}")),
        None if EXTENSIONS.contains(&extension.to_lowercase().as_str()) => {
            Verdict::Broken("it contains no certificate or key".to_owned())
        }
        None => Verdict::Ignored("it contains no certificate or key".to_owned()),
    }
}

/// Whether `child` was signed with the key of `issuer`.
fn is_signed(child: &CertificateDer<'_>, issuer: &CertificateDer<'_>) -> bool {
    let (Ok((_, child)), Ok((_, issuer))) = (
        X509Certificate::from_der(child),
        X509Certificate::from_der(issuer),
    ) else {
        return false;
    };
    let (key, signature) = (
        &issuer.public_key().subject_public_key.data,
        &child.signature_value.data,
    );
    let signed: &[u8] = child.tbs_certificate.as_ref();
    let algorithms = aws_lc_rs::default_provider()
        .signature_verification_algorithms
        .all;
    algorithms
        .iter()
        .any(|algorithm| algorithm.verify_signature(key, signed, signature).is_ok())
}

#[cfg(test)]
mod tests;

//! Checks that each host has a certificate that covers its name, is currently valid, and has a complete chain and a suitable
//! key.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use eider_base::dns::is_public;
use eider_config::Config;
use eider_tls::{Directory, UsableCertificate};
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::FromDer;
use x509_parser::public_key::PublicKey;

use super::finding::{Finding, Kind, Severity, Symptom};
use super::permissions;

/// Renewal is overdue when less than a sixth of a certificate's lifetime is left. Automatic renewal starts when a third is left,
/// whether that is a month or two days.
const OVERDUE_DIVISOR: i64 = 6;

const MISSING: Kind = Kind {
    id: "certificate-missing",
    severity: Severity::Error,
    symptom: Symptom::Certificates,
    what: "no certificate in {directory} covers {host}",
    effect: "clients cannot establish a TLS connection",
    remedy: "set `acme.agree_terms = true` to obtain one automatically, or put {host}.crt and {host}.key into {directory}; \
             then run `eider reload`",
};

const LOCAL: Kind = Kind {
    id: "certificate-local",
    severity: Severity::Warning,
    symptom: Symptom::Certificates,
    what: "{host} is a public domain, but its certificate is from this server's local CA",
    effect: "clients warn about an unknown CA or refuse to connect",
    remedy: "set `acme.agree_terms = true` to obtain a trusted one automatically, or put {host}.crt and {host}.key into \
             {directory}; then run `eider reload`",
};

/// The remedy of the two findings above if automatic certificates are already on.
const BEING_ORDERED: &str = "the running server orders one automatically; `eider certificate list` shows the progress or the error";

const UNREADABLE: Kind = Kind {
    id: "certificate-unreadable",
    severity: Severity::Error,
    symptom: Symptom::Certificates,
    what: "{file} cannot be used: {reason}",
    effect: "clients get the previously loaded certificate, or none",
    remedy: "replace the certificate and its key, make them readable for the user {user}, then run `eider reload`",
};

const DIRECTORY: Kind = Kind {
    id: "certificate-directory-unreadable",
    severity: Severity::Error,
    symptom: Symptom::Certificates,
    what: "the certificate directory cannot be read: {reason}",
    effect: "the server does not start; a running server keeps the certificates it has loaded",
    remedy: "make the directory readable for the server's user; `ls -ld {directory}` shows its permissions",
};

const UNUSED_FILE: Kind = Kind {
    id: "certificate-file-unused",
    severity: Severity::Note,
    symptom: Symptom::Certificates,
    what: "{file} is ignored: {reason}",
    effect: "none, because no host needs this file",
    remedy: "if you do not need it either, run `rm {file}`",
};

const KEY_READABLE: Kind = Kind {
    id: "certificate-key-readable",
    severity: Severity::Warning,
    symptom: Symptom::Certificates,
    what: "every user of this machine can read the private key in {file}",
    effect: "anyone who copies the key can impersonate this server",
    remedy: "as root, run `chown {user} {file} && chmod o-r {file}`",
};

const EXPIRED: Kind = Kind {
    id: "certificate-expired",
    severity: Severity::Error,
    symptom: Symptom::Certificates,
    what: "the certificate {file} for {host} expired {days} days ago",
    effect: "clients refuse to connect (only after the next restart, if the server still has a valid certificate loaded)",
    remedy: "set `acme.agree_terms = true` to renew it automatically, or put a new one into {directory}; then run `eider \
             reload`",
};

const EXPIRES_SOON: Kind = Kind {
    id: "certificate-ends-soon",
    severity: Severity::Warning,
    symptom: Symptom::Certificates,
    what: "the certificate {file} for {host} expires in {days} days",
    effect: "none yet; once it has expired, clients refuse to connect",
    remedy: "set `acme.agree_terms = true` to renew it automatically, or put a new one into {directory}; then run `eider \
             reload`",
};

const NOT_YET: Kind = Kind {
    id: "certificate-not-yet-valid",
    severity: Severity::Error,
    symptom: Symptom::Certificates,
    what: "the certificate {file} for {host} is not valid yet",
    effect: "clients refuse to connect",
    remedy: "check this machine's clock with `timedatectl`",
};

const CHAIN: Kind = Kind {
    id: "certificate-chain-incomplete",
    severity: Severity::Error,
    symptom: Symptom::Certificates,
    what: "the chain of {file} is incomplete: the certificate of its issuer \"{issuer}\" is missing",
    effect: "clients refuse to connect unless they already know the issuer",
    remedy: "install the full chain (certbot and others call it fullchain.pem), then run `eider reload`",
};

const KEY_WEAK: Kind = Kind {
    id: "certificate-key-weak",
    severity: Severity::Error,
    symptom: Symptom::Certificates,
    what: "the key of {file} is too short: {key}",
    effect: "clients refuse to connect",
    remedy: "set `acme.agree_terms = true` and remove {file}, or get a new certificate for {host} (with certbot, use \
             `--key-type ecdsa`)",
};

const KEY_SLOW: Kind = Kind {
    id: "certificate-key-rsa",
    severity: Severity::Note,
    symptom: Symptom::Certificates,
    what: "the key of {file} is {key}",
    effect: "none for users, but each login costs the server ten times as much CPU time as with ECDSA P-256",
    remedy: "set `acme.agree_terms = true` and remove {file}, or get a new certificate for {host} (with certbot, use \
             `--key-type ecdsa`)",
};

pub const KINDS: &[&Kind] = &[
    &MISSING,
    &LOCAL,
    &UNREADABLE,
    &DIRECTORY,
    &UNUSED_FILE,
    &KEY_READABLE,
    &EXPIRED,
    &EXPIRES_SOON,
    &NOT_YET,
    &CHAIN,
    &KEY_WEAK,
    &KEY_SLOW,
];

/// The properties of a certificate that are checked.
struct CertificateProperties {
    /// Seconds since 1970.
    not_before: i64,
    not_after: i64,
    /// For example `RSA 2048`.
    key: String,
    key_bits: usize,
    is_rsa: bool,
    /// The issuer that is missing from the chain.
    missing_issuer: Option<String>,
}

/// Checks each host's certificate at the given Unix time. `ordered` lists the names for which the running server presents a
/// certificate from a public CA; their files do not matter.
pub fn check(config: &Config, now: i64, ordered: &[String]) -> Vec<Finding> {
    let directory = config.certificate_directory();
    let time = SystemTime::UNIX_EPOCH + Duration::from_secs(now.unsigned_abs());
    let found = match Directory::read(config, time) {
        Ok(found) => found,
        Err(e) => {
            return vec![DIRECTORY.finding(&[("directory", &directory.display()), ("reason", &e)])];
        }
    };
    let user = permissions::server_user(config);
    let ignored_files = found.ignored_files.iter().map(|file| {
        // A file is a fault if it is unreadable or invalid, or may contain something that a host lacks.
        let kind = if file.is_fault {
            &UNREADABLE
        } else {
            &UNUSED_FILE
        };
        let path = file.path.display();
        kind.finding(&[("file", &path), ("reason", &file.reason), ("user", &user)])
    });
    let mut findings: Vec<_> = ignored_files.collect();
    let keys = found.usable.iter().flat_map(|one| &one.key_files);
    let world_readable: BTreeSet<_> = keys
        .filter(|file| permissions::is_open_to_all(file))
        .collect();
    let readable =
        |file: &PathBuf| KEY_READABLE.finding(&[("file", &file.display()), ("user", &user)]);
    findings.extend(world_readable.into_iter().map(readable));
    findings.extend(host_findings(config, &found, now, ordered));
    findings
}

/// Like [`check`], but without the findings about ignored files and the permissions of keys.
pub(super) fn check_hosts(config: &Config, now: i64, ordered: &[String]) -> Vec<Finding> {
    let time = SystemTime::UNIX_EPOCH + Duration::from_secs(now.unsigned_abs());
    match Directory::read(config, time) {
        Ok(found) => host_findings(config, &found, now, ordered),
        Err(_) => check(config, now, ordered),
    }
}

fn host_findings(config: &Config, found: &Directory, now: i64, ordered: &[String]) -> Vec<Finding> {
    let (directory, mut findings) = (config.certificate_directory(), Vec::new());
    for host in &config.hosts {
        let values: [(&str, &dyn std::fmt::Display); 2] =
            [("host", &host.name), ("directory", &directory.display())];
        let name = eider_tls::ascii(&host.name);
        let lacking = |kind: &Kind| {
            let mut finding = kind.finding(&values);
            if config.acme.agree_terms {
                finding.remedy = BEING_ORDERED.to_owned();
            }
            finding
        };
        match found.certificate_for(&name) {
            _ if ordered.contains(&name) => {}
            Some(presented) => {
                findings.extend(check_certificate(config, presented, &host.name, now))
            }
            None if !config.tls.local_ca => findings.push(lacking(&MISSING)),
            None if is_public(&host.name) => findings.push(lacking(&LOCAL)),
            None => {}
        }
    }
    findings
}

fn check_certificate(
    config: &Config,
    presented: &UsableCertificate,
    host: &str,
    now: i64,
) -> Vec<Finding> {
    let Some(info) = inspect(presented) else {
        return Vec::new();
    };
    let file = presented.source.display();
    let days = (info.not_after - now).abs() / 86_400;
    let issuer = info.missing_issuer.as_deref().unwrap_or_default();
    let directory = config.certificate_directory();
    let values: [(&str, &dyn std::fmt::Display); 6] = [
        ("directory", &directory.display()),
        ("file", &file),
        ("host", &host),
        ("days", &days),
        ("key", &info.key),
        ("issuer", &issuer),
    ];
    let mut kinds = Vec::new();
    if info.not_after < now {
        kinds.push(&EXPIRED);
    } else if (info.not_after - now) * OVERDUE_DIVISOR < info.not_after - info.not_before {
        kinds.push(&EXPIRES_SOON);
    }
    if info.not_before > now {
        kinds.push(&NOT_YET);
    }
    if info.missing_issuer.is_some() {
        kinds.push(&CHAIN);
    }
    if info.is_rsa && info.key_bits < 2_048 || info.key_bits < 224 {
        kinds.push(&KEY_WEAK);
    } else if info.is_rsa {
        kinds.push(&KEY_SLOW);
    }
    kinds
        .into_iter()
        .map(|kind| kind.finding(&values))
        .collect()
}

fn inspect(presented: &UsableCertificate) -> Option<CertificateProperties> {
    let parsed = presented
        .chain
        .iter()
        .map(|der| X509Certificate::from_der(der));
    let parsed = parsed.map(|read| read.map(|(_, certificate)| certificate));
    let chain: Vec<X509Certificate<'_>> = parsed.collect::<Result<_, _>>().ok()?;
    let leaf = chain.first()?;
    let (key, key_bits, is_rsa) = key_kind(leaf);
    Some(CertificateProperties {
        not_before: leaf.validity().not_before.timestamp(),
        not_after: leaf.validity().not_after.timestamp(),
        key,
        key_bits,
        is_rsa,
        missing_issuer: missing_issuer(&chain),
    })
}

/// The key's description, its size in bits, and whether it is an RSA key.
fn key_kind(leaf: &X509Certificate<'_>) -> (String, usize, bool) {
    match leaf.public_key().parsed() {
        Ok(PublicKey::RSA(key)) => (format!("RSA {}", key.key_size()), key.key_size(), true),
        Ok(PublicKey::EC(point)) => (
            format!("ECDSA {}", point.key_size()),
            point.key_size(),
            false,
        ),
        // Ed25519, which x509-parser does not name: as strong as ECDSA P-256.
        _ => ("other".to_owned(), 256, false),
    }
}

/// The issuer whose certificate is missing from the chain, or is out of order.
fn missing_issuer(chain: &[X509Certificate<'_>]) -> Option<String> {
    for pair in chain.windows(2) {
        if pair[0].issuer() != pair[1].subject() {
            return Some(pair[0].issuer().to_string());
        }
    }
    // A single certificate is complete only if it is self-signed. Longer chains omit the root on purpose.
    match chain {
        [leaf] if leaf.issuer() != leaf.subject() => Some(leaf.issuer().to_string()),
        _ => None,
    }
}

#[cfg(test)]
mod tests;

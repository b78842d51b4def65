//! Tests of the certificate checks, on generated certificate files.
//!
//! Days are counted from 1970. `check` takes the configuration, the current time in seconds, and the names for which the running
//! server already presents a certificate from a public CA. The files for those names do not matter.

use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use eider_config::Host;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use time::OffsetDateTime;

use super::*;

const DAY: i64 = 86_400;

struct Folder(PathBuf);

impl Drop for Folder {
    fn drop(&mut self) {
        std::fs::remove_dir_all(&self.0).unwrap();
    }
}

/// A temporary directory below `/tmp`. All users can enter its parents, which the test of key permissions needs.
fn folder(name: &str) -> Folder {
    let path = permissions::public_test_path(name);
    std::fs::create_dir_all(&path).unwrap();
    Folder(path)
}

fn at(seconds: i64) -> OffsetDateTime {
    OffsetDateTime::from_unix_timestamp(seconds).unwrap()
}

/// Writes a certificate for the name, valid between the given days, with or without its CA's certificate.
fn write(folder: &Folder, file: &str, name: &str, days: (i64, i64), with_issuer: bool) {
    let authority_key = KeyPair::generate().unwrap();
    let mut authority = CertificateParams::new(Vec::new()).unwrap();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority
        .distinguished_name
        .push(DnType::CommonName, "Test Authority");
    let authority_pem = authority.self_signed(&authority_key).unwrap().pem();
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
    params.not_before = at(days.0 * DAY);
    params.not_after = at(days.1 * DAY);
    let issuer = Issuer::new(authority, authority_key);
    let mut pem = params.signed_by(&key, &issuer).unwrap().pem();
    if with_issuer {
        pem.push_str(&authority_pem);
    }
    pem.push_str(&key.serialize_pem());
    let file = folder.0.join(file);
    std::fs::write(&file, pem).unwrap();
    std::fs::set_permissions(file, std::fs::Permissions::from_mode(0o600)).unwrap();
}

fn config(folder: &Folder, hosts: &[&str]) -> Config {
    let mut config = Config::default();
    config.tls.certificate_directory = Some(folder.0.clone());
    config.tls.local_ca = false;
    config.hosts = hosts.iter().map(|h| Host::named(h)).collect();
    config
}

fn ids(findings: &[Finding]) -> Vec<&str> {
    findings.iter().map(|f| f.id).collect()
}

#[test]
fn a_good_certificate_gives_no_finding() {
    let folder = folder("good");
    write(&folder, "a.pem", "a.example", (100, 200), true);
    write(&folder, "wild.pem", "*.b.example", (100, 200), true);
    let config = config(&folder, &["a.example", "chat.b.example"]);
    assert!(check(&config, 150 * DAY, &[]).is_empty());
}

#[test]
fn finds_what_is_wrong_with_certificates() {
    let folder = folder("bad");
    write(&folder, "a.pem", "a.example", (100, 200), true);
    write(&folder, "alone.pem", "alone.example", (100, 200), false);
    std::fs::write(folder.0.join("c.pem"), "nonsense").unwrap();
    let found = |hosts: &[&str], day: i64| check(&config(&folder, hosts), day * DAY, &[]);
    assert_eq!(ids(&found(&["a.example"], 150)), ["certificate-unreadable"]);
    std::fs::remove_file(folder.0.join("c.pem")).unwrap();
    let ended = found(&["a.example"], 230);
    assert_eq!(ids(&ended), ["certificate-expired"]);
    assert!(
        ended[0].what.ends_with("a.example expired 30 days ago"),
        "{}",
        ended[0].what
    );
    assert_eq!(ids(&found(&["a.example"], 190)), ["certificate-ends-soon"]);
    assert_eq!(
        ids(&found(&["a.example"], 50)),
        ["certificate-not-yet-valid"]
    );
    assert_eq!(ids(&found(&["b.example"], 150)), ["certificate-missing"]);
    assert_eq!(
        ids(&found(&["alone.example"], 150)),
        ["certificate-chain-incomplete"]
    );
}

#[test]
fn a_valid_wildcard_wins_over_an_expired_exact_match() {
    let folder = folder("leftover");
    write(&folder, "old.pem", "a.b.example", (10, 100), true);
    write(&folder, "wild.pem", "*.b.example", (100, 200), true);
    let found = check(&config(&folder, &["a.b.example"]), 150 * DAY, &[]);
    assert_eq!(ids(&found), ["certificate-file-unused"]);
    assert!(found[0].what.contains("wild.pem is used"), "{found:?}");
}

#[test]
fn a_readable_key_is_reported_only_in_an_accessible_directory() {
    let folder = folder("open");
    write(&folder, "a.pem", "a.example", (100, 200), true);
    let set = |path: PathBuf, rights| {
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(rights)).unwrap();
    };
    set(folder.0.clone(), 0o755);
    set(folder.0.join("a.pem"), 0o644);
    let mut config = config(&folder, &["a.example"]);
    config.data_directory = folder.0.clone();
    let found = check(&config, 150 * DAY, &[]);
    assert_eq!(ids(&found), ["certificate-key-readable"]);
    let remedy = format!("as root, run `chown {} ", permissions::server_user(&config));
    assert!(found[0].remedy.starts_with(&remedy), "{found:?}");
    set(folder.0.clone(), 0o700);
    assert!(check(&config, 150 * DAY, &[]).is_empty());
}

#[test]
fn the_local_ca_is_reported_only_for_public_names() {
    let folder = folder("local");
    let mut config = config(&folder, &["localhost", "chat.eider-im.org"]);
    config.tls.local_ca = true;
    let found = check(&config, 0, &[]);
    assert_eq!(ids(&found), ["certificate-local"]);
    assert!(found[0].what.starts_with("chat.eider-im.org"));
}

#[test]
fn the_expiry_warning_scales_with_the_lifetime() {
    let folder = folder("short");
    write(&folder, "a.pem", "a.example", (100, 106), true);
    let config = config(&folder, &["a.example"]);
    assert!(check(&config, 104 * DAY, &[]).is_empty());
    let late = check(&config, 105 * DAY + 1, &[]);
    assert_eq!(ids(&late), ["certificate-ends-soon"]);
    // The file has expired by now, but the server has a certificate from a public CA for this name.
    assert!(check(&config, 107 * DAY, &["a.example".to_owned()]).is_empty());
}

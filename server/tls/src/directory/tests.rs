//! Tests with certificate directories as operators and their tools leave them.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use eider_base::clock;
use eider_config::Host;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

use super::*;

const HOST: &str = "chat.example";
const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const BYTE_ORDER_MARK: &str = "\u{feff}";

/// A temporary directory, which is removed when dropped.
struct TempDirectory(PathBuf);

impl TempDirectory {
    fn new() -> Self {
        let mut random = [0u8; 8];
        ::aws_lc_rs::rand::fill(&mut random).expect("randomness of the system");
        let name = format!("eider-certificates-{:016x}", u64::from_ne_bytes(random));
        let path = std::env::temp_dir().join(name);
        fs::create_dir(&path).expect("a new directory");
        TempDirectory(path)
    }

    fn write(&self, files: &[(&str, String)]) {
        for (name, content) in files {
            let path = self.0.join(name);
            fs::create_dir_all(path.parent().expect("a folder")).expect("made");
            fs::write(path, content).expect("written");
        }
    }

    fn read(&self) -> Directory {
        let mut config = Config::default();
        config.tls.certificate_directory = Some(self.0.clone());
        config.hosts = vec![Host::named(HOST)];
        Directory::read(&config, clock::now()).expect("reads")
    }

    /// The ignored files, each with the reason and whether it is an error.
    fn ignored_files(&self) -> BTreeMap<String, (String, bool)> {
        let name = |path: &Path| {
            path.strip_prefix(&self.0)
                .expect("in it")
                .display()
                .to_string()
        };
        let files = self.read().ignored_files.into_iter();
        files
            .map(|file| (name(&file.path), (file.reason, file.is_fault)))
            .collect()
    }
}

impl Drop for TempDirectory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// An intermediate CA for issuing test certificates.
struct Authority {
    pem: String,
    issuer: Issuer<'static, KeyPair>,
    now: SystemTime,
}

impl Authority {
    fn new() -> Self {
        let (root_key, key) = (
            KeyPair::generate().expect("key"),
            KeyPair::generate().expect("key"),
        );
        let params = |name: &str| {
            let mut params = CertificateParams::new(Vec::new()).expect("params");
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            params.distinguished_name.push(DnType::CommonName, name);
            params
        };
        let root = Issuer::new(params("Root"), root_key);
        let own = params("Intermediate");
        let pem = own.signed_by(&key, &root).expect("signed").pem();
        Authority {
            pem,
            issuer: Issuer::new(own, key),
            now: clock::now(),
        }
    }

    /// A certificate and its key, valid from yesterday until `days` from now.
    fn leaf(&self, name: &str, days: u32) -> (String, String) {
        self.leaf_of(name, self.now - DAY, self.now + DAY * days)
    }

    fn leaf_of(&self, name: &str, from: SystemTime, to: SystemTime) -> (String, String) {
        let key = KeyPair::generate().expect("key");
        let mut params = CertificateParams::new(vec![name.to_owned()]).expect("params");
        params.not_before = from.into();
        params.not_after = to.into();
        let made = params.signed_by(&key, &self.issuer).expect("signed");
        (made.pem(), key.serialize_pem())
    }
}

fn der(pem: &str) -> Vec<u8> {
    let contents = pem::read(pem.as_bytes()).expect("PEM");
    contents.certificates[0].to_vec()
}

/// Directory layouts: a description, and the name and content of each file. In a content, `l` is the leaf, `m` the intermediate,
/// `k` the key, `b` a byte-order mark and `t` unrelated text. `-` removes the last newline, and `i` indents the lines.
const LAYOUTS: &[(&str, &[(&str, &str)])] = &[
    ("one file", &[("chat.example.pem", "lmk")]),
    ("key first", &[("chat.example.pem", "klm")]),
    (
        "two files",
        &[("chat.example.pem", "lm"), ("chat.example.key", "k")],
    ),
    ("unlike names", &[("tls.crt", "lm"), ("private", "k")]),
    ("capitals", &[("CHAT.CRT", "lm"), ("CHAT.KEY", "k")]),
    ("intermediate first", &[("a.pem", "mlk")]),
    (
        "chain apart",
        &[("a.crt", "l"), ("a.key", "k"), ("a.ca-bundle", "m")],
    ),
    (
        "certbot",
        &[
            ("README", "t"),
            ("chat.example/cert.pem", "l"),
            ("chat.example/chain.pem", "m"),
            ("chat.example/fullchain.pem", "lm"),
            ("chat.example/privkey.pem", "k"),
        ],
    ),
    (
        "acme.sh",
        &[
            ("chat.example_ecc/chat.example.cer", "l"),
            ("chat.example_ecc/ca.cer", "m"),
            ("chat.example_ecc/fullchain.cer", "lm"),
            ("chat.example_ecc/chat.example.key", "k"),
            ("chat.example_ecc/chat.example.conf", "t"),
        ],
    ),
    ("marks", &[("a.pem", "blbmbk")]),
    ("joined without ends", &[("a.pem", "l-m-k")]),
    ("indented", &[("a.pem", "lmki")]),
];

#[test]
fn ordinary_forms_give_the_whole_chain() {
    let authority = Authority::new();
    let (leaf, key) = authority.leaf(HOST, 30);
    let write = |text: String, letter: char| match letter {
        'l' => text + &leaf,
        'm' => text + &authority.pem,
        'k' => text + &key,
        'b' => text + "\u{feff}",
        '-' => text.trim_end().to_owned(),
        'i' => text.replace('\n', "\r\n  "),
        _ => text + "Le_Domain='chat.example'\n",
    };
    for (form, files) in LAYOUTS {
        let dir = TempDirectory::new();
        for (name, letters) in *files {
            dir.write(&[(*name, letters.chars().fold(String::new(), write))]);
        }
        let directory = dir.read();
        let faults: Vec<_> = directory
            .ignored_files
            .iter()
            .filter(|file| file.is_fault)
            .collect();
        assert!(faults.is_empty(), "{form}: {faults:?}");
        assert_eq!(directory.usable.len(), 1, "{form}");
        let chain: Vec<_> = directory.usable[0]
            .chain
            .iter()
            .map(|one| one.to_vec())
            .collect();
        assert_eq!(chain, [der(&leaf), der(&authority.pem)], "{form}");
    }
}

#[test]
fn binary_files_are_read() {
    let authority = Authority::new();
    let (leaf, key) = authority.leaf(HOST, 30);
    let dir = TempDirectory::new();
    let keys = pem::read(key.as_bytes()).expect("PEM").keys;
    fs::write(dir.0.join("a.cer"), der(&leaf)).expect("written");
    fs::write(dir.0.join("a.der"), keys[0].secret_der()).expect("written");
    assert_eq!(dir.read().usable.len(), 1);
}

#[test]
fn the_newest_valid_certificate_is_presented() {
    let (authority, dir) = (Authority::new(), TempDirectory::new());
    let now = authority.now;
    let (old, old_key) = authority.leaf_of(HOST, now - DAY * 300, now + DAY * 3000);
    let (new, new_key) = authority.leaf(HOST, 90);
    dir.write(&[
        ("chat.example.pem", old + &old_key),
        ("fullchain.pem", new),
        ("privkey.pem", new_key),
    ]);
    let presented_file = |dir: &TempDirectory| {
        dir.read()
            .certificate_for(HOST)
            .expect("one")
            .source
            .clone()
    };
    assert_eq!(presented_file(&dir), dir.0.join("fullchain.pem"));
    let (future, key) = authority.leaf_of(HOST, now + DAY, now + DAY * 90);
    dir.write(&[("future.pem", future + &key)]);
    assert_eq!(presented_file(&dir), dir.0.join("fullchain.pem"));
}

#[test]
fn a_valid_wildcard_comes_before_an_expired_name() {
    let (authority, dir) = (Authority::new(), TempDirectory::new());
    let now = authority.now;
    let (old, old_key) = authority.leaf_of(HOST, now - DAY * 90, now - DAY);
    let (wildcard, key) = authority.leaf("*.example", 30);
    dir.write(&[
        ("chat.example.pem", old + &old_key),
        ("wildcard.pem", wildcard + &key),
    ]);
    let presented_file = |dir: &TempDirectory| {
        dir.read()
            .certificate_for(HOST)
            .expect("one")
            .source
            .clone()
    };
    assert_eq!(presented_file(&dir), dir.0.join("wildcard.pem"));
    let (reason, is_fault) = &dir.ignored_files()["chat.example.pem"];
    assert!(
        reason.contains("wildcard.pem is used") && !is_fault,
        "{reason}"
    );
    let (named, key) = authority.leaf(HOST, 10);
    dir.write(&[("chat.example.pem", named + &key)]);
    assert_eq!(presented_file(&dir), dir.0.join("chat.example.pem"));
}

#[test]
fn a_new_certificate_without_its_key_is_a_fault() {
    let (authority, dir) = (Authority::new(), TempDirectory::new());
    let now = authority.now;
    let (old, old_key) = authority.leaf_of(HOST, now - DAY * 90, now - DAY);
    let (new, _) = authority.leaf(HOST, 90);
    // Both files contain the intermediate, which the old certificate's chain uses.
    dir.write(&[
        ("old.pem", old + &authority.pem + &old_key),
        ("new.crt", new + &authority.pem),
    ]);
    let ignored = dir.ignored_files();
    let (reason, is_fault) = &ignored["new.crt"];
    assert!(
        reason.contains("no private key matches") && *is_fault,
        "{reason}"
    );
}

#[test]
fn preferred_file_names_win_among_equally_new_certificates() {
    let authority = Authority::new();
    let dir = TempDirectory::new();
    let both = |(leaf, key): (String, String)| format!("{leaf}{key}");
    dir.write(&[
        ("chat.example.pem", both(authority.leaf(HOST, 20))),
        ("chat.example/all.cer", both(authority.leaf(HOST, 300))),
        ("old.pem", both(authority.leaf(HOST, 10))),
    ]);
    let source = || dir.read().usable[0].source.clone();
    assert_eq!(source(), dir.0.join("chat.example.pem"));
    let ignored = dir.ignored_files();
    assert_eq!(ignored.len(), 2, "{ignored:?}");
    let (reason, is_fault) = &ignored["old.pem"];
    assert!(
        reason.contains("chat.example.pem is used for chat.example") && !is_fault,
        "{reason}"
    );
    dir.write(&[
        ("chat.example.pem", String::new()),
        ("old.pem", String::new()),
    ]);
    assert_eq!(source(), dir.0.join("chat.example/all.cer"));
}

/// Each ignored file, a part of its reason, and whether it is an error.
const CAUSES: &[(&str, &str, bool)] = &[
    (
        "a.crt",
        "no private key matches its certificate for chat.example",
        true,
    ),
    ("a.key", "no certificate matches its private key", true),
    ("encrypted.key", "openssl pkey", true),
    ("old.key", "openssl pkey", true),
    ("half.pem", "corrupt", true),
    ("a.pfx", "openssl pkcs12", true),
    ("wide.crt", "UTF-16", true),
    (
        "cert.pem",
        "../../archive/cert1.pem, which does not exist",
        true,
    ),
    ("a.pem~", "backup or temporary", false),
    ("a.csr", "CERTIFICATE REQUEST", false),
    ("film.mkv", "too large", false),
];

#[test]
fn ignored_files_are_reported_with_their_reasons() {
    let authority = Authority::new();
    let dir = TempDirectory::new();
    let (leaf, key) = authority.leaf(HOST, 30);
    let (_, other_key) = authority.leaf(HOST, 30);
    let utf16: Vec<u8> = format!("{BYTE_ORDER_MARK}{leaf}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    dir.write(&[
        ("a.crt", leaf),
        ("a.key", other_key),
        (
            "encrypted.key",
            key.replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY"),
        ),
        (
            "old.key",
            key.replace(
                "KEY-----\n",
                "KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,0\n\n",
            ),
        ),
        ("half.pem", key[..key.len() / 2].to_owned()),
        ("a.pem~", key.clone()),
        (
            "a.csr",
            "-----BEGIN CERTIFICATE REQUEST-----\nAA==\n-----END CERTIFICATE REQUEST-----\n"
                .to_owned(),
        ),
        ("film.mkv", "x".repeat(1024 * 1024 + 1)),
    ]);
    fs::write(dir.0.join("a.pfx"), [0x30, 0x82, 1, 0, 2, 1, 3, 0x30, 0x80]).expect("written");
    fs::write(dir.0.join("wide.crt"), utf16).expect("written");
    std::os::unix::fs::symlink("../../archive/cert1.pem", dir.0.join("cert.pem")).expect("linked");
    let ignored = dir.ignored_files();
    for &(file, cause, is_fault) in CAUSES {
        let (reason, fault) = ignored
            .get(file)
            .unwrap_or_else(|| panic!("nothing of {file}"));
        assert!(
            reason.contains(cause) && *fault == is_fault,
            "{file}: {reason}, {fault}"
        );
    }
    assert_eq!(ignored.len(), 11, "{ignored:?}");
    dir.write(&[("a.key", key)]);
    let (_, is_fault) = &dir.ignored_files()["encrypted.key"];
    assert!(!is_fault, "nobody lacks it");
}

#[test]
fn an_unreadable_directory_is_not_treated_as_empty() {
    let dir = TempDirectory::new();
    let mut config = Config::default();
    let mut read = |place: PathBuf| {
        config.tls.certificate_directory = Some(place);
        Directory::read(&config, clock::now()).map(|directory| directory.ignored_files)
    };
    dir.write(&[("file", String::new())]);
    assert!(read(dir.0.join("file")).is_err());
    let missing = read(dir.0.join("missing")).expect("it is told");
    assert!(
        missing[0].is_unreadable && missing[0].reason.contains("does not exist"),
        "{missing:?}"
    );
}

#[test]
fn every_change_is_seen() {
    use std::os::unix::fs::PermissionsExt as _;
    let dir = TempDirectory::new();
    let key = dir.0.join("chat.example/site.key");
    dir.write(&[("chat.example/site.key", "one".to_owned())]);
    let mut config = Config::default();
    config.tls.certificate_directory = Some(dir.0.clone());
    let list = || listing::list(&config).expect("reads");
    let mut before = list();
    assert_eq!(before, list());
    let mut has_changed = || {
        let now = list();
        std::mem::replace(&mut before, now.clone()) != now
    };
    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).expect("changed");
    assert!(has_changed(), "permissions");
    let (new, written) = (
        dir.0.join("chat.example/new"),
        fs::metadata(&key).and_then(|m| m.modified()),
    );
    fs::write(&new, "two").expect("written");
    let file = fs::File::options().write(true).open(&new).expect("opens");
    file.set_modified(written.expect("has a time"))
        .expect("set");
    fs::rename(&new, &key).expect("renamed");
    assert!(has_changed(), "same length and time");
    assert!(!has_changed());
}

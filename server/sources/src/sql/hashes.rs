//! Parses and verifies the password hashes in an SQL account source, with limits on their CPU and memory cost.

use std::num::NonZeroU32;

use argon2::{Argon2, Params, PasswordHash, PasswordVerifier, password_hash};
use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::{digest, pbkdf2};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use eider_xmpp::payload::vcard::hex;
use eider_xmpp::sasl::{ScramHash, ScramKeys, prepare_password};
use sha_crypt::ShaCrypt;

use super::wordpress;
use crate::Fault;

const ARGON2_KIB_MAX: u32 = 256 * 1024;
/// The limit of memory times passes.
const ARGON2_WORK_MAX: u64 = 2 * 1024 * 1024;
const BCRYPT_COST_MAX: u32 = 15;
const SCRAM_ITERATIONS_MAX: u32 = 2_000_000;
const PBKDF2_ITERATIONS_MAX: u32 = 5_000_000;
const SHA_CRYPT_ROUNDS_MAX: u32 = 1_000_000;
const PHPASS_COST_MAX: usize = 20;
/// The longest password that is hashed, because the cost of SHA-crypt and phpass grows with its length.
const PASSWORD_BYTES_MAX: usize = 1_024;

/// The labels that Nextcloud, Django and Dovecot put before a hash that names its own format.
const LABELS: [&str; 11] = [
    "1|",
    "2|",
    "3|",
    "argon2",
    "bcrypt$",
    "{CRYPT}",
    "{BLF-CRYPT}",
    "{SHA256-CRYPT}",
    "{SHA512-CRYPT}",
    "{ARGON2I}",
    "{ARGON2ID}",
];

#[derive(Clone)]
pub(super) enum Hash {
    Argon2(Box<PasswordHash>),
    Bcrypt(String),
    /// Django's bcrypt of the password's SHA-256.
    BcryptSha256(String),
    Pbkdf2 {
        algorithm: pbkdf2::Algorithm,
        iterations: NonZeroU32,
        salt: String,
        key: Vec<u8>,
    },
    Phpass(String),
    /// The digest, followed by its salt.
    SaltedSha(&'static digest::Algorithm, Vec<u8>),
    Scram(ScramKeys),
    ShaCrypt(String),
    WordPressBcrypt(String),
}

impl Hash {
    /// Parses a stored hash. An error never quotes the text, which may be a password in the clear.
    pub(super) fn parse(text: &str) -> Result<Hash, Fault> {
        let text = LABELS
            .into_iter()
            .find_map(|label| text.strip_prefix(label))
            .unwrap_or(text);
        let parsed = if text.starts_with("$argon2") {
            parse_argon2(text)
        } else if text.starts_with("$2") {
            parse_bcrypt(text, Hash::Bcrypt)
        } else if let Some(rest) = text.strip_prefix("bcrypt_sha256$") {
            parse_bcrypt(rest, Hash::BcryptSha256)
        } else if let Some(rest) = text.strip_prefix("$wp") {
            parse_bcrypt(rest, Hash::WordPressBcrypt)
        } else if let Some(cost) = wordpress::phpass_cost(text) {
            Some((Hash::Phpass(text.to_owned()), cost <= PHPASS_COST_MAX))
        } else if text.starts_with("$5$") || text.starts_with("$6$") {
            parse_sha_crypt(text)
        } else if text.starts_with("pbkdf2_") {
            parse_pbkdf2(text)
        } else if text.starts_with("{SSHA") {
            parse_salted_sha(text).map(|hash| (hash, true))
        } else {
            parse_scram(text).map(|keys| {
                let is_affordable = keys.iterations.get() <= SCRAM_ITERATIONS_MAX;
                (Hash::Scram(keys), is_affordable)
            })
        };
        match parsed {
            Some((hash, true)) => Ok(hash),
            Some((hash, false)) => Err(Fault(format!(
                "the cost of the {} hash is above the limit",
                hash.name()
            ))),
            None => Err(Fault::new(
                "the column password contains neither an argon2 or bcrypt hash nor another known format",
            )),
        }
    }

    pub(super) fn name(&self) -> String {
        match self {
            Hash::Argon2(_) => "argon2".to_owned(),
            Hash::Bcrypt(_) | Hash::BcryptSha256(_) | Hash::WordPressBcrypt(_) => {
                "bcrypt".to_owned()
            }
            Hash::Pbkdf2 { .. } => "PBKDF2".to_owned(),
            Hash::Phpass(_) => "phpass".to_owned(),
            Hash::SaltedSha(..) => "salted SHA".to_owned(),
            Hash::ShaCrypt(_) => "SHA-crypt".to_owned(),
            Hash::Scram(keys) => format!("SCRAM-{}", keys.hash.as_str()),
        }
    }

    /// Whether the password matches. This blocks for up to seconds.
    pub(super) fn verify(&self, password: &str) -> Result<bool, Fault> {
        let bytes = password.as_bytes();
        match self {
            _ if bytes.len() > PASSWORD_BYTES_MAX => Ok(false),
            Hash::Argon2(hash) => {
                let hash: &PasswordHash = hash;
                self.verdict(Argon2::default().verify_password(bytes, hash))
            }
            Hash::ShaCrypt(hash) => {
                self.verdict(ShaCrypt::default().verify_password(bytes, hash.as_str()))
            }
            Hash::Bcrypt(hash) => verify_bcrypt(password, hash),
            Hash::BcryptSha256(hash) => {
                verify_bcrypt(&hex(digest::digest(&digest::SHA256, bytes).as_ref()), hash)
            }
            // WordPress may have hashed the password with backslashes before quotes, so `wordpress::verify` tries both forms.
            Hash::WordPressBcrypt(hash) => wordpress::verify(password, |form| {
                verify_bcrypt(&wordpress::prehash(form), hash)
            }),
            Hash::Phpass(hash) => {
                wordpress::verify(password, |form| Ok(wordpress::matches_phpass(form, hash)))
            }
            Hash::Pbkdf2 {
                algorithm,
                iterations,
                salt,
                key,
            } => Ok(pbkdf2::verify(*algorithm, *iterations, salt.as_bytes(), bytes, key).is_ok()),
            Hash::SaltedSha(algorithm, stored) => {
                let (expected, salt) = stored.split_at(algorithm.output_len());
                let actual = digest::digest(algorithm, &[bytes, salt].concat());
                Ok(verify_slices_are_equal(actual.as_ref(), expected).is_ok())
            }
            Hash::Scram(keys) => Ok(prepare_password(password).is_ok_and(|one| keys.verify(&one))),
        }
    }

    fn verdict(&self, result: Result<(), password_hash::Error>) -> Result<bool, Fault> {
        match result {
            Ok(()) => Ok(true),
            Err(password_hash::Error::PasswordInvalid) => Ok(false),
            Err(error) => Err(Fault(format!(
                "the {} hash is invalid: {error}",
                self.name()
            ))),
        }
    }
}

fn verify_bcrypt(password: &str, hash: &str) -> Result<bool, Fault> {
    bcrypt::verify(password, hash).map_err(|_| Fault::new("the bcrypt hash is invalid"))
}

/// A hash, and whether its cost is within the limits.
type Parsed = Option<(Hash, bool)>;

fn parse_bcrypt(text: &str, variant: fn(String) -> Hash) -> Parsed {
    let cost = text.parse::<bcrypt::HashParts>().ok()?.get_cost();
    Some((variant(text.to_owned()), cost <= BCRYPT_COST_MAX))
}

/// `$6$rounds=N$salt$hash`, in which the rounds are optional.
fn parse_sha_crypt(text: &str) -> Parsed {
    let fields: Vec<&str> = text.split('$').skip(2).collect();
    let is_affordable = match fields[..] {
        [rounds, _, _] => {
            rounds.strip_prefix("rounds=")?.parse::<u32>().ok()? <= SHA_CRYPT_ROUNDS_MAX
        }
        [_, _] => true,
        _ => return None,
    };
    Some((Hash::ShaCrypt(text.to_owned()), is_affordable))
}

/// Django's `pbkdf2_sha256$iterations$salt$key`.
fn parse_pbkdf2(text: &str) -> Parsed {
    let fields: Vec<&str> = text.split('$').collect();
    let [name, iterations, salt, key] = fields[..] else {
        return None;
    };
    let (algorithm, length) = match name {
        "pbkdf2_sha1" => (pbkdf2::PBKDF2_HMAC_SHA1, 20),
        "pbkdf2_sha256" => (pbkdf2::PBKDF2_HMAC_SHA256, 32),
        _ => return None,
    };
    let iterations = iterations.parse::<NonZeroU32>().ok()?;
    let key = STANDARD
        .decode(key)
        .ok()
        .filter(|key| key.len() == length)?;
    let hash = Hash::Pbkdf2 {
        algorithm,
        iterations,
        salt: salt.to_owned(),
        key,
    };
    Some((hash, iterations.get() <= PBKDF2_ITERATIONS_MAX))
}

fn parse_salted_sha(text: &str) -> Option<Hash> {
    let (name, encoded) = text.strip_prefix('{')?.split_once('}')?;
    let algorithm = match name {
        "SSHA" => &digest::SHA1_FOR_LEGACY_USE_ONLY,
        "SSHA256" => &digest::SHA256,
        "SSHA512" => &digest::SHA512,
        _ => return None,
    };
    let stored = STANDARD.decode(encoded).ok()?;
    (stored.len() > algorithm.output_len()).then_some(Hash::SaltedSha(algorithm, stored))
}

fn parse_argon2(text: &str) -> Parsed {
    let hash = PasswordHash::new(text).ok()?;
    let params = Params::try_from(&hash).ok()?;
    let work = u64::from(params.m_cost()) * u64::from(params.t_cost());
    let is_affordable = params.m_cost() <= ARGON2_KIB_MAX && work <= ARGON2_WORK_MAX;
    let is_complete = hash.hash.is_some();
    is_complete.then(|| (Hash::Argon2(Box::new(hash)), is_affordable))
}

/// RFC 5803 §3: `SCRAM-SHA-256$iterations:salt$StoredKey:ServerKey`.
fn parse_scram(text: &str) -> Option<ScramKeys> {
    let fields: Vec<&str> = text.strip_prefix("SCRAM-")?.split(['$', ':']).collect();
    let [hash, iterations, salt, stored_key, server_key] = fields[..] else {
        return None;
    };
    let hash = ScramHash::from_name(hash)?;
    let key = |text: &str| {
        let key = STANDARD.decode(text).ok();
        key.filter(|key| key.len() == hash.len_bytes())
    };
    Some(ScramKeys {
        hash,
        salt: STANDARD.decode(salt).ok()?,
        iterations: iterations.parse::<NonZeroU32>().ok()?,
        stored_key: key(stored_key)?,
        server_key: key(server_key)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Hashes of "pencil": from argon2-cffi, from Python's bcrypt, and the example of RFC 5803 §3.
    const HASHES: [&str; 3] = [
        "$argon2id$v=19$m=64,t=1,p=1$lOVscAOzdCI3aoAeEV2j3Q$96ZwLlUnVCCRwSck+FaHfw",
        "$2b$04$70yVJrxF1crWWica7iWWQeiG5OEwCpBk/h1tso.XWiuBKJyb6zs2W",
        "SCRAM-SHA-1$4096:QSXCR+Q6sek8bf92$6dlGYMOdZcOPutkcNY8U2g7vK9Y=:D+CSWLOshSulAsxiupA+qs2/fTE=",
    ];

    #[test]
    fn hashes_of_other_programs_are_verified() {
        for text in HASHES {
            let hash = Hash::parse(text).unwrap();
            assert_eq!(hash.verify("pencil"), Ok(true), "{text}");
            assert_eq!(hash.verify("pencil "), Ok(false), "{text}");
        }
    }

    #[test]
    fn expensive_and_unknown_hashes_are_faults() {
        let [argon2, bcrypt, scram] = HASHES;
        for (text, reason) in [
            (argon2.replace("m=64", "m=4000000"), "above the limit"),
            (argon2.replace("t=1", "t=4000000"), "above the limit"),
            (bcrypt.replace("$04$", "$31$"), "above the limit"),
            (scram.replace("4096", "4000000000"), "above the limit"),
            (scram.replace("SHA-1", "SHA-256"), "neither"),
            ("pencil".to_owned(), "neither"),
        ] {
            let fault = Hash::parse(&text).err().unwrap().0;
            assert!(fault.contains(reason) && !fault.contains(&text), "{fault}");
        }
    }
}

//! Parses and verifies the password hashes in an SQL account source, with limits on their CPU and memory cost.

use std::num::NonZeroU32;

use argon2::{Argon2, Params, PasswordHash, PasswordVerifier, password_hash};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use eider_xmpp::sasl::{ScramHash, ScramKeys, prepare_password};
use tokio::sync::Semaphore;

use crate::Fault;

const ARGON2_KIB_MAX: u32 = 256 * 1024;
/// The limit of memory times passes.
const ARGON2_WORK_MAX: u64 = 2 * 1024 * 1024;
const BCRYPT_COST_MAX: u32 = 15;
const SCRAM_ITERATIONS_MAX: u32 = 2_000_000;

/// Limits the threads and the memory that all hosts together spend on hashing.
static HASHING: Semaphore = Semaphore::const_new(4);

#[derive(Clone)]
pub(super) enum Hash {
    Argon2(Box<PasswordHash>),
    Bcrypt(String),
    Scram(ScramKeys),
}

impl Hash {
    /// Parses a stored hash. An error never quotes the text, which may be a password in the clear.
    pub(super) fn parse(text: &str) -> Result<Hash, Fault> {
        let parsed = if text.starts_with("$argon2") {
            parse_argon2(text)
        } else if text.starts_with("$2") {
            let parts = text.parse::<bcrypt::HashParts>().ok();
            parts.map(|parts| {
                (
                    Hash::Bcrypt(text.to_owned()),
                    parts.get_cost() <= BCRYPT_COST_MAX,
                )
            })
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
                "the column password contains neither an argon2 or bcrypt hash nor SCRAM keys",
            )),
        }
    }

    pub(super) fn name(&self) -> String {
        match self {
            Hash::Argon2(_) => "argon2".to_owned(),
            Hash::Bcrypt(_) => "bcrypt".to_owned(),
            Hash::Scram(keys) => format!("SCRAM-{}", keys.hash.as_str()),
        }
    }

    /// Whether the password matches. The hashing runs on a blocking thread.
    pub(super) async fn verify(self, password: &str) -> Result<bool, Fault> {
        let (permit, password) = (HASHING.acquire().await, password.to_owned());
        let work = move || {
            // The work cannot be cancelled, so it keeps its permit even if the caller gives up.
            let _permit = permit;
            self.verify_now(&password)
        };
        tokio::task::spawn_blocking(work)
            .await
            .map_err(Fault::new)?
    }

    fn verify_now(&self, password: &str) -> Result<bool, Fault> {
        match self {
            Hash::Argon2(hash) => {
                let hash: &PasswordHash = hash;
                match Argon2::default().verify_password(password.as_bytes(), hash) {
                    Ok(()) => Ok(true),
                    Err(password_hash::Error::PasswordInvalid) => Ok(false),
                    Err(error) => Err(Fault(format!("the argon2 hash is invalid: {error}"))),
                }
            }
            Hash::Bcrypt(hash) => {
                bcrypt::verify(password, hash).map_err(|_| Fault::new("the bcrypt hash is invalid"))
            }
            Hash::Scram(keys) => Ok(prepare_password(password).is_ok_and(|one| keys.verify(&one))),
        }
    }
}

/// The hash, and whether its cost is within the limits.
fn parse_argon2(text: &str) -> Option<(Hash, bool)> {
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
            assert_eq!(hash.verify_now("pencil"), Ok(true), "{text}");
            assert_eq!(hash.verify_now("pencil "), Ok(false), "{text}");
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

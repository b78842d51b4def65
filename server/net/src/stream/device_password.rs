//! Generates and checks device passwords: additional random passwords of an account, one for each device, which can be revoked
//! separately.
//!
//! A SCRAM challenge has one salt, so all passwords of an account share their salts, and a proof is tried against each.
//!
//! `ScramKeys` can hold several keys, one after another in `stored_key` and `server_key`. *Decoy* keys are fake ones that match
//! no password, and hide whether an account exists.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use eider_base::metrics::LoginOutcome;
use eider_base::random;
use eider_storage::{Credentials, DevicePassword, LoginRecord};
use eider_xmpp::sasl::{Failure, Password, ScramHash, ScramKeys};

use super::StreamParts;
use super::check::{LoginCheck, keys_of, stored_keys};
use super::sasl::Refusal;

/// 32 characters that are hard to confuse.
const ALPHABET: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";
/// Five groups of five characters are 125 random bits.
const GROUP_SIZE: usize = 5;
/// `last_used` is written at most once in this time.
const LAST_USED_INTERVAL_SECONDS: u64 = 3_600;

fn generate() -> String {
    let letter = |byte: &u8| char::from(ALPHABET[usize::from(byte % 32)]);
    let group = |_| {
        random::bytes::<GROUP_SIZE>()
            .iter()
            .map(letter)
            .collect::<String>()
    };
    let groups: Vec<String> = (0..GROUP_SIZE).map(group).collect();
    groups.join("-")
}

/// Whether a text has the form of a device password.
pub(super) fn is_generated(text: &str) -> bool {
    text.split('-').map(str::len).eq([GROUP_SIZE; GROUP_SIZE])
        && text
            .bytes()
            .all(|byte| byte == b'-' || ALPHABET.contains(&byte))
}

/// Whether the account has the device password with this id.
pub fn has_device_password(login: &LoginRecord, id: i64) -> bool {
    login.device_passwords.iter().any(|device| device.id == id)
}

/// The id of the device password that has this stored key.
pub(super) fn with_key(login: &LoginRecord, hash: ScramHash, stored_key: &[u8]) -> Option<i64> {
    let has_key = |device: &&DevicePassword| {
        keys_of(&device.credentials, hash)
            .is_some_and(|keys| verify_slices_are_equal(&keys.stored_key, stored_key).is_ok())
    };
    login
        .device_passwords
        .iter()
        .find(has_key)
        .map(|device| device.id)
}

/// Records a login with a device password. A failure only leaves the time out of date.
pub(super) async fn record_use(parts: &StreamParts, login: &LoginRecord, id: i64) {
    let (now, old) = (eider_base::clock::timestamp(), &login.device_passwords);
    let is_outdated = |device: &DevicePassword| {
        device.id == id && device.last_used < now.minus_seconds(LAST_USED_INTERVAL_SECONDS)
    };
    let Some(index) = old.iter().position(is_outdated) else {
        return;
    };
    let mut new = old.clone();
    new[index].last_used = now;
    let storage = &parts.storage;
    if let Err(error) = storage.device_passwords_swap(login.id, old, &new).await {
        tracing::debug!(%error, "cannot record the use of a device password");
    }
}

impl LoginCheck<'_> {
    /// The keys of the account's own password and of its device passwords, concatenated. Decoy keys if there are none.
    pub(super) fn all_keys(&self, login: Option<&LoginRecord>, hash: ScramHash) -> ScramKeys {
        let own = login.filter(|login| self.accepts_own_password(login));
        let devices = login.into_iter().flat_map(|login| &login.device_passwords);
        let mut devices = devices.filter_map(|device| keys_of(&device.credentials, hash));
        let first = own.and_then(|login| stored_keys(login, hash));
        let first = first.or_else(|| devices.next());
        let mut all = first.unwrap_or_else(|| self.decoy(hash));
        for keys in devices {
            // Skip keys with another salt: the account's password has changed since they were derived.
            if keys.salt == all.salt && keys.iterations == all.iterations {
                all.stored_key.extend(keys.stored_key);
                all.server_key.extend(keys.server_key);
            }
        }
        all
    }

    /// The id of the device password that a client has sent with PLAIN. The work is the same if the account has none.
    pub(super) async fn device_password(
        &mut self,
        login: Option<&LoginRecord>,
        password: &Password,
    ) -> Result<Option<i64>, Refusal> {
        let text = password.forms().find(|text| is_generated(text));
        // Web pages accept no device passwords.
        let Some(text) = text.filter(|_| self.stream.is_some()).map(str::to_owned) else {
            return Ok(None);
        };
        let hash = ScramHash::Sha256;
        let template = self.all_keys(login, hash);
        let derive = move || ScramKeys::derive(hash, &text, &template.salt, template.iterations);
        let derived = self.parts.passwords.run(derive).await;
        let derived = derived.map_err(|error| busy(error.to_string()))?;
        Ok(login.and_then(|login| with_key(login, hash, &derived.stored_key)))
    }

    /// Generates a device password for the account. Returns its text and what is to be stored.
    pub(super) async fn new_device_password(
        &mut self,
        login: &LoginRecord,
        name: String,
    ) -> Result<(String, DevicePassword), Refusal> {
        let (text, now) = (generate(), eider_base::clock::timestamp());
        let (templates, password) = (
            ScramHash::ALL.map(|hash| self.all_keys(Some(login), hash)),
            text.clone(),
        );
        let derive = move |template: ScramKeys| {
            let keys = ScramKeys::derive(
                template.hash,
                &password,
                &template.salt,
                template.iterations,
            );
            Some(eider_storage::ScramKeys {
                salt: keys.salt,
                iterations: keys.iterations.get(),
                stored_key: keys.stored_key,
                server_key: keys.server_key,
            })
        };
        let derived = self
            .parts
            .passwords
            .run(move || templates.map(derive))
            .await;
        let [sha1, sha256, sha512] = derived.map_err(|error| busy(error.to_string()))?;
        let stored = DevicePassword {
            // Never 0, which is the password fingerprint of an account without a password. The id serves as a fingerprint for
            // tokens.
            id: i64::from_be_bytes(random::bytes()) | 1,
            name,
            created: now,
            last_used: now,
            credentials: Credentials {
                sha1,
                sha256,
                sha512,
            },
        };
        Ok((text, stored))
    }
}

fn busy(text: String) -> Refusal {
    Refusal::new(Failure::TemporaryAuthFailure, LoginOutcome::Unavailable).text(text)
}

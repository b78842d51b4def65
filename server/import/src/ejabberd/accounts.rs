//! Reads ejabberd's accounts with their passwords or keys, vCards, private XML and last activity.

use eider_xmpp::datetime;

use super::{Outcome, Reader, non_empty, optional, parse_xml, standalone};
use crate::dump::Row;
use crate::record::{Account, Keys, Record};
use crate::values;

/// Before 24.06, `ban_account` replaced the password with a text that starts like this.
const BANNED_PASSWORD: &str = "BANNED_ACCOUNT--";
/// Later versions mark the account in its private XML.
const BANNED_NAMESPACE: &str = "jabber:ejabberd:banned";
/// The column `type` of a row that holds the password itself.
const PLAIN: i64 = 1;
/// Prefixes of other applications' password hashes. If one were imported as a password, anyone with the hash could log in.
const FOREIGN_HASHES: [&str; 7] = ["$2a$", "$2b$", "$2y$", "$5$", "$6$", "$argon2", "pbkdf2_"];
/// A shorter text is not such a hash.
const HASH_BYTES_MIN: usize = 48;

impl Reader<'_> {
    /// Reads a row of `users`. Since ejabberd 25.03, an account has one row for each SCRAM hash.
    pub(super) fn account(&mut self, row: &Row) -> Outcome {
        let owner = self.owner(row)?;
        let password = row.text("password")?;
        let created_at = optional(row, "created_at")?.replace(' ', "T") + "Z";
        let mut account = Account {
            created_at: datetime::parse(&created_at).ok(),
            ..Account::default()
        };
        let iterations = row.optional_integer("iterationcount")?.unwrap_or(0);
        let has_keys = iterations != 0 || !optional(row, "serverkey")?.is_empty();
        if has_keys && row.optional_integer("type")? != Some(PLAIN) {
            account.keys.push(keys(row, iterations)?);
        } else if password.starts_with(BANNED_PASSWORD) {
            account.disabled = true;
        } else if password.len() >= HASH_BYTES_MIN
            && FOREIGN_HASHES
                .iter()
                .any(|start| password.starts_with(start))
        {
            return Err("its password is a hash that ejabberd does not write; check that this is ejabberd's table".into());
        } else {
            account.password = non_empty(password);
        }
        // Remember the name for shared groups that contain all accounts (`@all@`).
        self.hold(row, &owner.host, &[&owner.name])?;
        self.hold_upload_directories(&owner)?;
        self.emit(&owner, Record::Account(account))
    }

    pub(super) fn vcard(&mut self, row: &Row) -> Outcome {
        let xml = standalone(&parse_xml(row.text("vcard")?.as_bytes())?);
        self.emit(&self.owner(row)?, Record::VCard { xml })
    }

    pub(super) fn private(&mut self, row: &Row) -> Outcome {
        let owner = self.owner(row)?;
        let element = parse_xml(row.text("data")?.as_bytes());
        if row.text("namespace")? == BANNED_NAMESPACE {
            // Older versions of `unban_account` leave the element behind, empty.
            if element.is_ok_and(|mark| mark.first_child().is_none()) {
                return Ok(());
            }
            let banned = Account {
                disabled: true,
                ..Account::default()
            };
            return self.emit(&owner, Record::Account(banned));
        }
        let element = element?;
        let record = Record::Private {
            name: element.name().to_owned(),
            namespace: element.ns().to_owned(),
            xml: standalone(&element),
        };
        self.emit(&owner, record)
    }

    pub(super) fn last_activity(&mut self, row: &Row) -> Outcome {
        let record = Record::LastActivity {
            at: row.integer("seconds")?.saturating_mul(1_000_000),
            status: optional(row, "state")?.to_owned(),
        };
        self.emit(&self.owner(row)?, record)
    }
}

/// Reads a row's SCRAM keys. Their length determines the hash, regardless of their prefix or the column `type`.
fn keys(row: &Row, iterations: i64) -> Result<Keys, String> {
    let stored = row.text("password")?;
    let stored = stored.split_once(':').map_or(stored, |(_, key)| key);
    let (hash, stored_key) = values::key(stored).ok_or("its stored key is malformed")?;
    let server_key = values::key(row.text("serverkey")?).filter(|key| key.0 == hash);
    let mut salt = values::base64(row.text("salt")?);
    if values::is_encoded_twice(stored) {
        salt = salt.and_then(|text| values::base64(std::str::from_utf8(&text).ok()?));
    }
    let iterations = u32::try_from(iterations).ok().filter(|count| *count > 0);
    Ok(Keys {
        hash,
        salt: salt.ok_or("its salt is malformed")?,
        iterations: iterations.ok_or("its iteration count is out of range")?,
        stored_key,
        server_key: server_key.ok_or("its server key is malformed")?.1,
    })
}

//! Reads Openfire's accounts with their credentials, vCards, private XML and last activity.
//!
//! The dump is read twice, and each method that takes a `Row` handles that row in the second pass. The first pass has saved the
//! rows of some other tables in `held`, where `with_key` looks them up. `LOOKUPS` in `tables.rs` defines the key and the values
//! of each such table.

use eider_xmpp::{Element, ns};

use super::{Failure, Outcome, Reader, non_empty, optional, parse, standalone, tables, time};
use crate::dump::Row;
use crate::record::{Account, Keys, Kind, Record};
use crate::values;

impl Reader<'_> {
    /// Reads a row of `ofUser`. Emits the account, and a profile if the row has a visible name or email address.
    pub(super) fn account(&mut self, row: &Row) -> Outcome {
        let owner = self.user(row)?;
        let password = match optional(row, "encryptedpassword")? {
            "" => non_empty(optional(row, "plainpassword")?),
            encrypted => self
                .passwords
                .decrypt(encrypted)
                .filter(|text| !text.is_empty()),
        };
        let mut keys = Vec::new();
        // The SCRAM keys are used only if there is no readable password. If an administrator has reset the password by SQL, the
        // keys are outdated.
        if password.is_none() {
            let [stored, server, salt, iterations] =
                ["storedkey", "serverkey", "salt", "iterations"]
                    .map(|column| optional(row, column));
            keys.extend(scram([stored?, server?, salt?, iterations?]));
            // `ofUserScram` can have more keys, one row for each mechanism. Its saved values are the same four columns.
            let held = self.held.with_key("ofuserscram", &owner.name)?;
            keys.extend(held.iter().filter_map(|row| scram(row.values())));
            if keys.is_empty() {
                let reason = format!(
                    "{} has no readable password or keys, and needs a new password",
                    owner.name
                );
                self.skip(Kind::Other, &reason)?;
            }
        }
        let account = Account {
            password,
            keys,
            disabled: self.is_locked_out(&owner.name)?,
            created_at: time(row, "creationdate")?,
        };
        self.emit(&owner, Record::Account(account))?;
        let name = self.visible_value(row, &owner.name, "name")?;
        let email = self.visible_value(row, &owner.name, "email")?;
        if name.is_none() && email.is_none() {
            return Ok(());
        }
        // The JSON is written by hand to have the field order of Eider's export, so that a second import finds it unchanged.
        let [name, email] = [name, email].map(serde_json::Value::from);
        let value = format!(r#"{{"name":{name},"email":{email},"phone":null,"photo":null}}"#);
        self.emit(
            &owner,
            Record::Setting {
                name: "profile".to_owned(),
                value,
            },
        )
    }

    /// The `name` or `email` in a row of `ofUser`, unless Openfire hid it. The whole host would see it in a profile.
    fn visible_value(
        &mut self,
        row: &Row,
        user: &str,
        column: &str,
    ) -> Result<Option<String>, Failure> {
        let value = non_empty(optional(row, column)?);
        let visible = self.held_values("ofuserprop", &format!("{user}\n{column}.visible"))?;
        if value.is_none() || visible.iter().all(|text| text.eq_ignore_ascii_case("true")) {
            return Ok(value);
        }
        self.warn(&format!(
            "ofUser.{column} is not imported for users who have hidden it ({column}.visible)"
        ))?;
        Ok(None)
    }

    /// Reads a row of `ofUserProp`. Only the two properties that `visible_value` looks up are used.
    pub(super) fn user_property(&mut self, row: &Row) -> Outcome {
        optional(row, "propvalue")?;
        if !matches!(row.text("name")?, "name.visible" | "email.visible") {
            self.warn(
                "user properties other than name.visible and email.visible are not imported",
            )?;
        }
        Ok(())
    }

    /// Reads a row of `ofUserFlag`. A locked-out user from LDAP has no row in `ofUser`, and would otherwise get an enabled
    /// account from `Staging::add_missing_accounts` or at her first login.
    pub(super) fn user_flag(&mut self, row: &Row) -> Outcome {
        tables::check_only(self, row)?;
        let owner = self.user(row)?;
        let is_external = self.held_values("ofuser", &owner.name)?.is_empty();
        if is_external && row.text("name")? == "lockout" && self.is_locked_out(&owner.name)? {
            let account = Account {
                disabled: true,
                ..Account::default()
            };
            self.emit(&owner, Record::Account(account))?;
        }
        Ok(())
    }

    /// Whether the account was locked out when the dump was written. Only that state is imported, so a lockout that starts or
    /// ends later causes a warning.
    fn is_locked_out(&mut self, name: &str) -> Result<bool, Failure> {
        // The key is the user name and the flag's name, joined by a line break. The values are the optional start and end time.
        let flags = self
            .held
            .with_key("ofuserflag", &format!("{name}\nlockout"))?;
        let Some(flag) = flags.first() else {
            return Ok(false);
        };
        let [start, end] = flag.values().map(values::integer);
        // `dumped_at` is the dump file's modification time in microseconds, and Openfire's times are in milliseconds.
        let now = self.dumped_at / 1000;
        if end.is_some_and(|end| end <= now) {
            return Ok(false);
        }
        if start.is_some_and(|start| start > now) {
            self.warn(&format!(
                "the lockout of {name} has not started yet, and is not imported"
            ))?;
            return Ok(false);
        }
        if end.is_some() {
            self.warn(&format!(
                "the lockout of {name} had an end, but the account stays disabled"
            ))?;
        }
        Ok(true)
    }

    pub(super) fn vcard(&mut self, row: &Row) -> Outcome {
        let xml = standalone(&parse(row.text("vcard")?)?);
        // A room's vCard, which has its avatar, is stored under the room's address.
        let owner = match self.room_at(row.text("username")?)? {
            Some((_, room)) => room,
            None => self.user(row)?,
        };
        self.emit(&owner, Record::VCard { xml })
    }

    /// Reads private XML as stored before Openfire 4.3. Later versions keep it in PEP.
    pub(super) fn private(&mut self, row: &Row) -> Outcome {
        let element = parse(row.text("privatedata")?)?;
        self.emit(&self.user(row)?, private(&element))
    }

    pub(super) fn last_activity(&mut self, row: &Row) -> Outcome {
        let presence = parse(optional(row, "offlinepresence")?).ok();
        let status = presence.and_then(|presence| presence.child_text("status", ns::CLIENT));
        let record = Record::LastActivity {
            at: time(row, "offlinedate")?.ok_or("it has no time")?,
            status: status.unwrap_or_default(),
        };
        self.emit(&self.user(row)?, record)
    }
}

pub(super) fn private(element: &Element) -> Record {
    Record::Private {
        name: element.name().to_owned(),
        namespace: element.ns().to_owned(),
        xml: standalone(element),
    }
}

/// Decodes one set of SCRAM keys. The length of a key shows its hash function, which must be the same for both keys. Returns
/// `None` if a value is missing or invalid.
fn scram([stored, server, salt, iterations]: [&str; 4]) -> Option<Keys> {
    let (hash, stored_key) = values::key(stored)?;
    Some(Keys {
        hash,
        salt: values::base64(salt)?,
        iterations: values::integer(iterations)?
            .try_into()
            .ok()
            .filter(|count| *count > 0)?,
        stored_key,
        server_key: values::key(server).filter(|key| key.0 == hash)?.1,
    })
}

//! Reads credentials, rosters, vCards, private XML, block lists, roles and last activity.
//!
//! Prosody keeps each kind of data in a *store*, with one Lua table per user. Each method of `Reader` here converts one such
//! table, and `at` names its host, store and user. The records go to the `sink`. `emit` passes on a record, or reports why there
//! is none. `sink.covers` declares that the source has all of the owner's data of these kinds, so that a repeated import may
//! remove what is no longer there. Metronome is a fork of Prosody with nearly the same stores.

use super::{ReadLocation, Reader, stanzas, string, time};
use crate::lua::Value;
use crate::record::{Account, Contact, HeldName, Keys};
use crate::{Error, Kind, Owner, Record, values};

/// The roles of users with neither limits nor an administrator's rights.
const ORDINARY_ROLES: &str = "prosody:member prosody:normal prosody:registered prosody:user";

impl Reader<'_> {
    pub(super) fn account(&mut self, at: ReadLocation<'_>, table: &Value) -> Result<(), Error> {
        // Any field that is not in this list causes a warning.
        let known = "password salt iteration_count stored_key server_key stored_key_256 server_key_256 stored_key_384
            server_key_384 stored_key_512 server_key_512 created updated disabled disabled_meta locked";
        self.unknown_fields(at, "an account", table, known)?;
        // The table shows whether the account is disabled, so a repeated import may enable it again.
        self.sink.covers(&at.account(), &[Kind::Account])?;
        let record = account(table).map(Record::Account);
        self.emit(at, &at.account(), Kind::Account, record)
    }

    /// Reads a host's table of deleted accounts, which has the time of the deletion for each name.
    pub(super) fn tombstones(&mut self, at: ReadLocation<'_>, table: &Value) -> Result<(), Error> {
        for (name, when) in table.named() {
            let held = HeldName::Account {
                name: name.into_owned(),
                removed_at: time(when),
            };
            (self.sink).record(at.place, &Owner::host(at.host), Record::HeldName(held))?;
        }
        Ok(())
    }

    pub(super) fn roster(&mut self, at: ReadLocation<'_>, table: &Value) -> Result<(), Error> {
        let owner = at.account();
        self.sink.covers(&owner, &[Kind::Contact, Kind::Request])?;
        // The unanswered subscription requests are in the roster's metadata, by sender. Each is `true` or the stored stanza.
        let mut requests: Vec<_> = table.metadata().get("pending").named().collect();
        for (jid, item) in table.named() {
            // Before 0.10, and still in Metronome, the requests are stored like a contact with the address `pending`.
            if jid == "pending" && item.get("subscription").text().is_none() {
                requests.extend(item.named());
                continue;
            }
            let known = "jid name groups subscription ask approved";
            self.unknown_fields(at, "a contact", item, known)?;
            let record = contact(&jid, item).map(Record::Contact);
            self.emit(at, &owner, Kind::Contact, record)?;
        }
        for (from, request) in requests.into_iter().filter(|(_, it)| it.is_true()) {
            let record = Record::Request {
                from: from.into_owned(),
                xml: stanzas::xml_of(request).ok(),
            };
            self.sink.record(at.place, &owner, record)?;
        }
        Ok(())
    }

    pub(super) fn vcard(&mut self, at: ReadLocation<'_>, table: &Value) -> Result<(), Error> {
        let (owner, card) = match at.store {
            "room_icons" => (at.room(), table.get("photo")),
            // mod_vcard on a room service, which 0.12 allows, uses the same store as for accounts. `senders` tells them apart: it
            // has all rooms by now, because stores are read in the order of their names, and `config` comes first.
            "vcard" if !self.senders.contains_key(&at.room()) => (at.account(), table),
            _ => (at.room(), table),
        };
        let record = stanzas::xml_of(card).map(|xml| Record::VCard { xml });
        self.emit(at, &owner, Kind::VCard, record)?;
        // This keeps a vCard from being built from the owner's PEP items later.
        self.has_vcard.insert(owner);
        Ok(())
    }

    pub(super) fn private(&mut self, at: ReadLocation<'_>, table: &Value) -> Result<(), Error> {
        for (_, stored) in table.named() {
            let record = stanzas::element(stored).map(|element| Record::Private {
                name: element.name().to_owned(),
                namespace: element.ns().to_owned(),
                xml: stanzas::xml(&element),
            });
            self.emit(at, &at.account(), Kind::Private, record)?;
        }
        Ok(())
    }

    pub(super) fn block_list(&mut self, at: ReadLocation<'_>, table: &Value) -> Result<(), Error> {
        let owner = at.account();
        self.sink.covers(&owner, &[Kind::Blocked])?;
        for (jid, _) in table.named() {
            let jid = jid.into_owned();
            self.sink
                .record(at.place, &owner, Record::Blocked { jid })?;
        }
        self.has_block_list.insert(owner);
        Ok(())
    }

    /// Turns the role of Snikket's limited users into the contact policy `host`. `account_roles` has a user's role under the key
    /// `_default`, and the older `roles` has a key for each role.
    pub(super) fn roles(&mut self, at: ReadLocation<'_>, table: &Value) -> Result<(), Error> {
        let mut roles = Vec::new();
        if at.store == "account_roles" {
            self.has_account_roles.insert(at.host.to_owned());
            roles.extend(string(table.get("_default")));
        } else if !self.has_account_roles.contains(at.host) {
            let granted = table.named().filter(|(_, value)| value.is_true());
            roles.extend(granted.map(|(role, _)| role.into_owned()));
        }
        for role in roles {
            if role == "prosody:restricted" {
                let record = Record::Setting {
                    name: "contact-policy".to_owned(),
                    value: r#""Host""#.to_owned(),
                };
                self.sink.record(at.place, &at.account(), record)?;
            } else if !super::is_among(&role, ORDINARY_ROLES) {
                let text = format!("the role {role:?} is not imported");
                self.sink.warn(at.place, &text)?;
            }
        }
        Ok(())
    }

    pub(super) fn last_activity(
        &mut self,
        at: ReadLocation<'_>,
        table: &Value,
    ) -> Result<(), Error> {
        let when = time(table.get("timestamp")).or_else(|| time(table.get("time")));
        let status = string(table.get("status")).unwrap_or_default();
        let record = when.map(|at| Record::LastActivity { at, status });
        let record = record.ok_or_else(|| "it has no time".to_owned());
        self.emit(at, &at.account(), Kind::LastActivity, record)
    }
}

fn account(table: &Value) -> Result<Account, String> {
    let mut account = Account {
        password: None,
        keys: Vec::new(),
        // Metronome locks an account until its address is verified.
        disabled: table.get("disabled").is_true() || table.get("locked").is_true(),
        created_at: time(table.get("created")),
    };
    // Prosody ignores the keys if there is a password.
    let password = table.get("password");
    if password.bytes().is_some_and(|bytes| !bytes.is_empty()) {
        account.password = Some(string(password).ok_or("its password is not UTF-8")?);
        return Ok(account);
    }
    // Only Metronome has keys for more than one hash.
    for suffix in ["", "_256", "_512"] {
        if table.get(&format!("stored_key{suffix}")).is_true() {
            let keys = keys(table, suffix).ok_or("its SCRAM keys are incomplete or malformed")?;
            account.keys.push(keys);
        }
    }
    Ok(account)
}

/// Reads the SCRAM keys whose field names end with `suffix`. `values::key` decodes a key and derives its hash function from its
/// length, which must give the same function for both keys.
fn keys(table: &Value, suffix: &str) -> Option<Keys> {
    let key = |name| values::key(table.get(&format!("{name}{suffix}")).text()?);
    let ((hash, stored_key), (other, server_key)) = (key("stored_key")?, key("server_key")?);
    let iterations = values::integer(&table.get("iteration_count").number()?.to_string())?;
    (hash == other).then_some(Keys {
        hash,
        salt: table.get("salt").bytes()?.to_vec(),
        iterations: u32::try_from(iterations).ok()?,
        stored_key,
        server_key,
    })
}

fn contact(jid: &str, item: &Value) -> Result<Contact, String> {
    let (to, from) = match item.get("subscription").text() {
        Some("both") => (true, true),
        Some("to") => (true, false),
        Some("from") => (false, true),
        Some("none") => (false, false),
        _ => return Err(format!("the contact {jid:?} has no valid subscription")),
    };
    let groups = item.get("groups").named();
    let mut groups: Vec<_> = groups.map(|(name, _)| name.into_owned()).collect();
    groups.sort();
    Ok(Contact {
        jid: jid.to_owned(),
        name: string(item.get("name")),
        groups,
        to,
        from,
        ask: item.get("ask").is_true(),
        approved: item.get("approved").is_true(),
    })
}

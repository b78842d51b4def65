//! Reads the store `privacy`. Metronome enforces its lists, and keeps the block list as the default one. So did Prosody before
//! 0.10. Later versions only convert the default list's blocks, and only if the user has no block list.

use eider_xmpp::jid::Jid;

use super::directory::Store;
use super::{ReadLocation, Reader, is_among};
use crate::lua::Value;
use crate::privacy::{self, Rule, STANZAS};
use crate::{Error, Kind};

/// Stores that Prosody 0.10 and later can have, but Metronome does not.
const PROSODY_STORES: &str =
    "account_activity account_roles archive archive_prefs blocklist cron smacks_h tombstones";

pub(super) fn is_prosody_store(store: &Store) -> bool {
    is_among(&store.name, PROSODY_STORES) || store.name.starts_with("pep_")
}

impl Reader<'_> {
    pub(super) fn privacy(&mut self, at: ReadLocation<'_>, table: &Value) -> Result<(), Error> {
        let owner = at.account();
        if self.has_block_list.contains(&owner) {
            return Ok(());
        }
        let is_prosody = self.is_prosody();
        if !is_prosody {
            let kinds = [Kind::Blocked, Kind::PrivacyList];
            self.sink.covers(&owner, &kinds)?;
        }

        for (name, list) in table.get("lists").named() {
            let is_default = table.get("default").text() == Some(&name);
            let mut rules = Vec::new();
            for item in list.get("items").list() {
                match rule(item) {
                    Some(rule) => rules.push(rule),
                    None => {
                        let reason = format!("a rule of the privacy list {name:?} is not valid");
                        self.skip(at, Kind::PrivacyList, &reason)?;
                    }
                }
            }

            if is_prosody {
                self.leftover_list(at, is_default, &rules)?;
                continue;
            }
            for record in privacy::records(&name, is_default, rules) {
                self.sink.record(at.place, &owner, record)?;
            }
        }
        Ok(())
    }

    /// Whether the data shows that it is not Metronome's.
    fn is_prosody(&self) -> bool {
        let has_prosody_database = !self.in_database.is_empty() && !self.is_metronome;
        has_prosody_database || self.has_prosody_store || self.is_snikket()
    }

    /// Imports only what Prosody would convert. It does not enforce the other rules.
    fn leftover_list(
        &mut self,
        at: ReadLocation<'_>,
        is_default: bool,
        rules: &[Rule<'_>],
    ) -> Result<(), Error> {
        let mut has_other_rules = false;
        for rule in rules {
            match rule.block() {
                Some(block) if is_default => self.sink.record(at.place, &at.account(), block)?,
                _ => has_other_rules = true,
            }
        }
        if has_other_rules {
            let reason = "only the addresses that the default privacy list blocks are imported";
            self.skip(at, Kind::PrivacyList, reason)?;
        }
        Ok(())
    }
}

/// Returns `None` for an invalid item. Metronome stores any value, but Eider would refuse the whole list.
fn rule(item: &Value) -> Option<Rule<'_>> {
    let text = |field| item.get(field).text().unwrap_or_default();
    let (kind, value, action) = (text("type"), text("value"), text("action"));
    let has_subject = match kind {
        "" => true,
        "jid" => Jid::parse(value).is_ok(),
        "group" => !value.is_empty(),
        "subscription" => is_among(value, "none to from both"),
        _ => false,
    };
    let stanzas = STANZAS.into_iter().filter(|name| item.get(name).is_true());
    (has_subject && is_among(action, "allow deny")).then(|| Rule {
        kind,
        value,
        action,
        order: item.get("order").number().map(|order| order as i64),
        stanzas: stanzas.collect(),
    })
}

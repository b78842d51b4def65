//! Privacy lists. ejabberd keeps the block list in an account's default list.

use super::{Outcome, Reader, optional};
use crate::dump::Row;
use crate::join_buffer::HeldRow;
use crate::privacy::{self, Rule, STANZAS};
use crate::record::{Kind, Owner};
use crate::sink::Error;

/// The column for each of [`STANZAS`].
const COLUMNS: [&str; 4] = [
    "match_iq",
    "match_message",
    "match_presence_in",
    "match_presence_out",
];

impl Reader<'_> {
    pub(super) fn hold_privacy(&mut self, row: &Row) -> Outcome {
        if row.table() != "privacy_list_data" {
            let (host, user, name) = (self.host(row)?, row.text("username")?, row.text("name")?);
            let key = format!("{user}@{host}/{name}");
            return self.hold(row, &key, &[host, user, name, optional(row, "id")?]);
        }
        let mut stanzas = Vec::new();
        for (column, name) in COLUMNS.into_iter().zip(STANZAS) {
            if row.boolean(column)? {
                stanzas.push(name);
            }
        }
        // An item without children applies to all stanzas.
        if row.boolean("match_all")? || stanzas.len() == STANZAS.len() {
            stanzas.clear();
        }
        let kind = match row.text("t")? {
            "j" => "jid",
            "g" => "group",
            "s" => "subscription",
            "n" => "",
            other => return Err(format!("its type {other:?} is unknown").into()),
        };
        let action = match row.text("action")? {
            "a" => "allow",
            _ => "deny",
        };
        let (value, order) = (optional(row, "value")?, row.integer("ord")?.to_string());
        let values = [kind, value, action, &order, &stanzas.join(" ")];
        self.hold(row, row.text("id")?, &values)
    }

    pub(super) fn privacy_lists(&mut self) -> Result<(), Error> {
        self.each_held("privacy_list", Kind::PrivacyList, Self::privacy_list)
    }

    fn privacy_list(&mut self, row: &HeldRow) -> Outcome {
        let [host, user, name, id] = row.values();
        let owner = Owner::account(user, host);
        let defaults = self.held.with_key("privacy_default_list", &row.key)?;
        let is_default = !defaults.is_empty();
        let rows = self.held.with_key("privacy_list_data", id)?;
        let rules = rows.iter().map(rule).collect();
        for record in privacy::records(name, is_default, rules) {
            self.emit(&owner, record)?;
        }
        Ok(())
    }
}

fn rule(row: &HeldRow) -> Rule<'_> {
    let [kind, value, action, order, stanzas] = row.values();
    Rule {
        kind,
        value,
        action,
        order: order.parse().ok(),
        stanzas: stanzas.split_whitespace().collect(),
    }
}

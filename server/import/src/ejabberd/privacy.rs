//! Privacy lists. ejabberd keeps the block list in an account's default list.

use eider_xmpp::{Element, ns};

use super::{Outcome, Reader, optional, standalone};
use crate::dump::Row;
use crate::join_buffer::HeldRow;
use crate::record::{Kind, Owner, Record};
use crate::sink::Error;

/// The column for each child of an item (XEP-0016 §2.1).
const STANZAS: [(&str, &str); 4] = [
    ("match_iq", "iq"),
    ("match_message", "message"),
    ("match_presence_in", "presence-in"),
    ("match_presence_out", "presence-out"),
];

impl Reader<'_> {
    pub(super) fn hold_privacy(&mut self, row: &Row) -> Outcome {
        if row.table() != "privacy_list_data" {
            let (host, user, name) = (self.host(row)?, row.text("username")?, row.text("name")?);
            let key = format!("{user}@{host}/{name}");
            return self.hold(row, &key, &[host, user, name, optional(row, "id")?]);
        }
        let mut stanzas = Vec::new();
        for (column, name) in STANZAS {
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
        let mut items: Vec<[&str; 5]> = rows.iter().map(HeldRow::values).collect();
        let blocks = |item: &[&str; 5]| matches!(item, ["jid", _, "deny", _, ""]);
        if items.is_empty() || (is_default && items.iter().all(blocks)) {
            for [_, jid, ..] in items {
                let jid = jid.to_owned();
                self.emit(&owner, Record::Blocked { jid })?;
            }
            return Ok(());
        }
        // Every blocked address has the order 0, but orders must be unique.
        items.sort_by_key(|[_, _, _, order, _]| order.parse::<i64>().ok());
        let list = Element::new("list", ns::PRIVACY)
            .with_attr("name", name)
            .with_children(items.into_iter().enumerate().map(item));
        let record = Record::PrivacyList {
            name: name.to_owned(),
            is_default,
            xml: standalone(&list),
        };
        self.emit(&owner, record)
    }
}

fn item((index, [kind, value, action, _, stanzas]): (usize, [&str; 5])) -> Element {
    let mut item = Element::new("item", ns::PRIVACY);
    if !kind.is_empty() {
        item = item.with_attr("type", kind).with_attr("value", value);
    }
    let stanzas = stanzas.split_whitespace();
    item.with_attr("action", action)
        .with_attr("order", (index + 1).to_string())
        .with_children(stanzas.map(|name| Element::new(name.to_owned(), ns::PRIVACY)))
}

//! Reads the stores in which Metronome, a fork of Prosody, differs from it: archives, room logs and PEP.
//!
//! A `Value` is the Lua data of a store; `list` returns a table's array part, and `named` its entries with text keys. `at` names
//! the user and host whose data is being read, and the place for messages about it.

use std::collections::HashMap;

use eider_xmpp::{Element, ns};

use super::{Entry, ReadLocation, Reader, directory, stanzas, string, time};
use crate::lua::Value;
use crate::record::Message;
use crate::{Error, Kind, Record};

impl Reader<'_> {
    /// Reads the store `archiving`, which has one table for each account, with its messages and its preferences.
    pub(super) fn metronome_archive(
        &mut self,
        at: ReadLocation<'_>,
        table: &Value,
    ) -> Result<(), Error> {
        let (owner, address) = (at.account(), format!("{}@{}", at.user, at.host));
        for entry in table.get("logs").list() {
            let is_sent = entry.get("bare_from").text() == Some(&address);
            let peer = entry.get(if is_sent { "bare_to" } else { "bare_from" });
            let record = message(entry, entry.get("from"), peer);
            self.emit(at, &owner, Kind::Archived, record)?;
        }
        match table.get("prefs") {
            Value::Nil => Ok(()),
            // Besides `default`, the same table maps addresses to `true` (always archive) or `false` (never).
            preferences => self.preferences(at, preferences.get("default"), preferences),
        }
    }

    /// Reads a room's list in the store `stanza_log/DATE`. `from` is the occupant, and `resource` the real sender.
    pub(super) fn metronome_room_log(
        &mut self,
        at: ReadLocation<'_>,
        table: &Value,
    ) -> Result<(), Error> {
        // Users could query this log only with `mod_muc_log_mam`, and the data does not say whether that was loaded.
        self.sink.private_past(&at.room(), i64::MAX)?;
        for entry in table.list() {
            let record = message(entry, entry.get("from"), entry.get("resource"));
            self.emit(at, &at.room(), Kind::Archived, record)?;
        }
        Ok(())
    }

    /// Reads a node's table, with its items, in the store `pep/USER`. The user is part of the store's name, so `at.user` is the
    /// node's name at first.
    pub(super) fn metronome_node(
        &mut self,
        at: ReadLocation<'_>,
        encoded_user: &str,
        table: &Value,
    ) -> Result<(), Error> {
        let (node, user) = (at.user, &directory::decode(encoded_user));
        let at = ReadLocation { user, ..at };
        // "20" is the node's `max_items` if its configuration has none.
        self.node(at, node, table, "20")?;
        // `data` maps ids to `<item/>` elements, and `data_id` lists the ids in order.
        let items: HashMap<_, _> = table.get("data").named().collect();
        for id in table.get("data_id").list() {
            let Some((id, item)) = id.text().and_then(|id| Some((id, items.get(id)?))) else {
                continue;
            };
            let payload = stanzas::element(item).and_then(|item| {
                (item.first_child().cloned()).ok_or_else(|| "it has no payload".to_owned())
            });
            match payload {
                Ok(element) => {
                    // The item is imported without a time (0) and without a publisher (`with`).
                    let entry = Entry {
                        key: Some(id.to_owned()),
                        at: 0,
                        with: None,
                        element,
                    };
                    self.item(at, node, entry)?;
                }
                Err(reason) => self.skip(at, Kind::Item, &reason)?,
            }
        }
        Ok(())
    }
}

/// Rebuilds a message. Metronome stores only some of its parts, not the stanza. `peer` is the other party of a chat, or the real
/// sender of a room's message.
fn message(entry: &Value, from: &Value, peer: &Value) -> Result<Record, String> {
    let text = |key| entry.get(key).text();
    let mut message = Element::new("message", ns::CLIENT)
        .with_attr_opt("from", from.text())
        .with_attr_opt("to", text("to"))
        .with_attr_opt("id", text("id"))
        .with_attr_opt("type", text("type"));
    for name in ["body", "subject"] {
        let child = text(name).map(|text| Element::new(name, ns::CLIENT).with_text(text));
        message = message.with_children(child);
    }
    for tag in entry.get("tags").list() {
        message.push(stanzas::element(tag)?);
    }
    for name in ["markable", "received", "displayed", "acknowledged"] {
        if text("marker") == Some(name) {
            message.push(Element::new(name, ns::MARKERS).with_attr_opt("id", text("marker_id")));
        }
    }
    if let Some(id) = text("oid") {
        message.push(Element::new("origin-id", ns::STANZA_ID).with_attr("id", id));
    }
    Ok(Record::Archived(Message {
        id: string(entry.get("uid")),
        at: time(entry.get("timestamp")).ok_or("it has no time")?,
        peer: string(peer),
        xml: stanzas::xml(&message),
        ..Message::default()
    }))
}

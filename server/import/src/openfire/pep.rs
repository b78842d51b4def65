//! Reads Openfire's PEP nodes and items. They share their tables with the pubsub service, and are recognised by their
//! `serviceID`, which is the bare JID of a local account.
//!
//! The dump is read twice, and these functions run in the second pass, each for one row. The first pass has saved some columns of
//! related tables in `held`, a temporary database, under the key of their node: its service, a newline and its name.
//! `held.with_key` returns the saved rows, `values` the first columns of one, and `held_values` the first column of each.
//!
//! An error that is made from a text skips only the current row, and the text is reported as the reason.

use super::{Outcome, Reader, accounts, non_empty, optional, parse, standalone, time};
use crate::dump::Row;
use crate::record::{Fields, Item, Node, Record};

const NOT_PEP: &str = "it belongs to a publish-subscribe service, not to an account";

/// Boolean columns, and their form fields without the prefix `pubsub#`.
const BOOLEAN_FIELDS: [(&str, &str); 4] = [
    ("deliverpayloads", "deliver_payloads"),
    ("notifyconfigchanges", "notify_config"),
    ("notifydelete", "notify_delete"),
    ("notifyretract", "notify_retract"),
];

impl Reader<'_> {
    /// Reads a row of `ofPubsubNode`, together with the node's allowed roster groups, affiliations and subscribers. The account's
    /// own affiliation and subscription are left out.
    pub(super) fn node(&mut self, row: &Row) -> Outcome {
        let (service, name) = (row.text("serviceid")?, optional(row, "nodeid")?);
        if !row.boolean("leaf")? {
            // Each service has a root collection, which holds nothing.
            let is_root =
                optional(row, "parent")?.is_empty() && (name == service || name.trim().is_empty());
            return if is_root {
                Ok(())
            } else {
                Err("it is a collection node".into())
            };
        }
        let owner = self.local(service).ok_or(NOT_PEP)?;
        let key = format!("{service}\n{name}");
        let mut config = configuration(row)?;
        let groups = self.held_values("ofpubsubnodegroups", &key)?;
        if !groups.is_empty() {
            config.insert("pubsub#roster_groups_allowed".to_owned(), groups);
        }
        let mut node = Node {
            node: name.to_owned(),
            config,
            ..Node::default()
        };
        for held in self.held.with_key("ofpubsubaffiliation", &key)? {
            // The saved columns are the JID and its affiliation.
            let affiliation = match held.values() {
                [jid, _] if jid == service => continue,
                // Openfire has no members. Its whitelist is everybody with the affiliation `none`.
                [_, "none"] if row.text("accessmodel")? == "whitelist" => "member",
                [_, "none"] => continue,
                [_, other] => other,
            };
            let [jid] = held.values();
            node.affiliations
                .push((jid.to_owned(), affiliation.to_owned()));
        }
        for held in self.held.with_key("ofpubsubsubscription", &key)? {
            // The saved columns are the JID and the state of its subscription.
            if let [jid, "subscribed"] = held.values()
                && jid != service
            {
                node.subscribers.push(jid.to_owned());
            }
        }
        self.emit(&owner, Record::Node(node))
    }

    /// Reads a row of `ofPubsubItem`.
    pub(super) fn item(&mut self, row: &Row) -> Outcome {
        let (service, node, id) = (row.text("serviceid")?, row.text("nodeid")?, row.text("id")?);
        let owner = self.local(service).ok_or(NOT_PEP)?;
        let payload = match optional(row, "payload")? {
            "" => None,
            // The embedded database has only the id of a large object here. `lob` reads its text from a separate file.
            number if number.bytes().all(|byte| byte.is_ascii_digit()) => {
                Some(parse(&self.lob(number)?)?)
            }
            xml => Some(parse(xml)?),
        };
        // Since 4.3, Openfire stores private XML (XEP-0049) as the item `current` of a node that is named after its namespace,
        // and whose access model (the saved column of `ofpubsubnode`) is `whitelist`. Such an item is imported both as private
        // XML and as an item.
        if let Some(payload) = &payload
            && id == "current"
            && payload.ns() == node
            && self.held_values("ofpubsubnode", &format!("{service}\n{node}"))? == ["whitelist"]
        {
            self.emit(&owner, accounts::private(payload))?;
        }
        let item = Item {
            node: node.to_owned(),
            id: id.to_owned(),
            publisher: non_empty(optional(row, "jid")?),
            at: time(row, "creationdate")?,
            xml: payload.as_ref().map(standalone).unwrap_or_default(),
        };
        self.emit(&owner, Record::Item(item))
    }
}

/// Converts the columns of a node to the fields of its configuration form (XEP-0060 §16.4.4).
fn configuration(row: &Row) -> Result<Fields, String> {
    let mut config = Fields::new();
    let mut set = |field: &str, value: &str| {
        if !value.is_empty() {
            config.insert(format!("pubsub#{field}"), vec![value.to_owned()]);
        }
    };
    for (column, field) in BOOLEAN_FIELDS {
        set(field, if row.boolean(column)? { "1" } else { "0" });
    }
    set("access_model", row.text("accessmodel")?);
    set("publish_model", optional(row, "publishermodel")?);
    set("title", optional(row, "name")?);
    set("description", optional(row, "description")?);
    set("type", optional(row, "payloadtype")?);
    let sends_last = row.boolean("senditemsubscribe")?;
    set(
        "send_last_published_item",
        if sends_last {
            "on_sub_and_presence"
        } else {
            "never"
        },
    );
    // Openfire keeps the last item even of a node that does not persist items.
    set("persist_items", "1");
    match row.optional_integer("maxitems")? {
        _ if !row.boolean("persistitems")? => set("max_items", "1"),
        Some(limit @ 1..) => set("max_items", &limit.to_string()),
        _ => set("max_items", "max"),
    }
    Ok(config)
}

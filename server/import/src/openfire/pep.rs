//! Reads Openfire's PEP nodes and items. The `serviceID` of an account's nodes is its bare JID.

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
            if let [jid, "subscribed"] = held.values()
                && jid != service
            {
                node.subscribers.push(jid.to_owned());
            }
        }
        self.emit(&owner, Record::Node(node))
    }

    pub(super) fn item(&mut self, row: &Row) -> Outcome {
        let (service, node, id) = (row.text("serviceid")?, row.text("nodeid")?, row.text("id")?);
        let owner = self.local(service).ok_or(NOT_PEP)?;
        let payload = match optional(row, "payload")? {
            "" => None,
            number if number.bytes().all(|byte| byte.is_ascii_digit()) => {
                Some(parse(&self.lob(number)?)?)
            }
            xml => Some(parse(xml)?),
        };
        // Since 4.3, private XML is the item `current` of a private node that is named after its namespace.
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

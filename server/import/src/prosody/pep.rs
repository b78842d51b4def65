//! Reads PEP nodes and their items from the data of Prosody, or of its fork Metronome.
//!
//! A `Value` is a stored Lua value. Looking up a missing key gives `Nil`, `is_true` tests a value as Lua would, and `named` lists
//! a table's entries with their names. `at` is the account and the place in the input that is being read. The results go to
//! `sink`.

use super::{Entry, ReadLocation, Reader, profiles, stanzas};
use crate::lua::Value;
use crate::record::{Fields, Item, Node};
use crate::{Error, Record};

/// For each node option: Prosody's name, the form field without `pubsub#`, and the default, which Prosody does not store. Two
/// fields can be stored under either of two names.
const FIELDS: [(&str, &str, Option<&str>); 17] = [
    ("title", "title", None),
    ("description", "description", None),
    ("payload_type", "type", None),
    ("max_items", "max_items", None),
    ("persist_items", "persist_items", Some("1")),
    ("access_model", "access_model", Some("presence")),
    ("roster_groups_allowed", "roster_groups_allowed", None),
    ("publish_model", "publish_model", Some("publishers")),
    (
        "send_last_published_item",
        "send_last_published_item",
        Some("on_sub_and_presence"),
    ),
    ("notify_items", "deliver_notifications", None),
    ("deliver_notifications", "deliver_notifications", None),
    ("include_payload", "deliver_payloads", None),
    ("deliver_payloads", "deliver_payloads", None),
    ("notification_type", "notification_type", None),
    ("notify_delete", "notify_delete", None),
    ("notify_retract", "notify_retract", None),
    ("itemreply", "itemreply", None),
];

impl Reader<'_> {
    /// Emits all nodes of an account. `table` maps their names to their data.
    pub(super) fn nodes(&mut self, at: ReadLocation<'_>, table: &Value) -> Result<(), Error> {
        // Skip Metronome's list of a user's nodes, which is stored at the same path under the key `nodes`. A real node of that
        // name would have a `config`.
        if table.get("nodes").is_true() && !table.get("nodes").get("config").is_true() {
            return Ok(());
        }
        for (name, stored) in table.named() {
            self.node(at, &name, stored, "1")?;
        }
        Ok(())
    }

    /// Emits a node. `stored` is its table, or just `true` for a node that was created before Prosody 0.11. `default_max_items`
    /// applies if the node stores no limit; it is 1 for Prosody and 20 for Metronome.
    pub(super) fn node(
        &mut self,
        at: ReadLocation<'_>,
        name: &str,
        stored: &Value,
        default_max_items: &str,
    ) -> Result<(), Error> {
        // mod_bookmarks creates this node only to send notifications. With its settings, Eider would store nothing there.
        if name == "storage:bookmarks"
            && *stored.get("config").get("persist_items") == Value::Bool(false)
        {
            return Ok(());
        }
        // Report the options that are not imported. `_defaults_only` has no form field either, but is dropped without a report.
        let known = FIELDS.map(|field| field.0).join(" ") + " _defaults_only";
        self.unknown_fields(at, "a PEP node", stored.get("config"), &known)?;
        let mut config = Fields::new();
        config.insert("pubsub#max_items".into(), vec![default_max_items.into()]);
        for (key, field, default) in FIELDS {
            let values = form_values(stored.get("config").get(key));
            if let Some(values) = values.or_else(|| Some(vec![default?.to_owned()])) {
                config.insert(format!("pubsub#{field}"), values);
            }
        }
        // This is how Metronome says that there is no limit.
        if config["pubsub#max_items"] == ["0"] {
            config.insert("pubsub#max_items".into(), vec!["max".into()]);
        }
        // Prosody can build an account's vCard from its vCard4 and avatar nodes instead of storing one, and the import does the
        // same. Anybody may read a vCard, so only open nodes qualify. `keep_for_vcard` collects the items of the nodes noted
        // here.
        if profiles::NODES.contains(&name) && config["pubsub#access_model"] == ["open"] {
            self.open_profile_nodes.insert((at.account(), name.into()));
        }
        let owner = format!("{}@{}", at.user, at.host);
        let affiliations = stored.get("affiliations").named();
        let subscribers = stored.get("subscribers").named();
        let mut node = Node {
            node: name.to_owned(),
            config,
            affiliations: affiliations
                .filter(|(jid, _)| *jid != owner)
                .filter_map(|(jid, value)| Some((jid.into_owned(), super::string(value)?)))
                .collect(),
            subscribers: subscribers.map(|(jid, _)| jid.into_owned()).collect(),
            ..Node::default()
        };
        node.affiliations.sort();
        node.subscribers.sort();
        (self.sink).record(at.place, &at.account(), Record::Node(node))
    }

    /// Emits an item. Prosody stores it as an archive entry, whose `key` is the item's id and whose `with` is its publisher.
    pub(super) fn item(
        &mut self,
        at: ReadLocation<'_>,
        node: &str,
        entry: Entry,
    ) -> Result<(), Error> {
        let item = Item {
            node: node.to_owned(),
            id: entry.key.unwrap_or_else(|| "current".to_owned()),
            publisher: entry.with.filter(|with| !with.is_empty()),
            at: Some(entry.at).filter(|at| *at > 0),
            xml: stanzas::xml(&entry.element),
        };
        self.keep_for_vcard(at, &item)?;
        (self.sink).record(at.place, &at.account(), Record::Item(item))
    }
}

/// A stored option as the values of a form field.
pub(super) fn form_values(value: &Value) -> Option<Vec<String>> {
    Some(match value {
        Value::Nil => return None,
        Value::Bool(on) => vec![u8::from(*on).to_string()],
        Value::Number(number) => vec![number.to_string()],
        Value::Bytes(bytes) => vec![String::from_utf8_lossy(bytes).into_owned()],
        Value::Table(_) => value.list().into_iter().filter_map(super::string).collect(),
    })
}

//! Reads ejabberd's PEP nodes and items, which share their tables with pubsub services. Rows are held until the end of the dump,
//! and then joined by node id.

use super::{Outcome, Reader, field_values, non_empty, optional, parse_xml, standalone};
use crate::dump::Row;
use crate::erlang;
use crate::join_buffer::HeldRow;
use crate::record::{Fields, Item, Kind, Node, Owner, Record};
use crate::sink::Error;

/// The options that have the name and the values of a field in XEP-0060 §16.4.4.
#[rustfmt::skip]
const OPTIONS: &[&str] = &[
    "access_model", "deliver_notifications", "deliver_payloads", "description", "item_expire", "itemreply", "language",
    "max_items", "notification_type", "notify_config", "notify_delete", "notify_retract", "notify_sub", "persist_items",
    "presence_based_delivery", "publish_model", "roster_groups_allowed", "send_last_published_item", "subscribe", "title",
    "type",
];
/// Settings of the old server that it has copied into each node.
const IGNORED: [&str; 4] = ["max_payload_size", "purge_offline", "rsm", "sql"];

impl Reader<'_> {
    pub(super) fn hold_node(&mut self, row: &Row) -> Outcome {
        let id = row.text("nodeid")?;
        let columns: &[&str] = match row.table() {
            "pubsub_node" => {
                let service = row.text("host")?;
                let (user, host) = service.split_once('@').unwrap_or(("", service));
                return self.hold(row, id, &[host, user, row.text("node")?]);
            }
            "pubsub_node_option" => &["name", "val"],
            "pubsub_state" => &["jid", "affiliation", "subscriptions"],
            _ => &["itemid", "publisher", "modification", "payload"],
        };
        let values = columns.iter().map(|column| optional(row, column));
        self.hold(row, id, &values.collect::<Result<Vec<_>, _>>()?)
    }

    pub(super) fn nodes(&mut self) -> Result<(), Error> {
        self.each_held("pubsub_node", Kind::Other, Self::node)?;
        let held = self.held;
        held.each("pubsub_item", None, &mut |row| {
            self.line = row.line;
            let nodes = held.with_key("pubsub_node", &row.key)?;
            let [host, user, node] = nodes.first().map_or([""; 3], HeldRow::values);
            let owner = Owner::account(user, host);
            let outcome = match user {
                _ if nodes.is_empty() => Err("its node is missing".into()),
                // An item of a pubsub service, whose node has already been reported as skipped.
                "" => Ok(()),
                _ => self.item(&row, &owner, node),
            };
            self.report_outcome(&owner, Kind::Item, outcome)
        })
    }

    fn node(&mut self, row: &HeldRow) -> Outcome {
        let [host, user, name] = row.values();
        if user.is_empty() {
            return Err(format!("the node {name} belongs to a pubsub service, not to PEP").into());
        }
        let mut node = Node {
            node: name.to_owned(),
            config: self.node_options(&row.key)?,
            ..Node::default()
        };
        let owner_jid = format!("{user}@{host}");
        for state in self.held.with_key("pubsub_state", &row.key)? {
            let [jid, affiliation, subscriptions] = state.values();
            let affiliation = match affiliation {
                "o" | "p" => Some("publisher"),
                "u" => Some("publish-only"),
                "m" => Some("member"),
                "c" => Some("outcast"),
                _ => None,
            };
            if let Some(affiliation) = affiliation.filter(|_| jid != owner_jid) {
                let pair = (jid.to_owned(), affiliation.to_owned());
                node.affiliations.push(pair);
            }
            // A list of `STATE:ID`.
            if subscriptions
                .split(',')
                .any(|entry| entry.starts_with("s:"))
            {
                node.subscribers.push(jid.to_owned());
            }
        }
        self.emit(&Owner::account(user, host), Record::Node(node))
    }

    fn node_options(&mut self, id: &str) -> Result<Fields, Error> {
        // Unless the access model can be read, only the owner has access.
        let private = vec!["whitelist".to_owned()];
        let mut config = Fields::from([("pubsub#access_model".to_owned(), private)]);
        for option in self.held.with_key("pubsub_node_option", id)? {
            let [name, value] = option.values();
            let term = erlang::parse(value.as_bytes()).ok();
            match term.as_ref().and_then(field_values) {
                _ if IGNORED.contains(&name) => {}
                _ if !OPTIONS.contains(&name) => {
                    self.warn(&format!("the node option {name} is unknown"))?;
                }
                None => self.warn(&format!("the node option {name} cannot be read"))?,
                Some(_) if matches!(value, "infinity" | "unlimited") => {
                    config.insert(format!("pubsub#{name}"), vec!["max".to_owned()]);
                }
                Some(values) => {
                    config.insert(format!("pubsub#{name}"), values);
                }
            }
        }
        Ok(config)
    }

    fn item(&mut self, row: &HeldRow, owner: &Owner, node: &str) -> Outcome {
        let [id, publisher, modified, payload] = row.values();
        let xml = match payload.trim() {
            "" => String::new(),
            payload => standalone(&parse_xml(payload.as_bytes())?),
        };
        let item = Item {
            node: node.to_owned(),
            id: id.to_owned(),
            publisher: non_empty(publisher),
            at: microseconds(modified),
            xml,
        };
        self.emit(owner, Record::Item(item))
    }
}

/// Reads `MEGASECONDS:SECONDS:MICROSECONDS`.
fn microseconds(time: &str) -> Option<i64> {
    time.split(':').try_fold(0_i64, |sum, part| {
        sum.checked_mul(1_000_000)?.checked_add(part.parse().ok()?)
    })
}

//! XEP-0227 §4.10: PEP nodes and their items. Eider's export has those of a pubsub service in the same form.

use std::collections::BTreeMap;

use eider_xmpp::{Element, ns};

use super::document::Document;
use super::{Reader, fields, namespaced, optional, required, time, xml};
use crate::record::{Item, Kind, Node, Owner, Record, Subscription};
use crate::sink::Error;

/// The most nodes of one account, which are held in memory together.
const NODES_MAX: usize = 10_000;

impl Reader<'_> {
    /// Reads the `pubsub-service` of Eider's export.
    pub(super) fn pubsub_service(
        &mut self,
        document: &mut Document,
        tag: &Element,
        host: &str,
    ) -> Result<(), Error> {
        let Some(domain) = tag.attr("jid") else {
            return self.skip_unknown(document, host, tag);
        };
        self.sink.pubsub_service(host, domain)?;
        let owner = Owner::host(host);
        self.children(
            document,
            &mut |reader, document, child| match (child.ns(), child.name()) {
                (ns::PUBSUB_OWNER, "pubsub") => reader.service_nodes(document, &owner),
                (ns::PUBSUB, "pubsub") => reader.items(document, &owner),
                _ => reader.skip_unknown(document, host, &child),
            },
        )
    }

    /// Reads a service's nodes one by one, because there can be many. Each begins with its `configure`.
    fn service_nodes(&mut self, document: &mut Document, owner: &Owner) -> Result<(), Error> {
        let mut current = None::<Node>;
        while let Some(tag) = document.child()? {
            if tag.name() == "configure"
                && let Some(node) = current.take()
            {
                self.emit_node(document, owner, node)?;
            }
            let added = document.element(tag)?.and_then(|part| {
                let name = required(&part, "node")?;
                if part.name() == "configure" {
                    current.get_or_insert_default().node.clone_from(&name);
                }
                let node = current.as_mut().filter(|node| node.node == name);
                let node = node.ok_or_else(|| format!("the node {name} has no configuration"))?;
                if part.name() == "subscriptions" {
                    return part
                        .children()
                        .try_for_each(|entry| add_subscription(node, entry));
                }
                add(node, &part, owner)
            });
            if let Err(reason) = added {
                self.emit(document, owner, Kind::Node, Err(reason))?;
            }
        }
        current.map_or(Ok(()), |node| self.emit_node(document, owner, node))
    }

    /// §4.10.1: reads the nodes. A node's `configure`, `affiliations` and `subscriptions` may come in any order.
    pub(super) fn nodes(&mut self, document: &mut Document, owner: &Owner) -> Result<(), Error> {
        let mut nodes = BTreeMap::<String, Node>::new();
        while let Some(tag) = document.child()? {
            let added = document.element(tag)?.and_then(|part| {
                let name = required(&part, "node")?;
                if nodes.len() == NODES_MAX && !nodes.contains_key(&name) {
                    return Err(format!("the account has more than {NODES_MAX} nodes"));
                }
                add(nodes.entry(name).or_default(), &part, owner)
            });
            if let Err(reason) = added {
                self.emit(document, owner, Kind::Node, Err(reason))?;
            }
        }
        for (name, mut node) in nodes {
            node.node = name;
            self.emit_node(document, owner, node)?;
        }
        Ok(())
    }

    fn emit_node(
        &mut self,
        document: &Document,
        owner: &Owner,
        mut node: Node,
    ) -> Result<(), Error> {
        // Without the field, the old server's default is unknown.
        let model = node.config.entry("pubsub#access_model".to_owned());
        let model = model.or_insert_with(|| vec!["whitelist".to_owned()]);
        // Prosody writes a field without a value for each option that has the default of XEP-0163.
        if model.is_empty() {
            model.push("presence".to_owned());
        }
        node.config.retain(|_, values| !values.is_empty());
        self.emit(document, owner, Kind::Node, Ok(Record::Node(node)))
    }

    /// §4.10.2: reads the items of all nodes.
    pub(super) fn items(&mut self, document: &mut Document, owner: &Owner) -> Result<(), Error> {
        let depth = document.depth();
        while let Some(tag) = document.child()? {
            match (tag.name(), tag.attr("node")) {
                ("items", Some(node)) => {
                    self.each(document, owner, Kind::Item, &|entry| item(&entry, node))?
                }
                // Tigase writes an archive of earlier items for each node.
                ("archive", _) if document.child()?.is_none() => {}
                _ => self.skip_unknown(document, &owner.host, &tag)?,
            }
            document.leave(depth)?;
        }
        Ok(())
    }
}

fn add(node: &mut Node, part: &Element, owner: &Owner) -> Result<(), String> {
    let owner_jid = format!("{}@{}", owner.name, owner.host);
    match part.name() {
        "configure" => node.config = fields(part),
        "affiliations" => {
            let pair = |entry: &Element| optional(entry, "jid").zip(optional(entry, "affiliation"));
            let pairs = part.children().filter_map(pair);
            node.affiliations = pairs.filter(|(jid, _)| *jid != owner_jid).collect();
        }
        "subscriptions" => {
            // Prosody misspells the attribute.
            let is_subscribed = |entry: &&Element| {
                entry.attr("subscription").or(entry.attr("subscribed")) == Some("subscribed")
            };
            let subscribed = part.children().filter(is_subscribed);
            node.subscribers = subscribed
                .filter_map(|entry| optional(entry, "jid"))
                .collect();

            node.subscriptions.clear();
            for entry in part.children().filter(has_details) {
                add_subscription(node, entry)?;
            }
        }
        other => return Err(format!("the element {other:?} is unknown")),
    }
    Ok(())
}

/// Whether `Node::subscribers` cannot express this subscription to a PEP node.
fn has_details(entry: &&Element) -> bool {
    let has = |name: &str| namespaced(entry, name, ns::EIDER_EXPORT).is_some();
    match entry.attr("subscription") {
        Some("pending") => true,
        Some("subscribed") => has("options") || has("expires"),
        _ => false,
    }
}

fn add_subscription(node: &mut Node, entry: &Element) -> Result<(), String> {
    let options = namespaced(entry, "options", ns::EIDER_EXPORT);
    let subscription = Subscription {
        subid: optional(entry, "subid").unwrap_or_default(),
        state: required(entry, "subscription")?,
        options: options.unwrap_or_default().to_owned(),
        ends_at: time(namespaced(entry, "expires", ns::EIDER_EXPORT)),
    };
    let of_jid = node.subscriptions.entry(required(entry, "jid")?);
    of_jid.or_default().push(subscription);
    Ok(())
}

fn item(item: &Element, node: &str) -> Result<Record, String> {
    Ok(Record::Item(Item {
        node: node.to_owned(),
        id: required(item, "id")?,
        publisher: optional(item, "publisher"),
        at: time(namespaced(item, "stamp", ns::EIDER_EXPORT)),
        xml: item.first_child().map(xml).unwrap_or_default(),
    }))
}

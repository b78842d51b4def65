//! XEP-0227 §4.10: the nodes and items of an account (PEP) or of a pubsub service.

use eider_import::record::{NODE_PARENT, NODE_ROSTER};
use eider_pubsub::{AccessModel, NodeConfig};
use eider_storage::{PubsubItem, PubsubNode, PubsubRelation};
use eider_xmpp::element::Element;
use eider_xmpp::{datetime, ns};

use super::output::Output;
use super::{Error, Export, PAGE_ROWS, Reader, form};

/// The items that one query reads. Each can be as large as a stanza.
const PAGE_ITEMS: usize = 8;
/// The most items of a node that are written, which is more than a node can hold.
const ITEMS_MAX: u32 = 1_000_000;

impl Export {
    /// Writes both `pubsub` elements of `service`, unless it has no nodes.
    pub(super) async fn nodes(&mut self, out: &mut Output, service: &str) -> Result<(), Error> {
        for namespace in [ns::PUBSUB_OWNER, ns::PUBSUB] {
            let mut page = self.storage.pubsub_nodes(service, None, PAGE_ROWS).await?;
            if page.is_empty() {
                continue;
            }
            out.open("pubsub", &[("xmlns", namespace)]);
            while let Some(last) = page.last().map(|node| node.node.clone()) {
                for node in &page {
                    match namespace {
                        ns::PUBSUB => self.items(out, service, &node.node).await?,
                        _ if node.collection.is_some() => {}
                        _ => self.tree(out, service, node).await?,
                    }
                }
                let next = self.storage.pubsub_nodes(service, Some(&last), PAGE_ROWS);
                page = next.await?;
            }
            out.close("pubsub");
        }
        Ok(())
    }

    /// A node's access model, or `None` if the node does not exist. A damaged configuration counts as a whitelist.
    pub(super) async fn access_model(
        &mut self,
        service: &str,
        node: &str,
    ) -> Result<Option<AccessModel>, Error> {
        let node = self.storage.pubsub_node(service, node).await?;
        Ok(node.map(|node| {
            let config = serde_json::from_slice::<NodeConfig>(&node.config);
            config.map_or(AccessModel::Whitelist, |config| config.access_model)
        }))
    }

    /// Writes a top-level node and all nodes below it, each after its collection, which an import must create first.
    async fn tree(
        &mut self,
        out: &mut Output,
        service: &str,
        top: &PubsubNode,
    ) -> Result<(), Error> {
        let mut waiting = vec![(top.clone(), None::<String>)];
        while let Some((node, parent)) = waiting.pop() {
            let config = serde_json::from_slice::<NodeConfig>(&node.config);
            if config.ok().is_none_or(|config| config.is_collection()) {
                for child in self.storage.pubsub_children(node.id).await? {
                    waiting.push((child, Some(node.node.clone())));
                }
            }
            self.node(out, service, &node, parent).await?;
        }
        Ok(())
    }

    /// §4.10.1: writes a node's configuration, affiliations and subscriptions.
    async fn node(
        &mut self,
        out: &mut Output,
        service: &str,
        node: &PubsubNode,
        parent: Option<String>,
    ) -> Result<(), Error> {
        let name = node.node.as_str();
        let Ok(mut config) = serde_json::from_slice::<NodeConfig>(&node.config) else {
            self.skip(format!("a node of {service} has a damaged configuration"));
            return Ok(());
        };
        // Prosody 0.12 lacks these access models, and would show such a node to all contacts, so restrict it to a whitelist.
        let is_unknown = matches!(
            config.access_model,
            AccessModel::Roster | AccessModel::Authorize
        );
        if self.reader == Reader::Prosody && is_unknown {
            config.access_model = AccessModel::Whitelist;
        }
        let fields = config.fields();
        let fields = fields.map(|field| (field.var.to_owned(), (field.get)(&config)));
        let mut fields = Vec::from_iter(fields);
        for (var, value) in [(NODE_PARENT, parent), (NODE_ROSTER, config.roster_of)] {
            fields.extend(value.map(|value| (var.to_owned(), vec![value])));
        }
        let configuration = form(ns::PUBSUB_NODE_CONFIG, fields);
        let named =
            |kind: &'static str| Element::new(kind, ns::PUBSUB_OWNER).with_attr("node", name);
        out.element(
            &named("configure").with_child(configuration),
            ns::PUBSUB_OWNER,
        );
        let affiliations = self.storage.pubsub_affiliations(service, Some(name), None);
        let affiliations = relations("affiliation", affiliations.await?);
        let subscriptions = self.storage.pubsub_subscriptions(service, Some(name), None);
        let subscriptions = relations("subscription", subscriptions.await?);
        for (kind, children) in [
            ("affiliations", affiliations),
            ("subscriptions", subscriptions),
        ] {
            if !children.is_empty() {
                out.element(&named(kind).with_children(children), ns::PUBSUB_OWNER);
            }
        }
        Ok(out.drain().await?)
    }

    /// §4.10.2: writes a node's items, oldest first.
    async fn items(&mut self, out: &mut Output, service: &str, node: &str) -> Result<(), Error> {
        let heads = self.storage.pubsub_item_heads(service, node, ITEMS_MAX);
        let ids: Vec<String> = heads.await?.into_iter().map(|head| head.id).collect();
        out.open("items", &[("node", node)]);
        for ids in ids.chunks(PAGE_ITEMS) {
            let items = self.storage.pubsub_items_by_id(service, node, ids).await?;
            for item in items {
                if let Some(item) = self.item(service, item) {
                    out.element(&item, ns::PUBSUB);
                }
            }
            out.drain().await?;
        }
        out.close("items");
        Ok(())
    }

    fn item(&mut self, service: &str, item: PubsubItem) -> Option<Element> {
        let mut element = Element::new("item", ns::PUBSUB)
            .with_attr("id", item.id)
            .with_attr("publisher", item.publisher);
        element.push_attr_ns("stamp", ns::EIDER_EXPORT, datetime::format(item.at.0));
        if !item.payload.is_empty() {
            element.push(self.parse(service, &item.payload)?);
        }
        Some(element)
    }
}

/// Converts affiliations or subscriptions to elements. `kind` names both the element and the attribute with its state.
fn relations(kind: &'static str, all: Vec<PubsubRelation>) -> Vec<Element> {
    let element = |relation: PubsubRelation| {
        let mut element = Element::new(kind, ns::PUBSUB_OWNER)
            .with_attr("jid", relation.jid)
            .with_attr(kind, relation.state);
        if !relation.options.is_empty() {
            let options = String::from_utf8_lossy(&relation.options).into_owned();
            element.push_attr_ns("options", ns::EIDER_EXPORT, options);
        }
        if let Some(end) = relation.ends_at {
            element.push_attr_ns("expires", ns::EIDER_EXPORT, datetime::format(end.0));
        }
        // Only the subscriptions of a pubsub service have ids.
        element.with_attr_opt("subid", Some(relation.subid).filter(|id| !id.is_empty()))
    };
    all.into_iter().map(element).collect()
}

//! XEP-0248: collection nodes. They form a tree, so a node is in at most one collection. Adding a node to a collection requires
//! ownership of both.

use eider_storage::PubsubMove;
use eider_xmpp::element::Element;
use eider_xmpp::ns;

use crate::disco::node_item;
use crate::dispatch::Node;
use crate::fan_out::stored;
use crate::form::Fields;
use crate::notify::event_message;
use crate::{Call, Engine, Problem, paging};

/// The configuration fields for a node's parent and children.
pub(crate) const COLLECTION: &str = "pubsub#collection";
pub(crate) const CHILDREN: &str = "pubsub#children";

/// The names of a node's parent and children.
#[derive(Debug, Default)]
pub(crate) struct Hierarchy {
    pub collection: Option<String>,
    pub children: Vec<String>,
}

/// The node names in a submitted field, or `None` if it is absent. An empty name means the service itself (§7.2.1).
fn names<'f>(fields: &'f Fields, var: &str) -> Option<Vec<&'f str>> {
    let (_, values) = fields.iter().find(|(name, _)| name == var)?;
    let names = values.iter().map(String::as_str);
    Some(names.filter(|name| !name.is_empty()).collect())
}

fn name_of(node: &Node) -> &str {
    &node.name
}

/// The stored notification about a node that joins or leaves a collection.
fn collection_event(
    call: &Call<'_>,
    collection: &str,
    event_name: &'static str,
    node: &str,
) -> Vec<u8> {
    let named = Element::new(event_name, ns::PUBSUB_EVENT).with_attr("node", node);
    let event = match event_name {
        "create" => named,
        _ => Element::new("collection", ns::PUBSUB_EVENT)
            .with_attr("node", collection)
            .with_child(named),
    };
    let id = (call.token)();
    stored(&event_message(call.service, &id, "headline", event))
}

impl Engine {
    /// Reads a node's parent and children. Returns `None` for PEP, which has no collections.
    pub(crate) async fn hierarchy(
        &self,
        call: &Call<'_>,
        node: &Node,
    ) -> Result<Option<Hierarchy>, Problem> {
        if !call.authority.is_standalone() {
            return Ok(None);
        }
        let mut hierarchy = Hierarchy::default();
        if node.collection.is_some() {
            let above = self.storage.pubsub_above(node.id).await?;
            hierarchy.collection = above.into_iter().next().map(|(_, name)| name);
        }
        if node.config.is_collection() {
            let children = self.storage.pubsub_children(node.id).await?;
            hierarchy.children = children.into_iter().map(|child| child.node).collect();
        }
        Ok(Some(hierarchy))
    }

    /// The moves between collections that a submitted configuration asks for. `event_name` is the event for the node's new
    /// parent: `create` or `associate`.
    pub(crate) async fn moves(
        &self,
        call: &Call<'_>,
        node: &Node,
        fields: &Fields,
        event_name: &'static str,
    ) -> Result<Vec<PubsubMove>, Problem> {
        let mut moves = Vec::new();
        let Some(hierarchy) = self.hierarchy(call, node).await? else {
            return Ok(moves);
        };
        if let Some(wanted) = names(fields, COLLECTION) {
            let wanted = match wanted.as_slice() {
                [] => None,
                [one] => Some(*one),
                _ => return Err(Problem::InvalidHierarchy),
            };
            if wanted != hierarchy.collection.as_deref() {
                let to = match wanted {
                    Some(name) => Some(self.owned_node(call, name).await?),
                    None => None,
                };
                moves.push(self.plan_move(call, node, to.as_ref(), event_name).await?);
            }
        }
        if let Some(wanted) = names(fields, CHILDREN) {
            let is_new = |name: &&str| !hierarchy.children.iter().any(|child| child == name);
            for name in wanted.iter().copied().filter(is_new) {
                let child = self.owned_node(call, name).await?;
                moves.push(
                    self.plan_move(call, &child, Some(node), "associate")
                        .await?,
                );
            }
            let children = hierarchy.children.iter();
            for name in children.filter(|child| !wanted.contains(&child.as_str())) {
                let child = self.existing(call.service, name).await?;
                moves.push(self.plan_move(call, &child, None, event_name).await?);
            }
        }
        Ok(moves)
    }

    /// Prepares moving `node` into the collection `to`, or to the top level if that is `None`. The result has the ids of the old
    /// and the new parent, each with the notification for its subscribers. `event_name` is used only for the new parent.
    async fn plan_move(
        &self,
        call: &Call<'_>,
        node: &Node,
        to: Option<&Node>,
        event_name: &'static str,
    ) -> Result<PubsubMove, Problem> {
        if to.is_some_and(|to| !to.config.is_collection()) {
            return Err(Problem::InvalidHierarchy);
        }
        let from = match node.collection {
            Some(_) => self.storage.pubsub_above(node.id).await?,
            None => Vec::new(),
        };
        let left = |(id, name): (i64, String)| {
            (id, collection_event(call, &name, "dissociate", &node.name))
        };
        Ok(PubsubMove {
            node: node.id,
            from: from.into_iter().next().map(left),
            to: to.map(|to| {
                (
                    to.id,
                    collection_event(call, &to.name, event_name, &node.name),
                )
            }),
        })
    }

    /// §5.2: the disco#items `<query/>` with the nodes in a collection that the requester may see. `set` is the paging request
    /// (XEP-0059).
    pub(crate) async fn child_list(
        &self,
        call: &Call<'_>,
        collection: &Node,
        set: Option<&Element>,
    ) -> Result<Element, Problem> {
        let mut visible = Vec::new();
        for child in self.storage.pubsub_children(collection.id).await? {
            let child = Node::read(child)?;
            if self.is_listed(call, &child).await? {
                visible.push(child);
            }
        }
        let requested = set.map(paging::read).transpose()?;
        let range = paging::range(&visible, name_of, &requested.clone().unwrap_or_default())?;
        let shown = &visible[range.clone()];
        let service = call.service.as_str();
        let items = shown
            .iter()
            .map(|node| node_item(service, &node.name, &node.config.title));
        let set = requested.map(|_| paging::result_set(shown, name_of, range.start, visible.len()));
        Ok(Element::new("query", ns::DISCO_ITEMS)
            .with_attr("node", collection.name.as_str())
            .with_children(items)
            .with_children(set))
    }
}

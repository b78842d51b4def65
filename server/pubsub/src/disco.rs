//! XEP-0060 §5.1 to §5.5: service discovery (XEP-0030) for PEP accounts, pubsub services, and their nodes and items.

use std::collections::HashSet;

use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::rsm::Page;

use crate::access::SubscriptionState;
use crate::dispatch::Node;
use crate::paging::ALL;
use crate::{AccessModel, Call, Engine, Problem, form, paging};

/// Category and type of an account's identity (XEP-0163 §6.1).
pub const ACCOUNT_IDENTITY: (&str, &str) = ("pubsub", "pep");

/// XEP-0060 §10: the features of an account as a pubsub service.
pub const ACCOUNT_FEATURES: [&str; 44] = [
    "http://jabber.org/protocol/pubsub",
    "http://jabber.org/protocol/pubsub#access-authorize",
    "http://jabber.org/protocol/pubsub#access-open",
    "http://jabber.org/protocol/pubsub#access-presence",
    "http://jabber.org/protocol/pubsub#access-roster",
    "http://jabber.org/protocol/pubsub#access-whitelist",
    "http://jabber.org/protocol/pubsub#auto-create",
    "http://jabber.org/protocol/pubsub#auto-subscribe",
    "http://jabber.org/protocol/pubsub#config-node",
    "http://jabber.org/protocol/pubsub#config-node-max",
    "http://jabber.org/protocol/pubsub#create-and-configure",
    "http://jabber.org/protocol/pubsub#create-nodes",
    "http://jabber.org/protocol/pubsub#delete-items",
    "http://jabber.org/protocol/pubsub#delete-nodes",
    "http://jabber.org/protocol/pubsub#filtered-notifications",
    "http://jabber.org/protocol/pubsub#instant-nodes",
    "http://jabber.org/protocol/pubsub#item-ids",
    "http://jabber.org/protocol/pubsub#last-published",
    "http://jabber.org/protocol/pubsub#manage-subscriptions",
    "http://jabber.org/protocol/pubsub#member-affiliation",
    "http://jabber.org/protocol/pubsub#meta-data",
    "http://jabber.org/protocol/pubsub#modify-affiliations",
    "http://jabber.org/protocol/pubsub#multi-items",
    "http://jabber.org/protocol/pubsub#outcast-affiliation",
    "http://jabber.org/protocol/pubsub#persistent-items",
    "http://jabber.org/protocol/pubsub#presence-notifications",
    "http://jabber.org/protocol/pubsub#presence-subscribe",
    "http://jabber.org/protocol/pubsub#publish",
    "http://jabber.org/protocol/pubsub#publish-node-full",
    "http://jabber.org/protocol/pubsub#publish-only-affiliation",
    "http://jabber.org/protocol/pubsub#publish-options",
    "http://jabber.org/protocol/pubsub#publisher-affiliation",
    "http://jabber.org/protocol/pubsub#pubsub-on-a-jid",
    "http://jabber.org/protocol/pubsub#purge-nodes",
    "http://jabber.org/protocol/pubsub#retract-items",
    "http://jabber.org/protocol/pubsub#retrieve-affiliations",
    "http://jabber.org/protocol/pubsub#retrieve-default",
    "http://jabber.org/protocol/pubsub#retrieve-default-sub",
    "http://jabber.org/protocol/pubsub#retrieve-items",
    "http://jabber.org/protocol/pubsub#retrieve-subscriptions",
    "http://jabber.org/protocol/pubsub#rsm",
    "http://jabber.org/protocol/pubsub#subscribe",
    "http://jabber.org/protocol/pubsub#subscription-notifications",
    "http://jabber.org/protocol/pubsub#subscription-options",
];

/// The features of a standalone service.
pub const SERVICE_FEATURES: [&str; 46] = [
    ns::COMMANDS,
    ns::RSM,
    "http://jabber.org/protocol/disco#info",
    "http://jabber.org/protocol/disco#items",
    "http://jabber.org/protocol/pubsub",
    "http://jabber.org/protocol/pubsub#access-authorize",
    "http://jabber.org/protocol/pubsub#access-open",
    "http://jabber.org/protocol/pubsub#access-presence",
    "http://jabber.org/protocol/pubsub#access-roster",
    "http://jabber.org/protocol/pubsub#access-whitelist",
    "http://jabber.org/protocol/pubsub#auto-create",
    "http://jabber.org/protocol/pubsub#config-node",
    "http://jabber.org/protocol/pubsub#config-node-max",
    "http://jabber.org/protocol/pubsub#create-and-configure",
    "http://jabber.org/protocol/pubsub#create-nodes",
    "http://jabber.org/protocol/pubsub#delete-items",
    "http://jabber.org/protocol/pubsub#delete-nodes",
    "http://jabber.org/protocol/pubsub#get-pending",
    "http://jabber.org/protocol/pubsub#instant-nodes",
    "http://jabber.org/protocol/pubsub#item-ids",
    "http://jabber.org/protocol/pubsub#leased-subscription",
    "http://jabber.org/protocol/pubsub#manage-subscriptions",
    "http://jabber.org/protocol/pubsub#member-affiliation",
    "http://jabber.org/protocol/pubsub#meta-data",
    "http://jabber.org/protocol/pubsub#modify-affiliations",
    "http://jabber.org/protocol/pubsub#multi-items",
    "http://jabber.org/protocol/pubsub#multi-subscribe",
    "http://jabber.org/protocol/pubsub#outcast-affiliation",
    "http://jabber.org/protocol/pubsub#persistent-items",
    "http://jabber.org/protocol/pubsub#presence-notifications",
    "http://jabber.org/protocol/pubsub#publish",
    "http://jabber.org/protocol/pubsub#publish-node-full",
    "http://jabber.org/protocol/pubsub#publish-only-affiliation",
    "http://jabber.org/protocol/pubsub#publish-options",
    "http://jabber.org/protocol/pubsub#publisher-affiliation",
    "http://jabber.org/protocol/pubsub#purge-nodes",
    "http://jabber.org/protocol/pubsub#retract-items",
    "http://jabber.org/protocol/pubsub#retrieve-affiliations",
    "http://jabber.org/protocol/pubsub#retrieve-default",
    "http://jabber.org/protocol/pubsub#retrieve-default-sub",
    "http://jabber.org/protocol/pubsub#retrieve-items",
    "http://jabber.org/protocol/pubsub#retrieve-subscriptions",
    "http://jabber.org/protocol/pubsub#rsm",
    "http://jabber.org/protocol/pubsub#subscribe",
    "http://jabber.org/protocol/pubsub#subscription-notifications",
    "http://jabber.org/protocol/pubsub#subscription-options",
];

/// The maximum page size of a standalone service's node list.
const PAGE: u32 = 100;
/// The number of nodes that one query reads for a page. It also limits the access checks per page, which take several queries
/// each.
const NODES_PER_QUERY: u32 = 300;
/// The most queries for the nodes of one page.
const READS_MAX: usize = 40;

/// The `disco#items` entry for a node.
pub(crate) fn node_item(service: &str, name: &str, title: &str) -> Element {
    Element::new("item", ns::DISCO_ITEMS)
        .with_attr("jid", service)
        .with_attr("node", name)
        .with_attr_opt("name", Some(title).filter(|title| !title.is_empty()))
}

impl Engine {
    /// Names of all nodes of an account.
    pub(crate) async fn names(&self, call: &Call<'_>) -> Result<Vec<String>, Problem> {
        let nodes = self
            .storage
            .pubsub_nodes(call.service.as_str(), None, ALL)
            .await?;
        Ok(nodes.into_iter().map(|node| node.node).collect())
    }

    /// §5.3 and §5.4: `<query/>` of disco#info on a node.
    pub async fn node_info(&self, call: &Call<'_>, name: &str) -> Result<Element, Problem> {
        let (node, rights) = self.node(call, name).await?;
        rights.may_discover(&node.config)?;
        let title = Some(node.config.title.as_str()).filter(|title| !title.is_empty());
        let identity = Element::new("identity", ns::DISCO_INFO)
            .with_attr("category", "pubsub")
            .with_attr("type", node.config.node_type.as_str())
            .with_attr_opt("name", title);
        let feature = Element::new("feature", ns::DISCO_INFO).with_attr("var", ns::PUBSUB);
        let owners = self.owners(call, name).await?;
        let metadata = form::metadata(&node, &owners);
        Ok(Element::new("query", ns::DISCO_INFO)
            .with_attr("node", name)
            .with_child(identity)
            .with_child(feature)
            .with_child(metadata))
    }

    /// §5.2: the disco#items `<query/>` with all PEP nodes that the requester may see. The caller adds other items and does the
    /// paging.
    pub async fn node_list(&self, call: &Call<'_>) -> Result<Element, Problem> {
        let service = call.service.as_str();
        let mut visible = Vec::new();
        for stored in self.storage.pubsub_nodes(service, None, ALL).await? {
            let node = Node::read(stored)?;
            if self.is_listed(call, &node).await? {
                visible.push(node_item(service, &node.name, &node.config.title));
            }
        }
        Ok(Element::new("query", ns::DISCO_ITEMS).with_children(visible))
    }

    /// One page of a standalone service's nodes, ordered by name. `set` is the paging request (XEP-0059). The cursor is the id of
    /// the last node examined, because the requester may not be allowed to see its name.
    pub async fn node_page(
        &self,
        call: &Call<'_>,
        set: Option<&Element>,
    ) -> Result<Element, Problem> {
        let (after, max_count) = paging::forwards(set, PAGE)?;
        let service = call.service.as_str();
        let after = match after {
            Some(number) => {
                let number = number.parse().map_err(|_| Problem::NotFound)?;
                let name = self.storage.pubsub_name(service, number).await?;
                Some(name.ok_or(Problem::NotFound)?)
            }
            None => None,
        };
        let (candidates, mut last_read) = self.candidates(call, after).await?;
        let (mut items, mut first, mut last) = (Vec::new(), None, None);
        let mut is_complete = last_read.is_none();
        for node in candidates {
            if items.len() == max_count as usize {
                // The page is full, so the next one must continue after `last`, and not after the last node that was read.
                (is_complete, last_read) = (false, None);
                break;
            }
            if self.is_listed(call, &node).await? {
                items.push(node_item(service, &node.name, &node.config.title));
                first.get_or_insert(node.id);
            }
            last = Some(node.id);
        }
        let last = last_read.or(last);
        // The page's first and last id. A page without visible nodes has them too, so that the client can continue.
        let ends = last.map(|last| (first.unwrap_or(last).to_string(), last.to_string()));
        let page = Page {
            ends: ends.as_ref().map(|(first, last)| (&**first, &**last)),
            ..Page::default()
        };
        let result_set = (set.is_some() || !is_complete).then(|| page.to_element());
        Ok(Element::new("query", ns::DISCO_ITEMS)
            .with_children(items)
            .with_children(result_set))
    }

    /// Returns the next top-level nodes that the requester might be allowed to see, and the id of the last node read (`None` at
    /// the end of the list). It keeps reading past hidden nodes, because clients take an empty page for the end of the list.
    async fn candidates(
        &self,
        call: &Call<'_>,
        mut after: Option<String>,
    ) -> Result<(Vec<Node>, Option<i64>), Problem> {
        let (service, requester) = (call.service.as_str(), call.from.bare());
        let affiliated_nodes = self
            .storage
            .pubsub_affiliations(service, None, Some(requester.as_str()))
            .await?;
        let affiliated_nodes: HashSet<String> =
            affiliated_nodes.into_iter().map(|row| row.node).collect();
        let is_admin = call.authority.is_owner(&requester);
        let (mut candidates, mut last_read) = (Vec::new(), None);
        for _ in 0..READS_MAX {
            let read = self
                .storage
                .pubsub_nodes(service, after.as_deref(), NODES_PER_QUERY)
                .await?;
            let is_end = read.len() < NODES_PER_QUERY as usize;
            after = read.last().map(|node| node.node.clone());
            for stored in read {
                let node = Node::read(stored)?;
                last_read = Some(node.id);
                let is_closed = node.config.access_model == AccessModel::Whitelist
                    && !is_admin
                    && !affiliated_nodes.contains(&node.name);
                // Leave out a node that is in a collection, because it is listed under that collection (XEP-0248 §5.2).
                if node.collection.is_none() && !is_closed {
                    candidates.push(node);
                }
                if candidates.len() == NODES_PER_QUERY as usize {
                    return Ok((candidates, last_read));
                }
            }
            if is_end {
                return Ok((candidates, None));
            }
        }
        Ok((candidates, last_read))
    }

    /// Whether a list of nodes shows this one. A node that needs its owner's approval is private: a stranger who knows its name
    /// can ask to subscribe, but does not find it in a list.
    pub(crate) async fn is_listed(&self, call: &Call<'_>, node: &Node) -> Result<bool, Problem> {
        let rights = self.rights(call, node, call.from).await?;
        let is_private = node.config.access_model == AccessModel::Authorize
            && rights.subscription == SubscriptionState::None
            && !rights.is_whitelisted();
        Ok(!is_private && rights.may_discover(&node.config).is_ok())
    }

    /// Whether there is such a node and the requester may read its items.
    pub async fn shows(&self, call: &Call<'_>, name: &str) -> Result<bool, Problem> {
        let Some(node) = self.find(call.service, name).await? else {
            return Ok(false);
        };
        let rights = self.rights(call, &node, call.from).await?;
        Ok(rights.may_retrieve(&node.config).is_ok())
    }

    /// The access model of a node, if it exists.
    pub async fn access_model(
        &self,
        service: &BareJid,
        name: &str,
    ) -> Result<Option<AccessModel>, Problem> {
        let node = self.find(service, name).await?;
        Ok(node.map(|node| node.config.access_model))
    }

    /// §5.5: `<query/>` of disco#items on a node: its items, or the nodes in it.
    pub async fn item_list(
        &self,
        call: &Call<'_>,
        name: &str,
        set: Option<&Element>,
    ) -> Result<Element, Problem> {
        let (node, rights) = self.node(call, name).await?;
        rights.may_retrieve(&node.config)?;
        if node.config.is_collection() {
            return self.child_list(call, &node, set).await;
        }
        let service = call.service.as_str();
        let mut heads = self.storage.pubsub_item_heads(service, name, ALL).await?;
        heads.retain(|item| !crate::items::has_expired(&node, item.at, call.now));
        let asked = set.map(paging::read).transpose()?;
        let range = paging::range(&heads, |item| &item.id, &asked.clone().unwrap_or_default())?;
        let shown = &heads[range.clone()];
        let items = shown.iter().map(|item| {
            Element::new("item", ns::DISCO_ITEMS)
                .with_attr("jid", service)
                .with_attr("name", item.id.as_str())
        });
        let set =
            asked.map(|_| paging::result_set(shown, |item| &item.id, range.start, heads.len()));
        Ok(Element::new("query", ns::DISCO_ITEMS)
            .with_attr("node", name)
            .with_children(items)
            .with_children(set))
    }
}

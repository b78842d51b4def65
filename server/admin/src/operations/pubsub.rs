//! Operations on the nodes of publish-subscribe services.

use eider_config::Config;
use eider_pubsub::{AccessModel, NodeConfig};
use eider_services::pubsub;
use eider_storage::{Cause, PubsubDeletion, PubsubNode, PubsubRelation, Storage};
use eider_xep::pep::token;
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form, FormKind};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Needs, Operation, Paging, Placement};
use crate::accounts::date;
use crate::acting;
use crate::paging::Page;
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<PubsubList>(),
    Entry::of::<PubsubShow>(),
    Entry::of::<PubsubDelete>(),
    Entry::of::<PubsubPublish>(),
    Entry::of::<PubsubSubscribe>(),
    Entry::of::<PubsubUnsubscribe>(),
];

inputs! {
    /// Lists nodes, without their affiliations.
    pub struct PubsubList {
        /// Only this host; by default, all hosts.
        pub host: Option<String>,
        /// Continues after this node name, the last of the previous page. Requires `host`.
        pub after: Option<String>,
        /// The maximum number per host; by default, all.
        pub limit: Option<u32>,
    }

    /// Shows a node with its affiliations.
    pub struct PubsubShow {
        /// The service's domain.
        pub service: String,
        /// The node's name.
        pub node: String,
    }

    /// Deletes a node with its items, and returns its last state.
    pub struct PubsubDelete {
        /// The service's domain.
        pub service: String,
        /// The node's name.
        pub node: String,
    }

    /// Subscribes an account to a node. The node's access model applies, as if the account had asked.
    pub struct PubsubSubscribe {
        /// The service's domain.
        pub service: String,
        /// The node's name.
        pub node: String,
        /// The account's bare JID.
        pub account: String,
    }

    /// Ends an account's subscription to a node.
    pub struct PubsubUnsubscribe {
        /// The service's domain.
        pub service: String,
        /// The node's name.
        pub node: String,
        /// The account's bare JID.
        pub account: String,
    }

    /// Publishes an item in the name of an account, which needs the right to do so.
    pub struct PubsubPublish {
        /// The publishing account; by default, the account in `service`.
        pub from: Option<String>,
        /// The service's domain, or the bare JID of the account for one of its own nodes (PEP).
        pub service: String,
        /// The node's name.
        pub node: String,
        /// The id of the item, which replaces an item with the same id; by default, a random one.
        pub id: Option<String>,
        /// The payload, as one XML element.
        pub xml: String,
        /// Anybody may read the item, also from other servers. A service's open node requires this, and a missing node is created
        /// as an open one. By default, a service's new node is only for its owners and members.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub public: Option<bool>,
    }
}

impl Operation for PubsubList {
    type Output = Vec<NodeInfo>;
    const DECLARATION: Declaration = Declaration::reads("pubsub", "pubsub-list")
        .paged(Paging::PerHost(&["node", "service"]))
        .tagged_in("pubsub", "list")
        .needs(Needs::Database);
    concerns!(host);
    audit!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let host = self.host.as_deref();
        let page = Page::new(host, self.after, self.limit)?;
        list(context.storage(), &context.config, host, &page).await
    }
}

impl Operation for PubsubShow {
    type Output = NodeInfo;
    const DECLARATION: Declaration = Declaration::reads("pubsub", "pubsub-show")
        .tagged_in("pubsub", "show")
        .needs(Needs::Database);
    concerns!(service);
    audit!(service, node);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let service = parse_service(&self.service, &context.config)?;
        show(context.storage(), &service, &self.node).await
    }
}

/// The empty values that replace these fields in a change's result, if the caller lacks the scope for reading them.
fn node_details() -> Value {
    json!({ "title": "", "owners": [], "publishers": [], "members": [], "banned": [] })
}

impl Operation for PubsubDelete {
    type Output = NodeInfo;
    const DECLARATION: Declaration = Declaration::changes("pubsub", "pubsub-delete")
        .tagged_in("pubsub", "delete")
        .withholding(node_details)
        .on(Placement::Keeper)
        .needs(Needs::Database)
        .title("Delete node")
        .success("The node was deleted.")
        .warning("The node's items and subscriptions are deleted. This cannot be undone.");
    concerns!(service);
    audit!(service, node);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let service = parse_service(&self.service, &context.config)?;
        let node = self.node;
        let info = delete(context.storage(), &service, &node).await?;
        if let Ok(live) = context.live() {
            // Wake the background tasks that send the stored notification, so that subscribers get it at once.
            live.pubsub.changed(service.as_str());
        }
        tracing::info!(%service, node, "pubsub node deleted by command");
        Ok(info)
    }
}

impl Operation for PubsubPublish {
    type Output = Published;
    const DECLARATION: Declaration = Declaration::changes("pubsub", "pubsub-publish")
        .on(Placement::Home)
        .title("Publish item")
        .success("The item was published.");
    audit!(from, service, node, id, public);

    /// The publisher comes first, because the operation runs at the home of the first address.
    fn concerns(&self) -> Vec<&str> {
        vec![
            self.from.as_deref().unwrap_or(&self.service),
            self.service.as_str(),
        ]
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let is_pep = acting::address(&self.service)?.localpart().is_some();
        let service = if is_pep {
            acting::account(context, &self.service).await?
        } else {
            parse_service(&self.service, &context.config)?
        };
        let publisher = match &self.from {
            Some(from) => acting::account(context, from).await?,
            None if is_pep => service.clone(),
            None => {
                let what = format!("publishing to {service} needs an account");
                return Err(Failure::new(FailureKind::Usage, what).hint("add --from ACCOUNT"));
            }
        };
        let payload = acting::element(&self.xml, ns::PUBSUB)?;
        let (node, id) = (self.node, self.id.unwrap_or_else(token));
        let item = Element::new("item", ns::PUBSUB).with_attr("id", id.as_str());
        let publish = Element::new("publish", ns::PUBSUB)
            .with_attr("node", node.as_str())
            .with_child(item.with_child(payload));
        let mut request = Element::new("pubsub", ns::PUBSUB).with_child(publish);

        let new_model = match self.public {
            Some(true) => Some(AccessModel::Open),
            _ if is_pep => None,
            _ => Some(AccessModel::Whitelist),
        };
        if let Some(model) = new_model {
            request.push(publish_options(context.storage(), &service, &node, model).await?);
        }
        acting::set(context, &publisher, &service, request).await?;
        tracing::info!(%service, node, "item published by command");
        Ok(Published { id })
    }
}

/// The options (XEP-0060 §7.1.5) that give a missing node the access model `new_model`. They are also a precondition, so an
/// existing node gets its own model. Without one, a node that is deleted just now would return as an open one.
/// Refuses an open node unless `new_model` is open too, because anybody may have created that node.
async fn publish_options(
    storage: &dyn Storage,
    service: &BareJid,
    node: &str,
    new_model: AccessModel,
) -> Result<Element, Failure> {
    let stored = storage.pubsub_node(service.as_str(), node).await?;
    let config = stored.and_then(|node| serde_json::from_slice::<NodeConfig>(&node.config).ok());
    let model = config.map_or(new_model, |config| config.access_model);
    if model == AccessModel::Open && new_model != AccessModel::Open {
        let what = format!("the item was not published, because anybody can read the node {node}");
        let hint = "add --public (`public` in the API), or change the node's access model";
        return Err(Failure::new(FailureKind::Usage, what).hint(hint));
    }

    let field = Field::new("pubsub#access_model", FieldKind::ListSingle).value(model.as_str());
    let form = Form::typed(FormKind::Submit, ns::PUBSUB_PUBLISH_OPTIONS).with(field);
    Ok(Element::new("publish-options", ns::PUBSUB).with_child(form.to_element()))
}

impl Operation for PubsubSubscribe {
    type Output = ();
    const DECLARATION: Declaration =
        Declaration::changes("pubsub", "pubsub-subscribe").on(Placement::Home);
    concerns!(account, service);
    audit!(service, node, account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        change_subscription(
            context,
            "subscribe",
            &self.service,
            &self.node,
            &self.account,
        )
        .await
    }
}

impl Operation for PubsubUnsubscribe {
    type Output = ();
    const DECLARATION: Declaration =
        Declaration::changes("pubsub", "pubsub-unsubscribe").on(Placement::Home);
    concerns!(account, service);
    audit!(service, node, account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        change_subscription(
            context,
            "unsubscribe",
            &self.service,
            &self.node,
            &self.account,
        )
        .await
    }
}

async fn change_subscription(
    context: &Context,
    action: &'static str,
    service: &str,
    node: &str,
    account: &str,
) -> Result<(), Failure> {
    let service = parse_service(service, &context.config)?;
    let account = acting::any_account(context, account).await?;
    let action = Element::new(action, ns::PUBSUB)
        .with_attr("node", node)
        .with_attr("jid", account.as_str());
    let request = Element::new("pubsub", ns::PUBSUB).with_child(action);
    acting::set(context, &account, &service, request).await
}

/// An item that has been stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Published {
    /// Its id.
    pub id: String,
}

/// One node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct NodeInfo {
    /// The service's domain.
    pub service: String,
    /// Its name.
    pub node: String,
    /// Its title.
    pub title: String,
    /// When it was made: `2026-03-01T12:00:00Z`.
    pub created: String,
    /// The number of subscriptions.
    pub subscriptions: u64,
    /// Bare JIDs.
    pub owners: Vec<String>,
    /// Bare JIDs.
    pub publishers: Vec<String>,
    /// Bare JIDs.
    pub members: Vec<String>,
    /// Bare JIDs.
    pub banned: Vec<String>,
}

/// Parses the domain of one of this server's pubsub services.
fn parse_service(text: &str, config: &Config) -> Result<BareJid, Failure> {
    let mut services = config.hosts.iter().map(|host| host.pubsub_domain());
    let service = BareJid::parse(text).ok();
    let service = service.filter(|jid| services.any(|service| service == jid.as_str()));
    service.ok_or_else(|| {
        let what = format!("there is no publish-subscribe service {text}");
        Failure::new(FailureKind::NotFound, what).hint("eider pubsub list")
    })
}

fn info(node: &PubsubNode, service: &str, affiliations: &[PubsubRelation]) -> NodeInfo {
    let jids_with = |states: &[&str]| {
        let found = affiliations
            .iter()
            .filter(|one| states.contains(&one.state.as_str()));
        found.map(|one| one.jid.clone()).collect()
    };
    NodeInfo {
        service: service.to_owned(),
        node: node.node.clone(),
        title: pubsub::title_of(&node.config),
        created: date(node.created_at),
        subscriptions: node.subscriptions,
        owners: jids_with(&["owner"]),
        publishers: jids_with(&["publisher", "publish-only"]),
        members: jids_with(&["member"]),
        banned: jids_with(&["outcast"]),
    }
}

async fn show(storage: &dyn Storage, service: &BareJid, node: &str) -> Result<NodeInfo, Failure> {
    find_node(storage, service, node)
        .await
        .map(|(_, info)| info)
}

/// Reads a node and its description.
async fn find_node(
    storage: &dyn Storage,
    service: &BareJid,
    node: &str,
) -> Result<(PubsubNode, NodeInfo), Failure> {
    let service = service.as_str();
    let found = storage.pubsub_node(service, node).await?.ok_or_else(|| {
        let what = format!("there is no node {node} at {service}");
        Failure::new(FailureKind::NotFound, what).hint("eider pubsub list")
    })?;
    let affiliations = storage.pubsub_affiliations(service, Some(node), None);
    let info = info(&found, service, &affiliations.await?);
    Ok((found, info))
}

/// Lists the nodes of one host or of all, without their affiliations.
async fn list(
    storage: &dyn Storage,
    config: &Config,
    host: Option<&str>,
    page: &Page,
) -> Result<Vec<NodeInfo>, Failure> {
    let mut all = Vec::new();
    let hosts = config.hosts.iter();
    for served in hosts.filter(|one| host.is_none_or(|host| host == one.name)) {
        let service = served.pubsub_domain();
        let mut page = page.clone();
        while let Some(rows) = page.rows() {
            let found = storage
                .pubsub_nodes(&service, page.after.as_deref(), rows)
                .await?;
            page.advance(found.len(), found.last().map(|last| last.node.as_str()));
            all.extend(found.iter().map(|node| info(node, &service, &[])));
        }
    }
    Ok(all)
}

/// Deletes a node. A running server notifies the subscribers within a minute, and a stopped one after it starts.
async fn delete(storage: &dyn Storage, service: &BareJid, node: &str) -> Result<NodeInfo, Failure> {
    let (found, info) = find_node(storage, service, node).await?;
    let notification = pubsub::deletion_notification(service, node);
    storage
        .pubsub_delete(
            service.as_str(),
            found.id,
            Some(&notification),
            Cause::Request,
        )
        .await?;
    storage
        .revocation_of_pubsub(found.id, found.created_at, PubsubDeletion::Node)
        .await?;
    Ok(info)
}

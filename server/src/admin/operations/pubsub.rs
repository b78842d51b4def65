//! Operations on the nodes of publish-subscribe services.

use eider_xmpp::element::Element;
use eider_xmpp::ns;
use serde::{Deserialize, Serialize};

use super::{Context, Declaration, Entry, Needs, Operation, Paging, Placement};
use crate::admin::acting;
use crate::admin::paging::Page;
use crate::admin::protocol::{Failure, FailureKind};
use crate::admin::pubsub::{self, NodeInfo};
use crate::xep::pep::token;

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<PubsubList>(),
    Entry::of::<PubsubShow>(),
    Entry::of::<PubsubDelete>(),
    Entry::of::<PubsubPublish>(),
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
        pubsub::list(context.storage(), &context.config, host, &page).await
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
        let service = pubsub::named(&self.service, &context.config)?;
        pubsub::show(context.storage(), &service, &self.node).await
    }
}

impl Operation for PubsubDelete {
    type Output = NodeInfo;
    const DECLARATION: Declaration = Declaration::changes("pubsub", "pubsub-delete")
        .tagged_in("pubsub", "delete")
        .on(Placement::Keeper)
        .needs(Needs::Database);
    concerns!(service);
    audit!(service, node);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let service = pubsub::named(&self.service, &context.config)?;
        let node = self.node;
        let info = pubsub::delete(context.storage(), &service, &node).await?;
        if let Ok(live) = context.live() {
            live.pubsub.changed(service.as_str());
        }
        tracing::info!(%service, node, "pubsub node deleted by command");
        Ok(info)
    }
}

impl Operation for PubsubPublish {
    type Output = Published;
    const DECLARATION: Declaration =
        Declaration::changes("pubsub", "pubsub-publish").on(Placement::Home);
    audit!(from, service, node, id);

    fn concerns(&self) -> Vec<&str> {
        vec![
            self.from.as_deref().unwrap_or(&self.service),
            self.service.as_str(),
        ]
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let is_pep = acting::address(&self.service)?.localpart().is_some();
        let service = match is_pep {
            true => acting::account(context, &self.service).await?,
            false => pubsub::named(&self.service, &context.config)?,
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
        let request = Element::new("pubsub", ns::PUBSUB).with_child(publish);
        acting::set(context, &publisher, &service, request).await?;
        tracing::info!(%service, node, "item published by command");
        Ok(Published { id })
    }
}

/// An item that has been stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Published {
    /// Its id.
    pub id: String,
}

//! Operations on the nodes of publish-subscribe services.

use async_trait::async_trait;
use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Needs, Operation, Placement};
use crate::admin::paging::Page;
use crate::admin::protocol::Failure;
use crate::admin::pubsub::{self, NodeInfo};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<PubsubList>(),
    Entry::of::<PubsubShow>(),
    Entry::of::<PubsubDelete>(),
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
}

#[async_trait]
impl Operation for PubsubList {
    type Output = Vec<NodeInfo>;
    const DECLARATION: Declaration = Declaration::reads("pubsub", "pubsub-list")
        .tagged_in("pubsub", "list")
        .on(Placement::Keeper)
        .needs(Needs::Database);

    fn concerns(&self) -> Vec<&str> {
        Vec::from_iter(self.host.as_deref())
    }

    fn audit(&self) -> Value {
        json!({ "host": self.host })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let host = self.host.as_deref();
        let page = Page::new(host, self.after, self.limit)?;
        pubsub::list(context.storage(), &context.config, host, &page).await
    }
}

#[async_trait]
impl Operation for PubsubShow {
    type Output = NodeInfo;
    const DECLARATION: Declaration = Declaration::reads("pubsub", "pubsub-show")
        .tagged_in("pubsub", "show")
        .on(Placement::Keeper)
        .needs(Needs::Database);

    fn concerns(&self) -> Vec<&str> {
        vec![self.service.as_str()]
    }

    fn audit(&self) -> Value {
        json!({ "service": self.service, "node": self.node })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let service = pubsub::named(&self.service, &context.config)?;
        pubsub::show(context.storage(), &service, &self.node).await
    }
}

#[async_trait]
impl Operation for PubsubDelete {
    type Output = NodeInfo;
    const DECLARATION: Declaration = Declaration::changes("pubsub", "pubsub-delete")
        .tagged_in("pubsub", "delete")
        .on(Placement::Keeper)
        .needs(Needs::Database);

    fn concerns(&self) -> Vec<&str> {
        vec![self.service.as_str()]
    }

    fn audit(&self) -> Value {
        json!({ "service": self.service, "node": self.node })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let service = pubsub::named(&self.service, &context.config)?;
        let node = self.node;
        let info = pubsub::delete(context.storage(), &service, &node).await?;
        tracing::info!(%service, node, "pubsub node deleted by command");
        Ok(info)
    }
}

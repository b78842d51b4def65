//! Handles `eider pubsub`: lists, shows and deletes the nodes of the publish-subscribe services.

use eider_storage::{PubsubNode, PubsubRelation, Storage};
use eider_xmpp::jid::BareJid;
use serde::{Deserialize, Serialize};

use super::accounts::date;
use super::paging::Page;
use super::protocol::{Failure, FailureKind};
use crate::config::Config;
use crate::pubsub::service;

/// One node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct NodeInfo {
    /// The service's domain.
    pub service: String,
    /// Its name.
    pub node: String,
    /// What its owners call it.
    pub title: String,
    /// When it was made: `2026-03-01T12:00:00Z`.
    pub created: String,
    /// How many there are.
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

/// Parses the domain of a service that is served.
///
/// # Errors
/// Not found where there is none.
pub fn named(text: &str, config: &Config) -> Result<BareJid, Failure> {
    let mut services = config.hosts.iter().map(|host| host.pubsub_domain());
    let service = BareJid::parse(text).ok();
    let service = service.filter(|jid| services.any(|service| service == jid.as_str()));
    service.ok_or_else(|| {
        let what = format!("there is no publish-subscribe service {text}");
        Failure::new(FailureKind::NotFound, what).hint("eider pubsub list")
    })
}

fn info(node: &PubsubNode, service: &str, affiliations: &[PubsubRelation]) -> NodeInfo {
    let of = |states: &[&str]| {
        let found = affiliations
            .iter()
            .filter(|one| states.contains(&one.state.as_str()));
        found.map(|one| one.jid.clone()).collect()
    };
    NodeInfo {
        service: service.to_owned(),
        node: node.node.clone(),
        title: service::title_of(&node.config),
        created: date(node.created_at),
        subscriptions: node.subscriptions,
        owners: of(&["owner"]),
        publishers: of(&["publisher", "publish-only"]),
        members: of(&["member"]),
        banned: of(&["outcast"]),
    }
}

/// Shows one node.
///
/// # Errors
/// `NotFound`; what the database says.
pub async fn show(
    storage: &dyn Storage,
    service: &BareJid,
    node: &str,
) -> Result<NodeInfo, Failure> {
    find_node(storage, service, node)
        .await
        .map(|(_, info)| info)
}

/// The same with the node's number.
async fn find_node(
    storage: &dyn Storage,
    service: &BareJid,
    node: &str,
) -> Result<(i64, NodeInfo), Failure> {
    let service = service.as_str();
    let found = storage.pubsub_node(service, node).await?.ok_or_else(|| {
        let what = format!("there is no node {node} at {service}");
        Failure::new(FailureKind::NotFound, what).hint("eider pubsub list")
    })?;
    let affiliations = storage.pubsub_affiliations(service, Some(node), None);
    Ok((found.id, info(&found, service, &affiliations.await?)))
}

/// Lists nodes of one host or of all, without who belongs to them.
///
/// # Errors
/// What the database says.
pub async fn list(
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

/// Deletes a node. The server, once it runs, tells the subscribers within a minute.
///
/// # Errors
/// `NotFound`; what the database says.
pub async fn delete(
    storage: &dyn Storage,
    service: &BareJid,
    node: &str,
) -> Result<NodeInfo, Failure> {
    let (id, info) = find_node(storage, service, node).await?;
    let farewell = service::farewell(service, node);
    storage
        .pubsub_delete(service.as_str(), id, Some(&farewell))
        .await?;
    Ok(info)
}

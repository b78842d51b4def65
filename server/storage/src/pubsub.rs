//! XEP-0060 and XEP-0163: pubsub nodes, their items, subscriptions and affiliations.

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

use crate::{Cause, Error, PubsubMove, Timestamp};

/// Deletes the node `$1`. It stays until its events are sent. Changing its service to `SERVICE/ID` hides it, and frees its name.
/// `pubsub_gone` lists it for `remove_node_step`. If it is a collection, its children are detached from it.
pub(crate) const DELETE_NODE: [&str; 3] = [
    "UPDATE pubsub_node SET service = service || '/' || CAST(id AS text) WHERE id = $1",
    "INSERT INTO pubsub_gone (node) VALUES ($1)",
    "DELETE FROM pubsub_child WHERE collection = $1",
];

/// A pubsub node and its configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PubsubNode {
    /// Unique, and never reused.
    pub id: i64,
    pub node: String,
    /// The configuration, in the pubsub service's versioned JSON format.
    pub config: Bytes,
    /// Raised by each change of the configuration.
    pub version: i64,
    pub created_at: Timestamp,
    /// The number of subscriptions, in any state.
    pub subscriptions: u64,
    /// The id of its parent collection.
    pub collection: Option<i64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PubsubItem {
    pub id: String,
    /// JID of the publisher.
    pub publisher: String,
    /// The payload element; empty: none.
    pub payload: Bytes,
    pub at: Timestamp,
}

/// An item's metadata, without its payload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PubsubItemHead {
    pub id: String,
    /// Bytes of the payload.
    pub bytes: u64,
    pub at: Timestamp,
}

/// A JID's subscription to a node, or its affiliation with the node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PubsubRelation {
    pub node: String,
    pub jid: String,
    /// The subscription id. It is empty for an affiliation, and in PEP, where a JID has only one subscription to a node.
    pub subid: String,
    /// State or affiliation as XEP-0060 spells it (`subscribed`, `pending`, `owner`, `publisher` …).
    pub state: String,
    /// The options in the pubsub service's versioned JSON format, or empty.
    pub options: Bytes,
    /// When it expires.
    pub ends_at: Option<Timestamp>,
}

/// The effects of publishing an item.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublishOutcome {
    /// An item of the same id was replaced.
    pub replaced: bool,
    /// The ids of the items that were evicted to stay within the node's limit, oldest first.
    pub trimmed: Vec<String>,
    /// Whether the node had any affiliation or subscription when the item was stored.
    pub has_relations: bool,
}

/// A node's retention limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PubsubRetention {
    /// The maximum number of items, counted from the newest.
    pub items: u32,
    /// The maximum age of an item; `None` means no limit.
    pub seconds: Option<u32>,
}

/// The conditions for publishing an item.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PublishConditions {
    /// The retention limits, which apply only if the node's configuration still has the version `version`. Otherwise the item is
    /// stored without evicting any, because outdated limits could delete too much.
    pub retention: PubsubRetention,
    pub version: i64,
    /// The limit on the total size of the service's items. `u64::MAX` skips the check.
    pub service_bytes: u64,
    /// Whether the item may replace one from another publisher.
    pub replaces_others: bool,
}

/// A node to create together with its first item, which does not expire.
#[derive(Debug, Clone)]
pub struct PubsubStart {
    pub service: String,
    pub node: String,
    pub config: Vec<u8>,
    pub item: PubsubItem,
    /// The limits on the service's nodes, and on the size of its items.
    pub nodes_max: u32,
    pub bytes_max: u64,
}

/// Builds the retraction notification for these item ids.
pub type Retraction = Arc<dyn Fn(&[String]) -> Bytes + Send + Sync>;

/// The notifications to queue for a publication (see [`crate::PubsubEvents`]).
#[derive(Clone)]
pub struct PubsubNotifications {
    /// The message, without `to`.
    pub message: Bytes,
    /// Set if subscribers are notified of items that the new one evicts.
    pub retraction: Option<Retraction>,
}

impl fmt::Debug for PubsubNotifications {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("PubsubNews").field(&self.message).finish()
    }
}

/// Additional changes that are stored in the same transaction as a node's configuration.
#[derive(Debug, Clone, Copy, Default)]
pub struct PubsubExtraChanges<'a> {
    /// For the node's subscribers.
    pub notification: Option<&'a [u8]>,
    /// The nodes that join or leave collections.
    pub moves: &'a [PubsubMove],
}

/// Storage of pubsub nodes. `service` is an account's bare JID or a service's domain. Nodes are read by name but changed by id,
/// so that a change never affects a new node with the same name. A `notification` is a message without `to` that is stored with
/// the change. An empty one sends nothing, but causes each subscription to be rechecked. If too many notifications are pending,
/// the result is `Full`, except for configuring or deleting a node.
#[async_trait]
pub trait Pubsub {
    /// Creates a node. Returns `Conflict` if it exists, or if the service already has `nodes_max` nodes.
    async fn pubsub_create(
        &self,
        service: &str,
        node: &str,
        config: &[u8],
        nodes_max: u32,
        now: Timestamp,
    ) -> Result<(), Error>;

    /// Creates a node with an item, and returns it. Returns `None`, and changes nothing, if it exists or would exceed a limit.
    async fn pubsub_start(&self, start: PubsubStart) -> Result<Option<PubsubNode>, Error>;

    /// Creates a node with its first owner. Returns `Full` if that owner has already created `nodes_max` nodes of the service,
    /// including transferred nodes and those whose deletion is unfinished.
    async fn pubsub_create_for(
        &self,
        service: &str,
        node: &str,
        config: &[u8],
        owner: &str,
        nodes_max: u32,
        now: Timestamp,
    ) -> Result<(), Error>;

    async fn pubsub_node(&self, service: &str, node: &str) -> Result<Option<PubsubNode>, Error>;

    /// Nodes of a service in name order after `after`, at most `limit`.
    async fn pubsub_nodes(
        &self,
        service: &str,
        after: Option<&str>,
        limit: u32,
    ) -> Result<Vec<PubsubNode>, Error>;

    /// The name of the node with this id.
    async fn pubsub_name(&self, service: &str, node: i64) -> Result<Option<String>, Error>;

    /// Replaces the configuration, applies its retention limits, and returns the ids of the deleted items. A full notification
    /// queue is no error, because pending events also recheck each subscription against the new configuration. Returns `Conflict`
    /// if the version is no longer `version` or a moved node has another parent, and `Impossible` or `Full` beyond
    /// [`crate::COLLECTIONS_ABOVE_MAX`] or [`crate::COLLECTION_NODES_MAX`].
    async fn pubsub_configure(
        &self,
        service: &str,
        node: i64,
        config: &[u8],
        version: i64,
        retention: PubsubRetention,
        extra: PubsubExtraChanges<'_>,
    ) -> Result<Vec<String>, Error>;

    /// Deletes a node, and returns whether it existed. Its data is deleted once all notifications are sent, in steps if it is
    /// large ([`crate::Maintenance::sweep`]).
    async fn pubsub_delete(
        &self,
        service: &str,
        node: i64,
        notification: Option<&[u8]>,
        cause: Cause,
    ) -> Result<bool, Error>;

    /// Stores an item and applies the node's retention limits, in one transaction. An item with the same id is replaced. Returns
    /// `None` if the node does not exist, `Full` if the service would exceed `service_bytes`, and `Conflict` if the id belongs to
    /// another publisher's item that may not be replaced.
    async fn pubsub_publish(
        &self,
        service: &str,
        node: i64,
        item: &PubsubItem,
        conditions: PublishConditions,
        notification: Option<&PubsubNotifications>,
    ) -> Result<Option<PublishOutcome>, Error>;

    /// Queues a notification without changing the node. Returns false if the node does not exist.
    async fn pubsub_notify(&self, service: &str, node: i64, event: &[u8]) -> Result<bool, Error>;

    /// Bytes of all items of a service.
    async fn pubsub_bytes(&self, service: &str) -> Result<u64, Error>;

    /// Up to `limit` ids above `after`, in order, of nodes whose items have a maximum age.
    async fn pubsub_expiring(&self, after: i64, limit: u32) -> Result<Vec<i64>, Error>;

    /// Deletes up to `limit` expired items of a node, oldest first, and returns their number.
    async fn pubsub_expire(
        &self,
        node: i64,
        limit: u32,
        now: Timestamp,
        cause: Cause,
    ) -> Result<u64, Error>;

    /// The newest `limit` items, in the order of their publication.
    async fn pubsub_items(
        &self,
        service: &str,
        node: &str,
        limit: u32,
    ) -> Result<Vec<PubsubItem>, Error>;

    /// Like [`Pubsub::pubsub_items`], but without the payloads.
    async fn pubsub_item_heads(
        &self,
        service: &str,
        node: &str,
        limit: u32,
    ) -> Result<Vec<PubsubItemHead>, Error>;

    /// The number of a node's items, including expired ones that have not been deleted yet.
    async fn pubsub_item_count(&self, node: i64) -> Result<u64, Error>;

    /// Whether a node holds an item that was published by anyone but this bare JID.
    async fn pubsub_has_items_of_others(&self, node: i64, account: &str) -> Result<bool, Error>;

    /// The items with these ids, in the same order. Missing items are skipped.
    async fn pubsub_items_by_id(
        &self,
        service: &str,
        node: &str,
        ids: &[String],
    ) -> Result<Vec<PubsubItem>, Error>;

    /// The newest item of each of these nodes, with the name of its node, for a client that announces `+notify` in its presence.
    async fn pubsub_last_items(
        &self,
        service: &str,
        nodes: &[String],
    ) -> Result<Vec<(String, PubsubItem)>, Error>;

    /// Retracts items, and returns the ids of those that existed.
    async fn pubsub_retract(
        &self,
        service: &str,
        node: i64,
        ids: &[String],
        notification: Option<&[u8]>,
    ) -> Result<Vec<String>, Error>;

    /// Removes all items; returns how many.
    async fn pubsub_purge(
        &self,
        service: &str,
        node: i64,
        notification: Option<&[u8]>,
        cause: Cause,
    ) -> Result<u64, Error>;

    /// Adds a subscription, keyed by node, JID and subid. Returns `Conflict` if it exists or the node does not, and `Full` if the
    /// node already has `subscriptions_max`.
    async fn pubsub_subscribe(
        &self,
        service: &str,
        node: i64,
        subscription: &PubsubRelation,
        subscriptions_max: u32,
    ) -> Result<(), Error>;

    /// Changes a subscription whose state is still `state`; false if there is none.
    async fn pubsub_resubscribe(
        &self,
        service: &str,
        node: i64,
        subscription: &PubsubRelation,
        state: &str,
    ) -> Result<bool, Error>;

    /// Deletes up to `limit` expired subscriptions, and returns their number.
    async fn pubsub_end_subscriptions(&self, now: Timestamp, limit: u32) -> Result<u64, Error>;

    /// Subscriptions of an account and its resources, as [`Pubsub::pubsub_subscriptions`].
    async fn pubsub_subscriptions_of(
        &self,
        service: &str,
        node: Option<&str>,
        bare: &str,
    ) -> Result<Vec<PubsubRelation>, Error>;

    /// Removes a subscription, or all of the JID's if `subid` is `None`. Returns false if there was none.
    async fn pubsub_unsubscribe(
        &self,
        service: &str,
        node: i64,
        jid: &str,
        subid: Option<&str>,
    ) -> Result<bool, Error>;

    /// The subscriptions of a service, optionally only those to one node, or of one JID.
    async fn pubsub_subscriptions(
        &self,
        service: &str,
        node: Option<&str>,
        jid: Option<&str>,
    ) -> Result<Vec<PubsubRelation>, Error>;

    /// Sets affiliations atomically; the state `none` removes one. Returns `Conflict` if the node is gone or would lose its last
    /// owner.
    async fn pubsub_affiliate(
        &self,
        service: &str,
        node: i64,
        affiliations: &[PubsubRelation],
    ) -> Result<(), Error>;

    /// Removes a deleted account from the nodes of all services. Does nothing if the name has been registered again, because the
    /// rows may belong to the new account.
    async fn pubsub_forget(&self, account: &str) -> Result<(), Error>;

    /// The affiliations of a service, optionally only those with one node, or of one JID.
    async fn pubsub_affiliations(
        &self,
        service: &str,
        node: Option<&str>,
        jid: Option<&str>,
    ) -> Result<Vec<PubsubRelation>, Error>;
}

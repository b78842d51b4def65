//! XEP-0060: events of pubsub nodes that have not been sent to all subscribers yet.
//!
//! A node's events are ordered like the changes that caused them. They are sent one after another, each to one page of
//! subscribers at a time. This works for any number of subscribers, and survives a crash between two pages.

use async_trait::async_trait;
use bytes::Bytes;

use crate::{Error, PubsubNode, PubsubRelation};

/// The limits on the number and size of a node's pending events.
const WAITING_MAX: i64 = 1_000;
const WAITING_BYTES_MAX: i64 = 8 * 1024 * 1024;

/// Returns `Full` if a node's pending events have reached a limit.
pub(crate) fn check_pending_limits((events, bytes): (i64, i64)) -> Result<(), Error> {
    if events < WAITING_MAX && bytes < WAITING_BYTES_MAX {
        Ok(())
    } else {
        Err(Error::Full(
            "too many notifications of earlier changes are still pending",
        ))
    }
}

/// A node's next pending notification.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PubsubEvent {
    /// Its sequence number within the node.
    pub seq: i64,
    /// The notification without `to`. If it is empty, nothing is sent, but each subscription is rechecked.
    pub message: Bytes,
    /// How far sending has got, as stored with [`PubsubEvents::pubsub_event_progress`]. Empty at first.
    pub progress: String,
    /// The node's service. For a deleted node, a slash and the node's id are appended, so that no request finds it.
    pub service: String,
    pub node: PubsubNode,
    /// The node's affiliations, as bare JID and state, in the order of the JIDs.
    pub affiliations: Vec<(String, String)>,
}

/// A node with pending notifications.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PubsubPendingNode {
    /// The node's id.
    pub id: i64,
    /// The domain of its service, also if the node was deleted.
    pub service: String,
    /// The node's name.
    pub node: String,
}

/// Storage of pending pubsub notifications. Nodes are identified by id, because a deleted node may share its name with a new one.
#[async_trait]
pub trait PubsubEvents {
    /// Up to `limit` nodes with pending events, in id order after `after`. A node that reuses a deleted node's name waits until
    /// that node's notifications are sent.
    async fn pubsub_pending_nodes(
        &self,
        after: i64,
        limit: u32,
    ) -> Result<Vec<PubsubPendingNode>, Error>;

    /// The oldest event of a node.
    async fn pubsub_event(&self, node: i64) -> Result<Option<PubsubEvent>, Error>;

    /// Up to `limit` subscriptions that were created before the event `seq`, in JID order after `after`.
    async fn pubsub_subscribers(
        &self,
        node: i64,
        seq: i64,
        after: &str,
        limit: u32,
    ) -> Result<Vec<PubsubRelation>, Error>;

    /// Stores an event's progress, in the pubsub engine's format. `None` completes the event, and a deleted node is removed after
    /// its last event. The call may be repeated.
    async fn pubsub_event_progress(
        &self,
        node: i64,
        seq: i64,
        up_to: Option<&str>,
    ) -> Result<(), Error>;
}

//! Records deletions, so that a restore does not publish the content again.
//!
//! A deletion is committed before it is recorded, so a failure here must not hold back its notifications.

use eider_storage::{PubsubDeletion, PubsubItem};
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::payload::bookmarks::Bookmark;

use crate::dispatch::Node;
use crate::{Call, Engine, Problem};

/// The PEP nodes whose specifications withdraw the published value with an empty payload. Elsewhere that is an ordinary item.
const WITHDRAWN_IF_EMPTY: [&str; 11] = [
    ns::AVATAR_METADATA,
    ns::NICK,
    "http://jabber.org/protocol/activity",
    "http://jabber.org/protocol/geoloc",
    "http://jabber.org/protocol/mood",
    "http://jabber.org/protocol/tune",
    "urn:xmpp:browsing:0",
    "urn:xmpp:chatting:0",
    "urn:xmpp:gaming:0",
    "urn:xmpp:reach:0",
    "urn:xmpp:viewing:0",
];

fn is_empty(item: &PubsubItem) -> bool {
    let payload = Element::parse_stored(&item.payload);
    payload.is_ok_and(|payload| payload.first_child().is_none() && payload.text().trim().is_empty())
}

fn is_bookmarks(call: &Call<'_>, node: &Node) -> bool {
    node.name == ns::BOOKMARKS && !call.authority.is_standalone()
}

impl Engine {
    /// Records a stored item that withdraws the node's value, or that changes a bookmark.
    pub(crate) async fn record_withdrawal(&self, call: &Call<'_>, node: &Node, item: &PubsubItem) {
        if is_bookmarks(call, node) {
            let conference = Element::parse_stored(&item.payload);
            let joins = conference.is_ok_and(|conference| Bookmark::parse(&conference).autojoin);
            self.record_bookmark(call, !joins).await;
        } else if !call.authority.is_standalone()
            && WITHDRAWN_IF_EMPTY.contains(&node.name.as_str())
            && is_empty(item)
        {
            self.record_deletion(call, node, PubsubDeletion::AllItems)
                .await;
        }
    }

    pub(crate) async fn record_deletion(
        &self,
        call: &Call<'_>,
        node: &Node,
        deletion: PubsubDeletion<'_>,
    ) {
        // A restore only makes bookmarks stop joining. It would otherwise delete those that their owner has added again.
        if is_bookmarks(call, node) {
            return self.record_bookmark(call, true).await;
        }
        if let Err(error) = Box::pin(self.try_record(call, node, deletion)).await {
            tracing::warn!(%error, id = node.id, "cannot record a deletion in a pubsub node, so a restore would undo it");
        }
    }

    async fn record_bookmark(&self, call: &Call<'_>, has_left: bool) {
        let account = call.service.as_str();
        if let Err(error) = self.storage.revocation_of_bookmark(account, has_left).await {
            tracing::warn!(%error, "cannot record a changed bookmark, so a restore would undo it");
        }
    }

    async fn try_record(
        &self,
        call: &Call<'_>,
        node: &Node,
        mut deletion: PubsubDeletion<'_>,
    ) -> Result<(), Problem> {
        let (storage, service) = (&self.storage, call.service.as_str());
        // A backup may have an earlier item, which the retracted one had displaced.
        if matches!(deletion, PubsubDeletion::Items(_)) {
            let left = storage.pubsub_item_heads(service, &node.name, 1).await?;
            if left.is_empty() {
                deletion = PubsubDeletion::AllItems;
            }
        }
        storage
            .revocation_of_pubsub(node.id, node.created_at, deletion)
            .await?;

        // XEP-0084: the images of an avatar are in a node of their own.
        if node.name == ns::AVATAR_METADATA
            && !call.authority.is_standalone()
            && !matches!(deletion, PubsubDeletion::Items(_))
            && let Some(images) = storage.pubsub_node(service, ns::AVATAR_DATA).await?
        {
            storage
                .revocation_of_pubsub(images.id, images.created_at, PubsubDeletion::AllItems)
                .await?;
        }
        Ok(())
    }
}

//! XEP-0490: keeps a read position from going backwards. A device that was offline can publish an older position than another
//! device has, which would make read messages unread again.

use eider_xmpp::element::Element;
use eider_xmpp::error::StanzaError;
use eider_xmpp::ns;

use super::Bookmarks;
use super::stores::{NODE_OPTIONS, publication};
use crate::{Answer, Request, storage_error};

/// The chat and the stanza-id, if the request publishes a read position.
fn published_position(pubsub: &Element) -> Option<(&str, &str)> {
    let publish = pubsub.child("publish", ns::PUBSUB)?;
    let item = publish.child("item", ns::PUBSUB)?;
    if publish.attr("node") != Some(ns::DISPLAYED) {
        return None;
    }
    let displayed = item.child("displayed", ns::DISPLAYED)?;
    item.attr("id").zip(stanza_id(displayed))
}

/// The request with which a client publishes that it has read a room up to the message with this stanza-id.
pub fn read_position_request(room: &str, id: &str) -> Element {
    let stanza_id = Element::new("stanza-id", ns::STANZA_ID)
        .with_attr("by", room)
        .with_attr("id", id);
    let displayed = Element::new("displayed", ns::DISPLAYED).with_child(stanza_id);
    publication(ns::DISPLAYED, room, &displayed, &NODE_OPTIONS)
}

fn stanza_id(displayed: &Element) -> Option<&str> {
    displayed.child("stanza-id", ns::STANZA_ID)?.attr("id")
}

impl Bookmarks {
    /// Passes a request that does not concern bookmarks on to PEP. An outdated read position succeeds without any effect.
    pub(super) async fn other_request(&self, request: &Request) -> Answer {
        let position = published_position(&request.payload);
        let position = position.filter(|_| request.set && request.is_own());
        let account = request.session.as_ref().and_then(|one| one.account);

        let mut guard = None;
        if let Some(((chat, id), account)) = position.zip(account) {
            guard = Some(self.lock_of(account).lock_owned().await);
            if self.is_outdated(request, chat, id).await? {
                return Ok(None);
            }
        }
        let answer = self.pep.request(request).await?;
        drop(guard);

        if request.is_own() {
            // A client that publishes a read marker clears that chat's notifications on the other devices.
            self.push
                .note_published(&request.from, &request.payload)
                .await;
        }
        Ok(answer)
    }

    /// Whether the stored position names a later row of the same archive. The ids of other servers have no known order.
    async fn is_outdated(
        &self,
        request: &Request,
        chat: &str,
        id: &str,
    ) -> Result<bool, StanzaError> {
        let Some((archive, position)) = self.ids.locate(id) else {
            return Ok(false);
        };
        let chats = [chat.to_owned()];
        let reading = self
            .storage
            .pubsub_items_by_id(request.to.as_str(), ns::DISPLAYED, &chats);
        let items = reading.await.map_err(|error| storage_error(&error))?;
        let stored = items
            .first()
            .and_then(|item| Element::parse_stored(&item.payload).ok());
        let stored_id = stored.as_ref().and_then(stanza_id);
        Ok(stored_id.and_then(|id| self.ids.decode(archive, id)) > Some(position))
    }
}

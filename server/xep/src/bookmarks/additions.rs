//! Adds a bookmark to a long list without rewriting the two legacy copies each time. They follow a moment later, once for all
//! additions.
//!
//! A copy that only lacks bookmarks is harmless, also after a crash, because each request for it completes it first. Removals and
//! changes cannot wait, because the merge would restore their old state from the copy.

use std::sync::Arc;
use std::time::Duration;

use eider_base::errors::storage_error;
use eider_base::tasks;
use eider_xmpp::error::ErrorType;

use super::stores::too_many;
use super::{AccountId, Bookmarks, Element, Feature, Request, StanzaError, bookmarks, ns};

/// A shorter list is cheap to rewrite.
const LONG_LIST: usize = 32;
const UPDATE_DELAY: Duration = Duration::from_secs(2);

impl Bookmarks {
    /// Answers the request if it adds a room to a long list, and refuses it if the list is full.
    pub(super) async fn add_to_long_list(
        self: &Arc<Self>,
        request: &Request,
    ) -> Result<Option<Option<Element>>, StanzaError> {
        let Some((account, room)) = published_room(request) else {
            return Ok(None);
        };
        let _guard = self.lock_of(account).lock_owned().await;
        let items_max = request.config.limits.pep_items;
        let known = self
            .storage
            .pubsub_item_heads(request.to.as_str(), ns::BOOKMARKS, items_max);
        let known = known.await.map_err(|error| storage_error(&error))?;

        let mut rooms = known.iter().map(|item| bookmarks::room_key(&item.id));
        if rooms.any(|known| known.as_ref() == Some(&room)) {
            return Ok(None);
        }
        // A full node would drop its oldest bookmark, and the user's clients would leave that room.
        if known.len() >= items_max as usize {
            return Err(too_many(items_max));
        }
        if known.len() < LONG_LIST {
            return Ok(None);
        }

        self.update_copies_later(request, account);
        let answer = self.pep.request(request).await?;
        self.push.note_changed_state(&request.to, &request.to).await;
        Ok(Some(answer))
    }

    fn update_copies_later(self: &Arc<Self>, request: &Request, id: AccountId) {
        let this = self.clone();
        let config = request.config.clone();
        let account = request.to.clone();
        tasks::spawn(async move {
            while this.outdated.lock().insert(id) {
                tokio::time::sleep(UPDATE_DELAY).await;
                this.outdated.lock().remove(&id);
                // Only the account's home holds the lock that makes a merge safe.
                let Ok(_slot) = this.pep.peers().enter(&account.to_jid()) else {
                    return;
                };
                match this.edit(config.clone(), &account, id, &mut |_| {}).await {
                    Err(error) if error.kind == ErrorType::Wait && error.limit.is_none() => {}
                    _ => return,
                }
            }
        });
    }
}

/// The account and the room, if a session publishes a native bookmark for its own account.
fn published_room(request: &Request) -> Option<(AccountId, String)> {
    let publish = request.payload.child("publish", ns::PUBSUB)?;
    let applies = request.set && request.is_own() && request.host().has(Feature::Pep);
    if !applies || publish.attr("node") != Some(ns::BOOKMARKS) {
        return None;
    }
    let id = publish.child("item", ns::PUBSUB)?.attr("id")?;
    Some((request.session.as_ref()?.account?, bookmarks::room_key(id)?))
}

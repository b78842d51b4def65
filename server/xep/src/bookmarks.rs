//! XEP-0402 §5.3: one list of bookmarks for native and legacy clients.
//!
//! The native PEP node holds the list. The two legacy stores, private XML and the PEP node `storage:bookmarks`, hold copies that
//! are updated before a change is acknowledged, so they are read, and send notifications, like any other data. A bookmark that is
//! only in a copy was stored by an older version, and is merged into the list at the account's next bookmark request.
//! Only `additions.rs` updates the copies later.

mod additions;
mod by_server;
mod read_positions;
mod stores;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

pub use by_server::still_joining;
use eider_base::weak_map::WeakMap;
use eider_config::Feature;
use eider_core::messages::stanza_ids::StanzaIds;
use eider_core::push::Push;
use eider_core::sessions::SessionHandle;
use eider_storage::{AccountId, Storage, short_digest};
use eider_xmpp::element::Element;
use eider_xmpp::error::StanzaError;
use eider_xmpp::ns;
use eider_xmpp::payload::bookmarks::{self, Bookmark, List};
use eider_xmpp::payload::pubsub::Request as PubsubRequest;
use parking_lot::Mutex;
pub use read_positions::read_position_request;
use stores::{LEGACY_ITEM, Legacy, Stores};
use tokio::sync::OwnedMutexGuard;

use crate::pep::Pep;
use crate::{Answer, Request, Spec, Status, Target};

/// XEP-0402, unified with the legacy PEP node.
pub(crate) const SPEC: Spec = Spec {
    number: 402,
    name: "PEP Native Bookmarks",
    version: "1.2.0",
    status: Status::Complete,
    note: "through PEP (XEP-0163)",
    features: &[(Target::Account, ns::BOOKMARKS_COMPAT_PEP)],
    switch: Some(Feature::Pep),
};

/// XEP-0402, unified with private XML.
pub(crate) const PRIVATE_SPEC: Spec = Spec {
    features: &[(Target::Account, ns::BOOKMARKS_COMPAT)],
    switch: Some(Feature::Private),
    ..SPEC
};

/// Keeps the three bookmark stores of each account in step.
pub struct Bookmarks {
    storage: Arc<dyn Storage>,
    pep: Arc<Pep>,
    /// Is notified of changes, because bookmarks show which rooms the user has left or muted.
    push: Arc<Push>,
    /// Orders read positions.
    ids: Arc<StanzaIds>,
    /// One request at a time for each account, because a change is several writes.
    locks: WeakMap<AccountId, tokio::sync::Mutex<()>>,
    /// The accounts for which an update of the legacy copies is scheduled.
    outdated: Mutex<HashSet<AccountId>>,
}

/// An account's bookmarks, merged and locked for one request.
struct Locked<'a> {
    stores: Stores<'a>,
    session: &'a SessionHandle,
    push: &'a Arc<Push>,
    /// The content of the legacy PEP node when the request arrived.
    last_notified: List,
    _guard: OwnedMutexGuard<()>,
}

impl Bookmarks {
    pub fn new(
        storage: Arc<dyn Storage>,
        pep: Arc<Pep>,
        push: Arc<Push>,
        ids: Arc<StanzaIds>,
    ) -> Bookmarks {
        Bookmarks {
            storage,
            pep,
            push,
            ids,
            locks: WeakMap::default(),
            outdated: Mutex::default(),
        }
    }

    /// Locks and merges the requester's own bookmarks. Returns `None` if the stores cannot be unified: for another account's
    /// request, without PEP, and while the merged list exceeds a limit. Each store then works by itself, and nothing is lost.
    async fn lock<'a>(&'a self, request: &'a Request) -> Result<Option<Locked<'a>>, StanzaError> {
        let applies = request.is_own() && request.host().has(Feature::Pep);
        let session = request.session.as_deref().filter(|_| applies);
        let Some((session, account)) = session.and_then(|one| Some((one, one.account?))) else {
            return Ok(None);
        };
        let guard = self.lock_of(account).lock_owned().await;
        let mut stores = Stores::new(&*self.storage, &self.pep, request, account);
        match stores.merge().await {
            Ok(last_notified) => Ok(Some(Locked {
                stores,
                session,
                push: &self.push,
                last_notified,
                _guard: guard,
            })),
            Err(error) if error.limit.is_some() => {
                tracing::warn!(account = %request.to, limit = error.limit, "cannot synchronise native and legacy bookmarks, because they exceed a limit");
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    fn lock_of(&self, account: AccountId) -> Arc<tokio::sync::Mutex<()>> {
        self.locks.get_or_insert_with(&account, Default::default)
    }

    /// Answers any pubsub request to an account.
    ///
    /// # Errors
    /// PEP refuses the request, or the database fails.
    pub async fn pubsub(self: &Arc<Self>, request: &Request) -> Answer {
        if let Some(answer) = self.add_to_long_list(request).await? {
            return Ok(answer);
        }

        let node = request
            .payload
            .children()
            .find_map(|part| part.attr("node"));
        let locked = match node {
            Some(ns::BOOKMARKS | ns::BOOKMARKS_OLD) => self.lock(request).await?,
            _ => None,
        };
        let Some(mut locked) = locked else {
            return self.other_request(request).await;
        };
        // A list that is published to the legacy node is applied here. Every other request goes on to PEP.
        if node == Some(ns::BOOKMARKS_OLD) {
            match PubsubRequest::parse(&request.payload, request.set) {
                Ok(PubsubRequest::Items(_)) => locked.note_seen(&locked.stores.list()),
                Ok(PubsubRequest::Publish {
                    item: Some(item), ..
                }) => {
                    if let [storage] = item.payloads.as_slice()
                        && is_legacy(storage)
                    {
                        locked.write(Legacy::Pep, storage).await?;
                        return Ok(Some(published()));
                    }
                }
                _ => {}
            }
        }
        let answer = self.pep.request(request).await?;
        if request.set {
            let before = locked.stores.list();
            match locked.stores.refresh().await {
                // The change itself is stored, and the next request reports the limit.
                Err(error) if error.limit.is_some() => {}
                other => other?,
            }
            let after = locked.stores.list();
            self.push
                .note_bookmarks(locked.session, &before, &after)
                .await;
            // A bookmark can mute its room (XEP-0492), which changes the unread count on the app's icon. No single chat is
            // concerned, so the account's own address is passed as the chat.
            self.push.note_changed_state(&request.to, &request.to).await;
        }
        Ok(answer)
    }

    /// The legacy list in private XML. Returns `None` if the caller has to read whatever is stored.
    pub(crate) async fn read_private(
        &self,
        request: &Request,
    ) -> Result<Option<Element>, StanzaError> {
        let Some(locked) = self.lock(request).await? else {
            return Ok(None);
        };
        locked.note_seen(&locked.stores.list());
        Ok(locked.stores.private)
    }

    /// Applies a legacy list that a client stores in private XML. Returns false if the caller has to store it as it is.
    ///
    /// # Errors
    /// The database fails, or a limit is exceeded.
    pub(crate) async fn write_private(
        &self,
        request: &Request,
        storage: &Element,
    ) -> Result<bool, StanzaError> {
        let Some(mut locked) = self.lock(request).await? else {
            return Ok(false);
        };
        locked.write(Legacy::Private, storage).await?;
        Ok(true)
    }
}

/// Whether the element is a legacy list of bookmarks.
pub(crate) fn is_legacy(element: &Element) -> bool {
    element.is("storage", ns::BOOKMARKS_OLD)
}

impl Locked<'_> {
    /// Records on the session that its client knows this list. Its next `write` is compared with that.
    fn note_seen(&self, list: &List) {
        self.session.set_bookmarks_seen(fingerprints(list));
    }

    /// A legacy client always writes its whole list. Only the difference from the list that this session last saw is applied,
    /// so that it does not undo what other clients have done since.
    async fn write(&mut self, store: Legacy, storage: &Element) -> Result<(), StanzaError> {
        let interests = self.session.interests();
        let is_notified = interests.is_some_and(|all| all.include(ns::BOOKMARKS_OLD));
        // A client that gets notifications from the legacy node has seen its latest content. Any other has seen what it last read
        // or wrote. `seen` maps the hash of each room to the hash of its bookmark.
        let seen = match store {
            Legacy::Pep if is_notified => fingerprints(&self.last_notified),
            Legacy::Pep | Legacy::Private => self.session.bookmarks_seen(),
        };
        let seen: HashMap<u64, u64> = seen.into_iter().collect();
        let submitted = bookmarks::parse_legacy(storage);
        let mut list = self.stores.list();
        // Remove only the rooms that the client has seen and has now left out.
        list.retain(|room, _| submitted.contains_key(room) || !seen.contains_key(&hash(&[room])));
        for (room, bookmark) in &submitted {
            let (key, content) = fingerprint(room, bookmark);
            if seen.get(&key) != Some(&content) {
                list.insert(room.clone(), bookmark.clone());
            }
        }
        let before = self.stores.list();
        self.stores.write(&list, Some((store, storage))).await?;
        self.push.note_bookmarks(self.session, &before, &list).await;
        self.note_seen(&submitted);
        Ok(())
    }
}

fn fingerprints(list: &List) -> Vec<(u64, u64)> {
    list.iter()
        .map(|(room, bookmark)| fingerprint(room, bookmark))
        .collect()
}

/// Hashes of a bookmark's room and of its content.
fn fingerprint(room: &str, bookmark: &Bookmark) -> (u64, u64) {
    let content = [
        bookmark.name.as_deref().unwrap_or_default(),
        bookmark.nick.as_deref().unwrap_or_default(),
        bookmark.password.as_deref().unwrap_or_default(),
        if bookmark.autojoin { "1" } else { "0" },
    ];
    (hash(&[room]), hash(&content))
}

/// A hash that is the same in every process. It must be, because fingerprints are saved with the session across restarts.
fn hash(texts: &[&str]) -> u64 {
    short_digest(texts.join("\0"))
}

/// The result of publishing to the legacy node.
fn published() -> Element {
    let item = Element::new("item", ns::PUBSUB).with_attr("id", LEGACY_ITEM);
    let publish = Element::new("publish", ns::PUBSUB).with_attr("node", ns::BOOKMARKS_OLD);
    Element::new("pubsub", ns::PUBSUB).with_child(publish.with_child(item))
}

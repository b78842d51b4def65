//! What the server publishes for an account: bookmarks for the rooms of shared groups, and the parts of a conversation's state that
//! clients share through PEP. In a cluster, this runs on the member that serves the account.
//!
//! An account's bookmarks are in three *stores*: the native PEP node (XEP-0402), with one item for each room, and two copies for
//! legacy clients, in private XML and in the PEP node `storage:bookmarks`. The lock from `lock_of` keeps concurrent changes of an
//! account's bookmarks from overwriting each other.

use std::sync::Arc;

use eider_config::Config;
use eider_storage::{AccountId, OldBookmark};
use eider_xmpp::element::Element;
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::bookmarks::{Bookmark, List, is_gone, with_gone};
use eider_xmpp::payload::push::Notify;
use eider_xmpp::stanza::{Kind, Stanza};

use super::Bookmarks;
use super::stores::{NODE_OPTIONS, Stores, publish};
use crate::{DeferredWork, Request, storage_error};

/// The `<conference/>` of a destroyed room's bookmark, if it still joins automatically.
pub fn still_joining(bookmark: &OldBookmark) -> Option<Element> {
    let conference = Element::parse_stored(&bookmark.payload).ok()?;
    let joins = conference.is("conference", ns::BOOKMARKS) && Bookmark::parse(&conference).autojoin;
    joins.then_some(conference)
}

impl Bookmarks {
    /// Makes an account's bookmarks of destroyed rooms stop joining. Returns whether it had any. Only the native node is written,
    /// and the next [`Bookmarks::edit`] or client request updates the legacy copies.
    ///
    /// # Errors
    /// The database fails, or a limit is exceeded.
    pub async fn mark_gone(&self, account: &BareJid, id: AccountId) -> Result<bool, StanzaError> {
        let _guard = self.lock_of(id).lock_owned().await;
        let old = self.storage.old_bookmarks_of(account.as_str()).await;
        let mut is_changed = false;
        for bookmark in old.map_err(|error| storage_error(&error))? {
            if let Some(conference) = still_joining(&bookmark) {
                let marked = with_gone(conference, true);
                self.publish_native(account, &bookmark.item_id, &marked)
                    .await?;
                is_changed = true;
            }
        }
        Ok(is_changed)
    }

    /// Undoes [`Bookmarks::mark_gone`] for one address, whose new room the account is to join. Returns whether it was marked.
    ///
    /// # Errors
    /// The database fails, or a limit is exceeded.
    pub async fn unmark_gone(
        &self,
        account: &BareJid,
        id: AccountId,
        room: &str,
    ) -> Result<bool, StanzaError> {
        let _guard = self.lock_of(id).lock_owned().await;
        let Some(conference) = self.native(account, room).await?.filter(is_gone) else {
            return Ok(false);
        };
        self.publish_native(account, room, &with_gone(conference, false))
            .await?;
        Ok(true)
    }

    async fn native(&self, account: &BareJid, room: &str) -> Result<Option<Element>, StanzaError> {
        let ids = [room.to_owned()];
        let items = self
            .storage
            .pubsub_items_by_id(account.as_str(), ns::BOOKMARKS, &ids);
        let item = items.await.map_err(|error| storage_error(&error))?.pop();
        Ok(item.and_then(|one| Element::parse_stored(&one.payload).ok()))
    }

    async fn publish_native(
        &self,
        account: &BareJid,
        room: &str,
        conference: &Element,
    ) -> Result<(), StanzaError> {
        let node = ns::BOOKMARKS;
        publish(&self.pep, account, node, room, conference, &NODE_OPTIONS).await
    }

    /// Lets `change` read and change an account's bookmarks, stores them in all formats, and notifies its clients.
    ///
    /// # Errors
    /// The database fails, or a limit is exceeded.
    pub async fn edit(
        &self,
        config: Arc<Config>,
        account: &BareJid,
        id: AccountId,
        change: &mut (dyn FnMut(&mut List) + Send),
    ) -> Result<(), StanzaError> {
        // `Stores` is written for a client's request, from which it takes the account and the configured limits. There is no
        // client here, so this stands for an empty request from the account to itself.
        let request = Request {
            stanza: Stanza::empty(Kind::Iq),
            payload: Element::new("pubsub", ns::PUBSUB),
            set: true,
            from: account.to_jid(),
            to: account.clone(),
            session: None,
            config,
            afterwards: DeferredWork::default(),
        };
        let _guard = self.lock_of(id).lock_owned().await;
        let mut stores = Stores::new(&*self.storage, &self.pep, &request, id);
        // `merge` reads all three stores, and adds any bookmark that only a legacy copy has to the others. A new account has none.
        let nodes = [ns::BOOKMARKS, ns::BOOKMARKS_OLD];
        let exist = self
            .storage
            .bookmarks_exist(id, ns::BOOKMARKS_OLD, account.as_str(), nodes);
        if exist.await.map_err(|error| storage_error(&error))? {
            stores.merge().await?;
        }
        let mut list = stores.list();
        change(&mut list);
        // `None` means that the list does not come from a legacy client, whose order and extra content would have to be kept.
        stores.write(&list, None).await
    }

    /// Changes a room's pin (XEP-0469) and its notifications (XEP-0492) in its bookmark. Returns false if it has none. Only the
    /// native node is written, because the legacy copies do not get a bookmark's extensions.
    pub(crate) async fn set_extensions(
        &self,
        account: &BareJid,
        id: AccountId,
        room: &str,
        is_pinned: Option<bool>,
        notify: Option<Notify>,
    ) -> Result<bool, StanzaError> {
        let _guard = self.lock_of(id).lock_owned().await;
        let Some(mut conference) = self.native(account, room).await? else {
            return Ok(false);
        };
        let known = conference.child("extensions", ns::BOOKMARKS).cloned();
        let mut extensions = known.unwrap_or_else(|| Element::new("extensions", ns::BOOKMARKS));
        if let Some(is_pinned) = is_pinned {
            extensions.retain_children(|child| !child.is("pinned", ns::PINNING));
            if is_pinned {
                extensions.push(Element::new("pinned", ns::PINNING));
            }
        }
        if let Some(notify) = notify {
            notify.write(&mut extensions);
        }
        conference.retain_children(|child| !child.is("extensions", ns::BOOKMARKS));
        conference.push(extensions);
        self.publish_native(account, room, &conference).await?;
        Ok(true)
    }

    /// XEP-0490 §4.2: publishes that a chat has been read up to the message with this `<stanza-id/>`. The node has the same
    /// options as that of the bookmarks.
    pub(crate) async fn set_displayed(
        &self,
        account: &BareJid,
        chat: &str,
        stanza_id: Element,
    ) -> Result<(), StanzaError> {
        let displayed = Element::new("displayed", ns::DISPLAYED).with_child(stanza_id);
        publish(
            &self.pep,
            account,
            ns::DISPLAYED,
            chat,
            &displayed,
            &NODE_OPTIONS,
        )
        .await
    }
}

//! XEP-0384 0.3 §4.2: sends OMEMO device lists among the local members of a private room, who need not be contacts.
//!
//! Apps read a non-contact's list only once, and would never encrypt for her later devices. Anybody can make a user a member of a
//! room, or subscribe her to it, so both users must have *accepted* the room, which their bookmarks show.

use std::collections::{BTreeMap, BTreeSet};

use eider_core::sessions::SessionHandle;
use eider_core::sessions::mailbox::Delivery;
use eider_pubsub::{Audience as _, Notice, Problem};
use eider_storage::{Error, MembershipFilter, PubsubItem, RoomFound, RoomRecord};
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::bookmarks::Bookmark;
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;

use super::audience::Accounts;
use super::{Pep, now, token};

/// The most rooms of one account that are considered.
const ROOMS_MAX: u32 = 200;
/// The most members of all these rooms together. Each takes several queries.
const MEMBERS_MAX: usize = 300;

/// Whether the room is members-only and shows real addresses, as encryption requires.
fn is_private(room: &RoomRecord) -> bool {
    let config = serde_json::from_slice::<serde_json::Value>(&room.settings.config);
    config.is_ok_and(|config| config["members_only"] == true && config["shows_jids"] == true)
}

fn is_autojoin(bookmark: &PubsubItem) -> bool {
    Element::parse_stored(&bookmark.payload).is_ok_and(|stored| Bookmark::parse(&stored).autojoin)
}

fn list_event(owner: &BareJid, item_id: &str, list: Element) -> Element {
    let item = Element::new("item", ns::PUBSUB_EVENT)
        .with_attr("id", item_id)
        .with_child(list);
    let items = Element::new("items", ns::PUBSUB_EVENT)
        .with_attr("node", ns::OMEMO_OLD_DEVICES)
        .with_child(item);
    Element::new("message", ns::CLIENT)
        .with_attr("from", owner.as_str())
        .with_attr("id", token())
        .with_attr("type", "headline")
        .with_child(Element::new("event", ns::PUBSUB_EVENT).with_child(items))
}

impl Pep {
    /// If the request `pubsub` has published the account's device list, notifies the members of its rooms.
    pub(super) fn announce_devices<'a>(
        &'a self,
        account: &'a BareJid,
        pubsub: &'a Element,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let publication = pubsub.child("publish", ns::PUBSUB);
            if publication.and_then(|publish| publish.attr("node")) != Some(ns::OMEMO_OLD_DEVICES) {
                return;
            }
            if let Err(error) = self.notify_members(account).await {
                tracing::warn!(%account, %error, "cannot send an OMEMO device list to the members of rooms; they get it at their next login");
            }
        })
    }

    async fn notify_members(&self, account: &BareJid) -> Result<(), Error> {
        let accounts = self.accounts();
        let mut to = Vec::new();
        for member in self.fellow_members(account).await? {
            let resources = accounts.resources(&member, ns::OMEMO_OLD_DEVICES).await;
            let mut interested: Vec<Jid> = resources
                .into_iter()
                .filter_map(|(resource, wants)| wants.then_some(resource))
                .collect();
            if !interested.is_empty() && self.needs_list(&member, account).await? {
                to.append(&mut interested);
            }
        }
        if to.is_empty() {
            return Ok(());
        }

        if let Some((item_id, list)) = self.device_list(account).await? {
            let message = list_event(account, &item_id, list);
            self.send(vec![Notice { to, message }]).await;
        }
        Ok(())
    }

    /// Sends a session the device lists of its rooms' members, if `nodes` asks for such lists. They may have changed while it was
    /// offline.
    pub(super) async fn send_members_devices(
        &self,
        to: &SessionHandle,
        nodes: &[String],
    ) -> Result<(), Error> {
        if to.account.is_none() || !nodes.iter().any(|node| node == ns::OMEMO_OLD_DEVICES) {
            return Ok(());
        }
        for member in self.fellow_members(&to.bare).await? {
            if !self.needs_list(&to.bare, &member).await? || self.blocks(&to.bare, &member).await? {
                continue;
            }
            // The list is read last, so that it is not older than a notification that has arrived meanwhile.
            to.mailbox.half_empty().await;
            let Some((item_id, list)) = self.device_list(&member).await? else {
                continue;
            };
            let event = Stanza::from_element(&list_event(&member, &item_id, list))
                .rewrite()
                .to(to.full.clone())
                .build();
            to.mailbox.push_when_room(Delivery::copy(event)).await;
        }
        Ok(())
    }

    /// Whether `viewer` may read the list of `owner`, and does not already get it as a contact.
    async fn needs_list(&self, viewer: &BareJid, owner: &BareJid) -> Result<bool, Error> {
        let accounts = self.accounts();
        let contact = accounts.contact(owner, viewer).await?;
        if contact.sees_presence || contact.blocked {
            return Ok(false);
        }
        let from = viewer.to_jid();
        let call = self.call(owner, &from, false);
        let is_shown = self.engine().shows(&call, ns::OMEMO_OLD_DEVICES).await;
        is_shown.map_err(Problem::into_storage)
    }

    /// The local accounts that share a private room with this one, which both have accepted.
    async fn fellow_members(&self, account: &BareJid) -> Result<Vec<BareJid>, Error> {
        let storage = self.parts.cache.storage();
        let memberships = storage
            .room_memberships(account.as_str(), MembershipFilter::All, "", ROOMS_MAX)
            .await?;
        let private: Vec<String> = memberships
            .into_iter()
            .filter(|membership| is_private(&membership.room))
            .map(|membership| membership.jid)
            .collect();

        let mut shared_rooms = BTreeMap::<BareJid, Vec<String>>::new();
        for room in self.accepted_rooms(account, &private).await? {
            for member in self.local_members(&room).await? {
                let fits = shared_rooms.len() < MEMBERS_MAX || shared_rooms.contains_key(&member);
                if fits && member.as_str() != account.as_str() {
                    shared_rooms.entry(member).or_default().push(room.clone());
                }
            }
        }

        let mut members = Vec::new();
        for (member, rooms) in shared_rooms {
            if !self.accepted_rooms(&member, &rooms).await?.is_empty() {
                members.push(member);
            }
        }
        Ok(members)
    }

    /// Those of `rooms` that the account's clients join by themselves.
    async fn accepted_rooms(
        &self,
        account: &BareJid,
        rooms: &[String],
    ) -> Result<BTreeSet<String>, Error> {
        if rooms.is_empty() {
            return Ok(BTreeSet::new());
        }
        let storage = self.parts.cache.storage();
        let bookmarks = storage
            .pubsub_items_by_id(account.as_str(), ns::BOOKMARKS, rooms)
            .await?;
        let accepted = bookmarks.into_iter().filter(is_autojoin);
        Ok(accepted.map(|bookmark| bookmark.id).collect())
    }

    async fn local_members(&self, room: &str) -> Result<Vec<BareJid>, Error> {
        let Some((name, service)) = room.split_once('@') else {
            return Ok(Vec::new());
        };
        let storage = self.parts.cache.storage();
        let found = storage.room_find(service, name, now()).await?;
        let Some(RoomFound::Room(_, affiliations, _)) = found else {
            return Ok(Vec::new());
        };

        let config = self.parts.config.borrow();
        let members = affiliations
            .iter()
            .filter(|row| row.takes_part())
            .filter_map(|row| BareJid::parse(&row.jid).ok())
            .filter(|jid| jid.localpart().is_some() && config.host(jid.domain()).is_some())
            .collect();
        Ok(members)
    }

    fn accounts(&self) -> Accounts {
        Accounts {
            cache: self.parts.cache.clone(),
            rosters: self.parts.rosters.clone(),
            sessions: self.parts.sessions.clone(),
            remote_domains: self.parts.remote_domains.clone(),
        }
    }
}

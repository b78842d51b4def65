//! XEP-0384 0.3 §4.2: sends OMEMO device lists among the local members of a private room, who need not be contacts.
//!
//! Apps read a non-contact's list only once, and would never encrypt for her later devices. Anybody can make a user a member of a
//! room, or subscribe her to it, so both users must have *accepted* the room, which their bookmarks show. An operator who adds a
//! user accepts for her.

use std::collections::{BTreeMap, BTreeSet};

use eider_core::added_by::AddedBy;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::mailbox::Delivery;
use eider_pubsub::{Audience as _, Notice, Problem};
use eider_storage::{Error, MembershipFilter, PubsubItem, RoomFound, RoomRecord};
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::bookmarks::Bookmark;
use eider_xmpp::stanza::Stanza;
use futures_util::future::{BoxFuture, join_all};

use super::audience::Accounts;
use super::{Pep, now, token};

/// The most rooms of one account that are considered.
const ROOMS_MAX: u32 = 200;
/// The most members of all these rooms together. Each takes several queries. A room that has more by itself is ignored.
const MEMBERS_MAX: usize = 300;

/// The rooms that an account has accepted, and of which another user is a member too.
#[derive(Default)]
struct SharedRooms {
    rooms: Vec<String>,
    /// Whether an operator has added the other user to one of them.
    is_added_by_operator: bool,
}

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

/// The room of a `<publish/>` of a bookmark with `autojoin`.
fn accepted_room(publish: &Element) -> Option<&str> {
    let item = publish.child("item", ns::PUBSUB)?;
    let conference = item.child("conference", ns::BOOKMARKS)?;
    if Bookmark::parse(conference).autojoin {
        item.attr("id")
    } else {
        None
    }
}

impl Pep {
    /// If the request `pubsub` has published the account's device list, notifies the members of its rooms. If it has accepted a
    /// room, notifies the members of that one, who may have read the list while the account was only invited.
    pub(super) fn announce_devices<'a>(
        &'a self,
        account: &'a BareJid,
        pubsub: &'a Element,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Some(publish) = pubsub.child("publish", ns::PUBSUB) else {
                return;
            };
            let result = match (publish.attr("node"), accepted_room(publish)) {
                (Some(ns::OMEMO_OLD_DEVICES), _) => self.notify_all_rooms(account).await,
                (Some(ns::BOOKMARKS), Some(room)) => self.notify_room(account, room).await,
                _ => return,
            };
            if let Err(error) = result {
                tracing::warn!(%account, %error, "cannot send an OMEMO device list to the members of rooms; they get it at their next login");
            }
        })
    }

    async fn notify_all_rooms(&self, account: &BareJid) -> Result<(), Error> {
        let rooms = self.accepted_rooms(account).await?;
        self.notify_members(account, &rooms).await
    }

    async fn notify_room(&self, account: &BareJid, room: &str) -> Result<(), Error> {
        if self.device_list(account).await?.is_none() {
            return Ok(());
        }
        let rooms = self.bookmarked_rooms(account, &[room.to_owned()]).await?;
        self.notify_members(account, &rooms).await
    }

    async fn notify_members(
        &self,
        account: &BareJid,
        rooms: &BTreeSet<String>,
    ) -> Result<(), Error> {
        let accounts = self.accounts();
        let members = self.fellow_members(account, rooms).await?;

        // Other cluster members are asked all at once, and a user who is offline costs no query.
        let mut requests = Vec::new();
        for member in members.keys() {
            requests.push(accounts.resources(member, ns::OMEMO_OLD_DEVICES));
        }
        let answers = join_all(requests).await;

        let mut to = Vec::new();
        for ((member, shared), resources) in members.iter().zip(answers) {
            let mut interested: Vec<Jid> = resources
                .into_iter()
                .filter_map(|(resource, wants)| wants.then_some(resource))
                .collect();
            if !interested.is_empty()
                && self.has_accepted_any(member, shared).await?
                && self.needs_list(member, account).await?
            {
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
        let rooms = self.accepted_rooms(&to.bare).await?;
        for (member, shared) in self.fellow_members(&to.bare, &rooms).await? {
            if !self.has_accepted_any(&member, &shared).await?
                || !self.needs_list(&to.bare, &member).await?
                || self.blocks(&to.bare, &member).await?
            {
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

    /// The private rooms that the account has accepted.
    async fn accepted_rooms(&self, account: &BareJid) -> Result<BTreeSet<String>, Error> {
        let storage = self.parts.cache.storage();
        let memberships = storage
            .room_memberships(account.as_str(), MembershipFilter::All, "", ROOMS_MAX)
            .await?;

        let mut accepted = BTreeSet::new();
        let mut others = Vec::new();
        for membership in memberships {
            if !is_private(&membership.room) {
                continue;
            }
            if AddedBy::of(&membership.entry) == Some(AddedBy::Operator) {
                accepted.insert(membership.jid);
            } else {
                others.push(membership.jid);
            }
        }
        accepted.extend(self.bookmarked_rooms(account, &others).await?);
        Ok(accepted)
    }

    /// The other local members of `rooms`, which the account has accepted, each with the rooms that they share. The caller
    /// checks that the other member has accepted one too.
    async fn fellow_members(
        &self,
        account: &BareJid,
        rooms: &BTreeSet<String>,
    ) -> Result<BTreeMap<BareJid, SharedRooms>, Error> {
        let mut shared_rooms = BTreeMap::<BareJid, SharedRooms>::new();
        for room in rooms {
            let members = self.local_members(room).await?;
            if members.len() > MEMBERS_MAX || !members.contains_key(account) {
                continue;
            }
            for (member, added_by) in members {
                let fits = shared_rooms.len() < MEMBERS_MAX || shared_rooms.contains_key(&member);
                if fits && member.as_str() != account.as_str() {
                    let shared = shared_rooms.entry(member).or_default();
                    shared.rooms.push(room.clone());
                    shared.is_added_by_operator |= added_by == Some(AddedBy::Operator);
                }
            }
        }
        Ok(shared_rooms)
    }

    async fn has_accepted_any(
        &self,
        account: &BareJid,
        shared: &SharedRooms,
    ) -> Result<bool, Error> {
        if shared.is_added_by_operator {
            return Ok(true);
        }
        let bookmarked = self.bookmarked_rooms(account, &shared.rooms).await?;
        Ok(!bookmarked.is_empty())
    }

    /// Those of `rooms` that the account's clients join by themselves.
    async fn bookmarked_rooms(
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

    /// There are none if the room is not private.
    async fn local_members(&self, room: &str) -> Result<BTreeMap<BareJid, Option<AddedBy>>, Error> {
        let Some((name, service)) = room.split_once('@') else {
            return Ok(BTreeMap::new());
        };
        let storage = self.parts.cache.storage();
        let found = storage.room_find(service, name, now()).await?;
        let Some(RoomFound::Room(record, affiliations, _)) = found else {
            return Ok(BTreeMap::new());
        };
        if !is_private(&record) {
            return Ok(BTreeMap::new());
        }

        let config = self.parts.config.borrow();
        let members = affiliations
            .iter()
            .filter(|row| row.takes_part())
            .filter_map(|row| Some((BareJid::parse(&row.jid).ok()?, AddedBy::of(row))))
            .filter(|(jid, _)| jid.localpart().is_some() && config.host(jid.domain()).is_some())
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

//! XEP-0384 0.3 §4.2: sends OMEMO device lists among the local members of a private room, who need not be contacts.
//!
//! Apps read a non-contact's list only once, and would never encrypt for her later devices. Anybody can make a user a member of a
//! room, or subscribe her to it, so both users must have *accepted* the room, which their bookmarks show. An operator who adds a
//! user accepts for her.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use eider_core::added_by::AddedBy;
use eider_core::sessions::SessionHandle;
use eider_pubsub::{Audience as _, Notice, Problem};
use eider_storage::{AccountId, Error, LastItem, MembershipFilter, RoomRecord};
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::bookmarks::Bookmark;
use futures_util::future::{BoxFuture, join_all};

use super::audience::Accounts;
use super::last_items::Relation;
use super::{Pep, token};

/// The most rooms of one account that are considered.
const ROOMS_MAX: u32 = 200;
/// The most members of all these rooms together. A room that has more by itself is ignored.
const MEMBERS_MAX: u32 = 300;

/// The ids of private rooms, by their addresses.
type PrivateRooms = BTreeMap<String, AccountId>;
/// The members of one room, each with the origin of her membership.
type Members = BTreeMap<BareJid, Option<AddedBy>>;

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

fn is_autojoin(bookmark: &[u8]) -> bool {
    Element::parse_stored(bookmark).is_ok_and(|stored| Bookmark::parse(&stored).autojoin)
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
        let bookmarked = self.bookmarked_rooms(account, &[room.to_owned()]).await?;
        let Some((name, service)) = bookmarked.first().and_then(|room| room.split_once('@')) else {
            return Ok(());
        };

        let record = self
            .parts
            .cache
            .storage()
            .room_record(service, name)
            .await?;
        let rooms = PrivateRooms::from_iter(
            record
                .filter(is_private)
                .map(|record| (room.to_owned(), record.id)),
        );
        self.notify_members(account, &rooms).await
    }

    async fn notify_members(&self, account: &BareJid, rooms: &PrivateRooms) -> Result<(), Error> {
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
                && self.needs_list(member, account, None).await?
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
        let members = self.fellow_members(&to.bare, &rooms).await?;
        let members = self.those_who_accepted(members, &rooms).await?;
        let nodes = [ns::OMEMO_OLD_DEVICES.to_owned()];
        self.last_items(members, to, &nodes, Relation::FellowMember)
            .await
    }

    /// The notification with the device list that was `found` for `owner`, if `viewer` needs it.
    pub(super) async fn members_list_event(
        &self,
        viewer: &BareJid,
        owner: &BareJid,
        found: &LastItem,
    ) -> Result<Option<Element>, Error> {
        if !self.needs_list(viewer, owner, Some(found)).await? {
            return Ok(None);
        }
        let list = match &found.item {
            Some(item) => Element::parse_stored(&item.payload)
                .ok()
                .map(|list| (item.id.clone(), list)),
            None => self.device_list(owner).await?,
        };
        Ok(list.map(|(item_id, list)| list_event(owner, &item_id, list)))
    }

    /// Whether `viewer` may read the list of `owner`, and does not already get it as a contact. `found` is its node, if that has
    /// been read.
    async fn needs_list(
        &self,
        viewer: &BareJid,
        owner: &BareJid,
        found: Option<&LastItem>,
    ) -> Result<bool, Error> {
        let accounts = self.accounts();
        let contact = accounts.contact(owner, viewer).await?;
        if contact.sees_presence || contact.blocked {
            return Ok(false);
        }
        let from = viewer.to_jid();
        let call = self.call(owner, &from, false);
        let is_shown = match found {
            Some(found) => self.engine().shows_found(&call, found).await,
            None => self.engine().shows(&call, ns::OMEMO_OLD_DEVICES).await,
        };
        is_shown.map_err(Problem::into_storage)
    }

    /// The private rooms that the account has accepted.
    async fn accepted_rooms(&self, account: &BareJid) -> Result<PrivateRooms, Error> {
        let storage = self.parts.cache.storage();
        let memberships = storage
            .room_memberships(account.as_str(), MembershipFilter::All, "", ROOMS_MAX)
            .await?;

        let mut accepted = PrivateRooms::new();
        let mut others = PrivateRooms::new();
        for membership in memberships {
            if !is_private(&membership.room) {
                continue;
            }
            if AddedBy::of(&membership.entry) == Some(AddedBy::Operator) {
                accepted.insert(membership.jid, membership.room.id);
            } else {
                others.insert(membership.jid, membership.room.id);
            }
        }

        let addresses = Vec::from_iter(others.keys().cloned());
        let bookmarked = self.bookmarked_rooms(account, &addresses).await?;
        accepted.extend(
            bookmarked
                .iter()
                .filter_map(|room| others.remove_entry(room)),
        );
        Ok(accepted)
    }

    /// The other local members of `rooms`, which the account has accepted, each with the rooms that they share. The caller
    /// checks that the other member has accepted one too.
    async fn fellow_members(
        &self,
        account: &BareJid,
        rooms: &PrivateRooms,
    ) -> Result<BTreeMap<BareJid, SharedRooms>, Error> {
        let mut shared_rooms = BTreeMap::<BareJid, SharedRooms>::new();
        let mut by_room = self.local_members(rooms).await?;
        for (room, id) in rooms {
            let members = by_room.remove(&id.0).unwrap_or_default();
            if !members.contains_key(account) {
                continue;
            }
            for (member, added_by) in members {
                let fits =
                    shared_rooms.len() < MEMBERS_MAX as usize || shared_rooms.contains_key(&member);
                if fits && member.as_str() != account.as_str() {
                    let shared = shared_rooms.entry(member).or_default();
                    shared.rooms.push(room.clone());
                    shared.is_added_by_operator |= added_by == Some(AddedBy::Operator);
                }
            }
        }
        Ok(shared_rooms)
    }

    /// Those `members` who have accepted one of the `rooms` that they share. One bookmark of each usually decides that.
    async fn those_who_accepted(
        &self,
        members: BTreeMap<BareJid, SharedRooms>,
        rooms: &PrivateRooms,
    ) -> Result<Vec<BareJid>, Error> {
        let invited = members
            .iter()
            .filter(|(_, shared)| !shared.is_added_by_operator);
        let invited = Vec::from_iter(invited.map(|(member, _)| member.to_string()));
        let mut bookmarks = HashMap::new();
        if !invited.is_empty() {
            let addresses = Vec::from_iter(rooms.keys().cloned());
            let storage = self.parts.cache.storage();
            for first in storage
                .pubsub_first_items_among(&invited, ns::BOOKMARKS, &addresses)
                .await?
            {
                bookmarks.insert(first.service, (first.id, first.payload));
            }
        }

        let mut accepted = Vec::new();
        for (member, shared) in members {
            let has_accepted = match bookmarks.get(member.as_str()) {
                None => shared.is_added_by_operator,
                Some((room, Some(bookmark)))
                    if shared.rooms.contains(room) && is_autojoin(bookmark) =>
                {
                    true
                }
                Some(_) => self.has_accepted_any(&member, &shared).await?,
            };
            if has_accepted {
                accepted.push(member);
            }
        }
        Ok(accepted)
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
        let accepted = bookmarks
            .into_iter()
            .filter(|bookmark| is_autojoin(&bookmark.payload));
        Ok(accepted.map(|bookmark| bookmark.id).collect())
    }

    /// The local members of each room that has at most [`MEMBERS_MAX`], by the room's id.
    async fn local_members(&self, rooms: &PrivateRooms) -> Result<HashMap<i64, Members>, Error> {
        let mut by_room = HashMap::<i64, Members>::new();
        if rooms.is_empty() {
            return Ok(by_room);
        }

        let ids = Vec::from_iter(rooms.values().copied());
        let config = self.parts.config.borrow().clone();
        let hosts = Vec::from_iter(config.hosts.iter().map(|host| host.name.clone()));
        let storage = self.parts.cache.storage();
        for (room, row) in storage
            .room_members_if_few(&ids, &hosts, MEMBERS_MAX)
            .await?
        {
            if let Ok(member) = BareJid::parse(&row.jid) {
                by_room
                    .entry(room.0)
                    .or_default()
                    .insert(member, AddedBy::of(&row));
            }
        }
        Ok(by_room)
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

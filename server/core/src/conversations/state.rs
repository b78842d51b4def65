//! The state of a user's conversations: which she has left, muted, archived, pinned, deleted or marked unread. The list,
//! the badge, push notifications and archive queries all ask here.
//!
//! The choices are three lists in the account's private XML (XEP-0049), so they are backed up, exported and erased with it.
//! A choice that ends with the next message names the end of the archive at that time, so a message needs no write to end it.
//! Bookmarks add the settings of XEP-0492 and XEP-0469.

use std::collections::{BTreeMap, HashMap};

use eider_storage::{AccountId, Error, PubsubItem, Storage, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::bookmarks::is_gone;
use eider_xmpp::payload::push::{Notify, RoomSetting};
use eider_xmpp::{boolean, datetime, ns};
use futures_util::future::BoxFuture;

use crate::push::room_list;

/// The names of the lists in private XML.
const LEFT: &str = "left";
const MUTED: &str = "mute";
const FLAGS: &str = "conversations";
/// The most bookmarks whose settings are read.
const BOOKMARKS_MAX: u32 = 2_000;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Mute {
    #[default]
    Off,
    Until(Timestamp),
    Always,
}

impl Mute {
    /// A mute that starts now, and lasts some seconds or has no end.
    pub fn for_seconds(seconds: Option<u32>) -> Mute {
        let now = eider_base::clock::timestamp();
        match seconds {
            None => Mute::Always,
            Some(0) => Mute::Off,
            Some(seconds) => Mute::Until(Timestamp(now.0 + i64::from(seconds) * 1_000_000)),
        }
    }

    /// The time at which it ends, if there is one.
    pub fn end(self) -> Option<Timestamp> {
        match self {
            Mute::Until(end) => Some(end),
            Mute::Off | Mute::Always => None,
        }
    }
}

/// The state of one conversation, as it is now.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct State {
    pub mute: Mute,
    /// Whether a room notifies only of mentions, if the user has chosen. By default, only a public one does.
    pub is_mentions_only: Option<bool>,
    pub has_left: bool,
    pub is_pinned: bool,
    pub is_archived: bool,
    pub is_deleted: bool,
    pub is_marked_unread: bool,
}

impl State {
    /// Whether the conversation's messages count towards the list's total, which is the badge.
    pub fn is_counted(&self) -> bool {
        self.mute == Mute::Off && !self.has_left
    }
}

/// The stored choices for one conversation. Each id is the stanza-id of the last row in its archive when the choice was made.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Flags {
    pub deleted: Option<String>,
    pub archived: Option<String>,
    pub unread: Option<String>,
    pub is_pinned: bool,
    pub is_mentions_only: Option<bool>,
}

/// The choices of one account, by bare JID. `limits.private_bytes` limits their number.
#[derive(Debug, Clone)]
pub struct States {
    muted: BTreeMap<String, Mute>,
    /// When each mute began. Those that version 0.6 has written lack this.
    muted_since: BTreeMap<String, Timestamp>,
    /// The rooms that the user has left and not joined since, newest first.
    pub(super) left: Vec<String>,
    pub(super) flags: BTreeMap<String, Flags>,
}

/// The choices of an account that has made none.
pub(crate) static NO_STATES: States = States {
    muted: BTreeMap::new(),
    muted_since: BTreeMap::new(),
    left: Vec::new(),
    flags: BTreeMap::new(),
};

/// The entries of a stored list, with their addresses.
fn entries(list: &Element) -> impl Iterator<Item = (String, &Element)> {
    list.children()
        .filter_map(|entry| Some((entry.attr("jid")?.to_owned(), entry)))
}

impl States {
    /// The namespace of the private XML that has the marks.
    pub const NAMESPACE: &str = ns::EIDER_CONVERSATIONS;

    /// Reads an account's choices from the database. The account cache has a copy.
    ///
    /// # Errors
    /// Fails if a query fails.
    pub fn read(storage: &dyn Storage, id: AccountId) -> BoxFuture<'_, Result<States, Error>> {
        Box::pin(async move {
            let states = States::read_many(storage, &[id]).await?.remove(&id);
            Ok(states.unwrap_or_else(|| NO_STATES.clone()))
        })
    }

    /// Reads the choices of several accounts with one statement. Those that have made none may be missing.
    pub(crate) async fn read_many(
        storage: &dyn Storage,
        accounts: &[AccountId],
    ) -> Result<HashMap<AccountId, States>, Error> {
        let mut all = HashMap::new();
        if accounts.is_empty() {
            return Ok(all);
        }

        let namespaces = [room_list::NS, ns::EIDER_CONVERSATIONS].map(str::to_owned);
        for (id, xml) in storage.batch_private_xml(accounts, &namespaces).await? {
            if let Ok(list) = Element::parse_stored(xml) {
                all.entry(id)
                    .or_insert_with(|| NO_STATES.clone())
                    .add(&list);
            }
        }
        Ok(all)
    }

    /// Takes in an element of the private XML, if it is one of the three lists.
    fn add(&mut self, list: &Element) {
        if list.is(LEFT, room_list::NS) {
            self.left = room_list::parse(Some(list));
        } else if list.is(MUTED, room_list::NS) {
            for (jid, entry) in entries(list) {
                let time = |name: &str| datetime::parse(entry.attr(name)?).ok().map(Timestamp);
                if let Some(since) = time("since") {
                    self.muted_since.insert(jid.clone(), since);
                }
                let mute = time("until").map_or(Mute::Always, Mute::Until);
                self.muted.insert(jid, mute);
            }
        } else if list.is(FLAGS, ns::EIDER_CONVERSATIONS) {
            for (jid, entry) in entries(list) {
                let id = |name| entry.attr(name).map(str::to_owned);
                let flags = Flags {
                    deleted: id("deleted"),
                    archived: id("archived"),
                    unread: id("unread"),
                    is_pinned: entry.attr("pinned").is_some(),
                    is_mentions_only: entry.attr("mentions-only").and_then(boolean::parse),
                };
                self.flags.insert(jid, flags);
            }
        }
    }

    /// The stored form of the lists.
    pub(super) fn lists(&self, now: Timestamp) -> [Element; 3] {
        let mut flags = Element::new(FLAGS, ns::EIDER_CONVERSATIONS);
        for (jid, chat_flags) in &self.flags {
            if *chat_flags != Flags::default() {
                let mentions_only = chat_flags.is_mentions_only.map(|flag| flag.to_string());
                let entry = Element::new("chat", ns::EIDER_CONVERSATIONS)
                    .with_attr("jid", jid.as_str())
                    .with_attr_opt("mentions-only", mentions_only)
                    .with_attr_opt("deleted", chat_flags.deleted.as_deref())
                    .with_attr_opt("archived", chat_flags.archived.as_deref())
                    .with_attr_opt("unread", chat_flags.unread.as_deref())
                    .with_attr_opt("pinned", chat_flags.is_pinned.then_some("true"));
                flags.push(entry);
            }
        }
        [
            room_list::build(LEFT, &self.left),
            self.build_muted_list(now, &self.muted_since),
            flags,
        ]
    }

    /// The list of muted chats, without those whose time is over.
    pub fn muted_list(&self, now: Timestamp) -> Element {
        self.build_muted_list(now, &BTreeMap::new())
    }

    fn build_muted_list(&self, now: Timestamp, starts: &BTreeMap<String, Timestamp>) -> Element {
        let current = self.muted.iter().filter(|(jid, _)| self.is_muted(jid, now));
        Element::new(MUTED, room_list::NS).with_children(current.map(|(jid, mute)| {
            let end = mute.end().map(|end| datetime::format_millis(end.0));
            let start = starts.get(jid).map(|at| datetime::format_millis(at.0));
            Element::new("chat", room_list::NS)
                .with_attr("jid", jid.as_str())
                .with_attr_opt("until", end)
                .with_attr_opt("since", start)
        }))
    }

    /// Starts, changes or ends a mute. One that is extended keeps its start.
    pub(super) fn set_mute(&mut self, chat: &str, mute: Mute, now: Timestamp) {
        if !self.is_muted(chat, now) {
            self.muted_since.insert(chat.to_owned(), now);
        }
        self.muted.insert(chat.to_owned(), mute);
    }

    /// When the chat's current mute began, if it has one and that is known.
    pub fn muted_since(&self, chat: &str, now: Timestamp) -> Option<Timestamp> {
        let since = *self.muted_since.get(chat)?;
        self.is_muted(chat, now).then_some(since)
    }

    fn mute(&self, chat: &str, now: Timestamp) -> Mute {
        match self.muted.get(chat) {
            Some(Mute::Until(end)) if *end <= now => Mute::Off,
            mute => mute.copied().unwrap_or_default(),
        }
    }

    /// Whether the user has muted a chat or a room. A bookmark's setting is not considered, because a device can override it.
    pub fn is_muted(&self, chat: &str, now: Timestamp) -> bool {
        self.mute(chat, now) != Mute::Off
    }

    /// Whether the user wants only a room's mentions, or all its messages. The room's bookmark comes first.
    pub fn is_mentions_only(&self, room: &str) -> Option<bool> {
        self.flags.get(room)?.is_mentions_only
    }

    /// Whether the user has left a room and not joined it since.
    pub fn awaits_join(&self, room: &str) -> bool {
        self.left.iter().any(|left| left == room)
    }

    /// Whether a room without a subscription counts as left. A bookmark that joins automatically shows that the user will be back.
    pub fn has_left(&self, room: &str, bookmark: Option<&Bookmarked>) -> bool {
        self.awaits_join(room) && bookmark.is_none_or(|bookmark| !bookmark.autojoin)
    }

    /// Whether reading this chat has to remove a mark.
    pub fn has_unread_mark(&self, chat: &str) -> bool {
        self.flags.get(chat).is_some_and(|one| one.unread.is_some())
    }

    /// The deleted conversations, or `only` that one, each with the stanza-id up to which it is deleted.
    pub fn deletion_marks(&self, only: Option<&str>) -> Vec<(&str, &str)> {
        let marks = self
            .flags_of(only)
            .into_iter()
            .filter_map(|(chat, flags)| Some((chat.as_str(), flags.deleted.as_deref()?)));
        marks.collect()
    }

    /// The stanza-ids of the marks "archived" and "unread", of one conversation or of all.
    pub(super) fn list_marks(&self, only: Option<&str>) -> Vec<&str> {
        let chats = self.flags_of(only).into_iter();
        let marks = chats.flat_map(|(_, flags)| [&flags.archived, &flags.unread]);
        marks.filter_map(Option::as_deref).collect()
    }

    fn flags_of(&self, only: Option<&str>) -> Vec<(&String, &Flags)> {
        match only {
            Some(chat) => Vec::from_iter(self.flags.get_key_value(chat)),
            None => Vec::from_iter(&self.flags),
        }
    }

    /// The parts of a conversation's state that a new message does not change.
    pub fn persistent_parts(
        &self,
        chat: &str,
        bookmark: Option<&Bookmarked>,
        is_subscribed: bool,
        now: Timestamp,
    ) -> State {
        let notify = bookmark.and_then(|bookmark| bookmark.setting.notify);
        State {
            is_mentions_only: match notify {
                Some(Notify::OnMention) => Some(true),
                Some(Notify::Always) => Some(false),
                Some(Notify::Never) | None => self.is_mentions_only(chat),
            },
            mute: if notify == Some(Notify::Never) {
                Mute::Always
            } else {
                self.mute(chat, now)
            },
            has_left: !is_subscribed && self.has_left(chat, bookmark),
            is_pinned: bookmark.is_some_and(|bookmark| bookmark.is_pinned)
                || self.flags.get(chat).is_some_and(|flags| flags.is_pinned),
            ..State::default()
        }
    }

    /// Adds the marks "archived" and "unread". `covers_latest` tells whether an id is not older than the latest message.
    pub(super) fn complete(
        &self,
        chat: &str,
        state: &mut State,
        covers_latest: impl Fn(&str) -> bool,
    ) {
        if let Some(flags) = self.flags.get(chat) {
            state.is_archived = flags.archived.as_deref().is_some_and(&covers_latest);
            state.is_marked_unread = flags.unread.as_deref().is_some_and(&covers_latest);
        }
    }
}

/// An account's bookmarks, by room.
pub(crate) type Bookmarks = HashMap<BareJid, Bookmarked>;

/// The parts of a bookmark that affect a conversation.
#[derive(Debug)]
pub struct Bookmarked {
    /// The nickname and the XEP-0492 setting.
    pub setting: RoomSetting,
    /// When it was last published, so its setting has applied at least since then.
    pub published_at: Timestamp,
    autojoin: bool,
    is_pinned: bool,
}

impl Bookmarked {
    /// Reads an account's bookmarks, by room.
    ///
    /// # Errors
    /// Fails if the query fails.
    pub async fn read_all(
        storage: &dyn Storage,
        account: &BareJid,
    ) -> Result<HashMap<BareJid, Bookmarked>, Error> {
        let items = storage.pubsub_items(account.as_str(), ns::BOOKMARKS, BOOKMARKS_MAX);
        Ok(items.await?.iter().filter_map(Bookmarked::parse).collect())
    }

    /// Reads an account's bookmarks for these rooms.
    pub(super) async fn read_some(
        storage: &dyn Storage,
        account: &BareJid,
        rooms: &[String],
    ) -> Result<Bookmarks, Error> {
        let items = storage.pubsub_items_by_id(account.as_str(), ns::BOOKMARKS, rooms);
        Ok(items.await?.iter().filter_map(Bookmarked::parse).collect())
    }

    /// Reads the bookmarks of several accounts with one statement, by bare JID.
    pub(crate) async fn read_many(
        storage: &dyn Storage,
        accounts: &[String],
    ) -> Result<HashMap<String, Bookmarks>, Error> {
        let mut all = HashMap::<String, Bookmarks>::new();
        let items = storage.batch_pubsub_items(accounts, ns::BOOKMARKS, BOOKMARKS_MAX);
        for (account, item) in items.await? {
            all.entry(account)
                .or_default()
                .extend(Bookmarked::parse(&item));
        }
        Ok(all)
    }

    fn parse(item: &PubsubItem) -> Option<(BareJid, Bookmarked)> {
        let conference = Element::parse_stored(&item.payload).ok()?;
        // The user has not accepted a stranger's room at the address of a destroyed one.
        if is_gone(&conference) {
            return None;
        }

        let extensions = conference.child("extensions", ns::BOOKMARKS);
        let bookmarked = Bookmarked {
            setting: RoomSetting {
                notify: extensions.and_then(Notify::for_phones),
                nick: conference.child_text("nick", ns::BOOKMARKS),
            },
            published_at: item.at,
            autojoin: boolean::is_true(conference.attr("autojoin")),
            is_pinned: extensions.is_some_and(|all| all.has("pinned", ns::PINNING)),
        };
        Some((BareJid::parse(&item.id).ok()?, bookmarked))
    }
}

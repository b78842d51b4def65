//! An account's conversations: its chats and rooms, with their latest message, their unread count and the user's state in each.
//!
//! The list is computed from the archives on request, so storing a message costs nothing extra. A stored [`Cache`] limits that
//! work to the rows that are new since an earlier request. `state.rs` has the user's choices, which are applied to the result.
//!
//! Each account and each room has an archive, whose `owner` is an `AccountId` in both cases. A `Position` is the number of a row
//! in one archive, and a `Window` selects the newest rows between two positions, which are excluded.
//!
//! The cache has a *summary* of each conversation: the positions of its latest and its unread messages. For each archive it also
//! records, as `covered`, the newest position (`last`) that these summaries include. All chats share the account's archive, and
//! each room has its own. An `Update` reads the rows beyond those positions, and `Entries` then combines each summary with the
//! user's state.
//!
//! Three things keep that cheap at a large size: a request for some entries computes only those, a `Snapshot` spares a long list
//! the rows that have not changed, and the lists of a large group's members are computed in batches.

mod batch;
mod cache;
mod calls;
mod change;
mod deleted;
mod entry;
mod group;
mod imported;
mod notices;
mod recent_rooms;
mod scan;
mod shared_rooms;
mod snapshot;
mod state;
mod update;

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use eider_config::Config;
use eider_storage::{AccountId, ArchivedRow, Error, Position, RoomMembership, Storage, Window};
use eider_xmpp::jid::BareJid;
use futures_util::future::BoxFuture;

pub(crate) use self::batch::BATCH_MAX;
pub use self::calls::CallOutcome;
pub use self::change::{Change, StateWriter, Target};
pub use self::deleted::Deletions;
use self::entry::Entries;
pub use self::entry::{Conversation, Place, index_after, total};
pub use self::group::{
    Group, history_change, report_cleared_archive, report_room, report_room_locally,
};
use self::imported::ImportedMarks;
pub use self::notices::Reaction;
pub use self::recent_rooms::recent_subscriptions;
pub use self::scan::{is_message, is_reply};
use self::snapshot::Snapshot;
pub(crate) use self::snapshot::Snapshots;
pub use self::state::{Bookmarked, Mute, State, States};
pub(crate) use self::state::{Bookmarks, NO_STATES};
use self::update::{Room, Selection, Update};
use crate::account::cache::{AccountCache, CachedAccount};
use crate::messages::stanza_ids::StanzaIds;
use crate::roster::Rosters;
use crate::spec::Component;

/// The highest unread count of a conversation.
pub(crate) const UNREAD_MAX: usize = 100;
/// The most rooms in a list.
const ROOMS_MAX: u32 = 5_000;
/// The most windows (ranges of archive rows) that one storage call reads.
const WINDOWS_MAX: usize = 128;
/// The size above which a page of latest messages ends early.
const PAGE_BYTES: usize = 256 * 1024;

/// Conversations, or their latest messages.
pub struct Listed<T> {
    pub items: Vec<T>,
    /// Whether an archive database was needed but unavailable. Items may then be missing, and unread counts wrong.
    pub is_incomplete: bool,
    /// Whether the least recent conversations are left out, because there are more than a list holds.
    pub is_truncated: bool,
}

/// Computes conversation lists. It works on any member of a cluster.
#[derive(Clone)]
pub struct Conversations {
    pub storage: Arc<dyn Storage>,
    pub accounts: Arc<AccountCache>,
    /// The shared groups, whose members see each other's restricted names.
    pub rosters: Arc<Rosters>,
    /// Resolves the stanza-ids in read markers.
    pub ids: Arc<StanzaIds>,
    pub readable_after: ReadableAfter,
}

/// Returns, for each of an account's rooms, what it may read, or `None` if nothing. The group chat service decides that.
pub type ReadableAfter = for<'a> fn(
    &'a AccountCache,
    &'a Config,
    &'a BareJid,
    &'a [RoomMembership],
) -> BoxFuture<'a, Result<Vec<Option<ReadableRoom>>, Error>>;

/// A room that an account may read.
#[derive(Debug, Clone)]
pub struct ReadableRoom {
    /// The position above which it may read the archive.
    pub after: Position,
    pub is_members_only: bool,
    pub group: Group,
}

impl Conversations {
    /// Lists an account's conversations: the pinned ones first, and otherwise the newest.
    pub fn list<'a>(
        &'a self,
        config: &'a Config,
        account: &'a CachedAccount,
        states: &'a States,
    ) -> BoxFuture<'a, Result<Listed<Conversation>, Error>> {
        Box::pin(async move {
            let mut listed = self.list_with_deleted(config, account, states).await?;
            listed.items.retain(|item| !item.state.is_deleted);
            Ok(listed)
        })
    }

    /// Like [`Conversations::list`], but includes those that the user has deleted.
    pub fn list_with_deleted<'a>(
        &'a self,
        config: &'a Config,
        account: &'a CachedAccount,
        states: &'a States,
    ) -> BoxFuture<'a, Result<Listed<Conversation>, Error>> {
        self.compute(config, account, states, false)
    }

    /// Like [`Conversations::list_with_deleted`], but every room that the account may read has an entry with its [`Group`], even
    /// without a message or an archive.
    pub fn list_with_groups<'a>(
        &'a self,
        config: &'a Config,
        account: &'a CachedAccount,
        states: &'a States,
    ) -> BoxFuture<'a, Result<Listed<Conversation>, Error>> {
        self.compute(config, account, states, true)
    }

    /// Computes only the entries with these addresses, including deleted ones. Its cost does not depend on the account's other
    /// rooms. `has_all_groups` is as in [`Conversations::list_with_groups`].
    pub fn select<'a>(
        &'a self,
        config: &'a Config,
        account: &'a CachedAccount,
        addresses: &'a HashSet<String>,
        has_all_groups: bool,
    ) -> BoxFuture<'a, Result<Listed<Conversation>, Error>> {
        Box::pin(async move {
            let (storage, jid, states) = (&*self.storage, account.bare(), account.states());
            let is_room = |with: &&String| is_local_room(config, with, jid.as_str());
            let wanted = Vec::from_iter(addresses.iter().filter(is_room).cloned());
            let mut snapshot = self.accounts.lists.get(account.id);
            let (cache, cost) = snapshot.read_cache(storage, account.id).await?;

            let ids = Vec::from_iter(addresses.iter().cloned());
            let bookmarks = Bookmarked::read_some(storage, jid, &ids).await?;
            let mut rooms = Vec::new();
            if !wanted.is_empty() {
                let memberships = storage
                    .conversation_memberships_in(jid.as_str(), &wanted)
                    .await?;
                rooms = self
                    .rooms(config, account, states, &bookmarks, &memberships)
                    .await?;
            }

            let mut update = Update::new(self, account, &rooms, cache);
            update.cost = cost;
            update.selection = Some(Selection {
                addresses,
                has_chats: wanted.len() < addresses.len(),
            });
            self.run_alone(&mut update, snapshot).await?;
            self.entries(config, states, &bookmarks, update, has_all_groups)
                .await
        })
    }

    fn compute<'a>(
        &'a self,
        config: &'a Config,
        account: &'a CachedAccount,
        states: &'a States,
        has_all_groups: bool,
    ) -> BoxFuture<'a, Result<Listed<Conversation>, Error>> {
        Box::pin(async move {
            let (storage, jid) = (&*self.storage, account.bare());
            let mut snapshot = self.accounts.lists.get(account.id);
            let (cache, cost) = snapshot.read_cache(storage, account.id).await?;
            let (memberships, is_truncated) =
                snapshot.read_memberships(storage, jid, &cache).await?;
            let bookmarks = snapshot
                .read_bookmarks(storage, jid, &memberships.items)
                .await?;
            let rooms = self
                .rooms(config, account, states, &bookmarks, &memberships.items)
                .await?;

            let mut update = Update::new(self, account, &rooms, cache);
            update.cost = cost;
            self.run_alone(&mut update, snapshot).await?;
            let mut listed = self
                .entries(config, states, &bookmarks, update, has_all_groups)
                .await?;
            listed.is_truncated |= is_truncated;
            Ok(listed)
        })
    }

    /// Runs one account's update, and keeps its result: in the database if that is worthwhile, and otherwise in its snapshot.
    async fn run_alone(
        &self,
        update: &mut Update<'_>,
        mut snapshot: Snapshot,
    ) -> Result<(), Error> {
        update::run(self, std::slice::from_mut(update)).await?;
        if update.is_worth_storing() {
            self.store(std::slice::from_ref(update)).await;
        } else {
            snapshot.keep_unstored(update);
        }
        self.accounts.lists.put(update.account.id, snapshot);
        Ok(())
    }

    /// Stores the lists that are worth it. A failure only repeats work.
    async fn store(&self, updates: &[Update<'_>]) {
        let mut lists = Vec::new();
        for update in updates {
            if update.is_worth_storing() {
                lists.push((update.account.id, update.cache.encode()));
            }
        }
        if !lists.is_empty()
            && let Err(error) = self.storage.conversation_caches_put(lists).await
        {
            tracing::debug!(%error, "cannot store a conversation list");
        }
    }

    /// Combines the summaries of a finished update with the user's state.
    async fn entries(
        &self,
        config: &Config,
        states: &States,
        bookmarks: &Bookmarks,
        mut update: Update<'_>,
        has_all_groups: bool,
    ) -> Result<Listed<Conversation>, Error> {
        let account = update.account;
        let entries = Entries {
            account: account.id,
            states,
            deletions: self.deletions(account.id, states, update.rooms).await?,
            imported: self.imported(account.id, states, update.rooms).await?,
            bookmarks,
            ids: &self.ids,
            now: eider_base::clock::timestamp(),
        };
        let mut cache = std::mem::take(&mut update.cache);
        let mut items = Vec::new();
        for room in update.rooms {
            let cached = cache.rooms.remove(&room.id.0);
            let (covered, summary) = match cached {
                Some(cached) if room.group.has_archive => cached,
                _ => Default::default(),
            };
            items.extend(if has_all_groups {
                entries.build_group(room, covered.last, summary)
            } else {
                entries.build(room.jid.clone(), Some(room), covered.last, summary)
            });
        }
        for (with, summary) in cache.chats {
            // Invitations and private messages are archived under a room's address, and outlast the membership. They must not
            // make a local room appear as a chat.
            if update.includes(&with) && !is_local_room(config, &with, account.bare().as_str()) {
                items.extend(entries.build(with, None, cache.covered.last, summary));
            }
        }
        // `place` is whether it is pinned, and the time of its latest message. The archive and the position only break ties.
        items.sort_unstable_by_key(|item| Reverse((item.place(), item.owner.0, item.latest)));
        Ok(Listed {
            items,
            is_incomplete: update.is_incomplete,
            is_truncated: cache.is_truncated,
        })
    }

    /// What the account has deleted in its own archive and in those of its rooms, by the archive's owner.
    async fn deletions(
        &self,
        account: AccountId,
        states: &States,
        rooms: &[Room],
    ) -> Result<HashMap<AccountId, Deletions>, Error> {
        let read = |owner, room| Deletions::read(states, &*self.storage, &self.ids, owner, room);
        let mut all = HashMap::from([(account, read(account, None).await?)]);
        for room in rooms {
            if room.group.has_archive && !states.deletion_marks(Some(&room.jid)).is_empty() {
                all.insert(room.id, read(room.id, Some(room.jid.as_str())).await?);
            }
        }
        Ok(all)
    }

    /// The account's imported marks "archived" and "unread", by the owner of the archive that has their messages.
    async fn imported(
        &self,
        account: AccountId,
        states: &States,
        rooms: &[Room],
    ) -> Result<HashMap<AccountId, ImportedMarks>, Error> {
        let mut archives = vec![(account, states.list_marks(None))];
        for room in rooms.iter().filter(|room| room.group.has_archive) {
            archives.push((room.id, states.list_marks(Some(&room.jid))));
        }
        let mut all = HashMap::new();
        for (owner, marks) in archives {
            let found = Box::pin(imported::find(&*self.storage, &self.ids, owner, &marks)).await?;
            if !found.is_empty() {
                all.insert(owner, found);
            }
        }
        Ok(all)
    }

    /// The rooms whose messages the account may read.
    async fn rooms(
        &self,
        config: &Config,
        account: &CachedAccount,
        states: &States,
        bookmarks: &Bookmarks,
        memberships: &[RoomMembership],
    ) -> Result<Vec<Room>, Error> {
        let jid = account.bare();
        if memberships.is_empty() {
            return Ok(Vec::new());
        }
        let readable = (self.readable_after)(&self.accounts, config, jid, memberships).await?;
        let mut rooms = Vec::with_capacity(memberships.len());
        for (membership, readable) in memberships.iter().zip(readable) {
            let Some(readable) = readable else {
                continue;
            };
            let entry = &membership.entry;
            let subscription = entry.subscription.filter(|one| one.has_messages());
            // Messages up to `start` are never unread. That is normally where the account's membership or subscription began. If
            // the user has left the room and not joined it since (`awaits_join`), but has subscribed to it, it is where that
            // subscription began. `floor` is the newest position that retention has deleted.
            let returned = subscription.filter(|_| states.awaits_join(&membership.jid));
            let bookmark = bookmarks.get(membership.jid.as_str());
            let bookmarked_nick = bookmark.and_then(|bookmark| bookmark.setting.nick.clone());
            rooms.push(Room {
                id: membership.room.id,
                last: membership.last,
                floor: membership.floor,
                hidden_up_to: readable.after,
                start: returned.map_or(entry.since, |subscription| subscription.after),
                blocked: account.blocked_occupants(&membership.jid),
                nicks: entry.nick.iter().cloned().chain(bookmarked_nick).collect(),
                is_subscribed: subscription.is_some(),
                is_members_only: readable.is_members_only,
                created_at: membership.room.created_at,
                group: readable.group,
                jid: membership.jid.clone(),
            });
        }
        Ok(rooms)
    }

    /// Reads one row of an archive.
    pub(crate) async fn row(
        &self,
        owner: AccountId,
        position: Position,
    ) -> Result<Option<ArchivedRow>, Error> {
        let windows = [window_of(owner, position)];
        let mut pages = self.storage.conversation_rows(&windows).await?;
        Ok(pages.pop().and_then(|mut page| page.rows.pop()))
    }

    /// Reads the reactions of those conversations that have one, by address.
    pub fn reactions<'a>(
        &'a self,
        page: &[&Conversation],
    ) -> BoxFuture<'a, Result<HashMap<String, Reaction>, Error>> {
        let (mut addresses, mut windows) = (Vec::new(), Vec::new());
        for conversation in page {
            if let Some(position) = conversation.reaction {
                addresses.push(conversation.with.clone());
                windows.push(window_of(conversation.owner, position));
            }
        }
        Box::pin(async move {
            let mut reactions = HashMap::new();
            let mut addresses = addresses.into_iter();
            for batch in windows.chunks(WINDOWS_MAX) {
                let pages = self.storage.conversation_rows(batch).await?;
                for (mut found, with) in pages.into_iter().zip(addresses.by_ref()) {
                    if let Some(reaction) = found.rows.pop().and_then(Reaction::of) {
                        reactions.insert(with, reaction);
                    }
                }
            }
            Ok(reactions)
        })
    }

    /// Reads the latest message of each conversation, or its newest correction if it has one; `shown` is the position of that
    /// row. An item is `None` if the conversation has no message, or if the row has just been deleted or is unavailable. The
    /// result is shorter than `page` if the messages and the groups' data are too large for one response.
    pub fn latest_messages<'a>(
        &'a self,
        page: &'a [Conversation],
    ) -> BoxFuture<'a, Result<Listed<Option<ArchivedRow>>, Error>> {
        Box::pin(async move {
            let mut messages = Listed {
                items: Vec::new(),
                is_incomplete: false,
                is_truncated: false,
            };
            let mut bytes = 0;
            for batch in page.chunks(WINDOWS_MAX) {
                let windows = shown_windows(batch);
                let mut pages = self.storage.conversation_rows(&windows).await?.into_iter();
                for item in batch {
                    let mut row = None;
                    if item.has_message()
                        && let Some(mut found) = pages.next()
                    {
                        messages.is_incomplete |= found.is_unavailable();
                        row = found.rows.pop();
                    }
                    bytes += row.as_ref().map_or(0, |row| row.bytes.len());
                    bytes += item.group.as_ref().map_or(0, |group| group.data.len());
                    messages.items.push(row);
                    if bytes > PAGE_BYTES {
                        return Ok(messages);
                    }
                }
            }
            Ok(messages)
        })
    }
}

/// A window for the shown message of each conversation that has one.
fn shown_windows(page: &[Conversation]) -> Vec<Window> {
    page.iter()
        .filter(|item| item.has_message())
        .map(|item| window_of(item.owner, item.shown))
        .collect()
}

/// Whether `with` is a room of this server. Most chats are within the account's own host, and need no lookup.
pub(crate) fn is_local_room(config: &Config, with: &str, account: &str) -> bool {
    with.split_once('@').is_some_and(|(_, domain)| {
        account.rsplit('@').next() != Some(domain)
            && matches!(Component::of(config, domain), Some((Component::Rooms, _)))
    })
}

/// The window that contains only the row at `position`.
fn window_of(owner: AccountId, position: Position) -> Window {
    Window {
        owner,
        peer: None,
        after: Position(position.0 - 1),
        before: Position(position.0 + 1),
        limit: 1,
    }
}

//! An account's conversation list: its chats and rooms, ordered by their latest message, with unread counts.
//!
//! The list is computed from the archives on request, so storing a message costs nothing extra. A stored [`Cache`] limits that
//! work to the rows that are new since an earlier request.

mod cache;
mod scan;
mod update;

use std::sync::Arc;

use eider_config::Config;
use eider_storage::{
    AccountId, ArchivedRow, Error, Position, RoomMembership, Storage, Timestamp, Window,
};
use eider_xmpp::jid::BareJid;
use futures_util::future::BoxFuture;

use self::cache::{Cache, Summary};
use self::update::{Room, Update};
use crate::account::cache::AccountCache;
use crate::messages::stanza_ids::StanzaIds;
use crate::spec::Component;

/// The highest unread count of a conversation.
const UNREAD_MAX: usize = 100;
/// The most rooms in a list.
const ROOMS_MAX: u32 = 5_000;
/// The most windows (ranges of archive rows) that one storage call reads.
const WINDOWS_MAX: usize = 128;
/// The size above which a page of latest messages ends early.
const PAGE_BYTES: usize = 256 * 1024;

/// A chat or a room with at least one message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conversation {
    /// The bare JID of the contact or the room.
    pub with: String,
    /// The archive that holds its messages: the account's own, or the room's.
    pub owner: AccountId,
    /// The position of the latest message.
    pub latest: Position,
    /// The time of the latest message.
    pub at: Timestamp,
    /// The number of unread messages, up to 100.
    pub unread: u32,
}

/// Conversations, or their latest messages.
pub struct Listed<T> {
    pub items: Vec<T>,
    /// Whether an archive database was needed but unavailable. Items may then be missing, and unread counts wrong.
    pub is_incomplete: bool,
}

/// Computes conversation lists. It works on any member of a cluster.
#[derive(Clone)]
pub struct Conversations {
    pub storage: Arc<dyn Storage>,
    pub accounts: Arc<AccountCache>,
    /// Resolves the stanza-ids in read markers.
    pub ids: Arc<StanzaIds>,
    pub readable_after: ReadableAfter,
}

/// Returns, for each of an account's rooms, the position above which it may read the archive, or `None` if it may not. The group
/// chat service decides that.
pub type ReadableAfter = for<'a> fn(
    &'a AccountCache,
    &'a Config,
    &'a BareJid,
    &'a [RoomMembership],
) -> BoxFuture<'a, Result<Vec<Option<Position>>, Error>>;

impl Conversations {
    /// Lists the conversations of the account whose bare JID is `jid`, newest first.
    pub fn list<'a>(
        &'a self,
        config: &'a Config,
        account: AccountId,
        jid: &'a str,
    ) -> BoxFuture<'a, Result<Listed<Conversation>, Error>> {
        Box::pin(async move {
            let stored = self.storage.conversation_cache(account).await?;
            let cache = stored.as_deref().and_then(Cache::decode);
            let rooms = self.rooms(config, jid).await?;
            let mut update = Update::new(self, account, jid, cache.unwrap_or_default());
            update.run(&rooms).await?;
            if update.is_worth_storing() {
                let list = update.cache.encode();
                if let Err(error) = self.storage.conversation_cache_put(account, &list).await {
                    tracing::debug!(%account, %error, "cannot store a conversation list");
                }
            }
            // Invitations and private messages are archived under a room's address, and outlast the membership.
            update
                .cache
                .chats
                .retain(|with, _| !is_local_room(config, with, jid));
            Ok(Listed {
                items: sorted(update.cache, account, rooms),
                is_incomplete: update.is_incomplete,
            })
        })
    }

    async fn rooms(&self, config: &Config, jid: &str) -> Result<Vec<Room>, Error> {
        let memberships = self
            .storage
            .room_memberships(jid, false, "", ROOMS_MAX)
            .await?;
        let account = match BareJid::parse(jid) {
            Ok(account) if !memberships.is_empty() => account,
            _ => return Ok(Vec::new()),
        };
        let readable =
            (self.readable_after)(&self.accounts, config, &account, &memberships).await?;
        let room = |(membership, after): (RoomMembership, Option<Position>)| {
            Some(Room {
                id: membership.room.id,
                hidden_up_to: after?,
                jid: membership.jid,
            })
        };
        Ok(memberships
            .into_iter()
            .zip(readable)
            .filter_map(room)
            .collect())
    }

    /// Reads the latest message of each conversation, or `None` if it has just been deleted or is unavailable. The result is
    /// shorter than `page` if the messages are too large for one response.
    pub fn latest_messages<'a>(
        &'a self,
        page: &'a [Conversation],
    ) -> BoxFuture<'a, Result<Listed<Option<ArchivedRow>>, Error>> {
        let window = |conversation: &Conversation| Window {
            owner: conversation.owner,
            peer: None,
            after: Position(conversation.latest.0 - 1),
            before: Position(conversation.latest.0 + 1),
            limit: 1,
        };
        let windows: Vec<Window> = page.iter().map(window).collect();
        Box::pin(async move {
            let mut messages = Listed {
                items: Vec::new(),
                is_incomplete: false,
            };
            let mut bytes = 0;
            for batch in windows.chunks(WINDOWS_MAX) {
                for mut found in self.storage.conversation_rows(batch).await? {
                    messages.is_incomplete |= found.is_unavailable();
                    let row = found.rows.pop();
                    bytes += row.as_ref().map_or(0, |row| row.bytes.len());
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

/// Whether `with` is a room of this server. Most chats are within the account's own host, and need no lookup.
fn is_local_room(config: &Config, with: &str, account: &str) -> bool {
    with.split_once('@').is_some_and(|(_, domain)| {
        account.rsplit('@').next() != Some(domain)
            && matches!(Component::of(config, domain), Some((Component::Rooms, _)))
    })
}

fn sorted(cache: Cache, account: AccountId, rooms: Vec<Room>) -> Vec<Conversation> {
    let conversation = |with: String, owner: AccountId, summary: &Summary| {
        summary.latest.map(|(at, position)| Conversation {
            with,
            owner,
            latest: Position(position),
            at: Timestamp(at),
            unread: summary.unread.len() as u32,
        })
    };
    let mut list = Vec::with_capacity(cache.chats.len() + rooms.len());
    for room in rooms {
        if let Some((_, summary)) = cache.rooms.get(&room.id.0) {
            list.extend(conversation(room.jid, room.id, summary));
        }
    }
    for (with, summary) in cache.chats {
        list.extend(conversation(with, account, &summary));
    }
    list.sort_unstable_by_key(|one| std::cmp::Reverse((one.at.0, one.owner.0, one.latest)));
    list
}

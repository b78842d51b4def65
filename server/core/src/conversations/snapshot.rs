//! What this member has last read for a long conversation list, so that the database returns only the rows that have changed.
//!
//! No part of a snapshot is used before the database has confirmed it. It therefore needs no invalidation, whichever member or
//! version has changed the data, and access to each room is still decided at every request.

use std::hash::BuildHasher as _;
use std::sync::Arc;

use eider_storage::{AccountId, Error, ItemsStamp, RoomMembership, StampedMemberships, Storage};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use foldhash::fast::FixedState;
use quick_cache::Weighter;

use super::cache::Cache;
use super::state::{Bookmarked, Bookmarks};
use super::update::Update;
use super::{ROOMS_MAX, recent_rooms};

/// The memory for all snapshots of a member, and how many long lists are expected to fit into it.
const BYTES_MAX: u64 = 64 << 20;
const LISTS_EXPECTED: usize = 128;
/// A list with at most this many conversations costs less to read again than to keep.
const SHORT_LIST: usize = 16;
/// The approximate memory for a membership without its room's settings, or for a bookmark.
const ITEM_BYTES: usize = 400;

/// A list that is newer than the stored one, but not yet worth storing.
struct Unstored {
    /// A hash of the stored list that it continues. Clearing an archive replaces that list, and must discard this one too.
    base: u64,
    list: Vec<u8>,
    cost: usize,
}

#[derive(Clone, Default)]
pub(super) struct Snapshot {
    memberships: Arc<StampedMemberships>,
    bookmarks: Option<(ItemsStamp, Arc<Bookmarks>)>,
    /// A hash of the stored list, if that has been read and is valid.
    stored: Option<u64>,
    unstored: Option<Arc<Unstored>>,
}

impl Snapshot {
    /// Returns the newest valid list, and the work in rows by which it is ahead of the stored one.
    pub async fn read_cache(
        &mut self,
        storage: &dyn Storage,
        account: AccountId,
    ) -> Result<(Cache, usize), Error> {
        let bytes = storage
            .conversation_cache(account)
            .await?
            .unwrap_or_default();
        let hash = FixedState::default().hash_one(&bytes);
        let newer = self.unstored.take().filter(|newer| newer.base == hash);
        let (bytes, cost) = newer
            .as_ref()
            .map_or((&bytes, 0), |newer| (&newer.list, newer.cost));
        let cache = Cache::decode(bytes);
        self.stored = cache.is_some().then_some(hash);
        Ok((cache.unwrap_or_default(), cost))
    }

    /// Keeps the result of an update that is not stored.
    pub fn keep_unstored(&mut self, update: &Update<'_>) {
        if let Some(base) = self.stored
            && !update.is_incomplete
            && update.cache.size() > SHORT_LIST
        {
            self.unstored = Some(Arc::new(Unstored {
                base,
                list: update.cache.encode(),
                cost: update.cost,
            }));
        }
    }

    /// Returns the memberships for the account's list, and whether the least recent ones are left out.
    pub async fn read_memberships(
        &mut self,
        storage: &dyn Storage,
        account: &BareJid,
        cache: &Cache,
    ) -> Result<(Arc<StampedMemberships>, bool), Error> {
        let known = std::mem::take(&mut self.memberships);
        let current = storage
            .conversation_memberships(account.as_str(), &known, ROOMS_MAX + 1)
            .await?;
        let current = Arc::new(current);
        if current.stamps.len() > SHORT_LIST {
            self.memberships = current.clone();
        }
        if current.items.len() <= ROOMS_MAX as usize {
            return Ok((current, false));
        }

        let recent = recent_rooms::read(storage, account.as_str(), cache).await?;
        let memberships = StampedMemberships {
            items: recent.items,
            stamps: Vec::new(),
        };
        Ok((Arc::new(memberships), recent.is_truncated))
    }

    /// Returns the bookmarks of an account that has these memberships.
    pub async fn read_bookmarks(
        &mut self,
        storage: &dyn Storage,
        account: &BareJid,
        memberships: &[RoomMembership],
    ) -> Result<Arc<Bookmarks>, Error> {
        let known = self.bookmarks.take();
        if memberships.is_empty() {
            return Ok(Arc::default());
        }
        if memberships.len() <= SHORT_LIST {
            return Ok(Arc::new(Bookmarked::read_all(storage, account).await?));
        }

        // The stamp is read first, so that a concurrent change makes it outdated.
        let stamp = storage.conversation_items_stamp(account.as_str(), ns::BOOKMARKS);
        let Some(stamp) = stamp.await? else {
            return Ok(Arc::default());
        };
        let bookmarks = match known {
            Some((old, bookmarks)) if old == stamp => bookmarks,
            _ => Arc::new(Bookmarked::read_all(storage, account).await?),
        };
        self.bookmarks = Some((stamp, bookmarks.clone()));
        Ok(bookmarks)
    }

    fn bytes(&self) -> usize {
        let mut bytes = self.unstored.as_ref().map_or(0, |newer| newer.list.len());
        for membership in &self.memberships.items {
            let settings = &membership.room.settings;
            bytes += ITEM_BYTES + settings.config.len() + settings.subject.len();
        }
        bytes
            + self
                .bookmarks
                .as_ref()
                .map_or(0, |(_, all)| all.len() * ITEM_BYTES)
    }
}

#[derive(Clone)]
struct ByBytes;

impl Weighter<AccountId, Snapshot> for ByBytes {
    fn weight(&self, _: &AccountId, snapshot: &Snapshot) -> u64 {
        (ITEM_BYTES + snapshot.bytes()) as u64
    }
}

/// The snapshots of the accounts whose long lists this member has read most recently.
pub(crate) struct Snapshots(quick_cache::sync::Cache<AccountId, Snapshot, ByBytes>);

impl Snapshots {
    pub fn new() -> Snapshots {
        Snapshots(quick_cache::sync::Cache::with_weighter(
            LISTS_EXPECTED,
            BYTES_MAX,
            ByBytes,
        ))
    }

    pub(super) fn get(&self, account: AccountId) -> Snapshot {
        self.0.get(&account).unwrap_or_default()
    }

    pub(super) fn put(&self, account: AccountId, snapshot: Snapshot) {
        if snapshot.bytes() == 0 {
            self.0.remove(&account);
        } else {
            self.0.insert(account, snapshot);
        }
    }
}

//! Keeps the totals of recent conversation lists up to date in memory, so that a badge usually needs no query. It does no I/O.
//!
//! An account's home sees an event for each message that counts, and adds it to the total. Anything else that may change the total
//! discards it. Changes that the home does not see, such as the expiry of old messages, take effect when the total expires.

use std::hash::BuildHasher as _;
use std::sync::{Arc, Weak};
use std::time::Duration;

use eider_storage::{AccountId, Timestamp};
use foldhash::fast::FixedState;
use parking_lot::Mutex;
use quick_cache::sync::Cache;
use tokio::time::Instant;

use super::summary::Archived;
use crate::account::cache::CachedAccount;
use crate::conversations::{self, Conversation, UNREAD_MAX};

/// The most accounts whose total one member keeps.
const ACCOUNTS_MAX: usize = 50_000;
/// The most chats whose counts a tally keeps. A message in any other chat discards the total.
const CHATS_MAX: usize = 200;
const LIFETIME_MICROS: i64 = 600 * 1_000_000;
/// The time within which a change has usually been committed. Lists that are read earlier are not kept.
pub(super) const COMMITTED_WITHIN: Duration = Duration::from_secs(3);

/// A conversation whose messages count.
struct ChatCount {
    /// A hash of its address.
    chat: u64,
    /// The owner of the archive that has its messages: the account or a room.
    owner: AccountId,
    /// The archive position of the newest message that `unread` takes into account.
    latest: i64,
    unread: u32,
}

struct Counts {
    /// The cache entry with the mutes and the block list that applied. Any change of the account replaces that entry.
    account: Weak<CachedAccount>,
    expires_at: Timestamp,
    total: u32,
    chats: Vec<ChatCount>,
}

/// The total of one account.
#[derive(Default)]
pub(super) struct Tally {
    counts: Option<Counts>,
    /// A conversation list whose reading began before this time may lack a change, so its counts are not kept.
    valid_from: Option<Instant>,
}

fn hash(chat: &str) -> u64 {
    FixedState::default().hash_one(chat)
}

impl Tally {
    fn current(&self, account: &CachedAccount) -> Option<&Counts> {
        self.counts.as_ref().filter(|counts| {
            std::ptr::eq(counts.account.as_ptr(), account)
                && eider_base::clock::timestamp() < counts.expires_at
        })
    }

    pub fn total(&self, account: &CachedAccount) -> Option<u32> {
        Some(self.current(account)?.total)
    }

    /// Whether a chat is known to have no unread message.
    pub fn is_read(&self, account: &CachedAccount, chat: &str) -> bool {
        let chat = hash(chat);
        let mut all = self
            .current(account)
            .into_iter()
            .flat_map(|counts| &counts.chats);
        all.any(|count| count.chat == chat && count.unread == 0)
    }

    /// Keeps the counts of a list whose reading was begun at `began`.
    pub fn set(&mut self, account: &Arc<CachedAccount>, list: &[Conversation], began: Instant) {
        if Some(began) < self.valid_from {
            return;
        }
        let lifetime = Timestamp(eider_base::clock::timestamp().0 + LIFETIME_MICROS);
        let mute_ends = list.iter().filter_map(|entry| entry.state.mute.end());
        // Muted and left chats, and those that the user has marked as unread, get no count. A message there discards the total.
        let counted = list
            .iter()
            .filter(|entry| entry.state.is_counted() && !entry.state.is_marked_unread);
        let count = |entry: &Conversation| ChatCount {
            chat: hash(&entry.with),
            owner: entry.owner,
            latest: entry.latest.0,
            unread: entry.unread,
        };
        self.counts = Some(Counts {
            account: Arc::downgrade(account),
            expires_at: mute_ends.fold(lifetime, Timestamp::min),
            total: conversations::total(list),
            chats: counted.take(CHATS_MAX).map(count).collect(),
        });
    }

    /// Counts a message that has been committed, unless it is counted already.
    pub fn add(&mut self, chat: &str, row: Archived) {
        self.valid_from = self.valid_from.max(Some(Instant::now()));
        let Some(counts) = &mut self.counts else {
            return;
        };
        let chat = hash(chat);
        let mut all = counts.chats.iter_mut();
        match all.find(|count| count.chat == chat && count.owner == row.owner) {
            Some(count) if row.position > count.latest => {
                // A chat's count stops at `UNREAD_MAX`, as it does in the conversation list.
                let added = u32::from((count.unread as usize) < UNREAD_MAX);
                count.latest = row.position;
                count.unread += added;
                counts.total += added;
            }
            Some(_) => {}
            None => self.counts = None,
        }
    }

    /// Discards the total because of a change that may not have been committed yet.
    pub fn discard(&mut self) {
        self.counts = None;
        self.valid_from = Some(Instant::now() + COMMITTED_WITHIN);
    }
}

/// The totals of the accounts that this member serves.
pub(super) struct Tallies(Cache<AccountId, Arc<Mutex<Tally>>>);

impl Tallies {
    pub fn new() -> Tallies {
        Tallies(Cache::new(ACCOUNTS_MAX))
    }

    /// An account's tally. It is created if necessary, so that it learns of changes while a list is being read.
    pub fn of(&self, account: AccountId) -> Arc<Mutex<Tally>> {
        let created = || Ok::<_, std::convert::Infallible>(Arc::default());
        let Ok(tally) = self.0.get_or_insert_with(&account, created);
        tally
    }

    pub fn existing(&self, account: AccountId) -> Option<Arc<Mutex<Tally>>> {
        self.0.get(&account)
    }

    /// Discards all totals, because events may have been lost.
    pub fn clear(&self) {
        self.0.clear();
    }
}

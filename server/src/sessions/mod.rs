//! Which sessions an account has here: bare JID to handles and debts.
//!
//! Plain sharded locks, never held across an await. Delivery pushes into mailboxes
//! while it holds the shard, so that two senders' stanzas reach every resource in one order.

pub mod answers;
pub mod control;
pub mod federation;
mod handle;
pub mod joined_rooms;
pub mod ledger;
pub mod mailbox;
pub mod outlet;
pub mod remote_sessions;
pub mod resends;
pub mod resumable;

use std::collections::HashMap;
use std::hash::BuildHasher;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use eider_storage::AccountId;
use eider_xmpp::jid::{BareJid, FullJid};
use eider_xmpp::payload::carbons::Copied;
use foldhash::fast::RandomState;
use parking_lot::Mutex;

use self::remote_sessions::RemoteSessions;
use crate::cluster::peers::Peers;
use crate::sessions::control::Control;
use crate::sessions::ledger::{Acknowledged, Ledger};
use crate::stream::Revocations;

pub use handle::SessionHandle;

const SHARDS: usize = 64;

/// One account with sessions here.
pub struct Entry {
    /// Its bound resources, oldest first.
    pub sessions: Vec<Arc<SessionHandle>>,
    /// Its delivery debts.
    pub ledger: Ledger,
    /// Messages its resources have sent one another copies of.
    pub copied: Copied,
}

impl Entry {
    /// Whether any of its resources is available.
    pub fn is_available(&self) -> bool {
        self.sessions
            .iter()
            .any(|handle| handle.priority().is_some())
    }

    /// The session bound to `resource`.
    pub fn find(&self, resource: &str) -> Option<&Arc<SessionHandle>> {
        self.sessions
            .iter()
            .find(|handle| handle.full.resource() == Some(resource))
    }

    /// Who reads what became owed: the account's best resource that takes messages, of those that have a stream
    /// before those that wait for their client.
    pub fn heir(&self) -> Option<Arc<SessionHandle>> {
        let takers = self.sessions.iter().filter(|other| other.takes_messages());
        takers
            .max_by_key(|other| (other.has_stream(), other.priority()))
            .cloned()
    }

    /// The heir, where there may be debts for it: those that nobody holds, and once it has a stream those that only
    /// sessions without one hold, whose clients may never come back.
    pub fn reader(&self) -> Option<Arc<SessionHandle>> {
        let heir = self.heir()?;
        let reaches = |holder| !heir.has_stream() || reaches_client(&self.sessions, holder);
        self.ledger.has_unserved(reaches).then_some(heir)
    }

    /// Has that resource read them. To be told under the account's lock: what comes later comes behind them.
    pub fn pass_on(&self) {
        if let Some(reader) = self.reader() {
            let _ = reader.mailbox.control(Control::CatchUp);
        }
    }

    /// Takes a debt for a session that reads what is owed; false where it is paid, or a session with a stream holds it.
    pub fn claim(&mut self, position: i64, reader: u64) -> bool {
        let reaches = |holder| reaches_client(&self.sessions, holder);
        self.ledger.claim(position, reader, reaches)
    }

    /// Of its sessions without a stream the one that has been so the longest.
    fn longest_away(&self) -> Option<Arc<SessionHandle>> {
        let away = self.sessions.iter().filter(|other| !other.has_stream());
        away.min_by_key(|other| other.about.waits_since.load(Ordering::Relaxed))
            .cloned()
    }
}

/// Whether the session of that key has a stream.
fn reaches_client(sessions: &[Arc<SessionHandle>], key: u64) -> bool {
    let mut sessions = sessions.iter();
    sessions.any(|session| session.key == key && session.has_stream())
}

/// Why a session cannot enter yet, or not at all.
pub enum NoPlace {
    /// This one has to end before: it has the full JID, or is of an account that had the name before.
    Taken(Arc<SessionHandle>),
    /// The account has as many as it may. This one, whose client has been away the longest, may give way.
    Full(Option<Arc<SessionHandle>>),
}

/// The ledger of an account whose last session has just left.
struct Left {
    /// An account made anew under the same name has another archive.
    account: Option<AccountId>,
    ledger: Ledger,
    /// How often paid debts were collected since.
    collected: u8,
}

/// Collections of paid debts after which what a left ledger knew is surely in storage.
const LEFT_COLLECTIONS: u8 = 2;

#[derive(Default)]
struct ShardState {
    entries: HashMap<BareJid, Box<Entry>, RandomState>,
    /// Paid debts are written a moment later: who logs in before that must not get them again.
    left: HashMap<BareJid, Left, RandomState>,
}

type Shard = Mutex<ShardState>;

/// See the module's documentation.
pub struct Sessions {
    /// For logins that are not bound yet.
    pub revocations: Arc<Revocations>,
    /// The other homes.
    pub peers: Peers,
    /// Their sessions here, and ours there.
    pub remote_sessions: RemoteSessions,
    hasher: RandomState,
    shards: Box<[Shard]>,
}

impl Default for Sessions {
    fn default() -> Sessions {
        Sessions::new(Arc::default(), Peers::default())
    }
}

impl Sessions {
    /// Nobody is bound; logins that are not look at `revocations`.
    pub fn new(revocations: Arc<Revocations>, peers: Peers) -> Sessions {
        let shards = (0..SHARDS).map(|_| Mutex::default()).collect();
        Sessions {
            revocations,
            peers,
            remote_sessions: RemoteSessions::default(),
            hasher: RandomState::default(),
            shards,
        }
    }
}

impl Sessions {
    fn shard(&self, bare: &str) -> &Shard {
        let hash = self.hasher.hash_one(bare);
        &self.shards[usize::try_from(hash % SHARDS as u64).expect("less than SHARDS")]
    }

    /// Runs `look` with the account's entry, under its lock; `None` without sessions.
    pub fn with<R>(&self, bare: &str, look: impl FnOnce(Option<&mut Entry>) -> R) -> R {
        look(
            self.shard(bare)
                .lock()
                .entries
                .get_mut(bare)
                .map(Box::as_mut),
        )
    }

    /// Adds a session where its account has fewer than `max`; a fresh ledger starts from what storage knew at login.
    ///
    /// # Errors
    /// Who stands in its way.
    pub fn insert(
        &self,
        handle: &Arc<SessionHandle>,
        stored: Acknowledged,
        max: usize,
    ) -> Result<(), NoPlace> {
        let mut shard = self.shard(handle.bare.as_str()).lock();
        let ShardState { entries, left } = &mut *shard;
        let entry = entries.entry(handle.bare.clone()).or_insert_with(|| {
            let left = left.remove(handle.bare.as_str());
            let left = left.filter(|left| left.account == handle.account);
            Box::new(Entry {
                // Most accounts have one session.
                sessions: Vec::with_capacity(1),
                copied: Copied::default(),
                ledger: left.map_or_else(|| Ledger::new(stored), |left| left.ledger.reopened()),
            })
        });
        // Sessions of an account that was removed and made anew go first: their debts are others.
        let mut sessions = entry.sessions.iter();
        let holder = sessions.find(|other| {
            other.full.resource() == handle.full.resource() || other.account != handle.account
        });
        if let Some(holder) = holder {
            return Err(NoPlace::Taken(holder.clone()));
        }
        if entry.sessions.len() >= max {
            return Err(NoPlace::Full(entry.longest_away()));
        }
        entry.sessions.push(handle.clone());
        Ok(())
    }

    /// Removes this very session, and passes on the debts it held. The last one takes the ledger
    /// along; what it knew of paid debts is handed to `save` under the lock. Whether it was the last,
    /// and surely nothing is owed to the account.
    pub fn remove(&self, handle: &SessionHandle, save: impl FnOnce(Acknowledged)) -> bool {
        self.take_out(handle, save, |entry| {
            entry.ledger.release(handle.key);
            entry.pass_on();
        })
    }

    /// The same for one that goes on at another home: what it holds, and what it had no room for, stays owed to it.
    pub fn remove_moved(&self, handle: &SessionHandle, save: impl FnOnce(Acknowledged)) {
        self.take_out(handle, save, |_| {});
    }

    fn take_out(
        &self,
        handle: &SessionHandle,
        save: impl FnOnce(Acknowledged),
        settle: impl FnOnce(&mut Entry),
    ) -> bool {
        let mut shard = self.shard(handle.bare.as_str()).lock();
        let mut is_settled = false;
        let Some(entry) = shard.entries.get_mut(handle.bare.as_str()) else {
            return is_settled;
        };
        entry.sessions.retain(|other| other.key != handle.key);
        settle(entry);
        if let Some(acknowledged) = entry.ledger.take_dirty() {
            save(acknowledged);
        }
        if entry.sessions.is_empty()
            && let Some((bare, entry)) = shard.entries.remove_entry(handle.bare.as_str())
        {
            is_settled = entry.ledger.is_settled();
            let left = Left {
                account: handle.account,
                ledger: entry.ledger,
                collected: 0,
            };
            shard.left.insert(bare, left);
        }
        is_settled
    }

    /// Forgets the ledgers that these accounts have left: another home keeps them from now on.
    pub fn forget_left(&self, is_gone: impl Fn(&str) -> bool) {
        for shard in &self.shards {
            shard.lock().left.retain(|bare, _| !is_gone(bare.as_str()));
        }
    }

    /// The session of a full JID.
    pub fn find(&self, full: &FullJid) -> Option<Arc<SessionHandle>> {
        self.with(full.bare_str(), |entry| {
            entry.and_then(|entry| entry.find(full.resource()).cloned())
        })
    }

    /// All sessions of an account.
    pub fn of(&self, bare: &str) -> Vec<Arc<SessionHandle>> {
        self.with(bare, |entry| {
            entry
                .map(|entry| entry.sessions.clone())
                .unwrap_or_default()
        })
    }

    /// All sessions, shard by shard.
    pub fn all(&self) -> Vec<Arc<SessionHandle>> {
        let mut all = Vec::new();
        for shard in &self.shards {
            all.extend(
                shard
                    .lock()
                    .entries
                    .values()
                    .flat_map(|entry| entry.sessions.iter().cloned()),
            );
        }
        all
    }

    /// How many sessions there are.
    pub fn count(&self) -> usize {
        self.shards
            .iter()
            .map(|shard| {
                shard
                    .lock()
                    .entries
                    .values()
                    .map(|entry| entry.sessions.len())
                    .sum::<usize>()
            })
            .sum()
    }

    /// Paid debts of every account that changed since the last call.
    pub fn take_dirty_ledgers(&self) -> Vec<(AccountId, Acknowledged)> {
        let mut dirty = Vec::new();
        for shard in &self.shards {
            let mut shard = shard.lock();
            shard.left.retain(|_, left| {
                left.collected += 1;
                left.collected <= LEFT_COLLECTIONS
            });
            for entry in shard.entries.values_mut() {
                let account = entry.sessions.first().and_then(|handle| handle.account);
                if let (Some(account), Some(acknowledged)) = (account, entry.ledger.take_dirty()) {
                    dirty.push((account, acknowledged));
                }
            }
        }
        dirty
    }
}

#[cfg(test)]
mod tests;

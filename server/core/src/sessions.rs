//! The registry of the sessions on this server. It maps each bare JID to the account's session handles and its ledger.
//!
//! The ledger (`ledger.rs`) tracks the account's delivery debts.
//!
//! The map is sharded, and no lock is held across an `await`. Delivery pushes to mailboxes under the shard lock, so that stanzas
//! from two senders reach all resources in the same order.

pub mod answers;
pub mod control;
pub mod federation;
mod handle;
pub mod inbox_wait;
pub mod joined_rooms;
pub mod known_versions;
pub mod ledger;
pub mod mailbox;
pub mod outlet;
pub mod privacy;
pub(crate) mod push_state;
pub mod remote_sessions;
pub mod resends;
pub mod resumable;
pub mod step;

use std::collections::HashMap;
use std::hash::BuildHasher;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use eider_net::stream::Revocations;
use eider_storage::{AccountId, Position};
use eider_xmpp::jid::{BareJid, FullJid, Jid};
use eider_xmpp::payload::carbons::Copied;
use foldhash::fast::RandomState;
pub use handle::SessionHandle;
use parking_lot::Mutex;

use self::remote_sessions::RemoteSessions;
use crate::hooks::Hooks;
use crate::peers::Peers;
use crate::sessions::control::Control;
use crate::sessions::ledger::{Acknowledged, Ledger};

const SHARDS: usize = 64;

/// An account that has sessions on this member.
pub struct Entry {
    /// Its bound resources, oldest first.
    pub sessions: Vec<Arc<SessionHandle>>,
    /// The stored messages that its clients have not acknowledged yet.
    pub ledger: Ledger,
    /// The messages for which carbon copies were sent to its resources.
    pub copied: Copied,
}

impl Entry {
    /// Whether any of its resources is available and does not hide from `viewer`.
    pub(crate) fn is_available_to(&self, viewer: &Jid) -> bool {
        self.sessions
            .iter()
            .any(|handle| handle.priority().is_some() && handle.shows_to(viewer))
    }

    pub fn find(&self, resource: &str) -> Option<&Arc<SessionHandle>> {
        self.sessions
            .iter()
            .find(|handle| handle.full.resource() == Some(resource))
    }

    /// The account's best session for reading owed messages: a connected one if possible, then the highest priority. Only
    /// available sessions with a non-negative priority qualify.
    pub fn next_reader(&self) -> Option<Arc<SessionHandle>> {
        let recipients = self.sessions.iter().filter(|other| other.takes_messages());
        recipients
            .max_by_key(|other| (other.has_stream(), other.priority()))
            .cloned()
    }

    /// The session that should read owed messages from storage now. `None` if every owed message has already been sent to a
    /// session. Messages that were sent only to disconnected sessions, whose clients may never return, count as unsent if the
    /// reader is connected.
    pub fn reader(&self) -> Option<Arc<SessionHandle>> {
        let successor = self.next_reader()?;
        let counts_as_sent =
            |holder| !successor.has_stream() || is_connected(&self.sessions, holder);
        self.ledger
            .has_unserved(counts_as_sent)
            .then_some(successor)
    }

    /// Makes [`Entry::reader`] read the owed messages. This happens under the account's lock, so later messages follow them.
    pub fn request_owed_read(&self) {
        if let Some(reader) = self.reader() {
            let _ = reader.mailbox.control(Control::CatchUp);
        }
    }

    /// Records that the session `reader` is about to deliver the stored message at `position`. Returns false if it must skip the
    /// message, because that is acknowledged or a connected session already has it.
    pub fn claim(&mut self, position: Position, reader: u64) -> bool {
        let is_holder_connected = |holder| is_connected(&self.sessions, holder);
        self.ledger.claim(position, reader, is_holder_connected)
    }

    fn longest_disconnected(&self) -> Option<Arc<SessionHandle>> {
        let disconnected = self.sessions.iter().filter(|other| !other.has_stream());
        disconnected
            .min_by_key(|other| other.about.waits_since.load(Ordering::Relaxed))
            .cloned()
    }
}

fn is_connected(sessions: &[Arc<SessionHandle>], key: u64) -> bool {
    let mut sessions = sessions.iter();
    sessions.any(|session| session.key == key && session.has_stream())
}

/// Why a session cannot be added to its account.
pub enum InsertSessionError {
    /// This session must end first. It has the same full JID, or belongs to a removed account with the same name.
    Taken(Arc<SessionHandle>),
    /// The account has reached its session limit. The session that has been disconnected longest, if any, can be closed.
    Full(Option<Arc<SessionHandle>>),
}

/// The ledger of an account whose last session has just ended.
struct RetainedLedger {
    /// A new account with the same name has a different archive, and must not get this ledger.
    account: Option<AccountId>,
    ledger: Ledger,
    /// How often [`Sessions::take_dirty_ledgers`] has run since the session ended.
    collections_survived: u8,
}

/// How many runs of [`Sessions::take_dirty_ledgers`] a retained ledger survives. By then its state is certainly in storage.
const RETAINED_COLLECTIONS: u8 = 2;

#[derive(Default)]
struct ShardState {
    entries: HashMap<BareJid, Box<Entry>, RandomState>,
    /// Acknowledgements are written with a delay. Ledgers stay here meanwhile, so that a new login does not get the same messages
    /// again.
    retained: HashMap<BareJid, RetainedLedger, RandomState>,
}

type Shard = Mutex<ShardState>;

/// All bound sessions on this member, by account.
pub struct Sessions {
    /// Lets a login that has not bound a resource yet detect that its account has changed.
    pub revocations: Arc<Revocations>,
    /// The other members of the cluster.
    pub peers: Peers,
    /// The hooks that are notified of what sessions do, or asked to allow it.
    pub hooks: Hooks,
    /// Other members' sessions that are known here, and local sessions that are known on other members.
    pub remote_sessions: RemoteSessions,
    hasher: RandomState,
    shards: Box<[Shard]>,
}

impl Default for Sessions {
    fn default() -> Sessions {
        Sessions::new(Peers::default())
    }
}

impl Sessions {
    /// Creates an empty registry.
    pub fn new(peers: Peers) -> Sessions {
        let shards = (0..SHARDS).map(|_| Mutex::default()).collect();
        Sessions {
            revocations: Arc::default(),
            peers,
            hooks: Hooks::default(),
            remote_sessions: RemoteSessions::default(),
            hasher: RandomState::default(),
            shards,
        }
    }

    fn shard(&self, bare: &str) -> &Shard {
        let hash = self.hasher.hash_one(bare);
        &self.shards[usize::try_from(hash % SHARDS as u64).expect("less than SHARDS")]
    }

    /// Calls `visit` with the account's entry under its lock. The entry is `None` if the account has no sessions.
    pub fn with<R>(&self, bare: &str, visit: impl FnOnce(Option<&mut Entry>) -> R) -> R {
        visit(
            self.shard(bare)
                .lock()
                .entries
                .get_mut(bare)
                .map(Box::as_mut),
        )
    }

    /// Adds a session if its account has fewer than `max`. A new ledger starts from `stored`, which was read at login.
    ///
    /// # Errors
    /// Returns the session that is in the way, or that the account is at its limit.
    pub fn insert(
        &self,
        handle: &Arc<SessionHandle>,
        stored: Acknowledged,
        max: usize,
    ) -> Result<(), InsertSessionError> {
        let mut shard = self.shard(handle.bare.as_str()).lock();
        let ShardState { entries, retained } = &mut *shard;
        let entry = entries.entry(handle.bare.clone()).or_insert_with(|| {
            let retained = retained.remove(handle.bare.as_str());
            let retained = retained.filter(|retained| retained.account == handle.account);
            Box::new(Entry {
                // Most accounts have one session.
                sessions: Vec::with_capacity(1),
                copied: Copied::default(),
                ledger: retained.map_or_else(
                    || Ledger::new(stored),
                    |retained| retained.ledger.reopened(),
                ),
            })
        });
        // Sessions of a removed account with the same name must end first, because their debts are different.
        let mut sessions = entry.sessions.iter();
        let conflicting = sessions.find(|other| {
            other.full.resource() == handle.full.resource() || other.account != handle.account
        });
        if let Some(conflicting) = conflicting {
            return Err(InsertSessionError::Taken(conflicting.clone()));
        }
        if entry.sessions.len() >= max {
            return Err(InsertSessionError::Full(entry.longest_disconnected()));
        }
        entry.sessions.push(handle.clone());
        Ok(())
    }

    /// Removes a session and passes its debts to the account's other sessions. `save` is called under the lock if the paid debts
    /// have changed. Returns true if this was the last session and the account is certainly owed nothing.
    pub fn remove(&self, handle: &SessionHandle, save: impl FnOnce(Acknowledged)) -> bool {
        self.remove_with(handle, save, |entry| {
            entry.ledger.release(handle.key);
            entry.request_owed_read();
        })
    }

    /// Removes a session that continues on another cluster member. Its debts are not passed to other sessions.
    pub fn remove_moved(&self, handle: &SessionHandle, save: impl FnOnce(Acknowledged)) {
        self.remove_with(handle, save, |_| {});
    }

    /// Removes a session, lets `handle_debts` deal with its debts, and retains the ledger if this was the account's last session.
    fn remove_with(
        &self,
        handle: &SessionHandle,
        save: impl FnOnce(Acknowledged),
        handle_debts: impl FnOnce(&mut Entry),
    ) -> bool {
        let mut shard = self.shard(handle.bare.as_str()).lock();
        let mut is_settled = false;
        let Some(entry) = shard.entries.get_mut(handle.bare.as_str()) else {
            return false;
        };
        entry.sessions.retain(|other| other.key != handle.key);
        handle_debts(entry);
        if let Some(acknowledged) = entry.ledger.take_dirty() {
            save(acknowledged);
        }
        if entry.sessions.is_empty()
            && let Some((bare, entry)) = shard.entries.remove_entry(handle.bare.as_str())
        {
            is_settled = entry.ledger.is_settled();
            let retained = RetainedLedger {
                account: handle.account,
                ledger: entry.ledger,
                collections_survived: 0,
            };
            shard.retained.insert(bare, retained);
        }
        is_settled
    }

    /// Drops the retained ledgers of accounts that have moved to another home.
    pub fn forget_retained_ledgers(&self, is_gone: impl Fn(&str) -> bool) {
        for shard in &self.shards {
            shard
                .lock()
                .retained
                .retain(|bare, _| !is_gone(bare.as_str()));
        }
    }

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

    /// Whether no account is online. Unlike [`Sessions::count`], it does not visit every account.
    pub fn is_empty(&self) -> bool {
        (self.shards.iter()).all(|shard| shard.lock().entries.is_empty())
    }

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

    /// Collects the paid debts of every account whose ledger has changed since the last call.
    pub(crate) fn take_dirty_ledgers(&self) -> Vec<(AccountId, Acknowledged)> {
        let mut dirty = Vec::new();
        for shard in &self.shards {
            let mut shard = shard.lock();
            shard.retained.retain(|_, retained| {
                retained.collections_survived += 1;
                retained.collections_survived <= RETAINED_COLLECTIONS
            });
            for entry in shard.entries.values_mut() {
                // Most ledgers are unchanged, and reading their sessions would cost two more cache misses each.
                if let Some(acknowledged) = entry.ledger.take_dirty()
                    && let Some(account) = entry.sessions.first().and_then(|handle| handle.account)
                {
                    dirty.push((account, acknowledged));
                }
            }
        }
        dirty
    }
}

#[cfg(test)]
mod tests;

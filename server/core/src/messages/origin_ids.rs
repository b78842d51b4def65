//! Tells without the database that a message is no resend, because its origin-id (XEP-0359) is new to an archive.
//!
//! Duplicate detection compares a session's first messages with the stored ones. Nearly all are new, and a message with an
//! origin-id can only repeat one with the same origin-id. So the home of an account or a room, the *owner*, keeps hashes of the
//! origin-ids in its archive. They are read once, in the background and for many owners at a time, and the archive writer adds
//! each later one.
//!
//! The hashes never show that a message is a duplicate. If one matches, or the owner's are unknown, the stored messages decide.
//! So they may include messages that were refused, deleted, or lost in a restore. But whatever stores a message past this
//! member's writer, such as an import or another home, must be followed by [`OriginIds::forget`] or `forget_where`.

use std::collections::{HashMap, HashSet, VecDeque};
use std::hash::{BuildHasher as _, Hash};
use std::sync::Arc;
use std::time::Duration;

use eider_base::clock;
use eider_storage::{AccountId, Error, RecentRange, Storage, Timestamp};
use eider_xmpp::payload::stanza_id::origin_id;
use eider_xmpp::stanza::Stanza;
use foldhash::fast::RandomState;
use parking_lot::Mutex;
use smallvec::SmallVec;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::message::Message;
use super::writer::Writer;
use crate::sessions::resends::RESEND_MAX_AGE;

const OWNERS_MAX: usize = 200_000;
/// An owner that outgrows this is forgotten, and read again when needed. That drops its old hashes.
const IDS_MAX: usize = 256;
/// The limits for reading one owner. They leave room for later messages.
const READ_IDS_MAX: usize = IDS_MAX * 3 / 4;
const READ_ROWS_MAX: u32 = 512;
const READ_BYTES_MAX: u64 = 256 * 1024;
/// A resend mark counts from the start of its session, so it can reach back a few minutes more than [`RESEND_MAX_AGE`].
const READ_MARGIN: Duration = Duration::from_secs(600);

const BATCH_OWNERS: usize = 16;
/// Lets a batch fill, and limits the load on the database when everybody logs in at once.
const BATCH_PAUSE: Duration = Duration::from_millis(100);
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// How often the owners are forgotten that have not been used for [`RESEND_MAX_AGE`].
const SWEEP_INTERVAL: Duration = Duration::from_secs(600);

/// The value of [`Id::session`] if the sender is unknown.
const ANY_SESSION: u32 = 0;

#[derive(Clone, Copy)]
struct Id {
    hash: u32,
    /// The hash of the session that sent it. A client resends only what an earlier session has sent.
    session: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Queued,
    /// The read may miss the messages that are submitted from now on, so they are added already.
    Reading,
    /// The hashes cover all messages since this time.
    Known(Timestamp),
    /// The recent messages are too many, or not all in the archive. The owner is tried again when it has expired.
    Unavailable,
}

struct Owner {
    bare: Box<str>,
    stage: Stage,
    ids: Vec<Id>,
    used_at: Instant,
}

#[derive(Default)]
struct State {
    owners: HashMap<AccountId, Owner, RandomState>,
    /// The owners to read. It can also name some that have been forgotten.
    queue: VecDeque<AccountId>,
}

/// The hash of a message's origin-id, and the owners for which the message is stored.
pub(super) struct Submitted {
    hash: u32,
    owners: SmallVec<AccountId, 3>,
}

/// The hashes of the recent origin-ids of the accounts and rooms that this member serves.
#[derive(Default)]
pub struct OriginIds {
    state: Mutex<State>,
    queued: Notify,
    hasher: RandomState,
}

impl OriginIds {
    fn hash(&self, value: impl Hash) -> u32 {
        self.hasher.hash_one(value) as u32
    }

    fn hash_of(&self, stanza: &Stanza) -> Option<u32> {
        let id = origin_id(stanza).filter(|id| !id.is_empty())?;
        Some(self.hash(id))
    }

    /// Queues a background read of this archive's origin-ids, unless they are cached. `bare` is the owner's address.
    pub fn prepare(&self, owner: AccountId, bare: &str) {
        self.prepare_in(&mut self.state.lock(), owner, bare);
    }

    fn prepare_in(&self, state: &mut State, owner: AccountId, bare: &str) {
        let is_full = state.owners.len().max(state.queue.len()) >= OWNERS_MAX;
        if is_full || state.owners.contains_key(&owner) {
            return;
        }

        let queued = Owner {
            bare: bare.into(),
            stage: Stage::Queued,
            ids: Vec::new(),
            used_at: Instant::now(),
        };
        state.owners.insert(owner, queued);
        state.queue.push_back(owner);
        self.queued.notify_one();
    }

    /// Whether it is certain that no other session has sent a message with this origin-id, among those that the owner has stored
    /// within `RESEND_MAX_AGE` or is storing.
    pub fn is_new(&self, owner: AccountId, bare: &str, stanza: &Stanza, session: u64) -> bool {
        let since = clock::timestamp().minus_seconds(RESEND_MAX_AGE.as_secs());
        self.is_new_since(owner, bare, stanza, session, since)
    }

    /// Like [`OriginIds::is_new`], for the messages after `since`.
    pub fn is_new_since(
        &self,
        owner: AccountId,
        bare: &str,
        stanza: &Stanza,
        session: u64,
        since: Timestamp,
    ) -> bool {
        let Some(hash) = self.hash_of(stanza) else {
            return false;
        };
        // This is odd, and so never `ANY_SESSION`.
        let session = self.hash(session) | 1;

        let mut state = self.state.lock();
        let Some(known) = state.owners.get_mut(&owner) else {
            self.prepare_in(&mut state, owner, bare);
            return false;
        };
        if !matches!(known.stage, Stage::Known(covered) if covered <= since) {
            return false;
        }
        known.used_at = Instant::now();

        // A hash is added with a session only if it is the first of its value.
        if let Some(earlier) = known.ids.iter().find(|id| id.hash == hash) {
            return earlier.session == session;
        }
        let has_room = known.ids.len() < IDS_MAX;
        if has_room {
            known.ids.push(Id { hash, session });
        }
        has_room
    }

    /// The argument for [`OriginIds::add`]. `None` if the message has no origin-id, or leaves nothing to compare with.
    pub(super) fn submitted(&self, message: &Message) -> Option<Submitted> {
        let rows = message.rows.iter().map(|row| row.owner);
        let key = message.resend_key.as_ref().map(|key| key.account);
        let owners: SmallVec<AccountId, 3> = rows.chain(key).collect();
        if owners.is_empty() {
            return None;
        }
        let hash = self.hash_of(&message.stanza)?;
        Some(Submitted { hash, owners })
    }

    /// Adds a message that the writer has queued. Were it added earlier, a read that starts in between would miss it.
    pub(super) fn add(&self, Submitted { hash, owners }: Submitted) {
        let mut state = self.state.lock();
        for owner in owners {
            let Some(known) = state.owners.get_mut(&owner) else {
                continue;
            };
            let is_collecting = matches!(known.stage, Stage::Reading | Stage::Known(_));
            if !is_collecting || known.ids.iter().any(|id| id.hash == hash) {
                continue;
            }

            if known.ids.len() < IDS_MAX {
                known.used_at = Instant::now();
                known.ids.push(Id {
                    hash,
                    session: ANY_SESSION,
                });
            } else {
                state.owners.remove(&owner);
            }
        }
    }

    pub fn forget(&self, owner: AccountId) {
        self.state.lock().owners.remove(&owner);
    }

    /// The prepared owners whose bare JIDs are selected.
    pub fn owners_where(&self, is_selected: impl Fn(&str) -> bool) -> HashSet<AccountId> {
        let state = self.state.lock();
        let selected = state
            .owners
            .iter()
            .filter(|(_, owner)| is_selected(&owner.bare));
        selected.map(|(id, _)| *id).collect()
    }

    /// Forgets the owners whose bare JIDs are selected.
    pub fn forget_where(&self, is_selected: impl Fn(&str) -> bool) {
        let mut state = self.state.lock();
        state.owners.retain(|_, owner| !is_selected(&owner.bare));
    }

    /// Reads the owners that are prepared, and has the storage prepare their first commits, for as long as the server runs.
    /// `writer` must be the one that has these hashes.
    pub async fn run(self: Arc<Self>, storage: Arc<dyn Storage>, writer: Writer) {
        let mut swept_at = Instant::now();
        loop {
            if swept_at.elapsed() >= SWEEP_INTERVAL {
                swept_at = Instant::now();
                let mut state = self.state.lock();
                let is_used = |owner: &Owner| owner.used_at.elapsed() < RESEND_MAX_AGE;
                state.owners.retain(|_, owner| is_used(owner));
            }
            if self.state.lock().queue.is_empty() {
                let _ = tokio::time::timeout(SWEEP_INTERVAL, self.queued.notified()).await;
                continue;
            }

            tokio::time::sleep(BATCH_PAUSE).await;
            let owners = self.start_batch();
            if let Err(error) = self.read(&*storage, &writer, &owners).await {
                tracing::debug!(%error, "cannot read the origin-ids of recent messages");
                owners.iter().for_each(|owner| self.forget(*owner));
                tokio::time::sleep(RETRY_PAUSE).await;
                continue;
            }
            storage.archive_prepare_commits(&owners).await;
        }
    }

    /// Takes the next owners from the queue.
    fn start_batch(&self) -> Vec<AccountId> {
        let mut state = self.state.lock();
        let mut batch = Vec::new();
        while batch.len() < BATCH_OWNERS
            && let Some(id) = state.queue.pop_front()
        {
            if let Some(owner) = state.owners.get_mut(&id)
                && owner.stage == Stage::Queued
            {
                owner.stage = Stage::Reading;
                batch.push(id);
            }
        }
        batch
    }

    async fn read(
        &self,
        storage: &dyn Storage,
        writer: &Writer,
        owners: &[AccountId],
    ) -> Result<(), Error> {
        if !writer.settled().await {
            return Err(Error::Unavailable(
                "pending commits did not finish in time".into(),
            ));
        }
        let range = RecentRange {
            since: clock::timestamp().minus_seconds((RESEND_MAX_AGE + READ_MARGIN).as_secs()),
            last_seconds: RESEND_MAX_AGE.as_secs() as u32,
            rows_max: READ_ROWS_MAX,
            bytes_max: READ_BYTES_MAX,
        };
        let mut recent = storage.archive_recent_stanzas(owners, range).await?;

        let parsed_hash = |bytes| self.hash_of(&Stanza::parse_stored(bytes).ok()?);
        for owner in owners {
            let hashes: Option<Vec<u32>> = recent
                .remove(owner)
                .map(|stanzas| stanzas.into_iter().filter_map(parsed_hash).collect());
            self.finish(*owner, hashes, range.since);
        }
        Ok(())
    }

    fn finish(&self, owner: AccountId, hashes: Option<Vec<u32>>, since: Timestamp) {
        let mut state = self.state.lock();
        // If the owner was forgotten during the read, the result may lack messages.
        let owner = state.owners.get_mut(&owner);
        let Some(owner) = owner.filter(|owner| owner.stage == Stage::Reading) else {
            return;
        };

        match hashes {
            Some(hashes) if owner.ids.len() + hashes.len() <= READ_IDS_MAX => {
                owner.stage = Stage::Known(since);
                owner.ids.extend(hashes.into_iter().map(|hash| Id {
                    hash,
                    session: ANY_SESSION,
                }));
            }
            _ => {
                owner.stage = Stage::Unavailable;
                owner.ids = Vec::new();
            }
        }
    }
}

#[cfg(test)]
mod tests;

//! openraft's state machine over [`State`], behind one read-write lock. Results of apply go to waiting callers and to watches.
//! Snapshots are built elsewhere and only handed out here.
//!
//! `apply` and the swap of an installed snapshot catch panics: openraft notices a dead state machine only at its next command.
//!
//! The `Hub` delivers changes to watches, and `Pacing` delays appends while too many entries wait to be applied.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use openraft::storage::RaftStateMachine;
use openraft::{AnyError, EntryPayload, OptionalSend, RaftSnapshotBuilder, StorageIOError};
use parking_lot::{Mutex, RwLock, RwLockReadGuard};

use super::backpressure::Pacing;
use super::log_store::ReadGate;
use super::types::{
    Entry, Error, LogId, Snapshot, SnapshotFile, SnapshotMeta, StorageError, StoredMembership,
    Types, decode_meta, encode_meta, to_log_id,
};
use crate::entry::EntryBody;
use crate::limits::DIFFERENCE_CHANGES;
use crate::log;
use crate::membership::Hashes;
use crate::notifier::Notifier;
use crate::observe::{MemberEvent, Observer};
use crate::snapshot::publish::{Published, Snapshots};
use crate::spawner::{Spawner, free};
use crate::state::{self, Applied, Members, State};
use crate::waiters::Waiters;
use crate::watch::{self, Hub};

/// The state and the metadata that changes together with it.
struct Live {
    state: State,
    applied: Option<LogId>,
    membership: StoredMembership,
    /// Hashes of the state at recent indexes. Members compare them to detect a state that has diverged.
    hashes: Hashes,
    /// Set when an apply fails partway or the machine is closed. The state must not be read afterwards.
    failed: bool,
    /// Totals since startup.
    applied_entries: u64,
    applied_bytes: u64,
}

/// Counters of applied entries.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    /// The index after the last applied entry.
    pub(crate) next: u64,
    /// Totals since startup.
    pub(crate) entries: u64,
    pub(crate) bytes: u64,
    /// The current number of keys.
    pub(crate) keys: u64,
}

/// A shared handle to the state machine.
#[derive(Clone)]
pub(crate) struct Machine(Arc<Shared>);

struct Shared {
    live: RwLock<Live>,
    hub: Hub,
    waiters: Waiters,
    snapshots: Snapshots,
    pacing: Arc<Pacing>,
    /// The index up to which entries must be applied after a restart before the state may be read.
    read_gate: Arc<ReadGate>,
    observer: Observer,
    spawner: Arc<dyn Spawner>,
    applied_changed: Notifier,
    /// The last result of `reportable_snapshot`.
    reported_snapshot: Mutex<Option<Published>>,
    /// Notified when the table of members may have changed.
    members_changed: Notifier,
}

/// The state machine's dependencies.
pub(super) struct MachineDeps {
    pub(super) hub: Hub,
    pub(super) waiters: Waiters,
    pub(super) snapshots: Snapshots,
    pub(super) pacing: Arc<Pacing>,
    pub(super) read_gate: Arc<ReadGate>,
    pub(super) observer: Observer,
    pub(super) spawner: Arc<dyn Spawner>,
}

fn bytes_of(entry: &Entry) -> u64 {
    match &entry.payload {
        EntryPayload::Normal(command) => command.logged_bytes() as u64,
        EntryPayload::Blank | EntryPayload::Membership(_) => 1,
    }
}

impl Machine {
    /// `meta` is the metadata of the snapshot that `state` came from.
    pub(super) fn new(state: State, meta: Option<&[u8]>, deps: MachineDeps) -> Result<Self, Error> {
        let (applied, membership) = meta.map_or(Ok(Default::default()), decode_meta)?;
        let MachineDeps {
            hub,
            waiters,
            snapshots,
            pacing,
            read_gate,
            observer,
            spawner,
        } = deps;
        let live = Live {
            state,
            applied,
            membership,
            hashes: Hashes::default(),
            failed: false,
            applied_entries: 0,
            applied_bytes: 0,
        };
        Ok(Self(Arc::new(Shared {
            live: RwLock::new(live),
            hub,
            waiters,
            snapshots,
            pacing,
            read_gate,
            observer,
            spawner,
            applied_changed: Notifier::default(),
            reported_snapshot: Mutex::default(),
            members_changed: Notifier::default(),
        })))
    }

    /// The state, or `None` while it is still catching up after a restart, and after a failure or shutdown.
    pub(crate) fn read(&self) -> Option<impl std::ops::Deref<Target = State>> {
        let live = self.0.live.read();
        let is_readable = live.next_index() >= self.0.read_gate.next() && !live.failed;
        is_readable.then(|| RwLockReadGuard::map(live, |live| &live.state))
    }

    /// The last applied entry. Also `None` after a failed apply or a shutdown.
    pub(crate) fn applied(&self) -> Option<log::LogId> {
        let live = self.0.live.read();
        live.applied.filter(|_| !live.failed).map(to_log_id)
    }

    pub(crate) fn hub(&self) -> &Hub {
        &self.0.hub
    }

    pub(crate) fn progress(&self) -> Progress {
        let live = self.0.live.read();
        Progress {
            next: live.next_index(),
            entries: live.applied_entries,
            bytes: live.applied_bytes,
            keys: live.state.map().len() as u64,
        }
    }

    /// Waits until the entry at `index` is applied. Returns `false` if the store stops first.
    pub(crate) async fn wait_applied(&self, index: u64) -> bool {
        let ready = || {
            let live = self.0.live.read();
            let done = live.next_index() > index && !live.failed;
            (done || live.failed).then_some(done)
        };
        self.0.applied_changed.wait(ready).await
    }

    /// The newest recorded state hash and its index, for comparison with other members.
    pub(crate) fn newest_hash(&self) -> Option<(u64, u128)> {
        self.0.live.read().hashes.newest()
    }

    /// The state hash after the entry at `index`, if it is still kept.
    pub(crate) fn hash_at(&self, index: u64) -> Option<u128> {
        self.0.live.read().hashes.at(index)
    }

    /// Simulates a diverged state.
    #[cfg(test)]
    pub(crate) fn plant_other_hashes(&self) {
        self.0.live.write().hashes.plant();
    }

    /// The log id of the last applied membership.
    pub(crate) fn membership_id(&self) -> Option<log::LogId> {
        self.0.live.read().membership.log_id().map(to_log_id)
    }

    pub(crate) fn cluster_format(&self) -> u16 {
        self.0.live.read().state.cluster_format()
    }

    /// The registered members. Unlike [`Machine::read`], this also works while catching up after a restart.
    pub(crate) fn members(&self) -> Arc<Members> {
        self.0.live.read().state.shared_members().clone()
    }

    /// Waits until the table of members differs from `known`. Returns `None` if the store has stopped.
    pub(crate) async fn wait_members(&self, known: &Arc<Members>) -> Option<Arc<Members>> {
        let ready = || {
            let live = self.0.live.read();
            if live.failed {
                return Some(None);
            }
            let members = live.state.shared_members();
            (!Arc::ptr_eq(members, known)).then(|| Some(members.clone()))
        };
        self.0.members_changed.wait(ready).await
    }

    /// Clones the state and its snapshot metadata. Returns `None` if no applied entry is newer than the published snapshot.
    pub(super) fn capture(&self) -> Result<Option<(State, Vec<u8>)>, Error> {
        let published = self.0.snapshots.published();
        self.clone_if_newer(published.map(|published| published.index))
    }

    /// Clones the state and its snapshot metadata, if an entry later than `after` has been applied.
    fn clone_if_newer(&self, after: Option<u64>) -> Result<Option<(State, Vec<u8>)>, Error> {
        let live = self.0.live.read();
        let applied = live.applied.filter(|_| !live.failed);
        let new = applied.filter(|applied| Some(applied.index) > after);
        let Some(new) = new else {
            return Ok(None);
        };
        let meta = encode_meta(Some(new), &live.membership)?;
        Ok(Some((live.state.clone(), meta)))
    }

    /// The state and metadata for a backup. Returns `None` if nothing is applied or the store has failed.
    pub(crate) fn to_save(&self) -> Result<Option<(State, Vec<u8>)>, String> {
        self.clone_if_newer(None).map_err(|error| error.to_string())
    }

    /// Stops serving and wakes all waiters.
    pub(crate) fn close(&self) {
        self.0.live.write().failed = true;
        self.0.snapshots.close();
        self.0.pacing.fail();
        self.0.waiters.close();
        self.0.hub.close();
        self.0.applied_changed.notify_all();
        self.0.members_changed.notify_all();
    }

    /// Applies one entry, then notifies watches and waiting callers. After an error or a panic, the state is unusable.
    fn apply_one(&self, entry: &Entry) -> Result<(), String> {
        let index = entry.log_id.index;
        let empty_body = EntryBody::default();
        let body = match &entry.payload {
            EntryPayload::Normal(command) => command.body(),
            EntryPayload::Blank | EntryPayload::Membership(_) => &empty_body,
        };
        let mut live = self.0.live.write();
        if live.failed {
            return Err("an earlier entry could not be applied".into());
        }
        let applied = catch_unwind(AssertUnwindSafe(|| live.apply(entry, body)));
        let applied = match applied {
            Ok(Ok(applied)) => applied,
            Ok(Err(error)) => {
                live.failed = true;
                return Err(error.to_string());
            }
            Err(_) => {
                live.failed = true;
                return Err(format!("applying entry {index} panicked"));
            }
        };
        let id = to_log_id(entry.log_id);
        self.0.observer.see(|| MemberEvent::Applied {
            id,
            hash: live.state.hash(),
        });
        drop(live);
        self.0.hub.publish(&applied.events);
        self.0.waiters.applied(body, applied);
        self.0.pacing.applied(index);
        self.0.applied_changed.notify_all();
        // Only internal commands, such as a registration, change the table of members.
        if body.command.is_some() {
            self.0.members_changed.notify_all();
        }
        Ok(())
    }

    /// Replaces the state with that of a snapshot, and sends the differences to the watches.
    fn replace_state(&self, meta: &SnapshotMeta, state: State) {
        // Only this task changes the state, so the comparison can run on a clone without blocking readers.
        let old = self.0.live.read().state.clone();
        // `None` if there are too many changes to list. The watches are then told to resynchronise.
        let events = watch::installed(&old, &state, DIFFERENCE_CHANGES);
        let mut live = self.0.live.write();
        live.state = state.clone();
        live.applied = meta.last_log_id;
        live.membership = meta.last_membership.clone();
        drop(live);
        // Freeing a million records takes tens of milliseconds, and the core may be waiting for this call.
        free(&*self.0.spawner, old);
        self.0.hub.install(events.as_deref(), state.revision());
        self.0.waiters.installed(&state);
        if let Some(last) = meta.last_log_id {
            self.0.pacing.applied(last.index);
            let (id, hash) = (to_log_id(last), state.hash());
            self.0.observer.see(|| MemberEvent::Installed { id, hash });
        }
        self.0.applied_changed.notify_all();
        self.0.members_changed.notify_all();
    }

    /// The newest published snapshot that may be reported to openraft. A received snapshot is published before it is installed,
    /// and openraft would skip the installation if it learned of it earlier.
    pub(super) fn reportable_snapshot(&self) -> Option<Published> {
        let newest = self.0.snapshots.published();
        let next = self.0.live.read().next_index();
        let mut reported = self.0.reported_snapshot.lock();
        if let Some(newest) = newest.filter(|newest| newest.index < next) {
            *reported = Some(newest);
        }
        reported.clone()
    }

    fn current_snapshot(&self) -> Result<Option<Snapshot>, StorageError> {
        let Some(published) = self.reportable_snapshot() else {
            return Ok(None);
        };
        let meta = meta_of(&published)
            .map_err(|error| StorageIOError::read_snapshot(None, AnyError::new(&error)))?;
        // openraft needs only the metadata. `snapshot_sender` reads the data from the published file.
        let snapshot = Box::default();
        Ok(Some(Snapshot { meta, snapshot }))
    }
}

fn meta_of(published: &Published) -> Result<SnapshotMeta, Error> {
    let (last_log_id, last_membership) = decode_meta(&published.meta)?;
    Ok(SnapshotMeta {
        last_log_id,
        last_membership,
        snapshot_id: published.index.to_string(),
    })
}

impl Live {
    fn next_index(&self) -> u64 {
        self.applied.map_or(0, |id| id.index + 1)
    }

    fn apply(&mut self, entry: &Entry, body: &EntryBody) -> Result<Applied, state::Error> {
        let index = entry.log_id.index;
        let applied = match &entry.payload {
            EntryPayload::Normal(_) => self.state.apply(index, body)?,
            EntryPayload::Blank => self.state.pass(index).map(|()| Applied::default())?,
            EntryPayload::Membership(membership) => {
                self.state.pass(index)?;
                let at = Some(entry.log_id);
                self.membership = StoredMembership::new(at, membership.clone());
                Applied::default()
            }
        };
        self.applied = Some(entry.log_id);
        self.hashes.applied(index, || self.state.hash());
        self.applied_entries += 1;
        self.applied_bytes += bytes_of(entry);
        Ok(applied)
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), StorageError> {
        let live = self.0.live.read();
        Ok((live.applied, live.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<()>, StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut results = Vec::new();
        for entry in entries {
            if let Err(reason) = self.apply_one(&entry) {
                self.close();
                let error = AnyError::error(reason);
                return Err(StorageIOError::apply(entry.log_id, error).into());
            }
            results.push(());
        }
        Ok(results)
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<SnapshotFile>, StorageError> {
        Ok(Box::default())
    }

    /// Only replaces the state in memory. `snapshot_receiver` has already read the snapshot, verified it and made it durable.
    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Box<SnapshotFile>,
    ) -> Result<(), StorageError> {
        let signature = Some(meta.signature());
        let Some(state) = snapshot.state else {
            let error = AnyError::error("a snapshot without a state");
            return Err(StorageIOError::read_snapshot(signature, error).into());
        };
        let swapped = catch_unwind(AssertUnwindSafe(|| self.replace_state(meta, state)));
        if swapped.is_err() {
            self.close();
            let error = AnyError::error("installing a snapshot panicked");
            return Err(StorageIOError::read_snapshot(signature, error).into());
        }
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, StorageError> {
        self.current_snapshot()
    }
}

impl RaftSnapshotBuilder<Types> for Machine {
    /// Returns the published snapshot, which `compaction` built before it triggered this call.
    async fn build_snapshot(&mut self) -> Result<Snapshot, StorageError> {
        self.current_snapshot()?.ok_or_else(|| {
            let error = AnyError::error("no snapshot is published");
            StorageIOError::read_snapshot(None, error).into()
        })
    }
}

//! XEP-0012 §4: records when an account was last online. The time is written in the background, so that closing a session never
//! waits for the database.

use std::collections::HashMap;
use std::sync::Arc;

use eider_base::metrics::Metrics;
use eider_base::{clock, retry, tasks};
use eider_storage::{AccountId, LastActivity, Storage, Timestamp};
use futures_util::stream::{self, StreamExt as _};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The maximum number of accounts whose last activity waits to be written.
const WAITING_MAX: usize = 20_000;
/// The number of concurrent writes. The database engines batch writes that wait together.
const WRITES_AT_ONCE: usize = 8;
/// A longer status text is truncated.
const STATUS_MAX_BYTES: usize = 1_024;

/// Writes each account's latest activity in the background.
pub struct LastActivities {
    shared: Arc<Shared>,
    storage: Arc<dyn Storage>,
    started: std::sync::Once,
}

#[derive(Default)]
struct Shared {
    waiting: Mutex<HashMap<AccountId, LastActivity>>,
    added: Notify,
}

impl LastActivities {
    pub fn new(storage: Arc<dyn Storage>) -> LastActivities {
        LastActivities {
            shared: Arc::default(),
            storage,
            started: std::sync::Once::new(),
        }
    }

    /// Records that the account has become unavailable, with its last status text.
    pub fn note(&self, account: AccountId, status: String) {
        self.note_at(account, clock::timestamp(), status);
    }

    /// Like [`LastActivities::note`], for an earlier time.
    pub fn note_at(&self, account: AccountId, at: Timestamp, mut status: String) {
        let end = status.floor_char_boundary(STATUS_MAX_BYTES);
        status.truncate(end);
        let mut waiting = self.shared.waiting.lock();
        if waiting.len() >= WAITING_MAX && !waiting.contains_key(&account) {
            return;
        }
        waiting.insert(account, LastActivity { at, status });
        drop(waiting);
        self.shared.added.notify_one();
        self.started.call_once(|| {
            let (shared, storage) = (Arc::downgrade(&self.shared), self.storage.clone());
            tasks::spawn(async move {
                while let Some(shared) = shared.upgrade() {
                    write_all(&shared, &*storage).await;
                }
            });
        });
    }

    pub fn measure(&self, metrics: &Metrics) {
        let waiting = self.shared.waiting.lock().len();
        metrics.limit("last_activity_queue", waiting, WAITING_MAX);
    }

    /// An account's last activity, if it is still waiting to be written.
    pub fn waiting(&self, account: AccountId) -> Option<LastActivity> {
        self.shared.waiting.lock().get(&account).cloned()
    }
}

impl Drop for LastActivities {
    fn drop(&mut self) {
        self.shared.added.notify_one();
    }
}

async fn write(storage: &dyn Storage, id: AccountId, last: &LastActivity) {
    let written = retry::while_transient(|| storage.account_set_last_activity(id, last));
    if let Err(error) = written.await {
        tracing::warn!(%error, "cannot store the last activity of an account");
    }
}

async fn write_all(shared: &Shared, storage: &dyn Storage) {
    shared.added.notified().await;
    let waiting = shared.waiting.lock().clone();
    let writing = stream::iter(waiting).for_each_concurrent(WRITES_AT_ONCE, async |(id, last)| {
        write(storage, id, &last).await;
        // The entry stays in memory until it can be read from the database.
        let mut waiting = shared.waiting.lock();
        if waiting.get(&id) == Some(&last) {
            waiting.remove(&id);
        }
    });
    writing.await;
}

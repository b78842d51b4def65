//! Prefix watches. A watcher receives every event after its scan, or `Resync`. Events are never dropped silently.
//!
//! Events are published after readers can see them in the state, so a watcher that receives `Resync{at}` finds at least
//! revision `at` when it scans.
//!
//! When a run is declared dead, its keys read as orphaned until they are removed.

use crate::ids::{Incarnation, Revision};
use crate::limits::{RECENT_EVENTS_BYTES, WATCH_BACKLOG_BYTES, WATCHES};
use crate::state::map::{Change, difference};
use crate::state::{self, State};
use bytes::Bytes;
use parking_lot::Mutex;
use queue::{Queue, Ring};
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

mod queue;

/// Why a watch could not be created.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("there are {limit} watches already")]
    TooMany { limit: usize },
    #[error("the store is closed")]
    Closed,
}

/// An event delivered to a watcher. Revisions never decrease.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// The key was written at `revision`. `owner` is the member process whose death orphans the key.
    Put {
        key: Bytes,
        value: Bytes,
        revision: Revision,
        owner: Option<Incarnation>,
    },
    /// Deleted by a caller, or because its owner died. After a snapshot install, `revision` is that of the new state.
    Removed { key: Bytes, revision: Revision },
    /// All keys owned by `owner`, whatever their prefix, read as orphaned from here on.
    Orphaned {
        owner: Incarnation,
        revision: Revision,
    },
    /// Events were missed. No more arrive until the watcher scans again and calls [`Watch::resume`].
    Resync { at: Revision },
}

#[derive(Clone, Copy, Debug)]
pub struct HubLimits {
    /// Watches at one time.
    pub watches: usize,
    /// Maximum bytes queued for one watcher: keys, values, and 64 per event.
    pub backlog_bytes: usize,
    /// Maximum bytes of recent events kept for watches that start at an older revision.
    pub recent_bytes: usize,
}

impl Default for HubLimits {
    fn default() -> Self {
        Self {
            watches: WATCHES,
            backlog_bytes: WATCH_BACKLOG_BYTES,
            recent_bytes: RECENT_EVENTS_BYTES,
        }
    }
}

/// Recent events and all watchers.
#[derive(Clone)]
pub struct Hub(Arc<Mutex<Inner>>);

struct Inner {
    limits: HubLimits,
    /// The recent events, which are replayed to watches that start at an older revision.
    ring: Ring,
    /// Watchers by prefix.
    watchers: BTreeMap<Bytes, Vec<Arc<Mutex<Queue>>>>,
    /// The number of prefixes of each length. An event looks up only the prefixes of its key that have these lengths.
    lengths: BTreeMap<usize, usize>,
    watch_count: usize,
    closed: bool,
}

/// One watcher. Dropping it ends the watch.
pub struct Watch {
    hub: Hub,
    queue: Arc<Mutex<Queue>>,
}

/// The events that lead from `old` to the installed snapshot `new`. Changes that were undone in between are not included. Returns
/// `None` if there are more than `limit` changes, or if `new` is older.
pub fn installed(old: &State, new: &State, limit: usize) -> Option<Vec<state::Event>> {
    let at = new.revision();
    if at < old.revision() {
        return None;
    }
    let (mut events, mut removals) = (Vec::new(), Vec::new());
    for change in difference(old.map(), new.map(), limit)? {
        match change {
            Change::Put(record) => events.push(state::Event::Put(record)),
            Change::Removed(key) => removals.push(state::Event::Removed { key, revision: at }),
        }
    }
    events.sort_by_key(state::Event::revision);
    events.append(&mut removals);
    // Newly dead runs: those alive in `old`, and those that started and died in between and left keys. A run is alive as long as
    // the state has its window (its recent proposal results).
    let previously_live = old.windows().map(|(owner, _)| owner);
    let ended = previously_live.filter(|owner| new.window(*owner).is_none());
    let old_orphan_owners: BTreeSet<_> = old.orphaned_owners().collect();
    let new_orphan_owners = new
        .orphaned_owners()
        .filter(|owner| !old_orphan_owners.contains(owner));
    let dead: BTreeSet<_> = ended.chain(new_orphan_owners).collect();
    let orphaned = |owner| state::Event::Orphaned {
        owner,
        revision: at,
    };
    events.extend(dead.into_iter().map(orphaned));
    Some(events)
}

impl Hub {
    /// Creates an empty hub. `at` is the revision of the state that readers see.
    pub fn new(at: Revision, limits: HubLimits) -> Self {
        Self(Arc::new(Mutex::new(Inner {
            limits,
            ring: Ring::new(at),
            watchers: BTreeMap::new(),
            lengths: BTreeMap::new(),
            watch_count: 0,
            closed: false,
        })))
    }

    /// Publishes the events of a log entry. Each event has the next revision; if one is skipped, all watchers must resync.
    pub fn publish(&self, events: &[state::Event]) {
        let mut wakers = Vec::new();
        let mut inner = self.0.lock();
        for event in events {
            if event.revision().0 != inner.ring.last.0 + 1 {
                inner.restart(None, event.revision(), &mut wakers);
                continue;
            }
            let limits = inner.limits;
            inner.ring.push(event.clone(), limits.recent_bytes);
            inner.for_each_watcher(event.key(), |queue| {
                queue.push(event, limits.backlog_bytes, &mut wakers);
            });
        }
        drop(inner);
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Publishes the result of [`installed`], or `Resync` for `None`. `at` is the revision of the new state.
    pub fn install(&self, events: Option<&[state::Event]>, at: Revision) {
        let mut wakers = Vec::new();
        self.0.lock().restart(events, at, &mut wakers);
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Watches the keys that start with `prefix` for events after revision `from` (usually that of a scan), or from now on. If
    /// some of those events are no longer kept, the first event is `Resync`.
    pub fn watch(&self, prefix: &[u8], from: Option<Revision>) -> Result<Watch, Error> {
        let mut inner = self.0.lock();
        if inner.closed {
            return Err(Error::Closed);
        }
        let limit = inner.limits.watches;
        if inner.watch_count >= limit {
            return Err(Error::TooMany { limit });
        }
        let prefix = Bytes::copy_from_slice(prefix);
        let mut queue = Queue::new(prefix.clone());
        let from = from.unwrap_or(inner.ring.last);
        inner.replay(&mut queue, from);
        let queue = Arc::new(Mutex::new(queue));
        inner.watch_count += 1;
        if !inner.watchers.contains_key(&prefix) {
            *inner.lengths.entry(prefix.len()).or_default() += 1;
        }
        let queues = inner.watchers.entry(prefix).or_default();
        queues.push(queue.clone());
        let hub = self.clone();
        Ok(Watch { hub, queue })
    }

    /// Closes all watches. Queued events are still delivered.
    pub fn close(&self) {
        let mut wakers = Vec::new();
        let mut inner = self.0.lock();
        inner.closed = true;
        inner.for_each_watcher(None, |queue| {
            queue.closed = true;
            wakers.extend(queue.waker.take());
        });
        drop(inner);
        wakers.into_iter().for_each(Waker::wake);
    }

    /// The number of open watches.
    pub fn watches(&self) -> usize {
        self.0.lock().watch_count
    }
}

impl Inner {
    /// Visits the watchers whose prefix matches `key`, or all watchers for `None`.
    fn for_each_watcher(&self, key: Option<&[u8]>, mut visit: impl FnMut(&mut Queue)) {
        let mut visit_all = |queues: &Vec<Arc<Mutex<Queue>>>| {
            queues.iter().for_each(|queue| visit(&mut queue.lock()));
        };
        let Some(key) = key else {
            return self.watchers.values().for_each(visit_all);
        };
        for length in self.lengths.keys() {
            let prefix = key.get(..*length);
            if let Some(found) = prefix.and_then(|prefix| self.watchers.get(prefix)) {
                visit_all(found);
            }
        }
    }

    /// Empties the ring after the state has jumped to revision `at`. Watchers get the `events` that lead there, or else `Resync`.
    fn restart(&mut self, events: Option<&[state::Event]>, at: Revision, wakers: &mut Vec<Waker>) {
        self.ring.restart(at);
        let limit = self.limits.backlog_bytes;
        self.for_each_watcher(None, |queue| match events {
            Some(events) => {
                for event in events {
                    queue.push(event, limit, wakers);
                }
                // The ring was cleared, so a pending `Resync` must name at least the installed revision.
                queue.resync = queue.resync.map(|waiting| waiting.max(at));
            }
            None => queue.require_resync(at, wakers),
        });
    }

    fn replay(&self, queue: &mut Queue, from: Revision) {
        queue.after = from;
        let mut unused_wakers = Vec::new();
        match self.ring.after(from) {
            Some(events) => {
                for event in events {
                    queue.push(event, self.limits.backlog_bytes, &mut unused_wakers);
                }
            }
            None => queue.require_resync(self.ring.last, &mut unused_wakers),
        }
    }

    fn remove(&mut self, removed: &Arc<Mutex<Queue>>) {
        let prefix = removed.lock().prefix.clone();
        let Some(queues) = self.watchers.get_mut(&prefix) else {
            return;
        };
        queues.retain(|queue| !Arc::ptr_eq(queue, removed));
        self.watch_count -= 1;
        if !queues.is_empty() {
            return;
        }
        self.watchers.remove(&prefix);
        let length = prefix.len();
        let prefixes = self.lengths.get_mut(&length);
        let prefixes = prefixes.expect("each prefix was counted");
        *prefixes -= 1;
        if *prefixes == 0 {
            self.lengths.remove(&length);
        }
    }
}

impl Watch {
    /// Waits for the next event. Returns `None` once the store is closed and all queued events are delivered.
    pub async fn next(&mut self) -> Option<Event> {
        poll_fn(|context| self.poll_next(context)).await
    }

    pub fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Event>> {
        let mut queue = self.queue.lock();
        if let Some(event) = queue.take() {
            return Poll::Ready(Some(event));
        }
        if queue.closed {
            return Poll::Ready(None);
        }
        queue.waker = Some(context.waker().clone());
        Poll::Pending
    }

    /// Returns the next event, if one is queued.
    pub fn try_next(&mut self) -> Option<Event> {
        self.queue.lock().take()
    }

    /// Resumes after a scan at revision `from`. Queued events are dropped.
    pub fn resume(&mut self, from: Revision) {
        let inner = self.hub.0.lock();
        let mut queue = self.queue.lock();
        queue.reset();
        inner.replay(&mut queue, from);
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.hub.0.lock().remove(&self.queue);
    }
}

#[cfg(test)]
mod tests;

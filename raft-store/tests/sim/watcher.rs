//! Checks watches. Every event must arrive in order, except those covered by a snapshot, and a scan
//! plus its events must equal a new scan. Each process has a fast and a slow watcher. The slow one
//! starts its watch long after its scan, so that it overflows its backlog and the buffer of recent
//! events.
//!
//! `at` is always a revision. A `Resync` event asks a watcher that fell behind to scan again. `World` is the simulated cluster,
//! and its `model` the reference history.

use std::collections::BTreeMap;

use bytes::Bytes;
use raft_store::ids::{Incarnation, Revision};
use raft_store::random::{Random, Seeded};
use raft_store::state::{self, Item};
use raft_store::tasks::Tasks;
use raft_store::watch::{Event, Watch};
use raft_store::{Error, Store};
use tokio::time::{Duration, sleep};

use super::model::MemberIndex;
use super::world::{Running, World};

/// All keys of the clients.
const PREFIX: &[u8] = b"key/";
/// A scan limit above the number of keys.
const SCAN_LIMIT: usize = 10_000;

#[derive(Debug, PartialEq)]
struct KeyState {
    revision: Revision,
    value: Bytes,
    owner: Option<Incarnation>,
    orphaned: bool,
}

type Keys = BTreeMap<Bytes, KeyState>;

fn scan(store: &Store) -> Result<(Keys, Revision), Error> {
    let (items, at) = store.scan(PREFIX, None, SCAN_LIMIT)?;
    let to_entry = |item: Item| {
        let versioned = item.versioned;
        let state = KeyState {
            revision: versioned.revision,
            value: versioned.value,
            owner: versioned.owner,
            orphaned: versioned.orphaned,
        };
        (item.key, state)
    };
    Ok((items.into_iter().map(to_entry).collect(), at))
}

struct Watcher {
    world: World,
    number: MemberIndex,
    store: Store,
    keys: Keys,
    at: Revision,
    /// The source of a slow watcher's delays.
    slow: Option<Seeded>,
}

/// Starts both watchers of a process. They end with it.
pub fn spawn(world: &World, number: MemberIndex, process: &Running) {
    for slow in [false, true] {
        let stream = format!("watcher/{number}/{}", process.start_number);
        let watcher = Watcher {
            world: world.clone(),
            number,
            store: process.store.clone(),
            keys: Keys::default(),
            at: Revision(0),
            slow: slow.then(|| Seeded::new(world.seed, &stream)),
        };
        Tasks::gated(process.gate.clone()).spawn(watcher.run());
    }
}

impl Watcher {
    async fn run(mut self) {
        while self.watch().await.is_some() {}
    }

    /// Makes a slow watcher sleep for up to three seconds, in one of `one_in` calls.
    async fn maybe_sleep(&self, one_in: u64) {
        if let Some(random) = &self.slow
            && random.below(one_in) == 0
        {
            sleep(Duration::from_millis(random.below(3000))).await;
        }
    }

    /// Watches for a while. Returns `None` if the store is closed, or after a violation.
    async fn watch(&mut self) -> Option<()> {
        (self.keys, self.at) = loop {
            match scan(&self.store) {
                Ok(found) => break found,
                Err(Error::Closed) => return None,
                Err(_) => sleep(Duration::from_millis(20)).await,
            }
        };
        self.maybe_sleep(2).await;
        let mut watch = self.store.watch(PREFIX, Some(self.at)).ok()?;
        loop {
            self.maybe_sleep(8).await;
            let mut next = Some(watch.next().await?);
            while let Some(event) = next {
                self.handle(event, &mut watch)?;
                next = watch.try_next();
            }
            // The queue is empty, and without an await no new event can have arrived.
            self.compare_with_scan()?;
            if self
                .slow
                .as_ref()
                .is_some_and(|random| random.below(16) == 0)
            {
                return Some(());
            }
        }
    }

    fn violated(&self, what: &str) {
        let (trace, number) = (&self.world.trace, self.number);
        trace.violated(format!("a watch at {number}: {what}"));
    }

    fn handle(&mut self, event: Event, watch: &mut Watch) -> Option<()> {
        let resync = match event {
            Event::Resync { at } => Some(at),
            _ => None,
        };
        if let Err(what) = self.apply(event) {
            self.violated(&what);
            return None;
        }
        let Some(min_revision) = resync else {
            return Some(());
        };
        let (keys, at) = scan(&self.store).ok()?;
        if at < min_revision {
            self.violated(&format!(
                "a resync requires {min_revision}, but the scan is at {at}"
            ));
        }
        (self.keys, self.at) = (keys, at);
        watch.resume(at);
        Some(())
    }

    fn compare_with_scan(&self) -> Option<()> {
        if let Ok((scanned, at)) = scan(&self.store)
            && scanned != self.keys
        {
            let keys = &self.keys;
            self.violated(&format!(
                "{keys:?} at revision {at}, a scan has {scanned:?}"
            ));
            return None;
        }
        Some(())
    }

    /// Applies an event. Fails if it is wrong or out of order.
    fn apply(&mut self, event: Event) -> Result<(), String> {
        let counts = &mut self.world.history.lock().counts;
        counts.watched += 1;
        let at = match &event {
            Event::Put { revision, .. }
            | Event::Removed { revision, .. }
            | Event::Orphaned { revision, .. } => *revision,
            Event::Resync { at } => {
                counts.resyncs += 1;
                return self.check_not_older(*at);
            }
        };
        let model = self.world.model.lock();
        self.check_not_older(at)?;
        model.check_no_event_skipped(self.number, PREFIX, self.at, at)?;
        if !model.came_in_snapshot(self.number, at) && !matches_model(&event, model.event_at(at)) {
            let expected = model.event_at(at);
            return Err(format!("{event:?}, but the model has {expected:?}"));
        }
        drop(model);
        self.at = at;
        match event {
            Event::Put {
                key,
                value,
                revision,
                owner,
            } => {
                let expected = self.world.model.lock().value_at(&key, revision);
                if expected != Some((revision, value.clone())) {
                    return Err(format!(
                        "{key:?} put at {revision}: {value:?}, not {expected:?}"
                    ));
                }
                let state = KeyState {
                    revision,
                    value,
                    owner,
                    orphaned: false,
                };
                self.keys.insert(key, state);
            }
            Event::Removed { key, revision } => {
                self.keys
                    .remove(&key)
                    .ok_or_else(|| format!("{key:?}, which is not there, removed at {revision}"))?;
            }
            Event::Orphaned { owner, .. } => {
                let all = self.keys.values_mut();
                all.filter(|known| known.owner == Some(owner))
                    .for_each(|known| known.orphaned = true);
            }
            Event::Resync { .. } => {}
        }
        Ok(())
    }

    fn check_not_older(&self, at: Revision) -> Result<(), String> {
        match at >= self.at {
            true => Ok(()),
            false => Err(format!("revision {at} after {}", self.at)),
        }
    }
}

/// Whether a watch event matches the model's event.
fn matches_model(delivered: &Event, happened: Option<&state::Event>) -> bool {
    match (delivered, happened) {
        (Event::Put { key, revision, .. }, Some(state::Event::Put(record))) => {
            record.key() == key && record.revision() == *revision
        }
        (Event::Removed { key, .. }, Some(state::Event::Removed { key: gone, .. })) => key == gone,
        (Event::Orphaned { owner, .. }, Some(state::Event::Orphaned { owner: dead, .. })) => {
            owner == dead
        }
        _ => false,
    }
}

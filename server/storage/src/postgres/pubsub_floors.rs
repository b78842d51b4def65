//! Remembers where the queues of busy pubsub nodes begin.
//!
//! PostgreSQL keeps deleted rows while an older snapshot is open, which during a backup can be hours. To skip them, a read of a
//! node's queue starts above its *floor*: a number up to which no event exists or will appear. A node's events are numbered under
//! the lock of its row, so they commit in order, and the number before its oldest committed event is a floor.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// How long floors are used. A failover or a restore can set the numbers back, so queues are read in full this often.
const LIFETIME: Duration = Duration::from_secs(1);
/// The most nodes with a floor. Each costs the search for pending nodes one index lookup.
const NODES_MAX: usize = 64;

/// The floors by node id.
#[derive(Default)]
pub(super) struct Floors(Mutex<BTreeMap<i64, i64>>);

/// Ranges of the queue's key. Each starts after an event of one node, and ends before another node.
pub(super) struct Ranges {
    pub after_nodes: Vec<i64>,
    pub after_events: Vec<i64>,
    pub before_nodes: Vec<i64>,
}

impl Floors {
    pub(super) fn of(&self, node: i64) -> i64 {
        self.0.lock().get(&node).copied().unwrap_or(0)
    }

    /// Records the number of a node's oldest committed event.
    pub(super) fn note_oldest(&self, node: i64, seq: i64) {
        let mut floors = self.0.lock();
        if floors.len() < NODES_MAX || floors.contains_key(&node) {
            floors.insert(node, seq - 1);
        }
    }

    /// The ranges that hold all events of the nodes after `after`.
    pub(super) fn ranges(&self, after: i64) -> Ranges {
        let mut ranges = Ranges {
            after_nodes: vec![after],
            after_events: vec![i64::MAX],
            before_nodes: Vec::new(),
        };
        for (&node, &floor) in self.0.lock().iter().filter(|(node, _)| **node > after) {
            ranges.before_nodes.push(node);
            ranges.after_nodes.push(node);
            ranges.after_events.push(floor);
        }
        ranges.before_nodes.push(i64::MAX);
        ranges
    }
}

/// Replaces the floors when they expire. A query that has used the old ones records its result in them too.
#[derive(Default)]
pub(super) struct FloorCache(Mutex<Option<(Instant, Arc<Floors>)>>);

impl FloorCache {
    pub(super) fn current(&self) -> Arc<Floors> {
        let mut cached = self.0.lock();
        cached.take_if(|(since, _)| since.elapsed() >= LIFETIME);
        let (_, floors) = cached.get_or_insert_with(|| (Instant::now(), Arc::default()));
        floors.clone()
    }
}

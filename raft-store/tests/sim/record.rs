//! The shared founding record. It can delay or lose replies, return stale reads, be unavailable,
//! and lose its row. Without faults it answers immediately.
//!
//! A stale read returns an earlier version of the founding record.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raft_store::founding::{Created, Founding, FoundingRecord, RecordError};
use raft_store::ids::ClusterId;
use raft_store::random::{Random, Seeded};
use raft_store::transport::BoxFuture;
use tokio::time::sleep;

/// A rate of n affects one call in n, and 0 disables the fault.
#[derive(Debug, Clone, Copy, Default)]
pub struct RecordFaults {
    /// The rate of lost requests, and of lost replies.
    pub lost: u64,
    /// The rate of reads that return an earlier row, or none.
    pub stale: u64,
    /// The longest delay in each direction.
    pub max_delay_ms: u64,
    /// Whether the record is unavailable.
    pub unavailable: bool,
}

/// Clones share the same record.
#[derive(Clone)]
pub struct Record(Arc<Shared>);

struct Shared {
    random: Seeded,
    state: Mutex<State>,
}

struct State {
    /// Every version of the row, oldest first.
    rows: Vec<Option<Founding>>,
    faults: RecordFaults,
}

impl Record {
    pub fn new(seed: u64) -> Self {
        let state = State {
            rows: vec![None],
            faults: RecordFaults::default(),
        };
        Self(Arc::new(Shared {
            random: Seeded::new(seed, "record"),
            state: Mutex::new(state),
        }))
    }

    /// Sets the faults for later calls.
    pub fn set_faults(&self, faults: RecordFaults) {
        self.0.state.lock().faults = faults;
    }

    pub fn row(&self) -> Option<Founding> {
        *self.0.state.lock().rows.last().expect("the first")
    }

    /// Overwrites the row.
    pub fn put(&self, row: Option<Founding>) {
        self.0.state.lock().rows.push(row);
    }

    fn happens(&self, one_in: u64) -> bool {
        one_in > 0 && self.0.random.below(one_in) == 0
    }

    /// Delays and possibly loses a request or a reply.
    async fn delay_or_lose(&self) -> Result<(), RecordError> {
        let faults = self.0.state.lock().faults;
        if faults.max_delay_ms > 0 {
            sleep(Duration::from_millis(
                self.0.random.below(faults.max_delay_ms),
            ))
            .await;
        }
        match self.happens(faults.lost) {
            true => Err(RecordError::Unknown("lost".into())),
            false => Ok(()),
        }
    }

    async fn call<T>(&self, effect: impl FnOnce() -> T) -> Result<T, RecordError> {
        if self.0.state.lock().faults.unavailable {
            return Err(RecordError::Unavailable("away".into()));
        }
        self.delay_or_lose().await?;
        let result = effect();
        self.delay_or_lose().await.map(|()| result)
    }
}

impl FoundingRecord for Record {
    fn read(&self) -> BoxFuture<'_, Result<Option<Founding>, RecordError>> {
        Box::pin(self.call(|| {
            let stale = self.happens(self.0.state.lock().faults.stale);
            let rows = &self.0.state.lock().rows;
            match stale {
                true => rows[self.0.random.below(rows.len() as u64) as usize],
                false => rows[rows.len() - 1],
            }
        }))
    }

    fn create(&self, founding: Founding) -> BoxFuture<'_, Result<Created, RecordError>> {
        Box::pin(self.call(move || match self.row() {
            Some(found) => Created::Exists(found),
            None => {
                self.put(Some(founding));
                Created::Yes
            }
        }))
    }

    fn replace(&self, old: ClusterId, new: Founding) -> BoxFuture<'_, Result<bool, RecordError>> {
        Box::pin(self.call(move || {
            let is_expected = self.row().is_some_and(|found| found.uuid == old);
            if is_expected {
                self.put(Some(new));
            }
            is_expected
        }))
    }
}

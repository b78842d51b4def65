//! Measures how long callers keep a pool's connection, from which follows how long its queue takes.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Each measurement has one part in so many of the average.
const SMOOTHING: u64 = 16;

/// A moving average, in microseconds. Concurrent measurements may overwrite each other, which does not bias it.
#[derive(Default)]
pub(crate) struct TurnTime(AtomicU64);

impl TurnTime {
    pub(crate) fn record(&self, took: Duration) {
        let earlier = self.0.load(Ordering::Relaxed) * (SMOOTHING - 1);
        let mean = (earlier + took.as_micros() as u64) / SMOOTHING;
        self.0.store(mean, Ordering::Relaxed);
    }

    pub(crate) fn mean(&self) -> Duration {
        Duration::from_micros(self.0.load(Ordering::Relaxed))
    }
}

//! Faulty clocks for tests: one that drifts, and a wall clock that jumps while the daemon runs.

use std::path::PathBuf;
use std::time::Duration;

use raft_store::clock::{Clock, SystemClock, WallClock};

/// The system clock with a drift in parts per million.
pub struct Skewed(pub i32);

impl Skewed {
    fn rate(&self) -> f64 {
        1.0 + f64::from(self.0) / 1e6
    }
}

impl Clock for Skewed {
    fn now(&self) -> Duration {
        SystemClock.now().mul_f64(self.rate())
    }

    fn wait(&self, time: Duration) -> Duration {
        time.div_f64(self.rate())
    }
}

/// The system's wall clock plus an offset in seconds, which is read from this file at each call. The default is 0.
pub struct Stepped(pub Option<PathBuf>);

impl WallClock for Stepped {
    fn unix_seconds(&self) -> i64 {
        let text = self.0.as_ref().map(std::fs::read_to_string);
        let text = text.and_then(Result::ok).unwrap_or_default();
        SystemClock.unix_seconds() + text.trim().parse().unwrap_or(0)
    }
}

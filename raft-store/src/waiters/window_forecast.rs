//! The state keeps a limited window of recent proposal results per process, and drops the oldest first. This module predicts
//! which results the window will still hold once all of this process's proposals are applied.

use std::collections::VecDeque;

use crate::limits::Limits;

/// Counts this run's proposals and their writes.
pub(super) struct WindowForecast {
    window_results: usize,
    window_writes: u64,
    /// The next sequence number.
    next: u64,
    /// The total number of writes proposed.
    writes: u64,
    /// For each proposal still in the window, the total number of writes before it.
    before: VecDeque<u64>,
}

impl WindowForecast {
    pub(super) fn new(limits: &Limits) -> Self {
        Self {
            window_results: limits.window_results,
            window_writes: limits.window_writes as u64,
            next: 1,
            writes: 0,
            before: VecDeque::new(),
        }
    }

    /// The next sequence number.
    pub(super) fn next(&self) -> u64 {
        self.next
    }

    /// The lowest sequence number that the window will still hold.
    pub(super) fn floor(&self) -> u64 {
        self.next - self.before.len() as u64
    }

    /// Whether the window keeps `lowest` after another proposal with `writes` writes. `lowest` must not be below the floor.
    pub(super) fn has_room(&self, lowest: u64, writes: usize) -> bool {
        let at = (lowest - self.floor()) as usize;
        let before = self.before.get(at).copied().unwrap_or(self.writes);
        self.before.len() - at < self.window_results
            && self.writes - before + writes as u64 <= self.window_writes
    }

    /// Records a proposal and returns its sequence number.
    pub(super) fn add(&mut self, writes: usize) -> u64 {
        while self.floor() < self.next && !self.has_room(self.floor(), writes) {
            self.before.pop_front();
        }
        self.before.push_back(self.writes);
        self.writes += writes as u64;
        self.next += 1;
        self.next - 1
    }
}

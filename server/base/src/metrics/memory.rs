//! Measures how full the process's memory is, and decides whether there is room for more clients.
//!
//! *Occupied* memory is the process's heap, resident or swapped out, plus the kernel's memory for its connections. The page cache
//! does not count, because the kernel reclaims it.
//!
//! *Used* memory is the occupied memory minus what the allocator reports as reusable.
//!
//! New sessions are refused while the used memory is at `FULL_PERCENT` of the limit or above.

mod system;

use std::path::Path;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use self::system::Reading;
use super::Metrics;
use super::heap::{self, Heap};

/// The limit's name in metrics.
pub const LIMIT_NAME: &str = "memory";

/// New sessions are refused at this share of the limit. The rest is for traffic, logins in progress and the binary's code.
const FULL_PERCENT: u64 = 85;
/// A gap in the heap fits only allocations of a similar size, so new sessions may still need new pages. From this share of the
/// limit that the kernel enforces, gaps therefore count as used, unless they are a third of the occupied memory.
const NO_RISK_PERCENT: u64 = 95;

/// The memory that is set aside for each connection that has not logged in yet.
const LOGIN_BYTES: u64 = 64 * 1024;
/// So many logins may always be in progress, because resumptions and administrators need them.
const LOGINS_MIN: u64 = 100;

const READING_MAX_AGE: Duration = Duration::from_millis(100);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The memory of the process, in bytes.
#[derive(Debug, Clone, Copy)]
pub struct MemoryUse {
    /// The most that the process can get, or `limits.memory_bytes`.
    pub limit: u64,
    /// The memory in use.
    pub used: u64,
    /// The use at which new sessions are refused. It is at least 1.
    pub max: u64,
}

impl MemoryUse {
    fn new(limit: u64, reading: Reading, heap: Heap) -> Self {
        let occupied = reading.occupied;
        // The allocator also counts pages that were never touched, and so occupy nothing.
        let reusable = heap.reusable.min(occupied.saturating_sub(heap.live));
        let is_risky =
            occupied >= share(limit.max(reading.limit), NO_RISK_PERCENT) && reusable < occupied / 3;
        Self {
            limit,
            used: if is_risky {
                occupied
            } else {
                occupied - reusable
            },
            max: share(limit, FULL_PERCENT).max(1),
        }
    }

    /// `used` as a percentage of `max`.
    pub fn percent(self) -> f64 {
        100.0 * self.used as f64 / self.max as f64
    }

    /// How many connections that have not logged in yet fit into the remaining memory.
    pub fn logins_max(self) -> u64 {
        (self.limit.saturating_sub(self.used) / LOGIN_BYTES).max(LOGINS_MIN)
    }
}

fn share(bytes: u64, percent: u64) -> u64 {
    bytes / 100 * percent
}

/// The latest measurements. They are renewed on demand, so an idle server spends nothing on them.
#[derive(Default)]
pub(super) struct Meter(Mutex<MeterState>);

#[derive(Default)]
struct MeterState {
    reading: Option<Reading>,
    read_at: Option<Instant>,
    heap: Heap,
    warned_at: Option<Instant>,
}

impl Metrics {
    /// The current use of memory, or `None` if there is no limit or the system does not report the use. `configured_limit` is
    /// `limits.memory_bytes`.
    pub fn memory_use(&self, configured_limit: Option<u64>) -> Option<MemoryUse> {
        // A configured 0 turns the limit off. Without a configured value, the system's limit applies.
        if configured_limit == Some(0) {
            return None;
        }
        let mut state = self.memory.0.lock();
        if state
            .read_at
            .is_none_or(|at| at.elapsed() >= READING_MAX_AGE)
        {
            let connections = self.connections.get().try_into().unwrap_or(0);
            // Reading fails while the process is out of file descriptors. The previous reading then stays in use.
            if let Some(reading) = system::read(Path::new("/"), connections) {
                state.heap = heap::read().unwrap_or_default();
                state.reading = Some(reading);
            }
            state.read_at = Some(Instant::now());
        }
        let reading = state.reading?;
        let limit = configured_limit.unwrap_or(reading.limit);
        Some(MemoryUse::new(limit, reading, state.heap))
    }

    /// Whether a new session fits into memory. If not, a warning is logged once a minute.
    pub fn has_memory_for_session(&self, configured_limit: Option<u64>) -> bool {
        let memory = self.memory_use(configured_limit);
        let Some(full) = memory.filter(|memory| memory.used >= memory.max) else {
            return true;
        };
        let mut state = self.memory.0.lock();
        if state
            .warned_at
            .is_none_or(|at| at.elapsed() >= WARNING_INTERVAL)
        {
            state.warned_at = Some(Instant::now());
            drop(state);
            tracing::warn!(
                used_bytes = full.used,
                limit_bytes = full.limit,
                "refusing new sessions, because memory is almost full: add memory, or check limits.memory_bytes"
            );
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn freed_memory_is_available_unless_the_process_nears_its_limit() {
        let is_full = |occupied, live, reusable| {
            MemoryUse::new(
                1_000,
                Reading {
                    occupied,
                    limit: 1_000,
                },
                Heap { live, reusable },
            )
            .percent()
                >= 100.0
        };
        assert!(!is_full(840, 800, 0) && is_full(850, 800, 0));
        assert!(!is_full(900, 700, 100) && is_full(950, 600, 300));
        assert!(!is_full(990, 500, 400));
        assert!(is_full(900, 880, 100));
    }

    #[test]
    fn freed_memory_is_always_available_below_a_limit_that_is_only_configured() {
        let reading = Reading {
            occupied: 1_000,
            limit: 5_000,
        };
        let heap = Heap {
            live: 700,
            reusable: 200,
        };
        assert_eq!(MemoryUse::new(1_000, reading, heap).used, 800);
    }

    #[test]
    fn some_logins_are_possible_even_above_the_limit() {
        let reading = Reading {
            occupied: 192 << 20,
            limit: 256 << 20,
        };
        assert_eq!(
            MemoryUse::new(256 << 20, reading, Heap::default()).logins_max(),
            1_024
        );
        assert_eq!(
            MemoryUse::new(1, reading, Heap::default()).logins_max(),
            LOGINS_MIN
        );
    }
}

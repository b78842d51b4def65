//! A cheap check that this process still holds its lease: its right to serve, which it must keep renewing in the Raft store.
//!
//! A process that was frozen can wake up after other members have taken over its slots. It must not write to anyone then.

use std::sync::atomic::{AtomicU64, Ordering};

use raft_store::clock::{Clock, SystemClock};
use raft_store::{Lease, LeaseWatch};

/// This run's lease, cached for callers that check it before every write.
pub struct LeaseCheck {
    lease: LeaseWatch,
    /// The clock time, in microseconds, until which the lease is certainly held.
    until: AtomicU64,
}

fn micros(time: std::time::Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

impl LeaseCheck {
    /// Follows the lease that the store reports.
    pub fn new(lease: LeaseWatch) -> LeaseCheck {
        LeaseCheck {
            lease,
            until: AtomicU64::new(0),
        }
    }

    /// Whether the lease is held now, judged by the clock. `None` while it is suspended, and may be renewed or lost.
    pub fn is_held(&self) -> Option<bool> {
        if micros(SystemClock.now()) < self.until.load(Ordering::Relaxed) {
            return Some(true);
        }
        match self.lease.state() {
            Lease::Held { until } => {
                self.until.store(micros(until), Ordering::Relaxed);
                Some(true)
            }
            Lease::Suspended { .. } => None,
            Lease::Awaited | Lease::Lost => Some(false),
        }
    }
}

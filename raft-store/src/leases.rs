//! Leases. Each run renews its lease with the leader, or else is declared dead.
//!
//! Leases are the only guarantee that depends on clocks. `ledger` explains why a holder stops using its lease before it can be
//! declared dead. Heartbeats confirm grants, so a renewal needs no extra round trip. The leader's own lease is extended by the
//! responses of its quorum.
//!
//! A leader change loses no lease: the last grant is at most 1.5 s plus one round trip old, and each run renews immediately.
//!
//! A run may agree to be declared dead sooner (`failure_timeout`). An election or a slow disk can outlast that time, so the run's
//! lease is at first only suspended. It is lost after the normal lease time.

#[cfg(test)]
mod cluster_tests;
mod failure_timeout;
mod holder;
mod leader;
mod ledger;
mod renewal;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::timeout;

use crate::config::Settings;
use crate::notifier::Notifier;
use crate::proposer::Queue;
use crate::raft::core::Core;
use crate::waiters::Waiters;
use holder::Holder;
use ledger::Ledger;

pub use holder::Lease;

/// The lease state of this member, as holder and as leader. Clones share it.
#[derive(Clone)]
pub(crate) struct Leases(Arc<Shared>);

struct Shared {
    core: Core,
    /// Knows this run's incarnation, whether it was declared dead, and whether the store has closed.
    waiters: Waiters,
    /// The queue for log entries, through which a leader declares runs dead and removes their keys.
    queue: Queue,
    /// This run's failure timeout, if it is shorter than a lease.
    failure_timeout: Option<Duration>,
    /// This run's own lease.
    holder: Mutex<Holder>,
    /// When each run last renewed its lease. Used only while this member is the leader.
    ledger: Mutex<Ledger>,
    /// Notified when this run's lease is first granted, and when it is lost.
    changed: Notifier,
}

impl Leases {
    pub(crate) fn new(core: Core, waiters: Waiters, queue: Queue, settings: &Settings) -> Self {
        let failure_timeout = failure_timeout::effective(settings.failure_timeout);
        Self(Arc::new(Shared {
            core,
            waiters,
            queue,
            failure_timeout,
            holder: Mutex::new(Holder::new(failure_timeout)),
            ledger: Mutex::default(),
            changed: Notifier::default(),
        }))
    }

    pub(crate) fn watch(&self) -> LeaseWatch {
        LeaseWatch(self.clone())
    }

    /// The state of this run's lease. A leader's own lease is first extended by the latest response of its quorum.
    fn state(&self) -> Lease {
        let dead = self.0.waiters.is_dead();
        let confirmed_at = self.own_confirmation();
        self.change(|holder, now| match (dead, confirmed_at) {
            (true, _) => holder.lose(),
            (false, Some(confirmed_at)) => holder.confirmed_by_quorum(confirmed_at, now),
            (false, None) => {}
        })
    }

    /// Extends the lease after a renewal was granted. The lease counts from `sent`, when that renewal was sent.
    fn granted(&self, sent: Duration) {
        self.change(|holder, now| holder.granted(sent, now));
    }

    fn lose(&self) {
        self.change(|holder, _| holder.lose());
    }

    /// Applies `change` to this run's lease, wakes waiters if it was granted or lost, and returns the new state.
    fn change(&self, change: impl FnOnce(&mut Holder, Duration)) -> Lease {
        let mut holder = self.0.holder.lock();
        // Read the clock under the lock, so that the holder never sees time go backwards.
        let now = self.0.core.clock().now();
        let before = holder.clone();
        change(&mut holder, now);
        let after = holder.at(now);
        // The phase (awaited, held or lost) leaves out the expiry time, so a renewal or a suspension wakes nobody.
        let has_changed = before.phase() != holder.phase();
        drop(holder);
        if has_changed {
            self.0.changed.notify_all();
        }
        after
    }
}

/// A handle for observing this run's lease.
#[derive(Clone)]
pub struct LeaseWatch(Leases);

impl LeaseWatch {
    /// The current state. It is computed from the clock, so it is correct even right after a pause, before any timer has fired.
    pub fn state(&self) -> Lease {
        self.0.state()
    }

    pub fn is_held(&self) -> bool {
        matches!(self.state(), Lease::Held { .. })
    }

    /// Waits until the lease is first granted. Returns `false` if it is lost instead.
    pub async fn held(&self) -> bool {
        let ready = || match self.state() {
            Lease::Awaited => None,
            Lease::Held { .. } | Lease::Suspended { .. } => Some(true),
            Lease::Lost => Some(false),
        };
        self.0.0.changed.wait(ready).await
    }

    /// Waits until the lease is lost, which includes the store stopping.
    pub async fn lost(&self) {
        let shared = &self.0.0;
        loop {
            let lost = || (self.state() == Lease::Lost).then_some(());
            let lost = shared.changed.wait(lost);
            match self.state() {
                Lease::Lost => return,
                Lease::Awaited => {
                    self.held().await;
                }
                Lease::Held { until } | Lease::Suspended { until } => {
                    let clock = shared.core.clock();
                    let left = until.saturating_sub(clock.now());
                    // The next iteration checks whether the lease was renewed meanwhile.
                    let _ = timeout(clock.wait(left), lost).await;
                }
            }
        }
    }
}

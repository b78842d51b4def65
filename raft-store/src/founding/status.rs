//! The status of founding or joining: this member's cluster, what it is waiting for, and any conflict.
//!
//! The founding record is one row, stored outside the Raft log, that names the cluster and the member that may found (create)
//! it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::clock::Clock;
use crate::ids::{ClusterId, MemberId};
use crate::link::Refused;
use crate::log_throttle::LogThrottle;
use crate::notifier::Notifier;

/// A member's status with respect to its cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FoundingStatus {
    /// `None` until the cluster is selected.
    pub cluster: Option<ClusterId>,
    /// What is missing before this member can serve.
    pub waiting: Option<Waiting>,
    /// The founding record names this other cluster. The member is not ready until an operator intervenes. Otherwise it
    /// runs as before, and it never switches clusters.
    pub other: Option<ClusterId>,
}

/// What a starting member is waiting for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Waiting {
    pub what: String,
    /// How long the member has been waiting.
    pub time: Duration,
}

/// Explains a refusal to the operator. Returns `None` if it indicates no problem with this member.
fn refusal_message(why: Refused) -> Option<&'static str> {
    match why {
        Refused::Reverted => Some(
            "its disk was restored to an earlier state and lacks acknowledged data; start with an empty directory",
        ),
        Refused::TwoRuns => Some("another process has the same member id: its disk was copied"),
        Refused::Certificate => Some("its certificate names another member"),
        Refused::Format => Some("their versions have no data format in common"),
        // These need no explanation: the peer is in another cluster, this member exits anyway, or the peer is overloaded.
        Refused::Cluster | Refused::Removed | Refused::Busy => None,
    }
}

/// Tracks the status reported as [`FoundingStatus`]. Clones share their state.
#[derive(Clone)]
pub(crate) struct FoundingTracker(Arc<Shared>);

struct Shared {
    clock: Arc<dyn Clock>,
    now: Mutex<State>,
    log_limit: LogThrottle,
    changed: Notifier,
}

#[derive(Default)]
struct State {
    cluster: Option<ClusterId>,
    /// What the member is waiting for, and since when.
    waiting: Option<(String, Duration)>,
    /// The cluster that the founding record names, if it is not this member's.
    other: Option<ClusterId>,
    /// The last peer that refused this member, and its reason.
    refused: Option<(MemberId, Refused)>,
    /// The address of a member with which authentication failed.
    auth_failed_at: Option<String>,
    /// The founding record has been checked at least once, successfully or not.
    record_checked: bool,
}

impl FoundingTracker {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self(Arc::new(Shared {
            clock,
            now: Mutex::default(),
            log_limit: LogThrottle::default(),
            changed: Notifier::default(),
        }))
    }

    /// The current status. Known refusals are appended to the description of what the member is waiting for.
    pub(crate) fn now(&self) -> FoundingStatus {
        let now = self.0.now.lock();
        let refused = now.refused.and_then(|(by, why)| {
            let why = refusal_message(why)?;
            Some(format!("; member {by} refuses this member: {why}"))
        });
        let auth_failed_at = now.auth_failed_at.as_ref().map(|address| {
            format!(
                "; the member at {address} has a different join secret, or this directory's certificate is from \
                 another cluster (in that case, start with an empty directory)"
            )
        });
        let more = [auth_failed_at, refused].into_iter().flatten();
        let more: String = more.collect();
        let waiting = now.waiting.as_ref().map(|(what, since)| Waiting {
            what: format!("{what}{more}"),
            time: self.0.clock.now().saturating_sub(*since),
        });
        FoundingStatus {
            cluster: now.cluster,
            waiting,
            other: now.other,
        }
    }

    /// Waits until the founding record has been checked and names no other cluster.
    pub(crate) async fn wait_no_conflict(&self) {
        let fine = || {
            let now = self.0.now.lock();
            (now.record_checked && now.other.is_none()).then_some(())
        };
        self.0.changed.wait(fine).await;
    }

    pub(super) fn mark_checked(&self) {
        if !std::mem::replace(&mut self.0.now.lock().record_checked, true) {
            self.0.changed.notify_all();
        }
    }

    pub(super) fn set_cluster(&self, cluster: ClusterId) {
        self.0.now.lock().cluster = Some(cluster);
    }

    /// Records what the member is waiting for. A new reason is logged and restarts the timer.
    pub(super) fn set_waiting(&self, what: String) {
        let mut now = self.0.now.lock();
        if now
            .waiting
            .as_ref()
            .is_some_and(|(known, _)| *known == what)
        {
            return;
        }
        tracing::info!("waiting for {what}");
        now.waiting = Some((what, self.0.clock.now()));
    }

    pub(super) fn clear_waiting(&self) {
        let mut now = self.0.now.lock();
        (now.waiting, now.refused, now.auth_failed_at) = (None, None, None);
    }

    /// Records the address of a member with which authentication failed, if any.
    pub(super) fn auth_failed_at(&self, at: Option<String>) {
        self.0.now.lock().auth_failed_at = at;
    }

    /// Records a refusal by a peer. Refusals repeat, so logging is rate-limited.
    pub(crate) fn refused(&self, by: MemberId, why: Refused) {
        let mut now = self.0.now.lock();
        if why == Refused::Removed && now.refused.is_some() {
            // Keep the earlier reason, which may be the cause of the removal.
            return;
        }
        now.refused = Some((by, why));
        if let Some(why) =
            refusal_message(why).filter(|_| self.0.log_limit.allows(self.0.clock.now()))
        {
            tracing::error!(%by, why, "a peer refuses this member");
        }
    }

    /// Records whether the founding record names another cluster, and logs each change.
    pub(super) fn record_check(&self, own: ClusterId, other: Option<ClusterId>) {
        self.set_conflict(own, other);
        self.mark_checked();
    }

    fn set_conflict(&self, own: ClusterId, other: Option<ClusterId>) {
        let mut now = self.0.now.lock();
        if now.other == other {
            return;
        }
        now.other = other;
        drop(now);
        self.0.changed.notify_all();
        match other {
            Some(other) => tracing::error!(
                cluster = %own,
                record = %other,
                "the founding record names another cluster: this member is not ready until an operator resolves \
                 the conflict"
            ),
            None => tracing::info!(cluster = %own, "the founding record names this cluster again"),
        }
    }
}

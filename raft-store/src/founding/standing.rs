//! The status of founding or joining: this member's cluster, what it is waiting for, and any conflict.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::bell::Bell;
use crate::clock::Clock;
use crate::ids::{ClusterId, MemberId};
use crate::link::Refused;
use crate::seldom::Seldom;

/// A member's status with respect to its cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Belonging {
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

/// Tracks the status reported as [`Belonging`]. Clones share their state.
#[derive(Clone)]
pub(crate) struct Standing(Arc<Shared>);

struct Shared {
    clock: Arc<dyn Clock>,
    now: Mutex<State>,
    log_limit: Seldom,
    changed: Bell,
}

#[derive(Default)]
struct State {
    cluster: Option<ClusterId>,
    waiting: Option<(String, Duration)>,
    other: Option<ClusterId>,
    /// The last peer that refused this member, and its reason.
    refused: Option<(MemberId, Refused)>,
    /// The address of a member with which authentication failed.
    auth_failed_at: Option<String>,
    /// The founding record has been checked at least once, successfully or not.
    looked: bool,
}

impl Standing {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self(Arc::new(Shared {
            clock,
            now: Mutex::default(),
            log_limit: Seldom::default(),
            changed: Bell::default(),
        }))
    }

    /// The current status. Known refusals are appended to the description of what the member is waiting for.
    pub(crate) fn now(&self) -> Belonging {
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
        Belonging {
            cluster: now.cluster,
            waiting,
            other: now.other,
        }
    }

    /// Waits until the founding record has been checked and names no other cluster.
    pub(crate) async fn undisputed(&self) {
        let fine = || {
            let now = self.0.now.lock();
            (now.looked && now.other.is_none()).then_some(())
        };
        self.0.changed.wait(fine).await;
    }

    pub(super) fn looked(&self) {
        if !std::mem::replace(&mut self.0.now.lock().looked, true) {
            self.0.changed.ring();
        }
    }

    pub(super) fn belongs(&self, cluster: ClusterId) {
        self.0.now.lock().cluster = Some(cluster);
    }

    /// Records what the member is waiting for. A new reason is logged and restarts the timer.
    pub(super) fn waits(&self, what: String) {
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
        if let Some(why) = refusal_message(why).filter(|_| self.0.log_limit.may(self.0.clock.now()))
        {
            tracing::error!(%by, why, "a peer refuses this member");
        }
    }

    /// Records whether the founding record names another cluster, and logs each change.
    pub(super) fn disputed(&self, own: ClusterId, other: Option<ClusterId>) {
        self.set_conflict(own, other);
        self.looked();
    }

    fn set_conflict(&self, own: ClusterId, other: Option<ClusterId>) {
        let mut now = self.0.now.lock();
        if now.other == other {
            return;
        }
        now.other = other;
        drop(now);
        self.0.changed.ring();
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

//! Renews the lease of this run with the leader, which may be this member.
//!
//! A lease shows that the run is alive, and the leader declares a run dead if it does not renew in time. The lease counts from
//! when a renewal was sent, not from when its grant arrived, because the leader may have granted it at any moment in between.
//!
//! After sending a renewal, the loop schedules another one after `SHORT_INTERVAL`. Only a quick grant postpones that to the
//! normal interval. A change of the leader causes a renewal at once.
//!
//! A run with a failure timeout *suspends* its lease, which means that it stops relying on it, if no grant has come by
//! `SUSPEND_EARLY` before that timeout.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::time::{sleep, timeout};

use super::{Lease, Leases};
use crate::ids::{Incarnation, MemberId};
use crate::limits::SUSPEND_EARLY;
use crate::link::messages::{Renewed, Reply, Request};

/// The renewal interval while grants arrive quickly.
const INTERVAL: Duration = Duration::from_millis(1500);
/// A run with a failure timeout instead renews this many times per timeout.
const RENEWALS_PER_TIMEOUT: u32 = 6;
/// Slower grants switch to `SHORT_INTERVAL`, because the rest of the lease must cover an election on the same slow network.
const SLOW_GRANT: Duration = Duration::from_millis(500);
/// The renewal interval while requests are slow, refused or unanswered. Earlier requests stay in flight.
const SHORT_INTERVAL: Duration = Duration::from_millis(200);
/// The timeout for one renewal. A reply can take two round trips and a heartbeat interval.
const TIMEOUT: Duration = Duration::from_millis(2500);
/// After this much silence another voter may be leading already.
const LEADER_SILENT: Duration = Duration::from_secs(1);

impl Leases {
    /// Keeps renewing this run's lease, until the store closes or the lease is lost.
    pub(crate) async fn run_renewals(self) {
        // `ended` completes when this run is declared dead or the store closes. `announce` writes the run's failure timeout to
        // the store, where the leader reads it, and never completes.
        tokio::select! {
            biased;
            () = self.0.waiters.ended() => {}
            () = self.renewal_loop() => {}
            () = self.announce() => {}
        }
        self.lose();
    }

    async fn renewal_loop(&self) {
        let core = &self.0.core;
        let clock = core.clock();
        // Wait until the run has registered. Its incarnation is the number that identifies it.
        let incarnation = self.0.waiters.run().await;
        let failure_timeout = self.0.failure_timeout;
        let interval = failure_timeout.map_or(INTERVAL, |time| time / RENEWALS_PER_TIMEOUT);
        // The send time of the newest granted renewal.
        let mut newest: Option<Duration> = None;
        let mut in_flight = FuturesUnordered::new();
        let (mut next_send, mut known) = (clock.now(), core.leadership());
        while self.state() != Lease::Lost {
            let changed = || Some(core.leadership()).filter(|now| *now != known);
            tokio::select! {
                biased;
                Some((to, sent, renewed)) = in_flight.next() => match renewed {
                    Some(Renewed::Granted) => {
                        self.granted(sent);
                        if let Some(before) = newest.filter(|before| *before < sent) {
                            self.report_gap(clock.now().saturating_sub(before));
                        }
                        newest = newest.max(Some(sent));
                        if clock.now().saturating_sub(sent) < SLOW_GRANT {
                            next_send = sent + interval;
                        }
                    }
                    // Trust only the current leader: a deposed one considers runs dead because they renew with its successor.
                    Some(Renewed::Lost) if core.leader() == Some(to) => return,
                    Some(Renewed::Lost | Renewed::Not(_)) | None => {}
                },
                now = core.wait_leadership(changed) => (next_send, known) = (clock.now(), now),
                // `clock.wait` converts a duration on the member's clock to a time to sleep. They differ only in simulations.
                () = sleep(clock.wait(next_send.saturating_sub(clock.now()))) => {
                    let sent = clock.now();
                    let is_overdue = newest.is_some_and(|newest| sent >= newest + interval + SLOW_GRANT);
                    for to in self.possible_leaders(is_overdue) {
                        in_flight.push(async move { (to, sent, self.request_renewal(to, incarnation).await) });
                    }
                    next_send = sent + SHORT_INTERVAL;
                }
            }
        }
    }

    /// Logs a gap between grants that was long enough to suspend the lease, because the run was nearly declared dead.
    fn report_gap(&self, gap: Duration) {
        let failure_timeout = self.0.failure_timeout;
        if failure_timeout.is_some_and(|time| gap + SUSPEND_EARLY > time) {
            let ms = gap.as_millis() as u64;
            tracing::info!(ms, "this member's lease was renewed late");
        }
    }

    /// The members to send a renewal to: normally just the leader. All voters are asked if the leader is unknown or silent,
    /// which saves a round trip after an election. They are also asked if a grant is overdue, because this member's Raft task
    /// (the *core*) does not notice a new leader while it is blocked on its disk.
    fn possible_leaders(&self, is_overdue: bool) -> BTreeSet<MemberId> {
        let core = &self.0.core;
        let mut members = BTreeSet::from_iter(core.leader());
        if members.is_empty() || is_overdue || core.silence() >= LEADER_SILENT {
            members.extend(core.membership().all_voters());
        }
        members
    }

    /// Returns `None` if there was no reply.
    async fn request_renewal(&self, to: MemberId, incarnation: Incarnation) -> Option<Renewed> {
        let core = &self.0.core;
        let limit = core.clock().wait(TIMEOUT);
        if to == core.member() {
            return timeout(limit, self.renewed(to, incarnation)).await.ok();
        }
        let request = Request::Renew { incarnation };
        match core.link().call(to, request, limit).await {
            Ok(Reply::Renewed(renewed)) => Some(renewed),
            Ok(_) | Err(_) => None,
        }
    }
}

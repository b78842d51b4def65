//! Renews this run's lease with the leader, which may be this member.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::time::{sleep, timeout};

use super::{Lease, Leases};
use crate::ids::{Incarnation, MemberId};
use crate::limits::SUSPEND_EARLY;
use crate::link::messages::{Renewed, Reply, Request};

/// Between renewals while they are granted quickly.
const INTERVAL: Duration = Duration::from_millis(1500);
/// A run with a failure timeout instead renews this many times per timeout.
const RENEWALS_PER_TIMEOUT: u32 = 6;
/// A grant that takes longer is slow: what is left of the lease has to cover an election on the same network.
const SLOW_GRANT: Duration = Duration::from_millis(500);
/// Between renewals while they are slow, refused or unanswered. Earlier requests stay open.
const SHORT_INTERVAL: Duration = Duration::from_millis(200);
/// A reply takes two round trips and a heartbeat interval.
const TIMEOUT: Duration = Duration::from_millis(2500);
/// After this much silence another voter may be leading already.
const LEADER_SILENT: Duration = Duration::from_secs(1);

impl Leases {
    /// Runs until the store has closed or the lease of this run is lost.
    pub(crate) async fn hold(self) {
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
        let incarnation = self.0.waiters.run().await;
        let failure_timeout = self.0.failure_timeout;
        let interval = failure_timeout.map_or(INTERVAL, |time| time / RENEWALS_PER_TIMEOUT);
        // The send time of the newest granted renewal.
        let mut newest: Option<Duration> = None;
        let mut open = FuturesUnordered::new();
        let (mut due, mut known) = (clock.now(), core.leadership());
        while self.state() != Lease::Lost {
            let changed = || Some(core.leadership()).filter(|now| *now != known);
            tokio::select! {
                biased;
                Some((to, sent, renewed)) = open.next() => match renewed {
                    Some(Renewed::Granted) => {
                        self.granted(sent);
                        if let Some(before) = newest.filter(|before| *before < sent) {
                            self.report_gap(clock.now().saturating_sub(before));
                        }
                        newest = newest.max(Some(sent));
                        if clock.now().saturating_sub(sent) < SLOW_GRANT {
                            due = sent + interval;
                        }
                    }
                    // A deposed leader condemns the runs that renew with its successor.
                    Some(Renewed::Lost) if core.leader() == Some(to) => return,
                    Some(Renewed::Lost | Renewed::Not(_)) | None => {}
                },
                now = core.wait_leadership(changed) => (due, known) = (clock.now(), now),
                () = sleep(clock.wait(due.saturating_sub(clock.now()))) => {
                    let sent = clock.now();
                    let is_overdue = newest.is_some_and(|newest| sent >= newest + interval + SLOW_GRANT);
                    for to in self.possible_leaders(is_overdue) {
                        open.push(async move { (to, sent, self.ask(to, incarnation).await) });
                    }
                    due = sent + SHORT_INTERVAL;
                }
            }
        }
    }

    /// Logs a gap between grants that has suspended the lease, since it shows how near the failure timeout was.
    fn report_gap(&self, gap: Duration) {
        let failure_timeout = self.0.failure_timeout;
        if failure_timeout.is_some_and(|time| gap + SUSPEND_EARLY > time) {
            let ms = gap.as_millis() as u64;
            tracing::info!(ms, "this member's lease was renewed late");
        }
    }

    /// The leader, or all voters while none is heard: waiting for the news of an election would cost a round trip. Also
    /// when a grant is overdue: a core that waits for its disk does not learn of a new leader.
    fn possible_leaders(&self, is_overdue: bool) -> BTreeSet<MemberId> {
        let core = &self.0.core;
        let mut members = BTreeSet::from_iter(core.leader());
        if members.is_empty() || is_overdue || core.silence() >= LEADER_SILENT {
            members.extend(core.membership().all_voters());
        }
        members
    }

    /// `None`: there was no answer.
    async fn ask(&self, to: MemberId, incarnation: Incarnation) -> Option<Renewed> {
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

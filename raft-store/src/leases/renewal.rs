//! Renews the lease of this run with whoever leads, this member too.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::time::{sleep, timeout};

use super::{Lease, Leases};
use crate::ids::{Incarnation, MemberId};
use crate::link::messages::{Renewed, Reply, Request};

/// Between renewals while they are granted quickly.
const INTERVAL: Duration = Duration::from_millis(1500);
/// A grant that takes longer is slow: what is left of the lease has to cover an election on the same network.
const SLOW_GRANT: Duration = Duration::from_millis(500);
/// Between renewals while they are slow, refused or unanswered. Earlier requests stay open.
const SHORT_INTERVAL: Duration = Duration::from_millis(200);
/// For an answer, which takes two round trips and a heartbeat interval.
const TIMEOUT: Duration = Duration::from_millis(2500);
/// After this much silence another voter may be leading already.
const LEADER_SILENT: Duration = Duration::from_secs(1);

impl Leases {
    /// Runs until the store has closed or the lease of this run is lost.
    pub(crate) async fn hold(self) {
        tokio::select! {
            biased;
            () = self.0.waiters.ended() => {}
            () = self.renew_on() => {}
        }
        self.lose();
    }

    async fn renew_on(&self) {
        let core = &self.0.core;
        let clock = core.clock();
        let incarnation = self.0.waiters.run().await;
        let mut open = FuturesUnordered::new();
        let (mut due, mut known) = (clock.now(), core.leadership());
        while self.state() != Lease::Lost {
            let changed = || Some(core.leadership()).filter(|now| *now != known);
            tokio::select! {
                biased;
                Some((to, sent, renewed)) = open.next() => match renewed {
                    Some(Renewed::Granted) => {
                        self.granted(sent);
                        if clock.now().saturating_sub(sent) < SLOW_GRANT {
                            due = sent + INTERVAL;
                        }
                    }
                    // A deposed leader condemns the runs that renew with its successor.
                    Some(Renewed::Lost) if core.leader() == Some(to) => return,
                    Some(Renewed::Lost | Renewed::Not(_)) | None => {}
                },
                now = core.wait_leadership(changed) => (due, known) = (clock.now(), now),
                () = sleep(clock.wait(due.saturating_sub(clock.now()))) => {
                    let sent = clock.now();
                    for to in self.possible_leaders() {
                        open.push(async move { (to, sent, self.ask(to, incarnation).await) });
                    }
                    due = sent + SHORT_INTERVAL;
                }
            }
        }
    }

    /// The leader, or all voters while none is heard: waiting for the news of an election would cost a round trip.
    fn possible_leaders(&self) -> BTreeSet<MemberId> {
        let core = &self.0.core;
        let mut members = BTreeSet::from_iter(core.leader());
        if members.is_empty() || core.silence() >= LEADER_SILENT {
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

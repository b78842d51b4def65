//! The leader's lease duties: granting renewals, declaring silent runs dead, and removing their keys.
//!
//! A *lease* is a run's right to serve, which it must keep renewing with the leader. The `ledger` records when each run last
//! renewed, and decides when it has been silent for too long. That is after a whole lease or, if the run has announced a shorter
//! failure timeout, after that time.
//!
//! The leader then *condemns* the run, which means that it refuses its renewals, and proposes a log entry that declares it dead.
//! Further entries remove its orphaned keys.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Leases;
use super::failure_timeout::announced;
use super::ledger::{Receipt, RunTimeout};
use crate::entry::InternalCommand;
use crate::ids::{Incarnation, MemberId};
use crate::link::messages::{NotServed, Renewed};
use crate::raft::core::Leadership;

const EXPIRY_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The pause between entries that remove orphaned keys, which leaves room for callers' writes.
const CLEAN_UP_INTERVAL: Duration = Duration::from_millis(20);
/// How often a renewal that waits for a quorum checks whether this member still leads. It exceeds the heartbeat interval.
const LEADERSHIP_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often a renewal that waits for anything else, such as entries to be applied, checks again.
const GRANT_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A pending renewal is abandoned after this time. Its sender has retried by then.
const GRANT_TIMEOUT: Duration = Duration::from_millis(1500);

impl Leases {
    /// Handles a renewal from `from`. It is granted once a quorum acknowledges a message sent after its receipt, provided that
    /// this member still leads and the run is still live. The acknowledgement proves that any later leader takes office after the
    /// renewal was sent, and so waits until the renewed lease has expired.
    pub(crate) async fn renewed(&self, from: MemberId, incarnation: Incarnation) -> Renewed {
        let core = &self.0.core;
        let observed = core.leadership();
        let not_leader = || Renewed::Not(NotServed::NotLeader(core.leader()));
        if !observed.leading {
            return not_leader();
        }
        let (received, receipt) = self.record_receipt(observed.term, incarnation);
        match receipt {
            Receipt::Received => {}
            Receipt::Condemned => return Renewed::Lost,
            Receipt::TermEnded => return not_leader(),
        }
        while core.leadership() == observed {
            let answered = self.answered(observed);
            if answered.is_some_and(|answered| answered >= received)
                && let Some(renewed) = self.check_live(observed.term, from, incarnation)
            {
                return renewed;
            }
            if core.clock().now().saturating_sub(received) >= GRANT_TIMEOUT {
                return Renewed::Not(NotServed::NoQuorum);
            }
            if answered.is_some_and(|answered| answered < received) {
                core.wait_quorum_clock(received, LEADERSHIP_POLL_INTERVAL)
                    .await;
            } else {
                tokio::time::sleep(core.clock().wait(GRANT_POLL_INTERVAL)).await;
            }
        }
        not_leader()
    }

    /// Records a sign of life from a run that repeats its registration because it is still catching up. This prevents
    /// its expiry, but grants no lease.
    pub(crate) fn heard(&self, incarnation: Incarnation) {
        let observed = self.0.core.leadership();
        if observed.leading {
            self.record_receipt(observed.term, incarnation);
        }
    }

    /// Refuses a run's renewals while this member leads `term`. The run is declared dead when its lease expires.
    pub(crate) fn condemn(&self, term: u64, incarnation: Incarnation) {
        let mut ledger = self.0.ledger.lock();
        ledger.condemn(term, incarnation, self.0.core.clock().now());
    }

    fn record_receipt(&self, term: u64, incarnation: Incarnation) -> (Duration, Receipt) {
        let mut ledger = self.0.ledger.lock();
        let received = self.0.core.clock().now();
        (received, ledger.received(term, incarnation, received))
    }

    /// The send time of the latest message that a quorum acknowledged, if the leadership is still `observed`.
    fn answered(&self, observed: Leadership) -> Option<Duration> {
        let core = &self.0.core;
        let answered = core.quorum_clock();
        answered.filter(|_| core.leadership() == observed)
    }

    /// The time from which the leader's own lease counts: the send time of the latest message that a quorum acknowledged. A sole
    /// voter therefore keeps its lease even after a long pause, which is safe because no other member can take over.
    pub(super) fn own_confirmation(&self) -> Option<Duration> {
        let core = &self.0.core;
        let observed = core.leadership();
        let run = self.0.waiters.incarnation().filter(|_| observed.leading)?;
        let answered = self.answered(observed)?;
        let is_live = self.check_live(observed.term, core.member(), run) == Some(Renewed::Granted);
        (is_live && !self.0.ledger.lock().condemns(observed.term, run)).then_some(answered)
    }

    /// Checks whether the run is live. Returns `None` until its registration and all entries of earlier terms, which may declare
    /// it dead, are applied here. Entries are applied in order, so the latter is the case once the last applied entry is of
    /// `term`.
    fn check_live(&self, term: u64, from: MemberId, incarnation: Incarnation) -> Option<Renewed> {
        let machine = self.0.core.machine();
        let applied = machine.applied()?;
        if applied.term != term || applied.index < incarnation.0 {
            return None;
        }
        let state = machine.read()?;
        let row = state.members().get(from);
        let is_live = row.is_some_and(|row| row.live && row.incarnation == incarnation);
        Some(if is_live {
            Renewed::Granted
        } else {
            Renewed::Lost
        })
    }

    /// Expires leases whenever this member is the leader. Runs until the store has closed.
    pub(crate) async fn run_expiry(self) {
        let waiters = &self.0.waiters;
        tokio::select! {
            biased;
            () = waiters.closed() => {}
            () = self.expiry_loop() => {}
        }
    }

    async fn expiry_loop(&self) {
        let clock = self.0.core.clock();
        // The last leader that this member followed. If this member is elected, it waits less for that one to renew, because that
        // member was already silent before the election.
        let mut previous_leader = None;
        loop {
            let observed = self.0.core.leadership();
            let pause = if observed.leading {
                self.check_expiry(observed.term, previous_leader)
            } else {
                previous_leader = observed.leader.or(previous_leader);
                EXPIRY_POLL_INTERVAL
            };
            tokio::time::sleep(clock.wait(pause)).await;
        }
    }

    /// Declares silent runs dead and removes orphaned keys, as the leader of `term`. Returns the delay until the next check.
    fn check_expiry(&self, term: u64, previous_leader: Option<MemberId>) -> Duration {
        let core = &self.0.core;
        let has_quorum = core.has_quorum();
        // There is no state while this member catches up after a restart, or once it has stopped.
        let Some(state) = core.machine().read() else {
            return EXPIRY_POLL_INTERVAL;
        };
        // All live runs, and those of them that have announced a failure timeout, which is shorter than a lease.
        let (mut live, mut timed) = (BTreeSet::new(), Vec::new());
        for (member, row) in state.members().iter().filter(|(_, row)| row.live) {
            let (run, was_previous_leader) = (row.incarnation, previous_leader == Some(member));
            live.insert(run);
            let timeout = announced(&state, member, run);
            timed.extend(timeout.map(|timeout| RunTimeout {
                run,
                timeout,
                was_previous_leader,
            }));
        }
        let orphaned = state.orphaned_owners().next();
        drop(state);
        let mut ledger = self.0.ledger.lock();
        let now = core.clock().now();
        // `dead` finds the runs whose leases have expired, and `timed_out` those whose failure timeouts have. `next` is the time
        // until the next failure timeout can expire. Without a quorum, those timeouts start again, because the missing renewals
        // may be this member's own fault.
        let mut dead = BTreeSet::from_iter(ledger.dead(term, &live, now));
        let (timed_out, next) = ledger.timed_out(term, &timed, has_quorum, now);
        drop(ledger);
        dead.extend(timed_out);
        for incarnation in dead {
            self.command(InternalCommand::Dead(incarnation), term);
        }
        if let Some(owner) = orphaned {
            self.command(InternalCommand::CleanUp(owner), term);
            return CLEAN_UP_INTERVAL;
        }
        next.clamp(CLEAN_UP_INTERVAL, EXPIRY_POLL_INTERVAL)
    }

    /// Queues an internal command. Commands are idempotent and may be lost when the leader changes, so every check repeats them.
    fn command(&self, command: InternalCommand, term: u64) {
        // If the queue is full, the next check retries.
        let _ = self.0.queue.command_of(term, command);
    }
}

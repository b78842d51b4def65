//! The leader's record of when each run last renewed its lease, and which runs may be declared dead. Does no I/O. All times are
//! on the leader's clock. `LEASE` is 6 s, `LEASE_MARGIN` 0.5 s and `SUSPEND_EARLY` 1 s.
//!
//! A run must have stopped using its lease before any leader declares it dead. The run uses the lease for `LEASE - LEASE_MARGIN`
//! (5.5 s), counted from when it sent the last renewal that was granted. A leader waits for `LEASE + LEASE_MARGIN` (6.5 s),
//! counted from when it last received a renewal, or from when it took office if that is later.
//!
//! The leader's count never starts before the run's. That holds for a later leader too, which has not seen the renewal: a renewal
//! is granted only after a quorum has confirmed the current leader again, so any later leader took office after it was sent. The
//! two periods differ by one second. If both clock rates are within one percent, at least 0.87 s of that remain, which also
//! covers a leader that learns slightly late that it was deposed.
//!
//! With a failure timeout, both sides count from the same moments, but for less time. The run uses its lease for the timeout
//! minus `SUSPEND_EARLY`. The leader waits for the whole timeout, or for `HEAD_START` (750 ms) less if the run was the previous
//! leader. That leaves at least 250 ms, which is three times the possible clock drift.
//!
//! Once a leader has proposed a run's death, it refuses that run's renewals, even before the entry is committed. A later leader
//! has either applied the death already, or never will.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::ids::Incarnation;
use crate::limits::{LEASE, LEASE_MARGIN, SUSPEND_EARLY};

/// A gap this long between checks means that the leader itself was paused, and could not receive renewals.
const PAUSE_THRESHOLD: Duration = Duration::from_secs(2);
/// Like `PAUSE_THRESHOLD`, but for failure timeouts, which have a smaller margin.
const LATE_THRESHOLD: Duration = Duration::from_millis(750);
/// How much sooner than after its failure timeout a new leader may declare the previous leader dead. The previous leader was
/// already silent for this long before the election. This no longer applies once it has sent a renewal in the new term.
const HEAD_START: Duration = SUSPEND_EARLY.saturating_sub(Duration::from_millis(250));

/// A live run that has announced a failure timeout. An `Incarnation` is the number that identifies a run.
#[derive(Debug, Clone, Copy)]
pub(super) struct RunTimeout {
    pub(super) run: Incarnation,
    pub(super) timeout: Duration,
    pub(super) was_previous_leader: bool,
}

/// The leader's first verdict on a renewal request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Receipt {
    /// It will be granted once a quorum confirms the leader again, if the run is still live.
    Received,
    /// The run is being declared dead.
    Condemned,
    /// The leader's term has ended.
    TermEnded,
}

/// The leader's record of lease renewals, from which it decides when a run may be declared dead.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    term: u64,
    /// When this member was elected, or last resumed after a pause. Whole leases are counted from no earlier than this.
    leading_since: Duration,
    /// When the ledger was last used in this term. A long interval reveals a pause.
    last_active: Duration,
    /// Since when this leader has had a quorum and run its checks on time. Failure timeouts are counted from no earlier than
    /// this, because renewals that were missed before may be the leader's own fault.
    responsive_since: Duration,
    /// When `timed_out` last ran.
    last_timeout_check: Duration,
    /// When each run's last renewal was received, or else when the run was first seen.
    last_renewal: BTreeMap<Incarnation, Duration>,
    /// The runs that have sent a renewal in this term.
    renewed: BTreeSet<Incarnation>,
    /// Runs whose renewals this leader refuses for the rest of its term, even before their death is proposed or committed.
    condemned: BTreeSet<Incarnation>,
}

impl Ledger {
    /// Records that this member leads `term` at `now`. Returns `false` if that term has ended. A new term starts with an empty
    /// record, because another leader may have granted renewals in between.
    fn note_leading(&mut self, term: u64, now: Duration) -> bool {
        if term < self.term {
            return false;
        }
        if term > self.term {
            *self = Self {
                term,
                leading_since: now,
                responsive_since: now,
                last_timeout_check: now,
                ..Self::default()
            };
        } else if now.saturating_sub(self.last_active) >= PAUSE_THRESHOLD {
            self.leading_since = now;
        }
        self.last_active = now;
        true
    }

    /// Records the receipt of a renewal request.
    pub(super) fn received(
        &mut self,
        term: u64,
        incarnation: Incarnation,
        now: Duration,
    ) -> Receipt {
        if !self.note_leading(term, now) {
            return Receipt::TermEnded;
        }
        if self.condemned.contains(&incarnation) {
            return Receipt::Condemned;
        }
        self.last_renewal.insert(incarnation, now);
        self.renewed.insert(incarnation);
        Receipt::Received
    }

    /// Stops granting renewals to a run. It is declared dead once its current lease expires.
    pub(super) fn condemn(&mut self, term: u64, incarnation: Incarnation, now: Duration) {
        if self.note_leading(term, now) && self.condemned.insert(incarnation) {
            tracing::info!(%incarnation, term, "revoking the lease of a member");
        }
    }

    /// Whether a run is being declared dead by this leader.
    pub(super) fn condemns(&self, term: u64, incarnation: Incarnation) -> bool {
        self.term == term && self.condemned.contains(&incarnation)
    }

    /// Returns the `live` runs whose leases have expired, on every call until they are dead. Called several times a second.
    pub(super) fn dead(
        &mut self,
        term: u64,
        live: &BTreeSet<Incarnation>,
        now: Duration,
    ) -> Vec<Incarnation> {
        if !self.note_leading(term, now) {
            return Vec::new();
        }
        self.last_renewal.retain(|known, _| live.contains(known));
        self.renewed.retain(|known| live.contains(known));
        self.condemned.retain(|known| live.contains(known));
        let mut dead = Vec::new();
        for incarnation in live {
            // The lease of a newly registered run starts now.
            let last_renewal = *self.last_renewal.entry(*incarnation).or_insert(now);
            if now < last_renewal.max(self.leading_since) + LEASE + LEASE_MARGIN {
                continue;
            }
            self.expire(*incarnation);
            dead.push(*incarnation);
        }
        dead
    }

    /// Called together with [`Ledger::dead`]. Returns the runs whose failure timeouts have expired, and the time until
    /// the next one can expire.
    pub(super) fn timed_out(
        &mut self,
        term: u64,
        runs: &[RunTimeout],
        has_quorum: bool,
        now: Duration,
    ) -> (Vec<Incarnation>, Duration) {
        let (mut dead, mut next) = (Vec::new(), Duration::MAX);
        if !self.note_leading(term, now) {
            return (dead, next);
        }
        if !has_quorum || now.saturating_sub(self.last_timeout_check) >= LATE_THRESHOLD {
            self.responsive_since = now;
        }
        self.last_timeout_check = now;
        for RunTimeout {
            run,
            timeout,
            was_previous_leader,
        } in runs.iter().copied()
        {
            let last_renewal = *self.last_renewal.entry(run).or_insert(now);
            let deadline = if was_previous_leader && !self.renewed.contains(&run) {
                self.responsive_since + timeout - HEAD_START
            } else {
                self.responsive_since.max(last_renewal) + timeout
            };
            if now < deadline {
                next = next.min(deadline - now);
            } else {
                self.expire(run);
                dead.push(run);
            }
        }
        (dead, next)
    }

    /// Refuses the renewals of a run that is about to be reported dead, so that it cannot get a new lease before that is applied.
    fn expire(&mut self, incarnation: Incarnation) {
        if self.condemned.insert(incarnation) {
            tracing::info!(%incarnation, term = self.term, "a member has stopped renewing its lease");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: Incarnation = Incarnation(4);
    const B: Incarnation = Incarnation(9);

    fn ms(time: u64) -> Duration {
        Duration::from_millis(time)
    }

    /// Checks every 250 ms from `from` to `upto` inclusive. Returns when each run was first reported dead.
    fn poll_dead(
        ledger: &mut Ledger,
        term: u64,
        live: &[Incarnation],
        (from, upto): (u64, u64),
    ) -> BTreeMap<Incarnation, u64> {
        let live: BTreeSet<_> = live.iter().copied().collect();
        let mut first_reports = BTreeMap::new();
        for now in (from..=upto).step_by(250) {
            for dead in ledger.dead(term, &live, ms(now)) {
                first_reports.entry(dead).or_insert(now);
            }
        }
        first_reports
    }

    #[test]
    fn a_silent_run_dies_after_lease_and_margin() {
        let mut ledger = Ledger::default();
        assert!(poll_dead(&mut ledger, 3, &[A, B], (1000, 4000)).is_empty());
        assert_eq!(ledger.received(3, A, ms(4000)), Receipt::Received);
        let first_reports = poll_dead(&mut ledger, 3, &[A, B], (4000, 10_750));
        let expected = [(B, 1000 + 6500), (A, 4000 + 6500)];
        assert_eq!(first_reports, expected.into_iter().collect());
        assert_eq!(ledger.received(3, A, ms(10_800)), Receipt::Condemned);
        assert_eq!(poll_dead(&mut ledger, 3, &[B], (11_000, 11_000)).len(), 1);
    }

    #[test]
    fn each_term_restarts_the_timers() {
        let mut ledger = Ledger::default();
        poll_dead(&mut ledger, 3, &[A], (0, 6250));
        assert_eq!(poll_dead(&mut ledger, 4, &[A], (6500, 12_750)).len(), 0);
        assert_eq!(ledger.received(3, A, ms(12_800)), Receipt::TermEnded);
        assert!(ledger.dead(3, &BTreeSet::from([A]), ms(12_800)).is_empty());
        assert_eq!(poll_dead(&mut ledger, 4, &[A], (13_000, 13_000)).len(), 1);
        // There was another leader in between, which may have renewed the condemned run's lease.
        assert_eq!(ledger.received(6, A, ms(13_100)), Receipt::Received);
    }

    #[test]
    fn a_condemned_run_dies_when_its_lease_expires() {
        let mut ledger = Ledger::default();
        poll_dead(&mut ledger, 3, &[A], (0, 4000));
        assert_eq!(ledger.received(3, A, ms(4000)), Receipt::Received);
        ledger.condemn(3, A, ms(4100));
        assert_eq!(ledger.received(3, A, ms(5000)), Receipt::Condemned);
        let first_reports = poll_dead(&mut ledger, 3, &[A], (5000, 11_000));
        assert_eq!(
            first_reports.get(&A),
            Some(&10_500),
            "6.5 s after the last accepted renewal"
        );
        // Another leader knows nothing of it.
        assert_eq!(ledger.received(4, A, ms(11_100)), Receipt::Received);
        ledger.condemn(3, A, ms(11_200));
        assert_eq!(ledger.received(4, A, ms(11_300)), Receipt::Received);
    }

    #[test]
    fn a_paused_leader_restarts_the_timers() {
        let mut ledger = Ledger::default();
        poll_dead(&mut ledger, 3, &[A], (0, 6000));
        let first_reports = poll_dead(&mut ledger, 3, &[A], (16_000, 25_000));
        assert_eq!(first_reports.get(&A), Some(&22_500));
        // A renewal may be the first call after the pause.
        let mut ledger = Ledger::default();
        poll_dead(&mut ledger, 3, &[A, B], (0, 6000));
        assert_eq!(ledger.received(3, B, ms(16_000)), Receipt::Received);
        assert!(poll_dead(&mut ledger, 3, &[A, B], (16_000, 22_250)).is_empty());
    }

    #[test]
    fn a_run_begins_when_it_is_first_seen() {
        let mut ledger = Ledger::default();
        poll_dead(&mut ledger, 3, &[A], (0, 5000));
        assert_eq!(ledger.received(3, A, ms(5000)), Receipt::Received);
        let first_reports = poll_dead(&mut ledger, 3, &[A, B], (5250, 12_000));
        assert_eq!(
            first_reports,
            [(A, 11_500), (B, 11_750)].into_iter().collect()
        );
    }
}

//! Derives the state of this run's lease from its granted renewals. Does no I/O; times come from the member's clock.
//!
//! The leader counts a lease from when it receives a renewal. The run cannot know that time, so it counts from the sending, which
//! is earlier. It also subtracts a margin for clock drift, and may therefore use its lease for `LEASE - LEASE_MARGIN` (5.5 s)
//! after sending a renewal.
//!
//! A run with a failure timeout must stop using the lease `SUSPEND_EARLY` (1 s) before that timeout expires. For the rest of the
//! 5.5 s, the lease is *suspended*, and a grant can still restore it.

use std::time::Duration;

use crate::limits::{LEASE, LEASE_MARGIN, SUSPEND_EARLY};

/// The state of a run's own lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lease {
    /// Not granted yet: this run is not registered, or its first renewal is in flight.
    Awaited,
    /// Valid until this time on the member's [`crate::clock::Clock`]. Unless renewed, it is then suspended or lost.
    Held { until: Duration },
    /// Renewals are late, and this run may have been declared dead after its [`crate::Settings::failure_timeout`]. It must not
    /// act on what it owns. The lease is held again if a renewal is granted before this time, and lost otherwise.
    Suspended { until: Duration },
    /// Lost permanently: others may take over what this run owns. The process should restart as a new incarnation.
    Lost,
}

/// Tracks whether this run's own lease is still valid. The times passed to one holder never decrease.
#[derive(Debug, Clone)]
pub(super) struct Holder {
    /// The state without regard to the failure timeout, so never `Suspended`.
    lease: Lease,
    /// How long before its expiry the lease is suspended. It is zero without a failure timeout.
    suspension: Duration,
}

impl Holder {
    pub(super) fn new(failure_timeout: Option<Duration>) -> Self {
        // After a renewal is sent, the lease expires at `LEASE - LEASE_MARGIN`, and is suspended at `time - SUSPEND_EARLY`. This
        // is the difference between the two.
        let suspension = failure_timeout.map(|time| LEASE - LEASE_MARGIN + SUSPEND_EARLY - time);
        Self {
            lease: Lease::Awaited,
            suspension: suspension.unwrap_or_default(),
        }
    }

    /// The state at `now`. A lease that was once observed as expired stays lost.
    pub(super) fn at(&mut self, now: Duration) -> Lease {
        let Lease::Held { until } = self.lease else {
            return self.lease;
        };
        if until <= now {
            self.lease = Lease::Lost;
            return Lease::Lost;
        }
        match until - self.suspension {
            held if now < held => Lease::Held { until: held },
            _ => Lease::Suspended { until },
        }
    }

    /// Records the grant of a renewal that was sent at `sent`. A grant that has already expired is ignored.
    pub(super) fn granted(&mut self, sent: Duration, now: Duration) {
        // Observe any expiry first, so that a late grant cannot revive a lease that has run out.
        self.at(now);
        let until = sent + LEASE - LEASE_MARGIN;
        if until > now {
            self.extend(until);
        }
    }

    /// Extends the leader's own lease, after a quorum acknowledged a message sent at `sent`. Unlike a grant, this also extends a
    /// lease that has run out, provided that `at` has not reported it as lost yet. That is safe, because only the leader declares
    /// a run dead, and the caller has checked that this run still leads and is live.
    pub(super) fn confirmed_by_quorum(&mut self, sent: Duration, now: Duration) {
        match self.lease {
            Lease::Awaited => self.granted(sent, now),
            _ => self.extend(sent + LEASE - LEASE_MARGIN),
        }
    }

    fn extend(&mut self, upto: Duration) {
        match self.lease {
            Lease::Held { until } if upto <= until => {}
            Lease::Lost => {}
            _ => self.lease = Lease::Held { until: upto },
        }
    }

    /// Whether the lease is pending, held or lost, without its expiry time.
    pub(super) fn phase(&self) -> std::mem::Discriminant<Lease> {
        std::mem::discriminant(&self.lease)
    }

    /// Marks the lease as lost, because this run was declared dead or has stopped.
    pub(super) fn lose(&mut self) {
        self.lease = Lease::Lost;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(time: u64) -> Duration {
        Duration::from_millis(time)
    }

    fn granted(holder: &mut Holder, sent: u64, now: u64) -> Lease {
        holder.granted(ms(sent), ms(now));
        holder.at(ms(now))
    }

    #[test]
    fn a_lease_counts_from_the_sending() {
        let mut holder = Holder::new(None);
        assert_eq!(holder.at(ms(900)), Lease::Awaited);
        let held = Lease::Held { until: ms(6500) };
        assert_eq!(granted(&mut holder, 1000, 3000), held);
        assert_eq!(holder.at(ms(6499)), held);
        let later = Lease::Held { until: ms(8500) };
        assert_eq!(granted(&mut holder, 3000, 6499), later);
        let late = "an older answer came late";
        assert_eq!(granted(&mut holder, 2000, 6499), later, "{late}");
        assert_eq!(holder.at(ms(8499)), later);
        assert_eq!(holder.at(ms(8500)), Lease::Lost);
    }

    #[test]
    fn what_is_lost_stays_lost() {
        let mut holder = Holder::new(None);
        granted(&mut holder, 0, 10);
        // The process was paused, so the expiry was not observed. The grant is still too late.
        assert_eq!(granted(&mut holder, 5000, 5500), Lease::Lost);
        assert_eq!(granted(&mut holder, 6000, 6001), Lease::Lost);
        holder.confirmed_by_quorum(ms(6001), ms(6001));
        assert_eq!(holder.at(ms(6001)), Lease::Lost);
        let mut dead = Holder::new(None);
        dead.lose();
        assert_eq!(granted(&mut dead, 1, 2), Lease::Lost);
    }

    #[test]
    fn a_suspended_lease_comes_back_until_it_is_lost() {
        let mut holder = Holder::new(Some(ms(3000)));
        let held = Lease::Held { until: ms(3000) };
        assert_eq!(granted(&mut holder, 1000, 1100), held);
        assert_eq!(holder.at(ms(3000)), Lease::Suspended { until: ms(6500) });
        let late = Lease::Suspended { until: ms(7000) };
        assert_eq!(granted(&mut holder, 1500, 3500), late);
        let again = Lease::Held { until: ms(8800) };
        assert_eq!(granted(&mut holder, 6800, 6999), again);
        assert_eq!(granted(&mut holder, 12_200, 12_300), Lease::Lost);
    }

    #[test]
    fn an_expired_first_grant_is_ignored() {
        let mut holder = Holder::new(None);
        assert_eq!(granted(&mut holder, 0, 5500), Lease::Awaited);
        let held = Lease::Held { until: ms(10_600) };
        assert_eq!(granted(&mut holder, 5100, 5600), held);
    }

    #[test]
    fn a_quorum_response_extends_the_lease_retroactively() {
        let mut holder = Holder::new(None);
        let mut proven = |sent, now| {
            holder.confirmed_by_quorum(ms(sent), ms(now));
            holder.at(ms(now))
        };
        assert_eq!(proven(0, 5500), Lease::Awaited);
        assert_eq!(proven(5501, 5600), Lease::Held { until: ms(11_001) });
        let held = Lease::Held { until: ms(65_500) };
        assert_eq!(
            proven(60_000, 60_000),
            held,
            "the expiry was never observed"
        );
        assert_eq!(proven(59_000, 65_499), held);
        assert_eq!(proven(59_000, 65_500), Lease::Lost);
    }
}

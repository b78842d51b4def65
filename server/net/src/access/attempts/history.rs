//! A history holds the recent failed logins of one account or address, and paces (delays) additional attempts.
//!
//! With only a limit, a forgotten device with an old password would use it up and lock the account's owner out. Such a device
//! retries repeatedly, one connection at a time. So after the first few failures, each client that failed is "expected back" for
//! a while: one new attempt is assumed to be its retry, and must wait before its password is checked. If more attempts arrive
//! than are expected, at least one is from another client, so they all proceed at once. An attacker with many connections can get
//! around the pacing, but never the limit.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// Identifies a wrong password, or a single attempt whose password is unknown.
pub type Mark = u64;

/// The failures allowed within a window. 0 turns off the limit and the pacing.
#[derive(Clone, Copy, Debug)]
pub struct Rate {
    /// The maximum number of failures.
    pub limit: u32,
    pub window: Duration,
}

impl Rate {
    /// The minimum number of failures that are never paced, because people mistype.
    const FREE_TRIES: u32 = 3;

    /// How long a client is "expected back", so that its retries are paced, given the failures before its own.
    ///
    /// The first failures are free: 30% of the limit, but at least `FREE_TRIES`. Each additional failure adds 3/4 of `window /
    /// limit`. One device then never exhausts the limit, and three rarely do.
    fn expected_for(self, earlier_failures: u32) -> Duration {
        let free = (self.limit / 10 * 3).max(Self::FREE_TRIES);
        let paced = earlier_failures.min(self.limit).saturating_sub(free);
        self.window * 3 / 4 * paced / self.limit.max(1)
    }
}

/// A failed attempt.
#[derive(Clone, Copy, Debug)]
pub struct FailedAttempt {
    /// When the attempt was made, or when its password was last repeated.
    pub at: Instant,
    /// Identifies the password or the attempt.
    pub mark: Mark,
    /// How often the same password was repeated.
    pub repetitions: u32,
    /// The address that first sent the password.
    pub address: IpAddr,
}

/// The recent failures of one account or address, and its attempts in progress.
#[derive(Debug, Default)]
pub struct FailureHistory {
    /// One entry for each wrong password, oldest first. There are never more than the limit.
    failures: VecDeque<FailedAttempt>,
    /// For each client that failed and left, the time until which it is expected back.
    expected_back_until: Vec<Instant>,
    /// Attempts in progress.
    pub in_progress: u32,
    /// The number of attempts in progress that are waiting for their password check.
    waiting: usize,
    /// The number of attempts so far, which numbers the tickets.
    arrivals: u64,
    /// Tickets up to this number need not wait.
    admitted_up_to: u64,
}

/// The arrival number of a waiting attempt.
#[derive(Debug)]
pub struct Ticket(u64);

impl FailureHistory {
    fn forget_expired(&mut self, window: Duration, now: Instant) {
        let is_expired = |at: Instant| now.saturating_duration_since(at) >= window;
        while self
            .failures
            .front()
            .is_some_and(|first| is_expired(first.at))
        {
            self.failures.pop_front();
        }
    }

    /// The time until the limit allows another failure; `None` if it does now.
    pub fn wait(&mut self, rate: Rate, now: Instant) -> Option<Duration> {
        self.forget_expired(rate.window, now);
        if rate.limit == 0 {
            return None;
        }

        // The limit is reached. The count drops below it when the failure at index `excess` expires.
        let excess = self.failures.len().checked_sub(rate.limit as usize)?;
        let next = self.failures.get(excess)?;
        Some(
            rate.window
                .saturating_sub(now.saturating_duration_since(next.at)),
        )
    }

    /// Whether nothing is left to remember.
    pub fn is_idle(&self) -> bool {
        self.failures.is_empty() && self.expected_back_until.is_empty() && self.in_progress == 0
    }

    /// The time of the last wrong attempt.
    pub fn last(&self) -> Option<Instant> {
        self.failures.back().map(|failure| failure.at)
    }

    /// Registers an attempt, and returns a ticket if it must wait. If the attempts now outnumber the failed clients that are
    /// expected back, one attempt must be from a new client. That attempt cannot be identified, so all may proceed.
    pub fn arrive(&mut self, now: Instant) -> Option<Ticket> {
        self.expected_back_until.retain(|until| *until > now);
        self.arrivals += 1;
        if self.waiting >= self.expected_back_until.len() {
            self.admitted_up_to = self.arrivals;
            return None;
        }
        self.waiting += 1;
        Some(Ticket(self.arrivals))
    }

    /// Whether a waiting attempt may proceed.
    pub fn may_proceed(&mut self, ticket: &Ticket, now: Instant) -> bool {
        self.expected_back_until.retain(|until| *until > now);
        ticket.0 <= self.admitted_up_to || self.expected_back_until.is_empty()
    }

    /// Removes a waiting attempt that has proceeded or given up.
    pub fn leave(&mut self, _: Ticket) {
        self.waiting = self.waiting.saturating_sub(1);
    }

    /// Counts a failure, and returns how long its client is expected back.
    pub fn count(&mut self, failure: FailedAttempt, rate: Rate) -> Duration {
        let earlier_failures = u32::try_from(self.failures.len()).unwrap_or(u32::MAX);
        if rate.limit == 0 {
            return Duration::ZERO;
        }
        self.failures.push_back(failure);
        rate.expected_for(earlier_failures)
    }

    /// Counts a failure that another cluster member has reported. Duplicate reports count once.
    pub fn learn(&mut self, failure: FailedAttempt, rate: Rate, now: Instant) {
        let same = |known: &FailedAttempt| known.mark == failure.mark;
        if let Some(index) = self.failures.iter().position(same) {
            if self.failures[index].repetitions >= failure.repetitions {
                return;
            }
            self.failures.remove(index);
        }
        if now.saturating_duration_since(failure.at) < rate.window {
            let index = self
                .failures
                .partition_point(|known| known.at <= failure.at);
            self.failures.insert(index, failure);
        }
        // Keep only the newest failures. Several members may each have counted up to the limit before they exchanged their results.
        let excess = self.failures.len().saturating_sub(rate.limit as usize);
        self.failures.drain(..excess);
    }

    /// All wrong attempts that are remembered.
    pub fn failures(&self) -> impl Iterator<Item = &FailedAttempt> {
        self.failures.iter()
    }

    /// Removes the latest failure with this mark.
    pub fn retract_failure(&mut self, mark: Mark) {
        if let Some(index) = self
            .failures
            .iter()
            .rposition(|failure| failure.mark == mark)
        {
            self.failures.remove(index);
        }
    }

    /// If this password has already failed within the window, refreshes its entry and returns the number of repetitions,
    /// including this one.
    pub fn count_repetition(
        &mut self,
        password: Mark,
        window: Duration,
        now: Instant,
    ) -> Option<u32> {
        self.forget_expired(window, now);
        let same = |failure: &FailedAttempt| failure.mark == password;
        let mut failure = self.failures.remove(self.failures.iter().position(same)?)?;
        (failure.at, failure.repetitions) = (now, failure.repetitions.saturating_add(1));
        self.failures.push_back(failure);
        Some(failure.repetitions)
    }

    /// Records that a client which failed has left, and is expected back until this time.
    pub fn expect_back(&mut self, until: Instant) {
        self.expected_back_until.push(until);
    }

    /// Forgets the failures before a successful login at `login_time`.
    pub fn clear_failures(&mut self, login_time: Instant) {
        self.failures.retain(|failure| failure.at > login_time);
        self.expected_back_until.clear();
        self.admitted_up_to = self.arrivals;
    }
}

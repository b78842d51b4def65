//! The times that a session waits for, and the time to which its one timer is set.

use std::time::Duration;

use tokio::time::Instant;

/// The timer is set this far ahead if there is no deadline.
pub(super) const IDLE_INTERVAL: Duration = Duration::from_secs(3_600);
/// A deadline that has passed must not make the task spin.
const MIN_INTERVAL: Duration = Duration::from_millis(10);

/// The end of a read pause and a retry only wake the task. The code that waits checks the time.
pub(super) struct Deadlines {
    timer_at: Instant,
    /// Set if the client has exceeded the rate of its traffic class.
    read_paused_until: Option<Instant>,
    /// Set after a storage error, until the catch-up ends.
    catch_up_retry_at: Option<Instant>,
    /// When the unanswered keepalive ping was sent.
    ping_sent_at: Option<Instant>,
}

impl Deadlines {
    pub fn new(timer_at: Instant) -> Deadlines {
        Deadlines {
            timer_at,
            read_paused_until: None,
            catch_up_retry_at: None,
            ping_sent_at: None,
        }
    }

    pub fn is_before_timer(&self, at: Instant) -> bool {
        at < self.timer_at
    }

    pub fn on_timer_set(&mut self, at: Instant) {
        self.timer_at = at;
    }

    pub fn pause_reading(&mut self, until: Instant) {
        self.read_paused_until = Some(until);
    }

    /// This is checked for every frame, so it reads the clock only if there is a pause.
    pub fn is_reading_paused(&self, now: impl FnOnce() -> Instant) -> bool {
        self.read_paused_until.is_some_and(|until| now() < until)
    }

    pub fn resume_reading(&mut self) {
        self.read_paused_until = None;
    }

    pub fn delay_catch_up(&mut self, until: Instant) {
        self.catch_up_retry_at = Some(until);
    }

    pub fn is_catch_up_delayed(&self, now: impl FnOnce() -> Instant) -> bool {
        self.catch_up_retry_at.is_some_and(|at| now() < at)
    }

    pub fn on_catch_up_ended(&mut self) {
        self.catch_up_retry_at = None;
    }

    pub fn on_ping_sent(&mut self, now: Instant) {
        self.ping_sent_at = Some(now);
    }

    /// Returns whether a ping was unanswered.
    pub fn forget_ping(&mut self) -> bool {
        self.ping_sent_at.take().is_some()
    }

    pub fn ping_expires_at(&self, timeout: Duration) -> Option<Instant> {
        self.ping_sent_at.map(|at| at + timeout)
    }

    /// When the timer must fire next, given the nearest of the session's other deadlines.
    pub fn next_wake(&self, now: Instant, other: Instant) -> Instant {
        // A congested session does not read, and so does not clear a pause that is over.
        let own = [self.read_paused_until, self.catch_up_retry_at];
        let ahead = own.into_iter().flatten().filter(|at| *at > now);
        ahead.fold(other, Instant::min).max(now + MIN_INTERVAL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_retry_time_that_has_passed_does_not_wake_the_session_again() {
        let now = Instant::now();
        let retry_at = now + SECOND;
        let idle = now + IDLE_INTERVAL;
        let mut deadlines = Deadlines::new(now);
        deadlines.delay_catch_up(retry_at);
        assert!(deadlines.is_catch_up_delayed(|| now));
        assert_eq!(deadlines.next_wake(now, idle), retry_at);

        assert!(!deadlines.is_catch_up_delayed(|| retry_at));
        assert_eq!(deadlines.next_wake(retry_at, idle), idle);
    }

    #[test]
    fn the_end_of_a_read_pause_wakes_the_session() {
        let now = Instant::now();
        let until = now + SECOND;
        let mut deadlines = Deadlines::new(now);
        deadlines.pause_reading(until);
        assert!(deadlines.is_reading_paused(|| now));
        assert!(!deadlines.is_reading_paused(|| until));
        let idle = now + IDLE_INTERVAL;
        assert_eq!(deadlines.next_wake(now, idle), until);
        assert_eq!(deadlines.next_wake(until, idle), idle);
    }

    #[test]
    fn an_overdue_deadline_does_not_make_the_task_spin() {
        let now = Instant::now();
        assert_eq!(Deadlines::new(now).next_wake(now, now), now + MIN_INTERVAL);
    }
}

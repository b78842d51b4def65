//! The one list of a session's deadlines. It decides both what is due, and when the session's timer fires next.

use std::time::Duration;

use tokio::time::Instant;

use super::acks::Acks;

/// The timer is set this far ahead if there is no deadline.
const IDLE_INTERVAL: Duration = Duration::from_secs(3_600);
/// A deadline that has passed must not make the task spin.
const MIN_INTERVAL: Duration = Duration::from_millis(10);

/// The times that no other part of the session records.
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
}

/// What a session does at a certain time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Timer {
    Expiry,
    AppearOffline,
    Hibernate,
    /// Sends the delayed answer to the client's `<r/>`.
    Answer,
    /// Sends the server's `<r/>`.
    Request,
    WriteStall,
    RequestTimeout,
    /// Stops waiting for the answer to a ping, because the client cannot get the ping, or the server would not read the answer.
    ForgetPing,
    ProbeTimeout,
    Probe,
    ReadPause,
    CatchUp,
}

impl Timer {
    /// In the order in which they are handled. A handler may start or end the timers behind it.
    pub const ALL: [Timer; 12] = [
        Timer::Expiry,
        Timer::AppearOffline,
        Timer::Hibernate,
        Timer::Answer,
        Timer::Request,
        Timer::WriteStall,
        Timer::RequestTimeout,
        Timer::ForgetPing,
        Timer::ProbeTimeout,
        Timer::Probe,
        Timer::ReadPause,
        Timer::CatchUp,
    ];
}

/// The state of a session without a stream.
#[derive(Clone, Copy)]
pub(super) struct Detached {
    pub expires_at: Instant,
    pub appears_offline_at: Option<Instant>,
    pub hibernates_at: Option<Instant>,
    /// Whether a new stream waits to resume the session.
    pub is_resuming: bool,
}

/// The state of a session with a stream.
#[derive(Clone, Copy)]
pub(super) struct Attached {
    pub blocked_since: Option<Instant>,
    pub last_read: Instant,
    pub write_timeout: Duration,
    /// Zero if clients are not probed.
    pub probe_interval: Duration,
    pub probe_timeout: Duration,
    pub is_congested: bool,
    pub holds_back_input: bool,
}

/// Everything that a session's deadlines follow from. It is built on the stack, so an idle session does not store it.
pub(super) struct TimerInputs<'a> {
    pub now: Instant,
    pub deadlines: &'a Deadlines,
    pub acks: &'a Acks,
    pub detached: Option<Detached>,
    pub attached: Option<Attached>,
}

impl TimerInputs<'_> {
    /// A timer's deadline, if it applies now. One that cannot be acted on is left out, because it would stay in the past.
    fn deadline(&self, timer: Timer) -> Option<Instant> {
        let (own, acks) = (self.deadlines, self.acks);
        match timer {
            Timer::Expiry if self.detached?.is_resuming => None,
            Timer::Expiry => Some(self.detached?.expires_at),
            Timer::AppearOffline => self.detached?.appears_offline_at,
            Timer::Hibernate => self.detached?.hibernates_at,

            Timer::Answer => self.attached.and(acks.answer_at()),
            Timer::Request => self.attached.and(acks.next_request_at()),
            Timer::WriteStall => {
                let attached = self.attached?;
                Some(attached.blocked_since? + attached.write_timeout)
            }
            Timer::RequestTimeout => acks.request_expires_at(self.attached?.write_timeout),

            Timer::ForgetPing if self.attached?.can_answer_ping() => None,
            Timer::ForgetPing => own.ping_sent_at,
            Timer::ProbeTimeout if !self.attached?.can_answer_ping() => None,
            Timer::ProbeTimeout => Some(own.ping_sent_at? + self.attached?.probe_timeout),
            Timer::Probe => self.probe_at(self.attached?),

            // These only wake the task, and the code that waits may not run then.
            Timer::ReadPause => own.read_paused_until.filter(|at| *at > self.now),
            Timer::CatchUp => own.catch_up_retry_at.filter(|at| *at > self.now),
        }
    }

    fn probe_at(&self, attached: Attached) -> Option<Instant> {
        if attached.probe_interval.is_zero() {
            None
        } else if attached.is_congested {
            // A client that has not read its output is not probed. The end of that sets no timer, so check again later.
            Some(self.now + attached.probe_interval)
        } else if self.deadlines.ping_sent_at.is_some() {
            None
        } else {
            Some(attached.last_read + attached.probe_interval)
        }
    }

    pub fn is_due(&self, timer: Timer) -> bool {
        self.deadline(timer).is_some_and(|at| at <= self.now)
    }

    /// When the session's timer must fire next.
    pub fn next_wake(&self) -> Instant {
        let all = Timer::ALL.into_iter();
        let deadlines = all.filter_map(|timer| self.deadline(timer));
        let nearest = deadlines.fold(self.now + IDLE_INTERVAL, Instant::min);
        nearest.max(self.now + MIN_INTERVAL)
    }
}

impl Attached {
    fn can_answer_ping(self) -> bool {
        !self.is_congested && !self.holds_back_input
    }
}

#[cfg(test)]
mod tests;

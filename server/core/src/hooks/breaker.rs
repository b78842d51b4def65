//! A circuit breaker for filters, so that one that hangs does not cost every message its whole timeout.

use std::time::Duration;

use tokio::time::Instant;

/// A filter hangs after so many timeouts without any answer between them. One request that is slow by itself must not let
/// others pass unchecked.
const TIMEOUTS_MAX: u32 = 3;
/// While a filter hangs, a request waits only this long. The first answer, also a late one, restores the whole timeout.
const SHORT_WAIT: Duration = Duration::from_millis(200);
/// The time between two requests to a filter that hangs.
const TRIAL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Call {
    Normal,
    /// Calls the filter, but goes on without its answer after this time.
    Trial(Duration),
    Skip,
}

pub(super) struct Breaker {
    timeouts_max: u32,
    timeouts: u32,
    last_trial: Option<Instant>,
}

impl Breaker {
    /// `places` is the number of calls at once. If all of them have timed out, no further one can.
    pub fn new(places: u32) -> Self {
        Breaker {
            timeouts_max: places.min(TIMEOUTS_MAX),
            timeouts: 0,
            last_trial: None,
        }
    }

    /// Whether the filter hangs.
    pub fn is_open(&self) -> bool {
        self.timeouts >= self.timeouts_max
    }

    pub fn next_call(&mut self, now: Instant) -> Call {
        if !self.is_open() {
            return Call::Normal;
        }
        if self.last_trial.is_some_and(|at| now < at + TRIAL_INTERVAL) {
            return Call::Skip;
        }
        self.last_trial = Some(now);
        Call::Trial(SHORT_WAIT)
    }

    pub fn on_timeout(&mut self) {
        self.timeouts = self.timeouts.saturating_add(1);
    }

    pub fn on_answer(&mut self) {
        self.timeouts = 0;
        self.last_trial = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hanging_filter_gets_one_trial_a_second_until_it_answers() {
        let mut breaker = Breaker::new(32);
        let now = Instant::now();
        for _ in 0..TIMEOUTS_MAX {
            assert_eq!(breaker.next_call(now), Call::Normal);
            breaker.on_timeout();
        }

        assert_eq!(breaker.next_call(now), Call::Trial(SHORT_WAIT));
        assert_eq!(breaker.next_call(now + SHORT_WAIT), Call::Skip);
        assert_eq!(
            breaker.next_call(now + TRIAL_INTERVAL),
            Call::Trial(SHORT_WAIT)
        );

        breaker.on_answer();
        breaker.on_timeout();
        assert_eq!(breaker.next_call(now + TRIAL_INTERVAL), Call::Normal);
    }
}

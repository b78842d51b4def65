//! Lets the rate of logins rise only gradually.
//!
//! Most of a login's statements come seconds after its first one. A short queue therefore does not show how much work has been
//! admitted already, and would let in hundreds of clients, of which none finishes in time.

use std::time::Duration;

use tokio::time::Instant;

/// The time over which the recent rate is averaged, in seconds.
const WINDOW: f64 = 2.0;
/// Logins may begin this much faster than recently.
pub(super) const HEADROOM: f64 = 1.5;
/// So that a few very slow statements do not stall logins after the database has recovered.
const INTERVAL_MAX: Duration = Duration::from_millis(500);
/// Callers poll, so unused time is kept for this long.
const SLACK: Duration = Duration::from_millis(20);
/// More logins per second are a surge. So is a burst of `WINDOW` times as many.
const SURGE_RATE: f64 = 25.0;

pub(super) struct Pace {
    per_second: f64,
    admitted_at: Instant,
    next_at: Instant,
}

impl Pace {
    pub fn new(now: Instant) -> Self {
        Self {
            per_second: 0.0,
            admitted_at: now,
            next_at: now,
        }
    }

    pub fn recent_rate(&self, now: Instant) -> f64 {
        let elapsed = (now - self.admitted_at).as_secs_f64();
        self.per_second * (-elapsed / WINDOW).exp()
    }

    pub fn is_surge(&self, now: Instant) -> bool {
        self.recent_rate(now) > SURGE_RATE
    }

    /// Adds a login to the recent rate.
    pub fn count(&mut self, now: Instant) {
        self.per_second = self.recent_rate(now) + 1.0 / WINDOW;
        self.admitted_at = now;
    }

    /// Counts a login if it is due. One in each `safe_interval` always is.
    pub fn try_admit(&mut self, safe_interval: Duration, now: Instant) -> bool {
        if now + SLACK < self.next_at {
            return false;
        }

        self.count(now);

        let recent_interval = Duration::from_secs_f64(1.0 / (HEADROOM * self.per_second));
        self.next_at = self.next_at.max(now) + recent_interval.min(safe_interval).min(INTERVAL_MAX);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_rises_gradually_and_starts_over_after_a_pause() {
        let start = Instant::now();
        let mut pace = Pace::new(start);
        let mut admitted_in = |second: u64| {
            let times = (0..1_000).map(|ms| start + Duration::from_millis(1_000 * second + ms));
            times
                .filter(|now| pace.try_admit(Duration::from_millis(100), *now))
                .count()
        };

        let counts: Vec<_> = (0..20).map(&mut admitted_in).collect();
        assert!(counts[0] <= 11 && counts[19] > 100, "{counts:?}");
        assert!(
            counts.windows(2).all(|pair| pair[1] < pair[0] * 3 / 2),
            "{counts:?}"
        );
        assert!(admitted_in(60) <= 11);
    }
}

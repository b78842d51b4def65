//! Lets TLS handshakes begin only as fast as the CPU has time for them.
//!
//! A handshake costs as much as several messages, and the runtime gives neither priority. Thousands at once would delay each step of
//! a message, and of a failover, for seconds. So each thread begins one handshake in the time for which a task waits to run.

use std::time::Duration;

use tokio::time::Instant;

/// So many may begin at once, however late timers are.
pub(super) const BURST: u32 = 50;
/// The rate per second on a machine that other work keeps busy.
const RATE_MIN: f64 = 25.0;
/// The resolution of timers.
const LAG_MIN: Duration = Duration::from_millis(1);

/// A token bucket whose rate follows the lag of timers.
pub(super) struct Handshakes {
    threads: usize,
    tokens: f64,
    filled_at: Instant,
}

impl Handshakes {
    pub fn new(threads: usize, now: Instant) -> Self {
        Self {
            threads,
            tokens: BURST.into(),
            filled_at: now,
        }
    }

    pub fn is_due(&mut self, lag: Duration, now: Instant) -> bool {
        let rate = (self.threads as f64 / lag.max(LAG_MIN).as_secs_f64()).max(RATE_MIN);
        let earned = rate * (now - self.filled_at).as_secs_f64();
        self.tokens = (self.tokens + earned).min(BURST.into());
        self.filled_at = now;
        self.tokens >= 1.0
    }

    pub fn count(&mut self) {
        self.tokens = (self.tokens - 1.0).max(0.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The handshakes in one second of an endless crowd, after the burst.
    fn rate(threads: usize, lag_ms: u64) -> u32 {
        let began = Instant::now();
        let lag = Duration::from_millis(lag_ms);
        let mut handshakes = Handshakes::new(threads, began);
        let mut count = 0;
        for ms in 0..=1_001 {
            while handshakes.is_due(lag, began + Duration::from_millis(ms)) {
                handshakes.count();
                count += 1;
            }
        }
        count - BURST
    }

    #[test]
    fn the_rate_falls_as_the_lag_grows_but_never_to_nothing() {
        assert_eq!([rate(2, 4), rate(8, 20), rate(2, 20)], [500, 400, 100]);
        assert_eq!(rate(2, 5_000), 25);
    }
}

//! Lets TLS handshakes begin only as fast as the CPU has time for them, and as the logins behind them are admitted.
//!
//! A handshake costs as much as several messages, and the runtime gives neither priority. Thousands at once would delay each step of
//! a message, and of a failover, for seconds. So each thread begins one handshake in the time for which a task waits to run.

use std::time::Duration;

use tokio::time::Instant;

use super::pace::HEADROOM;

/// So many may begin at once, however late timers are.
pub(super) const BURST: u32 = 50;
/// The rate per second on a machine that other work keeps busy.
const RATE_MIN: f64 = 25.0;
/// The handshakes per second that are allowed beyond those for the expected logins.
const SPARE_RATE: f64 = 10.0;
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

    /// Counts a handshake if it is due. `admitted` is the rate of logins per second, if that limits the handshakes too.
    pub fn try_begin(&mut self, lag: Duration, admitted: Option<f64>, now: Instant) -> bool {
        let affordable = (self.threads as f64 / lag.max(LAG_MIN).as_secs_f64()).max(RATE_MIN);
        let useful = admitted.map_or(f64::INFINITY, |rate| SPARE_RATE + HEADROOM * rate);
        let earned = affordable.min(useful) * (now - self.filled_at).as_secs_f64();
        self.tokens = (self.tokens + earned).min(BURST.into());
        self.filled_at = now;

        let is_due = self.tokens >= 1.0;
        if is_due {
            self.tokens -= 1.0;
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The handshakes in one second of an endless crowd, after the burst.
    fn rate(threads: usize, lag_ms: u64, admitted: Option<f64>) -> u32 {
        let began = Instant::now();
        let lag = Duration::from_millis(lag_ms);
        let mut handshakes = Handshakes::new(threads, began);
        let mut count = 0;
        for ms in 0..=1_001 {
            while handshakes.try_begin(lag, admitted, began + Duration::from_millis(ms)) {
                count += 1;
            }
        }
        count - BURST
    }

    #[test]
    fn the_rate_falls_as_the_lag_grows_but_never_to_nothing() {
        let rates = [rate(2, 4, None), rate(8, 20, None), rate(2, 20, None)];
        assert_eq!(rates, [500, 400, 100]);
        assert_eq!(rate(2, 5_000, None), 25);
    }

    #[test]
    fn behind_a_line_of_logins_the_lower_rate_applies() {
        let rates = [0.0, 20.0, 1_000.0].map(|admitted| rate(2, 20, Some(admitted)));
        assert_eq!(rates, [10, 40, 100]);
    }
}

//! Detects a shortage of CPU time from late timers. That also covers other processes, and the quota of a container.

use std::sync::Arc;
use std::time::Duration;

use eider_base::tasks;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

const PROBE_TIME: Duration = Duration::from_millis(5);
/// CPU time is short if timers are this late on average. Their resolution alone makes them a millisecond late.
const LAG_MAX: Duration = Duration::from_millis(3);
const LAG_SAMPLES: u32 = 16;
/// Holding clients back lowers the lag, so a shortage is assumed to last this long.
const SHORTAGE_TIME: Duration = Duration::from_secs(5);

#[derive(Clone, Default)]
pub(super) struct Cpu(Arc<Mutex<Lag>>);

#[derive(Default)]
struct Lag {
    average: Duration,
    exceeded_at: Option<Instant>,
}

impl Cpu {
    /// Takes one sample in the background.
    pub fn probe(&self) {
        let cpu = self.clone();
        let due = Instant::now() + PROBE_TIME;
        tasks::spawn(async move {
            sleep_until(due).await;
            cpu.record_lag(due.elapsed(), Instant::now());
        });
    }

    pub fn record_lag(&self, sample: Duration, now: Instant) {
        let mut lag = self.0.lock();
        lag.average = (lag.average * (LAG_SAMPLES - 1) + sample) / LAG_SAMPLES;
        if lag.average > LAG_MAX {
            lag.exceeded_at = Some(now);
        }
    }

    /// How late timers are on average.
    pub fn lag(&self) -> Duration {
        self.0.lock().average
    }

    pub fn is_short(&self, now: Instant) -> bool {
        let exceeded_at = self.0.lock().exceeded_at;
        exceeded_at.is_some_and(|at| now < at + SHORTAGE_TIME)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortage_follows_the_average_lag_and_ends_by_itself() {
        let now = Instant::now();
        let cpu = Cpu::default();
        let late = Duration::from_millis(10);
        cpu.record_lag(late, now);
        assert!(!cpu.is_short(now));

        for _ in 0..LAG_SAMPLES {
            cpu.record_lag(late, now);
        }
        assert!(cpu.is_short(now));
        assert!(!cpu.is_short(now + SHORTAGE_TIME));
    }
}

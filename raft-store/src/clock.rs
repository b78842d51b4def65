//! Injectable clocks. Leases depend on them, so they keep running while the machine is suspended.

use std::time::Duration;

/// A member's monotonic clock. Its origin is arbitrary, so the times of different members cannot be compared.
pub trait Clock: Send + Sync {
    /// The time since an arbitrary moment before the process started.
    fn now(&self) -> Duration;

    /// Converts `time` on this clock to the duration for which to sleep. They differ only for simulated clocks that drift.
    fn wait(&self, time: Duration) -> Duration {
        time
    }
}

/// `CLOCK_BOOTTIME`, which keeps counting while the machine is suspended and cannot be set.
pub struct SystemClock;

impl Clock for SystemClock {
    fn now(&self) -> Duration {
        let now = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
        // Neither is negative: the clock starts at zero.
        Duration::new(now.tv_sec.unsigned_abs(), now.tv_nsec.unsigned_abs() as u32)
    }
}

/// Calendar time, which a running store needs only for certificates.
pub trait WallClock: Send + Sync {
    /// Seconds since 1970.
    fn unix_seconds(&self) -> i64;
}

impl WallClock for SystemClock {
    fn unix_seconds(&self) -> i64 {
        rustix::time::clock_gettime(rustix::time::ClockId::Realtime).tv_sec
    }
}

/// A simulated clock that follows tokio's clock, with a drift of `rate_ppm` parts per million.
pub struct RuntimeClock {
    start: tokio::time::Instant,
    rate_ppm: i32,
}

impl RuntimeClock {
    /// Must be called within a Tokio runtime. A `rate_ppm` of 10,000 is one percent too fast.
    pub fn new(rate_ppm: i32) -> Self {
        let start = tokio::time::Instant::now();
        Self { start, rate_ppm }
    }

    fn rate(&self) -> f64 {
        1.0 + f64::from(self.rate_ppm) / 1e6
    }
}

impl Clock for RuntimeClock {
    fn now(&self) -> Duration {
        self.start.elapsed().mul_f64(self.rate())
    }

    fn wait(&self, time: Duration) -> Duration {
        time.div_f64(self.rate())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_clock_has_its_rate() {
        let (exact, fast) = (RuntimeClock::new(0), RuntimeClock::new(10_000));
        tokio::time::sleep(Duration::from_secs(100)).await;
        assert_eq!(exact.now(), Duration::from_secs(100));
        assert_eq!(fast.now(), Duration::from_secs(101));
        assert!(fast.wait(Duration::from_secs(1)) < Duration::from_secs(1));
    }

    #[test]
    fn the_system_clock_goes_on() {
        let before = SystemClock.now();
        assert!(SystemClock.now() >= before);
        assert!(before > Duration::ZERO);
    }
}

//! The round-trip time to a database server. Deadlines limit the server's work, so they are extended by the time on the network.

use std::time::Duration;

use parking_lot::Mutex;

/// The fastest of this many responses counts as the round-trip time, because slower ones include the server's work.
const SAMPLES: usize = 5;
/// The part of a round trip that deadlines cover without an extension.
const COVERED: Duration = Duration::from_millis(100);
/// The limit of the extension for one round trip.
const EXTENSION_MAX: Duration = Duration::from_millis(700);

/// The durations of a server's most recent responses, newest first.
#[derive(Default)]
pub(super) struct Latency(Mutex<[Option<Duration>; SAMPLES]>);

impl Latency {
    /// Records the time from a request to its response.
    pub(super) fn record(&self, took: Duration) {
        let mut samples = self.0.lock();
        samples.rotate_right(1);
        samples[0] = Some(took);
    }

    /// The time to add to a deadline for this many round trips; zero before the first answer.
    pub(super) fn extension(&self, round_trips: u32) -> Duration {
        self.measured().unwrap_or_default() * round_trips
    }

    /// Like `extension`, but assumes a distant server before the first answer.
    pub(super) fn extension_or_max(&self, round_trips: u32) -> Duration {
        self.measured().unwrap_or(EXTENSION_MAX) * round_trips
    }

    fn measured(&self) -> Option<Duration> {
        let quickest = self.0.lock().iter().flatten().min().copied()?;
        Some(quickest.saturating_sub(COVERED).min(EXTENSION_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_constant_delay_extends_deadlines() {
        let (latency, ms) = (Latency::default(), Duration::from_millis);
        assert_eq!(latency.extension(2), Duration::ZERO);
        assert_eq!(latency.extension_or_max(2), 2 * EXTENSION_MAX);
        latency.record(ms(1));
        for _ in 1..SAMPLES {
            latency.record(ms(600));
        }
        assert_eq!(latency.extension_or_max(2), Duration::ZERO);
        latency.record(ms(3_000));
        assert_eq!(latency.extension(2), ms(1_000));
        for _ in 1..SAMPLES {
            latency.record(ms(3_000));
        }
        assert_eq!(latency.extension(1), EXTENSION_MAX);
    }
}

//! Makes a busy cluster member pause between commits, so that each commit holds more messages.
//!
//! A commit costs the database as much as several messages do. Each member has only a share of the messages, so without pauses
//! its commits would stay small.

use std::ops::Range;
use std::time::Duration;

/// The commit sizes that cause a pause. With fewer messages the member is not busy. With more, a larger commit saves little.
const PAUSED_COMMIT_SIZES: Range<usize> = 3..32;
/// The interval between the starts of two commits, as a multiple of the first one's duration.
const INTERVAL_FACTOR: u32 = 3;
/// The limit of that interval, so that a database with high latency causes no pauses.
const INTERVAL_MAX: Duration = Duration::from_millis(8);
/// Shorter pauses are skipped, because the timer would round them up.
const PAUSE_MIN: Duration = Duration::from_millis(1);

/// How long to pause after a commit. `took` is its duration, and `messages` counts those for which recipients were waiting.
pub(super) fn pause_after(messages: usize, took: Duration) -> Option<Duration> {
    let pause = (took * INTERVAL_FACTOR)
        .min(INTERVAL_MAX)
        .saturating_sub(took);
    (PAUSED_COMMIT_SIZES.contains(&messages) && pause >= PAUSE_MIN).then_some(pause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_shared_commits_are_followed_by_a_pause() {
        let pause = |messages, took_us| {
            pause_after(messages, Duration::from_micros(took_us)).map(|pause| pause.as_micros())
        };
        assert_eq!(pause(5, 2_000), Some(4_000));
        assert_eq!(pause(5, 6_000), Some(2_000));
        for (messages, took_us) in [(2, 2_000), (32, 2_000), (5, 400), (5, 20_000)] {
            assert_eq!(pause(messages, took_us), None, "{messages} in {took_us}");
        }
    }
}

//! Spaces out the commits of a busy member.
//!
//! A commit costs the database as much as several messages do. Each member has only a share of the messages, so commits that
//! follow each other at once would stay small.

use std::ops::Range;
use std::time::Duration;

/// With fewer messages in a commit the member is not busy. With more, a larger commit saves little.
const MESSAGES: Range<usize> = 3..32;
/// The time from one commit's start to the next, in units of its duration.
const DURATIONS: u32 = 3;
/// The limit of that time, so that a distant database causes no pauses.
const INTERVAL_MAX: Duration = Duration::from_millis(8);
/// The timer's resolution would multiply a shorter pause.
const PAUSE_MIN: Duration = Duration::from_millis(1);

/// How long to pause after a commit that `took` so long, and had so many `messages` for which recipients were waiting.
pub(super) fn pause_after(messages: usize, took: Duration) -> Option<Duration> {
    let pause = (took * DURATIONS).min(INTERVAL_MAX).saturating_sub(took);
    (MESSAGES.contains(&messages) && pause >= PAUSE_MIN).then_some(pause)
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

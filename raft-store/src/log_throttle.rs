//! Rate limiting for log messages that peers can trigger.

use std::time::Duration;

use parking_lot::Mutex;

const INTERVAL: Duration = Duration::from_secs(60);

/// Limits a log message to once a minute. Each message has its own instance.
#[derive(Default)]
pub(crate) struct LogThrottle(Mutex<Option<Duration>>);

impl LogThrottle {
    /// Whether the message may be logged now. The first call returns `true`.
    pub(crate) fn allows(&self, now: Duration) -> bool {
        let mut logged = self.0.lock();
        let allowed = logged.is_none_or(|at| now.saturating_sub(at) >= INTERVAL);
        if allowed {
            *logged = Some(now);
        }
        allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn once_a_minute() {
        let throttle = LogThrottle::default();
        let logged = (0..600).filter(|second| throttle.allows(Duration::from_secs(*second)));
        assert_eq!(
            logged.collect::<Vec<_>>(),
            (0..10).map(|minute| minute * 60).collect::<Vec<_>>()
        );
    }
}

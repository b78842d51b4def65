//! Rate limiting for log messages that peers can trigger.

use std::time::Duration;

use parking_lot::Mutex;

const INTERVAL: Duration = Duration::from_secs(60);

/// Limits a log message to once a minute. Each message has its own instance.
#[derive(Default)]
pub(crate) struct Seldom(Mutex<Option<Duration>>);

impl Seldom {
    /// Whether the message may be logged now. The first call returns `true`.
    pub(crate) fn may(&self, now: Duration) -> bool {
        let mut logged = self.0.lock();
        let may = logged.is_none_or(|at| now.saturating_sub(at) >= INTERVAL);
        if may {
            *logged = Some(now);
        }
        may
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn once_a_minute() {
        let seldom = Seldom::default();
        let logged = (0..600).filter(|second| seldom.may(Duration::from_secs(*second)));
        assert_eq!(
            logged.collect::<Vec<_>>(),
            (0..10).map(|minute| minute * 60).collect::<Vec<_>>()
        );
    }
}

//! Tracks whether the archive writer is running and committing, for the readiness check and the supervisor's watchdog.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The writer is stuck if its loop has not run for this long, because all of its waits are shorter.
const STUCK_AFTER: Duration = Duration::from_secs(10);

/// How the last commit ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The commit is durable.
    Written,
    /// The commit has certainly failed.
    Failed,
    /// Not known yet. The writer is querying the database.
    Unknown,
}

#[derive(Debug)]
struct State {
    last_iteration: Instant,
    last: (Outcome, Instant),
    ended: bool,
}

/// The writer's heartbeat: when its loop last ran, and the outcome of its last commit.
#[derive(Debug)]
pub struct Heartbeat(Mutex<State>);

/// Why messages are not being stored.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WriterProblem {
    #[error("the archive writer has exited")]
    Ended,
    /// Its loop has not run for this long.
    #[error("the archive writer has been stuck for {} s", .0.as_secs())]
    Stuck(Duration),
    #[error("the last commit failed {} s ago", .0.as_secs())]
    Failed(Duration),
    #[error("the outcome of a commit has been unknown for {} s", .0.as_secs())]
    Unknown(Duration),
}

impl Heartbeat {
    pub(super) fn new(now: Instant) -> Heartbeat {
        Heartbeat(Mutex::new(State {
            last_iteration: now,
            last: (Outcome::Written, now),
            ended: false,
        }))
    }

    pub(super) fn record_iteration(&self, now: Instant) {
        self.0.lock().last_iteration = now;
    }

    /// Records a commit's outcome. Repeated failures keep the time of the first.
    pub(super) fn note(&self, outcome: Outcome, now: Instant) {
        let mut state = self.0.lock();
        state.last_iteration = now;
        if state.last.0 != outcome || outcome == Outcome::Written {
            state.last = (outcome, now);
        }
    }

    pub(super) fn end(&self) {
        self.0.lock().ended = true;
    }

    /// Clears a failed commit, because another write has succeeded since.
    pub fn recovered(&self, now: Instant) {
        let mut state = self.0.lock();
        if state.last.0 == Outcome::Failed {
            state.last = (Outcome::Written, now);
        }
    }

    /// Whether the writer's loop has run recently.
    pub fn is_alive(&self, now: Instant) -> bool {
        let state = self.0.lock();
        !state.ended && now.saturating_duration_since(state.last_iteration) < STUCK_AFTER
    }

    /// What keeps messages from being stored, if anything.
    pub fn problem(&self, now: Instant) -> Option<WriterProblem> {
        let state = self.0.lock();
        let since = |then| now.saturating_duration_since(then);
        let (outcome, at) = state.last;
        match outcome {
            _ if state.ended => Some(WriterProblem::Ended),
            _ if since(state.last_iteration) >= STUCK_AFTER => {
                Some(WriterProblem::Stuck(since(state.last_iteration)))
            }
            Outcome::Written => None,
            Outcome::Failed => Some(WriterProblem::Failed(since(at))),
            Outcome::Unknown => Some(WriterProblem::Unknown(since(at))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stuck_failing_or_exited_writer_is_reported() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let heartbeat = Heartbeat::new(start);
        assert_eq!(heartbeat.problem(at(9)), None);
        assert!(heartbeat.is_alive(at(9)) && !heartbeat.is_alive(at(10)));
        assert_eq!(
            heartbeat.problem(at(12)),
            Some(WriterProblem::Stuck(at(12) - start))
        );
        heartbeat.note(Outcome::Unknown, at(12));
        heartbeat.note(Outcome::Unknown, at(14));
        let unknown = WriterProblem::Unknown(Duration::from_secs(3));
        assert_eq!(heartbeat.problem(at(15)), Some(unknown));
        heartbeat.recovered(at(15));
        assert!(
            heartbeat.problem(at(15)).is_some(),
            "a lookup decides, nothing else"
        );
        heartbeat.note(Outcome::Failed, at(15));
        assert!(matches!(
            heartbeat.problem(at(16)),
            Some(WriterProblem::Failed(_))
        ));
        assert!(heartbeat.is_alive(at(16)), "it goes on trying");
        heartbeat.recovered(at(16));
        assert_eq!(heartbeat.problem(at(16)), None);
        heartbeat.end();
        assert_eq!(heartbeat.problem(at(16)), Some(WriterProblem::Ended));
        assert!(!heartbeat.is_alive(at(16)));
    }
}

//! Records the steps of one query to a source, which `eider user test` shows.

use parking_lot::Mutex;

/// The most steps that are kept of one query.
const STEPS_MAX: usize = 100;

/// The steps of a query. The default records nothing.
#[derive(Debug, Default)]
pub struct Steps(Option<Mutex<Vec<String>>>);

impl Steps {
    /// Creates a list that records the steps.
    pub fn recording() -> Steps {
        Steps(Some(Mutex::default()))
    }

    /// Whether the steps are recorded.
    pub fn is_recording(&self) -> bool {
        self.0.is_some()
    }

    /// Adds one line, which must not contain a password or another secret.
    pub fn note(&self, step: impl FnOnce() -> String) {
        if let Some(steps) = &self.0 {
            let mut steps = steps.lock();
            if steps.len() < STEPS_MAX {
                steps.push(step());
            }
        }
    }

    /// The lines, in order.
    pub fn into_lines(self) -> Vec<String> {
        self.0.map(Mutex::into_inner).unwrap_or_default()
    }
}

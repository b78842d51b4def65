//! The only place that reads the wall clock. Logic takes the time as a parameter; entry points such as commands, timers and
//! stanza readers get it from here.

use std::time::SystemTime;

use eider_storage::Timestamp;

/// The current wall-clock time.
#[expect(clippy::disallowed_methods, reason = "this is where time enters")]
pub fn now() -> SystemTime {
    SystemTime::now()
}

/// The current time as a database timestamp.
pub fn timestamp() -> Timestamp {
    Timestamp::from_system(now())
}

//! The only place that reads the wall clock. Logic takes the time as a parameter; entry points such as commands, timers and
//! stanza readers get it from here.

use std::time::SystemTime;

use eider_storage::Timestamp;

/// The time of day.
#[expect(clippy::disallowed_methods, reason = "this is where time enters")]
pub fn now() -> SystemTime {
    SystemTime::now()
}

/// The time of day as the storage keeps it.
pub fn timestamp() -> Timestamp {
    Timestamp::from_system(now())
}

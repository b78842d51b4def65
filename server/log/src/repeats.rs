//! Keeps a lasting fault from filling the log.
//!
//! During an outage, every retry loop and every request meets the same error. Warnings and errors report the same *fault* if
//! their message and their [`CAUSE_FIELDS`] are equal or, without an `error`, if all fields are. Only the first lines of a fault are
//! logged, and one more when it has ended.

use std::collections::HashMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

/// More than one, because lines can differ in other fields, and an operator who repeats an action expects its error again.
const LINES_MAX: u64 = 5;
/// A fault that goes on is logged again after this time.
const REMINDER_INTERVAL: Duration = Duration::from_secs(900);
/// The fields that tell what has failed, as opposed to who was affected.
const CAUSE_FIELDS: [&str; 6] = ["error", "hook", "service", "host", "domain", "database"];
/// A fault has ended if it has not occurred for this long.
const QUIET_TIME: Duration = Duration::from_secs(70);
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);
/// Additional faults are logged each time.
const FAULTS_MAX: usize = 1_000;

#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Fault {
    message: String,
    details: String,
}

impl Fault {
    fn of(event: &Event<'_>) -> Self {
        let has_error = event.fields().any(|field| field.name() == "error");
        let mut fault = Self::default();
        event.record(&mut |field: &Field, value: &dyn Debug| match field.name() {
            "message" => fault.message = format!("{value:?}"),
            name if CAUSE_FIELDS.contains(&name) || !has_error => {
                fault.details += &format!(" {name}={value:?}")
            }
            _ => {}
        });
        fault
    }
}

struct Occurrences {
    count: u64,
    last: Instant,
    logged_at: Instant,
}

#[derive(Clone, Default)]
pub(super) struct Repeats(Arc<Mutex<HashMap<Fault, Occurrences>>>);

impl Repeats {
    /// Counts an occurrence, and returns whether to log it.
    fn record(&self, fault: Fault, now: Instant) -> bool {
        let mut faults = self.0.lock();
        if faults.len() >= FAULTS_MAX && !faults.contains_key(&fault) {
            return true;
        }
        let seen = faults.entry(fault).or_insert(Occurrences {
            count: 0,
            last: now,
            logged_at: now,
        });
        seen.count += 1;
        seen.last = now;
        let is_logged = seen.count <= LINES_MAX || now >= seen.logged_at + REMINDER_INTERVAL;
        if is_logged {
            seen.logged_at = now;
        }
        is_logged
    }

    /// Forgets the faults that have ended, and returns those with omitted lines.
    fn take_ended(&self, now: Instant) -> Vec<(Fault, Occurrences)> {
        let mut faults = self.0.lock();
        let ended = faults.extract_if(|_, seen| now >= seen.last + QUIET_TIME);
        ended.filter(|(_, seen)| seen.count > LINES_MAX).collect()
    }

    /// Runs for the life of the process.
    pub(super) fn report_ended(self) {
        loop {
            std::thread::sleep(SWEEP_INTERVAL);
            for (Fault { message, details }, seen) in self.take_ended(Instant::now()) {
                tracing::info!(
                    times = seen.count,
                    "no longer occurring: {message}{details}"
                );
            }
        }
    }
}

impl<S: Subscriber> Layer<S> for Repeats {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let is_fault = *event.metadata().level() <= Level::WARN;
        let is_debugging = LevelFilter::current() >= LevelFilter::DEBUG;
        !is_fault || is_debugging || self.record(Fault::of(event), Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_is_logged_when_it_begins_changes_and_ends() {
        let repeats = Repeats::default();
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        let is_logged = |error: &str, second| {
            repeats.record(
                Fault {
                    message: "cannot commit".to_owned(),
                    details: error.to_owned(),
                },
                at(second),
            )
        };

        let lines = (0..600).filter(|second| is_logged("timeout", *second));
        assert_eq!(lines.count() as u64, LINES_MAX);
        assert!(is_logged("refused", 600));
        assert!(repeats.take_ended(at(600)).is_empty());

        let ended = repeats.take_ended(at(700));
        assert!(matches!(&ended[..], [(_, Occurrences { count: 600, .. })]));
        assert!(is_logged("timeout", 700));
    }
}

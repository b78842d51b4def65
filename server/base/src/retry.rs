//! Repeats background work that has no client to report a temporary error to, and raises an alert if an error is permanent.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use eider_storage::Error;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

const FIRST_PAUSE: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(15);
/// Longer than a failover or a restart of the database. It limits how much work can pile up during a longer outage.
const GIVE_UP_AFTER: Duration = Duration::from_secs(600);
const BACKGROUND_MAX: usize = 10_000;

static BACKGROUND: Semaphore = Semaphore::const_new(BACKGROUND_MAX);
/// When each kind of work last failed with a permanent error.
static PERMANENT_ERRORS: Mutex<BTreeMap<&str, Instant>> = Mutex::new(BTreeMap::new());

/// Logs an error that a retry cannot fix, and raises the alert `permanent-error`. `what` completes "cannot …".
pub fn report_permanent(what: &'static str, error: &dyn Display) {
    tracing::error!(%error, "cannot {what}, because of a permanent error");
    PERMANENT_ERRORS.lock().insert(what, Instant::now());
}

/// Reports a permanent error of the database. For loops that go on anyway, because giving up would lose messages or because they
/// are periodic.
pub fn report_if_permanent(what: &'static str, error: &Error) {
    // A fenced member exits, and logs why.
    if !error.is_transient() && *error != Error::Fenced {
        report_permanent(what, error);
    }
}

/// Whether a loop should repeat the work that has failed. A permanent error is reported.
pub fn should_retry(what: &'static str, error: &Error) -> bool {
    report_if_permanent(what, error);
    error.is_transient()
}

/// Each kind of work that has failed with a permanent error, and the time since it last did.
pub(crate) fn permanent_errors() -> Vec<(&'static str, Duration)> {
    let all = PERMANENT_ERRORS.lock();
    all.iter().map(|(what, at)| (*what, at.elapsed())).collect()
}

/// Spawns work that calls [`while_transient`], unless too much is waiting already. `what` completes "cannot …" in the log.
pub fn in_background(
    what: &'static str,
    work: impl Future<Output = Result<(), Error>> + Send + 'static,
) {
    let Ok(permit) = BACKGROUND.try_acquire() else {
        tracing::warn!("cannot {what}: too much work is waiting for the database");
        return;
    };

    crate::tasks::spawn(async move {
        if let Err(error) = work.await {
            tracing::warn!(%error, "cannot {what}");
        }
        drop(permit);
    });
}

/// Runs `work` again after each temporary error of the database. A failed write may have taken effect, so `work` must be safe to
/// repeat.
///
/// # Errors
/// A permanent error, or a temporary one that has lasted for ten minutes.
pub async fn while_transient<T, F>(mut work: impl FnMut() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let began = Instant::now();
    let mut pause = FIRST_PAUSE;
    loop {
        match work().await {
            Err(error) if error.is_transient() && began.elapsed() < GIVE_UP_AFTER => {}
            result => return result,
        }
        sleep(pause).await;
        pause = PAUSE_MAX.min(2 * pause);
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    #[tokio::test]
    async fn only_temporary_errors_are_retried() {
        let mut results = [
            Err(Error::Unavailable("busy".into())),
            Err(Error::Fenced),
            Ok(()),
        ]
        .into_iter();
        let result = while_transient(|| ready(results.next().unwrap())).await;
        assert_eq!(result, Err(Error::Fenced));
    }

    #[test]
    fn only_permanent_errors_are_reported() {
        assert!(should_retry("wait", &Error::Unavailable("busy".into())));
        assert!(!should_retry("exit", &Error::Fenced));
        assert!(!should_retry("decode", &Error::Corrupt("a row".into())));

        let reported = Vec::from_iter(permanent_errors().into_iter().map(|(what, _)| what));
        assert_eq!(reported, ["decode"]);
    }
}

//! Notices a web service or a program that accepts any password, as a catch-all page or a maintenance page does. Its "yes" counts
//! only while it refuses a login with a random name and password.
//!
//! The source logs such a login as a failure, and fail2ban blocks an address after a few, so it is rarely sent. In between, a
//! request without credentials shows whether another page has replaced a web service.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use eider_base::random;
use tokio::sync::Mutex;

use crate::{Fault, Source};

/// The reason of the [`Fault`].
pub(crate) const ACCEPTED: &str = "it accepts a random name and password";
/// How long a result is used without any query.
const QUIET_PERIOD: Duration = Duration::from_secs(5);
/// How long a refusal counts while the status of a request without credentials stays the same.
const REFUSAL_LIFETIME: Duration = Duration::from_secs(30 * 60);

/// A name that no user has. It also serves as the password.
pub(crate) fn name() -> String {
    format!("eider-check-{}", u64::from_be_bytes(random::bytes()))
}

struct LastTest {
    sent_at: Instant,
    confirmed_at: Instant,
    anonymous_status: Option<u16>,
}

/// The last random login of one source.
#[derive(Default)]
pub(crate) struct RandomLogin {
    /// Locked during a test, so that concurrent logins share it.
    last: Mutex<Option<LastTest>>,
    was_accepted: AtomicBool,
}

impl RandomLogin {
    pub(crate) fn was_accepted(&self) -> bool {
        self.was_accepted.load(Ordering::Relaxed)
    }

    /// Fails unless the source is known to refuse a random login. Sends at most two queries.
    pub(crate) async fn ensure_refused(
        &self,
        source: &dyn Source,
        now: Instant,
    ) -> Result<(), Fault> {
        let mut last = self.last.lock().await;
        let is_recent = |test: &LastTest| now.duration_since(test.confirmed_at) < QUIET_PERIOD;
        if !last.as_ref().is_some_and(is_recent) {
            let anonymous_status = source.anonymous_status().await;
            let still_counts = |test: &&LastTest| {
                !self.was_accepted()
                    && test.anonymous_status == anonymous_status
                    && now.duration_since(test.sent_at) < REFUSAL_LIFETIME
            };
            let sent_at = last.as_ref().filter(still_counts).map(|test| test.sent_at);
            if sent_at.is_none() {
                let is_accepted = source.accepts_random_login().await?;
                self.was_accepted.store(is_accepted, Ordering::Relaxed);
            }
            *last = Some(LastTest {
                sent_at: sent_at.unwrap_or(now),
                confirmed_at: now,
                anonymous_status,
            });
        }

        if self.was_accepted() {
            return Err(Fault::new(ACCEPTED));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU16, AtomicU32};

    use async_trait::async_trait;

    use super::*;
    use crate::{Checked, Found, Person, Steps};

    /// A web service that answers everybody but its users with one status.
    #[derive(Default)]
    struct Service {
        status: AtomicU16,
        logins: AtomicU32,
    }

    #[async_trait]
    impl Source for Service {
        async fn check(&self, _: &str, _: &str, _: &Steps) -> Result<Checked, Fault> {
            self.logins.fetch_add(1, Ordering::Relaxed);
            match self.status.load(Ordering::Relaxed) {
                200 => Ok(Checked::Right(Person::default())),
                401 => Ok(Checked::Wrong),
                status => Err(Fault::new(status)),
            }
        }

        async fn look_up(&self, _: &str, _: &Steps) -> Result<Found, Fault> {
            Ok(Found::CannotTell)
        }

        async fn anonymous_status(&self) -> Option<u16> {
            Some(self.status.load(Ordering::Relaxed))
        }
    }

    #[tokio::test]
    async fn a_maintenance_page_is_noticed_with_few_failed_logins() {
        let (test, service) = (RandomLogin::default(), Service::default());
        let start = Instant::now();
        for (second, status, fault, logins) in [
            (0, 401, None, 1),
            (600, 401, None, 1),
            // An error is no refusal, and is not remembered.
            (610, 503, Some("503"), 2),
            (611, 200, Some(ACCEPTED), 3),
            (612, 200, Some(ACCEPTED), 3),
            (620, 200, Some(ACCEPTED), 4),
            (630, 401, None, 5),
            (2_400, 401, None, 5),
            (2_430, 401, None, 6),
        ] {
            service.status.store(status, Ordering::Relaxed);
            let now = start + Duration::from_secs(second);
            let result = test.ensure_refused(&service, now).await;
            assert_eq!(result.err(), fault.map(Fault::new), "{second}");
            assert_eq!(service.logins.load(Ordering::Relaxed), logins, "{second}");
        }
    }
}

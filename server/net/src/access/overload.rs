//! Admits logins only as fast as the database can serve them.
//!
//! A login causes dozens of statements. If all were admitted, each would wait in the same long queues as the connected users, and
//! most clients would give up halfway. So a login waits here, before its first statement, until the queues are short.

use std::time::Duration;

use eider_storage::PoolState;
use futures_util::future::BoxFuture;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{sleep, timeout};

/// The limit's name in metrics.
pub const LIMIT_NAME: &str = "database_queue";

/// New logins wait while a statement would wait this long for its connection. A login runs about 20 in sequence.
pub const QUEUE_DELAY_MAX: Duration = Duration::from_millis(200);
/// A login that has waited this long is refused. Waiting absorbs a burst, and is cheaper than the client's next attempt.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// Additional logins are refused at once.
const WAITING_MAX: usize = 500;
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// An archive query counts as at most this many ordinary ones, so that a few slow searches keep nobody out.
const ARCHIVE_WEIGHT_MAX: u32 = 4;

/// Tells whether an account has a session, on any member. It must not use the database.
pub type HasSession = Box<dyn Fn(&str) -> BoxFuture<'static, bool> + Send + Sync>;

/// How long a statement would now wait for a connection, beyond the one turn that keeps a pool busy.
pub fn queue_delay(pools: &[PoolState]) -> Duration {
    let Some(login) = pools.iter().find(|pool| pool.name == "login") else {
        return Duration::ZERO;
    };
    let delay = |pool: &PoolState| {
        let turn_time = pool.turn_time.min(login.turn_time * ARCHIVE_WEIGHT_MAX);
        turn_time * pool.waiting.saturating_sub(pool.connections_max) / pool.connections_max.max(1)
    };
    let used_by_logins = pools
        .iter()
        .filter(|pool| matches!(pool.name, "login" | "archive" | "reader"));
    used_by_logins.map(delay).max().unwrap_or_default()
}

/// The logins that wait for the database.
pub struct LoginQueue {
    has_session: HasSession,
    new: Line,
    /// Logins to accounts that have a session, which they probably resume or replace. They tolerate a longer queue, and so go first.
    returning: Line,
}

impl LoginQueue {
    pub fn new(has_session: HasSession) -> Self {
        Self {
            has_session,
            new: Line::new(QUEUE_DELAY_MAX),
            returning: Line::new(2 * QUEUE_DELAY_MAX),
        }
    }

    /// Waits until a login may begin. Returns false if it must be refused. `delay` is the current [`queue_delay`].
    pub async fn admit(&self, account: &str, delay: &(dyn Fn() -> Duration + Sync)) -> bool {
        if self.new.is_empty() && delay() < QUEUE_DELAY_MAX {
            return true;
        }
        let waiting = async {
            let line = if (self.has_session)(account).await {
                &self.returning
            } else {
                &self.new
            };
            line.pass(delay).await
        };
        timeout(WAIT_MAX, waiting).await.unwrap_or(false)
    }
}

struct Line {
    delay_max: Duration,
    places: Semaphore,
    /// The first login in the line holds this fair lock while it watches the queues.
    front: Mutex<()>,
}

impl Line {
    fn new(delay_max: Duration) -> Self {
        Self {
            delay_max,
            places: Semaphore::new(WAITING_MAX),
            front: Mutex::new(()),
        }
    }

    fn is_empty(&self) -> bool {
        self.places.available_permits() == WAITING_MAX
    }

    async fn pass(&self, delay: &(dyn Fn() -> Duration + Sync)) -> bool {
        let Ok(_place) = self.places.try_acquire() else {
            return false;
        };
        let _front = self.front.lock().await;
        while delay() >= self.delay_max {
            sleep(POLL_INTERVAL).await;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use futures_util::FutureExt as _;

    use super::*;

    fn queue() -> LoginQueue {
        LoginQueue::new(Box::new(|account| ready(account == "online").boxed()))
    }

    fn pool(name: &'static str, waiting: u32, turn_ms: u64) -> PoolState {
        PoolState {
            name,
            connections_max: 4,
            connections_open: 4,
            in_use: 4,
            waiting,
            turn_time: Duration::from_millis(turn_ms),
            problem: None,
        }
    }

    #[test]
    fn only_a_long_queue_counts_as_a_delay() {
        let is_long = |login, archive| queue_delay(&[login, archive]) >= QUEUE_DELAY_MAX;
        assert!(is_long(pool("login", 14, 80), pool("archive", 0, 80)));
        assert!(is_long(pool("login", 0, 80), pool("archive", 14, 80)));
        assert!(!is_long(pool("login", 4, 1_000), pool("archive", 0, 0)));
        assert!(!is_long(pool("login", 100, 1), pool("archive", 50, 3_000)));
    }

    #[tokio::test]
    async fn an_account_with_a_session_passes_a_full_line() {
        let queue = queue();
        let long = || QUEUE_DELAY_MAX;
        let mut waiting: Vec<_> = (0..WAITING_MAX)
            .map(|_| queue.admit("new", &long).boxed())
            .collect();
        for login in &mut waiting {
            assert_eq!(login.now_or_never(), None);
        }

        assert_eq!(queue.admit("new", &long).now_or_never(), Some(false));
        assert!(queue.admit("online", &long).await);
    }

    #[tokio::test]
    async fn waiting_logins_begin_in_order_once_the_queue_is_short() {
        let queue = queue();
        let current = parking_lot::Mutex::new(QUEUE_DELAY_MAX);
        let delay = || *current.lock();
        let mut first = queue.admit("first", &delay).boxed();
        assert_eq!((&mut first).now_or_never(), None);

        *current.lock() = Duration::ZERO;
        let mut second = queue.admit("second", &delay).boxed();
        assert_eq!((&mut second).now_or_never(), None);
        assert!(first.await && second.await);
    }
}

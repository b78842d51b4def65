//! Admits logins only as fast as the database can serve them.
//!
//! A login causes dozens of statements. If all were admitted, each would wait in the same long queues as the connected users, and
//! most clients would give up halfway. So once a queue is long, logins wait here before their first statement. Until this line
//! is empty again, only as many begin as keep the pools busy.

mod line;
mod pace;

use std::time::{Duration, SystemTime};

use eider_base::clock;
use eider_base::metrics::{Counted, Level, Metrics};
use eider_storage::PoolState;
use futures_util::future::BoxFuture;
use tokio::time::{Instant, timeout};

use self::line::Line;
use self::pace::Pace;

/// The limit's name in metrics.
pub const LIMIT_NAME: &str = "database_queue";

/// A line forms when a statement would wait this long for its connection.
pub const QUEUE_DELAY_MAX: Duration = Duration::from_millis(200);
/// A login that has waited this long is refused. Waiting absorbs a burst, and is cheaper than the client's next attempt.
const WAIT_MAX: Duration = Duration::from_secs(8);
/// With this many waiting statements for each connection, a pool hardly ever runs idle.
const SATURATED_TURNS: u32 = 3;
/// The statements in the login pool of a client with contacts and rooms.
const STATEMENTS_PER_LOGIN: u32 = 14;
/// A pool whose turns take this many times longer than the login pool's is full of searches, not of logins.
const SLOW_SEARCH_FACTOR: u32 = 16;
/// For this long, a session's requests count as part of its login.
const CATCH_UP_TIME: Duration = Duration::from_secs(30);
/// The most sessions that catch up at once while logins wait, for each connection of the login pool.
const CATCHING_UP_PER_CONNECTION: u32 = 3;
/// An archive query counts as at most this many ordinary ones, so that a few slow searches keep nobody out.
const ARCHIVE_WEIGHT_MAX: u32 = 4;

/// Tells whether an account has a session, on any member. It must not use the database.
pub type HasSession = Box<dyn Fn(&str) -> BoxFuture<'static, bool> + Send + Sync>;

/// How long a statement would now wait for a connection, beyond the one turn that keeps a pool busy.
pub fn queue_delay(pools: &[PoolState]) -> Duration {
    let Some(login) = login_pool(pools) else {
        return Duration::ZERO;
    };
    let delay = |pool: &PoolState| {
        let turn_time = pool.turn_time.min(login.turn_time * ARCHIVE_WEIGHT_MAX);
        turn_time * pool.waiting.saturating_sub(pool.connections_max) / pool.connections_max.max(1)
    };
    let used_by_logins = pools.iter().filter(is_used_by_logins);
    used_by_logins.map(delay).max().unwrap_or_default()
}

/// Counts the request of a new session while it runs. The pools do not show work that waits in a room, on another member or for
/// the CPU.
pub fn count_catching_up<T: Send + 'static>(
    metrics: &Metrics,
    bound_at: SystemTime,
    mut request: BoxFuture<'static, T>,
) -> BoxFuture<'static, T> {
    if clock::now() > bound_at + CATCH_UP_TIME {
        return request;
    }

    let counted = Counted::new(&metrics.sessions_catching_up);
    Box::pin(async move {
        if let Ok(outcome) = timeout(WAIT_MAX, &mut request).await {
            return outcome;
        }
        // It is stuck, for example in a filter, and must keep nobody else out.
        drop(counted);
        request.await
    })
}

fn login_pool(pools: &[PoolState]) -> Option<&PoolState> {
    pools.iter().find(|pool| pool.name == "login")
}

fn is_used_by_logins(pool: &&PoolState) -> bool {
    matches!(pool.name, "login" | "archive" | "reader")
}

/// Whether more logins would only wait. A pool that is full of slow searches does not count.
fn is_saturated(pools: &[PoolState], login: &PoolState) -> bool {
    pools.iter().filter(is_used_by_logins).any(|pool| {
        pool.waiting >= SATURATED_TURNS * pool.connections_max
            && pool.turn_time <= login.turn_time * SLOW_SEARCH_FACTOR
    })
}

/// The logins that wait for the database.
pub struct LoginQueue {
    has_session: HasSession,
    new: Line,
    /// Logins to accounts that have a session, which they probably resume or replace. They go first.
    returning: Line,
    pace: parking_lot::Mutex<Pace>,
    catching_up: Level,
}

impl LoginQueue {
    pub fn new(has_session: HasSession, catching_up: Level) -> Self {
        Self {
            catching_up,
            has_session,
            new: Line::default(),
            returning: Line::default(),
            pace: parking_lot::Mutex::new(Pace::new(Instant::now())),
        }
    }

    /// Admits a login if it need not [wait](LoginQueue::wait).
    pub fn try_enter(&self, pools: &[PoolState]) -> bool {
        let is_open = self.new.is_empty()
            && self.returning.is_empty()
            && queue_delay(pools) < QUEUE_DELAY_MAX;
        if is_open {
            self.pace.lock().count(Instant::now());
        }
        is_open
    }

    /// Waits until a login may begin. Returns false if it must be refused.
    pub async fn wait(&self, account: &str, pools: &(dyn Fn() -> Vec<PoolState> + Sync)) -> bool {
        let waiting = async {
            if (self.has_session)(account).await {
                self.returning.pass(|| self.try_admit(&pools())).await
            } else {
                self.new
                    .pass(|| self.returning.is_empty() && self.try_admit(&pools()))
                    .await
            }
        };
        timeout(WAIT_MAX, waiting).await.unwrap_or(false)
    }

    fn try_admit(&self, pools: &[PoolState]) -> bool {
        let Some(login) = login_pool(pools) else {
            return true;
        };
        let catching_up_max = CATCHING_UP_PER_CONNECTION * login.connections_max;
        if is_saturated(pools, login) || self.catching_up.get() >= i64::from(catching_up_max) {
            return false;
        }

        let safe_interval = login.turn_time * STATEMENTS_PER_LOGIN / login.connections_max.max(1);
        self.pace.lock().try_admit(safe_interval, Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;
    use std::sync::atomic::{AtomicU32, Ordering};

    use futures_util::FutureExt as _;
    use tokio::task::unconstrained;

    use super::*;

    fn queue() -> LoginQueue {
        LoginQueue::new(
            Box::new(|account| ready(account == "online").boxed()),
            Level::default(),
        )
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
    fn only_a_long_queue_makes_logins_wait() {
        let is_long = |login, archive| !queue().try_enter(&[login, archive]);
        assert!(is_long(pool("login", 14, 80), pool("archive", 0, 80)));
        assert!(is_long(pool("login", 0, 80), pool("archive", 14, 80)));
        assert!(!is_long(pool("login", 4, 1_000), pool("archive", 0, 0)));
        assert!(!is_long(pool("login", 100, 1), pool("archive", 50, 3_000)));
    }

    #[tokio::test]
    async fn a_full_line_refuses_at_once() {
        let queue = queue();
        let busy = || vec![pool("login", 100, 0)];
        let mut waiting: Vec<_> = (0..=line::WAITING_MAX)
            .map(|_| unconstrained(queue.wait("new", &busy)).boxed())
            .collect();
        let outcomes: Vec<_> = waiting
            .iter_mut()
            .filter_map(|login| login.now_or_never())
            .collect();
        assert_eq!(outcomes, [false]);
        assert!(!queue.try_enter(&[pool("login", 0, 0)]));
    }

    #[tokio::test]
    async fn logins_wait_for_new_sessions_although_the_pools_are_idle() {
        let queue = queue();
        let idle = || vec![pool("login", 0, 0)];
        queue.catching_up.set(1_000);
        let mut login = queue.wait("new", &idle).boxed();
        assert_eq!((&mut login).now_or_never(), None);

        queue.catching_up.set(0);
        assert!(login.await);
    }

    #[tokio::test]
    async fn an_account_with_a_session_goes_first() {
        let queue = queue();
        let waiting = AtomicU32::new(100);
        let pools = || vec![pool("login", waiting.load(Ordering::Relaxed), 0)];
        let mut returning = queue.wait("online", &pools).boxed();
        assert_eq!((&mut returning).now_or_never(), None);

        waiting.store(0, Ordering::Relaxed);
        let mut new = queue.wait("new", &pools).boxed();
        assert_eq!((&mut new).now_or_never(), None);
        assert!(returning.await && new.await);
    }
}

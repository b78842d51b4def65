//! Admits logins only as fast as the database and the CPU can serve them.
//!
//! A login causes dozens of statements. If all were admitted, each would wait in the same long queues as the connected users, and
//! most clients would give up halfway. So once a queue is long, logins wait here before their first statement. Until this line
//! is empty again, only as many begin as keep the pools busy.

mod cpu;
mod handshakes;
mod line;
mod pace;

use std::net::IpAddr;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use eider_base::clock;
use eider_base::metrics::{Counted, Level, Metrics};
use eider_storage::PoolState;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use self::cpu::Cpu;
use self::handshakes::Handshakes;
use self::line::{Line, SHORT_LINE_MAX};
use self::pace::Pace;

/// The limit's name in metrics.
pub const LIMIT_NAME: &str = "database_queue";
pub const REFUSAL_TEXT: &str = "the server is busy; try again later";

/// A line forms when a statement would wait this long for its connection.
pub const QUEUE_DELAY_MAX: Duration = Duration::from_millis(200);
/// A login that has waited this long is refused. Waiting absorbs a burst, and is cheaper than the client's next attempt.
const WAIT_MAX: Duration = Duration::from_secs(8);
/// Additional logins are refused at once.
const WAITING_MAX: usize = 2_000;
/// A line of resumptions moves fast, whereas a refused client pauses for longer each time. So they wait longer, and in greater
/// numbers.
const RESUMPTION_WAIT_MAX: Duration = Duration::from_secs(20);
const RESUMPTIONS_WAITING_MAX: usize = 10_000;
/// With this many waiting statements for each connection, a pool hardly ever runs idle.
const SATURATED_TURNS: u32 = 3;
/// The statements in the login pool of a client with contacts and rooms.
const STATEMENTS_PER_LOGIN: u32 = 14;
/// The same for a client that resumes: the account and the client's record, or the account at two members.
const STATEMENTS_PER_RESUMPTION: u32 = 2;
/// A pool whose turns take this many times longer than the login pool's is full of searches, not of logins.
const SLOW_SEARCH_FACTOR: u32 = 16;
/// For this long, a session's requests count as part of its login.
const CATCH_UP_TIME: Duration = Duration::from_secs(30);
/// The most sessions that catch up at once while logins wait, for each connection of the login pool.
const CATCHING_UP_PER_CONNECTION: u32 = 3;
/// A home with this many for each connection gets no logins from other members either.
const BUSY_HOME_PER_CONNECTION: u32 = 5;
const HOME_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// An archive query counts as at most this many ordinary ones, so that a few slow searches keep nobody out.
const ARCHIVE_WEIGHT_MAX: u32 = 4;

/// The answer of an account's home, which does most of a login's work. Members exchange it as JSON.
///
/// Only sessions from the login's own address count. The login has proved nothing yet, and its waiting time would otherwise show
/// a stranger whether the account has a session.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct HomeState {
    pub has_session: bool,
    /// Whether a session [probably resumes](is_resumption_likely).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub expects_resumption: bool,
    /// All of the home's sessions that are catching up.
    pub catching_up: i64,
}

/// Whether the next login to a disconnected session's account probably resumes it. The client of a young session may have given up
/// halfway through its login, and would then start over.
pub fn is_resumption_likely(bound_at: SystemTime) -> bool {
    clock::now() > bound_at + CATCH_UP_TIME
}

/// Takes an account and the address of the client that logs in. It must not use the database.
pub type AskHome = Box<dyn Fn(&str, IpAddr) -> BoxFuture<'static, HomeState> + Send + Sync>;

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

/// Counts a new session, once, while any of its requests runs. The pools do not show work that waits in a room, on another member
/// or for the CPU.
#[derive(Default)]
pub struct CatchingUp(Weak<Counted>);

impl CatchingUp {
    /// Returns the request, which keeps the session counted until it is done.
    pub fn count<T: Send + 'static>(
        &mut self,
        metrics: &Metrics,
        bound_at: SystemTime,
        mut request: BoxFuture<'static, T>,
    ) -> BoxFuture<'static, T> {
        if clock::now() > bound_at + CATCH_UP_TIME {
            self.0 = Weak::new();
            return request;
        }

        let first = || Arc::new(Counted::new(&metrics.sessions_catching_up));
        let counted = self.0.upgrade().unwrap_or_else(first);
        self.0 = Arc::downgrade(&counted);
        Box::pin(async move {
            if let Ok(outcome) = timeout(WAIT_MAX, &mut request).await {
                return outcome;
            }
            // It is stuck, for example in a filter, and must keep nobody else out.
            drop(counted);
            request.await
        })
    }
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
    ask_home: AskHome,
    waiting_for_home: Level,
    new: Line,
    /// Logins to accounts that have a session from the same address, which they may resume or replace. They go before new ones.
    returning: Line,
    pace: parking_lot::Mutex<Pace>,
    /// Logins to accounts whose session waits for its client. They go before all others.
    resuming: Line,
    /// Separate, so that a wave of cheap resumptions does not let in as many full logins afterwards.
    resumption_pace: parking_lot::Mutex<Pace>,
    /// Limited by `limits.connections_before_login`.
    before_tls: Line,
    handshakes: parking_lot::Mutex<Handshakes>,
    cpu: Cpu,
    catching_up: Level,
}

impl LoginQueue {
    /// `threads` is the number of the runtime's worker threads.
    pub fn new(ask_home: AskHome, catching_up: Level, threads: usize) -> Self {
        Self {
            catching_up,
            ask_home,
            waiting_for_home: Level::default(),
            new: Line::new(WAITING_MAX),
            returning: Line::new(WAITING_MAX),
            pace: parking_lot::Mutex::new(Pace::new(Instant::now())),
            resuming: Line::new(RESUMPTIONS_WAITING_MAX),
            resumption_pace: parking_lot::Mutex::new(Pace::new(Instant::now())),
            before_tls: Line::new(usize::MAX),
            handshakes: parking_lot::Mutex::new(Handshakes::new(threads, Instant::now())),
            cpu: Cpu::default(),
        }
    }

    /// Waits until a ClientHello may be answered. Returns false if its connection must be refused.
    pub async fn wait_for_handshake(&self) -> bool {
        let may_begin = (self.before_tls.is_empty() && self.try_handshake())
            || !self.cpu.is_short(Instant::now())
            || self.wait_before_tls().await;
        if may_begin {
            self.cpu.probe();
        }
        may_begin
    }

    async fn wait_before_tls(&self) -> bool {
        let mut waiting = pin!(self.before_tls.pass(|| self.try_handshake()));
        match timeout(WAIT_MAX, &mut waiting).await {
            Ok(has_passed) => has_passed,
            // Then this client probably resumes too, or its login will not have to wait again.
            Err(_) if self.are_most_resuming() || !self.holds_handshakes() => {
                let rest = RESUMPTION_WAIT_MAX - WAIT_MAX;
                timeout(rest, waiting).await.unwrap_or(false)
            }
            Err(_) => false,
        }
    }

    fn try_handshake(&self) -> bool {
        let now = Instant::now();
        let admitted = self.holds_handshakes().then(|| {
            let resumption_rate = self.resumption_pace.lock().recent_rate(now);
            resumption_rate + self.pace.lock().recent_rate(now)
        });
        let lag = self.cpu.lag();
        self.handshakes.lock().try_begin(lag, admitted, now)
    }

    /// Whether more of the recently admitted logins were resumptions than not.
    fn are_most_resuming(&self) -> bool {
        let now = Instant::now();
        let resumption_rate = self.resumption_pace.lock().recent_rate(now);
        resumption_rate > self.pace.lock().recent_rate(now)
    }

    /// A crowd makes ten or more attempts for each admitted login. With CPU time to spare, all get their handshake, because only
    /// then does the server learn which accounts should go first.
    fn holds_handshakes(&self) -> bool {
        self.waiting() > SHORT_LINE_MAX && self.cpu.is_short(Instant::now())
    }

    /// Admits a login if it need not [wait](LoginQueue::wait).
    pub fn try_enter(&self, pools: &[PoolState]) -> bool {
        self.cpu.probe();
        if self.waiting() > 0 || queue_delay(pools) >= QUEUE_DELAY_MAX {
            return false;
        }

        // Without CPU time, the admitted logins are slow to reach the pools, whose queues would grow only after thousands.
        let now = Instant::now();
        if self.cpu.is_short(now) && self.pace.lock().is_surge(now) {
            return self.try_admit(pools);
        }

        self.pace.lock().count(now);
        true
    }

    /// Waits until a login may begin. Returns false if it must be refused.
    pub async fn wait(
        &self,
        account: &str,
        address: IpAddr,
        pools: &(dyn Fn() -> Vec<PoolState> + Sync),
    ) -> bool {
        let began = Instant::now();
        let Ok(Some(home)) =
            timeout(WAIT_MAX, self.wait_for_home(account, address, &pools())).await
        else {
            return false;
        };

        if home.expects_resumption {
            let waiting = self.resuming.pass(|| self.try_admit_resumption(&pools()));
            let deadline = began + RESUMPTION_WAIT_MAX;
            return timeout_at(deadline, waiting).await.unwrap_or(false);
        }

        let line = if home.has_session {
            &self.returning
        } else {
            &self.new
        };
        let waiting = line.pass(|| {
            self.resuming.is_empty()
                && (home.has_session || self.returning.is_empty())
                && self.try_admit(&pools())
        });
        timeout_at(began + WAIT_MAX, waiting).await.unwrap_or(false)
    }

    /// Keeps the other members from overloading the slowest one. Returns `None` if too many logins wait here.
    async fn wait_for_home(
        &self,
        account: &str,
        address: IpAddr,
        pools: &[PoolState],
    ) -> Option<HomeState> {
        let busy_from = login_pool(pools).map_or(u32::MAX, |login| {
            BUSY_HOME_PER_CONNECTION * login.connections_max
        });
        let mut counted = None;
        loop {
            let home = (self.ask_home)(account, address).await;
            if home.catching_up < i64::from(busy_from) {
                return Some(home);
            }
            let waiting_max = if home.expects_resumption {
                RESUMPTIONS_WAITING_MAX
            } else {
                WAITING_MAX
            };
            if counted.is_none() && self.waiting() >= waiting_max {
                return None;
            }

            counted.get_or_insert_with(|| Counted::new(&self.waiting_for_home));
            sleep(HOME_POLL_INTERVAL).await;
        }
    }

    fn waiting(&self) -> usize {
        let for_home = usize::try_from(self.waiting_for_home.get()).unwrap_or(0);
        for_home + self.new.len() + self.returning.len() + self.resuming.len()
    }

    fn try_admit(&self, pools: &[PoolState]) -> bool {
        self.try_admit_at(&self.pace, STATEMENTS_PER_LOGIN, pools)
    }

    fn try_admit_resumption(&self, pools: &[PoolState]) -> bool {
        self.try_admit_at(&self.resumption_pace, STATEMENTS_PER_RESUMPTION, pools)
    }

    /// The pools and the sessions that catch up hold resumptions back too, because some fail and become full logins.
    fn try_admit_at(
        &self,
        pace: &parking_lot::Mutex<Pace>,
        statements: u32,
        pools: &[PoolState],
    ) -> bool {
        let Some(login) = login_pool(pools) else {
            return true;
        };
        let catching_up_max = CATCHING_UP_PER_CONNECTION * login.connections_max;
        if is_saturated(pools, login) || self.catching_up.get() >= i64::from(catching_up_max) {
            return false;
        }

        let safe_interval = login.turn_time * statements / login.connections_max.max(1);
        pace.lock().try_admit(safe_interval, Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;
    use std::net::Ipv4Addr;
    use std::sync::atomic::{AtomicU32, Ordering};

    use futures_util::FutureExt as _;
    use futures_util::future::join_all;
    use tokio::task::unconstrained;

    use super::*;

    const CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    fn queue() -> LoginQueue {
        LoginQueue::new(
            Box::new(|account, _| {
                ready(HomeState {
                    has_session: matches!(account, "online" | "disconnected"),
                    expects_resumption: account == "disconnected",
                    catching_up: if account == "at a busy home" { 100 } else { 0 },
                })
                .boxed()
            }),
            Level::default(),
            2,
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

    #[tokio::test]
    async fn only_a_long_queue_makes_logins_wait() {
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
        let mut waiting: Vec<_> = (0..=WAITING_MAX)
            .map(|_| unconstrained(queue.wait("new", CLIENT, &busy)).boxed())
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
        let mut login = queue.wait("new", CLIENT, &idle).boxed();
        assert_eq!((&mut login).now_or_never(), None);

        queue.catching_up.set(0);
        assert!(login.await);
    }

    #[tokio::test]
    async fn a_session_counts_once_until_its_last_request_is_done() {
        let metrics = Metrics::new();
        let mut session = CatchingUp::default();
        let requests = [(); 2].map(|()| session.count(&metrics, clock::now(), ready(()).boxed()));
        for request in requests {
            assert_eq!(metrics.sessions_catching_up.get(), 1);
            request.await;
        }
        assert_eq!(metrics.sessions_catching_up.get(), 0);
    }

    #[tokio::test]
    async fn an_account_with_a_session_goes_first() {
        let queue = queue();
        let waiting = AtomicU32::new(100);
        let pools = || vec![pool("login", waiting.load(Ordering::Relaxed), 0)];
        let mut returning = queue.wait("online", CLIENT, &pools).boxed();
        assert_eq!((&mut returning).now_or_never(), None);

        waiting.store(0, Ordering::Relaxed);
        let mut new = queue.wait("new", CLIENT, &pools).boxed();
        assert_eq!((&mut new).now_or_never(), None);
        assert!(returning.await && new.await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_resumption_goes_before_all_other_logins() {
        let queue = queue();
        let waiting = AtomicU32::new(100);
        let pools = || vec![pool("login", waiting.load(Ordering::Relaxed), 0)];
        let mut resuming = queue.wait("disconnected", CLIENT, &pools).boxed();
        assert_eq!((&mut resuming).now_or_never(), None);

        waiting.store(0, Ordering::Relaxed);
        for account in ["online", "new"] {
            assert_eq!(queue.wait(account, CLIENT, &pools).now_or_never(), None);
        }
        assert!(resuming.await && queue.wait("new", CLIENT, &pools).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_crowd_that_resumes_is_admitted_whereas_one_that_logs_in_is_not() {
        let admitted = async |account: &str| {
            let queue = queue();
            let pools = || vec![pool("login", 0, 8)];
            let outcomes = join_all((0..4_000).map(|_| queue.wait(account, CLIENT, &pools))).await;
            outcomes
                .into_iter()
                .filter(|has_passed| *has_passed)
                .count()
        };

        assert_eq!(admitted("disconnected").await, 4_000);
        assert!(admitted("online").await < 2_000);
    }

    #[tokio::test(start_paused = true)]
    async fn handshakes_wait_longer_while_clients_resume() {
        for is_resuming in [false, true] {
            let queue = queue();
            queue.waiting_for_home.set(1_000);
            queue.cpu.record_lag(Duration::from_secs(1), Instant::now());
            let mut ahead = queue.before_tls.pass(|| false).boxed();
            assert_eq!((&mut ahead).now_or_never(), None);
            if is_resuming {
                assert!(queue.try_admit_resumption(&[pool("login", 0, 0)]));
            }

            let mut handshake = queue.wait_for_handshake().boxed();
            assert!(timeout(WAIT_MAX / 2, &mut handshake).await.is_err());
            queue.cpu.record_lag(Duration::from_secs(1), Instant::now());
            let early = timeout(WAIT_MAX / 2 + Duration::from_secs(1), &mut handshake).await;
            assert_eq!(early.ok(), (!is_resuming).then_some(false));
            drop(ahead);
            assert!(!is_resuming || handshake.await);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_surge_waits_only_if_cpu_time_is_short() {
        let entered = |lag| {
            let queue = queue();
            queue.cpu.record_lag(lag, Instant::now());
            (0..1_000)
                .filter(|_| queue.try_enter(&[pool("login", 0, 5)]))
                .count()
        };

        assert_eq!(entered(Duration::ZERO), 1_000);
        assert!((50..60).contains(&entered(Duration::from_secs(1))));
    }

    #[tokio::test(start_paused = true)]
    async fn handshakes_wait_only_while_cpu_time_is_short_and_longest_behind_a_long_line() {
        let queue = queue();
        let handshakes = || {
            (0..100)
                .filter_map(|_| queue.wait_for_handshake().now_or_never())
                .count()
        };
        let busy = || vec![pool("login", 100, 0)];
        let mut line: Vec<_> = (0..50)
            .map(|_| queue.wait("new", CLIENT, &busy).boxed())
            .collect();
        assert!(line.iter_mut().all(|login| login.now_or_never().is_none()));
        assert_eq!(handshakes(), 100);

        tokio::time::advance(Duration::from_millis(2_050)).await;
        queue.cpu.record_lag(Duration::from_secs(1), Instant::now());
        assert_eq!(handshakes(), 20);

        drop(line);
        tokio::time::advance(Duration::from_millis(2_050)).await;
        assert_eq!(handshakes(), handshakes::BURST as usize);
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_home_keeps_only_its_own_accounts_waiting() {
        let queue = queue();
        let idle = || vec![pool("login", 0, 0)];
        let outcomes = tokio::join!(
            queue.wait("at a busy home", CLIENT, &idle),
            queue.wait("new", CLIENT, &idle)
        );
        assert_eq!(outcomes, (false, true));
        assert!(queue.try_enter(&idle()));
    }
}

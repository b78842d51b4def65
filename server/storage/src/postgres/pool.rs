//! A small connection pool. The pool of sqlx leaks permits when a dead connection is returned (launchbadge/sqlx issue 4349).
//!
//! A slow server is not a failed one. Callers wait while the queue moves, and their deadline starts when they get a connection.
//! A connection whose statement is *abandoned*, by a timeout or by its caller, keeps its place in the pool while the server
//! still works on it. The pool's size therefore limits the server's backends.

mod pooled;

use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use sqlx::postgres::{PgArguments, PgConnection};
use sqlx::query::Query;
use sqlx::{Connection, Postgres};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

pub(crate) use self::pooled::PooledConnection;
use super::activity::Activity;
use super::connection::{NO_FREE_CONNECTION, Setup, backend_id};
use super::failover::{POOL_SIZE_ADVICE, PrimaryWatch};
use crate::turn_time::TurnTime;
use crate::{Error, PoolState};

/// A connection that was idle for longer is checked before use.
const TRUSTED_IDLE: Duration = Duration::from_secs(1);
/// That idle time is extended by this many round trips, so that checks of a distant server take only a small share of the time.
const TRUSTED_ROUND_TRIPS: u32 = 20;
/// The timeout of that check. A server that has vanished never answers.
const PING_TIMEOUT: Duration = Duration::from_secs(1);
/// Round trips of logging in and setting up a connection.
const CONNECT_ROUND_TRIPS: u32 = 24;

/// The longest wait in a queue that moves. It leaves time to answer before clients and other members give up, after 30 seconds.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(12);
/// Most cancelled statements are answered within this time, so that the server need not be asked about them.
const CANCELLED_GRACE: Duration = Duration::from_secs(1);

/// The interval at which idle connections to a former primary are closed.
const OLD_PRIMARY_INTERVAL: Duration = Duration::from_secs(1);

/// How long a pool stays smaller by one connection after the server had no room for it.
const FULL_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The minimum interval between warnings about that.
const FULL_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// How long a failure is remembered. It exceeds the interval at which background work is retried.
const FAILURE_MEMORY: Duration = Duration::from_secs(15);

pub(crate) type Statement<'q> = Query<'q, Postgres, PgArguments>;

/// A connection to one of the server's processes.
struct Backend {
    connection: PgConnection,
    process_id: i32,
    primary_watch: PrimaryWatch,
    generation: u64,
}

struct IdleConnection {
    backend: Backend,
    since: Instant,
}

/// Decrements the count of waiting callers, also if the caller is cancelled.
struct WaitingGuard<'a>(&'a AtomicU32);

impl Drop for WaitingGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Connections to one server for one purpose.
pub(crate) struct Pool {
    name: &'static str,
    pub(super) setup: Setup,
    deadline: Duration,
    connections_max: u32,
    permits: Arc<Semaphore>,
    idle: Mutex<Vec<IdleConnection>>,
    /// Incremented when a connection is found broken, which discards all idle connections of earlier generations.
    generation: AtomicU64,
    open: AtomicU32,
    waiting: AtomicU32,
    turn_time: TurnTime,
    /// When the server last answered a statement of this pool.
    answered_at: Mutex<Instant>,
    closed: AtomicBool,
    /// When the log last said that the server has no free connection.
    warned_full_at: Mutex<Option<Instant>>,
    /// The last failure, with its time.
    failure: Mutex<Option<(Instant, Error)>>,
}

impl Pool {
    pub(crate) fn new(
        name: &'static str,
        setup: Setup,
        connections_max: u32,
        deadline: Duration,
    ) -> Arc<Pool> {
        let connections_max = connections_max.max(1);
        let pool = Arc::new(Pool {
            name,
            setup,
            deadline,
            connections_max,
            permits: Arc::new(Semaphore::new(connections_max as usize)),
            idle: Mutex::default(),
            generation: AtomicU64::new(0),
            open: AtomicU32::new(0),
            waiting: AtomicU32::new(0),
            turn_time: TurnTime::default(),
            answered_at: Mutex::new(Instant::now()),
            closed: AtomicBool::new(false),
            warned_full_at: Mutex::default(),
            failure: Mutex::default(),
        });
        if pool.setup.may_fail_over() {
            tokio::spawn(close_stale_periodically(Arc::downgrade(&pool)));
        }
        pool
    }

    /// Takes a connection. All statements on it together must finish within the pool's deadline, extended on a slow network.
    pub(crate) async fn acquire(self: &Arc<Pool>) -> Result<PooledConnection, Error> {
        self.wait_in_queue(Instant::now() + QUEUE_TIMEOUT.max(self.deadline))
            .await
    }

    /// Like `acquire`, with one deadline for the wait and the statements.
    pub(crate) async fn acquire_until(
        self: &Arc<Pool>,
        deadline: Instant,
    ) -> Result<PooledConnection, Error> {
        let began = Instant::now();
        let extension = self.setup.latency().extension_or_max(CONNECT_ROUND_TRIPS);
        let mut pooled = self
            .wait_in_queue(deadline.min(began + self.deadline))
            .await?;

        // Time on a slow network does not count against the deadline, up to `extension`. The same applies to each statement.
        pooled.deadline = deadline + began.elapsed().min(extension);
        Ok(pooled)
    }

    /// Waits for a connection until `limit`, or until the server has answered nobody for the pool's deadline.
    async fn wait_in_queue(self: &Arc<Pool>, limit: Instant) -> Result<PooledConnection, Error> {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let _waiting = WaitingGuard(&self.waiting);
        let extension = self.setup.latency().extension_or_max(CONNECT_ROUND_TRIPS);
        let give_up_at = |moved_at: Instant| limit.min(moved_at + self.deadline) + extension;

        let mut until = give_up_at(Instant::now());
        let mut borrowing = pin!(self.borrow());
        let result = loop {
            if let Ok(result) = timeout_at(until, &mut borrowing).await {
                break result;
            }
            until = give_up_at(*self.answered_at.lock());
            if until <= Instant::now() {
                let name = self.name;
                break Err(Error::Unavailable(format!(
                    "timed out waiting for a connection from the {name} pool"
                )));
            }
        };
        result.inspect_err(|failure| self.record_failure(failure))
    }

    fn record_answer(&self, took: Duration) {
        self.setup.latency().record(took);
        *self.answered_at.lock() = Instant::now();
    }

    /// The time since the server last answered a statement of this pool.
    pub(super) fn silence(&self) -> Duration {
        self.answered_at.lock().elapsed()
    }

    pub(super) async fn activity(&self) -> Result<Activity, Error> {
        self.setup.hosts.activity.observe(&self.setup).await
    }

    pub(super) fn record_failure(&self, failure: &Error) {
        *self.failure.lock() = Some((Instant::now(), failure.clone()));
    }

    /// Makes the pool use none of its current connections again.
    pub(super) fn replace_connections(&self) {
        self.generation.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn forget_failure(&self) {
        *self.failure.lock() = None;
    }

    /// Why work on this pool has failed lately, even if other work has succeeded since.
    pub(super) fn recent_failure(&self) -> Option<Error> {
        let (at, failure) = self.failure.lock().clone()?;
        (at.elapsed() < FAILURE_MEMORY).then_some(failure)
    }

    /// The time to add to a timeout for this many round trips to the server.
    pub(super) fn extension(&self, round_trips: u32) -> Duration {
        self.setup.latency().extension(round_trips)
    }

    /// Opens an additional connection that does not belong to the pool.
    pub(super) async fn connect_unpooled(&self) -> Result<PgConnection, Error> {
        let (connection, _) = self.setup.connect().await?;
        Ok(connection)
    }

    async fn is_alive(&self, connection: &mut PgConnection) -> bool {
        let (began, limit) = (Instant::now(), PING_TIMEOUT + self.extension(1));
        let is_alive = timeout(limit, self.setup.check(connection)).await == Ok(true);
        if is_alive {
            self.setup.latency().record(began.elapsed());
        }
        is_alive
    }

    /// Waits for a connection. While the server has no room for another one, callers share those that are open.
    async fn borrow(self: &Arc<Pool>) -> Result<PooledConnection, Error> {
        loop {
            if let Some(pooled) = self.try_borrow().await? {
                return Ok(pooled);
            }
        }
    }

    /// Waits for a permit, and returns an idle connection that still works, or else a new one. `None` if the server is full.
    async fn try_borrow(self: &Arc<Pool>) -> Result<Option<PooledConnection>, Error> {
        let closed = || Error::Unavailable("database is closed".into());
        let permit = self
            .permits
            .clone()
            .acquire_owned()
            .await
            .map_err(|_| closed())?;
        if self.closed.load(Ordering::Relaxed) {
            return Err(closed());
        }
        self.setup.check_fence()?;
        loop {
            let Some(mut idle) = self.idle.lock().pop() else {
                break;
            };
            self.open.fetch_sub(1, Ordering::Relaxed);
            if !self.is_current(&idle.backend) {
                continue;
            }
            let was_used_recently =
                idle.since.elapsed() < TRUSTED_IDLE + self.extension(TRUSTED_ROUND_TRIPS);
            if was_used_recently || self.is_alive(&mut idle.backend.connection).await {
                return Ok(Some(PooledConnection::new(self, idle.backend, permit)));
            }
            // All older connections are probably broken too.
            self.generation.fetch_add(1, Ordering::Relaxed);
        }
        // Connect in a separate task. If the caller times out, the connection still becomes an idle one for the next caller.
        let connecting = tokio::spawn(self.clone().grow(permit));
        connecting.await.map_err(|_| closed())?
    }

    /// Opens a connection. If the server is full, the permit is withheld for a while, so that callers queue for the other ones.
    async fn grow(
        self: Arc<Pool>,
        permit: OwnedSemaphorePermit,
    ) -> Result<Option<PooledConnection>, Error> {
        let reason = match self.connect().await {
            Ok(backend) => return Ok(Some(PooledConnection::new(&self, backend, permit))),
            Err(Error::Unavailable(reason)) if reason.contains(NO_FREE_CONNECTION) => reason,
            Err(failure) => return Err(failure),
        };
        self.warn_full(&reason);
        let is_only_caller = self.permits.available_permits() + 1 == self.connections_max as usize;
        if is_only_caller && self.open.load(Ordering::Relaxed) == 0 {
            // There is no connection to wait for.
            return Err(Error::Unavailable(reason));
        }
        tokio::spawn(async move {
            tokio::time::sleep(FULL_RETRY_DELAY).await;
            drop(permit);
        });
        Ok(None)
    }

    fn warn_full(&self, reason: &str) {
        let mut warned_full_at = self.warned_full_at.lock();
        if warned_full_at.is_none_or(|at| at.elapsed() >= FULL_WARNING_INTERVAL) {
            *warned_full_at = Some(Instant::now());
            tracing::warn!(
                "the {} pool cannot grow, so requests wait for its open connections ({} of {}): {reason}",
                self.name,
                self.open.load(Ordering::Relaxed),
                self.connections_max
            );
        }
    }

    async fn connect(&self) -> Result<Backend, Error> {
        let (mut connection, primary_watch) = self.setup.connect().await?;
        let process_id = primary_watch
            .setup_step(Box::pin(backend_id(&mut connection)))
            .await?;
        Ok(Backend {
            connection,
            process_id,
            primary_watch,
            generation: self.generation.load(Ordering::Relaxed),
        })
    }

    fn is_current(&self, backend: &Backend) -> bool {
        backend.generation == self.generation.load(Ordering::Relaxed)
            && backend.primary_watch.is_current()
    }

    fn take_back(&self, backend: Backend, used_for: Duration) {
        self.turn_time.record(used_for);
        if self.is_current(&backend) && !self.closed.load(Ordering::Relaxed) {
            let since = Instant::now();
            self.idle.lock().push(IdleConnection { backend, since });
        } else {
            self.discard(backend);
        }
    }

    fn discard(&self, _: Backend) {
        self.open.fetch_sub(1, Ordering::Relaxed);
    }

    /// Keeps `permit` until the backend has finished its statement, and then closes the connection, whose state is unknown.
    /// Closing it at once would not stop a backend that waits for a lock or a standby.
    fn abandon(
        self: &Arc<Pool>,
        mut backend: Backend,
        permit: OwnedSemaphorePermit,
        deadline: Instant,
    ) {
        let Ok(runtime) = tokio::runtime::Handle::try_current() else {
            return self.discard(backend);
        };
        let pool = self.clone();
        runtime.spawn(async move {
            let has_stopped = async {
                sleep_until(deadline.min(Instant::now() + CANCELLED_GRACE)).await;
                while pool.is_active(backend.process_id).await {}
            };
            tokio::select! {
                _ = backend.connection.ping() => {}
                () = backend.primary_watch.superseded() => {}
                () = has_stopped => {}
            }
            pool.discard(backend);
            drop(permit);
        });
    }

    /// Whether the server is reachable, and may still be running a statement in this process.
    async fn is_active(&self, process_id: i32) -> bool {
        if self.closed.load(Ordering::Relaxed) {
            return false;
        }
        match self.activity().await {
            Ok(activity) => activity.active_backends.contains(&process_id),
            // A full server has answered. A silent pooler may be waiting for a primary that has vanished.
            Err(Error::Unavailable(reason)) => {
                reason.contains(NO_FREE_CONNECTION) && !reason.contains(POOL_SIZE_ADVICE)
            }
            Err(_) => false,
        }
    }

    /// Closes idle connections to a former primary.
    fn close_stale(&self) {
        let mut idle = self.idle.lock();
        let before = idle.len();
        idle.retain(|idle| idle.backend.primary_watch.is_current());
        let closed = (before - idle.len()) as u32;
        self.open.fetch_sub(closed, Ordering::Relaxed);
    }

    pub(crate) fn state(&self) -> PoolState {
        let open = self.open.load(Ordering::Relaxed);
        let idle = self.idle.lock().len() as u32;
        PoolState {
            name: self.name,
            connections_max: self.connections_max,
            connections_open: open,
            in_use: open.saturating_sub(idle),
            waiting: self.waiting.load(Ordering::Relaxed),
            turn_time: self.turn_time.mean(),
            problem: None,
        }
    }

    pub(crate) async fn close(&self) {
        self.closed.store(true, Ordering::Relaxed);
        self.permits.close();
        let idle = std::mem::take(&mut *self.idle.lock());
        for idle in idle {
            // An unresponsive database must not block shutdown.
            drop(
                tokio::time::timeout(Duration::from_secs(1), idle.backend.connection.close()).await,
            );
        }
    }
}

/// Closes connections to a former primary even while the pool is unused.
async fn close_stale_periodically(pool: Weak<Pool>) {
    while let Some(pool) = pool.upgrade() {
        pool.close_stale();
        drop(pool);
        tokio::time::sleep(OLD_PRIMARY_INTERVAL).await;
    }
}

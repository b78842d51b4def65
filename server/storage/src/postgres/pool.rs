//! A small connection pool. The pool of sqlx leaks permits when a dead connection is returned (launchbadge/sqlx issue 4349).
//! This pool closes a connection whose statement was cancelled or may have broken it, or that is returned in a transaction.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use sqlx::postgres::{PgArguments, PgConnection, PgRow};
use sqlx::query::Query;
use sqlx::{AssertSqlSafe, Connection, Postgres};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout, timeout_at};

use super::connection::{NO_FREE_CONNECTION, Setup, commit_error, error};
use super::failover::{NO_RESPONSE, PRIMARY_CHANGED, PrimaryWatch};
use crate::{Error, PoolState};

/// A connection that was idle for longer is checked before use.
const TRUSTED_IDLE: Duration = Duration::from_secs(1);
/// That idle time is extended by this many round trips, so that checks of a distant server take only a small share of the time.
const TRUSTED_ROUND_TRIPS: u32 = 20;
/// The timeout of that check. A server that has vanished never answers.
const PING_TIMEOUT: Duration = Duration::from_secs(1);
/// Round trips of logging in and setting up a connection.
const CONNECT_ROUND_TRIPS: u32 = 24;
/// Round trips of a statement that is not prepared yet.
const STATEMENT_ROUND_TRIPS: u32 = 2;

/// The interval at which idle connections to a former primary are closed.
const OLD_PRIMARY_INTERVAL: Duration = Duration::from_secs(1);

/// How long a pool stays smaller by one connection after the server had no room for it.
const FULL_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The minimum interval between warnings about that.
const FULL_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// How long a failure is remembered. It exceeds the interval at which background work is retried.
const FAILURE_MEMORY: Duration = Duration::from_secs(15);

pub(crate) type Statement<'q> = Query<'q, Postgres, PgArguments>;

struct IdleConnection {
    connection: PgConnection,
    primary_watch: PrimaryWatch,
    since: Instant,
    generation: u64,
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
    setup: Setup,
    deadline: Duration,
    connections_max: u32,
    permits: Arc<Semaphore>,
    idle: Mutex<Vec<IdleConnection>>,
    /// Incremented when a connection is found broken, which discards all idle connections of earlier generations.
    generation: AtomicU64,
    open: AtomicU32,
    waiting: AtomicU32,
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
        self.acquire_until(Instant::now() + self.deadline).await
    }

    /// Like `acquire`, with an explicit deadline.
    pub(crate) async fn acquire_until(
        self: &Arc<Pool>,
        deadline: Instant,
    ) -> Result<PooledConnection, Error> {
        let began = Instant::now();
        let extension = self.setup.latency().extension_or_max(CONNECT_ROUND_TRIPS);
        let acquire_by = deadline.min(began + self.deadline) + extension;
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let waiting = WaitingGuard(&self.waiting);
        let leased = timeout_at(acquire_by, self.pooled()).await;
        drop(waiting);
        let leased = leased.unwrap_or_else(|_| {
            Err(Error::Unavailable(format!(
                "timed out waiting for a connection from the {} pool",
                self.name
            )))
        });
        let mut pooled = leased.inspect_err(|failure| self.record_failure(failure))?;
        // Time on a slow network does not count against the deadline, up to `extension`. The same applies to each statement.
        pooled.deadline = deadline + began.elapsed().min(extension);
        Ok(pooled)
    }

    pub(super) fn record_failure(&self, failure: &Error) {
        *self.failure.lock() = Some((Instant::now(), failure.clone()));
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
    async fn pooled(self: &Arc<Pool>) -> Result<PooledConnection, Error> {
        loop {
            if let Some(pooled) = self.try_lease().await? {
                return Ok(pooled);
            }
        }
    }

    /// Waits for a permit, and returns an idle connection that still works, or else a new one. `None` if the server is full.
    async fn try_lease(self: &Arc<Pool>) -> Result<Option<PooledConnection>, Error> {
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
            let is_newest = idle.generation == self.generation.load(Ordering::Relaxed);
            if !is_newest || !idle.primary_watch.is_current() {
                continue;
            }
            let was_used_recently =
                idle.since.elapsed() < TRUSTED_IDLE + self.extension(TRUSTED_ROUND_TRIPS);
            if was_used_recently || self.is_alive(&mut idle.connection).await {
                return Ok(Some(self.lend(idle.connection, idle.primary_watch, permit)));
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
        let reason = match self.setup.connect().await {
            Ok((connection, primary_watch)) => {
                return Ok(Some(self.lend(connection, primary_watch, permit)));
            }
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

    fn lend(
        self: &Arc<Pool>,
        connection: PgConnection,
        primary_watch: PrimaryWatch,
        permit: OwnedSemaphorePermit,
    ) -> PooledConnection {
        self.open.fetch_add(1, Ordering::Relaxed);
        PooledConnection {
            connection: Some(connection),
            primary_watch,
            pool: self.clone(),
            _permit: permit,
            deadline: Instant::now() + self.deadline,
            generation: self.generation.load(Ordering::Relaxed),
            may_be_broken: false,
            in_transaction: false,
        }
    }

    /// Closes idle connections to a former primary.
    fn close_stale(&self) {
        let mut idle = self.idle.lock();
        let before = idle.len();
        idle.retain(|idle| idle.primary_watch.is_current());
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
            problem: None,
        }
    }

    pub(crate) async fn close(&self) {
        self.closed.store(true, Ordering::Relaxed);
        self.permits.close();
        let idle = std::mem::take(&mut *self.idle.lock());
        for idle in idle {
            // An unresponsive database must not block shutdown.
            drop(tokio::time::timeout(Duration::from_secs(1), idle.connection.close()).await);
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

/// A connection borrowed from the pool, which gets it back on drop.
pub(crate) struct PooledConnection {
    connection: Option<PgConnection>,
    primary_watch: PrimaryWatch,
    pool: Arc<Pool>,
    _permit: OwnedSemaphorePermit,
    deadline: Instant,
    generation: u64,
    /// Set while a statement runs, and after a failure that may have broken the connection.
    may_be_broken: bool,
    in_transaction: bool,
}

impl PooledConnection {
    pub(super) fn connection(&mut self) -> &mut PgConnection {
        self.connection
            .as_mut()
            .expect("only dropping takes the connection")
    }

    /// Runs a statement until the deadline or a failover. With `commits`, a missing response means that the outcome is unknown.
    pub(super) async fn run_with_deadline<T>(
        &mut self,
        commits: bool,
        run: impl AsyncFnOnce(&mut PgConnection) -> Result<T, sqlx::Error>,
    ) -> Result<T, Error> {
        self.may_be_broken = true;
        let (began, extension) = (Instant::now(), self.pool.extension(STATEMENT_ROUND_TRIPS));
        let (deadline, primary_watch) = (self.deadline + extension, self.primary_watch.clone());
        let answer = tokio::select! {
            biased;
            answer = timeout_at(deadline, run(self.connection())) => answer.map_err(|_| NO_RESPONSE),
            () = primary_watch.superseded() => Err(PRIMARY_CHANGED),
        };
        let result = match answer {
            Ok(Ok(value)) => {
                self.pool.setup.latency().record(began.elapsed());
                self.deadline += began.elapsed().min(extension);
                Ok(value)
            }
            Ok(Err(e)) => Err(if commits { commit_error(e) } else { error(e) }),
            Err(reason) if commits => Err(Error::Unknown(reason.into())),
            Err(reason) => Err(Error::Unavailable(reason.into())),
        };
        match &result {
            // This includes a server that became read-only, because another host may be writable.
            Err(Error::Unavailable(_) | Error::Unknown(_)) => {
                self.pool.generation.fetch_add(1, Ordering::Relaxed);
            }
            _ => self.may_be_broken = false,
        }
        result.inspect_err(|failure| self.pool.record_failure(failure))
    }

    /// Executes a statement that does not commit, and returns the number of changed rows.
    pub(crate) async fn execute(&mut self, statement: Statement<'_>) -> Result<u64, Error> {
        let done = self
            .run_with_deadline(false, async |c: &mut PgConnection| {
                statement.execute(c).await
            })
            .await?;
        Ok(done.rows_affected())
    }

    /// Runs several statements that have no parameters.
    pub(crate) async fn script(&mut self, sql: AssertSqlSafe<String>) -> Result<(), Error> {
        self.run_with_deadline(false, async |c: &mut PgConnection| {
            sqlx::raw_sql(sql).execute(c).await
        })
        .await?;
        Ok(())
    }

    pub(crate) async fn optional(
        &mut self,
        statement: Statement<'_>,
    ) -> Result<Option<PgRow>, Error> {
        self.run_with_deadline(false, async |c: &mut PgConnection| {
            statement.fetch_optional(c).await
        })
        .await
    }

    /// Runs a statement that always returns a row.
    pub(crate) async fn one(&mut self, statement: Statement<'_>) -> Result<PgRow, Error> {
        let row = self.optional(statement).await?;
        row.ok_or_else(|| Error::Corrupt("a query returned no row".into()))
    }

    pub(crate) async fn all(&mut self, statement: Statement<'_>) -> Result<Vec<PgRow>, Error> {
        self.run_with_deadline(false, async |c: &mut PgConnection| {
            statement.fetch_all(c).await
        })
        .await
    }

    pub(crate) async fn begin(&mut self) -> Result<(), Error> {
        self.execute(sqlx::query("BEGIN")).await?;
        self.in_transaction = true;
        Ok(())
    }

    /// Starts a transaction that sees one state of the database.
    pub(crate) async fn begin_snapshot(&mut self) -> Result<(), Error> {
        self.execute(sqlx::query(
            "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY",
        ))
        .await?;
        self.in_transaction = true;
        Ok(())
    }

    async fn commit(&mut self) -> Result<(), Error> {
        self.run_with_deadline(true, async |c: &mut PgConnection| {
            sqlx::query("COMMIT").execute(c).await
        })
        .await?;
        self.in_transaction = false;
        Ok(())
    }

    /// Commits if `result` is `Ok`, and otherwise rolls back.
    pub(crate) async fn end<T>(&mut self, result: Result<T, Error>) -> Result<T, Error> {
        match result {
            Ok(value) => {
                self.commit().await?;
                Ok(value)
            }
            Err(failure) => {
                if !self.may_be_broken && self.execute(sqlx::query("ROLLBACK")).await.is_ok() {
                    self.in_transaction = false;
                }
                Err(failure)
            }
        }
    }

    /// Runs one statement as its own transaction. Returns `Unknown` if it fails but may have committed.
    pub(crate) async fn write(&mut self, statement: Statement<'_>) -> Result<Vec<PgRow>, Error> {
        self.run_with_deadline(true, async |c: &mut PgConnection| {
            statement.fetch_all(c).await
        })
        .await
    }

    /// Like `write`, but returns the number of changed rows.
    pub(crate) async fn write_counted(&mut self, statement: Statement<'_>) -> Result<u64, Error> {
        let done = self
            .run_with_deadline(true, async |c: &mut PgConnection| {
                statement.execute(c).await
            })
            .await?;
        Ok(done.rows_affected())
    }
}

impl Drop for PooledConnection {
    fn drop(&mut self) {
        let Some(connection) = self.connection.take() else {
            return;
        };
        let reusable = !self.may_be_broken
            && !self.in_transaction
            && !self.pool.closed.load(Ordering::Relaxed);
        if reusable && self.generation == self.pool.generation.load(Ordering::Relaxed) {
            let (since, generation) = (Instant::now(), self.generation);
            self.pool.idle.lock().push(IdleConnection {
                connection,
                primary_watch: self.primary_watch.clone(),
                since,
                generation,
            });
        } else {
            self.pool.open.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

//! The single connection that writes the archive. Each batch is one statement, and the next batch fills up while one is in
//! progress.
//!
//! If the connection breaks during a commit, the outcome is unknown. The writer's session holds an advisory lock, so a new
//! connection that obtains the lock knows that the old backend has exited and can no longer commit. Looking up one row then
//! shows whether the whole batch was stored. The next batch is sent only after that.
//!
//! An archive's *owner* is an account or a room. Its *head* is the position (row number) and time of its newest row, which the
//! writer caches to number new rows. Each commit has a *ticket*, with which a caller that got `Unknown` looks up the outcome
//! later in the `CommitOutcomes`. A server *claims* the database when it starts
//! to serve: its writer then keeps the lock even while idle, until it is released.
//!
//! `Task` owns the connection, and handles the requests that its handle, `Writer`, sends. Its queries wait in `await_response`,
//! which gives up at the deadline, or as soon as another PostgreSQL server becomes the primary.

mod handle;

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use sqlx::postgres::PgConnection;
use sqlx::{Connection, Row};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

pub(crate) use self::handle::Writer;
use super::connection::{Setup, commit_error, error};
use super::failover::PrimaryWatch;
use super::outbox::ClearedCache;
use super::statement::{self, Allocation};
use super::writer_lock::{LockHolder, Locked, Locker, Locking};
use super::writer_queries::{Probe, is_stored, load_heads, record_clock_step};
use crate::commit_outcomes::CommitOutcomes;
use crate::heads::Heads;
use crate::{AccountId, Commit, CommitError, Error, Position, Unknown};

/// Message ids are reserved from the sequence in blocks of this size.
pub(super) const BLOCK_MESSAGES: i64 = 65_536;
/// The delay between attempts to reach the database.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Round trips of the first commit on a connection, with a margin. If the database is far away, a commit's deadline is extended
/// by the measured time for this many.
const COMMIT_ROUND_TRIPS: u32 = 8;

/// How often an idle writer checks that it still holds its lock, and takes it again if not. The server's other connections keep
/// writing until it learns that another server has the lock.
const LOCK_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout for each step of that check.
const IDLE_CHECK_TIMEOUT: Duration = Duration::from_secs(2);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a writer that has claimed the database has no connection.
type ConnectProblem = Arc<Mutex<Option<String>>>;

type Answer = oneshot::Sender<Result<Vec<Position>, CommitError>>;

enum Request {
    Commit {
        batch: Box<Commit>,
        ticket: u64,
        deadline: Instant,
        answer: Answer,
    },
    /// Drops the cached head of an owner, so that the next commit reads it again.
    Forget {
        owner: AccountId,
        done: oneshot::Sender<()>,
    },
    /// Caches the heads of owners that will probably get rows.
    Preload {
        owners: Vec<AccountId>,
        deadline: Instant,
        done: oneshot::Sender<()>,
    },
    Claim {
        unchanged: HashSet<AccountId>,
        answer: oneshot::Sender<Result<(), Error>>,
    },
}

/// A commit whose outcome is unknown.
struct Unresolved {
    ticket: u64,
    positions: Vec<Position>,
    /// The row to look up, which exists only if the commit succeeded. `None` if the batch can safely be written again.
    probe: Option<Probe>,
}

/// The result of one attempt to commit a batch.
enum Attempt {
    Done(Vec<Position>),
    /// Nothing was stored, and a retry would not help.
    Failed(Error),
    /// Retry: the commit failed, or its outcome is unknown (then `Task::unresolved` is set).
    Retry(Error),
}

struct Task {
    setup: Setup,
    outcomes: Arc<Mutex<CommitOutcomes>>,
    /// The number of open connections (0 or 1), which the handle reports in `PoolState`.
    connected: Arc<AtomicU32>,
    connection: Option<PgConnection>,
    /// The connection attempt in progress.
    locking: Option<Locking>,
    /// Tells whether the PostgreSQL server of the most recent connection is still the primary.
    primary_watch: PrimaryWatch,
    /// Whether this server has claimed the database, and so keeps the lock even while idle.
    claimed: bool,
    /// Describes the other server that has taken the lock from this one, if any.
    taken_by: LockHolder,
    problem: ConnectProblem,
    /// The process id of our newest backend. A new connection terminates that backend if it still holds the lock.
    backend: i32,
    /// The key of the writer's advisory lock.
    lock_key: i32,
    /// Heads advance before their rows are stored, so the cache is cleared whenever a commit fails.
    heads: Heads,
    /// How far each queue of the outbox has been deleted, so that later deletions skip those rows.
    outbox_cleared: ClearedCache,
    /// The unused message ids of the reserved block run from here to just below `message_block_end`.
    next_message_id: i64,
    message_block_end: i64,
    unresolved: Option<Unresolved>,
}

impl Task {
    /// Handles requests until the channel closes. `waiting` counts the requests in the channel.
    async fn run(mut self, mut receiver: mpsc::Receiver<Request>, waiting: Arc<AtomicU32>) {
        while let Some(request) = self.next_request(&mut receiver).await {
            waiting.fetch_sub(1, Ordering::Relaxed);
            match request {
                Request::Forget { owner, done } => {
                    self.heads.forget(owner);
                    let _nobody_waits = done.send(());
                }
                Request::Preload {
                    owners,
                    deadline,
                    done,
                } => {
                    self.preload(owners, deadline).await;
                    let _nobody_waits = done.send(());
                }
                Request::Claim { unchanged, answer } => {
                    drop(answer.send(self.claim(&unchanged).await));
                }
                Request::Commit {
                    batch,
                    ticket,
                    deadline,
                    answer,
                } => {
                    // Skip a batch whose caller gave up before it started.
                    if !answer.is_closed() {
                        let result = self.commit(&batch, ticket, deadline).await;
                        drop(answer.send(result));
                    }
                }
            }
        }
        self.close_connection().await;
    }

    /// Closes the connection explicitly, so that the lock is released without waiting for PostgreSQL to notice.
    async fn close_connection(&mut self) {
        self.locking = None;
        *self.problem.lock() = None;
        if let Some(connection) = self.connection.take() {
            drop(tokio::time::timeout(CLOSE_TIMEOUT, connection.close()).await);
        }
        self.disconnect();
    }

    /// Waits for the next request. While idle, it resolves a commit whose outcome is unknown and keeps the writer's lock.
    async fn next_request(&mut self, receiver: &mut mpsc::Receiver<Request>) -> Option<Request> {
        loop {
            let interval = match &self.unresolved {
                Some(_) => RETRY_DELAY,
                _ if !self.claimed && self.connection.is_none() => {
                    self.locking = None;
                    return receiver.recv().await;
                }
                _ => LOCK_CHECK_INTERVAL,
            };
            if let Ok(request) = tokio::time::timeout(interval, receiver.recv()).await {
                return request;
            }
            if !self.primary_watch.is_current() {
                self.disconnect();
            }
            // Without a claim, the lock need not be kept, so a lost connection is opened again only for the next request.
            if !self.claimed && self.unresolved.is_none() {
                continue;
            }
            let deadline = || Instant::now() + IDLE_CHECK_TIMEOUT;
            if self.connect_and_resolve(deadline()).await.is_err()
                || !self.is_alive(deadline()).await
            {
                self.disconnect();
            }
        }
    }

    async fn is_alive(&mut self, deadline: Instant) -> bool {
        let Some(connection) = &mut self.connection else {
            return false;
        };
        matches!(timeout_at(deadline, connection.ping()).await, Ok(Ok(())))
    }

    /// Writes a batch, and retries until the deadline. Returns `Unknown` if the last attempt's outcome is still unknown then.
    async fn commit(
        &mut self,
        batch: &Commit,
        ticket: u64,
        deadline: Instant,
    ) -> Result<Vec<Position>, CommitError> {
        if self.setup.is_member() && !self.claimed {
            // A member may write only after `claim`. Until then, a commit must not connect and take the lock.
            return Err(Error::Unavailable(
                "this member does not hold the archive writer's lock".into(),
            )
            .into());
        }
        loop {
            let failure = match self.attempt(batch, ticket, deadline).await {
                Attempt::Done(positions) => return Ok(positions),
                Attempt::Failed(failure) => {
                    self.setup.damage.notice(&failure);
                    return Err(failure.into());
                }
                Attempt::Retry(failure) => failure,
            };
            self.setup.damage.notice(&failure);
            self.disconnect();
            // `Fenced` means that the cluster has declared this member's process dead. That is final, so a retry cannot succeed.
            let is_fenced = failure == Error::Fenced;
            if !is_fenced && Instant::now() + RETRY_DELAY < deadline {
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }
            if self
                .unresolved
                .as_ref()
                .is_some_and(|unresolved| unresolved.ticket == ticket)
            {
                self.outcomes.lock().mark_pending(ticket);
                return Err(CommitError::Unknown(Unknown { ticket }));
            }
            return Err(match failure {
                Error::Fenced => failure.into(),
                failure => Error::Unavailable(failure.to_string()).into(),
            });
        }
    }

    /// Makes one attempt to write a batch, unless the previous attempt turns out to have stored it.
    async fn attempt(&mut self, batch: &Commit, ticket: u64, deadline: Instant) -> Attempt {
        match self.connect_and_resolve(deadline).await {
            Ok(Some((resolved_ticket, stored))) if resolved_ticket == ticket => {
                if let Some(positions) = stored {
                    return Attempt::Done(positions);
                }
            }
            Ok(_) => {}
            Err(failure) => return Attempt::Retry(failure),
        }
        let deadline = deadline + self.setup.latency().extension(COMMIT_ROUND_TRIPS);
        let primary_watch = self.primary_watch.clone();
        let allocation = match primary_watch
            .await_response(deadline, Box::pin(self.allocate(batch)))
            .await
        {
            Ok(Ok(allocation)) => allocation,
            // `Other` is an error that a new connection would not fix, such as a missing permission.
            Ok(Err(failure @ Error::Other(_))) => {
                self.heads.clear();
                return Attempt::Failed(failure);
            }
            Ok(Err(failure)) => return Attempt::Retry(failure),
            Err(reason) => return Attempt::Retry(Error::Unavailable(reason.into())),
        };
        self.send_batch(batch, ticket, allocation, deadline).await
    }

    /// Sends a batch's statement. If the outcome is unknown, records the commit as unresolved.
    async fn send_batch(
        &mut self,
        batch: &Commit,
        ticket: u64,
        allocation: Allocation,
        deadline: Instant,
    ) -> Attempt {
        // A row whose owner no longer exists is not stored, and is reported with position 0.
        let positions: Vec<_> = allocation
            .rows
            .iter()
            .map(|p| p.map_or(Position(0), |(pos, _)| pos))
            .collect();
        let (sql, arguments) = match statement::build(batch, &allocation, &self.outbox_cleared) {
            Ok(Some(built)) => built,
            // The batch has nothing to write.
            Ok(None) => return Attempt::Done(positions),
            Err(failure) => {
                self.heads.clear();
                return Attempt::Failed(failure);
            }
        };
        let Some(connection) = &mut self.connection else {
            return Attempt::Retry(Error::Unavailable("not connected".into()));
        };
        let query = sqlx::query_with(sqlx::AssertSqlSafe(sql), arguments);
        let answer = self
            .primary_watch
            .await_response(deadline, Box::pin(query.execute(connection)));
        let failure = match answer.await {
            Ok(Ok(_)) => {
                self.outbox_cleared.note(batch);
                return Attempt::Done(positions);
            }
            Ok(Err(e)) => commit_error(e),
            Err(reason) => Error::Unknown(reason.into()),
        };
        self.heads.clear();
        // Any error other than `Unknown` means that the batch was certainly not stored.
        if !matches!(failure, Error::Unknown(_)) {
            if matches!(failure, Error::Unavailable(_)) {
                self.disconnect();
            }
            return Attempt::Failed(failure);
        }
        let probe = Probe::of(batch, &positions);
        self.unresolved = Some(Unresolved {
            ticket,
            positions,
            probe,
        });
        Attempt::Retry(failure)
    }

    /// Connects if necessary and resolves a commit whose outcome is unknown. Returns its ticket, and its positions if it was
    /// stored.
    async fn connect_and_resolve(
        &mut self,
        deadline: Instant,
    ) -> Result<Option<(u64, Option<Vec<Position>>)>, Error> {
        if self.connection.is_none() {
            let connected = timeout_at(deadline, self.connect()).await;
            let connected = connected.unwrap_or_else(|_| Err(no_response()));
            if let Err(error) = &connected
                && self.claimed
            {
                *self.problem.lock() = Some(error.to_string());
            }
            connected?;
        }
        let (Some(unresolved), Some(connection)) = (&self.unresolved, &mut self.connection) else {
            return Ok(None);
        };
        let exists = match unresolved.probe {
            None => false,
            Some(row) => {
                let deadline = deadline + self.setup.latency().extension(COMMIT_ROUND_TRIPS);
                let found = self
                    .primary_watch
                    .await_response(deadline, Box::pin(is_stored(connection, row)));
                found.await.map_err(|e| Error::Unavailable(e.into()))??
            }
        };
        let Some(unresolved) = self.unresolved.take() else {
            return Ok(None);
        };
        let stored = exists.then_some(unresolved.positions);
        self.outcomes
            .lock()
            .record_outcome(unresolved.ticket, stored.clone());
        Ok(Some((unresolved.ticket, stored)))
    }

    fn disconnect(&mut self) {
        self.connection = None;
        self.connected.store(0, Ordering::Relaxed);
        // The cached state may be wrong after a failover, or after another writer's commits.
        self.heads.clear();
        self.outbox_cleared = ClearedCache::default();
        self.next_message_id = 0;
        self.message_block_end = 0;
    }

    /// Gets a connection that holds the writer's lock. If this future is dropped, the next call continues the attempt.
    async fn connect(&mut self) -> Result<(), Error> {
        loop {
            let is_new = self.locking.is_none();
            let locking = self.locking.get_or_insert_with(|| {
                let locker = Locker {
                    setup: self.setup.clone(),
                    lock: self.lock_key,
                    previous: (self.primary_watch.clone(), self.backend),
                    claimed: self.claimed,
                    taken_by: self.taken_by.clone(),
                };
                locker.start()
            });
            let result = locking.result().await;
            self.locking = None;
            match result {
                Ok(Locked {
                    connection,
                    primary_watch,
                    backend,
                }) => {
                    self.connection = Some(connection);
                    self.primary_watch = primary_watch;
                    self.backend = backend;
                    self.connected.store(1, Ordering::Relaxed);
                    *self.problem.lock() = None;
                    return Ok(());
                }
                Err(error) if is_new => return Err(error),
                // This attempt was started by an earlier call. The cause of its failure may be gone, so try again.
                Err(_) => {}
            }
        }
    }

    /// Connects and takes the lock. If another server holds it, the error names that server.
    async fn claim(&mut self, unchanged: &HashSet<AccountId>) -> Result<(), Error> {
        // Another member may have written to any other archive, and a commit would not notice that its head is outdated. Heads
        // from before the first claim lack the floor for positions.
        if self.claimed {
            self.heads.keep_only(unchanged);
        } else {
            self.heads.clear();
        }
        if self.connection.is_none() {
            self.connect().await?;
        }
        // A pooler such as PgBouncer would make the session's lock useless. For a member, `Members::open` has already checked
        // this; repeating the check would delay the member's first slots.
        if !self.claimed
            && !self.setup.is_member()
            && let Some(connection) = &mut self.connection
        {
            self.setup.check_not_pooled(connection).await?;
        }
        self.claimed = true;
        Ok(())
    }

    /// Loads the heads that are not cached. Another member may have become an owner's home meanwhile; its head is then dropped by
    /// the claim that precedes this member's next row for it.
    async fn preload(&mut self, owners: Vec<AccountId>, deadline: Instant) {
        if !self.claimed || self.unresolved.is_some() {
            return;
        }
        let uncached = owners
            .into_iter()
            .filter(|owner| !self.heads.contains(*owner));
        let uncached: Vec<i64> = uncached.map(|owner| owner.0).collect();
        if uncached.is_empty() {
            return;
        }
        let Some(connection) = &mut self.connection else {
            return;
        };

        let deadline = deadline + self.setup.latency().extension(COMMIT_ROUND_TRIPS);
        let loading = Box::pin(load_heads(connection, &mut self.heads, uncached, true));
        let loaded = self.primary_watch.await_response(deadline, loading).await;
        // After any other outcome, the connection may be broken, or still busy with the statement.
        if !matches!(loaded, Ok(Ok(()) | Err(Error::Other(_)))) {
            self.disconnect();
        }
    }

    /// Assigns positions to a batch's rows, and ids to its messages. Loads the owners that are not cached.
    async fn allocate(&mut self, batch: &Commit) -> Result<Allocation, Error> {
        let Some(connection) = &mut self.connection else {
            return Err(Error::Unavailable("not connected".into()));
        };
        let mut uncached_owners: Vec<i64> = batch
            .rows
            .iter()
            .filter(|row| !self.heads.contains(row.owner))
            .map(|row| row.owner.0)
            .collect();
        if !uncached_owners.is_empty() {
            uncached_owners.sort_unstable();
            uncached_owners.dedup();
            load_heads(connection, &mut self.heads, uncached_owners, self.claimed).await?;
        }
        let needed = batch.messages.len() as i64;
        // A batch gets consecutive message ids. If the rest of the block is too small, it is skipped, and a new block is
        // reserved.
        if self.next_message_id + needed > self.message_block_end {
            let row = sqlx::query("SELECT nextval('message_block')")
                .fetch_one(&mut *connection)
                .await
                .map_err(error)?;
            let block: i64 = row.try_get(0).map_err(error)?;
            self.next_message_id = block * BLOCK_MESSAGES;
            self.message_block_end = self.next_message_id + BLOCK_MESSAGES;
        }
        let first_message = self.next_message_id;
        self.next_message_id += needed;
        let rows = batch.rows.iter();
        let rows = rows.map(|row| self.heads.advance(row.owner, row.at));
        let rows = rows.collect();
        // If the rows' times show that the clock was set back, record that before storing them, because searches by time rely on
        // it.
        if let Some(backward_step) = self.heads.take_backward_step() {
            record_clock_step(connection, backward_step).await?;
        }
        Ok(Allocation {
            rows,
            first_message,
        })
    }
}

fn no_response() -> Error {
    Error::Unavailable("the database is not responding".into())
}

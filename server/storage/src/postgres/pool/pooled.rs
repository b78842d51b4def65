//! Runs statements on a connection from a pool, and decides what becomes of the connection afterwards.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use sqlx::AssertSqlSafe;
use sqlx::postgres::{PgConnection, PgRow};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, timeout_at};

use super::{Backend, Pool, Statement};
use crate::Error;
use crate::postgres::connection::{commit_error, error, is_contention};
use crate::postgres::failover::{NO_RESPONSE, PRIMARY_CHANGED};

/// Round trips of a statement that is not prepared yet.
const STATEMENT_ROUND_TRIPS: u32 = 2;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Ready,
    /// A statement was sent, and has not been answered.
    Unanswered,
    Broken,
}

/// A connection borrowed from the pool, which gets it back on drop.
pub(crate) struct PooledConnection {
    borrowed: Option<(Backend, OwnedSemaphorePermit)>,
    pool: Arc<Pool>,
    since: Instant,
    pub(super) deadline: Instant,
    state: State,
    in_transaction: bool,
}

impl PooledConnection {
    pub(super) fn new(pool: &Arc<Pool>, backend: Backend, permit: OwnedSemaphorePermit) -> Self {
        pool.open.fetch_add(1, Ordering::Relaxed);
        let now = Instant::now();
        Self {
            borrowed: Some((backend, permit)),
            pool: pool.clone(),
            since: now,
            deadline: now + pool.deadline,
            state: State::Ready,
            in_transaction: false,
        }
    }

    fn backend(&mut self) -> &mut Backend {
        let (backend, _) = self.borrowed.as_mut().expect("only dropping takes it");
        backend
    }

    pub(crate) fn connection(&mut self) -> &mut PgConnection {
        &mut self.backend().connection
    }

    /// Whether another server can become the primary of this connection's database.
    pub(crate) fn may_fail_over(&self) -> bool {
        self.pool.setup.may_fail_over()
    }

    /// Counts a wrong answer as a failure of the pool's database.
    pub(crate) fn record_failure(&self, failure: &Error) {
        self.pool.record_failure(failure);
    }

    /// Runs a statement until the deadline or a failover. With `commits`, a missing response means that the outcome is unknown.
    pub(crate) async fn run_with_deadline<T>(
        &mut self,
        commits: bool,
        run: impl AsyncFnOnce(&mut PgConnection) -> Result<T, sqlx::Error>,
    ) -> Result<T, Error> {
        let began = Instant::now();
        let extension = self.pool.extension(STATEMENT_ROUND_TRIPS);
        let deadline = self.deadline + extension;
        let primary_watch = self.backend().primary_watch.clone();

        self.state = State::Unanswered;
        let answer = tokio::select! {
            biased;
            answer = timeout_at(deadline, run(self.connection())) => answer.map_err(|_| NO_RESPONSE),
            () = primary_watch.superseded() => Err(PRIMARY_CHANGED),
        };

        let failure = match answer {
            Ok(Ok(value)) => {
                self.state = State::Ready;
                self.pool.record_answer(began.elapsed());
                self.deadline += began.elapsed().min(extension);
                return Ok(value);
            }
            Ok(Err(failure)) => {
                let is_contention = is_contention(&failure);
                let failure = if commits {
                    commit_error(failure)
                } else {
                    error(failure)
                };
                self.state = State::Ready;
                // This includes a server that became read-only, because another host may be writable.
                if failure.is_transient() && !is_contention {
                    self.state = State::Broken;
                    self.pool.generation.fetch_add(1, Ordering::Relaxed);
                }
                failure
            }
            Err(reason) if commits => Error::Unknown(reason.into()),
            Err(reason) => Error::Unavailable(reason.into()),
        };
        self.pool.record_failure(&failure);
        self.pool.setup.damage.notice(&failure);
        Err(failure)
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
                if self.state == State::Ready && self.execute(sqlx::query("ROLLBACK")).await.is_ok()
                {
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
        let Some((backend, permit)) = self.borrowed.take() else {
            return;
        };
        match self.state {
            State::Ready if !self.in_transaction => {
                self.pool.take_back(backend, self.since.elapsed())
            }
            State::Unanswered => self.pool.abandon(backend, permit, self.deadline),
            State::Ready | State::Broken => self.pool.discard(backend),
        }
    }
}

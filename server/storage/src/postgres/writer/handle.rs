//! Starts the archive writer's task, which commits all batches of messages on one connection, and sends requests to it.
//!
//! If the connection breaks during a commit, the commit can return `Unknown`. Each commit therefore gets a ticket. The task later
//! records the outcome under that ticket in the `CommitOutcomes`, where `resolve` finds it.
//!
//! The task's connection holds the *writer's lock*, an exclusive advisory lock in PostgreSQL. A new connection that obtains this
//! lock knows that the old one can no longer commit.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::{ConnectProblem, RETRY_DELAY, Request, Task};
use crate::commit_outcomes::CommitOutcomes;
use crate::heads::Heads;
use crate::postgres::connection::Setup;
use crate::postgres::failover::PrimaryWatch;
use crate::postgres::lock;
use crate::postgres::outbox::ClearedCache;
use crate::postgres::writer_lock::LockHolder;
use crate::{AccountId, Commit, CommitError, Error, PoolState, Position, Unknown};

/// The maximum number of queued batches.
const QUEUE_COMMITS_MAX: usize = 1024;
/// The heads that one statement loads ahead of their commits. Other commits wait for that statement.
const PRELOAD_OWNERS: usize = 8;

/// The handle through which the engine sends requests to the writer task. It shares `outcomes`, `connected`, `taken_by`, `problem`
/// and `waiting` with the task.
pub(crate) struct Writer {
    setup: Setup,
    /// `None` after `close`.
    sender: Mutex<Option<mpsc::Sender<Request>>>,
    outcomes: Arc<Mutex<CommitOutcomes>>,
    /// The number of the task's open connections: 0 or 1.
    connected: Arc<AtomicU32>,
    taken_by: LockHolder,
    /// Why the task has no connection, although it has claimed the database.
    problem: ConnectProblem,
    /// The number of requests that the task has not received yet.
    waiting: Arc<AtomicU32>,
    next_ticket: AtomicU64,
    /// How long a commit may take, including its time in the queue and its retries.
    deadline: Duration,
    task: Mutex<Option<JoinHandle<()>>>,
}

impl Writer {
    /// Starts the task; it connects when there is something to write.
    pub(crate) fn start(setup: Setup, deadline: Duration) -> Writer {
        let (sender, receiver) = mpsc::channel(QUEUE_COMMITS_MAX);
        let outcomes = Arc::<Mutex<CommitOutcomes>>::default();
        let (connected, waiting) = (Arc::<AtomicU32>::default(), Arc::<AtomicU32>::default());
        let (taken_by, problem) = (LockHolder::default(), ConnectProblem::default());
        let task = Task {
            // This chooses the writer's lock. A standalone server takes `DATABASE`, which keeps every other server out. Cluster
            // members write concurrently, so each run has a lock of its own.
            lock_key: setup.run().map_or(lock::DATABASE, lock::writer),
            setup: setup.clone(),
            outcomes: outcomes.clone(),
            connected: connected.clone(),
            connection: None,
            primary_watch: PrimaryWatch::default(),
            claimed: false,
            taken_by: taken_by.clone(),
            problem: problem.clone(),
            locking: None,
            backend: 0,
            heads: Heads::default(),
            outbox_cleared: ClearedCache::default(),
            next_message_id: 0,
            message_block_end: 0,
            unresolved: None,
        };
        let task = Mutex::new(Some(tokio::spawn(task.run(receiver, waiting.clone()))));
        let sender = Mutex::new(Some(sender));
        Writer {
            setup,
            sender,
            outcomes,
            connected,
            taken_by,
            problem,
            waiting,
            next_ticket: AtomicU64::new(1),
            deadline,
            task,
        }
    }

    fn send(&self, request: Request) -> Result<(), Error> {
        let sender = self.sender.lock();
        let sender = sender
            .as_ref()
            .ok_or_else(|| Error::Unavailable("database is closed".into()))?;
        let permit = sender
            .try_reserve()
            .map_err(|_| Error::Unavailable("too many commits are queued".into()))?;
        // The request is counted before it is sent, because the task subtracts it on receipt, and the count must not underflow.
        self.waiting.fetch_add(1, Ordering::Relaxed);
        permit.send(request);
        Ok(())
    }

    /// Stores a batch, and returns the positions of its rows.
    pub(crate) async fn commit(&self, batch: Commit) -> Result<Vec<Position>, CommitError> {
        let (answer, answered) = oneshot::channel();
        let ticket = self.next_ticket.fetch_add(1, Ordering::Relaxed);
        let deadline = Instant::now() + self.deadline;
        self.send(Request::Commit {
            batch: Box::new(batch),
            ticket,
            deadline,
            answer,
        })?;
        // No timeout is needed here, because the task always responds within the deadline.
        answered
            .await
            .map_err(|_| Error::Unavailable("database is closed".into()))?
    }

    /// The commit's positions if it was stored, or `None` if not. Returns `Unavailable` while that is still unknown.
    pub(crate) fn resolve(&self, unknown: &Unknown) -> Result<Option<Vec<Position>>, Error> {
        let outcome = self.outcomes.lock().take_outcome(unknown.ticket);
        // A fenced member cannot connect again, so it never learns the outcome. It returns `Fenced` instead of `Unavailable`,
        // which would make the caller keep asking.
        match &outcome {
            Err(Error::Unavailable(_)) => self.setup.check_fence().and(outcome),
            _ => outcome,
        }
    }

    /// Makes the task drop the cached position of an owner's newest row, so that the next commit reads it from the database. That
    /// commit then notices if the owner has been removed, and adds no rows for it.
    pub(crate) async fn forget(&self, owner: AccountId) -> Result<(), Error> {
        let (done, answered) = oneshot::channel();
        self.send(Request::Forget { owner, done })?;
        answered
            .await
            .map_err(|_| Error::Unavailable("database is closed".into()))
    }

    /// Makes the task cache the heads of these owners, in short steps between the commits.
    pub(crate) async fn preload(&self, owners: &[AccountId]) {
        for owners in owners.chunks(PRELOAD_OWNERS) {
            let (done, answered) = oneshot::channel();
            let request = Request::Preload {
                owners: owners.to_vec(),
                deadline: Instant::now() + self.deadline,
                done,
            };
            if self.send(request).is_err() || answered.await.is_err() {
                return;
            }
        }
    }

    /// Claims the database: takes the writer's lock, which the task then keeps even while idle. Drops the cached heads,
    /// except for the `unchanged` owners.
    pub(crate) async fn claim(&self, unchanged: HashSet<AccountId>) -> Result<(), Error> {
        let (answer, answered) = oneshot::channel();
        self.send(Request::Claim { unchanged, answer })?;
        answered
            .await
            .map_err(|_| Error::Unavailable("database is closed".into()))?
    }

    /// Describes the server that has taken the database lock from this one, if any.
    pub(crate) fn taken_by(&self) -> Option<String> {
        self.taken_by.lock().clone()
    }

    /// Describes the writer as a pool with one connection, which counts as in use while requests are queued.
    pub(crate) fn state(&self) -> PoolState {
        let waiting = self.waiting.load(Ordering::Relaxed);
        PoolState {
            name: "writer",
            connections_max: 1,
            connections_open: self.connected.load(Ordering::Relaxed),
            in_use: u32::from(waiting > 0).min(self.connected.load(Ordering::Relaxed)),
            waiting,
            turn_time: Duration::ZERO,
            problem: self.problem.lock().clone(),
        }
    }

    /// Stops the task after the queued batches are written.
    pub(crate) async fn close(&self) {
        drop(self.sender.lock().take());
        let task = self.task.lock().take();
        if let Some(task) = task {
            drop(tokio::time::timeout(self.deadline + RETRY_DELAY, task).await);
        }
    }
}

//! The threads that own the SQLite connections. Writes that are queued together share one transaction and one flush to disk.

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use rusqlite::{Connection, ErrorCode};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout, timeout_at};

use super::archive_commit::{WORDS_STEP_TEXTS, index_words};
use super::damage::DamageRecord;
use super::error;
use crate::heads::Heads;
use crate::turn_time::TurnTime;
use crate::{Error, PoolState};

/// The capacity of the writer's queue, and of each reader pool's.
const QUEUE_CALLS_MAX: usize = 4096;
/// The maximum number of writes that share a transaction.
const GROUP_WRITES_MAX: usize = 64;

/// A write that begins late has at least this long. With the highest deadline, its caller still gets an answer within 5 s.
const WRITE_TIME_MIN: Duration = Duration::from_millis(400);

/// The process's exit code after an I/O error in a commit (`EX_IOERR` of sysexits).
const EXIT_DISK_FAILED: i32 = 74;

/// Pending texts are indexed after this long without a write.
const INDEX_AFTER_IDLE: Duration = Duration::from_millis(100);

/// How long writes wait for readers to leave the write-ahead log, so that it can be truncated.
const TRUNCATE_TIMEOUT: Duration = Duration::from_millis(100);

/// The state that the writer thread keeps between transactions.
#[derive(Default)]
pub(crate) struct WriterState {
    /// A cache of the position and time of each archive's newest row. Like `next_message`, it advances before the commit, so both
    /// are reset after a rollback.
    pub heads: Heads,
    /// The next message's id, or 0 if it has not been read from the database yet.
    pub next_message: i64,
    /// An estimate of the message texts not yet in the full-text index. Indexing starts when it reaches `WORDS_STEP_TEXTS`.
    pub unindexed: u32,
    /// Whether the write-ahead log is truncated after the current transaction.
    should_truncate_log: bool,
}

/// The progress of a read or a write, which determines the error if its caller times out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    Queued,
    Cancelled,
    Running { since: Instant },
}

impl Stage {
    /// Returns false if the caller has cancelled the work.
    fn begin(&mut self) -> bool {
        if *self == Stage::Queued {
            *self = Stage::Running {
                since: Instant::now(),
            };
        }
        *self != Stage::Cancelled
    }
}

/// The stage of a read or a write, shared between its thread and the caller.
pub(crate) type StageCell = Arc<Mutex<Stage>>;

/// Waits for an answer until `deadline`, or else cancels the work. Work that has begun by then gets `work_time` from its start:
/// behind a long queue, all work begins just before its deadline, and would be done for nobody.
async fn wait_for_answer(
    mut answered: oneshot::Receiver<Result<Erased, Error>>,
    stage: &StageCell,
    deadline: Duration,
    work_time: Duration,
) -> Option<Result<Erased, Error>> {
    let answer = match timeout(deadline, &mut answered).await {
        Ok(answer) => answer,
        Err(_) => timeout_at(cancel(stage)? + work_time, answered)
            .await
            .ok()?,
    };
    Some(answer.unwrap_or_else(|_| Err(Error::Unavailable("database is closed".into()))))
}

/// Cancels work that is still queued. Otherwise returns when it began.
fn cancel(stage: &StageCell) -> Option<Instant> {
    let mut stage = stage.lock();
    if let Stage::Running { since } = *stage {
        return Some(since);
    }
    *stage = Stage::Cancelled;
    None
}

/// The future result of a read or a write.
pub(crate) type Outcome<'a, T> = BoxFuture<'a, Result<T, Error>>;

/// A result without its type, so that the queues and timeouts are compiled once and not for each statement.
type Erased = Box<dyn Any + Send>;
type ReadWork = Box<dyn FnOnce(&Connection) -> Result<Erased, Error> + Send>;
type WriteWork = Box<dyn FnOnce(&Connection, &mut WriterState) -> Result<Erased, Error> + Send>;

fn erase<T: Send + 'static>(value: T) -> Erased {
    Box::new(value)
}

fn downcast<T: Send + 'static>(outcome: Outcome<'_, Erased>) -> Outcome<'_, T> {
    Box::pin(async move {
        let value = outcome.await?.downcast::<T>();
        Ok(*value.expect("the work returns this type"))
    })
}

trait Write: Send {
    /// Returns false if the caller has cancelled the write.
    fn begin(&mut self) -> bool;
    /// Runs the write. Returns false if it must be rolled back.
    fn run(&mut self, connection: &Connection, state: &mut WriterState) -> bool;
    /// Reports the result to the caller, given the outcome of the shared transaction.
    fn finish(self: Box<Self>, committed: Result<(), Error>);
}

struct WriteJob<T, F, D> {
    stage: StageCell,
    work: Option<F>,
    result: Option<Result<T, Error>>,
    done: Option<D>,
}

impl<T, F, D> Write for WriteJob<T, F, D>
where
    T: Send,
    F: FnOnce(&Connection, &mut WriterState) -> Result<T, Error> + Send,
    D: FnOnce(Result<T, Error>) + Send,
{
    fn begin(&mut self) -> bool {
        self.stage.lock().begin()
    }

    fn run(&mut self, connection: &Connection, state: &mut WriterState) -> bool {
        let Some(work) = self.work.take() else {
            return false;
        };
        // A panic must fail only this write, and not stop the writer thread.
        let result =
            std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| work(connection, state)))
                .unwrap_or_else(|_| Err(Error::Other("a write panicked".into())));
        let succeeded = result.is_ok();
        self.result = Some(result);
        succeeded
    }

    fn finish(mut self: Box<Self>, committed: Result<(), Error>) {
        let not_run = || Error::Unavailable("the transaction ended before this write".into());
        let result = match (self.result.take(), committed) {
            (Some(Err(own_error)), _) => Err(own_error),
            (_, Err(failure)) => Err(failure),
            (Some(Ok(value)), Ok(())) => Ok(value),
            (None, Ok(())) => Err(not_run()),
        };
        if let Some(done) = self.done.take() {
            done(result);
        }
    }
}

struct Threads<J> {
    sender: Mutex<Option<SyncSender<J>>>,
    threads: Mutex<Vec<JoinHandle<()>>>,
    deadline: Duration,
    /// The number of queued jobs that no thread has taken yet.
    waiting: Arc<AtomicU32>,
    damage: Arc<DamageRecord>,
}

impl<J> Threads<J> {
    fn send(&self, job: J) -> Result<(), Error> {
        let sender = self
            .sender
            .lock()
            .clone()
            .ok_or_else(|| Error::Unavailable("database is closed".into()))?;
        self.waiting.fetch_add(1, Ordering::Relaxed);
        sender.try_send(job).map_err(|e| {
            self.waiting.fetch_sub(1, Ordering::Relaxed);
            Error::Unavailable(match e {
                TrySendError::Full(_) => "too many database requests are queued".into(),
                TrySendError::Disconnected(_) => "database is closed".into(),
            })
        })
    }

    async fn close(&self) {
        drop(self.sender.lock().take());
        let threads = std::mem::take(&mut *self.threads.lock());
        // Joining blocks until the queued jobs are done, so it runs on the blocking pool.
        let joined =
            tokio::task::spawn_blocking(move || threads.into_iter().for_each(|t| drop(t.join())))
                .await;
        drop(joined);
    }
}

fn spawn(name: &str, body: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>, Error> {
    std::thread::Builder::new()
        .name(name.into())
        .spawn(body)
        .map_err(|e| Error::Other(e.to_string()))
}

pub(crate) struct Writer(Threads<Box<dyn Write>>);

impl Writer {
    pub(crate) fn start(
        connection: Connection,
        deadline: Duration,
        damage: Arc<DamageRecord>,
    ) -> Result<Writer, Error> {
        let (sender, receiver) = sync_channel(QUEUE_CALLS_MAX);
        let waiting = Arc::new(AtomicU32::new(0));
        let (counter, record) = (waiting.clone(), damage.clone());
        let thread = spawn("sqlite-writer", move || {
            write_loop(&connection, &receiver, &counter, &record, deadline)
        })?;
        Ok(Writer(Threads {
            sender: Mutex::new(Some(sender)),
            threads: Mutex::new(vec![thread]),
            deadline,
            waiting,
            damage,
        }))
    }

    /// Queues a write. The writer thread calls `done` with its result, after the commit if it has succeeded.
    pub(crate) fn submit<T, F, D>(&self, stage: StageCell, work: F, done: D) -> Result<(), Error>
    where
        T: Send + 'static,
        F: FnOnce(&Connection, &mut WriterState) -> Result<T, Error> + Send + 'static,
        D: FnOnce(Result<T, Error>) + Send + 'static,
    {
        let damage = self.0.damage.clone();
        let done = move |result: Result<T, Error>| {
            done(result.inspect_err(|failure| damage.notice(failure)));
        };
        self.0.send(Box::new(WriteJob {
            stage,
            work: Some(work),
            result: None,
            done: Some(done),
        }))
    }

    /// Runs a write. At the deadline, a queued write is cancelled, and one that has started returns `Unknown`.
    pub(crate) fn run<T, F>(&self, work: F) -> Outcome<'_, T>
    where
        T: Send + 'static,
        F: FnOnce(&Connection, &mut WriterState) -> Result<T, Error> + Send + 'static,
    {
        let work = move |connection: &Connection, state: &mut WriterState| {
            work(connection, state).map(erase)
        };
        downcast(Box::pin(self.run_erased(Box::new(work))))
    }

    async fn run_erased(&self, work: WriteWork) -> Result<Erased, Error> {
        let stage: StageCell = Arc::new(Mutex::new(Stage::Queued));
        let (answer, answered) = oneshot::channel();
        self.submit(stage.clone(), work, move |result| drop(answer.send(result)))?;
        let deadline = self.0.deadline;
        let answer = wait_for_answer(answered, &stage, deadline, WRITE_TIME_MIN.min(deadline));
        answer.await.unwrap_or_else(|| Err(cancel_write(&stage)))
    }

    /// Empties the write-ahead log, whose old pages still have deleted rows. A long reader, such as a backup, prevents that.
    pub(crate) fn truncate_log(&self) -> Outcome<'_, ()> {
        self.run(|_, state| {
            state.should_truncate_log = true;
            Ok(())
        })
    }

    pub(crate) fn waiting(&self) -> u32 {
        self.0.waiting.load(Ordering::Relaxed)
    }

    pub(crate) async fn close(&self) {
        self.0.close().await;
    }
}

/// Cancels a write unless it has begun, and returns the error for its caller.
pub(crate) fn cancel_write(stage: &StageCell) -> Error {
    match cancel(stage) {
        Some(_) => Error::Unknown("the disk is not responding".into()),
        None => Error::Unavailable("the database is busy".into()),
    }
}

fn write_loop(
    connection: &Connection,
    receiver: &Receiver<Box<dyn Write>>,
    waiting: &AtomicU32,
    damage: &DamageRecord,
    busy_timeout: Duration,
) {
    let mut state = WriterState {
        // An earlier process may have left texts unindexed.
        unindexed: WORDS_STEP_TEXTS,
        ..WriterState::default()
    };
    while let Some(first) = next_write(connection, &mut state, receiver, damage) {
        let mut group = vec![first];
        while group.len() < GROUP_WRITES_MAX
            && let Ok(next) = receiver.try_recv()
        {
            group.push(next);
        }
        waiting.fetch_sub(group.len() as u32, Ordering::Relaxed);
        group.retain_mut(|job| job.begin());
        let outcome = run_group(connection, &mut state, &mut group);
        if outcome.is_err() {
            state.heads.clear();
            state.next_message = 0;
            if !connection.is_autocommit() {
                drop(connection.execute_batch("ROLLBACK"));
            }
        }
        if std::mem::take(&mut state.should_truncate_log) {
            drop(connection.busy_timeout(TRUNCATE_TIMEOUT));
            if let Err(failure) = connection.execute_batch("PRAGMA wal_checkpoint(TRUNCATE)") {
                tracing::warn!(%failure, "cannot truncate the write-ahead log");
            }
            drop(connection.busy_timeout(busy_timeout));
        }
        for job in group {
            job.finish(outcome.clone());
        }
    }
    // Update the planner's statistics, but drop those of small tables. The next process uses them until it exits, and would keep
    // scanning a table that is small now, however much it grows.
    drop(connection.execute_batch(
        "PRAGMA optimize; DELETE FROM sqlite_stat1 WHERE tbl IN
         (SELECT tbl FROM sqlite_stat1 GROUP BY tbl HAVING max(CAST(stat AS INTEGER)) < 1000)",
    ));
    // Empty the write-ahead log, so that a manual copy of the database file is complete.
    drop(connection.execute_batch("PRAGMA wal_checkpoint(TRUNCATE)"));
}

/// Waits for the next write. Before that, it updates the full-text index if enough texts are pending, or if the writer is idle.
fn next_write(
    connection: &Connection,
    state: &mut WriterState,
    receiver: &Receiver<Box<dyn Write>>,
    damage: &DamageRecord,
) -> Option<Box<dyn Write>> {
    let mut should_index = state.unindexed >= WORDS_STEP_TEXTS;
    loop {
        if should_index {
            let indexed = index_words(connection);
            if let Err(failure) = &indexed {
                damage.notice(failure);
                tracing::warn!(%failure, "cannot update the full-text index; searches are slower until it has caught up");
            }
            // If more texts may be waiting, another step is due. After a failure, indexing is retried when more texts arrive.
            state.unindexed = u32::from(indexed.unwrap_or(false)) * WORDS_STEP_TEXTS;
        }
        if state.unindexed == 0 {
            return receiver.recv().ok();
        }
        match receiver.recv_timeout(INDEX_AFTER_IDLE) {
            Err(RecvTimeoutError::Timeout) => should_index = true,
            next => return next.ok(),
        }
    }
}

/// Runs a group of writes in one transaction. Each has a savepoint, so that a failed write does not undo the others.
fn run_group(
    connection: &Connection,
    state: &mut WriterState,
    group: &mut [Box<dyn Write>],
) -> Result<(), Error> {
    let run = |sql: &str| {
        connection
            .prepare_cached(sql)
            .and_then(|mut s| s.execute([]))
            .map(drop)
            .map_err(error)
    };
    let is_single_write = group.len() == 1;
    if group.is_empty() {
        return Ok(());
    }
    run("BEGIN IMMEDIATE")?;
    for job in group {
        if !is_single_write {
            run("SAVEPOINT one")?;
        }
        if job.run(connection, state) {
            if !is_single_write {
                run("RELEASE one")?;
            }
            continue;
        }
        state.heads.clear();
        state.next_message = 0;
        if is_single_write {
            return run("ROLLBACK");
        }
        // After a full disk, SQLite has already rolled back the transaction. This then fails, and so do the other writes.
        run("ROLLBACK TO one")?;
        run("RELEASE one")?;
    }
    commit(connection)
}

fn commit(connection: &Connection) -> Result<(), Error> {
    let committed = connection
        .prepare_cached("COMMIT")
        .and_then(|mut statement| statement.execute([]));
    match committed {
        Ok(_) => Ok(()),
        Err(failure) if failure.sqlite_error_code() == Some(ErrorCode::SystemIoFailure) => {
            exit_after_disk_failure(&failure)
        }
        Err(failure) => Err(error(failure)),
    }
}

/// Exits after an I/O error in a commit. The transaction may be complete in the WAL, so it must not be reported as failed. A
/// second flush would not rewrite lost data; only a restart reads what is really on disk.
fn exit_after_disk_failure(failure: &rusqlite::Error) -> ! {
    tracing::error!(
        %failure,
        "the disk failed while messages were being stored; exiting because it is unknown which of them were \
         written. Check the disk, then restart the server"
    );
    std::process::exit(EXIT_DISK_FAILED)
}

type ReadJob = Box<dyn FnOnce(&mut Connection) + Send>;

pub(crate) struct Readers {
    threads: Threads<ReadJob>,
    pub count: u32,
    busy: Arc<AtomicU32>,
    turn_time: Arc<TurnTime>,
}

impl Readers {
    pub(crate) fn start(
        connections: Vec<Connection>,
        deadline: Duration,
        damage: Arc<DamageRecord>,
    ) -> Result<Readers, Error> {
        let (sender, receiver) = sync_channel::<ReadJob>(QUEUE_CALLS_MAX);
        let receiver = Arc::new(Mutex::new(receiver));
        let waiting = Arc::new(AtomicU32::new(0));
        let busy = Arc::new(AtomicU32::new(0));
        let count = connections.len() as u32;
        let mut threads = Vec::new();
        for mut connection in connections {
            let (receiver, waiting, busy) = (receiver.clone(), waiting.clone(), busy.clone());
            threads.push(spawn("sqlite-reader", move || {
                loop {
                    let job = receiver.lock().recv();
                    let Ok(job) = job else { return };
                    waiting.fetch_sub(1, Ordering::Relaxed);
                    busy.fetch_add(1, Ordering::Relaxed);
                    let ran = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
                        job(&mut connection)
                    }));
                    if ran.is_err() && !connection.is_autocommit() {
                        drop(connection.execute_batch("ROLLBACK"));
                    }
                    busy.fetch_sub(1, Ordering::Relaxed);
                }
            })?);
        }
        let threads = Threads {
            sender: Mutex::new(Some(sender)),
            threads: Mutex::new(threads),
            deadline,
            waiting,
            damage,
        };
        Ok(Readers {
            threads,
            count,
            busy,
            turn_time: Arc::default(),
        })
    }

    /// Runs `work` on a snapshot. The deadline limits the wait for a connection, and then again the work.
    pub(crate) fn run<T, F>(&self, work: F) -> Outcome<'_, T>
    where
        T: Send + 'static,
        F: FnOnce(&Connection) -> Result<T, Error> + Send + 'static,
    {
        let work = move |connection: &Connection| work(connection).map(erase);
        downcast(Box::pin(self.run_erased(Box::new(work))))
    }

    async fn run_erased(&self, work: ReadWork) -> Result<Erased, Error> {
        let (answer, answered) = oneshot::channel();
        let deadline = self.threads.deadline;
        let turn_time = self.turn_time.clone();
        let damage = self.threads.damage.clone();
        let stage: StageCell = Arc::new(Mutex::new(Stage::Queued));
        let shared_stage = stage.clone();
        self.threads.send(Box::new(move |connection| {
            if !answer.is_closed() && shared_stage.lock().begin() {
                let began = std::time::Instant::now();
                let result = interruptible(connection, deadline, work);
                turn_time.record(began.elapsed());
                drop(answer.send(result.inspect_err(|failure| damage.notice(failure))));
            }
        }))?;
        let answer = wait_for_answer(answered, &stage, deadline, deadline).await;
        answer.unwrap_or_else(|| Err(Error::Unavailable("the database is busy".into())))
    }

    pub(crate) fn state(&self, name: &'static str) -> PoolState {
        PoolState {
            name,
            connections_max: self.count,
            connections_open: self.count,
            in_use: self.busy.load(Ordering::Relaxed),
            waiting: self.threads.waiting.load(Ordering::Relaxed),
            turn_time: self.turn_time.mean(),
            problem: None,
        }
    }

    pub(crate) async fn close(&self) {
        self.threads.close().await;
    }
}

/// Instructions of SQLite's virtual machine between two checks of the deadline.
const STEPS_PER_CHECK: std::ffi::c_int = 100_000;

fn interruptible(
    connection: &mut Connection,
    deadline: Duration,
    work: ReadWork,
) -> Result<Erased, Error> {
    let end = std::time::Instant::now() + deadline;
    connection
        .progress_handler(
            STEPS_PER_CHECK,
            Some(move || std::time::Instant::now() > end),
        )
        .map_err(error)?;
    connection.execute_batch("BEGIN").map_err(error)?;
    let result = work(connection);
    // End the read transaction, unless an interruption has already ended it.
    if !connection.is_autocommit() {
        connection.execute_batch("COMMIT").map_err(error)?;
    }
    result
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const DEADLINE: Duration = Duration::from_secs(4);

    #[tokio::test(start_paused = true)]
    async fn work_that_begins_late_has_its_own_time() {
        for (queued, working, is_answered) in [(3, 3, true), (3, 5, false), (5, 0, false)] {
            let stage: StageCell = Arc::new(Mutex::new(Stage::Queued));
            let (answer, answered) = oneshot::channel();
            let thread = async {
                sleep(Duration::from_secs(queued)).await;
                assert_eq!(stage.lock().begin(), queued < DEADLINE.as_secs());
                sleep(Duration::from_secs(working)).await;
                drop(answer.send(Ok(erase(()))));
            };

            let (found, ()) = tokio::join!(
                wait_for_answer(answered, &stage, DEADLINE, DEADLINE),
                thread
            );
            assert_eq!(found.is_some(), is_answered);
        }
    }
}

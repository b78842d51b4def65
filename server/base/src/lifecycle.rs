//! The life of the process: signals, graceful and immediate shutdown, readiness, systemd notifications, the lock on the data
//! directory, the open file limit, and the runtime's threads. A graceful shutdown is called a drain.

mod systemd;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
pub use systemd::{sleep_with_extended_timeout, with_extended_timeout};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::tasks;

/// Whether this process executes itself again after the drain.
static RESTARTS: AtomicBool = AtomicBool::new(false);

/// Whether the drain was begun by [`Lifecycle::restart`], and no stop signal has come since.
pub fn restarts() -> bool {
    RESTARTS.load(Ordering::SeqCst)
}

/// How long a drain waits for a peer that sends nothing.
pub const STOP_SILENCE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a drain waits for a connection that only has to be closed.
pub const STOP_CLOSE_TIMEOUT: Duration = Duration::from_millis(250);

/// Runs the last writes of a connection. Once `stop` is cancelled, they have [`STOP_CLOSE_TIMEOUT`] left.
pub async fn close_promptly(stop: &CancellationToken, closing: BoxFuture<'_, ()>) {
    let expired = async {
        stop.cancelled().await;
        tokio::time::sleep(STOP_CLOSE_TIMEOUT).await;
    };
    tokio::select! {
        biased;
        () = closing => {}
        () = expired => {}
    }
}

/// Whether the server accepts clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Readiness {
    /// The server is still starting.
    Starting,
    /// All listeners accept connections.
    Ready,
    /// Accepting connections, but a dependency such as the database is missing. The text names it.
    Degraded(String),
    /// The listeners are closed until the serving members can be reached. The text gives the reason.
    Closed(String),
    /// The server is shutting down: it accepts no new streams, and closes the existing ones.
    Draining,
}

impl Readiness {
    /// The word shown to probes and administrators.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Starting => "starting",
            Self::Ready => "ready",
            Self::Degraded(_) | Self::Closed(_) => "degraded",
            Self::Draining => "draining",
        }
    }

    /// Why the server is degraded, if it is.
    pub fn reason(&self) -> Option<&str> {
        match self {
            Self::Degraded(reason) | Self::Closed(reason) => Some(reason),
            _ => None,
        }
    }

    /// Whether new clients are accepted.
    pub fn is_open(&self) -> bool {
        matches!(self, Self::Ready | Self::Degraded(_))
    }
}

/// The shared handle with which tasks learn of a shutdown, and the shutdown waits for them. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Lifecycle {
    soft: CancellationToken,
    hard: CancellationToken,
    stop_began: Arc<OnceLock<Instant>>,
    tasks: TaskTracker,
    readiness: Arc<watch::Sender<Readiness>>,
    /// While this is set, `set_readiness` turns `Ready` into `Degraded`.
    degraded_reason: Arc<Mutex<Option<String>>>,
    phase: Arc<Mutex<String>>,
    is_leaving: Arc<AtomicBool>,
}

impl Default for Lifecycle {
    fn default() -> Self {
        Self::new()
    }
}

impl Lifecycle {
    /// Creates the handle in the `Starting` state.
    pub fn new() -> Self {
        Self {
            soft: CancellationToken::new(),
            hard: CancellationToken::new(),
            stop_began: Arc::default(),
            tasks: TaskTracker::new(),
            readiness: Arc::new(watch::Sender::new(Readiness::Starting)),
            degraded_reason: Arc::default(),
            phase: Arc::default(),
            is_leaving: Arc::default(),
        }
    }

    /// Records the current startup step for `eider status` and systemd. For example: "waiting for the database".
    pub fn begin(&self, phase: String) {
        systemd::notify(&format!("STATUS={phase}"));
        *self.phase.lock() = phase;
    }

    /// The current startup step.
    pub fn phase(&self) -> String {
        self.phase.lock().clone()
    }

    /// Cancelled when the drain begins: accept nothing new, and finish existing work.
    pub fn soft_stop(&self) -> &CancellationToken {
        &self.soft
    }

    /// Cancelled when the drain has ended or timed out. Tasks must then stop immediately.
    pub fn hard_stop(&self) -> &CancellationToken {
        &self.hard
    }

    /// The tasks that a drain waits for. Spawn streams, sessions and writers on it.
    pub fn tasks(&self) -> &TaskTracker {
        &self.tasks
    }

    /// Makes `/readyz` fail for good, while the server goes on serving the clients that a load balancer still sends.
    pub fn announce_leaving(&self) {
        self.is_leaving.store(true, Ordering::SeqCst);
    }

    /// Whether [`Lifecycle::announce_leaving`] was called.
    pub fn is_leaving(&self) -> bool {
        self.is_leaving.load(Ordering::SeqCst)
    }

    /// Begins the drain.
    pub fn stop(&self) {
        self.stop_began.get_or_init(Instant::now);
        self.set_readiness(Readiness::Draining);
        self.soft.cancel();
    }

    /// Waits until the drain begins, and returns that moment. All time limits of a stop count from it.
    pub async fn until_stopping(&self) -> Instant {
        self.soft.cancelled().await;
        *self.stop_began.get_or_init(Instant::now)
    }

    /// Begins the drain, after which the server starts again. Does nothing if it is already stopping.
    pub fn restart(&self) {
        if !self.soft.is_cancelled() {
            RESTARTS.store(true, Ordering::SeqCst);
            self.stop();
        }
    }

    /// Stops immediately, without waiting for unfinished work.
    pub fn stop_now(&self) {
        self.stop();
        self.hard.cancel();
    }

    /// Sets or clears a reason for which an otherwise ready server is degraded.
    pub fn set_degraded_reason(&self, degraded_reason: Option<String>) {
        let before = std::mem::replace(&mut *self.degraded_reason.lock(), degraded_reason);
        let now = self.readiness.borrow().clone();
        // `set_readiness` applies the new reason. A server that is degraded for another reason, or not open, keeps its state.
        if now == Readiness::Ready || before.is_some_and(|why| now == Readiness::Degraded(why)) {
            self.set_readiness(Readiness::Ready);
        }
    }

    /// Sets the readiness. `Draining` is final.
    pub fn set_readiness(&self, readiness: Readiness) {
        let degraded_reason = self.degraded_reason.lock().clone();
        let readiness = match (readiness, degraded_reason) {
            (Readiness::Ready, Some(why)) => Readiness::Degraded(why),
            (readiness, _) => readiness,
        };
        self.readiness.send_if_modified(|now| {
            let changes = *now != Readiness::Draining && *now != readiness;
            if changes {
                *now = readiness;
            }
            changes
        });
    }

    /// How ready the server is.
    pub fn readiness(&self) -> watch::Receiver<Readiness> {
        self.readiness.subscribe()
    }

    /// Waits for all tracked tasks, until `grace` has passed or a hard stop is requested, and then triggers the hard stop.
    /// Returns whether all tasks finished in time.
    pub async fn drained(&self, grace: Duration) -> bool {
        self.tasks.close();
        let all = tokio::select! {
            () = self.tasks.wait() => true,
            () = tokio::time::sleep(grace) => false,
            () = self.hard.cancelled() => false,
        };
        self.hard.cancel();
        all
    }
}

/// Handles signals while the runtime lives. SIGHUP calls `reload`. The first SIGTERM or SIGINT starts the drain, or lets a drain
/// continue that a command has started. The second exits the process. Call this before anything that may wait: without handlers,
/// SIGHUP kills the process, and PID 1 of a container ignores SIGTERM.
///
/// # Errors
/// If the system refuses a handler.
pub fn watch_signals(
    lifecycle: &Lifecycle,
    reload: impl Fn() + Send + 'static,
) -> std::io::Result<()> {
    let mut hangup = signal(SignalKind::hangup())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let lifecycle = lifecycle.clone();
    tasks::spawn(async move {
        let mut was_signalled = false;
        loop {
            tokio::select! {
                Some(()) = hangup.recv() => {
                    reload_with_systemd(&lifecycle, &reload);
                    continue;
                }
                Some(()) = terminate.recv() => {}
                Some(()) = interrupt.recv() => {}
            }
            if std::mem::replace(&mut was_signalled, true) {
                tracing::warn!("second signal: exiting immediately");
                std::process::exit(EXIT_UNFINISHED);
            }
            if RESTARTS.swap(false, Ordering::SeqCst) {
                tracing::info!("received a stop signal: the server will not restart");
            }
            tracing::info!(
                "draining: no new connections are accepted; send the signal again to stop immediately"
            );
            systemd::notify("STOPPING=1");
            lifecycle.stop();
        }
    });
    Ok(())
}

/// Reloads, and notifies systemd before and after. It does not notify while starting or stopping, because READY=1 would be wrong
/// then.
fn reload_with_systemd(lifecycle: &Lifecycle, reload: impl Fn()) {
    let now = lifecycle.readiness.borrow().clone();
    if matches!(now, Readiness::Starting | Readiness::Draining) {
        return reload();
    }
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    let micros = now.tv_sec * 1_000_000 + now.tv_nsec / 1_000;
    systemd::notify(&format!("RELOADING=1\nMONOTONIC_USEC={micros}"));
    reload();
    systemd::notify("READY=1");
}

/// Makes a command exit on SIGTERM and SIGINT if it is PID 1 of a container, which has no default signal actions.
///
/// # Errors
/// If the system refuses a handler.
pub fn end_on_signals() -> std::io::Result<()> {
    if std::process::id() != 1 {
        return Ok(());
    }
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    tasks::spawn(async move {
        let ended_by = tokio::select! {
            _ = terminate.recv() => SignalKind::terminate(),
            _ = interrupt.recv() => SignalKind::interrupt(),
        };
        // The exit code that shells report for a process killed by a signal.
        std::process::exit(128 + ended_by.as_raw_value());
    });
    Ok(())
}

/// The delay before a server that seems stuck is checked again.
const RECHECK_DELAY: Duration = Duration::from_secs(1);

/// The exit code after a second stop signal.
const EXIT_UNFINISHED: i32 = 1;

/// Reports readiness to systemd. Until the hard stop, notifies its watchdog whenever `is_healthy` returns true, which must mean
/// that the archive writer is not stuck.
pub fn notify_systemd_ready(
    lifecycle: &Lifecycle,
    status: &str,
    is_healthy: impl Fn() -> bool + Send + Sync + 'static,
) {
    if *lifecycle.readiness.borrow() == Readiness::Draining {
        return;
    }
    systemd::notify(&format!("READY=1\nSTATUS={status}"));
    let Some(interval) = systemd::watchdog() else {
        return;
    };
    let hard = lifecycle.hard.clone();
    tasks::spawn(async move {
        let mut ticks = tokio::time::interval(interval / 4);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => if is_healthy_soon(&is_healthy, RECHECK_DELAY).await {
                    systemd::notify("WATCHDOG=1");
                } else {
                    tracing::error!("the archive writer is stuck: not notifying the systemd watchdog");
                },
                () = hard.cancelled() => return,
            }
        }
    });
}

/// Keeps notifying systemd's watchdog during work that follows the hard stop and has its own time limit.
pub async fn with_watchdog<T>(work: impl Future<Output = T>) -> T {
    let Some(interval) = systemd::watchdog() else {
        return work.await;
    };
    let mut work = std::pin::pin!(work);
    loop {
        systemd::notify("WATCHDOG=1");
        if let Ok(done) = tokio::time::timeout(interval / 4, &mut work).await {
            return done;
        }
    }
}

/// Checks `is_healthy`, and once more after `delay`, because a process that was suspended looks stuck at first.
async fn is_healthy_soon(is_healthy: &impl Fn() -> bool, delay: Duration) -> bool {
    if is_healthy() {
        return true;
    }
    tokio::time::sleep(delay).await;
    is_healthy()
}

/// Sets the umask so that only this user can read new files: databases, backups and keys contain secrets.
pub fn keep_files_private() {
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o077));
}

/// An exclusive lock on the data directory, held until this is dropped.
#[derive(Debug)]
pub struct DataDirectory {
    _lock: std::fs::File,
}

impl DataDirectory {
    /// Creates the data directory with mode 0700, and locks it.
    ///
    /// # Errors
    /// `WouldBlock` if another process has the lock, or the error from creating or writing the directory.
    pub fn take(path: &std::path::Path) -> std::io::Result<DataDirectory> {
        prepare_data_directory(path)?;
        // The file is never deleted, because a lock on a deleted file would not exclude other processes.
        let lock = std::fs::File::create(path.join("lock"))?;
        lock.try_lock()?;
        Ok(DataDirectory { _lock: lock })
    }

    /// Blocks the thread until no process has the lock.
    ///
    /// # Errors
    /// If the lock's file cannot be opened.
    pub fn until_released(path: &std::path::Path) -> std::io::Result<()> {
        std::fs::File::open(path.join("lock"))?.lock_shared()
    }
}

fn prepare_data_directory(path: &std::path::Path) -> std::io::Result<()> {
    use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
    if !path.is_dir() {
        return std::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(path);
    }
    let mode = path.metadata()?.permissions().mode();
    if mode & 0o077 == 0 {
        return Ok(());
    }
    match std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode & 0o700)) {
        // A container's volume can belong to another user. The files in it are private anyway.
        Err(e) if e.kind() == std::io::ErrorKind::PermissionDenied => {
            tracing::warn!(
                "the data directory {} belongs to another user, so it cannot be closed to others",
                path.display()
            );
            Ok(())
        }
        narrowed => narrowed,
    }
}

/// Turns off transparent huge pages for this process. A kernel that forces them on would round each stack and each of the
/// allocator's arenas up to 2 MiB, and keep freed memory resident.
pub fn disable_huge_pages() {
    // If a sandbox refuses, the server only takes more memory.
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}

/// Raises the limit on open files to the hard limit. Returns the resulting limit, or `None` if it is unlimited.
pub fn raise_file_limit() -> Option<u64> {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let now = getrlimit(Resource::Nofile);
    let wanted = Rlimit {
        current: now.maximum,
        maximum: now.maximum,
    };
    match setrlimit(Resource::Nofile, wanted) {
        Ok(()) => now.maximum,
        Err(_) => now.current,
    }
}

/// Builds the server's Tokio runtime with `worker_threads` threads, or one per core if that is 0.
///
/// # Errors
/// If the system refuses threads.
pub fn runtime(worker_threads: u32) -> std::io::Result<tokio::runtime::Runtime> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let threads = match worker_threads {
        0 => cores,
        n => n as usize,
    };
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(threads)
        .thread_name("eider")
        .enable_all()
        .build()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn drain_waits_for_tasks_and_then_stops_hard() {
        let lifecycle = Lifecycle::new();
        let soft = lifecycle.soft_stop().clone();
        lifecycle
            .tasks()
            .spawn(async move { soft.cancelled().await });
        lifecycle.set_readiness(Readiness::Ready);
        lifecycle.stop();
        assert!(lifecycle.drained(Duration::from_secs(10)).await);
        assert!(lifecycle.hard_stop().is_cancelled());
        lifecycle.set_readiness(Readiness::Ready);
        assert_eq!(*lifecycle.readiness().borrow(), Readiness::Draining);
    }

    #[tokio::test]
    async fn a_task_that_does_not_end_is_not_waited_for_longer_than_the_grace() {
        let lifecycle = Lifecycle::new();
        let hard = lifecycle.hard_stop().clone();
        lifecycle
            .tasks()
            .spawn(async move { hard.cancelled().await });
        lifecycle.stop();
        assert!(!lifecycle.drained(Duration::from_millis(10)).await);
        lifecycle.tasks().wait().await;
    }

    #[tokio::test]
    async fn only_a_stop_gives_up_on_a_closing_connection() {
        let stop = CancellationToken::new();
        let closing = async {
            tokio::time::sleep(STOP_CLOSE_TIMEOUT * 2).await;
            stop.cancel();
            std::future::pending::<()>().await;
        };
        close_promptly(&stop, Box::pin(closing)).await;
        assert!(stop.is_cancelled());
    }

    #[tokio::test]
    async fn a_failed_health_check_is_repeated_once() {
        let checks = std::cell::Cell::new(0);
        let check = |healthy_from: u32| {
            checks.set(checks.get() + 1);
            checks.get() >= healthy_from
        };
        assert!(is_healthy_soon(&|| check(2), Duration::ZERO).await);
        assert_eq!(checks.take(), 2);
        assert!(!is_healthy_soon(&|| check(3), Duration::ZERO).await);
    }

    #[test]
    fn file_limit_is_the_hard_one() {
        let limit = raise_file_limit();
        assert_eq!(
            rustix::process::getrlimit(rustix::process::Resource::Nofile).current,
            limit
        );
    }
}

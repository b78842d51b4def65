//! Helpers for async tasks: background work that ends with its session, work that must survive cancellation, and polling.

use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::task::{AbortHandle, JoinHandle};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// How often [`until`] checks its condition.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Like `tokio::spawn`, but boxes the future, so that Tokio's task code is compiled once per result type and not per future.
pub fn spawn<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    let work: BoxFuture<'static, T> = Box::pin(work);
    tokio::spawn(work)
}

/// Runs at most one background task at a time for a session, and cancels it when the session ends.
#[derive(Debug, Default)]
pub struct BackgroundTask(Mutex<Option<AbortHandle>>);

impl BackgroundTask {
    /// Starts `work`, and aborts the previous task. `ended` is cancelled when the session ends.
    pub fn start(
        &self,
        ended: &CancellationToken,
        work: impl Future<Output = ()> + Send + 'static,
    ) {
        let ended = ended.clone();
        // Boxed, because the block below would hold it twice.
        let work = Box::pin(work);
        let task = spawn(async move {
            tokio::select! {
                () = ended.cancelled() => {}
                () = work => {}
            }
        });
        if let Some(before) = self.0.lock().replace(task.abort_handle()) {
            before.abort();
        }
    }

    /// Whether a task is running.
    pub fn is_under_way(&self) -> bool {
        let task = self.0.lock();
        task.as_ref().is_some_and(|task| !task.is_finished())
    }
}

/// Runs work to completion even if the returned future is dropped. An ending session drops its futures, and a change must not be
/// left half done.
pub fn run_to_completion<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> impl Future<Output = T> + Send {
    result_of(spawn(work))
}

/// Runs a long computation on its own thread. On one of the few threads that serve sessions, it would delay all hosts.
pub fn compute<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = T> + Send {
    result_of(tokio::task::spawn_blocking(work))
}

/// Waits for a task, and passes its panic on.
async fn result_of<T>(task: JoinHandle<T>) -> T {
    match task.await {
        Ok(done) => done,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // The runtime is shutting down, and will drop the caller too.
            Err(_) => std::future::pending().await,
        },
    }
}

/// Polls until the condition holds. Returns false on timeout.
pub async fn until(time_limit: Duration, holds: impl Fn() -> bool) -> bool {
    let waiting = async {
        while !holds() {
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(time_limit, waiting).await.is_ok()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[tokio::test]
    async fn only_one_task_runs_and_none_after_the_session_ends() {
        let (background, ended) = (BackgroundTask::default(), CancellationToken::new());
        let held = Arc::new(());
        for _ in 0..100 {
            let mine = held.clone();
            background.start(&ended, async move {
                std::future::pending::<()>().await;
                drop(mine);
            });
        }
        while Arc::strong_count(&held) > 2 {
            tokio::task::yield_now().await;
        }
        assert!(background.is_under_way());
        ended.cancel();
        while Arc::strong_count(&held) > 1 {
            tokio::task::yield_now().await;
        }
        assert!(!background.is_under_way());
    }
}

//! Derives keys from passwords off the runtime's worker threads, with limited concurrency, so that a flood of PLAIN logins cannot
//! stall the server.

use std::sync::Arc;

use eider_base::metrics::Metrics;

use crate::access::{QueueFull, WeightedGate};

/// The queue length per worker. At 2 ms per derivation, the last one waits half a second.
const QUEUE_PER_WORKER: usize = 256;

/// Runs derivations of keys from passwords, as many at once as there are cores.
#[derive(Debug, Clone)]
pub struct PasswordWorkers(Arc<WeightedGate>);

/// The queue of derivations is full. The caller can try again later.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the server is busy checking passwords, try again later")]
pub struct Overloaded;

impl From<QueueFull> for Overloaded {
    fn from(_: QueueFull) -> Self {
        Overloaded
    }
}

impl PasswordWorkers {
    /// One worker per core.
    pub fn new(cores: usize) -> Self {
        let workers = cores.max(1);
        PasswordWorkers(WeightedGate::new(workers, workers * QUEUE_PER_WORKER))
    }

    /// Runs `work`, which takes milliseconds, on a blocking thread.
    ///
    /// # Errors
    /// [`Overloaded`] if the queue is full or the runtime is going down.
    pub async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Overloaded> {
        let pass = self.0.enter(0).await?;
        let task = tokio::task::spawn_blocking(move || {
            let result = work();
            drop(pass);
            result
        });
        task.await.map_err(|_| Overloaded)
    }

    /// Reports the length of the queue.
    pub fn measure(&self, metrics: &Metrics) {
        self.0.measure(metrics, "password_queue");
    }
}

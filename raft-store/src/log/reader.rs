//! The job that reads uncached entries, so that disk reads for a slow follower delay neither heartbeats nor votes.

use super::read::read;
use super::shared::Shared;
use super::{Entry, Error};
use crate::spawner::{Job, Next};
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::oneshot;

/// A queued read.
pub struct ReadRequest {
    pub range: Range<u64>,
    pub limit_bytes: usize,
    /// See [`super::Log::truncations`].
    pub truncations: Option<u64>,
    pub sender: oneshot::Sender<Result<Vec<Entry>, Error>>,
}

pub struct Reader(pub Arc<Shared>);

impl Job for Reader {
    fn step(&mut self) -> Next {
        let mut state = self.0.lock();
        if state.closing {
            return Next::Done;
        }
        let request = state
            .pending_reads
            .as_mut()
            .and_then(|queue| queue.pop_front());
        drop(state);
        let Some(request) = request else {
            return Next::Wait(None);
        };
        // Skip cancelled reads. The caller may have queued a new one.
        if !request.sender.is_closed() {
            let entries = read(
                &self.0,
                request.range,
                request.limit_bytes,
                request.truncations,
            );
            let _ = request.sender.send(entries);
        }
        Next::Again
    }
}

impl Drop for Reader {
    /// Fails the pending reads, even if the job was dropped or has panicked.
    fn drop(&mut self) {
        let pending_reads = self.0.lock().pending_reads.take();
        drop(pending_reads);
    }
}

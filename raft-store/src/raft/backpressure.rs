//! Backpressure from apply. openraft's queue to the state machine is unbounded, so appends wait while it is long. This cannot
//! deadlock, because all committed entries have already been passed to the state machine's task.

use std::collections::VecDeque;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// The limits on committed entries that wait to be applied.
const MAX_BACKLOG_ENTRIES: u64 = 1024;
const MAX_BACKLOG_BYTES: usize = 64 << 20;

/// Shared by the log store and the state machine.
#[derive(Default)]
pub(super) struct Pacing {
    state: Mutex<State>,
    /// Signals progress to the core's append, which is the only waiter.
    moved: Notify,
}

#[derive(Default)]
struct State {
    /// The index and size of each entry that is appended but not yet applied.
    waiting: VecDeque<(u64, usize)>,
    /// The count and size of the committed entries at the front of `waiting`.
    committed_entries: usize,
    committed_bytes: usize,
    /// Next index to be applied, and next to be committed.
    applied_next: u64,
    committed_next: u64,
    failed: bool,
}

impl Pacing {
    pub(super) fn appended(&self, index: u64, bytes: usize) {
        self.state.lock().waiting.push_back((index, bytes));
    }

    pub(super) fn truncated(&self, since: u64) {
        let mut state = self.state.lock();
        while state.waiting.back().is_some_and(|last| last.0 >= since) {
            state.waiting.pop_back();
        }
    }

    /// Records that the entries up to `index` have been passed to the state machine.
    pub(super) fn committed(&self, index: u64) {
        let mut state = self.state.lock();
        state.committed_next = state.committed_next.max(index + 1);
        while let Some(&(next, bytes)) = state.waiting.get(state.committed_entries) {
            if next > index {
                break;
            }
            state.committed_entries += 1;
            state.committed_bytes += bytes;
        }
    }

    pub(super) fn applied(&self, index: u64) {
        let mut state = self.state.lock();
        state.applied_next = state.applied_next.max(index + 1);
        while let Some(&(first, bytes)) = state.waiting.front() {
            if first > index {
                break;
            }
            state.waiting.pop_front();
            if state.committed_entries > 0 {
                state.committed_entries -= 1;
                state.committed_bytes -= bytes;
            }
        }
        drop(state);
        self.moved.notify_one();
    }

    /// Records that no more entries will be applied, and wakes the waiting append.
    pub(super) fn fail(&self) {
        self.state.lock().failed = true;
        self.moved.notify_one();
    }

    /// Whether the apply backlog is within its limits. `None` if apply has failed.
    fn has_capacity(&self) -> Option<bool> {
        let state = self.state.lock();
        let behind = state.committed_next.saturating_sub(state.applied_next);
        let capacity = behind <= MAX_BACKLOG_ENTRIES && state.committed_bytes <= MAX_BACKLOG_BYTES;
        (!state.failed).then_some(capacity)
    }

    /// Waits until the apply backlog is within its limits. Returns `false` if apply has failed.
    pub(super) async fn wait_for_capacity(&self) -> bool {
        loop {
            match self.has_capacity() {
                None => return false,
                Some(true) => return true,
                Some(false) => self.moved.notified().await,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    async fn waits(pacing: &Pacing) -> bool {
        let mut capacity = pin!(pacing.wait_for_capacity());
        let poll =
            std::future::poll_fn(|context| std::task::Poll::Ready(capacity.as_mut().poll(context)));
        poll.await.is_pending()
    }

    #[tokio::test]
    async fn appends_wait_for_apply() {
        let pacing = Pacing::default();
        (0..3000).for_each(|index| pacing.appended(index, 10));
        assert!(!waits(&pacing).await, "nothing of it is committed");
        pacing.committed(1500);
        assert!(waits(&pacing).await);
        pacing.applied(475);
        assert!(waits(&pacing).await, "1,025 behind");
        pacing.applied(476);
        assert!(!waits(&pacing).await);
        pacing.truncated(2000);
        pacing.appended(2000, MAX_BACKLOG_BYTES);
        pacing.committed(2000);
        pacing.applied(1999);
        assert!(!waits(&pacing).await);
        pacing.appended(2001, 1);
        pacing.committed(2001);
        assert!(waits(&pacing).await, "one byte over");
        pacing.fail();
        assert!(!pacing.wait_for_capacity().await);
    }
}

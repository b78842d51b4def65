//! Notices when an HTTP connection waits only for a silent client, which must not hold up a shutdown.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use bytes::Bytes;
use eider_base::lifecycle::STOP_SILENCE_TIMEOUT;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tokio::time::{Instant, sleep};

/// Whether the server is working on a connection's request, and needs nothing from the client for that.
#[derive(Clone, Default)]
pub(super) struct Working(Arc<AtomicBool>);

impl Working {
    pub(super) fn set(&self, is_working: bool) {
        self.0.store(is_working, Ordering::Relaxed);
    }

    /// Runs a connection to its end, or returns `None` when its client has stalled. Any traffic wakes this task, so a timer
    /// that each poll restarts measures silence.
    pub(super) async fn unless_stalled<F: Future>(&self, connection: F) -> Option<F::Output> {
        let mut connection = pin!(connection);
        let mut silence = pin!(sleep(STOP_SILENCE_TIMEOUT));
        poll_fn(|cx| {
            let was_working = self.0.load(Ordering::Relaxed);
            if let Poll::Ready(output) = connection.as_mut().poll(cx) {
                return Poll::Ready(Some(output));
            }

            if silence.is_elapsed() && !was_working && !self.0.load(Ordering::Relaxed) {
                return Poll::Ready(None);
            }
            silence
                .as_mut()
                .reset(Instant::now() + STOP_SILENCE_TIMEOUT);
            silence.as_mut().poll(cx).map(|()| None)
        })
        .await
    }
}

/// A request's body that clears [`Working`] while the handler waits for more of it.
pub(super) struct WatchedBody {
    pub(super) body: Incoming,
    pub(super) working: Working,
}

impl Body for WatchedBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let frame = Pin::new(&mut self.body).poll_frame(cx);
        self.working.set(frame.is_ready());
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_silent_client_is_given_up() {
        let working = Working::default();
        let long_wait = || sleep(STOP_SILENCE_TIMEOUT * 5);
        assert!(working.unless_stalled(long_wait()).await.is_none());

        let slow_upload = async {
            for _ in 0..10 {
                sleep(STOP_SILENCE_TIMEOUT / 2).await;
            }
        };
        assert!(working.unless_stalled(slow_upload).await.is_some());

        working.set(true);
        assert!(working.unless_stalled(long_wait()).await.is_some());
    }
}

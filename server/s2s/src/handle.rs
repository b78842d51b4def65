//! A shared handle to a stream with a remote server, through which other tasks inspect it, wake it or close it.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::verification::Proof;

/// The part of a stream's state that is shared with other tasks.
#[derive(Default)]
pub struct StreamHandle {
    /// The authenticated domain pairs that may send to us on this stream.
    pub proven: Mutex<Vec<Proof>>,
    /// Wakes the stream's task.
    pub news: Notify,
    is_doubted: AtomicBool,
    is_to_end: AtomicBool,
    is_over: AtomicBool,
}

impl StreamHandle {
    /// Requests a liveness check, because the remote server has opened another stream.
    pub fn doubt(&self) {
        self.is_doubted.store(true, Ordering::Relaxed);
        self.news.notify_one();
    }

    /// Returns and clears the request for a liveness check.
    pub fn take_doubt(&self) -> bool {
        self.is_doubted.swap(false, Ordering::Relaxed)
    }

    /// Asks the stream to close cleanly.
    pub fn end(&self) {
        self.is_to_end.store(true, Ordering::Relaxed);
        self.news.notify_one();
    }

    /// Whether the stream was asked to close.
    pub fn is_to_end(&self) -> bool {
        self.is_to_end.load(Ordering::Relaxed)
    }

    /// Records that the stream has ended and all its stanzas are handled.
    pub fn set_over(&self) {
        self.is_over.store(true, Ordering::Relaxed);
    }

    /// Whether the stream has ended and all its stanzas are handled.
    pub fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Relaxed)
    }
}

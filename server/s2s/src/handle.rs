//! A shared handle to a stream with a remote server, through which other tasks inspect it, wake it or close it.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::verification::Proof;

/// The part of a stream's state that is shared with other tasks.
#[derive(Default)]
pub struct StreamHandle {
    /// The authenticated domain pairs that may send to us on this stream.
    pub incoming_proofs: Mutex<Vec<Proof>>,
    /// Wakes the stream's task.
    pub wake: Notify,
    needs_probe: AtomicBool,
    must_close: AtomicBool,
    is_over: AtomicBool,
}

impl StreamHandle {
    /// Requests a liveness check, because the remote server has opened another stream.
    pub fn request_probe(&self) {
        self.needs_probe.store(true, Ordering::Relaxed);
        self.wake.notify_one();
    }

    /// Returns and clears the request for a liveness check.
    pub fn take_probe_request(&self) -> bool {
        self.needs_probe.swap(false, Ordering::Relaxed)
    }

    /// Asks the stream to close cleanly.
    pub fn end(&self) {
        self.must_close.store(true, Ordering::Relaxed);
        self.wake.notify_one();
    }

    /// Whether the stream was asked to close.
    pub fn must_close(&self) -> bool {
        self.must_close.load(Ordering::Relaxed)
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

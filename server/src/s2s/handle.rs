//! A shared handle to a stream with a remote server, through which other tasks inspect it, wake it or close it.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::verification::Proof;

/// The part of a stream's state that is shared with other tasks.
#[derive(Default)]
pub struct StreamHandle {
    /// Who may send to us by it.
    pub proven: Mutex<Vec<Proof>>,
    /// It has something to do.
    pub news: Notify,
    is_doubted: AtomicBool,
    is_to_end: AtomicBool,
    is_over: AtomicBool,
}

impl StreamHandle {
    /// Has it find out whether the other server is still there: that has opened another stream.
    pub fn doubt(&self) {
        self.is_doubted.store(true, Ordering::Relaxed);
        self.news.notify_one();
    }

    /// Whether it was told that since it has looked last.
    pub fn take_doubt(&self) -> bool {
        self.is_doubted.swap(false, Ordering::Relaxed)
    }

    /// Has it end cleanly.
    pub fn end(&self) {
        self.is_to_end.store(true, Ordering::Relaxed);
        self.news.notify_one();
    }

    /// Whether it was told that.
    pub fn is_to_end(&self) -> bool {
        self.is_to_end.load(Ordering::Relaxed)
    }

    /// It has ended, and all that it brought is handled.
    pub fn set_over(&self) {
        self.is_over.store(true, Ordering::Relaxed);
    }

    /// Whether that is so.
    pub fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Relaxed)
    }
}

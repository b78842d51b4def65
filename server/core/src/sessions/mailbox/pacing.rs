//! Slows a remote server or a component down to the speed at which a client reads, so that no stanza of a burst is dropped.
//!
//! While a stanza waits here, the rest of its stream waits too, so the delay that one client may cause is limited. After that,
//! its mailbox refuses stanzas that do not fit, as it does for local senders.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::{Inner, Mailbox, STANZA_OVERHEAD_BYTES};

/// A client that frees no room for this long is not reading.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay that one session may cause within [`WINDOW`].
const DELAY_MAX: Duration = Duration::from_secs(30);
const WINDOW: Duration = Duration::from_secs(120);

/// The delay that a session has caused lately.
pub(super) struct Delay {
    since: Instant,
    total: Duration,
}

impl Inner {
    /// Whether a stanza of this size fits, if a quarter of the queue is reserved for other senders.
    fn has_room_for_burst(&self, bytes: usize) -> bool {
        self.has_room(bytes + STANZA_OVERHEAD_BYTES, self.limit_bytes / 4 * 3)
    }
}

impl Mailbox {
    /// Whether a stanza of this size should wait in [`Mailbox::pace`].
    pub fn needs_pacing(&self, bytes: usize) -> bool {
        let mut inner = self.inner.lock();
        if inner.has_room_for_burst(bytes) {
            return false;
        }
        inner.delay.take_if(|delay| delay.since.elapsed() >= WINDOW);
        let delay = inner.delay.as_ref();
        delay.is_none_or(|delay| delay.total < DELAY_MAX)
    }

    /// Waits until there is room for a stanza of this size, or until the client counts as not reading.
    pub async fn pace(&self, bytes: usize) {
        let since = Instant::now();
        let room = self.wait(|inner| inner.has_room_for_burst(bytes));
        let waited = match timeout(STALL_TIMEOUT, room).await {
            Ok(()) => since.elapsed(),
            Err(_) => DELAY_MAX,
        };
        let total = Duration::ZERO;
        let mut inner = self.inner.lock();
        let delay = &mut inner.delay;
        delay
            .get_or_insert_with(|| Box::new(Delay { since, total }))
            .total += waited;
    }
}

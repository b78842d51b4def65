//! The write buffer of a connection. Senders append frames, and one writer task takes all of them at once.
//!
//! The connection carries the store's own requests, replies and control messages, and also the application's channels. Three
//! limits apply to the frames that the writer has not taken yet. Channel frames must wait at `OUTBOX_CHANNELS_BYTES` (256 KiB),
//! and requests only at `OUTBOX_BYTES` (1 MiB), so that busy channels leave room for requests. Replies and control messages never
//! wait. A peer that does not read them could therefore fill the buffer without limit, so the connection's reader closes the
//! connection above `OUTBOX_CEILING_BYTES` (8 MiB).

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::frame::{self, HEAD_BYTES};
use crate::limits::{OUTBOX_BYTES, OUTBOX_CEILING_BYTES, OUTBOX_CHANNELS_BYTES};
use crate::notifier::Notifier;

/// The writer's buffer is reused up to this capacity. A larger one is freed, so that a burst does not hold memory for ever.
const MAX_REUSED_BYTES: usize = 512 * 1024;

/// Buffers the outgoing frames of one connection, so that they are written together.
#[derive(Default)]
pub(super) struct Outbox {
    waiting: Mutex<Waiting>,
    /// Wakes the writer, which is the only task that waits on this.
    filled: Notify,
    /// Wakes the senders that wait for room.
    drained: Notifier,
}

#[derive(Default)]
struct Waiting {
    frames: Vec<u8>,
    closed: bool,
    /// Whether a sender is waiting for room. If none is, the writer need not notify `drained`.
    has_waiter: bool,
}

/// The result of queueing a frame.
pub(super) enum Put {
    Done,
    Full,
    Closed,
}

impl Outbox {
    /// Appends a frame without checking any limit, and wakes the writer. The sender of a request awaits `room` first. Returns
    /// `false` if the connection has closed.
    pub(super) fn put(&self, frame: &[u8]) -> bool {
        let mut waiting = self.waiting.lock();
        if waiting.closed {
            return false;
        }
        waiting.frames.extend_from_slice(frame);
        drop(waiting);
        self.flush();
        true
    }

    /// Wakes the writer.
    pub(super) fn flush(&self) {
        self.filled.notify_one();
    }

    /// Whether the peer keeps reading. `false` once the unsent frames exceed `OUTBOX_CEILING_BYTES`.
    pub(super) fn is_read(&self) -> bool {
        self.waiting.lock().frames.len() <= OUTBOX_CEILING_BYTES
    }

    /// Appends a channel's frame if there is room. It may not be written until [`Outbox::flush`] is called.
    pub(super) fn put_channel_frame(&self, channel: u16, body: &[u8]) -> Put {
        let mut waiting = self.waiting.lock();
        if waiting.closed {
            return Put::Closed;
        }
        if waiting.frames.len() >= OUTBOX_CHANNELS_BYTES {
            return Put::Full;
        }
        waiting.frames.reserve(HEAD_BYTES + body.len());
        waiting
            .frames
            .extend_from_slice(&frame::head(channel, body.len()));
        waiting.frames.extend_from_slice(body);
        Put::Done
    }

    /// Waits until there is room for a request, or the connection has ended. It reserves nothing, so concurrent senders can
    /// exceed the limit.
    pub(super) async fn room(&self) {
        self.below(OUTBOX_BYTES).await;
    }

    /// Like [`Outbox::room`], but with the lower limit for channel frames.
    pub(super) async fn channel_room(&self) {
        self.below(OUTBOX_CHANNELS_BYTES).await;
    }

    async fn below(&self, bytes: usize) {
        let has_room = || {
            let mut waiting = self.waiting.lock();
            let room = waiting.closed || waiting.frames.len() < bytes;
            waiting.has_waiter |= !room;
            room.then_some(())
        };
        self.drained.wait(has_room).await;
    }

    /// Waits for frames and swaps them into `written`, which must be empty. Returns `false` once closed and drained.
    pub(super) async fn take(&self, written: &mut Vec<u8>) -> bool {
        if written.capacity() > MAX_REUSED_BYTES {
            *written = Vec::new();
        }
        loop {
            {
                let mut waiting = self.waiting.lock();
                if !waiting.frames.is_empty() {
                    std::mem::swap(&mut waiting.frames, written);
                    let has_waiter = std::mem::take(&mut waiting.has_waiter);
                    drop(waiting);
                    if has_waiter {
                        self.drained.notify_all();
                    }
                    return true;
                }
                if waiting.closed {
                    return false;
                }
            }
            self.filled.notified().await;
        }
    }

    /// Rejects further frames. Those already queued can still be taken.
    pub(super) fn close(&self) {
        self.waiting.lock().closed = true;
        self.filled.notify_one();
        self.drained.notify_all();
    }
}

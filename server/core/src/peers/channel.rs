//! A channel: the stream of frames from this run to another. Frames arrive once and in order for as long as both processes live.
//!
//! A channel survives the connections that carry it. The receiver reports how many bytes it has received, at the start of each
//! connection and at intervals. The sender keeps the unconfirmed bytes, and resends them on the next connection.

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{Buf, Bytes, BytesMut};
use eider_base::fault::Pause;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::frame::Frame;

/// The backlog for one run beyond which stanzas are refused if their session can catch up on them later.
const BACKLOG_BYTES: usize = 32 * 1024 * 1024;
/// The backlog beyond which even stanzas that the client has requested are refused.
const REQUESTED_BACKLOG_BYTES: usize = 8 * BACKLOG_BYTES;
/// The receiver confirms its position after this many bytes.
const CONFIRM_AFTER_BYTES: u64 = 64 * 1024;
/// The buffer space reserved for one read.
const READ_BYTES: usize = 16 * 1024;

/// A connection to another run.
pub trait Pipe: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Pipe for T {}

#[derive(Default)]
struct Outgoing {
    unwritten: BytesMut,
    /// The number of frames in `unwritten`.
    unwritten_frames: u64,
    /// The writer has been woken, and will take `unwritten`.
    is_woken: bool,
    /// `unwritten` has a frame that must be flushed at once.
    is_urgent: bool,
    /// Written, but not confirmed yet.
    written: VecDeque<Bytes>,
    written_bytes: usize,
    confirmed_bytes: u64,
    /// The origin, position and stanza of the last `Frame::Push`. Holding the bytes keeps their address from being reused, so a
    /// repeat can be detected by pointer.
    last_push: Option<(u8, i64, Bytes)>,
}

impl Outgoing {
    fn add(&mut self, frame: &Frame) {
        frame.encode(&mut self.unwritten);
        self.unwritten_frames += 1;
    }

    fn bytes(&self) -> usize {
        self.unwritten.len() + self.written_bytes
    }

    fn confirm(&mut self, total_bytes: u64) {
        while self.confirmed_bytes < total_bytes
            && let Some(first) = self.written.front_mut()
        {
            let bytes = first
                .len()
                .min((total_bytes - self.confirmed_bytes) as usize);
            first.advance(bytes);
            self.confirmed_bytes += bytes as u64;
            self.written_bytes -= bytes;
            if first.is_empty() {
                self.written.pop_front();
            }
        }
    }

    /// Takes the unwritten bytes. Also returns the number of their frames, and whether they are urgent.
    fn take_unwritten(&mut self) -> (Bytes, u64, bool) {
        self.is_woken = false;
        let unwritten = self.unwritten.split().freeze();
        if !unwritten.is_empty() {
            self.written_bytes += unwritten.len();
            self.written.push_back(unwritten.clone());
        }
        let frames = std::mem::take(&mut self.unwritten_frames);
        (unwritten, frames, std::mem::take(&mut self.is_urgent))
    }
}

/// The receiving side of a channel.
#[derive(Default)]
pub struct Incoming {
    buffer: BytesMut,
    received_bytes: u64,
    reported_bytes: u64,
}

impl Incoming {
    /// Sends the number of bytes received so far. A new connection must start with this.
    pub async fn report_position(&mut self, pipe: &mut dyn Pipe) -> io::Result<()> {
        self.reported_bytes = self.received_bytes;
        pipe.write_u64(self.received_bytes).await
    }

    pub async fn next(&mut self, pipe: &mut dyn Pipe) -> io::Result<Frame> {
        loop {
            if let Some(frame) = Frame::take(&mut self.buffer) {
                return Ok(frame);
            }
            if self.received_bytes - self.reported_bytes >= CONFIRM_AFTER_BYTES {
                self.report_position(pipe).await?;
            }
            self.buffer.reserve(READ_BYTES);
            match pipe.read_buf(&mut self.buffer).await? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                bytes => self.received_bytes += bytes as u64,
            }
        }
    }
}

/// The sending side of the channel to one run.
#[derive(Default)]
pub struct Channel {
    out: Mutex<Outgoing>,
    wake_writer: Notify,
    is_connected: AtomicBool,
    /// Set when a mirror update is not answered in time, and cleared by the next answer from that run.
    pub is_slow: AtomicBool,
    /// Cancelled when the other run is dead.
    pub closed: CancellationToken,
}

impl Channel {
    /// Sends a frame, regardless of the backlog.
    pub fn send(&self, frame: &Frame) {
        let mut out = self.out.lock();
        out.add(frame);
        out.is_urgent = true;
        self.wake(&mut out);
    }

    /// Like [`Channel::send`], for a frame that no delivery is waiting for. The link may hold it back briefly.
    pub fn send_soon(&self, frame: &Frame) {
        let mut out = self.out.lock();
        out.add(frame);
        self.wake(&mut out);
    }

    /// Sends the stanzas queued by [`Channel::put`].
    pub fn flush(&self) {
        self.wake(&mut self.out.lock());
    }

    fn wake(&self, out: &mut Outgoing) {
        if !out.unwritten.is_empty() && !std::mem::replace(&mut out.is_woken, true) {
            self.wake_writer.notify_one();
        }
    }

    /// Whether the writer has taken everything that was queued.
    pub fn is_written(&self) -> bool {
        self.out.lock().unwritten.is_empty()
    }

    /// Whether an answer can be expected soon.
    pub fn is_prompt(&self) -> bool {
        self.is_connected.load(Ordering::Relaxed) && !self.is_slow.load(Ordering::Relaxed)
    }

    pub fn is_full(&self) -> bool {
        self.out.lock().bytes() > BACKLOG_BYTES
    }

    /// Queues a stanza for the session `key` on the other run. It is sent with the next frame or [`Channel::flush`]. `origin`
    /// encodes why the session gets it, `is_requested` is true for an answer to the session's own request, and `position` is its
    /// place in a room's archive, or 0. Returns false if the backlog is too large.
    pub fn put(
        &self,
        key: u64,
        origin: u8,
        is_requested: bool,
        position: i64,
        stanza: &Bytes,
    ) -> bool {
        let mut out = self.out.lock();
        let limit = if is_requested {
            REQUESTED_BACKLOG_BYTES
        } else {
            BACKLOG_BYTES
        };
        if out.bytes() > limit {
            return false;
        }
        out.is_urgent = true;
        let is_repeat =
            out.last_push
                .as_ref()
                .is_some_and(|(last_origin, last_position, last_stanza)| {
                    (*last_origin, *last_position) == (origin, position)
                        && std::ptr::eq(&last_stanza[..], &stanza[..])
                });
        if is_repeat {
            out.add(&Frame::PushAgain(key));
        } else {
            out.last_push = Some((origin, position, stanza.clone()));
            out.add(&Frame::Push(key, origin, position, stanza.clone()));
        }
        true
    }

    /// Writes the channel's frames to a connection until it breaks. `count_written` gets the new bytes and frames of each write.
    pub async fn write_to(
        &self,
        pipe: Box<dyn Pipe>,
        count_written: impl Fn(usize, u64),
    ) -> io::Result<()> {
        let (mut reading, mut writing) = tokio::io::split(pipe);
        let confirmed = reading.read_u64().await?;
        let unconfirmed: Vec<Bytes> = {
            let mut out = self.out.lock();
            out.confirm(confirmed);
            out.written.iter().cloned().collect()
        };
        self.is_connected.store(true, Ordering::Relaxed);
        let confirmations = async {
            loop {
                let confirmed = reading.read_u64().await?;
                self.out.lock().confirm(confirmed);
            }
        };
        let frames = async {
            for bytes in unconfirmed {
                writing.write_all(&bytes).await?;
            }
            loop {
                let (unwritten, frames, is_urgent) = self.out.lock().take_unwritten();
                count_written(unwritten.len(), frames);
                Pause::ChannelWrite.sleep().await;
                writing.write_all(&unwritten).await?;
                if is_urgent {
                    writing.flush().await?;
                }
                self.wake_writer.notified().await;
                // Let other tasks add frames, so that they share one write.
                tokio::task::yield_now().await;
            }
        };
        let ended = tokio::select! {
            ended = confirmations => ended,
            ended = frames => ended,
        };
        self.is_connected.store(false, Ordering::Relaxed);
        ended
    }
}

//! The way from this run to one other: what is sent arrives once and in order for as long as both live.
//!
//! A channel outlives the connections that carry it. The receiver says how many bytes it has, when a connection begins and now
//! and then; the sender keeps the rest, and goes on from there.

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{Buf, Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::frame::Frame;

/// What waits for one run; beyond it no stanza is taken that can be told later.
const BACKLOG_BYTES: usize = 32 * 1024 * 1024;
/// And beyond this not even one that its client has asked for.
const ASKED_BYTES: usize = 8 * BACKLOG_BYTES;
/// The receiver says how far it is after so many bytes.
const COUNT_AFTER_BYTES: u64 = 64 * 1024;
/// Room for one read.
const READ_BYTES: usize = 16 * 1024;

/// A connection to another run.
pub trait Pipe: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Pipe for T {}

#[derive(Default)]
struct Outgoing {
    /// Not written yet.
    fresh: BytesMut,
    /// The writer will take that.
    is_woken: bool,
    /// Written, and perhaps not arrived.
    written: VecDeque<Bytes>,
    written_bytes: usize,
    /// Bytes that have arrived.
    arrived: u64,
    /// The last push, whose bytes stay where they are while they are held here.
    pushed: Option<(u8, i64, Bytes)>,
}

impl Outgoing {
    fn bytes(&self) -> usize {
        self.fresh.len() + self.written_bytes
    }

    fn has_arrived(&mut self, count: u64) {
        while self.arrived < count
            && let Some(first) = self.written.front_mut()
        {
            let bytes = first.len().min((count - self.arrived) as usize);
            first.advance(bytes);
            self.arrived += bytes as u64;
            self.written_bytes -= bytes;
            if first.is_empty() {
                self.written.pop_front();
            }
        }
    }

    fn take_fresh(&mut self) -> Bytes {
        self.is_woken = false;
        let fresh = self.fresh.split().freeze();
        if !fresh.is_empty() {
            self.written_bytes += fresh.len();
            self.written.push_back(fresh.clone());
        }
        fresh
    }
}

/// What has come from the other run.
#[derive(Default)]
pub struct Incoming {
    buffer: BytesMut,
    count: u64,
    told: u64,
}

impl Incoming {
    /// A new connection carries the channel.
    pub async fn begin(&mut self, pipe: &mut dyn Pipe) -> io::Result<()> {
        self.told = self.count;
        pipe.write_u64(self.count).await
    }

    /// The next frame.
    pub async fn next(&mut self, pipe: &mut dyn Pipe) -> io::Result<Frame> {
        loop {
            if let Some(frame) = Frame::take(&mut self.buffer) {
                return Ok(frame);
            }
            if self.count - self.told >= COUNT_AFTER_BYTES {
                self.begin(pipe).await?;
            }
            self.buffer.reserve(READ_BYTES);
            match pipe.read_buf(&mut self.buffer).await? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                bytes => self.count += bytes as u64,
            }
        }
    }
}

/// See the module's documentation.
#[derive(Default)]
pub struct Channel {
    out: Mutex<Outgoing>,
    news: Notify,
    is_connected: AtomicBool,
    /// An answer is overdue.
    pub is_slow: AtomicBool,
    /// The other run is dead.
    pub over: CancellationToken,
}

impl Channel {
    /// Sends a frame, however much waits.
    pub fn send(&self, frame: &Frame) {
        let mut out = self.out.lock();
        frame.encode(&mut out.fresh);
        self.wake(&mut out);
    }

    /// Sends the stanzas that were put here.
    pub fn flush(&self) {
        self.wake(&mut self.out.lock());
    }

    fn wake(&self, out: &mut Outgoing) {
        if !out.fresh.is_empty() && !std::mem::replace(&mut out.is_woken, true) {
            self.news.notify_one();
        }
    }

    /// Whether all is written.
    pub fn is_written(&self) -> bool {
        self.out.lock().fresh.is_empty()
    }

    /// Whether an answer would come soon.
    pub fn is_prompt(&self) -> bool {
        self.is_connected.load(Ordering::Relaxed) && !self.is_slow.load(Ordering::Relaxed)
    }

    /// Whether too much waits.
    pub fn is_full(&self) -> bool {
        self.out.lock().bytes() > BACKLOG_BYTES
    }

    /// Takes a stanza for a session there, which goes with the next frame or [`Channel::flush`]; false where too much waits.
    pub fn put(
        &self,
        key: u64,
        (origin, is_asked): (u8, bool),
        position: i64,
        stanza: &Bytes,
    ) -> bool {
        let mut out = self.out.lock();
        if out.bytes() > if is_asked { ASKED_BYTES } else { BACKLOG_BYTES } {
            return false;
        }
        let is_last = out.pushed.as_ref().is_some_and(|last| {
            (last.0, last.1) == (origin, position) && std::ptr::eq(&last.2[..], &stanza[..])
        });
        if is_last {
            Frame::PushAgain(key).encode(&mut out.fresh);
        } else {
            out.pushed = Some((origin, position, stanza.clone()));
            Frame::Push(key, origin, position, stanza.clone()).encode(&mut out.fresh);
        }
        true
    }

    /// Carries the channel until the connection breaks. `count` is told of the bytes that are written.
    pub async fn carry(&self, pipe: Box<dyn Pipe>, count: impl Fn(usize)) -> io::Result<()> {
        let (mut reading, mut writing) = tokio::io::split(pipe);
        let arrived = reading.read_u64().await?;
        let again: Vec<Bytes> = {
            let mut out = self.out.lock();
            out.has_arrived(arrived);
            out.written.iter().cloned().collect()
        };
        self.is_connected.store(true, Ordering::Relaxed);
        let counts = async {
            loop {
                let arrived = reading.read_u64().await?;
                self.out.lock().has_arrived(arrived);
            }
        };
        let frames = async {
            for bytes in again {
                writing.write_all(&bytes).await?;
            }
            loop {
                let fresh = self.out.lock().take_fresh();
                count(fresh.len());
                writing.write_all(&fresh).await?;
                self.news.notified().await;
                // Other tasks may add to it.
                tokio::task::yield_now().await;
            }
        };
        let ended = tokio::select! {
            ended = counts => ended,
            ended = frames => ended,
        };
        self.is_connected.store(false, Ordering::Relaxed);
        ended
    }
}

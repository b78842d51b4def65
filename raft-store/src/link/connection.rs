//! One connection to a peer: requests in both directions, and liveness checks.
//!
//! A peer has one connection for each *class* of traffic, so that the classes do not delay each other: Raft, calls for the
//! store's users, snapshots, and the application's `Traffic`. Each connection has a writer (`write`), which sends the frames
//! queued in `out`, and a reader (`read`), which also serves the peer's requests and sends the keepalives.
//!
//! A *keepalive* is a pong that no ping has asked for, so it costs one write and gets no answer. Each side closes a connection on
//! which it receives nothing.
//!
//! Each frame has a channel number. `CONTROL`, `REQUEST` and `REPLY` are fixed, and a reply repeats the number of its request.
//! The numbers from `FIRST_CHANNEL` on belong to *named channels*, which carry the application's frames in order and without
//! replies. `Control::Open` assigns a number to a name. `Control::Credit` allows the other side to send more bytes on a channel,
//! so that a slow reader blocks only its own channel. Received frames wait in the channel's *inbox*.
//!
//! Channel frames from runs below the peer's floor are dropped. The hello is repeated when its contents change.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout};

use super::channel::{Channels, Inbox, ProtocolViolation};
use super::frame::{self, CONTROL, Control, FIRST_CHANNEL, REPLY, REQUEST};
use super::messages::{ConnectionClass, Reply, Request};
use super::outbox::Outbox;
use super::{Hello, LinkError, Serve, encoding};
use crate::clock::Clock;
use crate::codec;
use crate::ids::{BootNonce, Incarnation, MemberId};
use crate::limits::{CALLS_IN_FLIGHT, CALLS_SERVED, CALLS_SERVED_BYTES, FRAME_BYTES};
use crate::notifier::Notifier;
use crate::transport::{BoxFuture, Stream};

/// Bytes reserved for a read.
const READ_BYTES: usize = 64 * 1024;
/// More buffer space is reserved when less than this is free.
const MIN_READ_BYTES: usize = 16 * 1024;
/// Channel frames are copied if they would keep a buffer of more than this multiple of their size allocated.
const MAX_RETAINED_RATIO: usize = 8;
/// How often a connection checks for silence, and sends a keepalive.
const TICK: Duration = Duration::from_millis(500);
/// A [`ConnectionClass::Traffic`] connection sends a keepalive only once in this many ticks, because its timeout is longer.
const TRAFFIC_KEEPALIVE_TICKS: u64 = 5;
/// Pings are numbered from 1, so this confirms none.
const KEEPALIVE: Control = Control::Pong(0);
/// A connection that receives nothing for this long is closed.
const DEAD_AFTER: Duration = Duration::from_secs(2);
/// The same for [`ConnectionClass::Traffic`], whose keepalives wait behind the application's tasks.
const TRAFFIC_DEAD_AFTER: Duration = Duration::from_secs(15);
/// Time allowed for writing queued frames after a close.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);
/// A snapshot connection is closed after this long without requests.
const SNAPSHOT_IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The dependencies of a connection's reader.
pub(super) struct ReaderContext {
    pub(super) serve: Arc<dyn Serve>,
    pub(super) clock: Arc<dyn Clock>,
    /// All connections of a member count their ticks from this time, so that one wake-up serves them all.
    pub(super) first_tick: Instant,
    /// Notified of repeated hellos and of the close.
    pub(super) events: Arc<dyn ConnectionEvents>,
}

/// Callbacks to the owner of the connections.
pub(super) trait ConnectionEvents: Send + Sync {
    /// Handles a repeated hello. An error is the reason code with which to refuse the connection.
    fn hello_again(&self, connection: &Connection, hello: Hello) -> Result<(), u8>;

    fn ended(&self, connection: &Arc<Connection>);

    /// Records the incarnation that the peer announced. Returns the peer's oldest incarnation that may still be alive.
    fn floor(&self, peer: MemberId, announced: Incarnation) -> Incarnation;

    /// Counts frames that were dropped because their run is over.
    fn dropped(&self, frames: u64);
}

/// One connection to a peer, with the requests in progress in both directions.
pub(super) struct Connection {
    pub(super) peer: MemberId,
    /// The random number in the peer's hello, which identifies its run.
    pub(super) nonce: BootNonce,
    pub(super) class: ConnectionClass,
    /// The frames that wait to be written.
    pub(super) out: Outbox,
    pub(super) channels: Channels,
    calls: Mutex<Calls>,
    /// Notified when a reply arrives or the connection closes.
    call_freed: Notifier,
    /// The reader is the only waiter.
    stop_reader: Notify,
    /// Pings are numbered from 1, and each pong repeats the number of its ping.
    pings_sent: AtomicU64,
    highest_pong: AtomicU64,
    pong_or_close: Notifier,
}

#[derive(Default)]
struct Calls {
    last_number: u64,
    /// The unanswered requests of this side, by their numbers.
    waiting: BTreeMap<u64, oneshot::Sender<Reply>>,
    ended: bool,
    /// The reason byte with which the peer refused the connection.
    refusal: Option<u8>,
}

/// Why a request was not sent.
pub(super) enum NotSent {
    /// The connection has ended.
    Ended,
    /// The request does not fit in a frame.
    TooLarge(codec::Error),
}

impl Connection {
    pub(super) fn new(peer: MemberId, nonce: BootNonce, class: ConnectionClass) -> Arc<Self> {
        Arc::new(Self {
            peer,
            nonce,
            class,
            out: Outbox::default(),
            channels: Channels::default(),
            calls: Mutex::default(),
            call_freed: Notifier::default(),
            stop_reader: Notify::new(),
            pings_sent: AtomicU64::new(0),
            highest_pong: AtomicU64::new(0),
            pong_or_close: Notifier::default(),
        })
    }

    /// Sends a request, waiting for capacity if necessary. Dropping the receiver discards the reply.
    pub(super) async fn ask(&self, request: &Request) -> Result<oneshot::Receiver<Reply>, NotSent> {
        // The request's number is 0 for now. It is overwritten below, once a call has been reserved.
        let mut body = encoding::encode_request(request, frame::begin(REQUEST, Some(0)))
            .map_err(NotSent::TooLarge)?;
        frame::close(&mut body);
        self.out.room().await;
        let (number, receiver) = self.call_freed.wait(|| self.reserve_call()).await?;
        body[frame::HEAD_BYTES..frame::HEAD_BYTES + 8].copy_from_slice(&number.to_le_bytes());
        if self.out.put(&body) {
            Ok(receiver)
        } else {
            Err(NotSent::Ended)
        }
    }

    /// Assigns the next request number, and returns it with the receiver for the reply. Returns `None` while too many requests
    /// are unanswered, which makes `ask` wait.
    fn reserve_call(&self) -> Option<Result<(u64, oneshot::Receiver<Reply>), NotSent>> {
        let mut calls = self.calls.lock();
        if calls.ended {
            return Some(Err(NotSent::Ended));
        }
        if calls.waiting.len() >= CALLS_IN_FLIGHT {
            return None;
        }
        calls.last_number += 1;
        let number = calls.last_number;
        let (sender, receiver) = oneshot::channel();
        calls.waiting.insert(number, sender);
        Some(Ok((number, receiver)))
    }

    /// Queues a control frame without waiting for space. That is safe, because control frames are small, and their number is
    /// limited by the frames that they answer.
    pub(super) fn send_control(&self, control: &Control) {
        self.out.put(&control.frame());
    }

    /// Pings the peer, and returns whether it replies within `limit`.
    pub(super) async fn is_alive(&self, clock: &dyn Clock, limit: Duration) -> bool {
        let number = self.pings_sent.fetch_add(1, Ordering::AcqRel) + 1;
        self.send_control(&Control::Ping(number));
        let answered = || {
            let ended = self.has_ended();
            let answered = self.highest_pong.load(Ordering::Acquire) >= number;
            (ended || answered).then_some(answered)
        };
        let answer = timeout(clock.wait(limit), self.pong_or_close.wait(answered)).await;
        answer.unwrap_or(false)
    }

    pub(super) fn has_ended(&self) -> bool {
        self.calls.lock().ended
    }

    /// Completes when the connection has ended.
    pub(super) async fn ended(&self) {
        self.pong_or_close
            .wait(|| self.has_ended().then_some(()))
            .await;
    }

    /// The reason byte, if the peer refused the connection.
    pub(super) fn refused(&self) -> Option<u8> {
        self.calls.lock().refusal
    }

    /// Closes the connection. Pending requests get no reply.
    pub(super) fn close(&self) {
        let waiting = {
            let mut calls = self.calls.lock();
            calls.ended = true;
            std::mem::take(&mut calls.waiting)
        };
        drop(waiting);
        self.out.close();
        self.channels.end();
        self.stop_reader.notify_one();
        self.call_freed.notify_all();
        self.pong_or_close.notify_all();
    }

    /// Sends the reason and closes the connection.
    pub(super) fn refuse(&self, reason: u8) {
        self.send_control(&Control::Refused(reason));
        self.close();
    }

    /// Writes queued frames until the connection closes.
    pub(super) async fn write(
        self: Arc<Self>,
        mut half: WriteHalf<Box<dyn Stream>>,
        clock: Arc<dyn Clock>,
    ) {
        let mut frames = Vec::new();
        while self.out.take(&mut frames).await {
            let writing = async {
                half.write_all(&frames).await?;
                half.flush().await
            };
            let written = tokio::select! {
                biased;
                written = writing => written,
                () = self.close_deadline(&*clock) => Err(io::ErrorKind::TimedOut.into()),
            };
            if written.is_err() {
                break;
            }
            frames.clear();
        }
        // The writer may be the first to notice a failure.
        self.close();
        let _ = timeout(clock.wait(CLOSE_TIMEOUT), half.shutdown()).await;
    }

    /// Completes [`CLOSE_TIMEOUT`] after the connection closes.
    async fn close_deadline(&self, clock: &dyn Clock) {
        self.ended().await;
        sleep(clock.wait(CLOSE_TIMEOUT)).await;
    }

    /// Reads frames and serves requests until the connection closes. `buffer` holds the bytes received after the hello.
    pub(super) async fn read(
        self: Arc<Self>,
        half: ReadHalf<Box<dyn Stream>>,
        buffer: BytesMut,
        context: ReaderContext,
    ) {
        let now = context.clock.now();
        let mut reader = Reader {
            connection: &self,
            context: &context,
            half,
            buffer,
            allocated_bytes: 0,
            serving: FuturesUnordered::new(),
            serving_bytes: 0,
            inbox: None,
            last_received: now,
            last_used: now,
            ticks: 0,
        };
        if let Err(error) = reader.run().await {
            tracing::debug!(peer = %self.peer, class = self.class.as_str(), %error, "a connection has ended");
        }
        self.close();
        context.events.ended(&self);
    }
}

/// Why a connection was closed.
#[derive(Debug, thiserror::Error)]
enum CloseReason {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("{0}")]
    Codec(#[from] codec::Error),
    #[error("its end was told")]
    Closed,
    #[error("the other end does not answer")]
    Silent,
    #[error("not used any more")]
    Idle,
    #[error("the other end does not read what it is answered")]
    Unread,
    #[error("something that does not belong here")]
    ProtocolViolation,
}

struct Reader<'a> {
    connection: &'a Connection,
    context: &'a ReaderContext,
    half: ReadHalf<Box<dyn Stream>>,
    buffer: BytesMut,
    /// Size of the buffer's allocation. Any remaining slice keeps all of it allocated.
    allocated_bytes: usize,
    /// Each future yields the request's number, its size and the reply.
    serving: FuturesUnordered<BoxFuture<'static, (u64, usize, Reply)>>,
    /// Total size of the requests in `serving`.
    serving_bytes: usize,
    /// Cached inbox of the channel that last received a frame.
    inbox: Option<(u16, Arc<Inbox>)>,
    /// When data was last received, or else when the connection opened.
    last_received: Duration,
    /// When a request was last in progress.
    last_used: Duration,
    ticks: u64,
}

impl Reader<'_> {
    async fn run(&mut self) -> Result<(), CloseReason> {
        let clock = self.context.clock.clone();
        let mut ticks = interval_at(self.context.first_tick, clock.wait(TICK));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        // The first tick is in the past.
        ticks.tick().await;
        loop {
            // A batch is one frame, or several consecutive frames of the same named channel. While too many requests are being
            // served, nothing is parsed or read, which slows the peer down.
            while self.has_room()
                && let Some((channel, bytes)) = frame::peek_batch(&self.buffer, FRAME_BYTES)?
            {
                if channel >= FIRST_CHANNEL {
                    self.deliver(channel, bytes)?;
                } else if let Some((_, body)) = frame::next(&mut self.buffer, FRAME_BYTES)? {
                    self.handle_frame(channel, &body)?;
                }
            }
            // Replies are queued without waiting, so a peer that does not read them would grow the write buffer without limit.
            if !self.connection.out.is_read() {
                return Err(CloseReason::Unread);
            }
            tokio::select! {
                biased;
                () = self.connection.stop_reader.notified() => return Err(CloseReason::Closed),
                Some((number, bytes, reply)) = self.serving.next() => {
                    self.serving_bytes -= bytes;
                    self.send_reply(number, &reply)?;
                }
                count = read(&mut self.half, &mut self.buffer, &mut self.allocated_bytes), if self.has_room() => {
                    if count? == 0 {
                        return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
                    }
                    // Any data counts, because a keepalive may be queued behind other traffic.
                    self.last_received = clock.now();
                }
                _ = ticks.tick() => self.tick()?,
            }
        }
    }

    /// Whether another request could be served.
    fn has_room(&self) -> bool {
        self.serving.len() < CALLS_SERVED && self.serving_bytes < CALLS_SERVED_BYTES
    }

    /// Moves the next `bytes` bytes of frames to the channel's inbox.
    fn deliver(&mut self, channel: u16, bytes: usize) -> Result<(), CloseReason> {
        let frames = self.buffer.split_to(bytes).freeze();
        let cached = self.inbox.take().filter(|(number, _)| *number == channel);
        let inbox = match cached {
            Some((_, inbox)) => inbox,
            None => self
                .connection
                .channels
                .inbox(channel)
                .ok_or(CloseReason::ProtocolViolation)?,
        };
        // A slice keeps the whole read buffer allocated, and may stay unread while other traffic fills buffer after buffer. Small
        // batches are therefore copied. `put` returns false if it drops the frames because their run is over.
        let should_copy = bytes * MAX_RETAINED_RATIO < self.allocated_bytes;
        if !inbox.put(&frames, should_copy)? {
            self.context.events.dropped(frame::count(&frames));
        }
        self.inbox = Some((channel, inbox));
        Ok(())
    }

    /// Handles a control message, a request or a reply.
    fn handle_frame(&mut self, channel: u16, body: &[u8]) -> Result<(), CloseReason> {
        match channel {
            CONTROL => self.handle_control(Control::decode(body)?),
            REQUEST => {
                let (number, body) = frame::numbered(body)?;
                let request = encoding::decode_request(&body)?;
                if request.class() != self.connection.class {
                    return Err(CloseReason::ProtocolViolation);
                }
                let reply = self.context.serve.serve(self.connection.peer, request);
                let bytes = body.len();
                self.serving_bytes += bytes;
                let serving = async move { (number, bytes, reply.await) };
                self.serving.push(Box::pin(serving));
                Ok(())
            }
            REPLY => {
                let (number, body) = frame::numbered(body)?;
                let reply = encoding::decode_reply(&body)?;
                let waiting = self.connection.calls.lock().waiting.remove(&number);
                // A reply without a request is a protocol violation.
                let waiting = waiting.ok_or(CloseReason::ProtocolViolation)?;
                // The caller may have timed out.
                let _ = waiting.send(reply);
                self.connection.call_freed.notify_all();
                Ok(())
            }
            _ => Err(CloseReason::ProtocolViolation),
        }
    }

    fn handle_control(&mut self, control: Control) -> Result<(), CloseReason> {
        let connection = self.connection;
        match control {
            Control::Ping(number) => connection.send_control(&Control::Pong(number)),
            Control::Pong(number) if number > connection.pings_sent.load(Ordering::Acquire) => {
                return Err(CloseReason::ProtocolViolation);
            }
            Control::Pong(number) => {
                connection.highest_pong.fetch_max(number, Ordering::AcqRel);
                connection.pong_or_close.notify_all();
            }
            Control::Refused(reason) => {
                connection.calls.lock().refusal = Some(reason);
                if let Some(why) = encoding::reason(reason) {
                    self.context.serve.refused(connection.peer, why);
                }
                return Err(CloseReason::Closed);
            }
            // Only these two classes carry named channels.
            Control::Open { .. } | Control::Credit { .. }
                if !matches!(
                    connection.class,
                    ConnectionClass::Calls | ConnectionClass::Traffic
                ) =>
            {
                return Err(CloseReason::ProtocolViolation);
            }
            Control::Open {
                number,
                token,
                name,
            } => {
                if token > Incarnation::CEILING {
                    return Err(CloseReason::ProtocolViolation);
                }
                // The token is the peer's incarnation. Announcing it also proves that the peer's earlier runs are over.
                let token = Incarnation(token);
                let floor = self.context.events.floor(connection.peer, token);
                connection
                    .channels
                    .handle_open(number, token, name, floor)?;
            }
            Control::Credit { number, bytes } => connection.channels.add_credit(number, bytes)?,
            // A repeated hello may update what the peer reports, but must still come from the same run, for the same class.
            Control::Hello(class, hello) => {
                let same = (class, hello.member, hello.nonce)
                    == (connection.class, connection.peer, connection.nonce);
                if !same {
                    return Err(CloseReason::ProtocolViolation);
                }
                if let Err(reason) = self.context.events.hello_again(connection, hello) {
                    connection.refuse(reason);
                    return Err(CloseReason::Closed);
                }
            }
        }
        Ok(())
    }

    fn send_reply(&mut self, number: u64, reply: &Reply) -> Result<(), CloseReason> {
        let mut body = encoding::encode_reply(reply, frame::begin(REPLY, Some(number)))?;
        frame::close(&mut body);
        self.connection.out.put(&body);
        Ok(())
    }

    /// Sends a keepalive when it is due. Fails if the peer is silent, or if this is an idle snapshot connection.
    fn tick(&mut self) -> Result<(), CloseReason> {
        let now = self.context.clock.now();
        let busy = !self.serving.is_empty() || !self.connection.calls.lock().waiting.is_empty();
        if busy {
            self.last_used = now;
        }
        if self.connection.class == ConnectionClass::Snapshot
            && now.saturating_sub(self.last_used) >= SNAPSHOT_IDLE_TIMEOUT
        {
            return Err(CloseReason::Idle);
        }
        let (dead_after, keepalive_ticks) = match self.connection.class {
            ConnectionClass::Traffic => (TRAFFIC_DEAD_AFTER, TRAFFIC_KEEPALIVE_TICKS),
            _ => (DEAD_AFTER, 1),
        };
        if now.saturating_sub(self.last_received) >= dead_after {
            return Err(CloseReason::Silent);
        }
        self.ticks += 1;
        if self.ticks.is_multiple_of(keepalive_ticks) {
            self.connection.send_control(&KEEPALIVE);
        }
        Ok(())
    }
}

async fn read(
    half: &mut ReadHalf<Box<dyn Stream>>,
    buffer: &mut BytesMut,
    allocated_bytes: &mut usize,
) -> io::Result<usize> {
    // Small reads share one allocation. Its size is recorded, so that `deliver` can decide whether to copy frames out of it.
    if buffer.capacity() - buffer.len() < MIN_READ_BYTES {
        buffer.reserve(READ_BYTES);
        *allocated_bytes = buffer.capacity();
    }
    half.read_buf(buffer).await
}

impl From<ProtocolViolation> for CloseReason {
    fn from(_: ProtocolViolation) -> Self {
        CloseReason::ProtocolViolation
    }
}

impl From<NotSent> for LinkError {
    fn from(why: NotSent) -> Self {
        if let NotSent::TooLarge(error) = why {
            tracing::error!(%error, "a request that no frame holds");
        }
        LinkError::Unreachable
    }
}

//! One connection to a peer: requests in both directions, and liveness checks.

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
use tokio::time::{sleep, timeout};

use super::channel::{Channels, Inbox, ProtocolViolation};
use super::frame::{self, CONTROL, Control, FIRST_CHANNEL, REPLY, REQUEST};
use super::messages::{Lane, Reply, Request};
use super::outbox::Outbox;
use super::{Hello, LinkError, Serve, wire};
use crate::bell::Bell;
use crate::clock::Clock;
use crate::codec;
use crate::ids::{BootNonce, Incarnation, MemberId};
use crate::limits::{CALLS_IN_FLIGHT, CALLS_SERVED, CALLS_SERVED_BYTES, FRAME_BYTES};
use crate::transport::{BoxFuture, Stream};

/// Bytes reserved for a read.
const READ_BYTES: usize = 64 * 1024;
/// More buffer space is reserved when less than this is free.
const MIN_READ_BYTES: usize = 16 * 1024;
/// Channel frames are copied if they would keep a buffer of more than this multiple of their size allocated.
const MAX_RETAINED_RATIO: usize = 8;
const PING_INTERVAL: Duration = Duration::from_millis(500);
/// A connection that receives nothing for this long is closed.
const DEAD_AFTER: Duration = Duration::from_secs(2);
/// The same for [`Lane::Traffic`], whose pings wait behind the application's tasks.
const TRAFFIC_DEAD_AFTER: Duration = Duration::from_secs(15);
/// Time allowed for writing queued frames after a close.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);
/// A snapshot connection is closed after this long without requests.
const IDLE: Duration = Duration::from_secs(10);

/// The dependencies of a connection's reader.
pub(super) struct ReaderContext {
    pub(super) serve: Arc<dyn Serve>,
    pub(super) clock: Arc<dyn Clock>,
    /// Notified of repeated hellos and of the close.
    pub(super) events: Arc<dyn ConnectionEvents>,
}

/// Callbacks to the owner of the connections.
pub(super) trait ConnectionEvents: Send + Sync {
    /// The peer says hello again. `Err`: the reason byte with which the connection is refused now.
    fn hello_again(&self, connection: &Connection, hello: Hello) -> Result<(), u8>;

    fn ended(&self, connection: &Arc<Connection>);

    /// Records the run that the peer announced. Returns its oldest run that is not known to be over.
    fn floor(&self, peer: MemberId, says: Incarnation) -> Incarnation;

    /// Counts frames that were dropped because their run is over.
    fn dropped(&self, frames: u64);
}

/// One connection to a peer, with the requests in progress in both directions.
pub(super) struct Connection {
    pub(super) peer: MemberId,
    pub(super) nonce: BootNonce,
    pub(super) lane: Lane,
    pub(super) out: Outbox,
    pub(super) channels: Channels,
    calls: Mutex<Calls>,
    /// Rung when a reply arrives or the connection closes.
    freed: Bell,
    /// Stops the reader, which is the only waiter.
    end: Notify,
    pings: AtomicU64,
    pongs: AtomicU64,
    ponged: Bell,
}

#[derive(Default)]
struct Calls {
    last: u64,
    waiting: BTreeMap<u64, oneshot::Sender<Reply>>,
    ended: bool,
    refused: Option<u8>,
}

/// Why a request was not sent.
pub(super) enum NotSent {
    /// The connection has ended.
    Ended,
    /// The request does not fit in a frame.
    TooLarge(codec::Error),
}

impl Connection {
    pub(super) fn new(peer: MemberId, nonce: BootNonce, lane: Lane) -> Arc<Self> {
        Arc::new(Self {
            peer,
            nonce,
            lane,
            out: Outbox::default(),
            channels: Channels::default(),
            calls: Mutex::default(),
            freed: Bell::default(),
            end: Notify::new(),
            pings: AtomicU64::new(0),
            pongs: AtomicU64::new(0),
            ponged: Bell::default(),
        })
    }

    /// Sends a request when there is room for it. Dropping the receiver gives the reply up.
    pub(super) async fn ask(&self, request: &Request) -> Result<oneshot::Receiver<Reply>, NotSent> {
        let mut body = wire::encode_request(request, frame::begin(REQUEST, Some(0)))
            .map_err(NotSent::TooLarge)?;
        frame::close(&mut body);
        self.out.room().await;
        let (number, receiver) = self.freed.wait(|| self.place()).await?;
        body[frame::HEAD_BYTES..frame::HEAD_BYTES + 8].copy_from_slice(&number.to_le_bytes());
        if self.out.put(&body) {
            Ok(receiver)
        } else {
            Err(NotSent::Ended)
        }
    }

    fn place(&self) -> Option<Result<(u64, oneshot::Receiver<Reply>), NotSent>> {
        let mut calls = self.calls.lock();
        if calls.ended {
            return Some(Err(NotSent::Ended));
        }
        if calls.waiting.len() >= CALLS_IN_FLIGHT {
            return None;
        }
        calls.last += 1;
        let (number, (sender, receiver)) = (calls.last, oneshot::channel());
        calls.waiting.insert(number, sender);
        Some(Ok((number, receiver)))
    }

    /// Queues a control frame without waiting for space. These are small, and limited by the frames that they answer.
    pub(super) fn say(&self, control: &Control) {
        self.out.put(&control.frame());
    }

    /// Whether the other end answers now, within `limit`.
    pub(super) async fn is_alive(&self, clock: &dyn Clock, limit: Duration) -> bool {
        let number = self.ping();
        let answered = || {
            let ended = self.has_ended();
            let answered = self.pongs.load(Ordering::Acquire) >= number;
            (ended || answered).then_some(answered)
        };
        let answer = timeout(clock.wait(limit), self.ponged.wait(answered)).await;
        answer.unwrap_or(false)
    }

    fn ping(&self) -> u64 {
        let number = self.pings.fetch_add(1, Ordering::AcqRel) + 1;
        self.say(&Control::Ping(number));
        number
    }

    pub(super) fn has_ended(&self) -> bool {
        self.calls.lock().ended
    }

    /// Completes when the connection has ended.
    pub(super) async fn ended(&self) {
        self.ponged.wait(|| self.has_ended().then_some(())).await;
    }

    /// The reason byte, if the peer refused the connection.
    pub(super) fn refused(&self) -> Option<u8> {
        self.calls.lock().refused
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
        self.end.notify_one();
        self.freed.ring();
        self.ponged.ring();
    }

    /// Sends the reason and closes the connection.
    pub(super) fn refuse(&self, reason: u8) {
        self.say(&Control::Refused(reason));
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
                () = self.cut_off(&*clock) => Err(io::ErrorKind::TimedOut.into()),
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
    async fn cut_off(&self, clock: &dyn Clock) {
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
            whole: 0,
            serving: FuturesUnordered::new(),
            served_bytes: 0,
            inbox: None,
            alive: now,
            used: now,
        };
        if let Err(error) = reader.run().await {
            tracing::debug!(peer = %self.peer, lane = ?self.lane, %error, "a connection has ended");
        }
        self.close();
        context.events.ended(&self);
    }
}

/// Why a connection ends.
#[derive(Debug, thiserror::Error)]
enum End {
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
    whole: usize,
    serving: FuturesUnordered<BoxFuture<'static, (u64, usize, Reply)>>,
    /// Total size of the requests in `serving`.
    served_bytes: usize,
    /// Cached inbox of the channel that last received a frame.
    inbox: Option<(u16, Arc<Inbox>)>,
    /// When data was last received, or else when the connection opened.
    alive: Duration,
    /// When a request was last under way.
    used: Duration,
}

impl Reader<'_> {
    async fn run(&mut self) -> Result<(), End> {
        let clock = self.context.clock.clone();
        let tick = sleep(clock.wait(PING_INTERVAL));
        tokio::pin!(tick);
        loop {
            while self.has_room()
                && let Some((channel, bytes)) = frame::run(&self.buffer, FRAME_BYTES)?
            {
                if channel >= FIRST_CHANNEL {
                    self.deliver(channel, bytes)?;
                } else if let Some((_, body)) = frame::next(&mut self.buffer, FRAME_BYTES)? {
                    self.take(channel, &body)?;
                }
            }
            if !self.connection.out.is_read() {
                return Err(End::Unread);
            }
            tokio::select! {
                biased;
                () = self.connection.end.notified() => return Err(End::Closed),
                Some((number, bytes, reply)) = self.serving.next() => {
                    self.served_bytes -= bytes;
                    self.answer(number, &reply)?;
                }
                count = read(&mut self.half, &mut self.buffer, &mut self.whole), if self.has_room() => {
                    if count? == 0 {
                        return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
                    }
                    // Any data counts, because a ping or pong may be queued behind other traffic.
                    self.alive = clock.now();
                }
                () = &mut tick => {
                    self.tick()?;
                    tick.set(sleep(clock.wait(PING_INTERVAL)));
                }
            }
        }
    }

    /// Whether another request could be served.
    fn has_room(&self) -> bool {
        self.serving.len() < CALLS_SERVED && self.served_bytes < CALLS_SERVED_BYTES
    }

    /// Moves the next `bytes` bytes of frames to the channel's inbox.
    fn deliver(&mut self, channel: u16, bytes: usize) -> Result<(), End> {
        let run = self.buffer.split_to(bytes).freeze();
        let known = self.inbox.take().filter(|(number, _)| *number == channel);
        let inbox = match known {
            Some((_, inbox)) => inbox,
            None => self
                .connection
                .channels
                .inbox(channel)
                .ok_or(End::ProtocolViolation)?,
        };
        // Copy small batches: they may stay unread while other traffic fills buffer after buffer.
        let few = bytes * MAX_RETAINED_RATIO < self.whole;
        if !inbox.put(&run, few)? {
            self.context.events.dropped(frame::count(&run));
        }
        self.inbox = Some((channel, inbox));
        Ok(())
    }

    fn take(&mut self, channel: u16, body: &[u8]) -> Result<(), End> {
        match channel {
            CONTROL => self.control(Control::decode(body)?),
            REQUEST => {
                let (number, body) = frame::numbered(body)?;
                let request = wire::decode_request(&body)?;
                if request.lane() != self.connection.lane {
                    return Err(End::ProtocolViolation);
                }
                let reply = self.context.serve.serve(self.connection.peer, request);
                let bytes = body.len();
                self.served_bytes += bytes;
                let serving = async move { (number, bytes, reply.await) };
                self.serving.push(Box::pin(serving));
                Ok(())
            }
            REPLY => {
                let (number, body) = frame::numbered(body)?;
                let reply = wire::decode_reply(&body)?;
                let waiting = self.connection.calls.lock().waiting.remove(&number);
                // A reply without a request is a protocol violation.
                let waiting = waiting.ok_or(End::ProtocolViolation)?;
                // The caller may have timed out.
                let _ = waiting.send(reply);
                self.connection.freed.ring();
                Ok(())
            }
            _ => Err(End::ProtocolViolation),
        }
    }

    fn control(&mut self, control: Control) -> Result<(), End> {
        let connection = self.connection;
        match control {
            Control::Ping(number) => connection.say(&Control::Pong(number)),
            Control::Pong(number) if number > connection.pings.load(Ordering::Acquire) => {
                return Err(End::ProtocolViolation);
            }
            Control::Pong(number) => {
                connection.pongs.fetch_max(number, Ordering::AcqRel);
                connection.ponged.ring();
            }
            Control::Refused(reason) => {
                connection.calls.lock().refused = Some(reason);
                if let Some(why) = wire::reason(reason) {
                    self.context.serve.refused(connection.peer, why);
                }
                return Err(End::Closed);
            }
            Control::Open { .. } | Control::Credit { .. }
                if !matches!(connection.lane, Lane::Calls | Lane::Traffic) =>
            {
                return Err(End::ProtocolViolation);
            }
            Control::Open {
                number,
                token,
                name,
            } => {
                if token > Incarnation::CEILING {
                    return Err(End::ProtocolViolation);
                }
                let token = Incarnation(token);
                let floor = self.context.events.floor(connection.peer, token);
                connection.channels.opened(number, token, name, floor)?;
            }
            Control::Credit { number, bytes } => connection.channels.credited(number, bytes)?,
            Control::Hello(lane, hello) => {
                let same = (lane, hello.member, hello.nonce)
                    == (connection.lane, connection.peer, connection.nonce);
                if !same {
                    return Err(End::ProtocolViolation);
                }
                if let Err(reason) = self.context.events.hello_again(connection, hello) {
                    connection.refuse(reason);
                    return Err(End::Closed);
                }
            }
        }
        Ok(())
    }

    fn answer(&mut self, number: u64, reply: &Reply) -> Result<(), End> {
        let mut body = wire::encode_reply(reply, frame::begin(REPLY, Some(number)))?;
        frame::close(&mut body);
        self.connection.out.put(&body);
        Ok(())
    }

    fn tick(&mut self) -> Result<(), End> {
        let now = self.context.clock.now();
        let busy = !self.serving.is_empty() || !self.connection.calls.lock().waiting.is_empty();
        if busy {
            self.used = now;
        }
        if self.connection.lane == Lane::Snapshot && now.saturating_sub(self.used) >= IDLE {
            return Err(End::Idle);
        }
        let dead_after = match self.connection.lane {
            Lane::Traffic => TRAFFIC_DEAD_AFTER,
            _ => DEAD_AFTER,
        };
        if now.saturating_sub(self.alive) >= dead_after {
            return Err(End::Silent);
        }
        self.connection.ping();
        Ok(())
    }
}

async fn read(
    half: &mut ReadHalf<Box<dyn Stream>>,
    buffer: &mut BytesMut,
    whole: &mut usize,
) -> io::Result<usize> {
    // Small reads share a buffer.
    if buffer.capacity() - buffer.len() < MIN_READ_BYTES {
        buffer.reserve(READ_BYTES);
        *whole = buffer.capacity();
    }
    half.read_buf(buffer).await
}

impl From<ProtocolViolation> for End {
    fn from(_: ProtocolViolation) -> Self {
        End::ProtocolViolation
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

//! I/O on a session's stream. Output is collected and written in batches, and an idle connection holds no buffers.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::BytesMut;
use eider_base::byte_stream::{InputPosition, Mark};
use eider_tls::TlsInfo;
use eider_xmpp::error::StreamError;
use eider_xmpp::framing::{Frame, Framer};
use eider_xmpp::limits::Limits;
use eider_xmpp::stream::{CLOSE, StreamContext, write_error};
use rustls::ProtocolVersion;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;

use super::following::{Following, InputProgress};
use crate::access::{Meter, Verdict};
use crate::stream::{Authenticated, Identity, LoginBasis, LoginProof, MovedSession, Transport};

/// The maximum size of one read, which is the size of a TLS record.
const READ_BYTES: usize = 16 * 1024;
/// With this much unwritten output, the session leaves new stanzas in its mailbox.
pub const WRITE_HIGH_BYTES: usize = 32 * 1024;

thread_local! {
    /// All reads go through this buffer, so that an idle connection needs none of its own.
    static SCRATCH: RefCell<Box<[u8; READ_BYTES]>> = RefCell::new(Box::new([0; READ_BYTES]));
    /// A pool of write buffers, so that an idle connection holds none and a busy one allocates none.
    static BUFFER_POOL: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
}

/// Reads once, appends to `buffered`, and returns the number of bytes. It allocates only after data has arrived.
pub fn poll_read_into(
    socket: &mut (impl AsyncRead + Unpin),
    buffered: &mut BytesMut,
    cx: &mut Context<'_>,
) -> Poll<std::io::Result<usize>> {
    SCRATCH.with_borrow_mut(|scratch| {
        let mut buf = ReadBuf::new(&mut scratch[..]);
        std::task::ready!(Pin::new(socket).poll_read(cx, &mut buf))?;
        if buffered.is_empty() {
            *buffered = BytesMut::from(buf.filled());
        } else {
            buffered.extend_from_slice(buf.filled());
        }
        Poll::Ready(Ok(buf.filled().len()))
    })
}

/// The maximum number of pooled write buffers per thread.
const MAX_POOLED_BUFFERS: usize = 16;
/// A write buffer larger than this is freed instead of pooled.
const MAX_POOLED_CAPACITY: usize = 64 * 1024;

/// The result of a read.
pub enum Read {
    /// This many bytes were buffered, and may complete a frame.
    Some(usize),
    /// The peer closed its side.
    End,
    /// The connection broke.
    Broken(io::Error),
}

/// A session's connection, with its framer, its pending output and its traffic meter.
pub struct ClientStream {
    transport: Transport,
    framer: Framer,
    buffered: BytesMut,
    /// The queued output, of which the transport has accepted the first `written` bytes.
    out: Vec<u8>,
    written: usize,
    /// The total number of bytes that the transport has accepted.
    taken: u64,
    /// The transport has accepted bytes that are not flushed yet.
    needs_flush: bool,
    /// The closing tag has been queued or written, so later output is dropped.
    is_closed: bool,
    meter: Box<Meter>,
    /// Stanzas framed since the meter was last charged.
    uncharged_stanzas: u64,
    /// Only in a cluster.
    following: Option<Box<Following>>,
    /// The context from the stream header.
    pub context: StreamContext,
    /// The client's address.
    pub peer: SocketAddr,
    /// Whether a web listener accepted the connection, so that its access rules apply too.
    pub is_on_web_listener: bool,
    /// The socket was found empty during this poll of the session, so it need not be read again until the session is woken.
    pub read_later: bool,
    /// When anything was last read.
    pub last_read: Instant,
    /// Since when writing has been blocked because the client does not read.
    pub blocked_since: Option<Instant>,
}

impl ClientStream {
    /// Wraps a stream that has completed negotiation.
    pub fn new(
        transport: Transport,
        framer: Framer,
        buffered: BytesMut,
        context: StreamContext,
        peer: SocketAddr,
        is_on_web_listener: bool,
        meter: Meter,
    ) -> ClientStream {
        ClientStream {
            transport,
            framer,
            buffered,
            out: Vec::new(),
            written: 0,
            taken: 0,
            needs_flush: false,
            is_closed: false,
            context,
            peer,
            is_on_web_listener,
            meter: Box::new(meter),
            uncharged_stanzas: 0,
            following: None,
            read_later: false,
            last_read: Instant::now(),
            blocked_since: None,
        }
    }

    /// Converts the stream for handover to the cluster member that its session is moving to. Unwritten output is lost. `tls` has
    /// the protocol version and the cipher suite. The fields about the login stay empty, because the session is already bound.
    pub fn into_authenticated(
        self,
        identity: Identity,
        tls: Option<(ProtocolVersion, &'static str)>,
        moved_session: MovedSession,
        deadline: Instant,
    ) -> Authenticated {
        let (version, suite) = tls.unwrap_or((ProtocolVersion::TLSv1_3, "unknown"));
        Authenticated {
            transport: self.transport,
            framer: self.framer,
            buffered: self.buffered,
            context: self.context,
            identity,
            login: None,
            login_basis: LoginBasis::default(),
            peer: self.peer,
            is_on_web_listener: self.is_on_web_listener,
            deadline: deadline.into_std(),
            stream_id: String::new(),
            tls: TlsInfo::of_handover(version, suite),
            meter: *self.meter,
            moved_session: Some(Box::new(moved_session)),
            inline: None,
        }
    }

    /// Whether the socket is on another member that can take the client back and route it to a new home
    /// ([`Transport::can_give_back`]).
    pub fn can_give_back(&self) -> bool {
        self.transport.can_give_back()
    }

    /// Prepares the stream for following its session after a failover. Call it before any input is framed. `is_carried` says that
    /// the stream comes from another home of its session.
    pub fn prepare_following(&mut self, login: LoginProof, is_carried: bool) {
        self.following = Some(Box::new(Following {
            login,
            is_carried,
            is_named: false,
            received: self.buffered.len() as u64,
            progress: InputProgress::default(),
        }));
    }

    /// The credentials of its login, if it is prepared for following.
    pub fn login_proof(&self) -> Option<&LoginProof> {
        self.following.as_ref().map(|following| &following.login)
    }

    /// Whether its input may repeat elements that an earlier home of its session has read.
    pub fn may_repeat_input(&self) -> bool {
        (self.following.as_ref()).is_some_and(|following| following.is_carried)
    }

    /// Notes how much of the framed input is handled, and returns the latest position before which all is. `in_inbox` is `None`
    /// if the inbox is empty, and otherwise the number of its stanzas that stream management will count.
    pub fn note_handled(&mut self, handled: u32, in_inbox: Option<u32>) -> Option<InputPosition> {
        let following = self.following.as_mut()?;
        let framed = following.received - self.buffered.len() as u64;
        following.progress.advance(framed, handled, in_inbox);
        following.progress.handled()
    }

    /// Ends the pending output with a mark, if the socket is on another member. `session` is the resumption id.
    pub fn mark_output(&mut self, session: &str, mark: Mark) {
        let unwritten = self.unwritten();
        if let (Some(wire), Some(following)) = (self.transport.wire(), self.following.as_mut()) {
            if !std::mem::replace(&mut following.is_named, true) {
                wire.name_session(session);
            }
            wire.mark_after(unwritten, mark);
        }
    }

    /// Drops the stream without writing anything, as a crash would. If its socket is on another member, the stream can then
    /// follow its session when this process has exited.
    pub fn abandon(self) {
        self.transport.abandon();
    }

    /// Reads once.
    pub fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<Read> {
        let read = std::task::ready!(poll_read_into(&mut self.transport, &mut self.buffered, cx));
        if let (Ok(bytes), Some(following)) = (&read, self.following.as_mut()) {
            following.received += *bytes as u64;
        }
        Poll::Ready(match read {
            Ok(0) => Read::End,
            Ok(read) => Read::Some(read),
            Err(error) => Read::Broken(error),
        })
    }

    /// Discards input that has not been framed.
    pub fn forget(&mut self) {
        self.buffered = BytesMut::new();
    }

    /// Returns the next complete frame in the buffered input.
    ///
    /// # Errors
    /// Returns the framer's stream error for invalid input.
    pub fn next_frame(&mut self) -> Result<Option<Frame>, StreamError> {
        if self.buffered.is_empty() {
            return Ok(None);
        }
        let frame = self.framer.next(&mut self.buffered)?;
        self.uncharged_stanzas += u64::from(frame.is_some());
        if self.buffered.is_empty() {
            // Release the buffer, whose memory the frames share. A new buffer costs nothing until it is used.
            self.buffered = BytesMut::new();
        }
        Ok(frame)
    }

    /// The current stanza limits.
    pub fn limits(&self) -> &Limits {
        self.framer.limits()
    }

    /// The weight of the client's traffic class.
    pub fn weight(&self) -> u32 {
        self.meter.class().weight
    }

    /// Replaces the stanza limits.
    pub fn set_limits(&mut self, limits: Limits) {
        self.framer.set_limits(limits);
    }

    /// The meter that counts the client's traffic against its class.
    pub fn meter(&mut self) -> &mut Meter {
        &mut self.meter
    }

    /// Counts a read against the client's traffic class, with the stanzas framed since the last one.
    pub fn charge(&mut self, bytes: u64, now: Instant) -> Verdict {
        let stanzas = std::mem::take(&mut self.uncharged_stanzas);
        self.meter.take(bytes, stanzas, now.into_std())
    }

    /// Queues one element: a stanza, or a stream-level element such as `<a/>`.
    pub fn send(&mut self, element: &[u8]) {
        self.append(element);
    }

    /// Queues a stanza that has no `to` attribute, and inserts `to` after the element's name. `to` must be the whole serialised
    /// attribute, with a leading space.
    pub fn send_with(&mut self, stanza: &[u8], to: &str) {
        let end = stanza.iter().position(|byte| b" />".contains(byte));
        let (name, rest) = stanza.split_at(end.unwrap_or(stanza.len()));
        for part in [name, to.as_bytes(), rest] {
            self.append(part);
        }
    }

    /// Queues a whitespace keepalive, which needs no answer (RFC 6120 §4.6.1).
    pub fn keep_alive(&mut self) {
        self.append(b" ");
    }

    /// Queues the stream error, if there is one, and the closing tag (RFC 6120 §4.4, §4.9.1.1).
    pub fn end(&mut self, error: Option<&StreamError>) {
        let mut last = String::new();
        if let Some(error) = error {
            write_error(&mut last, error);
        }
        last.push_str(CLOSE);
        self.append(last.as_bytes());
        self.is_closed = true;
    }

    /// Appends to the pending output.
    fn append(&mut self, bytes: &[u8]) {
        if self.is_closed {
            return;
        }
        if self.out.capacity() == 0 {
            self.out = BUFFER_POOL.with_borrow_mut(Vec::pop).unwrap_or_default();
        }
        // Remove the written part. Otherwise the buffer would grow forever if the client keeps reading but never catches up.
        if self.written >= WRITE_HIGH_BYTES {
            self.out.drain(..self.written);
            self.written = 0;
        }
        self.out.extend_from_slice(bytes);
    }

    /// Sets whether a flush waits for the client's socket if that is on another member. The confirmation costs a frame and a
    /// wake-up for each write.
    pub fn confirm_writes(&self, is_wanted: bool) {
        self.transport.confirm_writes(is_wanted);
    }

    pub fn announce_resumable(&self) {
        self.transport.announce_resumable();
    }

    /// The number of queued bytes that the transport has not accepted yet.
    pub fn unwritten(&self) -> usize {
        self.out.len() - self.written
    }

    /// The number of bytes that the transport has accepted since the stream began.
    pub fn bytes_written(&self) -> u64 {
        self.taken
    }

    /// How many of the taken bytes are known to have reached the client's socket, even if no flush has completed.
    pub fn confirmed(&self) -> u64 {
        (self.taken).saturating_sub(self.transport.unconfirmed_bytes() as u64)
    }

    /// The value that `taken` will have when all queued output is written.
    pub fn sent(&self) -> u64 {
        self.taken + self.unwritten() as u64
    }

    /// Writes the pending output. Ready when all of it is written and flushed.
    pub fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.written < self.out.len() {
            match Pin::new(&mut self.transport).poll_write(cx, &self.out[self.written..]) {
                Poll::Pending => {
                    self.blocked_since.get_or_insert_with(Instant::now);
                    return Poll::Pending;
                }
                Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
                Poll::Ready(Ok(0)) => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                Poll::Ready(Ok(written)) => {
                    self.written += written;
                    self.taken += written as u64;
                    self.blocked_since = None;
                    self.needs_flush = true;
                }
            }
        }
        if self.needs_flush {
            match Pin::new(&mut self.transport).poll_flush(cx) {
                Poll::Pending => {
                    self.blocked_since.get_or_insert_with(Instant::now);
                    return Poll::Pending;
                }
                Poll::Ready(result) => {
                    self.needs_flush = false;
                    self.blocked_since = None;
                    result?;
                }
            }
        }
        self.written = 0;
        self.recycle_buffer();
        Poll::Ready(Ok(()))
    }

    fn recycle_buffer(&mut self) {
        let mut buffer = std::mem::take(&mut self.out);
        buffer.clear();
        BUFFER_POOL.with_borrow_mut(|pool| {
            if pool.len() < MAX_POOLED_BUFFERS
                && (1..=MAX_POOLED_CAPACITY).contains(&buffer.capacity())
            {
                pool.push(buffer);
            }
        });
    }

    /// Whether nothing waits to be written or flushed.
    pub fn is_flushed(&self) -> bool {
        self.out.is_empty() && !self.needs_flush
    }

    /// Sends TLS close_notify and FIN.
    pub fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.transport).poll_shutdown(cx)
    }
}

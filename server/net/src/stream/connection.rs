//! I/O on a stream before login: reading within the byte limits, writing and closing.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use bytes::BytesMut;
use eider_xmpp::error::{StreamCondition, StreamError};
use eider_xmpp::framing::{Frame, Framer};
use eider_xmpp::limits::Limits;
use tokio::io::{AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpStream;

use super::{Bytes, Secured};
use crate::access::{PreLoginPermit, Refusal};

/// The maximum size of one read.
const READ_BYTES: usize = 4 * 1024;
/// How long a client has to receive the last bytes and close its side.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The most input that is discarded while waiting for the client to close.
const CLOSE_BYTES: usize = 256 * 1024;

thread_local! {
    /// All reads go through this buffer, so that a silent connection needs none of its own.
    static SCRATCH: RefCell<[u8; READ_BYTES]> = const { RefCell::new([0; READ_BYTES]) };
}

/// How negotiation ends without a login.
#[derive(Debug)]
pub enum NegotiationEnd {
    /// The client closed its stream, and the server must close its own.
    Closed,
    /// A stream error to send to the client.
    Error(StreamError),
    /// A limit was exceeded. The client gets `policy-violation`.
    Limit(Refusal),
    /// The connection is closed, or nothing can be sent on it.
    Gone,
}

impl<E: Into<StreamError>> From<E> for NegotiationEnd {
    fn from(error: E) -> Self {
        NegotiationEnd::Error(error.into())
    }
}

/// Creates a stream error that has only a condition.
pub fn stream_error(condition: StreamCondition) -> NegotiationEnd {
    NegotiationEnd::Error(StreamError::new(condition))
}

/// The socket, before and after TLS.
#[derive(Debug)]
pub enum Socket {
    Plain(TcpStream),
    Secured(Secured),
    /// The socket was moved into a TLS handshake or a session.
    Taken,
}

impl Socket {
    fn bytes(&mut self) -> Option<&mut dyn Bytes> {
        match self {
            Socket::Plain(socket) => Some(socket),
            Socket::Secured(Secured::Tls(stream)) => Some(&mut **stream),
            // The stream runs over WebSocket or BOSH.
            Socket::Secured(Secured::Carried(bytes)) => Some(&mut **bytes),
            Socket::Taken => None,
        }
    }

    /// The stream from which input is discarded: the socket below TLS, if it is accessible.
    fn below_tls(&mut self) -> Option<&mut dyn Bytes> {
        match self {
            Socket::Secured(Secured::Tls(stream)) => Some(stream.get_mut().0),
            other => other.bytes(),
        }
    }
}

/// Reads frames and writes answers.
#[derive(Debug)]
pub struct Connection {
    pub socket: Socket,
    pub framer: Framer,
    pub buffered: BytesMut,
    /// Output that is written before the next read, so that a header and its features share one TLS record.
    out: String,
    permit: PreLoginPermit,
    limits: eider_config::Limits,
}

impl Connection {
    pub fn new(
        socket: Socket,
        framing: Limits,
        permit: PreLoginPermit,
        limits: eider_config::Limits,
    ) -> Self {
        Connection {
            socket,
            framer: Framer::new(framing),
            buffered: BytesMut::new(),
            out: String::new(),
            permit,
            limits,
        }
    }

    /// Reads until the next frame is complete.
    pub async fn frame(&mut self) -> Result<Frame, NegotiationEnd> {
        loop {
            if let Some(frame) = self.framer.next(&mut self.buffered)? {
                return Ok(frame);
            }
            self.flush().await?;
            self.read().await?;
        }
    }

    async fn read(&mut self) -> Result<(), NegotiationEnd> {
        let (socket, buffered) = (&mut self.socket, &mut self.buffered);
        let read = std::future::poll_fn(|cx| {
            let Some(socket) = socket.bytes() else {
                return Poll::Ready(Ok(0));
            };
            SCRATCH.with_borrow_mut(|scratch| {
                let mut buf = ReadBuf::new(&mut scratch[..]);
                std::task::ready!(Pin::new(socket).poll_read(cx, &mut buf))?;
                buffered.extend_from_slice(buf.filled());
                Poll::Ready(Ok::<_, io::Error>(buf.filled().len()))
            })
        });
        match read.await {
            Ok(0) | Err(_) => Err(NegotiationEnd::Gone),
            Ok(bytes) => {
                let counted = self.permit.receive(bytes, &self.limits);
                counted.map_err(NegotiationEnd::Limit)
            }
        }
    }

    /// Waits for `time`, but fails early if the client disconnects. Input received meanwhile is buffered.
    pub async fn pause(&mut self, time: Duration) -> Result<(), NegotiationEnd> {
        if time.is_zero() {
            return Ok(());
        }
        self.flush().await?;
        let reading = async {
            loop {
                if let Err(end) = self.read().await {
                    return end;
                }
            }
        };
        match tokio::time::timeout(time, reading).await {
            Ok(end) => Err(end),
            Err(_) => Ok(()),
        }
    }

    /// Queues output, which is written before the next read.
    pub fn send(&mut self, text: &str) {
        self.out.push_str(text);
    }

    /// Writes all queued output.
    pub async fn flush(&mut self) -> Result<(), NegotiationEnd> {
        let out = std::mem::take(&mut self.out);
        if out.is_empty() {
            return Ok(());
        }
        let socket = self.socket.bytes().ok_or(NegotiationEnd::Gone)?;
        let written = match socket.write_all(out.as_bytes()).await {
            Ok(()) => socket.flush().await,
            error => error,
        };
        written.map_err(|_| NegotiationEnd::Gone)
    }

    /// Expects a new stream header next.
    pub fn restart(&mut self, framing: Limits) {
        self.framer = Framer::new(framing);
        // Free the buffer's memory.
        if self.buffered.is_empty() {
            self.buffered = BytesMut::new();
        }
    }

    /// Answers the client's closing tag, then waits for it to disconnect. The side that closed its stream first closes the
    /// connection (RFC 6120 §4.4), and some clients miss the tag if the connection closes right after it.
    pub async fn close_after_client(&mut self, last: &str) {
        let closing = async {
            self.send(last);
            self.flush().await?;
            let mut discarded = 0;
            while discarded < CLOSE_BYTES {
                discarded += read_and_discard(self.socket.bytes()).await?;
            }
            Ok::<_, NegotiationEnd>(())
        };
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, closing).await;
        self.close("").await;
    }

    /// Writes `last`, then close_notify and FIN, and briefly waits for the client. Closing a socket with unread input resets the
    /// connection, which would discard what was just written.
    pub async fn close(&mut self, last: &str) {
        let closing = async {
            self.send(last);
            self.flush().await?;
            let socket = self.socket.bytes().ok_or(NegotiationEnd::Gone)?;
            socket.shutdown().await.map_err(|_| NegotiationEnd::Gone)?;
            let mut discarded = 0;
            while discarded < CLOSE_BYTES {
                discarded += read_and_discard(self.socket.below_tls()).await?;
            }
            Ok::<_, NegotiationEnd>(())
        };
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, closing).await;
    }
}

async fn read_and_discard(stream: Option<&mut dyn Bytes>) -> Result<usize, NegotiationEnd> {
    let stream = stream.ok_or(NegotiationEnd::Gone)?;
    let read = std::future::poll_fn(|cx| {
        SCRATCH.with_borrow_mut(|scratch| {
            let mut buf = ReadBuf::new(&mut scratch[..]);
            std::task::ready!(Pin::new(&mut *stream).poll_read(cx, &mut buf))?;
            Poll::Ready(Ok::<_, io::Error>(buf.filled().len()))
        })
    });
    match read.await {
        Ok(0) | Err(_) => Err(NegotiationEnd::Gone),
        Ok(bytes) => Ok(bytes),
    }
}

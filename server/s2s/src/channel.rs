//! RFC 6120 §4: reads and writes the XML stream of a connection with a remote server or a component, whichever side opened it.

use std::future::poll_fn;
use std::io;
use std::time::Duration;

use bytes::BytesMut;
use eider_base::metrics::Metrics;
use eider_net::stream::client_stream::poll_read_into;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StreamCondition, StreamError};
use eider_xmpp::framing::{Discard, Frame, Framer};
use eider_xmpp::limits::Limits;
use eider_xmpp::ns;
use eider_xmpp::stanza::Received;
use eider_xmpp::stream::{CLOSE, Open, StreamContext, StreamHeader, write_error, write_open};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadHalf, WriteHalf};
use tokio::time::timeout;

use crate::oversized::Oversized;

/// Once this many bytes are buffered, they are written before more stanzas are added.
pub const WRITE_HIGH_BYTES: usize = 32 * 1024;
/// The most bytes that are read while looking for a stream header.
const PEEK_BYTES: usize = 16 * 1024;
/// The timeout for writing the end of a stream.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Why a stream ended.
#[derive(Debug)]
pub enum StreamEnd {
    /// The other server has closed it.
    Closed,
    /// The peer sent this stream error.
    PeerError(String),
    /// This stream error must be sent to the peer.
    LocalError(StreamError),
    /// The connection is gone.
    Broken(io::Error),
}

impl StreamEnd {
    /// Whether the other side has ended the stream with this error.
    pub fn is_peer_error(&self, condition: StreamCondition) -> bool {
        matches!(self, StreamEnd::PeerError(text) if text.starts_with(condition.as_str()))
    }
}

impl std::fmt::Display for StreamEnd {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            StreamEnd::Closed => f.write_str("the peer closed the stream"),
            StreamEnd::PeerError(text) => write!(f, "the peer reported an error: {text}"),
            StreamEnd::LocalError(error) => write!(f, "{error}"),
            StreamEnd::Broken(error) => write!(f, "the connection failed: {error}"),
        }
    }
}

impl<E: Into<StreamError>> From<E> for StreamEnd {
    fn from(error: E) -> StreamEnd {
        StreamEnd::LocalError(error.into())
    }
}

/// An element of an established stream.
pub enum Relayed {
    /// An element within the limits.
    Whole(Received),
    /// A stanza that was skipped.
    Oversized(Oversized),
}

/// The receiving half of a stream.
pub struct Reader<T> {
    half: ReadHalf<T>,
    framer: Framer,
    buffered: BytesMut,
    /// The parsing context from the peer's stream header.
    context: StreamContext,
    /// Bytes read since the owner last reset this count, which it does to charge them to the rate limit.
    pub bytes: u64,
    /// Whether a stanza that exceeds a limit is skipped instead of ending the stream. Set once the peer is authenticated.
    pub skips_oversized: bool,
    /// The stanza that is being skipped.
    discard: Option<Box<Discard>>,
}

impl<T: AsyncRead + AsyncWrite + Unpin> Reader<T> {
    /// Reads the next frame. Cancel-safe.
    async fn frame(&mut self) -> Result<Frame, StreamEnd> {
        loop {
            if let Some(frame) = self.framer.next(&mut self.buffered)? {
                return Ok(frame);
            }
            self.read().await?;
        }
    }

    async fn read(&mut self) -> Result<(), StreamEnd> {
        if self.buffered.is_empty() {
            // An idle stream holds no buffer.
            self.buffered = BytesMut::new();
        }
        match poll_fn(|cx| poll_read_into(&mut self.half, &mut self.buffered, cx)).await {
            Ok(0) => return Err(StreamEnd::Broken(io::ErrorKind::UnexpectedEof.into())),
            Ok(read) => self.bytes += read as u64,
            Err(error) => return Err(StreamEnd::Broken(error)),
        }
        Ok(())
    }

    /// Buffers bytes that were read from the connection earlier.
    pub fn unread(&mut self, bytes: &[u8]) {
        self.buffered.extend_from_slice(bytes);
    }

    /// Returns the next stream header without consuming it, or `None` if no header follows.
    pub(crate) async fn peek_header(&mut self) -> Option<StreamHeader> {
        let mut framer = Framer::new(*self.framer.limits());
        let (mut copy, mut copied) = (BytesMut::new(), 0);
        while copied < PEEK_BYTES {
            copy.extend_from_slice(&self.buffered[copied..]);
            copied = self.buffered.len();
            match framer.next(&mut copy).ok()? {
                Some(Frame::Open(header)) => return Some(header),
                Some(_) => break,
                None => {}
            }
            let read = poll_fn(|cx| poll_read_into(&mut self.half, &mut self.buffered, cx)).await;
            self.bytes += read.ok().filter(|read| *read > 0)? as u64;
        }
        None
    }

    /// Reads the peer's stream header, and checks that it opens a server stream.
    pub async fn header(&mut self) -> Result<StreamHeader, StreamEnd> {
        let header = self.any_header().await?;
        header.check(ns::SERVER)?;
        Ok(header)
    }

    /// Reads the peer's stream header without checking it.
    pub async fn any_header(&mut self) -> Result<StreamHeader, StreamEnd> {
        let Frame::Open(header) = self.frame().await? else {
            return Err(StreamCondition::BadFormat.into());
        };
        self.context = header.context();
        Ok(header)
    }

    /// The next element. Nothing is lost if the caller stops waiting.
    pub async fn received(&mut self) -> Result<Relayed, StreamEnd> {
        loop {
            if let Some(relayed) = self.buffered()? {
                return Ok(relayed);
            }
            self.read().await?;
        }
    }

    /// Returns the next element if it is already in the buffer. A stanza that is being skipped is discarded as it arrives, over
    /// several calls if necessary. Once its end is found, it is returned without its children, as `Oversized`.
    pub fn buffered(&mut self) -> Result<Option<Relayed>, StreamEnd> {
        let limits = *self.framer.limits();
        let mut discard = match self.discard.take() {
            Some(discard) => discard,
            None => match self.next_whole() {
                Err(StreamEnd::LocalError(error)) if self.skips(&error) => {
                    Box::new(Discard::new(error, limits))
                }
                whole => return Ok(whole?.map(Relayed::Whole)),
            },
        };
        let Some(head) = discard.next(&mut self.buffered, &self.context)? else {
            self.discard = Some(discard);
            return Ok(None);
        };
        // The old framer may have stopped inside the skipped stanza. The new one starts between two stanzas.
        self.framer = Framer::within(limits);
        let limit = discard.limit();
        Ok(Some(Relayed::Oversized(Oversized { head, limit })))
    }

    /// Whether only the stanza is dropped after this error. `error.limit` is set if the error is about an exceeded limit.
    fn skips(&self, error: &StreamError) -> bool {
        self.skips_oversized && error.limit.is_some()
    }

    /// Parses the next buffered element. One that exceeds a limit stays at the front of the buffer, so that it can be skipped.
    fn next_whole(&mut self) -> Result<Option<Received>, StreamEnd> {
        let Some(frame) = self.framer.next(&mut self.buffered)? else {
            return Ok(None);
        };
        let parsed = self.parse(frame.clone());
        if let (Err(StreamEnd::LocalError(error)), Frame::Stanza(bytes)) = (&parsed, frame)
            && self.skips(error)
        {
            let rest = std::mem::replace(&mut self.buffered, BytesMut::from(&bytes[..]));
            self.buffered.extend_from_slice(&rest);
        }
        parsed.map(Some)
    }

    fn parse(&self, frame: Frame) -> Result<Received, StreamEnd> {
        let bytes = match frame {
            Frame::Stanza(bytes) => bytes,
            Frame::Close => return Err(StreamEnd::Closed),
            Frame::Open(_) => return Err(StreamCondition::BadFormat.into()),
        };
        match Received::parse(bytes, &self.context, self.framer.limits())? {
            Received::Other(element) if element.is("error", ns::STREAM) => {
                Err(StreamEnd::PeerError(error_text(&element)))
            }
            received => Ok(received),
        }
    }

    /// Replaces the parser's limits.
    pub fn set_limits(&mut self, limits: Limits) {
        self.framer.set_limits(limits);
    }

    /// Reads the next element, which must not be a stanza.
    pub async fn element(&mut self) -> Result<Element, StreamEnd> {
        let frame = self.frame().await?;
        match self.parse(frame)? {
            Received::Other(element) => Ok(element),
            Received::Stanza(_) => Err(StreamCondition::NotAuthorized.into()),
        }
    }
}

/// The condition and the text of a stream error.
fn error_text(error: &Element) -> String {
    let parts = error
        .children()
        .filter(|part| part.ns() == ns::STREAM_ERRORS);
    let parts = parts.map(|part| match part.name() {
        "text" => part.text().to_string(),
        condition => condition.to_owned(),
    });
    parts.collect::<Vec<_>>().join(", ")
}

/// The sending half of a stream.
pub struct Writer<T> {
    half: WriteHalf<T>,
    out: Vec<u8>,
    /// The number of bytes of `out` that have been written.
    written: usize,
}

impl<T: AsyncRead + AsyncWrite + Unpin> Writer<T> {
    /// Appends to what is written next.
    pub fn send(&mut self, bytes: &[u8]) {
        self.out.extend_from_slice(bytes);
    }

    /// Bytes that wait to be written.
    pub fn waiting(&self) -> usize {
        self.out.len()
    }

    /// Writes the buffer, as one TLS record if it is short. Cancel-safe: the next call continues from the same place.
    pub async fn flush(&mut self) -> Result<(), StreamEnd> {
        if self.out.is_empty() {
            return Ok(());
        }
        while self.written < self.out.len() {
            match self.half.write(&self.out[self.written..]).await {
                Ok(0) => return Err(StreamEnd::Broken(io::ErrorKind::WriteZero.into())),
                Ok(written) => self.written += written,
                Err(error) => return Err(StreamEnd::Broken(error)),
            }
        }
        self.half.flush().await.map_err(StreamEnd::Broken)?;
        // An idle stream holds no buffer.
        (self.out, self.written) = (Vec::new(), 0);
        Ok(())
    }

    /// Queues our closing tag, after the stream error if there is one.
    pub fn end(&mut self, error: Option<&StreamError>) {
        let mut last = String::new();
        if let Some(error) = error {
            write_error(&mut last, error);
        }
        last.push_str(CLOSE);
        self.send(last.as_bytes());
    }

    /// Writes what is left, and ends the connection.
    pub(crate) async fn shut_down(&mut self) {
        let all = async {
            if self.flush().await.is_ok() {
                let _ = self.half.shutdown().await;
            }
        };
        let _ = timeout(CLOSE_TIMEOUT, all).await;
    }

    /// Ends stream and connection.
    pub async fn close(&mut self) {
        self.end(None);
        self.shut_down().await;
    }

    /// Closes the stream and the connection, with a stream error if this side detected one.
    pub async fn close_after(&mut self, end: &StreamEnd, metrics: &Metrics) {
        match end {
            StreamEnd::LocalError(error) => {
                metrics.stream_error(error);
                self.end(Some(error));
            }
            StreamEnd::Closed | StreamEnd::PeerError(_) | StreamEnd::Broken(_) => self.end(None),
        }
        self.shut_down().await;
    }
}

/// Both halves of a connection. It is unrelated to the channels between cluster members.
pub struct Channel<T> {
    /// The receiving half.
    pub reader: Reader<T>,
    /// The sending half.
    pub writer: Writer<T>,
}

impl<T: AsyncRead + AsyncWrite + Unpin> Channel<T> {
    /// Wraps a connection on which no stream is open yet.
    pub fn new(connection: T, limits: Limits) -> Channel<T> {
        let (read, write) = tokio::io::split(connection);
        Channel {
            reader: Reader {
                half: read,
                framer: Framer::new(limits),
                buffered: BytesMut::new(),
                context: StreamContext::default(),
                bytes: 0,
                skips_oversized: false,
                discard: None,
            },
            writer: Writer {
                half: write,
                out: Vec::new(),
                written: 0,
            },
        }
    }

    /// Sends our header.
    pub fn open(&mut self, from: Option<&str>, to: Option<&str>, id: Option<&str>) {
        let mut text = String::new();
        let open = Open {
            content_ns: ns::SERVER,
            from,
            to,
            id,
            lang: None,
        };
        write_open(&mut text, &open);
        self.writer.send(text.as_bytes());
    }

    /// Expects a new header next, because the stream restarts after authentication.
    pub fn restart(&mut self) {
        let limits = *self.reader.framer.limits();
        self.reader.framer = Framer::new(limits);
    }

    /// Opens a stream as the initiating side. Returns the peer's header and features.
    pub async fn begin(
        &mut self,
        from: &str,
        to: &str,
    ) -> Result<(StreamHeader, Element), StreamEnd> {
        self.restart();
        self.open(Some(from), Some(to), None);
        self.writer.flush().await?;
        let header = self.reader.header().await?;
        let features = self.reader.element().await?;
        if features.is("features", ns::STREAM) {
            Ok((header, features))
        } else {
            Err(StreamCondition::BadFormat.into())
        }
    }

    /// Returns the connection, and the bytes that were received but not parsed.
    pub fn into_parts(self) -> (T, BytesMut) {
        let connection = self.reader.half.unsplit(self.writer.half);
        (connection, self.reader.buffered)
    }

    /// Returns the connection for the TLS handshake. Fails if bytes are buffered, because they arrived unencrypted.
    pub(crate) fn into_connection(self) -> Result<T, StreamEnd> {
        if !self.reader.buffered.is_empty() {
            let text = "no data may be sent between STARTTLS and the TLS handshake";
            return Err(StreamError::with_text(StreamCondition::PolicyViolation, text).into());
        }
        Ok(self.into_parts().0)
    }
}

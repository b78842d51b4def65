//! RFC 7395: XMPP over WebSocket. Performs the handshake, and converts between WebSocket messages and a byte stream.

pub mod frames;

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Extension, Router};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use eider_config::{ConfigWatch, ListenerKind, Web};
use eider_xmpp::error::StreamError;
use eider_xmpp::stream::{StreamHeader, stream_error};
use eider_xmpp::web_framing::{FRAMED_CLOSE, Incoming, Outgoing, Written, write_open};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};

use self::frames::{Event, Fault, Opcode, Reader};
use super::{DENIED, UpgradeHandle, cors};
use crate::stream::Bytes;

/// The path of the WebSocket endpoint.
pub const PATH: &str = "/ws";
/// The subprotocol that both sides must name (RFC 7395 §3.1).
const PROTOCOL: &str = "xmpp";
/// RFC 6455 §1.3.
const GUID: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
/// The maximum size of one read or write, which is the size of a TLS record.
const CHUNK_BYTES: usize = 16 * 1024;
/// Behind a proxy, a ping is sent after this much idle time, because proxies close connections that are idle for a minute.
const PING_INTERVAL: Duration = Duration::from_secs(45);

/// Close codes (RFC 6455 §7.4.1) for a closed stream, for a client that may reconnect, and for invalid XMPP.
const NORMAL: u16 = 1000;
const GOING_AWAY: u16 = 1001;
const POLICY_VIOLATION: u16 = 1008;

thread_local! {
    /// All reads go through this buffer, so that an idle connection needs none of its own.
    static READ_BUFFER: RefCell<Box<[u8; CHUNK_BYTES]>> = RefCell::new(Box::new([0; CHUNK_BYTES]));
    /// The input, converted to an XML stream.
    static XML_BUFFER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    /// The output, converted to frames.
    static FRAME_BUFFER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// The routes of the WebSocket endpoint.
pub fn routes(config: ConfigWatch) -> Router {
    // Web clients that were set up for Prosody use the other paths.
    let paths = [PATH, "/xmpp-websocket", "/xmpp-websocket/"].into_iter();
    let router = paths.fold(Router::new(), |router, path| {
        router.route(path, get(handshake))
    });
    router.with_state(config)
}

/// Checks the client's origin, its use of TLS and its address. The error is the text of the response.
fn check_client(
    web: &Web,
    handle: &UpgradeHandle,
    headers: &HeaderMap,
) -> Result<(), &'static str> {
    if !cors::allows(web, headers.get(header::ORIGIN)) && !cors::is_own_origin(headers) {
        return Err("This page's origin is not listed in web.allowed_origins.\n");
    }
    if !handle.client.has_tls {
        return Err("TLS is required. Use a wss:// URL.\n");
    }
    if !handle
        .policy
        .may_connect(ListenerKind::C2s, handle.client.address)
    {
        return Err(DENIED);
    }
    Ok(())
}

/// Validates the opening handshake and accepts the upgrade (RFC 6455 §4.2).
async fn handshake(
    State(config): State<ConfigWatch>,
    Extension(upgrade_handle): Extension<UpgradeHandle>,
    headers: HeaderMap,
) -> Response {
    let header_lists = |name, value: &str| {
        let lines = headers.get_all(name).iter();
        let mut words = lines
            .filter_map(|line| line.to_str().ok())
            .flat_map(|line| line.split(','));
        words.any(|word| word.trim().eq_ignore_ascii_case(value))
    };
    let refused = |status: StatusCode, why: &'static str| (status, why).into_response();
    if !header_lists(header::UPGRADE, "websocket") || !header_lists(header::CONNECTION, "upgrade") {
        let mut answer = refused(
            StatusCode::UPGRADE_REQUIRED,
            "This URL is an XMPP WebSocket endpoint. Connect with an XMPP client.\n",
        );
        let upgrade = HeaderValue::from_static("websocket");
        answer.headers_mut().insert(header::UPGRADE, upgrade);
        return answer;
    }
    if !header_lists(header::SEC_WEBSOCKET_VERSION, "13") {
        let mut answer = refused(
            StatusCode::UPGRADE_REQUIRED,
            "Sec-WebSocket-Version must be 13.\n",
        );
        let version = HeaderValue::from_static("13");
        answer
            .headers_mut()
            .insert(header::SEC_WEBSOCKET_VERSION, version);
        return answer;
    }
    if !header_lists(header::SEC_WEBSOCKET_PROTOCOL, PROTOCOL) {
        return refused(
            StatusCode::BAD_REQUEST,
            "Sec-WebSocket-Protocol must include xmpp.\n",
        );
    }
    let Some(key) = headers.get(header::SEC_WEBSOCKET_KEY) else {
        return refused(StatusCode::BAD_REQUEST, "Sec-WebSocket-Key is missing.\n");
    };
    let checked = check_client(&config.borrow().web, &upgrade_handle, &headers);
    if let Err(why) = checked {
        return refused(StatusCode::FORBIDDEN, why);
    }
    let accept = digest(
        &SHA1_FOR_LEGACY_USE_ONLY,
        &[key.as_bytes(), GUID.as_bytes()].concat(),
    );
    upgrade_handle.request_upgrade();
    let content = [
        (header::UPGRADE, "websocket"),
        (header::CONNECTION, "upgrade"),
        (header::SEC_WEBSOCKET_PROTOCOL, PROTOCOL),
        (header::SEC_WEBSOCKET_ACCEPT, &STANDARD.encode(accept)),
    ];
    (StatusCode::SWITCHING_PROTOCOLS, content).into_response()
}

/// Presents a client's WebSocket as an RFC 6120 XML stream, in both directions.
#[derive(Debug)]
pub struct WebSocket<S> {
    socket: S,
    frames: Reader,
    /// Joins the client's messages into an XML stream.
    incoming: Incoming,
    /// Converted input that the reader has not taken yet.
    unread_xml: Vec<u8>,
    /// Splits the server's XML stream into elements, each of which becomes one message.
    outgoing: Outgoing,
    /// Frames that the socket has not accepted yet.
    unsent_frames: Vec<u8>,
    /// Whether the last frame written leaves its message open.
    is_mid_message: bool,
    /// Whether the server's stream header or its closing tag has been written.
    outgoing_state: StreamState,
    /// Whether the server's close frame has been queued. Writes fail from then on.
    is_close_queued: bool,
    close_reason: Option<CloseReason>,
    /// The keepalive timer, which is needed only behind a proxy.
    keepalive: Option<Keepalive>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StreamState {
    NotOpened,
    Open,
    Closed,
}

/// Why nothing more is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CloseReason {
    /// The client sent a close frame.
    ByClient,
    /// The client sent invalid input.
    InvalidInput,
}

/// The time of the last activity, and the timer that checks it.
#[derive(Debug)]
struct Keepalive {
    last_activity: Instant,
    timer: Pin<Box<Sleep>>,
}

/// Why a client's input is invalid.
enum InputError {
    Frame(Fault),
    Stream(StreamError),
}

impl From<Fault> for InputError {
    fn from(fault: Fault) -> Self {
        InputError::Frame(fault)
    }
}

impl<S: Bytes> WebSocket<S> {
    /// Wraps a socket after the handshake. `early` is input that was read together with the handshake.
    pub fn new(socket: S, early: &[u8], via_proxy: bool) -> Self {
        let keepalive = || Keepalive {
            last_activity: Instant::now(),
            timer: Box::pin(tokio::time::sleep(PING_INTERVAL)),
        };
        let mut new = WebSocket {
            socket,
            frames: Reader::default(),
            incoming: Incoming::default(),
            unread_xml: Vec::new(),
            outgoing: Outgoing::default(),
            unsent_frames: Vec::new(),
            is_mid_message: false,
            outgoing_state: StreamState::NotOpened,
            is_close_queued: false,
            close_reason: None,
            keepalive: via_proxy.then(keepalive),
        };
        let mut xml = Vec::new();
        new.receive(&mut early.to_vec(), &mut xml);
        new.unread_xml = xml;
        new
    }

    /// Decodes the client's frames, and appends their XML to `xml`.
    fn receive(&mut self, bytes: &mut [u8], xml: &mut Vec<u8>) {
        let (incoming, unsent_frames) = (&mut self.incoming, &mut self.unsent_frames);
        let (is_close_queued, close_reason) = (&mut self.is_close_queued, &mut self.close_reason);
        let read = self.frames.read(bytes, |event| {
            match event {
                Event::Text { piece, last } => {
                    let taken = incoming.take(piece, last, xml);
                    return taken.map_err(InputError::Stream);
                }
                // A client that does not read gets no more pongs (RFC 6455 §5.5.3).
                Event::Ping(content) if unsent_frames.len() < CHUNK_BYTES => {
                    frames::frame(unsent_frames, Opcode::Pong, content);
                }
                // Answer with a close frame that echoes the status code, which is the first two bytes (RFC 6455 §5.5.1).
                Event::Close(content) => {
                    *close_reason = Some(CloseReason::ByClient);
                    if !std::mem::replace(is_close_queued, true) {
                        frames::frame(
                            unsent_frames,
                            Opcode::Close,
                            &content[..content.len().min(2)],
                        );
                    }
                }
                Event::Ping(_) | Event::Pong => {}
            }
            // Pass a ping or pong on as a whitespace keepalive, unless the space would end up inside a message.
            if incoming.is_between() && *close_reason != Some(CloseReason::ByClient) {
                xml.push(b' ');
            }
            Ok(())
        });
        match read {
            Ok(()) => {}
            Err(InputError::Frame(fault)) => self.fail(None, fault),
            Err(InputError::Stream(error)) => {
                let fault = Fault {
                    code: POLICY_VIOLATION,
                    reason: "invalid XMPP",
                };
                self.fail(Some(error), fault);
            }
        }
    }

    /// Queues the stream error, if there is one, and the close frame.
    fn fail(&mut self, error: Option<StreamError>, fault: Fault) {
        tracing::debug!(
            error = error.as_ref().map(tracing::field::display),
            "WebSocket ends: {fault}"
        );
        let mut frames = std::mem::take(&mut self.unsent_frames);
        // A stream error cannot be sent in the middle of another element, and needs an `<open/>` before it.
        if let Some(error) = error.filter(|_| self.outgoing.is_between()) {
            if self.outgoing_state == StreamState::NotOpened {
                let mut open = String::new();
                write_open(&mut open, &StreamHeader::default());
                frames::frame(&mut frames, Opcode::Text, open.as_bytes());
            }
            self.encode_frames(stream_error(&error).as_bytes(), &mut frames);
        }
        if !std::mem::replace(&mut self.is_close_queued, true) {
            frames::close(&mut frames, fault.code, fault.reason);
        }
        self.unsent_frames = frames;
        self.close_reason = Some(CloseReason::InvalidInput);
    }

    /// Appends a piece of the stream as frames.
    fn encode_frames(&mut self, bytes: &[u8], frames: &mut Vec<u8>) {
        let (is_mid_message, state) = (&mut self.is_mid_message, &mut self.outgoing_state);
        self.outgoing.cut(bytes, |written| match written {
            Written::Element {
                name,
                declared,
                rest,
                ends,
            } => {
                let opcode = if std::mem::replace(is_mid_message, !ends) {
                    Opcode::Continuation
                } else {
                    Opcode::Text
                };
                let parts = [name, declared.as_bytes(), rest];
                frames::header(
                    frames,
                    opcode,
                    ends,
                    parts.iter().map(|part| part.len()).sum(),
                );
                parts.iter().for_each(|part| frames.extend_from_slice(part));
            }
            // WebSocket uses pings instead of whitespace keepalives (RFC 7395 §3.8).
            Written::Space => frames::frame(frames, Opcode::Ping, b""),
            Written::Open(header) => {
                let mut open = String::new();
                write_open(&mut open, &header);
                frames::frame(frames, Opcode::Text, open.as_bytes());
                *state = StreamState::Open;
            }
            Written::Close => {
                frames::frame(frames, Opcode::Text, FRAMED_CLOSE.as_bytes());
                *state = StreamState::Closed;
            }
        });
    }

    /// Writes the queued frames. Returns `Pending` while the socket has not accepted all of them.
    fn poll_unsent_frames(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.unsent_frames.is_empty() {
            return Poll::Ready(Ok(()));
        }
        let frames = std::mem::take(&mut self.unsent_frames);
        let written = self.poll_frames(cx, &frames);
        self.unsent_frames
            .is_empty()
            .then_some(written)
            .map_or(Poll::Pending, Poll::Ready)
    }

    /// Writes as much as the socket takes, and keeps the rest.
    fn poll_frames(&mut self, cx: &mut Context<'_>, mut frames: &[u8]) -> io::Result<()> {
        while !frames.is_empty() {
            match Pin::new(&mut self.socket).poll_write(cx, frames) {
                Poll::Ready(Ok(0)) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(written) => frames = &frames[written?..],
                Poll::Pending => {
                    self.unsent_frames = frames.to_vec();
                    break;
                }
            }
        }
        Ok(())
    }

    /// Sends pending control frames, and a ping if a proxy would otherwise close the idle connection.
    fn poll_control_frames(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if let Some(keepalive) = &mut self.keepalive {
            while keepalive.timer.as_mut().poll(cx).is_ready() {
                let mut next = keepalive.last_activity + PING_INTERVAL;
                if next <= Instant::now() {
                    frames::frame(&mut self.unsent_frames, Opcode::Ping, b"");
                    keepalive.last_activity = Instant::now();
                    next = keepalive.last_activity + PING_INTERVAL;
                }
                keepalive.timer.as_mut().reset(next);
            }
        }
        if !self.unsent_frames.is_empty()
            && let Poll::Ready(written) = self.poll_unsent_frames(cx)
        {
            written?;
            if let Poll::Ready(flushed) = Pin::new(&mut self.socket).poll_flush(cx) {
                flushed?;
            }
        }
        Ok(())
    }

    fn record_activity(&mut self) {
        if let Some(keepalive) = &mut self.keepalive {
            keepalive.last_activity = Instant::now();
        }
    }
}

impl<S: Bytes> AsyncRead for WebSocket<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        loop {
            this.poll_control_frames(cx)?;
            if !this.unread_xml.is_empty() {
                let xml = std::mem::take(&mut this.unread_xml);
                this.unread_xml = copy_into(buf, &xml);
                return Poll::Ready(Ok(()));
            }
            match this.close_reason {
                Some(CloseReason::ByClient) => return Poll::Ready(Ok(())),
                Some(CloseReason::InvalidInput) => {
                    ready!(Pin::new(&mut *this).poll_shutdown(cx))?;
                    return Poll::Ready(Err(io::ErrorKind::InvalidData.into()));
                }
                None => {}
            }
            let read = READ_BUFFER.with_borrow_mut(|read| {
                let mut raw = ReadBuf::new(&mut read[..]);
                ready!(Pin::new(&mut this.socket).poll_read(cx, &mut raw))?;
                let length = raw.filled().len();
                this.record_activity();
                XML_BUFFER.with_borrow_mut(|xml| {
                    xml.clear();
                    this.receive(&mut read[..length], xml);
                    this.unread_xml = copy_into(buf, xml);
                });
                Poll::Ready(io::Result::Ok(length))
            });
            // Read again if the bytes produced no XML, because returning nothing would signal the end of the stream.
            if ready!(read)? == 0 || !buf.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
        }
    }
}

/// Copies as much as fits into `buf`, and returns the rest.
fn copy_into(buf: &mut ReadBuf<'_>, xml: &[u8]) -> Vec<u8> {
    let (copied, left) = xml.split_at(xml.len().min(buf.remaining()));
    buf.put_slice(copied);
    left.to_vec()
}

impl<S: Bytes> AsyncWrite for WebSocket<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        ready!(this.poll_unsent_frames(cx))?;
        if this.is_close_queued {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let taken = &bytes[..bytes.len().min(CHUNK_BYTES)];
        this.record_activity();
        FRAME_BUFFER.with_borrow_mut(|frames| {
            frames.clear();
            this.encode_frames(taken, frames);
            this.poll_frames(cx, frames)
        })?;
        Poll::Ready(Ok(taken.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        ready!(this.poll_unsent_frames(cx))?;
        Pin::new(&mut this.socket).poll_flush(cx)
    }

    /// Sends the close frame and shuts the socket down. Unless the closing tag was written first, the client may resume its
    /// session.
    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if !std::mem::replace(&mut this.is_close_queued, true) {
            let code = match this.outgoing_state {
                StreamState::Closed => NORMAL,
                StreamState::NotOpened | StreamState::Open => GOING_AWAY,
            };
            frames::close(&mut this.unsent_frames, code, "");
        }
        ready!(this.poll_unsent_frames(cx))?;
        Pin::new(&mut this.socket).poll_shutdown(cx)
    }
}

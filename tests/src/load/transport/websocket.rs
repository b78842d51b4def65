//! XMPP over WebSocket (RFC 7395): one WebSocket message per element.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use anyhow::Result;
use bytes::{Buf as _, Bytes};
use futures_util::{SinkExt as _, StreamExt as _};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use super::WEBSOCKET_PATH;
use crate::load::scanner::{Event, Scanner, attribute};
use crate::scripts::websocket::with_default_namespace;

const FRAMING: &str = "urn:ietf:params:xml:ns:xmpp-framing";
/// Small, because thousands of clients share one process.
const BUFFER_BYTES: usize = 4 * 1024;

/// A client's WebSocket connection.
pub struct WebSocket {
    socket: WebSocketStream<TlsStream<TcpStream>>,
    /// The unread rest of the last message.
    unread: Bytes,
}

impl WebSocket {
    /// Does the handshake.
    pub async fn begin(tls: TlsStream<TcpStream>, host: &str) -> Result<Self> {
        let mut request = format!("wss://{host}{WEBSOCKET_PATH}").into_client_request()?;
        let protocol = "xmpp".parse()?;
        let headers = request.headers_mut();
        headers.insert("Sec-WebSocket-Protocol", protocol);
        let config = WebSocketConfig::default().read_buffer_size(BUFFER_BYTES);
        let (socket, _) = client_async_with_config(request, tls, Some(config)).await?;
        let unread = Bytes::new();
        Ok(Self { socket, unread })
    }
}

/// Converts a WebSocket message to the bytes of an XML stream.
fn to_stream_bytes(message: Bytes) -> Bytes {
    match message.get(..5) {
        // The client needs only the features that follow.
        Some(b"<open") => Bytes::new(),
        Some(b"<clos") => Bytes::from_static(b"</stream:stream>"),
        _ => message,
    }
}

/// The message for the first element or header in `bytes`, and the number of bytes consumed.
fn first_message(bytes: &[u8]) -> Option<(String, usize)> {
    let mut scanner = Scanner::default();
    let message = match scanner.next(bytes)? {
        Event::Open => {
            let to = attribute(bytes, "to").unwrap_or_default();
            format!("<open xmlns='{FRAMING}' to='{to}' version='1.0'/>")
        }
        Event::Element(range) => with_default_namespace(std::str::from_utf8(&bytes[range]).ok()?),
        Event::Close => format!("<close xmlns='{FRAMING}'/>"),
    };
    Some((message, scanner.consumable()))
}

fn to_io_error(error: Error) -> io::Error {
    match error {
        Error::Io(error) => error,
        other => io::Error::other(other),
    }
}

impl AsyncRead for WebSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.unread.is_empty() {
            match ready!(self.socket.poll_next_unpin(context)) {
                None | Some(Ok(Message::Close(_))) => return Poll::Ready(Ok(())),
                Some(Ok(Message::Text(text))) => self.unread = to_stream_bytes(text.into()),
                Some(Ok(_)) => {}
                Some(Err(error)) => return Poll::Ready(Err(to_io_error(error))),
            }
        }
        let length = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread[..length]);
        self.unread.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for WebSocket {
    /// Takes one element at a time.
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.socket.poll_ready_unpin(context)).map_err(to_io_error)?;
        let Some((message, length)) = first_message(bytes) else {
            return Poll::Ready(Err(io::ErrorKind::InvalidInput.into()));
        };
        let sent = self.socket.start_send_unpin(Message::text(message));
        Poll::Ready(sent.map(|()| length).map_err(to_io_error))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket.poll_flush_unpin(context).map_err(to_io_error)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match ready!(self.socket.poll_close_unpin(context)) {
            Ok(()) | Err(Error::ConnectionClosed) => Poll::Ready(Ok(())),
            Err(error) => Poll::Ready(Err(to_io_error(error))),
        }
    }
}

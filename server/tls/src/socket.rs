//! The socket under a TLS connection. It ends the connection at an attempt to renegotiate (RFC 6120 §5.3.5).
//!
//! rustls only answers such an attempt with a warning and does not report it. Record types are not encrypted in TLS 1.2, so the
//! attempt can be seen here.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// A record's header: type, version (two bytes), length (two bytes).
const HEADER_BYTES: u8 = 5;
/// The record type of handshake messages.
const HANDSHAKE: u8 = 22;

/// The socket of a client.
pub type ClientSocket = TlsSocket<TcpStream>;

/// Passes bytes through and follows the boundaries of incoming TLS records.
#[derive(Debug)]
pub struct TlsSocket<T> {
    socket: T,
    is_established: bool,
    /// How much of the current record's header has been read.
    header_read: u8,
    /// How much of its body is still to come.
    body_left: u16,
}

impl<T> From<T> for TlsSocket<T> {
    fn from(socket: T) -> Self {
        TlsSocket {
            socket,
            is_established: false,
            header_read: 0,
            body_left: 0,
        }
    }
}

impl<T: Unpin> TlsSocket<T> {
    fn inner(&mut self) -> Pin<&mut T> {
        Pin::new(&mut self.socket)
    }
}

impl<T> TlsSocket<T> {
    pub(crate) fn get_ref(&self) -> &T {
        &self.socket
    }

    /// To be called when the handshake is complete. From then on, a handshake record makes reading fail.
    pub(crate) fn forbid_renegotiation(&mut self) {
        self.is_established = true;
    }

    /// Follows the record boundaries in bytes that were just read. Fails at a handshake record if the handshake is already
    /// complete.
    fn inspect(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while let Some(&byte) = bytes.first() {
            if self.header_read == HEADER_BYTES {
                let skipped = self
                    .body_left
                    .min(bytes.len().try_into().unwrap_or(u16::MAX));
                self.body_left -= skipped;
                bytes = &bytes[usize::from(skipped)..];
                if self.body_left == 0 {
                    self.header_read = 0;
                }
                continue;
            }
            if self.header_read == 0 && byte == HANDSHAKE && self.is_established {
                let what = "TLS renegotiation is not supported";
                return Err(io::Error::new(io::ErrorKind::ConnectionAborted, what));
            }
            // Shifting in each header byte leaves the last two, which are the body's length.
            self.body_left = (self.body_left << 8) | u16::from(byte);
            self.header_read += 1;
            bytes = &bytes[1..];
        }
        Ok(())
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for TlsSocket<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        ready!(self.inner().poll_read(cx, buf))?;
        let inspected = self.inspect(&buf.filled()[before..]);
        Poll::Ready(inspected.inspect_err(|_| buf.set_filled(before)))
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for TlsSocket<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.inner().poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        // TLS usually hands over a single record, and `send` costs the kernel less than `writev`.
        match bufs {
            [only] => self.inner().poll_write(cx, only),
            _ => self.inner().poll_write_vectored(cx, bufs),
        }
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner().poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner().poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_handshake_record_after_the_handshake_fails() {
        let record = |kind, length: u16| {
            let body = vec![HANDSHAKE; length.into()];
            [&[kind, 3, 3][..], &length.to_be_bytes(), &body].concat()
        };
        let data = [record(23, 300), record(23, 0), record(21, 22)].concat();
        for piece in [1, 2, 7, 1_000] {
            let mut socket = TlsSocket::from(());
            socket.inspect(&record(HANDSHAKE, 40)).unwrap();
            socket.forbid_renegotiation();
            for bytes in data.chunks(piece) {
                socket.inspect(bytes).unwrap();
            }
            assert!(socket.inspect(&record(HANDSHAKE, 40)).is_err());
        }
    }
}

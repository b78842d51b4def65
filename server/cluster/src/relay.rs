//! Relays bytes over a wire, between a client's socket on this cluster member and its session at the home.
//!
//! The relay reads from the client only as much as it has credit for, and returns credit to the home only for bytes that it has
//! flushed to the client. A slow reader on either side therefore slows down the sender, and does not fill this member's memory.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};

use crate::wire::{Ending, TakeOutcome, WINDOW_BYTES, WireEnd};

thread_local! {
    /// A shared read buffer, so that an idle client needs none of its own.
    static SCRATCH: RefCell<Box<[u8; WINDOW_BYTES]>> = RefCell::new(Box::new([0; WINDOW_BYTES]));
}

/// Relays in both directions until both are closed or either breaks. If the wire breaks, the socket is closed without a closing
/// tag, so the client sees a lost connection and reconnects. If the session moves, the home *gives the client back*; this then
/// returns the stream's state, which the caller forwards to the next home.
pub async fn relay<T: AsyncRead + AsyncWrite + Unpin>(client: T, home: WireEnd) -> Option<Bytes> {
    // Normally a wire confirms that flushed bytes have been passed on. That is not needed for the client's data, because the
    // session acknowledges it itself.
    home.relax();
    let mut relay = Relay {
        client,
        home,
        waiting: BytesMut::new(),
        unflushed: 0,
        client_ended: false,
        home_ended: false,
        is_given_back: false,
    };
    // Errors need no report: the other side notices that its connection has closed.
    std::future::poll_fn(|cx| relay.poll(cx)).await.ok()?;
    if !relay.is_given_back {
        return None;
    }
    // Flush the session's last output to the client. If the client does not read, the home eventually breaks the wire, which ends
    // this wait.
    let flushed = |cx: &mut Context<'_>| match relay.poll_flush(cx) {
        Poll::Pending => relay.home.poll_broken(cx).map(|()| None),
        Poll::Ready(flushed) => Poll::Ready(flushed.ok()),
    };
    std::future::poll_fn(flushed).await?;
    // Closing tells the home that no more of the client's bytes follow. The rest of what the home sends is the stream's state.
    relay.home.close();
    let mut state = Vec::new();
    relay.home.read_to_end(&mut state).await.ok()?;
    Some(state.into())
}

struct Relay<T> {
    client: T,
    home: WireEnd,
    /// Bytes for the client that the socket has not accepted yet.
    waiting: BytesMut,
    /// Bytes that the socket has accepted but may not have flushed.
    unflushed: usize,
    client_ended: bool,
    home_ended: bool,
    is_given_back: bool,
}

impl<T: AsyncRead + AsyncWrite + Unpin> Relay<T> {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let to_client = self.poll_to_client(cx)?;
        if self.is_given_back {
            return Poll::Ready(Ok(()));
        }
        let to_home = self.poll_to_home(cx)?;
        if to_client.is_ready() && to_home.is_ready() {
            return Poll::Ready(Ok(()));
        }
        // If the client keeps sending or does not read, the home breaks the wire after a timeout.
        self.home.poll_broken(cx).map(Ok)
    }

    fn poll_to_client(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.home_ended && !self.is_given_back {
            if !self.waiting.is_empty() {
                let client = Pin::new(&mut self.client);
                let written = ready!(client.poll_write(cx, &self.waiting))?;
                if written == 0 {
                    return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
                }
                self.waiting.advance(written);
                // Free the buffer, so that an idle client holds none.
                if self.waiting.is_empty() {
                    self.waiting = BytesMut::new();
                }
                self.unflushed += written;
                continue;
            }
            match self.home.poll_take(cx) {
                Poll::Ready(TakeOutcome::Bytes(bytes)) => self.waiting = bytes,
                Poll::Ready(TakeOutcome::Back) => self.is_given_back = true,
                Poll::Ready(TakeOutcome::End(Ending::Broken)) => {
                    return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
                }
                Poll::Ready(TakeOutcome::End(Ending::Closed)) => {
                    ready!(self.poll_flush(cx))?;
                    ready!(Pin::new(&mut self.client).poll_shutdown(cx))?;
                    self.home_ended = true;
                }
                Poll::Pending => {
                    ready!(self.poll_flush(cx))?;
                    return Poll::Pending;
                }
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Flushes the socket, and then returns the credit for the flushed bytes to the home.
    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.unflushed > 0 {
            ready!(Pin::new(&mut self.client).poll_flush(cx))?;
            self.home.passed_on(std::mem::take(&mut self.unflushed));
        }
        Poll::Ready(Ok(()))
    }

    fn poll_to_home(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.client_ended {
            // The credit never exceeds `WINDOW_BYTES`, so it fits the shared buffer.
            let credit = ready!(self.home.poll_credit(cx))?;
            let read = SCRATCH.with_borrow_mut(|scratch| {
                let mut buf = ReadBuf::new(&mut scratch[..credit]);
                ready!(Pin::new(&mut self.client).poll_read(cx, &mut buf))?;
                if !buf.filled().is_empty() {
                    self.home.send(buf.filled());
                }
                Poll::Ready(io::Result::Ok(buf.filled().len()))
            });
            if ready!(read)? == 0 {
                self.client_ended = true;
                self.home.close();
            }
        }
        Poll::Ready(Ok(()))
    }
}

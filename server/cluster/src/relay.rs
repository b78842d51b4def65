//! Relays bytes over a wire, between a client's socket on this cluster member and its session at the home.
//!
//! The relay reads from the client only as much as it has credit for, and returns credit to the home only for bytes that it has
//! flushed to the client. A slow reader on either side therefore slows down the sender, and does not fill this member's memory.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use eider_base::byte_stream::Interrupted;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::time::timeout;

use crate::wire::{Ending, TakeOutcome, WINDOW_BYTES, WireEnd};

thread_local! {
    /// A shared read buffer, so that an idle client needs none of its own.
    static SCRATCH: RefCell<Box<[u8; WINDOW_BYTES]>> = RefCell::new(Box::new([0; WINDOW_BYTES]));
}

/// How long a client has to read the last output of a home that has failed.
const LAST_OUTPUT_TIMEOUT: Duration = Duration::from_secs(15);

/// Why a relay has ended.
#[derive(Debug, PartialEq, Eq)]
pub enum RelayEnd {
    /// Both directions are closed, or one has broken.
    Over,
    /// The session has moved, and the home has *given the client back* with this state, which is meant for the next home.
    GivenBack(Bytes),
    /// The link to the home is gone, and the client has received all output.
    Interrupted(Interrupted),
}

/// Like [`relay_client`], for a stream that cannot follow a session. Returns its state if it is given back.
pub async fn relay<T: AsyncRead + AsyncWrite + Unpin>(client: T, home: WireEnd) -> Option<Bytes> {
    match relay_client(client, home).await {
        RelayEnd::GivenBack(state) => Some(state),
        RelayEnd::Over | RelayEnd::Interrupted(_) => None,
    }
}

/// Relays in both directions until both are closed or either breaks. If the wire breaks, no closing tag is written, so the client
/// sees a lost connection and reconnects when the caller drops its socket.
pub async fn relay_client<T: AsyncRead + AsyncWrite + Unpin>(client: T, home: WireEnd) -> RelayEnd {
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
        is_home_gone: false,
        is_given_back: false,
    };
    // Errors need no report: the other side notices that its connection has closed.
    let outcome = poll_fn(|cx| relay.poll(cx)).await;
    // Boxed, so that an idle client needs no memory for these futures.
    if outcome.is_ok()
        && relay.is_given_back
        && let Some(state) = Box::pin(relay.read_state()).await
    {
        return RelayEnd::GivenBack(state);
    }
    let interrupted = Box::pin(relay.finish_interrupted()).await;
    interrupted.map_or(RelayEnd::Over, RelayEnd::Interrupted)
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
    /// The wire is broken, and the socket has accepted all its bytes.
    is_home_gone: bool,
    is_given_back: bool,
}

impl<T: AsyncRead + AsyncWrite + Unpin> Relay<T> {
    /// Reads the state of a stream that is given back.
    async fn read_state(&mut self) -> Option<Bytes> {
        // Flush the session's last output to the client. If the client does not read, the home eventually breaks the wire, which
        // ends this wait.
        let flushed = |cx: &mut Context<'_>| match self.poll_flush(cx) {
            Poll::Pending => self.home.poll_broken(cx).map(|()| None),
            Poll::Ready(flushed) => Poll::Ready(flushed.ok()),
        };
        poll_fn(flushed).await?;
        // Closing tells the home that no more of the client's bytes follow. The rest of what the home sends is the stream's
        // state.
        self.home.close();
        let mut state = Vec::new();
        self.home.read_to_end(&mut state).await.ok()?;
        Some(state.into())
    }

    /// If the stream can follow its session, writes the output that has arrived, because the last mark counts all of it as sent.
    async fn finish_interrupted(&mut self) -> Option<Interrupted> {
        if self.client_ended {
            return None;
        }
        let interrupted = self.home.take_interrupted()?;
        let writing = async {
            let _ = poll_fn(|cx| self.poll_to_client(cx)).await;
            let is_complete = self.is_home_gone || self.is_given_back;
            is_complete && poll_fn(|cx| self.poll_flush(cx)).await.is_ok()
        };
        let is_written = timeout(LAST_OUTPUT_TIMEOUT, writing).await == Ok(true);
        is_written.then_some(interrupted)
    }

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
                    self.is_home_gone = true;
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

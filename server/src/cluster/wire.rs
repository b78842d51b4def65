//! One end of a wire: the way between a client's socket at one member and its session at another.
//!
//! Both ends are the same. What is sent takes credit, which the other end gives back once it has passed the bytes on;
//! so a wire that nobody reads holds a bounded amount, and a flush means that all has been taken.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::{Buf, Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::link::Outbox;
use super::wire_frame::{Frame, Name};

/// Bytes of one direction that are sent and not passed on yet.
pub const WINDOW_BYTES: usize = 32 * 1024;
/// Credit is given back in such parts where nobody waits for it.
const PART_BYTES: usize = WINDOW_BYTES / 2;

/// How the other end has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// It sends nothing more.
    Closed,
    /// It is gone, and whatever was under way with it.
    Broken,
}

#[derive(Default)]
struct State {
    /// Copied: a frame as it came keeps alive what came beside it, however small it is.
    arrived: BytesMut,
    /// So many of these bytes came before the peer gave the client back.
    back: Option<usize>,
    /// The peer sends nothing behind what has arrived.
    closed: bool,
    /// The peer's end is gone: nobody takes what is sent.
    gone: bool,
    /// Bytes that may still be sent.
    credit: usize,
    /// Passed on, and not given back yet.
    owed: usize,
    /// The peer does not wait for a flush: what it sends is acknowledged by other means.
    peer_relaxed: bool,
    /// Nor does this end.
    relaxed: bool,
    shut: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

/// What the link knows of a wire.
pub struct Wire {
    name: Name,
    outbox: Outbox,
    state: Mutex<State>,
}

impl State {
    /// How the other end has ended, once nothing of it is left to be read; waits while it has not.
    fn poll_ending(&mut self, cx: &mut Context<'_>) -> Poll<Ending> {
        if self.closed {
            return Poll::Ready(Ending::Closed);
        }
        if self.gone {
            return Poll::Ready(Ending::Broken);
        }
        self.reader = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl Wire {
    /// A wire that is open on both sides.
    pub fn new(name: Name, outbox: Outbox) -> Arc<Wire> {
        let state = State {
            credit: WINDOW_BYTES,
            ..State::default()
        };
        Arc::new(Wire {
            name,
            outbox,
            state: Mutex::new(state),
        })
    }

    /// Bytes have come; false where they are more than the peer may send.
    pub fn arrived(&self, bytes: &[u8]) -> bool {
        let mut state = self.state.lock();
        if state.arrived.len() + state.owed + bytes.len() > WINDOW_BYTES {
            return false;
        }
        state.arrived.extend_from_slice(bytes);
        wake(&mut state.reader);
        true
    }

    /// The peer has passed bytes on.
    pub fn credited(&self, bytes: usize) {
        let mut state = self.state.lock();
        state.credit = (state.credit + bytes).min(WINDOW_BYTES);
        wake(&mut state.writer);
    }

    /// The peer waits for flushes, or does not any more.
    pub fn relaxed(&self, relaxed: bool) {
        let mut state = self.state.lock();
        state.peer_relaxed = relaxed;
        self.return_credit(&mut state);
    }

    /// Gives credit back: at once, or where the peer does not wait for it, half a window in one frame.
    fn return_credit(&self, state: &mut State) {
        let least = if state.peer_relaxed { PART_BYTES } else { 1 };
        if state.owed >= least {
            let owed = std::mem::take(&mut state.owed);
            self.outbox.send(Frame::Credit(self.name, owed as u32));
        }
    }

    /// The peer gives the client back.
    pub fn given_back(&self) {
        let mut state = self.state.lock();
        state.back = Some(state.arrived.len());
        wake(&mut state.reader);
    }

    /// The other end has ended.
    pub fn ended(&self, how: Ending) {
        let mut state = self.state.lock();
        match how {
            Ending::Closed => state.closed = true,
            Ending::Broken => state.gone = true,
        }
        wake(&mut state.reader);
        wake(&mut state.writer);
    }
}

fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}

/// What is read of a wire.
pub enum Taken {
    /// Bytes; to be given back by [`WireEnd::passed_on`].
    Bytes(BytesMut),
    /// What follows is not for the client: see [`WireEnd::give_back`].
    Back,
    /// The end, behind all bytes.
    End(Ending),
}

/// See the module's documentation. Dropped, it breaks the wire.
pub struct WireEnd(Arc<Wire>);

impl std::fmt::Debug for WireEnd {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "End({:?})", self.0.name)
    }
}

impl WireEnd {
    /// The end of a wire that the link has noted.
    pub fn of(wire: Arc<Wire>) -> WireEnd {
        WireEnd(wire)
    }

    /// All bytes that have come.
    pub fn poll_take(&self, cx: &mut Context<'_>) -> Poll<Taken> {
        let mut state = self.0.state.lock();
        match state.back.take() {
            Some(0) => return Poll::Ready(Taken::Back),
            Some(before) => {
                state.back = Some(0);
                return Poll::Ready(Taken::Bytes(state.arrived.split_to(before)));
            }
            None => {}
        }
        if !state.arrived.is_empty() {
            return Poll::Ready(Taken::Bytes(std::mem::take(&mut state.arrived)));
        }
        state.poll_ending(cx).map(Taken::End)
    }

    /// Ready once the other end is gone.
    pub fn poll_broken(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut state = self.0.state.lock();
        if state.gone {
            return Poll::Ready(());
        }
        state.reader = Some(cx.waker().clone());
        Poll::Pending
    }

    /// What was taken has gone on: the peer may send as much again.
    pub fn passed_on(&self, bytes: usize) {
        let mut state = self.0.state.lock();
        state.owed += bytes;
        self.0.return_credit(&mut state);
    }

    /// Flushes need not wait any more until all is passed on: the client acknowledges what it has taken.
    pub fn relax(&self) {
        let mut state = self.0.state.lock();
        if !std::mem::replace(&mut state.relaxed, true) {
            self.0.outbox.send(Frame::Relax(self.0.name));
        }
    }

    /// Gives the client back to the member that has its socket: that closes its direction, and what is sent from now on is for
    /// that member.
    pub fn give_back(&self) {
        self.0.outbox.send(Frame::Back(self.0.name));
    }

    /// How many bytes may be sent now; waits while there are none.
    pub fn poll_credit(&self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let mut state = self.0.state.lock();
        if state.gone || state.shut {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        if state.credit == 0 {
            state.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(Ok(state.credit))
    }

    /// Sends bytes, no more than there is credit for.
    pub fn send(&self, bytes: &[u8]) {
        let mut state = self.0.state.lock();
        state.credit = state.credit.saturating_sub(bytes.len());
        self.0
            .outbox
            .send(Frame::Bytes(self.0.name, Bytes::copy_from_slice(bytes)));
    }

    /// Nothing more is sent.
    pub fn close(&self) {
        let mut state = self.0.state.lock();
        if !std::mem::replace(&mut state.shut, true) {
            self.0.outbox.send(Frame::Close(self.0.name));
        }
    }
}

impl Drop for WireEnd {
    fn drop(&mut self) {
        let gone = self.0.state.lock().gone;
        self.0.outbox.forget(self.0.name, !gone);
    }
}

impl AsyncRead for WireEnd {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut state = self.0.state.lock();
        if state.arrived.is_empty() {
            return state.poll_ending(cx).map(|ending| match ending {
                Ending::Closed => Ok(()),
                Ending::Broken => Err(io::ErrorKind::ConnectionReset.into()),
            });
        }
        let taken = state.arrived.len().min(buf.remaining());
        buf.put_slice(&state.arrived[..taken]);
        state.arrived.advance(taken);
        if state.arrived.is_empty() {
            // One that is idle has no buffer.
            state.arrived = BytesMut::new();
        }
        state.owed += taken;
        self.0.return_credit(&mut state);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for WireEnd {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let credit = std::task::ready!(self.poll_credit(cx))?;
        let sent = buf.len().min(credit);
        self.send(&buf[..sent]);
        Poll::Ready(Ok(sent))
    }

    /// Ready once the other end has passed everything on: what counts as paid when it is written is with its client. One
    /// that is relaxed is ready at once.
    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.0.state.lock();
        if state.gone {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        if state.credit < WINDOW_BYTES && !state.relaxed {
            state.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(Ok(()))
    }

    /// Waits for the last words to be passed on: what is dropped then cuts nothing off.
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let relaxed = std::mem::take(&mut self.0.state.lock().relaxed);
        if relaxed {
            self.0.outbox.send(Frame::Hurry(self.0.name));
        }
        std::task::ready!(self.as_mut().poll_flush(cx))?;
        self.close();
        Poll::Ready(Ok(()))
    }
}

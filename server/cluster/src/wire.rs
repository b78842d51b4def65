//! A wire: one of many byte streams on the link between two cluster members, for example between a client's socket on one member
//! and its session on the other.
//!
//! The two ends are symmetric. An end gets new credit only once the other end has passed its bytes on. A wire that nobody reads
//! therefore buffers a bounded amount, and a completed flush means that everything has been passed on. An end that is *relaxed*
//! does not wait for that in a flush.
//!
//! Each member has a `Wire`, which its link feeds with the frames that arrive, and a `WireEnd` for the code that uses the stream.
//! Reading it through `AsyncRead` counts as passing the bytes on. The member that has a client's socket uses `poll_take` instead,
//! and calls `passed_on` only after it has written the bytes to the client.
//!
//! When a session moves to another member, it *gives its client back* to the member that has the socket. This puts a boundary
//! into the stream. The bytes before it are still output for the client. Those after it are the state of the client's stream,
//! which the member with the socket reads itself.
//!
//! If the home fails instead, the wire is *lost* with its link. The member with the socket then uses the wire's [`Trail`].

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::{Buf, Bytes, BytesMut};
use eider_base::byte_stream::{Interrupted, Mark, Relayed};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::link::SendQueue;
use crate::trail::Trail;
use crate::wire_frame::{Frame, WireId};

/// The flow control window: the bytes per direction that may be sent but not passed on yet.
pub const WINDOW_BYTES: usize = 32 * 1024;
/// The window after [`WireEnd::widen`].
const WIDE_WINDOW_BYTES: usize = 16 * WINDOW_BYTES;
/// If the peer does not wait for flushes, credit is returned only once this much has accumulated, which saves frames.
const PART_BYTES: usize = WINDOW_BYTES / 2;

/// How the other end has finished.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// It has closed its direction in an orderly way.
    Closed,
    /// It is gone, and data in transit may be lost.
    Broken,
}

#[derive(Default)]
struct State {
    /// Received bytes. They are copied, because even a small slice of a frame would keep the whole receive buffer alive.
    received: BytesMut,
    /// Set after the peer's [`WireEnd::give_back`]: the number of bytes in `received` that are still meant for the client.
    bytes_before_give_back: Option<usize>,
    /// The peer sends nothing after what has arrived.
    peer_closed: bool,
    /// The peer's end is gone, so nothing more can be sent.
    peer_gone: bool,
    /// It is gone because the link is, and has not broken the wire on purpose.
    is_lost: bool,
    /// The peer is not notified when this end is dropped.
    is_abandoned: bool,
    /// This end accepts [`WIDE_WINDOW_BYTES`].
    is_wide: bool,
    /// The window that the peer accepts.
    window: usize,
    /// Bytes that may still be sent.
    credit: usize,
    /// Bytes that were passed on, and whose credit has not been returned yet.
    credit_to_return: usize,
    /// The peer does not wait for flushes, because its data is acknowledged by other means.
    peer_relaxed: bool,
    /// This end does not wait for flushes.
    relaxed: bool,
    /// Written bytes may be held back until a flush.
    corked: bool,
    write_closed: bool,
    /// The peer has called [`Relayed::announce_resumable`].
    is_resumable: bool,
    /// At the home: the next mark, and the number of bytes that must be sent with it or before it.
    next_mark: Option<(usize, Mark)>,
    /// At the member that has a client's socket.
    trail: Option<Box<Trail>>,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

/// The state of a wire that is shared between its link and its [`WireEnd`].
pub struct Wire {
    id: WireId,
    send_queue: SendQueue,
    state: Mutex<State>,
}

impl State {
    /// Counts bytes that are being sent, and returns the mark that belongs at their end. A mark that falls inside them is
    /// dropped.
    fn take_mark(&mut self, sent: usize) -> Option<Mark> {
        let (before, mark) = self.next_mark.take()?;
        if sent < before {
            self.next_mark = Some((before - sent, mark));
        }
        (sent == before).then_some(mark)
    }

    /// Polls for the other end to finish. Call it only when no received bytes are left.
    fn poll_ending(&mut self, cx: &mut Context<'_>) -> Poll<Ending> {
        if self.peer_closed {
            return Poll::Ready(Ending::Closed);
        }
        if self.peer_gone {
            return Poll::Ready(Ending::Broken);
        }
        self.reader = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl Wire {
    /// A wire that is open on both sides.
    pub fn new(id: WireId, send_queue: SendQueue, trail: Option<Trail>) -> Arc<Wire> {
        let state = State {
            window: WINDOW_BYTES,
            credit: WINDOW_BYTES,
            trail: trail.map(Box::new),
            ..State::default()
        };
        Arc::new(Wire {
            id,
            send_queue,
            state: Mutex::new(state),
        })
    }

    /// Buffers received bytes, which may end with a mark. Returns false if the peer has exceeded its window.
    pub fn on_bytes(&self, bytes: &[u8], mark: Option<Mark>) -> bool {
        let mut state = self.state.lock();
        let window = if state.is_wide {
            WIDE_WINDOW_BYTES
        } else {
            WINDOW_BYTES
        };
        if state.received.len() + state.credit_to_return + bytes.len() > window {
            return false;
        }
        if let Some(trail) = &mut state.trail {
            trail.on_output(mark);
        }
        state.received.extend_from_slice(bytes);
        wake(&mut state.reader);
        true
    }

    /// Adds the credit for bytes that the peer has passed on.
    pub fn on_credit(&self, bytes: usize) {
        let mut state = self.state.lock();
        state.credit = (state.credit + bytes).min(state.window);
        wake(&mut state.writer);
    }

    /// Records that the peer accepts a window of this size.
    pub fn on_window(&self, bytes: usize) {
        let mut state = self.state.lock();
        let growth = bytes.saturating_sub(state.window);
        state.window += growth;
        state.credit += growth;
        wake(&mut state.writer);
    }

    /// Records the resumption id that the peer's marks belong to.
    pub fn on_session(&self, id: &[u8]) {
        if let Some(trail) = &mut self.state.lock().trail {
            trail.on_session(id);
        }
    }

    /// Records whether the peer has stopped waiting for flushes.
    pub fn set_peer_relaxed(&self, relaxed: bool) {
        let mut state = self.state.lock();
        state.peer_relaxed = relaxed;
        self.return_credit(&mut state);
    }

    /// Sends the accumulated credit to the peer: at once if the peer waits for it in its flushes, and otherwise only when it has
    /// reached half a window.
    fn return_credit(&self, state: &mut State) {
        let least = if state.peer_relaxed { PART_BYTES } else { 1 };
        if state.credit_to_return >= least {
            let credit_to_return = std::mem::take(&mut state.credit_to_return);
            self.send_queue
                .send_soon(Frame::Credit(self.id, credit_to_return as u32));
        }
    }

    /// Records that the peer has called [`WireEnd::give_back`], so the bytes that arrive from now on are not for the client.
    pub fn on_give_back(&self) {
        let mut state = self.state.lock();
        state.bytes_before_give_back = Some(state.received.len());
        if let Some(trail) = &mut state.trail {
            trail.on_give_back();
        }
        wake(&mut state.reader);
    }

    pub fn on_resumable(&self) {
        self.state.lock().is_resumable = true;
    }

    /// Records that the link is gone.
    pub fn on_link_lost(&self) {
        self.state.lock().is_lost = true;
        self.on_end(Ending::Broken);
    }

    /// Records that the other end has finished.
    pub fn on_end(&self, how: Ending) {
        let mut state = self.state.lock();
        match how {
            Ending::Closed => state.peer_closed = true,
            Ending::Broken => state.peer_gone = true,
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

/// The result of [`WireEnd::poll_take`].
pub enum TakeOutcome {
    /// Received bytes. The caller returns their credit with [`WireEnd::passed_on`].
    Bytes(BytesMut),
    /// The peer has called [`WireEnd::give_back`], and all bytes for the client have been taken.
    Back,
    /// The other end has finished, and all its bytes have been taken.
    End(Ending),
}

/// One end of a wire, usable as an async byte stream. Dropping it breaks the wire.
pub struct WireEnd(Arc<Wire>);

impl std::fmt::Debug for WireEnd {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "WireEnd({:?})", self.0.id)
    }
}

impl WireEnd {
    /// The end of a wire that is registered with its link.
    pub fn of(wire: Arc<Wire>) -> WireEnd {
        WireEnd(wire)
    }

    /// Returns a test of whether the client's session has become resumable. It can be used while this end is relaying.
    pub fn resumable_test(&self) -> impl Fn() -> bool + Send + use<> {
        let wire = self.0.clone();
        move || wire.state.lock().is_resumable
    }

    /// Takes the trail, if the link is gone and the state of the client's stream is certain.
    pub fn take_interrupted(&self) -> Option<Interrupted> {
        let mut state = self.0.state.lock();
        if !state.is_lost || state.peer_closed {
            return None;
        }
        state.trail.take()?.into_interrupted()
    }

    /// Lets the peer send much more before it needs credit. A wire that all sessions share would otherwise need hundreds of round
    /// trips for the burst after a failover, and everything behind that burst would wait.
    pub fn widen(&self) {
        self.0.state.lock().is_wide = true;
        let window = Frame::Window(self.0.id, WIDE_WINDOW_BYTES as u32);
        self.0.send_queue.send(window);
    }

    /// Takes the received bytes without returning their credit.
    pub fn poll_take(&self, cx: &mut Context<'_>) -> Poll<TakeOutcome> {
        let mut state = self.0.state.lock();
        // After the peer has given the client back, return the bytes before that boundary first, and `Back` at the next call. The
        // bytes after the boundary stay in the buffer until then.
        match state.bytes_before_give_back.take() {
            Some(0) => return Poll::Ready(TakeOutcome::Back),
            Some(before) => {
                state.bytes_before_give_back = Some(0);
                return Poll::Ready(TakeOutcome::Bytes(state.received.split_to(before)));
            }
            None => {}
        }
        if !state.received.is_empty() {
            return Poll::Ready(TakeOutcome::Bytes(std::mem::take(&mut state.received)));
        }
        state.poll_ending(cx).map(TakeOutcome::End)
    }

    /// Ready once the other end is gone.
    pub fn poll_broken(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut state = self.0.state.lock();
        if state.peer_gone {
            return Poll::Ready(());
        }
        state.reader = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Reports that taken bytes have been passed on, so that the peer may send as many again.
    pub fn passed_on(&self, bytes: usize) {
        let mut state = self.0.state.lock();
        state.credit_to_return += bytes;
        self.0.return_credit(&mut state);
    }

    /// Makes flushes complete at once, for data that needs no confirmation or is acknowledged by other means.
    pub fn relax(&self) {
        let mut state = self.0.state.lock();
        if !std::mem::replace(&mut state.relaxed, true) {
            self.0.send_queue.send(Frame::Relax(self.0.id));
        }
    }

    /// Undoes [`WireEnd::relax`]. The next flush also waits for the bytes that were written before.
    pub fn hurry(&self) {
        let mut state = self.0.state.lock();
        if std::mem::take(&mut state.relaxed) {
            self.0.send_queue.send(Frame::Hurry(self.0.id));
        }
    }

    /// Lets the link hold written bytes back briefly, unless they are flushed.
    pub fn cork(&self) {
        self.0.state.lock().corked = true;
    }

    /// Gives the client back to the member that has its socket. That member closes its direction, and reads everything that is
    /// sent from now on itself instead of forwarding it.
    pub fn give_back(&self) {
        self.0.send_queue.send(Frame::Back(self.0.id));
    }

    /// The number of bytes that may be sent now, at most [`WINDOW_BYTES`]. Pending while there is no credit.
    pub fn poll_credit(&self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let mut state = self.0.state.lock();
        if state.peer_gone || state.write_closed {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        if state.credit == 0 {
            state.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(Ok(state.credit.min(WINDOW_BYTES)))
    }

    /// The sent bytes whose credit has not been returned.
    pub fn unconfirmed_bytes(&self) -> usize {
        let state = self.0.state.lock();
        state.window - state.credit
    }

    /// Sends bytes. The caller must not exceed the credit.
    pub fn send(&self, bytes: &[u8]) {
        let mut state = self.0.state.lock();
        state.credit = state.credit.saturating_sub(bytes.len());
        if let Some(trail) = &mut state.trail {
            trail.on_input(bytes);
        }
        let data = Bytes::copy_from_slice(bytes);
        let frame = match state.take_mark(bytes.len()) {
            Some(mark) => Frame::Marked(self.0.id, mark, data),
            None => Frame::Bytes(self.0.id, data),
        };
        if state.corked {
            self.0.send_queue.send_soon(frame)
        } else {
            self.0.send_queue.send(frame)
        }
    }

    /// Closes the sending direction.
    pub fn close(&self) {
        let mut state = self.0.state.lock();
        if !std::mem::replace(&mut state.write_closed, true) {
            self.0.send_queue.send(Frame::Close(self.0.id));
        }
    }
}

impl Drop for WireEnd {
    fn drop(&mut self) {
        let state = self.0.state.lock();
        let is_silent = state.peer_gone || state.is_abandoned;
        drop(state);
        self.0.send_queue.forget(self.0.id, !is_silent);
    }
}

impl Relayed for WireEnd {
    fn announce_resumable(&self) {
        self.0.send_queue.send_soon(Frame::Resumable(self.0.id));
    }

    fn name_session(&self, id: &str) {
        let id = Bytes::copy_from_slice(id.as_bytes());
        self.0.send_queue.send_soon(Frame::Session(self.0.id, id));
    }

    fn mark_after(&self, bytes: usize, mark: Mark) {
        self.0.state.lock().next_mark = Some((bytes, mark));
    }

    fn abandon(&self) {
        self.0.state.lock().is_abandoned = true;
    }

    fn confirm_writes(&self, is_wanted: bool) {
        if is_wanted {
            self.hurry();
        } else {
            self.relax();
        }
    }

    fn unconfirmed_bytes(&self) -> usize {
        WireEnd::unconfirmed_bytes(self)
    }

    fn give_back(&self) {
        WireEnd::give_back(self);
    }
}

impl AsyncRead for WireEnd {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut state = self.0.state.lock();
        if state.received.is_empty() {
            return state.poll_ending(cx).map(|ending| match ending {
                Ending::Closed => Ok(()),
                Ending::Broken => Err(io::ErrorKind::ConnectionReset.into()),
            });
        }
        let taken = state.received.len().min(buf.remaining());
        buf.put_slice(&state.received[..taken]);
        state.received.advance(taken);
        if state.received.is_empty() {
            // Free the buffer, so that an idle wire uses no memory for it.
            state.received = BytesMut::new();
        }
        state.credit_to_return += taken;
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

    /// Ready once the other end has passed everything on, so that a message which counts as delivered when written has really
    /// reached the client's socket. After [`WireEnd::relax`] it is ready at once.
    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.0.state.lock();
        if state.peer_gone {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        if state.corked {
            self.0.send_queue.flush();
        }
        if state.credit < state.window && !state.relaxed {
            state.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(Ok(()))
    }

    /// Waits until the last bytes are passed on, even on a relaxed wire, so that dropping the end afterwards loses nothing.
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.hurry();
        std::task::ready!(self.as_mut().poll_flush(cx))?;
        self.close();
        Poll::Ready(Ok(()))
    }
}

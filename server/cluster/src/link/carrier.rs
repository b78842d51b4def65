//! Sends and receives the frames of a link between two cluster members, and resumes the link when its TCP connection breaks.
//!
//! Each end keeps the frames that the other has not confirmed. A new connection starts with the number of frames that each end
//! has received, so the link resumes without loss or duplicates.
//!
//! That first frame is a *hello*. It also names the link: `own` is the sender's number for its end, and `peer` is the number that
//! it remembers for the other end, or 0 for a new link. A link resumes only if both hellos name the same two ends.
//!
//! For each connection, the caller either creates a `Carrier` or, if it has kept one from the previous connection, calls
//! `handshake` on that. It then calls `run`. A new carrier has nothing to resend, so it skips the handshake: `run` sends its
//! hello, and reads the peer's hello among the other frames. Hellos and confirmations are *control frames*, which are neither
//! counted nor resent.
//!
//! All other frames belong to wires. A write is expensive, so frames are first queued on the connection and then flushed
//! together. `Pace` decides when.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use raft_store::ids::Incarnation;
use raft_store::{Channel, ChannelReceiver, ChannelSender, SendError};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::pace::{FlushTime, Pace};
use super::{Link, Queued, arrived};
use crate::wire::WireEnd;
use crate::wire_frame::{ControlFrame, Frame};

/// Received frames are confirmed after this many bytes. Each frame counts as its length plus [`FRAME_BYTES`].
const CONFIRM_BYTES: usize = 64 * 1024;
/// The memory overhead of keeping one frame.
const FRAME_BYTES: usize = 256;

/// Called for each wire that the peer opens, with its purpose. Must not block.
pub type Opened = Arc<dyn Fn(Bytes, WireEnd) + Send + Sync>;

/// The state that a link needs to resume on a new connection.
#[derive(Default)]
struct ResumeState {
    /// The peer's number for its end, once its hello has arrived.
    peer: Option<u64>,
    /// Frames that were sent but not confirmed yet.
    unconfirmed_frames: VecDeque<Frame>,
    /// The number of sent frames that the peer has confirmed. Like `received`, it counts over all connections of the link.
    confirmed: u64,
    received: u64,
}

impl ResumeState {
    /// Forgets the frames that have arrived. `received` is the total that the peer reports.
    fn confirm(&mut self, received: u64) {
        let newly =
            (received.saturating_sub(self.confirmed) as usize).min(self.unconfirmed_frames.len());
        self.unconfirmed_frames.drain(..newly);
        self.confirmed += newly as u64;
    }
}

/// Owns a link, and moves its frames over one connection at a time. Dropping it closes the link and breaks all wires.
pub struct Carrier {
    link: Arc<Link>,
    outgoing: mpsc::UnboundedReceiver<Queued>,
    opened: Opened,
    /// Distinguishes this link from earlier ones to the same run. Starts at 1.
    number: u64,
    state: Mutex<ResumeState>,
    /// Whether `handshake` has already sent the hello on the connection that `run` gets next.
    has_sent_hello: bool,
}

impl Carrier {
    /// Creates a new link to the run `peer`.
    pub fn new(peer: Incarnation, number: u64, opened: Opened) -> Carrier {
        let (link, outgoing) = Link::new(peer);
        Carrier {
            link: Arc::new(link),
            outgoing,
            opened,
            number,
            state: Mutex::default(),
            has_sent_hello: false,
        }
    }

    /// The link that this carrier serves.
    pub fn link(&self) -> &Arc<Link> {
        &self.link
    }

    /// Whether the link can resume on another connection. That needs the peer's number, and so the peer's hello.
    pub fn can_resume(&self) -> bool {
        self.state.lock().peer.is_some()
    }

    /// Exchanges hellos on a new connection. Returns this carrier if the peer has kept its end too, or if the connection breaks
    /// meanwhile. Otherwise returns the carrier of a new link, whose end has the number `number`.
    pub async fn handshake(mut self, channel: &mut Channel, number: u64) -> Carrier {
        let (peer, received) = {
            let state = self.state.lock();
            (state.peer.unwrap_or_default(), state.received)
        };
        let own = self.number;
        self.has_sent_hello = true;
        let hello = ControlFrame::Hello {
            own,
            peer,
            received,
        }
        .encode();
        let _ = channel.sender.send(&hello).await;
        let Ok(answer) = channel.receiver.receive().await else {
            return self;
        };
        let peer_number = match ControlFrame::decode(&answer) {
            Some(ControlFrame::Hello {
                own: theirs,
                peer: ours,
                received,
            }) if (theirs, ours) == (peer, own) => {
                self.state.lock().confirm(received);
                tracing::info!(run = %self.link.peer, "resumed the link to a member after a disconnect");
                return self;
            }
            // The peer has given up the old link, and this hello already starts the new one.
            Some(ControlFrame::Hello { own, peer: 0, .. }) => Some(own),
            // The peer tries to resume another link. It sees the same mismatch, and sends the hello of a new link next.
            _ => None,
        };
        let new = Carrier::new(self.link.peer, number, self.opened.clone());
        new.state.lock().peer = peer_number;
        new
    }

    /// Carries frames until the connection closes. `count_write` is called for each flush of queued frames.
    pub async fn run(&mut self, channel: Channel, count_write: &(dyn Fn() + Sync)) {
        let Channel { sender, receiver } = channel;
        if !std::mem::take(&mut self.has_sent_hello) {
            let (own, peer, received) = (self.number, 0, 0);
            let _ = sender
                .send(
                    &ControlFrame::Hello {
                        own,
                        peer,
                        received,
                    }
                    .encode(),
                )
                .await;
        }
        let connection = Connection {
            link: &self.link,
            state: &self.state,
            sender: &sender,
            count_write,
        };
        tokio::select! {
            _ = connection.write(&mut self.outgoing) => {}
            () = connection.read(receiver, &self.opened) => {}
        }
    }
}

impl Drop for Carrier {
    fn drop(&mut self) {
        // Close the queue first, so that a wire opened from now on sees that the link is gone.
        self.outgoing.close();
        self.link.send_queue.lose_all();
    }
}

/// The state that the writer and the reader of one connection share.
struct Connection<'a> {
    link: &'a Link,
    state: &'a Mutex<ResumeState>,
    sender: &'a ChannelSender,
    count_write: &'a (dyn Fn() + Sync),
}

impl Connection<'_> {
    /// Resends the unconfirmed frames, and then sends new ones as they are queued.
    async fn write(&self, outgoing: &mut mpsc::UnboundedReceiver<Queued>) -> Result<(), SendError> {
        let mut bytes = BytesMut::new();
        let to_resend = self.state.lock().unconfirmed_frames.clone();
        for frame in to_resend {
            frame.encode(&mut bytes);
            self.sender.send(&bytes).await?;
        }
        let mut pace = Pace::default();
        loop {
            // `try_recv` is exempt from tokio's cooperative budget. With `recv`, this task would have to yield after 128 frames,
            // and wait until all ready sessions have run.
            let queued = match outgoing.try_recv() {
                Ok(queued) => Some(queued),
                Err(_) => self.flush_and_wait(&mut pace, outgoing).await,
            };
            // A `Now` frame makes the next flush urgent. A `Soon` frame may wait briefly, to share the write of an urgent one.
            // `Flush` has no frame of its own, and ends that wait.
            match queued {
                None => return Ok(()),
                Some(Queued::Flush) => pace.hurry(),
                Some(Queued::Now(frame)) => {
                    pace.hurry();
                    self.queue(frame, &mut bytes).await?;
                }
                Some(Queued::Soon(frame)) => {
                    pace.hold(&frame);
                    self.queue(frame, &mut bytes).await?;
                }
            }
        }
    }

    /// Waits for the next item of the queue, and meanwhile flushes the connection when `pace` says so. If an item arrives before
    /// the flush, it is returned at once, so that its frame shares the write. Returns `None` if the queue is closed.
    async fn flush_and_wait(
        &self,
        pace: &mut Pace,
        outgoing: &mut mpsc::UnboundedReceiver<Queued>,
    ) -> Option<Queued> {
        match pace.due(Instant::now()) {
            FlushTime::Nothing => return outgoing.recv().await,
            FlushTime::At(deadline) => {
                if let Ok(queued) = timeout_at(deadline, outgoing.recv()).await {
                    return queued;
                }
            }
            FlushTime::Now => {
                // Let the other ready tasks add their frames, so that all share one write.
                if pace.may_yield() {
                    tokio::task::yield_now().await;
                    if let Ok(queued) = outgoing.try_recv() {
                        return Some(queued);
                    }
                }
            }
        }
        self.sender.flush();
        (self.count_write)();
        pace.flushed(Instant::now());
        outgoing.recv().await
    }

    /// Queues a frame on the connection, and keeps it for resending until the peer confirms it.
    async fn queue(&self, frame: Frame, bytes: &mut BytesMut) -> Result<(), SendError> {
        frame.encode(bytes);
        let id = frame.id();
        self.state.lock().unconfirmed_frames.push_back(frame);
        match self.sender.queue(bytes).await {
            // A problem caused by one client must break only that client's wire.
            Err(SendError::TooLarge { .. }) => {
                tracing::error!("closing a stream to a member: a frame is too large");
                self.state.lock().unconfirmed_frames.pop_back();
                self.link.send_queue.lose(id);
                Ok(())
            }
            queued => queued,
        }
    }

    /// Passes received frames to their wires and confirms them, until the connection closes.
    async fn read(&self, mut receiver: ChannelReceiver, opened: &Opened) {
        let mut unconfirmed_bytes = 0;
        while let Ok(bytes) = receiver.receive().await {
            if let Some(control) = ControlFrame::decode(&bytes) {
                self.handle_control(control);
                continue;
            }
            unconfirmed_bytes += FRAME_BYTES + bytes.len();
            // The reader must not block. If there is no room for the confirmation, it is retried after the next frame.
            if let Some(received) = self
                .count_received()
                .filter(|_| unconfirmed_bytes >= CONFIRM_BYTES)
                && self
                    .sender
                    .try_send(&ControlFrame::Received(received).encode())
                    .is_ok()
            {
                unconfirmed_bytes = 0;
            }
            if let Some(frame) = Frame::decode(bytes) {
                arrived(frame, &self.link.send_queue, &**opened);
            }
        }
    }

    fn handle_control(&self, control: ControlFrame) {
        let mut state = self.state.lock();
        match control {
            ControlFrame::Hello { own, peer: 0, .. } => state.peer = Some(own),
            // This hello is for a link that this end has given up. The hello of a new link follows.
            ControlFrame::Hello { .. } => {}
            ControlFrame::Received(received) => state.confirm(received),
        }
    }

    /// Counts a received frame, and returns the total to confirm. Returns `None` as long as the peer has sent no hello for this
    /// link, so that such a peer gets no confirmations.
    fn count_received(&self) -> Option<u64> {
        let mut state = self.state.lock();
        state.received += 1;
        state.peer.map(|_| state.received)
    }
}

//! A link: the connection that carries the wires between two runs.
//!
//! Each wire has its own flow control. An end may send only a fixed number of bytes, the *window*, and then needs credit. A wire
//! can therefore buffer everything that its peer may send, and the link's reader never blocks.
//!
//! A link survives a broken TCP connection (see [`Carrier`]). The carrier writes the frames of the `SendQueue` to the connection,
//! and calls `arrived` for each wire's frame that it reads. When the link itself is given up, all its wires break, like the
//! socket of a client that has lost its network.

mod carrier;
mod pace;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use bytes::Bytes;
pub use carrier::Carrier;
use foldhash::fast::RandomState;
use parking_lot::Mutex;
use raft_store::ids::Incarnation;
use tokio::sync::mpsc;

use crate::trail::Trail;
use crate::wire::{Ending, Wire, WireEnd};
use crate::wire_frame::{Frame, WireId};

/// The maximum number of open wires on a link. Beyond it, the peer's new wires are refused.
const WIRES_MAX: usize = 200_000;

type Wires = Mutex<HashMap<WireId, Arc<Wire>, RandomState>>;

/// An item in a link's send queue.
enum Queued {
    /// A frame that is written at once.
    Now(Frame),
    /// A frame that may wait briefly to share the write of another.
    Soon(Frame),
    /// Writes the frames that were queued before, even those that may wait.
    Flush,
}

/// A link's send queue and its open wires. The wires' flow control limits the size of the queue.
#[derive(Clone)]
pub struct SendQueue {
    frames: mpsc::UnboundedSender<Queued>,
    wires: Arc<Wires>,
}

impl SendQueue {
    /// Queues a frame. If the link is gone, the frame is dropped; its wire is broken anyway.
    pub fn send(&self, frame: Frame) {
        let _ = self.frames.send(Queued::Now(frame));
    }

    /// Like [`SendQueue::send`], for a frame that no delivery is waiting for. It may be held back briefly, but is not overtaken.
    pub fn send_soon(&self, frame: Frame) {
        let _ = self.frames.send(Queued::Soon(frame));
    }

    /// Sends the frames that are held back.
    pub fn flush(&self) {
        let _ = self.frames.send(Queued::Flush);
    }

    /// Removes a wire whose local end was dropped. If `notify_peer` is set, the peer is notified.
    pub fn forget(&self, id: WireId, notify_peer: bool) {
        if self.wires.lock().remove(&id).is_some() && notify_peer {
            self.send(Frame::Break(id));
        }
    }

    /// Removes a wire, and reports it as broken to its local end.
    fn lose(&self, id: WireId) {
        let wire = self.wires.lock().remove(&id);
        if let Some(wire) = wire {
            wire.on_end(Ending::Broken);
        }
    }

    fn lose_all(&self) {
        // Release the lock first, because an end that is dropped meanwhile takes it too.
        let all: Vec<_> = self.wires.lock().drain().map(|(_, wire)| wire).collect();
        all.iter().for_each(|wire| wire.on_link_lost());
    }
}

/// The handle through which wires to one other run are opened.
pub struct Link {
    /// The run at the other end.
    pub peer: Incarnation,
    send_queue: SendQueue,
    /// The number for the next wire that this end opens.
    last_number: AtomicU32,
}

impl Link {
    /// Creates a link without wires, and returns it with the receiver of its outgoing frames.
    fn new(peer: Incarnation) -> (Link, mpsc::UnboundedReceiver<Queued>) {
        let (frames, waiting) = mpsc::unbounded_channel();
        let link = Link {
            peer,
            send_queue: SendQueue {
                frames,
                wires: Arc::default(),
            },
            last_number: AtomicU32::new(0),
        };
        (link, waiting)
    }

    /// Opens a wire. The peer chooses its handler by `purpose`.
    pub fn open(&self, purpose: Bytes) -> WireEnd {
        self.open_with(purpose, None)
    }

    /// Opens a wire for a client's stream that may have to follow its session. `input` is the part of `purpose` that the client
    /// has sent.
    pub fn open_for_client(&self, purpose: Bytes, input: &[u8]) -> WireEnd {
        self.open_with(purpose, Some(Trail::new(input)))
    }

    fn open_with(&self, purpose: Bytes, trail: Option<Trail>) -> WireEnd {
        let id = WireId {
            ours: true,
            number: self.last_number.fetch_add(1, Ordering::Relaxed),
        };
        let wire = Wire::new(id, self.send_queue.clone(), trail);
        self.send_queue.wires.lock().insert(id, wire.clone());
        self.send_queue.send(Frame::Open(id, purpose));
        // A link that is given up first closes its queue, and then breaks its wires. It may have missed the wire that was just
        // inserted, so that one is broken here.
        if self.send_queue.frames.is_closed() {
            wire.on_link_lost();
        }
        WireEnd::of(wire)
    }
}

/// Passes a received frame to its wire. `opened` is called for each wire that the peer opens.
fn arrived(frame: Frame, send_queue: &SendQueue, opened: &dyn Fn(Bytes, WireEnd)) {
    let find = |id: &WireId| send_queue.wires.lock().get(id).cloned();
    let receive = |id: WireId, bytes: &[u8], mark| {
        if let Some(wire) = find(&id)
            && !wire.on_bytes(bytes, mark)
        {
            tracing::error!("closing a stream from a member that exceeded its window");
            send_queue.lose(id);
            send_queue.send(Frame::Break(id));
        }
    };
    match frame {
        Frame::Open(id, purpose) => {
            let wire = Wire::new(id, send_queue.clone(), None);
            let mut wires = send_queue.wires.lock();
            if wires.len() < WIRES_MAX && !wires.contains_key(&id) {
                wires.insert(id, wire.clone());
                drop(wires);
                opened(purpose, WireEnd::of(wire));
            } else {
                drop(wires);
                send_queue.send(Frame::Break(id));
            }
        }
        Frame::Bytes(id, bytes) => receive(id, &bytes, None),
        Frame::Marked(id, mark, bytes) => receive(id, &bytes, Some(mark)),
        Frame::Session(id, session) => {
            if let Some(wire) = find(&id) {
                wire.on_session(&session);
            }
        }
        Frame::Window(id, bytes) => {
            if let Some(wire) = find(&id) {
                wire.on_window(bytes as usize);
            }
        }
        // The peer has passed on this many bytes, so as many may be sent again.
        Frame::Credit(id, bytes) => {
            if let Some(wire) = find(&id) {
                wire.on_credit(bytes as usize);
            }
        }
        Frame::Close(id) => {
            if let Some(wire) = find(&id) {
                wire.on_end(Ending::Closed);
            }
        }
        // This wire forwards a client's stream, and the client's session is moving to another member. The bytes after this frame
        // are the state of that stream, and must not be written to the client.
        Frame::Back(id) => {
            if let Some(wire) = find(&id) {
                wire.on_give_back();
            }
        }
        Frame::Break(id) => send_queue.lose(id),
        Frame::Resumable(id) => {
            if let Some(wire) = find(&id) {
                wire.on_resumable();
            }
        }
        // Flushing a wire normally waits until all credit has come back, so credit is returned at once. With `Relax`, the peer
        // announces that its flushes no longer wait, so credit can be returned in fewer, larger frames. `Hurry` cancels that.
        Frame::Relax(id) | Frame::Hurry(id) => {
            if let Some(wire) = find(&id) {
                wire.set_peer_relaxed(matches!(frame, Frame::Relax(_)));
            }
        }
    }
}

#[cfg(test)]
mod tests;

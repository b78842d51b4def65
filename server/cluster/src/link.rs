//! A link: the connection between this run and another one, which carries all their wires.
//!
//! A link's reader never blocks, because each wire has room for everything that its peer may send. A link survives a broken TCP
//! connection (see [`Carrier`]). When the link itself is given up, all its wires break, like the socket of a client that has lost
//! its network.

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

use crate::wire::{Ending, Wire, WireEnd};
use crate::wire_frame::{Frame, Name};

/// The maximum number of open wires on a link. Beyond it, the peer's new wires are refused.
const WIRES_MAX: usize = 200_000;

type Wires = Mutex<HashMap<Name, Arc<Wire>, RandomState>>;

/// An item in a link's send queue.
enum Queued {
    /// A frame that is written at once.
    Now(Frame),
    /// A frame that may wait briefly to share the write of another.
    Soon(Frame),
    /// The frames before it must wait no longer.
    Flush,
}

/// A link's send queue and its open wires. The queue is bounded by the credit of the wires.
#[derive(Clone)]
pub struct Outbox {
    frames: mpsc::UnboundedSender<Queued>,
    wires: Arc<Wires>,
}

impl Outbox {
    /// Queues a frame. If the link is gone, the frame is dropped; its wire is broken anyway.
    pub fn send(&self, frame: Frame) {
        let _ = self.frames.send(Queued::Now(frame));
    }

    /// Like [`Outbox::send`], for a frame that no delivery is waiting for. It may be held back briefly, but is not overtaken.
    pub fn send_soon(&self, frame: Frame) {
        let _ = self.frames.send(Queued::Soon(frame));
    }

    /// Sends the frames that are held back.
    pub fn flush(&self) {
        let _ = self.frames.send(Queued::Flush);
    }

    /// Removes a wire whose local end was dropped. If `tell` is set, the peer is notified.
    pub fn forget(&self, name: Name, tell: bool) {
        if self.wires.lock().remove(&name).is_some() && tell {
            self.send(Frame::Break(name));
        }
    }

    /// Removes a wire, and reports it as broken to its local end.
    fn lose(&self, name: Name) {
        let wire = self.wires.lock().remove(&name);
        if let Some(wire) = wire {
            wire.ended(Ending::Broken);
        }
    }

    fn lose_all(&self) {
        // Release the lock first, because an end that is dropped meanwhile takes it too.
        let all: Vec<_> = self.wires.lock().drain().map(|(_, wire)| wire).collect();
        all.iter().for_each(|wire| wire.ended(Ending::Broken));
    }
}

/// The handle through which wires to one other run are opened.
pub struct Link {
    /// The run at the other end.
    pub peer: Incarnation,
    outbox: Outbox,
    last_number: AtomicU32,
}

impl Link {
    /// Creates a link without wires, and returns it with the receiver of its outgoing frames.
    fn new(peer: Incarnation) -> (Link, mpsc::UnboundedReceiver<Queued>) {
        let (frames, waiting) = mpsc::unbounded_channel();
        let link = Link {
            peer,
            outbox: Outbox {
                frames,
                wires: Arc::default(),
            },
            last_number: AtomicU32::new(0),
        };
        (link, waiting)
    }

    /// Opens a wire. The peer chooses its handler by `purpose`.
    pub fn open(&self, purpose: Bytes) -> WireEnd {
        let name = Name {
            ours: true,
            number: self.last_number.fetch_add(1, Ordering::Relaxed),
        };
        let wire = Wire::new(name, self.outbox.clone());
        self.outbox.wires.lock().insert(name, wire.clone());
        self.outbox.send(Frame::Open(name, purpose));
        if self.outbox.frames.is_closed() {
            wire.ended(Ending::Broken);
        }
        WireEnd::of(wire)
    }
}

fn arrived(frame: Frame, outbox: &Outbox, opened: &dyn Fn(Bytes, WireEnd)) {
    let find = |name: &Name| outbox.wires.lock().get(name).cloned();
    match frame {
        Frame::Open(name, purpose) => {
            let wire = Wire::new(name, outbox.clone());
            let mut wires = outbox.wires.lock();
            if wires.len() < WIRES_MAX && !wires.contains_key(&name) {
                wires.insert(name, wire.clone());
                drop(wires);
                opened(purpose, WireEnd::of(wire));
            } else {
                drop(wires);
                outbox.send(Frame::Break(name));
            }
        }
        Frame::Bytes(name, bytes) => {
            if let Some(wire) = find(&name)
                && !wire.arrived(&bytes)
            {
                tracing::error!("closing a stream from a member that exceeded its window");
                outbox.lose(name);
                outbox.send(Frame::Break(name));
            }
        }
        Frame::Credit(name, bytes) => {
            if let Some(wire) = find(&name) {
                wire.credited(bytes as usize);
            }
        }
        Frame::Close(name) => {
            if let Some(wire) = find(&name) {
                wire.ended(Ending::Closed);
            }
        }
        Frame::Back(name) => {
            if let Some(wire) = find(&name) {
                wire.given_back();
            }
        }
        Frame::Break(name) => outbox.lose(name),
        Frame::Relax(name) | Frame::Hurry(name) => {
            if let Some(wire) = find(&name) {
                wire.relaxed(matches!(frame, Frame::Relax(_)));
            }
        }
    }
}

#[cfg(test)]
mod tests;

//! A link: all wires between this run and another one.
//!
//! The reader of a link never waits: each wire has room for all that its peer may send. A link outlives its connection
//! ([`Carrier`]); when it ends, whoever has a wire on it finds that broken, as a client whose network is gone.

mod carrier;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use bytes::Bytes;
use foldhash::fast::RandomState;
use parking_lot::Mutex;
use raft_store::ids::Incarnation;
use tokio::sync::mpsc;

use super::wire::{Ending, Wire, WireEnd};
use super::wire_frame::{Frame, Name};

pub use carrier::Carrier;

/// Wires that a peer may have open at once.
const WIRES_MAX: usize = 200_000;

type Wires = Mutex<HashMap<Name, Arc<Wire>, RandomState>>;

/// The way out. What waits here is bounded by the credit of the wires.
#[derive(Clone)]
pub struct Outbox {
    frames: mpsc::UnboundedSender<Frame>,
    wires: Arc<Wires>,
}

impl Outbox {
    /// Sends a frame; where the link has ended, nobody is there to miss it.
    pub fn send(&self, frame: Frame) {
        let _ = self.frames.send(frame);
    }

    /// The end of that wire is gone here; the peer is told where it does not know.
    pub fn forget(&self, name: Name, tell: bool) {
        if self.wires.lock().remove(&name).is_some() && tell {
            self.send(Frame::Break(name));
        }
    }

    /// Whoever has an end of a wire finds the other one gone.
    fn lose(&self, name: Name) {
        let wire = self.wires.lock().remove(&name);
        if let Some(wire) = wire {
            wire.ended(Ending::Broken);
        }
    }

    fn lose_all(&self) {
        // Taken out first: an end that is dropped meanwhile looks here.
        let all: Vec<_> = self.wires.lock().drain().map(|(_, wire)| wire).collect();
        all.iter().for_each(|wire| wire.ended(Ending::Broken));
    }
}

/// See the module's documentation.
pub struct Link {
    /// The run at the other end.
    pub peer: Incarnation,
    outbox: Outbox,
    last_number: AtomicU32,
}

impl Link {
    /// A link without wires, and the frames that it has to send.
    fn new(peer: Incarnation) -> (Link, mpsc::UnboundedReceiver<Frame>) {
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

    /// Opens a wire for what `purpose` says.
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
                tracing::error!("a member sends more than it may: its wire is cut");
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

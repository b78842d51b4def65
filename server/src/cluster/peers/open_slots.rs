//! Which slots are served here, and who is at work in them: a slot goes to another home only once nobody is.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64, Ordering::SeqCst};

use crate::cluster::slots::Slot;

/// How far a slot is served here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// Not at all.
    Closed,
    /// It takes nothing new; who is at work in it goes on.
    Closing,
    /// It is about to go: it takes no new sessions.
    Leaving,
    /// Wholly.
    Open,
}

/// Of one slot.
#[derive(Default)]
pub struct Door {
    state: AtomicU8,
    /// The revision by which it was opened last.
    opened: AtomicU64,
    /// Whether parcels of this run for it are not answered yet: nothing may pass them.
    pub is_busy: AtomicBool,
    stays: AtomicU32,
}

impl Door {
    /// Whether it is served so far at least.
    pub fn is(&self, state: State) -> bool {
        self.state.load(SeqCst) >= state as u8
    }

    /// From now on.
    pub fn set(&self, state: State) {
        self.state.store(state as u8, SeqCst);
    }

    /// It is about to be served from this revision on.
    pub fn begin(&self, revision: u64) {
        self.opened.store(revision, SeqCst);
    }

    /// Since when it has been served without a break.
    pub fn opened(&self) -> u64 {
        self.opened.load(SeqCst)
    }

    /// Whether nobody is at work in it.
    pub fn is_empty(&self) -> bool {
        self.stays.load(SeqCst) == 0
    }
}

/// Of all slots.
pub struct Doors(Box<[Arc<Door>]>);

impl Default for Doors {
    fn default() -> Doors {
        Doors(Slot::all().map(|_| Arc::default()).collect())
    }
}

impl Doors {
    /// Of one.
    pub fn of(&self, slot: Slot) -> &Arc<Door> {
        &self.0[slot.index()]
    }

    /// Keeps a slot here, where it is.
    pub fn enter(&self, slot: Slot) -> Option<Stay> {
        let door = self.of(slot);
        // First: who closes it looks the other way round.
        door.stays.fetch_add(1, SeqCst);
        let stay = Stay(Some(door.clone()));
        door.is(State::Leaving).then_some(stay)
    }
}

/// A slot stays here for as long as this lives.
#[derive(Default)]
pub struct Stay(Option<Arc<Door>>);

impl Stay {
    /// Whether there is a slot that could go.
    pub fn matters(&self) -> bool {
        self.0.is_some()
    }
}

impl Drop for Stay {
    fn drop(&mut self) {
        if let Some(door) = &self.0 {
            door.stays.fetch_sub(1, SeqCst);
        }
    }
}

//! Tracks which slots this cluster member serves, and how much work is running in each.
//!
//! Work holds a [`SlotGuard`]. A slot moves to another member only after all its guards are dropped.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64};

use eider_base::slots::Slot;

/// The local state of a slot. Each state allows more than the previous one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// It is not served here.
    Closed,
    /// It accepts no new work, but running work continues.
    Closing,
    /// It is about to move, and accepts no new sessions.
    Leaving,
    /// It is fully served.
    Open,
}

/// The state of one slot on this member, and the number of [`SlotGuard`]s that hold it.
#[derive(Default)]
pub struct LocalSlot {
    state: AtomicU8,
    opened_revision: AtomicU64,
    /// Whether this member has unanswered peer messages for the slot, which local work must not overtake.
    pub is_busy: AtomicBool,
    guards: AtomicU32,
    bindings: AtomicU32,
}

impl LocalSlot {
    pub fn is_at_least(&self, state: State) -> bool {
        self.state.load(SeqCst) >= state as u8
    }

    pub fn set_state(&self, state: State) {
        self.state.store(state as u8, SeqCst);
    }

    /// Records the revision at which the slot is about to open.
    pub fn set_opened_revision(&self, revision: u64) {
        self.opened_revision.store(revision, SeqCst);
    }

    /// The revision since which the slot has been served without interruption.
    pub fn opened_revision(&self) -> u64 {
        self.opened_revision.load(SeqCst)
    }

    /// Whether no work is running in the slot.
    pub fn is_empty(&self) -> bool {
        self.guards.load(SeqCst) == 0
    }

    pub fn has_bindings(&self) -> bool {
        self.bindings.load(SeqCst) > 0
    }
}

pub struct LocalSlots(Box<[Arc<LocalSlot>]>);

impl Default for LocalSlots {
    fn default() -> LocalSlots {
        LocalSlots(Slot::all().map(|_| Arc::default()).collect())
    }
}

impl LocalSlots {
    pub fn of(&self, slot: Slot) -> &Arc<LocalSlot> {
        &self.0[slot.index()]
    }

    /// Keeps a slot on this member. `None` if it is not served here.
    pub fn enter(&self, slot: Slot) -> Option<SlotGuard> {
        let local_slot = self.of(slot);
        // Count first and then check the state. Closing does the reverse, so one of the two always sees the other.
        local_slot.guards.fetch_add(1, SeqCst);
        let guard = SlotGuard(Some(local_slot.clone()));
        local_slot.is_at_least(State::Leaving).then_some(guard)
    }

    /// Counts before it checks the state, so that a move either sees the binding or prevents it.
    pub fn begin_binding(&self, slot: Slot) -> Option<BindingGuard> {
        let local_slot = self.of(slot);
        local_slot.bindings.fetch_add(1, SeqCst);
        let guard = BindingGuard(local_slot.clone());
        local_slot.is_at_least(State::Open).then_some(guard)
    }
}

/// A guard that keeps a slot on this member until it is dropped.
#[derive(Default)]
pub struct SlotGuard(Option<Arc<LocalSlot>>);

impl SlotGuard {
    /// Whether this guard holds a slot. The default guard, as used on a single server, holds none.
    pub fn holds_slot(&self) -> bool {
        self.0.is_some()
    }
}

impl Drop for SlotGuard {
    fn drop(&mut self) {
        if let Some(local_slot) = &self.0 {
            local_slot.guards.fetch_sub(1, SeqCst);
        }
    }
}

/// Delays a slot's move until a new session is registered, so that it moves with the others.
pub struct BindingGuard(Arc<LocalSlot>);

impl Drop for BindingGuard {
    fn drop(&mut self) {
        self.0.bindings.fetch_sub(1, SeqCst);
    }
}

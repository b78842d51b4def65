//! Holds the last copies of the sessions whose slot is moving from one cluster member to another.
//!
//! The next home restores them. Other members have them too, until it has mirrored the sessions again, in case it fails first.

use std::collections::HashMap;
use std::time::Duration;

use eider_base::slots::{Run, Slot, Slots};
use eider_core::peers::messages::{DepartedSession, Handover};
use tokio::time::Instant;

/// Copies are dropped after this time even if no home has reported them as outdated.
const RETENTION: Duration = Duration::from_secs(600);

/// The sessions from a slot's latest move.
pub(super) struct HeldSlot {
    pub from: Run,
    pub next_home: Run,
    /// The revision of the slot table at which `from` got the slot. A later move has a higher one, and replaces this entry.
    pub epoch: u64,
    until: Instant,
    /// By resumption id.
    pub sessions: HashMap<String, DepartedSession>,
}

#[derive(Default)]
pub(super) struct Handovers(HashMap<Slot, HeldSlot>);

impl Handovers {
    /// Keeps the sessions that `from` has sent, unless the slot has moved again since.
    pub fn hold(&mut self, from: Run, handover: Handover) {
        let (slot, epoch) = (handover.slot, handover.epoch);
        if self.0.get(&slot).is_none_or(|held| held.epoch < epoch) {
            let held = HeldSlot {
                from,
                next_home: handover.next_home,
                epoch,
                until: Instant::now() + RETENTION,
                sessions: HashMap::new(),
            };
            self.0.insert(slot, held);
        }
        if let Some(held) = self.0.get_mut(&slot).filter(|held| held.epoch == epoch) {
            let sessions = handover.sessions.into_iter();
            (held.sessions).extend(sessions.map(|session| (session.id.clone(), session)));
        }
    }

    /// Drops the copy of a session that has a mirror here again. It could otherwise outlive the session.
    pub fn on_mirrored(&mut self, slot: Slot, id: &str) {
        if let Some(held) = self.0.get_mut(&slot) {
            held.sessions.remove(id);
        }
    }

    /// Drops the copies from before these slots were opened at `revision`, and all expired ones.
    pub fn on_done(&mut self, slots: &Slots, revision: u64) {
        let now = Instant::now();
        self.0.retain(|slot, held| {
            let is_outdated = slots.contains(slot) && held.epoch < revision;
            !is_outdated && now < held.until
        });
    }

    pub fn take_where(&mut self, is_wanted: impl Fn(Slot, &HeldSlot) -> bool) -> Vec<HeldSlot> {
        let taken = self.0.extract_if(|slot, held| is_wanted(*slot, held));
        taken.map(|(_, held)| held).collect()
    }

    pub fn take(&mut self, slot: Slot) -> Option<HeldSlot> {
        let held = self.0.remove(&slot);
        held.filter(|held| Instant::now() < held.until)
    }
}

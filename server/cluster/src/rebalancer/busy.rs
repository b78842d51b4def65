//! Remembers the slots that were too busy to move, and decides which slots are tried next.
//!
//! All sessions of a batch wait for its busiest slot. Busy slots are therefore tried after the others and in batches of their own,
//! and the time limit grows only in a shutdown. After a batch of which nothing moved, one slot is tried alone. Such a slot may
//! first work off its backlog while it is still open, so that even a client that never stops sending can move.

use std::collections::BTreeMap;
use std::time::Duration;

use eider_base::slots::{Slot, Slots};

/// How long each step of closing a batch waits for its busiest slot.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(250);
/// The same for a slot that moves alone, and so holds up no other.
const CLOSE_TIMEOUT_ALONE: Duration = Duration::from_millis(500);
/// The same in a shutdown, which disconnects the clients of the slots that stay.
const CLOSE_TIMEOUT_LEAVING: Duration = Duration::from_millis(500);
/// The same in a shutdown, for slots that have stayed before.
const CLOSE_TIMEOUT_LEAVING_BUSY: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct BusySlots {
    /// How often each slot has stayed.
    failures: BTreeMap<Slot, u32>,
    /// Whether nothing of the last batch has moved.
    is_stuck: bool,
}

impl BusySlots {
    pub fn contains(&self, slot: Slot) -> bool {
        self.failures.contains_key(&slot)
    }

    /// The time limit for closing a batch.
    pub fn close_timeout(&self, batch: &Slots, is_leaving: bool) -> Duration {
        if is_leaving && batch.iter().any(|slot| self.contains(*slot)) {
            CLOSE_TIMEOUT_LEAVING_BUSY
        } else if is_leaving {
            CLOSE_TIMEOUT_LEAVING
        } else if batch.len() == 1 {
            CLOSE_TIMEOUT_ALONE
        } else {
            CLOSE_TIMEOUT
        }
    }

    /// Those of the movable slots that may share the next batch, in the order in which they should move.
    pub fn next_slots(&self, mut movable: Vec<Slot>) -> Vec<Slot> {
        movable.sort_by_key(|slot| self.failures.get(slot).copied());
        // Slots of remote domains are closed differently from those of accounts and rooms.
        let kind = |slot: &Slot| (slot.is_of_domains(), self.contains(*slot));
        let first_kind = movable.first().map(kind);
        movable.retain(|slot| Some(kind(slot)) == first_kind);
        if self.is_stuck && movable.first().is_some_and(|slot| !slot.is_of_domains()) {
            movable.truncate(1);
        }
        movable
    }

    /// Records which slots of a batch have closed in time.
    pub fn record(&mut self, batch: &Slots, closed: &Slots) {
        self.is_stuck = closed.is_empty();
        self.failures.retain(|slot, _| !closed.contains(slot));
        for slot in batch.difference(closed) {
            let failures = self.failures.entry(*slot).or_default();
            *failures = failures.saturating_add(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The numbers of the slots in the first eight batches, if `is_idle` says whether a slot closes in a batch of a certain size.
    fn batches(numbers: &[u16], is_idle: fn(usize, usize) -> bool) -> Vec<Vec<usize>> {
        let mut movable: Vec<Slot> = numbers.iter().copied().filter_map(Slot::numbered).collect();
        let mut busy = BusySlots::default();
        let mut batches = Vec::new();
        while !movable.is_empty() && batches.len() < 8 {
            let batch = Slots::from_iter(busy.next_slots(movable.clone()));
            let mut closed = batch.clone();
            closed.retain(|slot| is_idle(slot.index(), batch.len()));

            busy.record(&batch, &closed);
            movable.retain(|slot| !closed.contains(slot));
            batches.push(Vec::from_iter(batch.iter().map(|slot| slot.index())));
        }
        batches
    }

    #[test]
    fn busy_slots_go_last_and_then_alone() {
        let tried = batches(&[1, 2, 3, 4_100], |slot, size| slot > 2 || size == 1);
        let expected = [vec![1, 2, 3], vec![4_100], vec![1, 2], vec![1], vec![2]];
        assert_eq!(tried, expected);
    }

    #[test]
    fn only_a_shutdown_waits_longer_for_slots_that_have_stayed() {
        let batch: Slots = Slot::of_names().take(2).collect();
        let mut busy = BusySlots::default();
        let limits = |busy: &BusySlots| {
            [false, true].map(|is_leaving| busy.close_timeout(&batch, is_leaving).as_millis())
        };
        assert_eq!(limits(&busy), [250, 500]);

        busy.record(&batch, &Slots::new());
        assert_eq!(limits(&busy), [250, 2_000]);
    }

    #[test]
    fn a_slot_that_stays_busy_keeps_no_other_from_moving() {
        let tried = batches(&[1, 2], |slot, size| slot == 2 && size == 1);
        assert_eq!(tried[..4], [vec![1, 2], vec![1], vec![2], vec![1]]);
    }
}

//! Decides how many slots move in one batch, and how long a home rests before the next.
//!
//! A batch's *pause* lasts from when its sessions stop reading until the next homes serve them. It grows with the batch's work, and
//! with the time that messages wait for the database and for other members. A long pause therefore means smaller and rarer batches.

use std::collections::BTreeMap;
use std::time::Duration;

use eider_base::slots::{Slot, Slots};

/// The work of moving each slot, in which a session counts as 1. Slots without work are left out.
pub type SlotWork = BTreeMap<Slot, usize>;

/// A slot without sessions can still receive messages, which wait while it moves.
const SLOTS_MAX: usize = 256;
/// The limit of the first batch, and the lowest one. Below it, the write of the slot table costs more than the sessions.
const WORK_MIN: usize = 100;
const WORK_MAX: usize = 800;
/// The lowest limit in a shutdown, which disconnects the clients of all slots that have not moved by its deadline.
const WORK_MIN_LEAVING: usize = 400;
/// A shutdown's batch may have one part in this many of the remaining work, because each batch takes time however small it is.
const LEAVING_PARTS: usize = 4;
const TARGET_PAUSE: Duration = Duration::from_millis(200);
const REST_MAX: Duration = Duration::from_secs(2);

/// Slots that move together.
#[derive(Default)]
pub(super) struct Batch {
    pub slots: Slots,
    pub work: usize,
    /// Whether the limit on work has kept a slot out.
    pub is_full: bool,
}

pub(super) struct Pace {
    work_limit: usize,
}

impl Default for Pace {
    fn default() -> Pace {
        Pace {
            work_limit: WORK_MIN,
        }
    }
}

impl Pace {
    /// Takes the first of these slots, up to the limit on work. A slot that exceeds the limit shares its batch with no other work.
    pub fn fill(&self, slots: &[Slot], work: &SlotWork, is_leaving: bool) -> Batch {
        let limit = if is_leaving {
            let part = work.values().sum::<usize>() / LEAVING_PARTS;
            self.work_limit.max(WORK_MIN_LEAVING).max(part)
        } else {
            self.work_limit
        };

        let mut batch = Batch::default();
        for slot in slots.iter().take(SLOTS_MAX) {
            let slot_work = work.get(slot).copied().unwrap_or_default();
            if batch.work > 0 && batch.work + slot_work > limit {
                batch.is_full = true;
                break;
            }
            batch.slots.insert(*slot);
            batch.work += slot_work;
        }
        batch
    }

    /// Sizes the next batch by the pause that this much work has caused. Returns how long to rest before it.
    pub fn adjust(&mut self, work: usize, pause: Duration) -> Duration {
        let excess = pause.div_duration_f64(TARGET_PAUSE);
        let fitting = (work as f64 / excess) as usize;
        self.work_limit = fitting.min(2 * self.work_limit).clamp(WORK_MIN, WORK_MAX);
        pause.min(REST_MAX).mul_f64(excess.max(1.0)).min(REST_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The next batch, if each slot has this much work.
    fn next(pace: &Pace, work: usize, is_leaving: bool) -> Batch {
        let slots: Vec<Slot> = Slot::of_names().collect();
        let work: SlotWork = slots.iter().map(|slot| (*slot, work)).collect();
        pace.fill(&slots, &work, is_leaving)
    }

    #[test]
    fn a_larger_population_moves_in_fewer_slots_at_once() {
        let batches = [0, 1, 5, 50, 5_000].map(|work| next(&Pace::default(), work, false));
        let sizes = batches.map(|batch| (batch.slots.len(), batch.is_full));
        assert_eq!(
            sizes,
            [(256, false), (100, true), (20, true), (2, true), (1, true)]
        );
    }

    #[test]
    fn batches_grow_gradually_and_shrink_at_once() {
        let mut pace = Pace::default();
        let limits = [0, 10, 10, 10, 400, 5_000].map(|millis| {
            pace.adjust(next(&pace, 5, false).work, Duration::from_millis(millis));
            pace.work_limit
        });
        assert_eq!(limits, [200, 400, 800, 800, 400, 100]);
    }

    #[test]
    fn the_rest_grows_faster_than_the_pause() {
        let rest = |millis| Pace::default().adjust(100, Duration::from_millis(millis));
        let rests = [125, 500, 60_000].map(|millis| rest(millis).as_millis());
        assert_eq!(rests, [125, 1_250, 2_000]);
    }

    #[test]
    fn a_shutdown_moves_large_batches_however_slow_the_last_one_was() {
        let mut pace = Pace::default();
        pace.adjust(100, Duration::from_secs(5));
        let slots: Vec<Slot> = Slot::of_names().take(200).collect();
        let work: SlotWork = slots.iter().map(|slot| (*slot, 5)).collect();
        assert_eq!(pace.fill(&slots, &work, true).work, WORK_MIN_LEAVING);
    }

    #[test]
    fn a_shutdown_needs_few_batches_for_many_sessions() {
        let slots = Slot::of_names().take(1_000);
        let mut work: SlotWork = slots.map(|slot| (slot, 100)).collect();
        let mut batches = 0;
        while !work.is_empty() {
            let slots: Vec<Slot> = work.keys().copied().collect();
            let batch = Pace::default().fill(&slots, &work, true);
            work.retain(|slot, _| !batch.slots.contains(slot));
            batches += 1;
        }
        assert!(batches < 25, "{batches}");
    }
}

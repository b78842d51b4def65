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
/// A shutdown is late if it would need more than this share of its remaining time.
const TIME_SHARE_LEAVING: f64 = 0.8;
/// A shutdown rests between its batches if they then need at most this share of its remaining time.
const TIME_SHARE_RESTING: f64 = 0.6;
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
    last_work: usize,
    last_pause: Duration,
}

impl Default for Pace {
    fn default() -> Pace {
        Pace {
            work_limit: WORK_MIN,
            last_work: 0,
            last_pause: Duration::ZERO,
        }
    }
}

impl Pace {
    /// Takes the first of these slots, up to the limit on work. A slot that exceeds the limit shares its batch with no other work.
    ///
    /// A shutdown disconnects the clients of the slots that have not moved in its `time_left`, so its batches double while it is late.
    pub fn fill(&self, slots: &[Slot], work: &SlotWork, time_left: Option<Duration>) -> Batch {
        let limit = match time_left {
            Some(time_left) if self.is_late(work, time_left) => {
                self.work_limit.max(2 * self.last_work)
            }
            _ => self.work_limit,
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

    /// Whether this work would take too long in batches like the last one.
    fn is_late(&self, work: &SlotWork, time_left: Duration) -> bool {
        self.seconds_needed(work, Duration::ZERO) > time_left.as_secs_f64() * TIME_SHARE_LEAVING
    }

    /// Whether a shutdown can afford this rest after each batch. Without a rest, one message can meet the pauses of its sender,
    /// its room and its recipient one after the other.
    pub fn has_time_to_rest(&self, work: &SlotWork, rest: Duration, time_left: Duration) -> bool {
        self.seconds_needed(work, rest) <= time_left.as_secs_f64() * TIME_SHARE_RESTING
    }

    fn seconds_needed(&self, work: &SlotWork, rest: Duration) -> f64 {
        let batches = work.values().sum::<usize>() as f64 / self.last_work.max(1) as f64;
        batches * (self.last_pause + rest).as_secs_f64()
    }

    /// Sizes the next batch by the pause that this much work has caused. Returns how long to rest before it.
    pub fn adjust(&mut self, work: usize, pause: Duration) -> Duration {
        (self.last_work, self.last_pause) = (work, pause);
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
    fn next(pace: &Pace, work: usize) -> Batch {
        let slots: Vec<Slot> = Slot::of_names().collect();
        let work: SlotWork = slots.iter().map(|slot| (*slot, work)).collect();
        pace.fill(&slots, &work, None)
    }

    #[test]
    fn a_larger_population_moves_in_fewer_slots_at_once() {
        let batches = [0, 1, 5, 50, 5_000].map(|work| next(&Pace::default(), work));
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
            pace.adjust(next(&pace, 5).work, Duration::from_millis(millis));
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
    fn a_shutdown_rests_only_while_it_has_time() {
        let work: SlotWork = Slot::of_names().take(1_000).map(|slot| (slot, 8)).collect();
        let mut pace = Pace::default();
        let rest = pace.adjust(400, TARGET_PAUSE);
        let rests =
            [45, 10].map(|left| pace.has_time_to_rest(&work, rest, Duration::from_secs(left)));
        assert_eq!(rests, [true, false]);
    }

    /// The pauses of a shutdown that has ten seconds for 1,000 slots, if a batch takes 50 ms and half a millisecond per session.
    fn shutdown_pauses(sessions_per_slot: usize) -> Vec<Duration> {
        let slots = Slot::of_names().take(1_000);
        let mut work: SlotWork = slots.map(|slot| (slot, sessions_per_slot)).collect();
        let mut pace = Pace::default();
        let mut pauses = Vec::new();
        while !work.is_empty() {
            let slots: Vec<Slot> = work.keys().copied().collect();
            let time_left = Duration::from_secs(10).saturating_sub(pauses.iter().sum());
            let batch = pace.fill(&slots, &work, Some(time_left));
            let pause = Duration::from_micros(50_000 + 500 * batch.work as u64);

            pace.adjust(batch.work, pause);
            pauses.push(pause);
            work.retain(|slot, _| !batch.slots.contains(slot));
        }
        pauses
    }

    #[test]
    fn a_shutdown_with_enough_time_keeps_its_pauses_short() {
        let pauses = shutdown_pauses(6);
        assert!(
            pauses.iter().all(|pause| *pause <= TARGET_PAUSE),
            "{pauses:?}"
        );
    }

    #[test]
    fn a_shutdown_with_many_sessions_lengthens_its_pauses_to_end_in_time() {
        let pauses = shutdown_pauses(18);
        assert!(
            pauses.iter().sum::<Duration>() < Duration::from_secs(10),
            "{pauses:?}"
        );
    }
}

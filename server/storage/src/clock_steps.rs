//! Records the periods in which the system clock was set back.
//!
//! A row stores the time that the clock showed, so a clock that was wrong for an hour affects only that hour's rows. There is no
//! index on time, however: a search by time works on positions, and needs time to increase with position. That holds except
//! between the two times of a backward step, where each row must be examined. Only these two times are stored for a step.

use crate::heads::BackwardStep;
use crate::{Error, Timestamp, codec};

/// The key of the recorded steps in the table `meta`.
pub(crate) const KEY: &str = "clock_steps";

const VERSION: u8 = 1;
/// The maximum number of steps. Beyond it, the two closest are merged.
const STEPS_MAX: usize = 64;

/// Sorted, disjoint time ranges (start exclusive, end inclusive) in which time may decrease as the position increases.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct ClockSteps(Vec<(i64, i64)>);

impl ClockSteps {
    /// Decodes the value stored in `meta`.
    pub(crate) fn decode(stored: Option<&[u8]>) -> Result<ClockSteps, Error> {
        let Some(stored) = stored else {
            return Ok(ClockSteps::default());
        };
        let times = stored.strip_prefix(&[VERSION]).map(<[u8]>::as_chunks::<8>);
        let Some((times, [])) = times.filter(|(times, _)| times.len() % 2 == 0) else {
            return Err(codec::corrupt("invalid record of clock adjustments"));
        };
        let pairs = times.as_chunks::<2>().0.iter();
        let steps = pairs.map(|pair| (i64::from_be_bytes(pair[0]), i64::from_be_bytes(pair[1])));
        Ok(ClockSteps(steps.collect()))
    }

    /// Encodes the value for `meta`.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let times = self.0.iter().flat_map(|(to, from)| [to, from]);
        let bytes = times.flat_map(|time| time.to_be_bytes());
        [VERSION].into_iter().chain(bytes).collect()
    }

    /// Records a backward step. Returns false if a known range already covers it.
    pub(crate) fn add(&mut self, step: BackwardStep) -> bool {
        let BackwardStep { from, to } = step;
        if self.0.iter().any(|known| known.0 <= to && from <= known.1) {
            return false;
        }
        self.0.push((to, from));
        self.0.sort_unstable();
        let mut merged: Vec<(i64, i64)> = Vec::with_capacity(self.0.len());
        for step in self.0.drain(..) {
            match merged.last_mut() {
                Some(last) if step.0 <= last.1 => last.1 = last.1.max(step.1),
                _ => merged.push(step),
            }
        }
        if merged.len() > STEPS_MAX {
            let gap = |at: &usize| merged[*at].0 - merged[*at - 1].1;
            let nearest = (1..merged.len()).min_by_key(gap).unwrap_or(1);
            merged[nearest - 1].1 = merged.remove(nearest).1;
        }
        self.0 = merged;
        true
    }

    /// Whether `at` is within a backward step.
    pub(crate) fn contains(&self, at: Timestamp) -> bool {
        self.around(at) != (at, at)
    }

    /// Returns two times that enclose `at`, and for which a search by position is valid. If `at` is within a backward step, they
    /// are the ends of that step. Otherwise both are `at`.
    pub(crate) fn around(&self, at: Timestamp) -> (Timestamp, Timestamp) {
        let step = self.0.iter().find(|(to, from)| *to < at.0 && at.0 <= *from);
        step.map_or((at, at), |(to, from)| {
            (Timestamp(*to), Timestamp(from.saturating_add(1)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steps(steps: &[(i64, i64)]) -> ClockSteps {
        let mut all = ClockSteps::default();
        for (from, to) in steps {
            assert!(all.add(BackwardStep {
                from: *from,
                to: *to
            }));
        }
        all
    }

    fn around(steps: &ClockSteps, at: i64) -> (i64, i64) {
        let (low, high) = steps.around(Timestamp(at));
        (low.0, high.0)
    }

    #[test]
    fn search_bounds_widen_only_inside_a_step() {
        let steps = steps(&[(100, 50), (20, 10)]);
        let around = |at| around(&steps, at);
        assert_eq!(
            [5, 10, 21, 50, 101].map(around),
            [5, 10, 21, 50, 101].map(|at| (at, at))
        );
        assert_eq!(
            [around(11), around(20), around(51)],
            [(10, 21), (10, 21), (50, 101)]
        );
    }

    #[test]
    fn adjacent_steps_merge_and_round_trip() {
        let mut steps = steps(&[(100, 50), (20, 10), (50, 30)]);
        assert!(!steps.add(BackwardStep { from: 90, to: 40 }));
        assert_eq!(steps.0, [(10, 20), (30, 100)]);
        assert_eq!(ClockSteps::decode(Some(&steps.encode())).unwrap(), steps);
        assert_eq!(ClockSteps::decode(None).unwrap(), ClockSteps::default());
        assert!(ClockSteps::decode(Some(&[1, 0])).is_err());
    }

    #[test]
    fn the_number_of_steps_is_limited() {
        let mut steps = ClockSteps::default();
        for step in 0..1_000 {
            steps.add(BackwardStep {
                from: step * 10 + 5,
                to: step * 10,
            });
        }
        assert_eq!(steps.0.len(), STEPS_MAX);
        assert_eq!((around(&steps, 3).0, around(&steps, 9_993).1), (0, 9_996));
    }
}

//! Counts recent peer messages by sender and recipient, to find the names that cause the most traffic between homes.
//!
//! The number of counters is limited by the Misra-Gries algorithm: if there is no room for a new name, all counts are
//! decremented. A name with more than a thousandth of the total is never dropped, and its count is too low by at most that much.

use std::collections::HashMap;
use std::time::Duration;

use foldhash::fast::RandomState;
use tokio::time::Instant;

const NAMES_MAX: usize = 1_000;
/// A message is counted for between one and two periods.
const PERIOD: Duration = Duration::from_secs(60);

type Counts = HashMap<Box<str>, u32, RandomState>;

/// The approximate message counts of the busiest names.
pub struct Talkers {
    /// The counts of the previous and the current period, each with its start time.
    periods: [(Instant, Counts); 2],
}

impl Talkers {
    /// Starts with no counts.
    pub fn new(now: Instant) -> Talkers {
        Talkers {
            periods: [(now, Counts::default()), (now, Counts::default())],
        }
    }

    /// Counts one message from or to this name.
    pub fn count(&mut self, name: &str) {
        let counts = &mut self.periods[1].1;
        if let Some(count) = counts.get_mut(name) {
            *count = count.saturating_add(1);
        } else if counts.len() < NAMES_MAX {
            counts.insert(name.into(), 1);
        } else {
            counts.values_mut().for_each(|count| *count -= 1);
            counts.retain(|_, count| *count > 0);
        }
    }

    /// Starts the next period if the current one is over.
    pub fn turn(&mut self, now: Instant) {
        if self.periods[1].0 + PERIOD <= now {
            self.periods[0] = std::mem::replace(&mut self.periods[1], (now, Counts::default()));
        }
    }

    /// The messages per second for each name. A name can appear twice, once per period.
    pub fn rates(&self, now: Instant) -> Vec<(String, f64)> {
        let seconds = (now - self.periods[0].0).as_secs_f64().max(1.0);
        let all = self.periods.iter().flat_map(|(_, counts)| counts);
        all.map(|(name, count)| (name.to_string(), f64::from(*count) / seconds))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_name_is_found_among_many_and_forgotten_in_time() {
        let start = Instant::now();
        let mut talkers = Talkers::new(start);
        for number in 0..60_000 {
            talkers.count(&format!("{number}@h"));
            if number % 10 == 0 {
                talkers.count("busy@h");
            }
        }
        let mut busy = |now| {
            talkers.turn(now);
            let rates = talkers.rates(now);
            assert!(rates.len() <= NAMES_MAX);
            let found = rates.into_iter().find(|(name, _)| name == "busy@h");
            found.map(|(_, rate)| rate)
        };
        assert!(busy(start + PERIOD).is_some_and(|rate| (98.0..=100.0).contains(&rate)));
        assert_eq!(busy(start + 2 * PERIOD), None);
    }
}

//! Who makes the traffic between homes: parcels by the names of their senders and addressees, lately.
//!
//! Only so many names are counted. Where one more comes, all lose one (Misra and Gries): a name that has more than a
//! thousandth of all is never forgotten, and lacks no more than that.

use std::collections::HashMap;
use std::time::Duration;

use foldhash::fast::RandomState;
use tokio::time::Instant;

const NAMES_MAX: usize = 1_000;
/// What is counted is forgotten after one to two of these.
const PERIOD: Duration = Duration::from_secs(60);

type Counts = HashMap<Box<str>, u32, RandomState>;

/// See the module's documentation.
pub struct Talkers {
    /// In the last period and in this one, each with its beginning.
    periods: [(Instant, Counts); 2],
}

impl Talkers {
    /// Nothing is counted.
    pub fn new(now: Instant) -> Talkers {
        Talkers {
            periods: [(now, Counts::default()), (now, Counts::default())],
        }
    }

    /// One more parcel of this name, or for it.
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

    /// Begins the next period where that is due.
    pub fn turn(&mut self, now: Instant) {
        if self.periods[1].0 + PERIOD <= now {
            self.periods[0] = std::mem::replace(&mut self.periods[1], (now, Counts::default()));
        }
    }

    /// Parcels a second; a name may come twice.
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

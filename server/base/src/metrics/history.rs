//! The recent history of the charts' series on this member. It is in memory, so it is available while the database is down.

mod measure;
mod rows;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;

pub use self::rows::{Period, Row, combine, downsample};
use super::Values;
use super::charts::{Series, all_series};

/// The time between two samples.
pub const SAMPLE_SECONDS: u32 = 10;
/// The longest period that one database row covers. Memory holds the samples of the current and the previous hour, from which
/// those rows are computed.
pub const HOUR_SECONDS: u32 = 3_600;
/// A limit above the number of samples in two hours. It is reached only if the system clock is changed.
const ROWS_MAX: usize = 800;

/// A series of stored rows.
#[derive(Debug, Clone, Copy)]
pub struct Resolution {
    /// The longest time that one row covers.
    pub step_seconds: u32,
    /// How long its rows are kept.
    pub kept_seconds: u32,
}

/// Five minutes for two days. Rows of both resolutions are written at this interval.
pub const FINE: Resolution = Resolution {
    step_seconds: 300,
    kept_seconds: 2 * 86_400,
};
/// One hour for 30 days.
pub const COARSE: Resolution = Resolution {
    step_seconds: HOUR_SECONDS,
    kept_seconds: 30 * 86_400,
};

/// This member's samples of the last one to two hours, oldest first, with the values of [`all_series`].
#[derive(Debug, Default)]
pub struct Recent(Mutex<VecDeque<Row>>);

impl Recent {
    /// Adds the sample that ends at the Unix time `end`. `before` was read `elapsed` earlier than `now`.
    pub fn record(&self, before: &Values, now: &Values, elapsed: Duration, end: i64) {
        let values = all_series().map(|series| measure::value(series, before, now, elapsed));
        // If the process was suspended, its gauges say nothing about that time.
        let seconds = (elapsed.as_secs_f64().round() as u32).clamp(1, 3 * SAMPLE_SECONDS);
        let row = Row {
            start: end - i64::from(seconds),
            seconds,
            values: values.collect(),
        };
        let hour = i64::from(HOUR_SECONDS);
        let oldest = (end.div_euclid(hour) - 1) * hour;
        let mut rows = self.0.lock();
        // Rows that end later are from before the clock was set back.
        rows.retain(|old| oldest < old.end() && old.end() <= end);
        if rows.len() >= ROWS_MAX {
            rows.pop_front();
        }
        rows.push_back(row);
    }

    /// One row for each step of the period that has samples, with the values of these series. An unknown key has no values.
    pub fn rows(&self, keys: &[String], period: Period) -> Vec<Row> {
        let all: Vec<&Series> = all_series().collect();
        let position = |key: &String| all.iter().position(|series| series.key == key.as_str());
        let positions: Vec<_> = keys.iter().map(position).collect();
        let mut rows = downsample(self.0.lock().iter(), &all, period);
        for row in &mut rows {
            row.values = positions.iter().map(|at| row.values[(*at)?]).collect();
        }
        rows
    }
}

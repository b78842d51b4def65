//! Downsamples one cluster member's metric history to longer time steps, and combines the histories of several members. A step
//! without data stays a gap.
//!
//! A *series* is one line of a chart. Its `across()` says how the values of several members are combined. With `Sum`, each
//! member reports its share. With `Max` or `Min`, the extreme value counts. With `Cluster`, each member reports the value for
//! the whole cluster, so the values must not be added, and the highest is taken.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::metrics::Aggregation;
use crate::metrics::charts::{Measure, Series};

/// The values of some series on one member during a span of time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Row {
    /// The start of the span, in Unix time.
    pub start: i64,
    /// Its length.
    pub seconds: u32,
    /// One value for each series.
    pub values: Vec<Option<f32>>,
}

impl Row {
    /// The end of the span, in Unix time.
    pub fn end(&self) -> i64 {
        self.start + i64::from(self.seconds)
    }
}

/// A range of Unix time that is divided into equal steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Period {
    /// The start of the first step.
    pub start: i64,
    /// The length of a step, in seconds.
    pub step: u32,
    /// The number of steps.
    pub steps: u32,
}

impl Period {
    /// The steps that cover the time from `since` until `until`. They start at multiples of `step`, so all members agree on them.
    pub fn covering(since: i64, until: i64, step: u32) -> Period {
        let length = i64::from(step);
        let (first, last) = (since.div_euclid(length), (until - 1).div_euclid(length));
        Period {
            start: first * length,
            step,
            steps: u32::try_from(last + 1 - first).unwrap_or(0),
        }
    }

    /// The end of the last step.
    pub fn end(self) -> i64 {
        self.start + i64::from(self.step) * i64::from(self.steps)
    }

    fn index(self, time: i64) -> i64 {
        (time - self.start).div_euclid(i64::from(self.step.max(1)))
    }
}

/// The accumulated values of one time step.
struct Step {
    start: i64,
    seconds: i64,
    /// For each series, its value and the seconds that it is based on.
    cells: Vec<Option<(f64, f64)>>,
}

/// Reduces a member's rows to at most one per step. A row that spans several steps counts in each for the time that it overlaps
/// it. Series with `Max` or `Min`, such as ages and limits, keep their extreme value. Other values are averaged.
pub fn downsample<'a>(
    rows: impl Iterator<Item = &'a Row>,
    series: &[&Series],
    period: Period,
) -> Vec<Row> {
    // The rule for combining members is reused for combining times, where `add` takes `Sum` and `Cluster` to mean an average,
    // weighted by duration. Quantiles have `Max` across members but are averaged over time, so they get `Sum` here.
    let over_time = |series: &&Series| match series.measure {
        Measure::Quantile(_) => Aggregation::Sum,
        _ => series.across(),
    };
    let rules: Vec<Aggregation> = series.iter().map(over_time).collect();
    let mut steps = BTreeMap::<i64, Step>::new();
    for row in rows {
        let (mut from, until) = (row.start.max(period.start), row.end().min(period.end()));
        while from < until {
            let index = period.index(from);
            let to = until.min(period.start + (index + 1) * i64::from(period.step));
            let step = steps.entry(index).or_insert_with(|| Step {
                start: from,
                seconds: 0,
                cells: vec![None; series.len()],
            });
            step.start = step.start.min(from);
            step.seconds += to - from;
            for ((cell, value), rule) in step.cells.iter_mut().zip(&row.values).zip(&rules) {
                if let Some(value) = value {
                    *cell = Some(add(*cell, f64::from(*value), (to - from) as f64, *rule));
                }
            }
            from = to;
        }
    }
    let row = |(index, step): (i64, Step)| {
        let end = period.start + (index + 1) * i64::from(period.step);
        let values = step
            .cells
            .iter()
            .map(|cell| cell.map(|(value, _)| value as f32));
        Row {
            start: step.start,
            // Overlapping rows could add up to more time than the step has.
            seconds: step.seconds.min(end - step.start) as u32,
            values: values.collect(),
        }
    };
    steps.into_iter().map(row).collect()
}

/// Adds a value that lasted `seconds` to one of the `Step::cells`.
fn add(cell: Option<(f64, f64)>, value: f64, seconds: f64, rule: Aggregation) -> (f64, f64) {
    let (known, weight) = cell.unwrap_or((value, 0.0));
    let value = match rule {
        Aggregation::Max => known.max(value),
        Aggregation::Min => known.min(value),
        Aggregation::Sum | Aggregation::Cluster => {
            (known * weight + value * seconds) / (weight + seconds)
        }
    };
    (value, weight + seconds)
}

/// Combines the [downsampled](downsample) rows of all members. Returns, for each series, one value per step.
///
/// In a sum, a member counts for the part of the step in which it was running. A machine and its replacement therefore add up to
/// one machine.
pub fn combine(rows: &[Row], series: &[&Series], period: Period) -> Vec<Vec<Option<f32>>> {
    let mut steps: Vec<Vec<&Row>> = vec![Vec::new(); period.steps as usize];
    for row in rows {
        let index = usize::try_from(period.index(row.start)).ok();
        if let Some(step) = index.and_then(|index| steps.get_mut(index)) {
            step.push(row);
        }
    }
    let covered: Vec<f64> = steps.iter_mut().map(|rows| covered_seconds(rows)).collect();
    let line = |(column, series): (usize, &&Series)| -> Vec<Option<f32>> {
        let across = series.across();
        let point = |(rows, covered): (&Vec<&Row>, &f64)| {
            let values = rows.iter().filter_map(|row| {
                let value = f64::from((*row.values.get(column)?)?);
                Some(match across {
                    Aggregation::Sum => value * f64::from(row.seconds) / covered,
                    _ => value,
                })
            });
            let value = match across {
                Aggregation::Sum => values.reduce(|sum, value| sum + value),
                Aggregation::Max | Aggregation::Cluster => values.reduce(f64::max),
                Aggregation::Min => values.reduce(f64::min),
            };
            value.map(|value| value as f32)
        };
        steps.iter().zip(&covered).map(point).collect()
    };
    series.iter().enumerate().map(line).collect()
}

/// The time during which at least one of the rows' members was running.
fn covered_seconds(rows: &mut [&Row]) -> f64 {
    rows.sort_by_key(|row| row.start);
    let (mut seconds, mut reached) = (0, i64::MIN);
    for row in rows.iter() {
        seconds += (row.end() - row.start.max(reached)).max(0);
        reached = reached.max(row.end());
    }
    seconds.max(1) as f64
}

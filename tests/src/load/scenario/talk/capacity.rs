//! The search for the highest rate at which everything arrives, and 99% of the written messages within 100 ms.
//!
//! A *written message* is one with a body; its recipient answers with a receipt and a read marker. The rate grows by the factor
//! `GROWTH` until it fails, or shrinks by it until it passes. The search then tries the geometric mean of the highest rate that
//! has passed and the lowest that has failed, until the two are close enough. A `Row` is one line of the report.

use std::time::Duration;

use anyhow::Result;

use super::crowd::{Crowd, Outcome};
use super::{CAPACITY, Phase};
use crate::load::report::Row;

/// Marks the row of a search that had to stop early. Its capacity is a lower bound.
const INCOMPLETE: &str = "INCOMPLETE SEARCH";
pub const LATENCY_MS: f64 = 100.0;
/// The unmeasured start of each attempt. After it, the load is steady: people read messages as fast as they write them.
const WARM_UP: Duration = Duration::from_secs(1);
/// The limit for an outcome's `tail`: the time from the end of the writing until the last stanza has arrived. The last read
/// marker is due about a second after the last message. A server that needs much longer has fallen behind.
const TAIL_MAX: Duration = Duration::from_secs(2);
/// A larger factor would overload servers so much that they close connections.
const GROWTH: f64 = 1.5;
/// The search ends when the lowest failed rate is at most this factor above the highest passed one.
const PRECISION: f64 = 1.06;
/// If this rate fails too, the capacity is reported as 0.
const LOWEST_RATE: u32 = 10;

/// The highest rate that has passed, and the lowest that has failed.
#[derive(Default)]
pub struct Bounds {
    pub passed: Option<u32>,
    pub failed: Option<u32>,
}

impl Bounds {
    pub fn note(&mut self, rate: u32, has_passed: bool) {
        if has_passed {
            self.passed = Some(rate);
        } else {
            self.failed = Some(rate);
        }
    }

    /// Like [`Self::next_rate`], but skips ahead to `expected` while no rate has failed.
    pub fn next_rate_towards(&self, expected: u32) -> Option<u32> {
        if self.failed.is_none() && self.passed < Some(expected) {
            return Some(expected);
        }
        self.next_rate(expected)
    }

    /// The rate to try next, or `None` at the end of the search.
    pub fn next_rate(&self, first: u32) -> Option<u32> {
        let rate = match (self.passed.map(f64::from), self.failed.map(f64::from)) {
            (None, None) => f64::from(first),
            (Some(passed), None) => (passed * GROWTH).ceil(),
            (None, Some(failed)) if failed > f64::from(LOWEST_RATE) => failed / GROWTH,
            (Some(passed), Some(failed)) if failed > (passed * PRECISION).ceil() => {
                (passed * failed).sqrt().round()
            }
            _ => return None,
        };
        Some(rate as u32)
    }
}

/// Whether everything arrived, and this percentile of the latency is within the limit.
fn keeps_up(outcome: &Outcome, latency_ms: Option<f64>) -> bool {
    outcome.faults == 0 && outcome.tail <= TAIL_MAX && latency_ms.is_some_and(|ms| ms < LATENCY_MS)
}

/// Returns the row of a rate that passes. If only the slowest messages were late, the rate gets a second attempt, because one
/// stall of the machine would otherwise decide the search.
async fn try_rate(
    phase: &Phase<'_>,
    crowd: &mut Crowd,
    rate: u32,
    step: Duration,
) -> Result<Option<Row>> {
    for _ in 0..2 {
        let row = phase.row(CAPACITY);
        let outcome = crowd.talk(rate, (WARM_UP, step), row).await?;
        eprintln!("{}: {rate} msg/s: {outcome}", phase.server);
        phase.check_deadline()?;
        if keeps_up(&outcome, outcome.row.p99_ms) {
            return Ok(Some(outcome.row));
        }
        if !keeps_up(&outcome, outcome.row.p50_ms) {
            break;
        }
    }
    Ok(None)
}

/// Measures each rate for `step`. Returns the highest one that passed, and its row. The search continues from `fixed`, the
/// measurement whose latency is reported, so that the two cannot contradict each other.
pub(super) async fn search(
    phase: &Phase<'_>,
    crowd: &mut Crowd,
    step: Duration,
    fixed: &Outcome,
) -> (Option<u32>, Row) {
    let mut bounds = Bounds::default();
    bounds.note(fixed.rate, keeps_up(fixed, fixed.row.p99_ms));

    let mut best = phase.row(CAPACITY);
    let end = loop {
        let Some(rate) = bounds.next_rate_towards(phase.first_rate) else {
            break format!("{} failed", bounds.failed.unwrap_or_default());
        };
        match try_rate(phase, crowd, rate, step).await {
            Ok(Some(row)) => {
                bounds.passed = Some(rate);
                best = row;
            }
            Ok(None) => bounds.failed = Some(rate),
            Err(error) => break format!("{INCOMPLETE} at {rate}: {error:#}"),
        }
    };
    // With `--rounds`, the report takes the median by each row's main value, which is its CPU time if it has one. Remove the CPU
    // times, so that it takes the median of the capacities.
    best.server_us = None;
    best.database_us = None;
    let capacity = f64::from(bounds.passed.unwrap_or_default());
    (bounds.passed, best.value(capacity, "msg/s;").note(end))
}

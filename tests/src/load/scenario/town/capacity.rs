//! The town's capacity: the highest rate at which everything arrives, and 99% of the messages within 100 ms.

use std::time::Duration;

use anyhow::Result;
use tokio::time::sleep;

use super::people::People;
use super::{Town, with_delays};
use crate::load::scenario::talk::capacity::{Bounds, LATENCY_MS};

const ATTEMPT_TIME: Duration = Duration::from_secs(10);

impl Town<'_> {
    /// Searches as `talk` does, beginning with `first_rate`.
    pub(super) async fn capacity(&mut self, people: &mut People, first_rate: u32) -> Result<()> {
        let mut bounds = Bounds::default();
        let mut best = self.row("capacity");
        while let Some(rate) = bounds.next_rate(first_rate) {
            let has_passed = self.keeps_up(people, rate).await?;
            bounds.note(rate, has_passed);
            if has_passed {
                best = with_delays(self.row("capacity"), people);
            }
        }

        let row = best.value(bounds.passed.unwrap_or_default().into(), "msg/s;");
        let failed = bounds.failed.unwrap_or_default();
        self.report.add(row.note(format!("{failed} failed")));
        Ok(())
    }

    /// If only the slowest messages were late, the rate gets a second attempt, because one stall of the machine would otherwise
    /// decide the search.
    async fn keeps_up(&self, people: &mut People, rate: u32) -> Result<bool> {
        for _ in 0..2 {
            people.begin(self.options.town_churn).await?;
            people.write(rate).await?;
            sleep(ATTEMPT_TIME).await;
            let status = people.end().await?;

            let faults = status.missing + u64::from(status.duplicates + status.refused);
            let p50_ms = people.delays.percentile_ms(50.0).unwrap_or(f64::INFINITY);
            let p99_ms = people.delays.percentile_ms(99.0).unwrap_or(f64::INFINITY);
            eprintln!(
                "{}: {rate} msg/s: median {p50_ms:.1} ms, p99 {p99_ms:.1} ms, {faults} faults",
                self.title("capacity")
            );
            if faults > 0 || p50_ms >= LATENCY_MS {
                return Ok(false);
            }
            if p99_ms < LATENCY_MS {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

//! Samples this member's metrics for the history, and stores them in the database at two resolutions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eider_base::clock;
use eider_base::metrics::Metrics;
use eider_base::metrics::charts::all_series;
use eider_base::metrics::history::{COARSE, FINE, Period, Resolution, Row, SAMPLE_SECONDS};
use eider_storage::{MetricRow, Storage, Timestamp};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

/// The timeout for storing rows. A write must end before the next sample is due.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the last write may delay a shutdown.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Records until `stop` is cancelled, and then stores what is not stored yet.
pub async fn run(metrics: Arc<Metrics>, storage: Arc<dyn Storage>, stop: CancellationToken) {
    let (mut before, mut read_at) = (metrics.values(), Instant::now());
    let mut stored_until = unix_seconds(clock::timestamp());
    loop {
        // All members sample at the same moments, so that their rows line up. Times are in microseconds. A moment less than half
        // a second away is skipped: after a slightly early wake-up, it is the one that has just been sampled.
        let interval = i64::from(SAMPLE_SECONDS) * 1_000_000;
        let mut wait = interval - clock::timestamp().0.rem_euclid(interval);
        if wait < 500_000 {
            wait += interval;
        }
        let waiting = sleep(Duration::from_micros(wait.unsigned_abs()));
        let is_last = stop.run_until_cancelled(waiting).await.is_none();
        let (values, end) = (metrics.values(), unix_seconds(clock::timestamp()));
        metrics
            .recent
            .record(&before, &values, read_at.elapsed(), end);
        (before, read_at) = (values, Instant::now());

        let step = i64::from(FINE.step_seconds);
        if is_last || end / step != stored_until / step {
            // `min` keeps the range from being empty if no second has passed, or the clock was set back.
            let rows = rows(&metrics, stored_until.min(end - 1), end);
            let time_limit = if is_last {
                FLUSH_TIMEOUT
            } else {
                WRITE_TIMEOUT
            };
            // After a failure, the next sample tries again. The health check reports a database that is down.
            match timeout(time_limit, storage.metric_rows_put(&rows)).await {
                Ok(Ok(())) => stored_until = end,
                Ok(Err(error)) => {
                    tracing::debug!(%error, "cannot store the history of the metrics")
                }
                Err(_) => tracing::debug!("storing the history of the metrics timed out"),
            }
        }
        if is_last {
            return;
        }
    }
}

/// Rounds to the nearest second.
pub(super) fn unix_seconds(time: Timestamp) -> i64 {
    (time.0 + 500_000).div_euclid(1_000_000)
}

/// The rows of all steps that overlap this time. The row of an unfinished step is replaced by the next write.
fn rows(metrics: &Metrics, since: i64, until: i64) -> Vec<MetricRow> {
    let keys: Vec<String> = all_series().map(|series| series.key.to_owned()).collect();
    let mut stored = Vec::new();
    for Resolution { step_seconds, .. } in [FINE, COARSE] {
        for row in metrics
            .recent
            .rows(&keys, Period::covering(since, until, step_seconds))
        {
            let values = keys.iter().zip(row.values);
            let values: BTreeMap<_, _> = values
                .filter_map(|(key, value)| Some((key, value?)))
                .collect();
            stored.push(MetricRow {
                step_seconds,
                at: Timestamp(row.start * 1_000_000),
                member: metrics.member.get().cloned().unwrap_or_default(),
                seconds: row.seconds,
                content: serde_json::to_string(&values).expect("texts and finite numbers"),
            });
        }
    }
    stored
}

/// Reads the values of these series from a stored row. Series that its version did not have stay empty.
pub(super) fn decode(stored: &MetricRow, keys: &[String]) -> Row {
    let values: BTreeMap<&str, f32> = serde_json::from_str(&stored.content).unwrap_or_default();
    Row {
        start: unix_seconds(stored.at),
        seconds: stored.seconds,
        values: keys
            .iter()
            .map(|key| values.get(key.as_str()).copied())
            .collect(),
    }
}

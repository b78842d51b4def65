//! Tests of the arithmetic of the history.
//!
//! The keys name series of `charts.rs`. `sessions` is averaged over time, and summed over members. `limit-share` keeps its
//! maximum, and `disk-free` its minimum. Each member reports `members-up` for the whole cluster, so it is not summed.

use super::*;
use crate::metrics::Metrics;

fn series(keys: &[&str]) -> Vec<&'static Series> {
    let find = |key: &&str| all_series().find(|series| series.key == *key).unwrap();
    keys.iter().map(find).collect()
}

fn row(start: i64, seconds: u32, values: &[f32]) -> Row {
    let values = values.iter().copied().map(Some).collect();
    Row {
        start,
        seconds,
        values,
    }
}

#[test]
fn a_sample_has_gauges_rates_quantiles_and_shares() {
    let metrics = Metrics::new();
    metrics.on_scrape(|metrics| metrics.limit("half", 5_u32, 10_u32));
    metrics.stanzas_in.message.inc_by(1_000);
    metrics.commit(Duration::from_secs(5), 1);
    let before = metrics.values();
    metrics.sessions.set(3);
    metrics.stanzas_in.message.inc_by(70);
    metrics.stanzas_in.iq.inc();
    metrics.commit(Duration::from_micros(300), 1);
    let recent = Recent::default();
    recent.record(&before, &metrics.values(), Duration::from_secs(10), 1_010);
    let keys = "sessions messages-in logins limit-share message-p99 disk-free unknown commit-p50";
    let keys: Vec<_> = keys.split(' ').map(str::to_owned).collect();
    let rows = recent.rows(&keys, Period::covering(0, 2_000, 10));
    assert_eq!((rows.len(), rows[0].start, rows[0].seconds), (1, 1_000, 10));
    let expected = [Some(3.0), Some(7.0), Some(0.0), Some(0.5), None, None, None];
    assert_eq!(rows[0].values[..7], expected);
    // The middle of the bucket from 0.2 to 0.4 ms. The slow commit was before this sample.
    assert!((rows[0].values[7].unwrap() - 0.000_3).abs() < 1e-9);
}

#[test]
fn memory_holds_whole_hours_and_survives_a_clock_that_is_set_back() {
    let (recent, values) = (Recent::default(), Values::default());
    let record = |end| recent.record(&values, &values, Duration::from_secs(10), end);
    let starts = || -> Vec<i64> {
        let rows = recent.rows(&[], Period::covering(0, 20_000, 10));
        rows.iter().map(|row| row.start).collect()
    };
    [3_600, 3_610, 7_300].into_iter().for_each(record);
    assert_eq!(starts(), [3_600, 7_290]);
    record(5_000);
    assert_eq!(starts(), [3_600, 4_990]);
}

#[test]
fn longer_steps_average_gauges_and_keep_extremes() {
    let series = series(&["sessions", "limit-share", "disk-free"]);
    let rows = [
        row(0, 10, &[10.0, 0.75, 5.0]),
        row(10, 30, &[30.0, 0.25, 9.0]),
    ];
    let reduced = downsample(rows.iter(), &series, Period::covering(0, 600, 300));
    assert_eq!(reduced, [row(0, 40, &[25.0, 0.75, 5.0])]);
    let spread = downsample(rows[1..].iter(), &series, Period::covering(20, 100, 10));
    let values = [30.0, 0.25, 9.0];
    assert_eq!(spread, [row(20, 10, &values), row(30, 10, &values)]);
}

#[test]
fn a_replaced_member_counts_once_and_a_gap_stays_a_gap() {
    // One member runs throughout the first step, and another is replaced after 100 seconds. Nobody runs in the second step.
    let series = series(&["sessions", "members-up"]);
    let rows = [
        row(0, 300, &[10.0, 2.0]),
        row(0, 100, &[60.0, 2.0]),
        row(100, 200, &[60.0, 2.0]),
        row(750, 150, &[8.0, 1.0]),
    ];
    let lines = combine(&rows, &series, Period::covering(0, 900, 300));
    assert_eq!(lines[0], [Some(70.0), None, Some(8.0)]);
    assert_eq!(lines[1], [Some(2.0), None, Some(1.0)]);
}

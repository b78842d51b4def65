//! Builds the lines of charts from the memory of the running members and the rows in the database.

use std::collections::BTreeMap;
use std::time::Duration;

use eider_base::clock;
use eider_base::metrics::charts::{Chart, Series, Unit};
use eider_base::metrics::history::{
    COARSE, FINE, HOUR_SECONDS, Period, Row, SAMPLE_SECONDS, combine, downsample,
};
use eider_core::peers::messages;
use eider_storage::{MetricRow, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::recorder::{decode, unix_seconds};
use crate::operations::Context;
use crate::protocol::{Failure, FailureKind};

/// The most rows read for one request: 30 days of 25 members.
const ROWS_MAX: u32 = 18_000;
/// The database timeout for charts of the last hour. It is short, because running members have that hour in memory, and the stored
/// rows only add the processes that have stopped.
const RECENT_TIMEOUT: Duration = Duration::from_secs(1);
/// The database timeout for longer periods.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The newest sample is shown only after this time, when all members have taken it.
const SETTLE_SECONDS: i64 = 2;

/// The values of some charts over time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = MetricHistoryResult)]
pub struct History {
    /// The start of the first step, in seconds since 1970.
    pub start: i64,
    /// The length of each step.
    pub step_seconds: u32,
    /// The charts.
    pub charts: Vec<ChartHistory>,
    /// Why stored values are missing. Those in the memory of the running members are still included.
    pub database_problem: Option<String>,
}

/// One chart.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ChartHistory {
    /// Its name in requests.
    pub name: String,
    /// Its heading.
    pub title: String,
    /// The heading of its section.
    pub group: String,
    /// The unit of its values.
    pub unit: Unit,
    /// Its lines.
    pub series: Vec<SeriesHistory>,
}

/// One line of a chart.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SeriesHistory {
    /// Identifies it among the lines of all charts.
    pub key: String,
    /// Its name in the legend.
    pub title: String,
    /// One value for each step, or null if nothing was measured.
    pub values: Vec<Option<f32>>,
}

/// The last `seconds` of these charts, for one member or combined for all.
///
/// # Errors
/// If the server is stopped, or nothing is known about the member.
pub async fn history(
    context: &Context,
    charts: &[&Chart],
    seconds: u32,
    member: Option<&str>,
) -> Result<History, Failure> {
    let live = context.live()?;
    let period = period(unix_seconds(clock::timestamp()), seconds);
    let series: Vec<&Series> = charts.iter().flat_map(|chart| chart.series).collect();
    let keys: Vec<String> = series.iter().map(|series| series.key.to_owned()).collect();
    let request = messages::RecentMetrics { keys, period };
    let asking = live.accounts.sessions.peers.ask_all_by_run(&request);
    let (others, (stored, database_problem)) = tokio::join!(asking, read(context, period));

    let own = live.metrics.recent.rows(&request.keys, period);
    let mut recent = context.answers(others).await;
    recent.push((live.metrics.member.get().cloned(), own));
    let mut members = by_member(recent, &stored, &request.keys);
    if let Some(member) = member {
        members.retain(|id, _| id == member);
        if members.is_empty() && database_problem.is_none() {
            let what = format!("there are no metrics of a member \"{member}\" for this period");
            return Err(Failure::new(FailureKind::NotFound, what).hint("eider cluster status"));
        }
    }
    // Each member's rows are reduced to one per step, and then combined across members into one line for each series.
    let rows = members
        .values()
        .flat_map(|rows| downsample(rows.iter(), &series, period));
    let mut lines = combine(&rows.collect::<Vec<_>>(), &series, period).into_iter();
    let charts = charts.iter().map(|chart| filled(chart, &mut lines));
    Ok(History {
        start: period.start,
        step_seconds: period.step,
        charts: charts.collect(),
        database_problem,
    })
}

/// The period of the last `seconds`, at the finest resolution that is retained for that long.
fn period(now: i64, seconds: u32) -> Period {
    let sample = i64::from(SAMPLE_SECONDS);
    let (until, step) = match seconds {
        ..=HOUR_SECONDS => (
            (now - SETTLE_SECONDS).div_euclid(sample) * sample,
            SAMPLE_SECONDS,
        ),
        _ if seconds <= FINE.kept_seconds => (now, FINE.step_seconds),
        _ => (now, COARSE.step_seconds),
    };
    Period::covering(until - i64::from(seconds), until, step)
}

/// The stored rows that overlap the period, and why some are missing.
async fn read(context: &Context, period: Period) -> (Vec<MetricRow>, Option<String>) {
    let step = period.step.max(FINE.step_seconds);
    let since = Timestamp(period.start.div_euclid(step.into()) * i64::from(step) * 1_000_000);
    let time_limit = match period.step {
        SAMPLE_SECONDS => RECENT_TIMEOUT,
        _ => READ_TIMEOUT,
    };
    let reading = context.storage().metric_rows(step, since, ROWS_MAX);
    match tokio::time::timeout(time_limit, reading).await {
        Ok(Ok(mut rows)) if rows.len() == ROWS_MAX as usize => {
            // The query has reached its limit, so the oldest step may lack some members. Drop that step.
            let index = |row: &MetricRow| unix_seconds(row.at) / i64::from(step);
            let oldest = rows.last().map(index);
            rows.retain(|row| Some(index(row)) != oldest);
            (
                rows,
                Some(format!("only the newest {ROWS_MAX} stored rows were read")),
            )
        }
        Ok(Ok(rows)) => (rows, None),
        Ok(Err(error)) => (Vec::new(), Some(error.to_string())),
        Err(_) => (
            Vec::new(),
            Some("the database did not respond in time".to_owned()),
        ),
    }
}

/// Each member's rows, by its id, which is empty for a single server (`None` in `recent`). A stored row is shortened to the time
/// before the rows in the member's memory, which are finer and newer.
fn by_member(
    recent: Vec<(Option<String>, Vec<Row>)>,
    stored: &[MetricRow],
    keys: &[String],
) -> BTreeMap<String, Vec<Row>> {
    let mut members = BTreeMap::<String, Vec<Row>>::new();
    let mut in_memory_since = BTreeMap::<String, i64>::new();
    for (member, rows) in recent {
        let member = member.unwrap_or_default();
        in_memory_since.extend(rows.first().map(|row| (member.clone(), row.start)));
        members.entry(member).or_default().extend(rows);
    }
    for stored in stored {
        let mut row = decode(stored, keys);
        if let Some(since) = in_memory_since.get(&stored.member) {
            row.seconds = (since - row.start).clamp(0, row.seconds.into()) as u32;
        }
        members.entry(stored.member.clone()).or_default().push(row);
    }
    members
}

/// Builds a chart from the next lines, one for each of its series.
fn filled(chart: &Chart, lines: &mut impl Iterator<Item = Vec<Option<f32>>>) -> ChartHistory {
    let series = chart
        .series
        .iter()
        .zip(lines)
        .map(|(series, values)| SeriesHistory {
            key: series.key.to_owned(),
            title: series.title.to_owned(),
            values,
        });
    ChartHistory {
        name: chart.name.to_owned(),
        title: chart.title.to_owned(),
        group: chart.group.title().to_owned(),
        unit: chart.unit,
        series: series.collect(),
    }
}

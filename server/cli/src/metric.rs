//! `eider metric`: shows the current metrics of all members, and the history of the charts.

use std::time::Duration;

use clap::Subcommand;
use eider_admin::accounts::date;
use eider_admin::monitoring::metrics::{ChartHistory, History, MemberValues};
use eider_admin::operations::metrics::{MetricHistory, MetricValues};
use eider_admin::protocol::Failure;
use eider_base::metrics::charts::Unit;
use eider_base::units;
use eider_storage::Timestamp;

use crate::request::ask;
use crate::{Global, output, parse_duration};

/// Show metrics and their history
#[derive(Debug, Subcommand)]
pub enum Metric {
    /// List the current metrics of each member
    List {
        /// List only these metrics, for example `eider_sessions`
        names: Vec<String>,
    },
    /// Summarise all charts over a period, or list the values of one
    History {
        /// The chart whose values to list, for example sessions
        chart: Option<String>,
        /// How far to go back, for example 15m, 24h or 30d
        #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "1h")]
        last: Duration,
        /// Show only this member instead of all members combined
        #[arg(long)]
        member: Option<String>,
    },
}

/// Runs the subcommand.
///
/// # Errors
/// If the server is not running, or a name is unknown.
pub async fn run(global: &Global, command: Metric) -> Result<(), Failure> {
    match command {
        Metric::List { names } => {
            let members = ask(global, MetricValues { names }).await?;
            if global.json {
                members.iter().for_each(output::json);
            } else {
                list(&members);
            }
        }
        Metric::History {
            chart,
            last,
            member,
        } => {
            let is_summary = chart.is_none();
            let request = MetricHistory {
                charts: Vec::from_iter(chart),
                seconds: Some(u32::try_from(last.as_secs()).unwrap_or(u32::MAX)),
                member,
            };
            let history = ask(global, request).await?;
            if let Some(problem) = &history.database_problem {
                output::warn(format_args!("stored values are missing: {problem}"));
            }
            match history.charts.first() {
                _ if global.json => output::json(&history),
                Some(chart) if !is_summary => print_steps(&history, chart),
                _ => summary(&history),
            }
        }
    }
    Ok(())
}

fn list(members: &[MemberValues]) {
    // A single server has no id to show.
    let first_column = usize::from(members.iter().all(|one| one.member.is_none()));
    let mut rows = Vec::new();
    for one in members {
        for metric in &one.values {
            let labels = metric
                .labels
                .iter()
                .map(|(label, value)| format!("{label}={value}"));
            let row = [
                one.member.clone().unwrap_or_default(),
                metric.name.clone(),
                labels.collect::<Vec<_>>().join(" "),
                metric.value.to_string(),
            ];
            rows.push(row[first_column..].to_vec());
        }
    }
    output::table(
        &["member", "metric", "labels", "value"][first_column..],
        &rows,
        "no values",
    );
}

fn summary(history: &History) {
    let mut rows = Vec::new();
    for chart in &history.charts {
        for series in &chart.series {
            let values = || series.values.iter().flatten().copied();
            let mean = values().reduce(|sum, value| sum + value);
            let mean = mean.map(|sum| sum / values().count() as f32);
            let shown = [
                values().next_back(),
                values().reduce(f32::min),
                mean,
                values().reduce(f32::max),
            ];
            let mut row = vec![chart.name.to_owned(), series.title.clone()];
            row.extend(shown.map(|value| format_value(value, chart.unit)));
            rows.push(row);
        }
    }
    let heading = ["chart", "series", "latest", "lowest", "average", "highest"];
    output::table(&heading, &rows, "no charts");
}

/// Prints one row for each time step of the chart that has a value.
fn print_steps(history: &History, chart: &ChartHistory) {
    let mut heading = vec!["time"];
    heading.extend(chart.series.iter().map(|series| series.key.as_str()));
    let mut rows = Vec::new();
    for step in 0..chart.series.first().map_or(0, |series| series.values.len()) {
        let values = chart
            .series
            .iter()
            .map(|series| series.values.get(step).copied().flatten());
        if values.clone().any(|value| value.is_some()) {
            let time = history.start + step as i64 * i64::from(history.step_seconds);
            let mut row = vec![date(Timestamp(time * 1_000_000))];
            row.extend(values.map(|value| format_value(value, chart.unit)));
            rows.push(row);
        }
    }
    output::table(&heading, &rows, "nothing was measured in this period");
}

fn format_value(value: Option<f32>, unit: Unit) -> String {
    let Some(value) = value else {
        return "-".to_owned();
    };
    match unit {
        Unit::Count => ((value * 10.0).round() / 10.0).to_string(),
        Unit::PerSecond => format!("{value:.2}/s"),
        Unit::Bytes => output::bytes(value as u64),
        Unit::BytesPerSecond => format!("{}/s", output::bytes(value as u64)),
        Unit::Seconds if value < 0.0 => format!("-{}", units::duration((-value).into())),
        Unit::Seconds => units::duration(value.into()),
        Unit::Cores => format!("{value:.3} cores"),
        Unit::Ratio => format!("{:.1}%", value * 100.0),
    }
}

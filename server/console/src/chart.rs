//! Draws a chart as SVG, together with a summary and a table for screen readers.

use std::fmt::Write as _;

use askama::Template;
use eider_admin::monitoring::metrics::{ChartHistory, History};
use eider_base::metrics::charts::Unit;
use eider_xmpp::datetime;

use crate::format;

/// The most points of one line. Longer series are averaged.
const MAX_POINTS: usize = 120;

#[derive(Template)]
#[template(path = "console/chart.html")]
pub struct Chart {
    title: String,
    /// The newest value of the first line.
    latest: String,
    summary: String,
    /// The labels of the vertical axis, from the top.
    scale: Vec<String>,
    times: Vec<String>,
    lines: Vec<Line>,
    /// The time and the values of each point, the newest first.
    rows: Vec<Vec<String>>,
}

struct Line {
    name: String,
    latest: String,
    path: String,
    area: String,
}

impl Chart {
    /// A chart with all its lines and its table.
    pub fn new(history: &History, chart: &ChartHistory) -> Self {
        let series = chart.series.iter();
        let series: Vec<_> = series.map(|one| averaged(&one.values)).collect();
        let mut drawn = Self::draw(history, chart, &series);
        let (points, step) = (series.first().map_or(0, Vec::len), step(history, chart));
        for at in (0..points).rev() {
            let time = datetime::format_seconds((history.start + at as i64 * step) * 1_000_000);
            let mut row = vec![time.get(5..19).unwrap_or_default().replace('T', " ")];
            let values = series.iter().map(|one| one.get(at).copied().flatten());
            row.extend(values.map(|value| format_value(value, chart.unit)));
            drawn.rows.push(row);
        }
        drawn
    }

    /// Only the first line, without a table.
    pub fn tile(title: &str, history: &History, chart: &ChartHistory) -> Self {
        let first = chart.series.first().map(|one| averaged(&one.values));
        Self {
            title: title.to_owned(),
            ..Self::draw(history, chart, first.as_slice())
        }
    }

    fn draw(history: &History, chart: &ChartHistory, series: &[Vec<Option<f64>>]) -> Self {
        let unit = chart.unit;
        let all = series.iter().flatten().flatten().copied();
        let top = ceiling(all.fold(0.0, f64::max), unit);
        let (mut lines, mut summary) = (Vec::new(), format!("{}.", chart.title));
        for (one, values) in chart.series.iter().zip(series) {
            // The newest step may have no value yet, so take the latest of the last three.
            let newest = one.values.iter().rev().take(3).flatten().next();
            let latest = format_value(newest.map(|value| f64::from(*value)), unit);
            let known = || values.iter().flatten().copied();
            let lowest = format_value(known().reduce(f64::min), unit);
            let highest = format_value(known().reduce(f64::max), unit);
            let name = one.title.clone();
            let _ = write!(
                summary,
                " {name}: now {latest}, lowest {lowest}, highest {highest}."
            );
            let (path, area) = paths(values, top);
            lines.push(Line {
                name,
                latest,
                path,
                area,
            });
        }
        let span = (step(history, chart) * series.first().map_or(0, Vec::len) as i64) as f64;
        let ago = |seconds: f64| format!("{} ago", format::duration(seconds));
        let scale = [top, top / 2.0, 0.0].map(|mark| format_value(Some(mark), unit));
        Self {
            title: chart.title.clone(),
            latest: lines.first().map_or("–", |line| &line.latest).to_owned(),
            summary: summary.replace('–', "unknown"),
            scale: scale.to_vec(),
            times: vec![ago(span), ago(span / 2.0), "now".to_owned()],
            lines,
            rows: Vec::new(),
        }
    }
}

fn values_per_point(values: usize) -> usize {
    values.div_ceil(MAX_POINTS).max(1)
}

/// The seconds between two points.
fn step(history: &History, chart: &ChartHistory) -> i64 {
    let values = chart.series.first().map_or(0, |one| one.values.len());
    i64::from(history.step_seconds) * values_per_point(values) as i64
}

fn averaged(values: &[Option<f32>]) -> Vec<Option<f64>> {
    let average = |chunk: &[Option<f32>]| {
        let known = || chunk.iter().flatten().map(|value| f64::from(*value));
        let count = known().count();
        (count > 0).then(|| known().sum::<f64>() / count as f64)
    };
    let chunks = values.chunks(values_per_point(values.len()));
    chunks.map(average).collect()
}

/// The top of the vertical axis: a round number whose half is round too.
fn ceiling(highest: f64, unit: Unit) -> f64 {
    let base = match unit {
        Unit::Bytes | Unit::BytesPerSecond => format::size_unit(highest).0,
        Unit::Seconds if highest > 172_800.0 => 86_400.0,
        _ => 1.0,
    };
    let smallest = match unit {
        Unit::Count | Unit::Bytes | Unit::BytesPerSecond => 2.0,
        Unit::Seconds => 0.001,
        Unit::PerSecond | Unit::Cores | Unit::Ratio => 0.02,
    };
    let value = highest.max(smallest) / base;
    let power = 10_f64.powf(value.log10().floor());
    let factor = [1.0, 2.0, 4.0, 6.0, 8.0]
        .into_iter()
        .find(|factor| factor * power >= value);
    factor.unwrap_or(10.0) * power * base
}

/// The line and the area below it, in a box of 1000 by 100. Unknown values leave a gap.
fn paths(values: &[Option<f64>], top: f64) -> (String, String) {
    let width = 1000.0 / values.len().saturating_sub(1).max(1) as f64;
    let (mut line, mut area, mut at) = (String::new(), String::new(), 0);
    for run in values.split(Option::is_none) {
        let mut points = String::new();
        for (offset, value) in run.iter().flatten().enumerate() {
            let (x, y) = ((at + offset) as f64 * width, value.max(0.0) / top);
            let _ = write!(points, " {x:.0} {:.1}", 100.0 - y * 100.0);
        }
        if !run.is_empty() {
            // `h0` makes a single point visible.
            let _ = write!(line, "M{points}h0");
            let _ = write!(area, "M{:.0} 100{points}V100z", at as f64 * width);
        }
        at += run.len() + 1;
    }
    (line, area)
}

fn format_value(value: Option<f64>, unit: Unit) -> String {
    let Some(value) = value else {
        return "–".to_owned();
    };
    match unit {
        Unit::Count => format::number(value),
        Unit::PerSecond => format!("{}/s", format::number(value)),
        Unit::Bytes => format::size(value),
        Unit::BytesPerSecond => format!("{}/s", format::size(value)),
        Unit::Seconds => format::duration(value),
        Unit::Cores | Unit::Ratio => format!("{}%", format::number(value * 100.0)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_value_is_a_gap_and_not_zero() {
        let values = [Some(1.0), Some(2.0), None, None, Some(4.0)];
        let (line, _) = paths(&values, ceiling(3.5, Unit::Count));
        assert_eq!(line, "M 0 75.0 250 50.0h0M 1000 0.0h0");
        let long = [[Some(1.0), None], [Some(1.0), Some(3.0)], [None, None]].repeat(40);
        assert_eq!(averaged(&long.concat())[..3], [Some(1.0), Some(2.0), None]);
    }
}

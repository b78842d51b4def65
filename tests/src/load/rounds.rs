//! Summarises repeated measurements by their medians and ranges, and marks those that the machine's noise makes unreliable.

use super::report::Row;

/// The names of baselines begin like this.
const BASELINE: &str = "bare";
/// A baseline does the same work in each round. If its results differ by more than this factor, the machine was not steady.
const BASELINE_SPREAD_MAX: f64 = 1.25;

/// One row for each scenario and server.
pub fn summarise(rows: Vec<Row>) -> Vec<Row> {
    let mut groups: Vec<Vec<Row>> = Vec::new();
    for row in rows {
        let is_same = |other: &Row| other.scenario == row.scenario && other.server == row.server;
        match groups.iter_mut().find(|group| is_same(&group[0])) {
            Some(group) => group.push(row),
            None => groups.push(vec![row]),
        }
    }

    let unsteady = groups.iter().filter(|group| is_unsteady_baseline(group));
    let unreliable: Vec<String> = unsteady.map(|group| group[0].scenario.clone()).collect();

    let mut summaries: Vec<Row> = groups.into_iter().map(summary).collect();
    for row in &mut summaries {
        row.is_unreliable = unreliable.contains(&row.scenario);
    }
    summaries
}

fn main_figure(row: &Row) -> f64 {
    row.cpu_us().or(row.value).unwrap_or_default()
}

fn is_unsteady_baseline(rounds: &[Row]) -> bool {
    let figures = sorted(rounds, |row| Some(main_figure(row)));
    rounds[0].server.starts_with(BASELINE)
        && figures[figures.len() - 1] > figures[0] * BASELINE_SPREAD_MAX
}

fn sorted(rounds: &[Row], column: fn(&Row) -> Option<f64>) -> Vec<f64> {
    let mut figures: Vec<f64> = rounds.iter().filter_map(column).collect();
    figures.sort_by(f64::total_cmp);
    figures
}

fn summary(mut rounds: Vec<Row>) -> Row {
    // The CPU times come from one round, so that they add up to the median of their sums.
    rounds.sort_by(|one, other| main_figure(one).total_cmp(&main_figure(other)));
    let mut middle = rounds[rounds.len() / 2].clone();
    if rounds.len() == 1 {
        return middle;
    }

    let mut notes = vec![format!("{} rounds", rounds.len())];
    let mut median = |name: &str, column: fn(&Row) -> Option<f64>| {
        let figures = sorted(&rounds, column);
        let lowest = two_digits(*figures.first()?);
        let highest = two_digits(*figures.last()?);
        notes.push(format!("{name} {lowest} to {highest}"));
        Some(figures[figures.len() / 2])
    };
    median("sum", Row::cpu_us);
    middle.per_second = median("ops/s", |row| row.per_second);
    middle.p50_ms = median("p50", |row| row.p50_ms);
    middle.p99_ms = median("p99", |row| row.p99_ms);
    middle.batch = median("batch", |row| row.batch);
    middle.value = median("value", |row| row.value);

    // A problem in any round must stay visible.
    for note in rounds
        .iter()
        .flat_map(|row| row.note.split_terminator("; "))
    {
        if !notes.iter().any(|known| known == note) {
            notes.push(note.to_owned());
        }
    }
    middle.is_median = true;
    middle.note(notes.join("; "))
}

/// Rounds to two significant digits, because no more can be repeated.
pub fn two_digits(figure: f64) -> String {
    if !figure.is_normal() {
        return figure.to_string();
    }

    let rounded: f64 = format!("{figure:.1e}").parse().unwrap_or(figure);
    let decimals = (1.0 - rounded.abs().log10().floor()).max(0.0) as usize;
    format!("{rounded:.decimals$}")
}

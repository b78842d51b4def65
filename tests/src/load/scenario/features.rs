//! Each feature through each interface, at a usual size and at ten times that. The worst growth is reported first.

mod meter;
mod service;
mod table;
mod web;

use anyhow::{Context, Result};
use clap::Args;

use self::meter::{Cost, Meter};
pub use self::service::Service;
pub(super) use self::service::{exchange, ping};
pub use self::table::SUBJECTS;
use self::table::{Step, Subject};
use super::{Run, failed};
use crate::load::report::Row;
use crate::load::server::{Engine, Kind};

const FACTOR: u32 = 10;

#[derive(Debug, Clone, Args)]
pub struct FeatureOptions {
    /// Measure only these subjects of `features`, such as `members` or `archive`.
    #[arg(long, value_delimiter = ',', value_parser = SUBJECTS.map(|subject| subject.name))]
    pub feature_subjects: Vec<String>,
    /// The seed from which `features` picks accounts, rooms and words.
    #[arg(long, default_value_t = 1)]
    pub feature_seed: u64,
}

pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let only = &run.options.features.feature_subjects;
    let is_chosen = |name: &str| only.is_empty() || only.iter().any(|one| one == name);
    let mut rows = Vec::new();
    for subject in SUBJECTS.iter().filter(|one| is_chosen(one.name)) {
        for engine in &run.options.engine {
            for kind in run.options.kinds().into_iter().filter(|k| !k.is_rival()) {
                let compared = Box::pin(compare(run, subject, *engine, kind)).await;
                rows.extend(compared.context(subject.name)?);
            }
        }
    }
    let growth = |row: &Row| row.value.unwrap_or_default();
    rows.sort_by(|one, other| growth(other).total_cmp(&growth(one)));
    rows.into_iter().for_each(|row| run.report.add(row));
    Ok(())
}

async fn compare(run: &Run<'_>, subject: &Subject, engine: Engine, kind: Kind) -> Result<Vec<Row>> {
    let usual = costs(run, subject, subject.size, engine, kind).await?;
    let large = costs(run, subject, FACTOR * subject.size, engine, kind).await?;
    let steps = subject.steps.iter().zip(usual.into_iter().zip(large));
    let rows = steps.filter_map(|(step, (usual, large))| {
        let row = Row::new(title(subject, step, engine), kind.name());
        Some(with_costs(row, subject.size, &usual?, &large?))
    });
    Ok(rows.collect())
}

/// The cost of each step. One that fails is reported, and has none.
async fn costs(
    run: &Run<'_>,
    subject: &Subject,
    size: u32,
    engine: Engine,
    kind: Kind,
) -> Result<Vec<Option<Cost>>> {
    eprintln!("{size} {}, {}", subject.name, engine.name());
    let other = (kind == Kind::Other).then_some(run.site.other.as_path());
    let seed = run.options.features.feature_seed;
    let mut service = Service::start(subject, size, engine, seed, other).await?;
    let mut costs = Vec::new();
    for step in subject.steps {
        service.prepare(step).await?;
        let meter = Meter::start(&service).await?;
        let played = service.play(step).await;
        let cost = meter.stop(service.times(step)).await?;
        if let Err(error) = &played {
            failed(&title(subject, step, engine), kind.name(), error);
        }
        costs.push(played.is_ok().then_some(cost));
    }
    Ok(costs)
}

fn title(subject: &Subject, step: &Step, engine: Engine) -> String {
    let (interface, engine) = (step.call.interface(), engine.name());
    format!("{}: {}, {interface}, {engine}", subject.name, step.name)
}

fn with_costs(row: Row, size: u32, usual: &Cost, large: &Cost) -> Row {
    // Below these floors, a ratio would only show the server's background work.
    let ratio = |usual: f64, large: f64, floor: f64| large.max(floor) / usual.max(floor);
    let mut growth = ratio(usual.cpu_ms(), large.cpu_ms(), 1.0);
    let mut note = format!(
        "size {size} / {}: {:.1} / {:.1} ms, +{:.0} / +{:.0} MiB",
        FACTOR * size,
        usual.cpu_ms(),
        large.cpu_ms(),
        usual.grown_mib,
        large.grown_mib
    );
    if let Some((few, many)) = usual.database.zip(large.database) {
        growth = growth
            .max(ratio(few.statements, many.statements, 5.0))
            .max(ratio(few.rows, many.rows, 20.0));
        note = format!(
            "{note}, {:.1} / {:.1} statements, {:.0} / {:.0} rows",
            few.statements, many.statements, few.rows, many.rows
        );
    }
    Row {
        server_us: Some(large.server_ms * 1e3),
        database_us: large.database.map(|database| database.ms * 1e3),
        ..row.value(growth, "times").note(note)
    }
}

//! Conversations as phones have them: the CPU time per written message, and the capacity.
//!
//! After a start, Eider checks the messages of *young* sessions for duplicates. The same sessions are therefore measured twice:
//! in their first five minutes, and after them.

pub mod capacity;
mod counters;
mod crowd;
mod cursor;
mod disturbance;
pub(super) mod person;
pub(super) mod phone;
pub(super) mod schedule;
mod stanzas;
pub(super) mod tally;
mod target;

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::{Args, value_parser};

use self::crowd::{Crowd, Outcome};
use self::disturbance::Disturbance;
use self::target::Target;
use super::day::Setup;
use super::{Run, failed};
use crate::load::baseline::insert;
use crate::load::report::Row;
use crate::load::server::Kind;

/// How long a session is young. This is `CHECK_PERIOD` in the server's `resends.rs`.
const YOUNG: Duration = Duration::from_secs(300);
/// A message that needs a database read keeps its session young for 30 seconds, so a longer silence ends that for all.
const SILENCE: Duration = Duration::from_secs(32);
/// The message, the receipt and the read marker.
const STORED_STANZAS: u32 = 3;
const CAPACITY: &str = "capacity";

/// How many people talk, and what is measured.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Options of the scenario talk")]
pub struct TalkOptions {
    /// The deployments. Rivals run beside `postgres`, and ejabberd also beside `cluster`.
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = [Setup::Sqlite, Setup::Postgres, Setup::Cluster])]
    pub talk_setups: Vec<Setup>,
    /// An even number of people.
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u32).range(6..))]
    people: u32,
    /// Add groups of 50, sleeping phones with push, and a webhook.
    #[arg(long)]
    talk_groups: bool,
    /// Make one member of Eider's cluster the home of everybody, with `cluster.spread = false`.
    #[arg(long)]
    without_spread: bool,
    /// Written messages per second at which the CPU time is measured, for `--seconds`.
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u32).range(1..))]
    talk_rate: u32,
    /// The first rate of the search for Eider's capacity. The search with older sessions starts at the capacity of young ones.
    #[arg(long, default_value_t = 400, value_parser = value_parser!(u32).range(1..=100_000))]
    talk_start: u32,
    /// Seconds for which the search measures each rate.
    #[arg(long, default_value_t = 8, value_parser = value_parser!(u32).range(1..))]
    talk_step: u32,
    /// Do not wait until the sessions are five minutes old.
    #[arg(long)]
    young_only: bool,
    /// Leave out the search for the capacity.
    #[arg(long)]
    without_capacity: bool,
    /// Disturb Eider's cluster at the end. Without a search, `--talk-start` is taken as its capacity.
    #[arg(long, value_enum, value_delimiter = ',')]
    disturb: Vec<Disturbance>,
}

/// Each chosen deployment of each server, and then its baseline.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let options = &run.options.talk;
    ensure!(options.people.is_multiple_of(2), "--people must be even");
    for &setup in &options.talk_setups {
        let name = match options.talk_groups {
            true => format!("talk with groups, {setup:?}").to_lowercase(),
            false => format!("talk, {setup:?}").to_lowercase(),
        };
        let first_row = run.report.rows.len();
        for kind in run.options.kinds() {
            let is_comparable = !kind.is_rival() || setup != Setup::Sqlite;
            if is_comparable && let Err(error) = Box::pin(server(run, &name, kind, setup)).await {
                failed(&name, kind.name(), &error);
            }
        }
        let has_baseline = !run.options.without_baseline && !options.talk_groups;
        if has_baseline && let Err(error) = Box::pin(baseline(run, &name, setup)).await {
            failed(&name, "bare baseline", &error);
        }
        // The table's ratios refer to the first of Eider's rows in each scenario.
        let order = |row: &Row| (row.scenario.clone(), row.server != Kind::Eider.name());
        run.report.rows[first_row..].sort_by_key(order);
    }
    Ok(())
}

/// The name of a server in the rows of its young sessions.
fn young(kind: Kind) -> String {
    format!("{}, young", kind.name())
}

async fn server(run: &mut Run<'_>, name: &str, kind: Kind, setup: Setup) -> Result<()> {
    let options = &run.options.talk;
    let target = Target::start(run.site, kind, setup, options).await?;
    let first_login = Instant::now();
    let mut crowd = Crowd::log_in(target, options).await?;
    let last_login = Instant::now();
    let mut phase = Phase::new(name, kind.name(), options);
    if kind.is_rival() {
        // A rate far above a server's capacity makes it close connections.
        phase.first_rate = options.talk_rate;
        return phase.measure(run, &mut crowd).await.map(drop);
    }
    let young_phase = Phase {
        deadline: Some(first_login + YOUNG),
        ..Phase::new(name, &young(kind), options)
    };
    let mut capacity = young_phase.measure(run, &mut crowd).await?;
    if !options.young_only {
        phase.first_rate = capacity.unwrap_or(options.talk_start);
        let wait = YOUNG.saturating_sub(last_login.elapsed()).max(SILENCE);
        eprintln!("{name}: waiting {wait:.0?} until no session is young");
        tokio::time::sleep(wait).await;
        capacity = phase.measure(run, &mut crowd).await?;
    }
    if kind == Kind::Eider && setup == Setup::Cluster {
        let capacity = capacity.unwrap_or(options.talk_start);
        for disturbance in &options.disturb {
            let row = phase.row(&format!("{disturbance:?}"));
            run.report
                .add(disturbance.measure(&crowd, capacity, row).await?);
        }
    }
    Ok(())
}

/// The same clients behind a relay that only copies bytes, and the stored stanzas inserted bare.
async fn baseline(run: &mut Run<'_>, name: &str, setup: Setup) -> Result<()> {
    let options = &run.options.talk;
    let mut crowd = Crowd::relayed(run.site, options.people).await?;
    let phase = Phase::new(name, "bare relay", options);
    let fixed = phase.at_fixed_rate(run, &mut crowd).await?;
    phase.capacity(run, &mut crowd, &fixed).await;
    let relayed = fixed.row;
    drop(crowd);
    if setup == Setup::Sqlite {
        return Ok(());
    }
    let batch = f64::from(STORED_STANZAS);
    let rate = STORED_STANZAS * options.talk_rate;
    let inserted = insert::measure(run.site, name, batch, run.options.seconds, rate).await?;
    let both = relayed.server_us.zip(inserted.server_us);
    run.report.add(Row {
        server_us: both.map(|(relay, insert)| relay + batch * insert),
        database_us: inserted.database_us.map(|insert| batch * insert),
        ..Row::new(relayed.scenario, "bare baseline")
            .note("the relay, and one commit of three stanzas")
    });
    Ok(())
}

/// The measurements of one server with sessions of one age.
struct Phase<'a> {
    scenario: &'a str,
    server: String,
    /// Where the search for the capacity starts.
    first_rate: u32,
    /// A measurement that ends after this time does not count.
    deadline: Option<Instant>,
}

impl<'a> Phase<'a> {
    fn new(scenario: &'a str, server: &str, options: &TalkOptions) -> Self {
        Self {
            scenario,
            server: server.to_owned(),
            first_rate: options.talk_start,
            deadline: None,
        }
    }

    fn row(&self, what: &str) -> Row {
        Row::new(format!("{}, {what}", self.scenario), &self.server)
    }

    fn check_deadline(&self) -> Result<()> {
        let is_in_time = self.deadline.is_none_or(|end| Instant::now() < end);
        ensure!(is_in_time, "the sessions are no longer young");
        Ok(())
    }

    /// Adds the rows, and returns the capacity if one was found.
    async fn measure(&self, run: &mut Run<'_>, crowd: &mut Crowd) -> Result<Option<u32>> {
        let fixed = self.at_fixed_rate(run, crowd).await?;
        Ok(self.capacity(run, crowd, &fixed).await)
    }

    async fn at_fixed_rate(&self, run: &mut Run<'_>, crowd: &mut Crowd) -> Result<Outcome> {
        let rate = run.options.talk.talk_rate;
        let row = self.row(&format!("{rate} msg/s"));
        let bytes_before = crowd.target.bytes().await?;
        let written_before = crowd.meter.operations();
        let mut outcome = crowd.talk(rate, run.options.timing(), row).await?;
        self.check_deadline()?;

        // Sleeping phones close their connections, whose counts are then gone.
        if !run.options.talk.talk_groups {
            let written = (crowd.meter.operations() - written_before) as f64;
            let bytes = crowd.target.bytes().await?;
            for ((name, after), (_, before)) in bytes.into_iter().zip(bytes_before) {
                outcome.counters.push((name, (after - before) / written));
            }
        }

        for (name, count) in &outcome.counters {
            run.report.add(self.row(name).value(*count, "per message"));
        }
        let row = outcome.row.clone();
        run.report
            .add(row.value(outcome.faults as f64, "missing or doubled;"));
        Ok(outcome)
    }

    async fn capacity(&self, run: &mut Run<'_>, crowd: &mut Crowd, fixed: &Outcome) -> Option<u32> {
        let options = &run.options.talk;
        if options.without_capacity {
            return None;
        }
        let step = Duration::from_secs(options.talk_step.into());
        let (capacity, row) = capacity::search(self, crowd, step, fixed).await;
        run.report.add(row);
        capacity
    }
}

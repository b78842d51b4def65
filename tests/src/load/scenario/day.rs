//! An ordinary day on a service that is one month old, five years old, and five years old with ten times the history.
//!
//! One kind of action is played at a time, so that CPU time can be attributed to it. The services take turns in several rounds,
//! so that other load on the machine affects them alike.
//!
//! A `Service` is a running Eider or ejabberd with a generated message history. It holds a database snapshot open, as a running
//! backup would. A `Group` is the clients of one set of contacts, who also share a room.

mod actions;
pub(super) mod history;
mod service;

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::{Args, value_parser};
use futures_util::future::try_join_all;

pub use self::actions::{Action, Group};
pub use self::history::History;
pub use self::service::{Service, Setup};
use super::{Run, failed};
use crate::load::postgres::SETTINGS;
use crate::load::report::Row;
use crate::load::server::Kind;
use crate::load::stats::{CpuTime, Latencies, per_op_us};

/// The groups whose clients act at the same time.
const GROUPS: u32 = 4;
/// Repetitions before the measurement. PostgreSQL changes to a generic plan after five.
const WARM_UP: u32 = 8;
const TIMEOUT: Duration = Duration::from_secs(60);
/// The time for work that follows an action, such as calling the webhook.
const SETTLE_TIME: Duration = Duration::from_millis(300);

#[derive(Debug, Clone, Args)]
pub struct DayOptions {
    /// The deployments for `day`. ejabberd runs beside `cluster`.
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = [Setup::Sqlite, Setup::Postgres, Setup::Cluster])]
    pub day_setups: Vec<Setup>,
    /// Messages in the history. The largest service has ten times as many.
    #[arg(long, default_value_t = 200_000, value_parser = value_parser!(u32).range(10_000..=100_000_000))]
    pub day_messages: u32,
    /// The seed of the history.
    #[arg(long, default_value_t = 1)]
    pub day_seed: u64,
    /// How often each of four users repeats an action in a round.
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u32).range(1..=200))]
    pub day_repeats: u32,
    /// Rounds of all actions.
    #[arg(long, default_value_t = 5)]
    pub day_rounds: u32,
    /// Play only these actions, and only on the service of five years.
    #[arg(long, value_enum, value_delimiter = ',')]
    pub day_actions: Vec<Action>,
}

/// The total cost of one kind of work on one service.
#[derive(Default)]
struct Cost {
    server: Duration,
    database: Duration,
    count: u64,
    latencies: Latencies,
}

impl Cost {
    fn add(&mut self, before: CpuTime, after: CpuTime, count: u64) {
        self.server += after.server.saturating_sub(before.server);
        self.database += after.database.saturating_sub(before.database);
        self.count += count;
    }

    fn row(&mut self, setup: Setup, work: &str, service: &str) -> Row {
        Row {
            server_us: Some(per_op_us(self.server, self.count)),
            database_us: (setup != Setup::Sqlite).then(|| per_op_us(self.database, self.count)),
            p50_ms: self.latencies.percentile_ms(50.0),
            p99_ms: self.latencies.percentile_ms(99.0),
            ..Row::new(format!("{setup:?}: {work}").to_lowercase(), service)
        }
    }
}

/// A service under comparison, with its costs in the order of [`Action::ALL`].
struct Measured {
    name: &'static str,
    service: Service,
    costs: [Cost; Action::ALL.len()],
}

async fn repeat(group: &mut Group, action: Action, times: u32) -> Result<Latencies> {
    let mut latencies = Latencies::default();
    for turn in 0..times {
        let began = Instant::now();
        tokio::time::timeout(TIMEOUT, group.act(action, turn)).await??;
        latencies.add(began.elapsed().as_nanos() as u64);
    }
    tokio::time::timeout(TIMEOUT, group.settle()).await??;
    Ok(latencies)
}

/// Makes all groups repeat an action at the same time.
pub async fn play(groups: &mut [Group], action: Action, times: u32) -> Result<Vec<Latencies>> {
    let all = try_join_all(groups.iter_mut().map(|group| repeat(group, action, times)));
    all.await.with_context(|| format!("{action:?}"))
}

impl Measured {
    fn new(name: &'static str, service: Service) -> Measured {
        Measured {
            name,
            service,
            costs: Default::default(),
        }
    }

    /// Plays a round. If a rival fails, that is reported, and the actions that it has finished still count.
    async fn try_round(&mut self, options: &DayOptions, repeats: u32) -> Result<()> {
        match self.round(&options.day_actions, repeats).await {
            Err(error) if !self.service.is_eider() => failed("day", self.name, &error),
            played => played.context(self.name)?,
        }
        Ok(())
    }

    async fn round(&mut self, only: &[Action], repeats: u32) -> Result<()> {
        let service = &self.service;
        let mut groups = service.log_in(GROUPS).await?;
        for ((action, _), cost) in Action::ALL.into_iter().zip(&mut self.costs) {
            let is_left_out = !only.is_empty() && !only.contains(&action);
            if is_left_out || (action.needs_eider() && !service.is_eider()) {
                continue;
            }
            let before = service.cpu();
            for latencies in play(&mut groups, action, repeats).await? {
                cost.latencies.merge(latencies);
            }
            tokio::time::sleep(SETTLE_TIME).await;
            cost.add(before, service.cpu(), u64::from(GROUPS * repeats));
        }
        try_join_all(groups.into_iter().map(Group::log_out))
            .await
            .map(drop)
    }

    /// The rows for a backup, and for deleting the largest archive in the way that retention does.
    async fn background_rows(&mut self, setup: Setup) -> Result<[Row; 2]> {
        self.service.end_backup();
        let (service, server) = (&self.service, &self.service.servers[0]);
        let (mut backup, mut deletion) = (Cost::default(), Cost::default());
        let events = service.receivers.events();
        let pushes = service.receivers.pushes();
        let file = server.directory.join("backup").display().to_string();
        let before = service.cpu();
        server.command(&["backup".to_owned(), file], "").await?;
        // Each webhook event stands for a message that the actions have added to the history.
        backup.add(
            before,
            service.cpu(),
            u64::from(service.history.messages) + events,
        );
        // Room 0 is the busiest.
        let clear =
            ["--json", "room", "clear-history", history::room(0).as_str()].map(str::to_owned);
        let before = service.cpu();
        let cleared: serde_json::Value = serde_json::from_str(&server.command(&clear, "").await?)?;
        deletion.add(
            before,
            service.cpu(),
            cleared["messages"].as_u64().context("no count")?,
        );
        let note = format!("after {events} hook events and {pushes} push notifications");
        Ok([
            backup
                .row(setup, "backup, per message", self.name)
                .note(note),
            deletion.row(setup, "retention, per message", self.name),
        ])
    }
}

pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    for setup in run.options.day.day_setups.clone() {
        if let Err(error) = Box::pin(compare(run, setup)).await {
            failed("day", &format!("{setup:?}"), &error);
        }
    }
    Ok(())
}

async fn start_services(run: &Run<'_>, setup: Setup) -> Result<Vec<Measured>> {
    let options = &run.options.day;
    let history = |months: u32, factor: u32| History {
        seed: options.day_seed,
        active_groups: (options.day_messages / 5_000).max(GROUPS),
        months,
        messages: factor * options.day_messages,
    };
    let mut all = Vec::new();
    let mut planned = vec![("eider, 5 years", history(60, 1), &run.site.eider)];
    if options.day_actions.is_empty() {
        planned.insert(0, ("eider, 1 month", history(1, 1), &run.site.eider));
        planned.push(("eider, 5 years x10", history(60, 10), &run.site.eider));
    }
    if run.options.kinds().contains(&Kind::Other) {
        planned.push(("other, 5 years", history(60, 1), &run.site.other));
    }
    for (name, history, binary) in planned {
        let service = Service::eider(setup, history, "", &SETTINGS, Some(binary)).await;
        all.push(Measured::new(name, service.context(name)?));
    }
    if setup == Setup::Cluster && run.options.kinds().contains(&Kind::Ejabberd) {
        all.push(Measured::new(
            "ejabberd, 5 years",
            Service::ejabberd(run.site, history(60, 1)).await?,
        ));
    }
    Ok(all)
}

async fn compare(run: &mut Run<'_>, setup: Setup) -> Result<()> {
    let options = &run.options.day;
    let mut all = start_services(run, setup).await?;
    for entry in &mut all {
        entry.try_round(options, WARM_UP).await?;
        entry.costs = Default::default();
    }
    for _ in 0..options.day_rounds {
        for entry in &mut all {
            entry.try_round(options, options.day_repeats).await?;
        }
    }
    for (index, (action, name)) in Action::ALL.into_iter().enumerate() {
        for entry in all.iter_mut().filter(|entry| entry.costs[index].count > 0) {
            let mut row = entry.costs[index].row(setup, name, entry.name);
            if action == Action::RareSearch {
                let ns_per_message = row.cpu_us().unwrap_or_default() * 1e3
                    / f64::from(entry.service.history.messages);
                row = row.value(ns_per_message, "ns/message");
            }
            run.report.add(row);
        }
    }
    if !options.day_actions.is_empty() {
        return Ok(());
    }
    let mut rows = Vec::<Row>::new();
    for entry in all.iter_mut().filter(|entry| entry.service.is_eider()) {
        rows.extend(entry.background_rows(setup).await?);
    }
    rows.sort_by_key(|row| row.scenario.clone());
    rows.into_iter().for_each(|row| run.report.add(row));
    Ok(())
}

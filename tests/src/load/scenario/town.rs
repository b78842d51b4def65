//! A population: many people with contacts, a group and a history, who write rarely, sleep and return.
//!
//! The run is a series of *phases* on the same sessions. The first measures what a message costs while most people have not
//! written yet, and each of the others changes the cluster. After each, the people stop writing until everything has arrived.

mod attendance;
mod capacity;
pub mod district;
mod people;
mod resident;
mod seed;
mod servers;
pub mod statements;
mod steps;

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::{Args, value_parser};
use tokio::time::sleep;

use self::attendance::Status;
use self::district::Order;
use self::people::{Layout, People};
use self::resident::NAP;
use self::servers::Servers;
use self::steps::Step;
use super::{Run, failed};
use crate::load::report::{Report, Row};
use crate::load::server::Kind;

/// How long the churn is measured without messages, at most.
const BACKGROUND_MAX: Duration = Duration::from_secs(20);

/// The size of the town, and what happens to it.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Options of the scenario town")]
pub struct TownOptions {
    /// People, rounded up to whole groups. With 0, the CPU time of idle members is measured.
    #[arg(long, default_value_t = 18_000)]
    town_people: u32,
    /// Members of the cluster at the start.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u8).range(1..=100))]
    town_members: u8,
    /// Written messages per second.
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u32).range(1..))]
    town_rate: u32,
    /// People per second who fall asleep, and return five seconds later.
    #[arg(long, default_value_t = 20)]
    town_churn: u32,
    /// Seconds for which the first messages, or the idle members, are measured. With 0, the steps follow the logins.
    #[arg(long, default_value_t = 60)]
    town_seconds: u32,
    /// Then search for the highest rate with a p99 under 100 ms, beginning with this one.
    #[arg(long, value_name = "RATE", value_parser = value_parser!(u32).range(1..))]
    town_capacity: Option<u32>,
    /// The changes to Eider's cluster that follow, in this order.
    #[arg(long, value_enum, value_delimiter = ',')]
    town_steps: Vec<Step>,
}

/// Each chosen server in turn.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let options = &run.options.town;
    ensure!(
        options.town_people > 0 || options.town_seconds > 0,
        "without people, --town-seconds must be above 0"
    );

    let first_row = run.report.rows.len();
    for kind in run.options.kinds() {
        if let Err(error) = Box::pin(server(run, kind)).await {
            failed("town", kind.name(), &error);
        }
    }

    // Put the servers' rows for each measurement together.
    let rows = &mut run.report.rows[first_row..];
    let order: Vec<String> = rows.iter().map(|row| row.scenario.clone()).collect();
    rows.sort_by_key(|row| order.iter().position(|scenario| *scenario == row.scenario));
    Ok(())
}

async fn server(run: &mut Run<'_>, kind: Kind) -> Result<()> {
    let options = &run.options.town;
    let layout = Layout::new(options.town_people);
    let begun = Instant::now();
    let now = eider_base::clock::timestamp();
    let mut town = Town {
        options,
        kind,
        servers: Servers::start(run.site, kind, options, layout.population(), now).await?,
        report: &mut *run.report,
    };
    eprintln!(
        "town: {} is ready after {:.0?}",
        kind.name(),
        begun.elapsed()
    );

    let outcome = match options.town_people {
        0 => town.idle(run.options.warm_up_time()).await,
        _ => {
            let history_end = eider_xmpp::datetime::format(now.0);
            town.live(layout, &history_end, run.options.warm_up_time())
                .await
        }
    };
    // Exits are often the reason for a failure, so they are reported in any case.
    let exits = town.servers.exits();
    town.add_value("members that exited", exits.into(), "members");
    outcome
}

/// The measurements of one server.
struct Town<'a> {
    options: &'a TownOptions,
    kind: Kind,
    servers: Servers,
    report: &'a mut Report,
}

impl Town<'_> {
    fn row(&self, what: &str) -> Row {
        Row::new(format!("town, {what}"), self.kind.name())
    }

    fn add_value(&mut self, what: &str, value: f64, unit: &'static str) {
        let row = self.row(what).value(value, unit);
        self.report.add(row);
    }

    fn title(&self, what: &str) -> String {
        format!("town, {what}, {}", self.kind.name())
    }

    fn window(&self) -> Duration {
        Duration::from_secs(self.options.town_seconds.into())
    }

    async fn idle(&mut self, warm_up: Duration) -> Result<()> {
        let name = format!("{} idle members", self.options.town_members);
        let window = self.window();
        sleep(warm_up).await;
        let cost = self.servers.cost_of_next(window).await?;

        cost.statements.print(&self.title(&name));
        let row = self.row(&name).value(cost.cores(), "cores;");
        self.report
            .add(cost.per(cost.seconds, row.note("CPU time per second")));
        Ok(())
    }

    async fn live(&mut self, layout: Layout, history_end: &str, warm_up: Duration) -> Result<()> {
        let mut people = self.log_in(layout, history_end).await?;
        if self.options.town_seconds > 0 {
            self.first_messages(&mut people).await?;
        }
        let options = self.options;
        if let Some(first_rate) = options.town_capacity {
            self.capacity(&mut people, first_rate).await?;
        }
        for &step in &options.town_steps {
            self.step(&mut people, step, warm_up).await?;
        }

        let outside = people.order(Order::RollCall).await?.outside;
        self.add_value("outside their groups", outside.into(), "people");
        Ok(())
    }

    async fn log_in(&mut self, layout: Layout, history_end: &str) -> Result<People> {
        let members = self.options.town_members;
        let routes: Vec<usize> = (0..usize::from(members)).collect();
        let addresses = self.servers.addresses();
        let empty_kib = self.servers.resident_kib();
        let mark = self.servers.mark().await?;
        let people = People::log_in(layout, &addresses, &routes, history_end).await?;
        let cost = self.servers.cost_since(mark).await?;

        let logins = layout.population().people;
        cost.statements.print(&self.title("logins"));
        let row = self.row("login and join").value(cost.seconds, "s");
        let row = row.note(format!("for {logins} people"));
        self.report.add(cost.per(logins.into(), row));
        seed::analyze(&self.servers.database_url).await?;
        self.servers.await_quiet(members).await?;

        let growth_kib = self.servers.resident_kib().saturating_sub(empty_kib);
        self.add_value(
            "memory",
            growth_kib as f64 / f64::from(logins),
            "KiB per person",
        );
        Ok(people)
    }

    /// The churn first runs alone. Its cost is then known, and can be subtracted from that of the messages.
    async fn first_messages(&mut self, people: &mut People) -> Result<()> {
        let window = self.window();
        people.begin(self.options.town_churn).await?;
        sleep(NAP).await;
        let background = self
            .servers
            .cost_of_next(window.min(BACKGROUND_MAX))
            .await?;
        let before = people.write(self.options.town_rate).await?.arrived;
        let mut cost = self.servers.cost_of_next(window).await?;
        let arrived = (people.status().await?.arrived - before) as f64;
        let status = people.end().await?;
        ensure!(
            arrived > 0.0,
            "no message has arrived: {:?}",
            status.stanza_error
        );

        let name = format!("{} msg/s", self.options.town_rate);
        let row = cost.per(arrived, self.row(&name));
        self.report.add(with_delays(row, people));
        self.add_losses(&name, &status, status.disconnects_except(None));

        let row = self.row("churn alone").value(background.cores(), "cores");
        self.report.add(row);
        cost.subtract(&background);
        let row = cost.per(arrived, self.row("messages alone"));
        self.report.add(row);
        self.add_value(
            "commits",
            cost.statements.commits() / arrived,
            "per message",
        );
        self.add_value(
            "other statements",
            cost.statements.others() / arrived,
            "per message",
        );

        background
            .statements
            .print(&self.title(&format!("{:.0} s of churn alone", background.seconds)));
        cost.statements
            .print(&self.title(&format!("{arrived} messages alone")));
        Ok(())
    }

    /// Does nothing for ejabberd.
    async fn step(&mut self, people: &mut People, step: Step, warm_up: Duration) -> Result<()> {
        let mark = self.servers.mark().await?;
        let Some(members) = self.servers.members() else {
            return Ok(());
        };
        let name = step.name();
        people.begin(self.options.town_churn).await?;
        people.write(self.options.town_rate).await?;
        sleep(warm_up).await;
        let effect = step.take(&members.cluster, people).await?;
        let cost = self.servers.cost_since(mark).await?;
        let status = people.end().await?;

        cost.statements.print(&self.title(name));
        let row = self.row(name).note(format!("within {:.0} s", cost.seconds));
        self.report.add(with_delays(row, people));
        let note = format!(
            "{} disconnected, {} removed from their groups, {} failed attempts, {} could not resume",
            status.disconnects_except(None),
            status.removals,
            status.failed_attempts,
            status.failed_resumptions
        );
        let row = self.row(&format!("{name}, all back")).note(note);
        self.report
            .add(row.value(effect.until_all_back.as_secs_f64(), "s;"));
        self.add_losses(name, &status, effect.others_disconnected);
        Ok(())
    }

    fn add_losses(&mut self, phase: &str, status: &Status, others_disconnected: u32) {
        self.add_value(
            &format!("{phase}, others disconnected"),
            others_disconnected.into(),
            "people",
        );

        let error = status.stanza_error.as_deref().unwrap_or("no errors");
        let row = self.row(&format!("{phase}, refused")).note(error);
        self.report
            .add(row.value(status.refused.into(), "stanzas;"));

        let note = format!("{} missing, {} doubled", status.missing, status.duplicates);
        let faults = status.missing + u64::from(status.duplicates);
        let row = self.row(&format!("{phase}, missing or doubled")).note(note);
        self.report.add(row.value(faults as f64, "stanzas;"));
    }
}

/// Fills in the delays of the phase's messages between people who stayed connected.
fn with_delays(row: Row, people: &mut People) -> Row {
    Row {
        p50_ms: people.delays.percentile_ms(50.0),
        p99_ms: people.delays.percentile_ms(99.0),
        value: people.delays.percentile_ms(100.0),
        unit: "ms at most",
        ..row
    }
}

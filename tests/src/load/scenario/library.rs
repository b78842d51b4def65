//! What a message and a login cost with the client library that Eider ships, beside plain clients in the same run.
//!
//! The clients are a Node.js program, `tests/library/traffic.js`. It prints a line before and after each measurement, and waits
//! while this scenario reads the CPU time and PostgreSQL's statements.

use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::{Args, value_parser};
use serde::Deserialize;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, Command};
use tokio::time::sleep;

use super::Run;
use super::town::statements::{self, Statements, Statistics};
use crate::harness::{isolated, repository};
use crate::load::postgres::Postgres;
use crate::load::report::Row;
use crate::load::scram::PASSWORD;
use crate::load::server::{Archive, Engine, HOST, Kind, Plan, Rosters, Server};
use crate::load::stats::{CpuTime, per_op_us};

/// The table belongs to the configuration's only host.
const SUBSCRIPTIONS: &str = "[hosts.rooms]\nsubscriptions = true\n";

/// How long the server is measured without clients. That cost is subtracted from each row.
const IDLE_TIME: Duration = Duration::from_secs(20);
/// A server that has just started does more than an idle one.
const START_TIME: Duration = Duration::from_secs(5);

/// The devices that log in for one row. Maintenance that falls into their time then adds little to each.
const LOGINS: u32 = 20;

/// The options of the scenario `library`.
#[derive(Debug, Clone, Args)]
pub struct LibraryOptions {
    /// The members of each group in `library`.
    #[arg(long, value_delimiter = ',', default_values_t = [8, 50, 400], value_parser = value_parser!(u32).range(1..))]
    pub library_members: Vec<u32>,
    /// The groups of an account whose login is measured in `library`.
    #[arg(long, value_delimiter = ',', default_values_t = [5, 50])]
    pub library_groups: Vec<u32>,
    /// In `library`, print the statements of each row.
    #[arg(long)]
    pub library_statements: bool,
}

/// A measurement that the clients have finished.
#[derive(Deserialize)]
struct Finished {
    scenario: String,
    /// The kind of client.
    kind: String,
    /// The number of messages or logins.
    count: u32,
    /// The online members of a group.
    members: Option<u32>,
}

/// What the server and its database have done in some time.
struct Cost {
    time: Duration,
    cpu: CpuTime,
    statements: Statements,
}

impl Cost {
    async fn of<T>(
        server: &Server,
        statistics: &mut Statistics,
        work: impl Future<Output = T>,
    ) -> Result<(Self, T)> {
        statistics.reset().await?;
        let before = server.cpu();
        let begun = Instant::now();
        let outcome = work.await;
        let after = server.cpu();

        let cost = Self {
            time: begun.elapsed(),
            cpu: CpuTime {
                server: after.server.saturating_sub(before.server),
                database: after.database.saturating_sub(before.database),
            },
            statements: statistics.read().await?,
        };
        Ok((cost, outcome))
    }

    fn subtract(&mut self, idle: &Self) {
        let scale = self.time.as_secs_f64() / idle.time.as_secs_f64();
        let less = |own: Duration, other: Duration| own.saturating_sub(other.mul_f64(scale));
        self.cpu.server = less(self.cpu.server, idle.cpu.server);
        self.cpu.database = less(self.cpu.database, idle.cpu.database);
        self.statements.subtract(&idle.statements, scale);
    }

    fn row(&self, finished: &Finished) -> Row {
        let count = u64::from(finished.count);
        let all = self.statements.commits() + self.statements.others();
        let each = all / f64::from(finished.count);
        let per_member = finished
            .members
            .map(|members| format!("{:.2} for each member", each / f64::from(members)));
        let row = Row {
            server_us: Some(per_op_us(self.cpu.server, count)),
            database_us: Some(per_op_us(self.cpu.database, count)),
            ..Row::new(&finished.scenario, format!("eider, {}", finished.kind))
        };
        row.value(each, "statements")
            .note(per_member.unwrap_or_default())
    }
}

pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let postgres = Postgres::start_with(&run.site.directory, &statements::SETTINGS[..1]).await?;
    let mut statistics = Statistics::connect(&postgres.url("postgres")).await?;
    let site = run.site.with_postgres(postgres);
    let mut server = Server::start(Kind::Eider, &site, &plan(run)).await?;
    server.configure(SUBSCRIPTIONS).await?;
    sleep(START_TIME).await;
    let (idle, ()) = Cost::of(&server, &mut statistics, sleep(IDLE_TIME)).await?;

    let mut clients = start_clients(run, &server)?;
    let mut input = clients.stdin.take().context("no input")?;
    let mut lines = BufReader::new(clients.stdout.take().context("no output")?).lines();
    while lines.next_line().await?.is_some() {
        let work = async {
            input.write_all(b"\n").await?;
            lines.next_line().await
        };
        let (mut cost, line) = Cost::of(&server, &mut statistics, work).await?;
        let finished: Finished = serde_json::from_str(&line?.context("the clients have failed")?)?;
        input.write_all(b"\n").await?;

        cost.subtract(&idle);
        run.report.add(cost.row(&finished));
        if run.options.library.library_statements {
            cost.statements.print(&finished.scenario);
        }
    }

    ensure!(clients.wait().await?.success(), "the clients have failed");
    server.check()
}

/// The largest group has one more account, which writes. Each measured login has its own.
fn plan(run: &Run<'_>) -> Plan {
    let options = &run.options.library;
    let members = options.library_members.iter().copied();
    let chatting = members.fold(2 * run.options.pairs, u32::max);
    let returning = 2 * LOGINS * options.library_groups.len() as u32;
    Plan {
        rosters: Rosters::Groups(1),
        archive: Archive::On,
        engine: Engine::Postgres,
        ..Plan::accounts(chatting + 1 + returning)
    }
}

fn start_clients(run: &Run<'_>, server: &Server) -> Result<Child> {
    let setup = json!({
        "url": format!("wss://{HOST}:{}/ws", server.ports.web),
        "password": PASSWORD,
        "command": [&run.site.eider, "--config", server.directory().join("eider.toml")],
        "messages": run.options.seconds.max(1),
        "logins": LOGINS,
        "pairs": run.options.pairs,
        "sizes": run.options.library.library_members,
        "groups": run.options.library.library_groups,
    });
    Command::from(isolated("node"))
        .arg(repository().join("tests/library/traffic.js"))
        .arg(setup.to_string())
        .env("NODE_EXTRA_CA_CERTS", server.directory().join("ca.pem"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .context("this scenario needs Node.js 26 or newer")
}

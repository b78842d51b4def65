//! Sessions, rooms and accounts come and go. The heap and the number of tasks must level off.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{Args, value_parser};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use serde_json::{Value, json};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until, timeout};

use super::room::SETUP_TIMEOUT;
use super::{Run, failed};
use crate::load::app::{self, App, CIRCLE};
use crate::load::report::Row;
use crate::load::scram::PASSWORD;
use crate::load::server::{Distant, Kind, ROOMS};

const GAUGES: [&str; 3] = ["eider_heap_bytes", "eider_tasks", "eider_resident_bytes"];
/// Further cycles wait, so that a slow machine's backlog does not look like a leak.
const CONCURRENT_CYCLES: usize = 8;
const CYCLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The deployment, the rate and the time.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Options of the scenario churn")]
pub struct ChurnOptions {
    /// The number of servers. Several form a cluster.
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u8).range(1..=9))]
    churn_servers: u8,
    /// Cycles per second. Each has two logins, and creates and removes an account and a room.
    #[arg(long, default_value_t = 2, value_parser = value_parser!(u32).range(1..=1000))]
    churn_rate: u32,
    /// Seconds of churn.
    #[arg(long, default_value_t = 600)]
    churn_seconds: u64,
    /// Seconds between two samples of the gauges.
    #[arg(long, default_value_t = 30, value_parser = value_parser!(u64).range(1..))]
    churn_interval: u64,
}

pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let options = run.options.churn.clone();
    ensure!(
        options.churn_seconds >= 3 * options.churn_interval,
        "--churn-seconds must be at least three times --churn-interval"
    );

    for kind in run.options.kinds() {
        if let Err(error) = deployment(run, kind, &options).await {
            failed("churn", kind.name(), &error);
        }
    }

    Ok(())
}

async fn deployment(run: &mut Run<'_>, kind: Kind, options: &ChurnOptions) -> Result<()> {
    let row = |what: &str| Row::new(format!("churn, {what}"), kind.name());

    // A cache that is still filling looks like a leak.
    let small_caches = "limits.account_cache_entries = 1000\ntls.session_cache_entries = 1000";
    let target =
        Distant::start(run.site, kind, options.churn_servers, CIRCLE, small_caches).await?;
    timeout(SETUP_TIMEOUT, app::populate(target.clients(0), CIRCLE)).await??;
    let token = target.servers[0].token("churn --scope all").await?;

    let (cycles, series) = tokio::join!(
        run_cycles(&target, &token, options, row("cycles")),
        sample(&target, options)
    );
    run.report.add(cycles);
    ensure!(target.self_exits() == 0, "a member has restarted");

    for (name, samples) in GAUGES.into_iter().zip(series?) {
        let Some(last) = samples.last() else {
            continue;
        };

        let intervals = samples.len() - 1;
        let growth = fitted_growth(&samples[intervals - intervals / 3..]);
        let note = format!("({:+.1}% of the final {last:.0})", 100.0 * growth / last);
        run.report
            .add(row(name).value(growth, "more in the last third").note(note));
    }

    Ok(())
}

/// Prints the gauges at each interval, and returns the samples of each. A gauge that the binary lacks has none.
async fn sample(target: &Distant, options: &ChurnOptions) -> Result<Vec<Vec<f64>>> {
    let began = Instant::now();
    let mut series: Vec<Vec<f64>> = vec![Vec::new(); GAUGES.len()];

    for seconds in (0..=options.churn_seconds).step_by(options.churn_interval as usize) {
        sleep_until(began + Duration::from_secs(seconds)).await;

        let mut cells = Vec::new();
        for (name, samples) in GAUGES.into_iter().zip(&mut series) {
            let value = target.gauge(name).await?;
            samples.extend(value);
            cells.push(format!("{name} {:.0}", value.unwrap_or(f64::NAN)));
        }
        eprintln!("churn, {seconds:>5} s: {}", cells.join(", "));
    }

    Ok(series)
}

/// The rise from the first sample to the last, along their least-squares line. Single samples vary with the work in progress.
fn fitted_growth(samples: &[f64]) -> f64 {
    let intervals = (samples.len() - 1) as f64;
    let mut covariance = 0.0_f64;
    let mut variance = 0.0_f64;

    for (index, value) in samples.iter().enumerate() {
        let offset = index as f64 - intervals / 2.0;
        covariance += offset * value;
        variance += offset * offset;
    }

    covariance / variance * intervals
}

/// Runs cycles until the time is over, and fills in their rate and their failures.
async fn run_cycles(target: &Distant, token: &str, options: &ChurnOptions, mut row: Row) -> Row {
    let end = Instant::now() + Duration::from_secs(options.churn_seconds);
    let mut ticks = interval(Duration::from_secs(1) / options.churn_rate);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);

    let mut running = FuturesUnordered::new();
    running.push(timeout(CYCLE_TIMEOUT, cycle(target, token, 0)));
    let mut number = 0_u32;
    let mut completed = 0_u32;
    let mut failures = 0_u32;

    loop {
        tokio::select! {
            () = sleep_until(end) => break,
            _ = ticks.tick(), if running.len() < CONCURRENT_CYCLES => {
                number += 1;
                running.push(timeout(CYCLE_TIMEOUT, cycle(target, token, number)));
            }
            Some(outcome) = running.next() => match outcome.context("no answer") {
                Ok(Ok(())) => completed += 1,
                Ok(Err(error)) | Err(error) => {
                    failures += 1;
                    failed("a cycle", &row.server, &error);
                }
            },
        }
    }

    row.per_second = Some(f64::from(completed) / options.churn_seconds as f64);
    row.value(f64::from(failures), "failed")
}

/// No name is used twice, so that anything that is kept per name adds up.
async fn cycle(target: &Distant, token: &str, number: u32) -> Result<()> {
    let clients = target.clients(number);
    let mut regular = App::connect(clients, number % CIRCLE, number).await?;
    regular.catch_up().await?;
    regular.close().await?;

    let account = CIRCLE + number;
    let jid = clients.jid(account);
    let new = json!({ "account": jid, "password": PASSWORD });
    call(target, token, "user-add", new).await?;

    let mut newcomer = App::connect(clients, account, number).await?;
    newcomer.connection.push_stanza("<presence/>");
    newcomer.publish().await.context("publishing")?;
    newcomer.write_to_self().await.context("writing")?;

    let room = format!("churn-{number}@{ROOMS}");
    newcomer.create_room(&room).await.context("a new room")?;
    let destroy = format!(
        "<iq type='set' id='d' to='{room}'><query xmlns='http://jabber.org/protocol/muc#owner'><destroy/></query></iq>"
    );
    newcomer.connection.ask(&destroy).await?;

    // The other sessions are ended by the removal.
    if number.is_multiple_of(2) {
        newcomer.close().await?;
    }
    call(target, token, "user-remove", json!({ "account": jid })).await
}

async fn call(target: &Distant, token: &str, operation: &str, arguments: Value) -> Result<()> {
    let answer = target.servers[0].api(token, operation, arguments).await?;
    ensure!(answer.status == 200, "{operation}: {}", answer.body);

    Ok(())
}

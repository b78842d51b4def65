//! Ten times as many clients return as can log in within their deadline, while PostgreSQL is slow and connected users chat.

mod chat;
mod logins;

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::{Args, value_parser};
use tokio::time::{sleep, timeout};

use self::chat::Chat;
use self::logins::{Attempts, Logins};
use super::room::SETUP_TIMEOUT;
use super::{Run, failed};
use crate::load::app::{self, CIRCLE};
use crate::load::report::Row;
use crate::load::server::{Distant, Kind};

/// The crowd, as a multiple of the logins that fit into one deadline.
const OVERLOAD: f64 = 10.0;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

/// The deployments, and the size of the crowd.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Options of the scenario crowd")]
pub struct CrowdOptions {
    /// Numbers of servers. Several form a cluster.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 3], value_parser = value_parser!(u8).range(1..=9))]
    crowd_servers: Vec<u8>,
    /// Milliseconds that are added to each round trip to PostgreSQL.
    #[arg(long, value_delimiter = ',', default_values_t = [2, 20, 80])]
    crowd_delays: Vec<u64>,
    /// Circles of 51 accounts, who are each other's contacts and share ten rooms.
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u32).range(1..))]
    crowd_circles: u32,
    /// Seconds after which a client gives up an attempt to log in.
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u64).range(1..))]
    crowd_deadline: u64,
    /// Seconds for which the crowd is measured, unless nine tenths of it have logged in before.
    #[arg(long, default_value_t = 90, value_parser = value_parser!(u64).range(1..))]
    crowd_seconds: u64,
}

/// Each deployment at each delay, with fresh servers.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let options = run.options.crowd.clone();

    for &servers in &options.crowd_servers {
        for &delay_ms in &options.crowd_delays {
            let name = format!("crowd on {servers}, {delay_ms} ms");
            let first_row = run.report.rows.len();

            for kind in run.options.kinds() {
                if let Err(error) = deployment(run, &name, kind, servers, delay_ms).await {
                    failed(&name, kind.name(), &error);
                }
            }

            run.report.rows[first_row..].sort_by(|one, other| one.scenario.cmp(&other.scenario));
        }
    }

    Ok(())
}

async fn deployment(
    run: &mut Run<'_>,
    name: &str,
    kind: Kind,
    servers: u8,
    delay_ms: u64,
) -> Result<()> {
    let options = run.options.crowd.clone();
    let accounts = options.crowd_circles * CIRCLE;
    let deadline = Duration::from_secs(options.crowd_deadline);
    let row = |what: &str| Row::new(format!("{name}, {what}"), kind.name());

    let target = Distant::start(run.site, kind, servers, accounts + chat::ACCOUNTS, "").await?;
    timeout(SETUP_TIMEOUT, app::populate(target.clients(0), accounts)).await??;
    let chat = Chat::start(&target, accounts, deadline).await?;
    let pooled = target.gauge("eider_pool_max").await?.context("no pools")?;
    let mut logins = Logins::new(&target, accounts, deadline);
    logins.warm_up().await?;
    target.proxy.set(Duration::from_millis(delay_ms));

    let step = Duration::from_secs(run.options.seconds.into());
    let best = logins.best_rate(step).await?;
    run.report.add(row("best").value(best, "logins/s"));

    let crowd = (OVERLOAD * best * deadline.as_secs_f64()).ceil() as u32;
    chat.reset();
    logins.start_crowd(crowd);
    let warm_up = watch(&target, &logins, crowd, deadline / 2).await?;
    let time = Duration::from_secs(options.crowd_seconds);
    let window = watch(&target, &logins, crowd, time).await?;

    let attempts = logins.attempts();
    let note = format!(
        "({} of {crowd} clients have logged in, {} members lost their lease)",
        attempts.whole,
        target.self_exits()
    );
    let mut rate = row("logins").value(100.0 * window.rate / best, "% of the best");
    rate.per_second = Some(window.rate);
    run.report.add(rate.note(note));
    run.report.add(refusals(&attempts, row("refusals")));
    run.report.add(chat.finish(row("chat")).await);

    let most = window.backends.max(warm_up.backends);
    let backends = row("backends").value(most as f64, "at most;");
    run.report
        .add(backends.note(format!("the pools allow {pooled}")));

    Ok(())
}

fn refusals(attempts: &Attempts, row: Row) -> Row {
    let note = format!(
        "{} missed the deadline, {} failed otherwise; {}",
        attempts.late,
        attempts.failed,
        attempts.first_error.as_deref().unwrap_or("no errors")
    );

    row.value(f64::from(attempts.refused), "refused early;")
        .note(note)
}

struct Window {
    /// Whole logins per second.
    rate: f64,
    /// The highest sample.
    backends: i64,
}

/// Ends early when a tenth of the crowd is left, because the clients' pauses would then limit the rate.
async fn watch(
    target: &Distant,
    logins: &Logins<'_>,
    crowd: u32,
    time: Duration,
) -> Result<Window> {
    let began = Instant::now();
    let before = logins.attempts().whole;
    let mut backends = 0_i64;

    while began.elapsed() < time && logins.attempts().whole < crowd - crowd / 10 {
        sleep(SAMPLE_INTERVAL).await;
        backends = backends.max(target.backends().await?);
    }

    let whole = logins.attempts().whole - before;
    Ok(Window {
        rate: f64::from(whole) / began.elapsed().as_secs_f64(),
        backends,
    })
}

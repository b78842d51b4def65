//! What administration costs: chat with open consoles and a scraping Prometheus, and the accounts page of a large server.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eider_base::metrics::charts::all_series;
use eider_storage::{MetricRow, Timestamp};
use tokio::time::{Instant, interval_at, sleep};

use super::chat::{Chat, Pace};
use super::{Run, failed};
use crate::load::browser::Browser;
use crate::load::client::Features;
use crate::load::measure::{Subject, Workers};
use crate::load::report::Row;
use crate::load::scanner::contains;
use crate::load::server::{Engine, Kind, Plan, Server};
use crate::load::stats::Latencies;

/// Ends the name of the row that compares chat with and without consoles.
const CHAT_RATIO: &str = "CPU with consoles and scrapes";
/// Ends the name of the row that compares the accounts page of two servers.
const PAGE_RATIO: &str = "largest against smallest";

const CONSOLES: u32 = 10;
/// Half of the consoles show each page.
const PAGES: [&str; 2] = ["/console", "/console/charts"];
/// `REFRESH_MS` in the console's script, which requests the whole page again.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);
const SCRAPE_INTERVAL: Duration = Duration::from_secs(1);
const LOGIN_TIMEOUT: Duration = Duration::from_secs(120);
/// Requests for the accounts page. The first 30 warm the caches, and do not count.
const PAGE_REQUESTS: u32 = 330;
/// The name of each measured list of accounts, its path, and an account that it must show.
const ACCOUNT_PAGES: [(&str, &str, &str); 2] = [
    ("accounts page", "/console/accounts", "u0@localhost"),
    (
        "account search",
        "/console/accounts?search=stone",
        "zoe.stone@localhost",
    ),
];

/// Chat in a closed loop and at each fixed rate, then the accounts page on each engine.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let options = run.options;
    let rates = options.rate.iter().map(|rate| Pace::Rate(*rate));
    for pace in std::iter::once(Pace::Closed(options.window)).chain(rates) {
        if let Err(error) = chat(run, pace).await {
            failed("chat with consoles", "eider", &error);
        }
    }
    for engine in &options.engine {
        if let Err(error) = accounts_pages(run, *engine).await {
            failed("accounts page", engine.name(), &error);
        }
    }
    Ok(())
}

async fn chat(run: &mut Run<'_>, pace: Pace) -> Result<()> {
    let plan = Plan::accounts(2 * run.options.pairs);
    let mut server = Server::start(Kind::Eider, run.site, &plan).await?;
    add_history(run, &mut server, &plan).await?;
    let mut consoles = Vec::new();
    for _ in 0..CONSOLES {
        consoles.push(Browser::log_in(run.site, &server).await?);
    }
    let (prometheus, clients) = (Browser::anonymous(&server), server.clients());
    let connections = clients.login_all(0..plan.accounts, 8, Features::ALL, LOGIN_TIMEOUT);
    let mut chat = Chat::begin(&clients, 0, connections.await?, pace)?;
    let (warmup, time) = run.options.timing();
    sleep(warmup).await;

    let mut cpu_us = [0.0; 2];
    // In this order, a steady drift of the machine's speed cancels out.
    for is_watched in [false, true, true, false] {
        let mut watchers = Workers::new();
        if is_watched {
            watchers.spawn(poll(
                prometheus.clone(),
                "/metrics",
                Duration::ZERO,
                SCRAPE_INTERVAL,
            ));
            for (number, console) in (0..).zip(&consoles) {
                let (page, delay) = (
                    PAGES[number as usize % PAGES.len()],
                    REFRESH_INTERVAL * number / CONSOLES,
                );
                watchers.spawn(poll(console.clone(), page, delay, REFRESH_INTERVAL));
            }
        }
        let name = if is_watched { "with" } else { "without" };
        let row = Row::new(format!("chat, {}, {name} consoles", pace.name()), "eider");
        let row = chat
            .measure_for(&mut Subject::Server(&mut server), time, row)
            .await?;
        if let Some(ended) = watchers.try_join_next() {
            let Err(error) = ended?;
            return Err(error);
        }
        cpu_us[usize::from(is_watched)] += row.cpu_us().context("no CPU time")?;
        run.report.add(row);
    }
    let row = Row::new(format!("chat, {}: {CHAT_RATIO}", pace.name()), "eider");
    run.report.add(row.value(cpu_us[1] / cpu_us[0], "times"));
    Ok(())
}

async fn poll(
    browser: Browser,
    path: &'static str,
    delay: Duration,
    every: Duration,
) -> Result<Infallible> {
    let mut ticks = interval_at(Instant::now() + delay, every);
    loop {
        ticks.tick().await;
        browser.get(path).await?;
    }
}

/// Stores a past hour for the charts. Those of a new server are nearly empty, and cheaper to draw than real ones.
#[expect(clippy::disallowed_methods, reason = "the history ends now")]
async fn add_history(run: &Run<'_>, server: &mut Server, plan: &Plan) -> Result<()> {
    let now = Timestamp::from_system(std::time::SystemTime::now());
    let row = |age: u32| {
        let values = all_series().map(|series| (series.key, 1_000.0 / f64::from(age)));
        MetricRow {
            step_seconds: 300,
            at: now.minus_seconds(u64::from(age) * 300),
            member: String::new(),
            seconds: 300,
            content: serde_json::json!(values.collect::<BTreeMap<_, _>>()).to_string(),
        }
    };
    let rows: Vec<MetricRow> = (1..=12).map(row).collect();
    server.stop().await?;
    let storage = server.storage(run.site, plan).await?;
    storage.metric_rows_put(&rows).await?;
    storage.close().await;
    server.launch().await
}

async fn accounts_pages(run: &mut Run<'_>, engine: Engine) -> Result<()> {
    let options = run.options;
    let mut sizes = options.accounts.clone();
    sizes.sort_unstable();
    let mut medians: [Vec<f64>; 2] = Default::default();
    for accounts in sizes {
        let plan = Plan {
            engine,
            ..Plan::accounts(1)
        };
        let mut server = Server::start(Kind::Eider, run.site, &plan).await?;
        server.stop().await?;
        copy_account(run, &server, engine, accounts).await?;
        server.launch().await?;
        let browser = Browser::log_in(run.site, &server).await?;
        for ((name, path, expected), medians) in ACCOUNT_PAGES.into_iter().zip(&mut medians) {
            let mut latencies = Latencies::default();
            for request in 0..PAGE_REQUESTS {
                let (page, took) = browser.get(path).await?;
                ensure!(contains(&page, expected), "{path} does not list {expected}");
                if request >= PAGE_REQUESTS / 11 {
                    latencies.add(took.as_nanos() as u64);
                }
            }
            let median = latencies.percentile_ms(50.0).context("no requests")?;
            medians.push(median);
            let row = Row::new(
                format!("{name}, {}, {accounts} accounts", engine.name()),
                "eider",
            );
            run.report.add(row.value(median, "ms"));
        }
    }
    for ((name, ..), medians) in ACCOUNT_PAGES.into_iter().zip(medians) {
        if let [smallest, .., largest] = medians[..] {
            let row = Row::new(format!("{name}, {}: {PAGE_RATIO}", engine.name()), "eider");
            run.report.add(row.value(largest / smallest, "times"));
        }
    }
    Ok(())
}

/// Fills the database of a stopped server with copies of its only account.
async fn copy_account(run: &Run<'_>, server: &Server, engine: Engine, accounts: u32) -> Result<()> {
    let sql = format!(
        "WITH RECURSIVE numbers (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM numbers WHERE n + 1 < {accounts})
         INSERT INTO account (host, localpart, created_at, credentials)
         SELECT host, CASE n WHEN 1 THEN 'zoe.stone' ELSE 'u' || n || '.s' || n END, created_at, credentials
         FROM account, numbers WHERE n > 0"
    );
    match engine {
        Engine::Sqlite => rusqlite::Connection::open(server.directory().join("eider.sqlite"))?
            .execute_batch(&sql)?,
        Engine::Postgres => {
            // Autovacuum would otherwise do this during the measurement.
            for sql in [sql.as_str(), "VACUUM ANALYZE account, account_word"] {
                run.site
                    .postgres()?
                    .query_number_in(Kind::Eider.name(), sql)
                    .await?;
            }
        }
    }
    Ok(())
}

//! Plays the harmless protocol scripts against any XMPP server, and writes the results as a page.
//! See `docs/migrate/protocol-comparison.md`.

mod expect;
pub mod page;
mod play;
pub mod remote;
mod reset;
pub mod rules;

use super::parse;
use anyhow::{Context, Result, ensure};
use clap::Parser;
use page::{Case, Outcome, Report};
use remote::Remote;
use rules::Rules;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Each case logs in several times, and servers limit that. Eider's default is 600 logins per account and minute.
const CASE_INTERVAL: Duration = Duration::from_millis(600);

/// Plays the harmless protocol scripts against an XMPP server of your own, and writes the results as one HTML page.
#[derive(Debug, Parser)]
#[command(name = "tests/run", bin_name = "tests/run")]
pub struct Options {
    /// The XMPP domain to test
    #[arg(
        long,
        value_name = "HOST",
        requires = "accounts",
        required_unless_present = "beside"
    )]
    server: Option<String>,
    /// Throwaway accounts, one `NAME PASSWORD` per line. Their contacts and stored data are deleted
    #[arg(long, value_name = "FILE", requires = "server")]
    accounts: Option<PathBuf>,
    /// Where to connect, with STARTTLS [default: HOST:5222]
    #[arg(long, value_name = "ADDRESS:PORT")]
    address: Option<String>,
    /// Trust the certificates in this PEM file instead of the system's
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// A room, pubsub or upload service of yours that is not a subdomain of HOST
    #[arg(long, value_name = "DOMAIN")]
    service: Vec<String>,
    /// How long to wait for an expected stanza
    #[arg(long, value_name = "SECONDS", default_value_t = 3)]
    timeout: u16,
    /// The heading of this run [default: the server's name and version]
    #[arg(long)]
    label: Option<String>,
    /// Also show the runs of this earlier page
    #[arg(long, value_name = "FILE")]
    beside: Vec<PathBuf>,
    /// The page to write
    #[arg(long, value_name = "FILE", default_value = "comparison.html")]
    output: PathBuf,
    /// Play only the cases whose name contains one of these
    #[arg(value_name = "NAME")]
    filters: Vec<String>,
}

/// Does what the options say, and returns whether no case failed.
pub async fn run(options: &Options) -> Result<bool> {
    let mut reports = Vec::new();
    for path in &options.beside {
        reports.extend(page::read(path)?);
    }
    let (Some(host), Some(accounts)) = (&options.server, &options.accounts) else {
        page::write(&options.output, &reports)?;
        return Ok(true);
    };
    let rules = Rules::load()?;
    let mut scripts = parse::load_all()?;
    for filter in &options.filters {
        let is_known = scripts.iter().any(|script| script.name.contains(filter));
        ensure!(is_known, "no script matches {filter:?}");
    }
    let filters = &options.filters;
    scripts
        .retain(|script| filters.is_empty() || filters.iter().any(|one| script.name.contains(one)));
    scripts.iter_mut().for_each(rules::remove_invalid_requests);
    let remote = Remote::discover(host, accounts, options).await?;
    reset::begin(&remote, &rules).await?;
    let label = options.label.as_ref().unwrap_or(&remote.software);
    let mut report = Report::new(label, host, remote.features.iter().cloned().collect());
    // A page that cannot be written should fail now, not after the run.
    page::write(&options.output, &reports)?;
    let (mut ended, mut next_case) = (Ok(()), Instant::now());
    for script in &scripts {
        if let Some((outcome, reason)) = rules
            .excludes(script)
            .or_else(|| rules.lacks(script, &remote))
        {
            report.cases.push(Case::new(&script.name, outcome, reason));
            continue;
        }
        sleep_until(next_case).await;
        next_case = Instant::now() + CASE_INTERVAL;
        let (case, cleaned) = play::case(script, &remote, &rules).await;
        println!(
            "{:<15} {} ({} ms)",
            case.outcome.name(),
            case.name,
            case.milliseconds
        );
        report.cases.push(case);
        if cleaned.is_err() {
            ended = cleaned.with_context(|| {
                format!(
                    "the run stopped, because the accounts could not be reset after {}",
                    script.name
                )
            });
            break;
        }
    }
    let counts =
        Outcome::ALL.map(|outcome| format!("{} {}", report.count(outcome), outcome.name()));
    let none_failed = report.count(Outcome::Failed) == 0;
    reports.push(report);
    page::write(&options.output, &reports)?;
    println!("\n{}: {}", options.output.display(), counts.join(", "));
    ended.map(|()| none_failed)
}

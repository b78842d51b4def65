//! `eider alert` and `eider limit`: show the current alerts, and the limits that are closest to being reached.

use clap::Subcommand;
use eider_admin::operations::alerts::{AlertList, LimitList};
use eider_admin::operations::integrity::BackupReport;
use eider_admin::protocol::Failure;

use crate::request::ask;
use crate::{Global, output};

/// List the current alerts, or report a failed backup
#[derive(Debug, Subcommand)]
pub enum Alert {
    /// List the alerts that have begun and not ended, with what to do about them
    List,
    /// Raise the alert backup-failed, if a backup script fails after its `eider backup --keep`
    BackupFailed {
        /// The reason, for the server's log
        reason: String,
    },
}

/// Show how much of each limit is in use
#[derive(Debug, Subcommand)]
pub enum Limit {
    /// List the limits that are closest to being reached
    List {
        /// The maximum number of limits to list
        #[arg(long, default_value_t = 20)]
        limit: u32,
    },
}

/// Runs `eider alert`.
///
/// # Errors
/// If the server is not running.
pub async fn run(global: &Global, command: Alert) -> Result<(), Failure> {
    match command {
        Alert::List => list(global).await,
        Alert::BackupFailed { reason } => {
            let report = BackupReport {
                problem: Some(reason),
                directory: None,
            };
            ask(global, report).await
        }
    }
}

async fn list(global: &Global) -> Result<(), Failure> {
    let alerts = ask(global, AlertList {}).await?;
    if global.json {
        alerts.iter().for_each(output::json);
        return Ok(());
    }
    if alerts.is_empty() {
        output::line("no alerts");
    }
    for alert in alerts {
        let member = alert.member.map(|id| format!(" on member {id}"));
        output::line(format_args!(
            "{}: {}{} since {}\n  {}\n  {}",
            alert.severity.as_str(),
            alert.name,
            member.unwrap_or_default(),
            alert.since,
            alert.summary,
            alert.remedy
        ));
    }
    Ok(())
}

/// Runs `eider limit`.
///
/// # Errors
/// If the server is not running.
pub async fn run_limit(global: &Global, Limit::List { limit }: Limit) -> Result<(), Failure> {
    let limits = ask(global, LimitList { limit: Some(limit) }).await?;
    if global.json {
        limits.iter().for_each(output::json);
        return Ok(());
    }
    let mut head = vec!["limit", "used", "max", "share"];
    let is_cluster = limits.iter().any(|one| one.member.is_some());
    head.extend(is_cluster.then_some("member"));
    let mut rows = Vec::new();
    for one in limits {
        let mut row = vec![
            one.limit,
            one.used.to_string(),
            one.max.to_string(),
            format!("{:.0}%", one.percent),
        ];
        row.extend(one.member);
        rows.push(row);
    }
    output::table(&head, &rows, "no limits have been measured yet");
    Ok(())
}

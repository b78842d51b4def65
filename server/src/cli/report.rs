//! `eider report`: what users say of whom they block.

use clap::Subcommand;

use super::request::ask;
use super::{Global, output};
use crate::admin::protocol::{Failure, Request};
use crate::admin::reports::ReportInfo;

/// What users say of whom they block
#[derive(Debug, Subcommand)]
pub enum Report {
    /// Lists reports, the newest first
    List {
        /// Of this host alone
        #[arg(long)]
        host: Option<String>,
        /// At most so many
        #[arg(long, default_value_t = 100)]
        limit: u32,
    },
}

/// Runs the subcommand.
///
/// # Errors
/// Why it was not done.
pub async fn run(global: &Global, command: Report) -> Result<(), Failure> {
    let Report::List { host, limit } = command;
    // One more shows whether the list is complete.
    let request = Request::ReportList {
        host,
        limit: limit.saturating_add(1),
    };
    let mut reports: Vec<ReportInfo> = ask(global, request).await?;
    if reports.len() > limit as usize {
        reports.truncate(limit as usize);
        output::warn(format_args!(
            "there are more reports than the {limit} shown; raise --limit"
        ));
    }
    if global.json {
        reports.iter().for_each(output::json);
        return Ok(());
    }
    let row = |report: &ReportInfo| {
        let text = report.text.lines().collect::<Vec<_>>().join(" ");
        let (by, whom) = (report.reporter.clone(), report.reported.clone());
        let messages = report.messages.len().to_string();
        vec![
            report.at.clone(),
            by,
            whom,
            report.reason.clone(),
            messages,
            text,
        ]
    };
    let rows: Vec<_> = reports.iter().map(row).collect();
    let head = ["when", "who", "blocked", "reason", "messages", "text"];
    output::table(&head, &rows, "no reports");
    Ok(())
}

//! `eider report`: lists the spam and abuse reports that users send when they block someone (XEP-0377).

use clap::Subcommand;

use super::request::ask;
use super::{Global, output};
use crate::admin::operations::reports::ReportList;
use crate::admin::protocol::Failure;
use crate::admin::reports::ReportInfo;

/// List spam and abuse reports
#[derive(Debug, Subcommand)]
pub enum Report {
    /// List the reports that users sent when they blocked someone, newest first
    List {
        /// List only reports from users of this host
        #[arg(long)]
        host: Option<String>,
        /// The maximum number of reports to list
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
    let request = ReportList {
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
    let head = ["time", "reporter", "reported", "reason", "messages", "text"];
    output::table(&head, &rows, "no reports");
    Ok(())
}

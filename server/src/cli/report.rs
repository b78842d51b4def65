//! `eider report`: lists the spam and abuse reports that users send when they block someone (XEP-0377).

use clap::Subcommand;

use super::page::Page;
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
        /// Continue after this cursor, which a list that --limit cuts short ends with
        #[arg(long, value_name = "CURSOR")]
        after: Option<String>,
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
    let Report::List { host, after, limit } = command;
    let page = Page {
        after,
        limit: Some(limit),
    };
    let (after, limit) = page.request();
    let limit = limit.unwrap_or_default();
    let reports = ask(global, ReportList { host, after, limit }).await?;
    let reports = page.cut(reports, "reports", |report| &report.cursor);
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

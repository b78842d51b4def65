//! `eider report`: handles the spam and abuse reports that users send when they block someone (XEP-0377).

use clap::{Args, Subcommand};
use eider_admin::operations::reports::{
    ReportClose, ReportDetails, ReportForward, ReportInfo, ReportList, ReportShow,
};
use eider_admin::operations::retraction::RoomModerate;
use eider_admin::protocol::{Count, Failure};

use crate::page::Page;
use crate::request::ask;
use crate::{Global, output};

/// List, show, forward and close spam and abuse reports
#[derive(Debug, Subcommand)]
pub enum Report {
    /// List the open reports from users and from other servers, newest first
    List {
        /// List only the reports of this host
        #[arg(long)]
        host: Option<String>,
        /// Also list closed reports
        #[arg(long)]
        all: bool,
        /// Continue after this cursor, which a list that --limit cuts short ends with
        #[arg(long, value_name = "CURSOR")]
        after: Option<String>,
        /// The maximum number of reports to list
        #[arg(long, default_value_t = 100)]
        limit: u32,
    },
    /// Show a report with the messages that it names
    Show(Selected),
    /// Send a report to the reported account's server, if the reporter has agreed
    Forward {
        #[command(flatten)]
        report: Selected,
        /// Send it to this third party instead, if the reporter has agreed to that
        #[arg(long, value_name = "JID")]
        to: Option<String>,
    },
    /// Retract the room messages that a report names
    Retract(Selected),
    /// Close a report, which removes it from the list
    Close(Selected),
}

/// The arguments that name one report.
#[derive(Debug, Args)]
pub struct Selected {
    /// The id from `eider report list`
    #[arg(allow_hyphen_values = true)]
    id: String,
    /// The report's host; required if you administer only some hosts
    #[arg(long)]
    host: Option<String>,
}

pub async fn run(global: &Global, command: Report) -> Result<(), Failure> {
    match command {
        Report::List {
            host,
            all,
            after,
            limit,
        } => {
            let page = Page {
                after,
                limit: Some(limit),
            };
            let (after, limit) = page.request();
            let (all, limit) = (all.then_some(true), limit.unwrap_or_default());
            let reports = ask(
                global,
                ReportList {
                    host,
                    all,
                    after,
                    limit,
                },
            )
            .await?;
            list(
                global,
                &page.cut(reports, "reports", |report| &report.cursor),
            );
        }
        Report::Show(Selected { id, host }) => {
            show(global, &ask(global, ReportShow { id, host }).await?);
        }
        Report::Forward { report, to } => {
            let Selected { id, host } = report;
            let sent = ask(global, ReportForward { id, host, to }).await?;
            let summary = format!("the report was forwarded to {}", sent.to);
            output::result(global, &sent, summary);
        }
        Report::Retract(report) => retract(global, report).await?,
        Report::Close(Selected { id, host }) => {
            let report = ask(global, ReportClose { id, host }).await?;
            output::result(global, &report, "the report was closed");
        }
    }
    Ok(())
}

async fn retract(global: &Global, Selected { id, host }: Selected) -> Result<(), Failure> {
    let details = ask(global, ReportShow { id, host }).await?;
    let mut count = 0;
    for origin in details.messages.into_iter().filter_map(|one| one.in_room) {
        if origin.retracted {
            continue;
        }
        let request = RoomModerate {
            room: origin.room,
            id: origin.id,
            reason: None,
        };
        count += ask(global, request).await?.count;
    }
    output::result(
        global,
        &Count { count },
        format!("messages retracted: {count}"),
    );
    Ok(())
}

/// A user's text on one line, without characters that control the terminal.
fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

fn state(report: &ReportInfo) -> &'static str {
    match (&report.closed, &report.forwarded) {
        (Some(_), _) => "closed",
        (None, Some(_)) => "forwarded",
        (None, None) => "open",
    }
}

fn list(global: &Global, reports: &[ReportInfo]) {
    if global.json {
        return reports.iter().for_each(output::json);
    }
    let row = |report: &ReportInfo| {
        vec![
            report.id.clone(),
            state(report).to_owned(),
            report.at.clone(),
            report.reporter.clone(),
            report.reported.clone(),
            printable(&report.reason),
            report.messages.len().to_string(),
            printable(&report.text),
        ]
    };
    let rows: Vec<_> = reports.iter().map(row).collect();
    let head = [
        "id", "state", "time", "reporter", "reported", "reason", "messages", "text",
    ];
    output::table(&head, &rows, "no reports");
}

fn show(global: &Global, details: &ReportDetails) {
    if global.json {
        return output::json(details);
    }
    let report = &details.report;
    let consent = match (report.to_origin, report.to_third_party) {
        (true, true) => "allowed, also to third parties",
        (true, false) => "allowed",
        (false, true) => "allowed only to third parties",
        (false, false) => "not allowed",
    };
    for (name, value) in [
        ("reported", report.reported.as_str()),
        ("reporter", report.reporter.as_str()),
        ("time", report.at.as_str()),
        ("reason", report.reason.as_str()),
        ("text", report.text.as_str()),
        ("state", state(report)),
        ("forwarding", consent),
    ] {
        output::line(format_args!("{name:<12}{}", printable(value)));
    }
    let mut rows = Vec::new();
    for one in &details.messages {
        let body = match &one.reporter_text {
            Some(text) => format!("(encrypted; unverified text from the reporter) {text}"),
            None => one.body.as_deref().unwrap_or("(no text)").to_owned(),
        };
        let writer = one.in_room.as_ref().map(|origin| origin.writer.clone());
        rows.push(vec![
            one.at.clone().unwrap_or_default(),
            printable(&one.from),
            writer.unwrap_or_default(),
            printable(&body),
        ]);
    }
    output::line("");
    let none = "the report names no message that is still archived";
    output::table(&["sent", "from", "writer", "message"], &rows, none);
    for file in details.messages.iter().flat_map(|one| &one.deleted_files) {
        let url = printable(&file.url);
        output::line(format_args!("deleted file, link valid for an hour: {url}"));
    }
}

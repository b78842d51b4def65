//! The list of abuse reports, and one report with its messages.

use eider_admin::operations::host_of;
use eider_admin::operations::reports::{
    ReportClose, ReportDetails, ReportForward, ReportInfo, ReportList, ReportShow, ReportedMessage,
};
use eider_admin::operations::rooms::RoomShow;
use eider_admin::operations::users::UserEnable;
use eider_admin::protocol::Failure;

use super::accounts::look_up;
use crate::cell;
use crate::cell::{Action, Cell, Tone, text};
use crate::format::url;
use crate::view::{Details, Page, Section, Table};
use crate::visit::{LIMIT, Visit};

fn reason(report: &ReportInfo) -> Cell {
    match report.reason.as_str() {
        "spam" => cell::badge(Tone::Warn, "Spam"),
        "abuse" => cell::badge(Tone::Bad, "Abuse"),
        other => text(other),
    }
}

fn close(visit: &Visit, report: &ReportInfo) -> Option<Action> {
    let report_key = [("id", report.id.as_str()), ("host", report.host.as_str())];
    visit
        .action("Close report", ReportClose::NAME, &report_key)
        .filter(|_| report.closed.is_none())
}

pub fn table(visit: &Visit, found: &[ReportInfo], empty: &str) -> Table {
    let rows = found.iter().map(|one| {
        let report_key = [("id", one.id.as_str()), ("host", one.host.as_str())];
        let view = Action::link("View", url("/console/reports/show", &report_key));
        [
            text(&one.reported).link(visit.account_link(&one.reported)),
            reason(one),
            text(&one.text),
            text(&one.reporter).link(visit.account_link(&one.reporter)),
            cell::time(&one.at),
            cell::buttons(&one.reported, [Some(view), close(visit, one)]),
        ]
    });
    let columns = ["Reported", "Reason", "Comment", "Reported by", "When", ""];
    Table::new(&columns, rows, empty)
}

pub async fn list(visit: Visit) -> Result<Page, Failure> {
    let all = visit.query.get("show") == Some("all");
    let list = ReportList {
        host: visit.host_or_all(),
        all: Some(all),
        after: visit.query.owned("after"),
        limit: LIMIT,
    };
    let mut found = visit.call(list).await?;
    let pages = visit.pages(&mut found, |one| one.cursor.clone());
    let empty = if all {
        "Nobody has been reported."
    } else {
        "There are no open reports."
    };
    let table = table(&visit, &found, empty).pages(pages);
    let summary = "Spam and abuse that your users reported when they blocked somebody, and reports from other servers.";
    let mut page = Page::new("Abuse reports", summary)
        .filter(visit.host_filter(true))
        .section(Section::new("", table));
    page.tabs = visit.tabs("show", &[("open", "Open"), ("all", "All")]);
    Ok(page)
}

pub async fn show(visit: Visit) -> Result<Page, Failure> {
    let show = ReportShow {
        id: visit.require("id")?.to_owned(),
        host: visit.query.owned("host"),
    };
    let found = visit.call(show).await?;
    let report = &found.report;
    let reporter = look_up(&visit, &report.reporter).await;
    let messages = messages(&visit, &found).await;
    let when = |time: &Option<String>| cell::time(time.as_deref().unwrap_or_default());
    let details = Details::new([
        (
            "Reported",
            text(&report.reported).link(
                visit
                    .account_link(&report.reported)
                    .or_else(|| room_link(&visit, &report.reported)),
            ),
        ),
        ("Reported by", reporter),
        ("When", cell::time(&report.at)),
        ("Reason", reason(report)),
        ("Comment", text(&report.text)),
        (
            "May be forwarded to the sender's server",
            cell::yes_no(report.to_origin),
        ),
        (
            "May be forwarded to third parties",
            cell::yes_no(report.to_third_party),
        ),
        ("Forwarded", when(&report.forwarded)),
        ("Closed", when(&report.closed)),
    ]);
    let report_key = [("id", report.id.as_str()), ("host", report.host.as_str())];
    let forward = visit.action("Forward", ReportForward::NAME, &report_key);
    Ok(Page::new("Abuse report", "")
        .action(forward.filter(|_| report.to_origin || report.to_third_party))
        .action(close(&visit, report))
        .section(Section::new("Messages", messages))
        .section(Section::new("Report", details)))
}

/// The page of an occupant's room, which shows who has that nickname now.
fn room_link(visit: &Visit, occupant: &str) -> Option<String> {
    let (config, (room, _)) = (visit.commands.config.get(), occupant.split_once('/')?);
    host_of(room, &config).filter(|host| visit.caller.hosts.allows(host))?;
    visit.link(RoomShow::NAME, "/console/rooms/show", &[("room", room)])
}

/// The account behind a full JID, if it has a page. The address of a room's occupant keeps its nickname.
fn sender<'a>(visit: &Visit, from: &'a str) -> &'a str {
    match from.split_once('/') {
        Some((account, _)) if visit.account_link(account).is_some() => account,
        _ => from,
    }
}

/// The button that disables the writer of a private message.
async fn disable(visit: &Visit, writer: &str) -> Option<Action> {
    visit.account_link(writer)?;
    let account = visit.account(writer).await.ok()?;
    if !account.enabled {
        return None;
    }
    let fixed = [("account", writer), ("enabled", "false")];
    visit.action("Disable account", UserEnable::NAME, &fixed)
}

/// A message's text. The message of a picture or another file is only its URL, which becomes a link unless the file is deleted.
fn message_text(message: &ReportedMessage) -> Cell {
    let body = message.body.as_deref().unwrap_or_default();
    let is_url = body.starts_with("https://") && body.bytes().all(|byte| byte.is_ascii_graphic());
    let is_link = is_url && message.deleted_files.is_empty();
    text(body).link(is_link.then(|| body.to_owned()))
}

async fn messages(visit: &Visit, found: &ReportDetails) -> Table {
    let mut rows = Vec::new();
    for one in &found.messages {
        let origin = one.in_room.as_ref();
        let writer = origin.map_or(sender(visit, &one.from), |origin| origin.writer.as_str());
        let resolve = origin.and_then(|origin| {
            let (id, host) = (found.report.id.as_str(), found.report.host.as_str());
            let about = [
                ("id", id),
                ("host", host),
                ("writer", writer),
                ("room", origin.room.as_str()),
            ];
            if origin.retracted {
                visit.task("More actions", "resolve-report", &about)
            } else {
                let task = visit.task("Retract and ban", "resolve-report", &about);
                task.map(Action::primary)
            }
        });
        let is_retracted = origin.is_some_and(|origin| origin.retracted);
        let body = match (&one.reporter_text, &one.body) {
            (Some(supplied), _) if is_retracted => {
                text(supplied).note("Retracted. Unverified text from the reporter")
            }
            (Some(supplied), _) => {
                text(supplied).note("Encrypted. Unverified text from the reporter")
            }
            (None, Some(_)) if is_retracted => message_text(one).note("Retracted"),
            (None, None) if is_retracted => cell::badge(Tone::Neutral, "Retracted"),
            (None, _) => message_text(one),
        };
        let sent = cell::time(one.at.as_deref().unwrap_or_default());
        let written_by = look_up(visit, writer).await;
        let action = match origin {
            Some(_) => resolve,
            None => disable(visit, writer).await,
        };
        rows.push([body, written_by, sent, cell::buttons(writer, [action])]);
        for file in &one.deleted_files {
            let link = text(&file.name).link(Some(file.url.clone()));
            let note = "Deleted file. This link works for an hour";
            rows.push([link.note(note), text(""), text(""), text("")]);
        }
    }
    Table::new(
        &["Message", "Written by", "Sent", ""],
        rows,
        "The report names no message that is still archived.",
    )
}

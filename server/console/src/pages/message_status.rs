//! Where one message of an account or a room is.

use eider_admin::operations::messages::{MessageReport, MessageState, MessageStatus};
use eider_admin::protocol::Failure;

use crate::cell;
use crate::cell::{Tone, text};
use crate::view::{Details, Notice, Page, Section};
use crate::visit::Visit;

pub const PATH: &str = "/console/messages";

pub async fn show(visit: Visit) -> Result<Page, Failure> {
    let required = |name: &str, label: &str| {
        let mut field = visit.filter(name, label);
        field.is_required = true;
        Some(field)
    };
    let summary = "Find out whether a message is stored, waiting, delivered or refused. Its text is not shown, and each \
        search is recorded in the audit log.";
    let page = Page::new("Message status", summary)
        .filter(required("account", "Account or room"))
        .filter(required("id", "Message id"))
        .filter(Some(visit.filter("with", "Other side (optional)")));
    let (Some(account), Some(id)) = (visit.query.get("account"), visit.query.get("id")) else {
        let text =
            "Enter the sender or the recipient, and the message's id, origin-id or stanza-id.";
        return Ok(page.section(Section::new("", Notice::new("", text)).class("")));
    };

    let request = MessageStatus {
        account: visit.address(account),
        id: id.trim().to_owned(),
        with: visit.query.get("with").map(|with| visit.address(with)),
    };
    // A mistyped address keeps the form, so that it can be corrected.
    let section = match visit.call(request).await {
        Ok(report) => Section::new("Result", details(report)),
        Err(failure) => Section::new("", Notice::failed(&failure)).class(""),
    };
    Ok(page.section(section))
}

fn details(report: MessageReport) -> Details {
    let tone = match report.state {
        MessageState::Delivered => Tone::Good,
        MessageState::WaitingForRecipient | MessageState::WaitingForRemoteServer => Tone::Warn,
        MessageState::Refused => Tone::Bad,
        MessageState::Stored | MessageState::Unknown => Tone::Neutral,
    };
    let mut rows = vec![
        ("State", cell::badge(tone, report.state.as_str())),
        ("Meaning", text(report.explanation)),
    ];
    rows.extend(report.from.map(|from| ("From", text(from))));
    rows.extend(report.to.map(|to| ("To", text(to))));
    rows.extend(report.at.map(|at| ("When", cell::exact_time(&at))));
    let places = report.not_searched.into_iter();
    rows.extend(places.map(|place| ("Not searched", text(place))));
    Details::new(rows)
}

//! The audit log page, and the overview's section with the latest entries.

use eider_admin::operations::audit::{AuditInfo, AuditList};
use eider_admin::operations::users::UserEnable;
use eider_admin::protocol::Failure;

use crate::cell::{Tone, text};
use crate::view::{Page, Section, Table};
use crate::visit::{LIMIT, Visit};
use crate::{cell, result, wording};

const RECENT: u32 = 8;

pub async fn list(visit: Visit) -> Result<Page, Failure> {
    let list = AuditList {
        host: visit.host_or_all(),
        request_id: visit.query.get("request_id").map(|id| id.trim().to_owned()),
        after: visit.query.owned("after"),
        limit: Some(LIMIT),
    };
    let mut entries = visit.call(list).await?;
    let pages = visit.pages(&mut entries, |one| one.id.clone());
    let summary = "Who changed what, from where, and with what result. Secrets and message texts are not recorded.";
    Ok(Page::new("Audit log", summary)
        .filter(visit.host_filter(true))
        .filter(Some(visit.filter("request_id", "Request id")))
        .section(Section::new("", table(entries).pages(pages))))
}

pub async fn recent(visit: &Visit) -> Option<Section> {
    let list = AuditList {
        host: visit.host_or_all(),
        request_id: None,
        after: None,
        limit: Some(RECENT),
    };
    let entries = visit.call(list).await;
    Section::of("Recent changes", entries, table)
}

fn table(entries: Vec<AuditInfo>) -> Table {
    let rows = entries.into_iter().map(|one| {
        let tone = match one.outcome.as_str() {
            "done" => Tone::Good,
            "unknown" => Tone::Warn,
            _ => Tone::Bad,
        };
        let mut source = format!("{} {}", one.front_end, one.address.unwrap_or_default());
        if let Some(id) = one.request_id {
            source += &format!(", request {id}");
        }
        let is_disabling = one.operation == UserEnable::NAME && one.arguments["enabled"] == false;
        let operation = if is_disabling {
            wording::USER_DISABLE
        } else {
            one.operation.as_str()
        };
        [
            text(operation).note(result::plain(&one.arguments)),
            cell::badge(tone, &one.outcome).note(one.detail.unwrap_or_default()),
            text(one.caller).class("unbroken").note(source),
            cell::exact_time(&one.at),
        ]
    });
    let columns = ["Operation", "Result", "By", "When"];
    Table::new(&columns, rows, "Nothing has been changed yet.")
}

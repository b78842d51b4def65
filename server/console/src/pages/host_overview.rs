//! The overview of one host: its counts, quotas, open reports and everyday settings.

use askama::Template;
use eider_admin::hosts::HostDetails;
use eider_admin::operations::contact_policies::ContactPolicyShow;
use eider_admin::operations::hosts::HostShow;
use eider_admin::operations::reports::ReportList;
use eider_admin::operations::rooms::RoomList;
use eider_admin::operations::sessions::OnlineUsers;
use serde_json::json;

use super::{accounts, audit, reports};
use crate::cell::{Action, Cell, text};
use crate::format::url;
use crate::tasks::contact_policy;
use crate::tasks::hosts::SETTINGS;
use crate::view::{Details, Page, Section};
use crate::visit::Visit;
use crate::{cell, format, result};

/// Rooms and reports are counted up to this number.
const COUNT_MAX: usize = 1_000;
const REPORTS_SHOWN: usize = 5;

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<a class="count" href="{{ href }}"><span class="name">{{ name }}</span> <strong>{{ count }}</strong></a>"#
)]
struct Tile {
    name: &'static str,
    count: String,
    href: String,
}

/// The first page for a caller who may not see the whole server.
pub async fn page(visit: &Visit) -> Page {
    let mut page = Page::new("Overview", &format!("You administer {}.", visit.host()))
        .filter(visit.host_filter(false));
    page.actions = accounts::add_account_buttons(visit);
    page.sections = sections(visit).await;
    page.section(audit::recent(visit).await)
}

pub async fn sections(visit: &Visit) -> Vec<Section> {
    let host = visit.host();
    let list = json!({ "host": host, "limit": COUNT_MAX });
    let (details, online, rooms, open) = tokio::join!(
        visit.call::<HostShow>(json!({ "host": host })),
        visit.call::<OnlineUsers>(json!({ "host": host, "limit": 1 })),
        visit.call::<RoomList>(list.clone()),
        visit.call::<ReportList>(list),
    );
    let exact = |count: u64| format::number(count as f64);
    let capped = |count: usize| exact(count as u64) + if count < COUNT_MAX { "" } else { "+" };
    let link = |page: &str| url(&format!("/console/{page}"), &[("host", &host)]);
    let mut sections = Vec::new();
    for (name, page, count) in [
        (
            "Accounts",
            "accounts",
            details
                .as_ref()
                .ok()
                .and_then(|found| found.accounts)
                .map(exact),
        ),
        (
            "Online",
            "sessions",
            online.ok().map(|found| exact(found.total)),
        ),
        (
            "Rooms",
            "rooms",
            rooms.ok().map(|found| capped(found.len())),
        ),
        (
            "Open reports",
            "reports",
            open.as_ref().ok().map(|found| capped(found.len())),
        ),
    ] {
        let href = link(page);
        sections.extend(
            count.map(|count| Section::new("", Tile { name, count, href }).class("card tile")),
        );
    }
    let mut open = open.unwrap_or_default();
    open.truncate(REPORTS_SHOWN);
    if !open.is_empty() {
        let all = Action::link("All reports", link("reports"));
        sections
            .push(Section::new("Open reports", reports::table(visit, &open, "")).action(Some(all)));
    }
    if let Ok(details) = &details {
        sections.push(
            settings(visit, details)
                .await
                .class("card half long-labels"),
        );
    }
    sections.extend(Section::of("Quotas", details, |details| quotas(&details)).map(Section::half));
    sections
}

async fn settings(visit: &Visit, host: &HostDetails) -> Section {
    let policy = visit
        .call::<ContactPolicyShow>(json!({ "host": host.info.host }))
        .await
        .ok();
    let mut rows = Vec::from_iter(policy.map(|policy| {
        (
            "Users may talk to",
            text(contact_policy::describe(&policy.talks_to)),
        )
    }));
    for (key, label, choices) in SETTINGS {
        let value = host.options.get(key).cloned().unwrap_or_default();
        let shown = value.as_str().map(|value| cell::chosen(choices, value));
        rows.push((label, shown.unwrap_or_else(|| result::any(key, &value))));
    }
    Section::new("Settings", Details::new(rows)).action(visit.task(
        "Edit settings",
        "edit-host",
        &[],
    ))
}

fn quotas(host: &HostDetails) -> Details {
    let quota = |used: Option<u64>, option: &str, write: fn(f64) -> String| -> Cell {
        let used = used.unwrap_or(0) as f64;
        match host.options.get(option).and_then(|limit| limit.as_f64()) {
            Some(limit) => cell::meter(used / limit.max(1.0)).note(format!(
                "{} of {}",
                write(used),
                write(limit)
            )),
            None => text(write(used)).note("no limit"),
        }
    };
    Details::new([
        (
            "Accounts",
            quota(host.accounts, "max_accounts", format::number),
        ),
        (
            "Uploads",
            quota(host.upload_bytes, "upload_quota_bytes", format::size),
        ),
    ])
}

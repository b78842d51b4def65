//! The overview of one host: its counts, quotas, open reports and everyday settings.

use askama::Template;
use eider_admin::hosts::HostDetails;
use eider_admin::operations::contact_policies::ContactPolicyShow;
use eider_admin::operations::hosts::HostShow;
use eider_admin::operations::reports::ReportList;
use eider_admin::operations::rooms::RoomList;
use eider_admin::operations::sessions::OnlineUsers;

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
    let details = HostShow {
        host: host.clone(),
        check: false,
        no_usage: false,
    };
    let online = OnlineUsers {
        host: host.clone(),
        active: None,
        limit: 1,
    };
    let rooms = RoomList {
        host: Some(host.clone()),
        limit: Some(COUNT_MAX as u32),
        ..RoomList::default()
    };
    let open = ReportList {
        host: Some(host.clone()),
        limit: COUNT_MAX as u32,
        ..ReportList::default()
    };
    let (details, online, rooms, open) = tokio::join!(
        visit.call(details),
        visit.call(online),
        visit.call(rooms),
        visit.call(open)
    );
    let exact = |count: u64| format::number(count as f64);
    let capped = |count: usize| exact(count as u64) + if count < COUNT_MAX { "" } else { "+" };
    let link = |page: &str| url(&format!("/console/{page}"), &[("host", &host)]);
    let account_count = details.as_ref().ok().and_then(|found| found.accounts);
    let open_count = open.as_ref().ok().map(Vec::len);
    let online_count = online.ok().map(|found| found.total);
    let room_count = rooms.ok().map(|found| found.len());
    let tiles = [
        ("Accounts", "accounts", account_count.map(exact)),
        ("Online", "sessions", online_count.map(exact)),
        ("Rooms", "rooms", room_count.map(capped)),
        ("Open reports", "reports", open_count.map(capped)),
    ];
    let mut sections = Vec::new();
    for (name, page, count) in tiles {
        let href = link(page);
        let tile = count.map(|count| Tile { name, count, href });
        sections.extend(tile.map(|tile| Section::new("", tile).class("card tile")));
    }
    let mut open = open.unwrap_or_default();
    open.truncate(REPORTS_SHOWN);
    if !open.is_empty() {
        let all = Action::link("All reports", link("reports"));
        sections
            .push(Section::new("Open reports", reports::table(visit, &open, "")).action(Some(all)));
    }
    if let Ok(details) = &details {
        let section = settings(visit, details).await;
        sections.push(section.class("card half long-labels"));
    }
    sections.extend(Section::of("Quotas", details, |details| quotas(&details)).map(Section::half));
    sections
}

async fn settings(visit: &Visit, host: &HostDetails) -> Section {
    let show = ContactPolicyShow {
        host: host.info.host.clone(),
    };
    let policy = visit.call(show).await.ok();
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

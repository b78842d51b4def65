//! The first page: how the server is doing, and what is closest to a limit.

use std::collections::HashSet;

use eider_admin::check::{self, Severity};
use eider_admin::monitoring::metrics::History;
use eider_admin::operations::alerts::{AlertList, LimitList};
use eider_admin::operations::backups::{BackupStatus, Protection};
use eider_admin::operations::cluster::ClusterShow;
use eider_admin::operations::metrics::MetricHistory;
use eider_admin::operations::server::ServerStatus;
use eider_admin::protocol::{Failure, Status};
use serde_json::json;

use super::{host_overview, members, monitoring};
use crate::cell::{Action, text};
use crate::chart::Chart;
use crate::view::{Details, Page, Section, Table};
use crate::visit::Visit;
use crate::{cell, format, result};

/// The charts whose first line is shown as a tile, with its title.
const TILES: [(&str, &str); 4] = [
    ("sessions", "Sessions"),
    ("latency", "Time per message"),
    ("cpu", "CPU"),
    ("memory", "Memory"),
];
/// The charts that are shown whole.
const CHARTS: [&str; 2] = ["stanzas", "traffic"];
/// The fewest values that a chart spans.
const VALUES_MIN: usize = 60;
const LIMITS_SHOWN: usize = 4;

pub async fn show(visit: Visit) -> Result<Page, Failure> {
    if !visit.may(ServerStatus::NAME) {
        return Ok(host_overview::page(&visit).await);
    }
    let charts = ["sessions", "stanzas", "traffic", "latency", "cpu", "memory"];
    let history = MetricHistory {
        charts: Vec::from(charts.map(str::to_owned)),
        ..MetricHistory::default()
    };
    let (status, history, alerts, limits, backups) = tokio::join!(
        visit.call(ServerStatus { member: None }),
        visit.call(history),
        visit.call(AlertList {}),
        visit.call(LimitList { limit: Some(100) }),
        visit.call(BackupStatus {}),
    );
    let status = status?;
    let has_no_alerts = alerts.as_ref().is_ok_and(Vec::is_empty);
    let summary = format!(
        "Eider {} has been running for {}.{}",
        status.version,
        format::duration(status.uptime_seconds as f64),
        if has_no_alerts {
            " No alert is active."
        } else {
            ""
        },
    );
    let mut page = Page::new("Overview", &summary)
        .action(visit.task("Invite", "invite", &[]).map(Action::primary))
        .live();
    if !has_no_alerts {
        page = page.section(Section::of("Alerts", alerts, monitoring::alert_list));
    }
    page = page.section(
        backups
            .ok()
            .and_then(|backups| backup_warning(backups.protection)),
    );
    match history {
        Ok(history) => page.sections.extend(chart_sections(&trimmed(history))),
        failed => page = page.section(Section::of("Charts", failed, |_| text(""))),
    }
    let limits = Section::of("Closest to a limit", limits, |mut limits| {
        // Each member reports each limit. Only the fullest is shown.
        let mut seen = HashSet::new();
        limits.retain(|one| seen.insert(one.limit.clone()));
        limits.truncate(LIMITS_SHOWN);
        monitoring::limit_table(limits)
    });
    let all = Action::link("All limits", "/console/alerts".to_owned());
    let server = server(&visit, &status).await;
    Ok(page
        .section(limits.map(|section| section.action(Some(all)).half()))
        .section(server.map(Section::half)))
}

/// The warning of `eider check`, if the database has no recent backup.
fn backup_warning(protection: Protection) -> Option<Section> {
    let finding = check::backups::finding(protection)?;
    let findings = result::findings(&[json!(finding)], "");
    (finding.severity > Severity::Note).then(|| Section::new("Backups", findings))
}

/// Leaves out the time before the first value, so that the charts of a new server are not mostly empty.
fn trimmed(mut history: History) -> History {
    let series = history.charts.iter().flat_map(|chart| &chart.series);
    let gaps = series.map(|one| {
        let gap = one.values.iter().take_while(|value| value.is_none());
        gap.count().min(one.values.len().saturating_sub(VALUES_MIN))
    });
    let gap = gaps.min().unwrap_or(0);
    for one in history
        .charts
        .iter_mut()
        .flat_map(|chart| &mut chart.series)
    {
        one.values.drain(..gap);
    }
    history.start += gap as i64 * i64::from(history.step_seconds);
    history
}

fn chart_sections(history: &History) -> Vec<Section> {
    let find = |name: &str| history.charts.iter().find(|chart| chart.name == name);
    let tiles = TILES.iter().filter_map(|(name, title)| {
        let tile = Chart::tile(title, history, find(name)?);
        Some(Section::new("", tile).class("card tile"))
    });
    let charts = CHARTS.iter().filter_map(|name| {
        let chart = Chart::new(history, find(name)?);
        Some(Section::new("", chart).half())
    });
    tiles.chain(charts).collect()
}

async fn server(visit: &Visit, status: &Status) -> Option<Section> {
    let details_link = Some(Action::link("Details", "/console/members".to_owned()));
    if !visit.in_cluster() {
        let details = Details::new([
            ("State", members::state(status)),
            ("Hosts", text(status.hosts.join(", "))),
            ("Database", text(&status.engine)),
            ("Listeners", cell::code(status.listeners.join("\n"))),
        ]);
        return Some(Section::new("Server", details).action(details_link));
    }
    let cluster = visit.call(ClusterShow { seen_here: true }).await;
    let section = Section::of("Members", cluster, |cluster| {
        let present = cluster.members.iter().filter(|one| one.role != "removed");
        let rows = present.map(|one| {
            [
                text(&one.address).note(&one.zone),
                members::health(one),
                text(format::label(&one.role)),
                members::version(one),
            ]
        });
        Table::new(&["Member", "Health", "Role", "Version"], rows, "")
    })?;
    Some(section.action(details_link))
}

//! Charts, alerts, limits, and the findings of `eider check`.

use eider_admin::monitoring::alerts::{Alert, LimitUse};
use eider_admin::operations::alerts::{AlertList, LimitList};
use eider_admin::operations::check::Check;
use eider_admin::operations::cluster::ClusterShow;
use eider_admin::operations::metrics::MetricHistory;
use eider_admin::protocol::Failure;
use eider_base::metrics::conditions::Urgency;
use serde_json::{Value, json};

use crate::cell::{Action, Prose, Tone};
use crate::chart::Chart;
use crate::view::{Finding, Findings, Notice, Page, Section, Table};
use crate::visit::{ROWS, Visit};
use crate::{cell, format, result};

const PERIODS: [(&str, &str); 5] = [
    ("3600", "1 hour"),
    ("21600", "6 hours"),
    ("86400", "24 hours"),
    ("604800", "7 days"),
    ("2592000", "30 days"),
];

pub async fn charts(visit: Visit) -> Result<Page, Failure> {
    let seconds = visit
        .query
        .get("seconds")
        .and_then(|text| text.parse().ok());
    let seconds: u32 = seconds.unwrap_or(3_600);
    let request = MetricHistory {
        charts: Vec::new(),
        seconds: Some(seconds),
        member: visit.query.owned("member"),
    };
    let history = visit.call(request).await?;
    let mut page = Page::new("Charts", "A gap means that nothing was measured.");
    page.tabs = visit.tabs("seconds", &PERIODS);
    page.is_live = seconds <= 3_600;
    if visit.in_cluster()
        && let Ok(cluster) = visit.call(ClusterShow { seen_here: true }).await
    {
        let mut choices = vec![(String::new(), "All members".to_owned())];
        for one in cluster.members {
            choices.push((one.member, one.address));
        }
        page.filters = vec![
            visit.filter("member", "Member").select(choices),
            visit.filter("seconds", "").control("hidden"),
        ];
    }
    if let Some(problem) = &history.database_problem {
        let text =
            format!("Older values are missing, because the database is not available: {problem}.");
        page = page.section(Section::new("", Notice::new("warn", &text)).class(""));
    }
    for group in history.charts.chunk_by(|one, next| one.group == next.group) {
        page = page.section(Section::new(&group[0].group, Prose::default()).class("divider"));
        for chart in group {
            page = page.section(Section::new("", Chart::new(&history, chart)).half());
        }
    }
    Ok(page)
}

pub fn alert_list(alerts: Vec<Alert>) -> Findings {
    let findings = alerts.into_iter().map(|alert| {
        let badge = match alert.severity {
            Urgency::Critical => cell::badge(Tone::Bad, "Critical"),
            Urgency::Warning => cell::badge(Tone::Warn, "Warning"),
        };
        let since = format::relative(cell::seconds_until(&alert.since).unwrap_or_default());
        let on_member = alert.member.map(|id| format!(" on member {id}"));
        let details = format!(
            "`{}` began {since}{}.",
            alert.name,
            on_member.unwrap_or_default()
        );
        Finding::new(badge, &alert.summary, &details, &alert.remedy)
    });
    Findings::new(findings, "No alert is active.")
}

pub fn limit_table(limits: Vec<LimitUse>) -> Table {
    let rows = limits.into_iter().map(|one| {
        let amount: fn(f64) -> String = if one.limit.contains("bytes") {
            format::size
        } else {
            format::number
        };
        let (used, max) = (amount(one.used as f64), amount(one.max as f64));
        [
            cell::code(one.limit).note(one.member.unwrap_or_default()),
            cell::meter(one.percent / 100.0).note(format!("{used} of {max}")),
        ]
    });
    let empty = "The limits are measured a few seconds after the start.";
    Table::new(&["Limit", "In use"], rows, empty)
}

pub async fn alerts(visit: Visit) -> Result<Page, Failure> {
    let limit = Some(ROWS as u32);
    let (alerts, limits) = tokio::join!(visit.call(AlertList {}), visit.call(LimitList { limit }));
    let summary = "What needs attention now, and how much of each limit is in use.";
    Ok(Page::new("Alerts and limits", summary)
        .section(Section::of("Alerts", alerts, alert_list))
        .section(Section::of("Limits", limits, limit_table))
        .live())
}

/// The page with the findings of `eider check`. The check can take a minute, so the page appears first, and its script then loads
/// the findings.
pub async fn check(visit: Visit) -> Result<Page, Failure> {
    let summary = "The findings of `eider check` on this server, each with its fix.";
    let mut page = Page::new("Check", summary);
    if visit.in_cluster() {
        page = page.action(visit.action("Check another member", Check::NAME, &[]));
    }
    page.tabs = visit.tabs("dns", &[("no", "Without DNS"), ("yes", "With DNS")]);
    if visit.query.get("run").is_none() {
        let run = Action {
            class: "primary deferred",
            ..Action::link("Run the check", visit.url_with("run", "now"))
        };
        let notice = Notice::new("", "The check can take up to a minute.");
        return Ok(page.section(Section::new("Findings", notice).action(Some(run))));
    }
    let check = Check {
        member: None,
        no_dns: visit.query.get("dns") != Some("yes"),
    };
    let found = visit.call_untimed(check).await;
    Ok(page.section(Section::of("Findings", found, |found| {
        let items: Vec<Value> = found.iter().map(|one| json!(one)).collect();
        result::findings(&items, "The check found no problems.")
    })))
}

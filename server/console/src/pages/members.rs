//! The members of the cluster, or the single server.

use eider_admin::operations::cluster::{ClusterDrain, ClusterRemove, ClusterShow, ClusterTraffic};
use eider_admin::operations::server::{LogSet, Reload, ServerStatus};
use eider_admin::protocol::{ClusterMember, ClusterStatus, Failure, Status};
use futures_util::future::join_all;

use crate::cell::{Cell, Tone, text};
use crate::view::{Details, Page, Section, Table};
use crate::visit::Visit;
use crate::{cell, format};

pub fn state(status: &Status) -> Cell {
    let tone = match status.state.as_str() {
        "ready" => Tone::Good,
        "degraded" => Tone::Bad,
        _ => Tone::Warn,
    };
    cell::badge(tone, &status.state).note(status.reason.clone().unwrap_or_default())
}

/// The health of a member, as far as the others know it.
pub fn health(member: &ClusterMember) -> Cell {
    let about = member.about.as_ref();
    match about.and_then(|about| about.degraded.clone()) {
        _ if member.role == "removed" => cell::badge(Tone::Neutral, "Removed"),
        _ if !member.up => cell::badge(Tone::Bad, "Down"),
        Some(reason) => cell::badge(Tone::Bad, "Degraded").note(reason),
        None => cell::badge(Tone::Good, "Up"),
    }
}

pub fn version(member: &ClusterMember) -> Cell {
    cell::optional(member.about.as_ref().map(|about| about.version.clone()))
}

pub async fn list(visit: Visit) -> Result<Page, Failure> {
    if !visit.in_cluster() || !visit.may(ClusterTraffic::NAME) {
        return members(&visit).await;
    }
    let mut page = match visit.query.get("tab") {
        Some("traffic") => super::traffic::show(&visit).await?,
        _ => members(&visit).await?,
    };
    page.tabs = visit.tabs("tab", &[("members", "Members"), ("traffic", "Traffic")]);
    Ok(page)
}

async fn members(visit: &Visit) -> Result<Page, Failure> {
    let status = visit.call(ServerStatus { member: None }).await?;
    let mut summary = "This server runs alone, without a cluster.".to_owned();
    let mut members = None;
    if visit.in_cluster() {
        // `seen_here: false` asks the Raft leader, instead of reporting only what this member knows.
        let cluster = visit.call(ClusterShow { seen_here: false }).await;
        let mut statuses = Vec::new();
        summary.clear();
        if let Ok(cluster) = &cluster {
            let requests = cluster.members.iter().map(|one| status_of(visit, one));
            statuses = join_all(Vec::from_iter(requests)).await;
            let tolerated = cluster.deaths_borne;
            summary = format!("Voters that can fail without stopping the cluster: {tolerated}.");
        }
        members = Section::of("Cluster", cluster, |cluster| {
            table(visit, &cluster, statuses)
        });
    }
    let details = Details::new([
        ("State", state(&status)),
        ("Version", text(&status.version)),
        ("Running for", cell::duration(status.uptime_seconds)),
        ("Sessions", cell::number(status.sessions)),
        ("Memory", cell::size(status.resident_bytes)),
        ("Database", text(&status.engine)),
        (
            "Data directory",
            text(status.data_directory.to_string_lossy()),
        ),
        ("Listeners", cell::code(status.listeners.join("\n"))),
        ("Log levels", cell::code(&status.log_levels)),
    ]);
    let this_server = Section::new("This server", details)
        .action(visit.action("Change log level", LogSet::NAME, &[]))
        .action(visit.action("Reload configuration", Reload::NAME, &[]));
    let page = Page::new("Members", &summary).section(members);
    let page = page.section(super::archive_databases::section(visit).await);
    Ok(page.section(this_server).live())
}

/// Requests a member's status. If it is up but does not answer, it is added to `silent`, which the page shows as a warning.
async fn status_of(visit: &Visit, member: &ClusterMember) -> Option<Status> {
    if !member.up {
        return None;
    }
    let request = ServerStatus {
        member: Some(member.member.clone()),
    };
    let status = visit.call(request).await.ok();
    if status.is_none() {
        visit.silent.lock().insert(member.member.clone());
    }
    status
}

fn table(visit: &Visit, cluster: &ClusterStatus, statuses: Vec<Option<Status>>) -> Table {
    let rows = cluster.members.iter().zip(statuses).map(|(one, status)| {
        let id = one.member.as_str();
        let is_keeper = cluster.home.as_deref() == Some(id);
        let status_cell =
            |show: fn(&Status) -> Cell| status.as_ref().map_or_else(|| text(""), show);
        let action = if one.up {
            visit.action("Drain", ClusterDrain::NAME, &[("member", id)])
        } else {
            visit.action("Remove", ClusterRemove::NAME, &[("member", id)])
        };
        [
            cell::code(id).note(format!("{} {}", one.address, one.zone)),
            health(one),
            text(format::label(&one.role)).note(if is_keeper { "keeper" } else { "" }),
            version(one),
            cell::number(one.slots),
            status_cell(|status| cell::number(status.sessions)),
            status_cell(|status| cell::size(status.resident_bytes)),
            status_cell(|status| cell::duration(status.uptime_seconds)),
            cell::buttons(id, [action.filter(|_| one.role != "removed")]),
        ]
    });
    let columns = [
        "Member", "Health", "Role", "Version", "Slots", "Sessions", "Memory", "Uptime", "",
    ];
    Table::new(&columns, rows, "")
}

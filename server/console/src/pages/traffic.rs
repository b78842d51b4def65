//! The page about the traffic between cluster members, and the hosts, accounts, rooms and domains that cause it.

use eider_admin::operations::cluster::{ClusterBusiest, ClusterPin, ClusterTraffic};
use eider_admin::operations::hosts::HostShow;
use eider_admin::operations::metrics::MetricHistory;
use eider_admin::protocol::{Failure, HostTraffic, Talker};

use crate::cell::{Cell, Tone, text};
use crate::chart::Chart;
use crate::view::{Page, Section, Table};
use crate::visit::Visit;
use crate::{cell, format};

const SUMMARY: &str = "The stanzas that crossed between members in the last one to two minutes. A host with `keep_together` \
                       saves the share that stays within the host. That option can be chosen only when a host is added.";
const EMPTY: &str = "No stanza has crossed between members recently.";

pub async fn show(visit: &Visit) -> Result<Page, Failure> {
    let history = MetricHistory {
        charts: vec!["cluster-traffic".to_owned()],
        ..MetricHistory::default()
    };
    let (history, hosts, names) = tokio::join!(
        visit.call(history),
        visit.call(ClusterTraffic {}),
        visit.call(ClusterBusiest {}),
    );
    let hosts = host_table(visit, hosts?);
    let chart = history.ok().and_then(|history| {
        let chart = Chart::new(&history, history.charts.first()?);
        Some(Section::new("", chart))
    });
    let names = Section::of("Busiest accounts, rooms and domains", names, |names| {
        name_table(visit, names)
    });
    let page = Page::new("Members", SUMMARY).section(chart);
    Ok(page
        .section(Section::new("By host", hosts))
        .section(names)
        .live())
}

fn rate(per_second: f64) -> Cell {
    text(format::number(per_second))
}

fn host_table(visit: &Visit, hosts: Vec<HostTraffic>) -> Table {
    let rows = hosts.into_iter().map(|one| {
        let query = [("host", one.host.as_str())];
        let share = one.internal_per_second / one.per_second;
        [
            text(&one.host).link(visit.link(HostShow::NAME, "/console/hosts/show", &query)),
            if one.keep_together {
                cell::badge(Tone::Good, "One member")
            } else {
                cell::badge(Tone::Neutral, "Spread")
            },
            rate(one.per_second),
            text(format!("{}/s", format::size(one.bytes_per_second))),
            // A large share is not a problem, so reset the bar's warning colour.
            cell::meter(share).class("meter"),
        ]
    });
    let columns = [
        "Host",
        "Placement",
        "Stanzas per second",
        "Bytes",
        "Within the host",
    ];
    Table::new(&columns, rows, EMPTY)
}

fn name_table(visit: &Visit, names: Vec<Talker>) -> Table {
    let rows = names.into_iter().map(|one| {
        let name = one.home.name.as_str();
        let pin = visit.action("Pin", ClusterPin::NAME, &[("name", name)]);
        [
            text(name).link(visit.account_link(name)),
            cell::code(one.home.member.as_deref().unwrap_or("none")),
            rate(one.per_second),
            cell::buttons(name, [pin]),
        ]
    });
    Table::new(&["Name", "Home", "Stanzas per second", ""], rows, EMPTY)
}

//! The console's pages for hosts, their options and their certificates.
//!
//! A `Visit` is one request to the console. `visit.call` runs an administrative operation with the caller's rights.
//! `visit.action` builds a button that opens an operation's form with some arguments fixed, or returns `None` if the caller may
//! not run it.

use eider_admin::hosts::{HostDetails, HostInfo, HostSource, HostState, is_open_to_host_admins};
use eider_admin::operations::Limit;
use eider_admin::operations::certificates::{CertificateList, CertificateRenew};
use eider_admin::operations::hosts::{HostAdd, HostList, HostRemove, HostSet, HostShow};
use eider_admin::protocol::Failure;
use eider_config::KEEP_TOGETHER;
use serde_json::{Value, json};

use super::host_overview;
use crate::cell::{Action, Cell, Tone, text};
use crate::format::url;
use crate::view::{Details, Page, Section, Table};
use crate::visit::{LIMIT, Visit};
use crate::{cell, result};

fn state(info: &HostInfo) -> Cell {
    let tone = match info.state {
        HostState::Served => Tone::Good,
        HostState::Invalid => Tone::Bad,
        _ => Tone::Neutral,
    };
    let badge = cell::badge(tone, &result::plain(&json!(info.state)));
    badge.note(info.problem.clone().unwrap_or_default())
}

fn source(info: &HostInfo) -> Cell {
    text(match info.source {
        HostSource::File => "Configuration file",
        HostSource::Database => "Database",
    })
}

/// The buttons for a host. A host from the configuration file has none. Removing a host keeps its data, so a removed host can be
/// served again or erased.
fn actions(visit: &Visit, info: &HostInfo) -> Vec<Option<Action>> {
    let (host, back) = (("host", info.host.as_str()), ("back", "/console/hosts"));
    match (&info.source, &info.state) {
        (HostSource::File, _) => Vec::new(),
        (_, HostState::Served | HostState::Invalid) => {
            vec![visit.action(
                "Remove",
                HostRemove::NAME,
                &[host, ("erase", "false"), back],
            )]
        }
        _ => vec![
            visit.action("Serve again", HostAdd::NAME, &[host, back]),
            visit.action("Erase", HostRemove::NAME, &[host, ("erase", "true"), back]),
        ],
    }
}

pub async fn list(visit: Visit) -> Result<Page, Failure> {
    let name = |host: &str| text(host).link(Some(url("/console/hosts/show", &[("host", host)])));
    let summary = "The domains that this server serves. Hosts from the configuration file can only be changed there.";
    let page = Page::new("Hosts", summary)
        .action(visit.task("Add host", "add-host", &[]).map(Action::primary));
    // A caller who may not list all hosts gets only the names of the hosts that it has rights for.
    if !visit.may(HostList::NAME) {
        let rows = visit.hosts().into_iter().map(|host| [name(&host)]);
        return Ok(page.section(Section::new("", Table::new(&["Host"], rows, ""))));
    }
    let list = HostList {
        after: visit.query.owned("after"),
        limit: Some(LIMIT),
    };
    let mut hosts = visit.call(list).await?;
    let pages = visit.pages(&mut hosts, |one| one.host.clone());
    let rows = hosts.iter().map(|one| {
        let buttons = cell::buttons(&one.host, actions(&visit, one));
        [name(&one.host), state(one), source(one), buttons]
    });
    let table = Table::new(&["Host", "State", "Defined in", ""], rows, "").pages(pages);
    Ok(page.section(Section::new("", table)))
}

pub async fn show(visit: Visit) -> Result<Page, Failure> {
    let (host, tab) = (visit.require("host")?, visit.query.get("tab"));
    let check = tab == Some("check");
    let show = HostShow {
        host: host.to_owned(),
        check,
        no_usage: true,
    };
    let found = if check {
        visit.call_untimed(show).await?
    } else {
        visit.call(show).await?
    };
    let sections = if check {
        let items: Vec<Value> = found.findings.iter().map(|one| json!(one)).collect();
        let findings = result::findings(&items, "Its DNS records and certificates are in order.");
        vec![Section::new("DNS and certificates", findings)]
    } else if tab == Some("options") || found.info.state != HostState::Served {
        vec![Section::new("Options", options(&visit, &found))]
    } else {
        host_overview::sections(&visit).await
    };
    let info = &found.info;
    let details = Details::new([("State", state(info)), ("Defined in", source(info))]);
    let mut page = Page::new(&info.host, "");
    page.sections = sections;
    page.sections.push(Section::new("", details));
    page.actions = actions(&visit, info).into_iter().flatten().collect();
    let tabs = [
        ("usage", "Overview"),
        ("options", "All options"),
        ("check", "DNS and certificates"),
    ];
    page.tabs = visit.tabs("tab", &tabs);
    Ok(page)
}

/// The table of a host's options, in which those that differ from their default (`changed`) come first. Only the options of a
/// host that is stored in the database can be changed here.
fn options(visit: &Visit, host: &HostDetails) -> Table {
    let is_stored = matches!(host.info.source, HostSource::Database);
    // With `keep_together`, a cluster serves all of a host's domains on one member. It can be chosen only for a new host, and
    // then also fixes `rooms.label` and `pubsub.label`, from which the domains of the host's services are formed.
    let is_together = host.changed.iter().any(|key| key == KEEP_TOGETHER);
    let may_change = |key: &str| {
        let is_fixed = key == KEEP_TOGETHER || (is_together && key.ends_with(".label"));
        // The administrator of a single host may change only some options.
        !is_fixed && (visit.caller.hosts == Limit::All || is_open_to_host_admins(key))
    };
    let mut options = Vec::from_iter(host.options.iter().filter(|(key, _)| *key != "name"));
    options.sort_by_key(|(key, _)| !host.changed.contains(key));
    let rows = options.into_iter().map(|(key, value)| {
        let fixed = [("host", host.info.host.as_str()), ("only", key.as_str())];
        let change = visit.action("Change", HostSet::NAME, &fixed);
        let is_changed = host.changed.contains(key);
        [
            cell::code(key),
            result::any(key, value).note(if is_changed { "not the default" } else { "" }),
            cell::buttons(key, [change.filter(|_| is_stored && may_change(key))]),
        ]
    });
    Table::new(&["Option", "Value", ""], rows, "")
}

pub async fn certificates(visit: Visit) -> Result<Page, Failure> {
    let list = CertificateList {
        host: visit.host_or_all(),
        after: visit.query.owned("after"),
        limit: Some(LIMIT),
    };
    let mut found = visit.call(list).await?;
    let pages = visit.pages(&mut found, |one| one.name.clone());
    let rows = found.into_iter().map(|one| {
        let ends = one.ends.unwrap_or_default();
        let state = match (cell::seconds_until(&ends), one.from.as_deref()) {
            (None, _) => cell::badge(Tone::Bad, "Missing"),
            (Some(..=0), _) => cell::badge(Tone::Bad, "Expired"),
            (_, Some("local")) => cell::badge(Tone::Warn, "Not publicly trusted"),
            _ => cell::badge(Tone::Good, "Valid"),
        };
        let source = match one.from.as_deref() {
            Some("file") => "File",
            Some("ordered") => "ACME",
            Some("local") => "Local CA",
            other => other.unwrap_or_default(),
        };
        let renew = visit.action("Renew", CertificateRenew::NAME, &[("host", &one.host)]);
        // `next_try` is set if an order for an ACME certificate will be retried, even while another certificate is presented.
        let can_renew = source == "ACME" || one.next_try.is_some();
        [
            text(&one.name),
            state.note(one.problem.unwrap_or_default()),
            text(source).note(one.file.unwrap_or_default()),
            cell::time(&ends),
            cell::time(&one.next_try.or(one.renewed).unwrap_or_default()),
            cell::buttons(&one.name, [renew.filter(|_| can_renew)]),
        ]
    });
    let columns = ["Name", "State", "Source", "Expires", "Renewal", ""];
    let table = Table::new(&columns, rows, "There are no certificates.").pages(pages);
    let summary = "The certificate that is presented for each name.";
    Ok(Page::new("Certificates", summary)
        .filter(visit.host_filter(true))
        .section(Section::new("", table)))
}

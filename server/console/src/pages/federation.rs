//! Remote servers and external components.

use eider_admin::operations::components::{
    ComponentAdd, ComponentAdopt, ComponentList, ComponentRemove,
};
use eider_admin::operations::federation::{
    FederationClose, FederationList, FederationRetry, FederationTest,
};
use eider_admin::protocol::Failure;

use crate::cell::{Cell, Tone, text};
use crate::view::{Notice, Page, Section, Table};
use crate::visit::{LIMIT, Visit};
use crate::{cell, format};

fn queue(stanzas: u64, oldest_seconds: u64) -> Cell {
    let oldest = format!("oldest {}", format::duration(oldest_seconds as f64));
    cell::number(stanzas).note(if stanzas > 0 { oldest.as_str() } else { "" })
}

pub async fn domains(visit: Visit) -> Result<Page, Failure> {
    if !visit.commands.config.get().federation.enabled {
        let text = "Federation is disabled. To reach other servers, set `federation.enabled = true` and restart.";
        let notice = Section::new("", Notice::new("", text)).class("");
        return Ok(Page::new("Federation", "").section(notice));
    }
    let list = FederationList {
        after: visit.query.owned("after"),
        limit: Some(LIMIT),
    };
    let mut pairs = visit.call(list).await?;
    let pages = visit.pages(&mut pairs, |one| one.cursor.clone().unwrap_or_default());
    let rows = pairs.into_iter().map(|one| {
        let is_open = one.proof.is_some() || one.their_proof.is_some();
        let state = match one.failure {
            Some(failure) => cell::badge(Tone::Bad, "Failing").note(failure),
            None if is_open => cell::badge(Tone::Good, "Connected"),
            None => cell::badge(Tone::Neutral, "Not connected"),
        };
        let domain = [("domain", one.to.as_str())];
        let actions = [
            visit.action(
                "Test",
                FederationTest::NAME,
                &[domain[0], ("from", &one.from)],
            ),
            visit
                .action("Retry", FederationRetry::NAME, &domain)
                .filter(|_| one.waiting > 0),
            visit
                .action("Close", FederationClose::NAME, &domain)
                .filter(|_| is_open),
        ];
        [
            text(&one.to).note(format!("with {}", one.from)),
            state,
            cell::optional(one.proof),
            cell::optional(one.their_proof),
            queue(one.waiting, one.oldest_seconds),
            cell::buttons(&one.to, actions),
        ]
    });
    let columns = ["Domain", "State", "Outgoing", "Incoming", "Queued", ""];
    let empty = "There are no streams to other servers. One opens with the first stanza for a remote domain.";
    let summary =
        "Remote servers, how each direction is authenticated, and the stanzas that wait for them.";
    let table = Table::new(&columns, rows, empty).pages(pages);
    Ok(Page::new("Federation", summary)
        .action(visit.primary("Test a domain", FederationTest::NAME, &[]))
        .section(Section::new("", table)))
}

pub async fn components(visit: Visit) -> Result<Page, Failure> {
    let list = ComponentList {
        after: visit.query.owned("after"),
        limit: Some(LIMIT),
    };
    let mut found = visit.call(list).await?;
    let pages = visit.pages(&mut found, |one| one.component.clone());
    let rows = found.iter().map(|one| {
        let name = one.component.as_str();
        let state = if let Some(reason) = &one.paused {
            cell::badge(Tone::Bad, "Paused").note(reason)
        } else if one.connections.is_empty() {
            cell::badge(Tone::Warn, "Not connected")
        } else {
            cell::badge(Tone::Good, "Connected")
        };
        let addresses = one.connections.iter().map(|one| one.address.as_str());
        let adopt = visit.action("Adopt", ComponentAdopt::NAME, &[("name", name)]);
        let adopt = adopt.filter(|_| one.paused.is_some());
        let remove = visit.action("Remove", ComponentRemove::NAME, &[("name", name)]);
        [
            text(name),
            state,
            text(Vec::from_iter(addresses).join("\n")),
            queue(one.waiting, one.oldest_seconds),
            text(if one.configured { "File" } else { "Database" }),
            cell::buttons(name, [adopt, remove.filter(|_| !one.configured)]),
        ]
    });
    let columns = [
        "Component",
        "State",
        "Addresses",
        "Queued",
        "Defined in",
        "",
    ];
    let table = Table::new(&columns, rows, "There are no components.").pages(pages);
    let summary = "Gateways and bots that connect with their own domain (XEP-0114).";
    Ok(Page::new("Components", summary)
        .action(visit.primary("Add component", ComponentAdd::NAME, &[]))
        .section(Section::new("", table)))
}

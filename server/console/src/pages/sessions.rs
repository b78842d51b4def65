//! The list of sessions. It needs no database.

use eider_admin::operations::sessions::listing::SessionInfo;
use eider_admin::operations::sessions::{SessionKick, SessionList, Trace};
use eider_admin::protocol::Failure;

use crate::cell::{Action, Tone, text};
use crate::view::{Page, Section, Table};
use crate::visit::{LIMIT, Visit};
use crate::{cell, format};

pub async fn list(visit: Visit) -> Result<Page, Failure> {
    let account = visit.query.get("account").map(|name| visit.address(name));
    let list = SessionList {
        host: visit.host_or_all().filter(|_| account.is_none()),
        account,
        after: visit.query.owned("after"),
        limit: Some(LIMIT),
    };
    let sessions = visit.call(list).await?;
    let summary = "Clients that are connected, or that can still resume their session.";
    let table = table(&visit, sessions, "Nobody is connected.");
    Ok(Page::new("Sessions", summary)
        .filter(visit.host_filter(true))
        .filter(Some(visit.filter("account", "Account").control("search")))
        .section(Section::new("", table)))
}

pub fn trace_button(visit: &Visit, account: &str) -> Option<Action> {
    let href = visit.link(
        Trace::NAME,
        "/console/sessions/trace",
        &[("account", account)],
    );
    href.map(|href| Action::link("Trace", href))
}

pub fn table(visit: &Visit, mut sessions: Vec<SessionInfo>, empty: &str) -> Table {
    let pages = visit.pages(&mut sessions, |one| one.jid.clone());
    let rows = sessions.iter().map(|one| {
        let jid = one.jid.as_str();
        let (account, resource) = jid.split_once('/').unwrap_or((jid, ""));
        let state = match (one.waiting_seconds, one.inactive) {
            (Some(_), _) => cell::badge(Tone::Warn, "Waiting to resume"),
            (None, true) => cell::badge(Tone::Neutral, "Inactive"),
            (None, false) => cell::badge(Tone::Good, "Active"),
        };
        let tls = one.tls.as_deref().and_then(|tls| tls.split(' ').next());
        let security = format!("{}, {}", tls.unwrap_or("no TLS"), one.mechanism);
        let idle = format!("idle {}", format::duration(one.idle_seconds as f64));
        let queued = format!("{} queued", format::size(one.queue_bytes as f64));
        let [incoming, outgoing] =
            [one.stanzas_in, one.stanzas_out].map(|n| format::number(n as f64));
        let kick = visit.action("Kick", SessionKick::NAME, &[("jid", jid)]);
        [
            text(account).note(resource).link(visit.account_link(jid)),
            state,
            cell::optional(one.address.clone()).note(security.replace('_', ".")),
            cell::duration(one.age_seconds).note(idle),
            text(format!("{incoming} in, {outgoing} out")).note(queued),
            cell::buttons(jid, [trace_button(visit, account), kick]),
        ]
    });
    let columns = ["Session", "State", "Address", "Age", "Stanzas", ""];
    Table::new(&columns, rows, empty).pages(pages)
}

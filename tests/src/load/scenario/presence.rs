//! RFC 6121 §4.4: presence to everyone in a roster; one sender per group waits until all have it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;

use super::fanout::{self, Broadcast};
use super::{Run, failed};
use crate::load::client::Features;
use crate::load::measure::{Meter, Subject, Workers, window};
use crate::load::report::Row;
use crate::load::scanner::contains;
use crate::load::server::{Kind, Plan, Rosters, Server};

/// Contacts of each account in the small row.
const CONTACTS: u32 = 20;
/// Groups in the small row.
const GROUPS: u32 = 10;

/// Sends a different presence in each round.
pub const BROADCAST: Broadcast = Broadcast {
    stanza_for: |round| {
        let show = if round % 2 == 0 { "away" } else { "dnd" };
        format!("<presence><show>{show}</show><status>round {round}</status></presence>")
    },
    is_delivery: |stanza| contains(stanza, "<status>round"),
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Size {
    /// Groups in which all accounts are each other's contacts.
    Small,
    /// One account that is a contact of all others.
    Large,
}

pub async fn measure(run: &mut Run<'_>, size: Size) -> Result<()> {
    for kind in run.options.kinds() {
        match presence_row(run, kind, size).await {
            Ok(row) => run.report.add(row),
            Err(error) => failed("presence", kind.name(), &error),
        }
    }
    Ok(())
}

async fn presence_row(run: &Run<'_>, kind: Kind, size: Size) -> Result<Row> {
    let (contacts, groups, rosters) = match size {
        Size::Small => (CONTACTS, GROUPS, Rosters::Groups(CONTACTS)),
        Size::Large => (run.options.contacts, 1, Rosters::Star),
    };
    let plan = Plan {
        rosters,
        ..Plan::accounts((contacts + 1) * groups)
    };
    let mut server = Server::start(kind, run.site, &plan).await?;
    let clients = server.clients();
    let login_timeout = Duration::from_secs(300);
    let connections = clients
        .login_all(0..plan.accounts, 16, Features::ALL, login_timeout)
        .await?;
    let meter = Arc::new(Meter::default());
    let mut workers = Workers::new();
    let mut connections = connections.into_iter();
    for _ in 0..groups {
        let group = connections.by_ref().take(contacts as usize + 1);
        fanout::begin(&mut workers, &meter, group.collect(), BROADCAST)?;
    }
    let row = Row::new(
        format!("presence delivery, roster of {contacts}"),
        kind.name(),
    );
    let row = row.note("latency: until the last contact has it");
    window(
        &mut Subject::Server(&mut server),
        run.options.timing(),
        &meter,
        workers,
        row,
    )
    .await
}

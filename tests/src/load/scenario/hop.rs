//! Compares clients that connect to their home with clients that connect to another member, in chat
//! and when idle.
//!
//! `Members::start` makes one member, `members.home`, the home of all accounts. A connection to any other member takes a *hop*.

use std::time::Duration;

use anyhow::Result;
use tokio::task::JoinSet;

use super::chat::{Chat, Pace};
use super::idle::pump;
use super::{Run, failed};
use crate::load::client::Features;
use crate::load::measure::Subject;
use crate::load::report::Row;
use crate::load::server::{Archive, Members, Plan};

/// The name of the baseline.
const AT_HOME: &str = "at the home";
const LOGIN_TIMEOUT: Duration = Duration::from_secs(300);

/// Chat with and without an archive, then idle clients.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    for (archive, what) in [(Archive::Off, "chat"), (Archive::On, "archived chat")] {
        if let Err(error) = chat(run, archive, what).await {
            failed(what, "eider", &error);
        }
    }
    if let Err(error) = idle(run).await {
        failed("idle", "eider", &error);
    }
    Ok(())
}

/// The member with the sockets, and the row's name for it.
fn places(members: &Members) -> [(usize, &'static str); 2] {
    let other = members.cluster.other_than(members.home);
    [(members.home, AT_HOME), (other, "eider")]
}

async fn chat(run: &mut Run<'_>, archive: Archive, what: &str) -> Result<()> {
    let rates = run.options.rate.iter().map(|rate| Pace::Rate(*rate));
    let paces: Vec<Pace> = std::iter::once(Pace::Closed(run.options.window))
        .chain(rates)
        .collect();
    let accounts = 2 * run.options.pairs;
    let plan = Plan {
        archive,
        ..Plan::accounts(accounts * 2 * u32::try_from(paces.len())?)
    };
    let members = Members::start(run.site, &plan).await?;
    // Each row uses new accounts, so that it gets no leftover messages.
    let mut first = 0;
    for pace in paces {
        for (member, name) in places(&members) {
            let clients = members.clients_at(member);
            let range = first..first + accounts;
            first = range.end;
            let connections = clients.login_all(range.clone(), 8, Features::ALL, LOGIN_TIMEOUT);
            let chat = Chat::begin(&clients, range.start, connections.await?, pace)?;
            let row = Row::new(format!("{what} over a hop, {}", pace.name()), name);
            let mut subject = Subject::Members(&members);
            let row = chat.row(&mut subject, run.options.timing(), row).await?;
            run.report.add(row);
        }
    }
    Ok(())
}

async fn idle(run: &mut Run<'_>) -> Result<()> {
    let count = run.options.idle_clients;
    let members = Members::start(run.site, &Plan::accounts(2 * count)).await?;
    let mut pumps = JoinSet::new();
    for (nth, (member, name)) in (0..).zip(places(&members)) {
        let clients = members.clients_at(member);
        // The first login causes one-time allocations, and is not counted.
        let first = clients.login(nth * count, Features::ALL).await?;
        first.close().await?;
        let before = settled_kib(run, &members).await;
        let range = nth * count..(nth + 1) * count;
        let connections = clients.login_all(range, 16, Features::ALL, LOGIN_TIMEOUT);
        for connection in connections.await? {
            pumps.spawn(pump(connection));
        }
        let kib = settled_kib(run, &members).await.saturating_sub(before) as f64 / f64::from(count);
        let row = Row::new("memory per idle connection over a hop", name).value(kib, "KiB");
        run.report
            .add(row.note(format!("{count} connections, all members together")));
    }
    Ok(())
}

/// The resident memory after the idle time.
async fn settled_kib(run: &Run<'_>, members: &Members) -> u64 {
    tokio::time::sleep(Duration::from_secs(run.options.idle_seconds.into())).await;
    members.resident_kib()
}

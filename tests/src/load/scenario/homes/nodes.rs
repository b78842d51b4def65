//! How many more pubsub notifications three members deliver than one, if each has the same share of a core.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};

use super::{CORE_SHARE, Homes, connections};
use crate::load::measure::{Meter, Subject, Workers, window};
use crate::load::report::Row;
use crate::load::scenario::{Run, fanout, pubsub};
use crate::load::server::{Members, PUBSUB, Plan};
use crate::load::shares::Shares;

/// The sizes of the two clusters.
const MEMBERS: [u8; 2] = [1, 3];
/// The nodes per member, so that each member has the same load at both cluster sizes.
const NODES: usize = 4;
/// Subscribers of each node, in equal parts at all homes.
const SUBSCRIBERS: usize = 300;

fn throughput_row_name(members: u8) -> String {
    format!("notices, {members} members with {CORE_SHARE} of a core each")
}

/// Adds the rate of each cluster.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    for members in MEMBERS {
        let row = measure_throughput(run, members).await?;
        run.report.add(row);
    }
    Ok(())
}

/// The names of [`NODES`] nodes for each member, with that member.
async fn nodes(members: &Members, count: usize) -> Result<Vec<(String, usize)>> {
    let candidates = || (0..50 * count).map(|number| format!("n{number}"));
    let names: Vec<String> = candidates()
        .map(|node| format!("{PUBSUB}/{node}"))
        .collect();
    let mut chosen: Vec<(String, usize)> = Vec::new();
    for (node, home) in candidates().zip(members.homes_of(&names).await?) {
        if chosen.iter().filter(|(_, other)| *other == home).count() < NODES {
            chosen.push((node, home));
        }
    }
    ensure!(chosen.len() == count * NODES, "a member has too few nodes");
    Ok(chosen)
}

async fn measure_throughput(run: &Run<'_>, count: u8) -> Result<Row> {
    let members = usize::from(count);
    let plan = Plan::accounts((2 * members * NODES * SUBSCRIBERS) as u32);
    let mut homes = Homes::start(run, &plan, count, false).await?;
    let mut groups = Vec::new();
    for (node, home) in nodes(&homes.members, members).await? {
        // The publisher comes first. Its home is not the node's, unless there is only one.
        let mut clients = homes.log_in(home + 1..=home + 1 + SUBSCRIBERS).await?;
        let (_, owner) = clients.first_mut().context("no client")?;
        pubsub::create_node(owner, &node, false).await?;
        for (jid, connection) in &mut clients[1..] {
            connection.ask(&pubsub::subscription(&node, jid)).await?;
        }
        groups.push((node, connections(clients)));
    }
    let _shares = Shares::limit(homes.members.processes(), CORE_SHARE)?;
    let (meter, mut workers) = (Arc::<Meter>::default(), Workers::new());
    for (node, clients) in groups {
        let stanza_for = move |round| pubsub::publication(&node, round);
        fanout::begin_with(
            &mut workers,
            &meter,
            clients,
            stanza_for,
            pubsub::is_notification,
        )?;
    }
    let note = format!("{NODES} nodes for each member, with {SUBSCRIBERS} subscribers each");
    let row = Row::new(throughput_row_name(count), "eider").note(note);
    let mut subject = Subject::Members(&homes.members);
    window(&mut subject, run.options.timing(), &meter, workers, row).await
}

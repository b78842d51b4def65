//! How many more pubsub notifications three members deliver than one, if each has the same share of a core.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::{create_node, is_notification, publication, subscription};
use crate::load::client::{Features, login_each};
use crate::load::connection::Connection;
use crate::load::measure::{Meter, Subject, Workers, window};
use crate::load::report::Row;
use crate::load::scenario::{Run, fanout};
use crate::load::server::{Members, PUBSUB, Plan};
use crate::load::shares::Shares;

/// The sizes of the two clusters.
const MEMBERS: [u8; 2] = [1, 3];
/// The nodes per member, so that each member has the same load at both cluster sizes.
const NODES: usize = 4;
/// Subscribers of each node, in equal parts at all homes.
const SUBSCRIBERS: usize = 300;
/// The fraction of a core that each member may use.
const CORE_SHARE: f64 = 0.08;
const LOGIN_TIMEOUT: Duration = Duration::from_secs(300);

/// A cluster with a pool of unused accounts. Accounts are hashed to homes, so the pool needs more than are used.
struct Homes {
    members: Members,
    /// The unused accounts of each home.
    unused: Vec<Vec<u32>>,
}

impl Homes {
    async fn start(run: &Run<'_>, plan: &Plan, count: u8) -> Result<Homes> {
        let members = Members::start_balanced(run.site, plan, count, false).await?;
        let unused = members.accounts_by_home(plan.accounts).await?;
        Ok(Homes { members, unused })
    }

    /// Logs in an unused account at each given home, whose index is taken modulo the number of members. Returns the JIDs and
    /// connections.
    async fn log_in(
        &mut self,
        homes: impl Iterator<Item = usize>,
    ) -> Result<Vec<(String, Connection)>> {
        let mut accounts = Vec::new();
        for home in homes {
            let home = home % self.unused.len();
            let account = self.unused[home].pop().context("too few accounts")?;
            accounts.push((self.members.clients_at(home), account));
        }
        login_each(&accounts, Features::ALL, LOGIN_TIMEOUT).await
    }
}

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
    let mut homes = Homes::start(run, &plan, count).await?;
    let mut groups = Vec::new();
    for (node, home) in nodes(&homes.members, members).await? {
        // The publisher comes first. Its home is not the node's, unless there is only one.
        let mut clients = homes.log_in(home + 1..=home + 1 + SUBSCRIBERS).await?;
        let (_, owner) = clients.first_mut().context("no client")?;
        create_node(owner, &node, false).await?;
        for (jid, connection) in &mut clients[1..] {
            connection.ask(&subscription(&node, jid)).await?;
        }
        let connections = clients.into_iter().map(|(_, connection)| connection);
        groups.push((node, Vec::from_iter(connections)));
    }
    let _shares = Shares::limit(homes.members.processes(), CORE_SHARE)?;
    let (meter, mut workers) = (Arc::<Meter>::default(), Workers::new());
    for (node, clients) in groups {
        let stanza_for = move |round| publication(&node, round);
        fanout::begin_with(
            &mut workers,
            &meter,
            clients,
            stanza_for,
            is_notification,
            1,
        )?;
    }
    let note = format!("{NODES} nodes for each member, with {SUBSCRIBERS} subscribers each");
    let row = Row::new(throughput_row_name(count), "eider").note(note);
    let mut subject = Subject::Members(&homes.members);
    window(&mut subject, run.options.timing(), &meter, workers, row).await
}

//! Temporary faults: cut links between members or to their database, and full disks.
//!
//! The keeper, which the result table calls "home", need not be the Raft leader.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use raft_store::random::{Random as _, Seeded};
use tokio::runtime::Handle;
use tokio::time::Instant;

use super::Fault;
use super::crowd::Crowd;
use super::members::kill_and_restart;
use crate::harness::network::{DATABASE, Network};
use crate::harness::{Cluster, Server};

/// The traffic that is dropped. Clients can always reach all members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Cut {
    /// All traffic between the keeper and the other members.
    Members,
    /// Traffic from other members to the keeper.
    ToKeeper,
    /// Traffic from the keeper to other members.
    FromKeeper,
    /// All traffic between the keeper, which is the leader, and one member. Both reach the third.
    LeaderAndFollower,
    /// All traffic between the keeper and one member. Both reach the third, which is the leader.
    TwoFollowers,
    /// All traffic between the keeper and the database.
    Database,
    /// All traffic of the keeper, except with its clients.
    All,
}

/// The network and disk faults.
pub const FAULTS: [Fault; 12] = [
    Fault::Cut(Cut::Members),
    Fault::Cut(Cut::ToKeeper),
    Fault::Cut(Cut::FromKeeper),
    Fault::Cut(Cut::LeaderAndFollower),
    Fault::Cut(Cut::TwoFollowers),
    Fault::Cut(Cut::Database),
    Fault::Cut(Cut::All),
    Fault::Partition { of_keeper: true },
    Fault::Partition { of_keeper: false },
    Fault::DatabaseOutage,
    Fault::KeeperDiskFull,
    Fault::OtherDiskFull,
];
/// How long an isolated member may take to stop serving.
const ISOLATION_TIMEOUT: Duration = Duration::from_secs(60);
/// Under a partial partition, all senders must be answered again within this time.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// How much longer a partial partition lasts once service has returned.
const PARTITION_EXTENSION: Duration = Duration::from_secs(10);
/// The shortest outage of the database.
const OUTAGE_MIN: Duration = Duration::from_secs(3);
/// How long a disk stays full.
const FULL_DISK_TIME: Duration = Duration::from_secs(20);
/// The longest random extension of a cut.
const EXTENSION_MAX_MS: u64 = 3_000;
/// The timeout for getting the keeper into or out of the Raft leader's role.
const ROLE_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Cut {
    /// Its name in the table.
    pub fn name(self) -> &'static str {
        match self {
            Cut::Members => "home alone",
            Cut::ToKeeper => "home hears nobody",
            Cut::FromKeeper => "nobody hears home",
            Cut::LeaderAndFollower => "home leads, one apart",
            Cut::TwoFollowers => "home, one apart",
            Cut::Database => "home, no database",
            Cut::All => "home, clients only",
        }
    }

    /// The source and destination of each cut link.
    fn links(self, keeper: Ipv4Addr, others: &[Ipv4Addr]) -> Vec<(Ipv4Addr, Ipv4Addr)> {
        let to: Vec<_> = others.iter().map(|other| (*other, keeper)).collect();
        let from: Vec<_> = others.iter().map(|other| (keeper, *other)).collect();
        let database = vec![(DATABASE, keeper), (keeper, DATABASE)];
        match self {
            Cut::Members => [to, from].concat(),
            Cut::ToKeeper => to,
            Cut::FromKeeper => from,
            Cut::LeaderAndFollower | Cut::TwoFollowers => vec![to[0], from[0]],
            Cut::Database => database,
            Cut::All => [to, from, database].concat(),
        }
    }
}

fn network(cluster: &Cluster) -> Result<&Network> {
    cluster.network.as_ref().context("no private network")
}

/// The Raft leader. A member counts as alive while the leader hears from it.
fn leader(cluster: &Cluster) -> Result<Option<usize>> {
    for member in cluster.running() {
        let metrics = Handle::current().block_on(cluster.members[member].metrics())?;
        // The last release writes empty braces after the name.
        if metrics
            .replace("{}", "")
            .contains("\neider_cluster_leads 1")
        {
            return Ok(Some(member));
        }
    }
    Ok(None)
}

/// Returns the keeper once it is the Raft leader, or is not, as `leads` requires. Killing members moves both roles.
fn keeper_with_role(cluster: &Cluster, leads: bool) -> Result<usize> {
    let began = Instant::now();
    loop {
        let keeper = cluster.await_keeper()?;
        match leader(cluster)? {
            Some(leader) if (leader == keeper) == leads => return Ok(keeper),
            Some(leader) => kill_and_restart(cluster, &[leader])?,
            None => std::thread::sleep(POLL_INTERVAL),
        }
        cluster.wait_until_fault_tolerant()?;
        ensure!(
            began.elapsed() < ROLE_TIMEOUT,
            "timed out moving the home into or out of the leader's role"
        );
    }
}

/// Cuts the links, waits until the isolated member has stopped serving, and restores them.
pub fn cut(cluster: &Cluster, cut: Cut, random: &Seeded) -> Result<()> {
    let keeper = match cut {
        Cut::LeaderAndFollower => keeper_with_role(cluster, true)?,
        Cut::TwoFollowers => keeper_with_role(cluster, false)?,
        _ => cluster.await_keeper()?,
    };
    let leader = leader(cluster)?;
    let all = 0..cluster.members.len();
    let mut others: Vec<_> = all.filter(|member| *member != keeper).collect();
    others.sort_by_key(|member| Some(*member) == leader);
    let isolated = match cut {
        Cut::LeaderAndFollower | Cut::TwoFollowers => others[0],
        _ => keeper,
    };
    let addresses = others.iter().map(|other| cluster.members[*other].address);
    let links = cut.links(
        cluster.members[keeper].address,
        &addresses.collect::<Vec<_>>(),
    );
    network(cluster)?.cut(&links)?;
    wait_until_out_of_service(cluster, isolated, keeper)?;
    std::thread::sleep(Duration::from_millis(random.below(EXTENSION_MAX_MS)));
    network(cluster)?.cut(&[])
}

/// Separates two members that do not lead. Their slots must move to the others in time, and return afterwards.
pub fn partition(cluster: &Cluster, crowd: &Crowd, of_keeper: bool) -> Result<()> {
    let keeper = keeper_with_role(cluster, !of_keeper)?;
    cluster.await_balanced()?;
    let leader = leader(cluster)?;
    let mut followers = cluster.running();
    followers.retain(|member| Some(*member) != leader);
    followers.sort_by_key(|member| *member != keeper);
    ensure!(followers.len() >= 2, "a partition needs three members");
    let [one, other] = [0, 1].map(|index| &cluster.members[followers[index]]);
    let exits = || one.restart_exits() + other.restart_exits();
    let (exits_before, began) = (exits(), Instant::now());
    crowd.note_event("the partition begins");
    network(cluster)?.cut(&[(one.address, other.address), (other.address, one.address)])?;
    let has_slots = |member: &serde_json::Value| {
        let address = member["address"].as_str().unwrap_or_default();
        let is_at = |side: &&Arc<Server>| address.starts_with(&format!("{}:", side.address));
        [one, other].iter().any(is_at) && member["slots"] != 0
    };
    loop {
        let status = Handle::current().block_on(cluster.status(leader.context("no leader")?))?;
        let members = status["members"].as_array().context("no members")?;
        if !members.iter().any(has_slots) {
            break;
        }
        ensure!(
            began.elapsed() < ISOLATION_TIMEOUT,
            "the partitioned members still have slots: {status}"
        );
        std::thread::sleep(25 * POLL_INTERVAL);
    }
    Handle::current().block_on(crowd.wait_for_answers())?;
    let took = began.elapsed();
    println!("    service has returned after {} ms", took.as_millis());
    ensure!(took < RECOVERY_TIMEOUT, "service returned too late");
    std::thread::sleep(PARTITION_EXTENSION);
    ensure!(
        exits() == exits_before,
        "a member exited during the partition"
    );
    network(cluster)?.cut(&[])?;
    cluster.await_balanced().map(drop)
}

/// Resets the members' connections to the database, and refuses new ones for a few seconds.
pub fn outage(cluster: &Cluster, random: &Seeded) -> Result<()> {
    network(cluster)?.refuse(cluster.database.port)?;
    std::thread::sleep(OUTAGE_MIN + Duration::from_millis(random.below(EXTENSION_MAX_MS)));
    network(cluster)?.cut(&[])?;
    // Otherwise consecutive outages would be a single one.
    std::thread::sleep(OUTAGE_MIN);
    Ok(())
}

/// Fills a member's disk for a while. Clients should not notice: their data is in the database, and the Raft store has already
/// allocated its next file.
pub fn fill(cluster: &Cluster, member: usize) -> Result<()> {
    network(cluster)?.fill(member, true)?;
    std::thread::sleep(FULL_DISK_TIME);
    network(cluster)?.fill(member, false)
}

/// Waits until another member has taken over if `member` is the keeper, and otherwise until it stops accepting clients.
fn wait_until_out_of_service(cluster: &Cluster, member: usize, keeper: usize) -> Result<()> {
    let began = Instant::now();
    let has_left = || match member == keeper {
        true => cluster.keepers().iter().any(|other| *other != member),
        false => !cluster.members[member].listens(),
    };
    while !has_left() {
        ensure!(
            began.elapsed() < ISOLATION_TIMEOUT,
            "member {member} stays in service"
        );
        std::thread::sleep(POLL_INTERVAL);
    }
    let after = began.elapsed().as_millis();
    println!("    member {member} has left the service after {after} ms");
    Ok(())
}

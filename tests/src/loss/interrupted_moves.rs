//! Database outages that begin just before or just after slots start to move. Every session must survive them.
//!
//! The database hangs. If the members have hosts of their own, as with `--outages`, it refuses connections instead.

use std::thread::sleep;
use std::time::Duration;

use anyhow::{Result, ensure};
use raft_store::random::{Random as _, Seeded};
use tokio::runtime::Handle;

use super::Fault;
use super::crowd::Crowd;
use crate::harness::Cluster;

/// The reason for the moves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Change {
    /// A member gets SIGTERM.
    Stop,
    /// A member has started, and takes its share.
    Join,
    /// A member is stopped with `eider cluster drain --wait`.
    Drain,
}

pub const FAULTS: [Fault; 3] = [
    Fault::OutageDuring(Change::Stop),
    Fault::OutageDuring(Change::Join),
    Fault::OutageDuring(Change::Drain),
];
/// An outage lasts one to two times as long. That is longer than the time limits of a move's steps.
const OUTAGE_MS: u64 = 5_000;
/// The outage and the moves begin at most this far apart.
const OFFSET_MS: u64 = 400;

impl Change {
    /// The fault's name in the table.
    pub fn name(self) -> &'static str {
        match self {
            Change::Stop => "outage in a stop",
            Change::Join => "outage in a join",
            Change::Drain => "outage in a drain",
        }
    }
}

/// Takes a random member out of the cluster and back in, with an outage during one of the two.
pub fn inject(cluster: &Cluster, crowd: &Crowd, change: Change, random: &Seeded) -> Result<()> {
    Handle::current().block_on(crowd.expect_refusals())?;
    cluster.await_balanced()?;
    cluster.wait_until_fault_tolerant()?;
    let index = usize::try_from(random.below(cluster.members.len() as u64))?;
    let member = &cluster.members[index];
    let drain = || {
        let arguments = ["cluster", "drain", "--wait"].map(str::to_owned);
        Handle::current().block_on(member.command(&arguments, ""))?;
        member.await_exit()
    };

    let code = match change {
        Change::Stop => with_outage(cluster, random, || member.terminate()),
        Change::Drain => with_outage(cluster, random, drain),
        Change::Join => member.terminate(),
    }?;
    ensure!(code == Some(0), "member {index} ended with {code:?}");
    cluster.await_keeper()?;

    // A member cannot start without the database. The slots begin to move as soon as it is ready.
    cluster.run(&[index])?;
    if change == Change::Join {
        with_outage(cluster, random, || Ok(()))?;
    }
    cluster.await_keeper()?;
    cluster.await_balanced().map(drop)
}

fn with_outage<T>(
    cluster: &Cluster,
    random: &Seeded,
    change: impl FnOnce() -> Result<T>,
) -> Result<T> {
    let offset = || Duration::from_millis(random.below(OFFSET_MS));
    let (outage_after, change_after) = (offset(), offset());
    let length = Duration::from_millis(OUTAGE_MS + random.below(OUTAGE_MS));

    std::thread::scope(|scope| {
        let outage = scope.spawn(move || {
            sleep(outage_after);
            interrupt_database(cluster, length)
        });
        sleep(change_after);
        let changed = change();
        outage.join().expect("an outage does not panic")?;
        changed
    })
}

fn interrupt_database(cluster: &Cluster, length: Duration) -> Result<()> {
    if let Some(network) = &cluster.network {
        network.refuse(cluster.database.port)?;
        sleep(length);
        return network.cut(&[]);
    }
    cluster.database.pause();
    sleep(length);
    cluster.database.resume();
    Ok(())
}

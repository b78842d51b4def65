//! Automatic recovery: a new cluster replaces one that has served nobody for a set time.
//!
//! Members that hold a lease renew a heartbeat in the database (`heartbeat.rs`). Members that wait for a majority watch it, and
//! replace the founding record if it stops (`watch.rs`). That only decides when a cluster is replaced. [`admit`] ensures that two
//! clusters never write to one database, even if the decision was wrong.

mod heartbeat;
#[cfg(test)]
mod simulation;
mod watch;

use std::time::Duration;

use eider_storage::{Error, Ownership, Run};
use raft_store::ids::ClusterId;

pub use heartbeat::{
    Heartbeat, Recovered, RecoveryObstacle, Renewal, Renewer, foreseeable_obstacle, was_replaced,
};
pub use watch::{LocalState, Progress, Watch};

/// The pause between two renewals of the heartbeat, and between two polls of a waiting member.
pub const INTERVAL: Duration = Duration::from_secs(2);

/// Whether a run may use the database.
pub(crate) enum Admission {
    /// No run of another cluster can write any more.
    Admitted,
    /// The database belongs to this other cluster.
    Refused(ClusterId),
}

/// Registers a starting run, and fences the runs of all earlier clusters. Every run does this, because the member that replaced the
/// founding record may have crashed.
pub(crate) async fn admit(database: &dyn Ownership, run: Run) -> Result<Admission, Error> {
    // Both steps must precede the check of the owner. A run that passes the check is then on every later cluster's list, and its
    // own list has no run of a later cluster.
    database.register_run(run).await?;
    let earlier_runs = database.foreign_runs(run.cluster).await?;
    if let Some(owner) = database.owner().await?
        && owner.cluster != run.cluster
    {
        return Ok(Admission::Refused(ClusterId(owner.cluster)));
    }
    for earlier in earlier_runs {
        database.fence(earlier).await?;
    }
    Ok(Admission::Admitted)
}

//! Watches the heartbeat while a member waits for a majority, and replaces the cluster once it has been silent for long enough.
//!
//! Only a member with an empty directory can start (*found*) the new cluster. A member that still has the old cluster's state
//! therefore records `NOBODY` as the founder, and the next empty member takes that role without waiting. The old state is
//! discarded only after the replacement is committed, because until then it could be part of a majority.

use std::sync::Arc;
use std::time::Duration;

use eider_storage::{Error, Ownership, OwningCluster};
use raft_store::founding::NOBODY;
use raft_store::ids::{ClusterId, MemberId};
use raft_store::random::Random;

use super::INTERVAL;
use super::heartbeat::{Heartbeat, Origin, RecoveryObstacle, was_replaced};

/// A shorter silence is normal, and is not reported.
const REPORT_AFTER: Duration = Duration::from_secs(6);
/// A member that has a certificate, but has found no cluster for this long, starts over to get a new certificate. The cluster
/// that issued the old one may have been replaced.
const CERTIFIED_TIMEOUT: Duration = Duration::from_secs(20);

/// How far a starting member has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LocalState {
    /// Its directory has nothing from any cluster.
    Empty,
    /// It has a certificate for the cluster port, but no Raft log yet. Only the cluster that issued the certificate accepts it.
    Certified,
    /// It waits for a majority of this cluster.
    Waiting(ClusterId),
    /// It has joined: a majority has registered its run.
    Registered,
}

/// The result of [`Watch::poll`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Progress {
    /// The cluster is not known to be silent.
    #[default]
    Idle,
    /// The cluster is replaced if it stays silent for this much longer.
    Silent(Duration),
    /// The cluster seems lost, but only an operator may replace it.
    Blocked(RecoveryObstacle),
    /// The member's cluster was replaced, or its certificate leads to no cluster. The caller moves the member's cluster state
    /// aside and exits, so that it restarts with an empty directory and joins as a new member.
    StartOver,
}

/// One waiting member's observation of the heartbeat.
pub struct Watch {
    database: Arc<dyn Ownership>,
    member: MemberId,
    /// The digests of this member's join secrets, one of which must be that in the heartbeat.
    secret_digests: Vec<Vec<u8>>,
    /// The silence after which the cluster is replaced.
    timeout: Duration,
    /// The cluster that owned the database at the previous poll, with its heartbeat. `None` if that poll failed or ended early.
    seen: Option<OwningCluster>,
    /// How long `seen` has not changed. Counted in polls and not by a clock, so that a pause of this process or of the database
    /// adds nothing.
    silence: Duration,
    /// How long the member has been `Certified`, also counted in polls.
    certified_for: Duration,
}

impl Watch {
    pub fn new(
        database: Arc<dyn Ownership>,
        member: MemberId,
        secret_digests: Vec<Vec<u8>>,
        timeout: Duration,
    ) -> Watch {
        Watch {
            database,
            member,
            secret_digests,
            timeout,
            seen: None,
            silence: Duration::ZERO,
            certified_for: Duration::ZERO,
        }
    }

    /// Reads the heartbeat, and replaces the cluster if that is due. The caller must pause for [`INTERVAL`] between calls.
    ///
    /// # Errors
    /// If the database fails. The silence is then counted from zero again.
    pub async fn poll(
        &mut self,
        local: LocalState,
        random: &dyn Random,
    ) -> Result<Progress, Error> {
        let before = self.seen.take();
        let Some(owner) = self.database.owner().await? else {
            return Ok(Progress::Idle);
        };
        match local {
            LocalState::Registered => return Ok(Progress::Idle),
            // Another cluster owns the database. Unless an automatic recovery caused that, an operator must decide.
            LocalState::Waiting(own) if own.0 != owner.cluster => {
                let is_obsolete = was_replaced(&*self.database, own).await?;
                return Ok(if is_obsolete {
                    Progress::StartOver
                } else {
                    Progress::Idle
                });
            }
            LocalState::Certified if self.certified_for >= CERTIFIED_TIMEOUT => {
                return Ok(Progress::StartOver);
            }
            LocalState::Certified => self.certified_for += INTERVAL,
            LocalState::Empty | LocalState::Waiting(_) => {}
        }
        // Rewrite the heartbeat unchanged. Silence counts only while a live member could have written to the database too.
        self.database.touch_heartbeat().await?;
        if before.as_ref() == Some(&owner) {
            self.silence += INTERVAL;
        } else {
            self.silence = Duration::ZERO;
        }
        let progress = self
            .replace_if_due(&owner, local == LocalState::Empty, random)
            .await?;
        self.seen = Some(owner);
        Ok(progress)
    }

    /// Replaces the `owner` cluster if its silence has reached the timeout, or if it needs a founder and this member can be one
    /// (`can_found`: its directory is empty). This only changes the database; the founder starts the new cluster afterwards.
    async fn replace_if_due(
        &mut self,
        owner: &OwningCluster,
        can_found: bool,
        random: &dyn Random,
    ) -> Result<Progress, Error> {
        let heartbeat = Heartbeat::decode(&owner.heartbeat)
            .filter(|heartbeat| heartbeat.cluster == owner.cluster);
        let origin = heartbeat.as_ref().map(|heartbeat| heartbeat.origin);
        let needs_founder = matches!(
            origin,
            Some(Origin::Recovering {
                has_founder: false,
                ..
            })
        );
        let is_due = self.silence >= self.timeout || (needs_founder && can_found);
        if !is_due {
            return Ok(if self.silence < REPORT_AFTER {
                Progress::Idle
            } else {
                Progress::Silent(self.timeout - self.silence)
            });
        }
        // Members without `cluster.auto_recover` serve without a heartbeat.
        if self.database.is_active(owner.cluster, self.timeout).await? {
            self.silence = Duration::ZERO;
            return Ok(Progress::Idle);
        }
        let Some(heartbeat) = heartbeat else {
            return Ok(Progress::Blocked(RecoveryObstacle::NoHeartbeat));
        };
        if let Some(obstacle) = self.obstacle(&heartbeat).await? {
            return Ok(Progress::Blocked(obstacle));
        }
        // A new random cluster id.
        let cluster = raft_store::mint(random);
        let founder = if can_found { self.member } else { NOBODY };
        let new = OwningCluster {
            cluster: cluster.0,
            heartbeat: heartbeat.successor(cluster, can_found).encode(),
        };
        // A compare-and-set: it fails if the heartbeat has changed, or if another member was first.
        if self.database.replace_owner(owner, &new, founder.0).await? {
            let lost = ClusterId(owner.cluster);
            tracing::warn!(%cluster, %lost, "replacing a cluster that serves nobody (cluster.auto_recover)");
        }
        Ok(Progress::Idle)
    }

    /// Why the cluster must not be replaced, above all if this database may be a copy. The heartbeat in a copy is silent too, and
    /// fencing there would not stop the cluster that uses the original.
    async fn obstacle(&self, heartbeat: &Heartbeat) -> Result<Option<RecoveryObstacle>, Error> {
        let identity = self.database.identity().await?;
        if let Some(obstacle) = heartbeat.obstacle_for(&identity, &self.secret_digests) {
            return Ok(Some(obstacle));
        }
        // These hosts are PostgreSQL servers from the connection URL that do not answer, or that are another primary. The cluster
        // could still be running on one of them.
        Ok(super::heartbeat::unconfirmed_hosts(&*self.database, &identity).await)
    }
}

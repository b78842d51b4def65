//! The heartbeat: a record in the database that changes for as long as the cluster has a majority, and that says on which database
//! the cluster may be recovered.
//!
//! Recovery is *armed* if the heartbeat permits it. A recovery replaces the lost cluster with a new one, which one member, its
//! *founder*, then starts.

use std::sync::Arc;

use eider_storage::{DatabaseIdentity, Error, Ownership, Timestamp};
use raft_store::ids::ClusterId;
use serde::{Deserialize, Serialize};

/// The first byte of the stored form. The fields follow in their order, and later versions can append more.
const VERSION: u8 = 1;
/// The number of replaced clusters whose members are recognised when they return.
const REPLACED_MAX: usize = 100;

/// The content of the heartbeat.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Heartbeat {
    pub(super) cluster: [u8; 16],
    /// Counts up, so that each renewal changes the record.
    renewals: u64,
    /// Always written as true. Version 0.6.0 recovers no cluster otherwise.
    is_supported: bool,
    /// The PostgreSQL database that the cluster uses. A recovery compares it with its own, to detect a copy.
    database: DatabaseIdentity,
    /// A digest of `cluster.join_secret`.
    secret_digest: Vec<u8>,
    pub(super) origin: Origin,
    /// The clusters that were replaced automatically, the latest first.
    replaced: Vec<[u8; 16]>,
}

/// How the cluster came to own the database.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) enum Origin {
    /// By a first start, or by an operator's command.
    #[default]
    Ordinary,
    /// It is replacing a lost cluster, and has not served yet.
    Recovering {
        /// The last cluster that served.
        lost: [u8; 16],
        /// False while the new cluster waits for a member with an empty directory to start it.
        has_founder: bool,
    },
    Recovered(Recovered),
}

/// A completed automatic recovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovered {
    /// The cluster that served before.
    pub lost: [u8; 16],
    /// The time of the new cluster's first heartbeat.
    pub at: Timestamp,
}

/// Why a cluster cannot be recovered automatically.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecoveryObstacle {
    #[error("the cluster has not run with cluster.auto_recover")]
    NoHeartbeat,
    #[error("cluster.join_secret is not the one that the cluster used")]
    OtherSecret,
    #[error("the database does not report its system identifier and timeline")]
    UnknownDatabase,
    #[error("the database may be a copy: its {0} is not the one that the cluster recorded")]
    OtherDatabase(&'static str),
    #[error(
        "the cluster may be using a database host that does not answer or is another primary ({0})"
    )]
    UnconfirmedHosts(String),
}

impl Heartbeat {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        postcard::to_extend(self, &mut bytes).expect("lists know their lengths");
        bytes
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Heartbeat> {
        postcard::from_bytes(bytes.strip_prefix(&[VERSION])?).ok()
    }

    /// The automatic recovery that created this cluster, if any.
    pub fn recovered(&self) -> Option<Recovered> {
        match self.origin {
            Origin::Recovered(recovered) => Some(recovered),
            _ => None,
        }
    }

    /// Why no member could recover this cluster. `None` if automatic recovery is armed.
    pub fn obstacle(&self) -> Option<RecoveryObstacle> {
        let is_unknown = self.database.system == 0 || self.database.timeline == 0;
        is_unknown.then_some(RecoveryObstacle::UnknownDatabase)
    }

    /// Why a member with this database and these join secrets must not recover this cluster.
    pub(super) fn obstacle_for(
        &self,
        database: &DatabaseIdentity,
        secret_digests: &[Vec<u8>],
    ) -> Option<RecoveryObstacle> {
        if let Some(obstacle) = self.obstacle() {
            Some(obstacle)
        } else if database.address != self.database.address {
            Some(RecoveryObstacle::OtherDatabase("address"))
        } else if database.name != self.database.name {
            Some(RecoveryObstacle::OtherDatabase("name"))
        } else if database.system != self.database.system {
            Some(RecoveryObstacle::OtherDatabase("system identifier"))
        } else if database.timeline != self.database.timeline {
            Some(RecoveryObstacle::OtherDatabase("timeline"))
        } else {
            (!secret_digests.contains(&self.secret_digest)).then_some(RecoveryObstacle::OtherSecret)
        }
    }

    /// The first heartbeat of the cluster that replaces this one. It stays armed, in case the founder is lost too.
    pub(super) fn successor(mut self, cluster: ClusterId, has_founder: bool) -> Heartbeat {
        let lost = match self.origin {
            Origin::Recovering { lost, .. } => lost,
            _ => self.cluster,
        };
        self.replaced.insert(0, self.cluster);
        self.replaced.truncate(REPLACED_MAX);
        self.origin = Origin::Recovering { lost, has_founder };
        self.cluster = cluster.0;
        self
    }
}

/// Whether automatic recovery has replaced this cluster.
///
/// # Errors
/// If the database fails.
pub async fn was_replaced(database: &dyn Ownership, cluster: ClusterId) -> Result<bool, Error> {
    let other = database
        .owner()
        .await?
        .filter(|owner| owner.cluster != cluster.0);
    let heartbeat = other.and_then(|owner| Heartbeat::decode(&owner.heartbeat));
    Ok(heartbeat.is_some_and(|heartbeat| heartbeat.replaced.contains(&cluster.0)))
}

/// The reason for which a recovery would be refused if the running cluster were lost now.
///
/// # Errors
/// If the database cannot be read.
pub async fn foreseeable_obstacle(
    database: &dyn Ownership,
) -> Result<Option<RecoveryObstacle>, Error> {
    let owner = database.owner().await?;
    let Some(heartbeat) = owner.and_then(|owner| Heartbeat::decode(&owner.heartbeat)) else {
        return Ok(Some(RecoveryObstacle::NoHeartbeat));
    };
    match heartbeat.obstacle() {
        Some(obstacle) => Ok(Some(obstacle)),
        None => Ok(unconfirmed_hosts(database, &heartbeat.database).await),
    }
}

pub(super) async fn unconfirmed_hosts(
    database: &dyn Ownership,
    identity: &DatabaseIdentity,
) -> Option<RecoveryObstacle> {
    let hosts = database.unconfirmed_hosts(identity).await;
    (!hosts.is_empty()).then(|| RecoveryObstacle::UnconfirmedHosts(hosts.join(", ")))
}

/// Renews the heartbeat for a member that has been admitted.
pub struct Renewer {
    pub database: Arc<dyn Ownership>,
    pub cluster: ClusterId,
}

/// The result of [`Renewer::renew`].
pub enum Renewal {
    Stored(Heartbeat),
    /// Another member was first, or the founding record is missing.
    Skipped,
    /// The database belongs to this other cluster, so the member must exit.
    Replaced(ClusterId),
}

impl Renewer {
    /// Renews the heartbeat once, with a digest of the join secret that is in use. The caller must hold its lease.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn renew(&self, secret_digest: Vec<u8>, now: Timestamp) -> Result<Renewal, Error> {
        let database = self.database.identity().await?;
        let Some(owner) = self.database.owner().await? else {
            return Ok(Renewal::Skipped);
        };
        if owner.cluster != self.cluster.0 {
            return Ok(Renewal::Replaced(ClusterId(owner.cluster)));
        }
        let before = Heartbeat::decode(&owner.heartbeat).unwrap_or_default();
        // After an operator has replaced the cluster, the stored heartbeat can still be that of the previous one.
        let is_own = before.cluster == owner.cluster;
        let heartbeat = Heartbeat {
            cluster: owner.cluster,
            renewals: before.renewals.wrapping_add(1),
            is_supported: true,
            database,
            secret_digest,
            origin: match before.origin {
                _ if !is_own => Origin::Ordinary,
                Origin::Recovering { lost, .. } => Origin::Recovered(Recovered { lost, at: now }),
                origin => origin,
            },
            replaced: before.replaced,
        };
        if self
            .database
            .renew_heartbeat(&owner, &heartbeat.encode())
            .await?
        {
            Ok(Renewal::Stored(heartbeat))
        } else {
            Ok(Renewal::Skipped)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn armed() -> Heartbeat {
        Heartbeat {
            cluster: [1; 16],
            renewals: 2,
            is_supported: true,
            database: DatabaseIdentity {
                address: "a:1".into(),
                name: "n".into(),
                system: 3,
                timeline: 4,
            },
            secret_digest: vec![5],
            ..Heartbeat::default()
        }
    }

    #[test]
    fn each_difference_prevents_a_recovery() {
        let obstacle = |change: fn(&mut Heartbeat)| {
            let mut recorded = armed();
            change(&mut recorded);
            recorded.obstacle_for(&armed().database, &[vec![6], vec![5]])
        };
        let other = |part| Some(RecoveryObstacle::OtherDatabase(part));
        assert_eq!(obstacle(|_| {}), None);
        assert_eq!(obstacle(|h| h.database.address.push('0')), other("address"));
        assert_eq!(obstacle(|h| h.database.name.push('2')), other("name"));
        assert_eq!(
            obstacle(|h| h.database.system += 1),
            other("system identifier")
        );
        assert_eq!(obstacle(|h| h.database.timeline -= 1), other("timeline"));
        assert_eq!(
            obstacle(|h| h.database.timeline = 0),
            Some(RecoveryObstacle::UnknownDatabase)
        );
        assert_eq!(
            obstacle(|h| h.secret_digest.push(0)),
            Some(RecoveryObstacle::OtherSecret)
        );
    }

    #[test]
    fn the_heartbeat_keeps_its_bytes() {
        // In postcard's encoding: the version; `cluster`; the fields from `renewals` to the tag of `Origin::Recovering`; `lost`;
        // `has_founder` and the length of `replaced`; and its one entry.
        let stored: [&[u8]; 6] = [
            b"\x01",
            &[9; 16],
            b"\x02\x01\x03a:1\x01n\x03\x04\x01\x05\x01",
            &[1; 16],
            b"\x00\x01",
            &[1; 16],
        ];
        assert_eq!(
            armed().successor(ClusterId([9; 16]), false).encode(),
            stored.concat()
        );
    }
}

//! A pure function that decides whether to found, join, resume, wait or refuse.

use std::collections::BTreeSet;
use std::fmt;

use super::{Founding, NOBODY};
use crate::identity::ClusterChoice;
use crate::ids::{ClusterId, MemberId};

/// What is known about the founding record, the external row that names the cluster and its founder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Row {
    /// The request failed, or its outcome is unknown.
    Unknown,
    /// A read found no row. Reads may be stale.
    Missing,
    Read(Founding),
    /// The result of `create`, which is authoritative.
    Confirmed(Founding),
}

/// The inputs of the decision.
#[derive(Debug, Clone)]
pub(super) struct View {
    pub(super) member: MemberId,
    /// The cluster named in this member's identity file.
    pub(super) choice: Option<ClusterChoice>,
    /// Whether this member has no stored vote, log entry or snapshot, so that no cluster depends on it yet.
    pub(super) log_empty: bool,
    pub(super) row: Row,
    /// Clusters for which some peer has log entries.
    pub(super) peer_clusters: BTreeSet<ClusterId>,
    /// Every known address was tried, and no peer refused to report its state.
    pub(super) tried_all: bool,
    /// Whether the settings allow this member to found a cluster if the record has no row.
    pub(super) may_found: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Decision {
    /// Rejoin the cluster of the existing log, regardless of the record. See [`assess`].
    Resume(ClusterId),
    /// Save the UUID (a new one if `None`) in the identity file, then try to insert the row with this member as founder.
    Claim(Option<ClusterId>),
    /// Initialise a new cluster.
    Found(ClusterId),
    /// Join the cluster of the peers.
    Join(ClusterId),
    /// Decide again later.
    Wait(Reason),
    /// An operator must intervene.
    Refuse(Reason),
}

/// Why the member waits, or refuses to start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Reason {
    /// The founding record could not be read or written.
    Record,
    /// Discovery has not finished, or a peer refused to report its state, so a cluster may exist.
    Looking,
    /// The record names a cluster, but no member of that cluster responds.
    Members(Founding),
    /// This member was joining the cluster, but the record has no row and no member responds.
    MembersOf(ClusterId),
    /// No peer has a cluster, and this member is not allowed to found one.
    SomeCluster,
    /// Peers belong to a different cluster than the record names.
    Others {
        row: ClusterId,
        peer_clusters: BTreeSet<ClusterId>,
    },
    /// Peers belong to several clusters, and the record has no row.
    Several(BTreeSet<ClusterId>),
    /// Peers still run the cluster that this member founded, but its own log is empty.
    RolledBack(ClusterId),
    /// There is a log, but the identity file names no cluster.
    NoIdentity,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Record => write!(f, "the founding record to become available"),
            Self::Looking => write!(
                f,
                "members at the known addresses: one of them must admit this member"
            ),
            Self::Members(row) => write!(
                f,
                "a member of cluster {0}; if all its disks are lost, a new cluster must replace it",
                row.uuid
            ),
            Self::MembersOf(cluster) => {
                write!(
                    f,
                    "a member of cluster {cluster}, which this member was joining"
                )
            }
            Self::SomeCluster => write!(
                f,
                "an existing cluster: this member is not allowed to found one"
            ),
            Self::Others { row, peer_clusters } => write!(
                f,
                "a member of cluster {row}, which the founding record names; the members that respond belong to {}",
                list(peer_clusters)
            ),
            Self::Several(peer_clusters) => write!(
                f,
                "the founding record to name one of the clusters {}",
                list(peer_clusters)
            ),
            Self::RolledBack(cluster) => write!(
                f,
                "this member founded cluster {cluster}, which is still running, but its own log is empty: the \
                 directory was restored to an earlier state; start with an empty directory"
            ),
            Self::NoIdentity => write!(
                f,
                "the directory contains a Raft log, but no identity that names its cluster"
            ),
        }
    }
}

fn list(clusters: &BTreeSet<ClusterId>) -> String {
    let names: Vec<_> = clusters.iter().map(ClusterId::to_string).collect();
    names.join(", ")
}

/// Decides the next step of a starting member.
///
/// An existing log determines the cluster. Otherwise, if the row names another founder, the member joins once a peer has that
/// cluster's log. Without a row, it joins the peers' cluster if there is exactly one. It claims the row only if no peer has a
/// cluster and every address was tried, and founds only after the claim is confirmed.
pub(super) fn decide(view: &View) -> Decision {
    if !view.log_empty {
        let choice = view.choice.ok_or(Reason::NoIdentity);
        return choice.map_or_else(Decision::Refuse, |saved| Decision::Resume(saved.cluster));
    }
    match view.row {
        Row::Read(row) | Row::Confirmed(row) if row.founder == view.member => own_row(view, row),
        Row::Read(row) | Row::Confirmed(row) => others_row(view, row),
        Row::Missing => no_row(view),
        Row::Unknown => match view.choice {
            // Only founding needs the record. The decision to join was made earlier.
            Some(ClusterChoice {
                cluster,
                founder: false,
            }) if view.peer_clusters.contains(&cluster) => Decision::Join(cluster),
            _ => Decision::Wait(Reason::Record),
        },
    }
}

/// The decision if the row names this member as the founder.
fn own_row(view: &View, row: Founding) -> Decision {
    if view.peer_clusters.contains(&row.uuid) {
        return Decision::Refuse(Reason::RolledBack(row.uuid));
    }
    if !view.peer_clusters.is_empty() {
        let (row, peer_clusters) = (row.uuid, view.peer_clusters.clone());
        return Decision::Wait(Reason::Others { row, peer_clusters });
    }
    match view.row {
        _ if !view.tried_all => Decision::Wait(Reason::Looking),
        Row::Confirmed(_) => Decision::Found(row.uuid),
        // A read may be stale. Claiming the row again confirms it.
        _ => Decision::Claim(Some(row.uuid)),
    }
}

/// The decision if the row names another founder, or `NOBODY` because founding is complete.
fn others_row(view: &View, row: Founding) -> Decision {
    if view.peer_clusters.contains(&row.uuid) {
        return Decision::Join(row.uuid);
    }
    if view.peer_clusters.is_empty() {
        return Decision::Wait(Reason::Members(row));
    }
    let (row, peer_clusters) = (row.uuid, view.peer_clusters.clone());
    Decision::Wait(Reason::Others { row, peer_clusters })
}

/// The decision if the record has no row.
fn no_row(view: &View) -> Decision {
    if let Some(ClusterChoice { cluster, founder }) = view.choice {
        match (view.peer_clusters.contains(&cluster), founder) {
            (true, true) => return Decision::Refuse(Reason::RolledBack(cluster)),
            (true, false) => return Decision::Join(cluster),
            // A cluster exists, so a lost row is no reason to found another.
            (false, false) => return Decision::Wait(Reason::MembersOf(cluster)),
            // An earlier claim left no row, and no peer has that cluster. Decide again, and reuse its UUID for another claim.
            (false, true) => {}
        }
    }
    let mut peer_clusters = view.peer_clusters.iter();
    match (peer_clusters.next(), peer_clusters.next()) {
        (Some(one), None) => Decision::Join(*one),
        (Some(_), Some(_)) => Decision::Wait(Reason::Several(view.peer_clusters.clone())),
        (None, _) if !view.may_found => Decision::Wait(Reason::SomeCluster),
        (None, _) if !view.tried_all => Decision::Wait(Reason::Looking),
        (None, _) => {
            let minted = view
                .choice
                .filter(|saved| saved.founder)
                .map(|saved| saved.cluster);
            Decision::Claim(minted)
        }
    }
}

/// What a member that has a log does about the record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Assessment {
    Fine,
    /// The leader inserts this row, unless one exists.
    Create(Founding),
    /// The leader replaces its cluster's row with this one, to mark founding as complete.
    Retire(Founding),
    /// Another cluster has taken the row.
    Other(ClusterId),
}

/// The row of a cluster whose founding is complete.
pub(super) fn completed_row(uuid: ClusterId) -> Founding {
    let founder = NOBODY;
    Founding { uuid, founder }
}

/// Compares the row with this member's `cluster`. The rows that a leader writes name no founder, so that a directory rolled back to
/// before its first entry cannot found a cluster with the same UUID again.
pub(super) fn assess(cluster: ClusterId, row: Option<Founding>, leading: bool) -> Assessment {
    match row {
        Some(row) if row.uuid != cluster => Assessment::Other(row.uuid),
        Some(row) if row.founder != NOBODY && leading => Assessment::Retire(completed_row(cluster)),
        None if leading => Assessment::Create(completed_row(cluster)),
        Some(_) | None => Assessment::Fine,
    }
}

#[cfg(test)]
mod tests;

//! Checks the founding decision for every combination of inputs with three clusters and two members.
//!
//! The decision is whether a starting member founds (creates) a cluster, joins one or waits. A member that already has a log
//! *resumes* its cluster, and one that needs an operator *refuses* to start.
//!
//! The row is the founding record. `Read` and `Missing` are results of a read, which may be stale. `Confirmed` is the result of a
//! claim, which is authoritative, and `Unknown` means that the request failed. `Claim(None)` claims with a new cluster ID.
//!
//! A `View` is what the member knows. `choice` is the cluster that it saved in its identity file, with whether it meant to found
//! or to join it. `peer_clusters` are the clusters for which its peers have a log. `tried_all` means that it has asked at every
//! known address, and `may_found` that its settings let it found a cluster if there is no row.

use super::*;

const ME: MemberId = MemberId(1);
const OTHER: MemberId = MemberId(2);
const CLUSTERS: [ClusterId; 3] = [ClusterId([1; 16]), ClusterId([2; 16]), ClusterId([3; 16])];

fn rows() -> Vec<Row> {
    let mut rows = vec![Row::Unknown, Row::Missing];
    for uuid in CLUSTERS {
        for founder in [ME, OTHER] {
            rows.push(Row::Read(Founding { uuid, founder }));
            rows.push(Row::Confirmed(Founding { uuid, founder }));
        }
    }
    rows
}

fn saved_choices() -> Vec<Option<ClusterChoice>> {
    let mut all = vec![None];
    for cluster in CLUSTERS {
        for founder in [false, true] {
            all.push(Some(ClusterChoice { cluster, founder }));
        }
    }
    all
}

/// All sets of the three clusters.
fn subsets() -> impl Iterator<Item = BTreeSet<ClusterId>> {
    (0..8).map(|bits| {
        let inside = CLUSTERS.iter().enumerate();
        inside
            .filter(|(at, _)| bits >> at & 1 == 1)
            .map(|(_, uuid)| *uuid)
            .collect()
    })
}

/// Every combination of inputs.
fn views() -> Vec<View> {
    let mut views = Vec::new();
    for row in rows() {
        for choice in saved_choices() {
            for peer_clusters in subsets() {
                for flags in 0..8 {
                    views.push(View {
                        member: ME,
                        choice,
                        log_empty: flags & 1 == 1,
                        row,
                        peer_clusters: peer_clusters.clone(),
                        tried_all: flags & 2 == 2,
                        may_found: flags & 4 == 4,
                    });
                }
            }
        }
    }
    views
}

fn row_of(view: &View) -> Option<Founding> {
    match view.row {
        Row::Read(row) | Row::Confirmed(row) => Some(row),
        Row::Unknown | Row::Missing => None,
    }
}

/// Whether `view` meets the preconditions of `decision`.
fn is_safe(view: &View, decision: &Decision) -> bool {
    let row = row_of(view);
    match decision {
        Decision::Resume(cluster) => {
            !view.log_empty && view.choice.map(|saved| saved.cluster) == Some(*cluster)
        }
        Decision::Found(uuid) => {
            let named = Row::Confirmed(Founding {
                uuid: *uuid,
                founder: ME,
            });
            view.log_empty && view.row == named && view.peer_clusters.is_empty() && view.tried_all
        }
        // A member may repeat its own claim. Without a row it needs permission, must not have started to join a cluster, and must
        // reuse the ID of an earlier claim.
        Decision::Claim(uuid) => {
            let allowed = match row {
                Some(row) => row.founder == ME && *uuid == Some(row.uuid),
                None => {
                    let mut choice = view.choice.iter();
                    view.row == Row::Missing
                        && view.may_found
                        && choice.all(|saved| saved.founder && *uuid == Some(saved.cluster))
                }
            };
            view.log_empty && view.peer_clusters.is_empty() && view.tried_all && allowed
        }
        // A member joins only a cluster that a peer has, and that the row does not contradict. If the row is unknown, it can only
        // continue with a cluster that it chose earlier.
        Decision::Join(uuid) => {
            let named = row.is_none_or(|row| row.uuid == *uuid && row.founder != ME);
            let already_chosen = view.choice.map(|saved| saved.cluster) == Some(*uuid);
            let is_certain = view.row != Row::Unknown || already_chosen;
            view.log_empty && view.peer_clusters.contains(uuid) && named && is_certain
        }
        Decision::Wait(_) => view.log_empty,
        Decision::Refuse(Reason::NoIdentity) => !view.log_empty && view.choice.is_none(),
        // `RolledBack` means that the cluster which this member founded is running, although its own log is empty.
        Decision::Refuse(Reason::RolledBack(uuid)) => {
            view.log_empty && view.peer_clusters.contains(uuid)
        }
        Decision::Refuse(_) => false,
    }
}

#[test]
fn no_view_leads_to_a_second_cluster() {
    let views = views();
    // Rows × saved choices × sets of peer clusters × flags.
    assert_eq!(views.len(), 14 * 7 * 8 * 8);
    for view in views {
        let decision = decide(&view);
        assert!(is_safe(&view, &decision), "{view:?}: {decision:?}");
    }
}

fn empty() -> View {
    View {
        member: ME,
        choice: None,
        log_empty: true,
        row: Row::Missing,
        peer_clusters: BTreeSet::new(),
        tried_all: true,
        may_found: true,
    }
}

#[test]
fn an_empty_directory_founds_through_a_claim() {
    let uuid = CLUSTERS[0];
    let mut view = empty();
    assert_eq!(decide(&view), Decision::Claim(None));
    view.choice = Some(ClusterChoice {
        cluster: uuid,
        founder: true,
    });
    assert_eq!(decide(&view), Decision::Claim(Some(uuid)));
    let row = Founding { uuid, founder: ME };
    view.row = Row::Read(row);
    assert_eq!(
        decide(&view),
        Decision::Claim(Some(uuid)),
        "a read may be stale"
    );
    view.row = Row::Confirmed(row);
    assert_eq!(decide(&view), Decision::Found(uuid));
    view.log_empty = false;
    assert_eq!(decide(&view), Decision::Resume(uuid));
    view.choice = None;
    assert_eq!(decide(&view), Decision::Refuse(Reason::NoIdentity));
}

#[test]
fn the_loser_of_a_claim_joins_when_the_founder_responds() {
    let (uuid, mine) = (CLUSTERS[0], CLUSTERS[1]);
    let row = Founding {
        uuid,
        founder: OTHER,
    };
    let mut view = empty();
    view.choice = Some(ClusterChoice {
        cluster: mine,
        founder: true,
    });
    view.row = Row::Confirmed(row);
    assert_eq!(decide(&view), Decision::Wait(Reason::Members(row)));
    view.peer_clusters.insert(uuid);
    assert_eq!(decide(&view), Decision::Join(uuid));
}

#[test]
fn a_lost_row_does_not_cause_a_second_cluster() {
    let mut view = empty();
    view.peer_clusters.insert(CLUSTERS[0]);
    assert_eq!(decide(&view), Decision::Join(CLUSTERS[0]));
    view.peer_clusters.clear();
    view.choice = Some(ClusterChoice {
        cluster: CLUSTERS[0],
        founder: false,
    });
    let waits = Decision::Wait(Reason::MembersOf(CLUSTERS[0]));
    assert_eq!(decide(&view), waits, "it must wait if no peer responds");
}

#[test]
fn a_log_never_changes_its_cluster() {
    let [uuid, other, _] = CLUSTERS;
    let mut view = empty();
    view.log_empty = false;
    view.choice = Some(ClusterChoice {
        cluster: uuid,
        founder: true,
    });
    for row in rows() {
        view.row = row;
        assert_eq!(decide(&view), Decision::Resume(uuid));
    }
    // `assess` decides what a member with a log does about the row. Any member notices if the row names another cluster. Only the
    // leader writes: it creates a missing row, and *retires* the founder by replacing it with `NOBODY`. That keeps a founder
    // whose directory is restored to an empty state from founding the same cluster again.
    let row = |uuid, founder| Some(Founding { uuid, founder });
    let completed = Founding {
        uuid,
        founder: NOBODY,
    };
    for leading in [false, true] {
        let assessed = assess(uuid, row(other, ME), leading);
        assert_eq!(assessed, Assessment::Other(other));
        assert_eq!(assess(uuid, Some(completed), leading), Assessment::Fine);
    }
    assert_eq!(assess(uuid, None, true), Assessment::Create(completed));
    assert_eq!(assess(uuid, None, false), Assessment::Fine);
    assert_eq!(
        assess(uuid, row(uuid, ME), true),
        Assessment::Retire(completed)
    );
    assert_eq!(assess(uuid, row(uuid, ME), false), Assessment::Fine);
}

/// The founder's directory was restored from before its first log entry, and its cluster is still running. Unless the row names
/// another cluster or founder, the member refuses to start, or waits if it cannot read the row.
#[test]
fn a_directory_set_back_founds_nothing_again() {
    let mut view = empty();
    view.choice = Some(ClusterChoice {
        cluster: CLUSTERS[0],
        founder: true,
    });
    view.peer_clusters.insert(CLUSTERS[0]);
    for row in rows() {
        view.row = row;
        if row_of(&view).is_none_or(|row| row.uuid == CLUSTERS[0] && row.founder == ME) {
            let decision = decide(&view);
            let waits = row == Row::Unknown && decision == Decision::Wait(Reason::Record);
            let refused = decision == Decision::Refuse(Reason::RolledBack(CLUSTERS[0]));
            assert!(waits || refused, "{row:?}: {decision:?}");
        }
    }
}

//! Carries out the founding decision: reads the record, queries peers and claims the row, until the cluster is known.
//!
//! The founding record is one row, stored outside the Raft log, that names the cluster and the member that may found (create)
//! it. To *claim* the row is to try to insert it. To *greet* an address is to connect and exchange hello messages, in which each
//! member reports its cluster and its last log entry.
//!
//! The pure function `decide` chooses each step, and this file does the I/O for it. A member whose log has data resumes that
//! log's cluster. A member with an empty log joins the cluster that its peers run. It founds one only if it has tried every
//! address, no peer has a cluster, and a claim has confirmed that the row names it as the founder. A read of the row is not
//! enough for that, because reads may be stale. Founding therefore takes two rounds: the first claims the row, and the second
//! decides on the result.
//!
//! The *identity file* in the member's directory holds the member's id and the cluster that it has chosen.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use std::sync::Arc;

use tokio::time::{sleep, timeout};

use super::decide::{Decision, Reason, Row, View, decide};
use super::{Created, Founding, FoundingTracker};
use crate::config::Parts;
use crate::discovery::Search;
use crate::error::OpenError;
use crate::identity::{ClusterChoice, Identity, mint};
use crate::ids::ClusterId;
use crate::link::{Hello, Link, LinkError, Refused};

/// The timeout for one request to the founding record.
pub(super) const RECORD_TIMEOUT: Duration = Duration::from_secs(5);
/// After this time, the decision no longer waits for discovery sources that have not responded.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// The delay between attempts. It doubles each time, with up to 50% jitter added.
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const MAX_PAUSE: Duration = Duration::from_secs(5);
const PEER_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The selected cluster, and how this member enters it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Selection {
    /// The existing log determines the cluster.
    Resume(ClusterId),
    /// This member is the founder, and must initialise Raft.
    Found(ClusterId),
    Join(ClusterId),
}

impl Selection {
    pub(crate) fn cluster(self) -> ClusterId {
        let (Self::Resume(cluster) | Self::Found(cluster) | Self::Join(cluster)) = self;
        cluster
    }
}

/// Why a member cannot start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SelectionError {
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Open(#[from] OpenError),
}

/// Selects the cluster that a starting member resumes, founds or joins.
pub(crate) struct ClusterSelector {
    pub(crate) parts: Parts,
    pub(crate) dir: PathBuf,
    pub(crate) identity: Identity,
    /// The directory holds no vote, no entry and no snapshot.
    pub(crate) log_empty: bool,
    /// Whether the settings allow this member to found a cluster if the record has no row.
    pub(crate) may_found: bool,
    pub(crate) link: Arc<dyn Link>,
    /// The addresses of possible members, from the discovery sources.
    pub(crate) search: Search,
    /// Reports to the operator what this member is waiting for.
    pub(crate) tracker: FoundingTracker,
}

/// The peer's cluster, if the peer has log entries.
fn cluster_with_log(hello: &Hello) -> Option<ClusterId> {
    hello.cluster.filter(|_| hello.last.is_some())
}

impl ClusterSelector {
    /// Repeats the decision until a cluster is selected, without a timeout. The result is stored durably in the identity file.
    pub(crate) async fn run(mut self) -> Result<Selection, SelectionError> {
        let started_at = self.parts.clock.now();
        let mut pause = FIRST_PAUSE;
        // The row that the last claim returned, which replaces the next read.
        let mut claimed = None;
        loop {
            let row = match claimed.take() {
                Some(row) => row,
                None if self.log_empty => self.read().await,
                // An existing log determines the cluster, so the record is not needed.
                None => Row::Unknown,
            };
            let (peer_clusters, tried_all) = self.query_peers(started_at).await;
            match decide(&self.view(row, &peer_clusters, tried_all)) {
                Decision::Resume(cluster) => {
                    return Ok(self.report_selection(Selection::Resume(cluster)));
                }
                Decision::Found(cluster) => {
                    self.save_cluster(cluster, true).await?;
                    return Ok(self.report_selection(Selection::Found(cluster)));
                }
                Decision::Join(cluster) => {
                    self.save_cluster(cluster, false).await?;
                    return Ok(self.report_selection(Selection::Join(cluster)));
                }
                Decision::Claim(uuid) => {
                    // `uuid` is set if this member has tried to found a cluster before. The id is saved before the claim, so that
                    // a retry uses the same one, also after a crash.
                    let uuid = uuid.unwrap_or_else(|| mint(&*self.parts.random));
                    self.save_cluster(uuid, true).await?;
                    match self.claim(uuid).await {
                        Row::Unknown => self.wait(Reason::Record, &peer_clusters, &mut pause).await,
                        row => claimed = Some(row),
                    }
                }
                Decision::Wait(reason) => self.wait(reason, &peer_clusters, &mut pause).await,
                Decision::Refuse(reason) => {
                    return Err(SelectionError::Refused(reason.to_string()));
                }
            }
        }
    }

    fn view(&self, row: Row, peer_clusters: &BTreeSet<ClusterId>, tried_all: bool) -> View {
        View {
            member: self.identity.member,
            choice: self.identity.choice,
            log_empty: self.log_empty,
            row,
            peer_clusters: peer_clusters.clone(),
            tried_all,
            may_found: self.may_found,
        }
    }

    fn report_selection(&self, selection: Selection) -> Selection {
        let cluster = selection.cluster();
        let does = match selection {
            Selection::Resume(_) => "rejoins its",
            Selection::Found(_) => "founds a",
            Selection::Join(_) => "joins a",
        };
        tracing::info!(member = %self.identity.member, %cluster, "this member {does} cluster");
        self.tracker.set_cluster(cluster);
        self.tracker.clear_waiting();
        selection
    }

    /// Reads the row, which may be stale. Returns `Unknown` after an error or a timeout.
    async fn read(&self) -> Row {
        let read = timeout(
            self.parts.clock.wait(RECORD_TIMEOUT),
            self.parts.founding.read(),
        );
        match read.await {
            Ok(Ok(Some(row))) => Row::Read(row),
            Ok(Ok(None)) => Row::Missing,
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot read the founding record");
                Row::Unknown
            }
            Err(_) => Row::Unknown,
        }
    }

    /// Tries to insert this member's row, and returns the row that the record then has, whoever wrote it. Unlike the result of a
    /// read, that row is certainly current (`Confirmed`). After `Unknown`, the row may or may not exist.
    async fn claim(&self, uuid: ClusterId) -> Row {
        let founder = self.identity.member;
        let own = Founding { uuid, founder };
        let create = self.parts.founding.create(own);
        match timeout(self.parts.clock.wait(RECORD_TIMEOUT), create).await {
            Ok(Ok(Created::Yes)) => Row::Confirmed(own),
            Ok(Ok(Created::Exists(row))) => Row::Confirmed(row),
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot tell whether this member's founding record was written");
                Row::Unknown
            }
            Err(_) => Row::Unknown,
        }
    }

    /// Returns the clusters for which peers have log entries, and whether every address was tried without a refusal. An
    /// unreachable address counts as tried. A member whose own log has data asks nobody, because that log determines its cluster.
    async fn query_peers(&self, started_at: Duration) -> (BTreeSet<ClusterId>, bool) {
        if !self.log_empty {
            return (BTreeSet::new(), false);
        }
        let mut peer_clusters = self.connected_clusters();
        let (addresses, search_done) = self.search.found();
        // Greet concurrently, so that an unresponsive address does not delay the others.
        let greetings: Vec<_> = addresses
            .into_iter()
            .map(|address| {
                let (link, limit) = (
                    self.link.clone(),
                    self.parts
                        .clock
                        .wait(self.parts.transport.connect_timeout()),
                );
                self.parts.tasks.spawn(async move {
                    let greeted = link.greet(&address, limit).await;
                    (address, greeted)
                })
            })
            .collect();
        let (mut any_refused, mut auth_failed_at) = (false, None);
        for greeting in greetings {
            match greeting.await {
                Ok((_, Ok(hello))) => peer_clusters.extend(cluster_with_log(&hello)),
                // A peer exists and may have a cluster, so this member must not found one. The join secret may be wrong
                // (`Refused::Certificate`), or the peer's cluster may have no leader to admit this member.
                Ok((address, Err(LinkError::Refused(why)))) => {
                    any_refused = true;
                    auth_failed_at =
                        auth_failed_at.or((why == Refused::Certificate).then_some(address));
                }
                Ok((_, Err(_))) | Err(_) => {}
            }
        }
        self.tracker.auth_failed_at(auth_failed_at);
        // More peers may have connected during the greetings.
        peer_clusters.extend(self.connected_clusters());
        let waited = self.parts.clock.now().saturating_sub(started_at);
        (
            peer_clusters,
            !any_refused && (search_done || waited >= DISCOVERY_TIMEOUT),
        )
    }

    /// The clusters for which connected peers have log entries.
    fn connected_clusters(&self) -> BTreeSet<ClusterId> {
        self.link
            .peers()
            .iter()
            .filter_map(cluster_with_log)
            .collect()
    }

    /// Writes the choice to the identity file. `founder` is true if this member founds, or tries to found, the cluster.
    async fn save_cluster(&mut self, cluster: ClusterId, founder: bool) -> Result<(), OpenError> {
        let choice = ClusterChoice { cluster, founder };
        let disk = &*self.parts.disk;
        let took = self.identity.save_cluster(disk, &self.dir, choice)?;
        // The latency of a simulated disk. It is zero on a real one.
        sleep(took).await;
        Ok(())
    }

    /// Waits until the pause ends, discovery completes, or a peer reports a cluster that is not in `peer_clusters`.
    async fn wait(
        &self,
        reason: Reason,
        peer_clusters: &BTreeSet<ClusterId>,
        pause: &mut Duration,
    ) {
        self.tracker.set_waiting(reason.to_string());
        let clock = &self.parts.clock;
        let deadline =
            clock.now() + *pause + pause.mul_f64(self.parts.random.below(500) as f64 / 1e3);
        *pause = (*pause * 2).min(MAX_PAUSE);
        // The second value of `found` is whether every discovery source has answered.
        let was_searching = !self.search.found().1;
        while clock.now() < deadline {
            sleep(clock.wait(PEER_POLL_INTERVAL)).await;
            let search_done = was_searching && self.search.found().1;
            if search_done || !self.connected_clusters().is_subset(peer_clusters) {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests;

//! Helpers for a planned stop.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Store;
use crate::ids::MemberId;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A connection that breaks is usually back within this time.
const RECONNECT_GRACE: Duration = Duration::from_secs(1);

impl Store {
    /// If this member is the only voter, passes its vote to one of `candidates`, so that the cluster outlives it. Candidates must
    /// run a version that has this method. False if the cluster still depends on this member.
    pub async fn pass_vote(&self, candidates: &[MemberId], deadline: Instant) -> bool {
        let core = &self.0.core;
        let is_passed = || core.membership().is_quorum(|voter| voter != core.member());
        if let Some(successor) = self.0.reconciler.successor(candidates) {
            tracing::info!(%successor, "this member is the only voter: transferring its vote");
            self.0.reconciler.pass_vote(successor, deadline).await;
            while !is_passed() && Instant::now() < deadline {
                sleep(core.clock().wait(POLL_INTERVAL)).await;
            }
        }
        is_passed()
    }

    /// Waits until this member is connected neither to a leader nor to a majority of the voters. Its writes cannot succeed
    /// then, so a member that is stopping need not wait for them.
    pub async fn majority_lost(&self) {
        let core = &self.0.core;
        let mut reached = Instant::now();
        while reached.elapsed() < core.clock().wait(RECONNECT_GRACE) {
            sleep(core.clock().wait(POLL_INTERVAL)).await;
            let peers: BTreeSet<_> = core.link().peers().iter().map(|peer| peer.member).collect();
            let is_reached = |voter| voter == core.member() || peers.contains(&voter);
            if core.leader().is_some_and(|leader| peers.contains(&leader))
                || core.membership().is_quorum(is_reached)
            {
                reached = Instant::now();
            }
        }
    }
}

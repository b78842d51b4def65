//! Moves this member's vote to another member before a planned stop.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Store;
use crate::entry::Op;
use crate::error::Error;
use crate::ids::MemberId;
use crate::membership::stopping;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A connection that breaks is usually back within this time.
const RECONNECT_GRACE: Duration = Duration::from_secs(1);

impl Store {
    /// Announces that this run is about to stop. The leader gives its vote to a member that stays, and removes this member unless
    /// it returns within [`crate::MembershipRules::remove_stopped`]. An older leader ignores the announcement.
    pub async fn announce_stop(&self, deadline: Instant) -> Result<(), Error> {
        let run = self.incarnation().ok_or(Error::NotReady)?;
        loop {
            let writes = stopping::announcement(&self.0.core, run);
            match self.propose(Op::Batch(writes), deadline).await {
                Err(Error::Busy | Error::NoQuorum | Error::Unknown(_))
                    if Instant::now() < deadline =>
                {
                    sleep(self.0.core.clock().wait(POLL_INTERVAL)).await;
                }
                outcome => return outcome.map(drop),
            }
        }
    }

    /// After [`Store::announce_stop`], waits until this member has no vote that the leader could move. A sole voter needs
    /// [`Store::pass_vote`] afterwards.
    pub async fn vote_moved(&self) {
        while self.has_movable_vote() {
            sleep(self.0.core.clock().wait(POLL_INTERVAL)).await;
        }
    }

    /// Whether this member is a voter, and enough other members stay for the leader to take its vote away.
    fn has_movable_vote(&self) -> bool {
        let core = &self.0.core;
        let (membership, rows) = (core.membership(), core.machine().members());
        let (voters, stopping) = (membership.all_voters(), stopping::announced(core));
        let mut staying = membership.members();
        staying.retain(|id| !stopping.contains(id) && rows.get(*id).is_some_and(|row| row.live));
        // `membership.voters` lists voter sets: one normally, and two during a change (joint consensus).
        let is_changing = membership.voters.len() > 1;
        let has_replacement = voters.len() >= 3 && !staying.is_subset(&voters);
        voters.contains(&core.member()) && (is_changing || has_replacement || staying.len() >= 3)
    }

    /// If this member is the only voter, passes its vote to one of `candidates`, so that the cluster outlives it. Candidates must
    /// run a version that has this method. Returns `false` if the cluster still depends on this member.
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

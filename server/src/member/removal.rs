//! Removes a member from the cluster permanently. A running member first moves its sessions to the other members.

use std::sync::Arc;
use std::time::Duration;

use eider_admin::operations::cluster::{ClusterDrain, ClusterRemove};
use eider_admin::protocol::Failure;
use eider_base::tasks;
use eider_cluster::Link;
use raft_store::ids::MemberId;
use raft_store::{MemberStatus, Role, Status};
use tokio::time::{Instant, sleep};

use super::commands::{MemberCommands, ask, failure};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The timeout for a removal, which waits for the member's leases to expire.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(20);

impl MemberCommands {
    /// Removes a member. If it is running and the others can do without its vote, it is first asked to shut down gracefully.
    pub(super) async fn remove_member(&self, member: MemberId) -> Result<(), Failure> {
        let status = self.store.status().map_err(failure)?;
        let found = status.members.iter().find(|one| one.member == member);
        if can_stop(&status, member) {
            if member == status.member
                && let Some(other) = self.links().pop()
            {
                // Ask another member to remove this member, because this process exits before the removal completes.
                let member = Some(member.to_string());
                let removing = async move { ask(&other, ClusterRemove { member }).await };
                tasks::spawn(removing);
                return Ok(());
            }
            if let Some(link) = found.and_then(|one| self.link(one)) {
                self.drain(&link).await;
            }
        }
        let deadline = Instant::now() + REMOVAL_TIMEOUT;
        if member == status.member {
            return self.store.leave(deadline).await.map_err(failure);
        }
        let removed = self.store.remove(member, deadline);
        removed.await.map_err(failure)
    }

    /// Asks a member to shut down, and waits. If it does not, it is removed anyway.
    async fn drain(&self, link: &Arc<Link>) {
        ask(link, ClusterDrain { member: None }).await;
        let deadline = Instant::now() + self.config.borrow().stop_time_limit();
        let is_linked = || self.links().iter().any(|known| known.peer == link.peer);
        while is_linked() && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Whether the member can shut down before its removal: it has no Raft vote, or the cluster can replace or spare that vote.
fn can_stop(status: &Status, member: MemberId) -> bool {
    let votes = |one: &&MemberStatus| matches!(one.role, Role::Leader | Role::Voter);
    let can_take_vote = |one: &&MemberStatus| {
        one.role == Role::Learner && one.member != member && one.run.is_some_and(|(_, up)| up)
    };
    let members = || status.members.iter();
    let has_vote = members().filter(votes).any(|one| one.member == member);
    // A cluster with five voters can spare a vote, because it can continue with three.
    !has_vote || members().filter(votes).count() >= 5 || members().any(|one| can_take_vote(&one))
}

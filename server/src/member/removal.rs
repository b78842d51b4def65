//! Removes a member from the cluster permanently. A running member releases its slots first, so that its sessions continue.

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

/// A member that is told to stop has ended by then.
const DRAIN: Duration = Duration::from_secs(30);
/// Between two looks whether it has.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A removal waits for all that the member was granted.
const REMOVAL: Duration = Duration::from_secs(20);

impl MemberCommands {
    /// Removes a member. If it is running and the others can do without its vote, it is first asked to shut down gracefully.
    pub(super) async fn take_out(&self, member: MemberId) -> Result<(), Failure> {
        let status = self.store.status().map_err(failure)?;
        let found = status.members.iter().find(|one| one.member == member);
        if can_go(&status, member) {
            if member == status.member
                && let Some(other) = self.links().pop()
            {
                // This run has ended before it is done.
                let member = Some(member.to_string());
                let removing = async move { ask(&other, ClusterRemove { member }).await };
                tasks::spawn(removing);
                return Ok(());
            }
            if let Some(link) = found.and_then(|one| self.link(one)) {
                self.drain(&link).await;
            }
        }
        let deadline = Instant::now() + REMOVAL;
        if member == status.member {
            return self.store.leave(deadline).await.map_err(failure);
        }
        let removed = self.store.remove(member, deadline);
        removed.await.map_err(failure)
    }

    /// Has a member end. Who does not listen is taken out as it is.
    async fn drain(&self, link: &Arc<Link>) {
        ask(link, ClusterDrain { member: None }).await;
        let deadline = Instant::now() + DRAIN;
        let is_there = || self.links().iter().any(|known| known.peer == link.peer);
        while is_there() && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Whether the others can do without it: where nobody can take its vote it stays, and goes on serving.
fn can_go(status: &Status, member: MemberId) -> bool {
    let votes = |one: &&MemberStatus| matches!(one.role, Role::Leader | Role::Voter);
    let heir = |one: &&MemberStatus| {
        one.role == Role::Learner && one.member != member && one.run.is_some_and(|(_, up)| up)
    };
    let members = || status.members.iter();
    let has_vote = members().filter(votes).any(|one| one.member == member);
    // Five voters may become three.
    !has_vote || members().filter(votes).count() >= 5 || members().any(|one| heir(&one))
}

//! Reads the Raft membership and changes it one step at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::error::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, EmptyNode};

use super::core::Core;
use super::types::{self, to_log_id};
use crate::ids::MemberId;
use crate::log::LogId;

/// No entries are kept for a member that is silent for longer. It gets a snapshot when it returns.
const MAX_SILENCE: Duration = Duration::from_secs(10);

/// The newest membership in the local log, committed or not.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Membership {
    /// One set of voters, or two during a joint configuration. A quorum needs a majority of each set.
    pub(crate) voters: Vec<BTreeSet<MemberId>>,
    pub(crate) learners: BTreeSet<MemberId>,
    /// The id of the membership entry.
    pub(crate) id: Option<LogId>,
}

impl Membership {
    pub(crate) fn is_voter(&self, member: MemberId) -> bool {
        self.voters.iter().any(|voters| voters.contains(&member))
    }

    /// The voters of all configurations.
    pub(crate) fn all_voters(&self) -> BTreeSet<MemberId> {
        self.voters.iter().flatten().copied().collect()
    }

    /// Voters and learners.
    pub(crate) fn members(&self) -> BTreeSet<MemberId> {
        &self.all_voters() | &self.learners
    }

    /// Whether the voters for which `agrees` holds are a majority of each configuration.
    pub(crate) fn is_quorum(&self, agrees: impl Fn(MemberId) -> bool) -> bool {
        let has_majority = |voters: &BTreeSet<MemberId>| {
            voters.iter().filter(|voter| agrees(**voter)).count() > voters.len() / 2
        };
        !self.voters.is_empty() && self.voters.iter().all(has_majority)
    }
}

/// Why a membership change failed or has an unknown outcome.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ChangeError {
    /// The change was not appended, or a later leader truncated it. A joint configuration may remain.
    #[error("this member is not the leader")]
    NotLeader,
    /// The previous change is not committed yet.
    #[error("another change is in progress")]
    UnderWay,
    /// Only a learner can be promoted or removed.
    #[error("the member is not a learner")]
    NoLearner,
    #[error("no voters")]
    NoVoters,
    #[error("the Raft core has stopped")]
    Ended,
}

pub(super) fn configurations(raft_membership: &types::Membership) -> Vec<BTreeSet<MemberId>> {
    let ids = |voters: &BTreeSet<u64>| voters.iter().copied().map(MemberId).collect();
    raft_membership.get_joint_config().iter().map(ids).collect()
}

impl Core {
    pub(crate) fn membership(&self) -> Membership {
        let stored = self
            .raft()
            .server_metrics()
            .borrow()
            .membership_config
            .clone();
        let membership = stored.membership();
        Membership {
            voters: configurations(membership),
            learners: membership.learner_ids().map(MemberId).collect(),
            id: stored.log_id().map(to_log_id),
        }
    }

    /// Each member's highest log index that is known to match. Empty unless this member is the leader.
    pub(crate) fn progress(&self) -> BTreeMap<MemberId, Option<u64>> {
        let metrics = self.raft().data_metrics();
        let metrics = metrics.borrow();
        let replication = metrics.replication.iter().flatten();
        replication
            .map(|(member, matched)| (MemberId(*member), matched.map(|id| id.index)))
            .collect()
    }

    /// The first log index still needed by any member that has responded recently and is not barred (for losing acknowledged
    /// data). A member that is being sent a snapshot needs only the entries after it.
    pub(crate) fn needed(&self) -> Option<u64> {
        let cutoff = self.clock().now().saturating_sub(MAX_SILENCE);
        let progress = self.progress();
        let others = progress
            .iter()
            .filter(|(member, _)| **member != self.member());
        others
            .filter(|(member, _)| !self.is_barred(**member))
            .filter(|(member, _)| self.peers().last_answer(**member) >= Some(cutoff))
            .map(|(member, matched)| (*matched).max(self.peers().snapshot_index(*member)))
            .map(|has| has.map_or(0, |index| index + 1))
            .min()
    }

    /// Adds `member` as a learner. Has no effect if it is a learner or voter already.
    pub(crate) async fn add_learner(&self, member: MemberId) -> Result<(), ChangeError> {
        let nodes = BTreeMap::from([(member.0, EmptyNode {})]);
        self.change(ChangeMembers::AddNodes(nodes)).await
    }

    /// Replaces the voters through a joint configuration. Former voters become learners. Calling it again completes an
    /// interrupted change. It has no timeout, so run it in its own task.
    pub(crate) async fn replace_voters(
        &self,
        voters: BTreeSet<MemberId>,
    ) -> Result<(), ChangeError> {
        let voters = voters.into_iter().map(|member| member.0).collect();
        self.change(ChangeMembers::ReplaceAllVoters(voters)).await
    }

    pub(crate) async fn remove_learner(&self, member: MemberId) -> Result<(), ChangeError> {
        let nodes = BTreeSet::from([member.0]);
        self.change(ChangeMembers::RemoveNodes(nodes)).await
    }

    async fn change(&self, change: ChangeMembers<u64, EmptyNode>) -> Result<(), ChangeError> {
        // `true` keeps former voters as learners.
        match self.raft().change_membership(change, true).await {
            Ok(_) => Ok(()),
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => {
                Err(ChangeError::NotLeader)
            }
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(error))) => {
                Err(match error {
                    ChangeMembershipError::InProgress(_) => ChangeError::UnderWay,
                    ChangeMembershipError::EmptyMembership(_) => ChangeError::NoVoters,
                    ChangeMembershipError::LearnerNotFound(_) => ChangeError::NoLearner,
                })
            }
            Err(RaftError::Fatal(_)) => Err(ChangeError::Ended),
        }
    }
}

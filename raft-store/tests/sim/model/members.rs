//! Checks each membership against the previous one, and that elections and commits have a quorum.
//!
//! This is part of the simulation's reference model. A *configuration* is a set of voters; during a change, a membership is joint
//! and has both the old and the new one, in that order. `reporter` is the member whose event is checked, and an `Err` describes a
//! violation.
//!
//! The model keeps a copy of each member's log and vote, and in `committed` the id of the committed entry at each index.
//! `proposed` has every membership that was ever in a log, with its entry's id, even if that entry was overwritten later.
//! `memberships` has the committed ones in order, each with its index. Memberships name members by id, whereas a `MemberIndex`,
//! also called a number, is a member's position in the simulation.

use std::collections::BTreeSet;
use std::time::Duration;

use raft_store::codec::Reader;
use raft_store::log::{LogId, Vote};
use tokio::time::Instant;

use super::{Checked, MEMBERSHIP, Member, MemberIndex, Model, ensure};

/// After this downtime, the leader must have noticed that a member does not respond.
const DOWNTIME_NOTICED: Duration = Duration::from_secs(4);
/// The entries that a leader may append between its last check of a learner and the promotion.
const SLACK_ENTRIES: u64 = 4;
/// The size of those entries.
const SLACK_BYTES: u64 = 4096;

/// The voters of each configuration, and all members.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Membership {
    pub voters: Vec<BTreeSet<u64>>,
    pub all: BTreeSet<u64>,
}

impl Membership {
    /// Whether these members are a majority of each configuration.
    pub fn is_quorum(&self, is_included: impl Fn(u64) -> bool) -> bool {
        let has_majority = |voters: &BTreeSet<u64>| {
            voters.iter().filter(|voter| is_included(**voter)).count() > voters.len() / 2
        };
        !self.voters.is_empty() && self.voters.iter().all(has_majority)
    }
}

fn ids(reader: &mut Reader<'_>) -> Option<BTreeSet<u64>> {
    let count = reader.varint("count").ok()?;
    (0..count).map(|_| reader.u64("id").ok()).collect()
}

/// Decodes the body of a membership entry, without its tag.
pub(super) fn decode(body: &[u8]) -> Option<Membership> {
    let mut reader = Reader::new(body);
    let count = reader.varint("configurations").ok()?;
    let voters = (0..count).map(|_| ids(&mut reader));
    let voters = voters.collect::<Option<_>>()?;
    let all = ids(&mut reader)?;
    Some(Membership { voters, all })
}

impl Model {
    /// The members of the newest committed membership by number: voters, and all others.
    pub fn voters_and_learners(&self) -> (Vec<BTreeSet<MemberIndex>>, BTreeSet<MemberIndex>) {
        let Some((_, membership)) = self.memberships.last() else {
            return Default::default();
        };
        let number = |id: &u64| self.members.iter().position(|member| member.id == *id);
        let numbers = |ids: &BTreeSet<u64>| ids.iter().filter_map(number).collect();
        let voters: Vec<BTreeSet<MemberIndex>> = membership.voters.iter().map(numbers).collect();
        let mut others: BTreeSet<MemberIndex> = numbers(&membership.all);
        others.retain(|other| !voters.iter().any(|voters| voters.contains(other)));
        (voters, others)
    }

    /// The memberships that may be in effect: the last committed one, and those proposed after it.
    pub fn possible_memberships(&self) -> impl Iterator<Item = &Membership> {
        let last = self.memberships.last().map(|(index, _)| *index);
        let is_not_overwritten = |id: &LogId| {
            self.committed
                .get(&id.index)
                .is_none_or(|known| known == id)
        };
        let proposed = self.proposed.iter();
        let proposed =
            proposed.filter(move |(id, _)| Some(id.index) >= last && is_not_overwritten(id));
        proposed.map(|(_, membership)| membership)
    }

    /// Whether the newest proposed membership is a joint configuration.
    pub fn is_joint(&self) -> bool {
        let newest = self.proposed.iter().max_by_key(|(id, _)| *id);
        newest.is_some_and(|(_, membership)| membership.voters.len() > 1)
    }

    /// How many memberships were committed, and how many were proposed.
    pub fn memberships_seen(&self) -> (usize, usize) {
        (self.memberships.len(), self.proposed.len())
    }

    /// The newest membership in the log of a member, committed or not.
    fn effective_membership(&self, reporter: MemberIndex) -> Option<&Membership> {
        let has = |id: &LogId| match self.members[reporter].log.get(&id.index) {
            Some(known) => known == id,
            // The entry may have been purged from the log. Only committed entries are purged, so it must be the committed one.
            None => self.has(reporter, *id) && self.committed.get(&id.index) == Some(id),
        };
        let proposed = self.proposed.iter().filter(|(id, _)| has(id));
        let newest = proposed.max_by_key(|(id, _)| id.index);
        newest.map(|(_, membership)| membership)
    }

    /// All members, including those that were replaced after losing their disk. Their votes and acknowledgements still count.
    fn all_members_ever(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().chain(&self.replaced_members)
    }

    /// Checks that a new leader has the durable votes of a majority of each configuration.
    pub(super) fn check_election(&self, reporter: MemberIndex, vote: Vote) -> Checked {
        // Voters store the vote as uncommitted, because it becomes committed only when the candidate has won. The model knows
        // only each member's newest vote, so a member with this vote or any later one counts as having granted it.
        let requested = Vote {
            committed: false,
            ..vote
        };
        let granted: BTreeSet<u64> = self
            .all_members_ever()
            .filter(|member| member.vote >= Some(requested))
            .map(|member| member.id)
            .collect();
        let membership = self.effective_membership(reporter);
        let quorum =
            membership.is_some_and(|config| config.is_quorum(|voter| granted.contains(&voter)));
        ensure(quorum, || {
            format!("elected by {granted:?} of {membership:?} as {vote:?}")
        })
    }

    /// Checks that a committed entry is on the disks of a majority, either of the membership
    /// committed before it or of one proposed later.
    pub(super) fn check_durable_on_quorum(&self, id: LogId) -> Checked {
        let holds = |member: &&Member| {
            let durable = member.durable.is_some_and(|last| last.index >= id.index);
            durable && member.has(id)
        };
        let holders: BTreeSet<u64> = self
            .all_members_ever()
            .filter(holds)
            .map(|member| member.id)
            .collect();
        // The index of the newest committed membership at or before the entry. It and all later proposals are candidates.
        let before = self.memberships.iter().rev();
        let before = before
            .map(|(index, _)| *index)
            .find(|index| *index <= id.index);
        let mut candidates = self
            .proposed
            .iter()
            .filter(|(proposed, _)| Some(proposed.index) >= before);
        let quorum =
            candidates.any(|(_, config)| config.is_quorum(|voter| holders.contains(&voter)));
        ensure(quorum, || {
            format!("{id:?} is committed, but durable only on {holders:?}")
        })
    }

    /// Checks and records a leader's new entry, if it is a membership.
    pub(super) fn record_proposed_membership(
        &mut self,
        reporter: MemberIndex,
        id: LogId,
        body: &[u8],
    ) -> Checked {
        if body.first() != Some(&MEMBERSHIP) {
            return Ok(());
        }
        let new = decode(&body[1..]).ok_or("a membership entry cannot be decoded")?;
        let now = Instant::now();
        let old = self
            .effective_membership(reporter)
            .cloned()
            .unwrap_or_default();
        // `learner_since` has the time at which each current learner was added, for `check_promotion`.
        self.learner_since
            .retain(|learner, _| new.all.contains(learner));
        for joined in new.all.difference(&old.all) {
            self.learner_since.insert(*joined, now);
        }
        let voters = |config: &Membership| config.voters.iter().flatten().copied().collect();
        let (old_voters, new_voters): (BTreeSet<u64>, BTreeSet<u64>) = (voters(&old), voters(&new));
        self.check_majority_is_up(&new, now)?;
        // The first membership has no predecessor, and its voters were never learners.
        let promoted = new_voters
            .difference(&old_voters)
            .filter(|_| !old_voters.is_empty());
        let checked = promoted.map(|voter| self.check_promotion(reporter, *voter, now));
        let checked: Checked = checked.collect();
        self.learner_since
            .retain(|learner, _| !new_voters.contains(learner));
        self.proposed.push((id, new));
        checked
    }

    /// If a change of voters begins, checks that a majority of the new voters is up, or went down too recently for the leader to
    /// know. Only a joint membership begins such a change, so others pass.
    fn check_majority_is_up(&self, new: &Membership, now: Instant) -> Checked {
        let [_, voters] = &new.voters[..] else {
            return Ok(());
        };
        let is_up = |member: &&Member| {
            member
                .down_since
                .is_none_or(|since| now - since <= DOWNTIME_NOTICED)
        };
        let voter_members = self
            .members
            .iter()
            .filter(|member| voters.contains(&member.id));
        let up = voter_members.filter(is_up).count();
        ensure(up > voters.len() / 2, || {
            format!("{voters:?} are proposed as voters, but only {up} are up")
        })
    }

    /// Checks that a promoted learner has been one for long enough, and has nearly caught up.
    fn check_promotion(&self, reporter: MemberIndex, learner: u64, now: Instant) -> Checked {
        if let Some(since) = self.learner_since.get(&learner) {
            // The leader's clock may be one percent fast.
            let min_time = self.rules.promote_after.mul_f64(0.98);
            let learner_time = now - *since;
            ensure(learner_time >= min_time, || {
                format!("{learner} is promoted, but was a learner for {learner_time:?} only")
            })?;
        }
        let last = self.last(reporter).map_or(0, |last| last.index);
        let candidate = self.members.iter().find(|member| member.id == learner);
        let last_durable = candidate.and_then(|member| member.durable);
        let next = last_durable.map_or(0, |last_durable| last_durable.index + 1);
        let missing_entries = last.saturating_sub(next);
        let log = self.members[reporter].log.range(next..);
        let bytes = log.map(|(_, id)| self.entries[id].body.len() as u64);
        let bytes: u64 = bytes.sum();
        let is_close = missing_entries <= self.rules.close_entries + SLACK_ENTRIES
            || bytes <= self.rules.close_bytes + SLACK_BYTES;
        ensure(is_close, || {
            format!("{learner} is promoted, but lacks {missing_entries} entries of {bytes} bytes")
        })
    }

    /// Checks and records a committed membership.
    pub(super) fn commit_membership(&mut self, index: u64, new: Membership) -> Checked {
        if let Some((_, old)) = self.memberships.last() {
            // Every quorum of the old membership must intersect every quorum of the new one. Majorities of two sets always
            // intersect if they are together larger than the union of the sets. A quorum has a majority of each configuration, so
            // one such pair of an old and a new configuration is enough.
            let intersects = |one: &BTreeSet<u64>, other: &BTreeSet<u64>| {
                let union = one.union(other).count();
                let (quorum, other_quorum) = (one.len() / 2 + 1, other.len() / 2 + 1);
                quorum + other_quorum > union
            };
            let shares_configuration = new.voters.iter().any(|one| old.voters.contains(one));
            let new_configurations = new.voters.iter();
            let intersects = new_configurations
                .clone()
                .any(|one| old.voters.iter().any(|o| intersects(one, o)));
            ensure(shares_configuration || intersects, || {
                format!("quorums of {old:?} and {new:?} may be disjoint")
            })?;
        }
        // `stable_voter_count` is the number of voters in the last membership that was not joint, or 0 before the first.
        if let [voters] = &new.voters[..] {
            let size = voters.len();
            ensure(matches!(size, 1 | 3 | 5), || {
                format!("{size} voters outside a change, expected 1, 3 or 5: {new:?}")
            })?;
            let min_size = self.stable_voter_count / 2 + 1;
            ensure(self.stable_voter_count == 0 || size >= min_size, || {
                format!(
                    "{size} voters are less than a majority of the previous {}: {new:?}",
                    self.stable_voter_count
                )
            })?;
            self.stable_voter_count = size;
        }
        self.memberships.push((index, new));
        Ok(())
    }

    /// Sets the rules that promotions are checked against: how long a learner must wait, and how far its log may lag.
    pub fn set_rules(&mut self, rules: &raft_store::MembershipRules) {
        self.rules = rules.clone();
    }
}

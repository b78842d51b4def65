//! The leader's view of the cluster, from which the next membership change is computed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::ids::MemberId;

/// Thresholds for membership changes. The defaults are the production values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rules {
    /// A learner can become a voter after it has been caught up and responding for this long.
    pub promote_after: Duration,
    /// A voter that has not responded for this long is lost, and a learner may replace it.
    pub replace_after: Duration,
    /// Five voters return to three after there have been fewer than six members for this long.
    pub shrink_after: Duration,
    /// A dead member is removed permanently after this long.
    pub remove_dead: Duration,
    /// A member without a vote is removed this long after a planned stop, if at least three voters respond.
    pub remove_stopped: Duration,
    /// Above this many dead members, those dead longest are removed early.
    pub dead_kept: usize,
    /// The minimum time before a dead member is removed early.
    pub remove_dead_least: Duration,
    /// A member counts as caught up if it lags by at most this many entries.
    pub close_entries: u64,
    /// A member also counts as caught up if it lags by at most this many bytes.
    pub close_bytes: u64,
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            promote_after: Duration::from_secs(10),
            replace_after: Duration::from_secs(10),
            shrink_after: Duration::from_secs(600),
            remove_dead: Duration::from_secs(24 * 3600),
            remove_stopped: Duration::from_secs(300),
            dead_kept: 16,
            remove_dead_least: Duration::from_secs(60),
            close_entries: 250,
            close_bytes: 1024 * 1024,
        }
    }
}

/// One member's status, as observed by the leader.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct ObservedMember {
    /// Whether its process is live according to the replicated state. `None` if it is not registered.
    pub(crate) live: Option<bool>,
    pub(crate) zone: String,
    /// Whether its version supports the cluster's data format.
    pub(crate) reads_format: bool,
    /// Whether it has responded recently. For a member outside the Raft membership: whether it is connected.
    pub(crate) answering: bool,
    /// How long it has been responding and caught up without interruption.
    pub(crate) steady: Duration,
    /// How long it has been unresponsive.
    pub(crate) silent: Duration,
    /// Its disk has lost acknowledged data, so it receives no more requests.
    pub(crate) barred: bool,
    /// Its removal was requested.
    pub(crate) leaving: bool,
    /// Its latest run has announced a planned stop.
    pub(crate) stopping: bool,
    /// It was permanently removed.
    pub(crate) removed: bool,
}

/// The leader's view of the whole cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct View {
    /// This member.
    pub(crate) leader: MemberId,
    /// One set of voters, or the old and the new set during a joint configuration.
    pub(crate) voters: Vec<BTreeSet<MemberId>>,
    pub(crate) learners: BTreeSet<MemberId>,
    /// Whether the latest membership entry is committed.
    pub(crate) committed: bool,
    /// All members that are registered or in the Raft membership.
    pub(crate) members: BTreeMap<MemberId, ObservedMember>,
    /// How long fewer than six members have been responding.
    pub(crate) small_for: Duration,
    /// The current cluster format, and the highest that all registered members and this build support.
    pub(crate) formats: (u16, u16),
}

impl View {
    /// The voters, or the old voters during a joint configuration.
    pub(crate) fn current_voters(&self) -> &BTreeSet<MemberId> {
        static NOBODY: BTreeSet<MemberId> = BTreeSet::new();
        self.voters.first().unwrap_or(&NOBODY)
    }

    pub(crate) fn is_voter(&self, id: MemberId) -> bool {
        self.voters.iter().any(|voters| voters.contains(&id))
    }

    pub(crate) fn is_in_membership(&self, id: MemberId) -> bool {
        self.is_voter(id) || self.learners.contains(&id)
    }

    /// Whether the member is the leader, or responds and is not barred.
    pub(crate) fn is_alive(&self, id: MemberId) -> bool {
        let seen = self.members.get(&id);
        id == self.leader || seen.is_some_and(|seen| seen.answering && !seen.barred)
    }

    pub(crate) fn alive(&self, among: &BTreeSet<MemberId>) -> usize {
        among.iter().filter(|id| self.is_alive(**id)).count()
    }

    /// Counts the members that have been responding and caught up for `steady` and are staying.
    pub(crate) fn present(&self, steady: Duration, rules: &Rules) -> usize {
        let is_present = |(id, seen): &(&MemberId, &ObservedMember)| {
            let id = **id;
            let is_steady = self.is_in_membership(id) && self.is_alive(id) && seen.steady >= steady;
            is_steady && !self.must_not_vote(id, rules)
        };
        self.members.iter().filter(is_present).count()
    }

    /// Whether the member is removed or due for removal: on request, because it is barred, or because it has expired.
    pub(crate) fn is_departing(&self, id: MemberId, rules: &Rules) -> bool {
        let Some(seen) = self.members.get(&id) else {
            return false;
        };
        seen.removed || seen.leaving || seen.barred || self.is_expired(id, rules)
    }

    /// Whether the member should have no vote, because it is stopping or being removed.
    pub(crate) fn must_not_vote(&self, id: MemberId, rules: &Rules) -> bool {
        self.members.get(&id).is_some_and(|seen| seen.stopping) || self.is_departing(id, rules)
    }

    /// Members being removed that have left the Raft membership but whose run is live. The run must end first, or it
    /// would still rely on its lease while others take over what it owns.
    pub(crate) fn runs_to_end(&self, rules: &Rules) -> impl Iterator<Item = MemberId> {
        let must_end = |(id, seen): &(&MemberId, &ObservedMember)| {
            seen.live == Some(true)
                && !self.is_in_membership(**id)
                && self.is_departing(**id, rules)
        };
        self.members.iter().filter(must_end).map(|(id, _)| *id)
    }

    /// Whether the member has been dead for long enough to be removed. [`Rules`] has the limits.
    pub(crate) fn is_expired(&self, id: MemberId, rules: &Rules) -> bool {
        let Some(seen) = self.members.get(&id) else {
            return false;
        };
        if seen.is_dead()
            && seen.stopping
            && seen.silent >= rules.remove_stopped
            && !self.is_voter(id)
            && self.alive(self.current_voters()) >= 3
        {
            return true;
        }
        if !seen.is_dead() || seen.silent < rules.remove_dead_least {
            return false;
        }
        // Break ties by id, so that exactly `dead_kept` members are kept.
        let is_dead_longer = |(other, theirs): &(&MemberId, &ObservedMember)| {
            theirs.is_dead() && (theirs.silent, *other) >= (seen.silent, &id)
        };
        let dead = self.members.values().filter(|seen| seen.is_dead()).count();
        // Rank 1 has been dead longest. All but the `dead_kept` members with the highest ranks are removed early.
        let rank = self.members.iter().filter(is_dead_longer).count();
        seen.silent >= rules.remove_dead || rank + rules.dead_kept <= dead
    }
}

impl ObservedMember {
    /// Whether it was declared dead and does not respond.
    pub(crate) fn is_dead(&self) -> bool {
        self.live == Some(false) && !self.answering
    }
}

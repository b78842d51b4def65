//! Computes the next membership change as a pure function of the leader's view (`view.rs`).
//!
//! The Raft *membership* consists of *voters*, and of *learners*, which receive the log but do not vote. Raft changes the voters
//! through a *joint configuration*, in which both the old and the new set need a majority. Independently of the membership, each
//! member is *registered* in the replicated state. There, its process is *live* until it is declared dead.
//!
//! The leader also observes each member itself. A member is *answering* if it has responded recently, and *steady* for as long as
//! it has been both answering and caught up. `View::is_alive` means that it is the leader, or is answering and not barred. A
//! member is *stopping* if it has announced a planned stop. It is *departing* if it is removed or due for removal: on request,
//! because it is barred, or because it has been dead for too long. `View::must_not_vote` means stopping or departing.
//!
//! The rules, in order:
//!
//! 1. Complete a joint configuration, or wait for an uncommitted membership. Then permanently remove any barred member (one whose
//!    disk lost acknowledged data).
//! 2. Keep 1, 3 or 5 voters, spread over zones: three once three members are eligible, five from eight members, and three again
//!    below six. Caught-up learners replace unresponsive and leaving voters. The responding new voters must number at least a
//!    majority of the old ones. A leader transfers leadership before it leaves. Two voters exist only while a sole voter hands
//!    over its role; the leader then becomes the sole voter.
//! 3. Remove departing learners from the membership, wait until their process is declared dead, and then remove them permanently
//!    (a tombstone). Add newly registered members as learners.
//! 4. Raise the cluster format once all members support the next one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::view::{ObservedMember, Rules, View};
use crate::ids::MemberId;

#[cfg(test)]
mod tests;

/// The numbers of responding members at which the cluster grows to five voters, and below which it returns to three. The gap
/// between them keeps a member that comes and goes from changing the number of voters each time.
const MIN_MEMBERS_FOR_FIVE: usize = 8;
pub(super) const MIN_MEMBERS_TO_KEEP_FIVE: usize = 6;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Step {
    /// Completes a joint configuration, with these as the new voters.
    Finish(BTreeSet<MemberId>),
    /// Replaces the set of voters.
    Voters(BTreeSet<MemberId>),
    /// Transfers leadership before the leader leaves.
    HandOver(MemberId),
    AddLearner(MemberId),
    RemoveLearner(MemberId),
    /// Writes a tombstone for a member that is barred or outside the Raft membership.
    Remove(MemberId),
    /// Raises the version of the data format that the cluster uses.
    Format(u16),
}

/// The outcome of [`next_step`], with a reason for operators.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Next {
    Do(Step, &'static str),
    /// A change is needed but not possible yet.
    Waits(&'static str),
    Idle,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |f: &mut fmt::Formatter<'_>, ids: &BTreeSet<MemberId>| {
            ids.iter().try_for_each(|id| write!(f, " {id}"))
        };
        match self {
            Self::Finish(voters) => {
                f.write_str("finish the change to the voters")?;
                list(f, voters)
            }
            Self::Voters(voters) => {
                f.write_str("change to the voters")?;
                list(f, voters)
            }
            Self::HandOver(to) => write!(f, "transfer leadership to {to}"),
            Self::AddLearner(id) => write!(f, "add the learner {id}"),
            Self::RemoveLearner(id) => write!(f, "remove the learner {id}"),
            Self::Remove(id) => write!(f, "remove the member {id} permanently"),
            Self::Format(to) => write!(f, "raise the cluster's format to {to}"),
        }
    }
}

impl fmt::Display for Next {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Do(step, reason) => write!(f, "{step}: {reason}"),
            Self::Waits(reason) => write!(f, "waiting: {reason}"),
            Self::Idle => f.write_str("nothing to do"),
        }
    }
}

pub(crate) fn majority(of: usize) -> usize {
    of / 2 + 1
}

/// Decides the next membership change from the leader's view. It has no side effects.
pub(crate) fn next_step(view: &View, rules: &Rules) -> Next {
    // More than one set of voters is a joint configuration, and the last set is the new one.
    if let [_, .., last] = view.voters.as_slice() {
        return if view.committed {
            Next::Do(
                Step::Finish(last.clone()),
                "an earlier change was interrupted",
            )
        } else {
            Next::Waits("a membership change is not committed yet")
        };
    }
    if !view.committed {
        return Next::Waits("a membership change is not committed yet");
    }
    if let Some((step, reason)) = barred_step(view) {
        return Next::Do(step, reason);
    }
    let voters = voter_step(view, rules);
    if let Next::Do(..) = voters {
        return voters;
    }
    // Even if the voters have to wait, the steps of rules 3 and 4 can go ahead.
    let others = [removal_step(view, rules), join_step(view, rules)];
    let others = others.into_iter().flatten().next();
    if let Some((step, reason)) = others.or_else(|| format_step(view)) {
        return Next::Do(step, reason);
    }
    // No step is possible. If the voters need no change, a departing member may still be waiting for its tombstone: `runs_to_end`
    // lists those that have left the membership but are still live.
    match (voters, view.runs_to_end(rules).next()) {
        (Next::Idle, Some(_)) => Next::Waits("the process of a removed member must stop first"),
        (voters, _) => voters,
    }
}

/// A member's suitability as a voter, best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fitness {
    /// A voter that has responded recently, or a learner that is ready to vote.
    Fit,
    /// A voter that is not lost, but is stopping or departing.
    Leaves,
    /// A voter that has not responded for `Rules::replace_after`.
    Lost,
    /// Permanently removed or barred.
    Removed,
}

/// Rates a voter or a ready learner. All other members get `None`, because they cannot be chosen as voters.
fn fitness(view: &View, rules: &Rules, id: MemberId) -> Option<Fitness> {
    let seen = view.members.get(&id)?;
    if !view.is_voter(id) {
        return is_ready(view, rules, id).then_some(Fitness::Fit);
    }
    Some(match () {
        () if seen.removed || seen.barred => Fitness::Removed,
        () if id != view.leader && seen.silent >= rules.replace_after => Fitness::Lost,
        () if view.must_not_vote(id, rules) => Fitness::Leaves,
        () => Fitness::Fit,
    })
}

/// Whether a learner meets all conditions for becoming a voter, except that of having been steady for long enough.
pub(super) fn may_vote(view: &View, rules: &Rules, id: MemberId) -> bool {
    let Some(seen) = view.members.get(&id) else {
        return false;
    };
    view.learners.contains(&id)
        && seen.live == Some(true)
        && seen.reads_format
        && seen.answering
        && !view.must_not_vote(id, rules)
}

/// Whether a learner can become a voter now: it may vote, and has been steady for `Rules::promote_after`. A stopping voter cannot
/// wait that long for its replacement, so while there is one, the learner only needs to be caught up.
fn is_ready(view: &View, rules: &Rules, id: MemberId) -> bool {
    let is_urgent = has_stopping_voter(view);
    let steady = |seen: &ObservedMember| {
        seen.steady >= rules.promote_after || (is_urgent && !seen.steady.is_zero())
    };
    may_vote(view, rules, id) && view.members.get(&id).is_some_and(steady)
}

fn has_stopping_voter(view: &View) -> bool {
    let mut voters = view
        .current_voters()
        .iter()
        .filter_map(|id| view.members.get(id));
    voters.any(|seen| seen.stopping && seen.answering)
}

/// The number of voters that the cluster should have, and the reason.
fn target_voter_count(view: &View, rules: &Rules) -> (usize, &'static str) {
    let voters = view.current_voters();
    let is_fit = |id: &&MemberId| fitness(view, rules, **id) == Some(Fitness::Fit);
    let fit_count = view.members.keys().filter(is_fit).count();
    // A voter stays fit for a while after it has stopped responding. Only the fit members that respond now justify more voters.
    let answering = |id: &&MemberId| is_fit(id) && view.is_alive(**id);
    let answering = view.members.keys().filter(answering).count();
    // Learners that will be ready soon, including those that a new leader has not observed for long enough. Counting them keeps
    // the cluster from shrinking to three voters just before a replacement is ready.
    let is_ready_soon =
        |id: &&MemberId| may_vote(view, rules, **id) && !is_ready(view, rules, **id);
    let ready_soon_count = view.learners.iter().filter(is_ready_soon).count();
    // A voter that is stopping but not departing counts as leaving only if enough fit members remain for three voters.
    let is_leaving = voters.iter().any(|id| view.is_departing(*id, rules))
        || (fit_count >= 3 && has_stopping_voter(view));
    // `present` counts the members that have been steady for the given time and are neither stopping nor departing. `small_for`
    // is how long fewer than `MIN_MEMBERS_TO_KEEP_FIVE` members have responded.
    match voters.len() {
        0..=2 if answering >= 3 => (3, "three members are eligible to vote"),
        2 => (1, "the vote is being transferred"),
        4 if answering < 5 => (3, "the number of voters must be odd"),
        3..=4
            if answering >= 5
                && view.present(rules.promote_after, rules) >= MIN_MEMBERS_FOR_FIVE =>
        {
            (5, "there are eight or more members")
        }
        5.. if view.small_for >= rules.shrink_after => (3, "there are fewer than six members"),
        5.. if is_leaving && fit_count + ready_soon_count < 5 => {
            (3, "a voter is leaving and no member can replace it")
        }
        // The number stays. This reason is shown only if `pick` then chooses different members.
        current if current <= 5 => (current, "a voter is replaced"),
        _ => (5, "at most five voters are needed"),
    }
}

/// Picks the best `size` of the voters and ready learners, always including `required`. Ranks by [`Fitness`], then prefers the
/// leader, the least represented zone, and existing voters. It picks one at a time, because each pick changes which zone is least
/// represented. Unfit voters are picked too if there are not enough fit members.
fn pick(view: &View, rules: &Rules, size: usize, required: Option<MemberId>) -> BTreeSet<MemberId> {
    let rated = |id: &MemberId| fitness(view, rules, *id).map(|fitness| (*id, fitness));
    let mut rated: Vec<_> = view.members.keys().filter_map(rated).collect();
    let mut zones: BTreeMap<&str, usize> = BTreeMap::new();
    let mut picked = BTreeSet::new();
    while picked.len() < size {
        let rank = |(id, fitness): &(MemberId, Fitness)| {
            let zone = zones.get(view.members[id].zone.as_str());
            let leads = *id == view.leader;
            let voters_in_zone = zone.copied().unwrap_or(0);
            let is_required = Some(*id) == required;
            (
                !is_required,
                *fitness,
                !leads,
                voters_in_zone,
                !view.is_voter(*id),
                *id,
            )
        };
        let best = (0..rated.len()).min_by_key(|at| rank(&rated[*at]));
        let Some(best) = best else {
            break;
        };
        let (id, _) = rated.swap_remove(best);
        *zones.entry(&view.members[&id].zone).or_default() += 1;
        picked.insert(id);
    }
    picked
}

/// Rule 2: the next change of voters, or the leadership transfer that must precede it.
fn voter_step(view: &View, rules: &Rules) -> Next {
    let current = view.current_voters();
    let (size, mut reason) = target_voter_count(view, rules);
    let mut next = pick(view, rules, size, None);
    let is_unfit = |id: &&MemberId| fitness(view, rules, **id) != Some(Fitness::Fit);
    // The successor is a voter that stays and can take over the leadership, in case the leader is not among the next voters.
    let successor = |id: &&MemberId| view.is_alive(**id) && !view.must_not_vote(**id, rules);
    // Prefer the voter that has been steady longest, because it will catch up soonest.
    let steady = |id: &&MemberId| view.members.get(id).map(|seen| seen.steady);
    let successors = current.intersection(&next).filter(successor);
    let successor = successors.max_by_key(steady).copied();
    if successor.is_none() {
        // No remaining voter can take over as leader. The leader therefore keeps its vote in this change, and leaves in a later
        // one.
        next = pick(view, rules, size, Some(view.leader));
    }
    if next == *current {
        return match current.iter().find(is_unfit) {
            Some(_) => Next::Waits("no member can replace a lost or leaving voter"),
            None => Next::Idle,
        };
    }
    // If the number stays and all voters are fit, only the zones can have caused the change.
    if next.len() == current.len() && !current.iter().any(|id| is_unfit(&id)) {
        reason = "voters are spread over more zones";
    }
    let alive = view.alive(&next);
    // Rule 2 requires as many responding new voters as a majority of the old ones. With two old voters, both must respond
    // instead, because a change to one voter could never meet that rule.
    let keeps_majority = match current.len() {
        2 => view.alive(current) == 2,
        voters => alive >= majority(voters),
    };
    // The new voters must also be able to form a majority among themselves. Their number can be even if there were too few
    // candidates.
    if next.len().is_multiple_of(2) || !keeps_majority || alive < majority(next.len()) {
        return Next::Waits("changing the voters would leave too few that respond");
    }
    match successor {
        Some(successor) if !next.contains(&view.leader) => {
            Next::Do(Step::HandOver(successor), "the leader is leaving")
        }
        _ => Next::Do(Step::Voters(next), reason),
    }
}

/// Permanently removes a barred member, even without a replacement. Only this leader knows that the member is barred, so the next
/// leader would trust it again. The member's process must be declared dead first, because others then take over what it owns.
fn barred_step(view: &View) -> Option<(Step, &'static str)> {
    let barred = |(_, seen): &(&MemberId, &ObservedMember)| {
        seen.barred && !seen.removed && seen.live != Some(true)
    };
    let (id, _) = view.members.iter().find(barred)?;
    Some((Step::Remove(*id), LOST_DATA_REASON))
}

const LOST_DATA_REASON: &str = "its disk lost acknowledged data";

/// Rule 3: takes a departing learner out of the Raft membership, or writes its tombstone once it is out and dead.
fn removal_step(view: &View, rules: &Rules) -> Option<(Step, &'static str)> {
    let is_leaving = |id: &&MemberId| !view.is_voter(**id) && view.is_departing(**id, rules);
    for id in view.members.keys().filter(is_leaving) {
        let seen = &view.members[id];
        let reason = match () {
            () if seen.removed => "it was removed",
            () if seen.leaving => "its removal was requested",
            () if seen.barred => LOST_DATA_REASON,
            () if seen.stopping => "it was stopped and has not returned",
            () => "it has been dead for too long",
        };
        if view.learners.contains(id) {
            return Some((Step::RemoveLearner(*id), reason));
        }
        if !seen.removed && seen.live != Some(true) {
            return Some((Step::Remove(*id), reason));
        }
    }
    None
}

/// Rule 3: adds a registered member as a learner, if it is live and connected, and its version supports the cluster's format.
fn join_step(view: &View, rules: &Rules) -> Option<(Step, &'static str)> {
    let joins = |id: &&MemberId| {
        let seen = &view.members[*id];
        let can_join = seen.live == Some(true) && seen.answering && seen.reads_format;
        can_join && !view.is_in_membership(**id) && !view.is_departing(**id, rules)
    };
    let id = view.members.keys().find(joins)?;
    Some((Step::AddLearner(*id), "it has registered"))
}

/// Rule 4: raises the format to `common`, the highest that all registered members support.
fn format_step(view: &View) -> Option<(Step, &'static str)> {
    let (current, common) = view.formats;
    let raise = (Step::Format(common), "every member supports it");
    (common > current).then_some(raise)
}

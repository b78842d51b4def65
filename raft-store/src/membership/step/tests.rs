//! Checks that steps are valid and converge, for every view of four members and for selected larger ones.
//!
//! The tests apply membership steps to a view themselves (`after`), without running Raft.
//!
//! `View::voters` normally has one set, and has the old and the new set in a joint configuration. A learner may vote once it has
//! been *steady* (responding and caught up) for 10 s, and a voter is *lost* once it has been silent for 10 s. `View::small_for`
//! is how long fewer than six members have been responding; after 600 s, five voters become three. `View::formats` has the
//! cluster's data format, and the highest one that all members support.
//!
//! A member's `live` says whether the replicated state counts its run as alive, and is `None` if the member is not registered. It
//! is `leaving` if its removal was requested, `barred` if its disk has lost acknowledged data, and `removed` once it has been
//! removed permanently. It is *departing* in all three cases, and also if it has been dead for too long.

mod histories;
mod stopping;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::super::view::{ObservedMember, Rules, View};
use super::{Fitness, Next, Step, fitness, majority, next_step};
use crate::ids::MemberId;

fn ids(ids: impl IntoIterator<Item = u64>) -> BTreeSet<MemberId> {
    ids.into_iter().map(MemberId).collect()
}

/// A healthy member that has been steady for long enough to vote.
fn ready(zone: &str) -> ObservedMember {
    ObservedMember {
        live: Some(true),
        zone: zone.into(),
        reads_format: true,
        answering: true,
        steady: Duration::from_secs(60),
        ..ObservedMember::default()
    }
}

/// A healthy cluster with ids from 1, voters first. Member 1 leads.
fn view(voters: u64, learners: u64) -> View {
    let all = 1..=voters + learners;
    View {
        leader: MemberId(1),
        voters: vec![ids(1..=voters)],
        learners: ids(voters + 1..=voters + learners),
        committed: true,
        members: all.map(|id| (MemberId(id), ready(""))).collect(),
        small_for: Duration::ZERO,
        formats: (1, 1),
    }
}

impl View {
    fn member_mut(&mut self, id: u64) -> &mut ObservedMember {
        self.members.get_mut(&MemberId(id)).expect("a member")
    }

    /// Makes a member dead, and silent for 30 s.
    fn lose(&mut self, id: u64) {
        let seen = self.member_mut(id);
        (seen.answering, seen.live) = (false, Some(false));
        (seen.steady, seen.silent) = (Duration::ZERO, Duration::from_secs(30));
    }

    fn next(&self) -> Next {
        next_step(self, &Rules::default())
    }

    /// The new voters, if the next step changes them.
    fn next_voters(&self) -> Option<BTreeSet<MemberId>> {
        match self.next() {
            Next::Do(Step::Voters(voters), _) => Some(voters),
            _ => None,
        }
    }

    /// The view once `step` has been carried out. A voter that loses its vote becomes a learner.
    fn after(&self, step: &Step) -> Self {
        let mut view = self.clone();
        match step {
            Step::Finish(voters) | Step::Voters(voters) => {
                let all = self.voters.iter().flatten();
                let all: BTreeSet<MemberId> = all.chain(&self.learners).copied().collect();
                view.learners = all.difference(voters).copied().collect();
                view.voters = vec![voters.clone()];
            }
            Step::HandOver(to) => view.leader = *to,
            Step::AddLearner(id) => {
                view.learners.insert(*id);
            }
            Step::RemoveLearner(id) => {
                view.learners.remove(id);
            }
            // A removed member stays in the view for as long as the Raft membership still names it.
            Step::Remove(id) if self.is_in_membership(*id) => {
                let seen = view.member_mut(id.0);
                (seen.live, seen.removed) = (None, true);
            }
            Step::Remove(id) => {
                view.members.remove(id);
            }
            Step::Format(to) => view.formats.0 = *to,
        }
        view
    }

    /// Asserts the safety rules that every step must obey.
    fn check(&self, step: &Step) {
        let rules = Rules::default();
        let is_leaving = |id: &MemberId| self.is_departing(*id, &rules);
        // In a joint configuration, the only valid step is to finish it.
        if let [_, .., last] = self.voters.as_slice() {
            assert_eq!(*step, Step::Finish(last.clone()), "{self:?}");
            return;
        }
        let current = self.current_voters();
        match step {
            Step::Finish(_) => panic!("nothing to finish: {self:?}"),
            Step::Voters(next) => {
                assert!(next.contains(&self.leader), "{next:?} of {self:?}");
                assert!(matches!(next.len(), 1 | 3 | 5), "{next:?} of {self:?}");
                let least = majority(current.len()).max(majority(next.len()));
                assert!(self.alive(next) >= least, "{next:?} of {self:?}");
                assert_ne!(next, current, "{self:?}");
                for new in next.difference(current) {
                    let seen = &self.members[new];
                    let fit = seen.answering && seen.live == Some(true) && !is_leaving(new);
                    let fit =
                        fit && seen.steady >= rules.promote_after && self.learners.contains(new);
                    assert!(fit, "{new} is no voter: {self:?}");
                }
            }
            Step::HandOver(to) => {
                let is_leaving = |id: &MemberId| self.must_not_vote(*id, &rules);
                assert!(is_leaving(&self.leader) && !is_leaving(to) && self.is_alive(*to));
                assert!(current.contains(to), "{self:?}");
            }
            Step::AddLearner(id) => assert!(!self.is_in_membership(*id) && !is_leaving(id)),
            Step::RemoveLearner(id) => assert!(self.learners.contains(id) && is_leaving(id)),
            Step::Remove(id) => {
                let seen = &self.members[id];
                assert!(is_leaving(id) && !seen.removed, "{self:?}");
                assert_ne!(seen.live, Some(true), "its process is still live: {self:?}");
                assert!(seen.barred || !self.is_in_membership(*id), "{self:?}");
            }
            Step::Format(to) => assert!(*to > self.formats.0),
        }
    }

    /// Checks and applies steps until none is left.
    fn settle(&self) -> Self {
        let mut view = self.clone();
        for _ in 0..64 {
            match view.next() {
                Next::Do(step, _) => {
                    view.check(&step);
                    view = view.after(&step);
                }
                Next::Waits(_) | Next::Idle => {
                    // A departing member that has left the Raft membership is removed only after its run has ended. Simulate that
                    // end, which makes further steps possible.
                    let ending: Vec<_> = view.runs_to_end(&Rules::default()).collect();
                    if ending.is_empty() {
                        return view;
                    }
                    ending
                        .iter()
                        .for_each(|id| view.member_mut(id.0).live = Some(false));
                }
            }
        }
        panic!("it does not settle: {self:?}");
    }
}

/// The number of member conditions that `condition` can produce.
const CONDITIONS: usize = 8;

/// A member in one of these conditions, from 0 to 7: healthy, not yet steady, briefly silent, dead, dead for over a day and so
/// due for removal, leaving, removed, and barred.
fn condition(which: usize, zone: &str) -> ObservedMember {
    let mut seen = ready(zone);
    let silent = |seen: &mut ObservedMember, for_seconds| {
        seen.answering = false;
        seen.steady = Duration::ZERO;
        seen.silent = Duration::from_secs(for_seconds);
    };
    match which {
        0 => {}
        1 => seen.steady = Duration::from_secs(3),
        2 => silent(&mut seen, 3),
        3 => {
            silent(&mut seen, 100);
            seen.live = Some(false);
        }
        4 => {
            silent(&mut seen, 90_000);
            seen.live = Some(false);
        }
        5 => seen.leaving = true,
        6 => {
            silent(&mut seen, 100);
            (seen.live, seen.removed) = (None, true);
        }
        _ => {
            silent(&mut seen, 1);
            seen.barred = true;
        }
    }
    seen
}

/// Whether the view is possible: its leader is a healthy voter with a responding quorum.
fn has_viable_leader(view: &View) -> bool {
    let has_quorum = |voters: &BTreeSet<MemberId>| view.alive(voters) >= majority(voters.len());
    let leader = &view.members[&view.leader];
    let is_healthy = leader.answering && !leader.barred && !leader.removed;
    is_healthy && view.is_voter(view.leader) && view.voters.iter().all(has_quorum)
}

#[test]
fn every_view_of_four_members_settles() {
    let zones = ["a", "a", "b", "c"];
    // `code` has one digit per member, which combines a condition with a role: 0 for none, 1 for learner, 2 for voter.
    let kinds = 3 * CONDITIONS;
    let (mut checked, mut changed) = (0, 0);
    for code in 0..kinds.pow(4) {
        let kind_of = |at: usize| code / kinds.pow(at as u32) % kinds;
        let role = |role: usize| (0..4).filter(move |at| kind_of(*at) / CONDITIONS == role);
        let with_role = |role: usize| {
            ids((0..4)
                .filter(|at| kind_of(*at) / CONDITIONS == role)
                .map(|at| at as u64))
        };
        // Only views with an odd number of voters are checked.
        if role(2).count() % 2 == 0 {
            continue;
        }
        let members = (0..4).map(|at| {
            (
                MemberId(at as u64),
                condition(kind_of(at) % CONDITIONS, zones[at]),
            )
        });
        let members: BTreeMap<_, _> = members.collect();
        for leader in with_role(2) {
            let view = View {
                leader,
                voters: vec![with_role(2)],
                learners: with_role(1),
                committed: true,
                members: members.clone(),
                small_for: Duration::from_secs(900),
                formats: (1, 1),
            };
            if !has_viable_leader(&view) {
                continue;
            }
            checked += 1;
            let settled = view.settle();
            changed += usize::from(settled != view);
            assert!(settled.current_voters().len() % 2 == 1);
            assert!(settled.current_voters().len() >= view.current_voters().len().min(3));
            let rules = Rules::default();
            // `Fitness` is ordered from best to worst, so this also covers removed and barred voters.
            let is_lost = |id: &MemberId| fitness(&settled, &rules, *id) >= Some(Fitness::Lost);
            let fit = |id: &MemberId| fitness(&settled, &rules, *id) == Some(Fitness::Fit);
            let is_replaceable =
                settled.current_voters().iter().any(is_lost) && settled.learners.iter().any(fit);
            assert!(!is_replaceable, "a lost voter stays: {settled:?}");
        }
    }
    assert!(checked > 50_000 && changed > 10_000, "{checked}, {changed}");
}

#[test]
fn one_becomes_three_and_three_five() {
    assert_eq!(view(1, 1).next(), Next::Idle);
    assert_eq!(view(1, 2).next_voters(), Some(ids(1..=3)));
    assert_eq!(view(3, 4).next(), Next::Idle);
    assert_eq!(view(3, 5).next_voters(), Some(ids(1..=5)));
    // A new member does not count yet: it may be replacing one whose failure is still undetected.
    let mut one_fresh = view(3, 5);
    one_fresh.member_mut(8).steady = Duration::ZERO;
    assert_eq!(one_fresh.next(), Next::Idle);
    let mut fewer = view(5, 0);
    assert_eq!(fewer.next(), Next::Idle);
    fewer.small_for = Duration::from_secs(600);
    assert_eq!(fewer.next_voters(), Some(ids(1..=3)));
}

#[test]
fn of_two_voters_the_leader_keeps_the_vote() {
    assert_eq!(view(2, 0).next_voters(), Some(ids([1])));
    assert_eq!(view(2, 1).next_voters(), Some(ids(1..=3)));
}

/// A new leader has not yet observed any learner for ten seconds. That must not reduce five voters to three.
#[test]
fn a_new_leader_waits_for_learners_to_be_steady() {
    let mut view = view(5, 4);
    view.member_mut(2).leaving = true;
    (6..=9).for_each(|id| view.member_mut(id).steady = Duration::from_secs(1));
    assert!(matches!(view.next(), Next::Waits(_)), "{}", view.next());
    view.member_mut(7).steady = Duration::from_secs(10);
    assert_eq!(view.next_voters(), Some(ids([1, 3, 4, 5, 7])));
    // With no replacement in sight, the cluster shrinks to three voters.
    (6..=9).for_each(|id| view.lose(id));
    assert_eq!(view.next_voters(), Some(ids([1, 3, 4])));
}

#[test]
fn responding_new_voters_must_be_a_majority_of_the_old() {
    let mut view = view(5, 0);
    view.small_for = Duration::from_secs(600);
    // Only two of the three new voters would respond, which is less than a majority of the old five.
    view.member_mut(2).answering = false;
    view.member_mut(2).silent = Duration::from_secs(3);
    assert!(matches!(view.next(), Next::Waits(_)));
    view.lose(2);
    assert_eq!(view.next_voters(), Some(ids([1, 3, 4])));
}

#[test]
fn a_learner_behind_is_no_voter() {
    let mut view = view(1, 2);
    view.member_mut(3).steady = Duration::from_secs(9);
    assert_eq!(view.next(), Next::Idle);
}

#[test]
fn a_lost_voter_is_replaced_in_one_change() {
    let mut view = view(3, 1);
    view.lose(2);
    assert_eq!(view.next_voters(), Some(ids([1, 3, 4])));
    view.member_mut(4).steady = Duration::ZERO;
    assert!(matches!(view.next(), Next::Waits(_)));
}

#[test]
fn a_voter_that_was_heard_a_moment_ago_keeps_its_place() {
    let mut view = view(3, 1);
    view.member_mut(2).answering = false;
    view.member_mut(2).silent = Duration::from_secs(6);
    assert_eq!(view.next(), Next::Idle);
}

#[test]
fn the_leader_hands_over_before_it_leaves() {
    let mut leaves = view(3, 1);
    leaves.member_mut(1).leaving = true;
    // Member 2 responds, but has not caught up.
    leaves.member_mut(2).steady = Duration::ZERO;
    let Next::Do(Step::HandOver(to), _) = leaves.next() else {
        panic!("{}", leaves.next());
    };
    assert_eq!(to, MemberId(3));
    leaves.member_mut(2).steady = Duration::from_secs(60);
    leaves.leader = to;
    assert_eq!(leaves.next_voters(), Some(ids(2..=4)));
    // A sole voter cannot leave until three other members can vote.
    let mut alone = view(1, 1);
    alone.member_mut(1).leaving = true;
    assert!(matches!(alone.next(), Next::Waits(_)));
    let mut alone = view(1, 3);
    alone.member_mut(1).leaving = true;
    let settled = alone.settle();
    assert_eq!(settled.current_voters(), &ids(2..=4));
    assert!(!settled.members.contains_key(&MemberId(1)));
}

#[test]
fn a_leaving_member_is_not_added() {
    let mut view = view(3, 0);
    view.members.insert(MemberId(4), ready(""));
    assert_eq!(
        view.next(),
        Next::Do(Step::AddLearner(MemberId(4)), "it has registered")
    );
    view.member_mut(4).leaving = true;
    assert_eq!(view.settle().current_voters(), &ids(1..=3));
    assert!(
        matches!(view.next(), Next::Waits(_)),
        "its process must stop first"
    );
    view.member_mut(4).live = Some(false);
    assert!(matches!(view.next(), Next::Do(Step::Remove(_), _)));
}

#[test]
fn a_voter_of_three_is_not_removed_without_another() {
    let mut view = view(3, 0);
    view.member_mut(3).leaving = true;
    assert!(matches!(view.next(), Next::Waits(_)));
}

#[test]
fn a_barred_member_is_removed_once_its_run_is_dead() {
    let mut view = view(3, 0);
    view.member_mut(3).barred = true;
    assert!(matches!(view.next(), Next::Waits(_)), "{}", view.next());
    view.lose(3);
    assert!(matches!(
        view.next(),
        Next::Do(Step::Remove(MemberId(3)), _)
    ));
    let settled = view.settle();
    assert!(settled.members[&MemberId(3)].removed);
    assert_eq!(
        settled.current_voters(),
        &ids(1..=3),
        "nobody can take its place"
    );
}

#[test]
fn zones_are_spread() {
    let mut view = view(3, 2);
    for (id, zone) in [(1, "a"), (2, "a"), (3, "b"), (4, "b"), (5, "c")] {
        view.member_mut(id).zone = zone.into();
    }
    assert_eq!(view.next_voters(), Some(ids([1, 3, 5])));
}

/// Five voters out of eight members are spread 2-2-1 over three zones, regardless of their ids.
#[test]
fn five_are_spread_over_three_zones() {
    for turn in 0..8u64 {
        let mut view = view(3, 5);
        for id in 1..=8 {
            view.member_mut(id).zone = format!("zone {}", (id * 3 + turn) % 8 % 3);
        }
        let voters = view.settle().current_voters().clone();
        let mut zones: BTreeMap<&str, usize> = BTreeMap::new();
        for voter in &voters {
            *zones.entry(&view.members[voter].zone).or_default() += 1;
        }
        assert!(zones.values().all(|voters| *voters <= 2), "{zones:?}");
        assert_eq!((voters.len(), zones.len()), (5, 3));
    }
}

#[test]
fn churn_is_bounded() {
    let mut view = view(3, 40);
    for id in 4..=43 {
        view.lose(id);
        view.member_mut(id).silent = Duration::from_secs(100 + id);
    }
    let settled = view.settle();
    assert_eq!(settled.members.len(), 3 + Rules::default().dead_kept);
    assert!(!settled.members.contains_key(&MemberId(43)), "longest dead");
}

#[test]
fn long_dead_members_are_removed() {
    let mut view = view(3, 1);
    view.lose(4);
    assert_eq!(view.next(), Next::Idle);
    view.member_mut(4).silent = Rules::default().remove_dead;
    assert!(!view.settle().members.contains_key(&MemberId(4)));
}

#[test]
fn the_format_rises_last() {
    let mut view = view(1, 2);
    view.formats = (1, 2);
    assert!(view.next_voters().is_some());
    assert_eq!(view.settle().formats, (2, 2));
}

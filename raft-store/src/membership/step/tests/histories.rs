//! Checks that membership changes are safe and converge while members randomly join, fail and leave.
//!
//! The helpers are in the parent module: `next` computes the step, `check` asserts its safety rules, `after` applies it, and
//! `settle` repeats this until no step is left. `view(1, 0)` is a cluster of one voter and no learners, and `ready(zone)` is a
//! healthy member.
//!
//! A member is `answering` if it responds to the leader, and `silent` is how long it has not. `live` is what the replicated state
//! says: `Some(false)` once its process is declared dead. `steady` is how long it has been responding and caught up. `present`
//! counts the members that respond and are not leaving.
//!
//! The voters are spread over as many zones as possible. A cluster grows from one voter to three at three members, and to five at
//! eight. It returns to three voters when it has had fewer than six members for 600 s; `small_for` is that time.
//!
//! Raft changes the voters with two log entries. Between them, the configuration is joint: `View::voters` has both the old and
//! the new set. If the change is interrupted there, the next step must complete it.

use super::*;
use crate::membership::step::MIN_MEMBERS_TO_KEEP_FIVE;
use crate::state::test_random::Random;

/// A simulated cluster whose members randomly join, fail and leave. The leader observes it every ten seconds.
struct History {
    random: Random,
    view: View,
    next_id: u64,
    max_members: usize,
    /// Changes that were interrupted between their two entries.
    interrupted_changes: usize,
}

impl History {
    fn new(seed: u64) -> Self {
        Self {
            random: Random::new(seed),
            view: view(1, 0),
            next_id: 2,
            max_members: 1 + seed as usize % 12,
            interrupted_changes: 0,
        }
    }

    fn pick_member(&mut self, which: impl Fn(&View, MemberId) -> bool) -> Option<MemberId> {
        let view = &self.view;
        let all: Vec<_> = view.members.keys().filter(|id| which(view, **id)).collect();
        let at = self.random.below(all.len().max(1) as u64) as usize;
        all.get(at).map(|id| **id)
    }

    /// Lets a member join, fail, come back, or request or cancel its removal, or makes another voter the leader.
    fn random_event(&mut self) {
        let members = self.view.members.len();
        match self.random.below(10) {
            0..=2 if members < self.max_members => {
                let zone = ["a", "b", "c"][self.random.below(3) as usize];
                let id = MemberId(self.next_id);
                self.next_id += 1;
                let new = ObservedMember {
                    steady: Duration::ZERO,
                    ..ready(zone)
                };
                self.view.members.insert(id, new);
            }
            3..=4 => {
                if let Some(id) = self.pick_member(|_, _| true) {
                    self.view.member_mut(id.0).answering = false;
                }
            }
            5..=7 => {
                if let Some(id) = self.pick_member(|view, id| !view.members[&id].answering) {
                    let seen = self.view.member_mut(id.0);
                    // A member that was removed permanently cannot come back.
                    let back = !seen.removed;
                    (seen.answering, seen.live) = (back, back.then_some(true));
                }
            }
            8 => {
                if let Some(id) = self.pick_member(|_, _| true) {
                    let leaving = &mut self.view.member_mut(id.0).leaving;
                    *leaving = !*leaving;
                }
            }
            _ => {
                if let Some(id) = self.pick_member(|view, id| view.is_voter(id)) {
                    self.view.leader = id;
                }
            }
        }
    }

    fn time_passes(&mut self) {
        let interval = Duration::from_secs(10);
        for seen in self.view.members.values_mut() {
            if seen.answering {
                (seen.steady, seen.silent) = (seen.steady + interval, Duration::ZERO);
            } else {
                (seen.steady, seen.silent) = (Duration::ZERO, seen.silent + interval);
                // One interval of silence is enough to be declared dead.
                seen.live = seen.live.map(|live| live && seen.silent < interval);
            }
        }
        let present = self.view.present(Duration::ZERO, &Rules::default());
        self.view.small_for = if present < MIN_MEMBERS_TO_KEEP_FIVE {
            self.view.small_for + interval
        } else {
            Duration::ZERO
        };
    }

    /// Takes one step, and leaves a third of the voter changes in their joint configuration. If the leader is not a healthy voter
    /// with a quorum, this only looks for a member that is, in place of an election.
    fn step(&mut self) {
        if !has_viable_leader(&self.view) {
            let voters: Vec<_> = self.view.members.keys().copied().collect();
            for id in voters {
                self.view.leader = id;
                if has_viable_leader(&self.view) {
                    return;
                }
            }
            return;
        }
        let Next::Do(step, _) = self.view.next() else {
            return;
        };
        self.view.check(&step);
        let joint = matches!(&step, Step::Voters(_)) && self.random.below(3) == 0;
        match step {
            Step::Voters(next) if joint => {
                self.interrupted_changes += 1;
                self.view.learners = self.view.learners.difference(&next).copied().collect();
                self.view.voters.push(next);
            }
            step => self.view = self.view.after(&step),
        }
    }
}

#[test]
fn random_histories_converge() {
    let (mut threes, mut fives, mut joints) = (0, 0, 0);
    for seed in 0..400 {
        let mut history = History::new(seed);
        for _ in 0..120 {
            history.random_event();
            history.time_passes();
            history.step();
        }
        joints += history.interrupted_changes;
        // End all faults: every remaining member becomes healthy.
        let view = &mut history.view;
        for seen in view.members.values_mut() {
            if !seen.removed {
                *seen = ready(&seen.zone);
            }
        }
        view.small_for = Duration::ZERO;
        view.leader = *view.current_voters().first().expect("a voter");
        let mut converged = view.settle();
        assert_eq!(converged.next(), Next::Idle, "seed {seed}");
        let present = converged.present(Duration::ZERO, &Rules::default());
        let voters = converged.current_voters().len();
        // The number of voters depends on the history too: three voters stay if members leave, and five stay for 600 s.
        match present {
            0..=2 => assert!(voters == 1 || voters == 3, "seed {seed}"),
            3..=7 => assert!(voters == 3 || voters == 5, "seed {seed}: {converged:?}"),
            _ => assert_eq!(voters, 5, "seed {seed}: {converged:?}"),
        }
        converged.small_for = Duration::from_secs(600);
        if present < MIN_MEMBERS_TO_KEEP_FIVE {
            converged = converged.settle();
            assert!(converged.current_voters().len() <= 3, "seed {seed}");
        }
        threes += usize::from(voters == 3);
        fives += usize::from(voters == 5);
        // No zone may lack a voter while another has two.
        let zones = converged
            .current_voters()
            .iter()
            .map(|id| &converged.members[id].zone);
        let zones: BTreeSet<_> = zones.collect();
        let all_zones = converged.members.values().map(|seen| &seen.zone);
        let all_zones: BTreeSet<_> = all_zones.collect();
        let most = all_zones.len().min(converged.current_voters().len());
        assert!(zones.len() >= most, "seed {seed}: {converged:?}");
    }
    // The histories must have covered both sizes, and interrupted changes.
    assert!(
        threes > 20 && fives > 20 && joints > 200,
        "{threes}, {fives}, {joints}"
    );
}

//! Checks the steps for members that have announced a planned stop.
//!
//! `view(voters, learners)` builds a healthy cluster, and `settle` applies steps until none is left.

use super::*;

#[test]
fn while_three_members_stay_they_get_all_votes() {
    for (voters, learners) in [(1, 3), (3, 1), (3, 4), (5, 0), (5, 3)] {
        let size = voters + learners;
        // Each bit of `chosen` selects one member to stop.
        for chosen in 1..1u64 << size {
            let stopping = ids((1..=size).filter(|id| (chosen >> (id - 1)) & 1 == 1));
            let mut before = view(voters, learners);
            for id in &stopping {
                before.member_mut(id.0).stopping = true;
            }
            let after = before.settle();
            assert_eq!(after.members.len() as u64, size, "{after:?}");
            match size - stopping.len() as u64 {
                0 => assert_eq!(after.voters, before.voters),
                1 | 2 => assert_eq!(after.current_voters().len() as u64, voters),
                _ => assert!(after.current_voters().is_disjoint(&stopping), "{after:?}"),
            }
        }
    }
}

#[test]
fn a_stopped_member_is_removed_early_unless_it_is_needed() {
    let members_left = |mut view: View, id, stopping, seconds| {
        view.lose(id);
        view.member_mut(id).stopping = stopping;
        view.member_mut(id).silent = Duration::from_secs(seconds);
        view.settle().members.len()
    };
    // A stopped learner is removed after 300 s, if at least three voters respond.
    assert_eq!(members_left(view(3, 1), 4, true, 300), 3);
    assert_eq!(members_left(view(3, 1), 4, true, 299), 4);
    assert_eq!(members_left(view(3, 1), 4, false, 300), 4);
    assert_eq!(members_left(view(3, 0), 3, true, 300), 3);
    assert_eq!(members_left(view(1, 1), 2, true, 300), 2);
}

//! Tests which copy of a session a member restores, when its slot arrives by a move, by a failover, or by both.

use std::time::Duration;

use eider_core::peers::messages::{DepartedSession, MirrorState};
use eider_core::sessions::SessionHandle;

use super::*;
use crate::stream_management::StreamManagement;

const OLD: Run = 1;
const NEXT: Run = 2;
const STANDBY: Run = 3;
const EPOCH: u64 = 10;
/// The counts of handled stanzas by which the tests tell the copies apart.
const HANDED_OVER: u32 = 5;
const MIRRORED: u32 = 6;

fn slot() -> Slot {
    Slot::of(0, "a@h")
}

fn saved_json() -> String {
    let full = "a@h/1".parse().expect("a full JID");
    let handle = SessionHandle::new(full, None, None, eider_base::clock::now(), 1_000);
    let mut sm = StreamManagement::new(None, Duration::from_secs(60));
    sm.handled = HANDED_OVER;
    serde_json::to_string(&Saved::of(&handle, &sm, "PLAIN")).expect("JSON")
}

fn mirror(mirrors: &Mirrors, home: Run) {
    let state = MirrorState {
        slot: slot(),
        resumption_id: "id".into(),
        account: 1,
        saved_json: saved_json(),
    };
    let update = MirrorUpdate {
        key: home,
        state: Some(state),
        is_whole: true,
        handled: MIRRORED,
        ..MirrorUpdate::default()
    };
    assert!(mirrors.take(home, update));
}

/// A member that had the session's mirror, and has then received its handover from `OLD` to `NEXT`.
fn after_handover() -> Mirrors {
    let mirrors = Mirrors::default();
    mirror(&mirrors, OLD);
    let session = DepartedSession {
        key: OLD,
        id: "id".into(),
        account: Some(1),
        saved_json: saved_json(),
    };
    let handover = Handover {
        slot: slot(),
        epoch: EPOCH,
        next_home: NEXT,
        sessions: vec![session],
    };
    mirrors.hold(OLD, handover);
    mirrors
}

/// The count and the flag `is_unsure` of each session that `own` inherits from `home`, and whether there can be no others.
fn inherit(mirrors: &Mirrors, own: Run, home: Run, state: RunState) -> (Vec<(u32, bool)>, bool) {
    let mut previous = View::default();
    previous.homes[slot().index()] = home;
    let state_of = |run| if run == home { state } else { RunState::Alive };
    let inheritance = mirrors.inherit(own, &[slot()].into(), &previous, state_of);
    let sessions = inheritance.sessions.iter();
    let sessions = sessions.map(|one| (one.saved.handled, one.saved.is_unsure));
    (sessions.collect(), inheritance.is_complete)
}

#[test]
fn a_copy_is_exact_only_if_no_failed_home_can_have_served_the_session() {
    for (own, home, state, is_unsure, is_complete) in [
        (NEXT, OLD, RunState::Alive, false, true),
        // The move was cancelled.
        (OLD, OLD, RunState::Alive, false, true),
        (NEXT, OLD, RunState::Left, false, false),
        (NEXT, OLD, RunState::Failed, true, false),
        (STANDBY, NEXT, RunState::Failed, true, false),
        (OLD, NEXT, RunState::Failed, true, false),
    ] {
        let inherited = inherit(&after_handover(), own, home, state);
        let expected = (vec![(HANDED_OVER, is_unsure)], is_complete);
        assert_eq!(inherited, expected, "{own} from {home}, {state:?}");
    }
}

#[test]
fn a_new_mirror_replaces_the_copy_for_good() {
    for (has_ended, expected) in [(false, vec![(MIRRORED, true)]), (true, vec![])] {
        let mirrors = after_handover();
        mirror(&mirrors, NEXT);
        if has_ended {
            mirrors.remove(NEXT, NEXT);
        }
        let (sessions, _) = inherit(&mirrors, STANDBY, NEXT, RunState::Failed);
        assert_eq!(sessions, expected);
    }
}

#[test]
fn only_a_later_opening_of_the_slot_outdates_the_copy() {
    for (revision, remaining) in [(EPOCH, 1), (EPOCH + 1, 0)] {
        let mirrors = after_handover();
        mirrors.finish_handover(&[slot()].into(), revision);
        let (sessions, _) = inherit(&mirrors, STANDBY, NEXT, RunState::Failed);
        assert_eq!(sessions.len(), remaining);
    }
}

#[test]
fn a_stop_saves_only_the_copies_that_this_run_should_have_restored() {
    for (own, home, opened_at, expected) in [
        (OLD, OLD, EPOCH, 1),
        (NEXT, NEXT, 0, 1),
        (OLD, NEXT, EPOCH, 0),
        (NEXT, OLD, 0, 0),
        (STANDBY, STANDBY, 0, 0),
        // The copy has arrived after the slot was opened.
        (NEXT, NEXT, EPOCH + 1, 0),
    ] {
        let mut view = View::default();
        view.homes[slot().index()] = home;
        let stranded = after_handover().take_stranded(own, &view, |_| opened_at);
        assert_eq!(stranded.len(), expected, "{own}, with the slot at {home}");
    }
}

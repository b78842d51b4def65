//! Who waits for whom, when two members give their slots to each other and their sessions write to each other.
//!
//! Member 0 begins with slot 0 and its session, member 1 with slot 1. Nothing times out, so a ring of waits shows as a
//! state that is stuck. Also wanted: what a session sends from its new home does not overtake its earlier parcels.
//! A gate has one parcel under way here, answered at once; `gates.rs` has the rest.

use crate::models::explorer::{Model, STUCK, Steps, fails, holds};

const OVERTAKEN: &str = "a session's parcel overtakes one that it sent from its old home";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Guard {
    /// Sessions finish their inboxes while their slot is still open.
    InboxesFirst,
    /// What they sent and did not wait for is taken before the slot closes, too.
    TellsFirst,
    /// With a closed slot a home waits for answers only, of which a bounce is one: never for what its gates hold.
    BounceIsAnswer,
    /// A member applies the table and opens slots also while it gives others away.
    FollowMeanwhile,
}

#[derive(Debug)]
struct Ring {
    off: &'static [Guard],
    /// What each session sends, in order.
    script: [Kind; 2],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Kind {
    /// Its session waits for the answer.
    Ask,
    /// Nobody waits. Its receiver replies, as to a probe.
    Tell,
    /// It comes from work in the slot, so it can arise until the slot closes.
    Reply,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Parcel {
    kind: Kind,
    number: u8,
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Gate {
    parcels: Vec<Parcel>,
    /// The revision under which the first is outstanding.
    sent: Option<u8>,
    least_view: u8,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
enum Phase {
    #[default]
    Serves,
    Stopped,
    Closed,
    Saved,
    Given,
    Arrived,
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Slot {
    phase: Phase,
    /// How many parcels its session has sent, and how many of them were taken.
    sent: u8,
    taken: u8,
    waits: bool,
    /// The revision that moved it.
    moved: Option<u8>,
    /// The gates towards the other slot: of its first home, and of its second.
    gates: [Gate; 2],
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct State {
    slots: [Slot; 2],
    views: [u8; 2],
    revision: u8,
    overtaken: bool,
}

impl State {
    fn home(&self, slot: usize, revision: u8) -> usize {
        match self.slots[slot].moved {
            Some(moved) if moved <= revision => 1 - slot,
            _ => slot,
        }
    }

    fn server(&self, slot: usize) -> Option<usize> {
        match self.slots[slot].phase {
            Phase::Serves | Phase::Stopped => Some(slot),
            Phase::Arrived => Some(1 - slot),
            _ => None,
        }
    }

    fn send(&mut self, from: usize, kind: Kind) {
        let slot = &mut self.slots[from];
        let number = if kind == Kind::Reply { 0 } else { slot.sent };
        let gate = &mut slot.gates[usize::from(slot.phase == Phase::Arrived)];
        gate.parcels.push(Parcel { kind, number });
    }

    fn take(&mut self, from: usize, parcel: Parcel) {
        let slot = &mut self.slots[from];
        if parcel.kind != Kind::Reply {
            slot.taken += 1;
            self.overtaken |= parcel.number != slot.taken;
        }
        match parcel.kind {
            Kind::Ask => slot.waits = false,
            Kind::Tell => self.send(1 - from, Kind::Reply),
            Kind::Reply => {}
        }
    }
}

impl Ring {
    fn on(&self, guard: Guard) -> bool {
        !self.off.contains(&guard)
    }

    fn session(&self, now: &State, at: usize, steps: &mut Steps<State>) {
        let slot = &now.slots[at];
        let reads = matches!(slot.phase, Phase::Serves | Phase::Arrived) && !slot.waits;
        if reads && let Some(&kind) = self.script.get(slot.sent as usize) {
            steps.must(format_args!("session {at} sends: {kind:?}"), |next| {
                next.slots[at].sent += 1;
                next.slots[at].waits = kind == Kind::Ask;
                next.send(at, kind);
            });
        }
    }

    fn gate(&self, now: &State, from: usize, which: usize, steps: &mut Steps<State>) {
        let gate = &now.slots[from].gates[which];
        let Some(&parcel) = gate.parcels.first() else {
            return;
        };
        let (member, slot, kind) = (from ^ which, 1 - from, parcel.kind);
        let Some(revision) = gate.sent else {
            let view = now.views[member];
            if view >= gate.least_view {
                steps.must(
                    format_args!(
                        "member {member} sends the {kind:?} for slot {slot} under view {view}"
                    ),
                    |next| {
                        next.slots[from].gates[which].sent = Some(view);
                        next.slots[from].gates[which].least_view = 0;
                    },
                );
            }
            return;
        };
        let to = now.home(slot, revision);
        if now.views[to] < revision {
            return;
        }
        let serves = now.server(slot) == Some(to);
        let verb = if serves { "takes" } else { "bounces" };
        steps.must(
            format_args!("member {to} {verb} the {kind:?} for slot {slot}"),
            |next| {
                let gate = &mut next.slots[from].gates[which];
                gate.sent = None;
                if serves {
                    gate.parcels.remove(0);
                    next.take(from, parcel);
                } else {
                    gate.least_view = revision + 1;
                }
            },
        );
    }

    fn gives(&self, now: &State, at: usize, steps: &mut Steps<State>) {
        let slot = &now.slots[at];
        let gate = &slot.gates[0];
        let tells = gate.parcels.iter().any(|parcel| parcel.kind == Kind::Tell);
        let busy =
            slot.waits && self.on(Guard::InboxesFirst) || tells && self.on(Guard::TellsFirst);
        let answered = match self.on(Guard::BounceIsAnswer) {
            true => gate.sent.is_none(),
            false => gate.parcels.is_empty(),
        };
        let (phase, what) = match slot.phase {
            Phase::Serves => (Phase::Stopped, "stops its session"),
            Phase::Stopped if !busy => (Phase::Closed, "closes its slot"),
            Phase::Closed if !slot.waits => (Phase::Saved, "saves its session"),
            // A compare-and-set that fails is made again over the newer revision.
            Phase::Saved if answered && now.views[at] == now.revision => {
                (Phase::Given, "writes the table")
            }
            _ => return,
        };
        steps.add(
            phase != Phase::Stopped,
            format_args!("member {at} {what}"),
            |next| {
                next.slots[at].phase = phase;
                if phase == Phase::Given {
                    next.revision += 1;
                    next.slots[at].moved = Some(next.revision);
                }
            },
        );
    }

    fn follows(&self, now: &State, at: usize, steps: &mut Steps<State>) {
        let gives = matches!(now.slots[at].phase, Phase::Stopped | Phase::Closed);
        if now.views[at] < now.revision && (!gives || self.on(Guard::FollowMeanwhile)) {
            let view = now.views[at] + 1;
            steps.must(
                format_args!("member {at} applies revision {view}"),
                |next| {
                    next.views[at] = view;
                    if now.slots[1 - at].moved == Some(view) {
                        next.slots[1 - at].phase = Phase::Arrived;
                    }
                },
            );
        }
    }
}

impl Model for Ring {
    type State = State;

    fn start(&self) -> State {
        State::default()
    }

    fn steps(&self, now: &State, steps: &mut Steps<State>) {
        for at in 0..2 {
            self.session(now, at, steps);
            self.gate(now, at, 0, steps);
            self.gate(now, at, 1, steps);
            self.gives(now, at, steps);
            self.follows(now, at, steps);
        }
    }

    fn fault(&self, now: &State) -> Option<&'static str> {
        now.overtaken.then_some(OVERTAKEN)
    }

    fn finished(&self, now: &State) -> bool {
        now.slots.iter().all(|slot| {
            matches!(slot.phase, Phase::Serves | Phase::Arrived)
                && slot.taken as usize == self.script.len()
                && slot.gates.iter().all(|gate| gate.parcels.is_empty())
        })
    }
}

const TELL_ASK: [Kind; 2] = [Kind::Tell, Kind::Ask];

#[test]
fn no_ring_of_waits() {
    for script in [TELL_ASK, [Kind::Ask, Kind::Tell]] {
        holds(Ring { off: &[], script });
    }
}

#[test]
fn each_guard_is_needed() {
    let cases: [(&[Guard], &str); 5] = [
        (&[Guard::InboxesFirst], STUCK),
        (&[Guard::TellsFirst], OVERTAKEN),
        (&[Guard::BounceIsAnswer], STUCK),
        (&[Guard::FollowMeanwhile], STUCK),
        // To keep the order by waiting for tells after the closing is no way out.
        (&[Guard::TellsFirst, Guard::BounceIsAnswer], STUCK),
    ];
    for (off, fault) in cases {
        fails(
            Ring {
                off,
                script: TELL_ASK,
            },
            fault,
        );
    }
}

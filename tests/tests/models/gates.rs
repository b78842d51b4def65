//! Gates: one sender's parcels for one slot, while the slot moves, stays after all, or loses its home.
//!
//! The sender lives on run 0, which can be the home too. Wanted: parcels are taken in order, each once but for repeated
//! ones, and none is stuck. A dead run takes nothing: it is fenced before anybody serves in its place.

use crate::models::explorer::{Model, SPINS, STUCK, Steps, fails, holds};

const DISORDER: &str = "a parcel is taken before an earlier one";
const TWICE: &str = "a parcel is taken again, and not marked as repeated";
const CLOSED: &str = "a parcel enters a slot that is closed";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Guard {
    /// The receiver waits until it has applied the parcel's revision.
    AwaitRevision,
    /// A revision counts as applied only once the slots that it gives or gives back are open.
    OpenFirst,
    /// The receiver refuses a parcel whose revision is older than its last opening of the slot.
    RefuseOld,
    /// A parcel that follows outstanding ones carries their revision, not the view's. No view shows every break: a move
    /// that is given up leaves the same home in the table, and a watch may skip revisions.
    KeepRevision,
    /// A parcel follows outstanding ones only to the same run.
    SameRun,
    /// What is held goes out only when nothing is outstanding.
    AwaitAnswers,
    /// After a bounce the gate waits for a newer view.
    AwaitView,
    /// Newer than the revision in the parcel, that is: the view may be the last one by the time of the answer.
    BounceByParcel,
    /// What is outstanding at a dead run is held again.
    HoldAgain,
    /// It is marked as repeated.
    MarkRepeated,
    /// A gate holds while its view names a run that is known to be dead.
    ShunDead,
    /// A move that is given up writes the table again before it opens the slot.
    WriteAgain,
    /// The short way is only for a gate that is idle.
    IdleGate,
    /// The short way is only for a slot that is served here, whatever the view says.
    ServedHere,
}

#[derive(Clone, Copy, Debug)]
struct Gates {
    off: Option<Guard>,
    runs: u8,
    first_home: u8,
    parcels: u8,
    /// Moves, deaths and writes for other slots, in all.
    changes: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Parcel {
    number: u8,
    repeated: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Stage {
    Travels,
    Taken,
    NotHere,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Sent {
    parcel: Parcel,
    to: u8,
    revision: u8,
    stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Slot {
    Away,
    Opening,
    OpenSince(u8),
    Closed,
    Dead,
    KnownDead,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Run {
    view: u8,
    slot: Slot,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct State {
    /// The slot's home under each revision.
    table: Vec<u8>,
    runs: [Run; 3],
    changes: u8,
    made: u8,
    held: Vec<Parcel>,
    /// In the order of sending, so this is also what the channels hold, both ways.
    outstanding: Vec<Sent>,
    /// The gate is shut for views below this.
    least_view: u8,
    taken: u8,
    fault: Option<&'static str>,
}

impl State {
    fn take(&mut self, parcel: Parcel) {
        if parcel.number > self.taken + 1 {
            self.fault = Some(DISORDER);
        } else if parcel.number <= self.taken && !parcel.repeated {
            self.fault = Some(TWICE);
        }
        self.taken = self.taken.max(parcel.number);
    }

    fn hold(&mut self, parcel: Parcel) {
        self.held.push(parcel);
        self.held.sort();
    }

    fn send(&mut self, parcel: Parcel, to: u8, revision: u8) {
        let stage = Stage::Travels;
        self.outstanding.push(Sent {
            parcel,
            to,
            revision,
            stage,
        });
    }

    fn alive(&self, run: u8) -> bool {
        !matches!(self.runs[run as usize].slot, Slot::Dead | Slot::KnownDead)
    }

    fn revision(&self) -> u8 {
        self.table.len() as u8 - 1
    }

    fn home(&self, revision: u8) -> u8 {
        self.table[revision as usize]
    }
}

impl Gates {
    fn on(&self, guard: Guard) -> bool {
        self.off != Some(guard)
    }

    /// The run that the sender's view names, if the gate may open to it.
    fn way(&self, now: &State) -> Option<u8> {
        let view = now.runs[0].view;
        let home = now.home(view);
        let shunned = self.on(Guard::ShunDead) && now.runs[home as usize].slot == Slot::KnownDead;
        (!shunned && view >= now.least_view).then_some(home)
    }

    fn offer(&self, next: &mut State) {
        next.made += 1;
        let parcel = Parcel {
            number: next.made,
            repeated: false,
        };
        let Run { view, slot } = next.runs[0];
        let idle = next.held.is_empty() && next.outstanding.is_empty();
        let here = match self.on(Guard::ServedHere) {
            true => matches!(slot, Slot::OpenSince(_)),
            false => next.home(view) == 0,
        };
        if here && (idle || !self.on(Guard::IdleGate)) {
            if !matches!(slot, Slot::OpenSince(_)) {
                next.fault = Some(CLOSED);
            }
            return next.take(parcel);
        }
        let way = self.way(next).filter(|_| next.held.is_empty());
        match (way, next.outstanding.last().copied()) {
            (Some(to), None) => next.send(parcel, to, view),
            (Some(to), Some(last)) if last.to == to && self.on(Guard::KeepRevision) => {
                next.send(parcel, to, last.revision);
            }
            // The best that a sender can do without `KeepRevision`: every revision since has named this run.
            (Some(to), Some(last))
                if (last.revision..=view).all(|revision| next.home(revision) == to)
                    || !self.on(Guard::SameRun) =>
            {
                next.send(parcel, to, view);
            }
            _ => next.hold(parcel),
        }
    }

    fn sender(&self, now: &State, steps: &mut Steps<State>) {
        let view = now.runs[0].view;
        if now.made < self.parcels {
            let name = format_args!(
                "parcel {} comes to the gate under view {view}",
                now.made + 1
            );
            steps.must(name, |next| self.offer(next));
        }
        let answered = now.outstanding.is_empty() || !self.on(Guard::AwaitAnswers);
        if !now.held.is_empty()
            && answered
            && let Some(to) = self.way(now)
        {
            steps.must(
                format_args!("the gate opens to run {to} under view {view}"),
                |next| {
                    next.least_view = 0;
                    for parcel in std::mem::take(&mut next.held) {
                        next.send(parcel, to, view);
                    }
                },
            );
        }
    }

    /// What the sender hears of one run.
    fn answers(&self, now: &State, run: u8, steps: &mut Steps<State>) {
        let slot = now.runs[run as usize].slot;
        if slot == Slot::Dead {
            steps.must(
                format_args!("the sender learns that run {run} is dead"),
                |next| {
                    next.runs[run as usize].slot = Slot::KnownDead;
                    next.outstanding.retain(|sent| sent.to != run);
                    for sent in &now.outstanding {
                        if sent.to == run && self.on(Guard::HoldAgain) {
                            let repeated = self.on(Guard::MarkRepeated);
                            next.hold(Parcel {
                                repeated,
                                ..sent.parcel
                            });
                        }
                    }
                },
            );
        }
        let Some(at) = now.outstanding.iter().position(|sent| sent.to == run) else {
            return;
        };
        let Sent {
            parcel,
            revision,
            stage,
            ..
        } = now.outstanding[at];
        if stage == Stage::Travels {
            return;
        }
        steps.must(
            format_args!("the answer to parcel {} arrives", parcel.number),
            |next| {
                next.outstanding.remove(at);
                if stage == Stage::NotHere {
                    next.hold(parcel);
                    let under = match self.on(Guard::BounceByParcel) {
                        true => revision,
                        false => now.runs[0].view,
                    };
                    if self.on(Guard::AwaitView) {
                        next.least_view = next.least_view.max(under + 1);
                    }
                }
            },
        );
    }

    fn receiver(&self, now: &State, run: u8, steps: &mut Steps<State>) {
        let arrives = |sent: &Sent| sent.to == run && sent.stage == Stage::Travels;
        let Some(at) = now.outstanding.iter().position(arrives) else {
            return;
        };
        let Run { view, slot } = now.runs[run as usize];
        let Sent {
            parcel, revision, ..
        } = now.outstanding[at];
        if view < revision && self.on(Guard::AwaitRevision) {
            return;
        }
        let number = parcel.number;
        match slot {
            Slot::OpenSince(opened) if revision >= opened || !self.on(Guard::RefuseOld) => {
                steps.must(
                    format_args!("run {run} takes parcel {number} of revision {revision}"),
                    |next| {
                        next.outstanding[at].stage = Stage::Taken;
                        next.take(parcel);
                    },
                );
            }
            _ => steps.must(
                format_args!("run {run} bounces parcel {number} of revision {revision}"),
                |next| {
                    next.outstanding[at].stage = Stage::NotHere;
                },
            ),
        }
    }

    fn views(&self, now: &State, run: u8, steps: &mut Steps<State>) {
        let at = run as usize;
        let Run { view, slot } = now.runs[at];
        if slot == Slot::Opening {
            return steps.must(format_args!("run {run} opens the slot"), |next| {
                next.runs[at].slot = Slot::OpenSince(view);
            });
        }
        for newer in view + 1..now.revision() + 1 {
            // The view of a run that neither sends nor is named decides nothing, and would multiply the states.
            let awaited = |sent: &Sent| sent.to == run && sent.revision > view;
            if run != 0 && now.home(newer) != run && !now.outstanding.iter().any(awaited) {
                continue;
            }
            steps.must(format_args!("run {run} applies revision {newer}"), |next| {
                next.runs[at].view = newer;
                if slot == Slot::Away && now.home(newer) == run {
                    next.runs[at].slot = match self.on(Guard::OpenFirst) {
                        true => Slot::OpenSince(newer),
                        false => Slot::Opening,
                    };
                }
            });
        }
    }

    fn moves(&self, now: &State, steps: &mut Steps<State>) {
        let (home, new) = (now.home(now.revision()), now.revision() + 1);
        let at = home as usize;
        let Run { view, slot } = now.runs[at];
        if now.changes < self.changes {
            steps.may(format_args!("revision {new} moves another slot"), |next| {
                next.changes += 1;
                next.table.push(home);
            });
            if matches!(slot, Slot::OpenSince(_)) {
                steps.may(format_args!("run {home} closes the slot"), |next| {
                    next.changes += 1;
                    next.runs[at].slot = Slot::Closed;
                });
            }
            for run in (1..self.runs).filter(|run| now.alive(*run) && now.table.contains(run)) {
                steps.may(format_args!("run {run} dies"), |next| {
                    next.changes += 1;
                    next.runs[run as usize] = Run {
                        view: 0,
                        slot: Slot::Dead,
                    };
                });
            }
        }
        // A compare-and-set succeeds only over the newest revision.
        let writes = slot == Slot::Closed && view == now.revision();
        for to in 0..self.runs {
            if !now.alive(home) && now.alive(to) {
                steps.must(
                    format_args!("run {to} inherits the slot: revision {new}"),
                    |next| next.table.push(to),
                );
            } else if writes && to == home && !self.on(Guard::WriteAgain) {
                steps.must(
                    format_args!("run {home} gives up and opens the slot"),
                    |next| {
                        next.runs[at].slot = Slot::OpenSince(view);
                    },
                );
            } else if writes && now.alive(to) {
                let verb = if to == home {
                    "gives up, and writes"
                } else {
                    "writes"
                };
                steps.must(
                    format_args!("run {home} {verb} run {to} into revision {new}"),
                    |next| {
                        next.runs[at].slot = Slot::Away;
                        next.table.push(to);
                    },
                );
            }
        }
    }
}

impl Model for Gates {
    type State = State;

    fn start(&self) -> State {
        let mut runs = [Run {
            view: 0,
            slot: Slot::Away,
        }; 3];
        runs[self.first_home as usize].slot = Slot::OpenSince(0);
        State {
            table: vec![self.first_home],
            runs,
            changes: 0,
            made: 0,
            held: Vec::new(),
            outstanding: Vec::new(),
            least_view: 0,
            taken: 0,
            fault: None,
        }
    }

    fn steps(&self, now: &State, steps: &mut Steps<State>) {
        if self.finished(now) {
            return;
        }
        self.sender(now, steps);
        for run in 0..self.runs {
            self.answers(now, run, steps);
            if now.alive(run) {
                self.receiver(now, run, steps);
                self.views(now, run, steps);
            }
        }
        self.moves(now, steps);
    }

    fn fault(&self, now: &State) -> Option<&'static str> {
        now.fault
    }

    fn finished(&self, now: &State) -> bool {
        now.taken == self.parcels && now.held.is_empty() && now.outstanding.is_empty()
    }
}

const SMALL: Gates = Gates {
    off: None,
    runs: 2,
    first_home: 1,
    parcels: 3,
    changes: 2,
};

#[test]
fn parcels_are_taken_in_order_and_once() {
    for first_home in [0, 1] {
        holds(Gates {
            first_home,
            changes: 3,
            ..SMALL
        });
    }
    holds(Gates { runs: 3, ..SMALL });
}

#[test]
fn each_guard_is_needed() {
    for (guard, fault) in [
        (Guard::AwaitRevision, DISORDER),
        (Guard::OpenFirst, DISORDER),
        (Guard::RefuseOld, DISORDER),
        (Guard::KeepRevision, DISORDER),
        (Guard::SameRun, DISORDER),
        (Guard::AwaitAnswers, DISORDER),
        (Guard::AwaitView, SPINS),
        (Guard::BounceByParcel, STUCK),
        (Guard::HoldAgain, DISORDER),
        (Guard::MarkRepeated, TWICE),
        (Guard::ShunDead, STUCK),
        (Guard::WriteAgain, DISORDER),
        (Guard::IdleGate, DISORDER),
        (Guard::ServedHere, CLOSED),
    ] {
        // Only a slot that is closed here can tempt the short way.
        let first_home = u8::from(guard != Guard::ServedHere);
        let off = Some(guard);
        fails(
            Gates {
                off,
                first_home,
                changes: 1,
                ..SMALL
            },
            fault,
        );
    }
}

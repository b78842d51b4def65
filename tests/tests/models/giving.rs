//! Giving a slot away: its archive and its saved session, while the home or the target dies at any step.
//!
//! A run that is declared dead may go on all the same, so each of its steps can happen and none has to. Wanted: never
//! two writers, no position twice, no saved session lost or taken twice. A session in the memory of a run that dies is
//! the matter of `mirror.rs`, also if the run has only just taken it. Who waits for whom is in `ring.rs`.

use crate::models::explorer::{Model, Steps, fails, holds};

const TWO_WRITERS: &str = "two runs can write the archive";
const POSITION: &str = "a position is given twice";
const LOST: &str = "the slot is served without its saved session";
const TAKEN_TWICE: &str = "a saved session is taken twice";

const RUNS: usize = 3;
/// There and back, so that a run comes home to what it has cached.
const MOVES: u8 = 2;
const ROWS: u8 = 2;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Guard {
    /// The home waits for work that has entered the closed slot.
    AwaitWork,
    /// Then it waits for its archive writer.
    Settle,
    /// It writes the table only over the revision that it has read.
    HomeCompares,
    /// So does an heir.
    HeirCompares,
    /// A home that gives up writes the table again, which stops its own write if that is still under way.
    WriteAgain,
    /// Who is given a slot forgets its cached heads.
    ForgetHeads,
    /// So does a home that gives up: if it got no answer, the slot may have been away and come back.
    ForgetOnGivingUp,
    /// Who opens a slot takes its saved sessions first, be it the target, an heir or a home that gave up.
    TakeSessions,
    /// Taking removes them from the database.
    TakingRemoves,
    /// An heir fences the dead run before it claims the slot.
    Fence,
    /// The fence also stops the saving and taking of sessions.
    FenceSessions,
}

#[derive(Debug)]
struct Giving {
    off: Option<Guard>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
enum Phase {
    #[default]
    Idle,
    Opening,
    Serves,
    Closed,
    Settled,
    Saved,
    Asked,
    /// An heir that has read this revision and fenced the run in it.
    Claims(u8),
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Run {
    phase: Phase,
    dead: bool,
    fenced: bool,
    /// Work is in the slot that has not reached the writer.
    entered: bool,
    /// The position that the writer is about to commit.
    writes: Option<u8>,
    head: Option<u8>,
    session: bool,
    /// A write of the table that is under way, with the revision read. It outlives the patience of its run.
    asked: Option<u8>,
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct State {
    runs: [Run; RUNS],
    home: usize,
    revision: u8,
    moves: u8,
    begun: u8,
    /// The newest position in the database.
    head: u8,
    saved: bool,
    /// Since it was last saved.
    taken: bool,
    fault: Option<&'static str>,
}

impl State {
    fn write_table(&mut self, home: usize) {
        self.home = home;
        self.revision += 1;
    }
}

impl Giving {
    fn on(&self, guard: Guard) -> bool {
        self.off != Some(guard)
    }

    fn reaches_sessions(&self, run: &Run) -> bool {
        !run.fenced || !self.on(Guard::FenceSessions)
    }

    fn archive(&self, now: &State, at: usize, steps: &mut Steps<State>) {
        let run = &now.runs[at];
        if run.fenced {
            return;
        }
        if run.phase == Phase::Serves && !run.entered && now.begun < ROWS {
            steps.may(format_args!("work enters the slot at run {at}"), |next| {
                next.begun += 1;
                next.runs[at].entered = true;
            });
        }
        if let Some(position) = run.writes {
            steps.add(
                !run.dead,
                format_args!("run {at} commits position {position}"),
                |next| {
                    next.fault = (position <= now.head).then_some(POSITION);
                    next.head = position;
                    next.runs[at].writes = None;
                    next.runs[at].head = Some(position);
                },
            );
        } else if run.entered {
            steps.add(
                !run.dead,
                format_args!("the work reaches the writer of run {at}"),
                |next| {
                    next.runs[at].entered = false;
                    next.runs[at].writes = Some(run.head.unwrap_or(now.head) + 1);
                },
            );
        }
    }

    fn gives(&self, now: &State, at: usize, steps: &mut Steps<State>) {
        let run = &now.runs[at];
        let busy = run.entered && self.on(Guard::AwaitWork)
            || run.writes.is_some() && self.on(Guard::Settle);
        match run.phase {
            Phase::Serves if now.moves < MOVES && at < 2 => {
                steps.may(format_args!("run {at} closes the slot"), |next| {
                    next.moves += 1;
                    next.runs[at].phase = Phase::Closed;
                });
            }
            Phase::Closed if !busy => {
                steps.add(!run.dead, format_args!("run {at} has settled"), |next| {
                    next.runs[at].phase = Phase::Settled;
                });
            }
            Phase::Settled if self.reaches_sessions(run) => {
                steps.add(
                    !run.dead,
                    format_args!("run {at} saves its sessions"),
                    |next| {
                        next.runs[at].phase = Phase::Saved;
                        if std::mem::take(&mut next.runs[at].session) {
                            (next.saved, next.taken) = (true, false);
                        }
                    },
                );
            }
            Phase::Saved if now.home == at && run.asked.is_none() => {
                steps.add(
                    !run.dead,
                    format_args!("run {at} reads the table, and sends its write"),
                    |next| {
                        next.runs[at].phase = Phase::Asked;
                        next.runs[at].asked = Some(now.revision);
                    },
                );
            }
            Phase::Asked if run.asked.is_none() => {
                steps.add(!run.dead, format_args!("run {at} has the answer"), |next| {
                    next.runs[at].phase = Phase::Idle;
                });
            }
            _ => {}
        }
        if matches!(run.phase, Phase::Saved | Phase::Asked) && now.home == at {
            steps.may(
                format_args!("run {at} finds itself in the table, and gives up"),
                |next| {
                    if self.on(Guard::WriteAgain) {
                        next.write_table(at);
                    }
                    next.runs[at].phase = Phase::Opening;
                    if self.on(Guard::ForgetOnGivingUp) {
                        next.runs[at].head = None;
                    }
                },
            );
        }
    }

    fn takes(&self, now: &State, at: usize, steps: &mut Steps<State>) {
        let (run, home) = (&now.runs[at], now.home);
        match run.phase {
            Phase::Idle if home == at => {
                steps.add(
                    !run.dead,
                    format_args!("run {at} sees that the slot is its own"),
                    |next| {
                        next.runs[at].phase = Phase::Opening;
                        if self.on(Guard::ForgetHeads) {
                            next.runs[at].head = None;
                        }
                    },
                );
            }
            Phase::Opening if self.reaches_sessions(run) => {
                steps.add(!run.dead, format_args!("run {at} opens the slot"), |next| {
                    next.runs[at].phase = Phase::Serves;
                    if now.saved && self.on(Guard::TakeSessions) {
                        next.fault = now.taken.then_some(TAKEN_TWICE);
                        (next.saved, next.taken) = (!self.on(Guard::TakingRemoves), true);
                        next.runs[at].session = true;
                    }
                });
            }
            Phase::Idle if now.runs[home].dead && !run.fenced => {
                steps.add(
                    !run.dead,
                    format_args!("run {at} sets out to inherit from run {home}"),
                    |next| {
                        next.runs[at].phase = Phase::Claims(now.revision);
                        next.runs[home].fenced |= self.on(Guard::Fence);
                    },
                );
            }
            Phase::Claims(read) => {
                steps.add(
                    !run.dead,
                    format_args!("run {at} claims the slot over revision {read}"),
                    |next| {
                        next.runs[at].phase = Phase::Idle;
                        if read == now.revision || !self.on(Guard::HeirCompares) {
                            next.write_table(at);
                        }
                    },
                );
            }
            _ => {}
        }
    }
}

impl Model for Giving {
    type State = State;

    fn start(&self) -> State {
        let mut start = State::default();
        start.runs[0] = Run {
            phase: Phase::Serves,
            head: Some(0),
            session: true,
            ..Run::default()
        };
        start
    }

    fn steps(&self, now: &State, steps: &mut Steps<State>) {
        for at in 0..RUNS {
            self.archive(now, at, steps);
            self.gives(now, at, steps);
            self.takes(now, at, steps);
        }
        // Runs 0 and 1 give to each other and may die. Run 2 is there to inherit.
        for at in 0..2 {
            if let Some(read) = now.runs[at].asked {
                steps.must(
                    format_args!("the store gets run {at}'s write over revision {read}"),
                    |next| {
                        next.runs[at].asked = None;
                        if read == now.revision || !self.on(Guard::HomeCompares) {
                            next.write_table(1 - at);
                        }
                    },
                );
            }
            if !now.runs[at].dead {
                steps.may(format_args!("run {at} is declared dead"), |next| {
                    next.runs[at].dead = true
                });
            }
        }
    }

    fn fault(&self, now: &State) -> Option<&'static str> {
        let (mut writers, mut served, mut kept) = (0, false, false);
        for run in &now.runs {
            let serves = run.phase == Phase::Serves;
            writers += u8::from(!run.fenced && (serves || run.entered || run.writes.is_some()));
            served |= serves && !run.fenced && !run.session;
            kept |= run.session && run.dead;
        }
        let lost = served && !kept;
        now.fault
            .or((writers > 1).then_some(TWO_WRITERS))
            .or(lost.then_some(LOST))
    }

    fn finished(&self, now: &State) -> bool {
        now.runs
            .iter()
            .any(|run| run.phase == Phase::Serves && !run.dead)
    }
}

#[test]
fn archive_and_sessions_have_one_owner() {
    holds(Giving { off: None });
}

#[test]
fn each_guard_is_needed() {
    for (guard, fault) in [
        (Guard::AwaitWork, TWO_WRITERS),
        (Guard::Settle, TWO_WRITERS),
        (Guard::HomeCompares, TWO_WRITERS),
        (Guard::HeirCompares, TWO_WRITERS),
        (Guard::WriteAgain, TWO_WRITERS),
        (Guard::ForgetHeads, POSITION),
        (Guard::ForgetOnGivingUp, POSITION),
        (Guard::TakeSessions, LOST),
        (Guard::TakingRemoves, TAKEN_TWICE),
        (Guard::Fence, TWO_WRITERS),
        (Guard::FenceSessions, LOST),
    ] {
        fails(Giving { off: Some(guard) }, fault);
    }
}

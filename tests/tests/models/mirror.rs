//! A session whose home dies twice, and is rebuilt each time from its mirror and the database.
//!
//! Rows of the archive go to the client. Wanted: the client's `h` is never beyond the mirror's count, and it gets each
//! row once, in order. A home dies only while it has a mirror: before its first update there is no session to rebuild.

use crate::models::explorer::{Model, Steps, fails, holds};

const BEYOND: &str = "the client's h is beyond the mirror's count";
const DOUBLED: &str = "the client gets a row twice";
const LOST: &str = "the client misses a row";

const ROWS: u8 = 3;
const DEATHS: u8 = 2;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Guard {
    /// The session writes only what its mirror has confirmed.
    AwaitMirror,
    /// Each update carries what the account has acknowledged.
    CarryAcknowledged,
    /// Rows in the mirror's queue are not owed again, though they stand above what is acknowledged.
    SkipQueued,
}

#[derive(Debug)]
struct Mirror {
    off: Option<Guard>,
}

/// What a session and its mirror both have.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Record {
    /// The `h` that the client has last told.
    h: u8,
    /// The positions that follow it.
    queue: Vec<u8>,
    /// The position up to which the account has acknowledged.
    acknowledged: u8,
}

impl Record {
    fn count(&self) -> u8 {
        self.h + self.queue.len() as u8
    }

    fn acknowledge(&mut self, h: u8) {
        for position in self.queue.drain(..usize::from(h - self.h)) {
            self.acknowledged = self.acknowledged.max(position);
        }
        self.h = h;
    }
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct State {
    session: Record,
    /// The newest position that the session has queued.
    queued: u8,
    /// Counts of stanzas, as `h` is.
    confirmed: u8,
    written: u8,
    update: Option<Record>,
    mirror: Option<Record>,
    /// The database's note of what is acknowledged.
    noted: u8,
    wire: Vec<u8>,
    /// The client's own count.
    h: u8,
    cut: bool,
    deaths: u8,
    fault: Option<&'static str>,
}

impl Mirror {
    fn on(&self, guard: Guard) -> bool {
        self.off != Some(guard)
    }

    fn home(&self, now: &State, steps: &mut Steps<State>) {
        if now.queued < ROWS {
            steps.must(
                format_args!("the session queues row {}", now.queued + 1),
                |next| {
                    next.queued += 1;
                    next.session.queue.push(next.queued);
                },
            );
        }
        let free = match self.on(Guard::AwaitMirror) {
            true => now.confirmed,
            false => now.session.count(),
        };
        if !now.cut && now.written < free {
            let position = now.session.queue[usize::from(now.written - now.session.h)];
            steps.must(format_args!("the session writes row {position}"), |next| {
                next.written += 1;
                next.wire.push(position);
            });
        }
        if now.noted < now.session.acknowledged {
            steps.may(
                format_args!("the database notes what is acknowledged"),
                |next| {
                    next.noted = now.session.acknowledged;
                },
            );
        }
    }

    fn mirror(&self, now: &State, steps: &mut Steps<State>) {
        let mut record = now.session.clone();
        if !self.on(Guard::CarryAcknowledged) {
            record.acknowledged = 0;
        }
        if now.update.is_some() {
            steps.must(format_args!("the mirror applies the update"), |next| {
                next.mirror = next.update.take();
            });
        } else if now.mirror.as_ref() != Some(&record) {
            steps.must(format_args!("the session sends an update"), |next| {
                next.update = Some(record)
            });
        }
        let Some(mirror) = &now.mirror else {
            return;
        };
        if now.confirmed < mirror.count() {
            steps.must(
                format_args!("the mirror confirms {}", mirror.count()),
                |next| {
                    next.confirmed = mirror.count();
                },
            );
        }
        if now.deaths < DEATHS {
            steps.may(
                format_args!("the home dies, and the session is rebuilt"),
                |next| {
                    let acknowledged = mirror.acknowledged.max(now.noted);
                    let last = mirror.queue.last().filter(|_| self.on(Guard::SkipQueued));
                    *next = State {
                        session: Record {
                            acknowledged,
                            ..mirror.clone()
                        },
                        queued: acknowledged.max(last.copied().unwrap_or(0)),
                        noted: now.noted,
                        h: now.h,
                        cut: true,
                        deaths: now.deaths + 1,
                        ..State::default()
                    };
                },
            );
        }
    }

    fn client(&self, now: &State, steps: &mut Steps<State>) {
        if now.cut {
            return steps.must(
                format_args!("the client resumes with h = {}", now.h),
                |next| {
                    next.session.acknowledge(now.h);
                    (next.cut, next.written) = (false, now.h);
                },
            );
        }
        if let Some(&position) = now.wire.first() {
            steps.must(format_args!("the client reads row {position}"), |next| {
                next.wire.remove(0);
                next.h += 1;
                next.fault =
                    (position != next.h).then_some(if position < next.h { DOUBLED } else { LOST });
            });
        }
        for h in now.session.h + 1..=now.h {
            steps.may(format_args!("the client's h = {h} arrives"), |next| {
                next.session.acknowledge(h)
            });
        }
    }
}

impl Model for Mirror {
    type State = State;

    fn start(&self) -> State {
        State {
            mirror: Some(Record::default()),
            ..State::default()
        }
    }

    fn steps(&self, now: &State, steps: &mut Steps<State>) {
        self.home(now, steps);
        self.mirror(now, steps);
        self.client(now, steps);
    }

    fn fault(&self, now: &State) -> Option<&'static str> {
        let beyond = now
            .mirror
            .as_ref()
            .is_some_and(|mirror| now.h > mirror.count());
        now.fault.or(beyond.then_some(BEYOND))
    }

    fn finished(&self, now: &State) -> bool {
        now.h == ROWS
    }
}

#[test]
fn a_rebuilt_session_goes_on_where_its_client_is() {
    holds(Mirror { off: None });
}

#[test]
fn each_guard_is_needed() {
    for (guard, fault) in [
        (Guard::AwaitMirror, BEYOND),
        (Guard::CarryAcknowledged, DOUBLED),
        (Guard::SkipQueued, DOUBLED),
    ] {
        fails(Mirror { off: Some(guard) }, fault);
    }
}

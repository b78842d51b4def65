//! Three messages from Alice (home A) to Bob (home B), and his reply to the first, while each home dies up to twice.
//!
//! A home's heir serves at once: the dead run is fenced, so what it commits late it might as well have committed
//! before. Wanted: acknowledged means both rows, no row twice, rows in order. That the reply stands behind Alice's own
//! row is promised only while both homes live.

use crate::models::explorer::{Model, Steps, fails, holds};

const LOST: &str = "a message is acknowledged, and a row is missing";
const BOB_TWICE: &str = "Bob has a row twice";
const ALICE_TWICE: &str = "Alice has a row twice";
const DISORDER: &str = "a row stands before that of an earlier message";
const REPLY_FIRST: &str = "Alice's archive has the reply before her own message";

const MESSAGES: u8 = 3;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Guard {
    /// B answers before it delivers.
    AnswerFirst,
    /// A gives Alice's row to its writer as it reads the answer, before it reads on. A session that is woken to do so
    /// may come second.
    RowAtOnce,
    /// A acknowledges only when Alice's row is committed.
    OwnRowFirst,
    /// A's heir looks for a resent message in Alice's own archive.
    OwnLook,
    /// B looks in Bob's archive when an ask is repeated.
    LookIfRepeated,
    /// It does so too for a session that was resumed from its mirror, or failed to resume.
    LookIfSuspect,
    /// Before it looks, B waits for asks that it has taken and not yet given to its writer.
    AwaitBegun,
    /// Then it lets its writer settle.
    Settle,
    /// Asks behind one that looks wait for it.
    LookInTurn,
    /// Once B has an ask of A's heir, it drops what A had sent: their channels have no common order.
    DropOlderRun,
}

#[derive(Clone, Copy, Debug)]
struct Message {
    off: Option<Guard>,
    /// Of A and of B, at most.
    deaths: [u8; 2],
    /// Whether the place of the reply is checked after a death too.
    reply_always: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Ask {
    /// Which run of A has sent it.
    run: u8,
    number: u8,
    look: bool,
}

/// What B sends to A, and the row that A makes of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Back {
    Answer(u8),
    Reply,
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct HomeA {
    /// The newest message that the session has read.
    read: u8,
    outstanding: Vec<u8>,
    /// Answers whose rows the session has yet to give to the writer.
    woken: Vec<u8>,
    writer: Vec<Back>,
    /// B is dead, and A does not know.
    misled: bool,
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct HomeB {
    begun: Vec<Ask>,
    writer: Vec<Ask>,
    /// Committed, not answered.
    committed: Vec<u8>,
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct State {
    a: HomeA,
    b: HomeB,
    deaths: [u8; 2],
    asks: Vec<Ask>,
    back: Vec<Back>,
    /// How many messages have a row in each archive.
    alice: u8,
    bob: u8,
    acknowledged: u8,
    replied: bool,
    fault: Option<&'static str>,
}

/// Adds a row to an archive, and says what is wrong with it.
fn append(rows: &mut u8, number: u8, twice: &'static str) -> Option<&'static str> {
    *rows += 1;
    (number != *rows).then_some(if number < *rows { twice } else { DISORDER })
}

impl State {
    fn ask(&mut self, number: u8, look: bool) {
        if !self.a.misled {
            let run = self.deaths[0];
            self.asks.push(Ask { run, number, look });
        }
    }
}

impl Message {
    fn on(&self, guard: Guard) -> bool {
        self.off != Some(guard)
    }

    fn session(&self, now: &State, steps: &mut Steps<State>) {
        let (number, suspect) = (now.a.read + 1, now.deaths[0] > 0);
        if number <= MESSAGES {
            steps.must(
                format_args!("A reads message {number} from the client"),
                |next| {
                    next.a.read = number;
                    if number > now.alice || !self.on(Guard::OwnLook) {
                        next.a.outstanding.push(number);
                        next.ask(number, suspect && self.on(Guard::LookIfSuspect));
                    }
                },
            );
        }
        let number = now.acknowledged + 1;
        let answered = number <= now.a.read && !now.a.outstanding.contains(&number);
        if answered
            && (!now.a.writer.contains(&Back::Answer(number)) && !now.a.woken.contains(&number)
                || !self.on(Guard::OwnRowFirst))
        {
            steps.must(format_args!("A acknowledges message {number}"), |next| {
                next.acknowledged = number;
            });
        }
        if !now.a.woken.is_empty() {
            steps.must(
                format_args!("the session gives its row to A's writer"),
                |next| {
                    next.a.writer.push(Back::Answer(next.a.woken.remove(0)));
                },
            );
        }
    }

    fn home_a(&self, now: &State, steps: &mut Steps<State>) {
        if let Some(&back) = now.back.first() {
            steps.must(format_args!("A reads {back:?}"), |next| {
                next.back.remove(0);
                next.a
                    .outstanding
                    .retain(|number| back != Back::Answer(*number));
                match back {
                    Back::Answer(number) if !self.on(Guard::RowAtOnce) => next.a.woken.push(number),
                    _ => next.a.writer.push(back),
                }
            });
        }
        if let Some(&row) = now.a.writer.first() {
            steps.must(format_args!("A commits the row of {row:?}"), |next| {
                next.a.writer.remove(0);
                next.fault = match row {
                    Back::Answer(number) => append(&mut next.alice, number, ALICE_TWICE),
                    Back::Reply => {
                        (now.alice == 0 && self.checks_reply(now)).then_some(REPLY_FIRST)
                    }
                };
            });
        }
        if now.a.misled {
            steps.must(
                format_args!("A learns of B's death, and repeats what is outstanding"),
                |next| {
                    next.a.misled = false;
                    next.back.clear();
                    for number in &now.a.outstanding {
                        next.ask(*number, self.on(Guard::LookIfRepeated));
                    }
                },
            );
        }
    }

    fn arrival(&self, now: &State, at: usize, steps: &mut Steps<State>) {
        let ask = now.asks[at];
        let Ask { run, number, look } = ask;
        let ahead =
            |other: &Ask| other.run == run && (!other.look || look || self.on(Guard::LookInTurn));
        let unsettled = !now.b.begun.is_empty() && self.on(Guard::AwaitBegun)
            || !now.b.writer.is_empty() && self.on(Guard::Settle);
        if now.asks[..at].iter().any(ahead) || look && unsettled {
            return;
        }
        let found = look && number <= now.bob;
        let verb = match (look, found) {
            (false, _) => "takes",
            (true, false) => "looks in vain, and takes",
            (true, true) => "looks, and finds",
        };
        steps.must(
            format_args!("B {verb} message {number} of A's run {run}"),
            |next| {
                next.asks.remove(at);
                if self.on(Guard::DropOlderRun) {
                    next.asks.retain(|other| other.run >= run);
                }
                if !found {
                    next.b.begun.push(Ask { look: false, ..ask });
                } else if run == now.deaths[0] {
                    next.b.committed.push(number);
                }
            },
        );
    }

    fn home_b(&self, now: &State, steps: &mut Steps<State>) {
        if let Some(Ask { number, .. }) = now.b.begun.first() {
            steps.must(
                format_args!("message {number} reaches B's writer"),
                |next| {
                    next.b.writer.push(next.b.begun.remove(0));
                },
            );
        }
        if let Some(&Ask { run, number, .. }) = now.b.writer.first() {
            steps.must(format_args!("B commits message {number}"), |next| {
                next.b.writer.remove(0);
                next.fault = append(&mut next.bob, number, BOB_TWICE);
                if run == now.deaths[0] {
                    next.b.committed.push(number);
                }
            });
        }
        if let Some(&number) = now.b.committed.first() {
            steps.must(format_args!("B answers message {number}"), |next| {
                next.b.committed.remove(0);
                next.back.push(Back::Answer(number));
            });
        }
        // An heir of B delivers the row as a debt, and knows nothing of an answer that is due.
        let delivered =
            now.bob > 0 && (!now.b.committed.contains(&1) || !self.on(Guard::AnswerFirst));
        if delivered && !now.replied && !now.a.misled && self.checks_reply(now) {
            steps.may(
                format_args!("B delivers message 1, and Bob replies"),
                |next| {
                    next.replied = true;
                    next.back.push(Back::Reply);
                },
            );
        }
    }

    fn checks_reply(&self, now: &State) -> bool {
        self.reply_always || now.deaths == [0, 0]
    }

    fn deaths(&self, now: &State, steps: &mut Steps<State>) {
        if now.deaths[0] < self.deaths[0] {
            steps.may(
                format_args!("A dies, and the client turns to its heir"),
                |next| {
                    next.deaths[0] += 1;
                    next.a = HomeA {
                        read: now.acknowledged,
                        ..HomeA::default()
                    };
                    next.back.clear();
                    next.b.committed.clear();
                    next.replied = false;
                },
            );
        }
        if now.deaths[1] < self.deaths[1] {
            steps.may(format_args!("B dies"), |next| {
                next.deaths[1] += 1;
                next.b = HomeB::default();
                next.asks.clear();
                next.a.misled = true;
                next.replied = false;
            });
        }
    }
}

impl Model for Message {
    type State = State;

    fn start(&self) -> State {
        State::default()
    }

    fn steps(&self, now: &State, steps: &mut Steps<State>) {
        self.session(now, steps);
        self.home_a(now, steps);
        for at in 0..now.asks.len() {
            self.arrival(now, at, steps);
        }
        self.home_b(now, steps);
        self.deaths(now, steps);
    }

    fn fault(&self, now: &State) -> Option<&'static str> {
        now.fault
            .or((now.acknowledged > now.alice.min(now.bob)).then_some(LOST))
    }

    fn finished(&self, now: &State) -> bool {
        now.acknowledged == MESSAGES
    }
}

const WHOLE: Message = Message {
    off: None,
    deaths: [2, 2],
    reply_always: false,
};

#[test]
fn acknowledged_means_one_row_each_in_order() {
    holds(WHOLE);
}

#[test]
fn each_guard_is_needed() {
    for (guard, fault) in [
        (Guard::AnswerFirst, REPLY_FIRST),
        (Guard::RowAtOnce, REPLY_FIRST),
        (Guard::OwnRowFirst, LOST),
        (Guard::OwnLook, ALICE_TWICE),
        (Guard::LookIfRepeated, BOB_TWICE),
        (Guard::LookIfSuspect, BOB_TWICE),
        (Guard::AwaitBegun, BOB_TWICE),
        (Guard::Settle, BOB_TWICE),
        (Guard::LookInTurn, DISORDER),
        (Guard::DropOlderRun, BOB_TWICE),
    ] {
        fails(
            Message {
                off: Some(guard),
                ..WHOLE
            },
            fault,
        );
    }
}

/// The price of two commits. To hold the reply back, A would have to wait for another member, or for a client.
#[test]
fn a_death_of_either_home_can_put_the_reply_first() {
    for deaths in [[1, 0], [0, 1]] {
        fails(
            Message {
                deaths,
                reply_always: true,
                ..WHOLE
            },
            REPLY_FIRST,
        );
    }
}

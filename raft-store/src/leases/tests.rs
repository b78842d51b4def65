//! Runs a holder against the leaders' ledgers over many schedules: a run must stop relying on its lease before it is declared
//! dead. Consensus is modelled by its guarantees: who leads, when a quorum answered, and which entries survive.
//!
//! `Holder` is a run's own view of its lease, and a `Ledger` is a leader's record of renewals. A renewal passes through the
//! events `Send`, `Arrive`, `Answer` and `Granted`, with random delays. Each leader also checks its ledger four times a second,
//! and proposes the run's death if the lease has expired.
//!
//! Events are scheduled in real time, in microseconds, but the holder and the ledgers see only their own `SkewedClock`. A term is
//! an index into `World::terms`. The ledgers get that index plus 1, because a new `Ledger` is in term 0 already.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::holder::{Holder, Lease};
use super::ledger::{Ledger, Receipt, RunTimeout};
use crate::ids::Incarnation;
use crate::random::{Random, Seeded};

const RUN: Incarnation = Incarnation(4);
const MEMBERS: u64 = 3;

/// A clock with its own drift and origin. Real time is in microseconds.
#[derive(Clone, Copy)]
struct SkewedClock {
    rate_ppm: i64,
    start: u64,
}

impl SkewedClock {
    fn at(self, real: u64) -> Duration {
        let drift = real as i64 * self.rate_ppm / 1_000_000;
        Duration::from_micros((self.start + real).saturating_add_signed(drift))
    }

    /// The real time at which this clock shows `time`, rounded up.
    fn real(self, time: Duration) -> u64 {
        let passed = time.as_micros() as u64 - self.start;
        passed * 1_000_000 / (1_000_000 + self.rate_ppm) as u64 + 2
    }
}

/// A term that really lasts from `from` to `upto`. Its leader learns of both moments late.
struct Term {
    leader: u64,
    from: u64,
    upto: u64,
    believes_from: u64,
    believes_until: u64,
}

enum Event {
    /// The holder sends a renewal to the member that it considers the leader.
    Send,
    Arrive {
        sent: u64,
        member: u64,
    },
    /// The leader's quorum check for a renewal finishes.
    Answer {
        sent: u64,
        term: usize,
    },
    Granted {
        sent: u64,
    },
    CheckExpiry {
        term: usize,
    },
}

struct World {
    random: Seeded,
    clocks: Vec<SkewedClock>,
    holder_clock: SkewedClock,
    terms: Vec<Term>,
    ledgers: Vec<Ledger>,
    holder: Holder,
    failure_timeout: Option<Duration>,
    /// The real time spans in which the holder considers its lease held.
    held_spans: Vec<(u64, u64)>,
    /// The entry that ends the run, if one survives: its term, when it was proposed, when it is applied.
    death: Option<(usize, u64, u64)>,
    leader_pauses: Vec<(u64, u64)>,
    /// Keyed by real time, and then by order of scheduling.
    events: BTreeMap<(u64, u64), Event>,
    event_count: u64,
}

const SECOND: u64 = 1_000_000;

impl World {
    fn new(seed: u64, failure_timeout: Option<Duration>) -> Self {
        let random = Seeded::new(seed, "leases");
        let clock = || SkewedClock {
            rate_ppm: (random.below(3) as i64 - 1) * 10_000,
            start: random.below(1000) * SECOND,
        };
        let clocks = (0..MEMBERS).map(|_| clock()).collect();
        let holder_clock = clock();
        let mut from = 0;
        let terms = (0..1 + random.below(5)).map(|_| {
            let upto = from + 300_000 + random.below([2, 8, 30][random.below(3) as usize] * SECOND);
            let believes_from = from + random.below(300_000);
            let believes_until = upto + random.below(8 * SECOND);
            let leader = random.below(MEMBERS);
            let term = Term {
                leader,
                from,
                upto,
                believes_from,
                believes_until,
            };
            from = upto + random.below(SECOND);
            term
        });
        let terms: Vec<_> = terms.collect();
        let leader_pauses = (0..random.below(3)).map(|_| random.below(40 * SECOND));
        let leader_pauses = leader_pauses.map(|from| (from, from + random.below(12 * SECOND)));
        let leader_pauses = leader_pauses.collect();
        Self {
            clocks,
            holder_clock,
            terms,
            ledgers: (0..MEMBERS).map(|_| Ledger::default()).collect(),
            holder: Holder::new(failure_timeout),
            failure_timeout,
            held_spans: Vec::new(),
            death: None,
            leader_pauses,
            events: BTreeMap::new(),
            event_count: 0,
            random,
        }
    }

    fn schedule(&mut self, at: u64, event: Event) {
        self.event_count += 1;
        // Events at a paused leader are delayed until it resumes.
        let pause_span = match event {
            Event::Send | Event::Granted { .. } => None,
            _ => self
                .leader_pauses
                .iter()
                .find(|(from, upto)| (*from..*upto).contains(&at)),
        };
        let at = pause_span.map_or(at, |(_, upto)| *upto);
        self.events.insert((at, self.event_count), event);
    }

    /// Mostly milliseconds, sometimes seconds.
    fn delay(&mut self) -> u64 {
        match self.random.below(6) {
            0 => self.random.below(9 * SECOND),
            _ => self.random.below(SECOND / 20),
        }
    }

    fn run(mut self) -> Self {
        self.schedule(0, Event::Send);
        for term in 0..self.terms.len() {
            self.schedule(self.terms[term].believes_from, Event::CheckExpiry { term });
        }
        while let Some(((now, _), event)) = self.events.pop_first() {
            if now > 60 * SECOND {
                break;
            }
            match event {
                Event::Send => self.send(now),
                Event::Arrive { sent, member } => self.arrive(now, sent, member),
                Event::Answer { sent, term } => self.answer(now, sent, term),
                Event::Granted { sent } => self.granted(now, sent),
                Event::CheckExpiry { term } => self.check_expiry(now, term),
            }
        }
        self
    }

    fn send(&mut self, now: u64) {
        if self.holder.at(self.holder_clock.at(now)) == Lease::Lost {
            return;
        }
        let current_term = self.terms.iter().rfind(|term| term.from <= now);
        let leader = current_term.map_or(0, |term| term.leader);
        let member = match self.random.below(4) {
            0 => self.random.below(MEMBERS),
            _ => leader,
        };
        let at = now + self.delay();
        self.schedule(at, Event::Arrive { sent: now, member });
        let pause = match self.random.below(30) {
            0 => 7 * SECOND,
            _ => SECOND / 2 + self.random.below(SECOND),
        };
        self.schedule(now + pause, Event::Send);
    }

    fn arrive(&mut self, now: u64, sent: u64, member: u64) {
        let leads = |term: &Term| {
            term.leader == member && (term.believes_from..term.believes_until).contains(&now)
        };
        let Some(term) = self.terms.iter().rposition(leads) else {
            return;
        };
        let clock = self.clocks[member as usize].at(now);
        let receipt = self.ledgers[member as usize].received(term as u64 + 1, RUN, clock);
        if receipt == Receipt::Received {
            let at = now + self.random.below(SECOND);
            self.schedule(at, Event::Answer { sent, term });
        }
    }

    /// Grants the renewal if the term is still current and the run is not known to be dead. A leader knows of a death once it has
    /// applied the entry, and from the start if that was proposed in an earlier term.
    fn answer(&mut self, now: u64, sent: u64, term: usize) {
        let is_known_dead = self
            .death
            .is_some_and(|(death_term, _, applied)| death_term < term || applied <= now);
        if now <= self.terms[term].upto && !is_known_dead {
            let at = now + self.delay();
            self.schedule(at, Event::Granted { sent });
        }
    }

    fn granted(&mut self, now: u64, sent: u64) {
        let clock = self.holder_clock;
        self.holder.granted(clock.at(sent), clock.at(now));
        if let Lease::Held { until } = self.holder.at(clock.at(now)) {
            self.held_spans.push((now, clock.real(until)));
        }
    }

    fn check_expiry(&mut self, now: u64, term: usize) {
        let Term {
            leader,
            upto,
            believes_until,
            ..
        } = self.terms[term];
        if now >= believes_until {
            return;
        }
        let live = match self.death {
            Some((death_term, _, applied)) if death_term < term || applied <= now => {
                BTreeSet::new()
            }
            _ => BTreeSet::from([RUN]),
        };
        let clock = self.clocks[leader as usize].at(now);
        let ledger = &mut self.ledgers[leader as usize];
        let mut dead = ledger.dead(term as u64 + 1, &live, clock);
        // Member 0 stands for an older build, which ignores failure timeouts. The others get the arguments with which they
        // declare a run dead soonest: that it was the previous leader, and that they have a quorum (the second `true`).
        if let Some(timeout) = self
            .failure_timeout
            .filter(|_| leader > 0 && !live.is_empty())
        {
            let timed = [RunTimeout {
                run: RUN,
                timeout,
                was_previous_leader: true,
            }];
            dead.extend(ledger.timed_out(term as u64 + 1, &timed, true, clock).0);
        }
        // A deposed leader's proposal is never committed. A current leader's may be, or may be lost.
        if !dead.is_empty() && now <= upto && self.death.is_none() && self.random.below(3) > 0 {
            let applied = (now + self.random.below(SECOND / 2)).max(now);
            self.death = Some((term, now, applied));
        }
        self.schedule(now + 250_000, Event::CheckExpiry { term });
    }
}

#[test]
fn a_lease_ends_before_its_run_is_declared_dead() {
    let (mut grants, mut died) = (0, 0);
    for seed in 0..6000 {
        let seconds = [None, None, Some(2), Some(3), Some(5)][seed as usize % 5];
        let world = World::new(seed, seconds.map(Duration::from_secs)).run();
        grants += world.held_spans.len();
        let Some((_, proposed, _)) = world.death else {
            continue;
        };
        died += u64::from(!world.held_spans.is_empty());
        for (from, until) in world.held_spans {
            assert!(
                until < proposed,
                "seed {seed}: held from {from} to {until} µs, called dead at {proposed}"
            );
        }
    }
    // The test means something only if many schedules had grants, and a death after a grant.
    assert!(
        grants > 20_000 && died > 1000,
        "{grants} grants, {died} died"
    );
}

//! Counts the connected people of a district, and their disconnections and errors.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::load::scenario::talk::schedule::Population;

/// A delay is printed, for comparison with the members' logs, if it exceeds the last printed one by this much.
const PRINTED_STEP: Duration = Duration::from_millis(250);

/// The report of one district, or the sum of all. The counts begin with each phase.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Status {
    /// People who are not connected and in their group, for any reason.
    pub absent: u32,
    /// Those of them who have lost their connection or their place in the group.
    pub lost: u32,
    /// The time since the last of the lost people came back.
    pub since_last_return: Option<Duration>,
    /// The lost connections, by the member to which they led.
    pub disconnects: BTreeMap<usize, u32>,
    /// How often a connected person was removed from the group.
    pub removals: u32,
    pub failed_attempts: u32,
    pub failed_resumptions: u32,
    /// People whom their room did not know at the roll call.
    pub outside: u32,
    /// The delays of the messages between connected people since the previous status, in nanoseconds.
    pub delays: Vec<u64>,
    /// The written messages that have arrived since the district started.
    pub arrived: u64,
    pub missing: u64,
    pub duplicates: u32,
    pub refused: u32,
    /// The time since the last stanza arrived.
    pub silence: Duration,
    /// The first error that a server has returned for a stanza.
    pub stanza_error: Option<String>,
    /// Why the last attempt to connect has failed.
    pub connect_error: Option<String>,
}

impl Status {
    pub fn merge(mut self, other: Self) -> Self {
        self.absent += other.absent;
        self.lost += other.lost;
        let returns = self.since_last_return.into_iter();
        self.since_last_return = returns.chain(other.since_last_return).min();
        for (member, count) in other.disconnects {
            *self.disconnects.entry(member).or_default() += count;
        }
        self.removals += other.removals;
        self.failed_attempts += other.failed_attempts;
        self.failed_resumptions += other.failed_resumptions;
        self.outside += other.outside;
        self.delays.extend(other.delays);
        self.arrived += other.arrived;
        self.missing += other.missing;
        self.duplicates += other.duplicates;
        self.refused += other.refused;
        self.silence = self.silence.min(other.silence);
        self.stanza_error = self.stanza_error.or(other.stanza_error);
        self.connect_error = self.connect_error.or(other.connect_error);
        self
    }

    /// The lost connections to all members except this one.
    pub fn disconnects_except(&self, member: Option<usize>) -> u32 {
        let others = self.disconnects.iter();
        let others = others.filter(|(other, _)| Some(**other) != member);
        others.map(|(_, count)| count).sum()
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// Not logged in yet, or asleep.
    Away,
    Lost,
    /// Connected and in the group since this time.
    Present(Instant),
}

pub struct Attendance {
    first: u32,
    states: Vec<State>,
    last_return: Option<Instant>,
    longest_printed: Duration,
    pub counts: Status,
}

impl Attendance {
    pub fn new(population: Population) -> Self {
        Self {
            first: population.first,
            states: vec![State::Away; population.people as usize],
            last_return: None,
            longest_printed: Duration::ZERO,
            counts: Status::default(),
        }
    }

    pub fn reset_counts(&mut self) {
        self.last_return = None;
        self.longest_printed = Duration::ZERO;
        self.counts = Status::default();
    }

    fn set(&mut self, person: u32, state: State) -> State {
        std::mem::replace(&mut self.states[(person - self.first) as usize], state)
    }

    pub fn arrive(&mut self, person: u32) {
        let now = Instant::now();
        if self.set(person, State::Present(now)) == State::Lost {
            self.last_return = Some(now);
        }
    }

    pub fn fall_asleep(&mut self, person: u32) {
        self.set(person, State::Away);
    }

    pub fn lose_connection(&mut self, person: u32, member: usize) {
        self.set(person, State::Lost);
        *self.counts.disconnects.entry(member).or_default() += 1;
    }

    pub fn lose_group(&mut self, person: u32) {
        self.set(person, State::Lost);
        self.counts.removals += 1;
    }

    /// Whether the person has been connected and in the group without a break since this time.
    pub fn is_present_since(&self, person: u32, time: Instant) -> bool {
        let index = person.checked_sub(self.first);
        let state = index.and_then(|index| self.states.get(index as usize));
        matches!(state, Some(State::Present(since)) if *since <= time)
    }

    /// Records the arrival of a message, unless its writer or its reader has been away since it was due.
    pub fn record_delay(&mut self, writer: u32, reader: u32, due: Instant) {
        if !self.is_present_since(writer, due) || !self.is_present_since(reader, due) {
            return;
        }

        let delay = due.elapsed();
        self.counts.delays.push(delay.as_nanos() as u64);
        if delay > self.longest_printed + PRINTED_STEP {
            self.longest_printed = delay;
            let now = eider_xmpp::datetime::format(eider_base::clock::timestamp().0);
            eprintln!("town: a message arrived at {now}, after {delay:.1?}");
        }
    }

    /// The status without the figures of the `Tally`.
    pub fn take_status(&mut self) -> Status {
        let count = |wanted: State| self.states.iter().filter(|one| **one == wanted).count() as u32;
        let away = count(State::Away);
        let lost = count(State::Lost);
        let delays = std::mem::take(&mut self.counts.delays);
        Status {
            absent: away + lost,
            lost,
            since_last_return: self.last_return.map(|time| time.elapsed()),
            delays,
            ..self.counts.clone()
        }
    }
}

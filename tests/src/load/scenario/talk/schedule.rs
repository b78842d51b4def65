//! Chooses the sender, recipient and time of each message. Messages are due at random times, whatever the server does.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tokio::sync::mpsc::UnboundedSender;

use super::person::Cue;
use super::stanzas::To;
use super::tally::Tally;
use crate::fuzz::Random;
use crate::load::client::localpart;
use crate::load::pacer::Schedule;
use crate::load::server::{HOST, ROOMS, Rosters, TOWN_GROUP_SIZE};

/// With large groups, one of this many people has a sleeping phone.
const PEOPLE_PER_SLEEPER: u32 = 5;
/// From the typing notification to the message.
const TYPING: Duration = Duration::from_millis(300);
/// From a message until the phone to which it was sent connects.
const WAKING: Duration = Duration::from_millis(400);

/// The groups that people are in. Consecutive accounts share one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Groups {
    None,
    /// Groups of 50, in which some phones sleep.
    Large,
    /// The groups of [`Rosters::Town`].
    Small,
}

impl Groups {
    pub fn size(self) -> u32 {
        match self {
            Self::None | Self::Large => 50,
            Self::Small => TOWN_GROUP_SIZE,
        }
    }

    /// Decides whether a message goes to the writer's group.
    fn is_addressed(self, random: &mut Random) -> bool {
        match self {
            Self::None => false,
            Self::Large => random.below(10) == 0,
            Self::Small => random.below(5) == 0,
        }
    }
}

/// The people and their relations.
#[derive(Clone, Copy)]
pub struct Population {
    /// The lowest account number.
    pub first: u32,
    pub people: u32,
    pub rosters: Rosters,
    pub groups: Groups,
}

impl Population {
    pub fn has_groups(self) -> bool {
        self.groups != Groups::None
    }

    /// Whether this person's phone connects only to fetch a message. Such a person writes nothing.
    pub fn sleeps(self, person: u32) -> bool {
        self.groups == Groups::Large && (person + 1).is_multiple_of(PEOPLE_PER_SLEEPER)
    }

    /// The members of this person's group.
    pub fn group(self, person: u32) -> Range<u32> {
        let first = person - self.nick(person);
        first..(self.first + self.people).min(first + self.groups.size())
    }

    /// The room of this person's group.
    pub fn room(self, person: u32) -> String {
        format!("r{}@{ROOMS}", person / self.groups.size())
    }

    /// This person's nickname in the group.
    pub fn nick(self, person: u32) -> u32 {
        person % self.groups.size()
    }

    pub fn choose(self, random: &mut Random) -> u32 {
        self.first + random.below(self.people as usize) as u32
    }
}

/// A message that is being typed.
#[derive(Clone, Copy)]
pub struct Draft {
    pub writer: u32,
    /// `None` for the writer's group.
    pub contact: Option<u32>,
}

impl Draft {
    pub fn choose(population: Population, random: &mut Random) -> Draft {
        let writer = loop {
            let person = population.choose(random);
            if !population.sleeps(person) {
                break person;
            }
        };
        let is_to_group = population.groups.is_addressed(random);
        let contacts = population.rosters.contacts(writer, population.people);
        let contact = (!is_to_group).then(|| *random.pick(&contacts));
        Draft { writer, contact }
    }

    fn to(self, population: Population) -> To {
        match self.contact {
            Some(contact) => To::Contact(format!("{}@{HOST}", localpart(contact))),
            None => To::Group(population.room(self.writer)),
        }
    }

    /// The arrivals that it must cause: the message, a receipt and a read marker, or a copy for each connected occupant.
    fn arrivals(self, population: Population) -> i64 {
        let occupants = population.group(self.writer);
        match self.contact {
            Some(_) => super::STORED_STANZAS.into(),
            None => occupants.filter(|one| !population.sleeps(*one)).count() as i64,
        }
    }
}

/// An exponentially distributed pause, which makes the messages a Poisson process.
fn pause(rate: f64, random: &mut Random) -> Duration {
    let fraction = (random.below(1 << 30) + 1) as f64 / f64::from(1 << 30);
    Duration::from_secs_f64(fraction.recip().ln() / rate)
}

/// Makes the people write `rate` messages per second in all. `cues` has an entry for each person.
pub fn start(
    population: Population,
    cues: Vec<UnboundedSender<Cue>>,
    tally: Arc<Tally>,
    rate: f64,
    mut random: Random,
) -> Schedule {
    Schedule::spawn(move |stopped| {
        // The crowd reports a person whose task has ended.
        let cue = |person: u32, cue: Cue| {
            drop(cues[(person - population.first) as usize].send(cue));
        };
        let mut drafts = VecDeque::<(Instant, Draft)>::new();
        let mut next_typing = Instant::now();
        while !stopped.load(Ordering::Relaxed) {
            let Some((due, draft)) = drafts.pop_front_if(|(due, _)| *due <= next_typing) else {
                std::thread::sleep(next_typing.saturating_duration_since(Instant::now()));
                let draft = Draft::choose(population, &mut random);
                cue(draft.writer, Cue::Type(draft.to(population)));
                drafts.push_back((next_typing + TYPING, draft));
                next_typing += pause(rate, &mut random);
                continue;
            };
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            tally.expect(draft.arrivals(population));
            cue(draft.writer, Cue::Send(draft.to(population), due));
            if let Some(sleeper) = draft.contact.filter(|contact| population.sleeps(*contact)) {
                cue(sleeper, Cue::Wake(due + WAKING));
            }
        }
    })
}

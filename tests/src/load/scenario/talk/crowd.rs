//! A *crowd* of simulated people who are logged in at one target, and the measurement of their talk at a given rate.
//!
//! The *target* is a server, a cluster, or a bare relay that serves as a baseline. Each person is a task that owns one
//! connection. A *schedule* decides who writes to whom and when, and sends these instructions, called *cues*, to the people. All
//! people report to the *tally*, which counts what is missing or duplicated, and to the *meter*, which counts the written
//! messages that have arrived and records their latencies. A *written message* is one with a body, unlike a receipt or a read
//! marker.
//!
//! In the variant with groups, each 50 consecutive people share a room. Some of their phones then *sleep*: they connect
//! only to fetch a message.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use super::TalkOptions;
use super::counters::Counters;
use super::person::{Cue, Person};
use super::phone::Phone;
use super::schedule::{self, Groups, Population};
use super::tally::{Counts, Tally};
use super::target::Target;
use crate::fuzz::Random;
use crate::load::baseline::echo::Echo;
use crate::load::client::{Clients, Features, login_each};
use crate::load::connection::{Connection, Management, connect};
use crate::load::measure::{Meter, Workers, measure_for};
use crate::load::pacer::Schedule;
use crate::load::receivers::enable_push;
use crate::load::report::Row;
use crate::load::scenario::room;
use crate::load::server::{Rosters, Site};

/// The members who are added by one request.
const MEMBERS_PER_REQUEST: usize = 100;
/// If nothing is missing, this much silence shows that the server has no backlog.
const QUIET: Duration = Duration::from_millis(300);
/// After this much silence, missing stanzas count as lost.
const LOST: Duration = Duration::from_secs(10);
/// The same if the server has refused stanzas.
const LOST_AFTER_ERROR: Duration = Duration::from_secs(2);

/// The result of talking at one rate.
pub struct Outcome {
    /// Written messages per second, as scheduled.
    pub rate: u32,
    pub row: Row,
    /// Stanzas that never arrived, or arrived twice.
    pub faults: u64,
    /// The operations of an Eider cluster, such as database statements, per written message. Empty for other targets.
    pub counters: Counters,
    /// From the end of the schedule until the last stanza arrived.
    pub tail: Duration,
}

impl fmt::Display for Outcome {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [rate, p50, p99] = [self.row.per_second, self.row.p50_ms, self.row.p99_ms]
            .map(|figure| figure.unwrap_or(f64::NAN));
        write!(
            out,
            "{rate:.0} per second arrived, p50 {p50:.1} ms, p99 {p99:.1} ms, {} missing or doubled, last stanza after {:.1?}; {}",
            self.faults, self.tail, self.row.note
        )
    }
}

pub struct Crowd {
    population: Population,
    /// The channel to each person, in the order of their account numbers.
    cues: Vec<UnboundedSender<Cue>>,
    pub tally: Arc<Tally>,
    pub meter: Arc<Meter>,
    workers: Workers,
    pub target: Target,
}

impl Crowd {
    fn new(target: Target, population: Population) -> Self {
        Self {
            population,
            cues: Vec::new(),
            tally: Arc::new(Tally::new()),
            meter: Arc::default(),
            workers: Workers::new(),
            target,
        }
    }

    /// Logs everybody in, group by group. Each connects to a random cluster member, as behind a load balancer.
    pub async fn log_in(target: Target, options: &TalkOptions) -> Result<Self> {
        let population = Population {
            first: 0,
            people: options.people,
            // Everybody has five contacts. The target was started with these rosters.
            rosters: Rosters::Five,
            groups: match options.talk_groups {
                true => Groups::Large,
                false => Groups::None,
            },
        };
        let members: Arc<[Clients]> = target.clients().into();
        let mut crowd = Self::new(target, population);
        let mut random = Random::new(1);
        for first in (0..population.people).step_by(population.groups.size() as usize) {
            let at_random = |account| {
                Phone::new(
                    account,
                    population,
                    members.clone(),
                    random.below(members.len()),
                )
            };
            let phones: Vec<_> = population.group(first).map(at_random).collect();
            let login = |phone: &Phone| (phone.member().clone(), phone.account);
            let accounts: Vec<_> = phones.iter().map(login).collect();
            let logins = login_each(&accounts, Features::ALL, room::SETUP_TIMEOUT).await?;
            let mut connections: Vec<_> = logins.into_iter().map(|(_, one)| one).collect();
            if population.has_groups() {
                connections = form_group(population, first, &members[0], connections).await?;
            }
            for (phone, mut connection) in phones.into_iter().zip(connections) {
                // `receivers` includes the push app server. It is only started for Eider.
                if population.sleeps(phone.account) && crowd.target.receivers.is_some() {
                    connection.ask(&enable_push()).await?;
                }
                crowd.add(phone, connection);
            }
        }
        Ok(crowd)
    }

    /// Connects the people in pairs through a bare relay, which only copies bytes. Each person's only contact is the other one of
    /// the pair. Each answers the other's requests for acknowledgement, so the relay reads and writes as often as a server.
    pub async fn relayed(site: &Site, people: u32) -> Result<Self> {
        let population = Population {
            first: 0,
            people,
            rosters: Rosters::Groups(1),
            groups: Groups::None,
        };
        let (relay, endpoint) = Echo::start_relay(site, 2).await?;
        let mut crowd = Self::new(Target::relay(relay), population);
        let keys = site.keys.clone();
        let members = Arc::new([Clients { endpoint, keys }]);
        for account in 0..people {
            let mut connection = connect(&members[0].endpoint, account).await?;
            connection.management = Some(Management::default());
            crowd.add(
                Phone::new(account, population, members.clone(), 0),
                connection,
            );
        }
        Ok(crowd)
    }

    /// Starts the next person.
    fn add(&mut self, phone: Phone, connection: Connection) {
        let sleeps = self.population.sleeps(phone.account);
        let recorder = self.meter.recorder();
        let person = Person::new(phone, sleeps, self.tally.clone(), recorder);
        let (sender, cues) = unbounded_channel();
        self.cues.push(sender);
        self.workers.spawn(person.run(connection, cues));
    }

    /// Makes the people write `rate` more messages per second, until the result is dropped.
    pub fn start_schedule(&self, rate: u32) -> Schedule {
        let random = Random::new(rate.into());
        schedule::start(
            self.population,
            self.cues.clone(),
            self.tally.clone(),
            rate.into(),
            random,
        )
    }

    /// Makes everybody log in after the next lost connection, instead of resuming.
    pub fn forget_sessions(&self) {
        for person in &self.cues {
            drop(person.send(Cue::ForgetSession));
        }
    }

    /// Talks at `rate` messages per second for a warm-up and a measured window, and then waits until everything has arrived. The
    /// figures are filled into `row`, a line of the report.
    pub async fn talk(
        &mut self,
        rate: u32,
        (warm_up, window): (Duration, Duration),
        row: Row,
    ) -> Result<Outcome> {
        self.tally.reset();
        let calls_before = self.target.calls();
        let schedule = self.start_schedule(rate);
        tokio::time::sleep(warm_up).await;
        let written_before = self.meter.operations();
        let counters_before = self.target.counters()?;
        let mut subject = self.target.subject();
        let row = measure_for(&mut subject, window, &self.meter, &mut self.workers, row).await?;
        drop(schedule);
        let ended = Instant::now();
        let counts = self.settle(ended).await;
        self.target.check()?;
        ensure!(
            counts.disconnects == 0,
            "a connection or a session was lost"
        );
        // Turn each counter into its increase since the warm-up, per written message.
        let written = (self.meter.operations() - written_before) as f64;
        let mut counters = self.target.counters()?;
        for ((_, count), (_, before)) in counters.iter_mut().zip(counters_before) {
            *count = (*count - before) / written;
        }
        // The row's note gives the numbers of hook events and push notifications, and the first error that a server has returned.
        let calls = calls_before.zip(self.target.calls());
        let calls = calls.map(|(before, after)| after.describe_since(&before));
        let notes: Vec<_> = calls.into_iter().chain(counts.error).collect();
        Ok(Outcome {
            rate,
            row: row.note(notes.join("; ")),
            faults: counts.missing.unsigned_abs() + u64::from(counts.duplicates),
            counters,
            tail: counts.last_arrival.saturating_duration_since(ended),
        })
    }

    /// Waits until nothing arrives any more, so that a backlog cannot affect the next measurement. `ended` is when the schedule
    /// stopped.
    pub async fn settle(&self, ended: Instant) -> Counts {
        loop {
            let counts = self.tally.counts();
            let silence = match (counts.missing, &counts.error) {
                (0, _) => QUIET,
                (_, Some(_)) => LOST_AFTER_ERROR,
                (_, None) => LOST,
            };
            if counts.last_arrival.max(ended).elapsed() >= silence {
                return counts;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

/// Makes the group that begins with the person `first` a persistent, members-only room that shows real addresses, as apps
/// create it.
async fn form_group(
    population: Population,
    first: u32,
    clients: &Clients,
    mut connections: Vec<Connection>,
) -> Result<Vec<Connection>> {
    let address = population.room(first);
    let members = population.group(first);
    let owner = connections.first_mut().context("the group is empty")?;
    room::create(owner, &address, &room::ROLES).await?;
    let fields = "<field var='muc#roomconfig_whois'><value>anyone</value></field>\
                  <field var='muc#roomconfig_persistentroom'><value>1</value></field>";
    room::configure(owner, &address, fields).await?;
    restrict(owner, &address, clients, first + 1..members.end).await?;
    let (inside, _) = room::join_all(connections, &address, members.end - first).await?;
    Ok(inside)
}

/// Makes these accounts members, and then admits only members. In the other order, each would get an invitation.
async fn restrict(
    owner: &mut Connection,
    address: &str,
    clients: &Clients,
    accounts: Range<u32>,
) -> Result<()> {
    let item = |account| {
        format!(
            "<item affiliation='member' jid='{}'/>",
            clients.jid(account)
        )
    };
    let items: Vec<String> = accounts.map(item).collect();
    for chunk in items.chunks(MEMBERS_PER_REQUEST) {
        let request = format!(
            "<iq type='set' id='add' to='{address}'><query xmlns='http://jabber.org/protocol/muc#admin'>{}</query></iq>",
            chunk.concat()
        );
        owner.ask(&request).await?;
    }
    let field = "<field var='muc#roomconfig_membersonly'><value>1</value></field>";
    room::configure(owner, address, field).await
}

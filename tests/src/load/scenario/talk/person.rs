//! One person's phone: it sends what the schedule says, and answers each message with a receipt and a read marker.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use memchr::memmem;
use parking_lot::Mutex;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::sleep_until;

use super::schedule::{GROUP_SIZE, room};
use super::stanzas::{self, To};
use crate::fuzz::Random;
use crate::load::client::{Clients, RESOURCE, shown};
use crate::load::connection::Connection;
use crate::load::measure::Recorder;
use crate::load::wire::{attribute, contains};

/// One of this many occupants has the group open, and sends a read marker.
const OCCUPANTS_PER_READER: usize = 5;
/// How long a woken phone stays connected at least.
const AWAKE: Duration = Duration::from_millis(200);
/// How much longer it waits for a message that is late.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(30);

/// An instruction from the schedule to one person.
pub enum Cue {
    Type(To),
    /// Send the message that is due at this time.
    Send(To, Instant),
    /// Be connected at this time, to fetch one message.
    Wake(Instant),
}

/// The arrivals and errors since the start of a measurement.
#[derive(Clone)]
pub struct Counts {
    /// Earlier messages belong to another measurement.
    since: Instant,
    /// Messages, receipts and read markers that have not arrived yet. Read markers in groups are not counted.
    pub missing: i64,
    pub last_arrival: Instant,
    /// The first error that a server has returned.
    pub error: Option<String>,
}

impl Counts {
    fn new() -> Self {
        Self {
            since: Instant::now(),
            missing: 0,
            last_arrival: Instant::now(),
            error: None,
        }
    }
}

/// The counts of all people.
pub struct Tally {
    /// The times in ids count from here.
    epoch: Instant,
    counts: Mutex<Counts>,
}

impl Tally {
    pub fn new() -> Self {
        Self {
            epoch: Instant::now(),
            counts: Mutex::new(Counts::new()),
        }
    }

    pub fn reset(&self) {
        *self.counts.lock() = Counts::new();
    }

    pub fn counts(&self) -> Counts {
        self.counts.lock().clone()
    }

    pub fn expect(&self, arrivals: i64) {
        self.counts.lock().missing += arrivals;
    }

    fn note(&self, stanza: &[u8]) {
        let mut counts = self.counts.lock();
        counts.last_arrival = Instant::now();
        if attribute(stanza, "type") == Some("error") {
            counts.error.get_or_insert_with(|| shown(stanza));
        }
    }

    /// Counts the arrival of the message with this id, or of an answer to it. Returns the time since the message was due.
    fn count(&self, id: &str) -> Option<Duration> {
        let due = self.epoch + Duration::from_micros(stanzas::due_us(id)?);
        let mut counts = self.counts.lock();
        if due < counts.since {
            return None;
        }
        counts.missing -= 1;
        Some(due.elapsed())
    }
}

/// The id in the first child that begins with `tag`.
fn id_of<'a>(stanza: &'a [u8], tag: &str) -> Option<&'a str> {
    attribute(&stanza[memmem::find(stanza, tag.as_bytes())?..], "id")
}

pub struct Person {
    clients: Clients,
    account: u32,
    /// The full JID.
    jid: String,
    /// The JID in the person's group.
    occupant: String,
    /// Whether the phone connects only to fetch a message.
    sleeps: bool,
    awake_until: Instant,
    /// The messages for which a sleeping phone has been woken, less those that have arrived.
    awaited: i32,
    /// From the arrival of a message to its read marker.
    reading: Duration,
    /// The read markers to send, each with its time.
    markers: VecDeque<(Instant, String)>,
    random: Random,
    tally: Arc<Tally>,
    recorder: Recorder,
}

impl Person {
    pub fn new(
        clients: Clients,
        account: u32,
        sleeps: bool,
        tally: Arc<Tally>,
        recorder: Recorder,
    ) -> Self {
        let mut random = Random::new(account.into());
        let nick = account % GROUP_SIZE;
        Self {
            jid: format!("{}/{RESOURCE}", clients.jid(account)),
            occupant: format!("{}/{nick}", room(account)),
            clients,
            account,
            sleeps,
            awake_until: Instant::now(),
            awaited: 0,
            reading: Duration::from_millis(200 + random.below(400) as u64),
            markers: VecDeque::new(),
            random,
            tally,
            recorder,
        }
    }

    pub async fn run(
        mut self,
        mut connection: Connection,
        mut cues: UnboundedReceiver<Cue>,
    ) -> Result<Infallible> {
        loop {
            self.stay_connected(&mut connection, &mut cues).await?;
            let management = connection.management.take();
            let management = management.context("no stream management")?;
            drop(connection);
            if let Cue::Wake(at) = cues.recv().await.context("the schedule has ended")? {
                sleep_until(at.into()).await;
            }
            let (resumed, is_resumed) = self.clients.resume(self.account, &management).await?;
            ensure!(is_resumed, "the session of {} was lost", self.jid);
            connection = resumed;
            self.awake_until = Instant::now() + AWAKE;
            self.awaited = 1;
        }
    }

    /// Returns when a sleeping phone has nothing left to do.
    async fn stay_connected(
        &mut self,
        connection: &mut Connection,
        cues: &mut UnboundedReceiver<Cue>,
    ) -> Result<()> {
        connection.stanzas_per_request = 1;
        connection.push("<r xmlns='urn:xmpp:sm:3'/>");
        loop {
            let mut receipts = Vec::new();
            connection.drain(|stanza| receipts.extend(self.receive(stanza)))?;
            for receipt in receipts {
                connection.push_stanza(&receipt);
            }
            let now = Instant::now();
            while let Some((_, marker)) = self.markers.pop_front_if(|(at, _)| *at <= now) {
                connection.push_stanza(&marker);
            }
            let next_marker = self.markers.front().map(|(at, _)| *at);
            let until = match self.awaited {
                1.. => self.awake_until + MESSAGE_TIMEOUT,
                _ => self.awake_until,
            };
            let timer = next_marker.or((until > now).then_some(until));
            let management = connection.management.as_ref();
            let is_acknowledged = management.is_some_and(|own| own.acknowledged == own.sent);
            if self.sleeps && timer.is_none() && is_acknowledged && cues.is_empty() {
                return Ok(());
            }
            tokio::select! {
                read = poll_fn(|context| connection.poll_progress(context)) => read?,
                Some(cue) = cues.recv() => self.follow(cue, connection),
                () = sleep_until(timer.unwrap_or(now).into()), if timer.is_some() => {}
            }
        }
    }

    fn follow(&mut self, cue: Cue, connection: &mut Connection) {
        match cue {
            Cue::Type(to) => connection.push_stanza(&stanzas::typing(&self.jid, &to)),
            Cue::Send(to, due) => {
                let due_us = (due - self.tally.epoch).as_micros() as u64;
                connection.push_stanza(&stanzas::message(&self.jid, &to, due_us, &mut self.random));
            }
            Cue::Wake(at) => {
                self.awake_until = self.awake_until.max(at + AWAKE);
                self.awaited += 1;
            }
        }
    }

    /// Counts a stanza. Returns the receipt, if it needs one.
    fn receive(&mut self, stanza: &[u8]) -> Option<String> {
        if !stanza.starts_with(b"<message") {
            return None;
        }
        self.tally.note(stanza);
        match (attribute(stanza, "type")?, contains(stanza, "<body")) {
            ("chat", true) => return self.read(stanza),
            ("chat", false) => {
                let id = id_of(stanza, "<received").or_else(|| id_of(stanza, "<displayed"))?;
                self.tally.count(id);
            }
            ("groupchat", true) if !self.sleeps => {
                self.read_in_group(stanza);
            }
            _ => {}
        }
        None
    }

    fn read(&mut self, message: &[u8]) -> Option<String> {
        self.awaited -= 1;
        let id = attribute(message, "id")?;
        let latency = self.tally.count(id)?;
        self.recorder.count(1);
        // A sleeping phone's delay is set by the schedule.
        if !self.sleeps {
            self.recorder.latency(latency.as_nanos() as u64);
        }
        let writer = To::Contact(attribute(message, "from")?.to_owned());
        self.mark_later(&writer, id);
        Some(stanzas::receipt(&writer, id))
    }

    fn read_in_group(&mut self, message: &[u8]) -> Option<()> {
        let latency = self.tally.count(attribute(message, "id")?)?;
        self.recorder.latency(latency.as_nanos() as u64);
        if attribute(message, "from")? == self.occupant {
            self.recorder.count(1);
        } else if self.random.below(OCCUPANTS_PER_READER) == 0 {
            let group = To::Group(room(self.account));
            self.mark_later(&group, id_of(message, "<stanza-id")?);
        }
        Some(())
    }

    fn mark_later(&mut self, to: &To, id: &str) {
        let marker = stanzas::read_marker(to, id);
        self.markers
            .push_back((Instant::now() + self.reading, marker));
    }
}

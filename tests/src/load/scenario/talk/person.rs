//! One person's phone: it sends what the schedule says, and answers each message with a receipt and a read marker.
//!
//! A *written message* is one with a body. Its id encodes the time at which it was due, and its receipt and read marker repeat
//! that id. The `Tally`, which all people share, counts these arrivals and computes their latency from the id.

use std::collections::{HashMap, VecDeque};
use std::convert::Infallible;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use memchr::memmem;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::sleep_until;

use super::phone::Phone;
use super::stanzas::{self, To};
use super::tally::Tally;
use crate::fuzz::Random;
use crate::load::client::RESOURCE;
use crate::load::connection::Connection;
use crate::load::measure::Recorder;
use crate::load::scanner::{attribute, contains, is_error};
use crate::load::scenario::room::is_subject;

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
    /// Log in after the next lost connection, instead of resuming.
    ForgetSession,
}

/// The id in the first child that begins with `tag`.
fn id_of<'a>(stanza: &'a [u8], tag: &str) -> Option<&'a str> {
    attribute(&stanza[memmem::find(stanza, tag.as_bytes())?..], "id")
}

pub struct Person {
    pub phone: Phone,
    /// The stanza-id of each arrival, for detecting repetitions. The key is the kind (`<message`, `<received` or `<displayed`)
    /// and the id of the written message.
    arrived: HashMap<(&'static str, String), String>,
    /// The full JID.
    jid: String,
    /// The JID in the person's group.
    pub occupant: String,
    /// Whether the phone connects only to fetch a message.
    sleeps: bool,
    awake_until: Instant,
    /// The messages for which a sleeping phone has been woken, less those that have arrived.
    expected_messages: i32,
    /// From the arrival of a message to its read marker.
    reading_time: Duration,
    /// The read markers to send, each with its time.
    pending_markers: VecDeque<(Instant, String)>,
    random: Random,
    tally: Arc<Tally>,
    recorder: Recorder,
}

impl Person {
    pub fn new(phone: Phone, sleeps: bool, tally: Arc<Tally>, recorder: Recorder) -> Self {
        let account = phone.account;
        let mut random = Random::new(account.into());
        Self {
            jid: format!("{}/{RESOURCE}", phone.member().jid(account)),
            occupant: format!("{}/{}", phone.room, phone.nick),
            phone,
            arrived: HashMap::new(),
            sleeps,
            awake_until: Instant::now(),
            expected_messages: 0,
            reading_time: Duration::from_millis(200 + random.below(400) as u64),
            pending_markers: VecDeque::new(),
            random,
            tally,
            recorder,
        }
    }

    /// Stays connected, and reconnects after a lost connection. A sleeping phone instead disconnects when it is idle, and
    /// resumes at the next [`Cue::Wake`].
    pub async fn run(
        mut self,
        mut connection: Connection,
        mut cues: UnboundedReceiver<Cue>,
    ) -> Result<Infallible> {
        loop {
            let is_lost = self
                .stay_connected(&mut connection, &mut cues)
                .await
                .is_err();
            let mut old = connection
                .management
                .take()
                .context("no stream management")?;
            drop(connection);
            if is_lost {
                self.tally.count_disconnect();
                connection = self.phone.reconnect(&old).await?;
                continue;
            }

            let wakes_at = loop {
                match cues.recv().await.context("the schedule has ended")? {
                    Cue::Wake(at) => break at,
                    Cue::ForgetSession => old.id = None,
                    Cue::Type(_) | Cue::Send(..) => {}
                }
            };
            sleep_until(wakes_at.into()).await;

            connection = self.phone.reconnect(&old).await?;
            if connection
                .management
                .as_ref()
                .is_none_or(|new| new.id != old.id)
            {
                self.tally.count_disconnect();
            }
            self.awake_until = Instant::now() + AWAKE;
            self.expected_messages = 1;
        }
    }

    /// Returns when a sleeping phone has nothing left to do.
    async fn stay_connected(
        &mut self,
        connection: &mut Connection,
        cues: &mut UnboundedReceiver<Cue>,
    ) -> Result<()> {
        connection.push("<r xmlns='urn:xmpp:sm:3'/>");
        loop {
            let mut answers = Vec::new();
            let drained = connection.drain(|stanza| answers.extend(self.receive(stanza)));
            for answer in answers {
                self.phone.send(connection, answer);
            }
            drained?;
            let now = Instant::now();
            let next_marker = self.send_markers(connection, now);
            let until = match self.expected_messages {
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
                Some(cue) = cues.recv() => self.handle_cue(cue, connection),
                () = sleep_until(timer.unwrap_or(now).into()), if timer.is_some() => {}
            }
        }
    }

    /// Sends the read markers that are due, and returns the time of the next one.
    pub fn send_markers(&mut self, connection: &mut Connection, now: Instant) -> Option<Instant> {
        while let Some((_, marker)) = self.pending_markers.pop_front_if(|(at, _)| *at <= now) {
            self.phone.send(connection, marker);
        }
        self.pending_markers.front().map(|(at, _)| *at)
    }

    pub fn handle_cue(&mut self, cue: Cue, connection: &mut Connection) {
        match cue {
            Cue::Type(to) => self.phone.send(connection, stanzas::typing(&self.jid, &to)),
            Cue::Send(to, due) => {
                let due_us = (due - self.tally.epoch).as_micros() as u64;
                let message = stanzas::message(&self.jid, &to, due_us, &mut self.random);
                self.phone.send(connection, message);
            }
            Cue::Wake(at) => {
                self.awake_until = self.awake_until.max(at + AWAKE);
                self.expected_messages += 1;
            }
            Cue::ForgetSession => {
                if let Some(management) = &mut connection.management {
                    management.id = None;
                }
            }
        }
    }

    /// Counts a stanza. Returns the receipt or the archive query that must follow it.
    pub fn receive(&mut self, stanza: &[u8]) -> Option<String> {
        if !stanza.starts_with(b"<message") {
            if is_error(stanza) {
                self.tally.note(stanza);
            }
            return self.phone.next_page(stanza);
        }
        self.tally.note(stanza);
        if let Some(stanza_id) = id_of(stanza, "<result") {
            return self.receive_archived(stanza, stanza_id);
        }
        match attribute(stanza, "type") {
            Some("chat") => {
                let stanza_id = id_of(stanza, "<stanza-id");
                if let Some(stanza_id) = stanza_id {
                    self.phone.own_archive.note(stanza_id);
                }
                self.receive_chat(stanza, stanza_id.unwrap_or_default())
            }
            Some("groupchat") if self.sleeps => None,
            // A query before the join has ended could leave a gap.
            Some("groupchat") if is_subject(stanza) => self.phone.group_archive.query_if_behind(),
            Some("groupchat") => {
                let stanza_id = id_of(stanza, "<stanza-id");
                if let Some(stanza_id) = stanza_id {
                    self.phone.group_archive.note(stanza_id);
                }
                self.read_in_group(stanza, stanza_id.unwrap_or_default());
                None
            }
            _ => None,
        }
    }

    /// Handles a result of an archive query, unless it is one of the person's own direct messages.
    fn receive_archived(&mut self, result: &[u8], stanza_id: &str) -> Option<String> {
        let message = &result[memmem::rfind(result, b"<message")?..];
        if attribute(message, "type") == Some("groupchat") {
            self.read_in_group(message, stanza_id);
            return None;
        }
        if attribute(message, "from")? == self.jid {
            return None;
        }
        self.receive_chat(message, stanza_id)
    }

    fn receive_chat(&mut self, stanza: &[u8], stanza_id: &str) -> Option<String> {
        if contains(stanza, "<body") {
            return self.read_chat(stanza, stanza_id);
        }
        for tag in ["<received", "<displayed"] {
            self.count_once(stanza, tag, stanza_id);
        }
        None
    }

    /// Counts a stanza whose element `tag` has a written message's id. Returns the time since that message was due, unless
    /// this is a repetition.
    fn count_once(
        &mut self,
        stanza: &[u8],
        tag: &'static str,
        stanza_id: &str,
    ) -> Option<Duration> {
        let id = id_of(stanza, tag)?;
        let Some(earlier) = self
            .arrived
            .insert((tag, id.to_owned()), stanza_id.to_owned())
        else {
            return self.tally.count(id);
        };
        // The argument says whether a person would see it twice. Only a message with another stanza-id is shown again.
        self.tally
            .count_repetition(tag == "<message" && earlier != stanza_id);
        None
    }

    fn read_chat(&mut self, message: &[u8], stanza_id: &str) -> Option<String> {
        let id = attribute(message, "id")?;
        let latency = self.count_once(message, "<message", stanza_id)?;
        self.expected_messages -= 1;
        self.recorder.count(1);
        // A sleeping phone's delay is set by the schedule.
        if !self.sleeps {
            self.recorder.latency(latency.as_nanos() as u64);
        }
        let writer = To::Contact(attribute(message, "from")?.to_owned());
        self.mark_later(&writer, id);
        Some(stanzas::receipt(&writer, id))
    }

    fn read_in_group(&mut self, message: &[u8], stanza_id: &str) -> Option<()> {
        if !contains(message, "<body") {
            return None;
        }

        let latency = self.count_once(message, "<message", stanza_id)?;
        self.recorder.latency(latency.as_nanos() as u64);
        if attribute(message, "from")? == self.occupant {
            self.recorder.count(1);
        } else if self.random.below(OCCUPANTS_PER_READER) == 0 {
            let group = To::Group(self.phone.room.clone());
            self.mark_later(&group, stanza_id);
        }
        Some(())
    }

    fn mark_later(&mut self, to: &To, id: &str) {
        let marker = stanzas::read_marker(to, id);
        self.pending_markers
            .push_back((Instant::now() + self.reading_time, marker));
    }
}

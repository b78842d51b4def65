//! The receiving clients of the loss test: online, flapping, offline, without stream management, without an archive, with two
//! resources, and with Bind 2. Only those with Bind 2 query their archive.
//!
//! `run` receives while faults are injected, and `collect` logs in again at the end for the messages that are still missing. Both
//! report to the `Record`, which the test's clients share. A `Channel` is a logged-in connection. `Management` is its stream
//! management state (XEP-0198), which is passed to the next login to resume the session.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Result;
use raft_store::random::{Random as _, Seeded};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::catch_up::{CatchUp, Share};
use super::channel::{self, Channel, Endpoints, LoginOptions};
use super::record::{Message, Record, Route};
use crate::load::connection::Management;
use crate::load::fast::Device;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a waiting receiver reads its stream before it checks anything else.
const IDLE_READ_TIME: Duration = Duration::from_secs(1);
/// Limits the concurrent logins of waiting receivers. They share the CPU with the servers, and a login that times out wastes work
/// on both sides.
static LOGINS: Semaphore = Semaphore::const_new(64);
/// A collecting receiver that has all it expects waits this long for duplicates and unacknowledged messages.
const QUIET_TIME: Duration = Duration::from_secs(4);
/// Collecting ends after this time without progress. An outbox can take longer to drain, because after a broken stream, it sends
/// one stanza at a time.
const COLLECT_MAX: Duration = Duration::from_secs(90);

/// How a receiver behaves while messages are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReceiverBehaviour {
    /// Stays connected, and resumes when the connection breaks.
    Online,
    /// Keeps reconnecting. Half the time it resumes, and otherwise it starts a new session.
    Flapping,
    /// Connects only at the end of the run.
    Offline,
    /// Stays connected, without stream management.
    Unmanaged,
    /// Two resources with carbons: one gets the message, the other a copy (XEP-0280).
    Pair,
    /// Stays connected, with archiving turned off for its account.
    Unarchived,
    /// One of the many mostly idle clients that `--waiting` adds.
    Waiting,
    /// Comes and goes as [`ReceiverBehaviour::Flapping`] does, with Bind 2 and FAST. Each new session fetches this share of the
    /// archive.
    Bind2(Share),
}

impl ReceiverBehaviour {
    /// The behaviours that have one account each, in account order.
    pub const ALL: [ReceiverBehaviour; 6] = [
        ReceiverBehaviour::Online,
        ReceiverBehaviour::Flapping,
        ReceiverBehaviour::Offline,
        ReceiverBehaviour::Unmanaged,
        ReceiverBehaviour::Pair,
        ReceiverBehaviour::Unarchived,
    ];

    /// The behaviours that `--bind2` adds.
    pub const BIND2: [ReceiverBehaviour; 3] = [
        ReceiverBehaviour::Bind2(Share::All),
        ReceiverBehaviour::Bind2(Share::Half),
        ReceiverBehaviour::Bind2(Share::Nothing),
    ];

    /// Whether it queries its archive.
    pub fn fetches(self) -> bool {
        matches!(self, ReceiverBehaviour::Bind2(Share::All | Share::Half))
    }

    fn flaps(self) -> bool {
        matches!(
            self,
            ReceiverBehaviour::Flapping | ReceiverBehaviour::Bind2(_)
        )
    }

    /// How long it stays, if it flaps. Some sessions with Bind 2 outlast the time that the server gives them for queries.
    fn stay_time(self, random: &Seeded) -> Duration {
        let is_long = matches!(self, ReceiverBehaviour::Bind2(_)) && random.below(4) == 0;
        Duration::from_millis(200 + random.below(if is_long { 8_000 } else { 800 }))
    }

    /// Its resources, each with its priority.
    pub fn resources(self) -> &'static [(&'static str, i8)] {
        match self {
            ReceiverBehaviour::Pair => &[("one", 1), ("two", 0)],
            _ => &[("one", 0)],
        }
    }
}

/// One receiving resource.
#[derive(Clone)]
pub struct Receiver {
    pub endpoints: Endpoints,
    pub account: u32,
    pub behaviour: ReceiverBehaviour,
    pub resource: &'static str,
    pub priority: i8,
    /// Its client ID and token, for Bind 2.
    pub device: Device,
    /// How far it has fetched its archive. Its `ask` requests the next page unless one is awaited, and returns false once all
    /// queries are complete. A receiver that does not query its archive has no queries.
    pub catch_up: CatchUp,
    pub record: Record,
    /// Set when it must disconnect.
    pub stop: Arc<AtomicBool>,
}

impl Receiver {
    fn login_options(&self) -> LoginOptions {
        LoginOptions {
            resource: self.resource,
            management: self.behaviour != ReceiverBehaviour::Unmanaged,
            carbons: self.behaviour == ReceiverBehaviour::Pair,
            priority: Some(self.priority),
        }
    }

    /// Logs in, and tries to resume the session `old` if there is one.
    async fn open(
        &mut self,
        login_options: &LoginOptions,
        old: Option<&Management>,
    ) -> Result<Channel> {
        if let ReceiverBehaviour::Bind2(_) = self.behaviour {
            let opened = channel::open_inline(&self.endpoints, self.account, &mut self.device, old);
            let mut channel = opened.await?;
            if !channel.resumed {
                channel.connection.push_stanza("<presence/>");
                self.catch_up.begin();
            }
            return Ok(channel);
        }
        let _turn = match self.behaviour {
            ReceiverBehaviour::Waiting => Some(LOGINS.acquire().await?),
            _ => None,
        };
        channel::open(&self.endpoints, self.account, login_options, old).await
    }

    /// Receives for `time`, calling `on_stanza` for each stanza. Returns false if the connection breaks.
    async fn listen(
        &mut self,
        channel: &mut Channel,
        time: Duration,
        mut on_stanza: impl FnMut(&[u8]),
    ) -> bool {
        let client = (self.account, self.resource);
        // Number the stanzas as stream management does. The record compares the numbers with the last count that the client has
        // acknowledged (`last_sent_h`), to detect messages that are delivered again after their acknowledgement.
        let mut stanza_number = channel.connection.management.as_ref().map(|sm| sm.received);
        let is_open = channel
            .listen(time, |stanza| {
                on_stanza(stanza);
                self.catch_up.note(stanza);
                let stanza_number = stanza_number.as_mut().map(|stanza_number| {
                    *stanza_number += 1;
                    *stanza_number
                });
                if let Some(message) = self.note(stanza)
                    && let Some(stanza_number) = stanza_number
                {
                    self.record
                        .note_stanza_number(client, stanza_number, message);
                }
            })
            .await;
        if let Some(management) = &channel.connection.management {
            self.record.client_acked(client, management.last_sent_h);
        }
        is_open
    }

    /// If a stanza has one of the test's messages, records by which route it arrived. Returns the message, unless it is a carbon
    /// copy.
    fn note(&self, stanza: &[u8]) -> Option<Message> {
        if stanza.starts_with(b"<message")
            && let Some(message) = channel::body(stanza).and_then(Message::parse)
        {
            let route = if crate::load::scanner::contains(stanza, "urn:xmpp:carbons:2") {
                Route::Copied
            } else if crate::load::scanner::contains(stanza, "urn:xmpp:mam:2") {
                Route::Fetched
            } else if crate::load::scanner::contains(stanza, "urn:xmpp:delay")
                // A message that is resent on resumption keeps its place among the live ones.
                && !crate::load::scanner::contains(stanza, ">Resent</delay>")
            {
                Route::Delayed
            } else {
                Route::Live
            };
            self.record
                .note_received(self.account, self.resource, message, route);
            return (route != Route::Copied).then_some(message);
        }
        None
    }

    /// Receives until `stop` is set.
    pub async fn run(mut self, random: Seeded) {
        if self.behaviour == ReceiverBehaviour::Offline {
            return;
        }
        let mut old_sm: Option<Management> = None;
        let mut disconnected_at = None;
        while !self.stop.load(Ordering::Relaxed) {
            let opened = self.open(&self.login_options(), old_sm.as_ref()).await;
            let Ok(mut channel) = opened else {
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            };
            let away = disconnected_at.map_or(Duration::ZERO, |at: Instant| at.elapsed());
            if old_sm.is_some() {
                let client = (self.account, self.resource);
                self.record.note_resumption(client, channel.resumed, away);
            }
            if !self.behaviour.flaps() {
                self.record.note_time_away(away);
            }
            if !channel.resumed {
                self.record.note_new_session(self.account, self.resource);
            }
            let mut is_open = true;
            let leave_at = Instant::now() + self.behaviour.stay_time(&random);
            while is_open && !self.stop.load(Ordering::Relaxed) {
                if self.behaviour.flaps() && Instant::now() > leave_at {
                    break;
                }
                let read_time = match self.behaviour {
                    ReceiverBehaviour::Waiting => IDLE_READ_TIME,
                    _ => POLL_INTERVAL,
                };
                self.catch_up.ask(&mut channel.connection);
                is_open = self.listen(&mut channel, read_time, |_| ()).await;
            }
            disconnected_at = Some(Instant::now());
            if is_open && self.behaviour == ReceiverBehaviour::Unmanaged {
                self.read_rest(&mut channel).await;
            }
            old_sm = channel.connection.management.take();
            if self.behaviour.flaps() {
                // Forgetting the state makes the next login start a new session instead of resuming.
                if random.below(2) == 0 {
                    old_sm = None;
                }
                drop(channel);
                tokio::time::sleep(Duration::from_millis(random.below(500))).await;
            }
        }
    }

    /// Without stream management, a message counts as delivered once it is written. The client
    /// therefore closes its stream, and reads until the server has closed its own.
    async fn read_rest(&mut self, channel: &mut Channel) {
        channel.connection.push("</stream:stream>");
        // If the connection is broken, reading notices it too.
        let _ = channel.connection.flush().await;
        self.listen(channel, COLLECT_MAX, |_| ()).await;
    }

    /// Collects the outstanding messages at the end of the run. Silence ends this only once
    /// `expected` has arrived, because a busy server may pause for longer than [`QUIET_TIME`].
    pub async fn collect(mut self, expected: Vec<Message>) {
        let mut until = Instant::now() + COLLECT_MAX;
        let mut outstanding = expected.len();
        let login_options = LoginOptions {
            management: true,
            ..self.login_options()
        };
        while Instant::now() < until {
            let opened = self.open(&login_options, None).await;
            let Ok(mut channel) = opened else {
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            };
            self.record.note_new_session(self.account, self.resource);
            // First finish the archive queries, and then wait for the messages that the server sends by itself.
            while self.catch_up.ask(&mut channel.connection)
                && Instant::now() < until
                && self.listen(&mut channel, POLL_INTERVAL, |_| ()).await
            {}
            loop {
                let mut got_message = false;
                let is_message = |stanza: &[u8]| stanza.starts_with(b"<message");
                let open = self.listen(&mut channel, QUIET_TIME, |stanza| {
                    got_message |= is_message(stanza);
                });
                let open = open.await;
                let before = outstanding;
                outstanding = self
                    .record
                    .outstanding(&expected, self.behaviour.resources());
                if outstanding < before {
                    until = Instant::now() + COLLECT_MAX;
                }
                if open && !got_message && outstanding == 0 {
                    let _ = channel.connection.close().await;
                    return;
                }
                if !open || Instant::now() > until {
                    break;
                }
            }
        }
    }
}

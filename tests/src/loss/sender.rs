//! A client that writes to each recipient in turn, and resends messages until they are
//! acknowledged.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use super::channel::{self, Channel, Endpoints, LoginOptions};
use super::outbox::Outbox;
use super::record::{Message, Record};
use crate::load::connection::{Connection, Management};

/// The pause between connection attempts.
const PAUSE: Duration = Duration::from_millis(50);
/// After sending has stopped, the last acknowledgements are waited for this long.
const LAST_ANSWERS_TIMEOUT: Duration = Duration::from_secs(20);

/// One sending account.
pub struct Sender {
    pub endpoints: Endpoints,
    pub account: u32,
    pub recipients: Vec<u32>,
    /// Whether it uses stream management. Without it, messages are neither acknowledged nor resent.
    /// They must still be stored at most once and in order, and be delivered if they are in the
    /// recipient's archive.
    pub managed: bool,
    /// Whether its messages carry an origin-id.
    pub origin_ids: bool,
    /// The time between two messages.
    pub interval: Duration,
    /// The maximum number of unanswered messages.
    pub window: Option<usize>,
    pub record: Record,
    /// Set when it must stop sending new messages.
    pub stop: Arc<AtomicBool>,
}

struct State {
    outbox: Outbox,
    /// Selects the next recipient, round-robin.
    messages_created: u32,
    /// The last sequence number used for each recipient.
    last_numbers: HashMap<u32, u32>,
    management: Option<Management>,
}

impl Sender {
    /// Sends until it is stopped, and then waits for all acknowledgements.
    pub async fn run(self) {
        let login_options = LoginOptions {
            resource: "s",
            management: self.managed,
            carbons: false,
            priority: None,
        };
        let mut state = State {
            outbox: Outbox::new(self.record.clone()),
            messages_created: 0,
            last_numbers: HashMap::new(),
            management: None,
        };
        let (mut deadline, mut disconnected_at) = (None, None);
        loop {
            if self.stop.load(Ordering::Relaxed) {
                let at = *deadline.get_or_insert_with(|| Instant::now() + LAST_ANSWERS_TIMEOUT);
                if state.outbox.is_empty() || Instant::now() > at {
                    return;
                }
            }
            let old = state.management.take();
            let opened =
                channel::open(&self.endpoints, self.account, &login_options, old.as_ref()).await;
            let opened =
                opened.inspect_err(|error| self.record.note_login_failure(self.account, error));
            let Ok(mut channel) = opened else {
                state.management = old;
                tokio::time::sleep(PAUSE).await;
                continue;
            };
            let how = if channel.resumed { "goes on" } else { "begins" };
            let what = format!("a session {how} at {}", channel.address);
            self.record.note_event(Some(self.account), what);
            let away = disconnected_at.map_or(Duration::ZERO, |at: Instant| at.elapsed());
            self.record.note_time_away(away);
            if old.is_some() {
                let client = (self.account, login_options.resource);
                self.record.note_resumption(client, channel.resumed, away);
            }
            if channel.resumed {
                state.outbox.note_acknowledgements(&channel.connection);
            }
            for message in state.outbox.take(&mut channel.connection) {
                self.send(&mut state, &mut channel.connection, message);
            }
            self.talk(&mut state, &mut channel).await;
            state.management = channel.connection.management.take();
            let what = "its stream broke".to_owned();
            self.record.note_event(Some(self.account), what);
            disconnected_at = Some(Instant::now());
        }
    }

    fn send(&self, state: &mut State, connection: &mut Connection, message: Message) {
        let body = message.body();
        let origin = if self.origin_ids {
            format!("<origin-id xmlns='urn:xmpp:sid:0' id='{body}'/>")
        } else {
            String::new()
        };
        let stanza = format!(
            "<message to='{}' type='chat' id='{body}'><body>{body}</body>{origin}</message>",
            self.endpoints.jid(message.recipient)
        );
        state.outbox.send(connection, message, &stanza);
    }

    async fn talk(&self, state: &mut State, channel: &mut Channel) {
        loop {
            let is_stopped = self.stop.load(Ordering::Relaxed);
            let is_paused = !self.managed && self.record.is_throttled();
            if !is_stopped && !is_paused && state.outbox.has_capacity(self.window) {
                let message = self.next_message(state);
                self.record.note_sent(message);
                self.send(state, &mut channel.connection, message);
            } else if is_stopped && state.outbox.is_empty() {
                return;
            }
            if channel.connection.flush().await.is_err() {
                return;
            }
            let open = channel
                .listen(self.interval, |stanza| self.record.note_error(stanza))
                .await;
            state.outbox.note_acknowledgements(&channel.connection);
            if !open {
                return;
            }
        }
    }

    fn next_message(&self, state: &mut State) -> Message {
        let recipient = self.recipients[state.messages_created as usize % self.recipients.len()];
        state.messages_created += 1;
        let number = state.last_numbers.entry(recipient).or_insert(0);
        *number += 1;
        Message {
            sender: self.account,
            recipient,
            number: *number,
        }
    }
}

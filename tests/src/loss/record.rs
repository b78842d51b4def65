//! Records the messages that clients send and receive during a run, for the final check.
//!
//! Accounts and rooms are identified by numbers. A message is *answered* once the server has acknowledged or bounced it.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::load::scanner::{attribute, contains};

/// An event up to this long before a message may have delayed it.
const EVENT_LOOKBACK: Duration = Duration::from_secs(5);
/// The number of a client's last events that a failure reports.
const EVENTS_REPORTED: usize = 12;

/// Identifies a message by sender, recipient and sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Message {
    /// Number of the sender's account.
    pub sender: u32,
    /// Number of the recipient's account.
    pub recipient: u32,
    /// Counted per sender and recipient.
    pub number: u32,
}

impl Message {
    /// The message body that encodes these three numbers.
    pub fn body(self) -> String {
        format!("m-{}-{}-{}", self.sender, self.recipient, self.number)
    }

    /// The inverse of [`Self::body`].
    pub fn parse(body: &str) -> Option<Message> {
        let mut parts = body
            .strip_prefix("m-")?
            .split('-')
            .map(|part| part.parse().ok());
        let message = Message {
            sender: parts.next()??,
            recipient: parts.next()??,
            number: parts.next()??,
        };
        parts.next().is_none().then_some(message)
    }
}

/// The outcome of a message, as its sender sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SendOutcome {
    /// Sent, no answer yet.
    Sent,
    /// The server has acknowledged it.
    Acknowledged,
    /// The server bounced it as not stored, so no guarantee applies.
    Refused,
    /// The server bounced it with an error that says it may still have been delivered.
    Unconfirmed,
}

/// How a message reached a resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Route {
    /// Delivered immediately.
    Live,
    /// Delivered later, with a delay stamp (XEP-0203).
    Delayed,
    /// As a carbon copy of what another resource got.
    Copied,
    /// As the result of an archive query.
    Fetched,
}

/// A client: an account and one of its resources.
pub type Client = (u32, &'static str);

/// The messages for each account, resource and route, in the order of their first arrival.
pub type Order = BTreeMap<(u32, &'static str, Route), Vec<Message>>;

/// A message, and how long it waited for its answer.
#[derive(Debug, Clone, Copy)]
pub struct Wait {
    pub message: Message,
    sent_at: Instant,
    pub time: Duration,
}

/// An event that may have delayed acknowledgements.
#[derive(Debug, Clone)]
struct Event {
    at: Instant,
    /// The affected sender, or `None` for all senders.
    sender: Option<u32>,
    what: String,
}

/// Whether an error says that the request may have taken effect: another member or the database did not confirm it.
pub fn is_outcome_unknown(error: &[u8]) -> bool {
    contains(error, "it may have arrived") || contains(error, "it is not known whether")
}

/// The observations of a run. All clients share it through clones.
#[derive(Debug, Default, Clone)]
pub struct Record(Arc<Mutex<Inner>>);

#[derive(Debug, Default)]
struct Inner {
    outcomes: BTreeMap<Message, SendOutcome>,
    /// The error stanza of each returned message.
    errors: HashMap<Message, String>,
    /// The unanswered messages, and when each was sent.
    unanswered: HashMap<Message, Instant>,
    /// By sender.
    longest_waits: BTreeMap<u32, Wait>,
    events: Vec<Event>,
    is_throttled: bool,
    /// The send time of each sender's most recently answered message.
    last_answered_sent_at: HashMap<u32, Instant>,
    /// When each sender last got an answer.
    answered_at: HashMap<u32, Instant>,
    /// Per receiving account: messages in the order any of its resources first got them.
    received: HashMap<u32, Vec<Message>>,
    orders: Order,
    /// Per resource: the messages that its current session has received.
    received_in_session: HashMap<Client, HashSet<Message>>,
    duplicates_in_session: Vec<(u32, &'static str, Message)>,
    /// Per client: the messages that it has not acknowledged yet, each with its stanza number.
    unacked_by_client: HashMap<Client, VecDeque<(u32, Message)>>,
    acked_by_client: HashSet<(Client, Message)>,
    redelivered_after_ack: usize,
    connected: HashSet<Client>,
    resumption_attempts: usize,
    not_resumed: Vec<(Client, Duration)>,
    longest_away: Duration,
    /// The contents of `received`, for fast lookup. `orders_set` does the same for `orders`.
    received_set: HashSet<(u32, Message)>,
    orders_set: HashSet<(u32, &'static str, Route, Message)>,
}

impl Record {
    /// Records that a message is sent for the first time.
    pub fn note_sent(&self, message: Message) {
        let mut inner = self.0.lock();
        inner.outcomes.entry(message).or_insert(SendOutcome::Sent);
        inner.unanswered.insert(message, Instant::now());
    }

    /// Records a message's outcome.
    pub fn set_outcome(&self, message: Message, outcome: SendOutcome) {
        let mut inner = self.0.lock();
        inner.outcomes.insert(message, outcome);
        if let Some(sent_at) = inner.unanswered.remove(&message) {
            let time = sent_at.elapsed();
            let wait = Wait {
                message,
                sent_at,
                time,
            };
            let longest = inner.longest_waits.entry(message.sender).or_insert(wait);
            if longest.time < time {
                *longest = wait;
            }
            inner.last_answered_sent_at.insert(message.sender, sent_at);
            inner.answered_at.insert(message.sender, Instant::now());
        }
    }

    /// Records a message as returned, if this stanza is an error for one.
    pub fn note_error(&self, stanza: &[u8]) {
        if !stanza.starts_with(b"<message") || attribute(stanza, "type") != Some("error") {
            return;
        }
        let Some(message) = attribute(stanza, "id").and_then(Message::parse) else {
            return;
        };
        if is_outcome_unknown(stanza) {
            self.set_outcome(message, SendOutcome::Unconfirmed);
        } else {
            self.set_outcome(message, SendOutcome::Refused);
        }
        let error = String::from_utf8_lossy(stanza).into_owned();
        self.0.lock().errors.insert(message, error);
    }

    /// Records that a resource received a message. Carbon copies are tracked separately.
    pub fn note_received(
        &self,
        account: u32,
        resource: &'static str,
        message: Message,
        route: Route,
    ) {
        let mut inner = self.0.lock();
        if route != Route::Copied {
            let session = inner
                .received_in_session
                .entry((account, resource))
                .or_default();
            // A client may fetch what it also gets in another way.
            if route != Route::Fetched && !session.insert(message) {
                inner
                    .duplicates_in_session
                    .push((account, resource, message));
            }
            if inner.received_set.insert((account, message)) {
                inner.received.entry(account).or_default().push(message);
            }
        }
        if inner.orders_set.insert((account, resource, route, message)) {
            let order = inner.orders.entry((account, resource, route)).or_default();
            order.push(message);
        }
    }

    /// Records that a client received this message as stanza number `stanza_number` of its stream.
    pub fn note_stanza_number(&self, client: Client, stanza_number: u32, message: Message) {
        let mut inner = self.0.lock();
        inner.redelivered_after_ack +=
            usize::from(inner.acked_by_client.contains(&(client, message)));
        let pending = inner.unacked_by_client.entry(client).or_default();
        pending.push_back((stanza_number, message));
    }

    /// Records that a client has acknowledged all stanzas up to `stanza_number`.
    pub fn client_acked(&self, client: Client, stanza_number: u32) {
        let mut inner = self.0.lock();
        let inner = &mut *inner;
        let pending = inner.unacked_by_client.entry(client).or_default();
        while let Some((_, message)) = pending.pop_front_if(|(at, _)| *at <= stanza_number) {
            inner.acked_by_client.insert((client, message));
        }
    }

    /// Whether any message waits for its answer.
    pub fn has_unanswered(&self) -> bool {
        !self.0.lock().unanswered.is_empty()
    }

    /// How many messages were delivered again to a client that had acknowledged them.
    pub fn redelivered_after_ack(&self) -> usize {
        self.0.lock().redelivered_after_ack
    }

    /// The error stanza with which it was returned, if it was.
    pub fn error(&self, message: Message) -> Option<String> {
        self.0.lock().errors.get(&message).cloned()
    }

    /// The number of clients that have connected.
    pub fn connected_clients(&self) -> usize {
        self.0.lock().connected.len()
    }

    /// Records a new session, which may receive messages that an earlier one already had.
    pub fn note_new_session(&self, account: u32, resource: &'static str) {
        let mut inner = self.0.lock();
        inner.connected.insert((account, resource));
        inner.received_in_session.remove(&(account, resource));
        inner.unacked_by_client.remove(&(account, resource));
    }

    /// The messages that one session received more than once.
    pub fn session_duplicates(&self) -> Vec<(u32, &'static str, Message)> {
        self.0.lock().duplicates_in_session.clone()
    }

    /// Records a resumption attempt by a client that was disconnected for `away`.
    pub fn note_resumption(&self, client: Client, resumed: bool, away: Duration) {
        let mut inner = self.0.lock();
        inner.resumption_attempts += 1;
        if !resumed {
            inner.not_resumed.push((client, away));
        }
    }

    /// The number of resumption attempts.
    pub fn resumption_attempts(&self) -> usize {
        self.0.lock().resumption_attempts
    }

    /// The clients that could not resume, and how long each was away.
    pub fn not_resumed(&self) -> Vec<(Client, Duration)> {
        self.0.lock().not_resumed.clone()
    }

    /// Records how long a client was involuntarily disconnected.
    pub fn note_time_away(&self, time: Duration) {
        let mut inner = self.0.lock();
        inner.longest_away = inner.longest_away.max(time);
    }

    /// The longest time that a client was involuntarily disconnected.
    pub fn longest_away(&self) -> Duration {
        self.0.lock().longest_away
    }

    /// For each sender, the message that waited longest for its answer.
    pub fn longest_waits(&self) -> Vec<Wait> {
        self.0.lock().longest_waits.values().copied().collect()
    }

    /// Records an event that may delay answers, for one sender or for all.
    pub fn note_event(&self, sender: Option<u32>, what: String) {
        let at = Instant::now();
        self.0.lock().events.push(Event { at, sender, what });
    }

    /// Notes why a sender could not log in. Of consecutive failures only the last is kept.
    pub fn note_login_failure(&self, sender: u32, error: &anyhow::Error) {
        const FAILED: &str = "cannot log in";
        {
            let events = &mut self.0.lock().events;
            let last = events
                .iter()
                .rposition(|event| event.sender == Some(sender));
            if let Some(last) = last.filter(|last| events[*last].what.starts_with(FAILED)) {
                events.remove(last);
            }
        }
        self.note_event(Some(sender), format!("{FAILED}: {error:#}"));
    }

    /// The events that affected a message's sender during its wait or shortly before, timed relative to the sending.
    pub fn events_during(&self, wait: &Wait) -> Vec<String> {
        let inner = self.0.lock();
        let events = inner.events.iter().filter(|event| {
            let applies = event.sender.is_none_or(|id| id == wait.message.sender);
            applies
                && event.at + EVENT_LOOKBACK > wait.sent_at
                && event.at < wait.sent_at + wait.time
        });
        let descriptions = events.map(|Event { at, what, .. }| {
            let after = at.saturating_duration_since(wait.sent_at).as_secs_f64();
            let before = wait.sent_at.saturating_duration_since(*at).as_secs_f64();
            format!("{:+.1} s: {what}", after - before)
        });
        descriptions.collect()
    }

    /// Whether this sender has an answer to a message sent after `time`.
    pub fn has_answer_since(&self, sender: u32, time: Instant) -> bool {
        let last_answered_sent_at = self.0.lock().last_answered_sent_at.get(&sender).copied();
        last_answered_sent_at.is_some_and(|sent| sent > time)
    }

    /// While this is set, clients send a new message only if all their earlier ones are answered.
    pub fn set_throttled(&self, is_throttled: bool) {
        self.0.lock().is_throttled = is_throttled;
    }

    /// Whether clients must wait for their answers before they send a new message.
    pub fn is_throttled(&self) -> bool {
        self.0.lock().is_throttled
    }

    /// When a sender last got an answer.
    pub fn answered_at(&self, sender: u32) -> Option<Instant> {
        self.0.lock().answered_at.get(&sender).copied()
    }

    /// Describes a sender's unanswered messages, and on a second line its last events and the faults between them.
    pub fn describe(&self, sender: u32) -> String {
        let inner = self.0.lock();
        let waiting = inner
            .unanswered
            .keys()
            .filter(|message| message.sender == sender)
            .count();
        let answer = match inner.answered_at.get(&sender) {
            Some(at) => format!("the last answer came {:.1?} ago", at.elapsed()),
            None => "none was ever answered".to_owned(),
        };
        let events: Vec<String> = inner
            .events
            .iter()
            .rev()
            .filter(|event| event.sender.is_none_or(|id| id == sender))
            .take(EVENTS_REPORTED)
            .map(|event| format!("{:.1?} ago: {}", event.at.elapsed(), event.what))
            .collect();
        format!(
            "{waiting} messages wait, and {answer}\n{}",
            events.join(" | ")
        )
    }

    /// The acknowledged messages by recipient.
    pub fn acknowledged(&self) -> HashMap<u32, Vec<Message>> {
        let mut all: HashMap<u32, Vec<Message>> = HashMap::new();
        for (message, outcome) in &self.0.lock().outcomes {
            if *outcome == SendOutcome::Acknowledged {
                all.entry(message.recipient).or_default().push(*message);
            }
        }
        all
    }

    /// How many of these messages have reached none of these resources of their recipient, not even as a carbon copy.
    pub fn outstanding(&self, messages: &[Message], resources: &[(&'static str, i8)]) -> usize {
        let inner = self.0.lock();
        let has_arrived = |message: &Message| {
            let has_copy = |(resource, _): &(&'static str, i8)| {
                inner
                    .orders_set
                    .contains(&(message.recipient, *resource, Route::Copied, *message))
            };
            inner.received_set.contains(&(message.recipient, *message))
                || resources.iter().any(has_copy)
        };
        messages.iter().filter(|one| !has_arrived(one)).count()
    }

    /// All sent messages with their outcomes.
    pub fn all_sent(&self) -> BTreeMap<Message, SendOutcome> {
        self.0.lock().outcomes.clone()
    }

    /// The messages that each account received, in the order of their first arrival.
    pub fn all_received(&self) -> HashMap<u32, Vec<Message>> {
        self.0.lock().received.clone()
    }

    /// The messages that each resource received, by route.
    pub fn all_orders(&self) -> Order {
        self.0.lock().orders.clone()
    }
}

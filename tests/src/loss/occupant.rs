//! A client of the message loss tests, which talks in each room in turn and records what it receives.
//!
//! Its `Part` says how it takes part in the rooms. An `Occupant` joins them. If it loses its session, it joins again and fetches
//! the missed messages from the archives. A subscriber (MUC/Sub) does not join. When it comes online, the server sends it a
//! *replay* of the messages that it missed, up to a configured limit. A plain `Subscriber` relies on the replay alone. If the
//! test limits the replay, subscribers are `ReadingSubscriber`s, which also read the archives at the start of each session.
//!
//! The struct `Occupant` runs the connection for all three parts, with one `RoomClient` for each room. The `Outbox` holds the
//! client's messages until the server acknowledges them (XEP-0198), so that they can be sent again on the next stream. The
//! `Record`, which all room clients share, has the outcome of each message. Everybody must receive the acknowledged ones.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use raft_store::random::{Random as _, Seeded};
use tokio::time::Instant;

use super::channel::{self, Channel, Endpoints, LoginOptions};
use super::outbox::Outbox;
use super::record::{Message, Record};
use super::subscribers::{Part, subscribe};
use crate::load::connection::{Connection, Management};
use crate::load::scanner::{attribute, contains};

/// The pause between connection attempts.
const RECONNECT_PAUSE: Duration = Duration::from_millis(50);
/// A reading subscriber stays away until it has missed this many messages in one room.
const MESSAGES_TO_MISS: usize = 10;
/// At the end, an occupant leaves after this much silence.
const QUIET_TIME: Duration = Duration::from_secs(4);
/// The longest time that an occupant stays after sending has ended.
const LINGER_MAX: Duration = Duration::from_secs(90);

/// Bursts are at multiples of this time of the wall clock, and thus at the same moment for all clients.
const BURST_INTERVAL: Duration = Duration::from_secs(3);
/// The messages of one client in a burst.
const BURST_MESSAGES: usize = 5;
const THROTTLED_INTERVAL: Duration = Duration::from_secs(15);
/// Between bursts, a client still goes on with joining and reading the archive this often.
const REPLY_PAUSE: Duration = Duration::from_millis(250);

/// When a client writes.
#[derive(Debug, Clone, Copy)]
pub enum Pace {
    /// One message after each such pause.
    Steady(Duration),
    /// Several messages at once, unless those of its last burst are still unanswered.
    Bursts,
}

impl Pace {
    /// For how long the client listens before it may send again.
    fn pause(self) -> Duration {
        match self {
            Pace::Steady(pause) => pause,
            Pace::Bursts => current_burst().1.min(REPLY_PAUSE),
        }
    }
}

/// The number of the last burst, and the time until the next.
fn current_burst() -> (u128, Duration) {
    let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_micros();
    let interval = BURST_INTERVAL.as_micros();
    let since_burst = Duration::from_micros((now % interval) as u64);
    (now / interval, BURST_INTERVAL - since_burst)
}

/// One client that is in rooms.
pub struct Occupant {
    pub endpoints: Endpoints,
    pub account: u32,
    pub part: Part,
    /// Whether it keeps dropping its connection on purpose. Half the time it then resumes, and otherwise it starts a new session.
    pub flaps: bool,
    /// Whether it always tries to resume instead. A client that abandons its session misses the errors queued there, and sends
    /// a refused message again after later ones have been stored.
    pub always_resumes: Arc<AtomicBool>,
    pub random: Seeded,
    /// Whether its messages carry an origin-id.
    pub origin_ids: bool,
    pub pace: Pace,
    /// The maximum number of unanswered messages.
    pub window: Option<usize>,
    /// Records the outcome of its messages.
    pub record: Record,
    /// Set when it must stop sending new messages.
    pub stop: Arc<AtomicBool>,
    /// Set when all occupants have finished sending.
    pub leave: Arc<AtomicBool>,
}

/// The progress of joining a room.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Stage {
    #[default]
    Outside,
    Joining,
    /// The client is fetching the messages that it missed from the archive.
    CatchingUp,
    Inside,
}

/// A client in one room.
#[derive(Default)]
pub struct RoomClient {
    /// The client's account.
    pub account: u32,
    /// The number that stands for the room in messages.
    pub room: u32,
    /// The room's messages that this client has received, live or from the archive.
    pub received: Vec<Message>,
    /// Messages that one session received live more than once.
    pub duplicates_in_session: Vec<Message>,
    /// How it learned of each removal from the room while its session was alive, with the events and faults before that.
    pub removals: Vec<String>,
    /// Its events, each with the number of messages received by then.
    pub events: Vec<(usize, String)>,
    record: Record,
    address: String,
    stage: Stage,
    part: Part,
    /// The stanza-id of the last message in `received`.
    last_stanza_id: Option<String>,
    known_ids: HashSet<String>,
    /// The ids of the messages that the current session received live.
    live_ids: HashSet<String>,
    /// Live messages that are held back until the archive query is complete, so that they are recorded after the older ones.
    held_back: Vec<(String, Message)>,
    /// Tells the current archive query from earlier ones, whose answers a resumed stream may still bring.
    last_request_id: u32,
}

impl RoomClient {
    /// A client that has not joined yet.
    pub fn new(
        endpoints: &Endpoints,
        record: &Record,
        account: u32,
        room: u32,
        part: Part,
    ) -> RoomClient {
        RoomClient {
            account,
            room,
            part,
            record: record.clone(),
            address: address(endpoints, room),
            ..RoomClient::default()
        }
    }

    fn log_event(&mut self, what: &str) {
        self.record
            .note_event(Some(self.account), format!("room {}: {what}", self.room));
        // Minutes and seconds, as the members' logs have them.
        let ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() % 3_600_000;
        let time = format!(
            "{:02}:{:02}.{:03}",
            ms / 60_000,
            ms / 1_000 % 60,
            ms % 1_000
        );
        self.events
            .push((self.received.len(), format!("{time} {what}")));
    }

    /// Starts to enter the room, and returns the stanza to send. Answers to earlier requests are ignored from now on.
    fn join_request(&mut self) -> String {
        self.log_event("enters");
        self.stage = Stage::Joining;
        self.held_back.clear();
        self.last_request_id += 1;
        if self.part == Part::ReadingSubscriber {
            // It is subscribed already, and repeats the request as a round trip. The answer comes after the server has chosen
            // where the replay starts, and only then does the archive query follow.
            return subscribe(&self.address, self.account, self.last_request_id);
        }
        format!(
            "<presence to='{}/n{}'><x xmlns='http://jabber.org/protocol/muc'><history maxstanzas='0'/></x></presence>",
            self.address, self.account
        )
    }

    /// The query for the archive page after the last known message.
    fn next_page_query(&mut self) -> String {
        self.log_event("reads");
        self.stage = Stage::CatchingUp;
        self.last_request_id += 1;
        let after = self.last_stanza_id.as_ref();
        let after = after.map(|id| format!("<after>{id}</after>"));
        format!(
            "<iq type='set' id='{}' to='{}'><query xmlns='urn:xmpp:mam:2'>\
             <set xmlns='http://jabber.org/protocol/rsm'><max>100</max>{}</set></query></iq>",
            self.last_request_id,
            self.address,
            after.unwrap_or_default()
        )
    }

    /// The join or the archive query has failed, so the client must join again.
    fn note_failure(&mut self, reply: &[u8]) {
        let error = from_tag(reply, "<error").unwrap_or(reply);
        self.log_event(&format!("gets {}", String::from_utf8_lossy(error)));
        self.stage = Stage::Outside;
    }

    fn accept_once(&mut self, id: String, message: Message) {
        if self.known_ids.insert(id.clone()) {
            self.received.push(message);
            self.last_stanza_id = Some(id);
        }
    }

    /// Handles a stanza from the room, and returns the stanza to send next, if any.
    ///
    /// A join ends with the subject, after which the client pages through the archive. Unavailable presence with status 110, or
    /// `not-acceptable` for a message, means that the client is no longer in the room.
    fn handle(&mut self, stanza: &[u8]) -> Option<String> {
        let kind = attribute(stanza, "type");
        let is_failure = kind == Some("error");
        let message = channel::body(stanza).and_then(Message::parse);
        if stanza.starts_with(b"<presence") {
            let is_gone = kind == Some("unavailable") && contains(stanza, "code='110'");
            if is_gone {
                return self.rejoin_after_removal(stanza);
            }
            if is_failure {
                self.note_failure(stanza);
            }
        } else if stanza.starts_with(b"<iq") {
            if attribute(stanza, "id") != Some(&self.last_request_id.to_string()) {
                return None;
            }
            if is_failure {
                self.note_failure(stanza);
            } else if contains(stanza, "complete='true'") {
                self.log_event("has read");
                self.stage = Stage::Inside;
                for (id, message) in std::mem::take(&mut self.held_back) {
                    self.accept_once(id, message);
                }
            } else if contains(stanza, "<fin") || contains(stanza, "<subscribe") {
                // This ends a page that is not the last, or answers a reading subscriber's request to subscribe.
                return Some(self.next_page_query());
            }
        } else if is_failure {
            if self.stage == Stage::Inside && contains(stanza, "<not-acceptable") {
                return self.rejoin_after_removal(stanza);
            }
        } else if let Some(result) = from_tag(stanza, "<result ") {
            let id = attribute(result, "id").unwrap_or_default();
            if let Some(message) = message {
                self.accept_once(id.to_owned(), message);
            }
        } else if let Some(message) = message {
            let id = from_tag(stanza, "<stanza-id ").and_then(|id| attribute(id, "id"));
            self.receive_live(id.unwrap_or_default().to_owned(), message);
        } else if self.stage == Stage::Joining && contains(stanza, "<subject") {
            return Some(self.next_page_query());
        }
        None
    }

    /// Records a live message. The client's own messages do not count as duplicates, because the room answers a resent message by
    /// sending the original copy to its sender again.
    fn receive_live(&mut self, id: String, message: Message) {
        let is_new = self.live_ids.insert(id.clone());
        if !is_new && message.sender != self.account {
            self.duplicates_in_session.push(message);
        }
        match self.stage {
            Stage::Inside => self.accept_once(id, message),
            _ => self.held_back.push((id, message)),
        }
    }

    fn rejoin_after_removal(&mut self, removal: &[u8]) -> Option<String> {
        let stanza = String::from_utf8_lossy(removal);
        let history = self.record.describe(self.account);
        self.removals.push(format!("{stanza}; {history}"));
        Some(self.join_request())
    }
}

/// The rest of the stanza, from the first occurrence of `tag`.
fn from_tag<'a>(stanza: &'a [u8], tag: &str) -> Option<&'a [u8]> {
    let at = memchr::memmem::find(stanza, tag.as_bytes())?;
    Some(&stanza[at..])
}

/// The JID of the room with this number.
pub fn address(endpoints: &Endpoints, room: u32) -> String {
    endpoints.jid(room).replacen('@', "@conference.", 1)
}

struct State {
    room_clients: Vec<RoomClient>,
    outbox: Outbox,
    /// Messages to resend once the client has joined.
    to_send: VecDeque<Message>,
    /// The last sequence number used for each room.
    last_numbers: HashMap<u32, u32>,
    /// Selects the next room, round-robin.
    messages_created: usize,
    /// When the last stanza from a room arrived, or the current stream was opened.
    last_stanza_at: Instant,
    /// The deadline for leaving, which is set once all occupants have finished sending.
    leaves_at: Option<Instant>,
    /// Whether it last dropped its stream before any message sent on it was answered.
    has_dropped_unanswered: bool,
    /// The number of the last burst that it has taken part in, or missed.
    burst: u128,
}

impl State {
    fn is_in_all_rooms(&self) -> bool {
        let mut room_clients = self.room_clients.iter();
        room_clients.all(|room_client| room_client.stage == Stage::Inside)
    }
}

impl Occupant {
    /// Talks until it is stopped, stays until all senders have finished, and returns what it received.
    pub async fn run(self, room_clients: Vec<RoomClient>) -> Vec<RoomClient> {
        let login_options = LoginOptions {
            resource: "room",
            management: true,
            carbons: false,
            priority: None,
        };
        let mut state = State {
            room_clients,
            outbox: Outbox::new(self.record.clone()),
            to_send: VecDeque::new(),
            last_numbers: HashMap::new(),
            messages_created: 0,
            last_stanza_at: Instant::now(),
            leaves_at: None,
            has_dropped_unanswered: false,
            burst: current_burst().0,
        };
        let (mut old_sm, mut disconnected_at): (Option<Management>, Option<Instant>) = (None, None);
        while !self.is_past_deadline(&mut state) {
            let opened = channel::open(
                &self.endpoints,
                self.account,
                &login_options,
                old_sm.as_ref(),
            )
            .await;
            let opened =
                opened.inspect_err(|error| self.record.note_login_failure(self.account, error));
            let Ok(mut channel) = opened else {
                tokio::time::sleep(RECONNECT_PAUSE).await;
                continue;
            };
            let away = disconnected_at.map_or(Duration::ZERO, |at| at.elapsed());
            self.record.note_time_away(away);
            if old_sm.is_some() && self.part == Part::ReadingSubscriber {
                println!(
                    "    subscriber {}: resumed = {}",
                    self.account, channel.resumed
                );
            } else if old_sm.is_some() {
                let client = (self.account, login_options.resource);
                self.record.note_resumption(client, channel.resumed, away);
            }
            self.restore_stream(&mut state, &mut channel);
            if self.talk(&mut state, &mut channel).await {
                break;
            }
            self.record
                .note_event(Some(self.account), "its stream ended".to_owned());
            if self.part == Part::ReadingSubscriber {
                self.stay_away().await;
            }
            disconnected_at = Some(Instant::now());
            old_sm = channel.connection.management.take();
            if self.flaps
                && !self.always_resumes.load(Ordering::Relaxed)
                && self.random.below(2) == 0
            {
                old_sm = None;
            }
        }
        state.room_clients
    }

    /// Waits until a room has had [`MESSAGES_TO_MISS`] more messages, or sending has stopped.
    async fn stay_away(&self) {
        let busiest_room_messages = || {
            self.record
                .acknowledged()
                .values()
                .map(|room| room.len())
                .max()
                .unwrap_or(0)
        };
        let enough = busiest_room_messages() + MESSAGES_TO_MISS;
        while busiest_room_messages() < enough && !self.stop.load(Ordering::Relaxed) {
            tokio::time::sleep(RECONNECT_PAUSE).await;
        }
    }

    /// Whether sending finished more than [`LINGER_MAX`] ago.
    fn is_past_deadline(&self, state: &mut State) -> bool {
        if !self.leave.load(Ordering::Relaxed) {
            return false;
        }
        let latest = || Instant::now() + LINGER_MAX;
        Instant::now() > *state.leaves_at.get_or_insert_with(latest)
    }

    /// Whether sending has finished, the rooms are quiet, and every acknowledged message has
    /// arrived. Silence alone is not enough, because a busy server may still be delivering.
    fn is_done(&self, state: &State) -> bool {
        let has_sending_ended = self.leave.load(Ordering::Relaxed);
        let has_all = |room_client: &RoomClient| {
            let received: HashSet<&Message> = room_client.received.iter().collect();
            let expected = self
                .record
                .acknowledged()
                .remove(&room_client.room)
                .unwrap_or_default();
            expected.iter().all(|message| received.contains(message))
        };
        has_sending_ended
            && state.is_in_all_rooms()
            && state.last_stanza_at.elapsed() > QUIET_TIME
            && state.room_clients.iter().all(has_all)
    }

    /// Continues the work that the previous stream left unfinished.
    fn restore_stream(&self, state: &mut State, channel: &mut Channel) {
        let connection = &mut channel.connection;
        // Restart the silence timer: messages sent while it was disconnected have yet to arrive.
        state.last_stanza_at = Instant::now();
        if channel.resumed {
            state.outbox.note_acknowledgements(connection);
        }
        let mut to_send: VecDeque<Message> = state.outbox.take(connection).into();
        to_send.append(&mut state.to_send);
        state.to_send = to_send;
        if self.part != Part::Occupant {
            // A subscriber sends presence to come online, even after a resumption, in case the earlier one was lost. This must
            // follow `Outbox::take`, which resets the count of sent stanzas.
            connection.push_stanza("<presence/>");
        }
        for room_client in &mut state.room_clients {
            let how = if channel.resumed {
                "resumes"
            } else {
                "logs in"
            };
            room_client.log_event(&format!("{how} at {}", channel.address));
            if !channel.resumed {
                room_client.live_ids.clear();
            }
            if self.part == Part::Subscriber {
                room_client.stage = Stage::Inside;
            } else if !channel.resumed || room_client.stage != Stage::Inside {
                connection.push_stanza(&room_client.join_request());
            }
        }
    }

    /// Whether leaving now could lose the errors of refused messages. A reading subscriber stays away until the server refuses
    /// its resumption, so `always_resumes` does not protect it.
    fn would_miss_errors(&self, state: &State) -> bool {
        self.part == Part::ReadingSubscriber
            && self.always_resumes.load(Ordering::Relaxed)
            && !state.outbox.is_empty()
    }

    /// Talks until the stream ends. Returns true if the client is done.
    async fn talk(&self, state: &mut State, channel: &mut Channel) -> bool {
        // Joining many rooms takes longer.
        let stay_time = Duration::from_millis(500 + self.random.below(3_000))
            * state.room_clients.len().div_ceil(4) as u32;
        let began = Instant::now();
        while !self.is_past_deadline(state) {
            if self.is_done(state) {
                return true;
            }
            let has_sending_ended = self.leave.load(Ordering::Relaxed);
            let is_leaving = self.flaps && !has_sending_ended && began.elapsed() > stay_time;
            let awaits_answers = is_leaving && self.would_miss_errors(state);
            if is_leaving && !awaits_answers {
                let has_answer = self.record.has_answer_since(self.account, began.into_std());
                // It never drops two streams in a row before one of its messages is answered. On a busy machine, it might
                // otherwise never finish joining.
                if has_answer || !state.has_dropped_unanswered {
                    state.has_dropped_unanswered = !has_answer;
                    return false;
                }
            }
            if !awaits_answers {
                self.send_messages(state, &mut channel.connection);
            }
            if channel.connection.flush().await.is_err() {
                return false;
            }
            let mut replies = Vec::new();
            let State {
                room_clients,
                last_stanza_at,
                ..
            } = state;
            let listening = channel.listen(self.pace.pause(), |stanza| {
                let from = attribute(stanza, "from").unwrap_or_default();
                let room = from.split('/').next();
                let room_client = room_clients
                    .iter_mut()
                    .find(|room_client| Some(&*room_client.address) == room);
                if let Some(room_client) = room_client {
                    *last_stanza_at = Instant::now();
                    replies.extend(room_client.handle(stanza));
                }
                self.record.note_error(stanza);
            });
            let is_open = listening.await;
            state.outbox.note_acknowledgements(&channel.connection);
            if !is_open {
                return false;
            }
            for reply in replies {
                channel.connection.push_stanza(&reply);
            }
        }
        false
    }

    /// How many new messages to send now.
    fn messages_due(&self, state: &mut State) -> usize {
        let (burst, _) = current_burst();
        let is_new_burst = std::mem::replace(&mut state.burst, burst) != burst;
        if self.stop.load(Ordering::Relaxed) || !state.to_send.is_empty() {
            return 0;
        }
        match self.pace {
            Pace::Steady(_) if state.outbox.has_capacity(self.window) => 1,
            Pace::Bursts if is_new_burst && state.outbox.is_empty() => self.burst_size(),
            _ => 0,
        }
    }

    /// While a recovery takes long, bursts would grow the archive faster than returning clients can read it. The client then sends
    /// only enough to show that it gets answers.
    fn burst_size(&self) -> usize {
        if !self.record.is_throttled() {
            return BURST_MESSAGES;
        }
        let answered_at = self.record.answered_at(self.account);
        usize::from(answered_at.is_none_or(|at| at.elapsed() > THROTTLED_INTERVAL))
    }

    /// Once all rooms are joined, resends pending messages and sends new ones.
    fn send_messages(&self, state: &mut State, connection: &mut Connection) {
        for room_client in &mut state.room_clients {
            if room_client.stage == Stage::Outside {
                connection.push_stanza(&room_client.join_request());
            }
        }
        let due = self.messages_due(state);
        if !state.is_in_all_rooms() {
            return;
        }
        for _ in 0..due {
            let room = state.room_clients[state.messages_created % state.room_clients.len()].room;
            state.messages_created += 1;
            let number = state.last_numbers.entry(room).or_insert(0);
            *number += 1;
            let message = Message {
                sender: self.account,
                recipient: room,
                number: *number,
            };
            self.record.note_sent(message);
            state.to_send.push_back(message);
        }
        while let Some(message) = state.to_send.pop_front() {
            let body = message.body();
            let origin = match self.origin_ids {
                true => format!("<origin-id xmlns='urn:xmpp:sid:0' id='{body}'/>"),
                false => String::new(),
            };
            let stanza = format!(
                "<message to='{}' type='groupchat' id='{body}'><body>{body}</body>{origin}</message>",
                address(&self.endpoints, message.recipient)
            );
            state.outbox.send(connection, message, &stanza);
        }
    }
}

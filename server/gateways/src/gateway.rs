//! The state of one external component: its current connections, and the stanzas queued for them.
//!
//! A component can have several connections, each with a *key* that is never reused. To spread the load, stanzas are hashed by
//! their addresses into *shares*, and each share is owned by one connection at a time (`balance.rs`). If the option `instances`
//! fixes the number of connections, there are as many shares, and a connection owns the one with its *number*. Otherwise the
//! shares are divided among the open connections.
//!
//! A *line* is the queue for one share and one pair of domains. The answer to an IQ request must go to the connection that asked,
//! so it gets a separate line if that connection does not own its share.
//!
//! A stanza that a connection has written stays *unconfirmed* until it is taken to have arrived, normally because the component
//! has answered a later ping. If the connection breaks first, the stanza is put back into its line. Only one connection at a time
//! can have unconfirmed stanzas from a line, which keeps them in order when a share moves to another connection.
//!
//! Messages that must reach the component are also stored in the outbox until they are confirmed. They have an `outbox_seq`, and
//! are accepted even if the component has been disconnected for long.

use std::collections::{HashMap, VecDeque};
use std::hash::BuildHasher as _;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use eider_config::ExternalComponent;
use eider_core::sessions::federation::Outbound;
use eider_core::sessions::mailbox::Refused;
use eider_s2s::outbox::PendingDeletes;
use eider_s2s::queue::{Queue, QueueLimits, QueuedStanza};
use eider_xmpp::error::StreamError;
use eider_xmpp::stanza::{IqType, Kind, Stanza};
use foldhash::fast::RandomState;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::balance;
use crate::balance::{Assignment, Candidate};

/// How long stanzas that are not in the outbox wait for a component to reconnect.
pub const RECONNECT_GRACE: Duration = Duration::from_secs(10);
/// The maximum number of queues, one for each pair of domains and share.
const LINES_MAX: usize = 10_000;
/// The maximum number of a component's unanswered requests for which the sending connection is remembered.
const REQUESTS_MAX: usize = 4_096;

/// Which connection gets the stanzas of a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Route {
    /// The connection that has this share.
    Share(u32),
    /// The connection with this key. The stanzas are answers to its requests.
    Connection(u64),
}

/// The queue from one local domain to one of the component's domains, for one route.
pub struct Line {
    /// The local domain.
    pub from: String,
    /// The component's domain.
    pub to: String,
    route: Route,
    pub queue: Queue,
    unconfirmed: Mutex<Unconfirmed>,
}

/// How many of a line's stanzas are unconfirmed, and the key of the connection that wrote them.
#[derive(Default)]
struct Unconfirmed {
    connection: u64,
    count: usize,
}

impl Line {
    /// The next stanza for a connection. Returns `None` while another connection has unconfirmed stanzas from this line.
    pub fn take(&self, connection: u64) -> Option<QueuedStanza> {
        let mut unconfirmed = self.unconfirmed.lock();
        if unconfirmed.count > 0 && unconfirmed.connection != connection {
            return None;
        }
        let queued = self.queue.take()?;
        unconfirmed.connection = connection;
        unconfirmed.count += 1;
        Some(queued)
    }

    /// Releases stanzas that were confirmed or requeued. Returns whether another connection may now take from this line.
    fn release(&self, stanzas: usize) -> bool {
        let mut unconfirmed = self.unconfirmed.lock();
        unconfirmed.count -= stanzas;
        unconfirmed.count == 0
    }
}

/// A stanza that a connection has written.
pub struct Written {
    /// The line that it came from.
    pub line: Arc<Line>,
    pub queued: QueuedStanza,
}

/// An authenticated connection of the component.
pub struct Connection {
    /// What `balance.rs` needs to assign shares to it.
    candidate: Candidate,
    pub peer: SocketAddr,
    /// When it connected.
    pub since: Instant,
    /// When it last sent something.
    pub last_read: Mutex<Instant>,
    /// Notified when stanzas may have been queued for this connection.
    pub wake: Notify,
    /// The id of its unanswered ping.
    pub ping_id: Mutex<Option<String>>,
    /// Notified when it has sent its first stanza.
    pub first_stanza: Notify,
    /// Notified when the ping is answered.
    pub answered: Notify,
    ended: CancellationToken,
    close_error: Mutex<Option<StreamError>>,
}

impl Connection {
    pub fn key(&self) -> u64 {
        self.candidate.key
    }

    /// Tells the connection to close with this stream error.
    pub fn end(&self, why: StreamError) {
        self.close_error.lock().get_or_insert(why);
        self.ended.cancel();
    }

    /// Waits until the connection must close, and returns the reason.
    pub async fn ended(&self) -> StreamError {
        self.ended.cancelled().await;
        let why = self.close_error.lock().clone();
        why.expect("said before")
    }
}

struct Inner {
    connections: Vec<Arc<Connection>>,
    /// By local domain, component's domain and route.
    lines: HashMap<(String, String, Route), Arc<Line>, RandomState>,
    /// Which connection owns each share.
    assignment: Assignment,
    /// Unanswered requests, oldest first: a hash of addresses and id, and the connection that asked.
    requests: VecDeque<(u64, u64)>,
    /// Whether one of the connections has answered a ping.
    answers_pings: bool,
    next_key: u64,
    /// When the last connection ended.
    disconnected_at: Instant,
}

/// One component's connections and queues, which all its streams share.
pub struct Gateway {
    inner: Mutex<Inner>,
    all_bytes: Arc<AtomicUsize>,
}

impl Gateway {
    /// Creates the state without connections. `all_bytes` counts the queued bytes of all components.
    pub fn new(all_bytes: Arc<AtomicUsize>) -> Gateway {
        Gateway {
            inner: Mutex::new(Inner {
                connections: Vec::new(),
                lines: HashMap::default(),
                assignment: Assignment::default(),
                requests: VecDeque::new(),
                answers_pings: false,
                next_key: 1,
                disconnected_at: Instant::now(),
            }),
            all_bytes,
        }
    }

    /// Queues a stanza.
    ///
    /// # Errors
    /// If the queue is full, or if the component has been disconnected for a while and the stanza is not in the outbox.
    pub fn push(
        &self,
        component: &ExternalComponent,
        outbound: Outbound,
        limits: QueueLimits,
        pending_deletes: &PendingDeletes,
    ) -> Result<(), Refused> {
        let (Some(from), Some(to)) = (outbound.stanza.from(), outbound.stanza.to()) else {
            return Ok(());
        };
        let share = balance::share(component, from, to);
        let (from, to) = (from.domain().to_owned(), to.domain().to_owned());
        let mut inner = self.inner.lock();
        let is_disconnected =
            inner.connections.is_empty() && inner.disconnected_at.elapsed() >= RECONNECT_GRACE;
        if is_disconnected && outbound.outbox_seq.is_none() {
            return Err(Refused::Closed);
        }
        let owner = inner.owners(component)[share as usize];
        // An answer must go to the connection that asked. If that one owns the share, the share's line keeps it in order.
        let (route, target) = match inner.requester(&outbound.stanza) {
            Some(requester) if Some(requester) != owner => {
                (Route::Connection(requester), Some(requester))
            }
            _ => (Route::Share(share), owner),
        };
        let line = inner.line((from, to, route), &self.all_bytes)?;
        // With a connection, the retracted message is about to leave anyway.
        if target.is_none() {
            for number in line.queue.withdraw(&outbound) {
                pending_deletes.add(number);
            }
        }
        line.queue.push(outbound, limits)?;
        if let Some(connection) = inner
            .connections
            .iter()
            .find(|one| Some(one.key()) == target)
        {
            connection.wake.notify_one();
        }
        Ok(())
    }

    /// If a stanza from the component is an IQ request, remembers that its answer is for this connection. No other connection
    /// knows the request's id.
    pub fn note_request(&self, connection: &Connection, stanza: &Stanza) {
        if stanza.kind() != Kind::Iq || !matches!(stanza.iq_type(), Ok(IqType::Get | IqType::Set)) {
            return;
        }
        let mut inner = self.inner.lock();
        let request = (stanza.from(), stanza.to(), stanza.id());
        let request = inner.lines.hasher().hash_one(request);
        if inner.requests.len() >= REQUESTS_MAX {
            inner.requests.pop_front();
        }
        inner.requests.push_back((request, connection.key()));
    }

    /// Makes the queues for these domains check the outbox for messages from an earlier run.
    pub fn read_outbox(&self, component: &ExternalComponent, from: &str, to: &str) {
        let mut inner = self.inner.lock();
        for share in 0..balance::shares(component) {
            let key = (from.to_owned(), to.to_owned(), Route::Share(share));
            if let Ok(line) = inner.line(key, &self.all_bytes) {
                line.queue.read_outbox();
            }
        }
    }

    /// Registers a connection. If all configured `instances` are connected, it replaces the one that has been silent longest,
    /// which is closed with `replaced`. `is_local` is false if another member has the socket and forwards the stream.
    pub fn add_connection(
        &self,
        component: &ExternalComponent,
        peer: SocketAddr,
        is_local: bool,
        replaced: StreamError,
    ) -> Arc<Connection> {
        let mut inner = self.inner.lock();
        let last_read = |one: &Candidate| {
            let connection = inner
                .connections
                .iter()
                .find(|connection| connection.key() == one.key);
            connection.map(|connection| *connection.last_read.lock())
        };
        let (number, old) = balance::assign_number(component, &inner.candidates(), last_read);
        if let Some(at) = inner
            .connections
            .iter()
            .position(|one| Some(one.key()) == old)
        {
            inner.connections.swap_remove(at).end(replaced);
        }
        let connection = Arc::new(Connection {
            candidate: Candidate {
                key: inner.next_key,
                number,
                is_local,
            },
            peer,
            since: Instant::now(),
            last_read: Mutex::new(Instant::now()),
            wake: Notify::new(),
            ping_id: Mutex::default(),
            first_stanza: Notify::new(),
            answered: Notify::new(),
            ended: CancellationToken::new(),
            close_error: Mutex::default(),
        });
        inner.next_key += 1;
        inner.connections.push(connection.clone());
        inner.wake_all();
        connection
    }

    /// Removes a connection, and requeues its unconfirmed stanzas for the new owners of its shares.
    pub fn remove_connection(
        &self,
        connection: &Connection,
        unconfirmed: impl DoubleEndedIterator<Item = Written>,
    ) {
        let mut inner = self.inner.lock();
        // Each stanza goes to the front of its line, so the newest is put back first.
        for Written { line, queued } in unconfirmed.rev() {
            line.queue.put_back(std::iter::once(queued));
            line.release(1);
        }
        let before = inner.connections.len();
        inner
            .connections
            .retain(|other| other.key() != connection.key());
        // After the last connection has ended, the next one may come from a program that does not answer pings.
        inner.answers_pings &= !inner.connections.is_empty();
        inner
            .requests
            .retain(|(_, requester)| *requester != connection.key());
        // A connection that was replaced has already been removed from the list.
        if inner.connections.len() < before {
            inner.disconnected_at = Instant::now();
        }
        inner.wake_all();
    }

    /// Removes a stanza from its queue, because the component has confirmed it. If the share has moved to another connection,
    /// that one waits for the last confirmation on the line, and is woken.
    pub fn confirm(&self, written: &Written) {
        let Written { line, queued } = written;
        line.queue.done(queued);
        if line.release(1) {
            let inner = self.inner.lock();
            if inner.connections.len() > 1 {
                inner.wake_all();
            }
        }
    }

    /// The lines that have work for this connection.
    pub fn lines_of(
        &self,
        component: &ExternalComponent,
        connection: &Connection,
    ) -> Vec<Arc<Line>> {
        self.lines(component, |owner| owner == Some(connection.key()))
    }

    /// The lines that have work but no connection.
    pub fn unassigned_lines(&self, component: &ExternalComponent) -> Vec<Arc<Line>> {
        self.lines(component, |owner| owner.is_none())
    }

    fn lines(
        &self,
        component: &ExternalComponent,
        wanted: impl Fn(Option<u64>) -> bool,
    ) -> Vec<Arc<Line>> {
        let mut inner = self.inner.lock();
        let owners = inner.owners(component).to_vec();
        let owner = |route| match route {
            // A reload may have lowered the number of shares.
            Route::Share(share) => owners[share as usize % owners.len()],
            Route::Connection(key) => inner
                .connections
                .iter()
                .map(|one| one.key())
                .find(|one| *one == key),
        };
        let lines = inner.lines.values();
        let lines = lines.filter(|line| line.queue.has_work() && wanted(owner(line.route)));
        lines.cloned().collect()
    }

    pub fn all_lines(&self) -> Vec<Arc<Line>> {
        self.inner.lock().lines.values().cloned().collect()
    }

    /// Removes idle lines. Returns true if no lines and no connections are left.
    pub fn forget_idle(&self) -> bool {
        let mut inner = self.inner.lock();
        inner.lines.retain(|_, line| !line.queue.close_if_idle());
        inner.lines.is_empty() && inner.connections.is_empty()
    }

    /// Records that the component answers pings. As long as it has any connection, one that does not answer then counts as hung.
    pub fn note_pong(&self) {
        self.inner.lock().answers_pings = true;
    }

    /// Whether a connection has answered a ping since the component was last completely disconnected.
    pub fn answers_pings(&self) -> bool {
        self.inner.lock().answers_pings
    }

    /// The current connections.
    pub fn connections(&self) -> Vec<Arc<Connection>> {
        self.inner.lock().connections.clone()
    }
}

impl Line {
    /// Whether a stanza read from the outbox belongs to this line's share. The outbox is read by pair of domains, so it also
    /// returns the messages of other shares.
    pub fn has(&self, component: &ExternalComponent, queued: &QueuedStanza) -> bool {
        let stanza = &queued.outbound.stanza;
        let addresses = stanza.from().zip(stanza.to());
        addresses.is_some_and(|(from, to)| {
            Route::Share(balance::share(component, from, to)) == self.route
        })
    }
}

impl Inner {
    fn line(
        &mut self,
        key: (String, String, Route),
        all_bytes: &Arc<AtomicUsize>,
    ) -> Result<&Arc<Line>, Refused> {
        if self.lines.len() >= LINES_MAX && !self.lines.contains_key(&key) {
            return Err(Refused::Full);
        }
        let (from, to, route) = key.clone();
        Ok(self.lines.entry(key).or_insert_with(|| {
            Arc::new(Line {
                from,
                to,
                route,
                queue: Queue::new(all_bytes.clone()),
                unconfirmed: Mutex::default(),
            })
        }))
    }

    fn candidates(&self) -> Vec<Candidate> {
        self.connections
            .iter()
            .map(|connection| connection.candidate)
            .collect()
    }

    /// For each share, the key of the connection that owns it, if any.
    fn owners(&mut self, component: &ExternalComponent) -> &[Option<u64>] {
        let candidates = self.candidates();
        self.assignment.owners(component, &candidates)
    }

    /// If a stanza answers a request, forgets that request and returns the connection that asked.
    fn requester(&mut self, stanza: &Stanza) -> Option<u64> {
        if stanza.kind() != Kind::Iq
            || !matches!(stanza.iq_type(), Ok(IqType::Result | IqType::Error))
        {
            return None;
        }
        // An answer has the addresses of its request swapped, so this gives the same hash as in `note_request`.
        let request = (stanza.to(), stanza.from(), stanza.id());
        let request = self.lines.hasher().hash_one(request);
        let at = self.requests.iter().position(|(one, _)| *one == request)?;
        self.requests.remove(at).map(|(_, requester)| requester)
    }

    fn wake_all(&self) {
        self.connections
            .iter()
            .for_each(|connection| connection.wake.notify_one());
    }
}

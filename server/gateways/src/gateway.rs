//! The state of one external component: its current connections, and the stanzas queued for them.

use std::collections::{HashMap, VecDeque};
use std::hash::BuildHasher as _;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use eider_config::ExternalComponent;
use eider_core::sessions::federation::Outbound;
use eider_core::sessions::mailbox::Refused;
use eider_s2s::queue::{Bound, Queue, Waiting};
use eider_xmpp::error::StreamError;
use eider_xmpp::stanza::{IqType, Kind, Stanza};
use foldhash::fast::RandomState;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::balance;
use crate::balance::{Assignment, Candidate};

/// A component that restarts is back within this time: what nobody keeps waits so long for it.
pub const RETURN: Duration = Duration::from_secs(10);
/// Pairs of domains and shares that something waits for.
const LINES_MAX: usize = 10_000;
/// Unanswered requests of a component for which the asking connection is remembered.
const REQUESTS_MAX: usize = 4_096;

/// Which connection gets the stanzas of a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Route {
    /// The one that has this share.
    Share(u32),
    /// The one with this key: these are answers to its requests.
    Connection(u64),
}

/// What goes from one domain here to one of the component's, as far as it is in one share.
pub struct Line {
    /// Ours.
    pub from: String,
    /// The component's.
    pub to: String,
    route: Route,
    /// What waits.
    pub queue: Queue,
    /// The connection that has stanzas of it which are not confirmed, and how many.
    held: Mutex<(u64, usize)>,
}

impl Line {
    /// The next stanza for a connection. None as long as another one may not have all before it.
    pub fn take(&self, connection: u64) -> Option<Waiting> {
        let mut held = self.held.lock();
        if held.1 > 0 && held.0 != connection {
            return None;
        }
        let waiting = self.queue.take()?;
        *held = (connection, held.1 + 1);
        Some(waiting)
    }

    /// So many stanzas are confirmed, or wait again. Whether any other connection may go on.
    fn let_go(&self, stanzas: usize) -> bool {
        let mut held = self.held.lock();
        held.1 -= stanzas;
        held.1 == 0
    }
}

/// A stanza that a connection has written.
pub struct Written {
    /// Where it waited.
    pub line: Arc<Line>,
    /// Itself.
    pub waiting: Waiting,
}

/// A connection that serves.
pub struct Place {
    candidate: Candidate,
    /// Where from.
    pub peer: SocketAddr,
    /// When it came.
    pub since: Instant,
    /// When it last said something.
    pub heard: Mutex<Instant>,
    /// Something may wait for it.
    pub news: Notify,
    /// The id of the request by which it is asked what it has.
    pub asked: Mutex<Option<String>>,
    /// It has sent its first stanza.
    pub spoke: Notify,
    /// The request is answered.
    pub answered: Notify,
    ended: CancellationToken,
    why: Mutex<Option<StreamError>>,
}

impl Place {
    /// Which connection it is.
    pub fn key(&self) -> u64 {
        self.candidate.key
    }

    /// Has it end, and told why.
    pub fn end(&self, why: StreamError) {
        self.why.lock().get_or_insert(why);
        self.ended.cancel();
    }

    /// Why it has to end, once it has to.
    pub async fn ended(&self) -> StreamError {
        self.ended.cancelled().await;
        let why = self.why.lock().clone();
        why.expect("said before")
    }
}

/// Who speaks for a component.
struct Inner {
    places: Vec<Arc<Place>>,
    lines: HashMap<(String, String, Route), Arc<Line>, RandomState>,
    assignment: Assignment,
    /// Unanswered requests, oldest first: a hash of addresses and id, and the connection that asked.
    requests: VecDeque<(u64, u64)>,
    /// Whether one of the connections has answered a ping.
    answers_pings: bool,
    next_key: u64,
    /// When the last connection ended.
    left: Instant,
}

/// One component's connections and queues, which all its streams share.
pub struct Gateway {
    inner: Mutex<Inner>,
    all_bytes: Arc<AtomicUsize>,
}

impl Gateway {
    /// Nobody is connected. The bytes that wait count among those of all.
    pub fn new(all_bytes: Arc<AtomicUsize>) -> Gateway {
        Gateway {
            inner: Mutex::new(Inner {
                places: Vec::new(),
                lines: HashMap::default(),
                assignment: Assignment::default(),
                requests: VecDeque::new(),
                answers_pings: false,
                next_key: 1,
                left: Instant::now(),
            }),
            all_bytes,
        }
    }

    /// Takes a stanza.
    ///
    /// # Errors
    /// Where there is no room, or nobody has been connected for a while and nobody keeps it.
    pub fn push(
        &self,
        component: &ExternalComponent,
        outbound: Outbound,
        bound: Bound,
    ) -> Result<(), Refused> {
        let (Some(from), Some(to)) = (outbound.stanza.from(), outbound.stanza.to()) else {
            return Ok(());
        };
        let share = balance::share(component, from, to);
        let (from, to) = (from.domain().to_owned(), to.domain().to_owned());
        let mut inner = self.inner.lock();
        let is_away = inner.places.is_empty() && inner.left.elapsed() >= RETURN;
        if is_away && outbound.kept.is_none() {
            return Err(Refused::Closed);
        }
        let owner = inner.owners(component)[share as usize];
        let (route, connection) = match inner.asker(&outbound.stanza) {
            Some(asker) if Some(asker) != owner => (Route::Connection(asker), Some(asker)),
            _ => (Route::Share(share), owner),
        };
        let line = inner.line((from, to, route), &self.all_bytes)?;
        line.queue.push(outbound, bound)?;
        if let Some(place) = inner
            .places
            .iter()
            .find(|one| Some(one.key()) == connection)
        {
            place.news.notify_one();
        }
        Ok(())
    }

    /// If a stanza is a request, remembers that its answer is for this connection: no other one knows its id.
    pub fn note_request(&self, place: &Place, stanza: &Stanza) {
        if stanza.kind() != Kind::Iq || !matches!(stanza.iq_type(), Ok(IqType::Get | IqType::Set)) {
            return;
        }
        let mut inner = self.inner.lock();
        let request = (stanza.from(), stanza.to(), stanza.id());
        let request = inner.lines.hasher().hash_one(request);
        if inner.requests.len() >= REQUESTS_MAX {
            inner.requests.pop_front();
        }
        inner.requests.push_back((request, place.key()));
    }

    /// There may be something in the outbox from an earlier run.
    pub fn read_outbox(&self, component: &ExternalComponent, from: &str, to: &str) {
        let mut inner = self.inner.lock();
        for share in 0..balance::shares(component) {
            let key = (from.to_owned(), to.to_owned(), Route::Share(share));
            if let Ok(line) = inner.line(key, &self.all_bytes) {
                line.queue.read_outbox();
            }
        }
    }

    /// A connection speaks for the component from now on; the one whose place it takes ends, being told `replaced`.
    pub fn enter(
        &self,
        component: &ExternalComponent,
        (peer, is_local): (SocketAddr, bool),
        replaced: StreamError,
    ) -> Arc<Place> {
        let mut inner = self.inner.lock();
        let heard = |one: &Candidate| {
            let place = inner.places.iter().find(|place| place.key() == one.key);
            place.map(|place| *place.heard.lock())
        };
        let (number, old) = balance::place(component, &inner.candidates(), heard);
        if let Some(at) = inner.places.iter().position(|one| Some(one.key()) == old) {
            inner.places.swap_remove(at).end(replaced);
        }
        let place = Arc::new(Place {
            candidate: Candidate {
                key: inner.next_key,
                number,
                is_local,
            },
            peer,
            since: Instant::now(),
            heard: Mutex::new(Instant::now()),
            news: Notify::new(),
            asked: Mutex::default(),
            spoke: Notify::new(),
            answered: Notify::new(),
            ended: CancellationToken::new(),
            why: Mutex::default(),
        });
        inner.next_key += 1;
        inner.places.push(place.clone());
        inner.wake_all();
        place
    }

    /// A connection has ended: what it has not confirmed is for whoever has its share now.
    pub fn leave(&self, place: &Place, unconfirmed: impl DoubleEndedIterator<Item = Written>) {
        let mut inner = self.inner.lock();
        for Written { line, waiting } in unconfirmed.rev() {
            line.queue.put_back(std::iter::once(waiting));
            line.let_go(1);
        }
        let before = inner.places.len();
        inner.places.retain(|other| other.key() != place.key());
        inner.answers_pings &= !inner.places.is_empty();
        inner.requests.retain(|(_, asker)| *asker != place.key());
        if inner.places.len() < before {
            inner.left = Instant::now();
        }
        inner.wake_all();
    }

    /// A connection has handled a stanza.
    pub fn confirm(&self, written: &Written) {
        let Written { line, waiting } = written;
        line.queue.done(waiting);
        if line.let_go(1) {
            let inner = self.inner.lock();
            if inner.places.len() > 1 {
                inner.wake_all();
            }
        }
    }

    /// What a connection has to look at for stanzas.
    pub fn lines_of(&self, component: &ExternalComponent, place: &Place) -> Vec<Arc<Line>> {
        self.lines(component, |has| has == Some(place.key()))
    }

    /// What waits though nobody is there who gets it.
    pub fn lines_of_nobody(&self, component: &ExternalComponent) -> Vec<Arc<Line>> {
        self.lines(component, |has| has.is_none())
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
                .places
                .iter()
                .map(|one| one.key())
                .find(|one| *one == key),
        };
        let lines = inner.lines.values();
        let lines = lines.filter(|line| line.queue.has_work() && wanted(owner(line.route)));
        lines.cloned().collect()
    }

    /// All there are.
    pub fn all_lines(&self) -> Vec<Arc<Line>> {
        self.inner.lock().lines.values().cloned().collect()
    }

    /// Forgets lines that nothing waits in. Whether none is left, nor any connection.
    pub fn forget_idle(&self) -> bool {
        let mut inner = self.inner.lock();
        inner.lines.retain(|_, line| !line.queue.close_if_idle());
        inner.lines.is_empty() && inner.places.is_empty()
    }

    /// A connection has answered a ping: while the component stays connected, one that does not is hung.
    pub fn note_pong(&self) {
        self.inner.lock().answers_pings = true;
    }

    /// Whether a connection has answered a ping since the component was last completely disconnected.
    pub fn answers_pings(&self) -> bool {
        self.inner.lock().answers_pings
    }

    /// The connections there are.
    pub fn places(&self) -> Vec<Arc<Place>> {
        self.inner.lock().places.clone()
    }
}

impl Line {
    /// Whether a stanza read from the outbox belongs here.
    pub fn has(&self, component: &ExternalComponent, waiting: &Waiting) -> bool {
        let stanza = &waiting.outbound.stanza;
        let ends = stanza.from().zip(stanza.to());
        ends.is_some_and(|(from, to)| {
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
                held: Mutex::default(),
            })
        }))
    }

    fn candidates(&self) -> Vec<Candidate> {
        self.places.iter().map(|place| place.candidate).collect()
    }

    fn owners(&mut self, component: &ExternalComponent) -> &[Option<u64>] {
        let candidates = self.candidates();
        self.assignment.owners(component, &candidates)
    }

    /// If a stanza answers a request, the connection that asked.
    fn asker(&mut self, stanza: &Stanza) -> Option<u64> {
        if stanza.kind() != Kind::Iq
            || !matches!(stanza.iq_type(), Ok(IqType::Result | IqType::Error))
        {
            return None;
        }
        let request = (stanza.to(), stanza.from(), stanza.id());
        let request = self.lines.hasher().hash_one(request);
        let at = self.requests.iter().position(|(one, _)| *one == request)?;
        self.requests.remove(at).map(|(_, asker)| asker)
    }

    fn wake_all(&self) {
        self.places.iter().for_each(|place| place.news.notify_one());
    }
}

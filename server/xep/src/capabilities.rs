//! XEP-0115: Entity Capabilities, used to learn which PEP notifications each client wants.
//!
//! A client's presence carries a hash of its features. The first client that presents a hash is queried, and its answer is
//! verified and cached for everyone. Other clients with that hash wait for the answer. If an answer does not match its hash or
//! cannot be verified, it is used only for the client that gave it. If the queried client goes offline or loses its connection,
//! the next one is queried.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_base::tasks;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::mailbox::Delivery;
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::caps::{Caps, Hash, Interests, Verdict};
use eider_xmpp::payload::disco::Info;
use eider_xmpp::stanza::{IqType, Stanza};
use parking_lot::Mutex;
use quick_cache::sync::Cache;
use tokio::time::Instant;

/// The prefix of our query ids. A number follows.
const ID_PREFIX: &str = "caps-";
/// The limit on pending queries. Beyond it, clients are not queried.
const MAX_PENDING: usize = 10_000;
/// The limit on clients that wait for another client's answer.
const MAX_WAITING: usize = 100_000;
/// A client that does not answer in this time is passed over.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// How often a query that others wait for checks whether its client can still answer.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The change in a client's interests, which are the PEP nodes for which it wants notifications.
#[derive(Debug, PartialEq, Eq)]
pub enum InterestChange {
    /// The interests have not grown, or a query is pending.
    Nothing,
    /// The nodes that are newly of interest. For a client that just came online, these are all its nodes.
    New(Vec<String>),
}

/// The pending queries. Only one client is queried at a time for each hash.
#[derive(Default)]
struct PendingQueries {
    last_id: u64,
    by_id: HashMap<u64, PendingQuery>,
    /// The other clients that advertise a queried hash, by cache key.
    waiting: HashMap<String, Waiters>,
    /// The number of sessions in all queues of `waiting`.
    waiting_count: usize,
}

/// The sessions that wait for the answer to one query.
struct Waiters {
    /// The id of the query.
    id: u64,
    sessions: VecDeque<Weak<SessionHandle>>,
}

/// A query to `session` about `caps`. Other sessions wait for its answer under the cache key `key`.
struct PendingQuery {
    session: Weak<SessionHandle>,
    caps: Caps,
    key: String,
}

/// The cache of capability hashes, and the queries that are waiting for an answer.
pub struct Capabilities {
    /// Verified answers under `key`, and unverified ones under `session_key`.
    known: Cache<String, Arc<Interests>>,
    pending: Mutex<PendingQueries>,
}

impl Capabilities {
    /// A cache of at most `entries` hashes.
    pub fn new(entries: usize) -> Capabilities {
        Capabilities {
            known: Cache::new(entries),
            pending: Mutex::default(),
        }
    }

    /// Handles a client's available presence. `came_online` is true if it was unavailable before.
    pub fn presence(
        self: &Arc<Self>,
        session: &Arc<SessionHandle>,
        presence: &Stanza,
        came_online: bool,
    ) -> InterestChange {
        let Some(caps) = Caps::of(presence) else {
            session.set_interests(None);
            return InterestChange::Nothing;
        };
        let known = self.known.get(&key(&caps));
        match known.or_else(|| self.known.get(&session_key(&caps, session))) {
            Some(interests) => update_interests(session, &interests, came_online),
            None => {
                if came_online {
                    session.set_interests(None);
                }
                self.query_or_wait(session, caps);
                InterestChange::Nothing
            }
        }
    }

    /// Queries the client, or queues it behind another client with the same hash.
    fn query_or_wait(self: &Arc<Self>, session: &Arc<SessionHandle>, caps: Caps) {
        // An answer cannot be verified without a known hash algorithm, so no other client waits for it.
        let key = match caps.hash.as_deref().and_then(Hash::from_name) {
            Some(_) => key(&caps),
            None => session_key(&caps, session),
        };
        let mut pending = self.pending.lock();
        let full = pending.waiting_count >= MAX_WAITING;
        if let Some(waiters) = pending.waiting.get_mut(&key) {
            let (id, waiting) = (waiters.id, &mut waiters.sessions);
            let same = |other: &Weak<SessionHandle>| other.as_ptr() == Arc::as_ptr(session);
            // A client that repeats its presence is queued only once.
            if !full && waiting.back().is_none_or(|last| !same(last)) {
                waiting.push_back(Arc::downgrade(session));
                pending.waiting_count += 1;
            }
            if can_answer(session, &caps) {
                self.skip_unreachable_client(&mut pending, id);
            }
            return;
        }
        if pending.by_id.len() < MAX_PENDING && !full {
            self.ask(&mut pending, session, caps, key, VecDeque::new());
        }
    }

    /// Queries the client, on its account's behalf (XEP-0060 §9.2). `sessions` are the other clients that wait for the answer. A
    /// background task passes the query on to one of them if this client becomes unreachable or does not answer in time.
    fn ask(
        self: &Arc<Self>,
        pending: &mut PendingQueries,
        session: &Arc<SessionHandle>,
        caps: Caps,
        key: String,
        sessions: VecDeque<Weak<SessionHandle>>,
    ) {
        pending.last_id += 1;
        let id = pending.last_id;
        pending
            .waiting
            .insert(key.clone(), Waiters { id, sessions });
        let query = Element::new("query", ns::DISCO_INFO).with_attr("node", caps.disco_node());
        let iq = Element::new("iq", ns::CLIENT)
            .with_attr("type", "get")
            .with_attr("id", format!("{ID_PREFIX}{id}"))
            .with_attr("from", query_sender(session).as_str())
            .with_attr("to", session.full.as_str())
            .with_child(query);
        let question = PendingQuery {
            session: Arc::downgrade(session),
            caps,
            key,
        };
        pending.by_id.insert(id, question);
        let _ = session
            .mailbox
            .push(Delivery::copy(Stanza::from_element(&iq)));
        let this = Arc::downgrade(self);
        tasks::spawn(async move {
            let deadline = Instant::now() + ANSWER_TIMEOUT;
            while Instant::now() < deadline {
                tokio::time::sleep(CHECK_INTERVAL).await;
                if !this.upgrade().is_some_and(|this| this.keeps_waiting(id)) {
                    return;
                }
            }
            if let Some(this) = this.upgrade() {
                let unanswered = this.pending.lock().by_id.remove(&id);
                if let Some(question) = unanswered {
                    this.ask_another(question);
                }
            }
        });
    }

    /// Checks on the client of a query. Returns whether its answer is still expected.
    fn keeps_waiting(self: &Arc<Self>, id: u64) -> bool {
        let mut pending = self.pending.lock();
        self.skip_unreachable_client(&mut pending, id);
        pending.by_id.contains_key(&id)
    }

    /// If the queried client cannot answer and a waiting one can, they swap places. The first stays in the queue, because it may
    /// yet resume its session. Returns `None` if nothing has changed.
    fn skip_unreachable_client(
        self: &Arc<Self>,
        pending: &mut PendingQueries,
        id: u64,
    ) -> Option<()> {
        let question = pending.by_id.get(&id)?;
        let waiting = &mut pending.waiting.get_mut(&question.key)?.sessions;
        let is_able = |client: &Arc<SessionHandle>| can_answer(client, &question.caps);
        let if_reachable = |client: &Weak<SessionHandle>| client.upgrade().filter(is_able);
        if waiting.is_empty() || if_reachable(&question.session).is_some() {
            return None;
        }
        let (at, next) = (waiting.iter().enumerate())
            .find_map(|(at, client)| Some((at, if_reachable(client)?)))?;
        let question = pending.by_id.remove(&id)?;
        waiting[at] = question.session;
        let waiting = std::mem::take(waiting);
        self.ask(pending, &next, question.caps, question.key, waiting);
        Some(())
    }

    /// Queries the next client with the same hash, after one gave no usable answer.
    fn ask_another(self: &Arc<Self>, question: PendingQuery) {
        let mut pending = self.pending.lock();
        let Some(waiters) = pending.waiting.remove(&question.key) else {
            return;
        };
        let mut waiting = waiters.sessions;
        while let Some(next) = waiting.pop_front() {
            pending.waiting_count -= 1;
            if let Some(session) = next
                .upgrade()
                .filter(|next| advertises(next, &question.caps))
            {
                return self.ask(&mut pending, &session, question.caps, question.key, waiting);
            }
        }
    }

    /// Handles an IQ result or error from a session to its own account. Returns the sessions whose interests it reveals, or
    /// nothing if it answers no query.
    pub fn answered(
        self: &Arc<Self>,
        session: &Arc<SessionHandle>,
        iq: &Stanza,
    ) -> Vec<(Arc<SessionHandle>, InterestChange)> {
        let Some(question) = self.take_query(session, iq) else {
            return Vec::new();
        };
        let query = iq.child("query", ns::DISCO_INFO);
        let info = query.and_then(|query| Info::parse(&query).ok());
        let Some(info) = info.filter(|_| iq.iq_type() == Ok(IqType::Result)) else {
            self.ask_another(question);
            return Vec::new();
        };
        let interests = Arc::new(Interests::of(&info));
        let mut changes = Vec::new();
        if advertises(session, &question.caps) {
            changes.push((
                session.clone(),
                update_interests(session, &interests, false),
            ));
        }
        if question.caps.verify(&info) != Verdict::Valid {
            let own = session_key(&question.caps, session);
            self.known.insert(own, interests);
            self.ask_another(question);
            return changes;
        }
        self.known.insert(question.key.clone(), interests.clone());
        for other in self.take_waiters(&question.key) {
            if advertises(&other, &question.caps) {
                let new = update_interests(&other, &interests, false);
                changes.push((other, new));
            }
        }
        changes
    }

    /// Removes the query that `iq` answers. The answer must come from the queried session, and be for the query's sender.
    fn take_query(&self, session: &Arc<SessionHandle>, iq: &Stanza) -> Option<PendingQuery> {
        let id: u64 = iq.id()?.strip_prefix(ID_PREFIX)?.parse().ok()?;
        let query_sender = query_sender(session);
        let is_for_another = |to: &Jid| *to != query_sender;
        if iq.to().is_some_and(is_for_another) {
            return None;
        }
        let mut pending = self.pending.lock();
        let query = pending.by_id.get(&id)?;
        if query.session.as_ptr() != Arc::as_ptr(session) {
            return None;
        }
        pending.by_id.remove(&id)
    }

    fn take_waiters(&self, key: &str) -> Vec<Arc<SessionHandle>> {
        let mut pending = self.pending.lock();
        let waiters = pending.waiting.remove(key);
        let waiting = waiters.map(|waiters| waiters.sessions).unwrap_or_default();
        pending.waiting_count -= waiting.len();
        waiting.iter().filter_map(Weak::upgrade).collect()
    }

    pub fn measure(&self, metrics: &Metrics) {
        metrics.cache("capabilities", self.known.weight(), self.known.capacity());
    }
}

/// The sender of a query: the client's account, or the host to which a federated client sent its presence.
fn query_sender(session: &SessionHandle) -> Jid {
    let shown_to = session.presence().and_then(|shown| shown.to().cloned());
    let host = shown_to.and_then(|to| BareJid::new(None, to.domain()).ok());
    host.unwrap_or_else(|| session.bare.clone()).to_jid()
}

/// Whether the session's presence is still one with these capabilities.
fn advertises(session: &SessionHandle, caps: &Caps) -> bool {
    let shown = session.presence().and_then(|presence| Caps::of(&presence));
    shown.is_some_and(|shown| key(&shown) == key(caps))
}

fn can_answer(session: &SessionHandle, caps: &Caps) -> bool {
    session.has_stream() && !session.ended().is_cancelled() && advertises(session, caps)
}

fn update_interests(
    session: &SessionHandle,
    interests: &Arc<Interests>,
    came_online: bool,
) -> InterestChange {
    let before = session.set_interests(Some(interests.clone()));
    let is_new =
        |node: &&String| came_online || before.as_ref().is_none_or(|before| !before.include(node));
    let new: Vec<String> = interests.nodes().iter().filter(is_new).cloned().collect();
    if new.is_empty() {
        InterestChange::Nothing
    } else {
        InterestChange::New(new)
    }
}

/// The cache key for a verified answer: the name of the hash algorithm, and the hash.
fn key(caps: &Caps) -> String {
    format!("{}\n{}", caps.hash.as_deref().unwrap_or_default(), caps.ver)
}

/// The cache key for an answer that is trusted only for this session.
fn session_key(caps: &Caps, session: &SessionHandle) -> String {
    format!("{}\n{}", key(caps), session.key)
}

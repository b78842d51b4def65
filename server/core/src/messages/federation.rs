//! The interface between local accounts and remote domains, which are remote servers and external components.
//!
//! It sends stanzas and requests to those domains. It also keeps a session handle for each remote user (a *visitor*) that is in
//! use, so that rooms and request handlers can treat remote users like local ones.
//!
//! The queues and connections are in other crates, behind the *route*, an `OutboundRoute` that is set at startup. In a cluster,
//! only a domain's home has a queue for it. Other members forward their stanzas to the home in the peer message `Outward`.
//!
//! A *best-effort* stanza is only queued in memory. A stanza that must arrive is *kept*: the archive writer first stores it in
//! the outbox under a sequence number. It stays there until the remote server confirms it.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_base::slots::Slot;
use eider_base::waiting::Overloaded;
use eider_config::ConfigWatch;
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;
use foldhash::fast::RandomState;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use crate::destination::Destination;
use crate::messages::message::{Message, RemoteDelivery};
use crate::messages::writer::{SERVICE_WEIGHT, Stored, WeakWriter, Writer};
use crate::peers::{Peers, Receipt, SlotGuard, messages};
use crate::sessions::SessionHandle;
use crate::sessions::answers::Answers;
use crate::sessions::federation::{Outbound, OutboundRoute};
use crate::sessions::mailbox::Refused;
use crate::spam::remote_strangers::Strangers;

/// The most remote contacts whose available clients are remembered.
const AVAILABLE_CONTACTS_MAX: usize = 100_000;
/// The most clients that are remembered for one remote contact.
const CLIENTS_MAX: usize = 20;
/// The number of visitors at which unused entries are first removed.
const VISITORS_MIN: usize = 1_024;

/// The most concurrent requests from local services.
const REQUESTS_MAX: usize = 64;
/// How long a request waits for its turn, and then again for its answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// The visitors that are still referenced, for example by a room or by a request in progress.
#[derive(Default)]
struct Visitors {
    handles: HashMap<Jid, Weak<SessionHandle>, RandomState>,
    /// The clients of remote contacts that have sent available presence here. These references keep their handles alive.
    available_clients: HashMap<BareJid, Vec<Arc<SessionHandle>>, RandomState>,
    /// The size of `handles` at which unused entries are next removed. It is twice the size after the last removal, so that the
    /// scans stay rare.
    prune_at: usize,
}

/// Sends stanzas to remote domains, and tracks the remote users who are in contact with this server.
pub struct RemoteDomains {
    config: ConfigWatch,
    route: OnceLock<Weak<dyn OutboundRoute>>,
    writer: OnceLock<WeakWriter>,
    visitors: Mutex<Visitors>,
    answers: Arc<Answers>,
    /// Limits the concurrent calls of `ask` to `REQUESTS_MAX`.
    request_permits: Semaphore,
    strangers: Strangers,
    /// The highest outbox sequence number that this member has assigned or seen.
    last_sequence_number: Mutex<i64>,
    /// Finds a domain's home: the one cluster member that has the outgoing queue for it.
    peers: Peers,
}

impl RemoteDomains {
    /// Creates it without a route. Nothing can be sent until [`RemoteDomains::open`] is called.
    pub fn new(config: ConfigWatch, peers: Peers) -> RemoteDomains {
        RemoteDomains {
            config,
            route: OnceLock::new(),
            writer: OnceLock::new(),
            visitors: Mutex::default(),
            answers: Arc::default(),
            request_permits: Semaphore::new(REQUESTS_MAX),
            strangers: Strangers::default(),
            last_sequence_number: Mutex::default(),
            peers,
        }
    }

    /// The rate limits for remote users who are not contacts.
    pub fn strangers(&self) -> &Strangers {
        &self.strangers
    }

    /// The requests that wait for an answer from a remote server.
    pub fn answers(&self) -> &Arc<Answers> {
        &self.answers
    }

    /// Sends a local service's request to a remote entity, and returns the result's payload. `request` gets the id to use.
    ///
    /// # Errors
    /// Returns the error that the remote entity answered with, or the reason why no answer came.
    pub async fn ask(
        &self,
        request: impl FnOnce(&str) -> Stanza + Send,
    ) -> Result<Option<Element>, StanzaError> {
        let permit = timeout(REQUEST_TIMEOUT, self.request_permits.acquire()).await;
        let _permit = permit.map_err(|_| Overloaded)?;
        self.ask_now(request).await
    }

    /// Like [`RemoteDomains::ask`], for callers that limit their concurrent requests themselves.
    ///
    /// # Errors
    /// Returns the error that the remote entity answered with, or the reason why no answer came.
    pub async fn ask_now(
        &self,
        request: impl FnOnce(&str) -> Stanza + Send,
    ) -> Result<Option<Element>, StanzaError> {
        let asked = async {
            // This registers a new id. `expected.answer` then receives the answer that arrives with that id.
            let mut expected = self.answers.expect();
            self.deliver(Outbound::best_effort(request(&expected.id)))?;
            let no_answer = |_| StanzaError::new(StanzaCondition::RemoteServerTimeout);
            (&mut expected.answer).await.map_err(no_answer)
        };
        let timed_out = |_| StanzaError::new(StanzaCondition::RemoteServerTimeout);
        let answer = timeout(REQUEST_TIMEOUT, asked).await.map_err(timed_out)??;
        match answer.child("error", ns::CLIENT) {
            Some(error) => Err(StanzaError::from_element(&error)),
            None => Ok(answer.children().next().map(|payload| payload.element())),
        }
    }

    /// Sets the route to remote servers and the writer for the outbox, as weak references. Call it once, before any session is
    /// served.
    pub fn open(&self, route: &Arc<dyn OutboundRoute>, writer: &Writer) {
        let set = self.route.set(Arc::downgrade(route)).is_ok();
        assert!(set && self.writer.set(writer.weak()).is_ok(), "set once");
    }

    /// Makes all later outbox sequence numbers higher than `reached`, a number that was used before a restart or by a domain's
    /// previous home.
    pub fn number_above(&self, reached: i64) {
        let mut last = self.last_sequence_number.lock();
        *last = reached.max(*last);
    }

    /// Assigns the outbox sequence number for the next message to this domain. In a cluster, each slot uses its own subset of the
    /// numbers, because all homes write to one outbox.
    pub fn number(&self, domain: &str) -> i64 {
        let slot = self.peers.slot_of_domain(domain);
        let mut last = self.last_sequence_number.lock();
        *last = if self.peers.is_member() {
            slot.number_after(*last)
        } else {
            *last + 1
        };
        *last
    }

    /// Returns a guard that keeps the recipient's domain on this member. The error is the domain's slot, if the stanza must be
    /// forwarded to its home instead.
    fn enter(&self, stanza: &Stanza) -> Result<SlotGuard, Slot> {
        let domain = stanza.to().map(Jid::domain).unwrap_or_default();
        self.peers.enter_slot(self.peers.slot_of_domain(domain))
    }

    /// Whether an address belongs to a remote server or an external component.
    pub fn has(&self, jid: &Jid) -> bool {
        matches!(
            Destination::of(&self.config.borrow(), jid),
            Destination::Remote
        )
    }

    /// The route to a domain. If federation is disabled, only external components have one.
    fn route(&self, domain: &str) -> Option<Arc<dyn OutboundRoute>> {
        let config = self.config.borrow();
        let is_open = config.federation.enabled || config.component(domain).is_some();
        let route = self.route.get().filter(|_| is_open);
        route.and_then(Weak::upgrade)
    }

    /// Why `from` cannot send to `to`, if that is known before anything is stored.
    pub fn forbids(&self, from: &Jid, to: &Jid) -> Option<StanzaCondition> {
        match self.route(to.domain()) {
            None => Some(StanzaCondition::RemoteServerNotFound),
            Some(route) if !route.allows(from, to) => Some(StanzaCondition::NotAllowed),
            Some(_) => None,
        }
    }

    /// Queues a stanza for a remote domain, or forwards it to the domain's home. It neither stores the stanza nor waits.
    ///
    /// # Errors
    /// Returns the error for the stanza's sender.
    pub fn deliver(&self, outbound: Outbound) -> Result<(), StanzaError> {
        self.deliver_checked(outbound, |route, outbound| {
            self.send_or_forward(route, outbound)
        })
    }

    /// Like [`RemoteDomains::deliver`], but never forwards to another member. The caller must be the domain's home.
    ///
    /// # Errors
    /// Returns the error for the stanza's sender.
    pub fn deliver_locally(&self, outbound: Outbound) -> Result<(), StanzaError> {
        self.deliver_checked(outbound, |route, outbound| route.send(outbound))
    }

    /// Queues a stanza if this member is its domain's home. Otherwise forwards it there as a best-effort stanza, and ignores the
    /// reply.
    fn send_or_forward(
        &self,
        route: &dyn OutboundRoute,
        outbound: Outbound,
    ) -> Result<(), Refused> {
        match self.enter(&outbound.stanza) {
            Ok(_guard) => route.send(outbound),
            Err(slot) => {
                let peer_message = messages::Outward {
                    stanza: outbound.stanza,
                    is_kept: false,
                };
                self.peers.send(slot, &peer_message, drop);
                Ok(())
            }
        }
    }

    /// Checks that there is a route and that the federation rules allow the stanza, and then passes it to `send`.
    fn deliver_checked(
        &self,
        outbound: Outbound,
        send: impl FnOnce(&dyn OutboundRoute, Outbound) -> Result<(), Refused>,
    ) -> Result<(), StanzaError> {
        let to = outbound.stanza.to().map(Jid::domain);
        let Some(route) = to.and_then(|to| self.route(to)) else {
            // A stanza with a sequence number is safe in the outbox, so this is no error. It is sent or bounced once there is a
            // route again.
            return match outbound.outbox_seq {
                Some(_) => Ok(()),
                None => Err(StanzaError::new(StanzaCondition::RemoteServerNotFound)),
            };
        };
        if let (Some(from), Some(to)) = (outbound.stanza.from(), outbound.stanza.to())
            && !route.allows(from, to)
        {
            return Err(StanzaError::new(StanzaCondition::NotAllowed));
        }
        send(&*route, outbound).map_err(|refused| match refused {
            // `Refused` is also the error of a session's mailbox. `Owed` is the mailbox's other way to say that it is full.
            Refused::Full | Refused::Owed => StanzaError::over("federation.queue_bytes")
                .kind(ErrorType::Wait)
                .text("too many stanzas are already queued for the remote server; try again later"),
            Refused::Closed => {
                StanzaError::new(StanzaCondition::RemoteServerTimeout).kind(ErrorType::Wait)
            }
        })
    }

    /// Sends a stanza that may be dropped if the queue is full, such as presence.
    pub fn tell(&self, stanza: Stanza) {
        let _ = self.deliver(Outbound::best_effort(stanza));
    }

    /// Sends a stanza that must arrive, such as a subscription approval. It stays in the outbox until the remote server has it.
    ///
    /// # Errors
    /// If the stanza is not allowed or cannot be stored.
    pub async fn deliver_via_outbox(&self, stanza: Stanza) -> Result<(), StanzaError> {
        let Some((from, to)) = stanza.from().zip(stanza.to()) else {
            return Ok(());
        };
        if let Some(condition) = self.forbids(from, to) {
            return Err(StanzaError::new(condition));
        }
        let is_stored = match self.enter(&stanza) {
            Ok(_guard) => match self.submit_to_outbox(stanza, None) {
                Some(stored) => matches!(stored.await, Ok(Ok(_))),
                None => false,
            },
            Err(slot) => {
                let peer_message = messages::Outward {
                    stanza,
                    is_kept: true,
                };
                let confirmed = self.peers.ask(slot, &peer_message).get().await;
                return confirmed.ok_or_else(eider_base::errors::unconfirmed);
            }
        };
        let not_stored = StanzaError::new(StanzaCondition::ResourceConstraint);
        is_stored
            .then_some(())
            .ok_or(not_stored.kind(ErrorType::Wait))
    }

    /// Does the work of [`RemoteDomains::deliver_via_outbox`] at the domain's home, on behalf of another member.
    pub fn deliver_via_outbox_locally(&self, stanza: Stanza, receipt: Receipt) {
        drop(self.submit_to_outbox(stanza, Some(receipt)));
    }

    /// Hands a stanza to the archive writer, which stores it in the outbox. `receipt` answers the member that forwarded the
    /// stanza, if any. Returns a receiver for the commit's outcome, or `None` if an address is missing or the writer is gone.
    fn submit_to_outbox(
        &self,
        stanza: Stanza,
        receipt: Option<Receipt>,
    ) -> Option<oneshot::Receiver<Stored>> {
        let (from, to) = (stanza.from()?.clone(), stanza.to()?.clone());
        let message = Message {
            // The writer replaces the 0 with the sequence number.
            outward: Some(RemoteDelivery::Kept(0)),
            receipt,
            ..Message::new(stanza, from, to)
        };
        let writer = self.writer.get().and_then(WeakWriter::upgrade)?;
        Some(writer.submit(message, SERVICE_WEIGHT))
    }

    /// The handle of a remote sender. The same handle is returned for as long as it is referenced.
    pub fn visitor(self: &Arc<Self>, jid: &Jid) -> Arc<SessionHandle> {
        let mut visitors = self.visitors.lock();
        if let Some(known) = visitors.handles.get(jid).and_then(Weak::upgrade) {
            return known;
        }
        if visitors.handles.len() >= visitors.prune_at.max(VISITORS_MIN) {
            visitors
                .handles
                .retain(|_, visitor| visitor.strong_count() > 0);
            visitors.prune_at = visitors.handles.len() * 2;
        }
        let visitor = Arc::new(SessionHandle::visitor(jid.clone(), self.clone()));
        visitor.set_weight(SERVICE_WEIGHT);
        let weak = Arc::downgrade(&visitor);
        visitors.handles.insert(jid.clone(), weak);
        visitor
    }

    /// Records whether a remote client is available. Returns true if that differs from the record. A client beyond the limits is
    /// not recorded, so it counts as newly available each time.
    pub fn note(&self, visitor: &Arc<SessionHandle>, is_available: bool) -> bool {
        let mut visitors = self.visitors.lock();
        let available_clients = &mut visitors.available_clients;
        let is_known = available_clients
            .get(&visitor.bare)
            .is_some_and(|clients| clients.iter().any(|client| client.key == visitor.key));
        if is_available && !is_known {
            let has_room = available_clients.len() < AVAILABLE_CONTACTS_MAX
                || available_clients.contains_key(&visitor.bare);
            if has_room {
                let clients = available_clients.entry(visitor.bare.clone()).or_default();
                if clients.len() < CLIENTS_MAX {
                    clients.push(visitor.clone());
                }
            }
        } else if !is_available
            && is_known
            && let Some(clients) = available_clients.get_mut(&visitor.bare)
        {
            clients.retain(|client| client.key != visitor.key);
            if clients.is_empty() {
                available_clients.remove(&visitor.bare);
            }
        }
        is_available != is_known
    }

    /// The available clients of a remote contact.
    pub fn present(&self, contact: &BareJid) -> Vec<Arc<SessionHandle>> {
        let visitors = self.visitors.lock();
        visitors
            .available_clients
            .get(contact)
            .cloned()
            .unwrap_or_default()
    }

    /// Reports how many remote contacts are known to be available.
    pub fn measure(&self, metrics: &Metrics) {
        let present = self.visitors.lock().available_clients.len();
        metrics.limit("available_remote_contacts", present, AVAILABLE_CONTACTS_MAX);
    }
}

/// A visitor's mailbox sends through this implementation. It wraps the real route, so that in a cluster each stanza reaches the
/// home of its domain.
impl OutboundRoute for RemoteDomains {
    fn send(&self, outbound: Outbound) -> Result<(), Refused> {
        let addresses = outbound.stanza.from().zip(outbound.stanza.to());
        let route = addresses.and_then(|(from, to)| {
            self.route(to.domain())
                .filter(|route| route.allows(from, to))
        });
        self.send_or_forward(&*route.ok_or(Refused::Closed)?, outbound)
    }

    fn allows(&self, from: &Jid, to: &Jid) -> bool {
        let route = self.route(to.domain());
        route.is_some_and(|route| route.allows(from, to))
    }

    /// Waits until the domain's queue is half empty, which slows down a sender of many stanzas. If another member has the queue,
    /// that member delays its reply until then.
    fn half_empty<'a>(&'a self, domain: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let slot = self.peers.slot_of_domain(domain);
            if !self.peers.serves(slot) {
                let asked = messages::HalfEmpty {
                    domain: domain.to_owned(),
                };
                self.peers.ask(slot, &asked).get().await;
            } else if let Some(route) = self.route(domain) {
                route.half_empty(domain).await;
            }
        })
    }
}

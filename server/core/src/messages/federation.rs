//! The interface between local accounts and remote domains, which are remote servers and external components.
//!
//! It sends stanzas and requests to those domains. It also keeps a session handle for each remote user (a *visitor*) that is in
//! use, so that rooms and request handlers can treat remote users like local ones.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_base::slots::Slot;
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
use crate::messages::message::{Message, Outward};
use crate::messages::writer::{SERVICE_WEIGHT, Stored, WeakWriter, Writer};
use crate::peers::{Peers, Receipt, Stay, messages};
use crate::sessions::SessionHandle;
use crate::sessions::answers::Answers;
use crate::sessions::federation::{Outbound, OutboundRoute};
use crate::sessions::mailbox::Refused;
use crate::spam::strangers::Strangers;

/// Contacts elsewhere of whom it is remembered that they are available.
const PRESENT_MAX: usize = 100_000;
/// Clients of one of them.
const CLIENTS_MAX: usize = 20;
/// So many visitors are known before those who have left are looked for.
const VISITORS_MIN: usize = 1_024;

/// Requests of services that may be under way.
const REQUESTS_MAX: usize = 64;
/// How long one waits for its turn, and as long for its answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// Visitors whom somebody still holds: a room that they are in, a request that is being answered.
#[derive(Default)]
struct Visitors {
    known: HashMap<Jid, Weak<SessionHandle>, RandomState>,
    /// Clients of contacts elsewhere that are available, as far as they have said so here.
    present: HashMap<BareJid, Vec<Arc<SessionHandle>>, RandomState>,
    /// How many are known when those who have left are forgotten.
    full_at: usize,
}

/// Sends stanzas to remote domains, and tracks the remote users who are in contact with this server.
pub struct RemoteDomains {
    config: ConfigWatch,
    way: OnceLock<Weak<dyn OutboundRoute>>,
    writer: OnceLock<WeakWriter>,
    visitors: Mutex<Visitors>,
    answers: Arc<Answers>,
    asking: Semaphore,
    strangers: Strangers,
    /// The last number of the outbox that was given or seen here.
    last: Mutex<i64>,
    /// The home of a domain alone has its queue.
    peers: Peers,
}

impl RemoteDomains {
    /// Nobody can be reached before [`RemoteDomains::open`].
    pub fn new(config: ConfigWatch, peers: Peers) -> RemoteDomains {
        RemoteDomains {
            config,
            way: OnceLock::new(),
            writer: OnceLock::new(),
            visitors: Mutex::default(),
            answers: Arc::default(),
            asking: Semaphore::new(REQUESTS_MAX),
            strangers: Strangers::default(),
            last: Mutex::default(),
            peers,
        }
    }

    /// How much comes from people whom nobody knows here.
    pub fn strangers(&self) -> &Strangers {
        &self.strangers
    }

    /// Who waits for answers of other servers.
    pub fn answers(&self) -> &Arc<Answers> {
        &self.answers
    }

    /// Makes a request of somebody there in the name of a service here, with the id that `request` gets; the payload of its
    /// result.
    ///
    /// # Errors
    /// What was answered, or why nothing was.
    pub async fn ask(
        &self,
        request: impl FnOnce(&str) -> Stanza + Send,
    ) -> Result<Option<Element>, StanzaError> {
        let turn = timeout(REQUEST_TIMEOUT, self.asking.acquire()).await;
        let _turn = turn.map_err(|_| StanzaError::new(StanzaCondition::RemoteServerTimeout))?;
        self.ask_now(request).await
    }

    /// The same for who sees to it that it has not too many under way.
    ///
    /// # Errors
    /// Returns the error that the remote entity answered with, or the reason why no answer came.
    pub async fn ask_now(
        &self,
        request: impl FnOnce(&str) -> Stanza + Send,
    ) -> Result<Option<Element>, StanzaError> {
        let asked = async {
            let mut expected = self.answers.expect();
            self.deliver(Outbound::fleeting(request(&expected.id)))?;
            let none = |_| StanzaError::new(StanzaCondition::RemoteServerTimeout);
            (&mut expected.answer).await.map_err(none)
        };
        let late = |_| StanzaError::new(StanzaCondition::RemoteServerTimeout);
        let answer = timeout(REQUEST_TIMEOUT, asked).await.map_err(late)??;
        match answer.child("error", ns::CLIENT) {
            Some(error) => Err(StanzaError::from_element(&error)),
            None => Ok(answer.children().next().map(|payload| payload.element())),
        }
    }

    /// Says how other servers are reached, and who stores what must not be lost. Once, before any session is served. It keeps
    /// nothing alive.
    pub fn open(&self, way: &Arc<dyn OutboundRoute>, writer: &Writer) {
        let set = self.way.set(Arc::downgrade(way)).is_ok();
        assert!(set && self.writer.set(writer.weak()).is_ok(), "set once");
    }

    /// Numbers of the outbox go on above this one: an earlier run, or the last home of a domain, has come so far.
    pub fn number_above(&self, given: i64) {
        let mut last = self.last.lock();
        *last = given.max(*last);
    }

    /// The number by which the outbox keeps the next message to this domain.
    pub fn number(&self, domain: &str) -> i64 {
        let (slot, mut last) = (self.peers.slot_of_domain(domain), self.last.lock());
        *last = match self.peers.is_member() {
            true => slot.number_after(*last),
            false => *last + 1,
        };
        *last
    }

    /// Keeps the slot of a stanza's addressee here.
    fn enter(&self, stanza: &Stanza) -> Result<Stay, Slot> {
        let domain = stanza.to().map(Jid::domain).unwrap_or_default();
        self.peers.enter_slot(self.peers.slot_of_domain(domain))
    }

    /// Whether an address is of another server.
    pub fn has(&self, jid: &Jid) -> bool {
        matches!(
            Destination::of(&self.config.borrow(), jid),
            Destination::Remote
        )
    }

    /// Without federation there are still external components.
    fn way(&self, domain: &str) -> Option<Arc<dyn OutboundRoute>> {
        let config = self.config.borrow();
        let is_open = config.federation.enabled || config.component(domain).is_some();
        let way = self.way.get().filter(|_| is_open);
        way.and_then(Weak::upgrade)
    }

    /// Why somebody here cannot send there, where that is known before anything is stored.
    pub fn forbids(&self, from: &Jid, to: &Jid) -> Option<StanzaCondition> {
        match self.way(to.domain()) {
            None => Some(StanzaCondition::RemoteServerNotFound),
            Some(way) if !way.allows(from, to) => Some(StanzaCondition::NotAllowed),
            Some(_) => None,
        }
    }

    /// Sends a stanza there.
    ///
    /// # Errors
    /// What its sender is told.
    pub fn deliver(&self, outbound: Outbound) -> Result<(), StanzaError> {
        self.deliver_by(outbound, |way, outbound| self.send_by(way, outbound))
    }

    /// The same at the home of the domain, for what has waited for its turn already.
    ///
    /// # Errors
    /// Returns the error for the stanza's sender.
    pub fn deliver_locally(&self, outbound: Outbound) -> Result<(), StanzaError> {
        self.deliver_by(outbound, |way, outbound| way.send(outbound))
    }

    fn send_by(&self, way: &dyn OutboundRoute, outbound: Outbound) -> Result<(), Refused> {
        match self.enter(&outbound.stanza) {
            Ok(_stay) => way.send(outbound),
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

    fn deliver_by(
        &self,
        outbound: Outbound,
        send: impl FnOnce(&dyn OutboundRoute, Outbound) -> Result<(), Refused>,
    ) -> Result<(), StanzaError> {
        let to = outbound.stanza.to().map(Jid::domain);
        let Some(way) = to.and_then(|to| self.way(to)) else {
            // What is kept goes, or comes back, once there is a way again.
            return match outbound.kept {
                Some(_) => Ok(()),
                None => Err(StanzaError::new(StanzaCondition::RemoteServerNotFound)),
            };
        };
        if let (Some(from), Some(to)) = (outbound.stanza.from(), outbound.stanza.to())
            && !way.allows(from, to)
        {
            return Err(StanzaError::new(StanzaCondition::NotAllowed));
        }
        send(&*way, outbound).map_err(|refused| match refused {
            Refused::Full | Refused::Owed => StanzaError::over("federation.queue_bytes")
                .kind(ErrorType::Wait)
                .text("too many stanzas are already queued for the remote server; try again later"),
            Refused::Closed => {
                StanzaError::new(StanzaCondition::RemoteServerTimeout).kind(ErrorType::Wait)
            }
        })
    }

    /// The same for what nobody misses where there is no room for it, as presence.
    pub fn tell(&self, stanza: Stanza) {
        let _ = self.deliver(Outbound::fleeting(stanza));
    }

    /// The same for what must arrive, as the answer to a request: it is kept until that server has it.
    ///
    /// # Errors
    /// It may not go there, or could not be stored.
    pub async fn keep(&self, stanza: Stanza) -> Result<(), StanzaError> {
        let Some((from, to)) = stanza.from().zip(stanza.to()) else {
            return Ok(());
        };
        if let Some(condition) = self.forbids(from, to) {
            return Err(StanzaError::new(condition));
        }
        let is_stored = match self.enter(&stanza) {
            Ok(_stay) => match self.submit(stanza, None) {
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

    /// The same at the home of the domain, for another home.
    pub fn keep_locally(&self, stanza: Stanza, receipt: Receipt) {
        drop(self.submit(stanza, Some(receipt)));
    }

    fn submit(
        &self,
        stanza: Stanza,
        receipt: Option<Receipt>,
    ) -> Option<oneshot::Receiver<Stored>> {
        let (from, to) = (stanza.from()?.clone(), stanza.to()?.clone());
        let message = Message {
            outward: Some(Outward::Kept(0)),
            receipt,
            ..Message::new(stanza, from, to)
        };
        let writer = self.writer.get().and_then(WeakWriter::upgrade)?;
        Some(writer.submit(message, SERVICE_WEIGHT))
    }

    /// Somebody there who speaks to us: the same for as long as anybody here holds it.
    pub fn visitor(self: &Arc<Self>, jid: &Jid) -> Arc<SessionHandle> {
        let mut visitors = self.visitors.lock();
        if let Some(known) = visitors.known.get(jid).and_then(Weak::upgrade) {
            return known;
        }
        if visitors.known.len() >= visitors.full_at.max(VISITORS_MIN) {
            visitors
                .known
                .retain(|_, visitor| visitor.strong_count() > 0);
            visitors.full_at = visitors.known.len() * 2;
        }
        let visitor = Arc::new(SessionHandle::visitor(jid.clone(), self.clone()));
        visitor.set_weight(SERVICE_WEIGHT);
        let weak = Arc::downgrade(&visitor);
        visitors.known.insert(jid.clone(), weak);
        visitor
    }

    /// A client there has said that it is available, or is not any more; whether that is news.
    pub fn note(&self, visitor: &Arc<SessionHandle>, is_available: bool) -> bool {
        let mut visitors = self.visitors.lock();
        let present = &mut visitors.present;
        let is_known = present
            .get(&visitor.bare)
            .is_some_and(|clients| clients.iter().any(|client| client.key == visitor.key));
        if is_available && !is_known {
            let has_room = present.len() < PRESENT_MAX || present.contains_key(&visitor.bare);
            if has_room {
                let clients = present.entry(visitor.bare.clone()).or_default();
                if clients.len() < CLIENTS_MAX {
                    clients.push(visitor.clone());
                }
            }
        } else if !is_available
            && is_known
            && let Some(clients) = present.get_mut(&visitor.bare)
        {
            clients.retain(|client| client.key != visitor.key);
            if clients.is_empty() {
                present.remove(&visitor.bare);
            }
        }
        is_available != is_known
    }

    /// The available clients of a contact there.
    pub fn present(&self, contact: &BareJid) -> Vec<Arc<SessionHandle>> {
        let visitors = self.visitors.lock();
        visitors.present.get(contact).cloned().unwrap_or_default()
    }

    /// Reports how many remote contacts are known to be available.
    pub fn measure(&self, metrics: &Metrics) {
        let present = self.visitors.lock().present.len();
        metrics.limit("available_remote_contacts", present, PRESENT_MAX);
    }
}

impl OutboundRoute for RemoteDomains {
    fn send(&self, outbound: Outbound) -> Result<(), Refused> {
        let ends = outbound.stanza.from().zip(outbound.stanza.to());
        let way =
            ends.and_then(|(from, to)| self.way(to.domain()).filter(|way| way.allows(from, to)));
        self.send_by(&*way.ok_or(Refused::Closed)?, outbound)
    }

    fn allows(&self, from: &Jid, to: &Jid) -> bool {
        let way = self.way(to.domain());
        way.is_some_and(|way| way.allows(from, to))
    }

    fn half_empty<'a>(&'a self, domain: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let slot = self.peers.slot_of_domain(domain);
            if !self.peers.serves(slot) {
                let asked = messages::HalfEmpty {
                    domain: domain.to_owned(),
                };
                self.peers.ask(slot, &asked).get().await;
            } else if let Some(way) = self.way(domain) {
                way.half_empty(domain).await;
            }
        })
    }
}

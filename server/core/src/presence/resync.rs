//! Resynchronises presence with a remote server after an *outage*, a period in which presence may have been lost.
//!
//! When the server is reachable again, its contacts are probed, local presence is sent again, and its rooms are asked whether
//! local users are still occupants (XEP-0410). The server is pinged for as long as a local session depends on it. Waiting until
//! somebody writes to it would leave users looking at a room in which nothing seems to happen.
//!
//! There are two stages. First, the `on_` methods note which domains, slots or sessions may have lost presence, and the task
//! `resync_after_outages` finds the sessions that depend on each domain, which form its `Outage`. Then one task for each domain
//! waits until it is reachable, and repairs those sessions.
//!
//! A session joins a room by sending it directed presence, so `directed()` includes its occupant addresses in rooms. A session is
//! available if it has a `priority()`. In a subscription's state, `to()` means that the user sees the contact's presence, and
//! `from()` that the contact sees the user's.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use eider_base::random;
use eider_base::slots::{Slot, Slots};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::{disco, ping};
use eider_xmpp::stanza::Stanza;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::broadcast::probe;
use super::preload::ACCOUNTS_AT_ONCE;
use super::{Presence, send_as_copy, unavailable_of};
use crate::sessions::SessionHandle;

/// The pause after lost domains have caused a scan of all sessions. Domains that are lost meanwhile share the next scan.
const SCAN_INTERVAL: Duration = Duration::from_secs(2);
/// The interval between stanzas, shared by all outages, because a thousand servers may return at once.
const STANZA_INTERVAL: Duration = Duration::from_millis(2);
/// The most domains that wait to be resynchronised.
const DOMAINS_MAX: usize = 10_000;
/// The number of pings that an unresponsive room is sent. If its server is down again, that starts a new outage.
const ROOM_PING_ATTEMPTS: usize = 3;

/// A domain that waits to be resynchronised.
#[derive(Default)]
struct Outage {
    /// The sessions that have contacts or rooms there, by key.
    sessions: HashMap<u64, Weak<SessionHandle>>,
    /// Notified when the domain opens a stream.
    stream_opened: Arc<Notify>,
}

#[derive(Default)]
struct State {
    /// Domains whose affected sessions have not been found yet.
    lost_domains: HashSet<String>,
    /// Slots whose domains all count as `lost_domains`.
    lost_slots: Slots,
    /// Sessions that have moved here, whose remote domains have not been found yet.
    moved_sessions: Vec<Weak<SessionHandle>>,
    outages: HashMap<String, Outage>,
    /// The domains in `outages` that have no task yet.
    without_task: Vec<String>,
    next_stanza_at: Option<Instant>,
}

/// The remote domains that need resynchronising, and the sessions that depend on them.
#[derive(Default)]
pub(super) struct Outages {
    state: Mutex<State>,
    changed: Notify,
}

impl Outages {
    fn add(&self, domain: &str, session: &Arc<SessionHandle>) {
        let mut state = self.state.lock();
        if !state.outages.contains_key(domain) {
            if state.outages.len() >= DOMAINS_MAX {
                return;
            }
            state.without_task.push(domain.to_owned());
            self.changed.notify_one();
        }
        let outage = state.outages.entry(domain.to_owned()).or_default();
        outage.sessions.insert(session.key, Arc::downgrade(session));
    }

    /// Waits until the rate limit allows one more stanza.
    pub(super) async fn pace(&self) {
        let at = {
            let (now, mut state) = (Instant::now(), self.state.lock());
            let at = state.next_stanza_at.map_or(now, |next| next.max(now));
            state.next_stanza_at = Some(at + STANZA_INTERVAL);
            at
        };
        sleep_until(at).await;
    }
}

impl Presence {
    /// Records that presence to or from a domain may have been lost.
    pub fn on_outage(&self, domain: &str) {
        let mut state = self.outages.state.lock();
        if state.lost_domains.len() < DOMAINS_MAX {
            state.lost_domains.insert(domain.to_owned());
        }
        self.outages.changed.notify_one();
    }

    /// Records an outage for all domains in these slots, because their streams ended with a restart or a move between cluster
    /// members.
    pub fn on_outage_in(&self, slots: impl IntoIterator<Item = Slot>) {
        self.outages.state.lock().lost_slots.extend(slots);
        self.outages.changed.notify_one();
    }

    /// Records an outage for a session that has moved here. Only its previous home knew which remote contacts are available.
    pub(super) fn on_session_moved(&self, session: &Arc<SessionHandle>) {
        if self.config.borrow().federation.enabled {
            self.outages
                .state
                .lock()
                .moved_sessions
                .push(Arc::downgrade(session));
            self.outages.changed.notify_one();
        }
    }

    /// Records that a local user's presence did not reach a remote server.
    pub fn note_undelivered_presence(&self, from: &Jid, to: &Jid) {
        for session in self.sessions.of(from.bare_str()) {
            self.outages.add(to.domain(), &session);
        }
    }

    /// Reports that a remote server has opened a stream, so that it is pinged without further delay.
    pub fn on_stream_opened(&self, domain: &str) {
        if let Some(outage) = self.outages.state.lock().outages.get(domain) {
            outage.stream_opened.notify_waiters();
        }
    }

    /// Resynchronises each domain with which presence may have been lost, once it is reachable again.
    pub(super) async fn resync_after_outages(self: &Arc<Self>) {
        let mut tasks = JoinSet::new();
        loop {
            let lost = std::mem::take(&mut self.outages.state.lock().lost_domains);
            let slots = std::mem::take(&mut self.outages.state.lock().lost_slots);
            if !(slots.is_empty() && lost.is_empty()) {
                let slot = |domain: &str| self.sessions.peers.slot_of_domain(domain);
                let is_lost = |domain: &str| lost.contains(domain) || slots.contains(&slot(domain));
                self.find_affected(self.sessions.all(), is_lost).await;
            }
            let moved = std::mem::take(&mut self.outages.state.lock().moved_sessions);
            let moved = moved.iter().filter_map(Weak::upgrade).collect();
            self.find_affected(moved, |_| true).await;
            for domain in std::mem::take(&mut self.outages.state.lock().without_task) {
                tasks.spawn(self.clone().resync_domain(domain));
            }
            while tasks.try_join_next().is_some() {}
            if !lost.is_empty() {
                sleep(SCAN_INTERVAL).await;
            }
            self.outages.changed.notified().await;
        }
    }

    /// Adds each session to the outages of the `is_lost` domains in which it has contacts or rooms.
    async fn find_affected(
        &self,
        sessions: Vec<Arc<SessionHandle>>,
        is_lost: impl Fn(&str) -> bool,
    ) {
        let config = self.config.borrow().clone();
        for (number, session) in sessions.iter().enumerate() {
            if number.is_multiple_of(ACCOUNTS_AT_ONCE) {
                tokio::task::yield_now().await;
                let mut available = Vec::new();
                for next in sessions[number..].iter().take(ACCOUNTS_AT_ONCE) {
                    if let (Some(id), Some(_)) = (next.account, next.priority()) {
                        available.push((next.bare.clone(), id));
                    }
                }
                self.preload(available).await;
            }
            // An unavailable session exchanges no presence with its contacts, so only its directed presence counts.
            let own = match session.priority() {
                Some(_) => self.load_account_retrying(&session.bare).await,
                None => Default::default(),
            };
            let contacts = own.contacts.iter();
            let contacts = contacts.filter(|contact| contact.state.to() || contact.state.from());
            let addresses = contacts
                .map(|contact| contact.jid.to_jid())
                .chain(session.directed());
            for jid in addresses.filter(|jid| is_lost(jid.domain())) {
                // `has` is true for remote servers and for external components, but only remote servers are resynchronised.
                if self.remote_domains.has(&jid) && config.component(jid.domain()).is_none() {
                    self.outages.add(jid.domain(), session);
                }
            }
        }
    }

    /// Waits until a domain is reachable, and then resends presence and pings the joined rooms for each affected session.
    async fn resync_domain(self: Arc<Self>, domain: String) {
        let is_reachable = self.wait_until_reachable(&domain).await;
        let outage = self.outages.state.lock().outages.remove(&domain);
        let sessions = outage.filter(|_| is_reachable).unwrap_or_default().sessions;
        let (mut probed, mut pings) = (HashSet::new(), JoinSet::new());
        for session in sessions.values().filter_map(Weak::upgrade) {
            // Schedule an update of the session's stored record. If this server crashes, that record shows who must be sent the
            // session's unavailable presence.
            self.records.note(&session);
            // One available session probes for the whole account. `probes()` is false for an invisible session that wants none.
            let should_probe = session.priority().is_some()
                && session.probes()
                && probed.insert(session.bare.clone());
            self.resend_to_contacts(&session, &domain, should_probe)
                .await;
            let directed = session.directed().into_iter();
            for room in directed.filter(|to| to.domain() == domain && to.resource().is_some()) {
                self.outages.pace().await;
                pings.spawn(self.clone().ping_room(session.clone(), room));
            }
            while pings.try_join_next().is_some() {}
        }
        while pings.join_next().await.is_some() {}
    }

    /// Waits until the domain's server answers. Returns false if it never will, or if no session depends on it any more.
    async fn wait_until_reachable(&self, domain: &str) -> bool {
        for failures in 1.. {
            // The pause grows with each failure. It ends early if the remote server opens a stream, which shows that it is back.
            let pause =
                (self.config.borrow().federation).pause(failures, random::random_fraction());
            let stream_opened = self
                .outages
                .state
                .lock()
                .outages
                .get(domain)
                .map(|outage| outage.stream_opened.clone());
            let _ = tokio::time::timeout(pause, stream_opened.unwrap_or_default().notified()).await;
            // Forget the sessions that have ended. The host of any remaining one serves as the sender of the ping.
            let dependent = self
                .outages
                .state
                .lock()
                .outages
                .get_mut(domain)
                .and_then(|outage| {
                    outage
                        .sessions
                        .retain(|_, session| session.strong_count() > 0);
                    outage.sessions.values().find_map(Weak::upgrade)
                });
            let Some(host) = dependent.map(|dependent| dependent.bare.domain().to_owned()) else {
                break;
            };
            self.outages.pace().await;
            let answer = self
                .remote_domains
                .ask_now(|id| ping::request(id, &host, domain));
            // A domain that is not found is given up, and a timeout or a lack of resources is retried. Any other outcome, even an
            // error, counts as an answer from the server.
            match answer.await.map_err(|error| error.condition) {
                Err(StanzaCondition::RemoteServerNotFound) => break,
                Err(StanzaCondition::RemoteServerTimeout | StanzaCondition::ResourceConstraint) => {
                }
                _ => return true,
            }
        }
        false
    }

    /// Resends a session's presence to its contacts in a domain. With `probes`, also requests theirs.
    async fn resend_to_contacts(&self, session: &SessionHandle, domain: &str, probes: bool) {
        let own = self.load_account_retrying(&session.bare).await;
        for contact in own.contacts.iter().filter(|one| one.jid.domain() == domain) {
            if own.blocks(&contact.jid.to_jid()) {
                continue;
            }
            self.outages.pace().await;
            if probes && contact.state.to() {
                self.remote_domains.tell(probe(&session.bare, &contact.jid));
            }
            // Read the roster again, because a subscription may have ended during the wait.
            let contacts = self.load_account_retrying(&session.bare).await.contacts;
            // Read and send the presence under the account's lock, so that it cannot overtake a newer one.
            self.sessions.with(session.bare.as_str(), |_| {
                let sees = contacts.state(contact.jid.as_str()).from()
                    && session.shows_to(&contact.jid.to_jid());
                if let Some(presence) = session.presence().filter(|_| sees) {
                    self.remote_domains
                        .tell(presence.rewrite().to(&contact.jid).build());
                }
            });
        }
    }

    /// XEP-0410 §3.2: pings a room on the client's behalf. The client gets status 333 if it is no longer an occupant.
    async fn ping_room(self: Arc<Self>, session: Arc<SessionHandle>, occupant: Jid) {
        let (from, room) = (session.full.as_str(), occupant.bare_str());
        let mut answer = Err(StanzaCondition::RemoteServerTimeout);
        for _ in 0..ROOM_PING_ATTEMPTS {
            let pinged = self
                .remote_domains
                .ask_now(|id| ping::request(id, from, occupant.as_str()));
            answer = pinged.await.map_err(|error| error.condition);
            if !matches!(answer, Err(StanzaCondition::RemoteServerTimeout)) {
                break;
            }
        }
        let is_removed = match answer {
            // Either the nickname has just changed, or the room no longer exists. A disco request shows which.
            Err(StanzaCondition::ItemNotFound) => {
                let asked = self
                    .remote_domains
                    .ask_now(|id| disco::request(id, from, room, None));
                asked.await.is_err_and(|error| is_gone(&error))
            }
            // The room forwards an occupant's ping to its client, so a result or one of the first two errors means that the user
            // is still there. The other three leave it open, and the user then stays. Any other error is the room's refusal of a
            // non-occupant.
            Ok(_)
            | Err(
                StanzaCondition::ServiceUnavailable
                | StanzaCondition::FeatureNotImplemented
                | StanzaCondition::RemoteServerNotFound
                | StanzaCondition::RemoteServerTimeout
                | StanzaCondition::ResourceConstraint,
            ) => false,
            Err(_) => true,
        };
        if is_removed && session.directed().contains(&occupant) {
            session.remove_directed(&occupant);
            self.records.note(&session);
            // Leave explicitly, in case the room still lists the occupant.
            let left = unavailable_of(&session.full);
            self.remote_domains
                .tell(left.rewrite().to(occupant.clone()).build());
            send_as_copy(&session, removal_presence(&occupant, &session.full));
        }
    }
}

fn is_gone(error: &StanzaError) -> bool {
    matches!(
        error.condition,
        StanzaCondition::ItemNotFound | StanzaCondition::Gone
    )
}

/// XEP-0045 §7.2.18: the presence that tells a client that it was removed from a room. Its status codes mean that it is about the
/// client itself (110), which was kicked (307) because of a technical problem (333).
fn removal_presence(occupant: &Jid, client: &Jid) -> Stanza {
    let item = Element::new("item", ns::MUC_USER)
        .with_attr("affiliation", "none")
        .with_attr("role", "none");
    let status = |code| Element::new("status", ns::MUC_USER).with_attr("code", code);
    let x = Element::new("x", ns::MUC_USER).with_child(item);
    let x = ["110", "307", "333"]
        .into_iter()
        .map(status)
        .fold(x, Element::with_child);
    let presence = Element::new("presence", ns::CLIENT)
        .with_attr("from", occupant.as_str())
        .with_attr("to", client.as_str())
        .with_attr("type", "unavailable");
    Stanza::from_element(&presence.with_child(x))
}

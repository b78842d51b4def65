//! RFC 6121 §4.6 and §4.3.2: directed presence, and answers to presence probes.
//!
//! A session's presence without a `to` address is *broadcast* to its subscribers. *Directed* presence has a `to` address, and
//! goes only there, for example to join a room. The session remembers these recipients (`add_directed`), so that they get its
//! unavailable presence too. A *probe* asks for another account's current presence, and the server answers it for that account.
//!
//! In this file, `own` is the sender's account data: its block list and contacts. A subscription state has `from()` if the
//! contact gets the account's presence, and `to()` if the account gets the contact's. A session has a `priority()` only while it
//! is available, and `shows_to` says whether its privacy settings let an address see its broadcast presence.

use std::sync::Arc;

use eider_base::errors::storage_error;
use eider_config::Config;
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::payload::privacy::Traffic;
use eider_xmpp::stanza::{PresenceType, Stanza};
use eider_xmpp::{datetime, ns};

use super::{AccountData, Presence, refuses, send_as_answer, with_caps};
use crate::account::cache::CachedAccount;
use crate::account::reach::PrivacyList;
use crate::destination::Destination;
use crate::peers::{handled, messages};
use crate::presence::rules::{Probe, ProbeAnswer};
use crate::roster::subscription::{Request, State};
use crate::sessions::federation::Outbound;
use crate::sessions::mailbox::{Delivery, Origin};
use crate::sessions::{Entry, SessionHandle};

impl Presence {
    /// Handles a presence with a `to` address, other than those that manage subscriptions.
    ///
    /// The push service sees the presence first, because notifications for a room depend on whether the user has left it on
    /// purpose. A probe of a local account is answered by that account's home, and one of a built-in service is ignored. A
    /// recipient of available presence is remembered for the session's unavailable presence, unless the broadcast reaches it
    /// anyway.
    ///
    /// `stamped` sets the sender's address and adds the hash of the avatar. If the presence has a `to`, it treats the recipient
    /// as a stranger, who gets only the hash of a public avatar. The `to` is therefore removed for a subscriber.
    ///
    /// A recipient *may outlive* this process if it can miss the process's crash, as a remote server does. The session's record
    /// in the database (`records.rs`) is then updated, so that unavailable presence can still be sent after a crash.
    pub(super) async fn directed(
        self: &Arc<Self>,
        config: &Arc<Config>,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
        kind: PresenceType,
        to: &Jid,
        destination: Destination<'_>,
    ) -> Result<(), StanzaError> {
        let own = match self.load_account(&from.bare).await {
            Ok(own) => own,
            // A client can always withdraw its presence, for example to leave a room.
            Err(_) if kind == PresenceType::Unavailable && from.has_directed(to.bare_str()) => {
                AccountData::default()
            }
            Err(error) => return Err(storage_error(&error)),
        };
        self.check_lists(from, &own, kind, to)?;
        let is_remote = matches!(destination, Destination::Remote);
        self.push.note_directed(&own.cache, from, to, stanza).await;
        match kind {
            PresenceType::Probe if matches!(destination, Destination::Component(..)) => {
                return Ok(());
            }
            PresenceType::Probe if !is_remote => {
                let probe = || messages::SessionStanza {
                    who: self.sessions.describe(from),
                    stanza: stanza.clone(),
                };
                return match self.ask_remote_home(to, probe) {
                    Some(answer) => {
                        answer.get().await;
                        Ok(())
                    }
                    None => self.probe(config, from, stanza, to, &own).await,
                };
            }
            PresenceType::Available => {
                let gets_broadcast = from.priority().is_some()
                    && own.contacts.state(to.bare_str()).from()
                    && from.shows_to(to);
                let max = config.limits.directed_presences as usize;
                if !gets_broadcast && !from.add_directed(to.clone(), max) {
                    return Err(StanzaError::over("directed_presences")
                        .kind(ErrorType::Wait)
                        .text("this session has sent directed presence to too many addresses"));
                }
            }
            // A seat is kept until its room has handled the departure, which a move or a failover could otherwise not answer.
            PresenceType::Unavailable if !from.is_seated(to.bare_str()) => from.remove_directed(to),
            _ => {}
        }
        let stamped = match kind {
            // Add the capabilities, because this can be the first presence that a subscriber gets from an invisible session.
            PresenceType::Available if own.contacts.state(to.bare_str()).from() => {
                let as_broadcast = stanza.rewrite().no_to().build();
                with_caps(from, self.stamped(config, from, &as_broadcast).await)
            }
            PresenceType::Available => self.stamped(config, from, stanza).await,
            _ => stanza.clone(),
        };
        let stamped = stamped.addressed(&from.full, to);
        if self.may_outlive(to) {
            self.records.note(from);
        }
        if is_remote {
            return self.remote_domains.deliver(Outbound::best_effort(stamped));
        }
        self.deliver(to, &stamped).await;
        Ok(())
    }

    /// RFC 6121 §8.5: delivers available, unavailable or error presence. It is dropped silently if it has no recipient.
    pub(super) async fn deliver(&self, to: &Jid, stanza: &Stanza) {
        let Some(from) = stanza.from().cloned() else {
            return;
        };
        if let Some(rooms) = self.room_of(to) {
            let session = from.to_full().and_then(|full| self.sessions.find(&full));
            if let Some(session) = session {
                let stanza = stanza.rewrite().to(to.clone()).build();
                rooms.presence(&session, stanza).await;
            }
            return;
        }
        if self.remote_domains.has(to) {
            return self
                .remote_domains
                .tell(stanza.rewrite().to(to.clone()).build());
        }
        let peers = &self.sessions.peers;
        // `enter` keeps the account on this member during the delivery. It fails if the presence must go to the account's home as
        // a peer message instead.
        match peers.enter(to) {
            Ok(_guard) => self.deliver_locally(to, stanza).await,
            Err(slot) => {
                let (to, stanza) = (to.clone(), stanza.clone());
                let answer = peers.ask(slot, &messages::Directed { to, stanza });
                handled([answer]).await;
            }
        }
    }

    /// Delivers a directed presence at its recipient's home.
    pub async fn deliver_locally(&self, to: &Jid, stanza: &Stanza) {
        if self.sessions.with(to.bare_str(), |entry| entry.is_none()) {
            return;
        }
        let delivery = Delivery::direct(stanza.rewrite().to(to.clone()).build());
        // The recipient's block list cannot be read while the database fails, so the presence waits in the backlog.
        let Ok(known) = self.cache.load(&to.bare()).await else {
            return self.backlog.hold(to.bare(), delivery);
        };
        self.sessions.with(to.bare_str(), |entry| {
            if let Some(entry) = entry {
                // Presence that has waited in the backlog is older, and must be delivered first.
                self.backlog
                    .release(to.bare_str(), Some(entry), known.as_deref());
                enqueue(entry, known.as_deref(), &delivery);
            }
        });
    }

    /// RFC 6121 §4.3: answers a probe. Only its sender gets the answer.
    pub(super) async fn probe(
        self: &Arc<Self>,
        config: &Arc<Config>,
        from: &Arc<SessionHandle>,
        probe: &Stanza,
        to: &Jid,
        own: &AccountData,
    ) -> Result<(), StanzaError> {
        let account = to.bare();
        let target = self
            .load_account(&account)
            .await
            .map_err(|e| storage_error(&e))?;
        let prober = from.full.clone();
        if to.localpart().is_none() || target.blocks(&prober) {
            return Ok(());
        }
        let state = match &target.cache {
            Some(cache) => {
                let entry = self.rosters.entry(cache.id, &from.bare).await;
                Some(entry.map_err(|e| e.to_error())?.state)
            }
            None => None,
        };
        // A probe must not cause the denial of a pending subscription request, so the prober then gets no `unsubscribed`.
        let is_pending = state.is_some_and(State::pending_in);
        let cache = target.cache.as_deref();
        // No session is involved in the answers `Unsubscribed` and `Offline`, so the account's default privacy list decides
        // whether they are sent.
        let is_denied = cache.is_some_and(|cached| {
            !cached.allows(&prober, PrivacyList::Default(Traffic::PresenceOut))
        });
        match self.probe_answer(from, to, state) {
            ProbeAnswer::Unsubscribed | ProbeAnswer::Offline if is_denied => {}
            ProbeAnswer::Unsubscribed if is_pending => {}
            ProbeAnswer::Unsubscribed => {
                self.answer_unsubscribed(config, from, probe, to, own).await
            }
            ProbeAnswer::Offline => self.answer_offline(from, probe, to, &target).await,
            ProbeAnswer::All => self.sessions.with(account.as_str(), |entry| {
                let sessions = entry.map(|entry| entry.sessions.as_slice());
                let presences = sessions
                    .unwrap_or_default()
                    .iter()
                    .filter(|h| h.shows_to(&prober))
                    .filter_map(|h| h.presence());
                presences
                    .for_each(|p| send_as_answer(from, p.rewrite().to(prober.clone()).build()));
            }),
            // The probe names one resource. The answer says only whether that resource is available.
            ProbeAnswer::AvailabilityOnly {
                resource,
                available,
            } => {
                if let Ok(full) = account.with_resource(&resource) {
                    let kind = (!available).then_some("unavailable");
                    send_as_answer(from, reply(&full.to_jid(), from, kind, None));
                }
            }
        }
        Ok(())
    }

    /// Decides the answer to a probe. `state` is the subscription in the probed account's roster, or `None` if there is no such
    /// account. An anonymous user has sessions but no account, and counts as having no subscription.
    fn probe_answer(&self, from: &SessionHandle, to: &Jid, state: Option<State>) -> ProbeAnswer {
        self.sessions.with(to.bare_str(), |entry| {
            let sessions = entry.map(|entry| entry.sessions.as_slice());
            let sessions = sessions.unwrap_or_default();
            let available = sessions
                .iter()
                .filter(|h| h.priority().is_some() && h.shows_to(&from.full));
            let available: Vec<&str> = available.filter_map(|h| h.full.resource()).collect();
            let directed = sessions
                .iter()
                .any(|h| h.full.resource() == to.resource() && h.has_directed(from.bare.as_str()));
            let probe = Probe {
                state: state.or((!sessions.is_empty()).then_some(State::None)),
                own: from.bare.as_str() == to.bare_str(),
                resource: to.resource(),
                available: &available,
                directed,
            };
            probe.answer()
        })
    }

    /// Tells the prober that it has no subscription, and cancels one that its roster still lists (RFC 6121 §4.3.2, rule 1).
    async fn answer_unsubscribed(
        self: &Arc<Self>,
        config: &Arc<Config>,
        from: &Arc<SessionHandle>,
        probe: &Stanza,
        to: &Jid,
        own: &AccountData,
    ) {
        let id = probe.id();
        // If the prober's roster lists a subscription, the server sends a real `unsubscribed` in the probed account's name, which
        // also corrects that roster. Otherwise a plain answer is enough.
        if own.contacts.state(to.bare_str()).to() {
            let effects = self.send_effects(&to.bare(), &from.bare, Request::Unsubscribed);
            self.run_effects(config, effects).await;
        } else {
            let kind = Some("unsubscribed");
            send_as_answer(from, reply(&to.bare().to_jid(), from, kind, id.as_deref()));
        }
    }

    /// Answers with unavailable presence, and adds the time of the account's last activity if that is known.
    async fn answer_offline(
        &self,
        from: &SessionHandle,
        probe: &Stanza,
        to: &Jid,
        target: &AccountData,
    ) {
        let mut presence = reply_element(
            &to.bare().to_jid(),
            from,
            Some("unavailable"),
            probe.id().as_deref(),
        );
        if let Some(cache) = &target.cache
            && let Ok(Some(last)) = self.last_activity(cache.id).await
        {
            presence.push(
                Element::new("delay", ns::DELAY)
                    .with_attr("stamp", datetime::format_seconds(last.at.0)),
            );
        }
        send_as_answer(from, Stanza::from_element(&presence));
    }
}

/// Puts a presence into the mailboxes of the sessions that it is addressed to, unless their account blocks the sender.
pub(super) fn enqueue(entry: &Entry, cache: Option<&CachedAccount>, delivery: &Delivery) {
    let (stanza, kind) = (&delivery.stanza, delivery.stanza.presence_type());
    let Some(from) = stanza.from().filter(|from| !refuses(cache, from)) else {
        return;
    };
    for handle in &entry.sessions {
        // Presence for a bare JID goes to all available sessions, unless it is an error.
        let is_recipient = match stanza.to().and_then(Jid::resource) {
            Some(resource) => handle.full.resource() == Some(resource),
            None => kind != Ok(PresenceType::Error) && handle.priority().is_some(),
        };
        // A session normally applies its privacy list itself, but loads it only with its first presence.
        let is_denied = || {
            !handle.privacy.is_loaded()
                && cache.is_some_and(|cached| {
                    !cached.allows(from, PrivacyList::Of(handle, Traffic::PresenceIn))
                })
        };
        if is_recipient && !is_denied() {
            // The sender has gone, or is a room that has removed or refused this session. It no longer needs this session's
            // unavailable presence, so the session forgets it as a recipient. `Direct` excludes the copies of a broadcast.
            if delivery.origin == Origin::Direct
                && (kind == Ok(PresenceType::Unavailable) || is_nick_conflict(stanza))
            {
                handle.remove_directed(from);
            }
            let _ = handle.mailbox.push(delivery.clone());
        }
    }
}

/// Whether a room has refused a nickname because it is another person's (XEP-0045 §7.2.8).
fn is_nick_conflict(presence: &Stanza) -> bool {
    let error = presence.child("error", ns::CLIENT);
    presence.is_error() && error.is_some_and(|error| error.has("conflict", ns::STANZA_ERRORS))
}

fn reply(about: &Jid, to: &SessionHandle, kind: Option<&str>, id: Option<&str>) -> Stanza {
    Stanza::from_element(&reply_element(about, to, kind, id))
}

fn reply_element(about: &Jid, to: &SessionHandle, kind: Option<&str>, id: Option<&str>) -> Element {
    Element::new("presence", ns::CLIENT)
        .with_attr("from", about.as_str())
        .with_attr("to", to.full.as_str())
        .with_attr_opt("id", id)
        .with_attr_opt("type", kind)
}

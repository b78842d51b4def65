//! RFC 6121 §4.6 and §4.3.2: directed presence, and answers to presence probes.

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
    /// A recipient of available presence is remembered for the session's unavailable presence, unless the broadcast reaches it.
    /// If it may outlive a crash of this process, it is also stored in the session's record (`records.rs`). The push service sees
    /// the presence first, because notifications for a room depend on whether the user has left it on purpose.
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
            PresenceType::Unavailable => from.remove_directed(to),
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
        let Ok(known) = self.cache.load(&to.bare()).await else {
            return self.backlog.hold(to.bare(), delivery);
        };
        self.sessions.with(to.bare_str(), |entry| {
            if let Some(entry) = entry {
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
        // A probe must not cause the denial of a pending subscription request.
        let is_pending = state.is_some_and(State::pending_in);
        let cache = target.cache.as_deref();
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
        if own.contacts.state(to.bare_str()).to() {
            let effects = self.send_effects(&to.bare(), &from.bare, Request::Unsubscribed);
            self.run_effects(config, effects).await;
        } else {
            let kind = Some("unsubscribed");
            send_as_answer(from, reply(&to.bare().to_jid(), from, kind, id.as_deref()));
        }
    }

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
            // The sender has gone, or is a room that has removed or refused this session. It needs no unavailable presence.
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

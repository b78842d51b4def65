//! RFC 6121 §3: carries out subscription changes between accounts as a sequence of effects.
//!
//! Each roster is changed under its own lock, and no two locks are held at once. Notifying the other account is therefore a
//! separate effect, which runs after the first lock is released.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eider_base::errors::{storage_error, unconfirmed};
use eider_base::{clock, tasks};
use eider_config::Config;
use eider_storage::AccountId;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::blocking::blocked_error;
use eider_xmpp::payload::privacy::{Traffic, denied};
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;
use tokio::time::timeout;

use super::{Presence, send_as_copy};
use crate::account::assigned_names::without_taken_nick;
use crate::account::reach::PrivacyList;
use crate::destination::Destination;
use crate::peers::messages;
use crate::peers::payload::SenderEffects;
use crate::roster::subscription::{
    Deliver, Entry, PendingChange, Presence as PresenceUpdate, Request, removal,
};
use crate::roster::{Limits, Removal};
use crate::sessions::SessionHandle;
use crate::sessions::known_versions::ROSTER_PUSH;
use crate::sessions::mailbox::Delivery;

/// How long the sender waits for the recipient's cluster member. After that the stanza stays queued, and the sender continues.
const HOME_TIMEOUT: Duration = Duration::from_secs(15);

/// The remaining steps of a subscription change, in order.
#[derive(Default)]
pub struct Effects(VecDeque<Effect>);

enum Effect {
    /// A stanza that manages a subscription, on its way to the other account.
    Send {
        from: BareJid,
        to: BareJid,
        request: Request,
        stanza: Stanza,
    },
    /// Sends `to` the current presence of `from`, or unavailable presence if `gone` is set.
    SendPresence {
        from: BareJid,
        to: BareJid,
        gone: bool,
    },
}

impl Effects {
    fn add_presence(&mut self, from: &BareJid, to: &BareJid, update: PresenceUpdate) {
        if update != PresenceUpdate::Nothing {
            self.0.push_back(Effect::SendPresence {
                from: from.clone(),
                to: to.clone(),
                gone: update == PresenceUpdate::Unavailable,
            });
        }
    }

    /// Adds the effects of a stanza that `to` has received from `from`: the automatic `reply` of `to`, and the `update` of its
    /// presence. A `subscribed` reply precedes the current presence, and an `unsubscribed` reply follows the unavailable
    /// presence.
    fn add_received(&mut self, from: &BareJid, to: &BareJid, (reply, update): SenderEffects) {
        if update == PresenceUpdate::Unavailable {
            self.add_presence(to, from, update);
        }
        if let Some(reply) = reply {
            self.add_stanza(to, from, reply);
        }
        if update == PresenceUpdate::Current {
            self.add_presence(to, from, update);
        }
    }

    fn add_stanza(&mut self, from: &BareJid, to: &BareJid, request: Request) {
        self.0.push_back(Effect::Send {
            from: from.clone(),
            to: to.clone(),
            request,
            stanza: subscription_stanza(from, to, request),
        });
    }
}

/// A subscription stanza that the server sends on behalf of `from`.
pub(super) fn subscription_stanza(from: &BareJid, to: &BareJid, request: Request) -> Stanza {
    let stanza = Element::new("presence", ns::CLIENT)
        .with_attr("from", from.as_str())
        .with_attr("to", to.as_str())
        .with_attr("type", request.as_str());
    Stanza::from_element(&stanza)
}

pub fn roster_limits(config: &Config) -> Limits {
    Limits {
        items: config.limits.roster_items,
        pending: config.limits.pending_requests,
        pending_bytes: config.limits.pending_request_bytes,
    }
}

impl Presence {
    /// Handles a local session's subscription stanza (RFC 6121 §A.2). It runs to completion even if the session ends.
    pub(super) async fn request(
        self: &Arc<Self>,
        config: &Arc<Config>,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
        request: Request,
        to: BareJid,
        destination: Destination<'_>,
    ) -> Result<(), StanzaError> {
        if !self.has_rosters(&from.bare) {
            return Err(StanzaError::new(StanzaCondition::ServiceUnavailable));
        }
        let Some(account) = from.account else {
            return Err(StanzaError::new(StanzaCondition::NotAllowed));
        };
        // An account sees its own presence always (RFC 6121 §4.2.2).
        if to == from.bare {
            return Ok(());
        }
        let own = self
            .load_account(&from.bare)
            .await
            .map_err(|e| storage_error(&e))?;
        if own.blocks(&to.to_jid()) {
            return Err(blocked_error());
        }
        if from.denies(&to.to_jid(), Traffic::Other) {
            return Err(denied());
        }
        // Strip a nickname (XEP-0172) that the sender may not use, for example one that is assigned to another user.
        let stanza = without_taken_nick(self.cache.storage(), &from.bare, stanza).await?;
        let stamped = stanza.rewrite();
        let stanza = stamped.from(from.bare.clone()).to(to.clone()).build();
        let is_remote = matches!(destination, Destination::Remote);
        // `NotAllowed` if the federation rules refuse the contact, and `RemoteServerNotFound` if there is no route to it.
        let forbidden = self.remote_domains.forbids(&from.full, &to.to_jid());
        let forbidden = forbidden.filter(|_| is_remote);
        // A subscription can always be cancelled locally, even if the contact cannot be notified.
        let subscribes = matches!(request, Request::Subscribe | Request::Subscribed);
        if subscribes && forbidden == Some(StanzaCondition::NotAllowed) {
            return Err(StanzaError::new(StanzaCondition::NotAllowed));
        }
        let (this, config) = (self.clone(), config.clone());
        let from = from.bare.clone();
        let task =
            tasks::spawn(
                async move { this.send(&config, account, from, to, request, stanza).await },
            );
        let failed = |_| Err(StanzaError::new(StanzaCondition::InternalServerError));
        // `forbidden` does not undo the roster change, and is reported only if the stanza was to be routed to the contact.
        match (task.await.unwrap_or_else(failed)?, forbidden) {
            (true, Some(condition)) => Err(StanzaError::new(condition)),
            _ => Ok(()),
        }
    }

    /// Applies the stanza to the sender's roster, and returns whether it was routed to the contact.
    pub(super) async fn send(
        self: &Arc<Self>,
        config: &Arc<Config>,
        account: AccountId,
        from: BareJid,
        to: BareJid,
        request: Request,
        stanza: Stanza,
    ) -> Result<bool, StanzaError> {
        let limits = roster_limits(config);
        let lock = self.rosters.lock(account).await;
        let applied = self.rosters.outbound(account, &to, request, limits).await;
        let (mut decision, pushed) = applied.map_err(|e| e.to_error())?;
        self.requests_changed(&from, decision.pending);
        if let Some(pushed) = pushed {
            self.push_roster(&from, &pushed);
        }
        drop(lock);
        // A client resends its approval if the server failed after updating only one of the two rosters. Route it again in that
        // case.
        if request == Request::Subscribed
            && !decision.route
            && decision.next.state.from()
            && matches!(self.awaits_approval(&to, &from).await, Ok(true))
        {
            (decision.route, decision.presence) = (true, PresenceUpdate::Current);
        }
        let mut effects = Effects::default();
        // Unavailable presence goes before a cancellation (RFC 6121 §3.2.2), and current presence after an approval (§3.1.5).
        if decision.presence == PresenceUpdate::Unavailable {
            effects.add_presence(&from, &to, decision.presence);
        }
        if decision.route {
            effects.0.push_back(Effect::Send {
                from: from.clone(),
                to: to.clone(),
                request,
                stanza,
            });
        }
        if decision.presence == PresenceUpdate::Current {
            effects.add_presence(&from, &to, decision.presence);
        }
        if !self.run_effects(config, effects).await {
            return Err(unconfirmed());
        }
        Ok(decision.route)
    }

    /// The effects that send the account's current presence to a newly subscribed contact.
    pub fn shown(&self, account: &BareJid, contact: &BareJid) -> Effects {
        let mut effects = Effects::default();
        effects.add_presence(account, contact, PresenceUpdate::Current);
        effects
    }

    /// The effects that send one subscription stanza on behalf of `from`.
    pub(super) fn send_effects(&self, from: &BareJid, to: &BareJid, request: Request) -> Effects {
        let mut effects = Effects::default();
        effects.add_stanza(from, to, request);
        effects
    }

    /// Handles a subscription stanza from a remote server.
    ///
    /// # Errors
    /// It could not be stored.
    pub(super) async fn arrived_request(
        self: &Arc<Self>,
        config: &Arc<Config>,
        from: &BareJid,
        to: &BareJid,
        request: Request,
        stanza: &Stanza,
    ) -> Result<(), StanzaError> {
        let stanza = stanza.rewrite().from(from).to(to).build();
        let received = self.receive(config, from, to, request, &stanza).await;
        if let Some(decision) = received.map_err(|error| error.to_error())? {
            let mut effects = Effects::default();
            effects.add_received(from, to, decision);
            self.run_effects(config, effects).await;
        }
        Ok(())
    }

    /// RFC 6121 §2.5.2: the effects of removing a roster item.
    pub fn removed(
        self: &Arc<Self>,
        account: &BareJid,
        contact: &BareJid,
        removal: &Removal,
    ) -> Effects {
        let mut effects = Effects::default();
        self.requests_changed(account, PendingChange::Drop);
        effects.add_presence(account, contact, removal.presence);
        for request in &removal.cancellations {
            effects.add_stanza(account, contact, *request);
        }
        effects
    }

    /// Runs the effects, and any that they cause. Returns false if a stanza for a local account failed. The two rosters can then
    /// disagree until the next subscription request.
    pub async fn run_effects(self: &Arc<Self>, config: &Arc<Config>, effects: Effects) -> bool {
        self.try_effects(config, effects, None).await.is_empty()
    }

    /// Runs all effects, and returns the errors of those that failed. An account that is `leaving` gets no replies, which would
    /// only rewrite a roster that is about to be deleted.
    async fn try_effects(
        self: &Arc<Self>,
        config: &Arc<Config>,
        mut effects: Effects,
        leaving: Option<&BareJid>,
    ) -> Vec<crate::roster::Error> {
        let mut errors = Vec::new();
        while let Some(effect) = effects.0.pop_front() {
            match effect {
                Effect::Send { to, .. } if Some(&to) == leaving => {}
                Effect::SendPresence { from, to, gone } => {
                    // `true` marks a changed subscription, so that watchers such as PEP are notified too.
                    self.share_presence(&from, &to, gone, true).await
                }
                Effect::Send {
                    from,
                    to,
                    request,
                    stanza,
                } if self.remote_domains.has(&to.to_jid()) => {
                    tracing::debug!(%from, %to, request = request.as_str(), "to another server");
                    if self
                        .remote_domains
                        .deliver_via_outbox(stanza.clone())
                        .await
                        .is_err()
                    {
                        // The roster has already changed, so make one attempt without the outbox.
                        self.remote_domains.tell(stanza);
                    }
                }
                Effect::Send {
                    from,
                    to,
                    request,
                    stanza,
                } => {
                    let sending = self.send_to_account(config, &from, &to, request, &stanza);
                    match sending.await {
                        Ok(Some(caused)) => effects.add_received(&from, &to, caused),
                        Ok(None) => {}
                        Err(error) => {
                            tracing::warn!(%error, "a subscription stanza may be lost");
                            errors.push(error);
                        }
                    }
                }
            }
        }
        errors
    }

    /// Passes a subscription stanza to a local account, on whichever member serves it. `None` if it has no immediate effects.
    async fn send_to_account(
        self: &Arc<Self>,
        config: &Arc<Config>,
        from: &BareJid,
        to: &BareJid,
        request: Request,
        stanza: &Stanza,
    ) -> Result<Option<SenderEffects>, crate::roster::Error> {
        let peers = &self.sessions.peers;
        // The guard keeps the account on this member meanwhile. The error is its slot, if the stanza must go to its home.
        let slot = match peers.enter(&to.to_jid()) {
            Ok(_guard) => {
                return self.receive(config, from, to, request, stanza).await;
            }
            Err(slot) => slot,
        };
        let stanza = stanza.clone();
        let answer = peers.ask(slot, &messages::Subscription { stanza });
        let mut reply: BoxFuture<'static, Option<Option<SenderEffects>>> = Box::pin(answer.get());
        let waited = timeout(HOME_TIMEOUT, &mut reply).await;
        let Ok(answered) = waited else {
            self.await_late_reply(from.clone(), to.clone(), reply);
            return Ok(None);
        };
        let why = "the recipient's home member failed before it answered";
        answered.ok_or_else(|| eider_storage::Error::Unknown(why.into()).into())
    }

    /// Waits in the background for a late reply from the recipient's member, and runs its effects. The outer `None` of `reply`
    /// means that the member failed, and the inner one that the stanza was ignored. The size limit of the queues between members
    /// also limits the number of these tasks.
    fn await_late_reply(
        self: &Arc<Self>,
        from: BareJid,
        to: BareJid,
        reply: BoxFuture<'static, Option<Option<SenderEffects>>>,
    ) {
        let this = self.clone();
        tasks::spawn(async move {
            match reply.await {
                Some(Some((reply, update))) => {
                    // `unsubscribed` only confirms an `unsubscribe`. This late, it could cancel a newer request.
                    let reply = reply.filter(|reply| *reply != Request::Unsubscribed);
                    let mut effects = Effects::default();
                    effects.add_received(&from, &to, (reply, update));
                    let config = this.config.borrow().clone();
                    this.run_effects(&config, effects).await;
                }
                Some(None) => {}
                None => tracing::warn!(%from, %to, "a delayed subscription stanza may be lost"),
            }
        });
    }

    /// RFC 6121 §A.3: applies a subscription stanza to the roster of its local recipient. `None` if it is ignored.
    pub(super) async fn receive(
        self: &Arc<Self>,
        config: &Arc<Config>,
        from: &BareJid,
        to: &BareJid,
        request: Request,
        stanza: &Stanza,
    ) -> Result<Option<SenderEffects>, crate::roster::Error> {
        if !self.has_rosters(to) {
            return Ok(None);
        }
        let Some(cache) = self.cache.load(to).await? else {
            return Ok(None);
        };
        let own = to.to_jid();
        // Ignore a sender whom the recipient's rules refuse, for example its block list or the privacy lists of its sessions.
        if !cache.allows(
            &from.to_jid(),
            PrivacyList::At(&self.sessions, &own, Traffic::Other),
        ) {
            self.rosters.drop_waiting(cache.id, from).await?;
            return Ok(None);
        }
        // A request with a valid token from the recipient's invitation (XEP-0379) is approved in the background instead.
        if request == Request::Subscribe
            && self.use_token(config, from, to, cache.id, stanza).await?
        {
            self.rosters.drop_waiting(cache.id, from).await?;
            return Ok(None);
        }
        let limits = roster_limits(config);
        let stored = stored_request(stanza, limits.pending_bytes);
        let now = clock::timestamp();
        let _lock = self.rosters.lock(cache.id).await;
        // Store the pending push notifications first, so that a crash cannot leave a stored request without them. `end_request`
        // then sends them if the request is new to the user, and otherwise removes them.
        let pending_push = self.push.begin_request(&cache, stanza, now).await;
        let applied = self
            .rosters
            .inbound(cache.id, from, request, stored, now, limits);
        let applied = applied.await;
        let is_new =
            matches!(&applied, Ok((decision, _)) if matches!(decision.deliver, Deliver::Available));
        self.push.end_request(pending_push, is_new);
        let (decision, pushed) = match applied {
            Ok(applied) => applied,
            // An error would reveal that the account exists. The request waits instead (`lost_requests.rs`).
            Err(crate::roster::Error::TooManyRequests) => {
                self.metrics.refused("pending_requests");
                let error = "it has reached limits.pending_requests";
                tracing::warn!(account = %to, error, "contact requests wait until this account answers earlier ones");
                return Ok(None);
            }
            Err(error) => return Err(error),
        };
        self.requests_changed(to, decision.pending);
        self.sessions.with(to.as_str(), |entry| {
            let sessions = entry.map(|entry| entry.sessions.as_slice());
            for handle in sessions.unwrap_or_default() {
                let is_recipient = match decision.deliver {
                    Deliver::No => false,
                    Deliver::Available => handle.priority().is_some(),
                    Deliver::Interested => handle.interested(),
                };
                if is_recipient {
                    send_as_copy(handle, stanza.clone());
                }
            }
        });
        if let Some(pushed) = pushed {
            self.push_roster(to, &pushed);
        }
        Ok(Some((decision.reply, decision.presence)))
    }

    /// Cancels all subscriptions of an account that is about to be removed, as if it had removed each contact (RFC 6121 §2.5.2).
    ///
    /// # Errors
    /// If the database fails.
    pub async fn leaving(self: &Arc<Self>, account: &BareJid) -> Result<(), eider_storage::Error> {
        // Make the loaded rooms drop its affiliations.
        self.end_affiliations(account).await;
        let config = self.config.borrow().clone();
        let is_served = config.host(account.domain()).is_some();
        let own = if is_served {
            self.load_account(account).await?
        } else {
            self.load_stored_account(account).await?
        };
        let Some(cache) = &own.cache else {
            return Ok(());
        };
        // A host that is being erased can no longer send to other servers.
        let can_notify = |jid: &BareJid| is_served || config.host(jid.domain()).is_some();
        let contacts = own.contacts.iter().map(|contact| contact.jid.clone());
        self.cache.preload_local(contacts.collect()).await;
        let mut effects = Effects::default();
        for contact in own
            .contacts
            .iter()
            .filter(|contact| can_notify(&contact.jid))
        {
            let entry = Entry {
                state: contact.state,
                ..Entry::default()
            };
            let (cancellations, presence) = removal(entry);
            effects.add_presence(account, &contact.jid, presence);
            for request in cancellations {
                effects.add_stanza(account, &contact.jid, request);
            }
        }
        for request in self.rosters.requests(cache.id).await? {
            if let Some(from) = BareJid::parse(&request.from).ok().filter(can_notify) {
                effects.add_stanza(account, &from, Request::Unsubscribed);
            }
        }

        let errors = self.try_effects(&config, effects, Some(account)).await;
        self.rosters.forget(cache.id);
        // A permanent error at one contact must not make the account unremovable.
        if errors.iter().any(crate::roster::Error::is_transient) {
            let why = "cannot update the rosters of the account's contacts";
            return Err(eider_storage::Error::Unavailable(why.into()));
        }
        Ok(())
    }

    /// Invalidates the cached account, which has the number of its unanswered subscription requests, and fills a freed place.
    pub(super) fn requests_changed(self: &Arc<Self>, account: &BareJid, change: PendingChange) {
        if change != PendingChange::Unchanged {
            self.cache.forget(account.as_str());
        }
        if change == PendingChange::Drop {
            self.repeat_overflow(account);
        }
    }

    /// RFC 6121 §2.1.6: sends a push of `query` to every interested resource of the account. To be called under the roster's lock.
    pub fn push_roster(self: &Arc<Self>, account: &BareJid, query: &Element) {
        // Privacy lists can refer to roster groups and subscriptions, so update their copy of the roster.
        self.apply_roster_push(account, query);
        for watcher in self.watchers() {
            watcher.roster_changed(account, query);
        }
        self.sessions.with(account.as_str(), |entry| {
            let sessions = entry.map(|entry| entry.sessions.as_slice());
            for handle in sessions.unwrap_or_default() {
                if handle.interested() {
                    let push = roster_push(handle, query.clone());
                    let _ = handle.mailbox.push(Delivery::push(push));
                }
            }
        });
    }
}

/// Builds a roster push (RFC 6121 §2.1.6). The roster version makes its id unique.
pub fn roster_push(to: &SessionHandle, query: Element) -> Stanza {
    let id = format!("{ROSTER_PUSH}{}", query.attr("ver").unwrap_or_default());
    let push = Element::new("iq", ns::CLIENT)
        .with_attr("type", "set")
        .with_attr("id", id)
        .with_attr("to", to.full.as_str())
        .with_child(query);
    Stanza::from_element(&push)
}

/// The stored form of a request: the whole stanza, or only its start tag if it is too large.
fn stored_request(stanza: &Stanza, max_bytes: u32) -> Bytes {
    if stanza.as_bytes().len() <= max_bytes as usize {
        return stanza.as_bytes().clone();
    }
    stanza.rewrite().strip(&|_| true).build().as_bytes().clone()
}

//! Routes stanzas from remote servers and components. They take the same path as stanzas from clients: the same pipeline, the
//! same writer and the same replies. In a cluster, they are first forwarded to the addressee's home.
//!
//! `peers.enter` returns a guard that keeps an address on this member or, as its error, the slot to forward to. `Turn::Admitted`
//! tells the router that such a guard is already held, and `Turn::Now` that it is not. A sender has no session here, so the
//! router gets a stand-in for one, a *visitor*.
//!
//! A remote server may resend messages after its stream has broken, possibly on a stream to another member. For some minutes
//! after such an event, the *check period*, the router therefore compares each message with those that the recipient already has
//! from that sender. It reads their digests, or *keys*, from storage and caches them for the period. `resends.federation` holds
//! this state, and this file keeps it up to date.
//!
//! A check period has one of two origins. A member starts one itself from the events of its own streams. A home cannot see the
//! streams of other members, so a member that forwards a message during its check period attaches a *resend mark*. The resend
//! mark starts a period for that sender at the home, with a separate cache, and that period overrides the one of the home's own
//! streams. A sender's messages can switch between the two paths, so each path clears the state of the other that it makes
//! outdated.

use std::sync::Arc;

use eider_base::slots::{Run, Slot};
use eider_config::{Config, Feature};
use eider_core::account::reach::PrivacyList;
use eider_core::destination::Destination;
use eider_core::peers::messages::PossibleResend;
use eider_core::peers::{Encode as _, handled, messages};
use eider_core::sessions::SessionHandle;
use eider_core::sessions::federation::{InboundRoute, InboundStreamEvent, Outbound};
use eider_core::spam::remote_strangers::Allowance;
use eider_xep::received_reports::is_report;
use eider_xep::request_kind;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::payload::{offline, privilege};
use eider_xmpp::stanza::{Kind, MessageType, Stanza, error_reply};
use futures_util::future::{BoxFuture, join_all};

use super::privileged::wraps_message;
use super::{Router, Step, StepOutcome, Turn, refuse};

fn may_be_stored(stanza: &Stanza) -> bool {
    stanza.kind() == Kind::Message && stanza.message_type() != MessageType::Error
}

/// Whether a stanza may refuse a message that an account has sent.
fn is_refusal(stanza: &Stanza, destination: Destination<'_>) -> bool {
    stanza.kind() == Kind::Message
        && stanza.is_error()
        && matches!(destination, Destination::Account(_))
}

impl InboundRoute for Router {
    fn arrive(&self, stanza: Stanza) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // Boxed, so that stanzas that are not filtered do not carry its state.
            if !self.sessions.hooks.filters_stanzas()
                || Box::pin(self.allows_arrival(&stanza)).await
            {
                self.handle_or_forward(stanza).await;
            }
        })
    }

    fn abandon(&self, stanza: &Stanza) {
        let error = StanzaError::new(StanzaCondition::ResourceConstraint)
            .kind(ErrorType::Wait)
            .text("the stream ended before this stanza was handled; try again later");
        self.metrics.stanza_error(&error);
        self.refuse_arrival(stanza, &error);
    }

    /// Bounces an outbound stanza. Returns false if the error could not be stored, so that the stanza must stay in the outbox,
    /// the database queue of stanzas that their remote server has not confirmed.
    fn returned(&self, outbound: Outbound, error: StanzaError) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            self.metrics.stanza_error(&error);
            let stanza = &outbound.stanza;
            // Record lost presence at its sender's home, which resynchronises it when the remote server is reachable again.
            if stanza.kind() == Kind::Presence
                && error.condition == StanzaCondition::RemoteServerTimeout
                && let Some((from, to)) = stanza.from().zip(stanza.to())
            {
                let peers = &self.sessions.peers;
                match peers.remote_slot(from) {
                    Some(slot) => {
                        let (from, to) = (from.clone(), to.clone());
                        peers.send(slot, &messages::UndeliveredPresence { from, to }, drop);
                    }
                    None => self.presence.note_undelivered_presence(from, to),
                }
            }
            let Some(reply) = error_reply(stanza, &error) else {
                return true;
            };
            // Only errors for outbox stanzas are stored. `Some(false)` means that the error need not be stored or has no account
            // to be stored for, and `None` that storing it has failed.
            let stored = match outbound.outbox_seq {
                Some(_) => self.store_error_for_sender(&reply).await,
                None => Some(false),
            };
            if stored != Some(true) {
                // Route it like an error from the remote server, so that it reaches any sender, including a room.
                self.handle_or_forward(reply).await;
            }
            stored.is_some()
        })
    }

    /// Records that an inbound stream has begun or ended, for duplicate detection. A new stream also shows that its server is
    /// back, so every member may resynchronise presence with it.
    fn stream(&self, remote_domain: &str, local_domain: &str, event: InboundStreamEvent) {
        self.resends
            .federation
            .stream(remote_domain, local_domain, event);
        if event == InboundStreamEvent::Began {
            self.presence.on_stream_opened(remote_domain);
            let domain = remote_domain.to_owned();
            (self.sessions.peers).notify_all(|| Some(messages::StreamOpened { domain }));
        }
    }

    /// Tells every member that presence to or from this domain may have been lost.
    fn on_outage(&self, remote_domain: &str) {
        self.presence.on_outage(remote_domain);
        let domain = remote_domain.to_owned();
        (self.sessions.peers).notify_all(|| Some(messages::Outage { domain }));
    }
}

impl Router {
    /// Handles a stanza that needs no more filtering, or passes it to the home of its addressee.
    async fn handle_or_forward(&self, stanza: Stanza) {
        let Some((from, to)) = stanza.from().zip(stanza.to()) else {
            return;
        };
        let (is_for_account, new_account) = {
            let config = self.config.borrow();
            let new_account = self.unknown_recipient(&config, &stanza);
            (wraps_message(&config, &stanza), new_account)
        };
        // A recipient who so far exists only in an account source, such as LDAP, is created first.
        if let Some(account) = new_account
            && !Box::pin(self.create_for_arrival(&stanza, account)).await
        {
            return;
        }
        // A message that a component sends for an account is handled at that account's home.
        let wrapped = is_for_account
            .then(|| privilege::message(&stanza))
            .flatten();
        let addressee = wrapped.as_ref().and_then(Stanza::from).unwrap_or(to);
        let peers = &self.sessions.peers;
        // Notifications from a subscribed ban list are handled by the keeper, the member that runs the cluster's singleton
        // services.
        let slot_guard = if self.rooms.ban_lists().is_notice(to, &stanza) {
            peers.enter_slot(Slot::KEEPER)
        } else {
            peers.enter(addressee)
        };
        match slot_guard {
            // Keep the addressee on this member, and handle one message of this sender at a time, because a stream on another
            // member may carry the same message. The sender's *lane* is the queue in which such forwarded stanzas wait.
            Ok(_slot_guard) if may_be_stored(&stanza) => {
                let _lane = peers.hold_inbound_lane(from).await;
                // This message came on a local stream, whose check period must apply. An earlier resend mark would override it.
                self.resends.federation.forget_reported_resend_mark(from);
                self.handle_locally(stanza, Turn::Admitted).await;
            }
            Ok(slot_guard) => {
                drop(slot_guard);
                self.handle_locally(stanza, Turn::Now).await;
            }
            Err(slot) => {
                let resend_mark = self.resends.federation.resend_mark_to_report(from, to);
                let arrived = messages::Arrived {
                    stanza: stanza.clone(),
                    resend_mark,
                };
                let answer = peers.ask(slot, &arrived);
                if arrived.route().is_lasting {
                    // Available and unavailable presence is *lasting*: it is forwarded without a timeout, because nothing would
                    // repair its loss. `handled` waits only briefly for the answer, so as not to block the stream.
                    handled([answer]).await;
                } else if answer.get().await.is_none() {
                    // The home has not answered, so tell the sender that the stanza may or may not have arrived.
                    self.unconfirmed(&self.remote_domains.visitor(from), &stanza);
                }
            }
        }
    }

    /// Handles a stanza forwarded by `run`, the process that received it. `resend_mark` is set if the stanza may be a duplicate.
    /// The addressee cannot move to another member meanwhile.
    pub async fn arrive_from_member(
        &self,
        stanza: Stanza,
        run: Run,
        resend_mark: Option<PossibleResend>,
    ) {
        let addresses = stanza.from().zip(stanza.to());
        let Some((from, to)) = addresses.filter(|_| may_be_stored(&stanza)) else {
            return self.handle_locally(stanza, Turn::Admitted).await;
        };
        let resend_marks = &self.resends.federation;
        // The stanza came on one of this process's own streams and was forwarded back to it, so treat it like any stanza from a
        // local stream. The exception is a *repeated* resend mark, which says that the duplicate may have arisen within the
        // cluster, for example in a failover. The local streams know nothing of that.
        if self.sessions.peers.is_own(run)
            && !resend_mark
                .as_ref()
                .is_some_and(PossibleResend::is_repeated)
        {
            resend_marks.forget_reported_resend_mark(from);
            return self.handle_locally(stanza, Turn::Admitted).await;
        }
        // A resend mark starts or extends the sender's check period, and a message without one normally ends it.
        resend_marks.tell(from, run, resend_mark.as_ref());
        // A local stream may carry the same message again, and the keys cached for local streams would not include this one. Drop
        // them, so that they are read from storage, and drop them again in case they were read before this message was stored.
        resend_marks.forget_stream_keys(from, to);
        self.handle_locally(stanza.clone(), Turn::Admitted).await;
        resend_marks.forget_stream_keys(from, to);
    }

    /// Passes a reply to the local task that waits for it. Returns false if there is none.
    pub fn is_awaited(&self, reply: &Stanza) -> bool {
        self.remote_domains.answers().take(reply) || self.pending_requests.is_answered(reply)
    }

    /// Handles a stanza on this member. The rarer branches are boxed, because every message allocates and copies this future.
    async fn handle_locally(&self, stanza: Stanza, turn: Turn) {
        let (Some(from), Some(to)) = (stanza.from(), stanza.to()) else {
            return;
        };
        // A response that a local task is waiting for goes to that task.
        if self.remote_domains.answers().take(&stanza) {
            return;
        }
        let config = self.config.borrow().clone();
        let destination = Destination::of(&config, to);
        if matches!(destination, Destination::Remote) {
            let has_component = |jid: &Jid| config.component(jid.domain()).is_some();
            // This server does not relay between remote servers.
            if has_component(from) || has_component(to) {
                Box::pin(self.relay(stanza)).await;
            }
            return;
        }
        // Slow the sender down to the speed of the recipient's clients. Chat messages need not wait: if a session's queue is
        // full, they are read from storage later.
        if matches!(destination, Destination::Account(_))
            && stanza.message_type() != MessageType::Chat
        {
            self.pace(to, &stanza).await;
        }
        if stanza.kind() == Kind::Iq && to.is_domain() && request_kind(&stanza).is_none() {
            // Broadcast the response, because any member may have sent the request for a host or a service.
            (self.sessions.peers).notify_all(|| {
                Some(messages::Answer {
                    stanza: stanza.clone(),
                })
            });
        }
        // A component may be acting for an account (XEP-0356).
        if let Some(component) = config.component(from.domain())
            && Box::pin(self.handle_privileged(&config, component, &stanza)).await
        {
            return;
        }
        let visitor = self.remote_domains.visitor(from);
        // Refuse a stanza that would cross a barrier, a host's restriction on whom its users can reach.
        if self.refuse_separated(&visitor, &stanza) {
            return;
        }
        let checked = match destination {
            // An abuse report from a remote server.
            Destination::Server(host) if is_report(&stanza, host) => {
                match Box::pin(self.reports.take(&config, host, from, &stanza)).await {
                    Ok(()) => return,
                    refused => refused,
                }
            }
            _ => self.limit_non_contacts(&config, from, to, &stanza).await,
        };
        if let Err(error) = checked {
            self.metrics.stanza_error(&error);
            return refuse(&visitor, &stanza, &error);
        }
        if stanza.kind() == Kind::Presence {
            if let Err(error) = Box::pin(self.presence.arrived(&config, &visitor, &stanza)).await {
                refuse(&visitor, &stanza, &error);
            }
            return;
        }
        if is_refusal(&stanza, destination)
            && Box::pin(self.archive_refusal(&config, &stanza, turn)).await
        {
            return;
        }
        self.route_and_wait(&visitor, &stanza, turn).await;
    }

    /// Waits until the connected clients at this address have room for a stanza.
    pub(super) async fn pace(&self, to: &Jid, stanza: &Stanza) {
        let bytes = stanza.as_bytes().len();
        let is_behind = |session: &&Arc<SessionHandle>| {
            (to.is_bare() || session.full == *to)
                && session.has_stream()
                && session.mailbox.needs_pacing(bytes)
        };
        let behind: Vec<_> = self.sessions.with(to.bare_str(), |entry| {
            let sessions = entry.map(|entry| entry.sessions.as_slice());
            sessions
                .unwrap_or_default()
                .iter()
                .filter(is_behind)
                .cloned()
                .collect()
        });
        if !behind.is_empty() {
            join_all(behind.iter().map(|session| session.mailbox.pace(bytes))).await;
        }
    }

    /// Applies the rate limits for senders who are not the recipient's contacts.
    async fn limit_non_contacts(
        &self,
        config: &Config,
        from: &Jid,
        to: &Jid,
        stanza: &Stanza,
    ) -> Result<(), StanzaError> {
        let Some(allowance) = Allowance::of(stanza) else {
            return Ok(());
        };
        let is_gateway = config.component(from.domain()).is_some();
        let is_for_account = matches!(Destination::of(config, to), Destination::Account(_));
        if is_gateway || !is_for_account {
            return Ok(());
        }
        let account = to.bare();
        let cache = match self.cache.cached(account.as_str()) {
            Some(known) => known,
            None => Box::pin(self.cache.load(&account))
                .await
                .unwrap_or_default(),
        };
        let has_rosters = (config.host(to.domain())).is_some_and(|host| host.has(Feature::Roster));
        let cached = (cache.as_ref().filter(|_| has_rosters))
            .and_then(|cache| self.post.rosters.cached_contacts(cache.id));
        let contacts = match cached {
            Some(contacts) => Ok(contacts),
            None => Box::pin(self.presence.contacts(&account)).await,
        };
        // Contacts are not limited. If the roster cannot be read, the sender counts as a stranger, but the database then cannot
        // store the stanza either.
        if contacts.is_ok_and(|contacts| contacts.find(from.bare_str()).is_some()) {
            return Ok(());
        }
        // A joined room is not a stranger: the account has sent it presence, so `may_see` is true. Blocked senders are refused
        // later, and must not use up the limits of others.
        if self.presence.may_see(&account, &from.bare()) == Some(true)
            || cache.is_some_and(|cached| !cached.allows(from, PrivacyList::Skip))
        {
            return Ok(());
        }
        let (limits, now) = (&config.federation, eider_base::clock::timestamp());
        let strangers = self.remote_domains.strangers();
        if config.spam.is_open(account.as_str()) {
            strangers.count_to_open(limits, allowance, from.bare_str(), now)
        } else {
            strangers.count(limits, allowance, from.domain(), account, now)
        }
    }

    /// Routes a stanza whose sender has no local session, and waits until it is handled. A `Step::Run` may only load data that
    /// the router lacks, such as an account. Its outcome is then not `Done`, and the loop routes the stanza again.
    pub(super) async fn route_and_wait(
        &self,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
        turn: Turn,
    ) {
        let stored = loop {
            match self.route(from, stanza, turn) {
                Step::Done => return,
                Step::Committing(stored) => break stored,
                Step::Queueing(wait) => break wait.await,
                Step::Run(run) => {
                    if run.await == StepOutcome::Done {
                        return;
                    }
                }
            }
        };

        // `Ok(Err(_))` means certainly not stored, and `Err(_)` unknown. The duplicate check may already have cached this
        // message's key. Drop the cache in both cases, so that the sender's next attempt is compared with what was really stored.
        let stored = stored.await;
        if !matches!(stored, Ok(Ok(_))) {
            if let Some(to) = stanza.to() {
                self.resends.federation.forget(&from.full, to);
            }
            match stored {
                Ok(_) => self.not_stored(from, stanza),
                Err(_) => self.unconfirmed(from, stanza),
            }
        }
    }

    /// Relays a stanza between a component and another component or a remote server. Only the outbox may store it.
    async fn relay(&self, stanza: Stanza) {
        let must_be_stored = match stanza.kind() {
            Kind::Message => offline::storable(&stanza, stanza.message_type()),
            Kind::Presence => stanza
                .type_attr()
                .is_some_and(|kind| kind.contains("subscribe")),
            Kind::Iq => false,
        };
        let passed = if must_be_stored {
            self.remote_domains.deliver_via_outbox(stanza.clone()).await
        } else {
            self.remote_domains
                .deliver(Outbound::best_effort(stanza.clone()))
        };
        if let Err(error) = passed {
            self.delivery.bounce(&stanza, &error);
        }
    }
}

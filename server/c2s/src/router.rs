//! Routes each stanza to its [`Destination`]. No other module decides where a stanza goes.
//! In a cluster, a `SlotGuard` keeps a slot from moving to another member.

mod blocked;
mod cross_member;
mod delegated;
mod duplicates;
mod failed_messages;
mod filters;

mod inbound;
mod iq;
mod new_recipients;
mod pending_requests;
mod privileged;
mod restrictions;
mod retraction;
mod write_order;

use std::sync::Arc;
use std::time::Duration;

use eider_base::errors::storage_error;
use eider_base::metrics::Metrics;
use eider_base::slots::Slot;
use eider_config::{Action, Config, ConfigWatch};
use eider_core::account::cache::AccountCache;
use eider_core::account::sourced::SourcedAccounts;
use eider_core::destination::Destination;
use eider_core::messages::delivery::LocalDelivery;
use eider_core::messages::federation::RemoteDomains;
use eider_core::messages::message::Message;
use eider_core::messages::pipeline::{Next, Pipeline, Sides};
use eider_core::messages::refusals::Reason;
use eider_core::messages::writer::{Stored, Writer};
use eider_core::peers::SlotGuard;
use eider_core::presence::Presence;
use eider_core::roster::Rosters;
use eider_core::sessions::mailbox::Delivery;
use eider_core::sessions::resends::Resends;
use eider_core::sessions::{SessionHandle, Sessions};
use eider_core::spec::Component;
use eider_muc::{Queued, Rooms};
use eider_net::access::{Policy, Subject};
use eider_services::messages::Post;
use eider_services::pubsub::PubsubServices;
use eider_storage::Storage;
use eider_xep::pep::{Pep, decides_on_subscription};
use eider_xep::received_reports::ReceivedReports;
use eider_xep::{Routes, request_kind};
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::{Kind, MessageType, Stanza, error_reply};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use pending_requests::PendingRequests;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// The pause before a failed read is retried for a message that may already be stored.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// Whether a stanza may be delivered at once, or must wait for its sender's earlier messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Turn {
    /// Immediately, because all earlier items have been delivered.
    Now,
    /// After earlier messages that are waiting for their commit.
    AfterCommits,
    /// Immediately. The caller already holds the addressee's slot on this member, even if the slot has since started to move.
    Admitted,
}

impl Turn {
    /// Whether the addressee's slot is already held on this member, either by the caller or because it is the sender's own.
    fn holds_slot(self, from: &SessionHandle, to: &Jid) -> bool {
        self == Turn::Admitted || to.bare_str() == from.bare.as_str()
    }
}

/// The state of a stanza when the router returns.
pub enum Step {
    /// The stanza is handled.
    Done,
    /// The stanza is handled when the writer answers.
    Committing(oneshot::Receiver<Stored>),
    /// The message waits for a place in its room's queue, and is then `Committing`.
    Queueing(BoxFuture<'static, oneshot::Receiver<Stored>>),
    /// The stanza is handled, or must be routed again, when this future completes.
    Run(BoxFuture<'static, StepOutcome>),
}

impl Step {
    /// Keeps the addressee's slot on this member until an IQ `set` has completed. `request_kind` is `Some(true)` for a `set`.
    fn holding_slot(self, request: &Stanza, slot_guard: SlotGuard) -> Step {
        match self {
            Step::Run(run) if slot_guard.holds_slot() && request_kind(request) == Some(true) => {
                Step::Run(Box::pin(run.inspect(move |_| drop(slot_guard))))
            }
            step => step,
        }
    }
}

/// The result of a [`Step::Run`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepOutcome {
    /// The stanza is handled.
    Done,
    /// The missing data has been loaded, so the stanza must be routed again.
    Reroute,
}

/// Passes stanzas from clients, remote servers and components to the code that handles their destination.
pub struct Router {
    config: ConfigWatch,
    cache: Arc<AccountCache>,
    sessions: Arc<Sessions>,
    /// The message pipeline, and the sending of messages whose sender has no session.
    post: Post,
    delivery: Arc<LocalDelivery>,
    presence: Arc<Presence>,
    writer: Writer,
    routes: Arc<Routes>,
    pep: Arc<Pep>,
    sourced: Arc<SourcedAccounts>,
    rooms: Rooms,
    pubsub: PubsubServices,
    resends: Arc<Resends>,
    metrics: Arc<Metrics>,
    policy: Arc<Policy>,
    remote_domains: Arc<RemoteDomains>,
    /// The IQ requests that this server has sent on someone's behalf, and that await a response.
    pending_requests: PendingRequests,
    /// Handles abuse reports from remote servers.
    reports: ReceivedReports,
    /// Keeps the IQ `set` requests of remote sessions in order.
    write_order: Arc<write_order::WriteOrder>,
}

/// The dependencies of a [`Router`].
pub struct RouterParts {
    pub config: ConfigWatch,
    pub storage: Arc<dyn Storage>,
    pub sessions: Arc<Sessions>,
    pub cache: Arc<AccountCache>,
    pub rosters: Arc<Rosters>,
    pub delivery: Arc<LocalDelivery>,
    pub presence: Arc<Presence>,
    pub writer: Writer,
    /// The handlers of IQ requests.
    pub routes: Arc<Routes>,
    /// PEP, which receives clients' answers to capability queries and owners' decisions on subscriptions.
    pub pep: Arc<Pep>,
    /// Creates recipients who are in an account source.
    pub sourced: Arc<SourcedAccounts>,
    pub rooms: Rooms,
    pub pubsub: PubsubServices,
    /// Recognises messages that a client or a remote server sends again.
    pub resends: Arc<Resends>,
    pub metrics: Arc<Metrics>,
    /// The access rules and the barriers of the hosts.
    pub policy: Arc<Policy>,
    /// Remote servers and external components.
    pub remote_domains: Arc<RemoteDomains>,
}

impl Router {
    pub fn new(parts: RouterParts) -> Router {
        let pipeline = Pipeline::new(
            parts.sessions.clone(),
            parts.cache.clone(),
            parts.rosters.clone(),
            parts.remote_domains.clone(),
        );
        let post = Post {
            config: parts.config.clone(),
            pipeline,
            cache: parts.cache.clone(),
            rosters: parts.rosters,
            delivery: parts.delivery.clone(),
            writer: parts.writer.clone(),
            peers: parts.sessions.peers.clone(),
        };
        Router {
            write_order: Arc::default(),
            config: parts.config,
            cache: parts.cache,
            sessions: parts.sessions,
            post,
            delivery: parts.delivery,
            presence: parts.presence,
            writer: parts.writer,
            routes: parts.routes,
            pep: parts.pep,
            sourced: parts.sourced,
            rooms: parts.rooms,
            pubsub: parts.pubsub,
            resends: parts.resends,
            metrics: parts.metrics,
            policy: parts.policy,
            remote_domains: parts.remote_domains,
            pending_requests: PendingRequests::default(),
            reports: ReceivedReports::new(parts.storage),
        }
    }

    /// The handlers of IQ requests.
    pub fn routes(&self) -> &Routes {
        &self.routes
    }

    pub fn rooms(&self) -> &Rooms {
        &self.rooms
    }

    /// The publish-subscribe services.
    pub fn pubsub(&self) -> &PubsubServices {
        &self.pubsub
    }

    /// Routes a stanza that a session sent.
    pub fn route(&self, from: &Arc<SessionHandle>, stanza: &Stanza, turn: Turn) -> Step {
        // Refuse a stanza that would cross a barrier.
        if self.refuse_separated(from, stanza) {
            return Step::Done;
        }
        let config = self.config.borrow().clone();
        if stanza.kind() == Kind::Presence {
            // A recipient who so far exists only in an account source, such as LDAP, is created first.
            let recipient_step = self.new_recipient(&config, from, stanza);
            return recipient_step.unwrap_or_else(|| self.presence(config, from, stanza));
        }
        // A stanza without `to` is addressed to the sender's own account (RFC 6120 §10.3).
        let to = match stanza.to() {
            Some(to) => to.clone(),
            None => from.bare.to_jid(),
        };
        let destination = Destination::of(&config, &to);
        if let Err(error) = may_send(&self.policy, &config, from, (&to, destination)) {
            refuse(from, stanza, &error);
            return Step::Done;
        }
        if let Some(step) = self.check_privacy_list(from, &to, destination, stanza) {
            return step;
        }
        let is_to_pubsub = matches!(destination, Destination::Component(Component::Pubsub, _));
        if stanza.kind() == Kind::Iq || is_to_pubsub {
            let slot_guard = if turn.holds_slot(from, &to) {
                Ok(SlotGuard::default())
            } else {
                self.sessions.peers.enter(&to)
            };
            return match slot_guard {
                // `enter` returns the slot instead of a guard if the stanza must go to the slot's home as a peer message.
                Err(slot) => self.ask_remote_home(from, stanza, slot),
                Ok(_) if stanza.kind() != Kind::Iq => self.to_pubsub(from, stanza),
                Ok(slot_guard) => self
                    .iq(&config, from, &to, destination, stanza)
                    .holding_slot(stanza, slot_guard),
            };
        }
        // A pubsub notification about a ban list that this server subscribes to is consumed here.
        if self.rooms.ban_lists().takes(&to, stanza) {
            return Step::Done;
        }
        if decides_on_subscription(from, stanza) {
            return self.subscription_decision(from, stanza);
        }
        // With `Turn::Admitted`, the member that first received the stanza has already created a missing recipient.
        if matches!(destination, Destination::Account(host) if host.source.kind.is_some())
            && turn != Turn::Admitted
            && let Some(step) = self.new_recipient(&config, from, stanza)
        {
            return step;
        }
        // A read marker or a reply can make the sender's own push notifications unnecessary.
        self.presence.push.note_sent(from, &to, stanza);
        self.message(&config, from, &to, destination, stanza, turn)
    }

    fn to_pubsub(&self, from: &Arc<SessionHandle>, message: &Stanza) -> Step {
        let taken = self.pubsub.message(from, message);
        Step::Run(Box::pin(taken.map(|()| StepOutcome::Done)))
    }

    fn presence(&self, config: Arc<Config>, from: &Arc<SessionHandle>, stanza: &Stanza) -> Step {
        let (presence, policy) = (self.presence.clone(), self.policy.clone());
        let (metrics, from, stanza) = (self.metrics.clone(), from.clone(), stanza.clone());
        Step::Run(Box::pin(async move {
            let to = stanza.to().map(|to| (to, Destination::of(&config, to)));
            let destination = to.map(|(_, destination)| destination);
            let result = match to.map_or(Ok(()), |to| may_send(&policy, &config, &from, to)) {
                Ok(()) => presence.sent(&config, &from, &stanza, destination).await,
                refused => refused,
            };
            if let Err(error) = result {
                metrics.stanza_error(&error);
                refuse(&from, &stanza, &error);
            }
            StepOutcome::Done
        }))
    }

    /// XEP-0060 §8.6: an account approves or denies a subscription to one of its PEP nodes.
    fn subscription_decision(&self, from: &Arc<SessionHandle>, stanza: &Stanza) -> Step {
        let (pep, from, stanza) = (self.pep.clone(), from.clone(), stanza.clone());
        Step::Run(Box::pin(async move {
            if let Err(error) = pep.authorization(&from, &stanza).await {
                refuse(&from, &stanza, &error);
            }
            StepOutcome::Done
        }))
    }

    /// Runs a message through the pipeline, and takes the step that it returns: load data, deliver, commit or forward.
    fn message(
        &self,
        config: &Config,
        from: &Arc<SessionHandle>,
        to: &Jid,
        destination: Destination<'_>,
        stanza: &Stanza,
        turn: Turn,
    ) -> Step {
        // The slot stays on this member until the writer or the room has the message. `Err(slot)` means that the message goes to
        // that slot's home, which applies the recipient's rules. Only the sender's are then applied here.
        let slot_guard = if turn.holds_slot(from, to) {
            Ok(SlotGuard::default())
        } else if self.may_be_partly_stored(from, stanza, destination) {
            // A possible resend takes the cross-member path even to this member, so that each side is checked separately.
            Err(self.post.slot(to, destination))
        } else {
            self.post.enter(to, destination)
        };
        let (remote_slot, pipeline) = (slot_guard.as_ref().err().copied(), &self.post.pipeline);
        let sides = remote_slot.map_or(Sides::Both, |_| Sides::Sender);
        let mut next = pipeline.message(config, &from.full, to, destination, stanza, sides);
        if let Some(step) = self.add_tombstones(config, from, stanza, &mut next, sides) {
            return step;
        }
        match next {
            Next::Load(accounts) => self.load(from, stanza, accounts.into_vec()),
            Next::LoadOwed(account) => self.load_backlog(from, stanza, account),
            Next::LoadContacts(account) => self.load_contacts(from, stanza, account),
            Next::Deliver(message) if turn != Turn::AfterCommits && !message.needs_commit() => {
                self.delivery.deliver(&message, &[]);
                Step::Done
            }
            // It has no rows, but the writer stores its tombstones, and keeps it behind the sender's earlier messages.
            Next::Deliver(message) => Step::Committing(self.writer.submit(message, from.weight())),
            Next::Commit(message) => self.commit(from, stanza, message),
            Next::Room(message) => self.to_room(from, stanza, message, slot_guard),
            Next::CrossMember(own) => {
                // The pipeline returns this only for `Sides::Sender`, so `remote_slot` is set.
                self.send_to_home(from, stanza, remote_slot.unwrap_or(Slot::KEEPER), own, turn)
            }
            Next::End(reply) => {
                answer(from, reply);
                Step::Done
            }
        }
    }

    /// Routes a message to a room. It is handled when the room has sent it to its occupants.
    fn to_room(
        &self,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
        message: Message,
        slot_guard: Result<SlotGuard, Slot>,
    ) -> Step {
        let is_groupchat = message.stanza.message_type() == MessageType::Groupchat;
        if let Some(step) = self.check_duplicate(from, stanza, &message) {
            return step;
        }
        let slot_guard = match slot_guard {
            Ok(slot_guard) => slot_guard,
            Err(slot) => return self.send_to_room_home(from, slot, &message),
        };
        let earlier_sessions = is_groupchat
            .then(|| self.resend_suspects(from, &message))
            .flatten();
        match self.rooms.message(from, message, earlier_sessions) {
            Queued::Now(answer) => Step::Committing(answer),
            Queued::Later(wait) => Step::Queueing(Box::pin(wait.inspect(|_| drop(slot_guard)))),
        }
    }

    /// Submits a message to the writer, unless it is a duplicate.
    fn commit(&self, from: &Arc<SessionHandle>, stanza: &Stanza, message: Message) -> Step {
        if let Some(step) = self.check_duplicate(from, stanza, &message) {
            return step;
        }
        // A sender without an account, such as a remote user, has no archive here, so the recipient's is checked instead.
        match message.rows.first().filter(|_| from.account.is_none()) {
            Some(row) => self.commit_once(from, stanza, row.owner, message),
            None => self.submit(from, message),
        }
    }

    fn submit(&self, from: &SessionHandle, message: Message) -> Step {
        if let Some(error) = self.offline_limit_error(&message) {
            refuse(from, &message.stanza, &error);
            return Step::Done;
        }
        Step::Committing(self.writer.submit(message, from.weight()))
    }

    /// The error for a message that exceeds its recipient's offline limit, or `None` if it is within it. Also counts the refusal.
    fn offline_limit_error(&self, message: &Message) -> Option<StanzaError> {
        message.over_offline_limit.then(|| {
            // The option that limits offline messages depends on whether they are also archived.
            let archived = message.rows.iter().any(|row| row.debt && row.archived);
            self.metrics.refused(if archived {
                "offline_archived_messages"
            } else {
                "offline_messages"
            });
            let text = "too many messages already wait for the recipient";
            let error = StanzaError::new(StanzaCondition::ServiceUnavailable).text(text);
            let why = Reason::Recipient(text);
            (self.cache.refusals).record(
                message.from.bare_str(),
                &message.stanza,
                Some(&error),
                why,
            );
            error
        })
    }

    /// Loads accounts into the cache, and has the stanza routed again.
    fn load(&self, from: &Arc<SessionHandle>, stanza: &Stanza, accounts: Vec<BareJid>) -> Step {
        let cache = self.cache.clone();
        load_and_reroute(from, stanza, move || {
            let (cache, accounts) = (cache.clone(), accounts.clone());
            async move {
                for account in &accounts {
                    cache.load(account).await?;
                }
                Ok(())
            }
        })
    }

    /// Loads an account's contacts, and has the stanza routed again.
    fn load_contacts(&self, from: &Arc<SessionHandle>, stanza: &Stanza, account: BareJid) -> Step {
        let presence = self.presence.clone();
        load_and_reroute(from, stanza, move || {
            let (presence, account) = (presence.clone(), account.clone());
            async move { presence.contacts(&account).await.map(drop) }
        })
    }

    /// Loads the size of an account's offline backlog, and has the stanza routed again.
    fn load_backlog(&self, from: &Arc<SessionHandle>, stanza: &Stanza, account: BareJid) -> Step {
        let cache = self.cache.clone();
        load_and_reroute(from, stanza, move || {
            let (cache, account) = (cache.clone(), account.clone());
            async move { cache.load_owed(&account).await }
        })
    }

    /// Answers a stanza that could not be stored with `resource-constraint`, so that the sender can retry.
    pub(crate) fn not_stored(&self, from: &Arc<SessionHandle>, stanza: &Stanza) {
        let error = StanzaError::new(StanzaCondition::ResourceConstraint)
            .kind(eider_xmpp::error::ErrorType::Wait);
        refuse(from, stanza, &error);
    }

    /// Tells the sender that its stanza was neither confirmed nor refused, so it may have arrived.
    pub fn unconfirmed(&self, from: &Arc<SessionHandle>, stanza: &Stanza) {
        refuse(from, stanza, &eider_base::errors::unconfirmed());
    }

    /// Returns an error to the sender of a stanza that could not be delivered ([`LocalDelivery::bounce`]).
    pub fn bounce(&self, stanza: &Stanza, error: &StanzaError) {
        self.delivery.bounce(stanza, error);
    }

    /// Delivers an error to a session on this member ([`LocalDelivery::bounce_locally`]).
    pub fn bounce_locally(&self, reply: &Stanza) {
        self.delivery.bounce_locally(reply);
    }

    /// Handles a stanza that was still queued when its session ended. Its sender gets an error, unless the stanza is a stored
    /// message that will be delivered later, or was generated by the server (docs/develop/invariants.md, "When a session ends").
    pub fn undelivered(&self, delivery: &Delivery) {
        if delivery.debt.is_some()
            || delivery.origin != eider_core::sessions::mailbox::Origin::Direct
        {
            return;
        }
        self.delivery.bounce_undelivered(&delivery.stanza);
    }

    /// Reports the requests that wait for an answer.
    pub fn measure(&self, metrics: &Metrics) {
        self.pending_requests.measure(metrics);
    }
}

/// Loads the data that a stanza needs and has it routed again, or refuses it if the database fails.
///
/// A message that may be a resend waits for the database instead. It may already be stored, so an error could be untrue.
fn load_and_reroute<R>(
    from: &Arc<SessionHandle>,
    stanza: &Stanza,
    read: impl Fn() -> R + Send + 'static,
) -> Step
where
    R: Future<Output = Result<(), eider_storage::Error>> + Send + 'static,
{
    let (from, stanza) = (from.clone(), stanza.clone());
    Step::Run(Box::pin(async move {
        let Err(error) = read_with_retry(&from, &stanza, read).await else {
            return StepOutcome::Reroute;
        };
        refuse(&from, &stanza, &storage_error(&error));
        StepOutcome::Done
    }))
}

/// Reads what is needed to route a stanza. For a message that may be stored already, it waits until the database is back.
async fn read_with_retry<T, R>(
    from: &SessionHandle,
    stanza: &Stanza,
    read: impl Fn() -> R,
) -> Result<T, eider_storage::Error>
where
    R: Future<Output = Result<T, eider_storage::Error>>,
{
    loop {
        let may_be_resend = stanza.kind() == Kind::Message
            && from.resends.lock().may_be_resend(stanza, Instant::now());
        match read().await {
            Err(error) if may_be_resend && error.is_transient() => {}
            result => return result,
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// Checks that the session may send to this address. Access rules restrict only stanzas that leave this server and its
/// components. Anonymous users are confined to their host and its `anonymous_domains`, and never reach a remote server, because
/// anybody could send spam that way.
fn may_send(
    policy: &Policy,
    config: &Config,
    from: &SessionHandle,
    (to, destination): (&Jid, Destination<'_>),
) -> Result<(), StanzaError> {
    let subject = || Subject {
        account: from.account.map(|_| from.bare.as_str()),
        host: Some(from.bare.domain()),
        address: from.peer(),
    };
    // A handle that acts for a host has no account either, but it also has no resource.
    let is_anonymous = from.account.is_none() && from.full.resource().is_some();
    let is_denied_remote = matches!(destination, Destination::Remote)
        && (is_anonymous || !policy.allows(Action::SendOutside, &subject()))
        && config.component(to.domain()).is_none();
    let confined_to = is_anonymous.then(|| config.host(from.bare.domain()));
    let leaves_host = confined_to.flatten().is_some_and(|own| {
        let is_own = destination.host().is_some_and(|host| host.name == own.name);
        !is_own && !own.anonymous_domains.iter().any(|d| d == to.domain())
    });
    if is_denied_remote || leaves_host {
        return Err(StanzaError::new(StanzaCondition::NotAllowed));
    }
    Ok(())
}

/// Sends a reply, if there is one, to the session that made the request.
fn answer(to: &SessionHandle, reply: Option<Stanza>) {
    if let Some(reply) = reply {
        let _ = to.mailbox.push(Delivery::answer(reply));
    }
}

/// Sends an error to the session, unless the stanza must not be answered with one.
fn refuse(to: &SessionHandle, stanza: &Stanza, error: &StanzaError) {
    answer(to, error_reply(stanza, error));
}

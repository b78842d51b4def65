//! Sends each stanza to its [`Destination`]. Nothing else decides where one goes.

mod arrivals;
mod asks;
mod blocked;
mod delegated;
mod privileged;
mod sent_again;

use std::sync::Arc;
use std::time::Duration;

use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, FullJid, Jid};
use eider_xmpp::stanza::{IqType, Kind, MessageType, Stanza, error_reply, iq_result};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::access::{Policy, Subject};
use crate::account::delivery::LocalDelivery;
use crate::account::facts::AccountFacts;
use crate::account::message::Message;
use crate::account::outside::Outside;
use crate::account::presence::Presence;
use crate::account::roster::Rosters;
use crate::account::writer::{Stored, Writer};
use crate::component::muc::Rooms;
use crate::component::pubsub::PubsubServices;
use crate::config::{Action, Config, ConfigWatch, Feature, Host};
use crate::destination::Destination;
use crate::errors::storage_error;
use crate::metrics::Metrics;
use crate::pipeline::{Next, Pipeline};
use crate::sessions::elsewhere::Outbound;
use crate::sessions::mailbox::Delivery;
use crate::sessions::resends::Resends;
use crate::sessions::{SessionHandle, Sessions};
use crate::spec::{Component, Target};
use crate::xep::pep::{Pep, decides_on_subscription};
use crate::xep::{Afterwards, Request, Routes, request_kind};

use asks::Asks;

/// Between two tries to read what a message needs that may be stored already.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// When an item that may begin may also be delivered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Turn {
    /// At once: everything before it has been.
    Now,
    /// Behind messages that wait for their commit.
    AfterCommits,
}

/// How far a stanza has come when the router hands back control.
pub enum Step {
    /// Handled.
    Done,
    /// Handled once the writer answers.
    Committing(oneshot::Receiver<Stored>),
    /// Handled once this has run.
    Run(BoxFuture<'static, After>),
}

/// What follows a [`Step::Run`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum After {
    /// Handled.
    Done,
    /// What was missing is in memory now: route the stanza again.
    Again,
}

/// See the module's documentation.
pub struct Router {
    config: ConfigWatch,
    facts: Arc<AccountFacts>,
    pipeline: Pipeline,
    delivery: Arc<LocalDelivery>,
    presence: Arc<Presence>,
    writer: Writer,
    routes: Arc<Routes>,
    pep: Arc<Pep>,
    rooms: Rooms,
    pubsub: PubsubServices,
    resends: Arc<Resends>,
    metrics: Arc<Metrics>,
    policy: Arc<Policy>,
    outside: Arc<Outside>,
    asks: Asks,
}

/// The parts a router sends to.
pub struct RouterParts {
    /// The configuration valid now.
    pub config: ConfigWatch,
    /// Bound sessions.
    pub sessions: Arc<Sessions>,
    /// Account facts.
    pub facts: Arc<AccountFacts>,
    /// Rosters.
    pub rosters: Arc<Rosters>,
    /// Delivery to local accounts.
    pub delivery: Arc<LocalDelivery>,
    /// Presence and subscriptions.
    pub presence: Arc<Presence>,
    /// The archive writer.
    pub writer: Writer,
    /// Routes of iq requests.
    pub routes: Arc<Routes>,
    /// What clients answer about their capabilities, and owners about subscriptions.
    pub pep: Arc<Pep>,
    /// Group chats.
    pub rooms: Rooms,
    /// Publish-subscribe services.
    pub pubsub: PubsubServices,
    /// Messages sent again.
    pub resends: Arc<Resends>,
    /// Counters.
    pub metrics: Arc<Metrics>,
    /// Access rules.
    pub policy: Arc<Policy>,
    /// Other servers.
    pub outside: Arc<Outside>,
}

impl Router {
    /// A router over its parts.
    pub fn new(parts: RouterParts) -> Router {
        let pipeline = Pipeline::new(
            parts.sessions.clone(),
            parts.facts.clone(),
            parts.rosters,
            parts.outside.clone(),
        );
        Router {
            config: parts.config,
            facts: parts.facts,
            pipeline,
            delivery: parts.delivery,
            presence: parts.presence,
            writer: parts.writer,
            routes: parts.routes,
            pep: parts.pep,
            rooms: parts.rooms,
            pubsub: parts.pubsub,
            resends: parts.resends,
            metrics: parts.metrics,
            policy: parts.policy,
            outside: parts.outside,
            asks: Asks::default(),
        }
    }

    /// The routes of iq requests.
    pub fn routes(&self) -> &Routes {
        &self.routes
    }

    /// Group chats.
    pub fn rooms(&self) -> &Rooms {
        &self.rooms
    }

    /// The publish-subscribe services.
    pub fn pubsub(&self) -> &PubsubServices {
        &self.pubsub
    }

    /// Routes a stanza that a session of ours sent.
    pub fn route(&self, from: &Arc<SessionHandle>, stanza: &Stanza, turn: Turn) -> Step {
        let config = self.config.borrow().clone();
        if stanza.kind() == Kind::Presence {
            return self.presence(config, from, stanza);
        }
        // Without an address the account itself is meant (RFC 6120 §10.3).
        let to = match stanza.to() {
            Some(to) => to.clone(),
            None => from.bare.to_jid(),
        };
        let destination = Destination::of(&config, &to);
        if let Err(error) = may_send(&self.policy, &config, from, (&to, destination)) {
            refuse(from, stanza, &error);
            return Step::Done;
        }
        if stanza.kind() == Kind::Iq {
            return self.iq(&config, from, &to, destination, stanza);
        }
        if self.rooms.ban_lists().takes(&to, stanza) {
            return Step::Done;
        }
        if matches!(destination, Destination::Component(Component::Pubsub, _)) {
            let taken = self.pubsub.message(from, stanza);
            return Step::Run(Box::pin(taken.map(|()| After::Done)));
        }
        if decides_on_subscription(from, stanza) {
            return self.decision(from, stanza);
        }
        self.message(&config, from, &to, destination, stanza, turn)
    }

    fn presence(&self, config: Arc<Config>, from: &Arc<SessionHandle>, stanza: &Stanza) -> Step {
        let (presence, policy) = (self.presence.clone(), self.policy.clone());
        let (metrics, from, stanza) = (self.metrics.clone(), from.clone(), stanza.clone());
        Step::Run(Box::pin(async move {
            let to = stanza.to().map(|to| (to, Destination::of(&config, to)));
            let destination = to.map(|(_, destination)| destination);
            let done = match to.map_or(Ok(()), |to| may_send(&policy, &config, &from, to)) {
                Ok(()) => presence.sent(&config, &from, &stanza, destination).await,
                refused => refused,
            };
            if let Err(error) = done {
                metrics.stanza_error(&error);
                refuse(&from, &stanza, &error);
            }
            After::Done
        }))
    }

    /// XEP-0060 §8.6: an account's word on who may subscribe to its pubsub nodes.
    fn decision(&self, from: &Arc<SessionHandle>, stanza: &Stanza) -> Step {
        let (pep, from, stanza) = (self.pep.clone(), from.clone(), stanza.clone());
        Step::Run(Box::pin(async move {
            pep.authorization(&from, &stanza).await;
            After::Done
        }))
    }

    fn message(
        &self,
        config: &Config,
        from: &Arc<SessionHandle>,
        to: &Jid,
        destination: Destination<'_>,
        stanza: &Stanza,
        turn: Turn,
    ) -> Step {
        let sender = from.full.clone();
        match self
            .pipeline
            .message(config, &sender, to, destination, stanza)
        {
            Next::Load(accounts) => self.load(from, stanza, accounts.into_vec()),
            Next::LoadOwed(account) => self.load_owed(from, stanza, account),
            Next::LoadContacts(account) => self.load_contacts(from, stanza, account),
            Next::Deliver(message) if turn == Turn::Now => {
                self.delivery.deliver(&message, &[]);
                Step::Done
            }
            // Nothing to write, but the writer delivers what stands before it.
            Next::Deliver(message) => Step::Committing(self.writer.submit(message, from.weight())),
            Next::Commit(message) => self.commit(from, stanza, message),
            Next::Room(message) => self.to_room(from, stanza, message),
            Next::End(reply) => {
                answer(from, reply);
                Step::Done
            }
        }
    }

    /// A message to a room is handled once the room has told it to all.
    fn to_room(&self, from: &Arc<SessionHandle>, stanza: &Stanza, message: Message) -> Step {
        // What was said to all lies in the room's archive, what was said to one in the account's.
        let is_to_all = message.stanza.message_type() == MessageType::Groupchat;
        if !is_to_all && let Some(step) = self.sent_before(from, stanza, &message) {
            return step;
        }
        let failed = is_to_all
            .then(|| self.said_before(from, &message))
            .flatten();
        match self.rooms.message(from, message, failed) {
            Ok(answer) => Step::Committing(answer),
            Err(message) => {
                let rooms = self.rooms.clone();
                Step::Run(Box::pin(async move {
                    rooms.wait(&message.to.bare()).await;
                    After::Again
                }))
            }
        }
    }

    /// Submits a message, unless the account has sent it before.
    fn commit(&self, from: &Arc<SessionHandle>, stanza: &Stanza, message: Message) -> Step {
        if let Some(step) = self.sent_before(from, stanza, &message) {
            return step;
        }
        match message.rows.first().filter(|_| from.account.is_none()) {
            Some(row) => self.commit_once(from, stanza, row.owner, message),
            None => self.submit(from, message),
        }
    }

    fn submit(&self, from: &SessionHandle, message: Message) -> Step {
        if message.over_bound {
            let error = StanzaError::new(StanzaCondition::ServiceUnavailable);
            let archived = message.rows.iter().any(|row| row.debt && row.archived);
            self.metrics.refused(match archived {
                true => "offline_archived_messages",
                false => "offline_messages",
            });
            refuse(from, &message.stanza, &error);
            return Step::Done;
        }
        Step::Committing(self.writer.submit(message, from.weight()))
    }

    /// Reads facts into memory and has the stanza routed again.
    fn load(&self, from: &Arc<SessionHandle>, stanza: &Stanza, accounts: Vec<BareJid>) -> Step {
        let facts = self.facts.clone();
        read_first(from, stanza, move || {
            let (facts, accounts) = (facts.clone(), accounts.clone());
            async move {
                for account in &accounts {
                    facts.load(account).await?;
                }
                Ok(())
            }
        })
    }

    /// The same for the contacts of an account.
    fn load_contacts(&self, from: &Arc<SessionHandle>, stanza: &Stanza, account: BareJid) -> Step {
        let presence = self.presence.clone();
        read_first(from, stanza, move || {
            let (presence, account) = (presence.clone(), account.clone());
            async move { presence.contacts(&account).await.map(drop) }
        })
    }

    /// Reads how much waits for an account, and has the stanza routed again.
    fn load_owed(&self, from: &Arc<SessionHandle>, stanza: &Stanza, account: BareJid) -> Step {
        let facts = self.facts.clone();
        read_first(from, stanza, move || {
            let (facts, account) = (facts.clone(), account.clone());
            async move { facts.load_owed(&account).await }
        })
    }

    fn iq(
        &self,
        config: &Arc<Config>,
        from: &Arc<SessionHandle>,
        to: &Jid,
        destination: Destination<'_>,
        stanza: &Stanza,
    ) -> Step {
        if let Err(error) = well_formed_iq(stanza) {
            refuse(from, stanza, &error);
            return Step::Done;
        }
        let host = match destination {
            Destination::Elsewhere => {
                if let Some(step) = self.blocked(config, from, to, stanza) {
                    return step;
                }
                let stamped = stanza.addressed(&from.full, to);
                if let Err(error) = self.outside.deliver(Outbound::fleeting(stamped)) {
                    refuse(from, stanza, &error);
                }
                return Step::Done;
            }
            Destination::Server(host) => {
                return self.request(Target::Server, config, host, from, to, stanza);
            }
            Destination::Component(component, host) if to.localpart().is_none() => {
                let target = Target::Component(component);
                return self.request(target, config, host, from, to, stanza);
            }
            Destination::Component(Component::Rooms, _) => {
                let (rooms, from) = (self.rooms.clone(), from.clone());
                let stanza = stanza.addressed(&from.full, to);
                return Step::Run(Box::pin(async move {
                    rooms.iq(&from, stanza).await;
                    After::Done
                }));
            }
            Destination::Component(..) => {
                let error = StanzaError::new(StanzaCondition::ServiceUnavailable);
                refuse(from, stanza, &error);
                return Step::Done;
            }
            Destination::Account(host) => host,
        };
        if host.has(Feature::Blocking)
            && let Some(step) = self.blocked(config, from, to, stanza)
        {
            return step;
        }
        match to.to_full() {
            Some(full) => self.iq_to_resource(config, from, &full, stanza),
            None => self.request(Target::Account, config, host, from, to, stanza),
        }
    }

    /// RFC 6121 §8.5.3: delivered as it is, or `service-unavailable`.
    fn iq_to_resource(
        &self,
        config: &Config,
        from: &Arc<SessionHandle>,
        to: &FullJid,
        stanza: &Stanza,
    ) -> Step {
        let stamped = stanza.addressed(&from.full, &to.to_jid());
        let strict = config.compatibility.strict_iq_privacy && request_kind(stanza).is_some();
        let private = strict
            && match self.presence.may_see(&to.bare(), &from.bare) {
                Some(may_see) => !may_see,
                None => return self.load_contacts(from, stanza, to.bare()),
            };
        if private || !self.delivery.iq(to, stamped) {
            refuse(
                from,
                stanza,
                &StanzaError::new(StanzaCondition::ServiceUnavailable),
            );
        }
        Step::Done
    }

    /// A request to the server or an account; results and errors end here.
    fn request(
        &self,
        target: Target,
        config: &Arc<Config>,
        host: &Host,
        from: &Arc<SessionHandle>,
        to: &Jid,
        stanza: &Stanza,
    ) -> Step {
        let Some(set) = request_kind(stanza) else {
            if !self.asks.is_answered(stanza) {
                self.pep.answered(from, stanza);
            }
            return Step::Done;
        };
        let Some(payload) = stanza.children().next() else {
            return Step::Done;
        };
        if !matches!(target, Target::Component(_))
            && self.is_delegated(config, from, to, stanza, &payload)
        {
            return Step::Done;
        }
        let is_own = to.bare_str() == from.bare.as_str();
        if self.routes.answers_empty(target, &payload, host, is_own) {
            answer(from, Some(iq_result(stanza, None)));
            return Step::Done;
        }
        let (payload, to) = (payload.element(), to.bare());
        let stamped = stanza.addressed(&from.full, &to.to_jid());
        let request = Request {
            stanza: stamped,
            payload,
            set,
            from: from.full.clone(),
            to,
            session: Some(from.clone()),
            config: config.clone(),
            afterwards: Afterwards::default(),
        };
        let afterwards = request.afterwards.clone();
        let answered = self.routes.answer(target, request);
        let (from, stanza, metrics) = (from.clone(), stanza.clone(), self.metrics.clone());
        Step::Run(Box::pin(async move {
            let reply = match answered.await {
                Ok(payload) => Some(iq_result(&stanza, payload)),
                Err(error) => {
                    metrics.stanza_error(&error);
                    error_reply(&stanza, &error)
                }
            };
            answer(&from, reply);
            afterwards.run().await;
            After::Done
        }))
    }

    /// Answers a stanza that could not be stored: `resource-constraint`, try again.
    pub fn not_stored(&self, from: &Arc<SessionHandle>, stanza: &Stanza) {
        let error = StanzaError::new(StanzaCondition::ResourceConstraint)
            .kind(eider_xmpp::error::ErrorType::Wait);
        refuse(from, stanza, &error);
    }

    /// What happens to a stanza that its session could not take any more (ARCHITECTURE.md, "When a session ends").
    pub fn undelivered(&self, delivery: &Delivery) {
        if delivery.debt.is_some() || delivery.origin != crate::sessions::mailbox::Origin::Direct {
            return;
        }
        let unavailable = StanzaError::new(StanzaCondition::ServiceUnavailable);
        self.delivery.bounce(&delivery.stanza, &unavailable);
    }
}

/// Reads what a stanza needs, and has it routed again; refuses it where storage fails. But a message that may be stored
/// already, because its client sends some again, waits: nobody can say yet that it was not sent.
fn read_first<R>(
    from: &Arc<SessionHandle>,
    stanza: &Stanza,
    read: impl Fn() -> R + Send + 'static,
) -> Step
where
    R: Future<Output = Result<(), eider_storage::Error>> + Send + 'static,
{
    let (from, stanza) = (from.clone(), stanza.clone());
    let may_be_stored = |from: &SessionHandle, stanza: &Stanza| {
        stanza.kind() == Kind::Message && from.resends.lock().holds(stanza, Instant::now())
    };
    Step::Run(Box::pin(async move {
        let mut waits = may_be_stored(&from, &stanza);
        while let Err(error) = read().await {
            if !(waits && error.is_transient()) {
                refuse(&from, &stanza, &storage_error(&error));
                return After::Done;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
            waits = may_be_stored(&from, &stanza);
        }
        After::Again
    }))
}

/// Whether the access rules let the session send there: within this server, components included, to everyone. Anonymous
/// users reach no other server: anybody could send spam in the name of this one.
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
    // Whoever acts for a host has no resource.
    let is_anonymous = from.account.is_none() && from.full.resource().is_some();
    let is_outside = matches!(destination, Destination::Elsewhere)
        && (is_anonymous || !policy.allows(Action::SendOutside, &subject()))
        && config.component(to.domain()).is_none();
    match is_outside {
        true => Err(StanzaError::new(StanzaCondition::NotAllowed)),
        false => Ok(()),
    }
}

/// RFC 6120 §8.2.3: an id, a known type, one payload in a request, none or one in a result.
fn well_formed_iq(stanza: &Stanza) -> Result<(), StanzaError> {
    let bad = || StanzaError::new(StanzaCondition::BadRequest);
    if stanza.bad_to() || stanza.bad_from() {
        return Err(StanzaError::new(StanzaCondition::JidMalformed));
    }
    if stanza.id().is_none() {
        return Err(bad());
    }
    let payloads = stanza.children().len();
    match stanza.iq_type() {
        Ok(IqType::Get | IqType::Set) if payloads == 1 => Ok(()),
        Ok(IqType::Result) if payloads <= 1 => Ok(()),
        Ok(IqType::Error) => Ok(()),
        _ => Err(bad()),
    }
}

/// Sends an answer to the session that asked.
fn answer(to: &SessionHandle, reply: Option<Stanza>) {
    if let Some(reply) = reply {
        let _ = to.mailbox.push(Delivery::answer(reply));
    }
}

/// Sends an error to the session that asked, where one may be sent.
fn refuse(to: &SessionHandle, stanza: &Stanza, error: &StanzaError) {
    answer(to, error_reply(stanza, error));
}

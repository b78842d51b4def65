//! The entry points of the pubsub service. Passes IQs, messages and presence changes to the engine, and sends the resulting
//! notifications. Section numbers refer to XEP-0060.
//!
//! The *engine* (`eider_pubsub`) implements the protocol for both this service and PEP. Each request reaches it as a `Call`,
//! whose `Authority` holds the requester's rights and the host's limits.
//!
//! Notifications take one of two paths. The engine returns some as `notices`, which `send` delivers directly. Its second argument
//! is `only_online`: if it is true, nothing is stored for offline recipients. The engine queues the others in the database, and a
//! background task, the *notifier*, sends them to one *page* (batch) of subscribers at a time.

use std::sync::{Arc, Weak};

use eider_base::retry;
use eider_base::slots::Slot;
use eider_base::tasks;
use eider_config::{ConfigWatch, Host, NodeMakers};
use eider_core::account::cache::AccountCache;
use eider_core::ban_lists::BanLists;
use eider_core::messages::delivery::LocalDelivery;
use eider_core::messages::federation::RemoteDomains;
use eider_core::messages::pipeline::Pipeline;
use eider_core::messages::writer::Writer;
use eider_core::presence::PresenceWatcher;
use eider_core::roster::Rosters;
use eider_core::sessions::mailbox::Delivery;
use eider_core::sessions::{SessionHandle, Sessions};
use eider_core::spec::{Component, Target};
use eider_pubsub::{Authority, Call, Limits, NodeConfig};
use eider_xep::pep::{Pep, token};
use eider_xep::{Access, Answer, Request, Route, handler};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::disco::{Identity, Info};
use eider_xmpp::stanza::{Stanza, error_reply};
use futures_util::TryFutureExt as _;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::commands::command_info;
use crate::messages::Post;

const TARGET: Target = Target::Component(Component::Pubsub);
/// The maximum affiliations of one node. They must fit in one answer.
const AFFILIATIONS_MAX: u32 = 2_000;
/// The maximum subscriptions of an account and its resources to one node.
const PER_SUBSCRIBER: u32 = 10;

pub struct PubsubParts {
    pub config: ConfigWatch,
    /// Owns the engine, which PEP shares with the services.
    pub pep: Arc<Pep>,
    pub sessions: Arc<Sessions>,
    pub cache: Arc<AccountCache>,
    pub rosters: Arc<Rosters>,
    /// Delivery to local accounts.
    pub delivery: Arc<LocalDelivery>,
    pub writer: Writer,
    pub remote_domains: Arc<RemoteDomains>,
    /// Receives the notifications of nodes that this server uses as ban lists.
    pub ban_lists: Arc<BanLists>,
}

/// The state shared by the services of all hosts.
pub struct Shared {
    pub(super) config: ConfigWatch,
    pub(super) pep: Arc<Pep>,
    pub(super) sessions: Arc<Sessions>,
    pub(super) cache: Arc<AccountCache>,
    pub(super) remote_domains: Arc<RemoteDomains>,
    pub(super) post: Post,
    pub(super) ban_lists: Arc<BanLists>,
    /// Wakes the notifier when notifications have been queued.
    pub(super) wake_notifier: Notify,
    /// The cluster slot of each page of notifications that is being sent. A node does not move to another member until its page
    /// is finished (see `homes.rs`).
    pub(super) pages: Mutex<Vec<Slot>>,
    /// Cancelled at shutdown.
    pub(super) closing: CancellationToken,
    pub(super) tasks: TaskTracker,
}

/// The publish-subscribe services of all hosts. Cheap to clone.
#[derive(Clone)]
pub struct PubsubServices(pub(super) Arc<Shared>);

/// The configuration of a new node. Its last item is sent only on subscription, so a client that comes online must retrieve the
/// items that it missed.
fn defaults() -> NodeConfig {
    NodeConfig {
        access_model: eider_pubsub::AccessModel::Open,
        max_items: eider_pubsub::Amount::Max,
        send_last_published_item: eider_pubsub::SendLast::OnSub,
        ..NodeConfig::default()
    }
}

impl PubsubServices {
    /// Creates the services. [`Self::start`] starts their notifier.
    pub fn new(parts: PubsubParts) -> PubsubServices {
        let PubsubParts {
            config,
            pep,
            sessions,
            cache,
            rosters,
            delivery,
            writer,
            remote_domains,
            ban_lists,
        } = parts;
        let pipeline = Pipeline::new(
            sessions.clone(),
            cache.clone(),
            rosters.clone(),
            remote_domains.clone(),
        );
        let post = Post {
            config: config.clone(),
            pipeline,
            cache: cache.clone(),
            rosters,
            delivery,
            writer,
            peers: sessions.peers.clone(),
        };
        if sessions.peers.is_member() {
            // Other members publish to the same services, and so use up the same quotas.
            pep.engine().share_quotas();
        }
        PubsubServices(Arc::new(Shared {
            remote_domains,
            config,
            pep,
            sessions,
            cache,
            post,
            ban_lists,
            wake_notifier: Notify::new(),
            pages: Mutex::default(),
            closing: CancellationToken::new(),
            tasks: TaskTracker::new(),
        }))
    }

    /// The services' presence watcher. It holds only a weak reference, so that it does not keep the services alive.
    pub fn watcher(&self) -> Arc<dyn PresenceWatcher> {
        Arc::new(Watcher(Arc::downgrade(&self.0)))
    }

    /// The IQ routes of the services.
    pub fn routes(&self) -> Vec<Route> {
        let route = |ns, name| Route {
            target: TARGET,
            ns,
            name,
            access: Access::Anyone,
            switch: None,
            handler: handler(&self.0, |shared, request| async move {
                match request.payload.name() {
                    "pubsub" => shared.request(&request).await,
                    "command" => shared.command(&request).await,
                    _ => shared.discover(&request).await,
                }
            }),
        };
        vec![
            route(ns::PUBSUB, "pubsub"),
            route(ns::PUBSUB_OWNER, "pubsub"),
            route(ns::COMMANDS, "command"),
            route(ns::DISCO_INFO, "query"),
            route(ns::DISCO_ITEMS, "query"),
        ]
    }

    /// Handles an owner's answer to a subscription request (§8.6). Any other message gets an error.
    pub fn message(
        &self,
        from: &Arc<SessionHandle>,
        message: &Stanza,
    ) -> impl Future<Output = ()> + Send + use<> {
        let (shared, from, message) = (self.0.clone(), from.clone(), message.clone());
        async move {
            let refused = shared.handle_approval(&from, &message).await.err();
            let reply = refused.and_then(|error| error_reply(&message, &error));
            if let Some(reply) = reply {
                let _ = from.mailbox.push(Delivery::answer(reply));
            }
        }
    }
}

impl Shared {
    /// The rights and limits for a request by `from` to this service.
    fn authority(&self, service: &str, from: &Jid, session: Option<&SessionHandle>) -> Authority {
        let config = self.config.borrow();
        let (default_host, requester) = (Host::default(), from.bare());
        let host = Component::of(&config, service).map_or(&default_host, |(_, host)| host);
        let admins = admins(host);
        let is_account = session.is_some_and(|session| session.account.is_some());
        let may_create = match host.pubsub.creators {
            NodeMakers::Anyone => true,
            NodeMakers::Accounts => is_account && from.domain() == host.name,
            NodeMakers::Admins => false,
        };
        let component = config.component(requester.as_str());
        let is_trusted = admins.contains(&requester)
            || component.is_some_and(|one| config.trusts(one, &host.name));
        Authority {
            // An administrator or a trusted component may subscribe the host's accounts to its own nodes without asking them.
            manages: is_trusted.then(|| host.name.clone()),
            // Unlike in PEP, each node has its own owners.
            sole_owner: None,
            may_create: may_create || admins.contains(&requester),
            admins,
            defaults: defaults(),
            ban_lists: config.ban_lists_at(service),
            limits: Limits {
                max_items: host.pubsub.items,
                max_payload_bytes: config.limits.stanza_bytes,
                max_bytes: host.pubsub.bytes,
                max_nodes: if is_trusted {
                    u32::MAX
                } else {
                    host.pubsub.per_account
                },
                max_subscriptions: host.pubsub.subscriptions,
                max_affiliations: AFFILIATIONS_MAX,
                max_per_account: PER_SUBSCRIBER,
            },
        }
    }

    /// The context in which the engine runs a request by `from`. `set` is true for a request that may change something.
    pub(super) fn call<'a>(
        &self,
        service: &'a BareJid,
        from: &'a Jid,
        session: Option<&SessionHandle>,
        set: bool,
    ) -> Call<'a> {
        Call {
            service,
            authority: self.authority(service.as_str(), from, session),
            from,
            set,
            now: eider_base::clock::timestamp(),
            // The engine calls this function to generate random ids for items, messages and unnamed nodes.
            token: &token,
        }
    }

    /// Applies the form with which an owner approves or denies a subscription request, and sends the resulting notifications.
    async fn handle_approval(
        &self,
        from: &SessionHandle,
        message: &Stanza,
    ) -> Result<(), StanzaError> {
        let unavailable = || StanzaError::new(StanzaCondition::ServiceUnavailable);
        let form = message.child("x", ns::DATA_FORMS).ok_or_else(unavailable)?;
        let service = message.to().map(Jid::bare).ok_or_else(unavailable)?;
        let sender = from.full.clone();
        let call = self.call(&service, &sender, Some(from), true);
        let decided = self.pep.engine().authorization(&call, &form).await;
        let answer = decided.map_err(|problem| problem.to_error())?;
        self.send(answer.ok_or_else(unavailable)?.notices, false)
            .await;
        Ok(())
    }

    /// Runs a pubsub IQ. After a change, and once the result has been sent, sends the notifications that the engine returned, and
    /// wakes the notifier for those that it queued in the database.
    async fn request(self: &Arc<Self>, request: &Request) -> Answer {
        let session = request.session.as_deref();
        let call = self.call(&request.to, &request.from, session, request.set);
        let answer = self.pep.engine().handle(&call, &request.payload).await?;
        if request.set {
            let (this, service) = (self.clone(), request.to.clone());
            request.afterwards.set(async move {
                this.send(answer.notices, false).await;
                this.wake(service.as_str(), &answer.queued);
            });
        }
        Ok(answer.payload)
    }

    /// §5: the service, its nodes and their items.
    async fn discover(&self, request: &Request) -> Answer {
        if request.set {
            return Err(StanzaError::new(StanzaCondition::BadRequest));
        }
        let call = self.call(&request.to, &request.from, None, false);
        let (engine, set) = (self.pep.engine(), request.payload.child("set", ns::RSM));
        let answer = match (request.payload.ns(), request.payload.attr("node")) {
            (ns::DISCO_INFO, None) => return Ok(Some(info(request))),
            (ns::DISCO_INFO, Some(node)) => match command_info(node) {
                Some(info) => Ok(info),
                None => engine.node_info(&call, node).await,
            },
            (_, Some(ns::COMMANDS)) => self.command_list(&call).await,
            (_, Some(node)) => engine.item_list(&call, node, set).await,
            (_, None) => engine.node_page(&call, set).await,
        };
        answer.map(Some).map_err(|problem| problem.to_error())
    }

    /// Sends a client the last items of the nodes to which it or its account is subscribed, if a node is configured for that.
    async fn last_items(&self, session: &SessionHandle) -> Result<(), eider_storage::Error> {
        /// Limits the payloads that are in memory at once.
        const NODES_PER_READ: usize = 16;
        let Some(service) = self.service_of(&session.bare) else {
            return Ok(());
        };
        let from = session.full.clone();
        let call = self.call(&service, &from, Some(session), false);
        let engine = self.pep.engine();
        let nodes = retry::while_transient(|| {
            engine
                .subscribed(&call)
                .map_err(eider_pubsub::Problem::into_storage)
        })
        .await?;
        for nodes in nodes.chunks(NODES_PER_READ) {
            let read = || async {
                let nodes = engine.nodes_sending_last_item(&call, nodes).await?;
                engine.last_items(&call, &session.full, &nodes).await
            };
            let notices =
                retry::while_transient(|| read().map_err(eider_pubsub::Problem::into_storage))
                    .await?;
            self.send(notices, true).await;
        }
        Ok(())
    }

    /// The pubsub service of an account's host, if it is enabled.
    fn service_of(&self, account: &BareJid) -> Option<BareJid> {
        let config = self.config.borrow();
        let host = config.host(account.domain())?;
        let service = BareJid::parse(&host.pubsub_domain()).ok();
        service.filter(|_| Component::Pubsub.is_served(&config, host))
    }
}

/// The host's administrators, who have owner rights on every node.
pub(super) fn admins(host: &Host) -> Vec<BareJid> {
    let admins = host.admins.iter().map(|jid| BareJid::parse(jid));
    admins.filter_map(Result::ok).collect()
}

fn info(request: &Request) -> Element {
    let features = eider_xep::features(&request.config, request.host(), TARGET);
    let name = Component::Pubsub.name();
    Info {
        identities: vec![Identity::new("pubsub", "service").named(name)],
        features: features.into_iter().map(Into::into).collect(),
        ..Info::default()
    }
    .to_element()
}

/// Sends the last items when a client comes online or has missed notifications, and follows changes of presence subscriptions.
struct Watcher(Weak<Shared>);

async fn send_last_items(shared: Weak<Shared>, session: Arc<SessionHandle>) {
    if let Some(shared) = shared.upgrade()
        && let Err(error) = shared.last_items(&session).await
    {
        tracing::warn!(jid = %session.full, %error, "cannot send the last pubsub items to a client");
    }
}

impl PresenceWatcher for Watcher {
    fn available(&self, session: &Arc<SessionHandle>, _: &Stanza, initial: bool) {
        if initial {
            tasks::spawn(send_last_items(self.0.clone(), session.clone()));
        }
    }

    fn unavailable(&self, _: &Arc<SessionHandle>) {}

    fn missed_events(&self, session: &Arc<SessionHandle>) {
        let sending = send_last_items(self.0.clone(), session.clone());
        session.pubsub_resend.start(session.ended(), sending);
    }

    /// Rechecks the subscriptions of a contact who no longer sees an account's presence, because access to its nodes may depend
    /// on that.
    fn subscription_changed<'a>(
        &'a self,
        account: &'a BareJid,
        contact: &'a BareJid,
        sees_presence: bool,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Some(shared) = self.0.upgrade().filter(|_| !sees_presence) else {
                return;
            };
            let Some(service) = shared.service_of(account) else {
                return;
            };
            let from = contact.to_jid();
            let call = shared.call(&service, &from, None, true);
            match shared.pep.engine().contact_changed(&call, contact).await {
                Ok(answer) => shared.send(answer.notices, false).await,
                Err(error) => {
                    tracing::warn!(%account, %error, "cannot recheck a contact's pubsub subscriptions")
                }
            }
        })
    }
}

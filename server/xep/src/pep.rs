//! XEP-0163: Personal Eventing Protocol, which gives each account its own pubsub service (XEP-0060).
//!
//! A client's *interests* are the nodes for which its capabilities (XEP-0115) request notifications. When it gains an interest,
//! it is sent that node's *last item*, the most recently published one, from its own account and from each contact whose presence
//! it sees. A *service* here is an account's bare JID, and a *notice* is a notification with its recipients.

pub mod audience;
mod group_members;
mod last_items;
mod notices;
pub mod omemo;
mod profile;

use std::sync::Arc;

use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use eider_config::{ConfigWatch, Feature};
use eider_core::account::cache::AccountCache;
use eider_core::messages::federation::RemoteDomains;
use eider_core::peers::Peers;
use eider_core::presence::PresenceWatcher;
use eider_core::roster::Rosters;
use eider_core::sessions::{SessionHandle, Sessions};
use eider_core::spec::Component;
use eider_pubsub::{ACCOUNT_FEATURES, Call, Engine, Problem, SERVICE_FEATURES};
use eider_storage::Timestamp;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::data_forms::Form;
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;

use crate::avatar::Avatars;
use crate::bookmarks::Bookmarks;
use crate::capabilities::{Capabilities, InterestChange};
use crate::{Access, Answer, Request, Route, Spec, Status, Target, handler};

pub(crate) const SPEC: Spec = Spec {
    number: 163,
    name: "Personal Eventing Protocol",
    version: "1.2.2",
    status: Status::Complete,
    note: "",
    features: &features_of(Target::Account, ACCOUNT_FEATURES),
    switch: Some(Feature::Pep),
};

/// Declares a specification that needs nothing from the server beyond XEP-0163.
const fn pep_only_spec(number: u16, name: &'static str, version: &'static str) -> Spec {
    Spec {
        number,
        name,
        version,
        status: Status::Complete,
        note: "through PEP (XEP-0163)",
        features: &[],
        switch: Some(Feature::Pep),
    }
}

pub(crate) const NICK_SPEC: Spec = pep_only_spec(172, "User Nickname", "1.1");
pub(crate) const OMEMO_SPEC: Spec = pep_only_spec(384, "OMEMO Encryption", "0.9.1");
pub(crate) const DISPLAYED_SPEC: Spec =
    pep_only_spec(490, "Message Displayed Synchronization", "1.0.1");

/// Pairs each feature with its target.
const fn features_of<const N: usize>(
    target: Target,
    names: [&'static str; N],
) -> [(Target, &'static str); N] {
    let mut features = [(target, ""); N];
    let mut at = 0;
    while at < N {
        features[at].1 = names[at];
        at += 1;
    }
    features
}

/// Declares support for XEP-0060 at each host's standalone service (`services/src/pubsub/`).
pub(crate) const PUBSUB_SPEC: Spec = Spec {
    number: 60,
    name: "Publish-Subscribe",
    version: "1.30.0",
    status: Status::Partial,
    note: "notification digests are not supported",
    features: &features_of(Target::Component(Component::Pubsub), SERVICE_FEATURES),
    switch: Some(Feature::Pubsub),
};

/// Declares support for XEP-0248 at the standalone services.
pub(crate) const COLLECTIONS_SPEC: Spec = Spec {
    number: 248,
    name: "PubSub Collection Nodes",
    version: "0.5.0",
    status: Status::Partial,
    note: "a node can be in only one collection, and only an owner of both can add it; items are retrieved from leaf nodes only",
    features: &[(
        Target::Component(Component::Pubsub),
        "http://jabber.org/protocol/pubsub#collections",
    )],
    switch: Some(Feature::Pubsub),
};

/// Declares support for XEP-0115, with which clients request PEP notifications (`+notify`).
pub(crate) const CAPABILITIES_SPEC: Spec = Spec {
    number: 115,
    name: "Entity Capabilities",
    version: "1.6.0",
    status: Status::Complete,
    note: "",
    features: &[
        (Target::Server, ns::CAPS),
        (Target::Server, ns::CAPS_OPTIMIZE),
    ],
    switch: None,
};

pub struct PepParts {
    pub config: ConfigWatch,
    pub engine: Engine,
    /// The notifications that each client wants.
    pub capabilities: Arc<Capabilities>,
    /// Block lists.
    pub cache: Arc<AccountCache>,
    pub rosters: Arc<Rosters>,
    pub sessions: Arc<Sessions>,
    pub remote_domains: Arc<RemoteDomains>,
}

/// The pubsub (PEP) service of all local accounts.
pub struct Pep {
    parts: PepParts,
    /// Held while the server edits an OMEMO device list, so that one removal does not undo another.
    device_list_edit: tokio::sync::Mutex<()>,
}

/// Generates an unguessable id from 128 random bits.
pub fn token() -> String {
    let mut bytes = [0u8; 16];
    SystemRandom::new()
        .fill(&mut bytes)
        .expect("the system has randomness");
    URL_SAFE_NO_PAD.encode(bytes)
}

fn now() -> Timestamp {
    eider_base::clock::timestamp()
}

impl Pep {
    pub fn new(parts: PepParts) -> Pep {
        Pep {
            parts,
            device_list_edit: tokio::sync::Mutex::new(()),
        }
    }

    /// The pubsub engine, which the hosts' pubsub services use too.
    pub fn engine(&self) -> &Engine {
        &self.parts.engine
    }

    pub(crate) fn peers(&self) -> &Peers {
        &self.parts.sessions.peers
    }

    /// The context in which the pubsub engine runs a request of `from` to the account `service`. `set` is true for an IQ set.
    fn call<'a>(&self, service: &'a BareJid, from: &'a Jid, set: bool) -> Call<'a> {
        let mut authority = self.parts.engine.account(service, from);
        if set {
            authority.ban_lists = self.parts.config.borrow().ban_lists_at(service.as_str());
        }

        Call {
            service,
            authority,
            from,
            set,
            now: now(),
            token: &token,
        }
    }

    /// The routes for the `pubsub` and `pubsub#owner` namespaces. Requests pass through `bookmarks` and then `avatars`, which
    /// update the legacy copies of that data.
    pub fn routes(bookmarks: &Arc<Bookmarks>, avatars: &Arc<Avatars>) -> Vec<Route> {
        let parts = (bookmarks.clone(), avatars.clone());
        let route = |ns: &'static str| Route {
            target: Target::Account,
            ns,
            name: "pubsub",
            access: Access::Anyone,
            switch: Some(Feature::Pep),
            handler: handler(&parts, |(bookmarks, avatars), request| async move {
                avatars.pep().check_names(&request).await?;
                avatars.pep().record_removed_fields(&request).await?;
                let withdrawn = avatars.pep().nickname_to_withdraw(&request).await?;
                let answer = bookmarks.pubsub(&request).await?;
                avatars.after(&request).await?;
                avatars.pep().follow_nickname(&request, withdrawn).await?;
                Ok(answer)
            }),
        };
        vec![route(ns::PUBSUB), route(ns::PUBSUB_OWNER)]
    }

    /// Answers a pubsub request to an account, and sends the notifications that it causes.
    pub(crate) async fn request(&self, request: &Request) -> Answer {
        self.check_visibility(request).await?;
        let answer = self
            .parts
            .engine
            .handle(
                &self.call(&request.to, &request.from, request.set),
                &request.payload,
            )
            .await?;
        if request.set {
            self.note_change(&request.to, &request.payload);
        }
        self.send(answer.notices).await;
        if request.set {
            self.announce_devices(&request.to, &request.payload).await;
        }
        Ok(answer.payload)
    }

    /// Invalidates the account's cached bookmarks if a request changed them. Push notifications depend on them (XEP-0492).
    fn note_change(&self, account: &BareJid, pubsub: &Element) {
        let mut parts = pubsub.children();
        if parts.any(|part| part.attr("node") == Some(ns::BOOKMARKS)) {
            self.parts.cache.forget_bookmarks(account.as_str());
        }
    }

    /// Prevents account enumeration (RFC 6121 §8.5.1). A requester who cannot see the account's presence can reach its existing
    /// nodes, and otherwise gets the same error as for a missing account.
    async fn check_visibility(&self, request: &Request) -> Result<(), StanzaError> {
        let account = &request.to;
        let failed = |error| eider_base::errors::storage_error(&error);
        let unavailable = || StanzaError::new(StanzaCondition::ServiceUnavailable);
        let known = self.parts.cache.load(account).await.map_err(failed)?;
        let cached = known.ok_or_else(unavailable)?;
        if request.is_own() {
            return Ok(());
        }
        // The subscription state `from` means that the requester sees the account's presence.
        let contacts = self.parts.rosters.contacts(cached.id).await;
        if contacts
            .map_err(failed)?
            .state(request.from.bare_str())
            .from()
        {
            return Ok(());
        }
        let mut parts = request.payload.children();
        let node = parts.find_map(|part| part.attr("node"));
        let found = self
            .parts
            .engine
            .has_node(account, node.unwrap_or_default());
        if found.await.map_err(failed)? {
            Ok(())
        } else {
            Err(unavailable())
        }
    }

    /// XEP-0060 §5.3 to §5.5: disco#info or disco#items of a node, or disco#items of the account.
    ///
    /// # Errors
    /// If the pubsub engine refuses the request.
    pub async fn disco(&self, request: &Request) -> Result<Element, StanzaError> {
        let call = self.call(&request.to, &request.from, false);
        let set = request.payload.child("set", ns::RSM);
        let engine = &self.parts.engine;
        let answer = match (request.payload.ns(), request.payload.attr("node")) {
            (ns::DISCO_INFO, Some(node)) => engine.node_info(&call, node).await,
            (_, Some(node)) => engine.item_list(&call, node, set).await,
            (_, None) => engine.node_list(&call).await,
        };
        answer.map_err(|problem| problem.to_error())
    }

    /// Whether the account has this node and the requester may read its items.
    pub async fn shows(&self, request: &Request, node: &str) -> Result<bool, StanzaError> {
        let call = self.call(&request.to, &request.from, false);
        let shown = self.parts.engine.shows(&call, node).await;
        shown.map_err(|problem| problem.to_error())
    }

    /// disco#items of an account: every node that the requester may see.
    pub async fn nodes(&self, request: &Request) -> Result<Element, StanzaError> {
        let call = self.call(&request.to, &request.from, false);
        let list = self.parts.engine.node_list(&call).await;
        list.map_err(|problem| problem.to_error())
    }

    /// Updates a client's notification interests from its available presence.
    pub fn presence(
        self: &Arc<Self>,
        session: &Arc<SessionHandle>,
        presence: &Stanza,
        came_online: bool,
    ) {
        // For a federated client, the relevant host is the one to which it sent presence.
        let is_federated = self.parts.remote_domains.has(&session.full);
        let shown_to = presence.to().filter(|_| is_federated).map(Jid::domain);
        let host = shown_to.unwrap_or(session.bare.domain());
        let has_pep = {
            let config = self.parts.config.borrow();
            let host = config.host(host);
            host.is_some_and(|host| host.has(Feature::Pep))
        };
        if !has_pep {
            return;
        }
        self.on_new_interests(
            session,
            self.parts
                .capabilities
                .presence(session, presence, came_online),
        );
    }

    /// Handles an IQ result or error from a client to its own account, which may answer a capabilities query.
    pub fn answered(self: &Arc<Self>, session: &Arc<SessionHandle>, iq: &Stanza) {
        for (session, learned) in self.parts.capabilities.answered(session, iq) {
            self.on_new_interests(&session, learned);
        }
    }

    /// XEP-0163 §4.3.4: sends the last items of newly interesting nodes, in the background.
    fn on_new_interests(self: &Arc<Self>, session: &Arc<SessionHandle>, learned: InterestChange) {
        let InterestChange::New(mut nodes) = learned else {
            return;
        };
        // Starting the task aborts the one that is running, whose nodes may not all have been sent. So send all nodes again.
        if session.last_items.is_under_way()
            && let Some(interests) = session.interests()
        {
            nodes = interests.nodes().to_vec();
        }
        self.start_last_items(session, nodes);
    }

    /// Handles a change to a contact's presence subscription. Its explicit subscriptions to nodes that it can no longer access
    /// end before this returns. `sees_more` means that it has gained the subscription, and gets the last items in the background.
    pub async fn contact_changed(
        self: &Arc<Self>,
        account: &BareJid,
        contact: &BareJid,
        sees_more: bool,
    ) {
        let from = account.to_jid();
        let call = self.call(account, &from, true);
        match self.parts.engine.contact_changed(&call, contact).await {
            Ok(answer) => self.send(answer.notices).await,
            Err(error) => {
                tracing::warn!(%account, %error, "cannot update PEP subscriptions after a roster change")
            }
        }
        if sees_more {
            self.send_last_items(account, contact);
        }
    }

    /// Handles an account's message to itself that answers a subscription request (XEP-0060 §8.6).
    ///
    /// # Errors
    /// If the database fails. An invalid answer is ignored.
    pub async fn authorization(
        &self,
        from: &SessionHandle,
        message: &Stanza,
    ) -> Result<(), StanzaError> {
        let Some(form) = message.child("x", ns::DATA_FORMS) else {
            return Ok(());
        };

        let sender = from.full.clone();
        let call = self.call(&from.bare, &sender, true);
        match self.parts.engine.authorization(&call, &form).await {
            Ok(Some(answer)) => self.send(answer.notices).await,
            Ok(None) => {}
            Err(problem @ Problem::Storage(_)) => return Err(problem.to_error()),
            Err(error) => tracing::debug!(account = %from.bare, %error, "not a decision"),
        }
        Ok(())
    }

    /// Runs a pubsub set request, such as a publication, as if the account had sent it to itself.
    ///
    /// # Errors
    /// The error that a client of the account would get.
    pub async fn publish(&self, account: &BareJid, pubsub: &Element) -> Result<(), StanzaError> {
        let from = account.to_jid();
        let answer = self
            .parts
            .engine
            .handle(&self.call(account, &from, true), pubsub)
            .await?;
        self.note_change(account, pubsub);
        self.send(answer.notices).await;
        self.announce_devices(account, pubsub).await;
        Ok(())
    }

    /// Runs an items request as if the account had sent it to itself. Returns the `<pubsub/>` of the result.
    ///
    /// # Errors
    /// The error that a client of the account would get.
    pub async fn items(
        &self,
        account: &BareJid,
        pubsub: &Element,
    ) -> Result<Option<Element>, StanzaError> {
        let from = account.to_jid();
        let answer = self
            .parts
            .engine
            .handle(&self.call(account, &from, false), pubsub)
            .await?;
        Ok(answer.payload)
    }
}

/// Whether a message is an account's approval or denial of a subscription to one of its nodes. Only PEP handles such a message.
pub fn decides_on_subscription(from: &SessionHandle, stanza: &Stanza) -> bool {
    let to_self = stanza
        .to()
        .is_none_or(|to| to.as_str() == from.bare.as_str());
    to_self
        && !stanza.is_error()
        && stanza.child("x", ns::DATA_FORMS).is_some_and(|form| {
            Form::parse(&form)
                .is_ok_and(|form| form.form_type() == Some(ns::PUBSUB_SUBSCRIBE_AUTHORIZATION))
        })
}

/// The configured limits for an account's nodes.
pub fn limits(config: &eider_config::Limits) -> eider_pubsub::Limits {
    eider_pubsub::Limits {
        max_items: config.pep_items,
        max_payload_bytes: config.pep_item_bytes,
        max_bytes: config.pep_bytes,
        max_nodes: config.pep_nodes,
        max_subscriptions: config.pep_subscriptions,
        max_affiliations: config.pep_subscriptions,
        max_per_account: config.pep_subscriptions_per_account,
    }
}

/// Passes presence events to PEP.
pub struct Watcher(pub Arc<Pep>);

impl PresenceWatcher for Watcher {
    fn available(&self, session: &Arc<SessionHandle>, presence: &Stanza, initial: bool) {
        self.0.presence(session, presence, initial);
    }

    fn unavailable(&self, session: &Arc<SessionHandle>) {
        session.set_interests(None);
    }

    fn missed_events(&self, session: &Arc<SessionHandle>) {
        if let Some(interests) = session.interests() {
            self.0.start_last_items(session, interests.nodes().to_vec());
        }
    }

    fn subscribed(&self, account: &BareJid, contact: &BareJid) {
        self.0.send_last_items(account, contact);
    }

    fn subscription_changed<'a>(
        &'a self,
        account: &'a BareJid,
        contact: &'a BareJid,
        sees_presence: bool,
    ) -> BoxFuture<'a, ()> {
        Box::pin(self.0.contact_changed(account, contact, sees_presence))
    }

    fn client_revoked<'a>(&'a self, account: &'a BareJid, client: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let is_removed = move |device: u32| omemo::belongs_to_client(device, client);
            if let Err(error) = self.0.remove_omemo_devices(account, is_removed).await {
                tracing::warn!(%account, client, %error, "cannot remove a revoked client's OMEMO keys; the user can delete them on the account page");
            }
        })
    }
}

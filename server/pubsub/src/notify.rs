//! XEP-0060 §7.1.2 and XEP-0163 §4.3: builds notifications, and determines their recipients for an account's nodes.
//!
//! The engine runs two kinds of service. A *standalone* service has its own domain. It stores each notification, and sends it to
//! the subscribers in the background. With PEP, `call.service` is an account, and the recipients are determined here. The
//! notification is then added to the request's `Answer` as a `Notice`: a message with its list of recipients.
//!
//! PEP needs no explicit subscription. The account itself, and the contacts who see its presence and may read the node, are
//! *auto-subscribed*. Their resources are notified if they ask for it, by listing the node's name with the suffix `+notify` in
//! their capabilities. The engine gets rosters, available resources and these capabilities from its `audience`.

use std::collections::HashSet;

use eider_storage::LastItem;
use eider_storage::{PubsubItem, PubsubRelation, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::{datetime, ns};
use futures_util::future::join_all;

use crate::access::{Affiliation, Rights, SubscriptionState};
use crate::config::{AccessModel, ItemReply, NodeConfig, SendLast};
use crate::dispatch::Node;
use crate::fan_out::stored;
use crate::items::has_expired;
use crate::subscriptions::{Options, is_expired};
use crate::{Answer, Call, Contact, Engine, Notice, Problem};

/// The maximum number of nodes used from one `+notify` list.
const MAX_WANTED_NODES: usize = 256;

/// The recipients of a PEP notification.
#[derive(Debug, Default)]
pub(crate) struct Recipients {
    /// The resources of the account and its presence subscribers, who may know which resource published (XEP-0163 §4.3.1).
    pub trusted: Vec<Jid>,
    /// Everybody else.
    pub others: Vec<Jid>,
}

impl Recipients {
    pub(crate) fn all(self) -> Vec<Jid> {
        let mut all = self.trusted;
        all.extend(self.others);
        all
    }
}

/// The `<item/>` for a stored item. It names the publisher if the node is configured to.
pub(crate) fn item_element(
    item: &PubsubItem,
    config: &NodeConfig,
    namespace: &'static str,
) -> Element {
    let mut element = Element::new("item", namespace).with_attr("id", item.id.as_str());
    if config.item_reply == ItemReply::Publisher {
        element.set_attr("publisher", item.publisher.as_str());
    }
    match Element::parse_stored(&item.payload[..]) {
        Ok(payload) if !item.payload.is_empty() => element.with_child(payload),
        _ => element,
    }
}

/// Wraps an event in a message of the node's notification type. `call.token` generates the message's id.
pub(crate) fn message(call: &Call<'_>, config: &NodeConfig, event: Element) -> Element {
    event_message(
        call.service,
        &(call.token)(),
        config.notification_type.as_str(),
        event,
    )
}

/// The notification to store with a change. Only a standalone service stores notifications and sends them later.
pub(crate) fn queued(
    call: &Call<'_>,
    config: &NodeConfig,
    notification: Option<&Element>,
) -> Option<Vec<u8>> {
    let is_queued = call.authority.is_standalone() && config.deliver_notifications;
    notification.filter(|_| is_queued).map(stored)
}

/// A message of this type with an `<event/>` in it.
pub(crate) fn event_message(service: &BareJid, id: &str, kind: &str, event: Element) -> Element {
    let mut message = Element::new("message", ns::CLIENT)
        .with_attr("from", service.as_str())
        .with_attr("id", id);
    if kind != "normal" {
        message.set_attr("type", kind);
    }
    message.with_child(Element::new("event", ns::PUBSUB_EVENT).with_child(event))
}

/// `<items/>` of an event.
pub(crate) fn items_event(node: &str, content: impl IntoIterator<Item = Element>) -> Element {
    Element::new("items", ns::PUBSUB_EVENT)
        .with_attr("node", node)
        .with_children(content)
}

/// XEP-0033: directs a contact's replies to the publishing resource.
fn reply_to(publisher: &Jid) -> Element {
    let address = Element::new("address", ns::ADDRESS)
        .with_attr("type", "replyto")
        .with_attr("jid", publisher.as_str());
    Element::new("addresses", ns::ADDRESS).with_child(address)
}

/// Adds the notices for a new item. Only the copy for the `trusted` recipients has a reply address with the publishing resource.
pub(crate) fn push_published(
    answer: &mut Answer,
    recipients: Recipients,
    publisher: &Jid,
    message: Element,
) {
    if !recipients.trusted.is_empty() {
        let message = message.clone().with_child(reply_to(publisher));
        answer.notices.push(Notice {
            to: recipients.trusted,
            message,
        });
    }
    push_notice(answer, recipients.others, message);
}

pub(crate) fn push_notice(answer: &mut Answer, to: Vec<Jid>, message: Element) {
    if !to.is_empty() {
        answer.notices.push(Notice { to, message });
    }
}

/// Whether a node's notifications are sent during the request. A standalone service queues them instead.
fn notifies_directly(call: &Call<'_>, node: &Node) -> bool {
    !call.authority.is_standalone() && node.config.deliver_notifications
}

impl Engine {
    /// The recipients of a PEP node's events. Empty for a standalone service, which notifies in the background.
    pub(crate) async fn recipients(
        &self,
        call: &Call<'_>,
        node: &Node,
    ) -> Result<Recipients, Problem> {
        if !notifies_directly(call, node) {
            return Ok(Recipients::default());
        }
        let (service, name) = (call.service, node.name.as_str());
        let affiliations = self
            .storage
            .pubsub_affiliations(service.as_str(), Some(name), None)
            .await?;
        let subscriptions = self
            .storage
            .pubsub_subscriptions(service.as_str(), Some(name), None)
            .await?;
        self.recipients_by(call, node, &affiliations, &subscriptions)
            .await
    }

    /// Like [`Engine::recipients`], if the node's affiliations and subscriptions are known.
    pub(crate) async fn recipients_by(
        &self,
        call: &Call<'_>,
        node: &Node,
        affiliations: &[PubsubRelation],
        subscriptions: &[PubsubRelation],
    ) -> Result<Recipients, Problem> {
        let mut recipients = Recipients::default();
        if !notifies_directly(call, node) {
            return Ok(recipients);
        }
        let (service, name, config) = (call.service, node.name.as_str(), &node.config);
        // `seen` keeps an address from being notified twice.
        let mut seen = HashSet::new();
        let mut notified_contacts = HashSet::new();
        // Collect the account's own resources with `+notify`, then those of its contacts, then the explicit subscribers.
        for resource in interested(self.audience.resources(service, name).await) {
            seen.insert(resource.clone());
            recipients.trusted.push(resource);
        }

        let contacts = self
            .auto_subscribed(call, config, affiliations, subscriptions)
            .await?;
        // Query concurrently, because the contacts' sessions can be on other cluster members.
        let queries = contacts
            .iter()
            .map(|contact| self.audience.resources(&contact.jid, name));
        let resources = join_all(queries).await;
        for (contact, resources) in contacts.into_iter().zip(resources) {
            let resources = interested(resources);
            if !resources.is_empty() {
                notified_contacts.insert(contact.jid);
            }
            for resource in resources {
                if seen.insert(resource.clone()) {
                    recipients.trusted.push(resource);
                }
            }
        }
        for subscription in subscriptions {
            let Ok(jid) = Jid::parse(&subscription.jid) else {
                continue;
            };
            // A contact who has also subscribed explicitly with a bare JID is already notified at the resources that want it.
            if jid.is_bare() && notified_contacts.contains(&jid.bare()) {
                continue;
            }
            if !self
                .is_entitled(call, config, subscription, affiliations)
                .await?
            {
                continue;
            }
            for jid in self.addresses(name, config, jid).await {
                if seen.insert(jid.clone()) {
                    recipients.others.push(jid);
                }
            }
        }
        Ok(recipients)
    }

    async fn auto_subscribed(
        &self,
        call: &Call<'_>,
        config: &NodeConfig,
        affiliations: &[PubsubRelation],
        subscriptions: &[PubsubRelation],
    ) -> Result<Vec<Contact>, Problem> {
        // Bookmarks and read positions are private and change often, and a shared group can add thousands of contacts.
        let is_own = |one: &PubsubRelation| one.jid == call.service.as_str();
        if config.access_model == AccessModel::Whitelist && affiliations.iter().all(is_own) {
            return Ok(Vec::new());
        }

        let mut contacts = self.audience.contacts(call.service).await?;
        contacts.retain(|contact| {
            rights_of(contact, affiliations, subscriptions, call.now).is_auto_subscribed(config)
        });
        Ok(contacts)
    }

    /// Whether an explicit subscription is active, wants notifications and is still allowed. Access is checked again, because the
    /// roster or the node's configuration may have changed since the user subscribed.
    async fn is_entitled(
        &self,
        call: &Call<'_>,
        config: &NodeConfig,
        subscription: &PubsubRelation,
        affiliations: &[PubsubRelation],
    ) -> Result<bool, Problem> {
        let service = call.service;
        let state = SubscriptionState::from_word(&subscription.state);
        if state != Some(SubscriptionState::Subscribed)
            || !Options::of(subscription).deliver
            || is_expired(subscription, call.now)
        {
            return Ok(false);
        }
        let Ok(jid) = Jid::parse(&subscription.jid) else {
            return Ok(false);
        };
        if jid.bare() == *service {
            return Ok(true);
        }
        let contact = self.audience.contact(service, &jid.bare()).await?;
        let own = std::slice::from_ref(subscription);
        Ok(rights_of(&contact, affiliations, own, call.now)
            .may_retrieve(config)
            .is_ok())
    }

    /// XEP-0163 §4.3.2: where notifications for a subscribed JID go. A bare JID is replaced by its resources with `+notify`, if
    /// there are any. Otherwise the JID itself is used, unless it is offline and the node notifies only online subscribers.
    async fn addresses(&self, name: &str, config: &NodeConfig, jid: Jid) -> Vec<Jid> {
        let available = self.audience.resources(&jid.bare(), name).await;
        let is_online = available
            .iter()
            .any(|(full, _)| jid.is_bare() || *full == jid);
        match interested(available) {
            interested if jid.is_bare() && !interested.is_empty() => interested,
            _ if config.presence_based_delivery && !is_online => Vec::new(),
            _ => vec![jid],
        }
    }

    /// Selects the nodes that send their last item on initial presence, so that no items of the others need to be read.
    pub async fn nodes_sending_last_item(
        &self,
        call: &Call<'_>,
        nodes: &[String],
    ) -> Result<Vec<String>, Problem> {
        let mut sending = Vec::new();
        for name in nodes {
            let node = self.find(call.service, name).await?;
            sending.extend(
                node.filter(|node| sends_last(&node.config))
                    .map(|node| node.name),
            );
        }
        Ok(sending)
    }

    /// XEP-0163 §4.3.4: the last items for a resource that has come online or gained access. `wanted` lists its `+notify`
    /// features without that suffix.
    pub async fn last_items(
        &self,
        call: &Call<'_>,
        to: &Jid,
        wanted: &[String],
    ) -> Result<Vec<Notice>, Problem> {
        let service = call.service;
        let wanted = &wanted[..wanted.len().min(MAX_WANTED_NODES)];
        if wanted.is_empty() {
            return Ok(Vec::new());
        }
        let entity = to.clone();
        let mut notices = Vec::new();
        for (name, item) in self
            .storage
            .pubsub_last_items(service.as_str(), wanted)
            .await?
        {
            let Some(node) = self.find(service, &name).await? else {
                continue;
            };
            let config = &node.config;
            if !sends_last(config) || has_expired(&node, item.at, call.now) {
                continue;
            }
            let rights = self.rights(call, &node, &entity).await?;
            let explicit = rights.subscription == SubscriptionState::Subscribed;
            if !(rights.is_auto_subscribed(config)
                || (explicit && rights.may_retrieve(config).is_ok()))
            {
                continue;
            }
            let message = last_item_message(service, &(call.token)(), &node, &item);
            notices.push(Notice {
                to: vec![entity.clone()],
                message,
            });
        }
        Ok(notices)
    }

    /// A page of the nodes in these accounts' PEP services that have an item, and that `to` wants.
    pub async fn find_last_items(
        &self,
        accounts: &[String],
        to: &Jid,
        wanted: &[String],
        after: i64,
    ) -> Result<Vec<LastItem>, eider_storage::Error> {
        let wanted = &wanted[..wanted.len().min(MAX_WANTED_NODES)];
        self.storage
            .pubsub_last_items_of_all(accounts, wanted, to.bare_str(), after)
            .await
    }

    /// Like [`Engine::shows`] for one result of [`Engine::find_last_items`], and usually without a query.
    pub async fn shows_found(&self, call: &Call<'_>, found: &LastItem) -> Result<bool, Problem> {
        if found.has_relation {
            return self.shows(call, &found.node.node).await;
        }
        let node = Node::read(found.node.clone())?;
        let rights = self
            .rights_as_contact(call, &node, &call.from.bare())
            .await?;
        Ok(rights.may_retrieve(&node.config).is_ok())
    }

    /// Like [`Engine::last_items`] for one result of [`Engine::find_last_items`], and usually without a query.
    pub async fn last_item_for(
        &self,
        call: &Call<'_>,
        found: &LastItem,
    ) -> Result<Option<Element>, Problem> {
        let node = Node::read(found.node.clone())?;
        if !sends_last(&node.config) {
            return Ok(None);
        }
        let (Some(item), false) = (&found.item, found.has_relation) else {
            let mut notices = self.last_items(call, call.from, &[node.name]).await?;
            return Ok(notices.pop().map(|notice| notice.message));
        };

        let rights = self
            .rights_as_contact(call, &node, &call.from.bare())
            .await?;
        let is_sent =
            rights.is_auto_subscribed(&node.config) && !has_expired(&node, item.at, call.now);
        Ok(is_sent.then(|| last_item_message(call.service, &(call.token)(), &node, item)))
    }
}

/// The resources that have the node's `+notify` feature, which is the flag in each pair.
fn interested(resources: Vec<(Jid, bool)>) -> Vec<Jid> {
    let wanted = resources.into_iter().filter(|(_, wants)| *wants);
    wanted.map(|(resource, _)| resource).collect()
}

/// Whether the node sends its last item to resources that come online.
fn sends_last(config: &NodeConfig) -> bool {
    config.send_last_published_item == SendLast::OnSubAndPresence
        && config.deliver_notifications
        && config.persist_items
}

/// The message that carries an item published earlier.
pub(crate) fn last_item_message(
    service: &BareJid,
    id: &str,
    node: &Node,
    item: &PubsubItem,
) -> Element {
    let mut shown = item.clone();
    if !node.config.deliver_payloads {
        shown.payload.clear();
    }
    let content = item_element(&shown, &node.config, ns::PUBSUB_EVENT);
    let event = items_event(&node.name, [content]);
    let kind = node.config.notification_type.as_str();
    let delay =
        Element::new("delay", ns::DELAY).with_attr("stamp", datetime::format_millis(item.at.0));
    event_message(service, id, kind, event).with_child(delay)
}

/// A contact's rights on a node, from rows that are already loaded.
fn rights_of(
    contact: &Contact,
    affiliations: &[PubsubRelation],
    subscriptions: &[PubsubRelation],
    now: Timestamp,
) -> Rights {
    let affiliation = affiliations.iter().find(|a| a.jid == contact.jid.as_str());
    let affiliation = affiliation.and_then(|found| Affiliation::from_word(&found.state));
    let subscribed = subscriptions.iter().any(|s| {
        s.state == SubscriptionState::Subscribed.as_str()
            && !is_expired(s, now)
            && Jid::parse(&s.jid).is_ok_and(|jid| jid.bare() == contact.jid)
    });
    Rights {
        affiliation: affiliation.unwrap_or(Affiliation::None),
        sees_presence: contact.sees_presence,
        groups: contact.groups.clone(),
        subscription: if subscribed {
            SubscriptionState::Subscribed
        } else {
            SubscriptionState::None
        },
        blocked: contact.blocked,
        subids: Vec::new(),
    }
}

//! XEP-0060 §7 and §8.5: publishing, retracting and purging items.
//!
//! The same code serves two kinds of service, which notify their subscribers differently. A *standalone* service has its own
//! domain. It *queues* each notification in the database together with the change, and a background task sends it. PEP, the
//! service of one account, stores no notifications. It determines the recipients during the request, and `push_notice` adds the
//! notification to the `Answer`, whose notices are sent after the result.
//!
//! Each operation here takes both paths, and at most one has an effect: `queued` returns `None` for PEP, and `recipients` is
//! empty for a standalone service.
//!
//! `call` is the request. `call.authority` has the rights and limits that apply to it, and `call.token` generates a random id.

use std::sync::Arc;

use bytes::Bytes;
use eider_storage::{
    Cause, PublishConditions, PublishOutcome, PubsubDeletion, PubsubItem, PubsubNotifications,
    PubsubRetention, PubsubStart, Retraction,
};
use eider_xmpp::element::Element;
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::pubsub::NewItem;

use crate::access::Rights;
use crate::config::{Amount, NodeConfig, NodeFull, pep_items_max};
use crate::dispatch::{Node, checked_name, stored};
use crate::fan_out::expiry;
use crate::key_backup::is_key_backup;
use crate::nodes::with_roster_owner;
use crate::notify::{
    event_message, item_element, items_event, message, push_notice, push_published, queued,
};
use crate::{Answer, Call, Engine, Problem, fan_out, form};

/// Attempts to find or create the node, which another session may create concurrently.
const CREATE_TRIES: usize = 2;
/// The outcome of publishing an item together with its node.
const FIRST_ITEM: PublishOutcome = PublishOutcome {
    replaced: false,
    trimmed: Vec::new(),
    has_relations: false,
};

impl Engine {
    /// §7.1: publishes an item and notifies the subscribers. `item` is `None` if the node only signals events. `options` are the
    /// preconditions of §7.1.5: configuration values that the node must have, or gets if it is created now.
    pub(crate) async fn publish(
        &self,
        call: &Call<'_>,
        name: &str,
        item: Option<NewItem>,
        options: Option<&Element>,
    ) -> Result<Answer, Problem> {
        checked_name(name)?;
        let preconditions = form::preconditions(options)?;
        let mut found = self.find(call.service, name).await?;
        let mut is_stored = false;
        if found.is_none() {
            found = self
                .start_node(call, name, &preconditions, item.as_ref())
                .await?;
            is_stored = found.is_some();
        }
        let (node, rights) = self
            .checked_or_created(call, name, found, &preconditions)
            .await?;
        rights.may_publish(&node.config)?;
        let config = &node.config;
        let payload = Self::checked_payload(call, config, item.as_ref())?;
        let given_id = item.as_ref().and_then(|item| item.id.clone());
        if let Some(id) = &given_id {
            checked_name(id)?;
        }
        let mut result = Element::new("publish", ns::PUBSUB).with_attr("node", name);
        let item = item.map(|_| PubsubItem {
            id: given_id.unwrap_or_else(|| (call.token)()),
            publisher: call.from.as_str().to_owned(),
            payload,
            at: call.now,
        });
        let content = item.as_ref().map(|item| {
            let mut shown = item.clone();
            if !config.deliver_payloads {
                shown.payload.clear();
            }
            item_element(&shown, config, ns::PUBSUB_EVENT)
        });
        let notification = message(call, config, items_event(name, content));
        if let Some(item) = &item {
            let id = item.id.as_str();
            result = result.with_child(Element::new("item", ns::PUBSUB).with_attr("id", id));
        }
        let outcome = if is_stored && let Some(item) = &item {
            self.record_withdrawal(call, &node, item).await;
            Some(FIRST_ITEM)
        } else {
            let may_replace = rights.may_change_any_item();
            self.store_item(call, &node, item.as_ref(), may_replace, &notification)
                .await?
        };
        self.publishes.inc();
        let mut answer = Answer::with_payload(ns::PUBSUB, [result]);
        self.announce(call, &node, outcome, notification, &mut answer)
            .await?;
        Ok(answer)
    }

    /// Adds the notifications of a publication to its answer. `outcome` is `None` if no item was stored.
    async fn announce(
        &self,
        call: &Call<'_>,
        node: &Node,
        outcome: Option<PublishOutcome>,
        notification: Element,
        answer: &mut Answer,
    ) -> Result<(), Problem> {
        // Read positions are published all the time, to nodes that have no relations to read.
        let recipients = match &outcome {
            Some(outcome) if !outcome.has_relations => {
                self.recipients_by(call, node, &[], &[]).await?
            }
            _ => self.recipients(call, node).await?,
        };
        let trimmed = outcome.map(|outcome| outcome.trimmed).unwrap_or_default();
        // `trimmed` lists the older items that were removed to make room. With PEP, the same recipients get a retraction for them
        // after the new item. For a standalone service, `store_item` has already queued it.
        let retracted = notifies_trimmed(&node.config).filter(|()| !trimmed.is_empty());
        let retracted = retracted.map(|()| retraction(call, node)(&trimmed));
        let everybody: Vec<Jid> = match retracted {
            Some(_) => recipients
                .trusted
                .iter()
                .chain(&recipients.others)
                .cloned()
                .collect(),
            None => Vec::new(),
        };
        // The `trusted` recipients, the account and its presence subscribers, are also told which resource has published.
        push_published(answer, recipients, call.from, notification);
        if let Some(retracted) = retracted {
            push_notice(answer, everybody, retracted);
        }
        Ok(())
    }

    /// Creates a PEP node together with its owner's first item, in one write. Returns `None` for any other request, and for one
    /// that would fail, whose error the general path determines.
    async fn start_node(
        &self,
        call: &Call<'_>,
        name: &str,
        preconditions: &form::Fields,
        item: Option<&NewItem>,
    ) -> Result<Option<Node>, Problem> {
        let authority = &call.authority;
        if authority.is_standalone()
            || is_key_backup(call, name)
            || !authority.may_create
            || !authority.is_owner(&call.from.bare())
        {
            return Ok(None);
        }
        let Ok(config) = authority
            .defaults_of(name)
            .created_with(&form::submitted(preconditions))
        else {
            return Ok(None);
        };
        let config = with_roster_owner(call, config);
        let id = item.and_then(|item| item.id.clone());
        let (Some(id), Ok(payload)) = (id, Self::checked_payload(call, &config, item)) else {
            return Ok(None);
        };
        let limits = retention(call, name, &config);
        let is_plain = limits.items > 0 && limits.seconds.is_none() && !config.is_collection();
        let is_valid = checked_name(&id).is_ok()
            && Self::checked_type(call, &config).is_ok()
            && config.check(&form::submitted(preconditions)).is_ok();
        if !is_plain || !is_valid {
            return Ok(None);
        }

        let start = PubsubStart {
            service: call.service.as_str().to_owned(),
            node: name.to_owned(),
            config: stored(&config).to_vec(),
            item: PubsubItem {
                id,
                publisher: call.from.as_str().to_owned(),
                payload,
                at: call.now,
            },
            nodes_max: authority.limits.max_nodes,
            bytes_max: authority.limits.max_bytes,
        };
        let started = self.storage.pubsub_start(start).await?;
        started.map(Node::read).transpose()
    }

    /// The node to publish to. If none was `found`, it is created if the requester may create nodes (§7.1.4, §7.1.5).
    async fn checked_or_created(
        &self,
        call: &Call<'_>,
        name: &str,
        mut found: Option<Node>,
        preconditions: &form::Fields,
    ) -> Result<(Node, Rights), Problem> {
        let fields = form::submitted(preconditions);
        for _ in 0..CREATE_TRIES {
            if let Some(node) = found {
                let rights = self.rights(call, &node, call.from).await?;
                rights.may_publish(&node.config)?;
                if node.config.is_collection() {
                    return Err(Problem::Unsupported("publish"));
                }
                node.config.check(&fields).map_err(precondition)?;
                return Ok((node, rights));
            }
            if !call.authority.may_create {
                return Err(Problem::NotFound);
            }
            let defaults = call.authority.defaults_of(name);
            let config = defaults.created_with(&fields).map_err(precondition)?;
            match self
                .create_node(call, name, &with_roster_owner(call, config))
                .await
            {
                // Whoever has created the node, the next iteration checks the rights and preconditions.
                Ok(()) | Err(Problem::Exists) => {}
                Err(other) => return Err(other),
            }
            found = self.find(call.service, name).await?;
        }
        Err(Problem::NotFound)
    }

    /// Stores a new node. In a standalone service the requester becomes its owner, whereas a PEP node belongs to the account.
    pub(crate) async fn create_node(
        &self,
        call: &Call<'_>,
        name: &str,
        config: &NodeConfig,
    ) -> Result<(), Problem> {
        Self::checked_type(call, config)?;
        let (service, bytes) = (call.service.as_str(), stored(config));
        let (limit, now) = (call.authority.limits.max_nodes, call.now);
        let created = if call.authority.is_standalone() {
            let owner = call.from.bare();
            let storage = &self.storage;
            storage
                .pubsub_create_for(service, name, &bytes, owner.as_str(), limit, now)
                .await
        } else {
            self.storage
                .pubsub_create(service, name, &bytes, limit, now)
                .await
        };
        match created {
            Ok(()) => Ok(()),
            Err(eider_storage::Error::Full(_)) => Err(Problem::TooManyNodes),
            // For PEP, storage reports the same error for an existing node and for too many nodes.
            Err(eider_storage::Error::Conflict(_)) => match self.find(call.service, name).await? {
                Some(_) => Err(Problem::Exists),
                None => Err(Problem::TooManyNodes),
            },
            Err(error) => Err(error.into()),
        }
    }

    /// §7.1.3: validates the item against the node's configuration, and returns the payload to store. A node that neither stores
    /// items nor delivers payloads only signals events, so a publication to it must have no item.
    fn checked_payload(
        call: &Call<'_>,
        config: &NodeConfig,
        item: Option<&NewItem>,
    ) -> Result<Bytes, Problem> {
        let Some(item) = item else {
            return match (config.persist_items, config.deliver_payloads) {
                (true, _) => Err(Problem::ItemRequired),
                (false, true) => Err(Problem::PayloadRequired),
                (false, false) => Ok(Bytes::new()),
            };
        };
        if !config.persist_items && !config.deliver_payloads {
            return Err(Problem::ItemForbidden);
        }
        let payload = match item.payloads.as_slice() {
            [] if config.deliver_payloads => return Err(Problem::PayloadRequired),
            [] => return Ok(Bytes::new()),
            [payload] => payload.to_xml(),
            _ => return Err(Problem::InvalidPayload),
        };
        let limit = config
            .max_payload_size
            .or_max(call.authority.limits.max_payload_bytes);
        if payload.len() > limit as usize {
            return Err(Problem::PayloadTooBig);
        }
        Ok(Bytes::from(payload))
    }

    /// Stores the item, if the node persists items, and its queued notification. Returns `None` if no item was stored.
    async fn store_item(
        &self,
        call: &Call<'_>,
        node: &Node,
        item: Option<&PubsubItem>,
        may_replace_others: bool,
        notification: &Element,
    ) -> Result<Option<PublishOutcome>, Problem> {
        let (service, config) = (call.service.as_str(), &node.config);
        // A stored notification can be delivered late. If items expire, it may get a rule (XEP-0079) to drop it when its item has
        // expired.
        let expiry = expiry(config, call.now).filter(|_| item.is_some());
        let notification = notification.clone().with_children(expiry);
        let queued = queued(call, config, Some(&notification));
        let limits = retention(call, &node.name, config);
        // With no item to store, only queue the notification. `pubsub_notify` returns false if the node has been deleted.
        let Some(item) = item.filter(|_| limits.items > 0) else {
            if let Some(queued) = queued {
                let is_queued = self
                    .storage
                    .pubsub_notify(service, node.id, &queued)
                    .await?;
                return is_queued.then_some(None).ok_or(Problem::NotFound);
            }
            return Ok(None);
        };
        if config.publish_node_full == NodeFull::Reject || call.authority.is_ban_list(&node.name) {
            self.check_capacity(call, node, item).await?;
        }
        let queued = queued.map(|queued| PubsubNotifications {
            message: queued.into(),
            // Only storage knows which items it removes to make room, so it gets a function that builds their retraction.
            retraction: notifies_trimmed(config).map(|()| {
                let retraction = retraction(call, node);
                Arc::new(move |ids: &[String]| fan_out::stored(&retraction(ids)).into())
                    as Retraction
            }),
        });
        let conditions = PublishConditions {
            retention: limits,
            // Storage applies the limits only if the node's configuration still has this version, because outdated limits could
            // delete too much.
            version: node.version,
            service_bytes: self.charge_quota(call, &node.name, item).await?,
            replaces_others: may_replace_others,
        };
        let written = self.write_item(call, node, item, conditions, queued.as_ref());
        let outcome = written.await?;
        self.record_withdrawal(call, node, item).await;
        Ok(Some(outcome))
    }

    /// §7.1.3.4: refuses a new item if the node is full. An existing item can still be replaced.
    async fn check_capacity(
        &self,
        call: &Call<'_>,
        node: &Node,
        item: &PubsubItem,
    ) -> Result<(), Problem> {
        let count = self.storage.pubsub_item_count(node.id).await?;
        if count < u64::from(capacity(call, &node.name, &node.config)) {
            return Ok(());
        }

        let (service, ids) = (call.service.as_str(), std::slice::from_ref(&item.id));
        let existing = self.storage.pubsub_items_by_id(service, &node.name, ids);
        if existing.await?.is_empty() {
            return Err(Problem::NodeFull);
        }
        Ok(())
    }

    async fn write_item(
        &self,
        call: &Call<'_>,
        node: &Node,
        item: &PubsubItem,
        mut conditions: PublishConditions,
        queued: Option<&PubsubNotifications>,
    ) -> Result<PublishOutcome, Problem> {
        let (storage, service) = (&self.storage, call.service.as_str());
        let write = |conditions| storage.pubsub_publish(service, node.id, item, conditions, queued);
        let mut written = write(conditions).await;

        // Storage adds up all nodes. Few accounts reach their limit, so only then is the size of the backup read.
        let is_full = matches!(written, Err(eider_storage::Error::Full(_)));
        if is_full && !call.authority.is_standalone() {
            let backup_bytes = self.key_backup_bytes(call).await?;
            if backup_bytes > 0 {
                conditions.service_bytes = conditions.service_bytes.saturating_add(backup_bytes);
                written = write(conditions).await;
            }
        }

        match written {
            Ok(written) => written.ok_or(Problem::NotFound),
            // The id belongs to another publisher's item.
            Err(eider_storage::Error::Conflict(_)) => Err(Problem::Forbidden),
            Err(eider_storage::Error::Full(_)) if !call.authority.is_standalone() => {
                Err(Problem::TooManyBytes)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Charges the item to a standalone service's quota. Returns the limit on the service's total bytes that storage must
    /// enforce: the account's limit for PEP, and none (`u64::MAX`) for a standalone service or a backup of message keys, which
    /// have been checked here.
    async fn charge_quota(
        &self,
        call: &Call<'_>,
        node: &str,
        item: &PubsubItem,
    ) -> Result<u64, Problem> {
        if is_key_backup(call, node) {
            self.check_key_backup(call, node, item).await?;
            return Ok(u64::MAX);
        }
        let limit = call.authority.limits.max_bytes;
        if !call.authority.is_standalone() {
            return Ok(limit);
        }
        let taken = self.quotas.take(
            &*self.storage,
            call.service,
            item.payload.len() as u64,
            limit,
            call.now,
        );
        if taken.await? {
            Ok(u64::MAX)
        } else {
            Err(Problem::TooManyBytes)
        }
    }

    /// §7.2: deletes items from a node.
    pub(crate) async fn retract(
        &self,
        call: &Call<'_>,
        name: &str,
        ids: &[String],
        notify: bool,
    ) -> Result<Answer, Problem> {
        let (node, rights) = self.node(call, name).await?;
        if !node.config.persist_items {
            return Err(Problem::Unsupported("persistent-items"));
        }
        let service = call.service.as_str();
        let items = self.storage.pubsub_items_by_id(service, name, ids).await?;
        // First check the right to retract one's own items, so that a requester without it cannot learn which items exist.
        rights.may_retract(&node.config, true)?;
        for item in &items {
            let publisher = Jid::parse(&item.publisher).map(|jid| jid.bare());
            let own = publisher.is_ok_and(|publisher| publisher == call.from.bare());
            rights.may_retract(&node.config, own)?;
        }
        let notification = (notify || node.config.notify_retract).then(|| {
            let existing: Vec<String> = items.into_iter().map(|item| item.id).collect();
            retraction(call, &node)(&existing)
        });
        let to_queue = queued(call, &node.config, notification.as_ref());
        let retracted = self
            .storage
            .pubsub_retract(service, node.id, ids, to_queue.as_deref());
        let retracted = retracted.await?;
        if retracted.is_empty() {
            return Err(Problem::NotFound);
        }
        self.record_deletion(call, &node, PubsubDeletion::Items(&retracted))
            .await;
        let mut answer = Answer::default();
        if let Some(notification) = notification {
            push_notice(
                &mut answer,
                self.recipients(call, &node).await?.all(),
                notification,
            );
        }
        Ok(answer)
    }

    /// §8.5: deletes all items of a node.
    pub(crate) async fn purge(&self, call: &Call<'_>, name: &str) -> Result<Answer, Problem> {
        let node = self.owned_node(call, name).await?;
        if !node.config.persist_items {
            return Err(Problem::Unsupported("persistent-items"));
        }
        let notification = node.config.notify_retract.then(|| {
            let purged = Element::new("purge", ns::PUBSUB_EVENT).with_attr("node", name);
            message(call, &node.config, purged)
        });
        let to_queue = queued(call, &node.config, notification.as_ref());
        self.storage
            .pubsub_purge(
                call.service.as_str(),
                node.id,
                to_queue.as_deref(),
                Cause::Request,
            )
            .await?;
        self.record_deletion(call, &node, PubsubDeletion::AllItems)
            .await;
        let mut answer = Answer::default();
        if let Some(notification) = notification {
            push_notice(
                &mut answer,
                self.recipients(call, &node).await?.all(),
                notification,
            );
        }
        Ok(answer)
    }
}

/// Reports an unknown or invalid field as a failed precondition.
fn precondition(error: crate::config::Error) -> Problem {
    use crate::config::Error;
    match error {
        Error::Unknown(var) | Error::Value(var) | Error::Precondition(var) => {
            Problem::Precondition(var)
        }
        Error::AccessModel => Problem::AccessModel,
    }
}

/// The number of items at which the node is full.
fn capacity(call: &Call<'_>, node: &str, config: &NodeConfig) -> u32 {
    if !config.persist_items {
        return 0;
    }

    let mut items_max = call.authority.limits.max_items;
    if !call.authority.is_standalone() {
        items_max = pep_items_max(node, items_max);
    }
    config.max_items.or_max(items_max)
}

/// The node's retention limits.
pub(crate) fn retention(call: &Call<'_>, node: &str, config: &NodeConfig) -> PubsubRetention {
    let mut items = capacity(call, node, config);
    // A ban list keeps the excess that a lowered limit or concurrent publications leave.
    if items > 0 && call.authority.is_ban_list(node) {
        items = u32::MAX;
    }

    PubsubRetention {
        items,
        seconds: match config.item_expire {
            Amount::Max => None,
            Amount::Of(seconds) => Some(seconds),
        },
    }
}

/// Returns a function that builds the notification for retracted item ids. It owns its data, so that it can be passed to storage.
fn retraction(
    call: &Call<'_>,
    node: &Node,
) -> impl Fn(&[String]) -> Element + Send + Sync + 'static {
    let (service, id, name) = (call.service.clone(), (call.token)(), node.name.clone());
    let kind = node.config.notification_type.as_str();
    move |ids| {
        let retract =
            |id: &String| Element::new("retract", ns::PUBSUB_EVENT).with_attr("id", id.as_str());
        event_message(
            &service,
            &id,
            kind,
            items_event(&name, ids.iter().map(retract)),
        )
    }
}

/// §7.1.2.5: `Some` if subscribers are notified of items that are removed to make room. A node for a single item only replaces
/// that item, and sends no retraction.
fn notifies_trimmed(config: &NodeConfig) -> Option<()> {
    let notifies = config.notify_retract
        && config.publish_node_full == NodeFull::RetractOldest
        && config.max_items != Amount::Of(1);
    notifies.then_some(())
}

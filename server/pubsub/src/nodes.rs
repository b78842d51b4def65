//! XEP-0060 §8.1 to §8.4: creating, configuring and deleting nodes.
//!
//! The same code serves an account's own nodes (PEP) and a host's *standalone* pubsub service. A `Call` is one request, and its
//! `authority` has the requester's rights, the limits and the kind of service.
//!
//! The two kinds send notifications in different ways, and each function prepares both. For PEP, `recipients` lists the
//! addresses, and `push_notice` adds the notification to the `Answer`, for the caller to send. A standalone node can have any
//! number of subscribers, so `queued` serialises the notification, which is stored with the change and sent by a background task.
//! Only one way has an effect: `recipients` is empty on a standalone service, and `queued` returns `None` for PEP.
//!
//! Only a standalone service has *collections* (XEP-0248), which are nodes that contain other nodes. A *move* changes a node's
//! parent. `moves` derives them from a form's `COLLECTION` (parent) and `CHILDREN` fields. Its last argument names the event that
//! the node's new parent announces.

use std::collections::BTreeSet;

use eider_storage::{Cause, PubsubDeletion, PubsubExtraChanges, PubsubMove};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;

use crate::collections::{CHILDREN, COLLECTION, Hierarchy};
use crate::config::{AccessModel, NODE_TYPE, NodeConfig, SendLast};
use crate::dispatch::{Node, checked_name, stored};
use crate::notify::{event_message, message, push_notice, queued};
use crate::publish::retention;
use crate::{Answer, Call, Engine, Problem, fan_out, form};

impl Engine {
    /// §8.1: creates a node, with a generated name if none is given.
    pub(crate) async fn create(
        &self,
        call: &Call<'_>,
        name: Option<String>,
        form: Option<&Element>,
    ) -> Result<Answer, Problem> {
        if !call.authority.may_create {
            return Err(Problem::Forbidden);
        }
        let fields = match form {
            Some(form) => form::submission(form, ns::PUBSUB_NODE_CONFIG)?.unwrap_or_default(),
            None => Vec::new(),
        };
        let (name, instant) = match name {
            Some(name) => (name, false),
            None => ((call.token)(), true),
        };
        let defaults = call.authority.defaults_of(&name);
        // `submit` returns a copy of a configuration with the form's values applied.
        let config = with_roster_owner(call, defaults.submit(&form::submitted(&fields))?);
        checked_name(&name)?;
        self.create_node(call, &name, &config).await?;
        self.place_new_node(call, &name, &fields).await?;
        // The result names the node only if the service has chosen the name, for an *instant* node (§8.1.2).
        let created = Element::new("create", ns::PUBSUB).with_attr("node", name);
        Ok(if instant {
            Answer::with_payload(ns::PUBSUB, [created])
        } else {
            Answer::default()
        })
    }

    /// XEP-0248 §7.2.1: gives a new node the parent and children in its form. Deletes the node if that fails.
    async fn place_new_node(
        &self,
        call: &Call<'_>,
        name: &str,
        fields: &form::Fields,
    ) -> Result<(), Problem> {
        if !fields
            .iter()
            .any(|(var, _)| [COLLECTION, CHILDREN].contains(&&**var))
        {
            return Ok(());
        }
        let node = self.existing(call.service, name).await?;
        let moved = match self.moves(call, &node, fields, "create").await {
            Ok(moves) if moves.is_empty() => Ok(()),
            Ok(moves) => self.write(call, &node, None, &moves).await,
            Err(problem) => Err(problem),
        };
        if moved.is_err() {
            let service = call.service.as_str();
            self.storage
                .pubsub_delete(service, node.id, None, Cause::Request)
                .await?;
        }
        moved
    }

    /// Stores a node's configuration, together with the moves between collections and the notification to queue, if any. It fails
    /// if the stored node no longer has the `version` that was read.
    async fn write(
        &self,
        call: &Call<'_>,
        node: &Node,
        notification: Option<&[u8]>,
        moves: &[PubsubMove],
    ) -> Result<(), Problem> {
        let (service, bytes) = (call.service.as_str(), stored(&node.config));
        let (version, limits) = (node.version, retention(call, &node.name, &node.config));
        let extra = PubsubExtraChanges {
            notification,
            moves,
        };
        let written = self
            .storage
            .pubsub_configure(service, node.id, &bytes, version, limits, extra);
        match written.await {
            Ok(_) => Ok(()),
            // Another request configured the node between reading and writing.
            Err(eider_storage::Error::Conflict(_)) => Err(Problem::NotAcceptable),
            Err(eider_storage::Error::Impossible(_)) => Err(Problem::InvalidHierarchy),
            Err(eider_storage::Error::Full(_)) => Err(Problem::CollectionFull),
            Err(error) => Err(error.into()),
        }
    }

    /// XEP-0248 §7.1.3.1: refuses a collection node on an account (PEP).
    pub(crate) fn checked_type(call: &Call<'_>, config: &NodeConfig) -> Result<(), Problem> {
        if config.is_collection() && !call.authority.is_standalone() {
            Err(Problem::Unsupported("collections"))
        } else {
            Ok(())
        }
    }

    /// §8.2.2: returns a node's configuration form.
    pub(crate) async fn configuration(
        &self,
        call: &Call<'_>,
        name: &str,
    ) -> Result<Answer, Problem> {
        let node = self.owned_node(call, name).await?;
        let hierarchy = self.hierarchy(call, &node).await?;
        let groups = self.audience.groups(&call.from.bare()).await?;
        let configure = Element::new("configure", ns::PUBSUB_OWNER)
            .with_attr("node", name)
            .with_child(form::configuration(
                &node.config,
                hierarchy.as_ref(),
                &groups,
            ));
        Ok(Answer::with_payload(ns::PUBSUB_OWNER, [configure]))
    }

    /// §8.2.4: applies a submitted configuration form.
    pub(crate) async fn configure(
        &self,
        call: &Call<'_>,
        name: &str,
        form: &Element,
    ) -> Result<Answer, Problem> {
        let before = self.owned_node(call, name).await?;
        // `None` means that the form was cancelled.
        let Some(fields) = form::submission(form, ns::PUBSUB_NODE_CONFIG)? else {
            return Ok(Answer::default());
        };
        let mut config = before.config.submit(&form::submitted(&fields))?;
        Self::checked_type(call, &config)?;
        if before.config.is_collection() && !config.is_collection() {
            return Err(Problem::InvalidHierarchy);
        }
        let access_changed = config.changes_access(&before.config);
        if access_changed {
            config = with_roster_owner(call, config);
        }
        let is_changed = config != before.config;
        let node = Node { config, ..before };
        let moves = self.moves(call, &node, &fields, "associate").await?;
        if !is_changed && moves.is_empty() {
            return Ok(Answer::default());
        }
        let config = &node.config;
        let notification = config.notify_config.then(|| {
            let mut changed =
                Element::new("configuration", ns::PUBSUB_EVENT).with_attr("node", name);
            if config.deliver_payloads {
                changed.push(form::result(config));
            }
            message(call, config, changed)
        });
        // Subscribers may have lost access. A standalone service removes them while it processes a queued event, so it queues an
        // empty one if there is no notification. For PEP, `recheck_all` does that below, before the recipients are listed.
        let to_queue = queued(call, config, notification.as_ref())
            .or_else(|| call.authority.is_standalone().then(Vec::new));
        self.write(call, &node, to_queue.as_deref(), &moves).await?;
        let mut answer = Answer::default();
        if access_changed {
            self.recheck_all(call, &node, &mut answer).await?;
        }
        if let Some(notification) = notification {
            push_notice(
                &mut answer,
                self.recipients(call, &node).await?.all(),
                notification,
            );
        }
        if access_changed {
            self.send_last_after_opening(call, &node, &mut answer)
                .await?;
        }
        Ok(answer)
    }

    /// §12.2, fifth case: after a PEP node's access rules have changed, sends its last item to everybody who now gets its
    /// notifications, except the account itself. This applies only to access models that need no owner's approval or whitelist.
    /// On a standalone service there are no `recipients`, so nothing is sent.
    async fn send_last_after_opening(
        &self,
        call: &Call<'_>,
        node: &Node,
        answer: &mut Answer,
    ) -> Result<(), Problem> {
        let opened = matches!(
            node.config.access_model,
            AccessModel::Open | AccessModel::Presence | AccessModel::Roster
        );
        if !opened || node.config.send_last_published_item != SendLast::OnSubAndPresence {
            return Ok(());
        }
        let Some(notification) = self.last_item_notification(call, node).await? else {
            return Ok(());
        };
        let mut to = self.recipients(call, node).await?.all();
        to.retain(|jid| jid.bare() != *call.service);
        push_notice(answer, to, notification);
        Ok(())
    }

    /// §8.4: deletes a node and notifies its subscribers.
    pub(crate) async fn delete(
        &self,
        call: &Call<'_>,
        name: &str,
        redirect: Option<String>,
    ) -> Result<Answer, Problem> {
        let node = self.owned_node(call, name).await?;
        // List the recipients first, because their subscriptions are deleted with the node.
        let mut to = self.recipients(call, &node).await?.all();
        to.extend(self.pending_subscribers(call, name).await?);
        let notification = node.config.notify_delete.then(|| {
            let redirect = redirect
                .map(|uri| Element::new("redirect", ns::PUBSUB_EVENT).with_attr("uri", uri));
            let deleted = Element::new("delete", ns::PUBSUB_EVENT)
                .with_attr("node", name)
                .with_children(redirect);
            message(call, &node.config, deleted)
        });
        let to_queue = queued(call, &node.config, notification.as_ref());
        let deleted = self.storage.pubsub_delete(
            call.service.as_str(),
            node.id,
            to_queue.as_deref(),
            Cause::Request,
        );
        if !deleted.await? {
            return Err(Problem::NotFound);
        }
        self.record_deletion(call, &node, PubsubDeletion::Node)
            .await;
        let mut answer = Answer::default();
        if let Some(notification) = notification {
            push_notice(&mut answer, to, notification);
        }
        Ok(answer)
    }
}

/// Records whose roster decides on access to a node. A standalone service has no roster of its own, so it uses that of the
/// requester, who is setting the access rules. PEP always uses the account's, and records nothing.
pub(crate) fn with_roster_owner(call: &Call<'_>, config: NodeConfig) -> NodeConfig {
    let requester = || call.from.bare_str().to_owned();
    NodeConfig {
        roster_of: call.authority.is_standalone().then(requester),
        ..config
    }
}

/// The serialised headline message that announces a node's deletion.
pub fn deletion_notification(service: &BareJid, id: &str, node: &str) -> Vec<u8> {
    let deleted = Element::new("delete", ns::PUBSUB_EVENT).with_attr("node", node);
    fan_out::stored(&event_message(service, id, "headline", deleted))
}

/// §8.3, XEP-0248 §7.3: returns the default configuration form for a new leaf node or collection.
pub(crate) fn default_configuration(
    call: &Call<'_>,
    node_type: Option<&str>,
    groups: &BTreeSet<String>,
) -> Result<Answer, Problem> {
    if !call.authority.may_create {
        return Err(Problem::Forbidden);
    }
    let wanted = node_type.map(|word| (NODE_TYPE, vec![word]));
    let wanted: Vec<_> = wanted.into_iter().collect();
    let config = call.authority.defaults.submit(&wanted)?;
    Engine::checked_type(call, &config)?;
    let hierarchy = call.authority.is_standalone().then(Hierarchy::default);
    let form = form::configuration(&config, hierarchy.as_ref(), groups);
    let default = Element::new("default", ns::PUBSUB_OWNER).with_child(form);
    Ok(Answer::with_payload(ns::PUBSUB_OWNER, [default]))
}

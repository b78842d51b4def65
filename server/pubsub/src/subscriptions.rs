//! XEP-0060 §5.6 and §6.1 to §6.4: the subscriber's requests to subscribe, unsubscribe, list subscriptions and set their options.

use bytes::Bytes;
use eider_storage::{PubsubRelation, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::{boolean, datetime, ns};
use serde::{Deserialize, Serialize};

use crate::access::SubscriptionState;
use crate::config::{SendLast, words};
use crate::dispatch::{Node, relation};
use crate::notify::{event_message, push_notice};
use crate::{Answer, Call, Engine, Problem, form};

words! {
    /// XEP-0248 §6.1: which events of its nodes a subscription to a collection gets.
    SubscriptionType {
        /// Events about items.
        Items = "items",
        /// Events about the nodes and their configuration.
        Nodes = "nodes",
        /// Both.
        All = "all",
    }
}

/// The options of a subscription. All except `ends_at` are stored as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Options {
    /// Notifications are wanted.
    pub deliver: bool,
    /// The subscription type, for a collection. The field's name is part of the stored JSON.
    pub told: SubscriptionType,
    /// How many levels below a collection are included. `None` means all.
    pub depth: Option<u32>,
    /// §12.19: when the subscription expires, if ever.
    #[serde(skip)]
    pub ends_at: Option<Timestamp>,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            deliver: true,
            told: SubscriptionType::Nodes,
            depth: Some(1),
            ends_at: None,
        }
    }
}

/// XEP-0248 §6.1: a number or `all`.
fn depth(values: &[String]) -> Result<Option<u32>, Problem> {
    match values.first().map(String::as_str) {
        Some("all") => Ok(None),
        Some(number) => number
            .parse()
            .map(Some)
            .map_err(|_| Problem::InvalidOptions),
        None => Err(Problem::InvalidOptions),
    }
}

fn boolean(values: &[String]) -> Result<bool, Problem> {
    let value = values.first().and_then(|text| boolean::parse(text));
    value.ok_or(Problem::InvalidOptions)
}

/// Parses an expiry time, which must be in the future. An empty value means no expiry.
fn parse_expiry(values: &[String], now: Timestamp) -> Result<Option<Timestamp>, Problem> {
    let given = values.first().filter(|value| !value.is_empty());
    let end = given.map(|value| datetime::parse(value)).transpose();
    let end = end.map_err(|_| Problem::InvalidOptions)?.map(Timestamp);
    match end {
        Some(end) if end <= now => Err(Problem::InvalidOptions),
        end => Ok(end),
    }
}

/// Whether the subscription has expired.
pub(crate) fn is_expired(subscription: &PubsubRelation, now: Timestamp) -> bool {
    subscription.ends_at.is_some_and(|end| end <= now)
}

impl Options {
    /// Reads a subscription's options, or returns the defaults if they cannot be parsed.
    pub(crate) fn of(subscription: &PubsubRelation) -> Options {
        let stored = &subscription.options;
        // Most subscriptions have no options. Skip the parser, which would build an error for each.
        let stored = (!stored.is_empty()).then(|| serde_json::from_slice(stored).ok());
        Options {
            ends_at: subscription.ends_at,
            ..stored.flatten().unwrap_or_default()
        }
    }

    /// Whether these options include an item or node event that occurs this far below the collection.
    pub(crate) fn covers(&self, is_about_items: bool, levels_below: u32) -> bool {
        let is_wanted = match self.told {
            SubscriptionType::All => true,
            SubscriptionType::Items => is_about_items,
            SubscriptionType::Nodes => !is_about_items,
        };
        is_wanted && self.depth.is_none_or(|depth| levels_below <= depth)
    }

    /// XEP-0248 §6.1.3: whether both have the same type but different depths, so that one includes the other.
    fn overlaps(&self, other: &Options) -> bool {
        self.told == other.told && self.depth != other.depth
    }

    /// Returns the subscription with these options.
    fn apply_to(&self, subscription: PubsubRelation) -> PubsubRelation {
        let without_expiry = Options {
            ends_at: None,
            ..self.clone()
        };
        let stored = if without_expiry == Options::default() {
            Vec::new()
        } else {
            serde_json::to_vec(self).expect("options have only plain fields")
        };
        PubsubRelation {
            options: Bytes::from(stored),
            ends_at: self.ends_at,
            ..subscription
        }
    }

    /// Returns these options with a submitted form applied, or `None` if it was cancelled. Digests are not supported.
    fn submit(
        &self,
        form: &Element,
        node: &Node,
        now: Timestamp,
    ) -> Result<Option<Options>, Problem> {
        let submission = form::submission(form, ns::PUBSUB_SUBSCRIBE_OPTIONS);
        let Some(fields) = submission.map_err(|_| Problem::InvalidOptions)? else {
            return Ok(None);
        };
        let (mut updated, is_collection) = (self.clone(), node.config.is_collection());
        for (var, values) in &fields {
            match var.as_str() {
                form::SUBSCRIPTION_TYPE if is_collection => {
                    let kind = values
                        .first()
                        .and_then(|word| SubscriptionType::from_word(word));
                    updated.told = kind.ok_or(Problem::InvalidOptions)?;
                }
                form::DEPTH if is_collection => updated.depth = depth(values)?,
                "pubsub#deliver" => updated.deliver = boolean(values)?,
                "pubsub#expire" => updated.ends_at = parse_expiry(values, now)?,
                "pubsub#digest" if boolean(values)? => return Err(Problem::InvalidOptions),
                _ => {}
            }
        }
        Ok(Some(updated))
    }
}

/// A `<subscription/>` element. In an owner's list it has no `node`, because the enclosing element names the node.
pub(crate) fn entry(namespace: &'static str, subscription: &PubsubRelation) -> Element {
    let subid = Some(subscription.subid.as_str()).filter(|id| !id.is_empty());
    let node = (namespace != ns::PUBSUB_OWNER).then_some(subscription.node.as_str());
    Element::new("subscription", namespace)
        .with_attr_opt("node", node)
        .with_attr("jid", subscription.jid.as_str())
        .with_attr("subscription", subscription.state.as_str())
        .with_attr_opt("subid", subid)
}

/// §12.14: the message that reports a subscription's state to the subscriber or an owner.
pub(crate) fn state_message(service: &BareJid, id: &str, subscription: &PubsubRelation) -> Element {
    event_message(
        service,
        id,
        "headline",
        entry(ns::PUBSUB_EVENT, subscription),
    )
}

/// The subscriber's JID, which must be the requester's own.
fn own_jid(call: &Call<'_>, jid: Option<&str>, mismatch_error: Problem) -> Result<Jid, Problem> {
    let jid = Jid::parse(jid.ok_or(Problem::JidRequired)?).map_err(|_| Problem::InvalidJid)?;
    if jid.bare() != call.from.bare() {
        return Err(mismatch_error);
    }
    Ok(jid)
}

/// Whether two rows are duplicates of one subscription. Concurrent requests and Eider 0.1 create such rows, and the id of each
/// is valid.
pub(crate) fn is_duplicate(a: &PubsubRelation, b: &PubsubRelation) -> bool {
    a.jid == b.jid && a.node == b.node && Options::of(a) == Options::of(b)
}

/// The first row of each subscription. The rows of one JID at one node must be adjacent.
pub(crate) fn distinct<'a>(
    rows: impl Iterator<Item = &'a PubsubRelation>,
) -> Vec<&'a PubsubRelation> {
    let mut first_rows: Vec<&PubsubRelation> = Vec::new();
    for row in rows {
        let mut same_subscriber = first_rows
            .iter()
            .rev()
            .take_while(|earlier| earlier.jid == row.jid && earlier.node == row.node);
        if !same_subscriber.any(|earlier| is_duplicate(earlier, row)) {
            first_rows.push(row);
        }
    }
    first_rows
}

/// §6.2.3: the rows of the subscription that a request refers to. There is at least one.
pub(crate) fn select_rows(
    mut rows: Vec<PubsubRelation>,
    subid: Option<&str>,
) -> Result<Vec<PubsubRelation>, Problem> {
    let first = rows.first().ok_or(Problem::NotSubscribed)?;
    let selected = match subid {
        Some(id) => rows.iter().find(|row| row.subid == id),
        None if rows.iter().all(|row| is_duplicate(row, first)) => Some(first),
        None => return Err(Problem::SubidRequired),
    };
    let selected = selected.cloned().ok_or(Problem::InvalidSubid)?;
    rows.retain(|row| is_duplicate(row, &selected));
    Ok(rows)
}

impl Engine {
    /// The explicit subscriptions of exactly this JID.
    pub(crate) async fn subscriptions_at(
        &self,
        call: &Call<'_>,
        node: &str,
        jid: &Jid,
    ) -> Result<Vec<PubsubRelation>, Problem> {
        let service = call.service.as_str();
        let rows = self
            .storage
            .pubsub_subscriptions(service, Some(node), Some(jid.as_str()));
        let mut rows = rows.await?;
        rows.retain(|row| !is_expired(row, call.now));
        Ok(rows)
    }

    /// Whether the requester's subscriptions to a node all have the same options, so that it does not matter which is meant.
    pub(crate) async fn has_identical_subscriptions(
        &self,
        call: &Call<'_>,
        node: &str,
    ) -> Result<bool, Problem> {
        let service = call.service.as_str();
        let rows = self
            .storage
            .pubsub_subscriptions_of(service, Some(node), call.from.bare_str());
        let options: Vec<Options> = rows.await?.iter().map(Options::of).collect();
        Ok(options.iter().all(|other| *other == options[0]))
    }

    /// Adds a subscription if the limits allow it. The account's expired subscriptions to the node are removed first.
    pub(crate) async fn add_subscription(
        &self,
        call: &Call<'_>,
        node: &Node,
        subscription: &PubsubRelation,
    ) -> Result<(), Problem> {
        let (service, limits) = (call.service.as_str(), &call.authority.limits);
        let jid = Jid::parse(&subscription.jid).map_err(|_| Problem::InvalidJid)?;
        let bare = jid.bare();
        let own = self
            .storage
            .pubsub_subscriptions_of(service, Some(&node.name), bare.as_str());
        let (expired, own): (Vec<_>, Vec<_>) = own
            .await?
            .into_iter()
            .partition(|row| is_expired(row, call.now));
        self.remove_subscriptions(call, node, &expired).await?;
        if distinct(own.iter()).len() >= limits.max_per_account as usize {
            return Err(Problem::TooManySubscriptions);
        }
        let max_count = limits.max_subscriptions;
        let added = self
            .storage
            .pubsub_subscribe(service, node.id, subscription, max_count);
        added.await.map_err(|error| match error {
            eider_storage::Error::Full(_) => Problem::TooManySubscriptions,
            eider_storage::Error::Conflict(_) => Problem::Changed,
            other => other.into(),
        })
    }

    /// Deletes these rows without notifying anyone.
    pub(crate) async fn remove_subscriptions(
        &self,
        call: &Call<'_>,
        node: &Node,
        rows: &[PubsubRelation],
    ) -> Result<(), Problem> {
        for row in rows {
            self.store_state(call.service, node.id, row, SubscriptionState::None)
                .await?;
        }
        Ok(())
    }

    /// §6.1: subscribes to a node. A repeated request returns the existing subscription. On a standalone service, a request
    /// with different options adds another subscription (§6.1.6).
    pub(crate) async fn subscribe(
        &self,
        call: &Call<'_>,
        name: &str,
        jid: Option<&str>,
        form: Option<&Element>,
    ) -> Result<Answer, Problem> {
        let jid = own_jid(call, jid, Problem::InvalidJid)?;
        let (node, rights) = self.node(call, name).await?;
        let state = rights.may_subscribe(&node.config)?;
        let mut rows = self.subscriptions_at(call, name, &jid).await?;
        // A JID has only one subscription to a PEP node, which the form changes. On a standalone service, the form describes
        // a subscription of its own, so it is applied to the defaults.
        let allows_several = call.authority.is_standalone();
        let existing = rows.first().filter(|_| form.is_none() || !allows_several);
        let mut options = existing.map_or(Options::default(), Options::of);
        if let Some(form) = form {
            options = options.submit(form, &node, call.now)?.unwrap_or(options);
        }
        if allows_several && rows.iter().any(|row| Options::of(row).overlaps(&options)) {
            return Err(Problem::SubscribedAlready);
        }
        // Keep the rows of the subscription that this request repeats or changes. The first of them becomes `old`.
        rows.retain(|row| !allows_several || Options::of(row) == options);
        let old = (!rows.is_empty()).then(|| rows.remove(0));
        // Duplicate rows can be removed, because the answer tells the client which subscription id remains.
        self.remove_subscriptions(call, &node, &rows).await?;
        let subscription = options.apply_to(PubsubRelation {
            subid: match &old {
                Some(old) => old.subid.clone(),
                None => subid(call),
            },
            ..relation(name, jid.as_str(), state.as_str())
        });
        // A change of state, for example from pending to subscribed, is announced like a new subscription.
        let is_new = old
            .as_ref()
            .is_none_or(|old| old.state != subscription.state);
        match old {
            None => self.add_subscription(call, &node, &subscription).await?,
            Some(old) if old == subscription => {}
            Some(old) => {
                let service = call.service.as_str();
                // The row is written only if its state is still the one that was read.
                let changed =
                    self.storage
                        .pubsub_resubscribe(service, node.id, &subscription, &old.state);
                if !changed.await? {
                    return Err(Problem::Changed);
                }
            }
        }
        let mut answer = Answer::with_payload(ns::PUBSUB, [entry(ns::PUBSUB, &subscription)]);
        if is_new {
            self.notify_subscribed(call, &node, &subscription, &mut answer)
                .await?;
        }
        Ok(answer)
    }

    /// Asks the owners to approve a new subscription, or notifies them and sends the last item to the subscriber.
    pub(crate) async fn notify_subscribed(
        &self,
        call: &Call<'_>,
        node: &Node,
        subscription: &PubsubRelation,
        answer: &mut Answer,
    ) -> Result<(), Problem> {
        if subscription.state == SubscriptionState::Pending.as_str() {
            return self.ask_owners(call, subscription, answer).await;
        }
        self.notify_owners(call, node, subscription, answer).await?;
        let to = Jid::parse(&subscription.jid).into_iter().collect();
        self.send_last_item(call, node, to, answer).await
    }

    /// §6.1.7: sends the last item to new subscribers, if the node is configured to.
    pub(crate) async fn send_last_item(
        &self,
        call: &Call<'_>,
        node: &Node,
        to: Vec<Jid>,
        answer: &mut Answer,
    ) -> Result<(), Problem> {
        if node.config.send_last_published_item == SendLast::Never || !node.config.persist_items {
            return Ok(());
        }
        if let Some(message) = self.last_item_notification(call, node).await? {
            let to = self.without_excluded(call, node, to).await?;
            push_notice(answer, to, message);
        }
        Ok(())
    }

    /// Notifies the owners of a subscription's new state, if `notify_sub` is set.
    async fn notify_owners(
        &self,
        call: &Call<'_>,
        node: &Node,
        subscription: &PubsubRelation,
        answer: &mut Answer,
    ) -> Result<(), Problem> {
        if node.config.notify_sub {
            let message = state_message(call.service, &(call.token)(), subscription);
            push_notice(
                answer,
                self.owner_addresses(call, &node.name).await?,
                message,
            );
        }
        Ok(())
    }

    /// §6.2: removes a subscription.
    pub(crate) async fn unsubscribe(
        &self,
        call: &Call<'_>,
        name: &str,
        jid: Option<&str>,
        subid: Option<&str>,
    ) -> Result<Answer, Problem> {
        let jid = own_jid(call, jid, Problem::Forbidden)?;
        let node = self.existing(call.service, name).await?;
        let mut rows = select_rows(self.subscriptions_at(call, name, &jid).await?, subid)?;
        self.remove_subscriptions(call, &node, &rows).await?;
        let mut removed = rows.swap_remove(0);
        removed.state = SubscriptionState::None.as_str().to_owned();
        let mut answer = Answer::default();
        self.notify_owners(call, &node, &removed, &mut answer)
            .await?;
        Ok(answer)
    }

    /// §6.3: returns a subscription's options, or changes them if there is a form.
    pub(crate) async fn options(
        &self,
        call: &Call<'_>,
        name: &str,
        jid: Option<&str>,
        subid: Option<&str>,
        form: Option<&Element>,
    ) -> Result<Answer, Problem> {
        let jid = own_jid(call, jid, Problem::Forbidden)?;
        let node = self.existing(call.service, name).await?;
        let rows = select_rows(self.subscriptions_at(call, name, &jid).await?, subid)?;
        let options = Options::of(&rows[0]);
        let Some(form) = form else {
            let shown = Element::new("options", ns::PUBSUB)
                .with_attr("node", name)
                .with_attr("jid", jid.as_str())
                .with_attr_opt("subid", subid)
                .with_child(form::subscription_options(
                    &options,
                    node.config.is_collection(),
                ));
            return Ok(Answer::with_payload(ns::PUBSUB, [shown]));
        };
        let Some(updated) = options.submit(form, &node, call.now)? else {
            return Ok(Answer::default());
        };
        for subscription in rows {
            let (service, state) = (call.service.as_str(), subscription.state.clone());
            let updated = updated.apply_to(subscription);
            let changed = self
                .storage
                .pubsub_resubscribe(service, node.id, &updated, &state);
            // Do not restore a subscription that an owner has removed in the meantime.
            if !changed.await? {
                return Err(Problem::NotSubscribed);
            }
        }
        Ok(Answer::default())
    }

    /// §6.4: returns the default subscription options, without the fields that only collections have.
    pub(crate) fn default_options(&self) -> Answer {
        let form = form::subscription_options(&Options::default(), false);
        let default = Element::new("default", ns::PUBSUB).with_child(form);
        Answer::with_payload(ns::PUBSUB, [default])
    }

    /// §5.6: lists the subscriptions of the requester's account and all its resources.
    pub(crate) async fn subscriptions(
        &self,
        call: &Call<'_>,
        name: Option<&str>,
    ) -> Result<Answer, Problem> {
        if let Some(name) = name {
            self.existing(call.service, name).await?;
        }
        let (service, bare) = (call.service.as_str(), call.from.bare());
        let rows = self
            .storage
            .pubsub_subscriptions_of(service, name, bare.as_str());
        let mut rows = rows.await?;
        rows.retain(|row| !is_expired(row, call.now));
        let list = Element::new("subscriptions", ns::PUBSUB)
            .with_attr_opt("node", name)
            .with_children(
                distinct(rows.iter())
                    .into_iter()
                    .map(|row| entry(ns::PUBSUB, row)),
            );
        Ok(Answer::with_payload(ns::PUBSUB, [list]))
    }

    /// The nodes to which the requester is subscribed by its bare or full JID.
    pub async fn subscribed(&self, call: &Call<'_>) -> Result<Vec<String>, Problem> {
        let (service, bare) = (call.service.as_str(), call.from.bare());
        let rows = self
            .storage
            .pubsub_subscriptions_of(service, None, bare.as_str());
        let mut rows = rows.await?;
        rows.retain(|row| row.jid == bare.as_str() || row.jid == call.from.as_str());
        let mut nodes: Vec<String> = rows.into_iter().map(|row| row.node).collect();
        nodes.dedup();
        Ok(nodes)
    }
}

/// The id for a new subscription. It is empty for PEP, where a JID has only one.
pub(crate) fn subid(call: &Call<'_>) -> String {
    if call.authority.is_standalone() {
        (call.token)()
    } else {
        String::new()
    }
}

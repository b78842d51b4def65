//! Converts, reads and writes the PEP nodes and items of an imported account. No subscriber is notified.
//!
//! An import can be repeated. It therefore splits the data into single *values*, each with a `Key`: a node's configuration, an
//! item, an affiliation or a subscriber. `node_values` and `item_value` convert the old server's records to values. The caller
//! (`merge.rs`) reads Eider's current value with `get`, and replaces or removes it with `put` unless it has been changed on Eider
//! since the last import.
//!
//! Values are compared as text. A node's text is its configuration as JSON, and an item's is its publisher, a newline and its
//! payload. An affiliation's is its name, and a subscriber's is a result of `subscriptions_text`. Storing `None` removes a value.
//!
//! `service` is the account's bare JID, which is the address of its PEP service.

use std::collections::BTreeMap;

use bytes::Bytes;
use eider_config::Limits;
use eider_import::record::{Item, Node, Subscription};
use eider_pubsub::{
    AccessModel, Amount, KEY_BACKUP_NODES, NodeConfig, is_private_node, pep_items_max,
};
use eider_storage::{
    Cause, Error, PublishConditions, PubsubExtraChanges, PubsubItem, PubsubNode, PubsubRelation,
    PubsubRetention, Storage, Timestamp,
};
use eider_xmpp::jid::BareJid;

use super::convert::{Converted, address, check_xml_text, element};
use super::merge::{Key, decode, encode};
use super::{Problem, exceeds_limit};

const ACCESS_MODEL: &str = "pubsub#access_model";
const SUBSCRIBED: &str = "subscribed";
const PENDING: &str = "pending";

/// Checks a node's name or an item's id.
pub(super) fn name(text: &str) -> Result<String, String> {
    if check_xml_text(text)?.is_empty() {
        Err("its node or id is empty".to_owned())
    } else {
        Ok(text.to_owned())
    }
}

/// Converts a node to the values for its configuration, affiliations and subscribers. `notes` gets what was changed or left out.
pub(super) fn node_values(node: &Node, notes: &mut Vec<String>) -> Result<Converted, String> {
    let (name, mut config) = (name(&node.node)?, NodeConfig::default());
    // Fields are applied one by one, so that an invalid one affects no other. Making the node a collection counts as invalid.
    for (var, values) in &node.config {
        let values: Result<Vec<&str>, _> =
            values.iter().map(|value| check_xml_text(value)).collect();
        let next = values
            .ok()
            .and_then(|values| config.submit(&[(var.as_str(), values)]).ok());
        match next.filter(|next| !next.is_collection()) {
            Some(next) => config = next,
            None if var == ACCESS_MODEL => {
                notes.push("its access model is unknown, so only the owner can read it".to_owned());
                // Start again with the whitelist model. `config` is a map, so the appended pair replaces the invalid one, and the
                // recursion ends there. Affiliations and subscribers are dropped, because members could still read the node.
                let private = Node {
                    node: name,
                    config: node
                        .config
                        .clone()
                        .into_iter()
                        .chain([(var.clone(), vec!["whitelist".to_owned()])])
                        .collect(),
                    ..Node::default()
                };
                return node_values(&private, notes);
            }
            None => notes.push(format!(
                "the value of {var} is invalid, so it has the default"
            )),
        }
    }
    // This is the default of a node that an app has created without options, and bookmarks contain the passwords of rooms.
    if is_private_node(&name) && config.access_model == AccessModel::Presence {
        config.access_model = AccessModel::Whitelist;
    }
    let mut values = vec![(Key::Node(name.clone()), Some(encode(&config)))];
    for (jid, affiliation) in &node.affiliations {
        match (address(jid), affiliation.as_str()) {
            // A PEP node's owner is always the account itself, and `none` is the default, so neither is stored.
            (_, "owner" | "none") => {}
            (Ok(jid), "publisher" | "publish-only" | "member" | "outcast") => {
                let key = Key::NodeAffiliation(name.clone(), jid.bare_str().to_owned());
                values.push((key, Some(affiliation.clone())));
            }
            _ => notes.push(format!(
                "the affiliation of {jid:?} is invalid, and was left out"
            )),
        }
    }
    for (jid, subscription) in subscribers(node) {
        match address(jid) {
            Ok(jid) => {
                let key = Key::NodeSubscriber(name.clone(), jid.as_str().to_owned());
                values.push((key, subscriptions_text(vec![subscription])));
            }
            Err(reason) => notes.push(format!("a subscriber was left out: {reason}")),
        }
    }
    Ok(values)
}

/// In PEP, a JID has only one subscription, which has no id. An approved one wins over a pending one.
fn subscribers(node: &Node) -> BTreeMap<&str, Subscription> {
    let mut chosen = BTreeMap::new();
    for jid in &node.subscribers {
        chosen.insert(jid.as_str(), plain_subscription(SUBSCRIBED));
    }
    for (jid, all) in &node.subscriptions {
        for one in all {
            let is_first = !chosen.contains_key(jid.as_str());
            if one.state == SUBSCRIBED || (one.state == PENDING && is_first) {
                let without_id = Subscription {
                    subid: String::new(),
                    ..one.clone()
                };
                chosen.insert(jid.as_str(), without_id);
            }
        }
    }
    chosen
}

fn plain_subscription(state: &str) -> Subscription {
    Subscription {
        subid: String::new(),
        state: state.to_owned(),
        options: String::new(),
        ends_at: None,
    }
}

/// A subscriber's value: a line for each subscription, with its state and then any other fields as JSON. A plain one must stay
/// just its state, because the marks of 0.6.0 have the digest of that.
pub(super) fn subscriptions_text(mut all: Vec<Subscription>) -> Option<String> {
    all.sort();
    let mut lines = Vec::new();
    for one in all {
        if one == plain_subscription(&one.state) {
            lines.push(one.state);
        } else {
            let fields = encode(&(one.subid, one.options, one.ends_at));
            lines.push(format!("{} {fields}", one.state));
        }
    }
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// The reverse of [`subscriptions_text`].
pub(super) fn parse_subscriptions(text: &str) -> Result<Vec<Subscription>, Error> {
    let mut all = Vec::new();
    for line in text.lines() {
        let mut parts = line.splitn(2, ' ');
        let mut one = plain_subscription(parts.next().unwrap_or_default());
        if let Some(fields) = parts.next() {
            (one.subid, one.options, one.ends_at) = decode(fields)?;
        }
        all.push(one);
    }
    Ok(all)
}

/// The subscriptions of one address that Eider currently has.
pub(super) async fn subscriptions(
    storage: &dyn Storage,
    service: &str,
    node: &str,
    jid: &str,
) -> Result<Vec<Subscription>, Error> {
    let rows = storage.pubsub_subscriptions(service, Some(node), Some(jid));
    let subscription = |row: PubsubRelation| Subscription {
        subid: row.subid,
        state: row.state,
        options: String::from_utf8_lossy(&row.options).into_owned(),
        ends_at: row.ends_at.map(|end| end.0),
    };
    Ok(rows.await?.into_iter().map(subscription).collect())
}

pub(super) fn subscription_row(node: &str, jid: &str, one: Subscription) -> PubsubRelation {
    PubsubRelation {
        node: node.to_owned(),
        jid: jid.to_owned(),
        subid: one.subid,
        state: one.state,
        options: one.options.into(),
        ends_at: one.ends_at.map(Timestamp),
    }
}

/// The row that sets an affiliation, or removes it if there is none.
pub(super) fn affiliation_row(node: &str, jid: &str, affiliation: Option<&str>) -> PubsubRelation {
    PubsubRelation {
        node: node.to_owned(),
        jid: jid.to_owned(),
        subid: String::new(),
        state: affiliation.unwrap_or("none").to_owned(),
        options: Bytes::new(),
        ends_at: None,
    }
}

/// Converts an item. If its publisher is missing or invalid, `owner` counts as the publisher.
pub(super) fn item_value(
    owner: &BareJid,
    item: &Item,
    limits: &Limits,
) -> Result<(Key, Option<String>), String> {
    let payload = match item.xml.trim().len() {
        0 => String::new(),
        _ => element(&item.xml, limits)?.to_xml(),
    };
    let publisher = item.publisher.as_ref().and_then(|jid| address(jid).ok());
    let publisher = publisher
        .as_ref()
        .map_or(owner.as_str(), |jid| jid.as_str());
    let key = Key::Item(name(&item.node)?, name(&item.id)?);
    Ok((key, Some(format!("{publisher}\n{payload}"))))
}

/// The reverse of [`item_value`].
pub(super) fn stored_item(id: &str, text: &str, at: Timestamp) -> PubsubItem {
    let (publisher, payload) = text.split_once('\n').unwrap_or_default();
    PubsubItem {
        id: id.to_owned(),
        publisher: publisher.to_owned(),
        payload: payload.to_owned().into(),
        at,
    }
}

/// The text that Eider currently has for a key, or `None` if it has none.
pub(super) async fn get(
    storage: &dyn Storage,
    service: &str,
    key: &Key,
) -> Result<Option<String>, Error> {
    Ok(match key {
        Key::Node(node) => {
            let found = storage.pubsub_node(service, node).await?;
            found.map(|node| encode(&config_of(&node)))
        }
        Key::Item(node, id) => {
            let found = storage.pubsub_items_by_id(service, node, std::slice::from_ref(id));
            let text = |item: PubsubItem| {
                format!(
                    "{}\n{}",
                    item.publisher,
                    String::from_utf8_lossy(&item.payload)
                )
            };
            found.await?.pop().map(text)
        }
        Key::NodeAffiliation(node, jid) => {
            let found = storage.pubsub_affiliations(service, Some(node), Some(jid));
            found.await?.pop().map(|row| row.state)
        }
        Key::NodeSubscriber(node, jid) => {
            subscriptions_text(subscriptions(storage, service, node, jid).await?)
        }
        _ => None,
    })
}

pub(super) fn config_of(node: &PubsubNode) -> NodeConfig {
    serde_json::from_slice(&node.config).unwrap_or_default()
}

fn retention(node: &str, config: &NodeConfig, limits: &Limits) -> PubsubRetention {
    retention_within(config, pep_items_max(node, limits.pep_items))
}

/// How many items a node keeps, and for how long. A node that does not persist items keeps 0.
pub(super) fn retention_within(config: &NodeConfig, items_max: u32) -> PubsubRetention {
    PubsubRetention {
        items: u32::from(config.persist_items) * config.max_items.or_max(items_max),
        seconds: match config.item_expire {
            Amount::Max => None,
            Amount::Of(seconds) => Some(seconds),
        },
    }
}

/// Reads a node, and first creates it with `config` if it is missing.
async fn find_or_create_node(
    storage: &dyn Storage,
    limits: &Limits,
    service: &str,
    node: &str,
    config: &str,
) -> Result<PubsubNode, Problem> {
    if let Some(found) = storage.pubsub_node(service, node).await? {
        return Ok(found);
    }
    let now = eider_base::clock::timestamp();
    // `Conflict` means either that the node was created meanwhile, or that the account has too many nodes. Reading the node again
    // tells the two apart.
    match storage
        .pubsub_create(service, node, config.as_bytes(), limits.pep_nodes, now)
        .await
    {
        Ok(()) | Err(Error::Conflict(_)) => {}
        Err(error) => return Err(error.into()),
    }
    let found = storage.pubsub_node(service, node).await?;
    found.ok_or_else(|| exceeds_limit("pep_nodes").into())
}

pub(super) async fn remove_node(
    storage: &dyn Storage,
    service: &str,
    name: &str,
) -> Result<(), Problem> {
    // The import removes its own items before their node. Items that are still here count as published on Eider, and must not
    // be deleted with the node.
    if !storage
        .pubsub_item_heads(service, name, 1)
        .await?
        .is_empty()
    {
        return Err("it has items that were published on Eider"
            .to_owned()
            .into());
    }
    if let Some(node) = storage.pubsub_node(service, name).await? {
        storage
            .pubsub_delete(service, node.id, None, Cause::Request)
            .await?;
    }
    Ok(())
}

/// Creates or reconfigures a node, or removes it if `text` is `None`.
async fn put_node(
    storage: &dyn Storage,
    limits: &Limits,
    service: &str,
    name: &str,
    text: Option<&str>,
) -> Result<(), Problem> {
    let Some(text) = text else {
        return remove_node(storage, service, name).await;
    };
    let node = find_or_create_node(storage, limits, service, name, text).await?;
    if node.config != text.as_bytes() {
        let keep = retention(name, &decode(text)?, limits);
        let none = PubsubExtraChanges::default();
        storage
            .pubsub_configure(service, node.id, text.as_bytes(), node.version, keep, none)
            .await?;
    }
    Ok(())
}

/// Stores an item. If its node is missing, the access model is unknown, so the node is created for the owner only.
async fn publish(
    storage: &dyn Storage,
    limits: &Limits,
    service: &str,
    name: &str,
    item: PubsubItem,
) -> Result<(), Problem> {
    let owner_only = NodeConfig {
        access_model: AccessModel::Whitelist,
        max_items: Amount::Max,
        ..NodeConfig::default()
    };
    let node = find_or_create_node(storage, limits, service, name, &encode(&owner_only)).await?;
    // The nodes of a backup of message keys may together have as much again.
    let shares = if KEY_BACKUP_NODES.contains(&name) {
        2
    } else {
        1
    };
    let conditions = PublishConditions {
        retention: retention(name, &config_of(&node), limits),
        version: node.version,
        service_bytes: limits.pep_bytes.saturating_mul(shares),
        replaces_others: true,
    };
    if conditions.retention.items == 0 {
        return Err("its node does not store items".to_owned().into());
    }
    storage
        .pubsub_publish(service, node.id, &item, conditions, None)
        .await?;
    Ok(())
}

/// Adds or changes a subscription.
async fn subscribe(
    storage: &dyn Storage,
    limits: &Limits,
    service: &str,
    node: i64,
    row: PubsubRelation,
) -> Result<(), Error> {
    let found = storage.pubsub_subscriptions(service, Some(&row.node), Some(&row.jid));
    let Some(old) = found.await?.pop() else {
        let max = limits.pep_subscriptions;
        return storage.pubsub_subscribe(service, node, &row, max).await;
    };
    let changed = storage.pubsub_resubscribe(service, node, &row, &old.state);
    if changed.await? {
        Ok(())
    } else {
        Err(Error::Conflict("the subscription has changed"))
    }
}

/// Stores the text for a key, or removes the value if `text` is `None`. `at` is an item's time of publication.
pub(super) async fn put(
    storage: &dyn Storage,
    limits: &Limits,
    service: &str,
    key: &Key,
    text: Option<&str>,
    at: Timestamp,
) -> Result<(), Problem> {
    let (name, id_or_jid) = match (key, text) {
        (Key::Node(name), _) => {
            return put_node(storage, limits, service, name.as_str(), text).await;
        }
        (Key::Item(name, id), Some(text)) => {
            let item = stored_item(id, text, at);
            return publish(storage, limits, service, name.as_str(), item).await;
        }
        (
            Key::Item(name, id_or_jid)
            | Key::NodeAffiliation(name, id_or_jid)
            | Key::NodeSubscriber(name, id_or_jid),
            _,
        ) => (name, id_or_jid),
        _ => return Err("it does not belong to an account".to_owned().into()),
    };
    let node = storage.pubsub_node(service, name).await?;
    let node = node.ok_or_else(|| "its node does not exist".to_owned())?.id;
    match (key, text) {
        (Key::NodeAffiliation(..), _) => {
            let row = affiliation_row(name, id_or_jid, text);
            storage.pubsub_affiliate(service, node, &[row]).await?
        }
        (Key::NodeSubscriber(..), Some(text)) => {
            for one in parse_subscriptions(text)? {
                let row = subscription_row(name, id_or_jid, one);
                subscribe(storage, limits, service, node, row).await?;
            }
        }
        (Key::NodeSubscriber(..), None) => {
            _ = storage
                .pubsub_unsubscribe(service, node, id_or_jid, None)
                .await?
        }
        // Only the removal of an item is left.
        _ => {
            _ = storage
                .pubsub_retract(service, node, std::slice::from_ref(id_or_jid), None)
                .await?
        }
    }
    Ok(())
}

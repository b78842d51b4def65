//! Converts, reads and writes the nodes and items of a host's pubsub service, as the same values as PEP (`pep.rs`). No subscriber
//! is notified.
//!
//! Unlike in PEP, owners are affiliations, a node can be in a collection, and a subscriber can have several subscriptions. And
//! anybody may have taken a node's name on Eider, so the import writes only to nodes that it has created.

use eider_config::{Config, Host};
use eider_core::spec::Component;
use eider_import::record::{NODE_PARENT, NODE_ROSTER, Node, Record};
use eider_pubsub::NodeConfig;
use eider_storage::{
    Error, ImportMark, NO_OWNER, PublishConditions, PubsubExtraChanges, PubsubItem, PubsubMove,
    PubsubNode, PubsubRetention, Storage, Timestamp,
};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::vcard::hex;

use super::convert::{Converted, address, check_xml_text};
use super::merge::{Key, decode, digest_of, encode};
use super::owner::Owner;
use super::removals::{NO_PASS, PAGE_MARKS};
use super::{Problem, pep};

const AFFILIATIONS: [&str; 5] = ["owner", "publisher", "publish-only", "member", "outcast"];
const SUBSCRIPTION_STATES: [&str; 3] = ["subscribed", "pending", "unconfigured"];

/// Whether the owner of a batch is a pubsub service, whose address is a domain.
pub(super) fn is_service(owner: &str) -> bool {
    !owner.contains('@')
}

/// The address of a pubsub service, and its host.
pub(super) fn locate<'c>(config: &'c Config, domain: &str) -> Result<(BareJid, &'c Host), String> {
    match (BareJid::parse(domain), Component::of(config, domain)) {
        (Ok(jid), Some((Component::Pubsub, host))) => Ok((jid, host)),
        _ => Err(format!(
            "{domain} is not a pubsub service of this server; check the host's features and its pubsub.label"
        )),
    }
}

/// The start of the keys of the marks of a host's service.
pub(super) fn mark_prefix(host: &str) -> String {
    format!("pubsub {} ", hex(&digest_of(Some(host))))
}

/// Deletes the marks of an erased host's service, whose keys name its nodes and their subscribers.
pub(crate) async fn forget_service(storage: &dyn Storage, host: &str) -> Result<(), Error> {
    let prefix = mark_prefix(host);
    loop {
        let marks = storage.import_stale(NO_OWNER, NO_PASS, &prefix, PAGE_MARKS);
        let keys = marks.await?.into_iter().map(|mark| mark.key);
        let own = keys.filter(|key| key.starts_with(&prefix));
        let cleared = Vec::from_iter(own.map(ImportMark::cleared));
        if cleared.is_empty() {
            return Ok(());
        }
        storage.import_mark(NO_OWNER, 0, &cleared).await?;
    }
}

pub(super) fn convert(
    owner: &Owner<'_>,
    record: &Record,
    notes: &mut Vec<String>,
) -> Result<Converted, String> {
    match record {
        Record::Node(node) => node_values(node, notes),
        Record::Item(item) => {
            pep::item_value(&owner.jid, item, &owner.config.limits).map(|value| vec![value])
        }
        _ => Err("it does not belong to a pubsub service".to_owned()),
    }
}

fn configuration(node: &Node, notes: &mut Vec<String>) -> Result<NodeConfig, String> {
    let mut fields = Vec::new();
    for (var, values) in &node.config {
        let values = values.iter().map(|value| check_xml_text(value));
        fields.push((var.as_str(), values.collect::<Result<Vec<_>, _>>()?));
    }
    let submitted = NodeConfig::default().submit(&fields);
    let mut config = submitted.map_err(|error| format!("its configuration is refused: {error}"))?;

    if let Some(jid) = node.config.get(NODE_ROSTER).and_then(|all| all.first()) {
        config.roster_of = Some(address(jid)?.bare_str().to_owned());
    } else if config.uses_roster() {
        notes.push(format!(
            "the data does not say whose contacts may read the node {}, so none can until an owner changes its access rules",
            node.node
        ));
    }
    Ok(config)
}

fn node_values(node: &Node, notes: &mut Vec<String>) -> Result<Converted, String> {
    let name = pep::name(&node.node)?;
    let config = encode(&configuration(node, notes)?);
    let mut values = vec![(Key::Node(name.clone()), Some(config))];
    let parent = node.config.get(NODE_PARENT).and_then(|all| all.first());
    values.push((Key::NodeParent(name.clone()), parent.cloned()));

    // Owners come first, because one who has handed the node over cannot be demoted before it has another.
    let mut affiliations = Vec::from_iter(&node.affiliations);
    affiliations.sort_by_key(|(_, affiliation)| affiliation != "owner");
    for (jid, affiliation) in affiliations {
        if !AFFILIATIONS.contains(&affiliation.as_str()) {
            return Err(format!("the affiliation {affiliation:?} is unknown"));
        }
        let key = Key::NodeAffiliation(name.clone(), address(jid)?.bare_str().to_owned());
        values.push((key, Some(affiliation.clone())));
    }

    for (jid, subscriptions) in &node.subscriptions {
        for one in subscriptions {
            check_xml_text(&one.subid)?;
            if !SUBSCRIPTION_STATES.contains(&one.state.as_str()) {
                return Err(format!("the subscription state {:?} is unknown", one.state));
            }
        }
        let key = Key::NodeSubscriber(name.clone(), address(jid)?.as_str().to_owned());
        values.push((key, pep::subscriptions_text(subscriptions.clone())));
    }
    Ok(values)
}

fn skip(reason: &str) -> Problem {
    Problem::Skip(reason.to_owned())
}

/// The stored nodes of one service.
pub(super) struct Service<'a> {
    storage: &'a dyn Storage,
    host: &'a Host,
    domain: &'a str,
}

impl<'a> Service<'a> {
    pub fn of(owner: &'a Owner<'_>) -> Service<'a> {
        Service {
            storage: owner.storage,
            host: owner.host,
            domain: owner.jid.as_str(),
        }
    }

    /// The text that Eider currently has for a key. Somebody else's node matches no imported one, even if it looks the same.
    pub async fn get(&self, key: &Key) -> Result<Option<String>, Error> {
        let (Key::Node(name)
        | Key::Item(name, _)
        | Key::NodeParent(name)
        | Key::NodeAffiliation(name, _)
        | Key::NodeSubscriber(name, _)) = key
        else {
            return Ok(None);
        };
        let Some(node) = self.storage.pubsub_node(self.domain, name).await? else {
            return Ok(None);
        };
        if !self.is_imported(&node).await? {
            return Ok(matches!(key, Key::Node(_)).then(String::new));
        }

        match key {
            Key::NodeParent(_) => {
                let above = self.storage.pubsub_above(node.id).await?;
                Ok(above.into_iter().next().map(|(_, parent)| parent))
            }
            key => pep::get(self.storage, self.domain, key).await,
        }
    }

    /// Stores the text for a key, or removes the value if `text` is `None`. `at` is an item's time of publication.
    pub async fn put(&self, key: &Key, text: Option<&str>, at: Timestamp) -> Result<(), Problem> {
        match (key, text) {
            (Key::Node(name), Some(config)) => self.put_node(name, config).await,
            (Key::Node(name), None) => {
                self.imported_node(name).await?;
                pep::remove_node(self.storage, self.domain, name).await
            }
            (Key::Item(name, id), Some(text)) => {
                self.publish(name, &pep::stored_item(id, text, at)).await
            }
            (Key::Item(name, id), None) => {
                let (node, ids) = (self.imported_node(name).await?, [id.clone()]);
                let retracted = self
                    .storage
                    .pubsub_retract(self.domain, node.id, &ids, None);
                Ok(retracted.await.map(drop)?)
            }
            (Key::NodeParent(name), _) => self.put_parent(name, text).await,
            (Key::NodeAffiliation(name, jid), _) => self.put_affiliation(name, jid, text).await,
            (Key::NodeSubscriber(name, jid), _) => self.put_subscriptions(name, jid, text).await,
            _ => Err(skip("it does not belong to a pubsub service")),
        }
    }

    /// The key of the mark with the time at which an import created the node.
    fn creation_key(&self, name: &str) -> String {
        let address = format!("{}/{name}", self.domain);
        format!("node {}", hex(&digest_of(Some(&address))))
    }

    async fn is_imported(&self, node: &PubsubNode) -> Result<bool, Error> {
        let keys = [self.creation_key(&node.node)];
        let mark = self.storage.import_marks(NO_OWNER, &keys).await?.pop();
        Ok(mark.is_some_and(|mark| mark.digest == node.created_at.0.to_be_bytes()))
    }

    /// Reads a node that an import has created. The owners of any other one must not get the imported items and subscribers.
    async fn imported_node(&self, name: &str) -> Result<PubsubNode, Problem> {
        let node = self.storage.pubsub_node(self.domain, name).await?;
        let node = node.ok_or_else(|| format!("the node {name} does not exist"))?;
        if self.is_imported(&node).await? {
            return Ok(node);
        }
        Err(Problem::Skip(format!(
            "the node {name} was created on Eider, and may be somebody else's; delete it, and import again"
        )))
    }

    fn retention(&self, config: &NodeConfig) -> PubsubRetention {
        pep::retention_within(config, self.host.pubsub.items)
    }

    async fn put_node(&self, name: &str, config: &str) -> Result<(), Problem> {
        let (storage, bytes) = (self.storage, config.as_bytes());
        if storage.pubsub_node(self.domain, name).await?.is_some() {
            let node = self.imported_node(name).await?;
            return self.configure(&node, config, &[]).await;
        }

        // The mark comes first, so that a node is never left without it.
        let now = eider_base::clock::timestamp();
        let mark = ImportMark {
            key: self.creation_key(name),
            digest: now.0.to_be_bytes().to_vec(),
        };
        storage.import_mark(NO_OWNER, 0, &[mark]).await?;
        let created = storage.pubsub_create(self.domain, name, bytes, u32::MAX, now);
        Ok(created.await?)
    }

    async fn configure(
        &self,
        node: &PubsubNode,
        config: &str,
        moves: &[PubsubMove],
    ) -> Result<(), Problem> {
        let (keep, bytes) = (self.retention(&decode(config)?), config.as_bytes());
        let extra = PubsubExtraChanges {
            notification: None,
            moves,
        };
        self.storage
            .pubsub_configure(self.domain, node.id, bytes, node.version, keep, extra)
            .await?;
        Ok(())
    }

    async fn put_parent(&self, name: &str, parent: Option<&str>) -> Result<(), Problem> {
        let node = self.imported_node(name).await?;
        let mut to = None;
        if let Some(parent) = parent {
            let parent = self.imported_node(parent).await?;
            if !pep::config_of(&parent).is_collection() {
                return Err(skip("its parent is not a collection"));
            }
            to = Some(parent.id);
        }

        // An empty notification sends nothing.
        let moved = PubsubMove {
            node: node.id,
            from: node.collection.map(|id| (id, Vec::new())),
            to: to.map(|id| (id, Vec::new())),
        };
        let config = String::from_utf8_lossy(&node.config);
        self.configure(&node, &config, &[moved]).await
    }

    async fn publish(&self, name: &str, item: &PubsubItem) -> Result<(), Problem> {
        let node = self.imported_node(name).await?;
        let conditions = PublishConditions {
            retention: self.retention(&pep::config_of(&node)),
            version: node.version,
            service_bytes: self.host.pubsub.bytes,
            replaces_others: true,
        };
        if conditions.retention.items == 0 {
            return Err(skip("its node does not store items"));
        }
        self.storage
            .pubsub_publish(self.domain, node.id, item, conditions, None)
            .await?;
        Ok(())
    }

    async fn put_affiliation(
        &self,
        name: &str,
        jid: &str,
        affiliation: Option<&str>,
    ) -> Result<(), Problem> {
        let node = self.imported_node(name).await?;
        let changes = [pep::affiliation_row(name, jid, affiliation)];
        let changed = self
            .storage
            .pubsub_affiliate(self.domain, node.id, &changes);
        match changed.await {
            // The node would lose its last owner, which a retry does not change.
            Err(Error::Conflict(reason)) => Err(skip(reason)),
            other => Ok(other?),
        }
    }

    async fn put_subscriptions(
        &self,
        name: &str,
        jid: &str,
        text: Option<&str>,
    ) -> Result<(), Problem> {
        let (storage, node) = (self.storage, self.imported_node(name).await?.id);
        let wanted = pep::parse_subscriptions(text.unwrap_or_default())?;
        let current = pep::subscriptions(storage, self.domain, name, jid).await?;
        for old in current.iter().filter(|old| !wanted.contains(old)) {
            storage
                .pubsub_unsubscribe(self.domain, node, jid, Some(&old.subid))
                .await?;
        }

        for new in wanted.into_iter().filter(|new| !current.contains(new)) {
            let row = pep::subscription_row(name, jid, new);
            let max = self.host.pubsub.subscriptions;
            match storage.pubsub_subscribe(self.domain, node, &row, max).await {
                // The data has this subscription id twice.
                Err(Error::Conflict(reason)) => return Err(skip(reason)),
                other => other?,
            }
        }
        Ok(())
    }
}

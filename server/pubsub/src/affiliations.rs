//! XEP-0060 §5.7 and §8.9: listing and changing the affiliations of nodes.
//!
//! For PEP, the account is the `sole_owner` of all its nodes. That affiliation is not stored and cannot be changed, and nobody
//! else can become an owner. On a host's pubsub service, `sole_owner` is `None`, and owners are stored like other affiliations.

use std::collections::HashSet;

use eider_storage::{PubsubExtraChanges, PubsubRelation};
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::pubsub::Change;

use crate::access::Affiliation;
use crate::config::NodeConfig;
use crate::dispatch::{Node, parse_changes, relation, stored};
use crate::publish::retention;
use crate::{Answer, Call, Engine, Problem};

fn entry(namespace: &'static str, jid: Option<&str>, affiliation: &str) -> Element {
    Element::new("affiliation", namespace)
        .with_attr_opt("jid", jid)
        .with_attr("affiliation", affiliation)
}

impl Engine {
    pub(crate) async fn owners(
        &self,
        call: &Call<'_>,
        name: &str,
    ) -> Result<Vec<BareJid>, Problem> {
        if let Some(owner) = &call.authority.sole_owner {
            return Ok(vec![owner.clone()]);
        }
        let service = call.service.as_str();
        let rows = self.storage.pubsub_affiliations(service, Some(name), None);
        let mut rows = rows.await?;
        rows.retain(|row| row.state == Affiliation::Owner.as_str());
        let jids = rows.iter().map(|row| BareJid::parse(&row.jid));
        Ok(jids.filter_map(Result::ok).collect())
    }

    /// The node's owners, as recipients.
    pub(crate) async fn owner_addresses(
        &self,
        call: &Call<'_>,
        name: &str,
    ) -> Result<Vec<Jid>, Problem> {
        let owners = self.owners(call, name).await?;
        Ok(owners.iter().map(BareJid::to_jid).collect())
    }

    /// §5.7: lists the requester's own affiliations.
    pub(crate) async fn affiliations(
        &self,
        call: &Call<'_>,
        name: Option<&str>,
    ) -> Result<Answer, Problem> {
        if let Some(name) = name {
            self.existing(call.service, name).await?;
        }
        let service = call.service.as_str();
        let mut list = Element::new("affiliations", ns::PUBSUB).with_attr_opt("node", name);
        let bare = call.from.bare();
        if call.authority.sole_owner.as_ref() == Some(&bare) {
            let names: Vec<String> = match name {
                Some(name) => vec![name.to_owned()],
                None => self.names(call).await?,
            };
            for name in names {
                list.push(entry(ns::PUBSUB, None, "owner").with_attr("node", name));
            }
        } else {
            for row in self
                .storage
                .pubsub_affiliations(service, name, Some(bare.as_str()))
                .await?
            {
                list.push(entry(ns::PUBSUB, None, &row.state).with_attr("node", row.node));
            }
        }
        Ok(Answer::with_payload(ns::PUBSUB, [list]))
    }

    /// §8.9.1: lists all affiliations of a node. Only owners may ask.
    pub(crate) async fn node_affiliations(
        &self,
        call: &Call<'_>,
        name: &str,
    ) -> Result<Answer, Problem> {
        self.owned_node(call, name).await?;
        let service = call.service.as_str();
        let rows = self
            .storage
            .pubsub_affiliations(service, Some(name), None)
            .await?;
        let sole = call.authority.sole_owner.as_ref();
        let list = Element::new("affiliations", ns::PUBSUB_OWNER)
            .with_attr("node", name)
            .with_children(sole.map(|jid| entry(ns::PUBSUB_OWNER, Some(jid.as_str()), "owner")))
            .with_children(
                rows.iter()
                    .map(|a| entry(ns::PUBSUB_OWNER, Some(&a.jid), &a.state)),
            );
        Ok(Answer::with_payload(ns::PUBSUB_OWNER, [list]))
    }

    /// §8.9.2: applies either all changes or none.
    pub(crate) async fn change_affiliations(
        &self,
        call: &Call<'_>,
        name: &str,
        changes: &[Change],
    ) -> Result<Answer, Problem> {
        let node = self.owned_node(call, name).await?;
        let service = call.service.as_str();
        let before = self
            .storage
            .pubsub_affiliations(service, Some(name), None)
            .await?;
        let mut seen = HashSet::new();
        let mut wanted = parse_changes(changes, Affiliation::from_word)?;
        for (jid, affiliation) in &wanted {
            if !seen.insert(jid.bare()) {
                return Err(Problem::Malformed("the same JID is listed twice"));
            }
            let sole = call.authority.sole_owner.as_ref();
            let is_owner = *affiliation == Affiliation::Owner;
            // For PEP, refuse both to demote the account and to make anybody else an owner.
            if sole.is_some_and(|owner| (jid.bare() == *owner) != is_owner) {
                return Err(Problem::NotAcceptable);
            }
            self.check_grant(call, jid, *affiliation).await?;
        }
        wanted.retain(|(jid, _)| call.authority.sole_owner != Some(jid.bare()));
        let relations: Vec<_> = wanted
            .iter()
            .map(|(jid, affiliation)| relation(name, jid.bare_str(), affiliation.as_str()))
            .collect();
        // A list that already exceeds the limit may still be changed, as long as it does not grow.
        let max_count = call.authority.limits.max_affiliations as usize;
        if count_after(&before, &relations) > max_count.max(before.len()) {
            return Err(Problem::NotAcceptable);
        }
        let node = self
            .reset_roster_owner(call, node, &before, &relations)
            .await?;
        let changed = self.storage.pubsub_affiliate(service, node.id, &relations);
        changed.await.map_err(|error| match error {
            // The node would have no owner.
            eider_storage::Error::Conflict(_) => Problem::NotAcceptable,
            other => other.into(),
        })?;
        // Update the subscriptions of these JIDs, which may have gained or lost access.
        let mut answer = Answer::default();
        for (jid, _) in &wanted {
            self.recheck(call, &node, &jid.bare(), &mut answer).await?;
        }
        Ok(answer)
    }

    /// Clears `roster_of` (the owner whose roster controls access) if these changes make that address an owner again. The
    /// address may now belong to another person, who has not agreed to have their roster used.
    async fn reset_roster_owner(
        &self,
        call: &Call<'_>,
        node: Node,
        before: &[PubsubRelation],
        changes: &[PubsubRelation],
    ) -> Result<Node, Problem> {
        let owns = |list: &[PubsubRelation]| {
            let mut owners = list
                .iter()
                .filter(|row| row.state == Affiliation::Owner.as_str());
            owners.any(|owner| node.config.roster_of.as_ref() == Some(&owner.jid))
        };
        if owns(before) || !owns(changes) {
            return Ok(node);
        }
        let config = NodeConfig {
            roster_of: None,
            ..node.config.clone()
        };
        let (service, bytes) = (call.service.as_str(), stored(&config));
        let limits = retention(call, &node.name, &config);
        let written = self.storage.pubsub_configure(
            service,
            node.id,
            &bytes,
            node.version,
            limits,
            PubsubExtraChanges::default(),
        );
        written.await.map_err(|error| match error {
            eider_storage::Error::Conflict(_) => Problem::Changed,
            other => other.into(),
        })?;
        Ok(Node { config, ..node })
    }
}

/// How many affiliations there are once these changes are made.
fn count_after(before: &[PubsubRelation], changes: &[PubsubRelation]) -> usize {
    let changed: HashSet<&str> = changes.iter().map(|row| row.jid.as_str()).collect();
    let none = Affiliation::None.as_str();
    let unchanged = before.iter().filter(|row| !changed.contains(&*row.jid));
    unchanged.count() + changes.iter().filter(|row| row.state != none).count()
}

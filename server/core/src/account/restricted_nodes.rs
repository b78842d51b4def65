//! Closes the pubsub nodes from which only a removed account's contact policy has kept outsiders. A node without an owner has no
//! such protection.

use std::collections::BTreeSet;

use bytes::Bytes;
use eider_config::Host;
use eider_pubsub::{AccessModel, Amount, NodeConfig, is_exempt_from_policies};
use eider_storage::{
    Error, PubsubExtraChanges, PubsubNode, PubsubRelation, PubsubRetention, Storage,
};
use eider_xmpp::jid::{BareJid, Jid};

use super::cache::{AccountCache, CachedAccount};
use super::reach::{PrivacyList, Refusal};

/// Closes the nodes of the host's service whose only owner is the account, if it has a contact policy.
///
/// # Errors
/// If storage fails. Running it again continues with what is left.
pub(super) async fn close(
    cache: &AccountCache,
    storage: &dyn Storage,
    host: &Host,
    account: &str,
) -> Result<(), Error> {
    let Ok(jid) = BareJid::parse(account) else {
        return Ok(());
    };
    let cached = cache.load_local(&jid).await?;
    let Some(owner) = cached.filter(|owner| owner.has_policy()) else {
        return Ok(());
    };

    let domain = host.pubsub_domain();
    let admins = host.admins.iter().map(|jid| BareJid::parse(jid));
    let service = Service {
        storage,
        domain: &domain,
        admins: admins.filter_map(Result::ok).collect(),
        owner: &owner,
    };
    let own = storage.pubsub_affiliations(&domain, None, Some(account));
    for row in own.await? {
        if row.state == "owner"
            && let Some(node) = storage.pubsub_node(&domain, &row.node).await?
        {
            service.close(&node).await?;
        }
    }
    Ok(())
}

struct Service<'a> {
    storage: &'a dyn Storage,
    domain: &'a str,
    admins: Vec<BareJid>,
    owner: &'a CachedAccount,
}

impl Service<'_> {
    fn excludes(&self, jid: &str) -> bool {
        Jid::parse(jid).is_ok_and(|jid| {
            !is_exempt_from_policies(self.domain, &self.admins, &jid)
                && self.owner.check(&jid, PrivacyList::Skip) == Err(Refusal::ContactPolicy)
        })
    }

    /// Ends the subscriptions and rights that the policy has suspended. An open node gets a whitelist of its other subscribers.
    async fn close(&self, node: &PubsubNode) -> Result<(), Error> {
        let (storage, domain, name) = (self.storage, self.domain, Some(node.node.as_str()));
        let affiliations = storage.pubsub_affiliations(domain, name, None).await?;
        let owners = affiliations.iter().filter(|row| row.state == "owner");
        if owners.count() > 1 {
            return Ok(());
        }

        let mut newcomers = BTreeSet::new();
        for row in storage.pubsub_subscriptions(domain, name, None).await? {
            if self.excludes(&row.jid) {
                let ended = storage.pubsub_unsubscribe(domain, node.id, &row.jid, None);
                ended.await?;
            } else if let Ok(jid) = Jid::parse(&row.jid) {
                newcomers.insert(jid.bare_str().to_owned());
            }
        }

        let mut changes = Vec::new();
        for row in &affiliations {
            newcomers.remove(&row.jid);
            if !matches!(&*row.state, "owner" | "outcast") && self.excludes(&row.jid) {
                changes.push(affiliation(node, &row.jid, "none"));
            }
        }
        // Nobody can read a node whose configuration is damaged.
        let config = serde_json::from_slice::<NodeConfig>(&node.config).ok();
        let open = config.filter(|config| config.access_model == AccessModel::Open);
        if open.is_some() {
            changes.extend(newcomers.iter().map(|jid| affiliation(node, jid, "member")));
        }
        // The members come first, because a whitelist would end their subscriptions.
        storage.pubsub_affiliate(domain, node.id, &changes).await?;
        match open {
            Some(config) => self.set_whitelist(node, config).await,
            None => Ok(()),
        }
    }

    async fn set_whitelist(&self, node: &PubsubNode, mut config: NodeConfig) -> Result<(), Error> {
        config.access_model = AccessModel::Whitelist;
        let bytes = serde_json::to_vec(&config).expect("a configuration has only plain fields");
        let retention = PubsubRetention {
            items: u32::MAX,
            seconds: match config.item_expire {
                Amount::Max => None,
                Amount::Of(seconds) => Some(seconds),
            },
        };
        let (service, extra) = (self.domain, PubsubExtraChanges::default());
        self.storage
            .pubsub_configure(service, node.id, &bytes, node.version, retention, extra)
            .await?;
        tracing::info!(
            service,
            node = node.node,
            "pubsub node closed because the account of its owner, who had a contact policy, was removed"
        );
        Ok(())
    }
}

fn affiliation(node: &PubsubNode, jid: &str, state: &str) -> PubsubRelation {
    PubsubRelation {
        node: node.node.clone(),
        jid: jid.to_owned(),
        subid: String::new(),
        state: state.to_owned(),
        options: Bytes::new(),
        ends_at: None,
    }
}

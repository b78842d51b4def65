//! The ownership rules and limits of a service. This is the only place that distinguishes an account's nodes (PEP) from those of
//! a standalone pubsub service.

use eider_xmpp::jid::{BareJid, Jid};

use super::config::{Limits, NodeConfig};

/// Whose word counts for one request, and within which bounds.
#[derive(Debug, Clone)]
pub struct Authority {
    /// Who owns every node, always and alone (XEP-0163 §2.2); `None`: each node names its owners, first who made it.
    pub sole_owner: Option<BareJid>,
    /// Who may do all that owners may.
    pub admins: Vec<BareJid>,
    /// Whether who asks may make nodes.
    pub may_create: bool,
    /// The host whose accounts the requester may subscribe to nodes that it owns.
    pub manages: Option<String>,
    /// What a new node is like.
    pub defaults: NodeConfig,
    /// What no owner can exceed.
    pub limits: Limits,
}

impl Authority {
    /// An account's over its own nodes, where `from` asks.
    pub fn of_account(account: &BareJid, from: &Jid, limits: Limits) -> Authority {
        Authority {
            sole_owner: Some(account.clone()),
            admins: Vec::new(),
            may_create: from.bare() == *account,
            manages: None,
            defaults: NodeConfig::default(),
            limits,
        }
    }

    /// Whether this one owns nodes whatever their affiliations say.
    pub fn is_owner(&self, entity: &BareJid) -> bool {
        self.sole_owner.as_ref() == Some(entity) || self.admins.contains(entity)
    }

    /// The name of a limit, given that of accounts.
    pub fn limit(&self, of_accounts: &'static str) -> &'static str {
        match of_accounts {
            "pep_items" if self.is_public() => "pubsub_items",
            "pep_nodes" if self.is_public() => "pubsub_per_account",
            "pep_bytes" if self.is_public() => "pubsub_bytes",
            "pep_subscriptions" if self.is_public() => "pubsub_subscriptions",
            other => other,
        }
    }

    /// Whether nodes may have any number of subscribers: these are told page by page, and their subscriptions have ids.
    pub fn is_public(&self) -> bool {
        self.sole_owner.is_none()
    }
}

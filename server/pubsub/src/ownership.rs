//! The ownership rules and limits of a service. This is the only place that distinguishes an account's nodes (PEP) from those of
//! a standalone pubsub service.

use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;

use crate::config::{AccessModel, Amount, Limits, NodeConfig, SendLast};

/// Whether a PEP node holds bookmarks or read positions, which are not meant for contacts.
pub fn is_private_node(node: &str) -> bool {
    [ns::BOOKMARKS, ns::BOOKMARKS_OLD, ns::DISPLAYED].contains(&node)
}

/// The rights and limits that apply to one request.
#[derive(Debug, Clone)]
pub struct Authority {
    /// The only owner of all nodes (XEP-0163 §2.2). With `None`, each node has its own owners, initially its creator.
    pub sole_owner: Option<BareJid>,
    /// Administrators, who have owner rights on every node.
    pub admins: Vec<BareJid>,
    /// Whether the requester may create nodes.
    pub may_create: bool,
    /// If set, the requester may subscribe any account of this host to its own nodes, without asking that account.
    pub manages: Option<String>,
    /// The configuration of a new node.
    pub defaults: NodeConfig,
    /// The service's nodes that this server uses as ban lists. They never drop an item to make room, which would lift a ban.
    pub ban_lists: Vec<String>,
    /// The limits, which owners cannot raise.
    pub limits: Limits,
}

impl Authority {
    /// The rules for a request by `from` to an account's PEP service.
    pub fn of_account(account: &BareJid, from: &Jid, limits: Limits) -> Authority {
        Authority {
            sole_owner: Some(account.clone()),
            admins: Vec::new(),
            may_create: from.bare() == *account,
            manages: None,
            defaults: NodeConfig::default(),
            ban_lists: Vec::new(),
            limits,
        }
    }

    /// The configuration of a new node with this name. Bookmarks and read positions are private, and have an item for each chat,
    /// even if the app that creates their node forgets to ask for that.
    pub(crate) fn defaults_of(&self, node: &str) -> NodeConfig {
        let defaults = self.defaults.clone();
        match node {
            _ if self.is_standalone() => defaults,
            ns::BOOKMARKS | ns::DISPLAYED => NodeConfig {
                access_model: AccessModel::Whitelist,
                max_items: Amount::Max,
                send_last_published_item: SendLast::Never,
                ..defaults
            },
            _ if is_private_node(node) => NodeConfig {
                access_model: AccessModel::Whitelist,
                ..defaults
            },
            _ => defaults,
        }
    }

    pub(crate) fn is_ban_list(&self, node: &str) -> bool {
        self.ban_lists.iter().any(|list| list == node)
    }

    /// Whether the entity has owner rights regardless of affiliations.
    pub fn is_owner(&self, entity: &BareJid) -> bool {
        self.sole_owner.as_ref() == Some(entity) || self.admins.contains(entity)
    }

    /// Translates the name of a PEP limit to the one that applies to this service.
    pub fn limit(&self, of_accounts: &'static str) -> &'static str {
        match of_accounts {
            "pep_items" if self.is_standalone() => "pubsub_items",
            "pep_nodes" if self.is_standalone() => "pubsub_per_account",
            "pep_bytes" if self.is_standalone() => "pubsub_bytes",
            "pep_subscriptions" if self.is_standalone() => "pubsub_subscriptions",
            other => other,
        }
    }

    /// Whether this is a standalone service. Its subscriptions have ids, and are notified in pages because there can be many.
    pub fn is_standalone(&self) -> bool {
        self.sole_owner.is_none()
    }
}

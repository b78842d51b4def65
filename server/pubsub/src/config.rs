//! XEP-0060 §16.4.4: the configuration of a pubsub node.
//!
//! The table in `config/fields.rs` lists every field. It is used to build and to parse the configuration form, to check the
//! preconditions of a publication, and for the node's metadata.

use eider_xmpp::ns;
use serde::{Deserialize, Serialize};

mod fields;

use fields::COLLECTION_FIELDS;
pub use fields::{FIELDS, Field, Kind, METADATA, NODE_TYPE, field};

/// Defines an enum whose variants have fixed spellings in the protocol.
macro_rules! words {
    ($(#[$doc:meta])* $name:ident { $($(#[$vdoc:meta])* $variant:ident = $word:literal),+ $(,)? }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
        pub enum $name { $($(#[$vdoc])* #[serde(rename = $word)] $variant),+ }

        impl $name {
            /// Each value as it is written in a form.
            #[allow(dead_code, reason = "not every type is a field's list of choices")]
            pub const WORDS: &'static [&'static str] = &[$($word),+];

            /// The value as it is written in a form.
            pub fn as_str(self) -> &'static str {
                match self { $($name::$variant => $word),+ }
            }

            /// Parses the value as it is written in a form.
            pub fn from_word(word: &str) -> Option<Self> {
                match word { $($word => Some($name::$variant),)+ _ => None }
            }
        }
    };
}
pub(crate) use words;

words! {
    /// XEP-0060 §4.5: who may subscribe and retrieve items.
    AccessModel {
        /// Anyone.
        Open = "open",
        /// Contacts with a subscription to the owner's presence.
        Presence = "presence",
        /// Contacts in one of the allowed roster groups.
        Roster = "roster",
        /// Subscribers whom an owner has approved.
        Authorize = "authorize",
        /// Owners, publishers and members.
        Whitelist = "whitelist",
    }
}

words! {
    /// Who may publish.
    PublishModel {
        /// Owners and publishers.
        Publishers = "publishers",
        /// Subscribers too.
        Subscribers = "subscribers",
        /// Anyone.
        Open = "open",
    }
}

words! {
    /// When the last published item is sent automatically.
    SendLast {
        Never = "never",
        /// To a new subscriber.
        OnSub = "on_sub",
        /// Also to a subscriber's resource that comes online.
        OnSubAndPresence = "on_sub_and_presence",
    }
}

words! {
    /// XEP-0060 §12.17: whose address is included in items.
    ItemReply {
        /// The node's owner.
        Owner = "owner",
        /// The item's publisher.
        Publisher = "publisher",
        /// Nobody.
        None = "none",
    }
}

words! {
    /// XEP-0060 §7.1.2.5: which item is dropped when a node is full.
    NodeFull {
        /// The oldest item, with a notification if `notify_retract` is set.
        RetractOldest = "retract-oldest",
        /// The oldest item, silently.
        DiscardOldest = "discard-oldest",
        /// The new item.
        Reject = "reject",
    }
}

words! {
    /// XEP-0248 §4.1: what a node holds.
    NodeType {
        /// Items.
        Leaf = "leaf",
        /// Other nodes.
        Collection = "collection",
    }
}

words! {
    /// The message type of notifications.
    NotificationType {
        Normal = "normal",
        /// Is not stored for offline subscribers.
        Headline = "headline",
    }
}

/// A number, or as much as the service allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Amount {
    /// `max`.
    Max,
    /// A number of the field's unit.
    Of(u32),
}

impl Amount {
    /// The effective number, which is at most the service's limit.
    pub fn or_max(self, service_max: u32) -> u32 {
        match self {
            Amount::Max => service_max,
            Amount::Of(n) => n.min(service_max),
        }
    }
}

/// The most items in one of an account's nodes. The read positions (XEP-0490) must far outnumber the entries of a conversation
/// list, because a chat that loses its position becomes unread again. A backup of message keys is limited by its size.
/// Each encrypted conversation has a mark, and without its mark, a chat can fall back to plain text.
pub fn pep_items_max(node: &str, configured: u32) -> u32 {
    const LARGE_NODE_ITEMS: u32 = 100_000;
    const ENCRYPTION_MARKS: &str = "urn:eider:omemo-conversations:0";

    if node == ns::DISPLAYED || node == ENCRYPTION_MARKS || crate::key_backup::NODES.contains(&node)
    {
        configured.max(LARGE_NODE_ITEMS)
    } else {
        configured
    }
}

/// A service's limits, which override the configuration of its nodes.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Items kept per node.
    pub max_items: u32,
    /// Size of an item's payload, in bytes.
    pub max_payload_bytes: u32,
    /// Size of all items' payloads of one service, in bytes.
    pub max_bytes: u64,
    /// Nodes of one owner.
    pub max_nodes: u32,
    /// Subscriptions to one node.
    pub max_subscriptions: u32,
    /// Affiliations of one node.
    pub max_affiliations: u32,
    /// Explicit subscriptions of one account's resources to one node.
    pub max_per_account: u32,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            max_items: 1_000,
            max_payload_bytes: 192 * 1024,
            max_bytes: 64 * 1024 * 1024,
            max_nodes: 1_000,
            max_subscriptions: 1_000,
            max_affiliations: 1_000,
            max_per_account: 10,
        }
    }
}

/// The maximum length of a field's value, in bytes.
const MAX_TEXT_BYTES: usize = 1024;
/// The maximum number of values in one field.
const MAX_VALUES: usize = 64;

/// The configuration of one node, stored as JSON. Fields that an older version did not store get their defaults.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeConfig {
    pub node_type: NodeType,
    pub access_model: AccessModel,
    /// Sorted, without duplicates.
    pub roster_groups_allowed: Vec<String>,
    /// On a standalone service, the owner whose roster controls access: the one who last set the access rules.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub roster_of: Option<String>,
    pub publish_model: PublishModel,
    pub persist_items: bool,
    pub max_items: Amount,
    /// Seconds that an item is kept.
    pub item_expire: Amount,
    pub send_last_published_item: SendLast,
    pub deliver_notifications: bool,
    pub deliver_payloads: bool,
    pub notify_retract: bool,
    pub notify_delete: bool,
    pub notify_config: bool,
    pub notify_sub: bool,
    pub notification_type: NotificationType,
    pub item_reply: ItemReply,
    pub publish_node_full: NodeFull,
    pub presence_based_delivery: bool,
    pub subscribe: bool,
    /// Bytes of an item's payload.
    pub max_payload_size: Amount,
    pub title: String,
    pub description: String,
    /// The payload's namespace, as declared by the owner.
    pub payload_type: String,
    pub language: String,
    pub contact: Vec<String>,
}

impl Default for NodeConfig {
    /// XEP-0163 §5: the defaults of an account's nodes.
    fn default() -> Self {
        NodeConfig {
            node_type: NodeType::Leaf,
            access_model: AccessModel::Presence,
            roster_groups_allowed: Vec::new(),
            roster_of: None,
            publish_model: PublishModel::Publishers,
            persist_items: true,
            max_items: Amount::Of(1),
            item_expire: Amount::Max,
            send_last_published_item: SendLast::OnSubAndPresence,
            deliver_notifications: true,
            deliver_payloads: true,
            notify_retract: true,
            notify_delete: true,
            notify_config: false,
            notify_sub: false,
            notification_type: NotificationType::Headline,
            item_reply: ItemReply::None,
            publish_node_full: NodeFull::RetractOldest,
            presence_based_delivery: false,
            subscribe: true,
            max_payload_size: Amount::Max,
            title: String::new(),
            description: String::new(),
            payload_type: String::new(),
            language: String::new(),
            contact: Vec::new(),
        }
    }
}

/// Why a submitted field is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("unknown field {0}")]
    Unknown(String),
    /// A value that the field cannot have.
    #[error("invalid value for {0}")]
    Value(String),
    #[error("unsupported access model")]
    AccessModel,
    /// The node has another value (XEP-0060 §7.1.5).
    #[error("precondition not met: {0}")]
    Precondition(String),
}

/// A submitted field: its name and values.
pub type Submitted<'a> = (&'a str, Vec<&'a str>);

impl NodeConfig {
    /// The configuration with the submitted fields changed and all others kept.
    /// Fields that are not known are skipped (XEP-0004 §3.2), read-only ones too.
    pub fn submit(&self, fields: &[Submitted<'_>]) -> Result<NodeConfig, Error> {
        let mut next = self.clone();
        for (var, values) in fields {
            if let Some(field) = field(var) {
                next.set(field, values)?;
            }
        }
        // XEP-0248 §4.1: a collection stores no items.
        next.persist_items &= !next.is_collection();
        Ok(next)
    }

    /// Whether the node holds other nodes instead of items.
    pub fn is_collection(&self) -> bool {
        self.node_type == NodeType::Collection
    }

    /// The fields that apply to this type of node.
    pub fn fields(&self) -> impl Iterator<Item = &'static Field> {
        let is_collection = self.is_collection();
        let fields = FIELDS.iter();
        fields.filter(move |field| !is_collection || COLLECTION_FIELDS.contains(&field.var))
    }

    /// Whether access depends on a roster.
    pub fn uses_roster(&self) -> bool {
        matches!(
            self.access_model,
            AccessModel::Presence | AccessModel::Roster
        )
    }

    /// Whether the access rules differ from those of `before`.
    pub fn changes_access(&self, before: &NodeConfig) -> bool {
        self.access_model != before.access_model
            || self.roster_groups_allowed != before.roster_groups_allowed
    }

    /// XEP-0060 §7.1.5: the configuration of a node that a publication creates: these defaults with its preconditions applied.
    pub fn created_with(&self, preconditions: &[Submitted<'_>]) -> Result<NodeConfig, Error> {
        let mut next = self.clone();
        for (var, values) in preconditions {
            let field = field(var).ok_or_else(|| Error::Unknown((*var).to_owned()))?;
            next.set(field, values)?;
        }
        Ok(next)
    }

    /// XEP-0060 §7.1.5, first two cases: checks that the node meets each precondition.
    pub fn check(&self, preconditions: &[Submitted<'_>]) -> Result<(), Error> {
        for (var, values) in preconditions {
            let field = field(var).ok_or_else(|| Error::Unknown((*var).to_owned()))?;
            let mut wanted = self.clone();
            wanted.set(field, values)?;
            if wanted != *self {
                return Err(Error::Precondition((*var).to_owned()));
            }
        }
        Ok(())
    }

    fn set(&mut self, field: &Field, values: &[&str]) -> Result<(), Error> {
        let fits = values.len() <= MAX_VALUES && values.iter().all(|v| v.len() <= MAX_TEXT_BYTES);
        if fits && (field.set)(self, values).is_some() {
            return Ok(());
        }
        Err(match field.var {
            "pubsub#access_model" => Error::AccessModel,
            var => Error::Value(var.to_owned()),
        })
    }
}

#[cfg(test)]
mod tests;

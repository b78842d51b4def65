//! XEP-0060 and XEP-0163: the pubsub engine, used both for accounts (PEP) and for each host's standalone service
//! (`services/src/pubsub/`).
//!
//! [`Engine`] answers requests from storage and returns the notifications to send. It sends nothing itself and knows nothing
//! about sessions or cluster members. [`Audience`] gives it rosters and presence, and [`Authority`] the ownership rules and
//! limits.

mod access;
mod affiliations;
mod authorization;
mod collections;
mod config;
mod contact_policies;
mod deletions;
mod disco;
mod dispatch;
mod error;
mod fan_out;
mod form;
mod items;
mod key_backup;
mod nodes;
mod notify;
mod ownership;
mod paging;
pub mod pending;
mod progress;
mod publish;
mod quota;
mod recipients;
mod subscribers;
mod subscriptions;

use std::collections::BTreeSet;
use std::sync::Arc;

pub use config::{AccessModel, Amount, Limits, NodeConfig, SendLast, pep_items_max};
pub use contact_policies::is_exempt_from_policies;
pub use disco::{ACCOUNT_FEATURES, ACCOUNT_IDENTITY, SERVICE_FEATURES};
use eider_storage::{Storage, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
pub use error::Problem;
pub use fan_out::Notifier;
pub use form::NODE as NODE_FIELD;
use futures_util::future::BoxFuture;
pub use key_backup::NODES as KEY_BACKUP_NODES;
pub use nodes::deletion_notification;
pub use ownership::{Authority, is_private_node};
use prometheus_client::metrics::counter::Counter;
use quota::Quotas;
pub use recipients::Addressee;

/// The parts of a roster entry that pubsub needs.
#[derive(Debug, Clone)]
pub struct Contact {
    pub jid: BareJid,
    /// Sees the account's presence (`from` or `both`).
    pub sees_presence: bool,
    /// The account's roster groups that the contact is in.
    pub groups: Vec<String>,
    /// Whether the account blocks the contact (XEP-0191).
    pub blocked: bool,
}

impl Contact {
    /// An entity that is not in the roster.
    pub fn stranger(jid: &BareJid) -> Contact {
        Contact {
            jid: jid.clone(),
            sees_presence: false,
            groups: Vec::new(),
            blocked: false,
        }
    }
}

/// Gives the engine rosters, presence and capabilities.
pub trait Audience: Send + Sync {
    /// Looks `other` up in the account's roster. A non-contact has no groups and no presence subscription.
    fn contact<'a>(
        &'a self,
        account: &'a BareJid,
        other: &'a BareJid,
    ) -> BoxFuture<'a, Result<Contact, eider_storage::Error>>;

    /// All contacts who see the account's presence and are not blocked.
    fn contacts<'a>(
        &'a self,
        account: &'a BareJid,
    ) -> BoxFuture<'a, Result<Vec<Contact>, eider_storage::Error>>;

    /// Whether there are owners, and all their contact policies exclude `other`.
    fn owners_exclude<'a>(
        &'a self,
        owners: &'a BTreeSet<String>,
        other: &'a BareJid,
    ) -> BoxFuture<'a, Result<bool, eider_storage::Error>>;

    /// The groups in the account's roster.
    fn groups<'a>(
        &'a self,
        account: &'a BareJid,
    ) -> BoxFuture<'a, Result<BTreeSet<String>, eider_storage::Error>>;

    /// Available resources of `entity`, each with whether its capabilities name the node with `+notify`.
    fn resources<'a>(
        &'a self,
        entity: &'a BareJid,
        node: &'a str,
    ) -> BoxFuture<'a, Vec<(Jid, bool)>>;
}

/// One request to a service.
pub struct Call<'a> {
    /// An account's bare JID (PEP), or the domain of a standalone service.
    pub service: &'a BareJid,
    /// The rights and limits that apply.
    pub authority: Authority,
    /// The requester's verified address.
    pub from: &'a Jid,
    /// Whether the IQ has the type `set`.
    pub set: bool,
    pub now: Timestamp,
    /// Generates unpredictable item ids, message ids and names of instant nodes.
    pub token: &'a (dyn Fn() -> String + Send + Sync),
}

/// A notification for several recipients. It has no `to` yet.
#[derive(Debug, Clone)]
pub struct Notice {
    /// The recipients, without duplicates.
    pub to: Vec<Jid>,
    pub message: Element,
}

/// The outcome of a successful request.
#[derive(Debug, Default)]
pub struct Answer {
    /// The result's payload, if any.
    pub payload: Option<Element>,
    /// The notifications to send after the result, in order.
    pub notices: Vec<Notice>,
    /// Where the request may have stored notifications.
    pub queued: Queued,
}

/// The nodes for which a request may have queued notifications in the database. A standalone service uses this to wake the
/// background task that sends them.
#[derive(Debug, Default)]
pub enum Queued {
    /// No node.
    #[default]
    Nowhere,
    /// The node with this name.
    At(String),
    /// Any node, because the change can also affect collections.
    Anywhere,
}

impl Answer {
    /// An answer with these children in a `<pubsub/>` of this namespace.
    fn with_payload(namespace: &'static str, shown: impl IntoIterator<Item = Element>) -> Answer {
        Answer {
            payload: Some(Element::new("pubsub", namespace).with_children(shown)),
            ..Answer::default()
        }
    }
}

/// Answers pubsub requests.
pub struct Engine {
    storage: Arc<dyn Storage>,
    audience: Arc<dyn Audience>,
    limits: Box<dyn Fn() -> Limits + Send + Sync>,
    quotas: Quotas,
    /// Items published.
    pub publishes: Counter,
    /// Notifications sent, counted by whoever delivers them.
    pub notifications: Counter,
}

impl Engine {
    /// Creates an engine for any number of services. `limits` returns the current PEP limits.
    pub fn new(
        storage: Arc<dyn Storage>,
        audience: Arc<dyn Audience>,
        limits: impl Fn() -> Limits + Send + Sync + 'static,
    ) -> Engine {
        Engine {
            storage,
            audience,
            limits: Box::new(limits),
            quotas: Quotas::default(),
            publishes: Counter::default(),
            notifications: Counter::default(),
        }
    }

    /// Tells the engine that other processes publish to the same services, and so use up the same quotas.
    pub fn share_quotas(&self) {
        self.quotas.share();
    }

    /// The rules for a request by `from` to an account's PEP service.
    pub fn account(&self, account: &BareJid, from: &Jid) -> Authority {
        Authority::of_account(account, from, (self.limits)())
    }
}

#[cfg(test)]
mod tests;

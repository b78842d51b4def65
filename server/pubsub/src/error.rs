//! XEP-0060 §11: the reasons why a request fails, and their stanza errors. The `Display` text is sent to the client.

use eider_base::errors::UNKNOWN;
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::ns;

/// Why a pubsub request fails.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// The request does not follow the protocol.
    #[error("malformed request: {0}")]
    Malformed(&'static str),
    /// The requester is blocked or banned, or lacks the required affiliation.
    #[error("insufficient privileges")]
    Forbidden,
    #[error("no such node or item")]
    NotFound,
    #[error("the node already exists")]
    Exists,
    /// XEP-0060 §6.1.3.1
    #[error("the JID is invalid or is not your own")]
    InvalidJid,
    /// XEP-0060 §6.1.3.2
    #[error("presence subscription required")]
    PresenceRequired,
    /// XEP-0060 §6.1.3.3
    #[error("not in an allowed roster group")]
    NotInRosterGroup,
    /// XEP-0060 §6.1.3.4
    #[error("not on the whitelist")]
    Closed,
    /// XEP-0060 §6.1.3.7
    #[error("the subscription awaits approval")]
    PendingSubscription,
    /// XEP-0060 §6.1.3.9
    #[error("too many subscriptions")]
    TooManySubscriptions,
    /// XEP-0060 §6.2.3.2
    #[error("not subscribed")]
    NotSubscribed,
    /// XEP-0060 §6.5.9.3
    #[error("only subscribers may retrieve items")]
    NotSubscribedToRetrieve,
    /// XEP-0060 §6.2.3.5
    #[error("no such subscription id")]
    InvalidSubid,
    /// XEP-0060 §6.2.3.1
    #[error("you have several subscriptions; specify a subscription id")]
    SubidRequired,
    /// XEP-0060 §6.3.4.3
    #[error("a JID is required")]
    JidRequired,
    /// XEP-0060 §6.3.6.2
    #[error("invalid subscription options")]
    InvalidOptions,
    /// XEP-0060 §7.1.3.4
    #[error("the node is full")]
    NodeFull,
    /// XEP-0060 §7.1.3.5
    #[error("the payload is too big")]
    PayloadTooBig,
    /// XEP-0060 §7.1.3.6
    #[error("an item can have only one payload element")]
    InvalidPayload,
    /// XEP-0060 §7.1.3.7
    #[error("an item is required")]
    ItemRequired,
    /// XEP-0060 §7.1.3.7
    #[error("a payload is required")]
    PayloadRequired,
    /// XEP-0060 §7.1.3.7
    #[error("this node does not accept items")]
    ItemForbidden,
    /// XEP-0060 §7.1.5
    #[error("precondition not met: {0}")]
    Precondition(String),
    /// XEP-0060 §7.2.3.3
    #[error("a node is required")]
    NodeRequired,
    /// XEP-0060 §8.1.2
    #[error("unsupported access model")]
    AccessModel,
    /// XEP-0060 §8.2.5.2
    #[error("invalid configuration field: {0}")]
    Configuration(String),
    /// XEP-0060 §8.8.2.4 and §8.9.2.4: none of the changes was made.
    #[error("the change is not acceptable")]
    NotAcceptable,
    /// XEP-0060 §8.8.2.4: an address that an owner cannot subscribe, and the reason.
    #[error("cannot subscribe {0}: {1}")]
    NotAdded(String, &'static str),
    /// A concurrent request changed the node or subscription.
    #[error("the node or subscription was changed at the same time; try again")]
    Changed,
    /// XEP-0248 §7.2.3: for example, the parent is not a collection, or a node would contain itself.
    #[error("this change would make the collection hierarchy invalid")]
    InvalidHierarchy,
    /// XEP-0248 §7.2.3.3
    #[error("too many nodes in the collection")]
    CollectionFull,
    /// XEP-0248 §6.1.3
    #[error("another of your subscriptions already covers these notifications")]
    SubscribedAlready,
    /// More nodes than the service allows.
    #[error("too many nodes")]
    TooManyNodes,
    /// More bytes of items than the service allows.
    #[error("the storage quota is used up; delete some items first")]
    TooManyBytes,
    /// The account's backup of message keys has reached its own limit.
    #[error("the backup of message keys is full")]
    KeyBackupFull,
    /// A feature of XEP-0060 that this node or service does not have.
    #[error("unsupported: {0}")]
    Unsupported(&'static str),
    /// The database failed.
    #[error("storage: {0}")]
    Storage(#[from] eider_storage::Error),
}

impl From<crate::config::Error> for Problem {
    fn from(error: crate::config::Error) -> Self {
        use crate::config::Error;
        match error {
            Error::Precondition(var) => Problem::Precondition(var),
            Error::AccessModel => Problem::AccessModel,
            Error::Unknown(var) | Error::Value(var) => Problem::Configuration(var),
        }
    }
}

impl Problem {
    /// Condition, type and pubsub condition of the stanza error.
    fn parts(&self) -> (StanzaCondition, ErrorType, Option<&'static str>) {
        use ErrorType::{Auth, Cancel, Modify, Wait};
        use StanzaCondition as C;
        match self {
            Problem::Malformed(_) => (C::BadRequest, Modify, None),
            Problem::Forbidden => (C::Forbidden, Auth, None),
            Problem::NotFound => (C::ItemNotFound, Cancel, None),
            Problem::Exists | Problem::SubscribedAlready => (C::Conflict, Cancel, None),
            Problem::InvalidHierarchy => (C::NotAllowed, Cancel, Some("invalid-options")),
            Problem::CollectionFull => (C::NotAllowed, Cancel, Some("max-nodes-exceeded")),
            Problem::InvalidJid => (C::BadRequest, Modify, Some("invalid-jid")),
            Problem::PresenceRequired => (
                C::NotAuthorized,
                Auth,
                Some("presence-subscription-required"),
            ),
            Problem::NotInRosterGroup => (C::NotAuthorized, Auth, Some("not-in-roster-group")),
            Problem::Closed => (C::NotAllowed, Cancel, Some("closed-node")),
            Problem::PendingSubscription => (C::NotAuthorized, Auth, Some("pending-subscription")),
            Problem::TooManySubscriptions => {
                (C::PolicyViolation, Wait, Some("too-many-subscriptions"))
            }
            Problem::NotSubscribed => (C::UnexpectedRequest, Cancel, Some("not-subscribed")),
            Problem::NotSubscribedToRetrieve => (C::NotAuthorized, Auth, Some("not-subscribed")),
            Problem::InvalidSubid => (C::NotAcceptable, Modify, Some("invalid-subid")),
            Problem::SubidRequired => (C::BadRequest, Modify, Some("subid-required")),
            Problem::JidRequired => (C::BadRequest, Modify, Some("jid-required")),
            Problem::InvalidOptions => (C::BadRequest, Modify, Some("invalid-options")),
            Problem::NodeFull | Problem::KeyBackupFull => (C::Conflict, Cancel, Some("node-full")),
            Problem::PayloadTooBig => (C::NotAcceptable, Modify, Some("payload-too-big")),
            Problem::InvalidPayload => (C::BadRequest, Modify, Some("invalid-payload")),
            Problem::ItemRequired => (C::BadRequest, Modify, Some("item-required")),
            Problem::PayloadRequired => (C::BadRequest, Modify, Some("payload-required")),
            Problem::ItemForbidden => (C::BadRequest, Modify, Some("item-forbidden")),
            Problem::Precondition(_) => (C::Conflict, Cancel, Some("precondition-not-met")),
            Problem::NodeRequired => (C::BadRequest, Modify, Some("nodeid-required")),
            Problem::AccessModel => (C::NotAcceptable, Modify, Some("unsupported-access-model")),
            Problem::Configuration(_) | Problem::NotAcceptable | Problem::NotAdded(..) => {
                (C::NotAcceptable, Modify, None)
            }
            Problem::Changed
            | Problem::TooManyNodes
            | Problem::TooManyBytes
            | Problem::Storage(eider_storage::Error::Full(_)) => {
                (C::ResourceConstraint, Wait, None)
            }
            Problem::Unsupported(_) => (C::FeatureNotImplemented, Cancel, Some("unsupported")),
            Problem::Storage(eider_storage::Error::TooLong(_)) => (C::NotAcceptable, Modify, None),
            Problem::Storage(error) if error.is_transient() => (C::ResourceConstraint, Wait, None),
            Problem::Storage(_) => (C::InternalServerError, Cancel, None),
        }
    }

    /// The name of the PEP limit that was exceeded, as in the configuration.
    fn limit(&self) -> Option<&'static str> {
        match self {
            Problem::PayloadTooBig => Some("pep_item_bytes"),
            Problem::NodeFull => Some("pep_items"),
            Problem::TooManyNodes => Some("pep_nodes"),
            Problem::TooManyBytes | Problem::KeyBackupFull => Some("pep_bytes"),
            Problem::TooManySubscriptions => Some("pep_subscriptions"),
            _ => None,
        }
    }

    /// The stanza error. Internal database errors are not revealed.
    pub fn to_error(&self) -> StanzaError {
        let (condition, kind, specific) = self.parts();
        let mut error = StanzaError::new(condition).kind(kind);
        if let Some(name) = specific {
            let mut element = Element::new(name, ns::PUBSUB_ERRORS);
            if let Problem::Unsupported(feature) = self {
                element.set_attr("feature", *feature);
            }
            error = error.application(element);
        }
        error.limit = self.limit();
        match self {
            // The commit's outcome is unknown, so tell the client that the change may have been stored.
            Problem::Storage(eider_storage::Error::Unknown(_)) => error.text(UNKNOWN),
            Problem::Storage(
                reason @ (eider_storage::Error::TooLong(_) | eider_storage::Error::Full(_)),
            ) => error.text(reason.to_string()),
            Problem::Storage(_) => error,
            _ => error.text(self.to_string()),
        }
    }

    /// The error of work that reads the database for nobody's request, and so can fail only there.
    pub fn into_storage(self) -> eider_storage::Error {
        match self {
            Problem::Storage(error) => error,
            other => eider_storage::Error::Other(other.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_outcome_is_not_reported_as_a_failure() {
        let problem = Problem::Storage(eider_storage::Error::Unknown("commit".into()));
        assert_eq!(problem.to_error().text.as_deref(), Some(UNKNOWN));
    }
}

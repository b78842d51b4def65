//! XEP-0060 §4.1 and §4.5: decides what an entity may do on a node, from its affiliation and the node's access model.

use serde::{Deserialize, Serialize};

use crate::config::{AccessModel, NodeConfig, PublishModel, words};
use crate::error::Problem;

words! {
    /// XEP-0060 §4.1: the long-term role of a bare JID on a node.
    Affiliation {
        /// Has all rights.
        Owner = "owner",
        /// Publishes, subscribes and retrieves.
        Publisher = "publisher",
        /// Publishes, and removes what it published.
        PublishOnly = "publish-only",
        /// Subscribes and retrieves, whatever the access model.
        Member = "member",
        /// Has the rights that the node's access model gives everyone.
        None = "none",
        /// Is banned.
        Outcast = "outcast",
    }
}

words! {
    /// XEP-0060 §4.2: the state of a subscription.
    SubscriptionState {
        /// Not subscribed.
        None = "none",
        /// Waits for an owner's approval.
        Pending = "pending",
        /// Waits for its options. The service never sets this state, but owners can.
        Unconfigured = "unconfigured",
        /// Gets notifications.
        Subscribed = "subscribed",
    }
}

/// The facts that determine an entity's rights on one node.
#[derive(Debug, Clone)]
pub struct Rights {
    /// The entity's affiliation. On a PEP service, the account itself is the owner.
    pub affiliation: Affiliation,
    /// Whether the entity has a subscription to the account's presence (RFC 6121: `from` or `both`).
    pub sees_presence: bool,
    /// The account's roster groups that the entity is in.
    pub groups: Vec<String>,
    /// The entity's explicit subscription to the node.
    pub subscription: SubscriptionState,
    /// Whether the account blocks the entity (XEP-0191), or the contact policies of all owners exclude it.
    pub blocked: bool,
    /// The ids of the entity's subscriptions. PEP subscriptions have none.
    pub subids: Vec<String>,
}

impl Rights {
    /// An entity with no relation to the node or its owner.
    pub fn stranger() -> Rights {
        Rights {
            affiliation: Affiliation::None,
            sees_presence: false,
            groups: Vec::new(),
            subscription: SubscriptionState::None,
            blocked: false,
            subids: Vec::new(),
        }
    }

    /// An owner, whose other relations do not matter.
    pub fn owner() -> Rights {
        Rights {
            affiliation: Affiliation::Owner,
            sees_presence: true,
            ..Rights::stranger()
        }
    }

    /// Checks the access model, ignoring affiliations.
    fn check_access_model(&self, config: &NodeConfig) -> Result<(), Problem> {
        match config.access_model {
            AccessModel::Open | AccessModel::Authorize => Ok(()),
            AccessModel::Presence if self.sees_presence => Ok(()),
            AccessModel::Presence => Err(Problem::PresenceRequired),
            AccessModel::Roster => {
                let allowed = &config.roster_groups_allowed;
                if self.groups.iter().any(|group| allowed.contains(group)) {
                    Ok(())
                } else {
                    Err(Problem::NotInRosterGroup)
                }
            }
            AccessModel::Whitelist => Err(Problem::Closed),
        }
    }

    /// Whether the entity is on the node's whitelist, which consists of its owners, publishers and members.
    pub fn is_whitelisted(&self) -> bool {
        matches!(
            self.affiliation,
            Affiliation::Owner | Affiliation::Publisher | Affiliation::Member
        )
    }

    /// Banned, or blocked by the account whose node it is.
    pub fn is_banned(&self) -> bool {
        self.affiliation == Affiliation::Outcast
            || (self.blocked && self.affiliation != Affiliation::Owner)
    }

    /// XEP-0060 §6.1: the state that a new subscription gets.
    pub fn may_subscribe(&self, config: &NodeConfig) -> Result<SubscriptionState, Problem> {
        if self.is_banned() || self.affiliation == Affiliation::PublishOnly {
            return Err(Problem::Forbidden);
        }
        if !config.subscribe {
            return Err(Problem::Unsupported("subscribe"));
        }
        if self.is_whitelisted() {
            return Ok(SubscriptionState::Subscribed);
        }
        self.check_access_model(config)?;
        match (config.access_model, self.subscription) {
            (AccessModel::Authorize, SubscriptionState::Pending) => {
                Err(Problem::PendingSubscription)
            }
            (AccessModel::Authorize, SubscriptionState::None) => Ok(SubscriptionState::Pending),
            _ => Ok(SubscriptionState::Subscribed),
        }
    }

    /// XEP-0060 §5: checks that the entity may see the node and its metadata. A pending subscription does not take that right
    /// away.
    pub fn may_discover(&self, config: &NodeConfig) -> Result<(), Problem> {
        match self.may_subscribe(config) {
            Ok(_) | Err(Problem::PendingSubscription) => Ok(()),
            Err(problem) => self.may_retrieve(config).or(Err(problem)),
        }
    }

    /// The state that a subscription should have now. It ends if the entity may not read the node, and stays pending only while
    /// it still needs approval (§8.7).
    pub fn current_state(
        &self,
        config: &NodeConfig,
        state: SubscriptionState,
    ) -> SubscriptionState {
        // No owner has to decide if the node does not need approval, or if the entity is whitelisted or banned anyway.
        let is_decided = config.access_model != AccessModel::Authorize
            || self.is_whitelisted()
            || self.is_banned();
        match state {
            SubscriptionState::Pending if !is_decided => state,
            SubscriptionState::Pending | SubscriptionState::Subscribed => {
                match self.may_retrieve(config) {
                    Ok(()) => SubscriptionState::Subscribed,
                    Err(_) => SubscriptionState::None,
                }
            }
            SubscriptionState::None | SubscriptionState::Unconfigured => state,
        }
    }

    /// XEP-0060 §6.5.1: checks that the entity may retrieve items.
    pub fn may_retrieve(&self, config: &NodeConfig) -> Result<(), Problem> {
        if self.is_banned() || self.affiliation == Affiliation::PublishOnly {
            return Err(Problem::Forbidden);
        }
        if self.is_whitelisted() {
            return Ok(());
        }
        self.check_access_model(config)?;
        let subscribed = self.subscription == SubscriptionState::Subscribed;
        if config.access_model == AccessModel::Authorize && !subscribed {
            return Err(Problem::NotSubscribedToRetrieve);
        }
        Ok(())
    }

    /// §6.5.9.1 and §6.5.9.2: a requester with several subscriptions must name one of them.
    pub fn check_subid(&self, subid: Option<&str>) -> Result<(), Problem> {
        match subid {
            Some(id) if !self.subids.iter().any(|own| own == id) => Err(Problem::InvalidSubid),
            None if self.subids.len() > 1 => Err(Problem::SubidRequired),
            _ => Ok(()),
        }
    }

    /// XEP-0060 §9.1: whether the entity is notified without subscribing, if its capabilities ask for it.
    pub fn is_auto_subscribed(&self, config: &NodeConfig) -> bool {
        match self.affiliation {
            Affiliation::Owner => true,
            _ => self.sees_presence && self.may_retrieve(config).is_ok(),
        }
    }

    /// XEP-0060 §7.1: checks that the entity may publish.
    pub fn may_publish(&self, config: &NodeConfig) -> Result<(), Problem> {
        if self.is_banned() {
            return Err(Problem::Forbidden);
        }
        let is_publisher = matches!(
            self.affiliation,
            Affiliation::Owner | Affiliation::Publisher | Affiliation::PublishOnly
        );
        let subscribed = self.subscription == SubscriptionState::Subscribed;
        let allowed = match config.publish_model {
            PublishModel::Publishers => is_publisher,
            PublishModel::Subscribers => is_publisher || subscribed,
            PublishModel::Open => true,
        };
        if allowed {
            Ok(())
        } else {
            Err(Problem::Forbidden)
        }
    }

    /// Whether the entity may replace and remove items that others have published.
    pub fn may_change_any_item(&self) -> bool {
        matches!(
            self.affiliation,
            Affiliation::Owner | Affiliation::Publisher
        )
    }

    /// XEP-0060 §7.2: retracting an item. `own` means that the entity published it.
    pub fn may_retract(&self, config: &NodeConfig, own: bool) -> Result<(), Problem> {
        if self.may_change_any_item() || (own && self.may_publish(config).is_ok()) {
            Ok(())
        } else {
            Err(Problem::Forbidden)
        }
    }

    /// XEP-0060 §8: checks for owner rights, which are needed to configure, delete, purge or manage the node.
    pub fn require_owner(&self) -> Result<(), Problem> {
        if self.affiliation == Affiliation::Owner {
            Ok(())
        } else {
            Err(Problem::Forbidden)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(access_model: AccessModel) -> NodeConfig {
        NodeConfig {
            access_model,
            roster_groups_allowed: vec!["Friends".into()],
            ..NodeConfig::default()
        }
    }

    fn with(affiliation: Affiliation) -> Rights {
        Rights {
            affiliation,
            ..Rights::stranger()
        }
    }

    const MODELS: [AccessModel; 5] = [
        AccessModel::Open,
        AccessModel::Presence,
        AccessModel::Roster,
        AccessModel::Authorize,
        AccessModel::Whitelist,
    ];

    #[test]
    fn an_unrelated_entity_gets_the_error_of_each_access_model() {
        let stranger = Rights::stranger();
        let refused = |model| stranger.may_subscribe(&node(model)).err();
        assert_eq!(refused(AccessModel::Open), None);
        assert_eq!(
            refused(AccessModel::Presence),
            Some(Problem::PresenceRequired)
        );
        assert_eq!(
            refused(AccessModel::Roster),
            Some(Problem::NotInRosterGroup)
        );
        assert_eq!(refused(AccessModel::Whitelist), Some(Problem::Closed));
        assert_eq!(
            stranger.may_subscribe(&node(AccessModel::Authorize)),
            Ok(SubscriptionState::Pending)
        );
        assert_eq!(
            stranger.may_retrieve(&node(AccessModel::Authorize)),
            Err(Problem::NotSubscribedToRetrieve)
        );
    }

    #[test]
    fn contacts_get_in_by_presence_or_group() {
        let contact = Rights {
            sees_presence: true,
            ..Rights::stranger()
        };
        assert!(contact.is_auto_subscribed(&node(AccessModel::Presence)));
        assert!(contact.is_auto_subscribed(&node(AccessModel::Open)));
        assert!(!contact.is_auto_subscribed(&node(AccessModel::Roster)));
        assert!(!contact.is_auto_subscribed(&node(AccessModel::Whitelist)));
        let friend = Rights {
            groups: vec!["Friends".into()],
            ..contact
        };
        assert!(friend.is_auto_subscribed(&node(AccessModel::Roster)));
        assert!(!Rights::stranger().is_auto_subscribed(&node(AccessModel::Open)));
    }

    #[test]
    fn affiliations_follow_their_table() {
        for model in MODELS {
            let config = node(model);
            for (affiliation, subscribe, retrieve, publish, configure) in [
                (Affiliation::Owner, true, true, true, true),
                (Affiliation::Publisher, true, true, true, false),
                (Affiliation::PublishOnly, false, false, true, false),
                (Affiliation::Member, true, true, false, false),
                (Affiliation::Outcast, false, false, false, false),
            ] {
                let rights = with(affiliation);
                assert_eq!(
                    rights.may_subscribe(&config).is_ok(),
                    subscribe,
                    "{affiliation:?}"
                );
                assert_eq!(
                    rights.may_retrieve(&config).is_ok(),
                    retrieve,
                    "{affiliation:?}"
                );
                assert_eq!(
                    rights.may_publish(&config).is_ok(),
                    publish,
                    "{affiliation:?}"
                );
                assert_eq!(rights.require_owner().is_ok(), configure, "{affiliation:?}");
            }
            assert!(with(Affiliation::None).may_publish(&config).is_err());
        }
    }

    #[test]
    fn a_blocked_entity_has_no_access() {
        let blocked = Rights {
            blocked: true,
            sees_presence: true,
            ..Rights::stranger()
        };
        for model in MODELS {
            assert_eq!(blocked.may_subscribe(&node(model)), Err(Problem::Forbidden));
            assert!(blocked.may_retrieve(&node(model)).is_err());
            assert!(!blocked.is_auto_subscribed(&node(model)));
        }
    }

    #[test]
    fn approval_opens_a_node_to_its_subscriber() {
        let config = node(AccessModel::Authorize);
        let pending = Rights {
            subscription: SubscriptionState::Pending,
            ..Rights::stranger()
        };
        assert_eq!(
            pending.may_subscribe(&config),
            Err(Problem::PendingSubscription)
        );
        assert!(pending.may_retrieve(&config).is_err());
        let approved = Rights {
            subscription: SubscriptionState::Subscribed,
            ..Rights::stranger()
        };
        assert_eq!(
            approved.may_subscribe(&config),
            Ok(SubscriptionState::Subscribed)
        );
        assert!(approved.may_retrieve(&config).is_ok());
    }

    #[test]
    fn a_pending_subscription_is_resolved_when_approval_no_longer_applies() {
        use SubscriptionState::{None, Pending, Subscribed};
        let waits = |affiliation| Rights {
            subscription: Pending,
            ..with(affiliation)
        };
        for (affiliation, model, state) in [
            (Affiliation::None, AccessModel::Authorize, Pending),
            (Affiliation::Member, AccessModel::Authorize, Subscribed),
            (Affiliation::Outcast, AccessModel::Authorize, None),
            (Affiliation::None, AccessModel::Open, Subscribed),
            (Affiliation::None, AccessModel::Whitelist, None),
        ] {
            let settled = waits(affiliation).current_state(&node(model), Pending);
            assert_eq!(settled, state, "{affiliation:?} {model:?}");
        }
        let open = waits(Affiliation::None).may_subscribe(&node(AccessModel::Open));
        assert_eq!(open, Ok(Subscribed));
    }

    #[test]
    fn publish_models_widen_who_publishes() {
        let subscriber = Rights {
            subscription: SubscriptionState::Subscribed,
            ..Rights::stranger()
        };
        let model = |publish_model| NodeConfig {
            publish_model,
            ..NodeConfig::default()
        };
        assert!(
            subscriber
                .may_publish(&model(PublishModel::Publishers))
                .is_err()
        );
        assert!(
            subscriber
                .may_publish(&model(PublishModel::Subscribers))
                .is_ok()
        );
        assert!(
            Rights::stranger()
                .may_publish(&model(PublishModel::Subscribers))
                .is_err()
        );
        let open = model(PublishModel::Open);
        assert!(Rights::stranger().may_publish(&open).is_ok());
        assert!(Rights::stranger().may_retract(&open, true).is_ok());
        assert!(Rights::stranger().may_retract(&open, false).is_err());
        assert!(
            with(Affiliation::Publisher)
                .may_retract(&open, false)
                .is_ok()
        );
    }

    #[test]
    fn subscribing_is_unsupported_if_the_node_disables_it() {
        let config = NodeConfig {
            subscribe: false,
            ..node(AccessModel::Open)
        };
        assert_eq!(
            Rights::stranger().may_subscribe(&config),
            Err(Problem::Unsupported("subscribe"))
        );
    }
}

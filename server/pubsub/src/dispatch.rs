//! XEP-0060: dispatches each request to its handler. Also has the lookups that handlers share: a node, and the requester's rights
//! on it.
//!
//! A *service* is either one account's nodes (PEP) or a host's *standalone* pubsub service. `Call::authority` has its ownership
//! rules and limits. For PEP, `sole_owner` is the account; on a standalone service it is `None`, and nodes have their own owners.

use bytes::Bytes;
use eider_storage::{PubsubNode, PubsubRelation};
use eider_xmpp::element::Element;
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::pubsub::{Change, Error, Request};
use futures_util::future::BoxFuture;

use crate::access::{Affiliation, Rights, SubscriptionState};
use crate::config::NodeConfig;
use crate::nodes::default_configuration;
use crate::{Answer, Call, Contact, Engine, Problem, Queued};

/// The maximum length of node names and item ids, in bytes (as for resources, RFC 7622 §3.4).
const MAX_NAME_BYTES: usize = 1023;

/// A node as read from storage.
pub(crate) struct Node {
    /// The node's database id. Writes use it instead of the name, which another node may have taken by then.
    pub id: i64,
    pub name: String,
    pub config: NodeConfig,
    /// Lets storage detect concurrent changes of the configuration.
    pub version: i64,
    pub created_at: eider_storage::Timestamp,
    /// The number of subscriptions.
    pub subscriptions: u64,
    /// The id of the parent collection.
    pub collection: Option<i64>,
}

impl Node {
    pub(crate) fn read(stored: PubsubNode) -> Result<Node, Problem> {
        let config = serde_json::from_slice(&stored.config).map_err(|error| {
            eider_storage::Error::Corrupt(format!("configuration of a pubsub node: {error}"))
        })?;
        Ok(Node {
            id: stored.id,
            name: stored.node,
            config,
            version: stored.version,
            created_at: stored.created_at,
            subscriptions: stored.subscriptions,
            collection: stored.collection,
        })
    }
}

/// Serialises a configuration for the database.
pub(crate) fn stored(config: &NodeConfig) -> Vec<u8> {
    serde_json::to_vec(config).expect("a configuration has only plain fields")
}

/// A subscription or affiliation row without options.
pub(crate) fn relation(node: &str, jid: &str, state: &str) -> PubsubRelation {
    PubsubRelation {
        node: node.to_owned(),
        jid: jid.to_owned(),
        subid: String::new(),
        state: state.to_owned(),
        options: Bytes::new(),
        ends_at: None,
    }
}

/// §8.8.2, §8.9.2: parses all changes of an owner's request, before any is applied.
pub(crate) fn parse_changes<T>(
    changes: &[Change],
    read: impl Fn(&str) -> Option<T>,
) -> Result<Vec<(Jid, T)>, Problem> {
    let parsed = changes.iter().map(|change| {
        let jid = Jid::parse(&change.jid).map_err(|_| Problem::NotAcceptable)?;
        let value = read(&change.value).ok_or(Problem::NotAcceptable)?;
        Ok((jid, value))
    });
    parsed.collect()
}

/// Checks the length of a node name or item id.
pub(crate) fn checked_name(name: &str) -> Result<(), Problem> {
    if name.len() > MAX_NAME_BYTES {
        return Err(Problem::Malformed("the node name or item id is too long"));
    }
    Ok(())
}

/// The nodes for which a request may queue notifications in the database. A standalone service uses this to wake the background
/// task that sends them. `Anywhere` is for requests that can also affect other nodes, through collections.
fn affected_nodes(request: &Request) -> Queued {
    match request {
        Request::Publish { node, .. } | Request::Retract { node, .. } | Request::Purge { node } => {
            Queued::At(node.clone())
        }
        Request::Create { form: Some(_), .. }
        | Request::Configure { form: Some(_), .. }
        | Request::Delete { .. } => Queued::Anywhere,
        _ => Queued::Nowhere,
    }
}

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        match error {
            Error::Malformed => Problem::Malformed("not a pubsub request"),
            Error::FormRequired => Problem::Malformed("the form is missing"),
            Error::NodeRequired => Problem::NodeRequired,
            Error::ItemRequired => Problem::ItemRequired,
        }
    }
}

impl Engine {
    /// Answers an iq whose payload is `<pubsub/>` in either of its namespaces. The future is boxed, so that the handlers are
    /// not compiled into each caller.
    pub fn handle<'a>(
        &'a self,
        call: &'a Call<'_>,
        pubsub: &'a Element,
    ) -> BoxFuture<'a, Result<Answer, StanzaError>> {
        Box::pin(self.parse_and_dispatch(call, pubsub))
    }

    async fn parse_and_dispatch(
        &self,
        call: &Call<'_>,
        pubsub: &Element,
    ) -> Result<Answer, StanzaError> {
        let answer = match Request::parse(pubsub, call.set) {
            Ok(request) => {
                let queued = affected_nodes(&request);
                let answer = self.dispatch(call, request).await;
                answer.map(|answer| Answer { queued, ..answer })
            }
            Err(error) => Err(error.into()),
        };
        answer.map_err(|problem| {
            if let Problem::Storage(error) = &problem {
                tracing::warn!(service = %call.service, %error, "pubsub request failed");
            }
            let mut error = problem.to_error();
            // For the metrics, the error names the exceeded limit, always by its PEP name. A standalone service has its own
            // names, for example `pubsub_items` for `pep_items`.
            error.limit = error.limit.map(|limit| call.authority.limit(limit));
            error
        })
    }

    async fn dispatch(&self, call: &Call<'_>, request: Request) -> Result<Answer, Problem> {
        match request {
            Request::Items(items) => self.items(call, &items).await,
            Request::Publish {
                node,
                item,
                options,
            } => self.publish(call, &node, item, options.as_ref()).await,
            Request::Retract { node, ids, notify } => self.retract(call, &node, &ids, notify).await,
            Request::Purge { node } => self.purge(call, &node).await,
            Request::Create { node, form } => self.create(call, node, form.as_ref()).await,
            Request::Configure { node, form: None } => self.configuration(call, &node).await,
            Request::Configure {
                node,
                form: Some(form),
            } => self.configure(call, &node, &form).await,
            Request::DefaultConfiguration { node_type } => {
                let groups = self.audience.groups(&call.from.bare()).await?;
                default_configuration(call, node_type.as_deref(), &groups)
            }
            Request::Delete { node, redirect } => self.delete(call, &node, redirect).await,
            Request::Subscribe { node, jid, options } => {
                self.subscribe(call, &node, jid.as_deref(), options.as_ref())
                    .await
            }
            Request::Unsubscribe { node, jid, subid } => {
                self.unsubscribe(call, &node, jid.as_deref(), subid.as_deref())
                    .await
            }
            Request::Options {
                node,
                jid,
                subid,
                form,
            } => {
                self.options(call, &node, jid.as_deref(), subid.as_deref(), form.as_ref())
                    .await
            }
            Request::DefaultOptions => Ok(self.default_options()),
            Request::Subscriptions { node } => self.subscriptions(call, node.as_deref()).await,
            Request::Affiliations { node } => self.affiliations(call, node.as_deref()).await,
            Request::NodeSubscriptions {
                node,
                changes: None,
                set,
            } => self.node_subscriptions(call, &node, set.as_ref()).await,
            Request::NodeSubscriptions {
                node,
                changes: Some(changes),
                ..
            } => self.change_subscriptions(call, &node, &changes).await,
            Request::NodeAffiliations {
                node,
                changes: None,
            } => self.node_affiliations(call, &node).await,
            Request::NodeAffiliations {
                node,
                changes: Some(changes),
            } => self.change_affiliations(call, &node, &changes).await,
        }
    }

    pub(crate) async fn find(
        &self,
        service: &BareJid,
        name: &str,
    ) -> Result<Option<Node>, Problem> {
        let found = self.storage.pubsub_node(service.as_str(), name).await?;
        found.map(Node::read).transpose()
    }

    /// Whether there is such a node.
    pub async fn has_node(
        &self,
        service: &BareJid,
        name: &str,
    ) -> Result<bool, eider_storage::Error> {
        let found = self.storage.pubsub_node(service.as_str(), name).await?;
        Ok(found.is_some())
    }

    /// The node, which must exist.
    pub(crate) async fn existing(&self, service: &BareJid, name: &str) -> Result<Node, Problem> {
        self.find(service, name).await?.ok_or(Problem::NotFound)
    }

    /// Reads the node and the requester's rights on it.
    pub(crate) async fn node(
        &self,
        call: &Call<'_>,
        name: &str,
    ) -> Result<(Node, Rights), Problem> {
        let node = self.existing(call.service, name).await?;
        let rights = self.rights(call, &node, call.from).await?;
        Ok((node, rights))
    }

    /// Reads the node. Fails unless the requester has owner rights.
    pub(crate) async fn owned_node(&self, call: &Call<'_>, name: &str) -> Result<Node, Problem> {
        let (node, rights) = self.node(call, name).await?;
        rights.require_owner()?;
        Ok(node)
    }

    /// Reads an entity's affiliation, subscriptions and roster state for a node.
    pub(crate) async fn rights(
        &self,
        call: &Call<'_>,
        node: &Node,
        entity: &Jid,
    ) -> Result<Rights, Problem> {
        let bare = entity.bare();
        let as_contact = self.rights_as_contact(call, node, &bare).await?;
        if call.authority.is_owner(&bare) {
            return Ok(as_contact);
        }
        // For an outsider, the same query also finds the owners.
        let is_outsider = call.is_outsider(entity);
        let affiliations = self.storage.pubsub_affiliations(
            call.service.as_str(),
            Some(&node.name),
            (!is_outsider).then_some(bare.as_str()),
        );
        let affiliations = affiliations.await?;
        let is_excluded = is_outsider && self.excludes(&affiliations, &bare).await?;
        let own = affiliations.iter().find(|row| row.jid == bare.as_str());
        let affiliation = own.and_then(|row| Affiliation::from_word(&row.state));
        let (mut subscription, mut subids) = (SubscriptionState::None, Vec::new());
        // Subscriptions of both the bare and the full JID count. If any of them is `Subscribed`, that is the entity's state.
        let resource = Some(entity).filter(|jid| !jid.is_bare());
        for jid in [Some(&bare.to_jid()), resource].into_iter().flatten() {
            for found in self.subscriptions_at(call, &node.name, jid).await? {
                let state = SubscriptionState::from_word(&found.state);
                if let Some(state) = state.filter(|_| subscription != SubscriptionState::Subscribed)
                {
                    subscription = state;
                }
                subids.push(found.subid);
            }
        }
        subids.retain(|id| !id.is_empty());
        Ok(Rights {
            affiliation: affiliation.unwrap_or(Affiliation::None),
            subscription,
            subids,
            blocked: as_contact.blocked || is_excluded,
            ..as_contact
        })
    }

    /// The rights of an entity that has no affiliation with the node and no subscription to it.
    pub(crate) async fn rights_as_contact(
        &self,
        call: &Call<'_>,
        node: &Node,
        bare: &BareJid,
    ) -> Result<Rights, Problem> {
        if call.authority.is_owner(bare) {
            return Ok(Rights::owner());
        }
        let contact = match &call.authority.sole_owner {
            Some(owner) => self.audience.contact(owner, bare).await?,
            None if node.config.uses_roster() => {
                let mut owners = self.owners(call, &node.name).await?;
                owners.extend(call.authority.admins.iter().cloned());
                self.contact_of(&owners, &node.config, bare).await?
            }
            None => Contact::stranger(bare),
        };
        Ok(Rights {
            affiliation: Affiliation::None,
            sees_presence: contact.sees_presence,
            groups: contact.groups,
            subscription: SubscriptionState::None,
            blocked: contact.blocked,
            subids: Vec::new(),
        })
    }

    /// Looks an entity up in the roster that controls access, if any. Other owners' rosters are never used: a user who was made
    /// an owner has not agreed to reveal their contacts.
    pub(crate) async fn contact_of(
        &self,
        owners: &[BareJid],
        config: &NodeConfig,
        entity: &BareJid,
    ) -> Result<Contact, Problem> {
        let roster_owner = config.roster_of.as_deref().filter(|_| config.uses_roster());
        let roster_owner = owners
            .iter()
            .find(|owner| roster_owner == Some(owner.as_str()));
        let found = match roster_owner {
            Some(owner) => self.audience.contact(owner, entity).await?,
            None => Contact::stranger(entity),
        };
        // An entity that this owner blocks loses the access that the roster would give it, but is not banned from the node.
        Ok(if found.blocked {
            Contact::stranger(entity)
        } else {
            found
        })
    }
}

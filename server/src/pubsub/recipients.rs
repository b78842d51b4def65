//! XEP-0060 §7.1.2 and XEP-0248 §5.3.1: finds the recipients of an event, who are the subscribers of its node and of the
//! collections above it.
//!
//! A queued event uses the collections that are above its node when it is sent. Access depends only on the node's own
//! configuration, whichever collection it is in.

use std::collections::HashMap;

use eider_storage::{PubsubEvent, PubsubSubscriber};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::stanza::{Fragment, Stanza};

use super::access::Affiliation;
use super::config::NodeConfig;
use super::dispatch::Node;
use super::{Engine, Problem};

/// Subscriptions read at once.
pub(super) const PAGE: u32 = 500;
/// XEP-0131.
const SHIM: &str = "http://jabber.org/protocol/shim";

/// One subscription by which somebody hears of an event.
pub(super) struct Recipient {
    /// With the affiliation to the node that the event is about.
    pub one: PubsubSubscriber,
    /// Steps from the subscribed node down to that one.
    pub steps: u32,
}

impl Recipient {
    /// Whose it is.
    pub fn jid(&self) -> &str {
        &self.one.subscription.jid
    }
}

/// A node whose subscribers hear of an event.
struct Source {
    node: i64,
    steps: u32,
    /// Subscriptions that were made before this.
    before: i64,
    /// What they hear where that is by a collection.
    message: Option<(String, Stanza)>,
}

/// What an event is about, and who hears of it.
pub(super) struct Subject {
    pub config: NodeConfig,
    pub owners: Vec<BareJid>,
    sources: Vec<Source>,
    /// By bare JID, where subscribers of collections hear of it.
    affiliations: HashMap<String, String>,
}

/// §7.1.2.4 and XEP-0248 §5.3.1: by which subscriptions, and by which collections, somebody hears of something.
fn headers<'a>(
    subids: impl Iterator<Item = &'a str>,
    collections: impl Iterator<Item = &'a str>,
) -> Fragment {
    let header = |name, text| {
        Element::new("header", SHIM)
            .with_attr("name", name)
            .with_text(text)
    };
    let headers = Element::new("headers", SHIM)
        .with_children(subids.map(|id| header("SubID", id)))
        .with_children(collections.map(|name| header("Collection", name)));
    Fragment::new(&headers)
}

/// The node that comes into the collection whose event this is, or leaves it.
fn child_of(message: &Stanza) -> Option<String> {
    let event = message.child("event", ns::PUBSUB_EVENT)?;
    let about = event.first_child()?;
    let named = match about.name() {
        "create" => about,
        "collection" => about.first_child()?,
        _ => return None,
    };
    named.attr("node").map(str::to_owned)
}

impl Engine {
    /// `None` where the event is about a node that is gone: then its end is told.
    pub(super) async fn subject(
        &self,
        event: &PubsubEvent,
        message: Option<&Stanza>,
    ) -> Result<Option<Subject>, Problem> {
        let mut about = Node::read(event.node.clone())?;
        let mut found = vec![(about.id, about.name.clone())];
        if about.collection.is_some() && message.is_some() {
            found.extend(self.storage.pubsub_above(about.id).await?);
        }
        let child = message.and_then(child_of);
        let first = u32::from(child.is_some());
        if let Some(name) = child {
            let child = self.storage.pubsub_node(&event.service, &name).await?;
            let Some(child) = child else { return Ok(None) };
            about = Node::read(child)?;
        }
        let steps = first..;
        let sources = steps.zip(found).enumerate();
        let sources = sources.map(|(at, (steps, (node, name)))| Source {
            node,
            steps,
            before: if at == 0 { event.seq } else { i64::MAX },
            message: message.filter(|_| steps > 0).map(|message| {
                let header = headers([].into_iter(), [name.as_str()].into_iter());
                (name, message.rewrite().append(&header).build())
            }),
        });
        let mut subject = Subject {
            config: about.config,
            owners: Vec::new(),
            sources: sources.collect(),
            affiliations: HashMap::new(),
        };
        let mut owners = event.owners.clone();
        if subject.sources.iter().any(|source| source.steps > 0) {
            let (service, name) = (event.service.as_str(), Some(about.name.as_str()));
            let found = self
                .storage
                .pubsub_affiliations(service, name, None)
                .await?;
            let is_owner = |state: &str| state == Affiliation::Owner.as_str();
            let own = found.iter().filter(|one| is_owner(&one.state));
            owners = own.map(|one| one.jid.clone()).collect();
            subject.affiliations = found.into_iter().map(|one| (one.jid, one.state)).collect();
        }
        let owners = owners.iter().map(|owner| BareJid::parse(owner));
        subject.owners = owners.filter_map(Result::ok).collect();
        Ok(Some(subject))
    }

    /// The next page of who hears of it, in the order of JIDs.
    pub(super) async fn recipients_page(
        &self,
        subject: &Subject,
        after: &str,
    ) -> Result<Vec<Recipient>, Problem> {
        let mut page = Vec::new();
        for source in &subject.sources {
            let found = self
                .storage
                .pubsub_subscribers(source.node, source.before, after, PAGE);
            for mut one in found.await? {
                if source.steps > 0 {
                    let (jid, affiliations) = (&one.subscription.jid, &subject.affiliations);
                    let bare = jid.split('/').next().unwrap_or_default();
                    one.affiliation = affiliations.get(bare).cloned().unwrap_or_default();
                }
                page.push(Recipient {
                    one,
                    steps: source.steps,
                });
            }
        }
        page.sort_by(|a, b| a.jid().cmp(b.jid()));
        page.truncate(PAGE as usize);
        Ok(page)
    }
}

impl Subject {
    /// The message as somebody gets it who hears of it by these subscriptions.
    pub(super) fn said(&self, message: &Stanza, by: &[&Recipient]) -> Stanza {
        let collection = |recipient: &&&Recipient| recipient.steps > 0;
        if let [only] = by {
            let sources = self.sources.iter().filter(|_| only.steps > 0);
            let mut messages = sources.filter_map(|source| source.message.as_ref());
            let found = messages.find(|(name, _)| *name == only.one.subscription.node);
            return found.map_or(message, |(_, message)| message).clone();
        }
        let subids = by.iter().map(|one| one.one.subscription.subid.as_str());
        let above = by.iter().filter(collection);
        let mut above: Vec<&str> = above.map(|one| &*one.one.subscription.node).collect();
        above.dedup();
        let headers = headers(subids, above.into_iter());
        message.rewrite().append(&headers).build()
    }
}

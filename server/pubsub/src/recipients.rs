//! XEP-0060 §7.1.2 and XEP-0248 §5.3.1: finds the recipients of an event, who are the subscribers of its node and of the
//! collections above it.
//!
//! A queued event uses the collections that are above its node when it is sent. Access depends only on the node's own
//! configuration, whichever collection it is in.

use std::collections::HashMap;

use eider_storage::{PubsubEvent, PubsubRelation};
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::stanza::{Fragment, Stanza};

use crate::access::Affiliation;
use crate::config::NodeConfig;
use crate::dispatch::Node;
use crate::{Engine, Problem};

/// Subscriptions read at once.
pub(crate) const PAGE: u32 = 1_000;
/// The namespace of stanza headers (XEP-0131).
const SHIM: &str = "http://jabber.org/protocol/shim";

/// A subscription through which an address may get an event.
pub(crate) struct Recipient {
    pub subscription: PubsubRelation,
    /// How far the event's node is below the subscribed collection, or 0 for a subscription to that node itself.
    pub levels_below: u32,
}

impl Recipient {
    pub fn jid(&self) -> &str {
        &self.subscription.jid
    }
}

/// A node whose subscribers get an event.
struct Source {
    node: i64,
    levels_below: u32,
    /// Only subscriptions older than the event with this sequence number count.
    before: i64,
}

/// The node that an event is about, and the nodes whose subscribers get it.
pub(crate) struct Subject {
    pub config: NodeConfig,
    pub owners: Vec<BareJid>,
    sources: Vec<Source>,
    /// The affiliations of the node that the event is about, by bare JID.
    pub affiliations: HashMap<String, String>,
}

/// An address that gets a notification, with the headers of its copy (§7.1.2.4 and XEP-0248 §5.3.1).
#[derive(Debug, Clone)]
pub struct Addressee {
    pub jid: Jid,
    /// The ids of the address's subscriptions, if it has several.
    pub subids: Vec<String>,
    /// The collections through which the address is subscribed.
    pub collections: Vec<String>,
}

impl Addressee {
    /// An address whose copy has no headers.
    pub fn new(jid: Jid) -> Addressee {
        Addressee {
            jid,
            subids: Vec::new(),
            collections: Vec::new(),
        }
    }

    /// An address that is notified because of these subscriptions.
    pub(crate) fn for_subscriptions(jid: Jid, recipients: &[&Recipient]) -> Addressee {
        let mut addressee = Addressee::new(jid);
        for Recipient {
            subscription,
            levels_below,
        } in recipients.iter().copied()
        {
            if recipients.len() > 1 {
                addressee.subids.push(subscription.subid.clone());
            }
            if *levels_below > 0 && addressee.collections.last() != Some(&subscription.node) {
                addressee.collections.push(subscription.node.clone());
            }
        }
        addressee
    }

    /// The message with this addressee's headers, still without `to`.
    pub fn copy_of(&self, message: &Stanza) -> Stanza {
        if self.subids.is_empty() && self.collections.is_empty() {
            return message.clone();
        }
        let header = |name: &'static str, text: &String| {
            Element::new("header", SHIM)
                .with_attr("name", name)
                .with_text(text.as_str())
        };
        let collections = self.collections.iter();
        let headers = Element::new("headers", SHIM)
            .with_children(self.subids.iter().map(|id| header("SubID", id)))
            .with_children(collections.map(|name| header("Collection", name)));
        message.rewrite().append(&Fragment::new(&headers)).build()
    }
}

/// For a collection's event, the name of the node that joins or leaves it.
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
    /// Loads the node that an event is about, and the collections above it. Returns `None` for an event about a child that has
    /// since been deleted, because the deletion has its own notification.
    pub(crate) async fn subject(
        &self,
        event: &PubsubEvent,
        message: Option<&Stanza>,
    ) -> Result<Option<Subject>, Problem> {
        let mut subject_node = Node::read(event.node.clone())?;
        let mut source_ids = vec![subject_node.id];
        if subject_node.collection.is_some() && message.is_some() {
            let above = self.storage.pubsub_above(subject_node.id).await?;
            source_ids.extend(above.into_iter().map(|(id, _)| id));
        }
        let mut affiliations: HashMap<_, _> = event.affiliations.iter().cloned().collect();
        // An event about a child that joins or leaves is queued at the collection, but its subject is the child. The sources
        // then begin one level above the subject, so `first` is 1 instead of 0.
        let child = message.and_then(child_of);
        let first = u32::from(child.is_some());
        if let Some(name) = child {
            let (service, storage) = (event.service.as_str(), &self.storage);
            let child = storage.pubsub_node(service, &name).await?;
            let Some(child) = child else { return Ok(None) };
            subject_node = Node::read(child)?;
            let states = storage.pubsub_affiliations(service, Some(&name), None);
            let states = states.await?.into_iter();
            affiliations = states.map(|row| (row.jid, row.state)).collect();
        }
        // Sequence numbers are per node, so `event.seq` applies only to the subscriptions of the node that queued the event.
        let sources = (first..)
            .zip(source_ids)
            .map(|(levels_below, node)| Source {
                node,
                levels_below,
                before: if levels_below == first {
                    event.seq
                } else {
                    i64::MAX
                },
            });
        let owners = (affiliations.iter())
            .filter(|(_, state)| state.as_str() == Affiliation::Owner.as_str())
            .filter_map(|(jid, _)| BareJid::parse(jid).ok())
            .collect();
        Ok(Some(Subject {
            config: subject_node.config,
            owners,
            sources: sources.collect(),
            affiliations,
        }))
    }

    /// The next page of recipients, ordered by JID.
    pub(crate) async fn recipients_page(
        &self,
        subject: &Subject,
        after: &str,
    ) -> Result<Vec<Recipient>, Problem> {
        let mut page: Vec<Recipient> = Vec::new();
        for source in &subject.sources {
            let found = self
                .storage
                .pubsub_subscribers(source.node, source.before, after, PAGE);
            page.extend(found.await?.into_iter().map(|subscription| Recipient {
                subscription,
                levels_below: source.levels_below,
            }));
        }
        page.sort_by(|a, b| a.jid().cmp(b.jid()));
        page.truncate(PAGE as usize);
        Ok(page)
    }
}

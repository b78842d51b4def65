//! XEP-0060 §7.1.2: notifies the subscribers of a standalone service, where a node can have any number of them.
//!
//! Each change stores an event in the database. A node's events are sent in order, one page of subscribers at a time, and the
//! progress is stored after each page, so a crash at worst repeats one page. Access is checked again for each subscriber, and a
//! subscription that is no longer allowed is removed.
//!
//! Subscribers are notified in the order of their JIDs. In an event's `Progress`, `up_to` and all JIDs before it have been
//! notified. It also lists any later JIDs that were notified while an earlier one waited for a retry. Storing `None` as the
//! progress completes the event.
//!
//! A `Recipient` is one subscription, either to the node or to a collection above it. A JID can have several, and then gets one
//! notification for all of them, as one `Addressee`.

use std::collections::BTreeSet;

use eider_base::retry;
use eider_storage::{PubsubEvent, PubsubPendingNode, PubsubRelation, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::Stanza;
use eider_xmpp::{datetime, ns};
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;

use crate::access::{Affiliation, Rights, SubscriptionState};
use crate::config::{Amount, NodeConfig, NotificationType};
use crate::progress::Progress;
use crate::recipients::{Addressee, PAGE, Recipient, Subject};
use crate::subscriptions::{Options, is_duplicate, is_expired, state_message};
use crate::{Engine, Problem};

/// Subscribers that are checked at once, so that changes of their subscriptions share commits.
const CONCURRENT_CHECKS: usize = 256;
/// The maximum attempts to notify a subscriber. If the database is unavailable after the last attempt, the count restarts, so
/// that an outage does not make the server give up.
const ATTEMPTS_MAX: usize = 600;

/// Delivers notifications to subscribers.
pub trait Notifier: Send + Sync {
    /// Delivers a message, which has no `to` yet, to subscribers. With `only_online`, offline subscribers are skipped.
    /// Completes when each copy is stored, delivered or dropped. Returns the indices of the subscribers to retry later.
    fn carry<'a>(
        &'a self,
        to: &'a [Addressee],
        message: &'a Stanza,
        only_online: bool,
    ) -> BoxFuture<'a, Vec<usize>>;

    /// Waits before a retry. Returns false to cancel it, because the server is stopping or the node moves to another cluster
    /// member.
    fn pause(&self) -> BoxFuture<'_, bool>;

    /// The service's administrators, who have owner rights on every node.
    fn admins(&self, service: &str) -> Vec<BareJid>;
}

/// Serialises a notification for the node's event queue in the database.
pub(crate) fn stored(message: &Element) -> Vec<u8> {
    Stanza::from_element(message).into_bytes().to_vec()
}

/// XEP-0079 §3.3.2: the rule that expires a notification with its item. `None` if items do not expire, or for headlines.
pub(crate) fn expiry(config: &NodeConfig, now: Timestamp) -> Option<Element> {
    let Amount::Of(seconds) = config.item_expire else {
        return None;
    };
    if config.notification_type != NotificationType::Normal {
        return None;
    }
    // Timestamps are in microseconds.
    let end = now.0.saturating_add(i64::from(seconds) * 1_000_000);
    let rule = Element::new("rule", ns::AMP)
        .with_attr("action", "drop")
        .with_attr("condition", "expire-at")
        .with_attr("value", datetime::format_millis(end));
    Some(Element::new("amp", ns::AMP).with_child(rule))
}

/// A stored event, with the data needed to check its recipients.
struct EventContext<'a> {
    event: &'a PubsubEvent,
    /// The node that the event is about. Here its `owners` include the service's administrators.
    subject: Subject,
    admins: Vec<BareJid>,
    /// The subscribers of this page whom the owners' contact policies exclude.
    excluded: BTreeSet<String>,
    /// `None` for an event that sends nothing, and only has the subscriptions rechecked.
    message: Option<Stanza>,
    /// Whether the event is about items rather than nodes. A subscription to a collection can be limited to either kind.
    is_about_items: bool,
    /// Whether the event announces the node's deletion.
    is_deletion: bool,
    /// Whether the access model allows every subscriber without an affiliation, so that these need no individual check.
    admits_all: bool,
    now: Timestamp,
}

impl EventContext<'_> {
    /// Whether the access check can be skipped, as it can for most subscribers: those with one active subscription to the node
    /// itself, no options and no affiliation.
    fn needs_no_check(&self, subscriptions: &[Recipient], jid: &Jid) -> bool {
        let [only] = subscriptions else { return false };
        let subscription = &only.subscription;
        self.admits_all
            && only.levels_below == 0
            && subscription.state == SubscriptionState::Subscribed.as_str()
            && subscription.options.is_empty()
            && !is_expired(subscription, self.now)
            && !self.subject.affiliations.contains_key(jid.bare_str())
    }
}

/// The value of [`EventContext::admits_all`] for a node: whether a subscriber without any other relation to the node would stay
/// subscribed. If access depends on a roster, each subscriber needs a check anyway.
fn admits_all(config: &NodeConfig) -> bool {
    let subscription = SubscriptionState::Subscribed;
    let stranger = Rights {
        subscription,
        ..Rights::stranger()
    };
    !config.uses_roster() && stranger.current_state(config, subscription) == subscription
}

impl Engine {
    /// The nodes that have pending notifications and an id greater than `after`.
    pub async fn pending_nodes(
        &self,
        after: i64,
        max_count: u32,
    ) -> Result<Vec<PubsubPendingNode>, eider_storage::Error> {
        self.storage.pubsub_pending_nodes(after, max_count).await
    }

    /// Notifies the next page of a node's subscribers. Returns false if no event is pending, or if the page was interrupted.
    /// `token` generates message ids.
    pub async fn notify_page(
        &self,
        node: i64,
        notifier: &dyn Notifier,
        now: Timestamp,
        token: &(dyn Fn() -> String + Send + Sync),
    ) -> Result<bool, Problem> {
        let Some(event) = self.storage.pubsub_event(node).await? else {
            return Ok(false);
        };
        let message = Stanza::parse_stored(event.message.clone()).ok();
        // The subject is the node that the event is about. If that is a child node that has since been deleted, there is nothing
        // to send, so complete the event by storing `None` as its progress.
        let Some(mut subject) = self.subject(&event, message.as_ref()).await? else {
            store_progress(notifier, || {
                self.storage.pubsub_event_progress(node, event.seq, None)
            })
            .await;
            return Ok(true);
        };
        let progress = Progress::parse(&event.progress);
        let mut page = self.recipients_page(&subject, progress.up_to).await?;
        let is_last = page.len() < PAGE as usize;
        // A JID's subscriptions must be on one page, so leave the last JID for the next page, unless it fills this one alone.
        if let (false, Some(last)) = (is_last, page.last().map(|last| last.jid().to_owned()))
            && page[0].jid() != last
        {
            page.retain(|recipient| recipient.jid() != last);
        }
        let admins = notifier.admins(&event.service);
        let excluded = self
            .excluded_recipients(&event.service, &admins, &subject, &page)
            .await?;
        subject.owners.extend(admins.iter().cloned());
        let has_event = |names: &[&str]| {
            message
                .as_ref()
                .is_some_and(|message| has_event(message, names))
        };
        let context = EventContext {
            admits_all: admits_all(&subject.config),
            subject,
            admins,
            excluded,
            is_about_items: has_event(&["items", "purge"]),
            is_deletion: has_event(&["delete"]),
            message,
            now,
            event: &event,
        };
        let remaining = self
            .notify_with_retries(&context, &page, &progress, notifier, token)
            .await;
        // Add the page to the progress, except the subscribers who remain because the retries were interrupted.
        let new_progress = progress.after(page.iter().map(Recipient::jid), &remaining);
        let is_done = is_last && remaining.is_empty();
        if is_done || new_progress != event.progress {
            let up_to = (!is_done).then_some(new_progress.as_str());
            let store = || self.storage.pubsub_event_progress(node, event.seq, up_to);
            store_progress(notifier, store).await;
        }
        Ok(remaining.is_empty())
    }

    /// Notifies a page, with retries. Returns the subscribers who are left if the server stops or the node moves.
    async fn notify_with_retries<'p>(
        &self,
        context: &EventContext<'_>,
        page: &'p [Recipient],
        progress: &Progress<'_>,
        notifier: &dyn Notifier,
        token: &(dyn Fn() -> String + Send + Sync),
    ) -> BTreeSet<&'p str> {
        let mut remaining: Vec<&'p [Recipient]> =
            page.chunk_by(|a, b| a.jid() == b.jid()).collect();
        // Skip the subscribers who were notified before an interruption.
        remaining.retain(|subscriptions| !progress.includes(subscriptions[0].jid()));
        remaining.retain(|subscriptions| !context.excluded.contains(subscriptions[0].jid()));
        let mut attempts = 0;
        while attempts < ATTEMPTS_MAX {
            let failed = self.notify_once(context, &remaining, notifier, token).await;
            remaining = failed.into_iter().map(|index| remaining[index]).collect();
            if remaining.is_empty() || !notifier.pause().await {
                return remaining
                    .into_iter()
                    .map(|subscriptions| subscriptions[0].jid())
                    .collect();
            }
            attempts += 1;
            if attempts == ATTEMPTS_MAX && !self.is_writable(context.event).await {
                attempts = 0;
            }
        }
        let service = &context.event.service;
        tracing::error!(
            service,
            count = remaining.len(),
            "gave up notifying pubsub subscribers"
        );
        BTreeSet::new()
    }

    /// Tests whether the database accepts writes, by storing the unchanged progress.
    async fn is_writable(&self, event: &PubsubEvent) -> bool {
        let unchanged = Some(event.progress.as_str());
        let rewritten = self
            .storage
            .pubsub_event_progress(event.node.id, event.seq, unchanged);
        rewritten.await.is_ok()
    }

    /// Notifies these subscribers, each given by its subscriptions. Returns the indices of the subscribers to retry.
    async fn notify_once(
        &self,
        context: &EventContext<'_>,
        subscribers: &[&[Recipient]],
        notifier: &dyn Notifier,
        token: &(dyn Fn() -> String + Send + Sync),
    ) -> Vec<usize> {
        // `indices` has the position in `subscribers` of each entry of `to`.
        let (mut to, mut indices) = (Vec::with_capacity(subscribers.len()), Vec::new());
        let (mut unchecked, mut failed) = (Vec::new(), Vec::new());
        for (index, subscriptions) in subscribers.iter().enumerate() {
            match Jid::parse(subscriptions[0].jid()) {
                Ok(jid) if context.needs_no_check(subscriptions, &jid) => {
                    to.push(Addressee::new(jid));
                    indices.push(index);
                }
                Ok(jid) => unchecked.push((index, jid)),
                Err(_) => {}
            }
        }
        let outcomes = Mutex::new(Vec::new());
        let checked = &outcomes;
        stream::iter(unchecked)
            .for_each_concurrent(CONCURRENT_CHECKS, |(index, jid)| async move {
                let outcome =
                    self.check_subscriber(context, subscribers[index], jid, notifier, token);
                let outcome = outcome.await;
                checked.lock().push((index, outcome));
            })
            .await;
        for (index, outcome) in outcomes.into_inner() {
            match outcome {
                Ok(Some(addressee)) => {
                    to.push(addressee);
                    indices.push(index);
                }
                Ok(None) => {}
                Err(Problem::Storage(error)) if error.is_transient() => failed.push(index),
                Err(error) => {
                    tracing::warn!(service = context.event.service, %error, "cannot notify a pubsub subscriber; skipping it");
                }
            }
        }
        if let Some(message) = &context.message {
            let only_online = context.subject.config.presence_based_delivery;
            let refused = notifier.carry(&to, message, only_online).await;
            failed.extend(refused.into_iter().map(|at| indices[at]));
        }
        failed
    }

    /// Checks the subscriptions of one JID. If any wants the event, the JID gets it once for all of them (§6.1.6).
    async fn check_subscriber(
        &self,
        context: &EventContext<'_>,
        subscriptions: &[Recipient],
        jid: Jid,
        notifier: &dyn Notifier,
        token: &(dyn Fn() -> String + Send + Sync),
    ) -> Result<Option<Addressee>, Problem> {
        let mut matching: Vec<&Recipient> = Vec::new();
        for recipient in subscriptions {
            // 0 is a subscription to the node itself. Any other number is one to a collection that many levels above it.
            let is_notified = match recipient.levels_below {
                0 => {
                    self.is_notified_directly(context, recipient, &jid, notifier, token)
                        .await?
                }
                _ => {
                    self.is_notified_by_collection(context, recipient, &jid.bare())
                        .await?
                }
            };
            // A subscription that duplicates an earlier one of the same JID is not listed again.
            let is_repeated = matching
                .iter()
                .any(|earlier| is_duplicate(&earlier.subscription, &recipient.subscription));
            matching.extend((is_notified && !is_repeated).then_some(recipient));
        }
        Ok((!matching.is_empty()).then(|| Addressee::for_subscriptions(jid, &matching)))
    }

    /// Updates the state of a subscription to the node itself. Returns whether the subscription gets the event.
    async fn is_notified_directly(
        &self,
        context: &EventContext<'_>,
        recipient: &Recipient,
        jid: &Jid,
        notifier: &dyn Notifier,
        token: &(dyn Fn() -> String + Send + Sync),
    ) -> Result<bool, Problem> {
        let subscription = &recipient.subscription;
        let state = self.state_of(context, recipient, &jid.bare()).await?;
        if subscription.state != state.as_str() {
            let id = token();
            self.change_state(context, subscription, state, jid, notifier, &id)
                .await?;
        }
        Ok(match state {
            SubscriptionState::Subscribed => Options::of(subscription).deliver,
            // §8.4.2: subscribers who still await approval are notified only of the node's deletion.
            SubscriptionState::Pending => context.is_deletion,
            SubscriptionState::None | SubscriptionState::Unconfigured => false,
        })
    }

    /// XEP-0248 §6.1: whether a subscription to a collection above the node gets the event. It grants no access to the node.
    async fn is_notified_by_collection(
        &self,
        context: &EventContext<'_>,
        recipient: &Recipient,
        entity: &BareJid,
    ) -> Result<bool, Problem> {
        let subscription = &recipient.subscription;
        let options = Options::of(subscription);
        if subscription.state != SubscriptionState::Subscribed.as_str()
            || is_expired(subscription, context.now)
            || !options.deliver
            || !options.covers(context.is_about_items, recipient.levels_below)
        {
            return Ok(false);
        }
        let none = SubscriptionState::None;
        let rights = self.rights_of(context, none, entity).await?;
        Ok(rights.may_retrieve(&context.subject.config).is_ok())
    }

    /// The state that a subscription should have now. It may have expired, or the access rules may have changed.
    async fn state_of(
        &self,
        context: &EventContext<'_>,
        recipient: &Recipient,
        entity: &BareJid,
    ) -> Result<SubscriptionState, Problem> {
        let subscription = &recipient.subscription;
        let state = SubscriptionState::from_word(&subscription.state);
        let state = state.unwrap_or(SubscriptionState::None);
        if is_expired(subscription, context.now) {
            return Ok(SubscriptionState::None);
        }
        let rights = self.rights_of(context, state, entity).await?;
        Ok(rights.current_state(&context.subject.config, state))
    }

    /// A subscriber's rights on the node that the event is about.
    async fn rights_of(
        &self,
        context: &EventContext<'_>,
        subscription: SubscriptionState,
        entity: &BareJid,
    ) -> Result<Rights, Problem> {
        if context.admins.contains(entity) {
            return Ok(Rights::owner());
        }
        let subject = &context.subject;
        let contact = self.contact_of(&subject.owners, &subject.config, entity);
        let contact = contact.await?;
        let affiliation = subject.affiliations.get(entity.as_str());
        let affiliation = affiliation.and_then(|word| Affiliation::from_word(word));
        Ok(Rights {
            affiliation: affiliation.unwrap_or(Affiliation::None),
            sees_presence: contact.sees_presence,
            groups: contact.groups,
            subscription,
            ..Rights::stranger()
        })
    }

    /// Stores a subscription's new state, and notifies the subscriber if it is online (§12.14). Sends nothing if the stored
    /// subscription has changed meanwhile, or if the node is deleted, which ends all subscriptions anyway.
    async fn change_state(
        &self,
        context: &EventContext<'_>,
        subscription: &PubsubRelation,
        state: SubscriptionState,
        jid: &Jid,
        notifier: &dyn Notifier,
        id: &str,
    ) -> Result<(), Problem> {
        let Ok(service) = BareJid::parse(&context.event.service) else {
            return Ok(());
        };
        let node = context.event.node.id;
        let changed = self.store_state(&service, node, subscription, state);
        if let Some(changed) = changed.await? {
            let message = Stanza::from_element(&state_message(&service, id, &changed));
            let to = [Addressee::new(jid.clone())];
            notifier.carry(&to, &message, true).await;
        }
        Ok(())
    }
}

/// Stores an event's progress. It retries until the server stops or the node moves, so that the page is not sent again.
pub(crate) async fn store_progress<'s>(
    notifier: &dyn Notifier,
    store: impl Fn() -> BoxFuture<'s, Result<(), eider_storage::Error>>,
) {
    let mut is_logged = false;
    while let Err(error) = store().await {
        retry::report_if_permanent("store the progress of pubsub notifications", &error);
        if !is_logged {
            tracing::warn!(%error, "cannot store the progress of pubsub notifications; retrying");
            is_logged = true;
        }
        if !notifier.pause().await {
            return;
        }
    }
}

/// Whether the message's `<event/>` has a child with one of these names.
fn has_event(message: &Stanza, names: &[&str]) -> bool {
    let event = message.child("event", ns::PUBSUB_EVENT);
    event.is_some_and(|event| names.iter().any(|name| event.has(name, ns::PUBSUB_EVENT)))
}

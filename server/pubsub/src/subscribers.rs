//! XEP-0060 §8.8 and XEP-0163 §7.1: lets owners list and change a node's subscriptions, and updates subscriptions when access to
//! the node changes.

use std::collections::BTreeMap;

use eider_storage::PubsubRelation;
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::pubsub::Change;
use eider_xmpp::payload::rsm::Page;

use crate::access::SubscriptionState;
use crate::dispatch::{Node, parse_changes, relation};
use crate::subscriptions::{distinct, entry, is_expired, select_rows, state_message, subid};
use crate::{Answer, Call, Engine, Notice, Problem, paging};

/// The maximum subscriptions in one answer. It is exceeded to include all those of the last JID.
const LISTED_MAX: u32 = 1_000;

impl Engine {
    /// §8.8.1: lists a node's subscriptions for an owner, in pages ordered by JID.
    pub(crate) async fn node_subscriptions(
        &self,
        call: &Call<'_>,
        name: &str,
        set: Option<&Element>,
    ) -> Result<Answer, Problem> {
        let node = self.owned_node(call, name).await?;
        let (after, max_count) = paging::forwards(set, LISTED_MAX)?;
        let after = after.unwrap_or_default();
        let (rows, is_complete) = self
            .next_subscriptions(call, node.id, &after, max_count)
            .await?;
        let ends = rows.first().zip(rows.last());
        let page = Page {
            ends: ends.map(|(first, last)| (first.jid.as_str(), last.jid.as_str())),
            count: usize::try_from(node.subscriptions).ok(),
            ..Page::default()
        };
        let shown = (set.is_some() || !is_complete).then(|| page.to_element());
        // Pending requests are retrieved separately (§8.6, §8.7).
        let subscribed = rows.iter().filter(|row| {
            row.state != SubscriptionState::Pending.as_str() && !is_expired(row, call.now)
        });
        let subscribed = distinct(subscribed).into_iter();
        let list = Element::new("subscriptions", ns::PUBSUB_OWNER)
            .with_attr("node", name)
            .with_children(subscribed.map(|row| entry(ns::PUBSUB_OWNER, row)));
        let shown = [list].into_iter().chain(shown);
        Ok(Answer::with_payload(ns::PUBSUB_OWNER, shown))
    }

    /// A page of subscriptions after this JID, and whether it is the last. One JID's subscriptions are not split between pages.
    pub(crate) async fn next_subscriptions(
        &self,
        call: &Call<'_>,
        node: i64,
        after: &str,
        max_count: u32,
    ) -> Result<(Vec<PubsubRelation>, bool), Problem> {
        // Read enough extra rows to finish the JID at which the page ends, then drop the rows of later JIDs.
        let limit = max_count + call.authority.limits.max_per_account;
        let read = self
            .storage
            .pubsub_subscribers(node, i64::MAX, after, limit);
        let mut rows = read.await?;
        let count = rows.len();
        let last = rows.iter().take(max_count as usize).next_back();
        let last = last.map(|row| row.jid.clone());
        rows.retain(|row| last.as_ref().is_some_and(|last| row.jid <= *last));
        let is_complete = rows.len() == count && count < limit as usize;
        Ok((rows, is_complete))
    }

    /// §8.8.2: applies either all changes or none.
    pub(crate) async fn change_subscriptions(
        &self,
        call: &Call<'_>,
        name: &str,
        changes: &[Change],
    ) -> Result<Answer, Problem> {
        let node = self.owned_node(call, name).await?;
        let (mut state_changes, mut new_subscribers) = (Vec::new(), BTreeMap::new());
        for ((jid, state), change) in parse_changes(changes, SubscriptionState::from_word)?
            .into_iter()
            .zip(changes)
        {
            let mut rows = self.subscriptions_at(call, name, &jid).await?;
            if let Some(id) = &change.subid {
                rows = select_rows(rows, Some(id.as_str())).unwrap_or_default();
            }
            // Existing subscriptions get the new state below. For a JID without one, `None` cancels an earlier addition in this
            // request, `Subscribed` without a subscription id adds it, and anything else is refused.
            match state {
                _ if !rows.is_empty() => {}
                SubscriptionState::None => drop(new_subscribers.remove(jid.as_str())),
                SubscriptionState::Subscribed if change.subid.is_none() => {
                    self.may_add(call, &node, &jid).await?;
                    new_subscribers.insert(jid.as_str().to_owned(), jid);
                }
                _ => return Err(Problem::NotAcceptable),
            }
            state_changes.extend(rows.into_iter().map(|row| (row, state)));
        }
        let new_subscribers: Vec<Jid> = new_subscribers.into_values().collect();
        let mut answer = self.add_subscribers(call, &node, new_subscribers).await?;
        for (subscription, state) in state_changes {
            self.set_state(call, &node, subscription, state, &mut answer)
                .await?;
        }
        Ok(answer)
    }

    /// Checks that an owner may subscribe an address that has not asked for it. This is restricted, because any user can own a
    /// node, and could send spam this way.
    async fn may_add(&self, call: &Call<'_>, node: &Node, jid: &Jid) -> Result<(), Problem> {
        if jid.bare_str() == call.from.bare_str() {
            return Ok(());
        }
        let refuse = |reason| Problem::NotAdded(jid.as_str().to_owned(), reason);
        // `manages` is the host whose accounts the requester may subscribe, if any.
        if call.authority.manages.as_deref() != Some(jid.domain()) {
            return Err(refuse(
                "only the administrators and components of its host may do that; ask the user to subscribe",
            ));
        }
        let name = jid.localpart().unwrap_or_default();
        if self.storage.account_id(jid.domain(), name).await?.is_none() {
            return Err(refuse("the account does not exist"));
        }
        let mut rights = self.rights(call, node, jid).await?;
        rights.subscription = SubscriptionState::Subscribed;
        let allowed = rights.may_retrieve(&node.config);
        allowed
            .map_err(|_| refuse("it may not read the node; give it the affiliation member first"))
    }

    /// Subscribes these addresses and notifies them (§8.8.4). If one exceeds a limit, the others are removed again.
    async fn add_subscribers(
        &self,
        call: &Call<'_>,
        node: &Node,
        jids: Vec<Jid>,
    ) -> Result<Answer, Problem> {
        let (mut answer, mut added) = (Answer::default(), Vec::<PubsubRelation>::new());
        for jid in &jids {
            let subscription = PubsubRelation {
                subid: subid(call),
                ..relation(
                    &node.name,
                    jid.as_str(),
                    SubscriptionState::Subscribed.as_str(),
                )
            };
            if let Err(problem) = self.add_subscription(call, node, &subscription).await {
                self.remove_subscriptions(call, node, &added).await?;
                return Err(problem);
            }
            answer.notices.push(Notice {
                to: vec![jid.clone()],
                message: state_message(call.service, &(call.token)(), &subscription),
            });
            added.push(subscription);
        }
        self.send_last_item(call, node, jids, &mut answer).await?;
        Ok(answer)
    }

    /// Changes a subscription's state and notifies the subscriber (§8.8.4). Returns the new row, or `None` if a concurrent
    /// request changed it first.
    pub(crate) async fn set_state(
        &self,
        call: &Call<'_>,
        node: &Node,
        subscription: PubsubRelation,
        state: SubscriptionState,
        answer: &mut Answer,
    ) -> Result<Option<PubsubRelation>, Problem> {
        if subscription.state == state.as_str() {
            return Ok(Some(subscription));
        }
        let changed = self
            .store_state(call.service, node.id, &subscription, state)
            .await?;
        if let Some(changed) = &changed
            && let Ok(jid) = Jid::parse(&changed.jid)
        {
            answer.notices.push(Notice {
                to: vec![jid],
                message: state_message(call.service, &(call.token)(), changed),
            });
        }
        Ok(changed)
    }

    /// Like [`Self::set_state`], but without a notification.
    pub(crate) async fn store_state(
        &self,
        service: &BareJid,
        node: i64,
        before: &PubsubRelation,
        state: SubscriptionState,
    ) -> Result<Option<PubsubRelation>, Problem> {
        let (service, storage) = (service.as_str(), &self.storage);
        let after = PubsubRelation {
            state: state.as_str().to_owned(),
            ..before.clone()
        };
        let is_done = match state {
            SubscriptionState::None => {
                let subid = Some(after.subid.as_str());
                storage
                    .pubsub_unsubscribe(service, node, &after.jid, subid)
                    .await?
            }
            _ => {
                storage
                    .pubsub_resubscribe(service, node, &after, &before.state)
                    .await?
            }
        };
        Ok(is_done.then_some(after))
    }

    /// XEP-0163 §7.1: rechecks all subscriptions of a PEP node after its access rules have changed. A standalone service does
    /// this during the next fan-out.
    pub(crate) async fn recheck_all(
        &self,
        call: &Call<'_>,
        node: &Node,
        answer: &mut Answer,
    ) -> Result<(), Problem> {
        if call.authority.is_standalone() {
            return Ok(());
        }
        let service = call.service.as_str();
        for subscription in self
            .storage
            .pubsub_subscriptions(service, Some(&node.name), None)
            .await?
        {
            self.recheck_one(call, node, subscription, answer).await?;
        }
        Ok(())
    }

    /// Gives a subscription the state that the node's access rules now allow, and notifies the subscriber of a change.
    async fn recheck_one(
        &self,
        call: &Call<'_>,
        node: &Node,
        subscription: PubsubRelation,
        answer: &mut Answer,
    ) -> Result<(), Problem> {
        let Ok(jid) = Jid::parse(&subscription.jid) else {
            return Ok(());
        };
        let Some(state) = SubscriptionState::from_word(&subscription.state) else {
            return Ok(());
        };
        let rights = self.rights(call, node, &jid).await?;
        let state = rights.current_state(&node.config, state);
        self.set_state(call, node, subscription, state, answer)
            .await
            .map(drop)
    }

    /// Rechecks an entity's subscriptions after its affiliation has changed.
    pub(crate) async fn recheck(
        &self,
        call: &Call<'_>,
        node: &Node,
        entity: &BareJid,
        answer: &mut Answer,
    ) -> Result<(), Problem> {
        let service = call.service.as_str();
        for subscription in self
            .storage
            .pubsub_subscriptions_of(service, Some(&node.name), entity.as_str())
            .await?
        {
            self.recheck_one(call, node, subscription, answer).await?;
        }
        Ok(())
    }

    /// XEP-0163 §7.1: ends a contact's explicit subscriptions to nodes that it can no longer access, after its presence
    /// subscription has changed. Blocking the contact or changing its roster groups does not call this. Access is checked again
    /// for each notification instead.
    pub async fn contact_changed(
        &self,
        call: &Call<'_>,
        contact: &BareJid,
    ) -> Result<Answer, Problem> {
        let service = call.service.as_str();
        let mut answer = Answer::default();
        for subscription in self
            .storage
            .pubsub_subscriptions_of(service, None, contact.as_str())
            .await?
        {
            let Some(node) = self.find(call.service, &subscription.node).await? else {
                continue;
            };
            self.recheck_one(call, &node, subscription, &mut answer)
                .await?;
        }
        Ok(answer)
    }
}

//! XEP-0060 §8.7: lets an owner retrieve the subscription requests that are waiting for approval.

use eider_storage::PubsubRelation;
use eider_xmpp::element::Element;
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;

use crate::access::{Affiliation, SubscriptionState};
use crate::config::AccessModel;
use crate::notify::push_notice;
use crate::{Answer, Call, Engine, Problem, form};

/// The maximum number of an owner's nodes that are examined for the form.
const NODES_MAX: usize = 1_000;
/// The maximum number of requests sent at once. The owner must answer these to get more.
pub const REQUESTS_MAX: usize = 100;
/// Subscriptions read at once.
const PAGE: u32 = 1_000;

impl Engine {
    /// §8.7.2: the form that lists the requester's nodes whose subscribers have to be approved.
    ///
    /// # Errors
    /// `forbidden` if the requester owns no node at all.
    pub async fn pending_nodes_form(&self, call: &Call<'_>) -> Result<Element, Problem> {
        let (service, requester) = (call.service.as_str(), call.from.bare());
        let own = self
            .storage
            .pubsub_affiliations(service, None, Some(requester.as_str()));
        let mut own = own.await?;
        own.retain(|one| one.state == Affiliation::Owner.as_str());
        if own.is_empty() && !call.authority.is_owner(&requester) {
            return Err(Problem::Forbidden);
        }
        let (mut nodes, is_complete) = (Vec::new(), own.len() <= NODES_MAX);
        for one in own.into_iter().take(NODES_MAX) {
            let node = self.find(call.service, &one.node).await?;
            let needs_approval =
                node.is_some_and(|node| node.config.access_model == AccessModel::Authorize);
            nodes.extend(needs_approval.then_some(one.node));
        }
        Ok(form::pending_form(nodes, is_complete))
    }

    /// A PEP node's pending subscribers, to notify of its deletion (§8.4.2). A standalone service finds them during fan-out.
    pub(crate) async fn pending_subscribers(
        &self,
        call: &Call<'_>,
        name: &str,
    ) -> Result<Vec<Jid>, Problem> {
        if call.authority.is_standalone() {
            return Ok(Vec::new());
        }
        let service = call.service.as_str();
        let found = self.storage.pubsub_subscriptions(service, Some(name), None);
        let mut found = found.await?;
        found.retain(|one| one.state == SubscriptionState::Pending.as_str());
        let jids = found.iter().map(|one| Jid::parse(&one.jid));
        Ok(jids.filter_map(Result::ok).collect())
    }

    /// §8.7.4: sends a node's pending subscription requests to the requester again.
    ///
    /// # Errors
    /// If the node does not exist, the requester does not own it, or the database fails.
    pub async fn pending(&self, call: &Call<'_>, name: &str) -> Result<Answer, Problem> {
        let node = self.owned_node(call, name).await?;
        let (mut answer, mut after) = (Answer::default(), String::new());
        loop {
            let (found, is_last) = self.next_subscriptions(call, node.id, &after, PAGE).await?;
            let waiting = found
                .iter()
                .filter(|one| one.state == SubscriptionState::Pending.as_str());
            for one in waiting.take(REQUESTS_MAX - answer.notices.len()) {
                push_notice(
                    &mut answer,
                    vec![call.from.clone()],
                    approval_request(call, one),
                );
            }
            match found.last() {
                Some(last) if !is_last && answer.notices.len() < REQUESTS_MAX => {
                    after.clone_from(&last.jid);
                }
                _ => return Ok(answer),
            }
        }
    }
}

/// §8.6: the message that asks an owner to approve a subscription.
pub(crate) fn approval_request(call: &Call<'_>, subscription: &PubsubRelation) -> Element {
    Element::new("message", ns::CLIENT)
        .with_attr("from", call.service.as_str())
        .with_attr("id", (call.token)())
        .with_child(form::authorization(subscription))
}

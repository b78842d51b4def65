//! XEP-0060 §8.6: asks a node's owners to approve a subscription request, and handles the form that they send back by message.

use eider_storage::PubsubRelation;
use eider_xmpp::element::Element;
use eider_xmpp::jid::Jid;

use crate::access::SubscriptionState;
use crate::form::Reply;
use crate::notify::push_notice;
use crate::pending::approval_request;
use crate::{Answer, Call, Engine, Problem, form};

impl Engine {
    /// Asks all owners of the node for approval. The first answer decides.
    pub(crate) async fn ask_owners(
        &self,
        call: &Call<'_>,
        subscription: &PubsubRelation,
        answer: &mut Answer,
    ) -> Result<(), Problem> {
        let owners = self.owner_addresses(call, &subscription.node).await?;
        push_notice(answer, owners, approval_request(call, subscription));
        Ok(())
    }

    /// Handles a form sent to the service, or by an account to itself. Returns `None` if it is not an owner's answer to a
    /// subscription request; the message is then treated like any other.
    pub async fn authorization(
        &self,
        call: &Call<'_>,
        form: &Element,
    ) -> Result<Option<Answer>, Problem> {
        let (node, subscriber, allow) = match form::authorization_reply(form) {
            None => return Ok(None),
            Some(Reply::Later) => return Ok(Some(Answer::default())),
            Some(Reply::Decided {
                node,
                subscriber,
                allow,
            }) => (node, subscriber, allow),
        };
        let node = match self.owned_node(call, &node).await {
            Err(Problem::Forbidden) => return Ok(None),
            node => node?,
        };
        let jid = Jid::parse(&subscriber).map_err(|_| Problem::InvalidJid)?;
        let mut answer = Answer::default();
        for found in self.subscriptions_at(call, &node.name, &jid).await? {
            if found.state != SubscriptionState::Pending.as_str() {
                continue;
            }
            let state = if allow {
                SubscriptionState::Subscribed
            } else {
                SubscriptionState::None
            };
            let changed = self
                .set_state(call, &node, found, state, &mut answer)
                .await?;
            if let Some(changed) = changed.filter(|_| allow) {
                self.notify_subscribed(call, &node, &changed, &mut answer)
                    .await?;
            }
        }
        Ok(Some(answer))
    }
}

//! XEP-0355: forwards requests for a host or its accounts to the component that their namespace is delegated to.

use std::sync::Arc;

use eider_base::tasks;
use eider_config::{Config, ExternalComponent};
use eider_core::sessions::SessionHandle;
use eider_core::sessions::federation::Outbound;
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::delegation;
use eider_xmpp::stanza::{Child, Stanza, iq_result};

use super::pending_requests::answer_or_timeout;
use super::{Router, answer, refuse};

/// The component that answers requests with this payload in the place of a host.
fn managing_component<'c>(
    config: &'c Config,
    host: &str,
    payload: &Child<'_>,
) -> Option<&'c ExternalComponent> {
    let mut all = config.components.iter();
    all.find(|component| {
        let mut delegations = component.delegations.iter();
        delegations.any(|one| {
            let mut attributes = one.attributes.iter();
            payload.ns == one.namespace && attributes.all(|name| payload.attr(name).is_some())
        }) && config.trusts(component, host)
    })
}

impl Router {
    /// Forwards a request if it is delegated, and returns whether it is. The answer is awaited in the background.
    pub(super) fn forward_if_delegated(
        &self,
        config: &Config,
        from: &Arc<SessionHandle>,
        to: &Jid,
        stanza: &Stanza,
        payload: &Child<'_>,
    ) -> bool {
        if config.components.is_empty() {
            return false;
        }
        let Some(component) = managing_component(config, to.domain(), payload) else {
            return false;
        };
        // The server answers the component's own requests, and those that it makes for accounts (from a bare JID).
        let is_acting = from.account.is_some() && from.full.resource().is_none();
        if is_acting || component.names().any(|name| name == from.bare.domain()) {
            return false;
        }
        let Some((id, answered)) = self.pending_requests.expect(&from.bare) else {
            let error = StanzaError::over("delegated_requests").kind(ErrorType::Wait);
            refuse(from, stanza, &error);
            return true;
        };
        let request = stanza.addressed(&from.full, to);
        let forwarded = Element::new("iq", ns::CLIENT)
            .with_attr("type", "set")
            .with_attr("id", id)
            .with_attr("from", to.domain())
            .with_attr("to", component.name.as_str())
            .with_child(delegation::forward(&request));
        let sent = Outbound::best_effort(Stanza::from_element(&forwarded));
        let unavailable = StanzaError::new(StanzaCondition::ServiceUnavailable);
        if self.remote_domains.deliver(sent).is_err() {
            refuse(from, stanza, &unavailable);
            return true;
        }
        let (from, stanza) = (from.clone(), stanza.clone());
        tasks::spawn(async move {
            // Stop when the session ends, so that the request no longer counts against the account's limit.
            let reply = tokio::select! {
                reply = answer_or_timeout(answered) => reply,
                () = from.ended().cancelled() => None,
            };
            match reply.and_then(|reply| delegation::answer(&request, &reply)) {
                Some(Ok(payload)) => answer(&from, Some(iq_result(&stanza, payload))),
                Some(Err(error)) => refuse(&from, &stanza, &error),
                None => refuse(&from, &stanza, &unavailable),
            }
        });
        true
    }
}

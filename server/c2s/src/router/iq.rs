//! Routes IQ requests and responses. In a cluster, this runs on the member that serves the addressee.
//!
//! `request_kind` is `Some(true)` for a `set`, `Some(false)` for a `get`, and `None` for a response. `Destination::Component` is
//! a built-in service, such as rooms; external components count as `Destination::Remote`.

use std::sync::Arc;

use eider_config::{Config, Host};
use eider_core::destination::Destination;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::federation::Outbound;
use eider_core::spec::{Component, Target};
use eider_xep::{DeferredWork, Request, request_kind};
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{FullJid, Jid};
use eider_xmpp::stanza::{IqType, Stanza, error_reply, iq_result};

use super::{Router, Step, StepOutcome, answer, refuse};

impl Router {
    /// Routes an IQ by its destination: to a remote server, a request handler, a room or a session.
    pub(super) fn iq(
        &self,
        config: &Arc<Config>,
        from: &Arc<SessionHandle>,
        to: &Jid,
        destination: Destination<'_>,
        stanza: &Stanza,
    ) -> Step {
        if let Err(error) = well_formed_iq(stanza) {
            refuse(from, stanza, &error);
            return Step::Done;
        }
        let host = match destination {
            Destination::Remote => {
                if let Some(step) = self.check_blocking(config, from, to, stanza) {
                    return step;
                }
                let stamped = stanza.addressed(&from.full, to);
                if let Err(error) = self.remote_domains.deliver(Outbound::best_effort(stamped)) {
                    refuse(from, stanza, &error);
                }
                return Step::Done;
            }
            Destination::Server(host) => {
                return self.request(Target::Server, config, host, from, to, stanza);
            }
            Destination::Component(component, host) if to.localpart().is_none() => {
                let target = Target::Component(component);
                return self.request(target, config, host, from, to, stanza);
            }
            Destination::Component(Component::Rooms, _) => {
                // The room checks a request to an occupant, because it knows who that is.
                if to.is_bare()
                    && let Some(step) = self.check_blocking(config, from, to, stanza)
                {
                    return step;
                }
                let (rooms, from) = (self.rooms.clone(), from.clone());
                let stanza = stanza.addressed(&from.full, to);
                return Step::Run(Box::pin(async move {
                    rooms.iq(&from, stanza).await;
                    StepOutcome::Done
                }));
            }
            Destination::Component(..) => {
                let error = StanzaError::new(StanzaCondition::ServiceUnavailable);
                refuse(from, stanza, &error);
                return Step::Done;
            }
            Destination::Account(host) => host,
        };
        if let Some(step) = self.check_blocking(config, from, to, stanza) {
            return step;
        }
        match to.to_full() {
            Some(full) => self.iq_to_resource(config, from, &full, stanza),
            None => self.request(Target::Account, config, host, from, to, stanza),
        }
    }

    /// RFC 6121 §8.5.3: delivers an IQ to a full JID, or answers with `service-unavailable`.
    fn iq_to_resource(
        &self,
        config: &Config,
        from: &Arc<SessionHandle>,
        to: &FullJid,
        stanza: &Stanza,
    ) -> Step {
        let stamped = stanza.addressed(&from.full, &to.to_jid());
        // With `strict_iq_privacy`, a request is refused unless its sender may see the recipient's presence.
        let strict = config.compatibility.strict_iq_privacy && request_kind(stanza).is_some();
        let private = strict
            && match self.presence.may_see(&to.bare(), &from.bare) {
                Some(may_see) => !may_see,
                None => return self.load_contacts(from, stanza, to.bare()),
            };
        let delivered = if private {
            Err(StanzaError::new(StanzaCondition::ServiceUnavailable))
        } else {
            // Wake the device if the IQ starts a call or a file transfer.
            self.presence.push.note_iq(&stamped);
            self.delivery.iq(to, stamped)
        };
        if let Err(error) = delivered {
            refuse(from, stanza, &error);
        }
        Step::Done
    }

    /// Handles an IQ to the server, a service or a bare JID. A result or an error goes to the code that sent the request.
    fn request(
        &self,
        target: Target,
        config: &Arc<Config>,
        host: &Host,
        from: &Arc<SessionHandle>,
        to: &Jid,
        stanza: &Stanza,
    ) -> Step {
        let Some(set) = request_kind(stanza) else {
            if !self.pending_requests.is_answered(stanza) {
                // It may answer PEP's query for the client's capabilities.
                self.pep.answered(from, stanza);
            }
            return Step::Done;
        };
        let Some(payload) = stanza.children().next() else {
            return Step::Done;
        };
        // An external component may have taken over this namespace (XEP-0355).
        if !matches!(target, Target::Component(_))
            && self.forward_if_delegated(config, from, to, stanza, &payload)
        {
            return Step::Done;
        }
        let is_own = to.bare_str() == from.bare.as_str();
        // Requests that always get an empty result are answered without running a handler.
        if self.routes.answers_empty(target, &payload, host, is_own) {
            answer(from, Some(iq_result(stanza, None)));
            return Step::Done;
        }
        let stamped = stanza.addressed(&from.full, to);
        let (payload, to) = (payload.element(), to.bare());
        let request = Request {
            stanza: stamped,
            payload,
            set,
            from: from.full.clone(),
            to,
            session: Some(from.clone()),
            config: config.clone(),
            afterwards: DeferredWork::default(),
        };
        // The handler adds the work that must follow its reply, such as pushes and notifications.
        let afterwards = request.afterwards.clone();
        let answered = self.routes.answer(target, request);
        let (from, stanza, metrics) = (from.clone(), stanza.clone(), self.metrics.clone());
        Step::Run(Box::pin(async move {
            let reply = match answered.await {
                Ok(payload) => Some(iq_result(&stanza, payload)),
                Err(error) => {
                    metrics.stanza_error(&error);
                    error_reply(&stanza, &error)
                }
            };
            answer(&from, reply);
            afterwards.run().await;
            StepOutcome::Done
        }))
    }
}

/// RFC 6120 §8.2.3: an id, a known type, one payload in a request, none or one in a result.
fn well_formed_iq(stanza: &Stanza) -> Result<(), StanzaError> {
    let bad = || StanzaError::new(StanzaCondition::BadRequest);
    if stanza.bad_to() || stanza.bad_from() {
        return Err(StanzaError::new(StanzaCondition::JidMalformed));
    }
    if stanza.id().is_none() {
        return Err(bad());
    }
    let payloads = stanza.children().len();
    match stanza.iq_type() {
        Ok(IqType::Get | IqType::Set) if payloads == 1 => Ok(()),
        Ok(IqType::Result) if payloads <= 1 => Ok(()),
        Ok(IqType::Error) => Ok(()),
        _ => Err(bad()),
    }
}

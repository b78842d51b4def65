//! Asks the hooks that filter messages and room joins, before a stanza is routed (`core/src/hooks/filters.rs`).
//!
//! A *hook* is an external service that the operator has configured, and a *question* is the prepared calls to the hooks that
//! filter one stanza. Two other checks come before the hooks. *Barriers* are the hosts' options that restrict whom their users
//! can reach. *Restrictions* are the spam limits and the contact policy of a local sender.
//!
//! In a cluster, only the member that first receives a stanza calls the hooks. Routing has not begun at that point, so a slow
//! hook does not keep the recipient's account from moving to another member.

use std::sync::Arc;

use eider_base::errors::separated;
use eider_core::destination::Destination;
use eider_core::messages::refusals::Reason;
use eider_core::sessions::SessionHandle;
use eider_xmpp::element::Element;
use eider_xmpp::error::StanzaError;
use eider_xmpp::ns;
use eider_xmpp::payload::privilege;
use eider_xmpp::stanza::{Fragment, Kind, MessageType, PresenceType, Stanza, error_reply};
use futures_util::future::BoxFuture;

use super::privileged::wraps_message;
use super::{Router, StepOutcome, answer, refuse};

/// The error reply to a refused stanza, or `None` if the stanza must not be answered with an error.
pub(super) fn refusal(stanza: &Stanza, error: &StanzaError) -> Option<Stanza> {
    let reply = error_reply(stanza, error)?;
    if reply.kind() != Kind::Presence || !stanza.has("x", ns::MUC) {
        return Some(reply);
    }
    // XEP-0045 §7.2.5: clients recognise a failed join by this element.
    let x = Fragment::new(&Element::new("x", ns::MUC));
    Some(reply.rewrite().append(&x).build())
}

impl Router {
    /// Checks a session's stanza against the account's restrictions and the filter hooks. Returns `None` if neither applies, so
    /// that the caller can route the stanza at once.
    ///
    /// The future yields `StepOutcome::Done` if the stanza needs no more work, and `StepOutcome::Reroute` if it is allowed. The
    /// session then routes it without calling this function again.
    pub fn filter(
        &self,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
    ) -> Option<BoxFuture<'static, StepOutcome>> {
        let check = from
            .may_be_restricted()
            .then(|| self.restrictions(from, stanza));
        let (check, hooks) = (check.flatten(), &self.sessions.hooks);
        if check.is_none() && !hooks.filters_stanzas() {
            return None;
        }
        let mut question = hooks.about_stanza(&from.full, stanza, from.peer());
        if check.is_none() && question.is_none() {
            return None;
        }
        // Check the barriers between hosts first, because the hook may belong to a host that must not see this stanza.
        if self.refuse_separated(from, stanza) {
            return Some(Box::pin(std::future::ready(StepOutcome::Done)));
        }
        // A retraction crosses a barrier, but only after it has lost its content.
        let barriers = &self.policy.barriers;
        if (stanza.to()).is_some_and(|to| barriers.separates(&from.full, to)) {
            question = None;
        }
        let metrics = self.metrics.clone();
        let decision = async move {
            if let Some(check) = check {
                check
                    .await
                    .inspect_err(|error| metrics.stanza_error(error))?;
            }
            match question {
                Some(question) => question.ask().await,
                None => Ok(()),
            }
        };
        // A refusal is sent to the client, unless the stanza is a resend of a message that is already stored. The original was
        // accepted in that case, so an error would be wrong.
        Some(self.refuse_unless_stored(from, stanza, Box::pin(decision)))
    }

    /// Whether the filters allow a stanza from a remote server or a component. If not, this function has dealt with the refusal,
    /// and the caller drops the stanza.
    pub(super) async fn allows_arrival(&self, stanza: &Stanza) -> bool {
        let Some((from, to)) = stanza.from().zip(stanza.to()) else {
            return true;
        };
        // The updates of a ban list to which this server subscribes are not filtered.
        if self.rooms.ban_lists().is_notice(to, stanza) {
            return true;
        }
        let config = self.config.borrow().clone();
        // A privileged component can send a message for an account by wrapping it (XEP-0356). The hooks then see the inner
        // message, with the account as its sender.
        let is_for_account =
            config.component(from.domain()).is_some() && wraps_message(&config, stanza);
        let wrapped = is_for_account.then(|| privilege::message(stanza)).flatten();
        let filtered = wrapped.as_ref().unwrap_or(stanza);
        let hooks = &self.sessions.hooks;
        let sender = filtered.from().unwrap_or(from);
        let Some(question) = hooks.about_stanza(sender, filtered, None) else {
            return true;
        };
        // No hook may see a stanza that a barrier stops. `visitor` represents the remote sender as a session that can be
        // answered.
        let barriers = &self.policy.barriers;
        if filtered
            .to()
            .is_some_and(|to| barriers.separates(sender, to))
        {
            let error = separated();
            self.metrics.stanza_error(&error);
            refuse(&self.remote_domains.visitor(from), stanza, &error);
            return false;
        }
        let Err(error) = question.ask().await else {
            return true;
        };
        self.refuse_arrival(stanza, &error);
        false
    }

    /// Answers a stanza from a remote server or a component with an error, unless that would do harm.
    pub(super) fn refuse_arrival(&self, stanza: &Stanza, error: &StanzaError) {
        let Some((from, to)) = stanza.from().zip(stanza.to()) else {
            return;
        };
        let why = Reason::Recipient("a filter or a limit stopped it on arrival");
        (self.cache.refusals).record(from.bare_str(), stanza, Some(error), why);

        // A remote room removes an occupant who answers with an error. An account therefore sends no error for the kinds of
        // stanza that a room may have sent.
        let may_be_from_room = match stanza.kind() {
            Kind::Message => matches!(
                stanza.message_type(),
                MessageType::Groupchat | MessageType::Headline
            ),
            Kind::Presence => stanza.presence_type() != Ok(PresenceType::Subscribe),
            Kind::Iq => false,
        };
        let config = self.config.borrow().clone();
        let is_for_account = matches!(Destination::of(&config, to), Destination::Account(_));
        if !(may_be_from_room && is_for_account) {
            answer(&self.remote_domains.visitor(from), refusal(stanza, error));
        }
    }
}

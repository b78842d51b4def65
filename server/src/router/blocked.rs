//! Stops IQs between two parties if one blocks the other (XEP-0191), and all stanzas that would cross a host's barrier.

use std::sync::Arc;

use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::payload::blocking::blocked_error;
use eider_xmpp::stanza::{Kind, PresenceType, Stanza};

use super::{Router, Step, refuse};
use crate::account::cache::CachedAccount;
use crate::config::Config;
use crate::errors::separated;
use crate::sessions::SessionHandle;

impl Router {
    /// Refuses a stanza that would cross a barrier, and returns whether it did. An occupant can always leave a room.
    pub(super) fn refuse_separated(&self, from: &SessionHandle, stanza: &Stanza) -> bool {
        let barriers = &self.policy.barriers;
        let Some(to) = stanza.to().filter(|to| barriers.separates(&from.full, to)) else {
            return false;
        };
        let is_unavailable = stanza.kind() == Kind::Presence
            && stanza.presence_type() == Ok(PresenceType::Unavailable);
        if is_unavailable && self.presence.is_room(to) {
            return false;
        }
        let error = separated();
        self.metrics.stanza_error(&error);
        refuse(from, stanza, &error);
        true
    }

    /// XEP-0191 §3.3 and §3.5: an iq between accounts one of which blocks the other ends here.
    pub(super) fn blocked(
        &self,
        config: &Config,
        from: &Arc<SessionHandle>,
        to: &Jid,
        stanza: &Stanza,
    ) -> Option<Step> {
        if to.bare_str() == from.bare.as_str() {
            return None;
        }
        // Of people elsewhere nothing is stored.
        let known = |bare: &str, domain: &str| match config.host(domain) {
            Some(_) => self.facts.cached(bare),
            None => Some(None),
        };
        let (Some(sender), Some(recipient)) = (
            known(from.bare.as_str(), from.bare.domain()),
            known(to.bare_str(), to.domain()),
        ) else {
            return Some(self.load(from, stanza, vec![from.bare.clone(), to.bare()]));
        };
        let error = if blocks(sender.as_deref(), to) {
            blocked_error()
        } else if blocks(recipient.as_deref(), &from.full) {
            StanzaError::new(StanzaCondition::ServiceUnavailable)
        } else {
            return None;
        };
        refuse(from, stanza, &error);
        Some(Step::Done)
    }
}

fn blocks(facts: Option<&CachedAccount>, jid: &Jid) -> bool {
    facts.is_some_and(|facts| facts.blocks(jid))
}

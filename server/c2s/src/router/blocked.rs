//! Stops IQs between two parties if one blocks the other (XEP-0016, XEP-0191). Also stops all stanzas that would cross a
//! *barrier*: a configured restriction on the domains that a host may communicate with.

use std::sync::Arc;

use eider_base::errors::separated;
use eider_config::Config;
use eider_core::account::reach::PrivacyList;
use eider_core::destination::Destination;
use eider_core::sessions::SessionHandle;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::payload::privacy::{Traffic, denied};
use eider_xmpp::stanza::{Kind, PresenceType, Stanza};

use super::{Router, Step, load_and_reroute, refuse};

impl Router {
    /// Refuses a stanza that would cross a barrier, and returns whether it did. An occupant can always leave a room.
    pub(super) fn refuse_separated(&self, from: &SessionHandle, stanza: &Stanza) -> bool {
        let barriers = &self.policy.barriers;
        let Some(to) = stanza.to().filter(|to| barriers.separates(&from.full, to)) else {
            return false;
        };
        let is_unavailable = stanza.kind() == Kind::Presence
            && stanza.presence_type() == Ok(PresenceType::Unavailable);
        if (is_unavailable && self.presence.is_room(to)) || self.defers_sender_rules(from, stanza) {
            return false;
        }
        let error = separated();
        self.metrics.stanza_error(&error);
        refuse(from, stanza, &error);
        true
    }

    /// XEP-0016 §2.13: stops an IQ to another account if the sender's privacy list denies it. In a cluster, only the member that
    /// serves the sender knows that list.
    pub(super) fn check_privacy_list(
        &self,
        from: &Arc<SessionHandle>,
        to: &Jid,
        destination: Destination<'_>,
        stanza: &Stanza,
    ) -> Option<Step> {
        // `mailbox.home()` is `None` for a session on this member, as opposed to a remote session.
        let applies = stanza.kind() == Kind::Iq
            && matches!(destination, Destination::Account(_) | Destination::Remote)
            && to.bare_str() != from.bare.as_str()
            && from.account.is_some()
            && from.mailbox.home().is_none();
        if applies && !from.privacy.is_loaded() {
            let (presence, session) = (self.presence.clone(), from.clone());
            return Some(load_and_reroute(from, stanza, move || {
                let (presence, session) = (presence.clone(), session.clone());
                async move { presence.load_privacy(&session).await }
            }));
        }
        (applies && from.denies(to, Traffic::Other)).then(|| {
            refuse(from, stanza, &denied());
            Step::Done
        })
    }

    /// XEP-0191 §3.3 and §3.5: stops an IQ between two accounts if one blocks the other.
    pub(super) fn check_blocking(
        &self,
        config: &Config,
        from: &Arc<SessionHandle>,
        to: &Jid,
        stanza: &Stanza,
    ) -> Option<Step> {
        if to.bare_str() == from.bare.as_str() {
            return None;
        }
        // The outer `None` means "not cached". Remote users have no block list on this server.
        let lookup = |bare: &str, domain: &str| match config.host(domain) {
            Some(_) => self.cache.cached(bare),
            None => Some(None),
        };
        let (Some(sender), Some(recipient)) = (
            lookup(from.bare.as_str(), from.bare.domain()),
            lookup(to.bare_str(), to.domain()),
        ) else {
            return Some(self.load(from, stanza, vec![from.bare.clone(), to.bare()]));
        };
        // The sender's privacy list is skipped, because `check_privacy_list` applies it.
        let own = sender.map_or(Ok(()), |sender| sender.check(to, PrivacyList::Skip));
        let list = PrivacyList::At(&self.sessions, to, Traffic::Iq);
        let error = if let Err(refusal) = own {
            refusal.own_error()
        } else if recipient.is_some_and(|recipient| !recipient.allows(&from.full, list)) {
            StanzaError::new(StanzaCondition::ServiceUnavailable)
        } else {
            return None;
        };
        refuse(from, stanza, &error);
        Some(Step::Done)
    }
}

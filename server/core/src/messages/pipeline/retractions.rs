//! Lets a user retract a message (XEP-0424) although a new message to its recipient would be refused.
//!
//! Such a retraction is *exempt* from lists, contact policies, barriers and the offline limit. It loses all other content, and
//! is delivered only if it removes a text from the recipient's archive, so at most once for each message. Otherwise only the
//! sender's side is stored. The sender gets no error in either case, so she cannot tell a block from a removed account.
//!
//! A retraction for a remote address passes only its sender's own lists. Her contact policy and the barriers refuse it, because
//! only the remote server could tell whether it removes a text there, and its id could carry a new one.

use std::sync::Arc;

use eider_base::errors::separated;
use eider_config::{Config, Host};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::privacy::Traffic;
use eider_xmpp::payload::retraction;
use eider_xmpp::stanza::{Kind, MessageType, Stanza, error_reply};

use super::outgoing::Outgoing;
use super::privacy::sender_reason;
use super::{Next, Pipeline, Sides};
use crate::account::cache::{CachedAccount, Counted, MaybeAccount};
use crate::account::reach::{PrivacyList, Refusal};
use crate::destination::Destination;
use crate::messages::message::Message;
use crate::messages::refusals::Reason;

/// Whether a stanza is a user's retraction for a local account.
pub fn may_be_exempt(config: &Config, from: &Jid, to: &Jid, stanza: &Stanza) -> bool {
    is_users_retraction(config, from, stanza)
        && matches!(Destination::of(config, to), Destination::Account(_))
}

/// Whether a stanza is a retraction that its sender's own rules must not refuse, because it removes at least her copy.
/// The pipeline applies those rules later.
pub fn defers_sender_rules(config: &Config, from: &Jid, to: &Jid, stanza: &Stanza) -> bool {
    may_be_exempt(config, from, to, stanza) || is_outbound_retraction(config, from, to, stanza)
}

/// Whether a stanza is a local user's retraction for a remote address.
pub(super) fn is_outbound_retraction(
    config: &Config,
    from: &Jid,
    to: &Jid,
    stanza: &Stanza,
) -> bool {
    is_users_retraction(config, from, stanza)
        && config.host(from.domain()).is_some()
        && matches!(Destination::of(config, to), Destination::Remote)
}

/// A backend's retraction does not count, because it needs its errors. Neither does one with delivery rules (XEP-0079), whose
/// answers would show whether the recipient is online.
fn is_users_retraction(config: &Config, from: &Jid, stanza: &Stanza) -> bool {
    stanza.kind() == Kind::Message
        && retraction::target(stanza).is_some()
        && matches!(
            stanza.message_type(),
            MessageType::Chat | MessageType::Normal
        )
        && !stanza.has("amp", ns::AMP)
        && (!from.is_bare() || config.host(from.domain()).is_none())
}

impl Pipeline {
    /// Decides what happens to a retraction for which [`may_be_exempt`] is true.
    pub(super) fn retraction(
        &self,
        host: &Host,
        out: &Outgoing<'_>,
        to: MaybeAccount,
        stanza: Stanza,
    ) -> Next {
        let is_stopped = retraction::is_exempt(&stanza) || self.is_stopped_by_sender(out);
        if out.sides == Sides::Sender {
            let stanza = if is_stopped {
                retraction::exempt(&stanza)
            } else {
                stanza
            };
            return self.to_other_member(out, stanza);
        }

        let is_refused = |account: &CachedAccount| {
            let reason = self.recipient_refusal(out, account, &stanza);
            reason.is_some()
        };
        let is_anonymous = || self.sessions.with(out.to.bare_str(), |e| e.is_some());
        if !is_stopped
            && to
                .as_deref()
                .map_or_else(is_anonymous, |to| !is_refused(to))
        {
            match self.incoming(host, out, to.clone(), stanza.clone()) {
                Next::End(_) => return self.only_sender_side(out, stanza),
                Next::Commit(message) if message.over_offline_limit => {}
                next => return self.with_events(out, true, next),
            }
        }

        let stanza = retraction::without_content(&stanza);
        let is_disabled_bot =
            |to: &CachedAccount| to.disabled && out.config.is_bot(out.to.bare_str());
        match to {
            Some(account) if !is_disabled_bot(&account) => self.exempt(host, out, account, stanza),
            _ => self.only_sender_side(out, stanza),
        }
    }

    /// Whether the sender's own rules stop her messages. Her block list does not count, because it protects only her.
    fn is_stopped_by_sender(&self, out: &Outgoing<'_>) -> bool {
        let list = PrivacyList::At(&self.sessions, out.from, Traffic::Other);
        let refusal = out.sender.and_then(|own| own.check(out.to, list).err());
        refusal.is_some_and(|refusal| refusal != Refusal::BlockList)
            || self.cache.barriers.separates(out.from, out.to)
    }

    /// Whether the sender's contact policy or a barrier excludes the recipient. Unlike her lists, an administrator sets those.
    pub(super) fn is_separated(&self, out: &Outgoing<'_>) -> bool {
        let verdict = out.sender.map(|own| own.check(out.to, PrivacyList::Skip));
        verdict == Some(Err(Refusal::ContactPolicy))
            || self.cache.barriers.separates(out.from, out.to)
    }

    /// Removes the sender's copy, and tells her that the recipient keeps his. The retraction itself is not stored, so that her
    /// app does not take it for sent, and can send it again later.
    pub(super) fn refuse_retraction(&self, out: &Outgoing<'_>, stanza: Stanza) -> Next {
        let (error, refusals) = (separated(), &self.cache.refusals);
        let why = Reason::Sender(sender_reason(&error));
        refusals.record(out.from.bare_str(), &stanza, Some(&error), why);

        Next::Deliver(Message {
            notification: error_reply(&stanza, &error),
            ..Message::new(stanza, out.from.clone(), out.to.clone())
        })
    }

    fn exempt(
        &self,
        host: &Host,
        out: &Outgoing<'_>,
        account: Arc<CachedAccount>,
        stanza: Stanza,
    ) -> Next {
        let mut next = self.accept(host, out, Some(account.clone()), stanza.clone());
        match &mut next {
            Next::Deliver(message) | Next::Commit(message) => {
                message.exempt_for = Some(account.id);
                if message.over_offline_limit {
                    let archived = message.rows.iter().any(|row| row.debt && row.archived);
                    let bytes = stanza.as_bytes().len() as u64;
                    message.owed = Some(Counted::new(account, archived, bytes));
                    message.over_offline_limit = false;
                }
            }
            Next::End(_) => return self.only_sender_side(out, stanza),
            _ => {}
        }
        self.with_events(out, true, next)
    }

    /// A retraction that nobody gets. Its tombstones are still written.
    pub(super) fn only_sender_side(&self, out: &Outgoing<'_>, stanza: Stanza) -> Next {
        match self.to_other_member(out, stanza) {
            Next::CrossMember(own) if own.is_stored() => Next::Commit(own),
            Next::CrossMember(own) => Next::Deliver(own),
            next => next,
        }
    }
}

//! Ends a message that cannot be delivered, and records why.

use eider_config::{Config, Host};
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::payload::{offline, visible};
use eider_xmpp::stanza::{MessageType, Stanza, error_reply};

use super::outgoing::Outgoing;
use super::{Next, Pipeline, with_push};
use crate::account::cache::CachedAccount;
use crate::destination::Destination;
use crate::messages::message::Message;
use crate::messages::refusals::Reason;
use crate::push::Wake;

impl Pipeline {
    /// Whether an account archives its messages with `peer`, and so the errors for them. `None` if it does so only for contacts,
    /// and those are not cached.
    pub fn archives_with(
        &self,
        config: &Config,
        account: &CachedAccount,
        peer: &Jid,
    ) -> Option<bool> {
        match config.host(account.bare().domain()) {
            Some(host) => self.archives(host, account, peer).ok(),
            None => Some(false),
        }
    }

    /// Refuses a message. A headline is always dropped silently, as it is if its addressee is offline (RFC 6121 §8.5.2.2.1).
    /// Otherwise the errors would reveal who has an account and who is blocked.
    pub(super) fn refuse(
        &self,
        out: &Outgoing<'_>,
        stanza: &Stanza,
        condition: StanzaCondition,
        why: Reason,
    ) -> Next {
        if stanza.message_type() == MessageType::Headline {
            return Next::End(None);
        }
        let (error, refusals) = (StanzaError::new(condition), &self.cache.refusals);
        refusals.record(out.from.bare_str(), stanza, Some(&error), why);
        Next::End(error_reply(stanza, &error))
    }

    /// Refuses a message for the recipient's side. The sender gets the same error, whatever the reason.
    pub(super) fn unavailable(
        &self,
        out: &Outgoing<'_>,
        stanza: &Stanza,
        reason: &'static str,
    ) -> Next {
        let why = Reason::Recipient(reason);
        self.refuse(out, stanza, StanzaCondition::ServiceUnavailable, why)
    }

    /// Drops a headline or an error that no resource can get. Its sender is not told, so a host that archives everything keeps it.
    pub(super) fn drop_message(
        &self,
        host: &Host,
        out: &Outgoing<'_>,
        recipient: Option<&CachedAccount>,
        stanza: Stanza,
    ) -> Next {
        match self.rows(host, out, recipient, &stanza, false) {
            Ok(rows) if !rows.is_empty() => Next::Commit(Message {
                text: self.text_to_index(out, &rows, &stanza),
                rows,
                ..Message::new(stanza, out.from.clone(), out.to.clone())
            }),
            _ => Next::End(None),
        }
    }

    /// Refuses a message that no resource can get, unless the error would reveal presence. Another exception is a group chat
    /// message that a room sends to an offline user whose device wants push notifications for that room. It is accepted, and only
    /// causes the notification.
    pub(super) fn refuse_or_wake(
        &self,
        host: &Host,
        out: &Outgoing<'_>,
        recipient: Option<&CachedAccount>,
        stanza: Stanza,
    ) -> Next {
        // A backend, which writes from a local bare JID, cannot know who is online. Its typing is accepted, and goes to nobody.
        let is_from_backend = out.from.is_bare() && out.config.host(out.from.domain()).is_some();
        if is_from_backend && visible::is_transient(&stanza) {
            return Next::Deliver(Message::new(stanza, out.from.clone(), out.to.clone()));
        }

        // The sender keeps his archive row and carbons, or their absence would tell him as much as an error. Contacts are treated
        // alike, because the recipient may be invisible. Backends and this server's services act on their errors.
        let sender = Destination::of(out.config, out.from);
        let needs_error = is_from_backend || matches!(sender, Destination::Component(..));
        if !needs_error && offline::is_dropped_silently(&stanza) {
            return self.only_sender_side(out, stanza);
        }

        let is_from_room = out.to.is_bare() && stanza.message_type() == MessageType::Groupchat;
        let recipient = with_push(host, recipient)
            .filter(|account| is_from_room && Wake::is_room_named(account, out.from));
        let Some(account) = recipient else {
            let reason =
                "no client of the recipient could take it, and it cannot be stored for later";
            return self.unavailable(out, &stanza, reason);
        };
        let wakes = Vec::from_iter(Wake::for_absent_member(account, &self.sessions, &stanza));
        Next::Deliver(Message {
            wakes,
            ..Message::new(stanza, out.from.clone(), out.to.clone())
        })
    }
}

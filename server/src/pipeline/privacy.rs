//! Applies privacy lists (XEP-0016) to messages, and keeps invisible sessions out of what a sender can learn.

use std::sync::Arc;

use eider_xmpp::error::StanzaError;
use eider_xmpp::payload::privacy::{Traffic, denied};

use super::Pipeline;
use super::outgoing::Outgoing;
use crate::account::cache::CachedAccount;
use crate::config::{Feature, Host};
use crate::sessions::SessionHandle;

impl Pipeline {
    /// Refuses a message that the sender's list denies. The block list has its own error.
    pub(super) fn check_sender_list(&self, out: &Outgoing<'_>) -> Result<(), StanzaError> {
        let is_denied = out.sender.is_some_and(|account| {
            account.refuses(&self.sessions, out.from, out.to, Traffic::Other)
                && !account.blocks(out.to)
        });
        if is_denied { Err(denied()) } else { Ok(()) }
    }

    /// Whether the recipient's block list or privacy lists refuse the message.
    pub(super) fn refuses(&self, host: &Host, out: &Outgoing<'_>, account: &CachedAccount) -> bool {
        (host.has(Feature::Blocking) && account.blocks(out.from))
            || account.refuses(&self.sessions, out.to, out.from, Traffic::Message)
    }

    /// Whether sessions hide from the sender, so that the addressed resource seems offline, and so that the whole account does.
    pub(super) fn seems_offline(&self, out: &Outgoing<'_>) -> (bool, bool) {
        let is_shown = |one: &Arc<SessionHandle>| {
            one.shows_to(out.from) || one.has_directed(out.from.bare_str())
        };
        let sessions = self.sessions.of(out.to.bare_str()).into_iter();
        let (shown, hidden): (Vec<_>, Vec<_>) = sessions.partition(is_shown);
        let gets_it = |one: &Arc<SessionHandle>| one.takes_messages() || one.full == *out.to;
        (
            hidden.iter().any(|one| one.full == *out.to),
            hidden.iter().any(gets_it) && !shown.iter().any(gets_it),
        )
    }
}

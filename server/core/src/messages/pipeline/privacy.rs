//! Applies privacy lists (XEP-0016) to messages, and prevents senders from detecting invisible sessions.

use std::sync::Arc;

use eider_base::errors::separated;
use eider_config::{Feature, Host};
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::blocking::blocked_error;
use eider_xmpp::payload::privacy::{Traffic, denied};
use eider_xmpp::stanza::Stanza;

use super::Pipeline;
use super::outgoing::Outgoing;
use crate::account::cache::CachedAccount;
use crate::sessions::SessionHandle;

/// The addresses in the `to` or `from` attribute of a message's mediated invitations and declines (XEP-0045 §7.8.2). They are
/// checked here, because a remote room cannot apply the account's contact policy and lists.
fn invitation_parties(account: &CachedAccount, stanza: &Stanza, attribute: &str) -> Vec<Jid> {
    let has_rules = account.blocks_anybody() || account.privacy.is_some();
    let Some(x) = has_rules.then(|| stanza.child("x", ns::MUC_USER)).flatten() else {
        return Vec::new();
    };
    x.children()
        .filter(|child| matches!(child.name(), "invite" | "decline"))
        .filter_map(|child| Jid::parse(child.attr(attribute)?).ok())
        .collect()
}

impl Pipeline {
    /// Refuses an invitation or a decline for somebody to whom the sender could not write directly.
    pub(super) fn check_invitees(
        &self,
        out: &Outgoing<'_>,
        stanza: &Stanza,
    ) -> Result<(), StanzaError> {
        let Some(account) = out.sender else {
            return Ok(());
        };
        for invitee in invitation_parties(account, stanza, "to") {
            if account.excludes(&invitee) || self.cache.barriers.separates(out.from, &invitee) {
                return Err(separated());
            } else if account.blocks(&invitee) {
                return Err(blocked_error());
            } else if account.refuses(&self.sessions, out.from, &invitee, Traffic::Other) {
                return Err(denied());
            }
        }
        Ok(())
    }

    /// Refuses a message that the sender's list denies. The block list has its own error.
    pub(super) fn check_sender_list(&self, out: &Outgoing<'_>) -> Result<(), StanzaError> {
        let is_denied = out.sender.is_some_and(|account| {
            account.refuses(&self.sessions, out.from, out.to, Traffic::Other)
                && !account.blocks(out.to)
        });
        if is_denied { Err(denied()) } else { Ok(()) }
    }

    /// Whether the recipient's contact policy, block list or privacy lists refuse the message.
    pub(super) fn refuses(
        &self,
        host: &Host,
        out: &Outgoing<'_>,
        account: &CachedAccount,
        stanza: &Stanza,
    ) -> bool {
        let refuses = |sender: &Jid| {
            account.excludes(sender)
                || (host.has(Feature::Blocking) && account.blocks(sender))
                || account.refuses(&self.sessions, out.to, sender, Traffic::Message)
        };
        refuses(out.from)
            || invitation_parties(account, stanza, "from")
                .iter()
                .any(refuses)
    }

    /// Returns whether the addressed resource appears offline to the sender, and whether the whole account does, only because
    /// sessions hide their presence.
    pub(super) fn seems_offline(&self, out: &Outgoing<'_>) -> (bool, bool) {
        let is_shown = |one: &Arc<SessionHandle>| {
            one.shows_to(out.from) || one.has_directed(out.from.bare_str())
        };
        let sessions = self.sessions.of(out.to.bare_str()).into_iter();
        let (shown, hidden): (Vec<_>, Vec<_>) = sessions.partition(is_shown);
        let receives_message =
            |one: &Arc<SessionHandle>| one.takes_messages() || one.full == *out.to;
        (
            hidden.iter().any(|one| one.full == *out.to),
            hidden.iter().any(receives_message) && !shown.iter().any(receives_message),
        )
    }
}

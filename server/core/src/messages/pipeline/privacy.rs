//! Checks that the parties of a message may reach each other, and prevents senders from detecting invisible sessions.

use std::sync::Arc;

use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::privacy::Traffic;
use eider_xmpp::stanza::Stanza;

use super::outgoing::Outgoing;
use super::{Pipeline, defers_sender_rules};
use crate::account::cache::CachedAccount;
use crate::account::reach::{PrivacyList, Refusal};
use crate::sessions::SessionHandle;

/// The addresses in the `to` or `from` attribute of a message's mediated invitations and declines (XEP-0045 §7.8.2). They are
/// checked here, because a remote room cannot apply the account's contact policy and lists.
fn invitation_parties(account: &CachedAccount, stanza: &Stanza, attribute: &str) -> Vec<Jid> {
    let Some(x) = account
        .has_rules()
        .then(|| stanza.child("x", ns::MUC_USER))
        .flatten()
    else {
        return Vec::new();
    };
    x.children()
        .filter(|child| matches!(child.name(), "invite" | "decline"))
        .filter_map(|child| Jid::parse(child.attr(attribute)?).ok())
        .collect()
}

/// Lets a backend's retraction pass the users' own lists, because a report comes with a block. It must have no other content.
fn is_exempt(out: &Outgoing<'_>, stanza: &Stanza, refusal: &Refusal) -> bool {
    matches!(refusal, Refusal::BlockList | Refusal::PrivacyList)
        && out.is_by_server()
        && stanza.has("retract", ns::RETRACTION)
        && stanza.children().all(|child| {
            child.is("retract", ns::RETRACTION)
                || child.is("store", ns::HINTS)
                || child.ns == ns::EIDER_NOTIFY
        })
}

/// Describes an error of the sender's own rules.
pub(super) fn sender_reason(error: &StanzaError) -> &'static str {
    if *error == Refusal::BlockList.own_error() {
        "the sender has blocked the recipient"
    } else if *error == Refusal::PrivacyList.own_error() {
        "the sender's privacy list denies the recipient"
    } else {
        "the sender may not write to this address"
    }
}

/// Whether a recipient appears offline to the sender only because sessions hide their presence.
pub(super) struct SeemsOffline {
    /// The addressed resource does.
    pub resource: bool,
    /// The whole account does.
    pub account: bool,
}

impl Pipeline {
    /// Refuses a message, an invitation or a decline for somebody whom the sender may not reach.
    pub(super) fn check_sender(
        &self,
        out: &Outgoing<'_>,
        stanza: &Stanza,
    ) -> Result<(), StanzaError> {
        let Some(account) = out.sender else {
            return Ok(());
        };
        let list = PrivacyList::At(&self.sessions, out.from, Traffic::Other);
        let check = |other: &Jid| match account.check(other, list) {
            Err(refusal) if !is_exempt(out, stanza, &refusal) => Err(refusal.own_error()),
            _ => Ok(()),
        };
        match check(out.to) {
            Err(_) if defers_sender_rules(out.config, out.from, out.to, stanza) => {}
            // A user who has blocked somebody can still delete what she has sent him.
            Err(error)
                if error == Refusal::BlockList.own_error()
                    && stanza.has("retract", ns::RETRACTION) => {}
            checked => checked?,
        }
        invitation_parties(account, stanza, "to")
            .iter()
            .try_for_each(check)
    }

    /// The reason if the recipient refuses the message's sender, or an inviter for whom a room forwards it. A disabled bot
    /// refuses everybody: its hook must get nothing, and it has no offline delivery.
    pub(super) fn recipient_refusal(
        &self,
        out: &Outgoing<'_>,
        account: &CachedAccount,
        stanza: &Stanza,
    ) -> Option<&'static str> {
        if account.disabled && out.config.is_bot(out.to.bare_str()) {
            return Some("the recipient is a disabled bot");
        }
        let list = PrivacyList::At(&self.sessions, out.to, Traffic::Message);
        let refusal = |sender: &Jid| {
            let refusal = account.check(sender, list).err();
            refusal.filter(|refusal| !is_exempt(out, stanza, refusal))
        };
        let inviters = || invitation_parties(account, stanza, "from");
        let refusal = refusal(out.from).or_else(|| inviters().iter().find_map(refusal))?;
        Some(match refusal {
            Refusal::ContactPolicy => "the recipient's contact policy excludes the sender",
            Refusal::Barrier => "the recipient's host does not allow messages from the sender",
            Refusal::BlockList => "the recipient has blocked the sender",
            Refusal::PrivacyList => "the recipient's privacy list denies the sender",
        })
    }

    pub(super) fn seems_offline(&self, out: &Outgoing<'_>) -> SeemsOffline {
        let is_shown = |one: &Arc<SessionHandle>| {
            one.shows_to(out.from) || one.has_directed(out.from.bare_str())
        };
        let sessions = self.sessions.of(out.to.bare_str()).into_iter();
        let (shown, hidden): (Vec<_>, Vec<_>) = sessions.partition(is_shown);
        let receives_message =
            |one: &Arc<SessionHandle>| one.takes_messages() || one.full == *out.to;
        SeemsOffline {
            resource: hidden.iter().any(|one| one.full == *out.to),
            account: hidden.iter().any(receives_message) && !shown.iter().any(receives_message),
        }
    }
}

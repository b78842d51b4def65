//! Checks that the parties of a message may reach each other, and prevents senders from detecting hidden sessions.

use std::sync::Arc;

use eider_config::Feature;
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::offline;
use eider_xmpp::payload::privacy::Traffic;
use eider_xmpp::stanza::Stanza;

use super::outgoing::Outgoing;
use super::{Next, Pipeline, defers_sender_rules, may_be_exempt};
use crate::account::cache::CachedAccount;
use crate::account::reach::{PrivacyList, Refusal};
use crate::destination::Destination;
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

/// Whether the sender is a backend, a service of this server or an external component. The operator runs those.
fn is_from_operator(out: &Outgoing<'_>) -> bool {
    match Destination::of(out.config, out.from) {
        Destination::Server(_) | Destination::Component(..) => true,
        Destination::Account(_) => out.is_by_server(),
        Destination::Remote => out.config.component(out.from.domain()).is_some(),
    }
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

    /// Refuses a message that would get an error only while its recipient is offline, unless the sender may see her presence.
    /// Otherwise a stranger could poll it. Returns `None` if the message may continue.
    pub(super) fn refuse_presence_poll(
        &self,
        out: &Outgoing<'_>,
        account: &CachedAccount,
        stanza: &Stanza,
    ) -> Option<Next> {
        if !offline::needs_online_recipient(stanza) || is_from_operator(out) {
            return None;
        }
        // A bot's hook takes messages at any time, and a user's retraction never gets an error.
        if out.config.is_bot(out.to.bare_str())
            || may_be_exempt(out.config, out.from, out.to, stanza)
        {
            return None;
        }

        // The sender knows of a session already if he names its resource, or if it has sent him directed presence.
        let is_known =
            |one: &Arc<SessionHandle>| one.full == *out.to || one.has_directed(out.from.bare_str());
        if self.sessions.of(out.to.bare_str()).iter().any(is_known) {
            return None;
        }

        let reason = "it has a no-store hint, and the sender may not see the recipient's presence";
        match self.sees_presence(out, Some(account)) {
            Some(true) => None,
            Some(false) => Some(self.unavailable(out, stanza, reason)),
            None => Some(Next::LoadContacts(out.to.bare())),
        }
    }

    /// Whether the sender may see the recipient's presence. `None` if the recipient's contacts must be loaded first.
    pub(super) fn sees_presence(
        &self,
        out: &Outgoing<'_>,
        recipient: Option<&CachedAccount>,
    ) -> Option<bool> {
        // A sender whom the recipient refuses, for example by blocking, may not. Privacy lists are skipped, because each session
        // has its own, and `seems_offline` covers the sessions that hide from the sender.
        let Some(account) = recipient.filter(|account| account.allows(out.from, PrivacyList::Skip))
        else {
            return Some(false);
        };
        if out.from.bare_str() == out.to.bare_str() {
            return Some(true);
        }
        // A host without rosters never loads contacts, so `None` would make the caller retry forever.
        let host = out.config.host(out.to.domain());
        if !host.is_some_and(|host| host.has(Feature::Roster)) {
            return Some(false);
        }
        let contacts = self.rosters.cached_contacts(account.id)?;
        // `from` is the direction of a subscription in which the contact receives the account's presence (RFC 6121).
        Some(contacts.state(out.from.bare_str()).from())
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

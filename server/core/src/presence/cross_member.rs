//! Presence between accounts that are served by different cluster members (their homes). Each step runs at the home of the
//! account that it concerns, and the member that started the exchange continues with the next step.

use std::sync::Arc;

use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::Stanza;

use super::broadcast::{NOTHING_WITHOUT_RULES, Prelude};
use super::{AccountData, Presence};
use crate::peers::payload::SenderEffects;
use crate::peers::{Answer, PeerMessage};
use crate::roster::subscription::Request;
use crate::sessions::SessionHandle;

impl Presence {
    /// Sends a peer message to the home of an address, unless that is this member.
    pub(super) fn ask_remote_home<M: PeerMessage>(
        &self,
        to: &Jid,
        message: impl FnOnce() -> M,
    ) -> Option<Answer<M::Reply>> {
        let peers = &self.sessions.peers;
        Some(peers.ask(peers.remote_slot(to)?, &message()))
    }

    /// Delivers presence that another member broadcast to a contact whose home is this member.
    pub async fn tell_locally(&self, to: &BareJid, stanza: &Stanza) {
        if let Some(from) = stanza.from()
            && !self.send_to_contact(to, from, stanza, None)
        {
            self.load_and_send(to, from, stanza, None).await;
        }
    }

    /// Sends the presence of a contact on this member to a session on another member.
    pub async fn show_to_remote_session(
        &self,
        viewer: &SessionHandle,
        contact: &BareJid,
        prelude: u8,
    ) {
        let may_have_rules = prelude != NOTHING_WITHOUT_RULES;
        let prelude = Prelude::from_number(prelude);
        // The viewer's contacts do not matter here.
        let mut own = AccountData::default();
        if may_have_rules && !self.sessions.of(contact.as_str()).is_empty() {
            match self.cache.load(&viewer.bare).await {
                Ok(known) => own.cache = known,
                Err(_) => return self.defer_account(contact.as_str()),
            }
        }
        if !self.try_show_contact(contact, viewer, &own, prelude) {
            self.load_and_show(contact, viewer, &own, prelude).await;
        }
    }

    /// Answers a probe from a session on another member. Returns `None` on failure.
    pub async fn probed(self: &Arc<Self>, from: &Arc<SessionHandle>, probe: &Stanza) -> Option<()> {
        let config = self.config.borrow().clone();
        let (Some(to), Ok(own)) = (probe.to(), self.load_account(&from.bare).await) else {
            return None;
        };
        self.probe(&config, from, probe, to, &own).await.ok()
    }

    /// Applies a subscription stanza from another member to its recipient's roster. The outer `None` means that this failed.
    pub async fn receive_subscription(
        self: &Arc<Self>,
        stanza: &Stanza,
    ) -> Option<Option<SenderEffects>> {
        let config = self.config.borrow().clone();
        let request = stanza.presence_type().ok().and_then(super::request_of);
        let (Some(from), Some(to), Some(request)) = (stanza.from(), stanza.to(), request) else {
            return None;
        };
        let (from, to) = (from.bare(), to.bare());
        let received = self.receive(&config, &from, &to, request, stanza).await;

        // The other member takes a missing answer for a transient failure, which would prevent the removal of its account.
        if let Err(error) = &received
            && !error.is_transient()
            && matches!(request, Request::Unsubscribe | Request::Unsubscribed)
        {
            tracing::warn!(%error, "cannot cancel a subscription");
            return Some(None);
        }
        received.ok()
    }
}

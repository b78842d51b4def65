//! Presence for accounts of other homes: each step is done where its account is served, and who began it goes on with the next.

use std::sync::Arc;

use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::Stanza;

use super::broadcast::Before;
use super::{Own, Presence};
use crate::cluster::peers::payload::Follows;
use crate::cluster::peers::{Answer, PeerMessage};
use crate::sessions::SessionHandle;

impl Presence {
    /// Sends a parcel to the home of an address, where that is another one.
    pub(super) fn ask_apart<M: PeerMessage>(
        &self,
        to: &Jid,
        parcel: impl FnOnce() -> M,
    ) -> Option<Answer<M::Reply>> {
        let peers = &self.sessions.peers;
        Some(peers.ask(peers.remote_slot(to)?, &parcel()))
    }

    /// Of somebody elsewhere only the block list matters here.
    async fn of_guest(&self, guest: &SessionHandle) -> Own {
        Own {
            facts: self.facts.load(&guest.bare).await.unwrap_or_default(),
            ..Own::default()
        }
    }

    /// See [`Presence`](crate::cluster::peers::messages::Presence).
    pub async fn tell_here(&self, to: &BareJid, stanza: &Stanza) {
        if let Some(from) = stanza.from()
            && !self.tell(to, from, stanza, None)
        {
            self.load_and_tell(to, from, stanza, None).await;
        }
    }

    /// See [`Show`](crate::cluster::peers::messages::Show).
    pub async fn show_guest(&self, viewer: &SessionHandle, contact: &BareJid, before: u8) {
        let before = Before::numbered(before);
        let own = match self.sessions.of(contact.as_str()).is_empty() {
            true => Own::default(),
            false => self.of_guest(viewer).await,
        };
        if !self.show(contact, viewer, &own, before) {
            self.load_and_show(contact, viewer, &own, before).await;
        }
    }

    /// A probe of a session of another home. `None` is a failure.
    pub async fn probed(self: &Arc<Self>, from: &Arc<SessionHandle>, probe: &Stanza) -> Option<()> {
        let config = self.config.borrow().clone();
        let (Some(to), Ok(own)) = (probe.to(), self.own(&from.bare).await) else {
            return None;
        };
        self.probe(&config, from, probe, to, &own).await.ok()
    }

    /// See [`Subscription`](crate::cluster::peers::messages::Subscription). The outer `None` is a failure.
    pub async fn subscription_here(&self, stanza: &Stanza) -> Option<Option<Follows>> {
        let config = self.config.borrow().clone();
        let request = stanza.presence_type().ok().and_then(super::request_of);
        let (Some(from), Some(to), Some(request)) = (stanza.from(), stanza.to(), request) else {
            return None;
        };
        let (from, to) = (from.bare(), to.bare());
        let received = self.receive(&config, &from, &to, request, stanza).await;
        received.ok()
    }
}

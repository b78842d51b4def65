//! Presence for accounts of other homes: each step is done where its account is served, and who began it goes on with the next.

use std::sync::Arc;

use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::Stanza;

use super::broadcast::Before;
use super::{Own, Presence};
use crate::account::subscription::{Presence as Shown, Request};
use crate::peers::{Answer, Parcel, Reply};
use crate::sessions::SessionHandle;

/// What follows for its sender from a subscription stanza: the reply, and what it is shown.
pub type Follows = (Option<Request>, Shown);

impl Presence {
    /// Sends a parcel to the home of an address, where that is another one.
    pub(super) fn ask_apart(&self, to: &Jid, parcel: impl FnOnce() -> Parcel) -> Option<Answer> {
        let peers = &self.sessions.peers;
        Some(peers.ask(peers.apart(to)?, &parcel()))
    }

    /// Of somebody elsewhere only the block list matters here.
    async fn of_guest(&self, guest: &SessionHandle) -> Own {
        Own {
            facts: self.facts.load(&guest.bare).await.unwrap_or_default(),
            ..Own::default()
        }
    }

    /// See [`Parcel::Presence`].
    pub async fn tell_here(&self, to: &BareJid, stanza: &Stanza) {
        if let Some(from) = stanza.from()
            && !self.tell(to, from, stanza, None)
            && self.facts.load(to).await.is_ok()
        {
            self.tell(to, from, stanza, None);
        }
    }

    /// See [`Parcel::Show`].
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

    /// A probe of a session of another home.
    pub async fn probed(self: &Arc<Self>, from: &Arc<SessionHandle>, probe: &Stanza) -> Reply {
        let config = self.config.borrow().clone();
        let (Some(to), Ok(own)) = (probe.to(), self.own(&from.bare).await) else {
            return Reply::Failed;
        };
        let probed = self.probe(&config, from, probe, to, &own).await;
        probed.map_or(Reply::Failed, |()| Reply::Done)
    }

    /// See [`Parcel::Subscription`]; the reply says what [`Follows`].
    pub async fn subscription_here(&self, stanza: &Stanza) -> Reply {
        let config = self.config.borrow().clone();
        let request = stanza.presence_type().ok().and_then(super::request_of);
        let (Some(from), Some(to), Some(request)) = (stanza.from(), stanza.to(), request) else {
            return Reply::Failed;
        };
        let (from, to) = (from.bare(), to.bare());
        let received = self.receive(&config, &from, &to, request, stanza).await;
        received.map_or(Reply::Failed, |follows| Reply::saying(&follows))
    }
}

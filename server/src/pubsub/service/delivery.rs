//! Delivers the service's notifications. Headlines, and notifications meant only for online subscribers, go directly to the
//! current sessions. All others are stored with a delivery debt, like ordinary messages.

use std::sync::Arc;

use async_trait::async_trait;
use eider_xmpp::error::StanzaCondition;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::amp::expired_rule;
use eider_xmpp::stanza::{MessageType, Stanza};

use super::notifier::RETRY_PAUSE;
use super::requests::{PubsubServices, Shared, admins};
use crate::cluster::peers::{handled, messages};
use crate::pubsub::{Carrier, Notice};
use crate::sessions::SessionHandle;
use crate::sessions::mailbox::Delivery;
use crate::spec::Component;

impl Shared {
    /// Sends what follows a request.
    pub(super) async fn send(&self, notices: Vec<Notice>) {
        for notice in notices {
            let message = Stanza::from_element(&notice.message);
            for to in &notice.to {
                self.carry(to, &message, false).await;
            }
        }
    }

    async fn blocks(&self, session: &SessionHandle, service: &Jid) -> bool {
        let known = self.facts.load(&session.bare).await;
        known.is_ok_and(|facts| facts.is_some_and(|facts| facts.blocks(service)))
    }

    /// Tells who is there now, at its home.
    async fn notify_here(&self, to: &Jid, message: &Stanza) {
        let there = self.there(to);
        if let Some((first, service)) = there.first().zip(message.from())
            && !self.blocks(first, service).await
        {
            // Without `to`, so that all share its bytes (RFC 6120 §8.1.1.1).
            for session in there {
                let _ = session.mailbox.push(Delivery::copy(message.clone()));
            }
        }
    }

    /// The clients that a message to this address reaches now.
    fn there(&self, to: &Jid) -> Vec<Arc<SessionHandle>> {
        match to.to_full() {
            Some(full) => self.sessions.find(&full).into_iter().collect(),
            None => {
                let mut all = self.sessions.of(to.as_str());
                all.retain(|session| session.takes_messages());
                all
            }
        }
    }
}

impl PubsubServices {
    /// Delivers a notification from another member to the sessions of an account whose home is this member.
    pub async fn notify_here(&self, to: &Jid, notice: &Stanza) {
        self.0.notify_here(to, notice).await;
    }
}

#[async_trait]
impl Carrier for Shared {
    async fn carry(&self, to: &Jid, message: &Stanza, only_there: bool) -> bool {
        if expired_rule(message, crate::clock::timestamp().0).is_some() {
            return true;
        }
        if message
            .from()
            .is_some_and(|service| self.facts.barriers.separates(service, to))
        {
            return true;
        }
        if self.rooms.ban_lists().takes(to, message) {
            return true;
        }
        self.pep.engine().notifications.inc();
        if only_there || message.message_type() == MessageType::Headline {
            if self.remote_domains.has(to) {
                // Who is there, its own server knows.
                self.remote_domains
                    .tell(message.rewrite().to(to.clone()).build());
                return true;
            }
            let peers = &self.sessions.peers;
            let Some(slot) = peers.remote_slot(to) else {
                self.notify_here(to, message).await;
                return true;
            };
            let notice = messages::Notice {
                to: to.clone(),
                stanza: message.clone(),
                is_pep: false,
            };
            let told = peers.ask(slot, &notice);
            if peers.is_busy() {
                handled([told]).await;
            }
            return true;
        }
        let addressed = message.rewrite().to(to.clone()).build();
        let refused = self.post.send(&addressed, to).await.err();
        if let Some(error) = &refused {
            tracing::debug!(%to, condition = ?error.condition, "a notice was not taken");
        }
        // All else is said of who it is for.
        refused.is_none_or(|error| error.condition != StanzaCondition::ResourceConstraint)
    }

    async fn pause(&self) -> bool {
        let pause = tokio::time::sleep(RETRY_PAUSE);
        self.closing.run_until_cancelled(pause).await.is_some()
    }

    fn admins(&self, service: &str) -> Vec<BareJid> {
        let config = self.config.borrow();
        let found = Component::of(&config, service);
        found.map_or_else(Vec::new, |(_, host)| admins(host))
    }
}

//! XEP-0163 §4.3: delivers PEP notifications to sessions on this server, on other cluster members and on remote servers.

use eider_base::metrics::Metrics;

use eider_core::account::reach::PrivacyList;
use eider_core::peers::{handled, messages};
use eider_core::sessions::mailbox::Delivery;
use eider_pubsub::Notice;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::Stanza;

use super::Pep;
use super::audience::local_resources;

impl Pep {
    /// Delivers notifications, and forwards those whose recipients are on other cluster members.
    pub(super) async fn send(&self, notices: Vec<Notice>) {
        let (peers, mut pending) = (&self.parts.sessions.peers, Vec::new());
        for notice in notices {
            let stanza = Stanza::from_element(&notice.message);
            self.engine().notifications.inc_by(notice.to.len() as u64);
            for to in notice.to {
                match peers.remote_slot(&to) {
                    Some(slot) => {
                        let notice = messages::Notice {
                            to,
                            stanza: stanza.clone(),
                            is_pep: true,
                        };
                        pending.push(peers.ask(slot, &notice));
                    }
                    None => self.notify_here(&to, &stanza).await,
                }
                if peers.is_busy() {
                    handled(pending.drain(..)).await;
                }
            }
        }
        handled(pending).await;
    }

    /// Answers another member's [`messages::Resources`]: the account's available resources, and whether each wants `node`.
    pub fn resources(&self, account: &BareJid, node: &str) -> Vec<(Jid, bool)> {
        local_resources(
            &self.parts.sessions,
            &self.parts.remote_domains,
            account,
            node,
        )
    }

    /// Whether a local account blocks the owner of a service, or does not exist.
    pub(super) async fn blocks(
        &self,
        account: &BareJid,
        service: &BareJid,
    ) -> Result<bool, eider_storage::Error> {
        if self.parts.remote_domains.has(&account.to_jid()) {
            return Ok(false);
        }
        let known = self.parts.cache.load(account).await?;
        Ok(!known.is_some_and(|cached| cached.allows(&service.to_jid(), PrivacyList::Skip)))
    }

    /// Delivers a notification to a recipient that this cluster member serves, unless the recipient blocks the publisher.
    pub async fn notify_here(&self, to: &Jid, stanza: &Stanza) {
        let Some(service) = stanza.from().map(Jid::bare) else {
            return;
        };
        match self.blocks(&to.bare(), &service).await {
            Ok(false) => {}
            Err(error) if error.is_transient() => {
                for session in self.parts.sessions.of(to.bare_str()) {
                    if session.priority().is_some() {
                        session.mailbox.note_missed_event();
                    }
                }
                return;
            }
            Ok(true) | Err(_) => return,
        }

        let addressed = stanza.rewrite().to(to.clone()).build();
        if self.parts.remote_domains.has(to) {
            return self.parts.remote_domains.tell(addressed);
        }
        for session in self.parts.sessions.of(to.bare_str()) {
            if session.full == *to || (to.is_bare() && session.takes_messages()) {
                let _ = session.mailbox.push(Delivery::copy(addressed.clone()));
            }
        }
    }

    /// Updates the metrics of the pubsub engine (including the standalone services) and of the capabilities cache.
    pub fn measure(&self, metrics: &Metrics) {
        let engine = self.engine();
        metrics
            .pubsub_publishes
            .set(&[], engine.publishes.get() as f64);
        metrics
            .pubsub_notifications
            .set(&[], engine.notifications.get() as f64);
        self.parts.capabilities.measure(metrics);
    }
}

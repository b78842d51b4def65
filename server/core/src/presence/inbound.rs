//! RFC 6121 §3, §4: presence and subscription stanzas that remote users send to this server.
//!
//! `from` is a session handle that stands in for the remote client. Its list of *directed* addresses has the local accounts to
//! which the client has sent available presence, as bare JIDs, and the local rooms that it has joined, as occupant addresses with
//! a resource. `remote_domains.note` records which remote clients are available, so that PEP can find and notify them.

use std::sync::Arc;

use eider_config::Config;
use eider_xmpp::error::StanzaError;
use eider_xmpp::ns;
use eider_xmpp::stanza::{Child, PresenceType, Stanza};

use super::{AccountData, Presence, forged_delay};
use crate::roster::subscription::Request;
use crate::sessions::SessionHandle;

/// The most local accounts that are remembered as recipients of one remote client's presence.
const RECIPIENTS_MAX: usize = 1_000;
/// The size limit for the retained part of a remote client's presence: addresses and capabilities.
const CAPS_BYTES: usize = 1_024;

impl Presence {
    /// Handles a remote user's presence. Invalid presence is dropped silently.
    ///
    /// # Errors
    /// If a subscription change cannot be stored.
    pub async fn arrived(
        self: &Arc<Self>,
        config: &Arc<Config>,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
    ) -> Result<(), StanzaError> {
        let (Ok(kind), Some(to)) = (stanza.presence_type(), stanza.to()) else {
            return Ok(());
        };
        // Remove any `<delay/>` that claims to come from a local host.
        let forged = |child: &Child<'_>| forged_delay(config, child);
        let stanza = &stanza.rewrite().strip(&forged).build();
        let request = match kind {
            PresenceType::Subscribe => Request::Subscribe,
            PresenceType::Subscribed => Request::Subscribed,
            PresenceType::Unsubscribe => Request::Unsubscribe,
            PresenceType::Unsubscribed => Request::Unsubscribed,
            PresenceType::Probe => {
                // The last argument is the sender's own block list and contacts. This server does not have those of a remote
                // user.
                let probed = self
                    .probe(config, from, stanza, to, &AccountData::default())
                    .await;
                // The probe could not be answered. Broadcast the account's presence again once the database responds, so that a
                // subscriber still gets it.
                if probed.is_err() {
                    self.defer_account(to.bare_str());
                }
                return Ok(());
            }
            PresenceType::Available | PresenceType::Unavailable | PresenceType::Error => {
                match self.room_of(to) {
                    // Only a full JID can join a room.
                    Some(rooms) if from.full.resource().is_some() => {
                        rooms.presence(from, stanza.clone()).await;
                    }
                    Some(_) => {}
                    None => {
                        self.deliver(to, stanza).await;
                        self.record_remote_client(from, stanza, kind).await;
                    }
                }
                return Ok(());
            }
        };
        self.arrived_request(config, &from.bare, &to.bare(), request, stanza)
            .await
    }

    /// Records a remote client's capabilities, which show the notifications that it wants (XEP-0163 §4.3). Nothing else of its
    /// presence is kept. Only the recipient's contacts are recorded, because anybody can send presence.
    async fn record_remote_client(
        &self,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
        kind: PresenceType,
    ) {
        let Some(to) = stanza.to().filter(|_| from.full.resource().is_some()) else {
            return;
        };
        let account = to.bare();
        if kind != PresenceType::Available {
            from.remove_directed(&account.to_jid());
            // Forget the client once it is unavailable to every local account, which is when only rooms are left in the list.
            if from.directed().iter().all(|to| to.resource().is_some()) {
                self.remote_domains.note(from, false);
                from.set_presence(None);
                from.set_interests(None);
            }
            return;
        }
        let contacts = self.contacts(&account).await.unwrap_or_default();
        let caps = stanza.rewrite().strip(&|child| !child.is("c", ns::CAPS));
        // Copy the bytes, because the original may share a large buffer with other stanzas.
        let caps = Stanza::from_element(&caps.build().element());
        if contacts.find(from.bare.as_str()).is_none() || caps.as_bytes().len() > CAPS_BYTES {
            return;
        }
        let became_available = self.remote_domains.note(from, true);
        // The client gets the last PEP items of each account to which it sends presence. Its first presence to this account
        // therefore counts as initial for the watchers, such as PEP, even if the client was already known to be available.
        let is_new_to_account = !from.has_directed(account.as_str());
        from.add_directed(account.to_jid(), RECIPIENTS_MAX);
        // The 0 is the priority, which is not kept.
        from.set_presence(Some((caps.clone(), 0)));
        for watcher in self.watchers() {
            watcher.available(from, &caps, became_available || is_new_to_account);
        }
    }
}

//! Removes *federated users*, those of remote servers and components, who have missed a stanza. It cannot be sent again, and they
//! must not keep an incomplete view of the room.

use std::sync::Arc;

use eider_base::slots::Slots;
use eider_base::tasks;
use eider_core::sessions::SessionHandle;
use eider_xmpp::jid::Jid;

use crate::read_position::DeliveryState;
use crate::room::{Effects, Event};
use crate::task::{Job, Task, Work};

/// A selection of federated users or users of components.
pub enum FederatedUsers {
    /// The user with this JID.
    One(Jid),
    /// All users whose domains belong to these slots of the cluster.
    In(Arc<Slots>),
}

impl Task {
    /// Whether a client belongs to a remote server or a component.
    pub(crate) fn is_federated(&self, client: &SessionHandle) -> bool {
        client.account.is_none() && self.shared.remote_domains.has(&client.full)
    }

    /// Removes these federated users from the room, because stanzas for them may have been lost. Each removal happens in a later
    /// job, so there are no effects for the caller to carry out.
    pub(crate) fn remove_federated_users(&mut self, selected: &FederatedUsers) -> Effects {
        let peers = self.shared.sessions.peers.clone();
        let is_selected = |client: &Jid| match selected {
            FederatedUsers::One(jid) => client == jid,
            FederatedUsers::In(slots) => slots.contains(&peers.slot_of_domain(client.domain())),
        };
        let clients = self
            .room()
            .into_iter()
            .flat_map(|room| room.occupants().clients());
        let selected = clients.filter(|(_, one)| is_selected(&one.handle.full));
        for client in selected
            .map(|(_, one)| one.handle.clone())
            .collect::<Vec<_>>()
        {
            self.remove_if_federated(&client);
        }
        Effects::default()
    }

    /// Removes a federated user who has missed a stanza that cannot be resent. The user must be told, so a background task waits
    /// until the mailbox is half empty, and only then queues `Event::Lost`, which makes the room remove the client.
    pub(crate) fn remove_if_federated(&mut self, client: &Arc<SessionHandle>) {
        let is_federated = self.is_federated(client);
        let Some(room) = self.room().filter(|_| is_federated) else {
            return;
        };
        // Continue only for a client that still gets broadcasts, either at once (`Live`) or deferred while it is inactive.
        if !matches!(
            room.delivery_state(client.key),
            Some(DeliveryState::Live | DeliveryState::Inactive(_))
        ) {
            return;
        }
        // `Behind` normally marks a client that is catching up. Here it stops further broadcasts to the client, and prevents a
        // second removal.
        room.set_delivery_state(client.key, DeliveryState::Behind(room.live_position()));
        let shared = self.shared.clone();
        let jid = self.jid.clone();
        let client = client.clone();
        tasks::spawn(async move {
            let has_space = shared
                .closing
                .run_until_cancelled(client.mailbox.half_empty());
            if has_space.await.is_some() {
                let work = Work::Event(Event::Lost(client));
                shared.enqueue(&jid, Job { work, done: None }).await;
            }
        });
    }
}

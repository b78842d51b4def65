//! Stores the occupants whose connections can survive a crash of the server that runs the room. On a single server these are the
//! *federated users*, those of remote servers and components; in a cluster, all occupants. A federated client does not notice the
//! crash, so the room must tell it afterwards that it is no longer an occupant.
//!
//! The stored list also holds the *granted roles*: those that differ from the role that the user's affiliation gives. The whole
//! list is rewritten each time, so joins and leaves only schedule a write (`StoreSchedule`). The room's `Task` waits for that
//! schedule between its jobs, and then calls `store_occupants`.
//!
//! This file also removes federated users who have missed a stanza, so that they do not keep an incomplete view of the room.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eider_base::fault::Pause;
use eider_base::slots::Slots;
use eider_base::tasks;
use eider_core::sessions::SessionHandle;
use eider_xmpp::jid::Jid;
use eider_xmpp::stanza::{Kind, Stanza};
use tokio::time::sleep;

use crate::database_turns::Turn;
use crate::delivery;
use crate::read_position::DeliveryState;
use crate::room::{Effects, Event};
use crate::task::{Job, RoomState, Task, Work};
use crate::unloading::StoredOccupants;

/// Joins and leaves within this time are stored in one commit.
const STORE_DELAY: Duration = Duration::from_secs(2);
/// Additional delay per client, because the room waits while the whole list is written.
const STORE_DELAY_PER_CLIENT: Duration = Duration::from_millis(4);
/// The longest delay before the room queues for the database. It must stay below the minute for which another cluster member
/// remembers the room's joins and leaves (`recent_occupants.rs`).
const STORE_DELAY_MAX: Duration = Duration::from_secs(30);

/// When the occupant list is stored next.
pub(crate) enum StoreSchedule {
    /// The stored list is up to date.
    Done,
    /// After a delay, when it is this room's turn at the database (see `database_turns.rs`).
    Later(Pin<Box<dyn Future<Output = Turn> + Send + Sync>>),
    /// Before the next job.
    Now,
}

impl StoreSchedule {
    /// Waits until the list must be stored. Returns the permit to use the database, or `None` for `Now`, which does not queue for
    /// one. Dropping this future keeps the room's place in the queue.
    pub(crate) async fn due(&mut self) -> Turn {
        match self {
            StoreSchedule::Done => std::future::pending().await,
            StoreSchedule::Later(turn) => turn.await,
            StoreSchedule::Now => None,
        }
    }

    pub(crate) fn is_done(&self) -> bool {
        matches!(self, StoreSchedule::Done)
    }
}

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

    /// Whether a client must be in the stored occupant list, because it can survive a crash of this server.
    pub(crate) fn must_be_stored(&self, client: &SessionHandle) -> bool {
        self.shared.sessions.peers.is_member() || self.is_federated(client)
    }

    /// Records at the session's home that it has joined as the occupant `address`, when the room's archive ended at `position`.
    /// This seat lets the session rejoin the room after a failover.
    pub(crate) fn seat(&self, client: &SessionHandle, address: &Jid, position: i64) {
        self.shared.sessions.seat(client, address, position);
    }

    /// Schedules a write of the occupant list.
    pub(crate) fn schedule_store(&mut self) {
        if !self.store_schedule.is_done() {
            return;
        }
        let clients = self
            .room()
            .map_or(0, |room| room.occupants().clients_len() as u32);
        let delay = sleep(STORE_DELAY_MAX.min(STORE_DELAY + STORE_DELAY_PER_CLIENT * clients));
        let turn = self.shared.turns.storing.turn();
        self.store_schedule = StoreSchedule::Later(Box::pin(async move {
            delay.await;
            turn.await
        }));
    }

    /// Schedules a write if the granted roles differ from those that were last stored. `at_once` is for explicit changes, as
    /// opposed to joins and leaves.
    pub(crate) fn roles_changed(&mut self, at_once: bool) {
        if !matches!(&self.state, RoomState::Room(room) if room.granted() != self.stored_roles) {
            return;
        }
        if at_once {
            self.store_schedule = StoreSchedule::Now;
        } else {
            self.schedule_store();
        }
    }

    /// Stores the occupant list. Federated users are stored without presence, so that loading the room removes them: after a
    /// crash, it is unknown what they have received.
    pub(crate) async fn store_occupants(&mut self) {
        self.store_schedule = StoreSchedule::Done;
        let RoomState::Room(room) = &self.state else {
            return;
        };
        let clients = room.occupants().clients().map(|(_, client)| &client.handle);
        let mut to_store = Vec::new();
        // `StoredOccupants::clients` builds one entry for each client, in the same order as `clients`. `live_position` is the
        // position of a client that has been sent all of the room's broadcasts.
        for (mut entry, client) in StoredOccupants::clients(room, room.live_position()).zip(clients)
        {
            if self.is_federated(client) {
                entry.presence = Bytes::new();
            }
            to_store.extend(self.must_be_stored(client).then_some(entry));
        }
        // A granted role is stored as an additional entry, with a bare JID and no nickname.
        self.stored_roles = room.granted();
        to_store.extend_from_slice(&self.stored_roles);
        let storage = &self.shared.storage;
        Pause::RoomStore.sleep().await;
        let stored = match Pause::RoomStoreFails.fail() {
            Ok(()) => storage.room_occupants_set(room.id(), &to_store).await,
            failure => failure,
        };
        if let Err(error) = stored {
            tracing::warn!(room = %self.jid, %error, "cannot store a room's occupants; will retry");
            self.schedule_store();
        }
    }

    /// Sends a reply. A local session always accepts it, but the queue for a remote server may be full. A presence for the client
    /// may mean that it has joined or left, so this method and `send` then schedule a write of the list.
    pub(crate) fn answer(&mut self, to: &Arc<SessionHandle>, stanza: Stanza) {
        if stanza.kind() == Kind::Presence && self.must_be_stored(to) {
            self.schedule_store();
        }
        if !delivery::answer(to, stanza) {
            self.remove_if_federated(to);
        }
    }

    /// Sends a stanza to one client.
    pub(crate) fn send(&mut self, to: &Arc<SessionHandle>, stanza: Stanza) {
        if stanza.kind() == Kind::Presence && self.must_be_stored(to) {
            self.schedule_store();
        }
        if let Err(refused) = delivery::send(to, stanza) {
            self.handle_refusal(to, refused);
        }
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
        let (shared, jid, client) = (self.shared.clone(), self.jid.clone(), client.clone());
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

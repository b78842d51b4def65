//! Stores the occupants that can outlive the room's home, together with granted roles. On a single server these are the federated
//! users (called visitors here); in a cluster, all occupants. A federated client does not notice a crash of this server, so the
//! room must tell it when it is no longer an occupant.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eider_xmpp::jid::Jid;
use eider_xmpp::stanza::{Kind, Stanza};
use tokio::time::sleep;

use super::closing::Inside;
use super::database_turns::Turn;
use super::delivery;
use super::read_position::DeliveryState;
use super::room::{Effects, Event};
use super::task::{Job, Known, Task, What};
use crate::cluster::slots::Slots;
use crate::sessions::SessionHandle;

/// Visitors who come and go within this time are noted by one commit.
const GATHER: Duration = Duration::from_secs(2);
/// And this longer for each client: all are written, and the room waits for that.
const GATHER_EACH: Duration = Duration::from_millis(4);
/// The longest delay before the room asks for its turn. It must stay below the minute for which the successor remembers joins and
/// leaves (`recent_occupants.rs`).
const GATHER_MAX: Duration = Duration::from_secs(30);

/// When the occupant list is stored next.
pub(super) enum Storing {
    /// The stored list is up to date.
    Done,
    /// After a delay, when it is this room's turn.
    Later(Pin<Box<dyn Future<Output = Turn> + Send + Sync>>),
    /// Before the next job.
    Now,
}

impl Storing {
    /// Waits until the list must be stored. Dropping this future keeps the room's place in the queue.
    pub(super) async fn due(&mut self) -> Turn {
        match self {
            Storing::Done => std::future::pending().await,
            Storing::Later(turn) => turn.await,
            Storing::Now => None,
        }
    }

    pub(super) fn is_done(&self) -> bool {
        matches!(self, Storing::Done)
    }
}

/// Some clients of other servers or components.
pub enum Visitors {
    /// This one.
    One(Jid),
    /// All whose domains have these slots.
    In(Arc<Slots>),
}

impl Task {
    /// Whether a client is of another server or a component.
    pub(super) fn is_visitor(&self, client: &SessionHandle) -> bool {
        client.account.is_none() && self.shared.remote_domains.has(&client.full)
    }

    /// Whether a client may outlive this home.
    pub(super) fn is_noted(&self, client: &SessionHandle) -> bool {
        self.shared.sessions.peers.is_member() || self.is_visitor(client)
    }

    /// A client is inside by this address, and has been given the archive up to there.
    pub(super) fn seat(&self, client: &SessionHandle, address: &Jid, position: i64) {
        self.shared.sessions.seat(client, address, position);
    }

    /// One of them may have come or gone.
    pub(super) fn visitors_changed(&mut self) {
        if !self.storing.is_done() {
            return;
        }
        let clients = self
            .room()
            .map_or(0, |room| room.occupants().clients_len() as u32);
        let delay = sleep(GATHER_MAX.min(GATHER + GATHER_EACH * clients));
        let turn = self.shared.turns.storing.turn();
        self.storing = Storing::Later(Box::pin(async move {
            delay.await;
            turn.await
        }));
    }

    /// Roles may have changed. `at_once`: somebody has asked for that, and is not just coming or going.
    pub(super) fn roles_changed(&mut self, at_once: bool) {
        if !matches!(&self.known, Known::Room(room) if room.granted() != self.noted_roles) {
            return;
        }
        match at_once {
            true => self.storing = Storing::Now,
            false => self.visitors_changed(),
        }
    }

    /// Stores who they are. Visitors without what would let them in again: after a crash nobody knows what they have heard, and
    /// they are put outside once the room is loaded.
    pub(super) async fn note_visitors(&mut self) {
        self.storing = Storing::Done;
        let Known::Room(room) = &self.known else {
            return;
        };
        let clients = room.occupants().clients().map(|(_, client)| &client.handle);
        let mut noted = Vec::new();
        for (mut who, client) in Inside::clients(room, room.now()).zip(clients) {
            if self.is_visitor(client) {
                who.presence = Bytes::new();
            }
            noted.extend(self.is_noted(client).then_some(who));
        }
        self.noted_roles = room.granted();
        noted.extend_from_slice(&self.noted_roles);
        let storage = &self.shared.storage;
        if let Err(error) = storage.room_occupants_set(room.id(), &noted).await {
            tracing::warn!(room = %self.jid, %error, "cannot store a room's occupants; will retry");
            self.visitors_changed();
        }
    }

    /// What a client has asked for. For sessions here there is always room for that, on the way to another server not.
    pub(super) fn answer(&mut self, to: &Arc<SessionHandle>, stanza: Stanza) {
        if stanza.kind() == Kind::Presence && self.is_noted(to) {
            self.visitors_changed();
        }
        if !delivery::answer(to, stanza) {
            self.lose(to);
        }
    }

    /// Tells one client.
    pub(super) fn send(&mut self, to: &Arc<SessionHandle>, stanza: Stanza) {
        if stanza.kind() == Kind::Presence && self.is_noted(to) {
            self.visitors_changed();
        }
        if let Err(refused) = delivery::send(to, stanza) {
            self.missed(to, refused);
        }
    }

    /// Removes these federated users from the room, because stanzas for them may have been lost.
    pub(super) fn lose_visitors(&mut self, meant: &Visitors) -> Effects {
        let peers = self.shared.sessions.peers.clone();
        let is_meant = |client: &Jid| match meant {
            Visitors::One(jid) => client == jid,
            Visitors::In(slots) => slots.contains(&peers.slot_of_domain(client.domain())),
        };
        let clients = self
            .room()
            .into_iter()
            .flat_map(|room| room.occupants().clients());
        let meant = clients.filter(|(_, one)| is_meant(&one.handle.full));
        for client in meant.map(|(_, one)| one.handle.clone()).collect::<Vec<_>>() {
            self.lose(&client);
        }
        Effects::default()
    }

    /// Puts a visitor outside that has missed what nobody tells it again, once there is room to tell it that.
    pub(super) fn lose(&mut self, client: &Arc<SessionHandle>) {
        let is_visitor = self.is_visitor(client);
        let Some(room) = self.room().filter(|_| is_visitor) else {
            return;
        };
        if !matches!(
            room.delivery_state(client.key),
            Some(DeliveryState::Live | DeliveryState::Inactive(_))
        ) {
            return;
        }
        // It is told nothing more until then, and is not lost a second time.
        room.set_delivery_state(client.key, DeliveryState::Behind(room.now()));
        let (shared, jid, client) = (self.shared.clone(), self.jid.clone(), client.clone());
        tokio::spawn(async move {
            let room = shared
                .closing
                .run_until_cancelled(client.mailbox.half_empty());
            if room.await.is_some() {
                let what = What::Event(Event::Lost(client));
                shared.tell(&jid, Job { what, done: None }).await;
            }
        });
    }
}

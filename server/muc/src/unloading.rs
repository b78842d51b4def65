//! Unloads a room and preserves its occupant list for when it is loaded again. This happens after a panic, after a database
//! write whose outcome is unknown, when the room moves to another cluster member, and at shutdown.
//!
//! In the first two cases the room's task goes on, and keeps the list in memory, in `RoomState::Unloaded`. It also keeps the
//! occupants' sessions in `sessions_to_readmit`, because the load could not look up those that are on other members. In the other
//! two cases the task ends, and `close` writes the list to the database. A cluster has stored most lists already.
//!
//! Loading the room *readmits* each listed client whose session it finds, and announces that the others have left. A client's
//! entry records up to which archive position it has been sent the room's messages, so that it can be sent the rest.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use eider_core::sessions::SessionHandle;
use eider_storage::{AccountId, Position, RoomOccupant};
use eider_xmpp::jid::Jid;

use crate::change::Change;
use crate::occupant::{Client, Occupant};
use crate::read_position::{DeliveryState, ReadPosition};
use crate::room::Room;
use crate::stored_steps::Topic;
use crate::task::{RoomState, Task};

/// Limits for retrying the last write of the occupant list.
const ATTEMPTS_MAX: u32 = 20;
const RETRY_INTERVAL: Duration = Duration::from_millis(300);

/// A room's occupant list in its stored form. `StoredOccupants::of` describes its three kinds of entries.
pub(crate) struct StoredOccupants {
    pub room: AccountId,
    pub occupants: Vec<RoomOccupant>,
}

fn sessions(room: &Room) -> HashMap<Jid, Arc<SessionHandle>> {
    let handles = room.occupants().clients().map(|(_, client)| &client.handle);
    handles.map(|one| (one.full.clone(), one.clone())).collect()
}

impl Task {
    /// Discards the room's state in memory, but keeps its occupants for the reload.
    pub(crate) fn discard_state(&mut self) {
        if let RoomState::Room(room) = &self.state {
            self.sessions_to_readmit = sessions(room);
            // `broadcast_start` is set only during a broadcast, and is the position before it. Continuing from there repeats an
            // interrupted broadcast: some clients get it twice, but none misses it.
            let heard = self.broadcast_start.take().unwrap_or(room.live_position());
            self.state = RoomState::Unloaded(Some(StoredOccupants::of(room, heard)));
        }
    }

    /// Discards the room's state after a write with an unknown outcome. After the reload, occupants whose affiliation may have
    /// changed get the role that follows from it.
    pub(crate) fn discard_uncertain_state(&mut self, change: &Change) {
        let RoomState::Room(room) = &self.state else {
            return;
        };
        self.sessions_to_readmit = sessions(room);
        let mut inside = StoredOccupants::of(room, room.live_position());
        if let Change::Set(_, affiliations) = change {
            for occupant in &mut inside.occupants {
                let account = occupant.jid.split('/').next();
                if affiliations.iter().any(|new| Some(&*new.jid) == account) {
                    // Without a stored role, the load derives one from the affiliation.
                    occupant.role.clear();
                }
            }
        }
        self.state = RoomState::Unloaded(Some(inside));
    }

    /// Records that a client has left while the room cannot be loaded, by clearing its stored presence. The next load then
    /// announces its departure instead of readmitting it.
    pub(crate) fn note_departure(&mut self, client: &SessionHandle) {
        if let RoomState::Unloaded(Some(inside)) = &mut self.state {
            let occupants = inside.occupants.iter_mut();
            for occupant in occupants.filter(|one| one.jid == client.full.as_str()) {
                occupant.presence.clear();
            }
        }
    }

    /// Whether the next home can continue from the list that is stored for a crash. That list lacks how far each client has read,
    /// which only a local user's session reports itself.
    fn is_stored_for_next_home(&mut self) -> bool {
        let RoomState::Room(room) = &mut self.state else {
            return false;
        };
        if !self.shared.sessions.peers.is_member() || !self.stored_list.is_current() {
            return false;
        }
        let remote_domains = &self.shared.remote_domains;
        let reports_all = |client: &Client| {
            client.delivery_state == DeliveryState::Live
                && client.handle.mailbox.lost_since().is_none()
                && !remote_domains.has(&client.handle.full)
        };
        let has_departures = !room.occupants.take_departed().is_empty();
        !has_departures
            && room.granted() == self.stored_roles
            && (room.occupants().clients()).all(|(_, client)| reports_all(client))
    }

    /// Finishes the queued jobs, and stores the occupants for the next load.
    pub(crate) async fn close(mut self) {
        self.jobs.close();
        // A deferred job has already been taken from the queue, so it comes before the queued ones.
        let mut last = self.deferred_job.take();
        loop {
            // `committing` holds the messages that wait for their commit. They are finished before each job and after the last
            // one. `committed` removes the first of them.
            while let Some(first) = self.committing.front_mut() {
                let answer = (&mut first.answer).await;
                self.committed(answer).await;
            }
            let job = match last.take() {
                Some(job) => Some(job),
                None => self.jobs.recv().await,
            };
            let Some(job) = job else { break };
            self.handle_job(job).await;
        }
        self.finish_postponed().await;
        if self.is_stored_for_next_home() {
            return;
        }
        // An empty list is written only if a write was due anyway, because the stored list may then still have occupants.
        let has_pending_write = !self.stored_list.is_current();
        let is_in_cluster = self.shared.sessions.peers.is_member();
        let inside = match self.state {
            RoomState::Room(mut room) => {
                // On a single server no stanza is in transit, so a step that every client was sent has no use.
                if !is_in_cluster {
                    let known = room.step_known_to_all();
                    room.stored_steps.forget_up_to(&self.jid, known);
                    // Without seats, all inactive clients continue from no step, and would be removed for the sake of one.
                    room.stored_steps.forget(&Topic::Dropped);
                    room.stored_steps.forget(&Topic::DroppedForModerators);
                }
                Some(StoredOccupants::of(&room, room.live_position()))
            }
            RoomState::Unloaded(inside) => inside,
            RoomState::Nothing(_) => None,
        };
        let Some(StoredOccupants { room, occupants }) =
            inside.filter(|one| has_pending_write || !one.occupants.is_empty())
        else {
            return;
        };
        let storage = &self.shared.storage;
        // This permit limits how many closing rooms write at once. It is released after the first failure, so that the retries do
        // not hold up other rooms.
        let mut turn = self.shared.turns.closing().await;
        for _ in 0..ATTEMPTS_MAX {
            match storage.room_occupants_set(room, &occupants).await {
                Ok(()) => return,
                Err(error) => {
                    tracing::warn!(room = %self.jid, %error, "cannot store the occupants of a closing room");
                    drop(turn.take());
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
            }
        }
    }
}

impl StoredOccupants {
    /// Builds the list. `now` is the position of the clients that are up to date.
    ///
    /// The list has three kinds of entries. A client is listed under its full JID. A role that differs from the one that the
    /// user's affiliation gives is listed under the bare JID, without a nickname. The steps of recent broadcasts are listed under
    /// the room's own address.
    pub(crate) fn of(room: &Room, now: ReadPosition) -> StoredOccupants {
        let clients = room.occupants().clients();
        let clients = clients.map(|(occupant, client)| client_row(room, occupant, client, now));
        let mut occupants: Vec<_> = clients.chain(room.granted()).collect();
        if !room.occupants().is_empty() {
            occupants.extend(room.stored_steps.rows(&room.jid));
        }
        StoredOccupants {
            room: room.id(),
            occupants,
        }
    }

    /// The entry of a session, if it is in the room.
    pub(crate) fn client(room: &Room, session: u64) -> Option<RoomOccupant> {
        let occupant = room.occupants().of(session)?;
        let mut clients = occupant.clients.iter();
        let client = clients.find(|client| client.handle.key == session)?;
        Some(client_row(room, occupant, client, room.live_position()))
    }
}

fn client_row(
    room: &Room,
    occupant: &Occupant,
    client: &Client,
    now: ReadPosition,
) -> RoomOccupant {
    // The id shows the next load whether `whois` has changed meanwhile. Readmitting the client strips it.
    let presence = if room.has_become_anonymous() {
        let last = client.last_presence();
        last.rewrite().append(&occupant.id).build().into_bytes()
    } else {
        client.presence.clone()
    };

    RoomOccupant {
        jid: client.handle.full.as_str().to_owned(),
        nick: occupant.nick().to_owned(),
        role: occupant.role.as_str().to_owned(),
        presence,
        // A client is behind if its mailbox was full. An inactive client still gets all messages; only joins and leaves are held
        // back.
        sent_up_to: Position(match client.delivery_state {
            DeliveryState::Behind(heard) => heard.position,
            DeliveryState::Live | DeliveryState::Inactive(_) => now.position,
        }),
        // Whether it has been sent all joins and leaves. That is not certain for a client that is behind or inactive, or whose
        // remote session was lost.
        knows_occupants: client.delivery_state == DeliveryState::Live
            && client.handle.mailbox.lost_since().is_none(),
        arrival: client.arrival,
        known_below: occupant.known_below,
    }
}

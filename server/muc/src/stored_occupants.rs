//! Stores each change of the occupants before the room announces it, so that a crash undoes nothing that a client was told.
//!
//! The stored list has one row for each client whose connection can survive a crash of this server: in a cluster all, and on a
//! single server the federated users. It also has the granted roles (`granted_roles.rs`), and in a cluster the steps of the recent
//! broadcasts (`stored_steps.rs`). The room waits for each write, which has only the rows that have changed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use eider_base::fault::Pause;
use eider_base::retry;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::step::Step;
use eider_storage::{AccountId, Error, RoomOccupant};
use eider_xmpp::jid::Jid;
use eider_xmpp::stanza::Kind;
use tokio::time::{Instant, sleep};

use crate::database_turns::Turn;
use crate::room::{Effect, Effects, Room};
use crate::stored_steps::{Topic, is_step_row};
use crate::task::{RoomState, Task};
use crate::unloading::StoredOccupants;

/// How long an announcement waits for a database that fails. The room then goes on, so that people can still come and go.
const ANNOUNCEMENT_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The time between two attempts to store the whole list after that.
const REPAIR_INTERVAL: Duration = Duration::from_secs(5);

/// Whether the stored list matches the room.
pub(crate) enum StoredList {
    Current,
    /// It must be written whole before the next announcement or job.
    Stale,
    /// The database has failed. The list is written whole after a delay, when it is this room's turn (`database_turns.rs`).
    Failed(Pin<Box<dyn Future<Output = Turn> + Send + Sync>>),
}

impl StoredList {
    /// Waits until the whole list must be written. Dropping this future keeps the room's place in the queue.
    pub(crate) async fn due(&mut self) -> Turn {
        match self {
            StoredList::Current => std::future::pending().await,
            StoredList::Stale => None,
            StoredList::Failed(turn) => turn.await,
        }
    }

    pub(crate) fn is_current(&self) -> bool {
        matches!(self, StoredList::Current)
    }
}

enum Write {
    Whole(Vec<RoomOccupant>),
    Changes(Vec<RoomOccupant>, Vec<String>),
}

impl Effect {
    /// The client to which this sends a presence. Each change of a client's row is announced to it in that way.
    fn presence_recipient(&self) -> Option<&Arc<SessionHandle>> {
        match self {
            Effect::Answer(to, stanza) | Effect::Send(to, stanza) => {
                (stanza.kind() == Kind::Presence && !stanza.is_error()).then_some(to)
            }
            _ => None,
        }
    }
}

impl Room {
    /// Records the steps that the broadcasts among these effects will have, and returns their rows. `queued` are carried out
    /// before them.
    fn plan_steps(&mut self, effects: &Effects, queued: &VecDeque<Effect>) -> Vec<RoomOccupant> {
        let frames = effects.0.iter().filter_map(Effect::frame);
        let mut topics = frames
            .zip(1..)
            .filter_map(|(frame, n)| Some((Topic::of(frame)?, n)))
            .peekable();
        let mut planned = BTreeMap::new();
        if topics.peek().is_some() {
            let ahead = queued.iter().filter_map(Effect::frame).count() as u64;
            let before = self.live_position().step.advanced_by(ahead);
            planned.extend(topics.map(|(topic, number)| (topic, before.advanced_by(number))));
        }

        if self.occupants.is_empty() {
            self.stored_steps.forget_up_to(&self.jid, Step::MAX);
            return Vec::new();
        }
        if !planned.is_empty() {
            planned.extend(self.forget_old_steps());
        }
        let mut rows = Vec::new();
        for (topic, step) in planned {
            rows.push(topic.row(&self.jid, step));
            self.stored_steps.set(topic, step);
        }
        rows
    }
}

impl Task {
    /// The form in which a row is stored while the room is loaded, or `None` if it has no use after a crash. Federated users are
    /// stored without presence, so that the next load removes them: it is unknown what they have received.
    fn row_for_crash(&self, mut row: RoomOccupant) -> Option<RoomOccupant> {
        let is_in_cluster = self.shared.sessions.peers.is_member();
        if is_step_row(&self.jid, &row) {
            return is_in_cluster.then_some(row);
        }

        let is_granted_role = row.nick.is_empty();
        let is_federated = |jid: Jid| self.shared.remote_domains.has(&jid);
        if row.jid.parse().is_ok_and(is_federated) {
            row.presence.clear();
            return Some(row);
        }
        (is_in_cluster || is_granted_role).then_some(row)
    }

    pub(crate) fn rows_for_crash(&self, rows: &[RoomOccupant]) -> Vec<RoomOccupant> {
        let rows = rows.iter().cloned();
        rows.filter_map(|row| self.row_for_crash(row)).collect()
    }

    /// Stores what these effects are about to announce, and then gives the sessions concerned their seats. `queued` are carried
    /// out before the effects.
    pub(crate) async fn store_announced(&mut self, effects: &Effects, queued: &VecDeque<Effect>) {
        let Some(room) = self.room().filter(|room| !room.is_destroyed()) else {
            return;
        };
        let steps = room.plan_steps(effects, queued);
        let clients = effects.0.iter().filter_map(Effect::presence_recipient);
        let clients: BTreeMap<u64, _> = clients.map(|client| (client.key, client)).collect();
        if steps.is_empty() && clients.is_empty() {
            return;
        }

        // The writer whom a large room introduces to the others is sent no presence herself.
        let frames = effects.0.iter().filter_map(Effect::frame);
        let announced = frames.flat_map(|frame| &frame.except);
        let announced = announced.filter(|_| clients.is_empty());
        let sessions: BTreeSet<u64> = clients.keys().chain(announced).copied().collect();
        if let Some((id, write)) = self.next_write(steps, sessions.into_iter()) {
            Box::pin(self.write_before_announcing(id, write)).await;
        }
        for client in clients.values() {
            self.update_seat(client);
        }
    }

    /// The write that brings the stored list up to date, given the new steps and the sessions whose rows may have changed.
    fn next_write(
        &mut self,
        mut rows: Vec<RoomOccupant>,
        sessions: impl Iterator<Item = u64>,
    ) -> Option<(AccountId, Write)> {
        let room = self.room()?;
        let mut removed = room.stored_steps.take_obsolete();
        let departed = room.occupants.take_departed();
        rows.extend(sessions.filter_map(|session| StoredOccupants::client(room, session)));
        let (id, roles) = (room.id(), room.take_changed_roles());
        match self.stored_list {
            StoredList::Current => {}
            StoredList::Stale => return self.whole_list(),
            StoredList::Failed(_) => return None,
        }

        let is_in_cluster = self.shared.sessions.peers.is_member();
        if !is_in_cluster {
            removed.clear();
        }
        let is_stored = |jid: &&Jid| is_in_cluster || self.shared.remote_domains.has(jid);
        removed.extend(departed.iter().filter(is_stored).map(Jid::to_string));
        if let Some(roles) = roles {
            let before = std::mem::replace(&mut self.stored_roles, roles).into_iter();
            let mut before = BTreeMap::from_iter(before.map(|row| (row.jid, row.role)));
            for row in &self.stored_roles {
                if before.remove(&row.jid).as_ref() != Some(&row.role) {
                    rows.push(row.clone());
                }
            }
            removed.extend(before.into_keys());
        }

        let rows = self.rows_for_crash(&rows);
        let written: foldhash::HashSet<&String> = rows.iter().map(|row| &row.jid).collect();
        removed.retain(|jid| !written.contains(jid));
        (!rows.is_empty() || !removed.is_empty()).then_some((id, Write::Changes(rows, removed)))
    }

    fn whole_list(&mut self) -> Option<(AccountId, Write)> {
        self.stored_list = StoredList::Current;
        let RoomState::Room(room) = &self.state else {
            return None;
        };
        self.stored_roles = room.granted();
        let list = StoredOccupants::of(room, room.live_position());
        Some((
            list.room,
            Write::Whole(self.rows_for_crash(&list.occupants)),
        ))
    }

    async fn write_occupants(&self, room: AccountId, write: &Write) -> Result<(), Error> {
        Pause::RoomStore.sleep().await;
        Pause::RoomStoreFails.fail()?;
        let storage = &self.shared.storage;
        match write {
            Write::Whole(rows) => storage.room_occupants_set(room, rows).await,
            Write::Changes(rows, removed) => {
                storage.room_occupants_change(room, rows, removed).await
            }
        }
    }

    async fn write_before_announcing(&mut self, room: AccountId, write: Write) {
        let began = Instant::now();
        while let Err(error) = self.write_occupants(room, &write).await {
            // A member that was declared dead must announce nothing, and is about to exit.
            let may_pass = error.is_transient() && began.elapsed() < ANNOUNCEMENT_TIMEOUT;
            if !may_pass && error != Error::Fenced {
                return self.repair_later(&error);
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Writes the whole list, when [`StoredList::due`] asks for it.
    pub(crate) async fn store_occupants(&mut self) {
        let has_failed = matches!(self.stored_list, StoredList::Failed(_));
        let Some((room, write)) = self.whole_list() else {
            return;
        };
        if !has_failed {
            self.write_before_announcing(room, write).await;
        } else if let Err(error) = self.write_occupants(room, &write).await {
            self.repair_later(&error);
        }
    }

    fn repair_later(&mut self, error: &Error) {
        retry::report_if_permanent("store a room's occupants", error);
        tracing::warn!(room = %self.jid, %error, "cannot store a room's occupants; will retry");
        let (delay, turn) = (sleep(REPAIR_INTERVAL), self.shared.turns.storing.turn());
        self.stored_list = StoredList::Failed(Box::pin(async move {
            delay.await;
            turn.await
        }));
    }

    /// Has the list written again if the granted roles have changed without an announcement, as when they expire.
    pub(crate) fn check_stored_roles(&mut self) {
        if self.stored_list.is_current()
            && let Some(roles) = self.room().and_then(Room::take_changed_roles)
            && roles != self.stored_roles
        {
            self.stored_list = StoredList::Stale;
        }
    }
}

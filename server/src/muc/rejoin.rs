//! In a cluster a room and its occupants have homes of their own, and either may get a new one. Then each session says where it
//! sits and how far it has heard (`sessions/joined_rooms.rs`), and the room goes on from there. Nobody else notices. Who does not come
//! back has left.

use std::sync::Arc;
use std::time::Duration;

use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::{Kind, Stanza};

use futures_util::future::join_all;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep};

use super::nick;
use super::presence::not_inside;
use super::read_position::{Heard, Hearing};
use super::room::{Ask, Effect, Effects, Event, Room};
use super::service::{Rooms, Shared};
use super::stored_occupants::Visitors;
use super::task::{Job, Known, Task, What};
use crate::cluster::slots::Slots;
use crate::sessions::SessionHandle;

/// For so long a place is kept for a session whose home has ended.
const KEPT: Duration = Duration::from_secs(15);
/// And up to twice this longer.
const SLACK: Duration = Duration::from_secs(1);
/// For so long after a room has a new home, a session whose word was held up on the way is let in again.
const LATEST: Duration = Duration::from_secs(120);

impl Room {
    /// A session is inside by this address, and has heard up to this position. `may_be_unknown`: it may be right though the
    /// room knows nothing of it.
    fn come_back(
        &mut self,
        session: &Arc<SessionHandle>,
        (address, position): (&Jid, i64),
        may_be_unknown: bool,
    ) -> Effects {
        let mut out = Effects::default();
        if self.occupants.key_of(session.key).is_some() {
            return out;
        }
        let nick = address.resource().unwrap_or_default();
        let key = nick::key(nick).unwrap_or_default();
        let was = self.occupants.replace(&key, session);
        if was.is_none()
            && !(may_be_unknown && self.admit_unknown(session, address, &key, &mut out))
        {
            out.send(session, not_inside(Some(address)));
            return out;
        }
        let now = self.now();
        let step = match was {
            Some(Hearing::Dozing(step) | Hearing::Behind(Heard { step, .. })) => step,
            Some(Hearing::Live) | None => now.step,
        };
        // What was on its way to the last home is told again, which does no harm.
        let step = step.min(self.notes.lately());
        if position < now.position || (step < now.step && session.is_awake()) {
            let heard = Heard { position, step };
            self.hear(session.key, Hearing::Behind(heard));
            out.0.push(Effect::Read(session.clone(), heard));
        } else if step < now.step {
            self.hear(session.key, Hearing::Dozing(step));
        } else {
            self.hear(session.key, Hearing::Live);
        }
        out
    }

    /// It came in just before the room's home died, which had not stored that yet; or it was given up. False where it has no place any more.
    fn admit_unknown(
        &mut self,
        session: &Arc<SessionHandle>,
        address: &Jid,
        key: &str,
        out: &mut Effects,
    ) -> bool {
        let password = self.config.password.clone();
        let is_taken = (self.occupants.get(key)).is_some_and(|one| one.account != session.bare);
        if is_taken || self.may_enter(&session.bare, password.as_deref()).is_err() {
            return false;
        }
        let presence = Stanza::empty(Kind::Presence);
        let ask = Ask {
            from: session.clone(),
            stanza: presence.addressed(&session.full, address),
        };
        let role = self.take_granted(&session.bare);
        self.place(&ask, address.resource().unwrap_or_default(), key, role);
        self.occupants.replace(key, session);
        if let Some(role) = self.occupants.get(key).map(|one| one.role) {
            self.tell_changed(key, role, None, out);
        }
        true
    }
}

impl Task {
    /// See [`Room::come_back`].
    pub(super) fn come_back(
        &mut self,
        session: &Arc<SessionHandle>,
        address: &Jid,
        position: i64,
    ) -> Effects {
        if self.is_outdated(session, address) {
            return Effects::default();
        }
        self.visitors_changed();
        // Later it was put outside while it had no home.
        let may_be_unknown = self.loaded_at.elapsed() < LATEST
            && self
                .shared
                .banned(&session.bare, self.jid.domain())
                .is_none();
        let Some(room) = self.room() else {
            let mut out = Effects::default();
            out.send(session, not_inside(Some(address)));
            return out;
        };
        room.come_back(session, (address, position), may_be_unknown)
    }

    /// Whether a later home has spoken for its client already: what an earlier one has sent may come after that.
    fn is_outdated(&self, session: &SessionHandle, address: &Jid) -> bool {
        let Known::Room(room) = &self.known else {
            return false;
        };
        let epoch = |session: &SessionHandle| self.shared.sessions.epoch(session);
        let key = address.resource().and_then(nick::key).unwrap_or_default();
        let clients = room
            .occupants()
            .get(&key)
            .into_iter()
            .flat_map(|one| &one.clients);
        let clients = clients.map(|one| &one.handle);
        let mut same = clients.filter(|one| one.full == session.full);
        same.any(|one| !one.ended().is_cancelled() && epoch(one) > epoch(session))
    }

    /// See [`Client::is_back`](super::occupant::Client::is_back).
    pub(super) fn is_back(&self, session: &SessionHandle) -> bool {
        let Known::Room(room) = &self.known else {
            return false;
        };
        let mut clients = room
            .occupants()
            .of(session.key)
            .into_iter()
            .flat_map(|one| &one.clients);
        clients.any(|client| client.handle.key == session.key && client.is_back)
    }

    /// Puts those outside who have not come back in time.
    pub(super) fn give_up_absent(&mut self) -> Effects {
        let Some(room) = self.room() else {
            return Effects::default();
        };
        let handles = room.occupants().clients().map(|(_, one)| &one.handle);
        let is_absent = |handle: &&Arc<SessionHandle>| {
            let since = handle.mailbox.lost_since();
            since.is_some_and(|since| since.elapsed() >= KEPT)
        };
        let absent: Vec<_> = handles.filter(is_absent).cloned().collect();
        let left = absent.into_iter().map(|one| self.apply(Event::Lost(one)).0);
        Effects(left.flatten().collect())
    }

    /// Somebody may be absent from now on.
    pub(super) fn await_absent(&mut self) {
        // Once for many.
        if self
            .awaits_absent
            .is_none_or(|since| since.elapsed() >= SLACK)
        {
            self.awaits_absent = Some(Instant::now());
            self.shared.await_absent(vec![self.jid.clone()]);
        }
    }
}

impl Shared {
    fn await_absent(self: &Arc<Self>, rooms: Vec<BareJid>) {
        let shared = self.clone();
        tokio::spawn(async move {
            let time = sleep(KEPT + SLACK * 2);
            shared.closing.run_until_cancelled(time).await;
            for room in rooms {
                let what = What::Absent;
                shared.tell(&room, Job { what, done: None }).await;
            }
        });
    }
}

impl Rooms {
    /// See [`Back`](crate::cluster::peers::messages::Back). Done once the room takes it next.
    pub async fn come_back(&self, session: Arc<SessionHandle>, address: Jid, position: i64) {
        let room = address.bare();
        let what = What::Back(session, address, position);
        self.0.tell(&room, Job { what, done: None }).await;
    }

    /// Other homes have died, with sessions that may be inside.
    pub fn await_absent(&self) {
        self.0.await_absent(self.0.loaded(|_| true));
    }

    /// See [`Missed`](crate::cluster::peers::messages::Missed).
    pub async fn has_missed(&self, room: &BareJid, visitor: Jid) {
        let what = What::Missed(Visitors::One(visitor));
        self.0.tell(room, Job { what, done: None }).await;
    }

    /// The home of these slots has died with what was on its way to their domains.
    pub fn visitors_have_missed(&self, slots: Slots) {
        let (shared, slots) = (self.0.clone(), Arc::new(slots));
        tokio::spawn(async move {
            for room in shared.loaded(|_| true) {
                let what = What::Missed(Visitors::In(slots.clone()));
                shared.tell(&room, Job { what, done: None }).await;
            }
        });
    }

    /// Ends the tasks of the rooms in these slots, which are closed; who is inside is noted for their next home.
    pub async fn close_slots(&self, slots: &Slots) {
        let peers = &self.0.sessions.peers;
        let ways = self
            .0
            .take_ways(|room| slots.contains(&peers.slot(room.as_str())));
        join_all(ways.into_iter().map(close)).await;
    }
}

/// Done once the task of a room has ended.
async fn close(way: mpsc::Sender<Job>) {
    let (done, closed) = oneshot::channel();
    let job = Job {
        what: What::Close,
        done: Some(done),
    };
    if way.send(job).await.is_ok() {
        let _ = closed.await;
    }
}

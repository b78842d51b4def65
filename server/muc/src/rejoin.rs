//! Keeps occupants in their rooms when rooms or sessions move between cluster members, after a failure or for rebalancing.
//!
//! Each room and each session runs on one cluster member, its home. When either home changes, the session sends the room a
//! report with its occupant address and the last message that it received (`core/src/sessions/joined_rooms.rs`), and the room
//! continues from there. The other occupants notice nothing. An occupant whose session does not report in time is removed.
//!
//! The room keeps a `DeliveryState` for each client. A `Live` client gets each broadcast as it happens. An `Inactive` one
//! (XEP-0352) gets the joins and leaves since its step later. One that is `Behind` has to catch up from its position and step: it
//! gets messages from the archive, and other broadcasts from the room's *notes*, which are copies in memory.

use std::sync::Arc;
use std::time::Duration;

use eider_base::slots::Slots;
use eider_base::tasks;
use eider_core::sessions::SessionHandle;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::{Kind, Stanza};
use futures_util::future::{BoxFuture, join_all};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep};

use crate::presence::not_joined_presence;
use crate::read_position::{DeliveryState, ReadPosition};
use crate::room::{Effect, Effects, Event, Incoming, Room};
use crate::service::{Rooms, Shared};
use crate::stored_occupants::FederatedUsers;
use crate::task::{Job, RoomState, Task, Work};
use crate::{delivery, nick};

/// How long an occupant stays in the room after its session's home has failed.
const GRACE_PERIOD: Duration = Duration::from_secs(15);
/// Timers for the grace period are combined within this interval, which extends the period by up to twice as much.
const TIMER_SLACK: Duration = Duration::from_secs(1);
/// For this long after a room is loaded on a new home, a session that it does not know can rejoin, because reports can be late.
const REJOIN_WINDOW: Duration = Duration::from_secs(120);
/// A room with this many queued reports is loaded without waiting for its turn at the database.
const REPORTS_MAX: usize = 1_024;

/// A session's report that it is the occupant `address`, and has received the room's archive up to `position`.
pub(crate) struct SeatReport {
    pub session: Arc<SessionHandle>,
    pub address: Jid,
    pub position: i64,
}

impl Room {
    /// Readmits a session that reports this occupant address and archive position. With `may_be_unknown`, the report is accepted
    /// even if the room has no record of the occupant.
    fn rejoin(
        &mut self,
        session: &Arc<SessionHandle>,
        address: &Jid,
        position: i64,
        may_be_unknown: bool,
    ) -> Effects {
        let mut out = Effects::default();
        if self.occupants.key_of(session.key).is_some() {
            return out;
        }
        let nick = address.resource().unwrap_or_default();
        let key = nick::key(nick).unwrap_or_default();
        // An occupant's contact policy is not checked while it has no session, so have all checked before the next stanza.
        self.policies_checked = None;
        // Put the new session in the place of the client with the same full JID. The result is that client's delivery state, or
        // `None` if the room has no record of it.
        let previous_state = self.occupants.replace(&key, session);
        if previous_state.is_none()
            && !(may_be_unknown && self.admit_unknown(session, address, &key, &mut out))
        {
            out.send(session, not_joined_presence(Some(address)));
            return out;
        }
        // The report has only the position. The step up to which the client has everything comes from the room's own record.
        let live = self.live_position();
        let step = match previous_state {
            Some(
                DeliveryState::Inactive(step) | DeliveryState::Behind(ReadPosition { step, .. }),
            ) => step,
            Some(DeliveryState::Live) | None => live.step,
        };
        // Broadcasts that were in transit to the previous home may be lost. Go back to the *settled* step, which is so old that
        // everything before it has arrived. Duplicates of the later broadcasts are harmless.
        let step = step.min(self.notes.settled_step());
        // Missed messages are sent at once. Missed joins and leaves wait while the client is inactive (XEP-0352).
        if position < live.position || (step < live.step && session.is_awake()) {
            let read_position = ReadPosition { position, step };
            self.set_delivery_state(session.key, DeliveryState::Behind(read_position));
            out.0.push(Effect::Read(session.clone(), read_position));
        } else if step < live.step {
            self.set_delivery_state(session.key, DeliveryState::Inactive(step));
        } else {
            self.set_delivery_state(session.key, DeliveryState::Live);
        }
        out
    }

    /// Admits a session of which the room has no record: it joined just before the room's home failed, or its grace period has
    /// expired. Returns false if its nickname is taken or it may no longer join.
    fn admit_unknown(
        &mut self,
        session: &Arc<SessionHandle>,
        address: &Jid,
        key: &str,
        out: &mut Effects,
    ) -> bool {
        let is_taken = (self.occupants.get(key)).is_some_and(|other| other.account != session.bare);
        // `true`: a former occupant need not give the room's password again.
        if is_taken || self.access().enter(&session.bare, true).is_err() {
            return false;
        }
        let presence = Stanza::empty(Kind::Presence);
        let input = Incoming {
            from: session.clone(),
            stanza: presence.addressed(&session.full, address),
        };
        // The role that a moderator had given to this user, if the room has kept one.
        let role = self.take_granted(&session.bare);
        self.add_client(&input, address.resource().unwrap_or_default(), key, role);
        // The client already has this session. The call only sets its `has_rejoined`.
        self.occupants.replace(key, session);
        if let Some(role) = self.occupants.get(key).map(|other| other.role) {
            self.announce_presence(key, role, None, out);
        }
        true
    }
}

impl Task {
    /// Whether a job is a session's report to a room that is not loaded and has no message waiting for its commit. After a
    /// failover, thousands of rooms get one at once, so they must take turns at the database.
    pub(crate) fn must_wait_to_load(&self, job: &Job) -> bool {
        matches!(
            (&job.work, &self.state),
            (Work::Rejoin(..) | Work::RetryLoad, RoomState::Unloaded(_))
        ) && self.committing.is_empty()
    }

    /// Collects reports until it is this room's turn at the database, or until any other job arrives. Then loads the room, and
    /// handles them all.
    pub(crate) async fn load_in_turn(&mut self, report: Job) {
        let (mut jobs, mut next_turn) = (vec![report], Box::pin(self.shared.turns.loading.turn()));
        let mut turn = None;
        while jobs.len() < REPORTS_MAX && jobs.last().is_some_and(|job| self.must_wait_to_load(job))
        {
            let job = tokio::select! {
                biased;
                granted = &mut next_turn => {
                    turn = granted;
                    None
                }
                job = self.jobs.recv() => job,
                () = self.shared.closing.cancelled() => None,
            };
            match job {
                Some(job) if !matches!(job.work, Work::Close) => jobs.push(job),
                close => {
                    // The wait is over. A request to close is left for the task to handle after the collected jobs.
                    self.deferred_job = close;
                    break;
                }
            }
        }
        drop(next_turn);
        let loaded = self.load(None).await;
        drop(turn);
        match loaded {
            Ok(effects) => self.finish_loading(effects).await,
            Err(error) => return self.refuse_waiting(jobs, &error).await,
        }
        for job in jobs {
            self.handle_job(job).await;
        }
    }

    /// Keeps a report until the room can be loaded. If it were queued again, the session's next stanza could overtake it, and
    /// would be refused as coming from outside the room.
    pub(crate) fn postpone_report(&mut self, report: SeatReport) {
        if self.postponed_reports.is_empty() {
            self.retry_later(Work::RetryLoad);
        }
        self.postponed_reports.push(report);
    }

    /// Carries out the effects of loading the room, and handles the reports that have waited for it.
    pub(crate) async fn finish_loading(&mut self, effects: Effects) {
        self.run_all_effects(effects, &mut None).await;

        for report in std::mem::take(&mut self.postponed_reports) {
            let effects = self
                .rejoin(&report.session, &report.address, report.position)
                .await;
            self.run_all_effects(effects, &mut None).await;
        }
    }

    /// Handles a session's report that it is in the room. The report is ignored if a newer home has already sent one. A
    /// subscriber's session reports the room's bare address.
    pub(crate) async fn rejoin(
        &mut self,
        session: &Arc<SessionHandle>,
        address: &Jid,
        position: i64,
    ) -> Effects {
        // As at a join, record whether broadcasts must be checked against this client's block list.
        delivery::note_blocks(&self.shared.cache, session).await;
        if address.is_bare() {
            self.add_follower(session, position);
            return Effects::default();
        }
        if self.is_outdated(session, address) {
            return Effects::default();
        }
        // The report can change the occupant list, so schedule a write of it.
        self.schedule_store();
        // After the window, an unknown session is one that was removed from the room while it had no home.
        let may_be_unknown = self.loaded_at.elapsed() < REJOIN_WINDOW
            && self
                .shared
                .check_ban_lists(&session.bare, self.jid.domain())
                .is_ok();
        let Some(room) = self.room() else {
            let mut out = Effects::default();
            out.send(session, not_joined_presence(Some(address)));
            return out;
        };
        room.rejoin(session, address, position, may_be_unknown)
    }

    /// Whether a newer home has already reported for this client. A report from an older home can arrive after that.
    fn is_outdated(&self, session: &SessionHandle, address: &Jid) -> bool {
        let RoomState::Room(room) = &self.state else {
            return false;
        };
        // The epoch is the revision of the slot table at which a session's home opened its slot. A newer home has a higher one.
        let epoch = |session: &SessionHandle| self.shared.sessions.epoch(session);
        let key = address.resource().and_then(nick::key).unwrap_or_default();
        let clients = room
            .occupants()
            .get(&key)
            .into_iter()
            .flat_map(|occupant| &occupant.clients);
        let clients = clients.map(|client| &client.handle);
        let mut with_same_jid = clients.filter(|other| other.full == session.full);
        with_same_jid.any(|other| !other.ended().is_cancelled() && epoch(other) > epoch(session))
    }

    /// Whether a session has rejoined after its home or the room's changed. Such a client has missed no messages.
    pub(crate) fn has_rejoined(&self, session: &SessionHandle) -> bool {
        let RoomState::Room(room) = &self.state else {
            return false;
        };
        let mut clients = room
            .occupants()
            .of(session.key)
            .into_iter()
            .flat_map(|occupant| &occupant.clients);
        clients.any(|client| client.handle.key == session.key && client.has_rejoined)
    }

    /// Removes the occupants whose grace period has expired.
    pub(crate) fn remove_absent(&mut self) -> Effects {
        let Some(room) = self.room() else {
            return Effects::default();
        };
        let handles = room.occupants().clients().map(|(_, c)| &c.handle);
        let is_absent = |handle: &&Arc<SessionHandle>| {
            let since = handle.mailbox.lost_since();
            since.is_some_and(|since| since.elapsed() >= GRACE_PERIOD)
        };
        let absent: Vec<_> = handles.filter(is_absent).cloned().collect();
        let left = absent
            .into_iter()
            .map(|handle| self.apply(Event::Lost(handle)).0);
        Effects(left.flatten().collect())
    }

    /// Starts a timer that checks for absent occupants after the grace period.
    pub(crate) fn await_absent(&mut self) {
        // One timer serves all occupants that are lost at about the same time.
        if self
            .absent_timer_started_at
            .is_none_or(|since| since.elapsed() >= TIMER_SLACK)
        {
            self.absent_timer_started_at = Some(Instant::now());
            self.shared.await_absent(vec![self.jid.clone()]);
        }
    }
}

impl Shared {
    fn await_absent(self: &Arc<Self>, rooms: Vec<BareJid>) {
        let shared = self.clone();
        tasks::spawn(async move {
            let time = sleep(GRACE_PERIOD + TIMER_SLACK * 2);
            shared.closing.run_until_cancelled(time).await;
            for room in rooms {
                let work = Work::Absent;
                shared.enqueue(&room, Job { work, done: None }).await;
            }
        });
    }
}

impl Rooms {
    /// Passes a session's report that it is in a room to that room. Returns once the report is queued.
    pub async fn report_rejoin(&self, session: Arc<SessionHandle>, address: Jid, position: i64) {
        let room = address.bare();
        let work = Work::Rejoin(session, address, position);
        self.0.enqueue(&room, Job { work, done: None }).await;
    }

    /// Starts the grace period in all loaded rooms after other members have failed, whose sessions may be occupants.
    pub fn await_absent(&self) {
        self.0.await_absent(self.0.loaded(|_| true));
    }

    /// Tells a room that a stanza for this federated user was lost, so that it removes the user.
    pub async fn has_missed(&self, room: &BareJid, visitor: Jid) {
        let work = Work::Missed(FederatedUsers::One(visitor));
        self.0.enqueue(room, Job { work, done: None }).await;
    }

    /// Tells all loaded rooms that the home of these slots has failed, and with it the stanzas queued for their remote domains.
    pub fn visitors_have_missed(&self, slots: Slots) {
        let (shared, slots) = (self.0.clone(), Arc::new(slots));
        tasks::spawn(async move {
            for room in shared.loaded(|_| true) {
                let work = Work::Missed(FederatedUsers::In(slots.clone()));
                shared.enqueue(&room, Job { work, done: None }).await;
            }
        });
    }

    /// Stops the tasks of the rooms in these slots, which must be closed already. Each stores its occupants for the next home.
    pub fn close_slots<'a>(&'a self, slots: &'a Slots) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let peers = &self.0.sessions.peers;
            let queues = self
                .0
                .take_queues(|room| slots.contains(&peers.slot(room.as_str())));
            join_all(queues.into_iter().map(close)).await;
        })
    }
}

/// Asks a room's task to stop, and waits until it has.
async fn close(queue: mpsc::Sender<Job>) {
    let (done, closed) = oneshot::channel();
    let job = Job {
        work: Work::Close,
        done: Some(done),
    };
    if queue.send(job).await.is_ok() {
        let _ = closed.await;
    }
}

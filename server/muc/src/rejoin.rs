//! Keeps occupants in their rooms when rooms or sessions move between cluster members, after a failure or for rebalancing.
//!
//! Each room and each session runs on one cluster member, its home. When either home changes, the session sends the room a
//! report with the last message and the last step that it received (`core/src/sessions/joined_rooms.rs`), and the room continues
//! from there. The other occupants notice nothing. An occupant whose session does not report in time is removed.
//!
//! The room alone decides who is in it, and stores that before it announces it (`stored_occupants.rs`). A report can therefore
//! only reattach a client that the room knows. Any other session is told that it is not in the room.
//!
//! The room keeps a `DeliveryState` for each client. A `Live` client gets each broadcast as it happens. An `Inactive` one
//! (XEP-0352) gets the joins and leaves since its step later. One that is `Behind` has to catch up from its position and step: it
//! gets messages from the archive, and other broadcasts from the room's *notes*, which are copies in memory.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use eider_base::slots::{NOBODY, Slots};
use eider_base::tasks;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::step::Step;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::{IqType, Kind};
use futures_util::future::{BoxFuture, join_all};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep};

use crate::delivery;
use crate::federated_users::FederatedUsers;
use crate::presence::not_joined_presence;
use crate::read_position::{DeliveryState, ReadPosition};
use crate::room::{Effect, Effects, Event, Room};
use crate::service::{Rooms, Shared};
use crate::task::{Job, RoomState, Task, Work};

/// How long an occupant stays in the room after its session's home has failed.
const GRACE_PERIOD: Duration = Duration::from_secs(15);
/// Timers for the grace period are combined within this interval, which extends the period by up to twice as much.
const TIMER_SLACK: Duration = Duration::from_secs(1);
/// A room with this many queued reports is loaded without waiting for its turn at the database.
const REPORTS_MAX: usize = 1_024;
/// Maximum number of jobs that wait for a room that cannot be loaded. Reports are kept beyond it, because sessions limit them.
const POSTPONED_MAX: usize = 10_000;
/// How long a closing room tries to load, in order to answer the departures that have waited for it.
const LAST_LOAD_TIMEOUT: Duration = Duration::from_secs(2);
const LAST_LOAD_INTERVAL: Duration = Duration::from_millis(100);

/// A session's report that it is the occupant `address`, and has received the room's archive up to `position`.
pub struct SeatReport {
    pub session: Arc<SessionHandle>,
    pub address: Jid,
    pub position: i64,
    /// The step up to which it has the other broadcasts. `None` if the room has sent it no step yet.
    pub step: Option<Step>,
}

impl Room {
    /// Gives a client the session that reports for it. If it has missed no message, it is left `Inactive` with the step from
    /// which it must be woken.
    pub(crate) fn reattach(&mut self, report: &SeatReport) -> Effects {
        let (mut out, session) = (Effects::default(), &report.session);
        let Some((previous, state)) = self.occupants.reattach(session) else {
            out.send(session, not_joined_presence(Some(&report.address)));
            return out;
        };
        // An occupant's contact policy is not checked while it has no session, so have all checked before the next stanza.
        self.policies_checked = None;

        let live = self.live_position();
        let sent_step = match state {
            DeliveryState::Inactive(step) | DeliveryState::Behind(ReadPosition { step, .. }) => {
                step
            }
            DeliveryState::Live => live.step,
        };
        let is_placeholder = previous.mailbox.home() == Some(NOBODY);
        let step = match report.step {
            Some(step) => step,
            None if is_placeholder => sent_step,
            // Broadcasts that were in transit to the previous home may be lost.
            None => sent_step.min(self.notes.assumed_step()),
        };

        let position = report.position;
        let state = if position < live.position {
            let read_position = ReadPosition { position, step };
            out.0.push(Effect::Read(session.clone(), read_position));
            DeliveryState::Behind(read_position)
        } else if step < self.notes.newest_step {
            DeliveryState::Inactive(step)
        } else {
            DeliveryState::Live
        };
        self.set_delivery_state(session.key, state);
        out
    }
}

impl Task {
    /// Whether a job only reports a session's seat or its return to a room that is not loaded and has no message waiting for its
    /// commit. After a failover, thousands of rooms get one at once, so they must take turns at the database.
    pub(crate) fn must_wait_to_load(&self, job: &Job) -> bool {
        matches!(
            (&job.work, &self.state),
            (
                Work::Rejoin(..) | Work::Awake(_) | Work::RetryLoad,
                RoomState::Unloaded(_)
            )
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

    /// Whether a job must wait for a room that cannot be loaded, because no error could tell its sender to repeat it: a report, a
    /// departure, or the response to a forwarded request.
    pub(crate) fn must_postpone(&self, work: &Work) -> bool {
        match work {
            Work::Rejoin(report) => !report.address.is_bare(),
            Work::Event(Event::Received(input, _)) => {
                let is_response = input.stanza.kind() == Kind::Iq
                    && matches!(input.stanza.iq_type(), Ok(IqType::Result | IqType::Error));
                (is_response || work.leaver().is_some()) && self.postponed.len() < POSTPONED_MAX
            }
            _ => false,
        }
    }

    /// Keeps a job until the room can be loaded. If it were queued again, the session's next stanza could overtake it. Only the
    /// sender of a departure goes on waiting, so that its session does not move before the answer.
    pub(crate) fn postpone(&mut self, mut job: Job) {
        if self.postponed.is_empty() {
            self.retry_later(Work::RetryLoad);
        }
        if let Some(done) = job.done.take_if(|_| job.work.leaver().is_none()) {
            let _ = done.send(Ok(None));
        }
        self.postponed.push(job);
    }

    /// Carries out the effects of loading the room, and handles the jobs that have waited for it.
    pub(crate) fn finish_loading(&mut self, effects: Effects) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.run_all_effects(effects, &mut None).await;
            self.adopt_parked().await;
            for job in std::mem::take(&mut self.postponed) {
                self.handle_job(job).await;
            }
        })
    }

    /// Tries to handle the postponed jobs before the room closes. Sessions repeat only their reports at its next home.
    pub(crate) async fn finish_postponed(&mut self) {
        let began = Instant::now();
        let is_report = |job: &Job| matches!(job.work, Work::Rejoin(_));
        while !self.postponed.iter().all(is_report) && began.elapsed() < LAST_LOAD_TIMEOUT {
            match self.load(None).await {
                Ok(effects) => self.finish_loading(effects).await,
                Err(_) => sleep(LAST_LOAD_INTERVAL).await,
            }
        }
    }

    /// Handles a session's report that it is in the room. A subscriber's session reports the room's bare address.
    pub(crate) async fn rejoin(&mut self, report: SeatReport) -> Effects {
        let session = &report.session;
        // As at a join, record whether broadcasts must be checked against this client's block list.
        delivery::note_blocks(&self.shared.cache, session).await;
        if report.address.is_bare() {
            self.add_follower(session, report.position);
            return Effects::default();
        }
        if self.is_outdated(session) {
            return Effects::default();
        }
        let Some(room) = self.room() else {
            let mut out = Effects::default();
            out.send(session, not_joined_presence(Some(&report.address)));
            return out;
        };

        let out = room.reattach(&report);
        // The session may have missed the confirmation of a new nickname.
        let occupant = room.occupants().of(session.key);
        if occupant.is_some_and(|occupant| occupant.jid.as_str() != report.address.as_str()) {
            self.update_seat(session);
        }
        // Missed joins and leaves wait while the client is inactive (XEP-0352).
        if !out.0.is_empty() || !session.is_awake() {
            return out;
        }
        let out = self.wake(session).await;
        // The presence of a role that the room hides has no step, so it is unknown whether the client has its own.
        if let Some(room) = self.room()
            && let Some(occupant) = room.occupants.of(session.key)
            && !room.config.broadcast.has(occupant.role)
            && let Some(own) = room.own_presence(session.key)
        {
            self.send(session, own, &VecDeque::new());
        }
        out
    }

    /// Whether the room already has this session, or one of the same client from a newer home. A report from an older home can
    /// arrive after that.
    fn is_outdated(&self, session: &SessionHandle) -> bool {
        let RoomState::Room(room) = &self.state else {
            return false;
        };
        let Some((_, client)) = room.occupants().with_jid(&session.full) else {
            return false;
        };
        // The epoch is the revision of the slot table at which a session's home opened its slot. A newer home has a higher one.
        let epoch = |session: &SessionHandle| self.shared.sessions.epoch(session);
        let known = &client.handle;
        known.key == session.key || (!known.ended().is_cancelled() && epoch(known) > epoch(session))
    }

    /// Records a session's seat at its home, if it is an occupant. The seat lets it rejoin after a move or a failover.
    pub(crate) fn update_seat(&self, client: &SessionHandle) {
        if let RoomState::Room(room) = &self.state
            && let Some(occupant) = room.occupants().of(client.key)
        {
            let position = room.position_of(client.key);
            self.shared
                .sessions
                .seat(client, &occupant.jid.to_jid(), position);
        }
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
        let mut absent: Vec<_> = handles.filter(is_absent).cloned().collect();

        // A session cannot report while its account has no home, which a failing database can delay.
        let (count, peers) = (absent.len(), &self.shared.sessions.peers);
        if let Some(view) = peers.views().map(|views| views.borrow().clone()) {
            absent.retain(|handle| {
                view.runs
                    .contains(&view.home(peers.slot(handle.bare.as_str())))
            });
        }
        if absent.len() < count {
            self.await_absent();
        }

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
    /// Passes a session's report that it is in a room to that room. Returns once the report is queued or parked.
    pub async fn report_rejoin(
        &self,
        session: Arc<SessionHandle>,
        address: Jid,
        position: i64,
        step: Option<Step>,
    ) {
        let room = address.bare();
        if address.is_bare() && self.0.park(&room, &session, position) {
            return;
        }
        let work = Work::Rejoin(SeatReport {
            session,
            address,
            position,
            step,
        });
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

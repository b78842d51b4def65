//! The task of one room. It loads the room, passes events to it, and carries out the resulting effects, including all I/O.
//!
//! The task takes *jobs* from its queue. Most become an `Event`, which the `Room` handles without I/O. The room returns
//! `Effects`, such as stanzas to send and changes to store. A message goes to the archive writer first, and waits in
//! `committing`. After the commit it returns to the room as `Event::Committed`, and only then is it sent to the occupants.
//!
//! Several messages can wait for their commit at once. A job that may not overlap with them becomes the `deferred_job`, and no
//! more jobs are taken until they have been sent. All occupants therefore see the same order.
//!
//! A *turn* is a permit to use the database for background work. To *trim* is to delete old messages of a room whose archive is
//! disabled, which stores them only for its history and to detect duplicates.

use std::collections::{HashMap, VecDeque};
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use eider_base::clock;
use eider_base::errors::{storage_error, unconfirmed};
use eider_config::ConfigWatch;
use eider_core::messages::message::Message;
use eider_core::messages::writer::Stored;
use eider_core::peers::FeatureLevel;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::resumable::Lineage;
use eider_storage::{RoomGone, RoomOccupant};
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::stanza::{Kind, MessageType, Stanza};
use futures_util::FutureExt;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::bulk_retraction::RetractJob;
use crate::catch_up::MissedPage;
use crate::database_turns::Turn;
use crate::delivery;
use crate::duplicates::{ArchivedDigests, SenderKey};
use crate::federated_users::FederatedUsers;
use crate::moderation::{Redaction, Retraction};
use crate::nick_lookups::Query;
use crate::notifications::Post;
use crate::presence_batches::Gathered;
use crate::read_position::ReadPosition;
use crate::rejoin::SeatReport;
use crate::room::{Effect, Effects, Event, Incoming, Room};
use crate::service::Shared;
use crate::stored_occupants::StoredList;
use crate::subscriptions::followers::{FollowerJob, Followers};
use crate::unloading::StoredOccupants;
use crate::unstored::{RecentUnstored, Unstored};

/// Maximum number of messages that wait for their commit at once.
pub(crate) const COMMITTING_MAX: usize = 256;
/// After this long without a job, an empty room is unloaded and an occupied one gets an [`Event::Tick`].
const IDLE_INTERVAL: Duration = Duration::from_secs(30);
/// Time between attempts to load a room that has occupants.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);
/// How long after the last message a client may still resend one. The archive must keep it that long to detect the duplicate.
const RESEND_WINDOW: Duration = Duration::from_secs(5 * 60);
/// A room without an archive deletes the rows that its history no longer needs after this many messages.
const TRIM_AFTER: u32 = 100;

/// The kinds of job that a room's task receives.
pub enum Work {
    Event(Event),
    /// A message that may be a duplicate. The first two fields are those of `Event::Received`: the stanza, and for a private
    /// message the sender's own copy. The third lists the sessions that its sender could not resume.
    MaybeResent(Incoming, Option<Box<Message>>, Lineage),
    /// A client is active again (XEP-0352), and gets the presence that was held back.
    Awake(Arc<SessionHandle>),
    /// A page of messages that a client has missed, read from the archive.
    Read(Arc<SessionHandle>, MissedPage),
    /// A session reports its seat (see `rejoin.rs`).
    Rejoin(SeatReport),
    /// Loads the room for its `postponed` jobs or its parked followers, and is repeated until that succeeds.
    RetryLoad,
    /// Concerns the delivery to one session of a subscriber.
    Follower(FollowerJob),
    /// Checks for occupants that have not rejoined in time after their cluster member failed.
    Absent,
    /// Stanzas for these federated users may have been lost.
    Missed(FederatedUsers),
    /// A retraction returns from its search for distant versions.
    Retract(Box<Retraction>),
    /// An administrator retracts one sender's messages.
    RetractPage(Box<RetractJob>),
    /// An import has changed the stored room.
    Reload,
    /// The room moves to another cluster member, so the task must stop.
    Close,
}

impl Work {
    /// The sender, if this is an unavailable presence.
    pub(crate) fn leaver(&self) -> Option<&SessionHandle> {
        match self {
            Work::Event(Event::Received(input, _)) => {
                delivery::is_unavailable_presence(&input.stanza).then_some(&*input.from)
            }
            _ => None,
        }
    }

    /// Whether this goes to every loaded room. It is no reason to load one, or to keep one loaded.
    fn is_for_all_rooms(&self) -> bool {
        matches!(self, Work::Event(Event::AccountGone(_) | Event::Banned(..)))
    }
}

/// An entry in a room's job queue.
pub struct Job {
    pub work: Work,
    /// Notified when the job has been handled. It gets the archive writer's error if the job's message was refused, and otherwise
    /// `Ok(None)`.
    pub done: Option<oneshot::Sender<Stored>>,
}

/// A message that waits for the archive writer's commit.
pub(crate) struct Committing {
    pub(crate) answer: oneshot::Receiver<Stored>,
    pub(crate) stanza: Stanza,
    /// The earlier messages that this one retracts, if any.
    pub(crate) redaction: Redaction,
    pub(crate) unstored: Option<Unstored>,
    pub(crate) done: Option<oneshot::Sender<Stored>>,
}

/// Whether the task's room is loaded, and whether it exists.
pub(crate) enum RoomState {
    /// The room is not loaded. If its state in memory was discarded, this holds the occupants to readmit.
    Unloaded(Option<StoredOccupants>),
    /// The room does not exist. If it was destroyed, its name may still be reserved.
    Nothing(Option<RoomGone>),
    Room(Box<Room>),
}

/// The reason why the task woke up.
enum WakeReason {
    Job(Job),
    Committed(Result<Stored, oneshot::error::RecvError>),
    StoreOccupants(Turn),
    Idle,
    Close,
}

/// What the task does after one wake-up. `Unload` exits without storing anything, because the room is idle.
enum Flow {
    Continue,
    Unload,
    /// Stores the occupants and exits, then notifies the requester.
    Close(Option<oneshot::Sender<Stored>>),
}

/// Owns one room's state and handles its jobs in order.
pub struct Task {
    quiet_since: tokio::time::Instant,
    pub(crate) shared: Arc<Shared>,
    pub(crate) jid: BareJid,
    pub(crate) jobs: mpsc::Receiver<Job>,
    pub(crate) state: RoomState,
    pub(crate) committing: VecDeque<Committing>,
    /// A job that must wait until all pending messages have been committed and sent.
    pub(crate) deferred_job: Option<Job>,
    /// For each nickname in the batch of presences being handled, the query for the accounts that have it as their assigned name.
    pub(crate) nick_holders: HashMap<String, Query>,
    /// Set while a batch of presences is handled in a cluster.
    pub(crate) gathered: Option<Gathered>,
    /// Tracks whether the current configuration has been applied.
    config: ConfigWatch,
    /// Wakes the task when the configuration changes.
    config_changes: ConfigWatch,
    /// Messages committed since the last trim, which deletes old rows of a room whose archive is disabled.
    pub(crate) since_trim: u32,
    last_message_at: Instant,
    /// The queue for messages to accounts, created on first use.
    pub(crate) notifier: Option<mpsc::UnboundedSender<Post>>,
    /// The host's group chat service has been disabled.
    is_disabled: bool,
    /// During a broadcast, how far the occupants had read before it. After a panic they continue from there, so some may get the
    /// broadcast twice, but none misses it.
    pub(crate) broadcast_start: Option<ReadPosition>,
    /// Recent messages of clients that may resend them, for duplicate detection.
    pub(crate) recent_messages: HashMap<SenderKey, Vec<ArchivedDigests>>,
    pub(crate) unstored: RecentUnstored,
    pub(crate) stored_list: StoredList,
    /// The granted roles, which differ from those that the affiliations give, as they were last stored with the occupant list.
    pub(crate) stored_roles: Vec<RoomOccupant>,
    /// The occupants' sessions, kept from when the room's state is discarded until it is reloaded.
    pub(crate) sessions_to_readmit: HashMap<Jid, Arc<SessionHandle>>,
    /// The jobs that cannot be refused, and that arrived while the room could not be loaded.
    pub(crate) postponed: Vec<Job>,
    /// When the last timer for absent occupants was started.
    pub(crate) absent_timer_started_at: Option<Instant>,
    /// The sessions of subscribers. They stay when the room's state is discarded.
    pub(crate) followers: Followers,
    /// The number of occupants that searches show.
    pub(crate) listed_occupants: Arc<AtomicU32>,
}

impl Task {
    /// Creates the task of the room at `jid`. The first job loads the room.
    pub fn new(shared: Arc<Shared>, jid: BareJid, jobs: mpsc::Receiver<Job>) -> Task {
        Task {
            config: shared.config.clone(),
            config_changes: shared.config.clone(),
            shared,
            jid,
            jobs,
            state: RoomState::Unloaded(None),
            committing: VecDeque::new(),
            deferred_job: None,
            nick_holders: HashMap::new(),
            gathered: None,
            since_trim: 0,
            last_message_at: Instant::now(),
            notifier: None,
            is_disabled: false,
            broadcast_start: None,
            recent_messages: HashMap::new(),
            unstored: RecentUnstored::default(),
            stored_list: StoredList::Current,
            stored_roles: Vec::new(),
            sessions_to_readmit: HashMap::new(),
            postponed: Vec::new(),
            absent_timer_started_at: None,
            quiet_since: tokio::time::Instant::now(),
            followers: Followers::default(),
            listed_occupants: Arc::default(),
        }
    }

    /// Runs until the room is idle or the server stops. After a panic, the room's state in memory is discarded and the room is
    /// reloaded with its occupants.
    pub async fn run(mut self) {
        loop {
            match AssertUnwindSafe(self.step()).catch_unwind().await {
                Ok(Flow::Continue) => {}
                Ok(Flow::Unload) => return,
                Ok(Flow::Close(done)) => {
                    self.close().await;
                    // The requester waits for this channel to close, and needs no value.
                    return drop(done);
                }
                Err(_) => {
                    tracing::error!(room = %self.jid, "a room's task panicked; reloading the room");
                    self.shared.metrics.panics.inc();
                    self.nick_holders.clear();
                    self.gathered = None;
                    self.discard_state();
                }
            }
        }
    }

    async fn step(&mut self) -> Flow {
        let reason = self.wait_for_work().await;
        let is_for_all_rooms =
            matches!(&reason, WakeReason::Job(job) if job.work.is_for_all_rooms());
        match reason {
            WakeReason::Job(_)
                if is_for_all_rooms && matches!(self.state, RoomState::Unloaded(None)) => {}
            WakeReason::Job(Job {
                work: Work::Close,
                done,
            }) => return Flow::Close(done),
            // After a failover, sessions rejoin thousands of unloaded rooms at once, so these rooms load in turns.
            WakeReason::Job(job) if self.must_wait_to_load(&job) => {
                Box::pin(self.load_in_turn(job)).await
            }
            WakeReason::Job(job) if self.committing.is_empty() && job.presence().is_some() => {
                Box::pin(self.handle_presences(job)).await
            }
            WakeReason::Job(job) if self.committing.is_empty() || self.may_overlap(&job.work) => {
                self.handle_job(job).await;
            }
            WakeReason::Job(job) => self.deferred_job = Some(job),
            WakeReason::Committed(answer) => self.committed(answer).await,
            WakeReason::StoreOccupants(_turn) => self.store_occupants().await,
            WakeReason::Idle if self.on_idle().await => return Flow::Unload,
            WakeReason::Idle => {}
            WakeReason::Close => return Flow::Close(None),
        }
        if !is_for_all_rooms {
            self.quiet_since = tokio::time::Instant::now();
        }
        Flow::Continue
    }

    /// Whether a job may be handled while messages wait for their commit. This is true of groupchat messages, except subject
    /// changes and retractions. A possible duplicate may overlap only if its sender's earlier messages need not be
    /// read, because the original may be among the pending ones. A page for a client that is behind never waits: see
    /// [`Task::send_missed_page`].
    fn may_overlap(&self, work: &Work) -> bool {
        let input = match work {
            Work::Event(Event::Received(input, _)) => input,
            Work::MaybeResent(input, _, lineage) if !self.must_read_earlier(input, lineage) => {
                input
            }
            Work::Read(..) | Work::Follower(_) => return true,
            // A bare address comes from a follower, which does not change the occupants.
            Work::Rejoin(report) => return report.address.is_bare(),
            _ => return false,
        };
        input.stanza.kind() == Kind::Message
            && input.stanza.message_type() == MessageType::Groupchat
            && input.stanza.has("body", ns::CLIENT)
            && !input.stanza.has("retract", ns::RETRACTION)
    }

    pub(crate) fn room(&mut self) -> Option<&mut Room> {
        match &mut self.state {
            RoomState::Room(room) => Some(room),
            RoomState::Unloaded(_) | RoomState::Nothing(_) => None,
        }
    }

    /// Waits for the next thing to do. The branches are in order of priority. Shutdown and idle work wait until no commit is
    /// pending. A configuration change counts as `Idle`, because the resulting `Event::Tick` makes a quiet room apply it.
    async fn wait_for_work(&mut self) -> WakeReason {
        if self.committing.is_empty()
            && let Some(job) = self.deferred_job.take()
        {
            return WakeReason::Job(job);
        }
        let may_take = self.deferred_job.is_none() && self.committing.len() < COMMITTING_MAX;
        let is_committing = !self.committing.is_empty();
        let pause = match self.state {
            RoomState::Unloaded(Some(_)) => RELOAD_INTERVAL,
            _ => IDLE_INTERVAL,
        };
        let oldest = self.committing.front_mut();
        let committed = async move {
            match oldest {
                Some(oldest) => Pin::new(&mut oldest.answer).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            turn = self.stored_list.due() => WakeReason::StoreOccupants(turn),
            answer = committed => WakeReason::Committed(answer),
            job = self.jobs.recv(), if may_take => job.map_or(WakeReason::Close, WakeReason::Job),
            () = self.shared.closing.cancelled(), if !is_committing => WakeReason::Close,
            () = tokio::time::sleep_until(self.quiet_since + pause), if !is_committing => WakeReason::Idle,
            Ok(()) = self.config_changes.changed(), if !is_committing => WakeReason::Idle,
        }
    }

    /// Handles the archive writer's answer for the oldest pending message.
    pub(crate) async fn committed(&mut self, answer: Result<Stored, oneshot::error::RecvError>) {
        let Some(oldest) = self.committing.pop_front() else {
            return;
        };
        self.after_commit(&oldest, matches!(answer, Ok(Ok(_))));
        let Committing {
            stanza,
            unstored,
            done,
            ..
        } = oldest;
        match answer {
            Ok(Ok(row)) => {
                if let Some(unstored) = unstored {
                    self.unstored.add(unstored);
                }
                let work = Work::Event(Event::Committed(stanza, row));
                self.handle_job(Job { work, done }).await;
                self.since_trim += 1;
                self.last_message_at = Instant::now();
                self.trim(TRIM_AFTER).await;
            }
            // The message was refused, or the writer stopped without storing it.
            other => {
                if let (Some(done), Ok(refused)) = (done, other) {
                    let _ = done.send(refused);
                }
            }
        }
    }

    /// Handles one job, after loading the room if necessary.
    pub(crate) async fn handle_job(&mut self, Job { work, done }: Job) {
        if matches!(self.state, RoomState::Unloaded(_)) {
            // A closing session forgets its rooms before they get its unavailable presence. Naming it makes `load` readmit it all
            // the same, so that this job is then handled as an ordinary departure.
            let leaver = work.leaver().map(|session| session.key);
            match self.load(leaver).await {
                Ok(effects) => self.finish_loading(effects).await,
                Err(error) => return self.refuse_waiting(vec![Job { work, done }], &error).await,
            }
        }
        let effects = self.reconfigure();
        self.run_all_effects(effects, &mut None).await;
        let is_chat = self.may_overlap(&work) || matches!(work, Work::Event(Event::Committed(..)));
        if let Some(refusal) = self.refuse_banned(&work) {
            return self.run_effects(refusal, done).await;
        }
        let event = match work {
            Work::Event(event) => event,
            Work::MaybeResent(input, own, lineage) => {
                match self.find_original(&input, &lineage).await {
                    Ok(None) => Event::Received(input, own),
                    original => {
                        let out = self.answer_duplicate(&input, original).await;
                        return self.run_effects(out, done).await;
                    }
                }
            }
            Work::Retract(retraction) => {
                let out = Effects(vec![Effect::Retract(retraction)]);
                return self.run_effects(out, done).await;
            }
            Work::RetractPage(order) => {
                Box::pin(self.retract_page(*order)).await;
                return self.run_effects(Effects::default(), done).await;
            }
            Work::Reload => return self.discard_state(),
            delivery_job => {
                let out = self.handle_delivery_job(delivery_job).await;
                return self.run_effects(out, done).await;
            }
        };
        self.handle_event(event, is_chat, done).await;
    }

    /// Checks an event against the rules that need I/O, and then lets the room handle it. `is_chat` is true for ordinary
    /// messages, which change no roles.
    async fn handle_event(
        &mut self,
        event: Event,
        is_chat: bool,
        mut done: Option<oneshot::Sender<Stored>>,
    ) {
        if let Some(refusal) = self.check_policies(&event).await {
            return self.run_effects(refusal, done).await;
        }
        if let Some(refusal) = self.check_assigned_name(&event).await {
            return self.run_effects(refusal, done).await;
        }
        self.look_up_addressee(&event).await;
        // On a join, record whether the client blocks anyone, so that broadcasts can skip the check if it does not.
        let mut joiner = None;
        if let Event::Received(input, _) = &event
            && input.stanza.kind() == Kind::Presence
            && input.stanza.has("x", ns::MUC)
        {
            delivery::note_blocks(&self.shared.cache, &input.from).await;
            self.look_up_deletion(input).await;
            let room = self.room();
            if room.is_some_and(|room| room.occupants().of(input.from.key).is_none()) {
                joiner = Some(input.from.clone());
            }
        }
        let mut out = match &self.state {
            // The event was already queued when the service was disabled.
            _ if self.is_disabled => refuse_while_disabled(&event),
            RoomState::Room(_) => self.apply(event),
            RoomState::Nothing(_) | RoomState::Unloaded(_) => self.without_room(event).await,
        };
        if self.room().is_some() && self.gather(&mut out, joiner, &mut done) {
            return;
        }
        self.run_effects(out, done).await;
        if !is_chat {
            self.check_stored_roles();
        }
    }

    /// Refuses these and all queued jobs after the room failed to load, so that each does not wait for its own failed attempt.
    pub(crate) async fn refuse_waiting(
        &mut self,
        mut jobs: Vec<Job>,
        error: &eider_storage::Error,
    ) {
        let error = storage_error(error);
        for _ in 0..self.jobs.len() {
            jobs.extend(self.jobs.try_recv().ok());
        }
        // A request to close is not refused, but handled next.
        self.deferred_job =
            (jobs.pop_if(|last| matches!(last.work, Work::Close))).or(self.deferred_job.take());
        for Job { work, done } in jobs {
            let mut out = Effects::default();
            if let Some(leaver) = work.leaver() {
                self.note_departure(leaver);
            }
            if self.must_postpone(&work) {
                self.postpone(Job { work, done });
                continue;
            }
            match work {
                Work::Event(Event::Lost(client)) => self.note_departure(&client),
                Work::Event(Event::Received(input, _) | Event::Posted(input)) => {
                    out.refuse(&input, &error)
                }
                Work::Retract(retraction) => out.refuse(&retraction.input, &error),
                // Its first transmission may be in the archive, so the error must not claim that the message was not stored.
                Work::MaybeResent(input, ..) => out.refuse(&input, &unconfirmed()),
                // The client may have missed something that no other job would make the room send, so this is retried.
                work @ (Work::Awake(_)
                | Work::Rejoin(..)
                | Work::RetryLoad
                | Work::Missed(_)
                | Work::Follower(_)) => self.retry_later(work),
                Work::Event(_)
                | Work::Read(..)
                | Work::Absent
                | Work::RetractPage(_)
                | Work::Reload
                | Work::Close => {}
            }
            self.run_effects(out, done).await;
        }
    }

    /// Applies the limits of a reloaded configuration. If the service is now disabled, the effects remove all occupants.
    fn reconfigure(&mut self) -> Effects {
        if !self.config.has_changed().unwrap_or(false) {
            return Effects::default();
        }
        self.config.mark_unchanged();
        let service = self.jid.domain();
        let limits = self.shared.limits(service);
        // `with_host` returns false if no host has this service any more.
        self.is_disabled = !self.shared.with_host(service, |_| true);
        match &mut self.state {
            RoomState::Room(room) if !self.is_disabled => {
                room.limits = limits;
                // The new limits may affect subscriptions, so the followers' rights are checked again before the next event.
                room.followers_checked = false;
            }
            RoomState::Room(_) => return self.apply(Event::SwitchedOff),
            RoomState::Unloaded(_) | RoomState::Nothing(_) => {}
        }
        Effects::default()
    }

    pub(crate) fn apply(&mut self, event: Event) -> Effects {
        let RoomState::Room(room) = &mut self.state else {
            return Effects::default();
        };
        let peers = &self.shared.sessions.peers;
        room.occupants.must_stay_small = !peers.all_support(FeatureLevel::V0_7);
        let was_large = room.occupants.is_large();
        let out = room.apply(event, clock::timestamp());
        // Every row records whom its client knows, and now that is everybody.
        if was_large && !room.occupants.is_large() && self.stored_list.is_current() {
            self.stored_list = StoredList::Stale;
        }
        out
    }

    /// Carries out a job's effects, and then notifies `done`. An effect that finishes later, such as the commit of a message,
    /// takes `done` with it and notifies it then.
    async fn run_effects(&mut self, out: Effects, mut done: Option<oneshot::Sender<Stored>>) {
        self.run_all_effects(out, &mut done).await;
        // A room's absence is not cached, because an operator's command can create it.
        if matches!(self.state, RoomState::Nothing(_)) {
            self.state = RoomState::Unloaded(None);
        }
        if let Some(done) = done {
            let _ = done.send(Ok(None));
        }
    }

    /// Does the periodic work of a quiet room. Returns true if the room was unregistered and the task must exit.
    async fn on_idle(&mut self) -> bool {
        if !matches!(self.state, RoomState::Unloaded(None)) {
            let work = Work::Event(Event::Tick);
            self.handle_job(Job { work, done: None }).await;
        }
        if self.last_message_at.elapsed() >= RESEND_WINDOW {
            self.recent_messages.clear();
            self.unstored.forget_old();
            // No resend is expected any more, so trim even if only one message was added.
            self.trim(0).await;
        }
        self.prune_followers();
        let is_idle = match &self.state {
            RoomState::Room(room) => {
                let is_trimmed = room.config.archived || self.since_trim == 0;
                room.is_idle()
                    && self.followers.is_empty()
                    && is_trimmed
                    && self.stored_list.is_current()
            }
            RoomState::Unloaded(occupants) => occupants.is_none() && self.postponed.is_empty(),
            RoomState::Nothing(_) => true,
        };
        // `forget` unregisters the room from the service. It refuses if a job is queued or about to be sent.
        is_idle && self.shared.forget(&self.jid, &self.jobs)
    }
}

/// The error reply for an event that arrives after the service was disabled.
fn refuse_while_disabled(event: &Event) -> Effects {
    let mut out = Effects::default();
    if let Event::Received(input, _) | Event::Posted(input) = event {
        let error = StanzaError::new(StanzaCondition::RemoteServerNotFound);
        out.refuse(input, &error);
    }
    out
}

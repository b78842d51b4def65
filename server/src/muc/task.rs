//! The task of one room: it loads the room, feeds it what happens, and does what that comes to. One order for all: of what waits
//! for its commit only messages overlap.

use std::collections::{HashMap, VecDeque};
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use eider_storage::{RoomGone, RoomOccupant};
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::stanza::{Kind, MessageType, Stanza};
use futures_util::FutureExt;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use super::catch_up::Lacked;
use super::closing::Inside;
use super::delivery;
use super::duplicates::{Earlier, Sayer, sayer};
use super::moderation::Burial;
use super::notifications::Post;
use super::read_position::Heard;
use super::room::{Ask, Effect, Effects, Event, Frame, Room};
use super::service::Shared;
use super::stored_occupants::Visitors;
use crate::account::message::Message;
use crate::account::writer::Stored;
use crate::clock;
use crate::config::ConfigWatch;
use crate::errors::storage_error;
use crate::sessions::SessionHandle;
use crate::sessions::resumable::Lineage;

/// Messages that wait for their commit at once.
pub(super) const COMMITTING_MAX: usize = 256;
/// A room without anybody is forgotten after this time, and one with somebody is looked at.
const PAUSE: Duration = Duration::from_secs(30);
/// Between attempts to load a room that has occupants.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);
/// For so long a client may send something again, which the archive has to know by then.
const SENT_AGAIN: Duration = Duration::from_secs(5 * 60);
/// Messages after which a room without an archive deletes what nobody is shown any more.
const TRIM_AFTER: u32 = 100;

/// What reaches a room's task.
pub enum What {
    /// Something that happens to the room.
    Event(Event),
    /// A message that its sender may have sent before, and the sessions that it could not resume.
    Again(Ask, Option<Box<Message>>, Lineage),
    /// A client wants to hear everything at once again.
    Awake(Arc<SessionHandle>),
    /// What a client lacks, as it was read from the archive.
    Read(Arc<SessionHandle>, Lacked),
    /// A session is inside by this address and has heard up to this position: see `returning`.
    Back(Arc<SessionHandle>, Jid, i64),
    /// The time of some who have not come back may be over.
    Absent,
    /// What was told to clients of other servers may not have got there.
    Missed(Visitors),
    /// Its slot goes to another home.
    Close,
}

/// The same, and who waits for it.
pub struct Job {
    /// What.
    pub what: What,
    /// Told once it is handled.
    pub done: Option<oneshot::Sender<Stored>>,
}

/// A message on its way into the archive.
pub(super) struct Committing {
    pub(super) answer: oneshot::Receiver<Stored>,
    pub(super) stanza: Stanza,
    pub(super) burial: Burial,
    pub(super) done: Option<oneshot::Sender<Stored>>,
}

/// What is known of the address.
pub(super) enum Known {
    /// Nothing yet, or nothing that is believed any more: then who was inside.
    Unread(Option<Inside>),
    /// There is no room; its name may be held.
    Nothing(Option<RoomGone>),
    /// There is one.
    Room(Box<Room>),
}

enum Next {
    Job(Job),
    Committed(Result<Stored, oneshot::error::RecvError>),
    Visitors,
    Pause,
    Close,
}

/// What follows a step of the task.
enum Step {
    On,
    End,
    /// With who waits for that.
    Close(Option<oneshot::Sender<Stored>>),
}

/// See the module's documentation.
pub struct Task {
    pub(super) shared: Arc<Shared>,
    pub(super) jid: BareJid,
    pub(super) jobs: mpsc::Receiver<Job>,
    pub(super) known: Known,
    pub(super) committing: VecDeque<Committing>,
    /// Waits until all that is committing has been told.
    pub(super) held: Option<Job>,
    /// Tells of a new configuration.
    config: ConfigWatch,
    /// Wakes it for one.
    reloads: ConfigWatch,
    pub(super) since_trim: u32,
    /// When the last message was stored.
    said_at: Instant,
    /// Takes letters, once there was one.
    pub(super) postman: Option<mpsc::UnboundedSender<Post>>,
    /// The host has no rooms any more.
    is_off: bool,
    /// How far everybody was before what is being told.
    pub(super) telling: Option<Heard>,
    /// What clients that may send something again have said before, by their sessions.
    pub(super) earlier: HashMap<Sayer, Vec<Earlier>>,
    /// When to store who of other servers is inside.
    pub(super) note_visitors_at: Option<Instant>,
    /// The granted roles that were stored with them last.
    pub(super) noted_roles: Vec<RoomOccupant>,
    /// Who was inside when the room was given up, until it is loaded again.
    pub(super) given_up: HashMap<Jid, Arc<SessionHandle>>,
    /// When it last began to wait for somebody to come back.
    pub(super) awaits_absent: Option<Instant>,
    /// When it was loaded.
    pub(super) loaded_at: Instant,
}

impl Task {
    /// The task of the room at `jid`.
    pub fn new(shared: Arc<Shared>, jid: BareJid, jobs: mpsc::Receiver<Job>) -> Task {
        Task {
            config: shared.config.clone(),
            reloads: shared.config.clone(),
            shared,
            jid,
            jobs,
            known: Known::Unread(None),
            committing: VecDeque::new(),
            held: None,
            since_trim: 0,
            said_at: Instant::now(),
            postman: None,
            is_off: false,
            telling: None,
            earlier: HashMap::new(),
            note_visitors_at: None,
            noted_roles: Vec::new(),
            given_up: HashMap::new(),
            awaits_absent: None,
            loaded_at: Instant::now(),
        }
    }

    /// Runs until the room is idle or the server stops. A panic costs the room its state in memory: it is loaded again, with who
    /// was inside.
    pub async fn run(mut self) {
        loop {
            match AssertUnwindSafe(self.step()).catch_unwind().await {
                Ok(Step::On) => {}
                Ok(Step::End) => return,
                Ok(Step::Close(done)) => {
                    self.close().await;
                    return drop(done);
                }
                Err(_) => {
                    tracing::error!(room = %self.jid, "a room has panicked; it is loaded again");
                    self.shared.metrics.panics.inc();
                    self.give_up();
                }
            }
        }
    }

    async fn step(&mut self) -> Step {
        match self.next().await {
            Next::Job(Job {
                what: What::Close,
                done,
            }) => return Step::Close(done),
            Next::Job(job) if self.committing.is_empty() || self.overlaps(&job.what) => {
                self.work(job).await;
            }
            Next::Job(job) => self.held = Some(job),
            Next::Committed(answer) => self.committed(answer).await,
            Next::Visitors => self.note_visitors().await,
            Next::Pause if self.pause().await => return Step::End,
            Next::Pause => {}
            Next::Close => return Step::Close(None),
        }
        Step::On
    }

    /// Whether it may be looked at while others wait for their commit: what is said to all, but for the subject, and what takes
    /// back something. What may have been said before may still be among those. A page for a client that is behind needs no
    /// wait either: see [`Task::tell_read`].
    fn overlaps(&self, what: &What) -> bool {
        let ask = match what {
            What::Event(Event::Asked(ask, _)) => ask,
            What::Again(ask, _, failed) if self.earlier.contains_key(&sayer(ask, failed)) => ask,
            What::Read(..) => return true,
            _ => return false,
        };
        ask.stanza.kind() == Kind::Message
            && ask.stanza.message_type() == MessageType::Groupchat
            && ask.stanza.has("body", ns::CLIENT)
            && !ask.stanza.has("retract", ns::RETRACTION)
    }

    /// The room, where it is in memory.
    pub(super) fn room(&mut self) -> Option<&mut Room> {
        match &mut self.known {
            Known::Room(room) => Some(room),
            Known::Unread(_) | Known::Nothing(_) => None,
        }
    }

    async fn next(&mut self) -> Next {
        if self.committing.is_empty()
            && let Some(job) = self.held.take()
        {
            return Next::Job(job);
        }
        let visitors_at = self.note_visitors_at;
        if visitors_at.is_some_and(|at| at <= Instant::now()) {
            return Next::Visitors;
        }
        let may_take = self.held.is_none() && self.committing.len() < COMMITTING_MAX;
        let is_waiting = !self.committing.is_empty();
        let pause = match self.known {
            Known::Unread(Some(_)) => RELOAD_INTERVAL,
            _ => PAUSE,
        };
        let first = self.committing.front_mut();
        let committed = async move {
            match first {
                Some(first) => Pin::new(&mut first.answer).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            answer = committed => Next::Committed(answer),
            job = self.jobs.recv(), if may_take => job.map_or(Next::Close, Next::Job),
            () = self.shared.closing.cancelled(), if !is_waiting => Next::Close,
            () = sleep_until(visitors_at.unwrap_or(self.said_at)), if visitors_at.is_some() => Next::Visitors,
            () = tokio::time::sleep(pause), if !is_waiting => Next::Pause,
            Ok(()) = self.reloads.changed(), if !is_waiting => Next::Pause,
        }
    }

    pub(super) async fn committed(&mut self, answer: Result<Stored, oneshot::error::RecvError>) {
        let Some(next) = self.committing.pop_front() else {
            return;
        };
        self.settle(&next, matches!(answer, Ok(Ok(_))));
        let Committing { stanza, done, .. } = next;
        match answer {
            Ok(Ok(position)) => {
                let what = What::Event(Event::Committed(stanza, position));
                self.work(Job { what, done }).await;
                self.since_trim += 1;
                self.said_at = Instant::now();
                self.trim(TRIM_AFTER).await;
            }
            // A writer that is gone has not stored what it never answered.
            other => {
                if let (Some(done), Ok(refused)) = (done, other) {
                    let _ = done.send(refused);
                }
            }
        }
    }

    pub(super) async fn work(&mut self, job: Job) {
        if matches!(self.known, Known::Unread(_)) {
            let leaver = match &job.what {
                What::Event(Event::Asked(ask, _)) if delivery::is_farewell(&ask.stanza) => {
                    Some(ask.from.key)
                }
                _ => None,
            };
            match self.load(leaver).await {
                Ok(news) => self.carry_all(news, &mut None).await,
                Err(error) => return self.refuse_waiting(job, &error).await,
            }
        }
        let news = self.reconfigure();
        self.carry_all(news, &mut None).await;
        let Job { what, done } = job;
        let is_talk = self.overlaps(&what) || matches!(what, What::Event(Event::Committed(..)));
        if let Some(refusal) = self.refuse_banned(&what) {
            return self.carry_out(refusal, done).await;
        }
        let event = match what {
            What::Event(event) => event,
            What::Again(ask, own, failed) => match self.said_before(&ask, &failed).await {
                Ok(None) => Event::Asked(ask, own),
                known => return self.carry_out(self.repeat(&ask, known), done).await,
            },
            of_clients => {
                let out = self.tell_client(of_clients).await;
                return self.carry_out(out, done).await;
            }
        };
        if let Event::Asked(ask, _) = &event
            && ask.stanza.kind() == Kind::Presence
            && ask.stanza.has("x", ns::MUC)
        {
            delivery::note_blocks(&self.shared.facts, &ask.from).await;
        }
        let client = match &event {
            Event::Asked(ask, _) if ask.stanza.kind() == Kind::Presence => Some(ask.from.clone()),
            _ => None,
        };
        let out = match &self.known {
            // It was on its way when the service was switched off.
            _ if self.is_off => refused(&event),
            Known::Room(_) => self.apply(event),
            Known::Nothing(_) | Known::Unread(_) => self.without_room(event).await,
        };
        // First too: who is told that it is inside has its seat, whichever home dies then.
        if let Some(client) = client.as_ref().filter(|one| one.mailbox.home().is_some()) {
            self.seat_again(client);
        }
        self.carry_out(out, done).await;
        if !is_talk {
            self.roles_changed(client.is_none());
        }
        // An earlier farewell may have taken back what its session has noted since.
        if let Some(client) = client {
            self.seat_again(&client);
        }
    }

    fn seat_again(&self, client: &SessionHandle) {
        if let Known::Room(room) = &self.known
            && let Some(occupant) = room.occupants().of(client.key)
        {
            self.seat(client, &occupant.jid.to_jid(), room.position_of(client.key));
        }
    }

    /// The room cannot be read: all who wait for it by now are told so, not each after a wait of its own.
    async fn refuse_waiting(&mut self, first: Job, error: &eider_storage::Error) {
        let error = storage_error(error);
        let mut jobs = vec![first];
        for _ in 0..self.jobs.len() {
            jobs.extend(self.jobs.try_recv().ok());
        }
        self.held = (jobs.pop_if(|last| matches!(last.what, What::Close))).or(self.held.take());
        for Job { what, done } in jobs {
            let mut out = Effects::default();
            match what {
                What::Event(Event::Asked(ask, _)) if delivery::is_farewell(&ask.stanza) => {
                    self.note_departure(&ask.from);
                }
                What::Event(Event::Lost(client)) => self.note_departure(&client),
                What::Event(Event::Asked(ask, _)) | What::Again(ask, ..) => {
                    out.refuse(&ask, &error);
                }
                // It may lack something that nobody else will make the room tell it.
                what @ (What::Awake(_) | What::Back(..) | What::Missed(_)) => self.later(what),
                What::Event(_) | What::Read(..) | What::Absent | What::Close => {}
            }
            self.carry_out(out, done).await;
        }
    }

    /// Takes the bounds of a new configuration. What everybody inside has to know of it.
    fn reconfigure(&mut self) -> Effects {
        if !self.config.has_changed().unwrap_or(false) {
            return Effects::default();
        }
        self.config.mark_unchanged();
        let service = self.jid.domain();
        let bounds = self.shared.bounds(service);
        self.is_off = !self.shared.with_host(service, |_| true);
        match &mut self.known {
            Known::Room(room) if !self.is_off => room.bounds = bounds,
            Known::Room(_) => return self.apply(Event::SwitchedOff),
            Known::Unread(_) | Known::Nothing(_) => {}
        }
        Effects::default()
    }

    pub(super) fn apply(&mut self, event: Event) -> Effects {
        match self.room() {
            Some(room) => room.apply(event, clock::timestamp()),
            None => Effects::default(),
        }
    }

    async fn carry_out(&mut self, out: Effects, mut done: Option<oneshot::Sender<Stored>>) {
        self.carry_all(out, &mut done).await;
        // Where there is no room, somebody else may make one.
        if matches!(self.known, Known::Nothing(_)) {
            self.known = Known::Unread(None);
        }
        if let Some(done) = done {
            let _ = done.send(Ok(0));
        }
    }

    /// Does what is to be done, and what that leads to. `done` is taken where others tell it.
    async fn carry_all(&mut self, out: Effects, done: &mut Option<oneshot::Sender<Stored>>) {
        let mut queue = VecDeque::from(out.0);
        while let Some(effect) = queue.pop_front() {
            let more = self.carry(effect, &mut queue, done).await;
            queue.extend(more.0);
        }
        if matches!(&self.known, Known::Room(room) if room.is_over()) {
            self.known = Known::Unread(None);
        }
    }

    /// Does one thing, and what can be done with it of those that follow in the queue; what that leads to.
    async fn carry(
        &mut self,
        effect: Effect,
        queue: &mut VecDeque<Effect>,
        done: &mut Option<oneshot::Sender<Stored>>,
    ) -> Effects {
        match effect {
            Effect::Answer(to, stanza) => self.answer(&to, stanza),
            Effect::Show(to, stanza) => {
                if delivery::is_shown(&to, &stanza, &self.shared.facts).await {
                    self.answer(&to, stanza);
                }
            }
            Effect::Send(to, stanza) if stanza.kind() == Kind::Iq => {
                if let Some(event) = delivery::request(&to, stanza) {
                    return self.apply(event);
                }
            }
            // What it looks like itself need not wake a phone.
            Effect::Send(to, stanza)
                if stanza.kind() == Kind::Presence
                    && !delivery::is_farewell(&stanza)
                    && !to.is_awake() =>
            {
                self.put_off(&to);
            }
            Effect::Send(to, stanza) => self.send(&to, stanza),
            Effect::Tell(frame) => return self.tell(&frame).await,
            Effect::Read(to, heard) => self.read_on(to, heard, Duration::ZERO),
            Effect::Commit(stanza, _, false) if self.committing.is_empty() => {
                return self.apply(Event::Committed(stanza, 0));
            }
            Effect::Commit(stanza, from, is_kept) => {
                self.commit(stanza, from, is_kept, Burial::default(), done.take());
            }
            Effect::Store(change, lasting) => return self.store(&change, lasting).await,
            Effect::Post(letter) => self.post_all(*letter, queue, done.take()),
            Effect::Account(ask, account, from) => {
                let shared = self.shared.clone();
                let work = async move { shared.ask_account(&ask, account, from).await };
                aside(work, done.take());
            }
            Effect::Archive(ask, senders) => {
                if let Known::Room(room) = &self.known {
                    let (shared, id) = (self.shared.clone(), room.id());
                    let work = async move { shared.read_archive(&ask, id, senders).await };
                    aside(work, done.take());
                }
            }
            Effect::Card(ask) => {
                if let Known::Room(room) = &self.known {
                    let (shared, id) = (self.shared.clone(), room.id());
                    aside(async move { shared.show_card(&ask, id).await }, done.take());
                }
            }
            Effect::Retract(retraction) => return self.retract(*retraction, done).await,
            Effect::Report(said, position, at) => return self.report(&said, position, at).await,
        }
        Effects::default()
    }

    /// Tells everybody inside.
    async fn tell(&mut self, frame: &Frame) -> Effects {
        self.inform_heir(frame);
        let Known::Room(room) = &mut self.known else {
            return Effects::default();
        };
        let before = room.note(frame);
        self.telling = Some(before);
        let late = delivery::tell(room, frame, &self.shared.facts, &self.shared.metrics).await;
        let mut out = Effects::default();
        for late in late {
            out.0.extend(self.tell_late(late, frame, before).await.0);
        }
        self.telling = None;
        out
    }

    /// Nothing has happened for a while. True where the room is forgotten.
    async fn pause(&mut self) -> bool {
        if !matches!(self.known, Known::Unread(None)) {
            let what = What::Event(Event::Tick);
            self.work(Job { what, done: None }).await;
        }
        if self.said_at.elapsed() >= SENT_AGAIN {
            self.earlier.clear();
            self.trim(0).await;
        }
        let is_idle = match &self.known {
            Known::Room(room) => {
                let is_trimmed = room.config.archived || self.since_trim == 0;
                room.is_idle() && is_trimmed
            }
            Known::Unread(inside) => inside.is_none(),
            Known::Nothing(_) => true,
        };
        is_idle && self.shared.forget(&self.jid, &self.jobs)
    }
}

/// Does what takes time while the room goes on.
fn aside(work: impl Future<Output = ()> + Send + 'static, done: Option<oneshot::Sender<Stored>>) {
    tokio::spawn(async move {
        work.await;
        if let Some(done) = done {
            let _ = done.send(Ok(0));
        }
    });
}

/// What is answered where there are no rooms any more.
fn refused(event: &Event) -> Effects {
    let mut out = Effects::default();
    if let Event::Asked(ask, _) = event {
        let error = StanzaError::new(StanzaCondition::RemoteServerNotFound);
        out.refuse(ask, &error);
    }
    out
}

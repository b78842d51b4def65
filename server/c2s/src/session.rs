//! A client session: a bound resource, its state, and the task that owns both.
//!
//! With stream management, the task outlives its stream. All its events are polled in one place, `Session::poll`, so that reading
//! from the client and writing to it never block each other.
//!
//! Stanzas from the client wait in the *inbox* until they are handled. Other tasks put stanzas for the client, and commands for
//! the session (`Control`), into its mailbox.
//!
//! The session updates its mirror before it writes to the client, so that the mirror has counted every stanza that the client has.

mod acks;
mod deadlines;
mod deliver;
mod end;
mod fetch;
mod following;
mod frames;
mod gaps;
mod hibernation;
mod mirror;
mod mirror_progress;
mod offline_delivery;
mod process_inbox;
mod resume;
mod stream_transfer;
mod subscriptions;
mod timers;

use std::collections::VecDeque;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use eider_base::metrics::{HostCounters, Metrics};
use eider_base::tasks;
use eider_base::trace::Tracer;
use eider_config::{Action, Config, ConfigWatch, Feature, ListenerKind};
use eider_core::messages::writer::Writer;
use eider_core::presence::Presence;
use eider_core::sessions::control::{Control, MovePreparation, Resume};
use eider_core::sessions::mailbox::Queued;
use eider_core::sessions::resends::Resends;
use eider_core::sessions::resumable::Resumables;
use eider_core::sessions::{SessionHandle, Sessions};
use eider_net::access::overload::CatchingUp;
use eider_net::access::{Class, Meter, Policy};
use eider_net::stream::client_stream::ClientStream;
use eider_net::stream::{Identity, limits_after_login};
use eider_storage::{AccountId, Storage};
use eider_xmpp::error::{StreamCondition, StreamError};
pub use end::{SessionEnd, after_panic};
use tokio::time::{Instant, Sleep};
use tokio_util::sync::CancellationToken;

use crate::bind;
use crate::catch_up::CatchUp;
use crate::client_state::ClientState;
use crate::inbox::Inbox;
use crate::login_reads::LoginReads;
use crate::router::Router;
use crate::saved::{Orphaned, Restored};
use crate::saver::Saver;
use crate::stream_management::StreamManagement;
use crate::ticks::Ticks;

/// The parts of the server that all sessions share.
pub struct SessionParts {
    pub config: ConfigWatch,
    pub router: Arc<Router>,
    pub sessions: Arc<Sessions>,
    pub accounts: Arc<eider_core::account::cache::AccountCache>,
    /// The sessions that can be resumed, by id.
    pub resumables: Arc<Resumables>,
    pub bind_queues: Arc<crate::bind::BindQueues>,
    /// Handles presence, for example when a session ends.
    pub presence: Arc<Presence>,
    pub storage: Arc<dyn Storage>,
    pub last_logins: eider_core::account::last_login::LastLogins,
    /// Makes the ids of archived messages.
    pub stanza_ids: Arc<eider_core::messages::stanza_ids::StanzaIds>,
    /// Saves sessions for the next start or the next home.
    pub saver: Saver,
    pub login_reads: LoginReads,
    /// The archive writer, which also stores which debts are paid.
    pub writer: Writer,
    /// Reads offline messages from storage.
    pub catch_up: Arc<crate::catch_up::OwedMessages>,
    /// Traffic classes.
    pub policy: Arc<Policy>,
    pub metrics: Arc<Metrics>,
    /// Records stanzas for `eider trace`.
    pub tracer: Tracer,
    /// Cancelled when the server starts to close its sessions for a shutdown.
    pub draining: CancellationToken,
    /// Detects messages that a client sends twice.
    pub resends: Arc<Resends>,
    /// Delays work that can wait, such as receipts, so that sessions do it at the same time.
    pub ticks: Ticks,
}

/// The state of one bound resource. Only the session's own task uses it; other tasks use its `SessionHandle`.
pub struct Session {
    parts: Arc<SessionParts>,
    handle: Arc<SessionHandle>,
    identity: Identity,
    stream: Option<Box<ClientStream>>,
    inbox: Inbox,
    catching_up: CatchingUp,
    host_counters: Arc<HostCounters>,
    sm: Option<Box<StreamManagement>>,
    client_state: ClientState,
    /// Set while owed messages are read from storage.
    catch_up: Option<Box<CatchUp>>,
    /// Whether the last presence made this resource a recipient of its account's messages.
    was_taking_messages: bool,
    /// Live stanzas that wait behind the owed messages, and markers for messages that were left in storage.
    behind_catch_up: VecDeque<Queued>,
    /// Without stream management: debts that are paid once the stream is written up to a byte offset, as (offset, debt).
    paid_when_written: VecDeque<(u64, i64)>,
    acks: acks::Acks,
    /// A new stream that waits to resume this session.
    pending_resume: Option<Box<(ClientStream, Resume)>>,
    /// Whether the session must finish its inbox and stop, for a shutdown or a slot move.
    draining: bool,
    /// Set while the session's slot is about to move. Nothing is read from the client then.
    pending_move: Option<Box<MovePreparation>>,
    /// The state that was last sent to the session's mirror.
    mirrored: Option<Box<mirror::Mirrored>>,
    /// Set if the session was restored from its mirror after a failover, until the client resumes.
    orphaned: Option<Orphaned>,
    /// [`Restored::reachable_count`], until the client returns.
    reachable_count: Option<u32>,
    /// Tracks whether the session has missed stanzas, which rules out a resumption.
    gaps: gaps::Gaps,
    /// Set while the session is disconnected and its device has push notifications.
    wake_reasons: Option<hibernation::WakeReasons>,
    /// Since when the session has been waiting for a stream.
    detached_at: Option<Instant>,
    /// How long a hibernating session had been disconnected when it was restored.
    prior_wait: Duration,
    /// Set for the first seconds after the login, in which the client is asked at once to acknowledge owed messages.
    is_recent_login: bool,
    /// The number of stanzas that were taken up from the inbox while the unacknowledged answers to the client's requests were at
    /// the limit `queue_bytes`. The client's next acknowledgement resets it. If it exceeds `inbox_stanzas`, the client keeps
    /// sending without taking its answers, and the session ends.
    started_over_limit: usize,
    /// The traffic meter of the last stream, kept while the session is disconnected.
    meter: Option<Box<Meter>>,
    limits: SessionLimits,
    bound_at: Instant,
    timer: Pin<Box<Sleep>>,
    deadlines: deadlines::Deadlines,
}

/// A copy of the configuration values that a session needs for every stanza.
#[derive(Debug, Clone, Copy)]
struct SessionLimits {
    inbox_stanzas: usize,
    inbox_bytes: usize,
    queue_bytes: usize,
    /// The server sends `<r/>` after this many stanzas, or after `request_bytes` bytes.
    request_stanzas: u32,
    request_bytes: usize,
}

impl SessionLimits {
    fn new(config: &Config) -> SessionLimits {
        SessionLimits {
            inbox_stanzas: config.limits.session_inbox_stanzas as usize,
            inbox_bytes: config.limits.session_inbox_bytes as usize,
            queue_bytes: config.limits.session_queue_bytes as usize,
            request_stanzas: config.stream_management.request_stanzas,
            request_bytes: config.stream_management.request_bytes as usize,
        }
    }
}

impl Session {
    /// Creates a session that has just been bound on `stream`.
    pub fn new(
        parts: Arc<SessionParts>,
        handle: Arc<SessionHandle>,
        identity: Identity,
        stream: ClientStream,
    ) -> Box<Session> {
        let mut session = Session::without_stream(parts, handle, identity);
        session.attach(stream);
        session.is_recent_login = true;
        // The configuration may have been reloaded since the login.
        session.apply_config();
        session.check_host();
        session.after_presence();
        session
    }

    /// Restores a saved session, which then waits for its client to resume.
    pub fn restored(parts: Arc<SessionParts>, restored: Restored) -> Box<Session> {
        let account = restored.handle.bare.clone();
        let identity = Identity {
            account,
            mechanism: restored.mechanism,
            anonymous: restored.handle.account.is_none(),
        };
        let mut session = Session::without_stream(parts, restored.handle, identity);
        session.was_taking_messages = session.handle.takes_messages();
        session.sm = Some(Box::new(restored.sm));
        session.orphaned = restored.orphaned;
        session.reachable_count = Some(restored.reachable_count);
        session.prior_wait = restored.waited;
        // Push notifications need to know how far the client has acknowledged.
        session.note_progress();
        let mut meter = Meter::new(session.traffic_class(None), std::time::Instant::now());
        meter.add_totals(restored.sent);
        session.meter = Some(Box::new(meter));
        let about = &session.handle.about;
        about.stream_management.store(true, Ordering::Relaxed);
        about.resumable.store(true, Ordering::Relaxed);
        session.start_waiting();
        if restored.mirrored.is_some() {
            // The failed home may have accepted messages that never reached the mirror.
            session.check_failover();
        }
        session.begin_mirror();
        // Messages that arrived during the shutdown are owed, but are not in the saved queue.
        let is_settled = (session.parts.sessions).with(session.handle.bare.as_str(), |entry| {
            entry.is_some_and(|entry| entry.ledger.is_settled())
        });
        if !is_settled {
            session.start_catch_up();
        }
        session.check_host();
        session
    }

    /// Attaches the stream. Its stanzas have this session as their sender from now on (RFC 6120 §8.1.2.1).
    fn attach(&mut self, mut stream: ClientStream) {
        stream.context.sender = self.handle.full.to_full();
        self.stream = Some(Box::new(stream));
        self.detached_at = None;
    }

    /// Makes the session end on its first poll if a reload since the login has removed its host or denies that login.
    fn check_host(&self) {
        if !self.is_host_configured() || self.is_login_denied() {
            let _ = self.handle.mailbox.control(Control::Reconfigured);
        }
    }

    /// Whether an access rule would refuse this session's connection or login now. Without a known address, the next resumption
    /// decides. The rules for web listeners need a stream, because the client can resume on any listener.
    fn is_login_denied(&self) -> bool {
        let subject = self.identity.subject(self.handle.peer());
        let policy = &self.parts.policy;
        let stream = self.stream.as_ref();
        let is_on_web_listener = stream.is_some_and(|stream| stream.is_on_web_listener);
        subject.address.is_some_and(|address| {
            policy.denial(ListenerKind::C2s, address).is_some()
                || (is_on_web_listener && policy.denial(ListenerKind::Web, address).is_some())
                || !policy.allows(Action::Login, &subject)
        })
    }

    /// Whether the session's host is still configured.
    fn is_host_configured(&self) -> bool {
        let config = self.parts.config.borrow();
        config.host(self.handle.bare.domain()).is_some()
    }

    fn without_stream(
        parts: Arc<SessionParts>,
        handle: Arc<SessionHandle>,
        identity: Identity,
    ) -> Box<Session> {
        let now = Instant::now();
        let config = parts.config.borrow().clone();
        let limits = SessionLimits::new(&config);
        let host = config.host(handle.bare.domain());
        // On a host without presence, no client can make itself available, so every resource starts that way.
        if host.is_some_and(|host| !host.has(Feature::Presence)) {
            handle.set_available();
        }
        Box::new(Session {
            host_counters: parts.metrics.host(handle.bare.domain()),
            handle,
            identity,
            stream: None,
            inbox: Inbox::default(),
            catching_up: CatchingUp::default(),
            sm: None,
            client_state: ClientState::default(),
            catch_up: None,
            was_taking_messages: false,
            behind_catch_up: VecDeque::new(),
            paid_when_written: VecDeque::new(),
            acks: acks::Acks::default(),
            pending_resume: None,
            draining: false,
            pending_move: None,
            mirrored: None,
            orphaned: None,
            reachable_count: None,
            gaps: gaps::Gaps::default(),
            wake_reasons: None,
            detached_at: Some(now),
            prior_wait: Duration::ZERO,
            is_recent_login: false,
            started_over_limit: 0,
            meter: None,
            limits,
            bound_at: now,
            timer: Box::pin(tokio::time::sleep_until(now)),
            deadlines: deadlines::Deadlines::new(now),
            parts,
        })
    }

    /// Runs the session until it ends.
    pub async fn run(mut self: Box<Self>) {
        let end = std::future::poll_fn(|cx| self.poll(cx)).await;
        // Boxed, so that a running session does not reserve memory for this future.
        Box::pin(self.finish(end)).await;
    }

    /// Makes the session end without reading anything, because it was bound too late to be served here.
    pub fn drain(&mut self) {
        self.draining = true;
    }

    /// The handle through which other tasks reach this session.
    pub fn handle(&self) -> Arc<SessionHandle> {
        self.handle.clone()
    }

    fn account(&self) -> Option<AccountId> {
        self.handle.account
    }

    /// Repeats all steps until none makes progress, then polls the timer.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<SessionEnd> {
        // While this task runs, senders need not wake it.
        self.handle.mailbox.awake();
        if let Some(stream) = self.stream.as_mut() {
            // An earlier poll may have found the socket empty and set this flag to skip further reads. New data may have arrived.
            stream.read_later = false;
        }
        loop {
            // While a confirmation from the mirror is outstanding, `ready!` returns and the whole session pauses. `poll_mirror`
            // yields true when the confirmation has just arrived. The output that waited for it is then written at once, before
            // the steps below add output that the mirror does not have yet.
            if std::task::ready!(self.poll_mirror(cx))
                && let Progress::End(end) = self.write(cx)
            {
                return Poll::Ready(end);
            }
            let mut progressed = false;
            // Each step feeds the later ones, so most stanzas need only one round.
            for step in [
                Session::poll_read,
                Session::poll_inbox,
                Session::poll_mail,
                Session::poll_catch_up,
                Session::poll_gaps,
                |session: &mut Session, _: &mut Context<'_>| session.write_acknowledgements(),
                Session::poll_write,
            ] {
                match step(self, cx) {
                    Progress::None => {}
                    Progress::Some => progressed = true,
                    Progress::End(end) => return Poll::Ready(end),
                }
            }
            if progressed {
                continue;
            }
            match self.poll_timer(cx) {
                Progress::None => return Poll::Pending,
                Progress::Some => {}
                Progress::End(end) => return Poll::Ready(end),
            }
        }
    }

    /// Applies the current configuration: limits, traffic class and keepalive times.
    fn apply_config(&mut self) {
        let config = self.parts.config.borrow().clone();
        self.limits = SessionLimits::new(&config);
        self.handle.mailbox.set_limit(self.limits.queue_bytes);
        let address = self.stream.as_ref().map(|stream| stream.peer.ip());
        let class = self.traffic_class(address);
        if let Some(stream) = self.stream.as_mut() {
            stream.set_limits(limits_after_login(&config));
            stream.meter().set_class(class);
            self.handle.set_weight(stream.weight());
        }
        if !self.host_has(Feature::ClientState) {
            // The host does not offer client state indication, so treat the client as active and stop holding stanzas back.
            self.activate();
        }
        self.wake_at(Instant::now());
    }

    /// The client's traffic class, for a connection from this address.
    fn traffic_class(&self, address: Option<IpAddr>) -> Arc<Class> {
        self.parts.policy.class(&self.identity.subject(address))
    }

    /// Empties the mailbox. Catch-up commands are handled first, then stanzas, then the other commands.
    fn poll_mail(&mut self, cx: &mut Context<'_>) -> Progress {
        let held_bytes = self.all_held_bytes();
        // The session is *congested* if much of its output is not written yet. It then normally takes no more stanzas. The
        // exception is a session that must finish its inbox even if the client reads nothing, as in a shutdown or before a
        // resumption. For a slot move, that exception ends once the inbox is empty, because a slow client gets its remaining
        // stanzas from the next home.
        let is_ready_to_move = self.pending_move.is_some() && self.inbox.is_empty();
        if self.is_congested() && (is_ready_to_move || !self.must_finish_inbox()) {
            // Commands are still handled. Stanzas stay in the mailbox, which is bounded.
            return self.poll_controls(cx, held_bytes);
        }
        let Poll::Ready(mail) = self.handle.mailbox.poll_take(cx, held_bytes) else {
            return Progress::None;
        };
        let (catch_ups, controls): (Vec<_>, Vec<_>) = mail
            .controls
            .into_iter()
            .partition(|control| matches!(control, Control::CatchUp));
        // Start the catch-up first, so that live stanzas queued after the command follow the owed messages.
        self.handle_controls(catch_ups);
        for queued in mail.stanzas {
            match queued {
                Queued::Stanza(delivery) => self.deliver(delivery),
                Queued::Owed(position) => self.on_left_in_storage(position),
            }
        }
        let metrics = &self.parts.metrics;
        metrics.refused_times("session_queue_bytes", mail.refused);
        self.request_acknowledgement();
        // The mailbox dropped presence or pubsub events while it was full, and now has room to get them again. The mirror does
        // not record that they must be resent, so it has counted them as a gap. `changed` makes the session send its state to the
        // mirror again, without that gap.
        if mail.missed.any() {
            self.parts.presence.resend_missed(&self.handle, mail.missed);
            self.handle.changed();
        }
        self.handle_controls(controls)
    }

    fn poll_controls(&mut self, cx: &mut Context<'_>, held_bytes: usize) -> Progress {
        match self.handle.mailbox.poll_controls(cx, held_bytes) {
            Poll::Ready(controls) => self.handle_controls(controls),
            Poll::Pending => Progress::None,
        }
    }

    /// Handles all commands, even after one that ends the session, so that a stream waiting to resume gets its answer.
    fn handle_controls(&mut self, controls: Vec<Control>) -> Progress {
        let results = controls
            .into_iter()
            .map(|control| self.handle_control(control));
        results.fold(Progress::Some, |first, next| match first {
            Progress::End(_) => first,
            _ => next,
        })
    }

    fn handle_control(&mut self, control: Control) -> Progress {
        match control {
            Control::Replaced => return Progress::End(SessionEnd::Replaced),
            Control::Evict if self.stream.is_none() && self.pending_resume.is_none() => {
                return Progress::End(SessionEnd::Evicted);
            }
            Control::Evict => {}
            Control::Kick(kick) => return Progress::End(SessionEnd::Kicked(kick)),
            Control::Overflow => return Progress::End(SessionEnd::Overflow),
            // The client has given this stream up, and is resuming on a new one.
            Control::Resume(late)
                if self.pending_resume.is_some() && matches!(late.1, Resume::Carried(_)) =>
            {
                resume::refuse(late.0, None);
            }
            Control::Resume(resume) => {
                // The resumption waits for the result of this check.
                self.check_replay(&resume.1);
                if let Some(earlier) = self.pending_resume.replace(resume) {
                    tasks::spawn(bind::superseded(earlier.0));
                }
            }
            Control::Reconfigured if !self.is_host_configured() => {
                return Progress::End(SessionEnd::HostGone);
            }
            Control::Reconfigured if self.is_login_denied() => {
                let text = "login is not allowed by the access rules";
                return self
                    .end_with_error(StreamError::with_text(StreamCondition::NotAuthorized, text));
            }
            Control::Reconfigured => self.apply_config(),
            Control::CatchUp => self.restart_catch_up(),
            Control::Drain => self.draining = true,
            Control::PrepareMove(pending_move) => self.pending_move = Some(pending_move),
            Control::CancelMove => self.pending_move = None,
        }
        Progress::Some
    }

    /// Ends the session with a stream error that the client caused.
    fn end_with_error(&self, error: StreamError) -> Progress {
        Progress::End(SessionEnd::Violated(error))
    }
}

/// The result of one step of [`Session::poll`].
enum Progress {
    /// Nothing to do until woken.
    None,
    /// The step made progress, so all steps must run again.
    Some,
    /// The session is over.
    End(SessionEnd),
}

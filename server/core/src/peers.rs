//! Messages between the members of a cluster, and the check whether an account, room or domain is served locally.
//!
//! Work for an account, room or domain on another member is sent there as a peer message (`messages.rs`). The message waits in
//! its slot's gate (`slot_queues.rs`), and travels over the channel to the home (`channel.rs`). There it is handled in its
//! sender's lane (`receiving.rs`, `lanes.rs`). A single server has no peers, and every name is local.

mod channel;
#[cfg(test)]
mod encoding_tests;
mod frame;
mod host_slots;
mod host_traffic;
mod lanes;
pub mod messages;
mod mirror_dedup;
mod nodes;
mod open_slots;
pub mod payload;
mod protocol;
mod receiving;
mod reply;
mod slot_changes;
mod slot_queues;
mod successors;
mod takeovers;
#[cfg(test)]
mod tests;
mod traffic;
mod versions;

use std::collections::{HashMap, VecDeque};
use std::marker::PhantomData;
use std::sync::atomic::{AtomicI64, AtomicU32, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use channel::Channel;
pub use channel::Pipe;
use eider_base::metrics::Metrics;
use eider_base::slots::{Run, Slot, View};
use eider_base::tasks;
use eider_config::ConfigWatch;
use eider_storage::Timestamp;
use eider_xmpp::jid::Jid;
use foldhash::fast::RandomState;
use frame::Frame;
use futures_util::future::join_all;
use host_slots::HostSlots;
use lanes::{LaneGuard, Lanes};
pub use mirror_dedup::Repeats;
pub use open_slots::{BindingGuard, SlotGuard};
use open_slots::{LocalSlots, State};
use parking_lot::{Mutex, RwLock};
use protocol::Route;
pub use protocol::{Encode, Handle, PeerMessage};
pub use receiving::{Arrival, MessageHandler, Push, Receipt, Source};
use receiving::{QueuedRequest, Reading, Rejections};
use reply::Reply;
pub use reply::{ReplyKind, Verdict};
use slot_queues::{GateOutput, Gates, Waiter, Waiting};
pub use successors::{MirrorUrgency, Successor};
pub use takeovers::Takeovers;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use traffic::TrafficCounts;
pub use versions::FeatureLevel;

use crate::destination::{Destination, is_served};
use crate::spec::Component;

/// The limit for all unanswered messages. Beyond it, new messages fail.
const PENDING_BYTES: usize = 64 * 1024 * 1024;
/// Beyond this many unanswered bytes, senders of many messages (*bulk senders*) wait for each answer.
const BUSY_BYTES: usize = 1024 * 1024;
/// The timeout for answers that the caller can do without, because the message arrives in order anyway.
pub const SHORT_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for the answers to a message that is sent to all runs.
const ASK_ALL_TIMEOUT: Duration = Duration::from_secs(5);

/// Opens a connection to a run, if it is reachable now.
pub type Connect = Box<dyn Fn(Run) -> Option<Box<dyn Pipe>> + Send + Sync>;

/// This run's state for one other run.
#[derive(Default)]
struct Peer {
    channel: Arc<Channel>,
    reading: tokio::sync::Mutex<Reading>,
    /// The stanzas most recently sent to that run in updates of session backups (mirrors), so that they need not be sent twice.
    repeats: Mutex<Repeats>,
    /// Requests for slots that are assigned to this run in the peer's newer view. They are held until this run's view catches up.
    early_requests: Mutex<HashMap<Slot, VecDeque<QueuedRequest>, RandomState>>,
}

struct Shared {
    own: Run,
    /// The hash key of the cluster's slots.
    key: u64,
    host_slots: HostSlots,
    config: ConfigWatch,
    metrics: Arc<Metrics>,
    connect: Connect,
    /// The current view. It is changed only while `gates` is locked.
    view: watch::Sender<Arc<View>>,
    /// Held from before the handler learns of a new view until that view is published.
    view_switch: Mutex<()>,
    local_slots: LocalSlots,
    gates: Mutex<Gates>,
    /// `None` marks a dead run.
    peers: RwLock<HashMap<Run, Option<Arc<Peer>>, RandomState>>,
    lanes: Arc<Lanes>,
    /// Counts which accounts and rooms cause the most peer messages.
    traffic: Mutex<TrafficCounts>,
    /// Limits the log lines about messages that cannot be decoded.
    rejections: Mutex<Rejections>,
    handler: OnceLock<Weak<dyn MessageHandler>>,
    /// The lowest [`FeatureLevel`] of all members.
    common_level: AtomicU32,
    /// The value for [`Source::repeated`]: the earliest time, in microseconds, at which a repeated message can have been sent.
    repeated_since_micros: AtomicI64,
    /// When this run last took over the slots of a dead run, and the time that [`Peers::inherited`] then returns.
    last_takeover: Mutex<Option<(Instant, Timestamp)>>,
    /// Cancelled when this run starts to refuse requests because it is stopping.
    stopping: CancellationToken,
}

impl Shared {
    fn handler(&self) -> Option<Arc<dyn MessageHandler>> {
        self.handler.get()?.upgrade()
    }

    fn channel(&self, run: Run) -> Option<Arc<Channel>> {
        Some(self.peers.read().get(&run)?.as_ref()?.channel.clone())
    }

    /// The slot of the message's author: the account or room on whose behalf it is sent.
    fn slot_of_author(&self, route: &Route<'_>) -> Option<Slot> {
        route.author.map(|name| self.slot(name))
    }

    /// Whether a slot is closed for a move, but still assigned to this run.
    fn is_moving_away(&self, slot: Slot) -> bool {
        !self.local_slots.of(slot).is_at_least(State::Leaving)
            && self.view.borrow().home(slot) == self.own
    }

    fn with_gates<R>(&self, work: impl FnOnce(&mut Gates, &View) -> R) -> R {
        let mut gates = self.gates.lock();
        work(&mut gates, &self.view.borrow())
    }
}

impl GateOutput for Shared {
    fn send(&self, run: Run, frame: &Frame) {
        if let Some(channel) = self.channel(run) {
            channel.send(frame);
        }
    }

    /// Records whether the slot's gate has messages, which local work must not overtake. `Peers::is_busy` is unrelated.
    fn is_busy(&self, slot: Slot, is_busy: bool) {
        self.local_slots
            .of(slot)
            .is_busy
            .store(is_busy, Ordering::SeqCst);
    }
}

/// The reply to a message of type `M`, or `None` if it failed or its outcome is unknown.
pub type Outcome<M> = Option<<<M as PeerMessage>::Reply as ReplyKind>::Value>;

/// A pending reply of kind `K`.
pub struct Answer<K = ()> {
    reply: oneshot::Receiver<Reply>,
    /// Whether the slot of the message's author is moving. Waiting for this answer would then delay the move, during which all
    /// sessions of the slot are paused. The answer may itself be waiting for the move.
    delays_slot_move: bool,
    kind: PhantomData<fn() -> K>,
}

impl<K: ReplyKind> Answer<K> {
    /// Waits for the reply. `None` if the message failed or its outcome is unknown.
    pub async fn get(self) -> Option<K::Value> {
        K::decode(self.reply.await.ok()?)
    }
}

fn reply_channel() -> (Waiter, oneshot::Receiver<Reply>) {
    let (sender, receiver) = oneshot::channel();
    (Box::new(|reply| drop(sender.send(reply))), receiver)
}

/// Waits until other members have handled these messages, so that their effects come before the caller's next step, as on a single
/// server. The wait has a short timeout, and is skipped if the sender's slot is moving. The messages arrive anyway.
pub async fn handled<K>(answers: impl IntoIterator<Item = Answer<K>>) {
    let mut answers = answers
        .into_iter()
        .filter(|answer| !answer.delays_slot_move)
        .peekable();
    if answers.peek().is_some() {
        let replies: Vec<_> = answers.map(|answer| answer.reply).collect();
        let all = async {
            for reply in replies {
                let _ = reply.await;
            }
        };
        let _ = timeout(SHORT_TIMEOUT, all).await;
    }
}

/// A handle for pushing stanzas to the mailboxes of sessions on another run.
pub struct Mailboxes(Arc<Channel>);

impl Mailboxes {
    /// Queues a stanza for the session `key`. `origin` is the stanza's encoded `Origin`, `is_requested` says whether it answers
    /// the session's own request, and `position` is its place in a room's archive, or 0. Returns false if the backlog is too
    /// large.
    pub fn put(
        &self,
        key: u64,
        origin: u8,
        is_requested: bool,
        position: i64,
        stanza: &Bytes,
    ) -> bool {
        self.0.put(key, origin, is_requested, position, stanza)
    }

    pub fn flush(&self) {
        self.0.flush();
    }
}

/// The interface through which the server talks to other homes. The default is that of a single server. Cheap to clone.
#[derive(Clone, Default)]
pub struct Peers(Option<Arc<Shared>>);

impl Peers {
    /// Creates the peers of the run `own`, which serves no slots yet. `key` is the hash key of the cluster's slots.
    pub fn new(
        own: Run,
        key: u64,
        config: ConfigWatch,
        metrics: Arc<Metrics>,
        connect: Connect,
    ) -> Peers {
        let shared = Arc::new(Shared {
            own,
            key,
            host_slots: HostSlots::default(),
            config,
            metrics,
            connect,
            view: watch::Sender::default(),
            view_switch: Mutex::default(),
            local_slots: LocalSlots::default(),
            gates: Mutex::default(),
            peers: RwLock::default(),
            lanes: Arc::default(),
            traffic: Mutex::new(TrafficCounts::new(Instant::now())),
            rejections: Mutex::default(),
            handler: OnceLock::new(),
            common_level: AtomicU32::new(FeatureLevel::OLDEST.0),
            repeated_since_micros: AtomicI64::new(0),
            last_takeover: Mutex::default(),
            stopping: CancellationToken::new(),
        });
        tasks::spawn(slot_changes::sweep(Arc::downgrade(&shared)));
        Peers(Some(shared))
    }

    /// Sets the handler of incoming messages. Call it once, before any slot opens. Only a weak reference is kept.
    pub fn open(&self, handler: &Arc<dyn MessageHandler>) {
        if let Some(shared) = &self.0 {
            assert!(
                shared.handler.set(Arc::downgrade(handler)).is_ok(),
                "set once"
            );
        }
    }

    /// Whether this server is a member of a cluster.
    pub fn is_member(&self) -> bool {
        self.0.is_some()
    }

    /// Whether `run` is this process. Always true on a single server.
    pub fn is_own(&self, run: Run) -> bool {
        self.0.as_ref().is_none_or(|shared| shared.own == run)
    }

    /// Subscribes to the view of which run serves each slot. `None` on a single server.
    pub fn views(&self) -> Option<watch::Receiver<Arc<View>>> {
        Some(self.0.as_ref()?.view.subscribe())
    }

    /// The slot of a remote server's domain. A component's domain has the keeper's slot.
    pub fn slot_of_domain(&self, domain: &str) -> Slot {
        match &self.0 {
            Some(shared) if shared.config.borrow().component(domain).is_none() => {
                Slot::of_domain(shared.key, domain)
            }
            _ => Slot::KEEPER,
        }
    }

    /// The name that determines an address's slot, and that slot. The name is an account, a room, a remote domain, or a host with
    /// `keep_together`, whose accounts, rooms and nodes share one slot. `None` on a single server, and for any other local
    /// address without a localpart.
    pub fn named(&self, address: &Jid) -> Option<(String, Slot)> {
        let (name, domain) = (address.bare_str(), address.domain());
        if !is_served(&self.0.as_ref()?.config.borrow(), address) {
            return Some((domain.to_owned(), self.slot_of_domain(domain)));
        }
        if self.0.as_ref()?.config.borrow().keeps_together(name) {
            return Some((name.to_owned(), self.slot(name)));
        }
        // An address at a service other than rooms has no slot of its own, so the keeper's slot is reported for it.
        let slot = self.slot_at(address).unwrap_or(Slot::KEEPER);
        address.localpart().map(|_| (name.to_owned(), slot))
    }

    /// The slot whose home handles stanzas for a local address. `None` if any member can handle them.
    fn slot_at(&self, to: &Jid) -> Option<Slot> {
        let shared = self.0.as_ref()?;
        match Destination::of(&shared.config.borrow(), to) {
            Destination::Account(_) | Destination::Component(Component::Rooms, _) => {
                to.localpart().map(|_| self.slot(to.bare_str()))
            }
            Destination::Server(_) | Destination::Component(..) | Destination::Remote => None,
        }
    }

    /// Returns a guard that keeps the slot of an address on this member, so that the caller can do its work locally.
    ///
    /// # Errors
    /// The slot, if the work must be sent to its home as a peer message. That includes a local slot with unanswered messages,
    /// which must not be overtaken.
    pub fn enter(&self, to: &Jid) -> Result<SlotGuard, Slot> {
        let slot = self.slot_at(to);
        slot.map_or(Ok(SlotGuard::default()), |slot| self.enter_slot(slot))
    }

    /// Like [`Peers::enter`], for a slot.
    ///
    /// # Errors
    /// The slot, if the work must be sent to its home as a peer message.
    pub fn enter_slot(&self, slot: Slot) -> Result<SlotGuard, Slot> {
        let guard = self.try_guard_slot(slot);
        let is_busy =
            |shared: &Arc<Shared>| shared.local_slots.of(slot).is_busy.load(Ordering::SeqCst);
        let is_busy = self.0.as_ref().is_some_and(is_busy);
        guard.filter(|_| !is_busy).ok_or(slot)
    }

    /// Like [`Peers::enter_slot`], but ignores unanswered peer messages. `None` if the slot is not served here.
    pub fn try_guard_slot(&self, slot: Slot) -> Option<SlotGuard> {
        let shared = self.0.as_ref();
        shared.map_or(Some(SlotGuard::default()), |shared| {
            shared.local_slots.enter(slot)
        })
    }

    /// The slot of an address, if work for it must be sent as a peer message.
    pub fn remote_slot(&self, to: &Jid) -> Option<Slot> {
        self.enter(to).err()
    }

    /// Waits for this sender's earlier stanzas that other members forwarded as [`messages::Arrived`], and blocks later ones until
    /// the result is dropped. This keeps a stanza from a local s2s stream in order with them.
    pub async fn hold_inbound_lane(&self, from: &Jid) -> Option<LaneGuard> {
        self.0.as_ref()?.lanes.hold(from.bare_str()).await
    }

    /// Whether a slot is at least in this state, in the order `Closed`, `Closing`, `Leaving`, `Open`.
    fn is_at_least(&self, slot: Slot, state: State) -> bool {
        let shared = self.0.as_ref();
        shared.is_none_or(|shared| shared.local_slots.of(slot).is_at_least(state))
    }

    /// Whether a slot is served here. That includes a `Leaving` slot, which is about to move and accepts work but no new
    /// sessions.
    pub fn serves(&self, slot: Slot) -> bool {
        self.is_at_least(slot, State::Leaving)
    }

    /// Whether a slot is served here, or is closing and still usable by the holders of a [`SlotGuard`].
    pub fn keeps(&self, slot: Slot) -> bool {
        self.is_at_least(slot, State::Closing)
    }

    /// Whether a slot is served here and accepts new sessions.
    pub fn admits(&self, slot: Slot) -> bool {
        self.is_at_least(slot, State::Open)
    }

    /// `None` unless this is a cluster member that [admits](Peers::admits) sessions in the slot.
    pub fn begin_binding(&self, slot: Slot) -> Option<BindingGuard> {
        self.0.as_ref()?.local_slots.begin_binding(slot)
    }

    /// The [`epoch`](messages::SessionDescriptor::epoch) for the sessions of an account that is served here: the revision of the
    /// view at which its slot opened here. If two homes report a session for one client, the higher epoch is current.
    pub fn epoch(&self, account: &str) -> u64 {
        match self.0 {
            Some(_) => self.epoch_of_slot(self.slot(account)),
            None => 0,
        }
    }

    /// Like [`Peers::epoch`], for all accounts of a slot.
    pub fn epoch_of_slot(&self, slot: Slot) -> u64 {
        let shared = self.0.as_ref();
        shared.map_or(0, |shared| shared.local_slots.of(slot).opened_revision())
    }

    pub async fn until(&self, condition: impl Fn(&View) -> bool) {
        if let Some(mut views) = self.views() {
            let _ = views.wait_for(|view| condition(view)).await;
        }
    }

    /// Sends a message to the home of a slot, after all earlier messages for that slot. `on_reply` receives the outcome, in the
    /// order of the answers, and must not block.
    pub fn send<M: PeerMessage + 'static>(
        &self,
        slot: Slot,
        message: &M,
        on_reply: impl FnOnce(Outcome<M>) + Send + 'static,
    ) {
        let on_reply = move |reply| on_reply(M::Reply::decode(reply));
        self.send_raw(slot, message, Box::new(on_reply));
    }

    /// Like [`Peers::send`], for a message whose reply is not needed.
    pub fn tell(&self, slot: Slot, message: &dyn Encode) {
        self.send_raw(slot, message, Box::new(drop));
    }

    fn send_raw(&self, slot: Slot, message: &dyn Encode, on_reply: Waiter) {
        let Some(shared) = &self.0 else {
            return on_reply(Reply::Failed);
        };
        let route = message.route();
        let (from, message) = (shared.slot_of_author(&route), message.encode());
        shared.count_sent(slot, &route, message.len());
        let mut gates = shared.gates.lock();
        // The gates are abandoned when the whole cluster stops, because no home will answer any more.
        if gates.is_abandoned {
            drop(gates);
            return on_reply(Reply::Failed);
        }
        if gates.bytes > PENDING_BYTES {
            drop(gates);
            shared.metrics.refused("between_homes");
            return on_reply(Reply::Failed);
        }
        // A *lasting* message normally has no timeout, because nothing would repair its loss. Presence is an example.
        let waiting = if route.is_lasting {
            Waiting::Lasting
        } else {
            Waiting::Limited
        };
        // `hold` queues the message. `open` sends the queue if the slot's home can take it now; otherwise it is sent later.
        gates.hold(from, slot, message, waiting, on_reply);
        gates.open(slot, &shared.view.borrow(), &**shared);
    }

    /// Like [`Peers::send`], but returns an answer that the caller can await.
    pub fn ask<M: PeerMessage>(&self, slot: Slot, message: &M) -> Answer<M::Reply> {
        let (reply, delays_slot_move) = self.ask_raw(slot, message);
        Answer {
            reply,
            delays_slot_move,
            kind: PhantomData,
        }
    }

    fn ask_raw(&self, slot: Slot, message: &dyn Encode) -> (oneshot::Receiver<Reply>, bool) {
        let (waiter, reply) = reply_channel();
        let delays_slot_move = self.0.as_ref().is_some_and(|shared| {
            let own = shared.slot_of_author(&message.route());
            // Under load (`is_busy`), senders must wait even during a move, because nothing else limits their rate.
            own.is_some_and(|own| shared.is_moving_away(own)) && !self.is_busy()
        });
        self.send_raw(slot, message, waiter);
        (reply, delays_slot_move)
    }

    /// Whether so many messages are unanswered that bulk senders should wait for each answer.
    pub fn is_busy(&self) -> bool {
        let shared = self.0.as_ref();
        shared.is_some_and(|shared| shared.gates.lock().bytes > BUSY_BYTES)
    }

    fn channel(&self, run: Run) -> Option<Arc<Channel>> {
        self.0.as_ref()?.channel(run)
    }

    /// Sends a message to a run without waiting for an answer. It is dropped if the run is dead.
    pub fn notify_run(&self, run: Run, message: &dyn Encode) {
        if let Some(channel) = self.channel(run) {
            // The number 0 requests no answer.
            channel.send(&Frame::Tell(0, message.encode()));
        }
    }

    /// Sends a message to a run, and returns the receiver of its reply.
    fn ask_run(&self, run: Run, message: &dyn Encode) -> oneshot::Receiver<Reply> {
        let (waiter, answer) = reply_channel();
        if let Some((shared, channel)) = self.0.as_ref().zip(self.channel(run)) {
            // This message bypasses the slots' queues. `expect` only registers the waiter, under a number that the answer
            // repeats.
            let number = shared.gates.lock().expect(run, waiter);
            channel.send(&Frame::Tell(number, message.encode()));
        }
        answer
    }

    /// Shortly after this run has taken over slots from a dead run, senders may repeat messages that the dead run has already
    /// handled. During that period, this returns the time after which such duplicates must be looked for, and otherwise `None`.
    pub fn inherited(&self) -> Option<Timestamp> {
        let (at, since) = (*self.0.as_ref()?.last_takeover.lock())?;
        (at.elapsed() < slot_queues::ANSWER_TIMEOUT).then_some(since)
    }

    /// Waits until the other runs differ from `before`, because a member has started or stopped. On a single server, that is
    /// never.
    pub async fn runs_change(&self, before: &[Run]) {
        if let Some(mut views) = self.views() {
            while self.other_runs() == before && views.changed().await.is_ok() {}
        }
        if self.other_runs() == before {
            std::future::pending::<()>().await;
        }
    }

    pub fn other_runs(&self) -> Vec<Run> {
        let Some(shared) = &self.0 else {
            return Vec::new();
        };
        let view = shared.view.borrow();
        let runs = view.runs.iter().copied();
        runs.filter(|run| *run != shared.own).collect()
    }

    /// Sends a message to all other runs without waiting. The message is built only if there are any.
    pub fn notify_all<M: PeerMessage>(&self, message: impl FnOnce() -> Option<M>) {
        let other_runs = self.other_runs();
        if let Some(message) = (!other_runs.is_empty()).then(message).flatten() {
            for run in other_runs {
                self.notify_run(run, &message);
            }
        }
    }

    /// Sends a message to all other runs, and collects their replies.
    pub async fn ask_all<M: PeerMessage>(&self, message: &M) -> Vec<Outcome<M>> {
        let replies = self.ask_each(self.other_runs(), message).await;
        replies.into_iter().map(M::Reply::decode).collect()
    }

    /// Like [`Peers::ask_all`], but returns the run with each outcome.
    pub async fn ask_all_by_run<M: PeerMessage>(&self, message: &M) -> Vec<(Run, Outcome<M>)> {
        let runs = self.other_runs();
        let replies = self.ask_each(runs.clone(), message).await;
        let outcomes = replies.into_iter().map(M::Reply::decode);
        runs.into_iter().zip(outcomes).collect()
    }

    /// Sends a message to each of these runs, and returns their replies. A timeout yields [`Reply::Failed`].
    async fn ask_each(&self, runs: Vec<Run>, message: &dyn Encode) -> Vec<Reply> {
        let ask = |run| timeout(ASK_ALL_TIMEOUT, self.ask_run(run, message));
        let replies = join_all(runs.into_iter().map(ask)).await.into_iter();
        let received = replies.map(|reply| reply.ok().and_then(Result::ok));
        received
            .map(|reply| reply.unwrap_or(Reply::Failed))
            .collect()
    }

    /// A handle for the mailboxes of a run. `None` if the run is dead.
    pub fn mailboxes(&self, run: Run) -> Option<Mailboxes> {
        self.0.as_ref()?.channel(run).map(Mailboxes)
    }
}

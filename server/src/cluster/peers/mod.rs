//! The other homes of a cluster: whether a name is served here, and the way to where it is.
//!
//! What is for a name elsewhere goes there as a [`parcel`], by the gate of its slot and the channel to its home. A single server
//! has no peers, and everything is here.

mod channel;
mod frame;
mod lanes;
pub mod messages;
mod open_slots;
pub mod payload;
mod protocol;
mod receiving;
mod reply;
mod slot_changes;
mod slot_queues;
#[cfg(test)]
mod tests;
mod traffic;
mod versions;
#[cfg(test)]
mod wire_tests;

use std::collections::{HashMap, VecDeque};
use std::marker::PhantomData;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use eider_storage::Timestamp;
use eider_xmpp::jid::Jid;
use foldhash::fast::RandomState;
use futures_util::future::join_all;
use parking_lot::{Mutex, RwLock};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

pub use channel::Pipe;
pub use open_slots::Stay;
pub use protocol::{Encode, Handle, PeerMessage};
pub use receiving::{Arrival, Push, Receipt, Source, Taker};
pub use reply::{ReplyKind, Verdict};

use crate::cluster::slots::{NOBODY, Run, Slot, View};
use crate::config::ConfigWatch;
use crate::destination::{Destination, is_served};
use crate::metrics::Metrics;
use crate::spec::Component;
use channel::Channel;
use frame::Frame;
use lanes::{Held, Lanes};
use open_slots::{Doors, State};
use protocol::Route;
use receiving::{Ask, Reading, Rejections};
use reply::Reply;
use slot_queues::{Gates, OutboundRouter, Waiter, Waiting};
use traffic::Talkers;

/// Parcels that are not answered yet; more are refused.
const PENDING_BYTES: usize = 64 * 1024 * 1024;
/// From here on who sends many waits for each.
const BUSY_BYTES: usize = 1024 * 1024;
/// How long somebody waits for what arrives in its order all the same.
const COURTESY: Duration = Duration::from_secs(1);
/// How long all runs are given to answer.
const ALL_PATIENCE: Duration = Duration::from_secs(5);

/// Opens a connection to a run, where there is a way now.
pub type Connect = Box<dyn Fn(Run) -> Option<Box<dyn Pipe>> + Send + Sync>;

/// What there is between this run and another.
#[derive(Default)]
struct Peer {
    channel: Arc<Channel>,
    reading: tokio::sync::Mutex<Reading>,
    /// Its asks for slots that it has seen come here sooner than this run has.
    early: Mutex<HashMap<Slot, VecDeque<Ask>, RandomState>>,
}

struct Shared {
    own: Run,
    /// Of the slots.
    key: u64,
    config: ConfigWatch,
    metrics: Arc<Metrics>,
    connect: Connect,
    /// Changed under the lock of the gates.
    view: watch::Sender<Arc<View>>,
    doors: Doors,
    gates: Mutex<Gates>,
    /// `None`: dead.
    peers: RwLock<HashMap<Run, Option<Arc<Peer>>, RandomState>>,
    lanes: Arc<Lanes>,
    talkers: Mutex<Talkers>,
    rejections: Mutex<Rejections>,
    taker: OnceLock<Weak<dyn Taker>>,
    /// See [`Peers::has_older_member`].
    version_check: OnceLock<Box<dyn Fn() -> bool + Send + Sync>>,
    /// See [`Source::repeated`].
    repeated: AtomicI64,
    /// See [`Peers::inherited`].
    inherited: Mutex<Option<(Instant, Timestamp)>>,
    ending: CancellationToken,
}

impl Shared {
    fn taker(&self) -> Option<Arc<dyn Taker>> {
        self.taker.get()?.upgrade()
    }

    fn channel(&self, run: Run) -> Option<Arc<Channel>> {
        Some(self.peers.read().get(&run)?.as_ref()?.channel.clone())
    }

    fn slot_of_author(&self, route: &Route<'_>) -> Option<Slot> {
        route.author.map(|name| Slot::of(self.key, name))
    }

    /// Whether a slot is closed, and still ours.
    fn is_going(&self, slot: Slot) -> bool {
        !self.doors.of(slot).is(State::Leaving) && self.view.borrow().home(slot) == self.own
    }

    fn with_gates<R>(&self, work: impl FnOnce(&mut Gates, &View) -> R) -> R {
        let mut gates = self.gates.lock();
        work(&mut gates, &self.view.borrow())
    }
}

impl OutboundRouter for Shared {
    fn send(&self, run: Run, frame: &Frame) {
        if let Some(channel) = self.channel(run) {
            channel.send(frame);
        }
    }

    fn is_busy(&self, slot: Slot, is_busy: bool) {
        self.doors.of(slot).is_busy.store(is_busy, Ordering::SeqCst);
    }
}

/// The reply to a message of type `M`, or `None` if it failed or its outcome is unknown.
pub type Outcome<M> = Option<<<M as PeerMessage>::Reply as ReplyKind>::Value>;

/// A pending reply of kind `K`.
pub struct Answer<K = ()> {
    reply: oneshot::Receiver<Reply>,
    /// The slot of who asks is being given away: all its sessions wait meanwhile, and so may the answer.
    holds_move_up: bool,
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

/// Waits until parcels are handled, so that what follows them elsewhere comes after them as on a single server. But not for a
/// home that is away, nor in a slot that goes: they arrive all the same.
pub async fn handled<K>(answers: impl IntoIterator<Item = Answer<K>>) {
    let mut answers = answers
        .into_iter()
        .filter(|one| !one.holds_move_up)
        .peekable();
    if answers.peek().is_some() {
        let replies: Vec<_> = answers.map(|answer| answer.reply).collect();
        let all = async {
            for reply in replies {
                let _ = reply.await;
            }
        };
        let _ = timeout(COURTESY, all).await;
    }
}

/// Who takes a slot when this run dies, and how that is reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Heir {
    /// There is none.
    Nobody,
    /// Nothing can be sent to it now.
    Unreached,
    /// What is sent arrives, but nobody should wait for that.
    Slow(Run),
    /// It answers at once.
    Prompt(Run),
}

/// The way to the mailboxes of another run.
pub struct Mailboxes(Arc<Channel>);

impl Mailboxes {
    /// Takes a stanza for the session of this key, with how it came and whether it has asked for it; false where too much waits.
    pub fn put(&self, key: u64, origin: (u8, bool), position: i64, stanza: &Bytes) -> bool {
        self.0.put(key, origin, position, stanza)
    }

    /// Sends what was put.
    pub fn flush(&self) {
        self.0.flush();
    }
}

/// See the module's documentation. Cheap to clone.
#[derive(Clone, Default)]
pub struct Peers(Option<Arc<Shared>>);

impl Peers {
    /// Of the run `own`, which serves nothing yet. `key`: of the cluster's slots.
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
            config,
            metrics,
            connect,
            view: watch::Sender::default(),
            doors: Doors::default(),
            gates: Mutex::default(),
            peers: RwLock::default(),
            lanes: Arc::default(),
            talkers: Mutex::new(Talkers::new(Instant::now())),
            rejections: Mutex::default(),
            taker: OnceLock::new(),
            version_check: OnceLock::new(),
            repeated: AtomicI64::new(0),
            inherited: Mutex::default(),
            ending: CancellationToken::new(),
        });
        tokio::spawn(slot_changes::sweep(Arc::downgrade(&shared)));
        Peers(Some(shared))
    }

    /// Says who takes what comes. Once, before any slot is here. It keeps nothing alive.
    pub fn open(&self, taker: &Arc<dyn Taker>) {
        if let Some(shared) = &self.0 {
            assert!(shared.taker.set(Arc::downgrade(taker)).is_ok(), "set once");
        }
    }

    /// Whether this server is a member of a cluster.
    pub fn is_member(&self) -> bool {
        self.0.is_some()
    }

    /// Whether that run is this one.
    pub fn is_own(&self, run: Run) -> bool {
        self.0.as_ref().is_none_or(|shared| shared.own == run)
    }

    /// Who serves what, now and from now on.
    pub fn views(&self) -> Option<watch::Receiver<Arc<View>>> {
        Some(self.0.as_ref()?.view.subscribe())
    }

    /// The slot of an account or a room, by its bare JID.
    pub fn slot(&self, name: &str) -> Slot {
        let shared = self.0.as_ref();
        shared.map_or(Slot::KEEPER, |shared| Slot::of(shared.key, name))
    }

    /// The slot of a domain that is elsewhere: at another server, or at a component.
    pub fn slot_of_domain(&self, domain: &str) -> Slot {
        match &self.0 {
            Some(shared) if shared.config.borrow().component(domain).is_none() => {
                Slot::of_domain(shared.key, domain)
            }
            _ => Slot::KEEPER,
        }
    }

    /// What has a home by this address, and its slot: an account, a room, or the domain of another server.
    pub fn named(&self, address: &Jid) -> Option<(String, Slot)> {
        let (name, domain) = (address.bare_str(), address.domain());
        if !is_served(&self.0.as_ref()?.config.borrow(), address) {
            return Some((domain.to_owned(), self.slot_of_domain(domain)));
        }
        let slot = self.slot_at(address).unwrap_or(Slot::KEEPER);
        address.localpart().map(|_| (name.to_owned(), slot))
    }

    /// The slot whose home answers for an address of ours; `None` where any member does.
    fn slot_at(&self, to: &Jid) -> Option<Slot> {
        let shared = self.0.as_ref()?;
        match Destination::of(&shared.config.borrow(), to) {
            Destination::Component(Component::Pubsub, _) => Some(Slot::KEEPER),
            Destination::Account(_) | Destination::Component(Component::Rooms, _) => {
                to.localpart().map(|_| self.slot(to.bare_str()))
            }
            Destination::Server(_) | Destination::Component(..) | Destination::Remote => None,
        }
    }

    /// Keeps the slot of an address here while something is done for it.
    ///
    /// # Errors
    /// The slot, where it has to go there as a parcel.
    pub fn enter(&self, to: &Jid) -> Result<Stay, Slot> {
        let slot = self.slot_at(to);
        slot.map_or(Ok(Stay::default()), |slot| self.enter_slot(slot))
    }

    /// The same by its slot.
    ///
    /// # Errors
    /// See [`Peers::enter`].
    pub fn enter_slot(&self, slot: Slot) -> Result<Stay, Slot> {
        let stay = self.stay(slot);
        let is_busy = |shared: &Arc<Shared>| shared.doors.of(slot).is_busy.load(Ordering::SeqCst);
        let is_busy = self.0.as_ref().is_some_and(is_busy);
        stay.filter(|_| !is_busy).ok_or(slot)
    }

    /// Keeps a slot here for what passes no parcel; `None` where it is not served here.
    pub fn stay(&self, slot: Slot) -> Option<Stay> {
        let shared = self.0.as_ref();
        shared.map_or(Some(Stay::default()), |shared| shared.doors.enter(slot))
    }

    /// The slot of an address, where what is for it has to go there as a parcel.
    pub fn remote_slot(&self, to: &Jid) -> Option<Slot> {
        self.enter(to).err()
    }

    /// Gives a message that a stream here has brought its turn among those of its sender that come as [`messages::Arrived`].
    pub async fn lane_of_arrivals(&self, from: &Jid) -> Option<Held> {
        self.0.as_ref()?.lanes.hold(from.bare_str()).await
    }

    fn is(&self, slot: Slot, state: State) -> bool {
        let shared = self.0.as_ref();
        shared.is_none_or(|shared| shared.doors.of(slot).is(state))
    }

    /// Whether a slot is served here.
    pub fn serves(&self, slot: Slot) -> bool {
        self.is(slot, State::Leaving)
    }

    /// Whether it is, or still is for who has a [`Stay`] in it.
    pub fn keeps(&self, slot: Slot) -> bool {
        self.is(slot, State::Closing)
    }

    /// Whether it is served, and not about to go.
    pub fn admits(&self, slot: Slot) -> bool {
        self.is(slot, State::Open)
    }

    /// See [`Who::epoch`](messages::Who::epoch); of an account that is served here.
    pub fn epoch(&self, account: &str) -> u64 {
        let shared = self.0.as_ref();
        shared.map_or(0, |shared| shared.doors.of(self.slot(account)).opened())
    }

    /// Waits until something holds that depends on who serves what.
    pub async fn until(&self, holds: impl Fn(&View) -> bool) {
        if let Some(mut views) = self.views() {
            let _ = views.wait_for(|view| holds(view)).await;
        }
    }

    /// Sends a parcel to the home of a slot, behind all that were sent there before. `then` is told what became of it, in the
    /// order of the answers, and must not wait.
    pub fn send<M: PeerMessage + 'static>(
        &self,
        slot: Slot,
        parcel: &M,
        then: impl FnOnce(Outcome<M>) + Send + 'static,
    ) {
        let then = move |reply| then(M::Reply::decode(reply));
        self.send_raw(slot, parcel, Box::new(then));
    }

    fn send_raw(&self, slot: Slot, parcel: &dyn Encode, then: Waiter) {
        let Some(shared) = &self.0 else {
            return then(Reply::Failed);
        };
        let route = parcel.route();
        for name in [route.sender, route.addressee].into_iter().flatten() {
            shared.talkers.lock().count(name);
        }
        let (from, parcel) = (shared.slot_of_author(&route), parcel.encode());
        let mut gates = shared.gates.lock();
        if gates.is_abandoned {
            drop(gates);
            return then(Reply::Failed);
        }
        if gates.bytes > PENDING_BYTES {
            drop(gates);
            shared.metrics.refused("between_homes");
            return then(Reply::Failed);
        }
        let waiting = match route.is_lasting {
            true => Waiting::Lasting,
            false => Waiting::Limited,
        };
        gates.hold((from, slot), parcel, waiting, then);
        gates.open(slot, &shared.view.borrow(), &**shared);
    }

    /// The same for who may wait.
    pub fn ask<M: PeerMessage>(&self, slot: Slot, parcel: &M) -> Answer<M::Reply> {
        let (reply, holds_move_up) = self.ask_raw(slot, parcel);
        Answer {
            reply,
            holds_move_up,
            kind: PhantomData,
        }
    }

    fn ask_raw(&self, slot: Slot, parcel: &dyn Encode) -> (oneshot::Receiver<Reply>, bool) {
        let (waiter, reply) = reply_channel();
        let holds_move_up = self.0.as_ref().is_some_and(|shared| {
            let own = shared.slot_of_author(&parcel.route());
            // Who sends many waits all the same: nothing else slows it down.
            own.is_some_and(|own| shared.is_going(own)) && !self.is_busy()
        });
        self.send_raw(slot, parcel, waiter);
        (reply, holds_move_up)
    }

    /// Parcels a second that this run has sent lately, by their busiest senders and addressees. A name may come twice.
    pub fn talkers(&self) -> Vec<(String, f64)> {
        let rates = |shared: &Arc<Shared>| shared.talkers.lock().rates(Instant::now());
        self.0.as_ref().map(rates).unwrap_or_default()
    }

    /// Whether so much is under way that who sends many should wait for each.
    pub fn is_busy(&self) -> bool {
        let shared = self.0.as_ref();
        shared.is_some_and(|shared| shared.gates.lock().bytes > BUSY_BYTES)
    }

    fn channel(&self, run: Run) -> Option<Arc<Channel>> {
        self.0.as_ref()?.channel(run)
    }

    /// Tells a run, if it lives.
    pub fn tell_run(&self, run: Run, parcel: &dyn Encode) {
        if let Some(channel) = self.channel(run) {
            channel.send(&Frame::Tell(0, parcel.encode()));
        }
    }

    /// The same for who waits for an answer.
    fn ask_run(&self, run: Run, parcel: &dyn Encode) -> oneshot::Receiver<Reply> {
        let (waiter, answer) = reply_channel();
        if let Some((shared, channel)) = self.0.as_ref().zip(self.channel(run)) {
            let number = shared.gates.lock().expect(run, waiter);
            channel.send(&Frame::Tell(number, parcel.encode()));
        }
        answer
    }

    /// The same for who waits a moment at most: after that the run is not prompt until it has answered anything. False
    /// where it has refused.
    pub fn ask_promptly(
        &self,
        run: Run,
        parcel: &dyn PeerMessage<Reply = ()>,
    ) -> impl Future<Output = bool> + use<> {
        let (answer, channel) = (self.ask_run(run, parcel), self.channel(run));
        async move {
            let reply = timeout(COURTESY, answer).await;
            if let Some(channel) = channel.filter(|_| reply.is_err()) {
                channel.is_slow.store(true, Ordering::Relaxed);
            }
            matches!(reply, Ok(Ok(Reply::Done)) | Err(_))
        }
    }

    /// Who takes a slot when this run dies.
    pub fn heir(&self, slot: Slot) -> Heir {
        let Some(shared) = &self.0 else {
            return Heir::Nobody;
        };
        let run = shared.view.borrow().heir(slot);
        if run == shared.own || run == NOBODY {
            return Heir::Nobody;
        }
        match shared.channel(run).filter(|channel| !channel.is_full()) {
            Some(channel) if channel.is_prompt() => Heir::Prompt(run),
            Some(_) => Heir::Slow(run),
            None => Heir::Unreached,
        }
    }

    /// Where slots of a dead run have come here so lately that parcels for them are still repeated: since when that run may have
    /// done what these ask for.
    pub fn inherited(&self) -> Option<Timestamp> {
        let (at, since) = (*self.0.as_ref()?.inherited.lock())?;
        (at.elapsed() < slot_queues::SENT_MAX).then_some(since)
    }

    fn others(&self) -> Vec<Run> {
        let Some(shared) = &self.0 else {
            return Vec::new();
        };
        let view = shared.view.borrow();
        let runs = view.runs.iter().copied();
        runs.filter(|run| *run != shared.own).collect()
    }

    /// Tells all other runs.
    pub fn tell_all<M: PeerMessage>(&self, parcel: impl FnOnce() -> Option<M>) {
        let others = self.others();
        if let Some(parcel) = (!others.is_empty()).then(parcel).flatten() {
            for run in others {
                self.tell_run(run, &parcel);
            }
        }
    }

    /// Tells all runs, this one too; whether all have taken it at once.
    pub async fn give_all(&self, parcel: &dyn PeerMessage<Reply = ()>) -> bool {
        let mut runs = self.others();
        runs.extend(self.0.as_ref().map(|shared| shared.own));
        let replies = self.ask_each(runs, parcel, COURTESY).await;
        replies.iter().all(|reply| matches!(reply, Reply::Done))
    }

    /// What all other runs answer.
    pub async fn ask_all<M: PeerMessage>(&self, parcel: &M) -> Vec<Outcome<M>> {
        let replies = self.ask_each(self.others(), parcel, ALL_PATIENCE).await;
        replies.into_iter().map(M::Reply::decode).collect()
    }

    /// The same of those that can be homes of other servers.
    pub async fn ask_homes_of_domains<M: PeerMessage>(&self, parcel: &M) -> Vec<Outcome<M>> {
        let mut runs = self.others();
        runs.retain(|run| {
            self.views()
                .is_some_and(|view| view.borrow().knows_domains(*run))
        });
        let replies = self.ask_each(runs, parcel, ALL_PATIENCE).await;
        replies.into_iter().map(M::Reply::decode).collect()
    }

    /// Who does not answer in time has failed.
    async fn ask_each(
        &self,
        runs: Vec<Run>,
        parcel: &dyn Encode,
        patience: Duration,
    ) -> Vec<Reply> {
        let ask = |run| timeout(patience, self.ask_run(run, parcel));
        let replies = join_all(runs.into_iter().map(ask)).await.into_iter();
        let received = replies.map(|one| one.ok().and_then(Result::ok));
        received.map(|one| one.unwrap_or(Reply::Failed)).collect()
    }

    /// The way to the mailboxes of a run that lives.
    pub fn mailboxes(&self, run: Run) -> Option<Mailboxes> {
        self.0.as_ref()?.channel(run).map(Mailboxes)
    }
}

//! Reads the channels from other runs (processes of cluster members), and passes their messages to the handlers.
//!
//! The reader never waits for a handler, so answers always get through.

use std::collections::VecDeque;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use eider_base::fault::Pause;
use eider_base::slots::{Run, Slot, Slots};
use eider_base::tasks;
use eider_storage::Timestamp;
use eider_xmpp::stanza::Stanza;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::channel::{Channel, Incoming, Pipe};
use super::frame::{Address, Frame};
use super::messages::{self, AnyMessage};
use super::open_slots::SlotGuard;
use super::protocol::DecodeError;
use super::reply::{Reply, ReplyKind, Verdict};
use super::{Peer, Peers, Shared};

/// Messages that cannot be decoded are logged at most once in this interval.
pub(super) const REJECTION_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Handles messages from other members, and changes of the view: the table of which run is the home of each slot.
pub trait MessageHandler: Send + Sync {
    /// Handles a message. The sender's next message waits for the returned future, which must therefore not wait for other
    /// members, unless the message came from a remote server or a component.
    fn take(self: Arc<Self>, arrival: Arrival) -> BoxFuture<'static, ()>;

    /// Delivers a stanza that `run` has sent to the local session `key`. Must not block.
    fn pushed(&self, run: Run, key: u64, push: &Push);

    /// Reports the slots that get a new home or reopen, and the runs that have died. Returns the messages that the slots' homes
    /// must receive before all others. Must not block.
    fn moved(&self, homes: &Slots, dead: &[Run]) -> Vec<(Slot, Box<dyn super::Encode>)>;

    /// Reports the slots that have a new successor. Must not block.
    fn successors_changed(&self, slots: &Slots);
}

/// A stanza that another run has pushed to a session's mailbox.
pub struct Push {
    pub stanza: Stanza,
    /// The encoded `Origin`: why the session gets it, which decides what happens if its mailbox is full.
    pub origin: u8,
    /// Its position in a room's archive, or 0 if it has none.
    pub position: i64,
    /// Whether this is the first of the sessions that get the stanza.
    pub is_first: bool,
}

/// A received message, with its source and the handle for replying to it.
pub struct Arrival {
    pub source: Source,
    pub parcel: AnyMessage,
    pub receipt: RawReceipt,
}

#[derive(Clone, Copy)]
pub struct Source {
    /// The run that sent it.
    pub run: Run,
    /// Set if the message was sent before, to a home that has since failed. It was first sent after this time.
    pub repeated: Option<Timestamp>,
}

/// The untyped part of a [`Receipt`]. Dropping it without a reply sends [`Reply::Failed`].
pub struct RawReceipt {
    channel: Arc<Channel>,
    /// The request's number, or 0 if no answer is expected any more, and the guard that keeps the message's slot on this member.
    pending: Mutex<(u64, SlotGuard)>,
    /// No delivery waits for the reply, so the link may hold it back briefly.
    may_wait: bool,
}

impl std::fmt::Debug for RawReceipt {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Receipt({})", self.pending.lock().0)
    }
}

impl RawReceipt {
    /// Sends the reply. Only the first call has an effect.
    pub(super) fn answer(&self, reply: &Reply) {
        let number = std::mem::take(&mut self.pending.lock().0);
        if number != 0 {
            let frame = Frame::Answer(number, messages::encode(reply).into());
            if self.may_wait {
                self.channel.send_soon(&frame)
            } else {
                self.channel.send(&frame)
            }
        }
    }

    /// Sends `Frame::Begun` if a reply is still expected, and passes the slot's guard to the caller.
    fn mark_accepted(&self) -> SlotGuard {
        let mut pending = self.pending.lock();
        if pending.0 != 0 {
            self.channel.send(&Frame::Begun(pending.0));
        }
        std::mem::take(&mut pending.1)
    }
}

impl Drop for RawReceipt {
    fn drop(&mut self) {
        self.answer(&Reply::Failed);
    }
}

/// The handle with which a handler replies to a message. Dropping it without a reply reports a failure.
#[derive(Debug)]
pub struct Receipt<K = ()>(RawReceipt, PhantomData<fn(K)>);

impl<K: ReplyKind> Receipt<K> {
    pub(super) fn new(raw: RawReceipt) -> Receipt<K> {
        Receipt(raw, PhantomData)
    }

    /// Sends the reply. Only the first call has an effect.
    pub fn answer(&self, value: K::Value) {
        self.0.answer(&K::encode(value));
    }

    /// Reports that the message is accepted and the reply will follow, so that the sender's queue stops waiting for it. Use it in
    /// a handler that may take long or wait for other members. The slot stays on this member until the result is dropped.
    pub fn mark_accepted(&self) -> SlotGuard {
        self.0.mark_accepted()
    }
}

impl Receipt {
    /// Acknowledges the message.
    pub fn done(&self) {
        self.0.answer(&Reply::Done);
    }
}

impl Receipt<Verdict> {
    /// For a stanza that can no longer be refused: [`Receipt::done`] on the result replies [`Verdict::Accepted`].
    pub fn accepting(self) -> Receipt {
        Receipt::new(self.0)
    }
}

/// Limits the log to one line per interval about messages that cannot be decoded.
#[derive(Default)]
pub(super) struct Rejections {
    logged_at: Option<Instant>,
    /// Rejections since the last line.
    suppressed: u64,
}

impl Rejections {
    fn log(&mut self, run: Run, error: &DecodeError) {
        if self
            .logged_at
            .is_some_and(|at| at.elapsed() < REJECTION_LOG_INTERVAL)
        {
            self.suppressed += 1;
            return;
        }
        self.logged_at = Some(Instant::now());
        let suppressed = std::mem::take(&mut self.suppressed);
        tracing::warn!(
            run,
            %error,
            suppressed,
            "rejected a message from another member; if that member runs a newer version, upgrade this one"
        );
    }
}

/// A request for a slot: its number, its address and the encoded message.
pub(super) type QueuedRequest = (u64, Address, Bytes);

/// The reader's state for one channel, which is kept across connections.
#[derive(Default)]
pub(super) struct Reading {
    incoming: Incoming,
    last_push: Option<Push>,
}

impl Peers {
    /// Reads the channel from another run until this connection closes.
    pub async fn read(&self, run: Run, pipe: Box<dyn Pipe>) {
        if let Some(shared) = &self.0 {
            shared.read(run, pipe).await;
        }
    }
}

impl Shared {
    pub(super) async fn read(self: &Arc<Self>, run: Run, mut pipe: Box<dyn Pipe>) {
        let Some(peer) = self.peer(run) else { return };
        let reading = async {
            let mut reading = peer.reading.lock().await;
            reading.incoming.report_position(&mut *pipe).await?;
            loop {
                let frame = reading.incoming.next(&mut *pipe).await?;
                self.handle_frame(run, &peer, &mut reading.last_push, frame);
            }
        };
        let _: Option<std::io::Result<()>> = peer.channel.closed.run_until_cancelled(reading).await;
    }

    /// Handles one frame from `run`. `last_push` holds the last pushed stanza, which `Frame::PushAgain` repeats.
    fn handle_frame(
        self: &Arc<Self>,
        run: Run,
        peer: &Arc<Peer>,
        last_push: &mut Option<Push>,
        frame: Frame,
    ) {
        let channel = &peer.channel;
        let key = match frame {
            Frame::Ask(number, address, encoded) => {
                return self.handle_request(run, peer, (number, address, encoded));
            }
            Frame::Tell(number, encoded) => {
                return self.dispatch(
                    run,
                    channel,
                    (number, SlotGuard::default()),
                    &encoded,
                    false,
                );
            }
            Frame::Begun(number) => {
                return self.with_gates(|gates, view| gates.mark_accepted(number, view, &**self));
            }
            Frame::NotHere(number) => {
                return self
                    .with_gates(|gates, view| gates.requeue_misrouted(number, view, &**self));
            }
            Frame::Answer(number, reply) => {
                channel.is_slow.store(false, Ordering::Relaxed);
                if let Some(waiter) =
                    self.with_gates(|gates, view| gates.end(number, view, &**self))
                {
                    waiter(messages::decode(&reply).unwrap_or(Reply::Failed));
                }
                return;
            }
            Frame::Push(key, origin, position, stanza) => {
                // Copy the stanza: a queue may hold it for a long time, and a slice would keep the whole read buffer alive.
                let stanza = Stanza::parse_stored(Bytes::copy_from_slice(&stanza)).ok();
                *last_push = stanza.map(|stanza| Push {
                    stanza,
                    origin,
                    position,
                    is_first: true,
                });
                key
            }
            Frame::PushAgain(key) => key,
        };
        if let Some((handler, push)) = self.handler().zip(last_push.as_mut()) {
            handler.pushed(run, key, push);
            push.is_first = false;
        }
    }

    /// Handles a request, after earlier ones for its slot that are waiting for this run's view to catch up.
    fn handle_request(self: &Arc<Self>, run: Run, peer: &Arc<Peer>, request: QueuedRequest) {
        let (slot, mut early) = (request.1.slot, peer.early_requests.lock());
        if let Some(waiting) = early.get_mut(&slot) {
            waiting.push_back(request);
        } else if let Some(request) = self.admit(run, peer, request) {
            early.insert(slot, VecDeque::from([request]));
            let waiting = self.clone().retry_early_requests(run, peer.clone(), slot);
            tasks::spawn(
                peer.channel
                    .closed
                    .clone()
                    .run_until_cancelled_owned(waiting),
            );
        }
    }

    /// Retries the held requests for a slot whenever the view changes. Opening a slot can take seconds, and must not delay
    /// others.
    async fn retry_early_requests(self: Arc<Self>, run: Run, peer: Arc<Peer>, slot: Slot) {
        let mut view = self.view.subscribe();
        loop {
            {
                let mut early = peer.early_requests.lock();
                let mut waiting = early.remove(&slot).unwrap_or_default();
                let mut requests = std::iter::from_fn(|| waiting.pop_front());
                let Some(first) = requests.find_map(|request| self.admit(run, &peer, request))
                else {
                    return;
                };
                waiting.push_front(first);
                early.insert(slot, waiting);
            }
            self.stopping.run_until_cancelled(view.changed()).await;
        }
    }

    /// Starts a request if its slot is served here, and answers `NotHere` otherwise. Returns the request for a later attempt if the
    /// slot is not open and the sender's view is newer than this run's.
    fn admit(&self, run: Run, peer: &Peer, request: QueuedRequest) -> Option<QueuedRequest> {
        let ((number, address, encoded), is_stopping) = (&request, self.stopping.is_cancelled());
        // Read the view first, because a slot opens before the view shows it.
        let is_view_current = self.view.borrow().revision >= address.revision;
        let guard = self.local_slots.enter(address.slot);
        if guard.is_none() && !is_view_current && !is_stopping {
            return Some(request);
        }
        // Refuse a request whose sender's view predates the latest opening of the slot here. The slot may have been closed when
        // the sender's earlier requests arrived, and this one must not overtake them.
        let is_sender_current =
            self.local_slots.of(address.slot).opened_revision() <= address.revision;
        match guard.filter(|_| is_sender_current && !is_stopping) {
            Some(guard) => self.dispatch(
                run,
                &peer.channel,
                (*number, guard),
                encoded,
                address.is_repeated,
            ),
            None => peer.channel.send(&Frame::NotHere(*number)),
        }
        None
    }

    /// Decodes a message and starts its handler in the sender's lane. `pending` is described at [`RawReceipt`]. `is_repeated`
    /// means that the message was sent before, to a home that has since failed.
    fn dispatch(
        &self,
        run: Run,
        channel: &Arc<Channel>,
        pending: (u64, SlotGuard),
        encoded: &[u8],
        is_repeated: bool,
    ) {
        let mut receipt = RawReceipt {
            channel: channel.clone(),
            pending: Mutex::new(pending),
            may_wait: false,
        };
        // An early return drops the receipt, which replies with a failure that every version understands.
        let Some(handler) = self.handler() else {
            return;
        };
        let decoded = match AnyMessage::decode(encoded) {
            Ok(decoded) => decoded,
            Err(error) => return self.rejections.lock().log(run, &error),
        };
        // The recipient of a message stanza gets it here. The reply only lets the sender's side finish.
        receipt.may_wait = matches!(decoded, AnyMessage::Message(_));
        let lane = self.lanes.of(&decoded.message().route(), &self.config);
        let repeated =
            is_repeated.then(|| Timestamp(self.repeated_since_micros.load(Ordering::Relaxed)));
        let arrival = Arrival {
            source: Source { run, repeated },
            parcel: decoded,
            receipt,
        };
        let mut work = handler.take(arrival);
        if Pause::ARE_COMPILED && lane.is_some() {
            work = Box::pin(Pause::LaneStart.sleep().then(|()| work));
        }
        self.lanes.run(lane, work);
    }
}

//! The bounded queue through which other tasks send stanzas and commands to a session.
//!
//! It is a deque behind a lock instead of a channel, so that the session can take everything at once and send many stanzas in one
//! write. The limit covers the queued bytes, and also those that the session *holds*: it has taken them, but they are not yet
//! written or acknowledged.
//!
//! An owed message's `debt` is its position in storage. If the message does not fit, it is left in storage, and the session reads
//! it from there later. For other stanzas, their `Origin` decides. A `Direct` stanza, which somebody has sent to this user, and
//! one from a local `Room` are refused, and the caller deals with that. A `Copy` that the server has made is dropped; if it is
//! presence or a pubsub notification, the current state is sent later. A `Push` reports a change to the account, such as a roster
//! push, and losing it ends the session. An `Answer` to the client's own request always fits. A loss that nothing will repair is
//! recorded as a gap, and the session can then no longer be resumed.

mod delivery;
mod gap;
mod pacing;
mod removals;
mod streaming;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::task::{Context, Poll};

pub use delivery::{Delivery, Origin};
use eider_base::slots::Run;
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::stanza::{Kind, Stanza};
use futures_util::task::AtomicWaker;
pub use gap::Gap;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::sessions::control::Control;
use crate::sessions::outlet::Outlet;

/// The memory that a queued stanza needs in addition to its bytes: the queue slot and the shared index.
pub const STANZA_OVERHEAD_BYTES: usize = 192;

/// With fewer bytes than this queued, the session is keeping up.
const KEEPING_UP_BYTES: usize = 32 * 1024;

/// The maximum number of resources whose dropped unavailable presence is remembered.
pub(crate) const DEPARTED_MAX: usize = 256;

/// Why a stanza was not queued.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refused {
    Full,
    /// The mailbox has no room now, but the message is owed. The session will read it from storage, in order.
    Owed,
    /// The session has ended.
    Closed,
}

#[derive(Debug)]
pub enum Queued {
    Stanza(Delivery),
    /// Marks where messages were left in storage: the one at this position, and the owed ones after it.
    Owed(i64),
}

impl Queued {
    /// The bytes that this entry counts against a queue's limit.
    pub fn cost_bytes(&self) -> usize {
        match self {
            Queued::Stanza(delivery) => delivery.cost_bytes(),
            Queued::Owed(_) => 0,
        }
    }

    /// Returns the stanza, or `None` for a marker.
    pub fn into_stanza(self) -> Option<Delivery> {
        match self {
            Queued::Stanza(delivery) => Some(delivery),
            Queued::Owed(_) => None,
        }
    }
}

/// The kinds of stanza that were dropped while the mailbox was full. Reported when there is room again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Missed {
    /// Presence from others.
    pub presence: bool,
    /// Pubsub notifications.
    pub events: bool,
}

impl Missed {
    pub fn any(self) -> bool {
        self.presence || self.events
    }
}

/// The resources whose unavailable presence was dropped.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DepartedResources {
    /// The senders of that presence, at most [`DEPARTED_MAX`].
    pub from: BTreeSet<Jid>,
    /// How many more did not fit in the set.
    pub unlisted: u32,
}

/// The contents that a session takes from its mailbox.
#[derive(Default)]
pub struct Mail {
    /// Stanzas in order of arrival.
    pub stanzas: VecDeque<Queued>,
    /// Commands for the session, in order of arrival.
    pub controls: Vec<Control>,
    /// How many stanzas were refused or dropped for lack of room since the last take.
    pub refused: u32,
    /// The kinds of dropped stanzas that must be sent again now.
    pub missed: Missed,
}

struct Inner {
    mail: Mail,
    /// The bytes of queued stanzas, excluding answers.
    queued_bytes: usize,
    answer_bytes: usize,
    /// The unacknowledged bytes that the session holds, excluding answers. The session reports them on each take.
    held_bytes: usize,
    limit_bytes: usize,
    closed: bool,
    /// Whether stanzas that would be lost are queued although the mailbox is closed. See [`Mailbox::close_for_restart`].
    queues_after_close: bool,
    /// Whether the session is disconnected and its device has push notifications.
    is_asleep: bool,
    /// Set if the session has missed something that will not be sent again.
    gap: Option<Gap>,
    /// Whether `Control::Overflow`, which ends the session, has been queued.
    has_queued_overflow: bool,
    /// Whether new owed messages are left in storage even if they fit, because the session has not read the earlier ones yet.
    must_read_storage: bool,
    /// Whether a message was left in storage since the session last started to read.
    left_since_read_began: bool,
    /// What was dropped. It moves to `mail.missed` once at most half of the limit is used, so that the resent stanzas fit.
    missed: Missed,
    departed: Option<Box<DepartedResources>>,
    /// How long this session has recently made remote senders wait for room.
    delay: Option<Box<pacing::Delay>>,
    removals: Option<Box<removals::Removals>>,
    /// Whether the next `poll_take` must notify `space_freed`.
    has_waiting_sender: bool,
}

impl Inner {
    /// Queues a stanza if it fits. Otherwise its [`Origin`] decides whether it is left in storage, dropped or refused, or whether
    /// the session must end.
    fn push(&mut self, delivery: Delivery) -> Result<(), Refused> {
        if self.closed {
            // This fails unless the session is being saved for a restart, and the stanza would otherwise be lost.
            self.admit_late(&delivery)?;
        }
        if self.skips_streamed_edit(&delivery) || self.awaits_join(&delivery.stanza) {
            return Ok(());
        }

        let cost = delivery.cost_bytes();
        // The higher limit keeps stanzas from others from crowding out a push.
        let limit = match delivery.origin {
            Origin::Push => self.limit_bytes.saturating_mul(2),
            Origin::Direct | Origin::Copy | Origin::Room | Origin::Answer => self.limit_bytes,
        };
        // Only a room's archived message has a `position`.
        let fits = delivery.origin == Origin::Answer
            || (self.has_room(cost, limit)
                && (delivery.position == 0 || self.has_room_for_archived()));
        if !fits {
            // This records a gap, unless the stanza will be sent again or has no meaning later.
            self.note_dropped(&delivery);
        }
        match (delivery.debt, delivery.origin) {
            (Some(position), Origin::Direct) if self.must_read_storage || !fits => {
                self.note_unqueued_retraction(&delivery);
                Err(self.leave_in_storage(position.0))
            }
            _ if fits => {
                match delivery.origin {
                    Origin::Answer => self.answer_bytes += cost,
                    Origin::Direct | Origin::Copy | Origin::Room | Origin::Push => {
                        self.queued_bytes += cost;
                    }
                }
                self.supersede_dropped_presence(&delivery.stanza);
                self.note_own_presence(&delivery.stanza);
                self.mail.stanzas.push_back(Queued::Stanza(delivery));
                Ok(())
            }
            // A room's stanza for a sleeping session is reported as queued. After an error the room could remove the occupant,
            // whose device would then get no more push notifications. An archived message gets here only if there is a gap
            // already.
            _ if self.drops_silently(&delivery) => {
                self.gap = Some(Gap::Messages);
                self.refuse();
                Ok(())
            }
            (_, Origin::Push) => {
                // The client would show stale data, so end the session. A sleeping one stays, with the gap that was noted above.
                if !self.is_asleep && !std::mem::replace(&mut self.has_queued_overflow, true) {
                    self.mail.controls.push(Control::Overflow);
                }
                Err(self.refuse())
            }
            (_, Origin::Copy) => {
                self.record_missed(&delivery.stanza);
                Err(self.refuse())
            }
            (_, Origin::Direct | Origin::Room | Origin::Answer) => Err(self.refuse()),
        }
    }

    fn has_room(&self, cost: usize, limit: usize) -> bool {
        let used = self.queued_bytes + self.held_bytes;
        used == 0 || used + cost <= limit
    }

    /// Whether a room's archived message fits. The room can send it later, so a quarter of the queue is reserved for stanzas that
    /// would be lost.
    fn has_room_for_archived(&self) -> bool {
        self.has_room(0, self.limit_bytes / 4 * 3)
    }

    /// Records that a presence or a pubsub notification was dropped, so that the current state can be sent later.
    fn record_missed(&mut self, stanza: &Stanza) {
        match stanza.kind() {
            Kind::Presence => {
                self.missed.presence = true;
                if stanza.type_attr().as_deref() == Some("unavailable")
                    && let Some(from) = stanza.from()
                {
                    let departed = self.departed.get_or_insert_default();
                    if departed.from.len() < DEPARTED_MAX {
                        departed.from.insert(from.clone());
                    } else if !departed.from.contains(from) {
                        departed.unlisted = departed.unlisted.saturating_add(1);
                    }
                }
            }
            Kind::Message => {
                self.missed.events |= stanza.child("event", ns::PUBSUB_EVENT).is_some();
            }
            Kind::Iq => {}
        }
    }

    /// Forgets a dropped unavailable presence when a newer presence from the same sender is queued.
    fn supersede_dropped_presence(&mut self, stanza: &Stanza) {
        if let Some(departed) = &mut self.departed
            && stanza.kind() == Kind::Presence
            && let Some(from) = stanza.from()
        {
            departed.from.remove(from);
        }
    }

    fn refuse(&mut self) -> Refused {
        self.mail.refused += 1;
        Refused::Full
    }

    /// Leaves an owed message in storage. One marker is enough for consecutive messages.
    fn leave_in_storage(&mut self, position: i64) -> Refused {
        self.must_read_storage = true;
        self.left_since_read_began = true;
        if !matches!(self.mail.stanzas.back(), Some(Queued::Owed(_))) {
            self.mail.stanzas.push_back(Queued::Owed(position));
        }
        Refused::Owed
    }
}

/// A session's queue of stanzas and commands. Any task can push to it, and only the session reads it.
pub struct Mailbox {
    inner: Mutex<Inner>,
    waker: AtomicWaker,
    /// Wakes the senders that wait for free space.
    space_freed: Notify,
    /// Set when `gap` or `missed` changes, so that the session can check for that without taking the lock.
    has_new_gap: AtomicBool,
    /// Set for a federated user or a remote session. Stanzas are then forwarded instead of queued.
    outlet: Option<Arc<dyn Outlet>>,
}

impl Mailbox {
    /// An empty mailbox that refuses others' stanzas once `limit_bytes` are queued or held unacknowledged.
    pub fn new(limit_bytes: usize) -> Mailbox {
        let inner = Inner {
            mail: Mail::default(),
            queued_bytes: 0,
            answer_bytes: 0,
            held_bytes: 0,
            limit_bytes,
            closed: false,
            queues_after_close: false,
            is_asleep: false,
            gap: None,
            has_queued_overflow: false,
            must_read_storage: false,
            left_since_read_began: false,
            missed: Missed::default(),
            departed: None,
            delay: None,
            removals: None,
            has_waiting_sender: false,
        };
        Mailbox {
            inner: Mutex::new(inner),
            waker: AtomicWaker::new(),
            space_freed: Notify::new(),
            has_new_gap: AtomicBool::new(false),
            outlet: None,
        }
    }

    /// A mailbox that forwards everything to another member or a remote server.
    pub fn forwarding(outlet: Arc<dyn Outlet>) -> Mailbox {
        Mailbox {
            outlet: Some(outlet),
            ..Mailbox::new(0)
        }
    }

    /// Returns the bytes that are still queued, and the bytes that the session holds unwritten or unacknowledged.
    pub fn waiting_bytes(&self) -> (usize, usize) {
        let inner = self.inner.lock();
        (inner.queued_bytes + inner.answer_bytes, inner.held_bytes)
    }

    pub fn set_limit(&self, limit_bytes: usize) {
        self.inner.lock().limit_bytes = limit_bytes;
    }

    /// Records that a pubsub notification could not be delivered, so that the session gets the last items again.
    pub fn note_missed_event(&self) {
        self.inner.lock().missed.events = true;
        self.announce_gap();
    }

    /// Queues a stanza. One always fits into an empty queue.
    ///
    /// # Errors
    /// [`Refused::Owed`] or [`Refused::Full`] if the limit is exceeded, and [`Refused::Closed`] after [`Mailbox::close`].
    pub fn push(&self, delivery: Delivery) -> Result<(), Refused> {
        if let Some(outlet) = &self.outlet {
            return outlet.push(delivery);
        }
        let mut inner = self.inner.lock();
        let entries_before = inner.mail.stanzas.len() + inner.mail.controls.len();
        let losses_before = (inner.gap, inner.missed);
        let result = inner.push(delivery);
        if (inner.gap, inner.missed) != losses_before {
            self.announce_gap();
        }
        let has_grown = inner.mail.stanzas.len() + inner.mail.controls.len() > entries_before;
        drop(inner);
        if has_grown {
            self.waker.wake();
        }
        result
    }

    /// Queues a stanza from another member even above the limit, because that member could not know that the mailbox is full.
    /// Copies, and room stanzas that are dropped silently, keep the normal limit: the mailbox records their loss itself.
    ///
    /// # Errors
    /// [`Refused::Full`] if that member should stop sending for now, and [`Refused::Closed`] if the stanza was not queued.
    pub(crate) fn push_over_limit(&self, delivery: Delivery) -> Result<(), Refused> {
        if self.outlet.is_some() || delivery.origin == Origin::Copy {
            return self.push(delivery);
        }
        let mut inner = self.inner.lock();
        if inner.drops_silently(&delivery) {
            drop(inner);
            return self.push(delivery);
        }
        let is_archived = delivery.position > 0;
        let limit = std::mem::replace(&mut inner.limit_bytes, usize::MAX);
        let pushed = inner.push(delivery);
        inner.limit_bytes = limit;
        // Answers count here, although they always fit, so that the other member also pauses during a long answer.
        let is_full = inner.queued_bytes + inner.held_bytes.max(inner.answer_bytes) >= limit
            || (is_archived && !inner.has_room_for_archived());
        drop(inner);
        self.waker.wake();
        pushed.and(if is_full { Err(Refused::Full) } else { Ok(()) })
    }

    pub(super) fn outlet(&self) -> Option<&dyn Outlet> {
        self.outlet.as_deref()
    }

    /// Since when the remote session has been gone, if that is known.
    pub fn lost_since(&self) -> Option<Instant> {
        self.outlet.as_ref()?.lost_since()
    }

    /// The process (run) of the cluster member that has the session, if it is not local.
    pub fn home(&self) -> Option<Run> {
        self.outlet.as_ref()?.home()
    }

    /// The epoch of a remote session ([`Outlet::epoch`]); `None` for a local session. If two members report a session for the
    /// same client, the one with the higher epoch is current.
    pub fn epoch(&self) -> Option<u64> {
        Some(self.outlet.as_ref()?.epoch())
    }

    /// Queues a command for the session.
    ///
    /// # Errors
    /// Returns the command after [`Mailbox::close`], or if the session is not local.
    pub fn control(&self, control: Control) -> Result<(), Control> {
        let mut inner = self.inner.lock();
        if inner.closed || self.outlet.is_some() {
            return Err(control);
        }
        inner.mail.controls.push(control);
        drop(inner);
        self.waker.wake();
        Ok(())
    }

    /// Takes everything that is queued, or waits for something. `held_bytes` is what the session holds unwritten or
    /// unacknowledged, excluding answers.
    pub fn poll_take(&self, cx: &mut Context<'_>, held_bytes: usize) -> Poll<Mail> {
        let mut inner = self.inner.lock();
        inner.held_bytes = held_bytes;
        // Taken bytes stay counted until the session reports what it holds. They are not written yet, and a client that does not
        // read must not get around the limit.
        inner.held_bytes += std::mem::take(&mut inner.queued_bytes);
        inner.answer_bytes = 0;
        let has_waiting_sender = std::mem::take(&mut inner.has_waiting_sender);
        if inner.missed.any() && inner.held_bytes <= inner.limit_bytes / 2 {
            inner.mail.missed = std::mem::take(&mut inner.missed);
        }
        let is_empty = inner.mail.stanzas.is_empty() && inner.mail.controls.is_empty();
        let mail = if is_empty && !inner.mail.missed.any() {
            // Register under the lock, so that the next push finds the waker.
            self.waker.register(cx.waker());
            Poll::Pending
        } else {
            Poll::Ready(std::mem::take(&mut inner.mail))
        };
        drop(inner);
        if has_waiting_sender {
            self.space_freed.notify_waiters();
        }
        mail
    }

    /// Removes the waker. The session is running, and needs no wake-up until it waits again.
    pub fn awake(&self) {
        drop(self.waker.take());
    }

    /// Like [`Mailbox::poll_take`], but takes only commands.
    pub fn poll_controls(&self, cx: &mut Context<'_>, held_bytes: usize) -> Poll<Vec<Control>> {
        let mut inner = self.inner.lock();
        inner.held_bytes = held_bytes;
        if inner.mail.controls.is_empty() {
            self.waker.register(cx.waker());
            return Poll::Pending;
        }
        Poll::Ready(std::mem::take(&mut inner.mail.controls))
    }

    /// Whether the error for one of the client's messages is queued. The session holds back its acknowledgements meanwhile, so
    /// that the client gets the error first.
    pub fn has_message_error(&self) -> bool {
        let inner = self.inner.lock();
        let is_error = |queued: &Queued| match queued {
            Queued::Stanza(Delivery { stanza, .. }) => {
                stanza.kind() == Kind::Message && stanza.is_error()
            }
            Queued::Owed(_) => false,
        };
        inner.answer_bytes > 0 && inner.mail.stanzas.iter().any(is_error)
    }

    /// Takes the queued stanzas, and leaves the commands.
    pub fn take_stanzas(&self) -> VecDeque<Queued> {
        let mut inner = self.inner.lock();
        inner.held_bytes += std::mem::take(&mut inner.queued_bytes);
        inner.answer_bytes = 0;
        std::mem::take(&mut inner.mail.stanzas)
    }

    /// Notes that the session starts to read owed messages, which include all that were left in storage so far.
    pub fn begin_owed_read(&self) {
        self.inner.lock().left_since_read_began = false;
    }

    /// Ends a read of owed messages, so that new ones are queued normally again. Returns false if more were left in storage since
    /// [`Mailbox::begin_owed_read`]; the session must then continue to read.
    pub fn finish_owed_read(&self) -> bool {
        let mut inner = self.inner.lock();
        inner.must_read_storage &= inner.left_since_read_began;
        !inner.must_read_storage
    }

    /// Waits until the session has taken nearly all that is queued, which it does only while its client reads.
    pub async fn wait_until_drained(&self) {
        if let Some(outlet) = &self.outlet {
            return outlet.half_empty().await;
        }
        self.wait(|inner| inner.answer_bytes + inner.queued_bytes < KEEPING_UP_BYTES)
            .await;
    }

    /// Waits until half of the limit is free, because the client has read or acknowledged enough.
    pub async fn half_empty(&self) {
        if let Some(outlet) = &self.outlet {
            return outlet.half_empty().await;
        }
        self.wait(|inner| inner.queued_bytes + inner.held_bytes <= inner.limit_bytes / 2)
            .await;
    }

    /// Waits for room and then queues a stanza that must not be dropped.
    pub async fn push_when_room(&self, delivery: Delivery) {
        if let Some(outlet) = &self.outlet {
            outlet.half_empty().await;
            let _ = outlet.push(delivery);
            return;
        }
        let cost = delivery.cost_bytes();
        let mut delivery = Some(delivery);
        self.wait(|inner| {
            if inner.has_room(cost, inner.limit_bytes)
                && let Some(delivery) = delivery.take()
            {
                let _ = inner.push(delivery);
            }
            delivery.is_none()
        })
        .await;
        self.waker.wake();
    }

    /// Takes the resources whose unavailable presence was dropped. The count of additional ones stays until
    /// [`Mailbox::clear_unlisted_departed`] clears it.
    pub(crate) fn take_departed(&self) -> DepartedResources {
        let mut inner = self.inner.lock();
        let Some(mut departed) = inner.departed.take() else {
            return DepartedResources::default();
        };
        let taken = std::mem::take(&mut *departed);
        if taken.unlisted > 0 {
            departed.unlisted = taken.unlisted;
            inner.departed = Some(departed);
        }
        taken
    }

    /// Records that the client's presence is current again for the `unlisted` resources from [`Mailbox::take_departed`].
    pub(crate) fn clear_unlisted_departed(&self, unlisted: u32) {
        let mut inner = self.inner.lock();
        if let Some(departed) = &mut inner.departed {
            departed.unlisted -= departed.unlisted.min(unlisted);
        }
    }

    /// Waits until `ready` returns true or the mailbox is closed. It is checked again whenever the session takes its mail.
    async fn wait(&self, mut ready: impl FnMut(&mut Inner) -> bool) {
        loop {
            let notified = self.space_freed.notified();
            {
                let mut inner = self.inner.lock();
                if inner.closed || ready(&mut inner) {
                    return;
                }
                inner.has_waiting_sender = true;
            }
            notified.await;
        }
    }

    /// Closes the mailbox, and returns what the session never took.
    pub fn close(&self) -> Mail {
        self.close_with(false)
    }

    /// Like [`Mailbox::close`], for a session that is saved in a shutdown. Stanzas that would be lost are still queued, until
    /// a final `close` returns them.
    pub fn close_for_restart(&self) -> Mail {
        self.close_with(true)
    }

    fn close_with(&self, queues_after_close: bool) -> Mail {
        let mut inner = self.inner.lock();
        inner.closed = true;
        inner.queues_after_close = queues_after_close;
        let mail = std::mem::take(&mut inner.mail);
        drop(inner);
        self.space_freed.notify_waiters();
        mail
    }
}

#[cfg(test)]
mod tests;

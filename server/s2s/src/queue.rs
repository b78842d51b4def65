//! The ordered, bounded queue of stanzas for a remote domain. The queues for external components use the same type.
//!
//! The consumer calls `take` to send a stanza, and `done` once it is confirmed. If the stream breaks first, `put_back` returns
//! the stanza to the queue.
//!
//! Important messages are also *stored* in the outbox under the sequence number `Outbound::outbox_seq`. If one does not fit into
//! the queue, it stays only in the outbox, and so do all later ones, to keep their order. When there is room again, the consumer
//! reads the outbox from `stored_from` on, and passes the messages to `refill`.
//!
//! A retraction withdraws the unsent versions of its message. If they may be only in the outbox, the consumer must search that
//! with `outbox::withdraw_retracted`.
//!
//! A stanza may itself be the reason why a stream breaks. The *suspects* are therefore resent one at a time, in one of two ways.
//! Federation counts the breaks for the whole queue and calls `send_singly`, which makes `take` enforce it. A component's writer
//! counts them in each stanza's `breaks`, checks `next_is_suspect`, and waits for each confirmation itself.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use eider_base::clock;
use eider_config::Federation;
use eider_core::messages::versions::retracted_in_queue;
use eider_core::sessions::federation::Outbound;
use eider_core::sessions::mailbox::{Refused, STANZA_OVERHEAD_BYTES};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::{delay, retraction};
use eider_xmpp::stanza::{Kind, Stanza};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Stanzas that an empty queue keeps room for.
const IDLE_CAPACITY: usize = 64;
/// Shorter waits, such as for a new connection, get no `<delay/>`, because clients do not ring for a delayed call.
const LATE_AFTER: Duration = Duration::from_secs(10);
/// The most retractions that wait for a search of the outbox. Others only search the stanzas in memory.
const RETRACTIONS_MAX: usize = 1_000;

/// After this many streams have broken at the same stanza, it is returned to its sender, so that it blocks no others.
pub const BREAKS_MAX: u32 = 3;
/// After a stream has broken, this many stanzas are sent one at a time, to find the one that caused it.
pub const SUSPECTS: usize = 200;

/// The queue limits.
#[derive(Debug, Clone, Copy)]
pub struct QueueLimits {
    /// Stanzas per pair of a local and a remote domain.
    pub stanzas: usize,
    /// Bytes per pair.
    pub bytes: usize,
    /// Bytes for all pairs together.
    pub all_bytes: usize,
}

impl QueueLimits {
    /// The configured limits.
    pub fn of(settings: &Federation) -> QueueLimits {
        let bytes = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
        QueueLimits {
            stanzas: settings.domain_queue_stanzas as usize,
            bytes: bytes(settings.domain_queue_bytes),
            all_bytes: bytes(settings.queue_bytes),
        }
    }
}

/// A stanza in a queue, with the time at which it was queued.
#[derive(Debug, Clone)]
pub struct QueuedStanza {
    pub outbound: Outbound,
    pub since: Instant,
    /// How many connections to a component broke while this stanza was unconfirmed.
    pub breaks: u32,
}

impl QueuedStanza {
    /// The stanza to write at `now`. A message or presence that is late says when it was sent (XEP-0203).
    pub fn stanza_at(&self, now: Instant) -> Stanza {
        let stanza = &self.outbound.stanza;
        let waited = now.saturating_duration_since(self.since);
        let needs_delay = waited >= LATE_AFTER
            && stanza.kind() != Kind::Iq
            && !stanza.is_error()
            && !stanza.has("delay", ns::DELAY);

        if needs_delay && let Some(from) = stanza.from() {
            let sent_at = clock::timestamp().0 - waited.as_micros() as i64;
            let delay = delay::fragment(from.domain(), sent_at);
            return stanza.rewrite().append(&delay).build();
        }
        stanza.clone()
    }

    fn is_among(&self, numbers: &BTreeSet<i64>) -> bool {
        let own = self.outbound.outbox_seq;
        own.is_some_and(|own| numbers.contains(&own))
    }

    fn bytes(&self) -> usize {
        cost(&self.outbound.stanza)
    }
}

fn cost(stanza: &Stanza) -> usize {
    stanza.as_bytes().len() + STANZA_OVERHEAD_BYTES
}

/// A sender and a recipient.
pub(crate) type Chat = (BareJid, BareJid);

pub(crate) fn chat_of(stanza: &Stanza) -> Option<Chat> {
    Some((stanza.from()?.bare(), stanza.to()?.bare()))
}

#[derive(Default)]
struct Inner {
    /// The unsent stanzas. The consumer holds those that are sent but not confirmed.
    waiting: VecDeque<QueuedStanza>,
    /// The size and the number of the unsent and unconfirmed stanzas.
    bytes: usize,
    stanzas: usize,
    /// Messages from this sequence number on are only in the outbox.
    stored_from: Option<i64>,
    /// The sequence number of the last message that `push` did not queue, but left only in the outbox. `refill` compares it with
    /// the end of a read, to notice a message that the read has missed.
    stored_last: i64,
    /// The outbox was read up to this number. A message that is pushed with a number up to it has already been loaded.
    read_up_to: i64,
    /// The number of stanzas that must still be sent one at a time. Each stanza that leaves the queue for good lowers it.
    send_singly_count: usize,
    /// The retractions that wait for a search of the outbox, by sequence number.
    retractions: BTreeMap<i64, Chat>,
    /// The withdrawn messages that a read of the outbox may still return, because their deletion is not committed at once.
    withdrawn: BTreeSet<i64>,
    closed: bool,
}

/// The stanzas for one pair of domains that are unsent or unconfirmed. It has many producers and one consumer.
pub struct Queue {
    inner: Mutex<Inner>,
    /// Bytes of all queues.
    all_bytes: Arc<AtomicUsize>,
    /// Notified when space becomes free.
    space_freed: Notify,
}

impl Queue {
    /// Creates an empty queue whose size is counted in `all_bytes`.
    pub fn new(all_bytes: Arc<AtomicUsize>) -> Queue {
        Queue {
            inner: Mutex::default(),
            all_bytes,
            space_freed: Notify::new(),
        }
    }

    /// Queues a stanza. A stored message stays only in the outbox if the queue is full.
    ///
    /// # Errors
    /// [`Refused::Full`], or [`Refused::Closed`] if the queue has no consumer any more.
    pub fn push(&self, outbound: Outbound, limits: QueueLimits) -> Result<(), Refused> {
        let mut inner = self.inner.lock();
        if inner.closed {
            return Err(Refused::Closed);
        }
        let cost = cost(&outbound.stanza);
        // An empty queue always accepts one stanza, so that other domains cannot block it by using up the shared limit.
        let is_full = inner.stanzas > 0
            && (inner.stanzas >= limits.stanzas
                || inner.bytes + cost > limits.bytes
                || self.all_bytes.load(Ordering::Relaxed) + cost > limits.all_bytes);
        match outbound.outbox_seq {
            // A message is committed before it is pushed, so a read of the outbox in between may already have queued it.
            Some(number) if number <= inner.read_up_to => return Ok(()),
            Some(number) if is_full || inner.stored_from.is_some() => {
                inner.stored_from.get_or_insert(number);
                inner.stored_last = number;
            }
            // A stanza that is not stored cannot wait in the outbox, and must not overtake the messages there.
            None if is_full || inner.stored_from.is_some() => return Err(Refused::Full),
            _ => {
                self.add_usage(&mut inner, 1, cost);
                inner.waiting.push_back(QueuedStanza {
                    outbound,
                    since: Instant::now(),
                    breaks: 0,
                });
            }
        }
        Ok(())
    }

    fn add_usage(&self, inner: &mut Inner, stanzas: usize, bytes: usize) {
        inner.stanzas += stanzas;
        inner.bytes += bytes;
        self.all_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    fn remove_usage(&self, inner: &mut Inner, stanzas: usize, bytes: usize) {
        inner.stanzas -= stanzas;
        inner.send_singly_count = inner.send_singly_count.saturating_sub(stanzas);
        inner.bytes -= bytes;
        self.all_bytes.fetch_sub(bytes, Ordering::Relaxed);
        self.space_freed.notify_waiters();
    }

    /// Schedules a read of the outbox from its first sequence number, because it may hold messages from an earlier run.
    pub fn read_outbox(&self) {
        self.inner.lock().stored_from = Some(1);
    }

    /// The sequence number from which to read the outbox, if it has more messages and the queue has room.
    pub fn stored_from(&self, limits: QueueLimits) -> Option<i64> {
        let inner = self.inner.lock();
        let has_room = inner.stanzas <= limits.stanzas / 2 && inner.bytes <= limits.bytes / 2;
        inner.stored_from.filter(|_| has_room)
    }

    /// Appends messages that were read from the outbox. `next` is the sequence number at which the next read must start, and
    /// `complete` means that this read reached the end of the outbox.
    pub fn refill(&self, mut read: Vec<QueuedStanza>, next: i64, complete: bool) {
        let mut inner = self.inner.lock();
        if inner.closed {
            return;
        }
        read.retain(|one| !one.is_among(&inner.withdrawn));
        inner.withdrawn.retain(|number| *number >= next);
        inner.read_up_to = inner.read_up_to.max(next - 1);
        // `push` may have left another message in the outbox during the read.
        let is_all = complete && inner.stored_last < next;
        inner.stored_from = (!is_all).then_some(next);
        let bytes = read.iter().map(QueuedStanza::bytes).sum();
        self.add_usage(&mut inner, read.len(), bytes);
        inner.waiting.extend(read);
    }

    /// Takes the next stanza. It counts against the limits until [`Queue::done`]. After `send_singly`, this can return `None`
    /// although stanzas are waiting.
    pub fn take(&self) -> Option<QueuedStanza> {
        let mut inner = self.inner.lock();
        // Stanzas are being sent one at a time, and the previous one is not confirmed yet.
        if inner.send_singly_count > 0 && inner.stanzas > inner.waiting.len() {
            return None;
        }
        let taken = inner.waiting.pop_front();
        if taken.is_none() {
            inner.waiting.shrink_to(IDLE_CAPACITY);
        }
        taken
    }

    /// Whether the next stanza was unconfirmed when a connection to a component broke, and so may have caused that.
    pub fn next_is_suspect(&self) -> bool {
        let inner = self.inner.lock();
        inner.waiting.front().is_some_and(|next| next.breaks > 0)
    }

    /// Requires each of the next `stanzas` queued stanzas to be confirmed before another is taken.
    pub(crate) fn send_singly(&self, stanzas: usize) {
        let mut inner = self.inner.lock();
        inner.send_singly_count = stanzas.min(inner.waiting.len());
    }

    /// Whether a taken stanza must be confirmed before another is taken.
    pub(crate) fn is_sending_singly(&self) -> bool {
        self.inner.lock().send_singly_count > 0
    }

    /// Stops counting a taken stanza against the limits, because it was confirmed or bounced.
    pub fn done(&self, waiting: &QueuedStanza) {
        self.remove_usage(&mut self.inner.lock(), 1, waiting.bytes());
    }

    /// Returns unconfirmed stanzas to the front of the queue.
    pub fn put_back(&self, unconfirmed: impl DoubleEndedIterator<Item = QueuedStanza>) {
        let mut inner = self.inner.lock();
        for waiting in unconfirmed.rev() {
            inner.waiting.push_front(waiting);
        }
    }

    /// Removes and returns the stanzas that match `predicate`, whose second argument is true for the first stanza.
    pub fn give_up(&self, predicate: impl Fn(&QueuedStanza, bool) -> bool) -> Vec<QueuedStanza> {
        let mut inner = self.inner.lock();
        let all = std::mem::take(&mut inner.waiting).into_iter().enumerate();
        let (given_up, rest): (Vec<_>, Vec<_>) =
            all.partition(|(index, waiting)| predicate(waiting, *index == 0));
        inner.waiting = rest.into_iter().map(|(_, waiting)| waiting).collect();
        let given_up: Vec<QueuedStanza> =
            given_up.into_iter().map(|(_, waiting)| waiting).collect();
        let bytes = given_up.iter().map(QueuedStanza::bytes).sum();
        self.remove_usage(&mut inner, given_up.len(), bytes);
        given_up
    }

    /// Removes the unsent versions of the message that `outbound` retracts, if it is a retraction. Returns their sequence numbers,
    /// which the caller deletes from the outbox. If the queue has overflowed, the stored versions are left to a search of the
    /// outbox, because a message in memory may be an older one with the same id.
    pub fn withdraw(&self, outbound: &Outbound) -> Vec<i64> {
        let stanza = &outbound.stanza;
        let mut inner = self.inner.lock();
        let mut is_scheduled = false;
        if inner.stored_from.is_some()
            && inner.retractions.len() < RETRACTIONS_MAX
            && retraction::target(stanza).is_some()
            && let Some((number, chat)) = outbound.outbox_seq.zip(chat_of(stanza))
        {
            inner.retractions.insert(number, chat);
            is_scheduled = true;
        }

        let unsent = inner.waiting.iter().map(|one| &one.outbound.stanza);
        let mut numbers = Vec::new();
        for index in retracted_in_queue(stanza, unsent).into_iter().rev() {
            if is_scheduled && inner.waiting[index].outbound.outbox_seq.is_some() {
                continue;
            }
            if let Some(removed) = inner.waiting.remove(index) {
                self.remove_usage(&mut inner, 1, removed.bytes());
                numbers.extend(removed.outbound.outbox_seq);
            }
        }
        numbers
    }

    /// The retractions that wait for a search of the outbox.
    pub(crate) fn retractions(&self) -> BTreeMap<i64, Chat> {
        self.inner.lock().retractions.clone()
    }

    /// Ends the search for a retraction, and removes the `versions` that it has found. Returns false if another search was first:
    /// a second one could find an older message with the same id.
    pub(crate) fn finish_retraction(&self, number: i64, versions: &BTreeSet<i64>) -> bool {
        {
            let mut inner = self.inner.lock();
            if inner.retractions.remove(&number).is_none() {
                return false;
            }
            if let Some(from) = inner.stored_from {
                inner.withdrawn.extend(versions.range(from..));
            }
        }
        if !versions.is_empty() {
            self.give_up(|one, _| one.is_among(versions));
        }
        true
    }

    /// Whether anything waits to be sent.
    pub fn has_work(&self) -> bool {
        let inner = self.inner.lock();
        !inner.waiting.is_empty() || inner.stored_from.is_some()
    }

    /// Whether there is more in the outbox than in memory.
    pub fn has_stored(&self) -> bool {
        self.inner.lock().stored_from.is_some()
    }

    /// Whether a queued stanza gets only one attempt, which suggests that a user is waiting for it.
    pub fn is_urgent(&self) -> bool {
        let inner = self.inner.lock();
        inner
            .waiting
            .iter()
            .any(|q| q.outbound.outbox_seq.is_none())
    }

    /// Waits until the queue is at most half full, or closed.
    pub async fn half_empty(&self, limits: QueueLimits) {
        loop {
            let space_freed = self.space_freed.notified();
            {
                let inner = self.inner.lock();
                let has_room =
                    inner.bytes <= limits.bytes / 2 && inner.stanzas <= limits.stanzas / 2;
                if inner.closed || has_room {
                    return;
                }
            }
            space_freed.await;
        }
    }

    /// Closes the queue if it is empty, and returns whether it was.
    pub fn close_if_idle(&self) -> bool {
        let mut inner = self.inner.lock();
        let is_idle = inner.stanzas == 0 && inner.stored_from.is_none();
        inner.closed |= is_idle;
        is_idle
    }

    /// Closes the queue because its domain is moving to another cluster member, which will send the messages in the outbox.
    /// Stanzas that are not stored there stay queued, because only this member has them. So do the messages before them, which
    /// must not be overtaken.
    pub fn close_for_move(&self) {
        let mut inner = self.inner.lock();
        (inner.closed, inner.stored_from) = (true, None);
        let is_unstored = |queued: &QueuedStanza| queued.outbound.outbox_seq.is_none();
        let last_unstored = inner.waiting.iter().rposition(is_unstored);
        let removed = inner
            .waiting
            .split_off(last_unstored.map_or(0, |last| last + 1));
        let bytes = removed.iter().map(QueuedStanza::bytes).sum();
        self.remove_usage(&mut inner, removed.len(), bytes);
    }

    /// The number of unsent and unconfirmed stanzas, and when the oldest unsent one was queued.
    pub fn depth(&self) -> (usize, Option<Instant>) {
        let inner = self.inner.lock();
        (inner.stanzas, inner.waiting.front().map(|q| q.since))
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        let left = self.inner.get_mut().bytes;
        self.all_bytes.fetch_sub(left, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    const LIMITS: QueueLimits = QueueLimits {
        stanzas: 2,
        bytes: 10_000,
        all_bytes: 10_000,
    };

    fn queue() -> Queue {
        Queue::new(Arc::default())
    }

    fn outbound(id: i64, kept: bool) -> Outbound {
        let xml = format!("<message id='{id}' from='a@h' to='b@x'/>");
        Outbound {
            stanza: Stanza::parse_stored(Bytes::from(xml)).expect("well-formed"),
            outbox_seq: kept.then_some(id),
        }
    }

    fn ids(queue: &Queue) -> Vec<String> {
        let taken = std::iter::from_fn(|| queue.take());
        let id = |queued: QueuedStanza| {
            queue.done(&queued);
            queued.outbound.stanza.id().map(|id| id.into_owned())
        };
        taken.filter_map(id).collect()
    }

    #[test]
    fn overflow_waits_in_the_outbox_and_is_not_overtaken() {
        let queue = queue();
        assert!(queue.push(outbound(1, true), LIMITS).is_ok());
        assert!(queue.push(outbound(2, false), LIMITS).is_ok());
        assert!(queue.push(outbound(3, true), LIMITS).is_ok());
        assert_eq!(queue.push(outbound(4, false), LIMITS), Err(Refused::Full));
        // Still refused when there is room again, because it would overtake message 3.
        let first = queue.take().expect("the first");
        queue.done(&first);
        assert_eq!(queue.push(outbound(5, false), LIMITS), Err(Refused::Full));
        assert!(queue.push(outbound(6, true), LIMITS).is_ok());
        assert_eq!(ids(&queue), ["2"]);
        assert_eq!(queue.stored_from(LIMITS), Some(3));
        queue.refill(Vec::new(), 4, true);
        assert_eq!(queue.stored_from(LIMITS), Some(4), "the sixth was left too");
        queue.refill(Vec::new(), 7, true);
        assert!(!queue.has_stored());
        // Message 6 was already read from the outbox, so pushing it does not queue it again.
        assert!(queue.push(outbound(6, true), LIMITS).is_ok());
        assert!(queue.push(outbound(7, true), LIMITS).is_ok());
        assert_eq!(ids(&queue), ["7"]);
        assert!(queue.close_if_idle());
    }

    #[test]
    fn unconfirmed_stanzas_are_requeued_at_the_front() {
        let queue = queue();
        for id in 1..=2 {
            assert!(queue.push(outbound(id, true), LIMITS).is_ok());
        }
        let sent: Vec<QueuedStanza> = std::iter::from_fn(|| queue.take()).collect();
        assert!(!queue.close_if_idle(), "they are not confirmed");
        queue.put_back(sent.into_iter());
        assert_eq!(queue.give_up(|_, is_first| is_first).len(), 1);
        assert_eq!(ids(&queue), ["2"]);
    }

    #[test]
    fn a_late_message_says_once_when_it_was_sent() {
        const HOUR_MICROS: i64 = 3_600_000_000;
        let mut queued = QueuedStanza {
            outbound: outbound(1, true),
            since: Instant::now(),
            breaks: 0,
        };
        assert!(!queued.stanza_at(queued.since).has("delay", ns::DELAY));

        let in_an_hour = queued.since + Duration::from_secs(3_600);
        let before = clock::timestamp().0;
        let late = queued.stanza_at(in_an_hour);
        let element = late.child("delay", ns::DELAY).expect("a delay");
        let sent_at = delay::Delay::parse(&element).expect("a stamp").unix_micros;
        assert!((before..=clock::timestamp().0).contains(&(sent_at + HOUR_MICROS)));

        queued.outbound.stanza = late;
        assert_eq!(queued.stanza_at(in_an_hour).children().count(), 1);
    }

    #[test]
    fn suspects_go_one_at_a_time() {
        let queue = queue();
        for id in 1..=2 {
            assert!(queue.push(outbound(id, true), LIMITS).is_ok());
        }
        queue.send_singly(9);
        let first = queue.take().expect("the first");
        assert!(queue.take().is_none());
        queue.done(&first);
        assert_eq!(ids(&queue), ["2"]);
    }

    #[test]
    fn a_moving_queue_sends_only_up_to_its_last_unstored_stanza() {
        let (queue, limits) = (
            queue(),
            QueueLimits {
                stanzas: 9,
                ..LIMITS
            },
        );
        for (id, kept) in [(1, true), (2, false), (3, true), (4, true)] {
            assert!(queue.push(outbound(id, kept), limits).is_ok());
        }
        queue.close_for_move();
        assert_eq!(queue.push(outbound(5, true), limits), Err(Refused::Closed));
        assert_eq!(ids(&queue), ["1", "2"]);
        assert_eq!(queue.depth(), (0, None));
    }

    /// With its overhead, each stanza counts as about 230 bytes, so two fit into the shared limit.
    #[test]
    fn all_queues_share_one_bound() {
        let all = Arc::<AtomicUsize>::default();
        let (one, other) = (Queue::new(all.clone()), Queue::new(all.clone()));
        let limits = QueueLimits {
            stanzas: 9,
            bytes: 10_000,
            all_bytes: 600,
        };
        assert!(one.push(outbound(1, false), limits).is_ok());
        assert!(one.push(outbound(2, false), limits).is_ok());
        assert!(
            other.push(outbound(3, false), limits).is_ok(),
            "one always fits"
        );
        assert_eq!(other.push(outbound(4, false), limits), Err(Refused::Full));
        assert_eq!(ids(&one).len() + ids(&other).len(), 3);
        assert_eq!(all.load(Ordering::Relaxed), 0);
    }
}

//! The ordered, bounded queue of stanzas for a remote domain. Messages that do not fit stay in the outbox and are read later.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use eider_config::Federation;
use eider_core::sessions::federation::Outbound;
use eider_core::sessions::mailbox::{Refused, STANZA_OVERHEAD_BYTES};
use eider_xmpp::stanza::Stanza;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Stanzas that an empty queue keeps room for.
const IDLE_ROOM: usize = 64;

/// Streams that may end at the same stanza before its sender gets it back, so that those behind it wait no longer.
pub const BREAKS_MAX: u32 = 3;
/// Stanzas that are sent one at a time after such an end, to find the cause among them.
pub const SUSPECTS: usize = 200;

/// The queue limits.
#[derive(Debug, Clone, Copy)]
pub struct Bound {
    /// Stanzas per pair.
    pub stanzas: usize,
    /// Bytes per pair.
    pub bytes: usize,
    /// Bytes for all pairs together.
    pub all_bytes: usize,
}

impl Bound {
    /// The configured limits.
    pub fn of(settings: &Federation) -> Bound {
        let bytes = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
        Bound {
            stanzas: settings.domain_queue_stanzas as usize,
            bytes: bytes(settings.domain_queue_bytes),
            all_bytes: bytes(settings.queue_bytes),
        }
    }
}

/// A stanza that waits, and since when.
#[derive(Debug, Clone)]
pub struct Waiting {
    pub outbound: Outbound,
    pub since: Instant,
    /// Connections of a component that broke before it was confirmed.
    pub breaks: u32,
}

impl Waiting {
    fn bytes(&self) -> usize {
        cost(&self.outbound.stanza)
    }
}

fn cost(stanza: &Stanza) -> usize {
    stanza.as_bytes().len() + STANZA_OVERHEAD_BYTES
}

#[derive(Default)]
struct Inner {
    waiting: VecDeque<Waiting>,
    /// The size of the unsent and unconfirmed stanzas.
    bytes: usize,
    stanzas: usize,
    /// Messages from this sequence number on are only in the outbox.
    stored_from: Option<i64>,
    /// The last sequence number that was left in the outbox.
    stored_last: i64,
    /// The outbox was read up to this number. A message that is pushed with a number up to it has already been loaded.
    read_up_to: i64,
    /// The number of stanzas that must still be sent one at a time.
    singly: usize,
    closed: bool,
}

/// The stanzas for one pair of domains that are unsent or unconfirmed. It has many producers and one consumer.
pub struct Queue {
    inner: Mutex<Inner>,
    /// Bytes of all queues.
    all_bytes: Arc<AtomicUsize>,
    room: Notify,
}

impl Queue {
    /// Creates an empty queue whose size is counted in `all_bytes`.
    pub fn new(all_bytes: Arc<AtomicUsize>) -> Queue {
        Queue {
            inner: Mutex::default(),
            all_bytes,
            room: Notify::new(),
        }
    }

    /// Queues a stanza. A stored message stays only in the outbox if the queue is full.
    ///
    /// # Errors
    /// [`Refused::Full`], or [`Refused::Closed`] if the queue has no consumer any more.
    pub fn push(&self, outbound: Outbound, bound: Bound) -> Result<(), Refused> {
        let mut inner = self.inner.lock();
        if inner.closed {
            return Err(Refused::Closed);
        }
        let cost = cost(&outbound.stanza);
        let is_full = inner.stanzas > 0
            && (inner.stanzas >= bound.stanzas
                || inner.bytes + cost > bound.bytes
                || self.all_bytes.load(Ordering::Relaxed) + cost > bound.all_bytes);
        match outbound.kept {
            Some(number) if number <= inner.read_up_to => return Ok(()),
            Some(number) if is_full || inner.stored_from.is_some() => {
                inner.stored_from.get_or_insert(number);
                inner.stored_last = number;
            }
            // It would overtake its sender's earlier messages.
            None if is_full || inner.stored_from.is_some() => return Err(Refused::Full),
            _ => {
                self.count(&mut inner, 1, cost);
                inner.waiting.push_back(Waiting {
                    outbound,
                    since: Instant::now(),
                    breaks: 0,
                });
            }
        }
        Ok(())
    }

    fn count(&self, inner: &mut Inner, stanzas: usize, bytes: usize) {
        inner.stanzas += stanzas;
        inner.bytes += bytes;
        self.all_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    fn uncount(&self, inner: &mut Inner, stanzas: usize, bytes: usize) {
        inner.stanzas -= stanzas;
        inner.singly = inner.singly.saturating_sub(stanzas);
        inner.bytes -= bytes;
        self.all_bytes.fetch_sub(bytes, Ordering::Relaxed);
        self.room.notify_waiters();
    }

    /// Schedules a read of the outbox, which may hold messages from an earlier run.
    pub fn read_outbox(&self) {
        self.inner.lock().stored_from = Some(1);
    }

    /// The sequence number from which to read the outbox, if it has more messages and the queue has room.
    pub fn stored_from(&self, bound: Bound) -> Option<i64> {
        let inner = self.inner.lock();
        let has_room = inner.stanzas <= bound.stanzas / 2 && inner.bytes <= bound.bytes / 2;
        inner.stored_from.filter(|_| has_room)
    }

    /// Appends the messages read from the outbox below the number `next`. `complete` means that the read found no more.
    pub fn refill(&self, read: Vec<Waiting>, next: i64, complete: bool) {
        let mut inner = self.inner.lock();
        if inner.closed {
            return;
        }
        inner.read_up_to = inner.read_up_to.max(next - 1);
        let is_all = complete && inner.stored_last < next;
        inner.stored_from = Some(next).filter(|_| !is_all);
        let bytes = read.iter().map(Waiting::bytes).sum();
        self.count(&mut inner, read.len(), bytes);
        inner.waiting.extend(read);
    }

    /// Takes the next stanza. It counts against the limits until [`Queue::done`].
    pub fn take(&self) -> Option<Waiting> {
        let mut inner = self.inner.lock();
        if inner.singly > 0 && inner.stanzas > inner.waiting.len() {
            return None;
        }
        let taken = inner.waiting.pop_front();
        if taken.is_none() {
            inner.waiting.shrink_to(IDLE_ROOM);
        }
        taken
    }

    /// Whether the next stanza may have broken a connection.
    pub fn next_is_suspect(&self) -> bool {
        let inner = self.inner.lock();
        inner.waiting.front().is_some_and(|next| next.breaks > 0)
    }

    /// Requires each of the next `stanzas` queued stanzas to be confirmed before another is taken.
    pub(crate) fn send_singly(&self, stanzas: usize) {
        let mut inner = self.inner.lock();
        inner.singly = stanzas.min(inner.waiting.len());
    }

    /// A stanza is confirmed, or given up.
    pub fn done(&self, waiting: &Waiting) {
        self.uncount(&mut self.inner.lock(), 1, waiting.bytes());
    }

    /// Returns unconfirmed stanzas to the front of the queue.
    pub fn put_back(&self, unconfirmed: impl DoubleEndedIterator<Item = Waiting>) {
        let mut inner = self.inner.lock();
        for waiting in unconfirmed.rev() {
            inner.waiting.push_front(waiting);
        }
    }

    /// Removes and returns the stanzas that match `over`, whose second argument is true for the first stanza.
    pub fn give_up(&self, over: impl Fn(&Waiting, bool) -> bool) -> Vec<Waiting> {
        let mut inner = self.inner.lock();
        let all = std::mem::take(&mut inner.waiting).into_iter().enumerate();
        let (given_up, rest): (Vec<_>, Vec<_>) =
            all.partition(|(place, waiting)| over(waiting, *place == 0));
        inner.waiting = rest.into_iter().map(|(_, waiting)| waiting).collect();
        let given_up: Vec<Waiting> = given_up.into_iter().map(|(_, waiting)| waiting).collect();
        let bytes = given_up.iter().map(Waiting::bytes).sum();
        self.uncount(&mut inner, given_up.len(), bytes);
        given_up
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
        inner.waiting.iter().any(|one| one.outbound.kept.is_none())
    }

    /// Waits until the queue is at most half full, or closed.
    pub async fn half_empty(&self, bound: Bound) {
        loop {
            let room = self.room.notified();
            {
                let inner = self.inner.lock();
                let has_room = inner.bytes <= bound.bytes / 2 && inner.stanzas <= bound.stanzas / 2;
                if inner.closed || has_room {
                    return;
                }
            }
            room.await;
        }
    }

    /// Closes the queue if it is empty, and returns whether it was.
    pub fn close_if_idle(&self) -> bool {
        let mut inner = self.inner.lock();
        let is_idle = inner.stanzas == 0 && inner.stored_from.is_none();
        inner.closed |= is_idle;
        is_idle
    }

    /// Closes the queue, and leaves stored messages to the outbox unless an unstored stanza is queued behind them.
    pub fn part(&self) {
        let mut inner = self.inner.lock();
        (inner.closed, inner.stored_from) = (true, None);
        let is_fleeting = |one: &Waiting| one.outbound.kept.is_none();
        let first = inner.waiting.iter().rposition(is_fleeting);
        let left = inner.waiting.split_off(first.map_or(0, |last| last + 1));
        let bytes = left.iter().map(Waiting::bytes).sum();
        self.uncount(&mut inner, left.len(), bytes);
    }

    /// How many stanzas wait, and since when the oldest does.
    pub fn depth(&self) -> (usize, Option<Instant>) {
        let inner = self.inner.lock();
        (inner.stanzas, inner.waiting.front().map(|one| one.since))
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

    const BOUND: Bound = Bound {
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
            kept: kept.then_some(id),
        }
    }

    fn ids(queue: &Queue) -> Vec<String> {
        let taken = std::iter::from_fn(|| queue.take());
        let id = |one: Waiting| {
            queue.done(&one);
            one.outbound.stanza.id().map(|id| id.into_owned())
        };
        taken.filter_map(id).collect()
    }

    #[test]
    fn what_is_kept_waits_in_the_outbox_and_nothing_overtakes_it() {
        let queue = queue();
        assert!(queue.push(outbound(1, true), BOUND).is_ok());
        assert!(queue.push(outbound(2, false), BOUND).is_ok());
        assert!(queue.push(outbound(3, true), BOUND).is_ok());
        assert_eq!(queue.push(outbound(4, false), BOUND), Err(Refused::Full));
        // Also once there is room: the third would come after it.
        let first = queue.take().expect("the first");
        queue.done(&first);
        assert_eq!(queue.push(outbound(5, false), BOUND), Err(Refused::Full));
        assert!(queue.push(outbound(6, true), BOUND).is_ok());
        assert_eq!(ids(&queue), ["2"]);
        assert_eq!(queue.stored_from(BOUND), Some(3));
        queue.refill(Vec::new(), 4, true);
        assert_eq!(queue.stored_from(BOUND), Some(4), "the sixth was left too");
        queue.refill(Vec::new(), 7, true);
        assert!(!queue.has_stored());
        // It was committed, and read from the outbox, before it came here.
        assert!(queue.push(outbound(6, true), BOUND).is_ok());
        assert!(queue.push(outbound(7, true), BOUND).is_ok());
        assert_eq!(ids(&queue), ["7"]);
        assert!(queue.close_if_idle());
    }

    #[test]
    fn what_was_not_confirmed_comes_first_again() {
        let queue = queue();
        for id in 1..=2 {
            assert!(queue.push(outbound(id, true), BOUND).is_ok());
        }
        let sent: Vec<Waiting> = std::iter::from_fn(|| queue.take()).collect();
        assert!(!queue.close_if_idle(), "they are not confirmed");
        queue.put_back(sent.into_iter());
        assert_eq!(queue.give_up(|_, is_first| is_first).len(), 1);
        assert_eq!(ids(&queue), ["2"]);
    }

    #[test]
    fn suspects_go_one_at_a_time() {
        let queue = queue();
        for id in 1..=2 {
            assert!(queue.push(outbound(id, true), BOUND).is_ok());
        }
        queue.send_singly(9);
        let first = queue.take().expect("the first");
        assert!(queue.take().is_none());
        queue.done(&first);
        assert_eq!(ids(&queue), ["2"]);
    }

    #[test]
    fn a_queue_that_parts_sends_no_more_than_what_the_outbox_lacks() {
        let (queue, bound) = (
            queue(),
            Bound {
                stanzas: 9,
                ..BOUND
            },
        );
        for (id, kept) in [(1, true), (2, false), (3, true), (4, true)] {
            assert!(queue.push(outbound(id, kept), bound).is_ok());
        }
        queue.part();
        assert_eq!(queue.push(outbound(5, true), bound), Err(Refused::Closed));
        assert_eq!(ids(&queue), ["1", "2"]);
        assert_eq!(queue.depth(), (0, None));
    }

    #[test]
    fn all_queues_share_one_bound() {
        let all = Arc::<AtomicUsize>::default();
        let (one, other) = (Queue::new(all.clone()), Queue::new(all.clone()));
        let bound = Bound {
            stanzas: 9,
            bytes: 10_000,
            all_bytes: 600,
        };
        assert!(one.push(outbound(1, false), bound).is_ok());
        assert!(one.push(outbound(2, false), bound).is_ok());
        assert!(
            other.push(outbound(3, false), bound).is_ok(),
            "one always fits"
        );
        assert_eq!(other.push(outbound(4, false), bound), Err(Refused::Full));
        assert_eq!(ids(&one).len() + ids(&other).len(), 3);
        assert_eq!(all.load(Ordering::Relaxed), 0);
    }
}

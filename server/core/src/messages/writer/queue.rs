//! The archive writer's queue. Each message has the weight (priority) of its sender's traffic class. Heavier messages are written
//! first, and lighter ones are refused first.
//!
//! Weights have no effect while the whole queue fits into one commit. Beyond that, lighter messages wait, so their sessions'
//! inboxes fill up and their sockets are not read. A message is refused if it waits too long. If the queue is full, the newest
//! message of the lightest class is refused.
//!
//! The exception is a *sender copy*, a submission with `is_sender_copy` set. If sender and recipient are served by different
//! cluster members, the message is first stored and delivered at the recipient's member. Only then is the copy for the sender's
//! own archive queued. Refusing that copy would make the sender repeat a message that has already arrived. It therefore stays
//! queued for as long as somebody waits for its result (`must_stay_queued`), even beyond the queue's limits, and is put back if
//! its commit fails.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_storage::AccountId;
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use super::{BATCH_MESSAGES, Batch, Submission, WAIT_MAX};
use crate::sessions::ledger::Acknowledged;

/// Once this many sender copies are queued, they no longer wait to share a commit. See [`Queue::may_linger`].
const LINGERING_MAX: usize = 32;

#[derive(Default)]
struct State {
    /// Heaviest first, and in order of arrival within each weight.
    by_weight: BTreeMap<Reverse<u32>, VecDeque<Submission>>,
    stanzas: usize,
    bytes: u64,
    /// The messages that each account's clients have acknowledged. The next commit stores all of these acknowledgements.
    paid: Vec<(AccountId, Acknowledged)>,
    /// Callers that wait until all earlier messages are stored or refused, in order of arrival.
    barriers: VecDeque<Barrier>,
    closed: bool,
}

/// A caller of `Writer::settled`, which waits for the messages submitted before `since`. It is unrelated to a host's barrier.
struct Barrier {
    since: Instant,
    settled: oneshot::Sender<()>,
}

/// The messages and acknowledgements that are waiting for a commit, limited by number of messages and by bytes.
pub struct Queue {
    state: Mutex<State>,
    changed: Notify,
    stanzas_max: usize,
    bytes_max: u64,
    /// Messages whose senders were told that they are not stored.
    pub refused: Counter,
}

fn bytes(submission: &Submission) -> u64 {
    submission.message.stanza.as_bytes().len() as u64
}

impl State {
    fn pop_front(&mut self, weight: u32) -> Option<Submission> {
        let class = self.by_weight.get_mut(&Reverse(weight))?;
        let first = class.pop_front()?;
        // Free the memory that a backlog has allocated.
        if class.is_empty() && class.capacity() > BATCH_MESSAGES {
            *class = VecDeque::new();
        }
        self.stanzas -= 1;
        self.bytes -= bytes(&first);
        Some(first)
    }

    /// Puts messages at the front of their weight's queue, keeping their order.
    fn put_back(&mut self, submissions: Vec<Submission>) {
        for submission in submissions.into_iter().rev() {
            self.stanzas += 1;
            self.bytes += bytes(&submission);
            let class = self.by_weight.entry(Reverse(submission.weight));
            class.or_default().push_front(submission);
        }
    }

    /// Removes the newest message of the lightest class. A class is skipped if its newest message is a sender copy that must
    /// stay.
    fn pop_lightest(&mut self) -> Option<Submission> {
        let mut lightest = self.by_weight.values_mut().rev();
        let last = lightest.find_map(|class| class.pop_back_if(|last| !last.must_stay_queued()))?;
        self.stanzas -= 1;
        self.bytes -= bytes(&last);
        Some(last)
    }

    fn weights(&self) -> Vec<u32> {
        self.by_weight.keys().map(|weight| weight.0).collect()
    }

    /// Removes the barriers that have no earlier message left in the queue.
    fn take_barriers(&mut self) -> Vec<oneshot::Sender<()>> {
        let fronts = self.by_weight.values().filter_map(VecDeque::front);
        let oldest = fronts.map(|submission| submission.since).min();
        let is_reached = |barrier: &mut Barrier| oldest.is_none_or(|oldest| barrier.since < oldest);
        let mut settled = Vec::new();
        while let Some(barrier) = self.barriers.pop_front_if(is_reached) {
            settled.push(barrier.settled);
        }
        settled
    }

    /// Removes the messages that have waited for at least `age`, except for sender copies that must stay.
    fn take_older(&mut self, age: Duration) -> Vec<Submission> {
        let mut late = Vec::new();
        for weight in self.weights() {
            let is_too_old = |state: &State| {
                let first = state.by_weight.get(&Reverse(weight))?.front()?;
                Some(first.since.elapsed() >= age)
            };
            while is_too_old(self) == Some(true) {
                late.extend(self.pop_front(weight));
            }
        }
        let (staying, late) = late.into_iter().partition(Submission::must_stay_queued);
        self.put_back(staying);
        late
    }
}

impl Queue {
    pub fn new(stanzas_max: usize, bytes_max: u64) -> Arc<Queue> {
        Arc::new(Queue {
            state: Mutex::default(),
            changed: Notify::new(),
            stanzas_max,
            bytes_max,
            refused: Counter::default(),
        })
    }

    /// Adds a message. If the queue overflows, refuses the newest of the lightest messages and returns the name of the limit.
    pub fn push(&self, submission: Submission) -> Option<&'static str> {
        let mut evicted = Vec::new();
        let mut exceeded_limit = None;
        let mut state = self.state.lock();
        state.stanzas += 1;
        state.bytes += bytes(&submission);
        let class = state.by_weight.entry(Reverse(submission.weight));
        class.or_default().push_back(submission);
        while state.stanzas > self.stanzas_max || state.bytes > self.bytes_max {
            let limit = if state.stanzas > self.stanzas_max {
                "archive_queue_stanzas"
            } else {
                "archive_queue_bytes"
            };
            let Some(lightest) = state.pop_lightest() else {
                // The newest message of each class is a sender copy that must stay, so the queue remains over its limit.
                break;
            };
            evicted.push(lightest);
            exceeded_limit = Some(limit);
        }
        drop(state);
        self.refuse(evicted);
        self.changed.notify_one();
        exceeded_limit
    }

    /// Returns the messages of a failed commit to the front of the queue.
    pub fn put_back(&self, submissions: Vec<Submission>) {
        self.state.lock().put_back(submissions);
    }

    pub fn is_closed(&self) -> bool {
        self.state.lock().closed
    }

    /// Adds an account's acknowledgements.
    pub fn push_paid(&self, account: AccountId, acknowledged: Acknowledged) {
        self.state.lock().paid.push((account, acknowledged));
        self.changed.notify_one();
    }

    /// Adds a barrier, which is notified when all earlier messages are stored and delivered, or refused.
    pub fn push_barrier(&self, settled: oneshot::Sender<()>) {
        let mut state = self.state.lock();
        // Callers time out and retry for as long as the database is down, so their abandoned barriers must not pile up.
        while state
            .barriers
            .pop_front_if(|barrier| barrier.settled.is_closed())
            .is_some()
        {}
        let since = Instant::now();
        state.barriers.push_back(Barrier { since, settled });
        drop(state);
        self.changed.notify_one();
    }

    /// Closes the queue. Nothing is added afterwards.
    pub fn close(&self) {
        self.state.lock().closed = true;
        self.changed.notify_one();
    }

    /// Whether the next commit may wait (*linger*) for other messages to share it. That is so if the queue holds only a few
    /// sender copies, because no recipient waits for those.
    pub fn may_linger(&self) -> bool {
        let state = self.state.lock();
        let mut queued = state.by_weight.values().flatten();
        (1..LINGERING_MAX).contains(&state.stanzas)
            && queued.all(|submission| submission.is_sender_copy)
            && state.barriers.is_empty()
            && !state.closed
    }

    /// Takes the next batch, heaviest messages first, and refuses remaining messages that have waited too long. Returns `None`
    /// once the queue is closed and empty.
    pub fn take(&self) -> Option<Batch> {
        let mut state = self.state.lock();
        let mut batch = Batch {
            messages: Vec::with_capacity(state.stanzas.min(BATCH_MESSAGES)),
            paid: std::mem::take(&mut state.paid),
            barriers: Vec::new(),
        };
        for weight in state.weights() {
            while batch.messages.len() < BATCH_MESSAGES
                && let Some(next) = state.pop_front(weight)
            {
                batch.messages.push(next);
            }
        }
        let timed_out = match state.stanzas {
            0 => Vec::new(),
            _ => state.take_older(WAIT_MAX),
        };
        batch.barriers = state.take_barriers();
        let is_finished = state.closed && batch.is_empty();
        let has_classes = state.by_weight.len() > 1;
        drop(state);
        // A sender copy often shares its commit with the reply to that message. The reply must be archived after it, even if the
        // reply's class is heavier, so such a batch is put back into the order of arrival.
        if has_classes && batch.messages.iter().any(|queued| queued.is_sender_copy) {
            batch.messages.sort_by_key(|queued| queued.since);
        }
        self.refuse(timed_out);
        (!is_finished).then_some(batch)
    }

    /// Refuses the messages that have waited for at least `age`. They are certainly not stored.
    pub fn refuse_older(&self, age: Duration) {
        let late = self.state.lock().take_older(age);
        self.refuse(late);
    }

    /// Waits until something has been added since the last call, or the queue is closed.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }

    fn refuse(&self, messages: Vec<Submission>) {
        for message in messages {
            self.refused.inc();
            message.refuse();
        }
    }

    pub fn measure(&self, metrics: &Metrics) {
        let state = self.state.lock();
        metrics.archive_queue_stanzas.set(state.stanzas as i64);
        metrics.limit(
            "limits.archive_queue_stanzas",
            state.stanzas,
            self.stanzas_max,
        );
        metrics.limit("limits.archive_queue_bytes", state.bytes, self.bytes_max);
        metrics.messages_refused.set(&[], self.refused.get() as f64);
    }
}

#[cfg(test)]
mod tests {
    use eider_xmpp::element::Element;
    use eider_xmpp::jid::Jid;
    use eider_xmpp::ns;
    use eider_xmpp::stanza::Stanza;

    use super::*;
    use crate::messages::message::Message;
    use crate::messages::writer::{NotStored, Stored};

    type ResultReceiver = oneshot::Receiver<Stored>;

    fn submission(id: &str, waited: Duration) -> (Submission, ResultReceiver) {
        let from = Jid::parse("anna@localhost/a").unwrap();
        let stanza = Element::new("message", ns::CLIENT).with_attr("id", id);
        let (done, results) = oneshot::channel();
        let message = Message::new(Stanza::from_element(&stanza), from.clone(), from);
        let since = Instant::now() - waited;
        let submission = Submission {
            message,
            since,
            done,
            weight: 10,
            is_sender_copy: false,
        };
        (submission, results)
    }

    fn push(queue: &Queue, weight: u32, submission: Submission) -> Option<&'static str> {
        queue.push(Submission {
            weight,
            ..submission
        })
    }

    #[test]
    fn retried_messages_keep_their_order_through_an_outage() {
        let queue = Queue::new(2, 1024 * 1024);
        let mut results = Vec::new();
        let mut submit = |id, is_sender_copy| {
            let (submission, answer) = submission(id, Duration::ZERO);
            results.push(answer);
            queue.push(Submission {
                is_sender_copy,
                ..submission
            });
        };
        submit("first", true);
        submit("second", true);
        let failed = queue.take().unwrap();
        submit("late", false);
        submit("third", true);
        queue.put_back(failed.messages);
        queue.refuse_older(Duration::ZERO);
        submit("fourth", true);
        submit("shed", false);
        let written = ids(&queue.take().unwrap());
        assert_eq!(written, ["first", "second", "third", "fourth"]);
    }

    #[test]
    fn only_a_few_sender_copies_may_delay_a_commit() {
        let queue = Queue::new(1_000, 1024 * 1024);
        let submit = |is_sender_copy| {
            queue.push(Submission {
                is_sender_copy,
                ..submission("id", Duration::ZERO).0
            })
        };
        let interruptions: [&dyn Fn(); 4] = [
            &|| _ = submit(false),
            &|| (1..LINGERING_MAX).for_each(|_| _ = submit(true)),
            &|| queue.push_barrier(oneshot::channel().0),
            &|| queue.close(),
        ];
        for interrupt in interruptions {
            assert!(!queue.may_linger());
            submit(true);
            assert!(queue.may_linger());
            interrupt();
            assert!(!queue.may_linger());
            queue.take();
        }
    }

    #[test]
    fn a_heavier_reply_follows_the_row_of_the_sender() {
        let queue = Queue::new(2, 1024 * 1024);
        queue.push(Submission {
            is_sender_copy: true,
            ..submission("own", Duration::from_millis(1)).0
        });
        push(&queue, 50, submission("reply", Duration::ZERO).0);
        assert_eq!(ids(&queue.take().unwrap()), ["own", "reply"]);
    }

    fn ids(batch: &Batch) -> Vec<String> {
        let ids = batch.messages.iter().map(|one| one.message.stanza.id());
        ids.map(|id| id.unwrap().into_owned()).collect()
    }

    #[test]
    fn heavy_messages_are_written_first_and_light_ones_refused_first() {
        let queue = Queue::new(3, 1024 * 1024);
        let mut results = Vec::new();
        for (weight, id) in [(10, "n1"), (10, "n2"), (50, "v1"), (50, "v2"), (10, "n3")] {
            let (submission, answer) = submission(id, Duration::ZERO);
            push(&queue, weight, submission);
            results.push((id, answer));
        }
        for (id, answer) in &mut results {
            let refused = answer.try_recv() == Ok(Err(NotStored::Unavailable));
            assert_eq!(refused, ["n2", "n3"].contains(id), "{id}");
        }
        assert_eq!(ids(&queue.take().unwrap()), ["v1", "v2", "n1"]);
        assert!(queue.take().is_some(), "more may come");
        queue.close();
        assert!(queue.take().is_none());
    }

    #[test]
    fn light_messages_wait_behind_full_commits_until_they_time_out() {
        let queue = Queue::new(4 * BATCH_MESSAGES, 1024 * 1024 * 1024);
        let (late, mut late_result) = submission("late", WAIT_MAX);
        let (light, mut light_result) = submission("light", Duration::ZERO);
        push(&queue, 1, late);
        push(&queue, 1, light);
        for number in 0..BATCH_MESSAGES {
            let (heavy, _) = submission(&number.to_string(), Duration::ZERO);
            push(&queue, 10, heavy);
        }
        let full = ids(&queue.take().unwrap());
        assert_eq!(full.len(), BATCH_MESSAGES);
        assert!(
            full.iter()
                .enumerate()
                .all(|(at, id)| *id == at.to_string())
        );
        assert_eq!(late_result.try_recv(), Ok(Err(NotStored::Unavailable)));
        assert!(light_result.try_recv().is_err(), "it waits");
        assert_eq!(ids(&queue.take().unwrap()), ["light"]);
    }

    #[test]
    fn a_barrier_waits_only_for_earlier_messages() {
        let queue = Queue::new(4 * BATCH_MESSAGES, 1024 * 1024 * 1024);
        let (light, _light) = submission("light", Duration::from_millis(1));
        push(&queue, 1, light);
        let (barrier, mut barriers) = oneshot::channel();
        queue.push_barrier(barrier);
        for number in 0..BATCH_MESSAGES {
            let (heavy, _) = submission(&number.to_string(), Duration::ZERO);
            push(&queue, 10, heavy);
        }
        assert!(
            queue.take().unwrap().barriers.is_empty(),
            "the light one waits"
        );
        let (later, _later) = submission("later", Duration::ZERO);
        push(&queue, 10, later);
        let batch = queue.take().unwrap();
        assert_eq!(ids(&batch), ["later", "light"]);
        assert!(barriers.try_recv().is_err(), "not written yet");
        assert_eq!(batch.barriers.len(), 1);
        let (alone, _alone) = oneshot::channel();
        queue.push_barrier(alone);
        assert_eq!(queue.take().unwrap().barriers.len(), 1);
    }

    #[test]
    fn abandoned_barriers_do_not_pile_up() {
        let queue = Queue::new(1, 1024);
        for _ in 0..3 {
            let (barrier, _) = oneshot::channel();
            queue.push_barrier(barrier);
        }
        assert_eq!(queue.state.lock().barriers.len(), 1);
    }
}

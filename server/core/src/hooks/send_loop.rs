//! Sends a hook's waiting events, oldest first, and repeats each until it is accepted.
//!
//! Events with the same subject (the account or room that they concern) are sent one at a time, so they keep their order. Only
//! one cluster member, the keeper, sends stored events. The order holds even while an old and a new keeper overlap, because
//! neither sends an event before the earlier ones were accepted.
//!
//! A hook has two queues, each with its own loop. Events about stored changes wait in the database, and all others in the
//! memory of the member on which they happened. Events are numbered within their queue.
//!
//! The loop first lists a page of *heads*: the number, subject and size of each event, without its body. It adds them to the
//! `Schedule`, which keeps a backoff for each subject, and hands out the *batches* that are due. A batch is the oldest events
//! of one subject. Only then are the bodies read, and sent by one task per batch. The loop removes an event from its queue only
//! after the hook has accepted it, so all other state can be dropped and built again.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use eider_base::{clock, retry};
use eider_storage::{Error, HookCursor, HookEvent, HookEventHead};
use futures_util::future::BoxFuture;
use serde_json::Value;
use tokio::task::{JoinError, JoinSet};
use tokio::time::MissedTickBehavior;

use super::retry_queues::{Batch, Schedule, Sent};
use super::running::Outcome;
use super::{Running, Shared};

/// The most events that are listed at once.
const PAGE_EVENTS: u32 = 1_024;
/// How often the keeper looks for events that it has not stored itself, and how often due retries are started.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The most events that wait in memory for one hook. Beyond this, the oldest are dropped.
const MEMORY_EVENTS: usize = 10_000;
/// The same limit in bytes.
const MEMORY_BYTES: usize = 8 * 1024 * 1024;
/// An event that is sent within this time is not checked for a retraction, so that it needs no query.
const CHECK_AFTER_MICROSECONDS: i64 = 1_000_000;

/// Looks up whether the archived message with this stanza-id has been retracted.
pub type RetractionCheck =
    Arc<dyn Fn(String) -> BoxFuture<'static, Result<bool, Error>> + Send + Sync>;

/// An event with its number in the queue.
type Numbered = (i64, HookEvent);

/// The events that wait in memory for one hook.
#[derive(Default)]
pub(super) struct Memory {
    events: VecDeque<Numbered>,
    bytes: usize,
    /// The number of the newest event that was added.
    last: i64,
}

impl Memory {
    pub(super) fn count(&self) -> usize {
        self.events.len()
    }

    /// Adds an event, and returns how many were dropped to make room.
    fn push(&mut self, event: HookEvent) -> u64 {
        self.last += 1;
        self.bytes += event.body.len();
        self.events.push_back((self.last, event));
        let mut dropped = 0;
        while (self.events.len() > MEMORY_EVENTS || self.bytes > MEMORY_BYTES)
            && let Some((_, oldest)) = self.events.pop_front()
        {
            self.bytes -= oldest.body.len();
            dropped += 1;
        }
        dropped
    }

    /// Lists the next page of heads, and moves the cursor past them.
    fn heads(&self, cursor: &mut HookCursor) -> Vec<HookEventHead> {
        let first = self
            .events
            .partition_point(|(number, _)| *number <= cursor.after);
        let mut heads = Vec::new();
        for (number, event) in self.events.range(first..).take(PAGE_EVENTS as usize) {
            cursor.after = *number;
            heads.push(HookEventHead {
                number: *number,
                subject: event.subject.clone(),
                bytes: event.body.len() as u64,
            });
        }
        heads
    }

    fn index_of(&self, number: i64) -> Option<usize> {
        self.events
            .binary_search_by_key(&number, |(number, _)| *number)
            .ok()
    }

    fn get(&self, numbers: &[i64]) -> Vec<Numbered> {
        let found = numbers.iter().filter_map(|number| self.index_of(*number));
        found.map(|at| self.events[at].clone()).collect()
    }

    fn remove(&mut self, numbers: &[i64]) {
        for number in numbers {
            if let Some((_, event)) = self.index_of(*number).and_then(|at| self.events.remove(at)) {
                self.bytes -= event.body.len();
            }
        }
    }
}

impl Running {
    /// Queues an event that is not stored in the database.
    pub(super) fn enqueue(&self, event: HookEvent) {
        let dropped = self.state.memory.lock().push(event);
        self.count(Outcome::Dropped, dropped);
        self.state.queued.notify_one();
    }
}

/// Where events wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Queue {
    Memory,
    Database,
}

struct Delivery {
    shared: Arc<Shared>,
    hook: Arc<Running>,
    queue: Queue,
}

/// The state of a delivery while this member is responsible for it. Work that a database error interrupts stays here.
#[derive(Default)]
struct Progress {
    schedule: Schedule,
    /// How far the queue has been listed.
    cursor: HookCursor,
    /// Whether the queue may have events that the schedule lacks.
    has_unread: bool,
    /// Whether the last page was full. A transaction can commit an event after others with higher numbers, so the database
    /// cursor does not pass numbers that may still appear. It can therefore list the same page again, and the schedule ignores
    /// the events that it knows. Later events then get onto that page only when accepted ones are removed.
    is_page_full: bool,
    /// Batches that are due, but whose bodies have not been read yet.
    starting: Vec<Batch>,
    sending: JoinSet<Sent>,
    /// Accepted events that have not been removed from the queue yet.
    accepted: Vec<i64>,
}

impl Progress {
    /// Records the result of a batch, and returns whether it failed.
    fn finish(&mut self, result: Result<Sent, JoinError>) -> bool {
        let Ok(sent) = result else {
            // The task has panicked, and its batch is unknown. Its events are still in the queue, so start again from there.
            *self = Progress::default();
            return true;
        };
        let has_failed = sent.failed.is_some();
        self.accepted.extend_from_slice(&sent.accepted);
        self.schedule.finish(sent, Instant::now());
        has_failed
    }
}

/// Delivers the events of one queue until it is cancelled.
pub(super) async fn run(shared: Arc<Shared>, hook: Arc<Running>, queue: Queue) {
    let delivery = Arc::new(Delivery {
        shared,
        hook: hook.clone(),
        queue,
    });
    let added = match queue {
        Queue::Memory => &hook.state.queued,
        Queue::Database => &hook.state.stored,
    };
    let mut poll = tokio::time::interval(POLL_INTERVAL);
    poll.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut progress, mut has_failed) = (Progress::default(), false);
    loop {
        // An empty memory queue needs no timer, because it has nothing to retry and each new event wakes the loop.
        let polls = queue == Queue::Database || hook.state.memory.lock().count() > 0;
        let can_read = progress.has_unread && !progress.schedule.is_full();
        tokio::select! {
            Some(result) = progress.sending.join_next() => has_failed |= progress.finish(result),
            () = added.notified() => progress.has_unread = true,
            _ = poll.tick(), if polls => progress.has_unread = true,
            () = tokio::task::yield_now(), if can_read => {}
        }
        while let Some(result) = progress.sending.try_join_next() {
            has_failed |= progress.finish(result);
        }
        if !delivery.is_responsible() {
            progress = Progress::default();
        } else if let Err(error) = delivery.advance(&mut progress).await {
            retry::report_if_permanent("read or delete the events of a hook", &error);
            // The health check reports a database outage.
            tokio::time::sleep(POLL_INTERVAL * 4).await;
        }
        // Nothing is failing any more: the failed events were dropped, or another member now sends them.
        if progress.schedule.is_empty() && std::mem::take(&mut has_failed) {
            hook.is_failing.store(false, Ordering::Relaxed);
        }
    }
}

impl Delivery {
    fn is_responsible(&self) -> bool {
        self.queue == Queue::Memory || self.shared.is_keeper()
    }

    /// Removes the accepted events, lists new ones, and starts the batches that are due.
    async fn advance(self: &Arc<Self>, progress: &mut Progress) -> Result<(), Error> {
        // This comes first, because accepted events would otherwise be listed and sent again.
        if !progress.accepted.is_empty() {
            self.remove(&progress.accepted).await?;
            progress.accepted.clear();
            progress.has_unread |= progress.is_page_full;
        }
        if progress.has_unread && !progress.schedule.is_full() {
            let before = progress.cursor;
            let heads = self.heads(&mut progress.cursor).await?;
            progress.is_page_full = heads.len() == PAGE_EVENTS as usize;
            // List the next page at once only if the cursor has moved. Otherwise the loop would spin on the same page.
            progress.has_unread = progress.is_page_full && progress.cursor != before;
            for head in heads {
                progress.schedule.add(head);
            }
        }
        progress
            .starting
            .extend(progress.schedule.start(Instant::now()));
        let mut numbers = Vec::new();
        for batch in &progress.starting {
            numbers.extend_from_slice(&batch.numbers);
        }
        if numbers.is_empty() {
            return Ok(());
        }
        let mut found: HashMap<i64, HookEvent> = self.read(&numbers).await?.into_iter().collect();
        for batch in progress.starting.drain(..) {
            let events = batch
                .numbers
                .iter()
                .filter_map(|number| found.remove_entry(number))
                .collect();
            progress.sending.spawn(self.clone().send(batch, events));
        }
        Ok(())
    }

    async fn heads(&self, cursor: &mut HookCursor) -> Result<Vec<HookEventHead>, Error> {
        if self.queue == Queue::Memory {
            return Ok(self.hook.state.memory.lock().heads(cursor));
        }
        let queue = &self.hook.definition.queue;
        self.shared
            .storage
            .hook_event_heads(queue, cursor, PAGE_EVENTS)
            .await
    }

    async fn read(&self, numbers: &[i64]) -> Result<Vec<Numbered>, Error> {
        if self.queue == Queue::Memory {
            return Ok(self.hook.state.memory.lock().get(numbers));
        }
        let queue = &self.hook.definition.queue;
        self.shared.storage.hook_events(queue, numbers).await
    }

    async fn remove(&self, numbers: &[i64]) -> Result<(), Error> {
        if self.queue == Queue::Memory {
            self.hook.state.memory.lock().remove(numbers);
            return Ok(());
        }
        let queue = &self.hook.definition.queue;
        self.shared.storage.hook_events_remove(queue, numbers).await
    }

    /// Whether an event is for a bot, and its message was retracted while it waited. Other hooks keep a record, so they get all.
    async fn is_withdrawn(&self, event: &HookEvent) -> Result<bool, Error> {
        let has_waited = clock::timestamp().0 - event.at.0 >= CHECK_AFTER_MICROSECONDS;
        if self.hook.definition.hook.account.is_none() || !has_waited {
            return Ok(false);
        }
        let body: Value = serde_json::from_slice(&event.body).unwrap_or_default();
        match body["data"]["stanza_id"].as_str() {
            Some(id) => (self.shared.is_retracted)(id.to_owned()).await,
            None => Ok(false),
        }
    }

    /// Makes one attempt, and returns whether the event can leave its queue.
    async fn attempt(&self, event: &HookEvent) -> bool {
        match self.is_withdrawn(event).await {
            Ok(true) => true,
            Err(error) if retry::should_retry("read the message of a bot's event", &error) => false,
            // An unreadable row must not hold up its sender's later messages.
            Ok(false) | Err(_) => self.hook.notify(event).await.is_ok(),
        }
    }

    /// Sends the events of a batch in order, until one fails.
    async fn send(self: Arc<Self>, batch: Batch, events: Vec<Numbered>) -> Sent {
        let (mut accepted, mut failed) = (Vec::new(), None);
        for (number, event) in events {
            let _permit = self.hook.event_places.acquire().await;
            if !self.is_responsible() || !self.attempt(&event).await {
                failed = Some(number);
                break;
            }
            accepted.push(number);
        }
        Sent {
            batch,
            accepted,
            failed,
        }
    }
}

#[cfg(test)]
mod tests {
    use eider_storage::Timestamp;

    use super::*;

    fn event(bytes: usize) -> HookEvent {
        HookEvent {
            queue: String::new(),
            id: String::new(),
            subject: String::new(),
            at: Timestamp(0),
            body: vec![0; bytes].into(),
        }
    }

    #[test]
    fn a_full_memory_queue_drops_its_oldest_events() {
        let mut memory = Memory::default();
        let dropped: u64 = (0..MEMORY_EVENTS + 2).map(|_| memory.push(event(1))).sum();
        assert_eq!((dropped, memory.events[0].0), (2, 3));
        memory.remove(&[1, 3, 5]);
        assert_eq!((memory.bytes, memory.events[0].0), (MEMORY_EVENTS - 2, 4));
        memory.push(event(MEMORY_BYTES - 1));
        assert_eq!((memory.count(), memory.bytes), (2, MEMORY_BYTES));
    }
}

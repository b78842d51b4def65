//! Sends a hook's waiting events, oldest first, and repeats each until it is accepted.
//!
//! Events with the same subject (the account or room that they concern) are sent one at a time, so they keep their order. Only
//! one cluster member, the keeper, sends stored events. The order holds even while an old and a new keeper overlap, because
//! neither sends an event before the earlier ones were accepted.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use eider_storage::{Error, HookEvent};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use super::running::Outcome;
use super::target::Backoff;
use super::{Running, Shared};

/// The most events that are read at once.
const PAGE_EVENTS: u32 = 256;
/// The most bytes that are read from the database at once.
const PAGE_BYTES: u64 = 1024 * 1024;
/// The most subjects whose events are sent concurrently.
const SUBJECTS_AT_ONCE: usize = 16;
/// How often the keeper looks for events that it has not stored itself.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The most events that wait in memory for one hook. Beyond this, the oldest are dropped.
const MEMORY_EVENTS: usize = 10_000;
/// The same limit in bytes.
const MEMORY_BYTES: usize = 8 * 1024 * 1024;

/// An event with its number in the queue.
type Numbered = (i64, HookEvent);

/// The events that wait in memory for one hook.
#[derive(Default)]
pub(super) struct Memory {
    events: VecDeque<Numbered>,
    bytes: usize,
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

    fn remove(&mut self, numbers: &[i64]) {
        for number in numbers {
            let at = self
                .events
                .binary_search_by_key(number, |(number, _)| *number);
            if let Some((_, event)) = at.ok().and_then(|at| self.events.remove(at)) {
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

/// Delivers the events of one queue until it is cancelled.
pub(super) async fn run(shared: Arc<Shared>, hook: Arc<Running>, queue: Queue) {
    let delivery = Delivery {
        shared,
        hook,
        queue,
    };
    let mut backoff = Backoff::default();
    loop {
        let Ok(page) = delivery.read().await else {
            // The health check reports a database outage.
            tokio::time::sleep(POLL_INTERVAL * 4).await;
            continue;
        };
        if page.is_empty() {
            // Nothing is failing any more: the failed events were dropped, or another member now sends them.
            if backoff.reset() {
                delivery.hook.is_failing.store(false, Ordering::Relaxed);
            }
            delivery.wait().await;
            continue;
        }
        let accepted = delivery.send(page).await;
        if !accepted.is_empty() && delivery.remove(&accepted).await.is_ok() {
            backoff.reset();
        } else {
            backoff.wait().await;
        }
    }
}

impl Delivery {
    fn is_responsible(&self) -> bool {
        self.queue == Queue::Memory || self.shared.is_keeper()
    }

    async fn read(&self) -> Result<Vec<Numbered>, Error> {
        match self.queue {
            Queue::Memory => {
                let memory = self.hook.state.memory.lock();
                Ok(memory
                    .events
                    .iter()
                    .take(PAGE_EVENTS as usize)
                    .cloned()
                    .collect())
            }
            Queue::Database if !self.is_responsible() => Ok(Vec::new()),
            Queue::Database => {
                let queue = &self.hook.definition.queue;
                self.shared
                    .storage
                    .hook_events(queue, PAGE_EVENTS, PAGE_BYTES)
                    .await
            }
        }
    }

    async fn wait(&self) {
        match self.queue {
            Queue::Memory => self.hook.state.queued.notified().await,
            Queue::Database => {
                let _ =
                    tokio::time::timeout(POLL_INTERVAL, self.hook.state.stored.notified()).await;
            }
        }
    }

    async fn remove(&self, numbers: &[i64]) -> Result<(), Error> {
        if self.queue == Queue::Memory {
            self.hook.state.memory.lock().remove(numbers);
            return Ok(());
        }
        let queue = &self.hook.definition.queue;
        self.shared.storage.hook_events_remove(queue, numbers).await
    }

    /// Sends a page, and returns the numbers of the accepted events. It gives up early if the hook accepts nothing.
    async fn send(&self, page: Vec<Numbered>) -> Vec<i64> {
        let mut subjects = by_subject(page).into_iter();
        let mut sending = FuturesUnordered::new();
        for events in subjects.by_ref().take(SUBJECTS_AT_ONCE) {
            sending.push(self.send_in_order(events));
        }
        let mut accepted = Vec::new();
        while let Some(numbers) = sending.next().await {
            accepted.extend(numbers);
            if !accepted.is_empty() {
                for events in subjects.by_ref().take(SUBJECTS_AT_ONCE - sending.len()) {
                    sending.push(self.send_in_order(events));
                }
            }
        }
        accepted
    }

    async fn send_in_order(&self, events: Vec<Numbered>) -> Vec<i64> {
        let mut accepted = Vec::new();
        for (number, event) in events {
            if !self.is_responsible() || self.hook.notify(&event).await.is_err() {
                break;
            }
            accepted.push(number);
        }
        accepted
    }
}

/// Groups events by subject. The group with the oldest event comes first.
fn by_subject(page: Vec<Numbered>) -> Vec<Vec<Numbered>> {
    let mut groups = HashMap::<String, Vec<Numbered>>::new();
    for (number, event) in page {
        groups
            .entry(event.subject.clone())
            .or_default()
            .push((number, event));
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_by_key(|events| events[0].0);
    groups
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

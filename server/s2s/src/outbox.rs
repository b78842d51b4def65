//! The outbox: messages that stay in the database until a remote server or a component has confirmed them.

use std::collections::{BTreeSet, HashSet, VecDeque};
use std::time::Duration;

use eider_base::fault::Point;
use eider_base::{clock, fault, retry};
use eider_core::messages::versions::retracted_in_queue;
use eider_core::sessions::federation::{InboundRoute, Outbound};
use eider_storage::{Error, OutboxMessage, Storage};
use eider_xmpp::error::StanzaError;
use eider_xmpp::stanza::Stanza;
use futures_util::StreamExt as _;
use futures_util::stream::iter;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::queue::{Chat, Queue, QueuedStanza, chat_of};

/// After this time an outbox that could not be read is tried again.
pub const RETRY: Duration = Duration::from_secs(2);
/// Messages that are confirmed within this time are deleted from the outbox in one commit.
const BATCH_DELAY: Duration = Duration::from_millis(500);
/// The most messages deleted in one commit.
const DELETE_BATCH_MAX: usize = 10_000;
/// The number of messages that are bounced concurrently, so that they share commits.
const CONCURRENT_BOUNCES: usize = 64;
/// The most messages, and the most bytes, in one read.
const PAGE_MESSAGES: u32 = 500;
const PAGE_BYTES: u64 = 1024 * 1024;
/// The most stanzas, and the most bytes, that are searched for a retracted message. Only those of chats with a retraction count.
const SEARCH_STANZAS: usize = 20_000;
const SEARCH_BYTES: usize = 16 * 1024 * 1024;

/// A page of outbox messages.
pub struct Page {
    /// The messages.
    pub found: Vec<QueuedStanza>,
    /// The sequence number at which the next page starts.
    pub next: i64,
    /// Whether the end of the outbox was reached.
    pub complete: bool,
}

/// Reads a domain pair's messages, starting at sequence number `from`. `None` if the database fails.
pub async fn read(
    storage: &dyn Storage,
    pending_deletes: &PendingDeletes,
    ours: &str,
    theirs: &str,
    from: i64,
) -> Option<Page> {
    // The storage returns the messages after the given number.
    let reading = storage.outbox_read(ours, theirs, from - 1, PAGE_MESSAGES, PAGE_BYTES);
    let warn = |error: &Error| {
        retry::report_if_permanent("read the outbox", error);
        tracing::warn!(%error, "cannot read the outbox, will retry");
    };
    let read = reading.await.inspect_err(warn).ok()?;
    let mut page = Page {
        found: Vec::with_capacity(read.len()),
        next: read.last().map_or(from, |last| last.seq + 1),
        complete: read.is_empty(),
    };
    for kept in read {
        let number = kept.seq;
        match waiting(kept) {
            Some(one) => page.found.push(one),
            None => {
                tracing::error!(
                    to = theirs,
                    number,
                    "discarding an unreadable message from the outbox"
                );
                pending_deletes.add(number);
            }
        }
    }
    Some(page)
}

/// Applies the retractions that an overflowed queue has received, in one pass through the outbox. Returns false if the database
/// fails. Cancel-safe: each retraction stays in the queue's list until it is applied.
pub async fn withdraw_retracted(
    storage: &dyn Storage,
    pending_deletes: &PendingDeletes,
    ours: &str,
    theirs: &str,
    queue: &Queue,
) -> bool {
    let retractions = queue.retractions();
    let Some(&last) = retractions.keys().next_back() else {
        return true;
    };
    let chats: HashSet<Chat> = retractions.values().cloned().collect();
    let mut earlier: VecDeque<(i64, Stanza)> = VecDeque::new();
    let (mut from, mut bytes) = (1, 0);
    while from <= last {
        let Some(page) = read(storage, pending_deletes, ours, theirs, from).await else {
            return false;
        };
        if page.complete {
            break;
        }
        from = page.next;

        for queued in page.found {
            let Outbound { stanza, outbox_seq } = queued.outbound;
            let is_searched = chat_of(&stanza).is_some_and(|chat| chats.contains(&chat));
            let (Some(number), true) = (outbox_seq, is_searched) else {
                continue;
            };
            if retractions.contains_key(&number) {
                let found = retracted_in_queue(&stanza, earlier.iter().map(|(_, one)| one));
                let versions = BTreeSet::from_iter(found.into_iter().map(|index| earlier[index].0));
                if queue.finish_retraction(number, &versions) {
                    versions.iter().for_each(|one| pending_deletes.add(*one));
                }
                tokio::task::yield_now().await;
            }

            bytes += stanza.as_bytes().len();
            earlier.push_back((number, stanza));
            while (earlier.len() > SEARCH_STANZAS || bytes > SEARCH_BYTES)
                && let Some((_, oldest)) = earlier.pop_front()
            {
                bytes -= oldest.as_bytes().len();
            }
        }
    }

    // Any that are left have been sent or bounced meanwhile.
    for number in retractions.keys() {
        queue.finish_retraction(*number, &BTreeSet::new());
    }
    true
}

/// Returns undeliverable stanzas to their senders with an error.
pub async fn bounce(
    arrivals: &dyn InboundRoute,
    pending_deletes: &PendingDeletes,
    given_up: Vec<QueuedStanza>,
    error: &StanzaError,
) {
    let one = |waiting: QueuedStanza| async move {
        let number = waiting.outbound.outbox_seq;
        let is_notified = arrivals.returned(waiting.outbound, error.clone()).await;
        // Delete only after the sender is notified, so that a restart retries the rest.
        if let Some(number) = number.filter(|_| is_notified) {
            pending_deletes.add(number);
        }
    };
    iter(given_up)
        .for_each_concurrent(CONCURRENT_BOUNCES, one)
        .await;
}

/// Sequence numbers to delete from the outbox. All domains share a batch: a commit for each would crowd out message commits.
#[derive(Default)]
pub struct PendingDeletes {
    numbers: Mutex<Vec<i64>>,
    wake: Notify,
    /// Allows one `write` at a time, because each removes the numbers that it has deleted from the front of `numbers`.
    writes: tokio::sync::Mutex<()>,
}

impl PendingDeletes {
    /// Schedules the deletion of a confirmed or bounced message.
    pub fn add(&self, number: i64) {
        let mut numbers = self.numbers.lock();
        if numbers.is_empty() {
            self.wake.notify_one();
        }
        numbers.push(number);
    }

    /// Deletes the scheduled messages in batches, forever.
    pub async fn run(&self, storage: &dyn Storage) {
        loop {
            self.wake.notified().await;
            while !self.numbers.lock().is_empty() {
                sleep(BATCH_DELAY).await;
                self.write(storage).await;
            }
        }
    }

    /// Deletes the messages scheduled so far. Returns false if some remain. Cancel-safe: the numbers stay listed until their
    /// deletion is committed. After a permanent error they are dropped, so those messages may be sent again.
    pub async fn write(&self, storage: &dyn Storage) -> bool {
        let _guard = self.writes.lock().await;
        let numbers = self.numbers.lock().clone();
        for batch in numbers.chunks(DELETE_BATCH_MAX) {
            // The empty list is that of whole ranges to clear. Only single rows are deleted here.
            if let Err(error) = storage.outbox_clear(&[], batch).await
                && retry::should_retry("delete delivered messages from the outbox", &error)
            {
                tracing::warn!(%error, "cannot delete delivered messages from the outbox, will retry");
                return false;
            }
            fault::reached(Point::OutboxCleared);
            self.numbers.lock().drain(..batch.len());
        }
        true
    }
}

/// Converts an outbox row to a queue entry, whose age counts from when the row was stored.
fn waiting(kept: OutboxMessage) -> Option<QueuedStanza> {
    let stanza = Stanza::parse_stored(kept.bytes).ok()?;
    let age = u64::try_from(clock::timestamp().0 - kept.at.0).unwrap_or_default();
    let since = Instant::now().checked_sub(Duration::from_micros(age));
    Some(QueuedStanza {
        outbound: Outbound {
            stanza,
            outbox_seq: Some(kept.seq),
        },
        since: since.unwrap_or_else(Instant::now),
        breaks: 0,
    })
}

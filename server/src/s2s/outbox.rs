//! The outbox: messages that stay in the database until a remote server or a component has confirmed them.

use std::time::Duration;

use eider_storage::{OutboxKept, Storage};
use eider_xmpp::error::StanzaError;
use eider_xmpp::stanza::Stanza;
use futures_util::StreamExt as _;
use futures_util::stream::iter;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::queue::Waiting;
use crate::clock;
use crate::fault::{self, Point};
use crate::sessions::federation::{InboundRoute, Outbound};

/// After this time an outbox that could not be read is tried again.
pub const RETRY: Duration = Duration::from_secs(2);
/// What is confirmed within this time leaves the outbox by one commit.
const GATHER: Duration = Duration::from_millis(500);
/// Numbers in one such commit.
const CLEARED_MAX: usize = 10_000;
/// Messages that are given back at once, and so share commits.
const AT_ONCE: usize = 64;
/// Read at once.
const PAGE_MESSAGES: u32 = 500;
const PAGE_BYTES: u64 = 1024 * 1024;

/// A page of what waits.
pub struct Page {
    /// The messages.
    pub found: Vec<Waiting>,
    /// The number to go on at.
    pub next: i64,
    /// Whether that was all.
    pub complete: bool,
}

/// What waits from this number on, from one of our domains to one that is elsewhere; `None` where that cannot be read now.
pub async fn read(
    storage: &dyn Storage,
    cleared: &Cleared,
    (ours, theirs): (&str, &str),
    from: i64,
) -> Option<Page> {
    let reading = storage.outbox_read(ours, theirs, from - 1, PAGE_MESSAGES, PAGE_BYTES);
    let warn = |error: &_| tracing::warn!(%error, "cannot read the outbox, will retry");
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
                cleared.add(number);
            }
        }
    }
    Some(page)
}

/// Tells the senders of stanzas that nobody gets them.
pub async fn give_back(
    arrivals: &dyn InboundRoute,
    cleared: &Cleared,
    given_up: Vec<Waiting>,
    error: &StanzaError,
) {
    let one = |waiting: Waiting| async move {
        let number = waiting.outbound.kept;
        let is_told = arrivals.returned(waiting.outbound, error.clone()).await;
        // Only now: the next start takes up what is left.
        if let Some(number) = number.filter(|_| is_told) {
            cleared.add(number);
        }
    };
    iter(given_up).for_each_concurrent(AT_ONCE, one).await;
}

/// Numbers that the outbox may forget, whoever they were for: a commit for each domain would crowd out those of messages.
#[derive(Default)]
pub struct Cleared {
    numbers: Mutex<Vec<i64>>,
    news: Notify,
    writes: tokio::sync::Mutex<()>,
}

impl Cleared {
    /// A message is confirmed, or was given back.
    pub fn add(&self, number: i64) {
        let mut numbers = self.numbers.lock();
        if numbers.is_empty() {
            self.news.notify_one();
        }
        numbers.push(number);
    }

    /// Has the outbox forget them, as they come.
    pub async fn run(&self, storage: &dyn Storage) {
        loop {
            self.news.notified().await;
            while !self.numbers.lock().is_empty() {
                sleep(GATHER).await;
                self.write(storage).await;
            }
        }
    }

    /// The same for those there are. They stay until it is done: whoever is cut off in this leaves them to the next.
    /// False where some are left.
    pub async fn write(&self, storage: &dyn Storage) -> bool {
        let _alone = self.writes.lock().await;
        let numbers = self.numbers.lock().clone();
        for some in numbers.chunks(CLEARED_MAX) {
            if let Err(error) = storage.outbox_clear(&[], some).await {
                tracing::warn!(%error, "cannot delete delivered messages from the outbox, will retry");
                return false;
            }
            fault::reached(Point::OutboxCleared);
            self.numbers.lock().drain(..some.len());
        }
        true
    }
}

/// A message of the outbox waits since it was written there.
fn waiting(kept: OutboxKept) -> Option<Waiting> {
    let stanza = Stanza::parse_stored(kept.bytes).ok()?;
    let age = u64::try_from(clock::timestamp().0 - kept.at.0).unwrap_or_default();
    let since = Instant::now().checked_sub(Duration::from_micros(age));
    Some(Waiting {
        outbound: Outbound {
            stanza,
            kept: Some(kept.seq),
        },
        since: since.unwrap_or_else(Instant::now),
        breaks: 0,
    })
}

//! The queues of events that hooks have not accepted yet.
//!
//! An event is written in the transaction of the change that it describes: by [`Commit::hook_events`](crate::Commit), or through
//! the `events` argument of a method. So it is stored only if the change is.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use async_trait::async_trait;
use bytes::Bytes;

use crate::{Commit, Error, Position, Timestamp};

/// One event for one hook.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HookEvent {
    /// The queue of the hook.
    pub queue: String,
    /// The id by which the hook recognises a duplicate.
    pub id: String,
    /// The address whose events must stay in order.
    pub subject: String,
    pub at: Timestamp,
    /// The event as it is sent.
    pub body: Bytes,
}

/// An event without its content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HookEventHead {
    /// Its row number, which orders the queue.
    pub number: i64,
    pub subject: String,
    /// The size of its body.
    pub bytes: u64,
}

/// How far a queue has been read. The default is its start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct HookCursor {
    /// All events up to this number have been listed.
    pub after: i64,
    /// Lets PostgreSQL recognise a cursor from before a failover, after which numbers can be issued again.
    pub(crate) since: Option<Instant>,
}

type Completion = dyn Fn(&mut [HookEvent], &[Position]) + Send + Sync;

/// Changes the events of a commit once the positions of its rows are known, which is only inside its transaction.
#[derive(Clone)]
pub struct CompleteEvents(pub Arc<Completion>);

impl fmt::Debug for CompleteEvents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CompleteEvents")
    }
}

impl Commit {
    /// The events to write if the rows get these positions and times.
    pub(crate) fn events_at(
        &self,
        places: &[Option<(Position, Timestamp)>],
    ) -> Cow<'_, [HookEvent]> {
        let Some(CompleteEvents(complete)) = &self.complete_events else {
            return Cow::Borrowed(self.hook_events.as_slice());
        };
        let positions: Vec<Position> = places
            .iter()
            .map(|place| place.map_or(Position(0), |(pos, _)| pos))
            .collect();
        let mut events = self.hook_events.clone();
        complete(&mut events, &positions);
        Cow::Owned(events)
    }
}

/// The events that wait in one queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HookBacklog {
    pub queue: String,
    pub events: u64,
    /// The size of their bodies.
    pub bytes: u64,
    pub oldest: Timestamp,
}

#[async_trait]
pub trait HookEvents {
    /// Lists up to `limit` events after the cursor in order, and advances it. A transaction that commits late can add a lower
    /// number. The cursor stays below such numbers, so the next call may list the same events again.
    async fn hook_event_heads(
        &self,
        queue: &str,
        cursor: &mut HookCursor,
        limit: u32,
    ) -> Result<Vec<HookEventHead>, Error>;

    /// The events of a queue that have these row numbers, in order.
    async fn hook_events(
        &self,
        queue: &str,
        numbers: &[i64],
    ) -> Result<Vec<(i64, HookEvent)>, Error>;

    /// Deletes the events of a queue that have these row numbers.
    async fn hook_events_remove(&self, queue: &str, numbers: &[i64]) -> Result<(), Error>;

    /// Deletes the `count` oldest events of a queue. Returns how many there were.
    async fn hook_events_drop(&self, queue: &str, count: u32) -> Result<u64, Error>;

    /// The totals of each queue that is not empty.
    async fn hook_backlogs(&self) -> Result<Vec<HookBacklog>, Error>;
}

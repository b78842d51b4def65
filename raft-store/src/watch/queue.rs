//! The ring of recent events, and the queue of each watcher.
//!
//! A *watcher* follows the changes of all keys with some prefix. Each change is an event with a revision. A new event goes into
//! the one `Ring`, and into the `Queue` of each matching watcher. When a watcher starts or resumes at an earlier revision, its
//! queue is first filled from the ring.
//!
//! Both have a size limit. If a queue overflows, or the ring no longer has the events that a watcher needs, the watcher gets
//! `Resync` instead of events. It must then read its keys from the store again, and resume at the revision that it has read.

use super::Event;
use crate::ids::Revision;
use crate::state;
use bytes::Bytes;
use std::collections::VecDeque;
use std::task::Waker;

/// The bytes that a queued event counts in addition to its key and value.
const EVENT_OVERHEAD_BYTES: usize = 64;

/// The recent events with revisions after `start` and up to `last`, without gaps.
pub(super) struct Ring {
    start: Revision,
    pub(super) last: Revision,
    events: VecDeque<state::Event>,
    bytes: usize,
}

/// The events queued for one watcher.
pub(super) struct Queue {
    pub(super) prefix: Bytes,
    /// Only later revisions are delivered.
    pub(super) after: Revision,
    events: VecDeque<state::Event>,
    bytes: usize,
    /// The revision of a `Resync` that the watcher has not taken yet. When it reads the store again, it will find at least this
    /// revision. No events are queued while this is set.
    pub(super) resync: Option<Revision>,
    /// The watcher has taken `Resync` and has not resumed yet. No events are queued in this state either.
    dormant: bool,
    /// The store has closed, so the watch ends after the queued events.
    pub(super) closed: bool,
    pub(super) waker: Option<Waker>,
}

fn cost(event: &state::Event) -> usize {
    let payload = match event {
        state::Event::Put(record) => record.payload_bytes(),
        state::Event::Removed { key, .. } => key.len(),
        state::Event::Orphaned { .. } => 0,
    };
    payload + EVENT_OVERHEAD_BYTES
}

impl Ring {
    pub(super) fn new(at: Revision) -> Self {
        Self {
            start: at,
            last: at,
            events: VecDeque::new(),
            bytes: 0,
        }
    }

    /// Adds the event of the next revision, and drops the oldest events that no longer fit in `limit_bytes`.
    pub(super) fn push(&mut self, event: state::Event, limit_bytes: usize) {
        self.last = event.revision();
        self.bytes += cost(&event);
        self.events.push_back(event);
        while self.bytes > limit_bytes {
            let Some(oldest) = self.events.pop_front() else {
                break;
            };
            self.bytes -= cost(&oldest);
            self.start = oldest.revision();
        }
    }

    /// Empties the ring after the state has jumped to revision `at`, for example because a snapshot was installed.
    pub(super) fn restart(&mut self, at: Revision) {
        self.events.clear();
        self.bytes = 0;
        (self.start, self.last) = (at, at);
    }

    /// The events after `revision`, unless some of them are gone. The ring has exactly one event per revision.
    pub(super) fn after(&self, revision: Revision) -> Option<impl Iterator<Item = &state::Event>> {
        let passed = revision.0.checked_sub(self.start.0)?;
        let passed = usize::try_from(passed).unwrap_or(usize::MAX);
        Some(self.events.iter().skip(passed))
    }
}

impl Queue {
    pub(super) fn new(prefix: Bytes) -> Self {
        Self {
            prefix,
            after: Revision(0),
            events: VecDeque::new(),
            bytes: 0,
            resync: None,
            dormant: false,
            closed: false,
            waker: None,
        }
    }

    /// Empties the queue and lets it accept events again, for a watcher that resumes.
    pub(super) fn reset(&mut self) {
        self.events.clear();
        self.bytes = 0;
        self.resync = None;
        self.dormant = false;
    }

    /// Queues an event if it matches the prefix; `Orphaned` has no key and always matches. Beyond `limit_bytes`, `Resync`
    /// replaces all queued events. The waker is moved to `wake`, for the caller to wake once it has released its locks.
    pub(super) fn push(&mut self, event: &state::Event, limit_bytes: usize, wake: &mut Vec<Waker>) {
        let silent = self.dormant || self.resync.is_some();
        let other = event
            .key()
            .is_some_and(|key| !key.starts_with(&self.prefix));
        if silent || other || event.revision() <= self.after {
            return;
        }
        self.bytes += cost(event);
        if self.bytes > limit_bytes {
            return self.require_resync(event.revision(), wake);
        }
        self.events.push_back(event.clone());
        wake.extend(self.waker.take());
    }

    /// Replaces the queued events with a `Resync` at revision `at`, unless the watcher has one already.
    pub(super) fn require_resync(&mut self, at: Revision, wake: &mut Vec<Waker>) {
        if self.dormant || self.resync.is_some() {
            // One `Resync` is enough. If the watcher has not taken it yet, raise its revision so that it names the newer state.
            self.resync = self.resync.map(|waiting| waiting.max(at));
            return;
        }
        self.events.clear();
        self.bytes = 0;
        self.resync = Some(at);
        wake.extend(self.waker.take());
    }

    pub(super) fn take(&mut self) -> Option<Event> {
        if let Some(event) = self.events.pop_front() {
            self.bytes -= cost(&event);
            return Some(to_watch_event(event));
        }
        let at = self.resync.take()?;
        self.dormant = true;
        Some(Event::Resync { at })
    }
}

fn to_watch_event(event: state::Event) -> Event {
    match event {
        state::Event::Put(record) => {
            let (key, value) = record.parts();
            let (revision, owner) = (record.revision(), record.owner());
            Event::Put {
                key,
                value,
                revision,
                owner,
            }
        }
        state::Event::Removed { key, revision } => Event::Removed { key, revision },
        state::Event::Orphaned { owner, revision } => Event::Orphaned { owner, revision },
    }
}

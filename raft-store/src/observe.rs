//! Events that let a simulation check a running member's invariants. Production has no observer.

use std::fmt;
use std::sync::Arc;

use crate::log::{Entry, LogId, Vote};

/// An event inside a member.
#[derive(Debug)]
pub enum MemberEvent<'a> {
    /// A process start: what was recovered, before anything runs.
    Opened {
        vote: Option<Vote>,
        /// The log starts after this entry.
        purged: Option<LogId>,
        entries: &'a [Entry],
        /// The last entry of the recovered snapshot. `hash` is that of the recovered state.
        applied: Option<LogId>,
        hash: u128,
    },
    /// Entries are in the log, perhaps not on disk yet.
    Appended(&'a [Entry]),
    /// Entries up to this one are on disk, unless they were removed from the log. The append is about to be acknowledged.
    Durable(LogId),
    /// The entries from index `since` on are being discarded.
    Truncated { since: u64 },
    /// The entries up to this one are purged.
    Purged(LogId),
    /// The vote is durable.
    Voted(Vote),
    /// The entry is known to be committed, and has been passed to the state machine.
    Committed(LogId),
    /// The entry was applied. `hash` is that of the resulting state.
    Applied { id: LogId, hash: u128 },
    /// A snapshot has replaced the state.
    Installed { id: LogId, hash: u128 },
}

/// Receives every event. It must not call the store.
pub trait Observe: Send + Sync {
    fn seen(&self, what: MemberEvent<'_>);
}

/// An optional event receiver.
#[derive(Clone, Default)]
pub struct Observer(Option<Arc<dyn Observe>>);

impl Observer {
    pub fn new(observe: Arc<dyn Observe>) -> Self {
        Self(Some(observe))
    }

    /// Builds and reports the event only if there is an observer.
    pub(crate) fn see<'a>(&self, what: impl FnOnce() -> MemberEvent<'a>) {
        if let Some(observe) = &self.0 {
            observe.seen(what());
        }
    }
}

impl fmt::Debug for Observer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() {
            "somebody"
        } else {
            "nobody"
        })
    }
}

//! The state of the rebalancer's tasks, and the results of their steps.

use std::time::Duration;

use eider_base::slots::{Slots, View};

use super::busy::BusySlots;
use super::pace::Pace;
use super::precedence::Precedence;
use crate::placement::ClusterSnapshot;

/// The state of another run that has slots.
#[derive(PartialEq, Eq)]
pub(super) enum HomeHealth {
    Healthy,
    /// It is unreachable or cut off, but may be alive, so it keeps its slots.
    Suspect,
    Failed,
}

/// The result of an attempt to give away one batch of slots.
#[derive(PartialEq, Eq)]
pub(super) enum BatchOutcome {
    /// The next batch should wait for `rest`.
    Moved {
        rest: Duration,
    },
    /// The slots were busy, other homes go first, the database is unavailable, or the slot table could not be written.
    NotMoved,
    NothingToMove,
}

/// The slots and the view of this run. One lock protects them, so that opening and giving away do not interleave.
#[derive(Default)]
pub(super) struct LocalState {
    /// Slots that are served here or are being given away.
    pub served: Slots,
    pub view: View,
    /// The snapshot from which the view was computed.
    pub view_snapshot: Option<ClusterSnapshot>,
}

/// The state of the task that gives slots away.
#[derive(Default)]
pub(super) struct HandoverState {
    /// The last snapshot in which there was nothing to give away.
    pub settled: Option<ClusterSnapshot>,
    pub busy: BusySlots,
    pub pace: Pace,
    pub precedence: Precedence,
    /// Whether the last attempt found the database unavailable.
    pub waits_for_database: bool,
}

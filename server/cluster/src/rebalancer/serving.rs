//! The interface between the rebalancer and the member that it runs in.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use eider_base::slots::{Run, Slot, Slots, View};
use futures_util::future::BoxFuture;
use raft_store::ids::MemberId;

use super::pace::SlotWork;
use crate::keeper::KeeperDuties;
use crate::placement::SlotReadiness;

/// The runs that need the sessions of a slot that is about to move.
#[derive(Debug, Clone, Copy)]
pub struct Destination {
    /// The only run that may get the slot. If the slot is wanted elsewhere by the time it has closed, it stays.
    pub home: Run,
    /// The run that would take over from `home`.
    pub successor: Run,
}

/// The slots of one batch, each with its destination.
pub type Moves = BTreeMap<Slot, Destination>;

/// The result of [`Serving::close`].
#[derive(Default)]
pub struct ClosedSlots {
    /// The slots whose sessions and rooms have stopped, and whose writes have all finished.
    pub all: Slots,
    /// Those of them that must stay, because their destination has not confirmed their sessions.
    pub undelivered: Slots,
}

impl From<Slots> for ClosedSlots {
    fn from(all: Slots) -> ClosedSlots {
        let undelivered = Slots::new();
        ClosedSlots { all, undelivered }
    }
}

/// The callbacks through which the rebalancer opens and closes a member's slots. `member/` implements them.
pub trait Serving: KeeperDuties {
    /// Whether a member can take slots, according to the record that it has published.
    fn slot_readiness(&self, member: MemberId) -> SlotReadiness;

    /// Prepares to serve these slots, whose previous homes can no longer write. `runs` are the live runs. Returns false if this
    /// member is shutting down instead.
    fn open(self: Arc<Self>, slots: Slots, runs: BTreeSet<Run>) -> BoxFuture<'static, bool>;

    /// Switches to this view, and starts serving the slots that [`Serving::open`] has prepared.
    fn follow(self: Arc<Self>, view: View, opened: Slots) -> BoxFuture<'static, ()>;

    /// How much work it would be to move each slot that is served here.
    fn work(self: Arc<Self>) -> BoxFuture<'static, SlotWork>;

    /// Whether the database answers now. Without it, no run could open the slots that this one closes.
    fn has_database(self: Arc<Self>) -> BoxFuture<'static, bool>;

    /// Stops serving these slots, which are either all for names or all for domains. Those that do not become idle within
    /// `time_limit` are opened again later.
    fn close(
        self: Arc<Self>,
        moves: Moves,
        time_limit: Duration,
    ) -> BoxFuture<'static, ClosedSlots>;

    /// Waits until these slots, which this run has given away, accept messages again.
    fn until_served(self: Arc<Self>, slots: Slots) -> BoxFuture<'static, ()>;
}

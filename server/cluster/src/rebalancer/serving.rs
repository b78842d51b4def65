//! The interface between the rebalancer and the member that it runs in.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use eider_base::slots::{Run, Slots, View};
use futures_util::future::BoxFuture;
use raft_store::ids::MemberId;

use super::pace::SlotWork;
use crate::keeper::KeeperDuties;
use crate::placement::SlotReadiness;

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

    /// Stops serving these slots, which are either all for names or all for domains. Returns those whose writes have all
    /// finished. The others did not become idle within `time_limit`, and are opened again later.
    fn close(self: Arc<Self>, slots: Slots, time_limit: Duration) -> BoxFuture<'static, Slots>;

    /// Waits until these slots, which this run has given away, accept messages again.
    fn until_served(self: Arc<Self>, slots: Slots) -> BoxFuture<'static, ()>;
}

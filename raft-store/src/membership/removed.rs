//! Disconnects members that were permanently removed (they have a tombstone), and stops this member if it is one of them. A
//! removed member is refused before it can request votes, so it cannot change the term.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::raft::core::Core;

/// Whether this member was removed. Clones share the flag.
#[derive(Clone, Default)]
pub(crate) struct Removed(Arc<AtomicBool>);

impl Removed {
    pub(crate) fn is_removed(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }

    /// Stops the store, because the local state or a peer reports that this member was removed.
    pub(crate) async fn stop_store(&self, core: &Core) {
        if !self.0.swap(true, Ordering::AcqRel) {
            let member = core.member();
            core.fail(format!(
                "member {member} was removed from the cluster: its directory cannot be used again"
            ))
            .await;
        }
    }

    /// Checks all peers again after each removal, until the store stops. Stops the store if this member was removed.
    pub(crate) async fn run(self, core: Core) {
        let mut members = core.machine().members();
        let mut known = members.tombstones().count();
        loop {
            if members.is_removed(core.member()) {
                self.stop_store(&core).await;
                return;
            }
            match core.machine().wait_members(&members).await {
                Some(changed) => members = changed,
                None => return,
            }
            let now = members.tombstones().count();
            if now != known {
                // This refuses the removed member's connections, and sends it the reason.
                core.link().renew();
                known = now;
            }
        }
    }
}

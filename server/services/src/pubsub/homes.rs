//! Decides which cluster member sends the queued notifications of a pubsub node, and hands that work over to another.
//!
//! Each node belongs to a slot, and the member that serves the slot is the node's home. Only the home sends its notifications.
//! Requests can run on any member, because each is one database transaction, and then wake the home.

use std::time::Duration;

use eider_base::slots::{Slot, Slots};
use eider_base::tasks::until;
use eider_core::peers::messages;
use eider_pubsub::Queued;
use eider_storage::PubsubPendingNode;

use super::requests::{PubsubServices, Shared};

/// A guard that is held while one page (batch) of subscribers is notified. The node stays on this member until it is dropped.
pub(super) struct Page<'a> {
    pub shared: &'a Shared,
    slot: Slot,
}

impl Page<'_> {
    /// Whether the page should end soon, because its node is about to get another home or the server is stopping.
    pub fn must_end(&self) -> bool {
        let shared = self.shared;
        shared.closing.is_cancelled() || !shared.sessions.peers.admits(self.slot)
    }
}

impl Drop for Page<'_> {
    fn drop(&mut self) {
        let mut pages = self.shared.pages.lock();
        if let Some(at) = pages.iter().position(|slot| *slot == self.slot) {
            pages.swap_remove(at);
        }
    }
}

impl Shared {
    /// The slot of a node, if this process is its home and the slot is not about to move.
    pub(super) fn own_slot(&self, node: &PubsubPendingNode) -> Option<Slot> {
        let peers = &self.sessions.peers;
        let slot = peers.slot_of_node(&node.service, &node.node);
        peers.admits(slot).then_some(slot)
    }

    /// Begins a page of a node's notifications, if this process is its home.
    pub(super) fn begin_page(&self, node: &PubsubPendingNode) -> Option<Page<'_>> {
        // The slot is checked under this lock. A handover changes the slot's state before it reads the list, so it cannot miss
        // a page.
        let mut pages = self.pages.lock();
        let slot = self.own_slot(node)?;
        pages.push(slot);
        Some(Page { shared: self, slot })
    }

    /// Wakes the homes of the nodes at which a change may have stored notifications.
    pub(super) fn wake(&self, service: &str, queued: &Queued) {
        let peers = &self.sessions.peers;
        match queued {
            Queued::Nowhere => {}
            Queued::At(node) => {
                let slot = peers.slot_of_node(service, node);
                if peers.serves(slot) {
                    self.wake_notifier.notify_one();
                } else {
                    peers.send(slot, &messages::NoticesPending {}, drop);
                }
            }
            Queued::Anywhere => {
                self.wake_notifier.notify_one();
                peers.notify_all(|| Some(messages::NoticesPending {}));
            }
        }
    }
}

impl PubsubServices {
    /// Wakes the homes of a service's nodes, after a change that was not made by a request.
    pub fn changed(&self, service: &str) {
        self.0.wake(service, &Queued::Anywhere);
    }

    /// Wakes this server's background task, which then looks for pending notifications.
    pub fn wake_here(&self) {
        self.0.wake_notifier.notify_one();
    }

    /// Waits for the pages that have begun in slots that are about to move. Returns the slots that still have one after
    /// `time_limit`.
    pub async fn finish_pages(&self, slots: &Slots, time_limit: Duration) -> Slots {
        let busy = || -> Slots {
            let pages = self.0.pages.lock();
            let busy = pages.iter().filter(|slot| slots.contains(*slot));
            busy.copied().collect()
        };
        until(time_limit, || busy().is_empty()).await;
        busy()
    }
}

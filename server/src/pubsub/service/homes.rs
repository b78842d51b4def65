//! Which nodes this process is the home of, and how it hands them over.
//!
//! A node's home sends its stored notifications. Requests need no home, because each is one transaction in the database. They run
//! where they arrive, and then wake the home.

use std::time::Duration;

use eider_storage::PubsubUntold;

use super::requests::{PubsubServices, Shared};
use crate::cluster::peers::messages;
use crate::cluster::slots::{Slot, Slots};
use crate::pubsub::Queued;
use crate::tasks::until;

/// The nodes whose notifications this process sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodePlacement {
    /// None.
    Nowhere,
    /// All, because it is the keeper of a cluster that has a member of release 5b4d526.
    Keeper,
    /// Those in its slots. On a single server, that is all.
    Slots,
}

/// A page of notifications that is being sent. Its node stays on this member until this is dropped.
pub(super) struct Page<'a> {
    pub shared: &'a Shared,
    slot: Slot,
    placement: NodePlacement,
}

impl Page<'_> {
    /// Whether the page should end soon, because its node is about to get another home or the server is stopping.
    pub fn must_end(&self) -> bool {
        let shared = self.shared;
        shared.closing.is_cancelled()
            || *shared.placement.borrow() != self.placement
            || !shared.sessions.peers.admits(self.slot)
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
    pub(super) fn own_slot(&self, node: &PubsubUntold, placement: NodePlacement) -> Option<Slot> {
        let peers = &self.sessions.peers;
        let slot = match placement {
            NodePlacement::Nowhere => return None,
            NodePlacement::Keeper => Slot::KEEPER,
            NodePlacement::Slots => peers.slot_of_node(&node.service, &node.node),
        };
        peers.admits(slot).then_some(slot)
    }

    /// Begins a page of a node's notifications, if this process is its home.
    pub(super) fn begin_page(&self, node: &PubsubUntold) -> Option<Page<'_>> {
        // A handover first changes the placement or the slot's state, and then looks at the pages.
        let mut pages = self.pages.lock();
        let placement = *self.placement.borrow();
        let slot = self.own_slot(node, placement)?;
        pages.push(slot);
        Some(Page {
            shared: self,
            slot,
            placement,
        })
    }

    /// Wakes the homes of the nodes at which a change may have stored notifications.
    pub(super) fn wake(&self, service: &str, queued: &Queued) {
        let peers = &self.sessions.peers;
        match queued {
            Queued::Nowhere => {}
            // Changes then run on the keeper, which has all nodes.
            _ if peers.has_older_member() => self.news.notify_one(),
            Queued::At(node) => {
                let slot = peers.slot_of_node(service, node);
                if peers.serves(slot) {
                    self.news.notify_one();
                } else {
                    peers.send(slot, &messages::NoticesPending {}, drop);
                }
            }
            Queued::Anywhere => {
                self.news.notify_one();
                peers.tell_all(|| Some(messages::NoticesPending {}));
            }
        }
    }
}

impl PubsubServices {
    /// Wakes the homes of a service's nodes, after a change that was not made by a request.
    pub fn changed(&self, service: &str) {
        self.0.wake(service, &Queued::Anywhere);
    }

    /// Looks for pending notifications of this process's nodes.
    pub fn wake_here(&self) {
        self.0.news.notify_one();
    }

    /// Stops sending notifications, and waits for the pages that have begun.
    pub async fn suspend(&self) {
        self.0.placement.send_replace(NodePlacement::Nowhere);
        let is_idle = || self.0.pages.lock().is_empty();
        while !until(Duration::from_secs(1), is_idle).await {}
    }

    /// Begins to send the notifications of these nodes.
    pub fn resume(&self, placement: NodePlacement) {
        self.0.placement.send_replace(placement);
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

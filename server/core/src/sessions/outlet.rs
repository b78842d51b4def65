//! Forwards the mailbox of a session that is not on this member, to another member or to a remote server.

use eider_base::slots::Run;
use futures_util::future::BoxFuture;
use smallvec::SmallVec;
use tokio::time::Instant;

use super::mailbox::{Delivery, Mailbox, Refused};

/// The destination of a mailbox that forwards its stanzas instead of queueing them.
pub trait Outlet: Send + Sync {
    /// Forwards a stanza, with the same results as [`Mailbox::push`].
    fn push(&self, delivery: Delivery) -> Result<(), Refused>;

    /// Like [`Outlet::push`], but the stanza may be buffered until [`Outlet::flush`] is called on any outlet to the same member.
    fn put(&self, delivery: Delivery) -> Result<(), Refused> {
        self.push(delivery)
    }

    /// Sends the stanzas queued by [`Outlet::put`].
    fn flush(&self) {}

    /// Waits until there is room, or until a timeout.
    fn half_empty(&self) -> BoxFuture<'_, ()>;

    /// Since when the session has been gone, if that is known.
    fn lost_since(&self) -> Option<Instant> {
        None
    }

    /// The process (run) of the cluster member that has the session. `None` for a user of a remote server.
    fn home(&self) -> Option<Run> {
        None
    }

    /// The revision of the slot table at which the session's home opened its slot. If two homes report a session for the same
    /// client, the higher epoch is current.
    fn epoch(&self) -> u64 {
        0
    }
}

/// Pushes to many mailboxes. When it is dropped, each other member gets its stanzas in one write. Separate writes would wake
/// several threads at both ends for each stanza.
#[derive(Default)]
pub struct Batch<'a> {
    homes: SmallVec<(Run, &'a dyn Outlet), 4>,
}

impl<'a> Batch<'a> {
    /// Pushes a stanza like [`Mailbox::push`], but one for another member may wait until the batch is dropped.
    ///
    /// # Errors
    /// As for [`Mailbox::push`].
    pub fn push(&mut self, to: &'a Mailbox, delivery: Delivery) -> Result<(), Refused> {
        let Some((home, outlet)) = to.home().zip(to.outlet()) else {
            return to.push(delivery);
        };
        outlet.put(delivery)?;
        if self.homes.iter().all(|(known, _)| *known != home) {
            self.homes.push((home, outlet));
        }
        Ok(())
    }
}

impl Drop for Batch<'_> {
    fn drop(&mut self) {
        self.homes.iter().for_each(|(_, outlet)| outlet.flush());
    }
}

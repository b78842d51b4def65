//! Where the mailbox of somebody leads whose session is not here: to another home, or to another server.

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::mailbox::{Delivery, Refused};
use crate::slots::Run;

/// See the module's documentation.
pub trait Outlet: Send + Sync {
    /// See [`Mailbox::push`](super::mailbox::Mailbox::push).
    fn push(&self, delivery: Delivery) -> Result<(), Refused>;

    /// Done once there is room, or after some time.
    fn half_empty(&self) -> BoxFuture<'_, ()>;

    /// Since when nobody is there, where that is known.
    fn lost_since(&self) -> Option<Instant> {
        None
    }

    /// The run that has the session, where that is a member of this cluster.
    fn home(&self) -> Option<Run> {
        None
    }

    /// See [`Who::epoch`](crate::peers::parcel::Who::epoch).
    fn epoch(&self) -> u64 {
        0
    }
}

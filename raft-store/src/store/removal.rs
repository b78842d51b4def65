//! Permanent removal of members, including this one.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::Store;
use crate::error::Error;
use crate::ids::MemberId;
use crate::link::messages::{Removing, Reply, Request};
use crate::link::{LinkError, Refused};

/// The leader forgets a removal request unless it is repeated.
const RETRY_INTERVAL: Duration = Duration::from_millis(300);
/// The timeout for one reply.
const TIMEOUT: Duration = Duration::from_secs(1);

impl Store {
    /// Removes `member` permanently: it is replaced as a voter, and its id is recorded (a tombstone) so that it is never reused.
    /// Fails with [`Error::NotRemoved`] at the deadline, without undoing completed steps. The leader's [`super::Status::next_step`]
    /// shows what it is waiting for. Idempotent.
    pub async fn remove(&self, member: MemberId, deadline: Instant) -> Result<(), Error> {
        loop {
            let begun = Instant::now();
            match self.ask_removal(member).await {
                Some(Removing::Removed) => return Ok(()),
                Some(Removing::Unknown) => return Err(Error::NoMember(member)),
                Some(Removing::Wanted | Removing::Not(_)) | None => {}
            }
            if self.0.waiters.is_closed() {
                return Err(Error::Closed);
            }
            let retry_at = begun + self.0.core.clock().wait(RETRY_INTERVAL);
            if retry_at >= deadline {
                return Err(Error::NotRemoved(member));
            }
            sleep_until(retry_at).await;
        }
    }

    /// Removes this member, as [`Store::remove`] does. It first loses its lease. A few seconds later, when its last
    /// grant has expired, it is removed and the store stops with [`crate::Fatal`].
    pub async fn leave(&self, deadline: Instant) -> Result<(), Error> {
        self.0.leaving.store(true, Ordering::Relaxed);
        match self.remove(self.0.member, deadline).await {
            // The removal closed the store during the request.
            Err(Error::Closed) if self.0.removed.is_removed() => Ok(()),
            other => other,
        }
    }

    /// Whether [`Store::leave`] was called, which explains a lost lease.
    pub fn is_leaving(&self) -> bool {
        self.0.leaving.load(Ordering::Relaxed)
    }

    /// Whether this member was removed. The store then stops with [`crate::Fatal`], and its directory cannot be used again.
    pub fn is_removed(&self) -> bool {
        self.0.removed.is_removed()
    }

    /// Sends one removal request to the leader. Returns `None` if no leader answered.
    async fn ask_removal(&self, member: MemberId) -> Option<Removing> {
        let core = &self.0.core;
        if core.is_leading() || core.machine().members().is_removed(member) {
            return Some(self.0.reconciler.remove(member));
        }
        let request = Request::Remove { member };
        match core.link().call(core.leader()?, request, TIMEOUT).await {
            Ok(Reply::Removing(removing)) => Some(removing),
            Err(LinkError::Refused(Refused::Removed)) if member == self.0.member => {
                Some(Removing::Removed)
            }
            Ok(_) | Err(_) => None,
        }
    }
}

//! Registers this run in the log, directly if it leads and otherwise through the leader. The index of that entry becomes the
//! run's id, its incarnation.
//!
//! A registration ends the member's previous run. The request contains this run's random nonce, so a repeated request gets the
//! same answer. It also names the member's latest incarnation, from a linearizable read, and is refused (*superseded*) if that is
//! outdated. A delayed request therefore cannot end a later run.
//!
//! A member that is still catching up cannot see the result, and keeps retrying. That counts as a sign of life, but
//! grants no lease.

use std::sync::Arc;

use tokio::time::{Duration, Instant, timeout};

use crate::entry::{InternalCommand, MemberInfo, Registration};
use crate::ids::{Incarnation, MemberId};
use crate::link::Link;
use crate::link::messages::{Forwarded, NotServed, Reply, Request};
use crate::proposer::Queue;
use crate::raft::core::Core;
use crate::read_barrier::Rounds;
use crate::state::Registered;
use crate::waiters::Waiters;

/// The run gives up after this many registrations were superseded, because another process is using the same member id.
const MAX_ATTEMPTS: usize = 8;
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The timeout for one reply, and for the read barrier before a retry.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The read barrier before the first request takes up to three round trips.
const FIRST_ROUND_TIMEOUT: Duration = Duration::from_secs(4);
/// The retry delay while the cluster has too many members.
const FULL_PAUSE: Duration = Duration::from_secs(5);
/// The maximum number of members that one attempt contacts.
const MAX_MEMBERS_TRIED: usize = 16;
/// How long to wait for the registration to be applied locally before retrying.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// Registers this run with the leader to obtain its incarnation number.
pub(crate) struct Registrar {
    pub(crate) core: Core,
    pub(crate) waiters: Waiters,
    pub(crate) queue: Queue,
    pub(crate) rounds: Rounds,
    pub(crate) link: Arc<dyn Link>,
    pub(crate) member: MemberId,
    pub(crate) info: MemberInfo,
}

impl Registrar {
    /// Retries until this run is registered, or has failed permanently.
    pub(crate) async fn run(self) {
        let mut times_superseded = 0;
        while times_superseded < MAX_ATTEMPTS {
            self.waiters.register_again();
            match self.register().await {
                Some(Registered::Superseded(_)) => times_superseded += 1,
                Some(Registered::As(_)) | None => return,
                Some(Registered::Full) => self.wait_for_room().await,
                Some(Registered::Format(found)) => {
                    return self.fail_unsupported_format(found).await;
                }
                Some(Registered::Removed) => {
                    tracing::error!("this member was removed");
                    return;
                }
            }
        }
        tracing::error!("another process is registering with this member's id");
    }

    /// Waits before another attempt at joining a full cluster. Dead members are eventually removed, which makes room.
    async fn wait_for_room(&self) {
        tracing::warn!(
            "the cluster has the maximum number of members: waiting until one is removed"
        );
        tokio::time::sleep(FULL_PAUSE).await;
    }

    /// Stops the member because this build does not support the cluster format `found`.
    async fn fail_unsupported_format(&self, found: u16) {
        let (lowest, highest) = self.info.formats;
        let reason =
            format!("the cluster format is {found}; this build reads {lowest} to {highest}");
        self.core.fail(reason).await;
    }

    /// Retries until the registration has an outcome. Returns `None` if the store has closed.
    async fn register(&self) -> Option<Registered> {
        // The result of the last successful call of `latest`.
        let mut known = None;
        loop {
            if self.waiters.is_closed() {
                return None;
            }
            // While catching up, repeat the previous request to show that this run is alive.
            let limit = known.map_or(FIRST_ROUND_TIMEOUT, |_| REQUEST_TIMEOUT);
            known = self.latest(limit).await.or(known);
            if let Some(latest) = known
                && self.send_registration(latest).await
                && let Ok(outcome) = timeout(APPLY_TIMEOUT, self.waiters.registered()).await
            {
                return outcome;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// This member's latest incarnation, read after a barrier: a wait until all acknowledged writes are applied here. Returns
    /// `None` if that fails, and `Some(None)` if there is no incarnation. With an empty log, no barrier is possible or needed.
    async fn latest(&self, limit: Duration) -> Option<Option<Incarnation>> {
        if self.core.log().log_state().last.is_none() {
            return Some(None);
        }
        let deadline = Instant::now() + limit;
        let seen = self.rounds.barrier(&self.waiters, deadline).await;
        seen.ok()?;
        let state = self.core.machine().read()?;
        Some(state.members().get(self.member).map(|row| row.incarnation))
    }

    /// Sends the registration. Returns whether a leader has queued it.
    async fn send_registration(&self, latest: Option<Incarnation>) -> bool {
        let registration = Registration {
            member: self.member,
            nonce: self.waiters.nonce(),
            latest,
            info: self.info.clone(),
        };
        if self.core.is_leading() {
            return self
                .queue
                .command(InternalCommand::Register(registration))
                .is_ok();
        }
        let mut hint = self.core.leader();
        let mut others = self.link.peers().into_iter();
        // Try each peer and the leader that it names. The limit prevents a loop between members that name each other.
        for _ in 0..MAX_MEMBERS_TRIED {
            let to = hint
                .take()
                .or_else(|| others.next().map(|hello| hello.member));
            let Some(to) = to.filter(|to| *to != self.member) else {
                return false;
            };
            let request = Request::Register(registration.clone());
            match self.link.call(to, request, REQUEST_TIMEOUT).await {
                Ok(Reply::Forwarded(Forwarded::Queued)) => return true,
                Ok(Reply::Forwarded(Forwarded::Not(NotServed::NotLeader(Some(leader))))) => {
                    hint = Some(leader).filter(|leader| *leader != to);
                }
                Ok(Reply::Forwarded(Forwarded::Format(found))) => {
                    self.fail_unsupported_format(found).await;
                    return false;
                }
                Ok(Reply::Forwarded(Forwarded::Full)) => {
                    self.wait_for_room().await;
                    return false;
                }
                Ok(_) | Err(_) => {}
            }
        }
        false
    }
}

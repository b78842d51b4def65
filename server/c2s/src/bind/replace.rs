//! RFC 6120 §7.7.2.2: a new session replaces the one that has its resource.
//!
//! Programs such as Home Assistant log in with a fixed resource for each notification, send it, and disconnect. If such logins
//! replaced each other at once, they would lose messages. So a session that has just been bound gets a *grace period* in which
//! it can end by itself. Requests for one resource wait in the order of their arrival, so that the newest one still wins.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use eider_core::sessions::control::Control;
use eider_core::sessions::ledger::Acknowledged;
use eider_core::sessions::{InsertSessionError, SessionHandle, Sessions};
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::FullJid;
use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;
use tokio::time::{Instant, sleep, timeout};

use super::Binding;

/// The age until which a connected session is not replaced by another client.
const GRACE_PERIOD: Duration = Duration::from_secs(3);
/// How long a request waits in total for the grace periods of the sessions before it.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(12);
/// How often it checks whether the session has ended or lost its stream, or the account's slot is about to move.
const GRACE_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long a new session waits in total for the sessions that it replaces to end.
const REPLACE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long it waits for one such session before it checks again which session is in the way.
const REPLACE_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The bind requests in progress, by the address that they ask for.
#[derive(Default)]
pub struct BindQueues(Mutex<HashMap<FullJid, Queue>>);

#[derive(Default)]
struct Queue {
    /// Held by the first request. Tokio's mutex is fair.
    lock: Arc<tokio::sync::Mutex<()>>,
    len: usize,
}

/// A request's place in its queue. Later requests wait until it is dropped.
pub(super) struct QueueGuard {
    queues: Arc<BindQueues>,
    full: FullJid,
    lock: Option<OwnedMutexGuard<()>>,
}

impl BindQueues {
    /// Waits for the earlier requests for `full`, and then for the grace period of the session that `protected` returns, if any.
    /// Both together take at most `time_limit`.
    async fn wait(
        self: &Arc<Self>,
        full: &FullJid,
        time_limit: Duration,
        protected: impl Fn() -> Option<Arc<SessionHandle>>,
    ) -> QueueGuard {
        let lock = {
            let mut queues = self.0.lock();
            let queue = queues.entry(full.clone()).or_default();
            queue.len += 1;
            queue.lock.clone()
        };
        let mut guard = QueueGuard {
            queues: self.clone(),
            full: full.clone(),
            lock: None,
        };

        let waiting = async {
            guard.lock = Some(lock.lock_owned().await);
            while protected().is_some_and(|holder| is_in_grace_period(&holder)) {
                sleep(GRACE_POLL_INTERVAL).await;
            }
        };
        let _ = timeout(time_limit, waiting).await;
        guard
    }
}

impl Drop for QueueGuard {
    fn drop(&mut self) {
        let mut queues = self.queues.0.lock();
        if let Some(queue) = queues.get_mut(&self.full) {
            queue.len -= 1;
            if queue.len == 0 {
                queues.remove(&self.full);
            }
        }
    }
}

fn is_in_grace_period(session: &SessionHandle) -> bool {
    let bound_at = session.bound_at.get();
    session.has_stream() && bound_at.is_some_and(|at| at.elapsed() < GRACE_PERIOD)
}

impl Binding {
    /// Waits until the session that has this address may be replaced. A SASL2 client does not wait for its own session. The caller
    /// keeps the guard until its session is registered.
    pub(super) async fn wait_for_resource(&self, full: &FullJid) -> Option<QueueGuard> {
        let sessions = &self.parts.sessions;
        let account = self.identity.account.as_str();
        let holder = || {
            let mut all = sessions.of(account).into_iter();
            all.find(|session| session.full == *full.as_str())
        };
        if holder().is_some_and(|holder| self.is_same_client_session(&holder)) {
            return None;
        }

        // A move of the slot waits for this binding, and holds up the slot's other logins meanwhile. So it ends the grace period.
        let slot = sessions.peers.slot(account);
        let protected = || sessions.peers.admits(slot).then(holder).flatten();
        // The replacement must still fit into the time for the login.
        let time_left = self.deadline.saturating_duration_since(Instant::now());
        let time_limit = QUEUE_TIMEOUT.min(time_left.saturating_sub(REPLACE_TIMEOUT));
        let queues = &self.parts.bind_queues;
        Some(queues.wait(full, time_limit, protected).await)
    }
}

/// Adds a session to its account, which may have `max` sessions. A session that is in the way is told to end, and awaited.
pub(super) async fn insert_session(
    sessions: &Sessions,
    handle: &Arc<SessionHandle>,
    watermark: &Acknowledged,
    max: usize,
) -> Result<(), StanzaError> {
    let deadline = Instant::now() + REPLACE_TIMEOUT;
    while Instant::now() < deadline {
        let (holder, command) = match sessions.insert(handle, watermark.clone(), max) {
            Ok(()) => {
                handle.bound_at.get_or_init(Instant::now);
                return Ok(());
            }
            Err(InsertSessionError::Taken(holder)) => (holder, Control::Replaced),
            // The account is at its limit, but a session that waits for resumption can make room.
            Err(InsertSessionError::Full(Some(disconnected))) => (disconnected, Control::Evict),
            Err(InsertSessionError::Full(None)) => {
                return Err(StanzaError::over("sessions_per_account").kind(ErrorType::Wait));
            }
        };

        let _ = holder.mailbox.control(command);
        // A session whose client has just reconnected ignores the eviction, so the next round may choose another session.
        let _ = timeout(REPLACE_POLL_INTERVAL, holder.ended().cancelled()).await;
    }
    Err(StanzaError::new(StanzaCondition::Conflict))
}

#[cfg(test)]
mod tests;

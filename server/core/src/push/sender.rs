//! The task of one waiting device. It decides whether the device has to be woken, sends the notification, and retries.

use std::sync::Arc;
use std::time::Duration;

use eider_base::clock;
use eider_storage::Timestamp;
use eider_xmpp::jid::BareJid;
use tokio::sync::watch;
use tokio::time::timeout;

use super::Push;
use super::app_server::Outcome;
use super::devices::Device;
use super::queue::{Due, Events, Key};
use super::visible::Visible;
use crate::sessions::SessionHandle;

/// How often a connected device is checked for its acknowledgement.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The time within which a connected session has usually taken a stanza from its mailbox.
const TAKEN_WITHIN: Duration = Duration::from_secs(1);
/// The minimum time between two notifications for a device. Calls do not wait for it.
const SPACING: Duration = Duration::from_secs(1);
/// The delay of a notification that only clears another one. A conversation often continues meanwhile, which makes it needless.
const CLEAR_DELAY: Duration = Duration::from_secs(10);
/// The pause after the first failure. It doubles with each further one.
const RETRY_MIN: Duration = Duration::from_secs(2);
const RETRY_MAX: Duration = Duration::from_secs(600);
/// A notification that could not be sent for this long is dropped.
const GIVE_UP_SECONDS: u64 = 24 * 3_600;

/// The next action for a device.
enum Step {
    /// The device needs no notification for this event.
    Settled,
    /// It is connected, and may still acknowledge the stanza, or the notification is not due yet.
    Watch,
    Send(Arc<Device>),
    /// The account could not be read.
    Failed,
}

/// Serves one device until no event waits for it.
pub(super) struct Sender {
    pub push: Arc<Push>,
    pub account: BareJid,
    pub key: Key,
    pub events: watch::Receiver<Events>,
    /// The device's last known session. It shows what the client acknowledged even after it has ended.
    pub session: Option<Arc<SessionHandle>>,
}

impl Sender {
    pub async fn run(mut self) {
        let (mut pause, mut has_moved) = (RETRY_MIN, false);
        loop {
            let due = self.events.borrow_and_update().first().cloned();
            let Some(due) = due else {
                if self.push.queue.lock().finish(self.key, has_moved) {
                    return;
                }
                continue;
            };
            has_moved = self
                .push
                .forward(&self.account, &[self.key.1], &due.summary, false);
            let step = if has_moved {
                Step::Settled
            } else {
                self.next_step(&due).await
            };
            let wait = match step {
                Step::Settled => {
                    self.push.queue.lock().settle(self.key, &due);
                    continue;
                }
                Step::Watch => POLL_INTERVAL,
                // Boxed, so that a task that only waits stays small.
                Step::Send(device) if Box::pin(self.send(&device, &due)).await => {
                    pause = RETRY_MIN;
                    continue;
                }
                Step::Send(_) | Step::Failed => {
                    let next = RETRY_MAX.min(pause * 2);
                    std::mem::replace(&mut pause, next)
                }
            };
            // A new event ends the pause, but a flood of them must not cause a flood of attempts.
            let _ = timeout(wait.min(SPACING), call_besides(self.events.clone(), &due)).await;
            let _ = timeout(wait.saturating_sub(SPACING), self.events.changed()).await;
        }
    }

    async fn next_step(&mut self, due: &Due) -> Step {
        let now = clock::timestamp();
        if due.summary.at < now.minus_seconds(GIVE_UP_SECONDS).0 {
            self.push.metrics.push("expired");
            return Step::Settled;
        }
        if due.summary.clears() && due.since.elapsed() < CLEAR_DELAY {
            return Step::Watch;
        }
        let Ok(account) = self.push.accounts.load(&self.account).await else {
            return Step::Failed;
        };
        let account = account.filter(|one| one.id == self.key.0 && !one.disabled);
        let device = account.and_then(|one| one.push.as_ref()?.find(self.key.1).cloned());
        let Some(device) = device.filter(|_| self.push.is_on(&self.account)) else {
            return Step::Settled;
        };
        if due.summary.is_ringing(now) {
            return Step::Send(device);
        }
        let current = self.push.session(&self.account, &device.resource);
        let mut known = self.session.iter().chain(&current);
        if known.any(|session| has_acknowledged(session, due)) {
            return Step::Settled;
        }
        self.session = current.filter(|session| session.has_stream());
        let Some(session) = &self.session else {
            return Step::Send(device);
        };
        let seconds = self.push.config.borrow().push.acknowledgement_seconds;
        let delivery_timeout = TAKEN_WITHIN.max(Duration::from_secs(seconds.into()));
        match session.push.unacknowledged_since() {
            Some(since) if since <= now.minus_seconds(seconds.into()) => Step::Send(device),
            // The stanza is not for this session. That is not assumed earlier, because a busy room delivers late.
            None if due.since.elapsed() >= delivery_timeout => Step::Settled,
            _ => Step::Watch,
        }
    }

    /// Sends the notification. Returns false if it must be retried after a pause.
    async fn send(&mut self, device: &Device, due: &Due) -> bool {
        let mut covered = vec![due.clone()];
        // A notification that names no sender stands for all waiting events.
        if device.settings.encryption.is_none()
            && due.summary.silent.is_none()
            && due.summary.kind != Visible::Call
        {
            covered.extend(self.events.borrow().others().cloned());
        }
        for event in &covered {
            if event.summary.silent.is_none() && !device.always_alerts() {
                self.push.shown.add(self.key, &event.summary.sender);
            }
        }
        let outcome = tokio::select! {
            outcome = self.push.publish(&self.account, device, &due.summary) => outcome,
            // A call does not wait for the answer. This event is sent again after it.
            () = call_besides(self.events.clone(), due) => return true,
        };
        if matches!(outcome, Outcome::Failed(_)) {
            return false;
        }
        let (push, account) = (&self.push, (&self.account, self.key.0));
        for event in &covered {
            push.queue.lock().settle(self.key, event);
        }
        if let Err(error) = push.count_refusals(account, device, &outcome).await {
            tracing::warn!(account = %self.account, %error, "cannot update a push registration");
        }
        let _ = timeout(SPACING, call_besides(self.events.clone(), due)).await;
        true
    }
}

/// Completes when a call other than this event is waiting.
async fn call_besides(mut events: watch::Receiver<Events>, due: &Due) {
    let _ = events.wait_for(|all| all.has_call_besides(due)).await;
}

/// Whether the event's stanza may be among those that the client has not acknowledged.
fn may_be_queued(session: &SessionHandle, due: &Due) -> bool {
    // The event's own time is too early, because its commit may have been slow.
    let delivered = clock::now() - due.since.elapsed();
    let latest = Timestamp::from_system(delivered + TAKEN_WITHIN);
    let since = session.push.unacknowledged_since();
    since.is_some_and(|since| since <= latest)
}

fn has_acknowledged(session: &SessionHandle, due: &Due) -> bool {
    session.push.acknowledged_to() >= Timestamp(due.summary.at) && !may_be_queued(session, due)
}

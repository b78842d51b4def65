//! The task that handles one device's pending events. It decides whether the device needs a push notification, sends it, and
//! retries.
//!
//! A device that receives a stanza over its XMPP connection needs no notification for it. The session does not report single
//! stanzas, but only two times: when it queued the newest stanza that the client has acknowledged, and when it queued the
//! oldest unacknowledged one. Whether an event's stanza has arrived is inferred from these times.

use std::sync::Arc;
use std::time::Duration;

use eider_base::{clock, random};
use eider_storage::Timestamp;
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::visible::Visible;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::Push;
use super::app_server::Outcome;
use super::devices::Device;
use super::queue::{DeviceKey, Events, PendingEvent};
use super::summary::Summary;
use crate::account::cache::CachedAccount;
use crate::sessions::SessionHandle;

/// How often a connected device is checked for its acknowledgement.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The time within which a connected session has usually taken a stanza from its mailbox.
const TAKEN_WITHIN: Duration = Duration::from_secs(1);
/// The minimum time between two notifications for a device. Calls do not wait for it.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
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
    Wait,
    Send(Arc<CachedAccount>, Arc<Device>),
    /// A stranger's call does not ring, but is announced when it has been missed.
    SkipRinging,
    /// The account could not be read.
    Failed,
}

/// Serves one device until no event waits for it.
pub(super) struct Sender {
    pub push: Arc<Push>,
    pub account: BareJid,
    pub key: DeviceKey,
    pub events: watch::Receiver<Events>,
    /// The device's last known session. It shows what the client acknowledged even after it has ended.
    pub session: Option<Arc<SessionHandle>>,
}

impl Sender {
    pub async fn run(mut self) {
        let mut backoff = RETRY_MIN;
        loop {
            let pending = self.events.borrow_and_update().first().cloned();
            let Some(pending) = pending else {
                // `finish` removes the device from the queue, unless an event has been added since the check above.
                if self.push.queue.lock().finish(self.key) {
                    return;
                }
                continue;
            };
            // If the account has moved to another cluster member, that member takes over the event.
            let has_moved =
                self.push
                    .forward(&self.account, &[self.key.device], &pending.summary, false);
            if has_moved {
                self.push.queue.lock().hand_over(self.key, &pending);
                continue;
            }
            let wait = match self.next_step(&pending).await {
                Step::Settled => {
                    self.push.queue.lock().settle(self.key, &pending);
                    continue;
                }
                Step::SkipRinging => {
                    self.push.queue.lock().keep_rung(self.key, &pending);
                    continue;
                }
                Step::Wait => POLL_INTERVAL,
                // Boxed, so that a task that only waits stays small.
                Step::Send(account, device) => {
                    match Box::pin(self.send(&account, &device, &pending)).await {
                        Some(at_least) => next_backoff(&mut backoff).max(at_least),
                        None => {
                            backoff = RETRY_MIN;
                            continue;
                        }
                    }
                }
                Step::Failed => next_backoff(&mut backoff),
            };
            // The pause has two parts, so that a flood of events cannot cause a flood of attempts. Only an interruption ends the
            // first part, which lasts up to `MIN_INTERVAL`. Any change of the events ends the rest.
            let _ = timeout(
                wait.min(MIN_INTERVAL),
                interruption(self.events.clone(), &pending),
            )
            .await;
            let _ = timeout(wait.saturating_sub(MIN_INTERVAL), self.events.changed()).await;
        }
    }

    /// Decides whether the device must be notified of an event now. A connected device first gets time to acknowledge the stanza.
    async fn next_step(&mut self, pending: &PendingEvent) -> Step {
        let now = clock::timestamp();
        if pending.summary.at < now.minus_seconds(GIVE_UP_SECONDS).0 {
            self.push.metrics.push("expired");
            return Step::Settled;
        }
        if Instant::now() < pending.due_at || (pending.has_rung && pending.summary.is_ringing(now))
        {
            return Step::Wait;
        }
        let Ok(account) = self.push.accounts.load(&self.account).await else {
            return Step::Failed;
        };
        // The id differs if the account was removed and created again.
        let Some(account) =
            account.filter(|account| account.id == self.key.account && !account.disabled)
        else {
            return Step::Settled;
        };
        let device = account
            .push
            .as_ref()
            .and_then(|all| all.find(self.key.device))
            .cloned();
        let is_allowed = self.push.is_enabled(&self.account) && self.push.may_log_in(&self.account);
        let Some(device) = device.filter(|_| is_allowed) else {
            return Step::Settled;
        };
        // A call that can still be answered is sent at once, even to a connected device. So is the end of its time, of which
        // no stanza tells the device.
        if pending.summary.is_ringing(now) {
            return Box::pin(self.ringing_step(account, device, &pending.summary)).await;
        }
        if pending.has_rung {
            return Step::Send(account, device);
        }
        if pending.summary.is_answered_by(&device.resource) {
            return Step::Settled;
        }
        // This is a registration for Apple's PushKit. iOS terminates an app that gets such a notification and does not ring.
        if device.is_for_calls() {
            return Step::Settled;
        }
        let current = self.push.session(&self.account, &device.resource);
        if pending.summary.is_badge() {
            // `badges` has the last badge that a notification has set on each device. An app that is in use sets its own badge,
            // so it gets a new one only if such a badge needs correcting. A device that alerts its user for every notification
            // is never notified of a badge alone.
            let is_in_use =
                current.is_some_and(|session| session.is_awake() && session.takes_messages());
            let is_set_by_app = is_in_use && self.push.badges.get(&self.key).is_none();
            if is_set_by_app || device.always_alerts() {
                return Step::Settled;
            }
            return Step::Send(account, device);
        }
        match self.needs_notification(current, pending) {
            Some(true) => Step::Send(account, device),
            Some(false) => {
                // The app has received the message and sets its own badge, so the one that was last sent is out of date.
                if pending.summary.silent.is_none() {
                    self.push.badges.remove(&self.key);
                }
                Step::Settled
            }
            None => Step::Wait,
        }
    }

    async fn ringing_step(
        &self,
        account: Arc<CachedAccount>,
        device: Arc<Device>,
        call: &Summary,
    ) -> Step {
        if call.is_group || !device.wants_known_callers() {
            return Step::Send(account, device);
        }
        let may_ring = self.push.may_ring(&account, &call.sender).await;
        match may_ring {
            Ok(true) => Step::Send(account, device),
            Ok(false) if self.push.follows_call(&device, call) => Step::SkipRinging,
            Ok(false) => Step::Settled,
            Err(_) => Step::Failed,
        }
    }

    /// `Some(true)` if the event has failed to reach the device through its `current` session, and `Some(false)` if it has
    /// arrived. `None` if it may still arrive, so the caller must check again later.
    fn needs_notification(
        &mut self,
        current: Option<Arc<SessionHandle>>,
        pending: &PendingEvent,
    ) -> Option<bool> {
        // A session that is not sent this stanza will never acknowledge it.
        if let Some(session) = current
            .as_ref()
            .filter(|session| !self.receives(session, &pending.summary))
        {
            self.session = None;
            // An app that has just connected may be about to send its presence.
            let is_due = !session.has_stream() || pending.since.elapsed() >= TAKEN_WITHIN;
            return is_due.then_some(true);
        }
        // The session from the previous check counts too, because the client may have acknowledged the stanza and then left.
        let mut sessions = self.session.iter().chain(&current);
        if sessions.any(|session| has_acknowledged(session, pending)) {
            return Some(false);
        }
        self.session = current.filter(|session| session.has_stream());
        let Some(session) = &self.session else {
            return Some(true);
        };
        let seconds = self.push.config.borrow().push.acknowledgement_seconds;
        let delivery_timeout = TAKEN_WITHIN.max(Duration::from_secs(seconds.into()));
        match session.push.unacknowledged_since() {
            // The client has left a stanza unacknowledged for too long, so its connection is probably dead.
            Some(since) if since <= clock::timestamp().minus_seconds(seconds.into()) => Some(true),
            // Nothing is unacknowledged, so the stanza has arrived. Wait before assuming that, because a busy room delivers late.
            None if pending.since.elapsed() >= delivery_timeout => Some(false),
            _ => None,
        }
    }

    /// Whether a session is sent the stanza of an event. An app in the background often is connected, but not available.
    fn receives(&self, session: &SessionHandle, event: &Summary) -> bool {
        let chat = event.sender.bare_str();
        // For a cleared chat, or an event from the account itself, any session is assumed to learn of it.
        if event.clears() || chat == session.bare.as_str() {
            return true;
        }
        if event.is_group {
            // A room sends to its occupants, which have sent it directed presence, and to its subscribers (MUC/Sub).
            let is_subscribed = session.with_seats(|seats| {
                let mut all = seats.subscribed();
                all.any(|seat| seat.address.bare_str() == chat)
            });
            return session.has_directed(chat) || (session.takes_messages() && is_subscribed);
        }
        let gets_copy = session.carbons() || event.kind == Visible::ContactRequest;
        if gets_copy && session.takes_messages() {
            return true;
        }
        if let Some(resource) = &event.message.resource {
            return session.full.resource() == Some(resource.as_str());
        }
        // A message to the bare JID goes to the sessions with the highest priority.
        let all = self.push.sessions.of(self.account.as_str());
        session.takes_messages() && all.iter().all(|one| one.priority() <= session.priority())
    }

    /// Sends the notification. If it must be retried, returns the shortest pause before that.
    async fn send(
        &mut self,
        account: &Arc<CachedAccount>,
        device: &Device,
        pending: &PendingEvent,
    ) -> Option<Duration> {
        let summary = tokio::select! {
            summary = self.push.summary_to_send(account, device, pending) => summary,
            () = interruption(self.events.clone(), pending) => return None,
        };
        let Some(summary) = summary else {
            self.push.queue.lock().settle(self.key, pending);
            return None;
        };
        // The unread count could not be read, and this event has nothing else to say.
        if summary.is_badge() && summary.message.badge.is_none() {
            return Some(Duration::ZERO);
        }
        let mut covered = vec![pending.clone()];
        // A notification that names no sender stands for all waiting events but calls. A silent one stands only for silent
        // events.
        if !device.names_chat() && pending.summary.kind != Visible::Call {
            let is_covered =
                |event: &&PendingEvent| summary.silent.is_none() || event.summary.silent.is_some();
            covered.extend(self.events.borrow().others().filter(is_covered).cloned());
        }
        // Record which chats the device shows a notification for, so that reading or retracting can clear it later.
        for event in covered.iter().map(|event| &event.summary).chain([&summary]) {
            if event.silent.is_none() && device.accepts_retractions() {
                self.push.shown.add(self.key, event);
                self.push.save_notified_room(&self.account, device, event);
            }
        }
        let (push, owner) = (&self.push, (&self.account, self.key.account));
        let follows_call = push.follows_call(device, &summary);
        let outcome = tokio::select! {
            outcome = push.publish(owner, device, &summary) => outcome,
            // This event is sent again after the more urgent one.
            () = interruption(self.events.clone(), pending) => return None,
        };
        match &outcome {
            Outcome::Failed(_) => return Some(Duration::ZERO),
            Outcome::Postponed(_, delay) => return Some(*delay),
            Outcome::Throttled(_, delay) => {
                // No new event ends this pause. The jitter keeps devices from all returning at once.
                sleep(delay.mul_f64(1.0 + random::random_fraction() / 5.0)).await;
                return Some(Duration::ZERO);
            }
            Outcome::Accepted
            | Outcome::Refused(_)
            | Outcome::Gone(_)
            | Outcome::Undeliverable(_) => {}
        }
        if matches!(outcome, Outcome::Accepted) {
            push.note_badge_sent(account, device, &summary);
            if summary.silent.is_none() {
                let shows_text = push.shows_text(account, device);
                push.shown.confirm(self.key, &summary, shows_text);
            }
        }
        if follows_call && matches!(outcome, Outcome::Accepted) {
            push.queue.lock().keep_rung(self.key, pending);
        } else {
            for event in &covered {
                push.queue.lock().settle(self.key, event);
            }
        }
        if let Err(error) = push.count_refusals(owner, device, &outcome).await {
            tracing::warn!(account = %self.account, %error, "cannot update a push registration");
        }
        // Keep the minimum interval before the next notification.
        let _ = timeout(MIN_INTERVAL, interruption(self.events.clone(), pending)).await;
        None
    }
}

/// Returns the pause, and doubles it for the next failure.
fn next_backoff(backoff: &mut Duration) -> Duration {
    let next = RETRY_MAX.min(*backoff * 2);
    std::mem::replace(backoff, next)
}

/// Completes when a more urgent event is waiting.
async fn interruption(mut events: watch::Receiver<Events>, pending: &PendingEvent) {
    let _ = events.wait_for(|all| all.interrupts(pending)).await;
}

/// Whether the event's stanza may be among those that the client has not acknowledged.
fn may_be_queued(session: &SessionHandle, pending: &PendingEvent) -> bool {
    // Estimate when the session queued the stanza at the latest. The event's own time is too early, because its commit may have
    // been slow.
    let delivered = clock::now() - pending.since.elapsed();
    let latest = Timestamp::from_system(delivered + TAKEN_WITHIN);
    let since = session.push.unacknowledged_since();
    since.is_some_and(|since| since <= latest)
}

/// Whether the client has acknowledged the event's stanza: it has acknowledged a stanza that was queued no earlier than the
/// event happened, and no unacknowledged stanza is old enough to be the event's.
fn has_acknowledged(session: &SessionHandle, pending: &PendingEvent) -> bool {
    session.push.acknowledged_to() >= Timestamp(pending.summary.at)
        && !may_be_queued(session, pending)
}

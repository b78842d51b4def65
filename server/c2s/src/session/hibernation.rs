//! How long a disconnected session waits for its client. The session of a device with push notifications *hibernates*: it waits
//! for days, so that the device stays in its rooms and can resume when it is woken.
//!
//! `detached_at` is when the session lost its stream or was restored, and `prior_wait` is how long it had been disconnected
//! before it was restored. `wake_at` sets the session's own timer; it does not wake the device.

use std::time::Duration;

use eider_storage::Timestamp;
use tokio::time::Instant;

use super::Session;

/// The reasons for which the device has been woken since its session was disconnected.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct WakeReasons {
    is_half_full: bool,
    has_gap: bool,
    expires_soon: bool,
}

impl Session {
    /// Sends a silent push notification that makes a hibernating device resume. That happens once for each of the [`WakeReasons`]:
    /// the queue is half full, stanzas were missed, or the session is about to expire.
    pub(super) fn watch_sleep(&mut self) {
        let detached_at = self.detached_at.filter(|_| self.handle.can_hibernate());
        if detached_at.is_some() != self.wake_reasons.is_some() {
            self.handle.mailbox.set_asleep(detached_at.is_some());
            self.wake_reasons = detached_at.map(|_| WakeReasons::default());
        }
        let Some((detached_at, before)) = detached_at.zip(self.wake_reasons) else {
            return;
        };
        let reminder_at = self.reminder_at(detached_at);
        let woken = WakeReasons {
            is_half_full: before.is_half_full
                || self.all_held_bytes() >= self.limits.queue_bytes / 2,
            has_gap: self.gaps.known.is_some(),
            expires_soon: reminder_at <= Instant::now(),
        };
        if !woken.expires_soon {
            self.wake_at(reminder_at);
        }
        if woken != before && self.pending_resume.is_none() {
            self.wake_reasons = Some(woken);
            self.parts.presence.push.wake_silently(&self.handle.full);
        }
    }

    /// When three quarters of the resumption time have passed.
    fn reminder_at(&self, detached_at: Instant) -> Instant {
        detached_at + (self.resume_time() / 4 * 3).saturating_sub(self.prior_wait)
    }

    /// The time from the disconnection until the session expires.
    pub(super) fn resume_time(&self) -> Duration {
        let Some(sm) = &self.sm else {
            return Duration::ZERO;
        };
        let with_push = Duration::from_secs(self.handle.push.resume_seconds().into());
        sm.resume.max(with_push)
    }

    /// When a disconnected session expires. The time that it waited before a restart or a move counts.
    pub(super) fn expires_at(&self, detached_at: Instant) -> Instant {
        detached_at + self.resume_time().saturating_sub(self.prior_wait)
    }

    /// When a disconnected session starts to hibernate: at the end of its ordinary resumption time. It then holds back presence as
    /// for an inactive client, so that days of presence do not fill its queue. `None` if it is holding back already.
    pub(super) fn hibernates_at(&self, detached_at: Instant) -> Option<Instant> {
        let ordinary = self.sm.as_ref()?.resume;
        let at = detached_at + ordinary.saturating_sub(self.prior_wait);
        (!self.client_state.is_inactive()).then_some(at)
    }

    /// When contacts start to see a disconnected session as offline. `None` if they never do, or do so already.
    pub(super) fn appears_offline_at(&self, detached_at: Instant) -> Option<Instant> {
        let config = self.parts.config.borrow().clone();
        let seconds = config
            .host(self.handle.bare.domain())?
            .show_offline_after_seconds;
        let is_due = seconds > 0
            && self
                .handle
                .privacy
                .get()
                .is_none_or(|state| !state.appears_offline);
        is_due.then(|| {
            detached_at + Duration::from_secs(seconds.into()).saturating_sub(self.prior_wait)
        })
    }

    /// Queues the presence that was held back during hibernation, so that a new stream gets it with the other stanzas.
    pub(super) fn end_hibernation(&mut self) {
        if self.stream.is_none() {
            self.activate();
        }
    }

    /// Schedules an update of the session's backup on another cluster member, after a disconnection or a resumption.
    pub(super) fn note_waiting_changed(&self) {
        if self.handle.push.resume_seconds() > 0 {
            self.handle.changed();
        }
    }

    /// Publishes how far the client has acknowledged. Push notifications use this to tell whether the stream is live.
    pub(super) fn note_progress(&self) {
        let Some(sm) = &self.sm else {
            return self.handle.push.set_progress(Timestamp(0), None);
        };
        // A client that has just resumed has had no time to acknowledge what was resent.
        let oldest = sm.unacknowledged().front();
        let since = oldest.map(|sent| sent.at.max(sm.resumed_at));
        self.handle.push.set_progress(sm.acknowledged_to, since);
    }
}

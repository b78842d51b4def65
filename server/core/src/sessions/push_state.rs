//! What push notifications need to know about a session: whether its client keeps acknowledging, how long it may hibernate, and
//! which of its remote rooms are public or have caused a notification.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, Ordering};

use eider_storage::Timestamp;
use parking_lot::Mutex;

/// Part of a session's handle. The times are those at which the session queued the stanzas.
#[derive(Debug, Default)]
pub struct PushState {
    resume_seconds: AtomicU32,
    unacknowledged_since: AtomicI64,
    acknowledged_to: AtomicI64,
    has_unseen_removal: AtomicBool,
    public_rooms: Mutex<Vec<String>>,
    pub(super) notified_rooms: Mutex<Vec<(i64, String)>>,
}

impl PushState {
    /// The resumption time that the session has because of push, or 0 if its resource is not registered.
    pub fn resume_seconds(&self) -> u32 {
        self.resume_seconds.load(Ordering::Relaxed)
    }

    /// Sets the resumption time, and returns the previous one.
    pub fn set_resume_seconds(&self, seconds: u32) -> u32 {
        self.resume_seconds.swap(seconds, Ordering::Relaxed)
    }

    /// The remote rooms that the session has joined and that are known to be public.
    pub fn public_rooms(&self) -> Vec<String> {
        self.public_rooms.lock().clone()
    }

    /// Whether the session has joined this remote room, and it is known to be public.
    pub fn is_in_public_room(&self, room: &str) -> bool {
        self.public_rooms.lock().iter().any(|one| one == room)
    }

    pub fn set_public_rooms(&self, rooms: Vec<String>) {
        *self.public_rooms.lock() = rooms;
    }

    /// The time of the oldest unacknowledged stanza. Always `None` without stream management.
    pub fn unacknowledged_since(&self) -> Option<Timestamp> {
        let since = self.unacknowledged_since.load(Ordering::Relaxed);
        (since != 0).then_some(Timestamp(since))
    }

    /// The time of the newest acknowledged stanza.
    pub fn acknowledged_to(&self) -> Timestamp {
        Timestamp(self.acknowledged_to.load(Ordering::Acquire))
    }

    /// Records the times of the newest acknowledged and the oldest unacknowledged stanza.
    pub fn set_progress(&self, acknowledged_to: Timestamp, oldest: Option<Timestamp>) {
        let since = oldest.map_or(0, |since| since.0);
        self.unacknowledged_since.store(since, Ordering::Relaxed);
        let before = self
            .acknowledged_to
            .swap(acknowledged_to.0, Ordering::Release);
        if before != acknowledged_to.0 {
            self.has_unseen_removal.store(false, Ordering::Relaxed);
        }
    }

    /// Records a removal from a room, and returns whether it is the first since the client last acknowledged a stanza.
    pub fn note_removal(&self) -> bool {
        !self.has_unseen_removal.swap(true, Ordering::Relaxed)
    }
}

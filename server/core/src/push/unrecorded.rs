//! Lets a retraction replace a notification of which this member has no record, because it was sent before a restart, or by
//! another member.
//!
//! A browser or an iPhone shows "Message deleted" even if it had nothing to replace. The retraction is therefore sent only if its
//! message is older than the records and than any mute of its chat, and would alert the user with her other present settings.
//! A mute in a bookmark or in a device's registration has no time of its own, so it counts from when that was last stored.
//!
//! The age of a message is unknown if its room has no archive here. Such a room notifies through a session, so the record is also
//! saved with that session.

use std::time::Duration;

use eider_storage::{AccountId, Position};
use eider_xmpp::jid::BareJid;
use quick_cache::sync::Cache;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::Push;
use super::devices::Device;
use super::queue::DeviceKey;
use super::select::Wake;
use super::summary::{Archived, Summary};

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// The most lookups that query the database at once.
const LOOKUPS_MAX: usize = 4;
const TIMES_MAX: usize = 1_024;

/// Limits the queries for the times of retracted messages.
pub(super) struct RetractedTimes {
    permits: Semaphore,
    /// By owner and position, so that the devices of a large group share one query. `None` if the row no longer exists.
    times: Cache<(AccountId, i64), Option<i64>>,
}

impl RetractedTimes {
    pub fn new() -> RetractedTimes {
        RetractedTimes {
            permits: Semaphore::new(LOOKUPS_MAX),
            times: Cache::new(TIMES_MAX),
        }
    }
}

impl Summary {
    /// The retracted message, if it is not known whether the device shows a notification for it.
    pub(super) fn unrecorded_position(&self) -> Option<i64> {
        self.message.recorded_since?;
        Some(self.message.retracted?.position)
    }
}

impl Push {
    /// Records with the device's session that it shows a notification for this event, if that is from a room without an archive.
    pub(super) fn save_notified_room(&self, account: &BareJid, device: &Device, event: &Summary) {
        if event.is_group
            && event.message.archived.is_none()
            && let Some(session) = self.session(account, &device.resource)
        {
            let notified = (device.id, event.sender.bare_str().to_owned());
            session.change_notified_rooms(|rooms| {
                if !rooms.contains(&notified) {
                    rooms.push(notified);
                    // This limits the list to the rooms that the client has joined.
                    rooms.retain(|(_, room)| session.has_directed(room));
                }
            });
        }
    }

    /// Moves the saved records of the notifications that an event clears to this member's records.
    pub(super) fn recall_notified_room(&self, wake: &Wake) {
        let chat = wake.summary.sender.bare_str();
        for session in self.sessions.of(wake.account.as_str()) {
            session.change_notified_rooms(|rooms| {
                let is_cleared =
                    |one: &mut (i64, String)| one.1 == chat && wake.devices.contains(&one.0);
                for (device, _) in rooms.extract_if(.., is_cleared) {
                    self.shown
                        .add(DeviceKey::new(wake.id, device), &wake.summary);
                }
            });
        }
    }

    /// Whether this is the retraction of a message that has caused no notification on the device. If the database fails, it may
    /// have.
    pub(super) async fn has_nothing_to_replace(&self, device: &Device, event: &Summary) -> bool {
        let (Some(since), Some(row)) = (event.message.recorded_since, event.message.retracted)
        else {
            return false;
        };
        if !device.accepts_retractions() {
            return true;
        }

        let since = since.min(event.message.muted_since.unwrap_or(since));
        let time = timeout(LOOKUP_TIMEOUT, Box::pin(self.time_of(row))).await;
        matches!(time, Ok(Some(at)) if at >= since)
    }

    async fn time_of(&self, row: Archived) -> Option<i64> {
        let query = async {
            let _permit = self.retracted.permits.acquire().await;
            let reading = self.storage.archive_row(row.owner, Position(row.position));
            reading.await.map(|found| found.map(|found| found.at.0))
        };
        let key = (row.owner, row.position);
        let time = self.retracted.times.get_or_insert_async(&key, query);
        time.await.ok()?
    }
}

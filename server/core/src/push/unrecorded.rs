//! Lets a retraction replace a notification of which this member has no record, because it was sent before a restart, or by
//! another member.
//!
//! A browser or an iPhone shows "Message deleted" even if it had nothing to replace. The retraction is therefore sent only if its
//! message is older than the records, and would alert the user with her present settings.

use std::time::Duration;

use eider_storage::{AccountId, Position};
use quick_cache::sync::Cache;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::Push;
use super::devices::Device;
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

//! Keeps a waiting notification from showing a text that its archive has lost, for example with a cleared history.
//!
//! A room does not know on which members its notifications wait, so each asks the database before it is sent.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use eider_base::clock;
use eider_storage::{AccountId, Position};
use quick_cache::sync::Cache;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::Push;
use super::devices::Device;
use super::queue::PendingEvent;
use super::summary::{Archived, Summary};
use crate::account::cache::CachedAccount;
use crate::messages::versions::Version;

/// A notification that is sent within this time is not checked, so that it needs no query.
const CHECK_AFTER: Duration = Duration::from_secs(1);
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// The most checks that query the database at once.
const CHECKS_MAX: usize = 4;
const ANSWERS_MAX: usize = 1_024;

/// Limits the queries for the checks.
pub(super) struct DeletionChecks {
    permits: Semaphore,
    /// Whether a row is deleted, by owner, position and current second, so that the devices of a large group share their queries.
    answers: Cache<(AccountId, i64, i64), bool>,
}

impl DeletionChecks {
    pub fn new() -> DeletionChecks {
        DeletionChecks {
            permits: Semaphore::new(CHECKS_MAX),
            answers: Cache::new(ANSWERS_MAX),
        }
    }
}

impl Push {
    /// Like [`Push::up_to_date`], but without a text that has been deleted, or may have been if the database fails.
    pub(super) async fn summary_to_send(
        self: &Arc<Self>,
        account: &Arc<CachedAccount>,
        device: &Device,
        pending: &PendingEvent,
    ) -> Option<Arc<Summary>> {
        if self.has_nothing_to_replace(device, &pending.summary).await {
            return None;
        }

        let mut summary = self.up_to_date(account, device, pending).await?;
        let details = &summary.message;
        let has_content =
            summary.text.is_some() || details.has_text || details.attachment.is_some();
        let is_shown = has_content && summary.silent.is_none() && device.names_chat();
        let has_waited = pending.since.elapsed() >= CHECK_AFTER;
        let (Some(row), true) = (details.archived, is_shown && has_waited) else {
            return Some(summary);
        };

        let key = (row.owner, row.position, clock::timestamp().0 / 1_000_000);
        let query = Box::pin(async {
            let is_deleted = self.is_deleted(account.id, row).await;
            Ok::<bool, Infallible>(is_deleted != Some(false))
        });
        let answer = self.deletions.answers.get_or_insert_async(&key, query);
        if !matches!(timeout(CHECK_TIMEOUT, answer).await, Ok(Ok(false))) {
            Arc::make_mut(&mut summary).forget_content();
        }
        Some(summary)
    }

    /// Whether a row of the recipient's or a room's archive has lost its text. `None` if the database fails.
    async fn is_deleted(&self, recipient: AccountId, row: Archived) -> Option<bool> {
        let _permit = self.deletions.permits.acquire().await.ok()?;
        // The rows of a destroyed room are deleted later, in the background.
        if row.owner != recipient && self.storage.room_get(row.owner).await.ok()?.is_none() {
            return Some(true);
        }
        // An event from a marker may lack its position. Its text is read from the archive anyway.
        if row.position == 0 {
            return Some(false);
        }

        let reading = self.storage.archive_row(row.owner, Position(row.position));
        let message = reading.await.ok()?.as_ref().and_then(Version::parse);
        Some(message.is_none_or(|message| message.is_retracted()))
    }
}

//! Records when an account last logged in, in the background, so that a login never waits for a write.

use std::sync::Arc;

use eider_base::tasks;
use eider_storage::{LoginRecord, StatusUpdate, Storage};
use tokio::sync::Semaphore;

/// A login is not recorded if the last recorded one is more recent than this.
const PRECISION_SECONDS: u64 = 3_600;

/// Limits the logins that wait to be recorded. Any more are skipped; the end of their session is still recorded.
static WAITING: Semaphore = Semaphore::const_new(1_000);
/// Only one write runs at a time, so that a storm of logins does not delay messages.
static WRITING: Semaphore = Semaphore::const_new(1);

/// Stores the time of a login in the background.
pub fn note(storage: &Arc<dyn Storage>, login: &LoginRecord) {
    let now = eider_base::clock::timestamp();
    if login.status.last_login > Some(now.minus_seconds(PRECISION_SECONDS)) {
        return;
    }
    let Ok(permit) = WAITING.try_acquire() else {
        return;
    };
    let (storage, id) = (storage.clone(), login.id);
    tasks::spawn(async move {
        let _permits = (permit, WRITING.acquire().await);
        let update = StatusUpdate::LastLogin(now);
        if let Err(error) = storage.account_update(id, &update, &[]).await {
            tracing::debug!(%error, "cannot store the time of a login");
        }
    });
}
